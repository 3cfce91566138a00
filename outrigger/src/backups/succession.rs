//! The clusters below one prefix of a bucket, and the [note](Succession) with which a restore ends its predecessor.
//!
//! Only `--replaces` writes that note, because a restore for a test must never stop production.

use std::collections::BTreeMap;
use std::path::Path;

use anyhow::{Result, anyhow, bail, ensure};
use bucket::{Address, Bucket, Error};
use protocol::client::archive::Point;
use protocol::client::log::Moment;
use protocol::internal::this_user;
use protocol::tables::lineage::Succession;
use protocol::wall_clock_ms;
use serde::{Deserialize, Serialize};

use super::places;
use crate::os::error::usage;
use crate::os::output::eprint_line;

/// In the folder of the cluster that has ended.
pub(crate) const NOTE: &str = "successor";
/// Beside it, once that cluster has obeyed. An earlier release does not, and a damaged note stops nobody.
pub(crate) const STOPPED: &str = "stopped";
pub(crate) const CONSEQUENCE: &str = "if it runs release 0.1.22 or later and reaches its bucket, it refuses writes within a minute, and performs no effects";
/// The name of a file has the time of its first entry, so a span ends somewhat later than it says.
const FILE_MS: u64 = 60_000;

/// The archive of one cluster.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Folder {
    /// The first and the last moment of each span, the oldest first.
    pub(crate) spans: Vec<(Point, Point)>,
    /// When a restore has replaced this cluster.
    pub(crate) replaced_ms: Option<u64>,
}

/// By the ids of their clusters.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Folders(pub(crate) BTreeMap<String, Folder>);

/// Checks a value of `--replaces`, for clap.
pub(crate) fn cluster_id(text: &str) -> Result<String, &'static str> {
    let id = text.trim().to_ascii_lowercase();
    places::is_id(&id)
        .then_some(id)
        .ok_or("write the id of the old cluster: the 32 digits that name its folder in the archive")
}

/// Returns the note in the folder of this cluster.
pub(crate) fn read_note(folder: &Bucket, cluster: &str) -> Result<Option<Succession>> {
    let place = folder.address();
    // The usual advice for such a file is to trust it.
    let forged =
        |why| anyhow!("unless this cluster was restored elsewhere, delete {place}/{NOTE}: {why}");
    let json = match folder.read_note(NOTE) {
        Ok(None) => return Ok(None),
        Ok(Some(json)) => json,
        Err(Error::Plain | Error::Changed | Error::Swapped(_) | Error::OtherKey(_)) => {
            return Err(forged("no key of this archive has sealed it"));
        }
        Err(error) => bail!("cannot look for the note of a restore: {error}"),
    };

    let note: Succession =
        serde_json::from_slice(&json).map_err(|_invalid| forged("it is no note of a restore"))?;
    ensure!(note.cluster == cluster, forged("it was written for another cluster"));
    Ok(Some(note))
}

impl Folder {
    pub(crate) fn end(&self) -> Option<Point> {
        self.spans.last().map(|(_, last)| *last)
    }

    /// A cluster that was replaced can still add files, but its successor has the newer data.
    fn counts_until_ms(&self) -> Option<u64> {
        Some(self.end()?.time_ms.min(self.replaced_ms.unwrap_or(u64::MAX)))
    }

    /// A time after the last file counts, because an idle cluster adds none.
    pub(crate) fn reaches(&self, moment: Moment) -> bool {
        match moment {
            Moment::Index(index) => {
                self.spans.iter().any(|(first, last)| (first.index..=last.index).contains(&index))
            }
            Moment::Time(time_ms) => {
                let span = self.spans.iter().rfind(|(first, _)| first.time_ms <= time_ms);
                span.is_some_and(|(_, last)| {
                    Some(*last) == self.end() || time_ms <= last.time_ms.saturating_add(FILE_MS)
                })
            }
        }
    }
}

impl Folders {
    pub(crate) fn below(prefix: &Bucket) -> Result<Self> {
        let mut all = BTreeMap::new();
        for id in places::clusters_in(prefix)? {
            let folder = prefix.within(&id)?;
            let spans = places::catalogue_of(&folder)?.spans();
            // A note that cannot be read has stopped nobody.
            let replaced_ms = read_note(&folder, &id).ok().flatten().map(|note| note.time_ms);
            all.insert(id, Folder { spans, replaced_ms });
        }
        Ok(Self(all))
    }

