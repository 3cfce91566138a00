//! Turns what callers ask for into proposals, or refuses it.

use bytes::Bytes;
use protocol::client::SubmitError;
use protocol::level::{self, FLOOR};
use protocol::machine::Capabilities;
use protocol::tables::edits::Edit;

use super::{DigestEntries, MAX_WAITING_CALLERS, Submission, TaggedWrite};
use crate::command::{Command, Kind};
use crate::consensus::{Proposal, ProposalId, RoleName};
use crate::control::OwnEntry;
use crate::pipeline::StageError;
use crate::pipeline::pending::Waiting;
use crate::session::{CommandId, checksum};

impl DigestEntries {
    /// Turns a command into a proposal for the core, or refuses it. Its way goes on in [`Self::run_second_stage`].
    pub(super) fn admit(&mut self, submission: Submission, proposals: &mut Vec<Proposal>) {
        let Submission { kind, session, sequence, acked_below, body, caller, timeout_ticks, reply } =
            submission;
        let expires = self.commits.deadline(timeout_ticks);
        let command_id = CommandId::new(session, sequence).filter(|_| kind == Kind::Apply);
        let ticket = self.commands_waiting.issue();
        let waiting = Waiting { reply, expires, ticket, command_id, checksum: checksum(&body) };
        let lack = self.controllers.quota.refusal.as_ref();
        if let Some(reason) = lack.filter(|_| kind == Kind::Event && Edit::needs_room(&body)) {
            return waiting.answer(Err(SubmitError::no_room(reason).into()));
        }
        // A quarantine must pass, because its entry may be what keeps the results from beginning.
        let is_early = if kind == Kind::Quarantine { !self.has_floor() } else { !self.may_run() };
        let time_ms = match self.stamp(is_early, (kind == Kind::Apply).then_some(&body)) {
            Ok(time_ms) => time_ms,
            Err(refusal) => return waiting.answer(Err(refusal)),
        };
        let command = Command { kind, time_ms, session, sequence, acked_below, body };
        // Only a leader that has seen all earlier terms knows that no entry has overruled the fence.
        if let Some(refusal) = self.commits.sessions().table().refusal_of_fence(&command)
            && self.view().1.is_in_charge()
        {
            return waiting.answer(Err(refusal.into()));
        }
        if let Some(step) = self.commits.execution().not_admitted().cloned()
            && self.commits.sessions().table().is_new_command(&command)
            && self.view().1.is_in_charge()
        {
            return waiting.answer(Err(SubmitError::paused(&step).into()));
        }
        let payload = command.encode_in(caller.as_deref(), &mut self.payloads);
        proposals.push(self.proposal(payload, waiting));
    }

    pub(super) fn admit_tagged(&mut self, write: TaggedWrite, proposals: &mut Vec<Proposal>) {
        let TaggedWrite { entry, caller, timeout_ticks, reply } = write;
        let expires = self.commits.deadline(timeout_ticks);
        let ticket = self.commands_waiting.issue();
        let waiting = Waiting { reply, expires, ticket, command_id: None, checksum: 0 };
        let cluster = self.commits.sessions().level().max(FLOOR);
        if entry.level() > cluster {
            let reason = level::lacking(entry.level(), cluster);
            return waiting.answer(Err(SubmitError::Refused { reason }.into()));
        }

        match self.stamp(!self.has_floor() || self.controllers.awaits_begin, None) {
            Ok(time_ms) => {
                let payload = entry.encode_with(time_ms, caller.as_deref());
                proposals.push(self.proposal(payload, waiting));
            }
            Err(refusal) => waiting.answer(Err(refusal)),
        }
    }

    /// Whether the log has raised the level to the floor. Nothing else is written before that.
    pub(super) fn has_floor(&self) -> bool {
        self.logged_level.has_floor(self.raft(), self.commits.sessions())
    }

    /// Whether an entry may be written that a state machine runs. Tables get none until results have begun.
    pub(super) fn may_run(&self) -> bool {
        self.has_floor() && !self.commits.may_need_results(self.controllers.floor.awaits_machine)
    }

    /// Returns the time of a new entry, or why there can be none. `command` is for the state machine.
    fn stamp(
        &mut self,
        is_early: bool,
        command: Option<&Bytes>,
    ) -> Result<u64, StageError<SubmitError>> {
        if self.handover.is_draining || self.is_refused() {
            return Err(StageError::NotLeader { leader: self.other_leader() });
        }
        if self.handover.next.is_some() {
            return Err(StageError::NotReady);
        }
        // Also on a candidate: it may lead when the core gets the command.
        if is_early {
            let leader = self.status_as_leader().err();
            return Err(
                leader.map_or(StageError::NotReady, |leader| StageError::NotLeader { leader })
            );
        }
        let (sessions, applied) = (self.commits.sessions(), self.commits.applied());
        if self.commands_waiting.outstanding() > MAX_WAITING_CALLERS
            || command
                .and(sessions.resolution())
                .is_some_and(|it| it.is_far_behind(sessions.last_index(), applied))
        {
            return Err(SubmitError::Busy.into());
        }
        let time_ms = self.clock.next_stamp_ms();
        if self.raft().role() == RoleName::Leader {
            if let Some(reason) = &self.controllers.quota.refusal
                && let Some(body) = command
                && Capabilities::of_type(self.commits.sessions().machine()).needs_room(body)
            {
                return Err(SubmitError::no_room(reason).into());
            }
            // Not only at the append: a greeting in the same batch can move the clock back a little.
            self.clock.note_stamp(time_ms);
        }
        Ok(time_ms)
    }

    /// Puts a [pause](crate::control::Clock::pauses) before each entry whose time has not all counted. It
    /// cannot wait for a controller: that entry would end leases.
    pub(super) fn with_pauses(&mut self, mut proposals: Vec<Proposal>) -> Vec<Proposal> {
        let (mut pause_before, mut at) = (self.clock.pauses(), 0);
        while let Some(proposal) = proposals.get(at) {
            let time_ms = Command::stamp_before_set_back(&proposal.command);
            if let Some(until_ms) = pause_before(time_ms).filter(|_| self.may_have_pauses()) {
                let (id, command) =
                    (ProposalId(self.fresh_id()), OwnEntry::Pause(until_ms).encode(time_ms));
                proposals.insert(at, Proposal { id, command });
            }
            at += 1;
        }
        proposals
    }

    fn may_have_pauses(&self) -> bool {
        // A pause is an event with the present time. It would fire the timers of the past that this node loads.
        if self.commits.workload().is_loading
            && Capabilities::of_type(self.commits.sessions().machine()).has_user_code()
        {
            return false;
        }
        self.raft().role() != RoleName::Follower && self.may_run()
    }

    fn proposal(&mut self, command: Bytes, waiting: Waiting) -> Proposal {
        let id = ProposalId(self.fresh_id());
        self.proposed.push_back((id, waiting));
        Proposal { id, command }
    }
}
