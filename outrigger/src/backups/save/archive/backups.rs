//! Makes a backup of an archive, and tries it: by itself, and the way to it from the one before.

use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::{Result, anyhow, bail, ensure};
use bucket::Keys;
use protocol::client::log::Moment;
use protocol::client::overview::size_text;
use protocol::internal::empty_in_steps;
use protocol::machine::KV_TYPE;
use protocol::wall_clock_ms;
use raft::archive::NewFile;

use super::retention::Rule;
use super::{Archiver, DEFAULT_EVERY};
use crate::backups::places;
use crate::backups::save::source::{self, Source};
use crate::backups::save::{Save, Saved};
use crate::backups::scratch::{NeedsProgram, Scratch, without_program};
use crate::os::error::usage;
use crate::os::output::{eprint_line, print};
use crate::os::waiting::pause;
use crate::supervisor::Programs;

/// Room for so many copies of the tables, beside a node. A trial has a backup, a snapshot and the tables.
const COPIES: u64 = 3;
pub(super) const INTERVAL: Duration = Duration::from_millis(100);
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
    /// Whether the keys have changed, and do not open the newest backup. Then nobody could restore with them what is written now.
    pub(super) fn has_lost_key(&self, known: &mut Option<Keys>) -> bool {
        let keys = self.target.is_bucket().then(|| places::secrets().keys().ok()).flatten();
        let newest = self.target.files().newest_backup();
        let Some(backup) = newest.filter(|_| keys.is_some() && keys != *known) else {
            return false;
        };
        *known = keys;
        !self.target.archive().is_ok_and(|it| it.check_entries(backup.index).is_ok())
    }

    /// The size of another leader's backup is not known, and is 0.
    pub(super) fn try_backup(&self, &Saved { index, bytes }: &Saved) -> Result<String> {
        self.try_out(index)
            .map_err(|reason| anyhow!("the archive fails its restore test: {reason}"))?;
        let size = if bytes > 0 { format!(", {}", size_text(bytes)) } else { String::new() };
        Ok(format!("up to entry {index}{size}, saved to {}", self.target.place()))
    }

    /// `None` while nothing may be deleted. A successor may still need the archive of a cluster that it has replaced.
    fn rule_for_deleting(&self) -> Option<Rule> {
        // On a full disk, no entry is stored, and a new process knows the cluster's time only from there.
        let backup_ms = self.target.files().newest_backup().map_or(0, |backup| backup.time_ms);
        let progress = self.progress();
        let keep_for = if self.target.is_bucket() {
            progress.agreed_keep_for.filter(|_| self.findings().is_replaced == Some(false))?
        } else {
            self.save.keep_for
        };
        let now_ms = wall_clock_ms().min(progress.complete.time_ms.max(backup_ms));
        Some(Rule { keep_for, every: self.save.every.unwrap_or(DEFAULT_EVERY), now_ms })
    }

    pub(super) fn delete_old(&self) {
        let Some(rule) = self.rule_for_deleting() else { return };
        let failure = self.target.delete_old(rule).err().map(|it| it.to_string());
        let before = std::mem::replace(&mut self.progress().undeleted, failure.clone());
        if let (None, Some(failure)) = (before, failure) {
            eprint_line(&format!("outrigger: {failure}"));
        }
    }

    pub(super) fn report(&self, outcome: Result<String>) {
        match &outcome {
            Ok(text) => print(&format!("Saved and tried a backup: {text}.\n")),
            Err(error) => eprint_line(&format!("outrigger: {error}")),
        }
        if let Ok(source) = self.save.source.find() {
            self.save.tell(&source, outcome);
        }
    }

    /// Returns the directory of the node that has started this process. The temporary files are in it.
    pub(super) fn node(&self) -> Option<PathBuf> {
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

    pub(super) fn wait_for_entries(&self, index: u64) {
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
    pub(super) fn back_up(&self, source: &Source) -> Result<(Saved, u64)> {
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
        let bytes = stored?;
        self.progress().has_lost_backup = false;
        Ok((Saved { index, bytes }, plain_bytes))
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
