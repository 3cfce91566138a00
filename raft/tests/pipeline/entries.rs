//! The pipeline with a real core of one voter.

use std::sync::Arc;

use bytes::Bytes;
use protocol::client::SubmitError;
use protocol::client::operation::OperationError;
use protocol::machine::CommandResult;
use raft::command::{Command, Kind};
use raft::consensus::{
    AppendOutcome, AppendRequest, AppendResponse, Config, Entry, Envelope, Index, LogId, Message,
    NodeId, Payload, Raft, Restored, Term, Token,
};
use raft::membership::autopilot::{Autopilot, GossipMember, Policy};
use raft::peer::peer_contract::LeaveAnswer;
use raft::pipeline::digest_commits::{DigestCommits, MachineTask};
use raft::pipeline::digest_entries::{
    DigestEntries, EntriesActions, EntriesEvent, FetchFor, MAX_WAITING_CALLERS, Submission,
};
use raft::pipeline::{
    Reply,
    StageError::{self, Final},
    SubmitOutcome,
};
use tokio::sync::oneshot;
use tokio::sync::oneshot::error::TryRecvError;

use super::commits::entry;
use super::fixture::{attached, batch_applied, commits_without_raise, tell};
use crate::support::membership;
use crate::support::victim::agree_up_to;

const NODE: NodeId = NodeId(1);

pub(crate) fn stage(log_cache_bytes: usize) -> DigestEntries {
    let config = Config { log_cache_bytes, ..Config::new(NODE, 1) };
    stage_of(Raft::new(config, Restored::default()), commits_without_raise())
}

pub(crate) fn stage_of(raft: Raft, commits: DigestCommits) -> DigestEntries {
    let policy = Policy {
        target_voters: 5,
        max_learners: 20,
        min_voters: 3,
        promote_after_ticks: 10,
        dead_after_ticks: 3_000,
        leave_request_ticks: 200,
        settle_ticks: 30,
        silent_ticks: 30,
    };
    let tail = raft.cached_entries(Index(1), raft.last().index, usize::MAX);
    DigestEntries::new(raft, &tail, commits, Autopilot::new(policy))
}

/// The event after the log has synced the writes of the newest actions, if they have any.
pub(crate) fn synced(stage: &DigestEntries, actions: &EntriesActions) -> Option<EntriesEvent> {
    let (raft, batch) = (stage.raft(), actions.persist.last()?.batch);
    Some(EntriesEvent::Synced { batch, hard_state: raft.hard_state(), last: raft.last() })
}

fn sync(stage: &mut DigestEntries, actions: &EntriesActions) {
    settle(stage, vec![synced(stage, actions).expect("a write")]);
}

/// Runs the first stage until it has nothing to do. Its writes are synced at once.
pub(crate) fn settle(stage: &mut DigestEntries, events: Vec<EntriesEvent>) -> EntriesActions {
    settle_at(stage, events, 1_000)
}

pub(crate) fn settle_at(
    stage: &mut DigestEntries,
    mut events: Vec<EntriesEvent>,
    clock_ms: u64,
) -> EntriesActions {
    let mut all = EntriesActions::default();
    loop {
        let actions = stage.handle(&mut events, clock_ms);
        events.extend(synced(stage, &actions));
        all.fetch.extend(actions.fetch);
        all.send.extend(actions.send);
        all.compact.extend(actions.compact);
        all.installed += actions.installed;
        if events.is_empty() {
            return all;
        }
    }
}

pub(crate) fn bootstrap(stage: &mut DigestEntries, voters: &[u64], learners: &[u64]) {
    settle(stage, vec![EntriesEvent::Bootstrap(membership(voters, learners))]);
}

pub(crate) fn pass(stage: &mut DigestEntries, ticks: usize) {
    for _ in 0..ticks {
        settle(stage, vec![EntriesEvent::Tick]);
    }
}

/// Sends a request that is answered without a tick.
pub(crate) fn ask<T>(stage: &mut DigestEntries, event: impl FnOnce(Reply<T>) -> EntriesEvent) -> T {
    let (reply, mut answer) = oneshot::channel();
    settle(stage, vec![event(reply)]);
    answer.try_recv().unwrap()
}

pub(crate) fn leader(log_cache_bytes: usize) -> DigestEntries {
    leader_of(&[], log_cache_bytes)
}

