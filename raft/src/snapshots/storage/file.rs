//! Reads and writes snapshot files. `frame.rs` describes their format.

use std::path::{Path, PathBuf};

use bytes::Bytes;

use super::frame::{
    END_BYTES, FrameError, HEADER_BYTES, Head, Kind, Progress, VERSION, head_of, is_end,
};
use super::padding::unpadded_bytes;
use super::{SnapshotDamage, SnapshotError, names};
use crate::wal::{Disk, DiskError, DiskFile, During};

/// Bytes between two syncs. One large sync would delay the syncs of the log.
const SYNC_BYTES: u64 = 8 << 20;

/// Reads a snapshot file, even if the file is deleted meanwhile. Has one frame in memory, and
/// checks each frame before it is used.
pub struct SnapshotReader {
    pub(super) file: Box<dyn DiskFile>,
    pub(super) path: PathBuf,
    /// Length of the file.
    pub(super) bytes: u64,
    /// End of the frames that were read and checked.
    pub(super) progress: Progress,
    pub(super) head: Head,
}

impl SnapshotReader {
    /// Opens a file and reads its head.
    ///
    /// # Errors
    /// The head is damaged or has another version, or the disk fails.
    pub fn open(disk: &dyn Disk, path: &Path) -> Result<Self, SnapshotError> {
        let file = disk.open(path).during("open", path)?;
        let bytes = unpadded_bytes(&*file).during("read the length of", path)?;
        Self::on(file, path.to_owned(), bytes)
    }

    /// Reads the head of a snapshot that has this length. Frames are read in their order.
    pub(crate) fn on(
        file: Box<dyn DiskFile>,
        path: PathBuf,
        bytes: u64,
    ) -> Result<Self, SnapshotError> {
        let mut progress = Progress::default();
        let head = match read_frame(&*file, &path, bytes, &mut progress)? {
            Ok((_, frame)) => head_of(&frame).map_err(|flaw| rejected(flaw, &path, 0))?,
            Err(flaw) => return Err(rejected(flaw, &path, 0)),
        };
        Ok(Self { file, path, bytes, progress, head })
    }

    /// Returns the id of the cluster that took the snapshot.
    pub fn cluster(&self) -> u128 {
        self.head.cluster
    }

    pub(crate) fn meta(&self) -> &crate::consensus::SnapshotMeta {
        &self.head.meta
    }

    /// Returns the id of the cluster in which this state began.
    pub fn origin(&self) -> u128 {
        self.head.origin
    }

    /// Returns the next piece of the state machine's data, of at most
    /// [`PIECE_BYTES`](super::PIECE_BYTES). `None` means that the whole file was read and is valid.
    /// Until then, the pieces may be passed on, but no state machine may rely on them.
    ///
    /// # Errors
    /// The file is damaged, or the disk fails.
    pub fn next_piece(&mut self) -> Result<Option<Bytes>, SnapshotError> {
        while let Some((kind, piece)) = self.next_frame()? {
            if kind == Kind::Machine {
                return Ok(Some(piece));
            }
        }
        Ok(None)
    }

    /// Returns the bytes from `offset` on, at most `max_bytes`, and none at the end of the file.
    /// Does not check the frames.
    ///
    /// # Errors
    /// The disk fails.
    pub fn read_at(&self, offset: u64, max_bytes: usize) -> Result<Bytes, SnapshotError> {
        let left = usize::try_from(self.bytes.saturating_sub(offset)).unwrap_or(usize::MAX);
        let mut bytes = vec![0; left.min(max_bytes)];
        if !bytes.is_empty() {
            self.file.read_at(&mut bytes, offset).during("read", &self.path)?;
        }
        Ok(bytes.into())
    }

    /// Returns the payload of the next frame, or `None` at the end of a complete file.
    pub(super) fn next_frame(&mut self) -> Result<Option<(Kind, Bytes)>, SnapshotError> {
        let at = self.progress.offset;
        if self.progress.is_complete() {
            let flaw = || rejected("there is data after the end".into(), &self.path, at);
            return if at == self.bytes { Ok(None) } else { Err(flaw()) };
        }
        match read_frame(&*self.file, &self.path, self.bytes, &mut self.progress)? {
            Ok((Kind::End, _)) => self.next_frame(),
            Ok((kind, frame)) => Ok(Some((kind, frame.slice(HEADER_BYTES..)))),
            Err(flaw) => Err(rejected(flaw, &self.path, at)),
        }
    }

