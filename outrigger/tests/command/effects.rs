//! Timers and effects of real programs.

use std::fs;

use crate::harness::cluster::Cluster;
use crate::harness::command::{fail, is_alive, is_installed};
use crate::harness::ports::RAFT;
use crate::harness::wait::wait_until;

const HELPER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../examples/python/outrigger.py");
/// An effect appends a line to the file `sent`. It fails while the file `down` exists.
const PROGRAM: &str = r#"import os, subprocess, sys, threading, time
from outrigger import Machine, Refused, run

class Mailer(Machine):
    state = []

    def apply(self, command, entry):
        match command.split(" ", 2):
            case ["in", ms, then]: entry.after(then, ms=int(ms))
            case ["do", name, count]: return [entry.effect(name) for _ in range(int(count))][0]
            case ["raise"]: raise KeyError("seat")
            case _: self.state.append(command)

    def query(self, query, time_ms):
        return time_ms if query else " ".join(self.state)

    def perform(self, effect):
        os.chdir(sys.argv[1])
        if effect.name == "hang":
            daemon = subprocess.Popen(["sleep", "300"], start_new_session=True, stdin=subprocess.DEVNULL,
                                      env=None if effect.attempt % 2 == 0 else {})
            print(daemon.pid, file=open("daemons", "a"), flush=True)
            print(os.getpid(), file=open("hangs", "a"), flush=True)
            threading.Event().wait()
        if effect.name == "leave":
            print(subprocess.Popen(["sleep", "300"]).pid, file=open("left", "a"), flush=True)
            raise TimeoutError("too slow")
        if effect.name == "slow":
            print(effect.id, file=open("begun", "a"), flush=True)
            time.sleep(1.5)
        if effect.name == "exit":
            os._exit(3)
        if effect.name == "never":
            raise Refused("no such address")
        if os.path.exists("down"):
            raise OSError("server is down")
        print(effect.id, "v1", file=open("sent", "a"), flush=True)
        return "ok"

    def performed(self, effect, entry):
        self.state.append(effect.result or effect.error)

run(Mailer())
"#;
/// Has no helper file, and uses frames. It wakes once, and has one effect.
const FRAMES: &str = r#"import json, os, socket, struct
link = socket.socket(socket.AF_UNIX)
link.connect(os.environ["OUTRIGGER_MACHINE_SOCKET"])
stream, state = link.makefile("rwb"), {"wake_at_ms": None, "effects": 0, "seen": []}
def result(text):
    return struct.pack("<IB", len(text), 0) + text.encode()
while lengths := stream.read(8):
    head, body = map(stream.read, struct.unpack("<II", lengths))
    head, answer = json.loads(head), b""
    while head["op"] == "apply" and body:
        length, kind, _, time_ms = struct.unpack_from("<IBQQ", body)
        content, body = body[37:37 + length], body[37 + length:]
        if kind == 1:
            state["wake_at_ms"], answer = time_ms + 50.5, answer + result("")
        if kind == 2:
            state["seen"].append(json.loads(content))
            state.update(wake_at_ms=None, effects=int(content == b"{}"))
    match head["op"]:
        case "query": answer = result(json.dumps(state["seen"]))
        case "effects": answer = result(json.dumps([{"id": "1-0", "name": "n", "time_ms": 0, "data": [7]}], indent=1))
        case "perform": answer = result(f"{json.loads(body)['data']} at {head['attempt']}")
    head = json.dumps({"id": head["id"], "can": ["events"], **state}).encode()
    stream.write(struct.pack("<II", len(head), len(answer)) + head + answer)
    stream.flush()
"#;

fn prepare() -> Option<Cluster> {
    let cluster = is_installed("python3").then(Cluster::new)?;
    fs::copy(HELPER, cluster.path("outrigger.py")).unwrap();
    fs::write(cluster.path("mailer.py"), PROGRAM).unwrap();
    Some(cluster)
}

fn launch(cluster: &Cluster, flags: &[&str]) -> String {
    let program = ["--", "python3", &cluster.path("mailer.py"), &cluster.path("")];
    cluster.start(&[flags, &program].concat())
}

fn start(flags: &[&str]) -> Option<Cluster> {
    prepare().inspect(|cluster| drop(launch(cluster, flags)))
}

fn lines(cluster: &Cluster, file: &str) -> Vec<String> {
    fs::read_to_string(cluster.path(file)).unwrap_or_default().lines().map(str::to_owned).collect()
}

