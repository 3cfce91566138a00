//! Lets the new version replay all workflows that wait, and tells the nodes how far that has gone.

use std::fmt::Write;

use protocol::machine::versions::Version;
use protocol::tables::SQL_QUERY;
use protocol::tables::replay_check::ReplayCheck;
use raft_client::{Client, Error};
use serde_json::json;
use state_machine::tables::note_trial;
use tokio::time::timeout;

use super::comparison;
use super::nodes::{ANSWER_LIMIT, Change};
use super::objection::Objection;
use super::trial::Trial;
use crate::os::output::print;
use crate::supervisor::control::Description;

const ADVICE: &str = "If the steps have changed, keep the old way for the workflows that have passed this place: put the new steps under an `if` with the condition

    flow.changed(\"a-name-for-this-change\")

and the old steps under its `else`. If you have deleted such an `if`, it is still needed. Or let a workflow rest with `outrigger workflows park ID`. With `upgrade --force`, those that do not fit fail, and are kept.";

/// Prints what the replay check has found. The trial has the state after this `entry`.
pub(super) async fn run(
    trial: &Trial,
    change: &Change,
    entry: u64,
    is_forced: bool,
) -> Result<(), Objection> {
    let verdict = match trial.prove().await {
        Ok(ReplayCheck { count, unfit, first_unfit: Some((workflow, why)), .. }) => {
            Err(Objection::Workflows(format!(
                "{unfit} of {count} waiting workflows do not fit the new version. The first of them:\n  {workflow}: {why}\n{ADVICE}"
            )))
        }
        Ok(replay_check) => {
            print(&describe(&replay_check));
            Ok(())
        }
        Err(fault) => {
            Err(Objection::Workflows(format!("the waiting workflows cannot be proven: {fault}")))
        }
    };
    // Otherwise the operator would read it only at the end of the dry run.
    if let (Err(objection), true) = (&verdict, is_forced) {
        let text = objection.to_string();
        text.lines().take(2).for_each(|line| print(&format!("{line}\n")));
    }
    let entry = match verdict {
        Ok(()) => Some(entry),
        Err(_) if is_forced => None,
        Err(_) => Some(0),
    };
    for node in &change.nodes {
        if let Err(error) = note_trial(&node.description.directory, change.new, entry) {
            print(&format!(
                "If {} leads at the switch, writes wait while it replays all workflows: {error}\n",
                node.name()
            ));
        }
    }
    verdict
}

/// Prints which changes of the cluster's own version are still needed. It says nothing if it cannot find that out.
pub(super) async fn show_old_ways(cluster: &Description, change: &Change) {
    if has_workflows(cluster).await
        && let Some(trial) = Box::pin(comparison::load_present(cluster, change)).await
    {
        print(&trial.prove().await.map_or_default(|it| describe_old_ways(&it)));
        trial.end().await;
    }
}

/// Whether the cluster is known to have a workflow, in any state.
pub(super) async fn has_workflows(cluster: &Description) -> bool {
    let query =
        format!("{SQL_QUERY} {}", json!({ "sql": "SELECT 1 FROM outrigger_workflows LIMIT 1" }));
    let client = Client::new(cluster.client_options());
    // The cluster may be down, and the new version its repair.
    let Ok(answer) = timeout(ANSWER_LIMIT, client.query(query.into())).await else { return false };
    answer.is_ok_and(|it| {
        serde_json::from_slice::<serde_json::Value>(&it.result)
            .is_ok_and(|it| it["rows"] != json!([]))
    })
}

fn describe(replay_check @ ReplayCheck { count, .. }: &ReplayCheck) -> String {
    let text = match count {
        0 => String::new(),
        1 => "The waiting workflow reaches the same wait with the new version.\n".to_owned(),
        _ => format!("All {count} waiting workflows reach the same wait with the new version.\n"),
    };
    text + &describe_old_ways(replay_check)
}

fn describe_old_ways(ReplayCheck { old_ways, .. }: &ReplayCheck) -> String {
    let mut text = String::new();
    for (name, changes) in old_ways {
        for (change, count) in changes {
            let verdict = match count {
                0 => "no running workflow takes the old way. Unless a failed or parked one does, you can delete it".to_owned(),
                1 => "1 workflow still takes the old way".to_owned(),
                _ => format!("{count} workflows still take the old way"),
            };
            let _ = writeln!(text, "  {name}, changed({change:?}): {verdict}.");
        }
    }
    text
}

/// Whether the cluster no longer has to prove this version. If that replay check fails, the cluster goes back.
pub(super) async fn has_passed_switch(client: &Client, version: Version) -> bool {
    let sql = "SELECT 1 FROM outrigger_facts WHERE version <> ? AND EXISTS (SELECT 1 FROM outrigger_workflows WHERE state = 'running')";
    let args = json!({ "sql": sql, "values": [version.to_string()] });
    match client.query(format!("{SQL_QUERY} {args}").into()).await {
        Ok(answer) => serde_json::from_slice::<serde_json::Value>(&answer.result)
            .is_ok_and(|it| it["rows"] == json!([])),
        // A program with its own state has no such table, nor do tables that have run no entry.
        Err(error) => matches!(error, Error::Refused(_)),
    }
}
