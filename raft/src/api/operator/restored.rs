//! What an operator needs after a restore: the effects that the old cluster has done later, and single held effects.

use std::fs::File;
use std::io::{self, BufRead, BufReader, Seek, SeekFrom};
use std::path::Path;

use protocol::client::effects::EffectsAnswer;
use protocol::tables::later_effects::{FILE, LaterEffect};
use protocol::task::spawn_blocking;

use super::error::CallError;
use crate::api::handles::Handles;
use crate::pipeline::ask;
use crate::pipeline::digest_entries::EntriesEvent;

/// An answer takes no further effect from this size on (1 MiB).
const PART_BYTES: u64 = 1 << 20;

fn read_part(file: &Path, offset: u64) -> io::Result<(Vec<LaterEffect>, u64)> {
    let (mut file, mut all, mut end) = (BufReader::new(File::open(file)?), Vec::new(), offset);
    file.seek(SeekFrom::Start(offset))?;
    for line in file.lines() {
        let line = line?;
        all.push(serde_json::from_str(&line)?);
        end += line.len() as u64 + 1;
        if end - offset >= PART_BYTES {
            break;
        }
    }
    Ok((all, end))
}

/// Returns the effects from this byte of their file on, and where they end.
pub(super) async fn later_effects(
    node: &Handles,
    offset: u64,
) -> Result<Option<(Vec<LaterEffect>, u64)>, CallError> {
    let file = node.node.directory.join(FILE);
    match spawn_blocking(move || read_part(&file, offset)).await? {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        read => read.map(Some).map_err(|error| CallError::Read(FILE, error)),
    }
}

pub(super) async fn release(
    node: &Handles,
    id: String,
    client: &str,
) -> Result<EffectsAnswer, CallError> {
    let event = |reply| EntriesEvent::ReleaseEffect(id.clone(), reply);
    let answer = ask(&node.inbox, event).await.ok_or(CallError::Stopping)?;
    let answer = answer.map_err(CallError::Refused)?;
    tracing::info!(client, id, "an operator has released an effect");
    Ok(answer)
}

/// Whether this cluster with tables has begun with `--load`, and this node has heard of no backup since.
/// The backups of the old cluster no longer grow.
pub(crate) fn lacks_backup(node: &Handles) -> bool {
    let backups = node.reports.backups.borrow();
    node.machine.borrow().can.has_tables
        && node
            .receiver
            .local_snapshots()
            .store()
            .origin()
            .is_some_and(|it| Some(it) != node.node.cluster())
        && backups.summary().good.is_none()
        && backups.archives().next().is_none()
}
