//! Reads a whole snapshot file for `raft snapshot inspect`.

use std::path::Path;

use super::file::SnapshotReader;
use super::frame::Kind;
use super::{SnapshotError, StoredSnapshot};
use crate::consensus::{Index, LogId, Term};
use crate::session::{SessionTable, SessionTableHeader};
use crate::wal::Disk;

/// Content of a snapshot file.
#[derive(Debug)]
pub struct Inspection {
    /// Id, last entry and size.
    pub stored: StoredSnapshot,
    /// Cluster of the snapshot.
    pub cluster: u128,
    /// Number of valid frames.
    pub frames: u64,
    /// Length of the session table.
    pub session_table_bytes: u64,
    /// Summary of the session table; `None` if its version is unknown.
    pub sessions: Option<SessionTableHeader>,
    /// Length of the state machine's data.
    pub machine_bytes: u64,
    /// Name of the state machine and last entry in its data; `None` if the data has a custom
    /// format.
    pub machine: Option<(String, LogId)>,
    /// Why the snapshot cannot be used. The other fields then describe the frames before the
    /// damage.
    pub fault: Option<SnapshotError>,
}

/// Reads and checks a whole file, with one frame in memory.
///
/// # Errors
/// The head is damaged or has another version, or the disk fails.
pub fn inspect(disk: &dyn Disk, path: &Path) -> Result<Inspection, SnapshotError> {
    let mut reader = SnapshotReader::open(disk, path)?;
    let head = reader.head.clone();
    let stored = StoredSnapshot { id: head.id, meta: head.meta, bytes: reader.bytes };
    let mut found = Inspection {
        stored,
        cluster: head.cluster,
        frames: 0,
        session_table_bytes: 0,
        sessions: None,
        machine_bytes: 0,
        machine: None,
        fault: None,
    };
    let outcome = found.read(&mut reader).and_then(|()| reader.check_name());
    found.frames = reader.progress.frames;
    match outcome {
        Err(error @ (SnapshotError::Disk(_) | SnapshotError::NoSpace(_))) => Err(error),
        outcome => Ok(Inspection { fault: outcome.err(), ..found }),
    }
}

impl Inspection {
    fn read(&mut self, reader: &mut SnapshotReader) -> Result<(), SnapshotError> {
        while let Some((kind, piece)) = reader.next_frame()? {
            if kind == Kind::SessionTable {
                if self.session_table_bytes == 0 {
                    self.sessions = SessionTable::header(&piece);
                }
                self.session_table_bytes += piece.len() as u64;
            } else {
                if self.machine_bytes == 0 {
                    self.machine = label(&piece);
                }
                self.machine_bytes += piece.len() as u64;
            }
        }
        Ok(())
    }
}

fn label(piece: &[u8]) -> Option<(String, LogId)> {
    let (name, last) = protocol::machine::snapshot::label(piece)?;
    Some((name, LogId::new(Term(last.term), Index(last.index))))
}
