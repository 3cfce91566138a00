//! Reads a snapshot, and the commands after it, from the directory of a running node.

use std::collections::{BTreeMap, VecDeque};
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::Result;
use bytes::Bytes;
use protocol::client::log::name_of;
use protocol::level::{FLOOR, Level};
use protocol::machine::entries::{Entry, EntryHeader, EntryKind};
use protocol::machine::versions::Version;
use protocol::tables::execution::Run;
use raft::archive::Runs;
use raft::command::{Command, Kind};
use raft::consensus::{self, Index, LogId, Payload, Term};
use raft::offline::ReadOnlyDisk;
use raft::session::{SessionTable, Sessions, public_session_id};
use raft::snapshots::storage::{SnapshotReader, Store, StoredSnapshot};
use raft::wal::{self, Item};
use raft_client::NodeStatus;
use state_machine::machine::Callers;

/// Most bytes of entries that are read into memory. By default, a snapshot is due at 80 MiB.
const MAX_ENTRY_BYTES: usize = 128 << 20;
/// Of the entries after those, only the newest commands are read.
const MAX_LATER_COMMANDS: usize = 1000;
const MAX_LATER_BYTES: usize = 16 << 20;

/// The files of a node, and its status.
#[derive(Clone)]
struct Source {
    store: Arc<Store>,
    wal: PathBuf,
    status: NodeStatus,
}

/// A state, and the committed entries after it.
pub(super) struct History {
    source: Source,
    /// `None`: the state is empty.
    snapshot: Option<StoredSnapshot>,
    /// The cluster id that state machines get.
    pub(super) origin: u128,
    /// As a state machine with an agenda gets them.
    pub(super) entries: Vec<Entry>,
    /// The newest commands up to `end` that `entries` had no room for, beginning with the last one.
    pub(super) later: Vec<Recorded>,
    pub(super) callers: Callers,
    /// The cluster's level at each of `entries`.
    pub(super) levels: Vec<Level>,
    /// The level at which the next entry of the cluster would run. The commit index can be far beyond `entries`.
    pub(super) level: Level,
    /// Where `entries` ends, if it [is complete](Self::is_complete).
    pub(super) end: Index,
    /// The cluster's time after them.
    pub(super) time_ms: u64,
    /// Whether an earlier version has applied the first of them.
    pub(super) has_switch: bool,
    /// What the entries have written and answered, by their index. `None` if one has run on each node.
    pub(super) runs: Option<BTreeMap<u64, Run>>,
    /// The entries up to here have their runs.
    pub(super) covered: Index,
}

/// A command of a client.
pub(super) struct Recorded {
    pub(super) index: u64,
    pub(super) command: Bytes,
    pub(super) caller: Option<String>,
}

impl History {
    /// Reads from the newest snapshot to the commit index.
    pub(super) fn read(node: &Path, status: &NodeStatus) -> Result<Self> {
        let snapshots = node.join("raft/snapshots");
        let (store, _damaged) =
            Store::open(Arc::new(ReadOnlyDisk::Quiet), &snapshots, None, usize::MAX)?;
        let newest = store.newest();
        let source =
            Source { store: Arc::new(store), wal: node.join("raft/wal"), status: status.clone() };
        Self::between(source, newest, Index(status.commit_index))
    }

    /// Reads the part before this one, if the node still has it, and only `version` has applied it.
    pub(super) fn earlier(self, version: Version) -> Result<Option<Self>> {
        let earliest = earliest_start(&self.source, version)?;
        self.before(earliest)
    }

    /// Goes back from snapshot to snapshot, until it has so many entries. It still ends where it has ended.
    ///
    /// An entry can write much more than it weighs, and both versions would write that again. So with `enough`
    /// commands, it does not go back to a much smaller state.
    pub(super) fn with_earlier(mut self, wanted: usize, enough: usize) -> Self {
        let earliest = Index(self.source.status.first_index.saturating_sub(1));
        let bytes_of = |snapshot: Option<&StoredSnapshot>| snapshot.map_or(0, |it| it.bytes);
        let least_bytes = bytes_of(self.snapshot.as_ref()).saturating_sub(MAX_ENTRY_BYTES as u64);
        while self.entries.len() < wanted && self.is_complete() {
            let start = self.start().index;
            let snapshot =
                self.source.store.all().into_iter().rfind(|it| it.meta.last.index < start);
            let is_usable = (earliest..start).contains(&last_of(snapshot.as_ref()).index)
                && (bytes_of(snapshot.as_ref()) >= least_bytes || self.commands() < enough);
            // The node may have deleted the snapshot meanwhile.
            match is_usable.then(|| Self::between(self.source.clone(), snapshot, self.end)) {
                Some(Ok(longer)) if longer.is_complete() && longer.runs.is_some() => self = longer,
                Some(_) | None => break,
            }
        }
        self
    }

