//! Interface of the core: inputs and outputs.

use super::message::Envelope;
use super::types::{
    BatchNo, Entry, HardState, Index, LogId, Membership, NodeId, ProposalId, ReadId, SnapshotMeta,
    Term,
};
use bytes::Bytes;

/// Maximum size of the entries in one append, in bytes.
pub const MAX_APPEND_BYTES: usize = 1024 * 1024;
/// Maximum number of appends in flight to one peer.
pub const WINDOW_MESSAGES: usize = 16;
/// Maximum bytes in flight to one peer.
pub const WINDOW_BYTES: usize = 4 * 1024 * 1024;
/// Maximum size of a leader's uncommitted entries, in bytes.
pub const MAX_UNCOMMITTED_BYTES: usize = 64 * 1024 * 1024;

/// Settings of a replica. A tick is the runtime's unit of time (10 ms by default).
#[derive(Clone, Debug)]
pub struct Config {
    /// Id of this replica.
    pub id: NodeId,
    /// Seed of all randomness (election timeouts).
    pub seed: u64,
    /// Interval between heartbeats, in ticks; ≥ 1.
    pub heartbeat_ticks: u32,
    /// Shortest election timeout, in ticks; > `heartbeat_ticks`. Also the duration of the leader's
    /// lease, and the longest write before the disk counts as stalled.
    pub election_ticks_min: u32,
    /// Longest election timeout, in ticks, inclusive; > `election_ticks_min`.
    pub election_ticks_max: u32,
    /// Longest random delay before the early pre-vote after [`Input::LinkLost`], in ticks,
    /// inclusive.
    pub link_lost_ticks_max: u32,
    /// Maximum size of the entries in one append, in bytes ([`Entry::weight_bytes`]). A larger
    /// entry is sent alone.
    pub max_append_bytes: usize,
    /// Maximum number of appends in flight to one peer.
    pub window_messages: usize,
    /// Maximum size of the appends in flight to one peer, in bytes.
    pub window_bytes: usize,
    /// Maximum size of the newest entries kept in memory, in bytes.
    pub log_cache_bytes: usize,
    /// Maximum size of uncommitted entries, in bytes. When it is reached, the leader rejects
    /// proposals with `Busy`.
    pub max_uncommitted_bytes: usize,
}

impl Config {
    /// Returns the default settings, for ticks of 10 ms.
    pub fn new(id: NodeId, seed: u64) -> Self {
        Self {
            id,
            seed,
            heartbeat_ticks: 5,
            election_ticks_min: 30,
            election_ticks_max: 60,
            link_lost_ticks_max: 3,
            max_append_bytes: MAX_APPEND_BYTES,
            window_messages: WINDOW_MESSAGES,
            window_bytes: WINDOW_BYTES,
            log_cache_bytes: 16 * 1024 * 1024,
            max_uncommitted_bytes: MAX_UNCOMMITTED_BYTES,
        }
    }
}

/// State that a replica reads from its disk at start.
#[derive(Clone, Debug, Default)]
pub struct Restored {
    /// Last durable term and vote.
    pub hard_state: HardState,
    /// Last entry before the log, with its configuration. `None` if the log starts at index 1.
    pub base: Option<SnapshotMeta>,
    /// Newest durable snapshot, not older than `base`. The log contains its last entry or begins
    /// after it. Required if there is a base.
    pub snapshot: Option<SnapshotMeta>,
    /// First index and term of each run of entries with equal terms, ascending. Empty if the log is
    /// empty.
    pub terms: Vec<(Index, Term)>,
    /// Last entry of the log. If the log is empty: the base, or zero.
    pub last: LogId,
    /// Every membership entry of the log, ascending.
    pub memberships: Vec<(Index, Membership)>,
    /// Commit hint. The commit index starts at the hint or at the end of the snapshot, if that is
    /// higher, but never above `last`.
    pub commit_index: Index,
    /// Newest entries with payloads, consecutive up to `last`. Can be fewer than the log holds.
    pub tail: Vec<Entry>,
}

/// A command to append.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Proposal {
    /// Repeated in [`Output::accepted`] or [`Output::refused`].
    pub id: ProposalId,
    /// Content for the state machine.
    pub command: Bytes,
}

