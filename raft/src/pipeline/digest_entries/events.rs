//! Events and actions of the first stage.

use std::sync::Arc;

use bytes::Bytes;
use protocol::client::access::Access;
use protocol::client::effects::{EffectsAnswer, EffectsRequest};
use protocol::client::health::Comparison;
use protocol::client::operator::Plea;
use protocol::compat::Worded;
use protocol::machine::agenda::Position;
use protocol::machine::timers::Listing;
use protocol::machine::versions::Version;
use protocol::tables::brakes::Brakes;
use protocol::tables::lineage::Change;
use protocol::tables::lineage::{FenceStatus, Lineage, Succession};
use tokio::sync::{oneshot, watch};

use super::super::{QueryOutcome, Reply, SubmitOutcome};
use super::{Condition, CopyAge, Greeted, Heard, Mark};
use crate::command::{Kind, Tagged};
use crate::consensus::{
    BatchNo, Entry, Envelope, Event, Fetch, HardState, Index, LogId, MachineState, Membership,
    NodeId, Persist, SnapshotMeta, Status,
};
use crate::control::OwnFiles;
use crate::membership::autopilot::{GossipMember, LeaveAnswer};
use crate::pipeline::backlog::Backlog;
use crate::pipeline::digest_commits::Capture;
use crate::pipeline::leadership_transfer::TransferOutcome;
use crate::session::SessionTable;

/// A client's command, or a request to open, renew or close its session.
#[derive(Debug)]
pub struct Submission {
    /// Kind of the command.
    pub kind: Kind,
    /// Session id, or zero.
    pub session: u64,
    /// Number within the session.
    pub sequence: u64,
    /// The client has the answers to all lower numbers.
    pub acked_below: u64,
    /// Bytes for the state machine.
    pub body: Bytes,
    /// The name in its token or certificate, of at most 255 bytes. The entry keeps it.
    pub caller: Option<Arc<str>>,
    /// Timeout of the caller, in ticks.
    pub timeout_ticks: u64,
    /// Gets the outcome.
    pub reply: Reply<SubmitOutcome>,
}

/// An entry of an operator that no state machine gets, such as the revocation of a token.
#[derive(Debug)]
pub struct TaggedWrite {
    pub(crate) entry: Box<Tagged>,
    /// As in [`Submission`].
    pub(crate) caller: Option<Arc<str>>,
    pub(crate) timeout_ticks: u64,
    pub(crate) reply: Reply<SubmitOutcome>,
}

impl TaggedWrite {
    /// Returns the entry for this change, which names no caller and for which nobody waits.
    pub fn lineage(change: Change, timeout_ticks: u64) -> Self {
        let entry = Box::new(Tagged::Lineage(change));
        Self { entry, caller: None, timeout_ticks, reply: oneshot::channel().0 }
    }
}

