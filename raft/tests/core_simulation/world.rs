//! One simulation run: nodes, network, clients and faults.

use std::collections::BTreeMap;

use raft::consensus::{
    Config, Envelope, Fetch, Index, Input, Message, NodeId, Output, PeerStatus, RoleName,
    SnapshotMeta,
};
use rand::rngs::Xoshiro256PlusPlus;
use rand::{RngExt, SeedableRng};

use crate::core_simulation::INSTALLED_SNAPSHOTS;
use crate::core_simulation::clients::Clients;
use crate::core_simulation::invariants::{Invariants, Nodes, Step, check_match_indexes};
use crate::core_simulation::leaving::Departures;
use crate::core_simulation::nemesis::FaultRates;
use crate::core_simulation::network::{Network, NetworkFaults};
use crate::support::coverage::Coverage;
use crate::support::invariants::Before;
use crate::support::node::Node;
use crate::support::{membership, print, quick_config};

/// Up to five initial nodes, and nodes that join later.
pub const NODES: u64 = 7;
const CHAOS_TICKS: u64 = 400;
/// Ticks after which an unanswered snapshot stream counts as broken.
const STREAM_TICKS: u64 = 40;

/// A scheduled event of a node.
#[derive(Clone, Debug)]
pub enum Event {
    Restart,
    Step(Input),
    ReadLog(Fetch),
    /// The stream of this offer breaks, unless it was answered or replaced.
    StreamEnds(NodeId, usize),
    /// A snapshot from the leader is durable.
    SnapshotArrived(SnapshotMeta),
    /// The node's own snapshot is durable. The log may then be compacted up to the index.
    SnapshotWritten(SnapshotMeta, Index),
}

/// One in this many runs has a preferred leader.
const SEEDS_PER_PREFERRED_LEADER: u64 = 4;
/// Usual maximum delay of stragglers: a hundred heartbeats.
const STRAGGLER_TICKS: u64 = 200;

pub struct World {
    pub rng: Xoshiro256PlusPlus,
    pub now: u64,
    pub nodes: Nodes,
    pub network: Network,
    pub rates: FaultRates,
    pub clients: Clients,
    pub invariants: Invariants,
    /// Events by tick and serial number. Each belongs to one process of a node.
    scheduled: BTreeMap<(u64, u64), (NodeId, u64, Event)>,
    events_scheduled: u64,
    /// Nodes with a hanging disk, and the tick at which it recovers.
    pub stalled: BTreeMap<NodeId, u64>,
    /// Nodes with a stopped clock, and the tick at which it continues.
    pub stopped: BTreeMap<NodeId, u64>,
    pub departures: Departures,
    /// All offered snapshots, with their receivers.
    pub offers: Vec<(NodeId, SnapshotMeta)>,
    /// Position in `offers` of the last offer from each leader to each peer.
    last_offers: BTreeMap<(NodeId, NodeId), usize>,
    /// Whether the test itself completes or breaks snapshot streams.
    pub holds_streams: bool,
    pub coverage: Coverage,
    trace: bool,
}

impl World {
    /// A run with random faults from the seed.
    pub fn new(seed: u64) -> Self {
        let mut rng = Xoshiro256PlusPlus::seed_from_u64(seed);
        let mut faults = NetworkFaults {
            loss: pick([0.0, 0.02, 0.1, 0.25], &mut rng),
            duplication: pick([0.0, 0.05, 0.2], &mut rng),
            delay_ticks: pick([0, 1, 3, 8, 30], &mut rng),
            late_replies: pick([0.0, 0.0, 0.0, 0.1], &mut rng),
            stragglers: pick([0.0, 0.02, 0.1], &mut rng),
            straggler_ticks: STRAGGLER_TICKS,
        };
        let mut rates = FaultRates::random(&mut rng);
        if seed % SEEDS_PER_PREFERRED_LEADER == 3 {
            faults.stragglers = pick([0.05, 0.1, 0.3, 0.5], &mut rng);
            faults.straggler_ticks = pick([60, STRAGGLER_TICKS], &mut rng);
            rates = rates.with_preferred_leader(&mut rng);
        }
        let configs: Vec<Config> =
            (1..=NODES).map(|id| random_config(NodeId(id), seed, &mut rng)).collect();
        Self::with(rng, faults, rates, configs)
    }

