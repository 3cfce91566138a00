//! Why a state machine does not run: [`Failure`] for `raft`, and the texts for its status.
//!
//! The commands and supervisors of 0.1.22 recognise these texts, so they cannot change.

use std::fmt::Display;
use std::ops::RangeInclusive;

use serde::{Deserialize, Serialize};

/// The status of a program that needs some seconds to start.
pub const STARTING: &str = "attaching: the program is starting";
/// Begins the status of a state machine that is rebuilt without [failed work](super::timers). Like
/// [`STARTING`], all releases read it as no fault.
pub const REBUILDING: &str =
    "attaching: the state is rebuilt without the changes of the failed work ";
/// Begins the status of a node that replaces its program by another version.
pub const SWITCHING: &str = "switching to version ";
/// Begins the status of a program that has ended.
pub const ENDED: &str = "the program ended";
/// Begins the status of a state machine in Rust that has panicked.
pub const PANICKED: &str = "the state machine panicked";
/// Like [`PANICKED`], if the state machine has no files, and so only a command can be the cause.
pub const PANICKED_AT_COMMAND: &str = "the state machine panicked at a command";
/// Begins the status of a program that has named a command as the cause of its failure.
pub const RAISED: &str = "the program raised an exception";
/// Ends the status of a program that has failed.
pub const RESTARTS: &str = ". The program restarts within 3 s";
/// Stands in the status of a program that does not start, while its tables are kept up to date.
pub const TABLES_GO_ON: &str = ". Its tables go on without it";
/// Begins the status of an attached state machine that has not answered for some seconds.
pub const BUSY: &str = "busy with ";
/// Begins the status of a copy whose results contradict the log.
pub const DIFFERS: &str = "stopped, so that no answer changes: ";
/// What a state machine in Rust prints if it was started as a program.
pub const NOT_A_PROGRAM: &str = "a state machine in Rust is not run after `--`. Use: --executable";

/// Longest text of a program in its status, in characters.
const MAX_TEXT_CHARS: usize = 300;

/// Why a state machine does not run.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error, Serialize, Deserialize)]
#[error("{reason}{}", if *kind == FailureKind::Restarting { RESTARTS } else { "" })]
pub struct Failure {
    /// What happens next.
    pub kind: FailureKind,
    /// For operators.
    pub reason: String,
    /// The entry that breaks the state machine each time.
    pub poison: Option<u64>,
    /// Whether a command is the cause, and not the machine on which it runs. The cluster then skips that command.
    pub blames_command: bool,
}

/// What happens to a state machine after its failure.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum FailureKind {
    /// The next `attach` tries again.
    NotReady,
    /// Its program has failed, and is started again after a pause.
    Restarting,
    /// It is written in Rust and has panicked, so its process ends.
    Panicked,
}

/// Returns the status of tables that are attached without their program, which has failed for this reason.
pub fn tables_go_on(reason: &str) -> String {
    format!("{reason}{TABLES_GO_ON}{RESTARTS}")
}

/// Returns the beginning of a program's text, as one line.
pub fn one_line(text: &str) -> String {
    text.chars().take(MAX_TEXT_CHARS).map(|it| if it.is_control() { ' ' } else { it }).collect()
}

/// Returns "entry 7", or "entries 7 to 9".
pub fn name_entries(entries: &RangeInclusive<u64>) -> String {
    match (entries.start(), entries.end()) {
        (first, last) if first == last => format!("entry {first}"),
        (first, last) => format!("entries {first} to {last}"),
    }
}

/// Adds to a reason the entries that were being applied.
pub fn at_entries(reason: &dyn Display, entries: Option<&RangeInclusive<u64>>) -> String {
    match entries {
        Some(entries) => format!("{reason} (at {})", name_entries(entries)),
        None => reason.to_string(),
    }
}
