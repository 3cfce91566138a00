//! Reads the entries of an archive, and finds a moment among them.

use std::path::{Path, PathBuf};

use protocol::client::archive::Point;
use protocol::client::log::{Line, Moment, utc};
use protocol::machine::KV_TYPE;

use super::collecting::stamp_ms;
use super::file::OpenFile;
use super::{ArchiveError, Catalogue, Name, Origin, Shelf};
use crate::consensus::{Entry, Index, LogId, Term};
use crate::pipeline::entries;
use crate::shown;

/// An error names this many spans.
const SHOWN_SPANS: usize = 5;

/// The files that a directory had when it was opened.
pub struct Archive {
    /// For messages.
    pub(super) directory: PathBuf,
    pub(super) files: Catalogue,
    pub(super) shelf: Box<dyn Shelf>,
}

impl std::fmt::Debug for Archive {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Archive").field("directory", &self.directory).finish_non_exhaustive()
    }
}

/// The entry of a moment.
#[derive(Clone, Copy, Debug)]
pub(super) struct Found {
    pub(super) index: u64,
    /// No later entry has a time. Those without one, such as marks, say nothing about what followed them.
    pub(super) is_end: bool,
}

impl Archive {
    /// Whether this is a directory with files of an archive.
    pub fn is_at(path: &Path) -> bool {
        let mut files = path.read_dir().into_iter().flatten().flatten();
        files.any(|file| file.file_name().to_str().and_then(Name::parse).is_some())
    }

    /// # Errors
    /// The directory cannot be read, or is not the archive of one cluster.
    pub fn open(directory: &Path) -> Result<Self, ArchiveError> {
        Self::on(Box::new(directory.to_owned()), directory, Catalogue::of(directory)?)
    }

    /// Its directory, or its folder in a bucket.
    pub fn place(&self) -> &Path {
        &self.directory
    }

    /// Takes files that were listed already. Messages call their `place` so.
    ///
    /// # Errors
    /// There are none.
    pub fn on(shelf: Box<dyn Shelf>, place: &Path, files: Catalogue) -> Result<Self, ArchiveError> {
        if files.is_empty() {
            return Err(ArchiveError::Empty(place.to_owned()));
        }
        Ok(Self { directory: place.to_owned(), files, shelf })
    }

    /// Its names.
    pub fn files(&self) -> &Catalogue {
        &self.files
    }

    /// Tells the shelf that this file is read next, and then the later ones up to the entry `last`.
    pub(super) fn look_ahead(&self, name: &Name, last: u64) {
        let later = self.files.0.range(name..).take_while(|it| it.first <= last);
        self.shelf.expect(&mut later.filter(|it| it.has_entries()).map(Name::to_string));
    }

    /// Whether it can be of the cluster with this id.
    pub fn is_of(&self, cluster: u128) -> bool {
        self.files.belongs_to(&Origin { cluster, ..Origin::default() })
    }

    /// Gives the entries from about this moment on to `each`, until that returns false. Calls `warn`
    /// where entries are missing, and if the archive ends before that moment.
    ///
    /// # Errors
    /// A file is damaged.
    pub fn lines(
        &self,
        from: Option<Moment>,
        each: &mut dyn FnMut(Line) -> bool,
        warn: &mut dyn FnMut(String),
    ) -> Result<(), ArchiveError> {
        self.each_entry(from, &mut |entry, is_store| each(shown::line(entry, is_store)), warn)
    }

    /// Like [`Self::lines`]. `each` also learns whether the cluster runs the key-value store.
    pub(super) fn each_entry(
        &self,
        from: Option<Moment>,
        each: &mut dyn FnMut(&Entry, bool) -> bool,
        warn: &mut dyn FnMut(String),
    ) -> Result<(), ArchiveError> {
        let files = || self.files.entries();
        let mut next = match from {
            Some(Moment::Index(index)) => Some(index),
            Some(Moment::Time(time_ms)) => {
                files().take_while(|it| it.time_ms < time_ms).last().map(|it| it.first)
            }
            None => None,
        };
        if let Some(first) = files().next().filter(|_| from.is_some() && next.is_none()) {
            warn(format!("the entries of the archive begin at {}", utc(first.time_ms)));
        }
        let mut is_reached = from.is_none();
        for name in files() {
            let wanted = next.unwrap_or(name.first);
            if name.last < wanted {
                continue;
            }
            if name.first > wanted {
                warn(format!("the archive lacks the entries {wanted} to {}", name.first - 1));
            }
            self.look_ahead(name, u64::MAX);
            let (entries, machine) = self.entries_of(name)?;
            is_reached |= match from {
                Some(Moment::Time(time_ms)) => {
                    entries.iter().any(|it| stamp_ms(it) >= Some(time_ms))
                }
                Some(Moment::Index(_)) | None => true,
            };
            let mut entries = entries.iter().skip_while(|entry| entry.id.index.0 < wanted);
            if !entries.all(|entry| each(entry, machine == KV_TYPE)) {
                return Ok(());
            }
            next = Some(name.last + 1);
        }
        let end = self.files.end().unwrap_or_default();
        // A backup can be newer than all entries.
        if let Some(next) = next.filter(|next| *next <= end) {
            warn(format!("the archive lacks the entries {next} to {end}"));
        } else if !is_reached {
            warn(format!("the archive ends before that moment, with entry {end}"));
        }
        Ok(())
    }