/// The only voter, with these learners.
fn leader_of(learners: &[u64], log_cache_bytes: usize) -> DigestEntries {
    let mut stage = stage(log_cache_bytes);
    bootstrap(&mut stage, &[1], learners);
    pass(&mut stage, 100);
    assert!(stage.raft().status().leader_ready);
    stage
}

/// Commits 20 entries of 1 KiB.
pub(crate) fn fill_log(stage: &mut DigestEntries) {
    for _ in 0..20 {
        let (event, _answer) = submission(Bytes::from(vec![7; 1024]));
        settle(stage, vec![event]);
    }
}

pub(crate) fn submission(body: Bytes) -> (EntriesEvent, oneshot::Receiver<SubmitOutcome>) {
    let (reply, answer) = oneshot::channel();
    let event = EntriesEvent::Submit(Submission {
        kind: Kind::Apply,
        session: 0,
        sequence: 0,
        acked_below: 0,
        body,
        caller: None,
        timeout_ticks: 50,
        reply,
    });
    (event, answer)
}

/// An append from the leader `from`.
pub(crate) fn append(
    (from, term): (NodeId, Term),
    prev: LogId,
    entries: Vec<Entry>,
    commit_index: Index,
) -> Envelope {
    let request = AppendRequest { prev, entries, commit_index, read_seq: 0, serves: true };
    Envelope { from, to: NODE, term, token: Token::default(), body: Message::Append(request) }
}

/// Runs the second stage. Returns the indexes of the entries that it takes.
pub(crate) fn taken(stage: &mut DigestEntries) -> Vec<u64> {
    tell(stage, None).0.taken.iter().map(|entry| entry.id.index.0).collect()
}

/// Connects a state machine, and runs the second stage.
pub(crate) fn attach(stage: &mut DigestEntries, applied: LogId) -> EntriesActions {
    tell(stage, Some(attached(1, applied, "kv"))).0
}

/// Answers the oldest batch, which has one entry.
fn apply_one(stage: &mut DigestEntries) -> EntriesActions {
    let results = vec![CommandResult::Done(Bytes::new())];
    tell(stage, Some(batch_applied(results))).0
}

/// The only voter, with a state machine that has applied all entries.
pub(crate) fn leader_with_machine() -> DigestEntries {
    let mut stage = leader(64 << 20);
    let last = stage.raft().last();
    attach(&mut stage, last);
    stage
}

/// Commits 20 entries. Each is a batch, and four fill the queue of the second stage.
fn commit_large_entries(stage: &mut DigestEntries) {
    settle(stage, (0..20).map(|_| submission(vec![7; 1 << 20].into()).0).collect());
}

#[test]
fn machine_that_hangs_leaves_entries_in_the_log() {
    let mut stage = leader_with_machine();
    commit_large_entries(&mut stage);
    let count = |stage: &mut _| (0..20).flat_map(|_| taken(stage)).count();
    assert_eq!(count(&mut stage), 8, "four are in flight, and four are queued");
    assert_eq!(apply_one(&mut stage).taken.len() + count(&mut stage), 1);
}

#[test]
fn long_replay_without_a_machine_advances_in_short_runs() {
    let mut stage = leader(64 << 20);
    taken(&mut stage);
    commit_large_entries(&mut stage);
    let runs = [(); 9].map(|()| taken(&mut stage).len());
    assert!(runs.iter().all(|entries| *entries <= 4), "{runs:?}");
    assert_eq!(runs.iter().sum::<usize>(), 20);
}

#[test]
fn command_without_leader_is_refused() {
    let mut stage = stage(1024);
    let (event, mut answer) = submission(Bytes::new());
    stage.handle(&mut vec![event], 0);
    assert_eq!(answer.try_recv().unwrap(), Err(StageError::NotLeader { leader: None }));
}

#[test]
fn caller_is_passed_on_with_durable_entry() {
    let mut stage = leader_with_machine();
    let last = stage.raft().last().index.0;
    let (event, mut answer) = submission(Bytes::from_static(b"x"));
    let first = stage.handle(&mut vec![event], 1_000);
    assert_eq!(taken(&mut stage), [0; 0], "the entry is not durable yet");
    sync(&mut stage, &first);
    assert_eq!(taken(&mut stage), [last + 1]);
    assert!(answer.try_recv().is_err(), "the entry is not applied yet");
    apply_one(&mut stage);
    assert_eq!(answer.try_recv().unwrap().unwrap().0, Index(last + 1));
}

