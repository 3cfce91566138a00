//! Clients whose processes are killed during their commands.
//!
//! [`RetryingClient`] stores the session and sequence number of its command. Its next process
//! repeats the command with them. [`SingleAttemptClient`] never repeats a command, so a command is
//! applied at most once.

mod proxy;

use std::collections::BTreeSet;
use std::process::Stdio;

use serde_json::Value;
use tokio::process::{Child, Command};
use tokio::sync::{oneshot, watch};
use tokio::task::JoinHandle;
use tokio::time::timeout;

use self::proxy::{Certainty, Moment, Proxy};
use crate::harness::caller::Caller;
use crate::harness::cluster::Cluster;
use crate::harness::load::LoadClient;
use crate::harness::process::called;
use crate::harness::wait::PATIENCE;

/// When to kill the first process of each command, in turn.
const MOMENTS: [Option<Moment>; 4] =
    [Some(Moment::Answered), None, Some(Moment::Sent), Some(Moment::Unsent)];
/// Requests before the append of a client without a stored session: it opens one first.
const AFTER_OPENING: usize = 1;
/// The exit code after a command whose result the cluster no longer has.
const LOST_RESULT: i32 = 6;

/// A client process, killed on drop.
struct ClientProcess(Child);

impl ClientProcess {
    fn begin(proxy: &Proxy, words: &[&str]) -> Self {
        let mut command = Command::from(called("raft-client"));
        command.args(["--output=json", "--endpoints", &proxy.address]).args(words);
        command.stdout(Stdio::piped()).stderr(Stdio::null());
        Self(command.kill_on_drop(true).spawn().expect("the client starts"))
    }

    /// Waits for the process to exit. Returns whether its command has run, and its output.
    async fn end(self) -> (bool, Value) {
        let output = timeout(PATIENCE, self.0.wait_with_output()).await;
        let output = output.expect("clients end in time").expect("our child");
        let has_run = matches!(output.status.code(), Some(0 | LOST_RESULT));
        (has_run, serde_json::from_slice(&output.stdout).unwrap_or_default())
    }

    /// Kills the process at the given moment. Returns its output if it exits earlier.
    async fn end_or_kill(
        self,
        moment: oneshot::Receiver<Certainty>,
    ) -> Result<(bool, Value), Certainty> {
        tokio::select! {
            end = self.end() => Ok(end),
            Ok(certainty) = moment => Err(certainty),
        }
    }
}

/// A client that is killed and then continues with the same command.
pub(crate) struct RetryingClient {
    proxy: Proxy,
    caller: Caller,
    sequence: u64,
    failures: Vec<String>,
}

impl RetryingClient {
    pub(crate) async fn new(cluster: &Cluster, client: usize) -> Self {
        let proxy = Proxy::to(cluster.endpoints()).await;
        let caller = Caller::new(cluster.endpoints(), client);
        Self { proxy, caller, sequence: 0, failures: Vec::new() }
    }

    /// Starts processes until the command is answered.
    async fn complete(&mut self, words: &[&str]) -> Value {
        self.sequence += 1;
        let (session, sequence) = (self.caller.session(), self.sequence);
        let (session, number) =
            (format!("--session={session:x}"), format!("--sequence={sequence}"));
        let words = [&[session.as_str(), number.as_str()], words].concat();
        let which = usize::try_from(sequence).expect("it is small") % MOMENTS.len();
        if let Some(moment) = MOMENTS[which] {
            let reached = self.proxy.stop_at(moment, 0);
            let process = ClientProcess::begin(&self.proxy, &words);
            match process.end_or_kill(reached).await {
                Ok((true, answer)) => return answer,
                Ok((false, error)) => self.failures.push(error.to_string()),
                Err(_certainty) => self.failures.push(format!("killed: {moment:?}")),
            }
        }
        loop {
            self.proxy.forward_all();
            let (is_answered, output) = ClientProcess::begin(&self.proxy, &words).end().await;
            if is_answered {
                return output;
            }
            assert_ne!(output["error"], "refused", "{output}");
            self.failures.push(output.to_string());
        }
    }
}

