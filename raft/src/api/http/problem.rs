//! Errors as problem documents (RFC 9457). Each contains the reason, the outcome of the command,
//! and what to do.

use axum::http::header::{CACHE_CONTROL, CONTENT_TYPE, RETRY_AFTER, WWW_AUTHENTICATE};
use axum::http::{HeaderValue, StatusCode};
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use protocol::client::{DeclineCode, QueryError, SubmitError};
use protocol::kv::json::with_bytes;
use protocol::tables::UNKNOWN_NAME;
use protocol::tables::rejection::Rejection;
use serde::Serialize;
use serde_json::{Value, json};

use super::headers::{INDEX, LEADER};
use crate::api::identity::Barred;

macro_rules! kinds {
    ($($kind:ident = $status:literal $outcome:ident $name:literal $title:literal;)*) => {
        /// Kinds of errors. Each has its own type and title.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub(super) enum Kind { $($kind),* }

        impl Kind {
            fn describe(self) -> (u16, &'static str, &'static str, Outcome) {
                match self { $(Self::$kind => ($status, $name, $title, Outcome::$outcome)),* }
            }
        }
    };
}

// The status, the usual outcome of the command, the last part of the type, and the title.
//
// The outcome is `Unknown` if this or an earlier attempt may have been applied, or if an operator can
// still skip the command. No status is 2xx, because HTTP libraries take each of those for a success.
kinds! {
    MachineFails = 424 Unknown "machine-fails" "A command breaks the state machine each time";
    BadRequest = 400 Refused "bad-request" "The request is invalid";
    CrossOrigin = 403 Refused "cross-origin" "The request came from a web page of another site";
    Denied = 401 Refused "denied" "The client needs a valid token";
    RoleTooLow = 403 Refused "role-too-low" "The role of the token does not allow the request";
    NotAllowed = 403 Refused "not-allowed" "The request is beyond the limits of the client";
    NoSuchKey = 404 Refused "no-such-key" "The key does not exist";
    NoSuchEntry = 404 Refused "no-such-entry" "The log has no such entry yet";
    Compacted = 410 Refused "compacted" "This node has deleted the entry after a snapshot";
    NoSuchRoute = 404 Refused "no-such-route" "The route does not exist";
    MethodNotAllowed = 405 Refused "method-not-allowed" "This route does not support this method";
    BodyTimeout = 408 Refused "body-timeout" "The body did not arrive in time";
    ResultNotKept = 409 Unknown "result-not-kept" "The command was processed before, and its result is no longer kept";
    PreconditionFailed = 412 Refused "precondition-failed" "A condition failed, and nothing was changed";
    OutsideWindow = 409 Refused "outside-window" "The sequence number is outside of the session's window";
    AlreadyAcknowledged = 409 Unknown "already-acknowledged" "The client has acknowledged this sequence number before";
    SequenceReused = 409 Refused "sequence-reused" "The sequence number belongs to another command";
    Replaced = 409 Refused "replaced" "A restore has replaced this cluster";
    SessionExpired = 410 Unknown "session-expired" "The session is unknown or expired";
    TooLarge = 413 Refused "too-large" "The body is too large";
    NotTheLeader = 421 Refused "not-the-leader" "This node is not the leader";
    RefusedByMachine = 422 Refused "refused-by-machine" "The state machine refused the request";
    ForeignMachine = 502 Refused "foreign-machine" "The state machine is not the key-value store";
    NoLeader = 503 Refused "no-leader" "No leader can be reached";
    Busy = 503 Refused "busy" "Too many requests are in progress";
    Paused = 503 Refused "paused" "The command is paused";
    OverQuota = 507 Refused "no-room" "The quota is reached, or the disks are full";
    NotResponding = 503 Refused "not-responding" "This node does not answer";
    CommittedNotApplied = 504 Committed "committed-not-applied" "Committed, but not applied yet";
    Unknown = 504 Unknown "unknown" "The command may have been applied";
    Unavailable = 504 Refused "unavailable" "The read was not answered in time";
}

