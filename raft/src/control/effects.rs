//! What a leader has tried with the waiting effects, and which ones it starts next. No I/O.
//!
//! Only the end of an effect is written to the log. So a receiver that is down for a day costs no
//! entries, but attempts and errors begin again with each leader.

use std::collections::BTreeMap;

use protocol::client::effects::WaitingEffect;
use protocol::machine::agenda::{
    Attempt, Event, MAX_RUNNING_EFFECTS, MAX_WAITING_EFFECTS, Position, Summary,
};

const FIRST_PAUSE_MS: u64 = 1_000;
const LONGEST_PAUSE_MS: u64 = 5 * 60 * 1_000;
/// Timers can add any number of effects. A receiver that is down must not hide those of the others.
const MAX_TRACKED_OF_A_NAME: usize = 2 * MAX_WAITING_EFFECTS;
const MAX_TRACKED: usize = 10 * MAX_WAITING_EFFECTS;
/// An attempt that takes this long is shown.
const SLOW_MS: u64 = 60 * 1_000;

/// Times are those of a steady clock.
#[derive(Debug, Default)]
pub(super) struct Effects {
    waiting: BTreeMap<Position, Tracked>,
    /// How many of these have each name.
    counts: BTreeMap<String, usize>,
    /// For each name with too many: the first one that was left out.
    left_out: BTreeMap<String, Position>,
    /// The names for which old effects are listed again until they have too many, and how far that has come.
    sought: BTreeMap<String, Position>,
    /// No effect from here on was listed.
    unlisted: Position,
    /// When each attempt began.
    running: BTreeMap<Position, u64>,
    /// Outcomes that the log does not have yet.
    ended: BTreeMap<Position, Event>,
}

#[derive(Debug)]
struct Tracked {
    summary: Summary,
    attempts: u32,
    error: Option<String>,
    due_ms: u64,
}

impl Effects {
    /// Further effects are listed when there is room again.
    pub(super) fn has_room(&self) -> bool {
        self.waiting.len() < MAX_TRACKED
    }

    pub(super) fn add(&mut self, position: Position, summary: Summary, now_ms: u64) {
        if self.waiting.contains_key(&position) {
            return;
        }
        let count = self.counts.get(&summary.name).copied().unwrap_or(0);
        if count >= MAX_TRACKED_OF_A_NAME || self.left_out.contains_key(&summary.name) {
            self.sought.remove(&summary.name);
            let first = self.left_out.entry(summary.name).or_insert(position);
            *first = position.min(*first);
            return;
        }
        self.counts.insert(summary.name.clone(), count + 1);
        self.waiting
            .insert(position, Tracked { summary, attempts: 0, error: None, due_ms: now_ms });
    }

    /// Returns from where to list again, because a name that had too many effects has room.
    pub(super) fn take_left_out(&mut self) -> Option<Position> {
        let has_room = |name: &String, _: &mut Position| {
            self.counts.get(name).is_none_or(|count| *count <= MAX_TRACKED_OF_A_NAME / 2)
        };
        let taken: Vec<_> = self.left_out.extract_if(.., has_room).collect();
        let first = taken.iter().map(|(_, first)| *first).min();
        self.sought.extend(taken);
        first
    }

    /// Returns where the list goes on after this effect. New effects do not wait until a long backlog
    /// has been listed again.
    pub(super) fn list_after(&mut self, position: Position) -> Position {
        if position.next() >= self.unlisted {
            self.unlisted = position.next();
            self.sought.clear();
        }
        self.sought.values_mut().for_each(|next| *next = position.next().max(*next));
        self.sought.values().min().copied().unwrap_or(self.unlisted)
    }

    /// All effects will be listed again.
    pub(super) fn forget_list(&mut self) {
        self.unlisted = Position::default();
    }

    pub(super) fn remove(&mut self, position: Position) {
        if let Some(Tracked { summary, .. }) = self.waiting.remove(&position)
            && let Some(count @ 2..) = self.counts.remove(&summary.name)
        {
            self.counts.insert(summary.name, count - 1);
        }
        self.running.remove(&position);
        self.ended.remove(&position);
    }

    /// Whether an attempt runs, or its outcome is not in the log yet.
    pub(super) fn is_busy(&self) -> bool {
        !self.running.is_empty() || !self.ended.is_empty()
    }

    pub(super) fn running(&self) -> Vec<Position> {
        self.running.keys().copied().collect()
    }

    pub(super) fn ended(&self) -> Vec<(Position, Event)> {
        self.ended.iter().map(|(position, event)| (*position, event.clone())).collect()
    }

