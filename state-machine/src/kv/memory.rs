//! The [`Engine`] in memory. Nothing survives a restart.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;

use bytes::Bytes;

use super::engine::{Changes, Engine, Pair, Pairs};
use super::reader::{Reader, Span, Values};
use super::walk::SharedIter;
use crate::machine::{LogId, MachineError, RestoreFailure};

/// A map in memory. Pinned states share it; the next write then copies it.
#[derive(Debug, Default)]
pub struct MemoryEngine {
    pairs: Arc<BTreeMap<Bytes, Bytes>>,
    applied: LogId,
    restoring: Option<BTreeMap<Bytes, Bytes>>,
    /// Size of the values in the largest write.
    #[cfg(test)]
    pub(super) max_write_bytes: usize,
}

impl MemoryEngine {
    /// Creates an empty map.
    pub fn new() -> MemoryEngine {
        MemoryEngine::default()
    }

    /// Copies the state of another engine.
    pub(super) fn copy_of(engine: &impl Engine) -> Result<MemoryEngine, MachineError> {
        let pairs = Arc::new(engine.pairs_from(Bound::Unbounded).collect::<Result<_, _>>()?);
        Ok(MemoryEngine { pairs, applied: engine.applied(), ..MemoryEngine::default() })
    }
}

impl Engine for MemoryEngine {
    fn applied(&self) -> LogId {
        self.applied
    }

    fn durable_index(&self) -> u64 {
        0
    }

    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, MachineError> {
        Ok(self.pairs.get(key).cloned())
    }

    fn write(&mut self, changes: Changes, applied: LogId) -> Result<(), MachineError> {
        #[cfg(test)]
        {
            let bytes = changes.values().flatten().map(Bytes::len).sum();
            self.max_write_bytes = self.max_write_bytes.max(bytes);
        }
        let pairs = Arc::make_mut(&mut self.pairs);
        for (key, change) in changes {
            match change {
                // Copied, because a slice would keep the whole batch in memory.
                Some(value) => drop(pairs.insert(Bytes::copy_from_slice(&key), value)),
                None => {
                    pairs.remove(&key);
                }
            }
        }
        self.applied = applied;
        Ok(())
    }

    fn sync(&mut self) -> Result<(), MachineError> {
        Ok(())
    }

    fn pairs_from(&self, from: Bound<&[u8]>) -> Pairs {
        self.pairs_in(Span { from, before: None }, Values::All)
    }

    fn pairs_in(&self, span: Span<'_>, _: Values) -> Pairs {
        Box::new(SharedIter::new(Arc::clone(&self.pairs), span).map(Ok))
    }

    fn pin(&self) -> Option<Box<dyn Reader>> {
        let (pairs, applied) = (Arc::clone(&self.pairs), self.applied);
        Some(Box::new(MemoryEngine { pairs, applied, ..MemoryEngine::default() }))
    }

    fn begin_restore(&mut self) -> Result<(), RestoreFailure> {
        self.restoring = Some(BTreeMap::new());
        Ok(())
    }

    fn write_restore(&mut self, pairs: Vec<Pair>) -> Result<(), RestoreFailure> {
        self.restoring.get_or_insert_default().extend(pairs);
        Ok(())
    }

    fn finish_restore(&mut self, applied: LogId) -> Result<(), RestoreFailure> {
        self.pairs = Arc::new(self.restoring.take().unwrap_or_default());
        self.applied = applied;
        Ok(())
    }

    fn abandon_restore(&mut self) {
        self.restoring = None;
    }
}
