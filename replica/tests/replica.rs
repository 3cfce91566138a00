//! Single replicas in this process: stop, drop, failures, snapshots.
#![cfg(test)]

use std::collections::VecDeque;
use std::error::Error;
use std::fs;
use std::io::Read;
use std::net::{Ipv4Addr, TcpListener};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::sync::atomic::{AtomicU8, Ordering};
use std::time::Duration;

use raft_client::{Client, Credentials, Options};
use replica::state::{Context, InMemory, Outcome, State};
use replica::{Config, Machine, Notice, Replica, ReplicaError, settings};
use state_machine::kv::{Kv, MemoryEngine};
use state_machine::machine::{Bytes, CommandResult, Entry, LogId, MachineError, RestoreFailure};
use state_machine::register::Register;
use tokio::sync::watch;
use tokio::time::timeout;

/// Much longer than any step takes.
const TIMEOUT: Duration = Duration::from_mins(1);

/// Returns the settings of each replica in a cluster.
fn cluster(directory: &Path, replicas: usize) -> Vec<Config> {
    // An address of its own. On 127.0.0.1, any connection can take the port of a replica that is down.
    static CLUSTERS: AtomicU8 = AtomicU8::new(1);
    let [.., high, low] = std::process::id().to_be_bytes();
    let host = Ipv4Addr::new(127, CLUSTERS.fetch_add(1, Ordering::Relaxed), high, low);
    let ports: Vec<_> = (0..2 * replicas).map(|_| TcpListener::bind((host, 0)).unwrap()).collect();
    let addresses: Vec<_> =
        ports.iter().map(|port| port.local_addr().unwrap().to_string()).collect();
    let (peers, apis) = addresses.split_at(replicas);
    let path = directory.join("peers.json");
    fs::write(&path, serde_json::json!({ "peers": peers, "apis": apis }).to_string()).unwrap();
    let replica = |id| Config {
        discovery_window: Duration::ZERO,
        promote_after: Duration::ZERO,
        ..settings(&path, id, directory.join(id.to_string())).unwrap()
    };
    (1..=replicas).map(replica).collect()
}

/// Returns the settings of a cluster with one replica.
fn alone(directory: &Path) -> Config {
    cluster(directory, 1).remove(0)
}

#[tokio::test]
async fn dropped_replica_stops_and_loses_nothing() {
    let directory = tempfile::tempdir().unwrap();
    let settings = alone(directory.path());
    let replica = Replica::start(settings.clone(), Register::new()).await.unwrap();
    let mode = fs::metadata(&settings.data_dir).unwrap().permissions().mode();
    assert_eq!(mode & 0o777, 0o700, "the sockets need no credentials");
    replica.submit("blue").await.unwrap();
    drop(replica);

    let replica = Replica::start(settings, Register::new()).await.unwrap();
    assert_eq!(replica.query("").await.unwrap().result, "blue");
    let mut notices = replica.notices();
    replica.stop().await.unwrap();
    let last = async { while notices.next().await.is_some() {} };
    timeout(TIMEOUT, last).await.expect("the stream ends with the replica");
}

/// Counts the timers that have begun. Each one panics after that.
#[derive(PartialEq, serde::Serialize, serde::Deserialize)]
struct Halves(u64);

impl State for Halves {
    const NAME: &str = "halves";

    fn apply(&mut self, command: &[u8], context: &mut Context) -> Outcome {
        if context.timer.is_some() {
            self.0 += 1;
            panic!("a bug");
        }
        if command == b"set" {
            context.after(Duration::ZERO, "");
        }
        self.query(command)
    }

    fn query(&self, _query: &[u8]) -> Outcome {
        Ok(self.0.to_string().into())
    }
}

#[tokio::test]
async fn replica_goes_on_without_the_changes_of_a_timer_that_panics() {
    let directory = tempfile::tempdir().unwrap();
    let replica = Replica::start(alone(directory.path()), InMemory::new(Halves(0))).await.unwrap();
    // Until the level has risen, the changes stay, also in the rebuilt state.
    let undone = async {
        loop {
            let before = replica.submit("set").await.unwrap().result;
            if replica.submit("get").await.unwrap().result == before {
                return before;
            }
        }
    };
    let count = timeout(TIMEOUT, undone).await.unwrap();
    assert_eq!(Some(replica.query("").await.unwrap().result), count);
    replica.stop().await.unwrap();
}

#[tokio::test]
async fn second_replica_in_a_directory_is_refused() {
    let directory = tempfile::tempdir().unwrap();
    let settings = alone(directory.path());
    let replica = Replica::start(settings.clone(), Register::new()).await.unwrap();
    let refused = Replica::start(settings, Register::new()).await.unwrap_err();
    assert!(refused.to_string().contains("in use by another raft process"), "{refused}");
    replica.submit("still works").await.unwrap();
}

#[tokio::test]
async fn snapshot_is_taken_on_request() {
    let directory = tempfile::tempdir().unwrap();
    let replica = Replica::start(alone(directory.path()), Register::new()).await.unwrap();
    let mut notices = replica.notices();
    let index = replica.submit("blue").await.unwrap().index;
    let taken = replica.snapshot().await.unwrap();
    assert!(taken.index >= index, "{taken:?}");
    let started = async {
        loop {
            match notices.next().await {
                Some(Notice::SnapshotStarted { index }) => return index,
                Some(_) => {}
                None => panic!("the replica has stopped"),
            }
        }
    };
    assert_eq!(timeout(TIMEOUT, started).await.unwrap(), taken.index);
}

