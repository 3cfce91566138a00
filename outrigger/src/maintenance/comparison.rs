//! Runs old commands with the old and the new version, and shows which answers differ.

use std::cmp::Reverse;
use std::fmt;
use std::time::{Duration, Instant};

use anyhow::{Result, anyhow, bail};
use protocol::machine::CommandResult;
use protocol::machine::entries::{Entry, EntryKind};
use protocol::machine::versions::Version;
use raft::snapshots::storage::SnapshotReader;
use tokio::task::spawn_blocking;

use super::history::{History, Since};
use super::nodes::{Change, Node, unusable};
use super::trial::Trial;
use crate::commands::print;

/// Time after which no more commands are compared.
const TIME_LIMIT: Duration = Duration::from_secs(10);
const MAX_SHOWN_DIFFERENCES: usize = 5;
/// Longest command or answer that is shown in full.
const MAX_SHOWN_CHARS: usize = 200;

/// The answer of a version, or why it has failed.
type Answer = Result<CommandResult>;

/// Prints the differences.
///
/// # Errors
/// The new version does not start, cannot read the state, or fails where the old one answers.
pub(super) async fn show(change: &Change) -> Result<()> {
    let Change { old, new, .. } = *change;
    print(&format!("Comparing the new version {new} with the cluster's version {old}…\n"));
    let (node, history) = read(change, Since::OldestOf(old)).await?;
    let state = || history.state().map_err(|error| unreadable(node, &error));
    let (old_state, new_state) = (state()?, state()?);
    let (old_trial, new_trial) =
        tokio::join!(load(node, old, &history, old_state), load(node, new, &history, new_state));
    let new_trial =
        new_trial.map_err(|fault| unusable(&format!("the new version {fault}"), old))?;
    match old_trial {
        Ok(old_trial) => {
            let comparison = compare(&old_trial, &new_trial, &history).await;
            print(&comparison.to_string());
            if let End::NewFails(index) = comparison.end {
                let advice = "It must answer or refuse every command.";
                bail!(unusable(&format!("the new version fails at entry {index}:\n{advice}"), old));
            }
            if comparison.different == 0 {
                print(&compare_states(&old_trial, &new_trial, &history).await.unwrap_or_default());
            }
        }
        Err(fault) => print(&format!("Nothing is compared, because the old version {fault}\n")),
    }
    Ok(())
}

/// Prints how many commands `--recompute` runs again.
pub(super) async fn show_recomputed(change: &Change) -> Result<()> {
    let (_, history) = read(change, Since::NewestSnapshot).await?;
    print(&format!(
        "Version {} runs {}{} again, from entry {} on. Unless it gives them the same results, \
         acknowledged data changes, and copies with different snapshots differ.\n",
        change.new,
        if history.is_complete { "" } else { "at least " },
        commands(history.commands()),
        history.start().index.next(),
    ));
    Ok(())
}

/// Reads the history of the node that knows most. A new node may never have had the old version.
async fn read(change: &Change, since: Since) -> Result<(&Node, History)> {
    let known = |node: &&Node| {
        let runs_old = node.program.running == Some(change.old);
        (runs_old, node.status.commit_index, Reverse(node.status.first_index))
    };
    let node = change.nodes.iter().max_by_key(known).expect("a change has a node");
    let (directory, status) = (node.description.directory.clone(), node.status.clone());
    let history =
        async { spawn_blocking(move || History::read(&directory, &status, since)).await? };
    Ok((node, history.await.map_err(|error| unreadable(node, &error))?))
}

fn unreadable(node: &Node, error: &anyhow::Error) -> anyhow::Error {
    anyhow!(
        "cannot read the old commands of {}: {error}. Nothing was changed. Run `upgrade` again",
        node.name()
    )
}

/// Starts a version with the state before the history. The error says what has failed, and why.
async fn load(
    node: &Node,
    version: Version,
    history: &History,
    state: Option<SnapshotReader>,
) -> Result<Trial> {
    let trial = Trial::start(node, version, history.origin).await;
    let trial = trial.map_err(|reason| anyhow!("does not start:\n{reason}"))?;
    if let Some(state) = state {
        let restored = trial.restore(state, history.start()).await;
        restored.map_err(|reason| anyhow!("cannot read the state:\n{reason}"))?;
    }
    Ok(trial)
}