    /// A run without random faults.
    pub fn calm(seed: u64) -> Self {
        Self::calm_with(seed, |id| quick_config(id, seed))
    }

    /// Like `calm`, with custom settings.
    pub fn calm_with(seed: u64, config: impl Fn(NodeId) -> Config) -> Self {
        let configs = (1..=NODES).map(|id| config(NodeId(id))).collect();
        Self::with(
            Xoshiro256PlusPlus::seed_from_u64(seed),
            NetworkFaults::default(),
            FaultRates::calm(),
            configs,
        )
    }

    fn with(
        rng: Xoshiro256PlusPlus,
        faults: NetworkFaults,
        rates: FaultRates,
        configs: Vec<Config>,
    ) -> Self {
        Self {
            rng,
            now: 0,
            nodes: configs.into_iter().map(|config| (config.id, Node::new(config))).collect(),
            network: Network::new(faults),
            rates,
            clients: Clients::default(),
            invariants: Invariants::default(),
            scheduled: BTreeMap::new(),
            events_scheduled: 0,
            stalled: BTreeMap::new(),
            stopped: BTreeMap::new(),
            departures: Departures::default(),
            offers: Vec::new(),
            last_offers: BTreeMap::new(),
            holds_streams: false,
            coverage: Coverage::default(),
            trace: std::env::var_os("TRACE").is_some(),
        }
    }

    /// Starts these nodes as voters of the first configuration.
    pub fn bootstrap(&mut self, voters: &[u64]) {
        for &id in voters {
            self.step(NodeId(id), Input::Bootstrap(membership(voters, &[])));
        }
    }

    /// Runs with faults, then checks recovery.
    ///
    /// # Panics
    /// When an invariant is violated, or when the cluster does not recover.
    pub fn run(mut self) -> Coverage {
        let voters: &[u64] = if self.rng.random_bool(0.5) { &[1, 2, 3] } else { &[1, 2, 3, 4, 5] };
        self.bootstrap(voters);
        for _ in 0..CHAOS_TICKS {
            self.nemesis();
            self.tick();
            self.load();
        }
        self.heal();
        self.assert_progress();
        self.assert_stability();
        self.coverage.add("terms with a leader", self.invariants.leaders.terms() as u64);
        self.coverage.add("committed entries", self.invariants.committed.last().0);
        self.coverage.add("answered reads", self.clients.answered_reads);
        self.coverage
    }

    pub fn tick(&mut self) {
        self.now += 1;
        for id in self.up() {
            if !self.stopped.contains_key(&id) && self.rng.random_bool(self.rates.tick) {
                self.step(id, Input::Tick);
            }
        }
        while let Some(envelope) = self.network.receive(self.now) {
            self.deliver(envelope);
        }
        check_match_indexes(&self.nodes);
        self.run_due_events();
        for id in self.up() {
            self.apply(id);
            if !self.stalled.contains_key(&id) && self.rng.random_bool(self.rates.sync) {
                self.sync(id);
            }
        }
        let now = self.now;
        self.stalled.retain(|_, until| *until > now);
        self.stopped.retain(|_, until| *until > now);
    }

    /// The state machine applies some of the ready entries.
    fn apply(&mut self, id: NodeId) {
        let node = self.nodes.get_mut(&id).expect("a known node");
        let ready = node.raft().ready_index();
        if self.rates.apply >= 1.0 {
            node.apply(ready);
        } else if node.applied < ready && self.rng.random_bool(self.rates.apply) {
            node.apply(Index(self.rng.random_range(node.applied.0..=ready.0)));
        }
    }

