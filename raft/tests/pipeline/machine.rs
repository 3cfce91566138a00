//! A leader with a failing state machine: detection, leadership transfer, and answers to callers.

use bytes::Bytes;
use protocol::client::{QueryError, SubmitError};
use raft::consensus::{Envelope, Index, MachineState, Message, NodeId};
use raft::pipeline::StageError::{self, Final};
use raft::pipeline::digest_commits::{CommitsEvent, DetachCause, MachineEvent};
use raft::pipeline::digest_entries::{DigestEntries, EntriesActions, EntriesEvent};

use super::commits::{World, command, read_at};
use super::entries::{append, bootstrap, settle, stage, submission};
use super::fixture::{Trio, batch_applied, commits, detached, poison};
use super::quarantine::quarantine;

/// Ticks without progress before a state machine counts as broken.
const TIMEOUT_TICKS: u64 = 100;

fn pass(world: &mut World, from: u64, to: u64) {
    (from..to).for_each(|now| world.tick(now));
}

fn newest(world: &World) -> MachineState {
    *world.states.last().expect("a state was reported")
}

#[test]
fn machine_hanging_in_command_or_read_is_broken() {
    let hang: [fn(&mut World); 2] =
        [|world| world.feed(&[command(1, 0, 0)]), |world| drop(read_at(world, 0))];
    for hang in hang {
        let mut world = World::attached();
        pass(&mut world, 0, 10);
        hang(&mut world);
        pass(&mut world, 10, 10 + TIMEOUT_TICKS);
        assert!(matches!(newest(&world), MachineState::Broken { .. }), "{:?}", world.states);
    }
}

/// Regression: a single three-second query moved leadership around the cluster.
#[test]
fn long_query_does_not_mark_machine_broken() {
    let mut world = World::attached();
    pass(&mut world, 0, 10);
    let _long = read_at(&mut world, 0);
    world.feed(&[command(1, 0, 0)]);
    for now in (10..10 + 4 * TIMEOUT_TICKS).step_by(25) {
        pass(&mut world, now, now + 25);
        world.machine(MachineEvent::Alive);
    }
    assert_eq!(newest(&world), MachineState::Works);
    pass(&mut world, 10 + 4 * TIMEOUT_TICKS, 10 + 5 * TIMEOUT_TICKS);
    assert_eq!(
        newest(&world),
        MachineState::Broken { given: Index(1) },
        "its process answers no pings"
    );
}

/// Regression: its caller was told that the state machine does not respond.
#[test]
fn query_that_outlasts_its_caller_is_called_slow() {
    let mut world = World::attached();
    pass(&mut world, 0, 10);
    let mut long = read_at(&mut world, 0);
    for now in (10..10 + 2 * TIMEOUT_TICKS).step_by(25) {
        pass(&mut world, now, now + 25);
        world.machine(MachineEvent::Alive);
    }
    let reason = "the state machine has not finished within the timeout of the request".to_owned();
    assert_eq!(long.try_recv().unwrap(), Err(Final(QueryError::Unavailable { reason })));
}

#[test]
fn hanging_command_marks_responsive_machine_broken() {
    let mut world = World::attached();
    pass(&mut world, 0, 10);
    world.feed(&[command(1, 0, 0)]);
    let _behind_the_command = read_at(&mut world, 0);
    for now in 10..10 + TIMEOUT_TICKS {
        world.machine(MachineEvent::Alive);
        pass(&mut world, now, now + 1);
    }
    assert_eq!(newest(&world), MachineState::Broken { given: Index(1) });
}

#[test]
fn sluggish_machine_with_long_queue_is_healthy() {
    let mut world = World::attached();
    for index in 1..=20 {
        world.feed(&[command(index, 0, 0)]);
    }
    let mut now = 0;
    while !world.unanswered.is_empty() {
        pass(&mut world, now, now + TIMEOUT_TICKS - 1);
        now += TIMEOUT_TICKS - 1;
        let results = world.unanswered.remove(0);
        world.machine(batch_applied(results));
    }
    assert!(now > 3 * TIMEOUT_TICKS);
    assert_eq!(newest(&world), MachineState::Works);
    let broken = |state: &MachineState| matches!(state, MachineState::Broken { .. });
    assert_eq!(
        world.states.iter().filter(|state| broken(state)).count(),
        1,
        "only before it was attached"
    );
}

#[test]
fn machine_crashing_repeatedly_on_entry_is_broken() {
    let mut world = World::attached();
    pass(&mut world, 0, 10);
    world.feed(&[command(1, 0, 0)]);
    for restart in 0..10 {
        world.detach();
        pass(&mut world, 10 + 30 * restart, 40 + 30 * restart);
        world.accept(0);
        world.feed(&[command(1, 0, 0)]);
    }
    assert_eq!(newest(&world), MachineState::Broken { given: Index(1) });
}

