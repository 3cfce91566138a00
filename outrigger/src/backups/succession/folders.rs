//! What a listing says about the clusters below one prefix: how far each archive reaches, and who has replaced whom.

use std::collections::BTreeMap;

use anyhow::{Result, bail, ensure};
use protocol::client::archive::Point;
use protocol::client::log::Moment;
use protocol::tables::lineage::{Succession, safe};
use serde::{Deserialize, Serialize};

use super::prefix::{Files, NOTE, Prefix, unless_forged};
use crate::backups::places;

/// The name of a file has the time of its first entry, so a span ends somewhat later than it says.
const FILE_MS: u64 = 60_000;

/// The archive of one cluster.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Folder {
    pub(crate) files: Files,
    /// A note that cannot be read has stopped nobody, and does not count.
    pub(super) note: Option<Succession>,
}

/// By the ids of their clusters. A successor is among them even if it has no file.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Folders(pub(crate) BTreeMap<String, Folder>);

impl Folder {
    pub(crate) fn end(&self) -> Option<Point> {
        self.files.spans.last().map(|(_, last)| *last)
    }

    pub(super) fn successor(&self) -> Option<&str> {
        self.note.as_ref()?.successor.as_deref().filter(|id| places::is_id(id))
    }

    /// A cluster that was replaced can still add files, but its successor has the newer data.
    fn counts_until_ms(&self) -> Option<u64> {
        Some(self.end()?.time_ms.min(self.note.as_ref().map_or(u64::MAX, |note| note.time_ms)))
    }

    /// A time after the last file counts, because an idle cluster adds none.
    pub(crate) fn reaches(&self, moment: Moment) -> bool {
        let mut spans = self.files.spans.iter();
        match moment {
            Moment::Index(index) => {
                spans.any(|(first, last)| (first.index..=last.index).contains(&index))
            }
            Moment::Time(time_ms) => {
                let span = spans.rfind(|(first, _)| first.time_ms <= time_ms);
                span.is_some_and(|(_, last)| {
                    Some(*last) == self.end() || time_ms <= last.time_ms.saturating_add(FILE_MS)
                })
            }
        }
    }
}

impl Folders {
    pub(crate) fn below(prefix: &dyn Prefix) -> Result<Self> {
        let mut all = BTreeMap::new();
        let mut unread = prefix.clusters()?;
        while let Some(id) = unread.pop() {
            if all.contains_key(&id) {
                continue;
            }
            let files = prefix.files(&id)?;
            let folder = Folder { files, note: unless_forged(prefix.note_of(&id))? };
            unread.extend(folder.successor().map(str::to_owned));
            all.insert(id, folder);
        }

        // A restore of release 0.1.22 has named no successor. If that has no archive either, the id of its note stands for it.
        let notes: Option<Vec<_>> = all.values_mut().map(|folder| folder.note.as_mut()).collect();
        let nameless = notes.into_iter().flatten().filter(|note| note.successor.is_none());
        if let Some(note) = nameless.max_by_key(|note| note.time_ms) {
            let id = note.successor.insert(format!("{:0>32}", note.id)).clone();
            all.entry(id).or_default();
        }
        Ok(Self(all))
    }

    /// Returns the cluster that has replaced this one, the one that has replaced that, and so on.
    pub(super) fn successors_of<'a>(&'a self, cluster: &'a str) -> impl Iterator<Item = &'a str> {
        let next = |id: &&str| self.0.get(*id)?.successor();
        // While an overrule is under way, the notes form a circle.
        let all = std::iter::successors(Some(cluster), next).skip(1).take(self.0.len());
        all.take_while(move |id| *id != cluster)
    }

