//! Checks that the cluster recovers once all faults have ended.

use std::collections::BTreeSet;

use raft::consensus::{Index, Membership, NodeId, Status, Term};

use crate::core_simulation::nemesis::FaultRates;
use crate::core_simulation::network::NetworkFaults;
use crate::core_simulation::world::World;

/// Time limit for progress after all faults have ended: 25 times the longest election timeout.
const HEALING_TICKS: u64 = 300;
/// Additional time per entry, because a window may be as small as one entry, read from disk.
const HEALING_TICKS_PER_ENTRY: u64 = 8;
/// A leader with full connectivity must lead for at least this long: five times the longest
/// election timeout.
const QUIET_TICKS: u64 = 60;
/// A voter is disconnected for this long. The leader must also stay for this long after its return.
const AWAY_TICKS: u64 = 30;

impl World {
    /// Ends all faults, starts all nodes and opens new connections.
    pub fn heal(&mut self) {
        self.network.heal();
        self.network.faults = NetworkFaults::default();
        self.stalled.clear();
        self.stopped.clear();
        self.rates = FaultRates::calm();
        for id in self.nodes.keys().copied().collect::<Vec<_>>() {
            self.network.reset(id);
            let node = self.nodes.get_mut(&id).expect("a known node");
            if !node.is_up() {
                node.start();
            }
        }
    }

    /// Waits for a leader, new entries on all members, no joint configuration, and answered reads.
    ///
    /// # Panics
    /// If this takes too long.
    pub fn assert_progress(&mut self) {
        let longest =
            self.nodes.values().map(|node| node.raft().last().index.0).max().unwrap_or_default();
        let limit_ticks = HEALING_TICKS + HEALING_TICKS_PER_ENTRY * longest;
        let mut asked: Option<(Term, Index)> = None;
        for _ in 0..limit_ticks {
            self.tick();
            let Some(leader) = self.settled_leader() else { continue };
            match asked {
                Some((term, index)) if term == leader.term => {
                    if self.all_have(&leader.membership, index) && self.clients.waiting_reads() == 0
                    {
                        return;
                    }
                }
                // Requests to an earlier leader may be lost.
                Some(_) | None => asked = Some((leader.term, self.ask(leader.id))),
            }
        }
        let states: Vec<String> =
            self.nodes.values().map(|node| summary(&node.raft().status())).collect();
        panic!("no progress within {limit_ticks} ticks: {states:#?}");
    }

    /// Submits new commands and a read. Returns the index of the last command in the leader's log.
    fn ask(&mut self, leader: NodeId) -> Index {
        let commands = self.clients.commands(3);
        self.step(leader, commands);
        let read = self.clients.read(leader, self.invariants.committed.last());
        self.step(leader, read);
        self.nodes[&leader].raft().last().index
    }

    /// Checks that nothing disturbs a leader with full connectivity, not even a voter that returns
    /// after a partition.
    pub fn assert_stability(&mut self) {
        let leader = self.settled_leader().expect("a leader");
        self.expect_no_election(leader.term, QUIET_TICKS);
        let others = leader.membership.voters.iter().filter(|id| **id != leader.id);
        let spare = others.copied().next().filter(|_| leader.membership.voters.len() > 2);
        if let Some(spare) = spare {
            self.isolate(spare);
            self.expect_no_election(leader.term, AWAY_TICKS);
            self.network.heal();
            self.expect_no_election(leader.term, AWAY_TICKS);
        }
    }

    fn expect_no_election(&mut self, term: Term, ticks: u64) {
        for _ in 0..ticks {
            self.tick();
        }
        let leader = self.settled_leader().expect("a leader stays");
        assert_eq!(leader.term, term, "a healthy leader was deposed");
    }

    /// The leader of the newest term, once it has committed an entry of that term and no
    /// configuration change or leadership transfer is in progress.
    pub fn settled_leader(&self) -> Option<Status> {
        let statuses = self.nodes.values().map(|node| node.raft().status());
        let leader =
            statuses.filter(|status| status.leader_ready).max_by_key(|status| status.term)?;
        let is_changing = !leader.membership_committed || leader.membership.is_joint();
        (!is_changing && leader.transferring_to.is_none()).then_some(leader)
    }

    fn all_have(&self, membership: &Membership, index: Index) -> bool {
        membership.members().iter().all(|id| self.nodes[id].raft().ready_index() >= index)
    }
}

fn summary(status: &Status) -> String {
    let ids = |ids: &BTreeSet<NodeId>| ids.iter().map(|id| id.0).collect::<Vec<_>>();
    let membership = &status.membership;
    format!(
        "{} {:?} term {} leader {:?} commit {} last {} voters {:?} outgoing {:?} learners {:?} at {} peers {:?}",
        status.id.0,
        status.role,
        status.term,
        status.leader.map(|id| id.0),
        status.commit_index,
        status.last,
        ids(&membership.voters),
        ids(&membership.outgoing),
        ids(&membership.learners),
        status.membership_index,
        status.peers.iter().map(|(id, peer)| (id.0, peer.match_index.0)).collect::<Vec<_>>(),
    )
}
