//! Copies of a program that differ, and commands that break it.

use std::fs;
use std::thread;

use crate::harness::cluster::Cluster;
use crate::harness::command::is_installed;
use crate::harness::wait::wait_until;

const EXAMPLES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../examples");
/// The command `MISTAKE NODE` makes the mistake on that node only. `all` names every node.
const PROGRAM: &str = r#"import errno, os, random, threading, time
from outrigger import Machine, run

with open(f"/proc/{os.getppid()}/cmdline") as parent:
    HERE = parent.read()

class Careless(Machine):
    state = {"count": 0, "notes": []}
    _counts_queries = False

    def apply(self, command, entry):
        mistake, _, node = command.partition(" ")
        wrong, notes = node == "all" or f"/{node}\0" in HERE, self.state["notes"]
        self.state["count"] += 1
        match mistake:
            case "clock": notes.append(time.time() if wrong else entry.time_ms)
            case "random": notes.append((random if wrong else entry.random).random())
            case "order": notes.extend(sorted(["a", "b"], reverse=wrong))
            case "float": notes.append(0.1 + (0.2 + 0.3) if wrong else (0.1 + 0.2) + 0.3)
            case "query": self._counts_queries = wrong
            case "thread" if wrong: threading.Timer(0.01, notes.append, [1]).start()
            case "process": self.state["count"] += os.getpid() if wrong else 0
            case "file": self.state["count"] += len(HERE) if wrong else 0
            case "raise": self.state["missing"]
            case "disk" if os.path.exists(node): raise OSError(errno.ENOSPC, "No space left")
            case "hang": threading.Event().wait()
        return self.state["count"]

    def query(self, query):
        self.state["count"] += self._counts_queries
        return self.state["count"]

run(Careless())
"#;

fn start(flags: &[&str]) -> Option<Cluster> {
    let cluster = is_installed("python3").then(Cluster::new)?;
    fs::copy(format!("{EXAMPLES}/python/outrigger.py"), cluster.path("outrigger.py")).unwrap();
    fs::write(cluster.path("careless.py"), PROGRAM).unwrap();
    cluster.start(&[flags, &["--", "python3", &cluster.path("careless.py")]].concat());
    cluster.client(&["submit", "sell"]);
    Some(cluster)
}

fn wait_for_note(cluster: &Cluster, note: &str) -> String {
    cluster.until_told(&["status", "--all"], note)
}

fn wait_until_healthy(cluster: &Cluster) {
    cluster.until_told(&["compare"], "All 3 copies");
    wait_for_note(cluster, "3 of 3 voters can commit");
}

/// Node 1 makes the first mistake while it leads, node 2 the second, and so on.
fn each_node_is_named_and_rebuilt(mistakes: &[&str]) {
    let Some(cluster) = start(&["--raft-flags=--compare-interval-ms=1000"]) else { return };
    let was_rebuilt =
        |node| fs::exists(cluster.path(&format!("data/node{node}/outdated"))).unwrap();
    for (node, mistake) in (1..).zip(mistakes) {
        if node == 1 {
            cluster.make_leader(1);
        }
        cluster.client(&["submit", &format!("{mistake} node{node}")]);
        cluster.client(&["query"]);
        let all = wait_for_note(&cluster, &format!("node{node}: the copy of this node differed"));
        assert!(all.contains("may be wrong"), "{mistake}: {all}");
        wait_until("the node starts over", || was_rebuilt(node));
        wait_until_healthy(&cluster);
        assert!(!was_rebuilt(node + 1), "{mistake}");
    }
}

#[test]
fn slow_copy_that_counts_queries_or_reads_the_clock_or_a_file_is_rebuilt() {
    each_node_is_named_and_rebuilt(&["query", "clock", "file"]);
}

#[test]
fn slow_copy_with_its_own_process_id_order_or_random_numbers_is_rebuilt() {
    each_node_is_named_and_rebuilt(&["process", "order", "random"]);
}

#[test]
fn slow_copy_with_a_thread_or_another_rounding_is_rebuilt() {
    each_node_is_named_and_rebuilt(&["thread", "float"]);
}

