//! RPC interface between `raft` processes. The hello of the connection contains the caller's node
//! id and boot counter. Before a change, read "How a contract grows" in [`protocol::wire`].

use std::io;
use std::time::Duration;

use bytes::Bytes;
use protocol::client::operation::{Operation, OperationError, OperationOutcome};
use protocol::client::{Answer, ChangeSession, Query, QueryError, Submit, SubmitError, Submitted};
use protocol::wire::{self, ConnectError, Connection, Credentials, Endpoint, Hello, Io};
use serde::{Deserialize, Serialize};

use crate::consensus::{
    AppendResponse, LogId, SnapshotMeta, SnapshotResponse, Term, VoteRequest, VoteResponse,
};
pub use crate::membership::autopilot::LeaveAnswer;
pub use crate::pipeline::digest_entries::{Greeting, Majority};

/// Requests from one node to another (Raft paper, Figure 2).
#[tarpc::service]
pub trait PeerService {
    /// Replicates entries; without entries, it is a heartbeat. The reply comes when the
    /// acknowledged entries are durable.
    async fn append_entries(request: AppendEntries) -> AppendReply;
    /// Asks whether the node would vote for the caller (Raft thesis, §9.6).
    async fn pre_vote(request: Ballot) -> BallotReply;
    /// Asks for a vote. A granted vote is durable.
    async fn request_vote(request: Ballot) -> BallotReply;
    /// Tells the node to start an election at once, for a leadership transfer (Raft thesis, §3.10).
    async fn timeout_now(term: Term) -> ();
    /// Forwards client requests, usually to the leader. The reply comes as soon as one request has
    /// an answer, and contains all answers so far. So a slow request does not delay the answers to
    /// the others. `forward_rest` gets the remaining answers. Each request comes with the time
    /// that is left to answer it, in milliseconds.
    async fn forward(batch: Vec<(Forward, u32)>) -> Answers;
    /// Gets more answers to a forwarded batch.
    async fn forward_rest(ticket: u64) -> Answers;
    /// Offers a snapshot to a node whose log ends before the leader's log begins. Returns how many
    /// bytes of the file the node already has.
    async fn offer_snapshot(offer: SnapshotOffer) -> Result<u64, SnapshotRefusal>;
    /// Sends the next piece of the file. Returns how many bytes the node has now. The caller
    /// continues from there, so a repeated piece is harmless. After the last piece, the whole file
    /// is durable.
    async fn write_snapshot(piece: SnapshotPiece) -> Result<u64, SnapshotRefusal>;
    /// Installs the snapshot that was sent (Raft paper, Figure 13).
    async fn install_snapshot(request: InstallSnapshot) -> InstallReply;

    /// Exchanges greetings. The caller sends nothing else until both nodes accept each other.
    /// Connections for snapshots have no greetings: they go to the address of a greeted one.
    async fn greet(greeting: Greeting) -> Greeting;
}

/// Answer of the core.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reply<T> {
    /// Term of the node that replies.
    pub term: Term,
    /// Result of the request.
    pub response: T,
}

/// A snapshot that the leader offers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SnapshotOffer {
    /// Leader's term.
    pub term: Term,
    /// Identifies the file. Pieces of another file cannot be used.
    pub id: u128,
    /// Last entry and configuration of the snapshot.
    pub meta: SnapshotMeta,
    /// Size of the file, in bytes.
    pub bytes: u64,
}

/// A piece of the snapshot file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SnapshotPiece {
    /// From the offer.
    pub term: Term,
    /// From the offer.
    pub id: u128,
    /// Position of the piece in the file, in bytes.
    pub offset: u64,
    /// Content of the piece. The file has its own checksums.
    pub bytes: Bytes,
}

