//! A program with tables whose commands run once, in real processes.

use std::fs;
use std::path::Path;
use std::process::Command;

use crate::harness::cluster::Cluster;
use crate::harness::command::{fail, is_installed, outrigger, run_as};
use crate::harness::plain_http::ask;
use crate::harness::ports::RAFT;
use crate::harness::process::Process;
use crate::harness::wait::wait_until;

const EXAMPLE: &str = include_str!("../../../examples/python/tables_without_library.py");
/// Each command stores and returns a new id. A node does not start while its name is in the file `broken`.
const MORE: &str = r#"
import os, time, uuid
with open(os.environ["BROKEN"]) as file, open(f"/proc/{os.getppid()}/cmdline") as node:
    if (name := file.read()) and name in node.read() + os.readlink(f"/proc/{os.getppid()}/cwd"):
        sys.exit("a library is missing")
plain_add = add
AMOUNT = 1

def add(name):
    made = f"{name}-{uuid.uuid4()}"
    plain_add(made, AMOUNT)
    while name[0] == "/" and not os.path.exists(name):
        time.sleep(0.01)
    if name == "die":
        print("a line", file=sys.stderr, flush=True)
        os._exit(3)
    if name == "large":
        for _ in range(8):
            sql("UPDATE counts SET count = length(?) WHERE name = ?", "x" * 900_000, made)
    return {"id": made, "amount": AMOUNT}

while line :="#;
const NAMES: &str = "SELECT name FROM counts ORDER BY rowid";

fn command_for(cluster: &Cluster) -> Command {
    let mut command = outrigger();
    command.env("BROKEN", cluster.path("broken"));
    command
}

fn succeed(cluster: &Cluster, words: &[&str]) -> String {
    let (is_success, text) = run_as(command_for(cluster), words);
    assert!(is_success, "{words:?}: {text}");
    text
}

fn write_program(cluster: &Cluster, amount: &str) {
    let more = MORE.replace("AMOUNT = 1", &format!("AMOUNT = {amount}"));
    fs::write(cluster.path("app/counts.py"), EXAMPLE.replace("\nwhile line :=", &more)).unwrap();
}

