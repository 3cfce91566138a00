//! `health --rollout` and `leave --all-but`, with which an orchestrator replaces and removes nodes.

use std::fs;

use crate::harness::cluster::Cluster;
use crate::harness::command::{is_installed, run, succeed};
use crate::harness::plain_http::ask;
use crate::harness::ports::GOSSIP;
use crate::harness::settings::{LOYAL, SMALL};
use crate::harness::wait::wait_until;

const EXAMPLE: &str = include_str!("../../../examples/python/tables_without_library.py");
const DIRECTORY: &str = r#"
import os
TABLES["directory"] = os.path.join(os.path.dirname(os.path.abspath(__file__)), "migrations")
while line :="#;
/// A beginning with which each statement raises an exception.
const FAILS: &str = "import json; loads = json.loads; json.loads = lambda it: loads(it) if b'\"op\"' in it else len()\n";

fn until_passes(cluster: &Cluster, node: usize) {
    cluster.succeed(node, &["health", "--rollout", "--wait", "1m"]);
}

pub(super) fn until_held(cluster: &Cluster, node: usize, reason: &str) {
    wait_until(reason, || {
        let (passes, text) = cluster.ask(node, &["health", "--rollout"]);
        !passes && text.contains(reason)
    });
}

#[tokio::test]
async fn learner_passes_only_while_the_cluster_does_not_need_it() {
    let mut cluster = Cluster::form(3, LOYAL).await;
    cluster.add_node().await;
    (1..=4).for_each(|node| until_passes(&cluster, node));
    cluster.node(2).shut_down();
    until_held(&cluster, 4, "does not vote yet");
    wait_until("writes through it work", || cluster.ask(4, &["health"]).0);
    cluster.node(2).launch(&[]);
    (1..=4).for_each(|node| until_passes(&cluster, node));
}

#[tokio::test]
async fn all_but_the_named_nodes_leave_also_if_one_of_them_is_down() {
    let mut cluster = Cluster::form(5, LOYAL).await.that_may_crash();
    cluster.node(5).shut_down();
    let nobody = format!("join = '{}'", cluster.address(5, GOSSIP));
    cluster.member(6).set(&nobody).start_all().await;
    assert!(!cluster.ask(6, &["leave", "--all-but", "node1"]).0, "an empty node knows no members");
    cluster.node(6).shut_down();
    assert!(cluster.ask(1, &["leave", "--all-but", "nod1"]).1.contains("no member has"));
    let shrink = ["leave", "--all-but", "node1,node2,node3,node7"];
    assert_eq!(cluster.succeed(1, &shrink).matches("has left").count(), 2);
    cluster.until_voters(1, 3).await;
    assert!(cluster.answer(1).await.learners.is_empty());
    assert_eq!(cluster.succeed(1, &shrink), "Success! Members that stay: 3");
    assert!(cluster.ask(1, &["leave", "--all-but", "node1,node2"]).1.contains("at least 3 voters"));
}

/// Restarts a node with its own files, which have this second migration.
fn deploy(cluster: &mut Cluster, node: usize, migration: &str, beginning: &str) {
    cluster.node(node).shut_down();
    install(cluster, node, migration, beginning);
    cluster.node(node).launch(&[]);
}

fn install(cluster: &Cluster, node: usize, migration: &str, beginning: &str) {
    let file = |name| cluster.path(&format!("app{node}/{name}"));
    drop(fs::remove_dir_all(file("")));
    fs::create_dir_all(file("migrations")).unwrap();
    fs::write(
        file("counts.py"),
        beginning.to_owned() + &EXAMPLE.replace("\nwhile line :=", DIRECTORY),
    )
    .unwrap();
    fs::write(file("migrations/1.sql"), "CREATE TABLE counts (name TEXT PRIMARY KEY, count)")
        .unwrap();
    if !migration.is_empty() {
        fs::write(file("migrations/2.sql"), migration).unwrap();
    }
}

