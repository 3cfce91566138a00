//! The state while a batch is applied. Its changes are collected, and written to the engine at the
//! end of the batch, or earlier if they take too much memory.
//!
//! Batches can differ between nodes. So no result and no record may depend on where they end.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::iter::empty;
use std::ops::Bound::{Excluded, Included};

use bytes::Bytes;
use protocol::etcd::Refusal;

use super::engine::Changes;
use super::old_levels::Semantics;
use super::own::{self, Ledger};
use super::reader::{Reader, Span, Values};
use super::stored::{self, Record};
use super::walk::merged;
use crate::machine::MachineError;

/// A batch that has copied this many bytes (8 MiB) is written before the next entry.
const MAX_COPIED_BYTES: usize = 8 << 20;
/// Most bytes that one request may read (64 MiB).
pub(super) const MAX_READ_BYTES: usize = 64 << 20;
/// Reading a key takes about as long as this many bytes.
pub(super) const KEY_WEIGHT_BYTES: usize = 400;

/// Records by key, in ascending order.
pub(super) type Records<'a> = Box<dyn Iterator<Item = Result<(Bytes, Record), MachineError>> + 'a>;

/// Why a request has ended early.
#[derive(Debug)]
pub(super) enum Stop {
    Refused(Refusal),
    Broken(MachineError),
}

impl From<Refusal> for Stop {
    fn from(refusal: Refusal) -> Self {
        Self::Refused(refusal)
    }
}

impl From<MachineError> for Stop {
    fn from(error: MachineError) -> Self {
        Self::Broken(error)
    }
}

/// Changes of the batch so far. Later entries of the batch see them before the engine does.
pub(super) struct Batch<'a> {
    pub(super) engine: &'a dyn Reader,
    pub(super) changes: BTreeMap<Bytes, Option<Record>>,
    /// Index of the current entry.
    pub(super) index: u64,
    /// Of the level of the cluster at that entry.
    pub(super) semantics: Semantics,
    /// Size of the values that the current entry has appended to. An entry over the limit is
    /// refused.
    pub(super) appended_bytes: usize,
    /// Bytes copied for appends and for the history. Short entries can copy a lot.
    pub(super) copied_bytes: usize,
    /// Whether the store has a ledger. The fields below are used only then.
    pub(super) has_history: bool,
    pub(super) ledger: Ledger,
    /// The newest page of the history, once this batch has added to it.
    pub(super) page: Option<Vec<u8>>,
    pub(super) entry: EntryState,
    /// Whether a revision was refused only because of the limit of the history.
    pub(super) has_missed: Cell<bool>,
}

/// What the current entry has done.
#[derive(Default)]
pub(super) struct EntryState {
    /// Its time, on the scale of the leases.
    pub(super) now_ms: u64,
    /// The keys that it has changed, as they were before. Ends early if they are too large.
    pub(super) touched: Vec<(Bytes, Option<Record>)>,
    /// Number and size of all of them.
    pub(super) touched_keys: usize,
    pub(super) touched_bytes: usize,
    /// What the batch had for each key that it has written.
    undo: Vec<(Bytes, Saved)>,
    read_bytes: Cell<usize>,
}

enum Saved {
    Nothing,
    Change(Option<Record>),
}

impl<'a> Batch<'a> {
    /// Starts with no changes. Only for reading the keys of users.
    pub(super) fn new(engine: &'a dyn Reader) -> Self {
        Self {
            engine,
            changes: BTreeMap::new(),
            index: engine.index(),
            semantics: Semantics::present(),
            appended_bytes: 0,
            copied_bytes: 0,
            has_history: false,
            ledger: Ledger::default(),
            page: None,
            entry: EntryState::default(),
            has_missed: Cell::new(false),
        }
    }

    /// Starts with no changes, and reads the ledger.
    pub(super) fn open(engine: &'a dyn Reader) -> Result<Self, MachineError> {
        let batch = Self::new(engine);
        let Some(found) = batch.get(own::LEDGER)? else { return Ok(batch) };
        let mut ledger = Ledger::decode(&found.value)?;
        if ledger.applied != batch.index {
            // Clients of the old cluster may have seen revisions that the loaded state lacks.
            (ledger.revision, ledger.first_revision) = (batch.index, batch.index);
            if let Some(retention) = &mut ledger.retention {
                (retention.compacted, retention.outlined) = (batch.index, batch.index);
            }
        }
        Ok(Self { has_history: true, ledger, ..batch })
    }

