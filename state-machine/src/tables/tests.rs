//! The arguments of each call list what the program asks for.

mod admission;
mod damage_tests;
mod editing;
mod importing;
mod leaps;
mod lists;
mod merging;
mod migrating;
mod observing;
mod old_levels;
mod ordinary;
mod running_once;
mod snapshots;
mod statements;
mod turns;
mod unfinished;
mod wal;
mod workflows;

use std::collections::BTreeMap;
use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use proptest::prelude::*;
use protocol::level::{self, Level};
use protocol::machine::Trace;
use protocol::machine::agenda::MAX_WAITING_EFFECTS;
use protocol::machine::timers::Selection;
use protocol::tables::execution::{AbortedRun, Cause, EntryWrites, Ran, Repetition};
use rusqlite::Connection;
use serde_json::value::to_raw_value;
use serde_json::{Value, json};
use tempfile::TempDir;

use super::sql::{FILE, failure, functions};
use super::*;
use crate::machine::tables::TablesQuery;
use crate::machine::{CommandResult, Entry, Event, LogId, MachineError, Position, RestoreFailure};

const NOON_MS: u64 = 1_767_268_800_000;
const SCHEMA: &str = "
    CREATE TABLE t (id INTEGER PRIMARY KEY, v UNIQUE);
    CREATE TABLE child (parent REFERENCES t ON DELETE CASCADE DEFERRABLE INITIALLY DEFERRED);";

/// Asks for each item of `asks`; a text is SQL. Returns the last answer. Its other items end the run.
/// After a first item `catch`, it goes on after errors.
struct Script;

impl Rules for Script {
    fn run(&self, run: &Run<'_>, _: Instant, reply: &mut Reply<'_>) -> Result<End, Broken> {
        let (args, mut last) =
            (serde_json::from_str::<Value>(run.args.get()).unwrap(), Value::Null);
        if run.workflow.is_some() {
            return Ok(workflows::replay(run, false));
        }
        let Some(asks) = args["asks"].as_array() else {
            return Ok(End::Raised("no asks".to_owned()));
        };
        let catches = asks.first().is_some_and(|it| it == "catch");
        for ask in &asks[catches.into()..] {
            let ask = match ask.as_str() {
                Some("raise") => return Ok(End::Raised("a bug".to_owned())),
                Some("die") => return Err(Broken::Other("it has ended".to_owned())),
                Some("hang") => return Err(Broken::Hangs),
                Some("outcome") => {
                    json!({"sql": "INSERT INTO t (v) VALUES (?)", "values": [run.outcome.unwrap().get()]})
                }
                Some(sql) => json!({"sql": sql}),
                None => ask.clone(),
            };
            let answer = [b"{", &reply(&to_raw_value(&ask).unwrap()).members[..], b"}"].concat();
            let answer: Value = serde_json::from_slice(&answer).unwrap();
            if let Some(error) = answer.get("error").filter(|_| !catches) {
                let [kind, detail] = ["kind", "detail"].map(|name| error[name].as_str().unwrap());
                return Ok(End::Refused(protocol::tables::Refusal::new(kind, detail)));
            }
            last = answer.get("rows").unwrap_or(&answer["value"]).clone();
        }
        Ok(End::Value(last.to_string().into()))
    }
}

struct Node {
    tables: Tables,
    time_ms: u64,
    directory: TempDir,
}

fn declaration(migrations: &[&str]) -> Arc<Declaration> {
    let listed: Vec<_> = (1..)
        .zip(migrations)
        .map(|(n, sql)| json!({"name": format!("m{n}"), "sql": sql}))
        .collect();
    let tables = json!({"migrations": listed, "commands": {"run": {}}, "queries": {"run": {}}});
    Arc::new(Declaration::read(None, &tables).unwrap())
}

#[allow(clippy::needless_pass_by_value, reason = "callers write it in place")]
fn call(asks: Value) -> String {
    format!("run {}", json!({"asks": asks}))
}

