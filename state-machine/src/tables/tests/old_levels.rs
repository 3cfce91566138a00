//! Tables that stand at an entry of an old log can be read, and go on at the present level.

use prost::Message;
use protocol::machine::versions::Version;
use protocol::tables::edits::Edit;
use protocol::tables::execution;
use protocol::tables::inspection::WorkKind;
use protocol::tables::replay_check::ReplayCheck;
use rusqlite::params;
use xxhash_rust::xxh3::Xxh3;

use super::running_once::{commit_on_all, copy, results, run};
use super::workflows::{insert, states};
use super::*;
use crate::tables::old_levels::own_tables;
use crate::tables::sql::{Journal, Migration, Mode, OwnTables, Secret, Sql, Writes};

const SEARCH: &str =
    "CREATE VIRTUAL TABLE notes USING fts5(body); INSERT INTO notes VALUES ('tea');";

/// Returns the next entry as the leader of an earlier release has logged it. `head` has what comes before its statements.
fn logged(node: &mut Node, head: Writes, write: impl FnOnce(&Sql)) -> Ran {
    let level = head.level.try_into().unwrap();
    let index = node.tables.applied().index + 1;
    node.tables.note_level(level);
    node.tables.follow_level();

    let sql = &node.tables.sql;
    sql.execute_own("BEGIN IMMEDIATE").unwrap();
    sql.guard().enter((index, NOON_MS), None, Some(Secret::default()));
    if !head.migrations.is_empty() {
        schema::migrations::repeat(sql, &head.migrations).unwrap();
    }
    own_tables::repeat(sql, &head).unwrap();
    sql.journal.replace(Some(Journal::new(NOON_MS, level)));
    write(sql);
    let statements = sql.journal.take().unwrap().finish().statements;
    node.tables.undo().unwrap();

    let writes = Writes { time_ms: NOON_MS, statements, ..head };
    let run = execution::Run::new(index, CommandResult::Skipped, writes.encode_to_vec().into());
    Ran { last_index: index, runs: vec![run], ..Ran::default() }
}

/// Writes a timer, an effect, and a workflow that waits for a message, with the statements of level 12.
fn plan_work(sql: &Sql) {
    let now = NOON_MS.cast_signed();
    let timer_args = json!({"asks": ["INSERT INTO t (v) VALUES ('timer')"]}).to_string();
    let flow_args = json!({"waits": [{"kind": "receive", "name": "Go"}, insert(2)]}).to_string();
    for (statement, values) in [
        ("INSERT INTO outrigger_facts VALUES (?, ?)", params!["07", Version(1).to_string()]),
        (
            "INSERT INTO outrigger_work (entry, number, name, args, at_ms, cause) VALUES (1, 0, 'run', ?, ?, 'c')",
            params![timer_args, now + 5],
        ),
        (
            "INSERT INTO outrigger_effects VALUES (1, 1, 'mail', '{}', ?, NULL, NULL, NULL, 'e', NULL, NULL, NULL)",
            params![now],
        ),
        (
            "INSERT OR IGNORE INTO outrigger_workflows (id, name, state, moved, started_ms, cause, args) \
             VALUES ('a', 'flow', 'running', 1, ?, 'c', ?)",
            params![now, flow_args],
        ),
        (
            "INSERT INTO outrigger_steps VALUES ('a', 1, 1, 0, 'receive', 'Go', ?, NULL, NULL, NULL, '{}', NULL, NULL, NULL)",
            params![now],
        ),
    ] {
        sql.change(statement, values).unwrap();
    }
}

/// Returns a leader and a copy that have repeated a log up to this level, which is 12 or 13.
fn standing_at(level: u32) -> [Node; 2] {
    let [mut leader, mut copy] = [Node::new(), copy()];
    let migrations = [SCHEMA, SEARCH];
    leader.tables.serve(declaration(&migrations)).unwrap();

    let named = |(number, sql): (u32, &str)| Migration {
        name: format!("m{number}"),
        sql: sql.into(),
        exact: None,
    };
    let migrations = (1..).zip(migrations).map(named).collect();
    let head = Writes { level: 12, migrations, adds_workflows: true, ..Writes::default() };
    let ran = logged(&mut leader, head, plan_work);
    commit_on_all([&mut leader, &mut copy], &ran);

    if level == 13 {
        let ran =
            logged(&mut leader, Writes { level, adds_editions: true, ..Writes::default() }, |_| {});
        commit_on_all([&mut leader, &mut copy], &ran);
    }
    [leader, copy]
}

