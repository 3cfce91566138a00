//! Counts the processes of a program that were replaced for a leak, and says when that is needed often.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Mutex;
use std::time::{Duration, Instant};

use protocol::tables::functions::{Leak, Replacements, WorkerRole};

use crate::os::mutex::locked;

/// So many replacements within [`LATELY`] are frequent.
const FREQUENT: usize = 3;
const LATELY: Duration = Duration::from_hours(1);

#[derive(Debug, Default)]
pub(crate) struct Replaced(Mutex<BTreeMap<(WorkerRole, Leak), Record>>);

#[derive(Debug, Default)]
struct Record {
    count: u64,
    /// The last ones, the oldest first.
    times: VecDeque<Instant>,
    /// When a process has last had to go on, because its predecessor was replaced just before.
    postponed: Option<Instant>,
}

impl Replaced {
    pub(crate) fn note(&self, role: WorkerRole, leak: Leak, now: Instant) {
        let mut all = locked(&self.0);
        let record = all.entry((role, leak)).or_default();
        record.count += 1;
        record.times.push_back(now);
        if record.times.len() > FREQUENT {
            record.times.pop_front();
        }
    }

    pub(crate) fn note_postponed(&self, role: WorkerRole, leak: Leak, now: Instant) {
        locked(&self.0).entry((role, leak)).or_default().postponed = Some(now);
    }

    /// A new version may have mended the leak.
    pub(crate) fn begin_version(&self) {
        for record in locked(&self.0).values_mut() {
            *record = Record { count: record.count, ..Record::default() };
        }
    }

    /// Also lists what has never happened, so that a monitor sees the first time as an increase.
    pub(crate) fn report(&self, now: Instant) -> Vec<Replacements> {
        let is_late = |time: &Instant| now.saturating_duration_since(*time) < LATELY;
        let mut all = locked(&self.0);

        let mut report = Vec::new();
        for role in [WorkerRole::Commands, WorkerRole::Queries, WorkerRole::Effects] {
            for leak in [Leak::Memory, Leak::Files] {
                let Record { count, times, postponed } = all.entry((role, leak)).or_default();
                let is_frequent = postponed.as_ref().is_some_and(is_late)
                    || times.len() == FREQUENT && times.iter().all(is_late);
                report.push(Replacements { role, leak, count: *count, is_frequent });
            }
        }
        report
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn third_replacement_in_an_hour_is_frequent_until_the_hour_has_passed() {
        let replaced = Replaced::default();
        let began = Instant::now();
        let at = |minutes| began + Duration::from_mins(minutes);
        let is_frequent = |minutes| replaced.report(at(minutes)).iter().any(|it| it.is_frequent);

        for minutes in [0, 50, 70] {
            replaced.note(WorkerRole::Queries, Leak::Files, at(minutes));
            assert!(!is_frequent(minutes));
        }
        replaced.note(WorkerRole::Queries, Leak::Files, at(80));
        assert_eq!([80, 111].map(is_frequent), [true, false]);

        replaced.note_postponed(WorkerRole::Commands, Leak::Memory, at(120));
        assert!(is_frequent(120));
        replaced.begin_version();
        assert!(!is_frequent(120));
    }
}
