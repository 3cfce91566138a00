//! First stage: owns the consensus core, the callers of uncommitted entries, and the answers to
//! peers.
//!
//! The stage handles all events in its queue, steps the core, and returns the actions: first for
//! the log and the peers, then the rest. It never waits for a full queue. When a limit is reached,
//! callers get `Busy`, and the timers continue.

mod admission;
pub(crate) mod ahead;
pub(crate) mod committed;
mod controllers;
mod dispatch;
mod events;
mod freshness;
mod greetings;
mod held;
mod leadership;
mod log_reads;
mod reads;
pub(crate) mod rest;
mod snapshots;

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use bytes::BytesMut;
use protocol::client::operator::Plea;
use protocol::client::{QueryError, SubmitError};
use tokio::sync::oneshot;

pub use self::events::{EntriesActions, EntriesEvent, FetchFor, Submission, TaggedWrite};
pub use self::freshness::{AgedMark, CopyAge, Mark};
pub use self::greetings::{Greeted, Greeting, Heard, Turn};
pub use crate::control::{Condition, Fence, GAP_MS, Majority, Verdicts, role_name};

use self::committed::Feed;
use self::freshness::Freshness;
use self::held::Held;
use self::leadership::Handover;
use self::log_reads::LogReads;
use self::reads::ReadGroups;
use super::digest_commits::{CommitsEvent, DigestCommits};
use super::leadership_transfer::Transfers;
use super::outbox::Outbox;
use super::pending::{Pending, Waiting};
use super::{HOUSEKEEPING_TICKS, StageError};
use crate::consensus::{
    Entry, Envelope, Event, Index, Input, LogId, MachineState, NodeId, Output, ProposalError,
    ProposalId, Raft, RoleName, SnapshotMeta, Status, Token,
};
use crate::control::{self, Clock, Controllers, LoggedLevel, Reports};
use crate::membership::autopilot::Autopilot;
use crate::membership::starts::Starts;
use crate::observe::counters::Tickets;
use crate::session::SessionTable;

/// Maximum number of waiting commands, and of waiting reads. More callers get `Busy`.
pub const MAX_WAITING_CALLERS: usize = 16 * 1024;
/// Maximum bytes to read from the log at once, for a peer that is far behind.
const MAX_FETCH_BYTES: usize = 4 * 1024 * 1024;
/// An unanswered request of a peer is dropped after this many ticks. The peer retries.
const PEER_ANSWER_TICKS: u64 = 1_000;
/// Ticks that a draining node continues to run after its last answer. In this time, the answer is
/// sent, and the other nodes learn which node leads next.
const LINGER_TICKS: u64 = 10;

/// The first stage. It contains the second one.
#[derive(Debug)]
pub struct DigestEntries {
    /// `None` only during a step of the core.
    raft: Option<Raft>,
    now: u64,
    next_id: u64,
    /// Proposals of the current step, by rising id, until the core has given them an index.
    proposed: VecDeque<(ProposalId, Waiting)>,
    held: Held,
    pending: Pending,
    commands_waiting: Tickets,
    peers_waiting: BTreeMap<Token, (oneshot::Sender<Envelope>, u64)>,
    outbox: Outbox,
    commits: DigestCommits,
    feed: Feed,
    log_reads: LogReads,
    read_groups: ReadGroups,
    freshness: Freshness,
    /// Memory for the next commands. They share it, so that each needs no allocation.
    payloads: BytesMut,
    /// The newest snapshot, until the log has answered how far it can be compacted.
    taken: Option<SnapshotMeta>,
    /// Session table of a received snapshot, while the core handles that snapshot.
    received: Option<Box<SessionTable>>,
    clock: Clock,
    controllers: Controllers,
    reports: Reports,
    starts: Starts,
    logged_level: LoggedLevel,
    tick_ms: u64,
    autopilot: Autopilot,
    transfers: Transfers,
    handover: Handover,
    /// For the leader, until the task takes it.
    plea: Option<(NodeId, Plea)>,
    /// The peers that get the newest snapshot at the next tick, because their copy differs.
    repairs: BTreeSet<NodeId>,
}

