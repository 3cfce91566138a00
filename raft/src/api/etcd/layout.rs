//! Sends a long answer while the store reads it. Its *layout* is the encoded answer, with a hole for the
//! pairs of each range. Protobuf allows the fields in any order, so they are last there.

use std::collections::VecDeque;

use bytes::Bytes;
use futures_util::{StreamExt, stream};
use prost::Message;
use prost::encoding::{WireType, encode_key, encode_varint};
use protocol::etcd::messages::{KeyValue, RangeResponse, TxnResponse};
use protocol::etcd::{Json, inquiry};
use tonic::Status;

use super::caller::{Encoding, Reply};
use crate::api::store::Scan;

/// Numbers of fields: `TxnResponse.responses`, and in each of these a range or a transaction.
const RESPONSES: u32 = 3;
const RANGE: u32 = 1;
const TXN: u32 = 4;

#[derive(Debug, PartialEq, Eq)]
enum Piece {
    Text(Vec<u8>),
    /// Pairs with so many bytes in protobuf.
    Hole(u64),
}

pub(super) struct Layout {
    encoding: Encoding,
    pieces: VecDeque<Piece>,
}

impl Layout {
    pub(super) fn of_range(encoding: Encoding, mut range: RangeResponse, sizes: Vec<u64>) -> Self {
        let pieces = match encoding {
            Encoding::Protobuf => range_pieces(&range, &mut sizes.into_iter()),
            Encoding::Json => {
                fill_holes([&mut range], &sizes);
                json_pieces(&range, sizes)
            }
        };
        Self { encoding, pieces: pieces.into() }
    }

    pub(super) fn of_txn(encoding: Encoding, mut txn: TxnResponse, sizes: Vec<u64>) -> Self {
        let pieces = match encoding {
            Encoding::Protobuf => txn_pieces(txn, &mut sizes.into_iter()),
            Encoding::Json => {
                fill_holes(inquiry::ranges(&mut txn), &sizes);
                json_pieces(&txn, sizes)
            }
        };
        Self { encoding, pieces: pieces.into() }
    }

    /// The scan takes a step whenever the connection has room.
    pub(super) fn fill(mut self, scan: Scan) -> Reply {
        let bytes = size(self.pieces.make_contiguous());
        let chunks = stream::try_unfold((self, scan), |(mut layout, mut scan)| async move {
            let chunk = match layout.pieces.pop_front() {
                None => return Ok(None),
                Some(Piece::Text(text)) => text.into(),
                Some(Piece::Hole(bytes)) => layout.put(bytes, scan.next_pairs().await?)?,
            };
            Ok(Some((chunk, (layout, scan))))
        });
        Reply::Long(bytes, chunks.boxed())
    }

    /// Returns the beginning of a hole, and keeps its rest.
    fn put(&mut self, hole_bytes: u64, pairs: Bytes) -> Result<Bytes, Status> {
        let left_bytes = hole_bytes.checked_sub(pairs.len() as u64);
        let left_bytes =
            left_bytes.ok_or_else(|| Status::internal("a range is longer than announced"))?;
        if left_bytes > 0 {
            self.pieces.push_front(Piece::Hole(left_bytes));
        }
        if self.encoding == Encoding::Protobuf {
            return Ok(pairs);
        }
        let mut list = decode(pairs)?.to_json(&[]).to_string();
        list.pop();
        list.extend((left_bytes > 0).then_some(','));
        Ok(Bytes::from(list).slice(1..))
    }
}

pub(super) fn decode(pairs: Bytes) -> Result<Vec<KeyValue>, Status> {
    RangeResponse::decode(pairs)
        .map(|it| it.kvs)
        .map_err(|error| Status::internal(error.to_string()))
}

fn size(pieces: &[Piece]) -> u64 {
    let bytes = |piece: &Piece| match piece {
        Piece::Text(text) => text.len() as u64,
        Piece::Hole(bytes) => *bytes,
    };
    pieces.iter().map(bytes).fold(0, u64::saturating_add)
}