#[tokio::test]
async fn loaded_replica_continues_at_a_new_index() {
    let (old, new) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let settings = alone(old.path());
    let replica = Replica::start(settings.clone(), Register::new()).await.unwrap();
    replica.submit("blue").await.unwrap();
    replica.stop().await.unwrap();

    let settings = Config { load: Some(settings.data_dir), ..alone(new.path()) };
    let replica = Replica::start(settings, Register::new()).await.unwrap();
    assert_eq!(replica.query("").await.unwrap().result, "blue");
    assert!(replica.submit("green").await.unwrap().index > 1 << 50);
    replica.stop().await.unwrap();
}

async fn start(settings: &Config) -> Replica {
    let machine = Kv::new(MemoryEngine::new());
    Replica::start(settings.clone(), machine).await.unwrap()
}

/// Increments a key until `stop` is true. Returns all results.
async fn increment(
    client: Client,
    acknowledged: watch::Sender<usize>,
    stop: watch::Receiver<bool>,
) -> Vec<i64> {
    let mut results = Vec::new();
    while !*stop.borrow() {
        let receipt = client.incr("n", 1).await.unwrap();
        results.push(receipt.result.expect("it is the last command of its session"));
        acknowledged.send_replace(results.len());
    }
    results
}

#[tokio::test]
async fn commands_apply_once_while_replicas_restart() {
    let directory = tempfile::tempdir().unwrap();
    let settings = cluster(directory.path(), 3);
    let mut replicas = VecDeque::from([start(&settings[0]).await]);
    let mut notices = replicas[0].notices();
    for settings in &settings[1..] {
        replicas.push_back(start(settings).await);
    }
    let votes = |notice: &Notice| matches!(notice, Notice::MembershipChanged { voters, .. } if voters.len() == 3);
    while !votes(&notices.next().await.expect("the replica runs")) {}

    let peers = settings.iter().map(|settings| settings.peers().unwrap().raft_address());
    let endpoints = peers.map(|address| address.parse().unwrap()).collect();
    let credentials =
        settings[0].key_file.read().unwrap().map(|keys| Credentials::from_keys(&keys));
    let client = Client::new(Options { credentials, timeout: TIMEOUT, ..Options::new(endpoints) });
    let (acknowledged, mut progress) = watch::channel(0);
    let (stop, stopping) = watch::channel(false);
    let increments = tokio::spawn(increment(client, acknowledged, stopping));
    for round in 0..2 {
        for settings in &settings {
            let replica = replicas.pop_front().unwrap();
            if round == 0 {
                replica.stop().await.unwrap();
            } else {
                drop(replica);
            }
            let wanted = *progress.borrow() + 100;
            progress.wait_for(|acknowledged| *acknowledged >= wanted).await.unwrap();
            replicas.push_back(start(settings).await);
        }
    }
    stop.send_replace(true);
    let results = increments.await.unwrap();
    let expected: Vec<i64> = (1..).take(results.len()).collect();
    assert_eq!(results, expected, "each command is applied once");
}

#[tokio::test]
async fn long_path_is_refused() {
    let directory = tempfile::tempdir().unwrap();
    let data_dir = directory.path().join("x".repeat(100));
    let settings = Config { data_dir, ..alone(directory.path()) };
    let refused = Replica::start(settings, Register::new()).await.unwrap_err();
    assert!(matches!(refused, ReplicaError::PathTooLong { .. }), "{refused}");
}

/// Fails at its first command.
struct Broken(Register);

impl Machine for Broken {
    fn name(&self) -> &'static str {
        "broken"
    }

    fn applied(&self) -> LogId {
        self.0.applied()
    }

    fn durable_index(&self) -> u64 {
        self.0.durable_index()
    }

    fn apply(&mut self, entries: &[Entry]) -> Result<Vec<CommandResult>, MachineError> {
        if entries.iter().any(|entry| entry.command == "break") {
            return Err(MachineError::Program("as this test asks for".to_owned()));
        }
        self.0.apply(entries)
    }

    fn query(&self, query: &Bytes) -> Result<CommandResult, MachineError> {
        self.0.query(query)
    }

    fn sync(&mut self) -> Result<(), MachineError> {
        self.0.sync()
    }

    fn snapshot(&self) -> Result<Box<dyn Read + Send>, MachineError> {
        self.0.snapshot()
    }

    fn begin_restore(&mut self) -> Result<(), RestoreFailure> {
        self.0.begin_restore()
    }

    fn write_restore(&mut self, bytes: &[u8]) -> Result<(), RestoreFailure> {
        self.0.write_restore(bytes)
    }

    fn finish_restore(&mut self, applied: LogId) -> Result<(), RestoreFailure> {
        self.0.finish_restore(applied)
    }

    fn abandon_restore(&mut self) {
        self.0.abandon_restore();
    }
}

#[tokio::test]
async fn failed_state_machine_ends_the_replica_with_its_error() -> Result<(), Box<dyn Error>> {
    let directory = tempfile::tempdir()?;
    let settings = Config { request_timeout: Duration::from_secs(2), ..alone(directory.path()) };
    let replica = Replica::start(settings, Broken(Register::new())).await?;
    // On a busy machine, the first election takes longer than one request.
    timeout(TIMEOUT, async { while replica.submit("works").await.is_err() {} }).await?;
    let (failed, ended) = tokio::join!(replica.submit("break"), replica.ended());
    assert!(failed.is_err());
    let error = ended.unwrap_err();
    assert!(matches!(&error, ReplicaError::Machine(_)), "{error}");
    assert!(error.to_string().contains("as this test asks for"), "{error}");
    Ok(())
}
