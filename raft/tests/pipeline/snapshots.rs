//! Both stages while snapshots are taken, installed and restored.

use bytes::Bytes;
use protocol::client::{Outcome, SubmitError};
use protocol::machine::CommandResult;
use raft::command::{Command, Kind};
use raft::consensus::{
    AppendOutcome, Entry, Index, LogId, Message, NodeId, Payload, SnapshotMeta, Term,
};
use raft::pipeline::StageError::Final;
use raft::pipeline::digest_commits::{
    Capture, CaptureRefused, CommitsEvent, MachineEvent, MachineTask,
};
use raft::pipeline::digest_entries::{DigestEntries, EntriesEvent, FetchFor};
use raft::session::SessionTable;
use tokio::sync::oneshot;

use super::commits::{World, command, done, entry, entry_of, id, open, read_at, with_caller};
use super::entries;
use super::fixture::{attached, batch_applied, tell};
use crate::support::membership;

fn meta(index: u64) -> SnapshotMeta {
    let membership = membership(&[1], &[]);
    SnapshotMeta { last: id(index), membership, membership_index: Index(1) }
}

/// The log of these tests: a session, a command, its retry, a second command, and a refused
/// command.
fn log() -> Vec<Entry> {
    vec![open(1), command(2, 1, 1), command(3, 1, 1), command(4, 1, 2), command(5, 9, 1)]
}

/// Another node that has applied the log up to `index`.
fn elsewhere(index: usize) -> World {
    let mut world = World::attached();
    world.apply(&log()[..index]);
    world
}

pub(crate) fn capture(
    world: &mut World,
    at_least: u64,
) -> oneshot::Receiver<Result<SessionTable, CaptureRefused>> {
    let (reply, session_table) = oneshot::channel();
    world.handle(CommitsEvent::Capture(Capture { at_least: Index(at_least), reply }));
    session_table
}

fn captured(world: &mut World, at_least: u64) -> SessionTable {
    capture(world, at_least).try_recv().expect("an answer").expect("a session table")
}

/// A snapshot session table as read from a file.
fn table_at(index: usize) -> SessionTable {
    let session_table = captured(&mut elsewhere(index), 0);
    assert_eq!(session_table.last_index(), Index(index as u64));
    SessionTable::decode(&session_table.encode()).expect("a valid session table")
}

fn install(world: &mut World, index: u64, session_table: SessionTable) {
    world.stage.install(Index(index), session_table, Vec::new());
    world.run(|stage| stage.compacted(Index(index)));
}

/// Restores a state machine that is behind the log from the snapshot at `index`.
fn restore(world: &mut World, index: u64) {
    assert!(world.stage.attaching().is_some());
    world.run(|stage| stage.restore(meta(index)));
    assert_eq!(world.restores.pop(), Some(index));
    world.machine(MachineEvent::Restored { applied: id(index) });
}

#[test]
fn capture_waits_for_session_table() {
    let mut world = World::new();
    world.accept(2);
    let mut early = capture(&mut world, 2);
    assert!(early.try_recv().is_err(), "the machine is ahead of the session table");
    world.feed(&log()[..1]);
    assert!(early.try_recv().is_err());
    world.feed(&log()[1..3]);
    assert_eq!(early.try_recv().unwrap().unwrap().last_index(), Index(3));
}

#[test]
fn capture_waits_for_results_in_flight() {
    let mut world = World::attached();
    world.feed(&log()[..2]);
    let mut session_table = capture(&mut world, 2);
    assert!(session_table.try_recv().is_err(), "the result of entry 2 is missing");
    world.answer_all();
    let mut other = World::with_table(Some(session_table.try_recv().unwrap().unwrap()));
    other.accept(2);
    assert_eq!(other.outcome(command(3, 1, 1)), Ok(done(2, "r2")));
}

#[test]
fn late_or_outdated_capture_is_refused() {
    let mut world = World::new();
    world.tick(5);
    let mut first = capture(&mut world, 7);
    let mut second = capture(&mut world, 8);
    assert_eq!(first.try_recv().unwrap(), Err(CaptureRefused::Superseded));
    world.tick(3_000);
    assert!(second.try_recv().is_err());
    world.tick(3_005);
    let late = CaptureRefused::Late { last_index: Index(0), at_least: Index(8) };
    assert_eq!(second.try_recv().unwrap(), Err(late));
}

