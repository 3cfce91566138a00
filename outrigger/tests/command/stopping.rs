//! Nodes stop while clients write through them.

use std::fs;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::thread;

use protocol::client::{self, Submit, SubmitError};
use rustix::process::{Pid, Signal, kill_process};

use crate::harness::cluster::Cluster;
use crate::harness::command::is_alive;
use crate::harness::plain_http::{Http, ask};
use crate::harness::wait::{PATIENCE, wait_until};

const COMMAND: &str = "INCR count";

/// Clients that never repeat a write that may have been applied. Each stays with a node until the
/// node sends it away.
struct Writers<'a> {
    cluster: &'a Cluster,
    must_end: AtomicBool,
    applied: [AtomicU64; 4],
    sequence: AtomicU64,
    failures: Mutex<Vec<String>>,
}

impl Writers<'_> {
    /// Clients 0 and 1 use HTTP, 2 and 3 use RPC. Clients 1 and 3 have a session.
    fn run(&self, number: usize, mut node: usize) {
        let open = || ask(self.cluster, node, "POST /v1/sessions", &[], "");
        let session = (number % 2 == 1).then(|| open().headers["outrigger-session"].clone());
        let (session, applied) = (session.as_deref(), &self.applied[number]);
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        while !self.must_end.load(Relaxed) {
            let end = if number < 2 {
                self.over_http(node, session, applied)
            } else {
                runtime.block_on(self.over_rpc(node, session, applied))
            };
            let failure = end.err().map(|error| format!("client {number}, node {node}: {error}"));
            self.failures.lock().unwrap().extend(failure);
            node = node % 3 + 1;
        }
    }

    fn next_sequence(&self) -> Option<u64> {
        (!self.must_end.load(Relaxed)).then(|| self.sequence.fetch_add(1, Relaxed))
    }

    fn over_http(
        &self,
        node: usize,
        session: Option<&str>,
        applied: &AtomicU64,
    ) -> Result<(), String> {
        // Like a load balancer, it does not use a node that is starting.
        let Ok(mut http) = Http::connect(self.cluster, node) else { return Ok(()) };
        let mut last = http.ask("POST /v1/query", &[], "GET count");
        while let Ok(reply) = last
            && reply.status == 200
            && !reply.headers.contains_key("connection")
            && let Some(sequence) = self.next_sequence()
        {
            let id = session.map(|session| {
                format!(
                    "Outrigger-Session: {session}\r\nOutrigger-Sequence: {sequence}\r\n\
                     Outrigger-Acked-Below: {sequence}"
                )
            });
            last = http.ask("POST /v1/submit", id.as_deref().as_slice(), COMMAND);
            match &last {
                Ok(reply) if reply.status == 200 => applied.fetch_add(1, Relaxed),
                Ok(reply) => return Err(reply.body.clone()),
                Err(error) => return Err(error.to_string()),
            };
        }
        Ok(())
    }

    async fn over_rpc(
        &self,
        node: usize,
        session: Option<&str>,
        applied: &AtomicU64,
    ) -> Result<(), String> {
        let endpoint = self.cluster.endpoint(node);
        let Ok(node) = client::connect(&endpoint, None, 0, PATIENCE).await else { return Ok(()) };
        while let Some(sequence) = self.next_sequence() {
            let (session, sequence) =
                session.map_or((0, 0), |id| (u64::from_str_radix(id, 16).unwrap(), sequence));
            let (acked_below, command) = (sequence, COMMAND.into());
            let request =
                Submit { session, sequence, acked_below, command, forward: true, for_kv: true };
            match node.client.submit(tarpc::context::current(), request).await {
                Ok(Ok(_)) => applied.fetch_add(1, Relaxed),
                Ok(Err(SubmitError::NotLeader { .. })) => break,
                failure => return Err(format!("{failure:?}")),
            };
        }
        Ok(())
    }

    fn wait_for_progress(&self) {
        for applied in &self.applied {
            let before = applied.load(Relaxed);
            wait_until("each client writes", || applied.load(Relaxed) > before + 2);
        }
    }
}

/// Runs `stop` while four clients write through `node`. Each write must be applied once.
fn no_write_fails(cluster: &Cluster, node: usize, stop: impl FnOnce()) {
    cluster.client(&["put", "count", "0"]);
    let (must_end, applied, failures) = Default::default();
    let writers = &Writers { cluster, must_end, applied, sequence: 1.into(), failures };
    thread::scope(|scope| {
        for number in 0..writers.applied.len() {
            scope.spawn(move || writers.run(number, node));
        }
        let end = catch_unwind(AssertUnwindSafe(|| {
            writers.wait_for_progress();
            stop();
            writers.wait_for_progress();
        }));
        writers.must_end.store(true, Relaxed);
        end.unwrap_or_else(|panic| resume_unwind(panic));
    });
    let applied: u64 = writers.applied.iter().map(|applied| applied.load(Relaxed)).sum();
    let failures = writers.failures.lock().unwrap();
    eprintln!("{applied} writes applied, {} failed", failures.len());
    assert!(failures.is_empty(), "{failures:#?}");
    assert_eq!(cluster.client(&["get", "count"]), format!("{applied}\n"));
}

/// Runs `end`, and waits until the `raft` of this node has ended.
fn end_raft(cluster: &Cluster, node: usize, end: impl FnOnce(Pid)) {
    let pid = fs::read_to_string(format!("{}/node{node}/run/raft.pid", cluster.data())).unwrap();
    end(Pid::from_raw(pid.trim().parse().unwrap()).unwrap());
    wait_until("raft ends", || !is_alive(pid.trim().parse().unwrap()));
}

#[test]
fn stopping_a_follower_fails_no_write() {
    let cluster = Cluster::started(&[]);
    no_write_fails(&cluster, 2, || drop(cluster.control(&["stop", "2"])));
    cluster.start(&[]);
    let terminate = |pid| kill_process(pid, Signal::TERM).unwrap();
    no_write_fails(&cluster, 3, || end_raft(&cluster, 3, terminate));
}

#[test]
fn rolling_restart_fails_no_write() {
    let cluster = Cluster::started(&[]);
    no_write_fails(&cluster, 2, || drop(cluster.control(&["upgrade"])));
}

#[test]
fn follower_that_leaves_fails_no_write() {
    let cluster = Cluster::started(&[]);
    cluster.start(&["--nodes", "4"]);
    let leave = |_| drop(cluster.control(&["leave", "node2"]));
    no_write_fails(&cluster, 2, || end_raft(&cluster, 2, leave));
}
