//! A leader runs entries, and a copy without a program repeats their writes.

use super::*;

const TOKEN: &str = "INSERT INTO t (v) VALUES (hex(randomblob(16))) RETURNING v";

/// It has no declaration, so it knows no migration.
pub(super) fn copy() -> Node {
    let directory = tempfile::tempdir().unwrap();
    let tables = Tables::open(directory.path(), 7 << 96, Duration::ZERO).unwrap();
    Node { tables, time_ms: NOON_MS, directory }
}

fn run_with(node: &mut Node, given_up: &[AbortedRun], commands: &[String]) -> Ran {
    let entries = node.entries(commands);
    let options = RunOptions {
        rules: &Script,
        given_up,
        budget: Duration::MAX,
        free_bytes: Some(0),
        elapsed: &Duration::default,
        records_changes: false,
    };
    node.tables.run_once(options, &entries).unwrap().0
}

pub(super) fn run(node: &mut Node, commands: &[Value]) -> Ran {
    run_with(node, &[], &commands.iter().cloned().map(call).collect::<Vec<_>>())
}

/// Returns the entry that it cannot repeat.
pub(super) fn commit(node: &mut Node, ran: &Ran) -> Option<u64> {
    commit_with(node, ran, false)
}

fn commit_with(node: &mut Node, ran: &Ran, may_differ: bool) -> Option<u64> {
    let writes = ran.runs.iter().map(|it| EntryWrites {
        index: it.index,
        writes: it.writes.clone(),
        may_differ,
    });
    let (first_index, last_index) = (node.tables.applied().index + 1, ran.last_index);
    let repetition = Repetition {
        first_index,
        last_index,
        last_term: 1,
        level: node.tables.level,
        writes: writes.collect(),
    };
    node.tables.repeat(&repetition).unwrap().differs_at
}

pub(super) fn commit_on_all(nodes: [&mut Node; 2], ran: &Ran) {
    let [first, second] = nodes.map(|node| (commit(node, ran), node.checksum()));
    assert_eq!((first, first.0), (second, None));
}

pub(super) fn results(ran: &Ran) -> Vec<String> {
    ran.runs.iter().map(|it| text(&it.result())).collect()
}

fn rows(node: &Node) -> String {
    let select = "SELECT coalesce(group_concat(v, ' ' ORDER BY id), '') FROM t";
    node.tables.committed(|sql| sql.db.query_one(select, [], |row| row.get(0))).unwrap()
}

fn insert(value: impl std::fmt::Display) -> String {
    format!("INSERT INTO t (v) VALUES ({value})")
}

