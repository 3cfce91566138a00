//! Replication state of one peer, as the leader knows it.

use std::collections::VecDeque;

use super::io::{Config, PeerStatus};
use super::log::Log;
use super::message::AppendOutcome;
use super::types::{Index, Term};

/// How the leader replicates to a peer. The same states as in etcd.
#[derive(Clone, Debug)]
pub(super) enum Mode {
    /// The last matching entry is unknown. The leader sends one empty append at a time to find it.
    Probe {
        /// A probe is in flight. The next one follows its response or the next heartbeat.
        waiting: bool,
    },
    /// The leader sends appends without waiting for responses. `next_index` advances with each
    /// append.
    Replicate {
        /// Appends in flight.
        window: Window,
    },
    /// The peer needs compacted entries, or has none. The leader has offered a snapshot.
    Snapshot {
        /// Last entry of the snapshot.
        last: Index,
    },
}

/// Appends in flight to one peer.
#[derive(Clone, Debug, Default)]
pub(super) struct Window {
    in_flight: VecDeque<(Index, usize)>,
    bytes: usize,
}

impl Window {
    /// Whether another append may be sent.
    pub(super) fn has_room(&self, config: &Config) -> bool {
        self.in_flight.len() < config.window_messages && self.bytes < config.window_bytes
    }

    /// Records an append that ends at `last`.
    pub(super) fn push(&mut self, last: Index, bytes: usize) {
        self.in_flight.push_back((last, bytes));
        self.bytes += bytes;
    }

    /// Removes the appends up to `match_index`.
    pub(super) fn release(&mut self, match_index: Index) {
        while let Some((_, bytes)) = self.in_flight.pop_front_if(|(last, _)| *last <= match_index) {
            self.bytes -= bytes;
        }
    }
}

/// A round ends when the peer has the entries that the leader had when the round began. A peer has
/// caught up when a round takes less than an election timeout (thesis §4.2.1).
#[derive(Clone, Copy, Debug)]
struct Round {
    target: Index,
    ticks: u32,
}

/// A peer that installed a snapshot and still lacks entries after it. They must not be compacted,
/// or the peer would need another snapshot.
#[derive(Clone, Copy, Debug)]
struct Resuming {
    /// End of the leader's log when the snapshot was installed. The peer has caught up here.
    to: Index,
    /// Ticks since `match_index` last advanced.
    stuck_ticks: u32,
}

/// Limit for a peer that responds but accepts no entries, for example because its disk hangs. After
/// this many election timeouts, the log is compacted anyway.
const STUCK_TIMEOUTS: u32 = 50;

/// Invariant: `match_index < next_index ≤ last + 1`.
#[derive(Clone, Debug)]
pub(super) struct Progress {
    /// Last index that is known to be equal and durable on the peer. Never decreases.
    pub(super) match_index: Index,
    /// Next entry to send.
    pub(super) next_index: Index,
    pub(super) mode: Mode,
    /// Ticks since the last response, saturating.
    pub(super) silent_ticks: u32,
    /// Newest read round that the peer confirmed.
    pub(super) read_seq: u64,
    /// Last entry that the peer's state machine applied. `None` if it does not work or is unknown.
    pub(super) applied: Option<Index>,
    /// Set for a removed peer, which still receives the log so that it learns about its removal.
    /// Counts down after the change is committed.
    pub(super) departing_ticks: Option<u32>,
    round: Round,
    caught_up: bool,
    resuming: Option<Resuming>,
}

impl Progress {
    /// State for a new leader. It assumes that the logs match up to `last`, and sends entries at
    /// once.
    pub(super) fn optimistic(last: Index) -> Self {
        Self {
            match_index: Index(0),
            next_index: last.next(),
            mode: Mode::Replicate { window: Window::default() },
            silent_ticks: 0,
            read_seq: 0,
            applied: None,
            departing_ticks: None,
            round: Round { target: last, ticks: 0 },
            caught_up: false,
            resuming: None,
        }
    }

    /// State for a new member, which probably has an empty log.
    pub(super) fn unknown(last: Index) -> Self {
        Self { mode: Mode::Probe { waiting: false }, ..Self::optimistic(last) }
    }

