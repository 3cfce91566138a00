//! State that all roles share: persistent state, log, and the output of the current step.

use rand::rngs::Xoshiro256PlusPlus;
use rand::{RngExt, SeedableRng};

use super::durability::Durability;
use super::io::{Config, Event, MachineState, Output, Persist, ProposalError, Restored, RoleName};
use super::log::Log;
use super::membership::MembershipHistory;
use super::message::{Envelope, Message, VoteRequest, VoteResponse};
use super::types::{
    Entry, HardState, Index, LogId, Membership, NodeId, Payload, ProposalId, SnapshotMeta, Term,
    Token,
};

/// Size of the newest entries that stay in memory although no one needs them yet: a client may read
/// the log, and a new leader may have to send them.
const KEPT_BYTES: usize = 1024 * 1024;

/// A replica in one role. Each role owns its data, so a follower cannot count replicas and a
/// candidate cannot propose. Only the `into_*` methods change the role (paper Figure 4).
#[derive(Clone, Debug)]
pub struct Replica<R> {
    pub(super) common: Common,
    pub(super) role: R,
}

/// Data of one role.
pub trait Role {
    /// Name of the role.
    const NAME: RoleName;

    /// Ends the role. Rejects its pending reads and names the new `leader`.
    fn abandon(self, _leader: Option<NodeId>, _output: &mut Output)
    where
        Self: Sized,
    {
    }
}

impl<R: Role> Replica<R> {
    /// Changes the role and reports it. `leader` is the leader of the current term, if known.
    pub(super) fn with_role<N: Role>(
        mut self,
        role: N,
        leader: Option<NodeId>,
        reason: &'static str,
    ) -> Replica<N> {
        self.role.abandon(leader, &mut self.common.output);
        if N::NAME != R::NAME {
            let event = Event::RoleChanged { role: N::NAME, term: self.common.term(), reason };
            self.common.output.events.push(event);
        }
        self.common.set_leader(leader);
        Replica { common: self.common, role }
    }
}

/// Sender, term and token of a request, for the response.
#[derive(Clone, Copy, Debug)]
pub(super) struct Origin {
    pub(super) from: NodeId,
    pub(super) term: Term,
    pub(super) token: Token,
}

/// Whether a response must wait for the disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SendTime {
    /// Everything that the response confirms is already durable.
    Now,
    /// The response waits until all batches so far are durable.
    AfterSync,
}

/// State and helpers of every role.
#[derive(Clone, Debug)]
pub(super) struct Common {
    pub(super) config: Config,
    hard_state: HardState,
    leader: Option<NodeId>,
    pub(super) log: Log,
    pub(super) memberships: MembershipHistory,
    /// Newest durable snapshot. The log contains its last entry or begins after it.
    pub(super) snapshot: Option<SnapshotMeta>,
    /// A newer durable snapshot. It replaces `snapshot` when its entries are ready on this node.
    /// The file of `snapshot` may already be deleted.
    early_snapshot: Option<SnapshotMeta>,
    /// The log may be compacted up to this index, unless a peer needs more.
    requested_compaction: Index,
    pub(super) durability: Durability,
    commit_index: Index,
    /// Assumed to work until reported otherwise.
    pub(super) machine: MachineState,
    /// Last entry that the state machine applied.
    pub(super) applied: Index,
    /// Last value of `Output::ready_index`.
    ready_reported: Index,
    /// Ticks since start.
    now: u64,
    rng: Xoshiro256PlusPlus,
    pub(super) output: Output,
}

impl Common {
    pub(super) fn new(config: Config, restored: Restored) -> Self {
        assert!(config.heartbeat_ticks >= 1, "heartbeat_ticks must be at least 1");
        assert!(
            config.election_ticks_min > config.heartbeat_ticks,
            "election_ticks_min must be greater than heartbeat_ticks"
        );
        assert!(
            config.election_ticks_max > config.election_ticks_min,
            "election_ticks_max must be greater than election_ticks_min"
        );
        assert!(
            config.window_messages >= 1 && config.window_bytes >= 1,
            "window_messages and window_bytes must be at least 1"
        );
        let Restored { hard_state, base, snapshot, terms, last, memberships, commit_index, tail } =
            restored;

        let base_id = base.as_ref().map_or(LogId::default(), |meta| meta.last);
        let mut history = match base {
            Some(meta) => MembershipHistory::new(meta.membership_index, meta.membership),
            None => MembershipHistory::new(Index(0), Membership::default()),
        };
        let memberships = memberships.into_iter().filter(|(index, _)| *index > base_id.index);
        memberships.for_each(|(index, membership)| history.append(index, membership));
        let log = Log::restore(base_id, &terms, last, tail);
        let snapshot_id = snapshot.as_ref().map_or(LogId::default(), |meta| meta.last);
        assert!(
            snapshot_id.index >= base_id.index && log.contains(snapshot_id),
            "the log contains the snapshot's last entry or begins after it"
        );
        let commit_index = commit_index.max(snapshot_id.index).min(last.index);
        history.commit(commit_index);
        assert!(
            hard_state.term >= last.term || last == snapshot_id,
            "no entry is newer than the durable term"
        );
        let mut common = Self {
            rng: Xoshiro256PlusPlus::seed_from_u64(config.seed ^ config.id.0),
            config,
            hard_state,
            leader: None,
            log,
            memberships: history,
            snapshot,
            early_snapshot: None,
            requested_compaction: base_id.index,
            durability: Durability::new(hard_state, last.index),
            commit_index,
            machine: MachineState::Works,
            applied: Index(0),
            ready_reported: commit_index,
            now: 0,
            output: Output::default(),
        };
        common.catch_up_with_snapshot();
        common
    }

