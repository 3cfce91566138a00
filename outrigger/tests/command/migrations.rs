//! Migrations that would not run as their author means them, in real processes.

use std::fs;

use crate::harness::cluster::Cluster;
use crate::harness::command::is_installed;
use crate::harness::wait::wait_until;

const EXAMPLE: &str = include_str!("../../../examples/python/tables_without_library.py");
const IN_DIRECTORY: &str = r#"
import os
TABLES["directory"] = os.path.join(os.path.dirname(os.path.abspath(__file__)), "migrations")
while line :="#;
const FIRST: &str = "CREATE TABLE counts (name TEXT PRIMARY KEY, count);";
const DOWN: &str = "\n-- Down\nDROP TABLE counts;";

fn write(cluster: &Cluster, name: &str, text: &str) {
    let file = cluster.root().join("app").join(name);
    fs::create_dir_all(file.parent().unwrap()).unwrap();
    fs::write(file, text).unwrap();
}

#[test]
fn new_cluster_and_upgrade_refuse_what_is_new_and_an_old_stray_causes_a_warning() {
    let Some(cluster) = is_installed("python3").then(Cluster::new) else { return };
    write(&cluster, "counts.py", &EXAMPLE.replace("\nwhile line :=", IN_DIRECTORY));
    write(&cluster, "migrations/1.sql", &[FIRST, DOWN].concat());
    let flags = ["--nodes", "1", "--", "python3", &cluster.path("app/counts.py")];
    cluster.fails_to_start(&flags, "1.sql is refused: its line 2 begins a down section");
    write(&cluster, "migrations/1.sql", FIRST);
    cluster.start(&flags);
    cluster.client(&["submit", r#"add {"name": "tea"}"#]);

    // As an earlier release has left it.
    cluster.control(&["stop"]);
    fs::remove_file(format!("{}/node1/machine/versions/strays", cluster.data())).unwrap();
    write(&cluster, "migrations/2_old/up.sql", "SELECT 1");
    cluster.start(&flags);
    cluster.until_told(&["logs", "--lines=1000"], "2_old looks like a migration");

    write(&cluster, "migrations/3_new/up.sql", "SELECT 1");
    cluster.refuses(&["upgrade"], "3_new looks like a migration");
    fs::remove_dir_all(cluster.path("app/migrations/3_new")).unwrap();
    write(&cluster, "migrations/3.sql", DOWN);
    for flag in ["--dry-run", "--recompute"] {
        cluster.refuses(&["upgrade", flag], "3.sql is refused");
    }
    // As a shell leaves it until a generator has written.
    write(&cluster, "migrations/3.sql", "\n");
    cluster.refuses(&["upgrade"], "3.sql is empty");
    write(&cluster, "migrations/3.sql", "UPDATE counts SET count = 7");
    cluster.control(&["upgrade"]);
    assert_eq!(cluster.client(&["query", r#"count {"name": "tea"}"#]), "7\n");
}

const SEARCH: &str = "CREATE VIRTUAL TABLE names USING fts5(name);
    CREATE TRIGGER learn AFTER INSERT ON counts BEGIN INSERT INTO names VALUES (new.name); END;";

#[test]
fn folder_of_prisma_belongs_to_its_version_and_compare_finds_a_changed_row_of_its_search() {
    let Some(cluster) = is_installed("python3").then(Cluster::new) else { return };
    write(&cluster, "counts.py", &EXAMPLE.replace("\nwhile line :=", IN_DIRECTORY));
    write(&cluster, "migrations/0_init/migration.sql", &format!("BEGIN; {FIRST} COMMIT;"));
    let never = "--raft-flags=--compare-interval-ms=0";
    cluster.start(&[never, "--", "python3", &cluster.path("app/counts.py")]);
    cluster.make_leader(1);

    // A node that restarts runs the copy of its version, which lacks the new folder.
    write(&cluster, "migrations/2027_search/migration.sql", SEARCH);
    cluster.control(&["stop", "3"]);
    cluster.control(&["start", "3"]);
    cluster.make_leader(3);
    cluster.client(&["submit", r#"add {"name": "black tea"}"#]);
    cluster.refuses(&["sql", "SELECT * FROM names"], "no such table");
    cluster.control(&["upgrade"]);
    cluster.client(&["submit", r#"add {"name": "green tea"}"#]);
    cluster.until_told(&["sql", "SELECT name FROM names('tea')"], "green tea");
    cluster.until_told(&["compare"], "All 3 copies are equal");

    // With valid checksums of its pages, as after a write that the disk has lost.
    cluster.control(&["stop", "2"]);
    let file = format!("{}/machine/tables/tables.sqlite", cluster.directory(2));
    let flags = rusqlite::OpenFlags::SQLITE_OPEN_READ_WRITE;
    let db = rusqlite::Connection::open_with_flags_and_vfs(file, flags, checked_pages::vfs());
    assert_eq!(db.unwrap().execute("UPDATE names_content SET c0 = 'green pea'", []), Ok(1));
    cluster.control(&["start", "2"]);
    let stale =
        ["query", "--max-stale-ms=60000", r#"outrigger.sql {"sql": "SELECT * FROM names"}"#];
    wait_until("the node answers from its copy", || cluster.ask(2, &stale).1.contains("green pea"));
    cluster.refuses(&["compare"], "differ");
}

#[test]
fn flaw_is_a_warning_for_the_version_that_runs_and_stops_a_new_one() {
    let Some(cluster) = is_installed("python3").then(Cluster::new) else { return };
    // As if a newer library found it in the same files.
    let library = cluster.path("flaws");
    let flaws = format!("\nTABLES['flaws'] = open({library:?}).read().splitlines()\nwhile line :=");
    let program = EXAMPLE.replace("\nwhile line :=", &flaws);
    let flags = ["--nodes", "1", "--", "python3", &cluster.path("app/counts.py")];
    write(&cluster, "counts.py", &program);
    fs::write(&library, "nothing checks the amount").unwrap();
    cluster.fails_to_start(&flags, "nothing checks the amount");
    fs::write(&library, "").unwrap();
    cluster.start(&flags);
    cluster.client(&["submit", r#"add {"name": "tea"}"#]);

    cluster.control(&["stop"]);
    fs::write(&library, "nothing checks the amount").unwrap();
    cluster.start(&flags);
    cluster.until_told(&["logs", "--lines=1000"], "nothing checks the amount");
    assert_eq!(cluster.client(&["submit", r#"add {"name": "tea"}"#]), "2\n");
    write(&cluster, "counts.py", &format!("{program}# Changed"));
    cluster.refuses(&["upgrade"], "nothing checks the amount");
}
