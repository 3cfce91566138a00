use super::*;

fn with(names: &[&str]) -> Effects {
    let mut effects = Effects::default();
    for (index, name) in (1..).zip(names) {
        let (id, name) = (format!("{index}-0"), (*name).to_owned());
        let summary = Summary { id, name, time_ms: 0, data: String::new() };
        effects.add(Position(index, 0), summary, 0);
    }
    effects
}

#[test]
fn pauses_double_up_to_five_minutes() {
    let (mut effects, mut now_ms) = (with(&["mail"]), 0);
    for (attempt, pause_s) in (1..).zip([1, 2, 4, 8, 16, 32, 64, 128, 256, 300, 300]) {
        assert_eq!(effects.start(now_ms), [(Position(1, 0), attempt)]);
        effects.end(Position(1, 0), Attempt::Failed("down".to_owned()), now_ms);
        now_ms += pause_s * 1000;
        assert_eq!(effects.due(now_ms - 1), []);
    }
    effects.retry(None, now_ms - 1000);
    assert_eq!(effects.due(now_ms - 1000), [Position(1, 0)]);
    let warnings: Vec<_> = effects.warnings(now_ms).collect();
    assert_eq!(warnings, ["the effect 1-0 (mail) has failed, and is tried again: down"]);
}

#[test]
fn effects_that_hang_leave_room_for_other_names() {
    let mut effects = with(&[["mail"; 20], ["hook"; 20], ["sms"; 20]].concat());
    let started = effects.start(0).into_iter().map(|(position, _)| position.0);
    assert!(started.eq((1..=8).chain(21..=24).chain(41..=42)));
    assert_eq!(effects.due(1), []);
    effects.end(Position(41, 0), Attempt::Gone, 1);
    assert_eq!(effects.due(1), [Position(43, 0)]);
    assert_eq!([SLOW_MS - 1, SLOW_MS].map(|now_ms| effects.warnings(now_ms).count()), [0, 1]);
}

#[test]
fn name_with_too_many_effects_hides_no_other_and_loses_none() {
    let mut effects = with(&[vec!["mail"; MAX_TRACKED], vec!["charge"]].concat());
    let started = effects.start(0).into_iter().map(|(position, _)| position.0);
    assert!(effects.has_room() && started.eq((1..=8).chain([100_001])));
    (1..10_000).for_each(|index| effects.remove(Position(index, 0)));
    assert_eq!(effects.take_left_out(), None);
    effects.remove(Position(10_000, 0));
    assert_eq!([(); 2].map(|()| effects.take_left_out()), [Some(Position(20_001, 0)), None]);
    (0..=100_001).for_each(|index| effects.remove(Position(index, 0)));
    assert!(effects.queues.is_empty());
}

/// Found by review: with a million mails that drained, the list never came to a new charge.
#[test]
fn backlog_is_listed_again_only_until_its_name_has_too_many() {
    let mut effects = with(&["mail"]);
    let summary = effects.waiting[&Position(1, 0)].summary.clone();
    // Returns how many are listed, until the last mail has been passed.
    let list = |effects: &mut Effects, mut from: Position| {
        let mut listed = 0;
        while let index @ ..=50_000 = from.0 + from.1.min(1) {
            effects.add(Position(index, 0), summary.clone(), 0);
            (from, listed) = (effects.list_after(Position(index, 0)), listed + 1);
        }
        listed
    };
    assert_eq!(list(&mut effects, Position(1, 0)), 50_000);
    for (done, expected) in [(0, 10_001), (10_000, 10_001), (20_000, 10_000)] {
        (1..=10_000).for_each(|index| effects.remove(Position(done + index, 0)));
        let from = effects.take_left_out().unwrap();
        assert_eq!(list(&mut effects, from), expected);
        assert!(effects.waiting.keys().map(|it| it.0).eq(done + 10_001..=done + 30_000));
    }
    effects.forget_list();
    assert_eq!(list(&mut effects, Position(30_001, 0)), 20_000);
}

/// Found by review: each return to the mails made the search for the last `sms` begin again.
#[test]
fn list_that_returns_for_one_name_keeps_its_progress_for_another() {
    const END: u64 = 100_000;
    let mut effects = with(&["sms"]);
    let summary = effects.waiting[&Position(1, 0)].summary.clone();
    // Lists at most so many, and returns the next index.
    let list = |effects: &mut Effects, mut from: Position, most: u64| {
        let index = |position: Position| position.0 + position.1.min(1);
        for _ in 0..most {
            let at @ ..=END = index(from) else { break };
            let name = if at <= 25_000 { "sms" } else { "mail" }.to_owned();
            effects.add(Position(at, 0), Summary { name, ..summary.clone() }, 0);
            from = effects.list_after(Position(at, 0));
        }
        index(from)
    };
    assert_eq!(list(&mut effects, Position(1, 0), END), END + 1);
    for (first_done, most, next) in [(1, 60_000, 80_001), (25_001, 30_001, END + 1)] {
        (0..10_000).for_each(|index| effects.remove(Position(first_done + index, 0)));
        let from = effects.take_left_out().unwrap();
        assert_eq!(list(&mut effects, from, most), next);
    }
    assert!(effects.waiting.keys().map(|it| it.0).eq((10_001..=25_000).chain(35_001..=55_000)));
}

#[test]
fn effect_that_fails_again_and_again_does_not_starve_later_ones() {
    let mut effects = with(&["mail"; 9]);
    for (position, _) in effects.start(0) {
        effects.end(position, Attempt::Failed(String::new()), 0);
    }
    assert_eq!(effects.due(LONGEST_PAUSE_MS)[0], Position(9, 0));
}

