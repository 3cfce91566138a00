//! Load from clients that check every result. Clients alternately increment a shared counter and
//! append serial numbers to a list of their own.
//!
//! The final check finds lost and duplicated commands. The counter must equal the number of
//! acknowledged increments, all with different results. Each list must hold every number once, in
//! order.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use raft_client::Client;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::caller::Caller;
use super::cluster::Cluster;
use super::http::HttpCaller;
use super::wait::eventually;

/// Number of concurrent clients, each with one command in flight.
pub(crate) const CLIENTS: usize = 16;
/// Commands that prove that the cluster works.
pub(crate) const ENOUGH_COMMANDS: u64 = 100;
/// Commands at full speed after [`Load::proceeds`], so that the next fault hits some of them.
const AFTERWARDS: u64 = 200;
/// Pause of each client from then on. Other tests need the CPU.
const IDLE_PAUSE: Duration = Duration::from_secs(1);

/// A client that sends one command at a time and repeats it until it is applied.
pub(crate) trait LoadClient: Send + 'static {
    /// Opens a session, which makes retries safe.
    fn open_session(&mut self) -> impl Future<Output = ()> + Send;
    /// Adds one. Returns the new number, unless the cluster no longer has the result.
    fn increment(&mut self, key: &str) -> impl Future<Output = Option<i64>> + Send;
    fn append(&mut self, key: &str, text: &str) -> impl Future<Output = ()> + Send;
    /// Errors of retried attempts, oldest first.
    fn failures(self) -> Vec<String>;
}

impl LoadClient for Caller {
    async fn open_session(&mut self) {
        Caller::open_session(self).await;
    }

    async fn increment(&mut self, key: &str) -> Option<i64> {
        Caller::increment(self, key).await
    }

    async fn append(&mut self, key: &str, text: &str) {
        Caller::append(self, key, text).await;
    }

    fn failures(self) -> Vec<String> {
        self.failures
    }
}

impl LoadClient for Client {
    /// The first command opens the session.
    async fn open_session(&mut self) {}

    async fn increment(&mut self, key: &str) -> Option<i64> {
        self.incr(key.to_owned(), 1).await.expect("no write fails").result
    }

    async fn append(&mut self, key: &str, text: &str) {
        let appended = Client::append(self, key.to_owned(), text.to_owned()).await;
        appended.expect("no write fails");
    }

    fn failures(self) -> Vec<String> {
        Vec::new()
    }
}

pub(crate) struct Load {
    name: &'static str,
    /// Number of commands up to which the clients do not pause. Dropping it stops them.
    busy_until: watch::Sender<u64>,
    clients: JoinSet<Account>,
    acks: Arc<Acks>,
}

/// Results seen by one client.
struct Account {
    client: usize,
    /// Results of increments; `None` where the cluster no longer had the result.
    counted: Vec<Option<i64>>,
    /// The client's list holds all numbers below this one.
    serials: usize,
    failures: Vec<String>,
}

#[derive(Default)]
struct Acks(Mutex<AckState>);

#[derive(Default)]
struct AckState {
    acknowledged: u64,
    /// Duration of the slowest command since the last query.
    longest: Duration,
}

impl Load {
    /// Starts the clients, distributed over all nodes.
    pub(crate) fn start(cluster: &Cluster, name: &'static str) -> Self {
        Self::start_with(name, |client| Caller::new(cluster.endpoints(), client))
    }

    /// Starts when each node can forward a command: a new voter may not reach its leader yet.
    pub(crate) async fn start_connected(cluster: &Cluster, name: &'static str) -> Self {
        for node in cluster.numbers() {
            Caller::with_session(vec![cluster.endpoint(node)]).await;
        }
        Self::start(cluster, name)
    }

    /// Starts clients that use HTTP.
    pub(crate) fn start_http(cluster: &Cluster, name: &'static str) -> Self {
        let addresses: Vec<_> = cluster.numbers().map(|node| cluster.http(node)).collect();
        Self::start_with(name, |client| HttpCaller::new(addresses.clone(), client))
    }

    /// Starts clients of another kind. `make` gets the number of the client.
    pub(crate) fn start_with<C: LoadClient>(name: &'static str, make: impl Fn(usize) -> C) -> Self {
        let busy_until = watch::Sender::new(AFTERWARDS);
        let mut load = Self { name, busy_until, clients: JoinSet::new(), acks: Arc::default() };
        (0..CLIENTS).for_each(|client| load.add(client, make(client)));
        load
    }

