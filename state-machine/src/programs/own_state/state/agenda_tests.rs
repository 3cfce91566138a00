//! Timers and effects of a [`State`], also through a host.

use std::time::Duration;

use protocol::machine::Apply;
use protocol::machine::agenda::{MAX_EFFECT_BYTES, MAX_WAITING_EFFECTS, Review};
use protocol::machine::entries::EntryBatchBuilder;

use super::agenda::TIMERS_PER_ENTRY;
use super::*;
use crate::machine::Event;
use crate::server::host::Host;
use crate::test_support::{attach, attached, batch};

/// Records what it has applied. A command is a list of steps.
#[derive(Default, PartialEq, Serialize, serde::Deserialize)]
struct Steps(Vec<String>);

impl State for Steps {
    const NAME: &str = "steps";

    fn apply(&mut self, command: &[u8], context: &mut Context) -> Outcome {
        let (command, mut id) = (str::from_utf8(command)?, String::new());
        for step in command.split(',') {
            match step.splitn(3, ' ').collect::<Vec<_>>()[..] {
                ["in", ms, then] => {
                    id = context.after(Duration::from_millis(ms.parse()?), then.to_owned());
                }
                ["again"] => drop(context.after(Duration::ZERO, "again")),
                ["cancel", timer] => context.cancel(timer),
                ["do", name] => id = context.effect(name, &[1, 2])?,
                ["refuse"] => return Err("no".into()),
                ["needs", name] if !self.0.iter().any(|it| it.starts_with(name)) => {
                    self.0.push(context.after(Duration::ZERO, "half"));
                    panic!("no {name}");
                }
                ["panic"] => panic!("no seat"),
                _ => self.0.push(format!("{step}@{}", context.time_ms)),
            }
        }
        Ok(id.into())
    }

    fn query(&self, _query: &[u8]) -> Outcome {
        Ok(self.0.join(" ").into())
    }

    fn perform(effect: &Effect, attempt: u32) -> Outcome<String> {
        match &*effect.name {
            "give-up" => Err(GiveUp("never".to_owned()).into()),
            "panic" => panic!("no paper"),
            "long" => Ok("ä".repeat(MAX_EFFECT_BYTES)),
            _ if attempt == 1 => Err("not\nyet".into()),
            _ => Ok(format!("{:?} at {attempt}", effect.data::<Vec<u8>>()?)),
        }
    }

    fn performed(&mut self, effect: &Effect, outcome: Result<&str, &str>, _: &mut Context) {
        self.0.push(format!("{}:{outcome:?}", effect.name));
        assert!(effect.name != "fragile" || self.0.len() > 1, "too early");
    }
}