    /// Returns the effects to start now: those that have been due for the longest time.
    ///
    /// A name gets a place only while it has fewer than are free. So receivers that hang stop no other.
    pub(super) fn due(&self, now_ms: u64) -> Vec<Position> {
        let room = MAX_RUNNING_EFFECTS.saturating_sub(self.running.len() + self.ended.len());
        let mut busy: BTreeMap<&str, usize> = BTreeMap::new();
        for position in self.running.keys() {
            *busy.entry(&self.waiting[position].summary.name).or_default() += 1;
        }
        let mut free = MAX_RUNNING_EFFECTS.saturating_sub(self.running.len());
        let is_due = |(position, it): &(&Position, &Tracked)| {
            it.due_ms <= now_ms
                && busy.get(&*it.summary.name).is_none_or(|count| *count < free)
                && !self.running.contains_key(position)
                && !self.ended.contains_key(position)
        };
        let mut due: Vec<_> = self.waiting.iter().take_while(|_| room > 0).filter(is_due).collect();
        due.sort_by_key(|(_, it)| it.due_ms);
        due.retain(|(_, it)| {
            let count = busy.entry(&it.summary.name).or_default();
            let may_start = *count < free;
            if may_start {
                (*count, free) = (*count + 1, free - 1);
            }
            may_start
        });
        due.into_iter().take(room).map(|(position, _)| *position).collect()
    }

    /// Marks the due effects as running. Returns them with the numbers of their attempts.
    pub(super) fn start(&mut self, now_ms: u64) -> Vec<(Position, u32)> {
        let due = self.due(now_ms);
        let start = |position| {
            let tracked = self.waiting.get_mut(&position)?;
            tracked.attempts = tracked.attempts.saturating_add(1);
            self.running.insert(position, now_ms);
            Some((position, tracked.attempts))
        };
        due.into_iter().filter_map(start).collect()
    }

    pub(super) fn end(&mut self, position: Position, attempt: Attempt, now_ms: u64) {
        let Some(tracked) = self.running.remove(&position).and(self.waiting.get_mut(&position))
        else {
            return;
        };
        let outcome = match attempt {
            Attempt::Done(result) => Ok(result),
            Attempt::GivenUp(reason) => Err(reason),
            Attempt::Failed(reason) => {
                let pause_ms = FIRST_PAUSE_MS << (tracked.attempts - 1).min(16);
                tracked.due_ms = now_ms + pause_ms.min(LONGEST_PAUSE_MS);
                tracked.error = Some(reason);
                return;
            }
            Attempt::Gone => return self.remove(position),
        };
        self.ended.insert(position, Event::outcome(&tracked.summary.id, outcome));
    }

    /// Ends the pause of one effect, or of all.
    pub(super) fn retry(&mut self, only: Option<Position>, now_ms: u64) {
        for (position, tracked) in &mut self.waiting {
            if only.is_none_or(|only| only == *position) {
                tracked.due_ms = tracked.due_ms.min(now_ms);
            }
        }
    }

    /// Describes the effects from this position on. `time_ms` is the cluster's time.
    pub(super) fn shown(
        &self,
        from: Position,
        now_ms: u64,
        time_ms: u64,
    ) -> impl Iterator<Item = WaitingEffect> {
        self.waiting.range(from..).map(move |(position, it)| WaitingEffect {
            summary: it.summary.clone(),
            age_ms: time_ms.saturating_sub(it.summary.time_ms),
            attempts: it.attempts,
            next_in_ms: (!self.running.contains_key(position))
                .then(|| it.due_ms.saturating_sub(now_ms)),
            error: it.error.clone(),
        })
    }

    /// Names the oldest effect that has failed, and the oldest one that takes long.
    pub(super) fn warnings(&self, now_ms: u64) -> impl Iterator<Item = String> {
        let name = |it: &Tracked| format!("the effect {} ({})", it.summary.id, it.summary.name);
        let failed = self.waiting.values().find_map(|it| {
            let error = it.error.as_ref()?;
            Some(format!("{} has failed, and is tried again: {error}", name(it)))
        });
        let slow = self.running.iter().find(|(_, since_ms)| now_ms >= *since_ms + SLOW_MS);
        let slow = slow.map(|(position, _)| {
            format!("{} has been running for more than a minute", name(&self.waiting[position]))
        });
        failed.into_iter().chain(slow)
    }
}

#[cfg(test)]
mod tests {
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
        assert!(effects.counts.is_empty());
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
}
