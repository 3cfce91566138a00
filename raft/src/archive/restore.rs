//! Writes the directory of a node that has stopped at a moment of an archive. `--load` takes it from
//! there, as from any other node.
//!
//! The log of that node ends with the [late](super::late) entries that concern it, under new indexes:
//! a command that the cluster has skipped afterwards would break the program here, too.

use std::collections::BTreeSet;
use std::fmt::Display;
use std::fs::File;
use std::io::Write;
use std::ops::RangeInclusive;
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use protocol::client::access::Access;
use protocol::client::archive::{Point, stays_below};
use protocol::client::log::Moment;
use protocol::large_file;
use protocol::machine::CommandResult;
use protocol::machine::agenda::Event;
use protocol::machine::versions::Version;
use protocol::tables::execution::{Ran, Run};

use super::backup_stream::BackupStream;
use super::collecting::stamp_ms;
use super::cut::Cut;
use super::file::{Header, OpenFile};
use super::late::Late;
use super::name::Kind;
use super::{Archive, ArchiveError, Name, VERSIONS};
use crate::command::{self, Command, ResultPart};
use crate::consensus::{Entry, HardState, Index, LogId, Payload, Persist};
use crate::membership::identity::DataDir;
use crate::session::{SessionTable, Sessions};
use crate::snapshots::storage::{SnapshotError, Store};
use crate::wal::{Disk, OpenError, Options, RealDisk, Wal};

/// Marks a directory that is complete, and that nothing needs after its `--load`.
const COMPLETE_FILE: &str = "restored-from-archive";
/// Size of the entries that are written at once.
const WRITE_BYTES: usize = 4 << 20;

/// The moment that a directory has.
#[derive(Debug)]
#[non_exhaustive]
#[allow(clippy::struct_excessive_bools, reason = "independent facts")]
pub struct Restored {
    /// The last entry from the archive, and the last time up to there.
    pub point: Point,
    /// The cluster of the archive.
    pub cluster: u128,
    /// The end of its log.
    pub end: u64,
    /// The type of the state machine; empty if none was recorded.
    pub machine: String,
    /// Whether the archive has no later entry. For a time, entries that have none do not count.
    pub is_end: bool,
    /// Whether entries are missing after the newest backup. They may have revoked tokens.
    pub may_lack_revocations: bool,
    /// Whether its log has what the commands wrote, so that its tables may do without their program.
    pub has_results: bool,
    /// Whether that holds for all entries after its backup, so that they surely can.
    pub has_all_results: bool,
}

impl Restored {
    /// Ends the log in this `directory` with an event for each of these writes, and with its result. So the tables repeat them
    /// while they load, also without their program.
    ///
    /// # Errors
    /// The directory cannot be written.
    pub fn append_writes(
        &self,
        directory: &Path,
        all: impl IntoIterator<Item = Bytes>,
    ) -> Result<(), ArchiveError> {
        assert!(self.has_results, "only such a log has writes");
        let data_dir = DataDir::open(&directory.join("raft")).map_err(failed(directory))?;
        let log = open_log(&data_dir).map_err(failed(directory))?;
        let Self { cluster, point: Point { time_ms, .. }, .. } = *self;
        let mut node = Node { directory, log, cluster, machine: String::new(), time_ms };

        for writes in all {
            let index = node.log.last().index.next();
            let (kind, body) = (command::Kind::Event, Event::default().encode());
            let event = Command { kind, time_ms, session: 0, sequence: 0, acked_below: 0, body };
            let runs = vec![Run::new(index.0, CommandResult::Skipped, writes)];
            let ran = Ran { last_index: index.0, runs, ..Ran::default() };
            node.append_payloads(
                [vec![event.encode()], ResultPart::payloads(index, ran)].concat(),
            )?;
        }
        Ok(())
    }
}

/// Deletes a directory if [`Archive::restore`] has written it.
pub(crate) fn remove_restored(directory: &Path) {
    if directory.join(COMPLETE_FILE).exists() {
        drop(large_file::remove_all(directory));
    }
}

/// What a restore consists of.
struct Plan {
    backup: Name,
    header: Header,
    last: u64,
    /// All late entries of the archive after the backup.
    late: Vec<(Entry, Late)>,
    access: Access,
}

