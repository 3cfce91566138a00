//! Copies of a program whose results depend on a package.

mod repairs;

use protocol::client::Outcome;
use protocol::machine::agenda::Event;
use protocol::machine::surroundings::Surroundings;
use protocol::machine::versions::Version;
use protocol::machine::{Applied, CommandResult, Trace};
use raft::command::{Command, Kind};
use raft::consensus::{Index, LogId, Message, NodeId, Restored, RoleName};
use raft::pipeline::backlog::Backlog;
use raft::pipeline::digest_commits::{
    Capture, CaptureRefused, DetachCause, MachineEvent, MachineTask,
};
use raft::pipeline::digest_entries::EntriesEvent;
use raft::session::SessionTable;
use tokio::sync::oneshot;
use tokio::sync::oneshot::error::TryRecvError;

use super::entries::settle_at;
use super::fixture::{self, Machine, attached_with, commits, detached, info, run, tell, three};
use crate::support::membership;

type Node = fixture::Node<Shop>;

/// Answers everything with its tax.
#[derive(Default)]
struct Shop {
    tax: u32,
    loses_results: bool,
    comparisons: usize,
    /// The checksum of its state.
    state: u64,
    /// What entries will do when they are applied next.
    traces: Vec<Trace>,
}

impl Machine for Shop {
    fn execute(&mut self, task: MachineTask) -> Option<MachineEvent> {
        let result = CommandResult::Done(self.tax.to_string().into());
        match task {
            MachineTask::Apply { .. } if self.loses_results => None,
            MachineTask::Apply { first, entries } => {
                let results = vec![result; entries.decode().unwrap().len()];
                let end = first.0 + results.len() as u64;
                let traces = self.traces.extract_if(.., |it| it.index < end).collect();
                Some(MachineEvent::Applied(Applied { results, traces, ..Applied::default() }))
            }
            MachineTask::Read { call, .. } => {
                Some(MachineEvent::Answered { call, results: vec![result] })
            }
            MachineTask::Checksum(index) => {
                self.comparisons += 1;
                Some(MachineEvent::Checksum { index, checksum: Ok(self.state) })
            }
            MachineTask::Restore(meta, _) => Some(MachineEvent::Restored { applied: meta.last }),
            other @ (MachineTask::Run(_)
            | MachineTask::Repeat(_)
            | MachineTask::GoBack(_)
            | MachineTask::KeepTables
            | MachineTask::Switch(_)
            | MachineTask::Review(_)
            | MachineTask::Refuse(_)
            | MachineTask::Discard(_)) => panic!("{other:?}"),
        }
    }
}

impl Node {
    /// `package`: what the program reports about the package with the tax.
    fn shop(id: NodeId, log: Restored, tax: u32, package: &str) -> Self {
        let mut node = Self::new(id, log, commits(), Shop { tax, ..Shop::default() });
        node.notes_doubt = true;
        node.attach(package, 0);
        node
    }

    /// Starts the program. It is durable if it has `applied` an entry.
    fn attach(&mut self, package: &str, applied: u64) {
        let term = self.stage.raft().term_at(Index(applied)).unwrap_or_default();
        let mut info = Box::new(info(LogId::new(term, Index(applied)), "shop"));
        info.is_durable = applied > 0;
        info.program.surroundings = Surroundings::new([("tax".to_owned(), package.to_owned())]);
        self.tell(MachineEvent::Attached { attachment: 0, info });
        self.machine.loses_results = false;
    }

    fn trace(&mut self, entry: u64, writes: Option<u32>) {
        self.machine.traces.push(Trace::new(entry, writes));
    }

    /// Asks for the session table of a snapshot that ends at this entry.
    fn capture(
        &mut self,
        at_least: Index,
    ) -> Result<Result<SessionTable, CaptureRefused>, TryRecvError> {
        let (reply, mut table) = oneshot::channel();
        let request = EntriesEvent::Capture(Capture { at_least, reply });
        settle_at(&mut self.stage, vec![request], self.clock_ms);
        tell(&mut self.stage, None);
        table.try_recv()
    }

    fn alone_with_tax() -> Self {
        let mut node = Self::shop(NodeId(1), Restored::default(), 19, "1.0");
        node.inbox.push(EntriesEvent::Bootstrap(membership(&[1], &[])));
        node.pass_ms(2_000);
        node
    }