/// An event for this stage.
#[derive(Debug)]
pub enum EntriesEvent {
    /// A tick of time has passed.
    Tick,
    /// A client's command.
    Submit(Submission),
    /// An entry of an operator that is no command.
    Write(TaggedWrite),
    /// A client's linearizable read.
    Query {
        /// Bytes for the state machine.
        query: Bytes,
        /// Timeout of the caller, in ticks.
        timeout_ticks: u64,
        /// Unread answers of the caller's connection.
        backlog: Backlog,
        /// Gets the outcome.
        reply: Reply<QueryOutcome>,
    },
    /// Asks how old the copy of this node is.
    CopyAge(Reply<CopyAge>),
    /// A client's read that the copy of this node answers, whichever node leads.
    QueryCopy {
        /// Bytes for the state machine.
        query: Bytes,
        /// The answer must include this entry.
        index: Index,
        /// Whether tables also say what the query has read.
        is_watched: bool,
        /// Timeout of the caller, in ticks.
        timeout_ticks: u64,
        /// Unread answers of the caller's connection.
        backlog: Backlog,
        /// Gets the outcome.
        reply: Reply<QueryOutcome>,
    },
    /// A linearizable read has proven this mark.
    Proven(Mark),
    /// A request from a peer. The answer goes to `reply`.
    PeerRequest {
        /// The request. This stage sets its token.
        question: Envelope,
        /// Gets the answer.
        reply: oneshot::Sender<Envelope>,
    },
    /// An answer from a peer, or a message that needs no answer.
    PeerMessage(Envelope),
    /// A peer is unreachable. Messages in flight to it are lost.
    PeerUnreachable(NodeId),
    /// A peer did not get the offered snapshot.
    SnapshotFailed(NodeId),
    /// The leader's process has ended.
    LinkLost(NodeId),
    /// The log is durable up to `batch`.
    Synced {
        /// Newest durable batch.
        batch: BatchNo,
        /// Durable hard state.
        hard_state: HardState,
        /// Last durable entry.
        last: LogId,
    },
    /// The log has read entries.
    Fetched {
        /// Purpose of the read.
        purpose: FetchFor,
        /// Consecutive entries, at least one. For a client: none if the log cannot be read.
        entries: Vec<Entry>,
    },
    /// A client reads committed entries.
    ReadLog {
        /// First entry to return.
        from: Index,
        /// Gets consecutive entries; none if `from` is not committed yet. If `from` is compacted,
        /// the error is the first index of the log.
        reply: Reply<Result<Vec<Entry>, Index>>,
    },
    /// The log no longer has the entries for the second stage.
    FeedGone,
    /// A snapshot of this node is durable.
    SnapshotTaken {
        /// The snapshot.
        meta: SnapshotMeta,
        /// Last entry of the oldest kept snapshot. The log must continue from there, too.
        oldest: Index,
    },
    /// The answer to [`EntriesActions::compaction_index`]: the log can be compacted up to here.
    CompactionIndex(Index),
    /// A new snapshot up to this entry needs its metadata.
    Describe {
        /// Its last entry.
        index: Index,
        /// `None` if the entry is unknown or not committed.
        reply: Reply<Option<SnapshotMeta>>,
    },
    /// A snapshot from the leader is durable.
    SnapshotReceived {
        /// The snapshot.
        meta: SnapshotMeta,
        /// Its session table.
        session_table: Box<SessionTable>,
    },
    /// The nodes that gossip knows now.
    GossipMembers(Arc<Vec<GossipMember>>),
    /// First configuration of a new cluster.
    Bootstrap(Membership),
    /// Stop: accept nothing new, hand leadership over, and finish running requests.
    Drain,
    /// Asks for the status of the core.
    Status(oneshot::Sender<Status>),
    /// An operator transfers leadership.
    TransferLeadership {
        /// The new leader; `None` = the best candidate.
        target: Option<NodeId>,
        /// Timeout of the operator, in ticks.
        timeout_ticks: u64,
        /// Gets the new leader.
        reply: Reply<TransferOutcome>,
    },
    /// An operator starts an election on this node.
    Campaign {
        /// Timeout of the operator, in ticks.
        timeout_ticks: u64,
        /// Gets the new leader.
        reply: Reply<TransferOutcome>,
    },
    /// A node asks to leave the cluster. The node repeats this request until it has left.
    Leave {
        /// The node.
        node: NodeId,
        /// The leader's answer. If this node does not lead, the error contains the leader.
        reply: Reply<Result<LeaveAnswer, Option<NodeId>>>,
    },
    /// A connection needs a greeting for a peer.
    Greet {
        /// The peer.
        peer: NodeId,
        /// The greeting that the peer has sent, if any.
        heard: Option<Box<Heard>>,
        /// Gets the greeting.
        reply: Reply<Greeted>,
    },
    /// Asks whether writes through this node can be committed.
    Condition(Reply<Condition>),
    /// Asks for the URLs of the etcd ports that this node has heard of.
    EtcdUrls(Reply<std::collections::BTreeMap<NodeId, String>>),
    /// An operator compares the copies.
    Compare {
        /// Whether to ask for a new comparison.
        asks: bool,
        /// Gets the newest comparison, and whether it is complete.
        reply: Reply<(Comparison, bool)>,
    },
    /// An operator asks about effects.
    Effects(EffectsRequest, EffectsReply),
    /// The entry that drops this effect is committed.
    EffectDropped(Position),
    /// The files of the program on this node; `None` if it keeps no versions.
    OwnFiles(Option<Box<OwnFiles>>),
    /// Why this node has no room for more data; `None` if it has room again.
    LacksRoom(Option<String>),
    /// A new snapshot needs the session table.
    Capture(Capture),
    /// No effect starts while the receiver lives. It gets whether all that ran have their outcome in
    /// the log.
    FinishEffects(watch::Sender<bool>),
    /// Asks for a sentence, if the clocks of a majority have stepped.
    ClockStep(oneshot::Sender<Option<String>>),
    /// Asks what a rollout must wait for at this node.
    Rollout(oneshot::Sender<Option<String>>),
    /// The data directory says that the state is doubtful.
    DoubtNoted,
    /// Asks whether the tables can follow the log without their program. `None` before results begin.
    AskOnlyRepeats(Reply<Option<bool>>),
    /// This node asks the leader for help.
    Plea(NodeId, Plea),
    /// An operator accepts the results of a replay. Gets whether this node leads, and waits for that.
    Recompute(Reply<bool>),
    /// The same, and the results of this version are no longer checked.
    RecomputeUnchecked(Reply<bool>),
    /// What the state machine has listed. `None` if it keeps no failed work.
    FailedWork(Option<Box<Worded<Listing>>>),
    /// Gets what the log has decided about clients, and whether this node leads and knows all of it.
    Access(Reply<(Arc<Access>, bool)>),
    /// Gets the pauses and the rollbacks, and the newest version.
    Brakes(Reply<(Brakes, Option<Version>)>),
    /// Gets the fence, and the commits of the versions.
    Lineage(Reply<Arc<Lineage>>),
    /// Gets that, and what the archiver must know beside it.
    FenceStatus(Reply<Box<FenceStatus>>),
    /// An archiver has looked for the note of a successor.
    Looked {
        /// The steady clock of this node before the look.
        began_ms: Option<u64>,
        /// What it has found.
        note: Option<Box<Succession>>,
    },
    /// An admin lets effects go on without a look. Gets whether they have waited for one.
    OverruleGap(Reply<bool>),
    /// Lets the leader perform the effect with this id, although effects are held.
    ReleaseEffect(String, EffectsReply),
    /// The sessions drop the results that they keep for the entries up to this one.
    ForgetResults(Index, Reply<()>),
    /// Removes a node that does not answer. Repeat it until the node is out.
    Remove {
        /// The node.
        node: NodeId,
        /// Also below the minimum of voters.
        is_forced: bool,
        /// As for [`EntriesEvent::Leave`].
        reply: Reply<Result<LeaveAnswer, Option<NodeId>>>,
    },
}

