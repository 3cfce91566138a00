//! Runs nodes as containers of the compose file, on one network of the engine.

mod faults;
mod healing;

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Context as _;
use protocol::settings::Program;
use protocol::wire::Endpoint;
use rustix::process::{Pid, Signal, kill_process};
use tokio::time::Instant;

use super::clock;
use super::engine::{Container, Logs, containers};
use super::exits::needs_operator;
use super::failing;
use super::fault::{Fault, Kind, Need};
use super::network::Network;
use super::report::Counts;
use super::site::{Record, Site};
use super::small_disk::fill;
use super::tools::{has, run};

const RAFT_PORT: u16 = 6004;
/// Last bytes of the addresses that the engine assigns on a small network. Clients try all of them.
const ADDRESSES: std::ops::Range<u8> = 2..12;
/// File with the clock offset in a container, if the container supports it.
const CLOCK: &str = "tmp/clock";
/// Interval between two checks for processes that are down.
const CHECK_INTERVAL: Duration = Duration::from_secs(12);

/// A running compose project.
pub struct Containers {
    project: String,
    compose: String,
    small_disk: Option<PathBuf>,
    /// Network address without its last number.
    prefix: String,
    nodes: Vec<Container>,
    logs: Logs,
    stopped: Vec<Pid>,
    /// Number of workers before scaling up.
    workers_before: Option<usize>,
    checked_at: Instant,
    /// For each container: number of restarts at the last check.
    restarts: BTreeMap<String, u64>,
    record: Record,
}

impl Containers {
    /// Connects to a running project. The caller starts and stops the project.
    ///
    /// # Errors
    /// If the project is not running.
    pub async fn find(
        project: String,
        compose: String,
        small_disk: Option<PathBuf>,
    ) -> anyhow::Result<Self> {
        let mut site = Self {
            project,
            compose,
            small_disk,
            prefix: String::new(),
            nodes: Vec::new(),
            logs: Logs::default(),
            stopped: Vec::new(),
            workers_before: None,
            checked_at: Instant::now(),
            restarts: BTreeMap::new(),
            record: Record::default(),
        };
        site.refresh().await?;
        let address = site.nodes.first().map_or_default(|node| node.address.clone());
        let (prefix, _) = address.rsplit_once('.').context("no container with an address")?;
        prefix.clone_into(&mut site.prefix);
        site.try_out().await;
        Ok(site)
    }

    /// Updates the list of containers, the introducer first.
    async fn refresh(&mut self) -> anyhow::Result<()> {
        self.nodes = containers(&self.project).await?;
        Ok(())
    }

    async fn try_out(&mut self) {
        if has("nsenter") {
            self.record.obstacles = self.inside(0).obstacles().await;
        } else {
            for need in [Need::Cut, Need::Loss, Need::Delay] {
                self.record.exclude(need, "needs nsenter");
            }
        }
        self.record.exclude(Need::Program, "the state machine is built in");
        // The introducer is the first container.
        self.record.small = self.small_disk.as_ref().map(|_| 0);
        if self.small_disk.is_none() {
            self.record.exclude(Need::SmallDisk, "needs a small disk as a volume");
        }
        self.record.obstacles.extend(failing::obstacle().await.map(|why| (Need::Trace, why)));
        for node in 0..self.nodes.len() {
            // The processes may have been started only now.
            let _in_time = self.wait_until_complete(node).await;
            let rafts = self.nodes[node].pids(&[Program::Raft]).await;
            if rafts.is_empty() || !rafts.iter().all(|(_, pid)| clock::is_in(*pid)) {
                let reason = "needs a library in the containers (Debian: libfaketime)";
                self.record.exclude(Need::Clock, reason);
            }
        }
    }

    async fn docker(&self, verb: &str, node: usize) -> anyhow::Result<()> {
        run(&format!("docker {verb} {}", self.nodes[node].id)).await.map(drop)
    }

    fn network(&self) -> String {
        format!("{}_default", self.project)
    }

    fn inside(&self, node: usize) -> Network {
        Network { enter: format!("nsenter --net --target {}", self.nodes[node].pid) }
    }

    /// Returns the file with the clock offset of a container.
    fn clock(&self, node: usize) -> PathBuf {
        Path::new("/proc").join(&self.nodes[node].pid).join("root").join(CLOCK)
    }
}

fn filler(disk: &Path) -> PathBuf {
    disk.join("filler")
}

impl Site for Containers {
    fn nodes(&self) -> usize {
        self.nodes.len()
    }

    fn endpoints(&self) -> Vec<Endpoint> {
        ADDRESSES.map(|last| Endpoint::Tcp(format!("{}.{last}:{RAFT_PORT}", self.prefix))).collect()
    }

    fn node_at(&self, endpoint: &Endpoint) -> Option<usize> {
        let endpoint = endpoint.to_string();
        let (host, _) = endpoint.rsplit_once(':')?;
        self.nodes.iter().position(|node| node.address == host)
    }

