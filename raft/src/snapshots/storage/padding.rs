//! The end of a file from `etcdctl snapshot save`, which accepts only 512·n + 32 bytes.
//!
//! After the snapshot come zeros, its length (8 bytes, little-endian), [`MAGIC`], and the SHA-256 of
//! all that. A reader needs no SHA-256, because each frame has a checksum.

use std::io;

use crate::wal::DiskFile;

const MAGIC: [u8; 8] = *b"OUTRPADS";
const BLOCK_BYTES: u64 = 512;
const DIGEST_BYTES: u64 = 32;
const FOOTER_BYTES: u64 = 16;

/// Returns what stands between a snapshot of this length and the SHA-256.
pub fn padding(bytes: u64) -> Vec<u8> {
    let zeros = (bytes + FOOTER_BYTES).next_multiple_of(BLOCK_BYTES) - FOOTER_BYTES;
    (bytes..zeros).map(|_| 0).chain(bytes.to_le_bytes()).chain(MAGIC).collect()
}

/// Returns the length of the snapshot in a file.
pub(super) fn unpadded_bytes(file: &dyn DiskFile) -> io::Result<u64> {
    let bytes = file.size_bytes()?;
    if bytes < BLOCK_BYTES || bytes % BLOCK_BYTES != DIGEST_BYTES {
        return Ok(bytes);
    }
    let (mut footer, at) = ([[0; 8]; 2], bytes - DIGEST_BYTES - FOOTER_BYTES);
    file.read_at(footer.as_flattened_mut(), at)?;
    Ok(if footer[1] == MAGIC { u64::from_le_bytes(footer[0]).min(at) } else { bytes })
}
