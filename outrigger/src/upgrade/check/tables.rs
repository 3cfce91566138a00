//! `outrigger check` for a program with tables. Its code runs once, so it may answer differently each time.
//!
//! What is left to find is a bug that the commands meet, and SQL that writes something else if its rows come in
//! another order. For that, a second copy repeats the writes with all unordered rows reversed.

use std::collections::BTreeSet;
use std::process::ExitCode;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, anyhow, bail};
use bytes::Bytes;
use protocol::level::KNOWN;
use protocol::machine::CommandResult;
use protocol::machine::entries::Entry;
use protocol::machine::timers::Selection;
use protocol::tables::Refusal;
use protocol::tables::execution::{Run, RunRequest};
use state_machine::WARNINGS_QUERY;
use state_machine::machine::hosted::{AnyMachine, Hosted};
use state_machine::machine::tables::TablesMachine;
use state_machine::tables::describe_writes;

use super::trial::{Subject, Trial, log_of, shown};
use super::{Check, EFFECTS, Step, TIMERS, step_at, write_commands};
use crate::os::output::{as_warnings, print, print_line, succeed_with};

const REVERSED: &str = "the writes do the same if rows without ORDER BY come in reverse";
/// The copies are compared after each entry for this long in all. Then comparing may take half of the time.
const COMPARING: Duration = Duration::from_secs(2);

pub(super) fn run(
    check: &Check,
    subject: &Subject,
    mut leader: AnyMachine,
    commands: &[Bytes],
) -> Result<ExitCode> {
    let mut told = BTreeSet::new();
    print_warnings(&leader, &mut told)?;
    let (mut copy, log) = (subject.start(Trial::OneByOne, true)?.machine, log_of(commands));
    let named = |place| match step_at(place, commands, &[]) {
        Step::Request(it) => it,
        Step::Timers | Step::State => TIMERS.to_owned(),
    };
    let (began, mut comparing, mut unchecked, mut refusals) =
        (Instant::now(), Duration::ZERO, 0, Vec::new());
    for (place, entry) in log.iter().enumerate() {
        let run = run_entry(&mut leader, entry).map_err(|error| failure(&named(place), &error))?;
        if let (CommandResult::Refused(reason), true) = (run.result(), place < commands.len()) {
            refusals.push(reason);
        }
        repeat(&mut copy, &run)?;
        if comparing > COMPARING + began.elapsed() / 2 && place + 1 < log.len() {
            continue;
        }
        let since = Instant::now();
        if checksum(&leader)? != checksum(&copy)? {
            print_line(&format!("FAIL  {REVERSED}\n"))?;
            print_line(&if unchecked == place {
                format!(
                    "Two copies differ after {}. It has written:{}",
                    named(place),
                    statements(&run)
                )
            } else {
                format!(
                    "Two copies differ after an entry from {} to {}.",
                    named(unchecked),
                    named(place)
                )
            })?;
            print_line(
                "Give a statement that writes an ORDER BY wherever the order of its rows matters.",
            )?;
            write_commands(check, &commands[..commands.len().min(place + 1)])?;
            return Ok(ExitCode::FAILURE);
        }
        (comparing, unchecked) = (comparing + since.elapsed(), place + 1);
    }
    let end_ms = log.last().map_or(0, |entry| entry.header.time_ms);
    for query in subject.queries.iter().filter(|_| check.queries.is_some()) {
        ask(&leader, query, end_ms)
            .map_err(|error| failure(&format!("the query \"{}\"", shown(query)), &error))?;
    }
    print_warnings(&leader, &mut told)?;
    print_line(&format!("ok    no command, timer or query fails\nok    {REVERSED}"))?;
    if refusals.len() == commands.len() {
        let (first, reason) = (shown(&commands[0]), shown(&refusals[0]));
        print_line(&format!(
            "No command was accepted, so little was checked. {first:?} was refused: {reason}"
        ))?;
    }
    if check.queries.is_none() {
        print_line("No query was checked. To check some, add --queries FILE.")?;
    }
    if leader.agenda().is_some_and(|agenda| agenda.effects > 0) {
        print_line(EFFECTS)?;
    }
    succeed_with(&format!(
        "Both copies have the same tables. The program refused {} of {} commands.",
        refusals.len(),
        commands.len()
    ))
}

/// Prints the new ones. Some show only when a statement runs.
fn print_warnings(leader: &AnyMachine, told: &mut BTreeSet<String>) -> Result<()> {
    if let CommandResult::Done(all) = leader.query(&WARNINGS_QUERY.into())? {
        for line in
            as_warnings(&all).split_inclusive('\n').filter(|it| told.insert((*it).to_owned()))
        {
            print(line);
        }
    }
    Ok(())
}

fn failure(request: &str, error: &anyhow::Error) -> anyhow::Error {
    anyhow!("your program fails at {request}. It must answer or refuse every request.\n{error}")
}

fn tables_of(machine: &mut AnyMachine) -> Result<&mut dyn TablesMachine> {
    machine.follow_level(KNOWN);
    machine.tables_mut().context("your program has tables at one start, and none at the next")
}

/// Runs and commits the next entry. Fails if its command or one of its timers does.
fn run_entry(leader: &mut AnyMachine, entry: &Entry) -> Result<Run> {
    let ran = tables_of(leader)?.run(std::slice::from_ref(entry), &RunRequest::default())?;
    let run = ran.into_run().map_err(|aborted_run| anyhow!(aborted_run.reason))?;
    if let Some(error) = run.failure() {
        bail!(shown(error.as_bytes()));
    }
    repeat(leader, &run)?;
    let timers = leader.timers(&Selection::first(0, 1))?.map_err(anyhow::Error::msg)?;
    if let Some(work) = timers.failed.first() {
        bail!("{} has failed and is kept: {}", work.name(), work.error_text());
    }
    Ok(run)
}

/// Only the tables count. In which order `RETURNING` gives its rows does not.
fn repeat(machine: &mut AnyMachine, run: &Run) -> Result<()> {
    let mut repetition = run.repetition(1, KNOWN);
    repetition.writes[0].may_differ = true;
    Ok(tables_of(machine)?.repeat(&repetition).map(drop)?)
}

fn ask(leader: &AnyMachine, query: &Bytes, time_ms: u64) -> Result<()> {
    if let CommandResult::Refused(reason) = leader.query_at(query, time_ms)?
        && let Some(refusal) = Refusal::parse(&reason).filter(|it| it.error == "QueryFailed")
    {
        bail!(refusal.detail);
    }
    Ok(())
}

fn checksum(machine: &AnyMachine) -> Result<u64> {
    machine.comparable()?.context("it has no tables")?.checksum().map_err(anyhow::Error::msg)
}

/// Returns the statements of the program, each on a new line.
fn statements(run: &Run) -> String {
    let writes = describe_writes(&run.writes).unwrap_or_default();
    let all =
        writes["statements"].as_array().into_iter().flatten().filter(|it| it["by_node"] == false);
    let mut lines: Vec<_> =
        all.filter_map(|it| Some(format!("\n  {}", it["sql"].as_str()?.trim()))).collect();
    lines.dedup();
    lines.concat()
}
