//! The keys of a range at a revision: the present ones, except those that have changed since.

use std::collections::BTreeMap;
use std::iter::empty;
use std::ops::Bound::{Included, Unbounded};

use bytes::Bytes;
use protocol::etcd::KeyRange;
use protocol::etcd::messages::KeyValue;

use super::Effort;
use crate::kv::batch::{Batch, Stop, of_users};
use crate::kv::outlines::Outline;
use crate::kv::own::PageId;
use crate::kv::ranges::end_of;
use crate::kv::reader::{Span, Values};
use crate::kv::walk::merged;
use crate::kv::{own, stored};
use crate::machine::MachineError;

/// Memory for a changed key, besides its bytes.
const CHANGED_BYTES: usize = 100;

/// Where the pair of a key is.
pub(super) enum Found {
    /// Its stored value, or the stub of that.
    Present(Bytes),
    /// In a page, before the first change of the key after the revision.
    Page,
}

impl Found {
    pub(super) fn read_bytes(&self) -> usize {
        if let Self::Present(stored) = self { stored.len() } else { 0 }
    }
}

type Keys<V> = Box<dyn Iterator<Item = Result<(Bytes, V), MachineError>>>;

pub(super) struct Past {
    pub(super) keys: KeyRange,
    pub(super) revision: i64,
    /// `None`: the key did not exist.
    changed: BTreeMap<Bytes, Option<PageId>>,
    /// The first page whose changes are not known yet.
    unread: Option<PageId>,
}

impl Past {
    /// 0 is the present revision.
    pub(super) fn new(batch: &Batch<'_>, keys: KeyRange, revision: i64) -> Result<Self, Stop> {
        let mut is_past = batch.is_past(revision)?;
        let revision = if is_past { revision } else { batch.revision() };
        if is_past && keys.end.is_empty() {
            is_past = batch.get(&keys.start)?.is_none_or(|it| it.index.cast_signed() > revision);
        }
        let unread = is_past.then(|| PageId::first_with(revision + 1));
        Ok(Self { keys, revision, changed: BTreeMap::new(), unread })
    }

    /// Looks for changed keys. Returns whether all are known.
    pub(super) fn learn(&mut self, batch: &Batch<'_>, effort: &mut Effort) -> Result<bool, Stop> {
        for sheet in self.unread.take().into_iter().flat_map(|from| batch.sheets(from)) {
            let sheet = sheet?;
            let id = sheet.id();
            if effort.is_step_over() {
                self.unread = Some(id);
                return Ok(false);
            }
            let (outline, read_bytes) = sheet.into_outline()?;
            effort.read(read_bytes);
            for change in Outline::decode(id, &outline)?.changes(&self.keys, self.revision + 1) {
                if !self.changed.contains_key(change.key) {
                    self.changed
                        .insert(Bytes::copy_from_slice(change.key), change.had_pair.then_some(id));
                    effort.kept_bytes += change.key.len() + CHANGED_BYTES;
                }
            }
            effort.check()?;
            if self.keys.end.is_empty() && !self.changed.is_empty() {
                break;
            }
        }
        Ok(true)
    }

    /// Returns the keys from this one on. It reads no long value.
    pub(super) fn keys_from(
        &self,
        batch: &Batch<'_>,
        first: &Bytes,
    ) -> impl Iterator<Item = Result<(Bytes, Found), MachineError>> {
        let present: Keys<Bytes> = if !self.keys.end.is_empty() {
            let span = Span { from: Included(first), before: end_of(&self.keys) };
            let [low, high] = of_users(span)
                .map(|it| (!it.is_empty()).then(|| batch.engine.pairs(it, Values::Short)));
            Box::new(low.into_iter().chain(high).flatten())
        } else if first.starts_with(own::PREFIX) {
            Box::new(empty())
        } else {
            let found = batch.engine.value(first).transpose();
            Box::new(found.map(|value| Ok((first.clone(), value?))).into_iter())
        };
        let changed = self.changed.range((Included(first.clone()), Unbounded));
        merged(
            present.map(|pair| pair.map(|(key, stored)| (key, Found::Present(stored)))),
            changed.map(|(key, page)| (key.clone(), page.map(|_| Found::Page))),
        )
    }

    /// Returns a pair that may lack its value, and the length of that value.
    pub(super) fn short_pair(
        &self,
        batch: &Batch<'_>,
        (key, found): (Bytes, Found),
        effort: &mut Effort,
    ) -> Result<(KeyValue, usize), MachineError> {
        match found {
            Found::Present(stored) => {
                stored::decode_short(stored).map(|(record, bytes)| (record.into_pair(key), bytes))
            }
            Found::Page => {
                let pair = self.pair(batch, key, effort)?;
                // A slice would keep the whole page in memory.
                let value = Bytes::copy_from_slice(&pair.value);
                let bytes = value.len();
                Ok((KeyValue { value, ..pair }, bytes))
            }
        }
    }

    /// Returns the pair of a key that existed.
    pub(super) fn pair(
        &self,
        batch: &Batch<'_>,
        key: Bytes,
        effort: &mut Effort,
    ) -> Result<KeyValue, MachineError> {
        let missing = || own::damaged("a pair or its page is missing");
        let Some(Some(id)) = self.changed.get(&key) else {
            let record = batch.get(&key)?.ok_or_else(missing)?;
            effort.read(record.value.len());
            return Ok(record.into_pair(key));
        };
        let page = batch.page_at(*id)?.ok_or_else(missing)?;
        effort.read(page.events.len());
        let only = KeyRange::of_key(key.clone());
        let event = page.changes(&only, self.revision + 1).next().transpose()?;
        Ok(KeyValue { key, ..event.and_then(|event| event.prev_kv).ok_or_else(missing)? })
    }
}
