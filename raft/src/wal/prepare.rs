//! Prepares files for the next segments: reserves space, writes zeros and syncs. Writing 64 MiB of
//! zeros inside an append would delay it.
//!
//! The zeros make small writes faster. For large ones, they would only double the work of the disk.
//!
//! A prepared file contains only whole blocks: zeros, or blocks from an earlier use. If the
//! preparation fails, a warning is logged, and the append that needs the file creates a smaller
//! one. If this also fails, the append fails.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;

use super::disk::{Disk, DiskFile};
use super::error::{DiskError, During};

/// Size of one write of zeros, in bytes. In the background, each write is synced at once. So the
/// log's own syncs do not wait for many zeros.
const PIECE_BYTES: u64 = 256 << 10;
/// Size of a file that an append must create itself, in bytes. Takes about 10 ms.
const QUICK_BYTES: u64 = 4 << 20;
/// If a frame of this size ends a segment, the next files only get reserved space.
const LARGE_FRAME_BYTES: u64 = 128 << 10;
/// Maximum number of old segment files that are kept for reuse.
const MAX_SPARES: usize = 2;
const PREFIX: &str = "next-";
const SUFFIX: &str = ".tmp";

/// A file for a new segment.
pub(super) struct Prepared {
    pub(super) file: Box<dyn DiskFile>,
    pub(super) path: PathBuf,
    pub(super) bytes: u64,
}

/// Prepares one file in advance.
pub(super) struct Preparer {
    disk: Arc<dyn Disk>,
    dir: PathBuf,
    segment_bytes: u64,
    /// If false, all work happens inside the calls, in a fixed order.
    background: bool,
    writes_zeros: bool,
    made: u64,
    spares: Vec<PathBuf>,
    task: Option<Task>,
}

struct Task {
    cancelled: Arc<AtomicBool>,
    thread: JoinHandle<Option<Prepared>>,
}

/// Whether this is the name of a prepared file. After the process has ended, it contains no data.
pub(super) fn is_temporary(name: &str) -> bool {
    name.strip_prefix(PREFIX).is_some_and(|rest| rest.ends_with(SUFFIX))
}

impl Preparer {
    pub(super) fn new(
        disk: Arc<dyn Disk>,
        dir: &Path,
        segment_bytes: u64,
        background: bool,
    ) -> Self {
        let dir = dir.to_owned();
        Self {
            disk,
            dir,
            segment_bytes,
            background,
            writes_zeros: true,
            made: 0,
            spares: Vec::new(),
            task: None,
        }
    }

    /// Starts to prepare the next file, unless one is ready or in progress.
    pub(super) fn start(&mut self) {
        if !self.background || self.task.is_some() {
            return;
        }
        let cancelled = Arc::new(AtomicBool::new(false));
        let job = Job { cancelled: Some(Arc::clone(&cancelled)), ..self.job(self.segment_bytes) };
        let thread = std::thread::Builder::new()
            .name("wal-prepare".to_owned())
            .spawn(move || job.run_or_log());
        match thread {
            Ok(thread) => self.task = Some(Task { cancelled, thread }),
            Err(error) => {
                tracing::warn!(%error, "cannot start the thread that prepares log segments");
            }
        }
    }

    /// Returns a file of at least this size: the prepared one, or a new one.
    pub(super) fn take(&mut self, at_least: u64) -> Result<Prepared, DiskError> {
        self.writes_zeros = at_least < LARGE_FRAME_BYTES;
        let ready = self.task.take_if(|task| task.thread.is_finished());
        let ready = ready.and_then(|task| task.thread.join().ok().flatten());
        match ready {
            Some(prepared) if prepared.bytes >= at_least => Ok(prepared),
            Some(prepared) => prepared.grow(at_least),
            None => self.create_now(at_least),
        }
    }

    /// Whether the file has the standard size and can be reused.
    pub(super) fn is_standard(&self, prepared: &Prepared) -> bool {
        prepared.bytes == self.segment_bytes
    }

    /// Keeps the file of an old segment for reuse. Returns false if there are enough; the caller
    /// then deletes it.
    ///
    /// The caller must sync the directory before the next [`Preparer::take`]. Otherwise a power
    /// failure could restore the old name of a file with new data.
    pub(super) fn recycle(&mut self, dropped: &Path) -> Result<bool, DiskError> {
        if self.spares.len() >= MAX_SPARES {
            return Ok(false);
        }
        let path = self.next_path();
        self.disk.rename(dropped, &path).during("rename", dropped)?;
        self.spares.push(path);
        Ok(true)
    }

    /// Deletes the files that were kept for reuse, because they have old entries.
    pub(super) fn discard_all(&mut self) -> Result<(), DiskError> {
        let prepared = self.task.take().and_then(|task| {
            task.cancelled.store(true, Ordering::Relaxed);
            task.thread.join().ok().flatten()
        });
        let mut paths = self.spares.drain(..).chain(prepared.map(|it| it.path));
        paths.try_for_each(|path| self.disk.remove(&path).during("remove", &path))
    }

    fn create_now(&mut self, at_least: u64) -> Result<Prepared, DiskError> {
        let is_urgent = self.background && self.spares.is_empty() && self.writes_zeros;
        let bytes =
            if is_urgent { QUICK_BYTES.min(self.segment_bytes) } else { self.segment_bytes };
        self.job(bytes.max(at_least)).run()
    }

