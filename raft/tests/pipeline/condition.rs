//! The first stage says whether writes are committed, not whether peers answer.

use raft::consensus::{
    AppendOutcome, AppendResponse, Envelope, Index, Message, NodeId, VoteResponse,
};
use raft::pipeline::digest_entries::{Condition, DigestEntries, EntriesEvent};
use tokio::sync::oneshot;

use crate::pipeline::entries::{membership, settle, stage, submission};

/// Runs a number of ticks. The peers answer everything, but store entries only up to `stored`.
fn run(stage: &mut DigestEntries, ticks: usize, stored: Index) -> Condition {
    let answer = |Envelope { from, to, term, token, body }| {
        let grant = |asked_term| VoteResponse { asked_term, granted: true };
        let body = if let Message::Append(request) = body {
            let end = request.entries.last().map_or(request.prev, |entry| entry.id);
            let outcome = AppendOutcome::Accepted { match_index: end.index.min(stored) };
            Message::AppendResponse(AppendResponse { outcome, read_seq: 0, applied: None })
        } else if let Message::PreVote(_) = body {
            Message::PreVoteResponse(grant(term.next()))
        } else {
            Message::VoteResponse(grant(term))
        };
        EntriesEvent::PeerMessage(Envelope { from: to, to: from, term, token, body })
    };
    let mut events = Vec::new();
    for _ in 0..ticks {
        events.push(EntriesEvent::Tick);
        events = settle(stage, events).send.into_iter().map(answer).collect();
    }
    let (reply, mut condition) = oneshot::channel();
    settle(stage, vec![EntriesEvent::Condition(reply)]);
    condition.try_recv().unwrap()
}

#[test]
fn leader_whose_followers_answer_but_store_nothing_is_not_ready() {
    let mut stage = stage(1 << 20).with_tick_ms(10);
    settle(&mut stage, vec![EntriesEvent::Bootstrap(membership(&[1, 2, 3].map(NodeId), &[]))]);
    assert_eq!(run(&mut stage, 300, Index(u64::MAX)).failure, None);
    let stored = stage.raft().last().index;
    let (write, _answer) = submission("x".into());
    settle(&mut stage, vec![write]);

    let failure = run(&mut stage, 110, stored).failure.unwrap();
    assert_eq!(stage.raft().leader(), Some(NodeId(1)), "reads still work");
    assert!(failure.ends_with("missing: 0000000000000002, 0000000000000003"), "{failure}");
    assert_eq!(run(&mut stage, 10, Index(u64::MAX)).failure, None);
}
