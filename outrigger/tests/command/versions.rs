//! A program gets new rules. They never touch old commands.

use std::fs;
use std::io::{BufRead, BufReader};
use std::os::unix::fs::symlink;
use std::path::Path;
use std::process::Stdio;

use rustix::process::{Pid, Signal, kill_process, kill_process_group};
use serde_json::Value;

use super::processes::script;
use super::programs::PROGRAM;
use super::sellers::{
    CINEMA, DURABLE_CINEMA, EXAMPLES, Seller, build_bank, cinema, cinema_that_sold_five, sell,
    set_rules,
};
use crate::harness::cluster::Cluster;
use crate::harness::command::{fail, is_alive, is_installed, outrigger, run, succeed};
use crate::harness::ports::RAFT;
use crate::harness::wait::wait_until;

/// No process gets to see the end of another one.
fn kill_all_at_once(cluster: &Cluster) {
    let pids = cluster.pids();
    for signal in [Signal::STOP, Signal::KILL] {
        for pid in pids.iter().rev().map(|pid| Pid::from_raw(pid.cast_signed()).unwrap()) {
            kill_process_group(pid, signal).or_else(|_| kill_process(pid, signal)).unwrap();
        }
    }
    wait_until("all have ended", || !pids.iter().copied().any(is_alive));
}

fn status(cluster: &Cluster, node: usize) -> Value {
    let address = cluster.address(node, RAFT);
    serde_json::from_str(&run(&["--endpoints", &address, "--output=json", "status"]).1)
        .unwrap_or_default()
}

/// Checks the copy of each node. Only a leader answers queries.
fn assert_all(cluster: &Cluster, nodes: usize, query: &str, expected: &str) {
    for node in 1..=nodes {
        let (leads, mut answer) = (|| status(cluster, node)["role"] == "leader", String::new());
        wait_until(&format!("node {node} leads and answers"), || {
            let id = status(cluster, node)["id"].as_str().unwrap_or_default().to_owned();
            (leads() || cluster.run(&["transfer", &id]).0) && {
                // The program of this node may not work yet.
                let has_answered;
                (has_answered, answer) = cluster.run(&["query", query]);
                has_answered && leads()
            }
        });
        assert_eq!(answer.trim(), expected, "node {node}");
    }
}

fn wait_for_answer(cluster: &Cluster, expected: &str) {
    wait_until(expected, || cluster.run(&["query"]).1.trim() == expected);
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
    cluster.refuses(&["submit", "sell"], "sold out");
    set_rules(&cluster, 100, "");
    cluster.control(&["upgrade"]);
    set_rules(&cluster, 99, "");
    assert!(cluster.control(&["upgrade", "--dry-run"]).contains("new: 5 of 99"));
    assert_all(&cluster, 3, "", "5 of 100");
    assert_eq!(status(&cluster, 1)["program"]["running"], first);
    assert_eq!(cluster.pids(), processes, "only the programs were restarted");
}

/// An old command must keep its answer, though `late`, which only that command loads, has changed.
fn assert_package_belongs_to_the_version(cluster: &Cluster, command: &[&str], late: (&str, &str)) {
    let set_rate = |rate: u32| fs::write(cluster.path(late.0), format!("{} = {rate}", late.1));
    set_rate(19).unwrap();
    let flags = [&["--nodes=1", "--"], command].concat();
    cluster.start(&flags);
    assert_eq!(cluster.client(&["submit", "bill"]), "19\n");
    kill_all_at_once(cluster);
    set_rate(7).unwrap();
    cluster.start(&flags);
    wait_for_answer(cluster, "19 7");
}

