//! Clients that run operations on a few shared keys and record the outcomes.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use anyhow::Context as _;
use protocol::wire::Endpoint;
use raft_client::{Client, Error, Options};
use rand::rngs::ChaCha12Rng;
use rand::{RngExt as _, SeedableRng as _};
use tokio::sync::watch;
use tokio::task::{JoinHandle, JoinSet};
use tokio::time::{Instant, sleep};

use super::report::{Counts, Plan};
use crate::history::kv::submit;
use crate::history::{Answer, Call, History, Key, Operation, Outcome};

/// Shorter than most faults, so that clients see their effect.
const TIMEOUT: Duration = Duration::from_secs(3);
/// Pause of a client between two operations, in milliseconds. Without it, the history would be
/// unnecessarily long.
pub(super) const PAUSE_MS: std::ops::Range<u64> = 5..20;
/// Clients change to new keys after this time. This keeps the lists short, which clients read as a
/// whole.
const KEYS_LAST: Duration = Duration::from_secs(20);
const LISTS: u64 = 3;
const COUNTERS: u64 = 3;
const REGISTERS: u64 = 4;
/// Maximum padding of a register's value, in bytes.
const PADDING: usize = 1000;
/// Size of additional writes that are not part of the history. They make the log grow, so that
/// returning nodes need a snapshot.
const BALLAST_BYTES: usize = 128 << 10;
const BALLAST_PAUSE: Duration = Duration::from_millis(50);
const BALLAST_KEYS: u64 = 4;
const LAST_READS: usize = 20;

/// Running clients.
pub(super) struct Workload {
    stop: watch::Sender<bool>,
    clients: JoinSet<Done>,
    ballast: JoinHandle<()>,
    last: Reader,
    answered: Arc<AtomicU64>,
}

/// Operations of one client, and its unexpected answers.
#[derive(Default)]
struct Done {
    operations: Vec<Operation>,
    errors: Option<String>,
}

/// Results of all clients.
pub(super) struct Ended {
    pub(super) history: History,
    /// Final value of each key.
    pub(super) finals: BTreeMap<Key, String>,
    /// What further checks have counted.
    pub(super) counts: Counts,
    /// Unexpected answers.
    pub(super) errors: Vec<String>,
}

/// Client that reads every key at the end.
struct Reader {
    client: Client,
    number: u64,
    began: Instant,
}

impl Workload {
    pub(super) fn start(plan: &Plan, endpoints: &[Endpoint]) -> Self {
        let (stop, stopping) = watch::channel(false);
        let began = Instant::now();
        let answered = Arc::<AtomicU64>::default();
        let mut clients = JoinSet::new();
        for number in 0..plan.clients {
            let user = Worker {
                client: client(endpoints, number),
                number,
                began,
                rng: ChaCha12Rng::seed_from_u64(plan.seed.wrapping_mul(1000) + number),
                last_seen: BTreeMap::new(),
                answered: Arc::clone(&answered),
            };
            clients.spawn(user.run(stopping.clone()));
        }
        let last = Reader { client: client(endpoints, 0), number: plan.clients, began };
        let ballast = tokio::spawn(load_ballast(client(endpoints, 0), 1));
        Self { stop, clients, ballast, last, answered }
    }

    /// Returns the number of operations so far.
    pub(super) fn answered(&self) -> u64 {
        self.answered.load(Ordering::Relaxed)
    }

    /// Stops the clients and reads each key. Always returns the recorded operations, because failed
    /// runs need them most.
    pub(super) async fn finish(mut self) -> Ended {
        self.stop.send_replace(true);
        self.ballast.abort();
        let mut history = History::default();
        let mut errors = Vec::new();
        while let Some(done) = self.clients.join_next().await {
            match done {
                Ok(done) => {
                    errors.extend(done.errors);
                    done.operations.into_iter().for_each(|operation| history.push(operation));
                }
                Err(panic) => errors.push(format!("a client ended: {panic}")),
            }
        }
        let keys: BTreeSet<Key> =
            history.operations().iter().map(|operation| operation.key.clone()).collect();
        let mut finals = BTreeMap::new();
        for key in keys {
            match self.last.read(&key).await {
                Ok((operation, value)) => {
                    history.push(operation);
                    finals.insert(key, value.unwrap_or_default());
                }
                Err(why) => {
                    errors.push(format!("{why:#}"));
                    break;
                }
            }
        }
        Ended { history, finals, counts: Counts::new(), errors }
    }
}

impl Reader {
    async fn read(&self, key: &Key) -> anyhow::Result<(Operation, Option<String>)> {
        let mut failure = None;
        for _ in 0..LAST_READS {
            let invoked = nanos_since(self.began);
            match submit(&self.client, key, &Call::Get).await {
                Ok(answer) => {
                    let value =
                        if let Answer::Value(value) = &answer { value.clone() } else { None };
                    let outcome = Outcome::Ok { at: nanos_since(self.began), answer };
                    let (client, key) = (self.number, key.clone());
                    return Ok((
                        Operation { client, key, call: Call::Get, invoked, outcome },
                        value,
                    ));
                }
                Err(error) => failure = Some(error),
            }
        }
        Err(failure.context("no attempt")?).with_context(|| format!("the last read of {key}"))
    }
}

