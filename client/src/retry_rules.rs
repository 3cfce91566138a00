//! Which errors are retried, and where; and whether a failed command may have been applied. No I/O.

use std::collections::BTreeMap;
use std::io;
use std::time::Duration;

use protocol::client::operation::OperationError;
use protocol::client::{CommandId, DeclineCode, LeaderHint, QueryError, SubmitError, WatchError};
use protocol::wire::ConnectError;
use protocol::wire::{Endpoint, HelloError, HelloRefusal};
use tarpc::client::RpcError;

use crate::error::{Error, Refusal, Tried};

/// Outcome of a command after one or more attempts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Certainty {
    #[default]
    NotApplied,
    /// The command may have been applied, or may be applied later.
    Unknown,
    Committed {
        index: u64,
    },
}

impl Certainty {
    fn is_committed(self) -> bool {
        matches!(self, Self::Committed { .. })
    }

    /// Combines the outcomes of two attempts of a command.
    fn and(self, other: Self) -> Self {
        match (self, other) {
            // The copy with the lowest index is applied; the others are recognized as duplicates.
            (Self::Committed { index: a }, Self::Committed { index: b }) => {
                Self::Committed { index: a.min(b) }
            }
            (committed @ Self::Committed { .. }, _) | (_, committed @ Self::Committed { .. }) => {
                committed
            }
            (Self::Unknown, _) | (_, Self::Unknown) => Self::Unknown,
            (Self::NotApplied, Self::NotApplied) => Self::NotApplied,
        }
    }
}

/// Where to retry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Next {
    /// Nowhere: every node would refuse the request.
    Stop(Refusal),
    /// At any other node: this one can never serve the request.
    Exclude(Refusal),
    /// At the same node, after a pause.
    Pause,
    /// At another node; first at the leader, if it is known.
    OtherNode(Option<Endpoint>),
}

/// Error of one attempt.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{reason}")]
pub(crate) struct AttemptError {
    pub(crate) certainty: Certainty,
    pub(crate) next: Next,
    /// Description for users.
    pub(crate) reason: String,
    /// Whether the sequence number belongs to another command.
    pub(crate) is_number_reused: bool,
}

impl AttemptError {
    fn not_applied(next: Next, reason: impl Into<String>) -> Self {
        Self {
            certainty: Certainty::NotApplied,
            next,
            reason: reason.into(),
            is_number_reused: false,
        }
    }

    fn unknown(reason: impl Into<String>) -> Self {
        let next = Next::OtherNode(None);
        Self { certainty: Certainty::Unknown, next, reason: reason.into(), is_number_reused: false }
    }

    /// No connection, so nothing was sent. `ours` is the expected cluster id.
    pub(crate) fn not_connected(error: &ConnectError, ours: u128) -> Self {
        let next = match error {
            // Probably the HTTP port, next to the raft port. It does not use this encryption.
            ConnectError::Io { endpoint, source }
                if source.kind() == io::ErrorKind::InvalidData =>
            {
                Next::Exclude(Refusal::HttpPort { endpoint: endpoint.clone() })
            }
            ConnectError::Io { source, .. } if source.kind() == io::ErrorKind::PermissionDenied => {
                Next::Exclude(Refusal::Denied { reason: error.to_string() })
            }
            ConnectError::Io { .. } => Next::OtherNode(None),
            ConnectError::Hello { endpoint, source } => {
                next_after_hello_error(error, endpoint, source, ours)
            }
        };
        Self::not_applied(next, plain_reason(error))
    }

    pub(crate) fn foreign_cluster(at: &Endpoint, ours: u128, theirs: u128) -> Self {
        let refusal = Refusal::ForeignCluster { endpoint: at.clone(), ours, theirs };
        let reason = refusal.to_string();
        Self::not_applied(Next::Exclude(refusal), reason)
    }

    /// No connection, or no hello, within the time limit. Nothing was sent.
    pub(crate) fn connect_timed_out() -> Self {
        Self::not_applied(Next::OtherNode(None), "connection timed out")
    }

    /// The request was sent, but no answer came in time.
    pub(crate) fn timed_out() -> Self {
        Self::unknown("no answer in time")
    }
}

