//! A copy that was just repaired runs timers in its own surroundings, so it must not lead without a comparison.

use protocol::client::operator::Plea;
use protocol::machine::MAX_APPLIES_IN_FLIGHT;
use protocol::machine::versions::Version;
use raft::command::{Command, Kind};
use raft::consensus::{Index, NodeId, RoleName};
use raft::pipeline::digest_entries::EntriesEvent;
use tokio::sync::oneshot;

use super::{Node, buy, cluster, fire_timer};
use crate::pipeline::fixture::run;

/// Both followers have got another package, and are stopped. Node 1 has heard nothing of that but the
/// plea of node 2 for a repair. Returns the arrival of the snapshot that it has sent.
fn repair_on_its_way() -> ([Node; 3], EntriesEvent) {
    let mut nodes = cluster(19, "1.0");
    nodes[0].submit(Kind::Switch, Command::switch_body(Version(1), Some(Index(1))));
    run(&mut nodes, 200);
    for node in &mut nodes[1..] {
        (node.machine.tax, node.loses_pleas) = (7, true);
        node.attach("2.0", node.stage.commits().applied().0);
    }
    let from = buy(&mut nodes);
    run(&mut nodes, 200);
    assert_eq!(nodes.each_mut().map(|node| node.difference().is_some()), [false, true, true]);

    let leader = &mut nodes[0];
    let last = leader.stage.commits().applied();
    let meta = leader.stage.raft().describe(last).unwrap();
    let session_table = Box::new(leader.capture(last).unwrap().unwrap());
    leader.inbox.extend([
        EntriesEvent::SnapshotTaken { meta: meta.clone(), oldest: Index(0) },
        EntriesEvent::CompactionIndex(Index(0)),
        EntriesEvent::Plea(NodeId(2), Plea::Snapshot { from }),
    ]);
    run(&mut nodes, 1);
    nodes[1].machine.tax = 19;
    (nodes, EntriesEvent::SnapshotReceived { meta, session_table })
}

/// Fires a timer that leaves another state on node 2.
fn fire_timer_that_differs(nodes: &mut [Node; 3]) {
    let entry = fire_timer(&mut nodes[0]);
    nodes[1].trace(entry, None);
    nodes[1].machine.state = 7;
    run(nodes, 10);
}

fn transfer_to_second(nodes: &mut [Node; 3]) {
    let (target, reply) = (Some(NodeId(2)), oneshot::channel().0);
    nodes[0].inbox.push(EntriesEvent::TransferLeadership { target, timeout_ticks: 100, reply });
}

#[track_caller]
fn assert_second_is_stopped_and_has_never_led(nodes: &mut [Node; 3]) {
    run(nodes, 300);
    let raft = nodes[0].stage.raft();
    let first_elected_in = raft.term_at(Index(2)).unwrap();
    assert_eq!((raft.role(), raft.hard_state().term), (RoleName::Leader, first_elected_in));
    assert_contains!(nodes[1].difference().unwrap(), "has left another state");
}

/// A plea is dropped while the one before waits for its snapshot.
#[test]
fn repaired_copy_is_compared_before_it_leads_although_it_has_not_said_that_it_is_foreign() {
    let (mut nodes, snapshot) = repair_on_its_way();
    nodes[1].inbox.push(snapshot);
    fire_timer_that_differs(&mut nodes);

    transfer_to_second(&mut nodes);
    assert_second_is_stopped_and_has_never_led(&mut nodes);
}

/// For a moment after its repair, a copy counts as broken, and so does not announce its next checksum.
#[test]
fn repaired_copy_does_not_lead_before_it_has_reached_its_comparison() {
    let (mut nodes, snapshot) = repair_on_its_way();
    nodes[0].inbox.push(EntriesEvent::Plea(NodeId(2), Plea::Foreign));
    nodes[1].inbox.push(snapshot);
    fire_timer_that_differs(&mut nodes);

    nodes[1].is_paused = true;
    for _ in 0..MAX_APPLIES_IN_FLIGHT {
        nodes[0].submit(Kind::Apply, "buy");
        run(&mut nodes, 3);
    }
    transfer_to_second(&mut nodes);
    run(&mut nodes, 15);
    nodes[1].is_paused = false;
    assert_second_is_stopped_and_has_never_led(&mut nodes);
}

/// Otherwise that copy runs the last timers when the leader is gone, and wins the election.
#[test]
fn leader_that_stops_waits_for_the_copy_that_it_has_begun_to_repair() {
    for arrives in [true, false] {
        let (mut nodes, snapshot) = repair_on_its_way();
        nodes[1].loses_pleas = false;
        fire_timer_that_differs(&mut nodes);
        nodes[0].inbox.push(EntriesEvent::Drain);
        run(&mut nodes, 50);
        assert!(!nodes[0].stage.is_drained());

        if arrives {
            nodes[1].inbox.push(snapshot);
            assert_second_is_stopped_and_has_never_led(&mut nodes);
        } else {
            run(&mut nodes, 100);
        }
        assert!(nodes[0].stage.is_drained(), "it must have time to save the last healthy state");
    }
}
