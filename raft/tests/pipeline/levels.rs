//! Nodes that know different levels.

use bytes::Bytes;
use protocol::client::{Outcome, SubmitError};
use protocol::level::{FLOOR, KNOWN, Level, LevelStatus};
use protocol::machine::CommandResult;
use raft::command::{Command, Kind};
use raft::consensus::{Index, LogId, NodeId, Payload, Restored, Term};
use raft::pipeline::StageError::Final;
use raft::pipeline::digest_commits::{MachineEvent, MachineTask};
use raft::pipeline::digest_entries::{EntriesEvent, Greeting};
use raft::session::Sessions;
use tokio::sync::oneshot;

use super::commits::{World, command, entry, entry_of};
use super::fixture::{
    self, Machine, attached, attached_with, batch_applied, commits, greet, run, three,
};

pub(super) const NEXT: Level = KNOWN + 1;

type Node = fixture::Node<Store>;

fn store(level: Level, applied: LogId) -> MachineEvent {
    attached_with(0, applied, "kv", |can| can.level = Some(level))
}

/// A durable state machine that keeps its commands.
#[derive(Default)]
pub(super) struct Store {
    pub(super) applied: LogId,
    commands: Vec<Bytes>,
}

impl Machine for Store {
    fn execute(&mut self, task: MachineTask) -> Option<MachineEvent> {
        let MachineTask::Apply { first, entries } = task else { return None };
        assert_eq!(first, self.applied.index.next());
        let mut results = Vec::new();
        for entry in entries.decode().unwrap() {
            self.applied = LogId::new(Term(entry.header.term), self.applied.index.next());
            self.commands.extend(Some(entry.command).filter(|command| !command.is_empty()));
            results.push(CommandResult::Skipped);
        }
        Some(batch_applied(results))
    }
}

impl Node {
    /// Takes the levels that its `raft` and its store know.
    fn knowing(known: (Level, Level), id: NodeId, log: Restored, machine: Store) -> Self {
        let mut node = Self::new(id, log, commits().with_known_level(known.0), machine);
        node.tell(store(known.1, node.machine.applied));
        node
    }

    /// Restarts the node with its data, and with programs that know the next level.
    pub(super) fn upgrade(&mut self) {
        let (id, log) = self.stored();
        *self = Self::knowing((NEXT, NEXT), id, log, std::mem::take(&mut self.machine));
    }
}

/// Nodes 1 and 2 know the next level. Node 1 leads.
pub(super) fn cluster(third: (Level, Level)) -> [Node; 3] {
    let known = |id| if id == NodeId(3) { third } else { (NEXT, NEXT) };
    three(|id| Node::knowing(known(id), id, Restored::default(), Store::default()), 200)
}

fn levels(nodes: &mut [Node; 3]) -> [Level; 3] {
    nodes.each_mut().map(|node| node.condition().level.cluster)
}

#[test]
fn level_rises_once_when_the_last_program_is_upgraded() {
    for third in [(KNOWN, NEXT), (NEXT, KNOWN)] {
        let mut nodes = cluster(third);
        assert_eq!(levels(&mut nodes), [KNOWN; 3]);
        let warning = nodes[0].condition().level_warning().unwrap();
        assert!(
            warning.ends_with(&format!("{KNOWN} because of n3 (knows {KNOWN}: upgrade it)")),
            "{warning}"
        );

        nodes[2].upgrade();
        run(&mut nodes, 50);
        assert_eq!((levels(&mut nodes), nodes[0].condition().level_warning()), ([NEXT; 3], None));
        nodes.iter_mut().for_each(Node::upgrade);
        run(&mut nodes, 300);
        let entries = Index(5 + u64::from(NEXT - FLOOR));
        assert_eq!(
            nodes[0].machine.applied.index, entries,
            "the membership, two no-ops, the type, the raises"
        );
    }
}

#[test]
fn node_that_missed_the_raise_stops_hands_over_and_continues_after_its_upgrade() {
    for (third, program) in [((KNOWN, NEXT), "raft"), ((NEXT, KNOWN), "state-machine")] {
        let mut nodes = cluster(third);
        run(&mut nodes[..2], 2_900);
        assert_eq!(levels(&mut nodes), [KNOWN; 3], "it does not count as dead yet");
        run(&mut nodes[..2], 200);
        assert_eq!(levels(&mut nodes), [NEXT, NEXT, KNOWN]);

        nodes[0].submit(Kind::Apply, "PUT a 1");
        run(&mut nodes, 200);
        let halt = nodes[2].condition().halt.unwrap();
        assert_contains!(
            halt,
            format!("level {NEXT}, but this {program} knows only level {KNOWN}")
        );
        assert_eq!(nodes.each_ref().map(|node| node.machine.commands.len()), [1, 1, 0]);

        let (target, (reply, mut transfer)) = (Some(NodeId(3)), oneshot::channel());
        nodes[0].inbox.push(EntriesEvent::TransferLeadership { target, timeout_ticks: 50, reply });
        run(&mut nodes, 50);
        assert!(transfer.try_recv().unwrap().is_ok());
        assert!(matches!(nodes[2].stage.raft().leader(), Some(NodeId(1 | 2))));

        nodes[2].upgrade();
        run(&mut nodes, 50);
        assert_eq!(nodes[2].condition().halt, None);
        assert_eq!(nodes[2].machine.commands, ["PUT a 1"]);
    }
}

