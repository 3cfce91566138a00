//! A migration has the SQL of a statement. The values are those of PostgreSQL 15, and `test_judge_schema.py` draws many more.

use std::fmt::Write;

use protocol::level;
use serde_json::json;
use xxhash_rust::xxh3::Xxh3;

use super::floats::{self, Inexact};
use super::tests::{Node, checked};
use super::*;

const LEDGER: &str = "
    CREATE TABLE lines (id INTEGER PRIMARY KEY, who TEXT, amount NUMERIC, n INTEGER, rate REAL);
    INSERT INTO lines VALUES (1, 'ann', 10.10, 300, 0.1), (2, 'ann', 16.10, 1, 0.1), (3, 'ann', -26.20, 1, 0.1), (4, 'bob', 9, 1, 0.1);";
/// As release 0.1.22 has taken it.
const OLD: &str = "
    CREATE TABLE fees (id INTEGER PRIMARY KEY AUTOINCREMENT, calls INTEGER, paid TEXT COLLATE decimal DEFAULT 49.00,
                       fee TEXT COLLATE decimal AS (round(calls * 0.00035, 2)) STORED CHECK (fees.fee >= 0));
    CREATE INDEX by_fee ON fees (fee);
    INSERT INTO fees (calls, paid) VALUES (300, '0.10'), (1000, '0.20'), (0, '0');
    DELETE FROM fees WHERE id = 3;
    CREATE VIEW hidden AS SELECT sum(x) AS total FROM (SELECT paid AS x FROM fees);
    CREATE VIEW doubled AS SELECT total * 2 AS twice FROM hidden;
    CREATE VIEW right AS SELECT CAST(decimal_sum(paid) AS TEXT) COLLATE decimal AS total FROM fees;
    CREATE TRIGGER copy AFTER UPDATE OF calls ON fees BEGIN UPDATE fees SET paid = decimal_add(paid, new.fee) WHERE id = new.id; END;";

/// Runs the statements as a command would. Returns the rows of the last one, or the first error.
fn rows(node: &Node, script: &str) -> String {
    let mut last = String::new();
    for statement in crate::tables::sql::tokens::statements(script) {
        let members =
            match node.tables.sql.statement(Mode::Command, statement, &[], &mut Xxh3::new()) {
                Ok(members) => [b"{", &members[..], b"}"].concat(),
                Err(Failure::Rejected { detail, .. }) => return detail,
                Err(other) => panic!("{statement}: {other:?}"),
            };
        last = serde_json::from_slice::<serde_json::Value>(&members).unwrap()["rows"].to_string();
    }
    last.replace(['[', ']', '"'], "")
}

fn migrated(all: &[&str]) -> Node {
    let mut node = checked();
    assert_eq!(node.migrate(all), "ok", "{all:?}");
    node
}

fn schema(node: &Node) -> String {
    node.text("SELECT group_concat(sql, '; ') FROM sqlite_schema WHERE name NOT GLOB 'outrigger_*'")
}

fn written(node: &Node, name: &str) -> String {
    node.text(&format!("SELECT written FROM outrigger_definitions JOIN sqlite_schema ON stored = sql WHERE name = '{name}'"))
}

/// A node whose first migration has run as it is written.
fn with_old_schema() -> Node {
    let node = Node::new(CheckedMigrations::ByLevel, level::KNOWN);
    let old = Migration { name: "m1".to_owned(), sql: OLD.to_owned(), exact: None };
    repeat(&node.tables.sql, &[old]).unwrap();
    node
}