async fn compare(old: &Trial, new: &Trial, history: &History) -> Comparison {
    let (mut comparison, since) = (Comparison::default(), Instant::now());
    for (index, entry) in (history.start().index.next().0..).zip(&history.entries) {
        if since.elapsed() > TIME_LIMIT {
            return Comparison { end: End::Limit, ..comparison };
        }
        let (old, new) = apply_with_both(old, new, index, entry).await;
        let has_failed = old.is_err() || new.is_err();
        if has_failed || entry.header.kind == EntryKind::Command {
            let what = entry.event().map_or(&entry.command[..], |_| b"(a timer or an effect)");
            comparison.add(index, what, &old, &new);
        }
        if has_failed {
            let end = if old.is_ok() { End::NewFails(index) } else { End::OldFails(index) };
            return Comparison { end, ..comparison };
        }
    }
    Comparison { end: if history.is_complete { End::Complete } else { End::Limit }, ..comparison }
}

/// A timer that fails only with the new version counts as its failure.
async fn apply_with_both(old: &Trial, new: &Trial, index: u64, entry: &Entry) -> (Answer, Answer) {
    let answers = tokio::join!(old.apply(index, entry), new.apply(index, entry));
    if answers.1.is_ok()
        && let Some(warning) = new.warning_at(entry.header.time_ms).await
        && old.warning_at(entry.header.time_ms).await.is_none()
    {
        return (answers.0, Err(anyhow!(warning)));
    }
    answers
}

/// A version that misreads the state can still give a few commands the same answers.
async fn compare_states(old: &Trial, new: &Trial, history: &History) -> Option<String> {
    let (old, new) = tokio::join!(old.query(history.time_ms), new.query(history.time_ms));
    (matches!(old, Ok(CommandResult::Done(_))) && !are_equal(&old, &new)).then(|| {
        let both = side_by_side(&old, &new);
        format!("An empty query differs. Check that the new version understands the state. The state of \
             the cluster stays that of the old one.\n{both}")
    })
}

#[derive(Debug, Default)]
struct Comparison {
    compared: usize,
    different: usize,
    /// The first differences, and a failure.
    shown: Vec<String>,
    end: End,
}

/// Why no more commands were compared.
#[derive(Debug, Default)]
enum End {
    #[default]
    Complete,
    Limit,
    OldFails(u64),
    NewFails(u64),
}

impl Comparison {
    fn add(&mut self, index: u64, command: &[u8], old: &Answer, new: &Answer) {
        self.compared += 1;
        if are_equal(old, new) {
            return;
        }
        self.different += 1;
        if self.shown.len() < MAX_SHOWN_DIFFERENCES || old.is_err() || new.is_err() {
            let (command, both) = (one_line(command), side_by_side(old, new));
            self.shown.push(format!("  entry {index}: {command}\n{both}"));
        }
    }
}

impl fmt::Display for Comparison {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (different, compared) = (self.different, commands(self.compared));
        match different {
            0 if self.compared == 0 => writeln!(f, "There are no recent commands to compare.")?,
            0 => writeln!(f, "Compared {compared}: no answer differs.")?,
            1 => writeln!(f, "Compared {compared}: 1 answer differs.")?,
            _ => writeln!(f, "Compared {compared}: {different} answers differ.")?,
        }
        f.write_str(&self.shown.concat())?;
        if different > self.shown.len() {
            writeln!(f, "  … and {} more", different - self.shown.len())?;
        }
        match self.end {
            End::Complete => {}
            End::Limit => writeln!(f, "Later commands were not compared, to save time.")?,
            End::OldFails(index) | End::NewFails(index) => {
                return writeln!(f, "The comparison ends at entry {index}.");
            }
        }
        if different > 0 {
            f.write_str(
                "Old commands keep their old answers. The differences only show what the new rules \
                 would do.\n",
            )?;
        }
        Ok(())
    }
}

