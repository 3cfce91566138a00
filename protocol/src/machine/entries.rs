//! Encoding of a batch of committed entries. `raft` encodes a batch once; the state machine reads
//! commands without copying.
//!
//! A batch is a sequence of records without gaps. All numbers are little-endian.
//!
//! | offset | bytes | field | meaning |
//! |---|---|---|---|
//! | 0 | 4 | `len` | length of `command` |
//! | 4 | 1 | `kind` | 0 = skip (no command, `len` is 0), 1 = command, 2 = [event](Entry::event) |
//! | 5 | 8 | `term` | term in which the entry was appended |
//! | 13 | 8 | `time_ms` | the leader's clock in ms since 1970; never decreases along the log |
//! | 21 | 8 | `session` | session id of the client, 0 = none |
//! | 29 | 8 | `sequence` | sequence number within the session; of a skip: see [`EntryHeader::index_floor`] |
//! | 37 | `len` | `command` | bytes for the state machine |
//!
//! The index is not stored: entry n of a batch is entry `first_index + n`.

use bytes::{Buf, BufMut, Bytes, BytesMut};
use serde::{Deserialize, Serialize};
use thiserror::Error;

use super::agenda::Event;
use crate::kv::command::MAX_REQUEST_BYTES;
use crate::level::Level;
use crate::wire;

/// Length of a record before its command, in bytes.
pub const ENTRY_HEADER_BYTES: usize = 37;

/// Longest batch, in bytes: 1 MiB of records, and one more entry of the largest size.
pub const MAX_BATCH_BYTES: usize = (1 << 20) + ENTRY_HEADER_BYTES + MAX_REQUEST_BYTES;

/// Decoded as a skip with bytes, because users' programs match on all of [`EntryKind`].
const EVENT: u8 = 2;
/// The state machines that have rules for each level had none before this one.
const FIRST_LEVEL: Level = 4;

/// Whether an entry contains a command for the state machine.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u8)]
pub enum EntryKind {
    /// Only advance the applied index: a no-op, a configuration change, or a duplicate command.
    Skip = 0,
    /// Execute the command.
    Command = 1,
}

/// An entry without its command. Equal on every node, so a state machine can use every field.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct EntryHeader {
    /// Whether there is a command.
    pub kind: EntryKind,
    /// Term in which the entry was appended.
    pub term: u64,
    /// The leader's clock when it received the command, in ms since 1970. Never decreases along the
    /// log.
    pub time_ms: u64,
    /// Session id of the client; 0 if there is none.
    pub session: u64,
    /// Sequence number within the session.
    pub sequence: u64,
}

impl EntryHeader {
    /// Only the key-value store gets a skip with a sequence number. Each key whose last change has
    /// a lower index then gets this number as its index.
    pub fn index_floor(&self) -> Option<u64> {
        (self.kind == EntryKind::Skip && self.sequence > 0).then_some(self.sequence)
    }
}

/// One entry of a batch.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Entry {
    /// All fields except the command.
    pub header: EntryHeader,
    /// The command; empty for [`EntryKind::Skip`], except in an [event](Entry::event). Shares the
    /// buffer of the batch.
    pub command: Bytes,
}

impl Entry {
    /// Returns an entry of term 1 and time 0, without a session. For tests of a state machine.
    pub fn with_command(command: impl Into<Bytes>) -> Entry {
        let header =
            EntryHeader { kind: EntryKind::Command, term: 1, time_ms: 0, session: 0, sequence: 0 };
        Entry { header, command: command.into() }
    }

    /// Returns an entry of term 1 with this event. For tests of a state machine.
    pub fn with_event(event: &Event, time_ms: u64) -> Entry {
        let Entry { header, command } = Entry::with_command(event.encode());
        Entry { header: EntryHeader { kind: EntryKind::Skip, time_ms, ..header }, command }
    }

    /// Returns the event of this entry. Only a state machine with an [agenda](super::agenda) gets
    /// any. Their result is that of a skip.
    pub fn event(&self) -> Option<Event> {
        let is_event = self.header.kind == EntryKind::Skip && !self.command.is_empty();
        is_event.then(|| serde_json::from_slice(&self.command).unwrap_or_default())
    }

