//! Live queries. This node runs a watched query on its own copy, and again when a table that the query has read was written.
//!
//! ```text
//!  tables ── which were written ──▶ one task ── wakes ──▶ a task for each query ── newest value ──▶ watchers
//! ```
//!
//! Equal watchers share a task, and only its newest value is kept, so a watcher that does not read holds up nobody. A new watcher
//! begins at the index of a linearizable read, so it needs no history, and never goes back when it changes the node.
//! A node that can no longer know whether its values are the present ones ends all watches.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use bytes::Bytes;
use prost::Message;
use protocol::client::{Answer, Outcome, Query, QueryError};
use protocol::tables::SIZE_QUERY;
use protocol::tables::live::{AWAIT_LIMIT, Reading, Written};
use tokio::sync::{Notify, Semaphore, oneshot, watch};
use tokio::time::{sleep, sleep_until, timeout_at};

use super::calls::ClientServer;
use super::handles::Handles;
use crate::consensus::Index;
use crate::pipeline::backlog::{Backlog, SMALL_BYTES};
use crate::pipeline::digest_commits::CommitsStatus;

/// Shortest time from the start of one run of a query to the next.
const RUN_INTERVAL: Duration = Duration::from_millis(20);
/// A query that has read the time, or has failed, runs again after this time.
const TIMED_INTERVAL: Duration = Duration::from_secs(1);
/// Any other query runs again after this time, because the node cannot see whether a program has read its own clock.
const UNTIMED_INTERVAL: Duration = Duration::from_secs(30);
/// A little more than the tables give a query.
const RUN_LIMIT: Duration = Duration::from_secs(35);
/// Watched queries get half of the processes that answer queries by default.
const RUNS_AT_ONCE: usize = 4;
/// Those of one name get half of that, and so do all slow names together.
const SHARE_OF_RUNS: usize = 2;
/// A name is slow if its last run has taken this long.
const SLOW_RUN: Duration = Duration::from_millis(100);
/// Pause between two questions for writes, so that a busy node answers many writes at once.
const NEWS_PAUSE: Duration = Duration::from_millis(4);
const RETRY_PAUSE: Duration = Duration::from_millis(100);
/// Watches end after this time without a leader,
const LEADERLESS_LIMIT: Duration = Duration::from_secs(3);
/// and when the copy is this far behind, or its program has not answered for this long.
const STALE_LIMIT: Duration = Duration::from_secs(10);
const CHECK_INTERVAL: Duration = Duration::from_millis(250);

/// An answer of a watched query.
#[derive(Clone, Debug, Default)]
pub(crate) struct Value {
    /// The last entry that the query has seen.
    pub(crate) index: u64,
    /// False before the first run.
    is_known: bool,
    pub(crate) is_refused: bool,
    pub(crate) result: Bytes,
}

impl Value {
    fn has_answer_of(&self, other: &Self) -> bool {
        (self.is_known, self.is_refused, &self.result)
            == (other.is_known, other.is_refused, &other.result)
    }
}

/// The live queries of this node.
#[derive(Debug)]
pub(crate) struct LiveQueries {
    /// Acts for the node, not for a client: a watcher is checked when it begins, and by its stream.
    server: ClientServer,
    state: Mutex<State>,
    runs: Arc<Semaphore>,
    slow_runs: Arc<Semaphore>,
    /// Of the long queries and answers. They stay for long, so they must not use up the room of other requests.
    held_bytes: Arc<AtomicUsize>,
}

#[derive(Debug, Default)]
struct State {
    queries: BTreeMap<Bytes, Arc<Watched>>,
    /// The runs that each name may have. A name is here as long as one of its queries is.
    turns: BTreeMap<String, Arc<Turns>>,
    /// `None` until the tables have told it.
    written: Option<Written>,
    /// When they have last told it.
    told_at: Option<Instant>,
    /// Whether the task runs that follows the writes.
    is_followed: bool,
}

#[derive(Debug)]
struct Turns {
    runs: Arc<Semaphore>,
    is_slow: AtomicBool,
}

/// When a query can run again.
struct Pace {
    /// How long it has run. It rests as long.
    took: Duration,
    /// Whether its answer is known to change without a write.
    is_timed: bool,
}

