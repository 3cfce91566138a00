//! The messages that carry a snapshot out of a state machine, and into one.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::level::Level;

/// Requests a snapshot of the current state.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BeginSnapshot {
    /// The boot counter from `attach`.
    pub boot: u64,
}

/// A pinned snapshot.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SnapshotInfo {
    /// Snapshot id for [`ReadSnapshot`].
    pub snapshot: u64,
    /// Term of the entry at `applied_index`.
    pub applied_term: u64,
    /// Last index that the snapshot includes.
    pub applied_index: u64,
}

/// Requests the next chunk of a snapshot.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReadSnapshot {
    /// The boot counter from `attach`.
    pub boot: u64,
    /// Snapshot id, from [`SnapshotInfo`].
    pub snapshot: u64,
    /// Bytes read so far. The offset of the last chunk requests that chunk again.
    pub offset: u64,
}

/// A chunk of a snapshot.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SnapshotChunk {
    /// Offset of the first byte.
    pub offset: u64,
    /// At most [`MAX_CHUNK_BYTES`](super::MAX_CHUNK_BYTES); empty only in the last chunk.
    pub bytes: Bytes,
    /// CRC32C of `bytes`.
    pub checksum: u32,
    /// True for the last chunk.
    pub last: bool,
}

/// Begins to install a snapshot.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BeginRestore {
    /// The boot counter from `attach`.
    pub boot: u64,
    /// Term of the entry at `applied_index`.
    pub applied_term: u64,
    /// Last index that the snapshot includes. The snapshot itself must name the same index.
    pub applied_index: u64,
    /// Only for tables whose log has the migrations that the snapshot lacks: the level of the cluster.
    pub level: Option<Level>,
}

/// Progress of a restore.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Restoring {
    /// Restore id for [`WriteRestore`] and [`FinishRestore`].
    pub restore: u64,
    /// Bytes received so far; the offset of the next chunk.
    pub offset: u64,
}

/// The next chunk of a snapshot to install.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct WriteRestore {
    /// The boot counter from `attach`.
    pub boot: u64,
    /// Restore id, from [`Restoring`].
    pub restore: u64,
    /// Offset of the first byte.
    pub offset: u64,
    /// At most [`MAX_CHUNK_BYTES`](super::MAX_CHUNK_BYTES).
    pub bytes: Bytes,
    /// CRC32C of `bytes`.
    pub checksum: u32,
}

/// Finishes a restore.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FinishRestore {
    /// The boot counter from `attach`.
    pub boot: u64,
    /// Restore id, from [`Restoring`].
    pub restore: u64,
    /// Size of the whole snapshot in bytes.
    pub snapshot_bytes: u64,
}