/// Describes a connection error without the endpoint, which the caller prints.
fn plain_reason(error: &ConnectError) -> String {
    match error {
        ConnectError::Io { source, .. } => format!("cannot connect: {source}"),
        ConnectError::Hello { source, .. } => source.to_string(),
    }
}

fn next_after_hello_error(
    error: &ConnectError,
    at: &Endpoint,
    hello: &HelloError,
    ours: u128,
) -> Next {
    match hello {
        HelloError::Refused { refusal, theirs } | HelloError::RefusedByPeer { refusal, theirs } => {
            match refusal {
                HelloRefusal::ForeignCluster => Next::Exclude(Refusal::ForeignCluster {
                    endpoint: at.clone(),
                    ours,
                    theirs: theirs.cluster,
                }),
                HelloRefusal::Version | HelloRefusal::Service => {
                    Next::Exclude(Refusal::WrongService { what: error.to_string() })
                }
                HelloRefusal::Unauthenticated => {
                    Next::Exclude(Refusal::Denied { reason: error.to_string() })
                }
                HelloRefusal::WrongNode | HelloRefusal::StaleBoot | HelloRefusal::Busy => {
                    Next::OtherNode(None)
                }
            }
        }
        HelloError::NotOutrigger([b'H', b'T', b'T', b'P']) => {
            Next::Exclude(Refusal::HttpPort { endpoint: at.clone() })
        }
        HelloError::NotOutrigger(_) => {
            Next::Exclude(Refusal::WrongService { what: error.to_string() })
        }
        HelloError::Io(_)
        | HelloError::Timeout
        | HelloError::Damaged
        | HelloError::RefusedByNewerPeer(_) => Next::OtherNode(None),
    }
}

fn next_node(hint: Option<&LeaderHint>) -> Next {
    Next::OtherNode(hint.and_then(|hint| hint.address.parse().ok()))
}

impl From<SubmitError> for AttemptError {
    fn from(error: SubmitError) -> Self {
        let next = match &error {
            SubmitError::NotLeader { hint } => next_node(hint.as_ref()),
            SubmitError::Busy | SubmitError::Declined { code: DeclineCode::NotStarted, .. } => {
                Next::Pause
            }
            SubmitError::TooLarge { bytes, limit } => {
                Next::Stop(Refusal::TooLarge { bytes: *bytes, limit: *limit })
            }
            SubmitError::SessionExpired { session } => {
                Next::Stop(Refusal::SessionExpired { session: *session })
            }
            SubmitError::OutsideWindow { sequence } => {
                Next::Stop(Refusal::OutsideWindow { sequence: *sequence })
            }
            SubmitError::AlreadyAcknowledged { sequence } => {
                Next::Stop(Refusal::AlreadyAcknowledged { sequence: *sequence })
            }
            SubmitError::CommittedNotApplied { index, reason, is_stuck } => {
                let certainty = Certainty::Committed { index: *index };
                let next = if *is_stuck {
                    Next::Stop(Refusal::Machine(reason.clone().into()))
                } else {
                    Next::Pause
                };
                return Self { certainty, next, reason: reason.clone(), is_number_reused: false };
            }
            SubmitError::Unknown { reason } => return Self::unknown(reason.as_str()),
            SubmitError::Denied(denied) => {
                Next::Stop(Refusal::Denied { reason: denied.to_string() })
            }
            SubmitError::Declined { code: DeclineCode::NotAllowed, reason } => not_allowed(reason),
            SubmitError::Declined { code: DeclineCode::SequenceReused, reason } => {
                let next = Next::Stop(Refusal::Machine(reason.clone().into()));
                return Self {
                    is_number_reused: true,
                    ..Self::not_applied(next, error.to_string())
                };
            }
            SubmitError::Refused { reason } | SubmitError::Declined { reason, .. } => {
                Next::Stop(Refusal::Machine(reason.clone().into()))
            }
        };
        Self::not_applied(next, error.to_string())
    }
}

fn not_allowed(reason: &str) -> Next {
    Next::Stop(Refusal::Denied { reason: reason.to_owned() })
}

