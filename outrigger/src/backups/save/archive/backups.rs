//! Makes the backups of an archive, and tries each: by itself, and the way to it from the one before.

use std::convert::Infallible;
use std::path::PathBuf;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use anyhow::{Result, anyhow, bail, ensure};
use bucket::Keys;
use protocol::client::log::Moment;
use protocol::client::overview::size_text;
use protocol::internal::empty_in_steps;
use protocol::machine::KV_TYPE;
use protocol::wall_clock_ms;
use raft::archive::NewFile;

use super::{Archiver, DEFAULT_EVERY};
use crate::backups::places;
use crate::backups::save::source::{self, Source};
use crate::backups::save::{Save, Saved};
use crate::backups::scratch::{NeedsProgram, Scratch, without_program};
use crate::base::error::usage;
use crate::base::output::{eprint_line, print};
use crate::base::sweeper;
use crate::base::waiting::pause;
use crate::supervisor::Programs;

/// A restore replays at most this many bytes of entries, or as many as its backup has.
const REPLAY_BYTES: u64 = 1 << 30;
const REPLAY_BYTES_OF_BUCKET: u64 = 256 << 20;
/// The next backup in a bucket can be a day away, so a trial that has failed is repeated: first after this time, and then ever more seldom.
const TRIAL_PAUSE: Duration = Duration::from_secs(30);
/// Room for so many copies of the tables, beside a node. A trial has a backup, a snapshot and the tables.
const COPIES: u64 = 3;
const NICENESS: i32 = 10;
const INTERVAL: Duration = Duration::from_millis(100);
/// Time between two looks at the files.
const HOUSEKEEPING: Duration = Duration::from_secs(5);
const RETRY: Duration = Duration::from_secs(10);
const LONGEST_RETRY: Duration = Duration::from_mins(5);
/// Longest wait for the entries before a backup.
const ENTRIES_LIMIT: Duration = Duration::from_mins(1);

/// Returns what the trial of a program runs, and where.
pub(super) fn programs(save: &Save, source: &Source) -> Result<(Programs, Option<PathBuf>)> {
    let ((executable, program), place) = save.machine_for_trial(source).map_err(usage)?;
    let programs = Programs {
        executable: executable.map(Into::into),
        program: program.to_vec(),
        state_machine_flags: save.state_machine_flags.clone().unwrap_or_default(),
        ..Programs::default()
    };
    if programs.title().is_none() && programs.state_machine_flags.is_empty() {
        bail!(usage(
            "the cluster runs a program, and the restore tests of the archive run it here. Add -- PROGRAM, or --executable FILE"
        ));
    }
    Ok((programs, place.map(Into::into)))
}