/// One query with its arguments.
#[derive(Debug, Default)]
struct Watched {
    value: watch::Sender<Value>,
    /// What the last run has read, without its result, and the generation of the tables before it.
    read: Mutex<(Reading, u64)>,
    /// The highest index for which a new watcher waits.
    wanted: AtomicU64,
    wake: Notify,
    end: Notify,
}

/// One client's view of a watched query.
#[derive(Debug)]
pub(crate) struct Watcher {
    values: watch::Receiver<Value>,
    last: Value,
}

impl Watcher {
    /// Waits for another answer than the last one. `None` if the watch has ended. It can be cancelled.
    pub(crate) async fn next(&mut self) -> Option<Value> {
        let value = self.values.wait_for(|it| !it.has_answer_of(&self.last)).await.ok()?.clone();
        self.last = value.clone();
        Some(value)
    }
}

fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

fn unavailable(reason: &str) -> QueryError {
    QueryError::Unavailable { reason: reason.to_owned() }
}

impl Watched {
    fn is_outdated(&self, written: Option<&Written>) -> bool {
        let (reading, generation) = &*locked(&self.read);
        self.wanted.load(Ordering::Relaxed) > reading.index
            || written.is_some_and(|it| it.outdates(reading, *generation))
    }
}

impl LiveQueries {
    pub(crate) fn new(shared: Arc<Handles>) -> Arc<Self> {
        Arc::new(Self {
            server: ClientServer::new(shared),
            state: Mutex::default(),
            runs: Semaphore::new(RUNS_AT_ONCE).into(),
            slow_runs: Semaphore::new(SHARE_OF_RUNS).into(),
            held_bytes: Arc::default(),
        })
    }

    /// `None` if there is no room for these bytes.
    fn hold(&self, bytes: Bytes) -> Option<Bytes> {
        if bytes.len() < SMALL_BYTES {
            Some(bytes)
        } else {
            Backlog::hold_in_total(&self.held_bytes, bytes)
        }
    }

    /// Begins to watch `query`, whose name is `name`. Returns its present answer, too.
    pub(crate) async fn watch(
        self: &Arc<Self>,
        due: Instant,
        name: &str,
        query: &[u8],
    ) -> Result<(Value, Watcher), QueryError> {
        let query = self.hold(Bytes::copy_from_slice(query)).ok_or(QueryError::Busy)?;
        drop(self.server.admit_query(&query, false)?);
        // Only its index is needed.
        let any = Query { query: SIZE_QUERY.into(), after_index: 0, forward: true, for_kv: false };
        let index = self.server.answer_query(due, any).await?.read_index;
        let mut values = self.join(name, query, index);
        let first = values.wait_for(|it| it.is_known && it.index >= index);
        let first = timeout_at(due.into(), first).await.ok().and_then(|it| Some(it.ok()?.clone()));
        let first = first.ok_or_else(|| unavailable("this node cannot answer the query now"))?;
        Ok((first.clone(), Watcher { values, last: first }))
    }

    fn join(self: &Arc<Self>, name: &str, query: Bytes, index: u64) -> watch::Receiver<Value> {
        let State { queries, turns, is_followed, .. } = &mut *locked(&self.state);
        if !std::mem::replace(is_followed, true) {
            protocol::task::spawn(Arc::clone(self).follow());
        }
        let is_new = !queries.contains_key(&query);
        let watched = queries.entry(query.clone()).or_default();
        let values = watched.value.subscribe();
        watched.wanted.fetch_max(index, Ordering::Relaxed);
        watched.wake.notify_one();
        if is_new {
            let turns = turns.entry(name.to_owned()).or_insert_with(|| {
                Arc::new(Turns {
                    runs: Semaphore::new(SHARE_OF_RUNS).into(),
                    is_slow: false.into(),
                })
            });
            let task = Arc::clone(self).serve(query, Arc::clone(watched), Arc::clone(turns));
            protocol::task::spawn(task);
        }
        values
    }

