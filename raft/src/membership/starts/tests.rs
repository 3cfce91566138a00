//! What proves an old directory or a clone, and what does not.

use super::*;
use crate::consensus::Index;

const PEER: NodeId = NodeId(2);
const LAST: LogId = entry(3, 10);

const fn entry(term: u64, index: u64) -> LogId {
    LogId { term: Term(term), index: Index(index) }
}

fn start(boot: u64) -> Start {
    Start { boot, number: 7 }
}

fn after_boots(boots: impl IntoIterator<Item = u64>) -> Starts {
    let mut remembered = Remembered::default();
    boots.into_iter().for_each(|boot| remembered.begin(start(boot)));
    Starts::new(watch::Sender::new(remembered))
}

/// Returns the connection if the start is accepted.
fn meet(starts: &mut Starts, boot: u64, now_ms: u64) -> Option<CancellationToken> {
    let connection = CancellationToken::new();
    starts
        .meet((PEER, start(boot)), (Opener::Peer, connection.clone()), now_ms)
        .then_some(connection)
}

#[test]
fn node_is_refused_only_on_proof() {
    let met = |start| Testimony { start: Some(start), ..Testimony::default() };
    let had = |acknowledged| Testimony { acknowledged, ..Testimony::default() };
    let twin = |boot| Testimony { twin: Some(start(boot)), ..Testimony::default() };
    for (case, testimony, expected) in [
        ("a peer that knows nothing", Testimony::default(), None),
        ("this start", met(start(7)), None),
        ("starts that the peer has missed", met(start(4)), None),
        ("a start before the list", met(start(2)), None),
        ("a later start", met(start(8)), Some(Proof::OtherStart)),
        ("a copy that counts alike", met(Start { boot: 7, number: 1 }), Some(Proof::OtherStart)),
        ("a copy that was overtaken", met(Start { boot: 5, number: 1 }), Some(Proof::OtherStart)),
        ("the last entry", had(LAST), None),
        ("an entry whose term is unknown", had(entry(0, 9)), None),
        ("an entry that was overwritten", had(entry(2, 9)), Some(Proof::LostEntry(entry(2, 9)))),
        ("a later entry", had(entry(3, 11)), Some(Proof::LostEntry(entry(3, 11)))),
        ("an entry of a later term", had(entry(4, 9)), Some(Proof::LostEntry(entry(4, 9)))),
        ("this start is the second", twin(7), Some(Proof::RunsTwice)),
        ("this start is the first", twin(8), None),
    ] {
        let mut starts = after_boots([4, 5, 7]);
        starts.judge(testimony, LAST, Some(LAST.term));
        assert_eq!(starts.refusal(), expected, "{case}");
        starts.judge(Testimony::default(), LAST, Some(LAST.term));
        assert_eq!(starts.refusal(), expected, "{case}: no other peer can undo it");
    }
}

#[test]
fn restart_ends_only_the_refusal_for_a_missed_upgrade() {
    for (proof, afterwards) in [
        (Proof::LeftBehind, None),
        (Proof::OtherStart, Some(Proof::OtherStart)),
        (Proof::Differs, Some(Proof::Differs)),
    ] {
        let mut starts = after_boots([1]);
        starts.refuse(proof);

        let mut stored = starts.remembered.borrow().clone();
        stored.begin(start(2));
        assert_eq!(Starts::new(watch::Sender::new(stored)).refusal(), afterwards);
    }
}

#[test]
fn crash_loop_is_no_proof() {
    let mut starts = after_boots(1..=3 * MAX_OWN_STARTS as u64);
    starts.judge(
        Testimony { start: Some(start(1)), ..Testimony::default() },
        LAST,
        Some(LAST.term),
    );
    assert_eq!((starts.refusal(), starts.remembered.borrow().own.len()), (None, MAX_OWN_STARTS));
}

#[test]
fn restart_is_accepted_at_once_and_an_older_start_never() {
    let mut starts = Starts::default();
    meet(&mut starts, 1, 0).unwrap().cancel();
    meet(&mut starts, 2, 0).unwrap().cancel();
    assert!(meet(&mut starts, 1, 10 * SILENCE_MS).is_none());
    assert_eq!(starts.testimony(PEER).start, Some(start(2)));
}

#[test]
fn connection_that_a_power_cut_left_open_is_no_proof() {
    let mut starts = Starts::default();
    meet(&mut starts, 1, 0).unwrap();
    assert!(meet(&mut starts, 2, 0).is_none());
    let [_, left_open] = [0, 0].map(|late_ms| meet(&mut starts, 1, late_ms).unwrap());
    assert_eq!(starts.testimony(PEER).twin, None);
    assert!(meet(&mut starts, 2, SILENCE_MS).is_some());
    assert!(left_open.is_cancelled(), "the old process may only have been suspended");
}

#[test]
fn second_of_two_live_processes_is_the_twin() {
    let mut starts = Starts::default();
    for round in 0..=u64::from(GREETINGS_OF_THE_LIVING) {
        assert_eq!(starts.testimony(PEER).twin, None);
        assert!(meet(&mut starts, 1, round * 250).is_some());
        assert!(meet(&mut starts, 2, round * 250).is_none());
        assert!(meet(&mut starts, 3, round * 250).is_none());
    }
    let testimony = starts.testimony(PEER);
    assert_eq!((testimony.start, testimony.twin), (Some(start(1)), Some(start(2))));
}

#[test]
fn known_nodes_are_limited_and_members_stay() {
    let mut starts = Starts::default();
    (1..=MAX_NODES as u64 + 1).for_each(|node| starts.learn(NodeId(node), start(1), 0));
    starts.trim(&Membership { voters: [PEER].into(), ..Membership::default() });
    assert_eq!(starts.remembered.borrow().peers, [(PEER, start(1))].into());
}
