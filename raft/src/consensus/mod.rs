//! Raft without I/O: a deterministic state machine.
//!
//! [`Raft::step`] takes one [`Input`]: a tick, a message, proposals, or the result of a disk write.
//! It returns the next state and an [`Output`] with the actions for the caller, in order. The core
//! has no clock, socket, file or task. All randomness comes from a seed. So a step cannot fail, and
//! the same inputs always give the same outputs. Simulator, tests and production run the same code.
//!
//! # Use it with your own network and disk
//!
//! Create a replica with [`Raft::new`], and call [`Raft::step`] for every event: a tick of time, a
//! received message, a proposal, the end of a write. Do what the [`Output`] says before the next
//! step, field by field in this order:
//!
//! | field of [`Output`] | what to do |
//! |---|---|
//! | `persist` | Write it after all earlier batches: first truncate, then append. Sync, and report [`Input::Synced`]. Do not wait for the sync: the next steps can happen meanwhile. If a write or a sync fails, end the process. |
//! | `install` | Restore the state machine from this snapshot. It is on your disk: you reported it with [`Input::SnapshotReceived`]. |
//! | `compact` | Delete the log up to this entry, but only after the sync of all batches so far. |
//! | `messages` | Send them now. They may be lost, repeated or reordered. |
//! | `messages_after_sync` | Send them after the sync of all batches so far. They confirm votes and entries that a crash must not remove. |
//! | `accepted` | Remember the client with this [`LogId`]. The command is not committed yet. |
//! | `refused`, `refused_reads` | Tell the client, or ask the leader that the error names. Nothing has happened. |
//! | `ready_index` | Apply the entries up to this index, in order, and report [`Input::Applied`]. Then answer their clients. If an applied entry has the index of an accepted command but another term, the command was lost. |
//! | `reads` | Answer each read when the state machine has applied its index. |
//! | `fetch` | Read these entries from your disk, and report [`Input::Fetched`]. |
//! | `events` | Log them. |
//!
//! - The entries to apply are in [`Raft::cached_entries`] if they are recent, and always on your
//!   disk.
//! - The first configuration comes from [`Input::Bootstrap`], the same on all founders. Every other
//!   node starts empty. [`Input::ChangeMembership`] at the leader adds it.
//! - After a restart, [`Restored`] must contain everything that was reported as synced. A node that
//!   lost its disk needs a new [`NodeId`].
//! - Without snapshots, `install` and `compact` stay empty, and the log grows forever. To compact
//!   it, store a snapshot and report [`Input::SnapshotTaken`]. With each
//!   [`Message::InstallSnapshot`], also send the content of the snapshot. The receiver stores it
//!   and reports [`Input::SnapshotReceived`]. If that fails, report [`Input::SnapshotFailed`] at
//!   the leader.
//!
//! `raft/examples/embedded_core.rs` does this for three replicas in one process.
//!
//! # The protocol on one page
//!
//! A replica has one of four roles. Each role owns the data that only it needs:
//!
//! ```text
//!            election timeout,          a quorum would          a quorum granted,
//!            link lost, campaign        grant its vote          own vote is durable
//!  Follower ───────────────────▶ PreCandidate ───────▶ Candidate ───────────────▶ Leader
//!     ▲                               │                    │                        │
//!     └───────────────────────────────┴────────────────────┴────────────────────────┘
//!        a higher term, a leader in this term, a lost election, no quorum, a stalled disk
//! ```
//!
//! - *Elections* (`candidate`): a pre-vote checks whether an election can be won. It raises no
//!   term. A node that heard from a leader within the shortest election timeout rejects pre-votes
//!   and votes (leader stickiness).
//! - *Replication* (`leader`, `replication`, `progress`, `follower`): the leader pipelines appends
//!   within a window. It probes a follower whose log does not match. It offers a snapshot to a
//!   follower that needs compacted entries.
//! - *Commitment* (`quorum`): an entry of the leader's own term is committed when it is durable on
//!   a quorum. The leader writes to its disk in parallel and counts itself after its sync.
//! - *Durability* (`durability`): each step writes at most one numbered batch. Responses that
//!   depend on it wait in [`Output::messages_after_sync`] until all batches so far are durable.
//! - *Reads* (`read_index`): one round of heartbeats confirms leadership for all reads that were
//!   waiting when it began.
//! - *Snapshots* (`replica`, `replication`): the log begins after its base, the last compacted
//!   entry. The newest snapshot ends at the base or later. The log keeps the entries between them
//!   for followers that are slightly behind. The leader also keeps the entries that follow a
//!   snapshot in transfer. Otherwise the follower would need the next snapshot too. After the
//!   transfer, the leader no longer keeps them if the follower stops responding.
//! - *Configuration* (`membership`, `reconfiguration`): every change of voters uses joint
//!   consensus.
//! - *Input from other nodes* (`admission`) is checked once, before it has any effect. *Our own
//!   state* (`invariants`) is asserted.
//!
//! # Differences from the paper
//!
//! - Pre-vote, leader stickiness and check-quorum are always on (thesis §9.6, §4.2.3, §6.2).
//! - Leader stickiness does not apply to an election that the leader itself requested (thesis
//!   §3.10).
//! - When the leader's process closes all its connections, its followers start elections early. If
//!   several start at once, the one with the longest log goes first, then the one with the highest
//!   id. This avoids split votes.
//! - A candidate requests votes only after its own vote and its log are durable. Otherwise a crash
//!   could shorten the log, and votes for the longer log would still count. The candidate's own
//!   vote also counts only from then on.
//! - A rejection contains the conflicting term, its first index and the end of the log. The leader
//!   finds the last matching entry in O(terms) messages (paper §5.3, last paragraphs).
//! - A new leader sends entries at once. It probes only the followers that reject them.
//! - A heartbeat is an append without entries. Its `prev` is the entry before the next one to send.
//!   The response says up to which entry the follower's log is durable.
//! - Terms in responses of non-members are ignored, so a removed node cannot depose a leader. A
//!   vote request of a non-member counts when there is no leader: our configuration may be outdated
//!   (thesis §4.2.3).
//! - A leader resigns when a write takes longer than an election timeout. A resigning leader asks
//!   the best successor to campaign.
//! - A follower whose state machine does not work waits one election timeout longer before it
//!   campaigns.
//! - Removed nodes still receive the log for one election timeout, so that they learn about their
//!   removal.

