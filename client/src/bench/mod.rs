//! Load generator: throughput, latencies and errors of many clients, for each second.
//!
//! The load is a *closed loop*: each client waits for its answer before it sends the next request.
//! So a pause of the system shows as one slow request for each client. The numbers of each second
//! show how long the pause was. With [a rate](run_at), the loop is *open*: requests come when they
//! are due, however the system answers.
//!
//! The load goes to a [`Target`], so the same code measures other systems, too.
//!
//! The generator shares the machine with the system under test, so it must be cheap: one thread,
//! keys and values generated beforehand, one histogram for all clients.

mod cluster;
mod data;
mod load;
mod report;
mod tally;
mod workload;

pub use cluster::{Cluster, ClusterClient};
pub use data::Data;
pub use load::{run, run_at};
pub use report::{Latency, Report, Second};
pub use workload::Workload;

/// One client of the system under load. It sends one request at a time.
pub trait Target: Send + 'static {
    /// Writes the key at this index of [`Data::keys`].
    ///
    /// # Errors
    /// The write was not acknowledged. The client pauses briefly and continues.
    fn put(&mut self, key: usize) -> impl Future<Output = Result<(), BenchError>> + Send;

    /// Reads the key at this index, linearizably. The key was written before.
    ///
    /// # Errors
    /// No answer came, or no value. The client pauses briefly and continues.
    fn get(&mut self, key: usize) -> impl Future<Output = Result<(), BenchError>> + Send;
}

/// Why a request failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{}: {message}", kind.name())]
pub struct BenchError {
    /// Errors are counted by kind.
    pub kind: Kind,
    /// The cause, as text.
    pub message: String,
}

/// Kind of a [`BenchError`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Kind {
    /// No connection, or the connection broke.
    Connection,
    /// No answer in time.
    Timeout,
    /// The node is not the leader.
    NotLeader,
    /// Too many requests are in progress.
    Busy,
    /// Not applied, for another reason.
    Refused,
    /// The request may have been applied.
    Unknown,
    /// The answer does not fit the request.
    WrongAnswer,
}

impl Kind {
    /// Returns the name that reports show, such as `not-leader`.
    pub fn name(self) -> &'static str {
        match self {
            Self::Connection => "connection",
            Self::Timeout => "timeout",
            Self::NotLeader => "not-leader",
            Self::Busy => "busy",
            Self::Refused => "refused",
            Self::Unknown => "unknown",
            Self::WrongAnswer => "wrong-answer",
        }
    }
}

impl BenchError {
    /// Takes the message from the cause.
    pub fn new(kind: Kind, message: &impl ToString) -> Self {
        Self { kind, message: message.to_string() }
    }
}