fn text(result: &CommandResult) -> String {
    match result {
        CommandResult::Done(it) | CommandResult::Refused(it) => {
            String::from_utf8(it.to_vec()).unwrap()
        }
        CommandResult::Skipped => String::new(),
    }
}

impl Node {
    fn new() -> Self {
        Self::open(tempfile::tempdir().unwrap())
    }

    fn open(directory: TempDir) -> Self {
        let mut tables = Tables::open(directory.path(), 7 << 96, Duration::from_mins(1)).unwrap();
        tables.serve(declaration(&[SCHEMA])).unwrap();
        Self { tables, time_ms: NOON_MS, directory }
    }

    /// Returns a node whose entries are of an earlier release, and run on each copy.
    fn at_old_level(level: Level) -> Self {
        let mut node = Self::new();
        node.tables.note_level(level);
        node
    }

    fn entries(&self, commands: &[String]) -> Vec<Entry> {
        let mut entries: Vec<_> =
            commands.iter().map(|it| Entry::with_command(it.clone())).collect();
        for entry in &mut entries {
            entry.header.time_ms = self.time_ms;
        }
        entries
    }

    /// Does what the only node of a cluster does. Work that breaks the program is given up when its first run is aborted.
    fn apply(&mut self, rules: &dyn Rules, mut entries: &[Entry]) -> Result<Vec<String>, Fault> {
        if self.tables.level < level::FLOOR {
            return Ok(self.tables.apply(rules, entries)?.iter().map(text).collect());
        }

        let mut results = Vec::new();
        let mut given_up = Vec::<AbortedRun>::new();
        while !entries.is_empty() {
            let options = RunOptions {
                rules,
                given_up: &given_up,
                budget: Duration::MAX,
                free_bytes: None,
                elapsed: &Duration::default,
                records_changes: false,
            };
            let ran = self.tables.run_once(options, entries).map_err(Fault::Machine)?.0;
            let count = ran.last_index - self.tables.applied().index;
            if count > 0 {
                assert_eq!(running_once::commit(self, &ran), None);
            }
            results.extend(running_once::results(&ran));
            entries = &entries[usize::try_from(count).unwrap()..];

            match ran.aborted_run {
                Some(aborted_run)
                    if matches!(aborted_run.cause(), Cause::Migrations | Cause::Level) =>
                {
                    return Err(Fault::Migration {
                        entry: aborted_run.entry,
                        reason: aborted_run.reason,
                    });
                }
                aborted_run => given_up.extend(aborted_run),
            }
            assert!(given_up.len() < 10, "{given_up:?}");
        }
        Ok(results)
    }

    fn batch(&mut self, commands: &[String]) -> Result<Vec<String>, Fault> {
        self.apply(&Script, &self.entries(commands))
    }

    fn run(&mut self, asks: Value) -> String {
        self.batch(&[call(asks)]).unwrap().remove(0)
    }

    fn event(&mut self, event: &Event) -> Result<(), Fault> {
        self.apply(&Script, &[Entry::with_event(event, self.time_ms)]).map(drop)
    }

    fn query(&self, query: &str) -> String {
        let mut reader = Reader::new(Arc::clone(self.tables.database()), 0);
        let program: (&dyn Rules, _) = (&Script, &*self.tables.declaration);
        let query = TablesQuery::new(query.to_owned(), self.time_ms);
        match reader.answer(program, &query, Instant::now()).unwrap() {
            Ok(result) => text(&result),
            Err(reason) => reason.to_string(),
        }
    }

    fn values(&self) -> String {
        self.query(&call(json!(["SELECT v FROM t ORDER BY id"])))
    }

    fn failed(&self) -> Vec<String> {
        let failed = self.tables.timers(&Selection::first(0, 9)).unwrap().failed;
        failed.iter().map(|it| format!("{} {} {}", it.id, it.attempts, it.error_text())).collect()
    }

    fn wal_pages(&self) -> i32 {
        self.tables.sql.db.query_one("PRAGMA wal_checkpoint(NOOP)", [], |row| row.get(1)).unwrap()
    }

    fn checksum(&self) -> u64 {
        self.tables.storage.comparable().checksum().unwrap()
    }