impl Archiver {
    pub(super) fn make_backups(&self) -> Result<Infallible> {
        let every = self.save.every.unwrap_or(DEFAULT_EVERY);
        let (mut looked, mut has_passed, mut failed_trial) =
            (None::<Instant>, None, None::<(Saved, Instant, Duration)>);
        let mut size = self.node().and_then(|it| state_machine::bytes_of_tables(&it)).unwrap_or(0);
        let (mut known_keys, mut retry) = (None, RETRY);
        let replay_bytes =
            if self.target.is_bucket() { REPLAY_BYTES_OF_BUCKET } else { REPLAY_BYTES };
        if self.save.of_node {
            // It holds for this thread and its children. Without it, they only take a larger share.
            let _ = rustix::process::nice(NICENESS);
        }
        // A snapshot lets its node delete entries, so those that wait come first.
        self.wait_for_entries(1);
        loop {
            pause(INTERVAL);
            let mut is_due = {
                let progress = self.progress();
                if self.target.is_bucket() && !progress.is_listed {
                    continue;
                }
                progress.needs_backup || progress.bytes > replay_bytes.max(size)
            };
            let newest = self.target.files().newest_backup();
            // An earlier leader may have ended before its trial.
            if looked.is_none()
                && self.target.is_bucket()
                && let Some(backup) = newest
            {
                let tried_ms = self
                    .save
                    .source
                    .find()
                    .ok()
                    .and_then(|it| it.last_good_backup_ms(self.save.schedule()));
                if tried_ms >= Some(backup.time_ms) {
                    has_passed = Some(true);
                } else {
                    failed_trial = Some((
                        Saved { index: backup.index, bytes: 0 },
                        Instant::now(),
                        Duration::ZERO,
                    ));
                }
            }
            if looked.is_none_or(|at| at.elapsed() > HOUSEKEEPING.min(every)) {
                looked = Some(Instant::now());
                // The last good backup stays while trials fail.
                if has_passed == Some(true) {
                    self.delete_old();
                }
                if self.has_lost_key(&mut known_keys) {
                    (self.progress().needs_backup, is_due) = (true, true);
                }
                let files = self.target.files();
                let age_ms = files.newest_backup().map(|it| wall_clock_ms().abs_diff(it.time_ms));
                is_due |= age_ms.is_none_or(|age_ms| Duration::from_millis(age_ms) >= every)
                    || files.spans().last().map(|(_, last)| last.index) != files.end();
            }
            if !is_due {
                if let Some((saved, _, waited)) =
                    failed_trial.take_if(|(_, at, wait)| at.elapsed() > *wait)
                {
                    let outcome = self.try_backup(&saved);
                    has_passed = Some(outcome.is_ok());
                    failed_trial = outcome
                        .is_err()
                        .then(|| (saved, Instant::now(), TRIAL_PAUSE.max(4 * waited)));
                    self.report(outcome);
                }
                continue;
            }
            let needed = {
                let mut progress = self.progress();
                progress.bytes = 0;
                std::mem::take(&mut progress.needs_backup)
            };
            self.save.is_at_work.store(true, Ordering::Relaxed);
            let saved = self.save.source.find().and_then(|source| self.back_up(&source));
            let is_saved = saved.is_ok();
            let outcome = match saved {
                // Nothing is lost by the end of this process, and the cause is probably a mistake.
                Err(error) if self.target.files().newest_backup().is_none() => return Err(error),
                saved => saved.and_then(|(saved, plain_bytes)| {
                    let outcome = self.try_backup(&saved);
                    let is_repeated = outcome.is_err() && self.target.is_bucket();
                    (size, failed_trial) =
                        (plain_bytes, is_repeated.then(|| (saved, Instant::now(), TRIAL_PAUSE)));
                    outcome
                }),
            };
            // Without a backup, a directory may need room.
            let needs_room = (!self.target.is_bucket()).then_some(true);
            has_passed = if is_saved { Some(outcome.is_ok()) } else { has_passed.or(needs_room) };
            let has_failed = outcome.is_err();
            self.report(outcome);
            self.save.is_at_work.store(false, Ordering::Relaxed);
            if has_failed {
                self.target.drop_spooled_entries();
            }
            if !is_saved {
                self.progress().needs_backup |= needed;
                pause(retry.min(every));
            }
            // Each attempt costs a snapshot, and a bucket can be down for long.
            retry = if is_saved || !self.target.is_bucket() {
                RETRY
            } else {
                LONGEST_RETRY.min(2 * retry)
            };
        }
    }

    /// Whether the keys have changed, and do not open the newest backup. Then nobody could restore with them what is written now.
    fn has_lost_key(&self, known: &mut Option<Keys>) -> bool {
        let keys = self.target.is_bucket().then(|| places::secrets().keys().ok()).flatten();
        let newest = self.target.files().newest_backup();
        let Some(backup) = newest.filter(|_| keys.is_some() && keys != *known) else {
            return false;
        };
        *known = keys;
        !self.target.archive().is_ok_and(|it| it.check_entries(backup.index).is_ok())
    }

    /// The size of another leader's backup is not known, and is 0.
    fn try_backup(&self, &Saved { index, bytes }: &Saved) -> Result<String> {
        self.try_out(index)
            .map_err(|reason| anyhow!("the archive fails its restore test: {reason}"))?;
        let size = if bytes > 0 { format!(", {}", size_text(bytes)) } else { String::new() };
        Ok(format!("up to entry {index}{size}, saved to {}", self.target.place()))
    }

    fn delete_old(&self) {
        let failure = self.target.delete_old(self.save.keep_for).err().map(|it| it.to_string());
        let before = std::mem::replace(&mut self.progress().undeleted, failure.clone());
        if let (None, Some(failure)) = (before, failure) {
            eprint_line(&format!("outrigger: {failure}"));
        }
    }

