//! Turns the source of `--load` into what `raft` loads: a backup is fetched, and an archive becomes the directory of a stopped node.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, anyhow, bail};
use protocol::client::log::Moment;
use protocol::machine::PROGRAM_TYPE;
use raft::archive::Archive;

use super::succession::folders::Folders;
use super::succession::takeover::Until;
use super::{later_effects, places, scratch, succession};
use crate::os::error::usage;
use crate::os::output::eprint_line;
use crate::os::sweeper;
use crate::supervisor::{FETCHED, Programs, create_directory};

/// `--load source --until moment`.
#[derive(Clone, Copy)]
pub(crate) struct Load<'a> {
    source: &'a Path,
    /// A time such as `10m` is fixed once, however often the archive is read.
    until: Option<Moment>,
    /// What will run on the data, if that is known.
    programs: Option<&'a Programs>,
}

impl<'a> Load<'a> {
    pub(crate) fn new(
        source: &'a Path,
        until: Option<&str>,
        programs: Option<&'a Programs>,
    ) -> Result<Self> {
        let until = until.filter(|_| Until::of(until) == Until::Moment).map(str::parse).transpose();
        let until = until.map_err(|error| usage(format!("--until: {error}")))?;
        Ok(Self { source, until, programs })
    }

    /// Lists the archive. `None` if the source is a backup, or the directory of a node.
    pub(super) fn archive(&self) -> Result<Option<Archive>> {
        let archive = places::find_archive(self.source).map_err(usage)?;
        if archive.is_none() && self.until.is_some() {
            let source = self.source.display();
            bail!(usage(format!(
                "--until needs an archive of `outrigger save --archive`, and {source} is none"
            )));
        }
        Ok(archive)
    }

    /// Finds what can be known without the download.
    pub(super) fn check(&self, archive: &Archive) -> Result<()> {
        self.check_moment_is_here()?;
        let machine = archive.check_moment(self.until).map_err(usage)?;
        self.check_program(&machine, || "PROGRAM".to_owned())
    }

    /// Returns what `raft` must load. What is fetched or unpacked is written below `directory`.
    pub(crate) fn fetch(&self, directory: &Path) -> Result<PathBuf> {
        let Some(archive) = self.archive()? else {
            return places::backup_file(self.source, &directory.join(FETCHED));
        };
        self.check_moment_is_here()?;
        self.unpack(&archive, directory)
    }

    pub(super) fn unpack(&self, archive: &Archive, directory: &Path) -> Result<PathBuf> {
        let restored = directory.join(scratch::RESTORED);
        drop(fs::remove_dir_all(&restored));
        fill_at_once(&restored, |into| self.restore(archive, into))?;
        Ok(restored)
    }

    /// Names another folder below the same prefix, if that is probably the one that was meant.
    fn check_moment_is_here(&self) -> Result<()> {
        let Ok((prefix, Some(own))) = succession::prefix_of(self.source) else { return Ok(()) };
        let Ok(folders) = Folders::below(&prefix) else { return Ok(()) };
        let address = prefix.address();

        if let Some(moment) =
            self.until.filter(|it| folders.0.get(&own).is_some_and(|own| !own.reaches(*it)))
            && let Some(other) = folders.with(moment)
        {
            bail!(usage(format!(
                "this archive does not reach that moment, but {address}/{other} does. Load that one"
            )));
        } else if let Some((later, end)) = folders.later_than(&own) {
            eprint_line(&format!(
                "warning: {address}/{later} ends later, at about {end}, so this restore lacks the writes of that cluster"
            ));
        }
        Ok(())
    }

    fn check_program(&self, machine: &str, command: impl FnOnce() -> String) -> Result<()> {
        let is_store = |it: &Programs| it.title().is_none() && it.state_machine_flags.is_empty();
        if machine == PROGRAM_TYPE && self.programs.is_some_and(is_store) {
            bail!(usage(format!(
                "the cluster of this archive ran a program: add -- {}",
                command()
            )));
        }
        Ok(())
    }

    fn restore(&self, archive: &Archive, into: &Path) -> Result<()> {
        let restored = archive.restore(self.until, into).map_err(usage)?;
        self.check_program(&restored.machine, || {
            let command = state_machine::needed_command(into).map(|words| words.join(" ".as_ref()));
            let command = command.as_ref().map_or("PROGRAM".into(), |it| it.to_string_lossy());
            let alone = if restored.has_all_results {
                ". To read its tables without it, use `outrigger as-of`"
            } else {
                ""
            };
            format!("{command}{alone}")
        })?;
        scratch::tell("Loading", &restored, self.until);
        later_effects::note(archive, &restored, into)
    }
}

/// The directory gets its name only when it is whole, so an interruption leaves nothing of the data.
fn fill_at_once(directory: &Path, fill: impl FnOnce(&Path) -> Result<()>) -> Result<()> {
    let parent = directory.parent().context("it needs a directory")?;
    let failed = |error| anyhow!("cannot write {}: {error}", directory.display());
    create_directory(parent).map_err(failed)?;

    // No sweeper runs after a power failure.
    for item in fs::read_dir(parent).map_err(failed)?.flatten() {
        if item.file_name().as_encoded_bytes().starts_with(b"outrigger-load-") {
            drop(fs::remove_dir_all(item.path()));
        }
    }

    let new = sweeper::private_directory_in(parent, "load").map_err(failed)?;
    fill(new.path())?;
    fs::rename(new.path(), directory).map_err(failed)?;
    fs::File::open(parent).and_then(|parent| parent.sync_all()).map_err(failed)
}
