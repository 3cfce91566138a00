//! Records the owner of a state machine's data: cluster, node, and highest boot number.
//!
//! The record is durable before calls of that owner are accepted.

use std::fs::{self, File};
use std::io::{self, Read};
use std::path::{Path, PathBuf};

pub use crate::machine::Attachment;
use crate::machine::MachineError;
use crate::os::files::{replace_file, sync_directory};

/// Storage for the [`Attachment`].
pub trait AttachmentStore: Send + 'static {
    /// Returns the stored attachment; `None` in a new directory.
    ///
    /// # Errors
    /// The attachment cannot be read, or is damaged.
    fn load(&self) -> Result<Option<Attachment>, MachineError>;

    /// Replaces the attachment, atomically and durably.
    ///
    /// # Errors
    /// The storage failed.
    fn store(&mut self, attachment: &Attachment) -> Result<(), MachineError>;

    /// Removes the attachment durably. The state then belongs to no node.
    ///
    /// # Errors
    /// The storage failed.
    fn remove(&mut self) -> Result<(), MachineError>;
}

/// Keeps the attachment in memory, for tests and for state machines without storage.
#[derive(Debug, Default)]
pub struct MemoryAttachment(Option<Attachment>);

impl AttachmentStore for MemoryAttachment {
    fn load(&self) -> Result<Option<Attachment>, MachineError> {
        Ok(self.0)
    }

    fn store(&mut self, attachment: &Attachment) -> Result<(), MachineError> {
        self.0 = Some(*attachment);
        Ok(())
    }

    fn remove(&mut self) -> Result<(), MachineError> {
        self.0 = None;
        Ok(())
    }
}

/// Keeps the attachment in the file `attachment`: 44 bytes, numbers little-endian.
///
/// | offset | bytes | field |
/// |---|---|---|
/// | 0 | 8 | `OUTRATT1` |
/// | 8 | 16 | cluster |
/// | 24 | 8 | node |
/// | 32 | 8 | boot |
/// | 40 | 4 | CRC32C of the above |
#[derive(Debug)]
pub struct AttachmentFile {
    directory: PathBuf,
}

pub(crate) const ATTACHMENT_FILE: &str = "attachment";
const MAGIC: &[u8; 8] = b"OUTRATT1";
const FILE_BYTES: usize = 44;
/// Limit for reading the file, also that of a newer version.
const MAX_FILE_BYTES: u64 = 4096;

impl AttachmentFile {
    /// `directory` must exist.
    pub fn new(directory: &Path) -> AttachmentFile {
        AttachmentFile { directory: directory.to_owned() }
    }

    fn path(&self) -> PathBuf {
        self.directory.join(ATTACHMENT_FILE)
    }
}

impl AttachmentStore for AttachmentFile {
    fn load(&self) -> Result<Option<Attachment>, MachineError> {
        let doing = "reading the attachment";
        let mut bytes = Vec::new();
        let read = File::open(self.path())
            .and_then(|file| file.take(MAX_FILE_BYTES).read_to_end(&mut bytes));
        match read {
            Ok(_) if is_newer(&bytes) => Err(MachineError::UnknownFormat(format!(
                "{} has a newer format. Use a newer version",
                self.path().display()
            ))),
            Ok(_) => decode(&bytes).map(Some).ok_or_else(|| MachineError::Damaged {
                doing,
                what: format!("{} is not an attachment", self.path().display()),
            }),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(MachineError::storage(doing)(error)),
        }
    }

    fn store(&mut self, attachment: &Attachment) -> Result<(), MachineError> {
        replace_file(&self.path(), &encode(attachment))
            .map_err(MachineError::storage("writing the attachment"))
    }

    fn remove(&mut self) -> Result<(), MachineError> {
        fs::remove_file(self.path())
            .and_then(|()| sync_directory(&self.directory))
            .map_err(MachineError::storage("removing the attachment"))
    }
}

fn encode(attachment: &Attachment) -> [u8; FILE_BYTES] {
    let mut bytes = [0; FILE_BYTES];
    bytes[..8].copy_from_slice(MAGIC);
    bytes[8..24].copy_from_slice(&attachment.cluster.to_le_bytes());
    bytes[24..32].copy_from_slice(&attachment.node.to_le_bytes());
    bytes[32..40].copy_from_slice(&attachment.boot.to_le_bytes());
    let checksum = crc32c::crc32c(&bytes[..40]);
    bytes[40..].copy_from_slice(&checksum.to_le_bytes());
    bytes
}

/// Whether the file is intact, but has another number after `OUTRATT`.
fn is_newer(bytes: &[u8]) -> bool {
    let Some((fields, checksum)) = bytes.split_last_chunk() else { return false };
    fields.starts_with(&MAGIC[..7])
        && !fields.starts_with(MAGIC)
        && crc32c::crc32c(fields) == u32::from_le_bytes(*checksum)
}

fn decode(bytes: &[u8]) -> Option<Attachment> {
    let (fields, checksum) = bytes.split_last_chunk::<4>()?;
    let rest = fields.strip_prefix(MAGIC)?;
    let (cluster, rest) = rest.split_first_chunk::<16>()?;
    let (node, rest) = rest.split_first_chunk::<8>()?;
    let boot = <[u8; 8]>::try_from(rest).ok()?;
    let attachment = Attachment {
        cluster: u128::from_le_bytes(*cluster),
        node: u64::from_le_bytes(*node),
        boot: u64::from_le_bytes(boot),
    };
    (crc32c::crc32c(fields) == u32::from_le_bytes(*checksum)).then_some(attachment)
}

#[cfg(test)]
mod tests {
    use super::*;

    const ATTACHMENT: Attachment = Attachment { cluster: 1 << 100, node: 7, boot: 9 };

    #[test]
    fn attachment_survives_a_restart() {
        let directory = tempfile::tempdir().unwrap();
        let mut file = AttachmentFile::new(directory.path());
        assert_eq!(file.load().unwrap(), None);
        for boot in [9, 10] {
            file.store(&Attachment { boot, ..ATTACHMENT }).unwrap();
            let next = AttachmentFile::new(directory.path()).load().unwrap();
            assert_eq!(next, Some(Attachment { boot, ..ATTACHMENT }));
        }
        file.remove().unwrap();
        assert_eq!(AttachmentFile::new(directory.path()).load().unwrap(), None);
    }

    #[test]
    fn every_flipped_bit_and_every_cut_is_noticed() {
        let whole = encode(&ATTACHMENT);
        assert_eq!(decode(&whole), Some(ATTACHMENT));
        for bit in 0..whole.len() * 8 {
            let mut damaged = whole;
            damaged[bit / 8] ^= 1 << (bit % 8);
            assert_eq!(decode(&damaged), None, "bit {bit}");
        }
        for length in 0..whole.len() {
            assert_eq!(decode(&whole[..length]), None, "cut at {length}");
        }
    }

    #[test]
    fn damaged_attachment_error_names_the_file() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("attachment");
        fs::write(&path, b"nonsense").unwrap();
        let refusal = || AttachmentFile::new(directory.path()).load().unwrap_err().to_string();
        assert!(refusal().contains("/attachment is not an attachment"), "{}", refusal());
        File::create(&path).unwrap().set_len(1 << 40).unwrap();
        assert!(refusal().contains("/attachment is not an attachment"), "{}", refusal());
    }
}
