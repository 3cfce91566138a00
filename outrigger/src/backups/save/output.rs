//! Where a backup goes.

use std::env;
use std::fs::File;
use std::io::{self, IsTerminal};
use std::os::fd::AsFd;
use std::os::unix::fs::FileTypeExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use bucket::{Address, Bucket};
use protocol::internal::empty_in_steps;
use protocol::large_file::Paced;
use raft_client::command::upload;
use tempfile::NamedTempFile;
use tokio::process::Command;

use crate::backups::places;
use crate::os::waiting::runtime;
use crate::os::{git, sweeper};

const STANDARD_OUTPUT: [&str; 4] = ["-", "/dev/stdout", "/dev/fd/1", "/proc/self/fd/1"];
/// The name of a backup begins with this until it is complete.
pub(crate) const PARTIAL: &str = ".outrigger-partial-";

/// The name of a backup that has failed its trial ends with this.
pub(crate) const UNTRIED: &str = ".untried";

pub(crate) enum Output {
    Stream(File),
    /// It gets its name when it is complete. Only this user can read it.
    File(PathBuf),
    Command(Pipe),
    /// A folder, and the name in it.
    Bucket(Bucket, String),
}

pub(crate) struct Pipe {
    /// For the shell.
    pub(crate) line: String,
    /// Of the backup.
    pub(crate) name: String,
    pub(crate) timeout: Duration,
}

impl Output {
    pub(crate) fn open(path: &Path) -> io::Result<Self> {
        if Address::is_meant(path) {
            let (folder, name) = places::open_folder_of(path).map_err(io::Error::other)?;
            places::secrets().keys()?.check()?;
            let (folders, files) = folder.folders_and_files()?;
            let is_free = !folders.contains(&name) && !files.contains(&name);
            return is_free
                .then_some(Self::Bucket(folder, name))
                .ok_or_else(|| io::Error::other("it exists. Choose another name"));
        }
        let stream = match path.metadata().map(|file| file.file_type()) {
            _ if is_standard_output(path) => io::stdout().as_fd().try_clone_to_owned()?.into(),
            Ok(kind) if kind.is_fifo() || kind.is_char_device() => {
                File::options().write(true).open(path)?
            }
            Ok(_) => return Err(io::Error::other("it exists. Choose another name")),
            Err(_) if directory_of(path).try_exists().is_ok_and(|exists| !exists) => {
                return Err(io::Error::other("its directory does not exist. Create it first"));
            }
            Err(_) => {
                let output = Self::File(path.to_owned());
                let _can_be_written = output.new_copy()?;
                git::keep_out(path);
                return Ok(output);
            }
        };
        if File::is_terminal(&stream) {
            return Err(io::Error::other(
                "a terminal would change the bytes. Add > FILE, and run ssh or docker without -t",
            ));
        }
        Ok(Self::Stream(stream))
    }

    /// Returns an empty file for [`Output::deliver`].
    pub(crate) fn new_copy(&self) -> io::Result<NamedTempFile> {
        let copy = match self {
            Self::File(path) => NamedTempFile::with_prefix_in(PARTIAL, directory_of(path)),
            Self::Stream(_) | Self::Command(_) | Self::Bucket(..) => {
                NamedTempFile::with_prefix(PARTIAL)
            }
        }?;
        sweeper::remove_at_exit(copy.path());
        Ok(copy)
    }

    /// Returns where the copy is kept, if it is.
    pub(crate) fn keep_untried(&self, copy: NamedTempFile) -> Option<PathBuf> {
        let Self::File(path) = self else { return None };
        let mut name = path.clone().into_os_string();
        name.push(UNTRIED);
        git::keep_out(name.as_ref());
        let mut untried = Self::File(name.clone().into());
        untried.deliver(copy).ok().map(|()| name.into())
    }

    pub(crate) fn deliver(&mut self, copy: NamedTempFile) -> io::Result<()> {
        let sent = match self {
            Self::Stream(stream) => Paced::copy(copy.reopen()?, stream).map(drop),
            Self::File(path) => {
                copy.as_file().sync_all()?;
                copy.persist_noclobber(&*path)?;
                // A directory for backups may not be readable.
                return File::open(directory_of(path)).map_or(Ok(()), |it| it.sync_all());
            }
            // A child of the command may still read it.
            Self::Command(pipe) => return pipe.send(copy.reopen()?),
            Self::Bucket(folder, name) => folder
                .put(name, copy.reopen()?, copy.as_file().metadata()?.len())
                .map_err(Into::into),
        };
        empty_in_steps(copy.path());
        sent
    }
}

impl Pipe {
    pub(crate) fn send(&self, backup: File) -> io::Result<()> {
        let paths = env::var_os("PATH").unwrap_or_default();
        let has_bash = env::split_paths(&paths).any(|path| path.join("bash").is_file());
        // Plain `sh` hides a failure before the last `|`.
        let shell: &[_] = if has_bash { &["bash", "-o", "pipefail"] } else { &["sh"] };
        let words: Vec<_> = [shell, &["-c", &self.line]].concat().iter().map(Into::into).collect();
        let set_up = |command: &mut Command| {
            command.env("BACKUP_NAME", &self.name).env_remove("OUTRIGGER_TOKEN");
        };
        match runtime()?.block_on(upload(backup, &words, set_up, self.timeout)) {
            Err(error) if error.kind() == io::ErrorKind::TimedOut => {
                Err(io::Error::other(format!(
                    "it was stopped, because it had neither read nor ended for {}. If it needs more \
                 time, raise --pipe-timeout",
                    humantime::format_duration(self.timeout)
                )))
            }
            sent => sent,
        }
    }
}

pub(crate) fn is_standard_output(path: &Path) -> bool {
    STANDARD_OUTPUT.iter().any(|name| path.as_os_str() == *name)
}

fn directory_of(file: &Path) -> &Path {
    file.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."))
}