impl From<QueryError> for AttemptError {
    fn from(error: QueryError) -> Self {
        let next = match &error {
            QueryError::NotLeader { hint } => next_node(hint.as_ref()),
            QueryError::Busy => Next::Pause,
            QueryError::TooLarge { bytes, limit } => {
                Next::Stop(Refusal::TooLarge { bytes: *bytes, limit: *limit })
            }
            QueryError::Unavailable { reason } | QueryError::NoLeader { reason } => {
                return Self::unknown(reason.as_str());
            }
            QueryError::MachineFails { reason } => {
                let next = Next::Stop(Refusal::Machine(reason.clone().into()));
                return Self { next, ..Self::unknown(reason.as_str()) };
            }
            QueryError::NotAllowed { reason } => not_allowed(reason),
            QueryError::Refused { reason } => Next::Stop(Refusal::Machine(reason.clone().into())),
        };
        Self::not_applied(next, error.to_string())
    }
}

impl From<WatchError> for AttemptError {
    fn from(error: WatchError) -> Self {
        let next = match &error {
            WatchError::Compacted { first } => Next::Stop(Refusal::Compacted { first: *first }),
            WatchError::NotAllowed { reason } => not_allowed(reason),
            WatchError::Unavailable { .. } => Next::OtherNode(None),
        };
        Self::not_applied(next, error.to_string())
    }
}

impl From<OperationError> for AttemptError {
    fn from(error: OperationError) -> Self {
        let next = match &error {
            OperationError::NotLeader { hint } => next_node(hint.as_ref()),
            OperationError::Busy => Next::Pause,
            OperationError::Unknown { reason } => return Self::unknown(reason.as_str()),
            // The target may already have started an election, and may win it.
            OperationError::TransferTimedOut { .. } => return Self::unknown(error.to_string()),
            OperationError::UnknownNode { .. }
            | OperationError::Learner { .. }
            | OperationError::AlreadyLeads { .. }
            | OperationError::NoSuccessor
            | OperationError::Elsewhere { .. }
            | OperationError::Refused { .. }
            | OperationError::CannotLeave { .. }
            | OperationError::NoSnapshot { .. }
            | OperationError::NotQuarantined { .. }
            | OperationError::Denied(_) => Next::Stop(Refusal::Operation(error.clone())),
        };
        Self::not_applied(next, error.to_string())
    }
}

impl From<RpcError> for AttemptError {
    fn from(error: RpcError) -> Self {
        match &error {
            RpcError::Server(refusal) if refusal.kind == io::ErrorKind::WouldBlock => {
                Self::not_applied(Next::Pause, "too many requests on one connection")
            }
            RpcError::DeadlineExceeded => Self::timed_out(),
            // The request may have been sent before the connection broke.
            RpcError::Shutdown | RpcError::Send(_) | RpcError::Channel(_) | RpcError::Server(_) => {
                Self::unknown(format!("connection lost: {error}"))
            }
        }
    }
}

impl From<!> for AttemptError {
    fn from(never: !) -> Self {
        match never {}
    }
}

/// Errors of all attempts of one request.
#[derive(Clone, Debug, Default)]
pub(crate) struct History {
    certainty: Certainty,
    latest: BTreeMap<Endpoint, String>,
    /// Whether the last attempt was refused because the node was busy.
    busy: bool,
    /// As in the last attempt.
    is_number_reused: bool,
}

impl History {
    pub(crate) fn add(&mut self, endpoint: &Endpoint, failure: &AttemptError) {
        let was_committed = self.certainty.is_committed();
        self.certainty = self.certainty.and(failure.certainty);
        self.busy = failure.next == Next::Pause;
        self.is_number_reused = failure.is_number_reused;
        if failure.certainty.is_committed() && !was_committed {
            self.latest.clear();
        }
        // For a committed command, only the reason why it is not applied matters.
        if failure.certainty.is_committed() || !was_committed {
            self.latest.insert(endpoint.clone(), failure.reason.clone());
        }
    }

    /// Records an attempt that was sent but is no longer awaited.
    pub(crate) fn abandon(&mut self, endpoint: &Endpoint) {
        self.certainty = self.certainty.and(Certainty::Unknown);
        self.latest.entry(endpoint.clone()).or_insert_with(|| "no answer yet".to_owned());
    }

