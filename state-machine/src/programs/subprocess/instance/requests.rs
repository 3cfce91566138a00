//! The requests that need no state: validations, notices, inspections and effects.

use std::sync::Arc;
use std::sync::atomic::AtomicU32;
use std::sync::mpsc::Receiver;

use protocol::machine::failure::one_line;
use protocol::tables::inspection::WorkKind;
use serde::Serialize;
use serde_json::value::RawValue;

use super::Instance;
use crate::machine::{Attempt, Bytes, Effect, MachineError, Notice, ValidationResult};
use crate::programs::subprocess::job::{Ended, Job, Reach};
use crate::programs::subprocess::limits::{
    EFFECT_FACTOR, ENVELOPE_BYTES, MAX_ESCAPE_BYTES, too_long,
};
use crate::programs::subprocess::performer::no_performer;
use crate::programs::subprocess::running::{attempt_of, without_error};
use crate::programs::subprocess::{Launcher, ProgramError, Request};

#[derive(Serialize)]
struct Question<'a> {
    op: &'static str,
    kind: WorkKind,
    name: &'a str,
    args: &'a RawValue,
    /// The program must read the arguments by the same rules as in the attempt that follows.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    without_edition: bool,
}

impl<L: Launcher> Instance<L> {
    pub(crate) fn validate_from_bytes(&self) -> u64 {
        match &self.running {
            Some(running) if !running.hello.can("validate") => {
                // Shorter commands always fit into a line.
                ((running.max_line_bytes - ENVELOPE_BYTES) / MAX_ESCAPE_BYTES) as u64
            }
            Some(_) | None => 0,
        }
    }

    pub(crate) fn validate(&self, command: &Bytes) -> Result<ValidationResult, MachineError> {
        let running = self.running()?;
        let id = running.new_id();
        let message = Request::Validate { command }.encode(running.encoding, id);
        if message.len() + ENVELOPE_BYTES > running.max_line_bytes {
            return Ok(ValidationResult::Refused(too_long(running.max_line_bytes)));
        }
        if !running.hello.can("validate") {
            return Ok(ValidationResult::Accepted);
        }
        let answer = running.send("validate", id, &message, self.answer_limit)?;
        Ok(answer
            .refused
            .map_or(ValidationResult::Accepted, |reason| ValidationResult::Refused(reason.0)))
    }

    pub(crate) fn notify(&self, notice: &Notice) -> Result<(), MachineError> {
        let Some(running) = self.running.as_ref().filter(|running| running.hello.can("notice"))
        else {
            return Ok(());
        };
        let hex = |node: &u64| format!("{node:016x}");
        let request = match notice {
            Notice::Leader { term, leader, here } => {
                Request::Leader { leader: leader.as_ref().map(hex), is_leader: *here, term: *term }
            }
            Notice::Membership { voters, learners, .. } => Request::Membership {
                voters: voters.iter().map(hex).collect(),
                learners: learners.iter().map(hex).collect(),
            },
        };
        running.ask("notice", &request, self.answer_limit)?;
        Ok(())
    }

    /// Returns whether the program has tables, and says whether it could begin some work.
    pub(crate) fn can_inspect(&self) -> Result<bool, MachineError> {
        let running = self.running()?;
        Ok(running.tables.is_some() && running.hello.can("inspect"))
    }

    /// Returns why it could not begin this work. `None` also if it cannot be asked.
    pub(crate) fn inspect(
        &self,
        kind: WorkKind,
        name: &str,
        args: &RawValue,
        without_edition: bool,
    ) -> Result<Option<String>, MachineError> {
        let running = self.running()?;
        if !self.can_inspect()? {
            return Ok(None);
        }
        let (op, id) = ("inspect", running.new_id());
        let mut json = serde_json::to_vec(&Question { op, kind, name, args, without_edition })
            .expect("strings and numbers can be encoded");
        // In JSON, they can only be white space.
        json.retain(|byte| *byte != b'\n' && *byte != b'\r');
        let answer = running.exchange_members(op, id, &json[1..json.len() - 1], self.answer_limit);
        match answer.and_then(|answer| without_error(op, answer)) {
            Ok(_) => Ok(None),
            Err(ProgramError::Reported(reason)) => Ok(Some(one_line(&reason))),
            Err(error) => Err(error.into()),
        }
    }

    /// Lets an effect worker begin an attempt.
    pub(crate) fn perform(&mut self, effect: Effect, attempt: u32) -> Receiver<Attempt> {
        match self.effect_worker.as_mut().zip(self.running.as_ref()) {
            Some((worker, running)) => {
                worker.begin(effect, attempt, running.owner, running.version)
            }
            None => no_performer(),
        }
    }

    /// The same for an effect whose tries are limited. `None` if no effect worker can begin it.
    pub(crate) fn begin_try(
        &mut self,
        effect: Effect,
        number: u32,
        tries: &Arc<AtomicU32>,
    ) -> Option<Receiver<Attempt>> {
        let (worker, running) = self.effect_worker.as_mut().zip(self.running.as_ref())?;
        Some(worker.begin_try(effect, number, tries, running.owner, running.version))
    }

    /// The same with Outrigger's own effect workers.
    pub(crate) fn begin_job(&mut self, job: Job) {
        if let Some(worker) = &mut self.effect_worker {
            worker.begin_job(job);
        }
    }

    /// Makes this process perform an effect. After an error, it must not be used again.
    pub(crate) fn attempt(&self, job: &Job) -> Result<Ended, MachineError> {
        let running = self.running()?;
        let answer = running.perform(
            (&job.effect, job.attempt),
            job.options(),
            EFFECT_FACTOR * self.answer_limit,
        )?;
        if running.tables.is_some() {
            return Ok(Ended::of(answer));
        }
        let mut attempt = attempt_of(answer)?;
        // All copies must be able to read the outcome. The second envelope is for the id.
        let most_bytes = (running.max_line_bytes - 2 * ENVELOPE_BYTES) / MAX_ESCAPE_BYTES;
        if matches!(&attempt, Attempt::Done(result) if result.len() > most_bytes) {
            attempt = Attempt::GivenUp(crate::server::host::RESULT_TOO_LONG.to_owned());
        }
        if let Attempt::GivenUp(text) = &mut attempt {
            text.truncate(text.floor_char_boundary(most_bytes));
        }
        Ok(Ended { attempt, reach: Reach::Called, traceback: None })
    }
}
