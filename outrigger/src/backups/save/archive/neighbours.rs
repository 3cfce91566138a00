//! Finds the other clusters below the prefix of an archive, and those of them that still write.

use std::collections::BTreeMap;

use anyhow::{Result, anyhow};
use bucket::Bucket;
use protocol::wall_clock_ms;
use raft::archive::Catalogue;

use crate::backups::places;
use crate::backups::succession::prefix::STOPPED;

/// An idle cluster writes one backup a day.
const SILENT_MS: u64 = 25 * 3_600_000;

/// By the ids of their clusters.
#[derive(Default)]
pub(super) struct Neighbours(BTreeMap<String, Neighbour>);

#[derive(Default)]
struct Neighbour {
    /// New files come after it, so a look costs one request.
    last_file: Option<String>,
    written_ms: u64,
    has_stopped: bool,
}

impl Neighbour {
    fn look(&mut self, folder: &Bucket) -> Result<()> {
        let mut files = Catalogue::default();
        let mut has_stopped = false;
        let listed = folder.each_file_after(self.last_file.as_deref(), |name| {
            has_stopped |= name == STOPPED;
            files.add_named(name);
        });
        listed.map_err(|error| anyhow!("cannot list {}: {error}", folder.address()))?;

        self.has_stopped = has_stopped;
        for name in files.entries().chain(files.backups()) {
            self.written_ms = self.written_ms.max(name.point().time_ms);
            self.last_file = self.last_file.take().max(Some(name.to_string()));
        }
        Ok(())
    }
}

impl Neighbours {
    pub(super) fn look(&mut self, prefix: &Bucket, own: &str) -> Result<()> {
        let mut ids = places::clusters_in(prefix)?;
        ids.retain(|id| id != own);

        self.0.retain(|id, _| ids.contains(id));
        for id in ids {
            let folder = prefix.within(&id)?;
            self.0.entry(id).or_default().look(&folder)?;
        }
        Ok(())
    }

    pub(super) fn ids(&self) -> Vec<String> {
        self.0.keys().cloned().collect()
    }

    /// Returns those that have written lately, and after this cluster has begun. A predecessor that stays off has not.
    pub(super) fn rivals(&self, own_since_ms: u64) -> Vec<String> {
        let since_ms = own_since_ms.max(wall_clock_ms().saturating_sub(SILENT_MS));
        let writing = self.0.iter().filter(|(_, it)| it.written_ms > since_ms && !it.has_stopped);
        writing.map(|(id, _)| id.clone()).collect()
    }
}