#[test]
fn start_from_snapshot_equals_start_from_log() {
    let mut world = World::with_table(Some(table_at(3)));
    assert_eq!(world.accept(1), 2, "the machine lacks entries of the session table");
    world.apply(&log()[1..]);
    assert_eq!(world.applied_indexes(), [2, 4], "3 repeats 2, and 5 is refused");
    assert_eq!(world.outcome(command(6, 1, 1)), Ok(done(2, "r2")));
    world.answer_all();
    assert_eq!(world.applied_indexes(), [2, 4]);
}

#[test]
fn machine_behind_log_base_is_restored() {
    let mut world = World::with_table(Some(table_at(3)));
    world.attach(0);
    let mut read = read_at(&mut world, 4);
    world.run(|stage| stage.restore(meta(2)));
    assert_eq!(world.restores, [2]);
    assert!(world.stage.status().machine.contains("restoring"));
    world.feed(&log()[3..4]);
    assert_eq!(world.applied_indexes(), [] as [u64; 0], "the machine is restoring");
    world.machine(MachineEvent::Restored { applied: id(2) });
    assert_eq!(world.start_feed(), 3);
    world.feed(&log()[2..4]);
    assert!(world.queries.is_empty() && read.try_recv().is_err());
    world.answer_all();
    assert_eq!(world.applied_indexes(), [4]);
    assert_eq!(world.queries.len(), 1);
}

#[test]
fn failed_restore_is_repeated_at_next_attachment() {
    let mut world = World::with_table(Some(table_at(3)));
    world.attach(0);
    world.run(|stage| stage.restore(meta(2)));
    world.detach();
    world.machine(MachineEvent::Restored { applied: id(2) });
    assert_eq!(&*world.stage.status().machine, "killed", "a late answer is ignored");
    assert_eq!(world.stage.attaching(), None);
    world.attach(0);
    restore(&mut world, 2);
    assert_eq!(world.start_feed(), 3);
}

#[test]
fn install_brings_session_table_and_results() {
    let mut world = World::attached();
    world.apply(&log()[..1]);
    install(&mut world, 4, table_at(5));
    assert_eq!(world.stage.attaching(), Some(id(1)));
    assert!(world.stage.status().machine.contains("behind the log"));
    restore(&mut world, 4);
    world.start_feed();
    world.apply(&log()[4..]);
    assert_eq!(world.applied_indexes(), [] as [u64; 0]);
    assert_eq!(world.outcome(command(6, 1, 2)), Ok(done(4, "r4")));
    world.answer_all();
    let mut fresh = world.commit_one(command(7, 1, 3));
    world.answer_all();
    assert_eq!(fresh.try_recv().unwrap(), Ok(done(7, "r7")));
}

#[test]
fn install_keeps_results_of_batches_in_flight() {
    let mut world = World::attached();
    let (second, mut answer) = with_caller(command(2, 1, 1));
    world.commit(vec![(open(1), None), second]);
    install(&mut world, 4, table_at(5));
    assert_eq!(world.stage.attaching(), None, "a batch is in flight");
    world.feed(&log()[4..]);
    assert_eq!(world.unanswered.len(), 1, "the machine gets no new batch");
    world.answer_all();
    assert_eq!(answer.try_recv().unwrap(), Ok(done(2, "r2")));
    assert_eq!(world.stage.attaching(), Some(id(2)));
    restore(&mut world, 4);
    world.start_feed();
    world.apply(&[log()[4].clone(), command(6, 0, 0)]);
    assert_eq!(world.applied_indexes(), [2, 6]);
}