    /// Returns the newest commands that the node still has, beginning with the last one.
    pub(super) fn newest_commands(self, most: usize) -> Vec<Recorded> {
        let earliest = Index(self.source.status.first_index.saturating_sub(1));
        let (mut commands, mut part) = (Vec::new(), Some(self));
        while let Some(mut history) = part.take() {
            let later = std::mem::take(&mut history.later);
            let first = history.start().index.next().0;
            let numbered = history.entries.iter().rev().zip((first..=history.last().index.0).rev());
            let recorded = numbered
                .filter(|(entry, _)| entry.header.kind == EntryKind::Command)
                .map(|(entry, index)| Recorded {
                    index,
                    command: entry.command.clone(),
                    caller: history.callers.of(index).map(str::to_owned),
                });
            commands.extend(later.into_iter().chain(recorded).take(most - commands.len()));
            // The node may have deleted the snapshot meanwhile.
            part =
                (commands.len() < most).then(|| history.before(earliest).ok().flatten()).flatten();
        }
        commands
    }

    /// Reads the part before this one, unless it begins before `earliest`.
    fn before(self, earliest: Index) -> Result<Option<Self>> {
        let end = self.start().index;
        let Self { source, entries, .. } = self;
        drop(entries);
        let mut snapshots = source.store.all().into_iter();
        let snapshot = snapshots.rfind(|snapshot| snapshot.meta.last.index < end);
        let is_usable = (earliest..end).contains(&last_of(snapshot.as_ref()).index);
        is_usable.then(|| Self::between(source, snapshot, end)).transpose()
    }

    fn between(source: Source, snapshot: Option<StoredSnapshot>, end: Index) -> Result<Self> {
        let Source { store, wal, status } = &source;
        let mut sessions = sessions_of(store, snapshot.as_ref())?;
        let mut log =
            Log::between(last_of(snapshot.as_ref()).index, end, Index(status.commit_index));
        // The end of a log in use can look damaged. Then the history is only shorter.
        wal::inspect(&ReadOnlyDisk::Quiet, wal, &mut |item| log.add(item))?;
        let cluster = status.cluster.as_ref().and_then(|id| u128::from_str_radix(id, 16).ok());
        let origin = store.origin().or(cluster).unwrap_or_default();
        let before_ms = sessions.session_table().time_ms();
        let (first, callers, later) = (log.start.next(), log.callers(), log.take_later());
        let (runs, covered) = log.runs(sessions.session_table());
        let logged_level = log.highest_level();
        let entries = log.prepare(&mut sessions);
        let has_switch = sessions.version_at(first) != sessions.version_at(end.next());
        let time_ms =
            entries.iter().map(|entry| entry.header.time_ms).rfind(|time_ms| *time_ms > 0);
        let time_ms = time_ms.unwrap_or(before_ms);
        let indexes = (first.0..).take(entries.len());
        let levels = indexes.map(|index| sessions.level_at(Index(index))).collect();
        // A cluster below the floor rises to it before it runs anything new.
        let level = sessions.level().max(logged_level).max(FLOOR);
        Ok(Self {
            source,
            snapshot,
            origin,
            entries,
            later,
            callers,
            levels,
            level,
            end,
            time_ms,
            has_switch,
            runs,
            covered,
        })
    }

    pub(super) fn is_complete(&self) -> bool {
        self.last().index >= self.end
    }

    /// The entries between `entries` and `later`.
    pub(super) fn gap(&self) -> Option<RangeInclusive<u64>> {
        Some(self.last().index.0 + 1..=self.later.last()?.index - 1).filter(|it| !it.is_empty())
    }

    pub(super) fn into_later(self) -> Vec<Recorded> {
        self.later
    }

    /// The last entry of `entries`.
    pub(super) fn last(&self) -> LogId {
        let index = Index(self.start().index.0 + self.entries.len() as u64);
        self.entries.last().map_or(self.start(), |last| LogId::new(Term(last.header.term), index))
    }

    /// The last entry before `entries`.
    pub(super) fn start(&self) -> LogId {
        last_of(self.snapshot.as_ref())
    }

    /// Opens the state before `entries`, unless it is empty.
    pub(super) fn state(&self) -> Result<Option<SnapshotReader>> {
        Ok(self.snapshot.as_ref().map(|snapshot| self.source.store.read(snapshot)).transpose()?)
    }

    pub(super) fn commands(&self) -> usize {
        self.entries.iter().filter(|entry| entry.header.kind == EntryKind::Command).count()
    }
}

fn last_of(snapshot: Option<&StoredSnapshot>) -> LogId {
    snapshot.map_or_default(|snapshot| snapshot.meta.last)
}

