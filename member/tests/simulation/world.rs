//! Members in a simulated network with a seed. The simulation controls time, loss, delay,
//! partitions, pauses and restarts. The protocol code is that of the daemon.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::net::SocketAddr;

use member::codec::MAX_DATAGRAM_BYTES;
use member::encryption::KeyRing;
use member::swim::{Event, Incarnation, MemberId, Output, Profile, Settings, Start, Swim};
use protocol::member::{State, Tags};
use rand::rngs::ChaCha12Rng;
use rand::{RngExt, SeedableRng};

/// Datagrams buffered for a paused process, as in a socket buffer. Further ones are lost.
const SOCKET_BUFFER: usize = 200;

/// A process, or its slot while it is stopped.
pub(crate) struct Node {
    pub(crate) swim: Option<Swim>,
    pub(crate) address: SocketAddr,
    pub(crate) id: MemberId,
    /// Incarnation stored on disk.
    pub(crate) incarnation: u64,
    pub(crate) seeds: Vec<SocketAddr>,
    pub(crate) tags: Tags,
    pub(crate) sent_bytes: usize,
    pub(crate) keys: KeyRing,
    paused_until_ms: u64,
    waiting: usize,
    wakeup: u64,
}

/// One change in a member's view.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct StateChange {
    pub(crate) at_ms: u64,
    pub(crate) observer: usize,
    pub(crate) subject: MemberId,
    pub(crate) state: State,
}

enum Scheduled {
    Wake { node: usize, wakeup: u64 },
    Arrive { node: usize, from: SocketAddr, bytes: Vec<u8> },
}

/// The simulated network and its members.
pub(crate) struct World {
    pub(crate) now_ms: u64,
    pub(crate) nodes: Vec<Node>,
    /// Fraction of datagrams that are lost, from 0 to 1.
    pub(crate) loss: f64,
    /// Longest one-way delay in ms. The shortest is 1 ms.
    pub(crate) delay_ms: u64,
    /// Group of each node. Nodes in different groups cannot communicate.
    pub(crate) groups: Vec<u8>,
    /// Pairs of nodes that cannot communicate, smaller number first.
    pub(crate) cuts: BTreeSet<(usize, usize)>,
    pub(crate) changes: Vec<StateChange>,
    pub(crate) conflicts: usize,
    /// Number of datagrams that members rejected.
    pub(crate) dropped: usize,
    /// All datagrams sent so far, if recording is on.
    pub(crate) recording: Option<Vec<(SocketAddr, SocketAddr, Vec<u8>)>>,
    rng: ChaCha12Rng,
    queue: BTreeMap<(u64, u64), Scheduled>,
    next_order: u64,
    trace: DefaultHasher,
}

impl World {
    /// Creates `count` stopped nodes. The first is the seed of all others.
    pub(crate) fn new(seed: u64, count: usize) -> Self {
        let mut world = Self {
            now_ms: 0,
            nodes: Vec::new(),
            loss: 0.0,
            delay_ms: 3,
            groups: Vec::new(),
            cuts: BTreeSet::new(),
            changes: Vec::new(),
            conflicts: 0,
            dropped: 0,
            recording: None,
            rng: ChaCha12Rng::seed_from_u64(seed),
            queue: BTreeMap::new(),
            next_order: 0,
            trace: DefaultHasher::new(),
        };
        for _ in 0..count {
            world.add_node();
        }
        world
    }

    /// Starts `count` nodes and waits until all know each other.
    pub(crate) fn converged(seed: u64, count: usize) -> Self {
        let mut world = Self::new(seed, count);
        world.start_all();
        world.expect_within(30_000, World::all_alive);
        world.changes.clear();
        world
    }

    pub(crate) fn add_node(&mut self) -> usize {
        let number = u16::try_from(self.nodes.len()).unwrap();
        let address =
            SocketAddr::from(([10, 0, (number >> 8) as u8, (number & 0xff) as u8], 6_000));
        let seed = self.nodes.first().map(|first| first.address);
        self.nodes.push(Node {
            swim: None,
            address,
            id: MemberId(self.rng.random_range(1..=u64::MAX)),
            incarnation: 0,
            seeds: seed.into_iter().collect(),
            tags: Tags::default(),
            sent_bytes: 0,
            keys: KeyRing::default(),
            paused_until_ms: 0,
            waiting: 0,
            wakeup: 0,
        });
        self.groups.push(0);
        self.nodes.len() - 1
    }

    pub(crate) fn start_all(&mut self) {
        for node in 0..self.nodes.len() {
            self.start(node);
        }
    }

