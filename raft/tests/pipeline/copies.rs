//! Three copies of a program, which differ or raise an exception.

use std::collections::VecDeque;

use bytes::Bytes;
use protocol::client::Outcome;
use protocol::machine::CommandResult;
use protocol::machine::failure::{ENDED, RAISED};
use protocol::machine::versions::Version;
use raft::command::{Command, Kind};
use raft::consensus::{Config, Envelope, Index, LogId, NodeId, Raft, Restored};
use raft::membership::starts::Proof;
use raft::pipeline::SubmitOutcome;
use raft::pipeline::digest_commits::{CommitsEvent, DigestCommits, MachineEvent, MachineTask};
use raft::pipeline::digest_entries::{DigestEntries, EntriesEvent, Verdicts};
use raft::pipeline::machine_link::versions::OwnFiles;
use tokio::sync::oneshot;

use crate::pipeline::condition::{Member, run};
use crate::pipeline::entries::{settle, stage_of, submission};
use crate::support::log::LogContent;
use crate::support::membership;

/// Its program counts commands, and the count is its checksum.
struct Node {
    stage: DigestEntries,
    inbox: Vec<EntriesEvent>,
    answers: Vec<MachineEvent>,
    /// `None` while the program does not run.
    count: Option<u64>,
    /// The status with which the program fails at the command `odd`.
    fails_with: Option<&'static str>,
    /// What the program adds at that command.
    odd: u64,
    /// While set, the program executes nothing, and `calls` wait.
    is_paused: bool,
    calls: VecDeque<MachineTask>,
    /// What a durable program has applied. It does not start again after a discard.
    stored: Option<LogId>,
    is_discarded: bool,
    ticks: u64,
}

impl Node {
    fn new(id: NodeId, log: Restored) -> Self {
        let commits = DigestCommits::new(Index(1), None).with_compare_interval(Some(50));
        let stage = stage_of(Raft::new(Config::new(id, id.0), log), commits).with_tick_ms(10);
        let inbox = vec![EntriesEvent::OwnFiles(Some(Box::<OwnFiles>::default()))];
        Self {
            stage,
            inbox,
            answers: Vec::new(),
            is_paused: false,
            calls: VecDeque::new(),
            stored: None,
            is_discarded: false,
            count: None,
            fails_with: None,
            odd: 1,
            ticks: 0,
        }
    }

    fn restart(&mut self) {
        let (raft, status) = (self.stage.raft(), self.stage.raft().status());
        let entries = raft.cached_entries(Index(1), status.last.index, usize::MAX);
        let log = LogContent { hard_state: raft.hard_state(), entries, ..LogContent::default() };
        *self = Self::new(status.id, log.restored(usize::MAX));
    }

    fn execute(&mut self, task: MachineTask) -> Option<MachineEvent> {
        let count = self.count.as_mut()?;
        let (reason, poison) = match task {
            MachineTask::Checksum(index) => {
                return Some(MachineEvent::Checksum { index, checksum: Ok(*count) });
            }
            MachineTask::Apply { first, entries } => {
                let entries = entries.decode().unwrap();
                let odd = (first.0..).zip(&entries).find(|(_, entry)| entry.command == "odd");
                let Some((reason, (index, _))) = self.fails_with.zip(odd) else {
                    let commands = entries.iter().filter(|entry| !entry.command.is_empty());
                    *count += commands
                        .map(|it| if it.command == "odd" { self.odd } else { 1 })
                        .sum::<u64>();
                    let results = vec![CommandResult::Done(Bytes::new()); entries.len()];
                    return Some(MachineEvent::Applied { results });
                };
                (format!("{reason}: KeyError"), Some(Index(index)))
            }
            MachineTask::Refuse(reason) => (reason, None),
            MachineTask::Discard(reason) => {
                self.is_discarded = self.stored.is_some();
                (reason, None)
            }
            other @ (MachineTask::Query { .. }
            | MachineTask::Queries { .. }
            | MachineTask::Restore(_)
            | MachineTask::Review(_)) => panic!("{other:?}"),
        };
        self.count = None;
        Some(MachineEvent::Detached { reason, poison })
    }

    fn submit(&mut self, kind: Kind, body: impl Into<Bytes>) -> oneshot::Receiver<SubmitOutcome> {
        let (mut event, answer) = submission(body.into());
        if let EntriesEvent::Submit(submission) = &mut event {
            submission.kind = kind;
        }
        self.inbox.push(event);
        answer
    }
}