#[test]
fn install_answers_callers_of_covered_entries() {
    // Committed entries wait, because the state machine is not attached.
    let mut world = World::new();
    let (own, mut own_answer) = with_caller(command(2, 1, 1));
    let (repeated, mut repeated_answer) = with_caller(command(3, 1, 1));
    let (free, mut free_answer) = with_caller(command(4, 0, 0));
    world.commit(vec![(open(1), None), own, repeated, free]);
    // These commands are uncommitted when the snapshot arrives. The first is in its session table.
    // The second is not. The third has no session.
    let (listed, mut listed_answer) = with_caller(command(9, 1, 2));
    let (unlisted, mut unlisted_answer) = with_caller(command(9, 1, 77));
    let (nameless, mut nameless_answer) = with_caller(command(9, 0, 0));
    let (other, mut other_answer) = with_caller(entry_of(9, Kind::Apply, (1, 2), "other"));
    let callers = [listed, unlisted, nameless, other].map(|(_, waiting)| waiting.unwrap()).into();
    world.stage.install(Index(5), table_at(5), callers);
    assert_eq!(listed_answer.try_recv().unwrap(), Ok(done(4, "r4")));
    assert_eq!(other_answer.try_recv().unwrap(), Err(SubmitError::sequence_reused(2).into()));
    for answer in [&mut unlisted_answer, &mut nameless_answer] {
        assert_matches!(answer.try_recv().unwrap(), Err(Final(SubmitError::Unknown { .. })));
    }
    assert!(own_answer.try_recv().is_err(), "committed, but the machine is not attached");
    world.attach(0);
    restore(&mut world, 5);
    world.start_feed();
    for answer in [&mut own_answer, &mut repeated_answer] {
        assert_eq!(answer.try_recv().unwrap(), Ok(done(2, "r2")));
    }
    let forgotten = Ok((Index(4), Outcome::AlreadyApplied));
    assert_eq!(free_answer.try_recv().unwrap(), forgotten, "without a session, no result is kept");
}

#[test]
fn session_table_answers_callers_of_missing_entries() {
    let mut source = elsewhere(5);
    let extra = [
        open(6),
        of_kind(7, Kind::CloseSession, 6),
        of_kind(8, Kind::RenewSession, 1),
        of_kind(9, Kind::RenewSession, 6),
        command(10, 0, 0),
        command(11, 1, 2),
        command(12, 6, 1),
        command(13, 1, 3),
    ];
    source.apply(&extra);
    let session_table = captured(&mut source, 13);
    let mut world = World::new();
    install(&mut world, 5, session_table);
    let (batch, mut answers): (Vec<_>, Vec<_>) = extra.into_iter().map(with_caller).unzip();
    world.attach(0);
    restore(&mut world, 5);
    world.start_feed();
    world.commit(batch);
    world.answer_all();
    let answers: Vec<_> = answers.iter_mut().map(|answer| answer.try_recv().unwrap()).collect();
    let nothing = |index| Ok(done(index, ""));
    assert_eq!(answers[..3], [nothing(6), nothing(7), nothing(8)]);
    assert_eq!(answers[3], Err(SubmitError::SessionExpired { session: 6 }.into()));
    assert_eq!(answers[4], Ok(done(10, "r10")), "applied after the restore");
    assert_eq!(answers[5], Ok(done(4, "r4")), "the result of the first copy");
    assert!(matches!(answers[6], Err(Final(SubmitError::Unknown { .. }))), "{:?}", answers[6]);
    assert_eq!(answers[7], Ok(done(13, "r13")));
    assert_eq!(world.applied_indexes(), [10, 13]);
}

fn of_kind(index: u64, kind: Kind, session: u64) -> Entry {
    entry_of(index, kind, (session, 0), "")
}

#[test]
fn sessions_are_opened_renewed_and_closed_without_a_machine() {
    let mut world = World::new();
    assert_eq!(world.outcome(open(1)), Ok(done(1, "")));
    assert_eq!(world.outcome(of_kind(2, Kind::RenewSession, 1)), Ok(done(2, "")));
    assert_eq!(world.outcome(of_kind(3, Kind::CloseSession, 1)), Ok(done(3, "")));
    let late = world.outcome(command(4, 1, 1));
    assert_eq!(late, Err(SubmitError::SessionExpired { session: 1 }.into()));
    let late = world.outcome(of_kind(5, Kind::RenewSession, 1));
    assert_eq!(late, Err(SubmitError::SessionExpired { session: 1 }.into()));
    world.accept(0);
    let closed = of_kind(3, Kind::CloseSession, 1);
    world.apply(&[open(1), of_kind(2, Kind::RenewSession, 1), closed, command(4, 1, 1)]);
    assert_eq!(world.applied_indexes(), [] as [u64; 0]);
    assert_eq!(world.stage.status().applied, Index(4));
}

