//! What values, times and errors of SQL mean from level 8 on, and what they meant before.
//! These faults were found by using the tables with habits from other databases, and from cron.

use rusqlite::functions::FunctionFlags;
use rusqlite::{Error, ffi};

use super::*;
use crate::tables::schema::schedules::Schedule;
use crate::tables::sql::{Failure, Mode};

const COUNT: &str = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n";

/// Returns a node whose entries are those of earlier releases.
fn old_node() -> Node {
    Node::at_old_level(level::SOUND_TABLES - 1)
}

/// Returns the answer of a command, which must also be that of a query.
fn select(node: &mut Node, sql: &str, values: &[u32]) -> String {
    let asks = json!([{"sql": sql, "values": values}]);
    let answer = node.run(asks.clone());
    assert_eq!(node.query(&call(asks)), answer, "{sql}");
    answer
}

fn keyed(asks: &Value, more: &str) -> String {
    format!(r#"run {{"asks": {asks}, "more": {more}}} {{"key": "k"}}"#)
}

#[test]
fn parameter_gets_the_value_with_its_number() {
    let (mut node, mut old) = (Node::new(), old_node());
    for (list, values, now, before) in [
        ("$2, $1, $2", &[1, 2][..], "[2,1,2]", "[1,2,1]"),
        (":2, @3, $1", &[1, 2, 3], "[2,3,1]", "[1,2,3]"),
        ("$2, ?1", &[1, 2], "[2,1]", "number of values"),
        ("?2, $1", &[1, 2], "[2,1]", "number of values"),
        ("$2, ?", &[1, 2], "number of values", "[1,2]"),
        ("$1, :1", &[1], "[1,1]", "number of values"),
        ("$2::bigint, $1::int, $1", &[1, 2], "[2,1,1]", "number of values"),
        ("$2::int, $1::int", &[1, 2], "[2,1]", "[1,2]"),
        ("$2, $1", &[1], "number of values", "number of values"),
        ("$1, $0", &[1, 2], "between ?1 and", "[1,2]"),
        ("'$1', $2 /* $1 */, $1", &[1, 2], r#"["$1",2,1]"#, r#"["$1",1,2]"#),
        // These were right.
        ("?2, ?1", &[1, 2], "[2,1]", "[2,1]"),
        ("?, $2, :a", &[1, 2, 3], "[1,2,3]", "[1,2,3]"),
        (":0, :1, :0", &[1, 2], "[1,2,1]", "[1,2,1]"),
        ("$1, $3", &[1, 2], "[1,2]", "[1,2]"),
        (":b, :a, '12:00'", &[1, 2], "[1,2,", "[1,2,"),
    ] {
        let sql = format!("SELECT {list}");
        let answer = select(&mut node, &sql, values);
        assert!(answer.contains(now), "{list}: {answer}");

        let asks = json!([{"sql": sql, "values": values}]);
        let old_answer = old.run(asks.clone());
        assert!(old_answer.contains(before), "{list} in an old entry: {old_answer}");
        assert_eq!(old.query(&call(asks)), answer, "a query has no old rules");
    }
}

#[test]
fn cast_that_can_give_a_wrong_value_is_refused_from_level_15_on() {
    let (mut node, mut old) = (Node::new(), Node::at_old_level(14));
    for (cast, values, is_refused) in [
        ("CAST('2026-05-04 10:00' AS DATE)", json!([]), true),
        ("cast(('true') as boolean)", json!([]), true),
        ("CAST(? AS UUID)", json!(["7f3a-11"]), true),
        ("$1::int > 10", json!(["9"]), true),
        ("$1::int", json!([1.5]), true),
        ("$1::varchar(2)", json!(["abc"]), true),
        ("$1::int::text", json!([9]), true),
        ("$2::text, $1::int", json!(["9", 9]), true),
        ("$2::text, $1::int", json!([9, "9"]), false),
        ("$1::date", json!([null]), false),
        ("CAST(1 AS BOOLEAN), CAST(NULL AS DATE), CAST('7' AS INTEGER)", json!([]), false),
        ("'CAST(1 AS DATE) $1::int'", json!([]), false),
    ] {
        let asks = json!([{"sql": format!("SELECT {cast}"), "values": values}]);
        for answer in [node.run(asks.clone()), node.query(&call(asks.clone()))] {
            assert_eq!(answer.contains(". Write "), is_refused, "{cast}: {answer}");
            assert_eq!(answer.starts_with("[["), !is_refused, "{cast}: {answer}");
        }
        assert!(old.run(asks).starts_with("[["), "{cast}");
    }
}

#[test]
fn functions_take_the_arguments_that_those_of_sqlite_take() {
    let (mut node, mut old) = (Node::new(), old_node());
    let plain = Connection::open_in_memory().unwrap();
    let counts = ["2.0", "2.9", "-1e99", "'3'", "' 4x'", "'1e2'", "x'35'", "NULL"];
    let calls = counts.map(|it| format!("length(randomblob({it}))"));
    for call in calls.iter().map(String::as_str).chain(["date(CAST(x'ff' AS TEXT)) IS NULL"]) {
        let sql = format!("SELECT {call}");
        let expected: u32 = plain.query_one(&sql, [], |row| row.get(0)).unwrap();
        assert_eq!(select(&mut node, &sql, &[]), format!("[[{expected}]]"), "{call}");
        assert!(old.run(json!([sql])).contains("SqlError"), "{call}");
    }
    let many = format!("SELECT date('now'{})", ", '+1 day'".repeat(9));
    assert_eq!(select(&mut node, &many, &[]), r#"[["2026-01-10"]]"#);
}

#[test]
fn time_of_the_entry_is_computed_once_for_a_statement_and_again_for_the_next() {
    let mut node = Node::new();
    node.run(json!([]));
    for value in ["datetime('now', '-1 day')", "CURRENT_TIMESTAMP", "entry_caller()"] {
        let explain = json!({"sql": format!("EXPLAIN SELECT 1 FROM child WHERE parent < {value}")});
        let instructions = node.query(&format!("outrigger.sql {explain}"));
        assert!(instructions.contains(r#""Once""#), "{value}: {instructions}");
    }
    let now =
        format!("{COUNT} LIMIT 9) SELECT time(), entry_index(), count(DISTINCT random()) FROM n");
    assert_eq!(select(&mut node, &now, &[]), r#"[["12:00:00",2,9]]"#);
    node.time_ms += 1000;
    assert_eq!(select(&mut node, &now, &[]), r#"[["12:00:01",3,9]]"#);
}

/// Marks have checked the results of these entries, and an error can be a part of a result.
#[test]
fn old_entry_fails_at_later_sql_with_the_words_of_its_release() {
    let mut old = old_node();
    for (sql, error) in [
        ("INSERT INTO t (v) VALUES (floor(1.5))", "no such function: floor"),
        ("INSERT INTO t (v) VALUES (last_insert_rowid())", "are not allowed; use RETURNING"),
        ("DELETE FROM t WHERE v = '1' COLLATE decimal", "no such collation sequence: decimal"),
        ("SAVEPOINT a", "SAVEPOINT are not allowed"),
    ] {
        let answer = old.run(json!([sql]));
        assert!(answer.contains(error), "{sql}: {answer}");
    }
    assert_eq!(old.query(&call(json!(["SELECT floor(1.5)"]))), "[[1.0]]");
}

/// Like [`Script`], but it goes on after an error.
struct Catching;

impl Rules for Catching {
    fn run(&self, run: &Run<'_>, deadline: Instant, reply: &mut Reply<'_>) -> Result<End, Broken> {
        Script.run(run, deadline, &mut |ask| {
            let mut answer = reply(ask);
            if std::mem::take(&mut answer.is_error) {
                answer.members = br#""value":null"#.to_vec();
            }
            answer
        })
    }
}

#[test]
fn statement_whose_rows_cannot_be_returned_changes_nothing() {
    let too_many =
        format!("{COUNT} LIMIT 100001) INSERT INTO child SELECT NULL FROM n RETURNING 1");
    let too_long = "INSERT INTO child VALUES (NULL) RETURNING zeroblob(7e6)";
    let no_text = "INSERT INTO child VALUES (NULL) RETURNING CAST(x'ff' AS TEXT)";
    let broken_key = "INSERT INTO child VALUES (77) RETURNING CAST(x'ff' AS TEXT)";
    // SQLite promises that this one keeps its first row.
    let fails = "INSERT OR FAIL INTO child (rowid) VALUES (5), (5) RETURNING 1";
    for (mut node, bad, rows) in [
        (Node::new(), &*too_many, 1),
        (Node::new(), too_long, 1),
        (Node::new(), no_text, 1),
        (Node::new(), broken_key, 1),
        (Node::new(), fails, 2),
        (old_node(), no_text, 2),
    ] {
        let asks =
            ["INSERT INTO child VALUES (NULL) RETURNING 1", bad, "SELECT count(*) FROM child"];
        let mut entry = Entry::with_command(call(json!(asks)));
        entry.header.time_ms = NOON_MS;
        let results = node.apply(&Catching, &[entry]).unwrap();
        assert_eq!(results[0], format!("[[{rows}]]"), "{bad}");
    }
    let ends_all = "INSERT OR ROLLBACK INTO t (v) VALUES (1), (1) RETURNING id";
    assert!(Node::new().run(json!([ends_all])).contains("UNIQUE"));
}

#[test]
fn statement_with_few_long_instructions_is_stopped_at_the_limit() {
    let mut node = Node::new();
    node.run(json!([]));
    for test in [
        "hex(zeroblob(20000 + i)) LIKE '%' || hex(zeroblob(100)) || '1'",
        "instr(hex(zeroblob(200000 + i)), hex(zeroblob(2000)) || '1')",
    ] {
        node.tables.limit = Duration::from_millis(1);
        let slow = format!("{COUNT} LIMIT 200) INSERT INTO t (v) SELECT i FROM n WHERE {test}");
        let answer = node.run(json!([slow]));
        assert!(answer.contains("more than"), "{answer}");
        node.tables.limit = Duration::from_mins(1);
        assert_eq!(node.run(json!(["SELECT count(*) FROM t"])), "[[0]]");
    }
}

#[test]
fn key_does_not_keep_a_refusal_for_a_backlog() {
    for (mut node, is_kept) in [(Node::new(), false), (old_node(), true)] {
        // From level 12 on, a backlog refuses nothing.
        node.tables.level = node.tables.level.min(11);
        let fill = format!(
            "{COUNT} LIMIT {MAX_WAITING_EFFECTS}) INSERT INTO outrigger_effects \
             (entry, number, name, args, time_ms) SELECT 0, i, 'mail', '{{}}', 0 FROM n"
        );
        node.tables.sql.db.execute(&fill, []).unwrap();
        let mail = [keyed(&json!([{"effect": "mail"}]), "0")];
        assert!(node.batch(&mail).unwrap()[0].contains("TooManyEffects"));
        node.tables.sql.db.execute("DELETE FROM outrigger_effects", []).unwrap();
        let [second, third] = [(); 2].map(|()| node.batch(&mail).unwrap().remove(0));
        assert_eq!(second.contains("TooManyEffects"), is_kept, "{second}");
        assert_eq!(second, third);
    }
}

/// Takes any arguments.
struct Idle;

impl Rules for Idle {
    fn run(&self, _: &Run<'_>, _: Instant, _: &mut Reply<'_>) -> Result<End, Broken> {
        Ok(End::Value("null".into()))
    }
}

#[test]
fn key_tells_arguments_apart_that_are_the_same_float() {
    for pair in
        [["18446744073709551616", "18446744073709551617"], ["0.1", "0.10000000000000000001"]]
    {
        for (mut node, is_refused) in [(Node::new(), true), (old_node(), false)] {
            let mut entries = pair.map(|number| Entry::with_command(keyed(&json!([]), number)));
            for entry in &mut entries {
                entry.header.time_ms = NOON_MS;
            }
            let results = node.apply(&Idle, &entries);
            assert_eq!(results.unwrap()[1].contains("KeyReused"), is_refused, "{pair:?}");
        }
    }
}

/// The disk of the tables has room, as it has when SQLite has removed the journal that filled it.
#[cfg(target_os = "linux")]
#[test]
fn failed_write_is_no_lack_of_rowids() {
    let mut node = Node::new();
    let counted = "CREATE TABLE a (id INTEGER PRIMARY KEY AUTOINCREMENT)";
    node.tables.serve(declaration(&[SCHEMA, counted])).unwrap();
    node.run(json!([]));
    let sql = &node.tables.sql;
    let attach =
        "ATTACH 'file:/dev/full?vfs=unix-none' AS other; PRAGMA other.journal_mode = MEMORY";
    sql.db.execute_batch(attach).unwrap();
    let outcome = sql.guarded(Mode::Migration, |db| db.execute("CREATE TABLE other.x (a)", []));
    let Err(Failure::Machine(error)) = outcome else { panic!("{outcome:?}") };
    assert!(failure("writing")(error).is_disk_full());
}

#[test]
fn lack_of_memory_in_a_function_of_ours_is_no_result() {
    let mut node = Node::new();
    let fail = |_: &mut rusqlite::functions::Context<'_>| {
        let text = Some("out of memory".to_owned());
        let error = Error::SqliteFailure(ffi::Error::new(ffi::SQLITE_NOMEM), text);
        Err::<i64, _>(functions::passed_on(error))
    };
    node.tables.sql.db.create_scalar_function("fail", 0, FunctionFlags::default(), fail).unwrap();
    let fault = node.batch(&[call(json!(["SELECT fail()"]))]);
    assert!(matches!(fault, Err(Fault::Machine(_))), "{fault:?}");
}

/// Returns the next runs, as day and time in the zone.
fn runs(cron: &str, zone: &str, after: &str, count: usize) -> String {
    let schedule: Schedule = serde_json::from_value(json!({"cron": cron, "zone": zone})).unwrap();
    let after_ms = after.parse::<jiff::Timestamp>().unwrap().as_millisecond().cast_unsigned();
    let shown = |ms: u64| {
        let at = jiff::Timestamp::from_millisecond(ms.cast_signed()).unwrap();
        let at = at.to_zoned_datetime(jiff::tz::TimeZone::get(zone).unwrap());
        format!("{} {}:{:02}", at.day(), at.hour(), at.minute())
    };
    let times = std::iter::successors(Some(after_ms), |ms| schedule.next(*ms));
    times.skip(1).take(count).map(shown).collect::<Vec<_>>().join(", ")
}

#[test]
fn schedule_runs_when_cron_would() {
    let berlin = "Europe/Berlin";
    // An hour before 2:00 becomes 3:00, and two hours before 3:00 becomes 2:00. The third is a Friday.
    let (spring, autumn, year) = ("2027-03-28T00:00Z", "2027-10-30T23:00Z", "2027-01-01T00:00Z");
    for (cron, zone, after, expected) in [
        ("0 2,14 * * *", berlin, spring, "28 3:00, 28 14:00, 29 2:00"),
        ("0 2,14 * * *", berlin, autumn, "31 2:00, 31 14:00"),
        ("30 0-23/2 * * *", berlin, spring, "28 3:00, 28 4:30"),
        ("30 1-3 * * *", berlin, autumn, "31 1:30, 31 2:30, 31 3:30"),
        ("15,45 2 * * *", berlin, spring, "28 3:00, 29 2:15"),
        ("15,45 2 * * *", berlin, "2027-10-31T01:20Z", "1 2:15"),
        ("5,10 30 2 * * *", berlin, autumn, "31 2:30, 31 2:30, 1 2:30"),
        // On this Saturday, 23:00 becomes 0:00.
        ("30 23 * * SAT", "America/Nuuk", "2027-03-27T12:00Z", "28 0:00, 3 23:30"),
        ("30 * * * *", berlin, spring, "28 1:30, 28 3:30"),
        ("30 */2 * * *", berlin, spring, "28 4:30"),
        ("*/30 2 * * *", berlin, autumn, "31 2:00, 31 2:30, 31 2:00, 31 2:30, 1 2:00"),
        ("@hourly", berlin, autumn, "31 2:00, 31 2:00, 31 3:00"),
        // One of day and weekday is enough, unless one begins with a star.
        ("0 9 5 * mon", "UTC", year, "4 9:00, 5 9:00, 11 9:00"),
        ("0 9 1-31/2 * mon", "UTC", year, "1 9:00, 3 9:00, 4 9:00"),
        ("0 9 */2 * mon", "UTC", year, "11 9:00, 25 9:00, 1 9:00"),
        ("0 0 9 1-7 * */7", "UTC", year, "3 9:00, 7 9:00"),
        ("0 9 */10 * *", "UTC", year, "1 9:00, 11 9:00, 21 9:00, 31 9:00, 1 9:00"),
        ("0 9 * * 6-7", "UTC", year, "2 9:00, 3 9:00, 9 9:00"),
        ("0 9 * Feb Sat-Sun", "UTC", year, "6 9:00, 7 9:00, 13 9:00"),
        ("*/45 9 * * *", "UTC", year, "1 9:00, 1 9:45, 2 9:00"),
        ("@weekly", "UTC", year, "3 0:00, 10 0:00"),
    ] {
        assert_eq!(
            runs(cron, zone, after, expected.split(',').count()),
            expected,
            "{cron} after {after}"
        );
    }
}

#[test]
fn schedule_with_a_flaw_is_refused_unless_its_cluster_runs_it() {
    let open = |directory: &Path, checked_migrations| {
        let directory = directory.join("machine").join(DIRECTORY);
        let mut tables = Tables::open(&directory, 0, Duration::from_mins(1)).unwrap();
        tables.checked_migrations = checked_migrations;
        tables
    };
    for (cron, zone, error) in [
        ("0 3 * * *", "Etc/Unknown", "names no place"),
        ("0 3 * * *", "LocalTime", "Europe/Berlin"),
        ("0 3 30 2 */2", "UTC", "no such day"),
    ] {
        let tables = json!({"schedules": {"a": {"cron": cron, "zone": zone}}});
        let declaration = match Declaration::read(None, &tables) {
            Ok(declaration) => Arc::new(declaration),
            // Not each machine has this file.
            Err(why) if zone == "LocalTime" && why.to_string().contains(error) => continue,
            Err(why) => panic!("{why}"),
        };
        let directory = tempfile::tempdir().unwrap();
        let mut node = open(directory.path(), CheckedMigrations::ByLevel);
        let mut trial = open(&directory.path().join("trial"), CheckedMigrations::After(0));
        let mut sandbox = open(&directory.path().join("sandbox"), CheckedMigrations::All);
        for tables in [&mut trial, &mut sandbox] {
            let refusal = tables.serve(Arc::clone(&declaration)).unwrap_err();
            assert!(refusal.to_string().contains(error), "{refusal}");
        }

        node.serve(Arc::clone(&declaration)).unwrap();
        let mut reader = Reader::new(Arc::clone(node.database()), 0);
        let query = TablesQuery::new(WARNINGS_QUERY, 0);
        let warnings =
            reader.answer((&Idle, &declaration), &query, Instant::now()).unwrap().unwrap();
        assert!(text(&warnings).contains(error));
        let mut event = Event::default();
        event.plan = node.timers(&Selection::default()).unwrap().plans.pop();
        node.apply(&Idle, &[Entry::with_event(&event, 1)]).unwrap();
        trial.serve(declaration).unwrap();
    }
}

#[test]
fn index_of_level_8_cannot_use_a_date_also_after_a_statement_that_has_computed_one_once() {
    let mut node = Node::new();
    node.tables.level = level::SOUND_TABLES;
    node.run(json!([]));
    let migration = "UPDATE t SET v = date('now'); CREATE INDEX i ON t (date(v))";
    node.tables.serve(declaration(&[SCHEMA, migration])).unwrap();
    let fault = node.event(&Event::default());
    assert!(format!("{fault:?}").contains("non-deterministic"), "{fault:?}");
}
