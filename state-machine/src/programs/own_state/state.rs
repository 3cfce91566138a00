//! The small trait for a state that fits into memory: implement [`State`], wrap it in [`InMemory`],
//! and pass that to [`serve`](crate::serve) or to a replica. `examples/rust` has three programs.
//!
//! A command can set timers and add effects through its [`Context`]. [`Simulation`] tests a state
//! without a cluster.

mod agenda;
#[cfg(test)]
mod agenda_tests;
mod context;
mod simulation;
mod work;

use std::error::Error;
use std::io::{self, Cursor, Read};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::mpsc::{self, Receiver};
use std::thread;
use std::time::Instant;

use protocol::compat::Worded;
use protocol::machine::timers::{Listing, Selection};
use serde::Serialize;
use serde::de::DeserializeOwned;

use self::agenda::Plans;
pub use self::context::Context;
pub use self::simulation::Simulation;
use super::timing::Timing;
pub use crate::machine::Effect;
use crate::machine::mishaps::Mishaps;
use crate::machine::{
    Agenda, Attachment, Attempt, Bytes, CommandResult, Comparable, Entry, EntryKind, Equality,
    Listed, LogId, Machine, MachineError, NoSnapshot, Position, RestoreFailure, failed_attempt,
};
use crate::server::worker::panic_text;

/// An answer, or the reason why there is none. `?` accepts any error, and text.
pub type Outcome<T = Bytes> = Result<T, Box<dyn Error>>;

/// A state with a copy on every node. After a restart, it is rebuilt from the newest snapshot and
/// the log. Like a program, it gets a snapshot when the commands since the last one took 5 s.
///
/// All copies must compute the same: no clock, no random numbers, no order of a hash map. See
/// [`Machine`], which is also the trait for a state with files of its own.
///
/// Each snapshot is loaded again and compared with the state. If they differ, the snapshot fails,
/// and `outrigger status` says why. Commands continue, and the log keeps them.
pub trait State: Serialize + DeserializeOwned + PartialEq + Send + 'static {
    /// Type of the state machine, 1 to 255 bytes. It must never change, because a cluster refuses
    /// state machines of another type.
    const NAME: &'static str;

    /// How the saved states of the copies are compared; `None`: not at all. By default, arrays count
    /// in any order, because a `HashSet` is saved as one.
    const EQUALITY: Option<Equality> = Some(Equality::UnorderedJson);

    /// Executes a command, and returns the answer for the client. If it panics on a majority of the
    /// nodes, the command is skipped, and the client gets the text. A replica inside a program ends.
    /// A timer that panics is undone and kept: see `outrigger timers`. So is [`State::performed`].
    ///
    /// # Errors
    /// The command is refused with the text of the error. Changes are not undone, so check first.
    fn apply(&mut self, command: &[u8], context: &mut Context) -> Outcome;

    /// Answers a read.
    ///
    /// # Errors
    /// The query is refused with the text of the error.
    fn query(&self, query: &[u8]) -> Outcome;

    /// Like [`State::query`], with the cluster's time in ms since 1970.
    ///
    /// # Errors
    /// The query is refused with the text of the error.
    fn query_at(&self, query: &[u8], time_ms: u64) -> Outcome {
        let _ = time_ms;
        self.query(query)
    }

    /// Carries out an effect that is committed, at least once. It runs on the leader's node, on a
    /// thread of its own, which cannot be killed: give each call a timeout. `attempt` counts from 1
    /// on each leader.
    ///
    /// # Errors
    /// It is tried again after a pause, unless the error is [`GiveUp`].
    fn perform(effect: &Effect, attempt: u32) -> Outcome<String> {
        let _ = attempt;
        Err(format!("the program has no function `perform` for {:?}", effect.name).into())
    }

    /// Gets the result of an effect, or why it was given up. Runs on all copies, like `apply`.
    fn performed(&mut self, effect: &Effect, outcome: Result<&str, &str>, context: &mut Context) {
        let _ = (effect, outcome, context);
    }

    /// Returns the state as bytes; by default as JSON. Commands wait meanwhile.
    ///
    /// # Errors
    /// The snapshot fails.
    fn save(&self) -> Outcome {
        Ok(serde_json::to_vec(self)?.into())
    }

    /// Reads what `save` has returned, in this version of the program or an earlier one.
    ///
    /// # Errors
    /// The snapshot is refused.
    fn load(saved: &[u8]) -> Outcome<Self> {
        Ok(serde_json::from_slice(saved)?)
    }
}

