//! One process: its start, its end, and the pause before it starts again.

use std::io;
use std::path::Path;
use std::process::{Child, Command};
use std::time::{Duration, Instant};

use protocol::backoff::Backoff;
use protocol::settings::Program;
use rustix::process::{Pid, Signal};

use super::children::{has_group, signal_group};
use super::exit::Exit;
use crate::supervisor::control::{ProcessDescription, ProcessState};

/// Pause before the first restart. Each further failure doubles it.
const PAUSES: Backoff = Backoff::new(Duration::from_millis(100), Duration::from_secs(5));
/// After this time without a failure, the first pause is used again.
const STABLE: Duration = Duration::from_secs(10);

/// Minimum time that each process has to stop, even if the time of the node is over.
const SHORTEST_GRACE: Duration = Duration::from_secs(1);

/// A process that is kept running, or kept stopped.
#[derive(Debug)]
pub(super) struct Process {
    pub(super) program: Program,
    /// Whether it should run.
    pub(super) is_wanted: bool,
    running: Option<Running>,
    /// Earliest time of the next start.
    start_at: Instant,
    pauses: Backoff,
    /// How it ended last.
    pub(super) last_exit: Option<Exit>,
}

#[derive(Debug)]
struct Running {
    child: Child,
    /// How `child` ended. Other processes of its group can still run.
    exit: Option<Exit>,
    /// Whether the process has written its ready file.
    is_ready: bool,
    since: Instant,
    /// Set after SIGTERM: when SIGKILL follows.
    kill_at: Option<Instant>,
}

impl Process {
    pub(super) fn new(program: Program, now: Instant) -> Self {
        Self {
            program,
            is_wanted: true,
            running: None,
            start_at: now,
            pauses: PAUSES,
            last_exit: None,
        }
    }

    /// Process id, while it runs.
    pub(super) fn pid(&self) -> Option<u32> {
        self.running.as_ref().map(|running| running.child.id())
    }

    /// Whether it runs, and has written its ready file.
    pub(super) fn is_ready(&self) -> bool {
        self.running.as_ref().is_some_and(|running| running.is_ready)
    }

    /// Looks for the ready file of a process that has just started.
    pub(super) fn look_for(&mut self, ready_file: &Path) {
        if let Some(running) = &mut self.running {
            running.is_ready = running.is_ready || ready_file.exists();
        }
    }

    /// Whether it ended, and the user must fix the cause.
    pub(super) fn has_failed(&self) -> bool {
        self.running.is_none() && !self.is_wanted && self.last_exit.is_some_and(Exit::is_permanent)
    }

    pub(super) fn is_due(&self, now: Instant) -> bool {
        self.is_wanted && self.running.is_none() && self.start_at <= now
    }

    /// Whether a running process must stop. After SIGTERM, it must end before it can start again.
    pub(super) fn should_stop(&self) -> bool {
        let running = self.running.as_ref();
        running.is_some_and(|running| !self.is_wanted || running.kill_at.is_some())
    }

    /// Time of the next step for this process, unless it ends before.
    pub(super) fn wakes_at(&self) -> Option<Instant> {
        match &self.running {
            Some(running) => running.kill_at,
            None => self.is_wanted.then_some(self.start_at),
        }
    }

    /// Starts the process. If this fails, the next attempt is delayed, as after a crash.
    pub(super) fn start(&mut self, command: io::Result<Command>, now: Instant) -> io::Result<()> {
        let child = command.and_then(|mut it| it.spawn()).inspect_err(|_| self.delay(now))?;
        self.running =
            Some(Running { child, exit: None, is_ready: false, since: now, kill_at: None });
        Ok(())
    }

    /// Starts the process at once, without a pause after earlier failures.
    pub(super) fn want_now(&mut self, now: Instant) {
        (self.is_wanted, self.start_at, self.pauses) = (true, now, PAUSES);
    }