impl DigestEntries {
    /// Starts with a restored core, its newest entries, and the second stage.
    pub fn new(
        raft: Raft,
        tail: &[Entry],
        mut commits: DigestCommits,
        autopilot: Autopilot,
    ) -> Self {
        let Status { id, membership, last, .. } = raft.status();
        commits.note_snapshot(raft.snapshot().map_or(Index(0), |snapshot| snapshot.last.index));
        commits.inherit(id, tail, last.index);
        let mut stage = Self {
            raft: Some(raft),
            now: 0,
            next_id: 1,
            proposed: VecDeque::new(),
            held: Held::default(),
            pending: Pending::default(),
            commands_waiting: Tickets::default(),
            peers_waiting: BTreeMap::new(),
            outbox: Outbox::default(),
            commits,
            feed: Feed::default(),
            log_reads: LogReads::default(),
            read_groups: ReadGroups::default(),
            freshness: Freshness::default(),
            payloads: BytesMut::new(),
            taken: None,
            received: None,
            clock: Clock::new(id, membership),
            controllers: Controllers::default(),
            reports: Reports::default(),
            starts: Starts::default(),
            logged_level: LoggedLevel::default(),
            tick_ms: 1,
            autopilot,
            transfers: Transfers::default(),
            handover: Handover::default(),
            plea: None,
            repairs: BTreeSet::new(),
        };
        if tail.len() as u64 == last.index.0 {
            stage.clock.note_whole_log();
        }
        stage.clock.follow_log(None, tail);
        stage.logged_level.follow(tail);
        stage
    }

    /// Sets the log time of the restored snapshot. It counts if the log has no stamp.
    #[must_use]
    pub fn after_time(mut self, time_ms: u64) -> Self {
        self.clock.follow_snapshot(time_ms, true);
        self
    }

    /// Sets the length of a tick in milliseconds.
    #[must_use]
    pub fn with_tick_ms(self, tick_ms: u64) -> Self {
        Self { tick_ms, ..self }
    }

    /// Handles all events in the queue. `clock_ms` is the wall clock, used only for time stamps.
    /// The ticks serve as the steady clock.
    pub fn handle(&mut self, events: &mut Vec<EntriesEvent>, clock_ms: u64) -> EntriesActions {
        self.handle_at(events, clock_ms, self.now * self.tick_ms)
    }

    /// Like [`DigestEntries::handle`], with a steady clock that also counts while ticks are missed.
    pub fn handle_at(
        &mut self,
        events: &mut Vec<EntriesEvent>,
        clock_ms: u64,
        steady_ms: u64,
    ) -> EntriesActions {
        self.clock.advance(clock_ms, steady_ms);
        let leads = self.raft().role() == RoleName::Leader;
        if leads {
            self.clock.note_leader(self.raft().hard_state().term);
        }
        let lineage = self.commits.sessions().table().lineage();
        self.controllers.fence.advance((clock_ms, steady_ms), leads, lineage);
        self.freshness.advance(clock_ms, steady_ms);
        let ticks = events.iter().take_while(|it| matches!(it, EntriesEvent::Tick)).count();
        let next = self.now + ticks.max(1) as u64;
        let missed = (steady_ms / self.tick_ms.max(1)).saturating_sub(next);
        self.commits.handle(CommitsEvent::MissedTicks(missed));
        let mut actions = EntriesActions::default();
        let (mut proposals, tick_before) = (Vec::new(), self.now);
        for event in events.drain(..) {
            self.handle_event(event, &mut proposals, &mut actions);
        }
        let can_commit = self.raft().role() == RoleName::Leader && !self.handover.is_draining;
        let lineage = self.commits.sessions().table().lineage();
        let must_wait = can_commit && self.controllers.fence.holds_writes(lineage);
        for submission in self.held.release(must_wait) {
            self.admit(submission, &mut proposals);
        }
        self.confirm_new_reads(&mut actions);
        if !proposals.is_empty() {
            let proposals = self.with_pauses(proposals);
            self.step(Input::Propose(proposals), &mut actions);
        }
        if self.now > tick_before {
            // After the commands of clients, so that the time never goes back along the log.
            let is_housekeeping = self.now / HOUSEKEEPING_TICKS > tick_before / HOUSEKEEPING_TICKS;
            let turn =
                if is_housekeeping { control::Turn::Housekeeping } else { control::Turn::Tick };
            self.run_controllers(turn, &mut actions);
        }
        self.commits.handle(CommitsEvent::Time(self.clock.next_stamp_ms()));
        self.continue_transfer(&mut actions);
        if !self.transfers.is_empty() {
            let status = self.status_with_transfer();
            self.transfers.settle(&status, self.now);
        }
        if self.handover.is_draining && self.is_needed() {
            self.handover.drained_from = self.now + LINGER_TICKS;
        }
        actions
    }

