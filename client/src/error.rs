//! Errors of requests. Every error of a write says whether the command may have been applied.

use std::fmt;
use std::time::Duration;

use bytes::Bytes;
use protocol::client::CommandId;
use protocol::client::operation::OperationError;
use protocol::wire::Endpoint;

/// Why a request has no result.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// Not applied: every attempt was refused.
    #[error("refused: {0}")]
    Refused(#[from] Refusal),
    /// Not applied: no leader was found in time.
    #[error(
        "no leader found within {} ms ({tried}); nothing was applied. Check that a majority of the \
         nodes is running and that the endpoints are correct. If a majority is lost for good, see --load in \
         `outrigger node --help`",
        waited.as_millis()
    )]
    NoLeader {
        /// How long the client tried.
        waited: Duration,
        /// Last error of each endpoint.
        tried: Tried,
    },
    /// The command may have been applied, or may be applied later. It is safe to retry with the
    /// same command id.
    #[error(
        "unknown whether the command was applied: no conclusive answer within {} ms ({tried}). {}",
        waited.as_millis(), how_to_find_out(tried, *command_id)
    )]
    Unknown {
        /// How long the client tried.
        waited: Duration,
        /// Last error of each endpoint.
        tried: Tried,
        /// Identifies the command, for a safe retry.
        command_id: CommandId,
    },
    /// Committed, but the leader's state machine does not answer. The command is applied when it
    /// works again, unless an operator skips it.
    #[error(
        "committed, but not yet applied ({tried}). The state machine applies the command when it works \
         again, unless an operator skips it: do not send it as a new command. {}",
        how_to_retry(*command_id)
    )]
    CommittedNotApplied {
        /// Index in the log. An earlier attempt without an answer may have a lower index.
        index: u64,
        /// Last error of each endpoint.
        tried: Tried,
        /// Identifies the command, for a safe retry.
        command_id: CommandId,
    },
    /// The answer does not have the expected format: the cluster probably runs another state
    /// machine. A command was applied nevertheless.
    #[error("unexpected answer from the state machine: {what}")]
    UnexpectedAnswer {
        /// The answer, or why it is not valid.
        what: String,
    },
    /// An operation, such as a leadership transfer, may have happened or may still happen. It is
    /// not retried.
    #[error("the outcome is unknown ({tried}); check the status of the nodes before you try again")]
    Undecided {
        /// Last error of each endpoint.
        tried: Tried,
    },
    /// A read got no answer in time.
    #[error(
        "no answer within {} ms ({tried}); a read changes nothing, so it is safe to retry",
        waited.as_millis()
    )]
    NoAnswer {
        /// How long the client tried.
        waited: Duration,
        /// Last error of each endpoint.
        tried: Tried,
    },
}

/// Why a request was refused. Nothing was applied. A retry is refused again, except after
/// [`Refusal::Busy`] and [`Refusal::WindowFull`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// The state machine refused the command. Contains its error text.
    #[error("{}", String::from_utf8_lossy(_0))]
    Machine(Bytes),
    /// An operation, such as a leadership transfer, is not possible or did not succeed.
    #[error("{0}")]
    Operation(OperationError),
    /// The command or query exceeds the size limit of all nodes.
    #[error(
        "{bytes} bytes are more than the limit of {limit} bytes; split the value, or store it \
         elsewhere"
    )]
    TooLarge {
        /// Size of the request.
        bytes: u64,
        /// Maximum size.
        limit: u64,
    },
    /// The cluster had too many commands in progress during the whole timeout.
    #[error(
        "the cluster was busy for {} ms; try again later, or send fewer commands at a time",
        waited.as_millis()
    )]
    Busy {
        /// How long the client tried.
        waited: Duration,
    },
    /// The session of this client had too many commands in progress during the whole timeout.
    #[error("too many commands of this client are in progress; wait for some of them")]
    WindowFull,
    /// The session given by the caller is unknown or expired.
    #[error("session {session:016x} is unknown or expired; use a new session")]
    SessionExpired {
        /// Session id.
        session: u64,
    },
    /// The sequence number given by the caller does not fit the session.
    #[error(
        "sequence number {sequence} is outside the window of its session; use the next free number"
    )]
    OutsideWindow {
        /// Sequence number.
        sequence: u64,
    },
    /// A later command of the session acknowledged the answer to this sequence number.
    #[error(
        "sequence number {sequence} was already acknowledged by a later command; use the next free \
         number"
    )]
    AlreadyAcknowledged {
        /// Sequence number.
        sequence: u64,
    },
    /// The node has deleted these log entries after a snapshot. Another node may still have them.
    #[error("compacted: the log begins at index {first}; continue there, or read the state first")]
    Compacted {
        /// First index of the log.
        first: u64,
    },
    /// The node belongs to another cluster.
    #[error(
        "{endpoint} belongs to cluster {theirs:032x}, not to cluster {ours:032x}; check the \
         endpoints, or the expected cluster id if the cluster was created again"
    )]
    ForeignCluster {
        /// Endpoint of the node.
        endpoint: Endpoint,
        /// Expected cluster id.
        ours: u128,
        /// Cluster id of the node.
        theirs: u128,
    },
    /// The endpoint is an HTTP port.
    #[error("{endpoint} is an HTTP port; use the raft port of the node{}", next_port(endpoint))]
    HttpPort {
        /// The endpoint.
        endpoint: Endpoint,
    },
    /// The client does not have the necessary rights.
    #[error("{reason}")]
    Denied {
        /// The missing right.
        reason: String,
    },
    /// The log filter is not valid.
    #[error("{reason}")]
    LogFilter {
        /// Cause.
        reason: String,
    },
    /// The endpoint is not a raft process, or its version is incompatible.
    #[error(
        "{what}; check that this is the raft port of a node, and that the versions of client and \
         node fit"
    )]
    WrongService {
        /// The endpoint, and the cause.
        what: String,
    },
}

