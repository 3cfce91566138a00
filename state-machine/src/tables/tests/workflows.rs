//! Workflows and the ids of effects, on a leader and a copy. The packages test the rules of steps, through `simulate-tables`.

use protocol::machine::versions::Version;

use super::running_once::{commit_on_all, copy, results, run};
use super::*;

/// The argument `waits` of a workflow lists its steps. A refusal ends it, unless the step `catches` that. The other version has them in reverse.
pub(super) fn replay(run: &Run<'_>, is_reversed: bool) -> End {
    let Value::Object(run) = json!(run) else { unreachable!() };
    let mut steps = run["args"]["waits"].as_array().unwrap().clone();
    if is_reversed {
        steps.reverse();
    }
    let mut journal = run["workflow"]["waits"].as_array().unwrap().iter();
    for (passed, step) in steps.iter().enumerate() {
        let wait = journal.next();
        let matches = wait.is_some_and(|it| it["steps"][0]["kind"] == step["kind"]);
        if !matches || wait.is_some_and(|it| it["ended_ms"].is_null()) {
            return End::Value(
                json!({"passed": passed, "wait": {"steps": [step]}, "matches": matches})
                    .to_string()
                    .into(),
            );
        }
        let refused = wait.map(|it| &it["steps"][0]["refused"]).filter(|it| !it.is_null());
        if let Some(refused) = refused.filter(|_| step["catches"] != true) {
            return End::Value(
                json!({"passed": passed + 1, "refused": refused}).to_string().into(),
            );
        }
    }
    End::Value(json!({"passed": steps.len(), "result": null}).to_string().into())
}

struct Reversed;

impl Rules for Reversed {
    fn run(&self, run: &Run<'_>, deadline: Instant, reply: &mut Reply<'_>) -> Result<End, Broken> {
        if run.workflow.is_some() {
            Ok(replay(run, true))
        } else {
            Script.run(run, deadline, reply)
        }
    }
}

fn run_event(node: &mut Node, rules: &dyn Rules, event: &Event) -> Ran {
    run_entry(node, rules, Entry::with_event(event, 0))
}

fn run_entry(node: &mut Node, rules: &dyn Rules, mut entry: Entry) -> Ran {
    entry.header.time_ms = node.time_ms;
    let options = RunOptions {
        rules,
        given_up: &[],
        budget: Duration::MAX,
        free_bytes: None,
        elapsed: &Duration::default,
        records_changes: false,
    };
    node.tables.run_once(options, &[entry]).unwrap().0
}

pub(super) fn start(id: &str, waits: &[Value]) -> Value {
    json!({"start": "flow", "id": id, "args": {"waits": waits}})
}

pub(super) fn insert(value: u32) -> Value {
    json!({"kind": "call", "name": "run", "args": {"asks": [format!("INSERT INTO t (v) VALUES ({value})")]}})
}

pub(super) fn states(node: &Node) -> Vec<String> {
    node.tables
        .committed(|sql| sql.texts("SELECT state FROM outrigger_workflows ORDER BY id"))
        .unwrap()
}

fn waiting_effects(node: &Node) -> Vec<String> {
    let effects = node.tables.effects(Position::default(), usize::MAX).unwrap();
    assert_eq!(node.tables.agenda().effects, effects.len() as u64);
    effects.into_iter().map(|it| it.id).collect()
}

#[test]
fn copy_follows_a_workflow_without_the_program_and_each_step_runs_once() {
    let (mut leader, mut copy) = (Node::new(), copy());
    let waits = [
        insert(1),
        json!({"kind": "effect", "name": "charge"}),
        json!({"kind": "receive", "name": "Go"}),
        insert(2),
    ];
    let ran = run(&mut leader, &[json!([start("a", &waits)])]);
    commit_on_all([&mut leader, &mut copy], &ran);
    let outcome = Event::outcome(&waiting_effects(&copy)[0], Ok("7".to_owned()));
    for _ in 0..2 {
        let ran = run_event(&mut leader, &Script, &outcome);
        commit_on_all([&mut leader, &mut copy], &ran);
    }
    assert_eq!(
        (leader.values(), states(&copy), waiting_effects(&copy)),
        ("[[1]]".to_owned(), vec!["running".to_owned()], vec![])
    );
    let ran = run(&mut leader, &[json!([{"send": "Go", "to": "a"}])]);
    commit_on_all([&mut leader, &mut copy], &ran);
    assert_eq!((leader.values(), states(&copy)), ("[[1],[2]]".to_owned(), vec!["done".to_owned()]));

    leader.time_ms = copy.tables.agenda().wake_at_ms.unwrap();
    let ran = run_event(&mut leader, &Script, &Event::default());
    commit_on_all([&mut leader, &mut copy], &ran);
    assert_eq!((states(&copy), copy.tables.agenda().wake_at_ms), (vec![], None));
}

