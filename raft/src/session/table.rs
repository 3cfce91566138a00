//! Encodes the session table for snapshots. Integers are little-endian:
//!
//! | offset | bytes | content |
//! |---|---|---|
//! | 0 | 2 | version: 10 with a lineage, else 9 once results have begun, else 8 once access has changed, else 7 with proofs, else 6 while effects are held, else 5 with versions of a program, else 3 at level 0, else 4 |
//! | 2 | 8 | last entry in the table |
//! | 10 | 8 | log time, milliseconds since 1970 |
//! | 18 | 4 | number of sessions |
//! | 22 | 4 | number of commands that must not be applied |
//! | 26 | 8 | index up to which the list of those commands may be incomplete |
//! | 34 | 2 | the cluster's level; from version 4 on |
//! | 36 | 8 each | for each level from 1 on, the entry that raised the cluster to it |
//! | … | … | the sessions, by number ascending |
//! | … | 8 each | indexes of the commands that must not be applied, ascending |
//! | … | 1 | length of the type of the cluster's state machine; not in version 1 |
//! | … | … | this type |
//! | … | 4 | number of versions of the program; from version 5 on |
//! | … | 16 each | the first entry of a version, ascending, and its checksum |
//! | … | 1 | whether effects are held; from version 7 on |
//! | … | 4 | length of the [proofs](super::proofs); from version 7 on |
//! | … | … | the proofs, as JSON |
//! | … | 4 | length of the [`Access`]; from version 8 on |
//! | … | … | the access, as JSON |
//! | … | 4 | length of the [resolution](super::resolution); from version 9 on |
//! | … | … | the resolution, as JSON; from version 10 on, it can be `null` |
//! | … | 4 | length of the [`Lineage`]; from version 10 on |
//! | … | … | the lineage, as JSON |
//!
//! A session:
//!
//! | offset | bytes | content |
//! |---|---|---|
//! | 0 | 8 | number |
//! | 8 | 8 | index of the entry that used it last |
//! | 16 | 8 | log time of that entry |
//! | 24 | 8 | time to live, milliseconds |
//! | 32 | 8 | `acked_below` |
//! | 40 | 4 | number of unacknowledged commands, at most 1,024 |
//! | 44 | … | the commands, by sequence number ascending |
//!
//! A command:
//!
//! | offset | bytes | content |
//! |---|---|---|
//! | 0 | 8 | sequence number |
//! | 8 | 8 | index |
//! | 16 | 4 | checksum of the command, or 0; not in versions 1 and 2 |
//! | 20 | 1 | result: 0 not kept, 1 done, 2 refused |
//! | 21 | 4 | only for 1 and 2: length of the result in bytes |
//! | 25 | … | only for 1 and 2: the result |
//!
//! The table has no checksum, because files and connections have one. But its content is checked:
//! with an inconsistent table, this node would reach other verdicts than the other nodes.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::{BufMut, Bytes};
use protocol::client::access::Access;
use protocol::client::{CommandId, Outcome, SESSION_WINDOW};
use protocol::level::Level;
use protocol::machine::versions::Version;
use protocol::tables::lineage::Lineage;

use super::proofs::Proofs;
use super::resolution::Resolution;
use super::switches::{Switch, Switches};
use super::window::{Applied, Session};
use super::{MAX_REMEMBERED_COMMANDS, MAX_SESSIONS, MAX_TTL_MS};
use crate::consensus::{Index, SnapshotMeta};
use crate::sorted_queue::SortedQueue;

const VERSION: u16 = 10;
const WITHOUT_LINEAGE: u16 = 9;
const WITHOUT_RESULTS: u16 = 8;
const WITHOUT_ACCESS: u16 = 7;
const WITHOUT_PROOFS: u16 = 6;
const WITHOUT_HOLD: u16 = 5;
const WITHOUT_SWITCHES: u16 = 4;
const WITHOUT_LEVEL: u16 = 3;

const NOT_KEPT: u8 = 0;
const DONE: u8 = 1;
const REFUSED: u8 = 2;

