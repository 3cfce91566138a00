//! RPCs from clients to `raft`: submit (write), query (read), sessions, status.
//!
//! Each error says whether the command may have been applied: *not applied*, or *unknown*. After
//! *unknown*, retry with the same session and sequence number: the command is applied at most once.
//!
//! [`SubmitError`], [`QueryError`] and [`OperationError`] share variants but stay three types,
//! because clients decode each variant by its position. The variants that release 0.1.22 lacks travel as texts: see `compat`.

#[doc(hidden)]
pub mod access;
#[cfg_attr(not(clippy), doc(hidden))]
pub mod archive;
pub mod backups;
#[cfg_attr(not(clippy), doc(hidden))]
pub mod batch;
#[cfg_attr(not(clippy), doc(hidden))]
pub mod decisions;
#[cfg_attr(not(clippy), doc(hidden))]
pub mod effects;
#[cfg_attr(not(clippy), doc(hidden))]
pub mod health;
#[cfg_attr(not(clippy), doc(hidden))]
pub mod introduction;
#[doc(hidden)]
pub mod log;
pub mod operation;
#[cfg_attr(not(clippy), doc(hidden))]
pub mod operator;
#[cfg_attr(not(clippy), doc(hidden))]
pub mod overview;
#[cfg_attr(not(clippy), doc(hidden))]
pub mod recent;
#[cfg_attr(not(clippy), doc(hidden))]
pub mod schedules;

use std::fmt;
use std::io;
use std::time::Duration;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::compat::Worded;
use crate::token::Denied;
use crate::wire::{self, ConnectError, Connection, Credentials, Endpoint, Hello, Io, Service};
use introduction::Introduction;
use operation::{Operate, OperationError, OperationOutcome};

/// Longest command or query in bytes, without its header.
pub const MAX_COMMAND_BYTES: usize = 1024 * 1024;
/// Size of a session's window: open sequence numbers are at least `acked_below` and below
/// `acked_below + SESSION_WINDOW`.
pub const SESSION_WINDOW: u64 = 1024;

/// RPC service of `raft` for clients. Every node accepts every call.
#[tarpc::service]
pub trait ClientService {
    /// Opens a session, which makes retries safe. Costs one log entry. An unused session expires
    /// after its time to live. If there are too many sessions, the least recently used one is
    /// closed.
    async fn open_session(request: OpenSession) -> Result<SessionOpened, SubmitError>;
    /// Appends a command and waits until the leader has applied it.
    async fn submit(request: Submit) -> Result<Submitted, SubmitError>;
    /// Linearizable read: sees every command that was acknowledged before the query was sent.
    async fn query(request: Query) -> Result<Answer, QueryError>;
    /// Returns the status of this node. Does not wait for other nodes.
    async fn status() -> NodeStatus;
    /// Returns the members from gossip and from the configuration. Does not wait for other nodes.
    async fn members() -> Vec<MemberStatus>;
    /// Performs an operation and waits for its result.
    async fn operate(request: Operate) -> Result<OperationOutcome, OperationError>;
    /// Returns the log filter of this process. `filter` sets a new one first, until the process
    /// restarts or gets SIGHUP. If the new filter is invalid, nothing is changed.
    async fn log_filter(filter: Option<String>) -> Worded<LogFilter>;
    /// Renews or closes a session. Costs one log entry. Closing a closed session is no error.
    async fn change_session(request: ChangeSession) -> Result<(), SubmitError>;
    /// Returns committed entries from the log of this node. Waits until there is one, or until
    /// shortly before the deadline.
    async fn watch(request: Watch) -> Result<WatchResponse, WatchError>;
    /// Returns the data with which a new node can join. Needs the role
    /// [`Role::Join`](crate::token::Role::Join).
    async fn join() -> Result<JoinResponse, Denied>;
    /// Replaces the content of the node's key file. Needs the role
    /// [`Role::Join`](crate::token::Role::Join).
    async fn set_keys(keys: String) -> Worded<()>;
    /// Introduces this node to another node, so that they can form a cluster. `caller` is the raft
    /// address of the other node. With `raft --peers`, this node sends the same request to
    /// `caller`. Needs the role [`Role::Join`](crate::token::Role::Join).
    async fn introduce(caller: String) -> Result<Introduction, Denied>;
}

/// Data with which a new node can join.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct JoinResponse {
    /// Content of the key file.
    pub keys: String,
    /// `host:port` of the gossip of some members.
    pub seeds: Vec<String>,
}

impl fmt::Debug for JoinResponse {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "JoinResponse({:?})", self.seeds)
    }
}