/// A stage that declares its state machine broken after ten ticks.
fn impatient() -> World {
    let mut world = World::new();
    world.stage = commits().with_machine_timeout(10);
    world.accept(0);
    world
}

#[test]
fn callers_get_an_error_if_an_entry_breaks_the_program_each_time() {
    let mut world = impatient();
    pass(&mut world, 0, 1);
    let mut write = world.commit_one(command(1, 0, 0));
    let mut read = read_at(&mut world, 1);
    let fails = || detached("ValueError", poison(Index(1)));
    world.machine(fails());
    pass(&mut world, 1, 14);
    assert!(write.try_recv().is_err() && read.try_recv().is_err(), "another node may lead soon");
    pass(&mut world, 14, 20);
    let reason = "ValueError. Entry 1 breaks the program each time. Fix the program, or skip the \
                  entry with `outrigger quarantine 1`"
        .to_owned();
    let expected =
        SubmitError::CommittedNotApplied { index: 1, reason: reason.clone(), is_stuck: true };
    assert_eq!(write.try_recv().unwrap(), Err(expected.into()));
    let expected = QueryError::MachineFails { reason };
    assert_eq!(read.try_recv().unwrap(), Err(Final(expected)));
    assert_eq!(world.stage.status().poison, Some(Index(1)));

    let mut skipping = world.commit_one(quarantine(2, 1));
    assert!(skipping.try_recv().is_ok());
    let mut next = world.commit_one(command(3, 0, 0));
    world.machine(fails());
    assert!(next.try_recv().is_err(), "the program restarts");
    let status = world.stage.status();
    assert!(status.machine.contains("Entry 1 will be skipped") && status.poison.is_none());
}

/// Found by a user: after a crash, a program that keeps its state in memory has applied nothing.
/// The wrong entry could be quarantined, and acknowledged data was lost.
#[test]
fn entry_that_was_applied_is_no_poison() {
    let mut world = World::attached();
    world.apply(&[command(1, 0, 0), command(2, 0, 0)]);
    for (entry, expected) in [(1, None), (2, None), (3, Some(Index(3)))] {
        world.machine(detached("ended", poison(Index(entry))));
        assert_eq!(world.stage.status().poison, expected);
        let names_quarantine = world.stage.status().machine.contains("quarantine");
        assert_eq!(names_quarantine, expected.is_some());
        world.accept(0);
    }
}

#[test]
fn old_leader_with_broken_machine_releases_callers() {
    let mut world = impatient();
    let mut asked = read_at(&mut world, 0);
    let mut write = world.commit_one(command(1, 0, 0));
    let mut read = read_at(&mut world, 1);
    let leader = Some(NodeId(2));
    world.handle(CommitsEvent::OtherLeader(leader));
    pass(&mut world, 0, 10);
    assert!(write.try_recv().is_err() && read.try_recv().is_err(), "the machine may still answer");
    pass(&mut world, 10, 11);
    let reason = "the state machine does not respond".to_owned();
    let committed = SubmitError::CommittedNotApplied { index: 1, reason, is_stuck: false };
    assert_eq!(write.try_recv().unwrap(), Err(committed.into()));
    assert_eq!(read.try_recv().unwrap(), Err(StageError::NotLeader { leader }));
    let refused = asked.try_recv().unwrap();
    assert!(
        matches!(refused, Err(Final(QueryError::Unavailable { .. }))),
        "it may break the next machine, too"
    );
}

/// Regression: a query that crashed every state machine was forwarded from leader to leader.
#[test]
fn query_that_crashed_machine_is_not_forwarded() {
    let mut world = impatient();
    let mut deadly = read_at(&mut world, 0);
    world.detach();
    world.handle(CommitsEvent::OtherLeader(Some(NodeId(2))));
    pass(&mut world, 0, 11);
    assert_matches!(deadly.try_recv().unwrap(), Err(Final(QueryError::Unavailable { .. })));
}

/// A heartbeat from a leader of the next term with the same log.
fn heartbeat(stage: &DigestEntries, leader: NodeId) -> Envelope {
    let (prev, term) = (stage.raft().last(), stage.raft().status().term.next());
    append((leader, term), prev, Vec::new(), prev.index)
}

/// Ticks until a follower with this state machine campaigns, after its leader became silent or the
/// connection was lost.
fn campaigns_after(machine: MachineState, link_lost: bool) -> u32 {
    let leader = NodeId(2);
    let mut stage = stage(1024);
    bootstrap(&mut stage, &[1, 2, 3], &[]);
    let mut events = vec![EntriesEvent::PeerMessage(heartbeat(&stage, leader))];
    stage.note_machine(machine, &mut EntriesActions::default());
    events.extend(link_lost.then_some(EntriesEvent::LinkLost(leader)));
    let mut ticks = 0;
    let is_pre_vote = |sent: &Envelope| matches!(sent.body, Message::PreVote(_));
    while !settle(&mut stage, events).send.iter().any(is_pre_vote) {
        ticks += 1;
        events = vec![EntriesEvent::Tick];
    }
    ticks
}

