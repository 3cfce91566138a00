//! The built-in key-value state machine.
//!
//! [`Command`] defines the commands, [`Kv`] executes them, and an [`Engine`] stores the data:
//! [`DiskEngine`], or [`MemoryEngine`] for tests and temporary data.
//!
//! A batch of entries becomes one atomic write, or several if it would take too much memory. Each
//! write includes the applied log id, so data and applied index agree after a crash.
//!
//! From its first request of [etcd's API](protocol::etcd) or its first time to live on, the store also
//! keeps versions, leases and a history. Begin with `own.rs`.

mod batch;
mod conversion;
mod disk;
mod dump;
mod engine;
mod etcd;
mod execute;
mod history;
mod import;
mod inquiries;
mod leases;
mod list;
mod memory;
mod old_levels;
mod outlines;
mod own;
mod ranges;
mod reader;
mod retention;
mod scan;
mod stored;
mod walk;

use std::io::Read;
use std::ops::Bound;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use bytes::Bytes;
use protocol::etcd::inquiry::{Inquiry, Open};
use protocol::etcd::messages::RequestOp;
use protocol::etcd::{Operation, Request};
use protocol::kv::command::Command;
use protocol::level::Level;
use protocol::machine::entries::Entry;
use protocol::machine::{CommandResult, ValidationResult};

use crate::machine::limits::{MAX_ANSWER_BYTES, result_bytes};
use crate::machine::{Agenda, LogId, Machine, MachineError, RestoreFailure};
use crate::os::mutex::locked;
use batch::Batch;
pub use disk::DiskEngine;
use dump::{DumpParser, DumpReader};
pub use engine::{Changes, Engine, Pair, Pairs};
use execute::LIST_IN_LOG;
#[doc(hidden)]
pub use import::{ImportedLease, import};
pub use memory::MemoryEngine;
use scan::Scans;

/// Time between two looks at the work of the engine in the background.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The key-value state machine, with its engine.
#[derive(Debug)]
pub struct Kv<E> {
    /// They end before the engine is closed.
    scans: Mutex<Scans>,
    /// See [`protocol::etcd::inquiry::Retention::misses`].
    misses: AtomicU64,
    engine: E,
    restoring: Option<DumpParser>,
    /// That of the next entries.
    level: Level,
}

impl<E: Engine> Kv<E> {
    /// Takes an opened engine.
    pub fn new(engine: E) -> Kv<E> {
        Kv { scans: Mutex::default(), misses: AtomicU64::new(0), engine, restoring: None, level: 0 }
    }

    fn write(
        &mut self,
        (changes, has_outlines): (Changes, bool),
        applied: LogId,
    ) -> Result<(), MachineError> {
        if has_outlines {
            self.engine.keep_long_values_apart();
        }
        self.engine.write(changes, applied)
    }
}

/// Returns whether a query reads a range. That can take long, if many keys were deleted.
pub(crate) fn is_list(query: &Bytes) -> bool {
    !query.starts_with(b"GET ")
        && match Command::decode(query) {
            Ok(Command::Etcd(request)) => {
                matches!(*request, Request::Txn(_) | Request::Leases(_))
                    || matches!(*request, Request::Range(it) if !it.range_end.is_empty() || it.revision > 0)
            }
            Ok(other) => matches!(other, Command::List(_)),
            Err(_) => matches!(Inquiry::of(query), Some(Inquiry::Open(_) | Inquiry::Next(_))),
        }
}

/// Returns whether a query passes the present keys at most once, and reads no history.
pub(crate) fn is_one_pass(query: &Bytes) -> bool {
    match Command::decode(query) {
        Ok(Command::Etcd(request)) => matches!(*request, Request::Range(it) if it.revision <= 0),
        Ok(other) => matches!(other, Command::List(_)),
        Err(_) => matches!(Inquiry::of(query), Some(Inquiry::Open(Open { txn, .. })) if {
            let only = txn.success.first().filter(|_| txn.success.len() == 1 && txn.compare.is_empty());
            matches!(only.and_then(RequestOp::operation), Some(Operation::Range(it)) if it.revision <= 0)
        }),
    }
}

/// Returns the changes of a batch, and whether its history has outlines.
fn finish(batch: Batch<'_>, misses: &AtomicU64) -> (Changes, bool) {
    misses.fetch_add(batch.has_missed.get().into(), Ordering::Relaxed);
    let has_outlines = batch.ledger.retention.is_some();
    (batch.into_changes(), has_outlines)
}