    fn report(&self, outcome: Result<String>) {
        match &outcome {
            Ok(text) => print(&format!("Saved and tried a backup: {text}.\n")),
            Err(error) => eprint_line(&format!("outrigger: {error}")),
        }
        if let Ok(source) = self.save.source.find() {
            self.save.tell(&source, outcome);
        }
    }

    /// Returns the directory of the node that has started this process. The temporary files are in it.
    fn node(&self) -> Option<PathBuf> {
        Some(
            self.save
                .source
                .find()
                .ok()
                .filter(|_| self.save.of_node)?
                .local_node()?
                .directory
                .clone(),
        )
    }

    fn check_room(&self) -> Result<()> {
        let Some(node) = self.node() else { return Ok(()) };
        state_machine::check_room(&node, COPIES).map_err(anyhow::Error::msg)?;
        // Any other state is known only by its snapshot.
        let snapshot = source::newest_snapshot_in(&node).and_then(|it| it.metadata());
        let (needed, disk) =
            (COPIES * snapshot.map_or(0, |it| it.len()), rustix::fs::statvfs(&node)?);
        let free = disk.f_bavail.saturating_mul(disk.f_frsize);
        ensure!(
            free >= needed,
            "a backup and its restore test need {}, but the disk of {} has {} free",
            size_text(needed),
            node.display(),
            size_text(free)
        );
        Ok(())
    }

    fn wait_for_entries(&self, index: u64) {
        let since = Instant::now();
        let is_coming = || {
            let progress = self.progress();
            progress.complete.index < index && progress.problem.is_none()
        };
        while is_coming() && since.elapsed() < ENTRIES_LIMIT {
            pause(INTERVAL);
        }
    }

    /// Also returns its size without compression.
    fn back_up(&self, source: &Source) -> Result<(Saved, u64)> {
        let failed = |error| anyhow!("cannot save to {}: {error}", self.target.place());
        self.check_room()?;
        let copy = self.target.temporary().map_err(failed)?;
        let plain_bytes =
            source.take_snapshot(false)?.copy(source, copy.as_file()).map_err(failed)?;
        source::check(copy.path()).map_err(failed)?;
        let origin = self.progress().origin.clone();
        let file = NewFile::of_backup(&origin, copy.path()).map_err(failed)?;
        let index = file.name().point().index;
        if let Some(version) = file.version() {
            self.store_version(version, index)?;
        }
        // Without them, it would begin a new span.
        self.wait_for_entries(index);
        let stored = self.target.store(file);
        empty_in_steps(copy.path());
        Ok((Saved { index, bytes: stored? }, plain_bytes))
    }

    /// Restores the backup of this entry, and the entry before it.
    fn try_out(&self, index: u64) -> Result<()> {
        let machine = self.progress().origin.machine.clone();
        self.check_room()?;
        let (mut unnamed, archive) = (None, self.target.archive()?);
        let (programs, place) = match programs(&self.save, &self.save.source.find()?) {
            Err(_) if ["", KV_TYPE].contains(&&*machine) => Default::default(),
            // Tables whose commands run once need none.
            Err(error) => {
                unnamed = Some(error);
                (without_program(), None)
            }
            Ok(named) => named,
        };
        let restore = |index| {
            Scratch::start(&archive, Some(Moment::Index(index)), programs.clone(), place.as_deref())
                .map(drop)
        };
        restore(index)
            .map_err(|error| unnamed.filter(|_| error.is::<NeedsProgram>()).unwrap_or(error))?;
        let spans = archive.files().spans();
        // After a gap, there is no way to it.
        if !spans.iter().any(|(first, last)| first.index < index && index <= last.index + 1) {
            return Ok(());
        }
        let check_entries = || Ok(archive.check_entries(index - 1)?);
        // The store takes every entry. Only a program can fail at a replay.
        if machine == KV_TYPE {
            return check_entries();
        }
        restore(index - 1)
            .or_else(|error| if error.is::<NeedsProgram>() { check_entries() } else { Err(error) })
    }
}
