//! The web servers in a deployment. Each host replaces its own, so this only sets the pace, and looks.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use anyhow::{Result, bail};

use super::hosts::{Host, each};
use super::messages::Request;
use super::verdict::{Failing, Verdict};
use super::{Deployment, say};

/// How often the server of each host has ended.
pub(super) type Ends = BTreeMap<String, u32>;

impl Host {
    /// At the last look.
    pub(super) fn has_working_web(&self) -> bool {
        self.facts.web.as_ref().is_some_and(|state| state.condition.works())
    }

    /// Waits for the server of this release, or else of the node's version. Returns a sentence if it does not work.
    pub(super) fn await_web(&mut self, release: Option<&String>) -> Result<Option<String>> {
        let problem: Option<String> = self.ask(&Request::AwaitWeb { release: release.cloned() })?;
        Ok(problem.map(|problem| format!("the web server on {} {problem}", self.name)))
    }
}

impl Deployment<'_> {
    fn web_hosts(&mut self) -> impl Iterator<Item = &mut Host> {
        let has_web = self.project.release.web.is_some();
        self.hosts.iter_mut().filter(move |host| has_web && host.has_cluster() && !host.leaves)
    }

    /// Call it before the switch.
    pub(super) fn hold_web(&mut self) -> Result<()> {
        let request = Request::HoldWeb { release: self.project.release.name().clone() };
        each(self.web_hosts(), |host| host.tell(&request)).map(drop)
    }

    /// Lets one host after the other follow the switch. If the new server fails where the old one has worked, the
    /// other hosts keep theirs, and the cluster should go back.
    pub(super) fn replace_web(&mut self) -> Result<Verdict> {
        let release = self.project.release.name().clone();
        let mut verdict = Verdict::default();

        for host in self.web_hosts() {
            say(&format!("Waiting for the web server on {}", host.name));
            let Some(sentence) = host.await_web(Some(&release))? else { continue };
            verdict.failing.push(Failing { sentence, pausable: None });
            if host.has_working_web() {
                verdict.must_go_back = true;
                break;
            }
        }
        Ok(verdict)
    }

    pub(super) fn web_ends(&mut self) -> Result<Ends> {
        let ends = each(self.web_hosts(), |host| {
            host.look()?;
            Ok((host.name.clone(), host.facts.web.as_ref().map_or(0, |state| state.condition.ends)))
        })?;
        Ok(ends.into_iter().collect())
    }

    /// Returns the servers that have ended since the beginning of the watch.
    pub(super) fn web_failures(&mut self, start: &Ends) -> Result<Vec<Failing>> {
        let remote = self.given.remote_flag();
        let failing = |(host, ends): (String, u32)| {
            let sentence = format!(
                "the web server on {host} has ended during the watch. `outrigger logs {remote}` says why"
            );
            (ends > *start.get(&host)?).then_some(Failing { sentence, pausable: None })
        };
        Ok(self.web_ends()?.into_iter().filter_map(failing).collect())
    }

    /// The last step of a deployment, which also covers new hosts.
    pub(super) fn check_web(&mut self) -> Result<()> {
        let release = self.project.release.name().clone();
        let problems = each(self.web_hosts(), |host| host.await_web(Some(&release)))?;
        match problems.into_iter().flatten().next() {
            Some(problem) => bail!(
                "{problem}\nThe cluster runs this release. Correct the cause, and deploy again."
            ),
            None => Ok(()),
        }
    }

    pub(super) fn web_addresses(&self) -> Option<String> {
        let port = self.project.release.web.as_ref()?.port;
        let url = |host: &Host| match host.public_name.parse() {
            Ok(address) => format!("http://{}/", SocketAddr::new(address, port)),
            Err(_) => format!("http://{}:{port}/", host.public_name),
        };
        let urls: Vec<_> = self.hosts.iter().filter(|host| !host.leaves).map(url).collect();
        Some(urls.join(", "))
    }
}