    /// Switches to [`Mode::Probe`]. The next heartbeat probes at `match_index` or `base`, whichever
    /// is higher.
    pub(super) fn probe(&mut self, base: Index) {
        self.next_index = self.match_index.max(base).next();
        self.mode = Mode::Probe { waiting: true };
    }

    /// Records that the peer was offered the snapshot that ends at `last`.
    pub(super) fn offer_snapshot(&mut self, last: Index) {
        self.mode = Mode::Snapshot { last };
        self.resuming = None;
    }

    /// Counts a tick. A round that takes `election_ticks` or longer means that the peer is behind.
    pub(super) fn tick(&mut self, election_ticks: u32) {
        self.silent_ticks = self.silent_ticks.saturating_add(1);
        self.round.ticks = self.round.ticks.saturating_add(1);
        if let Some(resuming) = &mut self.resuming {
            resuming.stuck_ticks = resuming.stuck_ticks.saturating_add(1);
        }
        if self.round.ticks >= election_ticks {
            self.caught_up = false;
        }
    }

    /// Counts a tick after the peer's removal was committed. Returns whether it still receives the
    /// log.
    pub(super) fn still_receives_log(&mut self) -> bool {
        match &mut self.departing_ticks {
            None => true,
            Some(ticks) => {
                *ticks = ticks.saturating_sub(1);
                *ticks > 0
            }
        }
    }

    /// Records a response of the peer.
    pub(super) fn record_response(&mut self, read_seq: u64) {
        self.silent_ticks = 0;
        self.read_seq = self.read_seq.max(read_seq);
    }

    /// Records that the logs match up to `match_index`. Returns whether this is new. A snapshot
    /// transfer ends when the peer has all entries up to the base of our log, from the snapshot or
    /// from appends.
    pub(super) fn accepted(&mut self, match_index: Index, log: &Log, election_ticks: u32) -> bool {
        let last = log.last().index;
        let advanced = match_index > self.match_index;
        self.match_index = self.match_index.max(match_index);
        self.next_index = self.next_index.max(self.match_index.next());
        match &mut self.mode {
            Mode::Replicate { window } => window.release(self.match_index),
            Mode::Probe { .. } => self.replicate(),
            Mode::Snapshot { .. } if self.match_index >= log.base().index.max(Index(1)) => {
                self.resuming = Some(Resuming { to: last, stuck_ticks: 0 });
                self.replicate();
            }
            Mode::Snapshot { .. } => {}
        }
        self.resuming = self.resuming.filter(|resuming| self.match_index < resuming.to);
        if let Some(resuming) = self.resuming.as_mut().filter(|_| advanced) {
            resuming.stuck_ticks = 0;
        }
        self.end_round(last, election_ticks);
        advanced
    }

    /// Returns the last index that may be compacted, or `None` without a limit. There is a limit
    /// during a snapshot transfer, and then until the peer has caught up. After the transfer, the
    /// limit ends early if the peer is silent for `silence_ticks`, or accepts no entries for
    /// [`STUCK_TIMEOUTS`] times as long.
    pub(super) fn keep_log_after(&self, silence_ticks: u32) -> Option<Index> {
        match self.mode {
            Mode::Snapshot { last } => Some(last),
            Mode::Probe { .. } | Mode::Replicate { .. } => {
                let resuming = self.resuming?;
                let is_stuck = resuming.stuck_ticks >= silence_ticks.saturating_mul(STUCK_TIMEOUTS);
                let is_silent = self.silent_ticks >= silence_ticks;
                (!is_stuck && !is_silent).then_some(self.match_index)
            }
        }
    }

    /// Whether a snapshot transfer to the peer is in progress.
    pub(super) fn is_sent_snapshot(&self) -> bool {
        matches!(self.mode, Mode::Snapshot { .. })
    }