/// Opens a session.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OpenSession {
    /// Whether a follower forwards the request to the leader. If not, it answers
    /// [`SubmitError::NotLeader`].
    pub forward: bool,
    /// Time to live of the unused session, in ms of the log's timestamps. Zero means one hour.
    pub ttl_ms: u64,
}

/// A new session.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SessionOpened {
    /// Session id; never reused.
    pub session: u64,
    /// Time to live of the unused session, in ms: as requested, but at most one day.
    pub ttl_ms: u64,
}

/// A change of a session.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum SessionChange {
    /// Restarts the time to live.
    Renew,
    /// Closes the session. Wait for the answers of its commands first.
    Close,
}

/// Renews or closes a session.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChangeSession {
    /// Session id, from [`SessionOpened`].
    pub session: u64,
    /// The change.
    pub change: SessionChange,
    /// Whether a follower forwards the request to the leader. If not, it answers
    /// [`SubmitError::NotLeader`].
    pub forward: bool,
}

/// Identifies a command. The cluster applies it once, however often it is sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct CommandId {
    /// Session id, assigned by the cluster; never zero.
    pub session: u64,
    /// Sequence number within the session, from 1.
    pub sequence: u64,
}

impl CommandId {
    /// Returns `None` for a command without a session.
    pub fn new(session: u64, sequence: u64) -> Option<Self> {
        (session != 0).then_some(Self { session, sequence })
    }
}

/// Submits a command.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Submit {
    /// Session id, from [`SessionOpened`]. Zero means no session: a retry can apply the command
    /// twice.
    pub session: u64,
    /// Chosen by the client: 1, 2, 3, … A retry uses the same number.
    pub sequence: u64,
    /// The client has received the answers to all lower sequence numbers. The cluster can forget
    /// them.
    pub acked_below: u64,
    /// Bytes for the state machine, at most [`MAX_COMMAND_BYTES`]. The key-value store takes
    /// [more](crate::kv::command::MAX_REQUEST_BYTES).
    #[serde(serialize_with = "wire::lent", deserialize_with = "wire::shared")]
    pub command: Bytes,
    /// Whether a follower forwards the command to the leader.
    pub forward: bool,
    /// Whether this is for the key-value store. Other state machines then refuse it.
    pub for_kv: bool,
}

/// The command is applied.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Submitted {
    /// Log index of the command. A retry returns the index of the first attempt.
    pub index: u64,
    /// Answer of the state machine.
    pub outcome: Outcome,
}

/// Answer of the state machine to a command or query.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Outcome {
    /// Success, with the result.
    Done(Bytes),
    /// The state machine rejected the command and changed nothing. The text says why.
    Refused(Bytes),
    /// An earlier attempt was applied. Its result is no longer stored.
    AlreadyApplied,
}

/// The current leader.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LeaderHint {
    /// Node id.
    pub node: u64,
    /// `host:port` of its raft port.
    pub address: String,
}

impl LeaderHint {
    /// Converts to JSON, with the id in hexadecimal.
    pub fn to_json(&self) -> serde_json::Value {
        serde_json::json!({ "id": format!("{:016x}", self.node), "address": self.address })
    }
}

/// Returns the end of the message "not the leader".
fn leader_address(hint: Option<&LeaderHint>) -> String {
    hint.map_or_default(|hint| format!("; the leader is at {}", hint.address))
}

/// Why a command has no result.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub enum SubmitError {
    /// Not applied: this node is not the leader and did not forward the command.
    #[error("not the leader{}", leader_address(hint.as_ref()))]
    NotLeader {
        /// The leader, if known.
        hint: Option<LeaderHint>,
    },
    /// Not applied: too many commands wait.
    #[error("busy: too many commands in progress; try again")]
    Busy,
    /// Not applied: the command is too long.
    #[error("command has {bytes} bytes, more than the limit of {limit} bytes")]
    TooLarge {
        /// Length in bytes.
        bytes: u64,
        /// [`MAX_COMMAND_BYTES`].
        limit: u64,
    },
    /// This attempt was not applied: the session does not exist, or has expired.
    #[error(
        "session {session:016x} is unknown or expired; an earlier attempt may have been applied"
    )]
    SessionExpired {
        /// Session id.
        session: u64,
    },
    /// Not applied: the number is not within [`SESSION_WINDOW`] of `acked_below`.
    #[error("sequence number {sequence} is outside the session's window")]
    OutsideWindow {
        /// The number.
        sequence: u64,
    },
    /// This attempt was not applied: a later command's `acked_below` says that the client has the
    /// answer.
    #[error("sequence number {sequence} is below acked_below: the client has confirmed its answer")]
    AlreadyAcknowledged {
        /// The number.
        sequence: u64,
    },
    /// The command is committed and will be applied when the state machine works again.
    #[error("committed at index {index}, but not yet applied: {reason}")]
    CommittedNotApplied {
        /// Log index.
        index: u64,
        /// Why the state machine does not answer.
        reason: String,
        /// Whether an entry breaks the state machine each time. Then it does not help to send the
        /// command again.
        is_stuck: bool,
    },
    /// The command may have been applied, or may be applied later.
    #[error("the command may have been applied: {reason}")]
    Unknown {
        /// Cause.
        reason: String,
    },
    /// Not applied: the state machine refused the command before it was proposed.
    #[error("refused: {reason}")]
    Refused {
        /// Cause, from the state machine.
        reason: String,
    },
    /// Not applied: the client may not write.
    #[error(transparent)]
    Denied(#[from] Denied),
    /// This attempt was not applied: the cluster refuses it, whatever the state machine would say.
    #[error("refused: {reason}")]
    #[serde(skip)]
    Declined {
        /// Cause, for programs.
        code: DeclineCode,
        /// Cause, for people.
        reason: String,
    },
}

