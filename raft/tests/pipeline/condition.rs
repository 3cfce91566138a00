//! What the first stage concludes from greetings, and from the progress of its log.

use raft::consensus::{Config, Index, LogId, NodeId, Term};
use raft::membership::starts::{Proof, Start, Testimony};
use raft::peer::peer_contract::{Greeting, Majority};
use raft::pipeline::digest_entries::{Condition, EntriesEvent};

use super::entries::{ask, stage, submission, time_of};
use super::fixture::{Trio, greet};
use crate::support::membership;

fn leader_of_three(tick_ms: u64) -> Trio {
    let mut voters = membership(&[1, 2, 3], &[]);
    voters.nodes.get_mut(&NodeId(3)).unwrap().name.clear();
    let mut trio = Trio::of(stage(1 << 20).with_tick_ms(tick_ms), voters);
    assert_eq!(pass(&mut trio, 200, Index(u64::MAX)).failure, None);
    trio
}

/// Runs a number of ticks. The peers greet and answer, but store entries only up to `stored`.
fn pass(trio: &mut Trio, ticks: usize, stored: Index) -> Condition {
    trio.stored = stored;
    for _ in 0..ticks {
        trio.pass(1);
        trio.tell(greet(2, Greeting::default()));
        trio.tell(greet(3, Greeting::default()));
    }
    ask(&mut trio.stage, EntriesEvent::Condition)
}

#[test]
fn leader_whose_followers_answer_but_store_nothing_is_not_ready() {
    let mut trio = leader_of_three(10);
    let stored = trio.stage.raft().last().index;
    let (write, _answer) = submission("x".into());
    trio.stored = stored;
    trio.tell(write);

    let failure = pass(&mut trio, 110, stored).failure.unwrap();
    assert_eq!(trio.stage.raft().leader(), Some(NodeId(1)), "reads still work");
    assert!(failure.ends_with("missing: 0000000000000003, n2"), "{failure}");
    assert_eq!(pass(&mut trio, 10, Index(u64::MAX)).failure, None);
}

#[test]
fn stray_copy_of_a_peer_cannot_accuse_this_node() {
    let mut trio = leader_of_three(10);
    let acknowledged = LogId::new(Term(9), Index(99));
    let about_you = Testimony { acknowledged, ..Testimony::default() };
    for (boot, expected) in [(1, None), (0, Some(Proof::LostEntry(acknowledged)))] {
        let start = Start { boot, number: 0 };
        trio.tell(greet(2, Greeting { start, about_you, ..Greeting::default() }));
        assert_eq!(pass(&mut trio, 0, Index(0)).refusal, expected);
    }
}

#[test]
fn stamps_do_not_decrease_when_clocks_are_read_within_a_batch() {
    let mut trio = leader_of_three(1);
    let mut events = Vec::new();
    for clock_ms in [90_020, 90_000] {
        events.extend([2, 3].map(|peer| greet(peer, Greeting { clock_ms, ..Greeting::default() })));
        events.push(submission("x".into()).0);
    }
    let entries = trio.stage.handle(&mut events, 1_000).persist.remove(0).append;
    let stamps = [0, 1].map(|at| time_of(&entries[at]));
    assert!(90_000 < stamps[0] && stamps[0] <= stamps[1], "{stamps:?}");
}

/// Found by the simulator: a follower with a broken state machine still named a leader that had resigned.
#[test]
fn refused_node_does_not_start_over_on_the_word_of_a_slow_follower() {
    let mut trio = leader_of_three(10);
    let acknowledged = LogId::new(Term(9), Index(99));
    let about_you = Testimony { acknowledged, ..Testimony::default() };
    let majority = Majority { leader: Some(NodeId(3)), ..Majority::default() };
    let greeting = Greeting { about_you, majority, ..Greeting::default() };
    let may_start_over_after = |ticks| {
        trio.pass(ticks);
        trio.tell(greet(2, greeting.clone()));
        ask(&mut trio.stage, EntriesEvent::Condition).may_start_over
    };

    // The leader resigns within two of the shortest timeouts, and such a follower notices within two of the longest.
    let Config { election_ticks_min, election_ticks_max, .. } = Config::new(NodeId(1), 1);
    let last_word = 2 * (election_ticks_min + election_ticks_max);
    assert_eq!([0, last_word - 1, 1].map(may_start_over_after), [false, false, true]);
}
