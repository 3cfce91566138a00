//! The cluster's time: what a leader writes into new entries. No I/O.
//!
//! It follows a majority of the voters' clocks that agree within a second. Without such a majority,
//! it continues on the steady (monotonic) clock of this node. It never goes back along the log,
//! except at an entry of the kind [`Kind::SetTime`]. Without that entry, the error of one leader
//! would stay for good. Greetings carry the clocks, so a node knows the time before it leads.
//!
//! The only voter has no other clock to compare with. So it doubts a jump of more than a day for five minutes, in which
//! somebody can correct the clock before all timers of that time fire.
//!
//! Only time that a leader has measured on its steady clock *counts* against leases and sessions. Before
//! a stamp that is further ahead, the leader writes a *pause*: an event that says how far time has counted.
//!
//! A wall clock is kept as its *epoch*: what it showed when the steady clock was 0.

use std::collections::{BTreeMap, VecDeque};

use crate::command::{Command, Kind};
use crate::consensus::{Entry, Index, Membership, NodeId, Payload, Term};

/// Clocks agree if they differ by at most this.
pub(crate) const TOLERANCE_MS: u64 = 1_000;
/// A slower answer says too little about the clock of a peer.
const MAX_ROUND_TRIP_MS: u64 = 500;
/// How long the reading of a peer's clock counts.
const READING_MS: u64 = 5_000;
/// If the own wall clock moves by more than this against the steady one, it is compared again.
const STEP_MS: u64 = 20;
/// A log that is ahead by at most this waits for the clocks. One that stays further ahead for this
/// long is set back.
const PATIENCE_MS: u64 = 5_000;
/// Entries that set the time back are seconds apart. No more than these are uncommitted at a time.
const MAX_SET_BACKS: usize = 16;
/// A smaller step gets no entry. The two clocks are not read at the same moment.
const MIN_PAUSE_MS: u64 = 50;
/// A longer time without a sign of the leader does not count: it may have been suspended.
const MAX_SILENCE_MS: u64 = 2_000;
/// The only voter does not follow a longer jump ahead at once: a day, and what two readings of a clock can differ.
const DOUBTED_JUMP_MS: i64 = 24 * 60 * 60 * 1000 + TOLERANCE_MS.cast_signed();
const DOUBT_MS: u64 = 5 * 60 * 1000;

/// Which clock the cluster's time follows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Source {
    /// The own one belongs to a majority.
    Own,
    /// A majority without the own clock has this epoch.
    Others(i64),
    /// No majority agrees. Contains the epoch of the last one that did.
    Steady(Option<i64>),
}

/// The clocks that this node knows, and the time of its log. All in milliseconds.
#[derive(Debug)]
pub(crate) struct Clock {
    node: NodeId,
    membership: Membership,
    wall_ms: u64,
    steady_ms: u64,
    /// The epoch of each clock, with the steady time of its reading.
    readings: BTreeMap<NodeId, (i64, u64)>,
    source: Source,
    /// The last stamp in the log, and the steady time at which it came.
    stamp: (u64, u64),
    /// The last entries that set the time back, each with `stamp` before it.
    set_backs: VecDeque<(Index, (u64, u64))>,
    ahead_since_ms: Option<u64>,
    /// The last stamp in the log, plus the time that has counted since. 0 if that entry is lost.
    counted_ms: u64,
    /// Whether no entry has had a stamp yet. Then there is no lease or session that a pause could spare.
    is_first: bool,
    /// The term of the last sign of a leader, and its steady time.
    led: Option<(Term, u64)>,
    /// The epoch of the cluster's time when all clocks last agreed.
    common_epoch: Option<i64>,
    /// The steady time at which the only voter will follow the jump of its clock.
    doubts_until_ms: Option<u64>,
}

/// A jump of the only voter's clock, which the cluster's time has not followed yet.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Doubt {
    pub(crate) ahead_ms: u64,
    pub(crate) left_ms: u64,
}