    fn tried(self) -> Tried {
        Tried(self.latest.into_iter().collect())
    }
}

/// A request that failed after all its attempts.
#[derive(Clone, Debug)]
pub(crate) struct FailedRequest {
    pub(crate) history: History,
    /// Refusal that a retry would not change; `None` if the deadline was reached.
    pub(crate) refusal: Option<Refusal>,
    pub(crate) waited: Duration,
}

impl FailedRequest {
    /// Accounts for an earlier attempt, perhaps of another process, whose outcome is unknown.
    #[must_use]
    pub(crate) fn after_earlier_attempt(mut self) -> Self {
        // If the number belongs to another command, no attempt of this one was applied.
        if !self.history.is_number_reused {
            self.history.certainty = self.history.certainty.and(Certainty::Unknown);
        }
        self
    }

    /// Returns the error of a command. The error is a refusal only if no attempt can have been
    /// applied.
    pub(crate) fn into_write_error(self, command_id: CommandId) -> Error {
        match self.history.certainty {
            Certainty::NotApplied => self.into_not_applied_error(),
            Certainty::Unknown => {
                Error::Unknown { waited: self.waited, tried: self.history.tried(), command_id }
            }
            Certainty::Committed { index } => {
                Error::CommittedNotApplied { index, tried: self.history.tried(), command_id }
            }
        }
    }

    /// Returns the error of a read. It changes nothing, so a refusal is always final.
    pub(crate) fn into_read_error(self) -> Error {
        if let Some(refusal) = self.refusal {
            return Error::Refused(refusal);
        }
        match self.history.certainty {
            Certainty::NotApplied => self.into_not_applied_error(),
            Certainty::Unknown | Certainty::Committed { .. } => {
                Error::NoAnswer { waited: self.waited, tried: self.history.tried() }
            }
        }
    }

    /// Returns the error of an operation, such as a leadership transfer.
    pub(crate) fn into_operation_error(self) -> Error {
        match self.history.certainty {
            Certainty::NotApplied => self.into_not_applied_error(),
            Certainty::Unknown | Certainty::Committed { .. } => {
                Error::Undecided { tried: self.history.tried() }
            }
        }
    }