    /// Also returns the type of the state machine.
    pub(super) fn entries_of(&self, name: &Name) -> Result<(Vec<Entry>, String), ArchiveError> {
        let mut file = OpenFile::open(self, name)?;
        let (before, bytes) = (LogId::new(Term(0), Index(name.first - 1)), file.read()?.into());
        let entries = entries::decode(before, &bytes).map_err(|error| file.damaged(error))?;
        if entries.last().is_none_or(|last| last.id.index.0 != name.last) {
            return Err(file.damaged("it has other entries than its name says"));
        }
        Ok((entries, file.header.machine))
    }

    /// Returns the last entry at this moment; without one, the last of the archive.
    pub(super) fn entry_at(&self, moment: Option<Moment>) -> Result<Found, ArchiveError> {
        let spans = self.files.spans();
        let (_, end) = spans.last().ok_or_else(|| ArchiveError::Empty(self.directory.clone()))?;
        let outside = |wanted| ArchiveError::Outside { wanted, spans: in_words(&spans) };
        let is_end_of_all = |index| Some(index) == self.files.end();
        let gap = || ArchiveError::Gap { from: end.index + 1, spans: in_words(&spans) };
        let at = |index| Found { index, is_end: is_end_of_all(index) };
        match moment {
            None => Some(at(end.index)).filter(|found| found.is_end).ok_or_else(gap),
            Some(Moment::Index(index))
                if spans
                    .iter()
                    .any(|(first, last)| (first.index..=last.index).contains(&index)) =>
            {
                Ok(at(index))
            }
            Some(Moment::Index(index)) if index > end.index && !is_end_of_all(end.index) => {
                Err(gap())
            }
            Some(Moment::Index(index)) => Err(outside(format!("entry {index}"))),
            Some(Moment::Time(time_ms)) => {
                let span = spans.iter().rfind(|(first, _)| first.time_ms <= time_ms);
                let (first, last) = span.ok_or_else(|| outside(utc(time_ms)))?;
                match self.search(first.index, last.index, time_ms)? {
                    // A missing entry could be earlier than this time.
                    (_, false) if last == end && !is_end_of_all(end.index) => Err(gap()),
                    (_, false) if last != end => Err(outside(utc(time_ms))),
                    (index, has_later) => Ok(Found { index, is_end: !has_later }),
                }
            }
        }
    }

    /// Returns the last entry of a span at this time, and whether the span has a later one. It looks
    /// from the end, because the cluster's time may have been ahead, and set back.
    fn search(&self, first: u64, last: u64, time_ms: u64) -> Result<(u64, bool), ArchiveError> {
        let is_in_span =
            |name: &&Name| name.has_entries() && name.last > first && name.first <= last;
        let mut files: Vec<_> = self.files.0.iter().filter(is_in_span).collect();
        files.sort_by_key(|name| name.last);
        let (mut index, mut later, mut later_files) = (first, 0, Vec::new());
        // Files can overlap.
        while let Some(name) = files.pop().filter(|name| name.last > index) {
            if name.time_ms > time_ms {
                later_files.push(name);
                continue;
            }
            index = index.max(name.first - 1);
            for entry in self.entries_of(name)?.0 {
                match stamp_ms(&entry) {
                    Some(stamp_ms) if stamp_ms > time_ms => later = later.max(entry.id.index.0),
                    Some(_) => index = index.max(entry.id.index.0),
                    None => {}
                }
            }
        }
        // A file in which no entry has a time is named by when it was written, perhaps much later.
        // A damaged one is not needed for this moment, so its name counts.
        let has_time = |name: &Name| {
            self.entries_of(name)
                .ok()
                .is_none_or(|(all, _)| all.iter().any(|it| stamp_ms(it).is_some()))
        };
        let has_later = later > index
            || later_files.into_iter().rev().any(|it| it.first > index && has_time(it));
        // A recompute can end the span within a file.
        Ok((index.min(last), index <= last && has_later))
    }
}

fn in_words(spans: &[(Point, Point)]) -> String {
    let earlier = spans.len().saturating_sub(SHOWN_SPANS);
    let shown = spans[earlier..].iter().map(|(first, last)| format!("from {first} to {last}"));
    let earlier = (earlier > 0).then(|| format!("{earlier} earlier spans"));
    earlier.into_iter().chain(shown).collect::<Vec<_>>().join(", and ")
}

