//! Decides whether the state machine works. It works if it is idle or makes progress.
//!
//! A slow state machine works. A state machine does not work if it is disconnected, hangs, or fails
//! repeatedly at the same entry. A long query stops its progress, too. So during a query it has
//! more time, as long as its process answers pings.

use std::time::Duration;

use crate::consensus::{Index, MachineState};

/// Maximum time that the state machine may be disconnected or make no progress. After that, the
/// leader transfers leadership.
pub const MACHINE_TIMEOUT: Duration = Duration::from_secs(1);

/// After a failure, the state machine must work for this many times `timeout_ticks`. Until then it
/// is [`MachineState::Recovering`].
const RECOVERY: u64 = 5;
/// During a query, the limit for a state machine without progress is this many times
/// `timeout_ticks`.
const QUERY: u64 = 5;

/// Health of the state machine. Times are in ticks.
#[derive(Debug)]
pub(super) struct Health {
    state: MachineState,
    /// Ticks without progress after which the state machine counts as broken.
    timeout_ticks: u64,
    /// Without more progress, the state machine counts as broken from this tick on. `None` until it
    /// works for the first time.
    works_until: Option<u64>,
    /// Until this tick, a query can extend `works_until`.
    busy_until: u64,
    /// Before this tick, progress does not extend `works_until`. A state machine that reconnects may
    /// fail again at once, for example because of a full disk.
    steady_from: u64,
    /// Such early progress keeps a working state machine so until this tick, or until it disconnects.
    tolerated_until: u64,
    /// A state machine that has needed that does not get it again before this tick.
    tolerant_from: u64,
    /// Before this tick, a working state machine is only [`MachineState::Recovering`].
    trusted_from: u64,
    /// Whether the state machine has answered since its health was last judged.
    pub(super) has_answered: bool,
}

impl Health {
    pub(super) fn new(timeout_ticks: u64) -> Self {
        // The core assumes this state until the first report.
        let state = MachineState::Works;
        let (works_until, busy_until) = (None, 0);
        Self {
            state,
            timeout_ticks,
            works_until,
            busy_until,
            steady_from: 0,
            tolerated_until: 0,
            tolerant_from: 0,
            trusted_from: 0,
            has_answered: false,
        }
    }

    pub(super) fn timeout_ticks(&self) -> u64 {
        self.timeout_ticks
    }

    pub(super) fn is_broken(&self) -> bool {
        matches!(self.state, MachineState::Broken { .. })
    }

    /// Whether the leader has had enough time to transfer leadership. If this node still leads, no
    /// other node has a working state machine.
    pub(super) fn is_broken_for_long(&self, now: u64) -> bool {
        let limit = self.works_until.map_or(0, |until| until + self.timeout_ticks / 2);
        self.is_broken() && now >= limit
    }

    /// Records that the state machine was attached.
    pub(super) fn attached(&mut self, now: u64) {
        if self.works_until.is_some() {
            self.steady_from = now + self.timeout_ticks / 2;
        }
    }

    /// Records that the state machine is disconnected, so no query keeps it busy.
    pub(super) fn detached(&mut self) {
        (self.busy_until, self.tolerated_until) = (0, 0);
    }

    /// Records that the state machine must not be used, so that nobody waits for its timeout.
    pub(super) fn stopped(&mut self, now: u64) {
        self.works_until = self.works_until.min(Some(now));
        self.detached();
    }

    /// Records that the state machine has an unanswered query, and that its process answers pings.
    pub(super) fn is_busy(&mut self, now: u64) {
        if !self.is_broken() {
            let until = self.busy_until.min(now + self.timeout_ticks);
            self.works_until = self.works_until.max(Some(until));
        }
    }

    fn works(&self, now: u64) -> bool {
        self.works_until.is_some_and(|until| now < until.max(self.tolerated_until))
    }

