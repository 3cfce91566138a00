//! A network that loses, delays, reorders and duplicates messages. Links can be cut in one
//! direction.

use std::collections::{BTreeMap, BTreeSet};

use raft::consensus::{Entry, Envelope, Message, NodeId};
use rand::RngExt;
use rand::rngs::Xoshiro256PlusPlus;

/// Minimum delay of a late reply, in ticks.
const LATE_TICKS: u64 = 20;
/// Maximum random delay in addition to [`LATE_TICKS`].
const LATE_TICKS_RANGE: u64 = 200;

/// Approximate size of a message without entries.
const HEADER_BYTES: usize = 64;

/// Fault rates of the network. The default has no faults.
#[derive(Clone, Copy, Debug, Default)]
pub struct NetworkFaults {
    /// Chance that a message is lost.
    pub loss: f64,
    /// Chance that a message is delivered twice.
    pub duplication: f64,
    /// Longest delay, in ticks, inclusive. Messages with different delays may be reordered.
    pub delay_ticks: u64,
    /// Chance that a reply is delayed by [`LATE_TICKS`] plus up to [`LATE_TICKS_RANGE`].
    pub late_replies: f64,
    /// Chance that a copy is delayed by up to `straggler_ticks`, so that it may arrive in a later
    /// term.
    pub stragglers: f64,
    pub straggler_ticks: u64,
}

/// Messages in flight, and cut links.
#[derive(Debug)]
pub struct Network {
    pub faults: NetworkFaults,
    in_flight: BTreeMap<(u64, u64), Envelope>,
    sent: u64,
    /// Number of sent requests, including lost ones but not duplicates.
    pub requests: u64,
    /// Approximate bytes of all sent messages, including replies.
    pub bytes: usize,
    cut: BTreeSet<(NodeId, NodeId)>,
    /// Whether all messages with entries are lost.
    pub loses_large_messages: bool,
}

impl Network {
    pub fn new(faults: NetworkFaults) -> Self {
        Self {
            faults,
            in_flight: BTreeMap::new(),
            sent: 0,
            requests: 0,
            bytes: 0,
            cut: BTreeSet::new(),
            loses_large_messages: false,
        }
    }

    pub fn send(&mut self, now: u64, envelope: Envelope, rng: &mut Xoshiro256PlusPlus) {
        self.requests += u64::from(!envelope.body.is_answer());
        self.bytes += size_bytes(&envelope);
        let too_large = self.loses_large_messages && size_bytes(&envelope) > HEADER_BYTES;
        let cut = self.cut.contains(&(envelope.from, envelope.to));
        if cut || too_large || rng.random_bool(self.faults.loss) {
            return;
        }
        if rng.random_bool(self.faults.duplication) {
            self.enqueue(now, envelope.clone(), rng);
        }
        self.enqueue(now, envelope, rng);
    }

    /// Returns the next message that is due.
    pub fn receive(&mut self, now: u64) -> Option<Envelope> {
        let first = self.in_flight.first_entry()?;
        (first.key().0 <= now).then(|| first.remove())
    }

    pub fn cut(&mut self, from: NodeId, to: NodeId) {
        self.cut.insert((from, to));
    }

    /// Closes all connections of this node and drops their messages.
    pub fn reset(&mut self, node: NodeId) {
        self.in_flight.retain(|_, envelope| envelope.from != node);
    }

    pub fn heal(&mut self) {
        self.cut.clear();
    }

    fn enqueue(&mut self, now: u64, envelope: Envelope, rng: &mut Xoshiro256PlusPlus) {
        let straggles = rng.random_bool(self.faults.stragglers);
        let longest = if straggles { self.faults.straggler_ticks } else { self.faults.delay_ticks };
        let is_late = self.faults.late_replies > 0.0
            && envelope.body.is_answer()
            && rng.random_bool(self.faults.late_replies);
        let delay = rng.random_range(0..=longest);
        let delay = if is_late { late_ticks(rng) } else { delay };
        let due = now + delay;
        // A random number before the serial number shuffles messages that are due in the same tick.
        let order = if longest == 0 { 0 } else { rng.random_range(0..16) };
        self.sent += 1;
        self.in_flight.insert((due, order << 48 | self.sent), envelope);
    }
}

/// Approximate size of a message on the wire.
fn size_bytes(envelope: &Envelope) -> usize {
    let Message::Append(request) = &envelope.body else { return HEADER_BYTES };
    HEADER_BYTES + request.entries.iter().map(Entry::weight_bytes).sum::<usize>()
}

/// Random delay; short delays are more frequent.
fn late_ticks(rng: &mut Xoshiro256PlusPlus) -> u64 {
    let max = rng.random_range(0..=LATE_TICKS_RANGE);
    LATE_TICKS + rng.random_range(0..=max)
}
