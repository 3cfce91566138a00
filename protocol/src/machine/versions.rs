//! Versions of a program: [`VersionService`], and what a node says about them.
//!
//! The log says which version applies each entry. `state-machine` keeps a copy of each version, and
//! runs the one that `raft` names. It serves this on a socket of its own, because that must work
//! while the program does not start. Without the socket, the program has no versions.

use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{fmt, fs, io};

use serde::{Deserialize, Serialize};

use super::decisions::Until;
use crate::compat::Worded;
use crate::text_file;
use crate::wire::{self, ConnectError, Connection, Endpoint, Hello, Io, ServeError, Service};

/// While `--load` applies the commands of another node, a link to its directory has this name in
/// the directory of `raft`. `state-machine` takes missing versions from there.
pub const LOADED_LINK: &str = "loaded-from";

const SOCKET: &str = "version.sock";
/// This service shares its byte in the hello with the contract of the state machine, which begins at version 3.
const PROTOCOL_VERSION: u8 = 1;

/// Checksum of the program's own files.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Version(pub u64);

impl fmt::Display for Version {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

impl Version {
    /// Reads what [`Display`](fmt::Display) has written.
    pub fn parse(text: &str) -> Option<Self> {
        u64::from_str_radix(text, 16).ok().filter(|_| text.len() == 16).map(Self)
    }
}

/// RPC service of `state-machine`, for `raft` and for `outrigger upgrade`. Errors are text for
/// operators.
#[tarpc::service]
pub trait VersionService {
    /// Makes the node run this version, also after a restart. `None` changes nothing.
    async fn follow(needed: Option<Version>) -> Report;

    /// Keeps a copy of the program's files as they are now, and returns their version. Starts the
    /// program beside the running one, if it must be asked for its modules.
    async fn keep() -> Worded<Version>;

    /// Asks the cluster to switch to a version that this node has. See [`Offer`].
    async fn offer(version: Version, recompute: bool) -> Worded<Offer>;

    /// Whether a file of the program has changed since the last copy, or the last attempt at one.
    async fn has_changed() -> bool;

    /// Serves a version with an empty directory, beside the running program. Returns a socket for
    /// [`connect`](super::connect), relative to the directory of this one. The trial ends with this
    /// connection, which can have one.
    async fn open_trial(version: Version) -> Worded<PathBuf>;
}

/// The version that a node wants the cluster to run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Offer {
    /// Its checksum.
    pub version: Version,
    /// The version also applies the commands since the last snapshot. It gets no trial.
    pub recompute: bool,
    /// `false`: the node has found the changed files by itself.
    pub by_operator: bool,
    /// Differs for each offer, so that a failed trial is repeated.
    pub number: u64,
}

/// A refusal that the log has not taken: the cluster was below the [level of decisions](super::decisions::LEVEL), or had no
/// leader. While this file is in the directory of a node, only an operator can offer that version there.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FailedCheck {
    /// Its checksum.
    pub version: Version,
    /// The start of `raft` during which it has failed. A node of 0.1.22 reads no file without it.
    pub boot: u64,
    /// As the log would have it.
    pub reason: String,
    /// What ends the refusal.
    #[serde(default)]
    pub until: Until,
}

impl FailedCheck {
    const FILE: &str = "failed-check.json";

    /// Returns the one in the directory of a node.
    pub fn read(node: &Path) -> Option<Self> {
        serde_json::from_slice(&fs::read(node.join(Self::FILE)).ok()?).ok()
    }

    /// Replaces the earlier one.
    ///
    /// # Errors
    /// The file cannot be written.
    pub fn write(&self, node: &Path) -> io::Result<()> {
        text_file::replace(&node.join(Self::FILE), &serde_json::to_string(self)?)
    }

    /// Lets the node offer its files again.
    ///
    /// # Errors
    /// The file stays.
    pub fn remove(node: &Path) -> io::Result<()> {
        match fs::remove_file(node.join(Self::FILE)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            other => other,
        }
    }
}

/// What `state-machine` knows about the versions of its program.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Report {
    /// The version of the program's files, when they were last read.
    pub offer: Option<Offer>,
    /// Why the files are not offered. An offer beside it is the previous version. Without either, the
    /// files are being read.
    pub problem: Option<String>,
    /// The version that the node must run, if it is missing or does not start.
    pub cannot_run: Option<Version>,
}

/// What a node says about the versions of its program. All are `None` without a program.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProgramStatus {
    /// The newest version in the log. `None` until the voters have had the same one.
    pub cluster: Option<Version>,
    /// The version that is attached, and gets entries.
    pub running: Option<Version>,
    /// What this node wants to run.
    pub offer: Option<Offer>,
    /// What has become of that.
    pub stage: Stage,
}

/// How far a node is with the files of its program.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Stage {
    /// The node does not keep versions: it has no program, or does not start it.
    #[default]
    Unversioned,
    /// The files are being read, or their version is being tried.
    Trying,
    /// The files cannot become the cluster's version, for this reason.
    Refused(String),
    /// The version has passed its trial here.
    Waits {
        /// Number of the voters that have it.
        ready: usize,
        /// Names of the other voters.
        missing: Vec<String>,
    },
    /// The files have the cluster's version.
    Current,
}

/// Returns the socket of the service, for the socket of a state machine.
pub fn socket_beside(machine_socket: &Path) -> PathBuf {
    machine_socket.with_file_name(SOCKET)
}

/// Connects to the socket of [`socket_beside`].
///
/// # Errors
/// `state-machine` does not run, or keeps no versions.
pub async fn connect(
    socket: &Path,
    limit: Duration,
) -> Result<Connection<VersionServiceClient>, ConnectError> {
    let (endpoint, hello) = (Endpoint::Unix(socket.to_owned()), hello());
    wire::connect(&endpoint, None, hello, limit, VersionServiceClient::new).await
}

/// Serves an accepted connection until the caller closes it.
///
/// # Errors
/// [`ServeError`]: the connection was rejected or failed.
pub async fn serve<S: VersionService + Clone>(mut io: Io, service: S) -> Result<(), ServeError> {
    hello().answer(&mut io, |_: &Hello| Ok(())).await?;
    let end = wire::serve_connection(io, service.serve()).await;
    if wire::closed_by_peer(&end) { Ok(()) } else { Ok(end?) }
}

fn hello() -> Hello {
    let versions = (PROTOCOL_VERSION, PROTOCOL_VERSION);
    Hello { versions, ..Hello::new(Service::StateMachine, 0, 0, 0) }
}
