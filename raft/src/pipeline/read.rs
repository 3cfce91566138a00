//! A linearizable read, and its caller.
//!
//! The state machine answers while a quorum confirms that this node leads. The caller gets the
//! answer when both are done.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use protocol::client::{Answer, QueryError};

use super::{Reply, StageError, Ticket};
use crate::pipeline::backlog::Backlog;

/// Outcome of a read.
pub type QueryOutcome = Result<Answer, StageError<QueryError>>;

/// A read for the state machine.
#[derive(Debug)]
pub struct Read {
    /// Bytes for the state machine.
    pub query: Bytes,
    /// Gets the outcome.
    pub caller: ReadCaller,
    /// Tick at which the read times out.
    pub expires: u64,
    /// Counts the caller while a stage has the read.
    pub ticket: Ticket,
    /// Unread answers of the caller's connection. If there are too many, the read is refused.
    pub backlog: Backlog,
    /// How often the query was sent to the state machine.
    pub times_asked: u8,
}

impl Read {
    /// Answers the caller, if it still waits.
    pub fn answer(self, outcome: QueryOutcome) {
        self.caller.answer(outcome);
    }
}

/// The caller of a read. Both stages have it: the first confirms the read, the second answers it.
#[derive(Clone, Debug)]
pub struct ReadCaller(Arc<Mutex<Waiting>>);

#[derive(Debug)]
struct Waiting {
    /// `None` after the caller got its outcome.
    reply: Option<Reply<QueryOutcome>>,
    is_confirmed: bool,
    /// An answer that is not confirmed yet.
    answer: Option<Answer>,
    /// Whether the state machine has the query.
    is_asked: bool,
    /// Why no quorum confirms the read. Kept until the state machine answers.
    refusal: Option<StageError<QueryError>>,
}

impl Waiting {
    fn send(&mut self, outcome: QueryOutcome) {
        if let Some(reply) = self.reply.take() {
            // The caller may have stopped waiting.
            drop(reply.send(outcome));
        }
    }
}

impl ReadCaller {
    /// Creates the caller of a read that is not confirmed.
    pub fn new(reply: Reply<QueryOutcome>) -> Self {
        Self(Arc::new(Mutex::new(Waiting {
            reply: Some(reply),
            is_confirmed: false,
            answer: None,
            is_asked: false,
            refusal: None,
        })))
    }

    /// A quorum has confirmed that this node led after the read arrived.
    pub fn confirm(&self) {
        let mut waiting = self.lock();
        waiting.is_confirmed = true;
        if let Some(answer) = waiting.answer.take() {
            waiting.send(Ok(answer));
        }
    }

    /// No quorum confirms the read. The caller gets the error, and can ask another leader.
    ///
    /// But a query that the state machine has not answered yet may break it. Then the caller waits
    /// for the answer or the failure. Otherwise the query could break the next leader, too.
    pub fn refuse(&self, error: StageError<QueryError>) {
        let mut waiting = self.lock();
        if waiting.is_asked && waiting.answer.is_none() {
            waiting.refusal = Some(error);
        } else {
            waiting.send(Err(error));
        }
    }

    /// Records that the state machine gets the query. Returns false if the caller has its outcome.
    pub(super) fn ask(&self) -> bool {
        let mut waiting = self.lock();
        waiting.is_asked = true;
        waiting.reply.is_some()
    }

    /// Sends an error to the caller at once, and an answer when the read is confirmed.
    pub fn answer(&self, outcome: QueryOutcome) {
        let mut waiting = self.lock();
        match (outcome, waiting.refusal.take()) {
            (Ok(_), Some(refusal)) => waiting.send(Err(refusal)),
            (Ok(answer), None) if !waiting.is_confirmed => waiting.answer = Some(answer),
            (outcome, _) => waiting.send(outcome),
        }
    }

    /// Whether no quorum confirms the read, and the state machine has not answered.
    pub(super) fn is_refused(&self) -> bool {
        self.lock().refusal.is_some()
    }

    fn lock(&self) -> MutexGuard<'_, Waiting> {
        // No thread can panic in the middle of a change of this state.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use protocol::client::Outcome;
    use tokio::sync::oneshot;

    use super::*;

    fn answer() -> Answer {
        Answer { read_index: 7, outcome: Outcome::Done(Bytes::new()) }
    }

    #[test]
    fn answer_waits_for_the_confirmation() {
        let (reply, mut outcome) = oneshot::channel();
        let caller = ReadCaller::new(reply);
        caller.answer(Ok(answer()));
        outcome.try_recv().unwrap_err();
        caller.confirm();
        assert_eq!(outcome.try_recv().unwrap(), Ok(answer()));
    }

    #[test]
    fn deposed_leader_does_not_answer() {
        let (reply, mut outcome) = oneshot::channel();
        let caller = ReadCaller::new(reply);
        caller.answer(Ok(answer()));
        caller.refuse(StageError::NotLeader { leader: None });
        assert_eq!(outcome.try_recv().unwrap(), Err(StageError::NotLeader { leader: None }));
        caller.confirm();
    }

    #[test]
    fn refusal_waits_until_the_machine_answers_or_fails() {
        let broken = || StageError::Final(QueryError::Unavailable { reason: "crashed".to_owned() });
        for (last, expected) in
            [(Ok(answer()), StageError::NotLeader { leader: None }), (Err(broken()), broken())]
        {
            let (reply, mut outcome) = oneshot::channel();
            let caller = ReadCaller::new(reply);
            assert!(caller.ask());
            caller.refuse(StageError::NotLeader { leader: None });
            outcome.try_recv().unwrap_err();
            caller.answer(last);
            assert_eq!(outcome.try_recv().unwrap(), Err(expected));
        }
    }
}
