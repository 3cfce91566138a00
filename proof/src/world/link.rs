//! The link from raft to its state machine: an ordered pipe between two processes of one machine.
//! It breaks when either process ends.

use std::collections::VecDeque;

use protocol::machine::failure::SWITCHING;
use protocol::machine::{
    Applied, Apply, Attach, AttachError, BeginSnapshot, Discard, Info, QueryError, ReadSnapshot,
    Reads,
};
use raft::pipeline::digest_commits::{DetachCause, MachineCall, MachineEvent, MachineTask};
use raft::pipeline::machine_link::SnapshotPieces;
use rand::RngExt;
use state_machine::machine::attachment::Attachment;
use state_machine::machine::{Comparable, MachineError};
use state_machine::server::host::ApplyAnswers;

use super::World;
use super::event::{Event, LinkEvent, MachineRequest, MachineWork, Part};
use super::machine::Ticket;
use super::queue::{MS, SECOND, Time};

/// An error is a failure of the state machine, not a refusal of the call.
type Handled = Result<(), MachineError>;

/// Raft's end of the link.
#[derive(Default)]
pub struct Link {
    /// Number of the current attachment.
    pub attachment: u64,
    /// Whether the state machine has accepted the attachment.
    pub is_up: bool,
    /// Whether a connection attempt is scheduled.
    pub tries: bool,
    /// Earliest arrival of the next message, by direction. Messages usually stay in order.
    next: [Time; 2],
    /// Earliest arrival of the next answer to a batch. These answers always stay in order.
    next_applied: Time,
    /// First index and answer of each batch in flight. A later batch can be answered first, if
    /// batches of an older attachment have filled the gap before it.
    batches: VecDeque<(u64, Option<Applied>)>,
    /// Calls of this attachment and older ones arrive after this time, because their connection is
    /// broken.
    pub stragglers: (u64, Time),
    /// The rest of the snapshot, while the state machine is restored.
    pub loading: Option<SnapshotPieces>,
}

impl World {
    /// Connects, if the node knows its cluster and the state machine runs.
    pub fn connect_link(&mut self, slot: usize) {
        let (process, here) = (self.raft_of(slot), &mut self.slots[slot]);
        let Some(raft) = &mut here.raft else { return };
        raft.link.tries = false;
        if here.cluster.is_none() || here.machine.is_none() {
            raft.link.tries = true;
            let pause = self.rng.random_range(20 * MS..500 * MS);
            return self.at(pause, Event::Connect(process));
        }
        raft.link.attachment += 1;
        raft.link.batches.clear();
        raft.link.loading = None;
        let node = here.node;
        self.send_to_machine(slot, MachineWork::Attach(node));
    }

    /// Sends a call to the state machine.
    pub fn send_to_machine(&mut self, slot: usize, what: MachineWork) {
        let machine = self.slots[slot].process(slot, Part::Machine);
        let (start, boot) = (self.raft_of(slot).start, self.slots[slot].boot);
        let delay = self.pipe(slot, 0, false);
        let Some(raft) = &self.slots[slot].raft else { return };
        let call = MachineRequest { start, boot, attachment: raft.link.attachment, what };
        self.at(delay, Event::Machine(machine, Box::new(call)));
    }

    /// Returns the delay of the next message in this direction.
    fn pipe(&mut self, slot: usize, direction: usize, is_applied: bool) -> Time {
        let (now, mut took) = (self.now, self.rng.random_range(20..400));
        if direction == 1 {
            took += self.program_delay(slot);
        }
        let Some(raft) = &mut self.slots[slot].raft else { return took };
        let next = &mut raft.link.next[direction];
        // Calls on one connection are served concurrently, so two can change order.
        let at = if self.rng.random_bool(0.02) { now + took } else { (now + took).max(*next + 1) };
        *next = at;
        if is_applied {
            raft.link.next_applied = at.max(raft.link.next_applied + 1);
            return raft.link.next_applied - now;
        }
        at - now
    }