    /// Returns the entry for a state machine with or without an agenda.
    #[must_use]
    pub fn for_machine(&self, has_agenda: bool) -> Entry {
        if has_agenda || self.header.kind == EntryKind::Command {
            return self.clone();
        }
        Entry { header: EntryHeader { time_ms: 0, ..self.header }, command: Bytes::new() }
    }
}

/// Why a batch cannot be decoded. None of its entries is applied.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error, Serialize, Deserialize)]
pub enum BatchError {
    /// The batch exceeds [`MAX_BATCH_BYTES`].
    #[error("batch has {bytes} bytes, more than the limit of {MAX_BATCH_BYTES}")]
    TooLarge {
        /// Length in bytes.
        bytes: u64,
    },
    /// The last record is incomplete.
    #[error(
        "incomplete record at byte {offset}: it needs {needed} bytes, but only {left} are left"
    )]
    Truncated {
        /// Offset of the record.
        offset: u64,
        /// Length of the record in bytes, or of its header if that is incomplete.
        needed: u64,
        /// Number of bytes from the offset to the end of the batch.
        left: u64,
    },
    /// A command exceeds [`MAX_REQUEST_BYTES`].
    #[error(
        "record at byte {offset}: the command has {bytes} bytes, more than the limit of {MAX_REQUEST_BYTES}"
    )]
    CommandTooLarge {
        /// Offset of the record.
        offset: u64,
        /// Length in the record's header.
        bytes: u64,
    },
    /// Unknown kind, or a skip with a command.
    #[error("record at byte {offset}: kind {kind} is unknown or must not have a command")]
    BadKind {
        /// Offset of the record.
        offset: u64,
        /// The kind in the record's header.
        kind: u8,
    },
}

/// Consecutive entries that have the same rules. The records are unchecked until [`EntryBatch::entries`] or
/// [`EntryBatch::decode`] reads them.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct EntryBatch {
    #[serde(serialize_with = "wire::lent", deserialize_with = "wire::shared")]
    records: Bytes,
    level: Level,
    keeps_failed_work: bool,
    /// Each with the place of its entry in the batch.
    callers: Vec<(usize, Box<str>)>,
}

impl EntryBatch {
    /// Wraps records without checking them.
    pub fn from_bytes(records: Bytes) -> EntryBatch {
        EntryBatch { records, ..EntryBatch::default() }
    }

    /// Returns the encoded records.
    pub fn as_bytes(&self) -> &Bytes {
        &self.records
    }

    /// Returns true if there is no record.
    pub fn is_empty(&self) -> bool {
        self.records.is_empty()
    }

    /// Returns the length of all records.
    pub fn len_bytes(&self) -> usize {
        self.records.len()
    }

    /// Iterates over the entries; stops after the first error. Commands share the buffer of the
    /// batch.
    pub fn entries(&self) -> Entries {
        Entries { rest: self.records.clone(), offset: 0 }
    }

    /// Decodes all entries.
    ///
    /// # Errors
    /// [`BatchError`] with the offset of the first invalid record.
    pub fn decode(&self) -> Result<Vec<Entry>, BatchError> {
        if self.records.len() > MAX_BATCH_BYTES {
            return Err(BatchError::TooLarge { bytes: self.records.len() as u64 });
        }
        self.entries().collect()
    }

    /// Returns the [level](crate::level) that the cluster had at these entries, but at least 4. Only the
    /// key-value store is told, and tables from level 8 on, because their rules depend on it.
    pub fn level(&self) -> Level {
        self.level.max(FIRST_LEVEL)
    }

    /// Returns whether work that fails at these entries [is kept](super::timers). Otherwise it is dropped.
    pub fn keeps_failed_work(&self) -> bool {
        self.keeps_failed_work
    }

    /// Returns the name of each caller with the index of its entry, if the batch begins at `first_index`.
    pub fn callers(&self, first_index: u64) -> impl Iterator<Item = (u64, &str)> {
        let index = move |place: usize| first_index.saturating_add(place as u64);
        self.callers.iter().map(move |(place, name)| (index(*place), &**name))
    }
}

/// Iterator over the entries of a batch.
#[derive(Debug, Clone)]
pub struct Entries {
    rest: Bytes,
    offset: usize,
}

