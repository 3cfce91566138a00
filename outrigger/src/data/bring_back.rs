//! `outrigger bring-back` for tables: writes rows of a past moment beside the later ones.

use std::io::{self, IsTerminal};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::{Result, anyhow, ensure};
use clap::Args;
use protocol::client::log::Moment;
use protocol::machine::failure::one_line;
use protocol::tables::edits::{Keys, Merge, Part, Taken, Tally};
use state_machine::tables::sources::{ReturningRows, RowRequest};

use super::editor::{Editor, select};
use crate::backups::save::SourceArgs;
use crate::backups::scratch;
use crate::data::export::{read_cluster, read_past};
use crate::os::output::{eprint_line, print_line};
use crate::os::sweeper;
use crate::os::waiting::runtime;

/// A terminal shows so many keys of each kind.
const SHOWN_KEYS: usize = 20;
const DIFFERING: &str = "Left out with their children, because a new row has taken the key (add --new-ids), or the row has changed (add --overwrite)";
const NOT_RENUMBERED: &str = "Left out with their children, because another row has the key, and --new-ids changes only ids that SQLite gives out again";

/// The flags of `outrigger bring-back` that are only for tables.
#[derive(Args, Debug, Default, PartialEq, Eq)]
#[allow(clippy::struct_excessive_bools, reason = "they are flags")]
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
    /// Take each row that differs for a new row that has taken the id, and give the old row a new id
    #[arg(long, conflicts_with = "overwrite")]
    new_ids: bool,
    /// Bring the rows back although triggers change them, or other rows [default: refuse, and name the changes]
    #[arg(long)]
    accept_changes: bool,
    /// Give a row a new id although an equal row has a higher id [default: refuse, because it has probably come back already]
    #[arg(long, requires = "new_ids")]
    accept_duplicates: bool,
    /// The migrations of your program, if a purge has removed the text of a later one from the cluster
    #[arg(long, value_name = "DIR")]
    migrations: Option<PathBuf>,
    /// Take the rows as they were, and match columns by name [default: run the later migrations on them]
    #[arg(long, conflicts_with = "migrations")]
    no_migrations: bool,
}

pub(crate) fn bring_back(
    (from, when): (&Path, Option<Moment>),
    table: &str,
    choice: &RowChoice,
    overwrites: bool,
    cluster: &SourceArgs,
) -> Result<ExitCode> {
    let (source, work) = (cluster.find_as_caller()?, sweeper::private_directory("bring-back")?);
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
    let taken = match (overwrites, choice.new_ids) {
        (true, _) => Taken::Overwrite,
        (false, true) => Taken::Renumber,
        (false, false) => Taken::Leave,
    };
    let merge = Merge { taken, fires_triggers: !choice.no_triggers };
    let request = RowRequest {
        table,
        condition: choice.condition.as_deref(),
        merge,
        trusts_parents: choice.same_parents,
        accepts_changes: choice.accept_changes,
        accepts_duplicates: choice.accept_duplicates,
        migrates: !choice.no_migrations,
        migrations: choice.migrations.as_deref(),
    };
    let returning = ReturningRows::choose((&past, &present), &request);
    let returning = returning.map_err(|error| anyhow!("nothing was written: {error}"))?;
    returning.notes.iter().for_each(|it| eprint_line(&format!("note: {it}")));
    let (parts, mut tallies): (Vec<_>, _) =
        (returning.parts().cloned().collect(), returning.tallies.clone());
    ensure!(
        tallies.iter().any(|it| *it != Tally::default()),
        "{table} had no such row at that moment, or a later migration deletes it (add --no-migrations). Name the entry before the one that has deleted them; `outrigger log --table {table}` shows that, also with --archive DIR"
    );
    let lacks_children = returning.lacks_children;
    let rows = tallies.iter().map(Tally::written).sum();
    if rows > 0 && !choice.dry_run {
        // The cluster notices a migration only from the first step on.
        let count = "SELECT count(*) FROM outrigger_migrations";
        let now =
            runtime()?.block_on(async { select::<[usize; 1]>(&source.client(), count).await });
        ensure!(
            now? == [[returning.migrations]],
            "nothing was written, because a migration has run meanwhile. Repeat the command"
        );
        let done = Editor::new(&source).import(rows, move |sink| returning.send(sink))?;
        tallies
            .iter_mut()
            .zip(serde_json::from_value::<Vec<Tally>>(done.result)?)
            .for_each(|(chosen, it)| add(chosen, it));
    }
    let mut lines: Vec<_> =
        parts.iter().zip(&tallies).flat_map(|(part, it)| describe(part, it, choice)).collect();
    lines.extend((choice.dry_run || rows == 0).then(|| "Nothing was changed.".to_owned()));
    print_line(&lines.join("\n"))?;

    let is_whole = !lacks_children && !tallies.iter().any(leaves_out);
    let verb = if choice.dry_run { "would come" } else { "have come" };
    ensure!(is_whole, "not all rows {verb} back. The lines above say which are left out, and why");
    Ok(ExitCode::SUCCESS)
}

fn leaves_out(Tally { differing, refused, incomplete, orphans, .. }: &Tally) -> bool {
    [differing, refused, incomplete, orphans].iter().any(|keys| keys.count > 0)
}

/// Adds what the cluster has done with the rows that were chosen.
fn add(chosen: &mut Tally, written: Tally) {
    (chosen.added, chosen.replaced, chosen.renumbered) =
        (written.added, written.replaced, written.renumbered);
    (chosen.equal, chosen.refusal) =
        (chosen.equal + written.equal, chosen.refusal.take().or(written.refusal));
    for (all, more) in [
        (&mut chosen.differing, written.differing),
        (&mut chosen.incomplete, written.incomplete),
        (&mut chosen.refused, written.refused),
        (&mut chosen.orphans, written.orphans),
    ] {
        (all.count, all.unnamed) = (all.count + more.count, all.unnamed + more.unnamed);
        all.named.extend(more.named);
    }
}

fn describe(part: &Part, tally: &Tally, choice: &RowChoice) -> Vec<String> {
    let is_dry = choice.dry_run;
    let (table, back) = (&part.table, if is_dry { "that would come back" } else { "brought back" });
    if *tally == Tally::default() {
        return Vec::new();
    } else if part.relinks {
        return vec![format!(
            "{table}: references {back}, which ON DELETE SET NULL or SET DEFAULT had removed: {}",
            tally.replaced.count
        )];
    }
    let mut lines = vec![format!("{table}: rows {back}: {}", tally.added)];
    let (old, new) = &tally.renumbered;
    lines.extend((old.count > 0).then(|| {
        format!(
            "  Of these, with new ids: {}\n    old: {}\n    new: {}",
            old.count,
            listed(old),
            listed(new)
        )
    }));
    lines.extend((tally.equal > 0).then(|| format!("  Already as they were: {}", tally.equal)));
    let refused = format!(
        "Left out, because they are refused (the first: {})",
        tally.refusal.as_deref().unwrap_or_default()
    );
    for (what, keys) in [
        (
            if is_dry {
                "Would be replaced, without their children"
            } else {
                "Replaced, without their children"
            },
            &tally.replaced,
        ),
        (if choice.new_ids { NOT_RENUMBERED } else { DIFFERING }, &tally.differing),
        (
            "Left out, because new rows have taken the ids of their children (add --new-ids)",
            &tally.incomplete,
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
