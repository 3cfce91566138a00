//! Clients, leases and watchers that use etcd's JSON API on all nodes.
//!
//! | module | content |
//! |---|---|
//! | here | starts and ends them |
//! | `client`, `messages` | HTTP to one node after another; the answers |
//! | `exchange` | a request about keys with its reply; the same as an operation of a history |
//! | `registers` | clients that put, read, list in pages, delete, and compare and swap |
//! | `holders` | clients that grant, use, keep alive and revoke leases |
//! | `watcher` | follows all keys of the run, on one node after another |
//! | `compactor` | compacts what all watchers have seen |
//! | `checks` | whether the watchers saw exactly what the clients did |

mod checks;
mod client;
mod compactor;
mod exchange;
mod holders;
mod messages;
mod registers;
mod watcher;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use anyhow::{Context as _, bail};
use protocol::wire::Endpoint;
use rand::SeedableRng as _;
use rand::rngs::ChaCha12Rng;
use serde_json::json;
use tokio::sync::watch;
use tokio::task::{JoinHandle, JoinSet};
use tokio::time::{Instant, sleep, timeout};

use super::report::{Counts, Plan};
use super::workload::{self, Ended, load_ballast};
use super::{POLL_INTERVAL, RECOVERY_LIMIT};
use client::{Client, Response};
use compactor::Compaction;
use exchange::{Exchange, Reply, Request};
use holders::Lease;
use watcher::Watched;

/// All keys of a run begin with this, except for the ballast.
const PREFIX: &str = "nemesis/";
/// Clients change to new keys after this time. This limits the unknown outcomes on one key.
const KEYS_LAST: Duration = Duration::from_secs(5);
const HOLDERS: u64 = 4;
/// One in this many commands of the ballast makes an event. So the nodes forget old events, but not
/// those that a watcher on a node with a fault has yet to see.
const BALLAST_EVENT_EVERY: u64 = 16;

/// What the clients have done.
#[derive(Debug, Default)]
struct Done {
    exchanges: Vec<Exchange>,
    leases: Vec<Lease>,
    compactions: Vec<Compaction>,
}

/// Running clients and watchers.
pub(super) struct Workload {
    stop: watch::Sender<bool>,
    /// The revision at which the watchers end.
    end: watch::Sender<u64>,
    clients: JoinSet<(Done, anyhow::Result<()>)>,
    watchers: JoinSet<anyhow::Result<Watched>>,
    ballast: JoinHandle<()>,
    /// Makes the first and the last requests.
    own: User,
}

/// A client with its record.
struct User {
    client: Client,
    number: u64,
    rng: ChaCha12Rng,
    serial: u64,
    done: Done,
    /// Shared by all users.
    answered: Arc<AtomicU64>,
}

impl Workload {
    /// `addresses` are those of the etcd ports, as `host:port`.
    pub(super) async fn start(
        plan: &Plan,
        addresses: &[String],
        endpoints: &[Endpoint],
    ) -> anyhow::Result<Self> {
        let (began, answered) = (Instant::now(), Arc::<AtomicU64>::default());
        let mut seeds = ChaCha12Rng::seed_from_u64(plan.seed);
        let mut numbers = 0..;
        let mut user = || User {
            client: Client::new(addresses, began, ChaCha12Rng::from_rng(&mut seeds)),
            number: numbers.next().unwrap_or_default(),
            rng: ChaCha12Rng::from_rng(&mut seeds),
            serial: 0,
            done: Done::default(),
            answered: Arc::clone(&answered),
        };
        let mut own = user();
        let first = own.insist(PREFIX, || Request::List).await.context("the first range")?.revision;
        let (stop, end) = (watch::Sender::new(false), watch::Sender::new(u64::MAX));
        let (mut clients, mut watchers) = (JoinSet::new(), JoinSet::new());
        let mut seen = Vec::new();
        for _ in addresses {
            let (User { client, rng, .. }, last) = (user(), watch::Sender::new(first));
            seen.push(last.subscribe());
            watchers.spawn(watcher::follow(client, rng, last, end.subscribe()));
        }
        let (mut compactor, stopping) = (user(), stop.subscribe());
        clients.spawn(async move {
            let result = compactor::run(&mut compactor, &seen, &stopping).await;
            (compactor.done, result)
        });
        for number in 0..plan.clients + HOLDERS {
            let (mut user, stopping, is_holder) = (user(), stop.subscribe(), number < HOLDERS);
            clients.spawn(async move {
                let result = if is_holder {
                    holders::run(&mut user, &stopping).await
                } else {
                    registers::run(&mut user, &stopping).await
                };
                (user.done, result)
            });
        }
        let ballast = load_ballast(workload::client(endpoints, 0), BALLAST_EVENT_EVERY);
        Ok(Self { stop, end, clients, watchers, ballast: tokio::spawn(ballast), own })
    }