impl Kind {
    /// Returns whether the same request may succeed a little later.
    fn is_temporary(self) -> bool {
        matches!(self, Self::NoLeader | Self::Busy | Self::NotResponding)
    }

    /// Returns whether only this attempt failed, before the command reached the log.
    fn is_attempt_only(self) -> bool {
        self.is_temporary()
            || matches!(self, Self::NotTheLeader | Self::BodyTimeout | Self::OverQuota)
    }
}

/// Outcome of the command, as far as this node knows it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Outcome {
    Applied,
    Refused,
    Committed,
    Unknown,
}

/// An error for a client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Problem {
    kind: Kind,
    detail: String,
    /// The result of a command or query that the state machine has refused.
    refused: Option<Bytes>,
    /// A read of a known age says why the copy of this node has not answered. That must stay.
    explains_copy: bool,
    outcome: Outcome,
    index: Option<u64>,
    leader: Option<String>,
    /// Members that only this kind of error has.
    members: Value,
}

impl Problem {
    pub(super) fn is(&self, kind: Kind) -> bool {
        self.kind == kind
    }

    pub(super) fn new(kind: Kind, detail: impl Into<String>) -> Self {
        let (.., outcome) = kind.describe();
        let (detail, members) = (detail.into(), json!({}));
        Self {
            kind,
            detail,
            refused: None,
            explains_copy: false,
            outcome,
            index: None,
            leader: None,
            members,
        }
    }

    pub(super) fn bad_request(detail: impl Into<String>) -> Self {
        Self::new(Kind::BadRequest, detail)
    }

    /// Sets the outcome to `applied`.
    pub(super) fn already_applied(self) -> Self {
        Self { outcome: Outcome::Applied, ..self }
    }

    /// For a command with a session and a sequence number. If only this attempt failed, an earlier
    /// attempt may still have been applied.
    pub(super) fn after_earlier_attempts(self) -> Self {
        if !self.kind.is_attempt_only() {
            return self;
        }
        let detail = format!(
            "{}; this attempt was not applied, an earlier attempt may have been",
            self.detail
        );
        Self { detail, outcome: Outcome::Unknown, ..self }
    }

    /// For a command that may still fail when it is applied. The outcome is then `unknown`, not
    /// `committed`.
    pub(super) fn may_still_fail(self) -> Self {
        if self.kind != Kind::CommittedNotApplied {
            return self;
        }
        let detail = format!(
            "{}; it may still change nothing, if a condition fails or the state machine refuses it",
            self.detail
        );
        Self { detail, outcome: Outcome::Unknown, ..self }
    }

    /// Returns whether a missing leader or majority can be the cause.
    pub(super) fn may_lack_a_leader(&self) -> bool {
        matches!(self.kind, Kind::NoLeader | Kind::Unknown | Kind::Unavailable)
    }

    /// Adds why this node cannot commit, if it knows, and the next step.
    pub(super) fn with_cause(self, failure: Option<String>) -> Self {
        let is_replaced = self.kind == Kind::NoLeader && !self.explains_copy;
        let cause = match (is_replaced, failure) {
            (true, Some(failure)) => failure,
            (true, None) => "this node reaches no leader".to_owned(),
            (false, Some(failure)) => format!("{}; {failure}", self.detail),
            (false, None) => return self,
        };
        let detail = format!(
            "{cause}. If this lasts, start or reconnect the nodes that `outrigger status --all` \
             shows as missing"
        );
        Self { detail, ..self }
    }

    /// Adds the log index of the command, or the index up to which a read saw the log.
    pub(super) fn at(self, index: u64) -> Self {
        Self { index: Some(index), ..self }
    }