    /// The log and snapshots are synced separately. So a snapshot can be durable while the term in
    /// which it arrived is not. This node cannot have voted in that term, so it is safe to enter it
    /// now.
    fn catch_up_with_snapshot(&mut self) {
        let term = self.snapshot.as_ref().map_or(Term(0), |meta| meta.last.term);
        if term > self.term() {
            self.set_hard_state(HardState { term, vote: None });
        }
    }

    pub(super) fn id(&self) -> NodeId {
        self.config.id
    }

    pub(super) fn term(&self) -> Term {
        self.hard_state.term
    }

    /// Leader of the current term, if known. Can be this replica.
    pub(super) fn leader(&self) -> Option<NodeId> {
        self.leader
    }

    /// Sets the leader of the current term, and reports a change.
    pub(super) fn set_leader(&mut self, leader: Option<NodeId>) {
        if self.leader != leader {
            self.leader = leader;
            self.output.events.push(Event::LeaderChanged { leader, term: self.term() });
        }
    }

    pub(super) fn hard_state(&self) -> HardState {
        self.hard_state
    }

    pub(super) fn commit_index(&self) -> Index {
        self.commit_index
    }

    /// The state machine can outlive this process, so it gets only entries that are durable in our
    /// log.
    pub(super) fn ready_index(&self) -> Index {
        self.commit_index.min(self.durability.index())
    }

    pub(super) fn membership(&self) -> &Membership {
        self.memberships.current()
    }

    pub(super) fn random_election_ticks(&mut self) -> u32 {
        self.rng.random_range(self.config.election_ticks_min..=self.config.election_ticks_max)
    }

    pub(super) fn random_link_lost_ticks(&mut self) -> u32 {
        self.rng.random_range(0..=self.config.link_lost_ticks_max)
    }

    /// Additional election timeout if the state machine does not work. Nodes that can serve clients
    /// should win the election.
    pub(super) fn extra_election_ticks(&self) -> u32 {
        let others_vote = !self.membership().is_sole_voter(self.id());
        if others_vote && !self.serves() { self.config.election_ticks_max } else { 0 }
    }

    /// Applied index for the leader. `None` if the state machine does not work.
    pub(super) fn reported_applied(&self) -> Option<Index> {
        (self.machine == MachineState::Works).then_some(self.applied)
    }

    /// Whether the state machine can answer clients.
    pub(super) fn serves(&self) -> bool {
        !matches!(self.machine, MachineState::Broken { .. })
    }

    pub(super) fn tick(&mut self) {
        self.now += 1;
    }

    /// Whether the oldest pending write takes longer than an election timeout.
    pub(super) fn is_disk_stalled(&self) -> bool {
        self.has_write_older_than(self.config.election_ticks_min)
    }

    pub(super) fn has_write_older_than(&self, ticks: u32) -> bool {
        self.durability.oldest_pending().is_some_and(|since| self.now - since > ticks.into())
    }

    /// Enters a new term, or votes in the current one.
    ///
    /// # Panics
    /// If the term would decrease or a vote would change (paper §5.2).
    pub(super) fn set_hard_state(&mut self, hard_state: HardState) {
        let now = self.hard_state;
        assert!(hard_state.term >= now.term, "the term never decreases");
        assert!(
            hard_state.term > now.term || now.vote.is_none() || now.vote == hard_state.vote,
            "one vote per term"
        );
        self.hard_state = hard_state;
        self.persist().hard_state = Some(hard_state);
    }

    /// The batch that this step writes.
    fn persist(&mut self) -> &mut Persist {
        let batch = self.durability.next_batch();
        self.output.persist.get_or_insert_with(|| Persist { batch, ..Persist::default() })
    }