/// Purpose of a read from the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FetchFor {
    /// The core, for a peer that is far behind.
    Core,
    /// The second stage.
    Feed,
    /// A client.
    Client,
}

/// Actions of this stage, to carry out in this order.
#[derive(Debug, Default)]
pub struct EntriesActions {
    /// Write to the log, in order.
    pub persist: Vec<Persist>,
    /// Send to peers, in order.
    pub send: Vec<Envelope>,
    /// Read from the log. The number is the maximum size in bytes, except for a single entry.
    pub fetch: Vec<(FetchFor, Fetch, usize)>,
    /// Ask the log how far it can be compacted, if it must continue from this entry.
    pub compaction_index: Option<Index>,
    /// Ask the log for the size of the entries after this one. A snapshot contains the others.
    pub weigh_after: Option<Index>,
    /// Compact the log to this snapshot, after this many writes of `persist`.
    pub compact: Vec<(usize, SnapshotMeta)>,
    /// Log for operators. A changed configuration also changes the connections to peers.
    pub events: Vec<Event>,
    /// Log for operators: the new health of the state machine.
    pub machine: Option<MachineState>,
    /// Count: snapshots from the leader that were installed.
    pub installed: u64,
    /// Nothing to do: the second stage has taken these entries. Simulations check them.
    pub taken: Vec<Entry>,
}

/// The error is what an operator is told.
type EffectsReply = Reply<Worded<EffectsAnswer>>;
