//! A migration reads only the tables in which it can have broken a key, and misses no broken key for that.

use protocol::level::{self, Level};

use super::CheckedMigrations;
use super::tests::Node;

const SCHEMA: &str = "
    CREATE TABLE parent (id INTEGER PRIMARY KEY, code TEXT, nick TEXT UNIQUE, note);
    CREATE UNIQUE INDEX codes ON parent (code);
    CREATE TABLE child (id INTEGER PRIMARY KEY REFERENCES Parent, code REFERENCES parent (code), note);
    CREATE TABLE derived (base, id AS (base + 1) REFERENCES parent);
    CREATE TABLE twin (id INTEGER PRIMARY KEY, code TEXT UNIQUE);
    CREATE TABLE other (a);
    INSERT INTO parent VALUES (1, 'a', 'ann', 0), (2, 'b', 'bob', 0);
    INSERT INTO child VALUES (1, 'b', 0);
    INSERT INTO derived VALUES (0);";
/// At this level, SQLite checks all keys.
const CHECKS_ALL: Level = 11;
const TRIGGER: &str = "CREATE TRIGGER t AFTER INSERT ON other BEGIN DELETE FROM parent; END;";

/// Its tables have a broken key if `is_broken`, which no migration could have left.
fn node_at(level: Level, is_broken: bool) -> Node {
    let mut node = Node::new(CheckedMigrations::All, level);
    assert_eq!(node.migrate(&[SCHEMA]), "ok");
    if is_broken {
        let insert = "PRAGMA foreign_keys = OFF; INSERT INTO child VALUES (9, NULL, 0); PRAGMA foreign_keys = ON";
        node.tables.sql.db.execute_batch(insert).unwrap();
    }
    node
}

/// The judge is the check of all keys.
#[test]
fn each_way_to_break_a_key_is_found() {
    for migration in [
        "INSERT INTO child VALUES (7, NULL, 0)",
        "UPDATE CHILD SET Code = 'z'",
        "UPDATE child SET rowid = 7",
        "UPDATE derived SET base = 7",
        "INSERT INTO child VALUES (1, 'a', 0) ON CONFLICT DO UPDATE SET code = 'z'",
        "DELETE FROM parent",
        "UPDATE parent SET id = id + 7",
        "UPDATE parent SET _rowid_ = id + 7",
        "UPDATE parent SET code = code || 'z'",
        "REPLACE INTO parent VALUES (7, 'z', 'ann', 0)",
        "UPDATE OR REPLACE parent SET nick = 'bob' WHERE id = 1",
        &format!("{TRIGGER} INSERT INTO other VALUES (1)"),
        "DROP TABLE parent",
        "DROP INDEX codes",
        "DROP TABLE parent; CREATE TABLE parent (id INTEGER PRIMARY KEY, code TEXT UNIQUE)",
        "DROP TABLE parent; ALTER TABLE twin RENAME TO parent",
        "PRAGMA legacy_alter_table = ON; ALTER TABLE parent RENAME TO old; ALTER TABLE twin RENAME TO parent",
        "DROP INDEX codes; ALTER TABLE parent DROP code; ALTER TABLE parent ADD code; CREATE UNIQUE INDEX codes ON parent (code)",
        "ALTER TABLE child ADD more REFERENCES twin DEFAULT 7",
        "CREATE TABLE new (id REFERENCES parent); INSERT INTO new VALUES (7); ALTER TABLE new RENAME TO newer",
    ] {
        let [all, some] = [CHECKS_ALL, level::KNOWN]
            .map(|level| node_at(level, false).migrate(&[SCHEMA, migration]));
        assert!(all.contains("does not exist") || all.contains("mismatch"), "{migration}: {all}");
        assert!(some.contains("does not exist") || some == all, "{migration}: {some}");
    }
}

/// Found with 2 million rows: an empty new table held all commands for a second.
#[test]
fn rows_that_a_migration_cannot_have_broken_are_not_read() {
    for migration in [
        "CREATE TABLE settings (name TEXT)",
        "CREATE TABLE more (id REFERENCES parent, child REFERENCES child)",
        "ALTER TABLE child ADD more TEXT; ALTER TABLE parent ADD more TEXT",
        "CREATE INDEX notes ON child (note)",
        "UPDATE child SET note = 1; UPDATE parent SET note = 1",
        "INSERT INTO parent (code) VALUES ('c'); DROP TABLE other",
    ] {
        assert_eq!(node_at(level::KNOWN, true).migrate(&[SCHEMA, migration]), "ok", "{migration}");
        assert_ne!(node_at(CHECKS_ALL, true).migrate(&[SCHEMA, migration]), "ok");
    }
}
