//! Where a backup goes.

use std::fs::File;
use std::io::{self, IsTerminal};
use std::os::fd::AsFd;
use std::os::unix::fs::FileTypeExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use tempfile::NamedTempFile;

const STANDARD_OUTPUT: [&str; 4] = ["-", "/dev/stdout", "/dev/fd/1", "/proc/self/fd/1"];
/// The name of a backup begins with this until it is complete.
pub(super) const PARTIAL: &str = ".outrigger-partial-";

/// The name of a backup that has failed its trial ends with this.
pub(super) const UNTRIED: &str = ".untried";

pub(super) enum Output {
    Stream(File),
    /// It gets its name when it is complete. Only this user can read it.
    File(PathBuf),
    /// A line for the shell, and a name for the backup.
    Command(String, String),
}

impl Output {
    pub(super) fn open(path: &Path) -> io::Result<Self> {
        let stream = match path.metadata().map(|file| file.file_type()) {
            _ if is_standard_output(path) => io::stdout().as_fd().try_clone_to_owned()?.into(),
            Ok(kind) if kind.is_fifo() || kind.is_char_device() => {
                File::options().write(true).open(path)?
            }
            Ok(_) => return Err(io::Error::other("it exists. Choose another name")),
            Err(_) => {
                let output = Self::File(path.to_owned());
                return output.new_copy().map(|_can_be_written| output);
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
    pub(super) fn new_copy(&self) -> io::Result<NamedTempFile> {
        match self {
            Self::File(path) => NamedTempFile::with_prefix_in(PARTIAL, directory_of(path)),
            Self::Stream(_) | Self::Command(..) => NamedTempFile::with_prefix(PARTIAL),
        }
    }

    /// Returns where the copy is kept, if it is.
    pub(super) fn keep_untried(&self, copy: NamedTempFile) -> Option<PathBuf> {
        let Self::File(path) = self else { return None };
        let mut name = path.clone().into_os_string();
        name.push(UNTRIED);
        let mut untried = Self::File(name.clone().into());
        untried.deliver(copy).ok().map(|()| name.into())
    }

    pub(super) fn deliver(&mut self, copy: NamedTempFile) -> io::Result<()> {
        match self {
            Self::Stream(stream) => io::copy(&mut copy.reopen()?, stream).map(drop),
            Self::File(path) => {
                copy.as_file().sync_all()?;
                copy.persist_noclobber(&*path)?;
                // A directory for backups may not be readable.
                File::open(directory_of(path)).map_or(Ok(()), |directory| directory.sync_all())
            }
            Self::Command(line, name) => {
                let start = |shell: &[&str]| {
                    let mut command = Command::new(shell[0]);
                    command.args(&shell[1..]).args(["-c", line]).env("BACKUP_NAME", &*name);
                    command.env_remove("OUTRIGGER_TOKEN").stdin(Stdio::piped()).spawn()
                };
                let mut bytes = copy.reopen()?;
                // Plain `sh` hides a failure before the last `|`.
                let mut child = start(&["bash", "-o", "pipefail"]).or_else(|_| start(&["sh"]))?;
                let sent = child.stdin.take().map(|mut input| io::copy(&mut bytes, &mut input));
                match (child.wait()?, sent) {
                    (end, _) if !end.success() => {
                        Err(io::Error::other(format!("it ended with {end}")))
                    }
                    (_, Some(Ok(_))) => Ok(()),
                    (_, _) => Err(io::Error::other("it has not read the whole backup")),
                }
            }
        }
    }
}

pub(super) fn is_standard_output(path: &Path) -> bool {
    STANDARD_OUTPUT.iter().any(|name| path.as_os_str() == *name)
}

fn directory_of(file: &Path) -> &Path {
    file.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."))
}
