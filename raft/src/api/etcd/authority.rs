//! Repairs a header of the Go client of etcd 3.4, and so of etcdctl.
//!
//! For maintenance and to log in, it sends a whole URL as `:authority`. That is invalid, and our
//! library for HTTP/2 resets such calls. So `://` is replaced before the library reads it. The new text
//! is as long, also in Huffman code, which keeps the compression tables of both sides equal (RFC 7541).
//! Nothing is done for a connection whose first call is valid.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::{Buf, BytesMut};
use tokio::io::{AsyncRead, ReadBuf};

const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
const FRAME_HEAD_BYTES: usize = 9;
/// The library refuses larger frames.
const MAX_FRAME_BYTES: usize = 16 << 10;
const HEADERS: u8 = 1;
/// Number of `:authority` in the static table.
const AUTHORITY: usize = 1;

/// Huffman codes of `http` and `https`, each with its number of bits.
const SCHEMES: [(u64, u32); 2] = [(0x27_4a6b, 22), (0x4e9_4d68, 27)];
/// Huffman codes of `://` and `x--`.
const SEPARATORS: [u64; 2] = [0x5_c618, 0x7_9596];
const SEPARATOR_BITS: u32 = 19;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    Preface,
    FirstCall,
    Repairing,
    Off,
}

/// The bytes of a client, repaired.
#[derive(Debug)]
pub(super) struct Repaired<R> {
    inner: R,
    stage: Stage,
    buffer: BytesMut,
    /// This many of the next bytes need no further look.
    checked: usize,
}

impl<R> Repaired<R> {
    pub(super) fn new(inner: R) -> Self {
        Self { inner, stage: Stage::Preface, buffer: BytesMut::new(), checked: 0 }
    }

    /// Looks at the next frame. Returns its length, or `None` if it needs more bytes.
    fn check(&mut self) -> Option<usize> {
        if self.stage == Stage::Preface {
            if PREFACE.iter().zip(&self.buffer).any(|(wanted, got)| wanted != got) {
                return Some(self.turn_off());
            }
            self.buffer.get(..PREFACE.len())?;
            self.stage = Stage::FirstCall;
            return Some(PREFACE.len());
        }
        let &[high, middle, low, kind, flags, ..] =
            self.buffer.first_chunk::<FRAME_HEAD_BYTES>()?;
        let payload_bytes = u32::from_be_bytes([0, high, middle, low]) as usize;
        let bytes = FRAME_HEAD_BYTES + payload_bytes;
        if kind != HEADERS || payload_bytes > MAX_FRAME_BYTES {
            return Some(bytes);
        }
        // Go sends neither padding nor priority.
        let is_plain = flags & 0x28 == 0;
        let block = self.buffer.get_mut(FRAME_HEAD_BYTES..bytes)?;
        if is_plain && repair(block).is_some() {
            self.stage = Stage::Repairing;
        }
        Some(if self.stage == Stage::Repairing { bytes } else { self.turn_off() })
    }

    fn turn_off(&mut self) -> usize {
        self.stage = Stage::Off;
        self.buffer.len()
    }
}

impl<R: AsyncRead + Unpin> AsyncRead for Repaired<R> {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        out: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        loop {
            if this.stage == Stage::Off && this.buffer.is_empty() {
                return Pin::new(&mut this.inner).poll_read(context, out);
            }
            if this.checked == 0 {
                this.checked = this.check().unwrap_or_default();
            }
            if this.checked > 0 && !this.buffer.is_empty() {
                let bytes = this.checked.min(this.buffer.len()).min(out.remaining());
                out.put_slice(&this.buffer[..bytes]);
                this.buffer.advance(bytes);
                this.checked -= bytes;
                return Poll::Ready(Ok(()));
            }
            let mut piece = [0; 4096];
            let mut piece = ReadBuf::new(&mut piece);
            ready!(Pin::new(&mut this.inner).poll_read(context, &mut piece))?;
            this.buffer.extend_from_slice(piece.filled());
            if piece.filled().is_empty() {
                this.checked = this.turn_off();
            }
        }
    }
}