#![allow(
    clippy::needless_pass_by_value,
    reason = "a handler owns its message, whether or not its role needs all of it"
)]

mod admission;
mod candidate;
mod durability;
mod follower;
mod invariants;
pub mod io;
mod leader;
mod log;
mod membership;
pub mod message;
mod progress;
mod quorum;
mod read_index;
mod reconfiguration;
mod replica;
mod replication;
mod term_rule;
pub mod types;

pub use admission::check_snapshot;
pub use io::*;
pub use message::*;
pub use types::*;

use candidate::{Candidate, PreCandidate};
use follower::Follower;
use leader::Leader;
use replica::{Common, Replica};

/// A replica in any role.
#[derive(Clone, Debug)]
pub enum Raft {
    /// Follows a leader, or waits for one.
    Follower(Replica<Follower>),
    /// Asks for pre-votes.
    PreCandidate(Replica<PreCandidate>),
    /// Asks for votes.
    Candidate(Replica<Candidate>),
    /// Replicates its log to the others.
    Leader(Replica<Leader>),
}

impl Raft {
    /// Returns a follower with the state from its disk. It returns no output: read
    /// [`Raft::ready_index`] for the entries that the state machine may get now. Pending writes
    /// come with the first step.
    ///
    /// # Panics
    /// If the settings or the restored state contradict each other.
    pub fn new(config: Config, restored: Restored) -> Self {
        let mut common = Common::new(config, restored);
        let timeout_ticks = common.random_election_ticks();
        Self::Follower(Replica { common, role: Follower::new(timeout_ticks) })
    }

