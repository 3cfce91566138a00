//! Format of a datagram: header, checksum or encryption, and body.
//!
//! | offset | bytes | content |
//! |---|---|---|
//! | 0 | 2 | `OG` |
//! | 2 | 1 | version, 1 |
//! | 3 | 1 | flags: bit 0 = encrypted; the others are zero |
//! | 4 | 4 | id of the key; zero without encryption |
//! | 8 | 16 | cluster id, big-endian; zero = none yet |
//! | 24 | 4 | not encrypted: CRC32C of bytes 0 to 23 and of the body, big-endian |
//! | 28 | … | not encrypted: the body |
//! | 24 | 24 | encrypted: nonce |
//! | 48 | … | encrypted: the body under XChaCha20-Poly1305 and its tag of 16 bytes; bytes 0 to 23 are associated data |
//!
//! The first 3 bytes and the cluster id are the same in every version. So a new node notices an
//! existing cluster even if it cannot read the cluster's datagrams.
//!
//! Datagrams have at most [`MAX_DATAGRAM_BYTES`]. That fits into an Ethernet frame, also through a
//! tunnel.
//!
//! A member with keys accepts only encrypted datagrams. A member without keys accepts only
//! unencrypted ones. Replayed datagrams are harmless: old news never replaces newer news about a
//! member, and an answer counts only for an open request.

use crate::encryption::{KeyId, KeyRing, NONCE_BYTES, TAG_BYTES};

/// Longest datagram, in bytes.
pub const MAX_DATAGRAM_BYTES: usize = 1_400;
/// Overhead of an unencrypted datagram, in bytes.
pub(crate) const PLAIN_OVERHEAD_BYTES: usize = HEADER_BYTES + CHECKSUM_BYTES;
/// Overhead of an encrypted datagram, in bytes.
pub(crate) const SEALED_OVERHEAD_BYTES: usize = HEADER_BYTES + NONCE_BYTES + TAG_BYTES;
/// Version of the format.
pub const VERSION: u8 = 1;

const HEADER_BYTES: usize = 24;
const CHECKSUM_BYTES: usize = 4;
const MAGIC: [u8; 2] = *b"OG";
const SEALED: u8 = 1;

/// Why a datagram was dropped before its body was decoded.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, thiserror::Error)]
pub enum DatagramError {
    /// Longer than [`MAX_DATAGRAM_BYTES`].
    #[error("longer than {MAX_DATAGRAM_BYTES} bytes")]
    Oversized,
    /// Not a gossip datagram.
    #[error("not a gossip datagram")]
    NotGossip,
    /// Another version of the format.
    #[error("gossip version {0}; this program supports version {VERSION}")]
    Version(u8),
    /// The datagram was changed on the way.
    #[error("wrong checksum")]
    Checksum,
    /// Not encrypted, but this member has a gossip key.
    #[error("not encrypted; this member accepts only encrypted gossip")]
    Plain,
    /// This member does not have the key, or the datagram was changed on the way.
    #[error(
        "encrypted with another cluster key, or damaged. Nodes of one cluster need the same \
         cluster.key; a node of another cluster must join with an empty directory and a token"
    )]
    Key,
    /// The sender belongs to another cluster.
    #[error("from another cluster, {0:032x}")]
    ForeignCluster(u128),
}

/// Encodes and decodes the datagrams of one member.
#[derive(Clone, Debug)]
pub struct Codec {
    /// Cluster id of this member, if any.
    pub cluster: Option<u128>,
    /// Keys of this member.
    pub keys: KeyRing,
}

impl Codec {
    /// Creates the codec of a member.
    pub fn new(cluster: Option<u128>, keys: KeyRing) -> Self {
        Self { cluster, keys }
    }

    /// Returns the longest possible body, in bytes.
    pub fn max_body_bytes(&self) -> usize {
        let overhead =
            if self.keys.is_empty() { PLAIN_OVERHEAD_BYTES } else { SEALED_OVERHEAD_BYTES };
        MAX_DATAGRAM_BYTES - overhead
    }

    /// Returns true if members of the cluster `theirs` can be in the view of this member. A member
    /// without a cluster is compatible with all clusters.
    pub(crate) fn is_compatible(&self, theirs: Option<u128>) -> bool {
        self.cluster.is_none() || theirs.is_none() || self.cluster == theirs
    }

    /// Encodes a body of at most [`Codec::max_body_bytes`]. The nonce must be random; without a
    /// key, it is not used.
    pub fn encode(&self, body: &[u8], nonce: &[u8; NONCE_BYTES]) -> Vec<u8> {
        let header = self.header();
        match self.keys.seal(nonce, &header, body) {
            Some(sealed) => [&header[..], nonce, &sealed].concat(),
            None => [&header[..], &checksum(&header, body), body].concat(),
        }
    }

    fn header(&self) -> [u8; HEADER_BYTES] {
        let mut header = [0; HEADER_BYTES];
        header[..2].copy_from_slice(&MAGIC);
        header[2] = VERSION;
        if let Some(KeyId(id)) = self.keys.sealing_id() {
            header[3] = SEALED;
            header[4..8].copy_from_slice(&id);
        }
        header[8..].copy_from_slice(&self.cluster.unwrap_or(0).to_be_bytes());
        header
    }

