//! What is refused, where it is refused, and that old migrations still run as they did.

use std::fs;
use std::sync::Arc;

use proptest::prelude::*;
use protocol::level;
use rusqlite::Batch;
use rusqlite::fallible_iterator::FallibleIterator;
use serde_json::{Value, json};
use tempfile::TempDir;

use super::*;
use crate::machine::{Entry, Event};
use crate::tables::sql::tokens;
use crate::tables::work::{Broken, End, Reply, Rules, Run};
use crate::tables::{DIRECTORY, Fault, Tables};

/// In the year 2001.
const ENTRY_MS: u64 = 1_000_000_000_000;
const OLD_LEVEL: level::Level = 4;
pub(super) const FIRST: &str =
    "CREATE TABLE t (id INTEGER PRIMARY KEY, v); INSERT INTO t VALUES (1, 'one');";
pub(super) const GOOSE: &str = "-- +goose Up\nCREATE TABLE u (a);\n\n-- +goose Down\nDROP TABLE u;";
/// No tool has this comment, so it may mean something else.
const LOOSE: &str = "CREATE TABLE u (a);\n\n-- Down\nDROP TABLE u;";
const JOIN: &str = "SELECT * FROM t a, t b, t c, t d, t e, t f";

struct NoProgram;

impl Rules for NoProgram {
    fn run(&self, _: &Run<'_>, _: Instant, _: &mut Reply<'_>) -> Result<End, Broken> {
        Err(Broken::Hangs)
    }
}

pub(super) struct Node {
    pub(super) tables: Tables,
    directory: TempDir,
}

impl Node {
    pub(super) fn new(checked_migrations: CheckedMigrations, level: level::Level) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("machine").join(DIRECTORY);
        fs::create_dir_all(&path).unwrap();
        let mut tables = Tables::open(&path, 0, LIMIT).unwrap();
        (tables.checked_migrations, tables.level) = (checked_migrations, level);
        Self { tables, directory }
    }

    /// Starts a program, and applies an entry. Returns the error, or "ok".
    pub(super) fn start(&mut self, tables: &Value) -> String {
        let declaration = match Declaration::read(None, tables) {
            Ok(declaration) => declaration,
            Err(error) => return error.to_string(),
        };
        if let Err(error) = self.tables.serve(Arc::new(declaration)) {
            return error.to_string();
        }
        match self.tables.apply(&NoProgram, &[Entry::with_event(&Event::default(), ENTRY_MS)]) {
            Ok(_) => "ok".to_owned(),
            Err(Fault::Migration { reason, .. }) => reason,
            Err(other) => panic!("{other:?}"),
        }
    }

    pub(super) fn migrate(&mut self, all: &[&str]) -> String {
        let listed = (1..).zip(all).map(|(n, sql)| json!({"name": format!("m{n}"), "sql": sql}));
        self.start(&json!({"migrations": listed.collect::<Vec<_>>()}))
    }

    pub(super) fn text(&self, select: &str) -> String {
        self.tables.sql.db.query_one(select, [], |row| row.get(0)).unwrap()
    }
}

pub(super) fn checked() -> Node {
    Node::new(CheckedMigrations::All, level::KNOWN)
}

