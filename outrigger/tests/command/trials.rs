//! What the trial of an upgrade leaves out, `upgrade --force`, and work that a version cannot run.

use std::fs;
use std::process::Command;

use protocol::level::KNOWN;

use super::levels::wait_for_level;
use crate::harness::cluster::Cluster;
use crate::harness::command::{fail, is_installed, run, succeed};
use crate::harness::settings::SMALL;
use crate::harness::wait::wait_until;

/// A version changes the names in capitals. Its effect workers start only if it `PERFORMS`.
const PROGRAM: &str = r#"
import json, sys, time

TAKES, CAN, IN_TRIAL = {"mail": "to", "mailed": "to", "expire": "to"}, ["tables", "inspect"], "0"
PERFORMS = False
# CHANGE
TABLES = {"migrations": [{"name": "1", "sql": "CREATE TABLE t (x)"}], "commands": {"buy": {}, "look": {}}}

def send(**message):
    print(json.dumps({"id": request["id"], **message}), flush=True)

def ask(**what):
    send(ask={**what, "args": {"to": "ann"}})
    sys.stdin.readline()

def lack(kind, name, args):
    if name not in TAKES:
        return f"this version has no {kind} {name}"
    return None if TAKES[name] in args else f"{name} needs {TAKES[name]}"

while line := sys.stdin.readline():
    request = json.loads(line)
    op, name = request["op"], request.get("name")
    if op == "hello":
        home = request["dir"]
        if "/effects/" in home and not PERFORMS:
            sys.exit(1)
        send(name="shop", can=CAN, tables=TABLES)
    elif op == "inspect":
        send(error=lack(request["kind"], name, request["args"]))
    elif op == "perform":
        lacks = lack("effect", request["effect"]["name"], request["effect"]["data"])
        send(error=f"LookupError: {lacks}" if lacks else f"down at try {request['attempt']}")
    elif name == "buy":
        ask(effect="mail", then="mailed", **request["args"])
        ask(timer="expire", after_ms=3_600_000)
        send(value=0)
    elif name == "look":
        value = eval(IN_TRIAL) if "/trial" in home else 0
        send(value=value, error=value if value == "a bug" else None)
    else:
        send(value=0, error=lack(request["kind"], name, request["args"]))
"#;

fn start(change: &str) -> Option<Cluster> {
    let cluster = is_installed("python3").then(Cluster::new)?;
    fs::create_dir(cluster.path("app")).unwrap();
    edit(&cluster, change);
    cluster.start(&["--nodes", "1", "--", "python3", &cluster.path("app/shop.py")]);
    wait_for_level(&cluster, 1);
    Some(cluster)
}

fn edit(cluster: &Cluster, change: &str) {
    fs::write(cluster.path("app/shop.py"), PROGRAM.replace("# CHANGE", change)).unwrap();
}

fn assert_has(told: &str, parts: &[&str]) {
    assert!(parts.iter().all(|part| told.contains(part)), "{parts:?} in: {told}");
}

/// Ends the pauses of the effects, until a command says this so many times.
fn retry_until(cluster: &Cluster, command: &str, text: &str, times: usize) {
    wait_until(text, || {
        cluster.run(&["effects", "retry"]);
        cluster.run(&[command]).1.matches(text).count() == times
    });
}

