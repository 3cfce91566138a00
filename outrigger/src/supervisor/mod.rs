//! Keeps the processes of one or more nodes running.
//!
//! Each process has a desired state: running or stopped. [`Supervisor::run`] starts and stops
//! processes until the actual state is the desired one.
//!
//! | module | content |
//! |---|---|
//! | [`node`], [`process`], [`exit`], [`children`] | the command lines of a node; one process; how it has ended; process groups |
//! | [`control`] | requests from other terminals to a supervisor |
//! | [`commands`] | `kill`, `stop`, `start`, `add`, `logs` and `ps`, which send such requests |
//! | [`client`] | finds the cluster on this machine for a command of `raft-client` |
//! | [`cluster_readiness`] | whether that cluster is ready, and why not |
//! | [`systemd`] | tells systemd how far the node is |
//! | [`web`] | keeps the web server of a project running |

pub(crate) mod children;
pub(crate) mod client;
pub(crate) mod cluster_readiness;
pub(crate) mod commands;
pub(crate) mod control;
mod exit;
mod node;
mod process;
pub(crate) mod systemd;
pub(crate) mod web;

use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::{Duration, Instant};

use anyhow::{Result, anyhow, bail};
use protocol::settings::Program;
use protocol::shortage;
use raft::membership::start_over;
use raft::process::GRACE_VARIABLE;
use raft::wal::{Disk, RealDisk};
use rustix::process::Pid;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::mpsc;
use tokio::time::sleep_until;
use tracing::{error, info, warn};

use exit::Exit;
pub(crate) use node::{
    Bootstrap, NodeSettings, Programs, check_load, create_directory, first_index_variable,
    this_executable,
};
use process::Process;

use self::control::{Asked, Description, NodeDescription, Request};
use crate::os::files::real_path;
use crate::os::signals::StopSignals;
use crate::os::waiting::runtime;

/// Time between two looks at the ready files of processes that have just started.
const READY_INTERVAL: Duration = Duration::from_millis(10);
/// Time that a node normally has to stop. `raft` transfers leadership and syncs its log meanwhile.
pub(crate) const STOP_GRACE: Duration = Duration::from_secs(20);
/// Longest time without a look at the processes.
const IDLE: Duration = Duration::from_mins(1);
/// The copy of a backup, until it is loaded.
pub(crate) const FETCHED: &str = "from-bucket.backup";
/// Only with this file does a single node begin a cluster. It is beside the log, so that both are lost together.
pub(crate) const ORDER_FILE: &str = "raft/new-cluster";
/// Exit code if a data directory cannot be changed.
const UNUSABLE_DIRECTORY: u8 = 4;

/// Makes sure that a directory has one supervisor, until the returned file is closed.
pub(crate) fn lock(directory: &Path) -> Result<File> {
    let path = directory.join("supervisor.lock");
    let open = || {
        create_directory(directory)?;
        // A crash may have come before the sync of its name. The parent need not be readable.
        drop(RealDisk.create_dir(directory));
        File::options().create(true).truncate(false).write(true).open(&path)
    };
    let file = open().map_err(|error| {
        let place = directory.display();
        anyhow!(
            "cannot write to {place}: {error}. Create it for this user: sudo install -d -o $USER {place}"
        )
    })?;
    file.try_lock()
        .map_err(|error| anyhow!("{} has a supervisor already: {error}", directory.display()))?;
    Ok(file)
}

/// The nodes of a supervisor: a cluster of `outrigger dev`, or a single node.
pub(crate) trait NodeProvider {
    /// Data directory. Commands select a supervisor with it: `--data DIR`.
    fn directory(&self) -> PathBuf;

    /// Returns the settings of node `number`. Adds the node if it does not exist.
    ///
    /// # Errors
    /// A message for the user: such a node is not possible.
    fn node(&mut self, number: usize) -> Result<NodeSettings>;

    /// Saves a new program, for new nodes and for the next start of the supervisor.
    ///
    /// # Errors
    /// A message for the user.
    fn replace(&mut self, program: &[String]) -> Result<()>;

    /// Called after the saved state was loaded. It must not be loaded again, even if the disk is
    /// empty at the next start.
    ///
    /// # Errors
    /// A message for the user: this cannot be stored.
    fn forget_load(&mut self) -> Result<()> {
        Ok(())
    }

    /// Whether these are all nodes of their cluster. A single node of a larger cluster ends when
    /// its `raft` cannot run, so that its service manager notices.
    fn is_whole_cluster(&self) -> bool;
}

