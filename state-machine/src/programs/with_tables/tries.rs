//! Begins the attempts at the effects of a program with tables, and gives an effect up after its last try.
//!
//! `raft` counts attempts. Only one that reaches the function of the effect is a *try*: a version that
//! lacks the function, or a process that does not start, says nothing about the receiver.
//!
//! An effect that has returned has happened, so it is never given up. If its result cannot be used, it waits for another version.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::mpsc::{self, Receiver, SyncSender};
use std::sync::{Arc, OnceLock, Weak};
use std::time::{Duration, Instant};

use protocol::machine::versions::Version;
use protocol::tables::functions::Kind;
use tokio::sync::watch;

use crate::machine::tables::WITHDRAWN;
use crate::machine::{Attempt, Effect, Position, failed_attempt};
use crate::programs::subprocess::job::{Ended, Job, Limits, Reach, Stop};
use crate::programs::subprocess::performer::no_performer;
use crate::programs::subprocess::processes::spawn;
use crate::programs::subprocess::shared_effects::SharedEffects;
use crate::programs::subprocess::{Instance, Launcher};
use crate::tables::{self, Database, EffectOptions, Tables};

/// Stands before the error of an attempt that has not reached the function of its effect.
const NO_TRY: &str = "it cannot run, and uses up no try: ";
/// Counts beyond twice the waiting effects, before those of ended effects are forgotten.
const SPARE_COUNTS: u64 = 64;

#[derive(Debug, Default)]
pub(super) struct Tries {
    counts: BTreeMap<Position, Count>,
    /// Counts the attempts that have ended, so that `raft` need not wait for its tick.
    pub(super) ends: watch::Sender<u64>,
}

#[derive(Debug, Default)]
struct Count {
    /// The number of the newest attempt.
    attempt: u32,
    /// The end of an attempt raises it.
    tries: Arc<AtomicU32>,
    /// Of the attempt that runs.
    stop: Weak<Stop>,
    /// The version of the last call, and why its result cannot be used.
    unusable: (Option<Version>, Arc<OnceLock<String>>),
    /// Whether the function of an earlier version has returned.
    has_happened: bool,
}

/// What is left to do when an attempt ends.
struct Ending {
    tries: Arc<AtomicU32>,
    unusable: Arc<OnceLock<String>>,
    number: u32,
    options: EffectOptions,
    stop: Option<Arc<Stop>>,
    end: SyncSender<Attempt>,
    ends: watch::Sender<u64>,
    /// For the numbers of its function.
    database: Weak<Database>,
    name: String,
    began: Instant,
}

impl Ending {
    fn finish(mut self, Ended { attempt, reach, traceback }: Ended) {
        let is_stopped = self.stop.take().is_some_and(|it| it.is_set());
        if reach == Reach::Called {
            self.tries.store(self.number, Ordering::Release);
        }
        let attempt = match (attempt, reach) {
            (Attempt::Done(result), _) => self.judge(result),
            (Attempt::Failed(why), Reach::Returned) => self.without_result(&why),
            // That it has ended early is no failure of its function.
            (
                Attempt::Failed(_)
                | Attempt::Postponed(..)
                | Attempt::GivenUp(_)
                | Attempt::Exhausted(_),
                _,
            ) if is_stopped => {
                return self.tell(Attempt::GivenUp(WITHDRAWN.to_owned()));
            }
            (Attempt::Failed(why), Reach::Interrupted) => {
                return self.tell(Attempt::Failed(format!(
                    "it was interrupted, and uses up no try: {why}"
                )));
            }
            (Attempt::Failed(why), Reach::NotCalled) => Attempt::Failed(format!("{NO_TRY}{why}")),
            (attempt, _) => attempt,
        };
        let ending = match &attempt {
            Attempt::Done(_) | Attempt::Gone => tables::Ending::Done,
            Attempt::GivenUp(_) => tables::Ending::Refused,
            Attempt::Failed(error) | Attempt::Postponed(error, _) | Attempt::Exhausted(error) => {
                tables::Ending::Failed(error, traceback.as_deref())
            }
        };
        if let Some(database) = self.database.upgrade() {
            database.numbers.note(Kind::Effect, &self.name, Some(self.began.elapsed()), ending);
        }
        self.tell(attempt);
    }

    fn judge(&self, result: String) -> Attempt {
        tables::long_result(result.as_bytes())
            .map_or(Attempt::Done(result), |why| self.without_result(&why))
    }

    fn without_result(&self, why: &str) -> Attempt {
        if !self.options.has_reader {
            return Attempt::Done("null".to_owned());
        }
        let error = || {
            format!(
                "it has happened, and waits for a corrected version of the program, because {why}"
            )
        };
        Attempt::Failed(self.unusable.get_or_init(error).clone())
    }