    /// Checks a datagram and returns its body, decrypted.
    ///
    /// # Errors
    /// See [`DatagramError`].
    pub fn decode(&self, datagram: &[u8]) -> Result<Vec<u8>, DatagramError> {
        if datagram.len() > MAX_DATAGRAM_BYTES {
            return Err(DatagramError::Oversized);
        }
        let (header, rest) =
            datagram.split_first_chunk::<HEADER_BYTES>().ok_or(DatagramError::NotGossip)?;
        if header[..2] != MAGIC {
            return Err(DatagramError::NotGossip);
        }
        if header[2] != VERSION {
            return Err(DatagramError::Version(header[2]));
        }
        let body = match header[3] {
            0 => self.decode_plain(header, rest)?,
            SEALED => self.decode_sealed(header, rest)?,
            _ => return Err(DatagramError::NotGossip),
        };
        self.check_cluster(header)?;
        Ok(body)
    }

    fn decode_plain(
        &self,
        header: &[u8; HEADER_BYTES],
        rest: &[u8],
    ) -> Result<Vec<u8>, DatagramError> {
        let (claimed, body) =
            rest.split_first_chunk::<CHECKSUM_BYTES>().ok_or(DatagramError::NotGossip)?;
        if *claimed != checksum(header, body) {
            return Err(DatagramError::Checksum);
        }
        if self.keys.is_empty() { Ok(body.to_vec()) } else { Err(DatagramError::Plain) }
    }

    fn decode_sealed(
        &self,
        header: &[u8; HEADER_BYTES],
        rest: &[u8],
    ) -> Result<Vec<u8>, DatagramError> {
        let (nonce, sealed) =
            rest.split_first_chunk::<NONCE_BYTES>().ok_or(DatagramError::NotGossip)?;
        let id = KeyId([header[4], header[5], header[6], header[7]]);
        self.keys.open(id, nonce, header, sealed).ok_or(DatagramError::Key)
    }

    fn check_cluster(&self, header: &[u8; HEADER_BYTES]) -> Result<(), DatagramError> {
        let theirs = cluster_of(header);
        match theirs {
            Some(id) if !self.is_compatible(theirs) => Err(DatagramError::ForeignCluster(id)),
            Some(_) | None => Ok(()),
        }
    }
}

/// Returns the cluster id in the header. Works without the key and in every version.
pub fn cluster_of(datagram: &[u8]) -> Option<u128> {
    let header = datagram.first_chunk::<HEADER_BYTES>()?;
    let cluster = header[8..].iter().fold(0, |id, byte| id << 8 | u128::from(*byte));
    Some(cluster).filter(|id| *id != 0)
}

fn checksum(header: &[u8], body: &[u8]) -> [u8; CHECKSUM_BYTES] {
    crc32c::crc32c_append(crc32c::crc32c(header), body).to_be_bytes()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::encryption::Key;

    fn plain(cluster: Option<u128>) -> Codec {
        Codec::new(cluster, KeyRing::default())
    }

    fn keyed(cluster: Option<u128>, keys: &[u8]) -> Codec {
        Codec::new(cluster, KeyRing::new(keys.iter().map(|byte| Key::new(&[*byte; 32]))))
    }

    #[test]
    fn only_compatible_members_read_datagrams() {
        let (a, b) = (Some(7), Some(8));
        for (writer, reader, expected) in [
            (plain(None), plain(None), Ok(())),
            (plain(a), plain(None), Ok(())),
            (plain(None), plain(a), Ok(())),
            (plain(a), plain(a), Ok(())),
            (plain(a), plain(b), Err(DatagramError::ForeignCluster(7))),
            (keyed(a, &[1]), keyed(a, &[1]), Ok(())),
            (keyed(a, &[1]), keyed(a, &[2, 1]), Ok(())),
            (keyed(a, &[1]), keyed(a, &[2]), Err(DatagramError::Key)),
            (keyed(a, &[1]), keyed(b, &[1]), Err(DatagramError::ForeignCluster(7))),
            (keyed(a, &[1]), plain(a), Err(DatagramError::Key)),
            (plain(a), keyed(a, &[1]), Err(DatagramError::Plain)),
        ] {
            let datagram = writer.encode(b"body", &[3; NONCE_BYTES]);
            let read = reader.decode(&datagram).map(|body| assert_eq!(body, b"body"));
            assert_eq!(read, expected, "{writer:?} to {reader:?}");
        }
    }

    #[test]
    fn largest_body_fits_into_datagram() {
        for codec in [plain(Some(7)), keyed(Some(7), &[1])] {
            let datagram = codec.encode(&vec![1; codec.max_body_bytes()], &[3; NONCE_BYTES]);
            assert_eq!(datagram.len(), MAX_DATAGRAM_BYTES);
            assert!(codec.decode(&datagram).is_ok());
            let longer = codec.encode(&vec![1; codec.max_body_bytes() + 1], &[3; NONCE_BYTES]);
            assert_eq!(codec.decode(&longer), Err(DatagramError::Oversized));
        }
    }

    #[test]
    fn every_flipped_bit_and_every_cut_is_noticed() {
        for codec in [plain(Some(7)), keyed(Some(7), &[1])] {
            let whole = codec.encode(b"some body", &[3; NONCE_BYTES]);
            for bit in 0..whole.len() * 8 {
                let mut damaged = whole.clone();
                damaged[bit / 8] ^= 1 << (bit % 8);
                assert!(codec.decode(&damaged).is_err(), "bit {bit}");
            }
            for length in 0..whole.len() {
                assert!(codec.decode(&whole[..length]).is_err(), "cut at {length}");
            }
        }
    }

    #[test]
    fn datagram_with_other_version_is_rejected() {
        let mut datagram = plain(None).encode(b"", &[0; NONCE_BYTES]);
        datagram[2] = 9;
        assert_eq!(plain(None).decode(&datagram), Err(DatagramError::Version(9)));
    }
}
