//! Finds out what has ended in the containers, and restores them after a fault.

use std::time::Duration;

use protocol::settings::Program;
use tokio::time::{Instant, sleep};

use super::super::engine::{Container, inspect};
use super::super::exits::needs_operator;
use super::Containers;

/// Twice the supervisor's longest restart delay, because the machine may be busy.
const RESTART: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(500);

impl Containers {
    /// Reads new log lines, and checks which processes have ended.
    pub(super) async fn read_logs(&mut self) -> anyhow::Result<()> {
        for (node, container) in self.nodes.clone().into_iter().enumerate() {
            for line in self.logs.fresh(&container.id).await? {
                self.record.check_line(node, &line);
            }
            let known = self.restarts.insert(container.id.clone(), container.restarts);
            // After a failed write, the node ends, and the engine starts it again.
            let is_expected = needs_operator(self.record.fault.as_ref());
            if container.restarts > known.unwrap_or_default() && !is_expected {
                self.record
                    .errors
                    .push(format!("container {} ended by itself", name_of(&container)));
            }
        }
        Ok(())
    }

    /// Starts the container if it does not run, and reconnects it to the network.
    pub(super) async fn revive(&mut self, node: usize) -> anyhow::Result<()> {
        let container = self.nodes[node].clone();
        match container.state.as_str() {
            "paused" => self.docker("unpause", node).await?,
            "exited" | "created" => self.docker("start", node).await?,
            _ => {}
        }
        let networks = inspect(&container.id, "{{json .NetworkSettings.Networks}}").await?;
        if !networks.contains(&self.network()) {
            let words = format!("network connect --alias {} {}", container.service, self.network());
            self.docker(&words, node).await?;
        }
        Ok(())
    }

    /// Restarts containers whose supervisor gave up on a process. This is expected only after a
    /// disk fault, where an operator would do the same.
    pub(super) async fn restart_given_up(&mut self) -> anyhow::Result<()> {
        for node in 0..self.nodes.len() {
            if !self.wait_until_complete(node).await {
                if !needs_operator(self.record.fault.as_ref()) {
                    self.report_given_up(node);
                }
                self.docker("restart --time 30", node).await?;
                self.record.count("restarts of a container after its supervisor gave up");
            }
        }
        self.checked_at = Instant::now();
        Ok(())
    }

    fn report_given_up(&mut self, node: usize) {
        let fault = self.record.fault.as_ref().map_or_default(ToString::to_string);
        let name = name_of(&self.nodes[node]);
        self.record.errors.push(format!("{name}: some processes did not restart after {fault}"));
    }

    /// Returns whether all processes run. Waits, because the supervisor may be about to restart
    /// one.
    pub(super) async fn wait_until_complete(&self, node: usize) -> bool {
        let deadline = Instant::now() + RESTART;
        loop {
            if self.nodes[node].pids(&Program::ALL).await.len() >= Program::ALL.len() {
                return true;
            }
            if Instant::now() > deadline {
                return false;
            }
            sleep(POLL_INTERVAL).await;
        }
    }
}

fn name_of(container: &Container) -> String {
    format!("{} {}", container.service, container.id.get(..12).unwrap_or_default())
}
