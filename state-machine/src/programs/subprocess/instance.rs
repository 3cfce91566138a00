//! Keeps one process of a program running: the needed version, and a new process after each failure.

mod blame;
mod hello;
mod renewal;
mod requests;
pub(crate) mod successor;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use protocol::machine::failure;
use protocol::machine::surroundings::Surroundings;
use protocol::machine::versions::Version;
use tracing::{error, info, warn};

use self::successor::Successor;
use super::error::ProgramError;
use super::failures::Failures;
use super::launcher::Launcher;
use super::limits::CHECK_INTERVAL;
use super::performer::Performer;
use super::recycling::RecyclePolicy;
use super::running::{Conversation, Running};
use super::starts::Starts;
use crate::machine::{Attachment, MachineError};
use crate::os::files::create_directory;
use crate::programs::versions::choice::Choice;
use crate::tables::Declaration;

/// `outrigger` finds the failures of a program in the log by this target: see
/// [`ProgramLine`](protocol::compat::ProgramLine). It names no module, but `outrigger upgrade` leaves the
/// supervisor of 0.1.22 running, and that one looks for these very words.
const LOG_TARGET: &str = "state_machine::bindings::program";

/// Prepares a version of the program in a directory.
pub(crate) type Open<L> =
    dyn Fn(&Path, Option<Version>) -> Result<Instance<L>, MachineError> + Send + Sync;

/// A program with at most one process at a time. A state machine has one, and so has each worker.
pub(crate) struct Instance<L: Launcher> {
    launcher: L,
    /// Contains the program's own directory.
    directory: PathBuf,
    /// Time for an ordinary answer.
    answer_limit: Duration,
    /// Whether `hello` has ever taken too long.
    is_hello_slow: bool,
    running: Option<Running<L::Running>>,
    failures: Failures,
    /// `None`: whatever the launcher starts gets all entries.
    versions: Option<Choice>,
    /// The needed version at the last start. `failures` are its failures.
    last_needed: Option<Version>,
    /// `None` in trials and checks, so they cannot carry out an effect.
    effect_worker: Option<Box<dyn Performer>>,
    /// Only the processes of a node for commands and for queries have one.
    successor: Option<Successor<L>>,
    /// `None` in trials, checks and simulations.
    recycling: Option<Arc<RecyclePolicy>>,
    /// Only a worker waits for its turn.
    starts: Option<Arc<Starts>>,
}

impl<L: Launcher> Instance<L> {
    /// Creates the directory of the program. Starts nothing yet.
    pub(crate) fn new(
        launcher: L,
        directory: &Path,
        answer_limit: Duration,
    ) -> Result<Self, MachineError> {
        let doing = "preparing the directory of the program";
        // Programs may change their working directory.
        let directory = std::path::absolute(directory).map_err(MachineError::storage(doing))?;
        create_directory(&directory.join("program")).map_err(MachineError::storage(doing))?;
        Ok(Self {
            launcher,
            directory,
            answer_limit,
            is_hello_slow: false,
            running: None,
            failures: Failures::default(),
            versions: None,
            last_needed: None,
            effect_worker: None,
            successor: None,
            recycling: None,
            starts: None,
        })
    }

    pub(crate) fn with_versions(self, versions: Option<Choice>) -> Self {
        Self { versions, ..self }
    }

    pub(crate) fn with_successor(self, successor: Successor<L>) -> Self {
        Self { successor: Some(successor), ..self }
    }

    pub(crate) fn with_recycling(self, recycling: &Arc<RecyclePolicy>) -> Self {
        Self { recycling: Some(Arc::clone(recycling)), ..self }
    }

    pub(crate) fn with_starts(self, starts: &Arc<Starts>) -> Self {
        Self { starts: Some(Arc::clone(starts)), ..self }
    }

    pub(crate) fn recycling(&self) -> Option<&RecyclePolicy> {
        self.recycling.as_deref()
    }

    pub(crate) fn with_performer(self, worker: impl Performer) -> Self {
        Self { effect_worker: Some(Box::new(worker)), ..self }
    }

    /// Returns the absolute directory of the state machine or the worker.
    pub(crate) fn directory(&self) -> &Path {
        &self.directory
    }

    pub(crate) fn answer_limit(&self) -> Duration {
        self.answer_limit
    }

    /// Returns the time of the launcher, which simulations set.
    pub(crate) fn now(&self) -> Instant {
        self.launcher.now()
    }

    pub(crate) fn is_running(&self) -> bool {
        self.running.is_some()
    }

    pub(crate) fn running(&self) -> Result<&Running<L::Running>, MachineError> {
        self.running.as_ref().ok_or_else(not_running)
    }

    /// Returns the version of the running program, if its node keeps versions.
    pub(crate) fn version(&self) -> Option<Version> {
        self.running.as_ref()?.version
    }

    pub(crate) fn surroundings(&self) -> Surroundings {
        self.running.as_ref().map_or_default(|running| running.surroundings.clone())
    }

    /// Returns the node for which the program runs.
    pub(crate) fn owner(&self) -> Result<Attachment, MachineError> {
        Ok(self.running()?.owner)
    }