/// Finds `:authority` among the fields of a call. Returns `None` if there is nothing to repair.
fn repair(block: &mut [u8]) -> Option<()> {
    let mut at = 0;
    loop {
        let (prefix_bits, has_value) = match *block.get(at)? {
            0x80.. => (7, false),
            0x40.. => (6, true),
            0x20.. => (5, false),
            _ => (4, true),
        };
        let name = integer(block, &mut at, prefix_bits)?;
        for _ in 0..u8::from(has_value) + u8::from(has_value && name == 0) {
            let is_huffman = *block.get(at)? >= 0x80;
            let bytes = integer(block, &mut at, 7)?;
            let text = block.get_mut(at..at + bytes)?;
            if name == AUTHORITY {
                return replace_separator(text, is_huffman);
            }
            at += bytes;
        }
    }
}

/// RFC 7541 §5.1. Larger numbers than a frame can need are not read.
fn integer(block: &[u8], at: &mut usize, prefix_bits: u32) -> Option<usize> {
    let mut next = || {
        *at += 1;
        block.get(*at - 1).copied().map(usize::from)
    };
    let most = (1 << prefix_bits) - 1;
    let mut number = next()? & most;
    if number < most {
        return Some(number);
    }
    for shift in [0, 7, 14] {
        let byte = next()?;
        number += (byte & 0x7f) << shift;
        if byte < 0x80 {
            return Some(number);
        }
    }
    None
}

fn replace_separator(text: &mut [u8], is_huffman: bool) -> Option<()> {
    if !is_huffman {
        let at = text.windows(3).position(|three| three == b"://")?;
        text[at..at + 3].copy_from_slice(b"x--");
        return Some(());
    }
    let start = text.first_chunk_mut()?;
    let bits = u64::from_be_bytes(*start);
    SCHEMES.into_iter().find_map(|(scheme, scheme_bits)| {
        let (shift, [old, new]) = (u64::BITS - scheme_bits - SEPARATOR_BITS, SEPARATORS);
        (bits >> shift == scheme << SEPARATOR_BITS | old)
            .then(|| *start = (bits ^ (old ^ new) << shift).to_be_bytes())
    })
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use tokio::io::AsyncReadExt;

    use super::*;

    /// A connection with settings, and two calls with this authority.
    fn connection(authority: &[u8]) -> Vec<u8> {
        let block = [b"\x83\x86\x44\x02/a\x41", authority, b"\x40\x01a\x01b"].concat();
        let head = [0, 0, u8::try_from(block.len()).unwrap(), HEADERS, 4, 0, 0, 0, 1];
        let data = b"\0\0\x08\0\x01\0\0\0\x01\x41\x06a://bc";
        [PREFACE, b"\0\0\0\x04\0\0\0\0\0", &head, &block, data, &head, &block].concat()
    }

    fn read(bytes: &[u8], cut: usize) -> Vec<u8> {
        let (first, rest) = bytes.split_at(cut.min(bytes.len()));
        let (mut repaired, mut all) = (Repaired::new(AsyncReadExt::chain(first, rest)), Vec::new());
        futures_util::FutureExt::now_or_never(repaired.read_to_end(&mut all)).unwrap().unwrap();
        all
    }

    #[test]
    fn url_as_authority_becomes_a_host_name_wherever_the_bytes_are_cut() {
        // The second pair begins with `https://www.example.com` of RFC 7541, C.4.
        let cases: [(&[u8], &[u8]); 3] = [
            (b"\x0ahttp://a:1", b"\x0ahttpx--a:1"),
            (b"\x88\x9d\x29\xad\x17\x18\x63\xc7\x8f", b"\x88\x9d\x29\xad\x1e\x56\x5b\xc7\x8f"),
            (b"\x03a:1", b"\x03a:1"),
        ];
        for (sent, expected) in cases {
            for cut in 0..connection(sent).len() {
                assert_eq!(read(&connection(sent), cut), connection(expected), "cut at {cut}");
            }
        }
    }

    proptest! {
        #[test]
        fn any_bytes_keep_their_length(block in prop::collection::vec(any::<u8>(), 0..40), cut in 0_usize..80) {
            let sent = connection(&block);
            prop_assert_eq!(read(&sent, cut).len(), sent.len());
            prop_assert_eq!(read(&block, cut), block);
        }
    }
}
