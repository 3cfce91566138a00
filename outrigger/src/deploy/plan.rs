//! What a deployment is about to do, and what it has left, in words.

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv6Addr;

use anyhow::Result;
use protocol::client::log::{Moment, utc};

use super::Deployment;
use super::hosts::{self, Host};
use super::setup::{self, Setup, variables_in};
use super::steps::is_changing_key;
use crate::backups::succession::takeover::Until;

fn moment_text(until: &str) -> String {
    match until.parse() {
        Ok(Moment::Time(time_ms)) => utc(time_ms),
        Ok(Moment::Index(_)) | Err(_) => format!("entry {until}"),
    }
}

impl Deployment<'_> {
    /// Returns a line for each step.
    pub(super) fn plan(&self) -> Result<Vec<String>> {
        let (project, setups) = (&self.project, self.setups()?);
        let ending = |id: &String| {
            format!(
                "end the cluster {id}: if it runs or comes back, it finds that in its bucket, refuses writes, and performs no effects"
            )
        };
        let mut steps = Vec::new();
        if project.secrets.is_changed() {
            steps.push(format!("write new keys to {}", project.secrets.source));
        }
        let lacks_libraries =
            |it: &Host| !it.leaves && !it.facts.libraries.contains(&project.release.libraries.name);
        steps.extend(
            self.on(lacks_libraries).map(|hosts| format!("install the libraries on {hosts}")),
        );
        if let Some((at, founding)) = &self.founding {
            let name = &self.hosts[*at].name;
            match &founding.restores {
                Some(id) => {
                    let moment = founding
                        .moment
                        .as_ref()
                        .filter(|until| Until::of(Some(until)) == Until::Moment)
                        .map_or("its end".to_owned(), |until| moment_text(until));
                    steps.push(format!(
                        "restore the archive of the cluster {id} up to {moment} on {name}, with its effects held, and switch it to this release with its migrations"
                    ));
                    if !self.hosts[*at].has_cluster() {
                        steps.extend(self.given.replaces.iter().map(ending));
                    }
                }
                None => steps.push(format!("begin the cluster on {name}")),
            }
        } else {
            let mut changes: BTreeMap<String, Vec<&str>> = BTreeMap::new();
            for host in self.hosts.iter().filter(|it| it.has_cluster() && !it.leaves) {
                for change in self.changes(host, &setups[&host.name]) {
                    changes.entry(change).or_default().push(&host.name);
                }
            }
            steps.extend(
                changes.iter().map(|(change, hosts)| format!("{change}: {}", hosts.join(", "))),
            );
            if self.has_other_release() {
                let name = project.release.name();
                let files = project.release.files.count();
                let time = humantime::format_duration(project.settings.watch()?);
                steps.push(format!(
                    "try the release {name} ({files} files), switch to it, and watch it for {time}"
                ));
            }
        }
        steps.extend(self.unreplaced.iter().map(ending));
        let has_new_code = self.founding.is_some() || self.has_other_release();
        let commit = project.commit.as_ref().filter(|_| has_new_code);
        steps.extend(commit.map(|commit| format!("note that this release is {commit}")));
        if steps.is_empty() && self.unwatched().is_some() {
            steps.push(
                "watch the functions, because no deployment has seen this release work".to_owned(),
            );
        }
        let founder = self.founding.as_ref().map(|(at, _)| &self.hosts[*at].name);
        let joins = |it: &Host| !it.has_cluster() && !it.leaves && Some(&it.name) != founder;
        steps.extend(self.on(joins).map(|hosts| format!("add {hosts} to the cluster")));
        steps.extend(self.web_steps());
        steps.extend(
            self.given
                .leaving()
                .iter()
                .map(|it| format!("remove {}, and keep its data", it.name())),
        );
        Ok(steps)
    }

    fn web_steps(&self) -> Vec<String> {
        let serves = |host: &Host| {
            !host.leaves && host.facts.web.as_ref().is_some_and(|it| it.sum.is_some())
        };
        let Some(web) = &self.project.release.web else {
            return Vec::from_iter(
                self.on(serves).map(|hosts| format!("stop the web server on {hosts}")),
            );
        };

        let started = self.on(|host| !host.leaves && !serves(host));
        let started =
            started.map(|hosts| format!("start the web server on port {} of {hosts}", web.port));
        let replaced = self.on(serves).filter(|_| self.has_other_release());
        let replaced =
            replaced.map(|hosts| format!("replace the web server, one host at a time: {hosts}"));
        started.into_iter().chain(replaced).collect()
    }

    /// Returns what the user should know before the steps begin.
    pub(super) fn warnings(&self) -> Vec<String> {
        self.doubt.clone().filter(|_| self.has_other_release()).into_iter().collect()
    }

    fn on(&self, is_meant: impl Fn(&Host) -> bool) -> Option<String> {
        let names: Vec<_> =
            self.hosts.iter().filter(|it| is_meant(it)).map(|it| it.name.as_str()).collect();
        (!names.is_empty()).then(|| names.join(", "))
    }

    pub(super) fn has_other_release(&self) -> bool {
        let own = Some(self.project.release.name());
        hosts::newest(&self.hosts).is_none_or(|it| it.release.as_ref() != own)
            || self
                .hosts
                .iter()
                .any(|it| it.has_cluster() && !it.leaves && it.facts.release.as_ref() != own)
    }

    /// Names variables, but never their values.
    fn changes(&self, host: &Host, wanted: &Setup) -> Vec<String> {
        let (facts, mut changes) = (&host.facts, Vec::new());
        let differs = |path| facts.file(path) != wanted.file(path) && !wanted.file(path).is_empty();
        changes.extend(differs(setup::CERTIFICATE).then(|| "renew the certificate".to_owned()));
        changes.extend(
            differs(setup::CREDENTIALS).then(|| "give the bucket's new credentials to".to_owned()),
        );
        changes.extend(
            is_changing_key(facts, &self.keys).then(|| "replace the cluster key".to_owned()),
        );
        let Some(stamp) = &facts.stamp else {
            return [changes, vec!["start the stopped node".to_owned()]].concat();
        };
        if *stamp != wanted.stamp {
            let (old, new) = (
                variables_in(facts.file(setup::VARIABLES)),
                variables_in(wanted.file(setup::VARIABLES)),
            );
            let names: BTreeSet<_> =
                old.keys().chain(new.keys()).filter(|it| old.get(*it) != new.get(*it)).collect();
            let mut reasons: Vec<_> =
                names.into_iter().map(|it| format!("the variable {it}")).collect();
            if facts.outrigger.as_ref().is_none_or(|(sum, _)| *sum != host.connection.outrigger) {
                reasons.push(format!("Outrigger {}", protocol::release::version()));
            }
            let reasons = if reasons.is_empty() {
                "changed settings".to_owned()
            } else {
                reasons.join(" and ")
            };
            changes.push(format!("restart one node at a time, for {reasons}"));
        }
        changes
    }

    /// Returns what a client and Prometheus need.
    pub(super) fn directions(&self) -> String {
        let with_port = |it: &Host| match it.public_name.parse::<Ipv6Addr>() {
            Ok(address) => format!("[{address}]:6003"),
            Err(_) => format!("{}:6003", it.public_name),
        };
        let targets: Vec<_> = self.hosts.iter().filter(|it| !it.leaves).map(with_port).collect();
        let (first, remote) = (&targets[0], self.given.remote_flag());
        let authority = self.project.settings.authority();
        let authority = authority.file_name().unwrap_or_default().display();
        format!(
            "\nA client needs the addresses, the file {authority}, and a token:\n  https://{}\n  \
             TOKEN=$(outrigger token write --name app --ttl-s 31536000 {remote})\n  \
             curl --cacert {authority} -H \"Authorization: Bearer $TOKEN\" https://{first}/v1/openapi.json\n\n\
             Prometheus needs `outrigger token monitor --ttl-s 31536000 {remote}` in a file, the rules in /opt/outrigger/alerts.yml of a host, and:\n  \
             - job_name: outrigger\n    scheme: https\n    tls_config: {{ca_file: {authority}}}\n    \
             authorization: {{credentials_file: outrigger.token}}\n    static_configs: [{{targets: {targets:?}}}]\n",
            targets.join(", https://")
        )
    }
}