/// Why the cluster refuses a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DeclineCode {
    /// The quota is reached, or the disks are full.
    NoRoom,
    /// The command works once an operator has acted.
    Paused,
    /// A restore has replaced this cluster.
    Replaced,
    /// The client is revoked, or the command is beyond its limits.
    NotAllowed,
    /// The session has used this sequence number for another command.
    SequenceReused,
    /// The command works once the leader's state machine has started, so clients send it again.
    NotStarted,
}

impl SubmitError {
    /// Whether this is [`SubmitError::no_room`].
    pub fn is_no_room(&self) -> bool {
        matches!(self, Self::Declined { code: DeclineCode::NoRoom, .. })
    }
}

/// A read.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Query {
    /// Bytes for the state machine, at most [`MAX_COMMAND_BYTES`]. The key-value store takes
    /// [more](crate::kv::command::MAX_REQUEST_BYTES).
    pub query: Bytes,
    /// Waits until an entry after this log index is committed, or until shortly before the
    /// deadline. Zero does not wait. To wait for the next change, use the `read_index` of the last
    /// answer.
    pub after_index: u64,
    /// Whether a follower forwards the query to the leader.
    pub forward: bool,
    /// Whether this is for the key-value store. Other state machines then refuse it.
    pub for_kv: bool,
}

/// The state machine's answer to a query.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Answer {
    /// The answer reflects all commands up to this log index, and possibly later ones.
    pub read_index: u64,
    /// `Done` or `Refused`; never `AlreadyApplied`.
    pub outcome: Outcome,
}

/// Why a query has no answer. Queries can always be retried.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub enum QueryError {
    /// An entry breaks the state machine each time.
    #[error("no answer: {reason}")]
    MachineFails {
        /// The cause, and the next step for the operator.
        reason: String,
    },
    /// This node is not the leader and did not forward the query.
    #[error("not the leader{}", leader_address(hint.as_ref()))]
    NotLeader {
        /// The leader, if known.
        hint: Option<LeaderHint>,
    },
    /// Too many queries wait.
    #[error("busy: too many queries in progress; try again")]
    Busy,
    /// The query is too long.
    #[error("query has {bytes} bytes, more than the limit of {limit} bytes")]
    TooLarge {
        /// Length in bytes.
        bytes: u64,
        /// [`MAX_COMMAND_BYTES`].
        limit: u64,
    },
    /// No answer in time.
    #[error("no answer: {reason}")]
    Unavailable {
        /// Cause.
        reason: String,
    },
    /// The state machine cannot answer such a query.
    #[error("refused: {reason}")]
    Refused {
        /// Cause.
        reason: String,
    },
    /// The client is revoked, or the query is beyond its limits.
    #[error("refused: {reason}")]
    #[serde(skip)]
    NotAllowed {
        /// Cause.
        reason: String,
    },
    /// The copy of this node is too old for a read of a known age, and the node reaches no leader.
    #[error("no answer: {reason}")]
    #[serde(skip)]
    NoLeader {
        /// Says how old the copy is.
        reason: String,
    },
}

/// Asks for committed entries.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Watch {
    /// Log index from which to return entries. Zero returns no entries, only the index of the next
    /// new entry.
    pub from: u64,
}

/// Committed entries.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct WatchResponse {
    /// Consecutive entries; may be empty.
    pub entries: Vec<CommittedEntry>,
    /// Where to continue.
    pub next: u64,
}

