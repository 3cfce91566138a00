//! Linearizable reads, from their arrival to their answer.
//!
//! A read needs two things: a quorum confirms that this node leads, and the state machine answers
//! when it has applied the read index. The caller gets the answer when both are done.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use protocol::client::{Answer, Outcome, QueryError};

use super::events::MachineTask;
use crate::consensus::{Index, NodeId, ReadId};
use crate::pipeline::backlog::Backlog;
use crate::pipeline::{QueryOutcome, Reply, StageError};

/// Maximum number of calls with queries that the state machine has at a time. With more, the last
/// ones could time out before they are executed. A time-out ends the connection.
const MAX_CALLS_IN_FLIGHT: usize = 16;
/// A call with many queries is full at this number, or at this many bytes.
const CALL_QUERIES: usize = 256;
const CALL_BYTES: usize = 64 << 10;
/// Maximum bytes of queries that the state machine has at a time, except for one longer query.
const MAX_QUERY_BYTES_IN_FLIGHT: usize = 8 << 20;

const MACHINE_FAILED: &str = "the state machine failed while it had this query";

/// A read, and its caller.
#[derive(Debug)]
pub struct Read {
    query: Bytes,
    is_watched: bool,
    reply: Reply<QueryOutcome>,
    expires: u64,
    backlog: Backlog,
    /// Entries up to here must be applied first. `None` until the read is queued.
    index: Option<Index>,
    /// Whether a quorum has confirmed the read, or why none will. `None` until that is known.
    quorum: Option<Result<(), StageError<QueryError>>>,
    /// An answer that waits for the quorum.
    answer: Option<Answer>,
    /// How often the query was sent to the state machine.
    times_asked: u8,
}

impl Read {
    /// Creates a read that times out at the tick `expires`. It is refused if the caller's
    /// connection has too many unread answers in its `backlog`.
    pub fn new(query: Bytes, expires: u64, backlog: Backlog, reply: Reply<QueryOutcome>) -> Self {
        let (index, quorum, answer) = (None, None, None);
        Self {
            query,
            is_watched: false,
            reply,
            expires,
            backlog,
            index,
            quorum,
            answer,
            times_asked: 0,
        }
    }

    /// Sets whether tables also say what the query has read.
    #[must_use]
    pub(crate) fn watched(self, is_watched: bool) -> Self {
        Self { is_watched, ..self }
    }

    /// Answers the caller, if it still waits.
    pub fn end(self, outcome: QueryOutcome) {
        drop(self.reply.send(outcome));
    }

    fn needs_machine(&self) -> bool {
        self.index.is_some() && self.answer.is_none()
    }

    /// Whether the state machine got the query, and has not answered. The query may have broken it.
    fn is_suspect(&self) -> bool {
        self.times_asked > 0 && self.answer.is_none()
    }
}

/// Reads whose callers wait.
#[derive(Debug, Default)]
pub(super) struct Reads {
    all: BTreeMap<ReadId, Read>,
    /// Reads to send to the state machine, by their read index.
    queued: BTreeSet<(Index, ReadId)>,
    /// Calls that the state machine has not answered yet, even if their callers timed out. The key
    /// is the first read of the call.
    unanswered: BTreeMap<ReadId, Sent>,
    /// Whether the state machine takes many queries in one call.
    pub(super) are_batched: bool,
    /// How many queries it can answer in one call, if it has left some unanswered. Such a query
    /// would wait behind all other calls again.
    call_queries: Option<usize>,
}

/// A call that the state machine has.
#[derive(Debug)]
struct Sent {
    reads: Vec<ReadId>,
    /// Last entry that the state machine got before the call.
    after: Index,
    bytes: usize,
}

impl Reads {
    /// Number of callers that wait.
    pub(super) fn waiting(&self) -> usize {
        self.all.len()
    }

