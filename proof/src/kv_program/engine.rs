//! Stores the plans in the same atomic write as the commands. So they are in snapshots and digests,
//! and a durable program finds both at the same index.

use std::ops::Bound;
use std::sync::mpsc::Receiver;

use bytes::Bytes;
use state_machine::kv::{Changes, Engine, Pair, Pairs};
use state_machine::machine::{LogId, MachineError, RestoreFailure};

use super::plans::KEY;

/// The store expects the index of the last change before each value. No client asks for this one.
const INDEX: [u8; 8] = 1_u64.to_le_bytes();

/// Passes all calls on. The next write also has the value of [`KEY`] that was received last.
#[derive(Debug)]
pub(super) struct WithPlans<E>(pub(super) E, pub(super) Receiver<Vec<u8>>);

impl<E: Engine> Engine for WithPlans<E> {
    fn write(&mut self, mut changes: Changes, applied: LogId) -> Result<(), MachineError> {
        if let Some(plans) = self.1.try_iter().last() {
            changes.insert(KEY.into(), Some([&INDEX[..], &plans].concat().into()));
        }
        self.0.write(changes, applied)
    }

    fn applied(&self) -> LogId {
        self.0.applied()
    }

    fn durable_index(&self) -> u64 {
        self.0.durable_index()
    }

    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, MachineError> {
        self.0.get(key)
    }

    fn sync(&mut self) -> Result<(), MachineError> {
        self.0.sync()
    }

    fn pairs_from(&self, from: Bound<&[u8]>) -> Pairs {
        self.0.pairs_from(from)
    }

    fn begin_restore(&mut self) -> Result<(), RestoreFailure> {
        self.0.begin_restore()
    }

    fn write_restore(&mut self, pairs: Vec<Pair>) -> Result<(), RestoreFailure> {
        self.0.write_restore(pairs)
    }

    fn finish_restore(&mut self, applied: LogId) -> Result<(), RestoreFailure> {
        self.0.finish_restore(applied)
    }

    fn abandon_restore(&mut self) {
        self.0.abandon_restore();
    }
}
