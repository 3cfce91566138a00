//! No timer becomes early when the cluster's time leaps, and no schedule and no command with a key runs twice.

use super::*;

const DAY_MS: i64 = 86_400_000;

impl Node {
    /// Does what a leader does when the clocks have moved by so much.
    fn leap(&mut self, ms: i64) {
        let mut event = Event::default();
        if ms < 0 {
            event.back_ms = Some(ms.unsigned_abs());
        } else {
            event.counted_until_ms = Some(self.time_ms);
        }
        self.time_ms = self.time_ms.strict_add_signed(ms);
        self.event(&event).unwrap();
    }

    fn set_timer(&mut self, after_ms: i64) {
        self.run(json!([{"timer": "run", "after_ms": after_ms, "args": {"asks": []}}]));
    }

    /// Returns how long each timer still waits, in the order in which they were set.
    fn waits_ms(&self) -> Vec<i64> {
        let mut select = self.tables.sql.own("SELECT at_ms - ? FROM outrigger_work").unwrap();
        let rows = select.query_map([self.time_ms.cast_signed()], |row| row.get(0)).unwrap();
        rows.map(Result::unwrap).collect()
    }
}

/// Found with a clock that was 20 days ahead for some seconds: a trial ended 19 days early.
#[test]
fn corrected_clock_leaves_each_timer_its_time_whichever_way_it_was_wrong() {
    for wrong_ms in [6_000, 20 * DAY_MS, -6_000, -20 * DAY_MS, -9_000 * DAY_MS] {
        let mut node = Node::new();
        node.set_timer(30 * DAY_MS);
        node.leap(wrong_ms);
        node.time_ms += 1_000;
        node.set_timer(30 * DAY_MS);
        node.time_ms += 1_000;
        node.leap(-wrong_ms);
        assert_eq!(node.waits_ms(), [30 * DAY_MS - 2_000, 30 * DAY_MS - 1_000], "{wrong_ms}");
    }
}

#[test]
fn timer_of_a_clock_that_is_behind_keeps_its_distance_over_an_election_and_a_restart() {
    for wrong_ms in [3_600_000, 20 * DAY_MS] {
        let mut node = Node::new();
        node.leap(-wrong_ms);
        node.set_timer(30 * DAY_MS);
        node.leap(3_000);
        node.leap(wrong_ms + 120_000);
        assert_eq!(node.waits_ms(), [30 * DAY_MS - 123_000], "{wrong_ms}");

        node.leap(wrong_ms);
        assert_eq!(node.waits_ms(), [30 * DAY_MS - 123_000 - wrong_ms], "this one is an outage");
    }
}

#[test]
fn outage_counts_for_a_timer_and_a_clock_that_was_always_ahead_does_not() {
    let mut node = Node::new();
    node.set_timer(30 * DAY_MS);
    node.leap(-365 * DAY_MS);
    assert_eq!(node.waits_ms(), [30 * DAY_MS]);

    node.set_timer(30 * DAY_MS);
    node.leap(DAY_MS);
    assert_eq!(
        node.waits_ms(),
        [30 * DAY_MS, 29 * DAY_MS],
        "the first cannot tell an outage from a correction"
    );
}

/// Beyond 16 leaps, the work of two shares a row.
#[test]
fn timer_from_before_the_kept_leaps_is_not_early() {
    let mut node = Node::new();
    node.set_timer(9_000 * DAY_MS);
    for _ in 0..20 {
        node.leap(-DAY_MS);
    }
    node.leap(20 * DAY_MS);
    assert_eq!(node.waits_ms(), [9_000 * DAY_MS]);
}

impl Node {
    /// Its schedule runs at midnight, and notes the day since the start of the test.
    fn with_daily_schedule() -> Self {
        let mut node = Self::new();
        let migrations = [json!({"name": "m1", "sql": SCHEMA})];
        let tables =
            json!({"migrations": migrations, "schedules": {"daily": {"cron": "0 0 * * *"}}});
        node.tables.serve(Arc::new(Declaration::read(None, &tables).unwrap())).unwrap();
        node.event(&Event::default()).unwrap();
        node
    }