    /// Carries out a call of the second stage to the state machine.
    pub fn execute_call(&mut self, slot: usize, call: MachineCall) {
        let Some(raft) = &mut self.slots[slot].raft else { return };
        if call.attachment != raft.link.attachment || !raft.link.is_up {
            return;
        }
        if let MachineTask::Apply { first, .. } = call.task {
            raft.link.batches.push_back((first.0, None));
        }
        if let MachineTask::Review(review) = &call.task {
            self.check_review(slot, review);
            self.note_review(slot, review);
            self.check_no_start_behind_fence(slot, review);
        }
        match call.task {
            MachineTask::Switch(version) => {
                let pause = self.rng.random_range(20 * MS..300 * MS);
                self.link_down(slot, &format!("{SWITCHING}{version}"), pause);
            }
            // Each program starts in the end.
            MachineTask::KeepTables => {}
            MachineTask::GoBack(failure) => panic!("no migration fails: {failure:?}"),
            MachineTask::Discard(ref reason) => {
                self.print(|| format!("slot {slot}: {reason}"));
                self.note_discard(slot);
                self.send_to_machine(slot, MachineWork::Task(call));
            }
            MachineTask::Refuse(reason) => {
                self.coverage.count("state machines refused");
                self.link_down(slot, &reason, 5 * SECOND);
            }
            MachineTask::Restore(meta, level) => self.begin_restore(slot, meta, level),
            MachineTask::Apply { .. }
            | MachineTask::Run(_)
            | MachineTask::Repeat(_)
            | MachineTask::Read { .. }
            | MachineTask::Checksum(_)
            | MachineTask::Review(_) => {
                self.send_to_machine(slot, MachineWork::Task(call));
            }
        }
    }

    /// Closes the link, and schedules a new connection attempt.
    pub fn link_down(&mut self, slot: usize, reason: &str, pause: Time) {
        let process = self.raft_of(slot);
        let Some(raft) = &mut self.slots[slot].raft else { return };
        raft.link.is_up = false;
        raft.link.loading = None;
        let is_switch = reason.starts_with(SWITCHING);
        let cause = if is_switch { DetachCause::Switching } else { DetachCause::Other };
        let event = MachineEvent::Detached { reason: reason.to_owned(), cause };
        let tries = std::mem::replace(&mut raft.link.tries, true);
        self.tell_commits(slot, event);
        if !tries {
            self.at(pause, Event::Connect(process));
        }
    }

    /// Handles an event of the link.
    pub fn on_link_event(&mut self, slot: usize, event: LinkEvent) {
        let Some(raft) = &mut self.slots[slot].raft else { return };
        let current = raft.link.attachment;
        match event {
            LinkEvent::Attached(attachment, info) if attachment == current => {
                raft.link.is_up = true;
                self.tell_commits(slot, MachineEvent::Attached { attachment, info });
            }
            LinkEvent::Event(attachment, event) if attachment == current => {
                self.tell_commits(slot, event);
            }
            LinkEvent::Applied(attachment, applied) if attachment == current => {
                self.on_applied(slot, applied);
            }
            LinkEvent::Executed(attachment, event) if attachment == current && raft.link.is_up => {
                self.tell_commits(slot, event);
            }
            LinkEvent::Down(attachment, reason) if attachment == current => {
                let pause = self.rng.random_range(20 * MS..500 * MS);
                self.link_down(slot, &reason, pause);
            }
            LinkEvent::Refused(attachment, reason) if attachment == current => {
                self.link_down(slot, &reason, 5 * SECOND);
            }
            LinkEvent::Restoring(attachment, state) if attachment == current => {
                self.send_next_piece(slot, state);
            }
            LinkEvent::Pinned(info) => self.on_pinned(slot, info),
            LinkEvent::Piece(piece) => self.on_pinned_piece(slot, piece),
            LinkEvent::Event(..)
            | LinkEvent::Attached(..)
            | LinkEvent::Applied(..)
            | LinkEvent::Executed(..)
            | LinkEvent::Down(..)
            | LinkEvent::Refused(..)
            | LinkEvent::Restoring(..) => {}
        }
    }

    /// Passes on the answers to batches in the order of the calls, as the real link does.
    fn on_applied(&mut self, slot: usize, applied: Applied) {
        let Some(raft) = &mut self.slots[slot].raft else { return };
        let batch = raft.link.batches.iter_mut().find(|(first, _)| *first == applied.first_index);
        batch.expect("the batch is in flight").1 = Some(applied);
        while let Some(raft) = &mut self.slots[slot].raft
            && let Some((_, Some(applied))) =
                raft.link.batches.pop_front_if(|(_, answer)| answer.is_some())
        {
            self.tell_commits(slot, MachineEvent::Applied(applied));
        }
    }

    /// Handles a call in the state machine process.
    pub fn call_machine(&mut self, slot: usize, call: MachineRequest) {
        if let Some(until) = self.is_straggler(slot, &call) {
            let machine = self.slots[slot].process(slot, Part::Machine);
            let at = until + self.rng.random_range(0..MS);
            return self.queue.push(at, Event::Machine(machine, Box::new(call)));
        }
        let MachineRequest { start, boot, attachment, what } = call;
        let ticket = (start, attachment);
        let done = match what {
            MachineWork::Stray(attach) => self.attach_stray(slot, &attach),
            MachineWork::Attach(node) => self.attach_machine(slot, ticket, node.0, boot),
            MachineWork::Task(MachineCall { task, .. }) => self.run_task(slot, ticket, boot, task),
            MachineWork::Restore(step) => self.restore_machine(slot, ticket, boot, step),
            MachineWork::Pin => self.pin(slot, ticket, boot),
            MachineWork::ReadPinned(snapshot, offset) => {
                self.read_pinned(slot, ticket, &ReadSnapshot { boot, snapshot, offset })
            }
        };
        if let Err(error) = done {
            self.machine_failed(slot, error);
        }
    }