    /// Processes one input. Returns the next state and the actions for the caller.
    ///
    /// # Panics
    /// If an invariant of our own state is broken, or if [`Input::Synced`] names an unknown batch.
    /// Never because of the content of a message.
    #[must_use]
    pub fn step(self, input: Input) -> (Self, Output) {
        let mut next = match input {
            Input::Tick => self.tick(),
            Input::Message(envelope) => self.receive(envelope),
            Input::Propose(proposals) => self.propose(proposals),
            Input::Read(read) => self.read(read),
            Input::ChangeMembership(change) => self.change_membership(change),
            Input::Bootstrap(membership) => self.bootstrap(membership),
            Input::Synced { batch, hard_state, last } => self.synced(batch, hard_state, last),
            Input::Fetched(entries) => self.on_leader(|leader| leader.on_fetched(&entries)),
            Input::LinkLost(leader) => self.link_lost(leader),
            Input::PeerUnreachable(peer) => {
                self.on_leader(|leader| leader.on_peer_unreachable(peer))
            }
            Input::SnapshotFailed(peer) => self.on_leader(|leader| leader.on_snapshot_failed(peer)),
            Input::Applied(index) => self.with_common(|common| common.applied = index),
            Input::Machine(state) => self.with_common(|common| common.machine = state),
            Input::SnapshotTaken { meta, compact_to } => self.snapshot_taken(&meta, compact_to),
            Input::SnapshotReceived(meta) => self.snapshot_received(meta),
            Input::Transfer(target) => self.on_leader(|leader| leader.on_transfer(target)),
            Input::Campaign => self.campaign(),
        };
        next.compact();
        if let Self::Leader(leader) = &mut next {
            leader.replicate();
        }
        let output = next.common_mut().finish();
        if cfg!(debug_assertions) {
            invariants::check(&next);
        }
        (next, output)
    }

    /// Last entry that may go to the state machine: committed, and durable on this node.
    pub fn ready_index(&self) -> Index {
        self.common().ready_index()
    }

    /// Last entry that is known to be committed.
    pub fn commit_index(&self) -> Index {
        self.common().commit_index()
    }

    /// Commit index that a new read must wait for. `None` if this replica cannot confirm reads now.
    pub fn read_index(&self) -> Option<Index> {
        let is_ready = matches!(self, Self::Leader(leader) if leader.is_ready());
        is_ready.then(|| self.commit_index())
    }

    /// Leader of the current term, if known. Can be this replica.
    pub fn leader(&self) -> Option<NodeId> {
        self.common().leader()
    }

    /// Ticks that can pass together, because an idle replica does nothing before the last of them.
    pub(crate) fn due_in_ticks(&self) -> u32 {
        let config = &self.common().config;
        match self {
            Self::Leader(it) => config.heartbeat_ticks - it.role.heartbeat_elapsed_ticks,
            // The next heartbeat wakes it. If that is overdue, it counts each tick until the election.
            Self::Follower(it) if self.leader().is_some() && !it.role.link_lost => {
                let overdue = (2 * config.heartbeat_ticks).min(config.election_ticks_min / 2);
                overdue.saturating_sub(it.role.elapsed_ticks)
            }
            Self::Follower(_) | Self::PreCandidate(_) | Self::Candidate(_) => 1,
        }
    }

    /// Role without its data.
    pub fn role(&self) -> RoleName {
        match self {
            Self::Follower(_) => RoleName::Follower,
            Self::PreCandidate(_) => RoleName::PreCandidate,
            Self::Candidate(_) => RoleName::Candidate,
            Self::Leader(_) => RoleName::Leader,
        }
    }

    /// Current term and vote. They may not be durable yet.
    pub fn hard_state(&self) -> HardState {
        self.common().hard_state()
    }

    /// End of the log. It may not be durable yet.
    pub fn last(&self) -> LogId {
        self.common().log.last()
    }

    /// Returns the term of an entry of the log, or of the base before it.
    pub fn term_at(&self, index: Index) -> Option<Term> {
        self.common().log.term_at(index)
    }

    /// First index of the log. An empty log will begin there.
    pub fn first_index(&self) -> Index {
        self.common().log.base().index.next()
    }

    /// Newest durable snapshot.
    pub fn snapshot(&self) -> Option<&SnapshotMeta> {
        self.common().snapshot.as_ref()
    }

    /// Returns the metadata of a snapshot that ends at `index`. Returns `None` if `index` is not
    /// committed, or is before the base of the log.
    pub fn describe(&self, index: Index) -> Option<SnapshotMeta> {
        self.common().describe(index)
    }

    /// Returns consecutive entries from `from` up to `to`, inclusive. It stops at `max_bytes`
    /// ([`Entry::weight_bytes`]) but returns at least one entry. Returns nothing if the payload of
    /// `from` is not in memory.
    pub fn cached_entries(&self, from: Index, to: Index, max_bytes: usize) -> Vec<Entry> {
        self.common().log.cached(from, to, max_bytes)
    }

