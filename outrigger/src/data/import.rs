//! `outrigger import`: fills empty tables from files.

use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::{Result, anyhow};
use clap::Args;
use state_machine::tables::sources::{Choices, Files, ImportTrial};

use super::editor::{Editor, Progress, select};
use crate::backups::save::SourceArgs;
use crate::data::export::read_cluster;
use crate::os::output::{eprint_line, succeed_with};
use crate::os::sweeper;
use crate::os::waiting::runtime;

const TABLES_AND_TRIGGERS: &str = "SELECT it.sql FROM sqlite_schema it JOIN pragma_table_list list ON list.name = it.name WHERE it.type = 'table' \
                      AND list.schema = 'main' AND list.type <> 'shadow' AND it.name NOT GLOB 'sqlite_*' AND it.name NOT GLOB 'outrigger_*' \
                      UNION ALL SELECT sql FROM sqlite_schema WHERE type = 'trigger'";

/// Arguments of `outrigger import`.
#[derive(Args, Debug)]
pub(crate) struct ImportRows {
    /// A SQLite file, a dump of sqlite3 or `pg_dump`, files with CSV or JSON lines that are named after their tables, or a
    /// directory of those. A single - reads standard input
    #[arg(required = true, value_name = "FILE")]
    files: Vec<PathBuf>,
    /// Try the import on a temporary copy of the tables, and change nothing
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    choices: Choices,
    #[command(flatten)]
    cluster: SourceArgs,
}

pub(crate) fn import(
    ImportRows { files, dry_run, choices, cluster }: &ImportRows,
) -> Result<ExitCode> {
    let (source, work) = (cluster.find_as_caller()?, sweeper::private_directory("import")?);
    let creates: Vec<[String; 1]> =
        runtime()?.block_on(async { select(&source.client(), TABLES_AND_TRIGGERS).await })?;
    let files = Files::open(files, creates.as_flattened(), choices, work.path());
    let files = files.map_err(|error| anyhow!("nothing was written: {error}"))?;
    files.notes.iter().for_each(|it| eprint_line(&format!("note: {it}")));
    let rows = files.parts().map(|it| it.1).sum();
    // Several files, or the partitions of a dump, can fill one table.
    let mut tables: Vec<(String, u64)> = Vec::new();
    for (part, rows) in files.parts() {
        match tables.iter_mut().find(|it| it.0 == part.table) {
            Some(known) => known.1 += rows,
            None => tables.push((part.table.clone(), rows)),
        }
    }
    let tables: Vec<_> = tables.iter().map(|(table, rows)| format!("  {table}: {rows}")).collect();
    let summary = if *dry_run {
        let body = work.path().join("body");
        read_cluster(cluster, &body)?;
        let (mut copy, mut progress) = (ImportTrial::open(&body)?, Progress::new(rows));
        let tried = files.send(&mut |step, count| copy.take(step).map(|()| progress.show(count)));
        tried.map_err(|error| anyhow!("the import would fail: {error}"))?;
        format!("Nothing was changed. Rows that would be imported: {rows}")
    } else {
        let done = Editor::new(&source).import(rows, move |sink| files.send(sink))?;
        format!("Success! Rows imported at entry {}: {rows}", done.entry)
    };
    succeed_with(&format!("{summary}\n{}", tables.join("\n")))
}
