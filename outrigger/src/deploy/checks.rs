//! All that can refuse a deployment before it changes a host.

use anyhow::{Result, anyhow, bail, ensure};
use protocol::client::log::{Moment, utc};
use protocol::keys::ClusterKeys;
use protocol::tables::lineage::Succession;
use raft_client::MemberStatus;

use super::hosts::{self, Host, each};
use super::messages::Request;
use super::secrets::Keys;
use super::setup::{self, Founding, variables_in};
use super::{Deploy, Deployment, Project, earlier};
use crate::backups::succession::takeover::Until;
use crate::upgrade::commits::{self, Past};

/// Room for libraries, the executable, and the first files of a node.
const NEW_BYTES: u64 = 500 << 20;

/// Returns how the cluster begins, and at which host, unless it exists.
pub(super) fn founding(
    project: &Project,
    given: &Deploy,
    hosts: &[Host],
) -> Result<Option<(usize, Founding)>> {
    let (file, recorded) = (project.settings.file_name(), project.settings.cluster.as_ref());
    for Host { name, facts, .. } in hosts {
        ensure!(
            !facts.is_by_hand(),
            "{name} has a node that `deploy` has not set up: see {} and {}. Use another host, or move both away",
            setup::NODE,
            setup::DATA
        );
    }
    // A restore records the new id only at its end.
    let restored = hosts
        .iter()
        .filter(|it| it.has_cluster() && recorded.is_some())
        .find(|it| it.facts.restore().restores.as_ref() == recorded);
    if let Some(host) =
        restored.filter(|it| given.restore && it.facts.restore().until != given.until)
    {
        bail!(
            "{} has restored another moment of this archive already. For a second restore, stop its cluster, and list only empty hosts",
            host.name
        );
    }
    let mut clusters = hosts.iter().filter_map(|it| Some((&it.name, it.facts.cluster.as_ref()?)));
    let first = clusters.clone().next().map(|(_, id)| id);
    let id = restored.and_then(|it| it.facts.cluster.as_ref()).or(recorded).or(first);
    if let Some((name, other)) = clusters.find(|(_, own)| Some(*own) != id) {
        bail!(
            "{name} has a node of the cluster {other}, not of {}. If {file} is outdated, pull it. Otherwise use another host, \
             or stop that node and move /var/lib/private/outrigger and /etc/outrigger away",
            id.map_or("", String::as_str)
        );
    }
    let begun = hosts.iter().position(|it| it.facts.is_founding());
    if let Some(at) = begun.filter(|at| hosts[*at].has_cluster()) {
        return Ok(Some((at, hosts[at].facts.restore())));
    } else if let Some(host) = hosts.iter().find(|it| it.has_cluster()) {
        ensure!(
            !given.restore || restored.is_some(),
            "{} still has the data of this cluster, so --restore would make a second one. Deploy without --restore, or list only empty hosts",
            host.name
        );
        return Ok(None);
    }
    ensure!(
        given.skip.is_empty(),
        "no other host has a cluster, so --skip could make a second one"
    );
    match (recorded, given.restore) {
        (Some(id), false) => bail!(
            "{file} is for the cluster {id}, but none of its hosts has that cluster. To move it, add --remove for each old host. \
             If all old hosts are gone for good, `outrigger deploy --restore --replaces {id}` begins from the archive. \
             For another service, such as staging, remove the line `cluster`, and name another file in `secrets`"
        ),
        (None, true) => bail!(
            "--restore needs the id of the old cluster in {file}: cluster = \"…\". It is the name of a folder in the archive"
        ),
        (Some(_), true) => ensure!(
            project.settings.archive().is_some(),
            "--restore needs the setting archive in {file}"
        ),
        (None, false) => {}
    }

    // A second run finishes the restore of the first one.
    let is_same = |it: &Founding| it.restores.as_ref() == recorded && it.until == given.until;
    let earlier = begun.map(|at| hosts[at].facts.restore()).filter(is_same);
    let moment = earlier.and_then(|it| it.moment).or(given.until.clone());
    let founding = Founding {
        restores: recorded.cloned(),
        until: given.until.clone(),
        moment: moment.as_deref().map(fixed).transpose()?,
    };
    Ok(Some((begun.unwrap_or(0), founding)))
}