/// A requested configuration. If the voters differ, the core uses joint consensus and leaves the
/// joint configuration by itself.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MembershipChange {
    /// Repeated in [`Output::accepted`] or [`Output::refused`].
    pub id: ProposalId,
    /// Index of the configuration that this change is based on. The change is rejected if another
    /// configuration is now in effect.
    pub based_on: Index,
    /// The new configuration: at least one voter, `outgoing` empty.
    pub target: Membership,
}

/// Events for a replica.
#[derive(Clone, Debug)]
pub enum Input {
    /// One tick of time has passed.
    Tick,
    /// A message arrived. An invalid message is dropped and reported; it cannot cause a panic.
    Message(Envelope),
    /// Appends these commands, in order.
    Propose(Vec<Proposal>),
    /// Requests a read index for a linearizable read (thesis §6.4).
    Read(ReadId),
    /// Changes the configuration.
    ChangeMembership(MembershipChange),
    /// Sets the first configuration of a new cluster. Ignored unless log and hard state are empty.
    Bootstrap(Membership),
    /// All batches up to `batch` are durable.
    Synced {
        /// Last durable batch.
        batch: BatchNo,
        /// Term and vote on disk.
        hard_state: HardState,
        /// End of the log on disk.
        last: LogId,
    },
    /// Consecutive entries, as requested by [`Output::fetch`].
    Fetched(Vec<Entry>),
    /// The leader's process closed all its connections, so it has probably stopped. This only
    /// shortens a timer.
    LinkLost(NodeId),
    /// The connection to a peer broke and the messages in flight are lost. The leader probes the
    /// peer. A snapshot in transfer uses another connection and continues.
    PeerUnreachable(NodeId),
    /// The snapshot transfer to this peer failed. The leader probes the peer, and offers the newest
    /// snapshot if the peer still needs one.
    SnapshotFailed(NodeId),
    /// The state machine has applied all entries up to this index.
    Applied(Index),
    /// The health of the state machine changed. It affects only timers and status reports.
    Machine(MachineState),
    /// A snapshot taken by this node is durable. It need not be the newest.
    SnapshotTaken {
        /// Last entry and configuration of the snapshot.
        meta: SnapshotMeta,
        /// The log may drop the entries up to this index, but never more than the snapshot
        /// includes. It keeps entries that a peer needs after a snapshot transfer.
        compact_to: Index,
    },
    /// A snapshot from the leader is durable. Also report this if the offered snapshot was already
    /// durable.
    SnapshotReceived(SnapshotMeta),
    /// Transfers leadership to this voter (thesis §3.10).
    Transfer(NodeId),
    /// Starts an election, requested by an operator.
    Campaign,
}

/// Health of this node's state machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MachineState {
    /// Applies committed entries and answers queries.
    Works,
    /// Works again, but may soon fail again. This node should not become leader yet.
    Recovering,
    /// Not connected, not responding, or not caught up.
    Broken {
        /// Last entry that the state machine got. One of the entries up to here may be the cause.
        given: Index,
    },
}

/// One unit of data for the disk, in the order of [`BatchNo`]. The truncation comes before the new
/// entries.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Persist {
    /// Number of this batch.
    pub batch: BatchNo,
    /// New term or vote.
    pub hard_state: Option<HardState>,
    /// Drop this index and all higher ones before appending.
    pub truncate_from: Option<Index>,
    /// Entries to append.
    pub append: Vec<Entry>,
    /// Commit hint, for a faster restart. It may be lost.
    pub commit_index: Index,
}

/// Request for entries `from ..= to` that are durable but no longer in memory.
///
/// The answer may contain fewer entries. An empty answer means that the log could not be read. The
/// entries are then requested again after an election timeout.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Fetch {
    /// First index.
    pub from: Index,
    /// Last index, inclusive.
    pub to: Index,
}

/// Why a proposal, read or change was rejected. It had no effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProposalError {
    /// This node is not the leader.
    NotLeader {
        /// The current leader, if known.
        leader: Option<NodeId>,
    },
    /// Too many uncommitted entries or waiting reads. Try again later.
    Busy,
    /// The leader has not committed an entry of its own term yet, or is transferring leadership.
    /// Try again soon.
    NotReady,
    /// Another configuration change is in progress.
    ChangeInProgress,
    /// The change is based on an old configuration.
    StaleChange,
    /// The change has no voter, a joint target, or a member without address.
    InvalidChange,
}

