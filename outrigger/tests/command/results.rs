//! A package changes behind the back of the program's version.

use std::fs;

use serde_json::Value;

use crate::harness::cluster::Cluster;
use crate::harness::command::is_installed;
use crate::harness::wait::wait_until;

const EXAMPLES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../examples");
/// Each node has its own installed packages.
const PROGRAM: &str = r#"import os, re, sys
from outrigger import Machine, run

with open(f"/proc/{os.getppid()}/cmdline") as parent:
    sys.path.append(os.path.join(sys.argv[1][7:], re.search(r"node\d", parent.read())[0], "site-packages"))
import tax

class Shop(Machine):
    state = {}
    def apply(self, command, entry):
        if command == "soon":
            return entry.after("fee")
        if command == "tick":
            self.state["ticks"] = self.state.get("ticks", "") + f"{tax.VAT} "
            return entry.after("tick", ms=20)
        self.state[command] = 100 + tax.VAT
        return None if entry.timer else self.state[command]
    def query(self, query):
        return self.state[query]

run(Shop())
"#;

fn install(cluster: &Cluster, nodes: &[usize], vat: u32) {
    for node in nodes {
        let packages = cluster.path(&format!("lib/node{node}/site-packages"));
        fs::create_dir_all(&packages).unwrap();
        // Python's cache goes by the size and the second.
        drop(fs::remove_dir_all(format!("{packages}/__pycache__")));
        fs::write(format!("{packages}/tax.py"), format!("VAT = {vat}\n")).unwrap();
    }
}

fn start(nodes: &str) -> Option<Cluster> {
    start_with(&["--nodes", nodes])
}

/// The leader's results count, so a busy machine must not cause an election.
fn start_with_steady_leader() -> Option<Cluster> {
    start_with(&["--raft-flags=--election-timeout-min-ms=4000 --election-timeout-max-ms=5000"])
        .inspect(|it| it.make_leader(1))
}

/// Starts a cluster, and gets an invoice of 119.
fn start_with(flags: &[&str]) -> Option<Cluster> {
    let cluster = is_installed("python3").then(Cluster::new)?;
    fs::create_dir(cluster.path("app")).unwrap();
    fs::copy(format!("{EXAMPLES}/python/outrigger.py"), cluster.path("app/outrigger.py")).unwrap();
    fs::write(cluster.path("app/shop.py"), PROGRAM).unwrap();
    install(&cluster, &[1, 2, 3], 19);
    let (program, packages) =
        (cluster.path("app/shop.py"), format!("--libs={}", cluster.path("lib")));
    cluster.start(&[flags, &["--", "python3", &program, &packages]].concat());
    cluster.until_told(&["log"], "other surroundings");
    assert_eq!(cluster.client(&["submit", "invoice"]), "119\n");
    cluster.until_told(&["log"], ": 1");
    Some(cluster)
}

fn crash_program(cluster: &Cluster, node: usize) {
    cluster.control(&["kill", &node.to_string(), "state-machine"]);
}

#[test]
fn followers_whose_replay_differs_are_restored_in_place() {
    let Some(cluster) = start_with_steady_leader() else { return };
    let id = |node| {
        let status: Value =
            serde_json::from_str(&cluster.succeed(node, &["--output=json", "status"])).unwrap();
        status["id"].as_str().unwrap().to_owned()
    };
    let ids = [2, 3].map(id);
    install(&cluster, &[2, 3], 7);
    for node in [2, 3] {
        crash_program(&cluster, node);
        let all =
            cluster.until_told(&["status", "--all"], &format!("node{node}: this copy was stopped"));
        assert!(all.contains("Changed: tax was "), "{all}");
    }
    // Both differ again, and ask the same leader again.
    assert_eq!(cluster.client(&["submit", "another"]), "119\n");
    cluster.until_told(&["compare"], "All 3 copies");
    cluster.make_leader(2);
    assert_eq!(cluster.client(&["query", "invoice"]), "119\n");
    assert_eq!([2, 3].map(id), ids);
}

#[test]
fn only_copy_waits_until_the_change_is_undone_or_accepted() {
    let Some(cluster) = start("1") else { return };
    cluster.refuses(&["recompute"], "nothing was changed");
    for (vat, accepts) in [(19, None), (7, Some(&["upgrade", "--recompute"]))] {
        install(&cluster, &[1], 7);
        crash_program(&cluster, 1);
        cluster.until_told(&["status"], "Changed: tax was ");
        cluster.refuses(&["query", "invoice"], "gives another result");
        if let Some(words) = accepts {
            cluster.control(words);
        } else {
            // A stop must not keep the wrong state, and a start must leave the node running.
            cluster.control(&["stop"]);
            let (program, packages) =
                (cluster.path("app/shop.py"), format!("--libs={}", cluster.path("lib")));
            cluster.fails_to_start(&["--", "python3", &program, &packages], "outrigger recompute");
            install(&cluster, &[1], vat);
            crash_program(&cluster, 1);
        }
        cluster.until_told(&["query", "invoice"], &(100 + vat).to_string());
    }
}