    /// Returns the session table. Call it first: the session table comes before the state machine's
    /// data.
    pub(crate) fn session_table(&mut self) -> Result<Vec<u8>, SnapshotError> {
        let mut session_table = Vec::new();
        let mut end = self.progress.clone();
        while let Some((Kind::SessionTable, piece)) = self.next_frame()? {
            session_table.extend_from_slice(&piece);
            end = self.progress.clone();
        }
        // The frame that has followed belongs to the state machine.
        self.progress = end;
        Ok(session_table)
    }

    /// Checks that the name of the file matches its content.
    pub(super) fn check_name(&self) -> Result<(), SnapshotError> {
        let name = self.path.file_name().and_then(|name| name.to_str());
        let last = self.head.meta.last;
        match name.and_then(names::last_of) {
            Some(named) if named != last => {
                let what = format!("the name does not match a snapshot up to {last}");
                Err(rejected(FrameError::Damage(what), &self.path, 0))
            }
            Some(_) | None => Ok(()),
        }
    }

    /// Checks the end frame, without reading the frames before it.
    pub(super) fn check_end(&self) -> Result<(), SnapshotError> {
        let at = self.bytes.saturating_sub(END_BYTES as u64).max(self.progress.offset);
        let mut frame = [0; END_BYTES];
        let is_there = at + END_BYTES as u64 == self.bytes;
        if is_there {
            self.file.read_at(&mut frame, at).during("read", &self.path)?;
        }
        if is_there && is_end(self.head.id, at, &frame) {
            return Ok(());
        }
        Err(rejected("the end of the file is missing".into(), &self.path, at))
    }
}

/// Reads and checks the next frame.
fn read_frame(
    file: &dyn DiskFile,
    path: &Path,
    file_bytes: u64,
    progress: &mut Progress,
) -> Result<Result<(Kind, Bytes), FrameError>, DiskError> {
    let (at, left) = (progress.offset, file_bytes - progress.offset);
    let mut header = [0; HEADER_BYTES];
    if left < HEADER_BYTES as u64 {
        return Ok(Err("the file ends without an end frame".into()));
    }
    file.read_at(&mut header, at).during("read", path)?;
    let frame_bytes = match progress.expect(header) {
        Ok(bytes) if bytes as u64 <= left => bytes,
        Ok(_) => return Ok(Err("the file ends within a frame".into())),
        Err(flaw) => return Ok(Err(flaw)),
    };
    let mut frame = vec![0; frame_bytes];
    file.read_at(&mut frame, at).during("read", path)?;
    // Between the two reads the header may have changed.
    if frame[..HEADER_BYTES] != header {
        return Ok(Err("the file changed while it was read".into()));
    }
    Ok(progress.admit(&frame).map(|kind| (kind, Bytes::from(frame))))
}

/// Adds file and offset to a frame error.
pub(super) fn rejected(flaw: FrameError, file: &Path, offset: u64) -> SnapshotError {
    let file = file.to_owned();
    match flaw {
        FrameError::Damage(what) => SnapshotDamage { file, offset, what }.into(),
        FrameError::Version(found) => {
            SnapshotError::UnknownVersion { file, found, supported: VERSION }
        }
    }
}

/// An unfinished snapshot file. Data is added at its end.
pub(super) struct AppendFile {
    file: Box<dyn DiskFile>,
    pub(super) path: PathBuf,
    unsynced_bytes: u64,
}

impl AppendFile {
    pub(super) fn new(file: Box<dyn DiskFile>, path: PathBuf) -> Self {
        Self { file, path, unsynced_bytes: 0 }
    }

    /// Writes at `end`, and syncs after each [`SYNC_BYTES`].
    pub(super) fn write(&mut self, bytes: &[u8], end: u64) -> Result<(), DiskError> {
        self.file.write_at(bytes, end).during("write", &self.path)?;
        self.unsynced_bytes += bytes.len() as u64;
        if self.unsynced_bytes >= SYNC_BYTES { self.sync() } else { Ok(()) }
    }

    pub(super) fn sync(&mut self) -> Result<(), DiskError> {
        self.unsynced_bytes = 0;
        self.file.sync_data().during("sync", &self.path)
    }

    pub(super) fn truncate(&mut self, bytes: u64) -> Result<(), DiskError> {
        self.file.resize(bytes).during("truncate", &self.path)
    }
}