    fn restore(&mut self, snapshot: &[u8]) -> Result<(), RestoreFailure> {
        self.tables.storage.begin_restore()?;
        snapshot.chunks(999).try_for_each(|piece| self.tables.storage.write_restore(piece))?;
        self.tables.finish_restore(LogId { term: 3, index: 99 })
    }
}

fn bytes(mut stream: impl Read) -> Vec<u8> {
    let mut all = Vec::new();
    stream.read_to_end(&mut all).unwrap();
    all
}

#[test]
fn bad_statement_gets_a_clear_error_and_changes_nothing() {
    let mut node = Node::new();
    // The tests of `ordinary` have what later levels allow.
    node.tables.level = level::SOUND_TABLES;
    let many = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 1000000) SELECT i FROM n";
    for (bad, error) in [
        ("SELEC 1", "syntax error"),
        ("", "SqlError"),
        ("SELECT \"typo\" FROM t", "no such column"),
        ("SELECT ?", "number of values"),
        ("SELECT 1; SELECT 2", "one statement"),
        (&"SELECT 1;".repeat(100_000), "one statement"),
        ("INSERT INTO t (v) VALUES (1)", "UNIQUE"),
        ("INSERT OR ROLLBACK INTO t (v) VALUES (1)", "UNIQUE"),
        ("INSERT OR FAIL INTO t (v) VALUES (2), (1)", "UNIQUE"),
        ("INSERT INTO child VALUES (77)", "FOREIGN KEY"),
        ("INSERT INTO t VALUES (9223372036854775807, 2)", "rowid"),
        ("COMMIT", "one transaction"),
        ("RELEASE run", "one transaction"),
        ("PRAGMA foreign_keys = OFF", "PRAGMA is not"),
        ("SELECT * FROM pragma_page_count", "PRAGMA is not"),
        ("ATTACH ':memory:' AS m", "ATTACH"),
        ("VACUUM", "within a transaction"),
        ("ANALYZE", "SqlError"),
        ("CREATE TEMP TABLE x (a)", "temporary"),
        ("DROP TABLE child", "only a migration"),
        ("DELETE FROM sqlite_master", "may not be modified"),
        ("DELETE FROM OUTRIGGER_WORK", "belong to the node"),
        ("SELECT count(*) FROM outrigger_keys", "belong to the node"),
        ("SELECT * FROM dbstat", "between copies"),
        ("SELECT rootpage FROM sqlite_schema", "between copies"),
        ("EXPLAIN SELECT * FROM t", "between copies"),
        ("SELECT sqlite_version()", "between copies"),
        ("SELECT last_insert_rowid()", "RETURNING"),
        ("SELECT datetime('now', 'LocalTime')", "UTC"),
        ("SELECT CAST(x'ff' AS TEXT)", "not UTF-8"),
        ("SELECT randomblob(1 << 40)", "too big"),
        (many, "add a LIMIT"),
    ] {
        let [before, after] = ["'before'", "'after'"]
            .map(|it| call(json!([format!("REPLACE INTO t (v) VALUES ({it})")])));
        let results = node
            .batch(&[before, call(json!(["INSERT INTO t (v) VALUES (1)", bad])), after])
            .unwrap();
        assert!(results[1].contains(error), "{bad:.80}: {}", results[1]);
        assert_eq!(node.values(), r#"[["before"],["after"]]"#, "{bad:.80}");
    }
}

#[test]
fn refused_command_leaves_no_row_and_its_batch_goes_on() {
    for mut node in [Node::new(), Node::at_old_level(level::SOUND_TABLES)] {
        let insert = |value| format!("INSERT INTO t (v) VALUES ({value})");
        let calls = [json!([insert(1)]), json!([insert(2), insert(1)]), json!([insert(3)])];
        assert!(node.batch(&calls.map(call)).unwrap()[1].contains("UNIQUE"));
        assert_eq!(node.values(), "[[1],[3]]");
    }
}