/// An error of [`State::perform`] after which the effect is not tried again.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct GiveUp(pub String);

/// A [`State`] as a [`Machine`].
#[derive(Debug)]
pub struct InMemory<S> {
    state: S,
    plans: Plans,
    /// Why a timer or an outcome was dropped last, and when.
    warning: Option<(String, u64)>,
    cluster: u128,
    applied: LogId,
    restoring: Vec<u8>,
    timing: Timing,
    /// The state before the first command, for a rebuild. `None` if it cannot be saved.
    first: Option<Bytes>,
    /// Whether work that fails now is kept.
    keeps: bool,
    callers: crate::machine::Callers,
    mishaps: Mishaps,
    /// Failed work has left changes behind. Nobody may see the state before the next start.
    is_spoiled: bool,
    /// The state is saved before this many further timers and outcomes.
    careful_runs: usize,
}

impl<S: State> InMemory<S> {
    /// Takes the state before the first command. It must be the same on all nodes.
    pub fn new(state: S) -> Self {
        Self {
            state,
            plans: Plans::default(),
            warning: None,
            cluster: 0,
            applied: LogId::default(),
            restoring: Vec::new(),
            timing: Timing::default(),
            first: None,
            keeps: false,
            callers: crate::machine::Callers::default(),
            mishaps: Mishaps::default(),
            is_spoiled: false,
            careful_runs: 0,
        }
    }

    /// First the timers that are due, then the entry itself.
    fn apply_entry(&mut self, entry: &Entry) -> Result<CommandResult, MachineError> {
        let (index, header) = (self.applied.index + 1, entry.header);
        self.applied = LogId { term: header.term, index };
        let event = entry.event();
        if header.kind == EntryKind::Skip && event.is_none() {
            return Ok(CommandResult::Skipped);
        }
        let mut context = Context::new(index, header.time_ms, self.cluster);
        if let Some(back_ms) = event.as_ref().and_then(|event| event.back_ms) {
            self.plans.set_back(back_ms);
        }
        self.fire_timers(&mut context)?;
        let Some(event) = event else {
            context.session = header.session;
            context.caller = self.callers.of(index).map(str::to_owned);
            return Ok(result_of(self.run_command(&entry.command, &mut context)));
        };
        self.apply_event(event, &mut context).map(|()| CommandResult::Skipped)
    }

    fn check_unspoiled(&self) -> Result<(), MachineError> {
        if self.is_spoiled { Err(spoiled()) } else { Ok(()) }
    }

    /// At a limit, only the end of a command shows whether it must be refused. So it needs a copy.
    fn run_command(&mut self, command: &[u8], context: &mut Context) -> Outcome {
        let before = self.plans.is_full().then(|| self.state.save()).transpose()?;
        let answer = self.state.apply(command, context)?;
        let changes = context.take_changes();
        if let Some((before, reason)) =
            before.and_then(|it| Some((it, self.plans.refusal(&changes)?)))
        {
            self.state = S::load(&before)?;
            return Err(reason.into());
        }
        self.plans.change(changes);
        Ok(answer)
    }

    /// Returns a saved state with its timers and effects.
    fn with_plans(&self, saved: Outcome) -> Box<dyn Read + Send> {
        match saved {
            Ok(saved) => {
                let trailer = self.plans.trailer(&saved);
                Box::new(Cursor::new(saved).chain(Cursor::new(trailer)))
            }
            Err(error) => Box::new(Unsaved(error.to_string())),
        }
    }

    fn save_exactly(&self) -> Outcome {
        let saved = self.state.save().map_err(|error| format!("`save` failed: {error}"))?;
        let loaded = S::load(&saved).map_err(|error| format!("`load` failed: {error}"))?;
        let differs = "`load` returns another state than `save` had; look for skipped fields, \
                       `Some(None)` and floats that are not finite";
        if loaded == self.state { Ok(saved) } else { Err(differs.into()) }
    }
}

