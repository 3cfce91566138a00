//! The tables as a plain file of SQLite, and the commands that look at them.

use std::fs;
use std::path::Path;

use rusqlite::Connection;

use crate::harness::cluster::Cluster;
use crate::harness::command::{fail, is_installed, outrigger, succeed};
use crate::harness::process::Process;
use crate::harness::wait::wait_until;

const EXAMPLE: &str = include_str!("../../../examples/python/tables_without_library.py");
const MORE: &str = r#"
TABLES["migrations"].append({"name": "search", "sql": """CREATE VIRTUAL TABLE names USING fts5(name);
    CREATE TABLE prices (price TEXT COLLATE decimal UNIQUE); INSERT INTO prices VALUES ('100'), ('9.99');
    INSERT INTO counts VALUES ('zzseed', 1); DELETE FROM counts;
    CREATE VIRTUAL TABLE words USING fts5(a, b UNINDEXED, content = '', contentless_unindexed = 1);
    CREATE TRIGGER learn AFTER INSERT ON counts BEGIN INSERT INTO names (rowid, name) VALUES (new.rowid, new.name); END;
    CREATE TRIGGER forget AFTER DELETE ON counts BEGIN DELETE FROM names WHERE rowid = old.rowid; END"""})
while line :="#;
const NAMES: &str = "SELECT group_concat(rowid || ' ' || name) FROM counts";

fn start() -> Option<Cluster> {
    let cluster = is_installed("python3").then(Cluster::new)?;
    fs::create_dir(cluster.path("app")).unwrap();
    fs::write(cluster.path("app/counts.py"), EXAMPLE.replace("\nwhile line :=", MORE)).unwrap();
    cluster.start(&["--nodes", "1", "--", "python3", &cluster.path("app/counts.py")]);
    cluster.client(&["submit", r#"add {"name": "zzsecret"} {"key": "zzkey"}"#]);
    cluster.client(&["submit", r#"add {"name": "tea"}"#]);
    Some(cluster)
}

fn text(file: &str, select: &str) -> String {
    Connection::open(file).unwrap().query_one(select, [], |row| row.get(0)).unwrap()
}

#[test]
fn export_has_the_rows_of_its_moment_and_nothing_deleted_or_of_the_node() {
    let Some(cluster) = start() else { return };
    let [backup, before, now] =
        ["backup", "before.sqlite", "now ?#%.sqlite"].map(|it| cluster.path(it));
    cluster.control(&["save", &backup]);
    cluster.control(&["sql", "--write", "DELETE FROM counts WHERE name <> 'tea'"]);
    assert!(cluster.control(&["export", &now]).starts_with("Exported the state after entry "));
    succeed(&["export", &before, "--from", &backup]);

    assert_eq!([&before, &now].map(|it| text(it, NAMES)), ["2 tea,1 zzsecret", "2 tea"]);
    assert_eq!(text(&now, "SELECT name FROM names('tea')"), "tea");
    assert_eq!(text(&now, "SELECT group_concat(name) FROM outrigger_migrations"), "counts,search");
    let bytes = fs::read(&now).unwrap();
    for gone in ["zzsecret", "zzkey", "zzseed", "outrigger_keys", "outrigger_position"] {
        assert!(!bytes.windows(gone.len()).any(|it| it == gone.as_bytes()), "{gone}");
    }
    assert_eq!((bytes[18], bytes[20], bytes[63]), (1, 0, 0), "no WAL, reserved bytes or format");

    cluster.refuses(&["export", &now], "it exists");
    let (other, whole) = (cluster.path("other"), fs::read(&backup).unwrap());
    fs::write(&backup, &whole[..whole.len() / 2]).unwrap();
    fail(&["export", &other, "--from", &backup], "cannot read");
    fail(&["export", &other, "--from", &now], "cannot read");
    fail(&["export", &other, "--from", &backup, "--until", "1m"], "is no archive");
    let left = fs::read_dir(cluster.root()).unwrap().map(|it| it.unwrap().file_name());
    assert_eq!(
        left.filter(|it| it.to_string_lossy().contains("outrigger-") || it == "other").count(),
        0
    );
}

/// Found from outside: the export had no tables.
#[test]
fn export_directly_after_the_first_start_has_the_tables() {
    let Some(cluster) = is_installed("python3").then(Cluster::new) else { return };
    fs::create_dir(cluster.path("app")).unwrap();
    fs::write(cluster.path("app/counts.py"), EXAMPLE).unwrap();
    cluster.start(&["--nodes", "1", "--", "python3", &cluster.path("app/counts.py")]);
    let file = cluster.path("first.sqlite");
    cluster.control(&["export", &file]);
    assert_eq!(text(&file, "SELECT count(*) || ' rows' FROM counts"), "0 rows");
}

#[test]
fn store_has_no_export() {
    let cluster = Cluster::started(&["--nodes", "1"]);
    let [file, backup] = ["file", "backup"].map(|it| cluster.path(it));
    cluster.refuses(&["export", &file], "only a program with tables");
    cluster.control(&["save", &backup]);
    fail(&["export", &file, "--from", &backup], "only a program with tables");
}

#[test]
fn log_names_the_entry_that_has_changed_a_table_and_the_archive_exports_the_moment_before() {
    let Some(cluster) = start() else { return };
    let (log, archive) = (cluster.path("archiver.log"), cluster.path("archive"));
    let mut save = outrigger();
    save.args(["save", "--archive", &archive, "--data", &cluster.data()]);
    let output = fs::File::options().create(true).append(true).open(&log).unwrap();
    let _archiver = Process::spawn(save.stdout(output), Path::new(&log));
    wait_until("a backup", || fs::read_to_string(&log).unwrap().contains("Saved and tried"));
    cluster.client(&["submit", r#"add {"name": "cup"}"#]);
    cluster.control(&["sql", "--write", "DELETE FROM prices"]);
    cluster.control(&["sql", "--write", "DELETE FROM counts"]);
    let blamed = cluster
        .until_told(&["log", "--archive", &archive, "--table", "Names"], "DELETE FROM counts");
    assert!(!blamed.contains("prices"), "{blamed}");
    assert_eq!(cluster.control(&["log", "--table", "prices"]).matches("wrote").count(), 1);

    let entry =
        blamed.lines().filter_map(|it| it.split_once(' ')?.0.parse::<u64>().ok()).next_back();
    fs::remove_dir_all(cluster.path("app")).unwrap();
    let [before, end] = ["before", "end"].map(|it| cluster.path(it));
    succeed(&["export", &before, "--from", &archive, "--until", &(entry.unwrap() - 1).to_string()]);
    succeed(&["export", &end, "--from", &archive]);
    let count = "SELECT '' || count(*) FROM counts";
    assert_eq!([&before, &end].map(|it| text(it, count)), ["3", "0"]);
}

#[test]
fn sql_lists_the_tables_and_the_schema_of_the_program() {
    let Some(cluster) = start() else { return };
    assert_eq!(cluster.client(&["sql", ".tables"]), "counts\nnames\nprices\nwords\n");
    let prices = "CREATE TABLE prices (price TEXT COLLATE decimal UNIQUE);\n";
    assert_eq!(cluster.client(&["sql", ".schema pri%"]), prices);
    assert_eq!(cluster.client(&["sql", ".schema"]).matches("CREATE").count(), 6);
    cluster.refuses(&["sql", ".dump"], "Write .tables");
}