    /// The consensus core, read-only.
    pub fn raft(&self) -> &Raft {
        core(self.raft.as_ref())
    }

    /// Whether this node can stop: no caller waits, and other nodes know the next leader.
    pub fn is_drained(&self) -> bool {
        !self.is_needed() && self.now >= self.handover.drained_from
    }

    /// Whether callers wait here, or this node leads and has results to mark, a successor, or a copy under repair.
    fn is_needed(&self) -> bool {
        let waiting = self.commands_waiting.outstanding() + self.commits.workload().reads;
        let status = self.raft().status();
        let leads = status.role == RoleName::Leader;
        let successor = || self.autopilot.successor(&status, &self.unfit_to_lead(&status), None);
        let copy = self.commits.standing();
        let is_repairing =
            copy.marks_results && self.controllers.results.is_repairing(self.now * self.tick_ms);
        waiting > 0
            || copy.awaits_mark
            || leads && (copy.has_results_to_mark || is_repairing || successor().is_some())
    }

    /// Refuses the requests that are in the queue when this stage has stopped.
    pub fn refuse_remaining(&mut self, rest: impl IntoIterator<Item = EntriesEvent>) {
        self.handover.is_draining = true;
        let is_request = |event: &_| {
            matches!(
                event,
                EntriesEvent::Submit(_) | EntriesEvent::Write(_) | EntriesEvent::Query { .. }
            )
        };
        // A draining stage proposes nothing, so there are no actions.
        drop(self.handle(&mut rest.into_iter().filter(is_request).collect(), 0));
    }

    fn tick(&mut self, actions: &mut EntriesActions) {
        self.now += 1;
        // A refused node only needs time to forget its leader.
        if !self.is_refused() || self.raft().leader().is_some() {
            self.step(Input::Tick, actions);
        }
        self.commits.tick(self.now);
        if self.now.is_multiple_of(HOUSEKEEPING_TICKS) {
            self.note_acknowledged(&self.raft().status());
            self.expire();
            if !self.is_refused() {
                self.renew_mark(actions);
                self.run_autopilot(actions);
            }
        }
    }

    fn is_refused(&self) -> bool {
        self.starts.refusal().is_some()
    }

    fn expire(&mut self) {
        let now = self.now;
        let raft = core(self.raft.as_ref());
        let status = raft.status();
        let leads_elsewhere = status.leader.is_some_and(|leader| leader != status.id);
        let machine_is_broken = matches!(status.machine, MachineState::Broken { .. });
        if let Some(term) = raft.term_at(raft.commit_index()) {
            self.pending.refuse_outdated(LogId::new(term, raft.commit_index()), status.leader);
        }
        self.pending.expire(self.commits.deadline(0), machine_is_broken && leads_elsewhere, |id| {
            id.index <= raft.commit_index() && raft.term_at(id.index) == Some(id.term)
        });
        self.peers_waiting.retain(|_, (reply, expires)| *expires > now && !reply.is_closed());
    }

    /// Returns the status if this node leads. Otherwise the error contains the leader, if known.
    fn status_as_leader(&self) -> Result<Status, Option<NodeId>> {
        let status = self.raft().status();
        if status.role == RoleName::Leader { Ok(status) } else { Err(status.leader) }
    }

    fn other_leader(&self) -> Option<NodeId> {
        let ours = self.raft().status().id;
        self.raft().leader().filter(|leader| *leader != ours)
    }