impl LoadClient for RetryingClient {
    async fn open_session(&mut self) {
        self.caller.open_session().await;
    }

    async fn increment(&mut self, key: &str) -> Option<i64> {
        self.complete(&["INCR", key]).await["value"].as_i64()
    }

    async fn append(&mut self, key: &str, text: &str) {
        self.complete(&["APPEND", key, text]).await;
    }

    fn failures(self) -> Vec<String> {
        self.failures
    }
}

/// Outcome of a command, as far as the client knows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Outcome {
    Applied,
    NotApplied,
    Unknown,
}

/// A client that appends serial numbers. It is killed during most commands and never repeats one.
pub(crate) struct SingleAttemptClient {
    stop: watch::Sender<bool>,
    task: JoinHandle<Vec<Outcome>>,
}

impl SingleAttemptClient {
    const KEY: &str = "single_attempts";

    pub(crate) async fn start(cluster: &Cluster) -> Self {
        let (stop, stopping) = watch::channel(false);
        let proxy = Proxy::to(cluster.endpoints()).await;
        Self { stop, task: tokio::spawn(Self::run(proxy, stopping)) }
    }

    async fn run(proxy: Proxy, stopping: watch::Receiver<bool>) -> Vec<Outcome> {
        let mut account = Vec::new();
        while !*stopping.borrow() {
            let serial = account.len();
            account.push(Self::append(&proxy, serial).await);
        }
        account
    }

    async fn append(proxy: &Proxy, serial: usize) -> Outcome {
        let item = format!("{serial};");
        let words = ["APPEND", Self::KEY, &item];
        let Some(moment) = MOMENTS[serial % MOMENTS.len()] else {
            proxy.forward_all();
            return outcome_of(ClientProcess::begin(proxy, &words).end().await);
        };
        let reached = proxy.stop_at(moment, AFTER_OPENING);
        match ClientProcess::begin(proxy, &words).end_or_kill(reached).await {
            Ok(end) => outcome_of(end),
            Err(Certainty::Sure) if moment == Moment::Unsent => Outcome::NotApplied,
            Err(_) => Outcome::Unknown,
        }
    }

    /// Checks that acknowledged commands are applied once, and others at most once.
    pub(crate) async fn check(self, cluster: &Cluster) {
        self.stop.send_replace(true);
        let account = self.task.await.expect("it does not panic");
        let list = Caller::new(cluster.endpoints(), 0).get(Self::KEY).await.unwrap_or_default();
        let found: Vec<usize> =
            list.split_terminator(';').map(|item| item.parse().expect("a number")).collect();
        let once: BTreeSet<usize> = found.iter().copied().collect();
        assert_eq!(once.len(), found.len(), "applied twice: {list}");
        for (serial, outcome) in account.iter().enumerate() {
            match outcome {
                Outcome::Applied => assert!(once.contains(&serial), "{serial} is lost: {list}"),
                Outcome::NotApplied => assert!(!once.contains(&serial), "{serial} was not sent"),
                Outcome::Unknown => {}
            }
        }
        let of = |outcome: Outcome| account.iter().filter(|of| **of == outcome).count();
        let unacknowledged =
            once.iter().filter(|serial| account.get(**serial) == Some(&Outcome::Unknown));
        let unacknowledged = unacknowledged.count();
        println!(
            "{} appends: {} acknowledged, {} killed before they left, {} killed later, of which {unacknowledged} happened",
            account.len(),
            of(Outcome::Applied),
            of(Outcome::NotApplied),
            of(Outcome::Unknown),
        );
        assert!(
            unacknowledged > 0 && of(Outcome::NotApplied) > 0,
            "no client was killed during its command"
        );
    }
}

fn outcome_of((is_answered, output): (bool, Value)) -> Outcome {
    if is_answered {
        return Outcome::Applied;
    }
    match output["error"].as_str() {
        Some("no-leader" | "busy") => Outcome::NotApplied,
        _ => Outcome::Unknown,
    }
}