    /// Starts a process. After a crash, only its identity and incarnation are left.
    pub(crate) fn start(&mut self, number: usize) {
        let seed = self.rng.random();
        let node = &mut self.nodes[number];
        node.incarnation += 1;
        node.waiting = 0;
        node.paused_until_ms = 0;
        node.swim = Some(Swim::new(Start {
            id: node.id,
            incarnation: Incarnation(node.incarnation),
            profile: Profile {
                name: format!("node-{number}"),
                address: node.address,
                tags: node.tags.clone(),
            },
            keys: node.keys.clone(),
            settings: Settings::default(),
            seed,
            now_ms: self.now_ms,
        }));
        self.schedule_wakeup(number);
    }

    pub(crate) fn kill(&mut self, number: usize) {
        if let Some(swim) = self.nodes[number].swim.take() {
            self.nodes[number].incarnation = swim.own_status().incarnation.0;
        }
    }

    /// Erases the disk of a node.
    pub(crate) fn wipe(&mut self, number: usize) {
        self.kill(number);
        self.nodes[number].id = MemberId(self.rng.random_range(1..=u64::MAX));
        self.nodes[number].incarnation = 0;
    }

    /// Pauses a process, like SIGSTOP.
    pub(crate) fn pause(&mut self, number: usize, ms: u64) {
        self.nodes[number].paused_until_ms = self.now_ms + ms;
    }

    /// Calls a node's protocol and executes its output.
    pub(crate) fn call(&mut self, number: usize, call: impl FnOnce(&mut Swim) -> Output) {
        let Some(swim) = &mut self.nodes[number].swim else { return };
        let output = call(swim);
        self.carry_out(number, output);
        self.schedule_wakeup(number);
    }

    pub(crate) fn set_tags(&mut self, number: usize, tags: Tags) {
        self.nodes[number].tags = tags.clone();
        self.call(number, |swim| {
            swim.set_tags(tags);
            Output::default()
        });
    }

    /// Advances time.
    pub(crate) fn run(&mut self, ms: u64) {
        let end = self.now_ms + ms;
        self.run_until(end, |_| false);
        self.now_ms = end;
    }

    /// Advances time until the condition holds. Returns the elapsed time in ms.
    pub(crate) fn expect_within(&mut self, ms: u64, condition: impl Fn(&Self) -> bool) -> u64 {
        let start = self.now_ms;
        let reached = self.run_until(start + ms, condition);
        assert!(reached, "not within {ms} ms:\n{}", self.picture());
        self.now_ms - start
    }

    fn run_until(&mut self, end: u64, condition: impl Fn(&Self) -> bool) -> bool {
        let mut checked_ms = None;
        loop {
            // Checks every 10 ms only, because the check costs more than the protocol.
            if checked_ms.is_none_or(|checked| self.now_ms >= checked + 10) {
                if condition(self) {
                    return true;
                }
                checked_ms = Some(self.now_ms);
            }
            match self.queue.first_key_value() {
                Some(((at_ms, _), _)) if *at_ms <= end => self.step(),
                Some(_) | None => return condition(self),
            }
        }
    }

    fn step(&mut self) {
        let ((at_ms, order), event) = self.queue.pop_first().unwrap();
        self.now_ms = self.now_ms.max(at_ms);
        match event {
            Scheduled::Wake { node, wakeup } if self.nodes[node].wakeup == wakeup => {
                if !self.postpone(node, order, Scheduled::Wake { node, wakeup }) {
                    let now_ms = self.now_ms;
                    self.call(node, |swim| swim.tick(now_ms));
                }
            }
            Scheduled::Wake { .. } => {}
            Scheduled::Arrive { node, from, bytes } => self.arrive(node, order, from, bytes),
        }
    }

    fn arrive(&mut self, node: usize, order: u64, from: SocketAddr, bytes: Vec<u8>) {
        if self.nodes[node].paused_until_ms > self.now_ms {
            self.nodes[node].waiting += 1;
            if self.nodes[node].waiting <= SOCKET_BUFFER {
                self.postpone(node, order, Scheduled::Arrive { node, from, bytes });
            }
            return;
        }
        self.nodes[node].waiting = 0;
        (self.now_ms, node, from, &bytes).hash(&mut self.trace);
        let now_ms = self.now_ms;
        self.call(node, |swim| swim.handle(now_ms, from, &bytes));
    }

    fn postpone(&mut self, node: usize, order: u64, event: Scheduled) -> bool {
        let until_ms = self.nodes[node].paused_until_ms;
        let paused = until_ms > self.now_ms;
        if paused {
            self.queue.insert((until_ms, order), event);
        }
        paused
    }