    fn tell(self, attempt: Attempt) {
        let is_over = self.options.is_last_try
            && self.tries.load(Ordering::Acquire) >= self.number
            && self.unusable.get().is_none();
        let attempt = match attempt {
            Attempt::Failed(error) | Attempt::Postponed(error, _) if is_over => {
                Attempt::Exhausted(error)
            }
            // The last try comes when `give_up_after` is over, so that the program learns of the end in time.
            Attempt::Postponed(error, pause_ms) => {
                let left_ms = self
                    .options
                    .give_up_ms
                    .map(|at_ms| at_ms.saturating_sub(protocol::wall_clock_ms()));
                Attempt::Postponed(error, pause_ms.min(left_ms.unwrap_or(u64::MAX)))
            }
            other @ (Attempt::Done(_)
            | Attempt::GivenUp(_)
            | Attempt::Exhausted(_)
            | Attempt::Failed(_)
            | Attempt::Gone) => other,
        };
        if let (Attempt::Exhausted(_), Some(database)) = (&attempt, self.database.upgrade()) {
            database.numbers.note_given_up(&self.name);
        }
        drop(self.end.send(attempt));
        self.ends.send_modify(|count| *count += 1);
    }
}

impl Tries {
    pub(super) fn perform<L: Launcher>(
        &mut self,
        (program, tables, shared): (&mut Instance<L>, &Tables, Option<&mut SharedEffects<L>>),
        mut effect: Effect,
        attempt: u32,
    ) -> Receiver<Attempt> {
        if self.counts.len() as u64 > 2 * tables.agenda().effects + SPARE_COUNTS {
            self.counts.retain(|at, _| tables.has_effect(*at));
        }
        let (at, version) = (Position::of(&effect.id).unwrap_or_default(), program.version());
        let tries = self.counter(at, attempt);
        let number = tries.load(Ordering::Acquire).saturating_add(1);
        let now_ms = protocol::wall_clock_ms();
        let mut options = match tables.options_of_effect(at, number, now_ms) {
            Ok(options) => options,
            Err(error) => return failed_attempt(error.to_string()),
        };
        effect.id = options.id.take().unwrap_or(effect.id);
        let known_end = match tables.known_end(&effect) {
            Ok(known_end) => known_end,
            Err(error) => return failed_attempt(error.to_string()),
        };
        let (count, stop) = (
            self.counts.entry(at).or_default(),
            shared.as_ref().map(|it| Arc::new(it.stop_of(at))),
        );
        count.stop = stop.as_ref().map_or_default(Arc::downgrade);
        if count.unusable.0 != version {
            count.has_happened |= count.unusable.1.get().is_some();
            count.unusable = (version, Arc::default());
        }
        options.is_last_try &= !count.has_happened;
        let (end, ended) = mpsc::sync_channel(1);
        let without_edition = options.without_edition;
        let ending = Ending {
            tries: Arc::clone(&tries),
            unusable: Arc::clone(&count.unusable.1),
            number,
            options,
            stop: stop.clone(),
            end,
            ends: self.ends.clone(),
            database: Arc::downgrade(tables.database()),
            name: effect.name.clone(),
            began: Instant::now(),
        };
        if let Some(end) = known_end {
            ending.tell(end);
        } else if ending.options.is_withdrawn {
            ending.tell(Attempt::GivenUp(WITHDRAWN.to_owned()));
        } else if let Some(error) = ending.unusable.get().cloned() {
            ending.tell(Attempt::Failed(error));
        } else if let Some(shared) = shared {
            let Ok(owner) = program.owner() else { return no_performer() };
            let limits =
                program.declaration().and_then(|it| it.effects.get(&effect.name)).map(|it| {
                    Limits {
                        timeout: it.timeout(),
                        interval: Duration::from_micros(it.pace().interval_us),
                    }
                });
            let finish = Box::new(|ended| ending.finish(ended));
            let job = Job {
                effect,
                attempt: number,
                owner,
                version,
                level: Some(tables.present_level()),
                without_edition,
                stop,
                finish,
            };
            match limits {
                Some(limits) => shared.begin(job, limits),
                None => program.begin_job(job),
            }
        } else {
            // A simulation has its own performer, and a thread would make its runs differ.
            let Some(running) = program.begin_try(effect, number, &tries) else {
                return no_performer();
            };
            if !ending.options.is_last_try {
                return running;
            }
            if let Err(error) =
                spawn("try", move || _ = running.recv().map(|attempt| ending.tell(attempt)))
            {
                return failed_attempt(error.to_string());
            }
        }
        ended
    }

    /// Tells the attempt at this effect, if one runs, that nobody wants it any more.
    pub(super) fn stop(&self, at: Position) {
        if let Some(stop) = self.counts.get(&at).and_then(|it| it.stop.upgrade()) {
            stop.set();
        }
    }

    /// Each leader begins to count again.
    fn counter(&mut self, at: Position, attempt: u32) -> Arc<AtomicU32> {
        let count = self.counts.entry(at).or_default();
        if std::mem::replace(&mut count.attempt, attempt) >= attempt {
            count.tries = Arc::default();
        }
        Arc::clone(&count.tries)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `raft` also counts an attempt for which the node had no free place.
    #[test]
    fn only_tries_are_counted_and_a_new_leader_begins_again() {
        let mut tries = Tries::default();
        let before = [1, 2, 7, 1, 2]
            .map(|attempt| tries.counter(Position(1, 0), attempt).fetch_add(1, Ordering::Relaxed));
        assert_eq!(before, [0, 1, 2, 0, 1]);
    }
}