/// Returns a name of this moment that does not depend on the present time.
fn fixed(until: &str) -> Result<String> {
    if Until::of(Some(until)) == Until::Now {
        return Ok(until.to_owned());
    }
    match until.parse().map_err(|error| anyhow!("--until: {error}"))? {
        Moment::Time(time_ms) => Ok(utc(time_ms.max(1))),
        Moment::Index(index) => Ok(index.to_string()),
    }
}

/// Returns the keys. Makes new ones only for a new cluster, or for `--new-key`.
pub(super) fn keys(project: &mut Project, given: &Deploy, hosts: &[Host]) -> Result<Keys> {
    let (source, secrets) = (project.secrets.source.clone(), &mut project.secrets);
    let Some(mut keys) = secrets.keys()? else {
        let is_first = hosts.iter().all(|it| !it.facts.files.contains_key(setup::CLUSTER_KEY));
        ensure!(is_first, secrets.lacks_keys());
        return secrets.make_keys(&hosts.iter().map(|it| it.name.as_str()).collect::<Vec<_>>());
    };
    let mut have_newest = true;
    for Host { name, facts, .. } in hosts {
        for theirs in [facts.key.as_deref().unwrap_or_default(), facts.file(setup::CLUSTER_KEY)] {
            let Ok(theirs) = theirs.parse::<ClusterKeys>() else { continue };
            let has = |own: &ClusterKeys| theirs.iter().any(|it| it == own.first());
            have_newest &= theirs.iter().eq(keys.cluster.iter());
            ensure!(
                has(&keys.cluster) || keys.old_cluster.as_ref().is_some_and(has),
                "{name} has another cluster key than {source}. That is an old copy, or the file of another cluster"
            );
        }
        ensure!(
            facts.file(setup::ARCHIVE_KEY).lines().all(|it| keys.archive.contains(it)),
            "{name} has a key for the archive that {source} lacks, so older files could no longer be read. Take it from {} there",
            setup::ARCHIVE_KEY
        );
        if let Some(variable) =
            variables_in(facts.file(setup::VARIABLES)).keys().find(|it| !secrets.mentions(it))
        {
            bail!(
                "the program has the variable {variable} on {name}, but {source} lacks it. Add it, or write `{variable}=` to remove it"
            );
        }
    }
    // Otherwise an earlier `--new-key` was interrupted, and is finished now.
    if let Some(grace) = given.new_key.filter(|_| have_newest) {
        secrets.replace_key(&mut keys, grace)?;
    }
    Ok(keys)
}

