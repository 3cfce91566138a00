//! An encrypted file: STREAM (Hoang, Reyhanitabar, Rogaway and Vizár, 2015) over ChaCha20-Poly1305.
//!
//! | bytes | content |
//! |---|---|
//! | 8 | `OUTRSEAL` |
//! | 1 | the format: 1 |
//! | 8 | the id of the key |
//! | 32 | a random salt |
//! | 2 + … | the length of the file's name, big-endian, and the name |
//! | … | chunks of 64 KiB, each with a tag of 16 bytes. The last one is shorter, and can be empty |
//!
//! The key of a file is HKDF-SHA256 of the archive's key, with that salt, and with the whole head as its info. The nonce of a
//! chunk is its number in 11 bytes, big-endian, and then 1 for the last chunk, or else 0.

use std::fs::File;
use std::io::{self, Cursor, Read};
use std::path::Path;

use protocol::hex::to_hex;
use ring::aead::{Aad, CHACHA20_POLY1305, LessSafeKey, Nonce, UnboundKey};
use ring::hkdf::{HKDF_SHA256, Salt};

use crate::error::Error;
use crate::keys::{Key, Keys, random};

const MAGIC: &[u8; 8] = b"OUTRSEAL";
const FORMAT: u8 = 1;
pub(crate) const FIXED_BYTES: usize = 51;
const CHUNK_BYTES: usize = 64 << 10;
const TAG_BYTES: usize = 16;

/// Encrypts or decrypts what it reads.
struct Chunks<R> {
    source: R,
    key: LessSafeKey,
    seals: bool,
    /// Of the next chunk. `None` after the last one.
    number: Option<u64>,
    ready: Cursor<Vec<u8>>,
}

impl<R: Read> Chunks<R> {
    fn new(source: R, key: &Key, head: &[u8], seals: bool) -> Self {
        let (secret, info) = (Salt::new(HKDF_SHA256, &head[17..49]).extract(&key.0), [head]);
        let key =
            UnboundKey::from(secret.expand(&info, &CHACHA20_POLY1305).expect("a key is short"));
        Self {
            source,
            key: LessSafeKey::new(key),
            seals,
            number: Some(0),
            ready: Cursor::default(),
        }
    }

    fn next(&mut self, number: u64) -> io::Result<()> {
        let (full, mut chunk) = (
            CHUNK_BYTES + if self.seals { 0 } else { TAG_BYTES },
            Vec::with_capacity(CHUNK_BYTES + TAG_BYTES),
        );
        let is_last = (&mut self.source).take(full as u64).read_to_end(&mut chunk)? < full;
        let mut nonce = [0; 12];
        nonce[3..11].copy_from_slice(&number.to_be_bytes());
        nonce[11] = is_last.into();
        let nonce = Nonce::assume_unique_for_key(nonce);
        if self.seals {
            self.key
                .seal_in_place_append_tag(nonce, Aad::empty(), &mut chunk)
                .expect("a chunk is short");
        } else {
            let plain = self
                .key
                .open_in_place(nonce, Aad::empty(), &mut chunk)
                .map_err(|_tag| Error::Changed)?
                .len();
            chunk.truncate(plain);
        }
        (self.ready, self.number) = (Cursor::new(chunk), (!is_last).then_some(number + 1));
        Ok(())
    }
}

impl<R: Read> Read for Chunks<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if let Some(number) =
            self.number.filter(|_| self.ready.position() == self.ready.get_ref().len() as u64)
        {
            self.next(number)?;
        }
        self.ready.read(buffer)
    }
}

/// Returns the file as it is stored under this name.
pub(crate) fn seal<'a>(
    plain: impl Read + 'a,
    name: &str,
    keys: &Keys,
) -> Result<Box<dyn Read + 'a>, Error> {
    let Some(key) = keys.0.first().ok_or(Error::NoKey)? else { return Ok(Box::new(plain)) };
    let length = u16::try_from(name.len()).map_err(|_long| Error::Address)?.to_be_bytes();
    let head = [&MAGIC[..], &[FORMAT], &key.id(), &random()?, &length, name.as_bytes()].concat();
    let chunks = Chunks::new(plain, key, &head, true);
    Ok(Box::new(Cursor::new(head).chain(chunks)))
}

/// Puts that key first with which the file of this head was written.
pub(crate) fn prefer_key_of(head: &[u8], keys: &mut Keys) {
    let id = head.get(9..17).filter(|_| head.starts_with(MAGIC));
    keys.0.sort_by_key(|key| key.as_ref().map(Key::id).as_ref().map(|id| &id[..]) != id);
}

/// Returns whether this is an encrypted file. It reads from no pipe, whose next reader would miss those bytes.
pub fn is_sealed(file: &Path) -> bool {
    let mut head = [0; MAGIC.len()];
    file.is_file()
        && File::open(file).and_then(|mut file| file.read_exact(&mut head)).is_ok()
        && head == *MAGIC
}

