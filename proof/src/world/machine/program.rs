//! A program as the state machine. The real `Program` talks to the key-value store in memory, which
//! takes the place of a child process and fails at random.

use std::collections::BTreeMap;
use std::sync::mpsc::{self, Receiver};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use protocol::machine::agenda::{Attempt, Effect};
use protocol::machine::versions::Version;
use rand::RngExt;
use serde_json::{Value, json};
use state_machine::Program;
use state_machine::machine::MachineError;
use state_machine::machine::attachment::Attachment;
use state_machine::machine::hosted::AnyMachine as Boxed;
use state_machine::programs::subprocess::{
    Answer, Conversation, Launcher, Message, Performer, ProgramError,
};
use tempfile::TempDir;

use super::super::random::{Rng, pick};
use super::disk::MachineDisk;
use super::engine::{SharedState, WorldEngine};
use super::performer::Attempts;
use super::shelf::{BREAKING_VERSION, Shelf};
use super::tables::TablesProgram;
use crate::kv_program::{KvProgram, Package};

/// Time that a program has for an answer.
const ANSWER_LIMIT: Duration = Duration::from_secs(2);
/// Tables measure the real time, and a busy machine must not change a run.
const LIMIT_OF_TABLES: Duration = Duration::from_mins(5);
/// A restore may take longer, but a run must not wait so long.
const LONGEST_HANG: Duration = Duration::from_secs(5);

// Faults of a program.
const ENDS_BEFORE: &str = "programs that end before they handle a request";
const ENDS_AFTER: &str = "programs that end before they answer";
const ENDS_IDLE: &str = "programs that end while they are idle";
const HANGS: &str = "programs that hang";
const IS_LATE: &str = "late answers of a program";
const BREAKS_OFF: &str = "answers of a program that break off";
const LACKS_RESULTS: &str = "answers of a program without results";

/// All faults of a program.
pub const PROGRAM_FAULTS: [&str; 7] =
    [ENDS_BEFORE, ENDS_AFTER, ENDS_IDLE, HANGS, IS_LATE, BREAKS_OFF, LACKS_RESULTS];

/// A call of a function that can change the tables.
#[derive(Clone, Debug)]
pub struct Called {
    pub entry: u64,
    pub name: String,
    pub version: Version,
}

/// Clock, faults, versions and effects of the programs on one machine. Clones share them.
#[derive(Clone)]
pub struct Script(Arc<Mutex<State>>);

struct State {
    /// Advances while a program takes time for an answer.
    now: Instant,
    rng: Rng,
    /// Probability of a fault at the next request.
    risk: f64,
    faults_stopped: bool,
    /// Injected faults that were not counted yet.
    faults: Vec<&'static str>,
    /// The entries whose commands raise an exception, and whether they have done so.
    exceptions: BTreeMap<u64, bool>,
    shelf: Option<Shelf>,
    /// `None`: the program has no timers and effects.
    attempts: Option<Attempts>,
    /// The installed package. `None`: the program reports no surroundings.
    package: Option<Package>,
    /// The package of the running program.
    loaded: Option<Package>,
    /// The effects of a program with tables that have begun. `None` if no run of it has luck.
    mails: Option<Vec<Effect>>,
    /// Whether it runs for all copies, so that it need not be deterministic.
    has_luck: bool,
    /// The calls of such runs.
    calls: Vec<Called>,
}

