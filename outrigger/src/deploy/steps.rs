//! The steps that change the hosts. Each looks at a host first, so a second run finishes an interrupted one.
//!
//! Secrets and Outrigger come before the code that may need them. New hosts come after it, because they get only the
//! newest release. A host leaves last, when its replacement has caught up.

use std::collections::BTreeMap;
use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, anyhow, ensure};
use protocol::keys::ClusterKeys;
use protocol::machine::versions::Version;

use super::checks::is_at;
use super::hosts::{self, Host, each};
use super::messages::{Facts, Request, Running};
use super::release::Files;
use super::secrets::Keys;
use super::setup::{self, Place, Setup};
use super::{Deployment, say, settings};
use crate::backups::succession::takeover;
use crate::os::waiting::pause;

const KEY_LIMIT: Duration = Duration::from_mins(2);
const VOTER_LIMIT: Duration = Duration::from_secs(15);
const INTERVAL: Duration = Duration::from_millis(250);

pub(super) fn is_changing_key(facts: &Facts, keys: &Keys) -> bool {
    let own = facts.key.as_ref().and_then(|it| it.parse::<ClusterKeys>().ok());
    own.is_some_and(|own| !own.iter().eq(keys.cluster.iter()))
}

impl Deployment<'_> {
    /// Returns the files that each host should have, by its name.
    pub(super) fn setups(&self) -> Result<BTreeMap<String, Setup>> {
        let of = |(at, host): (usize, &Host)| {
            let mut names: Vec<_> =
                host.ssh_name.iter().cloned().chain([host.address.to_string()]).collect();
            names.extend(self.project.settings.names.iter().cloned());
            names.dedup();
            let place = Place {
                name: &host.name,
                address: host.address,
                names,
                others: self
                    .hosts
                    .iter()
                    .map(|it| it.address)
                    .filter(|it| *it != host.address)
                    .collect(),
                founding: self
                    .founding
                    .as_ref()
                    .filter(|(first, _)| *first == at)
                    .map(|(_, it)| it),
                outrigger: &host.connection.outrigger,
                from: self.given.from.as_deref(),
                replaces: &self.given.replaces,
                earlier_secrets: &self.earlier_secrets,
            };
            Ok((host.name.clone(), Setup::of(&self.project, &self.keys, &place, &host.facts)?))
        };
        self.hosts.iter().enumerate().map(of).collect()
    }

    pub(super) fn carry_out(&mut self) -> Result<()> {
        self.save_keys()?;
        self.install()?;
        let is_new = self.founding.is_some();
        self.found()?;
        self.replace_late()?;
        let setups = self.setups()?;
        let restarts = |it: &Host| {
            it.has_cluster()
                && !it.leaves
                && it.facts.stamp.as_ref() != Some(&setups[&it.name].stamp)
        };
        let changes = self.has_other_release()
            || self.hosts.iter().any(restarts)
            || self.unwatched().is_some();
        let before = (changes && !is_new).then(|| self.note_before()).transpose()?;
        self.update_members(&setups)?;
        before.map_or(Ok(()), |it| self.switch_and_watch(it))?;
        self.add_hosts()?;
        self.remove_hosts()?;
        self.record()?;
        self.note_commit(None);
        each(self.hosts.iter_mut().filter(|it| !it.leaves), |host| {
            host.tell(&Request::Await)?;
            host.tell(&Request::Tidy)?;
            host.look()
        })?;
        self.check_web()
    }

    fn save_keys(&self) -> Result<()> {
        let secrets = &self.project.secrets;
        secrets.save()?;
        if secrets.is_changed() {
            say(&format!(
                "Wrote new keys to {}. Keep a copy in a password manager: without it, nobody can deploy or restore",
                secrets.source
            ));
        }
        let file = self.project.settings.authority();
        let present = fs::read_to_string(&file).unwrap_or_default();
        let wanted = self.keys.authority.for_clients(&present, protocol::wall_clock_ms() / 1000)?;
        if wanted == present {
            Ok(())
        } else {
            settings::save(&file, &wanted, Permissions::from_mode(0o644))
        }
    }

    /// Changes nothing that a node uses.
    fn install(&mut self) -> Result<()> {
        let (release, has_other_release) = (&self.project.release, self.has_other_release());
        let lacks = |it: &Host| !it.facts.libraries.contains(&release.libraries.name);
        let packages = self.project.settings.packages().filter(|_| self.hosts.iter().any(lacks));
        let packages =
            packages.map(|it| Files::packages(&it)).transpose()?.filter(|it| it.bytes() > 0);
        let install = |host: &mut Host| {
            host.send(&release.files)?;
            let packages = packages.as_ref().filter(|_| lacks(host));
            packages.map_or(Ok(()), |it| host.send(it))?;
            let packages = packages.map(|it| it.tree.name.clone());
            host.tell(&Request::Install {
                release: release.name().clone(),
                libraries: release.libraries.clone(),
                packages,
            })
        };
        each(self.hosts.iter_mut().filter(|it| it.needs_release(has_other_release)), install)
            .map(drop)
            .map_err(|error| anyhow!("{error}\nNo node was changed."))
    }

    fn found(&mut self) -> Result<()> {
        let Some((at, founding)) = self.founding.clone() else { return Ok(()) };
        let (mut setups, release) = (self.setups()?, self.project.release.name());
        let host = &mut self.hosts[at];
        say(&format!("Starting the first node on {}", host.name));
        let setup = setups.remove(&host.name).context("the first host has no setup")?;
        let facts = &host.facts;
        // A restore that still runs is not begun again.
        let is_under_way = facts.stamp == Some(setup.stamp.clone())
            && facts.release.as_ref() == Some(release)
            && (facts.cluster.is_some() || facts.file(setup::NODE) == setup.file(setup::NODE));
        let begins = !is_under_way && facts.cluster.is_none();
        if begins && facts.has_data {
            host.tell(&Request::SetAside)?;
        }
        host.tell(&Request::Write(setup.files))?;
        if begins {
            if !self.given.replaces.is_empty() {
                let seconds = takeover::longest_wait_ms() / 1000;
                say(&format!(
                    "Stopping the old cluster. In case it still runs, this waits up to {seconds} s for its answer"
                ));
            }
            host.tell(&Request::NewCluster)?;
        }
        if !is_under_way {
            host.tell(&Request::Restart { release: Some(release.clone()) })?;
        }
        host.tell(&Request::Await)?;
        host.look()?;
        self.founding = None;
        if founding.restores.is_none() { self.record() } else { Ok(()) }
    }

    /// Writes the id of the cluster into the settings.
    fn record(&mut self) -> Result<()> {
        let settings = &mut self.project.settings;
        let id = self.hosts.iter().find_map(|it| it.facts.cluster.clone());
        if let Some(new) = id.as_ref().filter(|_| id != settings.cluster) {
            settings.record(new)?;
            say(&format!("Wrote the cluster's id to {}. Commit that file", settings.file_name()));
            settings.cluster = id;
        }
        if settings.cluster.is_some() { self.project.secrets.note_used() } else { Ok(()) }
    }

    /// Lets the log say where a version has come from: this one, or else the running one. A cluster below the level goes on without.
    pub(super) fn note_commit(&mut self, version: Option<Version>) {
        let Some(commit) = self.project.commit.clone() else { return };
        if let Some(host) = self.hosts.iter_mut().find(|it| it.facts.node.is_some() && !it.leaves) {
            drop(host.tell(&Request::NoteCommit { version, commit }));
        }
    }

    /// Gives the members their files, and restarts those that need it.
    fn update_members(&mut self, setups: &BTreeMap<String, Setup>) -> Result<()> {
        let cluster = self.cluster_with_leader()?;
        let mut order: Vec<_> = (0..self.hosts.len())
            .filter(|at| self.hosts[*at].has_cluster() && !self.hosts[*at].leaves)
            .collect();
        // A node or a web server that does not work may be repaired by this. The leadership moves only once.
        order.sort_by_key(|at| {
            let host = &self.hosts[*at];
            (host.facts.node.as_ref().map(|it| it.works), host.has_working_web(), host.leads())
        });
        for (done, &at) in (1..).zip(&order) {
            let setup = &setups[&self.hosts[at].name];
            let restarts = self.hosts[at].facts.stamp.as_ref() != Some(&setup.stamp);
            if restarts && cluster.is_some() {
                self.check_majority_without(at)?;
            }
            let host = &mut self.hosts[at];
            host.tell(&Request::Write(setup.files.clone()))?;
            if restarts {
                say(&format!("Restarting the node on {}", host.name));
                host.tell(&Request::Restart { release: None })?;
                // Otherwise it can work only after the switch.
                let can_work = |it: &Running| {
                    it.works && it.release.as_ref().is_some_and(|it| host.facts.kept.contains(it))
                };
                if cluster.as_ref().is_some_and(can_work) {
                    host.tell(&Request::Await).map_err(|error| {
                        anyhow!("{error}\nNo further node was restarted. Correct the cause, and deploy again.")
                    })?;
                }
            }
            self.check_restarted_web(at, &order[done..], setups)?;
        }
        self.await_members()
    }

    /// Returns a node that knows a leader, and if possible works. Without one, there is no majority to keep.
    fn cluster_with_leader(&mut self) -> Result<Option<Running>> {
        let since = Instant::now();
        loop {
            let nodes = || self.hosts.iter().filter_map(|it| it.facts.node.as_ref());
            let best = nodes()
                .filter(|it| it.status.leader.is_some())
                .max_by_key(|it| (it.works, it.status.commit_index));
            // The last look may have fallen into an election, or into a switch.
            if best.is_some_and(|it| it.works)
                || nodes().next().is_none()
                || since.elapsed() > VOTER_LIMIT
            {
                return Ok(best.cloned());
            }
            pause(INTERVAL);
            each(self.hosts.iter_mut().filter(|it| it.has_cluster()), Host::look)?;
        }
    }

    /// Waits a while, because the node that was restarted before may not vote yet.
    fn check_majority_without(&mut self, at: usize) -> Result<()> {
        let (host, since) = (&mut self.hosts[at], Instant::now());
        loop {
            host.look()?;
            let Some(Running { status, health, .. }) = &host.facts.node else { return Ok(()) };
            let (voters, missing) = (status.voters.len(), &health.missing_voters);
            let others =
                voters.saturating_sub(missing.iter().filter(|it| **it != status.name).count() + 1);
            if voters == 1 || !status.voters.contains(&status.id) || others > voters / 2 {
                return Ok(());
            }
            ensure!(
                since.elapsed() < VOTER_LIMIT,
                "a restart of {} would stop the cluster, because these voters do not work: {}. Repair or replace them first, \
                 in a deployment that changes no secret, no setting, and not Outrigger itself",
                host.name,
                missing.join(", ")
            );
            pause(INTERVAL);
        }
    }

    /// Waits until each member knows the leader, and has the key that new hosts get.
    fn await_members(&mut self) -> Result<()> {
        let keys = &self.keys;
        each(self.hosts.iter_mut().filter(|it| it.has_cluster() && !it.leaves), |host| {
            let since = Instant::now();
            loop {
                host.look()?;
                let has_leader =
                    host.facts.node.as_ref().is_some_and(|it| it.status.leader.is_some());
                if has_leader && !is_changing_key(&host.facts, keys) {
                    return Ok(());
                }
                let problem =
                    if has_leader { "does not take the new key" } else { "finds no leader" };
                ensure!(
                    since.elapsed() < KEY_LIMIT,
                    "{} {problem}. `outrigger logs --remote` says why",
                    host.name
                );
                pause(INTERVAL);
            }
        })?;
        // Nodes that were stopped could not name their members before.
        self.check_members()
    }

    fn add_hosts(&mut self) -> Result<()> {
        let (setups, release) = (self.setups()?, self.project.release.name());
        each(self.hosts.iter_mut().filter(|it| !it.has_cluster() && !it.leaves), |host| {
            say(&format!("Adding {} to the cluster", host.name));
            host.tell(&Request::Write(setups[&host.name].files.clone()))?;
            host.tell(&Request::Restart { release: Some(release.clone()) })?;
            host.tell(&Request::Await)
        })
        .map(drop)
    }

    fn remove_hosts(&mut self) -> Result<()> {
        for listed in self.given.leaving() {
            // Also a replacement that an earlier run has started.
            each(self.hosts.iter_mut().filter(|it| !it.leaves), |it| {
                it.tell(&Request::Await).and_then(|()| it.look())
            })?;
            let (name, at) =
                (listed.name(), self.hosts.iter().position(|it| it.name == listed.name()));
            let members = hosts::newest(&self.hosts).map_or_default(|it| it.members.clone());
            let own = members.iter().filter(|it| it.configured != "none").filter(|member| {
                let is_of_other = self.hosts.iter().any(|it| {
                    !it.leaves && it.facts.node.as_ref().is_some_and(|it| it.status.id == member.id)
                });
                !is_of_other
                    && (member.name == name || at.is_some_and(|at| is_at(member, &self.hosts[at])))
            });
            let ids: Vec<_> = own.map(|it| it.id.clone()).collect();
            let at = at.filter(|at| self.hosts[*at].has_cluster());
            // A node that starts again would join again.
            at.map_or(Ok(()), |at| self.hosts[at].tell(&Request::Disable { stops: false }))?;
            for id in &ids {
                self.hosts[0].ask::<String>(&Request::Run(vec!["leave".to_owned(), id.clone()]))?;
            }
            at.map_or(Ok(()), |at| self.hosts[at].tell(&Request::Disable { stops: true }))?;
            say(&match at {
                Some(_) => format!(
                    "Removed {name}, and disabled its service. Its data stays in {}",
                    setup::DATA
                ),
                None => format!(
                    "{name} is no member now. No service was disabled there: if its node comes back, it joins again"
                ),
            });
        }
        if !self.given.remove.is_empty() {
            say(
                "A removed host still has the cluster key and the secrets. Unless you erase it, replace them: outrigger deploy --new-key 24h",
            );
        }
        Ok(())
    }
}
