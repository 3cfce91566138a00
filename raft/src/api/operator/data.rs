//! Writes the [edits](protocol::tables::edits) of an operator, and does this node's part of `outrigger purge`.
//!
//! That part has two halves. The first gives the tables a new file, drops the results that sessions keep, and lets the log go on in
//! clean files. When all nodes have done that, the command writes another entry. So each snapshot that has this entry is clean, on
//! whichever node it was taken. The second half takes one, and deletes all that is older.

use std::io;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use protocol::client::MAX_COMMAND_BYTES;
use protocol::client::archive::Base64;
use protocol::client::operation::OperationError;
use protocol::tables::edits::{Edit, Edited, Purged};
use protocol::task::spawn_blocking;
use protocol::wall_clock_ms;
use tokio::task::JoinError;
use tokio::time::sleep;

use super::OperatorServer;
use crate::api::calls::write_edit;
use crate::api::handles::Handles;
use crate::consensus::Index;
use crate::membership::start_over;
use crate::pipeline::ask;
use crate::pipeline::digest_entries::EntriesEvent;
use crate::snapshots::storage::SnapshotError;

const INTERVAL: Duration = Duration::from_millis(20);
/// Longest wait for something that makes no progress.
const PATIENCE: Duration = Duration::from_mins(1);

/// Why there is no edit, or no purge.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Declined {
    #[error("this needs a program with tables, whose state machine has started")]
    NoTables,
    #[error("the request has more than 1 MiB, or cannot be read")]
    Invalid,
    #[error("its state machine has not applied entry {0}; see `outrigger status --all`")]
    Behind(u64),
    #[error("{0}")]
    Tables(String),
    #[error("cannot delete its outdated data: {0}")]
    Outdated(io::Error),
    #[error("it has restarted during the purge")]
    Restarted,
    #[error(
        "the archive '{0}' lacks entry {1}, which the purge would delete. Start `outrigger save --archive`, or accept a gap \
         in the archive with --without-archive"
    )]
    Archive(String, u64),
    #[error(
        "it leads, and keeps old entries for a node that is behind; see `outrigger status --all`"
    )]
    LogIsNeeded,
    #[error("it is stopping")]
    Stopping,
    #[error(transparent)]
    Operation(#[from] OperationError),
    #[error(transparent)]
    Snapshot(#[from] SnapshotError),
    #[error(transparent)]
    Panic(#[from] JoinError),
}

pub(super) fn check(node: &Handles) -> Result<(), Declined> {
    node.machine.borrow().can.has_tables.then_some(()).ok_or(Declined::NoTables)
}

pub(super) async fn edit(
    node: &OperatorServer,
    due: Instant,
    edit: &Base64,
) -> Result<Edited, Declined> {
    let edit = edit.bytes().filter(|it| it.len() <= MAX_COMMAND_BYTES).ok_or(Declined::Invalid)?;
    // A pause has its own call, which names its operator.
    if Edit::decode(&edit).is_none() || Edit::of_pauses(&edit).is_some() {
        return Err(Declined::Invalid);
    }
    node.server.wait_for_type(due).await;
    check(&node.shared)?;
    Ok(write_edit(&node.server, due, edit.into()).await)
}

/// Returns whether `progress` has reached its goal, which it tells by `None`. It may take long while its number changes.
async fn reaches(due: Instant, mut progress: impl FnMut() -> Option<u64>) -> bool {
    let (mut last, mut since) = (None, Instant::now());
    while let Some(now) = progress() {
        if last.replace(now) != Some(now) {
            since = Instant::now();
        } else if since.elapsed() > PATIENCE || Instant::now() >= due {
            return false;
        }
        sleep(INTERVAL).await;
    }
    true
}

async fn wait_until_applied(
    node: &OperatorServer,
    due: Instant,
    entry: u64,
) -> Result<(), Declined> {
    let applied = || {
        let status = node.shared.commits.borrow();
        (status.applied.0 < entry || !status.is_attached()).then_some(status.applied.0)
    };
    reaches(due, applied).await.then_some(()).ok_or(Declined::Behind(entry))
}

/// Unless it `writes`, it only checks that the tables are still those of the first half. A restore from an older snapshot would have
/// brought deleted rows into their file again, and old results into the sessions.
async fn purge_tables(node: &OperatorServer, writes: bool) -> Result<(), Declined> {
    let machine = node.shared.machine.borrow().clone();
    machine.purge(writes).await.map_or(Ok(()), |why| Err(Declined::Tables(why)))
}

pub(super) async fn purge_state(
    node: &OperatorServer,
    due: Instant,
    entry: u64,
) -> Result<(), Declined> {
    let (shared, reports) = (&node.shared, &node.shared.reports);
    reports.purged_state.store(0, Ordering::Relaxed);
    wait_until_applied(node, due, entry).await?;
    check(&node.shared)?;
    tracing::warn!(client = node.server.who(), entry, "an operator purges this node");
    purge_tables(node, true).await?;
    let directory = shared.node.directory.with_file_name("");
    spawn_blocking(move || start_over::delete_outdated(&directory))
        .await?
        .map_err(Declined::Outdated)?;
    // It has arguments and results.
    match std::fs::remove_file(shared.node.directory.join(protocol::tables::later_effects::FILE)) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => {
            return Err(Declined::Outdated(error));
        }
        Ok(()) | Err(_) => {}
    }
    let forget = |reply| EntriesEvent::ForgetResults(Index(entry), reply);
    ask(&shared.inbox, forget).await.ok_or(Declined::Stopping)?;
    reports.activity.forget();
    let log = reports.log.get().ok_or(Declined::Stopping)?;
    let last = log.run(crate::wal::Wal::begin_clean_segment).await.ok_or(Declined::Stopping)?;
    reports.purged_state.store(last.0, Ordering::Relaxed);
    Ok(())
}

pub(super) async fn purge_log(
    node: &OperatorServer,
    due: Instant,
    entry: u64,
    waits_for_archives: bool,
) -> Result<Purged, Declined> {
    let (shared, reports) = (&node.shared, &node.shared.reports);
    let last = Some(reports.purged_state.load(Ordering::Relaxed))
        .filter(|it| *it > 0)
        .ok_or(Declined::Restarted)?;
    wait_until_applied(node, due, entry.max(last)).await?;
    // A snapshot that has begun earlier can answer the first request.
    let mut meta = node.snapshot_now(due).await?.meta;
    if meta.last.index.0 < entry.max(last) {
        meta = node.snapshot_now(due).await?.meta;
    }
    (meta.last.index.0 >= entry.max(last)).then_some(()).ok_or(Declined::Behind(entry))?;
    if waits_for_archives {
        wait_for_archives(node, due, last).await?;
    }
    let store = shared.receiver.local_snapshots().store().clone();
    spawn_blocking(move || store.keep_only_newest()).await??;
    // The archives may lack later entries.
    let oldest = Index(last);
    for event in
        [EntriesEvent::SnapshotTaken { meta, oldest }, EntriesEvent::CompactionIndex(oldest)]
    {
        shared.inbox.send(event).await.map_err(|_closed| Declined::Stopping)?;
    }
    let (log, since) = (reports.log.get().ok_or(Declined::Stopping)?, Instant::now());
    while !log.run(|wal| Ok(wal.is_clean())).await.ok_or(Declined::Stopping)? {
        (since.elapsed() < PATIENCE).then_some(()).ok_or(Declined::LogIsNeeded)?;
        sleep(INTERVAL).await;
    }
    purge_tables(node, false).await?;
    let schedules = reports.backups.borrow();
    Ok(Purged { archives: schedules.archives().map(|(name, _)| name.to_owned()).collect() })
}

async fn wait_for_archives(
    node: &OperatorServer,
    due: Instant,
    entry: u64,
) -> Result<(), Declined> {
    // Its name, its last entry, and whether it has been silent for long.
    let behind = || {
        let schedules = node.shared.reports.backups.borrow();
        let mut ends = schedules
            .archives()
            .map(|(name, note)| (name, note.span.map_or(0, |it| it.1.index), note));
        let (name, end, note) = ends.find(|it| it.1 < entry)?;
        Some((
            name.to_owned(),
            end,
            wall_clock_ms().saturating_sub(note.noted_ms) > protocol::client::archive::BEHIND_MS,
        ))
    };
    reaches(due, || behind().filter(|it| !it.2).map(|it| it.1)).await;
    behind().map_or(Ok(()), |it| Err(Declined::Archive(it.0, entry)))
}
