//! Followers that need compacted entries, and interrupted snapshot transfers. There are no other
//! faults.

use raft::consensus::{Index, Input, NodeId, PeerStatus, SnapshotMeta};

use crate::core_simulation::INSTALLED_SNAPSHOTS;
use crate::core_simulation::world::World;
use crate::support::membership;

const HEARTBEAT_TICKS: u64 = 2;
const PATIENCE_TICKS: u64 = 120;

/// Three voters. The last one was disconnected while entries were committed.
struct Fixture {
    world: World,
    leader: NodeId,
    other: NodeId,
    lagging: NodeId,
}

impl Fixture {
    fn new(seed: u64) -> Self {
        let mut world = World::calm(seed);
        world.bootstrap(&[1, 2, 3]);
        let settled = (0..PATIENCE_TICKS).any(|_| {
            world.tick();
            world.settled_leader().is_some()
        });
        assert!(settled, "a healthy cluster has a leader");
        let leader = world.settled_leader().expect("a leader").id;
        let [other, lagging] = followers(leader);
        let mut fixture = Self { world, leader, other, lagging };
        fixture.world.holds_streams = true;
        fixture.world.isolate(lagging);
        fixture.commit(20);
        fixture
    }

    /// The leader has a snapshot and a compacted log. The lagging node is reachable again.
    fn compacted(seed: u64, snapshot: u64, base: u64) -> Self {
        let mut fixture = Self::new(seed);
        fixture.take_snapshot(fixture.leader, snapshot, base);
        fixture.world.network.heal();
        fixture
    }

    /// The lagging node was offered the leader's snapshot.
    fn offered(seed: u64, snapshot: u64, base: u64) -> Self {
        let mut fixture = Self::compacted(seed, snapshot, base);
        fixture.wait_until("the leader offers a snapshot", |fixture| fixture.offers() == 1);
        fixture
    }

    fn wait_until(&mut self, what: &str, condition: impl Fn(&Self) -> bool) {
        let happened = (0..PATIENCE_TICKS).any(|_| {
            self.world.tick();
            condition(self)
        });
        assert!(happened, "timeout: {what}");
    }

    fn commit(&mut self, commands: usize) {
        let commands = self.world.clients.commands(commands);
        self.world.step(self.leader, commands);
        let last = self.world.nodes[&self.leader].raft().last().index;
        self.wait_until("the entries are committed", |fixture| {
            let ready = |id: NodeId| fixture.world.nodes[&id].raft().ready_index();
            ready(fixture.leader) >= last && ready(fixture.other) >= last
        });
    }

    fn take_snapshot(&mut self, id: NodeId, index: u64, compact_to: u64) {
        let meta = self.describe(id, index);
        let node = self.world.nodes.get_mut(&id).expect("a known node");
        node.disk.store_snapshot(meta.clone());
        self.world.step(id, Input::SnapshotTaken { meta, compact_to: Index(compact_to) });
    }

    fn describe(&self, id: NodeId, index: u64) -> SnapshotMeta {
        self.world.nodes[&id].raft().describe(Index(index)).expect("a committed entry of the log")
    }

    fn arrive(&mut self, meta: SnapshotMeta) {
        let node = self.world.nodes.get_mut(&self.lagging).expect("a known node");
        node.disk.store_snapshot(meta.clone());
        self.world.step(self.lagging, Input::SnapshotReceived(meta));
    }

    fn offers(&self) -> usize {
        self.world.offers.len()
    }

    fn installs(&self) -> u64 {
        self.world.coverage.of(INSTALLED_SNAPSHOTS)
    }

    fn first_index(&self) -> Index {
        self.world.nodes[&self.leader].raft().first_index()
    }

    /// The leader's view of the lagging node.
    fn progress(&self) -> PeerStatus {
        let peers = self.world.nodes[&self.leader].raft().status().peers;
        peers.into_iter().find(|(id, _)| *id == self.lagging).expect("a member").1
    }

    fn all_agree(&self) -> bool {
        let committed = self.world.invariants.committed.last();
        self.world
            .nodes
            .values()
            .filter(|node| {
                node.is_up() && node.raft().status().membership == membership(&[1, 2, 3], &[])
            })
            .all(|node| node.raft().ready_index() == committed)
    }
}

fn followers(leader: NodeId) -> [NodeId; 2] {
    let mut ids = (1..=3).map(NodeId).filter(|id| *id != leader);
    [ids.next().expect("three voters"), ids.next().expect("three voters")]
}

