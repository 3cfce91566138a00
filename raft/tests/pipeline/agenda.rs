//! The leader wakes its state machine, and starts its effects.

use protocol::client::effects::EffectsRequest;
use protocol::machine::agenda::{Agenda, Attempt, Event, Position, Report, Review, Summary};
use protocol::machine::{Applied, CommandResult};
use raft::command::{Command, Kind};
use raft::consensus::{LogId, NodeId, Restored};
use raft::pipeline::digest_commits::{MachineEvent, MachineTask};
use raft::pipeline::digest_entries::EntriesEvent;

use super::fixture::{self, Machine, attached_with, commits, run, three};
use crate::support::membership;

type Node = fixture::Node<Program>;

const WITH_AGENDA: bool = true;
const WITHOUT_AGENDA: bool = false;

/// Each command is an effect, until an event ends it. The test sets the wake-up.
#[derive(Default)]
struct Program {
    applied_index: u64,
    wake_at_ms: Option<u64>,
    /// Whether a wake-up leaves `wake_at_ms` as it is.
    is_restless: bool,
    effects: Vec<Position>,
    /// How attempts end. `None`: they do not.
    outcome: Option<Attempt>,
    /// Why the next listing fails.
    problem: Option<String>,
    events: Vec<(u64, Event)>,
    started: Vec<(Position, u32)>,
    reviews: usize,
    /// Whether its answers to batches have the agenda.
    tells: bool,
}

impl Machine for Program {
    const ANSWERS_AT_ONCE: bool = true;

    fn execute(&mut self, task: MachineTask) -> Option<MachineEvent> {
        let MachineTask::Apply { entries, .. } = task else {
            let MachineTask::Review(review) = task else { panic!("{task:?}") };
            return Some(MachineEvent::Reviewed(Box::new(self.review(review))));
        };
        let entries = entries.decode().unwrap();
        for entry in &entries {
            self.applied_index += 1;
            if let Some(event) = entry.event() {
                let (time_ms, ended) = (entry.header.time_ms, event.effect.as_deref());
                self.wake_at_ms = self.wake_at_ms.map(|it| it - event.back_ms.unwrap_or(0));
                self.wake_at_ms.take_if(|at_ms| *at_ms <= time_ms && !self.is_restless);
                self.effects.retain(|it| Some(*it) != ended.and_then(Position::of));
                self.events.push((time_ms, event));
            } else if !entry.command.is_empty() {
                self.effects.push(Position(self.applied_index, 0));
            }
        }
        let results = vec![CommandResult::Skipped; entries.len()];
        let agenda = self.tells.then(|| (self.applied_index, self.agenda()));
        Some(MachineEvent::Applied(Applied { results, agenda, ..Applied::default() }))
    }
}

impl Program {
    fn agenda(&self) -> Agenda {
        Agenda { wake_at_ms: self.wake_at_ms, effects: self.effects.len() as u64, warning: None }
    }

    fn review(&mut self, Review { list_from, start, running }: Review) -> Report {
        self.reviews += 1;
        self.started.extend(start);
        let problem = list_from.and_then(|_| self.problem.take());
        let list_from = list_from.filter(|_| problem.is_none());
        let new = self.effects.iter().filter(|it| list_from.is_some_and(|from| from <= **it));
        let summary = |Position(index, _)| {
            let (id, name) = (format!("{index}-0-c"), "mail".to_owned());
            Summary { id, name, time_ms: 0, data: String::new() }
        };
        Report {
            applied_index: self.applied_index,
            agenda: self.agenda(),
            listed: new.map(|it| (*it, summary(*it))).collect(),
            problem,
            ended: running.into_iter().filter_map(|it| Some((it, self.outcome.clone()?))).collect(),
            queues: None,
        }
    }
}

impl Node {
    fn with_agenda(id: NodeId, has_agenda: bool) -> Self {
        let mut node = Self::new(id, Restored::default(), commits(), Program::default());
        node.tell(attached_with(0, LogId::default(), "program", |can| can.has_agenda = has_agenda));
        node
    }

