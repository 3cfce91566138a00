//! Injects faults into containers.

use std::fs;
use std::time::{Duration, SystemTime};

use protocol::settings::Program;
use rustix::process::{Signal, kill_process};
use tokio::time::{Instant, sleep};

use super::super::clock;
use super::super::failing;
use super::super::fault::Fault;
use super::super::tools::run;
use super::Containers;

/// Pause between the containers of a rolling restart.
const RESTART_PAUSE: Duration = Duration::from_secs(2);

impl Containers {
    pub(super) async fn kill_programs(&mut self, nodes: &[usize], programs: &[Program]) {
        let mut targets = Vec::new();
        for node in nodes {
            targets.extend(self.nodes[*node].pids(programs).await);
        }
        for (program, pid) in targets {
            if kill_process(pid, Signal::KILL).is_ok() {
                self.record.count(&format!("kill -9 of {}", program.name()));
                self.record.has_effect = true;
            }
        }
    }

    pub(super) async fn kill_nodes(&mut self, nodes: &[usize]) -> anyhow::Result<()> {
        let ids: Vec<_> = nodes.iter().map(|node| self.nodes[*node].id.as_str()).collect();
        run(&format!("docker kill {}", ids.join(" "))).await?;
        for _ in nodes {
            self.record.count("kill -9 of a container");
        }
        self.record.has_effect = true;
        Ok(())
    }

    pub(super) async fn pause_programs(&mut self, node: usize, programs: &[Program]) {
        for (_, pid) in self.nodes[node].pids(programs).await {
            if kill_process(pid, Signal::STOP).is_ok() {
                self.stopped.push(pid);
                self.record.has_effect = true;
            }
        }
    }

    pub(super) async fn disconnect(&self, node: usize) -> anyhow::Result<()> {
        self.docker(&format!("network disconnect {}", self.network()), node).await
    }

    pub(super) async fn cut(&self, fault: &Fault) -> anyhow::Result<()> {
        for (deaf, other) in fault.deaf_pairs(self.nodes.len()) {
            self.inside(deaf).ignore(&self.nodes[other].address).await?;
        }
        Ok(())
    }

    pub(super) async fn rolling_restart(&self) -> anyhow::Result<()> {
        for node in 0..self.nodes.len() {
            self.docker("restart --time 30", node).await?;
            sleep(RESTART_PAUSE).await;
        }
        Ok(())
    }

    /// Deletes the data of a worker. All workers share a volume; file `slot` in each directory
    /// names its owner.
    pub(super) async fn wipe(&mut self, node: usize) -> anyhow::Result<()> {
        let volume =
            format!("docker volume inspect -f {{{{.Mountpoint}}}} {}_worker-data", self.project);
        let volume = run(&volume).await?;
        self.kill_nodes(&[node]).await?;
        self.record.has_effect = false;
        for slot in fs::read_dir(volume.trim())? {
            let slot = slot?.path();
            let owner = fs::read_to_string(slot.join("slot")).unwrap_or_default();
            if !owner.trim().is_empty() && self.nodes[node].id.starts_with(owner.trim()) {
                fs::remove_dir_all(&slot)?;
                self.record.count("wiped disks");
                self.record.has_effect = true;
            }
        }
        Ok(())
    }

    pub(super) async fn fail_syncs(&self, node: usize) -> anyhow::Result<()> {
        let pids = self.nodes[node].pids(&[Program::Raft]).await;
        let Some((_, pid)) = pids.first() else { return Ok(()) };
        failing::fail_syncs(*pid).await
    }

    pub(super) async fn jump_clock(&mut self, fault: &Fault, node: usize) -> anyhow::Result<()> {
        let container = self.nodes[node].clone();
        clock::jump(&self.clock(node), fault.other.is_multiple_of(2))?;
        for (_, pid) in container.pids(&[Program::Raft]).await {
            // The process may have ended in the meantime.
            let _gone = kill_process(pid, Signal::HUP);
        }
        let deadline = Instant::now() + clock::EVIDENCE_LIMIT;
        while !self.record.has_effect && Instant::now() < deadline {
            sleep(clock::POLL_INTERVAL).await;
            // Lines from before the jump were read earlier.
            for line in self.logs.fresh(&container.id).await? {
                self.record.has_effect |= clock::is_far_off(&line, SystemTime::now());
                self.record.check_line(node, &line);
            }
        }
        Ok(())
    }

    pub(super) async fn scale(&self, workers: usize) -> anyhow::Result<()> {
        let words = format!("{} up --detach --scale worker={workers} --no-recreate", self.compose);
        run(&words).await.map(drop)
    }
}