/// Events for the operator's log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Event {
    /// The role changed.
    RoleChanged {
        /// New role.
        role: RoleName,
        /// Current term.
        term: Term,
        /// Cause, in a few words.
        reason: &'static str,
    },
    /// The leader changed, or is no longer known.
    LeaderChanged {
        /// New leader.
        leader: Option<NodeId>,
        /// Current term.
        term: Term,
    },
    /// Another configuration took effect: its entry was appended, or the previous entry was
    /// truncated.
    MembershipChanged {
        /// The configuration that is now in effect.
        membership: Membership,
        /// Index of its entry.
        index: Index,
    },
    /// An invalid message was dropped.
    Dropped {
        /// Sender.
        from: NodeId,
        /// Why the message is invalid.
        reason: &'static str,
    },
}

/// The role without its data.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum RoleName {
    /// Follows a leader, or waits for one. A learner is a follower that does not vote.
    Follower,
    /// Asks for pre-votes.
    PreCandidate,
    /// Asks for votes.
    Candidate,
    /// Replicates its log to the others.
    Leader,
}

/// Actions for the caller. The documentation of [`consensus`](super) gives their order.
#[derive(Clone, Debug, Default)]
pub struct Output {
    /// Make durable, then report [`Input::Synced`].
    pub persist: Option<Persist>,
    /// Send at once, without waiting for the disk (thesis §10.2.1).
    pub messages: Vec<Envelope>,
    /// Send when all batches so far are durable, including this one.
    pub messages_after_sync: Vec<Envelope>,
    /// Term and index of each accepted proposal or change. Not committed yet.
    pub accepted: Vec<(ProposalId, LogId)>,
    /// Rejected proposals and changes. They are not in the log.
    pub refused: Vec<(ProposalId, ProposalError)>,
    /// New last entry for the state machine: committed, and durable on this node. Set only when it
    /// advanced.
    pub ready_index: Option<Index>,
    /// Reads that may be answered when this index is applied.
    pub reads: Vec<(ReadId, Index)>,
    /// Rejected reads.
    pub refused_reads: Vec<(ReadId, ProposalError)>,
    /// Entries to read from disk.
    pub fetch: Vec<Fetch>,
    /// Snapshot to restore into the state machine. It replaces the log. After `persist` and
    /// `compact`, the log continues at `last.index + 1`.
    pub install: Option<SnapshotMeta>,
    /// New base of the log, never beyond the newest snapshot. Compact only when all batches so far
    /// are durable. Otherwise, after a crash, an old entry on disk could look like the entry that
    /// follows the snapshot.
    pub compact: Option<SnapshotMeta>,
    /// Events for log and metrics.
    pub events: Vec<Event>,
}

/// State of a peer, as the leader knows it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PeerStatus {
    /// Last index that is known to be durable on the peer.
    pub match_index: Index,
    /// Ticks since the last response, saturating.
    pub silent_ticks: u32,
    /// Whether the peer has caught up enough to become a voter (thesis §4.2.1).
    pub caught_up: bool,
    /// Last entry of the snapshot in transfer to the peer, if any.
    pub snapshot: Option<Index>,
    /// Last entry that the peer's state machine applied. `None` if it does not work or is unknown.
    pub applied: Option<Index>,
}

/// State of a replica.
#[derive(Clone, Debug)]
pub struct Status {
    /// Id of this replica.
    pub id: NodeId,
    /// Current role.
    pub role: RoleName,
    /// Current term.
    pub term: Term,
    /// Leader of the current term, if known. Can be this replica.
    pub leader: Option<NodeId>,
    /// Last committed index that is known.
    pub commit_index: Index,
    /// First index of the log. An empty log will begin there.
    pub first_index: Index,
    /// Last entry of the log.
    pub last: LogId,
    /// Last entry of the newest snapshot; 0 without one.
    pub snapshot_index: Index,
    /// Configuration in effect.
    pub membership: Membership,
    /// Index of that configuration's entry.
    pub membership_index: Index,
    /// Whether that configuration is committed.
    pub membership_committed: bool,
    /// Whether this replica leads and has committed an entry of its own term.
    pub leader_ready: bool,
    /// Health of this replica's state machine.
    pub machine: MachineState,
    /// Whether there is a leader whose state machine works. Only such a leader answers clients.
    pub leader_serves: bool,
    /// The other members. Empty unless this replica leads.
    pub peers: Vec<(NodeId, PeerStatus)>,
    /// Target of a leadership transfer. `None` unless this replica leads.
    pub transferring_to: Option<NodeId>,
}