    fn alone(has_agenda: bool) -> Self {
        let mut node = Self::with_agenda(NodeId(1), has_agenda);
        node.inbox.push(EntriesEvent::Bootstrap(membership(&[1], &[])));
        node.pass_ms(1_000);
        node
    }

    fn attach_again(&mut self, has_agenda: bool) {
        let applied = self.stage.raft().last();
        self.tell(attached_with(1, applied, "program", |can| can.has_agenda = has_agenda));
        self.pass_ms(100);
    }

    fn warnings(&mut self) -> String {
        self.condition().effects.unwrap().warnings.join("\n")
    }
}

#[test]
fn one_event_comes_at_the_wanted_time_and_an_idle_leader_does_nothing() {
    for (wanted_ms, expected_ms) in [(5_005, 5_010), (0, 2_030)] {
        let mut node = Node::alone(WITH_AGENDA);
        node.machine.wake_at_ms = Some(wanted_ms);
        node.submit(Kind::Apply, "x");
        node.machine.outcome = Some(Attempt::Gone);
        node.pass_ms(4_000);
        assert_eq!(node.machine.events, [(expected_ms, Event::default())]);
        let before = (node.stage.raft().last(), node.machine.reviews);
        node.pass_ms(10_000);
        assert_eq!((node.stage.raft().last(), node.machine.reviews), before);
    }
}

#[test]
fn timers_are_polled_only_where_the_answers_have_no_agenda() {
    for (tells, polls) in [(false, 21), (true, 0)] {
        let mut node = Node::alone(WITH_AGENDA);
        let before = node.machine.reviews;
        (node.machine.tells, node.machine.wake_at_ms) = (tells, Some(5_005));
        for _ in 0..20 {
            node.submit(Kind::Apply, "");
            node.pass_ms(50);
        }
        node.pass_ms(4_000);
        assert_eq!(node.machine.events, [(5_010, Event::default())]);
        assert_eq!(node.machine.reviews - before, polls);
        node.submit(Kind::Apply, "an effect");
        node.pass_ms(100);
        assert_eq!(node.machine.started.len(), 1);
    }
}

#[test]
fn program_that_is_always_due_gets_at_most_an_event_a_tick_and_a_warning() {
    let mut node = Node::alone(WITH_AGENDA);
    (node.machine.wake_at_ms, node.machine.is_restless) = (Some(0), true);
    node.submit(Kind::Apply, "x");
    node.pass_ms(11_000);
    assert!((100..=1_100).contains(&node.machine.events.len()), "{}", node.machine.events.len());
    assert_contains!(node.warnings(), "woken without a pause");
}

#[test]
fn session_expires_in_an_idle_cluster_and_a_machine_without_an_agenda_gets_no_event() {
    let mut node = Node::alone(WITHOUT_AGENDA);
    let _answer = node.submit(Kind::OpenSession, Command::ttl_body(500));
    node.pass_ms(510);
    let opened = node.stage.raft().last().index;
    node.pass_ms(10);
    assert_eq!(node.stage.raft().last().index, opened.next());
    node.pass_ms(10_000);
    assert_eq!(
        (node.machine.applied_index, node.machine.events.len(), node.machine.reviews),
        (opened.0 + 1, 0, 0)
    );
}

#[test]
fn step_of_the_clock_is_written_before_the_next_command() {
    let mut node = Node::alone(WITH_AGENDA);
    node.machine.events.clear();
    let before_ms = node.clock_ms;
    node.clock_ms += 1_000_000;
    node.submit(Kind::Apply, "x");
    node.pass_ms(100);
    let pauses = node.machine.events.iter().filter_map(|(_, event)| event.counted_until_ms);
    assert!(pauses.eq([before_ms + 10]));
}

#[test]
fn timers_move_with_a_time_that_is_set_back() {
    let mut node = Node::alone(WITH_AGENDA);
    node.clock_ms += 1_000_000;
    node.machine.wake_at_ms = Some(0);
    node.submit(Kind::Apply, "x");
    node.pass_ms(100);
    node.machine.wake_at_ms = Some(1_500_000);
    node.clock_ms -= 1_000_000;
    node.pass_ms(20_000);
    assert_eq!(node.warnings(), "", "found by review: the last wake-up is not in the future");
    let events: Vec<_> = node.machine.events.into_iter().map(|(_, event)| event).collect();
    let mut pause = Event::default();
    pause.counted_until_ms = Some(2_010);
    assert_eq!(events, [pause, Event::set_back(1_000_000)]);
}