impl<E: Engine> Machine for Kv<E> {
    fn name(&self) -> &'static str {
        "kv"
    }

    fn applied(&self) -> LogId {
        self.engine.applied()
    }

    fn is_durable(&self) -> bool {
        self.engine.is_durable()
    }

    fn durable_index(&self) -> u64 {
        self.engine.durable_index()
    }

    fn follow_level(&mut self, level: Level) {
        self.level = level;
    }

    fn apply(&mut self, entries: &[Entry]) -> Result<Vec<CommandResult>, MachineError> {
        let mut applied = self.engine.applied();
        let mut batch = Batch::open(&self.engine)?;
        let mut results = Vec::with_capacity(entries.len());
        let mut room_bytes = MAX_ANSWER_BYTES;
        for entry in entries {
            let floor = entry.header.index_floor();
            if batch.is_full() || floor.is_some() {
                let changes = finish(batch, &self.misses);
                self.write(changes, applied)?;
                if let Some(floor) = floor {
                    conversion::raise_indexes(&mut self.engine, floor)?;
                }
                batch = Batch::open(&self.engine)?;
            }
            applied = LogId { term: entry.header.term, index: applied.index + 1 };
            // The host skips results over its limit. This loop drops them earlier to save memory:
            // many short commands can have large answers.
            batch.semantics = old_levels::Semantics::of(self.level);
            let result = batch.run(entry, applied.index)?;
            let left_bytes = room_bytes.checked_sub(result_bytes(&result));
            room_bytes = left_bytes.unwrap_or(room_bytes);
            results.push(if left_bytes.is_some() { result } else { CommandResult::Skipped });
        }
        if !entries.is_empty() {
            let changes = finish(batch, &self.misses);
            self.write(changes, applied)?;
        }
        Ok(results)
    }

    fn query(&self, query: &Bytes) -> Result<CommandResult, MachineError> {
        if let Some(inquiry) = Inquiry::of(query) {
            return self.inquire(inquiry);
        }
        let (result, has_missed) = execute::query(&self.engine, query)?;
        self.misses.fetch_add(has_missed.into(), Ordering::Relaxed);
        Ok(result)
    }

    fn agenda(&self) -> Option<Agenda> {
        // The next batch reports an error.
        let batch = Batch::open(&self.engine).ok();
        let wake_at_ms = batch.and_then(|batch| {
            let is_trimming = batch.ledger.retention.is_some_and(|it| it.is_trimming);
            if is_trimming { Some(0) } else { batch.wake_at_ms(self.applied().term) }
        });
        Some(Agenda { wake_at_ms, ..Agenda::default() })
    }

    fn sync(&mut self) -> Result<(), MachineError> {
        self.engine.sync()
    }

    fn begin_sync(&mut self) -> Result<(), MachineError> {
        self.engine.begin_sync()
    }

    fn check(&mut self) -> Result<Option<Duration>, MachineError> {
        locked(&self.scans).expire(Instant::now());
        Ok(self.engine.poll()?.then_some(POLL_INTERVAL))
    }

    fn is_quick(&self) -> bool {
        self.engine.has_room()
    }

    fn is_small(&self) -> bool {
        self.engine.is_small()
    }

    fn snapshot(&self) -> Result<Box<dyn Read + Send>, MachineError> {
        let batch = Batch::open(&self.engine)?;
        let ledger = batch.has_history.then_some(&batch.ledger);
        Ok(Box::new(DumpReader::new(self.engine.pairs_from(Bound::Unbounded), ledger)))
    }

    fn begin_restore(&mut self) -> Result<(), RestoreFailure> {
        self.restoring = Some(DumpParser::default());
        self.engine.begin_restore()
    }

    fn write_restore(&mut self, bytes: &[u8]) -> Result<(), RestoreFailure> {
        let parser = self.restoring.get_or_insert_default();
        let pairs = parser.push(bytes)?;
        if parser.has_outlines() {
            self.engine.keep_long_values_apart();
        }
        self.engine.write_restore(pairs)
    }

    fn finish_restore(&mut self, applied: LogId) -> Result<(), RestoreFailure> {
        self.restoring.take().unwrap_or_default().finish()?;
        self.scans = Mutex::default();
        self.engine.finish_restore(applied)
    }

    fn abandon_restore(&mut self) {
        self.restoring = None;
        self.engine.abandon_restore();
    }

    fn validate(&self, command: &Bytes) -> Result<ValidationResult, MachineError> {
        Ok(match Command::decode(command) {
            Ok(Command::List(_)) => ValidationResult::Refused(LIST_IN_LOG.to_owned()),
            Ok(_) => ValidationResult::Accepted,
            Err(error) => ValidationResult::Refused(error.to_string()),
        })
    }
}

#[cfg(test)]
mod background_tests;
#[cfg(test)]
mod crash_tests;
#[cfg(test)]
mod damage_tests;
#[cfg(test)]
mod history_tests;
#[cfg(test)]
mod lease_tests;
#[cfg(test)]
mod model_tests;
#[cfg(test)]
mod page_tests;
#[cfg(test)]
mod retention_tests;
#[cfg(test)]
mod scan_tests;
#[cfg(test)]
mod stream_tests;
#[cfg(test)]
mod tests;
#[cfg(test)]
mod torn_write_tests;
