//! A program gets new rules. They never touch old commands.

use std::fs;
use std::io::{BufRead, BufReader};
use std::os::unix::fs::symlink;
use std::process::Stdio;

use serde_json::Value;

use super::programs::PROGRAM;
use crate::harness::command::{Cluster, fail, is_installed, outrigger, run, succeed};
use crate::harness::wait::wait_until;

const EXAMPLES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../examples/python");
/// Its rule is in a module. A query returns the sold seats, and the limit of the running version.
const CINEMA: &str = r#"import rules
from outrigger import Machine, Refused, run

class Cinema(Machine):
    state = 0

    def apply(self, command, entry):
        rules.check(command)
        if self.state >= rules.SEATS:
            raise Refused("sold out")
        self.state += 1
        return self.state

    def query(self, query):
        return f"{self.state} of {rules.SEATS}"

    def restore(self, state):
        rules.check("restore")
        self.state = state

run(Cinema())
"#;

/// Writes the rules. `breaks_at`: the command that raises an exception.
fn set_rules(cluster: &Cluster, seats: u32, breaks_at: &str) {
    let check = format!("def check(command):\n    assert command != {breaks_at:?}, 'a bug'\n");
    fs::write(cluster.path("rules.py"), format!("SEATS = {seats}\n{check}")).unwrap();
}

/// Returns a cluster that is not started, and the file of its program.
fn cinema() -> Option<(Cluster, String)> {
    let cluster = is_installed("python3").then(Cluster::new)?;
    fs::copy(format!("{EXAMPLES}/outrigger.py"), cluster.path("outrigger.py")).unwrap();
    fs::write(cluster.path("cinema.py"), CINEMA).unwrap();
    set_rules(&cluster, 100, "");
    let file = cluster.path("cinema.py");
    Some((cluster, file))
}

fn cinema_that_sold_five(flags: &[&str]) -> Option<Cluster> {
    let (cluster, file) = cinema()?;
    cluster.start(&[flags, &["--", "python3", &file]].concat());
    (0..5).for_each(|_| drop(cluster.client(&["submit", "sell"])));
    Some(cluster)
}

fn status(cluster: &Cluster, node: u16) -> Value {
    let address = format!("127.0.0.1:{}", cluster.port(node, 4));
    serde_json::from_str(&run(&["--endpoints", &address, "--output=json", "status"]).1)
        .unwrap_or_default()
}

/// Checks the copy of each node. Only a leader answers queries.
fn assert_all(cluster: &Cluster, nodes: u16, query: &str, expected: &str) {
    for node in 1..=nodes {
        let (leads, mut answer) = (|| status(cluster, node)["role"] == "leader", String::new());
        wait_until(&format!("node {node} leads and answers"), || {
            let id = status(cluster, node)["id"].as_str().unwrap_or_default().to_owned();
            (leads() || run(&["--data", &cluster.data(), "transfer", &id]).0) && {
                // The program of this node may not work yet.
                let has_answered;
                (has_answered, answer) = run(&["--data", &cluster.data(), "query", query]);
                has_answered && leads()
            }
        });
        assert_eq!(answer.trim(), expected, "node {node}");
    }
}

fn wait_for_answer(cluster: &Cluster, expected: &str) {
    wait_until(expected, || run(&["--data", &cluster.data(), "query"]).1.trim() == expected);
}

#[test]
fn upgrade_shows_the_differences_switches_and_goes_back() {
    let Some(cluster) = cinema_that_sold_five(&[]) else { return };
    let (processes, first) = (cluster.pids(), status(&cluster, 1)["program"]["cluster"].clone());
    set_rules(&cluster, 2, "");
    let told = cluster.control(&["upgrade", "--dry-run"]);
    assert!(told.contains("5 commands: 3 answers differ") && told.contains("sold out"), "{told}");
    assert_eq!(cluster.client(&["query"]), "5 of 100\n");

    cluster.control(&["upgrade"]);
    assert_all(&cluster, 3, "", "5 of 2");
    fail(&["--data", &cluster.data(), "submit", "sell"], "sold out");
    set_rules(&cluster, 100, "");
    cluster.control(&["upgrade"]);
    set_rules(&cluster, 99, "");
    assert!(cluster.control(&["upgrade", "--dry-run"]).contains("new: 5 of 99"));
    assert_all(&cluster, 3, "", "5 of 100");
    assert_eq!(status(&cluster, 1)["program"]["running"], first);
    assert_eq!(cluster.pids(), processes, "only the programs were restarted");
}

