//! A network that loses large messages and delivers small ones, as with mismatched MTUs.

use raft::consensus::NodeId;

use crate::core_simulation::world::World;

const SEEDS: u64 = 20;
const TICKS: u64 = 300;
/// Twice the expected number: two peers get a heartbeat and a retry every two ticks.
const MAX_REQUESTS: u64 = 2 * 2 * TICKS;

/// The leader keeps leading, retries once per heartbeat, and continues when the network recovers.
#[test]
fn lost_appends_with_working_heartbeats_cause_no_livelock() {
    for seed in 0..SEEDS {
        let mut world = World::calm(seed);
        world.bootstrap(&[1, 2, 3]);
        world.assert_progress();
        let leader = world.settled_leader().expect("a leader");
        let committed = world.invariants.committed.last();

        world.network.loses_large_messages = true;
        let commands = world.clients.commands(5);
        world.step(leader.id, commands);
        let requests = world.network.requests;
        (0..TICKS).for_each(|_| world.tick());
        let requests = world.network.requests - requests;

        let now = world.settled_leader().expect("a leader");
        assert_eq!((now.id, now.term), (leader.id, leader.term), "seed {seed}: no election");
        assert_eq!(world.invariants.committed.last(), committed, "seed {seed}: nothing arrived");
        assert!(requests <= MAX_REQUESTS, "seed {seed}: {requests} requests in {TICKS} ticks");

        world.network.loses_large_messages = false;
        world.assert_progress();
        let behind = world.nodes[&NodeId(1)].raft().commit_index();
        assert!(behind > committed, "seed {seed}: the waiting commands are committed");
    }
}