    /// For measurements, and for faults that wait for their moment.
    pub(crate) fn without_pauses(self) -> Self {
        self.busy_until.send_replace(u64::MAX);
        self
    }

    /// Adds a client of another kind.
    pub(crate) fn add(&mut self, client: usize, adds: impl LoadClient) {
        let busy_until = self.busy_until.subscribe();
        self.clients.spawn(run(self.name, client, adds, Arc::clone(&self.acks), busy_until));
    }

    /// Waits for this many more acknowledged commands.
    pub(crate) async fn proceeds(&self, commands: u64) {
        let wanted = self.acks.total() + commands;
        self.busy_until.send_modify(|until| *until = (wanted + AFTERWARDS).max(*until));
        let enough = async || (self.acks.total() >= wanted).then_some(());
        eventually("progress of the load", enough).await;
    }

    /// Returns the duration of the slowest command since the last call, including retries. Used by
    /// the examples.
    #[cfg(not(test))]
    pub(crate) fn take_longest(&self) -> Duration {
        std::mem::take(&mut self.acks.0.lock().expect("no panic inside").longest)
    }

    /// Stops each client after its current command.
    pub(crate) async fn stop(self) -> Ledger {
        drop(self.busy_until);
        Ledger { name: self.name, accounts: self.clients.join_all().await }
    }
}

impl Acks {
    fn total(&self) -> u64 {
        self.0.lock().expect("no panic inside").acknowledged
    }

    fn add(&self, begun: Instant) {
        let mut state = self.0.lock().expect("no panic inside");
        state.acknowledged += 1;
        state.longest = state.longest.max(begun.elapsed());
    }
}

async fn run(
    name: &'static str,
    client: usize,
    mut caller: impl LoadClient,
    acks: Arc<Acks>,
    mut busy_until: watch::Receiver<u64>,
) -> Account {
    caller.open_session().await;
    let mut account = Account { client, counted: Vec::new(), serials: 0, failures: Vec::new() };
    while busy_until.has_changed().is_ok() {
        let begun = Instant::now();
        account.counted.push(caller.increment(&counter(name)).await);
        acks.add(begun);
        let begun = Instant::now();
        caller.append(&list(name, client), &item(account.serials)).await;
        account.serials += 1;
        acks.add(begun);
        drop(timeout(IDLE_PAUSE, busy_until.wait_for(|until| acks.total() < *until)).await);
    }
    account.failures = caller.failures();
    account
}

pub(crate) struct Ledger {
    name: &'static str,
    accounts: Vec<Account>,
}

impl Ledger {
    pub(crate) fn failures(&self) -> Vec<&str> {
        self.accounts.iter().flat_map(|account| &account.failures).map(String::as_str).collect()
    }

    pub(crate) fn acknowledged(&self) -> usize {
        let of = |account: &Account| account.counted.len() + account.serials;
        self.accounts.iter().map(of).sum()
    }

    /// Compares the results with the content of the cluster.
    pub(crate) async fn check(&self, cluster: &Cluster) {
        let mut caller = Caller::new(cluster.endpoints(), 0);
        self.check_with(async |key| caller.get(key).await).await;
    }

    /// Compares the results with the values that `get` returns.
    pub(crate) async fn check_with(&self, mut get: impl AsyncFnMut(&str) -> Option<String>) {
        assert!(self.acknowledged() > 0, "there was no load");
        let counted: Vec<Option<i64>> =
            self.accounts.iter().flat_map(|account| account.counted.iter().copied()).collect();
        let results: Vec<i64> = counted.iter().flatten().copied().collect();
        let distinct: BTreeSet<i64> = results.iter().copied().collect();
        assert_eq!(distinct.len(), results.len(), "two additions had the same result");
        for account in &self.accounts {
            assert!(account.counted.iter().flatten().is_sorted(), "a result went back");
        }
        let total = get(&counter(self.name)).await;
        assert_eq!(total, Some(counted.len().to_string()), "counter against acknowledgements");
        for account in &self.accounts {
            let key = list(self.name, account.client);
            let wanted: String = (0..account.serials).map(item).collect();
            assert_eq!(get(&key).await.unwrap_or_default(), wanted, "{key}");
        }
    }
}

pub(crate) fn counter(load: &str) -> String {
    format!("{load}/counter")
}

fn list(load: &str, client: usize) -> String {
    format!("{load}/{client}")
}

fn item(number: usize) -> String {
    format!("{number};")
}