    fn restart_with(&mut self, tax: u32, package: &str) {
        let (id, log) = self.stored();
        *self = Self::shop(id, log, tax, package);
    }

    fn end(&self) -> u64 {
        self.stage.raft().last().index.0
    }

    fn difference(&mut self) -> Option<String> {
        self.stage.result_news().difference.map(|text| text.to_string())
    }

    /// Returns the tax, or the error.
    fn read(&mut self, is_stale: bool) -> String {
        let (reply, mut answer) = oneshot::channel();
        let (query, timeout_ticks, backlog) = ("".into(), 50, Backlog::default());
        self.inbox.push(if is_stale {
            EntriesEvent::QueryCopy {
                query,
                index: Index(0),
                is_watched: false,
                timeout_ticks,
                backlog,
                reply,
            }
        } else {
            EntriesEvent::Query { query, timeout_ticks, backlog, reply }
        });
        self.pass_ms(if is_stale { 30 } else { 600 });
        match answer.try_recv().unwrap().map(|answer| answer.outcome) {
            Ok(Outcome::Done(tax)) => String::from_utf8(tax.into()).unwrap(),
            other => format!("{other:?}"),
        }
    }
}

/// Node 1 leads, and has the tax 19 from package 1.0.
fn cluster(tax: u32, package: &str) -> [Node; 3] {
    let start = |id| match id {
        NodeId(1) => Node::shop(id, Restored::default(), 19, "1.0"),
        _ => Node::shop(id, Restored::default(), tax, package),
    };
    three(start, 200)
}

/// Submits a command to node 1, and returns its entry. Only the first one in a second gets its mark.
fn buy(nodes: &mut [Node; 3]) -> u64 {
    let entry = nodes[0].end() + 1;
    nodes[0].submit(Kind::Apply, "buy");
    run(nodes, 20);
    entry
}

#[test]
fn results_get_one_mark_a_second_and_an_idle_cluster_writes_nothing() {
    let mut node = Node::alone_with_tax();
    let before = node.end();
    for _ in 0..25 {
        node.submit(Kind::Apply, "buy");
        node.pass_ms(100);
    }
    assert_eq!(node.end() - before, 25 + 3);
    node.pass_ms(60_000);
    assert_eq!(node.end() - before, 25 + 4);
}

#[test]
fn replay_that_differs_waits_until_it_is_undone_or_accepted() {
    let mut node = Node::alone_with_tax();
    let entry = node.end() + 1;
    node.submit(Kind::Apply, "buy");
    node.pass_ms(100);
    for (package, cause) in
        [("1.0", "No change of a package is known"), ("2.0", "tax was 1.0, and is 2.0")]
    {
        node.restart_with(7, package);
        node.pass_ms(2_000);
        assert_contains!(node.read(false), format!("entry {entry} gives another result"), cause);
        assert_eq!(
            node.capture(Index(entry)).unwrap_err(),
            TryRecvError::Closed,
            "no snapshot is kept"
        );
    }
    node.restart_with(19, "1.0");
    node.pass_ms(2_000);
    assert_eq!(node.read(false), "19");

    node.restart_with(7, "2.0");
    node.pass_ms(2_000);
    assert!(node.ask(EntriesEvent::Recompute));
    assert_eq!(node.read(false), "7");
    node.restart_with(7, "2.0");
    node.pass_ms(2_000);
    assert_eq!(node.read(false), "7");
}

#[test]
fn last_second_of_a_leader_is_replayed_only_in_the_same_surroundings() {
    let mut node = Node::alone_with_tax();
    for _ in 0..2 {
        node.submit(Kind::Apply, "buy");
        node.pass_ms(100);
    }
    let entry = node.end();
    node.restart_with(19, "2.0");
    node.pass_ms(2_000);
    assert_contains!(
        node.read(false),
        format!("entry {entry} may have been answered in other"),
        "tax was 1.0"
    );
    node.restart_with(19, "1.0");
    node.pass_ms(2_000);
    assert_eq!(node.read(false), "19");
}

