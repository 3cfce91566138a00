//! What live queries and the numbers of functions learn from the tables.

use prost::Message;
use protocol::tables::functions::{Function, Functions, Kind};
use protocol::tables::live::{Reading, WORKFLOWS};

use super::running_once::{commit, commit_on_all, copy, run};
use super::*;
use crate::machine::tables::Observed;

const SHOP: &str = "
    CREATE TABLE Items (id INTEGER PRIMARY KEY AUTOINCREMENT, name TEXT);
    CREATE TABLE stock (id REFERENCES items ON DELETE CASCADE, count);
    CREATE TABLE audit (what);
    CREATE TABLE other (v);
    CREATE VIEW stocked AS SELECT name FROM items JOIN stock USING (id);
    CREATE VIRTUAL TABLE search USING fts5(name, content='items', content_rowid='id');
    CREATE VIRTUAL TABLE terms USING fts5vocab(search, row);
    CREATE TABLE terms_data (v);
    CREATE TRIGGER audited AFTER UPDATE ON stock BEGIN INSERT INTO audit VALUES (new.count); END;";

/// Like the library of a program, it says that a query has not read the time.
struct Timeless;

impl Rules for Timeless {
    fn run(&self, run: &Run<'_>, deadline: Instant, reply: &mut Reply<'_>) -> Result<End, Broken> {
        run.remarks.set(Remarks { is_timeless: true, ..Remarks::default() }).unwrap();
        Script.run(run, deadline, reply)
    }
}

/// A leader, and a copy that repeats its writes.
fn shop() -> [Node; 2] {
    let [mut leader, mut copy] = [copy(), copy()];
    leader.tables.limit = Duration::from_mins(1);
    leader.tables.serve(declaration(&[SHOP])).unwrap();
    let rows = ["INSERT INTO items (name) VALUES ('tea')", "INSERT INTO stock VALUES (1, 5)"];
    let ran = run(&mut leader, &[json!(rows)]);
    commit_on_all([&mut leader, &mut copy], &ran);
    [leader, copy]
}

fn watch(node: &Node, rules: &dyn Rules, ask: &Value) -> Reading {
    let query = TablesQuery { is_watched: true, ..TablesQuery::new(call(json!([ask])), 0) };
    let mut reader = Reader::new(Arc::clone(node.tables.database()), 0);
    let answer = reader.answer((rules, &declaration(&[])), &query, Instant::now());
    let CommandResult::Done(reading) = answer.unwrap().unwrap() else { panic!("{ask} has failed") };
    Reading::decode(reading).unwrap()
}

fn numbers(node: &Node) -> Functions {
    Arc::clone(node.tables.database()).functions(false)
}

fn function(node: &Node, kind: Kind) -> Function {
    numbers(node).functions.into_iter().find(|it| it.kind == kind).unwrap()
}

#[test]
fn write_outdates_the_queries_that_can_see_it_and_no_other() {
    let start = json!({"start": "flow", "id": "w", "args": {"waits": []}});
    for (query, write, is_outdated) in [
        (json!("SELECT count(*) FROM ITEMS"), json!("INSERT INTO items DEFAULT VALUES"), true),
        (json!("SELECT * FROM items"), json!("INSERT INTO other VALUES (1)"), false),
        (json!("SELECT * FROM items -- other"), json!("INSERT INTO other VALUES (1)"), false),
        (json!("SELECT * FROM \"other\""), json!("DELETE FROM other"), true),
        // SQLite's authorizer names no column of stock here.
        (json!("SELECT * FROM stocked"), json!("DELETE FROM stock"), true),
        (json!("SELECT * FROM stock"), json!("DELETE FROM items"), true),
        (json!("SELECT * FROM audit"), json!("UPDATE stock SET count = 4"), true),
        (json!("SELECT name FROM search"), json!("UPDATE items SET name = 'mate'"), true),
        (json!("SELECT name FROM search"), json!("UPDATE stock SET count = 4"), false),
        (json!("SELECT * FROM sqlite_sequence"), json!("INSERT INTO items DEFAULT VALUES"), true),
        // The judge of live queries has found these three.
        (json!("SELECT * FROM terms_data"), json!("INSERT INTO terms_data VALUES (1)"), true),
        (json!("SELECT * FROM other\u{a0}"), json!("INSERT INTO other VALUES (1)"), true),
        (json!("SELECT sum(ncell) FROM dbstat"), json!("INSERT INTO other VALUES (1)"), true),
        (json!({"workflow": "w"}), start.clone(), true),
        (json!({"workflow": "w"}), timer(1_000, &[]), false),
        (json!("SELECT * FROM items"), start, false),
    ] {
        let mut nodes = shop();
        let before = nodes.each_ref().map(|node| {
            (node.tables.database().written().borrow().generation, watch(node, &Timeless, &query))
        });
        let ran = run(&mut nodes[0], &[json!([write])]);
        for (node, (generation, reading)) in nodes.iter_mut().zip(before) {
            let written = node.tables.database().written();
            assert!(!written.borrow().outdates(&reading, generation), "it is not committed");
            assert_eq!(commit(node, &ran), None);
            let written = written.borrow().clone();
            assert_eq!(written.outdates(&reading, generation), is_outdated, "{query}, {write}");
            assert!(!written.outdates(&watch(node, &Timeless, &query), generation));
        }
    }
}

#[test]
fn workflow_is_watched_before_the_node_has_a_table_for_it() {
    assert_eq!(watch(&copy(), &Timeless, &json!({"workflow": "w"})).tables, [WORKFLOWS]);
}

