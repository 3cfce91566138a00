//! What the sentences mean by which the commands `outrigger` and `raft-client` decide.

use crate::client::overview::CommandRow;
use crate::machine::failure::NOT_A_PROGRAM;

/// Why a node refuses a version of the program.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum VersionRefusal {
    /// The program has another name than that of the cluster.
    OtherProgram,
    /// The old version cannot save its state. `upgrade --recompute` needs none.
    NeedsRecompute,
    /// It has any other reason.
    Other,
}

impl VersionRefusal {
    /// Reads the reason in [`Stage::Refused`](crate::machine::versions::Stage::Refused).
    pub fn of(reason: &str) -> Self {
        if reason.starts_with("the cluster runs the program ") {
            Self::OtherProgram
        } else if reason.contains("--recompute") {
            Self::NeedsRecompute
        } else {
            Self::Other
        }
    }
}

/// A line about the user's program in the log of `state-machine`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProgramLine<'a> {
    /// The program has written this to its standard error.
    Output(&'a str),
    /// The program has failed, and is started again.
    Failed,
    /// An entry breaks the program each time. The text names it, and says what to do.
    Poison(&'a str),
}

impl<'a> ProgramLine<'a> {
    /// Reads a line of the log. `None` if it is about something else.
    pub fn of(line: &'a str) -> Option<Self> {
        match log_message(line, "state_machine::bindings::program") {
            Some(event) if event.starts_with("program failed") => Some(Self::Failed),
            Some(event) => event.starts_with("entry ").then_some(Self::Poison(event)),
            None => log_message(line, "program").map(Self::Output),
        }
    }
}

/// Returns the message of a log line, if the line has this target. A log line contains time, level,
/// target and message.
pub fn log_message<'a>(line: &'a str, target: &str) -> Option<&'a str> {
    let (_time, rest) = line.split_once(' ')?;
    let (_level, rest) = rest.trim_start().split_once(' ')?;
    rest.strip_prefix(target)?.strip_prefix(": ")
}

/// Returns the advice in a status, if a state machine in Rust was started as a program.
pub fn advice_for_executable(status: &str) -> Option<&str> {
    let advice = &status[status.find(NOT_A_PROGRAM)?..];
    let end = advice[NOT_A_PROGRAM.len()..].find(". ");
    Some(end.map_or(advice, |end| &advice[..NOT_A_PROGRAM.len() + end]))
}

/// Whether the error of an attempt says that the program has no effect of this name. The packages up
/// to 0.1.12 cannot be asked before.
#[doc(hidden)]
pub fn lacks_effect(error: &str, name: &str) -> bool {
    let rest = ["LookupError: ", "Error: "].iter().find_map(|kind| error.strip_prefix(kind));
    rest.and_then(|it| it.strip_prefix("this version has no effect ")) == Some(name)
}

/// A bug of a program for which its helper file answers, to keep the cluster running.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum UnsupportedType {
    /// The result of a command is not JSON.
    InResult,
    /// The state cannot be saved. The helper file refuses the command.
    InState,
}

impl UnsupportedType {
    /// Whether the answer to a command names this bug.
    pub fn is_in(self, answer: &str) -> bool {
        match self {
            Self::InResult => answer.contains("done, but the result is not JSON"),
            Self::InState => answer.split_once(" cannot be saved: ").is_some_and(|(value, _)| {
                let words = format!(" {value}");
                words.contains(" self.state") || words.contains(" the state")
            }),
        }
    }
}

impl CommandRow {
    /// Whether [`CommandRow::outcome`] says that the command was applied.
    #[doc(hidden)]
    pub fn is_applied(&self) -> bool {
        self.outcome == "applied"
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn message_of_a_target_is_found() {
        let line = "2026-12-22T16:00:00.000000Z  INFO program: Traceback: a program: b";
        assert_eq!(log_message(line, "program"), Some("Traceback: a program: b"));
        assert_eq!(log_message(line, "raft"), None);
        assert_eq!(log_message("program: x", "program"), None);
    }

    #[test]
    fn advice_for_an_executable_ends_with_its_file() {
        let advice = format!("{NOT_A_PROGRAM} ./bank");
        for status in [advice.clone(), format!("error: {advice}. The program restarts")] {
            assert_eq!(advice_for_executable(&status), Some(&*advice));
        }
        assert_eq!(advice_for_executable("attached"), None);
    }

    #[test]
    fn released_packages_say_that_they_lack_an_effect() {
        let errors = [
            "LookupError: this version has no effect mail",
            "Error: this version has no effect mail",
            "LookupError: this version has no effect mail_all",
            "LookupError: mail",
        ];
        assert_eq!(errors.map(|it| lacks_effect(it, "mail")), [true, true, false, false]);
    }

    #[test]
    fn state_that_cannot_be_saved_may_begin_the_answer() {
        assert!(UnsupportedType::InState.is_in("self.state['a'] cannot be saved: it is a set"));
        assert!(!UnsupportedType::InState.is_in("the order cannot be saved: see the state"));
    }
}