/// The session table at one index of the log. Clones share its sessions; a session is copied when
/// it changes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SessionTable {
    /// Last entry in the table.
    pub(super) last_index: Index,
    /// Log time: the highest time stamp so far, in milliseconds since 1970.
    pub(super) time_ms: u64,
    pub(super) open: BTreeMap<u64, Arc<Session>>,
    /// Commands that must not be applied: duplicates, and refused and quarantined commands. There
    /// are few of them, because only retries and operators cause them.
    pub(super) skipped: BTreeSet<Index>,
    /// Up to this entry, `skipped` may be incomplete: the log began after it, or was compacted.
    pub(super) skips_known_after: Index,
    /// Type of the cluster's state machine; empty until it is recorded.
    pub(super) machine: Arc<str>,
    /// For each level from 1 on, the entry that raised the cluster to it.
    pub(super) raises: Vec<Index>,
    pub(super) switches: Switches,
    /// From `--load` until an operator resumes the effects.
    pub(super) holds_effects: bool,
    pub(super) proofs: Proofs,
    /// It never goes back, also not with a restore.
    pub(crate) access: Arc<Access>,
    pub(super) resolution: Option<Resolution>,
    pub(super) lineage: Arc<Lineage>,
}

/// Summary of a session table, from its first bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SessionTableHeader {
    /// Last entry in the table.
    pub last_index: Index,
    /// Log time, milliseconds since 1970.
    pub time_ms: u64,
    /// Number of sessions.
    pub sessions: usize,
    /// The cluster's level.
    pub level: Level,
}

/// The bytes are not a valid session table.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SessionTableError {
    /// A newer version of this program wrote the session table.
    #[error(
        "the session table has format {version}, but this program reads format {VERSION}. Use a \
         newer raft"
    )]
    UnknownVersion {
        /// Version of the session table.
        version: u16,
    },
    /// The session table is older than its snapshot.
    #[error("the session table ends at entry {last_index}, before its snapshot at entry {last}")]
    Older {
        /// Last entry in the session table.
        last_index: Index,
        /// Last entry of the snapshot.
        last: Index,
    },
    /// The session table is cut off or inconsistent.
    #[error("malformed session table at byte {offset}: {what}")]
    Malformed {
        /// Offset in bytes.
        offset: usize,
        /// Description of the fault.
        what: &'static str,
    },
}

impl SessionTable {
    /// Last entry in the table.
    pub fn last_index(&self) -> Index {
        self.last_index
    }

    /// The cluster's level after the last entry.
    pub fn level(&self) -> Level {
        self.level_at(self.last_index)
    }

    pub(super) fn level_at(&self, index: Index) -> Level {
        let raises = self.raises.partition_point(|raise| *raise <= index);
        Level::try_from(raises).expect("one raise for each level")
    }

    /// The version of the program that applies the entry `index`, as far as the table knows.
    pub fn version_at(&self, index: Index) -> Option<Version> {
        self.switches.version_at(index)
    }

    /// Returns the kept results, each with its command and entry.
    pub(super) fn results(&self) -> impl Iterator<Item = (CommandId, Index, &Outcome)> {
        self.open.iter().flat_map(|(session, open)| {
            open.applied.iter().filter_map(|(sequence, it)| {
                let command_id = CommandId { session: *session, sequence: *sequence };
                Some((command_id, it.index, it.result.as_ref()?))
            })
        })
    }

    /// Returns a table up to this entry. Only log time, level, state machine, access, resolution and lineage stay.
    pub(crate) fn without_sessions(self, last_index: Index) -> Self {
        let Self { time_ms, machine, raises, access, resolution, lineage, .. } =
            self.up_to(last_index);
        Self {
            last_index,
            time_ms,
            machine,
            raises,
            access,
            resolution,
            lineage,
            ..Self::default()
        }
    }

    /// Returns the table for a log that ends at `last`. If the table is newer, drops the sessions,
    /// because they can contain commands after that entry.
    pub(crate) fn up_to(mut self, last: Index) -> Self {
        if self.last_index > last {
            self.skipped.split_off(&last.next());
            self.open.clear();
            self.raises.retain(|raise| *raise <= last);
            self.switches.0.retain(|switch| switch.from <= last.next());
            self.resolution = self.resolution.and_then(|it| it.up_to(last));
            self.last_index = last;
            self.skips_known_after = self.skips_known_after.min(last);
        }
        self
    }