fn sessions_of(store: &Store, snapshot: Option<&StoredSnapshot>) -> Result<Sessions> {
    let Some(snapshot) = snapshot else { return Ok(Sessions::after(Index(0))) };
    let table = SessionTable::beside(&snapshot.meta, &store.session_table(snapshot)?)?;
    Ok(Sessions::from_table(table))
}

/// Returns the index after which the log has all entries, and none of another version.
fn earliest_start(Source { store, status, .. }: &Source, version: Version) -> Result<Index> {
    // Where each node runs the commands, a snapshot follows each switch, so the newest one knows all that matter.
    let sessions = sessions_of(store, store.newest().as_ref())?;
    let is_other = |index: &u64| sessions.version_at(Index(*index)).is_some_and(|at| at != version);
    let last_other = (status.first_index..=sessions.last_index().0).rev().find(is_other);
    Ok(Index(last_other.unwrap_or(status.first_index.saturating_sub(1))))
}

/// The committed entries after a snapshot, collected from the records of the log.
struct Log {
    start: Index,
    end: Index,
    commit: Index,
    entries: Vec<consensus::Entry>,
    bytes: usize,
    later: VecDeque<Recorded>,
    later_bytes: usize,
    /// Quarantined entries, by the index of their quarantine. That can be beyond `entries`.
    quarantines: BTreeMap<Index, Index>,
    /// Levels, by the entry that has raised the cluster to them. That, too, can be beyond `entries`.
    raises: BTreeMap<Index, Level>,
}

impl Log {
    fn between(start: Index, end: Index, commit: Index) -> Self {
        Self {
            start,
            end,
            commit,
            entries: Vec::new(),
            bytes: 0,
            later: VecDeque::new(),
            later_bytes: 0,
            quarantines: BTreeMap::new(),
            raises: BTreeMap::new(),
        }
    }

    fn highest_level(&self) -> Level {
        self.raises.values().copied().max().unwrap_or_default()
    }

    fn next(&self) -> Index {
        self.entries.last().map_or(self.start, |entry| entry.id.index).next()
    }

    fn add(&mut self, item: Item) {
        match item {
            Item::Entry(entry) if entry.id.index <= self.commit => self.push(entry),
            Item::Truncation(from) => self.truncate(from),
            Item::Base { keeps_suffix: false, .. } => self.truncate(Index(0)),
            Item::Entry(_)
            | Item::Base { .. }
            | Item::Segment { .. }
            | Item::HardState(_)
            | Item::CommitHint(_) => {}
        }
    }

    fn push(&mut self, entry: consensus::Entry) {
        if let Some(command) = command_of(&entry) {
            if command.kind == Kind::Quarantine && command.quarantined() < entry.id.index {
                self.quarantines.insert(entry.id.index, command.quarantined());
            } else if command.kind == Kind::Level {
                self.raises.insert(entry.id.index, command.level());
            }
        }
        if !(self.next()..=self.end).contains(&entry.id.index) {
            return;
        }
        if self.bytes >= MAX_ENTRY_BYTES {
            self.push_later(&entry);
        } else if entry.id.index == self.next() {
            self.bytes += entry.weight_bytes();
            self.entries.push(entry);
        }
    }

    /// A duplicate counts, too, because the session table ends earlier.
    fn push_later(&mut self, entry: &consensus::Entry) {
        let Some(command) = command_of(entry).filter(|it| it.kind == Kind::Apply) else { return };
        // A slice would keep all that was read with it in memory.
        let command = Bytes::copy_from_slice(&command.body);
        self.later_bytes += command.len();
        let caller = caller_of(entry).map(str::to_owned);
        self.later.push_back(Recorded { index: entry.id.index.0, command, caller });
        while (self.later.len() > MAX_LATER_COMMANDS || self.later_bytes > MAX_LATER_BYTES)
            && let Some(oldest) = self.later.pop_front()
        {
            self.later_bytes -= oldest.command.len();
        }
    }

    fn take_later(&mut self) -> Vec<Recorded> {
        let later = std::mem::take(&mut self.later).into_iter().rev();
        later.filter(|it| self.quarantines.values().all(|at| at.0 != it.index)).collect()
    }

    fn truncate(&mut self, from: Index) {
        self.quarantines.split_off(&from);
        self.raises.split_off(&from);
        while let Some(entry) = self.entries.pop_if(|entry| entry.id.index >= from) {
            self.bytes -= entry.weight_bytes();
        }
        while let Some(later) = self.later.pop_back_if(|later| later.index >= from.0) {
            self.later_bytes -= later.command.len();
        }
    }

    fn runs(&self, table: SessionTable) -> (Option<BTreeMap<u64, Run>>, Index) {
        let mut reader = Runs::new(table, self.start);
        let runs = self.entries.iter().flat_map(|entry| reader.take(entry).1);
        let runs = runs.filter(|it| it.index > self.start.0).map(|it| (it.index, it)).collect();
        ((!reader.has_gap).then_some(runs), reader.covered)
    }

