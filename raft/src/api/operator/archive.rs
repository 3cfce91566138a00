//! What a node does for `outrigger save --archive`: it hands out its entries, and the copies of the
//! program's versions.

use std::fs::{self, File};
use std::io::{self, Read, Seek, SeekFrom};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::time::Instant;

use protocol::client::WatchError;
use protocol::client::archive::{Base64, Point, Stretch, VersionFile};
use protocol::machine::versions::Version;
use protocol::task::spawn_blocking;
use protocol::wall_clock_ms;
use tokio::time::timeout_at;

use super::OperatorServer;
use super::error::CallError;
use crate::archive::VERSIONS;
use crate::consensus::Index;
use crate::pipeline::digest_entries::EntriesEvent;
use crate::pipeline::{ask, entries};

/// An answer ends when it has this size.
const ANSWER_BYTES: usize = 1 << 20;

impl OperatorServer {
    /// Also returns the entry after the stretch.
    pub(super) async fn stretch(
        &self,
        due: Instant,
        from: u64,
    ) -> Result<(Stretch, u64), CallError> {
        let (shared, mut stretch, mut bytes) = (&self.shared, Stretch::default(), Vec::new());
        self.server.check_unlimited("the log").map_err(WatchError::from)?;
        // `shared.committed` stands still when the node stops, and the archive needs the last entries.
        let committed = self.server.core_status().await.ok_or(CallError::Stopping)?.commit_index.0;
        stretch.cluster = format!("{:032x}", shared.node.cluster().ok_or(CallError::NoCluster)?);
        stretch.machine = shared.commits.borrow().cluster_machine.to_string();
        stretch.committed = Point::new(committed, wall_clock_ms());
        stretch.leads = *shared.leader.borrow() == Some(shared.node.id);
        stretch.has_tables = shared.machine.borrow().can.has_tables;
        stretch.runs_once =
            ask(&shared.inbox, EntriesEvent::AskOnlyRepeats).await.flatten().is_some();
        stretch.first = if from == 0 { committed + 1 } else { from };
        let mut next = stretch.first;
        while next <= committed && bytes.len() < ANSWER_BYTES {
            let read =
                ask(&shared.inbox, |reply| EntriesEvent::ReadLog { from: Index(next), reply });
            match timeout_at(due.into(), read).await.ok().flatten() {
                // It is committed, but not yet on this disk.
                Some(Ok(read)) if read.is_empty() => break,
                Some(Ok(read)) => {
                    bytes.extend_from_slice(&entries::encode(&read));
                    next += read.len() as u64;
                }
                Some(Err(_first)) if bytes.is_empty() => {
                    (stretch.first, next) = (committed + 1, committed + 1);
                }
                None if bytes.is_empty() => {
                    let reason = "the log cannot be read now".to_owned();
                    return Err(WatchError::Unavailable { reason }.into());
                }
                Some(Err(_)) | None => break,
            }
        }
        stretch.entries = Base64::of(&bytes);
        Ok((stretch, next))
    }

    pub(super) async fn version_files(
        &self,
        version: Version,
    ) -> Result<Vec<VersionFile>, CallError> {
        self.in_copy(version, files_in).await
    }

    pub(super) async fn read_version(
        &self,
        version: Version,
        path: PathBuf,
        offset: u64,
    ) -> Result<Base64, CallError> {
        let read = move |copy: &Path| {
            // A copy has links to the rest of the program's directory.
            let path = copy.join(path).canonicalize()?;
            if !path.starts_with(copy.canonicalize()?) {
                return Err(io::ErrorKind::NotFound.into());
            }
            let (mut file, mut piece) = (File::open(path)?, Vec::new());
            file.seek(SeekFrom::Start(offset))?;
            file.take(ANSWER_BYTES as u64).read_to_end(&mut piece)?;
            Ok(Base64::of(&piece))
        };
        self.in_copy(version, read).await
    }

    async fn in_copy<T: Send + 'static>(
        &self,
        version: Version,
        read: impl FnOnce(&Path) -> io::Result<T> + Send + 'static,
    ) -> Result<T, CallError> {
        let copy = self.shared.node.directory.with_file_name(VERSIONS).join(version.to_string());
        spawn_blocking(move || read(&copy))
            .await?
            .map_err(|error| CallError::NoCopy(version, error))
    }
}

/// Leaves out links, and what Python has cached.
fn files_in(copy: &Path) -> io::Result<Vec<VersionFile>> {
    let (mut unread, mut files) = (vec![PathBuf::new()], Vec::new());
    while let Some(directory) = unread.pop() {
        for item in fs::read_dir(copy.join(&directory))? {
            let item = item?;
            let (found, path) = (item.metadata()?, directory.join(item.file_name()));
            if found.is_dir() && item.file_name() != "__pycache__" {
                unread.push(path);
            } else if found.is_file() && path.to_str().is_some() {
                let mut file = VersionFile::default();
                (file.path, file.bytes) = (path, found.len());
                file.is_executable = found.permissions().mode() & 0o100 != 0;
                files.push(file);
            }
        }
    }
    Ok(files)
}
