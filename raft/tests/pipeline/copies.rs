//! Three copies of a program, which differ or raise an exception.

use bytes::Bytes;
use protocol::client::Outcome;
use protocol::machine::CommandResult;
use protocol::machine::failure::{ENDED, Failure, FailureKind, RAISED, RESTARTS};
use protocol::machine::versions::Version;
use raft::command::{Command, Kind};
use raft::consensus::{Index, LogId, NodeId, Restored};
use raft::membership::starts::Proof;
use raft::pipeline::digest_commits::{DetachCause, MachineEvent, MachineTask};
use raft::pipeline::digest_entries::{EntriesEvent, Verdicts};
use raft::pipeline::machine_link::versions::OwnFiles;

use super::fixture::{self, Machine, attached, batch_applied, commits, detached, run, three};
use crate::recorded::sentence;

type Node = fixture::Node<Counter>;

#[derive(Clone, Copy, Debug)]
struct Failing {
    kind: FailureKind,
    reason: &'static str,
    blames_command: bool,
}

const RAISES: Failing =
    Failing { kind: FailureKind::Restarting, reason: RAISED, blames_command: true };
const ENDS: Failing = Failing { reason: ENDED, blames_command: false, ..RAISES };

/// A program that counts commands. The count is its checksum.
#[derive(Default)]
struct Counter {
    /// `None` while the program does not run.
    count: Option<u64>,
    /// How the program fails at the command `odd`.
    fails_with: Option<Failing>,
    /// What the program adds at that command.
    odd: u64,
    /// What a durable program has applied. It does not start again after a discard.
    stored: Option<LogId>,
    is_discarded: bool,
    ticks: u64,
}

impl Machine for Counter {
    fn tick(&mut self) -> Option<MachineEvent> {
        self.ticks += 1;
        let starts = self.count.is_none() && self.ticks.is_multiple_of(20) && !self.is_discarded;
        starts.then(|| {
            self.count = Some(0);
            attached(0, self.stored.unwrap_or_default(), "program")
        })
    }

    fn execute(&mut self, task: MachineTask) -> Option<MachineEvent> {
        let count = self.count.as_mut()?;
        let (reason, cause) = match task {
            MachineTask::Checksum(index) => {
                return Some(MachineEvent::Checksum { index, checksum: Ok(*count) });
            }
            MachineTask::Apply { first, entries } => {
                let entries = entries.decode().unwrap();
                let odd = (first.0..).zip(&entries).find(|(_, entry)| entry.command == "odd");
                let Some((failing, (index, _))) = self.fails_with.zip(odd) else {
                    let commands = entries.iter().filter(|entry| !entry.command.is_empty());
                    *count += commands
                        .map(|it| if it.command == "odd" { self.odd } else { 1 })
                        .sum::<u64>();
                    let results = vec![CommandResult::Done(Bytes::new()); entries.len()];
                    return Some(batch_applied(results));
                };
                let Failing { kind, reason, blames_command } = failing;
                let failure = Failure {
                    kind,
                    reason: reason.to_owned(),
                    poison: Some(index),
                    blames_command,
                };
                (failure.to_string(), failure.into())
            }
            MachineTask::Refuse(reason) => (reason, DetachCause::Other),
            MachineTask::Discard(reason) => {
                self.is_discarded = self.stored.is_some();
                (reason, DetachCause::Other)
            }
            other @ (MachineTask::Read { .. }
            | MachineTask::Run(_)
            | MachineTask::Repeat(_)
            | MachineTask::GoBack(_)
            | MachineTask::KeepTables
            | MachineTask::Switch(_)
            | MachineTask::Restore(..)
            | MachineTask::Review(_)) => panic!("{other:?}"),
        };
        self.count = None;
        Some(MachineEvent::Detached { reason, cause })
    }
}

impl Node {
    fn counting(id: NodeId, log: Restored) -> Self {
        let commits = commits().with_compare_interval(Some(50));
        let mut node = Self::new(id, log, commits, Counter { odd: 1, ..Counter::default() });
        node.inbox.push(EntriesEvent::OwnFiles(Some(Box::<OwnFiles>::default())));
        node
    }

    fn restart(&mut self) {
        let (id, log) = self.stored();
        *self = Self::counting(id, log);
    }
}

/// Node 1 leads. The copies were compared once.
fn cluster() -> [Node; 3] {
    let mut nodes = three(|id| Node::counting(id, Restored::default()), 200);
    nodes[0].submit(Kind::Machine, "program");
    nodes[0].submit(Kind::Switch, Command::switch_body(Version(1), Some(Index(1))));
    nodes[0].submit(Kind::Apply, "sell");
    run(&mut nodes, 100);
    nodes
}

