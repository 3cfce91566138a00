//! Joins the pieces of a long order, and keeps a long answer until `raft` has fetched it.

use bytes::Bytes;
use protocol::internal::orders::{Order, Piece};

use crate::server::host::orders::OrderError;

/// More than the writes of any entry: a command, its timers and its migrations each have a limit (1 GiB).
const MAX_ORDER_BYTES: usize = 1 << 30;

/// Of one connection. Only a repetition is a long order, and only a run has a long answer, and
/// `raft` sends one of each at a time.
#[derive(Debug, Default)]
pub(super) struct Pieces {
    order: Vec<u8>,
    answer: Bytes,
}

/// What a piece from `raft` leads to.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Next {
    Obey(Order),
    Reply(Piece),
}

impl Pieces {
    pub(super) fn take(&mut self, piece: Piece) -> Result<Next, OrderError> {
        let Piece { offset, bytes, has_more, .. } = piece;
        if bytes.is_empty() {
            let next = Piece::of(&self.answer, offset, 0);
            if !next.has_more {
                self.answer = Bytes::new();
            }
            return Ok(Next::Reply(next));
        }
        let whole = if offset == 0 && !has_more {
            bytes
        } else {
            let mut order = std::mem::take(&mut self.order);
            order.truncate(if offset == 0 { 0 } else { usize::MAX });
            if order.len() as u64 != offset || order.len() + bytes.len() > MAX_ORDER_BYTES {
                return Err(OrderError::Invalid);
            }
            order.extend_from_slice(&bytes);
            if has_more {
                self.order = order;
                return Ok(Next::Reply(Piece::default()));
            }
            order.into()
        };
        Order::from_bytes(whole).map(Next::Obey).ok_or(OrderError::Invalid)
    }

    /// Returns the first piece of an answer.
    pub(super) fn begin_answer(&mut self, answer: Bytes) -> Piece {
        let first = Piece::of(&answer, 0, 0);
        if first.has_more {
            self.answer = answer;
        }
        first
    }
}

#[cfg(test)]
mod tests {
    use protocol::internal::orders::{Batch, PIECE_BYTES};

    use super::*;

    #[test]
    fn short_order_passes_between_the_pieces_of_a_long_one() {
        let long = Order::Run(Batch { entries: vec![7; PIECE_BYTES].into(), ..Batch::default() });
        let (bytes, mut pieces) = (long.clone().into_bytes(), Pieces::default());
        let [first, second] = [0, PIECE_BYTES as u64].map(|offset| Piece::of(&bytes, offset, 1));
        assert!(matches!(pieces.take(second.clone()), Err(OrderError::Invalid)));
        assert_eq!(pieces.take(first).unwrap(), Next::Reply(Piece::default()));
        let short = Piece::of(&Order::Level(3).into_bytes(), 0, 1);
        assert_eq!(pieces.take(short).unwrap(), Next::Obey(Order::Level(3)));
        assert_eq!(pieces.take(second).unwrap(), Next::Obey(long));
    }

    #[test]
    fn long_answer_is_kept_until_its_last_piece() {
        let mut pieces = Pieces::default();
        let first = pieces.begin_answer(vec![7; PIECE_BYTES + 1].into());
        assert!(!pieces.begin_answer("short".into()).has_more);
        let rest = pieces.take(Piece { offset: first.end(), ..Piece::default() }).unwrap();
        assert!(matches!(rest, Next::Reply(it) if it.bytes[..] == [7] && !it.has_more));
        assert!(pieces.answer.is_empty());
    }
}