#[tokio::test]
async fn slow_rollout_stops_at_files_that_cannot_start_or_migrate_and_ends_in_the_switch() {
    if !is_installed("python3") {
        return;
    }
    let mut cluster = counts(3).await;
    for name in ["tea", "milk"] {
        cluster.succeed(1, &["submit", &format!(r#"add {{"name": "{name}"}}"#)]);
    }
    // The migration fails only on the real data.
    for (migration, beginning, reason) in [
        ("", "import no_such_package\n", "no_such_package"),
        ("CREATE UNIQUE INDEX once ON counts (count)", "", "UNIQUE constraint failed"),
    ] {
        deploy(&mut cluster, 3, migration, beginning);
        until_held(&cluster, 3, reason);
        for node in [1, 2] {
            until_passes(&cluster, node);
        }
        assert_eq!(cluster.succeed(3, &["query", r#"count {"name": "tea"}"#]), "1");
    }
    deploy(&mut cluster, 3, "", "# Another version.\n");
    until_passes(&cluster, 3);
    succeed(&["upgrade", "--check", "--data", &cluster.directory(3)]);
    for node in [3, 2, 1] {
        assert!(!cluster.ask(2, &["sql", "SELECT color FROM counts"]).0);
        deploy(&mut cluster, node, "ALTER TABLE counts ADD color", "");
        until_passes(&cluster, node);
    }
    cluster.succeed(1, &["sql", "SELECT color FROM counts"]);
}

#[tokio::test]
async fn slow_corrected_version_takes_over_while_clients_send_commands_that_fail() {
    if !is_installed("python3") {
        return;
    }
    let mut cluster = Cluster::with(&[SMALL]).that_may_crash();
    install(&cluster, 1, "", FAILS);
    let program = format!("program = ['python3', '{}']", cluster.path("app1/counts.py"));
    cluster.member(1).set(&program).launch(&[]);
    wait_until("the cluster has a version", || cluster.ask(1, &["log"]).1.contains("version"));
    // Its trial takes longer than the time between two failures.
    deploy(&mut cluster, 1, "", "import time; time.sleep(3)\n");
    wait_until("a command works", || cluster.ask(1, &["submit", r#"add {"name": "tea"}"#]).0);
}

/// Starts nodes, each with its own files.
async fn counts(nodes: usize) -> Cluster {
    let mut cluster = Cluster::with(&[SMALL]).that_may_crash();
    for node in 1..=nodes {
        install(&cluster, node, "", "");
        let program =
            format!("program = ['python3', '{}']", cluster.path(&format!("app{node}/counts.py")));
        cluster.member(node).set(&program).launch(&[]);
    }
    cluster.all_vote().await;
    cluster
}

/// Found by an operator, whose last check said "healthy" while the old version ran.
#[tokio::test]
async fn deployment_that_leaves_out_a_node_names_it_in_the_check_and_in_the_metrics() {
    if !is_installed("python3") {
        return;
    }
    let mut cluster = counts(3).await;
    let check =
        |cluster: &Cluster, node| cluster.succeed(node, &["health", "--rollout", "--wait", "1m"]);
    let metrics = |cluster: &Cluster| ask(cluster, 1, "GET /metrics", &[], "").body;
    let waits = "outrigger_program_waits_for{name=\"node3\"} 1";
    wait_until("the cluster has a version", || check(&cluster, 1) == "healthy");
    for node in [1, 2] {
        deploy(&mut cluster, node, "", "# Another version.\n");
        assert!(check(&cluster, node).contains("the deployment is incomplete"));
    }
    wait_until("it names the third alone", || check(&cluster, 2).ends_with("same files: node3"));
    assert!(metrics(&cluster).contains(waits) && !cluster.ask(1, &["status", "--check"]).0);

    deploy(&mut cluster, 3, "", "import no_such_package\n");
    until_held(&cluster, 3, "no_such_package");
    assert!(ask(&cluster, 3, "GET /metrics", &[], "").body.contains("outrigger_program_refused 1"));
    deploy(&mut cluster, 3, "", "# Another version.\n");
    wait_until("the cluster switches", || {
        [1, 3].iter().all(|it| check(&cluster, *it) == "healthy")
    });
    assert!(!metrics(&cluster).contains(waits));
}

/// Runs `upgrade` with this flag on the machine of a node.
fn upgrade(cluster: &Cluster, node: usize, flag: &str) -> (bool, String) {
    run(&["upgrade", flag, "--data", &cluster.directory(node)])
}

#[tokio::test]
async fn slow_failed_check_holds_back_the_switch_with_its_files_on_any_nodes_until_it_is_forced() {
    if !is_installed("python3") {
        return;
    }
    let mut cluster = counts(3).await;
    super::levels::wait_for_level(&cluster, 3);
    cluster.succeed(1, &["submit", r#"add {"name": "tea"}"#]);
    // The file stands for a library in the image, which is no part of the version.
    let library = cluster.path("library");
    let needs_library = format!("import os\nif not os.path.exists('{library}'): {FAILS}");
    let reason = "the new version fails at entry";
    let fails = |cluster: &Cluster, node| {
        let (passes, text) = upgrade(cluster, node, "--check");
        !passes && text.contains(reason)
    };
    deploy(&mut cluster, 3, "", &needs_library);
    wait_until("the check fails", || fails(&cluster, 3));
    fs::write(&library, "").unwrap();

    // The log has the refusal, so the other nodes know it without a check of their own.
    for node in [3, 2, 1] {
        deploy(&mut cluster, node, "", &needs_library);
        until_held(&cluster, node, reason);
        assert!(fails(&cluster, node), "a check that would pass now ends no refusal");
        assert_eq!(cluster.succeed(node, &["query", r#"count {"name": "tea"}"#]), "1");
    }
    assert!(upgrade(&cluster, 1, "--dry-run").1.contains("was refused before"));
    let (_, held) = cluster.ask(3, &["health", "--rollout"]);
    assert!(!held.contains("tea"), "each client may read the reason: {held}");

    let version = &held.split("version ").nth(1).unwrap()[..16];
    let force = format!("--force={version}");
    let directory = cluster.directory(3);
    wait_until("the check passes", || run(&["upgrade", "--check", &force, "--data", &directory]).0);
    wait_until("the cluster switches", || {
        upgrade(&cluster, 1, "--dry-run").1.contains("have the cluster's version")
    });
}

#[tokio::test]
async fn slow_migration_passes_after_the_data_was_repaired() {
    if !is_installed("python3") {
        return;
    }
    let cluster = counts(1).await;
    for name in ["tea", "milk"] {
        cluster.succeed(1, &["submit", &format!(r#"add {{"name": "{name}"}}"#)]);
    }
    cluster.succeed(1, &["snapshot"]);
    install(&cluster, 1, "CREATE UNIQUE INDEX once ON counts (count)", "");
    let (passes, text) = upgrade(&cluster, 1, "--dry-run");
    assert!(!passes && text.contains("UNIQUE constraint failed"), "{text}");
    cluster.succeed(1, &["sql", "--write", "DELETE FROM counts WHERE name = 'milk'"]);
    // The new index refuses one of the old commands.
    succeed(&["upgrade", "--accept-differences", "--data", &cluster.directory(1)]);
}