    /// State for operators and metrics.
    pub fn status(&self) -> Status {
        let common = self.common();
        let leader = if let Self::Leader(leader) = self { Some(leader) } else { None };
        Status {
            id: common.id(),
            role: self.role(),
            term: common.term(),
            leader: common.leader(),
            commit_index: common.commit_index(),
            first_index: common.log.base().index.next(),
            last: common.log.last(),
            snapshot_index: common.snapshot_index(),
            membership: common.membership().clone(),
            membership_index: common.memberships.index(),
            membership_committed: common.memberships.is_committed(),
            leader_ready: leader.is_some_and(Replica::is_ready),
            machine: common.machine,
            leader_serves: match self {
                Self::Leader(_) => common.serves(),
                Self::Follower(follower) => {
                    common.leader().is_some() && follower.role.leader_serves
                }
                Self::PreCandidate(_) | Self::Candidate(_) => false,
            },
            peers: leader.map_or_default(Replica::peers),
            transferring_to: leader.and_then(Replica::transferring_to),
        }
    }

    /// After this many ticks without a quorum, a leader has resigned, and no follower names it any more.
    pub(crate) fn ticks_to_forget_a_leader(&self) -> u64 {
        let config = &self.common().config;
        // One timeout, and as much again for messages that were under way.
        let resigns = 2 * u64::from(config.election_ticks_min);
        // A follower whose state machine is broken waits for a second timeout.
        let notices = 2 * u64::from(config.election_ticks_max);
        resigns + notices
    }

    fn common(&self) -> &Common {
        match self {
            Self::Follower(replica) => &replica.common,
            Self::PreCandidate(replica) => &replica.common,
            Self::Candidate(replica) => &replica.common,
            Self::Leader(replica) => &replica.common,
        }
    }

    fn common_mut(&mut self) -> &mut Common {
        match self {
            Self::Follower(replica) => &mut replica.common,
            Self::PreCandidate(replica) => &mut replica.common,
            Self::Candidate(replica) => &mut replica.common,
            Self::Leader(replica) => &mut replica.common,
        }
    }

    fn tick(mut self) -> Self {
        self.common_mut().tick();
        match self {
            Self::Follower(replica) => replica.on_tick(),
            Self::PreCandidate(replica) => replica.on_tick(),
            Self::Candidate(replica) => replica.on_tick(),
            Self::Leader(replica) => replica.on_tick(),
        }
    }

    fn on_leader(self, act: impl FnOnce(Replica<Leader>) -> Self) -> Self {
        match self {
            Self::Leader(leader) => act(leader),
            Self::Follower(_) | Self::PreCandidate(_) | Self::Candidate(_) => self,
        }
    }

    fn with_common(mut self, act: impl FnOnce(&mut Common)) -> Self {
        act(self.common_mut());
        self
    }

    fn refusal(&self) -> ProposalError {
        ProposalError::NotLeader { leader: self.common().leader() }
    }

    fn propose(mut self, proposals: Vec<Proposal>) -> Self {
        if let Self::Leader(leader) = self {
            return leader.on_propose(proposals);
        }
        let refusal = self.refusal();
        let refused = proposals.into_iter().map(|proposal| (proposal.id, refusal));
        self.common_mut().output.refused.extend(refused);
        self
    }

    fn read(mut self, read: ReadId) -> Self {
        if let Self::Leader(leader) = self {
            return leader.on_read(read);
        }
        let refusal = self.refusal();
        self.common_mut().output.refused_reads.push((read, refusal));
        self
    }

    fn change_membership(mut self, change: MembershipChange) -> Self {
        if let Self::Leader(leader) = self {
            return leader.on_change_membership(&change);
        }
        let refusal = self.refusal();
        self.common_mut().output.refused.push((change.id, refusal));
        self
    }

    /// Writes the first entry of a new cluster's log. Nodes that bootstrap with the same
    /// configuration write the same entry. No leader is ever elected in term 1.
    fn bootstrap(mut self, membership: Membership) -> Self {
        let common = self.common_mut();
        let empty =
            common.log.last() == LogId::default() && common.hard_state() == HardState::default();
        if empty && !membership.is_joint() && membership.check().is_ok() {
            common.set_hard_state(HardState { term: Term(1), vote: None });
            let id = LogId::new(Term(1), Index(1));
            common.append(Entry { id, payload: Payload::Membership(Box::new(membership)) });
        }
        self
    }

