//! The pages of a busy [history](crate::kv::history), beside fjall.
//!
//! They live for seconds, but fjall would write each one three times: to its journal, to a table, and
//! in a merge. So a batch with many pages writes them to one file, `pages/` and the number of the batch.
//! When that is durable, the batch records the [`Place`] of each page. Only the places say which pages
//! exist. The files are read at the start; from then on, the pages are in memory.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::{self, BufWriter, ErrorKind, Write};
use std::ops::Bound;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::checks::damaged;
use crate::crash_point::crash_point;
use crate::files::{create_directory, sync_directory};
use crate::kv::engine::{Changes, Pairs};
use crate::kv::own;
use crate::kv::walk::{SharedIter, merged};
use crate::machine::MachineError;

/// Fewer pages are not worth the syncs of a file. They go into fjall, like all other pairs.
const MIN_FILE_BYTES: usize = 128 << 10;
const BUFFER_BYTES: usize = 256 << 10;

/// Where a page is. Stored in postcard.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) struct Place {
    file: u64,
    offset: u64,
    bytes: usize,
    crc32c: u32,
}

/// The pages that are in files. A clone is pinned.
#[derive(Clone)]
pub(super) struct Pages {
    directory: PathBuf,
    /// Each with the number of its file.
    by_key: Arc<BTreeMap<Bytes, (u64, Bytes)>>,
}

impl Pages {
    /// Starts without pages.
    pub(super) fn of_store(store: &Path) -> Self {
        Self { directory: store.join("pages"), by_key: Arc::default() }
    }

    /// Reads a page from its file.
    pub(super) fn load(&mut self, key: Bytes, place: &[u8]) -> Result<(), MachineError> {
        let Place { file, offset, bytes, crc32c } = own::decode(place)?;
        let (path, mut page) = (self.directory.join(file.to_string()), vec![0; bytes]);
        match File::open(&path).and_then(|file| file.read_exact_at(&mut page, offset)) {
            Ok(()) if crc32c::crc32c(&page) == crc32c => {}
            Ok(()) => return Err(damaged(&path, "has a wrong checksum")),
            Err(error)
                if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::UnexpectedEof) =>
            {
                return Err(damaged(&path, "is missing, or truncated"));
            }
            Err(error) => return Err(MachineError::storage("reading the history")(error)),
        }
        Arc::make_mut(&mut self.by_key).insert(key, (file, page.into()));
        Ok(())
    }

    pub(super) fn get(&self, key: &[u8]) -> Option<Bytes> {
        self.by_key.get(key).map(|(_, page)| page.clone())
    }

    /// Merges the pages with the pairs of fjall. Both start at `from`.
    pub(super) fn merge(&self, stored: Pairs, from: Bound<&[u8]>) -> Pairs {
        if self.by_key.range::<[u8], _>((from, Bound::Unbounded)).next().is_none() {
            return stored;
        }
        let pages = SharedIter::new(Arc::clone(&self.by_key), from);
        Box::new(merged(stored, pages.map(|(key, (_, page))| (key, Some(page)))))
    }

    /// Writes the pages among the changes durably, if there are enough. Returns their places.
    pub(super) fn write<'a>(
        &mut self,
        file: u64,
        changes: &'a Changes,
    ) -> io::Result<BTreeMap<&'a Bytes, Place>> {
        let pages = changes.iter().filter(|(key, _)| own::numbers::<2>(own::PAGES, key).is_some());
        let pages: Vec<_> = pages.filter_map(|(key, page)| Some((key, page.as_ref()?))).collect();
        let (mut places, mut offset) = (BTreeMap::new(), 0);
        if pages.iter().map(|(_, page)| page.len()).sum::<usize>() < MIN_FILE_BYTES {
            return Ok(places);
        }
        create_directory(&self.directory)?;
        let output = File::create(self.directory.join(file.to_string()))?;
        let mut output = BufWriter::with_capacity(BUFFER_BYTES, output);
        for (key, page) in pages {
            output.write_all(page)?;
            places.insert(
                key,
                Place { file, offset, bytes: page.len(), crc32c: crc32c::crc32c(page) },
            );
            offset += page.len() as u64;
            Arc::make_mut(&mut self.by_key).insert(key.clone(), (file, page.clone()));
        }
        output.into_inner()?.sync_all()?;
        sync_directory(&self.directory)?;
        crash_point("wrote a file of pages");
        Ok(places)
    }

    /// Returns whether the key had a page. Its file stays until [`Pages::remove_unused_files`].
    pub(super) fn forget(&mut self, key: &[u8]) -> bool {
        self.by_key.contains_key(key) && Arc::make_mut(&mut self.by_key).remove(key).is_some()
    }

    /// All batches must be durable. What cannot be removed now is removed the next time.
    pub(super) fn remove_unused_files(&self) {
        let Ok(files) = fs::read_dir(&self.directory) else { return };
        let used: BTreeSet<u64> = self.by_key.values().map(|(file, _)| *file).collect();
        for file in files.flatten() {
            let number = file.file_name().to_str().and_then(|name| name.parse().ok());
            if number.is_some_and(|number| !used.contains(&number)) {
                drop(fs::remove_file(file.path()));
                crash_point("removed a file of pages");
            }
        }
    }
}
