//! Receives a snapshot from the leader.

use super::file::{AppendFile, SnapshotReader, rejected};
use super::frame::{FrameError, HEADER_BYTES, Head, Progress, head_of};
use super::store::BusyGuard;
use super::{SnapshotError, Store, StoredSnapshot};

/// A snapshot that is being received. If it is dropped before [`IncomingSnapshot::finish`], the
/// received part stays on disk. The next [`Store::receive`](super::Store::receive) of the same
/// snapshot resumes after it.
pub struct IncomingSnapshot {
    store: Store,
    output: AppendFile,
    offered: StoredSnapshot,
    cluster: u128,
    progress: Progress,
    /// The beginning of an incomplete frame.
    partial: Vec<u8>,
    given_up: bool,
    _guard: BusyGuard,
}

impl Store {
    /// Starts to receive a snapshot. If a part of the same snapshot exists, it is checked, and the
    /// transfer resumes after its last complete frame. A part of another snapshot is deleted.
    ///
    /// # Errors
    /// Another snapshot is being received, or the disk fails.
    pub fn receive(
        &self,
        offered: &StoredSnapshot,
        cluster: u128,
    ) -> Result<IncomingSnapshot, SnapshotError> {
        let guard = BusyGuard::receiving(self)?;
        let wanted = (offered.id, cluster, &offered.meta);
        let is_wanted = |head: &Head| (head.id, head.cluster, &head.meta) == wanted;
        let found = self.open_part()?.filter(|part| is_wanted(&part.head));
        if let Some(part) = &found {
            self.note_origin(&part.head);
        }
        let (output, progress) = match found {
            Some(part) => resume(part).inspect_err(|_| self.discard(&self.part_path()))?,
            None => (self.begin_receiving()?, Progress::default()),
        };
        let mut receiving = IncomingSnapshot {
            store: self.clone(),
            output,
            offered: offered.clone(),
            cluster,
            progress,
            partial: Vec::new(),
            given_up: false,
            _guard: guard,
        };
        receiving.check_length()?;
        let rest = receiving.offered.bytes - receiving.offset();
        self.check_room(rest)?;
        Ok(receiving)
    }
}

impl IncomingSnapshot {
    /// Returns the number of received bytes: the next chunk must start there.
    pub fn offset(&self) -> u64 {
        self.progress.offset + self.partial.len() as u64
    }

    /// Appends a chunk, and returns the new [`IncomingSnapshot::offset`]. Ignores a chunk that does
    /// not start at the present offset: it was repeated, or the chunk before it was lost.
    ///
    /// # Errors
    /// The data is damaged or is not the offered snapshot, or the disk fails. The received part is
    /// deleted, and the transfer ends.
    pub fn push(&mut self, offset: u64, bytes: &[u8]) -> Result<u64, SnapshotError> {
        if self.given_up {
            return Err(SnapshotError::GivenUp);
        }
        if offset == self.offset() {
            let taken = self.take(bytes);
            self.or_give_up(taken)?;
        }
        Ok(self.offset())
    }

    /// Returns the session table, once all of it has arrived. Check it before
    /// [`IncomingSnapshot::finish`].
    ///
    /// # Errors
    /// The received part cannot be read.
    pub fn session_table(&self) -> Result<Vec<u8>, SnapshotError> {
        let part = self.store.open_part()?;
        part.ok_or(SnapshotError::Gone { id: self.offered.id })?.session_table()
    }

    /// Deletes the received part.
    pub fn discard(self) {
        self.store.discard(&self.output.path);
    }

    /// Ends the transfer. When this returns, the snapshot is durable and listed, and old ones are
    /// deleted.
    ///
    /// # Errors
    /// [`SnapshotError::Incomplete`] if bytes are missing; the received part stays. Otherwise the
    /// disk has failed, and the part is deleted.
    pub fn finish(mut self) -> Result<StoredSnapshot, SnapshotError> {
        if self.given_up {
            return Err(SnapshotError::GivenUp);
        }
        if !self.progress.is_complete() {
            return Err(SnapshotError::Incomplete {
                have: self.offset(),
                want: self.offered.bytes,
            });
        }
        let synced = self.output.sync().map_err(SnapshotError::from);
        self.or_give_up(synced)?;
        let published = self.store.publish(&self.output.path, &self.offered);
        self.or_give_up(published)?;
        Ok(self.offered.clone())
    }