#[test]
fn follower_with_broken_machine_campaigns_last() {
    const LONGEST_TIMEOUT: u32 = 60;
    let broken = MachineState::Broken { given: Index(0) };
    for machine in [MachineState::Works, MachineState::Recovering] {
        assert!(campaigns_after(machine, false) <= LONGEST_TIMEOUT);
        assert!(campaigns_after(machine, true) <= 3);
    }
    for link_lost in [false, true] {
        let ticks = campaigns_after(broken, link_lost);
        assert!((LONGEST_TIMEOUT..=2 * LONGEST_TIMEOUT).contains(&ticks), "{ticks}");
    }
}

#[test]
fn leader_without_machine_transfers_leadership() {
    let mut trio = Trio::led_by_us();
    trio.pass(100);
    assert_eq!(trio.successors, []);
    let given = Index(7);
    trio.applied = [Some(Index(6)), Some(given)];
    trio.machine(MachineState::Broken { given });
    trio.pass(20);
    assert_eq!(trio.successors, [NodeId(3)]);
}

#[test]
fn leadership_stays_if_no_other_machine_is_better() {
    for applied in [[None, None], [Some(Index(6)), Some(Index(6))]] {
        let mut trio = Trio::led_by_us();
        trio.applied = applied;
        trio.machine(MachineState::Broken { given: Index(7) });
        trio.pass(500);
        assert_eq!(trio.successors, []);
        let (event, _answer) = submission(Bytes::from_static(b"x"));
        let last = trio.stage.raft().last().index;
        trio.tell(event);
        assert!(trio.stage.raft().commit_index() > last, "the leader still commits");
    }
}

/// Regression: leadership was offered to a voter with a shorter log, which cannot win an election.
#[test]
fn stalled_leader_transfers_to_longest_log() {
    let mut trio = Trio::led_by_us();
    trio.applied = [None, Some(Index(0))];
    trio.pass(10);
    (trio.disk_hangs, trio.third_is_behind) = (true, true);
    trio.tell(submission(Bytes::from_static(b"x")).0);
    // The others cannot commit it either, so the leader is patient.
    trio.pass(160);
    assert_eq!(trio.successors, [NodeId(2)]);
}

/// Regression: these callers waited until their deadline.
#[test]
fn queued_callers_do_not_wait_for_broken_machine() {
    let mut trio = Trio::led_by_us();
    trio.disk_hangs = true;
    let (event, mut answer) = submission(Bytes::from_static(b"x"));
    trio.tell(event);
    let index = trio.stage.raft().commit_index();
    assert_eq!(index, trio.stage.raft().last().index, "the other voters have the entry");
    trio.machine(MachineState::Broken { given: Index(0) });
    trio.pass(5);
    assert!(answer.try_recv().is_err(), "no other node leads");
    trio.tell(EntriesEvent::PeerMessage(heartbeat(&trio.stage, NodeId(2))));
    trio.pass(5);
    let reason = "the state machine does not respond".to_owned();
    let expected = SubmitError::CommittedNotApplied { index: index.0, reason, is_stuck: false };
    assert_eq!(answer.try_recv().unwrap(), Err(expected.into()));
}

#[test]
fn leader_with_recovered_machine_keeps_leadership() {
    let mut trio = Trio::led_by_us();
    trio.applied = [Some(Index(9)); 2];
    trio.machine(MachineState::Recovering);
    trio.pass(500);
    assert_eq!(trio.successors, []);
}

/// Found by a user: `status` said "attached" while a command hung.
#[test]
fn entry_that_hangs_is_named_across_restarts_of_the_program() {
    let mut world = impatient();
    let stall = |world: &World| world.stage.status().stall.unwrap_or_default();
    let restart = |world: &mut World, cause| {
        world.machine(detached("no answer", cause));
        world.accept(0);
    };
    world.feed(&[command(1, 0, 0)]);
    pass(&mut world, 0, 30);
    assert_eq!(&*stall(&world), "");
    pass(&mut world, 30, 41);
    assert_eq!(&*stall(&world), "busy with entry 1 for 4 s");
    restart(&mut world, DetachCause::Other);
    assert_eq!(&*stall(&world), "busy with entry 1 for 4 s");
    restart(&mut world, poison(Index(1)));
    assert!(stall(&world).starts_with("no answer. Entry 1 breaks the program each time"));
    world.accept(1);
    assert_eq!(&*stall(&world), "");
}