#[test]
fn effect_that_cannot_run_uses_up_no_try_and_is_named_by_the_upgrade() {
    let Some(cluster) = start("") else { return };
    for limit in [r#"{"tries": 1}"#, r#"{"give_up_after_ms": 0}"#] {
        cluster.client(&["submit", &format!("buy {limit}")]);
    }
    retry_until(&cluster, "effects", "uses up no try: its process does not start", 2);
    let lacks_all = [
        "2 effects mail: this version has no effect mail",
        "2 outcomes mailed: this version has no outcome mailed",
        "2 timers expire: this version has no timer expire",
    ];
    edit(&cluster, "TAKES = {}");
    let told = cluster.refuses(&["upgrade"], "the new version breaks what works today");
    assert_has(&told, &lacks_all);
    for (change, named, error) in [
        ("TAKES = {}", &lacks_all[..], "no try: this version has no effect mail"),
        ("TAKES['mail'] = 'cc'", &["2 effects mail: mail needs cc"], "no try: mail needs cc"),
        // As the packages of 0.1.12.
        (
            "TAKES, CAN = {}, ['tables']",
            &["cannot be asked whether it can run the effects that wait: mail."],
            "no try: LookupError: this version has no effect mail",
        ),
    ] {
        edit(&cluster, &format!("PERFORMS = True; {change}"));
        assert_has(&cluster.control(&["upgrade", "--force"]), named);
        retry_until(&cluster, "effects", error, 2);
    }
    edit(&cluster, "PERFORMS = True");
    let told = cluster.control(&["upgrade"]);
    assert!(!told.contains("cannot"), "{told}");
    retry_until(&cluster, "log", "is given up: down at try 1", 2);
}

#[test]
fn trial_without_time_ends_the_upgrade_and_a_forced_one_tries_what_waits() {
    let Some(cluster) = start("") else { return };
    for command in ["look", "look", "look", "buy"] {
        cluster.client(&["submit", command]);
    }
    edit(&cluster, "IN_TRIAL = 'time.sleep(0.2)'; del TAKES['expire']");
    cluster.refuses(&["upgrade", "--trial-time", "0s"], "a dry run needs some time");
    for _again in 0..2 {
        let told = cluster.refuses(&["upgrade", "--trial-time", "100ms"], "keeps version");
        assert_has(&told, &["The dry run is incomplete", "of 4 commands", "--force"]);
    }
    assert_has(
        &cluster.control(&["upgrade", "--trial-time", "100ms", "--force"]),
        &["1 timer expire", "Tried 1 kind of waiting timers", "The cluster runs version"],
    );
    assert_has(&cluster.control(&["log"]), &["`upgrade --force`, as ", "the dry run ran out"]);
}

