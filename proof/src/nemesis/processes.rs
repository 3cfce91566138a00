//! Runs nodes as local processes. As root, each node gets its own network namespace if possible.
//! Otherwise all nodes use loopback.

use std::fs;
use std::os::unix::process::ExitStatusExt;
use std::path::{Path, PathBuf};
use std::process::ExitStatus;
use std::time::{Duration, SystemTime};

use protocol::settings::Program;
use protocol::wire::Endpoint;
use rustix::process::Signal;
use serde_json::json;
use tokio::time::{Instant, sleep};

use super::clock;
use super::exits::{KILLED, needs_operator};
use super::failing;
use super::fault::{Fault, Kind, Need};
use super::network::Network;
use super::node::{Node, NodeKind, PEERS_FILE, Place};
use super::places::{make_bridge, make_network, places};
use super::report::Counts;
use super::site::{Record, Site};
use super::small_disk::fill;
use super::tools::run;

const HTTP_PORT: u16 = 3;
const RAFT_PORT: u16 = 4;
const ETCD_PORT: u16 = 5;
/// With the default port base, a node uses etcd's own port.
const DEFAULT_PORT_BASE: u16 = 6000;
const DEFAULT_ETCD_PORT: u16 = 2379;
/// Pause between the nodes of a rolling restart.
const RESTART_PAUSE: Duration = Duration::from_millis(500);
/// Size of the small disk: a few segments of the log, and a few copies of the history of the store.
const SMALL_DISK: &str = "320m";

/// A cluster of local processes.
pub struct Processes {
    nodes: Vec<Node>,
    networks: Vec<Network>,
    record: Record,
}

impl Processes {
    /// Starts the nodes. All their files are below `root`, which must be a short path.
    ///
    /// If network namespaces are possible, the caller must already be root in its own network,
    /// mount and process namespaces. With `clocks`, the processes load a library that can change
    /// their time, if it is installed.
    ///
    /// # Errors
    /// If a node cannot be started.
    pub async fn start(
        nodes: usize,
        binaries: &Path,
        root: &Path,
        no_networks: Option<String>,
        with_clocks: bool,
        node_kind: &NodeKind,
    ) -> anyhow::Result<Self> {
        anyhow::ensure!((2..=20).contains(&nodes), "choose 2 to 20 nodes");
        let mut site = Self { nodes: Vec::new(), networks: Vec::new(), record: Record::default() };
        if no_networks.is_none() {
            make_bridge().await?;
        }
        site.try_clock_and_trace(root, with_clocks).await;
        if !matches!(node_kind, NodeKind::Program(_)) {
            site.record.exclude(Need::Program, "the state machine is built in");
        }
        let places = places(nodes, root, no_networks.is_none(), node_kind)?;
        if *node_kind == NodeKind::Embedded {
            site.record.exclude(Need::Processes, "a node is one process");
            write_peers(root, &places)?;
        }
        let seeds: Vec<_> =
            places.iter().map(|place| format!("{}:{}", place.address, place.port_base)).collect();
        for (number, mut place) in places.into_iter().enumerate() {
            let others = seeds.iter().enumerate().filter(|(other, _)| *other != number);
            place.seeds = others.map(|(_, seed)| seed.clone()).collect();
            fs::create_dir_all(place.dir.join("data"))?;
            if let Some(namespace) = &place.namespace {
                site.networks.push(make_network(namespace, &place.address).await?);
            }
            place.clock =
                clock::library().filter(|_| !site.record.obstacles.contains_key(&Need::Clock));
            let node = Node::new(place, binaries, number == 0);
            clock::reset(&node.clock())?;
            site.nodes.push(node);
        }
        site.try_networks(no_networks).await;
        site.restart_ended().await?;
        Ok(site)
    }

    /// Returns the etcd port of each node, as `host:port`.
    pub fn etcd_addresses(&self) -> Vec<String> {
        let address = |place: &Place| match place.port_base {
            DEFAULT_PORT_BASE => format!("{}:{DEFAULT_ETCD_PORT}", place.address),
            base => format!("{}:{}", place.address, base + ETCD_PORT),
        };
        self.nodes.iter().map(|node| address(&node.place)).collect()
    }

    async fn try_clock_and_trace(&mut self, root: &Path, with_clocks: bool) {
        let clock = if with_clocks {
            clock::obstacle(&root.join("clock")).await
        } else {
            Some("switched off".to_owned())
        };
        let trace = failing::obstacle().await;
        let scale = Some("the number of processes is fixed".to_owned());
        let whys = [(Need::Clock, clock), (Need::Trace, trace), (Need::Scale, scale)];
        self.record.obstacles.extend(whys.into_iter().filter_map(|(need, why)| Some((need, why?))));
    }

