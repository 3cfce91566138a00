//! Encoding of a batch of committed entries. `raft` encodes a batch once; the state machine reads
//! commands without copying.
//!
//! A batch is a sequence of records without gaps. All numbers are little-endian.
//!
//! | offset | bytes | field | meaning |
//! |---|---|---|---|
//! | 0 | 4 | `len` | length of `command` |
//! | 4 | 1 | `kind` | 0 = skip (no command, `len` is 0), 1 = command, 2 = [event](Entry::event), 3 = no entry, but the [caller](EntryBlob::callers) of the next one; 128 more with a [mark](EntryBlobBuilder::mark_keeping); for the key-value store, and for tables from level 8 on, 4 more for each [level](EntryBlob::level) above 4 |
//! | 5 | 8 | `term` | term in which the entry was appended |
//! | 13 | 8 | `time_ms` | the leader's clock in ms since 1970; never decreases along the log |
//! | 21 | 8 | `session` | session id of the client, 0 = none |
//! | 29 | 8 | `sequence` | sequence number within the session; of a skip: see [`EntryHeader::index_floor`] |
//! | 37 | `len` | `command` | bytes for the state machine |
//!
//! The index is not stored: entry n of a batch is entry `first_index + n`. This is version 1 of
//! the format. It is part of [`CONTRACT_VERSION`](super::CONTRACT_VERSION).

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
/// The record names the caller of the next entry.
const CALLER: u8 = 3;
/// A bit of the kind: see [`EntryBlobBuilder::mark_keeping`].
const KEEPING: u8 = 128;
/// Bits of the kind: see [`EntryBlob::level`].
const LEVEL: u8 = 0b0111_1100;
/// The level of a record without these bits.
const UNNAMED_LEVEL: Level = 4;
/// Offset of the kind in a record.
const KIND_AT: usize = 4;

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
pub enum BlobError {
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

/// An encoded batch. The content is unchecked until [`EntryBlob::entries`] or [`EntryBlob::decode`]
/// reads it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct EntryBlob(
    #[serde(serialize_with = "wire::lent", deserialize_with = "wire::shared")] Bytes,
);

impl EntryBlob {
    /// Wraps received bytes without checking them.
    pub fn from_bytes(bytes: Bytes) -> EntryBlob {
        EntryBlob(bytes)
    }

    /// Returns the encoded records.
    pub fn as_bytes(&self) -> &Bytes {
        &self.0
    }

    /// Returns true if there is no record.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the length of all records.
    pub fn len_bytes(&self) -> usize {
        self.0.len()
    }

    /// Iterates over the entries; stops after the first error. Commands share the buffer of the
    /// batch.
    pub fn entries(&self) -> Entries {
        Entries { rest: self.0.clone(), offset: 0 }
    }

    /// Decodes all entries.
    ///
    /// # Errors
    /// [`BlobError`] with the offset of the first invalid record.
    pub fn decode(&self) -> Result<Vec<Entry>, BlobError> {
        if self.0.len() > MAX_BATCH_BYTES {
            return Err(BlobError::TooLarge { bytes: self.0.len() as u64 });
        }
        self.entries().collect()
    }

    /// Returns the [level](crate::level) that the cluster had at these entries, but at least 4. Only the
    /// key-value store is told, and tables from level 8 on, because their rules depend on it.
    #[doc(hidden)]
    pub fn level(&self) -> Level {
        UNNAMED_LEVEL + self.0.get(KIND_AT).map_or(0, |kind| Level::from((kind & LEVEL) >> 2))
    }

    /// Returns the number of entries before the first one with a
    /// [mark](EntryBlobBuilder::mark_keeping).
    pub fn unmarked(&self) -> usize {
        let dropping = self.records().take_while(|(kind, _)| kind & KEEPING == 0);
        dropping.filter(|(kind, _)| !is_caller(*kind)).count()
    }