#[test]
fn operator_passes_a_wrong_trial_and_the_log_names_only_that() {
    let Some(cluster) = start("") else { return };
    cluster.client(&["submit", "look"]);
    edit(&cluster, r#"IN_TRIAL = '"a bug"'"#);
    cluster.refuses(&["upgrade"], "`upgrade --force` passes it");
    assert_has(&cluster.control(&["upgrade", "--force"]), &["a bug", "The cluster runs version"]);
    let host = rustix::system::uname().nodename().to_string_lossy().into_owned();
    let line = format!(" on {host}, although the new version fails at entry");
    assert_has(&cluster.control(&["log"]), &[&line]);

    edit(&cluster, "# Harmless.");
    cluster.control(&["upgrade", "--force"]);
    assert_eq!(cluster.control(&["log"]).matches("--force").count(), 1);
    edit(&cluster, "sys.exit(1)");
    cluster.refuses(&["upgrade", "--force"], "keeps version");
}

#[test]
fn trial_runs_commands_at_the_level_of_the_cluster() {
    let Some(cluster) = start("") else { return };
    cluster.client(&["submit", "look"]);
    edit(&cluster, "IN_TRIAL = 'request.get(\"level\")'");
    assert_has(&cluster.control(&["upgrade", "--dry-run"]), &[&format!("new: {KNOWN}\n")]);
}

#[test]
fn check_says_that_it_has_run_no_query_and_no_outcome() {
    let Some(cluster) = is_installed("python3").then(Cluster::new) else { return };
    let [program, commands] = ["shop.py", "commands"].map(|name| cluster.path(name));
    fs::write(&program, PROGRAM).unwrap();
    fs::write(&commands, "buy\n").unwrap();
    let told = succeed(&["check", "--commands", &commands, "--", "python3", &program]);
    assert_has(&told, &["No query was checked", "their outcomes, were not checked"]);
}

/// Starts three nodes, each with its own files, and calls `look`.
async fn three_machines() -> Cluster {
    let mut cluster = Cluster::with(&[SMALL]).that_may_crash();
    for node in 1..=3 {
        let file = cluster.path(&format!("app{node}/shop.py"));
        fs::create_dir(cluster.path(&format!("app{node}"))).unwrap();
        fs::write(&file, PROGRAM).unwrap();
        cluster.member(node).set(&format!("program = ['python3', '{file}']")).launch(&[]);
    }
    cluster.all_vote().await;
    for node in 1..=3 {
        cluster.succeed(node, &["health", "--rollout", "--wait", "1m"]);
    }
    wait_for_level(&cluster, 3);
    cluster.succeed(3, &["submit", "look"]);
    cluster
}

/// Runs `upgrade` on a terminal, at which the operator types this answer.
fn upgrade_on_terminal(directory: &str, answer: &str) -> (bool, String) {
    let script = "import os, subprocess, sys; keys, terminal = os.openpty(); os.write(keys, sys.argv[1].encode() + b'\\n'); \
                  sys.exit(subprocess.run(sys.argv[2:], stdin=terminal, stderr=terminal).returncode)";
    let mut python = Command::new("python3");
    python.args([
        "-c",
        script,
        answer,
        env!("CARGO_BIN_EXE_outrigger"),
        "upgrade",
        "--data",
        directory,
    ]);
    let ended = python.output().unwrap();
    (ended.status.success(), String::from_utf8(ended.stdout).unwrap())
}

#[tokio::test]
async fn difference_stops_an_upgrade_until_the_operator_accepts_it() {
    if !is_installed("python3") {
        return;
    }
    let mut cluster = three_machines().await;
    let changed = PROGRAM.replace("# CHANGE", "IN_TRIAL = '1'");
    for node in 1..=3 {
        fs::write(cluster.path(&format!("app{node}/shop.py")), &changed).unwrap();
    }
    let [first, second, third] = [1, 2, 3].map(|node| cluster.directory(node));

    for flags in [&[][..], &["--dry-run"], &["--strict"]] {
        fail(&[&["upgrade", "--data", &first], flags].concat(), "add --accept-differences");
    }
    for (answer, accepts) in [("", false), ("y", true)] {
        let (has_passed, told) = upgrade_on_terminal(&first, answer);
        assert_eq!(
            (has_passed, told.contains("1 of 3 nodes has it")),
            (accepts, accepts),
            "{told}"
        );
    }

    let check = ["upgrade", "--check", "--data", &second];
    cluster.node(2).shut_down();
    cluster.node(2).launch(&[]);
    wait_until("the check fails", || run(&check).1.contains("--accept-differences"));
    cluster.node(2).shut_down();
    cluster.node(2).launch(&[]);
    wait_until("the check passes", || run(&[&check[..], &["--accept-differences"]].concat()).0);

    succeed(&["upgrade", "--accept-differences", "--data", &third]);
    wait_until("the cluster switches", || {
        run(&["upgrade", "--dry-run", "--data", &third]).1.contains("have the cluster's version")
    });
}

#[tokio::test]
async fn probe_passes_after_an_operator_has_forced_its_version() {
    if !is_installed("python3") {
        return;
    }
    let mut cluster = three_machines().await;
    let changed = PROGRAM.replace("# CHANGE", r#"IN_TRIAL = '"a bug"'"#);
    cluster.node(3).shut_down();
    fs::write(cluster.path("app3/shop.py"), changed).unwrap();
    cluster.node(3).launch(&[]);
    let directory = cluster.directory(3);
    let upgrade = |flag| ["upgrade", flag, "--data", &directory];
    wait_until("the check fails", || run(&upgrade("--check")).1.contains("fails at entry"));
    assert_has(&succeed(&upgrade("--force")), &["1 of 3 nodes has it"]);
    wait_until("the check passes", || run(&upgrade("--check")).0);
    wait_until("all have the entry", || cluster.ask(1, &["log"]).1.contains("upgrade --force"));
}
