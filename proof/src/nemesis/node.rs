//! A node: a process of `outrigger node`, or a program with an embedded replica.

use std::fs::{self, File};
use std::io::{Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};
use std::process::ExitStatus;
use std::time::Duration;

use anyhow::Context as _;
use protocol::settings::Program;
use rustix::process::{Pid, Signal, kill_process};
use tokio::process::{Child, Command};
use tokio::time::{sleep, timeout};

use super::clock;

/// Frequent snapshots, so that returning nodes need one. Failed voters are removed soon, so that
/// the configuration changes.
const RAFT_FLAGS: &[&str] = &[
    "--segment-mib=16",
    "--log-cache-mib=8",
    "--snapshot-floor-mib=1",
    "--snapshot-ratio-percent=0",
    "--keep-trailing-mib=0",
    "--promote-after-ms=300",
    "--dead-after-ms=3000",
];
const MEMBER_FLAGS: &str =
    "--member-flags=--probe-interval-ms=200 --probe-timeout-ms=90 --rejoin-interval-ms=1000";

/// File with the addresses of all embedded nodes, beside their directories.
pub(super) const PEERS_FILE: &str = "peers.json";

/// Has a directory for each process that performs effects.
const PERFORMERS: &str = "effects";

/// Time limit for a node to end. Its supervisor waits for 20 s after SIGTERM.
const END: Duration = Duration::from_secs(30);
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Directory and addresses of a node.
#[derive(Debug, Clone)]
pub(super) struct Place {
    /// From 1.
    pub(super) number: usize,
    pub(super) name: String,
    pub(super) dir: PathBuf,
    pub(super) address: String,
    pub(super) port_base: u16,
    /// Network namespace of the processes.
    pub(super) namespace: Option<String>,
    /// Gossip addresses of the other nodes, as `host:port`.
    pub(super) seeds: Vec<String>,
    /// Library that gives the processes their own clock.
    pub(super) clock: Option<PathBuf>,
    pub(super) node_kind: NodeKind,
}

/// What a node runs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum NodeKind {
    /// Its own processes, with the built-in state machine.
    Processes,
    /// The same, with the etcd port open.
    Etcd,
    /// Its own processes, with this program and its arguments as the state machine.
    Program(Vec<String>),
    /// One process: a program with an embedded replica. The nodes find each other with a peers
    /// file.
    Embedded,
}

pub(super) struct Node {
    pub(super) place: Place,
    binaries: PathBuf,
    /// The supervisor, or the only process.
    main: Option<Child>,
    /// Whether the node creates the cluster at its next start.
    creates_cluster: bool,
    /// Part of the log that [`Self::new_lines`] has returned.
    read_bytes: u64,
}

impl Node {
    pub(super) fn new(place: Place, binaries: &Path, creates_cluster: bool) -> Self {
        Self { place, binaries: binaries.to_owned(), main: None, creates_cluster, read_bytes: 0 }
    }

    pub(super) fn data(&self) -> PathBuf {
        self.place.dir.join("data")
    }

    /// Returns the file with the clock offset.
    pub(super) fn clock(&self) -> PathBuf {
        self.place.dir.join("clock")
    }

    fn log(&self) -> std::io::Result<File> {
        File::options().create(true).read(true).append(true).open(self.place.dir.join("node.log"))
    }

    pub(super) fn is_embedded(&self) -> bool {
        self.place.node_kind == NodeKind::Embedded
    }

    /// Returns the complete lines that all processes have logged since the last call.
    pub(super) fn new_lines(&mut self) -> anyhow::Result<String> {
        let (mut log, mut bytes) = (self.log()?, Vec::new());
        log.seek(SeekFrom::Start(self.read_bytes))?;
        log.take(u64::MAX).read_to_end(&mut bytes)?;
        bytes.truncate(bytes.iter().rposition(|byte| *byte == b'\n').map_or(0, |end| end + 1));
        self.read_bytes += bytes.len() as u64;
        Ok(String::from_utf8_lossy(&bytes).into_owned())
    }

    /// Starts the node unless it runs. Returns its exit status if it had ended by itself.
    pub(super) fn start(&mut self) -> anyhow::Result<Option<ExitStatus>> {
        let pid = self.main_pid();
        let exit = self.main.as_mut().map(Child::try_wait).transpose()?;
        if exit != Some(None) {
            pid.into_iter().for_each(clock::delete_files);
            self.main = Some(self.command()?.spawn().context("cannot start a node")?);
        }
        Ok(exit.flatten())
    }

    /// Ends the node: in order with SIGTERM, or all its processes at once with SIGKILL.
    pub(super) async fn end(&mut self, signal: Signal) -> anyhow::Result<ExitStatus> {
        let pid = self.main_pid();
        if signal == Signal::KILL {
            self.signal_supervisor(Signal::STOP);
            // The next start needs their ports and locks.
            let killed = async {
                while signal_all(
                    pid.into_iter().flat_map(children).filter(|pid| runs(*pid)),
                    signal,
                ) {
                    sleep(POLL_INTERVAL).await;
                }
            };
            timeout(END, killed).await.context("a killed process does not end")?;
        }
        signal_all(pid, signal);
        let mut main = self.main.take().context("the node was not started")?;
        let status = timeout(END, main.wait()).await.context("no stop after a signal")??;
        pid.into_iter().for_each(clock::delete_files);
        Ok(status)
    }

