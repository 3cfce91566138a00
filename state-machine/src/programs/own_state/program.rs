//! A program that owns its state, as a [`Machine`]. A new process gets its state from a snapshot and
//! the log, unless the program is durable.

mod apply;
#[cfg(test)]
mod tests;

use std::cell::Cell;
use std::fs;
use std::path::Path;
use std::sync::mpsc::Receiver;
use std::time::{Duration, Instant};

use protocol::compat::Worded;
use protocol::machine::PROGRAM_TYPE;
use protocol::machine::Trace;
use protocol::machine::timers::{Listing, Selection};
use protocol::machine::versions::Version;
use serde::de::DeserializeOwned;

use super::held::Held;
use super::snapshot::{ReceivedState, RestoredState, SnapshotStream};
use super::timing::Timing;
use crate::machine::hosted::forward;
use crate::machine::mishaps::Mishaps;
use crate::machine::{
    Agenda, Attachment, Attempt, Bytes, Callers, CommandResult, Comparable, Effect, Entry, Listed,
    LogId, Machine, MachineError, Notice, Position, RestoreFailure, ValidationResult, no_restore,
};
use crate::programs::subprocess::limits::{ENVELOPE_BYTES, too_long};
use crate::programs::subprocess::running::{one_result, text};
use crate::programs::subprocess::{Instance, Launcher, Performer, ProgramError, Request};

/// A snapshot that is being received.
const RESTORE_FILE: &str = "restore";

/// A program in any language as the state machine.
pub struct Program<L: Launcher> {
    instance: Instance<L>,
    held: Held,
    timing: Timing,
    restoring: Option<ReceivedState>,
    /// From the agenda of the last process. A snapshot does not bring it back.
    warning: Option<(String, u64)>,
    /// Whether work that fails at the next entries is kept.
    keeps: bool,
    callers: Callers,
    mishaps: Mishaps,
    traces: Cell<Vec<Trace>>,
    /// Checksum of the surroundings of the running process, or else of the last one.
    last_surroundings: u32,
}

impl<L: Launcher> Program<L> {
    /// Creates the directory of the program. Starts nothing yet.
    ///
    /// # Errors
    /// The directory cannot be written.
    pub fn new(
        launcher: L,
        directory: &Path,
        answer_limit: Duration,
    ) -> Result<Program<L>, MachineError> {
        Instance::new(launcher, directory, answer_limit).map(Self::around)
    }

    /// Takes an instance, which may be running already.
    pub(crate) fn around(instance: Instance<L>) -> Self {
        remove_temporary(instance.directory());
        let mut program = Self {
            held: Held::default(),
            timing: Timing::new(instance.answer_limit()),
            restoring: None,
            warning: None,
            keeps: false,
            callers: Callers::default(),
            mishaps: Mishaps::default(),
            traces: Cell::default(),
            last_surroundings: 0,
            instance,
        };
        program.note_new_process();
        program
    }

    /// Sets who performs the effects.
    #[must_use]
    pub fn with_performer(self, worker: impl Performer) -> Self {
        Self { instance: self.instance.with_performer(worker), ..self }
    }

    pub(crate) fn instance(&self) -> &Instance<L> {
        &self.instance
    }

    pub(crate) fn into_instance(self) -> Instance<L> {
        self.instance
    }

    /// Makes a call that may stop the process. If it does, the state in that process is gone.
    pub(crate) fn may_stop<T>(&mut self, call: impl FnOnce(&mut Instance<L>) -> T) -> T {
        let was_running = self.instance.is_running();
        let outcome = call(&mut self.instance);
        if was_running && !self.instance.is_running() {
            self.warning = std::mem::take(&mut self.held).agenda.and_then(|agenda| agenda.warning);
            self.restoring = None;
        }
        outcome
    }

    fn note_new_process(&mut self) {
        let Ok(running) = self.instance.running() else { return };
        self.held = Held::new(&running.hello, self.warning.clone());
        // With other libraries, the work may not fail.
        let now = self.instance.surroundings().checksum();
        let has_moved = std::mem::replace(&mut self.last_surroundings, now) != now;
        self.mishaps.forget_spoilers(if has_moved { u64::MAX } else { self.held.applied.index });
        self.timing.started();
    }