fn last(node: &Node) -> Index {
    node.stage.raft().last().index
}

#[test]
fn equal_copies_are_compared_once_after_commands() {
    let mut nodes = cluster();
    let (before, is_complete) = nodes[1].ask(|reply| EntriesEvent::Compare { asks: false, reply });
    assert_eq!((before.index, before.majority, is_complete), (last(&nodes[0]).0, Some(1), true));
    run(&mut nodes, 500);
    assert_eq!(last(&nodes[0]).0, before.index, "an idle log does not grow");

    nodes[1].ask(|reply| EntriesEvent::Compare { asks: true, reply });
    run(&mut nodes, 100);
    assert_eq!(last(&nodes[0]).0, before.index + 1);
    assert!(nodes.iter_mut().all(|node| node.condition().copies == Verdicts::default()));
}

#[test]
fn only_the_copy_that_differs_is_refused_and_a_leader_hands_over_first() {
    for odd in 0..3 {
        let mut nodes = cluster();
        let first = last(&nodes[0]).next();
        nodes[odd].machine.odd = 2;
        nodes[0].submit(Kind::Apply, "odd");
        for _ in 0..200 {
            run(&mut nodes, 1);
            let leads = nodes[odd].stage.raft().leader() == Some(NodeId(odd as u64 + 1));
            assert!(!leads || nodes[odd].condition().refusal.is_none());
        }
        for (place, node) in nodes.iter_mut().enumerate() {
            let condition = node.condition();
            assert_eq!(condition.refusal, (place == odd).then_some(Proof::Differs));
            assert_eq!(condition.copies.outvoted_at.is_some(), place != odd);
        }
        let status = nodes[odd].stage.commits().status().machine;
        assert!(status.contains(&format!("answers to entries {first} to ")), "{status}");
    }
}

#[test]
fn copies_without_a_majority_are_reported_and_stay() {
    for running in [2, 3] {
        let mut nodes = cluster();
        (0..3).for_each(|place| nodes[place].machine.odd = place as u64);
        nodes[0].submit(Kind::Apply, "odd");
        run(&mut nodes[..running], 400);
        for node in &mut nodes[..running] {
            let condition = node.condition();
            assert!(condition.copies.split.unwrap().contains("no majority agrees"));
            assert!(condition.refusal.is_none() && node.stage.commits().status().is_attached());
        }
    }
}

/// Found by trying: a sale during a switch was never compared.
#[test]
fn command_that_is_committed_before_the_last_checksum_was_computed_is_compared() {
    let mut nodes = cluster();
    for node in &mut nodes {
        node.tell(detached(ENDED, DetachCause::Ended));
        (node.machine.count, node.machine.is_discarded) = (None, true);
    }
    nodes[0].ask(|reply| EntriesEvent::Compare { asks: true, reply });
    run(&mut nodes, 20);
    nodes[0].submit(Kind::Apply, "odd");
    run(&mut nodes, 20);
    nodes[2].machine.odd = 2;
    for node in &mut nodes {
        node.machine.is_discarded = false;
    }
    run(&mut nodes, 300);
    assert_eq!(nodes[2].condition().refusal, Some(Proof::Differs));
}

/// Found by a review: the first node of a rolling upgrade was thrown out.
#[test]
fn copy_of_a_program_without_versions_is_only_reported() {
    let mut nodes = cluster();
    nodes[2].inbox.push(EntriesEvent::OwnFiles(None));
    nodes[2].machine.odd = 2;
    nodes[0].submit(Kind::Apply, "odd");
    run(&mut nodes, 200);
    let condition = nodes[2].condition();
    assert!(condition.copies.split.unwrap().contains("is outvoted") && condition.refusal.is_none());
}

/// Found by a review: all copies counted as broken.
#[test]
fn long_checksum_is_no_failure() {
    let mut nodes = cluster();
    nodes[0].is_paused = true;
    nodes[0].ask(|reply| EntriesEvent::Compare { asks: true, reply });
    run(&mut nodes, 300);
    assert_eq!(nodes[0].stage.raft().leader(), Some(NodeId(1)));
}