    /// Log time, in milliseconds since 1970. No later command has an earlier stamp.
    pub fn time_ms(&self) -> u64 {
        self.time_ms
    }

    /// Up to this entry, the list of commands that must not be applied may be incomplete: the log
    /// began after it, or was compacted.
    pub(crate) fn skips_known_after(&self) -> Index {
        self.skips_known_after
    }

    /// Whether the session table is new enough for this snapshot.
    pub fn covers(&self, snapshot: &SnapshotMeta) -> bool {
        self.last_index >= snapshot.last.index
    }

    /// Number of sessions.
    pub fn sessions(&self) -> usize {
        self.open.len()
    }

    /// Encodes the session table. This is slow for a large table: do not call it on an event loop.
    pub fn encode(&self) -> Vec<u8> {
        let mut buffer = Vec::new();
        // Release 0.1.22 refuses a version whose last part is empty, and every member must be able to install the snapshot.
        let version = match (self.level(), self.switches.newest()) {
            _ if *self.lineage != Lineage::default() => VERSION,
            _ if self.resolution.is_some() => WITHOUT_LINEAGE,
            _ if self.access.changed_at > 0 => WITHOUT_RESULTS,
            _ if self.proofs != Proofs::default() => WITHOUT_ACCESS,
            // A loaded cluster begins with this node alone.
            _ if self.holds_effects => WITHOUT_PROOFS,
            (0, None) => WITHOUT_LEVEL,
            (_, None) => WITHOUT_SWITCHES,
            (_, Some(_)) => WITHOUT_HOLD,
        };
        buffer.put_u16_le(version);
        buffer.put_u64_le(self.last_index.0);
        buffer.put_u64_le(self.time_ms);
        put_count(&mut buffer, self.open.len());
        put_count(&mut buffer, self.skipped.len());
        buffer.put_u64_le(self.skips_known_after.0);
        if version > WITHOUT_LEVEL {
            buffer.put_u16_le(self.level());
            self.raises.iter().for_each(|index| buffer.put_u64_le(index.0));
        }
        for (number, session) in &self.open {
            put_session(&mut buffer, *number, session);
        }
        self.skipped.iter().for_each(|index| buffer.put_u64_le(index.0));
        buffer.put_u8(u8::try_from(self.machine.len()).expect("the length is limited"));
        buffer.put_slice(self.machine.as_bytes());
        if version > WITHOUT_SWITCHES {
            put_count(&mut buffer, self.switches.0.len());
            for Switch { from, version } in &self.switches.0 {
                buffer.put_u64_le(from.0);
                buffer.put_u64_le(version.0);
            }
        }
        if version > WITHOUT_PROOFS {
            buffer.put_u8(self.holds_effects.into());
            put_json(&mut buffer, &self.proofs);
        }
        if version > WITHOUT_ACCESS {
            put_json(&mut buffer, &self.access);
        }
        if version > WITHOUT_RESULTS {
            put_json(&mut buffer, &self.resolution);
        }
        if version > WITHOUT_LINEAGE {
            put_json(&mut buffer, &self.lineage);
        }
        buffer
    }

    /// Reads the summary from the first bytes. Returns `None` if they are too few, or of another
    /// version.
    pub fn header(bytes: &[u8]) -> Option<SessionTableHeader> {
        let mut reader = Reader { bytes, offset: 0 };
        let version = reader.u16().ok().filter(|version| (1..=VERSION).contains(version))?;
        let (last_index, time_ms) = (Index(reader.u64().ok()?), reader.u64().ok()?);
        let sessions = reader.count().ok()?;
        let _skipped = (reader.count(), reader.u64());
        let level = if version > WITHOUT_LEVEL { reader.u16().ok()? } else { 0 };
        Some(SessionTableHeader { last_index, time_ms, sessions, level })
    }

