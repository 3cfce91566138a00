//! `outrigger export`: the tables of one moment, as a plain file of SQLite.
//!
//! Each source first gives a snapshot: a cluster takes one, a backup is one, and for an archive a scratch node takes one.

use std::fs::File;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::{Result, anyhow, bail, ensure};
use clap::Args;
use protocol::client::log::Moment;
use protocol::client::overview::size_text;
use protocol::internal::empty_in_steps;
use protocol::large_file::{self, Paced};
use protocol::machine::snapshot::{SnapshotParser, label};
use protocol::machine::{KV_TYPE, PROGRAM_TYPE};
use raft::archive::Archive;
use raft::snapshots::storage::SnapshotReader;
use raft::wal::RealDisk;
use state_machine::tables::{ExportError, export};

use crate::backups::places;
use crate::backups::save::{Output, SourceArgs, is_standard_output, newest_snapshot_in};
use crate::backups::scratch::{NeedsProgram, Scratch, without_program};
use crate::os::error::usage;
use crate::os::files::is_sqlite_file;
use crate::os::output::{eprint_line, print_line};
use crate::os::sweeper;
use crate::os::waiting::runtime;
use crate::supervisor::Programs;
use crate::upgrade::take_snapshot;

/// Arguments of `outrigger export`.
#[derive(Args, Debug)]
pub(crate) struct Export {
    /// File to write. It must not exist. A single - writes to standard output
    file: PathBuf,
    /// A backup or an archive of `outrigger save` [default: the running cluster]
    #[arg(long, value_name = "PATH", conflicts_with_all = ["data", "endpoints", "token", "key_file"])]
    from: Option<PathBuf>,
    /// The moment of an archive: the index of an entry, a time ago such as 10m, or a time such as
    /// 2026-05-04T14:30:00Z [default: its end]
    #[arg(long, value_name = "WHEN", requires = "from")]
    until: Option<Moment>,
    #[command(flatten)]
    cluster: SourceArgs,
}

pub(crate) fn run(Export { file, from, until, cluster }: &Export) -> Result<ExitCode> {
    // The parser lets this pass beside a flag that conflicts with --from.
    ensure!(until.is_none() || from.is_some(), usage("--until needs --from ARCHIVE"));
    ensure!(
        !bucket::Address::is_meant(file),
        usage(
            "an export is a plain file. Write it here, or keep a backup in the bucket: outrigger save"
        )
    );
    if file.extension().is_some_and(|it| it.eq_ignore_ascii_case("csv")) {
        eprint_line(
            "warning: an export is a SQLite file. For CSV, use `outrigger sql --format csv`",
        );
    }
    let failed = |error| anyhow!("cannot write {}: {error}", file.display());
    let mut output = Output::open(file).map_err(failed)?;
    let copy = output.new_copy().map_err(failed)?;
    let beside = copy.path().parent().unwrap_or(".".as_ref());
    let work = sweeper::private_directory_in(beside, "export").map_err(failed)?;
    let body = work.path().join("body");
    let moment = match from {
        None => read_cluster(cluster, &body)?,
        Some(from) => read_past(from, *until, &body)?.0,
    };
    let notes =
        export(&body, copy.path()).map_err(|error| anyhow!("nothing was exported: {error}"))?;
    empty_in_steps(work.path());
    let size = size_text(copy.as_file().metadata().map_err(failed)?.len());
    output.deliver(copy).map_err(failed)?;
    if is_standard_output(file) {
        eprint_line(&format!("Exported {moment} ({size})."));
    } else {
        print_line(&format!("Exported {moment} to {} ({size}).", file.display()))?;
    }
    if !notes.is_empty() {
        eprint_line(
            "So that any SQLite can read it, the file differs from your schema. A Sandbox gets the real schema back.",
        );
    }
    for note in &notes {
        eprint_line(&format!("  {note}"));
    }
    Ok(ExitCode::SUCCESS)
}

/// Writes the body of a snapshot with the state of a backup, or of a moment of an archive. Returns that moment
/// in words, and whether the archive ends before it.
pub(crate) fn read_past(from: &Path, until: Option<Moment>, body: &Path) -> Result<(String, bool)> {
    if let Some(archive) = places::find_archive(from)? {
        read_archive(&archive, until, body)
    } else if until.is_some() || from.is_dir() {
        bail!(usage(format!("{} is no archive of `outrigger save --archive`", from.display())));
    } else if is_sqlite_file(from) {
        bail!(usage(format!(
            "cannot read {}: it is a SQLite file, and no backup of `outrigger save`",
            from.display()
        )));
    } else {
        let copy = body.with_extension("fetched");
        let moment = places::backup_file(from, &copy).and_then(|file| read_snapshot(&file, body));
        drop(large_file::remove(&copy));
        Ok((moment?, false))
    }
}

/// The same for the present state of a cluster.
pub(crate) fn read_cluster(cluster: &SourceArgs, body: &Path) -> Result<String> {
    let (source, copy) = (cluster.find_as_caller()?, body.with_extension("snapshot"));
    // A snapshot of the store can take long, and would be of no use.
    let status = runtime()?.block_on(async { source.client().status().await });
    if status.is_ok_and(|it| it.machine_type == KV_TYPE) {
        bail!(ExportError::NoTables);
    }
    source.take_snapshot(false)?.copy(&source, &File::create(&copy)?)?;
    let moment = read_snapshot(&copy, body)?;
    Ok(large_file::remove(&copy).map(|()| moment)?)
}

fn read_archive(archive: &Archive, until: Option<Moment>, body: &Path) -> Result<(String, bool)> {
    let scratch = match Scratch::start(archive, until, without_program(), None) {
        Err(error) if error.is::<NeedsProgram>() => {
            Scratch::start(archive, until, Programs::default(), None)
        }
        started => started,
    }?;
    runtime()?.block_on(async { take_snapshot(&scratch.client()?, 0).await })?;
    read_snapshot(&newest_snapshot_in(scratch.directory())?, body)?;
    Ok((scratch.moment.clone(), scratch.is_after_end))
}

/// Writes the body of a snapshot to a file. Returns its moment, in words.
fn read_snapshot(snapshot: &Path, body: &Path) -> Result<String> {
    let unreadable =
        |error: &dyn std::fmt::Display| anyhow!("cannot read {}: {error}", snapshot.display());
    let mut reader = SnapshotReader::open(&RealDisk, snapshot).map_err(|it| unreadable(&it))?;
    let mut next = || reader.next_piece().map_err(|it| unreadable(&it));
    let mut piece = next()?;
    let label = piece.as_deref().and_then(label).filter(|(name, _)| name == PROGRAM_TYPE);
    let (_, applied) = label.ok_or(ExportError::NoTables)?;
    let (mut parser, body) = (SnapshotParser::new(PROGRAM_TYPE, applied), File::create(body)?);
    let mut body = Paced::new(&body);
    while let Some(bytes) = piece {
        body.write_all(&parser.push(&bytes).map_err(|it| unreadable(&it))?)?;
        piece = next()?;
    }
    parser.finish().map_err(|it| unreadable(&it))?;
    Ok(format!("the state after entry {}", applied.index))
}