/// A failure equals nothing.
fn are_equal(old: &Answer, new: &Answer) -> bool {
    matches!((old, new), (Ok(old), Ok(new)) if old == new)
}

fn commands(count: usize) -> String {
    if count == 1 { "1 command".to_owned() } else { format!("{count} commands") }
}

/// Long answers are shown from shortly before their first difference.
fn side_by_side(old: &Answer, new: &Answer) -> String {
    let (mut old_text, mut new_text) = (text_of(old), text_of(new));
    if let (Ok(CommandResult::Done(old)), Ok(CommandResult::Done(new))) = (old, new)
        && let common = old.iter().zip(new).take_while(|(old, new)| old == new).count()
        && common > MAX_SHOWN_CHARS / 2
    {
        let is_inside_char = |at: &usize| old[*at] & 0xc0 == 0x80;
        let from = (0..common - MAX_SHOWN_CHARS / 4).rfind(|at| !is_inside_char(at)).unwrap_or(0);
        [old_text, new_text] = [old, new].map(|bytes| format!("…{}", one_line(&bytes[from..])));
    }
    format!("    old: {old_text}\n    new: {new_text}\n")
}

fn text_of(answer: &Answer) -> String {
    match answer {
        Ok(CommandResult::Done(bytes)) if bytes.is_empty() => "(empty)".to_owned(),
        Ok(CommandResult::Done(bytes)) => one_line(bytes),
        Ok(CommandResult::Refused(bytes)) => format!("(refused) {}", one_line(bytes)),
        Ok(CommandResult::Skipped) => "(no answer)".to_owned(),
        Err(reason) => {
            let reason = reason.to_string();
            let lines: Vec<_> = reason.lines().map(|line| one_line(line.as_bytes())).collect();
            format!("(fails) {}", lines.join("\n      "))
        }
    }
}

/// Returns bytes of users as a short text that cannot control a terminal.
fn one_line(bytes: &[u8]) -> String {
    let mut pieces = bytes.utf8_chunks().flat_map(|chunk| {
        let escape =
            |c: char| if c.is_control() { c.escape_default().to_string() } else { c.into() };
        let invalid = chunk.invalid().iter().map(|byte| format!("\\x{byte:02x}"));
        chunk.valid().chars().map(escape).chain(invalid)
    });
    let text: String = pieces.by_ref().take(MAX_SHOWN_CHARS).collect();
    if pieces.next().is_some() { format!("{text}… ({} bytes)", bytes.len()) } else { text }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bytes_of_users_stay_one_short_line() {
        assert_eq!(one_line("\"Zürich\"\n\x1b[2J".as_bytes()), r#""Zürich"\n\u{1b}[2J"#);
        assert_eq!(one_line(b"a\xff"), r"a\xff");
        assert_eq!(one_line("é".repeat(201).as_bytes()), "é".repeat(200) + "… (402 bytes)");
    }

    #[test]
    fn difference_at_the_end_of_long_answers_is_shown() {
        let ending = |end| Ok(CommandResult::Done(("é".repeat(300) + end).into()));
        let start = "é".repeat(26);
        let expected = format!("    old: …{start}1\n    new: …{start}2\n");
        assert_eq!(side_by_side(&ending("1"), &ending("2")), expected);
    }

    #[test]
    fn failure_is_shown_after_many_differences() {
        let done = |text: &'static str| Ok(CommandResult::Done(text.into()));
        let mut comparison = Comparison::default();
        comparison.add(1, b"same", &done("a"), &done("a"));
        for index in 2..9 {
            comparison.add(index, b"sell", &done("a"), &done("b"));
        }
        comparison.add(9, b"boom", &done("a"), &Err(anyhow!("ended")));
        let text = comparison.to_string();
        assert!(text.starts_with("Compared 9 commands: 8 answers differ.\n"), "{text}");
        assert!(text.contains("new: (fails) ended\n  … and 2 more\n"), "{text}");
    }
}