#[test]
fn answer_of_the_leader_stands_although_both_followers_have_another_package() {
    let mut nodes = cluster(7, "2.0");
    buy(&mut nodes);
    assert_eq!(nodes[0].difference(), None);
    for node in &mut nodes[1..] {
        assert_contains!(
            node.difference().unwrap(),
            "here than on the leader",
            "tax was 1.0, and is 2.0"
        );
        assert!(node.stage.result_news().is_doubtful);
    }
    // A copy that differs gives the leadership back, and not to the other one.
    let term = nodes[0].stage.raft().status().term.0;
    let (target, reply) = (Some(NodeId(2)), oneshot::channel().0);
    nodes[0].inbox.push(EntriesEvent::TransferLeadership { target, timeout_ticks: 100, reply });
    run(&mut nodes, 300);
    let status = nodes[0].stage.raft().status();
    assert_eq!((status.role, status.term.0), (RoleName::Leader, term + 2));

    let meta = nodes[0].stage.raft().describe(status.commit_index).unwrap();
    nodes[0].inbox.push(EntriesEvent::SnapshotTaken { meta, oldest: Index(0) });
    nodes[0].inbox.push(EntriesEvent::CompactionIndex(Index(0)));
    nodes[0].pass_ms(10);
    let (_, plea) =
        (0..60).find_map(|_| (nodes[1].pass_ms(10), nodes[1].stage.take_plea()).1).unwrap();
    let sent = nodes[0]
        .stage
        .handle(&mut vec![EntriesEvent::Plea(NodeId(2), plea), EntriesEvent::Tick], 1_000)
        .send;
    assert!(
        sent.iter().any(|it| it.to == NodeId(2) && matches!(it.body, Message::InstallSnapshot(_)))
    );
}

#[test]
fn follower_in_other_surroundings_shows_no_result_before_its_mark() {
    let mut nodes = cluster(19, "2.0");
    for _ in 0..2 {
        buy(&mut nodes);
    }
    assert_contains!(nodes[1].read(true), "NotLeader");
    run(&mut nodes, 100);
    assert_eq!(nodes[1].read(true), "19");
    assert!(!nodes[1].stage.result_news().is_doubtful);
}

#[test]
fn leader_marks_its_last_answers_before_it_hands_over() {
    let mut nodes = cluster(19, "2.0");
    buy(&mut nodes);
    nodes[1].machine.tax = 7;
    let mut answer = nodes[0].submit(Kind::Apply, "buy");
    run(&mut nodes, 1);
    let (target, reply) = (Some(NodeId(2)), oneshot::channel().0);
    nodes[0].inbox.push(EntriesEvent::TransferLeadership { target, timeout_ticks: 100, reply });
    run(&mut nodes, 100);
    assert_eq!(answer.try_recv().unwrap().unwrap().1, Outcome::Done("19".into()));
    assert_eq!(nodes.each_mut().map(|node| node.difference().is_some()), [false, true, false]);
}

#[test]
fn name_of_the_host_in_a_result_stops_nobody_also_not_in_a_replay() {
    let mut nodes = cluster(7, "1.0");
    nodes[0].submit(Kind::Apply, "buy");
    run(&mut nodes, 200);
    nodes[1].restart_with(8, "1.0");
    run(&mut nodes, 200);
    let end = nodes[0].end();
    nodes[0].submit(Kind::Apply, "buy");
    run(&mut nodes, 200);
    for node in &mut nodes {
        assert_eq!(node.difference(), None);
        assert_contains!(node.stage.result_news().warning.unwrap(), "a replay is not checked");
        assert_eq!(node.stage.commits().applied().0, end + 1);
    }
}

/// Found by the simulator.
#[test]
fn result_that_the_leader_has_lost_is_trusted_only_in_its_surroundings() {
    for (package, is_stopped) in [("1.0", false), ("2.0", true)] {
        let mut nodes = cluster(19, package);
        nodes[0].machine.loses_results = true;
        let entry = buy(&mut nodes);
        nodes[0].attach("1.0", entry);
        run(&mut nodes, 20);
        assert_eq!(nodes[1].difference().is_some(), is_stopped);
    }
}

/// Found by the simulator.
#[test]
fn command_in_other_surroundings_waits_for_the_note_and_must_not_lose_its_result() {
    let mut nodes = cluster(19, "2.0");
    nodes[1].notes_doubt = false;
    nodes[2].machine.loses_results = true;
    let entry = buy(&mut nodes);
    assert_eq!(nodes[1].stage.commits().applied().0, entry - 1);
    nodes[1].notes_doubt = true;
    nodes[2].attach("2.0", entry);
    run(&mut nodes, 20);
    assert_eq!(nodes[1].stage.commits().applied().0, nodes[0].end());
    assert_contains!(nodes[2].difference().unwrap(), "may have given a wrong result");
}