    /// Unpacks the refusal of a program with tables. Its kind becomes the member `error`.
    pub(super) fn with_refusal(self) -> Self {
        if self.kind != Kind::RefusedByMachine {
            return self;
        }
        let refusal = match self.refused.as_deref().and_then(Rejection::decode) {
            Some(Rejection::Refused(refusal)) => refusal,
            Some(Rejection::NoRoom(_)) => return Self { kind: Kind::OverQuota, ..self },
            Some(Rejection::Paused(_)) => return Self { kind: Kind::Paused, ..self },
            // Not the program has refused it: it has failed, or the cluster has skipped it.
            Some(Rejection::Failed(_)) | None => return self.with("error", "CommandFailed"),
        };
        let kind = if refusal.error == UNKNOWN_NAME { Kind::NoSuchRoute } else { self.kind };
        let problem = Self { kind, detail: refusal.detail, ..self }.with("error", refusal.error);
        match refusal.attributes.and_then(|text| serde_json::from_str::<Value>(&text).ok()) {
            Some(attributes) => problem.with("attributes", attributes),
            None => problem,
        }
    }

    /// Adds the URL of the leader.
    pub(super) fn with_leader(self, url: String) -> Self {
        Self { leader: Some(url), ..self }
    }

    /// Adds a member to the document.
    pub(super) fn with(mut self, name: &str, value: impl Into<Value>) -> Self {
        self.members[name] = value.into();
        self
    }

    /// Adds a key or a value, as text or in hexadecimal.
    pub(super) fn with_bytes(self, name: &str, bytes: Option<&[u8]>) -> Self {
        Self { members: with_bytes(self.members, name, bytes), ..self }
    }

    /// Returns the body of its response.
    pub(super) fn document(&self) -> Value {
        let (status, name, title, _) = self.kind.describe();
        let mut document = self.members.clone();
        document["type"] = json!(format!("urn:outrigger:problem:{name}"));
        document["title"] = json!(title);
        document["status"] = json!(status);
        document["detail"] = json!(self.detail);
        document["outcome"] = json!(self.outcome);
        if let Some(index) = self.index {
            document["index"] = json!(index);
        }
        if let Some(leader) = &self.leader {
            document["leader"] = json!(leader);
        }
        document
    }

    #[cfg(test)]
    pub(super) fn detail(&self) -> &str {
        &self.detail
    }
}

impl From<Barred> for Problem {
    fn from(barred: Barred) -> Self {
        let kind = match barred {
            Barred::Revoked | Barred::Ended | Barred::Changed => Kind::Denied,
            Barred::Beyond(..) => Kind::NotAllowed,
            Barred::Monitor => Kind::RoleTooLow,
            Barred::Unconfirmed => Kind::NoLeader,
        };
        Self::new(kind, barred.to_string())
    }
}

impl IntoResponse for Problem {
    fn into_response(self) -> Response {
        let (status, document) = (self.kind.describe().0, self.document());
        let mut response = format!("{document}\n").into_response();
        *response.status_mut() = StatusCode::from_u16(status).expect("the table has valid numbers");
        let headers = response.headers_mut();
        headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/problem+json"));
        headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
        if let Some(index) = self.index {
            headers.insert(INDEX, index.into());
        }
        if self.kind == Kind::Denied {
            headers.insert(WWW_AUTHENTICATE, HeaderValue::from_static("Bearer"));
        }
        if self.kind.is_temporary() || self.kind == Kind::Paused {
            headers.insert(RETRY_AFTER, HeaderValue::from_static("1"));
        }
        // An address that is not valid in a header is only in the document.
        if let Some(Ok(leader)) = self.leader.map(HeaderValue::try_from) {
            headers.insert(LEADER, leader);
        }
        response
    }
}

/// Returns the problem for a command whose result is lost. That result may have been a refusal.
pub(super) fn result_not_kept(index: u64) -> Problem {
    let detail = "the command has run, but its result is no longer kept. Read the data to see \
                  what it has changed; repeating the command does not help";
    Problem { outcome: Outcome::Committed, ..Problem::new(Kind::ResultNotKept, detail).at(index) }
}

/// Returns the problem for a command that the state machine refused. It changed nothing.
pub(super) fn refused_by_machine(index: u64, reason: &[u8]) -> Problem {
    let problem = Problem::new(Kind::RefusedByMachine, String::from_utf8_lossy(reason));
    Problem { refused: Some(Bytes::copy_from_slice(reason)), ..problem.at(index) }
}

