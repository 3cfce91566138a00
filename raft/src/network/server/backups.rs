//! What a node does for `outrigger save`: it hands out its snapshots, and remembers in
//! `raft/backups.json` how the last backups ended.

use std::fs;
use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use protocol::client::backups::{BackupNote, Backups};
use protocol::kv::purpose;
use protocol::wall_clock_ms;
use tokio::task::spawn_blocking;

use super::ClientServer;
use crate::snapshots::storage::PIECE_BYTES;

const FILE: &str = "backups.json";
const MAX_TEXT_BYTES: usize = 1_000;

/// `directory` is that of `raft`. A damaged file says that no backup is known.
pub(crate) fn stored_backups(directory: &Path) -> Backups {
    let bytes = fs::read(directory.join(FILE)).unwrap_or_default();
    serde_json::from_slice(&bytes).unwrap_or_default()
}

impl ClientServer {
    pub(super) async fn read_piece(&self, index: u64, offset: u64) -> Result<Bytes, String> {
        let receiver = Arc::clone(&self.shared.receiver);
        let read = move || {
            let snapshots = receiver.local_snapshots();
            let found =
                snapshots.store().all().into_iter().find(|it| it.meta.last.index.0 == index);
            let found = found.ok_or("newer snapshots have replaced this one; try again")?;
            if offset >= found.bytes {
                return Ok(Bytes::new());
            }
            let checked = if offset == 0 { snapshots.verify(&found) } else { Ok(()) };
            let file = checked.and_then(|()| snapshots.read(&found));
            file.and_then(|file| file.read_at(offset, PIECE_BYTES))
                .map_err(|error| error.to_string())
        };
        spawn_blocking(read).await.map_err(|panic| panic.to_string())?
    }

    pub(super) async fn remember_backup(&self, mut note: BackupNote) -> Result<(), String> {
        let (Ok(text) | Err(text)) = &mut note.outcome;
        // It can quote a program, and is shown in terminals.
        *text = purpose::text(text.replace('\n', " ").as_bytes());
        text.truncate(text.floor_char_boundary(MAX_TEXT_BYTES));
        match &note.outcome {
            Ok(backup) => tracing::info!(backup, "a backup has passed its trial"),
            Err(reason) => tracing::warn!(reason, "a backup has failed"),
        }
        let backups = &self.shared.metrics.backups;
        backups.send_modify(|backups| backups.note(note, wall_clock_ms()));
        let json = serde_json::json!(*backups.borrow()).to_string();
        let path = self.shared.node.directory.join(FILE);
        let write = move || {
            let new = path.with_extension("new");
            fs::write(&new, json).and_then(|()| fs::rename(new, path))
        };
        let written = spawn_blocking(write).await.map_err(|panic| panic.to_string())?;
        written.map_err(|error| format!("cannot write {FILE}: {error}"))
    }
}