impl Script {
    pub fn new(
        now: Instant,
        rng: Rng,
        shelf: Option<Shelf>,
        attempts: Option<Attempts>,
        runs_once: bool,
    ) -> Self {
        let state = State {
            now,
            rng,
            risk: 0.0,
            faults_stopped: false,
            faults: Vec::new(),
            exceptions: BTreeMap::new(),
            shelf,
            attempts,
            package: None,
            loaded: None,
            mails: runs_once.then(Vec::new),
            has_luck: false,
            calls: Vec::new(),
        };
        Self(Arc::new(Mutex::new(state)))
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Uses the shelf, if the program has versions.
    pub fn shelf<T>(&self, with: impl FnOnce(&mut Shelf) -> T) -> Option<T> {
        self.state().shelf.as_mut().map(with)
    }

    /// Uses the attempts, if the program has effects.
    pub fn attempts<T>(&self, with: impl FnOnce(&mut Attempts) -> T) -> Option<T> {
        self.state().attempts.as_mut().map(with)
    }

    /// Gives luck to each run during this call.
    pub(super) fn with_luck<T>(&self, call: impl FnOnce() -> T) -> T {
        self.state().has_luck = true;
        let answer = call();
        self.state().has_luck = false;
        answer
    }

    /// Returns the effects of a program with tables that have begun since the last call.
    pub fn take_mails(&self) -> Vec<Effect> {
        self.state().mails.as_mut().map_or_default(std::mem::take)
    }

    /// Returns the calls of runs with luck since the last time.
    pub fn take_calls(&self) -> Vec<Called> {
        std::mem::take(&mut self.state().calls)
    }

    /// Installs a package, for the next start of the program.
    pub fn install(&self, package: Package) {
        self.state().package = Some(package);
    }

    /// Returns whether the program runs with another package than the installed one.
    pub fn has_outdated_package(&self) -> bool {
        let state = self.state();
        state.loaded.is_some() && state.loaded != state.package
    }

    /// Returns the package of the running program.
    pub fn loaded(&self) -> Option<Package> {
        self.state().loaded
    }

    /// Sets the clock before a call to the state machine.
    pub fn set_clock(&self, now: Instant) {
        self.state().now = now;
        self.attempts(|attempts| attempts.advance(now));
    }

    /// Returns the time that the program has taken since then.
    pub fn busy(&self, since: Instant) -> Duration {
        self.state().now.saturating_duration_since(since)
    }

    /// Returns the faults since the last call.
    pub fn take_faults(&self) -> Vec<&'static str> {
        std::mem::take(&mut self.state().faults)
    }

    /// Makes the program raise an exception at this entry, if it is a command.
    pub fn begin_raising(&self, entry: u64) {
        self.state().exceptions.insert(entry, false);
    }

    /// Returns whether the program has raised an exception at this entry.
    pub fn has_raised(&self, entry: u64) -> bool {
        self.state().exceptions.get(&entry) == Some(&true)
    }

    /// Lets the program apply this entry again.
    pub fn end_raising(&self, entry: u64) {
        self.state().exceptions.remove(&entry);
    }

    /// Injects no more faults.
    pub fn stop_faults(&self) {
        self.state().faults_stopped = true;
    }
}

impl Performer for Script {
    fn begin(
        &mut self,
        effect: Effect,
        _: u32,
        _: Attachment,
        _: Option<Version>,
    ) -> Receiver<Attempt> {
        let State { now, rng, faults_stopped, attempts, mails, .. } = &mut *self.state();
        if let Some(mails) = mails {
            // A workflow takes an empty result as a failure.
            let result =
                if effect.name == "ship" && !effect.time_ms.is_multiple_of(8) { "1" } else { "" };
            mails.push(effect);
            let (end, attempt) = mpsc::sync_channel(1);
            drop(end.send(Attempt::Done(result.to_owned())));
            return attempt;
        }
        attempts.as_mut().expect("the program has effects").begin(
            effect,
            *now,
            !*faults_stopped,
            rng,
        )
    }
}

impl State {
    /// Returns the first command of a request that raises an exception. It begins at `first`.
    fn raise(&mut self, first: u64, message: &Message) -> Option<u64> {
        self.exceptions.range(first..).next()?;
        let request: Value = serde_json::from_slice(&message.head).ok()?;
        let commands = request["entries"].as_array()?.iter().filter(|it| it["event"].is_null());
        let mut indexes = commands.filter_map(|command| command["index"].as_u64());
        let entry = indexes.find(|index| self.exceptions.contains_key(index))?;
        self.exceptions.insert(entry, true);
        Some(entry)
    }

