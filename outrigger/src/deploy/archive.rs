//! What the bucket says about a deployment: no new cluster begins beside an archive, and a restore takes the right one.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use protocol::client::archive::Point;

use super::hosts::{Host, each};
use super::messages::Request;
use super::setup::{self, Founding};
use super::{Deployment, say};
use crate::base::waiting::pause;

/// An archive that has ended so recently may be that of a cluster that still runs.
const RECENT_MS: u64 = 120_000;
/// A cluster with writes adds to its archive within this time.
const GROWTH_TIME: Duration = Duration::from_secs(5);

/// The end of each archive, by the id of its cluster.
type Archives = BTreeMap<String, Option<Point>>;

/// The bucket that the project names.
struct Bucket {
    /// Such as `s3://bucket/prefix`.
    address: String,
    credentials: String,
    /// The name of the project's file of settings, for advice.
    settings_file: String,
}

impl Deployment<'_> {
    /// Refuses a deployment that would end an archive by mistake, mix two archives, or restore the wrong one.
    pub(super) fn check_bucket(&mut self) -> Result<()> {
        let Some(address) = self.project.settings.archive() else {
            return self.check_end_of_archive();
        };
        let bucket = Bucket {
            address: address.to_owned(),
            credentials: self.project.secrets.credentials()?,
            settings_file: self.project.settings.file_name(),
        };

        // Each host for which the bucket or its credentials are new must be able to list it.
        let new_hosts = self.hosts.iter_mut().filter(|host| bucket.is_new_to(host));
        let listings: Vec<Archives> = each(new_hosts, |host| host.ask(&bucket.listing(false)))?;
        let clusters: Vec<_> =
            listings.first().into_iter().flat_map(Archives::keys).map(String::as_str).collect();

        let founding = self.founding.as_ref().filter(|(at, _)| !self.hosts[*at].has_cluster());
        match founding {
            None => bucket.check_for_running_cluster(&self.hosts, &clusters),
            Some((_, Founding { restores: None, .. })) => bucket.check_for_new_cluster(&clusters),
            Some((at, Founding { restores: Some(cluster), until })) => {
                let host = &mut self.hosts[*at];
                let archives: Archives = host.ask(&bucket.listing(true))?;
                let end = bucket.end_of(cluster, &archives, &clusters)?;
                if until.is_none() {
                    bucket.check_is_newest(cluster, end, &archives)?;
                }
                say(&format!("The archive ends at about {end}"));
                bucket.check_none_grows(host, &archives)
            }
        }
    }

    /// Settings without an archive may only be outdated, so they must say that the archive shall end.
    fn check_end_of_archive(&self) -> Result<()> {
        let keeps_archive = self.hosts.iter().any(|host| host.facts.setting("archive").is_some());
        ensure!(
            !keeps_archive || self.project.settings.ends_archive(),
            "the cluster keeps an archive, but {} names none. If that file is outdated, pull it. To end the archive, write archive = \"\"",
            self.project.settings.file_name()
        );
        Ok(())
    }
}

impl Bucket {
    /// With `ends`, the host also finds the end of each archive, which costs further requests.
    fn listing(&self, ends: bool) -> Request {
        Request::ListBucket {
            archive: self.address.clone(),
            credentials: self.credentials.clone(),
            ends,
        }
    }

    fn is_used_by(&self, host: &Host) -> bool {
        host.facts.setting("archive").as_deref() == Some(&self.address)
    }

    fn is_new_to(&self, host: &Host) -> bool {
        let has_credentials = host.facts.file(setup::CREDENTIALS) == self.credentials;
        let is_known = host.has_cluster() && has_credentials && self.is_used_by(host);
        !host.leaves && !is_known
    }

    /// A running cluster may move to an empty prefix, or to one that has its own archive.
    fn check_for_running_cluster(&self, hosts: &[Host], clusters: &[&str]) -> Result<()> {
        let Self { address, settings_file, .. } = self;
        let own = hosts.iter().find_map(|host| host.facts.cluster.as_deref()).unwrap_or_default();
        let is_used = hosts.iter().any(|host| self.is_used_by(host));
        ensure!(
            is_used || clusters.is_empty() || clusters.contains(&own),
            "{address} has the archive of another cluster. Name another prefix in {settings_file}"
        );
        Ok(())
    }

    /// An empty cluster beside an archive would serve a user who has only forgotten `--restore`.
    fn check_for_new_cluster(&self, clusters: &[&str]) -> Result<()> {
        let Self { address, settings_file, .. } = self;
        ensure!(
            clusters.is_empty(),
            "{address} has an archive already, so no new cluster begins there. Name another prefix. Or, to restore it, \
             write cluster = \"{}\" into {settings_file}, use its file of secrets, and add --restore",
            clusters.join("\" or \"")
        );
        Ok(())
    }

    fn end_of(&self, cluster: &str, archives: &Archives, clusters: &[&str]) -> Result<Point> {
        archives.get(cluster).copied().flatten().with_context(|| {
            let address = &self.address;
            format!(
                "{address} has no archive of the cluster {cluster}. It has: [{}]",
                clusters.join(", ")
            )
        })
    }

    /// Each restore begins a new archive. To restore an older one would lose all writes since that restore.
    fn check_is_newest(&self, cluster: &str, end: Point, archives: &Archives) -> Result<()> {
        let ends = archives.iter().filter_map(|(other, other_end)| Some((other, (*other_end)?)));
        if let Some((newest, newest_end)) = ends.max_by_key(|(_, other_end)| other_end.time_ms)
            && newest_end.time_ms > end.time_ms
        {
            let settings_file = &self.settings_file;
            bail!(
                "the archive of the cluster {cluster} ends at about {end}, but that of {newest} goes on to {newest_end}. So {settings_file} is probably from \
                 before a restore: write cluster = \"{newest}\" there. If you mean the older archive, name its moment with --until"
            );
        }
        Ok(())
    }

    /// It looks at all archives, because a cluster that was restored from the chosen one may run, too.
    fn check_none_grows(&self, host: &mut Host, before: &Archives) -> Result<()> {
        let is_recent = |end: &Point| protocol::wall_clock_ms().abs_diff(end.time_ms) < RECENT_MS;
        if !before.values().flatten().any(is_recent) {
            return Ok(());
        }

        pause(GROWTH_TIME);
        let now: Archives = host.ask(&self.listing(true))?;
        let has_grown = |cluster: &&String| last_index(&now, cluster) > last_index(before, cluster);
        if let Some(cluster) = now.keys().find(has_grown) {
            bail!(
                "the archive of the cluster {cluster} still grows, so that cluster runs. Two clusters would both take writes and run effects. Stop its hosts first"
            );
        }
        Ok(())
    }
}

fn last_index(archives: &Archives, cluster: &str) -> Option<u64> {
    archives.get(cluster).copied().flatten().map(|end| end.index)
}