/// Each with a part of its refusal.
fn flawed() -> Vec<(String, &'static str)> {
    let marks = [
        "-- +goose Down",
        "-- migrate:down transaction:false",
        "-- +migrate Down notransaction",
        "--//@UNDO",
        "-- !Downs",
        "  -- Down Migration",
        "/* DOWN */",
        "-- Down migration (rollback)",
        "---- create above / drop below ----",
    ];
    let sections =
        marks.map(|it| (format!("SELECT 1; -- up\r\n{it}\r\nDROP TABLE t"), "line 2 begins"));
    let copy = "CREATE TABLE u (type text, name text, tbl_name text, rootpage int, sql text);
                INSERT INTO u SELECT * FROM sqlite_schema";
    let [table, view] = ["TABLE", "VIEW"].map(|kind| format!("CREATE {kind} u AS {JOIN}"));
    let others = [
        ("SELECT 1;\n\0DROP TABLE t", "line 2 has a NUL"),
        ("/* later\nCREATE TABLE u (a);", "has no end"),
        ("-- tags\rCREATE TABLE u (a);\r", "carriage return"),
        ("INSERT INTO t VALUES (2, 'a\r\nb')", "CR LF"),
        ("CREATE TABLE \"a\r\nb\" (a)", "CR LF"),
        ("INSERT INTO t VALUES (2, :name)", "would become NULL"),
        ("SELECT 1; analyze sqlite_schema", "ANALYZE"),
        ("CREATE TABLE u AS SELECT rootpage FROM sqlite_master", "rootpage"),
        (copy, "rootpage"),
        ("CREATE TABLE u AS SELECT count(*) FROM sqlite_temp_schema", "temporary schema"),
        (table.as_str(), "u has six or more"),
        (view.as_str(), "u has six or more"),
        ("ALTER TABLE t ADD CHECK (id < unixepoch())", "adds a CHECK"),
        ("ALTER TABLE t ADD CONSTRAINT c CHECK (\"random\" () NOT NULL)", "adds a CHECK"),
        ("ALTER TABLE t ADD CHECK (v > CURRENT_DATE)", "adds a CHECK"),
    ];
    sections.into_iter().chain(others.map(|(sql, reason)| (sql.to_owned(), reason))).collect()
}

#[test]
fn flawed_migration_is_refused_by_name_unless_an_earlier_release_has_run_it() {
    let mut new = Node::new(CheckedMigrations::ByLevel, level::SOUND_TABLES);
    assert_eq!(new.migrate(&[FIRST]), "ok");
    for (sql, reason) in flawed() {
        let is_left_out = foreign::without_down(&sql) != sql;
        let newest = (!is_left_out).then(|| checked().migrate(&[FIRST, &sql]));
        for told in newest.into_iter().chain([new.migrate(&[FIRST, &sql])]) {
            assert!(told.contains("migration m2") && told.contains(reason), "{sql}: {told}");
        }
        let mut old = Node::new(CheckedMigrations::ByLevel, OLD_LEVEL);
        assert_eq!(old.migrate(&[FIRST, &sql]), "ok", "{sql}");
        old.tables.level = level::SOUND_TABLES;
        assert_eq!(old.migrate(&[FIRST, &sql, "CREATE TABLE good (a)"]), "ok", "{sql}");
    }
}

#[test]
fn old_migration_runs_as_it_did_and_causes_a_warning() {
    let mut node = Node::new(CheckedMigrations::ByLevel, OLD_LEVEL);
    let cut = "UPDATE t SET v = 'a\r\nb'\0; DELETE FROM t";
    assert_eq!(node.migrate(&[FIRST, GOOSE, cut, "ANALYZE sqlite_schema"]), "ok");
    assert_eq!(
        node.text("SELECT v || (SELECT count(*) FROM sqlite_schema WHERE name = 'u') FROM t"),
        "a\nb0"
    );
    let warnings = warnings(&node.tables.declaration);
    assert!(warnings.len() == 2 && warnings[0].contains("m3 would be refused"), "{warnings:?}");

    node.tables.level = level::SOUND_TABLES;
    let mut then = |sql| node.migrate(&[FIRST, GOOSE, cut, "ANALYZE sqlite_schema", sql]);
    assert!(then("INSERT INTO sqlite_stat1 VALUES ('t', NULL, '9')").contains("statistics"));
    assert_eq!(then("DELETE FROM sqlite_stat1; DROP TABLE t"), "ok");
}