/// Supervises the nodes 1 to `nodes` until a signal or a request stops them. A node has the time
/// `grace` to stop.
pub(crate) fn run(provider: impl NodeProvider, nodes: usize, grace: Duration) -> Result<ExitCode> {
    runtime()?.block_on(async {
        let supervisor = Supervisor::new(provider, nodes, grace)?;
        let requests = control::listen(&supervisor.describe())?;
        Ok(ExitCode::from(supervisor.run(requests).await?))
    })
}

struct Supervisor<P> {
    provider: P,
    directory: PathBuf,
    nodes: Vec<Node>,
    /// Time that a node has to stop.
    grace: Duration,
    is_stopping: bool,
    exit_code: u8,
}

#[derive(Debug)]
struct Node {
    settings: NodeSettings,
    /// In the order of [`Program::ALL`].
    processes: [Process; 3],
    /// Set while processes stop.
    stops_since: Option<Instant>,
    /// All processes start again when all have stopped.
    restarts: bool,
}

impl<P: NodeProvider> Supervisor<P> {
    fn new(mut provider: P, nodes: usize, grace: Duration) -> Result<Self> {
        let settings = (1..=nodes).map(|number| provider.node(number));
        let nodes = settings.map(|settings| settings.map(Node::new)).collect::<Result<_>>()?;
        let directory = real_path(&provider.directory())?;
        Ok(Self { provider, directory, nodes, grace, is_stopping: false, exit_code: 0 })
    }

    /// Runs until a signal or a request stops everything. Returns the exit code.
    async fn run(mut self, mut requests: mpsc::Receiver<Asked>) -> io::Result<u8> {
        let mut child_ended = signal(SignalKind::child())?;
        let mut stops = StopSignals::listen()?;
        children::adopt_orphans();
        systemd::send("STATUS=starting");
        let mut was_ready = false;
        loop {
            let wake_at = self.step(Instant::now());
            if !was_ready && !self.is_stopping && self.nodes.iter().all(Node::has_started) {
                was_ready = true;
                if self.nodes.iter().all(|node| node.settings.load.is_none())
                    && let Err(error) = self.provider.forget_load()
                {
                    error!("{error}. Delete \"load\" in this file");
                }
                systemd::send("READY=1\nSTATUS=the processes are running");
                if !self.provider.is_whole_cluster() {
                    info!("the node is running. {}", self.next_step());
                }
            }
            if self.is_stopping && self.nodes.iter().all(Node::is_idle) {
                return Ok(self.exit_code);
            }
            tokio::select! {
                _ = child_ended.recv() => {}
                () = sleep_until(wake_at.into()) => {}
                () = stops.recv() => self.stop_all(),
                Some((request, reply)) = requests.recv() => {
                    // The process that asked may have ended.
                    drop(reply.send(self.handle(request)));
                }
            }
        }
    }

    /// Starts, stops and restarts processes. Returns the time of the next call.
    fn step(&mut self, now: Instant) -> Instant {
        let mut wake_at = now + IDLE;
        let mut failure = None;
        let reaped = children::reap();
        for node in &mut self.nodes {
            failure = node.collect_exits(now, &reaped).map(Exit::code).or(failure);
            node.stop_unwanted(now, self.grace);
            node.complete_restart(now);
            let moved = node.start_over(now);
            if let Err(error) = &moved
                && shortage::is_cause_of(error)
            {
                warn!("cannot move the old data aside yet: {error}");
                node.processes.iter_mut().for_each(|process| process.delay(now));
            } else if let Err(error) = moved {
                let place = node.settings.dir.display();
                error!(
                    "cannot move the old data aside: {error}. Empty {place}, except for its key"
                );
                node.stop();
                failure = Some(UNUSABLE_DIRECTORY);
            }
            node.start_due(now, self.grace);
            let ready_at = (!node.look_for_ready_files()).then_some(now + READY_INTERVAL);
            let wakes = node.processes.iter().filter_map(Process::wakes_at);
            wake_at = wakes.chain(ready_at).fold(wake_at, Instant::min);
        }
        if let Some(code) =
            failure.filter(|_| !self.provider.is_whole_cluster() && !self.is_stopping)
        {
            self.exit_code = code;
            self.stop_all();
            return now;
        }
        wake_at
    }