#[test]
fn result_keeps_its_surroundings_when_the_package_is_put_back() {
    let mut nodes = cluster(19, "2.0");
    buy(&mut nodes);
    nodes[1].machine.tax = 7;
    let entry = buy(&mut nodes);
    nodes[1].attach("1.0", entry);
    run(&mut nodes, 100);
    assert_contains!(nodes[1].difference().unwrap(), format!("entry {entry} gives another"));
}

/// Found by the simulator.
#[test]
fn failed_leader_gives_up_its_last_results_if_its_successor_has_another_package() {
    for (package, is_stopped) in [("1.0", false), ("2.0", true)] {
        let mut nodes = cluster(19, package);
        buy(&mut nodes);
        let entry = buy(&mut nodes);
        nodes[0].restart_with(19, "1.0");
        nodes[0].answers.clear();
        run(&mut nodes, 400);
        nodes[0].attach("1.0", entry);
        run(&mut nodes, 20);
        assert_eq!(nodes[0].difference().is_some(), is_stopped);
    }
}

/// Otherwise two followers with another package outvote the leader.
#[test]
fn checksum_of_a_state_counts_only_after_the_marks_of_its_results() {
    let mut nodes = cluster(19, "2.0");
    buy(&mut nodes);
    nodes[1].machine.tax = 7;
    let entry = buy(&mut nodes);
    nodes[0].ask(|reply| EntriesEvent::Compare { asks: true, reply });
    let mut counts = [false; 3];
    for _ in 0..50 {
        run(&mut nodes, 1);
        for (node, counts) in nodes.iter_mut().zip(&mut counts) {
            let ours =
                node.ask(|reply| EntriesEvent::Greet { peer: NodeId(1), heard: None, reply });
            *counts |= ours.greeting.findings.unwrap().checksums.iter().any(|it| it.0.0 > entry);
        }
    }
    assert_eq!((nodes[1].machine.comparisons, counts), (1, [true, false, true]));
}

#[test]
fn copy_that_differs_again_waits_for_its_repair_only_until_its_package_changes() {
    let mut nodes = cluster(7, "2.0");
    let entry = buy(&mut nodes);
    nodes[1].attach("2.0", 0);
    nodes[1].machine.loses_results = true;
    run(&mut nodes, 20);
    nodes[1].attach("2.0", 0);
    run(&mut nodes, 20);
    for (package, pleads) in [("2.0", false), ("1.0", true)] {
        nodes[1].attach(package, entry);
        nodes[1].pass_ms(50);
        assert_eq!(nodes[1].stage.take_plea().is_some(), pleads);
    }
}

/// Found by the simulator.
#[test]
fn further_results_of_a_wrong_copy_do_not_end_the_checks() {
    let mut nodes = cluster(19, "1.0");
    buy(&mut nodes);
    let entry = buy(&mut nodes);
    nodes[1].machine.tax = 7;
    nodes[1].attach("1.0", entry - 1);
    buy(&mut nodes);
    run(&mut nodes, 300);
    assert_contains!(nodes[1].difference().unwrap(), format!("entry {entry} gives another"));
    assert_eq!(nodes[0].stage.result_news().warning, None);
}

#[test]
fn leader_names_new_surroundings_only_after_its_replay() {
    let mut node = Node::alone_with_tax();
    node.submit(Kind::Apply, "buy");
    node.pass_ms(100);
    (node.machine.tax, node.notes_doubt) = (7, false);
    node.attach("2.0", 0);
    node.pass_ms(100);
    node.notes_doubt = true;
    node.pass_ms(100);
    assert_contains!(node.difference().unwrap(), "tax was 1.0, and is 2.0");
}

