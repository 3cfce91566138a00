//! Random faults, and the load from clients and operators.

use raft::consensus::{Index, Input, Membership, MembershipChange, NodeId, Raft, RoleName};
use rand::RngExt;
use rand::rngs::Xoshiro256PlusPlus;
use rand::seq::IndexedRandom;

use crate::core_simulation::world::{Event, NODES, World};
use crate::support::membership;
use crate::support::node::Node;

/// Probabilities of events in this run, per tick.
#[derive(Clone, Copy, Debug, Default)]
pub struct FaultRates {
    pub crash: f64,
    pub cut: f64,
    pub heal: f64,
    pub change: f64,
    pub snapshot: f64,
    pub break_stream: f64,
    pub apply: f64,
    pub stall: f64,
    pub stop_clock: f64,
    pub isolate_leader: f64,
    pub harmless_input: f64,
    pub sync: f64,
    pub tick: f64,
    pub propose: f64,
    pub read: f64,
    pub transfer: f64,
    pub leave: f64,
    pub autopilot: f64,
    /// Node that gets leadership again and again. So it receives replies to requests of its earlier
    /// terms.
    pub preferred_leader: Option<NodeId>,
}

impl FaultRates {
    pub fn random(rng: &mut Xoshiro256PlusPlus) -> Self {
        let rare = |rng: &mut Xoshiro256PlusPlus, max: f64| rng.random_range(0.0..max);
        Self {
            crash: rare(rng, 0.04),
            cut: rare(rng, 0.04),
            heal: 0.05,
            change: rare(rng, 0.06),
            snapshot: rare(rng, 0.1),
            break_stream: rare(rng, 0.6),
            apply: rng.random_range(0.05..1.0),
            stall: rare(rng, 0.01),
            stop_clock: rare(rng, 0.03),
            isolate_leader: rare(rng, 0.01),
            harmless_input: rare(rng, 0.02),
            sync: rng.random_range(0.3..1.0),
            tick: rng.random_range(0.7..1.0),
            propose: rng.random_range(0.05..0.6),
            read: rng.random_range(0.05..0.3),
            transfer: rare(rng, 0.01),
            leave: rare(rng, 0.02),
            autopilot: rng.random_range(0.0..0.7),
            preferred_leader: None,
        }
    }

    /// Adds a preferred leader. Reads are rare, so that read rounds of different terms can have the
    /// same number.
    pub fn with_preferred_leader(self, rng: &mut Xoshiro256PlusPlus) -> Self {
        Self {
            transfer: rng.random_range(0.02..0.1),
            isolate_leader: rng.random_range(0.01..0.05),
            change: 0.2 * self.change,
            read: rng.random_range(0.01..0.1),
            preferred_leader: Some(NodeId(rng.random_range(1..=3))),
            ..self
        }
    }

    /// No faults and no load.
    pub fn calm() -> Self {
        Self { apply: 1.0, sync: 1.0, tick: 1.0, ..Self::default() }
    }
}

impl World {
    /// Injects the faults of one tick.
    pub fn nemesis(&mut self) {
        let rates = self.rates;
        if self.rng.random_bool(rates.crash) {
            let id = self.any_node();
            self.crash(id);
        }
        if self.rng.random_bool(rates.cut) {
            self.cut();
        }
        if self.rng.random_bool(rates.heal) {
            self.network.heal();
        }
        if self.rng.random_bool(rates.snapshot) {
            self.take_snapshot();
        }
        if self.rng.random_bool(rates.stall) {
            let id = self.any_node();
            self.stalled.insert(id, self.now + self.rng.random_range(5..40));
        }
        if self.rng.random_bool(rates.stop_clock) {
            let id = self.likely_leader();
            self.stopped.insert(id, self.now + self.rng.random_range(5..60));
        }
        if self.rng.random_bool(rates.isolate_leader) {
            self.isolate_leader();
        }
        if self.rng.random_bool(rates.harmless_input) {
            self.harmless_input();
        }
        if self.rng.random_bool(rates.transfer) {
            let leader = self.likely_leader();
            let preferred = rates.preferred_leader.filter(|&preferred| preferred != leader);
            let target = preferred.unwrap_or_else(|| self.any_node());
            self.coverage.count("leadership transfers");
            self.step(leader, Input::Transfer(target));
        }
    }

    pub fn crash(&mut self, id: NodeId) {
        let node = self.nodes.get_mut(&id).expect("a known node");
        if !node.is_up() {
            return;
        }
        self.coverage.count("crashes");
        node.crash(self.rng.random_range(0..=node.disk.pending_writes()));
        self.clients.forget(id);
        self.departures.forget(id);
        let downtime = self.rng.random_range(1..60);
        self.schedule(id, downtime, Event::Restart);
        for peer in self.up() {
            if self.rng.random_bool(0.5) {
                let delay = self.rng.random_range(1..4);
                self.schedule(peer, delay, Event::Step(Input::LinkLost(id)));
                self.schedule(peer, delay, Event::Step(Input::PeerUnreachable(id)));
            }
        }
    }

    /// Isolates a leader and stops its clock. So it still believes that it leads, and gets reads.
    fn isolate_leader(&mut self) {
        let id = self.likely_leader();
        self.coverage.count("isolated leaders with a stopped clock");
        self.isolate(id);
        self.stopped.insert(id, self.now + self.rng.random_range(15..50));
    }

