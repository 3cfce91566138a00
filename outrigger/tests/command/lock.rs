//! `outrigger lock`.

use std::io::{BufRead, BufReader};
use std::process::{Child, Stdio};

use rustix::process::{Pid, Signal, kill_process};

use crate::harness::cluster::Cluster;
use crate::harness::command::{expect_outputs, is_alive, outrigger, shell};
use crate::harness::wait::wait_until;

/// A client that holds the lock `job`, with a command that ignores SIGTERM and has a child.
struct Holder {
    client: Child,
    fence: u64,
    grandchild: u32,
}

impl Holder {
    fn start(cluster: &Cluster) -> Self {
        let script = "trap '' TERM; sleep 120 & echo $OUTRIGGER_FENCE $!; wait";
        let words =
            ["--data", &cluster.data(), "lock", "job", "--ttl", "4s", "--", "sh", "-c", script];
        let mut client =
            outrigger().args(words).stdin(Stdio::null()).stdout(Stdio::piped()).spawn().unwrap();
        let line = BufReader::new(client.stdout.take().unwrap()).lines().next().unwrap().unwrap();
        let (fence, pid) = line.split_once(' ').unwrap();
        Self { client, fence: fence.parse().unwrap(), grandchild: pid.parse().unwrap() }
    }

    fn signal(&self, signal: Signal) {
        kill_process(Pid::from_child(&self.client), signal).unwrap();
    }

    fn ends_with(mut self, code: Option<i32>) {
        assert_eq!(self.client.wait().unwrap().code(), code);
        wait_until("the command has ended", || !is_alive(self.grandchild));
    }
}

#[test]
fn commands_run_one_at_a_time_with_rising_numbers() {
    let cluster = Cluster::started(&["--nodes", "1"]);
    let job = "mkdir held && echo $OUTRIGGER_FENCE >>fences && outrigger --data data incr n && rmdir held";
    let line = format!(
        "for _ in 1 2 3 4 5; do outrigger --data data lock job -- sh -c '{job}' & done; wait"
    );
    assert_eq!(shell(cluster.root(), &line), "1\n2\n3\n4\n5");
    expect_outputs(
        cluster.root(),
        &[
            ("sort -n -u -c fences && echo rising", "rising"),
            ("outrigger --data data lock job -- sh -c 'exit 7'; echo code $?", "code 7"),
            ("outrigger --data data lock job -- no-such-program; echo code $?", "code 127"),
            ("outrigger --data data lock job --ttl 1500ms -- true", "whole seconds"),
            // The child would keep the output open.
            ("outrigger --data data lock job -- sh -c '(sleep 100; echo left) &' | wc -c", "0"),
            (
                "outrigger --data data put x/y 1; outrigger --data data lock x --wait 0s -- true",
                "key \"x/y\" is ahead",
            ),
            ("outrigger --data data lock job --wait 0s -- echo free", "free"),
        ],
    );
}

#[test]
fn slow_command_ends_when_its_client_is_paused_or_killed_or_loses_its_key_or_the_cluster() {
    let cluster = Cluster::started(&["--nodes", "1"]);
    let paused = Holder::start(&cluster);
    let busy = "outrigger --data data lock job --wait 0s -- true; echo code $?";
    expect_outputs(cluster.root(), &[(busy, "code 75")]);
    paused.signal(Signal::STOP);
    let deleted = Holder::start(&cluster);
    assert!(deleted.fence > paused.fence);
    paused.signal(Signal::CONT);
    paused.ends_with(Some(76));
    let key = cluster.client(&["list", "--keys-only", "job/"]);
    cluster.client(&["del", key.trim()]);
    deleted.ends_with(Some(76));
    let killed = Holder::start(&cluster);
    killed.signal(Signal::KILL);
    killed.ends_with(None);
    let cut_off = Holder::start(&cluster);
    cluster.control(&["kill", "node1"]);
    cut_off.ends_with(Some(76));
}
