//! What the pipeline does once for many entries, and the memory that it gives back.

use bytes::Bytes;
use protocol::machine::CommandResult;
use raft::consensus::{Entry, Index, LogId, NodeId, Payload, Term};
use raft::pipeline::digest_entries::{DigestEntries, EntriesEvent};

use super::entries::{append, leader_with_machine, pass, settle, stage, submission};
use super::fixture::{batch_applied, tell};

fn taken(stage: &mut DigestEntries) -> usize {
    stage.run_second_stage(&mut Vec::new(), true).taken.len()
}

/// Gives a follower this many committed entries.
fn receive(stage: &mut DigestEntries, count: u64) {
    let (prev, term) = (stage.raft().last(), Term(1));
    let entry = |n| Entry { id: LogId::new(term, Index(prev.index.0 + n)), payload: Payload::Noop };
    let entries = (1..=count).map(entry).collect();
    let message = append((NodeId(2), term), prev, entries, Index(prev.index.0 + count));
    settle(stage, vec![EntriesEvent::PeerMessage(message)]);
}

#[test]
fn follower_applies_once_a_tick_unless_many_entries_wait() {
    let follower = &mut stage(1 << 20);
    for (ticks, entries, expected) in [(0, 1, 1), (0, 2, 0), (0, 3, 0), (1, 0, 5), (0, 300, 300)] {
        pass(follower, ticks);
        receive(follower, entries);
        assert_eq!(taken(follower), expected, "{ticks} ticks, {entries} entries");
    }
}

#[test]
fn leader_applies_at_once_and_frees_the_entries_that_are_applied() {
    let leader = &mut leader_with_machine();
    taken(leader);
    let first = leader.raft().last().index.next();
    let is_cached =
        |stage: &DigestEntries| !stage.raft().cached_entries(first, first, 0).is_empty();
    for _ in 0..3 {
        settle(leader, vec![submission(vec![0; 1 << 20].into()).0]);
        assert_eq!(taken(leader), 1);
    }
    assert!(is_cached(leader), "the state machine may restart and need it");
    let results = vec![CommandResult::Done(Bytes::new())];
    tell(leader, Some(batch_applied(results)));
    pass(leader, 1);
    assert!(!is_cached(leader));
}
