//! The content of a file in an archive: one frame of LZ4 with checksums. It holds a line of JSON, and
//! then a snapshot file, [entries](crate::pipeline::entries), or the files of a version.

use std::fs::File;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::path::{Path, PathBuf};

use lz4_flex::frame::{BlockSize, FrameDecoder, FrameEncoder, FrameInfo};
use protocol::client::access::Access;
use protocol::client::archive::VersionFile;
use protocol::large_file::Paced;
use protocol::machine::versions::Version;
use protocol::wall_clock_ms;
use serde::{Deserialize, Serialize};

use super::name::{Kind, Name};
use super::{Archive, ArchiveError};
use crate::session::SessionTable;
use crate::snapshots::storage::SnapshotReader;
use crate::wal::RealDisk;

const FORMAT: u32 = 1;
const MAX_HEADER_BYTES: u64 = 16 << 20;

/// The cluster that an archive belongs to.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Origin {
    /// Its id.
    pub cluster: u128,
    /// The type of its state machine; empty until that is recorded.
    pub machine: String,
}

impl Origin {
    /// What the names of its files begin with.
    pub(super) fn prefix(&self) -> u32 {
        (self.cluster >> 96) as u32
    }

    pub(super) fn name(&self, kind: Kind, first: u64, last: u64, time_ms: u64) -> Name {
        Name { first, last, kind, time_ms, cluster: self.prefix() }
    }
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Header {
    format: u32,
    /// A file that was renamed would be put in a wrong place.
    name: String,
    pub(super) cluster: String,
    pub(super) machine: String,
    /// Of the content. A frame that is cut between two blocks looks complete.
    pub(super) bytes: u64,
    /// Of a backup: the version that applies the next entry.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) version: Option<Version>,
    /// Of a backup: what its session table has. A restore to any moment needs the newest.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) access: Option<Access>,
    /// Of a version.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) files: Vec<VersionFile>,
}

/// A file that is not written yet.
pub struct NewFile<'a> {
    name: Name,
    pub(super) header: Header,
    content: Box<dyn Read + 'a>,
}

impl<'a> NewFile<'a> {
    pub(super) fn new(origin: &Origin, name: Name, bytes: u64, content: impl Read + 'a) -> Self {
        let header = Header {
            format: FORMAT,
            name: name.to_string(),
            cluster: format!("{:032x}", origin.cluster),
            machine: origin.machine.clone(),
            bytes,
            ..Header::default()
        };
        Self { name, header, content: Box::new(content) }
    }

    /// Wraps a snapshot file, which has just been taken.
    ///
    /// # Errors
    /// It cannot be read, or is of another cluster.
    pub fn of_backup(origin: &Origin, snapshot: &Path) -> io::Result<Self> {
        let mut reader = SnapshotReader::open(&RealDisk, snapshot).map_err(io::Error::other)?;
        if reader.cluster() != origin.cluster {
            return Err(io::Error::other("the snapshot is of another cluster"));
        }
        let table = reader.session_table().map_err(io::Error::other)?;
        let table = SessionTable::decode(&table).map_err(io::Error::other)?;
        let (last, file) = (reader.meta().last.index, File::open(snapshot)?);
        let name = origin.name(Kind::Backup, last.0, last.0, wall_clock_ms());
        let mut new = Self::new(origin, name, file.metadata()?.len(), file);
        new.header.version = table.version_at(last.next());
        new.header.access = Some(Access::clone(&table.access));
        Ok(new)
    }

    /// The name that it must get.
    pub fn name(&self) -> Name {
        self.name
    }

    /// The version that a backup needs.
    pub fn version(&self) -> Option<Version> {
        self.header.version
    }

    /// Compresses it into an empty file.
    ///
    /// # Errors
    /// The disk fails, or is full.
    pub fn write(mut self, to: &mut File) -> io::Result<()> {
        let frame = FrameInfo::new().block_size(BlockSize::Max256KB).block_checksums(true);
        let mut encoder = FrameEncoder::with_frame_info(frame, Paced::new(to));
        serde_json::to_writer(&mut encoder, &self.header)?;
        encoder.write_all(b"\n")?;
        io::copy(&mut self.content, &mut encoder)?;
        encoder.finish().map(drop).map_err(Into::into)
    }
}

/// A file whose header has been read.
pub(super) struct OpenFile {
    pub(super) header: Header,
    path: PathBuf,
    content: FrameDecoder<BufReader<Box<dyn Read + Send>>>,
}

impl OpenFile {
    pub(super) fn open(archive: &Archive, name: &Name) -> Result<Self, ArchiveError> {
        let path = archive.directory.join(name.to_string());
        let file = archive.shelf.open(&name.to_string());
        let file = file.map_err(|error| {
            out_of_reach(&path, &error).unwrap_or_else(|| damaged(&path, error))
        })?;
        let (mut content, mut line) = (FrameDecoder::new(BufReader::new(file)), Vec::new());
        let read = (&mut content).take(MAX_HEADER_BYTES).read_until(b'\n', &mut line);
        read.map_err(|error| unreadable(&path, &error))?;
        let header: Header = serde_json::from_slice(&line)
            .map_err(|_no_json| damaged(&path, "it is cut off, or no file of an archive"))?;
        if header.format != FORMAT {
            return Err(ArchiveError::Newer { file: path, format: header.format });
        }
        if header.name != name.to_string() {
            return Err(damaged(&path, format_args!("it has the content of {:?}", header.name)));
        }
        Ok(Self { header, path, content })
    }

    /// Appends the next so many bytes of the content.
    pub(super) fn read_into(&mut self, to: &mut Vec<u8>, bytes: u64) -> Result<(), ArchiveError> {
        let read = (&mut self.content).take(bytes).read_to_end(to);
        let read = read.map_err(|error| unreadable(&self.path, &error))?;
        if read as u64 == bytes { Ok(()) } else { Err(self.damaged(CUT)) }
    }

    pub(super) fn read(&mut self) -> Result<Vec<u8>, ArchiveError> {
        let mut bytes = Vec::new();
        self.read_into(&mut bytes, self.header.bytes).map(|()| bytes)
    }

    pub(super) fn damaged(&self, what: impl ToString) -> ArchiveError {
        damaged(&self.path, what)
    }
}

const CUT: &str = "it is cut off";

#[allow(clippy::needless_pass_by_value, reason = "most callers have an error")]
fn damaged(file: &Path, what: impl ToString) -> ArchiveError {
    ArchiveError::Damaged { file: file.to_owned(), what: what.to_string() }
}

fn unreadable(file: &Path, error: &io::Error) -> ArchiveError {
    if error.kind() == io::ErrorKind::UnexpectedEof {
        return damaged(file, CUT);
    }
    out_of_reach(file, error)
        .unwrap_or_else(|| damaged(file, format_args!("it is damaged ({error})")))
}

fn out_of_reach(file: &Path, error: &io::Error) -> Option<ArchiveError> {
    (error.kind() == io::ErrorKind::NotConnected)
        .then(|| ArchiveError::OutOfReach { file: file.to_owned(), why: error.to_string() })
}
