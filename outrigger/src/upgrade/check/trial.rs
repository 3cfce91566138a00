//! The ways in which a cluster can run a program that owns its state.

use std::ffi::OsString;
use std::fmt;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Result, anyhow};
use bytes::Bytes;
use protocol::machine::entries::{Entry, EntryHeader, EntryKind};
use protocol::machine::{CommandResult, LogId};
use serde_json::Value;
use state_machine::Program;
use state_machine::machine::attachment::Attachment;
use state_machine::machine::hosted::{AnyMachine, Hosted};
use state_machine::machine::{Event, MachineError, RestoreFailure};
use state_machine::programs::subprocess::CommandLine;
use state_machine::register::Register;
use tempfile::TempDir;

use super::executable::Executable;
use crate::os::sweeper;
use crate::os::waiting::pause;
use crate::supervisor::Programs;

/// Begins the last line of a state with timers or effects.
const TRAILER: &str = "[\"outrigger-agenda-";
/// Number of processes that one trial starts at the same time.
const STARTS_AT_ONCE: usize = 6;
/// Maximum number of restarts of the program in one trial.
const MAX_STARTS: usize = 12;
const ANSWER_LIMIT: Duration = Duration::from_secs(10);
/// Minimum time between the start of the check and a run with another environment. A program that
/// uses the clock in seconds then gets another value.
const OTHER_SECOND: Duration = Duration::from_millis(1100);
/// Time of the first command, in ms since 1970. Each later command is 1 s later. The time is 20:00
/// UTC, so that other time zones have another date.
const FIRST_TIME_MS: u64 = 1_767_297_600_000;
/// After each round of commands, time passes up to these minutes after its end. The last one is a
/// number of days, so the next round has the same time of the day.
pub(super) const PAUSES_MIN: [u64; 3] = [10, 24 * 60, 400 * 24 * 60];
pub(super) const OWNER: Attachment = Attachment { cluster: 1, node: 1, boot: 1 };

/// What a copy of the program has answered.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Answer {
    /// A result, or the state.
    Text(String),
    Refused(String),
    /// Takes the place of a state that cannot be compared.
    NotJson,
    /// No answer follows it.
    Failure(String),
}

impl Answer {
    fn of(result: &CommandResult) -> Self {
        match result {
            CommandResult::Done(bytes) => Self::Text(shown(bytes)),
            CommandResult::Refused(reason) => Self::Refused(shown(reason)),
            CommandResult::Skipped => Self::Text("no result".to_owned()),
        }
    }

    pub(super) fn is_refusal(&self) -> bool {
        matches!(self, Self::Refused(_))
    }
}

impl fmt::Display for Answer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Text(text) => f.write_str(text),
            Self::Refused(reason) => write!(f, "refused: {reason}"),
            Self::NotJson => f.write_str("not JSON"),
            Self::Failure(error) => write!(f, "the program fails: {error}"),
        }
    }
}

/// A way to run the commands.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Trial {
    OneByOne,
    InBatches(usize),
    Snapshots,
    RestoreOverLaterState,
    RestoreOverEarlierState,
    Restarts,
    Kills,
    WithoutRefused,
    OtherEnvironment,
}

impl fmt::Display for Trial {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::OneByOne => f.write_str("the same commands again"),
            Self::InBatches(usize::MAX) => f.write_str("all commands in one request"),
            Self::InBatches(size) => write!(f, "{size} commands in each request"),
            Self::Snapshots => f.write_str("a new process continues from a snapshot"),
            Self::RestoreOverLaterState => f.write_str("a snapshot replaces a later state"),
            Self::RestoreOverEarlierState => f.write_str("a snapshot replaces an earlier state"),
            Self::Restarts => f.write_str("the program is stopped and started again"),
            Self::Kills => f.write_str("the program is killed and started again"),
            Self::WithoutRefused => f.write_str("refused commands change nothing"),
            Self::OtherEnvironment => f.write_str("another time, time zone and language"),
        }
    }
}

#[derive(Debug)]
pub(super) struct Subject {
    programs: Programs,
    pub(super) queries: Vec<Bytes>,
    since: Instant,
    work: TempDir,
    /// Whether effects wait at the end of a run.
    pub(super) leaves_effects: AtomicBool,
}

/// A copy of the program, and its answers.
pub(super) struct Copy<'a> {
    subject: &'a Subject,
    pub(super) machine: AnyMachine,
    directory: PathBuf,
    /// One for each applied entry. At the end, also the answers to the queries, and the state.
    answers: Vec<Answer>,
}