#[test]
fn workflows_beyond_the_time_of_an_entry_go_on_in_later_ones() {
    let (mut leader, mut copy) = (Node::new(), copy());
    let starts: Vec<_> =
        (0..100).map(|number| start(&number.to_string(), &[insert(number)])).collect();
    let ran = run(&mut leader, &[json!(starts)]);
    commit_on_all([&mut leader, &mut copy], &ran);
    assert!(states(&copy).contains(&"running".to_owned()));
    assert_eq!(copy.tables.agenda().wake_at_ms, Some(NOON_MS));
    let ran = run_event(&mut leader, &Script, &Event::default());
    commit_on_all([&mut leader, &mut copy], &ran);
    assert_eq!(states(&copy), ["done"; 100]);
}

#[test]
fn waiting_work_keeps_its_id_when_the_level_rises_also_if_that_entry_begins_twice() {
    let (mut leader, mut copy) = (Node::new(), copy());
    copy.tables.serve(declaration(&[SCHEMA])).unwrap();
    copy.tables.limit = Duration::from_mins(1);
    for node in [&mut leader, &mut copy] {
        node.tables.note_level(level::SOUND_TABLES);
        node.run(json!(["INSERT INTO t (v) VALUES (1)", {"effect": "mail"}]));
        assert!(node.run(json!([start("a", &[])])).contains("workflows need level 12"));
        node.tables.note_level(level::KNOWN);
    }

    run(&mut leader, &[json!([])]);
    let ran = run(
        &mut leader,
        &[json!(["INSERT OR ROLLBACK INTO t (v) VALUES (1)"]), json!([{"effect": "mail"}])],
    );
    commit_on_all([&mut leader, &mut copy], &ran);
    let new = results(&ran)[1].replace('"', "");
    assert_eq!(waiting_effects(&copy), ["1-0-00000007".to_owned(), format!("4-0-{new}")]);
    let for_receiver =
        [1, 4].map(|entry| copy.tables.options_of_effect(Position(entry, 0), 1, 0).unwrap().id);
    assert_eq!(for_receiver, [None, Some(new)]);
}

#[test]
fn effect_of_a_timer_has_the_same_id_after_a_restore_and_that_of_another_customer_has_not() {
    let renewal = |customer: u32| {
        let charge = json!({"effect": "charge", "args": {"customer": customer}});
        json!({"timer": "run", "after_ms": 5, "args": {"asks": [{"timer": "run", "after_ms": 5, "args": {"asks": [charge]}}]}})
    };
    let mut old = Node::new();
    old.run(json!([renewal(1), renewal(2)]));
    let directory = tempfile::tempdir().unwrap();
    let tables = Tables::open(directory.path(), 8 << 96, Duration::from_mins(1)).unwrap();
    let mut new = Node { tables, time_ms: NOON_MS + 1, directory };
    new.tables.serve(declaration(&[SCHEMA])).unwrap();
    new.restore(&bytes(old.tables.storage.snapshot())).unwrap();
    new.run(json!([{"cancel": "1-0"}]));
    let [old, new] = [old, new].map(|mut node| {
        for _ in 0..2 {
            node.time_ms += 5;
            node.event(&Event::default()).unwrap();
        }
        waiting_effects(&node)
            .iter()
            .map(|id| id.rsplit('-').next().unwrap().to_owned())
            .collect::<Vec<_>>()
    });
    assert_eq!((old.len(), &old[1..]), (2, &new[..]));
    assert_ne!(old[0], old[1]);
}

#[test]
fn backlog_refuses_no_command() {
    let (mut leader, mut copy) = (Node::new(), copy());
    let ran = run_entry(
        &mut leader,
        &Script,
        Entry::with_command(call(json!(vec![json!({"effect": "mail"}); MAX_WAITING_EFFECTS + 1]))),
    );
    commit_on_all([&mut leader, &mut copy], &ran);
    assert_eq!(waiting_effects(&copy).len(), MAX_WAITING_EFFECTS + 1);
}

