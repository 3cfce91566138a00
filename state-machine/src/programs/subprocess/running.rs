//! Requests to a running program, and the checks of its answers.

use std::cell::{Cell, RefCell};
use std::sync::Arc;
use std::sync::mpsc::Receiver;
use std::time::{Duration, Instant};

use bytes::Bytes;
use protocol::machine::CommandResult;
use protocol::machine::agenda::{Attempt, Effect};
use protocol::machine::surroundings::Surroundings;
use protocol::machine::versions::Version;

use super::error::ProgramError;
use super::message::{Answer, AnyText, AttemptOptions, Encoding, MAX_LINE_BYTES, Message, Request};
use super::process::Process;
use super::recycling::RecycleReason;
use super::usage::Gauge;
use crate::machine::attachment::Attachment;
use crate::programs::versions::Workplace;
use crate::tables::Declaration;

/// Sends messages to a running program.
pub trait Conversation: Send + 'static {
    /// Sends a request and waits for the answer with this id.
    ///
    /// # Errors
    /// After an error, the caller must stop the program.
    fn ask(
        &mut self,
        op: &'static str,
        id: u64,
        message: &Message,
        limit: Duration,
    ) -> Result<Answer, ProgramError>;

    /// Sends a request whose answer may come after the answers to newer requests. If the program
    /// makes no progress for `limit`, the receiver gets an error or is disconnected.
    ///
    /// # Errors
    /// After an error, the caller must stop the program.
    fn ask_late(
        &mut self,
        op: &'static str,
        id: u64,
        message: &Message,
        limit: Duration,
    ) -> Result<Receiver<Answer>, ProgramError>;

    /// Checks that the program runs.
    ///
    /// # Errors
    /// The program does not run.
    fn check(&mut self) -> Result<(), ProgramError>;

    /// Ends the program at once.
    fn kill(&mut self);

    /// Returns the process, if this is one. A simulated program has none.
    fn process(&mut self) -> Option<&mut Process> {
        None
    }
}

/// A running program, and what it has said about itself.
pub(crate) struct Running<C> {
    pub(super) conversation: RefCell<C>,
    pub(super) last_id: Cell<u64>,
    pub(super) started: Instant,
    pub(super) version: Option<Version>,
    /// Its answer to `hello`.
    pub(crate) hello: Answer,
    pub(super) surroundings: Surroundings,
    /// `None`: it owns its state.
    pub(super) tables: Option<Arc<Declaration>>,
    pub(super) owner: Attachment,
    pub(crate) encoding: Encoding,
    /// Longest line or body.
    pub(crate) max_line_bytes: usize,
    /// Only for a program with tables on a node.
    pub(super) gauge: Option<Gauge>,
    /// It stays, so that a usage near its limit does not start one successor after another.
    pub(super) recycle_reason: Option<RecycleReason>,
    /// The last field, so that the process ends first.
    pub(super) _workplace: Option<Arc<Workplace>>,
}

impl<C: Conversation> Running<C> {
    pub(crate) fn new_id(&self) -> u64 {
        self.last_id.set(self.last_id.get() + 1);
        self.last_id.get()
    }

    pub(crate) fn ask(
        &self,
        op: &'static str,
        request: &Request<'_>,
        limit: Duration,
    ) -> Result<Answer, ProgramError> {
        let id = self.new_id();
        self.send(op, id, &request.encode(self.encoding, id), limit)
    }

    pub(crate) fn send(
        &self,
        op: &'static str,
        id: u64,
        message: &Message,
        limit: Duration,
    ) -> Result<Answer, ProgramError> {
        without_error(op, self.exchange(op, id, message, limit)?)
    }

    /// Like [`Self::send`], but returns an answer that reports an error as it is.
    pub(crate) fn exchange(
        &self,
        op: &'static str,
        id: u64,
        message: &Message,
        limit: Duration,
    ) -> Result<Answer, ProgramError> {
        self.conversation.borrow_mut().ask(op, id, message, limit)
    }

    /// Like [`Self::exchange`], for a request that consists of these members of a JSON object.
    pub(crate) fn exchange_members(
        &self,
        op: &'static str,
        id: u64,
        members: &[u8],
        limit: Duration,
    ) -> Result<Answer, ProgramError> {
        self.exchange(op, id, &Message::of_members(self.encoding, id, members), limit)
    }

    /// See [`Conversation::ask_late`].
    pub(crate) fn ask_late(
        &self,
        op: &'static str,
        id: u64,
        request: &Request<'_>,
        limit: Duration,
    ) -> Result<Receiver<Answer>, ProgramError> {
        self.conversation.borrow_mut().ask_late(op, id, &request.encode(self.encoding, id), limit)
    }

    pub(super) fn perform(
        &self,
        (effect, attempt): (&Effect, u32),
        options: AttemptOptions<'_>,
        time: Duration,
    ) -> Result<Answer, ProgramError> {
        let mut json = serde_json::to_vec(effect).expect("strings and numbers can be encoded");
        // In JSON, they can only be white space. A list in a frame may have them.
        json.retain(|byte| *byte != b'\n' && *byte != b'\r');
        let request = Request::Perform { effect: &Bytes::from(json), attempt, options };
        let id = self.new_id();
        self.exchange("perform", id, &request.encode(self.encoding, id), time)
    }
}

/// Reads the answer about an effect.
pub(super) fn attempt_of(answer: Answer) -> Result<Attempt, ProgramError> {
    let answer = match without_error("perform", answer) {
        Err(ProgramError::Reported(reason)) => return Ok(Attempt::Failed(reason)),
        answer => answer?,
    };
    Ok(match one_result("perform", answer)? {
        refused @ CommandResult::Refused(_) => Attempt::GivenUp(text(&refused)),
        done @ (CommandResult::Done(_) | CommandResult::Skipped) => Attempt::Done(text(&done)),
    })
}

pub(crate) fn without_error(op: &'static str, answer: Answer) -> Result<Answer, ProgramError> {
    let Some(AnyText(text)) = answer.error else { return Ok(answer) };
    Err(match answer.entry.as_u64().filter(|_| op == "apply") {
        Some(entry) => ProgramError::Raised { entry, text },
        None => ProgramError::Reported(text),
    })
}

pub(crate) fn text(result: &CommandResult) -> String {
    match result {
        CommandResult::Done(bytes) | CommandResult::Refused(bytes) => {
            String::from_utf8_lossy(bytes).into_owned()
        }
        CommandResult::Skipped => String::new(),
    }
}

pub(crate) fn one_result(op: &'static str, answer: Answer) -> Result<CommandResult, ProgramError> {
    if answer.is_too_long {
        let reason = format!("the answer has more than {MAX_LINE_BYTES} bytes");
        return Ok(CommandResult::Refused(reason.into()));
    }
    Ok(check_results(op, answer, 1)?.pop().expect("the number was checked"))
}

pub(crate) fn check_results(
    op: &'static str,
    answer: Answer,
    expected: usize,
) -> Result<Vec<CommandResult>, ProgramError> {
    if answer.is_too_long {
        return Ok(vec![CommandResult::Skipped; expected]);
    }
    let mismatch = |reason| ProgramError::Mismatch { op, reason };
    let results = answer.into_results().map_err(|error| mismatch(error.to_string()))?;
    if results.len() != expected {
        return Err(mismatch(format!("{} results instead of {expected}", results.len())));
    }
    Ok(results)
}
