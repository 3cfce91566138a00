//! Every state machine skips quarantined entries, even if it got the entry before the quarantine.

use protocol::client::Outcome;
use raft::command::{Command, Kind};
use raft::consensus::{Entry, Index};
use raft::pipeline::SubmitOutcome;
use tokio::sync::oneshot::error::TryRecvError;

use super::commits::{World, command, done, entry_of, open};
use super::snapshots::capture;

/// Entry that breaks the state machine.
const POISON: u64 = 3;
/// Entry that quarantines it.
const QUARANTINE: u64 = 5;

pub(crate) fn quarantine(index: u64, poison: u64) -> Entry {
    entry_of(index, Kind::Quarantine, (0, 0), Command::quarantine_body(Index(poison)))
}

/// The poison entry belongs to session 1.
fn log() -> Vec<Entry> {
    let poison = command(POISON, 1, 2);
    vec![open(1), command(2, 1, 1), poison, command(4, 1, 3), quarantine(QUARANTINE, POISON)]
}

fn assert_skipped(answer: SubmitOutcome) {
    let (Index(POISON), Outcome::Refused(reason)) = answer.unwrap() else { panic!("not refused") };
    assert!(String::from_utf8_lossy(&reason).contains("not applied: entry 3"), "{reason:?}");
}

#[test]
fn machine_continues_after_quarantined_entry() {
    let mut world = World::attached();
    world.apply(&log()[..2]);
    let mut caller = world.commit_one(command(POISON, 1, 2));
    world.detach();
    world.feed(&[command(4, 1, 3)]);
    assert!(caller.try_recv().is_err(), "the machine may still apply it");

    assert_eq!(world.outcome(quarantine(QUARANTINE, POISON)), Ok(done(QUARANTINE, "")));
    assert_skipped(caller.try_recv().unwrap());

    world.applied.clear();
    world.accept(2);
    world.apply(&log()[2..]);
    assert_eq!((world.applied_indexes(), world.stage.status().applied), (vec![4], Index(5)));
    assert_eq!(world.discarded, [] as [String; 0]);
    assert_skipped(world.outcome(command(6, 1, 2)));
}

#[test]
fn quarantined_entry_in_the_queue_is_skipped() {
    let mut world = World::attached();
    world.feed(&log());
    assert_eq!(world.applied_indexes(), [] as [u64; 0], "the first stage is asked again");
    world.start_feed();
    world.apply(&log());
    assert_eq!(world.applied_indexes(), [2, 4]);
    assert_eq!(world.discarded, [] as [String; 0]);
}

/// The program was repaired while an operator quarantined the entry.
#[test]
fn machine_that_applied_quarantined_entry_is_rebuilt() {
    for is_answered in [true, false] {
        let mut world = World::attached();
        world.feed(&log()[..3]);
        if is_answered {
            world.answer_all();
        }
        world.feed(&log()[3..]);
        // A late result is ignored.
        world.answer_all();
        world.start_feed();
        assert_eq!(world.discarded.len(), 1, "{is_answered}");
        assert!(world.discarded[0].contains("has applied entry 3"), "{:?}", world.discarded);

        // The call was lost.
        world.accept(POISON);
        assert_eq!(world.discarded.len(), 2);

        world.applied.clear();
        world.accept(0);
        world.apply(&log());
        assert_eq!((world.applied_indexes(), world.discarded.len()), (vec![2, 4], 2));
        assert_skipped(world.outcome(command(6, 1, 2)));
    }
}

/// Found by the simulator: the snapshot had begun before the quarantine. After a restart, the copy differed unnoticed.
#[test]
fn state_with_a_quarantined_entry_becomes_no_snapshot() {
    let mut world = World::attached();
    world.apply(&log()[..4]);
    world.detach();
    world.feed(&log()[4..]);

    assert!(capture(&mut world, POISON - 1).try_recv().is_ok_and(|it| it.is_ok()));
    for applied in [POISON, POISON + 1] {
        assert_eq!(capture(&mut world, applied).try_recv(), Err(TryRecvError::Closed));
    }
}

/// After a restart of raft, the log is read again from the last snapshot.
#[test]
fn machine_that_skipped_entry_is_kept_after_restart() {
    for applied in [3, 4, 5] {
        let mut world = World::new();
        world.accept(applied);
        world.apply(&log());
        assert_eq!(world.discarded, [] as [String; 0], "applied {applied}");
    }
}

#[test]
fn later_entry_cannot_be_quarantined() {
    for poison in [0, 1, 2] {
        let refused = World::attached().outcome(quarantine(1, poison));
        assert!(refused.is_err(), "{poison}");
    }
}