/// Found by review.
#[test]
fn listing_that_fails_once_is_repeated_on_an_idle_cluster() {
    let mut node = Node::alone(WITH_AGENDA);
    node.machine.problem = Some("locked".to_owned());
    node.submit(Kind::Apply, "x");
    node.pass_ms(1_100);
    assert_eq!((node.machine.started.len(), node.warnings()), (1, String::new()));
}

/// Found by review.
#[test]
fn version_without_an_agenda_shows_no_effects_and_can_be_resumed() {
    let mut node = Node::alone(WITH_AGENDA);
    node.submit(Kind::Apply, "x");
    node.pass_ms(100);
    node.attach_again(WITHOUT_AGENDA);
    assert_eq!(node.condition().effects, None);
    node.ask(|reply| EntriesEvent::Effects(EffectsRequest::Resume, reply)).unwrap();
}

/// Found by trying it as a new user would.
#[test]
fn corrected_program_need_not_wait_for_the_end_of_a_pause() {
    let mut node = Node::alone(WITH_AGENDA);
    node.machine.outcome = Some(Attempt::Failed(String::new()));
    node.submit(Kind::Apply, "x");
    node.pass_ms(100);
    node.attach_again(WITH_AGENDA);
    assert_eq!(node.machine.started.len(), 2);
}

#[test]
fn failures_cost_no_entry_and_all_copies_get_one_outcome() {
    let mut nodes = three(|id| Node::with_agenda(id, WITH_AGENDA), 100);
    nodes[0].machine.outcome = Some(Attempt::Failed("no route".to_owned()));
    nodes[0].submit(Kind::Apply, "x");
    run(&mut nodes, 200);
    let (effect, last) = (nodes[0].machine.effects[0], nodes[0].stage.raft().last());
    assert_eq!(
        (last.index.0, &nodes[0].machine.started[..]),
        (effect.0, &[(effect, 1), (effect, 2)][..])
    );
    assert_contains!(nodes[2].warnings(), "(mail) has failed, and is tried again: no route");

    nodes[0].machine.outcome = Some(Attempt::Done("sent".to_owned()));
    for (id, is_known) in [("-0", true), ("-0-c", true), ("-0-d", false), ("", false)] {
        let retry = EffectsRequest::Retry(Some(format!("{}{id}", effect.0)));
        assert_eq!(nodes[0].ask(|reply| EntriesEvent::Effects(retry, reply)).is_ok(), is_known);
    }
    run(&mut nodes, 20);
    let outcome = Event::outcome(&format!("{}-0-c", effect.0), Ok("sent".to_owned()));
    for node in &mut nodes {
        assert_eq!(node.warnings(), "");
        assert!(
            node.machine.events.iter().map(|(_, event)| event).eq([&outcome]),
            "{:?}",
            node.machine.events
        );
    }
    assert_eq!(nodes.each_ref().map(|node| node.machine.started.len()), [3, 0, 0]);
}

#[test]
fn leader_that_is_cut_off_starts_nothing_and_its_successor_does() {
    let mut nodes = three(|id| Node::with_agenda(id, WITH_AGENDA), 100);
    nodes[0].machine.outcome = Some(Attempt::Failed(String::new()));
    nodes[0].submit(Kind::Apply, "x");
    run(&mut nodes, 20);
    nodes[0].ask(|reply| EntriesEvent::Effects(EffectsRequest::Retry(None), reply)).unwrap();
    run(&mut nodes[..1], 300);
    assert_eq!(nodes[0].machine.started.len(), 1);
    run(&mut nodes, 300);
    let leader = nodes[0].stage.raft().leader().unwrap();
    let started = &nodes[usize::try_from(leader.0).unwrap() - 1].machine.started;
    assert_eq!(started[usize::from(leader == NodeId(1))], (nodes[0].machine.effects[0], 1));
}