#[test]
fn slow_copy_that_differs_twice_stays_out_until_a_restart_or_an_upgrade() {
    let Some(cluster) = start(&[]) else { return };
    let differ = || {
        cluster.client(&["submit", "clock node3"]);
        let text = cluster.refuses(&["compare"], "the copies differ");
        assert!(
            text.lines().all(|line| line.contains("DIFFERS") == line.contains("node3")),
            "{text}"
        );
    };
    differ();
    wait_for_note(&cluster, "It was rebuilt");
    wait_until_healthy(&cluster);
    differ();
    let all = wait_for_note(&cluster, "so it stays out");
    assert!(all.contains("3 of 3 voters can commit"), "{all}");
    // Killed before this, the node would find the difference again, and stay out again.
    let stored = cluster.path("data/node3/raft/differs");
    wait_until("the difference is stored", || fs::exists(&stored).unwrap());
    cluster.control(&["kill", "3", "raft"]);
    wait_until_healthy(&cluster);

    differ();
    wait_for_note(&cluster, "so it stays out");
    fs::write(cluster.path("careless.py"), PROGRAM.replace("time.time()", "entry.time_ms"))
        .unwrap();
    cluster.control(&["upgrade"]);
    wait_until_healthy(&cluster);
}

#[test]
fn slow_copies_that_all_differ_are_found_at_a_switch_and_none_is_rebuilt() {
    let Some(cluster) = start(&[]) else { return };
    assert!(cluster.client(&["compare"]).contains("All 3 copies are equal at entry"));
    cluster.client(&["submit", "random all"]);
    fs::write(cluster.path("careless.py"), format!("{PROGRAM}# Another version.")).unwrap();
    cluster.control(&["upgrade"]);
    wait_for_note(&cluster, "node1, node2, node3: the copies differ at entry");
    cluster.refuses(&["compare"], "no majority agrees");
    assert_eq!(cluster.client(&["submit", "sell"]), "3\n");
}

#[test]
fn command_that_raises_an_exception_breaks_only_its_own_request() {
    let Some(cluster) = start(&[]) else { return };
    // All wait while the programs start twice, which is slow on a busy machine.
    let submit = |command| ["--timeout-ms=60000", "submit", command];
    thread::scope(|scope| {
        for _ in 0..3 {
            scope.spawn(|| (0..10).for_each(|_| drop(cluster.client(&submit("sell")))));
        }
        let refusal = "not applied: the program raised an exception: KeyError: 'missing'";
        cluster.refuses(&submit("raise"), refusal);
    });
    assert_eq!(cluster.client(&["query"]), "31\n", "the half of the command is undone");
    wait_for_note(&cluster, "was skipped on all nodes: the program raised an exception: KeyError");
    wait_until_healthy(&cluster);
}

#[test]
fn slow_full_disk_on_all_nodes_skips_no_command() {
    let Some(cluster) = start(&[]) else { return };
    let full = cluster.path("full");
    fs::write(&full, "").unwrap();
    cluster.run(&["submit", &format!("disk {full}")]);
    assert!(wait_for_note(&cluster, "breaks the program each time").contains("No space left"));
    fs::remove_file(full).unwrap();
    wait_until("the command is applied", || cluster.run(&["query"]).1 == "2\n");
}

#[test]
fn slow_command_that_hangs_is_named_after_one_timeout_and_stays_named() {
    let flags = ["--nodes", "1", "--state-machine-flags=--answer-timeout-ms=5000"];
    let Some(cluster) = start(&flags) else { return };
    let timeouts = || {
        let log = fs::read_to_string(cluster.path("data/node1/log/state-machine.log")).unwrap();
        log.matches("program failed").count()
    };
    thread::scope(|scope| {
        scope.spawn(|| cluster.run(&["submit", "hang"]).1);
        cluster.until_told(&["status"], "breaks the program each time");
        assert_eq!(timeouts(), 1);
    });
    wait_until("it has hung twice more", || {
        let status = cluster.run(&["status"]).1;
        assert!(status.contains("no answer to apply within 5 s (at entry"), "{status}");
        timeouts() >= 3
    });
}
