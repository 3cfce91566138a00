//! First stage: owns the consensus core, the callers of uncommitted entries, and the answers to
//! peers.
//!
//! The stage handles all events in its queue, steps the core, and returns the actions: first for
//! the log and the peers, then the rest. It never waits for a full queue. When a limit is reached,
//! callers get `Busy`, and the timers continue.

mod agenda;
mod committed;
mod comparison;
mod condition;
mod etcd_ports;
mod events;
mod freshness;
mod greetings;
mod leadership;
mod level;
mod log_reads;
mod orders;
mod quarantine;
mod reads;
mod room;
mod snapshots;
mod switch;

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use bytes::{Bytes, BytesMut};
use protocol::client::effects::EffectsStatus;
use protocol::client::{QueryError, SubmitError};
use protocol::level::Level;
use tokio::sync::oneshot;

pub use self::events::{EntriesActions, EntriesEvent, FetchFor, Submission};

use self::agenda::Duties;
use self::comparison::Copies;
pub use self::comparison::Verdicts;
use self::condition::Pace;
pub use self::condition::{Condition, Majority};
use self::etcd_ports::EtcdPorts;
use self::freshness::Freshness;
pub use self::freshness::{AgedMark, CopyAge, Mark};
pub use self::greetings::{Greeted, Greeting, Heard, Turn};
use self::log_reads::LogReads;
pub(crate) use self::orders::Order;
use self::orders::Orders;
use self::quarantine::Exceptions;
use self::reads::ReadGroups;
use self::room::Room;
use self::switch::Programs;
use super::clock::Clock;
use super::digest_commits::{DigestCommits, Read};
use super::leadership_transfer::Transfers;
use super::outbox::Outbox;
use super::pending::{Pending, Waiting};
use super::{HOUSEKEEPING_TICKS, StageError, Tickets};
use crate::command::{Command, Kind};
use crate::consensus::{
    Entry, Envelope, Event, Index, Input, MachineState, NodeId, Output, Proposal, ProposalError,
    ProposalId, Raft, RoleName, SnapshotMeta, Status, Term, Token,
};
use crate::membership::autopilot::Autopilot;
use crate::membership::starts::Starts;
use crate::session::{CommandId, SessionTable, checksum};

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
    pending: Pending,
    commands_waiting: Tickets,
    peers_waiting: BTreeMap<Token, (oneshot::Sender<Envelope>, u64)>,
    outbox: Outbox,
    commits: DigestCommits,
    /// First of the entries that the log is reading for the second stage.
    fetching: Option<Index>,
    /// What the log has read, until the second stage runs.
    fetched: Vec<Entry>,
    /// Tick in which the second stage has last taken all entries.
    caught_up_at: Option<u64>,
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
    /// The last raise of the level that this node has proposed.
    raised: Option<(ProposalId, Term, Level)>,
    programs: Programs,
    copies: Copies,
    exceptions: Exceptions,
    duties: Duties,
    orders: Orders,
    effects_of_leader: Option<(NodeId, EffectsStatus)>,
    etcd_ports: EtcdPorts,
    room: Room,
    pace: Pace,
    starts: Starts,
    /// Tick since which this node is refused, and has a peer to ask for the majority.
    refused_at: Option<u64>,
    may_start_over: bool,
    tick_ms: u64,
    request_timeout_ms: u64,
    autopilot: Autopilot,
    transfers: Transfers,
    /// Voters that were asked to take over leadership, but did not.
    tried_successors: BTreeSet<NodeId>,
    draining: bool,
    /// Whether this node was asked to lead after it began to drain.
    was_asked_while_draining: bool,
    /// Tick after which a draining node can stop.
    drained_from: u64,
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
        commits.inherit(tail, last.index);
        let mut stage = Self {
            raft: Some(raft),
            now: 0,
            next_id: 1,
            proposed: VecDeque::new(),
            pending: Pending::default(),
            commands_waiting: Tickets::default(),
            peers_waiting: BTreeMap::new(),
            outbox: Outbox::default(),
            commits,
            fetching: None,
            fetched: Vec::new(),
            caught_up_at: None,
            log_reads: LogReads::default(),
            read_groups: ReadGroups::default(),
            freshness: Freshness::default(),
            payloads: BytesMut::new(),
            taken: None,
            received: None,
            clock: Clock::new(id, membership),
            raised: None,
            programs: Programs::default(),
            copies: Copies::default(),
            exceptions: Exceptions::default(),
            duties: Duties::default(),
            orders: Orders::default(),
            effects_of_leader: None,
            etcd_ports: EtcdPorts::default(),
            room: Room::default(),
            pace: Pace::default(),
            starts: Starts::default(),
            refused_at: None,
            may_start_over: false,
            tick_ms: 1,
            request_timeout_ms: 10_000,
            autopilot,
            transfers: Transfers::default(),
            tried_successors: BTreeSet::new(),
            draining: false,
            was_asked_while_draining: false,
            drained_from: 0,
        };
        stage.clock.follow_log(None, tail);
        stage
    }

    /// Sets the log time of the restored snapshot. It counts if the log has no stamp.
    #[must_use]
    pub fn after_time(mut self, time_ms: u64) -> Self {
        self.clock.follow_snapshot(time_ms, true);
        self
    }

    /// Sets what the data directory remembers about starts.
    pub(crate) fn with_starts(self, starts: Starts) -> Self {
        Self { starts, ..self }
    }

    /// Sets the length of a tick in milliseconds.
    #[must_use]
    pub fn with_tick_ms(self, tick_ms: u64) -> Self {
        Self { tick_ms, ..self }
    }

    /// Sets how long after its commit the leader may apply an entry, and still be ready.
    pub(crate) fn with_request_timeout_ms(self, request_timeout_ms: u64) -> Self {
        Self { request_timeout_ms, ..self }
    }

    /// Handles all events in the queue. `clock_ms` is the wall clock, used only for time stamps.
    /// The ticks serve as the steady clock.
    pub fn handle(&mut self, events: &mut Vec<EntriesEvent>, clock_ms: u64) -> EntriesActions {
        self.handle_at(events, clock_ms, self.running_ms())
    }

    /// Like [`DigestEntries::handle`], with a steady clock that also counts while ticks are missed.
    pub fn handle_at(
        &mut self,
        events: &mut Vec<EntriesEvent>,
        clock_ms: u64,
        steady_ms: u64,
    ) -> EntriesActions {
        self.clock.advance(clock_ms, steady_ms);
        self.freshness.advance(clock_ms, steady_ms);
        let mut actions = EntriesActions::default();
        let (mut proposals, tick_before) = (Vec::new(), self.now);
        for event in events.drain(..) {
            self.handle_event(event, &mut proposals, &mut actions);
        }
        self.confirm_new_reads(&mut actions);
        // The last proposal: those before it have the old time.
        proposals.extend(self.set_time_back());
        if !proposals.is_empty() {
            self.step(Input::Propose(proposals), &mut actions);
        }
        if self.now > tick_before {
            self.obey_orders();
            self.follow_agenda(&mut actions);
            self.tell_commit_index(&mut actions);
            self.judge_room();
        }
        self.commits.time_ms = self.clock.next_stamp_ms();
        if !self.transfers.is_empty() {
            let status = self.raft().status();
            self.transfers.settle(&status, self.now);
        }
        if self.draining && self.is_needed() {
            self.drained_from = self.now + LINGER_TICKS;
        }
        actions
    }

    /// The consensus core, read-only.
    pub fn raft(&self) -> &Raft {
        self.raft.as_ref().expect("no step is running")
    }

    /// Whether a new command would wait for the log: this node leads, and is writing.
    pub(crate) fn is_writing(&self) -> bool {
        self.raft().role() == RoleName::Leader && !self.outbox.is_all_durable()
    }

    /// Whether this node can stop: no caller waits, and other nodes know the next leader.
    pub fn is_drained(&self) -> bool {
        !self.is_needed() && self.now >= self.drained_from
    }

    /// Whether callers wait here, or this node leads although another node could lead.
    fn is_needed(&self) -> bool {
        let waiting = self.commands_waiting.outstanding() + self.commits.reads.waiting();
        let status = self.raft().status();
        let leads = status.role == RoleName::Leader;
        let successor = || self.autopilot.successor(&status, &BTreeSet::new(), None);
        waiting > 0 || (leads && successor().is_some())
    }

    /// Refuses the requests that are in the queue when this stage has stopped.
    pub fn refuse_remaining(&mut self, rest: impl IntoIterator<Item = EntriesEvent>) {
        self.draining = true;
        let is_request =
            |event: &_| matches!(event, EntriesEvent::Submit(_) | EntriesEvent::Query { .. });
        // A draining stage proposes nothing, so there are no actions.
        drop(self.handle(&mut rest.into_iter().filter(is_request).collect(), 0));
    }

    /// Collects commands in `proposals`, so that the core gets them in one step.
    fn handle_event(
        &mut self,
        event: EntriesEvent,
        proposals: &mut Vec<Proposal>,
        actions: &mut EntriesActions,
    ) {
        match event {
            EntriesEvent::Tick => self.tick(proposals, actions),
            // A refused node neither votes nor acknowledges, and it gets no votes.
            EntriesEvent::PeerRequest { .. } | EntriesEvent::PeerMessage(_)
                if self.is_refused() => {}
            EntriesEvent::Greet { peer, heard, reply } => {
                drop(reply.send(self.greet(peer, heard.map(|heard| *heard))));
            }
            EntriesEvent::Condition(reply) => drop(reply.send(self.condition())),
            EntriesEvent::EtcdUrls(reply) => drop(reply.send(self.etcd_ports.urls.clone())),
            EntriesEvent::Compare { asks, reply } => drop(reply.send(self.comparison(asks))),
            EntriesEvent::Effects(request, reply) => {
                drop(reply.send(self.operate_effects(&request)));
            }
            EntriesEvent::EffectDropped(position) => self.forget_effect(position),
            EntriesEvent::OwnFiles(own) => self.programs.own = own.map(|own| *own),
            EntriesEvent::LacksRoom(lack) => self.room.note(self.raft().status().id, lack),
            EntriesEvent::Submit(submission) => self.admit(submission, proposals),
            EntriesEvent::Query { query, timeout_ticks, backlog, reply } => {
                let expires = self.now.saturating_add(timeout_ticks);
                self.read(Read::new(query, expires, backlog, reply));
            }
            EntriesEvent::CopyAge(reply) => drop(reply.send(self.copy_age())),
            EntriesEvent::QueryCopy { query, index, timeout_ticks, backlog, reply } => {
                let expires = self.now.saturating_add(timeout_ticks);
                self.read_copy(Read::new(query, expires, backlog, reply), index);
            }
            EntriesEvent::Proven(mark) => self.freshness.note(mark, self.commits.applied()),
            EntriesEvent::PeerRequest { question, reply } => {
                let token = Token(self.fresh_id());
                self.peers_waiting.insert(token, (reply, self.now + PEER_ANSWER_TICKS));
                self.step(Input::Message(Envelope { token, ..question }), actions);
            }
            EntriesEvent::PeerMessage(message) if self.declines_transfer(&message) => {}
            EntriesEvent::PeerMessage(message) => self.step(Input::Message(message), actions),
            EntriesEvent::PeerUnreachable(peer) => self.step(Input::PeerUnreachable(peer), actions),
            EntriesEvent::SnapshotFailed(peer) => self.step(Input::SnapshotFailed(peer), actions),
            EntriesEvent::LinkLost(leader) => self.step(Input::LinkLost(leader), actions),
            EntriesEvent::Synced { batch, hard_state, last } => {
                // Messages that waited for this sync leave before new messages of the core.
                let free = self.outbox.synced(batch);
                self.dispatch(free, actions);
                self.step(Input::Synced { batch, hard_state, last }, actions);
            }
            EntriesEvent::Fetched { purpose: FetchFor::Core, entries } => {
                self.step(Input::Fetched(entries), actions);
            }
            EntriesEvent::Fetched { purpose: FetchFor::Feed, entries } => {
                (self.fetching, self.fetched) = (None, entries);
            }
            EntriesEvent::Fetched { purpose: FetchFor::Client, entries } => {
                self.end_log_read(entries, actions);
            }
            EntriesEvent::ReadLog { from, reply } => self.read_log(from, reply, actions),
            EntriesEvent::FeedGone => self.end_compacted_fetch(),
            EntriesEvent::SnapshotTaken { meta, oldest } => {
                actions.compaction_index = Some(oldest.min(meta.last.index));
                actions.weigh_after = Some(meta.last.index);
                self.taken = Some(meta);
            }
            EntriesEvent::CompactionIndex(index) => self.finish_snapshot(index, actions),
            EntriesEvent::Describe { index, reply } => {
                drop(reply.send(self.raft().describe(index)));
            }
            EntriesEvent::SnapshotReceived { meta, session_table } => {
                self.receive_snapshot(meta, session_table, actions);
            }
            EntriesEvent::GossipMembers(gossip_members) => {
                self.autopilot.gossip_members(&gossip_members);
            }
            EntriesEvent::Bootstrap(membership) => {
                self.step(Input::Bootstrap(membership), actions);
                // The only voter does not need to wait for another leader.
                self.step(Input::Campaign, actions);
            }
            EntriesEvent::Drain => self.drain(actions),
            EntriesEvent::Status(reply) => drop(reply.send(self.raft().status())),
            EntriesEvent::TransferLeadership { target, timeout_ticks, reply } => {
                self.begin_transfer(self.transfer(target), timeout_ticks, reply, actions);
            }
            EntriesEvent::Campaign { timeout_ticks, reply } => {
                self.begin_transfer(self.campaign(), timeout_ticks, reply, actions);
            }
            EntriesEvent::Leave { node, reply } => {
                let status = self.status_as_leader();
                let answer = status.map(|status| self.autopilot.leave(node, &status, self.now));
                drop(reply.send(answer));
            }
        }
    }

    fn tick(&mut self, proposals: &mut Vec<Proposal>, actions: &mut EntriesActions) {
        self.now += 1;
        // A refused node only needs time to forget its leader.
        if !self.is_refused() || self.raft().leader().is_some() {
            self.step(Input::Tick, actions);
        }
        self.commits.tick(self.now);
        if self.now.is_multiple_of(HOUSEKEEPING_TICKS) {
            let status = self.raft().status();
            self.pace.observe(&status, self.running_ms(), self.request_timeout_ms);
            self.note_acknowledged(&status);
            self.expire();
            if !self.is_refused() {
                self.judge_copy(&status);
                self.renew_mark(actions);
                self.run_autopilot(actions);
                proposals.extend(self.raise_level(&status));
                proposals.extend(self.switch_program(&status));
                proposals.extend(self.skip_exception(&status));
                proposals.extend(self.propose_comparison(&status));
                self.start_over_if_left_behind(&status);
            }
        }
    }

    /// Time since the start, without the time in which this process was suspended.
    fn running_ms(&self) -> u64 {
        self.now * self.tick_ms
    }

    fn is_refused(&self) -> bool {
        self.starts.refusal().is_some()
    }

    fn expire(&mut self) {
        let now = self.now;
        let raft = self.raft.as_ref().expect("no step is running");
        let status = raft.status();
        let leads_elsewhere = status.leader.is_some_and(|leader| leader != status.id);
        let machine_is_broken = matches!(status.machine, MachineState::Broken { .. });
        self.pending.expire(now, machine_is_broken && leads_elsewhere, |id| {
            id.index <= raft.commit_index() && raft.term_at(id.index) == Some(id.term)
        });
        self.peers_waiting.retain(|_, (reply, expires)| *expires > now && !reply.is_closed());
    }

    fn admit(&mut self, submission: Submission, proposals: &mut Vec<Proposal>) {
        let Submission { kind, session, sequence, acked_below, body, timeout_ticks, reply } =
            submission;
        let expires = self.now.saturating_add(timeout_ticks);
        let command_id = CommandId::new(session, sequence).filter(|_| kind == Kind::Apply);
        let ticket = self.commands_waiting.issue();
        let waiting = Waiting { reply, expires, ticket, command_id, checksum: checksum(&body) };
        if self.draining || self.is_refused() {
            return waiting.answer(Err(StageError::NotLeader { leader: self.other_leader() }));
        }
        if self.commands_waiting.outstanding() > MAX_WAITING_CALLERS {
            return waiting.answer(Err(SubmitError::Busy.into()));
        }
        let time_ms = self.clock.next_stamp_ms();
        if self.raft().role() == RoleName::Leader {
            if let Some(refusal) = self.lack_of_room_for(&body).filter(|_| kind == Kind::Apply) {
                return waiting.answer(Err(refusal.into()));
            }
            // Not only at the append: a greeting in the same batch can move the clock back a little.
            self.clock.note_stamp(time_ms);
        }
        let command = Command { kind, time_ms, session, sequence, acked_below, body };
        let id = ProposalId(self.fresh_id());
        proposals.push(Proposal { id, command: command.encode_in(&mut self.payloads) });
        self.proposed.push_back((id, waiting));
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

    /// Whether this node leads, and has seen all entries of earlier terms.
    fn leads_and_is_current(&self, status: &Status) -> bool {
        status.role == RoleName::Leader
            && self.raft().term_at(self.commits.last_seen()) == Some(status.term)
    }

    /// Returns an entry that the leader writes by itself.
    fn own_command(&mut self, kind: Kind, body: Bytes) -> Proposal {
        let command = self.stamped(kind, body);
        self.proposal(&command)
    }

    fn stamped(&mut self, kind: Kind, body: Bytes) -> Command {
        let time_ms = self.clock.next_stamp_ms();
        self.clock.note_stamp(time_ms);
        Command { kind, time_ms, session: 0, sequence: 0, acked_below: 0, body }
    }

    fn proposal(&mut self, command: &Command) -> Proposal {
        Proposal { id: ProposalId(self.fresh_id()), command: command.encode() }
    }

    /// Returns the entry that sets the time back, if this node leads a log that is far ahead.
    fn set_time_back(&mut self) -> Option<Proposal> {
        let time_ms = self.clock.due_set_back_ms()?;
        if self.raft().role() != RoleName::Leader || self.draining || self.is_refused() {
            return None;
        }
        let (kind, body) = (Kind::SetTime, Bytes::new());
        self.duties.note_set_back();
        let back_ms = self.clock.next_stamp_ms().saturating_sub(time_ms);
        let sequence = if self.has_events() { back_ms } else { 0 };
        let command = Command { kind, time_ms, session: 0, sequence, acked_below: 0, body };
        Some(self.proposal(&command))
    }

    /// Takes the log time of a snapshot that the core has installed.
    fn note_time(&mut self, time_ms: u64) {
        let log_continues = self.raft().last().index >= self.raft().first_index();
        self.clock.follow_snapshot(time_ms, log_continues);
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
            self.raised.take_if(|(raise, ..)| *raise == id);
            self.programs.proposed.take_if(|(switch, ..)| *switch == id);
            self.copies.proposed.take_if(|(comparison, ..)| *comparison == id);
            self.exceptions.proposed.take_if(|(quarantine, ..)| *quarantine == id);
            if let Some(waiting) = self.take_proposed(id) {
                waiting.answer(Err(stage_error(refusal, SubmitError::Busy)));
            }
        }
        for (id, read_index) in output.reads {
            self.duties.confirm(id);
            self.freshness.end_read(id, Some(read_index), self.commits.applied());
            self.confirm_reads(id, read_index);
        }
        for (id, refusal) in output.refused_reads {
            self.duties.refuse(id);
            self.freshness.end_read(id, None, self.commits.applied());
            self.refuse_reads(id, &stage_error(refusal, QueryError::Busy));
        }
        let core_reads = |fetch| (FetchFor::Core, fetch, MAX_FETCH_BYTES);
        actions.fetch.extend(output.fetch.into_iter().map(core_reads));
        if output.events.iter().any(|event| matches!(event, Event::LeaderChanged { .. })) {
            self.pace.forget_leader();
            self.commits.set_other_leader(self.other_leader());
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

/// Name of the role, for operators and clients.
pub fn role_name(status: &Status) -> &'static str {
    match status.role {
        RoleName::Leader => "leader",
        RoleName::Candidate => "candidate",
        RoleName::PreCandidate => "pre-candidate",
        RoleName::Follower if status.membership.learners.contains(&status.id) => "learner",
        RoleName::Follower => "follower",
    }
}