    /// Returns what the running program has declared, if it has tables.
    pub(crate) fn declaration(&self) -> Option<&Arc<Declaration>> {
        self.running.as_ref()?.tables.as_ref()
    }

    /// Returns the version that was needed at the last start, even if that start has failed.
    pub(crate) fn last_needed(&self) -> Option<Version> {
        self.last_needed
    }

    fn needed(&self) -> Option<Version> {
        self.versions.as_ref()?.needed()
    }

    /// Starts the needed version, unless it runs, or the pause after a failure still lasts.
    pub(crate) fn start(&mut self, owner: &Attachment) -> Result<(), MachineError> {
        self.stop_if_outdated();
        if self.running.is_some() {
            return Ok(());
        }
        let needed = self.needed();
        if std::mem::replace(&mut self.last_needed, needed).is_some_and(|last| Some(last) != needed)
        {
            self.failures = Failures::default();
        }
        if let Some(reason) = self.waits() {
            return Err(MachineError::Program(reason));
        }
        let launched = self.launch(owner);
        launched.map_err(|error| {
            let reason = error.to_string();
            self.note_failure(None, &reason);
            MachineError::Program(reason)
        })
    }

    fn launch(&mut self, owner: &Attachment) -> Result<(), ProgramError> {
        let successor = self.needed().zip(self.successor.as_mut());
        let running = match successor.and_then(|(needed, it)| it.take(Some(needed), owner)) {
            Some(running) => {
                info!(
                    target: LOG_TARGET,
                    "the program that was started for this version takes over"
                );
                Running { started: self.launcher.now(), ..running }
            }
            None => self.start_measured(owner)?,
        };
        self.running = Some(running);
        Ok(())
    }

    fn start_measured(&mut self, owner: &Attachment) -> Result<Running<L::Running>, ProgramError> {
        let mut running = match self.starts.clone() {
            Some(starts) => starts.in_turn(|| self.start_process(owner))?,
            None => self.start_process(owner)?,
        };
        running.gauge = self.gauge_of(&mut running);
        Ok(running)
    }

    /// Stops a program that has started but cannot be used. That counts as a start that has failed.
    pub(crate) fn reject(&mut self, error: &MachineError) {
        self.running = None;
        self.note_failure(None, &error.to_string());
    }

    /// Returns the needed version, if another one was running.
    pub(crate) fn stop_if_outdated(&mut self) -> Option<Version> {
        let running = self.running.as_ref()?.version;
        let needed = self.needed().filter(|needed| running != Some(*needed))?;
        info!(target: LOG_TARGET, %needed, "stopping the program for another version");
        // Commands wait meanwhile, and a program with tables has nothing to save.
        if let Some(running) = self.running.take().filter(|running| running.tables.is_some()) {
            running.conversation.borrow_mut().kill();
        }
        Some(needed)
    }

    /// Fails if the program has ended, or is stopped for another version. Returns when to check again.
    pub(crate) fn check(&mut self) -> Result<Option<Duration>, MachineError> {
        if let Some(needed) = self.stop_if_outdated() {
            return Err(MachineError::Program(format!("{}{needed}", failure::SWITCHING)));
        }
        let Some(running) = &self.running else { return Ok(None) };
        running.conversation.borrow_mut().check()?;

        let Running { version, owner, .. } = *running;
        let offered = self.versions.as_ref().and_then(Choice::offered);
        let offered = offered.filter(|it| running.tables.is_some() && Some(*it) != version);
        let Some(slot) = self.successor.as_ref().map(Successor::slot) else {
            return Ok(Some(CHECK_INTERVAL));
        };

        // An offer can stand for days, so a leak comes first.
        if let Some(recycle_reason) = self.recycle_reason(slot, 0) {
            self.renew(slot, recycle_reason)?;
        } else if let Some(successor) = &mut self.successor {
            if offered.is_some() { successor.prepare(offered, owner) } else { successor.end() }
        }
        Ok(Some(CHECK_INTERVAL))
    }

    /// Kills the program after its error, so that it can start again. Returns any other error.
    pub(crate) fn recover(&mut self, error: MachineError) -> Result<(), MachineError> {
        let MachineError::Program(reason) = error else { return Err(error) };
        // Without a running program, the failure was noted before.
        if let Some(running) = self.running.take() {
            running.conversation.borrow_mut().kill();
            self.note_failure(Some(running.started), &reason);
        }
        Ok(())
    }

    fn note_failure(&mut self, started: Option<Instant>, reason: &str) {
        let pause = self.failures.add(self.launcher.now(), started, reason);
        self.versions.iter().for_each(|choice| choice.failed(started.is_none()));
        let pause_ms = u64::try_from(pause.as_millis()).unwrap_or(u64::MAX);
        warn!(target: LOG_TARGET, reason, pause_ms, "program failed");
        if let Some(entry) = self.failures.new_poison().filter(|_| !self.blames_command()) {
            error!(
                target: LOG_TARGET,
                "entry {entry} breaks the program each time. Fix the program, or skip the entry: \
                 outrigger quarantine {entry}"
            );
        }
    }
}

pub(crate) fn not_running() -> MachineError {
    MachineError::Program("the program does not run".to_owned())
}