#[test]
fn command_that_was_applied_before_a_restart_is_not_quarantined() {
    let Some(cluster) = start("1") else { return };
    let log = cluster.client(&["log"]);
    let line = log.lines().find(|line| line.ends_with("invoice")).unwrap();
    let entry = line.split(' ').next().unwrap();

    // With this package, the replay of the command ends the program.
    cluster.crash();
    let package = "import os\ndef __getattr__(name): return os._exit(1) if name == 'VAT' else object().missing";
    fs::write(cluster.path("lib/node1/site-packages/tax.py"), package).unwrap();
    cluster.fails_to_start(&[], "");
    cluster.until_told(&["status"], &format!("Entry {entry} breaks the program"));
    cluster.refuses(&["quarantine", entry], "it was applied before");

    install(&cluster, &[1], 19);
    crash_program(&cluster, 1);
    cluster.until_told(&["query", "invoice"], "119");
}

/// Found by trying it as a new user would.
#[test]
fn changed_package_cannot_rewrite_what_a_timer_has_done() {
    let Some(cluster) = start("1") else { return };
    cluster.control(&["snapshot"]);
    cluster.client(&["submit", "soon"]);
    cluster.until_told(&["query", "fee"], "119");
    install(&cluster, &[1], 7);
    crash_program(&cluster, 1);
    let status = cluster.until_told(&["status"], "Changed: tax was ");
    assert!(status.contains("has run a timer"), "{status}");
    cluster.refuses(&["query", "fee"], "has run a timer");
    install(&cluster, &[1], 19);
    crash_program(&cluster, 1);
    cluster.until_told(&["query", "fee"], "119");
}

#[test]
fn timer_of_the_leader_stands_although_both_followers_run_another_package() {
    let Some(cluster) = start_with_steady_leader() else { return };
    install(&cluster, &[2, 3], 7);
    for node in [2, 3] {
        cluster.succeed(node, &["snapshot"]);
        crash_program(&cluster, node);
        cluster.until_told(&["compare"], "All 3 copies");
    }
    cluster.client(&["submit", "soon"]);
    for node in [2, 3] {
        let says = || cluster.succeed(node, &["status"]);
        wait_until("it is restored", || says().contains("runs again"));
        assert!(says().contains("has left another state"), "{}", says());
    }
    cluster.make_leader(2);
    assert_eq!(cluster.client(&["query", "fee"]), "119\n");
}

/// Found by trying it as a new user would: the successor had run the last timers with the new package.
/// And a leader that had handed over to a stopped copy could not save the last healthy state.
#[test]
fn rolling_restart_with_another_package_changes_no_timer_and_ends() {
    let Some(cluster) = start_with_steady_leader() else { return };
    cluster.client(&["submit", "tick"]);
    cluster.make_leader(3);
    install(&cluster, &[1, 2, 3], 7);
    let mut seen = String::new();
    let mut look = || {
        let now = cluster.until_told(&["query", "ticks"], "19 ").trim_end().to_owned();
        let elections = || cluster.run(&["explain"]).1;
        assert!(now.starts_with(&seen), "{seen}\nhas become\n{now}\n{}", elections());
        seen = now;
    };
    for node in ["1", "2", "3"] {
        look();
        cluster.control(&["stop", node]);
        cluster.control(&["start", node]);
        let (node, has_run) = (node.parse().unwrap(), ["attached", "so that no answer changes"]);
        wait_until("it has run", || {
            has_run.iter().any(|it| cluster.ask(node, &["status"]).1.contains(it))
        });
    }
    cluster.until_told(&["query", "ticks"], " 7 ");
    look();
    cluster.until_told(&["compare"], "All 3 copies");
}

#[test]
fn rollout_stops_at_a_node_whose_package_gives_other_results_also_after_its_repair() {
    let Some(cluster) = start_with_steady_leader() else { return };
    install(&cluster, &[3], 7);
    crash_program(&cluster, 3);
    cluster.client(&["submit", "another"]);
    super::rollout::until_held(&cluster, 3, "with other packages: entry");
    install(&cluster, &[3], 19);
    crash_program(&cluster, 3);
    cluster.succeed(3, &["health", "--rollout", "--wait", "1m"]);
}