#[cfg(test)]
mod tests {
    use super::super::NewFile;
    use super::super::name::Kind;
    use super::*;
    use crate::command::{self, Command};
    use crate::consensus::Payload;

    /// The time in the name of a file that has only entries without one.
    const WRITTEN_MS: u64 = 5_000;

    /// Entry 10 is a backup. `time` gives the stamp of each entry; 0 is none.
    fn archive(files: &[(u64, u64)], time: fn(u64) -> u64) -> (Archive, tempfile::TempDir) {
        let (place, origin) = (tempfile::tempdir().unwrap(), Origin::default());
        let write = |name: Name, bytes: &[u8]| {
            let mut file = std::fs::File::create(place.path().join(name.to_string())).unwrap();
            NewFile::new(&origin, name, bytes.len() as u64, bytes).write(&mut file).unwrap();
        };
        write(origin.name(Kind::Backup, 10, 10, time(10)), b"");
        for (first, last) in files {
            let entry = |index| {
                let (kind, time_ms, body) = (command::Kind::Apply, time(index), "x".into());
                let command =
                    Command { kind, time_ms, session: 0, sequence: 0, acked_below: 0, body };
                Entry {
                    id: LogId::new(Term(1), Index(index)),
                    payload: Payload::Command(command.encode()),
                }
            };
            let bytes = entries::encode(&(*first..=*last).map(entry).collect::<Vec<_>>());
            let time_ms = (*first..=*last).map(time).find(|it| *it > 0).unwrap_or(WRITTEN_MS);
            write(origin.name(Kind::Entries, *first, *last, time_ms), &bytes);
        }
        (Archive::open(place.path()).unwrap(), place)
    }

    fn find(archive: &Archive, time_ms: u64) -> Option<(u64, bool)> {
        archive.entry_at(Some(Moment::Time(time_ms))).ok().map(|it| (it.index, it.is_end))
    }

    fn entries_at(
        files: &[(u64, u64)],
        time: fn(u64) -> u64,
        times_ms: &[u64],
    ) -> Vec<Option<u64>> {
        let (archive, _place) = archive(files, time);
        times_ms.iter().map(|time_ms| find(&archive, *time_ms).map(|(index, _)| index)).collect()
    }

    /// Entry 20 has no time, like the mark after the last command of a program.
    fn with_mark(index: u64) -> u64 {
        if index == 20 { 0 } else { 10 * index }
    }

    /// Found by a restore of a program whose archiver had stopped. It said nothing about that.
    #[test]
    fn time_after_the_last_command_is_the_end_also_if_a_mark_follows() {
        for files in [&[(11, 20)][..], &[(11, 19), (20, 20)]] {
            let (archive, _place) = archive(files, with_mark);
            let found = [185, 900].map(|time_ms| find(&archive, time_ms));
            assert_eq!(found, [Some((18, false)), Some((19, true))], "{files:?}");
        }
    }

    #[test]
    fn time_in_a_gap_is_refused_also_if_a_mark_was_stored_late() {
        assert_eq!(entries_at(&[(11, 19), (20, 20), (31, 40)], with_mark, &[250]), [None]);
        assert_eq!(entries_at(&[(11, 19), (20, 20), (21, 40)], with_mark, &[205]), [Some(19)]);
    }

    #[test]
    fn list_of_entries_says_where_it_ends_too_early() {
        let warnings = |files: &[(u64, u64)], from| {
            let ((archive, _place), mut all) = (archive(files, with_mark), Vec::new());
            archive.lines(from, &mut |_| true, &mut |text| all.push(text)).unwrap();
            all.concat()
        };
        for from in [None, Some(Moment::Index(20)), Some(Moment::Time(190))] {
            assert_eq!(warnings(&[(11, 20)], from), "");
        }
        for from in [Moment::Index(21), Moment::Time(191)] {
            let expected = "the archive ends before that moment, with entry 20";
            assert_eq!(warnings(&[(11, 20)], Some(from)), expected);
        }
        assert_eq!(warnings(&[(3, 7)], None), "the archive lacks the entries 8 to 10");
    }

    #[test]
    fn time_is_found_among_files_that_overlap_and_not_in_a_gap() {
        let found = entries_at(
            &[(8, 20), (11, 500), (21, 30)],
            |index| 10 * index,
            &[99, 100, 255, 3000, 9999],
        );
        assert_eq!(found, [None, Some(10), Some(25), Some(300), Some(500)]);
        let found = entries_at(&[(8, 20), (22, 30)], |index| 10 * index, &[195, 205, 9999]);
        assert_eq!(found, [Some(19), None, None]);
    }

    #[test]
    fn time_is_found_after_a_clock_that_was_ahead() {
        let time = |index| if (15..25).contains(&index) { 1 << 40 } else { 10 * index };
        assert_eq!(
            entries_at(&[(11, 14), (15, 30), (31, 40)], time, &[120, 350]),
            [Some(12), Some(35)]
        );
    }
}
