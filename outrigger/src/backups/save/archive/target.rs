//! Where the files of an archive go, and which it has.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use anyhow::{Result, anyhow, ensure};
use bucket::Bucket;
use protocol::internal::empty_in_steps;
use raft::archive::{Archive, Catalogue, Name, NewFile};
use tempfile::{NamedTempFile, TempDir};

use super::retention::Rule;
use crate::backups::places;
use crate::backups::save::output::{Output, Pipe};
use crate::backups::save::{Save, schedule};
use crate::os::error::usage;
use crate::os::output::eprint_line;
use crate::os::sweeper;

pub(super) struct Target {
    /// With a pipe: a temporary one, with the files that the next trial needs. With a bucket: one for the file that is sent.
    directory: PathBuf,
    way: Way,
    files: Mutex<Catalogue>,
    _spool: Option<TempDir>,
    _lock: File,
}

enum Way {
    Directory,
    Pipe(String, Duration),
    /// The prefix, and the folder of the cluster in it.
    Bucket(Bucket, Bucket),
}

impl Target {
    /// A bucket is not listed yet.
    pub(super) fn open(save: &Save, cluster: u128) -> Result<Self> {
        let place = save.file.clone().unwrap_or_default();
        // A typo must not archive to the node's own disk, nor with the variables of its program.
        ensure!(
            !save.of_node || save.is_for_bucket() && places::secrets().credentials.is_some(),
            usage("archive needs s3://BUCKET/PREFIX, and archive_credentials")
        );
        let way = if let Some(line) = &save.pipe {
            Way::Pipe(line.clone(), save.pipe_timeout())
        } else if save.is_for_bucket() {
            let prefix = places::open_bucket(&place)?;
            places::secrets().keys().and_then(|it| it.check()).map_err(usage)?;
            Way::Bucket(prefix.clone(), prefix.within(&format!("{cluster:032x}"))?)
        } else {
            Way::Directory
        };
        let spool = (!matches!(way, Way::Directory))
            .then(|| sweeper::private_directory("archive"))
            .transpose()?;
        let directory = spool.as_ref().map_or(place, |it| it.path().to_owned());
        let lock = schedule::prepare(&directory, "--archive", "*_*-*_*.lz4")?;
        let files = Mutex::new(Catalogue::of(&directory).map_err(usage)?);
        Ok(Self { directory, way, files, _spool: spool, _lock: lock })
    }

    pub(super) fn is_bucket(&self) -> bool {
        matches!(self.way, Way::Bucket(..))
    }

    /// Returns what a trial can restore.
    pub(super) fn archive(&self) -> Result<Archive> {
        let Way::Bucket(_, folder) = &self.way else { return Ok(Archive::open(&self.directory)?) };
        let files = self.files().clone();
        places::archive_in(folder.clone(), files)
    }

    pub(super) fn prefix(&self) -> Option<&Bucket> {
        if let Way::Bucket(prefix, _) = &self.way { Some(prefix) } else { None }
    }

    /// That of the cluster, in a bucket.
    pub(super) fn folder(&self) -> Option<&Bucket> {
        if let Way::Bucket(_, folder) = &self.way { Some(folder) } else { None }
    }

    pub(super) fn is_pipe(&self) -> bool {
        matches!(self.way, Way::Pipe(..))
    }

    /// For messages. A command can hold a password.
    pub(super) fn place(&self) -> String {
        match &self.way {
            Way::Directory => self.directory.display().to_string(),
            Way::Pipe(..) => "the command".to_owned(),
            Way::Bucket(_, folder) => folder.address().to_string(),
        }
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
            if let Way::Bucket(_, folder) = &self.way {
                let sent = folder.put(&name.to_string(), copy.reopen()?, bytes);
                empty_in_steps(copy.path());
                return Ok(sent.map(|()| bytes)?);
            } else if let Way::Pipe(line, timeout) = &self.way {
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
        if let Way::Bucket(_, folder) = &self.way {
            // This can take a minute, and entries are stored meanwhile.
            let before = self.files().clone();
            let listed = places::catalogue_of(folder)?;
            self.files().follow(&before, listed);
        } else if !self.is_pipe() {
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

    /// Deletes what the rule does not need. Behind a pipe, somebody else does that.
    pub(super) fn delete_old(&self, rule: Rule) -> Result<()> {
        let unneeded = if self.is_pipe() {
            self.files().forget_before(rule.since_ms());
            Catalogue::of(&self.directory).unwrap_or_default().take_unneeded(u64::MAX)
        } else {
            let mut files = self.files();
            let backups: Vec<_> = files.backups().copied().collect();
            let points: Vec<_> = backups.iter().map(Name::point).collect();
            let oldest = rule.oldest_needed(&points);
            oldest.map_or_default(|at| files.take_before(backups[at]))
        };
        if let Way::Bucket(_, folder) = &self.way {
            let deleted = folder.delete(unneeded.iter().map(ToString::to_string));
            return deleted
                .inspect_err(|_| unneeded.iter().for_each(|name| self.files().add(*name)))
                .map_err(|error| anyhow!("cannot delete old files in {}: {error}", self.place()));
        }
        for name in unneeded {
            delete(&self.directory.join(name.to_string()));
        }
        Ok(())
    }
}

fn delete(file: &Path) {
    if let Err(error) = fs::remove_file(file) {
        eprint_line(&format!("warning: cannot delete {}: {error}", file.display()));
    }
}
