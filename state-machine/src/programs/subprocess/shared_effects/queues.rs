//! Keeps the calls of each function as far apart as its rate asks.
//!
//! The leader starts attempts at that rate already. But those that have waited for the start of a process would all be called at once.

use std::collections::{BTreeMap, VecDeque};
use std::time::{Duration, Instant};

/// A function may make up for so much time without a call. That is more than the leader allows, so its pace passes unchanged.
const CATCH_UP: Duration = Duration::from_millis(30);

/// By the name of the function. The leader's `at_once` bounds each queue.
pub(super) struct Queues<T>(BTreeMap<String, Queue<T>>);

struct Queue<T> {
    /// Each with the time that must lie between the last call and its own.
    jobs: VecDeque<(T, Duration)>,
    /// When the last call was due.
    last: Option<Instant>,
}

impl<T> Queue<T> {
    /// Returns how long the first job must still wait.
    fn wait(&self, now: Instant) -> Option<Duration> {
        let interval = self.jobs.front()?.1;
        Some(
            self.last
                .map_or(Duration::ZERO, |last| interval.saturating_sub(now.duration_since(last))),
        )
    }
}

impl<T> Queues<T> {
    pub(super) fn new() -> Self {
        Self(BTreeMap::new())
    }

    pub(super) fn add(&mut self, name: String, job: T, interval: Duration) {
        let queue =
            self.0.entry(name).or_insert_with(|| Queue { jobs: VecDeque::new(), last: None });
        queue.jobs.push_back((job, interval));
    }

    /// Returns how long no job is due. `None` without jobs.
    pub(super) fn wait(&self, now: Instant) -> Option<Duration> {
        self.0.values().filter_map(|it| it.wait(now)).min()
    }

    pub(super) fn any(&self) -> Option<&T> {
        self.0.values().find_map(|it| it.jobs.front()).map(|(job, _)| job)
    }

    /// Removes a job that may be called now.
    pub(super) fn take_due(&mut self, now: Instant) -> Option<T> {
        let queue = self.0.values_mut().find(|it| it.wait(now) == Some(Duration::ZERO))?;
        let ((job, interval), earliest) =
            (queue.jobs.pop_front()?, now.checked_sub(CATCH_UP).unwrap_or(now));
        queue.last = Some(queue.last.map_or(earliest, |last| earliest.max(last + interval)));
        Some(job)
    }

    /// Removes the jobs that will not be called.
    pub(super) fn take_if(&mut self, is_dropped: impl Fn(&T) -> bool) -> Vec<T> {
        let mut taken = Vec::new();
        for Queue { jobs, .. } in self.0.values_mut() {
            for (job, interval) in std::mem::take(jobs) {
                if is_dropped(&job) { taken.push(job) } else { jobs.push_back((job, interval)) }
            }
        }
        taken
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Found from outside: 22 calls came in the first second, with a limit of 5.
    #[test]
    fn jobs_that_have_waited_together_are_called_at_their_rate() {
        let (mut queues, began) = (Queues::new(), Instant::now());
        for job in ["mail"; 4] {
            queues.add(job.to_owned(), job, Duration::from_millis(200));
        }
        queues.add("free".to_owned(), "free", Duration::ZERO);
        let mut calls = Vec::new();
        for ms in 2000..3000 {
            while let Some(job) = queues.take_due(began + Duration::from_millis(ms)) {
                calls.push((job, ms));
            }
        }
        assert_eq!(
            calls,
            [("free", 2000), ("mail", 2000), ("mail", 2170), ("mail", 2370), ("mail", 2570)]
        );
    }
}
