//! Decides when an archive gets a backup, when a failed restore test is repeated, and when old files may go.

use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use anyhow::Result;
use bucket::Keys;
use protocol::client::archive::Point;
use protocol::wall_clock_ms;

use super::backups::INTERVAL;
use super::{Archiver, DEFAULT_EVERY};
use crate::backups::save::Saved;
use crate::os::waiting::pause;

/// A restore replays at most this many bytes of entries, or as many as its backup has.
const REPLAY_BYTES: u64 = 1 << 30;
const REPLAY_BYTES_OF_BUCKET: u64 = 256 << 20;
/// The next backup in a bucket can be a day away, so a trial that has failed is repeated: first after this time, and then ever more seldom.
const TRIAL_PAUSE: Duration = Duration::from_secs(30);
const NICENESS: i32 = 10;
/// Time between two looks at the files.
const HOUSEKEEPING: Duration = Duration::from_secs(5);
const RETRY: Duration = Duration::from_secs(10);
const LONGEST_RETRY: Duration = Duration::from_mins(5);

/// Returns only if the archive cannot get its first backup.
pub(super) fn make_backups(archiver: &Archiver) -> Result<!> {
    let mut backups = BackupLoop::new(archiver);
    if archiver.save.of_node {
        // It holds for this thread and its children. Without it, they only take a larger share.
        let _ = rustix::process::nice(NICENESS);
    }

    // A snapshot lets its node delete entries, so those that wait come first.
    archiver.wait_for_entries(1);
    loop {
        pause(INTERVAL);
        backups.turn()?;
    }
}

/// A backup in a bucket that has not passed its restore test.
struct Unproven {
    backup: Saved,
    since: Instant,
    /// The test is repeated after this time.
    wait: Duration,
}

impl Unproven {
    fn new(backup: Saved, wait: Duration) -> Self {
        Self { backup, since: Instant::now(), wait }
    }
}

struct BackupLoop<'a> {
    archiver: &'a Archiver,
    is_bucket: bool,
    every: Duration,
    /// When it has last looked at the files.
    looked_at: Option<Instant>,
    /// Whether the newest backup has passed its restore test. Only then are old files deleted, so that the last
    /// good backup stays. `None` until that is known.
    may_delete: Option<bool>,
    unproven: Option<Unproven>,
    /// The size of the state, without compression.
    state_bytes: u64,
    known_keys: Option<Keys>,
    /// The pause after the next backup that cannot be saved.
    retry_pause: Duration,
}

impl<'a> BackupLoop<'a> {
    fn new(archiver: &'a Archiver) -> Self {
        let tables_bytes = archiver.node().and_then(|node| state_machine::bytes_of_tables(&node));
        Self {
            archiver,
            is_bucket: archiver.target.is_bucket(),
            every: archiver.save.every.unwrap_or(DEFAULT_EVERY),
            looked_at: None,
            may_delete: None,
            unproven: None,
            state_bytes: tables_bytes.unwrap_or(0),
            known_keys: None,
            retry_pause: RETRY,
        }
    }

    fn turn(&mut self) -> Result<()> {
        // Until the listing, the files of a bucket are known only from the nodes.
        if self.is_bucket && !self.archiver.progress().is_listed {
            return Ok(());
        }
        let mut is_due = self.is_due_by_entries();

        let newest = self.archiver.target.files().newest_backup();
        if let Some(backup) = newest.filter(|_| self.is_bucket && self.looked_at.is_none()) {
            self.take_over(backup);
        }
        if self.looked_at.is_none_or(|at| at.elapsed() > HOUSEKEEPING.min(self.every)) {
            is_due |= self.look_at_files();
        }

        if is_due {
            return self.back_up_and_try();
        }
        self.repeat_failed_test();
        Ok(())
    }

    /// Whether the backups do not lead to the newest entries, or a restore would replay too many.
    fn is_due_by_entries(&self) -> bool {
        let replay_bytes = if self.is_bucket { REPLAY_BYTES_OF_BUCKET } else { REPLAY_BYTES };
        let progress = self.archiver.progress();
        progress.needs_backup || progress.bytes > replay_bytes.max(self.state_bytes)
    }