/// An entry of the log. The log contains no results: the state machine may have refused the
/// command. If the log contains the same session and sequence number again, the command was applied
/// only once.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CommittedEntry {
    /// Log index.
    pub index: u64,
    /// Term of the leader that created the entry.
    pub term: u64,
    /// Type of the entry.
    pub kind: EntryKind,
    /// The cluster's time, in milliseconds since 1970. It decreases only at a no-op that has a
    /// time. Zero for entries without a time: other no-ops, membership and unknown.
    pub time_ms: u64,
    /// Identifies the session. Clients cannot use this number to write in the session. Zero without
    /// a session.
    pub session: u64,
    /// Number within the session.
    pub sequence: u64,
    /// Bytes for the state machine. Empty if the entry is not a command.
    pub command: Bytes,
}

/// Content of an entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum EntryKind {
    /// A command for the state machine.
    Command,
    /// The first entry of a leader, or another one without a command, such as that which sets the
    /// cluster's time back.
    Noop,
    /// A configuration: voters and learners.
    Membership,
    /// Opens a session.
    OpenSession,
    /// Renews a session.
    RenewSession,
    /// Closes a session.
    CloseSession,
    /// Makes all state machines skip an earlier entry.
    Quarantine,
    /// Not written by this version. Every node skips it.
    Unknown,
    /// Records the type of the cluster's state machine.
    Machine,
}

impl EntryKind {
    /// Returns the name in JSON and in the output of `raft-client log`.
    pub fn name(self) -> &'static str {
        match self {
            Self::Command => "command",
            Self::Noop => "no-op",
            Self::Membership => "membership",
            Self::OpenSession => "open-session",
            Self::RenewSession => "renew-session",
            Self::CloseSession => "close-session",
            Self::Quarantine => "quarantine",
            Self::Unknown => "unknown",
            Self::Machine => "state-machine",
        }
    }
}

impl CommittedEntry {
    /// Whether the entry is a command for the state machine.
    pub fn is_command(&self) -> bool {
        self.kind == EntryKind::Command
    }

    /// Converts to JSON. Fields that the entry does not have are null. A command that is not UTF-8
    /// is `{"base64": "…"}`, as in the machine protocol.
    pub fn to_json(&self) -> serde_json::Value {
        let command = || match str::from_utf8(&self.command) {
            Ok(text) => serde_json::json!(text),
            Err(_not_text) => {
                serde_json::json!({ "base64": BASE64_STANDARD.encode(&self.command) })
            }
        };
        serde_json::json!({
            "index": self.index,
            "term": self.term,
            "kind": self.kind.name(),
            "time_ms": (self.time_ms != 0).then_some(self.time_ms),
            "session": (self.session != 0).then(|| format!("{:016x}", self.session)),
            "sequence": (self.session != 0 && self.sequence != 0).then_some(self.sequence),
            "command": self.is_command().then(command),
        })
    }
}

/// Why a node returns no entries.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub enum WatchError {
    /// The node has deleted these entries after a snapshot.
    #[error("compacted: the log of this node begins at index {first}")]
    Compacted {
        /// First index of the log.
        first: u64,
    },
    /// Another node can answer.
    #[error("no answer: {reason}")]
    Unavailable {
        /// Cause.
        reason: String,
    },
    /// The client is revoked, or may not read the log.
    #[error("no answer: {reason}")]
    #[serde(skip)]
    NotAllowed {
        /// Cause.
        reason: String,
    },
}