    /// Returns the error of a request that was not applied.
    pub(crate) fn into_not_applied_error(self) -> Error {
        let waited = self.waited;
        match self.refusal {
            Some(refusal) => Error::Refused(refusal),
            None if self.history.busy => Error::Refused(Refusal::Busy { waited }),
            None => Error::NoLeader { waited, tried: self.history.tried() },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn endpoint(port: u16) -> Endpoint {
        Endpoint::Tcp(format!("localhost:{port}"))
    }

    fn not_leader(address: &str) -> SubmitError {
        let hint = LeaderHint { node: 7, address: address.to_owned() };
        SubmitError::NotLeader { hint: Some(hint) }
    }

    #[test]
    fn every_submit_error_has_certainty_and_next_step() {
        use Certainty::{Committed, NotApplied, Unknown};
        use SubmitError::{AlreadyAcknowledged, OutsideWindow, SessionExpired, TooLarge};
        let stops = |error, refusal| (error, NotApplied, Next::Stop(refusal));
        for (error, certainty, next) in [
            (SubmitError::NotLeader { hint: None }, NotApplied, Next::OtherNode(None)),
            (not_leader("localhost:9"), NotApplied, Next::OtherNode(Some(endpoint(9)))),
            (not_leader("nonsense"), NotApplied, Next::OtherNode(None)),
            (SubmitError::Busy, NotApplied, Next::Pause),
            (SubmitError::not_started("not connected yet"), NotApplied, Next::Pause),
            stops(TooLarge { bytes: 3, limit: 2 }, Refusal::TooLarge { bytes: 3, limit: 2 }),
            stops(SessionExpired { session: 4 }, Refusal::SessionExpired { session: 4 }),
            stops(OutsideWindow { sequence: 5 }, Refusal::OutsideWindow { sequence: 5 }),
            stops(
                AlreadyAcknowledged { sequence: 6 },
                Refusal::AlreadyAcknowledged { sequence: 6 },
            ),
            (committed(8), Committed { index: 8 }, Next::Pause),
            (SubmitError::Unknown { reason: "lost".to_owned() }, Unknown, Next::OtherNode(None)),
        ] {
            let failure = AttemptError::from(error.clone());
            assert_eq!((failure.certainty, failure.next), (certainty, next), "{error:?}");
        }
    }

    fn committed(index: u64) -> SubmitError {
        SubmitError::CommittedNotApplied { index, reason: "crashed".to_owned(), is_stuck: false }
    }

    #[test]
    fn watch_of_compacted_entries_is_not_retried() {
        let failure = AttemptError::from(WatchError::Compacted { first: 9 });
        assert_eq!(failure.next, Next::Stop(Refusal::Compacted { first: 9 }));
        let failure = AttemptError::from(WatchError::Unavailable { reason: String::new() });
        assert_eq!(failure.next, Next::OtherNode(None));
    }

    #[test]
    fn broken_connection_leaves_the_outcome_unknown() {
        assert_eq!(AttemptError::from(RpcError::Shutdown).certainty, Certainty::Unknown);
        assert_eq!(AttemptError::from(RpcError::DeadlineExceeded).certainty, Certainty::Unknown);
        let throttled = tarpc::ServerError::new(io::ErrorKind::WouldBlock, String::new());
        let failure = AttemptError::from(RpcError::Server(throttled));
        assert_eq!((failure.certainty, failure.next), (Certainty::NotApplied, Next::Pause));
    }

    fn failed(attempts: &[AttemptError], refusal: Option<Refusal>) -> FailedRequest {
        let mut history = History::default();
        for failure in attempts {
            history.add(&endpoint(1), failure);
        }
        FailedRequest { history, refusal, waited: Duration::from_secs(1) }
    }

    #[test]
    fn command_is_refused_only_if_surely_not_applied() {
        let command_id = CommandId { session: 1, sequence: 1 };
        let expired = Refusal::SessionExpired { session: 1 };
        let unknown = AttemptError::unknown("lost");
        let refused = AttemptError::from(SubmitError::SessionExpired { session: 1 });
        let [committed, later] = [8, 9].map(|index| AttemptError::from(committed(index)));
        let no_leader = AttemptError::from(SubmitError::NotLeader { hint: None });
        let busy = AttemptError::from(SubmitError::Busy);
        let end = |attempts: &[&AttemptError], refusal: Option<&Refusal>| {
            let attempts: Vec<_> = attempts.iter().copied().cloned().collect();
            failed(&attempts, refusal.cloned()).into_write_error(command_id)
        };
        assert_eq!(end(&[&refused], Some(&expired)), Error::Refused(expired.clone()));
        assert!(matches!(end(&[&unknown, &refused], Some(&expired)), Error::Unknown { .. }));
        assert!(
            end(&[&unknown, &refused], Some(&expired))
                .to_string()
                .contains("no repetition can tell")
        );
        assert!(matches!(end(&[&unknown, &no_leader], None), Error::Unknown { .. }));
        let error = end(&[&unknown, &later, &committed, &unknown, &no_leader], None);
        assert!(matches!(error, Error::CommittedNotApplied { index: 8, .. }), "{error}");
        assert!(error.to_string().contains(": crashed)"), "why it is not applied: {error}");
        assert!(matches!(end(&[&busy, &no_leader], None), Error::NoLeader { .. }));
        assert!(matches!(end(&[&no_leader, &busy], None), Error::Refused(Refusal::Busy { .. })));
        assert!(matches!(end(&[], None), Error::NoLeader { .. }));
    }

    #[test]
    fn unanswered_read_differs_from_missing_leader() {
        let lost = AttemptError::from(QueryError::Unavailable { reason: "lost".to_owned() });
        let no_leader = AttemptError::from(QueryError::NotLeader { hint: None });
        assert!(matches!(failed(&[lost], None).into_read_error(), Error::NoAnswer { .. }));
        assert!(matches!(failed(&[no_leader], None).into_read_error(), Error::NoLeader { .. }));
    }
}