    /// Cuts all links of a node, in both directions.
    pub fn isolate(&mut self, id: NodeId) {
        for &other in self.nodes.keys().filter(|&&other| other != id) {
            self.network.cut(id, other);
            self.network.cut(other, id);
        }
    }

    /// Cuts one direction of a link, isolates a node, or splits the cluster in two.
    fn cut(&mut self) {
        let (a, b) = (self.any_node(), self.any_node());
        let others: Vec<NodeId> = self.nodes.keys().copied().filter(|&id| id != a).collect();
        match self.rng.random_range(0..4) {
            0 => self.network.cut(a, b),
            1 => others.iter().for_each(|&other| self.network.cut(a, other)),
            2 => others.iter().for_each(|&other| self.network.cut(other, a)),
            _ => {
                let side: Vec<NodeId> =
                    self.nodes.keys().copied().filter(|_| self.rng.random_bool(0.5)).collect();
                for &from in self.nodes.keys() {
                    for &to in self.nodes.keys() {
                        if side.contains(&from) != side.contains(&to) {
                            self.network.cut(from, to);
                        }
                    }
                }
            }
        }
    }

    /// Starts a snapshot on a random node, which then compacts some, all or none of the entries
    /// that it includes.
    fn take_snapshot(&mut self) {
        let id = self.any_node();
        let node = &self.nodes[&id];
        let Some(raft) = node.up() else { return };
        let (base, applied) = (raft.first_index().prev(), node.applied);
        let index = Index(self.rng.random_range(base.0..=applied.0));
        let Some(meta) = raft.describe(index) else { return };
        let compact_to = match self.rng.random_range(0..4) {
            0 => Index(self.rng.random_range(0..=index.0)),
            1 => Index(index.0.saturating_sub(3)),
            2 => index,
            _ => Index(u64::MAX),
        };
        let delay = self.rng.random_range(1..20);
        self.schedule(id, delay, Event::SnapshotWritten(meta, compact_to));
    }

    /// Steps a random node with an input that is always allowed.
    fn harmless_input(&mut self) {
        let (id, other) = (self.any_node(), self.any_node());
        let input = match self.rng.random_range(0..6) {
            0 => Input::Campaign,
            1 => Input::Transfer(other),
            2 => Input::LinkLost(other),
            3 => Input::PeerUnreachable(other),
            4 => Input::SnapshotFailed(other),
            _ => Input::Bootstrap(membership(&[id.0], &[])),
        };
        let is_empty = self.nodes[&id].up().is_some_and(|raft| raft.last().index == Index(0));
        if !(is_empty && matches!(input, Input::Bootstrap(_))) {
            self.step(id, input);
        }
    }

    /// Generates the client and operator requests of one tick.
    pub fn load(&mut self) {
        if self.rng.random_bool(self.rates.propose) {
            let id = self.likely_leader();
            let count = self.rng.random_range(1..4);
            let commands = self.clients.commands(count);
            self.step(id, commands);
        }
        if self.rng.random_bool(self.rates.read) {
            let id = self.node_to_read_from();
            if self.nodes[&id].is_up() {
                let read = self.clients.read(id, self.invariants.committed.last());
                self.step(id, read);
            }
        }
        if self.rng.random_bool(self.rates.change) {
            self.change_membership();
        }
        self.leave_and_return();
    }

    fn change_membership(&mut self) {
        let id = self.likely_leader();
        let Some(status) = self.nodes[&id].up().map(Raft::status) else { return };
        let mut voters: Vec<u64> = Vec::new();
        let mut learners: Vec<u64> = Vec::new();
        for id in 1..=NODES {
            match self.rng.random_range(0..5) {
                0..=2 if voters.len() < 5 => voters.push(id),
                3 => learners.push(id),
                _ => {}
            }
        }
        self.propose_change(id, status.membership_index, membership(&voters, &learners));
    }

    /// Proposes a configuration. Returns whether the node accepted it.
    pub fn propose_change(&mut self, id: NodeId, based_on: Index, target: Membership) -> bool {
        let change = MembershipChange { id: self.clients.proposal_id(), based_on, target };
        let before = self.nodes[&id].raft().last();
        self.step(id, Input::ChangeMembership(change));
        let accepted = self.nodes[&id].raft().last() != before;
        self.coverage.add("configuration changes", u64::from(accepted));
        accepted
    }

    pub fn any_node(&mut self) -> NodeId {
        NodeId(self.rng.random_range(1..=NODES))
    }

    /// Mostly the preferred leader while its clock is stopped. It may have lost leadership without
    /// noticing, and replies of earlier terms must not confirm its reads.
    fn node_to_read_from(&mut self) -> NodeId {
        let preferred = self.rates.preferred_leader.filter(|id| self.stopped.contains_key(id));
        match preferred {
            Some(preferred) if self.rng.random_bool(0.7) => preferred,
            Some(_) | None => self.likely_leader(),
        }
    }

    /// Mostly a node that believes that it leads.
    fn likely_leader(&mut self) -> NodeId {
        let leads = |node: &Node| node.up().is_some_and(|raft| raft.role() == RoleName::Leader);
        let leaders: Vec<NodeId> =
            self.nodes.iter().filter(|(_, node)| leads(node)).map(|(id, _)| *id).collect();
        match leaders.choose(&mut self.rng) {
            Some(leader) if self.rng.random_bool(0.9) => *leader,
            Some(_) | None => self.any_node(),
        }
    }
}