    /// Decodes the session table of this snapshot.
    ///
    /// # Errors
    /// See [`SessionTable::decode`], or [`SessionTableError::Older`].
    pub fn beside(snapshot: &SnapshotMeta, bytes: &[u8]) -> Result<Self, SessionTableError> {
        let table = Self::decode(bytes)?;
        if table.covers(snapshot) {
            return Ok(table);
        }
        Err(SessionTableError::Older { last_index: table.last_index, last: snapshot.last.index })
    }

    /// Decodes and checks a session table. The length of `bytes` limits the memory that it uses.
    ///
    /// # Errors
    /// Returns the offset of the first invalid field.
    pub fn decode(bytes: &[u8]) -> Result<Self, SessionTableError> {
        let mut reader = Reader { bytes, offset: 0 };
        let version = reader.u16()?;
        if !(1..=VERSION).contains(&version) {
            return Err(SessionTableError::UnknownVersion { version });
        }
        let (last_index, time_ms) = (Index(reader.u64()?), reader.u64()?);
        let holds_effects = version == WITHOUT_PROOFS;
        let table = Self { last_index, time_ms, holds_effects, ..Self::default() };
        let (users, places) = (BTreeSet::new(), BTreeSet::new());
        Decoder { table, reader, version, users, places }.finish()
    }
}

fn put_count(buffer: &mut Vec<u8>, count: usize) {
    buffer.put_u32_le(u32::try_from(count).expect("the table is bounded"));
}

fn put_json(buffer: &mut Vec<u8>, value: &impl serde::Serialize) {
    let json = serde_json::to_vec(value).expect("strings and numbers can be encoded");
    put_count(buffer, json.len());
    buffer.put_slice(&json);
}

fn put_session(buffer: &mut Vec<u8>, number: u64, session: &Session) {
    buffer.put_u64_le(number);
    buffer.put_u64_le(session.last_used.0);
    buffer.put_u64_le(session.last_used_ms);
    buffer.put_u64_le(session.ttl_ms);
    buffer.put_u64_le(session.acked_below);
    put_count(buffer, session.applied.len());
    for (sequence, Applied { index, checksum, result }) in session.applied.iter() {
        buffer.put_u64_le(*sequence);
        buffer.put_u64_le(index.0);
        buffer.put_u32_le(*checksum);
        put_result(buffer, result.as_ref());
    }
}

fn put_result(buffer: &mut Vec<u8>, result: Option<&Outcome>) {
    let (kind, bytes) = match result {
        None | Some(Outcome::AlreadyApplied) => return buffer.put_u8(NOT_KEPT),
        Some(Outcome::Done(bytes)) => (DONE, bytes),
        Some(Outcome::Refused(bytes)) => (REFUSED, bytes),
    };
    buffer.put_u8(kind);
    put_count(buffer, bytes.len());
    buffer.put_slice(bytes);
}

struct Reader<'a> {
    bytes: &'a [u8],
    offset: usize,
}

impl<'a> Reader<'a> {
    fn malformed(&self, what: &'static str) -> SessionTableError {
        SessionTableError::Malformed { offset: self.offset, what }
    }

    fn require(&self, holds: bool, what: &'static str) -> Result<(), SessionTableError> {
        if holds { Ok(()) } else { Err(self.malformed(what)) }
    }

    fn take(&mut self, length: usize) -> Result<&'a [u8], SessionTableError> {
        let end = self.offset.checked_add(length);
        let taken = end.and_then(|end| self.bytes.get(self.offset..end));
        let taken = taken.ok_or(self.malformed("cut off"))?;
        self.offset += length;
        Ok(taken)
    }

    fn array<const N: usize>(&mut self) -> Result<[u8; N], SessionTableError> {
        let mut array = [0; N];
        array.copy_from_slice(self.take(N)?);
        Ok(array)
    }

    fn u8(&mut self) -> Result<u8, SessionTableError> {
        self.array().map(u8::from_le_bytes)
    }

    fn u16(&mut self) -> Result<u16, SessionTableError> {
        self.array().map(u16::from_le_bytes)
    }

    fn count(&mut self) -> Result<usize, SessionTableError> {
        Ok(usize::try_from(u32::from_le_bytes(self.array()?)).unwrap_or(usize::MAX))
    }

    fn u64(&mut self) -> Result<u64, SessionTableError> {
        self.array().map(u64::from_le_bytes)
    }
}

