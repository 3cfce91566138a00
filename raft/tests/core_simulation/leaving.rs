//! Nodes that leave and return, and leaders that transfer leadership. The real autopilot runs with
//! lost requests, wrong gossip and random crashes.

use std::collections::{BTreeMap, BTreeSet};

use raft::consensus::{Input, Membership, NodeId, NodeInfo, RoleName, Status};
use raft::membership::autopilot::{Autopilot, GossipMember, Policy};
use rand::RngExt;

use crate::core_simulation::world::{Event, World};

const POLICY: Policy = Policy {
    target_voters: 5,
    max_learners: 3,
    min_voters: 3,
    promote_after_ticks: 4,
    dead_after_ticks: 60,
    leave_request_ticks: 12,
    settle_ticks: 3,
    silent_ticks: 6,
};
/// Probability that gossip reports a node as dead although it is alive, or the reverse.
const GOSSIP_IS_WRONG: f64 = 0.05;
/// Probability that a leaving node's request to the leader is lost.
const REQUEST_IS_LOST: f64 = 0.5;
/// Probability per tick that a leaving node stays after all.
const GIVES_UP: f64 = 0.005;

/// Nodes that are leaving or have left, and what each leader knows about them.
#[derive(Debug, Default)]
pub struct Departures {
    autopilots: BTreeMap<NodeId, Autopilot>,
    leaving: BTreeSet<NodeId>,
    left: BTreeSet<NodeId>,
}

impl Departures {
    /// Drops the in-memory state of a crashed process.
    pub fn forget(&mut self, node: NodeId) {
        self.autopilots.remove(&node);
        self.leaving.remove(&node);
    }
}

impl World {
    /// Runs one tick of the leaving nodes and of the leaders' autopilots.
    pub fn leave_and_return(&mut self) {
        if self.rng.random_bool(self.rates.leave) {
            let several = self.rng.random_range(1..=4);
            for _ in 0..several {
                let id = self.any_node();
                if self.nodes[&id].is_up() {
                    self.departures.leaving.insert(id);
                }
            }
        }
        for id in self.up() {
            if self.nodes[&id].raft().role() != RoleName::Leader {
                self.departures.autopilots.remove(&id);
            } else if self.rng.random_bool(self.rates.autopilot) {
                self.run_autopilot(id);
            }
        }
        for id in self.departures.leaving.clone() {
            self.stop_if_removed(id);
        }
    }

    fn run_autopilot(&mut self, leader: NodeId) {
        let status = self.nodes[&leader].raft().status();
        let gossip_members = self.gossip_members();
        let asking: Vec<NodeId> = self.departures.leaving.iter().copied().collect();
        let asking: Vec<NodeId> =
            asking.into_iter().filter(|_| !self.rng.random_bool(REQUEST_IS_LOST)).collect();
        let autopilot =
            self.departures.autopilots.entry(leader).or_insert_with(|| Autopilot::new(POLICY));
        autopilot.gossip_members(&gossip_members);
        for node in asking {
            autopilot.leave(node, &status, self.now);
        }
        let target = autopilot.next_change(&status, self.now);
        let successor = autopilot.successor(&status, &BTreeSet::new(), None);
        let successor = successor.filter(|_| autopilot.is_leaving(leader));
        if let Some(successor) = successor {
            self.coverage.count("leadership transfers");
            self.step(leader, Input::Transfer(successor));
        } else if let Some(target) = target {
            assert_is_safe(&status, &target);
            let left = &self.departures.left;
            let old = &status.membership;
            let removes = old.voters.iter().any(|id| !target.contains(*id));
            let returns = target.voters.difference(&old.voters).any(|id| left.contains(id));
            if self.propose_change(leader, status.membership_index, target) {
                self.coverage.add("removed voters", u64::from(removes));
                self.coverage.add("returned voters", u64::from(returns));
            }
        }
    }

    /// Members as reported by gossip, which may be wrong.
    fn gossip_members(&mut self) -> Vec<GossipMember> {
        let ids: Vec<NodeId> = self.nodes.keys().copied().collect();
        let member = |node: NodeId| GossipMember {
            node,
            alive: self.nodes[&node].is_up() != self.rng.random_bool(GOSSIP_IS_WRONG),
            left: self.departures.left.contains(&node) && !self.nodes[&node].is_up(),
            info: NodeInfo { name: format!("n{}", node.0), ..NodeInfo::default() },
        };
        ids.into_iter().map(member).collect()
    }

    /// Stops a node after it learned about its removal, and restarts it later.
    fn stop_if_removed(&mut self, id: NodeId) {
        let status = self.nodes[&id].raft().status();
        if status.membership_committed && !status.membership.contains(id) {
            let node = self.nodes.get_mut(&id).expect("a known node");
            let everything = node.disk.pending_writes();
            node.crash(everything);
            self.clients.forget(id);
            self.departures.forget(id);
            self.departures.left.insert(id);
            self.coverage.count("nodes that left");
            let away = self.rng.random_range(5..15);
            self.schedule(id, away, Event::Restart);
        } else if self.rng.random_bool(GIVES_UP) {
            self.departures.leaving.remove(&id);
        }
    }
}

/// Panics if too few voters remain, or if the leader does not reach a majority of them.
fn assert_is_safe(status: &Status, target: &Membership) {
    let present = &status.membership.voters;
    assert!(
        target.voters.len() >= POLICY.min_voters.min(present.len()),
        "{present:?} → {target:?}"
    );
    if target.voters != *present {
        let heard = |id: &&NodeId| {
            **id == status.id
                || status.peers.iter().any(|(peer, of)| peer == *id && of.silent_ticks < 60)
        };
        let heard = target.voters.iter().filter(heard).count();
        assert!(heard > target.voters.len() / 2, "{present:?} → {target:?}");
    }
}