/// Found by a review: the command was acknowledged, and then skipped.
#[test]
fn command_that_the_leader_is_still_applying_is_not_skipped() {
    let mut nodes = cluster();
    (nodes[0].is_paused, nodes[1].machine.fails_with, nodes[2].machine.fails_with) =
        (true, Some(RAISES), Some(RAISES));
    let mut answer = nodes[0].submit(Kind::Apply, "odd");
    run(&mut nodes, 40);
    nodes[0].is_paused = false;
    run(&mut nodes, 100);
    assert_eq!(answer.try_recv().unwrap().unwrap().1, Outcome::Done(Bytes::new()));
    assert_eq!(nodes[1].condition().skipped, None);
}

/// Found by a review: it kept the command.
#[test]
fn durable_copy_that_applied_a_skipped_command_before_its_restart_starts_over() {
    let mut nodes = cluster();
    for node in &mut nodes {
        (node.is_paused, node.machine.fails_with) = (true, Some(RAISES));
    }
    nodes[0].submit(Kind::Apply, "odd");
    run(&mut nodes, 20);
    let odd = nodes[2].stage.raft().last();
    (nodes[0].is_paused, nodes[1].is_paused) = (false, false);
    run(&mut nodes[..2], 300);
    assert!(nodes[0].condition().skipped.is_some());
    nodes[2].restart();
    nodes[2].machine.stored = Some(odd);
    run(&mut nodes, 700);
    assert_eq!(nodes[2].condition().refusal, Some(Proof::Differs));
}

/// Returns the answer to a command at which the copies fail in these ways.
fn answer_to_odd(nodes: &mut [Node], failures: [Option<Failing>; 3]) -> Option<Outcome> {
    nodes.iter_mut().zip(failures).for_each(|(node, failure)| node.machine.fails_with = failure);
    let mut answer = nodes[0].submit(Kind::Apply, "odd");
    run(nodes, 400);
    answer.try_recv().unwrap().ok().map(|(_, outcome)| outcome)
}

#[test]
fn command_is_skipped_if_a_majority_raises_and_no_copy_has_applied_it() {
    let (raises, ends) = (Some(RAISES), Some(ENDS));
    let refused = Outcome::Refused(format!("not applied: {RAISED}").into());
    for (failures, running, is_skipped) in [
        ([raises, raises, raises], 3, true),
        ([ends, raises, raises], 3, true),
        ([raises, raises, None], 2, true),
        ([raises, raises, None], 3, false),
        ([raises, ends, ends], 3, false),
        ([ends, ends, ends], 3, false),
    ] {
        let mut nodes = cluster();
        let answer = answer_to_odd(&mut nodes[..running], failures);
        assert_eq!(answer.as_ref() == Some(&refused), is_skipped, "{failures:?}: {answer:?}");
        assert_eq!(nodes[1].condition().skipped.is_some(), is_skipped, "{failures:?}");
        assert_eq!(
            nodes[1].machine.count == Some(1) && nodes[1].stage.commits().status().poison.is_none(),
            is_skipped
        );
    }
}

#[test]
fn acknowledged_command_is_not_skipped_if_it_raises_later() {
    for restarts_raft in [false, true] {
        let mut nodes = cluster();
        assert_eq!(answer_to_odd(&mut nodes, [None; 3]), Some(Outcome::Done(Bytes::new())));
        for node in &mut nodes {
            if restarts_raft {
                node.restart();
            }
            (node.machine.count, node.machine.fails_with) = (None, Some(RAISES));
        }
        run(&mut nodes, 600);
        assert!(nodes.iter_mut().all(|node| node.condition().skipped.is_none()));
        for node in &mut nodes {
            node.machine.fails_with = None;
        }
        run(&mut nodes, 600);
        assert_eq!(nodes.each_ref().map(|node| node.machine.count), [Some(2); 3]);
    }
}

#[test]
fn only_a_blamed_command_is_skipped_and_its_refusal_is_said_as_recorded() {
    use FailureKind::{Panicked, Restarting};

    for (name, kind, expected) in [
        (
            "failure/raised",
            Restarting,
            Some("the program raised an exception: KeyError (at entry 1)"),
        ),
        ("failure/panicked-at-command", Panicked, Some(sentence("failure/panicked-at-command"))),
        ("failure/panicked", Panicked, None),
        ("failure/ended-at-entry", Restarting, None),
    ] {
        let reason = sentence(name).trim_end_matches(RESTARTS);
        let failing = Failing { kind, reason, blames_command: expected.is_some() };
        let refusal = expected.map(|text| Outcome::Refused(format!("not applied: {text}").into()));
        assert_eq!(answer_to_odd(&mut cluster(), [Some(failing); 3]), refusal, "{name}");
    }
}