    /// Returns the cluster with the newest data, and its end, unless that is this one.
    pub(crate) fn later_than<'a>(&'a self, cluster: &'a str) -> Option<(&'a str, Point)> {
        let with_end = |id: &'a str| Some((id, self.0.get(id)?.end()?));
        if let Some(heir) = self.successors_of(cluster).filter_map(with_end).last() {
            return Some(heir);
        }

        // A restore of release 0.1.22 has named no successor, so only the times tell.
        let own_ms = self.0.get(cluster)?.counts_until_ms();
        let unknown =
            self.0.iter().filter(|(id, _)| self.successors_of(id).all(|it| it != cluster));
        let (id, folder) = unknown.max_by_key(|(_, folder)| folder.counts_until_ms())?;
        with_end(id).filter(|_| folder.counts_until_ms() > own_ms)
    }

    /// Returns the last cluster that has begun before this moment, and has it.
    pub(crate) fn with(&self, moment: Moment) -> Option<&str> {
        let reaching = self.0.iter().filter(|(_, folder)| folder.reaches(moment));
        let begin_ms = |folder: &Folder| folder.files.spans.first().map(|(first, _)| first.time_ms);
        reaching.max_by_key(|(_, folder)| begin_ms(folder)).map(|(id, _)| id.as_str())
    }

    /// Returns a cluster that has taken over before this moment, when the archive of this one had ended.
    pub(crate) fn heir_at(&self, cluster: &str, moment: Moment) -> Option<&str> {
        let Moment::Time(time_ms) = moment else { return None };
        let end_ms = self.0.get(cluster)?.counts_until_ms()?;
        let has_gone_on = |id: &&str| self.0[*id].counts_until_ms() > Some(end_ms);
        self.with(moment).filter(|_| time_ms > end_ms).filter(has_gone_on)
    }

    /// Returns the clusters that need a note before `own` may go on below the prefix at `place`. Each must be `named`.
    pub(crate) fn to_replace(
        &self,
        own: &str,
        named: &[String],
        place: &str,
    ) -> Result<Vec<String>> {
        if let Some(note) = self.0.get(own).and_then(|folder| folder.note.as_ref()) {
            let heir = safe(note.successor.as_deref().unwrap_or("of a later restore"));
            bail!("the cluster {own} is itself replaced: the cluster {heir} goes on in its place");
        }
        let has_no_note = |id: &&String| self.0[*id].note.is_none();
        let live: Vec<_> = self.0.keys().filter(has_no_note).cloned().collect();
        ensure!(
            self.0.is_empty() || !live.is_empty(),
            "each cluster below {place} is replaced by another one, as in the middle of an overrule. If that lasts, \
             delete the file {NOTE} in the folder of the cluster that has run last, and try again"
        );

        let others: Vec<_> = live.into_iter().filter(|id| id != own).collect();
        let Some(unnamed) = others.iter().find(|id| !named.contains(id)) else { return Ok(others) };
        let predecessor = self.0.values().find(|folder| folder.successor() == Some(unnamed));
        let fact = match predecessor.and_then(|folder| folder.note.as_ref()) {
            Some(note) if named.contains(&note.cluster) => {
                format!("the cluster {unnamed} has replaced {} already", note.cluster)
            }
            Some(_) | None => format!("{place} has the archive of the cluster {unnamed}"),
        };
        let added = others.iter().filter(|id| !named.contains(id));
        let all: Vec<_> = named.iter().chain(added).map(String::as_str).collect();
        bail!(
            "{fact}, and nothing stops that cluster, so both would take writes and perform effects. If this is a test, give the setting `archive` \
             another prefix, or none. If it is not, stop that cluster for good, even if it still runs: --replaces {}",
            all.join(",")
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn id(letter: char) -> String {
        letter.to_string().repeat(32)
    }

    /// The time of a note, and its successor.
    type Note = Option<(u64, Option<char>)>;

    /// Each cluster has a letter, its first and its last time, and its note.
    fn folders(all: &[(char, u64, u64, Note)]) -> Folders {
        let folder = |&(letter, first, last, note): &(char, u64, u64, Note)| {
            let spans = vec![(Point::new(first, first), Point::new(last, last))];
            let note = note.map(|(time_ms, successor)| Succession {
                cluster: id(letter),
                time_ms,
                successor: successor.map(id),
                ..Succession::default()
            });
            (id(letter), Folder { files: Files { spans, newest: None }, note })
        };
        Folders(all.iter().map(folder).collect())
    }

    fn letter(id: Option<&str>) -> Option<char> {
        id?.chars().next()
    }

    #[test]
    fn successor_has_the_newer_data_although_its_predecessor_has_come_back() {
        for successor in [None, Some('b')] {
            let all = folders(&[('a', 1, 90, Some((50, successor))), ('b', 51, 60, None)]);
            assert_eq!(letter(all.later_than(&id('a')).map(|(id, _)| id)), Some('b'));
            assert_eq!(all.later_than(&id('b')), None);
            let with = [0, 30, 55].map(|ms| letter(all.with(Moment::Time(ms))));
            assert_eq!(with, [None, Some('a'), Some('b')]);
        }

        let overruled = folders(&[('a', 1, 40, None), ('b', 51, 60, Some((70, Some('a'))))]);
        assert_eq!(overruled.later_than(&id('a')), None);
    }

    #[test]
    fn moment_is_neither_in_a_gap_nor_in_the_time_of_a_successor() {
        let mut all = folders(&[('a', 1, 40, Some((50, None))), ('b', 51, 60, None)]);
        let heirs = [30, 45, 55].map(|ms| letter(all.heir_at(&id('a'), Moment::Time(ms))));
        assert_eq!(heirs, [None, None, Some('b')]);
        assert_eq!(all.heir_at(&id('b'), Moment::Time(99)), None);

        let new = all.0.get_mut(&id('b')).unwrap();
        new.files.spans.push((Point::new(70, 9 * FILE_MS), Point::new(80, 10 * FILE_MS)));
        let reached = [1, 5, 9, 20].map(|files| new.reaches(Moment::Time(files * FILE_MS)));
        assert_eq!(reached, [true, false, true, true]);
    }

    #[test]
    fn restore_must_name_each_live_cluster() {
        let check = |all: &Folders, own, named: &str| {
            let named: Vec<_> = named.chars().map(id).collect();
            let replaced = all.to_replace(&id(own), &named, "s3://b/p");
            replaced.map_or_else(|error| error.to_string(), |ids| ids.concat())
        };
        for successor in [None, Some('b')] {
            let all = folders(&[('a', 1, 40, Some((50, successor))), ('b', 51, 60, None)]);
            assert!(check(&all, 'c', "a").contains(&format!("--replaces {},{}", id('a'), id('b'))));
            assert!(check(&all, 'c', "").contains(&format!("--replaces {}", id('b'))));
            assert_eq!([check(&all, 'c', "ab"), check(&all, 'c', "b")], [id('b'), id('b')]);
            assert_eq!(check(&all, 'b', ""), "");
            assert!(check(&all, 'a', "b").contains("is itself replaced"));
        }

        let circle =
            folders(&[('a', 1, 40, Some((50, Some('b')))), ('b', 51, 60, Some((70, Some('a'))))]);
        assert!(check(&circle, 'c', "ab").contains("delete the file successor"));
    }
}