#[test]
fn each_place_of_a_schema_computes_as_a_statement_does() {
    for (migration, statements, expected) in [
        ("UPDATE lines SET amount = round(n * 0.00035, 2)", "SELECT amount FROM lines WHERE id = 1", "0.11"),
        ("UPDATE lines SET amount = 0.00001", "SELECT DISTINCT amount FROM lines", "0.00001"),
        (
            "CREATE TABLE t (n INTEGER, fee NUMERIC AS (round(n * 0.00035, 2)) STORED, tax DECIMAL(8, 3) GENERATED ALWAYS AS (fee * 0.075)) STRICT",
            "INSERT INTO t VALUES (300) RETURNING fee, tax",
            "0.11,0.008",
        ),
        (
            "CREATE TABLE t (a NUMERIC DEFAULT 49.00 NOT NULL, b NUMERIC(6, 2) DEFAULT -1, c NUMERIC DEFAULT (0.1 + 0.2), d NUMERIC DEFAULT \"5.\")",
            "INSERT INTO t DEFAULT VALUES RETURNING *",
            "49.00,-1.00,0.3,5",
        ),
        ("ALTER TABLE lines ADD COLUMN tip NUMERIC(6, 2) NOT NULL DEFAULT 0", "SELECT DISTINCT tip FROM lines", "0.00"),
        (
            "CREATE TABLE t (id INTEGER) STRICT; ALTER TABLE t ADD a NUMERIC(4, 2); ALTER TABLE t RENAME a TO b",
            "INSERT INTO t VALUES (1, 1.005) RETURNING b",
            "1.01",
        ),
        ("CREATE TABLE t (a NUMERIC(4, 2))", "INSERT INTO t VALUES (99.995)", "CHECK constraint failed: a fits NUMERIC(4, 2)"),
        (
            "CREATE TABLE t (a NUMERIC, b NUMERIC CHECK (a+b = 0.3) CHECK (b > 0), CHECK (a > 0))",
            "INSERT INTO t VALUES (0.1, 0.2); INSERT INTO t VALUES (0.1, 0.21)",
            "CHECK constraint failed: a+b = 0.3",
        ),
        (
            "CREATE TABLE t (a NUMERIC, b NUMERIC CHECK (a+b = 0.3), CHECK (a > 0))",
            "INSERT INTO t VALUES (0, 0.3)",
            "CHECK constraint failed: a > 0",
        ),
        (
            "CREATE TABLE t (above NUMERIC, n); CREATE UNIQUE INDEX one ON t (coalesce(above, 0) DESC) WHERE above * 3 <> 0.3",
            "INSERT INTO t VALUES (100.0, 1), (0.1, 1), (0.1, 1);
             INSERT INTO t VALUES (100.00, 1) ON CONFLICT (coalesce(above, 0)) WHERE above * 3 <> 0.3 DO UPDATE SET n = 2; SELECT n FROM t",
            "2,1,1",
        ),
        (
            "CREATE VIEW debtors AS SELECT who, rest FROM balances WHERE rest > 0 -- and no other
             ; CREATE VIEW balances (who, rest) AS SELECT who, sum(x) FROM (SELECT who, amount AS x FROM lines) GROUP BY who",
            "SELECT * FROM debtors",
            "bob,9",
        ),
        (
            "CREATE TRIGGER first AFTER INSERT ON lines WHEN new.amount - 9 > 0 BEGIN INSERT INTO t VALUES (new.amount * 3); END;
             CREATE TABLE t (a NUMERIC); CREATE TABLE u (b NUMERIC);
             CREATE TRIGGER second AFTER INSERT ON t BEGIN INSERT INTO u SELECT sum(a) + new.a / 10 FROM t; END;
             INSERT INTO lines (amount) VALUES (10.1), (2)",
            "SELECT round(b, 2) FROM u",
            "33.33",
        ),
        (
            "CREATE TRIGGER g BEFORE UPDATE ON lines WHEN new.amount < 0 BEGIN SELECT RAISE(ABORT, 'lacks ' || (0 - new.amount)); END",
            "UPDATE lines SET amount = amount - 10.20 WHERE id = 1",
            "lacks 0.10",
        ),
        (
            "CREATE TEMP TABLE t AS SELECT * FROM lines; CREATE TEMP VIEW v AS SELECT sum(amount) FROM t WHERE who = 'ann';
             CREATE TABLE u AS SELECT *, 7 AS n FROM v",
            "SELECT * FROM u",
            "0.00,7",
        ),
        (
            "SAVEPOINT s; CREATE VIEW v AS SELECT 1; ROLLBACK TO s; CREATE VIEW v AS SELECT amount * 3 FROM lines WHERE id = 1;
             SAVEPOINT t; SELECT * FROM v; ROLLBACK TO t; RELEASE s",
            "SELECT * FROM v",
            "30.30",
        ),
        (
            "CREATE VIEW total AS SELECT total * 3 FROM revenue; CREATE VIEW revenue AS SELECT sum(amount) + 0.1 AS total FROM lines",
            "SELECT * FROM total",
            "27.30",
        ),
        (
            "CREATE TABLE t ('p' [decimal] /* eur */ (5, 2) CONSTRAINT positive CHECK (p > 0), CHECK (p <> 7))",
            "INSERT INTO t VALUES (1); INSERT INTO t VALUES (7)",
            "CHECK constraint failed: p <> 7",
        ),
        (
            "ALTER TABLE lines ADD a NUMERIC DEFAULT (-1.50); ALTER TABLE lines ADD b NUMERIC DEFAULT +1.10;
             ALTER TABLE lines ADD c NUMERIC(3, 1) DEFAULT FALSE",
            "SELECT DISTINCT a, b, c FROM lines",
            "-1.50,1.10,0.0",
        ),
        (
            "CREATE TABLE history AS SELECT * FROM lines WHERE 0; CREATE INDEX i ON history (n); CREATE VIEW v AS SELECT -amount FROM history INDEXED BY i ORDER BY n;
             CREATE TRIGGER g AFTER UPDATE ON lines BEGIN INSERT INTO history SELECT * FROM lines WHERE id = new.id; END; SELECT 1;
             ALTER TABLE lines DROP rate; ALTER TABLE history DROP rate; ALTER TABLE history RENAME TO past",
            "UPDATE lines SET amount = amount * 3 WHERE id = 1; SELECT * FROM v",
            "-30.30",
        ),
        (
            "CREATE TABLE t (x NUMERIC); CREATE TRIGGER g AFTER INSERT ON lines BEGIN INSERT INTO t VALUES (new.amount) ON CONFLICT (coalesce(x, 0)) DO NOTHING; END;
             SELECT 1; CREATE UNIQUE INDEX i ON t (coalesce(x, 0))",
            "INSERT INTO lines (amount) VALUES (1.0), (1.00); SELECT * FROM t",
            "1.0",
        ),
    ] {
        assert_eq!(rows(&migrated(&[LEDGER, migration]), statements), expected, "{migration}");
    }
}