#[test]
fn follower_behind_log_base_gets_snapshot() {
    let mut fixture = Fixture::compacted(1, 20, 20);
    let last = fixture.world.nodes[&fixture.leader].raft().last();
    fixture.world.holds_streams = false;
    fixture.wait_until("the follower catches up", Fixture::all_agree);
    assert_eq!(fixture.installs(), 1);
    assert_eq!(fixture.world.nodes[&fixture.lagging].raft().last(), last, "nothing was proposed");
}

#[test]
fn slightly_lagging_follower_gets_entries() {
    let mut fixture = Fixture::compacted(2, 20, 2);
    fixture.wait_until("the follower catches up", Fixture::all_agree);
    assert_eq!((fixture.offers(), fixture.installs(), fixture.first_index()), (0, 0, Index(3)));
}

#[test]
fn broken_snapshot_stream_is_retried_after_delay() {
    let mut fixture = Fixture::offered(3, 15, 10);
    assert_eq!(fixture.progress().snapshot, Some(Index(15)));
    for offers in 2..6 {
        fixture.world.step(fixture.leader, Input::SnapshotFailed(fixture.lagging));
        assert_eq!(fixture.offers(), offers - 1, "retries wait for the next heartbeat");
        (0..HEARTBEAT_TICKS).for_each(|_| fixture.world.tick());
        assert_eq!(fixture.offers(), offers);
    }
}

#[test]
fn crashed_receiver_is_offered_snapshot_again() {
    let mut fixture = Fixture::offered(4, 15, 10);
    let node = fixture.world.nodes.get_mut(&fixture.lagging).expect("a known node");
    node.crash(0);
    node.start();
    fixture.world.step(fixture.leader, Input::SnapshotFailed(fixture.lagging));
    fixture.wait_until("the leader offers another snapshot", |fixture| fixture.offers() == 2);
    fixture.arrive(fixture.world.offers[1].1.clone());
    fixture.wait_until("the follower catches up", Fixture::all_agree);
}

#[test]
fn receiver_continues_from_unacknowledged_snapshot() {
    let mut fixture = Fixture::offered(5, 15, 10);
    let meta = fixture.world.offers[0].1.clone();
    let node = fixture.world.nodes.get_mut(&fixture.lagging).expect("a known node");
    node.crash(0);
    node.disk.store_snapshot(meta);
    node.start();
    // The leader still waits for the stream. The response to a heartbeat ends this wait.
    fixture.wait_until("the follower catches up", Fixture::all_agree);
    assert_eq!((fixture.offers(), fixture.progress().snapshot), (1, None));
}

#[test]
fn transfer_is_replaced_only_after_it_breaks() {
    let mut fixture = Fixture::offered(6, 15, 10);
    fixture.commit(20);
    fixture.take_snapshot(fixture.leader, 35, 30);
    (0..20).for_each(|_| fixture.world.tick());
    assert_eq!(
        (fixture.offers(), fixture.first_index()),
        (1, Index(16)),
        "the log is not compacted"
    );
    fixture.world.step(fixture.leader, Input::SnapshotFailed(fixture.lagging));
    fixture.wait_until("the leader offers another snapshot", |fixture| fixture.offers() == 2);
    let newer = fixture.world.offers[1].1.clone();
    assert_eq!((newer.last.index, fixture.first_index()), (Index(35), Index(31)));
    // The older snapshot still arrives.
    fixture.arrive(fixture.world.offers[0].1.clone());
    fixture.arrive(newer);
    fixture.wait_until("the follower catches up", Fixture::all_agree);
    assert_eq!(fixture.installs(), 2);
}

#[test]
fn compaction_waits_for_running_snapshot_transfer() {
    let mut fixture = Fixture::offered(7, 15, 10);
    for round in 1..=5 {
        fixture.commit(20);
        fixture.take_snapshot(fixture.leader, 20 * round + 10, 20 * round + 10);
        // The transfer uses another connection than the appends.
        fixture.world.step(fixture.leader, Input::PeerUnreachable(fixture.lagging));
        (0..2 * HEARTBEAT_TICKS).for_each(|_| fixture.world.tick());
    }
    assert_eq!(fixture.first_index(), Index(16));
    fixture.arrive(fixture.world.offers[0].1.clone());
    fixture.wait_until("the follower catches up", Fixture::all_agree);
    assert_eq!((fixture.offers(), fixture.installs()), (1, 1));
    fixture.wait_until("the log is compacted", |fixture| fixture.first_index() == Index(111));
}