    fn take(&mut self, mut bytes: &[u8]) -> Result<(), SnapshotError> {
        while !bytes.is_empty() {
            let wanted = self.wanted_bytes()?;
            let (now, later) = bytes.split_at(bytes.len().min(wanted - self.partial.len()));
            self.partial.extend_from_slice(now);
            bytes = later;
            if self.partial.len() == wanted && wanted > HEADER_BYTES {
                self.admit()?;
            }
        }
        self.check_length()
    }

    /// Length of the frame that is arriving. Until its header is complete: length of the header.
    fn wanted_bytes(&self) -> Result<usize, SnapshotError> {
        if self.progress.is_complete() {
            return Err(self.rejected("there is data after the end".into()));
        }
        match self.partial.first_chunk::<HEADER_BYTES>() {
            None => Ok(HEADER_BYTES),
            Some(header) => {
                let wanted = self.progress.expect(*header).map_err(|flaw| self.rejected(flaw))?;
                if self.progress.offset + wanted as u64 > self.offered.bytes {
                    return Err(self.rejected("a frame exceeds the offered length".into()));
                }
                Ok(wanted)
            }
        }
    }

    /// Checks a complete frame and writes it.
    fn admit(&mut self) -> Result<(), SnapshotError> {
        let at = self.progress.offset;
        let is_head = at == 0;
        let admitted = self.progress.admit(&self.partial);
        admitted.map_err(|flaw| rejected(flaw, &self.output.path, at))?;
        if is_head {
            let head = head_of(&self.partial);
            let head = head.map_err(|flaw| rejected(flaw, &self.output.path, at))?;
            self.check_head(&head)?;
            self.store.note_origin(&head);
        }
        self.output.write(&self.partial, at)?;
        self.partial.clear();
        Ok(())
    }

    fn check_head(&self, head: &Head) -> Result<(), SnapshotError> {
        if head.cluster != self.cluster {
            let (found, expected) = (head.cluster, self.cluster);
            return Err(SnapshotError::Foreign { file: self.output.path.clone(), found, expected });
        }
        let differs = if head.id == self.offered.id { "its content" } else { "its id" };
        if head.id != self.offered.id || head.meta != self.offered.meta {
            let (received, offered) = (head.meta.last, self.offered.meta.last);
            let what = format!(
                "{differs} differs (received {} up to {received}, offered {} up to {offered})",
                head.id, self.offered.id
            );
            return Err(SnapshotError::Mismatch { what });
        }
        Ok(())
    }

    /// Checks that the file has the offered length.
    fn check_length(&mut self) -> Result<(), SnapshotError> {
        let (have, want) = (self.offset(), self.offered.bytes);
        if have > want || self.progress.is_complete() != (have == want) {
            let what = format!("its length is not the offered {want} bytes");
            return self.or_give_up(Err(SnapshotError::Mismatch { what }));
        }
        Ok(())
    }

    fn rejected(&self, flaw: FrameError) -> SnapshotError {
        rejected(flaw, &self.output.path, self.progress.offset)
    }

    /// Deletes the received part after an error, because the log may need the space.
    fn or_give_up<T>(&mut self, outcome: Result<T, SnapshotError>) -> Result<T, SnapshotError> {
        if outcome.is_err() && !self.given_up {
            self.given_up = true;
            self.store.discard(&self.output.path);
        }
        outcome
    }
}

/// Resumes after the last complete frame of a part.
fn resume(mut part: SnapshotReader) -> Result<(AppendFile, Progress), SnapshotError> {
    loop {
        match part.next_frame() {
            Ok(Some(_)) => {}
            Ok(None) | Err(SnapshotError::Damaged(_)) => break,
            Err(error) => return Err(error),
        }
    }
    let SnapshotReader { file, path, bytes, progress, .. } = part;
    let mut output = AppendFile::new(file, path);
    if bytes > progress.offset {
        output.truncate(progress.offset)?;
    }
    Ok((output, progress))
}