impl Archive {
    /// Writes the state at this moment, or at the end, into a new directory. Also reads all files that
    /// this needs.
    ///
    /// # Errors
    /// See [`ArchiveError`]. The directory may be half written.
    pub fn restore(&self, moment: Option<Moment>, into: &Path) -> Result<Restored, ArchiveError> {
        let found = self.entry_at(moment)?;
        let plan = self.plan(found.index)?;
        let (mut node, mut cut) = Node::create(self, &plan, into)?;
        self.read_entries(plan.backup.last + 1..=plan.last, |entries| {
            cut.follow(&entries);
            node.append(entries).map(|()| true)
        })?;
        if cut.needs_runs() || cut.needs_marks() {
            let read = self.read_entries(plan.last + 1..=u64::MAX, |entries| {
                cut.follow(&entries);
                Ok(cut.needs_runs() || cut.needs_marks())
            });
            // Damage after the moment must not stop a restore that lacks only a mark. The node says if it needs that mark.
            if cut.needs_runs() {
                read?;
            }
        }
        let has_all_results = cut.has_all_results(Index(plan.backup.last));
        let has_results = cut.has_results();
        let (reach, results) = (cut.reach, cut.finish(node.time_ms));
        node.append_payloads(results)?;
        let point = Point::new(plan.last, node.time_ms);
        let (versions, late) = plan.consequences(node.log.last(), reach, node.time_ms);
        node.append(late)?;
        for version in versions.iter().collect::<BTreeSet<_>>() {
            self.write_version(*version, into)?;
        }
        if let Some(first) = versions.first() {
            write_file(&into.join(VERSIONS).join("needed"), format!("{first}\n").as_bytes(), false)
                .map_err(failed(into))?;
        }
        write_file(&into.join(COMPLETE_FILE), b"", false).map_err(failed(into))?;
        let end = self.files.end();
        Ok(Restored {
            point,
            cluster: node.cluster,
            end: node.log.last().index.0,
            machine: node.machine,
            is_end: found.is_end,
            has_results,
            has_all_results,
            may_lack_revocations: self.files.spans().last().map(|(_, last)| last.index) != end,
        })
    }

    /// Finds what would keep a restore of this moment from beginning, without the download. Returns the type of the state machine.
    ///
    /// # Errors
    /// See [`ArchiveError`].
    pub fn check_moment(&self, moment: Option<Moment>) -> Result<String, ArchiveError> {
        let plan = self.plan(self.entry_at(moment)?.index)?;
        for version in plan.consequences(LogId::default(), Index(plan.last), 0).0 {
            self.name_of_version(version)?;
        }
        Ok(plan.header.machine)
    }

    /// Reads and checks the entries that a restore to this one needs.
    ///
    /// # Errors
    /// See [`ArchiveError`].
    pub fn check_entries(&self, last: u64) -> Result<(), ArchiveError> {
        let plan = self.plan(self.entry_at(Some(Moment::Index(last)))?.index)?;
        self.read_entries(plan.backup.last + 1..=plan.last, |_| Ok(true))
    }

    /// Reads these entries, as far as they have no gap, and while `take` wants more.
    fn read_entries(
        &self,
        wanted: RangeInclusive<u64>,
        mut take: impl FnMut(Vec<Entry>) -> Result<bool, ArchiveError>,
    ) -> Result<(), ArchiveError> {
        let (mut next, last) = wanted.into_inner();
        for name in self.files.entries() {
            if (name.first..=name.last).contains(&next) && next <= last {
                // Without an end, the caller usually needs only one file.
                self.look_ahead(name, if last == u64::MAX { next } else { last });
                let mut entries = self.entries_of(name)?.0;
                entries.retain(|entry| (next..=last).contains(&entry.id.index.0));
                if !take(entries)? {
                    break;
                }
                next = name.last + 1;
            }
        }
        Ok(())
    }

