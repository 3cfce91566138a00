//! Rows of a past moment come back beside later ones, through a leader and a copy.

mod migrated;

use std::path::Path;

use protocol::tables::edits::{Merge, Taken, Tally};

use super::editing::Pair;
use super::*;
use crate::tables::sources::{ReturningRows, RowRequest};

const SHOP: &str = "
    CREATE TABLE customers (name TEXT PRIMARY KEY, last_order REFERENCES orders ON DELETE SET NULL);
    CREATE TABLE orders (id INTEGER PRIMARY KEY, customer REFERENCES customers, code UNIQUE ON CONFLICT REPLACE, twin REFERENCES orders);
    CREATE TABLE items (id INTEGER PRIMARY KEY AUTOINCREMENT, parent REFERENCES orders ON DELETE CASCADE);
    CREATE TABLE parts (item REFERENCES items ON DELETE CASCADE, n, PRIMARY KEY (item, n)) WITHOUT ROWID;
    CREATE VIRTUAL TABLE codes USING fts5(code, content = orders, content_rowid = id);
    CREATE TABLE seen (id PRIMARY KEY);
    CREATE TRIGGER learn AFTER INSERT ON orders BEGIN
        INSERT INTO codes (rowid, code) VALUES (new.id, new.code); INSERT OR IGNORE INTO seen VALUES (new.id);
    END;
    CREATE TRIGGER forget AFTER DELETE ON orders BEGIN INSERT INTO codes (codes, rowid, code) VALUES ('delete', old.id, old.code); END;
    INSERT INTO customers VALUES ('ann', 6), ('bob', NULL);
    INSERT INTO orders VALUES (1, 'ann', 'a', NULL), (2, 'ann', 'b', NULL), (3, 'ann', 'c', NULL), (4, 'bob', 'd', NULL),
        (5, 'ann', 'e', 6), (6, 'ann', 'f', 5), (7, 'ann', 'g', NULL);
    INSERT INTO items SELECT id, id FROM orders;
    INSERT INTO parts SELECT id, 1 FROM items;";
const CAREFUL: Merge = Merge { taken: Taken::Leave, fires_triggers: true };

fn request(table: &str, merge: Merge) -> RowRequest<'_> {
    RowRequest {
        table,
        condition: None,
        merge,
        trusts_parents: false,
        accepts_changes: false,
        accepts_duplicates: false,
        migrates: true,
        migrations: None,
    }
}

/// Returns the reason of a refusal as the error.
fn try_request(
    pair: &Pair,
    past: &Path,
    request: &RowRequest<'_>,
) -> Result<ReturningRows, Box<str>> {
    let copy = past.with_extension("copy");
    std::fs::copy(past, &copy).unwrap();
    ReturningRows::choose((&copy, &pair.save("present")), request)
        .map_err(|it| it.to_string().into())
}

fn choose(pair: &Pair, past: &Path, condition: &str, merge: Merge) -> ReturningRows {
    // The trigger `learn` notes each new id.
    let all = RowRequest { accepts_changes: true, ..request("Orders", merge) };
    try_request(pair, past, &RowRequest { condition: Some(condition), ..all }).unwrap()
}

fn send(pair: &mut Pair, returning: &ReturningRows) -> Vec<Tally> {
    let mut result = Value::Null;
    pair.import = (pair.import.0 + 1, 0);
    returning.send(&mut |step, _| pair.step(step).map(|it| result = it)).unwrap();
    assert_eq!(pair.rows("PRAGMA foreign_key_check"), "[]");
    serde_json::from_value(result).unwrap()
}

fn ids(pair: &Pair) -> String {
    let of = |column, table| {
        format!("(SELECT group_concat({column}, '' ORDER BY {column}) FROM {table})")
    };
    pair.rows(&format!(
        "SELECT {}, {}, {}, {}",
        of("code", "orders"),
        of("parent", "items"),
        of("item", "parts"),
        of("last_order", "customers")
    ))
}