    /// Returns `None` if the process does not run. A node with a full disk has no pid files.
    pub(super) fn pid(&self, program: Program) -> Option<Pid> {
        if self.is_embedded() {
            return self.main_pid().filter(|_| program == Program::Raft);
        }
        let is_it = |pid: &Pid| about(*pid, "cmdline").split('\0').next() == Some(program.name());
        children(self.main_pid()?).into_iter().find(is_it)
    }

    /// Returns whether any of the processes was running.
    pub(super) fn signal(&self, programs: &[Program], signal: Signal) -> bool {
        signal_all(programs.iter().filter_map(|program| self.pid(*program)), signal)
    }

    pub(super) fn signal_supervisor(&self, signal: Signal) {
        signal_all(self.main_pid().filter(|_| !self.is_embedded()), signal);
    }

    /// Signals the program that the `state-machine` process has started, and the processes that
    /// perform its effects. Returns whether any was running.
    pub(super) fn signal_program(&self, signal: Signal) -> bool {
        signal_all(self.pid(Program::StateMachine).into_iter().flat_map(children), signal)
    }

    /// Continues the processes that perform effects. `state-machine` would wait minutes for them.
    pub(super) fn continue_performers(&self) {
        let places = fs::read_dir(self.data().join(PERFORMERS)).into_iter().flatten().flatten();
        let locks = places.flat_map(|place| fs::read_to_string(place.path().join("program.lock")));
        let pid_in = |lock: String| Pid::from_raw(lock.split(' ').next()?.parse().ok()?);
        let ours = self.pid(Program::StateMachine).map_or_default(children);
        signal_all(locks.filter_map(pid_in).filter(|pid| ours.contains(pid)), Signal::CONT);
    }

    fn main_pid(&self) -> Option<Pid> {
        Pid::from_raw(self.main.as_ref()?.id()?.try_into().ok()?)
    }

    fn command(&mut self) -> anyhow::Result<Command> {
        let place = &self.place;
        let mut command = Command::new("env");
        command.args(place.namespace.iter().flat_map(|name| ["ip", "netns", "exec", name]));
        if self.is_embedded() {
            command.arg(self.binaries.join("examples/kv_node")).arg("--data-dir").arg(self.data());
            command.arg("--peers").arg(place.dir.with_file_name(PEERS_FILE));
            command.arg(format!("--id={}", place.number)).args(RAFT_FLAGS);
        } else {
            command.arg(self.binaries.join("outrigger")).arg("node").arg(self.data());
            command.args(["--name", &place.name, "--join", &place.seeds.join(",")]);
            command.args(["--bind", &place.address, "--port-base", &place.port_base.to_string()]);
            command.args([MEMBER_FLAGS, "--raft-flags", &RAFT_FLAGS.join(" ")]);
            if std::mem::take(&mut self.creates_cluster) {
                let mut founding = std::process::Command::new(self.binaries.join("outrigger"));
                let founded = founding.arg("new-cluster").arg(self.data()).output()?;
                anyhow::ensure!(founded.status.success(), "new-cluster has failed: {founded:?}");
                command.arg("--bootstrap=now");
            }
            command.args((place.node_kind == NodeKind::Etcd).then_some("--etcd"));
        }
        if let NodeKind::Program(program) = &place.node_kind {
            command.arg("--").args(program);
        }
        if let Some(library) = &place.clock {
            command.envs(clock::environment(library, &self.clock()));
        }
        command.env("OUTRIGGER_KEY_FILE", place.dir.with_file_name("cluster.key"));
        command.env("OUTRIGGER_CLIENT_AUTH", "none").env("NO_COLOR", "1");
        command.stdout(self.log()?).stderr(self.log()?).kill_on_drop(true);
        Ok(command)
    }
}

/// Kills the processes and deletes the clock files. `kill_on_drop` kills the supervisor.
impl Drop for Node {
    fn drop(&mut self) {
        self.signal(&Program::ALL, Signal::KILL);
        self.main_pid().into_iter().for_each(clock::delete_files);
    }
}

/// Returns whether any of the processes still existed.
fn signal_all(pids: impl IntoIterator<Item = Pid>, signal: Signal) -> bool {
    pids.into_iter().filter(|pid| kill_process(*pid, signal).is_ok()).count() > 0
}

/// Reads a file in `/proc`. It is empty if the process is gone.
fn about(pid: Pid, file: &str) -> String {
    fs::read_to_string(format!("/proc/{}/{file}", pid.as_raw_nonzero())).unwrap_or_default()
}

/// A zombie keeps its files open until its other threads have ended.
fn runs(pid: Pid) -> bool {
    let status = about(pid, "status");
    !status.contains("State:\tZ") || !status.contains("Threads:\t1\n")
}

fn children(parent: Pid) -> Vec<Pid> {
    let threads = fs::read_dir(format!("/proc/{}/task", parent.as_raw_nonzero()));
    let threads = threads.into_iter().flatten().flatten();
    let lists = threads.map(|thread| fs::read_to_string(thread.path().join("children")));
    let pids: String = lists.flatten().collect();
    pids.split_whitespace().filter_map(|pid| Pid::from_raw(pid.parse().ok()?)).collect()
}
