//! Requests from commands in other terminals to a supervisor.
//!
//! A supervisor listens on a Unix socket with an abstract name. Such a socket is not a file. It
//! still works after the directories of the nodes were deleted, and it disappears with its process.
//! A request is one line of JSON, and so is the answer.

use std::fmt;
use std::fs;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{IpAddr, SocketAddr};
use std::ops::RangeInclusive;
use std::os::fd::{AsFd, AsRawFd};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::MetadataExt;
use std::os::unix::net::UnixListener;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use anyhow::{Result, anyhow, bail};
use protocol::internal::system;
use protocol::settings::Program;
use raft_client::{Client, Credentials, Endpoint, KeyFile, NodeStatus, Options};
use rustix::process::{Pid, geteuid};
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt};
use tokio::sync::{mpsc, oneshot};
use tokio::time::{sleep, timeout};

use crate::os::files::real_path;
use crate::os::logs;
use crate::os::ports::RAFT_OFFSET;

/// Names of the sockets begin with this.
const PREFIX: &str = "outrigger/";
/// In the name of a socket, the checksum of the directory follows this.
const DIRECTORY_PREFIX: &str = "/in-";
/// Longest time for a request and its answer.
const LIMIT: Duration = Duration::from_secs(5);
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);
const MAX_LINE_BYTES: u64 = 1 << 20;
/// Users that systemd creates for a service (`DynamicUser=`). Outside of the service, their
/// directories can belong to `nobody`.
const DYNAMIC_USERS: RangeInclusive<u32> = 61_184..=65_519;
const NOBODY: u32 = 65_534;
/// Number of lines of a program's output that are shown if it does not start.
const SHOWN_LINES: usize = 10;
/// Requests that wait for the supervisor.
const QUEUED_REQUESTS: usize = 16;

/// A request to a supervisor. Nodes are numbered from 1.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum Request {
    /// Only return the description.
    Describe,
    /// Kill a process or a whole node. A single process restarts, a whole node does not.
    Kill {
        node: usize,
        program: Option<Program>,
    },
    /// Stop a process or a node until it is started.
    Stop {
        node: usize,
        program: Option<Program>,
    },
    Start {
        node: usize,
        program: Option<Program>,
    },
    /// Stop a node, and start it again. The answer comes before the restart.
    Restart {
        node: usize,
    },
    Add,
    /// Use another program as the state machine of a node, from its next start on.
    Replace {
        node: usize,
        program: Vec<String>,
    },
    /// Stop everything, and the supervisor.
    StopAll,
}

/// State of a supervisor after a request.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Description {
    /// Process id.
    pub(crate) supervisor: u32,
    /// Directory of the cluster, or of the node.
    pub(crate) directory: PathBuf,
    /// Whether these are all nodes of their cluster.
    pub(crate) is_whole_cluster: bool,
    /// Time that a node has to stop.
    #[serde(default)]
    pub(crate) stop_grace: Duration,
    pub(crate) nodes: Vec<NodeDescription>,
    /// What a node waits for before it starts its processes. `nodes` is empty meanwhile.
    #[serde(default)]
    pub(crate) waits_for: Option<String>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct NodeDescription {
    pub(crate) name: String,
    pub(crate) directory: PathBuf,
    /// Address at which this machine reaches the node.
    pub(crate) address: IpAddr,
    pub(crate) port_base: u16,
    /// `None`: at its offset from the port base.
    pub(crate) raft_port: Option<u16>,
    pub(crate) key_file: PathBuf,
    /// The state machine, if it is a program.
    pub(crate) program: Vec<String>,
    /// The state machine, if it is one in Rust.
    #[serde(default)]
    pub(crate) executable: Option<PathBuf>,
    /// Relative paths of both begin here.
    #[serde(default)]
    pub(crate) working_directory: Option<PathBuf>,
    pub(crate) processes: Vec<ProcessDescription>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct ProcessDescription {
    pub(crate) program: Program,
    pub(crate) pid: Option<u32>,
    pub(crate) state: ProcessState,
    /// How the process ended last; empty if it has not ended.
    pub(crate) last_exit: String,
    /// 0 also if the process has not ended.
    pub(crate) last_exit_code: u8,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum ProcessState {
    Starting,
    Running,
    Stopping,
    Stopped,
    /// The process ended, and restarts after a pause.
    Waiting,
    /// The user must fix the cause. Then `outrigger start` starts the process.
    Failed,
}

impl ProcessDescription {
    pub(crate) fn has_exited_with_zero(&self) -> bool {
        self.last_exit_code == 0 && !self.last_exit.is_empty()
    }
}

impl fmt::Display for ProcessState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Starting => "starting",
            Self::Running => "running",
            Self::Stopping => "stopping",
            Self::Stopped => "stopped",
            Self::Waiting => "waiting to restart",
            Self::Failed => "failed",
        })
    }
}