#[test]
fn restore_and_new_version_outdate_every_query() {
    let [mut node, other] = shop();
    let (written, reading) = (node.tables.database().written(), Reading::default());
    let generation = written.borrow().generation;
    node.restore(&bytes(other.tables.storage.snapshot())).unwrap();
    assert!(written.borrow().outdates(&reading, generation));
    let generation = written.borrow().generation;
    node.tables.serve(declaration(&[SHOP])).unwrap();
    assert!(written.borrow().outdates(&reading, generation));
}

#[test]
fn query_counts_as_reading_the_time_unless_its_sql_and_its_library_say_no() {
    let [node, _] = shop();
    let has_read = |rules, sql| watch(&node, rules, &json!(sql)).has_read_time;
    assert!(has_read(&Timeless, "SELECT unixepoch()"));
    assert!(has_read(&Timeless, "SELECT current_timestamp"));
    assert!(!has_read(&Timeless, "SELECT date('2026-01-01')"));
    assert!(has_read(&Script, "SELECT 1"));
    let refused = watch(&node, &Timeless, &json!("SELECT nothing FROM items"));
    assert_eq!((refused.is_refused, refused.tables), (true, vec!["items".to_owned()]));
}

#[test]
fn calls_are_counted_by_their_end_and_made_up_names_add_nothing() {
    let [mut node, _] = shop();
    let ran = run(&mut node, &[json!(["raise"]), json!(["raise"]), json!(["SELECT nothing"])]);
    commit(&mut node, &ran);
    assert!(node.query("made_up").contains("UnknownName"));
    let Function { counts, buckets, minutes, .. } = function(&node, Kind::Command);
    assert_eq!((counts.calls, counts.refusals, counts.failures), (4, 1, 2));
    assert_eq!(buckets.iter().sum::<u64>(), 4);
    assert_eq!(minutes.iter().map(|it| it.counts.calls).sum::<u64>(), 4);
    let all = numbers(&node);
    assert_eq!((all.functions.len(), all.functions[1].counts.calls), (2, 0));
    let [failure] = &all.failures[..] else { panic!("{all:?}") };
    assert_eq!((&*failure.name, failure.count, &*failure.error), ("run", 2, "a bug"));

    drop(node.tables.purge().unwrap());
    assert_eq!(numbers(&node).failures, []);
}

#[test]
fn names_that_a_program_makes_up_share_one_queue_beyond_a_limit() {
    let [mut node, _] = shop();
    let timers = (0..300).map(|it| json!({"timer": format!("t{it}"), "after_ms": 1_u64 << 50}));
    let ran = run(&mut node, &[timers.chain([json!({"effect": "mail"})]).collect()]);
    commit(&mut node, &ran);
    // Each call waits for a moment, until the queues are counted.
    let mut counts = (0..200).map(|_| Arc::clone(node.tables.database()).functions(true).functions);
    let all = counts.find(|all| all.iter().any(|it| it.queue.is_some())).unwrap();
    let queues = || all.iter().filter(|it| it.kind == Kind::Timer).filter_map(|it| it.queue);
    assert_eq!((queues().count(), queues().map(|it| it.waiting).sum::<u64>()), (251, 300));
    assert!(queues().all(|it| it.age_ms == 0), "a timer that is not due has no age");
    let effects = all.iter().find(|it| it.kind == Kind::Effect).unwrap().queue.unwrap();
    assert!(effects.waiting == 1 && effects.age_ms > 0, "{effects:?}");
}

#[test]
fn slow_call_names_its_statement_and_plan_without_values() {
    let [node, _] = shop();
    let sql = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < ?) \
               SELECT count(*) FROM n, items WHERE name <> 'secret'";
    // The machine decides how many rows are slow.
    let slow = (18..30).find_map(|power| {
        node.query(&call(json!(["SELECT 1", {"sql": sql, "values": [1 << power]}])));
        function(&node, Kind::Query)
            .slow
            .filter(|it| it.statement.as_ref().is_some_and(|it| it.plan.len() > 1))
    });
    let statement = slow.unwrap().statement.unwrap();
    assert!(statement.sql.ends_with("i < ?) SELECT count(*) FROM n, items WHERE name <> ?"));
    assert!(statement.plan.iter().any(|it| it == "SCAN items"), "{:?}", statement.plan);
}

/// Found by the judge of live queries.
#[test]
fn each_spelling_of_a_cached_statement_names_its_tables() {
    let [mut leader, _] = shop();
    for sql in
        ["VALUES (?1 )", "VALUES (?1 ) ", "VALUES (?1 )\u{a0}", "SELECT ?2 , ?1 ", "SELECT $2, $1"]
    {
        let (table, values) =
            if sql.contains(',') { ("stock", json!([2, 1])) } else { ("other", json!([1])) };
        let sql = format!("INSERT INTO {table} {sql}");
        let ran = run(&mut leader, &[json!([{"sql": sql, "values": values}])]);
        let writes = describe_writes(&ran.runs[0].writes).unwrap();
        assert_eq!(writes["tables"], json!([table]), "{sql}: {}", running_once::results(&ran)[0]);
    }
}

#[test]
fn query_about_the_file_or_the_log_runs_again_by_the_time() {
    let [leader, _] = shop();
    for (query, is_timed) in [
        ("SELECT entry_index()", true),
        ("PRAGMA page_count", true),
        ("SELECT * FROM pragma_foreign_key_check", true),
        ("SELECT * FROM items", false),
    ] {
        assert_eq!(watch(&leader, &Timeless, &json!(query)).has_read_time, is_timed, "{query}");
    }
}