    fn next_step(&self) -> &'static str {
        let is_local = |node: &Node| node.settings.bind.is_none_or(|ip| ip.is_loopback());
        if self.nodes.iter().all(is_local) {
            "Other machines cannot reach it. If they must, add --bind IP"
        } else {
            "To add another one: outrigger token join"
        }
    }

    fn stop_all(&mut self) {
        if !self.is_stopping {
            systemd::send("STOPPING=1");
            info!("stopping");
        }
        self.is_stopping = true;
        self.nodes.iter_mut().for_each(Node::stop);
    }

    fn handle(&mut self, request: Request) -> Result<Description> {
        let now = Instant::now();
        if self.is_stopping && !matches!(request, Request::Describe | Request::StopAll) {
            bail!("everything is stopping");
        }
        match request {
            Request::Describe => {}
            Request::StopAll => self.stop_all(),
            Request::Add => {
                let settings = self.provider.node(self.nodes.len() + 1)?;
                self.nodes.push(Node::new(settings));
            }
            Request::Replace { node, program } => {
                let mut new = self.find(node)?.settings.programs.clone();
                (new.program, new.executable) = (program, None);
                new.check()?;
                self.provider.replace(&new.program)?;
                self.find(node)?.settings.programs = new;
            }
            Request::Restart { node } => {
                let node = self.find(node)?;
                node.stop();
                node.restarts = true;
            }
            // The node starts by itself when it has stopped.
            Request::Start { node, .. } if self.find(node)?.restarts => {}
            Request::Start { node, program } => {
                for process in self.find(node)?.select(program) {
                    process.want_now(now);
                }
            }
            Request::Stop { node, program: None } => self.find(node)?.stop(),
            Request::Stop { node, program } => {
                for process in self.find(node)?.select(program) {
                    process.is_wanted = false;
                }
            }
            Request::Kill { node, program } => {
                let node = self.find(node)?;
                node.restarts &= program.is_some();
                for process in node.select(program) {
                    process.kill();
                    // A single process starts again, a whole node does not.
                    process.is_wanted &= program.is_some();
                }
            }
        }
        Ok(self.describe())
    }

    fn find(&mut self, number: usize) -> Result<&mut Node> {
        let nodes = self.nodes.len();
        let node = number.checked_sub(1).and_then(|index| self.nodes.get_mut(index));
        node.ok_or_else(|| anyhow!("there is no node {number}: the nodes are 1 to {nodes}"))
    }

    fn describe(&self) -> Description {
        Description {
            supervisor: std::process::id(),
            directory: self.directory.clone(),
            is_whole_cluster: self.provider.is_whole_cluster(),
            stop_grace: self.grace,
            nodes: self.nodes.iter().map(Node::describe).collect(),
            waits_for: None,
        }
    }
}

impl Node {
    fn new(settings: NodeSettings) -> Self {
        let now = Instant::now();
        let processes = Program::ALL.map(|program| Process::new(program, now));
        Self { settings, processes, stops_since: None, restarts: false }
    }

    fn stop(&mut self) {
        self.restarts = false;
        for process in &mut self.processes {
            process.is_wanted = false;
        }
    }

    fn complete_restart(&mut self, now: Instant) {
        if self.restarts && self.is_idle() {
            self.restarts = false;
            self.processes.iter_mut().for_each(|process| process.want_now(now));
        }
    }

    /// Before the processes start: moves the data aside if `raft` has marked it as refused.
    fn start_over(&self, now: Instant) -> io::Result<()> {
        if self.is_idle()
            && self.processes.iter().any(|process| process.is_due(now))
            && let Some(place) = start_over::move_aside(&self.settings.dir)?
        {
            let (node, place) = (&self.settings.name, place.display());
            warn!("{node} starts over as a new node. Its old data is in {place}");
        }
        Ok(())
    }

    /// Returns one process, or all of them.
    fn select(&mut self, program: Option<Program>) -> impl Iterator<Item = &mut Process> {
        let is_selected =
            move |process: &&mut Process| program.is_none_or(|own| own == process.program);
        self.processes.iter_mut().filter(is_selected)
    }

    /// Whether each process is ready, or has failed.
    fn has_started(&self) -> bool {
        self.processes.iter().all(|process| process.is_ready() || process.has_failed())
    }

    fn is_idle(&self) -> bool {
        self.processes.iter().all(|process| process.pid().is_none())
    }

