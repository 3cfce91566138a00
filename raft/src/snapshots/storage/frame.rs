//! Frames: the pieces of a snapshot file. A frame can be checked as soon as it is complete.
//!
//! A file is a sequence of frames without gaps. Integers are little-endian.
//!
//! | byte | size | content |
//! |---:|---:|---|
//! | 0 | 4 | length of the payload in bytes |
//! | 4 | 4 | CRC32C of the file's id (16 bytes), the frame's offset in the file (8 bytes), then bytes 0 to 3 and 8 to the end |
//! | 8 | 1 | kind |
//! | 9 | … | payload |
//!
//! | kind | frame | how often, in this order | payload: fields with their sizes in bytes |
//! |---:|---|---|---|
//! | 1 | head | once | magic 8, version 4, id 16, cluster 16, origin 16 (only in version 2), postcard of [`SnapshotMeta`] |
//! | 2 | session table | any number | 1 byte to 256 KiB |
//! | 3 | machine | any number | 1 byte to 256 KiB |
//! | 4 | end | once | frames before it 8, bytes before it 8, CRC32C of their checksums 4 |
//!
//! The id is random for each file. Each checksum includes the id and the frame's offset. So a frame
//! that is lost, repeated or from another file is detected. A file is complete if it has an end
//! frame. In all versions, the head starts with magic, version and id.

use bytes::Buf;

use crate::consensus::SnapshotMeta;
use crate::wal::{decode_meta, encode_meta};

use super::SnapshotId;

pub(crate) const VERSION: u32 = 2;
/// Version of the files whose origin is their own cluster.
const WITHOUT_ORIGIN: u32 = 1;
const MAGIC: [u8; 8] = *b"OUTRRAFT";

/// Length of a frame without its payload.
pub(super) const HEADER_BYTES: usize = 9;
/// Maximum payload of a session-table or machine frame, in bytes.
pub const PIECE_BYTES: usize = 256 << 10;
/// Maximum payload of a head frame: enough for thousands of nodes.
pub(super) const MAX_HEAD_BYTES: usize = 1 << 20;
/// Maximum length of the session table, in bytes.
pub const MAX_SESSION_TABLE_BYTES: u64 = 256 << 20;
const HEAD_FIXED_BYTES: usize = 44;
const END_PAYLOAD_BYTES: usize = 20;
/// Length of the end frame.
pub(super) const END_BYTES: usize = HEADER_BYTES + END_PAYLOAD_BYTES;

/// Content of a frame, in the order of the file.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Kind {
    #[default]
    Head = 1,
    SessionTable = 2,
    Machine = 3,
    End = 4,
}

/// Content of the head frame.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Head {
    pub(super) id: SnapshotId,
    pub(super) cluster: u128,
    /// See [`Store::origin`](super::Store::origin).
    pub(super) origin: u128,
    pub(super) meta: SnapshotMeta,
}

/// Why a frame is rejected.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum FrameError {
    /// The frame is damaged, or at the wrong offset.
    Damage(String),
    /// The file has another format version.
    Version(u32),
}

impl From<&str> for FrameError {
    fn from(what: &str) -> Self {
        Self::Damage(what.to_owned())
    }
}

impl Head {
    pub(super) fn encode(&self) -> Vec<u8> {
        let mut payload = MAGIC.to_vec();
        let version = if self.origin == self.cluster { WITHOUT_ORIGIN } else { VERSION };
        payload.extend(version.to_le_bytes());
        payload.extend(self.id.0.to_le_bytes());
        payload.extend(self.cluster.to_le_bytes());
        if version != WITHOUT_ORIGIN {
            payload.extend(self.origin.to_le_bytes());
        }
        payload.extend(encode_meta(&self.meta));
        payload
    }

    fn decode(payload: &[u8]) -> Result<Self, FrameError> {
        let (id, version) = id_and_version(payload)?;
        if !(WITHOUT_ORIGIN..=VERSION).contains(&version) {
            return Err(FrameError::Version(version));
        }
        let mut rest = &payload[28..];
        let mut next_id = || rest.try_get_u128_le().map_err(|_end| "the head is too short");
        let cluster = next_id()?;
        let origin = if version == WITHOUT_ORIGIN { cluster } else { next_id()? };
        let meta = decode_meta(rest).map_err(|error| FrameError::Damage(error.to_string()))?;
        Ok(Self { id, cluster, origin, meta })
    }
}