    /// Adds a read that is not confirmed yet. Ids must rise.
    ///
    /// If its `index` is known, a single read goes to the state machine during its round of
    /// heartbeats, which saves time. Several reads are sent together, after their round.
    pub(super) fn add(&mut self, id: ReadId, mut read: Read, index: Option<Index>) {
        let is_single = self.all.last_key_value().is_none_or(|(_, last)| last.quorum.is_some());
        read.index = index.filter(|_| is_single);
        self.queued.extend(read.index.map(|index| (index, id)));
        self.all.insert(id, read);
    }

    /// A quorum has confirmed that this node led after the read arrived.
    pub(super) fn confirm(&mut self, id: ReadId, index: Index) {
        let Some(read) = self.all.get_mut(&id) else { return };
        read.quorum = Some(Ok(()));
        if let Some(answer) = read.answer.take() {
            self.end(id, Ok(answer));
        } else if read.index.is_none() {
            read.index = Some(index);
            self.queued.insert((index, id));
        }
    }

    /// No quorum confirms the read. The caller gets the error, and can ask another leader.
    ///
    /// But a query that the state machine has not answered yet may break it. Then the caller waits
    /// for the answer or the failure. Otherwise the query could break the next leader, too.
    pub(super) fn refuse(&mut self, id: ReadId, error: StageError<QueryError>) {
        match self.all.get_mut(&id) {
            Some(read) if read.is_suspect() => read.quorum = Some(Err(error)),
            _ => self.end(id, Err(error)),
        }
    }

    /// Returns the next call for the state machine, which has applied `applied`, and marks it as
    /// sent. Refuses the reads of a client that does not read its answers.
    pub(super) fn next_ready(
        &mut self,
        applied: Index,
        given: Index,
        time_ms: Option<u64>,
    ) -> Option<MachineTask> {
        let unanswered_bytes: usize = self.unanswered.values().map(|sent| sent.bytes).sum();
        if self.unanswered.len() >= MAX_CALLS_IN_FLIGHT
            || unanswered_bytes >= MAX_QUERY_BYTES_IN_FLIGHT
        {
            return None;
        }
        let is_batch = self.are_batched;
        let mut sent = Sent { reads: Vec::new(), after: given, bytes: 0 };
        let (mut queries, mut read_index) = (Vec::new(), Index(0));
        let mut is_watched = false;
        while queries.len() < if is_batch { self.call_queries.unwrap_or(CALL_QUERIES) } else { 1 }
            && sent.bytes < CALL_BYTES
            && self.queued.first().is_some_and(|(index, _)| *index <= applied)
            && let Some((index, id)) = self.queued.pop_first()
        {
            let read = self.all.get_mut(&id).expect("a read that ends leaves the queue");
            if read.backlog.is_full() {
                self.end(id, Err(QueryError::Busy.into()));
                continue;
            }
            read.times_asked += 1;
            sent.reads.push(id);
            sent.bytes += read.query.len();
            queries.push(read.query.clone());
            read_index = index;
            is_watched = read.is_watched;
        }
        let first = *sent.reads.first()?;
        self.unanswered.insert(first, sent);
        Some(MachineTask::Read { call: first.0, read_index, queries, time_ms, is_watched })
    }

    /// Takes the answers to the first queries of a call, and queues the others again.
    pub(super) fn answer(&mut self, call: u64, outcomes: impl IntoIterator<Item = Outcome>) {
        let Some(sent) = self.unanswered.remove(&ReadId(call)) else { return };
        let (mut outcomes, asked, mut left) = (outcomes.into_iter(), sent.reads.len(), 0);
        for id in sent.reads {
            if let Some(outcome) = outcomes.next() {
                self.answer_one(id, outcome);
            } else {
                self.queue_again(id);
                left += 1;
            }
        }
        self.call_queries = match self.call_queries {
            _ if left > 0 => Some((asked - left).max(1)),
            Some(most) if asked >= most => Some(most + 1).filter(|most| *most < CALL_QUERIES),
            unchanged => unchanged,
        };
    }

