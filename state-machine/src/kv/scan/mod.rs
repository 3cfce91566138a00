//! [Scans](protocol::etcd::inquiry): reads of any size, from one view, in short steps.
//!
//! A scan keeps only its position between two steps. Most end in the first one, and pin nothing.
//!
//! | module | content |
//! |---|---|
//! | here | the open scans, and the steps of one |
//! | `range` | measures one range, and then gives its pairs |
//! | `past` | the keys of a range at a revision |
//! | `counts` | spares the later pages of a list to count all keys again |

mod counts;
mod past;
mod range;

use std::collections::BTreeMap;
use std::fmt;
use std::time::{Duration, Instant};

use prost::Message;
use protocol::etcd::inquiry::{self, Frame, Next, Open, Part, Scanned};
use protocol::etcd::messages::{
    RangeResponse, RequestOp, ResponseHeader, ResponseOp, TxnRequest, TxnResponse,
};
use protocol::etcd::{Operation, Refusal, Request};

use self::counts::Counts;
use self::range::RangeScan;
use super::batch::{Batch, KEY_WEIGHT_BYTES, MAX_READ_BYTES, Stop};
use super::engine::Engine;
use super::etcd::chosen;
use super::memory::MemoryEngine;
use super::reader::Reader;

/// Most open scans. Further ones must ask again.
pub(super) const MAX_SCANS: usize = 16;
/// A scan ends after this time without a step.
pub(super) const MAX_IDLE: Duration = Duration::from_secs(30);
/// It also ends when its view keeps this much memory of later writes (128 MiB).
const MAX_BURDEN_BYTES: u64 = 128 << 20;
/// A step brings pairs until they have this size (512 KiB).
const PAIRS_BYTES: u64 = 512 << 10;
/// It ends when it has read this much (4 MiB), or about 10,000 keys.
const STEP_BYTES: usize = 4 << 20;

/// What a scan has read in this step, and what it keeps in memory.
#[derive(Default)]
struct Effort {
    read_bytes: usize,
    kept_bytes: usize,
    /// No other step can follow, so an answer that is too long for one need not be measured.
    is_only_step: bool,
}

impl Effort {
    fn read(&mut self, bytes: usize) {
        self.read_bytes += bytes + KEY_WEIGHT_BYTES;
    }

    fn is_step_over(&self) -> bool {
        self.read_bytes >= STEP_BYTES
    }

    /// Only keys that must be sorted, or have changed since the revision, can reach the limit.
    fn check(&self) -> Result<(), Refusal> {
        (self.kept_bytes <= MAX_READ_BYTES).then_some(()).ok_or(Refusal::TooMuchWork)
    }
}

struct Scan {
    revision: i64,
    /// Its ranges are empty.
    answer: TxnResponse,
    ranges: Vec<RangeScan>,
    effort: Effort,
    has_given_frame: bool,
}

impl Scan {
    fn new(batch: &Batch<'_>, txn: TxnRequest) -> Result<Self, Stop> {
        let request = Request::Txn(txn);
        request.check()?;
        let (Request::Txn(txn), true) = (&request, request.is_query()) else {
            return Err(Refusal::UnknownOption.into());
        };
        let (mut outcomes, mut ranges) = (Vec::new(), Vec::new());
        batch.decide(txn, &mut outcomes)?;
        let answer = plan(batch, txn, &mut outcomes.into_iter(), &mut ranges)?;
        let (revision, answer) =
            (batch.revision(), TxnResponse { header: batch.header(), ..answer });
        Ok(Self { revision, answer, ranges, effort: Effort::default(), has_given_frame: false })
    }

