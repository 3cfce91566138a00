//! The one way from a backup or an archive to the data with which a cluster begins.
//!
//! `new-cluster` takes it, and through that `deploy`. So do `unpack`, and through that the chart, and `--bootstrap if-all-new`.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::{Result, anyhow, bail};
use clap::Args;

use super::places::open_archive;
use super::scratch::source_of_load;
use super::succession::{self, Replaced};
use crate::os::error::usage;
use crate::os::output::succeed_with;
use crate::os::{git, sweeper};
use crate::supervisor::Programs;

/// What an operator wants to restore.
#[derive(Debug)]
pub(crate) struct Restore<'a> {
    /// A backup, an archive, or the directory of a stopped node.
    pub(crate) source: &'a Path,
    /// A moment of an archive, as it was typed.
    pub(crate) until: Option<&'a str>,
    /// The clusters that this restore ends.
    pub(crate) replaces: &'a [String],
    /// What will run on the data, if that is known.
    pub(crate) programs: Option<&'a Programs>,
}

impl Restore<'_> {
    /// Returns what `raft` must load. What is fetched or unpacked is written below `directory`.
    pub(crate) fn fetch(&self, directory: &Path) -> Result<PathBuf> {
        let replaced = Replaced::check(self.source, self.replaces)?;
        let fetched = source_of_load(self.source, (self.until, self.programs), directory)?;

        // The note comes last, so that a restore that fails stops no cluster.
        let end_old = || replaced.map_or(Ok(()), |replaced| replaced.end(self.until.is_some()));
        let done = raft::process::check_source(&fetched).map_err(usage).and_then(|()| end_old());
        if done.is_err() && fetched != self.source {
            // Nobody will load this copy, which is not encrypted.
            drop(fs::remove_file(&fetched).or_else(|_| fs::remove_dir_all(&fetched)));
        }
        done.map(|()| fetched)
    }
}

/// Arguments of `outrigger unpack`.
#[derive(Args, Debug)]
pub(crate) struct Unpack {
    /// An archive: its directory, or `s3://BUCKET/PREFIX`
    archive: PathBuf,
    /// The new directory
    directory: PathBuf,
    /// The index of an entry, a time ago such as 10m, or a time such as 2026-05-04T14:30:00Z [default: the
    /// end of the archive]
    #[arg(long, value_name = "WHEN")]
    until: Option<String>,
    /// For a cluster that begins with this directory, in place of the one with this id. See `outrigger new-cluster --replaces`
    #[arg(long, value_name = "ID", value_delimiter = ',', value_parser = succession::cluster_id)]
    replaces: Vec<String>,
}

/// The directory gets its name only when it is whole: `--load` would take a part for all.
pub(crate) fn unpack(Unpack { archive, directory, until, replaces }: &Unpack) -> Result<ExitCode> {
    let directory = std::path::absolute(directory)?;
    let failed = |error| anyhow!("cannot write {}: {error}", directory.display());
    let Some(parent) = directory.parent().filter(|_| !directory.exists()) else {
        bail!(usage(format!("{} exists already. Name a new directory", directory.display())));
    };
    // Any other source would be moved below.
    open_archive(archive).map_err(usage)?;

    let work = sweeper::private_directory_in(parent, "unpack").map_err(failed)?;
    let restore = Restore { source: archive, until: until.as_deref(), replaces, programs: None };
    let unpacked = restore.fetch(work.path())?;
    assert!(unpacked.starts_with(work.path()), "an archive is written below the directory");

    fs::set_permissions(&unpacked, work.path().metadata()?.permissions()).map_err(failed)?;
    fs::rename(unpacked, &directory).map_err(failed)?;
    File::open(parent).and_then(|parent| parent.sync_all()).map_err(failed)?;
    git::keep_out(&directory);
    succeed_with(&format!("Unpacked it into {}.", directory.display()))
}