impl Entries {
    fn next_entry(&mut self) -> Result<Entry, BatchError> {
        let offset = self.offset as u64;
        let incomplete = |needed: usize, left: usize| BatchError::Truncated {
            offset,
            needed: needed as u64,
            left: left as u64,
        };
        let Some(mut head) = self.rest.get(..ENTRY_HEADER_BYTES) else {
            return Err(incomplete(ENTRY_HEADER_BYTES, self.rest.len()));
        };
        let command_bytes = head.get_u32_le() as usize;
        if command_bytes > MAX_REQUEST_BYTES {
            return Err(BatchError::CommandTooLarge { offset, bytes: command_bytes as u64 });
        }
        let kind = head.get_u8();
        let kind = match kind {
            0 if command_bytes == 0 => EntryKind::Skip,
            1 => EntryKind::Command,
            EVENT if command_bytes > 0 => EntryKind::Skip,
            _ => return Err(BatchError::BadKind { offset, kind }),
        };
        let header = EntryHeader {
            kind,
            term: head.get_u64_le(),
            time_ms: head.get_u64_le(),
            session: head.get_u64_le(),
            sequence: head.get_u64_le(),
        };
        let record_bytes = ENTRY_HEADER_BYTES + command_bytes;
        if self.rest.len() < record_bytes {
            return Err(incomplete(record_bytes, self.rest.len()));
        }
        let record = self.rest.split_to(record_bytes);
        self.offset += record_bytes;
        Ok(Entry { header, command: record.slice(ENTRY_HEADER_BYTES..) })
    }
}

impl Iterator for Entries {
    type Item = Result<Entry, BatchError>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.rest.is_empty() {
            return None;
        }
        let entry = self.next_entry();
        if entry.is_err() {
            self.rest = Bytes::new();
        }
        Some(entry)
    }
}

/// Encodes a batch.
#[derive(Debug, Default)]
pub struct EntryBatchBuilder {
    records: BytesMut,
    entries: usize,
    /// All but the records.
    batch: EntryBatch,
}

impl EntryBatchBuilder {
    /// Creates an empty batch.
    pub fn new() -> EntryBatchBuilder {
        EntryBatchBuilder::default()
    }

    /// Creates an empty batch with room for this many bytes.
    pub fn with_capacity(bytes: usize) -> EntryBatchBuilder {
        EntryBatchBuilder {
            records: BytesMut::with_capacity(bytes),
            ..EntryBatchBuilder::default()
        }
    }

    /// Lets work that fails at any entry of the batch [be kept](super::timers).
    pub fn keep_failed_work(&mut self) {
        self.batch.keeps_failed_work = true;
    }

    /// Names [the level](EntryBatch::level) of all entries.
    pub fn name_level(&mut self, level: Level) {
        self.batch.level = level;
    }

    /// Names the caller of the next entry.
    pub fn name_caller(&mut self, name: &str) {
        self.batch.callers.push((self.entries, name.into()));
    }

    /// Adds one entry. A skip with bytes is an [event](Entry::event).
    ///
    /// # Panics
    /// The command exceeds [`MAX_REQUEST_BYTES`]. Entries are checked before they are proposed.
    pub fn push(&mut self, header: &EntryHeader, command: &[u8]) {
        assert!(
            command.len() <= MAX_REQUEST_BYTES,
            "command of {} bytes exceeds the limit",
            command.len()
        );
        let is_event = header.kind == EntryKind::Skip && !command.is_empty();
        self.records.reserve(ENTRY_HEADER_BYTES + command.len());
        self.records
            .put_u32_le(u32::try_from(command.len()).expect("the limit is far below 4 GiB"));
        self.records.put_u8(if is_event { EVENT } else { header.kind as u8 });
        self.records.put_u64_le(header.term);
        self.records.put_u64_le(header.time_ms);
        self.records.put_u64_le(header.session);
        self.records.put_u64_le(header.sequence);
        self.records.put_slice(command);
        self.entries += 1;
    }

    /// Returns the current length. Keep it at or below [`MAX_BATCH_BYTES`].
    pub fn len_bytes(&self) -> usize {
        self.records.len()
    }

    /// Returns the number of entries.
    pub fn entries(&self) -> usize {
        self.entries
    }

    /// Returns true before the first [`EntryBatchBuilder::push`].
    pub fn is_empty(&self) -> bool {
        self.entries == 0
    }