/// Status of a node, as the node itself sees it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeStatus {
    /// Name of the node, for display.
    pub name: String,
    /// Node id, 16 hexadecimal digits.
    pub id: String,
    /// Cluster id, 32 hexadecimal digits; None before the node has joined a cluster.
    pub cluster: Option<String>,
    /// `follower`, `pre-candidate`, `candidate`, `leader`, `learner` or `refused`.
    pub role: String,
    /// Process id.
    pub pid: u32,
    /// Boot counter of the data directory.
    pub boot: u64,
    /// Current term.
    pub term: u64,
    /// The leader, as far as this node knows.
    pub leader: Option<LeaderHint>,
    /// Highest committed index that this node knows.
    pub commit_index: u64,
    /// Highest index that its state machine has applied.
    pub applied_index: u64,
    /// Last index of its log.
    pub last_index: u64,
    /// Voters of the current configuration, ids in hexadecimal.
    pub voters: Vec<String>,
    /// During joint consensus: the voters of the old configuration.
    pub outgoing: Vec<String>,
    /// Learners of the current configuration, ids in hexadecimal.
    pub learners: Vec<String>,
    /// Whether the current configuration is committed.
    pub membership_committed: bool,
    /// `attached`, or why the state machine is not attached.
    pub state_machine: String,
    /// Highest index that a state machine has applied since `raft` was started. After a failure, a
    /// program that keeps its state in memory has an `applied_index` of 0.
    pub highest_applied_index: u64,
    /// Entry that breaks the state machine each time, if it was not applied before; otherwise 0.
    pub poison_index: u64,
    /// Type of the state machine, for example `kv`; empty before it was attached.
    pub machine_type: String,
    /// `connected`, `not used`, or why the `member` process is not connected.
    pub member: String,
    /// False with `--unsafe-no-fsync`: a power failure can lose acknowledged writes.
    pub fsync: bool,
    /// Program version.
    pub version: String,
    /// `host:port` of its HTTP port.
    pub http_address: String,
    /// First index of its log.
    pub first_index: u64,
    /// Last index included in its newest snapshot; zero without a snapshot.
    pub snapshot_index: u64,
    /// Size of that snapshot file.
    pub snapshot_bytes: u64,
    /// Size of the log files.
    pub log_bytes: u64,
}

impl NodeStatus {
    /// Converts to JSON, with ids in hexadecimal.
    pub fn to_json(&self) -> serde_json::Value {
        let mut value = serde_json::json!(self);
        if let Some(leader) = &self.leader {
            value["leader"] = leader.to_json();
        }
        value
    }
}

/// A node in gossip, in the configuration, or in both.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberStatus {
    /// Name of the node, for display.
    pub name: String,
    /// Node id, 16 hexadecimal digits; empty until its `raft` has set it.
    pub id: String,
    /// `alive`, `suspect`, `dead`, `left`, or `unseen` if the node is only in the configuration.
    pub state: String,
    /// `voter`, `outgoing`, `learner`, or `none` if the node is only in gossip.
    pub configured: String,
    /// `host:port` of its raft port.
    pub raft_address: String,
    /// `host:port` of its gossip port; empty if unseen or without gossip.
    pub gossip_address: String,
    /// `host:port` of its HTTP port.
    pub http_address: String,
}

impl MemberStatus {
    /// Whether the node is in the configuration or can still join. Gossip also remembers nodes that
    /// were replaced.
    pub fn is_current(&self) -> bool {
        self.seat() != crate::compat::Seat::None || self.is_alive()
    }
}

/// Log filter of a `raft` process.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogFilter {
    /// Name of the node.
    pub node: String,
    /// Log level, also for single modules, as for `--log`.
    pub filter: String,
}

/// Connects to `raft` as a client. `cluster` is the expected cluster id; zero accepts any.
/// `credentials` encrypt a TCP connection.
///
/// # Errors
/// The node cannot be reached or rejects the connection.
pub async fn connect(
    endpoint: &Endpoint,
    credentials: Option<&Credentials>,
    cluster: u128,
    limit: Duration,
) -> Result<Connection<ClientServiceClient>, ConnectError> {
    let hello = Hello::new(Service::Client, cluster, 0, 0);
    wire::connect(endpoint, credentials, hello, limit, ClientServiceClient::new).await
}

/// Serves one client connection after the hellos.
///
/// # Errors
/// Why the connection failed. An orderly close is no error.
pub async fn serve<S: ClientService + Clone>(io: Io, service: S) -> io::Result<()> {
    wire::serve_connection(io, service.serve()).await
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn entry_in_json_has_null_for_missing_fields() {
        let command = |bytes: &'static [u8]| CommittedEntry {
            index: 7,
            term: 2,
            kind: EntryKind::Command,
            time_ms: 1_000,
            session: 0x2a,
            sequence: 3,
            command: Bytes::from_static(bytes),
        };
        let noop = CommittedEntry {
            kind: EntryKind::Noop,
            time_ms: 0,
            session: 0,
            sequence: 0,
            ..command(b"")
        };
        let expected = json!({
            "index": 7, "term": 2, "kind": "command", "time_ms": 1_000,
            "session": "000000000000002a", "sequence": 3, "command": "a b"
        });
        assert_eq!(command(b"a b").to_json(), expected);
        let expected = json!({
            "index": 7, "term": 2, "kind": "no-op", "time_ms": null, "session": null,
            "sequence": null, "command": null
        });
        assert_eq!(noop.to_json(), expected);
        assert_eq!(command(b"").to_json()["command"], "");
        assert_eq!(command(b"\xff").to_json()["command"], json!({ "base64": "/w==" }));
    }
}
