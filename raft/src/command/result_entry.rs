//! A *result entry* has what the leader's program has made of some commands and events: the result and
//! the writes of each. It has the kind 13, and its body is protobuf.
//!
//! A large result stands in several entries, its *parts*, and counts with the last one. A leader appends
//! the parts of one result after the other, so those of a deposed leader are followed by a new first part.

use bytes::{Bytes, BytesMut};
use prost::Message;
use protocol::tables::execution::{AbortedRun, Ran, Run};

use super::{parts, put_head};
use crate::consensus::Index;

const KIND: u8 = 13;
/// Most bytes of runs in one entry (1 MiB).
const PART_BYTES: usize = 1 << 20;

/// One entry of a result.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct ResultPart {
    /// The leader knew the log up to this entry when the program began to run.
    #[prost(uint64, tag = 1)]
    pub seen: u64,
    /// The result covers all entries up to this one. 0 if it has only an aborted run.
    #[prost(uint64, tag = 2)]
    pub last: u64,
    /// The place of this part in its result, from 0.
    #[prost(uint32, tag = 3)]
    pub number: u32,
    /// Whether another part follows.
    #[prost(bool, tag = 4)]
    pub has_more: bool,
    /// Why the entry after `last` has no result. Only in the last part.
    #[prost(message, optional, tag = 5)]
    pub aborted_run: Option<AbortedRun>,
    /// The next bytes of the encoded runs.
    #[prost(bytes = "bytes", tag = 6)]
    runs: Bytes,
}

#[derive(Message)]
struct Runs {
    #[prost(message, repeated, tag = 1)]
    all: Vec<Run>,
}

impl ResultPart {
    /// Returns the payloads of the entries for a result. They have no time.
    pub(crate) fn payloads(
        seen: Index,
        Ran { last_index, runs, aborted_run, .. }: Ran,
    ) -> Vec<Bytes> {
        let last = if runs.is_empty() && aborted_run.is_some() { 0 } else { last_index };
        let (mut rest, mut payloads) =
            (Bytes::from(Runs { all: runs }.encode_to_vec()), Vec::new());
        for number in 0.. {
            let runs = rest.split_to(rest.len().min(PART_BYTES));
            let has_more = !rest.is_empty();
            let aborted_run = aborted_run.clone().filter(|_| !has_more);
            let part = Self { seen: seen.0, last, number, has_more, aborted_run, runs };
            let mut payload = BytesMut::with_capacity(super::HEADER_BYTES + part.encoded_len());
            put_head(&mut payload, KIND, [0; 4], None);
            part.encode(&mut payload).expect("the buffer grows");
            payloads.push(payload.freeze());
            if !has_more {
                break;
            }
        }
        payloads
    }

    /// Returns `None` for the payload of another entry.
    pub fn of(payload: &Bytes) -> Option<Self> {
        let (_, _, body) = parts(payload).filter(|(kind, ..)| *kind == KIND)?;
        Self::decode(payload.slice_ref(body)).ok()
    }

    /// Says what it is, for operators. Results and writes can be secret, so it shows none.
    pub(crate) fn words(&self) -> String {
        let results = format!("results and writes up to entry {}", self.last);
        match &self.aborted_run {
            _ if self.has_more => format!("part {} of the {results}", self.number + 1),
            None => results,
            Some(AbortedRun { entry, reason, .. }) if self.last == 0 => {
                format!("entry {entry} has no result yet: {reason}")
            }
            Some(AbortedRun { entry, reason, .. }) => {
                format!("{results}; entry {entry} has no result yet: {reason}")
            }
        }
    }
}

/// Collects the parts of results, in the order of the log.
#[derive(Debug, Default)]
pub struct Joiner(Vec<Bytes>);

impl Joiner {
    /// Returns the runs of a result at its last part, unless its first part was before the first call.
    pub fn add(&mut self, part: &ResultPart) -> Option<Vec<Run>> {
        if usize::try_from(part.number) != Ok(self.0.len()) {
            self.0.clear();
            (part.number == 0).then_some(())?;
        }
        self.0.push(part.runs.clone());
        if part.has_more {
            return None;
        }
        let mut all = std::mem::take(&mut self.0);
        let whole = if all.len() == 1 { all.pop()? } else { all.concat().into() };
        Some(Runs::decode(whole).ok()?.all)
    }
}

#[cfg(test)]
mod tests {
    use protocol::machine::CommandResult;

    use super::*;
    use crate::command::{Command, Tagged};

    fn parts_of(index: u64, bytes: usize) -> (Vec<Run>, Vec<ResultPart>) {
        let runs = vec![Run::new(index, CommandResult::Done("r".into()), vec![7; bytes].into())];
        let ran = Ran {
            last_index: index,
            runs: runs.clone(),
            aborted_run: None,
            recorded_changes: None,
        };
        let payloads = ResultPart::payloads(Index(9), ran);
        for payload in &payloads {
            assert_eq!((Command::decode(payload), Tagged::decode(payload)), (None, None));
        }
        (runs, payloads.iter().map(|it| ResultPart::of(it).unwrap()).collect())
    }

    #[test]
    fn result_entry_has_its_recorded_bytes() {
        let mut lines = include_str!("../../tests/recorded_log.txt").lines();
        let recorded =
            lines.find_map(|line| line.strip_prefix("result:")).unwrap().replace(' ', "");
        let runs = vec![
            Run::new(3, CommandResult::Done("r".into()), vec![7].into()),
            Run::new(4, CommandResult::Refused("n".into()), Bytes::new()),
        ];
        let aborted_run =
            Some(AbortedRun { entry: 5, work: Some("w".into()), cause: 1, reason: "x".into() });
        let payloads = ResultPart::payloads(
            Index(9),
            Ran { last_index: 4, runs, aborted_run, recorded_changes: None },
        );
        assert_eq!(protocol::hex::to_hex(&payloads.concat()), recorded);
    }

    #[test]
    fn parts_of_a_deposed_leader_are_dropped() {
        let ((_, lost), (runs, kept)) = (parts_of(4, 2 * PART_BYTES), parts_of(5, PART_BYTES));
        assert_eq!((lost.len(), kept.len()), (3, 2));
        for appended in 0..lost.len() {
            let mut joiner = Joiner::default();
            let joined = lost[..appended].iter().chain(&kept).filter_map(|it| joiner.add(it));
            assert_eq!(joined.collect::<Vec<_>>(), std::slice::from_ref(&runs));
        }
    }

    #[test]
    fn result_whose_first_part_is_missing_is_ignored() {
        let ((_, old), (runs, new)) = (parts_of(4, 2 * PART_BYTES), parts_of(5, 1));
        let mut joiner = Joiner::default();
        let joined = old[1..].iter().chain(&new).filter_map(|it| joiner.add(it));
        assert_eq!(joined.collect::<Vec<_>>(), [runs]);
    }
}