    fn plan(&self, last: u64) -> Result<Plan, ArchiveError> {
        let first = self
            .files
            .spans()
            .iter()
            .rfind(|(first, _)| first.index <= last)
            .map_or(0, |it| it.0.index);
        let mut late = Vec::new();
        for name in self.files.0.iter().filter(|it| it.has_decisions() && it.last > first) {
            let seen = late.last().map(|(entry, _): &(Entry, _)| entry.id.index);
            let new = self.entries_of(name)?.0.into_iter().filter(|it| Some(it.id.index) > seen);
            late.extend(new.filter_map(|mut entry| {
                let late = Late::of(&entry)?;
                // A slice would keep its whole file in memory.
                if let Payload::Command(payload) = &mut entry.payload {
                    *payload = payload.to_vec().into();
                }
                Some((entry, late))
            }));
        }
        let newest = self.files.backups().next_back().map(|it| OpenFile::open(self, it));
        let mut access = newest.transpose()?.and_then(|it| it.header.access).unwrap_or_default();
        for (entry, late) in &late {
            if let Late::Access(change) = late {
                access.fold(entry.id.index.0, change);
            }
        }
        let mut rewritten_at = 0;
        for backup in self.files.backups().rev().filter(|it| (first..=last).contains(&it.last)) {
            let header = OpenFile::open(self, backup)?.header;
            let mut between =
                late.iter().filter(|(it, _)| (backup.last + 1..=last).contains(&it.id.index.0));
            if let Some((entry, _)) =
                between.find(|(_, late)| late.reaches().is_some_and(|from| from <= backup.last))
            {
                rewritten_at = entry.id.index.0;
                continue;
            }
            late.retain(|(entry, _)| entry.id.index.0 > backup.last);
            return Ok(Plan { backup: *backup, header, last, late, access });
        }
        Err(ArchiveError::Rewritten(rewritten_at))
    }

    fn name_of_version(&self, version: Version) -> Result<&Name, ArchiveError> {
        let name = self.files.0.iter().rfind(|name| name.kind == Kind::Version(version));
        name.ok_or(ArchiveError::NoVersion(version))
    }

    fn write_version(&self, version: Version, into: &Path) -> Result<(), ArchiveError> {
        let mut file = OpenFile::open(self, self.name_of_version(version)?)?;
        let (content, copy) = (file.read()?, into.join(VERSIONS).join(version.to_string()));
        let mut rest = &content[..];
        for it in &file.header.files {
            let own = rest.split_off(..usize::try_from(it.bytes).unwrap_or(usize::MAX));
            let own = own
                .filter(|_| stays_below(&it.path))
                .ok_or_else(|| file.damaged("its list of files is invalid"))?;
            write_file(&copy.join(&it.path), own, it.is_executable).map_err(failed(into))?;
        }
        Ok(())
    }
}

impl Plan {
    /// Returns the versions that the node needs, the first one first; and the entries that follow
    /// `end`, which is the last one that is restored. Runs from the entries up to `reach` are restored, too.
    fn consequences(
        &self,
        mut end: LogId,
        reach: Index,
        time_ms: u64,
    ) -> (Vec<Version>, Vec<Entry>) {
        let (mut versions, mut entries) = (Vec::from_iter(self.header.version), Vec::new());
        for (entry, late) in &self.late {
            let is_later = entry.id.index.0 > self.last;
            let is_concerned = !is_later
                || match late {
                    // Otherwise the backup has the state that the cluster had at that time.
                    _ if late.reaches().is_some_and(|from| from <= self.backup.last) => false,
                    Late::Switch(..) if entry.id.index < reach => true,
                    Late::Skip(from) | Late::Switch(_, from) => *from <= self.last,
                    Late::Unproven(version) => *version == versions.last().copied(),
                    Late::Void => true,
                    Late::Recompute | Late::Access(_) => false,
                };
            if let (Late::Switch(version, _), true) = (late, is_concerned) {
                versions.push(*version);
            }
            if let (Payload::Command(payload), true) = (&entry.payload, is_later && is_concerned) {
                // Its own time would end sessions and leases.
                let command = Command::decode(payload).map(|it| Command { time_ms, ..it }.encode());
                end.index = end.index.next();
                entries.push(Entry {
                    id: end,
                    payload: Payload::Command(command.unwrap_or_else(|| payload.clone())),
                });
            }
        }
        (versions, entries)
    }
}

/// The directory that is being written.
struct Node<'a> {
    directory: &'a Path,
    log: Wal,
    cluster: u128,
    machine: String,
    /// Of the last entry that has one.
    time_ms: u64,
}