    fn job(&mut self, bytes: u64) -> Job {
        let spare = self.spares.pop();
        let is_new = spare.is_none();
        let path = spare.unwrap_or_else(|| self.next_path());
        let (disk, writes_zeros) = (Arc::clone(&self.disk), self.writes_zeros);
        Job { disk, path, is_new, bytes, writes_zeros, cancelled: None }
    }

    fn next_path(&mut self) -> PathBuf {
        self.made += 1;
        self.dir.join(format!("{PREFIX}{}{SUFFIX}", self.made))
    }
}

impl Drop for Preparer {
    fn drop(&mut self) {
        if let Some(task) = self.task.take() {
            task.cancelled.store(true, Ordering::Relaxed);
            // The next start deletes the file. The panic hook has logged a panic of the thread.
            drop(task.thread.join());
        }
    }
}

impl Prepared {
    fn grow(self, bytes: u64) -> Result<Self, DiskError> {
        fill(&*self.file, &self.path, self.bytes, bytes, None)?;
        Ok(Self { bytes, ..self })
    }
}

/// Preparation of one file.
struct Job {
    disk: Arc<dyn Disk>,
    path: PathBuf,
    /// Whether to create the file. If false, an old file is reused.
    is_new: bool,
    bytes: u64,
    writes_zeros: bool,
    /// Set for background jobs, which sync after each write.
    cancelled: Option<Arc<AtomicBool>>,
}

impl Job {
    fn run(self) -> Result<Prepared, DiskError> {
        let Self { disk, path, is_new, bytes, writes_zeros, cancelled } = self;
        let file = if is_new {
            disk.create(&path).during("create", &path)?
        } else {
            disk.open(&path).during("open", &path)?
        };
        let old_bytes = file.size_bytes().during("read the length of", &path)?;
        if writes_zeros {
            fill(&*file, &path, old_bytes, bytes, cancelled.as_deref())?;
        } else if old_bytes < bytes {
            file.resize(bytes).during("reserve space for", &path)?;
        }
        Ok(Prepared { file, path, bytes: bytes.max(old_bytes) })
    }

    fn run_or_log(self) -> Option<Prepared> {
        let (disk, path) = (Arc::clone(&self.disk), self.path.clone());
        match self.run() {
            Ok(prepared) => Some(prepared),
            Err(error) => {
                tracing::warn!(%error, "cannot prepare the next log segment");
                // Best effort: frees the space. The next start deletes remaining files.
                drop(disk.remove(&path));
                None
            }
        }
    }
}

/// Extends a file with written zeros. The first write into space that is only reserved costs 50%
/// more. In the background, syncs after each write.
fn fill(
    file: &dyn DiskFile,
    path: &Path,
    from: u64,
    to: u64,
    cancelled: Option<&AtomicBool>,
) -> Result<(), DiskError> {
    if from >= to {
        return Ok(());
    }
    file.resize(to).during("reserve space for", path)?;
    let zeros = vec![0; usize::try_from(PIECE_BYTES.min(to - from)).expect("at most a piece")];
    let mut at = from;
    while at < to && !cancelled.is_some_and(|cancelled| cancelled.load(Ordering::Relaxed)) {
        let piece = &zeros[..usize::try_from((to - at).min(PIECE_BYTES)).expect("at most a piece")];
        file.write_at(piece, at).during("zero-fill", path)?;
        if cancelled.is_some() {
            file.sync_data().during("sync", path)?;
        }
        at += piece.len() as u64;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, Instant};

    use super::super::disk::RealDisk;
    use super::*;

    #[test]
    fn large_frame_gets_a_whole_segment_at_once_and_small_ones_get_zeros_again() {
        let dir = tempfile::tempdir().unwrap();
        let mut preparer = Preparer::new(Arc::new(RealDisk), dir.path(), 2 * QUICK_BYTES, true);
        for (at_least, bytes) in [(LARGE_FRAME_BYTES, 2 * QUICK_BYTES), (512, QUICK_BYTES)] {
            let file = std::fs::read(preparer.take(at_least).unwrap().path).unwrap();
            assert!(file == vec![0; usize::try_from(bytes).unwrap()]);
            assert_eq!(preparer.job(bytes).writes_zeros, at_least == 512);
        }
    }

    #[test]
    fn small_prepared_file_grows_to_required_size() {
        let dir = tempfile::tempdir().unwrap();
        let mut preparer = Preparer::new(Arc::new(RealDisk), dir.path(), 4096, true);
        for (at_least, expected) in [(4096, 4096), (512, 4096), (10_240, 10_240)] {
            preparer.start();
            let start = Instant::now();
            while !preparer.task.as_ref().is_some_and(|task| task.thread.is_finished()) {
                assert!(start.elapsed() < Duration::from_secs(30), "no file was prepared in time");
                std::thread::yield_now();
            }
            let prepared = preparer.take(at_least).unwrap();
            assert_eq!((prepared.bytes, prepared.file.size_bytes().unwrap()), (expected, expected));
            assert_eq!(
                std::fs::read(&prepared.path).unwrap(),
                vec![0; usize::try_from(expected).unwrap()]
            );
        }
    }
}
