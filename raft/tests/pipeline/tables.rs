//! The commands of a program with tables, as a new cluster runs them: once on the leader, and then each copy repeats the writes.

use bytes::Bytes;
use protocol::client::Outcome;
use protocol::level::{KNOWN, Level};
use protocol::machine::CommandResult;
use protocol::machine::entries::EntryBatch;
use protocol::tables::execution::{AbortedRun, Cause, Ran, Repeated, Repetition, Run, RunRequest};
use raft::command::Kind;
use raft::consensus::{Index, LogId, NodeId, Restored, Term};
use raft::pipeline::SubmitOutcome;
use raft::pipeline::digest_commits::{MachineEvent, MachineTask};
use tokio::sync::oneshot::Receiver;

use super::fixture::{self, Machine, attached_with, batch_applied, commits, run, three};

type Node = fixture::Node<Tables>;

/// A command writes its own text, and the name of the copy that has run it.
#[derive(Default)]
pub(crate) struct Tables {
    name: u64,
    pub(crate) applied: LogId,
    pub(crate) version: u64,
    /// Each applied entry, with the version that has got it.
    pub(crate) got: Vec<(u64, u64)>,
    /// The commands for which the program was called.
    pub(crate) runs: Vec<Bytes>,
    /// The level that each request to run has named.
    pub(crate) levels: Vec<Level>,
    /// The writes that were committed.
    rows: Vec<Bytes>,
    /// Whether the program dies in each run.
    dies: bool,
    /// Whether the writes of the leader do something else here.
    differs: bool,
}

impl Tables {
    fn apply_up_to(&mut self, last: LogId) {
        self.got.extend((self.applied.index.0 + 1..=last.index.0).map(|it| (it, self.version)));
        self.applied = last;
    }

    fn run(&mut self, batch: &RunRequest) -> Ran {
        assert_eq!(batch.first_index, self.applied.index.0 + 1);
        let mut ran = Ran { last_index: self.applied.index.0, ..Ran::default() };
        self.levels.push(batch.entries.level());
        let entries = batch.entries.decode().unwrap();
        for (index, entry) in (batch.first_index..).zip(entries) {
            if batch.given_up.iter().any(|it| it.entry == index) {
                ran.runs.push(Run::new(
                    index,
                    CommandResult::Refused("given up".into()),
                    Bytes::new(),
                ));
            } else if !entry.command.is_empty() {
                self.runs.push(entry.command.clone());
                if self.dies {
                    let (cause, reason) = (Cause::Machine.into(), "it has died".to_owned());
                    return Ran {
                        aborted_run: Some(AbortedRun { entry: index, work: None, cause, reason }),
                        ..ran
                    };
                }
                let row = Bytes::from(format!("{} by {}", entry.command.escape_ascii(), self.name));
                ran.runs.push(Run::new(index, CommandResult::Done(row.clone()), row));
            }
            ran.last_index = index;
        }
        ran
    }

    fn apply(&mut self, entries: &EntryBatch) -> Vec<CommandResult> {
        let entries = entries.decode().unwrap();
        for entry in &entries {
            self.runs.extend(Some(entry.command.clone()).filter(|it| !it.is_empty()));
            self.apply_up_to(LogId::new(Term(entry.header.term), self.applied.index.next()));
        }
        vec![CommandResult::Skipped; entries.len()]
    }

    fn repeat(&mut self, repetition: Repetition) -> Repeated {
        assert_eq!(repetition.first_index, self.applied.index.0 + 1);
        let differs_at = repetition.writes.first().filter(|_| self.differs).map(|it| it.index);
        if differs_at.is_none() {
            self.rows.extend(
                repetition.writes.into_iter().map(|it| it.writes).filter(|it| !it.is_empty()),
            );
            self.apply_up_to(LogId::new(Term(repetition.last_term), Index(repetition.last_index)));
        }
        Repeated { differs_at, patience_s: 60, ..Repeated::default() }
    }
}

impl Machine for Tables {
    fn execute(&mut self, task: MachineTask) -> Option<MachineEvent> {
        assert!(self.differs || !matches!(task, MachineTask::Discard(_)), "{task:?}");
        match task {
            MachineTask::Apply { entries, .. } => Some(batch_applied(self.apply(&entries))),
            MachineTask::Run(request) => Some(MachineEvent::Ran(self.run(&request))),
            MachineTask::Repeat(repetition) => {
                Some(MachineEvent::Repeated(self.repeat(repetition)))
            }
            MachineTask::Checksum(index) => {
                Some(MachineEvent::Checksum { index, checksum: Ok(self.rows.len() as u64) })
            }
            MachineTask::GoBack(_)
            | MachineTask::Read { .. }
            | MachineTask::Review(_)
            | MachineTask::Restore(..)
            | MachineTask::KeepTables
            | MachineTask::Switch(_)
            | MachineTask::Refuse(_)
            | MachineTask::Discard(_) => None,
        }
    }
}