#[test]
fn caller_of_lost_entry_gets_unknown_outcome() {
    let mut stage = leader(1024 * 1024);
    let (event, mut answer) = submission(Bytes::from_static(b"x"));
    // The disk hangs: no write is reported as durable.
    stage.handle(&mut vec![event], 1_000);
    for _ in 0..55 {
        stage.handle(&mut vec![EntriesEvent::Tick], 1_000);
    }
    assert!(matches!(answer.try_recv().unwrap(), Err(Final(SubmitError::Unknown { .. }))));
}

#[test]
fn excess_callers_are_told_to_retry() {
    let mut stage = leader(1024 * 1024);
    let (mut events, mut answers): (Vec<_>, Vec<_>) =
        (0..=MAX_WAITING_CALLERS).map(|_| submission(Bytes::new())).unzip();
    stage.handle(&mut events, 1_000);
    assert_eq!(answers.last_mut().unwrap().try_recv().unwrap(), Err(SubmitError::Busy.into()));
    assert!(answers[MAX_WAITING_CALLERS - 1].try_recv().is_err());
}

#[test]
fn returning_machine_is_fed_from_disk() {
    let mut stage = leader(4 * 1024);
    fill_log(&mut stage);
    let (purpose, range, _) = attach(&mut stage, LogId::default()).fetch[0];
    assert_eq!(purpose, FetchFor::Feed);
    assert_eq!(range.from, Index(1));
    let entries = vec![entry(1, Payload::Noop)];
    settle(&mut stage, vec![EntriesEvent::Fetched { purpose, entries }]);
    assert_eq!(taken(&mut stage), [1]);

    // The state machine restarts while the log reads entry 2.
    assert!(attach(&mut stage, LogId::default()).fetch.is_empty(), "one read at a time");
    let entries = vec![entry(2, Payload::Noop)];
    settle(&mut stage, vec![EntriesEvent::Fetched { purpose, entries }]);
    let actions = tell(&mut stage, None).0;
    assert_eq!((actions.taken.len(), actions.fetch[0].1.from), (0, Index(1)));
}

fn read_log(from: u64) -> (EntriesEvent, oneshot::Receiver<Result<Vec<Entry>, Index>>) {
    let (reply, answer) = oneshot::channel();
    (EntriesEvent::ReadLog { from: Index(from), reply }, answer)
}

#[test]
fn client_reads_new_entries_from_memory() {
    let mut stage = leader(1024 * 1024);
    let last = stage.raft().last().index.0;
    let (event, _answer) = submission(Bytes::from_static(b"x"));
    stage.handle(&mut vec![event], 1_000);
    let read = |stage: &mut DigestEntries, from| {
        let (event, mut answer) = read_log(from);
        assert!(stage.handle(&mut vec![event], 1_000).fetch.is_empty());
        let entries = answer.try_recv().unwrap().unwrap();
        entries.iter().map(|entry| entry.id.index.0).collect::<Vec<_>>()
    };
    assert_eq!(read(&mut stage, last), [last], "the next entry is not durable");
    assert!(read(&mut stage, last + 1).is_empty());
    assert!(read(&mut stage, u64::MAX).is_empty());
}

#[test]
fn log_thread_reads_old_entries_for_one_client_at_a_time() {
    let mut stage = leader(4 * 1024);
    fill_log(&mut stage);
    let (first, mut first_answer) = read_log(1);
    let (gone, _) = read_log(2);
    let (second, mut second_answer) = read_log(3);
    let actions = stage.handle(&mut vec![first, gone, second], 1_000);
    let ranges = |actions: &EntriesActions| {
        let ranges = actions.fetch.iter().map(|(purpose, range, _)| (*purpose, range.from.0));
        ranges.collect::<Vec<_>>()
    };
    assert_eq!(ranges(&actions), [(FetchFor::Client, 1)]);
    let entries = vec![entry(1, Payload::Noop)];
    let fetched = |entries| EntriesEvent::Fetched { purpose: FetchFor::Client, entries };
    let actions = stage.handle(&mut vec![fetched(entries.clone())], 1_000);
    assert_eq!(first_answer.try_recv(), Ok(Ok(entries)));
    assert_eq!(ranges(&actions), [(FetchFor::Client, 3)], "one client no longer waits");
    let actions = stage.handle(&mut vec![fetched(Vec::new())], 1_000);
    assert_eq!(second_answer.try_recv(), Err(TryRecvError::Closed), "the log cannot be read");
    assert!(actions.fetch.is_empty());
}

