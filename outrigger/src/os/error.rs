//! The errors that decide the exit code of a command.

use std::fmt::Display;

/// The errors by which a caller decides. All others are only printed, with the next step for the user.
///
/// Print an error with `{}`, and write its cause into its text. The errors of our libraries name their
/// causes already, so `{:#}` would say those twice.
#[derive(Debug, thiserror::Error)]
pub(crate) enum CommandError {
    /// An argument is wrong. A service manager must not restart the program.
    #[error("{0}")]
    Usage(String),
    /// The nodes run, but the user must fix something.
    #[error("{0}")]
    KeepsRunning(String),
    /// Ctrl-C, or another signal.
    #[error("interrupted")]
    Interrupted,
}

pub(crate) fn usage(text: impl Display) -> anyhow::Error {
    CommandError::Usage(text.to_string()).into()
}

pub(crate) fn keeps_running(text: String) -> anyhow::Error {
    CommandError::KeepsRunning(text).into()
}
