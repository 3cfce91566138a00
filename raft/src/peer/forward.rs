//! Forwards requests in batches to the leader, or to the node that an operation names. A request is
//! forwarded only once.

use std::time::{Duration, Instant};

use protocol::client::operation::{OperationError, OperationOutcome};
use protocol::client::{Answer, LeaderHint, Outcome, QueryError, SubmitError, Submitted};
use protocol::kv::command::MAX_ANSWER_BYTES as MAX_RESULT_BYTES;
use tokio::sync::oneshot;

use crate::deadline;
use crate::peer::peer_contract::{
    Answers, Forward, ForwardResponse, LeaveAnswer, PeerServiceClient,
};

/// Maximum number of requests in a batch.
pub(crate) const BATCH_ITEMS: usize = 256;
/// When a batch has this many bytes, the next request starts a new batch. The last request of a
/// batch can exceed this limit. The batch still fits into a frame.
const BATCH_BYTES: usize = 1024 * 1024;
/// Maximum size of the results in one answer, so that the answer fits into a frame.
const MAX_ANSWER_BYTES: usize = 6 * 1024 * 1024;

/// Outcome of a forwarded operation.
pub type OperateResult = Result<OperationOutcome, OperationError>;
/// The leader's answer to a node that asks to leave.
pub type LeaveResult = Result<LeaveAnswer, OperationError>;

/// The answer of the other node, or why there is none.
pub type Forwarded = Result<ForwardResponse, Failure>;

/// What can happen to any request on its way. Each error type of clients has a variant for it.
#[derive(Clone, Debug)]
pub enum Failure {
    /// The request has reached no leader. Nothing was changed.
    NotLeader(Option<LeaderHint>),
    /// Why the answer is missing. The request may have been executed.
    Lost(String),
}

impl Failure {
    pub(crate) fn lost(reason: &str) -> Self {
        Self::Lost(reason.to_owned())
    }

    pub(crate) fn invalid_answer() -> Self {
        Self::lost("the other node sent an invalid answer")
    }
}

impl From<Failure> for SubmitError {
    fn from(failure: Failure) -> Self {
        match failure {
            Failure::NotLeader(hint) => Self::NotLeader { hint },
            Failure::Lost(reason) => Self::Unknown { reason },
        }
    }
}

impl From<Failure> for QueryError {
    fn from(failure: Failure) -> Self {
        match failure {
            Failure::NotLeader(hint) => Self::NotLeader { hint },
            Failure::Lost(reason) => Self::Unavailable { reason },
        }
    }
}

impl From<Failure> for OperationError {
    fn from(failure: Failure) -> Self {
        match failure {
            Failure::NotLeader(hint) => Self::NotLeader { hint },
            Failure::Lost(reason) => Self::Unknown { reason },
        }
    }
}

/// A request to forward, and the caller that waits for the answer.
#[derive(Debug)]
pub struct ForwardItem {
    request: Forward,
    /// Deadline of the answer.
    due: Instant,
    caller: oneshot::Sender<Forwarded>,
}

impl ForwardItem {
    /// Returns the item, and its future answer.
    pub fn new(request: Forward, due: Instant) -> (Self, impl Future<Output = Forwarded>) {
        let (caller, answer) = oneshot::channel();
        let ended = |_gone| Failure::lost("the connection to the other node ended");
        (Self { request, due, caller }, async move { answer.await.map_err(ended)? })
    }

    /// Returns whether the caller no longer waits.
    pub(crate) fn is_abandoned(&self) -> bool {
        self.caller.is_closed()
    }

    /// Answers the caller without sending the request.
    pub fn answer(self, answer: Forwarded) {
        drop(self.caller.send(answer));
    }

