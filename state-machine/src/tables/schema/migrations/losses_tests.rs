//! New migrations lose nothing unless they say so, and leave no view or trigger that does not work.

use protocol::level;

use super::tests::{Node, checked};
use super::*;

/// Of the ten orders, four have no address, and the others have three different ones.
const SHOP: &str = "
    CREATE TABLE orders (id INTEGER PRIMARY KEY, email TEXT);
    WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 10)
    INSERT INTO orders SELECT i, iif(i > 4, i % 3, NULL) FROM n;
    CREATE TABLE lines (id INTEGER, parent REFERENCES orders ON DELETE CASCADE, PRIMARY KEY (id)) WITHOUT ROWID;
    INSERT INTO lines VALUES (1, 9), (2, 10);
    CREATE TABLE Users (id INTEGER PRIMARY KEY, mail TEXT COLLATE NOCASE UNIQUE, nick, a, b, UNIQUE (a, b));
    CREATE UNIQUE INDEX nicks ON users (nick);
    CREATE TRIGGER users_stay BEFORE DELETE ON users BEGIN SELECT RAISE(ABORT, 'no'); END;
    INSERT INTO users (id, mail) VALUES (1, 'ann'), (2, 'bob');
    CREATE VIRTUAL TABLE words USING fts5(word); INSERT INTO words VALUES ('tea'), ('cup');";
const NEW: &str = "CREATE TABLE new (id INTEGER PRIMARY KEY, email TEXT NOT NULL);";
const COPY: &str = "INSERT OR IGNORE INTO new SELECT * FROM orders;";
const SWAP: &str = "DROP TABLE orders; ALTER TABLE new RENAME TO \"Orders\";";
const USERS: &str =
    "id INTEGER PRIMARY KEY, mail TEXT COLLATE NOCASE UNIQUE, nick, a, b, UNIQUE (a, b)";
const NICKS: &str = "CREATE UNIQUE INDEX nicks ON users (nick);";
const STAY: &str =
    "CREATE TRIGGER users_stay BEFORE DELETE ON users BEGIN SELECT RAISE(ABORT, 'no'); END;";

fn shop() -> Node {
    let mut node = Node::new(CheckedMigrations::ByLevel, level::KNOWN);
    assert_eq!(node.migrate(&[SHOP]), "ok");
    node
}

/// Returns the refusal, or what a dry run says about the rows that go. The tables stay as they are.
fn outcome(node: &Node, new: &[&str]) -> String {
    let all = (1..).zip([SHOP].iter().chain(new));
    let all: Vec<_> =
        all.map(|(n, sql)| serde_json::json!({"name": format!("m{n}"), "sql": sql})).collect();
    let declaration = Declaration::read(None, &serde_json::json!({"migrations": all})).unwrap();

    let sql = &node.tables.sql;
    sql.execute_own("BEGIN").unwrap();
    let ran = run_pending(sql, &declaration, CheckedMigrations::ByLevel);
    sql.roll_back().and_then(|()| sql.note_schema()).unwrap();
    ran.map_or_else(|stop| MachineError::from(stop).to_string(), |ran| ran.removals.join(" "))
}

fn rebuilt_users(columns: &str, rest: &str) -> String {
    format!(
        "CREATE TABLE new ({columns}); INSERT INTO new SELECT * FROM users;
         DROP TABLE users; ALTER TABLE new RENAME TO users; {rest}"
    )
}