#[test]
fn timer_fires_after_a_restart_and_its_effect_is_repeated_until_it_works() {
    let Some(cluster) = start(&[]) else { return };
    fs::write(cluster.path("down"), "").unwrap();
    for command in ["in 1500 do mail 1", "in 0 raise", "in 0 a", "in 86400000 never"] {
        cluster.client(&["submit", command]);
    }
    cluster.until_told(&["status", "--all"], "\"raise\" has failed and is kept: KeyError");
    assert!(cluster.client(&["query", "time"]).trim().parse::<u64>().unwrap() > 1_700_000_000_000);
    cluster.control(&["snapshot"]);
    cluster.control(&["stop"]);
    launch(&cluster, &[]);
    cluster
        .until_told(&["status"], "(mail) has failed, and is tried again: OSError: server is down");
    cluster.until_told(&["compare"], "All 3 copies are equal");
    fs::remove_file(cluster.path("down")).unwrap();
    cluster.control(&["effects", "retry"]);
    cluster.until_told(&["query"], "a ok");
    assert_eq!(lines(&cluster, "sent").len(), 1);
}

#[test]
fn effect_that_hangs_ends_or_gives_up_stops_no_other_and_leaves_no_process() {
    let Some(cluster) = start(&["--nodes", "1"]) else { return };
    let hanging = cluster.client(&["submit", "do hang 1"]);
    for command in ["do exit 1", "do never 1"] {
        cluster.client(&["submit", command]);
    }
    cluster.until_told(&["query"], "no such address");
    cluster.until_told(&["effects"], "the program ended (exit status: 3)");
    wait_until("the effect hangs", || !lines(&cluster, "hangs").is_empty());
    let endpoint = format!("--endpoints=127.0.0.1:{}", cluster.port(1, RAFT));
    fail(&[&endpoint, "effects", "drop", hanging.trim()], "needs the role admin");
    cluster.refuses(&["effects", "drop", "1-0"], "no effect \"1-0\" waits");
    assert!(cluster.control(&["effects", "drop", hanging.trim()]).contains("may still succeed"));
    cluster.until_told(&["query"], "no such address dropped by an operator");
    cluster.client(&["submit", "do hang 1"]);
    wait_until("a second effect hangs", || lines(&cluster, "hangs").len() == 2);
    cluster.control(&["kill", "1", "state-machine"]);
    wait_until("it is tried again", || lines(&cluster, "hangs").len() == 3);
    assert!(!is_alive(lines(&cluster, "daemons")[1].parse().unwrap()));
    cluster.control(&["stop"]);
    for pid in [lines(&cluster, "hangs"), lines(&cluster, "daemons")].concat() {
        wait_until("its process ends", || !is_alive(pid.parse().unwrap()));
    }
}

#[test]
fn slow_effect_that_hangs_is_killed_after_its_time() {
    let flags = ["--nodes", "1", "--state-machine-flags=--answer-timeout-ms=500"];
    let Some(cluster) = start(&flags) else { return };
    cluster.client(&["submit", "do hang 1"]);
    cluster.until_told(&["effects"], "no answer to perform within 15 s");
    wait_until("it is tried again", || lines(&cluster, "hangs").len() == 2);
    for file in ["hangs", "daemons"] {
        assert!(!is_alive(lines(&cluster, file)[0].parse().unwrap()), "{file}");
    }
}

#[test]
fn process_of_a_failed_attempt_does_not_run_beside_the_next() {
    let Some(cluster) = start(&["--nodes", "1"]) else { return };
    cluster.client(&["submit", "do leave 1"]);
    wait_until("it is tried again", || lines(&cluster, "left").len() > 1);
    assert!(!is_alive(lines(&cluster, "left")[0].parse().unwrap()));
}

#[test]
fn slow_planned_change_of_the_leader_repeats_no_effect() {
    let Some(cluster) = start(&[]) else { return };
    cluster.make_leader(1);
    let changes: [&[&str]; 2] = [&["transfer", "node2"], &["stop", "2"]];
    for (done, change) in changes.into_iter().enumerate() {
        cluster.client(&["submit", "do slow 1"]);
        wait_until("the effect runs", || lines(&cluster, "begun").len() > done);
        cluster.control(change);
        cluster.until_told(&["effects"], "Effects: none waiting\n");
        assert_eq!(lines(&cluster, "begun").len(), done + 1, "{change:?}");
    }
}