#[test]
fn waiting_work_of_each_old_schema_is_listed_and_proven_without_a_new_entry() {
    for level in [12, 13] {
        let [Node { tables, directory, .. }, _] = standing_at(level);
        drop(tables);
        let node = Node::open(directory);
        let tables = &node.tables;

        let agenda = tables.agenda();
        assert_eq!((agenda.wake_at_ms, agenda.effects), (Some(NOON_MS + 5), 1));
        assert_eq!(tables.timers(&Selection::first(9, 9)).unwrap().waiting[0].id, "1-0");
        assert_eq!(tables.effects(Position::default(), 9).unwrap()[0].id, "1-1-e");
        assert_eq!(tables.options_of_effect(Position(1, 1), 1, 0).unwrap().id.unwrap(), "e");
        assert!(node.query(&call(json!([{"workflow": "a"}]))).contains("running"));

        let mut kinds = Vec::new();
        let mut note = |kind, _: &str, _: &_| {
            kinds.push(kind);
            Ok(())
        };
        tables.visit_work(&mut note).unwrap();
        assert_eq!(kinds, [WorkKind::Effect, WorkKind::Timer]);

        let replay_check = tables.continue_replay_check(&Script, ReplayCheck::default()).unwrap();
        assert_eq!((replay_check.count, replay_check.first_unfit), (1, None));
        assert!(!tables.sql.has_origins());
    }
}

#[test]
fn first_run_widens_each_old_schema_also_if_it_begins_twice_and_brings_a_version() {
    for level in [12, 13] {
        let [mut leader, mut copy] = standing_at(level);
        leader.tables.note_level(level::KNOWN);
        leader.tables.replay_checks.version = Some(Version(2));
        leader.tables.serve(declaration(&[SCHEMA, SEARCH, "CREATE TABLE new (a)"])).unwrap();
        leader.time_ms += 5;

        // This run does not count, and the next one ends its transaction.
        run(&mut leader, &[json!([])]);
        let twice = json!(["INSERT OR ROLLBACK INTO t (v) VALUES ('timer')"]);
        let large =
            json!({"timer": "run", "args": {"text": "a".repeat(100_000)}, "after_ms": 1000});
        let ran = run(&mut leader, &[twice, json!([large]), json!([{"send": "Go", "to": "a"}])]);
        commit_on_all([&mut leader, &mut copy], &ran);

        assert!(results(&ran)[0].contains("UNIQUE") && !results(&ran)[1].contains("KiB"));
        assert_eq!(leader.values(), r#"[["timer"],[2]]"#);
        assert_eq!(states(&copy), ["done"]);
        assert_eq!(copy.tables.sql.own_tables(), OwnTables::Present);
        let versions = copy.tables.sql.texts("SELECT version FROM outrigger_versions").unwrap();
        assert_eq!(versions, [Version(2).to_string()]);
    }
}

#[test]
fn old_writes_are_repeated_by_the_rules_of_their_level() {
    let [mut leader, mut copy] = standing_at(12);
    let ranked = "INSERT INTO t (v) SELECT rank < 0 FROM notes('tea')";
    let ran = logged(&mut leader, Writes { level: 12, ..Writes::default() }, |sql| {
        sql.statement(Mode::Command, ranked, &[], &mut Xxh3::new()).unwrap();

        let purge = Edit::Purge { rest: None };
        let result = work::edits::execute(sql, &purge, false).unwrap();
        let mut journal = sql.journal.borrow_mut();
        journal.as_mut().unwrap().note_edit(&purge, &result, &sql.guard(), Vec::new());
    });
    copy.tables.note_level(level::KNOWN);
    commit_on_all([&mut leader, &mut copy], &ran);
    assert_eq!(leader.values(), "[[1]]");

    leader.tables.note_level(level::KNOWN);
    assert!(leader.run(json!([ranked])).contains("processors"));
}

#[test]
fn entry_of_level_12_without_logged_writes_is_refused_with_the_way_out() {
    let mut node = Node::at_old_level(12);
    let Err(Fault::Machine(error)) = node.batch(&[call(json!([]))]) else { panic!("it has run") };
    assert!(error.to_string().contains("entry 1 has level 12"), "{error}");
    assert!(error.to_string().contains("release 0.1.22"), "{error}");
    assert_eq!(node.tables.applied().index, 0);
}
