//! Tables for the tests of a program: the code of a node, without a cluster.
//!
//! The test is the program, too. Both sides write lines of JSON. The test gives an [`Order`]. It then
//! gets requests as a program does, and at last a line with `done`. A refusal there has its text in `refused`, and its
//! kind in `code`.

use std::cell::RefCell;
use std::io::{self, BufRead, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use protocol::client::MAX_COMMAND_BYTES;
use protocol::machine::agenda::MAX_EFFECT_BYTES;
use protocol::machine::timers::{MAX_LISTED, Selection};
use protocol::tables::rejection::Rejection;
use serde::Deserialize;
use serde_json::value::RawValue;
use serde_json::{Value, json};

use super::migrated::{Kept, SLOW_START};
use super::{export, test_connection};
use crate::machine::tables::TablesQuery;
use crate::machine::{CommandResult, Effect, Entry, Event, MachineError, Position};
use crate::tables::entries::{RunOptions, Tables};
use crate::tables::reads::Reader;
use crate::tables::schema::{Declaration, schedules};
use crate::tables::sql::Failure;
use crate::tables::work::{
    Broken, End, MAX_LINE_BYTES, Remarks, Reply, Rules, Run, Said, error_reply, long_result,
    request, workflows,
};

/// A debugger may hold the test.
const LIMIT: Duration = Duration::from_hours(1);
/// Most entries for timers at one time. More mean that timers set timers without a delay.
const MAX_WAKES: usize = 10_000;

#[derive(Deserialize)]
#[serde(rename_all = "lowercase")]
enum Order {
    /// Begins with the file of `outrigger export`. It comes before `Start`.
    Load(PathBuf),
    /// With the field of `hello`, and the first time.
    Start(Value, u64),
    Submit(String),
    /// A command, and its caller.
    Signed(String, String),
    Query(String),
    /// Describes the workflow with this id.
    Workflow(String),
    /// Lets this many milliseconds pass.
    Advance(u64),
    /// Ends an effect.
    Finish(Box<Event>),
    /// A statement of the [connection for tests](test_connection), and its values.
    Execute(String, Vec<Box<RawValue>>),
}

impl Order {
    /// Says why a node would not take this command or query.
    fn too_large(&self) -> Option<String> {
        let (Self::Submit(text) | Self::Signed(text, _) | Self::Query(text)) = self else {
            return None;
        };
        (text.len() > MAX_COMMAND_BYTES)
            .then(|| format!("too large: {} bytes; the limit is {MAX_COMMAND_BYTES}", text.len()))
    }
}

struct Test<R, W> {
    input: RefCell<R>,
    output: RefCell<W>,
}

impl<R: BufRead, W: Write> Test<R, W> {
    fn write(&self, members: &[u8]) -> io::Result<()> {
        let mut output = self.output.borrow_mut();
        output.write_all(&[b"{", members, b"}\n"].concat()).and_then(|()| output.flush())
    }

    fn read(&self) -> io::Result<String> {
        let mut line = String::new();
        self.input.borrow_mut().read_line(&mut line).map(|_| line)
    }

    fn converse(&self, run: &Run<'_>, reply: &mut Reply<'_>) -> io::Result<End> {
        self.write(&request(run))?;
        let mut is_too_long = false;
        loop {
            let line = self.read()?;
            let mut said: Said = serde_json::from_str(&line)?;
            is_too_long |= line.len() > MAX_LINE_BYTES;
            // A node ends the program. A test must get a reply to its request, and end its run.
            if is_too_long {
                if said.ask.is_none() {
                    return Ok(End::Failed(Broken::TooLong.to_string()));
                }
                let error = error_reply("SqlError", &Broken::TooLong.to_string());
                let members = said.answer(Instant::now() + LIMIT, &mut |_| error.clone());
                self.write(&members.unwrap_or(error.members))?;
                continue;
            }
            let remarks = Remarks {
                refusal_data: said.data.take(),
                is_by_author: said.by_author,
                ..Remarks::default()
            };
            match said.answer(Instant::now() + LIMIT, reply) {
                Ok(members) => self.write(&members)?,
                Err(end) => {
                    drop(run.remarks.set(remarks));
                    return Ok(end);
                }
            }
        }
    }
}

impl<R: BufRead, W: Write> Rules for Test<R, W> {
    fn run(&self, run: &Run<'_>, _: Instant, reply: &mut Reply<'_>) -> Result<End, Broken> {
        self.converse(run, reply).map_err(|error| Broken::Other(error.to_string()))
    }
}

struct Simulation<'a> {
    rules: &'a dyn Rules,
    tables: Tables,
    time_ms: u64,
    /// Whether no order has come yet.
    is_blank: bool,
}