#[test]
fn outcome_waits_for_the_log_and_is_not_tried_again() {
    let mut effects = with(&["mail"]);
    effects.start(0);
    effects.end(Position(1, 0), Attempt::Done("sent".to_owned()), 0);
    assert_eq!(effects.due(LONGEST_PAUSE_MS), []);
    let event = Event::outcome("1-0", Ok("sent".to_owned()));
    assert_eq!(effects.ended(), [(Position(1, 0), event)]);
}

fn paced(names: &[&str], at_once: u32, interval_us: u64) -> Effects {
    let mut effects = with(names);
    let paces = [("charge".to_owned(), Pace { at_once, interval_us })].into();
    effects.note_queues(Queues { paces, withdrawn: Vec::new(), edits: 0 }, 0);
    effects
}

#[test]
fn name_with_a_pace_has_its_own_places_and_the_others_keep_theirs() {
    let mut effects = paced(&[vec!["charge"; 600], vec!["mail"; 20]].concat(), 500, 0);
    let mut started: Vec<_> =
        effects.start(0).into_iter().map(|(position, _)| position.0).collect();
    started.sort_unstable();
    assert!(started.into_iter().eq((1..=500).chain(601..=608)));
    (1..=20).for_each(|index| effects.end(Position(index, 0), Attempt::Done(String::new()), 0));
    effects.end(Position(601, 0), Attempt::Done(String::new()), 0);
    assert!(effects.due(0).into_iter().map(|it| it.0).eq((501..=520).chain([609])));
}

#[test]
fn new_leader_keeps_the_distance_to_the_last_call_of_the_former_one() {
    for (last_entry, first_ms) in [(1, 67_000), (0, 8_000)] {
        let mut effects = paced(&[], 1, 60_000_000);
        effects.take_over(7_000, Index(last_entry));
        let summary = with(&["charge"]).waiting[&Position(1, 0)].summary.clone();
        effects.add(Position(1, 0), summary, 7_000);
        assert_eq!([first_ms - 1, first_ms].map(|ms| effects.due(ms).len()), [0, 1]);
    }
}

#[test]
fn rate_holds_in_each_second_also_after_a_pause() {
    let mut effects = paced(&["charge"; 1000], 1000, 10_000);
    for second in [5, 6, 60] {
        let ticks = (second * 1000..second * 1000 + 1000).step_by(10);
        let started: usize = ticks.map(|now_ms| effects.start(now_ms).len()).sum();
        assert!((100..=102).contains(&started), "{started} in second {second}");
    }
}

#[test]
fn pauses_of_tables_are_spread() {
    let mut effects = paced(&["charge"; 100], 100, 0);
    for (position, _) in effects.start(0) {
        effects.end(position, Attempt::Failed(String::new()), 0);
    }
    let [early, half, all] = [749, 875, 1000].map(|now_ms| effects.due(now_ms).len());
    assert!(early == 0 && (25..75).contains(&half) && all == 100, "{early} {half} {all}");
}

#[test]
fn withdrawn_effect_ends_without_its_pause_and_only_once() {
    let mut effects = paced(&["charge"; 2], 2, 0);
    effects.start(0);
    effects.end(Position(1, 0), Attempt::Failed(String::new()), 0);
    let withdrawn = [1, 2, 3].map(|index| (Position(index, 0), Attempt::GivenUp("no".to_owned())));
    let queues = Queues { withdrawn: withdrawn.into(), ..Queues::default() };
    effects.note_queues(queues.clone(), 0);
    assert!(effects.ended().into_iter().map(|(at, _)| at.0).eq([1, 3]), "the second one runs");
    assert_eq!(effects.due(LONGEST_PAUSE_MS), []);
    effects.note_written(Position(1, 0), Index(8));
    effects.note_written(Position(3, 0), Index(9));
    effects.note_queues(queues, 0);
    assert_eq!(effects.ended(), []);
}

/// Found by a benchmark: effects ended faster than their outcomes were applied, and reads timed out.
#[test]
fn effects_wait_while_many_outcomes_are_not_applied() {
    let mut effects = paced(&["charge"; 600], 300, 0);
    for (position, _) in effects.start(0) {
        effects.end(position, Attempt::Done(String::new()), 0);
        effects.note_written(position, Index(1000 + position.0));
    }
    assert_eq!(effects.due(0), []);
    effects.note_applied(Index(1100));
    assert_eq!(effects.due(0).len(), 300);
}

#[test]
fn pause_that_an_effect_asks_for_is_between_a_second_and_a_day() {
    let day_ms = 86_400_000;
    for (asked_ms, pause_ms) in
        [(0, 1_000), (15_000, 15_000), (365 * day_ms, day_ms), (u64::MAX, day_ms)]
    {
        let mut effects = with(&["charge"]);
        effects.start(5);
        effects.end(Position(1, 0), Attempt::Postponed("429".to_owned(), asked_ms), 5);
        assert_eq!([4, 5].map(|ms| effects.due(pause_ms + ms).len()), [0, 1]);
    }
}

#[test]
fn entry_of_an_outcome_says_whether_the_last_try_has_failed() {
    let mut effects = with(&["charge", "charge"]);
    effects.start(0);
    effects.end(Position(1, 0), Attempt::GivenUp("declined".to_owned()), 0);
    effects.end(Position(2, 0), Attempt::Exhausted("down".to_owned()), 0);
    assert!(effects.ended().iter().map(|(_, event)| event.has_failed).eq([false, true]));
}