/// The clocks of a majority have left those of the others.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Step {
    pub(crate) ahead_ms: i64,
    pub(crate) moved: Vec<NodeId>,
    pub(crate) stayed: Vec<NodeId>,
}

impl Clock {
    pub(crate) fn new(node: NodeId, membership: Membership) -> Self {
        Self {
            node,
            membership,
            wall_ms: 0,
            steady_ms: 0,
            readings: BTreeMap::new(),
            source: Source::Steady(None),
            stamp: (0, 0),
            set_backs: VecDeque::new(),
            ahead_since_ms: None,
            counted_ms: 0,
            is_first: false,
            led: None,
            common_epoch: None,
            doubts_until_ms: None,
        }
    }

    pub(crate) fn wall_ms(&self) -> u64 {
        self.wall_ms
    }

    pub(crate) fn steady_ms(&self) -> u64 {
        self.steady_ms
    }

    /// Takes what the two clocks of this node show.
    pub(crate) fn advance(&mut self, wall_ms: u64, steady_ms: u64) {
        (self.wall_ms, self.steady_ms) = (wall_ms, steady_ms);
        let is_compared = self.readings.get(&self.node).is_some_and(|(known, at_ms)| {
            known.abs_diff(epoch(wall_ms, steady_ms)) <= STEP_MS && steady_ms < at_ms + TOLERANCE_MS
        });
        if !is_compared {
            self.compare();
        }
        self.note_log_ahead();
    }

    pub(crate) fn follow_membership(&mut self, membership: &Membership) {
        self.membership.clone_from(membership);
        self.compare();
    }

    /// Takes the wall clock in the answer of a peer that was asked at the steady time `asked_ms`.
    pub(crate) fn read_peer(&mut self, peer: NodeId, wall_ms: u64, asked_ms: u64) {
        if self.steady_ms <= asked_ms + MAX_ROUND_TRIP_MS {
            let at_ms = asked_ms.midpoint(self.steady_ms);
            self.readings.insert(peer, (epoch(wall_ms, at_ms), at_ms));
            self.compare();
        }
    }

    fn compare(&mut self) {
        let (before, own) = (self.epoch(), epoch(self.wall_ms, self.steady_ms));
        self.readings.retain(|_, (_, at_ms)| self.steady_ms < *at_ms + READING_MS);
        self.readings.insert(self.node, (own, self.steady_ms));
        let is_near =
            |lowest: i64, epoch| lowest <= epoch && lowest.abs_diff(epoch) <= TOLERANCE_MS;
        let voters = self.readings.iter().filter(|(node, _)| self.membership.is_voter(**node));
        // The lowest clock of each majority that agrees.
        let majorities = voters.map(|(_, (epoch, _))| *epoch).filter(|lowest| {
            self.membership.is_quorum(|voter| {
                self.readings.get(&voter).is_some_and(|(epoch, _)| is_near(*lowest, *epoch))
            })
        });
        self.source = match majorities.max_by_key(|lowest| (is_near(*lowest, own), *lowest)) {
            Some(lowest) if is_near(lowest, own) => Source::Own,
            Some(lowest) => Source::Others(lowest),
            None => Source::Steady(before),
        };

        // A clock that was behind the log may jump back to it.
        let of_log = epoch(self.stamp.0, self.stamp.1);
        let has_jumped = self.membership.is_sole_voter(self.node)
            && before
                .is_some_and(|before| own.saturating_sub(before.max(of_log)) > DOUBTED_JUMP_MS);
        let until_ms = self.doubts_until_ms.unwrap_or(self.steady_ms + DOUBT_MS);
        self.doubts_until_ms = (has_jumped && self.steady_ms < until_ms).then_some(until_ms);
        if self.doubts_until_ms.is_some() {
            self.source = Source::Steady(before);
        }

        if self.is_agreed() && self.offsets_ms().all(|(_, ms)| ms.unsigned_abs() <= TOLERANCE_MS) {
            self.common_epoch = self.epoch();
        }
        self.note_log_ahead();
    }