    fn weight_bytes(&self) -> usize {
        match &self.request {
            Forward::Submit(request) => request.command.len(),
            Forward::Query(request) => request.query.len(),
            Forward::OpenSession { .. }
            | Forward::ChangeSession(_)
            | Forward::Operate(_)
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

/// Returns whether a further result may not fit into an answer with results of this size.
pub(crate) fn is_full(answer_bytes: usize) -> bool {
    answer_bytes + MAX_RESULT_BYTES > MAX_ANSWER_BYTES
}

/// Returns the size of the result in a response.
pub(crate) fn result_bytes(response: &ForwardResponse) -> usize {
    let (ForwardResponse::Submit(Ok(Submitted { outcome, .. }))
    | ForwardResponse::Query(Ok(Answer { outcome, .. }))) = response
    else {
        return 0;
    };
    if let Outcome::Done(result) | Outcome::Refused(result) = outcome { result.len() } else { 0 }
}

/// Removes results that do not fit into one answer. For a command, the client then learns only that
/// it was applied. A read fails with `Busy`.
pub(crate) fn bound_answer<'a>(responses: impl IntoIterator<Item = &'a mut ForwardResponse>) {
    let mut room_bytes = MAX_ANSWER_BYTES;
    let mut fits = |outcome: &Outcome| {
        let (Outcome::Done(result) | Outcome::Refused(result)) = outcome else { return true };
        let Some(left_bytes) = room_bytes.checked_sub(result.len()) else { return false };
        room_bytes = left_bytes;
        true
    };
    for response in responses {
        if let ForwardResponse::Submit(Ok(Submitted { outcome, .. })) = response
            && !fits(outcome)
        {
            *outcome = Outcome::AlreadyApplied;
        } else if let ForwardResponse::Query(Ok(Answer { outcome, .. })) = response
            && !fits(outcome)
        {
            *response = ForwardResponse::Query(Err(QueryError::Busy));
        }
    }
}

/// Sends a batch, and gives each answer to its caller as it arrives.
pub(crate) async fn send_batch(client: PeerServiceClient, batch: Vec<ForwardItem>) {
    let now = Instant::now();
    let timeout = batch.iter().map(|item| item.due.saturating_duration_since(now)).max();
    let split = |ForwardItem { request, due, caller }| {
        let remaining_ms = due.saturating_duration_since(now).as_millis();
        ((request, u32::try_from(remaining_ms).unwrap_or(u32::MAX)), Some(caller))
    };
    let (requests, mut callers): (Vec<_>, Vec<_>) = batch.into_iter().map(split).unzip();
    // Slightly longer than the leader waits, so that the leader's own time-out error arrives.
    let context = deadline(timeout.unwrap_or_default() + Duration::from_secs(1));
    let mut answers = client.forward(context, requests).await;
    let failure = loop {
        let Answers { outcomes, rest } = match answers {
            Ok(answers) => answers,
            Err(error) => {
                break Failure::Lost(format!("connection to the other node failed: {error}"));
            }
        };
        // Empty answers would be requested again forever.
        let rest = rest.filter(|_| !outcomes.is_empty());
        for (place, outcome) in outcomes {
            if let Some(caller) = callers.get_mut(place).and_then(Option::take) {
                drop(caller.send(Ok(outcome)));
            }
        }
        let Some(ticket) = rest else { break Failure::invalid_answer() };
        answers = client.forward_rest(context, ticket).await;
    };
    for caller in callers.into_iter().flatten() {
        drop(caller.send(Err(failure.clone())));
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use protocol::client::{MAX_COMMAND_BYTES, Submit};
    use protocol::wire::MAX_FRAME_BYTES;

    use super::*;

    fn command(sequence: u64, bytes: usize) -> ForwardItem {
        let command = Bytes::from(vec![7; bytes]);
        let request =
            Submit { session: 0, sequence, acked_below: 0, command, forward: true, for_kv: false };
        ForwardItem::new(Forward::Submit(request), Instant::now()).0
    }

    fn sequences(batch: &[ForwardItem]) -> Vec<u64> {
        let sequence = |item: &ForwardItem| {
            let Forward::Submit(request) = &item.request else { panic!("not a command") };
            request.sequence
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
            let frame = postcard::to_vec(&requests).unwrap();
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
        let applied = |index, outcome| ForwardResponse::Submit(Ok(Submitted { index, outcome }));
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
        assert!(postcard::to_vec(outcomes.as_slice()).unwrap().len() < MAX_FRAME_BYTES);
    }
}
