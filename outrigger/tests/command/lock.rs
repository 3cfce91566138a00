//! `outrigger lock`.

use std::fs;
use std::io::{BufRead, BufReader};
use std::process::{Child, Stdio};

use rustix::process::{Pid, Signal, kill_process};

use crate::harness::cluster::Cluster;
use crate::harness::command::{expect_outputs, is_alive, is_installed, outrigger, shell};
use crate::harness::wait::wait_until;

/// A client that holds the lock `job`, with a command that ignores SIGTERM. Its grandchild is an
/// orphan in a session of its own.
struct Holder {
    client: Child,
    fence: u32,
    keeper: u32,
    grandchild: u32,
}

impl Holder {
    fn start(cluster: &Cluster) -> Self {
        let script = "trap '' TERM; (setsid sleep 120 & echo $OUTRIGGER_FENCE $PPID $!); sleep 120";
        let words =
            ["--data", &cluster.data(), "lock", "job", "--ttl", "4s", "--", "sh", "-c", script];
        let mut client =
            outrigger().args(words).stdin(Stdio::null()).stdout(Stdio::piped()).spawn().unwrap();
        let line = BufReader::new(client.stdout.take().unwrap()).lines().next().unwrap().unwrap();
        let numbers: Vec<u32> = line.split(' ').map(|it| it.parse().unwrap()).collect();
        Self { client, fence: numbers[0], keeper: numbers[1], grandchild: numbers[2] }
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
                "outrigger --data data lock job -- sh -c 'setsid sh -c \"sleep 100; echo left\" &' | wc -c",
                "0",
            ),
            (
                "outrigger --data data put x/y 1; outrigger --data data lock x --wait 0s -- true",
                "key \"x/y\" is ahead",
            ),
            ("outrigger --data data lock x --wait 1s -- true", "\"x/y\" belongs to no client"),
            // In the leader of a group, `setsid` would fork, and end at once.
            ("setsid -w outrigger --data data lock job -- setsid sh -c 'exit 6'; echo $?", "6"),
            ("outrigger --data data lock job --wait 0s -- echo free", "free"),
        ],
    );
}

/// The parent of the command's parent is the client.
#[test]
fn signals_reach_the_command_unless_they_are_ignored() {
    let cluster = Cluster::started(&["--nodes", "1"]);
    let job = r#"
        trap 'echo "got $1"; exit 3' "$1"
        kill -s "$1" "$(cut -d ' ' -f 4 "/proc/$PPID/stat")"
        [ "$1" != HUP ] || { kill -s HUP $$; exit 4; }
        sleep 100 & wait"#;
    fs::write(cluster.path("job"), job).unwrap();
    let line = |before: &str, signal: &str| {
        let job = format!("outrigger --data data lock job -- sh job {signal}");
        shell(cluster.root(), &format!("{before} {job} </dev/null 2>&1; echo code $?"))
    };
    for signal in ["TERM", "USR1", "USR2"] {
        assert_eq!(line("", signal), format!("got {signal}\ncode 3"));
    }
    assert_eq!(line("nohup", "HUP"), "code 4");
}

#[test]
fn command_can_use_the_terminal_while_its_input_is_a_file() {
    if !is_installed("script") {
        return;
    }
    let cluster = Cluster::started(&["--nodes", "1"]);
    fs::write(cluster.path("job"), "read word </dev/tty; echo \"heard $word\"").unwrap();
    let job = "outrigger --data data lock job -- sh job </dev/null";
    let line = format!("echo this | timeout 60 script -qec '{job}' /dev/null");
    expect_outputs(cluster.root(), &[(&line, "heard this")]);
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
    assert!(!is_alive(paused.grandchild), "two commands run at once");
    paused.signal(Signal::CONT);
    paused.ends_with(Some(76));
    let key = cluster.client(&["list", "--keys-only", "job/"]);
    cluster.client(&["del", key.trim()]);
    deleted.ends_with(Some(76));
    let killed = Holder::start(&cluster);
    killed.signal(Signal::KILL);
    killed.ends_with(None);
    let unguarded = Holder::start(&cluster);
    kill_process(Pid::from_raw(unguarded.keeper.cast_signed()).unwrap(), Signal::KILL).unwrap();
    unguarded.ends_with(Some(76));
    let cut_off = Holder::start(&cluster);
    kill_process(Pid::from_raw(cut_off.keeper.cast_signed()).unwrap(), Signal::STOP).unwrap();
    cluster.control(&["kill", "node1"]);
    cut_off.ends_with(Some(76));
}