#[test]
fn compaction_does_not_wait_for_dead_peers() {
    let mut fixture = Fixture::offered(8, 15, 10);
    fixture.arrive(fixture.world.offers[0].1.clone());
    fixture.world.isolate(fixture.lagging);
    fixture.commit(20);
    fixture.take_snapshot(fixture.leader, 35, 35);
    fixture.wait_until("the log is compacted", |fixture| fixture.first_index() == Index(36));
}

#[test]
fn peer_with_needed_entries_gets_no_snapshot() {
    let mut fixture = Fixture::new(9);
    fixture.world.network.heal();
    fixture.wait_until("the follower catches up", Fixture::all_agree);
    // The node receives the leader's messages, but its replies are lost.
    fixture.world.network.cut(fixture.lagging, fixture.leader);
    fixture.commit(20);
    fixture.take_snapshot(fixture.leader, 35, 30);
    fixture.world.step(fixture.leader, Input::PeerUnreachable(fixture.lagging));
    fixture.world.network.heal();
    fixture.wait_until("the follower catches up", Fixture::all_agree);
    assert_eq!((fixture.offers(), fixture.installs()), (0, 0));
}

#[test]
fn new_leader_serves_follower_with_newer_snapshot() {
    let mut fixture = Fixture::new(10);
    fixture.take_snapshot(fixture.other, 10, 10);
    fixture.take_snapshot(fixture.leader, 20, 20);
    fixture.world.network.heal();
    fixture.wait_until("a newer snapshot is offered", |fixture| fixture.offers() == 1);
    fixture.world.nodes.get_mut(&fixture.leader).expect("a known node").crash(0);
    fixture.leader = fixture.other;
    fixture.wait_until("an older snapshot is offered", |fixture| fixture.offers() == 2);
    let [newer, older] = [0, 1].map(|at| fixture.world.offers[at].1.clone());
    assert_eq!((newer.last.index, older.last.index), (Index(20), Index(10)));
    fixture.arrive(newer);
    fixture.wait_until("the follower catches up", Fixture::all_agree);
    assert_eq!((fixture.offers(), fixture.installs()), (2, 1));
    // The snapshot offered by the new leader arrives late.
    fixture.arrive(older);
    fixture.commit(3);
    fixture.wait_until("all nodes have the new entries", Fixture::all_agree);
    assert_eq!(fixture.installs(), 1, "an older snapshot is not installed");
}

#[test]
fn snapshot_counts_after_its_entries_are_durable() {
    let mut fixture = Fixture::new(13);
    fixture.world.network.heal();
    fixture.wait_until("the follower catches up", Fixture::all_agree);
    fixture.world.stalled.insert(fixture.lagging, u64::MAX);
    fixture.commit(5);
    let last = fixture.world.nodes[&fixture.leader].raft().last().index;
    let commits =
        |fixture: &Fixture| fixture.world.nodes[&fixture.lagging].raft().commit_index() == last;
    fixture.wait_until("the follower knows the commit index", commits);
    let meta = fixture.describe(fixture.leader, last.0);
    fixture.arrive(meta);
    let status = |fixture: &Fixture| fixture.world.nodes[&fixture.lagging].raft().status();
    assert_eq!((status(&fixture).snapshot_index, fixture.installs()), (Index(0), 0));
    fixture.world.stalled.clear();
    fixture
        .wait_until("the snapshot takes effect", |fixture| status(fixture).snapshot_index == last);
    assert_eq!(fixture.installs(), 0, "the log has all entries");
}

#[test]
fn snapshot_before_crash_allows_later_compaction() {
    let mut fixture = Fixture::new(11);
    let meta = fixture.describe(fixture.other, 12);
    let node = fixture.world.nodes.get_mut(&fixture.other).expect("a known node");
    node.disk.store_snapshot(meta.clone());
    node.crash(0);
    node.start();
    let status = node.raft().status();
    assert_eq!((status.first_index, status.snapshot_index), (Index(1), Index(12)));
    // The compaction request is repeated with the next snapshot, or with the same one.
    fixture.world.step(fixture.other, Input::SnapshotTaken { meta, compact_to: Index(9) });
    let node = fixture.world.nodes.get_mut(&fixture.other).expect("a known node");
    assert_eq!(node.raft().first_index(), Index(10));
    node.crash(0);
    node.start();
    assert_eq!(node.raft().first_index(), Index(1), "the compaction was not durable");
}