#[test]
fn slow_files_that_change_while_all_nodes_are_killed_run_no_old_command() {
    let Some(cluster) = cinema_that_sold_five(&[]) else { return };
    for (seats, sold) in [(2, 5), (6, 5), (0, 6)] {
        for node in ["1", "2", "3"] {
            cluster.control(&["kill", node]);
        }
        set_rules(&cluster, seats, "");
        cluster.start(&[]);
        assert_all(&cluster, 3, "", &format!("{sold} of {seats}"));
        run(&["--data", &cluster.data(), "submit", "sell"]);
    }
}

#[test]
fn slow_node_that_restarts_with_changed_files_runs_the_copy_and_says_who_is_missing() {
    let Some(cluster) = cinema_that_sold_five(&[]) else { return };
    set_rules(&cluster, 2, "");
    cluster.control(&["kill", "2", "state-machine"]);
    wait_until("status names the missing nodes", || {
        let all = run(&["--data", &cluster.data(), "status", "--all"]).1;
        all.contains("1 of 3 voters have version") && all.contains("missing: node1, node3")
    });
    assert_all(&cluster, 3, "", "5 of 100");
}

#[test]
fn slow_follower_that_missed_two_upgrades_gets_the_state() {
    let Some(cluster) = cinema_that_sold_five(&["--raft-flags=--dead-after-ms=3000"]) else {
        return;
    };
    cluster.control(&["kill", "3"]);
    for seats in [6, 2] {
        set_rules(&cluster, seats, "");
        cluster.control(&["upgrade"]);
        run(&["--data", &cluster.data(), "submit", "sell"]);
    }
    cluster.control(&["start", "3"]);
    assert_all(&cluster, 3, "", "6 of 2");
}

#[test]
fn slow_node_that_never_had_the_old_version_does_not_hold_up_the_switch() {
    let Some(cluster) = cinema_that_sold_five(&[]) else { return };
    cluster.control(&["kill", "3"]);
    fs::remove_dir_all(cluster.path("data/node3/machine")).unwrap();
    set_rules(&cluster, 2, "");
    cluster.control(&["start", "3"]);
    let all = || run(&["--data", &cluster.data(), "status", "--all"]).1;
    wait_until("node 3 offers its files", || all().contains("1 of 3 voters have version"));
    cluster.control(&["upgrade"]);
    assert_all(&cluster, 3, "", "5 of 2");
}

#[test]
fn slow_version_that_does_not_start_or_cannot_read_the_state_changes_nothing() {
    let Some(cluster) = cinema_that_sold_five(&["--nodes", "1"]) else { return };
    fs::write(cluster.path("rules.py"), "SEATS = (").unwrap();
    fail(&["upgrade", "--data", &cluster.data()], "SyntaxError");
    set_rules(&cluster, 2, "sell");
    fail(&["upgrade", "--data", &cluster.data()], "the new version fails at entry");
    set_rules(&cluster, 2, "restore");
    fail(&["upgrade", "--data", &cluster.data()], "a bug");
    assert_eq!(cluster.client(&["submit", "sell"]), "6\n");

    cluster.control(&["stop"]);
    let told = cluster.start(&[]);
    assert!(told.contains("refused") && told.contains("a bug"), "{told}");
    assert_eq!(cluster.client(&["query"]), "6 of 100\n");
}