    /// Returns when a call on a broken connection arrives, if that is later than now.
    fn is_straggler(&self, slot: usize, call: &MachineRequest) -> Option<Time> {
        let raft = self.slots[slot].raft.as_ref()?;
        let (attachment, until) = raft.link.stragglers;
        let is_late = call.start == self.raft_of(slot).start && call.attachment <= attachment;
        Some(until).filter(|until| is_late && *until > self.now)
    }

    /// Sends an answer of the state machine, if that start of raft still runs.
    pub fn reply_from_machine(&mut self, slot: usize, (start, _): Ticket, event: LinkEvent) {
        let raft = self.raft_of(slot);
        if raft.start == start {
            let is_applied = matches!(event, LinkEvent::Applied(..));
            let delay = self.pipe(slot, 1, is_applied);
            self.at(delay, Event::Link(raft, Box::new(event)));
        }
    }

    fn attach_machine(&mut self, slot: usize, ticket: Ticket, node: u64, boot: u64) -> Handled {
        let attach = Attach::new(super::CLUSTER, node, boot);
        let Some(answer) = self.attach(slot, &attach)? else { return Ok(()) };
        let event = match answer {
            Ok(info) => LinkEvent::Attached(ticket.1, Box::new(info)),
            Err(AttachError::NotRunning(failure)) => {
                let reason = failure.to_string();
                let event =
                    MachineEvent::Detached { reason: reason.clone(), cause: failure.into() };
                self.reply_from_machine(slot, ticket, LinkEvent::Event(ticket.1, event));
                LinkEvent::Down(ticket.1, reason)
            }
            Err(refused) => LinkEvent::Refused(ticket.1, refused.to_string()),
        };
        self.reply_from_machine(slot, ticket, event);
        Ok(())
    }

    /// Handles an attach request of another cluster or node, which must be rejected.
    fn attach_stray(&mut self, slot: usize, attach: &Attach) -> Handled {
        if let Some(Err(_refused)) = self.attach(slot, attach)? {
            self.coverage.count("refused attach requests of other nodes");
        }
        Ok(())
    }

    /// Handles an attach request.
    fn attach(
        &mut self,
        slot: usize,
        attach: &Attach,
    ) -> Result<Option<Result<Info, AttachError>>, MachineError> {
        let Some(machine) = &mut self.slots[slot].machine else { return Ok(None) };
        let before = machine.attachment();
        let (answer, fenced) = machine.host.attach(attach)?;
        if self.slots[slot].machine_disk.is_dead() {
            return Err(MachineError::Program("the machine lost power".to_owned()));
        }
        if answer.is_ok() {
            check_attachment(slot, before, attach);
        }
        self.answer_batches(slot, fenced);
        Ok(Some(answer))
    }

