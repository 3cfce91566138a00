//! Loads a backup into a new copy of the state machine. That copy has no `raft`, so it fires no timer
//! and carries out no effect.

use std::ffi::OsString;
use std::io;
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Result, bail};
use protocol::internal::empty_in_steps;
use protocol::machine::{KV_TYPE, PROGRAM_TYPE};
use protocol::wall_clock_ms;
use raft::snapshots::storage::{self, SnapshotReader};
use raft::wal::RealDisk;
use state_machine::tables::SNAPSHOT_OF_TABLES;

use crate::backups::scratch::NO_PROGRAM;
use crate::os::sweeper;
use crate::os::waiting::{pause, runtime};
use crate::supervisor::this_executable;
use crate::upgrade::check::executable::Process;
use crate::upgrade::trial::Trial;

const START_LIMIT: Duration = Duration::from_secs(30);
/// Of [the stream](protocol::machine::snapshot) of a snapshot.
const TRAILER_BYTES: usize = 12;
const INTERVAL: Duration = Duration::from_millis(10);

/// Whether the backup is of a program with tables. They can be loaded without it.
pub(super) fn has_tables(backup: &Path) -> Result<bool> {
    if storage::inspect(&RealDisk, backup)?.machine.is_none_or(|(name, _)| name != PROGRAM_TYPE) {
        return Ok(false);
    }
    let (mut state, mut end) = (SnapshotReader::open(&RealDisk, backup)?, Vec::new());
    while let Some(piece) = state.next_piece()? {
        end.extend_from_slice(&piece);
        end.drain(..end.len().saturating_sub(SNAPSHOT_OF_TABLES.len() + TRAILER_BYTES));
    }
    Ok(end.starts_with(SNAPSHOT_OF_TABLES))
}

/// Without an executable and a program, the state machine is the key-value store. Their relative paths
/// begin in `working_directory`.
pub(super) fn load(
    backup: &Path,
    (executable, program): (Option<&Path>, &[String]),
    flags: &str,
    working_directory: Option<&Path>,
) -> Result<()> {
    let found = storage::inspect(&RealDisk, backup)?;
    let is_kv = found.machine.is_some_and(|(name, _)| name == KV_TYPE);
    let mut command: Vec<OsString> = match executable {
        Some(file) => {
            let file = working_directory.unwrap_or(Path::new("")).join(file);
            vec![std::path::absolute(file)?.into()]
        }
        None if program.is_empty() && !is_kv => {
            bail!("the cluster runs a program. Add -- PROGRAM, or --executable FILE")
        }
        None => {
            vec![this_executable()?.into(), "state-machine".into()]
        }
    };
    command.extend(flags.split_whitespace().map(OsString::from));
    command.extend((!program.is_empty()).then(|| "--versions=false".into()));
    let directory = sweeper::private_directory("trial")?;
    let mut process = Process::start(&command, directory.path(), program, working_directory)?;

    let (socket, since) = (directory.path().join("machine.sock"), Instant::now());
    // The file of a socket exists a moment before its process listens.
    let is_refused = |error: io::Error| error.kind() == io::ErrorKind::ConnectionRefused;
    let listens = || socket.exists() && !UnixStream::connect(&socket).is_err_and(is_refused);
    while !listens() && !process.has_ended() && since.elapsed() < START_LIMIT {
        pause(INTERVAL);
    }
    let state = SnapshotReader::open(&RealDisk, backup)?;
    let loaded = runtime()?.block_on(async {
        let trial = Trial::connect(socket, state.origin(), program == [NO_PROGRAM]).await?;
        trial.restore(state, found.stored.meta.last).await?;
        trial.query(wall_clock_ms()).await.map(drop)
    });
    let loaded = loaded.map_err(|reason| process.failure(reason).into());
    drop(process);
    empty_in_steps(directory.path());
    loaded
}
