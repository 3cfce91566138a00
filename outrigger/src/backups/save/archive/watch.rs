//! Looks once a minute at what others can do to a bucket: leave the note of a successor, or delete the newest backup.

use std::time::{Duration, Instant};

use anyhow::{Result, anyhow, ensure};
use bucket::Bucket;
use protocol::client::operator::Request;
use protocol::tables::lineage::Lineage;

use super::retention::{self, CLAIM};
use super::{Archiver, NEIGHBOUR_INTERVAL, NOTE_INTERVAL};
use crate::backups::succession::{self, NOTE, STOPPED};
use crate::os::output::eprint_line;
use crate::os::waiting::pause;

const INTERVAL: Duration = Duration::from_mins(1);
/// Effects wait about as long as these take. A bucket that stays down is then asked at the usual interval.
const QUICK_TRIES: u32 = 6;
/// The leader writes the entry of the fence within this time.
const FENCE_TIME: Duration = Duration::from_secs(1);

/// Tells the other clusters below the prefix whether this one has stopped. `shown` is what they were told last.
fn show_fence(folder: &Bucket, lineage: &Lineage, shown: &mut Option<bool>) -> Result<()> {
    let is_fenced = lineage.fence.is_some();
    let told = if *shown == Some(is_fenced) {
        Ok(())
    } else if is_fenced {
        folder.put(STOPPED, std::io::empty(), 0)
    } else if lineage.overruled.is_empty() {
        Ok(())
    } else {
        folder.delete([STOPPED.to_owned()])
    };
    told.map_err(|error| anyhow!("cannot change {}/{STOPPED}: {error}", folder.address()))?;
    *shown = Some(is_fenced);
    Ok(())
}

impl Archiver {
    pub(super) fn keep_watching(&self, folder: &Bucket) -> ! {
        let mut failures = 0;
        let mut agreed_at = None;
        let mut shown_fence = None;
        loop {
            let successor = self
                .look_for_successor(folder)
                .and_then(|lineage| show_fence(folder, &lineage, &mut shown_fence));
            let files = self
                .look_for_backup(folder)
                .and_then(|is_lost| self.agree_on_keeping(folder, &mut agreed_at, is_lost));
            let problem = successor.and(files).err().map(|error| error.to_string());

            failures = if problem.is_some() { failures + 1 } else { 0 };
            if let Some(problem) = problem.as_ref().filter(|_| failures == 1) {
                eprint_line(&format!("warning: {problem}"));
            }
            self.progress().unwatched = problem;
            pause(if (1..=QUICK_TRIES).contains(&failures) { NOTE_INTERVAL } else { INTERVAL });
        }
    }

    fn look_for_successor(&self, folder: &Bucket) -> Result<Lineage> {
        let found = succession::read_note(folder, &format!("{:032x}", self.cluster));
        let note = found.inspect_err(|_| self.progress().is_replaced = None)?;
        // Another archiver may write to another bucket, where it proves nothing that there is no note.
        let request = if note.is_some() || self.save.of_node {
            Request::NoteSuccessor { note: note.clone() }
        } else {
            Request::Lineage
        };
        let tell = || self.save.source.find()?.lineage_after(&request);
        if note.is_some() {
            self.progress().is_replaced = Some(true);
        }

        let mut lineage = tell()?;
        if let Some(note) = &note {
            if lineage.is_overruled(note) {
                // So the other clusters, and the next restore, see that this one runs.
                folder
                    .delete([NOTE.to_owned()])
                    .map_err(|error| anyhow!("cannot delete the overruled note: {error}"))?;
            } else if lineage.fence.is_none() {
                pause(FENCE_TIME);
                lineage = tell()?;
                ensure!(
                    lineage.fence.is_some() || lineage.is_overruled(note),
                    "a restore has replaced this cluster. Its leader performs no effects, but has not begun to refuse writes"
                );
                eprint_line(&format!("warning: {}", note.reason()));
            }
        }
        self.progress().is_replaced = Some(lineage.fence.is_some());
        Ok(lineage)
    }

    fn agree_on_keeping(
        &self,
        folder: &Bucket,
        agreed_at: &mut Option<Instant>,
        is_lost: bool,
    ) -> Result<()> {
        // The claim of the nodes may be gone with the backup, and another archiver must hear of it soon.
        if is_lost
            || !self.save.of_node
            || agreed_at.is_none_or(|at| at.elapsed() >= NEIGHBOUR_INTERVAL)
        {
            let keep_for = retention::agree(folder, self.save.keep_for, self.save.of_node)?;
            if keep_for.is_none() && agreed_at.is_none() {
                eprint_line(&format!(
                    "warning: the nodes keep {0}, so this process deletes nothing there. If they no longer do, delete {0}/{CLAIM}",
                    folder.address()
                ));
            }
            self.progress().agreed_keep_for = keep_for;
            *agreed_at = Some(Instant::now());
        }
        Ok(())
    }

    /// The listing shows what is left, and the loop of the backups then makes a new one. Returns whether one is lost.
    fn look_for_backup(&self, folder: &Bucket) -> Result<bool> {
        let is_listed = self.progress().is_listed;
        let newest = self.target.files().backups().next_back().copied();
        let Some(name) = newest.filter(|_| is_listed) else {
            return Ok(false);
        };
        let place = folder.address();

        if !folder
            .has(&name.to_string())
            .map_err(|error| anyhow!("cannot find the newest backup in {place}: {error}"))?
        {
            eprint_line(&format!(
                "warning: somebody has deleted the newest backup in {place}, so the archive lacks earlier moments"
            ));
            self.progress().has_lost_backup = true;
            self.target.list_again()?;
            self.progress().needs_backup = true;
            return Ok(true);
        }
        Ok(false)
    }
}