    /// Asks the program for its state. `has_kind`: see [`SnapshotStream`].
    fn save(&self, has_kind: bool) -> Result<Box<dyn std::io::Read + Send>, MachineError> {
        let running = self.instance.running()?;
        remove_temporary(self.instance.directory());
        let id = running.new_id();
        let file = self.instance.directory().join(format!("snapshot-{id}.tmp"));
        let request = Request::Snapshot { file: &file.to_string_lossy() };
        let (asked, timing) = (Instant::now(), self.timing.clone());
        let answer = running.ask_late("snapshot", id, &request, timing.state_limit())?;
        let max_state_bytes = running.max_line_bytes - ENVELOPE_BYTES;
        Ok(Box::new(SnapshotStream::Asked {
            answer,
            file,
            max_state_bytes,
            has_kind,
            asked,
            timing,
        }))
    }

    fn ask_query(
        &self,
        query: &Bytes,
        time_ms: Option<u64>,
    ) -> Result<CommandResult, MachineError> {
        let running = self.instance.running()?;
        let id = running.new_id();
        let message = Request::Query { query, time_ms }.encode(running.encoding, id);
        if message.len() > running.max_line_bytes {
            return Ok(CommandResult::Refused(too_long(running.max_line_bytes).into()));
        }
        Ok(one_result("query", running.send("query", id, &message, self.instance.answer_limit())?)?)
    }

    /// A wrong answer restarts nothing: it would stop the commands, too, on one leader after another.
    fn list<T: DeserializeOwned>(
        &self,
        op: &'static str,
        request: &Request<'_>,
    ) -> Result<Worded<T>, MachineError> {
        let answer = match self.instance.running()?.ask(op, request, self.instance.answer_limit()) {
            Err(ProgramError::Reported(reason)) => return Ok(Err(reason)),
            answer => answer?,
        };
        Ok(match one_result(op, answer) {
            Ok(CommandResult::Done(list)) => {
                serde_json::from_slice(&list).map_err(|it| it.to_string())
            }
            Ok(other) => Err(text(&other)),
            Err(error) => Err(error.to_string()),
        })
    }
}

/// Removes temporary snapshots. Open ones can still be read.
fn remove_temporary(directory: &Path) {
    for path in fs::read_dir(directory).into_iter().flatten().flatten().map(|entry| entry.path()) {
        if path.extension().is_some_and(|extension| extension == "tmp") {
            // A program may create a directory.
            drop(fs::remove_file(&path).or_else(|_| fs::remove_dir_all(&path)));
        }
    }
}