#[test]
fn accepted_copy_replaces_the_others_but_not_a_healthy_one() {
    let recompute = |node: &mut Node| node.ask(EntriesEvent::Recompute);
    let mut nodes = cluster(7, "2.0");
    nodes[0].submit(Kind::Apply, "buy");
    run(&mut nodes, 20);
    assert_eq!(nodes.each_mut().map(recompute), [false; 3]);
    nodes[0].restart_with(7, "2.0");
    run(&mut nodes, 300);
    let accepted = nodes.each_mut().map(recompute);
    assert_eq!(accepted.iter().filter(|it| **it).count(), 1);
    run(&mut nodes, 100);
    for (node, is_accepted) in nodes.iter_mut().zip(accepted) {
        let is_replaced = node.difference().map(|it| it.contains("another copy were accepted"));
        assert_eq!(is_replaced, (!is_accepted).then_some(true));
    }
}

#[test]
fn results_that_can_never_be_repeated_are_accepted_once() {
    let mut node = Node::alone_with_tax();
    for random in [7, 8] {
        node.submit(Kind::Apply, "buy");
        node.pass_ms(2_000);
        node.restart_with(random, "1.0");
        node.pass_ms(2_000);
        assert_eq!(node.ask(EntriesEvent::RecomputeUnchecked), random == 7);
        assert_eq!(node.read(false), random.to_string());
    }
}

#[test]
fn leader_writes_nothing_while_its_old_version_waits_at_a_switch() {
    let mut node = Node::alone_with_tax();
    node.restart_with(19, "1.0");
    node.answers =
        vec![attached_with(0, LogId::default(), "shop", |can| can.program = Some(Version(1)))];
    node.pass_ms(2_000);
    let end = node.end();
    for (version, from) in [(1, Some(Index(1))), (2, None)] {
        node.submit(Kind::Switch, Command::switch_body(Version(version), from));
        node.pass_ms(1_000);
    }
    assert_eq!(
        node.end() - end,
        4,
        "the pause of the restart, two switches, and the first surroundings"
    );
}

#[test]
fn leader_gives_no_result_after_its_last_mark() {
    let mut nodes = cluster(19, "2.0");
    nodes[0].is_paused = true;
    let mut answer = nodes[0].submit(Kind::Apply, "buy");
    // A query that runs keeps a slow state machine from counting as broken.
    let (query, backlog, (reply, _read)) = ("".into(), Backlog::default(), oneshot::channel());
    nodes[0].inbox.push(EntriesEvent::Query { query, timeout_ticks: 500, backlog, reply });
    run(&mut nodes, 5);
    let (target, reply) = (Some(NodeId(2)), oneshot::channel().0);
    nodes[0].inbox.push(EntriesEvent::TransferLeadership { target, timeout_ticks: 200, reply });
    run(&mut nodes, 150);
    nodes[0].is_paused = false;
    run(&mut nodes, 5);
    assert_contains!(format!("{:?}", answer.try_recv()), "CommittedNotApplied");
}

#[test]
fn follower_in_other_surroundings_stops_only_after_its_results_have_their_mark() {
    let mut nodes = cluster(19, "2.0");
    let buy = |nodes: &mut [Node; 3]| {
        nodes[0].submit(Kind::Apply, "buy");
        run(nodes, 5);
        nodes[1].stage.is_drained()
    };
    (0..5).for_each(|_| _ = buy(&mut nodes));
    nodes[1].inbox.push(EntriesEvent::Drain);
    assert!(!buy(&mut nodes));
    assert!((0..30).any(|_| buy(&mut nodes)));
    assert!(!nodes[1].stage.result_news().is_doubtful);
}

/// Found by the simulator.
#[test]
fn copy_in_other_surroundings_keeps_no_result_of_a_new_version_before_its_first_mark() {
    let mut nodes = cluster(7, "2.0");
    let switch = |version| Command::switch_body(Version(version), Some(Index(1)));
    nodes[0].submit(Kind::Switch, switch(1));
    run(&mut nodes, 20);
    nodes[0].tell(detached("", DetachCause::Other));
    nodes[0].submit(Kind::Switch, switch(2));
    run(&mut nodes, 5);
    let at_least = Index(buy(&mut nodes));
    nodes[1].pass_ms(3_000);
    let stage = &nodes[1].stage;
    assert_eq!((stage.raft().leader(), stage.commits().applied()), (None, at_least));
    assert_eq!(nodes[1].capture(at_least).unwrap_err(), TryRecvError::Empty);
}

