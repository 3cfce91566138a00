//! Reads the state and the logs of a project's containers from the container engine.

use std::collections::BTreeMap;

use protocol::settings::Program;
use rustix::process::Pid;

use super::tools::{output, run, run_words};

/// Output format: state, process id, restarts, address and service.
const FORMAT: &str = "{{.State.Status}}|{{.State.Pid}}|{{.RestartCount}}|\
                      {{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}|\
                      {{index .Config.Labels \"com.docker.compose.service\"}}";
pub(super) const INTRODUCER: &str = "introducer";

/// State of a container at the last query.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Container {
    pub(super) id: String,
    pub(super) service: String,
    pub(super) state: String,
    pub(super) address: String,
    /// Process id of the container's first process, on the host.
    pub(super) pid: String,
    /// How often the engine restarted the container after an exit.
    pub(super) restarts: u64,
}

impl Container {
    /// Whether the container is the introducer. Only its volume can be a small disk.
    pub(super) fn is_introducer(&self) -> bool {
        self.service == INTRODUCER
    }

    /// Returns the host process ids of these programs in the container.
    pub(super) async fn pids(&self, programs: &[Program]) -> Vec<(Program, Pid)> {
        let top = run(&format!("docker top {} -eo pid,comm", self.id)).await;
        let top = top.unwrap_or_default();
        let processes = top.lines().filter_map(|line| {
            let (pid, name) = line.trim().split_once(' ')?;
            let program = programs.iter().find(|program| program.name() == name.trim())?;
            Some((*program, Pid::from_raw(pid.parse().ok()?)?))
        });
        processes.collect()
    }
}

/// Returns all containers of a project, the introducer first.
pub(super) async fn containers(project: &str) -> anyhow::Result<Vec<Container>> {
    let label = format!("label=com.docker.compose.project={project}");
    let ids = run(&format!("docker ps --all --quiet --no-trunc --filter {label}")).await?;
    let mut containers = Vec::new();
    for id in ids.split_whitespace() {
        let output = inspect(id, FORMAT).await?;
        let mut parts = output.trim().split('|').map(str::to_owned);
        let mut next = || parts.next().unwrap_or_default();
        let (state, pid, restarts) = (next(), next(), next().parse()?);
        let (address, service) = (next(), next());
        containers.push(Container { id: id.to_owned(), service, state, address, pid, restarts });
    }
    containers.sort_by_key(|container| (!container.is_introducer(), container.id.clone()));
    Ok(containers)
}

/// Runs `docker inspect`. The format may contain spaces.
pub(super) async fn inspect(id: &str, format: &str) -> anyhow::Result<String> {
    run_words(&["docker", "inspect", "--format", format, id]).await
}

/// Reads each line of the containers' logs once.
#[derive(Debug, Default)]
pub(super) struct Logs {
    /// For each container: time of the last line, as noted by the engine.
    read: BTreeMap<String, String>,
}

impl Logs {
    /// Returns the new log lines of a container, without the engine's timestamps.
    pub(super) async fn fresh(&mut self, id: &str) -> anyhow::Result<Vec<String>> {
        let last = self.read.get(id).cloned().unwrap_or_default();
        let mut words = vec!["docker", "logs", "--timestamps"];
        if !last.is_empty() {
            words.extend(["--since", &last]);
        }
        words.push(id);
        let output = output(&words).await?;
        let output = [output.stdout, output.stderr].concat();
        let output = String::from_utf8_lossy(&output);
        // The engine repeats the lines with the last timestamp.
        let lines = output.lines().filter_map(|line| line.split_once(' '));
        let fresh: Vec<_> = lines.filter(|(time, _)| **time > *last).collect();
        let newest = fresh.iter().map(|(time, _)| *time).max().unwrap_or(&last).to_owned();
        self.read.insert(id.to_owned(), newest);
        Ok(fresh.into_iter().map(|(_, line)| line.to_owned()).collect())
    }
}