#[test]
fn slow_corrected_program_continues_at_the_command_that_broke_the_old_one() {
    let Some(cluster) = cinema_that_sold_five(&[]) else { return };
    let ends = "SEATS = 100\ndef check(command):\n    command != 'odd' or exit('a bug')\n";
    fs::write(cluster.path("rules.py"), ends).unwrap();
    cluster.control(&["upgrade"]);
    cluster.client(&["submit", "sell"]);
    fail(&["--data", &cluster.data(), "submit", "odd"], "breaks the program");
    // It would refuse the six old commands, but must get only the last one.
    set_rules(&cluster, 0, "");
    wait_for_answer(&cluster, "6 of 0");
    assert_all(&cluster, 3, "", "6 of 0");
}

/// Found by a review: the new version got the acknowledged commands after that entry.
#[test]
fn slow_old_version_that_fails_at_an_old_command_after_a_restart_is_replaced_only_by_an_operator() {
    let Some((cluster, file)) = cinema() else { return };
    let prices = cluster.path("prices");
    fs::write(&prices, "").unwrap();
    let rules = format!("SEATS = 100\ndef check(command):\n    open({prices:?}).close()\n");
    fs::write(cluster.path("rules.py"), rules).unwrap();
    cluster.start(&["--nodes", "1", "--", "python3", &file]);
    cluster.client(&["submit", "sell"]);
    cluster.control(&["stop"]);
    fs::remove_file(&prices).unwrap();
    set_rules(&cluster, 0, "");
    fail(&["dev", "--detach", "--data", &cluster.data()], "may have been applied before");
    fs::write(prices, "").unwrap();
    wait_for_answer(&cluster, "1 of 0");
}