    /// Returns the name of each caller, with the place of its entry in the batch.
    #[doc(hidden)]
    pub fn callers(&self) -> impl Iterator<Item = (usize, &str)> {
        let names = self.records().enumerate().filter(|(_, (kind, _))| is_caller(*kind));
        let named = names.enumerate().map(|(names, (records, (_, name)))| (records - names, name));
        named.filter_map(|(place, name)| Some((place, str::from_utf8(name).ok()?)))
    }

    /// Returns kind and bytes of each complete record.
    fn records(&self) -> impl Iterator<Item = (u8, &[u8])> {
        let mut rest = &self.0[..];
        std::iter::from_fn(move || {
            let (mut head, tail) = rest.split_at_checked(ENTRY_HEADER_BYTES)?;
            let (bytes, tail) = tail.split_at_checked(head.get_u32_le() as usize)?;
            rest = tail;
            Some((head.get_u8(), bytes))
        })
    }
}

fn is_caller(kind: u8) -> bool {
    kind & !(KEEPING | LEVEL) == CALLER
}

/// Iterator over the entries of a batch.
#[derive(Debug, Clone)]
pub struct Entries {
    rest: Bytes,
    offset: usize,
}

impl Entries {
    fn next_entry(&mut self) -> Result<Entry, BlobError> {
        if let Some(kind) = self.rest.get(KIND_AT).copied().filter(|kind| is_caller(*kind)) {
            let (offset, Entry { header, command: name }) =
                (self.offset as u64, self.next_record(true)?);
            let flags = |kind: u8| kind & (KEEPING | LEVEL);
            if [header.term, header.time_ms, header.session, header.sequence] != [0; 4]
                || str::from_utf8(&name).is_err()
                || self.rest.get(KIND_AT).is_some_and(|next| flags(*next) != flags(kind))
            {
                return Err(BlobError::BadKind { offset, kind });
            }
        }
        self.next_record(false)
    }