    /// Returns the cluster with the newest data, and its end, unless that is this one.
    pub(crate) fn later_than(&self, cluster: &str) -> Option<(&str, Point)> {
        let own_ms = self.0.get(cluster)?.counts_until_ms();
        let (id, folder) = self.0.iter().max_by_key(|(_, folder)| folder.counts_until_ms())?;
        (folder.counts_until_ms() > own_ms).then_some((id.as_str(), folder.end()?))
    }

    /// Returns the last cluster that has begun before this moment, and has it.
    pub(crate) fn with(&self, moment: Moment) -> Option<&str> {
        let reaching = self.0.iter().filter(|(_, folder)| folder.reaches(moment));
        let begin_ms = |folder: &Folder| folder.spans.first().map(|(first, _)| first.time_ms);
        reaching.max_by_key(|(_, folder)| begin_ms(folder)).map(|(id, _)| id.as_str())
    }

    /// Returns a cluster that has taken over before this moment, when the archive of this one had ended.
    pub(crate) fn heir_at(&self, cluster: &str, moment: Moment) -> Option<&str> {
        let Moment::Time(time_ms) = moment else { return None };
        let end_ms = self.0.get(cluster)?.counts_until_ms()?;
        let has_gone_on = |id: &&str| self.0[*id].counts_until_ms() > Some(end_ms);
        self.with(moment).filter(|_| time_ms > end_ms).filter(has_gone_on)
    }

    /// Returns the clusters that have archived entries since the earlier listing.
    pub(crate) fn grown_since<'a>(&'a self, before: &'a Self) -> impl Iterator<Item = &'a String> {
        let last_index = |all: &Self, id| all.0.get(id).and_then(Folder::end).map(|end| end.index);
        self.0.keys().filter(move |id| last_index(self, *id) > last_index(before, *id))
    }

    /// Refuses a typo, and a second restore that would run beside the first one.
    pub(crate) fn check_replaced(&self, clusters: &[String]) -> Result<()> {
        for cluster in clusters {
            let Some(folder) = self.0.get(cluster) else {
                let known: Vec<_> = self.0.keys().map(String::as_str).collect();
                bail!(
                    "--replaces names {cluster}, but the archive has only these clusters: [{}]",
                    known.join(", ")
                );
            };

            let is_successor = |(id, other): &(&String, &Folder)| {
                let has_followed =
                    folder.replaced_ms.is_some() && other.counts_until_ms() > folder.replaced_ms;
                has_followed && other.replaced_ms.is_none() && !clusters.contains(id)
            };
            let successors: Vec<_> =
                self.0.iter().filter(is_successor).map(|(id, _)| id.as_str()).collect();
            ensure!(
                successors.is_empty(),
                "a restore has replaced {cluster} already, and {0} has run since. To end that too, write --replaces {1},{0}",
                successors.join(","),
                clusters.join(",")
            );
        }
        Ok(())
    }
}

/// Returns the prefix of the archive `s3://BUCKET/PREFIX` or `s3://BUCKET/PREFIX/ID`, and that id.
pub(crate) fn prefix_of(source: &Path) -> Result<(Bucket, Option<String>)> {
    match places::open_folder_of(source) {
        Ok((prefix, name)) if places::is_id(&name) => Ok((prefix, Some(name))),
        Ok(_) | Err(_) => Ok((places::open_bucket(source)?, None)),
    }
}

/// The clusters that a restore ends.
pub(crate) struct Replaced<'a> {
    prefix: Bucket,
    clusters: &'a [String],
    /// From before the download.
    listed: Folders,
}

impl<'a> Replaced<'a> {
    /// Call it before the restore, so that a mistake costs no download.
    pub(crate) fn check(source: &Path, clusters: &'a [String]) -> Result<Option<Self>> {
        if clusters.is_empty() {
            return Ok(None);
        }
        ensure!(
            Address::is_meant(source),
            usage(
                "--replaces needs an archive in a bucket, because only there the old cluster looks for its note. Stop that cluster yourself"
            )
        );
        let (prefix, _) = prefix_of(source)?;
        let listed = Folders::below(&prefix)?;
        listed.check_replaced(clusters).map_err(usage)?;
        Ok(Some(Self { prefix, clusters, listed }))
    }