impl Description {
    /// Nodes are numbered from 1.
    pub(crate) fn node(&self, number: usize) -> &NodeDescription {
        &self.nodes[number - 1]
    }

    /// Returns the number of the node with this endpoint.
    pub(crate) fn number_at(&self, endpoint: &Endpoint) -> Option<usize> {
        self.nodes.iter().position(|node| node.endpoint() == *endpoint).map(|index| index + 1)
    }

    /// Asks the nodes, and the other members that they know.
    pub(crate) async fn leader(&self) -> Option<(Endpoint, NodeStatus)> {
        Client::new(self.client_options()).leader().await
    }

    pub(crate) fn processes(&self) -> impl Iterator<Item = &ProcessDescription> {
        self.nodes.iter().flat_map(|node| &node.processes)
    }

    /// Returns a sentence, if this is a node that has not started its processes yet.
    pub(crate) fn wait(&self) -> Option<String> {
        let (place, what) = (self.directory.display(), self.waits_for.as_ref()?);
        Some(format!("the node in {place} (process {}) waits for {what}", self.supervisor))
    }

    /// Whether this is a node of a larger cluster, and was stopped.
    pub(crate) fn is_down(&self) -> bool {
        !self.is_whole_cluster && self.processes().all(|process| process.pid.is_none())
    }

    /// Returns options for a client with all rights.
    pub(crate) fn client_options(&self) -> Options {
        let keys = self
            .nodes
            .iter()
            .find_map(|node| KeyFile::new(node.key_file.clone()).read().ok().flatten());
        Options {
            credentials: keys.map(|keys| Credentials::from_keys(&keys)),
            ..Options::new(self.nodes.iter().map(NodeDescription::endpoint).collect())
        }
    }
}

impl NodeDescription {
    /// Whether the state machine is the user's, in any language.
    pub(crate) fn has_program(&self) -> bool {
        !self.program.is_empty() || self.executable.is_some()
    }

    pub(crate) fn endpoint(&self) -> Endpoint {
        let address =
            SocketAddr::new(self.address, self.raft_port.unwrap_or(self.port_base + RAFT_OFFSET));
        address.to_string().parse().expect("an IP address and a port are an endpoint")
    }

    pub(crate) fn log_file(&self, program: Program) -> PathBuf {
        logs::file_of(&self.directory, program)
    }

    /// Whether its `raft` wants a token from the clients on this machine. `None` unless that has started.
    pub(crate) fn is_closed(&self) -> Option<bool> {
        let ready = fs::read(self.directory.join("run/raft.json")).ok()?;
        let ready: serde_json::Value = serde_json::from_slice(&ready).ok()?;
        Some(ready["client_auth"] == "all")
    }

    /// Returns the last lines that the user's program has written.
    pub(crate) fn last_output(&self) -> String {
        logs::last_output(&self.log_file(Program::StateMachine), SHOWN_LINES)
    }

    /// Returns why the user's program failed last.
    pub(crate) fn last_failure(&self) -> Option<String> {
        logs::last_failure(&self.log_file(Program::StateMachine))
    }

    /// Returns one process, or all of them.
    pub(crate) fn select(
        &self,
        only: Option<Program>,
    ) -> impl Iterator<Item = &ProcessDescription> {
        self.processes.iter().filter(move |it| only.is_none_or(|only| only == it.program))
    }

    /// Explains why one of the selected processes has failed, if one has.
    pub(crate) fn failure(&self, only: Option<Program>) -> Option<String> {
        self.select(only).find(|it| it.state == ProcessState::Failed).map(|it| self.end_of(it))
    }

    /// Says how a process has ended, with the end of its log.
    pub(crate) fn end_of(&self, process: &ProcessDescription) -> String {
        let log = logs::tail(&self.log_file(process.program), 3);
        format!("{}: {}\n{log}", process.program, process.last_exit)
    }
}

/// Why a supervisor has refused a request. It travels as its text.
#[derive(Debug, Serialize, Deserialize, thiserror::Error)]
#[error("{0}")]
pub(crate) struct Refusal(String);

pub(crate) type Asked = (Request, oneshot::Sender<Result<Description>>);