    fn fresh_id(&mut self) -> u64 {
        self.next_id += 1;
        self.next_id
    }

    fn step(&mut self, input: Input, actions: &mut EntriesActions) {
        let output = self.step_core(input);
        self.handle_output(output, actions);
    }

    fn step_core(&mut self, input: Input) -> Output {
        let raft = self.raft.take().expect("no step is running");
        let (raft, output) = raft.step(input);
        self.raft = Some(raft);
        output
    }

    fn handle_output(&mut self, output: Output, actions: &mut EntriesActions) {
        if let Some(persist) = output.persist {
            self.outbox.handed(persist.batch);
            self.clock.follow_log(persist.truncate_from, &persist.append);
            self.logged_level.follow(&persist.append);
            actions.persist.push(persist);
        }
        if let Some(meta) = output.install {
            self.install(meta.last.index, actions);
        }
        if let Some(base) = output.compact {
            self.compact(base, actions);
        }
        self.dispatch(output.messages, actions);
        let free = self.outbox.hold(output.messages_after_sync);
        self.dispatch(free, actions);
        for (id, place) in output.accepted {
            if let Some(waiting) = self.take_proposed(id) {
                self.pending.insert(place, waiting);
            }
        }
        for (id, refusal) in output.refused {
            if let Some(waiting) = self.take_proposed(id) {
                waiting.answer(Err(stage_error(refusal, SubmitError::Busy)));
            }
        }
        for (id, read_index) in output.reads {
            self.controllers.timers.end_round(id, true);
            self.freshness.end_read(id, Some(read_index), self.commits.applied());
            for id in self.read_groups.remove(id) {
                self.commits.handle(CommitsEvent::ReadConfirmed(id, read_index));
            }
        }
        for (id, refusal) in output.refused_reads {
            self.controllers.timers.end_round(id, false);
            self.freshness.end_read(id, None, self.commits.applied());
            let error = stage_error(refusal, QueryError::Busy);
            for id in self.read_groups.remove(id) {
                self.commits.handle(CommitsEvent::ReadRefused(id, error.clone()));
            }
        }
        let core_reads = |fetch| (FetchFor::Core, fetch, MAX_FETCH_BYTES);
        actions.fetch.extend(output.fetch.into_iter().map(core_reads));
        if output.events.iter().any(|event| matches!(event, Event::LeaderChanged { .. })) {
            self.reports.of_leader = None;
            self.commits.handle(CommitsEvent::OtherLeader(self.other_leader()));
        }
        for event in &output.events {
            if let Event::MembershipChanged { membership, .. } = event {
                self.clock.follow_membership(membership);
            }
        }
        actions.events.extend(output.events);
    }

    fn take_proposed(&mut self, id: ProposalId) -> Option<Waiting> {
        let is_first = self.proposed.front()?.0 == id;
        let at = if is_first { Ok(0) } else { self.proposed.binary_search_by_key(&id, |it| it.0) };
        self.proposed.remove(at.ok()?).map(|(_, waiting)| waiting)
    }

    /// Returns answers to the waiting RPC calls of the peers. Sends all other messages to the
    /// peers.
    fn dispatch(&mut self, messages: Vec<Envelope>, actions: &mut EntriesActions) {
        if messages.is_empty() || self.is_refused() {
            return;
        }
        for message in messages {
            if !message.body.is_answer() {
                actions.send.push(message);
            } else if let Some((reply, _)) = self.peers_waiting.remove(&message.token) {
                drop(reply.send(message));
            }
        }
    }
}

/// Borrows the core alone, and not the whole stage.
fn core(raft: Option<&Raft>) -> &Raft {
    raft.expect("no step is running")
}

fn stage_error<E>(refusal: ProposalError, busy: E) -> StageError<E> {
    match refusal {
        ProposalError::NotLeader { leader } => StageError::NotLeader { leader },
        ProposalError::NotReady => StageError::NotReady,
        ProposalError::Busy
        | ProposalError::ChangeInProgress
        | ProposalError::StaleChange
        | ProposalError::InvalidChange => StageError::Final(busy),
    }
}
