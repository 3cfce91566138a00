//! The 28 tests of MIT 6.5840 lab 3, under their original names. Each runs with several seeds and
//! the timing of a real cluster, on a reliable and on an unreliable network. Broken connections are
//! not reported to the nodes.

mod agreement;
mod elections;
mod persistence;
mod snapshots;

use std::collections::BTreeSet;
use std::panic::{AssertUnwindSafe, catch_unwind};

use raft::consensus::{Config, Index, Input, LogId, NodeId, RoleName};
use rand::{Rng, RngExt};

use crate::core_simulation::DEFAULT_SEEDS;
use crate::core_simulation::network::NetworkFaults;
use crate::core_simulation::world::World;
use crate::support::coverage::{first_seed, seed_count};
use crate::support::quick_config;

/// Ticks in a second.
const SECOND: u64 = 100;
/// Entries between two snapshots of a server.
const SNAPSHOT_INTERVAL: u64 = 10;

/// Runs one seed for fifty of the random simulation: twenty by default.
fn over_seeds(run: impl Fn(u64)) {
    let count = seed_count(DEFAULT_SEEDS).div_ceil(50).max(2);
    for seed in first_seed()..first_seed() + count {
        let outcome = catch_unwind(AssertUnwindSafe(|| run(seed)));
        assert!(outcome.is_ok(), "failed with seed {seed}");
    }
}

/// Runs a test on a reliable and on an unreliable network.
fn on_both_networks(servers: usize, run: impl Fn(Lab)) {
    over_seeds(|seed| run(Lab::new(seed, servers)));
    println!("all seeds passed on a reliable network");
    over_seeds(|seed| run(Lab::new(seed, servers).unreliable()));
}

/// A cluster with the interface of the course's tests. Servers are numbered from zero.
struct Lab {
    world: World,
    servers: usize,
    disconnected: BTreeSet<usize>,
    takes_snapshots: bool,
    /// Bytes of all commands that a server accepted.
    started_bytes: usize,
}

impl Lab {
    fn new(seed: u64, servers: usize) -> Self {
        let config = |id| Config {
            heartbeat_ticks: 5,
            election_ticks_min: 30,
            election_ticks_max: 60,
            ..quick_config(id, seed)
        };
        let mut world = World::calm_with(seed, config);
        let ids: Vec<u64> = (1..=servers as u64).collect();
        world.bootstrap(&ids);
        Self {
            world,
            servers,
            disconnected: BTreeSet::new(),
            takes_snapshots: false,
            started_bytes: 0,
        }
    }

    /// Loses one in ten messages and delays the others by up to 26 ms.
    fn unreliable(mut self) -> Self {
        self.world.network.faults =
            NetworkFaults { loss: 0.1, delay_ticks: 2, ..NetworkFaults::default() };
        self
    }

    /// The limits of the course are for a reliable network. If a bare majority loses messages, most
    /// of its elections fail, and some seeds need many.
    fn allowing_for_losses(&self, limit: u64) -> u64 {
        if self.world.network.faults.loss > 0.0 { 6 * limit } else { limit }
    }

    fn reliable_again(&mut self) {
        self.world.network.faults = NetworkFaults::default();
    }

    /// Delays two thirds of the replies by 0.2 to 2.2 seconds; short delays are more frequent.
    fn long_reordering(&mut self) {
        self.world.network.faults.late_replies = 2.0 / 3.0;
    }

    /// Each server takes a snapshot every ten entries and compacts its log.
    fn with_snapshots(mut self) -> Self {
        self.takes_snapshots = true;
        self
    }

    fn all(&self) -> std::ops::Range<usize> {
        0..self.servers
    }

    fn random(&mut self, below: u64) -> u64 {
        self.world.rng.next_u64() % below
    }

    fn random_server(&mut self) -> usize {
        self.world.rng.random_range(0..self.servers)
    }

    fn after(&self, server: usize, steps: usize) -> usize {
        (server + steps) % self.servers
    }

    fn sleep(&mut self, ticks: u64) {
        (0..ticks).for_each(|_| self.tick());
    }

    fn tick(&mut self) {
        self.world.tick();
        if self.takes_snapshots {
            self.all().for_each(|server| self.snapshot(server));
        }
    }

    fn snapshot(&mut self, server: usize) {
        let node = &self.world.nodes[&id(server)];
        let Some(raft) = node.up() else { return };
        let at = Index((node.applied.0 + 1) / SNAPSHOT_INTERVAL * SNAPSHOT_INTERVAL).prev();
        let known = node.disk.snapshot().map_or(Index(0), |meta| meta.last.index);
        let Some(meta) = raft.describe(at).filter(|_| at > known) else { return };
        self.world.invariants.check_described(&meta);
        let node = self.world.nodes.get_mut(&id(server)).expect("a known node");
        node.disk.store_snapshot(meta.clone());
        self.world.step(id(server), Input::SnapshotTaken { meta, compact_to: at });
    }

    fn is_up(&self, server: usize) -> bool {
        self.world.nodes[&id(server)].is_up()
    }

    fn is_connected(&self, server: usize) -> bool {
        !self.disconnected.contains(&server)
    }

    fn disconnect(&mut self, servers: impl IntoIterator<Item = usize>) {
        self.disconnected.extend(servers);
        self.rewire();
    }

    fn connect(&mut self, servers: impl IntoIterator<Item = usize>) {
        for server in servers {
            self.disconnected.remove(&server);
        }
        self.rewire();
    }