    /// Returns whether the batch must be written before the next entry.
    pub(super) fn is_full(&self) -> bool {
        self.copied_bytes >= MAX_COPIED_BYTES
    }

    /// Returns the changes of all entries.
    pub(super) fn into_changes(mut self) -> Changes {
        if let Some(page) = self.page.take() {
            self.write_own(own::key(own::NEWEST_PAGE, &[], &[]), Some(page.into()));
        }
        if self.has_history {
            let ledger = Ledger { applied: self.index, ..self.ledger }.encode();
            self.write_own(Bytes::from_static(own::LEDGER), Some(ledger));
        }
        let encode =
            |(key, change): (_, Option<Record>)| (key, change.as_ref().map(Record::encode));
        self.changes.into_iter().map(encode).collect()
    }

    pub(super) fn begin_entry(&mut self, index: u64) {
        (self.index, self.appended_bytes) = (index, 0);
        self.entry.undo.clear();
        self.entry.touched_keys = 0;
        self.entry.read_bytes.set(0);
    }

    /// Takes back what the current entry has written to a store with history.
    pub(super) fn revert(&mut self) {
        while let Some((key, saved)) = self.entry.undo.pop() {
            match saved {
                Saved::Change(change) => drop(self.changes.insert(key, change)),
                Saved::Nothing => drop(self.changes.remove(&key)),
            }
        }
        self.entry.touched.clear();
        self.entry.touched_bytes = 0;
    }

    /// Counts what the current request reads.
    pub(super) fn count_read(&self, bytes: usize) -> Result<(), Refusal> {
        let read = &self.entry.read_bytes;
        read.set(read.get() + bytes + KEY_WEIGHT_BYTES);
        (read.get() <= MAX_READ_BYTES).then_some(()).ok_or(Refusal::TooMuchWork)
    }

    pub(super) fn get(&self, key: &[u8]) -> Result<Option<Record>, MachineError> {
        match self.changes.get(key) {
            Some(change) => Ok(change.clone()),
            None => self.engine.value(key)?.map(stored::decode).transpose(),
        }
    }

    /// Sets a record, or removes it. Nothing else follows from that.
    pub(super) fn write(&mut self, key: Bytes, change: Option<Record>) {
        if !self.has_history {
            return drop(self.changes.insert(key, change));
        }
        match self.changes.insert(key.clone(), change) {
            Some(Some(before)) if before.index == self.index => {}
            before => self.entry.undo.push((key, before.map_or(Saved::Nothing, Saved::Change))),
        }
    }

    pub(super) fn write_own(&mut self, key: Bytes, value: Option<Bytes>) {
        self.write(key, value.map(|value| Record::new(0, value)));
    }

    /// Returns the records of a span, also the store's own.
    pub(super) fn records(&self, span: Span<'_>) -> Records<'_> {
        if span.is_empty() {
            return Box::new(empty());
        }
        let decode = |(key, value)| Ok((key, stored::decode(value)?));
        let stored = self.engine.pairs(span, Values::All).map(move |pair| pair.and_then(decode));
        let changed = self.changes.range::<[u8], _>(span.bounds());
        Box::new(merged(stored, changed.map(|(key, change)| (key.clone(), change.clone()))))
    }

    /// Returns the store's records from a key on, as far as they begin like its first bytes.
    pub(super) fn own_records(&self, first: &[u8], same_bytes: usize) -> Records<'_> {
        let alike =
            protocol::etcd::KeyRange::of_prefix(Bytes::copy_from_slice(&first[..same_bytes]));
        self.records(Span::between(first, &alike.end))
    }

    /// Returns the records of users in a span.
    pub(super) fn user_records(&self, span: Span<'_>) -> Records<'_> {
        let [low, high] = of_users(span).map(|span| self.records(span));
        Box::new(low.chain(high))
    }
}

/// Returns the parts of a span before and after the store's own records. They can be empty.
pub(super) fn of_users(span: Span<'_>) -> [Span<'_>; 2] {
    let before = Some(span.before.map_or(&own::PREFIX[..], |before| before.min(own::PREFIX)));
    let is_after = matches!(span.from, Included(key) | Excluded(key) if key >= &own::END[..]);
    [
        Span { before, ..span },
        if is_after { span } else { Span { from: Included(own::END), ..span } },
    ]
}