    /// Returns true if all running processes are ready.
    fn look_for_ready_files(&mut self) -> bool {
        for process in &mut self.processes {
            process.look_for(&self.settings.ready_file(process.program));
            if process.program == Program::Raft && process.is_ready() {
                // Load the state only once: with an empty disk, `raft` would create a second
                // cluster from it.
                if let Some(file) = self.settings.load.take().filter(|it| it.ends_with(FETCHED)) {
                    drop(std::fs::remove_file(file));
                }
            }
        }
        self.processes.iter().all(|process| process.pid().is_none() || process.is_ready())
    }

    /// Handles processes that ended. If `raft` cannot start again, returns how it ended.
    fn collect_exits(&mut self, now: Instant, reaped: &[(Pid, Exit)]) -> Option<Exit> {
        let (mut failure, mut is_refused) = (None, false);
        for process in &mut self.processes {
            let Some(exit) = process.take_exit(now, reaped) else { continue };
            let program = process.program;
            self.settings.remove_pid_file(program);
            let node = &self.settings.name;
            if !process.is_wanted && exit.code() == 0 {
                info!("{node}: {program} stopped");
            } else if !process.is_wanted {
                warn!("{node}: {program}: {exit}");
            } else if program == Program::Raft
                && exit.code() == 0
                && self.settings.dir.join("raft/left").exists()
            {
                process.is_wanted = false;
                info!("{node}: raft left the cluster. To rejoin, start it again");
            } else if program == Program::Raft && exit.code() == start_over::EXIT_CODE {
                is_refused = true;
            } else if exit.is_permanent() {
                process.is_wanted = false;
                // If another process fails, the node continues: `raft` still votes.
                failure = failure.or((program == Program::Raft).then_some(exit));
                let log = self.settings.end_of_log(program);
                error!("{node}: {program}: {exit}. It is not restarted{log}");
            } else {
                let pause_ms = process.pause(now).as_millis();
                warn!("{node}: {program}: {exit}. It restarts in {pause_ms} ms");
            }
        }
        if is_refused {
            self.stop();
            self.restarts = true;
        }
        failure
    }

    /// Stops `raft` before the processes that it needs.
    fn stop_unwanted(&mut self, now: Instant, grace: Duration) {
        let mut running = self.processes.iter_mut().rev();
        let Some(process) = running.find(|process| process.should_stop()) else {
            self.stops_since = None;
            return;
        };
        let since = *self.stops_since.get_or_insert(now);
        if process.stop(now, since + grace) {
            warn!("{} did not stop in time: killed", process.program);
        }
    }

    fn start_due(&mut self, now: Instant, grace: Duration) {
        for process in self.processes.iter_mut().filter(|process| process.is_due(now)) {
            let program = process.program;
            // A disk can also be lost while the supervisor runs.
            if !self.settings.is_for_dev && !self.settings.dir.join(ORDER_FILE).exists() {
                self.settings.bootstrap = Bootstrap::Never;
            }
            let mut command = self.settings.command(program);
            if let (Ok(command), Program::Raft) = (&mut command, program) {
                command.env(GRACE_VARIABLE, grace.as_millis().to_string());
            }
            let started = process.start(command, now);
            if let Some(Err(error)) = process.pid().map(|pid| self.settings.record(program, pid)) {
                self.settings.remove_pid_file(program);
                warn!("{}: {program} runs without its pid file: {error}", self.settings.name);
            }
            match started {
                Ok(()) if process.last_exit.is_some() => {
                    info!("{}: {program} started again", self.settings.name);
                }
                Ok(()) => {}
                Err(error) => {
                    let directory = self.settings.dir.display();
                    let pause_ms = process.pause(now).as_millis();
                    error!(
                        "cannot start {program} in {directory}: {error}. Next attempt in {pause_ms} ms"
                    );
                }
            }
            if program == Program::Raft && self.settings.bootstrap == Bootstrap::Now {
                // `Now` is only safe at the first start.
                self.settings.bootstrap = Bootstrap::IfNone;
            }
        }
    }

    fn describe(&self) -> NodeDescription {
        let NodeSettings { name, dir, port_base, .. } = &self.settings;
        let absolute = |path: &Path| std::path::absolute(path).unwrap_or_else(|_| path.to_owned());
        NodeDescription {
            name: name.clone(),
            directory: absolute(dir),
            address: self.settings.address(),
            port_base: *port_base,
            raft_port: self.settings.raft_port,
            key_file: absolute(self.settings.key_file().path()),
            program: self.settings.programs.program.clone(),
            executable: self.settings.programs.executable.clone(),
            working_directory: std::env::current_dir().ok().filter(|it| it.to_str().is_some()),
            processes: self.processes.iter().map(Process::describe).collect(),
        }
    }
}