impl Simulation<'_> {
    fn obey(&mut self, order: Order) -> Result<CommandResult, MachineError> {
        if !self.tables.sql.db.is_autocommit() && !matches!(order, Order::Execute(..)) {
            return Err(failed(
                "the connection of this test has a transaction open. Commit it first",
            ));
        }
        let is_blank = std::mem::take(&mut self.is_blank);
        match order {
            Order::Execute(text, values) => {
                let values: Vec<_> = values.iter().map(|it| &**it).collect();
                let ran = test_connection::run(&self.tables.sql, &text, &values, self.time_ms);
                let members = match ran {
                    Ok(members) => members,
                    Err(Failure::Rejected { kind, detail, .. }) => {
                        error_reply(kind, &detail).members
                    }
                    Err(Failure::TimeIsOver) => {
                        return Err(failed("the statement was interrupted"));
                    }
                    Err(Failure::Machine(error)) => return Err(failed(error)),
                };
                Ok(CommandResult::Done([b"{", &members[..], b"}"].concat().into()))
            }
            Order::Load(file) => {
                let cannot =
                    |error| failed(format!("cannot begin with {}: {error}", file.display()));
                let copy = self.tables.database().path.with_file_name("copy-export");
                let loaded = export::copy_for_test(&file, &copy)
                    .and_then(|()| Ok(self.tables.replace_file(&copy)?));
                loaded.map(|()| CommandResult::Skipped).map_err(cannot)
            }
            Order::Start(tables, time_ms) => {
                let mut declaration = Declaration::read(None, &tables).map_err(failed)?;
                declaration.has_package = true;
                self.time_ms = self.time_ms.max(time_ms).max(1);
                match Kept::of(&declaration, &tables, self.time_ms).filter(|_| is_blank) {
                    Some(kept) => self.start_as_before(declaration, &kept)?,
                    None => self.start(declaration)?,
                }
                Ok(CommandResult::Skipped)
            }
            Order::Workflow(id) => {
                let found =
                    workflows::describe_with_failure(&self.tables.sql, &id).map_err(failed)?;
                Ok(found.map_or(CommandResult::Skipped, |it| CommandResult::Done(it.into())))
            }
            Order::Submit(command) => self.apply(Entry::with_command(command)),
            Order::Signed(command, caller) => {
                self.tables.callers =
                    [(self.tables.applied().index + 1, &*caller)].into_iter().collect();
                let result = self.apply(Entry::with_command(command));
                self.tables.callers = crate::machine::Callers::default();
                result
            }
            Order::Query(query) => {
                let mut reader = Reader::new(Arc::clone(self.tables.database()), 0);
                reader.limit = LIMIT;
                let program = (self.rules, &*self.tables.declaration);
                let query = TablesQuery::new(query, self.time_ms);
                reader.answer(program, &query, Instant::now()).map_err(failed)?.map_err(failed)
            }
            Order::Advance(ms) => self.advance(self.time_ms.saturating_add(ms)),
            Order::Finish(event) => self.finish(*event),
        }
    }

    fn start(&mut self, declaration: Declaration) -> Result<(), MachineError> {
        if let Some(unfit) = self.tables.first_unfit(self.rules, &declaration, 0).map_err(failed)? {
            return Err(failed(unfit));
        }
        let earlier = Arc::clone(&self.tables.declaration);
        self.tables.serve(Arc::new(declaration))?;
        if let Err(error) = self.apply(Entry::with_event(&Event::default(), 0)) {
            // As a cluster goes back.
            return self.tables.serve(earlier).and(Err(error));
        }
        // As in a cluster, the workflows that have failed go on with the new version.
        let select = "SELECT entry || '-' || number FROM outrigger_work WHERE workflow IS NOT NULL AND at_ms IS NULL ORDER BY entry, number";
        for id in self.tables.sql.texts(select).map_err(failed)? {
            self.apply(Entry::with_event(&Event::retry(&id), 0))?;
        }
        Ok(())
    }

    /// Begins with the tables of an earlier test that has had the same start, or keeps them for the next one.
    fn start_as_before(
        &mut self,
        declaration: Declaration,
        kept: &Kept,
    ) -> Result<(), MachineError> {
        let copy = self.tables.database().path.with_file_name("copy-migrated");
        if kept.copy_to(&copy) {
            self.tables.replace_file(&copy)?;
            self.tables.follow_level();
            return self.tables.serve(Arc::new(declaration));
        }

        let began = Instant::now();
        self.start(declaration)?;
        if began.elapsed() >= SLOW_START {
            drop(kept.save(&self.tables));
        }
        Ok(())
    }

    /// Does with the end of an effect what its node and the leader do.
    fn finish(&mut self, mut event: Event) -> Result<CommandResult, MachineError> {
        let effects = self.tables.effects(Position::default(), usize::MAX)?;
        if let Some(effect) =
            effects.into_iter().find(|it| Some(id_for_receiver(it)) == event.effect.as_deref())
        {
            let options = self.tables.options_of_effect(
                Position::of(&effect.id).unwrap_or_default(),
                1,
                0,
            )?;
            match event.result.as_deref().and_then(|it| long_result(it.as_bytes())) {
                Some(why) if options.has_reader => {
                    return Err(failed(format!(
                        "the effect {} has happened, but {why}",
                        effect.name
                    )));
                }
                Some(_) => event.result = None,
                None => {}
            }
            event.effect = Some(effect.id);
        }
        if let Some(error) = &mut event.error {
            error.truncate(error.floor_char_boundary(MAX_EFFECT_BYTES));
        }
        self.apply(Entry::with_event(&event, 0))
    }

    /// Each timer fires at its own time.
    fn advance(&mut self, end_ms: u64) -> Result<CommandResult, MachineError> {
        let mut wakes = 0;
        while let Some(at_ms) = self.tables.agenda().wake_at_ms.filter(|at_ms| *at_ms <= end_ms) {
            (wakes, self.time_ms) =
                if at_ms > self.time_ms { (0, at_ms) } else { (wakes + 1, self.time_ms) };
            if wakes > MAX_WAKES {
                return Err(failed("time cannot pass: timers keep setting timers without a delay"));
            }
            self.apply(Entry::with_event(&Event::default(), 0))?;
        }
        self.time_ms = end_ms;
        Ok(CommandResult::Skipped)
    }

    /// Does what the only node of a cluster does: runs the entry, and commits its writes.
    fn apply(&mut self, mut entry: Entry) -> Result<CommandResult, MachineError> {
        entry.header.time_ms = self.time_ms;
        let term = entry.header.term;
        let options = RunOptions {
            rules: self.rules,
            given_up: &[],
            budget: LIMIT,
            free_bytes: None,
            // How many timers an entry fires must not depend on the speed of the test.
            elapsed: &|| Duration::ZERO,
            records_changes: false,
        };
        let (ran, _) = self.tables.run_once(options, &[entry])?;
        let run = ran.into_run().map_err(|aborted_run| failed(aborted_run.reason))?;

        let repeated = self.tables.repeat(&run.repetition(term, self.tables.level))?;
        assert_eq!(repeated.differs_at, None, "the tables commit their own open transaction");
        self.plan()?;

        // A test must not take a bug for a refusal.
        run.failure().map_or_else(|| Ok(run.result()), |error| Err(failed(error)))
    }

    /// Wakes the workflows for which their entry had no time. A test must not depend on that limit.
    fn catch_up(&mut self) -> Result<(), MachineError> {
        let select = "SELECT 'yes' FROM outrigger_work WHERE at_ms IS NOT NULL AND workflow IS NOT NULL AND step IS NULL LIMIT 1";
        for _ in 0..MAX_WAKES {
            let sql = &self.tables.sql;
            let is_due = self.tables.agenda().wake_at_ms.is_some_and(|at_ms| at_ms <= self.time_ms);
            if !(is_due && sql.has_origins() && sql.db.is_autocommit())
                || sql.texts(select).map_err(failed)?.is_empty()
            {
                return Ok(());
            }
            self.apply(Entry::with_event(&Event::default(), 0))?;
        }
        Err(failed("a workflow begins again and again without waiting for anything"))
    }

    /// Does what a leader does for schedules.
    fn plan(&mut self) -> Result<(), MachineError> {
        let mut event = Event::default();
        let Tables { sql, declaration, time_ms, .. } = &self.tables;
        event.plan = schedules::plans(sql, &declaration.schedules, *time_ms).map_err(failed)?.pop();
        event.plan.is_some().then(|| self.apply(Entry::with_event(&event, 0))).transpose().map(drop)
    }

    /// Carries out an order. Also after an error, the test learns what waits: the timers before a command that fails keep their writes.
    fn report(&mut self, order: &str) -> Result<Value, MachineError> {
        let order: Order = serde_json::from_str(order).map_err(failed)?;
        let mut report = if let Some(why) = order.too_large() {
            json!({"refused": why, "code": "too-large"})
        } else {
            outcome(self.obey(order).and_then(|result| self.catch_up().map(|()| result)))
        };

        let effects = self.tables.effects(Position::default(), usize::MAX)?;
        // As text, so that no number changes.
        let text = |it: &RawValue| it.get().to_owned();
        let describe = |it: &Effect| {
            let options =
                self.tables.options_of_effect(Position::of(&it.id).unwrap_or_default(), 1, 0)?;
            let (id, args, is_older) =
                (id_for_receiver(it), text(&it.data), options.without_edition);
            Ok(
                json!({"id": id, "name": it.name, "time_ms": it.time_ms, "args": args, "without_edition": is_older, "is_cancelled": options.is_withdrawn}),
            )
        };
        let effects: Vec<_> = effects.iter().map(describe).collect::<Result<_, MachineError>>()?;
        let failed = self.tables.timers(&Selection::first(0, MAX_LISTED))?.failed;
        report["effects"] = json!(effects);
        report["failed"] = json!(failed);
        report["time_ms"] = json!(self.time_ms);
        Ok(report)
    }
}