impl Subject {
    pub(super) fn new(programs: Programs, queries: Vec<Bytes>) -> Result<Self> {
        let work = sweeper::private_directory("check")?;
        Ok(Self {
            programs,
            queries,
            since: Instant::now(),
            work,
            leaves_effects: AtomicBool::new(false),
        })
    }

    /// Returns the trials that are compared with [`Trial::OneByOne`].
    pub(super) fn trials(&self) -> [Trial; 9] {
        // The process of a state machine in Rust refuses to go back.
        let restore = if self.is_executable() {
            Trial::RestoreOverEarlierState
        } else {
            Trial::RestoreOverLaterState
        };
        [
            Trial::OneByOne,
            Trial::InBatches(3),
            Trial::InBatches(usize::MAX),
            Trial::Snapshots,
            restore,
            Trial::Restarts,
            Trial::Kills,
            Trial::WithoutRefused,
            Trial::OtherEnvironment,
        ]
    }

    fn is_executable(&self) -> bool {
        self.programs.executable.is_some()
    }

    /// See [`Copy::answer`].
    pub(super) fn answers(&self, commands: &[Bytes], trial: Trial) -> Result<Vec<Answer>> {
        Ok(self.new_copy(trial)?.answer(commands, trial))
    }

    pub(super) fn new_copy(&self, trial: Trial) -> Result<Copy<'_>> {
        self.start(trial, false)
    }

    /// `reverses_rows`: whether the rows of its tables come in reverse, unless they have an `ORDER BY`.
    pub(super) fn start(&self, trial: Trial, reverses_rows: bool) -> Result<Copy<'_>> {
        // Not shared: in some trials, a new copy starts before the old copy ends.
        let directory = tempfile::Builder::new().tempdir_in(&self.work)?.keep();
        let machine = self
            .launch(&directory, trial, reverses_rows)
            .map_err(|error| anyhow!("your program does not start: {error}"))?;
        Ok(Copy { subject: self, machine, directory, answers: Vec::new() })
    }

    fn launch(
        &self,
        directory: &Path,
        trial: Trial,
        reverses_rows: bool,
    ) -> Result<AnyMachine, MachineError> {
        let mut command: Vec<OsString> = Vec::new();
        if trial == Trial::OtherEnvironment {
            pause(OTHER_SECOND.saturating_sub(self.since.elapsed()));
            let clock = other_clock().unwrap_or_default();
            command.extend(["env", other_time_zone(), "LANG=tr_TR.UTF-8"].map(OsString::from));
            command.extend(clock.into_iter().map(OsString::from));
        }
        let mut machine = if let Some(file) = &self.programs.executable {
            command.push(file.into());
            AnyMachine::new(Executable::launch(&command, directory)?)
        } else {
            command.extend(self.programs.program.iter().map(OsString::from));
            let launcher = CommandLine { command, lock: directory.join("program.lock") };
            let program = Program::new(launcher, directory, ANSWER_LIMIT)?;
            program.hosted(reverses_rows)
        };
        machine.start_for(&OWNER, false)?;
        Ok(machine)
    }
}

/// Does the work for all items at the same time. Most of a check is waiting for programs to start.
pub(super) fn at_once<I: Sync, T: Send>(items: &[I], work: impl Fn(&I) -> T + Sync) -> Vec<T> {
    let work = &work;
    thread::scope(|scope| {
        let threads: Vec<_> = items.iter().map(|item| scope.spawn(move || work(item))).collect();
        threads.into_iter().map(|thread| thread.join().expect("a trial does not panic")).collect()
    })
}

/// Returns a variable that sets the time zone to UTC+14, where it is often another day.
fn other_time_zone() -> &'static str {
    if Path::new("/usr/share/zoneinfo/Pacific/Kiritimati").exists() {
        "TZ=Pacific/Kiritimati"
    } else {
        "TZ=XXX-14"
    }
}

/// Returns variables that change the date of a process, if libfaketime is installed.
fn other_clock() -> Option<Vec<String>> {
    let directories = std::fs::read_dir("/usr/lib").ok()?.flatten();
    let libraries = directories.map(|entry| entry.path().join("faketime/libfaketimeMT.so.1"));
    let library = libraries.into_iter().find(|library| library.exists())?;
    Some(vec![format!("LD_PRELOAD={}", library.display()), "FAKETIME=+400d".to_owned()])
}

