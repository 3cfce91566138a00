//! The command that runs under a lock. It must not outlive this process.

use std::ffi::OsString;
use std::io::{self, IsTerminal, PipeWriter, Write};
use std::os::unix::process::ExitStatusExt;
use std::process::Stdio;

use bytes::Bytes;
use rustix::process::{Pid, Signal, kill_process, kill_process_group};
use tokio::process::Command;
use tokio::signal::unix::{self, SignalKind};
use tokio::time::{Instant, timeout_at};

use crate::command::error::LockError;

const FENCE_VARIABLE: &str = "OUTRIGGER_FENCE";
/// Kills the command if the pipe ends without a line: this process was killed.
const GUARD: &str = r#"read -r line || kill -s KILL -- "$0""#;

pub(super) struct Child {
    process: tokio::process::Child,
    pid: Pid,
    /// Then signals also reach its children. On a terminal, only our own group may read.
    has_own_group: bool,
    guard: PipeWriter,
}

impl Child {
    pub(super) fn start(words: &[OsString], fence: i64) -> Result<Self, LockError> {
        let failed = |source| LockError::NotStarted { program: words[0].clone(), source };
        let (from_us, guard) = io::pipe().map_err(failed)?;
        let has_own_group = !io::stdin().is_terminal();
        let mut command = Command::new(&words[0]);
        command.args(&words[1..]).env(FENCE_VARIABLE, fence.to_string()).kill_on_drop(true);
        if has_own_group {
            command.process_group(0);
        }
        let process = command.spawn().map_err(failed)?;
        let pid = process
            .id()
            .and_then(|id| Pid::from_raw(id.cast_signed()))
            .expect("it was not waited for");
        let target = pid.as_raw_pid() * if has_own_group { -1 } else { 1 };
        let mut shell = Command::new("sh");
        shell.args(["-c", GUARD, &target.to_string()]).process_group(0);
        let started = shell.stdin(from_us).stdout(Stdio::null()).stderr(Stdio::null()).spawn();
        drop(started.map_err(|source| LockError::NotStarted { program: "sh".into(), source })?);
        Ok(Self { process, pid, has_own_group, guard })
    }

    /// Returns the exit code, as a shell would.
    pub(super) async fn wait(&mut self) -> u8 {
        let status = self.process.wait().await.ok();
        let code =
            status.and_then(|status| status.code().or(status.signal().map(|signal| 128 + signal)));
        code.and_then(|code| code.try_into().ok()).unwrap_or(1)
    }

    pub(super) fn signal(&self, signal: Signal) {
        // It may have ended. The terminal has sent it SIGINT already.
        if self.has_own_group {
            let _ = kill_process_group(self.pid, signal);
        } else if signal != Signal::INT && self.process.id().is_some() {
            let _ = kill_process(self.pid, signal);
        }
    }

    /// Asks the command to end, and kills what is left of it at the deadline.
    pub(super) async fn end(&mut self, deadline: Instant) {
        self.signal(Signal::TERM);
        let _ = timeout_at(deadline, self.wait()).await;
        self.signal(Signal::KILL);
        self.wait().await;
    }
}

impl Drop for Child {
    fn drop(&mut self) {
        drop(self.guard.write_all(b"\n"));
    }
}

/// The signals that ask this process to end. The command gets them, and the lock is held until it ends.
pub(super) struct Signals([unix::Signal; 3]);

impl Signals {
    pub(super) fn listen() -> io::Result<Self> {
        let kinds = [SignalKind::interrupt(), SignalKind::terminate(), SignalKind::hangup()];
        let [interrupt, terminate, hangup] = kinds.map(unix::signal);
        Ok(Self([interrupt?, terminate?, hangup?]))
    }

    pub(super) async fn next(&mut self) -> Signal {
        let [interrupt, terminate, hangup] = &mut self.0;
        tokio::select! {
            _ = interrupt.recv() => Signal::INT,
            _ = terminate.recv() => Signal::TERM,
            _ = hangup.recv() => Signal::HUP,
        }
    }
}

pub(super) fn exit_code_of(signal: Signal) -> u8 {
    (128 + signal.as_raw()).try_into().unwrap_or(1)
}

/// The value of the lock's key: who waits or holds.
pub(super) fn description() -> Bytes {
    let system = rustix::system::uname();
    format!("{}, process {}", system.nodename().to_string_lossy(), std::process::id()).into()
}