#[test]
fn switch_proves_the_workflows_that_have_moved_since_the_trial() {
    let (mut leader, mut copy) = (Node::new(), copy());
    let serve = |node: &mut Node, version| {
        (node.tables.replay_checks.version, node.tables.replay_checks.can_go_back) =
            (Some(Version(version)), true);
        node.tables.serve(declaration(&[SCHEMA])).unwrap();
    };
    let note = |node: &Node, version: u64, entry: u64| {
        let note = json!({"version": Version(version).to_string(), "entry": entry});
        std::fs::write(node.directory.path().join("trial.json"), note.to_string()).unwrap();
    };
    serve(&mut leader, 1);
    let waits = [insert(1), json!({"kind": "receive", "name": "Go"})];
    let ran = run(&mut leader, &[json!([]), json!([start("a", &waits)])]);
    commit_on_all([&mut leader, &mut copy], &ran);

    serve(&mut leader, 2);
    assert_eq!(leader.tables.agenda().wake_at_ms, Some(0));
    for (version, entry) in [(2, 1), (3, 2)] {
        note(&leader, version, entry);
        let aborted_run = run_event(&mut leader, &Reversed, &Event::default()).aborted_run.unwrap();
        assert_eq!(aborted_run.cause(), Cause::Migrations);
        assert!(
            aborted_run.reason.contains("workflow a (flow)")
                && aborted_run.reason.contains("step 1 was `call run"),
            "{}",
            aborted_run.reason
        );
    }
    serve(&mut leader, 1);
    assert_eq!(leader.tables.agenda().wake_at_ms, None, "the old version needs no proof");

    serve(&mut leader, 2);
    note(&leader, 2, 2);
    let ran = run_event(&mut leader, &Reversed, &Event::default());
    commit_on_all([&mut leader, &mut copy], &ran);
    assert_eq!((ran.aborted_run, leader.tables.agenda().wake_at_ms), (None, None));
}

/// Found by review: after `--load`, the refusal would have stopped all commands for good.
#[test]
fn version_without_a_way_back_is_not_refused() {
    let mut leader = Node::new();
    leader.tables.replay_checks.version = Some(Version(1));
    let ran = run(
        &mut leader,
        &[json!([start("a", &[insert(1), json!({"kind": "receive", "name": "Go"})])])],
    );
    commit_on_all([&mut leader, &mut copy()], &ran);
    leader.tables.replay_checks.version = Some(Version(2));
    leader.tables.serve(declaration(&[SCHEMA])).unwrap();
    assert_eq!(run_event(&mut leader, &Reversed, &Event::default()).aborted_run, None);
}

/// Found by review: after a restore, one more reminder before the charge gave it another id.
#[test]
fn id_of_an_effect_counts_only_the_equal_steps_before_it() {
    let charge = json!({"kind": "effect", "name": "charge"});
    let ids = [vec![], vec![insert(1)]].map(|before| {
        let mut node = Node::new();
        node.run(json!([start("a", &[before, vec![charge.clone()]].concat())]));
        // The arguments of these workflows differ, and so would their causes.
        node.tables.sql.db.execute_batch("UPDATE outrigger_workflows SET cause = 'c'").unwrap();
        let workflow = work::workflows::Workflow::running(&node.tables.sql, "a").unwrap().unwrap();
        let last = workflow.next_number() - 1;
        [last, last + 1].map(|number| {
            workflow.cause_of(number, &[], "charge", &to_raw_value(&json!({})).unwrap())
        })
    });
    assert_eq!(ids[0], ids[1]);
    assert_ne!(ids[0][0], ids[0][1], "a second charge has an id of its own");
}

/// Found by review: each hanging step began the entry again, twice.
#[test]
fn workflows_wait_for_a_later_entry_after_one_has_failed() {
    let (mut node, bug) =
        (Node::new(), [json!({"kind": "call", "name": "run", "args": {"asks": ["raise"]}})]);
    node.run(json!([start("a", &bug), start("b", &bug)]));
    assert_eq!(states(&node), ["failed", "running"]);
    node.event(&Event::default()).unwrap();
    assert_eq!(states(&node), ["failed", "failed"]);
}

#[test]
fn step_whose_result_is_too_long_for_the_journal_is_undone() {
    let mut node = Node::new();
    let asks = ["INSERT INTO t (v) VALUES (1)", "SELECT hex(zeroblob(140000))"];
    node.run(json!([start(
        "a",
        &[json!({"kind": "call", "name": "run", "args": {"asks": asks}})]
    )]));
    assert!(
        node.failed()[0].contains("step 1, the call of run: its result has more than 256 KiB"),
        "{:?}",
        node.failed()
    );
    assert_eq!(node.values(), "[]");
}

#[test]
fn long_journals_are_replayed_one_at_a_time_and_never_in_the_entry_of_a_command() {
    let mut node = Node::new();
    let message = json!({"kind": "receive", "name": "Go"});
    let send = |id| json!({"send": "Go", "to": id, "args": "a".repeat(250_000)});
    for id in ["a", "b"] {
        node.run(json!([start(id, &vec![message.clone(); 5])]));
        for _ in 0..4 {
            node.run(json!([send(id)]));
        }
    }
    node.run(json!([send("a"), send("b")]));
    node.run(json!([]));
    assert_eq!(states(&node), ["running", "running"]);
    node.event(&Event::default()).unwrap();
    assert_eq!(states(&node), ["done", "running"]);
    node.event(&Event::default()).unwrap();
    assert_eq!(states(&node), ["done", "done"]);
}
