//! What a leader has tried with the waiting effects, and which ones it starts next. No I/O.
//!
//! Only the end of an effect is written to the log. So a receiver that is down for a day costs no
//! entries, but attempts and errors begin again with each leader.
//!
//! The effects of a name are a queue, so no decision looks at a backlog.

use std::collections::{BTreeMap, BTreeSet};

use protocol::client::effects::WaitingEffect;
use protocol::machine::agenda::{
    Attempt, Event, MAX_RUNNING_EFFECTS, MAX_WAITING_EFFECTS, Position, Summary,
};
use protocol::tables::queues::{Pace, Queues};

use crate::consensus::Index;

const FIRST_PAUSE_MS: u64 = 1_000;
const LONGEST_PAUSE_MS: u64 = 5 * 60 * 1_000;
/// A longer pause that an effect asks for is more likely a mistake, such as a time in place of a delay.
const LONGEST_ASKED_PAUSE_MS: u64 = 24 * 60 * 60 * 1_000;
/// Timers can add any number of effects. A receiver that is down must not hide those of the others.
const MAX_TRACKED_OF_A_NAME: usize = 2 * MAX_WAITING_EFFECTS;
const MAX_TRACKED: usize = 10 * MAX_WAITING_EFFECTS;
/// A name with a rate may make up for so much time in which nothing has started. Effects that wait for it start at ticks.
const CATCH_UP_US: u64 = 20_000;
/// Longest wait of a new leader for the rate of a name of which it has inherited no effect.
const FIRST_WAIT_US: u64 = 1_000_000;
/// With so many outcomes on their way to the state, no effect with a pace starts. Each command would wait behind all of them.
const MAX_UNAPPLIED: usize = 256;
/// An attempt that takes this long is shown.
const SLOW_MS: u64 = 60 * 1_000;

/// Times are those of a steady clock.
#[derive(Debug, Default)]
pub(super) struct Effects {
    waiting: BTreeMap<Position, Tracked>,
    /// Those that have had attempts, until the listing after [`Self::forget_idle`] finds them.
    set_aside: BTreeMap<Position, Tracked>,
    /// The waiting ones by name.
    queues: BTreeMap<String, Queue>,
    /// `None` for a program without tables.
    paces: Option<BTreeMap<String, Pace>>,
    /// For each name with a rate: when its next effect may start.
    next_start_us: BTreeMap<String, u64>,
    /// When this node has taken over, and the last entry at that time.
    takeover: Option<(u64, Index)>,
    /// The names of which effects have waited at that time.
    inherited: BTreeSet<String>,
    /// The effects that have an error.
    failing: BTreeSet<Position>,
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
    /// The entries of the outcomes that the state does not have yet.
    written: BTreeMap<Position, Index>,
    /// The names of which none may start.
    paused: BTreeSet<String>,
    /// While effects are held: those that an operator has released.
    released: Option<BTreeSet<Position>>,
}

#[derive(Debug, Default)]
struct Queue {
    count: usize,
    running: usize,
    /// The effects that neither run nor have ended, by the time at which they are due.
    idle: BTreeSet<(u64, Position)>,
}

#[derive(Clone, Debug)]
struct Tracked {
    summary: Summary,
    attempts: u32,
    error: Option<String>,
    due_ms: u64,
}

impl Effects {
    /// Call it first. `last` is an entry of this term.
    pub(super) fn take_over(&mut self, now_ms: u64, last: Index) {
        self.takeover.get_or_insert((now_ms, last));
    }

    /// Further effects are listed when there is room again.
    pub(super) fn has_room(&self) -> bool {
        self.waiting.len() < MAX_TRACKED
    }