#[test]
fn table_omits_skipped_commands_of_compacted_entries() {
    let with = |base: u64| {
        let mut world = elsewhere(5);
        world.run(|stage| stage.compacted(Index(base)));
        let session_table = captured(&mut world, 5);
        session_table.encode().len()
    };
    assert_eq!([with(0), with(2), with(3), with(5)].map(|bytes| with(0) - bytes), [0, 0, 8, 16]);
}

#[test]
fn machine_behind_compacted_log_is_restored() {
    let mut world = elsewhere(5);
    world.detach();
    world.accept(1);
    world.feed(&log()[1..3]);
    world.run(|stage| stage.compacted(Index(3)));
    world.feed(&log()[3..4]);
    assert!(world.stage.status().is_attached(), "the machine got all compacted entries");
    world.run(|stage| stage.compacted(Index(5)));
    assert!(!world.stage.status().is_attached(), "the machine lacks the compacted entry 5");
    world.answer_all();
    assert_eq!(world.stage.attaching(), Some(id(4)));
    restore(&mut world, 5);
    assert_eq!(world.start_feed(), 6);
}

#[test]
fn feed_continues_at_base_of_compacted_log() {
    let mut stage = entries::leader(4 * 1024);
    entries::fill_log(&mut stage);
    assert_eq!(entries::attach(&mut stage, LogId::default()).fetch[0].0, FetchFor::Feed);
    let compact_to = Index(15);
    let meta = stage.raft().describe(compact_to).expect("the entry is committed");
    let taken = EntriesEvent::SnapshotTaken { meta: meta.clone(), oldest: compact_to };
    let events = vec![taken, EntriesEvent::CompactionIndex(compact_to), EntriesEvent::FeedGone];
    let actions = entries::settle(&mut stage, events);
    assert_eq!(actions.compact, [(0, meta)]);
    assert_eq!(tell(&mut stage, None).0.fetch[0].1.from, Index(16));
}

#[test]
fn older_table_is_ignored() {
    let mut world = elsewhere(5);
    install(&mut world, 2, table_at(2));
    assert!(world.stage.status().is_attached(), "the machine has all entries of the snapshot");
    let refused = world.outcome(command(6, 9, 1));
    assert_eq!(refused, Err(SubmitError::SessionExpired { session: 9 }.into()));
    assert_eq!(world.outcome(command(7, 1, 2)), Ok(done(4, "r4")));
}

/// A follower of node 2 with an empty log.
fn follower() -> DigestEntries {
    let mut stage = entries::stage(1024 * 1024);
    append(&mut stage, LogId::default(), Vec::new());
    stage
}

/// The arrival of a snapshot up to `index`, with the session table of the whole log.
fn received(index: u64) -> EntriesEvent {
    EntriesEvent::SnapshotReceived { meta: meta(index), session_table: Box::new(table_at(5)) }
}

/// Appends entries that the leader has already committed.
fn append(follower: &mut DigestEntries, prev: LogId, entries: Vec<Entry>) {
    let commit_index = entries.last().map_or(prev.index, |entry| entry.id.index);
    let question = entries::append((NodeId(2), Term(1)), prev, entries, commit_index);
    let answer = entries::ask(follower, |reply| EntriesEvent::PeerRequest { question, reply });
    let Message::AppendResponse(response) = answer.body else { panic!("{answer:?}") };
    assert_matches!(response.outcome, AppendOutcome::Accepted { .. });
}

#[test]
fn feed_continues_after_snapshot_from_leader() {
    let mut follower = follower();
    let actions = entries::settle(&mut follower, vec![received(4)]);
    assert_eq!((actions.installed, follower.commits().wanted().0), (1, Index(5)));
    let bases: Vec<_> = actions.compact.iter().map(|(_, base)| base.last).collect();
    assert_eq!(bases, [id(4)]);
    let again = entries::settle(&mut follower, vec![received(3)]);
    assert_eq!(again.installed, 0, "an older snapshot is ignored");
    append(&mut follower, id(4), vec![command(5, 9, 1), command(6, 0, 0)]);
    assert_eq!(entries::taken(&mut follower), [5, 6]);
}