impl Deployment<'_> {
    pub(super) fn check(&mut self) -> Result<()> {
        let own = numbers(env!("CARGO_PKG_VERSION"));
        for (at, Host { name, facts, address, .. }) in self.hosts.iter().enumerate() {
            if let Some((_, theirs)) =
                facts.outrigger.as_ref().filter(|(_, it)| facts.has_data && numbers(it) > own)
            {
                bail!(
                    "{name} has Outrigger {theirs}, and this command is older. Install that release here"
                );
            }
            let is_shared = self.hosts[..at].iter().any(|it| it.address == *address);
            ensure!(
                !is_shared && (!address.is_loopback() || self.hosts.len() == 1),
                r#"the other hosts cannot reach {name} at {address}. Name its address: {{ ssh = "…", address = "10.0.0.1" }}"#
            );
        }
        self.project.secrets.check_untracked()?;
        let facts: Vec<_> = self.hosts.iter().map(|it| &it.facts).collect();
        self.earlier_secrets =
            earlier::check(&self.project.secrets, &facts, &self.given.earlier_secret)?;
        self.check_lineage()?;
        self.check_members()?;
        self.check_new_release()?;
        self.check_hosts()?;
        self.check_ports()?;
        self.check_bucket()?;
        self.check_late_replaces()?;
        self.check_keys_are_new()
    }

    /// With the keys of production, the tokens of staging would read its data.
    fn check_keys_are_new(&self) -> Result<()> {
        let secrets = &self.project.secrets;
        let is_new_cluster = self.founding.as_ref().is_some_and(|(_, it)| it.restores.is_none());
        let is_theirs = |it: &Host| {
            secrets.is_new_for(&it.name) || it.facts.files.contains_key(setup::CLUSTER_KEY)
        };
        ensure!(
            !is_new_cluster || self.hosts.iter().any(is_theirs),
            "the keys in {} are those of another cluster, whose tokens would work for both. For a new service, such as staging, \
             name another file in {}: secrets = \"staging.env\". If that cluster and its archive are gone for good, delete the three keys from the file",
            secrets.source,
            self.project.settings.file_name()
        );
        Ok(())
    }

    /// Refuses a cluster that was replaced, and compares the commit with the running one.
    fn check_lineage(&mut self) -> Result<()> {
        let running = self.hosts.iter_mut().filter(|it| it.facts.node.is_some());
        let newest =
            running.max_by_key(|it| it.facts.node.as_ref().map(|it| it.status.commit_index));
        let Some(host) = newest else { return Ok(()) };
        let (fence, past): (Option<Succession>, Past) = host.ask(&Request::Lineage)?;

        let Project { settings, commit, .. } = &self.project;
        if let Some(fence) = fence {
            bail!(
                "{}\nIf {} is from before that restore, pull it",
                fence.reason(),
                settings.file_name()
            );
        }
        self.doubt = match commit {
            Some(commit) => past.doubt(settings.directory(), commit),
            None => commits::not_compared(settings.directory()),
        };
        Ok(())
    }

    /// The restarts come before the switch, so a new version cannot bring what they need.
    fn check_new_release(&mut self) -> Result<()> {
        let running = self.hosts.iter_mut().filter(|it| it.facts.node.is_some());
        each(running, |host| host.tell(&Request::CheckNewRelease)).map(drop)
    }

    /// The list only adds, so that an old branch removes no node.
    pub(super) fn check_members(&self) -> Result<()> {
        let Some(node) = hosts::newest(&self.hosts) else { return Ok(()) };
        let (settings, leaving) = (&self.project.settings, self.given.leaving());
        for member in node.members.iter().filter(|it| it.configured != "none") {
            let is_listed =
                settings.hosts.iter().chain(&leaving).any(|it| it.name() == member.name);
            ensure!(
                is_listed || self.hosts.iter().any(|it| is_at(member, it)),
                "{0} is a member of the cluster, but {1} does not list it. If that file is outdated, pull it. To remove the host: --remove {0}",
                member.name,
                settings.file_name()
            );
        }
        ensure!(
            node.status.voters.len() < 3 || settings.hosts.len() >= 3,
            "a cluster of three hosts does not go back to one. List a replacement for each host that you remove"
        );
        Ok(())
    }

    fn check_hosts(&mut self) -> Result<()> {
        // A name that no certificate can have is refused here.
        self.setups()?;
        let (release, has_other_release) = (&self.project.release, self.has_other_release());
        let check = |host: &mut Host| {
            let is_known =
                host.facts.libraries.contains(&release.libraries.name) && host.facts.has_data;
            let needed_bytes = release.files.bytes() + if is_known { 1 << 20 } else { NEW_BYTES };
            let node_settings = self.project.settings.node.to_string();
            host.tell(&Request::Check {
                runtime: release.libraries.runtime.clone(),
                node_settings,
                needed_bytes,
                address: host.address,
                web_port: release.web.as_ref().filter(|_| !host.leaves).map(|web| web.port),
            })
        };
        each(self.hosts.iter_mut().filter(|it| it.needs_release(has_other_release)), check)
            .map(drop)
    }

    /// Tries each way from and to a host whose node does not run.
    fn check_ports(&mut self) -> Result<()> {
        let listens = |host: &Host| host.facts.stamp.is_none() && !host.leaves;
        each(self.hosts.iter_mut().filter(|it| listens(it)), |it| {
            it.tell(&Request::Listen { address: it.address })
        })?;
        let answer = self.hosts.iter().filter(|it| listens(it) || it.facts.node.is_some());
        let all: Vec<_> = answer.map(|it| (it.address, listens(it))).collect();
        let reach = |host: &mut Host| {
            let (own, is_new) = (host.address, listens(host));
            let mut others =
                all.iter().filter(|(address, listens)| *address != own && (is_new || *listens));
            others
                .try_for_each(|&(address, listens)| host.tell(&Request::Reach { address, listens }))
        };
        each(self.hosts.iter_mut().filter(|it| !it.leaves), reach).map(drop)
    }
}

pub(super) fn is_at(member: &MemberStatus, host: &Host) -> bool {
    member.raft_address.parse().is_ok_and(|it: std::net::SocketAddr| it.ip() == host.address)
}

/// Returns the parts of a release, such as `0.1.21+3e42bcf2`.
fn numbers(release: &str) -> Vec<u64> {
    release.split(['+', '.']).take(3).filter_map(|it| it.parse().ok()).collect()
}
