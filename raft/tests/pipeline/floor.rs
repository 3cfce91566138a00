//! A leader raises the level to the floor with one entry, and writes nothing before that.

use bytes::Bytes;
use protocol::client::Outcome;
use protocol::level::{FLOOR, Level, LevelStatus};
use raft::command::{Command, HEADER_BYTES, Kind};
use raft::consensus::{Index, LogId, NodeId, Payload, Restored};
use raft::pipeline::StageError;
use raft::pipeline::digest_entries::{EntriesEvent, Greeting, Heard, Turn};
use tokio_util::sync::CancellationToken;

use super::fixture::{self, commits, detached, old_log, payload, poison, run, three};
use super::tables::{Tables, tables_attached};

type Node = fixture::Node<Tables>;

impl Node {
    /// Its state machine has not started.
    fn of_log(id: NodeId, log: Restored) -> Self {
        let mut node = Self::new(id, log, commits(), Tables::default());
        node.stage = node.stage.awaiting_machine();
        node
    }

    /// Returns the commands of its log after this entry.
    fn commands_after(&self, entry: u64) -> Vec<Command> {
        let raft = self.stage.raft();
        let entries = raft.cached_entries(Index(entry + 1), raft.last().index, usize::MAX);
        let decode =
            |payload| if let Payload::Command(it) = payload { Command::decode(&it) } else { None };
        entries.into_iter().filter_map(|entry| decode(entry.payload)).collect()
    }

    fn level(&self) -> Level {
        self.stage.commits().status().level
    }

    fn is_turned_away(&mut self, kind: Kind, body: impl Into<Bytes>) -> bool {
        let mut answer = self.submit(kind, body);
        self.pass_ms(10);
        matches!(answer.try_recv(), Ok(Err(StageError::NotReady | StageError::NotLeader { .. })))
    }
}

/// Returns the first entries of a program at this level.
fn beginning(level: Level) -> Vec<Bytes> {
    vec![payload(Kind::Machine, "program"), payload(Kind::Level, Command::level_body(level))]
}

fn results_begin() -> Bytes {
    let mut header = [0; HEADER_BYTES];
    header[0] = 12;
    [&header[..], br#"{"results-begin":{}}"#].concat().into()
}

#[test]
fn first_entry_of_a_new_cluster_raises_the_level_whatever_clients_send() {
    let new = |id| Node::new(id, Restored::default(), commits(), Tables::default());
    let mut nodes = three(new, 0);
    for _ in 0..100 {
        nodes[0].submit(Kind::OpenSession, "");
        nodes[0].submit(Kind::Apply, "x");
        run(&mut nodes, 1);
    }

    let commands = nodes[1].commands_after(0);
    assert_eq!((commands[0].kind, commands[0].level()), (Kind::Level, FLOOR));
    assert_eq!(commands.iter().filter(|it| it.kind == Kind::Level).count(), 1);
    assert!(commands.iter().any(|it| it.kind == Kind::Apply));
}

#[test]
fn raise_waits_for_no_state_machine_and_no_absent_node_and_is_not_repeated() {
    let log = || old_log(&[1, 2, 3], &beginning(7));
    let mut nodes = [1, 2].map(|id| Node::of_log(NodeId(id), log()));
    for _start in 0..2 {
        run(&mut nodes, 200);
        for node in &mut nodes {
            // Without a stamp, the time in which no node ran counts against no lease.
            let written: Vec<_> =
                node.commands_after(3).iter().map(|it| (it.kind, it.time_ms)).collect();
            assert_eq!((node.level(), written), (FLOOR, vec![(Kind::Level, 0)]));
            let (id, log) = node.stored();
            *node = Node::of_log(id, log);
        }
    }
}

#[test]
fn old_command_without_a_result_runs_at_the_floor() {
    let log = [beginning(12), vec![results_begin(), payload(Kind::Apply, "old")]].concat();
    let mut node = Node::of_log(NodeId(1), old_log(&[1], &log));
    node.tell(tables_attached(LogId::default()));
    node.pass_ms(2_000);

    assert_eq!(node.machine.runs.first().unwrap(), "old");
    assert!(node.machine.levels.iter().all(|level| *level >= FLOOR), "{:?}", node.machine.levels);
}

#[test]
fn old_command_that_breaks_the_program_is_quarantined_and_then_results_begin() {
    let log = [beginning(7), vec![payload(Kind::Apply, "breaks it")]].concat();
    let mut node = Node::of_log(NodeId(1), old_log(&[1], &log));
    node.pass_ms(2_000);
    assert_eq!(node.level(), FLOOR);
    assert!(node.is_turned_away(Kind::Apply, "early"), "the program may have tables");

    node.is_paused = true;
    node.tell(tables_attached(LogId::default()));
    node.pass_ms(10);
    node.tell(detached("it ended", poison(Index(4))));
    node.pass_ms(5_000);
    assert!(node.is_turned_away(Kind::Apply, "early"), "each copy would have to run it");
    assert!(!node.is_turned_away(Kind::Quarantine, Command::quarantine_body(Index(4))));
    node.pass_ms(100);

    let (id, log) = node.stored();
    let mut node = Node::of_log(id, log);
    node.pass_ms(2_000);
    node.tell(tables_attached(LogId::default()));
    node.pass_ms(2_000);
    let mut answer = node.submit(Kind::Apply, "new");
    node.pass_ms(200);
    assert_eq!(answer.try_recv().unwrap().unwrap().1, Outcome::Done("new by 0".into()));
    assert!(!node.machine.runs.contains(&"breaks it".into()));
}

#[test]
fn peer_of_an_earlier_release_loses_its_connection_and_is_named_with_the_step() {
    for (known, is_excluded) in [(13, true), (0, true), (FLOOR, false)] {
        let mut node = Node::of_log(NodeId(1), old_log(&[1, 2, 3], &beginning(13)));
        let level = LevelStatus { cluster: 13, known: Some(known) };
        let connection = CancellationToken::new();
        let greeting = Greeting { level, ..Greeting::default() };
        let heard = Heard { greeting, turn: Turn::First, connection: connection.clone() };
        let heard = Some(Box::new(heard));
        let greeted = node.ask(|reply| EntriesEvent::Greet { peer: NodeId(2), heard, reply });

        assert_eq!(greeted.greeting.level.known, Some(FLOOR), "its own peers must accept it");
        assert_eq!(connection.is_cancelled(), is_excluded, "{known}");
        assert_eq!(node.condition().excluded.concat().contains("Stop all nodes"), is_excluded);
    }
}
