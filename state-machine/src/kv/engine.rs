//! Storage interface of the key-value state machine.

use std::collections::BTreeMap;
use std::ops::Bound;

use bytes::Bytes;

use super::reader::{Reader, Span, Values};
use crate::machine::{LogId, MachineError, RestoreFailure};

/// New values by key; `None` removes the key. Each value has its own buffer.
pub type Changes = BTreeMap<Bytes, Option<Bytes>>;

/// A key and its value.
pub type Pair = (Bytes, Bytes);

/// Iterator over a pinned state, in ascending key order.
pub type Pairs = Box<dyn Iterator<Item = Result<Pair, MachineError>> + Send>;

/// An ordered map of bytes that also stores the applied log id. After an error, the engine must not
/// be used again.
pub trait Engine: Send + 'static {
    /// Log id of the last entry whose changes are included.
    fn applied(&self) -> LogId;

    /// Index of the last entry that survives a power failure; 0 in memory.
    fn durable_index(&self) -> u64;

    /// Returns whether the data survives a restart.
    fn is_durable(&self) -> bool {
        self.durable_index() > 0
    }

    /// Returns the value of a key.
    ///
    /// # Errors
    /// The engine is broken.
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, MachineError>;

    /// Writes the changes and the applied log id, atomically. They may be lost in a crash before
    /// the next sync.
    ///
    /// # Errors
    /// The engine is broken. After a restart, it contains all changes up to some write, and the
    /// applied log id of that write.
    fn write(&mut self, changes: Changes, applied: LogId) -> Result<(), MachineError>;

    /// Makes all writes durable.
    ///
    /// # Errors
    /// The engine is broken.
    fn sync(&mut self) -> Result<(), MachineError>;

    /// Like [`Engine::sync`], but it may end in the background.
    ///
    /// # Errors
    /// The engine is broken.
    fn begin_sync(&mut self) -> Result<(), MachineError> {
        self.sync()
    }

    /// Continues the work in the background. Returns whether there is more.
    ///
    /// # Errors
    /// That work has failed. The engine is broken.
    fn poll(&mut self) -> Result<bool, MachineError> {
        Ok(false)
    }

    /// Returns whether a small write needs not wait for the disk.
    fn has_room(&self) -> bool {
        false
    }

    /// Returns whether any iterator ends within some ten milliseconds, also over deleted keys.
    fn is_small(&self) -> bool {
        false
    }

    /// Returns an iterator over the present state, which stays pinned. It starts at `from`.
    fn pairs_from(&self, from: Bound<&[u8]>) -> Pairs;

    /// Like [`Engine::pairs_from`], but it does no work beyond the span, which is not empty.
    #[doc(hidden)]
    fn pairs_in(&self, span: Span<'_>, values: Values) -> Pairs {
        let (before, _) = (span.before.map(Bytes::copy_from_slice), values);
        let is_inside = move |key: &Bytes| before.as_ref().is_none_or(|before| key < before);
        let pairs = self.pairs_from(span.from);
        Box::new(pairs.take_while(move |pair| pair.as_ref().map_or(true, |it| is_inside(&it.0))))
    }

    /// Returns the present state, for many reads. Without it, they need a copy.
    #[doc(hidden)]
    fn pin(&self) -> Option<Box<dyn Reader>> {
        None
    }

    /// Allows a format in which [`Values::Short`] reads less. It needs level 7.
    #[doc(hidden)]
    fn keep_long_values_apart(&mut self) {}

    /// Starts a restore beside the present state. Discards an earlier restore.
    ///
    /// # Errors
    /// [`RestoreFailure`]. The present state does not change, unless the engine is broken.
    fn begin_restore(&mut self) -> Result<(), RestoreFailure>;

    /// Adds pairs to the restore. Keys must be in ascending order over all calls.
    ///
    /// # Errors
    /// See [`Engine::begin_restore`].
    fn write_restore(&mut self, pairs: Vec<Pair>) -> Result<(), RestoreFailure>;

    /// Replaces the present state by the restored one, atomically and durably.
    ///
    /// # Errors
    /// [`RestoreFailure`]. After a restart, either the old or the new state is in use.
    fn finish_restore(&mut self, applied: LogId) -> Result<(), RestoreFailure>;

    /// Discards a restore in progress, if there is one.
    fn abandon_restore(&mut self);
}