impl Member for Node {
    fn stage(&mut self) -> (&mut DigestEntries, &mut Vec<EntriesEvent>) {
        (&mut self.stage, &mut self.inbox)
    }

    fn tick(&mut self) -> Vec<Envelope> {
        self.ticks += 1;
        if self.count.is_none() && self.ticks.is_multiple_of(20) && !self.is_discarded {
            let (applied, name) = (self.stored.unwrap_or_default(), "program".to_owned());
            let version = String::new();
            self.answers.push(MachineEvent::Attached { attachment: 0, applied, name, version });
            self.count = Some(0);
        }
        self.inbox.push(EntriesEvent::Tick);
        let mut sent = settle(&mut self.stage, std::mem::take(&mut self.inbox)).send;
        let mut answers = self.answers.drain(..).map(CommitsEvent::Machine).collect();
        sent.extend(self.stage.digest_commits(&mut answers).send);
        self.calls.extend(std::iter::from_fn(|| Some(self.stage.next_call()?.task)));
        if self.is_paused {
            self.answers.push(MachineEvent::Alive);
        }
        while !self.is_paused
            && let Some(task) = self.calls.pop_front()
        {
            let answer = self.execute(task);
            self.answers.extend(answer);
        }
        sent
    }
}

/// Node 1 leads. The copies were compared once.
fn cluster() -> [Node; 3] {
    let mut nodes = [1, 2, 3].map(|id| Node::new(NodeId(id), Restored::default()));
    nodes[0].inbox.push(EntriesEvent::Bootstrap(membership(&[1, 2, 3], &[])));
    run(&mut nodes, 200);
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
        nodes[odd].odd = 2;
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
        (0..3).for_each(|place| nodes[place].odd = place as u64);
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
        node.answers.push(MachineEvent::Detached { reason: ENDED.to_owned(), poison: None });
        (node.count, node.is_discarded) = (None, true);
    }
    nodes[0].ask(|reply| EntriesEvent::Compare { asks: true, reply });
    run(&mut nodes, 20);
    nodes[0].submit(Kind::Apply, "odd");
    run(&mut nodes, 20);
    nodes[2].odd = 2;
    for node in &mut nodes {
        node.is_discarded = false;
    }
    run(&mut nodes, 300);
    assert_eq!(nodes[2].condition().refusal, Some(Proof::Differs));
}

/// Found by a review: the first node of a rolling upgrade was thrown out.
#[test]
fn copy_of_a_program_without_versions_is_only_reported() {
    let mut nodes = cluster();
    nodes[2].inbox.push(EntriesEvent::OwnFiles(None));
    nodes[2].odd = 2;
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
    (nodes[0].is_paused, nodes[1].fails_with, nodes[2].fails_with) =
        (true, Some(RAISED), Some(RAISED));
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
        (node.is_paused, node.fails_with) = (true, Some(RAISED));
    }
    nodes[0].submit(Kind::Apply, "odd");
    run(&mut nodes, 20);
    let odd = nodes[2].stage.raft().last();
    (nodes[0].is_paused, nodes[1].is_paused) = (false, false);
    run(&mut nodes[..2], 300);
    assert!(nodes[0].condition().skipped.is_some());
    nodes[2].restart();
    nodes[2].stored = Some(odd);
    run(&mut nodes, 700);
    assert_eq!(nodes[2].condition().refusal, Some(Proof::Differs));
}

/// Returns the answer to a command at which the copies fail in these ways.
fn answer_to_odd(nodes: &mut [Node], failures: [Option<&'static str>; 3]) -> Option<Outcome> {
    nodes.iter_mut().zip(failures).for_each(|(node, failure)| node.fails_with = failure);
    let mut answer = nodes[0].submit(Kind::Apply, "odd");
    run(nodes, 400);
    answer.try_recv().unwrap().ok().map(|(_, outcome)| outcome)
}

#[test]
fn command_is_skipped_if_a_majority_raises_and_no_copy_has_applied_it() {
    let (raises, ends) = (Some(RAISED), Some(ENDED));
    let refused = Outcome::Refused(format!("not applied: {RAISED}: KeyError").into());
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
            nodes[1].count == Some(1) && nodes[1].stage.commits().status().poison.is_none(),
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
            (node.count, node.fails_with) = (None, Some(RAISED));
        }
        run(&mut nodes, 600);
        assert!(nodes.iter_mut().all(|node| node.condition().skipped.is_none()));
        for node in &mut nodes {
            node.fails_with = None;
        }
        run(&mut nodes, 600);
        assert_eq!(nodes.each_ref().map(|node| node.count), [Some(2); 3]);
    }
}
