//! The leader wakes its state machine, and starts its effects.

use protocol::client::effects::EffectsRequest;
use protocol::level::{self, KNOWN, Level};
use protocol::machine::CommandResult;
use protocol::machine::agenda::{Agenda, Attempt, Event, MARK, Position, Report, Review, Summary};
use raft::command::{Command, Kind};
use raft::consensus::{Config, Envelope, Index, LogId, NodeId, Raft, Restored};
use raft::pipeline::digest_commits::{CommitsEvent, DigestCommits, MachineEvent, MachineTask};
use raft::pipeline::digest_entries::{DigestEntries, EntriesEvent};

use crate::pipeline::condition::{Member, run};
use crate::pipeline::entries::{settle_at, stage_of, submission};
use crate::support::membership;

/// Each command is an effect, until an event ends it. The test sets the wake-up.
struct Node {
    stage: DigestEntries,
    inbox: Vec<EntriesEvent>,
    answers: Vec<CommitsEvent>,
    clock_ms: u64,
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
}

impl Node {
    fn new(id: u64, known: Level, mark: &str) -> Self {
        let commits = DigestCommits::new(Index(1), None).with_known_level(known);
        let raft = Raft::new(Config::new(NodeId(id), id), Restored::default());
        let (name, version) = ("program".to_owned(), level::added_to("1") + mark);
        let applied = LogId::default();
        let attached = MachineEvent::Attached { attachment: 0, applied, name, version };
        Self {
            stage: stage_of(raft, commits).with_tick_ms(10),
            inbox: Vec::new(),
            answers: vec![CommitsEvent::Machine(attached)],
            clock_ms: 1_000,
            applied_index: 0,
            wake_at_ms: None,
            is_restless: false,
            effects: Vec::new(),
            outcome: None,
            problem: None,
            events: Vec::new(),
            started: Vec::new(),
            reviews: 0,
        }
    }

    fn alone(known: Level, mark: &str) -> Self {
        let mut node = Self::new(1, known, mark);
        node.inbox.push(EntriesEvent::Bootstrap(membership(&[1], &[])));
        node.pass_ms(1_000);
        node
    }

    fn pass_ms(&mut self, time_ms: u64) {
        for _ in 0..time_ms / 10 {
            self.clock_ms += 10;
            self.tick();
        }
    }

    fn attach_again(&mut self, mark: &str) {
        let (name, version) = ("program".to_owned(), level::added_to("2") + mark);
        let applied = self.stage.raft().last();
        let attached = MachineEvent::Attached { attachment: 1, applied, name, version };
        self.answers.push(CommitsEvent::Machine(attached));
        self.pass_ms(100);
    }

    fn submit(&mut self) {
        self.inbox.push(submission("x".into()).0);
    }

    fn execute(&mut self, task: MachineTask) -> MachineEvent {
        let MachineTask::Apply { entries, .. } = task else {
            let MachineTask::Review(review) = task else { panic!("{task:?}") };
            return MachineEvent::Reviewed(Box::new(self.review(review)));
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
        MachineEvent::Applied { results: vec![CommandResult::Skipped; entries.len()] }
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
        let (wake_at_ms, effects) = (self.wake_at_ms, self.effects.len() as u64);
        Report {
            applied_index: self.applied_index,
            agenda: Agenda { wake_at_ms, effects, warning: None },
            listed: new.map(|it| (*it, summary(*it))).collect(),
            problem,
            ended: running.into_iter().filter_map(|it| Some((it, self.outcome.clone()?))).collect(),
        }
    }

    fn warnings(&mut self) -> String {
        self.condition().effects.unwrap().warnings.join("\n")
    }
}

impl Member for Node {
    fn stage(&mut self) -> (&mut DigestEntries, &mut Vec<EntriesEvent>) {
        (&mut self.stage, &mut self.inbox)
    }