#[test]
fn copy_gets_the_random_value_of_the_leader_which_no_other_run_can_predict() {
    let (mut leader, mut copy) = (Node::new(), copy());
    let [lost, kept] = [(); 2].map(|()| run(&mut leader, &[json!([TOKEN])]));
    assert_ne!(results(&lost), results(&kept));
    commit_on_all([&mut leader, &mut copy], &kept);
    assert_eq!(results(&kept), [format!(r#"[["{}"]]"#, rows(&copy))]);
}

#[test]
fn deposed_leader_undoes_its_run_before_it_repeats_that_of_its_successor() {
    let (mut old, mut new) = (Node::new(), Node::new());
    run(&mut old, &[json!([TOKEN])]);
    let kept = run(&mut new, &[json!([TOKEN])]);
    commit_on_all([&mut old, &mut new], &kept);
    assert_eq!(results(&kept), [format!(r#"[["{}"]]"#, rows(&old))]);
}

#[test]
fn nobody_sees_a_run_before_its_commit() {
    let mut leader = Node::new();
    let first = run(&mut leader, &[json!([])]);
    commit(&mut leader, &first);
    let before = leader.checksum();
    let plans =
        [json!({"effect": "mail", "args": {}}), json!({"timer": "run", "after_ms": 5, "args": {}})];
    let ran = run(&mut leader, &[json!([insert(1), plans[0], plans[1]])]);
    let seen = |node: &Node| {
        let timers = node.tables.timers(&Selection::first(9, 0)).unwrap().waiting_count;
        let effects = node.tables.effects(Position::default(), 9).unwrap().len();
        (node.values(), timers, effects, node.tables.agenda().effects, node.checksum() == before)
    };
    assert_eq!(seen(&leader), ("[]".to_owned(), 0, 0, 0, true));
    commit(&mut leader, &ran);
    assert_eq!(seen(&leader), ("[[1]]".to_owned(), 1, 1, 1, false));
}

#[test]
fn failed_run_leaves_no_writes_and_the_others_keep_their_results() {
    for (bad, error) in [
        ("raise", "not applied: the program raised an exception: a bug"),
        ("INSERT OR ROLLBACK INTO t (v) VALUES (2)", "UNIQUE"),
        ("INSERT OR FAIL INTO t (v) VALUES (7), (2)", "UNIQUE"),
        ("INSERT INTO child VALUES (77)", "FOREIGN KEY"),
    ] {
        let (mut leader, mut copy) = (Node::new(), copy());
        let ran = run(&mut leader, &[json!([TOKEN]), json!([insert(2), bad]), json!([insert(3)])]);
        commit_on_all([&mut leader, &mut copy], &ran);
        let results = results(&ran);
        assert!(results[1].contains(error), "{bad}: {results:?}");
        assert_eq!(rows(&copy), format!("{} 3", results[0].trim_matches(['[', ']', '"'])), "{bad}");
    }
}

#[test]
fn idempotency_key_keeps_an_answer_but_no_failure() {
    let (mut leader, mut copy) = (Node::new(), Node::new());
    let keyed = |ask| [format!(r#"{} {{"key": "k"}}"#, call(json!([ask])))];
    let failed = run_with(&mut leader, &[], &keyed("raise"));
    commit_on_all([&mut leader, &mut copy], &failed);
    let first = run_with(&mut leader, &[], &keyed(TOKEN));
    commit_on_all([&mut leader, &mut copy], &first);
    assert_eq!(results(&first), [format!(r#"[["{}"]]"#, rows(&copy))]);
    assert_eq!(results(&run_with(&mut copy, &[], &keyed(TOKEN))), results(&first));
}

#[test]
fn death_of_the_program_is_no_result_until_its_run_is_given_up() {
    let (mut leader, mut copy) = (Node::new(), copy());
    let ran =
        run(&mut leader, &[json!([insert(1)]), json!([insert(2), "die"]), json!([insert(3)])]);
    let aborted_run = ran.aborted_run.clone().unwrap();
    assert_eq!((ran.last_index, aborted_run.entry, aborted_run.cause()), (1, 2, Cause::Machine));
    commit_on_all([&mut leader, &mut copy], &ran);
    let rest = [json!([insert(2), "die"]), json!([insert(3)])].map(call);
    let ran = run_with(&mut leader, &[aborted_run], &rest);
    commit_on_all([&mut leader, &mut copy], &ran);
    assert!(results(&ran)[0].starts_with("not applied"));
    assert_eq!(rows(&copy), "1 3");
}

#[test]
fn timer_fires_once_and_one_that_fails_is_kept_on_each_copy() {
    let (mut leader, mut copy) = (Node::new(), copy());
    let timer = |ask| json!({"timer": "run", "after_ms": 5, "args": {"asks": [ask]}});
    let set = run(&mut leader, &[json!([timer(TOKEN), timer("raise")])]);
    commit_on_all([&mut leader, &mut copy], &set);
    assert_eq!(copy.tables.agenda().wake_at_ms, Some(NOON_MS + 5));
    leader.time_ms += 5;
    let fired = run(&mut leader, &[json!([]), json!([])]);
    commit_on_all([&mut leader, &mut copy], &fired);
    assert_eq!((rows(&copy).len(), copy.tables.agenda().wake_at_ms), (32, None));
    assert!(matches!(&copy.failed()[..], [it] if it.ends_with("a bug")), "{:?}", copy.failed());
}

#[test]
fn copy_that_gets_another_outcome_applies_nothing() {
    let (mut leader, mut copy) = (Node::new(), copy());
    let first = run(&mut leader, &[json!([insert(1)])]);
    commit_on_all([&mut leader, &mut copy], &first);
    copy.tables.sql.db.execute("UPDATE t SET v = 9", []).unwrap();
    let ran = run(&mut leader, &[json!([insert(2)]), json!(["DELETE FROM t WHERE v = 1"])]);
    assert_eq!(commit(&mut copy, &ran), Some(3));
    assert_eq!((rows(&copy), copy.tables.applied().index), ("9".to_owned(), 1));

    copy.tables.storage.aside.take().unwrap().join().unwrap();
    let kept = Connection::open(copy.directory.path().join("differed.sqlite")).unwrap();
    assert_eq!(kept.query_one("SELECT v FROM t", [], |row| row.get(0)), Ok(9));
}

#[test]
fn accepted_writes_that_sqlite_cannot_commit_are_left_out() {
    for needs_row in ["INSERT INTO child VALUES (1)", "INSERT OR ROLLBACK INTO t (v) VALUES (9)"] {
        let (mut leader, mut copy) = (Node::new(), copy());
        let first = run(&mut leader, &[json!([insert(1)])]);
        commit_on_all([&mut leader, &mut copy], &first);
        copy.tables.sql.db.execute("UPDATE t SET id = -1, v = 9", []).unwrap();
        let ran = run(&mut leader, &[json!([insert(2), needs_row]), json!([insert(3)])]);
        assert_eq!((commit(&mut copy, &ran), commit_with(&mut copy, &ran, true)), (Some(2), None));
        assert_eq!(rows(&copy), "9 3", "{needs_row}");
    }
}

#[test]
fn writes_that_do_not_fit_get_another_try_and_are_then_refused_as_no_room() {
    let schema = [SCHEMA, "CREATE TABLE large (id INTEGER PRIMARY KEY AUTOINCREMENT, data)"];
    let fill = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 500)
                INSERT INTO large (data) SELECT zeroblob(1000000) FROM n";
    let (mut leader, mut copy) = (Node::new(), copy());
    leader.tables.serve(declaration(&schema)).unwrap();
    let commands = [json!([insert(1)]), json!([insert(2), fill]), json!([insert(3)])].map(call);
    let ran = run_with(&mut leader, &[], &commands);
    let aborted_run = ran.aborted_run.clone().unwrap();
    assert_eq!((ran.last_index, aborted_run.entry, aborted_run.cause()), (1, 2, Cause::Machine));
    commit_on_all([&mut leader, &mut copy], &ran);
    let ran = run_with(&mut leader, &[aborted_run], &commands[1..]);
    commit_on_all([&mut leader, &mut copy], &ran);
    assert!(results(&ran)[0].starts_with("no room for writes: "), "{:?}", results(&ran));
    assert_eq!(rows(&copy), "1 3");
}

#[test]
fn command_that_hangs_or_sends_too_much_fails_at_once_and_is_not_called_an_exception() {
    let large = json!({"sql": "UPDATE t SET v = length(?)", "values": ["x".repeat(1 << 20)]});
    for (asks, error) in [
        (
            vec![json!(insert(1)), json!("hang")],
            "not applied: the program has not ended it in time (at entry 1)",
        ),
        (
            vec![large; 65],
            "not applied: its writing statements and their values have more than 64 MiB",
        ),
    ] {
        let (mut leader, mut copy) = (Node::new(), copy());
        let ran = run(&mut leader, &[json!(asks)]);
        commit_on_all([&mut leader, &mut copy], &ran);
        assert!(results(&ran)[0].starts_with(error), "{:?}", results(&ran));
        assert_eq!((rows(&copy), ran.aborted_run), (String::new(), None));
    }
}

#[test]
fn caught_failure_keeps_on_each_copy_the_rows_that_it_has_kept_on_the_leader() {
    let (mut leader, mut copy) = (Node::new(), copy());
    let asks = json!(["catch", "INSERT OR FAIL INTO t (v) VALUES (7), (8), (7), (9)", insert(10)]);
    let ran = run(&mut leader, &[asks]);
    commit_on_all([&mut leader, &mut copy], &ran);
    assert_eq!(rows(&copy), "7 8 10");
}

#[test]
fn writes_are_described_with_their_values_and_tables() {
    let ran = run(
        &mut Node::new(),
        &[json!([{"sql": "INSERT INTO t (v) VALUES (?)", "values": ["tea"]}])],
    );
    let described = describe_writes(&ran.runs[0].writes).unwrap();
    let expected =
        json!({"sql": "INSERT INTO t (v) VALUES (?)", "values": ["tea"], "by_node": false});
    let (last, earlier) = described["statements"].as_array().unwrap().split_last().unwrap();
    assert_eq!((last, &described["tables"]), (&expected, &json!(["t"])));
    assert!(earlier.iter().all(|statement| statement["by_node"] == true), "{earlier:?}");
    assert_eq!(described["migrations"].as_array().unwrap().len(), 1);
}

/// Found by reading: the leader had the statement prepared, and the copy failed before it knew that it writes.
#[test]
fn caught_error_of_a_statement_whose_table_is_gone_is_the_same_on_a_new_copy() {
    struct Catches;
    impl Rules for Catches {
        fn run(&self, _: &Run<'_>, _: Instant, reply: &mut Reply<'_>) -> Result<End, Broken> {
            reply(&to_raw_value(&json!({"sql": "DELETE FROM child"})).unwrap());
            Ok(End::Value("null".into()))
        }
    }
    let (mut leader, mut copy) = (Node::new(), copy());
    let mut entry = [Entry::with_command(call(json!([])))];
    entry[0].header.time_ms = NOON_MS;
    for migrations in [&[SCHEMA][..], &[SCHEMA, "DROP TABLE child"]] {
        leader.tables.serve(declaration(migrations)).unwrap();
        let options = RunOptions {
            rules: &Catches,
            given_up: &[],
            budget: Duration::MAX,
            free_bytes: None,
            elapsed: &Duration::default,
            records_changes: false,
        };
        let ran = leader.tables.run_once(options, &entry).unwrap().0;
        copy.tables.sql.db.flush_prepared_statement_cache();
        commit_on_all([&mut leader, &mut copy], &ran);
    }
}

/// Found by reading: a new node could not load a snapshot from before the repair that a migration needs.
#[test]
fn snapshot_need_not_fit_the_migrations_that_the_log_will_bring() {
    let (mut old, mut new) = (Node::new(), Node::new());
    let ran = run(&mut old, &[json!([insert(1), insert(-1)])]);
    commit(&mut old, &ran);
    new.tables.serve(declaration(&[SCHEMA, "CREATE UNIQUE INDEX one ON t (abs(v))"])).unwrap();
    new.restore(&bytes(old.tables.storage.snapshot())).unwrap();
    assert_eq!(rows(&new), "1 -1");
}

#[test]
fn batch_of_a_trial_undoes_the_run_before_it() {
    let mut trial = Node::new();
    run(&mut trial, &[json!([insert(1)])]);
    let entries = trial.entries(&[call(json!([insert(2)]))]);
    trial.tables.apply(&Script, &entries).unwrap();
    assert_eq!(rows(&trial), "2");
}

/// Logs and archives have such bytes, so every later release must repeat them.
#[test]
fn recorded_writes_give_their_rows() {
    let recorded: String =
        include_str!("recorded_writes.txt").lines().filter(|it| !it.starts_with('#')).collect();
    let run = protocol::tables::execution::Run::new(
        1,
        CommandResult::Skipped,
        protocol::hex::from_hex(&recorded).unwrap(),
    );
    let mut copy = copy();
    assert_eq!(
        commit(
            &mut copy,
            &Ran { last_index: 1, runs: vec![run], aborted_run: None, recorded_changes: None }
        ),
        None
    );
    assert_eq!(rows(&copy), "-1 0.5 x y 1E79F9D985E7A59D7CABC51DB746E673 2026-01-01 12:00:00");
    assert_eq!(copy.tables.agenda().wake_at_ms, Some(NOON_MS + 5));
}

/// Found by review: such writes filled the disk of every log, and then again after each restart.
#[test]
fn run_whose_writes_do_not_fit_into_the_log_is_aborted_although_the_tables_do_not_grow() {
    let large = json!({"sql": "UPDATE t SET v = length(?)", "values": ["x".repeat(1 << 20)]});
    let ran = run(&mut Node::new(), &[json!([large, large])]);
    assert!(ran.runs.is_empty() && ran.aborted_run.unwrap().reason.starts_with("no room"));
}

/// Found by review: SQLite reports it like the limit of growth.
#[test]
fn largest_rowid_is_not_taken_for_a_lack_of_room() {
    let mut leader = Node::new();
    let counted = "CREATE TABLE a (id INTEGER PRIMARY KEY AUTOINCREMENT, v UNIQUE); INSERT INTO a VALUES (1, 1)";
    leader.tables.serve(declaration(&[SCHEMA, counted])).unwrap();
    let ran = run(
        &mut leader,
        &[json!(["INSERT OR IGNORE INTO a VALUES (9223372036854775807, 1), (NULL, 2)"])],
    );
    assert!(results(&ran)[0].contains("rowid"), "{:?}", ran.aborted_run);
}

/// Found by review: each client that may read can send SQL.
#[test]
fn answer_under_an_idempotency_key_cannot_be_read_with_sql() {
    let mut leader = Node::new();
    let ran = run_with(
        &mut leader,
        &[],
        &[format!(r#"{} {{"key": "k"}}"#, call(json!(["SELECT 'hidden'"])))],
    );
    commit(&mut leader, &ran);
    for columns in ["*", "CAST(RESULT AS TEXT)"] {
        let answer = leader
            .query(&format!(r#"outrigger.sql {{"sql": "SELECT {columns} FROM OUTRIGGER_KEYS"}}"#));
        assert!(answer.contains("can be secret"), "{answer}");
    }
}