    /// Handles a rejected append by fast backtracking (paper §5.3). Each rejection skips at least
    /// one term, so the match is found in O(terms) messages.
    pub(super) fn rejected(&mut self, outcome: Rejection, log: &Log) {
        let expected = match self.mode {
            Mode::Probe { .. } => outcome.refused_prev == self.next_index.prev(),
            Mode::Replicate { .. } => outcome.refused_prev < self.next_index,
            Mode::Snapshot { .. } => false,
        };
        if expected && outcome.refused_prev > self.match_index {
            let next = outcome.next_to_try(log);
            self.next_index = next.clamp(self.match_index.next(), outcome.refused_prev);
            self.mode = Mode::Probe { waiting: false };
        }
    }

    /// State for operators and for the promotion of learners.
    pub(super) fn status(&self) -> PeerStatus {
        PeerStatus {
            match_index: self.match_index,
            silent_ticks: self.silent_ticks,
            caught_up: self.caught_up,
            snapshot: match self.mode {
                Mode::Snapshot { last } => Some(last),
                Mode::Probe { .. } | Mode::Replicate { .. } => None,
            },
            applied: self.applied,
        }
    }

    fn replicate(&mut self) {
        self.next_index = self.match_index.next();
        self.mode = Mode::Replicate { window: Window::default() };
    }

    fn end_round(&mut self, last: Index, election_ticks: u32) {
        if self.match_index >= self.round.target {
            self.caught_up = self.round.ticks < election_ticks;
            self.round = Round { target: last, ticks: 0 };
        }
    }
}

/// Content of a rejected append.
#[derive(Clone, Copy, Debug)]
pub(super) struct Rejection {
    refused_prev: Index,
    conflict_term: Term,
    conflict_index: Index,
    last_index: Index,
}

impl Rejection {
    /// Returns the match index of an accepted append, or the rejection.
    pub(super) fn split(outcome: AppendOutcome) -> Result<Index, Self> {
        match outcome {
            AppendOutcome::Accepted { match_index } => Ok(match_index),
            AppendOutcome::Rejected { refused_prev, conflict_term, conflict_index, last_index } => {
                Err(Self { refused_prev, conflict_term, conflict_index, last_index })
            }
        }
    }