impl<'a> Node<'a> {
    /// Writes the snapshot, and an empty log after it.
    fn create(
        archive: &Archive,
        plan: &Plan,
        directory: &'a Path,
    ) -> Result<(Self, Cut), ArchiveError> {
        let disk: Arc<dyn Disk> = Arc::new(RealDisk);
        let mut data_dir = DataDir::open(&directory.join("raft")).map_err(failed(directory))?;
        let backup = BackupStream::new(OpenFile::open(archive, &plan.backup)?);
        let mut state =
            backup.reader(plan.backup.to_string().into()).map_err(|error| backup.blame(&error))?;
        let table = state.session_table().map_err(|error| backup.blame(&error))?;
        let mut table = SessionTable::decode(&table).map_err(|error| backup.blame(&error))?;
        let (meta, cluster, time_ms) = (state.meta().clone(), state.cluster(), table.time_ms());
        let cut = Cut::new(table.clone(), meta.last.index, Index(plan.last));
        table.access = Arc::new(plan.access.clone());
        let mut sessions = Sessions::from_table(table.up_to(Index(plan.last)));
        sessions.compacted(meta.last.index);
        let machine = Some(sessions.machine().to_string()).filter(|it| !it.is_empty());

        data_dir.adopt_cluster(cluster).map_err(failed(directory))?;
        let (store, _) = Store::open(disk, &data_dir.snapshots(), Some(cluster), 1)
            .map_err(failed(directory))?;
        store.set_origin(state.origin());
        store.copy_state(state, &meta, cluster, &sessions.session_table().encode()).map_err(
            |error| {
                let is_of_backup =
                    backup.has_failed() || matches!(error, SnapshotError::Damaged(_));
                if is_of_backup { backup.blame(&error) } else { failed(directory)(error) }
            },
        )?;
        let mut log = open_log(&data_dir).map_err(failed(directory))?;
        log.compact(&meta).map_err(failed(directory))?;
        let mut node = Self {
            directory,
            log,
            cluster,
            machine: machine.unwrap_or_else(|| plan.header.machine.clone()),
            time_ms,
        };
        node.write(Vec::new())?;
        Ok((node, cut))
    }

    fn append_payloads(&mut self, payloads: Vec<Bytes>) -> Result<(), ArchiveError> {
        let LogId { term, index } = self.log.last();
        let entry = |(index, payload)| Entry {
            id: LogId::new(term, Index(index)),
            payload: Payload::Command(payload),
        };
        self.append((index.0 + 1..).zip(payloads).map(entry).collect())
    }

    fn append(&mut self, entries: Vec<Entry>) -> Result<(), ArchiveError> {
        let (mut batch, mut bytes) = (Vec::new(), 0);
        for entry in entries {
            self.time_ms = stamp_ms(&entry).unwrap_or(self.time_ms);
            bytes += entry.weight_bytes();
            batch.push(entry);
            if bytes >= WRITE_BYTES {
                self.write(std::mem::take(&mut batch))?;
                bytes = 0;
            }
        }
        if batch.is_empty() { Ok(()) } else { self.write(batch) }
    }

    fn write(&mut self, append: Vec<Entry>) -> Result<(), ArchiveError> {
        let term = append.last().map_or(self.log.last(), |last| last.id).term;
        let persist = Persist {
            hard_state: Some(HardState { term, vote: None }),
            append,
            ..Persist::default()
        };
        self.log.append(&[persist]).map(drop).map_err(failed(self.directory))
    }
}

fn open_log(data_dir: &DataDir) -> Result<Wal, OpenError> {
    let options = Options {
        segment_bytes: 16 << 20,
        background: false,
        seed: rand::random(),
        ..Options::default()
    };
    Ok(Wal::open(Arc::new(RealDisk), &data_dir.wal(), options)?.0)
}

fn write_file(path: &Path, content: &[u8], is_executable: bool) -> std::io::Result<()> {
    let directory = path.parent().unwrap_or(path);
    RealDisk.create_dir(directory)?;
    let mode = if is_executable { 0o700 } else { 0o600 };
    let mut file = File::options().write(true).create_new(true).mode(mode).open(path)?;
    file.write_all(content)?;
    file.sync_all()?;
    RealDisk.sync_dir(directory)
}

fn failed<E: Display>(directory: &Path) -> impl FnOnce(E) -> ArchiveError {
    |error| ArchiveError::Write { directory: directory.to_owned(), what: error.to_string() }
}
