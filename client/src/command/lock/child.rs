//! The command that runs under a lock. It must not outlive this process.

use std::ffi::OsString;
use std::io::{self, IsTerminal, PipeWriter, Write};
use std::os::unix::process::ExitStatusExt;
use std::process::Stdio;
use std::time::Duration;

use bytes::Bytes;
use rustix::process::{Pid, Signal, kill_process, kill_process_group, test_kill_process_group};
use tokio::process::{Child as Process, Command};
use tokio::signal::unix::{self, SignalKind};
use tokio::time::{Instant, sleep, timeout_at};

use crate::command::error::LockError;

const FENCE_VARIABLE: &str = "OUTRIGGER_FENCE";
/// Reads whom to kill, and does so if the pipe ends without a second line: this process was killed.
const GUARD: &str = r#"trap '' INT TERM HUP; read -r pid; read -r line || kill -s KILL "$pid""#;
/// Time between two looks at the children that the command has left behind.
const GROUP_INTERVAL: Duration = Duration::from_millis(10);

pub(super) struct Child {
    process: Process,
    guard: Process,
    to_guard: PipeWriter,
    /// The group of the guard, the command and its children. On a terminal, the command stays in our
    /// group, because no other one may read.
    group: Option<Pid>,
}

fn pid_of(process: &Process) -> Option<Pid> {
    Pid::from_raw(process.id()?.cast_signed())
}

impl Child {
    pub(super) fn start(words: &[OsString], fence: i64) -> Result<Self, LockError> {
        let failed = |source| LockError::NotStarted { program: words[0].clone(), source };
        let (from_us, mut to_guard) = io::pipe().map_err(failed)?;
        let mut shell = Command::new("/bin/sh");
        shell.args(["-c", GUARD]).process_group(0);
        let guard = shell.stdin(from_us).stdout(Stdio::null()).stderr(Stdio::null()).spawn();
        let guard =
            guard.map_err(|source| LockError::NotStarted { program: "/bin/sh".into(), source })?;
        let group = pid_of(&guard).filter(|_| !io::stdin().is_terminal());
        let mut command = Command::new(&words[0]);
        command.args(&words[1..]).env(FENCE_VARIABLE, fence.to_string()).kill_on_drop(true);
        if let Some(group) = group {
            command.process_group(group.as_raw_pid());
            // The guard knows its own group before the command starts.
            writeln!(to_guard, "0").map_err(failed)?;
        }
        let process = command.spawn().map_err(failed)?;
        if let Some(pid) = process.id().filter(|_| group.is_none()) {
            writeln!(to_guard, "{pid}").map_err(failed)?;
        }
        Ok(Self { process, guard, to_guard, group })
    }

    /// Returns the exit code, as a shell would.
    pub(super) async fn wait(&mut self) -> u8 {
        let status = self.process.wait().await.ok();
        let code =
            status.and_then(|status| status.code().or(status.signal().map(|signal| 128 + signal)));
        code.and_then(|code| code.try_into().ok()).unwrap_or(1)
    }

    pub(super) fn signal(&self, signal: Signal) {
        // It may have ended. A terminal has sent it SIGINT already.
        if let Some(group) = self.group {
            let _ = kill_process_group(group, signal);
        } else if let Some(pid) = pid_of(&self.process).filter(|_| signal != Signal::INT) {
            let _ = kill_process(pid, signal);
        }
    }

    /// Asks the command and its children to end, and kills what is left of them at the deadline.
    pub(super) async fn end(mut self, deadline: Instant) {
        self.signal(Signal::TERM);
        if timeout_at(deadline, self.wait_for_all()).await.is_err() {
            self.signal(Signal::KILL);
            self.wait().await;
            drop(writeln!(self.to_guard));
        }
    }

    async fn wait_for_all(&mut self) {
        self.wait().await;
        drop(writeln!(self.to_guard));
        drop(self.guard.wait().await);
        while self.group.is_some_and(|group| test_kill_process_group(group).is_ok()) {
            sleep(GROUP_INTERVAL).await;
        }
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