/// Returns the problem for a failed command. `forward`: whether this node was allowed to forward
/// it.
pub(super) fn submit_problem(error: &SubmitError, forward: bool) -> Problem {
    let kind = match error {
        SubmitError::NotLeader { .. } if forward => Kind::NoLeader,
        SubmitError::NotLeader { .. } => Kind::NotTheLeader,
        SubmitError::Busy => Kind::Busy,
        SubmitError::TooLarge { .. } => Kind::TooLarge,
        SubmitError::SessionExpired { .. } => Kind::SessionExpired,
        SubmitError::OutsideWindow { .. } => Kind::OutsideWindow,
        SubmitError::AlreadyAcknowledged { .. } => Kind::AlreadyAcknowledged,
        SubmitError::CommittedNotApplied { is_stuck: true, .. } => Kind::MachineFails,
        SubmitError::CommittedNotApplied { .. } => Kind::CommittedNotApplied,
        SubmitError::Unknown { .. } => Kind::Unknown,
        SubmitError::Declined { code, reason } => match code {
            // The packages of 0.1.22 know these two by the first word of the detail.
            DeclineCode::Replaced => return Problem::new(Kind::Replaced, reason.clone()),
            DeclineCode::Paused => return Problem::new(Kind::Paused, reason.clone()),
            DeclineCode::SequenceReused => Kind::SequenceReused,
            DeclineCode::NoRoom => Kind::OverQuota,
            DeclineCode::NotStarted => Kind::NotResponding,
            DeclineCode::NotAllowed => Kind::NotAllowed,
        },
        SubmitError::Refused { .. } => Kind::RefusedByMachine,
        SubmitError::Denied(_) => Kind::RoleTooLow,
    };
    let problem = Problem::new(kind, error.to_string());
    if let SubmitError::CommittedNotApplied { index, .. } = error {
        problem.at(*index)
    } else {
        problem
    }
}

/// Returns the problem for a failed read. `forward`: whether this node was allowed to forward it.
pub(super) fn query_problem(error: &QueryError, forward: bool) -> Problem {
    let kind = match error {
        QueryError::NotLeader { .. } if forward => Kind::NoLeader,
        QueryError::NotLeader { .. } => Kind::NotTheLeader,
        QueryError::Busy => Kind::Busy,
        QueryError::TooLarge { .. } => Kind::TooLarge,
        QueryError::NoLeader { .. } => Kind::NoLeader,
        QueryError::Unavailable { .. } => Kind::Unavailable,
        QueryError::MachineFails { .. } => Kind::MachineFails,
        QueryError::NotAllowed { .. } => Kind::NotAllowed,
        QueryError::Refused { .. } => Kind::RefusedByMachine,
    };
    let explains_copy = matches!(error, QueryError::NoLeader { .. });
    Problem { explains_copy, ..Problem::new(kind, error.to_string()) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::recorded::sentence;

    fn as_received<E: Serialize + serde::de::DeserializeOwned>(sent: &E) -> E {
        postcard::from_bytes(&postcard::to_vec(sent).unwrap()).unwrap()
    }

    #[test]
    fn recorded_refusals_have_problems_of_their_own() {
        for (name, kind) in [
            ("refusal/no-room", Kind::OverQuota),
            ("refusal/sequence-reused", Kind::SequenceReused),
            ("refusal/not-started", Kind::NotResponding),
        ] {
            let error = as_received(&SubmitError::Refused { reason: sentence(name).to_owned() });
            assert_eq!(submit_problem(&error, true).kind, kind);
        }
        let of_tables =
            refused_by_machine(7, sentence("refusal/no-room").as_bytes()).with_refusal();
        assert_eq!((of_tables.kind, of_tables.members), (Kind::OverQuota, json!({})));
        let reason = sentence("refusal/no-leader");
        let problem = query_problem(
            &as_received(&QueryError::Unavailable { reason: reason.to_owned() }),
            true,
        );
        assert_eq!(problem.kind, Kind::NoLeader);
        assert!(problem.with_cause(None).detail.ends_with(reason), "it keeps the age of the copy");
    }
}