#[test]
fn refusal_names_the_file_the_line_the_object_and_the_expression() {
    let blank = "\r\n".repeat(898);
    for (migration, expected) in [
        (
            "CREATE TRIGGER carry AFTER INSERT ON lines BEGIN\nUPDATE lines SET amount = amount*NEW.Rate; END",
            "m2 is refused: in line 900, in the trigger carry, NEW.Rate meets an amount, but is a float",
        ),
        (
            "CREATE VIEW v AS\nSELECT sqrt( amount ) FROM lines",
            "in line 900, in the view v, sqrt( amount ) computes with floats",
        ),
        (
            "CREATE TABLE t (a NUMERIC,\nb NUMERIC DEFAULT '')",
            "in line 900, in the table t, '' is stored in the amount t.b, but is no number",
        ),
        (
            "CREATE TABLE t (a NUMERIC,\nb AS (a * 2))",
            "in line 900, in the table t, a * 2 is an amount, but t.b has no type",
        ),
        (
            "CREATE TABLE t (\na NUMERIC(2, 3))",
            "in line 900, in the table t, NUMERIC(2, 3) is no type of amounts",
        ),
        (
            "CREATE INDEX i ON lines (\namount + who)",
            "in line 900, in the index i, who meets an amount",
        ),
        (
            "SELECT 1;\nUPDATE lines SET amount = who",
            "the amount lines.amount has to be a number such as 12.50, and not \"ann\" (line 900)",
        ),
        ("SELECT 1;\nUPDATE lines SET amount = amont * 2", "no such column: amont (line 900)"),
        (
            "\nINSERT INTO lines (amount) VALUES (19.989999999999998436)",
            "looks like the float 19.99 in a dump",
        ),
        ("CREATE VIEW v AS SELECT outrigger_mul(amount, 2) * 2 FROM lines", "outrigger_"),
        (
            "CREATE VIEW v AS SELECT amount * 2, 'outrigger_' FROM lines",
            "the schema has the text outrigger_",
        ),
        (
            "CREATE TABLE t (a,\nb DECIMAL UNSIGNED)",
            "in line 900, in the table t, DECIMAL UNSIGNED is no type",
        ),
        ("CREATE TABLE t (a,\nb NUMERIC COLLATE NOCASE)", "Leave its COLLATE out"),
        ("CREATE TABLE t (a,\nb SERIAL)", "in line 900, the type SERIAL"),
        (
            "CREATE TABLE t (a,\nb CHECK (b ~ 'x'))",
            "x REGEXP 'pattern' for x ~ 'pattern' (line 900)",
        ),
        (
            "\nCREATE TEMP TABLE lines AS SELECT * FROM main.lines",
            "in line 900, a temporary lines hides another one",
        ),
        (
            "CREATE VIEW v AS SELECT\nCAST('Infinity' AS NUMERIC)",
            "in line 900, in the view v, 'Infinity' is no number",
        ),
        ("CREATE VIEW v AS SELECT date_trunc('day', who) FROM lines", "'start of month'"),
        (
            "CREATE VIEW v AS SELECT amount, round(n * 0.105, 2) AS fee FROM lines;\nUPDATE lines SET amount = (SELECT amount + fee FROM v)",
            "in line 900, fee meets an amount, but is computed with floats in a view",
        ),
    ] {
        let outcome = checked().migrate(&[LEDGER, &format!("{blank}{migration}")]);
        assert!(outcome.contains(expected), "{migration}: {outcome}");
    }
}

