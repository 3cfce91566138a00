//! A pinned state of the engine, for many reads.

use bytes::Bytes;

use super::overlay::Overlay;
use super::store::{Snapshot, Store};
use crate::kv::engine::Pairs;
use crate::kv::reader::{Reader, Span, Values};
use crate::machine::MachineError;

pub(super) struct View {
    index: u64,
    /// The changes that the snapshot may lack, the older ones first.
    layers: Vec<Overlay>,
    snapshot: Snapshot,
    first_memtables_bytes: u64,
    store: Store,
}

impl View {
    pub(super) fn new(index: u64, layers: Vec<Overlay>, store: &Store) -> Self {
        let (snapshot, first_memtables_bytes) =
            (store.snapshot(Span::ALL), store.memtables_bytes());
        Self { index, layers, snapshot, first_memtables_bytes, store: store.clone() }
    }
}

impl Reader for View {
    fn index(&self) -> u64 {
        self.index
    }

    fn value(&self, key: &[u8]) -> Result<Option<Bytes>, MachineError> {
        match self.layers.iter().rev().find_map(|layer| layer.get(key)) {
            Some(change) => Ok(change.clone()),
            None => self.store.get(key, self.snapshot.at()),
        }
    }

    fn pairs(&self, span: Span<'_>, values: Values) -> Pairs {
        let stored = self.store.pairs_at(&self.snapshot, span, values);
        self.layers.iter().fold(stored, |older, layer| layer.merge(older, span))
    }

    fn burden_bytes(&self) -> u64 {
        self.store.memtables_bytes().saturating_sub(self.first_memtables_bytes)
    }
}
