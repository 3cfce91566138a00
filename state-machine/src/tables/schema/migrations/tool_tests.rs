//! Migrations as other tools write them.

use std::fs;

use protocol::level;
use serde_json::json;

use super::tests::{FIRST, GOOSE, Node, checked};
use super::*;

const MAKE: &str = "CREATE TABLE t (v); INSERT INTO t VALUES ('a');";
const ADD: &str = "UPDATE t SET v = v || 'b';";
const LAST: &str = "UPDATE t SET v = v || 'c';";
const UNDO: &str = "DROP TABLE t;";

type Files<'a> = &'a [(&'a str, &'a str)];

fn start(node: &mut Node, files: Files<'_>) -> String {
    let directory = tempfile::tempdir().unwrap();
    for (name, text) in files {
        let file = directory.path().join(name);
        fs::create_dir_all(file.parent().unwrap()).unwrap();
        fs::write(file, text).unwrap();
    }
    node.start(&json!({"directory": directory.path()}))
}

fn journal(tags: &[&str]) -> String {
    json!({"entries": tags.iter().map(|it| json!({"tag": it})).collect::<Vec<_>>()}).to_string()
}

fn revision(parents: &str, name: &str, sql: &str) -> String {
    format!("-- Running upgrade {parents} -> {name}\n\n{sql}\n\n")
}

#[test]
fn each_layout_runs_in_the_order_of_its_tool_and_never_backwards() {
    let goose = format!(
        "\u{feff}-- +goose Up\r\n-- +goose StatementBegin\r\n{MAKE}\r\n-- +goose StatementEnd\r\n\r\n-- +goose down\r\n{UNDO}"
    );
    let dbmate = format!(
        "-- migrate:up\n{ADD}\n-- migrate:down\n{UNDO}\n-- migrate:up transaction:false\n{LAST}\n-- migrate:down\n{UNDO}"
    );
    let journal = journal(&["0000_z", "0001_y", "0001_x"]);
    let [first, second, third] = [("", "f1", MAKE), ("f1", "9a", ADD), ("f1, 9a", "1c", LAST)]
        .map(|it| revision(it.0, it.1, it.2));
    let all = format!("BEGIN;\n{first}{second}{third}COMMIT;");
    let layouts: [Files<'_>; 8] = [
        &[
            ("9_a.up.sql", MAKE),
            ("9_a.down.sql", UNDO),
            ("10_b.UP.SQL", ADD),
            ("10_b.down.sql", UNDO),
            ("11_c.sql", LAST),
        ],
        &[("1_a.sql", &goose), ("2_b.sql", &dbmate)],
        &[
            ("2024-03-06-170000_a/up.sql", MAKE),
            ("2024-03-06-170000_a/down.sql", UNDO),
            ("20240307_b/up.sql", ADD),
            ("2024-03-13_170000_c/up.sql", LAST),
            (".keep", ""),
        ],
        &[
            ("0_init/migration.sql", MAKE),
            ("2023_b/migration.sql", ADD),
            ("3_c/migration.sql", LAST),
            ("migration_lock.toml", ""),
        ],
        &[
            ("0000_z.sql", MAKE),
            ("0001_y.sql", ADD),
            ("0001_x.sql", LAST),
            ("meta/_journal.json", &journal),
        ],
        &[("V1__a.sql", MAKE), ("V1.9__b.sql", ADD), ("V1_10__c.sql", LAST), ("U1.9__b.sql", UNDO)],
        &[
            ("f1f1f1f1f1f1_a.sql", &first),
            ("9a9a9a9a9a9a_b.sql", &second),
            ("1c1c1c1c1c1c_c.sql", &third),
        ],
        &[("alembic.sql", &all)],
    ];
    for files in layouts {
        let mut node = checked();
        for _start in 0..2 {
            assert_eq!(start(&mut node, files), "ok", "{files:?}");
        }
        assert_eq!(node.text("SELECT v FROM t"), "abc", "{files:?}");
    }
}

#[test]
fn output_of_alembic_can_grow() {
    let (mut node, first) = (checked(), revision("", "f1", MAKE));
    for all in [first.clone(), first + &revision("f1", "9a", ADD)] {
        assert_eq!(
            start(&mut node, &[("alembic.sql", &format!("BEGIN;\n\n{all}COMMIT;\n"))]),
            "ok"
        );
    }
    assert_eq!(node.text("SELECT v FROM t"), "ab");
    // As earlier releases have named it.
    let mut node = checked();
    assert_eq!(start(&mut node, &[("001init.sql", &revision("", "f1", MAKE))]), "ok");
    assert_eq!(node.text("SELECT name FROM outrigger_migrations"), "001init.sql");
}