#[test]
fn deleted_rows_come_back_with_their_cascades_and_no_later_row_is_touched() {
    let mut pair = Pair::with(SHOP);
    let past = pair.save("past");
    pair.write("DELETE FROM orders; DELETE FROM customers WHERE name = 'bob'; INSERT INTO orders (code) VALUES ('x'), ('y'); UPDATE orders SET code = code");
    pair.write("INSERT INTO orders (id, code) VALUES (20, 'c')");
    let returning = choose(&pair, &past, "true", CAREFUL);
    let orders = &returning.tallies[0];
    assert_eq!(
        [&orders.differing, &orders.refused, &orders.orphans].map(|it| it.named.join(",")),
        ["1..2", "3", "4"]
    );
    assert_eq!((orders.added, orders.differing.count), (3, 2));
    assert_eq!(ids(&pair), r#"[["cxy",null,null,null]]"#, "so far it was only tried");

    // The cluster decides again.
    pair.write("INSERT INTO orders (id, code) VALUES (7, 'z')");
    let written = send(&mut pair, &returning);
    drop(returning);
    assert_eq!((written[0].added, written[0].differing.named.join(",")), (2, "7".to_owned()));
    assert_eq!(ids(&pair), r#"[["cefxyz","56","56","6"]]"#);
    assert_eq!(pair.rows("SELECT rowid FROM codes('e')"), "[[5]]");
    assert_eq!(
        choose(&pair, &past, "id IN (5, 6)", CAREFUL).tallies,
        [Tally { equal: 2, ..Tally::default() }]
    );
}

#[test]
fn changed_row_is_replaced_only_on_request_and_its_deleted_children_stay_away() {
    let mut pair = Pair::with(SHOP);
    let past = pair.save("past");
    pair.write("UPDATE orders SET customer = NULL; DELETE FROM items WHERE id = 1");
    let condition = "customer IN (SELECT customer FROM orders WHERE id = 1) -- in the past";
    let returning = choose(&pair, &past, condition, Merge { taken: Taken::Overwrite, ..CAREFUL });
    assert_eq!(send(&mut pair, &returning)[0].replaced.count, 6);
    assert_eq!(pair.rows("SELECT id FROM orders WHERE customer IS NULL"), "[[4]]");
    assert_eq!(ids(&pair), r#"[["abcdefg","234567","234567","6"]]"#);
}

#[test]
fn rows_come_back_after_a_migration_and_without_triggers_the_search_is_rebuilt() {
    let mut pair = Pair::with(SHOP);
    let past = pair.save("past");
    pair.leader
        .tables
        .serve(declaration(&[SHOP, "DROP TABLE parts; ALTER TABLE orders ADD state DEFAULT 'old'"]))
        .unwrap();
    pair.write("DELETE FROM orders; DELETE FROM seen");
    let returning = choose(&pair, &past, "id < 3", Merge { fires_triggers: false, ..CAREFUL });
    send(&mut pair, &returning);
    let all = "SELECT state, (SELECT count(*) FROM items), (SELECT count(*) FROM seen) FROM orders WHERE id IN (SELECT rowid FROM codes('b'))";
    assert_eq!(pair.rows(all), r#"[["old",2,0]]"#);
    pair.write("INSERT INTO orders (code) VALUES ('new')");
    assert_eq!(pair.rows("SELECT id FROM seen"), "[[3]]", "triggers fire again");
}

/// Deletes or changes rows, and brings back all rows of a table.
fn undo(
    schema: &str,
    mistake: &str,
    table: &str,
    merge: Merge,
    trusts_parents: bool,
) -> (Pair, ReturningRows) {
    let mut pair = Pair::with(schema);
    let past = pair.save("past");
    pair.write(mistake);
    let returning =
        try_request(&pair, &past, &RowRequest { trusts_parents, ..request(table, merge) }).unwrap();
    send(&mut pair, &returning);
    (pair, returning)
}

/// The cases from here on were found by a review.
#[test]
fn child_does_not_go_to_a_new_row_that_may_have_the_id_of_its_parent() {
    let mistake = "UPDATE orders SET customer = NULL WHERE id = 2; DELETE FROM orders WHERE id = 7; DELETE FROM items; INSERT INTO orders (code) VALUES ('new')";
    let (pair, returning) = undo(SHOP, mistake, "items", CAREFUL, false);
    assert_eq!(ids(&pair), r#"[["abcdefnew","123456","123456","6"]]"#);
    assert!(
        returning.notes[0].contains("--same-parents")
            && returning.tallies[0].orphans.named == ["7"]
    );
    assert!(ids(&undo(SHOP, mistake, "items", CAREFUL, true).0).contains("1234567"));
}

#[test]
fn replaced_row_deletes_no_other_row_whatever_its_table_says() {
    let mistake =
        "UPDATE orders SET code = 'x' WHERE id = 1; INSERT INTO orders (code) VALUES ('a')";
    let (pair, returning) =
        undo(SHOP, mistake, "orders", Merge { taken: Taken::Overwrite, ..CAREFUL }, false);
    assert_eq!(
        (returning.tallies[0].refused.count, &*pair.rows("SELECT count(*) FROM orders")),
        (1, "[[8]]")
    );
}

#[test]
fn child_finds_its_parent_by_the_collation_and_the_affinity_of_the_parent() {
    let schema = "CREATE TABLE p (id INTEGER PRIMARY KEY, name TEXT UNIQUE COLLATE NOCASE); INSERT INTO p VALUES (1, 'ann');
        CREATE TABLE c (name REFERENCES p (name) ON DELETE CASCADE, id TEXT REFERENCES p ON DELETE CASCADE);
        INSERT INTO c VALUES ('ann', NULL), ('Ann', NULL), (NULL, 1)";
    assert_eq!(
        undo(schema, "DELETE FROM p", "p", CAREFUL, false).0.rows("SELECT count(*) FROM c"),
        "[[3]]"
    );
}

#[test]
fn search_that_has_only_some_rows_is_not_rebuilt() {
    let schema = "CREATE TABLE d (text); INSERT INTO d VALUES ('draft'), ('other'); CREATE VIRTUAL TABLE s USING fts5(text, content = d)";
    let (pair, _) = undo(
        schema,
        "DELETE FROM d WHERE rowid = 2",
        "d",
        Merge { fires_triggers: false, ..CAREFUL },
        false,
    );
    assert_eq!(pair.rows("SELECT count(*), (SELECT count(*) FROM s('draft')) FROM d"), "[[2,0]]");
}

/// With a search of all rows for each link of the chain, this would take a quarter of an hour.
#[test]
fn long_chain_whose_first_key_is_taken_stays_away() {
    let schema = "CREATE TABLE chain (id INTEGER PRIMARY KEY, previous INTEGER REFERENCES chain, v); CREATE INDEX links ON chain (previous);
        WITH n(i) AS (VALUES (1) UNION ALL SELECT i + 1 FROM n LIMIT 30000) INSERT INTO chain SELECT i, nullif(i - 1, 0), 0 FROM n";
    let (_, returning) = undo(
        schema,
        "DELETE FROM chain; INSERT INTO chain (v) VALUES (1)",
        "chain",
        CAREFUL,
        false,
    );
    assert_eq!(returning.tallies[0].orphans.named, ["2..30000"]);
}

/// Found by a trial: orders came back without their lines, and nothing said which.
#[test]
fn order_whose_lines_have_lost_their_ids_stays_away_whole_and_comes_back_with_new_ids() {
    let mut pair = Pair::with(
        "CREATE TABLE orders (id INTEGER PRIMARY KEY, who); INSERT INTO orders VALUES (1, 'a'), (2, 'b'), (3, 'c');
         CREATE TABLE lines (id INTEGER PRIMARY KEY, parent INTEGER REFERENCES orders ON DELETE CASCADE, what);
         INSERT INTO lines VALUES (1, 1, 'tea'), (2, 2, 'b1'), (3, 2, 'b2'), (4, 3, 'c1');
         CREATE TABLE notes (id INTEGER PRIMARY KEY REFERENCES orders ON DELETE CASCADE, text); INSERT INTO notes VALUES (1, 'of a')",
    );
    let past = pair.save("past");
    pair.write("DELETE FROM orders; INSERT INTO orders (who) VALUES ('x'); INSERT INTO lines (parent, what) VALUES (1, 'tea'), (1, 'x2'); INSERT INTO notes VALUES (1, 'of x')");
    let all = "SELECT group_concat(orders.id || who || ':' || what || coalesce(' ' || text, ''), ', ' ORDER BY who, what) \
               FROM orders LEFT JOIN lines ON parent = orders.id LEFT JOIN notes ON notes.id = orders.id";
    let careful = choose(&pair, &past, "true", CAREFUL);
    assert_eq!(
        [&careful.tallies[0].differing.named, &careful.tallies[0].incomplete.named],
        [&["1"], &["2"]]
    );
    send(&mut pair, &careful);
    drop(careful);
    assert_eq!(pair.rows(all), r#"[["3c:c1, 1x:tea of x, 1x:x2 of x"]]"#);

    let rest = choose(&pair, &past, "true", Merge { taken: Taken::Renumber, ..CAREFUL });
    // It takes the id that the trial has given out.
    pair.write("INSERT INTO orders (who) VALUES ('y')");
    let (old, new) = send(&mut pair, &rest).remove(0).renumbered;
    assert_eq!([old.named, new.named], [["1"], ["5"]]);
    assert_eq!(
        pair.rows(all),
        r#"[["5a:tea of a, 2b:b1, 2b:b2, 3c:c1, 1x:tea of x, 1x:x2 of x"]]"#
    );
}

const FAMILY: &str = "
    CREATE TABLE people (id INTEGER PRIMARY KEY, name); INSERT INTO people VALUES (1, 'ann');
    CREATE TABLE orders (id INTEGER PRIMARY KEY, person INTEGER REFERENCES people ON DELETE CASCADE, what); INSERT INTO orders VALUES (1, 1, 'old');
    CREATE TABLE shipments (id INTEGER PRIMARY KEY, parent INTEGER REFERENCES orders ON DELETE CASCADE); INSERT INTO shipments VALUES (1, 1);
    CREATE TABLE parcels (id INTEGER PRIMARY KEY, parent INTEGER REFERENCES shipments ON DELETE CASCADE); INSERT INTO parcels VALUES (1, 1);";
const NEW_IDS: Merge = Merge { taken: Taken::Renumber, ..CAREFUL };

#[test]
fn new_ids_give_no_row_to_a_stranger_and_reach_the_children_of_a_row_that_looks_the_same() {
    let new_order = "INSERT INTO orders VALUES (1, 1, 'new'); INSERT INTO shipments VALUES (1, 1)";
    let mistake = format!("DELETE FROM people; INSERT INTO people VALUES (1, 'bob'); {new_order}");
    assert_eq!(
        undo(FAMILY, &mistake, "orders", NEW_IDS, false).0.rows("SELECT what FROM orders"),
        r#"[["new"]]"#
    );
    let (pair, _) =
        undo(FAMILY, &format!("DELETE FROM orders; {new_order}"), "orders", NEW_IDS, false);
    let all = "SELECT what FROM parcels JOIN shipments ON shipments.id = parcels.parent JOIN orders ON orders.id = shipments.parent";
    assert_eq!(pair.rows(all), r#"[["old"]]"#);
}

#[test]
fn stranger_gets_no_reference_back_and_is_named_for_a_key_without_a_cascade() {
    let schema = "CREATE TABLE teams (name PRIMARY KEY); INSERT INTO teams VALUES ('admins');
        CREATE TABLE users (id INTEGER PRIMARY KEY, name, team REFERENCES teams ON DELETE SET NULL); INSERT INTO users VALUES (1, 'ann', 'admins');
        CREATE TABLE posts (author REFERENCES users); INSERT INTO posts VALUES (1)";
    let mistake = "DELETE FROM posts; DELETE FROM teams; DELETE FROM users; INSERT INTO users (name) VALUES ('bob')";
    assert_eq!(
        undo(schema, mistake, "teams", CAREFUL, false).0.rows("SELECT name, team FROM users"),
        r#"[["bob",null]]"#
    );
    assert!(undo(schema, mistake, "posts", CAREFUL, false).1.notes[0].contains("from id 1 on"));
}

#[test]
fn new_ids_leave_equal_rows_of_the_same_table_and_are_refused_within_a_longer_key() {
    let chain = "CREATE TABLE chain (id INTEGER PRIMARY KEY, previous REFERENCES chain ON DELETE CASCADE, v); INSERT INTO chain VALUES (1, NULL, 0), (2, 1, 0)";
    let (pair, _) = undo(chain, "UPDATE chain SET v = 1 WHERE id = 1", "chain", NEW_IDS, false);
    assert_eq!(pair.rows("SELECT * FROM chain"), "[[1,null,1],[2,1,0],[3,null,0]]");
    let mut pair = Pair::with(
        "CREATE TABLE o (id INTEGER PRIMARY KEY, v); CREATE TABLE l (o REFERENCES o ON DELETE CASCADE, n, PRIMARY KEY (o, n));
         CREATE TABLE g (o, n, FOREIGN KEY (o, n) REFERENCES l ON DELETE CASCADE); INSERT INTO o VALUES (1, 0); INSERT INTO l VALUES (1, 1)",
    );
    let past = pair.save("past");
    pair.write("DELETE FROM o; INSERT INTO o VALUES (1, 1)");
    let refusal = try_request(&pair, &past, &request("o", NEW_IDS)).err().unwrap();
    assert!(refusal.contains("by which g refers to l"), "{refusal}");
}

/// The cases from here on were found by a trial as an operator.
#[test]
fn rows_that_a_trigger_would_change_are_refused_and_a_replaced_row_gets_a_note() {
    let mut pair = Pair::with(
        "CREATE TABLE invoices (id INTEGER PRIMARY KEY, total DEFAULT 0, edits DEFAULT 0); INSERT INTO invoices (id) VALUES (1);
         CREATE TABLE lines (id INTEGER PRIMARY KEY, invoice REFERENCES invoices ON DELETE CASCADE, amount);
         CREATE TRIGGER sum AFTER INSERT ON lines BEGIN UPDATE invoices SET total = total + new.amount WHERE id = new.invoice; END;
         INSERT INTO lines VALUES (1, 1, 10), (2, 1, 20);
         CREATE TRIGGER count AFTER UPDATE OF total ON invoices BEGIN UPDATE invoices SET edits = old.edits + 1; END;
         CREATE TRIGGER fee AFTER INSERT ON invoices BEGIN INSERT INTO lines VALUES (9, new.id, 0); END",
    );
    let (past, all) = (pair.save("past"), request("invoices", CAREFUL));
    pair.write("DELETE FROM invoices");
    let refusal = try_request(&pair, &past, &all).err().unwrap();
    assert!(refusal.contains("invoices.total is 60 in place of 30 in the row 1"), "{refusal}");
    let notes = try_request(&pair, &past, &RowRequest { accepts_changes: true, ..all })
        .unwrap()
        .notes
        .concat();
    assert!(
        notes.contains("is 60") && notes.contains("also change other rows, of lines"),
        "{notes}"
    );
    let quiet = request("invoices", Merge { fires_triggers: false, ..CAREFUL });
    let returning = try_request(&pair, &past, &quiet).unwrap();
    send(&mut pair, &returning);
    drop(returning);
    assert_eq!(pair.rows("SELECT total, sum(amount) FROM invoices, lines"), "[[30,30]]");
    pair.write("UPDATE invoices SET total = 0");
    let replacing = request("invoices", Merge { taken: Taken::Overwrite, ..CAREFUL });
    assert!(
        try_request(&pair, &past, &replacing).unwrap().notes[0].contains("invoices.edits is 2")
    );
}

#[test]
fn rows_of_a_table_without_a_key_get_new_ids() {
    let schema = "CREATE TABLE events (what); INSERT INTO events VALUES ('a'), ('b')";
    let mistake = "DELETE FROM events; INSERT INTO events VALUES ('c')";
    let (pair, _) = undo(schema, mistake, "events", NEW_IDS, false);
    assert_eq!(pair.rows("SELECT rowid, what FROM events"), r#"[[1,"c"],[2,"b"],[3,"a"]]"#);
}

#[test]
fn children_of_a_generated_key_come_back_and_new_ids_must_not_change_that_key() {
    let schema = "CREATE TABLE p (id INTEGER PRIMARY KEY, code AS ('p' || id) UNIQUE, v); INSERT INTO p VALUES (1, 'old');
        CREATE TABLE c (code REFERENCES p (code) ON DELETE CASCADE); INSERT INTO c VALUES ('p1')";
    let (mut pair, _) = undo(schema, "DELETE FROM p", "p", CAREFUL, false);
    assert_eq!(pair.rows("SELECT v FROM p JOIN c USING (code)"), r#"[["old"]]"#);
    let past = pair.save("past");
    pair.write("DELETE FROM p; INSERT INTO p VALUES (1, 'new')");
    let refusal = try_request(&pair, &past, &request("p", NEW_IDS)).err().unwrap();
    assert!(refusal.contains("p.code, which is generated"), "{refusal}");
}

#[test]
fn reference_that_has_got_its_default_comes_back_unless_it_has_changed_since() {
    let schema = "CREATE TABLE teams (name PRIMARY KEY); INSERT INTO teams VALUES ('none'), ('a'), ('b'), (0);
        CREATE TABLE users (name PRIMARY KEY, team DEFAULT \"none\" REFERENCES teams ON DELETE SET DEFAULT,
            other DEFAULT (1 - 1) REFERENCES teams ON DELETE SET DEFAULT);
        INSERT INTO users VALUES ('ann', 'a', 'a'), ('bob', 'a', NULL)";
    let mistake =
        "DELETE FROM teams WHERE name = 'a'; UPDATE users SET team = 'b' WHERE name = 'bob'";
    let (pair, _) = undo(schema, mistake, "teams", CAREFUL, false);
    assert_eq!(pair.rows("SELECT team, other FROM users"), r#"[["a","a"],["b",null]]"#);
}