impl<L: Launcher> Machine for Program<L> {
    fn name(&self) -> &'static str {
        PROGRAM_TYPE
    }

    fn program_version(&self) -> Option<Version> {
        self.instance.version()
    }

    fn is_durable(&self) -> bool {
        self.held.is_durable
    }

    fn start(&mut self, owner: &Attachment) -> Result<(), MachineError> {
        self.may_stop(Instance::stop_if_outdated);
        if self.instance.is_running() {
            return Ok(());
        }
        let needed = self.instance.last_needed();
        let started = self.instance.start(owner);
        if needed.is_some() && needed != self.instance.last_needed() {
            self.mishaps.forget_spoilers(u64::MAX);
        }
        started.map(|()| self.note_new_process())
    }

    fn check(&mut self) -> Result<Option<Duration>, MachineError> {
        self.may_stop(Instance::check)
    }

    fn recover(&mut self, error: MachineError) -> Result<(), MachineError> {
        self.may_stop(|instance| instance.recover(error))
    }

    fn applied(&self) -> LogId {
        self.held.applied
    }

    fn durable_index(&self) -> u64 {
        self.held.durable_index
    }

    fn apply(&mut self, entries: &[Entry]) -> Result<Vec<CommandResult>, MachineError> {
        let mut results = Vec::with_capacity(entries.len());
        while results.len() < entries.len() {
            results.extend(self.apply_some(&entries[results.len()..])?);
        }
        Ok(results)
    }

    fn query(&self, query: &Bytes) -> Result<CommandResult, MachineError> {
        self.ask_query(query, None)
    }

    fn query_at(&self, query: &Bytes, time_ms: u64) -> Result<CommandResult, MachineError> {
        self.ask_query(query, Some(time_ms).filter(|_| self.held.agenda.is_some()))
    }

    fn agenda(&self) -> Option<Agenda> {
        self.held.agenda.clone()
    }

    fn effects(&self, from: Position, limit: usize) -> Result<Listed, MachineError> {
        self.list("effects", &Request::Effects { from, limit })
    }

    fn take_traces(&self) -> Vec<Trace> {
        self.traces.take()
    }

    fn has_timers(&self) -> bool {
        self.held.keeping.is_some()
    }

    fn follow_callers(&mut self, callers: &Callers) {
        self.callers.clone_from(callers);
    }

    fn keep_failed_work(&mut self, keeps: bool) {
        self.keeps = keeps;
    }

    fn timers(&self, selection: &Selection) -> Result<Worded<Listing>, MachineError> {
        self.instance.running()?;
        // `raft` asks for failed work several times a second.
        let is_empty =
            selection.waiting == 0 && self.held.keeping.is_none_or(|it| !it.has_failed_work);
        let listing = if is_empty {
            Ok(Listing::default())
        } else {
            self.list("timers", &Request::Timers(selection))?
        };
        Ok(listing.map(|listing| self.mishaps.complete(listing)))
    }

    fn sync(&mut self) -> Result<(), MachineError> {
        if self.held.is_durable && self.held.durable_index < self.held.applied.index {
            self.instance.running()?.ask("sync", &Request::Sync, self.instance.answer_limit())?;
            self.held.durable_index = self.held.applied.index;
        }
        Ok(())
    }

    fn snapshot(&self) -> Result<Box<dyn std::io::Read + Send>, MachineError> {
        let saved = self.save(true)?;
        self.timing.snapshot_began();
        self.mishaps.snapshot_began();
        Ok(saved)
    }

    fn comparable(&self) -> Result<Option<Comparable>, MachineError> {
        self.instance.running()?;
        let equality = self.held.equality;
        equality.map(|equality| Ok(Comparable { saved: self.save(false)?, equality })).transpose()
    }

    fn wants_snapshot(&self) -> bool {
        // A durable program repeats no commands after a restart.
        self.instance.is_running()
            && !self.held.is_durable
            && (self.timing.is_snapshot_due() || self.mishaps.is_snapshot_due())
    }

    fn begin_restore(&mut self) -> Result<(), RestoreFailure> {
        self.restoring = Some(ReceivedState::create(self.instance.directory().join(RESTORE_FILE))?);
        Ok(())
    }

    fn write_restore(&mut self, bytes: &[u8]) -> Result<(), RestoreFailure> {
        self.restoring.as_mut().ok_or_else(no_restore)?.write(bytes)
    }

    fn finish_restore(&mut self, applied: LogId) -> Result<(), RestoreFailure> {
        let received = self.restoring.take().ok_or_else(no_restore)?;
        let running = self.instance.running()?;
        let restored = received.finish(running.encoding)?;
        let (state, path) = match &restored {
            RestoredState::Content(state) => (Some(state), None),
            RestoredState::File(path) => (None, Some(path.to_string_lossy())),
        };
        if state.is_some_and(|state| state.len() + ENVELOPE_BYTES > running.max_line_bytes) {
            return Err(RestoreFailure::BadSnapshot(too_long(running.max_line_bytes)));
        }
        let request = Request::Restore { state, file: path.as_deref(), applied: applied.into() };
        let began = self.instance.now();
        let answer = running.ask("restore", &request, self.timing.state_limit());
        self.timing.restore_ended(self.instance.now() - began);
        self.instance.count_restore(answer.is_ok());
        self.instance.blame_for_restore(answer.is_err());
        let answer = answer.map_err(MachineError::from)?;
        self.held.update(&answer, 0);
        self.mishaps.forget_spoilers(applied.index);
        if let RestoredState::File(path) = restored {
            // The program may have moved it.
            drop(fs::remove_file(path));
        }
        self.held.applied = applied;
        self.held.durable_index = if self.held.is_durable { applied.index } else { 0 };
        Ok(())
    }

    fn abandon_restore(&mut self) {
        self.restoring = None;
        // It can be the cause of a full disk.
        drop(fs::remove_file(self.instance.directory().join(RESTORE_FILE)));
    }

    forward! { &Self, instance:
        is_running() -> bool;
        poison() -> Option<u64>;
        validate_from_bytes() -> u64;
        validate(command: &Bytes) -> Result<ValidationResult, MachineError>;
    }

    forward! { &mut Self, instance:
        perform(effect: Effect, attempt: u32) -> Receiver<Attempt>;
        notify(notice: &Notice) -> Result<(), MachineError>;
    }
}