#[test]
fn rows_that_go_without_a_delete_are_refused_until_a_line_declares_them() {
    let node = shop();
    let lossy = [NEW, COPY, SWAP].concat();
    let away = "PRAGMA legacy_alter_table = ON; ALTER TABLE orders RENAME TO old;
        CREATE TABLE orders (id INTEGER PRIMARY KEY, email); INSERT INTO orders SELECT * FROM old WHERE email NOT NULL";
    let joined = "INSERT INTO new SELECT o.* FROM orders o JOIN lines ON parent = o.id;";
    let undone = "SAVEPOINT a; DELETE FROM new; ROLLBACK TO a; RELEASE a;";
    let later_rows = "INSERT INTO orders (email) SELECT email FROM orders";
    let cases: [(&[&str], &str, &str); 11] = [
        (&[&lossy], "orders", "4 of the 10 rows"),
        (&[&[NEW, joined, SWAP].concat()], "orders", "8 of the 10 rows"),
        (&[away], "orders", "4 of the 10 rows"),
        (&[&format!("{away}; DROP TABLE old")], "orders", "4 of the 10 rows"),
        (&[&format!("DELETE FROM orders WHERE id = 1; {lossy}")], "orders", "3 of the 9 rows"),
        (&[&[NEW, COPY, undone, SWAP].concat()], "orders", "4 of the 10 rows"),
        (&[&format!("{lossy} ALTER TABLE orders RENAME TO sales")], "orders", "4 of the 10 rows"),
        (&[&lossy, later_rows], "orders", "4 of the 10 rows"),
        (
            &[&[NEW, COPY, "DROP TABLE orders"].concat(), "ALTER TABLE new RENAME TO orders"],
            "orders",
            "4 of the 10 rows",
        ),
        (&["UPDATE OR REPLACE users SET mail = 'ann'"], "users", "1 of the 2 rows"),
        (
            &["DROP TABLE words; CREATE VIRTUAL TABLE words USING fts5(word, more)"],
            "words",
            "2 of the 2 rows",
        ),
    ];
    for (new, table, count) in cases {
        let (told, line) = (outcome(&node, new), format!("-- outrigger: drops {table}"));
        let loss = format!("the migration m2 would lose {count} of {table}.");
        assert!(told.contains(&loss) && told.contains(&format!("`{line}`")), "{new:?}: {told}");

        let plan = format!("The migration m2 drops {count} of {table}.");
        let first = format!("{line}\n{}", new[0]);
        for declared in [[&[first.as_str()], &new[1..]].concat(), [new, &[line.as_str()]].concat()]
        {
            let told = outcome(&node, &declared);
            assert!(told.contains(&plan), "{declared:?}: {told}");
        }
    }

    for line in ["-- outrigger: drops lines", "SELECT '\n-- outrigger: drops orders\n';"] {
        assert!(outcome(&node, &[&format!("{line}\n{lossy}")]).contains("m2 would lose"), "{line}");
    }
    assert!(outcome(&node, &["-- outrigger: drops orders", &lossy]).contains("m3 would lose"));
}

#[test]
fn rows_that_a_statement_removes_by_name_are_counted_and_go() {
    let node = shop();
    let duplicates =
        "DELETE FROM orders WHERE id NOT IN (SELECT max(id) FROM orders GROUP BY email);
        CREATE UNIQUE INDEX emails ON orders (email)";
    let nullable = NEW.replace(" NOT NULL", "");
    let cascade = "CREATE TEMP TRIGGER gone AFTER DELETE ON orders BEGIN DELETE FROM lines WHERE parent = old.id; END;
        UPDATE lines SET parent = parent; DELETE FROM orders WHERE id = 9; REPLACE INTO lines VALUES (2, 10)";
    let through_old = |table| {
        format!(
            "PRAGMA legacy_alter_table = ON; ALTER TABLE {table} RENAME TO old; DELETE FROM old WHERE id = 1;
             CREATE TABLE {table} (id INTEGER PRIMARY KEY, it); INSERT INTO {table} SELECT * FROM old; DROP TABLE old;"
        )
    };
    for (sql, plan) in [
        (duplicates, &["deletes 6 rows of orders"][..]),
        (
            &["DELETE FROM orders WHERE email IS NULL;", NEW, COPY, SWAP].concat(),
            &["deletes 4 rows of orders"],
        ),
        (
            &[&nullable, COPY, "DELETE FROM new WHERE id < 3;", SWAP].concat(),
            &["deletes 2 rows of orders"],
        ),
        (
            &[&nullable, COPY, SWAP, "DELETE FROM orders WHERE id < 3"].concat(),
            &["deletes 2 rows of orders"],
        ),
        (
            &(through_old("orders") + &through_old("lines")),
            &["deletes 1 row of lines", "deletes 1 row of orders"],
        ),
        (cascade, &["deletes 1 row of lines", "deletes 1 row of orders"]),
        ("DELETE FROM lines", &["deletes 2 rows of lines"]),
        (
            "DROP TABLE users; DROP TABLE words",
            &["drops the table users with 2 rows", "drops the table words with 2 rows"],
        ),
        ("ALTER TABLE users RENAME TO people; ALTER TABLE people RENAME mail TO email", &[]),
        ("ALTER TABLE users RENAME TO people; CREATE VIEW users AS SELECT * FROM people", &[]),
        ("REPLACE INTO orders VALUES (1, 'new')", &[]),
        ("CREATE TABLE x AS SELECT * FROM orders; DROP TABLE x; CREATE TABLE x (a)", &[]),
    ] {
        let plan: Vec<_> = plan.iter().map(|deed| format!("The migration m2 {deed}.")).collect();
        assert_eq!(outcome(&node, &[sql]), plan.join(" "), "{sql}");
    }
}