impl<S: State> Machine for InMemory<S> {
    fn name(&self) -> &'static str {
        S::NAME
    }

    fn start(&mut self, owner: &Attachment) -> Result<(), MachineError> {
        (self.cluster, self.is_spoiled) = (owner.cluster, false);
        if self.first.is_none() && self.applied.index == 0 {
            // A snapshot reports a `save` that panics.
            self.first = catch_unwind(AssertUnwindSafe(|| self.save_exactly().ok())).ok().flatten();
        }
        Ok(())
    }

    fn is_running(&self) -> bool {
        !self.is_spoiled
    }

    /// The process goes on, because it can be the user's own. `raft` then finds an empty state.
    fn recover(&mut self, error: MachineError) -> Result<(), MachineError> {
        let first = self.first.as_ref().filter(|_| self.is_spoiled);
        self.state = first.and_then(|first| S::load(first).ok()).ok_or(error)?;
        (self.plans, self.applied) = (Plans::default(), LogId::default());
        self.timing.started();
        Ok(())
    }

    fn applied(&self) -> LogId {
        self.applied
    }

    fn durable_index(&self) -> u64 {
        0
    }

    fn apply(&mut self, entries: &[Entry]) -> Result<Vec<CommandResult>, MachineError> {
        self.check_unspoiled()?;
        let began = Instant::now();
        let results = entries.iter().map(|entry| self.apply_entry(entry)).collect();
        self.timing.applied(began.elapsed());
        results
    }

    fn query(&self, query: &Bytes) -> Result<CommandResult, MachineError> {
        self.check_unspoiled()?;
        Ok(result_of(self.state.query(query)))
    }

    fn query_at(&self, query: &Bytes, time_ms: u64) -> Result<CommandResult, MachineError> {
        self.check_unspoiled()?;
        Ok(result_of(self.state.query_at(query, time_ms)))
    }

    fn agenda(&self) -> Option<Agenda> {
        self.is_running().then(|| Agenda { warning: self.warning.clone(), ..self.plans.agenda() })
    }

    fn has_timers(&self) -> bool {
        true
    }

    fn follow_callers(&mut self, callers: &crate::machine::Callers) {
        self.callers.clone_from(callers);
    }

    fn keep_failed_work(&mut self, keeps: bool) {
        self.keeps = keeps && self.first.is_some();
    }

    fn timers(&self, selection: &Selection) -> Result<Worded<Listing>, MachineError> {
        Ok(Ok(self.mishaps.complete(self.plans.list(selection))))
    }

    fn effects(&self, from: Position, limit: usize) -> Result<Listed, MachineError> {
        Ok(Ok(self.plans.effects(from).take(limit).cloned().collect()))
    }

    fn perform(&mut self, effect: Effect, attempt: u32) -> Receiver<Attempt> {
        let (end, ended) = mpsc::sync_channel(1);
        let perform = move || {
            drop(end.send(match catch_unwind(|| S::perform(&effect, attempt)) {
                Ok(Ok(result)) => Attempt::Done(result),
                Ok(Err(error)) if error.is::<GiveUp>() => Attempt::GivenUp(error.to_string()),
                Ok(Err(error)) => Attempt::Failed(error.to_string()),
                Err(panic) => Attempt::Failed(format!("panic: {}", panic_text(panic.as_ref()))),
            }));
        };
        match thread::Builder::new().name("effect".to_owned()).spawn(perform) {
            Ok(_detached) => ended,
            Err(error) => failed_attempt(format!("cannot start a thread: {error}")),
        }
    }

    fn sync(&mut self) -> Result<(), MachineError> {
        Ok(())
    }

    fn snapshot(&self) -> Result<Box<dyn Read + Send>, MachineError> {
        self.check_unspoiled()?;
        self.timing.snapshot_began();
        self.mishaps.snapshot_began();
        let (began, saved) = (Instant::now(), self.save_exactly());
        self.timing.snapshot_ended(began.elapsed());
        Ok(self.with_plans(saved))
    }

    fn panics_only_at_commands(&self) -> bool {
        true
    }

    fn comparable(&self) -> Result<Option<Comparable>, MachineError> {
        self.check_unspoiled()?;
        let comparable =
            |equality| Comparable { saved: self.with_plans(self.state.save()), equality };
        Ok(S::EQUALITY.map(comparable))
    }

    fn wants_snapshot(&self) -> bool {
        self.timing.is_snapshot_due() || self.mishaps.is_snapshot_due()
    }

    fn begin_restore(&mut self) -> Result<(), RestoreFailure> {
        self.abandon_restore();
        Ok(())
    }

    fn write_restore(&mut self, bytes: &[u8]) -> Result<(), RestoreFailure> {
        self.restoring.extend_from_slice(bytes);
        Ok(())
    }

    fn finish_restore(&mut self, applied: LogId) -> Result<(), RestoreFailure> {
        let refuse = |error| RestoreFailure::BadSnapshot(format!("`load` failed: {error}"));
        let saved = std::mem::take(&mut self.restoring);
        let (state, plans) = Plans::split_off(&saved).map_err(refuse)?;
        (self.state, self.plans) = (S::load(state).map_err(refuse)?, plans);
        self.applied = applied;
        self.mishaps.forget_spoilers(applied.index);
        self.timing.started();
        Ok(())
    }

    fn abandon_restore(&mut self) {
        self.restoring = Vec::new();
    }
}

