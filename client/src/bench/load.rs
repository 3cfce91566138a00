//! Runs the clients of a load and measures their requests.

use std::num::NonZeroU32;
use std::panic::resume_unwind;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use rand::rngs::Xoshiro256PlusPlus;
use rand::{RngExt, SeedableRng};
use tokio::task::JoinSet;
use tokio::time::{sleep, sleep_until};

use super::report::Report;
use super::tally::{Request, Tally};
use super::workload::Workload;
use super::{BenchError, Target};

/// Pause of a client after a failed request, so that a system without a leader is not flooded.
const PAUSE: Duration = Duration::from_millis(10);
/// Maximum number of attempts to write one key before the load starts.
const MAX_ATTEMPTS: u32 = 100;

/// Runs the planned load and measures it. `targets` has one target for each client.
///
/// Returns when the load is over and every client has its last answer. Requests that end after the
/// planned duration do not count.
///
/// # Errors
/// A key could not be written before the load started.
pub async fn run<T: Target>(workload: &Workload, targets: Vec<T>) -> Result<Report, BenchError> {
    run_at(None, workload, targets).await
}

/// Like [`run`]. With a `rate` per second, each request has its time, from which its latency counts.
/// It is sent late only if all clients wait.
///
/// # Errors
/// As for [`run`].
pub async fn run_at<T: Target>(
    rate: Option<NonZeroU32>,
    workload: &Workload,
    targets: Vec<T>,
) -> Result<Report, BenchError> {
    let filled = if workload.reads() { workload.key_count } else { 0 };
    let targets = if workload.reads() { fill(filled, targets).await? } else { targets };
    let began = Instant::now();
    let begin = began + workload.warm_up();
    let end = workload.duration().map(|duration| begin + duration);
    let run = Arc::new(Run {
        key_count: workload.key_count,
        read_share: workload.read_share,
        schedule: rate.map(|rate| Schedule { began, rate, taken: AtomicU64::new(0) }),
        begin,
        end,
        left: AtomicU64::new(workload.operations.unwrap_or(u64::MAX)),
        tally: Mutex::new(Tally::new(begin)),
    });
    let mut clients = JoinSet::new();
    for (number, target) in (0..).zip(targets) {
        clients.spawn(Arc::clone(&run).work(target, Xoshiro256PlusPlus::seed_from_u64(number)));
    }
    while let Some(ended) = clients.join_next().await {
        finished(ended);
    }
    let mut tally = run.tally.lock().unwrap_or_else(PoisonError::into_inner);
    let mut tally = std::mem::replace(&mut *tally, Tally::new(begin));
    tally.note(filled as u64);
    Ok(tally.report(workload.duration()))
}

/// State that all clients share.
struct Run {
    key_count: usize,
    read_share: f64,
    schedule: Option<Schedule>,
    begin: Instant,
    /// End of the measurement. `None` if the load ends after a number of requests.
    end: Option<Instant>,
    /// Requests that have not started yet.
    left: AtomicU64,
    tally: Mutex<Tally>,
}

/// The times of the requests of an open loop.
struct Schedule {
    began: Instant,
    rate: NonZeroU32,
    taken: AtomicU64,
}

impl Schedule {
    fn next(&self) -> Instant {
        let number = self.taken.fetch_add(1, Ordering::Relaxed);
        self.began + Duration::from_secs(number) / self.rate.get()
    }
}

impl Run {
    /// Returns whether the next request can count, or `None` when the load is over.
    fn next(&self, now: Instant) -> Option<bool> {
        match self.end {
            Some(end) => (now < end).then_some(true),
            None if now < self.begin => Some(false),
            None => {
                let take = |left: u64| left.checked_sub(1);
                let taken = self.left.try_update(Ordering::Relaxed, Ordering::Relaxed, take);
                taken.is_ok().then_some(true)
            }
        }
    }

    /// Records the outcome of a request. Returns the time at which it ended.
    fn ended(
        &self,
        request: Request,
        began: Instant,
        outcome: Result<(), BenchError>,
        counts: bool,
    ) -> Instant {
        let mut tally = self.tally.lock().unwrap_or_else(PoisonError::into_inner);
        // Read under the lock, so that times never go back.
        let now = Instant::now();
        tally.note(u64::from(outcome.is_ok()));
        if counts && now >= self.begin && self.end.is_none_or(|end| now < end) {
            tally.count(request, now, now - began, outcome);
        }
        now
    }

    /// Sends the requests of one client.
    async fn work(self: Arc<Self>, mut target: impl Target, mut random: Xoshiro256PlusPlus) {
        let mut now = Instant::now();
        while let Some(counts) = self.next(now) {
            if let Some(due) = self.schedule.as_ref().map(Schedule::next) {
                if self.end.is_some_and(|end| due >= end) {
                    return;
                } else if due > now {
                    sleep_until(due.into()).await;
                }
                now = due;
            }
            let key = random.random_range(0..self.key_count);
            let (request, outcome) = if self.read_share > 0.0 && random.random_bool(self.read_share)
            {
                (Request::Get, target.get(key).await)
            } else {
                (Request::Put, target.put(key).await)
            };
            let failed = outcome.is_err();
            now = self.ended(request, now, outcome, counts);
            if failed {
                sleep(PAUSE).await;
                now = Instant::now();
            }
        }
    }
}