    async fn try_networks(&mut self, no_networks: Option<String>) {
        if let Some(why) = no_networks {
            for need in [Need::Cut, Need::Loss, Need::Delay, Need::SmallDisk] {
                self.record.obstacles.insert(need, why.clone());
            }
            return;
        }
        self.record.obstacles.extend(self.networks[0].obstacles().await);
        let last = self.nodes.len() - 1;
        let data = self.nodes[last].data();
        match run(&format!("mount -t tmpfs -o size={SMALL_DISK} tmpfs {}", data.display())).await {
            Ok(_) => self.record.small = Some(last),
            Err(why) => {
                drop(self.record.obstacles.insert(Need::SmallDisk, format!("{why:#}")));
            }
        }
    }

    fn filler(&self) -> Option<PathBuf> {
        Some(self.nodes[self.record.small?].data().join("filler"))
    }

    /// Checks the new lines in the log of a node, and returns them.
    fn read_log(&mut self, node: usize) -> anyhow::Result<String> {
        let lines = self.nodes[node].new_lines()?;
        lines.lines().for_each(|line| self.record.check_line(node, line));
        Ok(lines)
    }

    /// Does what a service manager and an operator do: starts a node that has ended, and restarts
    /// one whose supervisor gave up on a process.
    async fn revive(&mut self, node: usize) -> anyhow::Result<()> {
        if self.read_log(node)?.contains("It is not restarted") {
            self.stop(node).await?;
        }
        if let Some(status) = self.nodes[node].start()? {
            self.check_end(node, status)?;
        }
        Ok(())
    }

    async fn stop(&mut self, node: usize) -> anyhow::Result<()> {
        let status = self.nodes[node].end(Signal::TERM).await?;
        if !status.success() {
            return self.check_end(node, status);
        }
        self.record.count("nodes stopped normally");
        self.read_log(node).map(drop)
    }

    /// Checks the end of a node that was no normal stop.
    fn check_end(&mut self, node: usize, status: ExitStatus) -> anyhow::Result<()> {
        self.read_log(node)?;
        if self.nodes[node].is_embedded() {
            let killed = (status.signal() == Some(Signal::KILL.as_raw())).then_some(KILLED);
            self.record.check_exit(node, Program::Raft, status.code().or(killed));
        } else if !needs_operator(self.record.fault.as_ref()) {
            self.record.errors.push(format!("node {node} ended: {status}"));
        }
        Ok(())
    }

    /// Signals all processes first, then waits for whole nodes.
    async fn kill(&mut self, nodes: &[usize], fault: &Fault) -> anyhow::Result<()> {
        for &node in nodes {
            // In about half of the faults, the process stays down until the fault ends.
            if fault.other.is_multiple_of(2) {
                self.nodes[node].signal_supervisor(Signal::STOP);
            }
            for &program in fault.programs() {
                if self.nodes[node].signal(&[program], Signal::KILL) {
                    self.record.count(&format!("kill -9 of {program}"));
                    self.record.has_effect = true;
                }
            }
        }
        for &node in nodes.iter().filter(|_| fault.programs() == Program::ALL) {
            self.nodes[node].end(Signal::KILL).await?;
        }
        Ok(())
    }

    async fn rolling_restart(&mut self) -> anyhow::Result<()> {
        for node in 0..self.nodes.len() {
            self.stop(node).await?;
            self.revive(node).await?;
            sleep(RESTART_PAUSE).await;
        }
        self.record.has_effect = true;
        Ok(())
    }

    async fn wipe(&mut self, fault: &Fault) -> anyhow::Result<()> {
        self.kill(&[fault.node], fault).await?;
        for entry in fs::read_dir(self.nodes[fault.node].data())? {
            let path = entry?.path();
            if path.is_dir() { fs::remove_dir_all(path)? } else { fs::remove_file(path)? }
        }
        self.record.count("wiped disks");
        Ok(())
    }

    async fn cut(&self, fault: &Fault) -> anyhow::Result<()> {
        for (deaf, other) in fault.deaf_pairs(self.nodes.len()) {
            self.networks[deaf].ignore(&self.nodes[other].place.address).await?;
        }
        Ok(())
    }

    async fn jump_clock(&mut self, fault: &Fault) -> anyhow::Result<()> {
        clock::jump(&self.nodes[fault.node].clock(), fault.other.is_multiple_of(2))?;
        self.nodes[fault.node].signal(&[Program::Raft], Signal::HUP);
        let deadline = Instant::now() + clock::EVIDENCE_LIMIT;
        while !self.record.has_effect && Instant::now() < deadline {
            sleep(clock::POLL_INTERVAL).await;
            let is_far_off = |line: &str| clock::is_far_off(line, SystemTime::now());
            self.record.has_effect = self.read_log(fault.node)?.lines().any(is_far_off);
        }
        Ok(())
    }
}

