//! Timers and outcomes that raise an exception, in real programs.

use std::fs;

use serde_json::Value;

use crate::harness::cluster::Cluster;
use crate::harness::command::{fail, is_installed};
use crate::harness::ports::RAFT;

const HELPER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../examples/python/outrigger.py");
/// Its state is too large to be undone. The text of an error is different in each process.
const SHOP: &str = r#"import os
from outrigger import Machine, Refused, run

class Shop(Machine):
    state = {"history": list(range(300)), "log": []}

    def apply(self, command, entry):
        match command.split():
            case ["pay"]: entry.effect("charge")
            case ["soon", then]: return entry.after(then)
            case ["unknown"]: raise Refused("what is that")
            case _:
                self.state["log"].append(command)
                if command == "broken":
                    raise ValueError(f"in process {os.getpid()}")

    def perform(self, effect):
        return "ch_123"

    def performed(self, effect, entry):
        self.state["log"].append("paid")
        self.state["log"].append(str(int(effect.result)))

    def query(self, query):
        return " ".join(self.state["log"])

run(Shop())
"#;

fn start(cluster: &Cluster, flags: &[&str]) {
    cluster.start(&[flags, &["--", "python3", &cluster.path("shop.py")]].concat());
}

fn prepare(helper: &str) -> Option<Cluster> {
    let cluster = is_installed("python3").then(Cluster::new)?;
    fs::write(cluster.path("outrigger.py"), helper).unwrap();
    fs::write(cluster.path("shop.py"), SHOP).unwrap();
    Some(cluster)
}

/// Found by trying it as a new user would: a card was charged, and the order never knew.
#[test]
fn failed_outcome_leaves_no_change_and_runs_with_the_next_version() {
    let Some(cluster) = prepare(&fs::read_to_string(HELPER).unwrap()) else { return };
    start(&cluster, &[]);
    cluster.client(&["submit", "pay"]);
    cluster.until_told(&["status"], "(charge) has failed and is kept: ValueError");
    let timer = cluster.client(&["submit", "soon broken"]);
    for command in ["soon unknown", "served"] {
        cluster.client(&["submit", command]);
    }
    cluster.until_told(&["timers"], "timer: unknown  what is that");
    cluster.until_told(&["logs", "--lines=1000"], "\"unknown\": what is that");
    cluster.until_told(&["log"], "has failed: ValueError: in process");
    cluster.until_told(&["compare"], "All 3 copies are equal");
    assert_eq!(cluster.client(&["query"]).trim(), "served");

    cluster.control(&["snapshot"]);
    cluster.control(&["stop"]);
    start(&cluster, &[]);
    cluster.until_told(&["status"], "is kept, with 1 more: ValueError: invalid literal");
    let endpoint = format!("--endpoints=127.0.0.1:{}", cluster.port(1, RAFT));
    fail(&[&endpoint, "timers", "drop", "--all"], "needs the role admin");

    fs::write(cluster.path("shop.py"), SHOP.replace("int(effect.result)", "effect.result"))
        .unwrap();
    let trial = cluster.control(&["upgrade"]);
    assert!(
        trial.contains("2 kinds of failed work: the new version refuses or fails at 1"),
        "{trial}"
    );
    assert!(!trial.contains("dropped"), "{trial}");
    cluster.until_told(&["query"], "served paid ch_123");
    cluster.until_told(&["--output=json", "timers"], "\"attempts\":2");
    let json: Value = serde_json::from_str(&cluster.client(&["--output=json", "timers"])).unwrap();
    assert_eq!(
        (&json["failed_count"], &json["failed"][0]["id"]),
        (&1.into(), &timer.trim().into())
    );
    cluster.until_told(&["compare"], "All 3 copies are equal");
}

#[test]
fn operator_retries_and_drops_failed_work_once_the_helper_file_can_list_it() {
    let helper = fs::read_to_string(HELPER).unwrap();
    let Some(cluster) = prepare(&helper.replace(r#""timers", "worked"]"#, "]")) else {
        return;
    };
    start(&cluster, &["--nodes", "1"]);
    cluster.refuses(&["timers"], "is of an earlier release");
    cluster.client(&["submit", "soon broken"]);
    cluster.until_told(&["status"], "failed and was dropped");

    fs::write(cluster.path("outrigger.py"), helper).unwrap();
    cluster.control(&["upgrade"]);
    let timer = cluster.client(&["submit", "soon broken"]);
    cluster.until_told(&["timers"], "Failed work: 1");
    cluster.refuses(&["timers", "retry", "--all"], "Failed again, and kept: the timer");
    assert!(cluster.control(&["timers", "drop", timer.trim()]).starts_with("Success! Dropped"));
    cluster.refuses(&["timers", "retry", timer.trim()], "no failed work has the id");
    assert_eq!(cluster.client(&["query"]).trim(), "broken", "only of the dropped one");
}