    /// A command raises its exception after its statements.
    fn answer_with_tables(&mut self, program: &TablesProgram, id: u64) -> String {
        let mut answer = program.answer();
        let ending = program.command().filter(|_| answer["ask"].is_null());
        if let Some(has_raised) = ending.and_then(|entry| self.exceptions.get_mut(&entry)) {
            (*has_raised, answer) = (true, json!({"error": "KeyError"}));
        }
        answer["id"] = id.into();
        answer.to_string()
    }

    /// Draws a fault for this request. One fault is often followed by another.
    fn draw(&mut self) -> Option<&'static str> {
        let risk = std::mem::replace(&mut self.risk, 0.001);
        if self.faults_stopped || !self.rng.random_bool(risk) {
            return None;
        }
        self.risk = pick([0.001, 0.3], &mut self.rng);
        let faults = [ENDS_BEFORE, ENDS_AFTER, HANGS, IS_LATE, BREAKS_OFF, LACKS_RESULTS];
        let fault = pick(faults, &mut self.rng);
        self.faults.push(fault);
        Some(fault)
    }
}

/// Starts programs.
pub struct ScriptedLauncher {
    script: Script,
    disk: MachineDisk,
    view: SharedState,
    /// For snapshots on their way.
    _directory: TempDir,
}

/// Creates the state machine. Starts no program yet.
pub fn new_program(
    script: &Script,
    disk: &MachineDisk,
    view: &SharedState,
) -> Result<Boxed, MachineError> {
    let directory = tempfile::tempdir().map_err(MachineError::storage("creating a directory"))?;
    let (path, tables) = (directory.path().to_owned(), disk.tables());
    let (script, disk, view) = (script.clone(), disk.clone(), view.clone());
    let launcher = ScriptedLauncher { script: script.clone(), disk, view, _directory: directory };
    let (path, limit) = tables.map_or((path, ANSWER_LIMIT), |path| (path, LIMIT_OF_TABLES));
    Ok(Program::new(launcher, &path, limit)?.with_performer(script).hosted(false))
}

impl Launcher for ScriptedLauncher {
    type Running = RunningProgram;

    fn launch(&mut self) -> Result<RunningProgram, ProgramError> {
        let engine = WorldEngine::open(self.disk.clone(), self.view.clone());
        let engine = engine.map_err(|error| ProgramError::Reported(error.to_string()))?;
        let missing = || ProgramError::Version("this node has no copy of the version".to_owned());
        let rules = self.script.shelf(|shelf| shelf.launch().ok_or_else(missing)).transpose()?;
        let program = KvProgram::new(engine, self.disk.keeps()).with_rule(rules.map(|it| it.0));
        let program = program.with_plans(self.script.attempts(|_| 1)).with_comparisons();
        let package = self.script.state().package;
        self.script.state().loaded = package;
        let program = program.with_package(package);
        let (script, disk, view) = (self.script.clone(), self.disk.clone(), self.view.clone());
        let runs_once = script.state().mails.is_some();
        let tables = disk.tables().and(rules).map(|it| TablesProgram::new(it, runs_once));
        Ok(RunningProgram { program, tables, rules, script, disk, view })
    }

    fn now(&self) -> Instant {
        self.script.state().now
    }
}

/// A program. It is durable if the disk keeps data.
pub struct RunningProgram {
    program: KvProgram<WorldEngine>,
    /// It answers in the place of `program`.
    tables: Option<TablesProgram>,
    rules: Option<Version>,
    script: Script,
    disk: MachineDisk,
    view: SharedState,
}

/// Returns whether [`BREAKING_VERSION`] ends at this entry.
pub fn breaks_at(index: u64) -> bool {
    index.is_multiple_of(64)
}