/// Returns the members of a report that say how its order has ended.
fn outcome(result: Result<CommandResult, MachineError>) -> Value {
    match result {
        Ok(CommandResult::Done(bytes)) => json!({"value": String::from_utf8_lossy(&bytes)}),
        Ok(CommandResult::Refused(stored)) => {
            // Where HTTP has a name for the problem, the code is that name, so a package needs only one table.
            let code = match Rejection::decode(&stored) {
                Some(Rejection::Refused(_)) | None => "refused-by-machine",
                Some(Rejection::Failed(_)) => "failed",
                Some(Rejection::Paused(_)) => "paused",
                Some(Rejection::NoRoom(_)) => "no-room",
            };
            json!({"refused": String::from_utf8_lossy(&stored), "code": code})
        }
        Ok(CommandResult::Skipped) => json!({"value": "null"}),
        Err(error) => json!({"error": error.to_string()}),
    }
}

/// In new tables, the id of each effect ends with the id that its receiver gets.
fn id_for_receiver(effect: &Effect) -> &str {
    effect.id.rsplit('-').next().unwrap_or_default()
}

fn failed(reason: impl std::fmt::Display) -> MachineError {
    MachineError::Program(reason.to_string())
}

/// Serves one test until its input ends. The tables are in `directory`.
///
/// # Errors
/// The directory or a pipe cannot be used.
pub fn simulate_tables(
    directory: &Path,
    input: impl BufRead,
    output: impl Write,
) -> Result<(), MachineError> {
    let test = Test { input: RefCell::new(input), output: RefCell::new(output) };
    let mut tables = Tables::open(directory, 0, LIMIT)?;
    tables.is_test = true;
    let mut simulation = Simulation {
        rules: &test,
        time_ms: tables.time_ms,
        is_blank: tables.applied().index == 0,
        tables,
    };
    loop {
        let order = test.read().map_err(failed)?;
        if order.is_empty() {
            return Ok(());
        }
        let done =
            simulation.report(&order).unwrap_or_else(|error| json!({"error": error.to_string()}));
        test.write(format!(r#""done":{done}"#).as_bytes()).map_err(failed)?;
    }
}
