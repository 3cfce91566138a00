//! `outrigger check`: finds programs whose copies differ.
//!
//! Runs the program several times with the same commands, each time in another way that happens in
//! a cluster ([`trial::Trial`]). Compares the answers. Each run sends the commands twice: if the
//! first round left different states, the second round can show it. After each round, more than a
//! year passes, so that timers fire. No effect is carried out.
//!
//! A program with [`tables`] runs once, so its answers are not compared.

pub(crate) mod executable;
mod tables;
mod trial;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use anyhow::{Result, anyhow, bail, ensure};
use bytes::Bytes;
use clap::Args;
use protocol::client::MAX_COMMAND_BYTES;
use protocol::compat::UnsupportedType;
use protocol::text_file;
use state_machine::machine::hosted::Hosted;

use crate::os::output::{print_line, succeed_with};
use crate::os::shell::invoked_as;
use crate::supervisor::Programs;
use trial::{Answer, PAUSES_MIN, Subject, Trial, at_once, shown};

/// Longest time to look for a shorter list of commands that shows the same difference.
const SHORTEN_LIMIT: Duration = Duration::from_secs(3);
const MAX_FILE_BYTES: u64 = 1 << 30;
const TIMERS: &str = "the timers after the commands";
const EFFECTS: &str = "The commands ask for effects. These, and their outcomes, were not checked.";

/// Arguments of `outrigger check`.
#[derive(Args, Debug)]
pub(crate) struct Check {
    /// File with commands, one per line, as clients could send them
    #[arg(long, value_name = "FILE")]
    commands: PathBuf,
    /// File with queries, one per line. Their answers are compared, too [default: an empty query]
    #[arg(long, value_name = "FILE")]
    queries: Option<PathBuf>,
    /// If copies differ, write a short list of commands that shows it to this file
    #[arg(long, value_name = "FILE", default_value = "outrigger-check.txt")]
    write: PathBuf,
    /// Your state machine in Rust: an executable that calls `state_machine::serve`
    #[arg(long, value_name = "FILE", conflicts_with = "program")]
    executable: Option<PathBuf>,
    /// Your program and its arguments
    #[arg(last = true, required_unless_present = "executable", value_name = "PROGRAM")]
    program: Vec<String>,
}

#[derive(Debug)]
struct Difference {
    /// Position in the list of answers.
    index: usize,
    expected: String,
    got: String,
}

/// What an answer belongs to.
enum Step {
    /// A command or a query, in words.
    Request(String),
    Timers,
    State,
}

/// Runs `outrigger check`. The exit code is 1 if copies differ.
pub(crate) fn run(check: &Check) -> Result<ExitCode> {
    let commands = read_lines(&check.commands)?;
    ensure!(
        !commands.is_empty(),
        "{} has no commands: write one per line",
        check.commands.display()
    );
    let queries = check.queries.as_deref().map(read_lines).transpose()?;
    let (executable, program) = (check.executable.clone(), check.program.clone());
    let programs = Programs { executable, program, ..Programs::default() };
    // For `check`, a program that cannot run is a finding, and no wrong usage.
    programs.check().map_err(|error| anyhow!("{error}"))?;
    let subject = Subject::new(programs, queries.unwrap_or_else(|| vec![Bytes::new()]))?;
    let first = subject.new_copy(Trial::OneByOne)?;
    if first.machine.tables().is_some() {
        return tables::run(check, &subject, first.machine, &commands);
    }
    let expected = first.answer(&commands, Trial::OneByOne);
    if let Some(failure) = failure_in(&expected) {
        let what = match step_at(expected.len() - 1, &commands, &subject.queries) {
            Step::Request(it) => format!("fails at {it}. It must answer or refuse every request"),
            Step::Timers => format!("fails at {TIMERS}"),
            Step::State => "cannot save its state".to_owned(),
        };
        bail!("your program {what}.\n{failure}");
    }
    let trials = subject.trials();
    if let Some((command, answer)) =
        commands.iter().zip(&expected).find(|(_, answer)| is_from_helper(answer))
    {
        print_line(&format!("FAIL  unsupported type at {:?}\n\n{answer}", shown(command)))?;
        return Ok(ExitCode::FAILURE);
    }
    // The first trial is cheap, and finds most bugs. So the others wait for it.
    let answers = [&trials[..1], &trials[1..]]
        .into_iter()
        .flat_map(|trials| at_once(trials, |trial| subject.answers(&commands, *trial)));
    for (trial, got) in trials.into_iter().zip(answers) {
        // The other trials may have taken its time or its memory. So a failure is repeated alone.
        let got = got.ok().filter(|got| failure_in(got).is_none());
        let got = got.map_or_else(|| subject.answers(&commands, trial), Ok)?;
        if let Some(difference) = compare(&expected, &got) {
            print_line(&format!("FAIL  {trial}\n"))?;
            let (commands, difference) = shorten(&subject, commands, trial, difference)?;
            print_line(&explain(&commands, &subject.queries, &difference))?;
            write_commands(check, &commands)?;
            return Ok(ExitCode::FAILURE);
        }
        print_line(&format!("ok    {trial}"))?;
    }
    let refused = expected[..commands.len()].iter().filter(|answer| answer.is_refusal());
    let (refused, first, commands) = (refused.count(), shown(&commands[0]), commands.len());
    if refused == commands {
        print_line(&format!(
            "No command was accepted, so little was checked. {first:?} was {}",
            expected[0]
        ))?;
    }
    if subject.leaves_effects.load(Ordering::Relaxed) {
        print_line(EFFECTS)?;
    }
    let states = if expected.last() == Some(&Answer::NotJson) {
        " (their states were compared only by --queries)"
    } else {
        ", and have the same state"
    };
    succeed_with(&format!(
        "All copies gave the same answers{states}. They refused {refused} of {commands} commands."
    ))
}