    pub(super) fn add(&mut self, position: Position, summary: Summary, now_ms: u64) {
        if self.waiting.contains_key(&position) || self.has_outcome(position) {
            return;
        }
        if self.takeover.is_some_and(|(_, last)| position.0 <= last.0) {
            self.inherited.insert(summary.name.clone());
        }
        let count = self.queues.get(&summary.name).map_or(0, |it| it.count);
        if count >= MAX_TRACKED_OF_A_NAME || self.left_out.contains_key(&summary.name) {
            self.sought.remove(&summary.name);
            let first = self.left_out.entry(summary.name).or_insert(position);
            *first = position.min(*first);
            return;
        }
        let queue = self.queues.entry(summary.name.clone()).or_default();
        queue.count += 1;
        let new = Tracked { summary, attempts: 0, error: None, due_ms: now_ms };
        let tracked = self.set_aside.remove(&position).unwrap_or(new);
        queue.idle.insert((tracked.due_ms, position));
        self.failing.extend(tracked.error.is_some().then_some(position));
        self.waiting.insert(position, tracked);
    }

    /// Returns from where to list again, because a name that had too many effects has room.
    pub(super) fn take_left_out(&mut self) -> Option<Position> {
        let has_room = |name: &String, _: &mut Position| {
            self.queues.get(name).is_none_or(|it| it.count <= MAX_TRACKED_OF_A_NAME / 2)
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

    /// What no listing has found is dropped, or paused.
    pub(super) fn end_listing(&mut self) {
        self.set_aside.clear();
    }

    pub(super) fn has_idle(&self) -> bool {
        self.queues.values().any(|queue| !queue.idle.is_empty())
    }

    /// The next listing brings those back that still wait, with their attempts.
    pub(super) fn forget_idle(&mut self) {
        let idle = self.queues.values().flat_map(|queue| &queue.idle);
        for position in idle.map(|(_, position)| *position).collect::<Vec<_>>() {
            let tried = self.waiting.get(&position).filter(|it| it.attempts > 0).cloned();
            self.set_aside.extend(tried.map(|tracked| (position, tracked)));
            self.remove(position);
        }
        self.left_out.clear();
        self.sought.clear();
        self.forget_list();
    }

    pub(super) fn remove(&mut self, position: Position) {
        let has_run = self.running.remove(&position).is_some();
        if let Some(Tracked { summary, due_ms, .. }) = self.waiting.remove(&position)
            && let Some(queue) = self.queues.get_mut(&summary.name)
        {
            (queue.count, queue.running) = (queue.count - 1, queue.running - usize::from(has_run));
            queue.idle.remove(&(due_ms, position));
            if queue.count == 0 {
                self.queues.remove(&summary.name);
            }
        }
        self.failing.remove(&position);
        self.ended.remove(&position);
        self.released.iter_mut().for_each(|it| _ = it.remove(&position));
    }

    /// Takes what the log says. Call it before [`Self::due`].
    pub(super) fn restrain(&mut self, are_held: bool, is_paused: impl Fn(&str) -> bool) {
        self.paused = self.queues.keys().filter(|name| is_paused(name)).cloned().collect();
        self.released = are_held.then(|| self.released.take().unwrap_or_default());
    }

    pub(super) fn release(&mut self, position: Position) {
        self.released.iter_mut().for_each(|it| _ = it.insert(position));
    }

    /// The outcome of this effect is in the log. Within this term, that entry cannot be lost.
    pub(super) fn note_written(&mut self, position: Position, entry: Index) {
        self.remove(position);

        // The program would get the outcome twice.
        let earlier = self.written.insert(position, entry);
        assert_eq!(earlier, None, "the outcome of {position:?} is written once");
    }

    pub(super) fn note_applied(&mut self, applied: Index) {
        self.written.retain(|_, entry| *entry > applied);
    }

    fn has_outcome(&self, position: Position) -> bool {
        self.ended.contains_key(&position) || self.written.contains_key(&position)
    }

    pub(super) fn note_queues(&mut self, Queues { paces, withdrawn, .. }: Queues, now_ms: u64) {
        self.next_start_us
            .retain(|name, at_us| paces.contains_key(name) && *at_us + CATCH_UP_US > now_ms * 1000);
        self.paces = Some(paces);
        for (position, attempt) in withdrawn {
            let id = format!("{}-{}", position.0, position.1);
            let event = match attempt {
                _ if self.running.contains_key(&position) || self.has_outcome(position) => continue,
                Attempt::Done(result) => Event::outcome(&id, Ok(result)),
                Attempt::GivenUp(reason)
                | Attempt::Failed(reason)
                | Attempt::Postponed(reason, _) => Event::outcome(&id, Err(reason)),
                Attempt::Exhausted(reason) => Event::exhausted(&id, reason),
                Attempt::Gone => continue,
            };
            self.remove(position);
            self.ended.insert(position, event);
        }
    }

    fn pace(&self, name: &str) -> Option<Pace> {
        self.paces.as_ref()?.get(name).copied()
    }

    /// The last leader may have started an effect in its last moment. That is likely only if it has left some.
    fn first_start_us(&self, name: &str) -> u64 {
        let Some(((at_ms, _), pace)) = self.takeover.zip(self.pace(name)) else { return 0 };
        let most_us = if self.inherited.contains(name) { u64::MAX } else { FIRST_WAIT_US };
        (at_ms * 1000).saturating_add(pace.interval_us.min(most_us))
    }

    fn next_start_us(&self, name: &str, now_ms: u64) -> u64 {
        let earliest_us =
            (now_ms * 1000).saturating_sub(CATCH_UP_US).max(self.first_start_us(name));
        self.next_start_us.get(name).map_or(earliest_us, |at_us| earliest_us.max(*at_us))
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
    /// The names without a pace share their places. Such a name gets a place only while it has fewer than are free,
    /// so receivers that hang stop no other.
    pub(super) fn due(&self, now_ms: u64) -> Vec<Position> {
        let (mut due, mut sharing, mut busy) = (Vec::new(), Vec::new(), BTreeMap::new());
        let released = self.released.as_ref();
        for (name, queue) in &self.queues {
            let is_stopped = self.paused.contains(name) || released.is_some_and(BTreeSet::is_empty);
            let idle = queue.idle.iter().take_while(|(due_ms, _)| !is_stopped && *due_ms <= now_ms);
            let idle = idle.filter(|(_, position)| released.is_none_or(|it| it.contains(position)));
            if let Some(Pace { at_once, interval_us }) = self.pace(name) {
                let first_us = self.next_start_us(name, now_ms);
                let starts_us = (0..)
                    .map(|before: u64| first_us.saturating_add(before.saturating_mul(interval_us)));
                let in_time = idle.zip(starts_us).take_while(|(_, at_us)| *at_us <= now_ms * 1000);
                let is_held = self.ended.len() + self.written.len() >= MAX_UNAPPLIED;
                let places =
                    if is_held { 0 } else { (at_once as usize).saturating_sub(queue.running) };
                due.extend(in_time.take(places).map(|((_, position), _)| *position));
            } else {
                sharing.extend(idle.take(MAX_RUNNING_EFFECTS).map(|it| (*it, name)));
                busy.insert(name, queue.running);
            }
        }
        let mut free = MAX_RUNNING_EFFECTS.saturating_sub(busy.values().sum());
        let shares = |at: &&Position| {
            self.waiting.get(at).is_some_and(|it| busy.contains_key(&it.summary.name))
        };
        let room = free.saturating_sub(self.ended.keys().filter(shares).count());
        sharing.sort_unstable();
        sharing.retain(|(_, name)| {
            let count = busy.entry(name).or_default();
            let may_start = *count < free;
            if may_start {
                (*count, free) = (*count + 1, free - 1);
            }
            may_start
        });
        due.extend(sharing.into_iter().take(room).map(|((_, position), _)| position));
        due
    }

    /// Marks the due effects as running. Returns them with the numbers of their attempts.
    pub(super) fn start(&mut self, now_ms: u64) -> Vec<(Position, u32)> {
        let due = self.due(now_ms);
        let start = |position| {
            // Either would let the receiver get the effect twice, although no leader has failed.
            assert!(!self.running.contains_key(&position), "{position:?} is running already");
            assert!(!self.has_outcome(position), "{position:?} has ended already");

            let name =
                &self.waiting.get(&position).expect("only a waiting one is due").summary.name;
            if let Some(Pace { interval_us: interval_us @ 1.., .. }) = self.pace(name) {
                let next_us = self.next_start_us(name, now_ms).saturating_add(interval_us);
                self.next_start_us.insert(name.clone(), next_us);
            }
            let tracked = self.waiting.get_mut(&position).expect("it was found above");
            let queue = self.queues.get_mut(&tracked.summary.name).expect("it was due in a queue");
            queue.idle.remove(&(tracked.due_ms, position));
            (queue.running, tracked.attempts) =
                (queue.running + 1, tracked.attempts.saturating_add(1));
            self.running.insert(position, now_ms);
            (position, tracked.attempts)
        };
        due.into_iter().map(start).collect()
    }

    pub(super) fn end(&mut self, position: Position, attempt: Attempt, now_ms: u64) {
        let Some(tracked) = self.running.remove(&position).and(self.waiting.get_mut(&position))
        else {
            return;
        };
        let queue = self.queues.entry(tracked.summary.name.clone()).or_default();
        queue.running -= 1;
        let id = &tracked.summary.id;
        let event = match attempt {
            Attempt::Done(result) => Event::outcome(id, Ok(result)),
            Attempt::GivenUp(reason) => Event::outcome(id, Err(reason)),
            Attempt::Exhausted(reason) => Event::exhausted(id, reason),
            Attempt::Failed(reason) => {
                let pause_ms =
                    (FIRST_PAUSE_MS << (tracked.attempts - 1).min(16)).min(LONGEST_PAUSE_MS);
                let jitter_ms =
                    self.paces.as_ref().map_or(0, |_| scatter(position, now_ms) % (pause_ms / 4));
                return self.try_again(position, reason, now_ms + pause_ms - jitter_ms);
            }
            Attempt::Postponed(reason, pause_ms) => {
                let pause_ms = pause_ms.clamp(FIRST_PAUSE_MS, LONGEST_ASKED_PAUSE_MS);
                return self.try_again(position, reason, now_ms + pause_ms);
            }
            Attempt::Gone => return self.remove(position),
        };
        self.ended.insert(position, event);
    }

    fn try_again(&mut self, position: Position, error: String, due_ms: u64) {
        let tracked = self.waiting.get_mut(&position).expect("its attempt has just ended");
        (tracked.due_ms, tracked.error) = (due_ms, Some(error));

        let queue = self.queues.get_mut(&tracked.summary.name).expect("it has run in a queue");
        queue.idle.insert((due_ms, position));
        self.failing.insert(position);
    }

    /// Ends the pause of one effect, or of all.
    pub(super) fn retry(&mut self, only: Option<Position>, now_ms: u64) {
        for position in self.failing.iter().filter(|it| only.is_none_or(|only| only == **it)) {
            if let Some(tracked) = self.waiting.get_mut(position)
                && let Some(queue) = self.queues.get_mut(&tracked.summary.name)
                && queue.idle.remove(&(tracked.due_ms, *position))
            {
                tracked.due_ms = tracked.due_ms.min(now_ms);
                queue.idle.insert((tracked.due_ms, *position));
            }
        }
    }

    /// Returns the effect whose id ends with the id that its receiver has got.
    pub(super) fn find(&self, id: &str) -> Option<Position> {
        let has_id = |it: &Tracked| it.summary.id.splitn(3, '-').nth(2) == Some(id);
        let mut found = self.waiting.iter().filter(|(_, it)| has_id(it));
        // The ids of a program without tables all end alike.
        found.next().filter(|_| found.next().is_none()).map(|(position, _)| *position)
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
        let failed = self.failing.first().and_then(|position| {
            let it = &self.waiting[position];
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

/// Returns a number that looks random, so that effects which have failed together do not come back together.
fn scatter(Position(entry, number): Position, now_ms: u64) -> u64 {
    crc32c::crc32c([entry, number, now_ms].map(u64::to_le_bytes).as_flattened()).into()
}

#[cfg(test)]
mod tests;