    /// The state machine has not executed this query, so it is no suspect.
    fn queue_again(&mut self, id: ReadId) {
        let Some(read) = self.all.get_mut(&id) else { return };
        read.times_asked -= 1;
        match read.quorum.clone() {
            Some(Err(refusal)) => self.end(id, Err(refusal)),
            Some(Ok(())) | None => self.queued.extend(read.index.map(|index| (index, id))),
        }
    }

    /// The answer counts as unread in its connection until it is written.
    fn answer_one(&mut self, id: ReadId, outcome: Outcome) {
        let Some(read) = self.all.get_mut(&id) else { return };
        let Some(outcome) = read.backlog.hold_outcome(outcome) else {
            return self.end(id, Err(QueryError::Busy.into()));
        };
        let answer = Answer { read_index: read.index.expect("it was queued").0, outcome };
        match read.quorum.take() {
            Some(confirmed) => self.end(id, confirmed.map(|()| answer)),
            None => read.answer = Some(answer),
        }
    }

    /// Moves the unanswered reads back to the queue, because the state machine is disconnected.
    /// Refuses the reads that were sent twice.
    pub(super) fn ask_again(&mut self) {
        for id in std::mem::take(&mut self.unanswered).into_values().flat_map(|sent| sent.reads) {
            let Some(read) = self.all.get(&id) else { continue };
            // One of these queries may have broken the state machine. The others deserve a retry.
            if read.times_asked > 1 {
                let reason = "the state machine failed twice while it had this query".to_owned();
                self.end(id, Err(QueryError::Refused { reason }.into()));
            } else if matches!(read.quorum, Some(Err(_))) {
                self.end(id, Err(unavailable(MACHINE_FAILED)));
            } else {
                self.queued.extend(read.index.map(|index| (index, id)));
            }
        }
    }

    /// Whether the state machine has answered all queries.
    pub(super) fn are_answered(&self) -> bool {
        self.unanswered.is_empty()
    }

    /// Whether the state machine can be executing a query: it has applied all entries that it got
    /// before that query.
    pub(super) fn can_be_running(&self, applied: Index) -> bool {
        self.unanswered.values().any(|sent| sent.after <= applied)
    }

    /// Answers all reads, because the state machine of this node is broken. Redirects the callers
    /// to the leader. But refuses the queries that the state machine has got: they may have broken
    /// it, and could break the leader's state machine, too.
    pub(super) fn give_up(&mut self, leader: NodeId) {
        self.fail(Read::is_suspect, || unavailable(MACHINE_FAILED));
        self.fail(Read::needs_machine, || StageError::NotLeader { leader: Some(leader) });
    }

    /// Tells the callers of a call that they can try again.
    pub(super) fn fail_call(&mut self, call: u64, reason: &str) {
        for id in self.unanswered.remove(&ReadId(call)).map_or_default(|sent| sent.reads) {
            self.end(id, Err(unavailable(reason)));
        }
    }

    /// Sends the callers whose query was not asked yet to the leader.
    pub(super) fn redirect(&mut self, leader: NodeId) {
        let is_queued = |read: &Read| read.needs_machine() && !read.is_suspect();
        self.fail(is_queued, || StageError::NotLeader { leader: Some(leader) });
    }

    /// Answers the callers whose timeout has passed. `reason` is about the state machine.
    pub(super) fn expire(&mut self, now: u64, reason: &str) {
        self.fail(
            |read| read.expires <= now && read.quorum.is_none() && !read.is_suspect(),
            || unavailable("no quorum confirmed the leader in time"),
        );
        self.fail(|read| read.expires <= now, || unavailable(reason));
    }

    /// Refuses all reads, because an entry breaks the state machine each time.
    pub(super) fn refuse_all(&mut self, reason: &str) {
        let error = || QueryError::MachineFails { reason: reason.to_owned() }.into();
        self.fail(Read::needs_machine, error);
    }

