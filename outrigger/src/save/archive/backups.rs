//! Makes the backups of an archive, and tries each: by itself, and the way to it from the one before.

use std::convert::Infallible;
use std::path::PathBuf;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use anyhow::{Result, anyhow, bail};
use protocol::client::log::Moment;
use protocol::client::overview::size_text;
use protocol::machine::KV_TYPE;
use protocol::wall_clock_ms;
use raft::archive::{Archive, Catalogue, NewFile};

use super::{Archiver, DEFAULT_EVERY};
use crate::commands::{eprint_line, print, usage};
use crate::control::pause;
use crate::save::source::{self, Source};
use crate::save::{Save, Saved};
use crate::scratch::{NeedsProgram, Scratch, without_program};
use crate::supervisor::Programs;

/// A restore replays at most this many bytes of entries, or as many as its backup has.
const REPLAY_BYTES: u64 = 1 << 30;
const INTERVAL: Duration = Duration::from_millis(100);
/// Time between two looks at the files.
const HOUSEKEEPING: Duration = Duration::from_secs(5);
const RETRY: Duration = Duration::from_secs(10);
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
            "the cluster runs a program, and the trials of the archive run it here. Add -- PROGRAM, or --executable FILE"
        ));
    }
    Ok((programs, place.map(Into::into)))
}

impl Archiver {
    pub(super) fn make_backups(&self) -> Result<Infallible> {
        let every = self.save.every.unwrap_or(DEFAULT_EVERY);
        let (mut size, mut looked, mut has_passed) = (0, None::<Instant>, None);
        // A snapshot lets its node delete entries, so those that wait come first.
        self.wait_for_entries(1);
        loop {
            pause(INTERVAL);
            let mut is_due = {
                let progress = self.progress();
                progress.needs_backup || progress.bytes > REPLAY_BYTES.max(size)
            };
            if looked.is_none_or(|at| at.elapsed() > HOUSEKEEPING.min(every)) {
                looked = Some(Instant::now());
                // The last good backup stays while trials fail.
                if has_passed == Some(true) {
                    self.target.delete_old(self.save.keep_for);
                }
                let files = self.target.files();
                let age_ms = files.newest_backup().map(|it| wall_clock_ms().abs_diff(it.time_ms));
                is_due |= age_ms.is_none_or(|age_ms| Duration::from_millis(age_ms) >= every)
                    || files.spans().last().map(|(_, last)| last.index) != files.end();
            }
            if !is_due {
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
                saved => saved.and_then(|(Saved { index, bytes }, plain_bytes)| {
                    size = plain_bytes;
                    self.try_out(index)
                        .map_err(|reason| anyhow!("the archive fails its trial: {reason}"))?;
                    Ok(format!(
                        "up to entry {index}, {}, saved to {}",
                        size_text(bytes),
                        self.target.place()
                    ))
                }),
            };
            // Without a backup, the target may need room.
            has_passed = if is_saved { Some(outcome.is_ok()) } else { has_passed.or(Some(true)) };
            match &outcome {
                Ok(text) => print(&format!("Saved and tried a backup: {text}.\n")),
                Err(error) => eprint_line(&format!("outrigger: {error}")),
            }
            let has_failed = outcome.is_err();
            if let Ok(source) = self.save.source.find() {
                self.save.tell(&source, outcome);
            }
            self.save.is_at_work.store(false, Ordering::Relaxed);
            if has_failed {
                self.target.drop_spooled_entries();
            }
            if !is_saved {
                self.progress().needs_backup |= needed;
                pause(RETRY.min(every));
            }
        }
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
        let mut copy = self.target.temporary().map_err(failed)?;
        let plain_bytes =
            source.take_snapshot(false)?.copy(source, copy.as_file_mut()).map_err(failed)?;
        source::check(copy.path()).map_err(failed)?;
        let origin = self.progress().origin.clone();
        let file = NewFile::of_backup(&origin, copy.path()).map_err(failed)?;
        let index = file.name().point().index;
        if let Some(version) = file.version() {
            self.store_version(version, index)?;
        }
        // Without them, it would begin a new span.
        self.wait_for_entries(index);
        Ok((Saved { index, bytes: self.target.store(file)? }, plain_bytes))
    }

    /// Restores the backup of this entry, and the entry before it.
    fn try_out(&self, index: u64) -> Result<()> {
        let machine = self.progress().origin.machine.clone();
        let mut unnamed = None;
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
            Scratch::start(
                &self.target.directory,
                Some(Moment::Index(index)),
                programs.clone(),
                place.as_deref(),
            )
            .map(drop)
        };
        restore(index)
            .map_err(|error| unnamed.filter(|_| error.is::<NeedsProgram>()).unwrap_or(error))?;
        let spans = Catalogue::of(&self.target.directory)?.spans();
        // After a gap, there is no way to it.
        if !spans.iter().any(|(first, last)| first.index < index && index <= last.index + 1) {
            return Ok(());
        }
        let check_entries = || Ok(Archive::open(&self.target.directory)?.check_entries(index - 1)?);
        // The store takes every entry. Only a program can fail at a replay.
        if machine == KV_TYPE {
            return check_entries();
        }
        restore(index - 1)
            .or_else(|error| if error.is::<NeedsProgram>() { check_entries() } else { Err(error) })
    }
}
