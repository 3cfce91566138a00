//! How far a store is, and the proof that it lacks no batch.
//!
//! fjall takes some damage of a journal for its end, and continues with the next journal. It also
//! has no checksum for the order of batches. So each batch writes a *link* with its number, and
//! removes the link of the batch before. The first batch also writes link 0, which stays. If a
//! batch is lost or out of order, other links remain than link 0 and the last one.

use bytes::Buf;

use crate::machine::LogId;

/// Format of a new store. Format 2 has no links. In format 1, values have no index either.
pub(super) const FORMAT: u8 = 3;
/// A store has it from its first file of [pages](super::pages) on.
pub(super) const FORMAT_WITH_PAGES: u8 = 4;
/// The newest format. A store has it from the first value on that it keeps [apart](super::apart).
pub(super) const FORMAT_WITH_STUBS: u8 = 5;
/// Key of the position, and prefix of the links.
pub(super) const POSITION_KEY: [u8; 1] = [0];

#[derive(Clone, Copy, Debug)]
pub(super) struct Position {
    pub(super) applied: LogId,
    pub(super) format: u8,
    /// Number of batches that have written a link.
    pub(super) batches: u64,
}

impl Position {
    pub(super) const EMPTY: Position =
        Position { applied: LogId { term: 0, index: 0 }, format: FORMAT, batches: 0 };

    /// Returns the position after one more batch.
    pub(super) fn next(self, applied: LogId) -> Position {
        Position { applied, format: self.format.max(FORMAT), batches: self.batches + 1 }
    }

    /// Keys of the links that an intact store has, in ascending order.
    pub(super) fn links(self) -> Vec<Vec<u8>> {
        let link = |batch: u64| [&POSITION_KEY[..], &batch.to_be_bytes()].concat();
        match self.batches {
            0 => Vec::new(),
            last => vec![link(0), link(last)],
        }
    }

    pub(super) fn encode(self) -> Vec<u8> {
        let Position { applied: LogId { term, index }, format, batches } = self;
        [&term.to_le_bytes()[..], &index.to_le_bytes(), &[format], &batches.to_le_bytes()].concat()
    }

    pub(super) fn decode(mut bytes: &[u8]) -> Option<Position> {
        let (term, index) = (bytes.try_get_u64_le().ok()?, bytes.try_get_u64_le().ok()?);
        let format = bytes.try_get_u8().unwrap_or(1);
        let batches = if (FORMAT..=FORMAT_WITH_STUBS).contains(&format) {
            bytes.try_get_u64_le().ok()?
        } else {
            0
        };
        Some(Position { applied: LogId { term, index }, format, batches })
    }
}