    fn rewire(&mut self) {
        self.world.network.heal();
        for &alone in &self.disconnected {
            for other in self.all() {
                self.world.network.cut(id(alone), id(other));
                self.world.network.cut(id(other), id(alone));
            }
        }
    }

    /// Crashes the process. A random part of its unsynced writes survives.
    fn shut_down(&mut self, server: usize) {
        let node = self.world.nodes.get_mut(&id(server)).expect("a known node");
        if node.is_up() {
            let writes = node.disk.pending_writes();
            node.crash(self.world.rng.random_range(0..=writes));
            self.world.clients.forget(id(server));
        }
    }

    fn restart(&mut self, server: usize) {
        let node = self.world.nodes.get_mut(&id(server)).expect("a known node");
        if !node.is_up() {
            node.start();
        }
    }

    fn restart_all(&mut self) {
        self.all().for_each(|server| self.shut_down(server));
        self.all().for_each(|server| self.restart(server));
    }

    /// Submits a new command to a server. Returns its log position, or `None` if the
    /// server does not lead.
    fn start(&mut self, server: usize) -> Option<LogId> {
        self.start_of(0, server)
    }

    /// Like `start`, with a command of at least this many bytes.
    fn start_of(&mut self, bytes: usize, server: usize) -> Option<LogId> {
        let before = self.world.nodes[&id(server)].up()?.last();
        let command = self.world.clients.command_of(bytes);
        self.world.step(id(server), command);
        let after = self.world.nodes[&id(server)].raft().last();
        let started = (after != before).then_some(after);
        self.started_bytes += if started.is_some() { bytes } else { 0 };
        started
    }

    /// Submits `count` new commands to the leader at once. Returns the position of the last one.
    fn start_many(&mut self, leader: usize, count: u64) -> LogId {
        let started = (0..count).map(|_| self.start(leader).expect("a leader"));
        started.last().expect("at least one")
    }

    /// Number of servers that have applied this command.
    fn appliers(&self, command: LogId) -> usize {
        if self.world.invariants.committed.id(command.index) != Some(command) {
            return 0;
        }
        self.all().filter(|&server| self.world.nodes[&id(server)].applied >= command.index).count()
    }

    /// Submits a new command until at least `expected` servers apply it. Returns its index.
    fn one(&mut self, expected: usize) -> Index {
        self.one_of_size(0, expected)
    }

    /// Like `one`, with a command of at least this many bytes.
    fn one_of_size(&mut self, bytes: usize, expected: usize) -> Index {
        let seconds = self.allowing_for_losses(10);
        let limit = self.world.now + seconds * SECOND;
        while self.world.now < limit {
            let connected: Vec<usize> =
                self.all().filter(|&server| self.is_connected(server)).collect();
            let started = connected.into_iter().find_map(|server| self.start_of(bytes, server));
            if let Some(command) = started
                && self.await_appliers(command, expected, 2 * SECOND)
            {
                return command.index;
            }
            self.tick();
        }
        panic!("no agreement of {expected} servers within {seconds} seconds");
    }

    fn one_after_another(&mut self, count: u64, expected: usize) {
        for _ in 0..count {
            self.one(expected);
        }
    }

    fn await_appliers(&mut self, command: LogId, expected: usize, ticks: u64) -> bool {
        (0..ticks).any(|_| {
            self.tick();
            self.appliers(command) >= expected
        })
    }

    /// Returns the connected server that leads the newest term. Panics unless there is exactly one.
    fn check_one_leader(&mut self) -> usize {
        let seconds = self.allowing_for_losses(5);
        for _ in 0..2 * seconds {
            self.sleep(SECOND / 2);
            let leaders: Vec<(u64, usize)> = self
                .all()
                .filter(|&server| self.is_up(server) && self.is_connected(server))
                .map(|server| (server, self.world.nodes[&id(server)].raft()))
                .filter(|(_, raft)| raft.role() == RoleName::Leader)
                .map(|(server, raft)| (raft.hard_state().term.0, server))
                .collect();
            if let Some(&(newest, leader)) = leaders.iter().max() {
                let count = leaders.iter().filter(|(term, _)| *term == newest).count();
                assert_eq!(count, 1, "several leaders in term {newest}");
                return leader;
            }
        }
        panic!("no leader after {seconds} seconds");
    }

    /// Panics if a connected server leads.
    fn check_no_leader(&self) {
        for server in self.all().filter(|&server| self.is_connected(server)) {
            let role = self.world.nodes[&id(server)].raft().role();
            assert_ne!(role, RoleName::Leader, "server {server} leads without a majority");
        }
    }

    /// Returns the common term of all connected servers. They have half a second to agree.
    fn check_terms(&mut self) -> u64 {
        for _ in 0..SECOND / 2 {
            let connected = self.all().filter(|&server| self.is_connected(server));
            let terms: BTreeSet<u64> = connected
                .map(|server| self.world.nodes[&id(server)].raft().hard_state().term.0)
                .collect();
            if let (Some(&term), 1) = (terms.first(), terms.len()) {
                return term;
            }
            self.tick();
        }
        panic!("the servers do not agree on the term");
    }

    /// Size of the largest log on disk, in bytes.
    fn log_bytes(&self) -> usize {
        let bytes = self.all().map(|server| self.world.nodes[&id(server)].disk.log_bytes());
        bytes.max().expect("at least one server")
    }
}

fn id(server: usize) -> NodeId {
    NodeId(server as u64 + 1)
}
