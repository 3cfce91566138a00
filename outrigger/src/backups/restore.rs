//! The one way from a backup or an archive to the data with which a cluster begins.
//!
//! `new-cluster` takes it, and through that `deploy`. So do `unpack`, and through that the chart, and `--bootstrap if-all-new`.

use std::fs::{self, File};
use std::io::Write;
use std::num::NonZeroU128;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::{Result, anyhow, bail};
use bucket::{Address, Bucket};
use clap::Args;
use protocol::internal::this_user;

use super::loading::Load;
use super::places::{self, open_archive};
use super::succession;
use super::succession::prefix::Prefix;
use super::succession::takeover::{Request, Takeover, Until};
use crate::os::error::usage;
use crate::os::files::replace_with;
use crate::os::output::succeed_with;
use crate::os::{git, sweeper};
use crate::supervisor::{Programs, create_directory};

/// In the directory of a node, or beside that of `unpack`, from before the first note until the cluster has begun: the id that the notes name.
pub(crate) const SUCCESSOR_FILE: &str = "successor";
/// In the directory of `unpack`: the same, for a restore that is complete.
const ID_FILE: &str = "cluster-id";

/// What an operator wants to restore.
pub(crate) struct Restore<'a> {
    /// A backup, an archive, or the directory of a stopped node.
    pub(crate) source: &'a Path,
    /// A moment of an archive, as it was typed.
    pub(crate) until: Option<&'a str>,
    /// The clusters that this restore ends.
    pub(crate) replaces: &'a [String],
    /// The setting `archive` of the new cluster, if that is known.
    pub(crate) target: Option<Bucket>,
    /// Keeps the id of the new cluster from one attempt to the next.
    pub(crate) id_file: PathBuf,
    /// What will run on the data, if that is known.
    pub(crate) programs: Option<&'a Programs>,
}

/// The data with which a cluster begins.
pub(crate) struct Fetched {
    /// What `raft` must load.
    pub(crate) path: PathBuf,
    /// The id that the cluster must have, because the notes of the old clusters name it.
    pub(crate) successor: Option<String>,
}

/// Returns the id that an earlier attempt at a restore into this directory has drawn.
pub(crate) fn earlier_id(directory: &Path) -> Option<String> {
    read_id(&directory.join(SUCCESSOR_FILE))
}

/// Keeps it for the next attempt.
pub(crate) fn keep_id(directory: &Path, id: &str) -> Result<()> {
    create_directory(directory)?;
    write_id(&directory.join(SUCCESSOR_FILE), id)
}

pub(crate) fn draw_id() -> String {
    format!("{:032x}", rand::random::<NonZeroU128>())
}

fn read_id(file: &Path) -> Option<String> {
    fs::read_to_string(file).ok().filter(|id| places::is_id(id))
}

fn write_id(file: &Path, id: &str) -> Result<()> {
    let written = replace_with(file, |new| new.write_all(id.as_bytes()));
    written.map_err(|error| anyhow!("cannot write {}: {error}", file.display()))
}

impl Restore<'_> {
    /// What is fetched or unpacked is written below `directory`.
    pub(crate) fn fetch(&self, directory: &Path) -> Result<Fetched> {
        let mut copy = None;
        let fetched = self.take_over(directory, &mut copy);
        if let Some(copy) = copy.filter(|copy| fetched.is_err() && copy != self.source) {
            // Nobody will load this copy, which is not encrypted.
            drop(fs::remove_file(&copy).or_else(|_| fs::remove_dir_all(&copy)));
        }
        fetched
    }

    /// All that can be checked comes before the first note, so that a mistake stops no cluster. `copy` gets what has been written.
    fn take_over(&self, directory: &Path, copy: &mut Option<PathBuf>) -> Result<Fetched> {
        let load = Load::new(self.source, self.until, self.programs)?;
        let mut keep = |path: PathBuf| {
            let checked = raft::process::check_source(copy.insert(path.clone()));
            checked.map(|()| path).map_err(usage)
        };

        let archive = load.archive()?;
        let whole = match &archive {
            Some(archive) => load.check(archive).map(|()| None)?,
            None => Some(keep(load.fetch(directory)?)?),
        };
        if let Some((path, id)) = whole.clone().zip(read_id(&self.source.join(ID_FILE))) {
            return Ok(Fetched { path, successor: Some(id) });
        }

        let in_bucket = archive.as_ref().filter(|_| Address::is_meant(self.source));
        let source = in_bucket.map(|archive| succession::prefix_of(archive.place())).transpose()?;
        let request = Request {
            source: source.as_ref().and_then(|(prefix, id)| Some((prefix as _, id.as_deref()?))),
            target: self.target.as_ref().map(|prefix| prefix as &dyn Prefix),
            replaces: self.replaces,
            until: Until::of(self.until),
            earlier_id: read_id(&self.id_file),
            new_id: draw_id(),
        };
        let takeover = Takeover::check(request).map_err(usage)?;

        // The prefix may have more folders later, and each reading needs a new listing.
        let place = archive.as_ref().map_or(self.source, |archive| archive.place());
        let mut read = || {
            whole.clone().map_or_else(|| keep(load.unpack(&open_archive(place)?, directory)?), Ok)
        };
        let Some(takeover) = takeover else {
            return Ok(Fetched { path: read()?, successor: None });
        };

        create_directory(directory)?;
        write_id(&self.id_file, &takeover.successor)?;
        let path = takeover.run(&this_user(), read).map_err(|error| {
            anyhow!(
                "{error}\nThis restore is not complete, but may have stopped the old cluster. The same command finishes it, and a restore \
                 in another place must also replace {}. To let the old cluster go on instead, follow its `outrigger status`",
                takeover.successor
            )
        })?;
        Ok(Fetched { path, successor: Some(takeover.successor) })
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
    let until = until.as_deref();
    let restore = Restore {
        source: archive,
        until,
        replaces,
        target: None,
        id_file: directory.with_added_extension(SUCCESSOR_FILE),
        programs: None,
    };
    let Fetched { path: unpacked, successor } = restore.fetch(work.path())?;
    assert!(unpacked.starts_with(work.path()), "an archive is written below the directory");
    successor.map_or(Ok(()), |id| write_id(&unpacked.join(ID_FILE), &id))?;

    fs::set_permissions(&unpacked, work.path().metadata()?.permissions()).map_err(failed)?;
    fs::rename(unpacked, &directory).map_err(failed)?;
    File::open(parent).and_then(|parent| parent.sync_all()).map_err(failed)?;
    drop(fs::remove_file(&restore.id_file));
    git::keep_out(&directory);
    succeed_with(&format!("Unpacked it into {}.", directory.display()))
}