/// One client.
struct Worker {
    client: Client,
    number: u64,
    began: Instant,
    rng: ChaCha12Rng,
    /// Last known values, for compare-and-set.
    last_seen: BTreeMap<Key, Option<String>>,
    /// Shared by all clients.
    answered: Arc<AtomicU64>,
}

impl Worker {
    async fn run(mut self, stopping: watch::Receiver<bool>) -> Done {
        let mut done = Done::default();
        let mut serial = 0;
        while !*stopping.borrow() {
            serial += 1;
            let (key, call) = self.choose(serial);
            let invoked = nanos_since(self.began);
            let outcome = match self.execute(&key, &call).await {
                Ok(outcome) => outcome,
                Err(error) => {
                    done.errors = Some(format!("client {}: {call:?}: {error}", self.number));
                    return done;
                }
            };
            if matches!(outcome, Outcome::Ok { .. }) {
                self.answered.fetch_add(1, Ordering::Relaxed);
            }
            if let Outcome::Ok {
                answer: Answer::Value(value) | Answer::NotSwapped(value), ..
            } = &outcome
            {
                self.last_seen.insert(key.clone(), value.clone());
            }
            let client = self.number;
            done.operations.push(Operation { client, key, call, invoked, outcome });
            sleep(Duration::from_millis(self.rng.random_range(PAUSE_MS))).await;
        }
        done
    }

    /// Chooses a key and a call. Every value is unique, so that a read identifies its write.
    fn choose(&mut self, serial: u64) -> (Key, Call) {
        let era = self.began.elapsed().as_secs() / KEYS_LAST.as_secs();
        let name = format!("{}.{serial};", self.number);
        let kind = self.rng.random_range(0..LISTS + COUNTERS + REGISTERS);
        let reads = self.rng.random_bool(0.4);
        if kind < LISTS {
            let call = if reads { Call::Get } else { Call::Append(name) };
            return (format!("list{kind}.{era}"), call);
        }
        if kind < LISTS + COUNTERS {
            let call = if reads { Call::Get } else { Call::Increment };
            return (format!("counter{}.{era}", kind - LISTS), call);
        }
        let key = format!("register{}.{era}", kind - LISTS - COUNTERS);
        let new = format!("{name}{}", "x".repeat(self.rng.random_range(0..PADDING)));
        let call = match self.rng.random_range(0..20) {
            _ if reads => Call::Get,
            0 => Call::Delete,
            1..8 => {
                let expected = self.last_seen.get(&key).cloned().unwrap_or_default();
                Call::CompareAndSet { expected, new }
            }
            _ => Call::Put(new),
        };
        (key, call)
    }

    /// Runs an operation and returns its outcome. Retries half of the operations with unknown
    /// outcome, each with its original command id.
    ///
    /// # Errors
    /// If a node sends an answer that is never valid.
    async fn execute(&mut self, key: &Key, call: &Call) -> Result<Outcome, Error> {
        let first = submit(&self.client, key, call).await;
        let repeated = match &first {
            Err(
                Error::Unknown { command_id, .. } | Error::CommittedNotApplied { command_id, .. },
            ) if self.rng.random_bool(0.5) => {
                Some(submit(&self.client.repeating(*command_id), key, call).await)
            }
            Ok(_) | Err(_) => None,
        };
        let at = nanos_since(self.began);
        Ok(match repeated.unwrap_or(first) {
            Ok(answer) => Outcome::Ok { at, answer },
            Err(Error::Refused(_) | Error::NoLeader { .. }) => Outcome::Refused { at },
            Err(
                Error::Unknown { .. }
                | Error::CommittedNotApplied { .. }
                | Error::Undecided { .. }
                | Error::NoAnswer { .. },
            ) => Outcome::Unknown,
            Err(error @ Error::UnexpectedAnswer { .. }) => return Err(error),
        })
    }
}

/// One command in `change_every` changes a key. The others only make the log grow.
pub(super) async fn load_ballast(client: Client, change_every: u64) {
    let value = "b".repeat(BALLAST_BYTES);
    let mismatch = Call::CompareAndSet { expected: Some(String::new()), new: value.clone() };
    let put = Call::Put(value);
    for number in 0..u64::MAX {
        let key = format!("ballast{}", number % BALLAST_KEYS);
        let write = if number % change_every == 0 { &put } else { &mismatch };
        // Any outcome is fine.
        let _outcome = submit(&client, &key, write).await;
        sleep(BALLAST_PAUSE).await;
    }
}

/// Creates a client. Each client starts with another node.
pub(super) fn client(endpoints: &[Endpoint], number: u64) -> Client {
    let mut endpoints = endpoints.to_vec();
    let first = usize::try_from(number).unwrap_or_default() % endpoints.len();
    endpoints.rotate_left(first);
    let mut options = Options::new(endpoints);
    options.timeout = TIMEOUT;
    options.hedging_delay = Duration::from_millis(500);
    options.connect_timeout = Duration::from_millis(500);
    options.discover = false;
    Client::new(options)
}

pub(super) fn nanos_since(began: Instant) -> u64 {
    u64::try_from(began.elapsed().as_nanos()).unwrap_or(u64::MAX)
}
