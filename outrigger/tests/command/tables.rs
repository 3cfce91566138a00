//! A program with tables, without a library, in real processes.

use std::fs;

use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};

use crate::harness::cluster::Cluster;
use crate::harness::command::{fail, is_installed, succeed};
use crate::harness::plain_http::{Http, ask};
use crate::harness::ports::RAFT;
use crate::harness::wait::wait_until;

const EXAMPLE: &str = include_str!("../../../examples/python/tables_without_library.py");
const ADD: &str = r#"add {"name": "tea"}"#;
const COUNT: &str = r#"count {"name": "tea"}"#;
/// A query that names a file writes the id of its process there, and hangs. A command may store the id of its process.
const MORE: &str = r#"
import os, time
TABLES["directory"] = os.path.join(os.path.dirname(os.path.abspath(__file__)), "migrations")
plain_add, plain_count = add, count

def add(name="tick", amount=1):
    plain_add(name, os.getpid() if name == "pid" else amount)
    return "done" if name == "pid" else count(name)

def count(name):
    if name[0] == "/":
        with open(f"{name}.new", "w") as file:
            file.write(str(os.getpid()))
        os.rename(file.name, name)
        time.sleep(600)
    return plain_count(name)

while line :="#;

fn start(nodes: &str) -> Option<Cluster> {
    start_with(&["--nodes", nodes])
}

fn start_with(flags: &[&str]) -> Option<Cluster> {
    let cluster = is_installed("python3").then(Cluster::new)?;
    fs::create_dir_all(cluster.path("app/migrations")).unwrap();
    fs::write(cluster.path("app/counts.py"), EXAMPLE.replace("\nwhile line :=", MORE)).unwrap();
    migrate(
        &cluster,
        "1.sql",
        "CREATE TABLE counts (name TEXT PRIMARY KEY, count CHECK (count >= 0))",
    );
    cluster.start(&[flags, &["--", "python3", &cluster.path("app/counts.py")]].concat());
    Some(cluster)
}

fn migrate(cluster: &Cluster, name: &str, sql: &str) {
    fs::write(cluster.path(&format!("app/migrations/{name}")), sql).unwrap();
}

#[test]
fn manual_shows_the_whole_example_in_fifty_lines() {
    assert!(EXAMPLE.lines().count() <= 50);
    assert!(include_str!("../../../docs/reference/protocol.md").contains(EXAMPLE));
}