    /// Appends an entry. A configuration takes effect at once (thesis §4.1).
    pub(super) fn append(&mut self, entry: Entry) {
        if let Payload::Membership(membership) = &entry.payload {
            self.memberships.append(entry.id.index, (**membership).clone());
            self.report_membership();
        }
        self.persist().append.push(entry.clone());
        self.log.append(entry);
    }

    /// Removes the entry at `from` and all later ones. If the current configuration is among them,
    /// the previous one takes effect again.
    ///
    /// # Panics
    /// If a committed entry would be removed.
    pub(super) fn truncate(&mut self, from: Index) {
        self.drop_suffix(from);
        if self.memberships.truncate(from) {
            self.report_membership();
        }
    }

    fn drop_suffix(&mut self, from: Index) {
        assert!(from > self.commit_index, "a committed entry is never truncated");
        self.log.truncate(from);
        self.durability.truncate(from);
        let persist = self.persist();
        assert!(persist.append.is_empty(), "a batch truncates before it appends");
        persist.truncate_from = Some(from);
    }

    /// Commits all entries up to `index`. Returns whether this is new.
    ///
    /// # Panics
    /// If `index` is after the end of the log.
    pub(super) fn commit_to(&mut self, index: Index) -> bool {
        assert!(index <= self.log.last().index, "the commit index is at most the end of the log");
        let advanced = index > self.commit_index;
        if advanced {
            self.commit_index = index;
            self.memberships.commit(index);
        }
        advanced
    }

    /// Replaces the log up to the end of a durable snapshot. Later entries stay if the log contains
    /// the snapshot's last entry (paper Figure 13, step 6). A snapshot of committed entries does
    /// not change the log.
    pub(super) fn install(&mut self, meta: SnapshotMeta) {
        if meta.last.index <= self.commit_index {
            self.remember_snapshot(&meta);
            return;
        }
        let old_index = self.memberships.index();
        let suffix_kept = self.log.contains(meta.last);
        if suffix_kept {
            self.log.compact(meta.last);
        } else {
            if self.log.last().index > self.commit_index {
                self.drop_suffix(self.commit_index.next());
            }
            self.log = Log::new(meta.last);
            self.memberships.truncate(self.commit_index.next());
        }
        self.durability.install(meta.last.index, suffix_kept);
        self.memberships.install(meta.last.index, meta.membership_index, meta.membership.clone());
        self.commit_to(meta.last.index);
        if self.memberships.index() != old_index {
            self.report_membership();
        }
        self.output.compact = Some(meta.clone());
        self.output.install = Some(meta.clone());
        self.snapshot = Some(meta);
    }

    /// Last entry of the newest durable snapshot; 0 without one.
    pub(super) fn snapshot_index(&self) -> Index {
        self.snapshot.as_ref().map_or(Index(0), |meta| meta.last.index)
    }

    /// Stores a durable snapshot if it is newer. It takes effect when its entries are ready on this
    /// node.
    pub(super) fn remember_snapshot(&mut self, meta: &SnapshotMeta) {
        let early = self.early_snapshot.as_ref().map_or(Index(0), |early| early.last.index);
        if meta.last.index > self.snapshot_index().max(early) {
            self.early_snapshot = Some(meta.clone());
            self.adopt_snapshot();
        }
    }

    /// Makes the early snapshot the newest one if its entries are ready. Drops the early snapshot
    /// if its last entry is not in the log.
    fn adopt_snapshot(&mut self) {
        let (known, ready) = (self.snapshot_index(), self.ready_index());
        let Some(early) = self.early_snapshot.take_if(|early| early.last.index <= ready) else {
            return;
        };
        if early.last.index > known && self.log.contains(early.last) {
            self.snapshot = Some(early);
        }
    }

    /// Allows compaction up to `to`, but not beyond the newest snapshot.
    pub(super) fn request_compaction(&mut self, to: Index) {
        self.requested_compaction = self.requested_compaction.max(to.min(self.snapshot_index()));
    }

    pub(super) fn has_compaction_request(&self) -> bool {
        self.requested_compaction > self.log.base().index
    }

    /// Compacts the log as far as requested, but not beyond `limit`.
    pub(super) fn compact(&mut self, limit: Option<Index>) {
        let to =
            limit.map_or(self.requested_compaction, |limit| limit.min(self.requested_compaction));
        if to <= self.log.base().index {
            return;
        }
        let meta = self.describe(to).expect("the snapshot's entries are committed");
        self.log.compact(meta.last);
        self.memberships.compact(to);
        self.output.compact = Some(meta);
    }