#[test]
fn view_and_trigger_follow_a_column_that_becomes_an_amount() {
    let first = "CREATE TABLE t (price REAL); INSERT INTO t VALUES (0.1), (0.2); CREATE TABLE log (what);
                 CREATE VIEW total AS SELECT sum(price) AS sum FROM t; CREATE VIEW thrice AS SELECT sum * 3 FROM total;
                 CREATE TRIGGER a INSTEAD OF INSERT ON total BEGIN INSERT INTO log VALUES ('a' || (new.sum * 3)); END;
                 CREATE TRIGGER b INSTEAD OF INSERT ON total BEGIN INSERT INTO log VALUES ('b'); END";
    let rebuild = |kind: &str| {
        format!(
            "CREATE TABLE new_t (price {kind}); INSERT INTO new_t SELECT * FROM t; DROP TABLE t;
             PRAGMA legacy_alter_table = ON; ALTER TABLE new_t RENAME TO t"
        )
    };
    let uses = "INSERT INTO total VALUES (0.1); SELECT * FROM thrice UNION ALL SELECT group_concat(what) FROM log";
    let with_floats = rows(&migrated(&[first]), uses);
    assert!(with_floats.starts_with("0.9000000000000001,b,a0.3000"), "{with_floats}");

    let mut node = Node::new(CheckedMigrations::ByLevel, level::KNOWN);
    assert_eq!(node.migrate(&[first]), "ok");
    assert_eq!(node.migrate(&[first, &rebuild("NUMERIC")]), "ok");
    assert_eq!(rows(&node, uses), "0.9,b,a0.3");

    assert_eq!(node.migrate(&[first, &rebuild("NUMERIC"), &rebuild("REAL")]), "ok");
    assert!(!schema(&node).contains("decimal"), "{}", schema(&node));

    let with_root = format!("{first}; CREATE VIEW root AS SELECT sqrt(price) FROM t");
    let outcome = checked().migrate(&[&with_root, &rebuild("NUMERIC")]);
    assert!(
        outcome.contains(
            "m2 is refused: it changes a column of the view root, and there, sqrt(price)"
        ),
        "{outcome}"
    );
}