#[test]
fn trial_checks_only_what_its_cluster_has_not_run() {
    let mut node = Node::new(CheckedMigrations::ByLevel, OLD_LEVEL);
    node.migrate(&[FIRST, LOOSE]);
    for level in [OLD_LEVEL, level::SOUND_TABLES] {
        let trial = || Node::new(CheckedMigrations::beside(node.directory.path()), level);
        assert_eq!(trial().migrate(&[FIRST, LOOSE, "CREATE TABLE good (a)"]), "ok");
        assert!(trial().migrate(&[FIRST, LOOSE, LOOSE]).contains("m3 is refused"));
    }
}

#[test]
fn what_only_resembles_a_flaw_runs() {
    for sql in [
        "-- +goose Up\nCREATE TABLE u (a);\n-- +goose Down\n-- Nothing to undo.",
        "CREATE TABLE u (\n-- up\nup,\n-- down\ndown);\nSELECT 1; -- down\nSELECT 2",
        "-- Scale down\n--rollback DROP TABLE u;\nINSERT INTO t VALUES (2, '\n-- +goose Down\n/*'); SELECT 1",
        "\u{feff}-- Windows\r\nCREATE TABLE u (\r\na DEFAULT ('a' || char(13, 10)));\r\n",
        "CREATE TABLE u (date, rootpage, \"port:8080\", \"a:4\"); ALTER TABLE u ADD CHECK (date > rootpage)",
        "ALTER TABLE t ADD w CHECK (date() < '2002' OR date() > '2020'); ALTER TABLE t RENAME TO u; DROP TABLE u",
        "CREATE TABLE u AS SELECT * FROM t a, t b, t c, t d, t e; CREATE VIEW early AS SELECT * FROM late; CREATE TABLE late (a)",
        "CREATE TABLE u AS SELECT name, sql FROM sqlite_schema WHERE name = 't'; CREATE INDEX i ON u (name); DROP INDEX i",
    ] {
        assert_eq!(checked().migrate(&[FIRST, sql]), "ok", "{sql}");
    }
}

#[test]
fn name_of_a_down_file_is_a_flaw() {
    for name in ["2_a.down.sql", "2.undo.a.sql", "2_a.Rollback.sql", "002-down.sql", "U2.1__a"] {
        assert_eq!(flaws::find(name, ""), Some(flaws::Flaw::DownFile), "{name}");
    }
    for name in ["2_a.up.sql", "2_scale_down.sql", "2_undo_log.sql", "Users__all"] {
        assert_eq!(flaws::find(name, ""), None, "{name}");
    }
}

#[test]
fn what_only_looks_like_a_migration_is_refused_in_a_new_cluster() {
    let with = |files: &[&str]| {
        let directory = tempfile::tempdir().unwrap();
        for file in files.iter().map(|name| directory.path().join(name)) {
            fs::create_dir_all(file.parent().unwrap()).unwrap();
            fs::write(file, "SELECT 1").unwrap();
        }
        (json!({"directory": directory.path()}), directory)
    };
    for stray in [
        "2_a/migration.sql",
        "2_a/index.ts",
        "2.sql.txt",
        "2_a.go",
        "1_b.py",
        "V2__a.java",
        "tags.sql.j2",
        "2026/3_a.sql",
        "sqlite/up/2_a.sql",
    ] {
        let (tables, _directory) = with(&["1.sql", stray]);
        let reason = format!("{} looks like a migration", stray.split('/').next().unwrap());
        for checked_migrations in [CheckedMigrations::All, CheckedMigrations::ByLevel] {
            let told = Node::new(checked_migrations, level::SOUND_TABLES).start(&tables);
            assert!(told.contains(&reason), "{told}");
        }
        assert_eq!(Node::new(CheckedMigrations::ByLevel, OLD_LEVEL).start(&tables), "ok");
    }
    assert!(checked().start(&with(&["1_a/next.sql"]).0).contains("1_a looks like a migration"));
    let harmless = "1.sql README.md .gitkeep .2.sql.swp 1.sql.orig 2.sql~ 1_notes.md atlas.sum \
                    __init__.py meta/0_snapshot.json tests/fixture.sql";
    assert_eq!(checked().start(&with(&harmless.split(' ').collect::<Vec<_>>()).0), "ok");
}

