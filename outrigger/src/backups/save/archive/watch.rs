//! Looks at what others can do to a bucket: leave the note of a successor, or delete the newest backup.

use std::sync::{Arc, Mutex, PoisonError};
use std::thread::Builder;
use std::time::{Duration, Instant};

use anyhow::{Result, anyhow};
use bucket::Bucket;
use protocol::client::operator::Request;
use raft::archive::Link;

use super::retention::{self, CLAIM};
use super::{Archiver, NEIGHBOUR_INTERVAL, NOTE_INTERVAL};
use crate::backups::places;
use crate::backups::save::Save;
use crate::backups::succession::lookout::{Findings, Lookout};
use crate::os::output::eprint_line;
use crate::os::waiting::pause;

const INTERVAL: Duration = Duration::from_mins(1);
/// A bucket that stays down is then asked at the usual interval.
const QUICK_TRIES: u32 = 6;
/// After a gap, writes wait for the look, so the archiver of a node asks often whether one is needed.
const TURN: Duration = Duration::from_millis(250);

/// Starts the [`Lookout`], if the archive is in a bucket. It runs before the archiver has asked the bucket for anything else.
pub(super) fn start_lookout(save: &Arc<Save>, cluster: u128) -> Result<Arc<Mutex<Findings>>> {
    let findings = Arc::<Mutex<Findings>>::default();
    let Some(place) = save.file.as_deref().filter(|_| save.is_for_bucket()) else {
        return Ok(findings);
    };
    let (prefix, save, shared) =
        (places::open_bucket(place)?, Arc::clone(save), Arc::clone(&findings));

    let mut lookout = Lookout::new(format!("{cluster:032x}"), save.of_node);
    let mut link = None;
    Builder::new().spawn(move || {
        loop {
            // The time in an answer means something only to the process that has given it, so a turn keeps its connection.
            link = link.take().filter(|_| save.of_node).or_else(|| connect(&save));
            lookout.turn(&prefix, &mut |request: &Request| {
                let answer = link.as_ref()?.call(request).ok();
                link.take_if(|_| answer.is_none());
                answer
            });
            shared.lock().unwrap_or_else(PoisonError::into_inner).clone_from(&lookout.findings);
            pause(if save.of_node { TURN } else { NOTE_INTERVAL });
        }
    })?;
    Ok(findings)
}

/// The archiver of a node runs only while that node leads.
fn connect(save: &Save) -> Option<Link> {
    let source = save.source.find().ok()?;
    let leader = match source.local_node().filter(|_| save.of_node) {
        Some(node) => node.endpoint(),
        None => source.by_progress().ok()?.into_iter().next()?,
    };
    Link::connect(&leader, source.credentials()).ok()
}

impl Archiver {
    pub(super) fn findings(&self) -> Findings {
        self.findings.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    pub(super) fn keep_watching(&self, folder: &Bucket) -> ! {
        let mut failures = 0;
        let mut agreed_at = None;
        loop {
            let watched = self
                .look_for_backup(folder)
                .and_then(|is_lost| self.agree_on_keeping(folder, &mut agreed_at, is_lost));
            let problem = watched.err().map(|error| error.to_string());

            failures = if problem.is_some() { failures + 1 } else { 0 };
            if let Some(problem) = problem.as_ref().filter(|_| failures == 1) {
                eprint_line(&format!("warning: {problem}"));
            }
            self.progress().unwatched = problem;
            pause(if (1..=QUICK_TRIES).contains(&failures) { NOTE_INTERVAL } else { INTERVAL });
        }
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