/// Returns the content of the file with this name. Each byte is checked before it is read. `keys` is called only if needed, and a
/// plain file needs none if it `is_trusted`.
///
/// # Errors
/// The keys do not fit, or the head of the file is bad.
pub fn unseal(
    mut stored: impl Read + Send + 'static,
    (name, is_trusted): (&str, bool),
    keys: impl FnOnce() -> Result<Keys, Error>,
) -> Result<Box<dyn Read + Send>, Error> {
    let mut head = Vec::new();
    (&mut stored).take(FIXED_BYTES as u64).read_to_end(&mut head)?;
    if !head.starts_with(MAGIC) {
        let is_allowed = is_trusted || keys().map(|it| it.0.is_empty() || it.0.contains(&None))?;
        return match () {
            () if is_allowed => Ok(Box::new(Cursor::new(head).chain(stored))),
            () if MAGIC.starts_with(&head) => Err(Error::Changed),
            () => Err(Error::Plain),
        };
    }
    let &[.., high, low] = head.first_chunk::<FIXED_BYTES>().ok_or(Error::Changed)?;
    (head[8] == FORMAT).then_some(()).ok_or(Error::Newer)?;
    (&mut stored).take(u16::from_be_bytes([high, low]).into()).read_to_end(&mut head)?;
    let key = keys()?.0.into_iter().flatten().find(|it| it.id() == head[9..17]);
    let mut chunks = Chunks::new(
        stored,
        &key.ok_or_else(|| Error::OtherKey(to_hex(&head[9..17])))?,
        &head,
        false,
    );
    // Only now is the name known to be true.
    chunks.next(0)?;
    if head[FIXED_BYTES..] != *name.as_bytes() {
        return Err(Error::Swapped(String::from_utf8_lossy(&head[FIXED_BYTES..]).into_owned()));
    }
    Ok(Box::new(chunks))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn keys(bytes: &[u8]) -> Keys {
        Keys(bytes.iter().map(|it| Some(Key([*it; 32]))).collect())
    }

    fn sealed(plain: &[u8]) -> Vec<u8> {
        let mut bytes = Vec::new();
        seal(plain, "a", &keys(&[1])).unwrap().read_to_end(&mut bytes).unwrap();
        bytes
    }

    fn opened(stored: &[u8], name: &str, with: &[u8]) -> io::Result<Vec<u8>> {
        let mut bytes = Vec::new();
        unseal(Cursor::new(stored.to_vec()), (name, false), || Ok(keys(with)))?
            .read_to_end(&mut bytes)
            .map(|_| bytes)
    }

    #[test]
    fn file_comes_back_whole_or_not_at_all() {
        for size in [0, 1, CHUNK_BYTES - 1, CHUNK_BYTES, 2 * CHUNK_BYTES + 5] {
            let plain = vec![7; size];
            let stored = sealed(&plain);
            assert_eq!(opened(&stored, "a", &[2, 1]).unwrap(), plain);
            let chunk_ends =
                (1..3).map(|count| FIXED_BYTES + 1 + count * (CHUNK_BYTES + TAG_BYTES));
            for at in
                (0..70).chain(chunk_ends).chain([stored.len() - 1]).filter(|at| *at < stored.len())
            {
                let mut changed = stored.clone();
                changed[at] ^= 1;
                assert!(
                    opened(&changed, "a", &[1]).is_err()
                        && opened(&stored[..at], "a", &[1]).is_err(),
                    "{size} {at}"
                );
            }
            assert!(opened(&[&stored[..], b"x"].concat(), "a", &[1]).is_err());
        }
    }

    #[test]
    fn each_refusal_names_its_cause() {
        let why = |stored: &[u8], name, with| opened(stored, name, with).unwrap_err().to_string();
        assert_eq!(why(&sealed(b"x"), "b", &[1]), "it has the content of \"a\"");
        assert!(why(&sealed(b"x"), "a", &[2]).contains(&to_hex(&Key([1; 32]).id())));
        assert!(why(b"plain", "a", &[1]).starts_with("it is not encrypted"));
    }

    /// Another implementation has made these bytes from the description above. Never change them.
    #[test]
    fn file_of_format_1_stays_readable() {
        let digits = "4f5554525345414c010c8cba6d3204b926000102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d1e1f00\
                      01611352bc00b39bdff48be121656cdbc519512015e4";
        let bytes: Vec<_> = (0..digits.len())
            .step_by(2)
            .map(|at| u8::from_str_radix(&digits[at..at + 2], 16).unwrap())
            .collect();
        assert_eq!(opened(&bytes, "a", &[1]).unwrap(), b"rows");
    }
}