    /// The task of one query. When it ends, so do the watches of that query.
    async fn serve(self: Arc<Self>, query: Bytes, watched: Arc<Watched>, turns: Arc<Turns>) {
        let is_unwatched = async {
            loop {
                watched.value.closed().await;
                let mut state = locked(&self.state);
                // A watcher can have come meanwhile.
                if watched.value.receiver_count() == 0 {
                    break state.queries.remove(&query).is_some();
                }
            }
        };
        let is_removed = tokio::select! {
            is_removed = is_unwatched => is_removed,
            () = self.repeat(&query, &watched, &turns) => false,
            () = watched.end.notified() => false,
        };
        drop(turns);
        let mut state = locked(&self.state);
        if !is_removed {
            state.queries.remove(&query);
        }
        state.turns.retain(|_, it| Arc::strong_count(it) > 1);
    }

    /// Runs the query whenever its answer may have changed. Returns if this node cannot do that.
    async fn repeat(&self, query: &Bytes, watched: &Watched, turns: &Turns) {
        while locked(&self.state).written.is_none() {
            watched.wake.notified().await;
        }
        let mut fails_since = None;
        loop {
            let (began, answer) = self.run(query, watched, turns).await;
            let Some(Pace { took, is_timed }) = answer.and_then(|it| self.tell(watched, it)) else {
                if fails_since.get_or_insert(began).elapsed() >= STALE_LIMIT {
                    return;
                }
                sleep(RETRY_PAUSE).await;
                continue;
            };
            fails_since = None;
            turns.is_slow.store(took >= SLOW_RUN, Ordering::Relaxed);
            let rested_at = Instant::now() + took;
            sleep_until((began + RUN_INTERVAL).into()).await;
            // A new watcher may not wait for long, and its run costs no more than a plain query.
            let is_awaited = async {
                while !watched.is_outdated(None) {
                    watched.wake.notified().await;
                }
            };
            drop(timeout_at(rested_at.into(), is_awaited).await);
            let is_outdated = async {
                while !watched.is_outdated(locked(&self.state).written.as_ref()) {
                    watched.wake.notified().await;
                }
            };
            let interval = if is_timed { TIMED_INTERVAL } else { UNTIMED_INTERVAL };
            drop(timeout_at((began + interval).into(), is_outdated).await);
        }
    }

    /// Runs the query once, in its turn. Returns when the run began, what it read, and the generation of the tables before it.
    async fn run(
        &self,
        query: &Bytes,
        watched: &Watched,
        turns: &Turns,
    ) -> (Instant, Option<(Reading, u64)>) {
        let mut permits = vec![Arc::clone(&turns.runs).acquire_owned().await];
        if turns.is_slow.load(Ordering::Relaxed) {
            permits.push(Arc::clone(&self.slow_runs).acquire_owned().await);
        }
        permits.push(Arc::clone(&self.runs).acquire_owned().await);
        let generation = locked(&self.state).written.as_ref().map(|it| it.generation);
        let least = watched.wanted.load(Ordering::Relaxed).max(watched.value.borrow().index);
        let (server, query, (reply, answer)) =
            (self.server.clone(), query.clone(), oneshot::channel());
        let began = Instant::now();
        // A run cannot be stopped, so it keeps its turn even if its watchers have left.
        protocol::task::spawn(async move {
            drop(reply.send(read(&server, &query, least).await));
            drop(permits);
        });
        (began, answer.await.ok().flatten().zip(generation))
    }

    /// Tells the watchers what a run has read. `None` if there is no room for it.
    fn tell(&self, watched: &Watched, (mut reading, generation): (Reading, u64)) -> Option<Pace> {
        let Reading { index, has_read_time, is_refused, took_us, .. } = reading;
        let new = Value {
            index,
            is_known: true,
            is_refused,
            result: std::mem::take(&mut reading.result),
        };
        let old = watched.value.borrow().clone();
        let is_news = !new.has_answer_of(&old);
        let value = if is_news { Value { result: self.hold(new.result)?, ..new } } else { old };
        *locked(&watched.read) = (reading, generation);
        watched.value.send_if_modified(|known| {
            // A new watcher also waits for the same answer, at a later index.
            let is_awaited = known.index < watched.wanted.load(Ordering::Relaxed);
            *known = Value { index, ..value };
            is_news || is_awaited
        });
        Some(Pace { took: Duration::from_micros(took_us).min(RUN_LIMIT), is_timed: has_read_time })
    }