    /// An earlier leader may have ended between this backup and its restore test. The nodes remember the last test that has passed.
    fn take_over(&mut self, backup: Point) {
        let save = &self.archiver.save;
        let source = save.source.find().ok();
        let passed_ms = source.and_then(|source| source.last_good_backup_ms(save.schedule()));

        if passed_ms >= Some(backup.time_ms) {
            self.may_delete = Some(true);
        } else {
            let backup = Saved { index: backup.index, bytes: 0 };
            self.unproven = Some(Unproven::new(backup, Duration::ZERO));
        }
    }

    /// Deletes old files. Returns whether the remaining ones need a new backup.
    fn look_at_files(&mut self) -> bool {
        self.looked_at = Some(Instant::now());
        if self.may_delete == Some(true) {
            self.archiver.delete_old();
        }

        let has_lost_key = self.archiver.has_lost_key(&mut self.known_keys);
        if has_lost_key {
            // The loss is noticed only once, and the next backup may fail.
            self.archiver.progress().needs_backup = true;
        }

        let files = self.archiver.target.files();
        // After a wrong clock, the one that is sorted last need not be the one that was made last.
        let ages = files.backups().map(|name| wall_clock_ms().abs_diff(name.point().time_ms));
        let is_old = ages.min().is_none_or(|age_ms| Duration::from_millis(age_ms) >= self.every);
        let restores_to = files.spans().last().map(|(_, last)| last.index);
        has_lost_key || is_old || restores_to != files.end()
    }

    fn repeat_failed_test(&mut self) {
        let is_due = |unproven: &mut Unproven| unproven.since.elapsed() > unproven.wait;
        let Some(Unproven { backup, wait, .. }) = self.unproven.take_if(is_due) else { return };

        let outcome = self.archiver.try_backup(&backup);
        self.may_delete = Some(outcome.is_ok());
        if outcome.is_err() {
            self.unproven = Some(Unproven::new(backup, TRIAL_PAUSE.max(4 * wait)));
        }
        self.archiver.report(outcome);
    }

    fn back_up_and_try(&mut self) -> Result<()> {
        let archiver = self.archiver;
        // Entries that arrive from now on count for the next backup.
        let was_needed = {
            let mut progress = archiver.progress();
            progress.bytes = 0;
            std::mem::take(&mut progress.needs_backup)
        };

        archiver.save.is_at_work.store(true, Ordering::Relaxed);
        let saved = archiver.save.source.find().and_then(|source| archiver.back_up(&source));
        let is_saved = saved.is_ok();
        let outcome = match saved {
            Ok((backup, state_bytes)) => self.try_new(backup, state_bytes),
            // Nothing is lost by the end of this process, and the cause is probably a mistake.
            Err(error) if archiver.target.files().newest_backup().is_none() => return Err(error),
            Err(error) => Err(error),
        };

        let has_failed = outcome.is_err();
        archiver.report(outcome);
        archiver.save.is_at_work.store(false, Ordering::Relaxed);
        if has_failed {
            archiver.target.drop_spooled_entries();
        }

        if is_saved {
            self.retry_pause = RETRY;
        } else {
            archiver.progress().needs_backup |= was_needed;
            self.prepare_retry();
        }
        Ok(())
    }

    fn try_new(&mut self, backup: Saved, state_bytes: u64) -> Result<String> {
        let outcome = self.archiver.try_backup(&backup);
        self.state_bytes = state_bytes;
        self.may_delete = Some(outcome.is_ok());

        let is_repeated = outcome.is_err() && self.is_bucket;
        self.unproven = is_repeated.then(|| Unproven::new(backup, TRIAL_PAUSE));
        outcome
    }

    /// After a backup that could not be saved.
    fn prepare_retry(&mut self) {
        pause(self.retry_pause.min(self.every));
        if self.is_bucket {
            // Each attempt costs a snapshot, and a bucket can be down for long.
            self.retry_pause = LONGEST_RETRY.min(2 * self.retry_pause);
        } else {
            // The directory may need room, so old files may go, unless a restore test has failed.
            self.may_delete.get_or_insert(true);
        }
    }
}