    pub(crate) fn doubt(&self) -> Option<Doubt> {
        Some(Doubt {
            left_ms: self.doubts_until_ms?.saturating_sub(self.steady_ms),
            ahead_ms: self.wall_ms.saturating_sub(self.clocks_ms()?),
        })
    }

    /// Returns the step, if each clock that differs from the cluster's time has only kept its course.
    pub(crate) fn step(&self) -> Option<Step> {
        let (now, common) = self.epoch().filter(|_| self.is_agreed()).zip(self.common_epoch)?;
        let is_near =
            |node: &NodeId, epoch: i64| self.readings[node].0.abs_diff(epoch) <= TOLERANCE_MS;
        let (moved, stayed): (Vec<_>, Vec<_>) =
            self.readings.keys().partition(|it| is_near(it, now));
        let is_step = !stayed.is_empty() && stayed.iter().all(|it| is_near(it, common));
        is_step.then(|| Step { ahead_ms: now.saturating_sub(common), moved, stayed })
    }

    /// This node leads, or has just heard from the leader.
    pub(crate) fn note_leader(&mut self, term: Term) {
        if let Some((before, at_ms)) = self.led.replace((term, self.steady_ms))
            && before == term
            && self.counted_ms > 0
            && self.steady_ms <= at_ms + MAX_SILENCE_MS
        {
            self.counted_ms = self.counted_ms.saturating_add(self.steady_ms.saturating_sub(at_ms));
        }
    }

    /// Returns a function that takes the stamps of the next entries. It returns how far time has
    /// counted, if a pause must come before that entry.
    pub(crate) fn pauses(&self) -> impl FnMut(u64) -> Option<u64> + use<> {
        let mut counted_ms = Some(self.counted_ms).filter(|_| !self.is_first);
        move |stamp_ms| {
            let before_ms = counted_ms.unwrap_or(stamp_ms);
            counted_ms = Some(before_ms.max(stamp_ms));
            (stamp_ms > before_ms.saturating_add(MIN_PAUSE_MS)).then_some(before_ms)
        }
    }

    /// Says that the entries which this clock gets begin with the first one of the cluster.
    pub(crate) fn note_whole_log(&mut self) {
        self.is_first = true;
    }

    fn note_log_ahead(&mut self) {
        self.ahead_since_ms =
            self.far_behind_ms().and(self.ahead_since_ms.or(Some(self.steady_ms)));
    }

    /// The epoch of the cluster's time; `None` if no majority has agreed since the start.
    fn epoch(&self) -> Option<i64> {
        match self.source {
            Source::Own => self.readings.get(&self.node).map(|(epoch, _)| *epoch),
            Source::Others(epoch) => Some(epoch),
            Source::Steady(epoch) => epoch,
        }
    }

    /// Whether the clocks of a majority agree.
    pub(crate) fn is_agreed(&self) -> bool {
        !matches!(self.source, Source::Steady(_))
    }

    /// The time by the clocks, whatever the log says.
    fn clocks_ms(&self) -> Option<u64> {
        if self.source == Source::Own {
            return Some(self.wall_ms);
        }
        self.epoch().map(|epoch| self.steady_ms.saturating_add_signed(epoch))
    }

    /// Returns how far each known clock is ahead of the cluster's time.
    pub(crate) fn offsets_ms(&self) -> impl Iterator<Item = (NodeId, i64)> {
        let base = self.epoch().unwrap_or_else(|| epoch(self.next_stamp_ms(), self.steady_ms));
        self.readings.iter().map(move |(node, (epoch, _))| (*node, epoch.saturating_sub(base)))
    }

    /// Returns the stamp for a new entry.
    pub(crate) fn next_stamp_ms(&self) -> u64 {
        let (stamp_ms, at_ms) = self.stamp;
        match self.clocks_ms() {
            Some(now_ms) if stamp_ms <= now_ms.saturating_add(PATIENCE_MS) => now_ms.max(stamp_ms),
            None if stamp_ms == 0 => self.wall_ms,
            // The time must not stand still for long, or no session would expire.
            Some(_) | None => stamp_ms.saturating_add(self.steady_ms.saturating_sub(at_ms)),
        }
    }

