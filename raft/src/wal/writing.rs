//! Writing frames: measure, make room, encode, write, sync.

use super::error::{During, InvalidRecord};
use super::log::Place;
use super::record::{Record, State};
use super::segment::Segment;
use super::{DiskError, FRAME_BYTES, MAX_RECORD_BYTES, Wal, WriteError};
use crate::consensus::Index;

impl Wal {
    /// Writes the records as one or more frames. Syncs each frame before the next one.
    pub(super) fn write<'r>(
        &mut self,
        mut records: impl Iterator<Item = Record<'r>> + Clone,
    ) -> Result<(), WriteError> {
        loop {
            let (count, payload_bytes) = measure(records.clone())?;
            if count == 0 {
                return Ok(());
            }
            self.make_room(payload_bytes)?;
            self.encode(records.by_ref().take(count), payload_bytes)?;
            self.write_frame()?;
        }
    }

    /// Deletes or reuses the segments before the oldest entry.
    pub(super) fn drop_old_segments(&mut self) -> Result<(), DiskError> {
        let newest = self.newest().id;
        let oldest_needed = self.log.oldest_segment().unwrap_or(newest);
        let count = self.segments.partition_point(|segment| segment.id < oldest_needed);
        for segment in self.segments.drain(..count) {
            let reused = segment.id >= self.first_clean
                && segment.is_recyclable()
                && self.preparer.recycle(&segment.path)?;
            if !reused {
                self.disk.remove(&segment.path).during("remove", &segment.path)?;
            }
        }
        if count > 0 { self.disk.sync_dir(&self.dir).during("sync", &self.dir) } else { Ok(()) }
    }

    /// Starts a segment with this state and space for a frame of `payload_bytes`. It is not
    /// part of the log until [`Segment::publish`].
    pub(super) fn start_segment(
        &mut self,
        id: u32,
        state: State,
        payload_bytes: usize,
    ) -> Result<Segment, DiskError> {
        let start = (id, self.next_seq, state);
        let (identity, preparer) = (&mut self.identity, &mut self.preparer);
        let segment = Segment::start(identity, preparer, &mut self.frame, start, payload_bytes)?;
        self.next_seq += 1;
        Ok(segment)
    }

    /// The segment that is written to.
    pub(super) fn newest(&mut self) -> &mut Segment {
        self.segments.back_mut().expect("a log always has a segment")
    }

    /// Starts the next segment if the frame does not fit into the current one.
    fn make_room(&mut self, payload_bytes: usize) -> Result<(), WriteError> {
        if self.newest().has_room(payload_bytes) {
            return Ok(());
        }
        self.roll(payload_bytes)
    }

    /// For a purge: later entries go into files that have never had an earlier entry, and the files so far are deleted when
    /// the log is compacted, not reused. Returns the last entry of those files.
    pub(crate) fn begin_clean_segment(&mut self) -> Result<Index, WriteError> {
        self.guarded(|wal| {
            wal.preparer.discard_all()?;
            wal.roll(0)?;
            wal.first_clean = wal.newest().id;
            Ok(wal.drop_old_segments()?)
        })?;
        Ok(self.log.last().index)
    }

    /// Whether all files from before [`Self::begin_clean_segment`] are gone.
    pub(crate) fn is_clean(&self) -> bool {
        self.segments.front().is_some_and(|it| it.id >= self.first_clean)
    }

    fn roll(&mut self, payload_bytes: usize) -> Result<(), WriteError> {
        let id = self.newest().id + 1;
        if id == u32::MAX {
            return Err(InvalidRecord("no segment number left".to_owned()).into());
        }
        let mut fresh = self.start_segment(id, self.log.state(), payload_bytes)?;
        fresh.publish(&*self.disk, &self.dir, self.options.sync)?;
        let end = self.newest().end();
        self.newest().seal(end)?;
        self.segments.push_back(fresh);
        self.preparer.start();
        Ok(())
    }

    /// Encodes the records into the frame buffer, and applies them to the log in memory before the
    /// write. If the write fails, the log accepts no more writes.
    fn encode<'r>(
        &mut self,
        records: impl Iterator<Item = Record<'r>>,
        payload_bytes: usize,
    ) -> Result<(), InvalidRecord> {
        let (segment, block) = (self.newest().id, self.newest().end());
        self.frame.begin(payload_bytes);
        for record in records {
            let at = self.frame.payload_bytes();
            record.encode(|part| self.frame.put(part));
            let bytes = self.frame.payload_bytes() - at;
            self.log
                .apply(&record, Place { segment, block, at: to_u32(at), bytes: to_u32(bytes) })?;
        }
        Ok(())
    }

    fn write_frame(&mut self) -> Result<(), DiskError> {
        let newest = self.segments.back_mut().expect("a log always has a segment");
        let is_synced = self.options.sync;
        newest.write(&mut self.frame, self.next_seq, is_synced)?;
        self.next_seq += 1;
        if is_synced { newest.sync() } else { Ok(()) }
    }
}

