//! Snapshot files, which replace the beginning of the log.
//!
//! ```text
//!  data/raft/snapshots/  000…4e20-000…02.snapshot   up to index 20000, entry of term 2
//!                        000…7530-000…02.snapshot   up to index 30000: the newest
//!                        taking.tmp                 being taken from the state machine
//!                        incoming.part              being received from the leader
//!
//!  a snapshot            | head | session table … | state machine … | end |
//! ```
//!
//! A snapshot file contains the data of the state machine and the session table. The log deletes
//! only entries that a durable snapshot contains.
//!
//! A file is written under a temporary name, synced and renamed; then the directory is synced. So a
//! file with its final name is complete. Each frame has its own checksum (`frame.rs`): a reader
//! needs memory for one frame, and uses only checked data. If a transfer is interrupted and the
//! same file is offered again, it resumes after the last complete frame.

mod error;
mod file;
mod frame;
mod inspection;
mod names;
mod padding;
mod receiving;
mod store;
mod taking;

use std::fmt;

use serde::{Deserialize, Serialize};

pub use self::error::{SnapshotDamage, SnapshotError};
pub use self::file::SnapshotReader;
pub use self::frame::{MAX_SESSION_TABLE_BYTES, PIECE_BYTES};
pub use self::inspection::{Inspection, inspect};
pub use self::padding::padding;
pub use self::receiving::IncomingSnapshot;
pub use self::store::{SPARE_BYTES, Store};
pub use self::taking::NewSnapshot;

use crate::consensus::SnapshotMeta;

/// Id of a snapshot: random, and the same in all copies. Displayed as 32 hexadecimal digits.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct SnapshotId(pub u128);

impl fmt::Display for SnapshotId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:032x}", self.0)
    }
}

impl fmt::Debug for SnapshotId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// Describes a snapshot file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredSnapshot {
    /// Id of the snapshot.
    pub id: SnapshotId,
    /// Its last entry, and the configuration there.
    pub meta: SnapshotMeta,
    /// Length of the file.
    pub bytes: u64,
}