    pub fn step(&mut self, id: NodeId, input: Input) {
        let node = self.nodes.get_mut(&id).expect("a known node");
        if !node.is_up() {
            return;
        }
        let before = Before::of(node.raft());
        let output = node.step(input);
        self.invariants.check(Step { id, nodes: &self.nodes, output: &output, before });
        self.clients.observe(id, &output);
        self.observe(id, before, &output);
        self.carry_out(id, output);
    }

    fn carry_out(&mut self, id: NodeId, output: Output) {
        if self.trace {
            for line in print::output(id, &output) {
                println!("{} {line}", self.now);
            }
        }
        for fetch in output.fetch {
            self.coverage.count("reads from disk");
            let delay = self.rng.random_range(1..4);
            self.schedule(id, delay, Event::ReadLog(fetch));
        }
        for envelope in output.messages {
            self.send(envelope);
        }
    }

    fn send(&mut self, envelope: Envelope) {
        self.invariants.check_sent(&self.nodes, &envelope);
        if self.trace {
            println!("{} {}", self.now, print::envelope(&envelope));
        }
        if let Message::InstallSnapshot(meta) = &envelope.body {
            self.offers.push((envelope.to, meta.clone()));
            self.last_offers.insert((envelope.from, envelope.to), self.offers.len());
            let ends = Event::StreamEnds(envelope.to, self.offers.len());
            let ticks = if self.holds_streams { u64::MAX / 2 } else { STREAM_TICKS };
            self.schedule(envelope.from, ticks, ends);
        }
        self.network.send(self.now, envelope, &mut self.rng);
    }

    fn deliver(&mut self, envelope: Envelope) {
        let (leader, id) = (envelope.from, envelope.to);
        let offered = |body: &Message| {
            if let Message::InstallSnapshot(meta) = body { Some(meta.clone()) } else { None }
        };
        let snapshot = offered(&envelope.body);
        self.step(id, Input::Message(envelope));
        if let Some(meta) = snapshot {
            self.stream(leader, id, meta);
        }
    }

    /// Sends a snapshot to a node. A node with a newer snapshot replies with that one. The stream
    /// may break, which is reported to the leader.
    fn stream(&mut self, leader: NodeId, id: NodeId, meta: SnapshotMeta) {
        if self.holds_streams {
            return;
        }
        let known = self.nodes[&id].disk.snapshot().cloned();
        if let Some(known) = known.filter(|known| known.last.index >= meta.last.index) {
            self.schedule(id, 1, Event::Step(Input::SnapshotReceived(known)));
        } else if self.rng.random_bool(self.rates.break_stream) {
            self.coverage.count("broken snapshot streams");
            let delay = self.rng.random_range(1..20);
            if let Some(offer) = self.last_offers.get(&(leader, id)).copied() {
                self.schedule(leader, delay, Event::StreamEnds(id, offer));
            }
        } else {
            let delay = self.rng.random_range(1..30);
            self.schedule(id, delay, Event::SnapshotArrived(meta));
        }
    }

    pub fn sync(&mut self, id: NodeId) {
        let node = self.nodes.get_mut(&id).expect("a known node");
        let pending = node.disk.pending_batches();
        let batches =
            if self.rates.sync < 1.0 { self.rng.random_range(0..=pending) } else { pending };
        let Some((input, released)) = node.sync(batches) else { return };
        let step_first = self.rng.random_bool(0.5);
        if step_first {
            self.step(id, input.clone());
        }
        for envelope in released {
            self.send(envelope);
        }
        if !step_first {
            self.step(id, input);
        }
    }

    pub fn schedule(&mut self, id: NodeId, delay: u64, what: Event) {
        self.events_scheduled += 1;
        let incarnation = self.nodes[&id].incarnation;
        self.scheduled.insert((self.now + delay, self.events_scheduled), (id, incarnation, what));
    }