#[test]
fn memory_for_lagging_peer_is_bounded() {
    let learner = NodeId(2);
    let mut stage = leader_of(&[learner.0], 4 * 1024);
    fill_log(&mut stage);
    let outcome = AppendOutcome::Accepted { match_index: Index(0) };
    let body = Message::AppendResponse(AppendResponse { outcome, read_seq: 0, applied: None });
    let (term, token) = (stage.raft().hard_state().term, Token::default());
    let empty = Envelope { from: learner, to: NODE, term, token, body };
    let unreachable = EntriesEvent::PeerUnreachable(learner);
    let actions = settle(&mut stage, vec![unreachable, EntriesEvent::PeerMessage(empty)]);
    let [(FetchFor::Core, _, max_bytes)] = actions.fetch[..] else {
        panic!("one read of the log: {:?}", actions.fetch)
    };
    assert!(max_bytes <= 8 * 1024 * 1024, "{max_bytes} bytes");
}

#[test]
fn machine_with_foreign_log_is_refused() {
    let mut stage = leader(1024 * 1024);
    let last = stage.raft().last();
    let beyond = LogId::new(last.term, last.index.next());
    let other_term = LogId::new(Term(last.term.0 + 1), last.index);
    for applied in [beyond, other_term] {
        let (_, tasks) = tell(&mut stage, Some(attached(1, applied, "kv")));
        let [MachineTask::Refuse(reason)] = &tasks[..] else { panic!("{applied}") };
        assert_contains!(reason, "fed from another log");
    }
}

/// Timestamp of a command submitted at this wall-clock time.
pub(crate) fn stamp(stage: &mut DigestEntries, clock_ms: u64) -> u64 {
    let (event, _answer) = submission(Bytes::new());
    let actions = stage.handle(&mut vec![event], clock_ms);
    sync(stage, &actions);
    // After a step of the clock, a pause comes first.
    time_of(actions.persist.last().unwrap().append.last().unwrap())
}

pub(crate) fn time_of(entry: &Entry) -> u64 {
    let Payload::Command(command) = &entry.payload else { panic!("not a command: {entry:?}") };
    Command::time_ms_of(command)
}

#[test]
fn timestamps_never_decrease() {
    let mut stage = leader(1024 * 1024);
    let stamps = [5_000, 4_000, 6_000].map(|clock_ms| stamp(&mut stage, clock_ms));
    assert_eq!(stamps, [5_000, 5_000, 6_000]);
}

/// Regression: a leader's clock was briefly a day ahead. Sessions must still expire.
#[test]
fn log_time_advances_with_the_ticks_while_the_clock_is_behind_it() {
    const DAY_MS: u64 = 24 * 3_600 * 1_000;
    let mut stage = leader(1024 * 1024).with_tick_ms(10);
    assert_eq!(stamp(&mut stage, DAY_MS), DAY_MS);
    for seconds in 1..=3 {
        pass(&mut stage, 100);
        assert_eq!(stamp(&mut stage, 5_000), DAY_MS + 1_000 * seconds);
    }
    assert_eq!(stamp(&mut stage, 2 * DAY_MS), 2 * DAY_MS, "the clock is ahead again");
}

#[test]
fn stopping_node_finishes_pending_requests_only() {
    let mut stage = leader_with_machine();
    let (under_way, _answer) = submission(Bytes::from_static(b"x"));
    let first = stage.handle(&mut vec![under_way], 1_000);
    let (late, mut refused) = submission(Bytes::from_static(b"y"));
    stage.handle(&mut vec![EntriesEvent::Drain, late], 1_000);
    assert_eq!(refused.try_recv().unwrap(), Err(StageError::NotLeader { leader: None }));
    assert!(!stage.is_drained(), "a caller waits");
    sync(&mut stage, &first);
    taken(&mut stage);
    assert!(!stage.is_drained(), "the second stage has the caller");
    apply_one(&mut stage);
    assert!(!stage.is_drained(), "the answer may not be sent yet");
    pass(&mut stage, 10);
    assert!(stage.is_drained());
}