#[test]
fn installed_python_package_that_no_command_names_belongs_to_the_version() {
    let Some(cluster) = is_installed("python3").then(Cluster::new) else { return };
    let main = "import outrigger
class Shop(outrigger.Machine):
    def apply(self, command, entry):
        self.state = self.rate()
        return self.state
    def query(self, query):
        return f'{self.state} {self.rate()}'
    def rate(self):
        from .late import RATE
        return RATE
outrigger.run(Shop())";
    fs::create_dir_all(cluster.path("site-packages/shop")).unwrap();
    fs::write(cluster.path("site-packages/shop/__main__.py"), main).unwrap();
    let path = format!("PYTHONPATH={}:{EXAMPLES}", cluster.path("site-packages"));
    let (command, late) = (["env", &path, "python3", "-m", "shop"], "site-packages/shop/late.py");
    assert_package_belongs_to_the_version(&cluster, &command, (late, "RATE"));
}

#[test]
fn installed_node_package_belongs_to_the_version() {
    let Some(cluster) = is_installed("node").then(Cluster::new) else { return };
    let main = "const rate = () => require('../late').rate;
        require('outrigger').run({
          state: 0,
          apply() { return this.state = rate(); },
          query() { return `${this.state} ${rate()}`; },
        });";
    let entry = cluster.path("node_modules/shop/bin/main.js");
    fs::create_dir_all(cluster.path("node_modules/shop/bin")).unwrap();
    fs::write(&entry, main).unwrap();
    let helper = format!("{EXAMPLES}/../node/outrigger.js");
    fs::copy(helper, cluster.path("node_modules/outrigger.js")).unwrap();
    let late = ("node_modules/shop/late.js", "exports.rate");
    assert_package_belongs_to_the_version(&cluster, &["node", &entry], late);
}

/// Its timer and its effect wait until the test ends.
const SHOP: &str = r#"from outrigger import Machine, Refused, run

class Shop(Machine):
    state = {}

    def apply(self, command, entry):
        verb, seat = command.split()
        if verb == "hold":
            entry.after("remind " + seat, days=1)
            entry.after("expire " + seat, days=2)
            entry.effect("mail")
        elif verb not in ("remind", "expire", "look"):
            raise Refused("unknown " + verb)
        self.state[seat] = verb
        return {"seat": seat}

    def perform(self, effect):
        raise OSError("down")

    def performed(self, effect, entry):
        pass

run(Shop())
"#;