    /// Returns the number of operations so far.
    pub(super) fn answered(&self) -> u64 {
        self.own.answered.load(Ordering::Relaxed)
    }

    /// Stops the clients, lets the watchers catch up, and checks what they saw.
    pub(super) async fn finish(mut self) -> Ended {
        self.stop.send_replace(true);
        self.ballast.abort();
        let mut errors = Vec::new();
        while let Some(joined) = self.clients.join_next().await {
            let (done, result) = joined.unwrap_or_else(|why| (Done::default(), Err(why.into())));
            self.own.done.exchanges.extend(done.exchanges);
            self.own.done.leases.extend(done.leases);
            self.own.done.compactions.extend(done.compactions);
            errors.extend(result.err().map(|why| format!("a client ended: {why:#}")));
        }
        let watched = self.end_watchers().await;
        let done = &self.own.done;
        let checked = watched.and_then(|watched| checks::check(done, &watched));
        let counts = checked.unwrap_or_else(|why| {
            errors.push(format!("leases and watches: {why:#}"));
            Counts::new()
        });
        let history = done.exchanges.iter().filter_map(Exchange::operation).collect();
        Ended { history, finals: BTreeMap::new(), counts, errors }
    }

    /// Reads the final state when all leases are gone. A last write tells the watchers where to end.
    async fn end_watchers(&mut self) -> anyhow::Result<Vec<Watched>> {
        let own = &mut self.own;
        timeout(RECOVERY_LIMIT, own.wait_for_leases()).await.context("a lease does not end")??;
        own.insist(PREFIX, || Request::List).await.context("the last range")?;
        let mut attempts = 0;
        let put = || {
            attempts += 1;
            Request::Put { value: format!("end.{attempts}"), lease: 0 }
        };
        let last = own.insist(&format!("{PREFIX}end"), put).await.context("the last put")?;
        self.end.send_replace(last.revision);
        let mut watched = Vec::new();
        while let Some(joined) = self.watchers.join_next().await {
            watched.push(joined?.context("a watcher ended")?);
        }
        Ok(watched)
    }
}

impl User {
    /// Returns the prefix of the keys that are in use now.
    fn directory(&self) -> String {
        format!("{PREFIX}{}/", u128::from(self.client.now_ns()) / KEYS_LAST.as_nanos())
    }

    /// Returns a text that no user has had before. So a value identifies its write.
    fn unique(&mut self) -> String {
        self.serial += 1;
        format!("{}.{}", self.number, self.serial)
    }

    /// Sends a request once, and records it.
    async fn send(&mut self, key: &str, request: Request) -> anyhow::Result<Response<Reply>> {
        let sent_ns = self.client.now_ns();
        let (path, body) = request.encode(key);
        let response = self.client.post(path, &body).await?;
        let ended_ns = self.client.now_ns();
        let response = response.map(|answer| request.decode(answer));
        if matches!(response, Response::Answered(_)) {
            self.answered.fetch_add(1, Ordering::Relaxed);
        }
        self.done.exchanges.push(Exchange {
            client: self.number,
            key: key.to_owned(),
            request,
            sent_ns,
            ended_ns,
            response: response.clone(),
        });
        Ok(response)
    }

    /// Sends requests until one is answered.
    async fn insist(
        &mut self,
        key: &str,
        mut request: impl FnMut() -> Request,
    ) -> anyhow::Result<Reply> {
        let deadline = Instant::now() + RECOVERY_LIMIT;
        while Instant::now() < deadline {
            if let Response::Answered(reply) = self.send(key, request()).await? {
                return Ok(reply);
            }
        }
        bail!("no answer for {} s", RECOVERY_LIMIT.as_secs())
    }

    async fn wait_for_leases(&mut self) -> anyhow::Result<()> {
        loop {
            match self.client.post("/v3/lease/leases", &json!({})).await? {
                Response::Answered(answer) if answer.leases.is_empty() => return Ok(()),
                Response::Answered(_)
                | Response::NoLease
                | Response::Compacted
                | Response::NotSent
                | Response::Failed => sleep(POLL_INTERVAL).await,
            }
        }
    }
}