#[test]
fn trigger_or_uniqueness_that_a_rebuild_forgets_is_refused_until_it_is_named() {
    let node = shop();
    let both = [NICKS, STAY].concat();
    let partial = format!("{STAY} CREATE UNIQUE INDEX some ON users (nick) WHERE a");
    for (columns, rest, name) in [
        (USERS.to_owned(), NICKS, "users_stay"),
        (USERS.to_owned(), STAY, "nicks"),
        (USERS.to_owned(), &partial, "nicks"),
        (USERS.replace("NOCASE UNIQUE", "NOCASE"), &both, "users(mail)"),
        (USERS.replace("COLLATE NOCASE", ""), &both, "users(mail)"),
        (USERS.replace("mail TEXT COLLATE NOCASE UNIQUE", "email"), &both, "users(mail)"),
        (USERS.replace("(a, b)", "(a, b, nick)"), &both, "users(a, b)"),
        (USERS.replace(" PRIMARY KEY", ""), &both, "users(id)"),
    ] {
        let (sql, line) = (rebuilt_users(&columns, rest), format!("-- outrigger: drops {name}"));
        let told = outcome(&node, &[&sql]);
        assert!(told.contains(&format!("`{line}`")), "{sql}: {told}");
        assert_eq!(told.matches("m2 would lose").count(), 1, "{told}");
        assert_eq!(outcome(&node, &[&format!("{line};\r\n{sql}")]), "", "{sql}");
    }

    for new in [
        &[&*rebuilt_users(USERS, &both)][..],
        &[&rebuilt_users(USERS, ""), &both],
        &[&format!("DROP TRIGGER users_stay; DROP INDEX nicks; {}", rebuilt_users(USERS, ""))],
        &[&rebuilt_users(
            USERS,
            "DROP TRIGGER IF EXISTS main.users_stay; DROP INDEX IF EXISTS [nicks]",
        )],
        &[&rebuilt_users(&USERS.replace("nick", "nick UNIQUE").replace("(a, b)", "(b)"), STAY)],
        &[&rebuilt_users(&USERS.replace("mail", "email"), &both)],
    ] {
        assert_eq!(outcome(&node, new), "", "{new:?}");
    }

    let view = "CREATE VIEW mails AS SELECT mail FROM users;";
    let instead = "CREATE TRIGGER ignored INSTEAD OF DELETE ON mails BEGIN SELECT 1; END";
    let told = outcome(&node, &[&[view, instead].concat(), &format!("DROP VIEW mails; {view}")]);
    assert!(told.contains("m3 would lose the trigger ignored of mails"), "{told}");
}

