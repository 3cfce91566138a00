//! Executes `LIST` on an engine.

use std::ops::Bound;

use bytes::Bytes;
use protocol::etcd::KeyRange;
use protocol::kv::list::{ListEncoder, MAX_LIST_PAIRS, Range};

use super::batch::Batch;
use super::engine::Engine;
use super::ranges::end_of;
use super::reader::Span;
use super::stored::Record;
use crate::machine::MachineError;

/// Maximum bytes read for one answer (8 MiB). A list of keys reads the values, too.
const MAX_READ_BYTES: usize = 8 << 20;

/// Returns the encoded answer.
pub(super) fn read<E: Engine>(engine: &E, range: &Range) -> Result<Bytes, MachineError> {
    let limit = range.limit.clamp(1, MAX_LIST_PAIRS);
    let from = if range.after < range.prefix {
        Bound::Included(&range.prefix)
    } else if range.after.is_empty() {
        Bound::Unbounded
    } else {
        Bound::Excluded(&range.after)
    };
    let mut answer = ListEncoder::new(range.keys_only);
    let (mut count, mut read_bytes) = (0, 0);
    let keys = KeyRange::of_prefix(range.prefix.clone());
    let span = Span { from: from.map(|key| &key[..]), before: end_of(&keys) };
    for pair in Batch::new(engine).user_records(span) {
        let (key, Record { index, value, .. }) = pair?;
        read_bytes += key.len() + value.len();
        let is_full = count == limit || (count > 0 && read_bytes > MAX_READ_BYTES);
        if is_full || !answer.push(&key, index, &value) {
            return Ok(answer.finish(true));
        }
        count += 1;
    }
    Ok(answer.finish(false))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::prelude::*;
    use protocol::kv::command::{MAX_KEY_BYTES, MAX_VALUE_BYTES};
    use protocol::kv::list::{KeyValue, List, MAX_LIST_BYTES, decode_list};

    use super::*;
    use crate::kv::{Changes, MemoryEngine, stored};
    use crate::machine::LogId;

    fn engine(pairs: impl IntoIterator<Item = (Bytes, Bytes)>) -> MemoryEngine {
        let changes: Changes =
            pairs.into_iter().map(|(key, value)| (key, Some(stored::encode(1, &value)))).collect();
        let mut engine = MemoryEngine::new();
        engine.write(changes, LogId { term: 1, index: 1 }).unwrap();
        engine
    }

    fn list(engine: &MemoryEngine, range: &Range) -> List {
        let answer = read(engine, range).unwrap();
        let list = decode_list(&answer).unwrap();
        assert!(answer.len() <= MAX_LIST_BYTES || list.pairs.len() == 1);
        list
    }

    #[test]
    fn list_answer_is_bounded_and_can_continue() {
        let large = |key: u8| {
            let mut name = vec![b'k'; MAX_KEY_BYTES];
            name[0] = key;
            (Bytes::from(name), Bytes::from(vec![0; MAX_VALUE_BYTES]))
        };
        let engine = engine((0..12).map(large));
        let mut range = Range::of_prefix(Bytes::new());
        for wanted in 0..12 {
            let List { pairs, more } = list(&engine, &range);
            assert_eq!((pairs.len(), pairs[0].key[0], more), (1, wanted, wanted < 11));
            range.after = pairs[0].key.clone();
        }
        assert_eq!(list(&engine, &range), List { pairs: Vec::new(), more: false });
        let keys = list(&engine, &Range { keys_only: true, ..Range::of_prefix(Bytes::new()) });
        assert_eq!((keys.pairs.len(), keys.more), (5, true), "reading is bounded, too");
    }

    proptest! {
        #[test]
        fn list_pages_equal_the_filtered_map(
            map in prop::collection::btree_map("[ab]{1,4}", "[xy]{0,3}", 0..40),
            prefix in "[ab]{0,2}",
            after in "[ab]{0,3}",
            limit in 0_u32..6,
            keys_only: bool,
        ) {
            let map: BTreeMap<Bytes, Bytes> =
                map.into_iter().map(|(key, value)| (key.into(), value.into())).collect();
            let engine = engine(map.clone());
            let (prefix, after) = (Bytes::from(prefix), Bytes::from(after));
            let wanted: Vec<_> = map
                .iter()
                .filter(|(key, _)| key.starts_with(&prefix) && **key > after)
                .map(|(key, value)| {
                    let value = (!keys_only).then(|| value.clone());
                    KeyValue { key: key.clone(), value, index: 1 }
                })
                .collect();
            let mut range = Range { prefix, after, limit, keys_only };
            let mut got = Vec::new();
            loop {
                let piece = list(&engine, &range);
                prop_assert!(piece.pairs.len() <= limit.max(1) as usize);
                got.extend(piece.pairs);
                if !piece.more {
                    break;
                }
                range.after = got.last().unwrap().key.clone();
            }
            prop_assert_eq!(got, wanted);
        }
    }
}