/// Reads the start of a head frame, which is the same in all versions.
fn id_and_version(payload: &[u8]) -> Result<(SnapshotId, u32), FrameError> {
    let fixed = payload.get(..28).and_then(|fixed| fixed.strip_prefix(&MAGIC));
    let mut fixed = fixed.ok_or("this is not a snapshot of raft")?;
    let version = fixed.get_u32_le();
    Ok((SnapshotId(fixed.get_u128_le()), version))
}

/// Position in a file that is written, read or received.
#[derive(Clone, Debug, Default)]
pub(super) struct Progress {
    /// `None` until the head is known.
    id: Option<SnapshotId>,
    /// Offset of the next frame.
    pub(super) offset: u64,
    /// Number of frames so far.
    pub(super) frames: u64,
    /// CRC32C of the checksums of all frames so far.
    chain: u32,
    /// Kind of the last frame.
    kind: Option<Kind>,
    session_table_bytes: u64,
}

impl Progress {
    /// Fills in the header of the next frame. `frame` contains room for the header, then the
    /// payload.
    pub(super) fn seal(&mut self, id: SnapshotId, kind: Kind, frame: &mut [u8]) {
        let payload_bytes = u32::try_from(frame.len() - HEADER_BYTES).expect("limited to far less");
        frame[..4].copy_from_slice(&payload_bytes.to_le_bytes());
        frame[8] = kind as u8;
        let sum = checksum(id, self.offset, frame);
        frame[4..8].copy_from_slice(&sum.to_le_bytes());
        self.pass(id, kind, frame);
    }

    /// Returns the end frame, with an empty header.
    pub(super) fn end(&self) -> [u8; END_BYTES] {
        let mut frame = [0; END_BYTES];
        let payload = &mut frame[HEADER_BYTES..];
        payload[..8].copy_from_slice(&self.frames.to_le_bytes());
        payload[8..16].copy_from_slice(&self.offset.to_le_bytes());
        payload[16..].copy_from_slice(&self.chain.to_le_bytes());
        frame
    }

    /// Returns the length of the next frame. Checks only its header.
    pub(super) fn expect(&self, header: [u8; HEADER_BYTES]) -> Result<usize, FrameError> {
        let payload_bytes = u32_at(&header, 0) as usize;
        let kind = kind_of(header[8]).ok_or("no frame begins here")?;
        let follows = match self.kind {
            None => kind == Kind::Head,
            Some(last) => {
                kind > last || (kind == last && matches!(kind, Kind::SessionTable | Kind::Machine))
            }
        };
        if !follows {
            return Err("unexpected kind of frame".into());
        }
        let lengths = match kind {
            Kind::Head => HEAD_FIXED_BYTES..=MAX_HEAD_BYTES,
            Kind::SessionTable | Kind::Machine => 1..=PIECE_BYTES,
            Kind::End => END_PAYLOAD_BYTES..=END_PAYLOAD_BYTES,
        };
        if !lengths.contains(&payload_bytes) {
            return Err("invalid length of a frame".into());
        }
        Ok(HEADER_BYTES + payload_bytes)
    }

    /// Checks a complete frame, and continues after it.
    pub(super) fn admit(&mut self, frame: &[u8]) -> Result<Kind, FrameError> {
        let payload = &frame[HEADER_BYTES..];
        let kind = kind_of(frame[8]).ok_or("no frame begins here")?;
        let id = match self.id {
            Some(id) => id,
            None => id_and_version(payload)?.0,
        };
        if checksum(id, self.offset, frame) != u32_at(frame, 4) {
            return Err("the frame's checksum does not match".into());
        }
        if kind == Kind::End && payload != &self.end()[HEADER_BYTES..] {
            return Err("the end frame does not match the frames before it".into());
        }
        if kind == Kind::SessionTable
            && self.session_table_bytes + payload.len() as u64 > MAX_SESSION_TABLE_BYTES
        {
            return Err("the session table is too long".into());
        }
        self.pass(id, kind, frame);
        Ok(kind)
    }

