//! Where the files of an archive go, and which it has.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use anyhow::{Result, anyhow};
use protocol::wall_clock_ms;
use raft::archive::{Catalogue, NewFile};
use tempfile::{NamedTempFile, TempDir};

use crate::commands::{eprint_line, usage};
use crate::save::output::{Output, Pipe};
use crate::save::{Save, schedule};
use crate::sweeper;

pub(super) struct Target {
    /// With a pipe: a temporary one, with the files that the next trial needs.
    pub(super) directory: PathBuf,
    pipe: Option<(String, Duration, TempDir)>,
    files: Mutex<Catalogue>,
    _lock: File,
}

impl Target {
    pub(super) fn open(save: &Save) -> Result<Self> {
        let (directory, pipe) = if let Some(line) = &save.pipe {
            let spool = sweeper::private_directory("archive")?;
            (spool.path().to_owned(), Some((line.clone(), save.pipe_timeout(), spool)))
        } else {
            (save.file.clone().unwrap_or_default(), None)
        };
        let lock = schedule::prepare(&directory, "--archive")?;
        let files = Mutex::new(Catalogue::of(&directory).map_err(usage)?);
        Ok(Self { directory, pipe, files, _lock: lock })
    }

    pub(super) fn is_pipe(&self) -> bool {
        self.pipe.is_some()
    }

    /// For messages. A command can hold a password.
    pub(super) fn place(&self) -> String {
        if self.is_pipe() { "the command".to_owned() } else { self.directory.display().to_string() }
    }

    pub(super) fn files(&self) -> MutexGuard<'_, Catalogue> {
        self.files.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns a file that is removed when it is dropped.
    pub(super) fn temporary(&self) -> io::Result<NamedTempFile> {
        Output::File(self.directory.join("_")).new_copy()
    }

    /// Returns the size of the file, once it is durable.
    pub(super) fn store(&self, file: NewFile<'_>) -> Result<u64> {
        let name = file.name();
        let store = || {
            let (mut copy, path) = (self.temporary()?, self.directory.join(name.to_string()));
            file.write(copy.as_file_mut())?;
            let bytes = copy.as_file().metadata()?.len();
            if let Some((line, timeout, _)) = &self.pipe {
                Pipe { line: line.clone(), name: name.to_string(), timeout: *timeout }
                    .send(copy.reopen()?)?;
            }
            match Output::File(path).deliver(copy) {
                // An earlier attempt has failed after its rename.
                Err(error) if error.kind() == io::ErrorKind::AlreadyExists => Ok(bytes),
                delivered => delivered.map(|()| bytes),
            }
        };
        let bytes = store()
            .map_err(|error: io::Error| anyhow!("cannot save to {}: {error}", self.place()))?;
        self.files().add(name);
        Ok(bytes)
    }

    /// Notices files that are gone.
    pub(super) fn list_again(&self) -> Result<()> {
        if !self.is_pipe() {
            // Locked first, so that a file that is stored meanwhile is not forgotten.
            let mut files = self.files();
            *files = Catalogue::of(&self.directory)?;
        }
        Ok(())
    }

    /// Keeps the temporary directory small while no backup works.
    pub(super) fn drop_spooled_entries(&self) {
        if self.is_pipe() {
            let mut spooled = Catalogue::of(&self.directory).unwrap_or_default();
            let old = spooled.take_unneeded(u64::MAX);
            old.iter()
                .chain(spooled.entries())
                .for_each(|it| delete(&self.directory.join(it.to_string())));
        }
    }

    /// Deletes what no moment of the last `keep` needs. Behind a pipe, somebody else does that.
    pub(super) fn delete_old(&self, keep: Duration) {
        let since_ms =
            wall_clock_ms().saturating_sub(keep.as_millis().try_into().unwrap_or(u64::MAX));
        let unneeded = if self.is_pipe() {
            self.files().forget_before(since_ms);
            Catalogue::of(&self.directory).unwrap_or_default().take_unneeded(u64::MAX)
        } else {
            self.files().take_unneeded(since_ms)
        };
        for name in unneeded {
            delete(&self.directory.join(name.to_string()));
        }
    }
}

fn delete(file: &Path) {
    if let Err(error) = fs::remove_file(file) {
        eprint_line(&format!("warning: cannot delete {}: {error}", file.display()));
    }
}