#[test]
fn text_of_the_author_follows_each_alter_table() {
    let first = "CREATE TABLE t (a NUMERIC /* net */ UNIQUE, b NUMERIC CHECK (a + b > 0), c); CREATE INDEX i ON t (a * b);
                 CREATE TABLE child (x NUMERIC DEFAULT 1.0 REFERENCES t (a));
                 CREATE VIEW v AS SELECT a, a * b AS product FROM t;
                 CREATE TRIGGER g AFTER INSERT ON child BEGIN UPDATE t SET a = a + new.x; END";
    let second =
        "ALTER TABLE t RENAME a TO net; ALTER TABLE t DROP COLUMN c; ALTER TABLE t RENAME TO u;
                  ALTER TABLE u ADD d NUMERIC AS (net / b)";
    let node = migrated(&[first, second]);

    for (name, expected) in [
        (
            "u",
            "CREATE TABLE \"u\" (net DECIMAL_TEXT COLLATE decimal /* net */ UNIQUE, b DECIMAL_TEXT COLLATE decimal CHECK (net + b > 0), \
             d DECIMAL_TEXT COLLATE decimal AS (net / b))",
        ),
        ("i", "CREATE INDEX i ON \"u\" (net * b)"),
        (
            "child",
            "CREATE TABLE child (x DECIMAL_TEXT COLLATE decimal DEFAULT 1.0 REFERENCES \"u\" (net))",
        ),
        ("v", "CREATE VIEW v AS SELECT net, net * b AS product FROM \"u\""),
        (
            "g",
            "CREATE TRIGGER g AFTER INSERT ON child BEGIN UPDATE \"u\" SET net = net + new.x; END",
        ),
    ] {
        assert_eq!(written(&node, name), expected);
    }
    assert_eq!(node.text("SELECT '' || count(*) FROM outrigger_definitions"), "5");
}

#[test]
fn comparison_uses_the_index_of_an_amount_also_through_a_view() {
    let node = migrated(&[
        LEDGER,
        "CREATE INDEX amounts ON lines (amount); CREATE INDEX totals ON lines (amount * n);
         CREATE VIEW v AS SELECT id, amount AS price, amount * n AS total FROM lines;
         CREATE VIEW w AS SELECT * FROM v; CREATE VIEW large AS SELECT * FROM w WHERE price > 10.005 * 2",
    ]);
    for (rest, index) in [
        ("lines WHERE amount * n > 5", "totals"),
        ("v WHERE price = 9.00", "amounts"),
        ("w WHERE price BETWEEN 1 AND 2.5 * 3", "amounts"),
        ("w WHERE total > 1000", "totals"),
        ("large", "amounts"),
    ] {
        let plan = rows(&node, &format!("EXPLAIN QUERY PLAN SELECT id FROM {rest}"));
        assert!(
            plan.contains("SEARCH") && plan.contains(&format!("INDEX {index} (")),
            "{rest}: {plan}"
        );
    }
}

#[test]
fn copy_runs_what_the_leader_has_logged() {
    let second = "CREATE VIEW v AS SELECT sum(amount) FROM lines; CREATE TABLE t AS SELECT * FROM v; ALTER TABLE lines RENAME amount TO net";
    let leader = checked();
    let listed =
        json!({"migrations": [{"name": "m1", "sql": LEDGER}, {"name": "m2", "sql": second}]});
    let declaration = Declaration::read(None, &listed).unwrap();
    let ran = run_pending(&leader.tables.sql, &declaration, CheckedMigrations::All).unwrap();

    let copy = checked();
    repeat(&copy.tables.sql, &ran.migrations).unwrap();
    assert_eq!(schema(&copy), schema(&leader));
    assert_eq!(written(&copy, "v"), "CREATE VIEW v AS SELECT sum(net) FROM lines");
    assert_eq!(rows(&copy, "SELECT * FROM t"), "9.00");
    assert_eq!(copy.text("SELECT sql FROM outrigger_migrations WHERE number = 2"), second);
    assert_eq!(rewritten_numbers(&copy.tables.sql.db).unwrap(), [1, 2].into());
}

