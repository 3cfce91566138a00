//! Timers take turns with the commands that wait.

use std::cell::Cell;

use protocol::tables::execution::EarlierBatch;

use super::running_once::commit;
use super::*;

fn note(text: &str) -> Value {
    json!(format!("INSERT INTO t (v) VALUES ('{text}')"))
}

fn timer(asks: &[Value]) -> Value {
    json!({"timer": "run", "args": {"asks": asks}})
}

/// Each timer takes 200 ms by the clock of the batch.
#[derive(Default)]
struct Slow(Cell<Duration>);

impl Rules for Slow {
    fn run(&self, run: &Run<'_>, deadline: Instant, reply: &mut Reply<'_>) -> Result<End, Broken> {
        if run.work.is_some() && run.workflow.is_none() {
            self.0.update(|time| time + Duration::from_millis(200));
        }
        Script.run(run, deadline, reply)
    }
}

impl Node {
    /// Runs a batch with a command for each text, which notes that text.
    fn notes(&mut self, texts: &[&str]) {
        let commands: Vec<_> = texts.iter().map(|text| call(json!([note(text)]))).collect();
        self.slowly(&commands);
    }

    fn slowly(&mut self, commands: &[String]) -> Ran {
        let (slow, entries) = (Slow::default(), self.entries(commands));
        let options = RunOptions {
            rules: &slow,
            given_up: &[],
            budget: Duration::MAX,
            free_bytes: None,
            elapsed: &|| slow.0.get(),
            records_changes: false,
        };
        let ran = self.tables.run_once(options, &entries).unwrap().0;
        assert_eq!(commit(self, &ran), None);
        ran
    }

    /// Says that so many further entries have arrived while the batch from this entry on was running.
    fn arrived_during(&mut self, first_index: u64, count: u64) {
        let result_index = self.tables.applied().index + count + 1;
        self.tables.turns.overlapping.push(EarlierBatch { first_index, result_index });
    }

    fn order(&self) -> String {
        self.tables.sql.texts("SELECT v FROM t ORDER BY id").unwrap().join(" ")
    }
}

#[test]
fn commands_that_have_arrived_during_a_slice_go_before_the_next_slice() {
    for (level, order) in [(15, "a b slice1 c d slice2 e"), (14, "slice1 a slice2 b c d e")] {
        let mut node = Node::new();
        node.tables.note_level(level);
        node.run(json!([timer(&[note("slice1"), timer(&[note("slice2")])])]));

        node.arrived_during(1, 2);
        node.notes(&["a"]);
        node.notes(&["b", "c", "d"]);
        node.notes(&["e"]);
        assert_eq!(node.order(), order);
    }
}

#[test]
fn slow_timers_that_are_due_together_leave_turns_to_commands_and_keep_their_order() {
    let mut node = Node::new();
    node.run(json!(["t1", "t2", "t3"].map(|text| timer(&[note(text)]))));

    node.notes(&["a", "b"]);
    node.arrived_during(2, 1);
    node.notes(&["c", "d", "e"]);
    node.notes(&["f"]);
    assert_eq!(node.order(), "t1 a b c t2 d e t3 f");
}

#[test]
fn workflow_with_slow_steps_leaves_turns_to_commands() {
    let mut node = Node::new();
    node.slowly(&[call(json!([workflows::start("a", &[1, 2, 3].map(workflows::insert))]))]);
    assert_eq!(node.values(), "[[1]]");

    node.notes(&["a"]);
    assert_eq!(node.values(), r#"[[1],["a"]]"#);
    node.event(&Event::default()).unwrap();
    assert_eq!(workflows::states(&node), ["done"]);
}

#[test]
fn timer_that_sets_itself_without_a_delay_fires_once_in_each_batch() {
    let mut node = Node::new();
    let endless =
        (0..10).fold(timer(&[]), |next, number| timer(&[note(&number.to_string()), next]));
    node.run(json!([endless]));

    node.batch(&[call(json!([note("a")])), call(json!([note("b")]))]).unwrap();
    node.event(&Event::default()).unwrap();
    assert_eq!(node.order(), "9 a b 8");
}

/// Found with 200 slow timers: the dry run fired 10 s of them at each entry, and ran out of time.
#[test]
fn dry_run_stops_where_the_leader_has_stopped() {
    let timers = json!(["t1", "t2"].map(|text| timer(&[note(text)])));
    let start = call(json!([workflows::start("a", &[1, 2].map(workflows::insert))]));
    let [mut leader, mut dry_run] = [Node::new(), Node::new()];
    dry_run.tables.storage.is_scratch = true;

    leader.run(timers.clone());
    let ran = leader.slowly(std::slice::from_ref(&start));
    dry_run.run(timers);
    dry_run.tables.turns.logged = Logged::of(&ran.runs[0].writes).turn;
    dry_run.slowly(&[start]);
    assert_eq!([leader.values(), dry_run.values()], [r#"[["t1"],[1]]"#; 2]);
}
