//! A program as a child process: its start and its end.

use std::ffi::{OsStr, OsString};
use std::io;
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdin, ChildStdout, Command, Stdio};
use std::sync::Mutex;
use std::time::Duration;

use protocol::settings::SUPERVISOR_VARIABLE;
use rustix::event::PollFlags;
use rustix::process::{Pid, Signal, WaitId, WaitIdOptions, kill_process_group, waitid};
use tracing::info;

use super::error::{ProgramError, SOCKET_VARIABLE};
use super::lock;
use super::processes::{spawn, wait_for};
use super::stderr::LastError;
use crate::os::executable;
use crate::os::mutex::locked;

/// Set in the environment of a program.
pub(crate) const PROGRAM_VARIABLE: &str = "STARTED_AS_OUTRIGGER_PROGRAM";
/// Time for the program to end after its input or its output was closed. Then it is killed.
const STOP_GRACE: Duration = Duration::from_secs(4);

/// A program to start.
#[derive(Debug)]
pub struct CommandLine {
    /// The program and its arguments.
    pub command: Vec<OsString>,
    /// File that is locked while the program runs.
    pub lock: PathBuf,
}

impl CommandLine {
    /// Starts the program. With a `socket`, it connects there, and its standard input is empty.
    pub(super) fn start(&self, socket: Option<&Path>) -> Result<ChildProcess, ProgramError> {
        /// Otherwise a program could inherit the lock of another one.
        static ONE_AT_A_TIME: Mutex<()> = Mutex::new(());
        let _turn = locked(&ONE_AT_A_TIME);
        let lock = lock::acquire(&self.lock)?;
        let process = ChildProcess::start(&self.command, socket, lock::owner(&self.lock))?;
        let pid = process.child.id().to_string();
        lock::record(lock, &process.child)?;
        let program = self.command.first().map(|program| program.display().to_string());
        info!(program, pid, "program started");
        Ok(process)
    }
}

/// A child process in a process group of its own.
#[derive(Debug)]
pub(super) struct ChildProcess {
    child: Child,
    /// Readable when the process has ended.
    end: OwnedFd,
    pub(super) last_error: LastError,
    /// The exit status was read, so other processes may get the id.
    is_reaped: bool,
}

/// Splits `env NAME=VALUE… PROGRAM…`, with which the copy of a version can begin. An image need not
/// have `env`.
fn without_env(command: &[OsString]) -> (Vec<(&OsStr, &OsStr)>, &[OsString]) {
    fn variable(word: &OsString) -> Option<(&OsStr, &OsStr)> {
        let (name, value) =
            word.as_bytes().split_at(word.as_bytes().iter().position(|it| *it == b'=')?);
        let is_name = name.first().is_some_and(|first| *first != b'-');
        is_name.then(|| (OsStr::from_bytes(name), OsStr::from_bytes(&value[1..])))
    }
    if let [env, words @ ..] = command
        && env == "env"
    {
        let variables: Vec<_> = words.iter().map_while(variable).collect();
        let rest = &words[variables.len()..];
        if rest.first().is_some_and(|program| !program.as_bytes().starts_with(b"-")) {
            return (variables, rest);
        }
    }
    (Vec::new(), command)
}

