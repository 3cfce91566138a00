//! The web servers in a deployment. Each host replaces its own, so this only sets the pace, and looks.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use anyhow::{Result, bail};

use super::hosts::{Host, each};
use super::messages::Request;
use super::setup::{Setup, VARIABLES};
use super::verdict::{Failing, Verdict};
use super::{Deployment, say};

/// How often the server of each host has ended.
pub(super) type Ends = BTreeMap<String, u32>;

impl Host {
    /// At the last look.
    pub(super) fn has_working_web(&self) -> bool {
        self.facts.web.as_ref().is_some_and(|state| state.condition.works())
    }

    fn keeps_earlier_web(&self) -> bool {
        self.has_working_web() && self.facts.web.as_ref().is_some_and(|state| state.kept.is_some())
    }

    fn web_ends(&self) -> u32 {
        self.facts.web.as_ref().map_or(0, |state| state.condition.ends)
    }

    /// Waits for the server of this release, or else for the present one. Returns a sentence if it does not work.
    fn await_web(&mut self, release: Option<&String>) -> Result<Option<String>> {
        let problem: Option<String> = self.ask(&Request::AwaitWeb { release: release.cloned() })?;
        Ok(problem.map(|problem| format!("the web server on {} {problem}", self.name)))
    }
}

impl Deployment<'_> {
    fn web_hosts(&mut self) -> impl Iterator<Item = &mut Host> {
        let has_web = self.project.release.web.is_some();
        self.hosts.iter_mut().filter(move |host| has_web && host.has_cluster() && !host.leaves)
    }

    /// A server starts again when its host gets other variables, other endpoints or another Outrigger.
    /// If that breaks it, the hosts that are still `to_come` must not get the same.
    pub(super) fn check_restarted_web(
        &mut self,
        at: usize,
        to_come: &[usize],
        setups: &BTreeMap<String, Setup>,
    ) -> Result<()> {
        let is_in_danger = |other: &usize| {
            let host = &self.hosts[*other];
            host.has_working_web()
                && host.facts.file(VARIABLES) != setups[&host.name].file(VARIABLES)
        };
        // An earlier run may have broken this one already.
        if !self.hosts[at].has_working_web() && !to_come.iter().any(is_in_danger) {
            return Ok(());
        }

        match self.hosts[at].await_web(None)?.filter(|_| !self.given.force) {
            Some(problem) => bail!(
                "{problem}\nNo further host was changed. Secrets come before new code, so keep those that the running code needs \
                 for one more deployment. To go on in spite of this, add --force."
            ),
            None => Ok(()),
        }
    }

    /// Call it before the switch.
    pub(super) fn hold_web(&mut self) -> Result<()> {
        let request =
            Request::HoldWeb { release: self.project.release.name().clone(), lasts: false };
        each(self.web_hosts(), |host| host.tell(&request)).map(drop)
    }

    /// Lets one host after the other follow the switch. If the new server fails where the old one has worked, the cluster
    /// should go back. The other hosts then keep their servers, also if it cannot.
    pub(super) fn replace_web(&mut self) -> Result<Verdict> {
        let release = self.project.release.name().clone();
        let is_forced = self.given.force;
        let mut hosts: Vec<_> = self.web_hosts().collect();
        let mut to_come = hosts.as_mut_slice();
        let mut verdict = Verdict::default();

        while let Some((host, rest)) = to_come.split_first_mut() {
            say(&format!("Waiting for the web server on {}", host.name));
            if let Some(mut sentence) = host.await_web(Some(&release))? {
                // After an earlier run, this one is broken already.
                let is_to_blame =
                    host.has_working_web() || rest.iter().any(|other| other.keeps_earlier_web());
                verdict.must_go_back = is_to_blame && !is_forced;
                if verdict.must_go_back && !rest.is_empty() {
                    let request = Request::HoldWeb { release: release.clone(), lasts: true };
                    each(rest.iter_mut().map(|other| &mut **other), |other| other.tell(&request))?;
                    sentence.push_str("\nThe hosts after it keep their old web servers.");
                }
                verdict.failing.push(Failing { sentence, pausable: None });
            }
            to_come = if verdict.must_go_back { &mut [] } else { rest };
        }
        Ok(verdict)
    }

    pub(super) fn web_ends(&mut self) -> Result<Ends> {
        let ends = each(self.web_hosts(), |host| {
            host.look().map(|()| (host.name.clone(), host.web_ends()))
        })?;
        Ok(ends.into_iter().collect())
    }

    /// Judges the servers at the end of the watch. One end can come from one bad request, and one host can have troubles of its own.
    pub(super) fn web_verdict(&mut self, start: &Ends) -> Result<Verdict> {
        let release = self.project.release.name().clone();
        let remote = self.given.remote_flag();
        let findings = each(self.web_hosts(), |host| {
            let problem = host.await_web(Some(&release))?;
            host.look()?;
            let ends =
                host.web_ends().saturating_sub(start.get(&host.name).copied().unwrap_or_default());

            let is_broken = problem.is_some() || ends > 1;
            let of_end = (ends > 0).then(|| {
                format!("the web server on {} has ended during the watch. `outrigger logs {remote}` says why", host.name)
            });
            Ok((is_broken, problem.or(of_end)))
        })?;

        let must_go_back = !findings.is_empty() && findings.iter().all(|(is_broken, _)| *is_broken);
        let sentences = findings.into_iter().filter_map(|(_, sentence)| sentence);
        let failing = sentences.map(|sentence| Failing { sentence, pausable: None }).collect();
        Ok(Verdict { failing, must_go_back, notes: Vec::new() })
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
        let web = self.project.release.web.as_ref()?;
        let port = web.port;
        if let Some(address) = web.loopback_of_proxy() {
            return Some(format!("http://{}/ of each host", SocketAddr::new(address, port)));
        }
        let url = |host: &Host| match host.public_name.parse() {
            Ok(address) => format!("http://{}/", SocketAddr::new(address, port)),
            Err(_) => format!("http://{}:{port}/", host.public_name),
        };
        let urls: Vec<_> = self.hosts.iter().filter(|host| !host.leaves).map(url).collect();
        Some(urls.join(", "))
    }
}