    fn next_record(&mut self, may_be_caller: bool) -> Result<Entry, BlobError> {
        let offset = self.offset as u64;
        let incomplete = |needed: usize, left: usize| BlobError::Truncated {
            offset,
            needed: needed as u64,
            left: left as u64,
        };
        let Some(mut head) = self.rest.get(..ENTRY_HEADER_BYTES) else {
            return Err(incomplete(ENTRY_HEADER_BYTES, self.rest.len()));
        };
        let command_bytes = head.get_u32_le() as usize;
        if command_bytes > MAX_REQUEST_BYTES {
            return Err(BlobError::CommandTooLarge { offset, bytes: command_bytes as u64 });
        }
        let kind = head.get_u8();
        let kind = match kind & !(KEEPING | LEVEL) {
            0 if command_bytes == 0 => EntryKind::Skip,
            1 => EntryKind::Command,
            EVENT if command_bytes > 0 => EntryKind::Skip,
            CALLER if may_be_caller => EntryKind::Skip,
            _ => return Err(BlobError::BadKind { offset, kind }),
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
    type Item = Result<Entry, BlobError>;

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
pub struct EntryBlobBuilder {
    records: BytesMut,
    entries: usize,
    /// Added to each kind.
    flags: u8,
}

impl EntryBlobBuilder {
    /// Creates an empty batch.
    pub fn new() -> EntryBlobBuilder {
        EntryBlobBuilder::default()
    }

    /// Creates an empty batch with room for this many bytes.
    pub fn with_capacity(bytes: usize) -> EntryBlobBuilder {
        EntryBlobBuilder { records: BytesMut::with_capacity(bytes), entries: 0, flags: 0 }
    }

    /// Marks all further entries: work that fails at them [is kept](super::timers). Only a state
    /// machine that announces this can read the mark.
    pub fn mark_keeping(&mut self) {
        self.flags |= KEEPING;
    }

    /// Names [the level](EntryBlob::level) of all entries. Call it before the first one.
    #[doc(hidden)]
    pub fn name_level(&mut self, level: Level) {
        let bits = u8::try_from(level.saturating_sub(UNNAMED_LEVEL) << 2).ok();
        self.flags |= bits.filter(|bits| bits & !LEVEL == 0).expect("the level is below 36");
    }

    /// Names the caller of the next entry. Only a state machine that announces this can read it.
    #[doc(hidden)]
    pub fn name_caller(&mut self, name: &str) {
        self.records.put_u32_le(u32::try_from(name.len()).expect("names are short"));
        self.records.put_u8(self.flags | CALLER);
        self.records.put_bytes(0, ENTRY_HEADER_BYTES - KIND_AT - 1);
        self.records.put_slice(name.as_bytes());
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
        self.records.put_u8(self.flags | if is_event { EVENT } else { header.kind as u8 });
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

    /// Returns true before the first [`EntryBlobBuilder::push`].
    pub fn is_empty(&self) -> bool {
        self.entries == 0
    }

    /// Returns the encoded batch.
    pub fn finish(self) -> EntryBlob {
        EntryBlob(self.records.freeze())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mark_changes_no_entry_and_is_found_where_it_begins() {
        let entries = [Entry::with_command("one"), Entry::with_event(&Event::default(), 5)];
        for unmarked in 0..=entries.len() {
            let mut blob = EntryBlobBuilder::new();
            for (number, entry) in entries.iter().enumerate() {
                if number == unmarked {
                    blob.mark_keeping();
                }
                blob.push(&entry.header, &entry.command);
            }
            let blob = blob.finish();
            assert_eq!((blob.unmarked(), blob.decode()), (unmarked, Ok(entries.to_vec())));
        }
    }
    use proptest::prelude::*;

    fn header(kind: EntryKind, term: u64) -> EntryHeader {
        EntryHeader { kind, term, time_ms: 1_700_000_000_123, session: 9, sequence: term + 1 }
    }

    #[test]
    fn record_encoding_matches_documentation() {
        let mut builder = EntryBlobBuilder::new();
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
        let mut builder = EntryBlobBuilder::new();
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
            (whole(1, 2, b"x"), BlobError::Truncated { offset: at, needed: 39, left: 38 }),
            (vec![1, 2, 3], BlobError::Truncated { offset: at, needed: 37, left: 3 }),
            (whole(2, 0, b""), BlobError::BadKind { offset: at, kind: 2 }),
            (whole(0, 1, b"x"), BlobError::BadKind { offset: at, kind: 0 }),
            (
                whole(1, u32::MAX, b""),
                BlobError::CommandTooLarge { offset: at, bytes: u64::from(u32::MAX) },
            ),
        ];
        for (bad, error) in cases {
            let blob = EntryBlob::from_bytes([good.clone(), bad].concat().into());
            assert_eq!(blob.decode(), Err(error));
            let decoded: Vec<_> = blob.entries().collect();
            assert_eq!(decoded.len(), 2, "iteration stops after the first error");
        }
    }

    #[test]
    fn level_changes_no_entry_and_no_byte_up_to_level_4() {
        let entry = Entry::with_command("x");
        for (level, kind, named) in [(0, 1, 4), (4, 1, 4), (5, 5, 5), (35, 125, 35)] {
            let mut blob = EntryBlobBuilder::new();
            blob.name_level(level);
            blob.push(&entry.header, &entry.command);
            let blob = blob.finish();
            assert_eq!((blob.as_bytes()[KIND_AT], blob.level()), (kind, named));
            assert_eq!((blob.decode(), blob.unmarked()), (Ok(vec![entry.clone()]), 1));
        }
    }

    #[test]
    fn oversized_batch_is_rejected_before_decoding() {
        let bytes = vec![0; MAX_BATCH_BYTES + 1];
        let error = BlobError::TooLarge { bytes: MAX_BATCH_BYTES as u64 + 1 };
        assert_eq!(EntryBlob::from_bytes(bytes.into()).decode(), Err(error));
    }

    proptest! {
        #[test]
        fn encoded_batch_decodes_to_same_entries(commands in prop::collection::vec((any::<bool>(), any::<u64>(), prop::collection::vec(any::<u8>(), 0..40)), 0..20)) {
            let mut builder = EntryBlobBuilder::new();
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