impl ChildProcess {
    /// Starts the program, and logs its standard error.
    pub(super) fn start(
        command: &[OsString],
        socket: Option<&Path>,
        owner: Option<String>,
    ) -> Result<ChildProcess, ProgramError> {
        let (variables, command) = without_env(command);
        let (program, arguments) = command.split_first().expect("the settings require a program");
        let cannot_start = |source| ProgramError::CannotStart {
            program: program.to_string_lossy().into_owned(),
            source,
        };
        if let Some(fault) = executable::fault(Path::new(program)) {
            return Err(cannot_start(io::Error::other(fault)));
        }
        let mut child = Command::new(program)
            .args(arguments)
            .envs(socket.map(|path| (SOCKET_VARIABLE, path)))
            .env(PROGRAM_VARIABLE, "1")
            .envs(owner.map(|owner| (lock::OWNER_VARIABLE, owner)))
            // Sets have the same order on all nodes. The helper file would start Python again for it.
            .env("PYTHONHASHSEED", std::env::var_os("PYTHONHASHSEED").unwrap_or_else(|| "0".into()))
            .env_remove(SUPERVISOR_VARIABLE)
            .envs(variables)
            .stdin(if socket.is_some() { Stdio::null() } else { Stdio::piped() })
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .process_group(0)
            .spawn()
            .map_err(cannot_start)?;
        let stderr = child.stderr.take().expect("the pipe was requested");
        let end = protocol::internal::system::process_handle(Pid::from_child(&child));
        let end = end.map_err(|error| {
            let _ = kill_process_group(Pid::from_child(&child), Signal::KILL);
            drop(child.wait());
            ProgramError::system("watch the program")(error)
        })?;
        let last_error = LastError::default();
        // From here on, an error stops the program.
        let process = ChildProcess { child, end, last_error: last_error.clone(), is_reaped: false };
        spawn("program-stderr", move || last_error.log_lines(stderr))?;
        Ok(process)
    }

    /// Returns the pipes of a program that reads and writes lines.
    pub(super) fn take_pipes(&mut self) -> (Option<ChildStdin>, Option<ChildStdout>) {
        (self.child.stdin.take(), self.child.stdout.take())
    }

    /// Id of the process group.
    pub(super) fn group(&self) -> u32 {
        self.child.id()
    }

    /// Checks that the process runs.
    pub(super) fn check(&mut self) -> Result<(), ProgramError> {
        let options = WaitIdOptions::EXITED
            | WaitIdOptions::STOPPED
            | WaitIdOptions::NOHANG
            | WaitIdOptions::NOWAIT;
        let state = waitid(WaitId::Pid(Pid::from_child(&self.child)), options);
        match state.map_err(ProgramError::system("check the program"))? {
            None => Ok(()),
            Some(state) if state.stopped() => Err(ProgramError::Stopped),
            Some(_ended) => Err(self.why_closed("standard output")),
        }
    }

    /// Waits until the process has ended, at most `limit`. Returns whether it has.
    pub(super) fn has_ended(&self, limit: Duration) -> bool {
        wait_for(self.end.as_fd(), PollFlags::IN, limit)
    }

    /// Returns why a pipe was closed: usually because the process ended.
    pub(super) fn why_closed(&mut self, pipe: &'static str) -> ProgramError {
        if !self.has_ended(STOP_GRACE) {
            return ProgramError::Closed(pipe);
        }
        // Before `wait`, so that the id still belongs to this group.
        self.kill();
        self.is_reaped = true;
        match self.child.wait() {
            Ok(status) => ProgramError::Ended { status, last_error: self.last_error.wait() },
            Err(source) => ProgramError::System { doing: "wait for the program", source },
        }
    }

    /// Ends the process at once, and the processes that it started.
    pub(super) fn kill(&mut self) {
        if !self.is_reaped {
            // Fails only if no process is left.
            let _ = kill_process_group(Pid::from_child(&self.child), Signal::KILL);
        }
    }
}

impl Drop for ChildProcess {
    /// Closes the pipes of the program, and kills it if it does not end within [`STOP_GRACE`].
    fn drop(&mut self) {
        drop(self.take_pipes());
        self.has_ended(STOP_GRACE);
        self.kill();
        drop(self.child.wait());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn env_is_needed_only_for_its_options() {
        for (line, variables, program) in [
            ("env A=1 B=c=d python3 x=y", 2, "python3"),
            ("env A=1 env -i python3", 1, "env"),
            ("env --unset=A python3", 0, "env"),
            ("env A=1", 0, "env"),
            ("python3 A=1", 0, "python3"),
        ] {
            let command: Vec<_> = line.split(' ').map(OsString::from).collect();
            let (set, rest) = without_env(&command);
            assert_eq!((set.len(), rest[0].to_str()), (variables, Some(program)), "{line}");
            assert!(set.get(1).is_none_or(|(name, value)| *name == "B" && *value == "c=d"));
        }
    }
}