/// Starts to accept requests for this process. Needs a runtime.
pub(crate) fn listen(description: &Description) -> io::Result<mpsc::Receiver<Asked>> {
    // Process ids are not unique if containers share a network.
    let now = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_nanos();
    // Other users get no answer, but they can see the name.
    let endpoint = description.nodes.first().map(|node| node.endpoint().to_string());
    let (pid, directory) = (std::process::id(), directory_part(&description.directory));
    let name = format!("{PREFIX}{pid}-{now:x}{directory}{}", endpoint.unwrap_or_default());
    let listener = UnixListener::bind_addr(&system::abstract_address(name.as_bytes())?)?;
    listener.set_nonblocking(true)?;
    let listener = tokio::net::UnixListener::from_std(listener)?;
    let (send, requests) = mpsc::channel(QUEUED_REQUESTS);
    tokio::spawn(async move {
        loop {
            match listener.accept().await {
                Ok((stream, _)) if accepts(&stream) => {
                    tokio::spawn(timeout(LIMIT, serve(stream, send.clone())));
                }
                Ok(_unauthorized) => {}
                // The usual cause is a lack of file descriptors or memory.
                Err(_) => sleep(ACCEPT_PAUSE).await,
            }
        }
    });
    Ok(requests)
}

/// Whether a process may send requests to this one. It must belong to the same user or to root, on
/// the same system: containers that share the network can also reach abstract sockets.
fn accepts(peer: &impl AsFd) -> bool {
    system::peer_of(peer.as_fd()).is_ok_and(|(user, process)| {
        (user == geteuid() || user.is_root()) && is_on_this_system(process)
    })
}

/// Whether a process is in the same process namespace as this one.
fn is_on_this_system(process: Pid) -> bool {
    // A process has one id for each nested namespace. All users can read this, unlike `ns/pid`.
    let depth = |file: &str| {
        let status = fs::read_to_string(format!("/proc/{file}")).ok()?;
        let ids = status.lines().find_map(|line| line.strip_prefix("NSpid:"))?;
        // A process that has ended has the id -1.
        (!ids.contains('-')).then(|| ids.split_whitespace().count())
    };
    let theirs = depth(&format!("{}/status", process.as_raw_nonzero())).or_else(|| {
        // The mount option `hidepid` hides the processes of other users, but not our own files.
        let handle = system::process_handle(process).ok()?;
        depth(&format!("self/fdinfo/{}", handle.as_raw_fd()))
    });
    theirs.is_some() && theirs == depth("self/status")
}

async fn serve(stream: tokio::net::UnixStream, requests: mpsc::Sender<Asked>) -> io::Result<()> {
    let (read, mut write) = stream.into_split();
    let mut line = String::new();
    tokio::io::BufReader::new(read.take(MAX_LINE_BYTES)).read_line(&mut line).await?;
    let answer = match serde_json::from_str(&line) {
        Ok(request) => {
            let (send, answer) = oneshot::channel();
            // Both fail only when the supervisor ends.
            drop(requests.send((request, send)).await);
            answer.await.unwrap_or_else(|_ended| bail!("the supervisor has ended"))
        }
        Err(error) => Err(anyhow!(
            "invalid request. The command and the supervisor may have different versions: {error}"
        )),
    };
    let answer = answer.map_err(|error| Refusal(error.to_string()));
    write.write_all(format!("{}\n", serde_json::to_string(&answer)?).as_bytes()).await
}

/// A supervisor that runs now.
#[derive(Clone, Debug)]
pub(crate) struct RunningSupervisor {
    name: String,
    pub(crate) description: Description,
}

/// Why a command did not reach a supervisor, or was refused.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ControlError {
    #[error(
        "no cluster and no node is running on this machine. Start a cluster: outrigger dev. To use one on \
         other machines: --endpoints HOST:6004"
    )]
    NoneRuns,
    #[error(
        "no node can run on this system. Name one on Linux, or in a container: --endpoints HOST:6004"
    )]
    NoneCanRun,
    /// The only node of this machine was stopped. Its supervisor runs.
    #[error(
        "the node on this machine is stopped. Start it: outrigger start 1. To use another node: \
         --endpoints HOST:6004"
    )]
    NodeStopped,
    /// It can only be stopped.
    #[error("{}", .0.description.wait().unwrap_or_default())]
    Waits(Box<RunningSupervisor>),
    #[error("no cluster is running in {}{}", directory.display(), those_running())]
    NotThere { directory: PathBuf },
    #[error("several clusters or nodes are running. Choose one: outrigger --data DIR COMMAND\n{0}")]
    Several(String),
    /// The supervisors with these sockets run, but do not answer this user.
    #[error(
        "a cluster or node is running, but does not answer. It hangs, or belongs to another user: try it as root"
    )]
    Hidden(Vec<String>),
    /// Like `Hidden`, for the command of a client.
    #[error(
        "a cluster or node is running, but it belongs to another user, or hangs. To use it, add {}, and a token. To \
         operate it, run the command as its user or as root",
        endpoint_flags(.0)
    )]
    HiddenFromClient(Vec<String>),
    #[error(transparent)]
    Refused(Refusal),
    #[error("the supervisor does not answer: {0}")]
    Connection(#[from] io::Error),
}

