//! How a process ended, and what its exit code means.

use std::fmt;
use std::os::unix::process::ExitStatusExt;
use std::process::ExitStatus;

use rustix::process::Signal;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Exit(pub(crate) ExitStatus);

impl Exit {
    /// Exit code. For a signal: 128 and its number, as in a shell.
    pub(crate) fn code(self) -> u8 {
        let code = self.0.code().or_else(|| self.0.signal().map(|signal| 128 + signal));
        code.and_then(|code| u8::try_from(code).ok()).unwrap_or(1)
    }

    /// Whether a restart cannot help: the user must fix the cause.
    pub(crate) fn is_permanent(self) -> bool {
        matches!(self.0.code(), Some(2 | 11 | 12 | 13))
    }
}

impl fmt::Display for Exit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(number) = self.0.signal() {
            return match Signal::from_named_raw(number) {
                Some(Signal::KILL) => f.write_str("killed by SIGKILL"),
                Some(Signal::TERM) => f.write_str("killed by SIGTERM"),
                Some(Signal::ABORT) => f.write_str("killed by SIGABRT"),
                Some(Signal::SEGV) => f.write_str("killed by SIGSEGV"),
                _ => write!(f, "killed by signal {number}"),
            };
        }
        let meaning = match self.code() {
            0 => return f.write_str("stopped"),
            2 => "wrong flag, configuration or cluster key",
            3 => "cannot listen: address in use, or socket path too long",
            4 => "data directory not writable, or locked by another process",
            11 => "damaged files, or files of another version",
            12 => "data directory of another node or cluster",
            13 => "a write or sync failed, or a file is gone",
            14 => "no space left on the disk",
            15 => "old or copied data directory",
            16 => "no free file descriptor, memory or thread",
            _ => "unexpected failure",
        };
        write!(f, "exit code {}: {meaning}", self.code())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::recorded::sentence;

    #[test]
    fn exit_code_0_is_said_as_recorded() {
        assert_eq!(Exit(ExitStatus::default()).to_string(), sentence("exit/stopped"));
    }
}
