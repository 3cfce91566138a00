//! Decides when a snapshot is due, and when it begins.

use std::time::Duration;

/// Limits of a slot, see [`offset`]. The upper one limits how far the log grows meanwhile.
const MIN_SLOT_MS: u128 = 1 << 7;
const MAX_SLOT_MS: u128 = 1 << 16;

/// Settings of the schedule.
#[derive(Clone, Copy, Debug)]
pub struct Schedule {
    /// Minimum growth of the log since the last snapshot, in bytes.
    pub floor_bytes: u64,
    /// Minimum growth of the log, in percent of the size of the last snapshot.
    pub ratio_percent: u64,
}

impl Schedule {
    /// Whether a snapshot is due. `grown_bytes` is the growth of the log since the last snapshot,
    /// `snapshot_bytes` the size of that snapshot (0 without one). A leader waits for 25 % more
    /// growth, so that its followers take their snapshots first.
    pub fn is_due(&self, grown_bytes: u64, snapshot_bytes: u64, leads: bool) -> bool {
        let share = snapshot_bytes / 100 * self.ratio_percent;
        let limit = self.floor_bytes.max(share);
        grown_bytes >= if leads { limit + limit / 4 } else { limit }
    }
}

/// After a snapshot, the disk rests for this many times as long as it took.
pub(crate) const REST_FACTOR: u32 = 3;
/// Most that the log grows further during that rest.
const MAX_DELAYED_BYTES: u64 = 1 << 30;

/// Returns how much of the growth of the log counts during a rest. Under the heaviest load, snapshots
/// would otherwise write as much as the log.
pub(crate) fn while_resting(grown_bytes: u64) -> u64 {
    (grown_bytes / u64::from(REST_FACTOR + 1)).max(grown_bytes.saturating_sub(MAX_DELAYED_BYTES))
}

/// Returns how long the voter at `place` waits with a snapshot that will take about `expected`.
///
/// A snapshot costs CPU and disk. While one of three voters is slow, the other two are still a
/// quorum. So each voter begins in its own slot of the wall clock, `now`. The length of a slot is a
/// power of two, so that voters with similar times choose the same. If they do not, or if their
/// clocks differ, snapshots can overlap. That is only slower.
pub(crate) fn offset(now: Duration, expected: Duration, place: usize, voters: usize) -> Duration {
    if voters < 2 {
        return Duration::ZERO;
    }
    let slot_ms = expected.as_millis().clamp(MIN_SLOT_MS, MAX_SLOT_MS).next_power_of_two();
    let round_ms = slot_ms * voters as u128;
    let wait_ms = (round_ms + slot_ms * place as u128 - now.as_millis() % round_ms) % round_ms;
    Duration::from_millis(u64::try_from(wait_ms).unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: u64 = 1 << 20;

    #[test]
    fn snapshots_of_voters_do_not_overlap_whenever_they_are_due() {
        let ms = Duration::from_millis;
        let takes = [ms(2_100), ms(4_000), ms(3_000)];
        for step in 0..500 {
            let mut times = [0, 1, 2].map(|place| {
                let due = ms(step * [37, 91, 53][place]);
                let wait = offset(due, takes[place], place, 3);
                assert!(wait < ms(3 * 4_096));
                (due + wait, due + wait + takes[place])
            });
            times.sort();
            assert!(times[0].1 <= times[1].0 && times[1].1 <= times[2].0, "{times:?}");
        }
        assert_eq!(offset(ms(7), takes[0], 0, 1), Duration::ZERO, "the only voter does not wait");
    }

    #[test]
    fn rest_lets_the_log_grow_four_times_as_much_but_by_one_gib_at_most() {
        assert_eq!([256, 1024, 5000].map(|mib| while_resting(mib * MIB) / MIB), [64, 256, 3976]);
    }

    #[test]
    fn snapshot_is_due_at_larger_of_floor_and_ratio() {
        let schedule = Schedule { floor_bytes: 64 * MIB, ratio_percent: 100 };
        // (grown, snapshot, leads) → due
        for (grown, snapshot, leads, due) in [
            (64, 0, false, true),
            (63, 0, false, false),
            (64, 63, false, true),
            (399, 400, false, false),
            (400, 400, false, true),
            (400, 400, true, false),
            (500, 400, true, true),
            (79, 0, true, false),
            (80, 0, true, true),
        ] {
            let is_due = schedule.is_due(grown * MIB, snapshot * MIB, leads);
            assert_eq!(is_due, due, "{grown} {snapshot} {leads}");
        }
    }
}
