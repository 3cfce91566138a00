//! What the bucket says about a deployment: no new cluster begins beside an archive, and a restore takes the right one.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use protocol::client::archive::Point;

use super::hosts::{Host, each};
use super::messages::Request;
use super::{Deployment, say, setup};
use crate::base::waiting::pause;

/// An archive that has ended so recently may be that of a cluster that still runs.
const RECENT_MS: u64 = 120_000;
/// A cluster with writes adds to its archive within this time.
const GROWTH_TIME: Duration = Duration::from_secs(5);

/// The end of each archive, by the id of its cluster.
type Archives = BTreeMap<String, Option<Point>>;

impl Deployment<'_> {
    /// Asks each host for which the bucket or its credentials are new.
    pub(super) fn check_bucket(&mut self) -> Result<()> {
        let Some(archive) = self.project.settings.archive() else {
            let keeps = self.hosts.iter().find(|it| it.facts.setting("archive").is_some());
            ensure!(
                keeps.is_none() || self.project.settings.ends_archive(),
                "the cluster keeps an archive, but {} names none. If that file is outdated, pull it. To end the archive, write archive = \"\"",
                self.project.settings.file_name()
            );
            return Ok(());
        };
        let credentials = self.project.secrets.credentials()?;
        let is_new = |it: &&mut Host| {
            let is_known = it.facts.file(setup::CREDENTIALS) == credentials
                && it.facts.setting("archive").as_deref() == Some(archive);
            !it.leaves && (!it.has_cluster() || !is_known)
        };
        let founding = self.founding.clone().filter(|(at, _)| !self.hosts[*at].has_cluster());
        let list = |ends| Request::ListBucket {
            archive: archive.to_owned(),
            credentials: credentials.clone(),
            ends,
        };
        let lists: Vec<Archives> =
            each(self.hosts.iter_mut().filter(is_new), |it| it.ask(&list(false)))?;
        let file = self.project.settings.file_name();
        let ids: Vec<_> =
            lists.first().into_iter().flat_map(Archives::keys).map(String::as_str).collect();
        let Some((at, founding)) = founding else {
            let own =
                self.hosts.iter().find_map(|it| it.facts.cluster.as_deref()).unwrap_or_default();
            let is_known =
                self.hosts.iter().any(|it| it.facts.setting("archive").as_deref() == Some(archive));
            ensure!(
                is_known || ids.is_empty() || ids.contains(&own),
                "{archive} has the archive of another cluster. Name another prefix in {file}"
            );
            return Ok(());
        };
        let Some(id) = &founding.restores else {
            ensure!(
                ids.is_empty(),
                "{archive} has an archive already, so no new cluster begins there. Name another prefix. Or, to restore it, \
                 write cluster = \"{}\" into {file}, use its file of secrets, and add --restore",
                ids.join("\" or \"")
            );
            return Ok(());
        };
        let host: &mut Host = &mut self.hosts[at];
        let all: Archives = host.ask(&list(true))?;
        let missing = || {
            format!("{archive} has no archive of the cluster {id}. It has: [{}]", ids.join(", "))
        };
        let end = all.get(id).copied().flatten().with_context(missing)?;
        let ends = all.iter().filter_map(|(id, end)| Some((id, (*end)?)));
        if let Some((later, its_end)) = ends
            .max_by_key(|(_, end)| end.time_ms)
            .filter(|it| it.1.time_ms > end.time_ms && founding.until.is_none())
        {
            bail!(
                "the archive of the cluster {id} ends at about {end}, but that of {later} goes on to {its_end}. So {file} is probably from \
                 before a restore: write cluster = \"{later}\" there. If you mean the older archive, name its moment with --until"
            );
        }
        say(&format!("The archive ends at about {end}"));
        // Also the archive of a cluster that was restored from this one.
        if all
            .values()
            .flatten()
            .any(|it| protocol::wall_clock_ms().abs_diff(it.time_ms) < RECENT_MS)
        {
            pause(GROWTH_TIME);
            let last =
                |all: &Archives, id: &String| all.get(id).copied().flatten().map(|it| it.index);
            let now: Archives = host.ask(&list(true))?;
            if let Some(id) = now.keys().find(|id| last(&now, id) > last(&all, id)) {
                bail!(
                    "the archive of the cluster {id} still grows, so that cluster runs. Two clusters would both take writes and run effects. Stop its hosts first"
                );
            }
        }
        Ok(())
    }
}