#[test]
fn only_its_entry_decides_about_a_first_migration_that_reads_the_clock() {
    let since = |year| {
        format!(
            "CREATE TABLE t (at CHECK (at LIKE '{year}-%')); INSERT INTO t VALUES (date('now'))"
        )
    };
    for checked_migrations in [CheckedMigrations::All, CheckedMigrations::ByLevel] {
        assert_eq!(Node::new(checked_migrations, level::KNOWN).migrate(&[&since(2001)]), "ok");
    }
    assert!(checked().migrate(&[&since(1970)]).contains("CHECK constraint failed"));
    let mut node = checked();
    let misspelt = json!({"migrations": [{"name": "m", "sql": "SELECT date(); SELEC 1"}]});
    assert!(node.tables.serve(Arc::new(Declaration::read(None, &misspelt).unwrap())).is_err());
}

#[test]
fn dump_that_is_larger_than_a_row_loads_and_cannot_be_edited() {
    let row = format!("INSERT INTO t (v) VALUES ('{}');\n", "x".repeat(MAX_VALUE_BYTES / 4));
    let (mut node, dump) = (checked(), row.repeat(5));
    for _start in 0..2 {
        assert_eq!(node.migrate(&[FIRST, &dump]), "ok");
    }
    assert_eq!(node.text("SELECT '' || count(*) FROM t"), "6");
    assert!(node.migrate(&[FIRST, &dump.replacen('x', "y", 1)]).contains("m2 was edited"));
    let told = node.migrate(&[FIRST, &dump, "INSERT INTO t (v) VALUES (zeroblob(9e6))"]);
    assert!(told.contains("m3 fails") && told.contains("at most 8 MiB"), "{told}");
}

fn any_statement() -> impl Strategy<Value = &'static str> {
    prop::sample::select(vec![
        "SELECT ';', \"v\" AS \"a;\"\"b\", 1 AS [;], 2 AS `;`, x'3b' FROM t",
        "SELECT 'it''s; -- ä', 1 - -1, 4 /2, $a(;'), :b",
        "SELECT 1 /*/ ; ' */ + 1 -- ; '\n",
        "CREATE TRIGGER g AFTER INSERT ON t BEGIN SELECT CASE WHEN 1 THEN 2 END; SELECT 1; /**/ end",
        "create temp trigger h after insert on t begin select ';END;'; end",
        "DROP TRIGGER IF EXISTS g",
        "\u{feff} -- nothing\n",
        "",
    ])
}

proptest! {
    /// So the time for a dump is linear: SQLite never gets the rest of its text.
    #[test]
    fn each_piece_is_one_statement_of_sqlite(all in prop::collection::vec(any_statement(), 0..8)) {
        let (db, sql) = (Connection::open_in_memory().unwrap(), all.join(";"));
        db.execute_batch(FIRST).unwrap();
        let count = |sql: &str| Batch::new(&db, sql).count().unwrap();
        let pieces: Vec<_> = tokens::statements(&sql).map(count).collect();
        prop_assert_eq!(pieces, vec![1; count(&sql)]);
    }

    #[test]
    fn no_text_causes_a_panic(sql in "[-/*'\"`\\[\\];$(): \r\n\0aä]{0,24}") {
        tokens::statements(&sql).for_each(drop);
        flaws::find(&sql, &sql);
    }
}

/// Otherwise the tests of a released program would fail for a migration that it may not edit.
#[test]
fn later_migration_can_say_that_a_flawed_one_has_run() {
    let told = checked().migrate(&[FIRST, LOOSE]);
    assert!(told.contains("`-- outrigger: has run m2`"), "{told}");
    let vouching = "\u{feff}-- outrigger: has run m2\r\n";
    assert_eq!(checked().migrate(&[FIRST, LOOSE, vouching]), "ok");
    assert!(checked().migrate(&[FIRST, LOOSE, vouching, LOOSE]).contains("m4 is refused"));
    let trial =
        Node::new(CheckedMigrations::After(1), level::KNOWN).migrate(&[FIRST, LOOSE, vouching]);
    assert!(trial.contains("m2 is refused"), "its cluster has run only one: {trial}");
    let itself = format!("{LOOSE}\n{vouching}");
    assert!(checked().migrate(&[FIRST, &itself.replace('\u{feff}', "")]).contains("m2 is refused"));
}

