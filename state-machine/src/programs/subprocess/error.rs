//! Errors of a program.

use std::io;
use std::process::ExitStatus;
use std::time::Duration;

use protocol::machine::failure;
use protocol::machine::failure::ENDED;
use thiserror::Error;

use crate::machine::MachineError;

/// Environment variable with the path of the socket.
pub const SOCKET_VARIABLE: &str = "OUTRIGGER_MACHINE_SOCKET";

/// Why a program is stopped and started again.
#[derive(Debug, Error)]
pub enum ProgramError {
    /// The program does not exist, or is not executable.
    #[error("cannot start {program:?}: {source}{}", start_hint(source))]
    CannotStart {
        /// As on the command line.
        program: String,
        /// Error of the operating system.
        source: io::Error,
    },
    /// The process ended.
    #[error("the program ended ({status}){}", after(*status, last_error))]
    Ended {
        /// Exit code or signal.
        status: ExitStatus,
        /// The last error message on standard error, or the last message if there is no error.
        last_error: String,
    },
    /// The process runs, but can no longer answer.
    #[error("the program closed its {0}")]
    Closed(&'static str),
    /// No program connected to the socket.
    #[error(
        "no program connected to {path} within {} s; programs find this path in {SOCKET_VARIABLE}",
        limit.as_secs()
    )]
    NotConnected {
        /// The socket.
        path: String,
        /// Time that the program had.
        limit: Duration,
    },
    /// The process was stopped, usually by SIGSTOP.
    #[error("the program was stopped by a signal")]
    Stopped,
    /// No answer in time.
    #[error("no answer to {op} within {} s{}", limit.as_secs(), hint(op))]
    Silent {
        /// The request.
        op: &'static str,
        /// Time that the program had.
        limit: Duration,
    },
    /// The program reported an error.
    #[error("the program reported an error: {0}")]
    Reported(String),
    /// The program has named a command as the cause of an error.
    #[error("{}: {}", failure::RAISED, failure::one_line(text))]
    Raised {
        /// Index of the command.
        entry: u64,
        /// The error.
        text: String,
    },
    /// The program does not support a protocol version of this build.
    #[error("the program uses protocol version {0}; this release supports version 1")]
    Protocol(u64),
    /// Not a valid answer.
    #[error("invalid answer: {reason}; the line was: {line}")]
    BadAnswer {
        /// Why the answer is invalid.
        reason: String,
        /// Start of the line.
        line: String,
    },
    /// Not a valid frame.
    #[error("invalid frame: {0}")]
    BadFrame(String),
    /// An answer lacks a field, or does not fit the request.
    #[error("invalid answer to {op}: {reason}")]
    Mismatch {
        /// The request.
        op: &'static str,
        /// Why the answer is invalid.
        reason: String,
    },
    /// The version that the log names cannot be started.
    #[error("{0}")]
    Version(String),
    /// An earlier copy of the program was still running.
    #[error("an earlier copy of the program was still running, and was killed")]
    Leftover,
    /// An operating system call failed.
    #[error("cannot {doing}: {source}")]
    System {
        /// What failed.
        doing: &'static str,
        /// Error of the operating system.
        source: io::Error,
    },
}

impl ProgramError {
    /// Returns a function for `map_err` that adds the failed operation.
    pub(super) fn system<E: Into<io::Error>>(
        doing: &'static str,
    ) -> impl FnOnce(E) -> ProgramError {
        move |error| ProgramError::System { doing, source: error.into() }
    }
}

fn start_hint(error: &io::Error) -> &'static str {
    let is_of_file =
        matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::PermissionDenied);
    if is_of_file { "; check the path and the permissions" } else { "" }
}

fn hint(op: &str) -> &'static str {
    match op {
        "hello" => {
            "; does the program read its input, and flush its output? If it needs more time: \
             --state-machine-flags=--answer-timeout-ms=MS"
        }
        "perform" => ". If effects need more time: --state-machine-flags=--answer-timeout-ms=MS",
        "snapshot" | "restore" => {
            " after its last progress. If the program needs more time: \
             --state-machine-flags=--answer-timeout-ms=MS"
        }
        _ => "",
    }
}

/// Cuts a process's last output off the reason for its end. That can be of another customer's call, so only the node's log has it.
pub(crate) fn without_output(reason: &str) -> &str {
    let end = reason.find(ENDED).and_then(|start| Some(start + reason[start..].find("): ")?));
    end.map_or(reason, |end| &reason[..=end])
}

fn after(status: ExitStatus, last_error: &str) -> String {
    match last_error {
        "" if status.success() => {
            "; it must answer requests until its standard input ends".to_owned()
        }
        "" => String::new(),
        _ => format!(": {last_error}"),
    }
}

impl From<ProgramError> for MachineError {
    fn from(error: ProgramError) -> Self {
        MachineError::Program(error.to_string())
    }
}