fn spoiled() -> MachineError {
    MachineError::Program("the state is being rebuilt".to_owned())
}

fn result_of(outcome: Outcome) -> CommandResult {
    match outcome {
        Ok(answer) => CommandResult::Done(answer),
        Err(reason) => CommandResult::Refused(reason.to_string().into()),
    }
}

/// A snapshot that fails when it is read. An error of [`Machine::snapshot`] would end the process.
struct Unsaved(String);

impl Read for Unsaved {
    fn read(&mut self, _buffer: &mut [u8]) -> io::Result<usize> {
        Err(io::Error::other(NoSnapshot(format!("the state cannot be saved: {}", self.0))))
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::time::Duration;

    use super::*;
    use crate::test_support::entries;

    #[derive(Default, PartialEq, Serialize, serde::Deserialize)]
    struct Sample {
        number: f64,
        seats: BTreeMap<(u8, u8), bool>,
        #[serde(skip)]
        has_changed: bool,
    }

    impl State for Sample {
        const NAME: &str = "sample";

        fn apply(&mut self, command: &[u8], context: &mut Context) -> Outcome {
            match str::from_utf8(command)? {
                "seat" => self.seats = [((1, 1), true)].into(),
                "change" => self.has_changed = true,
                number => self.number = number.parse().or(Err("no number"))?,
            }
            Ok(context.index.to_string().into())
        }

        fn query(&self, _query: &[u8]) -> Outcome {
            Ok(self.number.to_string().into())
        }
    }

    #[test]
    fn state_is_restored_and_survives_a_bad_snapshot() {
        use CommandResult::{Done, Refused, Skipped};
        let [mut first, mut second] = [(); 2].map(|()| InMemory::new(Sample::default()));
        let results = first.apply(&entries(2, &["-", "1.5", "x"])).unwrap();
        assert_eq!(results, [Skipped, Done("2".into()), Refused("no number".into())]);
        let saved = io::read_to_string(first.snapshot().unwrap()).unwrap();
        for (saved, index, is_valid) in [(&saved[..], 9, true), (&saved[1..], 12, false)] {
            second.begin_restore().unwrap();
            saved.as_bytes().chunks(3).for_each(|piece| second.write_restore(piece).unwrap());
            assert_eq!(second.finish_restore(LogId { term: 2, index }).is_ok(), is_valid);
            assert_eq!(second.query(&Bytes::new()).unwrap(), Done("1.5".into()));
            assert_eq!(second.applied().index, 9);
        }
    }

    /// Found by review.
    #[test]
    fn state_wants_a_snapshot_after_five_seconds_of_commands() {
        let mut machine = InMemory::new(Sample::default());
        machine.timing.applied(Duration::from_nanos(4_999_999_999));
        assert!(!machine.wants_snapshot());
        machine.apply(&entries(1, &["1"; 100])).unwrap();
        assert!(machine.wants_snapshot());
        machine.snapshot().unwrap();
        assert!(!machine.wants_snapshot());
    }

    #[test]
    fn state_that_cannot_be_saved_exactly_gets_no_snapshot() {
        for (command, reason) in
            [("seat", "`save` failed"), ("inf", "`load` failed"), ("change", "another state")]
        {
            let mut machine = InMemory::new(Sample::default());
            machine.apply(&[Entry::with_command(command)]).unwrap();
            let error = io::read_to_string(machine.snapshot().unwrap()).unwrap_err();
            assert!(error.downcast::<NoSnapshot>().unwrap().0.contains(reason), "{command}");
        }
    }
}
