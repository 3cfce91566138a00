//! What the names of an archive's files say: which moments it restores.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use protocol::client::archive::{ArchiveNote, Point};

use super::name::{Kind, Name};
use super::{ArchiveError, Origin};

/// The files of one cluster.
#[derive(Clone, Debug, Default)]
pub struct Catalogue(pub(super) BTreeSet<Name>);

impl Catalogue {
    /// Lists a directory. Files with other names do not count.
    ///
    /// # Errors
    /// It cannot be read, or has files of two clusters.
    pub fn of(directory: &Path) -> Result<Self, ArchiveError> {
        let unlisted = |source| ArchiveError::Unlisted { directory: directory.to_owned(), source };
        let mut files = Self::default();
        for item in fs::read_dir(directory).map_err(unlisted)? {
            files.add_named(&item.map_err(unlisted)?.file_name().to_string_lossy());
        }
        files.of_one_cluster()
    }

    /// Adds a file that was listed, if it belongs to an archive.
    pub fn add_named(&mut self, name: &str) {
        self.0.extend(Name::parse(name));
    }

    /// # Errors
    /// It has files of two clusters.
    pub fn of_one_cluster(self) -> Result<Self, ArchiveError> {
        if let Some(first) = self.0.first()
            && let Some(other) = self.0.iter().find(|it| it.cluster != first.cluster)
        {
            return Err(ArchiveError::TwoClusters(first.to_string(), other.to_string()));
        }
        Ok(self)
    }

    /// Takes a listing that has begun when this was `before`. It may lack the files that were added since.
    pub fn follow(&mut self, before: &Self, mut listed: Self) {
        listed.0.extend(self.0.difference(&before.0));
        *self = listed;
    }

    /// Stands for files that cannot be listed, and have this span.
    pub fn of_span(origin: &Origin, (first, last): (Point, Point)) -> Self {
        let backup = origin.name(Kind::Backup, first.index, first.index, first.time_ms);
        Self([backup, origin.name(Kind::Entries, first.index, last.index, last.time_ms)].into())
    }

    /// Whether it has no file.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether the files can be of this cluster.
    pub fn belongs_to(&self, origin: &Origin) -> bool {
        self.0.first().is_none_or(|name| name.cluster == origin.prefix())
    }

    /// Adds a file that has been written.
    pub fn add(&mut self, name: Name) {
        self.0.insert(name);
    }

    /// Returns the last entry of any file.
    pub fn end(&self) -> Option<u64> {
        let counts = |name: &&Name| name.has_entries() || name.kind == Kind::Backup;
        self.0.iter().filter(counts).map(|name| name.last).max()
    }

    /// Returns the backups, in the order of their entries.
    pub fn backups(&self) -> impl DoubleEndedIterator<Item = &Name> {
        self.0.iter().filter(|name| name.kind == Kind::Backup)
    }

    /// Whether an entry after the newest backup may name a version, or skip a command.
    pub fn has_recent_decisions(&self) -> bool {
        let backup = self.newest_backup().unwrap_or_default().index;
        self.0.iter().any(|name| name.has_decisions() && name.last > backup)
    }

    /// Returns the backup with the latest entry.
    pub fn newest_backup(&self) -> Option<Point> {
        self.backups().next_back().map(Name::point)
    }

    /// Returns the first and the last moment of each span, the oldest first. The last time is that of
    /// a file, so it is a little early.
    pub fn spans(&self) -> Vec<(Point, Point)> {
        let mut spans: Vec<(Point, Point)> = Vec::new();
        for backup in self.backups() {
            if spans.last().is_some_and(|(_, last)| backup.last <= last.index) {
                continue;
            }
            let mut last = backup.point();
            for file in self.entries().filter(|it| it.last > backup.last) {
                if file.first > last.index + 1 {
                    break;
                }
                last = Point::new(file.last.max(last.index), file.time_ms.max(last.time_ms));
                if let Kind::Recompute(from, to) = file.kind
                    && to > backup.last
                {
                    last.index = from.saturating_sub(1).max(backup.last);
                    break;
                }
            }
            spans.push((backup.point(), last));
        }
        spans
    }