pub(super) fn log_of(commands: &[Bytes]) -> Vec<Entry> {
    let (mut log, mut time_ms, mut sequence) = (Vec::new(), FIRST_TIME_MS, 0);
    for _round in 0..2 {
        for command in commands.iter().cloned() {
            sequence += 1;
            let header =
                EntryHeader { kind: EntryKind::Command, term: 1, time_ms, session: 1, sequence };
            log.push(Entry { header, command });
            time_ms += 1000;
        }
        let pauses_ms = PAUSES_MIN.map(|minutes| time_ms + 60_000 * minutes);
        log.extend(pauses_ms.map(|time_ms| Entry::with_event(&Event::default(), time_ms)));
        [.., time_ms] = pauses_ms;
    }
    log
}

impl Copy<'_> {
    /// Sends the commands twice, and lets time pass after each round. Then the queries. Returns all answers, then the state. If the
    /// program fails, the last answer is the reason.
    pub(super) fn answer(mut self, commands: &[Bytes], trial: Trial) -> Vec<Answer> {
        let log = log_of(commands);
        let end_ms = log.last().map_or(FIRST_TIME_MS, |entry| entry.header.time_ms);
        if let Err(error) = self.run(&log, trial).and_then(|()| self.look_at_state(end_ms)) {
            self.answers.push(Answer::Failure(error.to_string()));
        }
        self.answers
    }

    fn run(&mut self, log: &[Entry], trial: Trial) -> Result<(), MachineError> {
        // Snapshots and earlier states must lack some commands of the first round.
        let commands = log.len() / 2 - PAUSES_MIN.len();
        match trial {
            Trial::OneByOne | Trial::OtherEnvironment => self.apply(log, 1),
            Trial::InBatches(size) => self.apply(log, size),
            Trial::Snapshots => self.move_by_snapshots(log),
            Trial::RestoreOverLaterState => {
                let (before, after) = log.split_at(2 * commands / 3);
                self.apply(before, 1)?;
                let (snapshot, answers) = (self.snapshot()?, self.answers.clone());
                self.apply(after, 1)?;
                self.restore(&snapshot, answers)?;
                self.apply(after, 1)
            }
            Trial::RestoreOverEarlierState => {
                let (before, after) = log.split_at(log.len() / 2);
                self.apply(before, 1)?;
                let (snapshot, answers) = (self.snapshot()?, self.answers.clone());
                self.replace_process(trial)?;
                self.apply(&before[..commands.div_ceil(2)], 1)?;
                self.restore(&snapshot, answers)?;
                self.apply(after, 1)
            }
            Trial::Restarts => self.restart(log, false),
            Trial::Kills => self.restart(log, true),
            Trial::WithoutRefused => self.leave_out_refused(log),
        }
    }

    /// Runs the log again in a new process, which does not get the refused commands.
    fn leave_out_refused(&mut self, log: &[Entry]) -> Result<(), MachineError> {
        self.apply(log, 1)?;
        if !self.answers.iter().any(Answer::is_refusal) {
            return Ok(());
        }
        let answers = std::mem::take(&mut self.answers);
        let mut shorter = log.to_vec();
        for (entry, answer) in shorter.iter_mut().zip(&answers) {
            if answer.is_refusal() {
                // Timers fire before a refused command, too.
                *entry = Entry::with_event(&Event::default(), entry.header.time_ms);
            }
        }
        self.replace_process(Trial::WithoutRefused)?;
        self.apply(&shorter, 1)?;
        for (new, answer) in self.answers.iter_mut().zip(answers) {
            if answer.is_refusal() {
                *new = answer;
            }
        }
        Ok(())
    }

    /// Continues with a new copy, which has no data.
    fn replace_process(&mut self, trial: Trial) -> Result<(), MachineError> {
        let next = self.subject.new_copy(trial);
        *self = next.map_err(|error| MachineError::Program(error.to_string()))?;
        Ok(())
    }

    fn apply(&mut self, entries: &[Entry], batch: usize) -> Result<(), MachineError> {
        for entries in entries.chunks(batch) {
            let results = self.machine.apply(entries)?;
            // On a cluster, the program would continue without that timer.
            if let Some((warning, _)) = self.machine.agenda().and_then(|agenda| agenda.warning) {
                return Err(MachineError::Program(warning));
            }
            self.answers.extend(results.iter().map(Answer::of));
        }
        Ok(())
    }

    /// Appends the answers to the queries, then the state. A state that is not JSON is not
    /// compared: it can differ even if the program is correct.
    fn look_at_state(&mut self, time_ms: u64) -> Result<(), MachineError> {
        let has_effects = self.machine.agenda().is_some_and(|agenda| agenda.effects > 0);
        self.subject.leaves_effects.fetch_or(has_effects, Ordering::Relaxed);
        for query in &self.subject.queries {
            let result = self.machine.query_at(query, time_ms)?;
            self.answers.push(Answer::of(&result));
        }
        let saved = self.snapshot()?;
        // The last byte is not from the program.
        let state = saved.split_last().map_or(&[][..], |(_, state)| state);
        // A helper file can write a header before the state, and timers and effects after it.
        let values = serde_json::Deserializer::from_slice(state).into_iter::<Value>();
        let values: Result<Vec<_>, _> =
            values.map(|value| value.map(|value| value.to_string())).collect();
        self.answers.push(match values {
            Ok(values) if values.last().is_some_and(|last| last.starts_with(TRAILER)) => {
                Answer::Text(values[..values.len() - 1].join(" "))
            }
            Ok(values) if values.len() == 1 || state.starts_with(b"\"outrigger-") => {
                Answer::Text(values.join(" "))
            }
            _ => Answer::NotJson,
        });
        Ok(())
    }

    /// Applies the log in parts. After each part, a new process continues from a snapshot.
    fn move_by_snapshots(&mut self, log: &[Entry]) -> Result<(), MachineError> {
        let parts: Vec<_> = log.chunks(log.len().div_ceil(MAX_STARTS)).collect();
        let subject = self.subject;
        for parts in parts.chunks(STARTS_AT_ONCE) {
            // An executable would end with its thread.
            let early = if subject.is_executable() { &[] } else { parts };
            let mut started = at_once(early, |_| subject.new_copy(Trial::Snapshots));
            for entries in parts {
                self.apply(entries, 1)?;
                let (snapshot, answers) = (self.snapshot()?, std::mem::take(&mut self.answers));
                match started.pop() {
                    Some(Ok(copy)) => *self = copy,
                    Some(Err(_)) | None => self.replace_process(Trial::Snapshots)?,
                }
                self.restore(&snapshot, answers)?;
            }
        }
        Ok(())
    }

    /// Stops the program after each part of the log. The next process reports its applied index,
    /// and gets the later commands again.
    fn restart(&mut self, log: &[Entry], is_killed: bool) -> Result<(), MachineError> {
        self.apply(&log[..1], 1)?;
        self.machine.sync()?;
        // A program without storage gets the whole log after each restart: restart it only twice.
        let starts = if self.machine.durable_index() > 0 { MAX_STARTS } else { 2 };
        let step = log.len().div_ceil(starts);
        for end in (step..log.len() + step).step_by(step) {
            let end = end.min(log.len());
            self.apply(&log[self.answers.len()..end], 1)?;
            if is_killed {
                // `recover` kills the program, and needs a reason for the log.
                self.machine.recover(MachineError::Program("killed".to_owned()))?;
            }
            // Stops the program before the next one starts.
            self.machine = AnyMachine::new(Register::new());
            self.machine = self.subject.launch(&self.directory, Trial::Restarts, false)?;
            let applied = usize::try_from(self.machine.applied().index).unwrap_or(usize::MAX);
            if applied > self.answers.len() {
                let reason = format!(
                    "the program says that it has applied {applied} entries, but got {end}"
                );
                return Err(MachineError::Program(reason));
            }
            self.answers.truncate(applied);
            self.apply(&log[applied..end], 1)?;
        }
        Ok(())
    }

    fn snapshot(&self) -> Result<Vec<u8>, MachineError> {
        let mut bytes = Vec::new();
        let read = self.machine.snapshot()?.read_to_end(&mut bytes);
        read.map_err(|error| MachineError::Program(error.to_string()))?;
        Ok(bytes)
    }

    /// Replaces the state by a snapshot that was taken after these answers.
    fn restore(&mut self, snapshot: &[u8], answers: Vec<Answer>) -> Result<(), MachineError> {
        let applied = LogId { term: 1, index: answers.len() as u64 };
        let restored = self
            .machine
            .begin_restore()
            .and_then(|()| self.machine.write_restore(snapshot))
            .and_then(|()| self.machine.finish_restore(applied));
        self.answers = answers;
        restored.map_err(|failure| match failure {
            RestoreFailure::BadSnapshot(reason) => MachineError::Program(reason),
            RestoreFailure::CannotStore(error) | RestoreFailure::Machine(error) => error,
        })
    }
}

/// Returns bytes as text. Bytes that are not UTF-8 are escaped, so that they can be compared.
pub(super) fn shown(bytes: &[u8]) -> String {
    str::from_utf8(bytes).map_or_else(|_binary| bytes.escape_ascii().to_string(), str::to_owned)
}
