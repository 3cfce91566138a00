//! Forwards requests in batches to the leader, or to the node that an operation names. A request is
//! forwarded only once.

use std::time::{Duration, Instant};

use protocol::client::operation::{OperationError, OperationOutcome};
use protocol::client::{Answer, Outcome, QueryError, SubmitError};
use tokio::sync::oneshot;

use crate::deadline;
use crate::network::peer_contract::{
    Answers, Forward, ForwardResponse, LeaveAnswer, PeerServiceClient,
};

/// Maximum number of requests in a batch.
pub const BATCH_ITEMS: usize = 256;
/// When a batch has this many bytes, the next request starts a new batch. The last request of a
/// batch can exceed this limit. The batch still fits into a frame.
const BATCH_BYTES: usize = 1024 * 1024;
/// Maximum size of the results in one answer, so that the answer fits into a frame.
const MAX_ANSWER_BYTES: usize = 6 * 1024 * 1024;

/// Outcome of a forwarded command.
pub type SubmitResult = Result<(u64, Outcome), SubmitError>;
/// Outcome of a forwarded read.
pub type QueryResult = Result<Answer, QueryError>;

/// Outcome of a forwarded operation.
pub type OperateResult = Result<OperationOutcome, OperationError>;
/// The leader's answer to a node that asks to leave.
pub type LeaveResult = Result<LeaveAnswer, OperationError>;

/// A request to forward, and the caller that waits for the answer.
#[derive(Debug)]
pub struct ForwardItem {
    request: Forward,
    /// Deadline of the answer.
    due: Instant,
    caller: Caller,
}

#[derive(Debug)]
enum Caller {
    Submit(oneshot::Sender<SubmitResult>),
    Query(oneshot::Sender<QueryResult>),
    Operate(oneshot::Sender<OperateResult>),
    Leave(oneshot::Sender<LeaveResult>),
}

impl ForwardItem {
    /// Creates an item for a command or a request about a session.
    pub fn submit(request: Forward, due: Instant) -> (Self, oneshot::Receiver<SubmitResult>) {
        Self::new(request, due, Caller::Submit)
    }

    /// Creates an item for a read.
    pub fn query(request: Forward, due: Instant) -> (Self, oneshot::Receiver<QueryResult>) {
        Self::new(request, due, Caller::Query)
    }

    /// Creates an item for an operation.
    pub fn operate(request: Forward, due: Instant) -> (Self, oneshot::Receiver<OperateResult>) {
        Self::new(request, due, Caller::Operate)
    }

    /// Creates an item that asks to leave the cluster.
    pub fn leave(due: Instant) -> (Self, oneshot::Receiver<LeaveResult>) {
        Self::new(Forward::Leave, due, Caller::Leave)
    }

    fn new<T>(
        request: Forward,
        due: Instant,
        caller: impl FnOnce(oneshot::Sender<T>) -> Caller,
    ) -> (Self, oneshot::Receiver<T>) {
        let (sender, answer) = oneshot::channel();
        (Self { request, due, caller: caller(sender) }, answer)
    }

    /// Returns whether the caller no longer waits.
    pub fn is_abandoned(&self) -> bool {
        match &self.caller {
            Caller::Submit(caller) => caller.is_closed(),
            Caller::Query(caller) => caller.is_closed(),
            Caller::Operate(caller) => caller.is_closed(),
            Caller::Leave(caller) => caller.is_closed(),
        }
    }

    /// Answers a command as the other node would.
    #[cfg(test)]
    pub(crate) fn answer_for_tests(self, result: SubmitResult) {
        self.caller.answer(Ok(ForwardResponse::Submit(result)));
    }

    /// Answers a read as the other node would.
    #[cfg(test)]
    pub(crate) fn answer_query_for_tests(self, result: QueryResult) {
        self.caller.answer(Ok(ForwardResponse::Query(result)));
    }

    /// Tells the caller that the request was not sent.
    pub fn refuse(self) {
        self.caller.answer(Err(Failure::NotSent));
    }

    fn weight_bytes(&self) -> usize {
        match &self.request {
            Forward::Submit { command, .. } => command.len(),
            Forward::Query { query, .. } => query.len(),
            Forward::OpenSession { .. }
            | Forward::ChangeSession { .. }
            | Forward::Operate { .. }
            | Forward::Leave => 0,
        }
    }
}