/// Why a node refuses a snapshot or a piece of it.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error, Serialize, Deserialize)]
pub enum SnapshotRefusal {
    /// This or another leader has started a newer transfer.
    #[error("replaced by a newer transfer")]
    Superseded,
    /// The piece does not start at the end of the previous one.
    #[error("the node has {have} bytes, but the piece starts at {got}")]
    WrongOffset {
        /// Bytes that the node has.
        have: u64,
        /// Offset in the request.
        got: u64,
    },
    /// The received file is not the offered snapshot. It was deleted.
    #[error("the received file was deleted: {reason}")]
    Bad {
        /// The damage, and its position.
        reason: String,
    },
    /// The node cannot write the file now.
    #[error("cannot store the snapshot: {reason}")]
    Storage {
        /// Error of the operating system.
        reason: String,
    },
    /// The disk is too full for the snapshot. A retry fails until there is more space.
    #[error("not enough disk space: {reason}")]
    NoRoom {
        /// Bytes needed, and bytes free.
        reason: String,
    },
}

/// Arguments of `install_snapshot`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct InstallSnapshot {
    /// Leader's term.
    pub term: Term,
    /// The snapshot that was sent.
    pub meta: SnapshotMeta,
}

/// Answer to `install_snapshot`.
pub type InstallReply = Reply<SnapshotResponse>;

/// Arguments of `append_entries`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AppendEntries {
    /// Leader's term.
    pub term: Term,
    /// Entry before the first one in `entries`.
    pub prev: LogId,
    /// Leader's commit index.
    pub commit_index: u64,
    /// Number of the leader's latest read round. A reply that repeats it confirms the leader for
    /// these reads (Raft thesis, §6.4).
    pub read_seq: u64,
    /// Encoded by [`crate::pipeline::entries`].
    #[serde(serialize_with = "wire::lent", deserialize_with = "wire::shared")]
    pub entries: Bytes,
    /// Whether the leader's state machine works.
    pub serves: bool,
}

/// Answer to `append_entries`.
pub type AppendReply = Reply<AppendResponse>;

/// Arguments of `pre_vote` and `request_vote`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ballot {
    /// Candidate's term. A pre-vote asks for the next term.
    pub term: Term,
    /// End of the candidate's log, and the kind of election.
    pub request: VoteRequest,
}

/// Answer to `pre_vote` and `request_vote`.
pub type BallotReply = Reply<VoteResponse>;

/// A forwarded request. The receiver does not forward it again.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Forward {
    /// A command.
    Submit(Submit),
    /// Opens a session.
    OpenSession {
        /// Random number from which the session gets its id.
        nonce: u64,
        /// The session expires after this time without use, in milliseconds; zero = the default.
        ttl_ms: u64,
    },
    /// Renews or closes a session.
    ChangeSession(ChangeSession),
    /// A linearizable read. The sender has already waited for `after_index`.
    Query(Query),
    /// An operation of an operator.
    Operate(Operation),
    /// The sender asks to leave the cluster. The answer comes at once. The sender repeats the
    /// request until it has left.
    Leave,
}

/// Answers to some requests of a forwarded batch.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Answers {
    /// The answers, each with the position of its request in the batch, from zero.
    pub outcomes: Vec<(usize, ForwardResponse)>,
    /// Ticket for `forward_rest`. `None` if all requests are answered, or if the other answers are
    /// lost.
    pub rest: Option<u64>,
}

/// Answer to a [`Forward`] of the same kind.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ForwardResponse {
    /// To a command, or to a request about a session.
    Submit(Result<Submitted, SubmitError>),
    /// To a read.
    Query(Result<Answer, QueryError>),
    /// To an operation.
    Operate(Result<OperationOutcome, OperationError>),
    /// To a node that asks to leave.
    Leave(Result<LeaveAnswer, OperationError>),
}

/// Connects to a peer. The connection is encrypted, and both nodes prove that they have the cluster
/// key.
///
/// # Errors
/// The connection failed or was refused. No request was sent.
pub async fn connect(
    endpoint: &Endpoint,
    credentials: &Credentials,
    hello: Hello,
    limit: Duration,
) -> Result<Connection<PeerServiceClient>, ConnectError> {
    wire::connect_sharing(endpoint, Some(credentials), hello, limit, PeerServiceClient::new).await
}

/// Serves a peer's connection after the hellos.
///
/// # Errors
/// The connection failed. An orderly close is no error.
pub async fn serve<S: PeerService + Clone>(io: Io, service: S) -> io::Result<()> {
    wire::serve_connection(io, service.serve()).await
}