    /// Call it when the restore has all its data, and before it takes writes. Who `has_moment` gives up the later writes on purpose.
    pub(crate) fn end(&self, has_moment: bool) -> Result<()> {
        if !has_moment {
            let now = Folders::below(&self.prefix)?;
            if let Some(running) =
                now.grown_since(&self.listed).find(|id| self.clusters.contains(id))
            {
                bail!(usage(still_runs(running)));
            }
        }

        for cluster in self.clusters {
            write_note(&self.prefix, cluster, &this_user())?;
            eprint_line(&format!("The cluster {cluster} is replaced: {CONSEQUENCE}."));
        }
        Ok(())
    }
}

pub(crate) fn write_note(prefix: &Bucket, cluster: &str, user: &str) -> Result<()> {
    let note = Succession {
        id: format!("{:08x}", rand::random::<u32>()),
        cluster: cluster.to_owned(),
        user: user.to_owned(),
        time_ms: wall_clock_ms(),
    };
    let json = serde_json::to_vec(&note)?;

    let folder = prefix.within(cluster)?;
    let files = places::catalogue_of(&folder)?;
    let written = match files.entries().chain(files.backups()).max_by_key(|name| name.point().index)
    {
        Some(newest) => folder.put_like(&newest.to_string(), NOTE, &json),
        None => folder.put(NOTE, &json[..], json.len() as u64),
    };
    written.map_err(|error| {
        anyhow!("cannot tell the old cluster that it is replaced, in {}: {error}", folder.address())
    })
}

/// Returns why a restore up to the end of an archive is refused while that grows.
pub(crate) fn still_runs(cluster: &str) -> String {
    format!(
        "the archive of the cluster {cluster} still grows, so that cluster runs, and a restore would lack its newest writes. Stop its hosts first. \
         If you cannot, give those writes up with --replaces {cluster} --until 0s. For a test, use `outrigger dev --load`"
    )
}

/// Returns what a restore without `--replaces` says.
pub(crate) fn not_replaced(cluster: &str) -> String {
    format!(
        "nothing stops the old cluster if it comes back, so both would take writes and perform effects. \
         Unless this is a test, add --replaces {cluster}"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each cluster has a name, its first and its last time, and the time of its note.
    fn folders(all: &[(&str, u64, u64, Option<u64>)]) -> Folders {
        let folder = |&(id, first, last, replaced_ms): &(&str, u64, u64, Option<u64>)| {
            let spans = vec![(Point::new(first, first), Point::new(last, last))];
            (id.to_owned(), Folder { spans, replaced_ms })
        };
        Folders(all.iter().map(folder).collect())
    }

    #[test]
    fn successor_has_the_newer_data_although_its_predecessor_has_come_back() {
        let all = folders(&[("old", 1, 90, Some(50)), ("new", 51, 60, None)]);
        assert_eq!(all.later_than("old").map(|(id, _)| id), Some("new"));
        assert_eq!(all.later_than("new"), None);
        assert_eq!(
            [0, 30, 55].map(|ms| all.with(Moment::Time(ms))),
            [None, Some("old"), Some("new")]
        );
    }

    #[test]
    fn moment_is_neither_in_a_gap_nor_in_the_time_of_a_successor() {
        let mut all = folders(&[("old", 1, 40, Some(50)), ("new", 51, 60, None)]);
        assert_eq!(
            [30, 45, 55].map(|ms| all.heir_at("old", Moment::Time(ms))),
            [None, None, Some("new")]
        );
        assert_eq!(all.heir_at("new", Moment::Time(99)), None);

        let new = all.0.get_mut("new").unwrap();
        new.spans.push((Point::new(70, 9 * FILE_MS), Point::new(80, 10 * FILE_MS)));
        let reached = [1, 5, 9, 20].map(|files| new.reaches(Moment::Time(files * FILE_MS)));
        assert_eq!(reached, [true, false, true, true]);
    }

    #[test]
    fn second_restore_must_end_the_first_one_too() {
        let check = |all: &Folders, ids: &[&str]| {
            let ids: Vec<_> = ids.iter().map(|id| (*id).to_owned()).collect();
            all.check_replaced(&ids).err().map_or_default(|error| error.to_string())
        };
        let restored = folders(&[("old", 1, 40, Some(50)), ("new", 51, 60, None)]);
        assert!(check(&restored, &["old"]).ends_with("--replaces old,new"));
        assert!(check(&restored, &["typo"]).contains("[new, old]"));
        assert_eq!([check(&restored, &["old", "new"]), check(&restored, &["new"])], ["", ""]);

        let failed_halfway = folders(&[("old", 1, 40, Some(50)), ("test", 20, 30, None)]);
        assert_eq!(check(&failed_halfway, &["old"]), "");
    }
}