    fn tick(&mut self) -> Vec<Envelope> {
        self.inbox.push(EntriesEvent::Tick);
        let inbox = std::mem::take(&mut self.inbox);
        let mut sent = settle_at(&mut self.stage, inbox, self.clock_ms).send;
        loop {
            sent.extend(self.stage.digest_commits(&mut self.answers).send);
            let Some(call) = self.stage.next_call() else { return sent };
            let answer = self.execute(call.task);
            self.answers.push(CommitsEvent::Machine(answer));
        }
    }
}

fn three() -> [Node; 3] {
    let mut nodes = [1, 2, 3].map(|id| Node::new(id, KNOWN, MARK));
    nodes[0].inbox.push(EntriesEvent::Bootstrap(membership(&[1, 2, 3], &[])));
    run(&mut nodes, 100);
    nodes
}

#[test]
fn one_event_comes_at_the_wanted_time_and_an_idle_leader_does_nothing() {
    for (wanted_ms, expected_ms) in [(5_005, 5_010), (0, 2_030)] {
        let mut node = Node::alone(KNOWN, MARK);
        node.wake_at_ms = Some(wanted_ms);
        node.submit();
        node.outcome = Some(Attempt::Gone);
        node.pass_ms(4_000);
        assert_eq!(node.events, [(expected_ms, Event::default())]);
        let before = (node.stage.raft().last(), node.reviews);
        node.pass_ms(10_000);
        assert_eq!((node.stage.raft().last(), node.reviews), before);
    }
}

#[test]
fn program_that_is_always_due_gets_at_most_an_event_a_tick_and_a_warning() {
    let mut node = Node::alone(KNOWN, MARK);
    (node.wake_at_ms, node.is_restless) = (Some(0), true);
    node.submit();
    node.pass_ms(11_000);
    assert!((100..=1_100).contains(&node.events.len()), "{}", node.events.len());
    assert_contains!(node.warnings(), "woken without a pause");
}

#[test]
fn session_expires_in_an_idle_cluster_and_a_machine_without_an_agenda_gets_no_event() {
    let mut node = Node::alone(KNOWN, "");
    let (mut open, _answer) = submission(Command::ttl_body(500));
    if let EntriesEvent::Submit(open) = &mut open {
        open.kind = Kind::OpenSession;
    }
    node.inbox.push(open);
    node.pass_ms(510);
    let opened = node.stage.raft().last().index;
    node.pass_ms(10);
    assert_eq!(node.stage.raft().last().index, opened.next());
    node.pass_ms(10_000);
    assert_eq!((node.applied_index, node.events.len(), node.reviews), (opened.0 + 1, 0, 0));
}

#[test]
fn nothing_is_written_or_started_below_level_2() {
    let mut node = Node::alone(1, MARK);
    node.wake_at_ms = Some(0);
    node.submit();
    node.pass_ms(1_000);
    assert_eq!((node.events.len(), node.started.len()), (0, 0));
    assert_contains!(node.warnings(), "wait for level 2");
}

#[test]
fn timers_move_with_a_time_that_is_set_back() {
    let mut node = Node::alone(KNOWN, MARK);
    node.clock_ms += 1_000_000;
    node.wake_at_ms = Some(0);
    node.submit();
    node.pass_ms(100);
    node.wake_at_ms = Some(1_500_000);
    node.clock_ms -= 1_000_000;
    node.pass_ms(20_000);
    assert_eq!(node.warnings(), "", "found by review: the last wake-up is not in the future");
    let events: Vec<_> = node.events.into_iter().map(|(_, event)| event).collect();
    assert_eq!(events, [Event::default(), Event::set_back(1_000_000)]);
}

/// Found by review.
#[test]
fn listing_that_fails_once_is_repeated_on_an_idle_cluster() {
    let mut node = Node::alone(KNOWN, MARK);
    node.problem = Some("locked".to_owned());
    node.submit();
    node.pass_ms(1_100);
    assert_eq!((node.started.len(), node.warnings()), (1, String::new()));
}

/// Found by review.
#[test]
fn version_without_an_agenda_shows_no_effects_and_can_be_resumed() {
    let mut node = Node::alone(KNOWN, MARK);
    node.submit();
    node.pass_ms(100);
    node.attach_again("");
    assert_eq!(node.condition().effects, None);
    node.ask(|reply| EntriesEvent::Effects(EffectsRequest::Resume, reply)).unwrap();
}

/// Found by trying it as a new user would.
#[test]
fn corrected_program_need_not_wait_for_the_end_of_a_pause() {
    let mut node = Node::alone(KNOWN, MARK);
    node.outcome = Some(Attempt::Failed(String::new()));
    node.submit();
    node.pass_ms(100);
    node.attach_again(MARK);
    assert_eq!(node.started.len(), 2);
}

#[test]
fn failures_cost_no_entry_and_all_copies_get_one_outcome() {
    let mut nodes = three();
    nodes[0].outcome = Some(Attempt::Failed("no route".to_owned()));
    nodes[0].submit();
    run(&mut nodes, 200);
    let (effect, last) = (nodes[0].effects[0], nodes[0].stage.raft().last());
    assert_eq!((last.index.0, &nodes[0].started[..]), (effect.0, &[(effect, 1), (effect, 2)][..]));
    assert_contains!(nodes[2].warnings(), "(mail) has failed, and is tried again: no route");

    nodes[0].outcome = Some(Attempt::Done("sent".to_owned()));
    for (id, is_known) in [("-0", true), ("-0-c", true), ("-0-d", false), ("", false)] {
        let retry = EffectsRequest::Retry(Some(format!("{}{id}", effect.0)));
        assert_eq!(nodes[0].ask(|reply| EntriesEvent::Effects(retry, reply)).is_ok(), is_known);
    }
    run(&mut nodes, 20);
    let outcome = Event::outcome(&format!("{}-0-c", effect.0), Ok("sent".to_owned()));
    for node in &mut nodes {
        assert_eq!(node.warnings(), "");
        assert!(node.events.iter().map(|(_, event)| event).eq([&outcome]), "{:?}", node.events);
    }
    assert_eq!(nodes.each_ref().map(|node| node.started.len()), [3, 0, 0]);
}

#[test]
fn leader_that_is_cut_off_starts_nothing_and_its_successor_does() {
    let mut nodes = three();
    nodes[0].outcome = Some(Attempt::Failed(String::new()));
    nodes[0].submit();
    run(&mut nodes, 20);
    nodes[0].ask(|reply| EntriesEvent::Effects(EffectsRequest::Retry(None), reply)).unwrap();
    run(&mut nodes[..1], 300);
    assert_eq!(nodes[0].started.len(), 1);
    run(&mut nodes, 300);
    let leader = nodes[0].stage.raft().leader().unwrap();
    let started = &nodes[usize::try_from(leader.0).unwrap() - 1].started;
    assert_eq!(started[usize::from(leader == NodeId(1))], (nodes[0].effects[0], 1));
}