#[test]
fn migration_that_has_to_be_rewritten_waits_for_level_15() {
    let plain = "CREATE TABLE t (a TEXT COLLATE decimal CHECK (a >= 0)); INSERT INTO t VALUES ('1.50'), (2)";
    let view = "CREATE VIEW v AS SELECT sum(a) FROM t";
    let mut node = Node::new(CheckedMigrations::ByLevel, level::FLOOR);
    assert_eq!(node.migrate(&[plain]), "ok");
    assert!(!node.tables.sql.db.table_exists(None, "outrigger_definitions").unwrap());

    let outcome = node.migrate(&[plain, view]);
    assert!(
        outcome.contains("m2 computes with amounts") && outcome.contains("level 15"),
        "{outcome}"
    );
    node.tables.level = level::KNOWN;
    assert_eq!(node.migrate(&[plain, view]), "ok");
    assert_eq!(rows(&node, "SELECT * FROM v"), "3.50");
}

#[test]
fn old_schema_keeps_its_answers_until_the_printed_migration_has_run() {
    let answers = "SELECT group_concat(fee), (SELECT * FROM hidden), (SELECT * FROM doubled), (SELECT * FROM right) FROM fees";
    let mut node = with_old_schema();
    let before = schema(&node);
    let other = "ALTER TABLE fees ADD note TEXT; ALTER TABLE fees DROP note; ALTER TABLE fees ADD tip NUMERIC DEFAULT 0.5";
    assert_eq!(node.migrate(&[OLD, other]), "ok");
    assert_eq!(
        schema(&node).replace(", tip DECIMAL_TEXT COLLATE decimal DEFAULT '0.5'", ""),
        before
    );
    assert_eq!(rows(&node, answers), "0.1,0.35,0.30000000000000004,0.6000000000000001,0.30");

    let sql = &node.tables.sql;
    let warning = Inexact::warning(sql).unwrap().unwrap();
    assert!(warning.contains("created the view hidden, the table fees, where"), "{warning}");
    let objection = floats::Before::of(sql).unwrap().report(sql).unwrap().objection;
    let [_, repair, counts] = objection.split("\n\n").collect::<Vec<_>>()[..] else {
        panic!("{objection}")
    };
    assert_eq!(counts, "That changes 1 row of the view hidden.\nThat changes fees.fee in 1 row.\n");

    let floats = floats::Before::of(sql).unwrap();
    assert_eq!(node.migrate(&[OLD, other, repair]), "ok", "{repair}");
    let report = floats.report(&node.tables.sql).unwrap();
    assert_eq!((report.changes.len(), &*report.objection), (2, ""));
    assert_eq!(rows(&node, answers), "0.11,0.35,0.30,0.60,0.30");
    assert_eq!(rows(&node, "INSERT INTO fees (calls) VALUES (1) RETURNING id, paid"), "4,49.00");
    assert_eq!(
        rows(&node, "UPDATE fees SET calls = 300 WHERE id = 4; SELECT paid FROM fees WHERE id = 4"),
        "49.11"
    );

    assert_eq!(rows(&migrated(&[OLD]), answers), "0.11,0.35,0.30,0.60,0.30");
}