/// Found by use: a program that named no edition stored 0.30000000000000004.
#[test]
fn program_without_a_package_loses_no_cent() {
    let Some(cluster) = is_installed("python3").then(Cluster::new) else { return };
    let program = EXAMPLE.replace("count INTEGER", "count TEXT COLLATE decimal");
    fs::create_dir_all(cluster.path("app")).unwrap();
    fs::write(cluster.path("app/counts.py"), program).unwrap();
    cluster.start(&["--nodes", "1", "--", "python3", &cluster.path("app/counts.py")]);

    cluster.client(&["submit", r#"add {"name": "tea", "amount": {"decimal": "0.10"}}"#]);
    cluster.client(&["submit", r#"add {"name": "tea", "amount": "0.20"}"#]);
    assert_eq!(cluster.client(&["query", COUNT]).trim().trim_matches('"'), "0.30");
    cluster.refuses(&["submit", r#"add {"name": "tea", "amount": 0.1}"#], "is a float");
}

/// Found by the simulator: after a discard and a restart of `raft`, the node waited for an operator, and held up upgrades.
#[test]
fn tables_without_their_attachment_are_rebuilt() {
    let Some(cluster) = start("1") else { return };
    cluster.client(&["submit", ADD]);
    cluster.control(&["stop"]);

    fs::remove_file(format!("{}/node1/machine/attachment", cluster.data())).unwrap();
    cluster.start(&[]);
    assert_eq!(cluster.client(&["submit", ADD]), "2\n");
}

#[test]
fn tables_survive_a_killed_leader_and_an_exception_restarts_nothing() {
    let Some(cluster) = start("3") else { return };
    let call = |node, body| {
        let reply = ask(&cluster, node, "POST /v1/call/add", &["Idempotency-Key: k"], body);
        (reply.status, reply.body)
    };
    cluster.make_leader(1);
    assert_eq!(call(2, r#"{"name": "tea"}"#), (200, "1".to_owned()));
    cluster.refuses(&["submit", r#"add {"name": "tea", "amount": -2}"#], "CHECK constraint failed");
    cluster.refuses(&["submit", r#"add {"nam": 1}"#], "raised an exception: TypeError");
    assert!(
        ask(&cluster, 1, "POST /v1/call/add", &[], "{\"a\": 1}").body.contains("CommandFailed")
    );
    let logs = cluster.control(&["logs", "--lines=1000"]);
    assert!(!logs.contains("program failed"), "{logs}");

    cluster.control(&["kill", "1"]);
    assert_eq!(cluster.client(&["submit", ADD]), "2\n");
    assert_eq!(call(3, r#"{"name": "tea"}"#), (200, "1".to_owned()));
    let (status, problem) = call(3, r#"{"name": "milk"}"#);
    let problem: Value = serde_json::from_str(&problem).unwrap();
    assert_eq!((status, &problem["error"]), (422, &"KeyReused".into()));
    assert_eq!(call(3, "[]").0, 400);
    assert_eq!(ask(&cluster, 2, "GET /v1/query/count?name=tea", &[], "").body, "2");
    assert_eq!(ask(&cluster, 2, "POST /v1/query/add", &[], "").status, 404);
    assert!(ask(&cluster, 2, "GET /v1/openapi.json", &[], "").body.contains("/v1/call/add"));
    assert_eq!(cluster.client(&["sql", "SELECT * FROM counts"]), "name  count\ntea   2\n");
    cluster.refuses(&["sql", "DELETE FROM counts"], "refused: this statement writes");
    let repair = "UPDATE counts SET count = abs(random()) % 99";
    fail(
        &[&format!("--endpoints={}", cluster.address(2, RAFT)), "sql", "--write", repair],
        "role admin",
    );
    assert_eq!(cluster.control(&["sql", "--write", repair]), "Success! Changed rows: 1\n");
    cluster.refuses(&["sql", "--write", "UPDATE OR ROLLBACK counts SET count = -1"], "CHECK");
    cluster.until_told(&["log"], "an operator runs: UPDATE");
    cluster.control(&["start", "1"]);
    cluster.until_told(&["compare"], "All 3 copies are equal");
}

#[test]
fn slow_query_holds_up_no_command_and_no_other_query() {
    let Some(cluster) = start("1") else { return };
    let (file, mut http) = (cluster.path("reading"), Http::connect(&cluster, 1).unwrap());
    let body = format!(r#"{{"name": "{file}"}}"#);
    let slow = std::thread::spawn(move || http.ask("POST /v1/query/count", &[], &body).unwrap());
    wait_until("the query runs", || fs::exists(&file).unwrap());
    assert_eq!([["submit", ADD], ["query", COUNT]].map(|words| cluster.client(&words)), ["1\n"; 2]);
    // Its process dies. That is no answer of the program.
    let worker = fs::read_to_string(&file).unwrap().parse().unwrap();
    kill_process(Pid::from_raw(worker).unwrap(), Signal::KILL).unwrap();
    assert_eq!(slow.join().unwrap().status, 504);
}

#[test]
fn new_migration_runs_only_with_its_version_and_only_if_the_data_allows_it() {
    let Some(cluster) = start("1") else { return };
    for command in [ADD, r#"add {"name": "milk"}"#] {
        cluster.client(&["submit", command]);
    }
    migrate(&cluster, "2.sql", "CREATE UNIQUE INDEX one ON counts (count)");
    cluster.refuses(&["upgrade"], "the migration 2.sql fails: UNIQUE");
    // The old version starts from its copy, without the new file.
    cluster.control(&["kill", "1", "state-machine"]);
    assert_eq!(cluster.client(&["query", COUNT]), "1\n");

    migrate(&cluster, "2.sql", "CREATE TABLE u (id SERIAL)");
    cluster.refuses(&["upgrade"], "the migration 2.sql is refused: in line 1, the type SERIAL");

    // Nothing could bring the rows back, so no flag passes this.
    let rebuild = "CREATE TABLE new (name TEXT PRIMARY KEY, count);
                   INSERT INTO new SELECT name, 10 * count FROM counts WHERE name = 'tea';
                   DROP TABLE counts; ALTER TABLE new RENAME TO counts";
    migrate(&cluster, "2.sql", rebuild);
    for upgrade in [&["upgrade"][..], &["upgrade", "--force"]] {
        cluster.refuses(upgrade, "the migration 2.sql would lose 1 of the 2 rows of counts");
    }
    migrate(&cluster, "2.sql", "CREATE VIEW sums AS SELECT sum(cuont) FROM counts");
    cluster.refuses(&["upgrade", "--force"], "the view sums would fail: no such column: cuont");

    migrate(&cluster, "2.sql", &format!("-- outrigger: drops counts\n{rebuild}"));
    let told = cluster.control(&["upgrade"]);
    assert!(told.contains("The migration 2.sql drops 1 of the 2 rows of counts."), "{told}");
    assert!(told.contains("They will hold up writes for about"), "{told}");
    assert_eq!(cluster.client(&["query", COUNT]), "10\n");
    migrate(&cluster, "2.sql", "SELECT 1");
    cluster.refuses(&["upgrade"], "2.sql was edited");
    fs::remove_file(cluster.path("app/migrations/2.sql")).unwrap();
    cluster.refuses(&["upgrade"], "lacks the migration 2.sql");
    cluster.refuses(&["upgrade", "--recompute"], "lacks the migration 2.sql");
    cluster.control(&["upgrade", "--force"]);
    assert_eq!(cluster.client(&["submit", ADD]), "11\n");
}

#[test]
fn process_that_has_started_beside_the_trial_takes_the_commands_after_the_switch() {
    let Some(cluster) = start("1") else { return };
    let file = cluster.path("app/counts.py");
    let program = fs::read_to_string(&file).unwrap();
    // The start fails for the last version, so the switch must start it again.
    for (fails, home) in [(0, "next/0"), (0, "next/1"), (1, "machine")] {
        cluster.client(&["submit", ADD]);
        let hooks = format!(
            r#"
# For {home}.
def greet(directory):
    global HOME
    HOME = directory
    time.sleep(0.5)  # As if it had many imports.
    if {fails} and "/next/" in HOME:
        os._exit(1)
    return TABLES

def add(name, amount=1, add=add):
    return add(name, amount) if name != "home" else HOME

while line :="#
        );
        let greets = program.replace("tables=TABLES", r#"tables=greet(request["dir"])"#);
        fs::write(&file, greets.replace("\nwhile line :=", &hooks)).unwrap();
        cluster.control(&["upgrade"]);
        let told = cluster.client(&["submit", r#"add {"name": "home"}"#]);
        assert!(told.contains(&format!("/node1/{home}/program")), "{told}");
    }
    assert_eq!(cluster.client(&["query", COUNT]), "3\n");
}

/// Upgrades to a migration that fails only after its trial. Returns the program from before.
fn fail_at_switch(cluster: &Cluster) -> String {
    cluster.client(&["submit", ADD]);
    // It stands for data that changes after the trial: only the running node gets this migration.
    let first = fs::read_to_string(cluster.path("app/migrations/1.sql")).unwrap();
    // It fails only after the new version has run for a moment.
    let slow = "WITH RECURSIVE n(i) AS (VALUES (1) UNION ALL SELECT i + 1 FROM n LIMIT 200000) \
                UPDATE counts SET count = -(SELECT max(i) FROM n)";
    let all = json!([{"name": "1.sql", "sql": first}, {"name": "2.sql", "sql": slow}]);
    let tables = format!(
        r#"tables=TABLES if "/trial" in request["dir"] else {{**TABLES, "directory": None, "migrations": {all}}}"#
    );
    let program = fs::read_to_string(cluster.path("app/counts.py")).unwrap();
    fs::write(cluster.path("app/counts.py"), program.replace("tables=TABLES", &tables)).unwrap();
    let told = fail(&["upgrade", "--data", &cluster.data()], "The cluster has gone back");
    assert!(told.contains("the migration 2.sql fails: CHECK"), "{told}");
    assert_eq!(cluster.client(&["submit", ADD]), "2\n");
    cluster.until_told(&["status"], "the cluster has gone back");
    program
}

#[test]
fn single_node_stays_ready_after_it_has_gone_back() {
    let Some(cluster) = start("1") else { return };
    fail_at_switch(&cluster);
    cluster.succeed(1, &["health", "--rollout", "--wait", "1m"]);
    let told = cluster.control(&["upgrade", "--check"]);
    assert!(!told.contains("Comparing"), "the files are not offered any more: {told}");
}

#[test]
fn cluster_goes_back_by_itself_if_a_migration_fails_only_after_its_trial() {
    let Some(cluster) = start("3") else { return };
    let program = fail_at_switch(&cluster);
    cluster.until_told(&["compare"], "All 3 copies are equal");
    super::rollout::until_held(&cluster, 3, "at the switch, a migration has failed");
    cluster.succeed(1, &["health", "--rollout", "--wait", "1m"]);
    fs::write(cluster.path("app/counts.py"), program).unwrap();
    cluster.control(&["upgrade"]);
    cluster.succeed(3, &["health", "--rollout", "--wait", "1m"]);
}

#[test]
fn switch_outlasts_a_crash() {
    let Some(cluster) = start("1") else { return };
    cluster.client(&["submit", ADD]);
    migrate(&cluster, "2.sql", "UPDATE counts SET count = 10 * count");
    cluster.control(&["upgrade"]);
    assert_eq!(cluster.client(&["submit", ADD]), "11\n");
    cluster.control(&["kill", "1"]);
    cluster.control(&["start", "1"]);
    assert_eq!(cluster.client(&["submit", ADD]), "12\n");
}

#[test]
fn all_copies_store_what_only_the_process_of_the_leader_knows() {
    let Some(cluster) = start("3") else { return };
    cluster.make_leader(1);
    cluster.client(&["submit", r#"add {"name": "pid"}"#]);
    let stored = cluster.client(&["sql", "SELECT * FROM counts"]);
    cluster.until_told(&["compare"], "All 3 copies are equal");
    cluster.make_leader(2);
    assert_eq!(cluster.client(&["sql", "SELECT * FROM counts"]), stored);
    assert!(!cluster.control(&["status", "--all"]).contains("runs again"));
}

#[test]
fn schedule_of_a_new_version_runs_again_and_again() {
    let Some(cluster) = start("3") else { return };
    let program = fs::read_to_string(cluster.path("app/counts.py")).unwrap();
    let schedule =
        r#"TABLES["schedules"] = {"add": {"cron": "* * * * * *", "zone": "Asia/Tokyo"}}"#;
    fs::write(
        cluster.path("app/counts.py"),
        program.replace("import os, time", &format!("import os, time\n{schedule}")),
    )
    .unwrap();
    cluster.control(&["upgrade"]);
    cluster.until_told(&["sql", "SELECT name FROM counts WHERE count > 1"], "tick");
    cluster.until_told(&["timers"], "add, at * * * * * * in Asia/Tokyo");
    cluster.until_told(&["compare"], "All 3 copies are equal");
}

#[test]
fn damaged_tables_are_rebuilt() {
    let Some(cluster) = start("1") else { return };
    cluster.client(&["submit", ADD]);
    cluster.control(&["snapshot"]);
    cluster.client(&["submit", ADD]);
    cluster.control(&["stop", "1", "state-machine"]);
    let tables = format!("{}/node1/machine/tables", cluster.data());
    drop(fs::remove_file(format!("{tables}/tables.sqlite-wal")));
    fs::write(format!("{tables}/tables.sqlite"), [7; 8192]).unwrap();
    cluster.control(&["start", "1", "state-machine"]);
    assert_eq!(cluster.until_told(&["query", COUNT], "2").trim(), "2");
}

/// Found by trying it as a new user would.
#[test]
fn check_allows_any_code_but_finds_a_bug_and_writes_that_rely_on_unordered_rows() {
    let Some(cluster) = is_installed("python3").then(Cluster::new) else { return };
    let [program, commands, found] = ["counts.py", "commands", "found"].map(|it| cluster.path(it));
    fs::write(&commands, format!("{ADD}\n{}\n", ADD.replace("tea", "milk"))).unwrap();
    let words = ["check", "--commands", &commands, "--write", &found, "--", "python3", &program];
    let insert =
        |rest| fs::write(&program, EXAMPLE.replace(r#"VALUES (?, 0)", name)"#, rest)).unwrap();
    insert(r#"VALUES (?, 0), (?, 0)", name, __import__("os").getpid())"#);
    assert!(succeed(&words).contains("Both copies have the same tables"));

    insert(r#"VALUES (?, 0)", {"tea": name}[name])"#);
    let told = fail(&words, "KeyError");
    assert!(told.contains(r#"fails at the command "add {"name": "milk"}""#), "{told}");

    insert(
        r#"VALUES (?, 0), ((SELECT name FROM counts WHERE count >= 0 LIMIT 1) || '!', 0)", name)"#,
    );
    let told =
        fail(&words, "FAIL  the writes do the same if rows without ORDER BY come in reverse");
    assert!(told.contains("LIMIT 1") && fs::exists(&found).unwrap(), "{told}");
}

#[test]
fn quota_refuses_commands_until_an_operator_deletes_rows() {
    let Some(cluster) = start_with(&["--nodes=1", "--raft-flags=--quota-mib=1"]) else { return };
    let add = || ask(&cluster, 1, "POST /v1/call/add", &[], r#"{"name": "tea"}"#).status;
    assert_eq!(add(), 200);
    cluster.control(&["sql", "--write", "INSERT INTO counts VALUES ('large', zeroblob(1100000))"]);
    wait_until("it says so", || cluster.run(&["status", "--all"]).1.contains("WRITES FAIL"));
    cluster.refuses(&["submit", ADD], "the database has reached its quota of 1.0 MiB: delete rows");
    assert_eq!(cluster.client(&["query", COUNT]), "1\n");
    assert!(ask(&cluster, 1, "GET /metrics", &[], "").body.contains("\noutrigger_store_bytes 1"));

    cluster.control(&["sql", "--write", "DELETE FROM counts WHERE name = 'large'"]);
    wait_until("commands go on", || add() == 200);
    wait_until("it warns no more", || !cluster.run(&["status", "--all"]).1.contains("quota"));
}

#[test]
fn example_in_rust_sells_a_seat_once() {
    let program = crate::harness::process::binaries().join("examples/rust_with_tables");
    let cluster = Cluster::started(&["--nodes", "1", "--", program.to_str().unwrap()]);
    cluster.control(&["submit", r#"book {"seat": 7, "guest": "ann"}"#]);
    cluster.refuses(&["submit", r#"book {"seat": 7, "guest": "bob"}"#], "this seat is taken");
    cluster.refuses(&["submit", r#"book {"seat": 8}"#], "missing field");
    assert_eq!(cluster.client(&["query", "guests"]).trim(), r#"["ann"]"#);
}