/// Returns whether a request has an entry at which [`BREAKING_VERSION`] ends.
fn breaks(message: &Message) -> bool {
    let request: Value = serde_json::from_slice(&message.head).unwrap_or_default();
    let mut entries = request["entries"].as_array().into_iter().flatten();
    entries.any(|entry| entry["index"].as_u64().is_some_and(breaks_at))
}

impl Conversation for RunningProgram {
    fn ask(
        &mut self,
        op: &'static str,
        id: u64,
        message: &Message,
        limit: Duration,
    ) -> Result<Answer, ProgramError> {
        let mut script = self.script.state();
        let mut fault = script.draw();
        let luck = script.has_luck.then(|| script.rng.random_range(0..1 << 50));
        self.tables.iter_mut().for_each(|tables| tables.hear(&message.head, luck));
        script.calls.extend(luck.and(self.tables.as_ref()).and_then(TablesProgram::called));
        let breaks = || match &self.tables {
            Some(tables) => tables.command().is_some_and(breaks_at),
            None => breaks(message),
        };
        if fault == Some(ENDS_BEFORE) || self.rules == Some(BREAKING_VERSION) && breaks() {
            return Err(ProgramError::Closed("output"));
        }
        let first = self.program.applied() + 1;
        let answer = if let Some(tables) = &self.tables {
            // No majority decides about a timer or a query, so the node would believe these.
            let is_believed =
                tables.command().is_none() && matches!(fault, Some(HANGS | LACKS_RESULTS));
            fault = if is_believed { Some(ENDS_AFTER) } else { fault };
            script.answer_with_tables(tables, id)
        } else if let Some(entry) = script.raise(first, message) {
            json!({"id": id, "error": "KeyError", "entry": entry}).to_string()
        } else {
            self.program.answer(&message.head)
        };
        let mut answer = answer.into_bytes();
        if let (Some(shelf), Some(rules), "apply") = (&mut script.shelf, self.rules, op) {
            shelf.applied.push((rules, first..=self.program.applied()));
        }
        match fault {
            Some(ENDS_AFTER) => return Err(ProgramError::Closed("output")),
            Some(HANGS) => {
                script.now += limit.min(LONGEST_HANG);
                return Err(ProgramError::Silent { op, limit });
            }
            Some(IS_LATE) => {
                let part = script.rng.random_range(0.0..1.0);
                script.now += ANSWER_LIMIT.mul_f64(part);
            }
            Some(BREAKS_OFF) => answer.truncate(script.rng.random_range(0..answer.len())),
            // Without the position in its answer to `hello`, a durable program would break the
            // protocol in a way that cannot be detected.
            Some(LACKS_RESULTS) if op != "hello" => {
                answer = json!({ "id": id }).to_string().into_bytes();
            }
            _ => {}
        }
        Answer::parse(&answer).map_err(|error| ProgramError::BadAnswer {
            reason: format!("{error:?}"),
            line: String::from_utf8_lossy(&answer).into_owned(),
        })
    }

    fn ask_late(
        &mut self,
        op: &'static str,
        id: u64,
        message: &Message,
        limit: Duration,
    ) -> Result<Receiver<Answer>, ProgramError> {
        let (send, answer) = mpsc::sync_channel(1);
        drop(send.send(self.ask(op, id, message, limit)?));
        Ok(answer)
    }

    fn check(&mut self) -> Result<(), ProgramError> {
        let mut script = self.script.state();
        if script.faults_stopped || !script.rng.random_bool(0.01) {
            return Ok(());
        }
        script.faults.push(ENDS_IDLE);
        Err(ProgramError::Stopped)
    }

    fn kill(&mut self) {}
}

/// The program ends, and leaves only its disk.
impl Drop for RunningProgram {
    fn drop(&mut self) {
        self.view.clear();
        self.script.state().loaded = None;
        self.script.shelf(|shelf| shelf.running = None);
        // After a power failure, the whole machine ends soon.
        if !self.disk.is_dead() {
            self.disk.process_ends();
        }
    }
}