    /// Returns the time to which a leader must set the log back now.
    pub(crate) fn due_set_back_ms(&self) -> Option<u64> {
        let since_ms = self.ahead_since_ms?;
        self.far_behind_ms().filter(|_| self.steady_ms >= since_ms + PATIENCE_MS)
    }

    /// The time of a majority of the clocks, if the log is far ahead of it.
    fn far_behind_ms(&self) -> Option<u64> {
        let is_far_behind = |now_ms: &u64| self.stamp.0 > now_ms.saturating_add(PATIENCE_MS);
        self.clocks_ms().filter(|_| self.is_agreed()).filter(is_far_behind)
    }

    /// The last entry that has set the time back.
    pub(crate) fn set_back_at(&self) -> Option<Index> {
        self.set_backs.back().map(|(index, _)| *index)
    }

    /// Follows a change of the log: first the truncation, then the new entries.
    pub(crate) fn follow_log(&mut self, truncate_from: Option<Index>, entries: &[Entry]) {
        let is_lost = |index| truncate_from.is_some_and(|from| from <= index);
        while let Some((_, before)) = self.set_backs.pop_back_if(|(index, _)| is_lost(*index)) {
            self.stamp = before;
        }
        if truncate_from.is_some() {
            self.counted_ms = 0;
        }
        for entry in entries {
            let Payload::Command(payload) = &entry.payload else { continue };
            if payload.first() == Some(&(Kind::SetTime as u8)) {
                self.set_backs.push_back((entry.id.index, self.stamp));
                self.set_backs.drain(..self.set_backs.len().saturating_sub(MAX_SET_BACKS));
            }
            self.note_logged(Command::time_ms_of(payload));
        }
    }

    /// Takes the time of a snapshot, unless the log has a stamp and continues after the snapshot.
    pub(crate) fn follow_snapshot(&mut self, time_ms: u64, log_continues: bool) {
        self.is_first &= time_ms == 0;
        // If the first command of the log sets the time back and is lost, this time holds again.
        if let Some((_, before @ (0, _))) = self.set_backs.front_mut() {
            *before = (time_ms, self.steady_ms);
        }
        if self.stamp.0 == 0 || !log_continues {
            self.note_logged(time_ms);
        }
    }

    fn note_logged(&mut self, time_ms: u64) {
        self.note_stamp(time_ms);
        if time_ms != 0 {
            self.counted_ms = time_ms;
            self.is_first = false;
            self.led.iter_mut().for_each(|(_, at_ms)| *at_ms = self.steady_ms);
        }
    }

    /// Takes the stamp of the newest entry.
    pub(crate) fn note_stamp(&mut self, time_ms: u64) {
        if time_ms != 0 && time_ms != self.stamp.0 {
            self.stamp = (time_ms, self.steady_ms);
        }
    }
}