    fn pass(&mut self, id: SnapshotId, kind: Kind, frame: &[u8]) {
        let is_session_table = kind == Kind::SessionTable;
        self.session_table_bytes +=
            if is_session_table { (frame.len() - HEADER_BYTES) as u64 } else { 0 };
        self.id = Some(id);
        self.offset += frame.len() as u64;
        self.frames += 1;
        self.chain = crc32c::crc32c_append(self.chain, &frame[4..8]);
        self.kind = Some(kind);
    }

    pub(super) fn is_complete(&self) -> bool {
        self.kind == Some(Kind::End)
    }
}

/// Reads the head from a checked frame.
pub(super) fn head_of(frame: &[u8]) -> Result<Head, FrameError> {
    Head::decode(&frame[HEADER_BYTES..])
}

/// Whether this is the end frame of this file, at this offset.
pub(super) fn is_end(id: SnapshotId, offset: u64, frame: &[u8; END_BYTES]) -> bool {
    let bytes_before: [u8; 8] = offset.to_le_bytes();
    frame[8] == Kind::End as u8
        && u32_at(frame, 0) as usize == END_PAYLOAD_BYTES
        && checksum(id, offset, frame) == u32_at(frame, 4)
        && frame[HEADER_BYTES + 8..HEADER_BYTES + 16] == bytes_before
}

fn checksum(id: SnapshotId, offset: u64, frame: &[u8]) -> u32 {
    let seed = crc32c::crc32c_append(crc32c::crc32c(&id.0.to_le_bytes()), &offset.to_le_bytes());
    crc32c::crc32c_append(crc32c::crc32c_append(seed, &frame[..4]), &frame[8..])
}

fn kind_of(byte: u8) -> Option<Kind> {
    [Kind::Head, Kind::SessionTable, Kind::Machine, Kind::End]
        .into_iter()
        .find(|kind| *kind as u8 == byte)
}