    fn obstacle(&self, kind: Kind) -> Option<String> {
        self.record.obstacles.get(&kind.need()?).cloned()
    }

    /// Never wipes the introducer, because it would create a second cluster.
    fn retarget(&self, mut fault: Fault) -> Fault {
        if fault.kind == Kind::Wipe && self.nodes[fault.node].is_introducer() {
            fault.node = self.nodes.len() - 1;
        }
        fault
    }

    async fn begin(&mut self, fault: &Fault) -> anyhow::Result<()> {
        self.refresh().await?;
        self.read_logs().await?;
        self.record.fault = Some(fault.clone());
        self.record.has_effect = false;
        let all: Vec<_> = (0..self.nodes.len()).collect();
        let node = fault.node.min(self.nodes.len() - 1);
        match fault.kind {
            Kind::Wipe => self.wipe(node).await?,
            Kind::KillNode => self.kill_nodes(&[node]).await?,
            Kind::KillAll => self.kill_nodes(&all).await?,
            Kind::KillRafts => self.kill_programs(&all, fault.programs()).await,
            Kind::KillRaft | Kind::KillMachine | Kind::KillMember => {
                self.kill_programs(&[node], fault.programs()).await;
            }
            Kind::PauseNode => {
                self.docker("pause", node).await?;
                self.record.has_effect = true;
            }
            Kind::PauseRaft | Kind::PauseMachine => {
                self.pause_programs(node, fault.programs()).await;
            }
            Kind::RollingRestart => {
                self.rolling_restart().await?;
                self.record.has_effect = true;
            }
            Kind::Isolate => {
                self.disconnect(node).await?;
                self.record.has_effect = true;
            }
            Kind::Deaf | Kind::Mute | Kind::PartialPartition | Kind::Split => {
                self.cut(fault).await?;
            }
            Kind::Lossy => self.inside(node).lose().await?,
            Kind::Slow => self.inside(node).slow_down().await?,
            Kind::FullDisk => {
                if let Some(disk) = &self.small_disk {
                    self.record.has_effect = fill(&filler(disk))?;
                }
            }
            Kind::FailingSync => self.fail_syncs(node).await?,
            Kind::Scale => {
                let before = self.nodes.len();
                let workers = before - 1;
                self.workers_before = Some(workers);
                self.scale(workers + 1).await?;
                self.refresh().await?;
                self.record.has_effect = self.nodes.len() > before;
            }
            Kind::ClockJump => self.jump_clock(fault, node).await?,
            Kind::KillProgram | Kind::PauseProgram => anyhow::bail!("not possible here"),
        }
        Ok(())
    }

    async fn heal(&mut self) -> anyhow::Result<()> {
        for pid in std::mem::take(&mut self.stopped) {
            // The process may have been killed with its container.
            let _gone = kill_process(pid, Signal::CONT);
        }
        if let Some(filler) =
            self.small_disk.as_deref().map(filler).filter(|filler| filler.exists())
        {
            fs::remove_file(filler)?;
        }
        self.refresh().await?;
        if let Some(workers) = self.workers_before.take() {
            // The engine deletes the log together with the container.
            self.read_logs().await?;
            self.scale(workers).await?;
            self.refresh().await?;
        }
        for node in 0..self.nodes.len() {
            self.revive(node).await?;
        }
        self.refresh().await?;
        let fault = self.record.fault.as_ref().map(|fault| fault.kind);
        // An isolated container was only disconnected from the network.
        if fault != Some(Kind::Isolate) {
            let networks: Vec<_> = (0..self.nodes.len()).map(|node| self.inside(node)).collect();
            self.record.heal_networks(&networks).await?;
        }
        if fault == Some(Kind::ClockJump) {
            (0..self.nodes.len()).try_for_each(|node| clock::reset(&self.clock(node)))?;
        }
        self.restart_given_up().await
    }

    /// A process may end late because of a full disk.
    async fn restart_ended(&mut self) -> anyhow::Result<()> {
        let is_due = self.checked_at.elapsed() > CHECK_INTERVAL;
        if is_due && needs_operator(self.record.fault.as_ref()) {
            self.restart_given_up().await?;
        }
        Ok(())
    }

    async fn finish_fault(&mut self) -> anyhow::Result<bool> {
        self.refresh().await?;
        self.read_logs().await?;
        for node in &self.nodes {
            clock::delete_container_files(&node.pid);
        }
        self.record.fault = None;
        Ok(self.record.has_effect)
    }

    async fn results(&mut self) -> (Counts, Vec<String>) {
        let looked = self.refresh().await;
        let read = if looked.is_ok() { self.read_logs().await } else { looked };
        if let Err(why) = read {
            self.record.errors.push(format!("the logs cannot be read: {why:#}"));
        }
        (self.record.counts.clone(), self.record.errors.clone())
    }
}
