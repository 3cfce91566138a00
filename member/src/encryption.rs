//! Keys that encrypt the gossip. They are derived from the cluster keys.

use std::fmt;

use chacha20poly1305::aead::{Aead, KeyInit, Payload};
use chacha20poly1305::{XChaCha20Poly1305, XNonce};
use protocol::keys::{ClusterKeys, MAX_KEYS};

/// Length of a nonce. Nonces are random: with 192 bits, they do not repeat.
pub const NONCE_BYTES: usize = 24;
/// Length of the authentication tag.
pub const TAG_BYTES: usize = 16;

/// Identifies a key in datagrams without revealing it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KeyId(pub [u8; 4]);

/// A shared key.
#[derive(Clone)]
pub struct Key {
    id: KeyId,
    cipher: XChaCha20Poly1305,
}

impl fmt::Debug for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Key({:02x?})", self.id.0)
    }
}

impl Key {
    /// Creates a key from its bytes.
    pub fn new(bytes: &[u8; 32]) -> Self {
        let cipher = XChaCha20Poly1305::new(bytes.into());
        // The tag of an empty text reveals nothing about the key. No datagram has
        // this nonce of zeros, because the nonces of datagrams are random.
        let naming = Payload { msg: b"", aad: b"outrigger gossip key id" };
        let tag =
            cipher.encrypt(&XNonce::default(), naming).expect("an empty text is not too long");
        Self { id: KeyId([tag[0], tag[1], tag[2], tag[3]]), cipher }
    }
}

/// The keys in use: the first encrypts, all decrypt.
///
/// To rotate a key: add the new one at the end on all nodes, then move it to the front on all
/// nodes, then remove the old one.
#[derive(Clone, Debug, Default)]
pub struct KeyRing {
    keys: Vec<Key>,
}

impl KeyRing {
    /// Uses at most [`MAX_KEYS`] keys. Without a key, gossip is not encrypted.
    pub fn new(keys: impl IntoIterator<Item = Key>) -> Self {
        Self { keys: keys.into_iter().take(MAX_KEYS).collect() }
    }

    /// Derives the keys of a cluster.
    pub fn of_cluster(keys: &ClusterKeys) -> Self {
        Self::new(keys.iter().map(|key| Key::new(&key.derive("gossip"))))
    }

    /// Returns true if gossip is not encrypted.
    pub fn is_empty(&self) -> bool {
        self.keys.is_empty()
    }

    /// Returns the id of the key that encrypts.
    pub(crate) fn sealing_id(&self) -> Option<KeyId> {
        self.keys.first().map(|key| key.id)
    }

    /// Encrypts with the first key. Returns None if there is no key.
    pub fn seal(&self, nonce: &[u8; NONCE_BYTES], header: &[u8], text: &[u8]) -> Option<Vec<u8>> {
        let key = self.keys.first()?;
        let sealed = key.cipher.encrypt(nonce.into(), Payload { msg: text, aad: header });
        Some(sealed.expect("a datagram is far below the cipher's limit"))
    }

    /// Decrypts with the key of this id. Returns None if the key is missing or the data was
    /// changed.
    pub fn open(
        &self,
        id: KeyId,
        nonce: &[u8; NONCE_BYTES],
        header: &[u8],
        sealed: &[u8],
    ) -> Option<Vec<u8>> {
        let payload = || Payload { msg: sealed, aad: header };
        let mut candidates = self.keys.iter().filter(|key| key.id == id);
        candidates.find_map(|key| key.cipher.decrypt(nonce.into(), payload()).ok())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn first_key_encrypts_and_all_keys_decrypt() {
        let (old, new) = (Key::new(&[1; 32]), Key::new(&[2; 32]));
        let nonce = [9; NONCE_BYTES];
        let rotating = KeyRing::new([new.clone(), old.clone()]);
        let behind = KeyRing::new([old]);
        let sealed = behind.seal(&nonce, b"h", b"text").unwrap();
        let id = behind.sealing_id().unwrap();
        assert_eq!(rotating.open(id, &nonce, b"h", &sealed).unwrap(), b"text");
        assert_eq!(rotating.open(id, &nonce, b"x", &sealed), None);
        assert_eq!(KeyRing::new([new]).open(id, &nonce, b"h", &sealed), None);
    }
}