#[test]
fn deferred_key_may_be_broken_until_the_end_of_its_command_and_no_longer() {
    let [child, parent] = ["INSERT INTO child VALUES (5)", "INSERT INTO t VALUES (5, 5)"];
    let results = Node::new().batch(&[json!([child]), json!([child, parent])].map(call)).unwrap();
    assert!(results[0].contains("FOREIGN KEY") && results[1] == "[]", "{results:?}");
}

/// Found by review: SQLite then says that the disk is full, and every node ended.
#[test]
fn largest_rowid_is_refused_also_if_only_autoincrement_has_seen_it() {
    let mut node = Node::new();
    let counted = "CREATE TABLE a (id INTEGER PRIMARY KEY AUTOINCREMENT, v UNIQUE); INSERT INTO a VALUES (1, 1)";
    node.tables.serve(declaration(&[SCHEMA, counted])).unwrap();
    for more in ["", ", (NULL, 2)"] {
        let insert = format!("INSERT OR IGNORE INTO a VALUES (9223372036854775807, 1){more}");
        assert!(node.run(json!([insert])).contains("rowid"));
    }
    assert_eq!(node.run(json!(["INSERT INTO a (v) VALUES (2) RETURNING id"])), "[[2]]");
}

/// Found by review.
#[test]
fn refusal_that_has_ended_a_batch_is_forgotten_with_that_batch() {
    let mut node = Node::at_old_level(level::SOUND_TABLES);
    let insert = call(json!(["INSERT OR ROLLBACK INTO t (v) VALUES (1)"]));
    node.batch(&[insert.clone(), insert.clone(), call(json!(["raise"]))]).unwrap_err();
    assert_eq!(node.batch(&[call(json!([])), insert]).unwrap()[1], "[]");
}

#[test]
fn values_come_back_exactly() {
    let mut node = Node::new();
    let mut echo = |value: &Value| node.run(json!([{"sql": "SELECT ?", "values": [value]}]));
    let large = json!({"int": i64::MIN.to_string()});
    for value in [
        large,
        json!(1.0),
        json!(1e300),
        json!("ä\0\n"),
        json!({"base64": "/w=="}),
        json!({"float": "-Infinity"}),
    ] {
        assert_eq!(echo(&value), json!([[value]]).to_string());
    }
    assert_eq!(echo(&json!(1_u64 << 53)), r#"[[{"int":"9007199254740992"}]]"#);
    for (value, error) in
        [(json!(u64::MAX), "64 bits"), (json!({"float": "nan"}), "NaN"), (json!([]), "must be")]
    {
        assert!(echo(&value).contains(error), "{value}");
    }
}

/// Copies of all releases must get these.
#[test]
fn time_and_random_numbers_come_from_the_entry() {
    let mut node = Node::at_old_level(level::SOUND_TABLES);
    node.time_ms += 250;
    let times = "SELECT CURRENT_TIMESTAMP, date(), time('NOW', '+1 hour'), unixepoch('subsec'), strftime('%f'), \
                 timediff(CAST('now' AS BLOB), '2026-01-01'), date('2020-02-28', '+1 day'), entry_index()";
    let expected = json!([[
        "2026-01-01 12:00:00",
        "2026-01-01",
        "13:00:00",
        1_767_268_800.25,
        "00.250",
        "+0000-00-00 12:00:00.250",
        "2020-02-29",
        1
    ]]);
    assert_eq!(node.run(json!([times])), expected.to_string());
    assert_eq!(
        node.run(json!(["SELECT abs(random()) % 1000, hex(randomblob(3))"])),
        r#"[[956,"8EA4EC"]]"#
    );
    assert_eq!(node.run(json!(["SELECT value FROM json_each('[4]')"])), "[[4]]");
}

#[test]
fn failure_in_a_command_undoes_its_batch_and_names_its_entry() {
    let mut node = Node::at_old_level(level::SOUND_TABLES);
    node.event(&Event::default()).unwrap();
    node.tables.limit = Duration::from_millis(50);
    let endless = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i FROM n) INSERT INTO t (v) SELECT i FROM n WHERE i = 0";
    for (end, is_blamed) in [("raise", true), (endless, true), ("hang", true), ("die", false)] {
        let batch = [json!([]), json!(["INSERT INTO t (v) VALUES (1)", end])].map(call);
        match node.batch(&batch).unwrap_err() {
            Fault::Command { entry: 3, .. } if is_blamed => {}
            Fault::Program { entry: 3, .. } if !is_blamed => {}
            other @ (Fault::Command { .. }
            | Fault::Program { .. }
            | Fault::Migration { .. }
            | Fault::Machine(_)) => {
                panic!("{end}: {other:?}")
            }
        }
        assert_eq!((node.tables.applied().index, node.values()), (1, "[]".to_owned()));
    }
}