/// Writes the file with which embedded nodes find each other.
fn write_peers(root: &Path, places: &[Place]) -> anyhow::Result<()> {
    let addresses = |port: u16| {
        let places = places.iter();
        let addresses = places.map(|place| format!("{}:{}", place.address, place.port_base + port));
        addresses.collect::<Vec<_>>()
    };
    let peers = json!({ "peers": addresses(RAFT_PORT), "apis": addresses(HTTP_PORT) });
    Ok(fs::write(root.join(PEERS_FILE), peers.to_string())?)
}

impl Site for Processes {
    fn nodes(&self) -> usize {
        self.nodes.len()
    }

    fn endpoints(&self) -> Vec<Endpoint> {
        let places = self.nodes.iter().map(|node| &node.place);
        let raft = |place: &Place| {
            Endpoint::Tcp(format!("{}:{}", place.address, place.port_base + RAFT_PORT))
        };
        places.map(raft).collect()
    }

    fn node_at(&self, endpoint: &Endpoint) -> Option<usize> {
        self.endpoints().iter().position(|other| other == endpoint)
    }

    fn obstacle(&self, kind: Kind) -> Option<String> {
        self.record.obstacles.get(&kind.need()?).cloned()
    }

    async fn begin(&mut self, fault: &Fault) -> anyhow::Result<()> {
        self.restart_ended().await?;
        self.record.fault = Some(fault.clone());
        self.record.has_effect = false;
        match fault.kind {
            Kind::Wipe => self.wipe(fault).await,
            Kind::KillNode | Kind::KillRaft | Kind::KillMachine | Kind::KillMember => {
                self.kill(&[fault.node], fault).await
            }
            Kind::KillRafts | Kind::KillAll => {
                self.kill(&(0..self.nodes.len()).collect::<Vec<_>>(), fault).await
            }
            Kind::PauseNode | Kind::PauseRaft | Kind::PauseMachine => {
                self.record.has_effect =
                    self.nodes[fault.node].signal(fault.programs(), Signal::STOP);
                Ok(())
            }
            Kind::KillProgram => {
                self.record.has_effect = self.nodes[fault.node].signal_program(Signal::KILL);
                Ok(())
            }
            Kind::PauseProgram => {
                self.record.has_effect = self.nodes[fault.node].signal_program(Signal::STOP);
                Ok(())
            }
            Kind::RollingRestart => self.rolling_restart().await,
            Kind::Isolate | Kind::Deaf | Kind::Mute | Kind::PartialPartition | Kind::Split => {
                self.cut(fault).await
            }
            Kind::Lossy => self.networks[fault.node].lose().await,
            Kind::Slow => self.networks[fault.node].slow_down().await,
            Kind::FullDisk => {
                if let Some(filler) = self.filler() {
                    self.record.has_effect = fill(&filler)?;
                }
                Ok(())
            }
            Kind::FailingSync => match self.nodes[fault.node].pid(Program::Raft) {
                Some(pid) => failing::fail_syncs(pid).await,
                None => Ok(()),
            },
            Kind::ClockJump => self.jump_clock(fault).await,
            Kind::Scale => anyhow::bail!("not possible here"),
        }
    }

    async fn heal(&mut self) -> anyhow::Result<()> {
        self.record.heal_networks(&self.networks).await?;
        if let Some(filler) = self.filler().filter(|filler| filler.exists()) {
            fs::remove_file(filler)?;
        }
        for node in &self.nodes {
            node.signal_supervisor(Signal::CONT);
            node.signal(&Program::ALL, Signal::CONT);
            node.continue_performers();
            clock::reset(&node.clock())?;
        }
        self.restart_ended().await
    }

    async fn restart_ended(&mut self) -> anyhow::Result<()> {
        for node in 0..self.nodes.len() {
            self.revive(node).await?;
        }
        Ok(())
    }

    async fn finish_fault(&mut self) -> anyhow::Result<bool> {
        self.restart_ended().await?;
        self.record.fault = None;
        Ok(self.record.has_effect)
    }

    async fn results(&mut self) -> (Counts, Vec<String>) {
        if let Err(why) = (0..self.nodes.len()).try_for_each(|node| self.read_log(node).map(drop)) {
            self.record.errors.push(format!("the logs cannot be read: {why:#}"));
        }
        (self.record.counts.clone(), self.record.errors.clone())
    }
}