#[test]
fn loss_is_no_mistake_in_a_new_cluster_in_a_test_or_after_it_has_run() {
    let lossy = [NEW, COPY, SWAP].concat();
    let count = "SELECT '' || count(*) FROM orders";
    let mut node = shop();
    assert!(node.migrate(&[SHOP, &lossy]).contains("would lose"));
    assert_eq!(node.text(count), "10");

    let migration = Migration { name: "m2".to_owned(), sql: lossy.clone(), exact: None };
    repeat(&node.tables.sql, &[migration]).unwrap();
    assert_eq!(node.text(count), "6");

    let mut test = checked();
    assert_eq!(test.migrate(&[SHOP]), "ok");
    for mut node in [test, Node::new(CheckedMigrations::ByLevel, level::KNOWN)] {
        assert_eq!(node.migrate(&[SHOP, &lossy]), "ok");
    }

    // At this level, each copy runs the migrations itself, and there are no searches.
    let mut old = Node::new(CheckedMigrations::ByLevel, level::SOUND_TABLES);
    let (first, _) = SHOP.split_once("CREATE VIRTUAL").unwrap();
    assert_eq!([old.migrate(&[first]), old.migrate(&[first, &lossy])], ["ok", "ok"]);
}

#[test]
fn view_or_trigger_that_cannot_be_prepared_is_refused() {
    let node = shop();
    let trigger = |event, body| format!("CREATE TRIGGER post {event} BEGIN {body}; END;");
    let reads_email = trigger("AFTER INSERT ON lines", "SELECT email FROM orders");
    let without_email =
        "CREATE TABLE new (id INTEGER PRIMARY KEY); INSERT INTO new SELECT id FROM orders;
        PRAGMA legacy_alter_table = ON;";
    for (sql, reason) in [
        (
            "CREATE VIEW v AS SELECT emial FROM orders".to_owned(),
            "the view v would fail: no such column: emial",
        ),
        ("CREATE VIEW v AS SELECT \"text\" FROM orders".to_owned(), "the view v would fail"),
        ("CREATE VIEW v AS SELECT * FROM words; DROP TABLE words".to_owned(), "no such table"),
        (
            trigger("AFTER INSERT ON orders", "SELECT new.emial"),
            "each INSERT of orders would fail in the trigger post",
        ),
        (trigger("BEFORE UPDATE OF email ON orders", "SELECT slug(1)"), "each UPDATE of orders"),
        (trigger("AFTER DELETE ON orders", "DELETE FROM missing"), "each DELETE of orders"),
        ([&reads_email, without_email, SWAP].concat(), "each INSERT of lines"),
    ] {
        for told in [outcome(&node, &[&sql, "SELECT 1"]), checked().migrate(&[SHOP, &sql])] {
            assert!(told.contains("migration m2") && told.contains(reason), "{sql}: {told}");
        }
    }

    let early = "CREATE VIEW v AS SELECT a FROM late;".to_owned()
        + &trigger("INSTEAD OF UPDATE OF a ON v", "INSERT INTO words VALUES (new.a)");
    assert_eq!(outcome(&node, &[&early, "CREATE TABLE late (a)"]), "");
}

#[test]
fn view_or_trigger_that_was_broken_before_holds_up_no_migration() {
    let broken = "CREATE VIEW v AS SELECT emial FROM orders;
        CREATE TRIGGER instead INSTEAD OF UPDATE ON v BEGIN SELECT 1; END;
        CREATE TRIGGER post AFTER INSERT ON orders BEGIN SELECT new.emial; END;";
    let node = shop();
    repeat(
        &node.tables.sql,
        &[Migration { name: "m2".to_owned(), sql: broken.to_owned(), exact: None }],
    )
    .unwrap();

    for sql in ["CREATE TABLE more (a)", "DROP TRIGGER post", "DROP VIEW v"] {
        assert_eq!(outcome(&node, &[broken, sql]), "", "{sql}");
    }
    let wrong_again =
        "DROP TRIGGER post; CREATE TRIGGER post AFTER INSERT ON orders BEGIN SELECT new.mail; END";
    assert!(outcome(&node, &[broken, wrong_again]).contains("no such column: new.mail"));

    for later in ["DROP VIEW v; DROP TRIGGER post", "-- outrigger: has run m2"] {
        assert_eq!(checked().migrate(&[SHOP, broken, later]), "ok", "{later}");
    }
}