/// Found by a user's trial: `upgrade` said "no answer differs", and the seats were never freed.
#[test]
fn trial_runs_the_newest_commands_and_what_waits() {
    let Some((cluster, file)) = cinema() else { return };
    fs::write(&file, SHOP).unwrap();
    cluster.start(&["--nodes", "1", "--", "python3", &file]);
    for commands in [["look a", "look b"], ["hold c", "hold d"]] {
        for command in commands {
            cluster.client(&["submit", command]);
        }
        cluster.control(&["snapshot"]);
    }
    cluster.client(&["submit", "hold e"]);
    let new = SHOP.replace("expire", "release").replace("seat}", r#"seat, "vat": 0}"#);
    fs::write(&file, new.replace("pass", "effect['to']")).unwrap();
    let told = cluster.control(&["upgrade", "--dry-run"]);
    for line in [
        "Compared 5 commands: 5 answers differ, but only by new or lost fields.",
        "5 answers have the new field `vat`",
        "Tried 2 kinds of waiting timers: the new version refuses or fails at 1.",
        "\"expire c\"\n    old: (works)\n    new: (refused) unknown expire\n",
        "(mail)\n    old: (works)\n    new: (fails)",
    ] {
        assert!(told.contains(line), "{line}: {told}");
    }

    // Only the state shows that a timer does something else.
    let other_timer = SHOP.replace("= verb\n", "= verb.replace('expire', 'sold')\n");
    fs::write(&file, other_timer).unwrap();
    let told = cluster.refuses(&["upgrade", "--strict"], "add --accept-differences");
    assert!(told.contains("no answer differs") && told.contains("After these timers"), "{told}");
    fs::write(&file, new.replace("pass", "effect['to']")).unwrap();

    // A released helper file does not announce the list of timers.
    let helper = fs::read_to_string(cluster.path("outrigger.py")).unwrap();
    fs::write(cluster.path("outrigger.py"), helper.replace(r#""events", "timers""#, r#""events""#))
        .unwrap();
    let told = cluster.control(&["upgrade", "--dry-run"]);
    assert!(
        told.contains("cannot list its timers") && told.contains("states then differ"),
        "{told}"
    );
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
        cluster.run(&["submit", "sell"]);
    }
}

#[test]
fn slow_node_that_restarts_with_changed_files_runs_the_copy_and_says_who_is_missing() {
    let Some(cluster) = cinema_that_sold_five(&[]) else { return };
    set_rules(&cluster, 2, "");
    cluster.control(&["kill", "2", "state-machine"]);
    wait_until("status names the missing nodes", || {
        let all = cluster.run(&["status", "--all"]).1;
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
        cluster.run(&["submit", "sell"]);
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
    cluster.until_told(&["status", "--all"], "1 of 3 voters have version");
    // Found by `scripts/scenarios/upgrades.py`: node 3 was asked to run the old version for the comparison.
    let told = cluster.control(&["upgrade"]);
    assert!(told.contains("3 answers differ"), "{told}");
    assert_all(&cluster, 3, "", "5 of 2");
}

#[test]
fn slow_upgrade_continues_after_a_disk_is_wiped() {
    let Some(cluster) = cinema_that_sold_five(&["--raft-flags=--dead-after-ms=3000"]) else {
        return;
    };
    set_rules(&cluster, 2, "");
    cluster.control(&["kill", "3"]);
    fs::remove_dir_all(cluster.path("data/node3")).unwrap();
    // Found by `scripts/scenarios/upgrades.py`: `dev` only said that the program does not start.
    cluster.fails_to_start(&[], "To switch all nodes to them");
    cluster.control(&["upgrade"]);
    assert_all(&cluster, 3, "", "5 of 2");
}

/// Found by `scripts/scenarios/upgrades.py`: the node got no offer, and `upgrade` failed after two minutes.
#[test]
fn slow_node_that_returns_during_an_upgrade_takes_part_in_it() {
    let Some(cluster) = cinema_that_sold_five(&[]) else { return };
    cluster.control(&["stop", "3", "raft"]);
    set_rules(&cluster, 2, "");
    let mut upgrade = outrigger();
    let upgrade = upgrade.args(["upgrade", "--data", &cluster.data()]).stdout(Stdio::piped());
    let mut upgrade = upgrade.spawn().unwrap();
    let mut lines = BufReader::new(upgrade.stdout.take().unwrap()).lines().map(Result::unwrap);
    assert!(lines.any(|line| line.contains("node3 does not run")));
    cluster.control(&["start", "3", "raft"]);
    assert!(upgrade.wait().unwrap().success());
    assert_all(&cluster, 3, "", "5 of 2");
}

#[test]
fn slow_version_that_does_not_start_or_cannot_read_the_state_changes_nothing() {
    let Some(cluster) = cinema_that_sold_five(&["--nodes", "1"]) else { return };
    fs::write(cluster.path("rules.py"), "SEATS = (").unwrap();
    cluster.refuses(&["upgrade"], "SyntaxError");
    set_rules(&cluster, 2, "sell");
    let told = cluster.refuses(&["upgrade"], "the new version fails at entry");
    assert!(told.contains("ends at a failure") && !told.contains("ompared"), "{told}");
    set_rules(&cluster, 2, "restore");
    cluster.refuses(&["upgrade"], "a bug");
    assert_eq!(cluster.client(&["submit", "sell"]), "6\n");

    cluster.control(&["stop"]);
    let told = cluster.fails_to_start(&[], "a bug");
    assert!(told.contains("refused"), "{told}");
    assert_eq!(cluster.client(&["query"]), "6 of 100\n");
}

#[test]
fn slow_corrected_program_continues_at_the_command_that_broke_the_old_one() {
    let Some(cluster) = cinema_that_sold_five(&[]) else { return };
    let ends = "SEATS = 100\ndef check(command):\n    command != 'odd' or exit('a bug')\n";
    fs::write(cluster.path("rules.py"), ends).unwrap();
    cluster.control(&["upgrade"]);
    cluster.client(&["submit", "sell"]);
    cluster.refuses(&["submit", "--timeout-ms=60000", "odd"], "breaks the program");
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
    cluster.crash();
    fs::remove_file(&prices).unwrap();
    set_rules(&cluster, 0, "");
    cluster.fails_to_start(&[], "may have been applied before");
    fs::write(prices, "").unwrap();
    wait_for_answer(&cluster, "1 of 0");
}

#[test]
fn data_is_not_opened_by_another_program() {
    let Some(cluster) = cinema_that_sold_five(&["--nodes", "1"]) else { return };
    cluster.control(&["stop"]);
    let other = ["--", "python3", &format!("{EXAMPLES}/counter.py")];
    cluster
        .fails_to_start(&other, r#"the cluster runs the program "Cinema", but this is "Counter""#);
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
    cluster.refuses(&["submit", "DELETE FROM seats"], "not authorized");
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
    cluster.crash();
    fs::remove_file(shell).unwrap();
    fs::write(&settings, "seats=2").unwrap();
    cluster.fails_to_start(&["--", "sh", PROGRAM, &settings], "--recompute");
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

/// Starts three nodes, each with its own supervisor. `program` installs its files in a directory,
/// and returns its flags.
fn machines(program: impl Fn(&str) -> Vec<String>) -> Cluster {
    let mut cluster = Cluster::new();
    for node in 1..=3 {
        let files = cluster.path(&format!("program{node}"));
        fs::create_dir(&files).unwrap();
        cluster.member(node).launch(&program(&files).iter().map(|it| &**it).collect::<Vec<_>>());
    }
    wait_until("all vote, and run the version", || {
        (1..=3).map(|node| status(&cluster, node)).all(|status| {
            status["voters"].as_array().is_some_and(|voters| voters.len() == 3)
                && status["program"]["cluster"].is_string()
                && status["program"]["running"].is_string()
        })
    });
    cluster
}

#[test]
fn slow_last_of_several_machines_switches() {
    let cluster = machines(|files| {
        let settings = format!("{files}/settings");
        fs::write(&settings, "").unwrap();
        ["--", "sh", PROGRAM, &settings].map(str::to_owned).into()
    });
    let results = [(1, "1 of 3 nodes has it"), (2, "2 of 3 nodes have it"), (3, "cluster runs")];
    for (node, expected) in results {
        assert_eq!(cluster.client(&["submit", "sell"]), format!("{node}\n"), "the old rule");
        fs::write(cluster.path(&format!("program{node}/settings")), "seats=0").unwrap();
        let directory = cluster.directory(node);
        fail(&["upgrade", "--data", &directory], "add --accept-differences");
        let told = succeed(&["upgrade", "--accept-differences", "--data", &directory]);
        assert!(told.contains(expected), "{told}");
    }
    assert_eq!(cluster.client(&["submit", "sell"]), "3\n", "the new rule sells no more");
}

/// Two versions stay on the machines while they sell, take snapshots and restart.
#[test]
fn slow_machines_with_different_executables_run_the_old_one_until_the_last_has_the_new_one() {
    let cluster = machines(|files| {
        build_bank(&format!("{files}/bank"), 100, "");
        vec!["--executable".to_owned(), format!("{files}/bank")]
    });
    let results = [(1, "1 of 3 nodes has it"), (2, "2 of 3 nodes have it"), (3, "cluster runs")];
    for (node, expected) in results {
        for directory in [1, 2, 3].map(|node| cluster.directory(node)) {
            sell(&cluster, 1);
            succeed(&["--data", &directory, "snapshot"]);
            succeed(&["kill", "1", "state-machine", "--data", &directory]);
        }
        let sold = format!("{} of 100\n", 3 * node);
        wait_until("all work", || {
            (1..=3).all(|it| status(&cluster, it)["state_machine"] == "attached")
        });
        assert_eq!(cluster.client(&["query"]), sold);
        build_bank(&cluster.path(&format!("program{node}/bank")), 0, "");
        let told =
            succeed(&["upgrade", "--accept-differences", "--data", &cluster.directory(node)]);
        assert!(told.contains(expected), "{told}");
    }
    assert_eq!(cluster.client(&["query"]), "9 of 0\n");
}

#[test]
fn dev_upgrades_when_a_file_is_saved() {
    let Some((cluster, file)) = cinema() else { return };
    dev_upgrades(&cluster, &["--", "python3", &file], Seller::Python(CINEMA));
}

#[test]
fn slow_dev_upgrades_when_the_executable_is_rebuilt() {
    let cluster = Seller::Rust.install().unwrap();
    dev_upgrades(&cluster, &["--executable", &cluster.path("bank")], Seller::Rust);
}

fn dev_upgrades(cluster: &Cluster, program: &[&str], seller: Seller) {
    let (data, mut dev) = (cluster.data(), outrigger());
    dev.args(["dev", "-n", "1", "--data", &data, "--port-base", &cluster.port_base()]);
    let mut dev = dev.args(program).stdout(Stdio::piped()).spawn().unwrap();
    let mut lines = BufReader::new(dev.stdout.take().unwrap()).lines().map(Result::unwrap);
    assert!(lines.any(|line| line.contains("Ctrl-C")));
    cluster.client(&["submit", "sell"]);
    seller.set_seats(cluster, 0);
    wait_for_answer(cluster, "1 of 0");
    cluster.control(&["stop"]);
    assert!(lines.any(|line| line.contains("1 answer differs")));
    dev.wait().unwrap();
}

const ALL_CASES: &[&str] = &["upgrade", "stop", "kill", "follower"];

/// Each case has its own cluster, whose 1,000 commands are in no snapshot so far. The new rule would refuse
/// most of them. The last case found that `dev` gave up on a node which was about to start over.
fn thousand_seats_stay_sold(seller: Seller, cases: &[&str]) {
    for &case in cases {
        let flags: &[&str] =
            if case == "follower" { &["--raft-flags=--dead-after-ms=3000"] } else { &[] };
        let Some(cluster) = seller.that_sold(500, flags) else { return };
        if case == "follower" {
            let follower = (1..=3).rfind(|node| status(&cluster, *node)["role"] == "follower");
            cluster.control(&["kill", &follower.unwrap().to_string()]);
            seller.set_seats(&cluster, 1_000);
            cluster.control(&["upgrade"]);
        }
        sell(&cluster, 500);
        match case {
            "stop" => drop(cluster.control(&["stop"])),
            "kill" => kill_all_at_once(&cluster),
            _ => {}
        }
        seller.set_seats(&cluster, 50);
        if matches!(case, "upgrade" | "follower") {
            cluster.control(&["upgrade"]);
        }
        cluster.start(&[]);
        println!("{case}");
        assert_all(&cluster, 3, "", "1000 of 50");
        cluster.refuses(&["submit", "sell"], "sold out");
    }
}

#[test]
fn slow_thousand_seats_stay_sold_in_python() {
    thousand_seats_stay_sold(Seller::Python(CINEMA), ALL_CASES);
}

#[test]
fn slow_thousand_seats_stay_sold_in_sqlite() {
    thousand_seats_stay_sold(Seller::Python(DURABLE_CINEMA), ALL_CASES);
}

/// Frames change only the encoding, so the other cases would repeat those of Python.
#[test]
fn slow_thousand_seats_stay_sold_with_frames() {
    thousand_seats_stay_sold(Seller::Frames, &["upgrade"]);
}

#[test]
fn slow_thousand_seats_stay_sold_in_rust() {
    thousand_seats_stay_sold(Seller::Rust, ALL_CASES);
}

#[test]
fn slow_upgrade_of_an_executable_shows_the_differences_switches_and_goes_back() {
    let cluster = Seller::Rust.that_sold(5, &[]).unwrap();
    let (processes, first) = (cluster.pids(), status(&cluster, 1)["program"]["cluster"].clone());
    Seller::Rust.set_seats(&cluster, 2);
    let told = cluster.control(&["upgrade", "--dry-run"]);
    assert!(told.contains("5 commands: 3 answers differ") && told.contains("sold out"), "{told}");
    assert_eq!(cluster.client(&["query"]), "5 of 2000\n");
    cluster.control(&["upgrade"]);
    assert_all(&cluster, 3, "", "5 of 2");
    Seller::Rust.set_seats(&cluster, 2_000);
    cluster.control(&["upgrade"]);
    assert_all(&cluster, 3, "", "5 of 2000");
    assert_eq!(status(&cluster, 1)["program"]["running"], first);
    assert_eq!(cluster.pids(), processes, "only the executables were restarted");
}

#[test]
fn slow_executable_that_cannot_be_used_changes_nothing() {
    let cluster = Seller::Rust.that_sold(5, &["--nodes", "1"]).unwrap();
    let (bank, data) = (cluster.path("bank"), cluster.data());
    // The key-value store stands for an executable of an earlier release.
    let earlier =
        format!("#!/bin/sh\nexec '{}' state-machine \"$@\"", env!("CARGO_BIN_EXE_outrigger"));
    fs::rename(script(&cluster, &earlier), &bank).unwrap();
    fail(&["upgrade", "--data", &data], "a release of Outrigger that has no versions");
    for (bug, reason) in [("sell", "fails at entry"), ("restore", "a bug"), ("start", "a bug")] {
        build_bank(&bank, 2, bug);
        fail(&["upgrade", "--data", &data], reason);
    }
    assert_eq!(cluster.client(&["submit", "sell"]), "6\n");
    cluster.control(&["stop"]);
    let told = cluster.fails_to_start(&[], "a bug");
    assert!(told.contains("refused"), "{told}");
    assert_eq!(cluster.client(&["query"]), "6 of 2000\n");
}

/// Found by a review: `state-machine` ended for good, and no other version could be offered.
#[test]
fn slow_executable_that_cannot_open_the_directory_of_its_node_can_be_replaced() {
    let cluster = Seller::Rust.that_sold(5, &["--nodes", "1"]).unwrap();
    let (bank, next) = (cluster.path("bank"), cluster.path("next"));
    build_bank(&next, 2, "");
    let fails = format!("#!/bin/sh\ncase $2 in */node1) exit 11 ;; esac\nexec '{next}' \"$@\"");
    fs::rename(script(&cluster, &fails), bank).unwrap();
    cluster.refuses(&["upgrade"], "does not work");
    Seller::Rust.set_seats(&cluster, 2_000);
    cluster.control(&["upgrade", "--recompute"]);
    assert_eq!(cluster.client(&["query"]), "5 of 2000\n");
}

#[test]
fn slow_executable_that_panics_at_its_first_new_command_loses_only_that() {
    let cluster = Seller::Rust.that_sold(5, &[]).unwrap();
    build_bank(&cluster.path("bank"), 100, "odd");
    cluster.control(&["upgrade"]);
    // The answer comes after several restarts of the executable.
    cluster.refuses(&["submit", "--timeout-ms=60000", "odd"], "a bug");
    assert_all(&cluster, 3, "", "5 of 100");
    Seller::Rust.set_seats(&cluster, 6);
    cluster.control(&["upgrade"]);
    assert_eq!(cluster.client(&["submit", "odd"]), "6\n");
    assert_all(&cluster, 3, "", "6 of 6");
}

#[test]
fn slow_data_of_an_executable_without_versions_gets_them() {
    let without = ["--nodes", "1", "--state-machine-flags=--versions=false"];
    let cluster = Seller::Rust.that_sold(5, &without).unwrap();
    assert!(cluster.client(&["status"]).contains("keeps no versions"));
    for seats in [2_000, 2] {
        cluster.control(&["stop"]);
        Seller::Rust.set_seats(&cluster, seats);
        cluster.start(&["--state-machine-flags=--versions=true"]);
        assert_eq!(cluster.client(&["query"]), format!("5 of {seats}\n"));
    }
}

#[test]
fn slow_power_failure_during_a_switch_loses_no_seat() {
    for is_all in [false, true] {
        let cluster = Cluster::new();
        let (settings, hold) = (cluster.path("settings"), cluster.path("hold"));
        // Each node saves its state for the trial, and waits in the snapshot at the switch.
        let wait = format!("while [ -e {hold} ]; do sleep 0.05; done");
        fs::write(&settings, format!("can_save() {{ mkdir {hold}.$PPID || {wait}; }}")).unwrap();
        fs::write(&hold, "").unwrap();
        cluster.start(&["--", "sh", PROGRAM, &settings]);
        sell(&cluster, 5);
        fs::write(&settings, "seats=2").unwrap();
        let mut upgrade = outrigger();
        let upgrade = upgrade.args(["upgrade", "--data", &cluster.data()]).stdout(Stdio::null());
        let mut upgrade = upgrade.spawn().unwrap();
        wait_until("all are at the switch", || {
            let programs = [1, 2, 3].map(|node| status(&cluster, node)["program"].clone());
            programs.iter().all(|it| it["running"].is_string() && it["running"] != it["cluster"])
        });
        upgrade.kill().unwrap();
        upgrade.wait().unwrap();
        if is_all {
            kill_all_at_once(&cluster);
        } else {
            cluster.control(&["kill", "leader"]);
        }
        fs::remove_file(hold).unwrap();
        cluster.start(&[]);
        assert_eq!(cluster.client(&["submit", "sell"]), "5\n", "the new rule sells no more");
        assert_all(&cluster, 3, "", "5");
    }
}

/// Returns a stopped cluster whose files have changed, and the directory of its node.
fn stopped_and_edited(seller: Seller) -> Option<(Cluster, String)> {
    let old = seller.that_sold(5, &["--nodes", "1"])?;
    old.crash();
    seller.set_seats(&old, 2);
    let node = old.path("data/node1");
    Some((old, node))
}

#[test]
fn slow_load_runs_old_commands_with_the_copy_in_the_loaded_directory() {
    for seller in [Seller::Rust, Seller::Python(CINEMA), Seller::Python(DURABLE_CINEMA)] {
        let (Some((old, node)), new) = (stopped_and_edited(seller), Cluster::new()) else { return };
        seller.start(&new, &old, &["--load", &node]);
        assert_all(&new, 3, "", "5 of 2");
        assert!(!Path::new(&new.path("data/node1/raft/loaded-from")).is_symlink());

        // A saved state has no commands, so any version that can read it may begin.
        let (backup, newest) = (new.path("backup"), Cluster::new());
        new.control(&["save", &backup]);
        seller.set_seats(&old, 1);
        seller.start(&newest, &old, &["--nodes", "1", "--load", &backup]);
        assert_eq!(newest.client(&["query"]), "5 of 1\n");
    }
}

#[test]
fn slow_load_without_the_old_version_waits_for_its_files() {
    let seller = Seller::Python(CINEMA);
    let (Some((old, node)), new) = (stopped_and_edited(seller), Cluster::new()) else { return };
    fs::remove_dir_all(format!("{node}/machine")).unwrap();
    let load = ["--nodes", "1", "--load", &node, "--", "python3", &old.path("cinema.py")];
    let told = new.fails_to_start(&load, "this node has no copy of it");
    assert!(told.contains("upgrade --recompute"), "{told}");
    seller.set_seats(&old, 2_000);
    wait_for_answer(&new, "5 of 2000");
}