#[test]
fn query_cannot_write_and_only_an_operator_reads_the_tables_of_the_node() {
    let mut node = Node::new();
    let insert = json!(["INSERT INTO t (v) VALUES (1)"]);
    node.run(insert.clone());
    assert!(node.query(&call(insert)).contains("cannot write"));
    assert!(node.query(&call(json!([{"timer": "run"}]))).contains("use a command"));
    assert!(node.query("other").contains("Queries: run"));
    let sql = |sql: &str| node.query(&format!("outrigger.sql {}", json!({"sql": sql})));
    assert_eq!(
        sql("SELECT entry FROM outrigger_position"),
        r#"{"rows":[[1]],"columns":["entry"],"changes":0}"#
    );
    for write in
        ["DELETE FROM t", "DROP TABLE t", "CREATE TABLE x (a)", "REINDEX", "VACUUM INTO 'x'"]
    {
        assert!(sql(write).contains("SqlError"), "{write}");
    }
}

#[test]
fn key_gives_the_first_answer_for_a_day_and_belongs_to_one_command() {
    let mut node = Node::new();
    let insert = r#"["INSERT INTO t (v) VALUES (1) RETURNING id"]"#;
    let keyed = |args: &str, key| format!(r#"run {args} {{"key": "{key}"}}"#);
    let [first, reordered] =
        [format!(r#"{{"asks": {insert}, "a": 1}}"#), format!(r#"{{"a":1,"asks":{insert}}}"#)];
    let delete = r#"{"asks": ["DELETE FROM t"]}"#;
    let commands =
        [(&*first, 1), (&reordered, 1), (&first, 2), (delete, 1), (delete, 3), (&first, 2)];
    let results = node.batch(&commands.map(|(args, key)| keyed(args, key))).unwrap();
    assert_eq!(results[..2], ["[[1]]"; 2]);
    assert!(
        results[2].contains("UNIQUE")
            && results[3].contains("KeyReused")
            && results[5] == results[2]
    );
    node.time_ms += 24 * 3_600_000;
    assert_eq!(node.batch(&[keyed(&first, 2)]).unwrap(), ["[[1]]"]);
    assert!(
        node.query(r#"outrigger.sql {"sql": "SELECT key FROM outrigger_keys"}"#)
            .contains(r#"[["2"]]"#)
    );
}

fn timer(after_ms: u64, asks: &[&str]) -> Value {
    json!({"timer": "run", "after_ms": after_ms, "args": {"asks": asks}})
}

#[test]
fn each_timer_stands_alone_and_one_that_fails_is_kept() {
    [level::SOUND_TABLES, level::KNOWN].into_iter().for_each(fire_timers_of_which_some_fail);
}

fn fire_timers_of_which_some_fail(level: Level) {
    let mut node = Node::new();
    node.tables.note_level(level);
    let [one, two, three] =
        [1, 2, 3].map(|it| format!("INSERT OR ROLLBACK INTO t (v) VALUES ({it})"));
    let asks = [&[&*one][..], &[&two, "raise"], &[&two, &one], &["hang"], &[&three], &[&two]];
    node.run(asks.iter().map(|asks| timer(5, asks)).collect());
    assert_eq!(node.run(json!([{"cancel": "1-5"}])), "true");
    node.run(json!([timer(0, &[&two]), "SELEC"]));
    assert_eq!(node.tables.agenda().wake_at_ms, Some(NOON_MS + 5));
    node.time_ms += 5;
    // Where each copy runs the timers, only the second hang counts.
    for _ in (0..2).filter(|_| level < level::FLOOR) {
        assert!(matches!(node.event(&Event::default()), Err(Fault::Program { .. })), "it restarts");
    }
    node.event(&Event::default()).unwrap();
    assert_eq!((node.values(), node.tables.agenda().wake_at_ms), ("[[1],[3]]".to_owned(), None));
    let failed = node.failed();
    assert!(
        failed[0] == "1-1 1 a bug" && failed[1].contains("UNIQUE") && failed[2].contains("in time"),
        "{failed:?}"
    );

    node.run(json!(["DELETE FROM t"]));
    for event in [Event::retry("1-1"), Event::retry("1-2"), Event::drop("1-3")] {
        node.event(&event).unwrap();
    }
    assert_eq!(
        (node.values(), node.failed()),
        ("[[2],[1]]".to_owned(), vec!["1-1 2 a bug".to_owned()])
    );
}

#[test]
fn effect_ends_once_and_below_level_12_has_a_limit_of_its_own() {
    let mut node = Node::new();
    node.tables.level = 11;
    let charge = json!({"effect": "charge", "tries": 3, "give_up_after_ms": 9, "then": "run", "args": {"asks": ["outcome"]}});
    assert_eq!(node.run(json!([charge])), r#""1-0-00000007""#);
    let tries = [(2, 8), (3, 0), (1, 9)].map(|(attempt, ms)| {
        node.tables.options_of_effect(Position(1, 0), attempt, NOON_MS + ms).unwrap().is_last_try
    });
    assert_eq!(tries, [false, true, true]);
    for result in ["first", "second"] {
        node.event(&Event::outcome("1-0-00000007", Ok(result.to_owned()))).unwrap();
    }
    assert_eq!(node.values(), json!([[r#"{"result":"first"}"#]]).to_string());

    let fill = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT ?) \
                INSERT INTO outrigger_effects (entry, number, name, args, time_ms) SELECT 0, i, 'mail', '{}', 0 FROM n";
    node.tables.sql.db.execute(fill, [u32::try_from(MAX_WAITING_EFFECTS).unwrap()]).unwrap();
    assert!(node.run(json!([{"effect": "mail"}])).contains("TooManyEffects"));
    node.run(json!([charge]));
    assert_eq!(node.tables.agenda().effects, MAX_WAITING_EFFECTS as u64 + 1);
}

#[test]
fn schedule_follows_its_zone_and_the_present_version() {
    let mut node = Node::new();
    let serve = |node: &mut Node, schedules: Value| {
        let tables = json!({"migrations": [{"name": "m1", "sql": SCHEMA}], "schedules": schedules});
        Declaration::read(None, &tables).map(|it| node.tables.serve(Arc::new(it)).unwrap())
    };
    // As a leader does. Returns the next time.
    let plan = |node: &mut Node| {
        while let Some(plan) = node.tables.timers(&Selection::default()).unwrap().plans.pop() {
            let mut event = Event::default();
            event.plan = Some(plan);
            for _ in 0..2 {
                node.event(&event).unwrap();
            }
        }
        let at_ms = node.tables.agenda().wake_at_ms?;
        Some(jiff::Timestamp::from_millisecond(at_ms.cast_signed()).unwrap().to_string())
    };
    serve(&mut node, json!({"report": {"cron": "30 2 * * *", "zone": "Europe/Berlin"}})).unwrap();
    assert_eq!(plan(&mut node).unwrap(), "2026-01-02T01:30:00Z");
    // It runs once for all missed days. On 29 March, Berlin has no 2:30.
    node.time_ms += 86 * 24 * 3_600_000;
    node.event(&Event::default()).unwrap();
    assert_eq!(
        (node.failed().len(), plan(&mut node).unwrap()),
        (1, "2026-03-29T01:00:00Z".to_owned())
    );

    serve(&mut node, json!({"report": {"cron": "0 0 1 * *"}})).unwrap();
    assert_eq!(plan(&mut node).unwrap(), "2026-04-01T00:00:00Z");
    serve(&mut node, json!({})).unwrap();
    node.time_ms += 9 * 24 * 3_600_000;
    node.event(&Event::default()).unwrap();
    assert_eq!((node.failed().len(), plan(&mut node)), (1, None));
    for (cron, zone, error) in [
        ("daily", "UTC", "such as 0 3"),
        ("0 0 30 2 *", "UTC", "no such day"),
        ("* * * * *", "Berlin", "Europe/"),
    ] {
        let refused = serve(&mut node, json!({"a": {"cron": cron, "zone": zone}})).unwrap_err();
        assert!(refused.to_string().contains(error), "{refused}");
    }
}

#[test]
fn savepoints_of_each_size_are_undone() {
    let node = Node::new();
    let db = &node.tables.sql.db;
    let fill = "BEGIN; WITH n(i) AS (VALUES (1) UNION ALL SELECT i + 1 FROM n LIMIT 2000) \
                INSERT INTO big SELECT i, printf('%03000d', i) FROM n";
    db.execute_batch(&format!("CREATE TABLE big (id INTEGER PRIMARY KEY, v); {fill}")).unwrap();
    // Each row has a page. These stay in the memory of SQLite, in ours, and in neither.
    for rows in [5, 500, 2000] {
        let change = format!("UPDATE big SET v = printf('%03000d', 0) WHERE id <= {rows}");
        db.execute_batch(&format!("SAVEPOINT a; {change}; ROLLBACK TO a; RELEASE a")).unwrap();
        let count = "SELECT count(*) FROM big WHERE v = printf('%03000d', id)";
        assert_eq!(db.query_one(count, [], |row| row.get(0)), Ok(2000));
    }
}

#[test]
fn full_disk_is_no_result() {
    let mut node = Node::at_old_level(level::SOUND_TABLES);
    node.run(json!([]));
    node.tables.sql.db.pragma_update(None, "max_page_count", 1).unwrap();
    let fault = node.batch(&[call(json!(["INSERT INTO t (v) VALUES (zeroblob(99999))"]))]);
    assert!(matches!(fault, Err(Fault::Machine(error)) if error.is_disk_full()));
}

#[test]
fn trace_shows_what_was_written() {
    let [first, second] = [19, 7].map(|fee| {
        let mut node = Node::at_old_level(level::SOUND_TABLES);
        node.run(json!([{"sql": "INSERT INTO t (v) VALUES (?)", "values": [fee]}]));
        node.tables.take_traces()
    });
    assert_ne!(first, second);
    assert_eq!(first, [Trace::new(1, Some(3_035_506_474))], "nodes of two releases compare it");
}

fn any_ask() -> impl Strategy<Value = Value> {
    let statements = [
        "INSERT INTO t VALUES (N, N) RETURNING id",
        "INSERT OR ROLLBACK INTO t (v) VALUES (N)",
        "INSERT INTO t (v) VALUES (random())",
        "INSERT INTO child VALUES (N)",
        "DELETE FROM t WHERE id = N",
        "SELECT count(*) FROM t, child",
    ];
    (0..statements.len(), 0..4, 0..4).prop_map(move |(which, number, kind)| {
        let sql = statements[which]
            .replace(" N", &format!(" {number}"))
            .replace("(N", &format!("({number}"));
        if kind == 0 { timer(0, &[&sql]) } else { json!(sql) }
    })
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(24))]

    #[test]
    fn nothing_tells_where_a_batch_begins(
        commands in prop::collection::vec(prop::collection::vec(any_ask(), 0..4), 1..30),
        size in 2..30_usize,
    ) {
        let commands: Vec<_> = commands.into_iter().map(|asks| call(asks.into())).collect();
        let [alone, together] = [1, size].map(|size| {
            let mut node = Node::at_old_level(level::SOUND_TABLES);
            let results: Vec<_> = commands.chunks(size).flat_map(|it| node.batch(it).unwrap()).collect();
            (results, node.tables.take_traces(), node.checksum())
        });
        prop_assert_eq!(alone, together);
    }
}
