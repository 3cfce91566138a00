//! Migrations run in their order, keep the data, and change nothing if they fail.

use super::*;

#[test]
fn migration_rebuilds_a_table_and_keeps_its_children() {
    let mut node = Node::new();
    node.run(json!(["INSERT INTO t VALUES (1, 1)", "INSERT INTO child VALUES (1)"]));
    let rebuild = "CREATE TABLE new (id INTEGER PRIMARY KEY AUTOINCREMENT, v); INSERT INTO new SELECT id, date() FROM t;
                   DROP TABLE t; ALTER TABLE new RENAME TO t; ALTER TABLE t ADD w DEFAULT 1 CHECK (w > 0);
                   ALTER TABLE t RENAME w TO x; ALTER TABLE t DROP x; CREATE INDEX i ON t (v); DROP INDEX i;";
    let saved_on_windows = format!("\u{feff}{}\r\n", SCHEMA.replace('\n', "\r\n"));
    node.tables.serve(declaration(&[&saved_on_windows, rebuild])).unwrap();
    assert!(node.tables.agenda().wake_at_ms == Some(0) && node.values().contains("not ended yet"));
    assert_eq!(node.run(json!(["SELECT v, parent FROM t, child"])), r#"[["2026-01-01",1]]"#);
    // The way back. Foreign keys are on again.
    node.tables.serve(declaration(&[SCHEMA])).unwrap();
    assert_eq!(node.run(json!(["DELETE FROM t", "SELECT * FROM child"])), "[]");
    let edited = node.tables.serve(declaration(&[SCHEMA, "SELECT 1"])).unwrap_err();
    assert!(edited.to_string().contains("m2 was edited"), "{edited}");
}

#[test]
fn migration_that_fails_on_the_data_changes_nothing_and_its_version_takes_no_snapshot() {
    let mut node = Node::new();
    // Where a command runs once, the log brings the migrations after the snapshot.
    node.tables.level = level::SOUND_TABLES;
    node.run(json!(["INSERT INTO t VALUES (1, 1), (2, 2)", "INSERT INTO child VALUES (1)"]));
    let (before, snapshot) = (node.checksum(), bytes(node.tables.storage.snapshot()));
    for (bad, error) in [
        ("CREATE UNIQUE INDEX i ON t (v > 0)", "UNIQUE"),
        ("ALTER TABLE t ADD w CHECK (v = 1)", "CHECK"),
        ("SELECT ';'; -- a; b\n;; SELECT ?; UPDATE t SET v = 1; SELECT 1", "t.v (line 2)"),
        ("SELECT 1; SELEC 2", "syntax error (line 1)"),
        ("DELETE FROM t", "a row of child refers"),
        ("CREATE INDEX i ON t (date(v))", "non-deterministic"),
        ("BEGIN", "are not allowed"),
        ("ALTER TABLE t ADD w AS (json(v || '{'))", "malformed JSON"),
        ("CREATE TRIGGER temp.x AFTER INSERT ON t BEGIN SELECT 1; END", "are not allowed"),
        ("ALTER TABLE t RENAME TO outrigger_t", "belongs to the node"),
        ("DROP TABLE outrigger_work", "belong to the node"),
    ] {
        node.tables.serve(declaration(&[SCHEMA, "CREATE TABLE fine (a)", bad])).unwrap();
        let Err(Fault::Migration { reason, .. }) = node.event(&Event::default()) else {
            panic!("{bad}")
        };
        assert!(reason.contains("m3") && reason.contains(error), "{bad}: {reason}");
        assert!(
            matches!(node.restore(&snapshot), Err(RestoreFailure::Machine(it)) if it.to_string().contains(error))
        );
        assert_eq!(node.checksum(), before);
    }
}

/// Found by review. A switch can give that entry to another version, and a slower node never runs this one.
#[test]
fn migration_is_undone_with_the_batch_of_its_entry() {
    let old = || Node::at_old_level(level::SOUND_TABLES);
    let (mut node, mut slower) = (old(), old());
    node.run(json!([]));
    slower.run(json!([]));
    node.tables.serve(declaration(&[SCHEMA, "CREATE TABLE wrong (a)"])).unwrap();
    node.batch(&[call(json!(["raise"]))]).unwrap_err();
    for node in [&mut node, &mut slower] {
        node.tables.serve(declaration(&[SCHEMA, "CREATE TABLE fine (a)"])).unwrap();
        let orphan = call(json!(["INSERT INTO child VALUES (7)"]));
        let rolls_back = call(json!(["INSERT OR ROLLBACK INTO t VALUES (1, 1), (2, 1)"]));
        let results =
            node.batch(&[orphan, rolls_back, call(json!(["SELECT * FROM fine"]))]).unwrap();
        assert!(results[0].contains("FOREIGN KEY") && results[2] == "[]", "{results:?}");
    }
    assert_eq!(node.checksum(), slower.checksum());
}

#[test]
fn files_of_migrations_run_by_their_numbers() {
    let directory = tempfile::tempdir().unwrap();
    let read = |files: &[(&str, &[u8])]| {
        for (name, bytes) in files {
            std::fs::write(directory.path().join(name), bytes).unwrap();
        }
        let declaration = Declaration::read(None, &json!({"directory": directory.path()}));
        let names = |it: Declaration| {
            it.migrations.into_iter().map(|it| it.name).collect::<Vec<_>>().join(" ")
        };
        declaration.map_or_else(|error| error.to_string(), names)
    };
    assert!(read(&[("README.md", b""), (".#1.sql", b"")]).contains("has no migration"));
    assert_eq!(read(&[("10_b.SQL", b""), ("9_a.sql", b"")]), "9_a.sql 10_b.SQL");
    assert!(read(&[("11.sql", b"\xff\xfe")]).contains("not UTF-8"));
    assert!(read(&[("11.sql", b""), ("011.sql", b"")]).contains("no other one has"));
}

/// Found from outside: it was a success without tables.
#[test]
fn state_before_the_first_migration_has_no_export() {
    let mut node = Node::new();
    let [body, to] = ["body", "export"].map(|it| node.directory.path().join(it));
    for has_migrated in [false, true] {
        std::fs::write(&body, bytes(node.tables.storage.snapshot())).unwrap();
        std::fs::write(&to, "").unwrap();
        let exported = export(&body, &to);
        assert_eq!(matches!(exported, Err(ExportError::NotMigrated)), !has_migrated);
        assert_eq!(exported.is_ok(), has_migrated);
        node.run(json!([]));
    }
}