/// Last error of each endpoint that was tried, in the order of the endpoints.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Tried(pub Vec<(Endpoint, String)>);

impl fmt::Display for Tried {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.0.is_empty() {
            return f.write_str("no details");
        }
        for (at, (endpoint, error)) in self.0.iter().enumerate() {
            let separator = if at == 0 { "" } else { "; " };
            write!(f, "{separator}{endpoint}: {error}")?;
        }
        Ok(())
    }
}

/// Returns the default raft port of a node: its HTTP port + 1, or 6004 beside the port of etcd.
fn next_port(http: &Endpoint) -> String {
    let Endpoint::Tcp(address) = http else { return String::new() };
    let next = address.rsplit_once(':').and_then(|(host, port)| {
        let port = if port == "2379" { 6004 } else { port.parse::<u16>().ok()?.checked_add(1)? };
        Some(format!(", by default {host}:{port}"))
    });
    next.unwrap_or_default()
}

fn how_to_find_out(tried: &Tried, command_id: CommandId) -> String {
    let expired = protocol::client::SubmitError::SessionExpired { session: command_id.session };
    if tried.to_string().contains(&expired.to_string()) {
        "Its session has expired, so no repetition can tell. Read the data to see whether it was applied".to_owned()
    } else {
        how_to_retry(command_id)
    }
}

fn how_to_retry(command_id: CommandId) -> String {
    format!(
        "To retry safely, send it again with session {:016x} and sequence number {}",
        command_id.session, command_id.sequence
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn error_messages_name_cause_place_and_remedy() {
        let endpoint: Endpoint = "127.0.0.1:6004".parse().unwrap();
        let tried = Tried(vec![(endpoint.clone(), "connection refused".to_owned())]);
        let waited = Duration::from_millis(250);
        let command_id = CommandId { session: 0xab, sequence: 7 };
        let foreign = Refusal::ForeignCluster { endpoint, ours: 0x1, theirs: 0x2 };
        let http = Refusal::HttpPort { endpoint: "127.0.0.1:6003".parse().unwrap() };
        let etcd = Refusal::HttpPort { endpoint: "127.0.0.1:2379".parse().unwrap() };
        for (error, parts) in [
            (etcd.into(), &["by default 127.0.0.1:6004"][..]),
            (http.into(), &["127.0.0.1:6003 is an HTTP port", "by default 127.0.0.1:6004"][..]),
            (Error::from(foreign), &["127.0.0.1:6004", "0001", "0002", "check the endpoints"][..]),
            (
                Error::NoLeader { waited, tried: tried.clone() },
                &["250 ms", "127.0.0.1:6004: connection refused", "nothing was applied"],
            ),
            (
                Error::Unknown { waited, tried: tried.clone(), command_id },
                &["unknown", "session 00000000000000ab and sequence number 7"],
            ),
            (
                Error::CommittedNotApplied { index: 9, tried, command_id },
                &["connection refused", "do not send it as a new command", "sequence number 7"],
            ),
            (
                Refusal::TooLarge { bytes: 20, limit: 10 }.into(),
                &["refused", "20 bytes", "limit of 10 bytes"],
            ),
        ] {
            let text = error.to_string();
            for part in parts {
                assert!(text.contains(part), "{part:?} is missing in: {text}");
            }
        }
    }
}