    fn schedule_wakeup(&mut self, node: usize) {
        let Some(due_ms) = self.nodes[node].swim.as_ref().map(Swim::next_tick_ms) else { return };
        self.nodes[node].wakeup += 1;
        let wakeup = self.nodes[node].wakeup;
        self.push(due_ms.max(self.now_ms), Scheduled::Wake { node, wakeup });
    }

    fn push(&mut self, at_ms: u64, event: Scheduled) {
        self.next_order += 1;
        self.queue.insert((at_ms, self.next_order), event);
    }

    fn carry_out(&mut self, number: usize, output: Output) {
        let from = self.nodes[number].address;
        for datagram in output.send {
            assert!(datagram.bytes.len() <= MAX_DATAGRAM_BYTES, "{} bytes", datagram.bytes.len());
            if let Some(recording) = &mut self.recording {
                recording.push((from, datagram.to, datagram.bytes.clone()));
            }
            self.transmit(number, datagram.to, datagram.bytes);
        }
        if output.try_seeds {
            for address in self.nodes[number].seeds.clone() {
                if address != from {
                    self.call(number, |swim| swim.join(address));
                }
            }
        }
        for event in output.events {
            match event {
                Event::StateChanged { id, after, .. } => self.changes.push(StateChange {
                    at_ms: self.now_ms,
                    observer: number,
                    subject: id,
                    state: after,
                }),
                Event::IdConflict { .. } => self.conflicts += 1,
                Event::Dropped { .. } => self.dropped += 1,
                Event::Refuted { .. } | Event::TableFull { .. } | Event::WasPaused { .. } => {}
            }
        }
    }

    fn transmit(&mut self, sender: usize, to: SocketAddr, bytes: Vec<u8>) {
        self.nodes[sender].sent_bytes += bytes.len();
        let lost = self.rng.random_bool(self.loss);
        let delay_ms = self.rng.random_range(1..=self.delay_ms);
        let living = |node: &Node| node.address == to && node.swim.is_some();
        let Some(receiver) = self.nodes.iter().position(living) else { return };
        let pair = (sender.min(receiver), sender.max(receiver));
        let reached = self.groups[sender] == self.groups[receiver] && !self.cuts.contains(&pair);
        if !lost && reached {
            let from = self.nodes[sender].address;
            self.push(self.now_ms + delay_ms, Scheduled::Arrive { node: receiver, from, bytes });
        }
    }

    /// The state of `subject` in the view of `observer`; `None` if unknown.
    pub(crate) fn state_in_view(&self, observer: usize, subject: MemberId) -> Option<State> {
        let view = self.nodes[observer].swim.as_ref()?.view();
        view.into_iter().find(|(id, ..)| *id == subject).map(|(_, status, _)| status.state)
    }

    pub(crate) fn living(&self) -> Vec<usize> {
        (0..self.nodes.len()).filter(|node| self.nodes[*node].swim.is_some()).collect()
    }

    /// Whether all other live nodes see `subject` in this state.
    pub(crate) fn all_see(&self, subject: usize, state: State) -> bool {
        let id = self.nodes[subject].id;
        let others = self.living().into_iter().filter(|observer| *observer != subject);
        others.into_iter().all(|observer| self.state_in_view(observer, id) == Some(state))
    }

    /// Whether all live nodes see each other as alive.
    pub(crate) fn all_alive(&self) -> bool {
        self.living().into_iter().all(|subject| self.all_see(subject, State::Alive))
    }

    /// Number of times that a live node was declared dead.
    pub(crate) fn false_deaths(&self) -> usize {
        let living: Vec<_> = self.living().iter().map(|node| self.nodes[*node].id).collect();
        let deaths = self.changes.iter().filter(|change| change.state == State::Dead);
        deaths.filter(|change| living.contains(&change.subject)).count()
    }

    /// A hash of all events, to compare two runs.
    pub(crate) fn trace(&self) -> u64 {
        self.trace.finish()
    }

    fn picture(&self) -> String {
        let line = |observer: usize| {
            let states =
                self.nodes.iter().map(|node| match self.state_in_view(observer, node.id) {
                    None => '?',
                    Some(State::Alive) => 'a',
                    Some(State::Suspect) => 's',
                    Some(State::Dead) => 'D',
                    Some(State::Left) => 'L',
                });
            format!("{observer:4}: {}\n", states.collect::<String>())
        };
        self.living().into_iter().map(line).collect()
    }
}