    /// Returns the encoded batch.
    pub fn finish(self) -> EntryBatch {
        EntryBatch { records: self.records.freeze(), ..self.batch }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn header(kind: EntryKind, term: u64) -> EntryHeader {
        EntryHeader { kind, term, time_ms: 1_700_000_000_123, session: 9, sequence: term + 1 }
    }

    #[test]
    fn record_encoding_matches_documentation() {
        let mut builder = EntryBatchBuilder::new();
        let header = EntryHeader {
            kind: EntryKind::Command,
            term: 1,
            time_ms: 2,
            session: 3,
            sequence: 0x0405,
        };
        builder.push(&header, b"hi");
        let expected = [
            [2, 0, 0, 0, 1].as_slice(),
            &[1, 0, 0, 0, 0, 0, 0, 0],
            &[2, 0, 0, 0, 0, 0, 0, 0],
            &[3, 0, 0, 0, 0, 0, 0, 0],
            &[5, 4, 0, 0, 0, 0, 0, 0],
            b"hi",
        ]
        .concat();
        assert_eq!(builder.finish().as_bytes().as_ref(), expected);
    }

    #[test]
    fn commands_share_buffer_of_batch() {
        let mut builder = EntryBatchBuilder::new();
        builder.push(&header(EntryKind::Command, 1), b"abc");
        let blob = builder.finish();
        let entries = blob.decode().unwrap();
        assert_eq!(entries[0].command.as_ptr(), blob.as_bytes()[ENTRY_HEADER_BYTES..].as_ptr());
    }

    #[test]
    fn damaged_batch_error_names_offset() {
        let whole = |kind: u8, len: u32, command: &[u8]| {
            let mut record = len.to_le_bytes().to_vec();
            record.push(kind);
            record.extend([0; 32]);
            record.extend(command);
            record
        };
        let good = whole(1, 1, b"x");
        let at = good.len() as u64;
        let cases = [
            (whole(1, 2, b"x"), BatchError::Truncated { offset: at, needed: 39, left: 38 }),
            (vec![1, 2, 3], BatchError::Truncated { offset: at, needed: 37, left: 3 }),
            (whole(2, 0, b""), BatchError::BadKind { offset: at, kind: 2 }),
            (whole(0, 1, b"x"), BatchError::BadKind { offset: at, kind: 0 }),
            (
                whole(1, u32::MAX, b""),
                BatchError::CommandTooLarge { offset: at, bytes: u64::from(u32::MAX) },
            ),
        ];
        for (bad, error) in cases {
            let blob = EntryBatch::from_bytes([good.clone(), bad].concat().into());
            assert_eq!(blob.decode(), Err(error));
            let decoded: Vec<_> = blob.entries().collect();
            assert_eq!(decoded.len(), 2, "iteration stops after the first error");
        }
    }

    #[test]
    fn caller_belongs_to_the_entry_that_follows_its_name() {
        let mut builder = EntryBatchBuilder::new();
        builder.push(&header(EntryKind::Command, 1), b"of nobody");
        builder.name_caller("ann");
        builder.push(&header(EntryKind::Command, 1), b"of ann");

        let batch = builder.finish();
        assert_eq!(batch.callers(7).collect::<Vec<_>>(), [(8, "ann")]);
        assert_eq!(batch.decode().unwrap().len(), 2);
    }

    #[test]
    fn oversized_batch_is_rejected_before_decoding() {
        let bytes = vec![0; MAX_BATCH_BYTES + 1];
        let error = BatchError::TooLarge { bytes: MAX_BATCH_BYTES as u64 + 1 };
        assert_eq!(EntryBatch::from_bytes(bytes.into()).decode(), Err(error));
    }

    proptest! {
        #[test]
        fn encoded_batch_decodes_to_same_entries(commands in prop::collection::vec((any::<bool>(), any::<u64>(), prop::collection::vec(any::<u8>(), 0..40)), 0..20)) {
            let mut builder = EntryBatchBuilder::new();
            let mut expected = Vec::new();
            for (skip, term, command) in commands {
                let kind = if skip { EntryKind::Skip } else { EntryKind::Command };
                let command = if skip { Bytes::new() } else { Bytes::from(command) };
                builder.push(&header(kind, term % 1_000), &command);
                expected.push(Entry { header: header(kind, term % 1_000), command });
            }
            prop_assert_eq!(builder.entries(), expected.len());
            prop_assert_eq!(builder.finish().decode().unwrap(), expected);
        }
    }
}