    fn fail(&mut self, which: impl Fn(&Read) -> bool, error: impl Fn() -> StageError<QueryError>) {
        let failed = self.all.iter().filter(|(_, read)| which(read)).map(|(id, _)| *id);
        for id in failed.collect::<Vec<_>>() {
            self.end(id, Err(error()));
        }
    }

    fn end(&mut self, id: ReadId, outcome: QueryOutcome) {
        let Some(read) = self.all.remove(&id) else { return };
        if let Some(index) = read.index {
            self.queued.remove(&(index, id));
        }
        read.end(outcome);
    }
}

fn unavailable(reason: &str) -> StageError<QueryError> {
    QueryError::Unavailable { reason: reason.to_owned() }.into()
}

#[cfg(test)]
mod tests {
    use tokio::sync::oneshot;

    use super::*;

    const ID: ReadId = ReadId(1);
    const INDEX: Index = Index(7);
    const DONE: Outcome = Outcome::Done(Bytes::new());
    const DEPOSED: StageError<QueryError> = StageError::NotLeader { leader: None };

    /// One read that the state machine has, and that is not confirmed.
    fn asked() -> (Reads, oneshot::Receiver<QueryOutcome>) {
        let (mut reads, (reply, outcome)) = (Reads::default(), oneshot::channel());
        reads.add(ID, Read::new(Bytes::new(), 9, Backlog::default(), reply), Some(INDEX));
        assert!(reads.next_ready(INDEX, INDEX, None).is_some());
        (reads, outcome)
    }

    #[test]
    fn answer_waits_for_the_confirmation() {
        let (mut reads, mut outcome) = asked();
        reads.answer(ID.0, [DONE]);
        outcome.try_recv().unwrap_err();
        reads.confirm(ID, INDEX);
        assert_eq!(outcome.try_recv().unwrap(), Ok(Answer { read_index: 7, outcome: DONE }));
    }

    #[test]
    fn queries_without_an_answer_go_into_smaller_calls_which_grow_again() {
        let mut reads = Reads { are_batched: true, ..Reads::default() };
        let mut outcomes = [1, 2, 3, 4].map(|id| {
            let (reply, outcome) = oneshot::channel();
            let read = Read::new(id.to_string().into(), 9, Backlog::default(), reply);
            reads.add(ReadId(id), read, None);
            reads.confirm(ReadId(id), INDEX);
            outcome
        });
        for (call, expected) in
            [(1, &["1", "2", "3", "4"][..]), (2, &["2"]), (3, &["3", "4"]), (4, &["4"])]
        {
            let queries = expected.iter().map(|query| Bytes::from(*query)).collect();
            let task = MachineTask::Read {
                call,
                read_index: INDEX,
                queries,
                time_ms: None,
                is_watched: false,
            };
            assert_eq!(reads.next_ready(INDEX, INDEX, None), Some(task));
            reads.answer(call, [Outcome::Done(expected[0].into())]);
        }
        for (outcome, result) in outcomes.iter_mut().zip(["1", "2", "3", "4"]) {
            assert_eq!(outcome.try_recv().unwrap().unwrap().outcome, Outcome::Done(result.into()));
        }
    }

    #[test]
    fn deposed_leader_does_not_answer() {
        let (mut reads, mut outcome) = asked();
        reads.answer(ID.0, [DONE]);
        reads.refuse(ID, DEPOSED);
        assert_eq!(outcome.try_recv().unwrap(), Err(DEPOSED));
    }

    #[test]
    fn refusal_waits_until_the_machine_answers_or_fails() {
        for (answers, expected) in [(true, DEPOSED), (false, unavailable(MACHINE_FAILED))] {
            let (mut reads, mut outcome) = asked();
            reads.refuse(ID, DEPOSED);
            outcome.try_recv().unwrap_err();
            if answers {
                reads.answer(ID.0, [DONE]);
            } else {
                reads.ask_again();
            }
            assert_eq!(outcome.try_recv().unwrap(), Err(expected));
        }
    }
}