    fn callers(&self) -> Callers {
        self.entries.iter().filter_map(|it| Some((it.id.index.0, caller_of(it)?))).collect()
    }

    /// Skips what `raft` skips: duplicates, and refused and quarantined commands.
    fn prepare(self, sessions: &mut Sessions) -> Vec<Entry> {
        let quarantined: Vec<_> = self.quarantines.into_values().collect();
        let prepare = |entry: consensus::Entry| {
            let (index, term, command) = (entry.id.index, entry.id.term.0, command_of(&entry));
            if let Some(command) = command.as_ref().filter(|_| index > sessions.last_index()) {
                sessions.fold(index, command);
            }
            let is_skipped = sessions.skips(index) || quarantined.contains(&index);
            let command = command.filter(|_| !is_skipped);
            let Some(Command { kind: Kind::Apply, time_ms, session, sequence, body, .. }) = command
            else {
                let event = command.and_then(|command| Some((command.time_ms, command.event()?)));
                let (kind, (time_ms, command)) = (EntryKind::Skip, event.unwrap_or_default());
                let header = EntryHeader { kind, term, time_ms, session: 0, sequence: 0 };
                return Entry { header, command };
            };
            let (kind, session) = (EntryKind::Command, public_session_id(session));
            Entry { header: EntryHeader { kind, term, time_ms, session, sequence }, command: body }
        };
        self.entries.into_iter().map(prepare).collect()
    }
}

fn command_of(entry: &consensus::Entry) -> Option<Command> {
    let Payload::Command(payload) = &entry.payload else { return None };
    Command::decode(payload)
}

fn caller_of(entry: &consensus::Entry) -> Option<&str> {
    let Payload::Command(payload) = &entry.payload else { return None };
    name_of(Command::caller_of(payload)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn item(index: u64, kind: Kind, session: u64, body: impl Into<Bytes>) -> Item {
        let command =
            Command { kind, time_ms: 1, session, sequence: 1, acked_below: 1, body: body.into() };
        let id = LogId::new(Term(1), Index(index));
        Item::Entry(consensus::Entry { id, payload: Payload::Command(command.encode()) })
    }

    #[test]
    fn only_commands_that_were_applied_are_run_again() {
        let mut log = Log::between(Index(0), Index(6), Index(6));
        for item in [
            item(1, Kind::OpenSession, 0, Command::ttl_body(0)),
            item(2, Kind::Apply, 0, "truncated"),
            Item::Truncation(Index(2)),
            item(2, Kind::Apply, 1, "retried"),
            item(3, Kind::Apply, 1, "retried"),
            item(4, Kind::Apply, 0, "quarantined"),
            item(5, Kind::Quarantine, 0, Command::quarantine_body(Index(4))),
            item(6, Kind::Apply, 0, "last"),
            item(7, Kind::Apply, 0, "not committed"),
        ] {
            log.add(item);
        }
        let entries = log.prepare(&mut Sessions::after(Index(0)));
        let commands: Vec<_> = entries.into_iter().map(|entry| entry.command).collect();
        assert_eq!(commands, ["", "retried", "", "", "", "last"]);
    }

    #[test]
    fn log_that_is_too_long_keeps_its_newest_commands() {
        let last = 2 * MAX_LATER_COMMANDS as u64;
        let mut log = Log::between(Index(0), Index(last), Index(last));
        log.bytes = MAX_ENTRY_BYTES;
        for index in 1..last {
            log.add(item(index, Kind::Apply, 0, "truncated or not"));
        }
        log.add(Item::Truncation(Index(last - 2)));
        log.add(item(last - 2, Kind::Apply, 0, "quarantined"));
        log.add(item(last - 1, Kind::Quarantine, 0, Command::quarantine_body(Index(last - 2))));
        log.add(item(last, Kind::Apply, 0, "last"));
        let indexes: Vec<_> = log.take_later().iter().map(|it| it.index).collect();
        assert_eq!((&indexes[..2], indexes.len()), (&[last, last - 3][..], MAX_LATER_COMMANDS - 1));
    }

    #[test]
    fn log_that_is_too_long_knows_the_present_level() {
        let mut log = Log::between(Index(0), Index(2), Index(2));
        log.bytes = MAX_ENTRY_BYTES;
        for item in [
            item(1, Kind::Level, 0, Command::level_body(13)),
            item(2, Kind::Level, 0, Command::level_body(14)),
            Item::Truncation(Index(2)),
            item(2, Kind::Apply, 0, "last"),
            item(3, Kind::Level, 0, Command::level_body(14)),
        ] {
            log.add(item);
        }
        assert_eq!(log.highest_level(), 13);
    }
}