    /// Returns what the nodes are told. The cluster had no entry after `complete` at its time.
    pub fn note(&self, complete: Point) -> ArchiveNote {
        let (mut note, mut spans) = (ArchiveNote::default(), self.spans());
        note.span = spans.pop();
        if let Some((_, last)) = note.span.as_mut().filter(|(_, last)| last.index >= complete.index)
        {
            last.time_ms = last.time_ms.max(complete.time_ms);
        }
        note.gaps = spans.len() as u64;
        note
    }

    /// Removes and returns the files that no moment from `since_ms` on needs, the oldest first.
    pub fn take_unneeded(&mut self, since_ms: u64) -> Vec<Name> {
        let kept = self.backups().rfind(|backup| backup.time_ms <= since_ms).copied();
        kept.map_or_default(|backup| self.take_before(backup))
    }

    /// Removes and returns the files that no moment from this backup on needs.
    pub fn take_before(&mut self, backup: Name) -> Vec<Name> {
        // The backups of an idle cluster have the same entry. The version of each is written after it.
        self.0
            .extract_if(.., |name| (name.last, name.time_ms) < (backup.last, backup.time_ms))
            .collect()
    }

    /// Returns the files with entries.
    pub fn entries(&self) -> impl Iterator<Item = &Name> {
        self.0.iter().filter(|name| name.has_entries())
    }

    /// Forgets the backups that someone else may have deleted, because they are older than this.
    pub fn forget_before(&mut self, time_ms: u64) {
        self.take_unneeded(time_ms);
        self.0.retain(|name| name.kind != Kind::Backup || name.time_ms >= time_ms);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each file is its kind, its entries, and its time.
    fn catalogue(files: &[(Kind, u64, u64, u64)]) -> Catalogue {
        let name =
            |(kind, first, last, time_ms)| Origin::default().name(kind, first, last, time_ms);
        Catalogue(
            files
                .iter()
                .copied()
                .map(name)
                .inspect(|it| assert_eq!(Name::parse(&it.to_string()), Some(*it)))
                .collect(),
        )
    }

    #[test]
    fn span_ends_at_a_gap_and_at_a_recompute_but_not_at_an_overlap() {
        let files = catalogue(&[
            (Kind::Entries, 3, 9, 1),
            (Kind::Backup, 5, 5, 2),
            (Kind::Entries, 10, 40, 3),
            (Kind::Decisions, 12, 20, 4),
            (Kind::Backup, 30, 30, 5),
            (Kind::Entries, 42, 60, 6),
            (Kind::Backup, 50, 50, 7),
            (Kind::Recompute(65, 67), 61, 90, 8),
            (Kind::Backup, 70, 70, 9),
        ]);
        let spans: Vec<_> =
            files.spans().iter().map(|(first, last)| (first.index, last.index)).collect();
        assert_eq!(spans, [(5, 40), (50, 64), (70, 90)]);
        let last_ms = |index| files.note(Point::new(index, 99)).span.unwrap().1.time_ms;
        assert_eq!([last_ms(90), last_ms(91)], [99, 9], "it is complete only with the last entry");
    }

    #[test]
    fn only_files_before_the_backup_of_the_oldest_moment_are_unneeded() {
        let version = Kind::Version(protocol::machine::versions::Version(1));
        let mut files = catalogue(&[
            (Kind::Backup, 5, 5, 10),
            (version, 5, 5, 10),
            (Kind::Backup, 5, 5, 20),
            (version, 5, 5, 21),
            (Kind::Entries, 4, 8, 5),
            (Kind::Backup, 8, 8, 30),
        ]);
        assert_eq!(files.take_unneeded(19), []);
        assert_eq!(
            files.take_unneeded(29).iter().map(|it| it.time_ms).collect::<Vec<_>>(),
            [10, 10]
        );
    }
}