#[test]
fn comment_within_a_trigger_begins_no_down_section() {
    let trigger = "CREATE TRIGGER votes AFTER DELETE ON t BEGIN
        UPDATE t SET v = v + 1;
        -- down
        UPDATE t SET v = v - 1;
    END;";
    assert_eq!(checked().migrate(&[FIRST, trigger]), "ok");
    let told = checked().migrate(&[FIRST, &format!("{trigger}\n-- down\nDROP TRIGGER votes")]);
    assert!(told.contains("line 6 begins a down section"), "{told}");
}

/// An earlier release could neither apply it, nor read its summary.
#[test]
fn migration_above_8_mib_fails_in_an_old_entry() {
    let long = format!("{FIRST} -- {}", "x".repeat(MAX_VALUE_BYTES));
    let told = Node::new(CheckedMigrations::ByLevel, OLD_LEVEL).migrate(&[&long]);
    assert!(told.contains("has more than 8 MiB"), "{told}");
}

/// Found by use: `dev` reported a start, and the cluster then took no write.
#[test]
fn default_time_hides_no_duplicate_row_of_the_first_migration_at_the_start() {
    let sql = "CREATE TABLE t (id INTEGER PRIMARY KEY, at DEFAULT CURRENT_TIMESTAMP);
               INSERT INTO t (id) VALUES (1), (1)";
    let tables = json!({"migrations": [{"name": "m1", "sql": sql}]});
    for checked_migrations in [CheckedMigrations::All, CheckedMigrations::ByLevel] {
        let declaration = Arc::new(Declaration::read(None, &tables).unwrap());
        let told =
            Node::new(checked_migrations, level::KNOWN).tables.serve(declaration).unwrap_err();
        assert!(told.to_string().contains("UNIQUE"), "{told}");
    }
}

#[test]
fn trap_in_a_new_migration_is_refused() {
    let serial = "CREATE TABLE m (id SERIAL PRIMARY KEY)";
    let names = "CREATE TABLE m (serial TEXT, CONSTRAINT money CHECK (NOT serial IS NULL));
                 CREATE VIEW v AS WITH d AS (SELECT 1 AS date) SELECT * FROM d";
    let vouched = "-- outrigger: has run m1";
    for (texts, expected) in [
        (&[serial][..], "the type SERIAL of the column id numbers no rows"),
        (&[serial, vouched], "ok"),
        (&[names], "ok"),
    ] {
        let outcome = checked().migrate(texts);
        assert!(
            outcome == expected || expected != "ok" && outcome.contains(expected),
            "{texts:?}: {outcome}"
        );
    }
}

#[test]
fn trap_that_an_earlier_release_has_run_stays_and_is_repeated() {
    let serial = "CREATE TABLE m (id SERIAL PRIMARY KEY)";
    let mut node = Node::new(CheckedMigrations::ByLevel, level::SOUND_TABLES);
    assert_eq!(node.migrate(&[serial]), "ok");
    node.tables.level = level::KNOWN;
    assert_eq!(node.migrate(&[serial, FIRST]), "ok");

    let floats = "CREATE TABLE m (balance TEXT COLLATE decimal); INSERT INTO m VALUES ('0.25'); UPDATE m SET balance = balance * 2";
    let copy = Node::new(CheckedMigrations::ByLevel, level::KNOWN);
    repeat(
        &copy.tables.sql,
        &[Migration { name: "m1".to_owned(), sql: floats.to_owned(), exact: None }],
    )
    .unwrap();
    assert_eq!(copy.text("SELECT balance FROM m"), "0.5");
}