impl RunningSupervisor {
    /// Sends a request. Afterwards, the description is current.
    pub(crate) fn ask(&mut self, request: &Request) -> Result<(), ControlError> {
        self.description = ask(&self.name, request)?;
        Ok(())
    }

    /// Whether the supervisor still runs. It closes its socket a little before it ends.
    pub(crate) fn is_running(&self) -> bool {
        let stat = fs::read_to_string(format!("/proc/{}/stat", self.description.supervisor));
        // A zombie has ended.
        let is_alive = stat.is_ok_and(|stat| {
            stat.rsplit_once(") ").is_some_and(|(_, state)| !state.starts_with('Z'))
        });
        is_alive || names().contains(&self.name)
    }
}

/// Returns all supervisors that answer this user.
pub(crate) fn find_all() -> Vec<RunningSupervisor> {
    describe(names()).0
}

/// Returns the supervisor whose first node has one of these endpoints.
pub(crate) fn find_at(endpoints: &[Endpoint]) -> Option<RunningSupervisor> {
    let is_meant = |address: SocketAddr| {
        let on_loopback = format!("localhost:{}", address.port());
        endpoints.iter().map(ToString::to_string).any(|endpoint| {
            endpoint == address.to_string() || address.ip().is_loopback() && endpoint == on_loopback
        })
    };
    let mut asked = names();
    asked.retain(|name| address_in(name).is_some_and(is_meant));
    describe(asked).0.pop()
}

/// Returns the address of the first node, with which the name of a socket ends.
fn address_in(name: &str) -> Option<SocketAddr> {
    name.rsplit('/').next()?.parse().ok()
}

/// Returns the supervisor of a directory, or the only one.
pub(crate) fn find(directory: Option<&Path>) -> Result<RunningSupervisor, ControlError> {
    if !system::RUNS_PROCESSES {
        return Err(ControlError::NoneCanRun);
    }
    let directory = directory.map(real_path).transpose()?;
    let mut asked = names();
    let is_any_running = !asked.is_empty();
    asked.retain(|name| directory.as_ref().is_none_or(|it| may_supervise(name, it)));
    let (mut all, silent) = describe(asked);
    let listed = directories(&all);
    if let Some(directory) = &directory {
        all.retain(|found| found.description.directory == *directory);
    } else if all.iter().any(|found| found.description.waits_for.is_none()) {
        all.retain(|found| found.description.waits_for.is_none());
    }
    match (all.pop(), all.is_empty()) {
        (Some(only), true) if only.description.waits_for.is_some() => {
            Err(ControlError::Waits(Box::new(only)))
        }
        (Some(only), true) => Ok(only),
        (Some(_), false) => Err(ControlError::Several(listed)),
        (None, _) => Err(match directory {
            _ if !silent.is_empty() => ControlError::Hidden(silent),
            Some(directory) if is_any_running => ControlError::NotThere { directory },
            _ => ControlError::NoneRuns,
        }),
    }
}

/// Returns the supervisors that answer on these sockets, and the names of those that run but do not answer.
fn describe(sockets: Vec<String>) -> (Vec<RunningSupervisor>, Vec<String>) {
    let (mut found, mut silent) = (Vec::new(), Vec::new());
    for name in sockets {
        match ask(&name, &Request::Describe) {
            Ok(description) => found.push(RunningSupervisor { name, description }),
            Err(_) if names().contains(&name) => silent.push(name),
            Err(_has_ended) => {}
        }
    }
    (found, silent)
}

/// Returns the part of a socket's name that stands for the directory. Other users can see the name,
/// so it has only a checksum.
fn directory_part(directory: &Path) -> String {
    // Without a slash at the end, which does not count when paths are compared.
    let directory: PathBuf = directory.components().collect();
    format!("{DIRECTORY_PREFIX}{:08x}/", crc32c::crc32c(directory.as_os_str().as_bytes()))
}