    /// Updates the state, and returns it if it has changed. `is_well` is true if the state machine
    /// is idle, or has made progress since the last call. `given` is the last entry that it got.
    pub(super) fn observe(
        &mut self,
        now: u64,
        is_well: bool,
        given: Index,
    ) -> Option<MachineState> {
        if is_well && now >= self.steady_from {
            if self.is_broken() && self.works_until.is_some() {
                self.trusted_from = now + RECOVERY * self.timeout_ticks;
            }
            self.works_until = Some(now + self.timeout_ticks);
            self.busy_until = now + QUERY * self.timeout_ticks;
        } else if is_well && self.works(now) && now >= self.tolerant_from {
            self.tolerated_until = now + self.timeout_ticks;
        }
        let works = self.works(now);
        if works && self.works_until <= Some(now) {
            self.tolerant_from = now + RECOVERY * self.timeout_ticks;
            // The time for a transfer of the leadership begins only with the verdict.
            self.works_until = Some(now);
        }
        let state = if works && now >= self.trusted_from {
            MachineState::Works
        } else if works {
            MachineState::Recovering
        } else {
            MachineState::Broken { given }
        };
        let has_changed = state != self.state;
        self.state = state;
        has_changed.then_some(state)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const GIVEN: Index = Index(7);
    const BROKEN: MachineState = MachineState::Broken { given: GIVEN };

    /// Returns all changes of the state with their ticks. The state machine is well only at the
    /// ticks in `well`.
    fn reports(well: &[u64], until: u64) -> Vec<(u64, MachineState)> {
        let mut health = Health::new(10);
        let look = |now| Some((now, health.observe(now, well.contains(&now), GIVEN)?));
        (0..until).filter_map(look).collect()
    }

    #[test]
    fn machine_works_once_it_is_attached() {
        use MachineState::Works;
        assert_eq!(reports(&[], 100), [(0, BROKEN)]);
        assert_eq!(reports(&[3, 12, 21, 30], 40), [(0, BROKEN), (3, Works)]);
    }

    #[test]
    fn recovered_machine_is_trusted_after_a_delay() {
        use MachineState::{Recovering, Works};
        let well: Vec<u64> = [5].into_iter().chain((40..100).step_by(9)).collect();
        let expected = [(0, BROKEN), (5, Works), (15, BROKEN), (40, Recovering), (90, Works)];
        assert_eq!(reports(&well, 100), expected);
    }

    /// Returns the tick from which a state machine that was well at tick 0 counts as broken. Its
    /// process answers pings before `silent_from`, and disconnects at `gone_at`.
    fn broken_at(silent_from: u64, gone_at: u64) -> u64 {
        let mut health = Health::new(10);
        let mut look = |now| {
            if now == gone_at {
                health.detached();
            }
            if now > 0 && now < silent_from {
                health.is_busy(now);
            }
            health.observe(now, now == 0, GIVEN) == Some(BROKEN)
        };
        (0..100).find(|now| look(*now)).expect("it is broken in the end")
    }

    #[test]
    fn busy_machine_has_more_time_while_its_process_answers() {
        assert_eq!(broken_at(0, 100), 10);
        assert_eq!(broken_at(8, 100), 17);
        assert_eq!(broken_at(100, 100), 50);
        assert_eq!(broken_at(100, 8), 17, "a disconnected machine is not busy");
    }

    #[test]
    fn machine_that_reconnects_repeatedly_is_broken() {
        let mut health = Health::new(10);
        let mut states = Vec::new();
        for now in 0..40 {
            // Connected for four ticks out of six.
            if now % 6 == 0 {
                health.attached(now);
            } else if now % 6 == 4 {
                health.detached();
            }
            states.extend(health.observe(now, now % 6 < 4, GIVEN));
        }
        assert_eq!(states, [BROKEN]);
    }

    /// Returns the changes for a state machine that is connected and well during these spans.
    fn reports_while_connected(spans: &[(u64, u64)]) -> Vec<(u64, MachineState)> {
        let mut health = Health::new(10);
        let look = |now| {
            if spans.iter().any(|(_, end)| *end == now) {
                health.detached();
            }
            if spans.iter().any(|(start, _)| *start == now) {
                health.attached(now);
            }
            let is_well = spans.iter().any(|(start, end)| (*start..*end).contains(&now));
            Some((now, health.observe(now, is_well, GIVEN)?))
        };
        (0..40).filter_map(look).collect()
    }

    /// Found by a test of rollouts: a node was ready after a restart of its program, and then not.
    #[test]
    fn machine_that_is_back_in_time_stays_working() {
        for back in 1..10 {
            assert_eq!(reports_while_connected(&[(0, 1), (back, 40)]), [], "back at {back}");
        }
    }

    #[test]
    fn machine_that_is_back_in_time_but_fails_again_is_broken_at_once() {
        for pause in [0, 1] {
            let spans = [(0, 1), (8, 12), (12 + pause, 16)];
            assert_eq!(reports_while_connected(&spans), [(12, BROKEN)]);
        }
    }

    #[test]
    fn machine_that_is_just_in_time_again_and_again_is_not_trusted() {
        let reports = reports_while_connected(&[(0, 6), (14, 20), (28, 34)]);
        assert_eq!(reports, [(29, BROKEN), (33, MachineState::Recovering)]);
    }

    #[test]
    fn machine_that_fails_repeatedly_is_not_trusted() {
        let flaps: Vec<u64> = (0..400).step_by(30).collect();
        let states: Vec<_> = reports(&flaps, 400).into_iter().map(|(_, state)| state).collect();
        assert_eq!(states.iter().filter(|state| **state == MachineState::Works).count(), 0);
        assert!(states.len() > 20);
    }
}