    fn step(&mut self, batch: &Batch<'_>, counts: &mut Counts) -> Result<Part, Stop> {
        let effort = &mut self.effort;
        effort.read_bytes = 0;
        if self.has_given_frame {
            let mut pairs = RangeResponse::default();
            if let Some(range) = self.ranges.iter_mut().find(|range| range.left_bytes() > 0) {
                pairs.kvs = range.next_pairs(batch, effort)?;
            }
            return Ok(Part::Pairs(pairs.encode_to_vec().into()));
        }
        for range in &mut self.ranges {
            if !range.measure(batch, counts, effort)? {
                return Ok(Part::Measuring(()));
            }
        }
        let sizes: Vec<_> = self.ranges.iter().map(RangeScan::left_bytes).collect();
        let is_whole = sizes.iter().sum::<u64>() <= PAIRS_BYTES
            && self.ranges.iter().all(RangeScan::has_all_keys);
        let mut answer = std::mem::take(&mut self.answer);
        for (found, range) in inquiry::ranges(&mut answer).into_iter().zip(&mut self.ranges) {
            *found = RangeResponse { header: batch.header(), ..range.summary() };
            while is_whole && range.left_bytes() > 0 {
                effort.read_bytes = 0;
                found.kvs.extend(range.next_pairs(batch, effort)?);
            }
        }
        self.has_given_frame = true;
        Ok(if is_whole { Part::Whole(answer) } else { Part::Frame(Frame::new(answer, sizes)) })
    }
}

/// Returns the answer without the content of its ranges, and adds those.
fn plan(
    batch: &Batch<'_>,
    txn: &TxnRequest,
    outcomes: &mut impl Iterator<Item = bool>,
    ranges: &mut Vec<RangeScan>,
) -> Result<TxnResponse, Stop> {
    let succeeded = outcomes.next().expect("`decide` has gone the same way");
    let mut responses = Vec::new();
    for operation in chosen(txn, succeeded).iter().filter_map(RequestOp::operation) {
        let mut response = ResponseOp::default();
        if let Operation::Range(range) = operation {
            ranges.push(RangeScan::new(batch, range.clone())?);
            response.response_range = Some(RangeResponse::default());
        } else if let Operation::Txn(nested) = operation {
            response.response_txn = Some(plan(batch, nested, outcomes, ranges)?);
        }
        responses.push(response);
    }
    Ok(TxnResponse { header: ResponseHeader::at(0), succeeded, responses })
}

struct OpenScan {
    scan: Scan,
    view: Box<dyn Reader>,
    used: Instant,
    /// The last step and its answer, which can be lost on its way.
    last: (u64, Part),
}

#[derive(Default)]
pub(super) struct Scans {
    open: BTreeMap<u64, OpenScan>,
    counts: Counts,
}

impl fmt::Debug for Scans {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} scans", self.open.len())
    }
}

impl Scans {
    /// `batch` reads the engine.
    pub(super) fn open(
        &mut self,
        engine: &impl Engine,
        batch: &Batch<'_>,
        Open { txn, id, .. }: Open,
    ) -> Result<Scanned, Stop> {
        let id = id.filter(|id| self.open.len() < MAX_SCANS || self.open.contains_key(id));
        let mut scan = Scan::new(batch, txn)?;
        scan.effort.is_only_step = id.is_none();
        let (part, revision) = (scan.step(batch, &mut self.counts)?, scan.revision);
        if matches!(part, Part::Whole(_)) {
            return Ok(Scanned::new(revision, Some(part)));
        }
        let Some(id) = id else { return Ok(Scanned::new(revision, None)) };
        let view = match engine.pin() {
            Some(view) => view,
            None => Box::new(MemoryEngine::copy_of(engine)?),
        };
        let last = (0, part.clone());
        self.open.insert(id, OpenScan { scan, view, used: Instant::now(), last });
        Ok(Scanned::new(revision, Some(part)))
    }

    pub(super) fn next(&mut self, Next { id, step, .. }: Next) -> Result<Scanned, Stop> {
        // After an error, it stays removed.
        let Some(mut open) = self.open.remove(&id) else { return Ok(Scanned::default()) };
        if step == open.last.0 + 1 {
            open.last = (step, open.scan.step(&Batch::open(&*open.view)?, &mut self.counts)?);
        }
        let part = (step == open.last.0).then(|| open.last.1.clone());
        let scanned = Scanned::new(open.scan.revision, part);
        self.open.insert(id, OpenScan { used: Instant::now(), ..open });
        Ok(scanned)
    }

    pub(super) fn close(&mut self, id: u64) {
        self.open.remove(&id);
    }

    /// Ends the scans whose reader is gone, or too slow.
    pub(super) fn expire(&mut self, now: Instant) {
        self.open.retain(|_, open| {
            now < open.used + MAX_IDLE && open.view.burden_bytes() <= MAX_BURDEN_BYTES
        });
    }
}