/// Whether this socket may be that of the directory. A command asks no other socket, so that a
/// supervisor that hangs does not hold up the commands for other clusters.
fn may_supervise(name: &str, directory: &Path) -> bool {
    let is_of_earlier_release = !name.contains(DIRECTORY_PREFIX);
    // Without the right to look, this user does not know the real path.
    is_of_earlier_release
        || name.contains(&directory_part(directory))
        || directory.try_exists().is_err_and(|it| it.kind() == io::ErrorKind::PermissionDenied)
}

/// Returns a line for each directory.
fn directories(all: &[RunningSupervisor]) -> String {
    let lines = all.iter().map(|found| format!("  {}", found.description.directory.display()));
    lines.collect::<Vec<_>>().join("\n")
}

/// Returns the sentence that lists the clusters that the user may have meant.
fn those_running() -> String {
    let listed = directories(&find_all());
    if listed.is_empty() { listed } else { format!(". These are running:\n{listed}") }
}

/// Returns the names of the sockets of all supervisors.
fn names() -> Vec<String> {
    let sockets = fs::read_to_string("/proc/self/net/unix").unwrap_or_default();
    let names = sockets.lines().filter_map(|line| line.rsplit_once(" @").map(|(_, name)| name));
    let mut names: Vec<_> =
        names.filter(|name| name.starts_with(PREFIX)).map(str::to_owned).collect();
    // Each open connection has the name of its listener.
    names.sort_unstable();
    names.dedup();
    names
}

/// Returns the flags for the nodes in the names of these sockets. Any user can create such a name,
/// so no command follows it by itself.
fn endpoint_flags(names: &[String]) -> String {
    let addresses = names.iter().filter_map(|name| address_in(name));
    let flags: Vec<_> = addresses.map(|at| format!("--endpoints {at}")).collect();
    if flags.is_empty() { "--endpoints HOST:6004".to_owned() } else { flags.join(" or ") }
}

fn ask(name: &str, request: &Request) -> Result<Description, ControlError> {
    let mut stream = system::connect_at_once(name.as_bytes())?;
    let ((peer, _), user) = (system::peer_of(stream.as_fd())?, geteuid());
    if !accepts(&stream) && !user.is_root() {
        return Err(io::Error::from(io::ErrorKind::PermissionDenied).into());
    }
    stream.set_read_timeout(Some(LIMIT))?;
    let line = serde_json::to_string(request).map_err(io::Error::from)?;
    stream.write_all(format!("{line}\n").as_bytes())?;
    let mut line = String::new();
    BufReader::new(stream.take(MAX_LINE_BYTES)).read_line(&mut line)?;
    let answer: Result<Description, Refusal> =
        serde_json::from_str(&line).map_err(io::Error::from)?;
    let description = answer.map_err(ControlError::Refused)?;
    // Any user can listen on such a socket, and name the directory of another user.
    let is_owner = || {
        let owner = fs::metadata(&description.directory).map(|directory| directory.uid());
        let uid = peer.as_raw();
        owner.is_ok_and(|owner| owner == uid || owner == NOBODY && DYNAMIC_USERS.contains(&uid))
    };
    if peer != user && !is_owner() {
        return Err(io::Error::from(io::ErrorKind::PermissionDenied).into());
    }
    Ok(description)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn socket_is_asked_for_its_own_directory_or_if_it_names_none() {
        let (here, there) = (Path::new("/no/such/a"), Path::new("/no/such/b"));
        let name = format!("outrigger/7-1a{}10.0.0.1:7004", directory_part(here));
        assert!(may_supervise(&name, here) && !may_supervise(&name, there));
        assert!(may_supervise(&name, Path::new("/no/such/a/")));
        assert!(may_supervise("outrigger/8-1b/10.0.0.1:7004", there));
        // The commands of later releases must find the supervisors of this one.
        assert_eq!(directory_part(Path::new("123456789")), "/in-e3069283/");
    }

    #[test]
    fn supervisor_that_has_ended_is_not_taken_for_a_silent_one() {
        let (found, silent) = describe(vec!["outrigger/0-0/in-00000000/".to_owned()]);
        assert!(found.is_empty() && silent.is_empty());
    }

    #[test]
    fn other_user_is_told_the_endpoints() {
        let names =
            ["outrigger/7-1a", "outrigger/8-1b/10.0.0.1:7004", "outrigger/9-1c/in-0a/[::1]:6004"];
        let names = names.map(str::to_owned);
        assert_eq!(endpoint_flags(&names), "--endpoints 10.0.0.1:7004 or --endpoints [::1]:6004");
        assert_eq!(endpoint_flags(&names[..1]), "--endpoints HOST:6004");
    }
}