#[test]
fn directory_without_one_order_is_refused_and_nothing_runs() {
    let (journal, orphan) = (journal(&["0_a", "1_b", "2_c"]), revision("f1", "9a", MAKE));
    let cases: [(Files<'_>, &str); 13] = [
        (&[("1_a.sql", MAKE), ("V2__b.sql", ADD)], "layouts of two tools"),
        (&[("1_a/up.sql", MAKE), ("2_b/migration.sql", ADD)], "layouts of two tools"),
        (&[("1_a.sql", MAKE), ("2_b/up.sql", ADD)], "another layout"),
        (&[("1_a/up.sql", MAKE), ("2_b/down.sql", UNDO)], "2_b looks like a migration"),
        (&[("1_a.up.sql", MAKE), ("2_b.down.sql", UNDO)], "undoes a migration"),
        (&[("1_a.sql", MAKE), ("2_b.go", "")], "Code of the application"),
        (&[("V1__a.sql", MAKE), ("V1.0__b.sql", ADD)], "same version"),
        (&[("V1__a.sql", MAKE), ("R__views.sql", ADD)], "repeatable"),
        (&[("V1__a.sql", "CREATE TABLE t (v DEFAULT '${owner}')")], "placeholder"),
        (&[("1_a.sql", "CREATE TABLE t (v DEFAULT ${owner})")], "placeholder"),
        (
            &[("0_a.sql", MAKE), ("2_c.sql", LAST), ("meta/_journal.json", &journal)],
            "1_b.sql is missing",
        ),
        (
            &[("0_a.sql", MAKE), ("0_b.sql", ADD), ("meta/_journal.json", &journal)],
            "0_b.sql is not in",
        ),
        (&[("next.sql", &orphan)], "f1 is missing, but 9a needs it"),
    ];
    for (files, error) in cases {
        let mut node = checked();
        let told = start(&mut node, files);
        assert!(told.contains(error), "{files:?}: {told}");
        assert_eq!(node.text("SELECT '' || count(*) FROM sqlite_schema WHERE name = 't'"), "0");
    }
}

#[test]
fn gap_is_a_warning_and_nothing_can_fill_it_later() {
    let (mut node, files) =
        (checked(), [("1.sql", MAKE), ("2.sql", ADD), ("4.sql", LAST), ("3.sql", ADD)]);
    assert_eq!(start(&mut node, &files[..3]), "ok");
    assert!(node.tables.declaration.warnings[0].contains("between the migrations 2.sql and 4.sql"));
    assert!(
        start(&mut node, &files)
            .contains("3.sql has the place of 4.sql, which has run. A new one must be the last")
    );
    assert!(
        start(&mut node, &[files[0], files[2]]).contains("2.sql, which has run, and is missing")
    );
    assert_eq!(node.text("SELECT v FROM t"), "abc");
}

#[test]
fn wrapping_temporary_tables_and_quoted_texts_run_as_in_sqlite() {
    let rebuild = r#"PRAGMA defer_foreign_keys=ON; PRAGMA main.foreign_keys = OFF; pragma journal_mode = 'wal'; BEGIN TRANSACTION;
        CREATE TEMPORARY TABLE old AS SELECT * FROM t; CREATE INDEX temp.i ON old (v); CREATE TEMP VIEW w AS SELECT * FROM old;
        CREATE TABLE new (id INTEGER PRIMARY KEY, v CHECK (v <> "bad"));
        CREATE TEMP TRIGGER g AFTER INSERT ON new BEGIN UPDATE new SET v = v || '!'; END;
        INSERT INTO new SELECT * FROM w; INSERT INTO "new" VALUES (8, "x"); DELETE FROM new WHERE v IN ("x!", "y");
        INSERT INTO new VALUES (9, ifnull((SELECT v FROM t WHERE v = "a" OR v IN ("b", "c")), "d")); DELETE FROM new WHERE v = "d!";
        INSERT INTO new SELECT "id", "missing" FROM t WHERE 0; DROP TABLE t;
        PRAGMA legacy_alter_table = ON; ALTER TABLE new RENAME TO t;
        SAVEPOINT a; DELETE FROM t; ROLLBACK TO a; RELEASE a;
        PRAGMA foreign_key_check; PRAGMA foreign_keys(ON); END;"#;
    let mut node = checked();
    let later = "CREATE TEMP TABLE old (a); INSERT INTO t VALUES (2, 'two')";
    assert_eq!(node.migrate(&[FIRST, rebuild, later]), "ok");
    assert_eq!(
        node.text("SELECT group_concat(v) || (SELECT count(*) FROM sqlite_temp_schema) FROM t"),
        "one!!!,two0"
    );
    assert_eq!(node.text("SELECT foreign_keys || legacy_alter_table FROM pragma_foreign_keys, pragma_legacy_alter_table"), "10");
    assert!(node.tables.sql.db.prepare(r#"SELECT "typo" FROM t"#).is_err());
}

#[test]
fn what_is_no_wrapping_is_refused() {
    for (sql, error) in [
        ("ROLLBACK", "not allowed"),
        ("PRAGMA foreign_keys = OFF\nDROP TABLE t;", "(line 2)"),
        ("PRAGMA user_version = 3", "Keep a version in a table"),
        ("PRAGMA writable_schema = ON", "CREATE VIRTUAL TABLE"),
        ("SAVEPOINT a", "never released"),
        ("CREATE TEMP TABLE outrigger_keys (a)", "belong to the node"),
        (
            "CREATE TEMP TRIGGER g AFTER INSERT ON outrigger_keys BEGIN SELECT 1; END",
            "belong to the node",
        ),
        ("CREATE VIRTUAL TABLE s USING fts4(a)", "Write fts5"),
        (
            "CREATE VIRTUAL TABLE s USING fts5(a); CREATE TABLE u AS SELECT * FROM s_data",
            "differs between copies",
        ),
        ("CREATE TABLE u AS SELECT * FROM pragma_page_count", "differs between copies"),
        ("UPDATE t SET v = slug(v)", "code of an application"),
        ("CREATE TABLE u (at DEFAULT now())", "CURRENT_TIMESTAMP"),
        (
            r#"CREATE TABLE u (id, tag); INSERT INTO u ("id", "tag") SELECT "id", "tag" FROM t"#,
            "no column \"tag\"",
        ),
        (r#"DELETE FROM t WHERE "deleted" NOT NULL"#, "no column \"deleted\""),
        (r#"UPDATE "t" SET v = "w""#, "no column \"w\""),
        (r#"INSERT INTO t SELECT '5', "w" FROM t"#, "no column \"w\""),
        (r#"INSERT INTO t (v) VALUES ((SELECT max("w") FROM t))"#, "no column \"w\""),
        (r#"CREATE UNIQUE INDEX i ON t ("w")"#, "no such column"),
        (r#"CREATE TABLE u AS SELECT "w" FROM t"#, "no such column"),
        ("CREATE TEMP TABLE s (id INTEGER PRIMARY KEY AUTOINCREMENT)", "AUTOINCREMENT"),
        (
            "CREATE VIRTUAL TABLE s USING fts5(a); ALTER TABLE s RENAME TO r; CREATE TABLE u AS SELECT * FROM r_data",
            "differs between",
        ),
        ("CREATE\u{a0}TABLE u (a)", "non-breaking"),
    ] {
        let told = checked().migrate(&[FIRST, sql]);
        assert!(told.contains("m2") && told.contains(error), "{sql}: {told}");
    }
}

#[test]
fn down_section_runs_only_where_an_earlier_release_has_run_it() {
    let has_table = "SELECT '' || count(*) FROM sqlite_schema WHERE name = 'u'";
    for (more, expected) in [("", "1"), ("-- outrigger: has run m2", "0")] {
        let mut node = checked();
        assert_eq!(node.migrate(&[FIRST, GOOSE, more]), "ok");
        assert_eq!(node.text(has_table), expected);
    }
    // A new node does not know yet at which level its cluster has run them.
    let again = json!({"migrations": [{"name": "1", "sql": GOOSE}, {"name": "2", "sql": "CREATE TABLE u (b)"}]});
    let again = std::sync::Arc::new(Declaration::read(None, &again).unwrap());
    Node::new(CheckedMigrations::ByLevel, level::KNOWN).tables.serve(again).unwrap();
}

#[test]
fn habit_that_sqlite_takes_in_silence_is_refused_and_is_a_warning_once_it_has_run() {
    for (sql, advice) in [
        ("CREATE TABLE u (id SERIAL PRIMARY KEY)", "INTEGER PRIMARY KEY"),
        ("CREATE TABLE u (a, \"price\" MONEY)", "column price keeps numbers as floats"),
        ("ALTER TABLE t ADD COLUMN key_id uuid", "Write TEXT"),
        ("CREATE TABLE u (tags TEXT[])", "JSON"),
        ("CREATE TABLE u (at DEFAULT now)", "CURRENT_TIMESTAMP"),
        ("UPDATE t SET v = CAST(v AS DATE)", "date(x)"),
        (
            "CREATE TABLE u (uuid TEXT, money TEXT COLLATE decimal, serial, PRIMARY KEY (uuid, serial)); ALTER TABLE t ADD COLUMN uuid TEXT",
            "",
        ),
    ] {
        let mut node = checked();
        let outcome = node.migrate(&[FIRST, sql]);
        assert!(
            outcome.contains(advice) && (outcome == "ok") == advice.is_empty(),
            "{sql}: {outcome}"
        );

        assert_eq!(node.migrate(&[FIRST, sql, "-- outrigger: has run m2"]), "ok");
        let told = warnings(&node.tables.declaration).concat();
        assert!(told.contains(advice) && told.is_empty() == advice.is_empty(), "{sql}: {told}");
    }
}

#[test]
fn flaw_that_a_library_names_stops_only_a_new_program() {
    let flawed = json!({"flaws": ["nothing checks the amount"]});
    assert!(checked().start(&flawed).contains("nothing checks the amount"));
    assert_eq!(Node::new(CheckedMigrations::ByLevel, level::KNOWN).start(&flawed), "ok");
}