/// Regression: the only voter stopped while two learners became voters. The new voters could not
/// elect a leader, because the joint configuration still needed the vote of the old voter.
#[test]
fn stopping_leader_completes_configuration_change_first() {
    let mut stage = stage(1024 * 1024);
    let learners = [NodeId(2), NodeId(3)];
    let membership = membership(&[1], &[2, 3]);
    let info = |node| membership.nodes[&node].clone();
    let alive = |node| GossipMember { node, alive: true, left: false, info: info(node) };
    let gossip_members = EntriesEvent::GossipMembers(Arc::new(learners.map(alive).to_vec()));
    let mut events = vec![EntriesEvent::Bootstrap(membership), gossip_members];
    let mut is_stopping = false;
    for _ in 0..500 {
        events.push(EntriesEvent::Tick);
        let actions = stage.handle(&mut events, 1_000);
        let status = stage.raft().status();
        if actions.send.iter().any(|sent| matches!(sent.body, Message::TimeoutNow)) {
            assert!(is_stopping && !status.membership.is_joint() && status.membership_committed);
            assert_eq!(status.membership.voters.len(), 3);
            return;
        }
        assert!(!is_stopping || !stage.is_drained(), "another node can lead");
        // The peers are faster than the disk of the leader.
        let acknowledge = |sent| agree_up_to(sent, |last| (last, Some(last)));
        events =
            actions.send.iter().filter_map(acknowledge).map(EntriesEvent::PeerMessage).collect();
        if status.membership.is_joint() && !is_stopping {
            is_stopping = true;
            events.push(EntriesEvent::Drain);
        }
        events.extend(synced(&stage, &actions));
    }
    panic!("the leader does not transfer leadership");
}

/// Found with SIGTERM to three nodes at once: they held 60 elections in 3 s.
#[test]
fn stopping_node_takes_over_only_once() {
    let (mut stage, from) = (stage(1024 * 1024), NodeId(2));
    bootstrap(&mut stage, &[1, 2], &[]);
    settle(&mut stage, vec![EntriesEvent::Drain]);
    for (term, afterwards) in [(Term(5), Term(6)), (Term(7), Term(7))] {
        let heartbeat = append((from, term), stage.raft().last(), Vec::new(), Index(1));
        let transfer =
            Envelope { from, to: NODE, term, token: Token(0), body: Message::TimeoutNow };
        settle(&mut stage, vec![EntriesEvent::PeerMessage(heartbeat)]);
        settle(&mut stage, vec![EntriesEvent::PeerMessage(transfer)]);
        assert_eq!(stage.raft().status().term, afterwards);
    }
}

#[test]
fn stopped_stage_refuses_the_requests_in_its_queue() {
    let mut stage = leader(1024 * 1024);
    let last = stage.raft().last();
    let (late, mut refused) = submission(Bytes::from_static(b"y"));
    stage.refuse_remaining([EntriesEvent::Tick, late]);
    assert_eq!(refused.try_recv().unwrap(), Err(StageError::NotLeader { leader: None }));
    assert_eq!(stage.raft().last(), last);
}

#[test]
fn refused_transfer_names_the_reason() {
    let transfer = |stage: &mut _, target| {
        ask(stage, |reply| EntriesEvent::TransferLeadership { target, timeout_ticks: 10, reply })
    };
    let campaign = |reply| EntriesEvent::Campaign { timeout_ticks: 10, reply };
    let unknown = |node| Err(OperationError::UnknownNode { node }.into());
    let mut alone = leader(1024);
    assert_eq!(transfer(&mut alone, None), Err(OperationError::NoSuccessor.into()));
    assert_eq!(transfer(&mut alone, Some(NodeId(9))), unknown(9));
    assert_eq!(ask(&mut alone, campaign), Err(OperationError::AlreadyLeads { node: 1 }.into()));
    let mut outside = stage(1024);
    assert_eq!(transfer(&mut outside, None), Err(StageError::NotLeader { leader: None }));
    assert_eq!(ask(&mut outside, campaign), unknown(1));
}

#[test]
fn only_voter_cannot_leave() {
    let leave = |reply| EntriesEvent::Leave { node: NODE, reply };
    assert!(matches!(ask(&mut leader(1024), leave), Ok(LeaveAnswer::Refused { .. })));
    assert_eq!(ask(&mut stage(1024), leave), Err(None));
}

/// Found on a busy machine: the client gave up first, and so never learned that its command is committed.
#[test]
fn missed_ticks_count_for_the_timeout_of_a_caller() {
    let mut trio = super::fixture::Trio::led_by_us();
    let (event, mut answer) = submission("late".into());
    trio.tell(event);
    trio.pass(10);
    answer.try_recv().unwrap_err();
    let mut ticks = std::iter::repeat_with(|| EntriesEvent::Tick).take(5).collect();
    trio.stage.handle_at(&mut ticks, 1_000, 60_000);
    assert_matches!(answer.try_recv(), Ok(Err(Final(SubmitError::CommittedNotApplied { .. }))));
}
