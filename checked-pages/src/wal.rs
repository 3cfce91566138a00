//! Checks the WAL, whose bytes stay as SQLite writes them.
//!
//! SQLite checks the frames only once, when it opens the WAL. So the checksum of each frame is kept in
//! memory, from its write or from that first check.
//!
//! SQLite also takes the first bad frame for the end of the WAL. If a checkpoint has copied later ones,
//! old pages would then cover new ones, each with a valid checksum. A checkpoint syncs the WAL first, so
//! each sync leaves a *note* beside the file, and a WAL that is shorter than its note is damaged.
//!
//! ```text
//!  the WAL:   header (32) │ frame │ frame │ …         https://sqlite.org/fileformat2.html#walformat
//!  a frame:   page number (4) │ pages of the file, in a commit (4) │ salt (8) │ checksum (8) │ page
//!  the note:  salt (8) │ frames (8) │ XXH3 of both (8)
//! ```

use std::fs::{self, File};
use std::io::{self, BufReader, ErrorKind, Read};
use std::os::unix::fs::FileExt;
use std::path::Path;

use xxhash_rust::xxh3::xxh3_64;

use crate::page::{Damage, PAGE_BYTES};

/// These end the names of the two files.
pub(crate) const WAL: &str = "-wal";
pub(crate) const NOTE: &str = "-synced";
const HEADER_BYTES: usize = 32;
const FRAME_HEADER_BYTES: usize = 24;
const FRAME_BYTES: usize = FRAME_HEADER_BYTES + PAGE_BYTES;

/// The frames since the WAL last started again.
#[derive(Debug, Default)]
pub(crate) struct Wal {
    frames: Vec<Frame>,
    pub(crate) end: End,
}

#[derive(Clone, Copy, Debug, Default)]
struct Frame {
    page: u32,
    sum: u64,
}

/// The end of the last commit. Each start of the WAL has another salt.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct End {
    pub(crate) salt: [u8; 8],
    pub(crate) frames: usize,
}

/// Returns the number of the frame at this offset, from 0, and the offset within it.
fn locate(offset: u64) -> Option<(usize, usize)> {
    let offset = usize::try_from(offset).ok()?.checked_sub(HEADER_BYTES)?;
    Some((offset / FRAME_BYTES, offset % FRAME_BYTES))
}

/// Returns the offset of the page of a frame.
pub(crate) fn offset_of(frame: usize) -> u64 {
    (HEADER_BYTES + frame * FRAME_BYTES + FRAME_HEADER_BYTES) as u64
}

fn array<const N: usize>(bytes: &[u8], at: usize) -> [u8; N] {
    std::array::from_fn(|place| bytes[at + place])
}

/// Continues SQLite's own checksum. The header of the WAL says how to read a word.
fn add(sum: [u32; 2], bytes: &[u8], word: fn([u8; 4]) -> u32) -> [u32; 2] {
    bytes.as_chunks::<8>().0.iter().fold(sum, |[first, second], pair| {
        let first = first.wrapping_add(word(array(pair, 0))).wrapping_add(second);
        [first, second.wrapping_add(word(array(pair, 4))).wrapping_add(first)]
    })
}

impl Wal {
    /// Takes the frames that SQLite will accept.
    pub(crate) fn load(path: &Path) -> io::Result<Self> {
        let mut wal = Self::default();
        match wal.read_frames(BufReader::with_capacity(64 * FRAME_BYTES, File::open(path)?)) {
            Err(error) if error.kind() != ErrorKind::UnexpectedEof => Err(error),
            _ => Ok(wal),
        }
    }