fn range_pieces(range: &RangeResponse, sizes: &mut dyn Iterator<Item = u64>) -> Vec<Piece> {
    let hole = sizes.next().filter(|bytes| *bytes > 0).map(Piece::Hole);
    [Piece::Text(range.encode_to_vec())].into_iter().chain(hole).collect()
}

fn txn_pieces(mut txn: TxnResponse, sizes: &mut dyn Iterator<Item = u64>) -> Vec<Piece> {
    let responses = std::mem::take(&mut txn.responses);
    let mut pieces = vec![Piece::Text(txn.encode_to_vec())];
    for response in responses {
        let inner = match response.response_txn {
            Some(nested) => field(TXN, txn_pieces(nested, sizes)),
            None => field(RANGE, range_pieces(&response.response_range.unwrap_or_default(), sizes)),
        };
        pieces.extend(field(RESPONSES, inner));
    }
    pieces
}

fn field(number: u32, mut message: Vec<Piece>) -> Vec<Piece> {
    let mut head = Vec::new();
    encode_key(number, WireType::LengthDelimited, &mut head);
    encode_varint(size(&message), &mut head);
    message.insert(0, Piece::Text(head));
    message
}

/// Gives each range with pairs an empty one. Nothing else in an answer is `[{}]` in JSON.
fn fill_holes<'a>(ranges: impl IntoIterator<Item = &'a mut RangeResponse>, sizes: &[u64]) {
    for (range, _) in ranges.into_iter().zip(sizes).filter(|(_, bytes)| **bytes > 0) {
        range.kvs = vec![KeyValue::default()];
    }
}

fn json_pieces(answer: &impl Json, sizes: Vec<u64>) -> Vec<Piece> {
    let text = answer.to_json(&[]).to_string().replace("[{}]", "[\0]");
    let mut holes = sizes.into_iter().filter(|bytes| *bytes > 0).map(Piece::Hole);
    let pieces = text.split('\0').flat_map(|text| [Some(Piece::Text(text.into())), holes.next()]);
    pieces.flatten().collect()
}

#[cfg(test)]
mod tests {
    use protocol::etcd::messages::{ResponseHeader, ResponseOp};

    use super::*;

    #[test]
    fn filled_layout_is_the_whole_answer_in_both_encodings() {
        let range = |pairs: usize| {
            let kv =
                KeyValue { key: "k".into(), value: vec![7; 200].into(), ..KeyValue::default() };
            let range =
                RangeResponse { kvs: vec![kv; pairs], count: 9, ..RangeResponse::default() };
            ResponseOp { response_range: Some(range), ..ResponseOp::default() }
        };
        let txn =
            |responses| TxnResponse { header: ResponseHeader::at(5), succeeded: true, responses };
        let nested = ResponseOp {
            response_txn: Some(txn(vec![range(0), range(1)])),
            ..ResponseOp::default()
        };
        let whole = txn(vec![range(3), nested, range(2)]);
        for encoding in [Encoding::Protobuf, Encoding::Json] {
            let (mut frame, mut pairs, mut sizes) = (whole.clone(), VecDeque::new(), Vec::new());
            for range in inquiry::ranges(&mut frame) {
                let one = |kv| {
                    RangeResponse { kvs: vec![kv], ..RangeResponse::default() }.encode_to_vec()
                };
                let encoded: Vec<_> = range.kvs.drain(..).map(one).collect();
                sizes.push(encoded.concat().len() as u64);
                pairs.extend(encoded);
            }
            let (mut layout, mut sent) = (Layout::of_txn(encoding, frame, sizes), Vec::new());
            let announced = size(layout.pieces.make_contiguous());
            while let Some(piece) = layout.pieces.pop_front() {
                match piece {
                    Piece::Text(text) => sent.extend(text),
                    Piece::Hole(bytes) => {
                        sent.extend(layout.put(bytes, pairs.pop_front().unwrap().into()).unwrap());
                    }
                }
            }
            assert!(encoding == Encoding::Json || announced == sent.len() as u64);
            assert_eq!(encoding.decode::<TxnResponse>(sent.into()).unwrap(), whole);
        }
    }
}
