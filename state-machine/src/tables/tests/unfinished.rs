//! Work that has not done its job stays visible, and runs again. The packages test the refusals of each of their classes.

use protocol::machine::versions::Version;
use protocol::tables::edits::{Action, Edit};

use super::workflows::{insert, start, states};
use super::*;

impl Node {
    fn switch_to(&mut self, version: u64) {
        self.tables.replay_checks.version = Some(Version(version));
        self.tables.serve(declaration(&[SCHEMA])).unwrap();
    }

    fn failed_count(&self) -> u64 {
        self.tables.timers(&Selection::first(0, 0)).unwrap().failed_count
    }

    fn wake_until_idle(&mut self) {
        while self.tables.agenda().wake_at_ms.is_some_and(|at_ms| at_ms <= self.time_ms) {
            self.event(&Event::default()).unwrap();
        }
    }

    fn operate(&mut self, id: &str, action: Action) -> String {
        let mut entry = Entry::with_event(&Event::default(), self.time_ms);
        entry.command = Edit::Workflow { id: id.to_owned(), action }.encode();
        self.apply(&Script, &[entry]).unwrap().remove(0)
    }
}

/// A program without a package says nothing about the author, so the kind of the refusal decides.
#[test]
fn message_to_no_workflow_makes_failed_work_from_level_15_on() {
    for (level, failed) in [(14, 0), (15, 1)] {
        let mut node = Node::new();
        node.tables.note_level(level);
        node.run(json!([{"timer": "run", "args": {"asks": [{"send": "Paid", "to": "gone"}]}}]));
        node.wake_until_idle();
        assert_eq!(node.failed_count(), failed);
    }
}

#[test]
fn new_version_runs_all_failed_work_once_but_in_no_entry_of_a_command() {
    let mut node = Node::new();
    node.switch_to(1);
    node.run(json!(["INSERT INTO t (v) VALUES (0)"]));
    let timer = |value| json!({"timer": "run", "args": {"asks": [format!("INSERT INTO t (v) VALUES ({value})")]}});
    node.run(json!(vec![timer(0); 25]));
    node.wake_until_idle();
    assert_eq!(node.failed_count(), 25);

    node.switch_to(2);
    node.run(json!(["DELETE FROM t"]));
    node.run(json!([]));
    assert_eq!((node.failed_count(), node.tables.agenda().wake_at_ms), (25, Some(0)));
    node.wake_until_idle();
    assert_eq!((node.failed_count(), node.values()), (24, "[[0]]".to_owned()));
    assert!(node.tables.timers(&Selection::first(0, 1)).unwrap().retries_itself);
}

#[test]
fn only_an_operator_repeats_a_step_that_a_constraint_has_refused() {
    let mut node = Node::new();
    node.switch_to(1);
    node.run(json!(["INSERT INTO t (v) VALUES (2)", start("a", &[insert(1), insert(2)])]));
    assert!(node.failed()[0].contains("step 2, the call of run: ConstraintFailed"));

    node.run(json!(["DELETE FROM t WHERE v = 2"]));
    node.switch_to(2);
    node.wake_until_idle();
    assert_eq!((states(&node), node.values()), (vec!["failed".to_owned()], "[[1]]".to_owned()));

    node.operate("a", Action::Retry);
    assert_eq!((states(&node), node.values()), (vec!["done".to_owned()], "[[1],[2]]".to_owned()));
    assert_eq!(node.failed_count(), 0);
}

#[test]
fn retry_of_a_parent_repeats_only_the_refused_step_of_its_grandchild_also_after_a_month() {
    let child =
        |waits: &[Value]| json!({"kind": "child", "name": "flow", "args": {"waits": waits}});
    let mut node = Node::new();
    let waits = [child(&[child(&[insert(1), insert(2)]), insert(3)])];
    node.run(json!(["INSERT INTO t (v) VALUES (2)", start("a", &waits)]));
    assert_eq!(states(&node), ["failed", "refused", "refused"]);
    for id in node.tables.sql.texts("SELECT id FROM outrigger_workflows WHERE id <> 'a'").unwrap() {
        assert!(node.operate(&id, Action::Delete).contains("is kept"));
    }

    node.time_ms += 30 * 86_400_000;
    node.run(json!(["DELETE FROM t WHERE v = 2"]));
    node.operate("a", Action::Retry);
    assert_eq!(
        (states(&node), node.values()),
        (vec!["done".to_owned(); 3], "[[1],[2],[3]]".to_owned())
    );

    node.time_ms += 30 * 86_400_000;
    node.wake_until_idle();
    assert_eq!(states(&node), Vec::<String>::new());
}

/// Found with a leader that died between the entry of the outcome and its run.
#[test]
fn any_leader_lists_an_effect_whose_entry_says_that_it_has_failed() {
    let mut node = Node::new();
    node.run(json!([{"effect": "refused"}, {"effect": "payout"}]));
    node.event(&Event::outcome("1-0", Err("no such account".to_owned()))).unwrap();
    node.event(&Event::exhausted("1-1", "the bank is down".to_owned())).unwrap();
    assert_eq!(node.tables.sql.texts("SELECT name FROM outrigger_given_up").unwrap(), ["payout"]);
}

#[test]
fn workflow_from_level_14_keeps_the_guess_about_compensation_and_a_new_one_fails_at_an_unmarked_step()
 {
    let effect = |name| json!({"kind": "effect", "name": name, "catches": true});
    let mut node = Node::new();
    for (level, id) in [(14, "old"), (15, "young")] {
        node.tables.note_level(level);
        node.run(json!([start(id, &[effect("charge"), effect("refund")])]));
    }
    for charge in node.tables.effects(Position::default(), 9).unwrap() {
        node.event(&Event::outcome(&charge.id, Err("declined".to_owned()))).unwrap();
    }

    node.run(json!([{"cancel_workflow": "old"}, {"cancel_workflow": "young"}]));
    assert_eq!(states(&node), ["running", "failed"]);
    assert!(node.failed()[0].contains("step 2 follows a refusal"));
    assert_eq!(node.tables.withdrawn_effects(), [], "no refund is cut short");
}