    /// Returns how the process ended, once, when its whole group has ended. `reaped`: the children
    /// that have ended since the last call.
    pub(super) fn take_exit(&mut self, now: Instant, reaped: &[(Pid, Exit)]) -> Option<Exit> {
        let running = self.running.as_mut()?;
        let own = reaped.iter().find(|(pid, _)| *pid == Pid::from_child(&running.child));
        running.exit = running.exit.or(own.map(|(_, exit)| *exit));
        let exit = running.exit?;
        if has_group(&running.child) {
            if running.kill_at.is_none() {
                signal_group(&running.child, Signal::KILL);
            }
            return None;
        }
        if now.duration_since(running.since) >= STABLE {
            self.pauses.reset();
        }
        self.running = None;
        self.last_exit = Some(exit);
        self.delay(now);
        Some(exit)
    }

    /// Time until the next start.
    pub(super) fn pause(&self, now: Instant) -> Duration {
        self.start_at.saturating_duration_since(now)
    }

    /// Postpones the next start.
    pub(super) fn delay(&mut self, now: Instant) {
        self.start_at = now + self.pauses.step();
    }

    /// Sends SIGTERM at the first call. Sends SIGKILL after `deadline`, but not earlier than
    /// [`SHORTEST_GRACE`] after SIGTERM. Returns whether it sent SIGKILL now.
    pub(super) fn stop(&mut self, now: Instant, deadline: Instant) -> bool {
        let Some(running) = &mut self.running else { return false };
        match running.kill_at {
            None => {
                running.kill_at = Some(deadline.max(now + SHORTEST_GRACE));
                signal_group(&running.child, Signal::TERM);
                false
            }
            Some(kill_at) if kill_at <= now => {
                running.kill_at = Some(now + SHORTEST_GRACE);
                signal_group(&running.child, Signal::KILL);
                true
            }
            Some(_later) => false,
        }
    }

    pub(super) fn describe(&self) -> ProcessDescription {
        let state = match (self.pid(), self.is_wanted) {
            (Some(_), _) if self.should_stop() => ProcessState::Stopping,
            (Some(_), _) if self.is_ready() => ProcessState::Running,
            (Some(_), _) => ProcessState::Starting,
            (None, true) => ProcessState::Waiting,
            (None, false) if self.has_failed() => ProcessState::Failed,
            (None, false) => ProcessState::Stopped,
        };
        ProcessDescription {
            program: self.program,
            pid: self.pid(),
            state,
            last_exit: self.last_exit.map_or_default(|exit| exit.to_string()),
            last_exit_code: self.last_exit.map_or(0, Exit::code),
        }
    }

    pub(super) fn kill(&self) {
        if let Some(running) = &self.running {
            signal_group(&running.child, Signal::KILL);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::process::CommandExt;

    use super::*;

    #[test]
    fn pauses_between_restarts_grow() {
        let start = Instant::now();
        let mut process = Process::new(Program::Raft, start);
        let missing = || Command::new("/no/such/program");
        let pauses: Vec<_> = (0..8)
            .map(|_| {
                process.start(Ok(missing()), start).unwrap_err();
                process.pause(start).as_millis()
            })
            .collect();
        assert_eq!(pauses, [100, 200, 400, 800, 1600, 3200, 5000, 5000]);
        assert!(!process.is_due(start));
        process.want_now(start);
        assert!(process.is_due(start));
    }

    #[test]
    fn process_is_killed_after_the_grace_period() {
        let start = Instant::now();
        let deadline = start + SHORTEST_GRACE;
        let mut process = Process::new(Program::Raft, start);
        let mut command = Command::new("sleep");
        command.arg("60").process_group(0);
        process.start(Ok(command), start).unwrap();
        assert!(!process.should_stop());
        assert!(!process.stop(start, deadline), "SIGTERM first");
        process.want_now(start);
        assert!(
            process.should_stop(),
            "it was told to stop, so it must end before it starts again"
        );
        assert!(!process.stop(start, deadline), "not yet");
        assert!(process.stop(deadline, deadline));
        let child = &mut process.running.as_mut().unwrap().child;
        let reaped = [(Pid::from_child(child), Exit(child.wait().unwrap()))];
        let exit = process.take_exit(start, &reaped).unwrap();
        assert!(exit.to_string().starts_with("killed by SIG"), "{exit}");
    }
}
