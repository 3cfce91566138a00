//! Checks at startup that the log continues from the newest snapshot, before the node talks to its
//! peers.
//!
//! After a crash, the log may end before a received snapshot, because the two are not written
//! together. But there is never a gap after the newest snapshot: an entry is deleted only when a
//! durable snapshot contains it.

use crate::consensus::{Index, LogId, Restored, SnapshotMeta, Term};
use crate::wal::REPLACE_NODE;

/// Log and snapshot as the node starts with them.
#[derive(Clone, Debug)]
pub struct Joined {
    /// Combined state of log and snapshot.
    pub restored: Restored,
    /// Set if the log ends before the snapshot or contradicts it. Compact the log to this snapshot
    /// before you append to it ([`Wal::compact`](crate::wal::Wal::compact)). The snapshot contains
    /// all committed entries.
    pub replace_log: Option<SnapshotMeta>,
}

/// Log and snapshot do not fit together.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum LogSnapshotMismatch {
    /// Entries between snapshot and log are missing.
    #[error(
        "entries are missing: the log begins after entry {base}, and {}. Without them this node \
         must not vote. Check the disk. {REPLACE_NODE}",
        .snapshot.map_or("there is no complete snapshot".to_owned(), |at| {
            format!("the newest complete snapshot ends at entry {at}")
        })
    )]
    Gap {
        /// The log begins after this entry.
        base: Index,
        /// Last entry of the newest complete snapshot, if there is one.
        snapshot: Option<Index>,
    },
    /// Log and snapshot have different entries at a committed index.
    #[error(
        "entry {} has term {} in the newest snapshot, but term {} in the log, where it is \
         committed. They come from different nodes or clusters: perhaps a file was copied by \
         mistake. This node must not vote. {REPLACE_NODE}",
        .snapshot.index, .snapshot.term, .found
    )]
    Contradiction {
        /// Last entry of the snapshot.
        snapshot: LogId,
        /// Term of the same index in the log.
        found: Term,
    },
}

/// Combines the log with the newest complete snapshot.
///
/// # Errors
/// [`LogSnapshotMismatch`]: the node must not start.
pub fn join(log: Restored, snapshot: Option<SnapshotMeta>) -> Result<Joined, LogSnapshotMismatch> {
    let base = log.base.as_ref().map_or(Index(0), |base| base.last.index);
    let newest = snapshot.as_ref().map(|meta| meta.last);
    let Some(meta) = snapshot.filter(|meta| meta.last.index >= base) else {
        if base == Index(0) {
            return Ok(Joined { restored: log, replace_log: None });
        }
        return Err(LogSnapshotMismatch::Gap { base, snapshot: newest.map(|last| last.index) });
    };
    match term_at(&log, meta.last.index) {
        Some(term) if term == meta.last.term => {
            let restored = Restored { snapshot: Some(meta), ..log };
            Ok(Joined { restored, replace_log: None })
        }
        Some(found) if meta.last.index <= log.commit_index.max(base) => {
            Err(LogSnapshotMismatch::Contradiction { snapshot: meta.last, found })
        }
        Some(_) | None => Ok(replaced(&log, meta)),
    }
}

/// Replaces the log by the snapshot; term and vote stay.
fn replaced(log: &Restored, meta: SnapshotMeta) -> Joined {
    let restored = Restored {
        hard_state: log.hard_state,
        base: Some(meta.clone()),
        snapshot: Some(meta.clone()),
        last: meta.last,
        commit_index: meta.last.index,
        ..Restored::default()
    };
    Joined { restored, replace_log: Some(meta) }
}

/// Returns the term of an entry in the log, or of the last compacted entry.
fn term_at(log: &Restored, index: Index) -> Option<Term> {
    let base = log.base.as_ref().map_or(LogId::default(), |base| base.last);
    if index == base.index {
        return Some(base.term);
    }
    if index > log.last.index {
        return None;
    }
    let run = log.terms.partition_point(|(first, _)| *first <= index).checked_sub(1)?;
    Some(log.terms[run].1)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::consensus::{HardState, Membership, NodeId};

    fn id(index: u64, term: u64) -> LogId {
        LogId::new(Term(term), Index(index))
    }

    fn meta(index: u64, term: u64) -> SnapshotMeta {
        let membership = Membership { voters: [NodeId(index)].into(), ..Membership::default() };
        SnapshotMeta { last: id(index, term), membership, membership_index: Index(1) }
    }

    /// Entries up to 9: term 2 up to 5, then term 3. Entries up to 6 are known to be committed.
    fn log(base: Option<SnapshotMeta>) -> Restored {
        let first = base.as_ref().map_or(Index(1), |base| base.last.index.next());
        Restored {
            hard_state: HardState { term: Term(4), vote: Some(NodeId(7)) },
            base,
            terms: vec![(first, Term(2)), (Index(6), Term(3))],
            last: id(9, 3),
            commit_index: Index(6),
            ..Restored::default()
        }
    }

    #[test]
    fn log_with_last_snapshot_entry_is_kept() {
        for base in [None, Some(meta(3, 2))] {
            for snapshot in [meta(3, 2), meta(5, 2), meta(6, 3), meta(9, 3)] {
                let Joined { restored, replace_log } =
                    join(log(base.clone()), Some(snapshot.clone())).unwrap();
                assert_eq!(replace_log, None, "{snapshot:?}");
                assert_eq!((restored.base, restored.snapshot), (base.clone(), Some(snapshot)));
                assert_eq!((restored.last, restored.terms.len()), (id(9, 3), 2));
            }
        }
        let whole = join(log(None), None).unwrap();
        assert_eq!((whole.restored.snapshot, whole.replace_log), (None, None));
    }

    #[test]
    fn log_behind_the_snapshot_is_replaced() {
        for base in [None, Some(meta(3, 2))] {
            // Entries 7 to 9 of the log were never committed.
            for snapshot in [meta(10, 3), meta(40, 5), meta(8, 4)] {
                let Joined { restored, replace_log } =
                    join(log(base.clone()), Some(snapshot.clone())).unwrap();
                assert_eq!(replace_log, Some(snapshot.clone()));
                assert_eq!(restored.base, Some(snapshot.clone()));
                assert_eq!((restored.last, &restored.terms[..]), (snapshot.last, &[][..]));
                assert_eq!(restored.commit_index, snapshot.last.index);
                assert_eq!(restored.hard_state, log(None).hard_state, "the vote stays");
            }
        }
    }

    #[test]
    fn gap_between_snapshot_and_log_is_refused() {
        for (snapshot, text) in [
            (None, "after entry 3, and there is no complete snapshot"),
            (Some(meta(2, 2)), "after entry 3, and the newest complete snapshot ends at entry 2"),
        ] {
            let error = join(log(Some(meta(3, 2))), snapshot).unwrap_err();
            assert!(error.to_string().contains(text), "{error}");
        }
        join(log(Some(meta(3, 2))), Some(meta(3, 2))).unwrap();
        join(log(None), Some(meta(2, 2))).unwrap();
    }

    #[test]
    fn snapshot_contradicting_committed_entry_is_refused() {
        for (base, snapshot) in
            [(None, meta(6, 4)), (None, meta(2, 1)), (Some(meta(3, 2)), meta(3, 1))]
        {
            let expected = snapshot.last;
            match join(log(base), Some(snapshot)) {
                Err(LogSnapshotMismatch::Contradiction { snapshot, .. }) => {
                    assert_eq!(snapshot, expected);
                }
                other => panic!("{other:?}"),
            }
        }
    }
}