    fn read_frames(&mut self, mut file: impl Read) -> io::Result<()> {
        let (mut header, mut frame) = ([0; HEADER_BYTES], [0; FRAME_BYTES]);
        file.read_exact(&mut header)?;
        let word = if header[3] & 1 == 1 { u32::from_be_bytes } else { u32::from_le_bytes };
        let stored = |bytes: &[u8], at| [at, at + 4].map(|at| u32::from_be_bytes(array(bytes, at)));
        let mut sum = add([0, 0], &header[..24], word);
        if sum != stored(&header, 24) {
            return Ok(());
        }
        self.written(0, &header);
        loop {
            file.read_exact(&mut frame)?;
            let (head, page) = frame.split_at(FRAME_HEADER_BYTES);
            sum = add(add(sum, &head[..8], word), page, word);
            if head[..4] == [0; 4] || head[8..16] != self.end.salt || sum != stored(head, 16) {
                return Ok(());
            }
            let offset = offset_of(self.frames.len());
            self.written(offset, page);
            self.written(offset - FRAME_HEADER_BYTES as u64, head);
        }
    }

    /// Takes a write of SQLite. Returns `false` if it is no whole header and no whole page.
    pub(crate) fn written(&mut self, offset: u64, bytes: &[u8]) -> bool {
        let Some((number, within)) = locate(offset) else {
            let is_header = (offset, bytes.len()) == (0, HEADER_BYTES);
            if is_header {
                *self = Self { frames: Vec::new(), end: End { salt: array(bytes, 16), frames: 0 } };
            }
            return is_header;
        };
        if number >= self.frames.len() {
            self.frames.resize(number + 1, Frame::default());
        }
        match (within, bytes.len()) {
            (FRAME_HEADER_BYTES, PAGE_BYTES) => self.frames[number].sum = xxh3_64(bytes),
            (0, FRAME_HEADER_BYTES) => {
                self.frames[number].page = u32::from_be_bytes(array(bytes, 0));
                // SQLite writes the header of a frame after its page, so the commit is complete.
                // A large transaction writes its headers twice, the first time without the salt.
                if bytes[4..8] != [0; 4] && bytes[8..16] == self.end.salt {
                    self.end.frames = number + 1;
                }
            }
            _ => return false,
        }
        true
    }

    /// Checks what a read has returned.
    pub(crate) fn check(&self, offset: u64, bytes: &[u8]) -> Result<(), Damage> {
        let Some((number, within)) = locate(offset) else { return Ok(()) };
        let known = self.frames.get(number).map(|frame| frame.sum);
        let page = match (within, bytes.len()) {
            (FRAME_HEADER_BYTES, PAGE_BYTES) => bytes,
            // SQLite looks for the end of the WAL in this way, so the frame may be none.
            (0, FRAME_BYTES) if known.is_some() => &bytes[FRAME_HEADER_BYTES..],
            _ => return Ok(()),
        };
        if known == Some(xxh3_64(page)) { Ok(()) } else { Err(Damage::Frame(number + 1)) }
    }

    /// Whether a commit in the WAL has this page.
    pub(crate) fn has(&self, page: u32) -> bool {
        self.frames.iter().take(self.end.frames).any(|frame| frame.page == page)
    }
}

impl End {
    /// Writes the note. One without frames demands nothing.
    pub(crate) fn note(self, path: &Path) -> io::Result<()> {
        let mut bytes = [self.salt, (self.frames as u64).to_le_bytes()].concat();
        bytes.extend(xxh3_64(&bytes).to_le_bytes());
        let file = File::options().create(true).truncate(false).write(true).open(path)?;
        file.write_all_at(&bytes, 0).and_then(|()| file.sync_data())
    }

    /// Checks that the WAL is as long as its note says. A note that is missing or damaged demands nothing.
    pub(crate) fn check(self, note: &Path) -> Result<(), Damage> {
        let bytes = fs::read(note).unwrap_or_default();
        if bytes.len() != 24 || bytes[16..] != xxh3_64(&bytes[..16]).to_le_bytes() {
            return Ok(());
        }
        let synced = usize::try_from(u64::from_le_bytes(array(&bytes, 8))).unwrap_or(usize::MAX);
        let valid = if bytes[..8] == self.salt { self.frames } else { 0 };
        if valid < synced { Err(Damage::ShortWal(valid, synced)) } else { Ok(()) }
    }
}