#[test]
fn new_copy_starts_with_migrations_that_work_only_as_written_or_only_rewritten() {
    let old = "CREATE TABLE g (a TEXT COLLATE decimal DEFAULT '')";
    let new = "CREATE TABLE k (a NUMERIC) STRICT";
    let start = |checked_migrations, all: &[&str]| {
        let listed: Vec<_> =
            (1..).zip(all).map(|(n, sql)| json!({"name": format!("m{n}"), "sql": sql})).collect();
        let declaration = Declaration::read(None, &json!({ "migrations": listed })).unwrap();
        let outcome = Node::new(checked_migrations, level::KNOWN).tables.serve(declaration.into());
        outcome.map_or_else(|error| error.to_string(), |()| "ok".to_owned())
    };

    for checked_migrations in [CheckedMigrations::ByLevel, CheckedMigrations::After(3)] {
        assert_eq!(start(checked_migrations, &["SELECT 1", old, new]), "ok");
        let outcome =
            start(checked_migrations, &["SELECT 1", old, new, "UPDATE k SET a = sqrt(a) + b"]);
        assert!(outcome.contains("m4 fails: no such column: b"), "{outcome}");

        // The view needs the floats of the first one, which itself works in both forms.
        let items = "CREATE TABLE items (price NUMERIC, kg REAL)";
        let view = "CREATE VIEW v AS SELECT price * kg FROM items";
        assert_eq!(start(checked_migrations, &[items, new, view]), "ok");
    }
}

#[test]
fn numeric_column_of_an_earlier_release_is_named() {
    let node = migrated(&[LEDGER, "-- outrigger: has run m1"]);
    let warning = Inexact::warning(&node.tables.sql).unwrap().unwrap();
    assert!(
        warning.starts_with("the type NUMERIC of lines.amount is that of an earlier release"),
        "{warning}"
    );

    let outcome = checked().migrate(&[LEDGER, "CREATE VIEW v AS SELECT sqrt(amount) FROM lines"]);
    assert!(outcome.contains("is refused") && !outcome.contains("has run"), "{outcome}");
}

#[test]
fn slow_dump_of_50_000_statements_is_a_migration() {
    let mut dump =
        "BEGIN; CREATE TABLE t (id INTEGER PRIMARY KEY, price NUMERIC(10, 2), note TEXT);\n"
            .to_owned();
    for id in 0..50_000 {
        writeln!(dump, "INSERT INTO t VALUES({id},19.989999999999998436,'a;''b');").unwrap();
    }
    let node = migrated(&[&(dump + "COMMIT;")]);
    assert_eq!(rows(&node, "SELECT sum(price), count(DISTINCT price) FROM t"), "999500.00,1");
}

#[test]
fn broken_trigger_does_not_excuse_the_floats_of_its_sibling() {
    let migration = "CREATE TABLE t (p NUMERIC, r REAL, o); CREATE TABLE log (x NUMERIC); INSERT INTO t VALUES ('0.1', 3, 0);
        CREATE TRIGGER broken AFTER UPDATE OF o ON t BEGIN DELETE FROM later; END;
        CREATE TRIGGER inexact AFTER UPDATE OF r ON t BEGIN INSERT INTO log VALUES (new.p * new.r); END;
        UPDATE t SET r = 3; DROP TRIGGER inexact; CREATE TABLE later (x)";
    let outcome = checked().migrate(&[migration]);
    assert!(outcome.contains("in the trigger inexact, new.r meets an amount"), "{outcome}");
}

#[test]
fn constraint_can_follow_the_size_without_a_space() {
    let node = migrated(&[
        "CREATE TABLE t (a NUMERIC(4,2)NOT NULL, b NUMERIC(4,2)DEFAULT 1, c NUMERIC(4,2)CHECK(c > 0))",
    ]);
    assert_eq!(rows(&node, "INSERT INTO t (a, c) VALUES (2, 3) RETURNING *"), "2.00,1.00,3.00");
}

#[test]
fn column_with_the_name_function_gets_no_advice_for_triggers() {
    let outcome = checked().migrate(&["CREATE TABLE t (function TEXT, a INT,)"]);
    assert!(outcome.contains("syntax error") && !outcome.contains("trigger"), "{outcome}");
}