fn u32_at(bytes: &[u8], at: usize) -> u32 {
    u32::from_le_bytes([bytes[at], bytes[at + 1], bytes[at + 2], bytes[at + 3]])
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::consensus::{Index, LogId, Membership, NodeId, Term};
    use proptest::prelude::*;

    const ID: SnapshotId = SnapshotId(5);

    fn head() -> Head {
        let membership = Membership { voters: [NodeId(7)].into(), ..Membership::default() };
        let last = LogId::new(Term(3), Index(9));
        let meta = SnapshotMeta { last, membership, membership_index: Index(4) };
        Head { id: ID, cluster: 1 << 64 | 2, origin: 1 << 64 | 2, meta }
    }

    #[test]
    fn head_of_a_loaded_cluster_has_its_origin() {
        let loaded = Head { origin: 9, ..head() };
        let bytes = loaded.encode();
        assert_eq!((bytes[8], &bytes[44..60]), (2, &9_u128.to_le_bytes()[..]));
        assert_eq!(Head::decode(&bytes), Ok(loaded));
        assert!((0..bytes.len()).all(|end| Head::decode(&bytes[..end]).is_err()));
    }

    fn sealed(progress: &mut Progress, kind: Kind, payload: &[u8]) -> Vec<u8> {
        let mut frame = [&[0; HEADER_BYTES], payload].concat();
        progress.seal(ID, kind, &mut frame);
        frame
    }

    fn file() -> [Vec<u8>; 4] {
        let mut progress = Progress::default();
        let head = sealed(&mut progress, Kind::Head, &head().encode());
        let session_table = sealed(&mut progress, Kind::SessionTable, b"ses");
        let machine = sealed(&mut progress, Kind::Machine, b"machine");
        let end = progress.end();
        [head, session_table, machine, sealed(&mut progress, Kind::End, &end[HEADER_BYTES..])]
    }

    fn follow(frames: &[Vec<u8>]) -> Result<Progress, FrameError> {
        let mut progress = Progress::default();
        for frame in frames {
            let length = progress.expect(*frame.first_chunk().unwrap())?;
            assert_eq!(length, frame.len());
            progress.admit(frame)?;
        }
        Ok(progress)
    }

    /// The format on disk. A change needs a new [`VERSION`].
    #[test]
    fn snapshot_frame_format_is_stable() {
        let recorded = include_str!("../../../tests/recorded_log.txt").replace(' ', "");
        let (file, with_origin) = (file(), Head { origin: 6, ..head() }.encode());
        for hex in file.iter().chain([&with_origin]).map(|bytes| protocol::hex::to_hex(bytes)) {
            assert!(recorded.contains(&format!(":{hex}\n")), "not recorded: {hex}");
        }
        assert_eq!(head_of(&file[0]), Ok(head()));
        let progress = follow(&file).unwrap();
        assert!(progress.is_complete());
        let end: [u8; END_BYTES] = file[3].as_slice().try_into().unwrap();
        let offset = progress.offset - END_BYTES as u64;
        assert!(is_end(ID, offset, &end));
        assert!(!is_end(ID, offset + 1, &end) && !is_end(SnapshotId(6), offset, &end));
    }

    #[test]
    fn snapshot_frames_out_of_order_are_refused() {
        let [head, session_table, machine, end] = file();
        let wrong = [
            vec![session_table.clone()],
            vec![end.clone()],
            vec![head.clone(), head.clone()],
            vec![head.clone(), machine.clone(), session_table.clone()],
            vec![head.clone(), session_table.clone(), end.clone()],
            vec![head, session_table, machine, end.clone(), end],
        ];
        for frames in wrong {
            assert!(follow(&frames).is_err(), "{frames:?}");
        }
    }

    #[test]
    fn invalid_frame_lengths_are_refused_by_header() {
        let begin = follow(&file()[..1]).unwrap();
        let header = |kind: Kind, length: usize| {
            let mut header = [0; HEADER_BYTES];
            header[..4].copy_from_slice(&u32::try_from(length).unwrap().to_le_bytes());
            header[8] = kind as u8;
            header
        };
        for (kind, length) in [
            (Kind::SessionTable, 0),
            (Kind::SessionTable, PIECE_BYTES + 1),
            (Kind::Machine, 0),
            (Kind::Machine, u32::MAX as usize),
            (Kind::End, END_PAYLOAD_BYTES + 1),
        ] {
            assert!(begin.expect(header(kind, length)).is_err(), "{kind:?} {length}");
        }
        assert!(begin.expect(header(Kind::Machine, PIECE_BYTES)).is_ok());
        assert!(Progress::default().expect(header(Kind::Head, MAX_HEAD_BYTES + 1)).is_err());
    }

    #[test]
    fn end_frame_with_wrong_counts_is_refused() {
        let [head, session_table, ..] = file();
        let progress = follow(&[head, session_table]).unwrap();
        for at in HEADER_BYTES..END_BYTES {
            let mut end = progress.end();
            end[at] ^= 1;
            let end = sealed(&mut progress.clone(), Kind::End, &end[HEADER_BYTES..]);
            assert!(progress.clone().admit(&end).is_err(), "byte {at}");
        }
    }

    #[test]
    fn oversized_session_table_is_refused() {
        let mut writer = follow(&file()[..1]).unwrap();
        let mut reader = writer.clone();
        let piece = vec![0; PIECE_BYTES];
        for _ in 0..MAX_SESSION_TABLE_BYTES / PIECE_BYTES as u64 {
            reader.admit(&sealed(&mut writer, Kind::SessionTable, &piece)).unwrap();
        }
        assert!(reader.admit(&sealed(&mut writer, Kind::SessionTable, &piece)).is_err());
    }

    proptest! {
        #[test]
        fn decoding_a_foreign_head_never_panics(rest in prop::collection::vec(any::<u8>(), 0..120), starts_well: bool) {
            let start: &[u8] = if starts_well { b"OUTRRAFT\x01\0\0\0" } else { b"" };
            let payload = [start, &rest].concat();
            if let Ok(head) = Head::decode(&payload) {
                prop_assert_eq!(Head::decode(&head.encode()), Ok(head));
            }
        }
    }
}