    /// Returns the snapshot metadata for `index`, if it is committed and not before the base.
    pub(super) fn describe(&self, index: Index) -> Option<SnapshotMeta> {
        let is_known = index > Index(0) && index <= self.commit_index;
        let last = self.log.id_at(index).filter(|_| is_known)?;
        let (membership_index, membership) = self.memberships.at(index).clone();
        Some(SnapshotMeta { last, membership, membership_index })
    }

    fn report_membership(&mut self) {
        let event = Event::MembershipChanged {
            membership: self.memberships.current().clone(),
            index: self.memberships.index(),
        };
        self.output.events.push(event);
    }

    /// Sends a request without waiting for the disk. For votes, use [`Self::ask_for_vote`].
    pub(super) fn send(&mut self, to: NodeId, body: Message) {
        let envelope = self.envelope(to, Token::default(), body);
        self.output.messages.push(envelope);
    }

    /// Requests a vote after our own vote and log are durable. Otherwise a crash could remove
    /// entries from the log, and a vote that was granted for the longer log would still count.
    pub(super) fn ask_for_vote(&mut self, to: NodeId, transfer: bool) {
        let request = VoteRequest { last: self.log.last(), transfer };
        let envelope = self.envelope(to, Token::default(), Message::Vote(request));
        self.output.messages_after_sync.push(envelope);
    }

    /// Sends a response.
    pub(super) fn reply(&mut self, origin: Origin, send_time: SendTime, body: Message) {
        let envelope = self.envelope(origin.from, origin.token, body);
        match send_time {
            SendTime::Now => self.output.messages.push(envelope),
            SendTime::AfterSync => self.output.messages_after_sync.push(envelope),
        }
    }

    fn envelope(&self, to: NodeId, token: Token, body: Message) -> Envelope {
        Envelope { from: self.id(), to, term: self.term(), token, body }
    }

    /// Returns whether a response that confirms the log up to `index` must wait for the disk.
    pub(super) fn send_time_for(&self, index: Index) -> SendTime {
        let durable =
            index <= self.durability.index() && self.hard_state == self.durability.hard_state();
        if durable { SendTime::Now } else { SendTime::AfterSync }
    }

    /// Drops an invalid message and reports it.
    pub(super) fn drop_message(&mut self, from: NodeId, reason: &'static str) {
        self.output.events.push(Event::Dropped { from, reason });
    }

    /// Grants or rejects a vote in the current term (paper §5.2, §5.4.1). Returns whether it is
    /// granted.
    pub(super) fn decide_vote(&mut self, origin: Origin, request: VoteRequest) -> bool {
        let can_get_vote = self.hard_state.vote.is_none_or(|vote| vote == origin.from);
        let granted = can_get_vote && request.last >= self.log.last();
        if granted && self.hard_state.vote.is_none() {
            self.set_hard_state(HardState { vote: Some(origin.from), ..self.hard_state });
        }
        let send_time = if granted { SendTime::AfterSync } else { SendTime::Now };
        let response = VoteResponse { asked_term: origin.term, granted };
        self.reply(origin, send_time, Message::VoteResponse(response));
        granted
    }

    /// Responds to a pre-vote (thesis §9.6). `willing` is false if the role has a reason to reject
    /// it. Changes no state.
    pub(super) fn answer_pre_vote(
        &mut self,
        origin: Origin,
        request: VoteRequest,
        willing: bool,
    ) -> bool {
        let asked_term = origin.term.next();
        let granted = willing && asked_term > self.term() && request.last >= self.log.last();
        let response = VoteResponse { asked_term, granted };
        self.reply(origin, SendTime::Now, Message::PreVoteResponse(response));
        granted
    }

    /// Frees the memory of applied entries up to `sent`, except for the newest ones.
    pub(super) fn release_entries(&mut self, sent: Index) {
        let unneeded = sent.min(self.applied).min(self.durability.index());
        self.log.trim_cache(KEPT_BYTES, unneeded);
    }

    /// Ends a step: closes the batch, updates the ready index and returns the output.
    pub(super) fn finish(&mut self) -> Output {
        if let Some(persist) = &mut self.output.persist {
            persist.commit_index = self.commit_index;
            self.durability.add(persist.batch, self.hard_state, self.log.last().index, self.now);
        }
        self.adopt_snapshot();
        let ready = self.ready_index();
        if ready > self.ready_reported {
            self.ready_reported = ready;
            self.output.ready_index = Some(ready);
        }
        self.log.trim_cache(self.config.log_cache_bytes, self.durability.index());
        std::mem::take(&mut self.output)
    }
}

impl Output {
    /// Rejects a proposal or a configuration change.
    pub(super) fn refuse(&mut self, id: ProposalId, refusal: ProposalError) {
        self.refused.push((id, refusal));
    }
}