#[test]
fn data_is_not_opened_by_another_program() {
    let Some(cluster) = cinema_that_sold_five(&["--nodes", "1"]) else { return };
    cluster.control(&["stop"]);
    let (data, counter) = (cluster.data(), format!("{EXAMPLES}/counter.py"));
    let other = ["dev", "--detach", "--data", &data, "--", "python3", &counter];
    fail(&other, r#"the cluster runs the program "Cinema", but this is "Counter""#);
    assert_eq!(cluster.client(&["query"]), "5 of 100\n");
}

#[test]
fn slow_durable_program_that_is_rebuilt_runs_old_commands_with_the_old_version() {
    let Some((cluster, _)) = cinema() else { return };
    let (file, source) = (cluster.path("sqlite.py"), format!("{EXAMPLES}/sqlite.py"));
    fs::copy(&source, &file).unwrap();
    cluster.start(&["--nodes", "1", "--", "python3", &file]);
    cluster.client(&["submit", "CREATE TABLE seats (name)"]);
    cluster.client(&["submit", "INSERT INTO seats VALUES ('ann')"]);
    cluster.control(&["kill", "1"]);
    fs::remove_dir_all(cluster.path("data/node1/machine/program")).unwrap();
    let source = fs::read_to_string(source).unwrap();
    fs::write(file, source.replace("FORBIDDEN = {", "FORBIDDEN = {sqlite3.SQLITE_DELETE,"))
        .unwrap();
    cluster.start(&[]);
    fail(&["--data", &cluster.data(), "submit", "DELETE FROM seats"], "not authorized");
    assert_all(&cluster, 1, "SELECT name FROM seats", r#"[{"name": "ann"}]"#);
}

#[test]
fn slow_version_whose_interpreter_is_gone_is_replaced_only_with_recompute() {
    let cluster = Cluster::new();
    let (shell, settings) = (cluster.path("sh"), cluster.path("settings"));
    symlink("/bin/sh", &shell).unwrap();
    fs::write(&settings, "").unwrap();
    cluster.start(&["--nodes", "1", "--", &shell, PROGRAM, &settings]);
    (0..3).for_each(|_| drop(cluster.client(&["submit", "sell"])));
    cluster.control(&["stop"]);
    fs::remove_file(shell).unwrap();
    fs::write(&settings, "seats=2").unwrap();
    let data = cluster.data();
    fail(&["dev", "--detach", "--data", &data, "--", "sh", PROGRAM, &settings], "--recompute");
    let told = cluster.control(&["upgrade", "--recompute"]);
    assert!(told.contains("runs 3 commands again"), "{told}");
    assert_eq!(cluster.client(&["query"]), "2\n");
}

/// Found by a review: the files have the newest version, so `upgrade` made no offer.
#[test]
fn slow_switch_that_the_old_version_cannot_finish_ends_with_recompute() {
    let cluster = Cluster::new();
    let (settings, mark, data) = (cluster.path("settings"), cluster.path("mark"), cluster.data());
    // It saves its state for the trial, ends at the switch, and never starts again.
    let old = format!("[ ! -e {mark} ] || exit 1\ncan_save() {{ mkdir {mark} || exit 1; }}");
    fs::write(&settings, old).unwrap();
    cluster.start(&["--nodes", "1", "--", "sh", PROGRAM, &settings]);
    cluster.client(&["submit", "sell"]);
    fs::write(&settings, "seats=2").unwrap();
    fail(&["upgrade", "--data", &data], "does not work");
    cluster.control(&["upgrade", "--recompute"]);
    assert_eq!(cluster.client(&["submit", "sell"]), "2\n");
    assert_eq!(cluster.client(&["submit", "sell"]), "2\n");
}

#[test]
fn slow_last_of_several_machines_switches() {
    let cluster = Cluster::new();
    let settings = |node: u16| cluster.path(&format!("program{node}/settings"));
    let start = |node, flags: &[&str]| {
        fs::create_dir(cluster.path(&format!("program{node}"))).unwrap();
        fs::write(settings(node), "").unwrap();
        let program = ["--", "sh", PROGRAM, &settings(node)];
        cluster.start_node(&format!("machine{node}"), node, &[flags, &program].concat())
    };
    let (_first, directory) = (start(1, &[]), |node| cluster.path(&format!("machine{node}")));
    let token = || run(&["--data", &directory(1), "token", "join"]);
    wait_until("the first node runs", || token().0);
    let (seed, token) = (format!("127.0.0.1:{}", cluster.port_base), token().1);
    let join = ["--join", &seed, "--join-token", token.lines().next().unwrap()];
    let _others = [2, 3].map(|node| start(node, &join));
    wait_until("all vote, and run the version", || {
        (1..=3).map(|node| status(&cluster, node)).all(|status| {
            status["voters"].as_array().is_some_and(|voters| voters.len() == 3)
                && status["program"]["cluster"].is_string()
                && status["program"]["running"].is_string()
        })
    });
    let results = [(1, "1 of 3 nodes has it"), (2, "2 of 3 nodes have it"), (3, "cluster runs")];
    for (node, expected) in results {
        assert_eq!(cluster.client(&["submit", "sell"]), format!("{node}\n"), "the old rule");
        fs::write(settings(node), "seats=0").unwrap();
        let told = succeed(&["upgrade", "--data", &directory(node)]);
        assert!(told.contains(expected), "{told}");
    }
    assert_eq!(cluster.client(&["submit", "sell"]), "3\n", "the new rule sells no more");
}

#[test]
fn dev_upgrades_when_a_file_is_saved() {
    let Some((cluster, file)) = cinema() else { return };
    let (data, mut dev) = (cluster.data(), outrigger());
    dev.args(["dev", "-n", "1", "--data", &data, "--port-base", &cluster.port_base]);
    let mut dev = dev.args(["--", "python3", &file]).stdout(Stdio::piped()).spawn().unwrap();
    let mut lines = BufReader::new(dev.stdout.take().unwrap()).lines().map(Result::unwrap);
    assert!(lines.any(|line| line.contains("Ctrl-C")));
    cluster.client(&["submit", "sell"]);
    set_rules(&cluster, 0, "");
    wait_for_answer(&cluster, "1 of 0");
    cluster.control(&["stop"]);
    assert!(lines.any(|line| line.contains("1 answer differs")));
    dev.wait().unwrap();
}