/// Divides requests into batches that each fit into a frame. Keeps the order.
pub fn batches(items: impl IntoIterator<Item = ForwardItem>) -> Vec<Vec<ForwardItem>> {
    let mut batches = Vec::new();
    let mut room_bytes = 0;
    for item in items {
        if room_bytes == 0 {
            batches.push(Vec::new());
            room_bytes = BATCH_BYTES;
        }
        room_bytes = room_bytes.saturating_sub(item.weight_bytes());
        batches.last_mut().expect("one was just begun").push(item);
    }
    batches
}

/// Removes results that do not fit into one answer. For a command, the client then learns only that
/// it was applied. A read fails with `Busy`.
pub fn bound_answer(outcomes: &mut [ForwardResponse]) {
    let mut total_bytes = 0;
    for outcome in outcomes {
        let bytes = result_bytes(outcome);
        if total_bytes + bytes <= MAX_ANSWER_BYTES {
            total_bytes += bytes;
            continue;
        }
        match outcome {
            ForwardResponse::Submit(Ok((_, outcome))) => *outcome = Outcome::AlreadyApplied,
            ForwardResponse::Query(answer) => *answer = Err(QueryError::Busy),
            ForwardResponse::Submit(Err(_))
            | ForwardResponse::Operate(_)
            | ForwardResponse::Leave(_) => {}
        }
    }
}

fn result_bytes(outcome: &ForwardResponse) -> usize {
    let outcome = match outcome {
        ForwardResponse::Submit(Ok((_, outcome))) => outcome,
        ForwardResponse::Query(Ok(answer)) => &answer.outcome,
        ForwardResponse::Submit(Err(_))
        | ForwardResponse::Query(Err(_))
        | ForwardResponse::Operate(_)
        | ForwardResponse::Leave(_) => return 0,
    };
    match outcome {
        Outcome::Done(bytes) | Outcome::Refused(bytes) => bytes.len(),
        Outcome::AlreadyApplied => 0,
    }
}

/// Why a request has no answer.
#[derive(Clone, Debug)]
enum Failure {
    NotSent,
    Lost(String),
}

const INVALID_ANSWER: &str = "the other node sent an invalid answer";

impl Caller {
    fn answer(self, outcome: Result<ForwardResponse, Failure>) {
        match (self, outcome) {
            (Self::Submit(caller), Ok(ForwardResponse::Submit(result))) => {
                drop(caller.send(result));
            }
            (Self::Query(caller), Ok(ForwardResponse::Query(result))) => drop(caller.send(result)),
            (Self::Operate(caller), Ok(ForwardResponse::Operate(result))) => {
                drop(caller.send(result));
            }
            (Self::Leave(caller), Ok(ForwardResponse::Leave(result))) => drop(caller.send(result)),
            (caller, Ok(_)) => caller.fail(Failure::Lost(INVALID_ANSWER.to_owned())),
            (caller, Err(failure)) => caller.fail(failure),
        }
    }

    fn fail(self, failure: Failure) {
        match self {
            Self::Submit(caller) => drop(caller.send(Err(match failure {
                Failure::NotSent => SubmitError::NotLeader { hint: None },
                Failure::Lost(reason) => SubmitError::Unknown { reason },
            }))),
            Self::Query(caller) => drop(caller.send(Err(match failure {
                Failure::NotSent => QueryError::NotLeader { hint: None },
                Failure::Lost(reason) => QueryError::Unavailable { reason },
            }))),
            Self::Operate(caller) => drop(caller.send(Err(operation_error(failure)))),
            Self::Leave(caller) => drop(caller.send(Err(operation_error(failure)))),
        }
    }
}

fn operation_error(failure: Failure) -> OperationError {
    match failure {
        Failure::NotSent => OperationError::NotLeader { hint: None },
        Failure::Lost(reason) => OperationError::Unknown { reason },
    }
}

/// Sends a batch, and gives each answer to its caller as it arrives.
pub async fn send_batch(client: PeerServiceClient, batch: Vec<ForwardItem>) {
    let now = Instant::now();
    let timeout = batch.iter().map(|item| item.due.saturating_duration_since(now)).max();
    let (requests, callers): (Vec<_>, Vec<_>) =
        batch.into_iter().map(|item| (item.request, item.caller)).unzip();
    // Slightly longer than the leader waits, so that the leader's own time-out error arrives.
    let context = deadline(timeout.unwrap_or_default() + Duration::from_secs(1));
    let mut callers = Unanswered(callers.into_iter().map(Some).collect());
    let mut answers = client.forward(context, requests).await;
    let failure = loop {
        match answers {
            Ok(some) => match callers.deliver(some) {
                Ok(Some(rest)) => answers = client.forward_rest(context, rest).await,
                Ok(None) => break INVALID_ANSWER.to_owned(),
                Err(reason) => break reason,
            },
            Err(error) => break format!("connection to the other node failed: {error}"),
        }
    };
    for caller in callers.0.into_iter().flatten() {
        caller.fail(Failure::Lost(failure.clone()));
    }
}

