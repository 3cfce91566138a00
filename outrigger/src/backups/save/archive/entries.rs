//! Follows the log of the leader, and stores its entries.

use std::time::{Duration, Instant};

use anyhow::{Result, bail};
use protocol::machine::versions::Version;
use raft::archive::{Collected, Link};

use super::Archiver;
use crate::backups::save::Save;
use crate::os::output::eprint_line;
use crate::os::waiting::pause;

const ASK_INTERVAL: Duration = Duration::from_millis(250);
/// A file is written after this time, or at this size.
const FILE_INTERVAL: Duration = Duration::from_secs(2);
const FILE_BYTES: usize = 16 << 20;
/// For the growth of the log, a file in a bucket counts as this much more, because a restore needs a request for it.
const REQUEST_BYTES: u64 = 16 << 10;
const RETRY: Duration = Duration::from_secs(1);

/// Returns the entries from this one on, of the best node that has them. If none has, returns the end
/// of the log.
pub(super) fn connect(save: &Save, from: u64) -> Result<(Link, Collected)> {
    let (source, mut without) = (save.source.find()?, None);
    let mut reasons = vec!["no node sends its entries".to_owned()];
    for endpoint in source.by_progress()? {
        match Link::connect(&endpoint, source.credentials())
            .map(|link| link.of_node(save.of_node))
            .and_then(|link| Ok((link.entries(from)?, link)))
        {
            // A node that is behind has nothing to add, although it has deleted nothing.
            Ok((it, link)) if from == 0 || it.first == from && (it.leads || it.next > from) => {
                return Ok((link, it));
            }
            Ok((entries, link)) => without = without.or(Some((link, entries))),
            Err(error) => reasons.push(format!("{endpoint}: {error}")),
        }
    }
    without.map_or_else(|| bail!(reasons.join("\n")), Ok)
}

impl Archiver {
    pub(super) fn follow(&self, mut collected: Collected) -> Result<!> {
        let (mut link, mut written, mut missing) = (None::<Link>, None::<Instant>, Vec::new());
        loop {
            let from = collected.next;
            let asked = link.take().and_then(|link| Some((link.entries(from).ok()?, link)));
            let (node, new) = if let Some((new, node)) = asked.filter(|(new, _)| new.first == from)
            {
                (node, new)
            } else {
                // The search for another node can take long.
                self.store(&mut collected, &mut missing);
                match connect(&self.save, from) {
                    Ok(connected) => connected,
                    Err(error) => {
                        self.set_problem(Some(error.to_string()));
                        pause(RETRY);
                        continue;
                    }
                }
            };
            if new.origin.cluster != self.cluster {
                bail!("the nodes belong to another cluster now. That needs a new archive");
            }
            if new.first != from {
                eprint_line(&format!(
                    "warning: the nodes have deleted the entries from {from} on. The archive has a gap up to \
                     its next backup. To let them wait longer, raise --keep-trailing-mib"
                ));
                collected.begin_at(new.first);
                self.progress().needs_backup = true;
            }
            let has_more = new.complete.is_none() && new.next > new.first;
            link = (new.leads || has_more).then_some(node);
            if new.next > new.first {
                self.save.ending.note_fetched();
            }
            collected.extend(new);
            if collected.bytes() >= FILE_BYTES
                || written.is_none_or(|at| at.elapsed() >= FILE_INTERVAL)
            {
                written = Some(Instant::now());
                self.store(&mut collected, &mut missing);
                missing.retain(|(version, index)| {
                    let stored = self.store_version(*version, *index);
                    stored.inspect_err(|error| self.set_problem(Some(error.to_string()))).is_err()
                });
                if missing.is_empty() {
                    self.set_problem(None);
                }
            }
            if !has_more {
                pause(ASK_INTERVAL);
            }
        }
    }

    /// Tries until it works: the nodes may keep their entries for long enough. Adds the versions that
    /// no node sends to `missing`.
    fn store(&self, collected: &mut Collected, missing: &mut Vec<(Version, u64)>) {
        self.progress().origin.clone_from(&collected.origin);
        let versions = collected.versions.iter();
        missing.extend(
            versions.filter(|(version, index)| self.store_version(*version, *index).is_err()),
        );
        while let Some(Err(error)) = collected.file().map(|file| self.target.store(file)) {
            self.set_problem(Some(error.to_string()));
            pause(RETRY);
        }
        let backup = self.target.files().newest_backup().unwrap_or_default();
        let mut progress = self.progress();
        let request_bytes =
            if self.target.is_bucket() && collected.bytes() > 0 { REQUEST_BYTES } else { 0 };
        progress.bytes += collected.bytes() as u64 + request_bytes;
        progress.needs_backup |= collected.outdate(backup.index);
        // Without its version, a moment cannot be restored.
        progress.complete =
            collected.complete.filter(|_| missing.is_empty()).unwrap_or(progress.complete);
        collected.begin_at(collected.next);
        self.save.ending.note_stored();
    }
}