/// Found by trying it as a new user would: after a crash, a changed library rewrote the fee of a timer.
#[test]
fn timer_is_replayed_only_in_the_same_surroundings() {
    let mut node = Node::alone_with_tax();
    let entry = node.end() + 1;
    node.submit(Kind::Apply, "buy");
    node.pass_ms(100);
    for (package, is_stopped) in [("2.0", true), ("1.0", false)] {
        node.restart_with(19, package);
        node.trace(entry, None);
        node.pass_ms(2_000);
        if is_stopped {
            assert_contains!(node.read(false), format!("entry {entry} has run a timer"), "tax was");
        } else {
            assert_eq!(node.read(false), "19");
        }
    }
}

#[test]
fn change_of_the_surroundings_asks_for_a_snapshot() {
    let mut node = Node::alone_with_tax();
    assert!(!node.stage.result_news().wants_snapshot());
    node.restart_with(19, "2.0");
    node.pass_ms(2_000);
    assert!(node.stage.result_news().wants_snapshot());
}

/// Found in the same trial: the comparison rebuilt the only copy that was right.
#[test]
fn copies_that_have_replayed_in_other_surroundings_outvote_nobody() {
    for (replaying, state) in [(&[1, 2][..], 0), (&[1, 2], 7), (&[0], 7), (&[0, 1, 2], 7)] {
        let mut nodes = cluster(19, "1.0");
        buy(&mut nodes);
        for &node in replaying {
            nodes[node].tell(detached("crashed", DetachCause::Other));
            nodes[node].attach("2.0", 0);
            nodes[node].machine.state = state;
        }
        run(&mut nodes, 20);
        nodes[0].ask(|reply| EntriesEvent::Compare { asks: true, reply });
        run(&mut nodes, 200);
        for (place, node) in nodes.iter_mut().enumerate() {
            let is_wrong = state != 0 && replaying.len() < 3 && replaying.contains(&place);
            let says_so = node.difference().map(|it| it.contains("has left another state"));
            assert_eq!(says_so, is_wrong.then_some(true), "node {place} of {replaying:?}");
            let ours =
                node.ask(|reply| EntriesEvent::Greet { peer: NodeId(1), heard: None, reply });
            assert_eq!(ours.greeting.findings.unwrap().checksums.is_empty(), is_wrong);
        }
    }
}

/// Returns the entry of an event at which node 1 runs a timer.
fn fire_timer(leader: &mut Node) -> u64 {
    let entry = leader.end() + 1;
    leader.trace(entry, None);
    leader.submit(Kind::Event, Event::default().encode());
    entry
}

/// Found by review.
#[test]
fn copy_that_was_down_does_not_run_an_old_timer_in_other_surroundings() {
    let mut nodes = cluster(19, "1.0");
    let (id, short_log) = nodes[2].stored();
    let entry = fire_timer(&mut nodes[0]);
    run(&mut nodes, 20);
    nodes[..2].iter_mut().for_each(|node| node.restart_with(19, "2.0"));
    nodes[2] = Node::shop(id, short_log, 19, "2.0");
    for node in &mut nodes {
        node.trace(entry, None);
    }
    run(&mut nodes, 500);
    for node in &mut nodes {
        assert_contains!(node.difference().unwrap(), format!("entry {entry} has run a timer"));
    }
}

/// Found by review: the last node of a cluster that is stopped writes a wake-up that nobody applies.
#[test]
fn timer_that_no_leader_has_run_may_run_in_other_surroundings() {
    let mut nodes = cluster(19, "1.0");
    let entry = fire_timer(&mut nodes[0]);
    nodes[0].pass_ms(10);
    nodes[0].restart_with(19, "2.0");
    for node in &mut nodes[1..] {
        node.restart_with(19, "2.0");
    }
    for node in &mut nodes {
        node.trace(entry, None);
    }
    run(&mut nodes, 500);
    assert_eq!(nodes.each_mut().map(Node::difference), [None, None, None]);
}

#[test]
fn replay_that_writes_something_else_differs_although_its_result_is_equal() {
    let mut node = Node::alone_with_tax();
    let entry = node.end() + 1;
    node.trace(entry, Some(1));
    node.submit(Kind::Apply, "buy");
    node.pass_ms(100);
    for (writes, differs) in [(2, true), (1, false)] {
        node.restart_with(19, "2.0");
        node.trace(entry, Some(writes));
        node.pass_ms(2_000);
        assert_eq!(node.difference().is_some(), differs);
    }
}