    fn run_due_events(&mut self) {
        while let Some(first) = self.scheduled.first_entry() {
            if first.key().0 > self.now {
                break;
            }
            let (id, incarnation, what) = first.remove();
            self.run_event(id, incarnation, what);
        }
    }

    fn run_event(&mut self, id: NodeId, incarnation: u64, what: Event) {
        let node = self.nodes.get_mut(&id).expect("a known node");
        let same_process = node.is_up() && node.incarnation == incarnation;
        if !same_process && !matches!(what, Event::Restart) {
            return;
        }
        match what {
            Event::Restart if node.is_up() => {}
            Event::Restart => {
                let base = node.disk.log_base();
                node.start();
                if node.disk.log_base() != base {
                    self.coverage.count("logs replaced by a snapshot at a restart");
                }
            }
            Event::Step(input) => self.step(id, input),
            Event::ReadLog(fetch) => {
                let mut entries = node.disk.read(fetch.from, fetch.to);
                entries.truncate(self.rng.random_range(1..5));
                self.step(id, Input::Fetched(entries));
            }
            Event::StreamEnds(peer, offer) => {
                let peers = node.raft().status().peers;
                let waits =
                    |(of, status): &(NodeId, PeerStatus)| *of == peer && status.snapshot.is_some();
                let is_last = self.last_offers.get(&(id, peer)) == Some(&offer);
                if is_last && peers.iter().any(waits) {
                    self.step(id, Input::SnapshotFailed(peer));
                }
            }
            Event::SnapshotArrived(meta) => {
                node.disk.store_snapshot(meta.clone());
                let delay = self.rng.random_range(0..4);
                self.schedule(id, delay, Event::Step(Input::SnapshotReceived(meta)));
                if self.rng.random_bool(8.0 * self.rates.crash) {
                    self.crash(id);
                }
            }
            Event::SnapshotWritten(meta, compact_to) => {
                self.invariants.check_described(&meta);
                node.disk.store_snapshot(meta.clone());
                let delay = self.rng.random_range(0..4);
                self.schedule(id, delay, Event::Step(Input::SnapshotTaken { meta, compact_to }));
            }
        }
    }

    fn observe(&mut self, id: NodeId, before: Before, output: &Output) {
        let raft = self.nodes[&id].raft();
        let snapshot = raft.snapshot().map_or(Index(0), |snapshot| snapshot.last.index);
        let elected = raft.role() == RoleName::Leader && before.role != RoleName::Leader;
        let in_joint = elected && raft.status().membership.is_joint();
        let keeps_entries = output.compact.as_ref().is_some_and(|base| base.last.index < snapshot);
        let truncates = output.persist.as_ref().and_then(|persist| persist.truncate_from);
        self.coverage.add(INSTALLED_SNAPSHOTS, u64::from(output.install.is_some()));
        self.coverage.add("elections in a joint configuration", u64::from(in_joint));
        self.coverage
            .add("compactions that kept entries of the snapshot", u64::from(keeps_entries));
        self.coverage.add("truncations", u64::from(truncates.is_some()));
    }

    pub fn up(&self) -> Vec<NodeId> {
        self.nodes.iter().filter(|(_, node)| node.is_up()).map(|(id, _)| *id).collect()
    }
}

/// Random limits, small enough that a run reaches each of them.
fn random_config(id: NodeId, seed: u64, rng: &mut Xoshiro256PlusPlus) -> Config {
    Config {
        max_append_bytes: pick([1, 300, 30_000], rng),
        window_messages: rng.random_range(1..5),
        window_bytes: pick([1, 600, 30_000], rng),
        log_cache_bytes: pick([0, 450, 30_000], rng),
        max_uncommitted_bytes: pick([600, 30_000], rng),
        ..quick_config(id, seed)
    }
}

fn pick<T: Copy, const N: usize>(choices: [T; N], rng: &mut Xoshiro256PlusPlus) -> T {
    choices[rng.random_range(0..N)]
}
