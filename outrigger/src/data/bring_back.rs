//! `outrigger bring-back` for tables: writes rows of a past moment beside the later ones.

use std::io::{self, IsTerminal};
use std::path::Path;
use std::process::ExitCode;

use anyhow::{Result, anyhow, ensure};
use clap::Args;
use protocol::client::log::Moment;
use protocol::internal::edits::{Keys, Merge, Part, Tally};
use protocol::machine::failure::one_line;
use state_machine::internal::Comeback;

use super::editor::{Editor, select};
use crate::commands::{eprint_line, print_line, runtime};
use crate::save::SourceArgs;
use crate::save::export::{read_cluster, read_past};
use crate::{scratch, sweeper};

/// A terminal shows so many keys of each kind.
const SHOWN_KEYS: usize = 20;

/// The flags of `outrigger bring-back` that are only for tables.
#[derive(Args, Debug, Default, PartialEq, Eq)]
pub(crate) struct RowChoice {
    /// Only the rows for which this SQL was true at that moment [default: all rows]
    #[arg(long = "where", value_name = "CONDITION")]
    condition: Option<String>,
    /// Show which rows are missing or changed, and change nothing
    #[arg(long)]
    dry_run: bool,
    /// Fire no trigger of the tables [default: they fire as for a command]
    #[arg(long)]
    no_triggers: bool,
    /// Take a parent row that has changed for the same row, although a new row may have taken its id
    #[arg(long)]
    same_parents: bool,
}

pub(crate) fn bring_back(
    (from, when): (&Path, Option<Moment>),
    table: &str,
    choice: &RowChoice,
    overwrites: bool,
    cluster: &SourceArgs,
) -> Result<ExitCode> {
    let (source, work) = (cluster.find()?, sweeper::private_directory("bring-back")?);
    // A wrong token or program must fail before the restore.
    let no_tables = |error| {
        anyhow!(
            "cannot read the tables: {error}. For any other program, read its past with `outrigger as-of`"
        )
    };
    runtime()?
        .block_on(async { select::<[u8; 1]>(&source.client(), "SELECT 1").await })
        .map_err(no_tables)?;
    let (past, present) = (work.path().join("past"), work.path().join("present"));
    let (moment, is_after_end) = read_past(from, when, &past)?;
    print_line(&format!("Copying from {moment}."))?;
    ensure!(!(is_after_end && overwrites), scratch::AFTER_END);
    read_cluster(cluster, &present)?;
    let merge = Merge { overwrites, fires_triggers: !choice.no_triggers };
    let comeback = Comeback::choose(
        (&past, &present),
        table,
        choice.condition.as_deref().unwrap_or("true"),
        merge,
        choice.same_parents,
    );
    let comeback = comeback.map_err(|error| anyhow!("nothing was written: {error}"))?;
    comeback.notes.iter().for_each(|it| eprint_line(&format!("note: {it}")));
    let (parts, mut tallies): (Vec<_>, _) =
        (comeback.parts().cloned().collect(), comeback.tallies.clone());
    ensure!(
        tallies.iter().any(|it| *it != Tally::default()),
        "{table} had no such row at that moment. To see when rows were deleted: outrigger log --table {table}"
    );
    let rows = tallies.iter().map(|it| it.added + it.replaced).sum();
    if rows > 0 && !choice.dry_run {
        let done = Editor::new(&source).import(rows, move |sink| comeback.send(sink))?;
        tallies
            .iter_mut()
            .zip(serde_json::from_value::<Vec<Tally>>(done.result)?)
            .for_each(|(chosen, it)| add(chosen, it));
    }
    let mut lines: Vec<_> = parts
        .iter()
        .zip(&tallies)
        .flat_map(|(part, it)| describe(part, it, choice.dry_run))
        .collect();
    lines.extend((choice.dry_run || rows == 0).then(|| "Nothing was changed.".to_owned()));
    print_line(&lines.join("\n"))
}

/// Adds what the cluster has done with the rows that were chosen.
fn add(chosen: &mut Tally, written: Tally) {
    (chosen.added, chosen.replaced, chosen.equal) =
        (written.added, written.replaced, chosen.equal + written.equal);
    chosen.refusal = chosen.refusal.take().or(written.refusal);
    for (all, more) in [
        (&mut chosen.differing, written.differing),
        (&mut chosen.refused, written.refused),
        (&mut chosen.orphans, written.orphans),
    ] {
        (all.count, all.unnamed) = (all.count + more.count, all.unnamed + more.unnamed);
        all.named.extend(more.named);
    }
}

fn describe(part: &Part, tally: &Tally, is_dry: bool) -> Vec<String> {
    if *tally == Tally::default() {
        return Vec::new();
    }
    let (mut lines, table) = (Vec::new(), &part.table);
    let (back, replaced) = if is_dry {
        ("that would come back", "Would be replaced")
    } else {
        ("brought back", "Replaced")
    };
    if part.relinks {
        lines.push(format!(
            "{table}: references {back}, which ON DELETE SET NULL had removed: {}",
            tally.replaced
        ));
    } else {
        lines.push(format!("{table}: rows {back}: {}", tally.added));
        let counts = [(replaced, tally.replaced), ("Already as they were", tally.equal)];
        lines.extend(
            counts.iter().filter(|it| it.1 > 0).map(|(what, count)| format!("  {what}: {count}")),
        );
    }
    let refused = format!(
        "Left out, because they are refused (the first: {})",
        tally.refusal.as_deref().unwrap_or_default()
    );
    for (what, keys) in [
        (
            "Left out, because the row with this key has changed, or a new row has taken the key (--overwrite replaces it)",
            &tally.differing,
        ),
        (&refused, &tally.refused),
        ("Left out, because they refer to a row that is not back", &tally.orphans),
    ] {
        lines.extend(
            (keys.count > 0).then(|| format!("  {what}: {}\n    {}", keys.count, listed(keys))),
        );
    }
    lines
}

fn listed(Keys { named, unnamed, .. }: &Keys) -> String {
    let most = if io::stdout().is_terminal() { SHOWN_KEYS } else { usize::MAX };
    let mut keys: Vec<_> = named.iter().take(most).map(|it| one_line(it)).collect();
    if named.len() > most {
        keys.push("… (a file or a pipe gets all keys)".to_owned());
    } else if *unnamed > 0 {
        keys.push(format!("and {unnamed} more. Narrow it with --where"));
    }
    keys.join(", ")
}