    /// The task that wakes the queries. It runs as long as there are any.
    async fn follow(self: Arc<Self>) {
        tokio::select! {
            () = self.follow_writes() => {}
            () = self.guard_freshness() => {}
        }
    }

    async fn follow_writes(&self) {
        let mut count = 0;
        loop {
            let machine = self.server.shared.machine.borrow().clone();
            let answer = machine.await_writes(count, AWAIT_LIMIT + STALE_LIMIT).await;
            let Some(written) = answer else {
                sleep(RETRY_PAUSE).await;
                continue;
            };
            count = written.count;
            {
                let mut state = locked(&self.state);
                for watched in state.queries.values().filter(|it| it.is_outdated(Some(&written))) {
                    watched.wake.notify_one();
                }
                (state.written, state.told_at) = (Some(written), Some(Instant::now()));
            }
            sleep(NEWS_PAUSE).await;
        }
    }

    /// Ends all watches while this node may miss writes. Returns when no query is left.
    async fn guard_freshness(&self) {
        let (shared, began) = (&self.server.shared, Instant::now());
        // The copy has all that was acknowledged before `fresh_at`.
        let (mut led_at, mut fresh_at, mut awaited) = (began, began, (Index(0), began));
        loop {
            sleep(CHECK_INTERVAL).await;
            let (now, leader) = (Instant::now(), *shared.leader.borrow());
            if leader.is_some() {
                led_at = now;
            }
            if let Some(mark) = self.server.copy_age().await.ok().and_then(|it| it.reached) {
                fresh_at = now
                    .checked_sub(Duration::from_millis(mark.age_ms))
                    .map_or(fresh_at, |at| at.max(fresh_at));
            }
            // A leader without peers proves no marks, but it knows what is committed.
            let CommitsStatus { applied, .. } = *shared.commits.borrow();
            if leader == Some(shared.node.id) && applied >= awaited.0 {
                (fresh_at, awaited) = (fresh_at.max(awaited.1), (*shared.committed.borrow(), now));
            }
            let mut state = locked(&self.state);
            if state.queries.is_empty() {
                *state = State::default();
                return;
            }
            let known_at = fresh_at.min(state.told_at.unwrap_or(began));
            if shared.is_stopping()
                || now - led_at > LEADERLESS_LIMIT
                || now - known_at > STALE_LIMIT
            {
                for watched in state.queries.values() {
                    watched.end.notify_one();
                }
            }
        }
    }
}

/// Asks the copy of this node, once it has the entry `least`. `None` if it does not answer now.
async fn read(server: &ClientServer, query: &Bytes, least: u64) -> Option<Reading> {
    let began = Instant::now();
    let answer = server.read_own_copy(began + RUN_LIMIT, query, false, Index(least), true).await;
    let Answer { read_index, outcome } = answer.ok()?;
    let reading = match outcome {
        Outcome::Done(reading) => Reading::decode(reading).ok()?,
        // The query has failed, and the next run may have more luck.
        Outcome::Refused(result) => {
            let took_us = began.elapsed().as_micros().try_into().unwrap_or(u64::MAX);
            Reading { has_read_time: true, is_refused: true, result, took_us, ..Reading::default() }
        }
        Outcome::AlreadyApplied => return None,
    };
    Some(Reading { index: reading.index.max(read_index).max(least), ..reading })
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::*;

    #[test]
    fn watcher_that_has_missed_a_value_does_not_get_its_last_one_again() {
        let value = |index, result: &'static str| Value {
            index,
            is_known: true,
            is_refused: false,
            result: result.into(),
        };
        let (sender, values) = watch::channel(value(1, "a"));
        let mut watcher = Watcher { values, last: value(1, "a") };
        sender.send(value(2, "b")).unwrap();
        sender.send(value(3, "a")).unwrap();
        assert!(watcher.next().now_or_never().is_none());
        sender.send(value(4, "c")).unwrap();
        assert_eq!(watcher.next().now_or_never().unwrap().unwrap().index, 4);
        drop(sender);
        assert!(watcher.next().now_or_never().unwrap().is_none());
    }
}