fn epoch(wall_ms: u64, steady_ms: u64) -> i64 {
    wall_ms.checked_signed_diff(steady_ms).unwrap_or(i64::MAX)
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;
    use crate::consensus::{LogId, Term};

    const DAY: u64 = 86_400_000;
    const NOW: u64 = 20_000 * DAY;

    /// Node 1 of this many voters. All other nodes are learners.
    fn of_voters(voters: u64) -> Clock {
        let voters = (1..=voters).map(NodeId).collect();
        Clock::new(NodeId(1), Membership { voters, ..Membership::default() })
    }

    /// Shows the clocks of the nodes from 1 on, which had these epochs.
    fn show(clock: &mut Clock, steady_ms: u64, epochs: &[u64]) {
        clock.advance(epochs[0] + steady_ms, steady_ms);
        for (node, epoch) in (2..).zip(&epochs[1..]) {
            clock.read_peer(NodeId(node), epoch + steady_ms, steady_ms);
        }
    }

    fn append(clock: &mut Clock, index: u64, kind: Kind, time_ms: u64) {
        let command =
            Command { kind, time_ms, session: 0, sequence: 0, acked_below: 0, body: Bytes::new() };
        let id = LogId::new(Term(1), Index(index));
        clock.follow_log(None, &[Entry { id, payload: Payload::Command(command.encode()) }]);
    }

    #[test]
    fn time_follows_a_majority_of_all_voters_or_the_last_stamp() {
        const STAMP: u64 = NOW - 60_000;
        for (voters, epochs, expected) in [
            (1, &[NOW][..], NOW),
            (3, &[NOW + 900, NOW, NOW], NOW + 900),
            (3, &[NOW + 2_000, NOW, NOW], NOW),
            (3, &[NOW + 365 * DAY, NOW, NOW], NOW),
            (3, &[NOW - DAY, NOW, NOW], NOW),
            (3, &[NOW, NOW + DAY, NOW], NOW),
            (3, &[NOW + DAY, NOW, NOW, NOW + DAY, NOW + DAY], NOW),
            (3, &[NOW + DAY, NOW], STAMP),
            (5, &[NOW + DAY, NOW + DAY, NOW], STAMP),
            (5, &[0, u64::MAX - 7, NOW, NOW, NOW], NOW),
        ] {
            let mut clock = of_voters(voters);
            append(&mut clock, 1, Kind::Apply, STAMP);
            show(&mut clock, 7, epochs);
            let found = (clock.next_stamp_ms(), clock.is_agreed());
            assert_eq!(found, (expected + 7, expected != STAMP), "{voters} voters: {epochs:?}");
        }
    }

    #[test]
    fn jump_of_the_own_clock_reaches_no_stamp_even_without_a_majority() {
        for epochs in [&[NOW, NOW][..], &[NOW, NOW, NOW]] {
            let mut clock = of_voters(3);
            show(&mut clock, 0, epochs);
            for steady_ms in [1, DAY] {
                show(&mut clock, steady_ms, &[NOW + DAY]);
                assert_eq!(clock.next_stamp_ms(), NOW + steady_ms);
                assert_eq!(clock.offsets_ms().next(), Some((NodeId(1), DAY.cast_signed())));
            }
            assert!(!clock.is_agreed(), "the readings have expired");
        }
    }

    #[test]
    fn only_steady_time_under_one_leader_counts() {
        let mut clock = of_voters(1);
        let pause = |clock: &mut Clock, steady_ms, epoch, term| {
            show(clock, steady_ms, &[epoch]);
            clock.note_leader(Term(term));
            clock.pauses()(clock.next_stamp_ms())
        };
        append(&mut clock, 1, Kind::Apply, NOW);
        assert_eq!([0, 1_000, 2_000].map(|at| pause(&mut clock, at, NOW, 1)), [None; 3]);
        assert_eq!(pause(&mut clock, 2_500, NOW + DAY, 1), Some(NOW + 2_500), "a step");
        append(&mut clock, 2, Kind::Event, NOW + DAY + 2_500);
        assert_eq!(pause(&mut clock, 3_000, NOW + DAY, 1), None);
        assert_eq!(pause(&mut clock, 3_400, NOW + DAY, 2), Some(NOW + DAY + 3_000), "an election");
        assert_eq!(pause(&mut clock, 9_000, NOW + DAY, 2), Some(NOW + DAY + 3_000), "a suspension");
        clock.follow_log(Some(Index(2)), &[]);
        assert_eq!(pause(&mut clock, 9_001, NOW + DAY, 2), Some(0), "the first pause is lost");
    }

    #[test]
    fn majority_that_steps_is_named_and_a_single_clock_is_not() {
        let mut clock = of_voters(3);
        show(&mut clock, 0, &[NOW; 3]);
        show(&mut clock, 1, &[NOW, NOW + DAY, NOW]);
        assert_eq!(clock.step(), None);
        show(&mut clock, 2, &[NOW, NOW + DAY, NOW + DAY]);
        let (moved, stayed) = (vec![NodeId(2), NodeId(3)], vec![NodeId(1)]);
        assert_eq!(clock.step(), Some(Step { ahead_ms: DAY.cast_signed(), moved, stayed }));
        show(&mut clock, 3, &[NOW + DAY; 3]);
        assert_eq!(clock.step(), None);
    }

    #[test]
    fn only_voter_follows_a_jump_of_more_than_a_day_after_five_minutes() {
        let mut clock = of_voters(1);
        let mut stamp_at = |steady_ms, epoch| {
            show(&mut clock, steady_ms, &[epoch]);
            (clock.next_stamp_ms() - steady_ms, clock.doubt().map(|doubt| doubt.left_ms))
        };
        assert_eq!(stamp_at(0, NOW), (NOW, None));
        assert_eq!(stamp_at(1_000, NOW + 20 * DAY), (NOW, Some(DOUBT_MS)));
        assert_eq!(stamp_at(9_000, NOW), (NOW, None), "the clock is corrected");

        assert_eq!(stamp_at(10_000, NOW + 20 * DAY), (NOW, Some(DOUBT_MS)));
        assert_eq!(stamp_at(9_000 + DOUBT_MS, NOW + 20 * DAY), (NOW, Some(1_000)));
        assert_eq!(stamp_at(10_000 + DOUBT_MS, NOW + 20 * DAY), (NOW + 20 * DAY, None));
        assert_eq!(stamp_at(11_000 + DOUBT_MS, NOW + 21 * DAY), (NOW + 21 * DAY, None));
    }

    #[test]
    fn sluggish_answer_is_no_reading() {
        let mut clock = of_voters(3);
        show(&mut clock, 9_000, &[NOW]);
        clock.read_peer(NodeId(2), NOW, 0);
        assert_eq!(clock.offsets_ms().count(), 1);
    }

    #[test]
    fn log_that_is_ahead_is_set_back_once_and_again_if_that_entry_is_lost() {
        let mut clock = of_voters(3);
        append(&mut clock, 1, Kind::Apply, NOW + 365 * DAY);
        let due = |clock: &mut Clock, seconds: u64, epochs: &[u64]| {
            // Without fresh readings, the majority would be lost in between.
            let between = clock.steady_ms / 1_000 + 1..=seconds;
            between.for_each(|second| show(clock, second * 1_000, epochs));
            clock.due_set_back_ms()
        };
        assert_eq!([0, 9].map(|at| due(&mut clock, at, &[NOW])), [None; 2], "no majority");
        assert_eq!([10, 15].map(|at| due(&mut clock, at, &[NOW; 2])), [None, Some(NOW + 15_000)]);
        append(&mut clock, 2, Kind::SetTime, NOW + 15_000);
        assert_eq!([16, 30].map(|at| due(&mut clock, at, &[NOW; 2])), [None; 2]);
        clock.follow_snapshot(NOW + 365 * DAY, true);
        assert_eq!(clock.next_stamp_ms(), NOW + 30_000, "the log is newer than the snapshot");
        clock.follow_log(Some(Index(2)), &[]);
        assert_eq!([31, 36].map(|at| due(&mut clock, at, &[NOW; 2])), [None, Some(NOW + 36_000)]);
    }

    #[test]
    fn time_of_the_snapshot_holds_again_if_all_entries_that_set_it_back_are_lost() {
        for entries in [1, 2] {
            let mut clock = of_voters(3);
            (1..=entries).for_each(|at| append(&mut clock, 7 + at, Kind::SetTime, NOW - at * DAY));
            clock.follow_snapshot(NOW + DAY, true);
            clock.follow_log(Some(Index(8)), &[]);
            assert_eq!(clock.next_stamp_ms(), NOW + DAY, "{entries} entries");
        }
    }
}