/// Regression: a snapshot and the entries after it arrived in one step. The log got the entries
/// before it was compacted to the snapshot.
#[test]
fn entries_after_snapshot_are_written_after_it() {
    let mut follower = follower();
    let leader = (NodeId(2), Term(1));
    let question = entries::append(leader, id(4), vec![command(5, 9, 1)], Index(4));
    let (reply, _answer) = oneshot::channel();
    let mut events = vec![received(4), EntriesEvent::PeerRequest { question, reply }];
    let actions = follower.handle(&mut events, 0);
    let [(place, base)] = &actions.compact[..] else { panic!("{:?}", actions.compact) };
    assert_eq!(base.last, id(4));
    let (before, after) = actions.persist.split_at(*place);
    assert!(before.iter().all(|persist| persist.append.is_empty()), "{before:?}");
    assert!(after.iter().any(|persist| persist.append.iter().any(|entry| entry.id == id(5))));
}

#[test]
fn only_machine_below_log_base_gets_snapshot() {
    let mut follower = follower();
    entries::settle(&mut follower, vec![received(4)]);
    for applied in [0, 3] {
        let (_, tasks) = tell(&mut follower, Some(attached(1, id(applied), "kv")));
        assert_eq!(tasks, [MachineTask::Restore(meta(4), None)]);
    }
    entries::attach(&mut follower, id(4));
    assert!(follower.commits().status().is_attached());
    append(&mut follower, id(4), vec![command(5, 9, 1)]);
    assert_eq!(entries::taken(&mut follower), [5]);
}

#[test]
fn callers_of_entries_replaced_by_snapshot_are_released() {
    let mut stage = entries::leader(1024 * 1024);
    let (event, mut answer) = entries::submission(Bytes::from_static(b"x"));
    // The disk hangs, another node becomes leader, and this node receives a snapshot.
    stage.handle(&mut vec![event], 1_000);
    let place = stage.raft().last();
    let term = Term(place.term.0 + 1);
    let heartbeat = entries::append((NodeId(2), term), place, Vec::new(), Index(0));
    stage.handle(&mut vec![EntriesEvent::PeerMessage(heartbeat)], 1_000);
    let last = LogId::new(term, Index(place.index.0 + 5));
    let meta = SnapshotMeta { last, ..meta(0) };
    let session_table = covering(last.index.0);
    let received = EntriesEvent::SnapshotReceived { meta, session_table: Box::new(session_table) };
    assert_eq!(stage.handle(&mut vec![received], 1_000).installed, 1);
    assert!(matches!(answer.try_recv().unwrap(), Err(Final(SubmitError::Unknown { .. }))));
}

/// A session table that ends at `index`. All its entries are no-ops.
fn covering(index: u64) -> SessionTable {
    let mut world = World::new();
    world.commit((1..=index).map(|index| (entry(index, Payload::Noop), None)).collect());
    captured(&mut world, index)
}

#[test]
fn timestamps_never_fall_below_snapshot_time() {
    let mut world = World::new();
    let (kind, body) = (Kind::Apply, Bytes::new());
    let late = Command { kind, time_ms: 9_000, session: 0, sequence: 0, acked_below: 0, body };
    world.feed(&[entry(1, Payload::Command(late.encode()))]);
    let session_table = captured(&mut world, 1);
    assert_eq!(session_table.time_ms(), 9_000);
    let mut stage = entries::leader(1024 * 1024).after_time(session_table.time_ms());
    assert_eq!(entries::stamp(&mut stage, 5_000), 9_000);
}

#[test]
fn wrong_results_are_refused_during_install() {
    let mut world = World::attached();
    world.feed(&log()[..2]);
    install(&mut world, 4, table_at(5));
    let results = vec![CommandResult::Skipped; 3];
    world.machine(batch_applied(results));
    assert!(world.stage.status().machine.contains("3 results for a batch of 2"));
    world.attach(0);
    restore(&mut world, 4);
    assert_eq!(world.start_feed(), 5);
}
