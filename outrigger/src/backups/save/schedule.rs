//! `save --every`: repeats backups, and deletes the oldest.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::{Duration, Instant, SystemTime};

use anyhow::{Result, bail};
use protocol::client::schedules::safe_name;
use raft::snapshots::storage::SnapshotReader;
use raft::wal::RealDisk;

use super::output::{PARTIAL, UNTRIED, is_standard_output};
use super::{Save, Saved};
use crate::os::error::{CommandError, usage};
use crate::os::git;
use crate::os::output::{eprint_line, print};
use crate::os::waiting::pause;
use crate::supervisor::control::ControlError;

/// A failed backup is repeated after this time at the latest.
const RETRY: Duration = Duration::from_mins(1);
/// Only files with such names are deleted. Each 0 is a digit.
const NAME: &str = "outrigger-0000-00-00T000000Z.backup";

pub(super) fn name_of_now() -> String {
    let time = humantime::format_rfc3339_seconds(SystemTime::now()).to_string();
    format!("outrigger-{}.backup", time.replace(':', ""))
}

/// Refuses a token such as the default one, with which the backups would end within a day, when nobody watches any more.
pub(super) fn require_lasting_token(save: &Save) -> Result<()> {
    // The first backup reports why a cluster is not found.
    let time_left = save.source.find().ok().and_then(|source| source.credentials()?.time_left());
    let Some(time_left) = time_left.filter(|time| *time < Duration::from_hours(24)) else {
        return Ok(());
    };
    Err(usage(format!(
        "the token has only {} left, and then the backups would end. Make one that lasts longer than a day: \
         outrigger token admin --name backups --ttl-s 31536000",
        humantime::format_duration(time_left)
    )))
}

/// Returns only if `every` is zero, or if the first backup fails: that is probably a mistake.
pub(super) fn run(save: &Save, every: Duration) -> Result<ExitCode> {
    if !save.source.names_a_cluster() {
        // Any cluster that is started here later could be found in its place.
        return Err(usage("--every needs --data DIR or --endpoints LIST"));
    }
    if !every.is_zero() {
        require_lasting_token(save)?;
    }
    let directory = save.file.as_deref();
    if save.is_for_bucket() {
        bail!(usage(
            "in a bucket, --archive makes the backups, and deletes the old ones. Add that flag"
        ));
    }
    let _locked = directory.map(|it| prepare(it, "--every", "outrigger-*.backup*")).transpose()?;
    // A service that restarts again and again must not replace all old backups.
    let newest = directory.and_then(|it| backups_in(it).pop()?.metadata().ok()?.modified().ok());
    if let Some(age) = newest.and_then(|time| time.elapsed().ok()).filter(|age| *age < every) {
        let wait = Duration::from_secs(every.saturating_sub(age).as_secs() + 1);
        print(&format!("The next backup is due in {}.\n", humantime::format_duration(wait)));
        pause(wait);
    }
    let mut is_first = true;
    loop {
        let (began, name) = (Instant::now(), name_of_now());
        let file = directory.map(|directory| directory.join(&name));
        let outcome =
            save.source.find().and_then(|source| save.once(&source, file.as_deref(), &name));
        let untried = directory.map(|it| files_in(it, |name| is_named(name, UNTRIED)));
        for old in untried.unwrap_or_default().iter().rev().skip(1) {
            drop(fs::remove_file(old));
        }
        let next = match outcome {
            Ok((Saved { index, bytes }, _)) => {
                print(&format!("Saved and tried {name}: up to entry {index}, {bytes} bytes.\n"));
                if let Some((directory, file)) = directory.zip(file) {
                    delete_oldest(directory, &file, save.keep as usize);
                }
                every.saturating_sub(began.elapsed())
            }
            Err(reason) if is_first && may_have_told_nodes(&reason) => {
                bail!(
                    "{reason}\nIf you change the command or the place, end the warning of the nodes: \
                     outrigger save --forget '{}'",
                    safe_name(save.schedule())
                );
            }
            Err(error) if is_first => return Err(error),
            Err(error) => {
                let next = every.min(RETRY);
                eprint_line(&format!("outrigger: {error}\nNext try in {} s.", next.as_secs()));
                next
            }
        };
        if every.is_zero() {
            return Ok(ExitCode::SUCCESS);
        }
        is_first = false;
        pause(next);
    }
}

/// A wrong argument, or an error of this machine, comes before the nodes hear of the schedule.
fn may_have_told_nodes(error: &anyhow::Error) -> bool {
    !error.is::<CommandError>() && !error.is::<ControlError>() && !error.is::<io::Error>()
}

/// Creates and locks the directory, and removes what a killed run has left.
pub(super) fn prepare(directory: &Path, flag: &str, pattern: &str) -> Result<File> {
    let place = directory.display();
    let unusable =
        |reason| usage(format!("{flag} needs a directory; cannot use {place}: {reason}"));
    if is_standard_output(directory) {
        bail!(unusable("use --pipe for a stream".to_owned()));
    }
    let opened = fs::create_dir_all(directory).and_then(|()| File::open(directory));
    let lock = opened.map_err(|error| unusable(error.to_string()))?;
    // Some file systems have no locks for directories.
    if matches!(lock.try_lock(), Err(fs::TryLockError::WouldBlock)) {
        bail!(unusable(format!("another `outrigger save {flag}` uses it")));
    }
    for partial in files_in(directory, |name| name.starts_with(PARTIAL)) {
        drop(fs::remove_file(partial));
    }
    git::keep_all_out(directory, pattern);
    Ok(lock)
}

/// Backups of other clusters stay. If the clock was set back, `newest` does not have the last name.
fn delete_oldest(directory: &Path, newest: &Path, keep: usize) {
    let cluster = |file: &Path| SnapshotReader::open(&RealDisk, file).ok().map(|it| it.cluster());
    let others = backups_in(directory).into_iter().rev().filter(|file| file != newest);
    for old in others.filter(|file| cluster(file) == cluster(newest)).skip(keep - 1) {
        if let Err(error) = fs::remove_file(&old) {
            eprint_line(&format!("warning: cannot delete {}: {error}", old.display()));
        }
    }
}

/// The oldest first.
fn backups_in(directory: &Path) -> Vec<PathBuf> {
    files_in(directory, |name| is_named(name, ""))
}

fn is_named(name: &str, end: &str) -> bool {
    name.replace(|it: char| it.is_ascii_digit(), "0").strip_suffix(end) == Some(NAME)
}

fn files_in(directory: &Path, is_wanted: impl Fn(&str) -> bool) -> Vec<PathBuf> {
    let files = fs::read_dir(directory).into_iter().flatten().flatten();
    let wanted = files.filter(|file| file.file_name().to_str().is_some_and(&is_wanted));
    let mut paths: Vec<_> = wanted.map(|file| file.path()).collect();
    paths.sort();
    paths
}