/// Returns how many records fit into the next frame, and their size in bytes.
fn measure<'r>(records: impl Iterator<Item = Record<'r>>) -> Result<(usize, usize), InvalidRecord> {
    let (mut count, mut bytes) = (0, 0);
    for record in records {
        let length = record.encoded_bytes();
        if length > MAX_RECORD_BYTES {
            let what = format!("a record of {length} bytes; the limit is {MAX_RECORD_BYTES}");
            return Err(InvalidRecord(what));
        }
        if count > 0 && bytes + length > FRAME_BYTES {
            break;
        }
        count += 1;
        bytes += length;
    }
    Ok((count, bytes))
}

fn to_u32(bytes: usize) -> u32 {
    u32::try_from(bytes).expect("a frame is smaller than 4 GiB")
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::sync::Arc;

    use super::super::{Options, RealDisk};
    use super::*;
    use crate::consensus::{
        BatchNo, Entry, LogId, Membership, NodeId, NodeInfo, Payload, Persist, SnapshotMeta, Term,
    };

    #[test]
    fn no_file_has_an_entry_from_before_a_clean_segment_once_the_log_is_compacted() {
        let dir = tempfile::tempdir().unwrap();
        let options = Options { segment_bytes: 4096, sync: false, ..Options::default() };
        let (mut wal, _) = Wal::open(Arc::new(RealDisk), dir.path(), options.clone()).unwrap();
        let id = |index| LogId::new(Term(1), Index(index));
        let append = |wal: &mut Wal, index, text: &str| {
            let append =
                vec![Entry { id: id(index), payload: Payload::Command(text.repeat(60).into()) }];
            wal.append(&[Persist {
                batch: BatchNo(index),
                append,
                commit_index: Index(index),
                ..Persist::default()
            }])
            .unwrap();
        };
        let nodes = [(NodeId(1), NodeInfo::default())].into();
        let membership = Membership { voters: [NodeId(1)].into(), nodes, ..Membership::default() };
        let base = |index| SnapshotMeta {
            last: id(index),
            membership: membership.clone(),
            membership_index: Index(1),
        };
        (1..=40).for_each(|index| append(&mut wal, index, "secret"));
        // The files of these entries are kept for reuse.
        wal.compact(&base(20)).unwrap();
        assert_eq!(wal.begin_clean_segment().unwrap(), Index(40));
        wal.compact(&base(39)).unwrap();
        (41..=50).for_each(|index| append(&mut wal, index, "public"));
        assert!(!wal.is_clean());
        wal.compact(&base(40)).unwrap();
        assert!(wal.is_clean());
        for file in fs::read_dir(dir.path()).unwrap().map(|it| it.unwrap().path()) {
            assert!(
                !fs::read(&file).unwrap().windows(6).any(|it| it == b"secret"),
                "{}",
                file.display()
            );
        }
        drop(wal);
        assert_eq!(Wal::open(Arc::new(RealDisk), dir.path(), options).unwrap().1.last, id(50));
    }
}