/// Found by review.
#[test]
fn level_from_a_wrong_greeting_is_not_passed_on() {
    let mut nodes = cluster((NEXT, NEXT));
    let level = LevelStatus { cluster: NEXT + 1, known: None };
    nodes[2].inbox.push(greet(2, Greeting { level, ..Greeting::default() }));
    run(&mut nodes, 10);
    assert_eq!(nodes.each_mut().map(|node| node.condition().halt.is_some()), [false, false, true]);
}

#[test]
fn nothing_is_applied_after_an_unknown_level_or_an_unreadable_entry() {
    for (unknown, cause) in [
        (entry_of(2, Kind::Level, (0, 0), Command::level_body(NEXT)), "raft knows only"),
        (entry(2, Payload::Command(vec![200; 40].into())), "cannot read entry 2"),
        (entry_of(2, Kind::SetTime, (0, 0), "a new field"), "cannot read entry 2"),
    ] {
        let mut world = World::attached();
        world.commit_one(command(1, 0, 0));
        world.feed(&[unknown]);
        let answer = world.outcome(command(3, 0, 0));
        assert!(matches!(answer, Err(Final(SubmitError::Unknown { .. }))));
        world.attach(1);
        assert!(world.stage.status().machine.contains(cause), "{cause}");
        assert_eq!((world.applied_indexes(), world.stage.attaching()), (vec![1], None));
    }
}

#[test]
fn snapshot_of_an_unknown_level_is_not_restored() {
    let (kind, body) = (Kind::Level, Command::level_body(NEXT));
    let mut sessions = Sessions::default();
    sessions.fold(
        Index(5),
        &Command { kind, time_ms: 0, session: 0, sequence: 0, acked_below: 0, body },
    );
    let mut started = World::with_table(Some(sessions.session_table()));
    started.attach(0);
    let mut running = World::attached();
    running.run(|stage| stage.install(Index(5), sessions.session_table(), Vec::new()));
    for world in [started, running] {
        assert!(world.stage.status().machine.contains("raft knows only"));
        assert_eq!(world.stage.attaching(), None);
    }
}

#[test]
fn newer_store_gets_a_new_command_only_after_the_raise_also_in_a_replay() {
    let mut world = World::new();
    world.stage = commits().with_known_level(NEXT);
    let apply = |index, line| entry_of(index, Kind::Apply, (0, 0), line);
    let raise = entry_of(3, Kind::Level, (0, 0), Command::level_body(NEXT));
    let log = [apply(1, "PUT a 1"), apply(2, "NEW a"), raise, apply(4, "NEW a")];
    for _ in ["first run", "replay"] {
        world.machine(store(NEXT, LogId::default()));
        world.start_feed();
        let mut answers = log.clone().map(|entry| world.commit_one(entry));
        world.answer_all();
        assert!(matches!(answers[1].try_recv(), Ok(Ok((_, Outcome::Refused(_))))));
        let given: Vec<_> = world.applied.drain(..).map(|(_, command)| command).collect();
        assert_eq!(given, ["PUT a 1", "", "NEW a"]);
    }
}

/// Found by review. The leader's state machine needs 600 ms for each of 30 commands.
#[test]
fn all_nodes_know_when_a_sluggish_leader_is_behind_by_the_request_timeout() {
    let slow = |id| {
        let mut node = Node::new(id, Restored::default(), commits(), Store::default());
        node.tell(attached(0, LogId::default(), "slow"));
        node
    };
    let (mut nodes, mut answers) = (three(slow, 200), Vec::new());
    (0..30).for_each(|_| drop(nodes[0].submit(Kind::Apply, "x")));
    for (commands, is_behind) in [(16, false), (4, true), (11, false)] {
        for _ in 0..commands {
            for _ in 0..60 {
                run(&mut nodes, 1);
                answers.append(&mut nodes[0].answers);
            }
            nodes[0].answers.extend(answers.drain(..answers.len().min(1)));
        }
        assert_eq!(nodes.each_mut().map(|node| node.condition().is_leader_behind), [is_behind; 3]);
        assert_eq!(nodes[0].stage.raft().leader(), Some(NodeId(1)));
    }
}
