//! A segment: a file of frames. The first frame contains the state of the log at that point.
//!
//! A segment gets its file name when its first frames are durable, so its start is always complete.
//! The first frame records the size of the file. The file keeps this size until the next segment
//! begins. Then it is cut after its last frame. So a shortened file is always detected.

use std::borrow::Cow;
use std::path::{Path, PathBuf};

use bytes::Bytes;

use super::block::{self, BLOCK_BYTES, BlockHeader, BlockState};
use super::disk::{Disk, DiskFile};
use super::error::{Damage, DiskError, During, ReadError};
use super::frame::{FrameBuffer, blocks_around, disk_bytes, payload_of};
use super::log::Place;
use super::prepare::{Prepared, Preparer};
use super::record::{Record, SegmentStart, State};

/// Default size of a segment, in MiB.
pub(crate) const SEGMENT_MIB: u64 = 64;
/// Minimum size of a segment file, in bytes.
pub(super) const MIN_FILE_BYTES: u64 = 4096;
/// A frame of this size displaces earlier ones in the kernel's cache.
const UNCACHED_BYTES: usize = 256 << 10;
const SUFFIX: &str = ".wal";

/// An open segment.
pub(super) struct Segment {
    pub(super) id: u32,
    pub(super) path: PathBuf,
    file: Box<dyn DiskFile>,
    salt: u32,
    /// Block after the last valid frame. In the newest segment, the next frame goes here.
    end: u32,
    file_bytes: u64,
    /// Created by this process with the standard size, so the file can be reused.
    recyclable: bool,
}

/// Values for all segments of a log.
pub(super) struct Identity {
    /// Random id of the log.
    pub(super) log: u64,
    /// State of the salt generator.
    pub(super) seed: u64,
}

impl Identity {
    /// Identity of a new log.
    pub(super) fn new(seed: u64) -> Self {
        let mut identity = Self { log: 0, seed };
        identity.log = u64::from(identity.salt()) << 32 | u64::from(identity.salt());
        identity
    }

    /// Returns the next salt (splitmix64): never 0, and almost never equal to an earlier one.
    fn salt(&mut self) -> u32 {
        loop {
            self.seed = self.seed.wrapping_add(0x9e37_79b9_7f4a_7c15);
            let mixed = (self.seed ^ self.seed >> 30).wrapping_mul(0xbf58_476d_1ce4_e5b9);
            let mixed = (mixed ^ mixed >> 27).wrapping_mul(0x94d0_49bb_1331_11eb);
            let salt = u32::try_from((mixed ^ mixed >> 31) >> 32).expect("only 32 bits remain");
            if salt != 0 {
                return salt;
            }
        }
    }
}

/// Returns the file name of a segment.
pub(super) fn file_name(id: u32) -> String {
    format!("{id:08x}{SUFFIX}")
}

/// Returns the segment number of a file name.
pub(super) fn id_of(name: &str) -> Option<u32> {
    let id = u32::from_str_radix(name.strip_suffix(SUFFIX)?, 16).ok()?;
    // `u32::MAX` is reserved, so every segment has a successor.
    (file_name(id) == name && id < u32::MAX).then_some(id)
}

impl Segment {
    /// Starts segment `id` in a prepared file with space for another frame of `payload_bytes`. It
    /// has no name and is not durable before [`Segment::publish`].
    pub(super) fn start(
        identity: &mut Identity,
        preparer: &mut Preparer,
        frame: &mut FrameBuffer,
        (id, seq, state): (u32, u64, State),
        payload_bytes: usize,
    ) -> Result<Self, DiskError> {
        let mut start = SegmentStart { segment: id, log: identity.log, file_bytes: 0, state };
        let own_bytes = Record::Segment(Cow::Borrowed(&start)).encoded_bytes();
        let prepared = preparer.take(disk_bytes(own_bytes) + disk_bytes(payload_bytes))?;
        start.file_bytes = prepared.bytes;
        frame.begin(own_bytes);
        Record::Segment(Cow::Borrowed(&start)).encode(|part| frame.put(part));
        let recyclable = preparer.is_standard(&prepared);
        let Prepared { file, path, bytes: file_bytes } = prepared;
        let salt = identity.salt();
        let mut segment = Self { id, path, file, salt, end: 0, file_bytes, recyclable };
        segment.write(frame, seq, false)?;
        Ok(segment)
    }

    /// Returns a segment that was found on disk, with its file size and the block after its last
    /// frame.
    pub(super) fn found(
        id: u32,
        path: PathBuf,
        file: Box<dyn DiskFile>,
        salt: u32,
        (file_bytes, end): (u64, u32),
    ) -> Self {
        Self { id, path, file, salt, end, file_bytes, recyclable: false }
    }

    /// Makes the segment durable and part of the log. Atomically replaces a segment with the same
    /// number.
    pub(super) fn publish(
        &mut self,
        disk: &dyn Disk,
        dir: &Path,
        sync: bool,
    ) -> Result<(), DiskError> {
        if sync {
            self.sync()?;
        }
        let path = dir.join(file_name(self.id));
        disk.rename(&self.path, &path).during("rename", &self.path)?;
        self.path = path;
        disk.sync_dir(dir).during("sync", dir)
    }

    /// Whether a frame with this payload fits into the file.
    pub(super) fn has_room(&self, payload_bytes: usize) -> bool {
        block::offset_of(self.end) + disk_bytes(payload_bytes) <= self.file_bytes
    }