fn after(commands: &[&'static str]) -> Simulation<Steps> {
    let mut simulation = Simulation::new(Steps::default(), 100);
    for command in commands {
        drop(simulation.submit(*command));
    }
    simulation
}

#[test]
fn timers_fire_once_in_order_and_survive_a_restart() {
    let mut steps =
        after(&["in 9 c,in 5 a,in 5 b", "in 7 x", "cancel 2-0", "in 1 y,cancel 1-0,refuse"]);
    steps.restart().unwrap();
    steps.advance(Duration::from_millis(4)).unwrap();
    assert_eq!(steps.query("").unwrap(), "");
    steps.advance(Duration::from_hours(1)).unwrap();
    assert_eq!(steps.query("").unwrap(), "a@105 b@105 c@109");
}

#[test]
fn due_timer_runs_before_a_command_but_not_in_the_entry_that_set_it() {
    let mut steps = after(&["in 0 b,a", "c", "again"]);
    assert_eq!(steps.query("").unwrap(), "a@100 b@100 c@100");
    let error = steps.advance(Duration::from_secs(1)).unwrap_err();
    assert!(error.to_string().contains("time stands still"), "{error}");
}

#[test]
fn many_timers_need_several_entries_and_move_with_the_time() {
    let mut machine = InMemory::new(Steps::default());
    machine
        .apply(&[Entry::with_command(vec!["in 900 a"; TIMERS_PER_ENTRY + 1].join(","))])
        .unwrap();
    machine.apply(&[Entry::with_event(&Event::set_back(500), 0)]).unwrap();
    for (fired, wake_at_ms) in [(TIMERS_PER_ENTRY, Some(400)), (TIMERS_PER_ENTRY + 1, None)] {
        machine.apply(&[Entry::with_event(&Event::default(), 400)]).unwrap();
        assert_eq!(
            (machine.state.0.len(), machine.agenda().unwrap().wake_at_ms),
            (fired, wake_at_ms)
        );
    }
}

#[test]
fn timer_that_panics_is_dropped_with_a_warning_and_the_command_after_it_is_applied() {
    let mut steps = after(&["in 0 panic"]);
    let warning = steps.submit("a").unwrap_err().to_string();
    assert!(warning.starts_with("the timer \"panic\" failed") && warning.ends_with("no seat"));
    steps.submit("b").unwrap();
    assert_eq!(steps.query("").unwrap(), "a@100 b@100");
}

#[test]
fn at_the_limit_only_a_command_that_adds_an_effect_is_refused_and_changes_nothing() {
    let mut steps = after(&["in 5 do late"]);
    steps.submit(vec!["do mail"; MAX_WAITING_EFFECTS].join(",")).unwrap();
    let reason = steps.submit("a,in 1 b,do mail").unwrap_err().to_string();
    assert!(reason.starts_with("10000 effects are waiting"), "{reason}");
    steps.submit("c").unwrap();
    steps.advance(Duration::from_secs(1)).unwrap();
    assert_eq!(steps.query("").unwrap(), "c@100");
    assert_eq!(steps.effects().len(), MAX_WAITING_EFFECTS + 1, "a timer is not refused");
}

#[test]
fn outcome_counts_once_and_a_state_without_an_agenda_is_saved_as_before() {
    let mut steps = after(&["do mail"]);
    steps.restart().unwrap();
    let effect = steps.effects().remove(0);
    steps.finish(&effect, Err("no")).unwrap();
    steps.finish(&effect, Ok("yes")).unwrap();
    assert_eq!(steps.query("").unwrap(), r#"mail:Err("no")"#);
    let saved = InMemory::new(Steps::default()).snapshot().unwrap();
    assert_eq!(io::read_to_string(saved).unwrap(), "[]");
}

#[test]
fn saved_state_that_ends_like_a_trailer_is_restored_whole() {
    let mut machine = InMemory::new(Steps::default());
    machine.apply(&[Entry::with_command("do mail")]).unwrap();
    let state = io::read_to_string(machine.snapshot().unwrap()).unwrap().into_bytes();
    let saved = [state.clone(), Plans::default().trailer(&state)].concat();
    let (restored, plans) = Plans::split_off(&saved).unwrap();
    assert_eq!((restored, plans.agenda()), (&state[..], Agenda::default()));
}

/// Starts an attempt, and waits for its end.
fn attempt(host: &mut Host<InMemory<Steps>, ()>, position: Position, number: u32) -> Attempt {
    let mut review = Review { start: vec![(position, number)], ..Review::default() };
    let deadline = Instant::now() + Duration::from_mins(1);
    loop {
        if let Some((_, attempt)) = host.review(1, &review).unwrap().unwrap().ended.pop() {
            return attempt;
        }
        assert!(Instant::now() < deadline, "the attempt does not end");
        review = Review { running: vec![position], ..Review::default() };
        thread::yield_now();
    }
}

#[test]
fn host_lists_effects_and_does_not_repeat_one_that_has_succeeded() {
    use Attempt::{Done, Failed, GivenUp, Gone};
    let mut host = attached(InMemory::new(Steps::default()));
    let commands = batch(1, 1, &["do mail,do give-up", "do panic,do long"]);
    host.apply(Instant::now(), &commands, ()).unwrap();
    let review = Review {
        list_from: Some(Position(1, 1)),
        running: vec![Position(2, 0)],
        start: Vec::new(),
    };
    let report = host.review(1, &review).unwrap().unwrap();
    let ids: Vec<_> = report.listed.iter().map(|(_, summary)| &*summary.id).collect();
    assert_eq!(
        (report.agenda.effects, ids),
        (4, vec!["1-1-00000000", "2-0-00000000", "2-1-00000000"])
    );
    assert!(matches!(&report.ended[..], [(_, Failed(reason))] if reason.contains("was lost")));
    for (position, number, expected) in [
        (Position(1, 0), 1, Failed("not yet".to_owned())),
        (Position(1, 0), 2, Done("[1, 2] at 2".to_owned())),
        (Position(1, 0), 3, Done("[1, 2] at 2".to_owned())),
        (Position(1, 1), 1, GivenUp("never".to_owned())),
        (Position(1, 2), 1, Gone),
        (Position(2, 0), 1, Failed("panic: no paper".to_owned())),
        (Position(2, 1), 1, GivenUp(crate::server::host::RESULT_TOO_LONG.to_owned())),
    ] {
        assert_eq!(attempt(&mut host, position, number), expected);
    }
}

/// Applies a marked log as raft does: after a failure, from its start. Counts the rebuilds.
fn replayed(log: &[Entry]) -> (Host<InMemory<Steps>, ()>, usize) {
    let (mut host, mut entries) =
        (attached(InMemory::new(Steps::default())), EntryBatchBuilder::new());
    entries.keep_failed_work();
    for entry in log {
        entries.push(&entry.header, &entry.command);
    }
    let (batch, mut rebuilds) = (Apply { boot: 1, first_index: 1, entries: entries.finish() }, 0);
    while let Err(error) = host.apply(Instant::now(), &batch, ()) {
        assert!(host.machine().query(&Bytes::new()).is_err(), "nobody sees half a change");
        host.recover(error).unwrap();
        assert_eq!(host.attach(&attach(1)).unwrap().0.unwrap().applied_index, 0);
        rebuilds += 1;
    }
    (host, rebuilds)
}

fn listed(machine: &InMemory<Steps>) -> Listing {
    machine.timers(&Selection::first(9, 99)).unwrap().unwrap()
}

#[test]
fn timers_that_panic_are_kept_after_one_rebuild_and_the_command_after_them_is_applied() {
    let setup = Entry::with_command(["in 0 needs key"; 11].join(","));
    let (host, rebuilds) = replayed(&[setup, Entry::with_command("a,in 9 b")]);
    let (machine, listing) = (host.hosted(), listed(host.hosted()));
    assert_eq!((rebuilds, &machine.state.0[..]), (1, &["a@0".to_owned()][..]));
    let waiting: Vec<_> = listing.waiting.iter().map(|it| &*it.id).collect();
    assert_eq!((listing.failed_count, waiting), (10, vec!["1-10", "2-0"]));
    assert!(listing.failed.iter().all(|it| it.error_text() == "no key"));
    assert!(machine.wants_snapshot() && machine.agenda().unwrap().warning.is_none());
}

#[test]
fn failed_work_is_saved_retried_dropped_and_cancelled() {
    let (event, id) = (|event| Entry::with_event(&event, 0), "1-3-00000000");
    let (host, _) = replayed(&[
        Entry::with_command("in 0 needs key,in 0 panic,in 0 panic,do fragile,in 5 refuse"),
        event(Event::outcome(id, Ok("sent".to_owned()))),
        event(Event::error_of(id, "a bug")),
        event(Event::retry("1-0")),
        event(Event::drop("1-1")),
        Entry::with_command("cancel 1-2,cancel 1-3"),
    ]);
    let (mut saved, mut copy) = (Vec::new(), InMemory::new(Steps::default()));
    host.machine().snapshot().unwrap().read_to_end(&mut saved).unwrap();
    copy.write_restore(&saved).unwrap();
    copy.finish_restore(host.machine().applied()).unwrap();
    let failed = listed(&copy).failed;
    let failed: Vec<_> =
        failed.iter().map(|it| (&*it.id, it.attempts, it.error.as_deref())).collect();
    assert_eq!(failed, [(id, 1, Some("a bug")), ("1-0", 2, None)]);

    let events = [Event::retry("1-0"), Event::retry(id), Event::retry(id), Event::fire("1-4")];
    copy.apply(&[&[Entry::with_command("key")], &events.map(event)[..]].concat()).unwrap();
    assert_eq!(copy.state.0, ["key@0", "needs key@0", r#"fragile:Ok("sent")"#]);
    let Listing { failed_count, refused, .. } = listed(&copy);
    assert_eq!((failed_count, &*refused[0].name()), (0, "the timer 1-4 \"refuse\""));
}