    fn run_task(&mut self, slot: usize, ticket: Ticket, boot: u64, task: MachineTask) -> Handled {
        let now = self.host_now();
        match task {
            MachineTask::Apply { first, entries } => {
                self.check_fed(slot, first, &entries);
                let Some(machine) = &mut self.slots[slot].machine else { return Ok(()) };
                let request = Apply { boot, first_index: first.0, entries };
                let answers = machine.host.apply(now, &request, ticket);
                let place = machine.place();
                self.check_versions(slot);
                let answers = answers?;
                self.check_state(slot, place);
                self.answer_batches(slot, answers);
            }
            MachineTask::Run(request) => self.run_entries(slot, ticket, boot, &request)?,
            MachineTask::Repeat(repetition) => {
                self.repeat_writes(slot, ticket, boot, repetition)?;
            }
            MachineTask::Read { call, read_index, queries, time_ms, is_watched } => {
                let Some(machine) = &mut self.slots[slot].machine else { return Ok(()) };
                let min_applied_index = read_index.0;
                let request = Reads { boot, min_applied_index, time_ms, is_watched, queries };
                let event = match machine.host.read(&request, || self.rng.random_bool(0.7))? {
                    Ok(mut results) => {
                        for result in &mut results {
                            self.note_state(slot, result);
                        }
                        LinkEvent::Event(ticket.1, MachineEvent::Answered { call, results })
                    }
                    Err(QueryError::Unavailable { reason }) => {
                        LinkEvent::Event(ticket.1, MachineEvent::Unanswered { call, reason })
                    }
                    Err(refused) => LinkEvent::Down(ticket.1, refused.to_string()),
                };
                self.reply_from_machine(slot, ticket, event);
            }
            MachineTask::Review(review) => {
                let Some(machine) = &mut self.slots[slot].machine else { return Ok(()) };
                let answer = machine.host.review(boot, &review);
                if let Ok(Ok(report)) = &answer {
                    let applied = machine.host.machine().applied().index;
                    let early = report.listed.iter().find(|(position, _)| position.0 > applied);
                    assert!(
                        early.is_none(),
                        "slot {slot} lists an effect of a run that may not count"
                    );
                }
                self.check_attempts(slot);
                self.check_mails(slot, &review);
                let event = match answer? {
                    Ok(report) => LinkEvent::Event(ticket.1, MachineEvent::Reviewed(report.into())),
                    Err(refused) => LinkEvent::Down(ticket.1, refused.to_string()),
                };
                self.reply_from_machine(slot, ticket, event);
            }
            MachineTask::Checksum(index) => {
                let Some(machine) = &self.slots[slot].machine else { return Ok(()) };
                let checksum = machine.host.comparable(index.0)?.and_then(Comparable::checksum);
                if checksum.is_ok() {
                    self.note_checksum(slot, index);
                }
                let event = MachineEvent::Checksum { index, checksum };
                self.reply_from_machine(slot, ticket, LinkEvent::Event(ticket.1, event));
            }
            MachineTask::Discard(reason) => {
                let Some(machine) = &mut self.slots[slot].machine else { return Ok(()) };
                // After a refusal, raft repeats the call at the next attachment.
                let _refused = machine.host.discard(&Discard { boot, reason: reason.clone() })?;
                self.reply_from_machine(slot, ticket, LinkEvent::Down(ticket.1, reason));
            }
            MachineTask::Restore(..)
            | MachineTask::Refuse(_)
            | MachineTask::Switch(_)
            | MachineTask::KeepTables
            | MachineTask::GoBack(_) => unreachable!("the link itself handles {task:?}"),
        }
        Ok(())
    }

    fn answer_batches(&mut self, slot: usize, answers: ApplyAnswers<Ticket>) {
        for (ticket, answer) in answers {
            let event = match answer {
                Ok(applied) => {
                    self.note_results(slot, &applied);
                    LinkEvent::Applied(ticket.1, applied)
                }
                Err(refused) => LinkEvent::Down(ticket.1, refused.to_string()),
            };
            self.reply_from_machine(slot, ticket, event);
        }
    }

    fn pin(&mut self, slot: usize, ticket: Ticket, boot: u64) -> Handled {
        let now = self.host_now();
        let Some(machine) = &mut self.slots[slot].machine else { return Ok(()) };
        let pinned = machine.host.begin_snapshot(now, &BeginSnapshot { boot })?.ok();
        let (info, pinned) = pinned.unzip();
        machine.pinned = pinned;
        self.reply_from_machine(slot, ticket, LinkEvent::Pinned(info));
        Ok(())
    }

    fn read_pinned(&mut self, slot: usize, ticket: Ticket, request: &ReadSnapshot) -> Handled {
        let now = self.host_now();
        let Some(machine) = &mut self.slots[slot].machine else { return Ok(()) };
        let piece = match machine.host.pinned_snapshot(now, request) {
            Ok(pinned) => pinned.read(request.offset)?.ok(),
            Err(_refused) => None,
        };
        if piece.as_ref().is_some_and(|piece| piece.last) {
            machine.pinned = None;
        }
        self.reply_from_machine(slot, ticket, LinkEvent::Piece(piece));
        Ok(())
    }

    /// Checks the state machine, syncs its disk, and rejects batches that have waited too long.
    pub fn sync_machine(&mut self, slot: usize) {
        let (process, now) = (self.slots[slot].process(slot, Part::Machine), self.host_now());
        let pause = self.rng.random_range(200 * MS..1_500 * MS);
        self.at(pause, Event::MachineSync(process));
        let Some(machine) = &mut self.slots[slot].machine else { return };
        if let Err(error) = machine.host.check().and_then(|_next| machine.host.sync()) {
            return self.machine_failed(slot, error);
        }
        let expired = machine.host.expire(now);
        self.answer_batches(slot, expired);
    }
}

/// Checks that a state machine accepts only the node that owns its data, in the same cluster, and
/// never an older start of it.
fn check_attachment(slot: usize, before: Option<Attachment>, attach: &Attach) {
    let Some(ours) = before else { return };
    assert!(
        (ours.cluster, ours.node) == (attach.cluster, attach.node) && ours.boot <= attach.boot,
        "the machine in slot {slot} belongs to {ours:?}, but accepts {attach:?}"
    );
}
