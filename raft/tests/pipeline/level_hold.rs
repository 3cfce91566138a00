//! An operator holds the level while the nodes learn the next one.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use protocol::level::{KNOWN, Level};
use raft::consensus::NodeId;
use raft::pipeline::digest_entries::EntriesEvent;
use tokio::sync::oneshot;

use super::fixture::{Node, run};
use super::levels::{NEXT, Store, cluster};

/// After these ticks, the leader counts a silent node as dead.
const UNTIL_DEAD: usize = 3_100;

/// Three nodes, each with the file that holds the level, or without.
struct Upgraded {
    nodes: [Node<Store>; 3],
    holds: [Arc<AtomicBool>; 3],
}

impl Upgraded {
    /// Restarts the nodes of a cluster with the next release.
    fn with(holds: [bool; 3]) -> Self {
        let holds = holds.map(|holds| Arc::new(AtomicBool::new(holds)));
        let mut files = holds.iter();
        let mut nodes = cluster((KNOWN, KNOWN)).map(|mut node| {
            node.upgrade();
            node.stage = node.stage.with_level_hold(Arc::clone(files.next().unwrap()));
            node
        });
        run(&mut nodes, 300);
        Self { nodes, holds }
    }

    fn lead(&mut self, node: u64) {
        let (target, reply) = (Some(NodeId(node)), oneshot::channel());
        let leader =
            self.nodes.iter_mut().find(|it| it.stage.raft().status().leader_ready).unwrap();
        leader.inbox.push(EntriesEvent::TransferLeadership {
            target,
            timeout_ticks: 50,
            reply: reply.0,
        });
        run(&mut self.nodes, 100);
        assert_eq!(self.nodes[0].stage.raft().leader(), Some(NodeId(node)));
    }

    fn release(&mut self, node: usize) {
        self.holds[node - 1].store(false, Ordering::Relaxed);
        run(&mut self.nodes, 50);
    }

    fn levels(&mut self) -> [Level; 3] {
        self.nodes.each_mut().map(|node| node.condition().level.cluster)
    }

    /// Returns the sentence about the hold, on which all nodes agree.
    fn warning(&mut self) -> Option<String> {
        let [first, second, third] = self.nodes.each_mut().map(|node| {
            let condition = node.condition();
            assert_eq!((condition.level.known, condition.level_warning()), (Some(NEXT), None));
            condition.hold_warning(&node.stage.raft().status())
        });
        assert_eq!([&second, &third], [&first; 2]);
        first
    }
}

#[test]
fn level_stays_under_each_leader_until_the_last_node_lets_go() {
    let mut cluster = Upgraded::with([true; 3]);
    let held = |by| {
        format!("level {KNOWN} is held by {by}. To let go, run `outrigger level release` there")
    };
    assert_eq!(cluster.warning(), Some(held("n1, n2, n3")));

    cluster.release(1);
    cluster.release(3);
    for leader in 1..=3 {
        cluster.lead(leader);
        assert_eq!(cluster.levels(), [KNOWN; 3]);
        assert_contains!(cluster.warning().unwrap(), held("n2") + ". No hold is known of n1, n3");
    }

    cluster.release(2);
    assert_eq!((cluster.levels(), cluster.warning()), ([NEXT; 3], None));
}

#[test]
fn hold_outlasts_the_death_of_a_node() {
    // The third node dies. It is the only one that holds, or the only one that does not.
    for holds in [[false, false, true], [true, true, false]] {
        let mut cluster = Upgraded::with(holds);
        cluster.lead(1);
        run(&mut cluster.nodes[..2], UNTIL_DEAD);
        assert_eq!(cluster.levels(), [KNOWN; 3], "{holds:?}");
        assert_contains!(cluster.warning().unwrap(), "is held by");
    }
}