struct Decoder<'a> {
    table: SessionTable,
    reader: Reader<'a>,
    version: u16,
    /// Entries that used a session last. Each entry uses only one session.
    users: BTreeSet<Index>,
    /// Entries of the commands so far. Each entry contains only one command.
    places: BTreeSet<Index>,
}

impl Decoder<'_> {
    fn finish(mut self) -> Result<SessionTable, SessionTableError> {
        let (sessions, skipped) = (self.reader.count()?, self.reader.count()?);
        self.table.skips_known_after = Index(self.reader.u64()?);
        let known = self.table.skips_known_after <= self.table.last_index;
        self.reader.require(known, "skipped commands are unknown after the last entry")?;
        self.reader.require(sessions <= MAX_SESSIONS, "too many sessions")?;
        if self.version > WITHOUT_LEVEL {
            self.read_raises()?;
        }
        for _ in 0..sessions {
            self.read_session()?;
        }
        for _ in 0..skipped {
            let index = Index(self.reader.u64()?);
            let last = self.table.skipped.last().copied().unwrap_or_default();
            let fits = last < index && index <= self.table.last_index;
            self.reader.require(fits, "skipped commands out of order")?;
            self.table.skipped.insert(index);
        }
        if self.version > 1 {
            let length = self.reader.u8()?;
            let machine = str::from_utf8(self.reader.take(length.into())?);
            let machine =
                machine.map_err(|_not_utf8| self.reader.malformed("not the type of a machine"))?;
            self.table.machine = machine.into();
        }
        if self.version > WITHOUT_SWITCHES {
            self.read_switches()?;
        }
        if self.version > WITHOUT_PROOFS {
            self.read_proofs()?;
        }
        if self.version > WITHOUT_ACCESS {
            let length = self.reader.count()?;
            let access = serde_json::from_slice(self.reader.take(length)?).ok();
            let access = access
                .filter(|it: &Arc<Access>| it.changed_at > 0 || self.version > WITHOUT_RESULTS);
            self.table.access = access.ok_or(self.reader.malformed("not the access"))?;
        }
        if self.version > WITHOUT_RESULTS {
            self.read_resolution()?;
        }
        if self.version > WITHOUT_LINEAGE {
            let length = self.reader.count()?;
            let lineage = serde_json::from_slice(self.reader.take(length)?).ok();
            let lineage = lineage.filter(|it: &Arc<Lineage>| **it != Lineage::default());
            self.table.lineage = lineage.ok_or(self.reader.malformed("not the lineage"))?;
        }
        let at_end = self.reader.offset == self.reader.bytes.len();
        self.reader.require(at_end, "there is data after the end")?;
        Ok(self.table)
    }

    fn read_resolution(&mut self) -> Result<(), SessionTableError> {
        let length = self.reader.count()?;
        let fits = |read: &Option<Resolution>| match read {
            Some(resolution) => resolution.fits(self.table.last_index),
            None => self.version > WITHOUT_LINEAGE,
        };
        let read = serde_json::from_slice(self.reader.take(length)?).ok().filter(fits);
        self.table.resolution = read.ok_or(self.reader.malformed("not the resolution"))?;
        Ok(())
    }

    fn read_raises(&mut self) -> Result<(), SessionTableError> {
        for _ in 0..self.reader.u16()? {
            self.table.raises.push(Index(self.reader.u64()?));
        }
        let SessionTable { raises, last_index, .. } = &self.table;
        let fits = raises.is_sorted()
            && raises.last().map_or(self.version > WITHOUT_SWITCHES, |raise| raise <= last_index);
        self.reader.require(fits, "raises of the level out of order")
    }

    fn read_switches(&mut self) -> Result<(), SessionTableError> {
        for _ in 0..self.reader.count()? {
            let (from, version) = (Index(self.reader.u64()?), Version(self.reader.u64()?));
            let before = self.table.switches.newest().map_or(Index(0), |switch| switch.from);
            let fits = before < from && from.prev() <= self.table.last_index;
            self.reader.require(fits, "versions of the program out of order")?;
            self.table.switches.add(Switch { from, version });
        }
        let has_reason = self.table.switches.newest().is_some() || self.version > WITHOUT_HOLD;
        self.reader.require(has_reason, "no version of the program")
    }

    fn read_proofs(&mut self) -> Result<(), SessionTableError> {
        let (holds_effects, length) = (self.reader.u8()?, self.reader.count()?);
        self.reader.require(holds_effects <= 1, "neither held nor free")?;
        let proofs = serde_json::from_slice(self.reader.take(length)?).ok();
        let proofs = proofs.filter(|it| *it != Proofs::default() || self.version > WITHOUT_ACCESS);
        self.table.proofs = proofs.ok_or(self.reader.malformed("not the proofs"))?;
        self.table.holds_effects = holds_effects == 1;
        Ok(())
    }

    fn read_session(&mut self) -> Result<(), SessionTableError> {
        let number = self.reader.u64()?;
        let last = self.table.open.last_key_value().map_or(0, |(number, _)| *number);
        self.reader.require(last < number, "sessions out of order")?;
        let mut session = Session {
            last_used: Index(self.reader.u64()?),
            last_used_ms: self.reader.u64()?,
            ttl_ms: self.reader.u64()?,
            acked_below: self.reader.u64()?,
            applied: SortedQueue::default(),
        };
        self.check_use(number, &session)?;
        let commands = self.reader.count()?;
        for _ in 0..commands {
            self.read_command(&mut session)?;
        }
        self.table.open.insert(number, Arc::new(session));
        Ok(())
    }

    fn check_use(&mut self, number: u64, session: &Session) -> Result<(), SessionTableError> {
        self.reader.require(number != 0, "a session without id")?;
        let in_log = session.last_used <= self.table.last_index;
        self.reader.require(in_log, "used after the session table")?;
        let alone = self.users.insert(session.last_used);
        self.reader.require(alone, "one entry used two sessions")?;
        let has_ttl = (1..=MAX_TTL_MS).contains(&session.ttl_ms);
        self.reader.require(has_ttl, "time to live out of range")?;
        let time_ms = self.table.time_ms;
        let lives = session.last_used_ms <= time_ms && time_ms <= session.deadline_ms();
        self.reader.require(lives, "expired, or used in the future")
    }

    fn read_command(&mut self, session: &mut Session) -> Result<(), SessionTableError> {
        let (sequence, index) = (self.reader.u64()?, Index(self.reader.u64()?));
        let ascends = session.applied.last_key().is_none_or(|last| last < sequence);
        self.reader.require(ascends, "sequence numbers out of order")?;
        let ahead = sequence.checked_sub(session.acked_below);
        let in_window = ahead.is_some_and(|ahead| ahead < SESSION_WINDOW);
        self.reader.require(in_window, "sequence number outside of the window")?;
        self.reader.require(index <= session.last_used, "applied after the last use")?;
        self.reader.require(self.places.insert(index), "two commands at one index")?;
        let bounded = self.places.len() <= MAX_REMEMBERED_COMMANDS;
        self.reader.require(bounded, "too many commands")?;
        let checksum = if self.version > 2 { u32::from_le_bytes(self.reader.array()?) } else { 0 };
        let result = self.read_result()?;
        session.applied.insert(sequence, Applied { index, checksum, result });
        Ok(())
    }

    fn read_result(&mut self) -> Result<Option<Outcome>, SessionTableError> {
        let wrap = match self.reader.u8()? {
            NOT_KEPT => return Ok(None),
            DONE => Outcome::Done,
            REFUSED => Outcome::Refused,
            _ => return Err(self.reader.malformed("unknown kind of result")),
        };
        let length = self.reader.count()?;
        // Copied, because a slice would keep the whole session table in memory.
        Ok(Some(wrap(Bytes::copy_from_slice(self.reader.take(length)?))))
    }
}
