//! Writes a large batch directly as a table, so that the disk gets it only once.
//!
//! It would fill a memtable by itself, so fjall would write the table right after the journal. The
//! files are the same as then, and a start skips what the journal has up to the newest table.
//!
//! fjall's ingestion cannot do this. It gives all large values the same sequence number, and a merge of
//! their files could then take an old value of a key for the new one.

use fjall::{Database, Keyspace};
use lsm_tree::{AbstractTree, InternalValue, ValueType};

use super::merging::NEW_TABLES;

/// From this number of new tables on, fjall slows writes down.
const SLOWING_TABLES: usize = 20;

/// Keys with their new values; `None` removes one.
pub(super) type Items = Vec<(Vec<u8>, Option<bytes::Bytes>)>;

/// Whether a batch may go this way now. Only the other way makes fjall delete merged files, and wait for a merge.
pub(super) fn is_allowed(keyspace: &Keyspace) -> bool {
    let tables = keyspace.tree.l0_run_count();
    tables + 1 != usize::from(NEW_TABLES) && tables < SLOWING_TABLES
}

/// The batch is durable afterwards, and so are those before it. Each key must be there once, and
/// nobody else may write meanwhile.
pub(super) fn write(
    database: &Database,
    keyspace: &Keyspace,
    mut items: Items,
) -> fjall::Result<()> {
    let tree = &keyspace.tree;
    // Reads look into memtables first, so they must be empty.
    keyspace.rotate_memtable()?;
    let unused_below = database.supervisor.snapshot_tracker.get_seqno_safe_to_gc();
    let only_flush = tree.get_flush_lock();
    tree.flush(&only_flush, unused_below)?;
    items.sort_by(|(first, _), (second, _)| first.cmp(second));
    let number = database.supervisor.seqno.next();
    let items = items.into_iter().map(|(key, value)| {
        Ok(match value {
            Some(value) => InternalValue::from_components(key, value, number, ValueType::Value),
            None => InternalValue::new_tombstone(key, number),
        })
    });
    if let Some((tables, values)) = tree.flush_to_tables(items)? {
        tree.register_tables(&tables, values.as_deref(), None, &[], unused_below)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use bytes::Bytes;
    use lsm_tree::SeqNo;

    use super::super::store::Store;
    use crate::kv::engine::Changes;
    use crate::kv::reader::{Span, Values};
    use crate::machine::LogId;

    /// The journal has older values of the same keys, which a start must not bring back.
    #[test]
    fn large_and_small_batches_keep_their_order_over_restarts_and_merges() {
        let directory = tempfile::tempdir().unwrap();
        let mut model = BTreeMap::new();
        let mut store = Store::open(directory.path(), 1).unwrap();
        for index in 1..=70_u8 {
            let (keys, bytes) = if index % 7 < 4 { (30, 110_000) } else { (5, 10) };
            let change = |number: usize| {
                let key = (usize::from(index) * 13 + number * 7) % 80;
                (Bytes::from(key.to_string()), (number != 3).then(|| vec![index; bytes].into()))
            };
            let changes: Changes = (0..keys).map(change).collect();
            store.write(&changes, LogId { term: 1, index: index.into() }).unwrap();
            model.extend(changes);
            if index % 5 == 0 {
                drop(store);
                store = Store::open(directory.path(), 1).unwrap();
            }
            assert_eq!(store.position.applied.index, u64::from(index));
            let is_right =
                |(key, value): (&Bytes, &_)| store.get(key, SeqNo::MAX).unwrap() == *value;
            assert!(model.iter().all(is_right), "a key differs after batch {index}");
        }
        let pairs = model.into_iter().filter_map(|(key, value)| Some((key, value?)));
        assert!(store.pairs(Span::ALL, Values::All).map(Result::unwrap).eq(pairs));
    }

    #[test]
    fn large_batch_is_not_in_the_journal() {
        let directory = tempfile::tempdir().unwrap();
        let mut store = Store::open(directory.path(), 1).unwrap();
        let changes = [("key".into(), Some(vec![7; 3 << 20].into()))].into();
        store.write(&changes, LogId { term: 1, index: 1 }).unwrap();
        let journal = store.path.join("0.jnl");
        drop(store);
        assert!(!std::fs::read(journal).unwrap().windows(64).take(1 << 20).any(|it| it == [7; 64]));
        assert_eq!(
            Store::open(directory.path(), 1).unwrap().get(b"key", SeqNo::MAX).unwrap(),
            changes[&b"key"[..]]
        );
    }
}