    /// Block for the next frame.
    pub(super) fn end(&self) -> u32 {
        self.end
    }

    /// Size of the file, in bytes.
    pub(super) fn file_bytes(&self) -> u64 {
        self.file_bytes
    }

    /// Writes a frame after the last one.
    ///
    /// `is_synced`: the frames before are durable, and this one will be at once. Otherwise a large one must not
    /// displace them in the cache, because that would write some of them out of order.
    pub(super) fn write(
        &mut self,
        frame: &mut FrameBuffer,
        seq: u64,
        is_synced: bool,
    ) -> Result<(), DiskError> {
        let bytes = frame.seal(self.salt, seq, self.end);
        let is_uncached = is_synced && bytes.len() >= UNCACHED_BYTES;
        let write = if is_uncached { DiskFile::write_past_cache } else { DiskFile::write_at };
        write(&*self.file, bytes, block::offset_of(self.end)).during("write", &self.path)?;
        self.end +=
            u32::try_from(bytes.len() / BLOCK_BYTES).expect("a frame is smaller than 4 GiB");
        Ok(())
    }

    /// Makes all written frames durable.
    pub(super) fn sync(&self) -> Result<(), DiskError> {
        self.file.sync_data().during("sync", &self.path)
    }

    /// Cuts the file at `end`, because the next segment has begun. Needs no sync: if a crash undoes
    /// the cut, recovery ignores the rest of the file.
    pub(super) fn seal(&mut self, end: u32) -> Result<(), DiskError> {
        self.end = end;
        self.file_bytes = block::offset_of(end);
        self.file.resize(self.file_bytes).during("cut", &self.path)
    }

    /// Whether the file can be reused.
    pub(super) fn is_recyclable(&self) -> bool {
        self.recyclable
    }

    /// Reads payload bytes `at .. at + bytes` of the frame that starts at `place.block`. Checks
    /// every block.
    pub(super) fn read(&self, place: Place, bytes: u32) -> Result<Bytes, ReadError> {
        let (first, count) = blocks_around(place.at, bytes);
        let mut raw = vec![0; count as usize * BLOCK_BYTES];
        let at = place.block + first;
        self.file.read_at(&mut raw, block::offset_of(at)).during("read", &self.path)?;
        let mut payload = Vec::with_capacity(count as usize * block::PAYLOAD_BYTES);
        for (at, raw) in (at..).zip(raw.as_chunks::<BLOCK_BYTES>().0) {
            payload
                .extend_from_slice(payload_of(raw, &self.check(block::read_header(raw, at), at)?));
        }
        let skipped = place.at as usize - first as usize * block::PAYLOAD_BYTES;
        let wanted = skipped..skipped + bytes as usize;
        if payload.len() < wanted.end {
            return Err(self.damage(at, "the frame is too short").into());
        }
        Ok(Bytes::from(payload).slice(wanted))
    }

    /// Returns the error for a damaged block.
    pub(super) fn damage(&self, block: u32, what: &str) -> Damage {
        Damage {
            file: self.path.clone(),
            offset: block::offset_of(block),
            what: what.to_owned(),
            affected: "the requested entries".to_owned(),
        }
    }

    /// In one use of a file, each place is written once. The checksum includes the place. So a
    /// whole block with the right salt is the right block.
    fn check(&self, seen: BlockState, at: u32) -> Result<BlockHeader, Damage> {
        match seen {
            BlockState::Whole(header) if header.salt == self.salt => Ok(header),
            BlockState::Whole(_) => {
                Err(self.damage(at, "the block is from an earlier use of the file"))
            }
            BlockState::Zero => Err(self.damage(at, "the block was never written")),
            BlockState::Damaged => Err(self.damage(at, "the block's checksum does not match")),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::io;

    use super::*;

    /// Refuses the writes that displace others in the cache.
    struct OnlyCache;

    impl DiskFile for OnlyCache {
        fn write_at(&self, _: &[u8], _: u64) -> io::Result<()> {
            Ok(())
        }

        fn write_past_cache(&self, _: &[u8], _: u64) -> io::Result<()> {
            Err(io::ErrorKind::Unsupported.into())
        }

        fn size_bytes(&self) -> io::Result<u64> {
            unreachable!()
        }

        fn resize(&self, _: u64) -> io::Result<()> {
            unreachable!()
        }

        fn read_at(&self, _: &mut [u8], _: u64) -> io::Result<()> {
            unreachable!()
        }

        fn sync_data(&self) -> io::Result<()> {
            unreachable!()
        }
    }

    /// Found by review: with `--unsafe-no-fsync`, a large frame reached the disk before earlier ones.
    #[test]
    fn only_a_large_frame_that_is_synced_displaces_others() {
        let mut segment = Segment::found(0, PathBuf::new(), Box::new(OnlyCache), 1, (1 << 30, 0));
        for (bytes, is_synced, is_cached) in
            [(UNCACHED_BYTES, true, false), (UNCACHED_BYTES, false, true), (9_000, true, true)]
        {
            let mut frame = FrameBuffer::default();
            frame.begin(bytes);
            frame.put(&vec![7; bytes]);
            assert_eq!(segment.write(&mut frame, 1, is_synced).is_ok(), is_cached, "{bytes}");
        }
    }
}
