//! What the bucket says about a deployment: no new cluster begins beside an archive, and a restore takes the right one.

use anyhow::{Context, Result, anyhow, bail, ensure};
use protocol::client::archive::Point;
use protocol::client::log::Moment;

use super::hosts::{Host, each};
use super::messages::{BucketAccess, Request};
use super::setup::{self, Founding};
use super::{Deployment, say};
use crate::backups::succession::folders::{Folder, Folders};
use crate::backups::succession::takeover::{self, Until};

/// The bucket that the project names.
struct Bucket {
    access: BucketAccess,
    /// The name of the project's file of settings, for advice.
    settings_file: String,
}

impl Deployment<'_> {
    fn bucket(&self) -> Result<Option<Bucket>> {
        let Some(address) = self.project.settings.archive() else { return Ok(None) };
        let access = BucketAccess {
            address: address.to_owned(),
            credentials: self.project.secrets.credentials()?,
            keys: self.keys.archive.clone(),
        };
        Ok(Some(Bucket { access, settings_file: self.project.settings.file_name() }))
    }

    /// A node writes the notes only while it loads. Afterwards, a deployment does that in its place.
    pub(super) fn check_late_replaces(&mut self) -> Result<()> {
        let replaces = &self.given.replaces;
        let host = self.hosts.iter().position(Host::has_cluster);
        if replaces.is_empty() || host.is_none() && self.given.restore {
            return Ok(());
        }
        let (at, bucket) = host.zip(self.bucket()?).context(
            "--replaces needs --restore, or a cluster with an archive that was restored earlier",
        )?;

        let host = &mut self.hosts[at];
        let own = host.facts.cluster.clone().unwrap_or_default();
        let (bucket, archives) = bucket.having(&replaces[0], self.given.from.as_deref(), host)?;
        self.unreplaced = takeover::check_late(&archives, &own, replaces, &bucket.access.address)?;
        Ok(())
    }

    pub(super) fn replace_late(&mut self) -> Result<()> {
        let clusters = std::mem::take(&mut self.unreplaced);
        if clusters.is_empty() {
            return Ok(());
        }
        let bucket = self.bucket()?;
        let host = self.hosts.iter_mut().find(|host| host.has_cluster());
        let (host, bucket) = host.zip(bucket).context("no host has the bucket")?;
        let (Bucket { access, .. }, _) =
            bucket.having(&self.given.replaces[0], self.given.from.as_deref(), host)?;
        let own = host.facts.cluster.clone().unwrap_or_default();
        host.tell(&Request::Replace {
            access,
            own,
            clusters,
            user: protocol::internal::this_user(),
        })
    }

    /// Refuses a deployment that would end an archive by mistake, mix two archives, or restore the wrong one.
    pub(super) fn check_bucket(&mut self) -> Result<()> {
        let Some(bucket) = self.bucket()? else { return self.check_end_of_archive() };

        // Each host for which the bucket or its credentials are new must be able to use it.
        let new_hosts = self.hosts.iter_mut().filter(|host| bucket.is_new_to(host));
        let probe = Request::TryBucket(bucket.access.clone());
        let listings: Vec<Vec<String>> = each(new_hosts, |host| host.ask(&probe))?;
        let clusters: Vec<_> = listings.first().into_iter().flatten().map(String::as_str).collect();

        let founding = self.founding.as_ref().filter(|(at, _)| !self.hosts[*at].has_cluster());
        match founding {
            None => bucket.check_for_running_cluster(&self.hosts, &clusters),
            Some((_, Founding { restores: None, .. })) => bucket.check_for_new_cluster(&clusters),
            Some((at, Founding { restores: Some(cluster), moment, .. })) => {
                let host = &mut self.hosts[*at];
                let source = bucket.at(self.given.from.as_deref());
                let archives = source.list(host)?;
                let end = source.end_of(cluster, &archives)?;
                let until = Until::of(moment.as_deref());
                match moment.as_ref().filter(|_| until == Until::Moment) {
                    Some(moment) => source.check_moment(cluster, moment, &archives)?,
                    None => source.check_is_newest(cluster, end, &archives)?,
                }
                say(&format!("The archive ends at about {end}"));

                let check = Request::CheckTakeover {
                    source: source.access,
                    target: bucket.access,
                    cluster: cluster.clone(),
                    replaces: self.given.replaces.clone(),
                    until,
                };
                host.tell(&check).map_err(|error| {
                    let is_unnamed = self.given.replaces.is_empty() && self.given.from.is_none();
                    let advice = "A test with another prefix names this one with --from";
                    if is_unnamed { anyhow!("{error}\n{advice}") } else { error }
                })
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
    /// Returns the same bucket with another prefix, if there is one.
    fn at(&self, address: Option<&str>) -> Self {
        let address = address.unwrap_or(&self.access.address).to_owned();
        let access = BucketAccess { address, ..self.access.clone() };
        Self { access, settings_file: self.settings_file.clone() }
    }

    fn list(&self, host: &mut Host) -> Result<Folders> {
        host.ask(&Request::ListBucket(self.access.clone()))
    }

    /// Lists the prefix that has this cluster. A cluster that was restored `from` another prefix has its predecessor there.
    fn having(self, cluster: &str, from: Option<&str>, host: &mut Host) -> Result<(Self, Folders)> {
        let archives = self.list(host)?;
        if from.is_none() || archives.0.contains_key(cluster) {
            return Ok((self, archives));
        }
        self.at(from).having(cluster, None, host)
    }

    fn is_used_by(&self, host: &Host) -> bool {
        host.facts.setting("archive").as_deref() == Some(&self.access.address)
    }

    fn is_new_to(&self, host: &Host) -> bool {
        let has_credentials = host.facts.file(setup::CREDENTIALS) == self.access.credentials;
        let is_known = host.has_cluster() && has_credentials && self.is_used_by(host);
        !host.leaves && !is_known
    }

    /// A running cluster may move to an empty prefix, or to one that has its own archive.
    fn check_for_running_cluster(&self, hosts: &[Host], clusters: &[&str]) -> Result<()> {
        let Self { access: BucketAccess { address, .. }, settings_file } = self;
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
        let Self { access: BucketAccess { address, .. }, settings_file } = self;
        ensure!(
            clusters.is_empty(),
            "{address} has an archive already, so no new cluster begins there. Name another prefix. Or, to restore it, \
             write cluster = \"{}\" into {settings_file}, use its file of secrets, and add --restore",
            clusters.join("\" or \"")
        );
        Ok(())
    }

    fn end_of(&self, cluster: &str, archives: &Folders) -> Result<Point> {
        archives.0.get(cluster).and_then(Folder::end).with_context(|| {
            let address = &self.access.address;
            let clusters: Vec<_> = archives.0.keys().map(String::as_str).collect();
            format!(
                "{address} has no archive of the cluster {cluster}. It has: [{}]",
                clusters.join(", ")
            )
        })
    }

    fn check_moment(&self, cluster: &str, until: &str, archives: &Folders) -> Result<()> {
        let moment: Moment = until.parse().map_err(|error| anyhow!("--until: {error}"))?;
        let own = archives.0.get(cluster).cloned().unwrap_or_default();
        if let Some(heir) = archives.heir_at(cluster, moment) {
            bail!(
                "the archive of the cluster {cluster} ends before {until}, when the cluster {heir} had taken over. So write cluster = \"{heir}\" into {}. \
                 If you mean the older archive, name an earlier moment",
                self.settings_file
            );
        } else if own.reaches(moment) {
            return Ok(());
        }

        let spans: Vec<_> =
            own.files.spans.iter().map(|(first, last)| format!("{first} to {last}")).collect();
        let advice = archives.with(moment).map(|other| {
            format!(". The archive of the cluster {other} has that moment: write cluster = \"{other}\" into {}", self.settings_file)
        });
        bail!(
            "the archive of the cluster {cluster} does not reach {until}. It restores {}{}",
            spans.join(", and "),
            advice.unwrap_or_default()
        )
    }

    /// Each restore begins a new archive. To restore an older one would lose all writes since that restore.
    fn check_is_newest(&self, cluster: &str, end: Point, archives: &Folders) -> Result<()> {
        if let Some((newest, newest_end)) = archives.later_than(cluster) {
            let settings_file = &self.settings_file;
            bail!(
                "the archive of the cluster {cluster} ends at about {end}, but that of {newest} goes on to {newest_end}. So {settings_file} is probably from \
                 before a restore: write cluster = \"{newest}\" there. If you mean the older archive, name its moment with --until"
            );
        }
        Ok(())
    }
}