#[test]
fn slow_cluster_from_a_backup_sends_nothing_until_it_is_told_to() {
    let Some((old, new)) = start(&["--nodes", "1"]).zip(prepare()) else { return };
    fs::write(old.path("down"), "").unwrap();
    old.client(&["submit", "do mail 100"]);
    old.control(&["save", &new.path("backup")]);
    old.control(&["stop"]);
    for source in [old.path("data/node1"), new.path("backup")] {
        drop(fs::remove_dir_all(new.data()));
        assert!(launch(&new, &["--load", &source]).contains("effects resume"));
        // A timer needs as many ticks as an effect would. Then all of that again, from a snapshot.
        for _ in 0..2 {
            new.client(&["submit", "in 300 woken"]);
            new.until_told(&["query"], "woken");
            new.until_told(&["status", "--all"], "100 waiting (held until");
            new.control(&["stop"]);
            launch(&new, &[]);
        }
        assert_eq!(lines(&new, "sent"), [""; 0]);
        new.until_told(&["effects", "resume", "--old-cluster-is-off"], "100 were held");
        new.until_told(&["effects"], "Effects: none waiting\n");
        assert_eq!(lines(&new, "sent").len(), 100);
        new.control(&["stop"]);
        fs::remove_file(new.path("sent")).unwrap();
    }
}

#[test]
fn slow_effects_are_performed_by_the_version_in_force_and_never_by_a_trial() {
    let Some(cluster) = start(&["--nodes", "1"]) else { return };
    let send = |count| {
        cluster.client(&["submit", "in 1 do mail 1"]);
        wait_until("it is sent", || lines(&cluster, "sent").len() >= count);
        cluster.until_told(&["effects"], "none waiting");
    };
    send(1);
    fs::write(cluster.path("mailer.py"), PROGRAM.replace("v1", "v2")).unwrap();
    // New processes must come from the copy.
    cluster.client(&["submit", "do exit 1"]);
    cluster.until_told(&["effects"], "exit status: 3");
    let list = cluster.client(&["effects"]);
    cluster.control(&["effects", "drop", list.lines().nth(1).unwrap().split(' ').next().unwrap()]);
    send(2);
    cluster.control(&["upgrade"]);
    send(3);
    let versions: Vec<_> =
        lines(&cluster, "sent").iter().map(|it| it[it.len() - 2..].to_owned()).collect();
    assert_eq!(versions, ["v1", "v1", "v2"]);
}

/// Found by trying it as a new user would.
#[test]
fn slow_upgrade_refuses_a_version_whose_timers_fail_and_keeps_the_warning_of_the_old_one() {
    let Some(cluster) = start(&["--nodes", "1"]) else { return };
    cluster.client(&["submit", "in 1 woken"]);
    cluster.until_told(&["query"], "woken");
    let mistyped = PROGRAM.replace("self.state.append(command)", "self.state.append(comand)");
    fs::write(cluster.path("mailer.py"), mistyped).unwrap();
    cluster.refuses(&["upgrade"], "NameError");

    cluster.client(&["submit", "in 1 raise"]);
    cluster.until_told(&["status"], "is kept");
    // Found by review: the failed timer must not end the comparison.
    cluster.client(&["submit", "late"]);
    let late = PROGRAM.replace("case [\"raise\"]", "case [\"raise\" | \"late\"]");
    fs::write(cluster.path("mailer.py"), late).unwrap();
    cluster.refuses(&["upgrade"], "the new version fails at entry");
    fs::write(cluster.path("mailer.py"), PROGRAM.replace("v1", "v2")).unwrap();
    cluster.control(&["upgrade"]);
    fs::write(cluster.path("down"), "").unwrap();
    cluster.client(&["submit", "do mail 1"]);
    cluster.until_told(&["status"], "server is down");
    assert!(cluster.control(&["status"]).contains("is kept"));
}

#[test]
fn program_with_frames_and_no_helper_is_woken_and_performs() {
    let Some(cluster) = prepare() else { return };
    fs::write(cluster.path("frames.py"), FRAMES).unwrap();
    let flags = ["--nodes", "1", "--state-machine-flags=--frames"];
    cluster.start(&[&flags[..], &["--", "python3", &cluster.path("frames.py")]].concat());
    cluster.client(&["submit", "x"]);
    cluster.until_told(&["query"], r#"[{}, {"effect": "1-0", "result": "[7] at 1"}]"#);
}

#[test]
fn check_lets_time_pass_and_carries_out_nothing() {
    let Some(cluster) = prepare() else { return };
    let (commands, program) = (cluster.path("commands"), cluster.path("mailer.py"));
    let check = ["check", "--commands", &commands, "--", "python3", &program, &cluster.path("")];
    fs::write(&commands, "do mail 1\nin 86400000 raise\n").unwrap();
    fail(&check, "fails at the timers after the commands");
    assert_eq!(lines(&cluster, "sent"), [""; 0]);
}