    /// Lets a leader measure so many half days. Returns for which days, from 1 on, the schedule has run meanwhile.
    fn days_of_runs(&mut self, half_days: u32) -> Vec<i64> {
        let mut days = Vec::new();
        for _ in 0..half_days {
            let mut event = Event::default();
            event.plan = self.tables.timers(&Selection::first(0, 0)).unwrap().plans.pop();
            self.event(&event).unwrap();

            self.time_ms += DAY_MS.cast_unsigned() / 2;
            let due = self.tables.agenda().wake_at_ms.filter(|at_ms| *at_ms <= self.time_ms);
            days.extend(
                due.map(|at_ms| at_ms.cast_signed() / DAY_MS - NOON_MS.cast_signed() / DAY_MS),
            );
            self.event(&Event::default()).unwrap();
        }
        days
    }
}

/// Found with a clock that was 15 s ahead: the monthly billing ran twice.
#[test]
fn schedule_skips_the_times_for_which_it_has_run_and_no_other() {
    let mut node = Node::with_daily_schedule();
    assert_eq!(node.days_of_runs(4), [1, 2]);
    node.leap(-2 * DAY_MS);
    assert_eq!(node.days_of_runs(6), [3]);

    // The next run is made up for at once. Then come the days of the wrong clock.
    node.leap(10 * DAY_MS);
    assert_eq!(node.days_of_runs(4), [14, 15]);
    node.leap(-10 * DAY_MS);
    assert_eq!(node.days_of_runs(22), [6, 7, 8, 9, 10, 11, 12, 13, 16]);
}

#[test]
fn run_that_has_become_due_while_the_clock_was_behind_is_made_up_for() {
    let mut node = Node::with_daily_schedule();
    assert_eq!(node.days_of_runs(2), [1]);
    node.leap(-DAY_MS);
    assert_eq!(node.days_of_runs(2), [0; 0]);
    node.leap(DAY_MS);

    // It raises an exception, because it has no arguments, so its attempts count its runs.
    assert!(node.failed()[0].ends_with(" 2 no asks"), "{:?}", node.failed());
}

/// Found with clocks that were 30 hours ahead for some seconds: a retry paid again.
#[test]
fn key_lasts_for_a_day_that_a_leader_has_measured() {
    for wrong_ms in [2 * DAY_MS, -2 * DAY_MS] {
        let mut node = Node::new();
        let pay = |node: &mut Node, key: &str| {
            let args = json!({"asks": ["INSERT INTO t DEFAULT VALUES RETURNING id"]});
            node.batch(&[format!("run {args} {}", json!({"key": key}))]).unwrap().remove(0)
        };
        let first = pay(&mut node, "a");
        node.leap(wrong_ms);
        let second = pay(&mut node, "b");
        assert_eq!(pay(&mut node, "a"), first);

        node.leap(-wrong_ms);
        node.time_ms += DAY_MS.cast_unsigned() - 1;
        assert_eq!([pay(&mut node, "a"), pay(&mut node, "b")], [first, second]);
        node.time_ms += 1;
        assert_eq!([pay(&mut node, "a"), pay(&mut node, "b")], ["[[3]]", "[[4]]"]);
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(20))]

    /// The clock is wrong in any way, and the cluster has outages. In the end, the clock is right.
    #[test]
    fn timer_of_the_right_clock_is_never_early(
        steps in prop::collection::vec((-40..40_i64, any::<bool>()), 1..40),
    ) {
        let mut node = Node::new();
        node.set_timer(9_000 * DAY_MS);
        let (mut error_ms, mut passed_ms) = (0, 0);
        for (days, is_outage) in steps {
            let ms = DAY_MS * if is_outage { days.abs() } else { days };
            *(if is_outage { &mut passed_ms } else { &mut error_ms }) += ms;
            node.leap(ms);
        }
        node.leap(-error_ms);
        prop_assert!(node.waits_ms()[0] >= 9_000 * DAY_MS - passed_ms);
    }
}
