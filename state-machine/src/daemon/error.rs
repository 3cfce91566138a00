//! Why the process has failed, and the exit code by which its supervisor learns that.

use std::io;
use std::path::PathBuf;

use protocol::{compat, shortage};
use thiserror::Error;

use crate::machine::MachineError;

/// Why the process failed.
#[derive(Debug, Error)]
pub enum DaemonError {
    /// The data directory cannot be used.
    #[error(
        "cannot use the data directory {path}: {source}; check its permissions, or choose another \
         --data-dir"
    )]
    Directory {
        /// File or directory that failed.
        path: PathBuf,
        /// Error of the operating system.
        source: io::Error,
    },
    /// Another process uses the data directory.
    #[error(
        "{path} is locked: another state-machine uses this data directory; stop it, or choose \
         another --data-dir"
    )]
    Locked {
        /// Lock file.
        path: PathBuf,
    },
    /// Cannot listen on the TCP port or the Unix socket.
    #[error("{0}. A path can have about 100 bytes: if it is too long, choose a shorter --data-dir")]
    Listen(io::Error),
    /// The ready file cannot be written.
    #[error("cannot write the ready file {path}: {source}")]
    ReadyFile {
        /// Path of the ready file.
        path: PathBuf,
        /// Error of the operating system.
        source: io::Error,
    },
    /// The state machine failed.
    #[error(transparent)]
    Machine(#[from] MachineError),
    /// The thread of the state machine did not start, or panicked.
    #[error("the state machine's thread {0}")]
    Thread(String),
}

impl DaemonError {
    /// Exit code: 1 unexpected failure, 3 cannot listen, 4 data directory, 11 damaged files, 13 a
    /// write or sync failed, 14 no space left on the disk, 16 a shortage that passes.
    pub fn exit_code(&self) -> u8 {
        let is_full = |cause: &io::Error| {
            matches!(cause.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded)
        };
        // After a failed sync, written data may be lost, whatever the cause.
        let is_sync = matches!(self, Self::Machine(MachineError::Storage { doing, .. }) if compat::is_sync(doing));
        match self {
            _ if self.causes().any(is_full) => 14,
            _ if !is_sync && self.causes().any(shortage::is_cause_of) => shortage::EXIT_CODE,
            DaemonError::Thread(_) | DaemonError::Machine(MachineError::Program(_)) => 1,
            DaemonError::Listen(_) => 3,
            DaemonError::Directory { .. }
            | DaemonError::Locked { .. }
            | DaemonError::ReadyFile { .. } => 4,
            DaemonError::Machine(MachineError::Damaged { .. } | MachineError::UnknownFormat(_)) => {
                11
            }
            DaemonError::Machine(MachineError::Storage { .. }) => 13,
        }
    }

    /// Returns the errors of the operating system behind this one.
    fn causes(&self) -> impl Iterator<Item = &io::Error> {
        let first: &(dyn std::error::Error + 'static) =
            if let Self::Listen(error) = self { error } else { self };
        std::iter::successors(Some(first), |error| error.source())
            .filter_map(|error| error.downcast_ref())
    }

    /// Returns the last line of the log. A full disk and a shortage have their own advice.
    pub(crate) fn explain(&self) -> String {
        let advice = match self.exit_code() {
            14 => "Free some space on the disk",
            shortage::EXIT_CODE => shortage::ADVICE,
            _ => return self.to_string(),
        };
        match self {
            Self::Directory { path, source } => {
                format!("cannot open {}: {source}. {advice}", path.display())
            }
            Self::Listen(source) => format!("{source}. {advice}"),
            Self::Locked { .. } | Self::ReadyFile { .. } | Self::Machine(_) | Self::Thread(_) => {
                format!("{self}. {advice}")
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use rustix::io::Errno;

    use super::*;

    #[test]
    fn each_error_has_its_exit_code() {
        let source = || io::Error::other("x");
        let path = PathBuf::from("x");
        let doing = "x";
        let full = io::ErrorKind::StorageFull.into();
        let nested = io::Error::other(fjall::Error::Io(Errno::NOMEM.into()));
        let cases: [(DaemonError, u8); 15] = [
            (DaemonError::ReadyFile { path: path.clone(), source: Errno::NOSPC.into() }, 14),
            (DaemonError::Directory { path: path.clone(), source: Errno::DQUOT.into() }, 14),
            (DaemonError::Listen(Errno::NOSPC.into()), 14),
            (MachineError::storage(doing)(Errno::NFILE).into(), 16),
            (MachineError::storage(doing)(nested).into(), 16),
            (MachineError::storage("syncing the store")(Errno::NOMEM).into(), 13),
            (DaemonError::Thread("panicked".to_owned()), 1),
            (DaemonError::Listen(source()), 3),
            (DaemonError::Directory { path: path.clone(), source: source() }, 4),
            (DaemonError::Locked { path: path.clone() }, 4),
            (DaemonError::ReadyFile { path, source: source() }, 4),
            (MachineError::Damaged { doing, what: String::new() }.into(), 11),
            (MachineError::UnknownFormat(String::new()).into(), 11),
            (MachineError::Storage { doing, source: source() }.into(), 13),
            (MachineError::Storage { doing, source: full }.into(), 14),
        ];
        for (error, code) in cases {
            assert_eq!(error.exit_code(), code, "{error}");
        }
    }
}