    fn synced(mut self, batch: BatchNo, hard_state: HardState, last: LogId) -> Self {
        let common = self.common_mut();
        common.durability.synced(batch);
        let durable = common.durability.index();
        assert_eq!(
            common.durability.hard_state(),
            hard_state,
            "the durable hard state is not the one that was written"
        );
        // An installed snapshot can cover more than the log on disk holds.
        assert!(
            last.index >= durable || durable == common.log.base().index,
            "the durable log is shorter than expected"
        );
        match self {
            Self::Follower(_) | Self::PreCandidate(_) => self,
            Self::Candidate(candidate) => candidate.on_synced(),
            Self::Leader(leader) => leader.on_synced(),
        }
    }

    fn link_lost(self, leader: NodeId) -> Self {
        match self {
            Self::Follower(follower) => follower.on_link_lost(leader),
            Self::PreCandidate(_) | Self::Candidate(_) | Self::Leader(_) => self,
        }
    }

    fn snapshot_taken(mut self, meta: &SnapshotMeta, compact_to: Index) -> Self {
        let common = self.common_mut();
        common.remember_snapshot(meta);
        common.request_compaction(compact_to.min(meta.last.index));
        self
    }

    /// Compacts the log as far as requested, except entries that a peer still needs.
    fn compact(&mut self) {
        if !self.common().has_compaction_request() {
            return;
        }
        let limit = match self {
            Self::Leader(leader) => leader.needed_by_peers(),
            Self::Follower(_) | Self::PreCandidate(_) | Self::Candidate(_) => None,
        };
        self.common_mut().compact(limit);
    }

    /// A leader needs no snapshot: its log holds every committed entry (paper §5.4.3). A candidate
    /// must not change its log during the election; the next leader offers the snapshot again.
    fn snapshot_received(mut self, meta: SnapshotMeta) -> Self {
        if let Err(reason) = check_snapshot(&meta, self.common().term()) {
            let id = self.common().id();
            self.common_mut().drop_message(id, reason);
            return self;
        }
        match self {
            Self::Follower(follower) => follower.on_snapshot_received(meta),
            Self::PreCandidate(_) | Self::Candidate(_) | Self::Leader(_) => {
                self.common_mut().remember_snapshot(&meta);
                self
            }
        }
    }

    fn campaign(self) -> Self {
        match self {
            Self::Follower(replica) => replica.campaign("asked to campaign"),
            Self::PreCandidate(_) | Self::Candidate(_) | Self::Leader(_) => self,
        }
    }
}

impl From<Replica<Follower>> for Raft {
    fn from(replica: Replica<Follower>) -> Self {
        Self::Follower(replica)
    }
}

impl From<Replica<PreCandidate>> for Raft {
    fn from(replica: Replica<PreCandidate>) -> Self {
        Self::PreCandidate(replica)
    }
}

impl From<Replica<Candidate>> for Raft {
    fn from(replica: Replica<Candidate>) -> Self {
        Self::Candidate(replica)
    }
}

impl From<Replica<Leader>> for Raft {
    fn from(replica: Replica<Leader>) -> Self {
        Self::Leader(replica)
    }
}

#[cfg(test)]
impl Status {
    /// Returns the status of a ready leader of term 1 without members.
    pub(crate) fn of_leader(id: NodeId) -> Self {
        Self {
            role: RoleName::Leader,
            term: Term(1),
            leader: Some(id),
            commit_index: Index(1),
            membership_index: Index(1),
            leader_ready: true,
            leader_serves: true,
            ..Raft::new(Config::new(id, 0), Restored::default()).status()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ticked(raft: Raft, ticks: u32) -> Raft {
        (0..ticks).fold(raft, |raft, _| raft.step(Input::Tick).0)
    }

    #[test]
    fn follower_may_sleep_only_while_its_leader_is_heard() {
        let (id, leader) = (NodeId(1), NodeId(2));
        let raft = Raft::new(Config::new(id, 0), Restored::default());
        assert_eq!(raft.due_in_ticks(), 1, "it has no leader");
        let heartbeat = || {
            let body = Message::Append(AppendRequest {
                prev: LogId::default(),
                entries: Vec::new(),
                commit_index: Index(0),
                read_seq: 0,
                serves: true,
            });
            Input::Message(Envelope { from: leader, to: id, term: Term(1), token: Token(1), body })
        };
        let raft = ticked(raft.step(heartbeat()).0, 3);
        assert_eq!(raft.due_in_ticks(), 7);
        let raft = ticked(raft, 7);
        assert_eq!(raft.due_in_ticks(), 0, "two heartbeats are missing");
        let raft = raft.step(heartbeat()).0.step(Input::LinkLost(leader)).0;
        assert_eq!(raft.due_in_ticks(), 1);
    }
}
