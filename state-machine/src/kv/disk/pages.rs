//! The pages of a busy [history](crate::kv::history), beside fjall.
//!
//! fjall would write each one at least three times: to its journal, to a table, and in a
//! merge. So a batch with many pages writes them to one file, `pages/` and the number of the batch.
//! When that is durable, the batch records the [`Place`] of each page. Only the places say which pages
//! exist. Pages are deleted in their order, so a file is unused when its last page is gone.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::{self, BufWriter, ErrorKind, Write};
use std::ops::Bound::{Excluded, Included, Unbounded};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, Weak};

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::checks::damaged;
use crate::kv::engine::{Changes, Pairs};
use crate::kv::own;
use crate::kv::reader::Span;
use crate::kv::walk::interleaved;
use crate::machine::MachineError;
use crate::os::crash_point::crash_point;
use crate::os::files::{create_directory, sync_directory};
use crate::os::mutex::locked;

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

/// The files that have pages. A clone does not see later changes.
#[derive(Clone)]
pub(super) struct Pages {
    directory: Arc<Path>,
    /// By the key of its last page: the key of its first one, and its number.
    files: Arc<BTreeMap<Bytes, (Bytes, u64)>>,
    pins: Arc<Mutex<Vec<Weak<u64>>>>,
}

/// Keeps the files from some number on. Take it before the snapshot of fjall that names the places.
pub(super) struct Pin {
    _oldest: Arc<u64>,
}

impl Pages {
    /// Finds the files of these places, which are in order. Their content is checked when it is read.
    pub(super) fn open(store: &Path, places: Pairs) -> Result<Self, MachineError> {
        let (directory, mut files): (PathBuf, BTreeMap<_, (Bytes, Bytes, u64)>) =
            (store.join("pages"), BTreeMap::new());
        for place in places {
            let (key, place) = place?;
            let Place { file, offset, bytes, .. } = own::decode(&place)?;
            let (_, last, end) = files.entry(file).or_insert((key.clone(), Bytes::new(), 0));
            (*last, *end) = (key, offset.saturating_add(bytes as u64));
        }
        for (file, (.., end)) in &files {
            let path = directory.join(file.to_string());
            if path.metadata().map_err(|error| unreadable(&path, error))?.len() < *end {
                return Err(unreadable(&path, ErrorKind::UnexpectedEof.into()));
            }
        }
        let files = files.into_iter().map(|(file, (first, last, _))| (last, (first, file)));
        Ok(Self {
            directory: directory.into(),
            files: Arc::new(files.collect()),
            pins: Arc::default(),
        })
    }

    /// Returns whether the page with this key is in a file, unless it is deleted.
    pub(super) fn has(&self, key: &[u8]) -> bool {
        let mut files = self.files.range::<[u8], _>((Included(key), Unbounded));
        files.next().is_some_and(|(_, (first, _))| first <= key)
    }

    /// Returns a pin, unless no file has a page of this span.
    pub(super) fn pin(&self, span: Span<'_>) -> Option<Pin> {
        let (_, (first, oldest)) = self.files.range::<[u8], _>((span.from, Unbounded)).next()?;
        if matches!(span.bounds().1, Excluded(before) if before <= &first[..]) {
            return None;
        }
        let (pin, mut pins) = (Arc::new(*oldest), locked(&self.pins));
        pins.retain(|pin| pin.strong_count() > 0);
        pins.push(Arc::downgrade(&pin));
        Some(Pin { _oldest: pin })
    }

    pub(super) fn read(&self, place: &[u8]) -> Result<Bytes, MachineError> {
        let Place { file, offset, bytes, crc32c } = own::decode(place)?;
        let (path, mut page) = (self.directory.join(file.to_string()), vec![0; bytes]);
        let read = File::open(&path).and_then(|file| file.read_exact_at(&mut page, offset));
        read.map_err(|error| unreadable(&path, error))?;
        if crc32c::crc32c(&page) != crc32c {
            return Err(damaged(&path, "has a wrong checksum"));
        }
        Ok(page.into())
    }

    /// Merges the pages at these places with the pairs of fjall.
    pub(super) fn merge(&self, stored: Pairs, places: Pairs, pin: Pin) -> Pairs {
        let pages = self.clone();
        // Other places are those of a batch that is being written. Its overlay has the pages.
        let read = places.filter_map(move |place| {
            // The iterator owns the pin.
            let _ = &pin;
            match place {
                Ok((key, place)) => pages.has(&key).then(|| Ok((key, pages.read(&place)?))),
                Err(error) => Some(Err(error)),
            }
        });
        Box::new(interleaved(stored, read))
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
        }
        if let Some((first, last)) = places.keys().next().zip(places.keys().next_back()) {
            Arc::make_mut(&mut self.files).insert((*last).clone(), ((*first).clone(), file));
        }
        output.into_inner()?.sync_all()?;
        sync_directory(&self.directory)?;
        crash_point("wrote a file of pages");
        Ok(places)
    }

    /// Returns whether the key had a page. Its file stays until [`Pages::remove_unused_files`].
    pub(super) fn forget(&mut self, key: &[u8]) -> bool {
        let had_page = self.has(key);
        if self.files.contains_key(key) {
            Arc::make_mut(&mut self.files).remove(key);
        }
        had_page
    }

    /// All batches must be durable. What cannot be removed now is removed the next time.
    pub(super) fn remove_unused_files(&self) {
        let Ok(files) = fs::read_dir(&self.directory) else { return };
        let used: BTreeSet<u64> = self.files.values().map(|(_, file)| *file).collect();
        let pinned = locked(&self.pins).iter().filter_map(Weak::upgrade).min();
        let is_used =
            |number| used.contains(&number) || pinned.as_ref().is_some_and(|it| **it <= number);
        for file in files.flatten() {
            let number = file.file_name().to_str().and_then(|name| name.parse().ok());
            if number.is_some_and(|number| !is_used(number)) {
                drop(fs::remove_file(file.path()));
                crash_point("removed a file of pages");
            }
        }
    }
}

fn unreadable(path: &Path, error: io::Error) -> MachineError {
    if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::UnexpectedEof) {
        return damaged(path, "is missing, or truncated");
    }
    MachineError::storage("reading the history")(error)
}