/// Callers that wait for an answer, by position in the batch.
struct Unanswered(Vec<Option<Caller>>);

impl Unanswered {
    /// Gives answers to their callers. Returns the ticket for the other answers, if there is one.
    fn deliver(&mut self, answers: Answers) -> Result<Option<u64>, String> {
        let Answers { places, outcomes, rest } = answers;
        // Without this check, empty answers would be requested again forever.
        if places.is_empty() || places.len() != outcomes.len() {
            return Err(INVALID_ANSWER.to_owned());
        }
        for (place, outcome) in places.into_iter().zip(outcomes) {
            let caller = usize::try_from(place).ok().and_then(|place| self.0.get_mut(place));
            if let Some(caller) = caller.and_then(Option::take) {
                caller.answer(Ok(outcome));
            }
        }
        Ok(rest)
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use protocol::client::MAX_COMMAND_BYTES;
    use protocol::wire::MAX_FRAME_BYTES;

    use super::*;

    fn command(sequence: u64, bytes: usize) -> ForwardItem {
        let command = Bytes::from(vec![7; bytes]);
        let (session, acked_below, remaining_ms) = (0, 0, 1);
        let request = Forward::Submit { session, sequence, acked_below, command, remaining_ms };
        ForwardItem::submit(request, Instant::now()).0
    }

    fn sequences(batch: &[ForwardItem]) -> Vec<u64> {
        let sequence = |item: &ForwardItem| match item.request {
            Forward::Submit { sequence, .. } => sequence,
            Forward::OpenSession { .. }
            | Forward::ChangeSession { .. }
            | Forward::Query { .. }
            | Forward::Operate { .. }
            | Forward::Leave => panic!("not a command"),
        };
        batch.iter().map(sequence).collect()
    }

    #[test]
    fn forwarded_batch_fits_into_a_frame() {
        let almost = BATCH_BYTES - 1;
        let sizes = [almost, MAX_COMMAND_BYTES, 1, 2, MAX_COMMAND_BYTES, MAX_COMMAND_BYTES, 3];
        let batches = batches((0..).zip(sizes).map(|(sequence, bytes)| command(sequence, bytes)));
        let order: Vec<_> = batches.iter().map(|batch| sequences(batch)).collect();
        assert_eq!(order, [vec![0, 1], vec![2, 3, 4], vec![5], vec![6]]);
        for batch in batches {
            let requests: Vec<_> = batch.into_iter().map(|item| item.request).collect();
            let frame = postcard::to_stdvec(&requests).unwrap();
            assert!(frame.len() < MAX_FRAME_BYTES, "{} bytes", frame.len());
        }
    }

    #[test]
    fn small_requests_share_a_batch() {
        let batches = batches((0..256).map(|sequence| command(sequence, 100)));
        assert_eq!(batches.len(), 1);
        assert_eq!(sequences(&batches[0]), (0..256).collect::<Vec<_>>());
    }

    #[test]
    fn oversized_results_are_left_out_of_the_answer() {
        let outcome = || Outcome::Done(Bytes::from(vec![7; MAX_ANSWER_BYTES / 2]));
        let read = || ForwardResponse::Query(Ok(Answer { read_index: 1, outcome: outcome() }));
        let refused = ForwardResponse::Submit(Err(SubmitError::Busy));
        let applied = |index, outcome| ForwardResponse::Submit(Ok((index, outcome)));
        let mut outcomes = [
            applied(1, outcome()),
            read(),
            refused.clone(),
            applied(2, outcome()),
            read(),
            applied(3, Outcome::Done(Bytes::new())),
        ];
        bound_answer(&mut outcomes);
        let left_out = ForwardResponse::Query(Err(QueryError::Busy));
        let expected = [
            applied(1, outcome()),
            read(),
            refused,
            applied(2, Outcome::AlreadyApplied),
            left_out,
            applied(3, Outcome::Done(Bytes::new())),
        ];
        assert!(outcomes == expected);
        assert!(postcard::to_stdvec(outcomes.as_slice()).unwrap().len() < MAX_FRAME_BYTES);
    }
}