    /// Returns the `next_index` to try: one after the last entry that could match. The peer's
    /// entries from `conflict_index` to the rejected one have `conflict_term`. Terms never decrease
    /// along a log.
    fn next_to_try(self, log: &Log) -> Index {
        let upper = self.refused_prev.prev().min(self.last_index);
        match log.last_with_term_at_most(self.conflict_term, upper) {
            Some(ours) if ours.term == self.conflict_term => ours.index.next(),
            Some(ours) => ours.index.next().min(self.conflict_index),
            None => log.base().index,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::types::{Entry, LogId, NodeId, Payload};
    use super::*;

    fn log(terms: &[u64]) -> Log {
        let mut log = Log::new(LogId::default());
        for (at, &term) in terms.iter().enumerate() {
            let id = LogId::new(Term(term), Index(at as u64 + 1));
            log.append(Entry { id, payload: Payload::Noop });
        }
        log
    }

    /// Returns a log of `last` entries, compacted up to `base`.
    fn log_after(base: u64, last: usize) -> Log {
        let mut log = log(&vec![1; last]);
        if base > 0 {
            log.compact(LogId::new(Term(1), Index(base)));
        }
        log
    }

    /// Returns the response of this follower to a probe at `prev`.
    fn rejection(follower: &Log, prev: Index) -> Rejection {
        let at = prev.min(follower.last().index);
        Rejection {
            refused_prev: prev,
            conflict_term: follower.term_at(at).unwrap(),
            conflict_index: follower.run_start(at),
            last_index: follower.last().index,
        }
    }

    /// Probes until the logs match. Returns the matching index and the number of rejections.
    fn find_agreement(leader: &Log, follower: &Log) -> (Index, usize) {
        let mut progress = Progress::optimistic(leader.last().index);
        for rejections in 0..100 {
            let prev = leader.id_at(progress.next_index.prev()).unwrap();
            if follower.contains(prev) {
                return (prev.index, rejections);
            }
            progress.rejected(rejection(follower, prev.index), leader);
        }
        panic!("no agreement found");
    }

    #[test]
    fn backtracking_skips_terms() {
        let table: [(&[u64], &[u64], u64, usize); 9] = [
            // leader's terms, follower's terms, match, maximum of rejections
            (&[1, 1, 1], &[1, 1, 1], 3, 0),
            (&[1, 1, 1], &[1], 1, 1),
            (&[1, 1, 1], &[], 0, 1),
            (&[1, 1, 1, 4, 4], &[1, 1, 1, 2, 2, 2], 3, 1),
            (&[4, 4, 4], &[2, 2, 2, 3, 3, 3], 0, 1),
            // Figure 7 of the paper: a leader of term 8 and followers (a) … (f).
            (&[1, 1, 1, 4, 4, 5, 5, 6, 6, 6], &[1, 1, 1, 4], 4, 1),
            (&[1, 1, 1, 4, 4, 5, 5, 6, 6, 6], &[1, 1, 1, 4, 4, 4, 4], 5, 1),
            (&[1, 1, 1, 4, 4, 5, 5, 6, 6, 6], &[1, 1, 1, 2, 2, 2, 3, 3, 3, 3, 3], 3, 1),
            (&[1, 2, 3, 4, 5, 6, 7, 8], &[1, 1, 1, 1, 1, 1, 1, 1], 1, 1),
        ];
        for (leader, follower, match_index, max_rejections) in table {
            let (at, rejections) = find_agreement(&log(leader), &log(follower));
            assert_eq!(at, Index(match_index), "{leader:?} {follower:?}");
            assert!(
                rejections <= max_rejections,
                "{rejections} rejections: {leader:?} {follower:?}"
            );
        }
    }

    #[test]
    fn backtracking_finds_a_match_for_all_short_logs() {
        let logs: Vec<Vec<u64>> = (0..3_u64.pow(5))
            .map(|code| (0..5).map(|digit| code / 3_u64.pow(digit) % 3 + 1).collect::<Vec<_>>())
            .filter(|terms| terms.is_sorted())
            .collect();
        for leader in &logs {
            for follower in &logs {
                for length in 0..=5 {
                    let (ours, theirs) = (log(leader), log(&follower[..length]));
                    let (at, rejections) = find_agreement(&ours, &theirs);
                    assert_eq!(theirs.term_at(at), ours.term_at(at));
                    assert!(rejections <= 3, "more rejections than terms: {leader:?} {follower:?}");
                }
            }
        }
    }

    #[test]
    fn invalid_rejection_keeps_next_index_in_bounds() {
        let ours = log(&[1, 1, 2, 2, 3, 3]);
        for number in [0, 1, 3, 6, 7, 1 << 62] {
            let mut progress = Progress::optimistic(Index(6));
            progress.match_index = Index(2);
            let (term, index) = (Term(number), Index(number));
            let invalid = Rejection {
                refused_prev: Index(5),
                conflict_term: term,
                conflict_index: index,
                last_index: index,
            };
            progress.rejected(invalid, &ours);
            assert!(
                (Index(3)..=Index(5)).contains(&progress.next_index),
                "{number}: {}",
                progress.next_index
            );
        }
    }

    #[test]
    fn late_rejection_is_ignored() {
        let ours = log(&[1; 9]);
        let late = rejection(&log(&[1, 1]), Index(4));
        let mut acknowledged = Progress::optimistic(Index(9));
        acknowledged.accepted(Index(5), &ours, 10);
        acknowledged.rejected(late, &ours);
        assert!(matches!(acknowledged.mode, Mode::Replicate { .. }));

        let mut probing = Progress::optimistic(Index(9));
        probing.next_index = Index(8);
        probing.mode = Mode::Probe { waiting: true };
        probing.rejected(late, &ours);
        assert!(matches!(probing.mode, Mode::Probe { waiting: true }));
        assert_eq!(probing.next_index, Index(8));
    }

    #[test]
    fn match_index_never_decreases() {
        let mut progress = Progress::optimistic(Index(9));
        let ours = log(&[1; 9]);
        assert!(progress.accepted(Index(5), &ours, 10));
        assert!(!progress.accepted(Index(3), &ours, 10));
        assert_eq!((progress.match_index, progress.next_index), (Index(5), Index(10)));
        progress.probe(Index(2));
        assert_eq!((progress.match_index, progress.next_index), (Index(5), Index(6)));
        progress.probe(Index(8));
        assert_eq!((progress.match_index, progress.next_index), (Index(5), Index(9)));
    }

    #[test]
    fn snapshot_transfer_ends_when_peer_has_the_base() {
        for (match_index, ends) in [(4, false), (5, true), (6, true), (7, true)] {
            let mut progress = Progress::unknown(Index(9));
            progress.mode = Mode::Snapshot { last: Index(7) };
            progress.accepted(Index(match_index), &log_after(5, 9), 10);
            assert_eq!(matches!(progress.mode, Mode::Replicate { .. }), ends, "with {match_index}");
            assert!(!ends || progress.next_index == Index(match_index + 1));
        }
    }

    #[test]
    fn log_after_snapshot_is_kept_until_peer_catches_up() {
        let mut progress = Progress::unknown(Index(9));
        assert_eq!(progress.keep_log_after(10), None);
        progress.mode = Mode::Snapshot { last: Index(7) };
        (0..99).for_each(|_| progress.tick(10));
        assert_eq!(
            progress.keep_log_after(10),
            Some(Index(7)),
            "a running transfer has no timeout"
        );
        progress.record_response(0);
        progress.accepted(Index(7), &log_after(5, 9), 10);
        assert_eq!(progress.keep_log_after(10), Some(Index(7)));
        progress.accepted(Index(8), &log_after(5, 12), 10);
        assert_eq!(progress.keep_log_after(10), Some(Index(8)));
        (0..10).for_each(|_| progress.tick(10));
        assert_eq!(progress.keep_log_after(10), None, "the peer is silent");
        progress.record_response(0);
        progress.accepted(Index(9), &log_after(5, 12), 10);
        assert_eq!(progress.keep_log_after(10), None, "the peer has caught up");
    }

    #[test]
    fn log_is_not_kept_for_a_stuck_peer() {
        let mut progress = Progress::unknown(Index(9));
        progress.mode = Mode::Snapshot { last: Index(7) };
        progress.accepted(Index(7), &log_after(5, 20), 10);
        let mut respond = |ticks: u32, match_index: u64| {
            (0..ticks).for_each(|_| {
                progress.tick(10);
                progress.record_response(0);
            });
            progress.accepted(Index(match_index), &log_after(5, 20), 10);
            progress.keep_log_after(10)
        };
        let almost = 10 * STUCK_TIMEOUTS - 1;
        assert_eq!(respond(almost, 7), Some(Index(7)));
        assert_eq!(respond(0, 8), Some(Index(8)), "the peer makes progress");
        assert_eq!(respond(almost, 8), Some(Index(8)));
        assert_eq!(respond(1, 8), None, "the peer is stuck");
        assert_eq!(respond(1, 9), Some(Index(9)), "the peer makes progress again");
    }

    #[test]
    fn peer_catches_up_only_in_a_short_round() {
        let mut progress = Progress::unknown(Index(100));
        (0..10).for_each(|_| progress.tick(10));
        progress.accepted(Index(100), &log_after(0, 150), 10);
        assert!(!progress.status().caught_up, "the first round took an election timeout");
        (0..9).for_each(|_| progress.tick(10));
        progress.accepted(Index(150), &log_after(0, 155), 10);
        assert!(progress.status().caught_up);
        (0..10).for_each(|_| progress.tick(10));
        assert!(!progress.status().caught_up, "the current round takes too long");
    }

    #[test]
    fn window_limits_messages_and_bytes() {
        let config = Config { window_messages: 2, window_bytes: 100, ..Config::new(NodeId(1), 7) };
        let mut window = Window::default();
        assert!(window.has_room(&config));
        window.push(Index(3), 99);
        assert!(window.has_room(&config), "the last append may exceed the byte limit");
        window.push(Index(5), 50);
        assert!(!window.has_room(&config));
        window.release(Index(3));
        assert!(window.has_room(&config));
        window.push(Index(7), 60);
        window.release(Index(6));
        assert!(window.has_room(&config));
        assert_eq!(window.bytes, 60);
    }
}
