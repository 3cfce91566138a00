//! The workflow of the program with tables, and its library. Some commands start it, send it a message, or cancel it.
//!
//! It counts each of its commands in its row of `flows`. After any refusal, it calls the last one as its compensation.

use bytes::Bytes;
use protocol::tables::SQL_QUERY;
use serde_json::{Value, json};

pub(super) const TABLE: &str = "CREATE TABLE flows (entry INTEGER PRIMARY KEY, reserved INTEGER DEFAULT 0, finished INTEGER DEFAULT 0)";

/// Returns the query for the number of workflows that have not ended, or whose commands have not run exactly once, and
/// for the numbers of those that are done, and cancelled. One at which the program has died twice has failed.
pub fn workflow_counts() -> Bytes {
    let is_right = "w.state = 'failed' AND max(reserved, finished) <= 1 OR w.ended_ms NOT NULL AND finished = 1 AND \
                    reserved = (SELECT count(value) FROM outrigger_steps WHERE workflow = w.id AND name = 'reserved')";
    let sql = format!(
        "SELECT count(*) FILTER (WHERE ({is_right}) IS NOT 1), count(*) FILTER (WHERE state = 'done'), \
         count(*) FILTER (WHERE state = 'cancelled') FROM flows FULL JOIN outrigger_workflows w ON w.id = CAST(entry AS TEXT)"
    );
    format!("{SQL_QUERY} {}", json!({ "sql": sql })).into()
}

/// Returns the answer to a run of the kind `workflow`.
pub(super) fn replay(run: &Value) -> Value {
    let (args, entry) = (&run["args"], run["args"]["entry"].as_u64().expect("it is an index"));
    let step = |kind: &str, name: &str| json!({"kind": kind, "name": name, "args": args});
    let waits = [
        json!({"steps": [step("call", "reserved")]}),
        json!({"steps": [step("effect", "ship"), {"kind": "sleep", "after_ms": entry % 50}]}),
        json!({"first": true, "steps": [{"kind": "receive", "name": "Paid"}, {"kind": "sleep", "after_ms": entry % 1_000}]}),
        json!({"steps": [step("call", "finished")]}),
    ];
    let (mut journal, last) =
        (run["workflow"]["waits"].as_array().expect("it has a journal").iter(), waits.len() - 1);
    let (mut next, mut passed, mut refusal) = (0, 0, None);
    while let Some(wait) = waits.get(next) {
        let Some(known) = journal.next() else { return json!({"passed": passed, "wait": wait}) };
        assert_eq!(known["steps"][0]["kind"], wait["steps"][0]["kind"], "{run}");
        if known["ended_ms"].is_null() {
            return json!({"passed": passed, "wait": wait, "matches": true});
        }
        let steps = (0..).zip(known["steps"].as_array().expect("a wait has steps"));
        let mut seen = steps.filter(|(at, _)| known["winner"].as_u64().is_none_or(|it| it == *at));
        let refused = seen.find_map(|(_, it)| it.get("refused"));
        let is_cancellation = |it: Option<&Value>| it.is_some_and(|it| it["kind"] == "Cancelled");
        assert!(
            !(is_cancellation(refused) && is_cancellation(refusal)),
            "a workflow is cancelled twice: {run}"
        );
        assert!(
            refused.is_none() || refusal.is_none(),
            "a cancellation interrupts a compensation: {run}"
        );
        (next, passed, refusal) =
            (if refused.is_some() { last } else { next + 1 }, passed + 1, refusal.or(refused));
    }
    refusal.map_or_else(
        || json!({"passed": passed, "result": null}),
        |it| json!({"passed": passed, "refused": it}),
    )
}