pub(crate) fn tables_attached(applied: LogId) -> MachineEvent {
    attached_with(0, applied, "program", |can| can.has_tables = true)
}

fn cluster() -> [Node; 3] {
    let node = |id: NodeId| {
        let mut node = Node::new(
            id,
            Restored::default(),
            commits(),
            Tables { name: id.0, ..Tables::default() },
        );
        node.tell(tables_attached(LogId::default()));
        node
    };
    let nodes = three(node, 400);
    assert_eq!(nodes[0].stage.commits().status().level, KNOWN);
    nodes
}

fn outcome(mut answer: Receiver<SubmitOutcome>) -> Outcome {
    answer.try_recv().unwrap().unwrap().1
}

fn runs(nodes: &[Node; 3]) -> [usize; 3] {
    nodes.each_ref().map(|it| it.machine.runs.len())
}

#[test]
fn only_the_leader_runs_a_command_and_each_copy_gets_its_writes() {
    let mut nodes = cluster();
    let answers = ["a", "b", "c"].map(|it| nodes[0].submit(Kind::Apply, it));
    run(&mut nodes, 30);
    let rows = ["a by 1", "b by 1", "c by 1"];
    assert_eq!(answers.map(outcome), rows.map(|it| Outcome::Done(it.into())));
    assert_eq!(runs(&nodes), [3, 0, 0]);
    for node in &nodes {
        assert_eq!(node.machine.rows, rows);
    }
}

#[test]
fn result_is_neither_shown_nor_committed_without_a_majority() {
    let mut nodes = cluster();
    let mut answer = nodes[0].submit(Kind::Apply, "a");
    run(&mut nodes[..1], 5);
    assert_eq!((runs(&nodes), nodes[0].machine.rows.len()), ([1, 0, 0], 0));
    answer.try_recv().unwrap_err();
    run(&mut nodes, 60);
    assert_eq!((outcome(answer), runs(&nodes)), (Outcome::Done("a by 1".into()), [1, 0, 0]));
}

#[test]
fn lost_tables_repeat_the_log_without_the_program() {
    let mut nodes = cluster();
    nodes[0].submit(Kind::Apply, "a");
    run(&mut nodes, 30);
    nodes[0].machine = Tables::default();
    nodes[0].tell(tables_attached(LogId::default()));
    run(&mut nodes, 30);
    assert_eq!((runs(&nodes), &nodes[0].machine.rows[..]), ([0; 3], &["a by 1".into()][..]));
}

#[test]
fn command_that_ends_the_program_of_one_node_runs_on_another_one() {
    let mut nodes = cluster();
    nodes[0].machine.dies = true;
    nodes[0].submit(Kind::Apply, "a");
    run(&mut nodes, 400);
    let leader = nodes[0].stage.raft().leader().unwrap().0;
    assert_eq!((runs(&nodes)[0], runs(&nodes).iter().sum::<usize>()), (1, 2));
    for node in &nodes {
        assert_eq!(node.machine.rows, [format!("a by {leader}")]);
    }
}

#[test]
fn command_that_ends_each_program_is_given_up_and_the_next_one_runs() {
    let mut nodes = cluster();
    for node in &mut nodes {
        node.machine.dies = true;
    }
    nodes[0].submit(Kind::Apply, "a");
    run(&mut nodes, 400);
    assert_eq!(runs(&nodes).iter().sum::<usize>(), 2);
    let leader = nodes.iter_mut().find(|it| it.stage.raft().status().leader_ready).unwrap();
    leader.machine.dies = false;
    let (name, answer) = (leader.machine.name, leader.submit(Kind::Apply, "b"));
    run(&mut nodes, 30);
    assert_eq!(outcome(answer), Outcome::Done(format!("b by {name}").into()));
    assert!(nodes.iter().all(|it| it.machine.rows.len() == 1));
}

#[test]
fn copy_that_cannot_repeat_the_writes_stops_while_the_others_go_on() {
    let mut nodes = cluster();
    nodes[2].machine.differs = true;
    for command in ["a", "b"] {
        let answer = nodes[0].submit(Kind::Apply, command);
        run(&mut nodes, 30);
        assert_eq!(outcome(answer), Outcome::Done(format!("{command} by 1").into()));
    }
    assert_eq!(nodes.each_ref().map(|it| it.machine.rows.len()), [2, 2, 0]);
    assert!(!nodes[2].stage.commits().status().is_attached());
}