/// Lets the program start although it is `broken`. Returns its file.
fn repair_program(cluster: &Cluster) -> String {
    let program = cluster.path("app/counts.py");
    let text = fs::read_to_string(&program).unwrap();
    fs::write(&program, text.replace(r#"sys.exit("a library is missing")"#, "pass")).unwrap();
    program
}

fn start(nodes: &str) -> Option<Cluster> {
    start_with(nodes, &[])
}

fn start_with(nodes: &str, flags: &[&str]) -> Option<Cluster> {
    let cluster = is_installed("python3").then(Cluster::new)?;
    fs::create_dir_all(cluster.path("app")).unwrap();
    fs::write(cluster.path("broken"), "").unwrap();
    write_program(&cluster, "1");
    let (data, port, program) =
        (cluster.data(), cluster.port_base(), cluster.path("app/counts.py"));
    let dev = ["dev", "--detach", "--data", &data, "--port-base", &port, "--nodes", nodes];
    succeed(&cluster, &[&dev[..], flags, &["--", "python3", &program]].concat());
    Some(cluster)
}

/// Returns the id that the command has made, and its entry.
fn add(cluster: &Cluster, node: usize, name: &str, headers: &[&str]) -> (String, String) {
    let reply =
        ask(cluster, node, "POST /v1/call/add", headers, &format!(r#"{{"name": "{name}"}}"#));
    assert_eq!(reply.status, 200, "{}", reply.body);
    let answer: serde_json::Value = serde_json::from_str(&reply.body).unwrap();
    (answer["id"].as_str().unwrap().to_owned(), reply.headers["outrigger-index"].clone())
}

fn names(table: &str) -> Vec<&str> {
    table.lines().filter(|line| line.len() > 36 && !line.contains(' ')).collect()
}

#[test]
fn all_copies_have_the_id_that_the_client_got_and_a_bug_stops_nothing() {
    // On a busy machine, the large command can take more than the usual 10 s, and its result can hold up the heartbeats.
    let flags = "--raft-flags=--request-timeout-ms=60000 --election-timeout-min-ms=4000 --election-timeout-max-ms=5000";
    let Some(cluster) = start_with("3", &[flags]) else { return };
    cluster.make_leader(1);
    let ids =
        [add(&cluster, 2, "tea", &["Idempotency-Key: k"]).0, add(&cluster, 2, "large", &[]).0];
    for _ in 0..20 {
        let reply = ask(&cluster, 2, "POST /v1/call/add", &[], r#"{"typo": 1}"#);
        assert!(reply.status == 422 && reply.body.contains("CommandFailed"), "{}", reply.body);
    }
    assert!(
        ask(&cluster, 2, "GET /metrics", &[], "")
            .body
            .contains("outrigger_commands_failed_total 20")
    );
    let logs = cluster.control(&["logs", "--lines=1000"]);
    assert!(!logs.contains("program failed"), "{logs}");
    assert!(!cluster.control(&["log"]).contains(&ids[0]), "a result can be a secret");
    let results = cluster.control(&["log", "--results", "--key", "tea"]);
    for part in ["wrote      INSERT", &format!(r#"result     {{"id": "{}""#, ids[0])] {
        assert!(results.contains(part), "{results}");
    }
    fail(&[&format!("--endpoints={}", cluster.address(2, RAFT)), "log", "--results"], "role admin");

    cluster.control(&["kill", "1"]);
    assert_eq!(names(&cluster.client(&["sql", NAMES])), ids);
    assert_eq!(add(&cluster, 3, "tea", &["Idempotency-Key: k"]).0, ids[0]);
    cluster.control(&["start", "1"]);
    cluster.until_told(&["compare"], "All 3 copies are equal");
}

#[test]
fn command_that_kills_its_program_fails_at_its_second_try() {
    let Some(cluster) = start("3") else { return };
    cluster.refuses(&["submit", r#"add {"typo": 1}"#], "TypeError");
    let reason = "not applied: the program ended (exit status: 3) (at entry";
    cluster.refuses(&["submit", r#"add {"name": "die"}"#], reason);
    let id = cluster.client(&["submit", r#"add {"name": "tea"}"#]);
    let table = cluster.client(&["sql", NAMES]);
    assert!(matches!(names(&table)[..], [name] if id.contains(name)), "{table}");
    assert!(cluster.control(&["log"]).matches("has no result yet").count() >= 2);
}

#[test]
fn node_whose_program_does_not_start_keeps_its_tables_up_to_date() {
    let Some(cluster) = start("3") else { return };
    cluster.make_leader(1);
    // Then each copy has passed the entry at which results begin.
    add(&cluster, 1, "first", &[]);
    cluster.until_told(&["compare"], "All 3 copies are equal");
    fs::write(cluster.path("broken"), "data/node3").unwrap();
    cluster.control(&["kill", "3", "state-machine"]);
    cluster.until_told(&["status", "--all"], "a library is missing");
    add(&cluster, 1, "tea", &[]);
    cluster.until_told(&["compare"], "All 3 copies are equal");
    assert!(cluster.run(&["status", "--all"]).1.contains("a library is missing"));

    fs::write(cluster.path("broken"), "").unwrap();
    let status = || cluster.run(&["status", "--all"]).1;
    wait_until("its program runs", || status().matches("attached").count() == 3);
    cluster.make_leader(3);
    cluster.client(&["submit", r#"add {"name": "milk"}"#]);
}

#[test]
fn slow_archive_gives_the_rows_of_each_moment_without_the_program() {
    let Some(cluster) = start("1") else { return };
    let (log, archive) = (cluster.path("archiver.log"), cluster.path("archive"));
    let mut save = command_for(&cluster);
    save.args(["save", "--archive", &archive, "--data", &cluster.data()]);
    let output = fs::File::options().create(true).append(true).open(&log).unwrap();
    let _archiver = Process::spawn(save.stdout(output), Path::new(&log));
    wait_until("a backup", || fs::read_to_string(&log).unwrap().contains("Saved and tried"));
    // Several of them share a result entry.
    let mut added = std::thread::scope(|scope| {
        [(); 8].map(|()| scope.spawn(|| add(&cluster, 1, "tea", &[]))).map(|it| it.join().unwrap())
    });
    added.sort_by_key(|(_, entry)| entry.parse::<u64>().unwrap());
    add(&cluster, 1, "last", &[]);
    cluster.until_told(&["log", "--archive", &archive], r#""last""#);

    cluster.until_told(&["log", "--results", "--archive", &archive], &added[7].0);

    fs::write(cluster.path("broken"), "/").unwrap();
    for count in [1, 4, 8] {
        let table = succeed(&cluster, &["as-of", &archive, &added[count - 1].1, "sql", NAMES]);
        let ids: Vec<_> = added[..count].iter().map(|(id, _)| id).collect();
        assert_eq!(names(&table), ids, "{table}");
    }
}

#[test]
fn slow_archive_answers_between_a_switch_and_its_migration() {
    let Some(cluster) = start("1") else { return };
    let archive = cluster.path("archive");
    let log = cluster.path("archiver.log");
    let mut save = command_for(&cluster);
    save.args(["save", "--archive", &archive, "--data", &cluster.data()]);
    let output = fs::File::options().create(true).append(true).open(&log).unwrap();
    let _archiver = Process::spawn(save.stdout(output), Path::new(&log));
    wait_until("a backup", || fs::read_to_string(&log).unwrap().contains("Saved and tried"));
    let (id, _) = add(&cluster, 1, "tea", &[]);

    let program = cluster.path("app/counts.py");
    let emptying = r#"MIGRATION}, {"name": "empty", "sql": "DELETE FROM counts"}]"#;
    fs::write(&program, fs::read_to_string(&program).unwrap().replace("MIGRATION}]", emptying))
        .unwrap();
    succeed(&cluster, &["upgrade", "--data", &cluster.data()]);

    let lines = cluster.until_told(&["log", "--results", "--archive", &archive], "migration");
    let entry_of = |line: &str| line.split_whitespace().next()?.parse::<u64>().ok();
    let until_migration = lines.lines().take_while(|line| !line.contains("migration"));
    let migration = until_migration.filter_map(entry_of).last().unwrap();

    let names_at =
        |entry: u64| succeed(&cluster, &["as-of", &archive, &entry.to_string(), "sql", NAMES]);
    assert_eq!(names(&names_at(migration - 1)), [id]);
    assert!(names(&names_at(migration)).is_empty());
}

#[test]
fn trial_of_an_upgrade_shows_a_new_rule_and_a_new_bug_but_no_new_id() {
    let Some(cluster) = start("1") else { return };
    let first = add(&cluster, 1, "tea", &["Idempotency-Key: k"]).0;
    // On a busy machine, a death counts as slow, and no later `add` is compared.
    cluster.refuses(&["submit", r#"add {"name": "die"}"#], "not applied");
    write_program(&cluster, "1 # Only a comment.");
    assert!(cluster.control(&["upgrade"]).contains("Compared 1 command: no answer differs"));
    write_program(&cluster, "{1}");
    cluster.refuses(&["upgrade"], "(fails) the program raised an exception: TypeError");
    write_program(&cluster, "2");
    assert!(cluster.control(&["upgrade"]).contains("1 answer differs"));
    let second = add(&cluster, 1, "tea", &[]).0;
    assert_eq!(names(&cluster.client(&["sql", NAMES])), [first, second]);
    assert_eq!(cluster.client(&["sql", "SELECT sum(count) AS n FROM counts"]), "n\n3\n");
}

#[test]
fn backup_of_tables_is_tried_on_a_machine_that_knows_no_program() {
    let Some(cluster) = start("1") else { return };
    add(&cluster, 1, "tea", &[]);
    fs::write(cluster.path("broken"), "/").unwrap();
    let (at, key) = (cluster.address(1, RAFT), cluster.key_file(1));
    let save = [
        "save",
        "--trial",
        &cluster.path("backup"),
        "--endpoints",
        &at,
        "--key-file",
        key.to_str().unwrap(),
    ];
    assert!(succeed(&cluster, &save).contains("It has passed its restore test"));
}

#[test]
fn slow_archive_is_loaded_by_a_new_version_although_the_old_one_no_longer_starts() {
    let Some(cluster) = start("1") else { return };
    let (log, archive) = (cluster.path("archiver.log"), cluster.path("archive"));
    let (at, key) = (cluster.address(1, RAFT), cluster.key_file(1));
    let mut save = outrigger();
    save.args(["save", "--archive", &archive, "--endpoints", &at, "--key-file"]).arg(key);
    let output = fs::File::options().create(true).append(true).open(&log).unwrap();
    let archiver = Process::spawn(save.stdout(output), Path::new(&log));
    wait_until("a backup", || fs::read_to_string(&log).unwrap().contains("Saved and tried"));
    let id = add(&cluster, 1, "tea", &[]).0;
    cluster.until_told(&["log", "--results", "--archive", &archive], &id);
    drop(archiver);
    cluster.control(&["stop"]);

    fs::write(cluster.path("broken"), "/").unwrap();
    let program = repair_program(&cluster);
    let new = Cluster::new();
    let (data, port) = (new.data(), new.port_base());
    let dev = [
        "dev",
        "--detach",
        "--data",
        &data,
        "--port-base",
        &port,
        "--nodes",
        "1",
        "--load",
        &archive,
    ];
    succeed(&cluster, &[&dev[..], &["--", "python3", &program]].concat());
    let second = add(&new, 1, "milk", &[]).0;
    assert_eq!(names(&new.client(&["sql", NAMES])), [id, second]);
}

#[test]
fn fifty_megabytes_of_waiting_commands_hide_no_result() {
    let flags = [
        "--raft-flags=--request-timeout-ms=150",
        "--state-machine-flags=--answer-timeout-ms=300000",
    ];
    let Some(cluster) = start_with("1", &flags) else { return };
    let (gate, pad) = (cluster.path("gate"), " ".repeat(1_000_000));
    let commit = |name: &str| {
        let body = format!(r#"add {{"name": "{name}"{pad}}}"#);
        let answer = || ask(&cluster, 1, "POST /v1/submit", &[], &body).body;
        wait_until("it is committed", || answer().contains("committed-not-applied"));
    };
    commit(&gate);
    for number in 0..50 {
        commit(&format!("tea{number:02}"));
    }
    fs::write(&gate, "").unwrap();
    let count = "SELECT count(DISTINCT substr(name, 1, 5)) || ' kinds' AS n FROM counts WHERE name LIKE 'tea%'";
    cluster.until_told(&["sql", count], "50 kinds");
}

#[test]
fn version_that_no_longer_starts_is_replaced_by_a_plain_upgrade() {
    let Some(cluster) = start("1") else { return };
    let first = add(&cluster, 1, "tea", &[]).0;
    fs::write(cluster.path("broken"), "/").unwrap();
    cluster.control(&["kill", "1", "state-machine"]);
    cluster.until_told(&["status"], "Its tables go on without it");
    repair_program(&cluster);
    cluster.control(&["upgrade"]);
    let second = add(&cluster, 1, "milk", &[]).0;
    assert_eq!(names(&cluster.client(&["sql", NAMES])), [first, second]);
}

#[test]
fn nodes_with_only_the_new_version_join_from_a_snapshot_of_the_old_one() {
    let Some(cluster) = start("1") else { return };
    let first = add(&cluster, 1, "tea", &[]).0;
    cluster.control(&["snapshot", "node1"]);
    let second = add(&cluster, 1, "milk", &[]).0;
    write_program(&cluster, "2");
    let told = cluster.control(&["upgrade"]);
    assert!(told.contains("Compared") && !told.contains("refused early"), "{told}");
    for _ in 0..2 {
        succeed(&cluster, &["--data", &cluster.data(), "add"]);
    }
    cluster.until_told(&["compare"], "All 3 copies are equal");
    cluster.make_leader(3);
    let answer = cluster.client(&["submit", r#"add {"name": "rum"}"#]);
    assert!(answer.contains(r#""amount": 2"#), "{answer}");
    assert_eq!(names(&cluster.client(&["sql", NAMES]))[..2], [first, second]);
}

/// Found by trying it as a new user would: the trial ran such a command three more times, at 10 s each.
#[test]
fn command_that_hangs_runs_only_once_in_the_trial_of_its_repair() {
    let Some(cluster) = start_with("1", &["--state-machine-flags=--answer-timeout-ms=1000"]) else {
        return;
    };
    for _ in 0..2 {
        cluster.refuses(
            &["submit", r#"add {"name": "/never/comes"}"#],
            "not applied: the program has not ended it",
        );
    }
    write_program(&cluster, "2");
    let told = cluster.control(&["upgrade"]);
    assert_eq!(told.matches("fails slowly").count(), 1, "{told}");
}