/// Writes every key once. Returns the clients.
async fn fill<T: Target>(key_count: usize, targets: Vec<T>) -> Result<Vec<T>, BenchError> {
    let next = Arc::new(AtomicUsize::new(0));
    let mut clients = JoinSet::new();
    for target in targets {
        clients.spawn(fill_some(target, key_count, Arc::clone(&next)));
    }
    let mut targets = Vec::new();
    while let Some(ended) = clients.join_next().await {
        targets.push(finished(ended)?);
    }
    Ok(targets)
}

async fn fill_some<T: Target>(
    mut target: T,
    key_count: usize,
    next: Arc<AtomicUsize>,
) -> Result<T, BenchError> {
    loop {
        let key = next.fetch_add(1, Ordering::Relaxed);
        if key >= key_count {
            return Ok(target);
        }
        let mut attempts = 1;
        while let Err(error) = target.put(key).await {
            if attempts == MAX_ATTEMPTS {
                return Err(error);
            }
            attempts += 1;
            sleep(PAUSE).await;
        }
    }
}

/// Returns the result of a client's task. Tasks are never cancelled, so an error is a panic.
fn finished<T>(ended: Result<T, tokio::task::JoinError>) -> T {
    ended.unwrap_or_else(|error| resume_unwind(error.into_panic()))
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::super::Kind;
    use super::*;

    #[derive(Parser)]
    struct Line {
        #[command(flatten)]
        workload: Workload,
    }

    fn workload(words: &[&str]) -> Workload {
        Line::parse_from([&["test"], words].concat()).workload
    }

    /// Fails every tenth request. Panics if a key is read before it is written.
    struct Fake {
        asked: Arc<AtomicU64>,
        written: Arc<Mutex<std::collections::BTreeSet<usize>>>,
    }

    impl Fake {
        async fn answer(&self) -> Result<(), BenchError> {
            tokio::task::yield_now().await;
            match self.asked.fetch_add(1, Ordering::Relaxed) % 10 {
                9 => Err(BenchError::new(Kind::Busy, &"the tenth")),
                _ => Ok(()),
            }
        }
    }

    impl Target for Fake {
        async fn put(&mut self, key: usize) -> Result<(), BenchError> {
            self.answer().await?;
            self.written.lock().unwrap().insert(key);
            Ok(())
        }

        async fn get(&mut self, key: usize) -> Result<(), BenchError> {
            assert!(self.written.lock().unwrap().contains(&key), "read before it was written");
            self.answer().await
        }
    }

    #[tokio::test]
    async fn load_sends_the_planned_number_of_requests() {
        for (words, reads) in [(&["--read-share=0.5"][..], true), (&[], false)] {
            let counted = ["--warm-up-s=0", "--operations=500", "--clients=7", "--key-count=30"];
            let workload = workload(&[&counted[..], words].concat());
            let (asked, written) = (Arc::default(), Arc::default());
            let fake = |_| Fake { asked: Arc::clone(&asked), written: Arc::clone(&written) };
            let report = run(&workload, (0..workload.clients).map(fake).collect()).await.unwrap();
            let succeeded = report.puts.count + report.gets.count;
            assert_eq!(succeeded + report.error_count(), 500);
            assert_eq!(report.gets.count > 0, reads);
            assert!(report.error_count().abs_diff(50) <= 5, "{report:?}");
            assert_eq!(report.total, succeeded + if reads { 30 } else { 0 });
        }
    }

    #[tokio::test]
    async fn open_loop_counts_the_time_that_a_request_waits_for_a_client() {
        struct Slow;
        impl Target for Slow {
            async fn put(&mut self, _key: usize) -> Result<(), BenchError> {
                sleep(Duration::from_millis(10)).await;
                Ok(())
            }

            async fn get(&mut self, _key: usize) -> Result<(), BenchError> {
                panic!("nothing to read");
            }
        }
        let workload = workload(&["--warm-up-s=0", "--operations=11"]);
        let behind = run_at(NonZeroU32::new(1000), &workload, vec![Slow]).await.unwrap();
        assert!(behind.puts.max_us >= 99_000, "{behind:?}");
        let paced = run_at(NonZeroU32::new(25), &workload, vec![Slow, Slow]).await.unwrap();
        assert!(paced.puts.count == 11 && paced.measured >= Duration::from_millis(400));
    }

    #[tokio::test]
    async fn load_fails_if_keys_cannot_be_written() {
        struct Refusing;
        impl Target for Refusing {
            async fn put(&mut self, _key: usize) -> Result<(), BenchError> {
                Err(BenchError::new(Kind::Refused, &"never"))
            }

            async fn get(&mut self, _key: usize) -> Result<(), BenchError> {
                panic!("nothing to read");
            }
        }
        let workload = workload(&["--read-share=1", "--clients=1"]);
        let error = run(&workload, vec![Refusing]).await.unwrap_err();
        assert_eq!(error, BenchError::new(Kind::Refused, &"never"));
    }
}