/// Whether a helper file has answered for a bug of the program, to keep the cluster running.
fn is_from_helper(answer: &Answer) -> bool {
    matches!(answer, Answer::Refused(reason) if UnsupportedType::InState.is_in(reason))
        || UnsupportedType::InResult.is_in(&answer.to_string())
}

/// Saves the commands that show a difference, and says how to use them.
fn write_commands(check: &Check, commands: &[Bytes]) -> Result<()> {
    let (file, count) = (check.write.display(), commands.len());
    fs::write(&check.write, [commands.join(&b'\n'), vec![b'\n']].concat())
        .map_err(|error| anyhow!("cannot write {file} (--write): {error}"))?;
    print_line(&format!(
        "{file} has the commands that show it ({count}, sent twice to each copy)"
    ))?;
    let queries = check.queries.as_ref().map(|path| format!(" --queries {}", path.display()));
    let (outrigger, queries) = (invoked_as(), queries.unwrap_or_default());
    let program = match &check.executable {
        Some(file) => format!("--executable {}", file.display()),
        None => format!("-- {}", check.program.join(" ")),
    };
    print_line(&format!("To repeat it: {outrigger} check --commands {file}{queries} {program}"))
}

fn failure_in(answers: &[Answer]) -> Option<&Answer> {
    answers.last().filter(|answer| matches!(answer, Answer::Failure(_)))
}

/// Returns the first difference. A program that fails gives fewer answers.
fn compare(expected: &[Answer], got: &[Answer]) -> Option<Difference> {
    let index = (0..expected.len().max(got.len())).find(|at| expected.get(*at) != got.get(*at))?;
    let of = |all: &[Answer]| all.get(index).map_or("no answer".to_owned(), Answer::to_string);
    Some(Difference { index, expected: of(expected), got: of(got) })
}

/// Removes commands as long as there is still a difference.
fn shorten(
    subject: &Subject,
    mut commands: Vec<Bytes>,
    trial: Trial,
    mut difference: Difference,
) -> Result<(Vec<Bytes>, Difference)> {
    let deadline = Instant::now() + SHORTEN_LIMIT;
    let mut size = commands.len().div_ceil(2);
    while size > 0 {
        let mut start = 0;
        while start < commands.len() && commands.len() > 1 && Instant::now() < deadline {
            let mut fewer = commands.clone();
            fewer.drain(start..(start + size).min(commands.len()));
            let differs = || {
                let answers = |trial| subject.answers(&fewer, trial);
                anyhow::Ok(compare(&answers(Trial::OneByOne)?, &answers(trial)?))
            };
            match if fewer.is_empty() { None } else { differs()? } {
                Some(found) => (commands, difference) = (fewer, found),
                None => start += size,
            }
        }
        size /= 2;
    }
    Ok((commands, difference))
}

fn explain(commands: &[Bytes], queries: &[Bytes], difference: &Difference) -> String {
    let Difference { index, expected, got } = difference;
    let head = match step_at(*index, commands, queries) {
        Step::Request(request) => format!("Two copies answer {request} differently"),
        Step::Timers => format!("Two copies answer {TIMERS} differently"),
        Step::State => "The states of two copies differ".to_owned(),
    };
    format!("{head}:\n  {expected}\n  {got}")
}

/// Returns what the answer at this position belongs to.
fn step_at(index: usize, commands: &[Bytes], queries: &[Bytes]) -> Step {
    let round = commands.len() + PAUSES_MIN.len();
    let request =
        |kind, bytes: &Bytes, note| Step::Request(format!("the {kind} \"{}\"{note}", shown(bytes)));
    match (index / round, commands.get(index % round)) {
        (0, Some(command)) => request("command", command, ""),
        (1, Some(command)) => request("command", command, " (sent a second time)"),
        (0 | 1, None) => Step::Timers,
        _ => queries.get(index - 2 * round).map_or(Step::State, |it| request("query", it, "")),
    }
}

fn read_lines(path: &Path) -> Result<Vec<Bytes>> {
    let file = path.display();
    let text = text_file::read_bytes(path, MAX_FILE_BYTES);
    let text = text.map_err(|error| anyhow!("cannot read {file}: {error}"))?;
    let lines = || text.split(|byte| *byte == b'\n');
    if let Some((_, line)) = lines().zip(1..).find(|(it, _)| it.len() > MAX_COMMAND_BYTES) {
        bail!("cannot read {file}: line {line} has more than {MAX_COMMAND_BYTES} bytes");
    }
    if let Some((_, line)) = lines().zip(1..).find(|(it, _)| str::from_utf8(it).is_err()) {
        print_line(&format!(
            "Line {line} of {file} is not UTF-8, and is sent as bytes. If it is text, save the file as UTF-8."
        ))?;
    }
    Ok(lines().filter(|line| !line.is_empty()).map(Bytes::copy_from_slice).collect())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::recorded::sentence;

    #[test]
    fn recorded_answers_of_helper_files_are_recognised() {
        assert!(is_from_helper(&Answer::Text(sentence("helper/result").to_owned())));
        assert!(is_from_helper(&Answer::Refused(sentence("helper/state").to_owned())));
        assert!(!is_from_helper(&Answer::Refused("sold out".to_owned())));
    }
}
