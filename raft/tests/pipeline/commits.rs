//! `digest_commits` applies each committed command once and answers it correctly, even if the state
//! machine fails.

use std::sync::Arc;

use bytes::Bytes;
use protocol::client::{Answer, Outcome, QueryError, SubmitError};
use protocol::level::FIRST_OF_STORE;
use protocol::machine::CommandResult;
use protocol::machine::entries::EntryKind;
use protocol::machine::versions::Version;
use raft::command::{Command, Kind};
use raft::consensus::{Entry, Index, LogId, MachineState, Payload, ReadId, Term};
use raft::observe::counters::Ticket;
use raft::pipeline::backlog::Backlog;
use raft::pipeline::digest_commits::{
    CommitsEvent, DetachCause, DigestCommits, MachineCall, MachineEvent, MachineTask, Read,
};
use raft::pipeline::pending::Waiting;
use raft::pipeline::{QueryOutcome, StageError::Final, SubmitOutcome};
use raft::session::{CommandId, SessionTable, checksum};
use tokio::sync::oneshot;

use super::fixture::{attached, attached_with, batch_applied, detached};

/// A committed entry, and its caller.
pub(crate) type Committed = (Entry, Option<Waiting>);

/// The second stage with a state machine that counts applied commands.
pub(crate) struct World {
    pub(crate) stage: DigestCommits,
    pub(crate) attachment: u64,
    /// Index and command of every entry sent to the state machine, in order.
    pub(crate) applied: Vec<(u64, Bytes)>,
    /// Batches that the state machine has not answered yet.
    pub(crate) unanswered: Vec<Vec<CommandResult>>,
    /// Ids of the calls with queries.
    pub(crate) queries: Vec<u64>,
    /// The versions that the link was told to wait for.
    pub(crate) switches: Vec<Version>,
    /// Last indexes of the snapshots that the state machine was told to load.
    pub(crate) restores: Vec<u64>,
    /// Each change of the state machine's health.
    pub(crate) states: Vec<MachineState>,
    reads: u64,
    refused: Vec<String>,
    pub(crate) discarded: Vec<String>,
}

impl World {
    pub(crate) fn new() -> Self {
        Self::with_table(None)
    }

    /// Starts the stage, with a snapshot if there is one.
    pub(crate) fn with_table(session_table: Option<SessionTable>) -> Self {
        Self {
            stage: DigestCommits::new(Index(1), session_table),
            attachment: 0,
            applied: Vec::new(),
            unanswered: Vec::new(),
            queries: Vec::new(),
            switches: Vec::new(),
            restores: Vec::new(),
            states: Vec::new(),
            reads: 0,
            refused: Vec::new(),
            discarded: Vec::new(),
        }
    }

    /// Starts the stage with a state machine that has applied nothing.
    pub(crate) fn attached() -> Self {
        let mut world = Self::new();
        world.accept(0);
        world
    }

    /// Calls the stage as the first stage would, and passes its calls to the state machine.
    pub(crate) fn run(&mut self, call: impl FnOnce(&mut DigestCommits)) {
        call(&mut self.stage);
        self.states.extend(self.stage.flush());
        while let Some(MachineCall { attachment, task }) = self.stage.next_link_call() {
            assert_eq!(attachment, self.attachment);
            match task {
                MachineTask::Apply { first, entries } => {
                    let mut results = Vec::new();
                    for (index, entry) in (first.0..).zip(entries.decode().expect("well-formed")) {
                        assert_ne!(
                            entry.header.session, 1,
                            "the state machine gets no session id that clients can use"
                        );
                        if entry.header.kind == EntryKind::Command {
                            self.applied.push((index, entry.command.clone()));
                            results.push(CommandResult::Done(format!("r{index}").into()));
                        } else {
                            results.push(CommandResult::Skipped);
                        }
                    }
                    self.unanswered.push(results);
                }
                MachineTask::Read { call, .. } => self.queries.push(call),
                MachineTask::Restore(meta, _) => self.restores.push(meta.last.index.0),
                MachineTask::Switch(version) => self.switches.push(version),
                MachineTask::Refuse(reason) => self.refused.push(reason),
                MachineTask::Discard(reason) => self.discarded.push(reason),
                MachineTask::Checksum(_)
                | MachineTask::Review(_)
                | MachineTask::Run(_)
                | MachineTask::Repeat(_)
                | MachineTask::GoBack(_)
                | MachineTask::KeepTables => panic!("unexpected: {task:?}"),
            }
        }
    }

    pub(crate) fn handle(&mut self, event: CommitsEvent<'_>) {
        self.run(|stage| stage.handle(event));
    }

    pub(crate) fn tick(&mut self, now: u64) {
        self.run(|stage| stage.tick(now));
    }

    pub(crate) fn machine(&mut self, event: MachineEvent) {
        self.run(|stage| stage.on_link_events([event]));
    }

    /// Connects a store of the first level, which is given any command.
    pub(crate) fn attach(&mut self, applied: u64) {
        self.attachment += 1;
        self.unanswered.clear();
        self.machine(attached_with(self.attachment, id(applied), "kv", |can| {
            can.level = Some(FIRST_OF_STORE);
        }));
    }

    /// Accepts the state machine. Returns the index from which it must be fed.
    pub(crate) fn start_feed(&mut self) -> u64 {
        let applied = self.stage.attaching().expect("the state machine waits");
        self.run(|stage| stage.begin_feeding(applied));
        self.stage.wanted().0.0
    }

    /// Connects and accepts a state machine. Returns the index from which it must be fed.
    pub(crate) fn accept(&mut self, applied: u64) -> u64 {
        self.attach(applied);
        self.start_feed()
    }

    pub(crate) fn detach(&mut self) {
        self.machine(detached("killed", DetachCause::Other));
    }

    pub(crate) fn answer_all(&mut self) {
        while !self.unanswered.is_empty() {
            let results = self.unanswered.remove(0);
            self.machine(batch_applied(results));
        }
    }

    pub(crate) fn commit(&mut self, batch: Vec<Committed>) {
        self.run(|stage| {
            for (entry, waiting) in batch {
                stage.take(&entry, waiting);
            }
        });
    }

    /// Commits entries without callers.
    pub(crate) fn feed(&mut self, entries: &[Entry]) {
        self.commit(entries.iter().map(|entry| (entry.clone(), None)).collect());
    }

    /// Commits entries, and lets the state machine answer.
    pub(crate) fn apply(&mut self, entries: &[Entry]) {
        self.feed(entries);
        self.answer_all();
    }

    /// Commits an entry whose caller is answered at once.
    pub(crate) fn outcome(&mut self, entry: Entry) -> SubmitOutcome {
        self.commit_one(entry).try_recv().unwrap()
    }

    pub(crate) fn commit_one(&mut self, entry: Entry) -> oneshot::Receiver<SubmitOutcome> {
        let (committed, answer) = with_caller(entry);
        self.commit(vec![committed]);
        answer
    }

    pub(crate) fn applied_indexes(&self) -> Vec<u64> {
        self.applied.iter().map(|(index, _)| *index).collect()
    }
}

pub(crate) fn id(index: u64) -> LogId {
    LogId::new(Term(1), Index(index))
}

pub(crate) fn entry(index: u64, payload: Payload) -> Entry {
    Entry { id: id(index), payload }
}

pub(crate) fn entry_of(
    index: u64,
    kind: Kind,
    (session, sequence): (u64, u64),
    body: impl Into<Bytes>,
) -> Entry {
    let body = body.into();
    let command = Command { kind, time_ms: 0, session, sequence, acked_below: 0, body };
    entry(index, Payload::Command(command.encode()))
}

pub(crate) fn command(index: u64, session: u64, sequence: u64) -> Entry {
    entry_of(index, Kind::Apply, (session, sequence), format!("c{sequence}"))
}

pub(crate) fn open(index: u64) -> Entry {
    entry_of(index, Kind::OpenSession, (0, 0), "")
}

pub(crate) fn with_caller(entry: Entry) -> (Committed, oneshot::Receiver<SubmitOutcome>) {
    let (reply, answer) = oneshot::channel();
    let (command_id, checksum) = identify(&entry);
    let waiting = Waiting { reply, expires: 100, ticket: Ticket::default(), command_id, checksum };
    ((entry, Some(waiting)), answer)
}

fn identify(entry: &Entry) -> (Option<CommandId>, u32) {
    let Payload::Command(payload) = &entry.payload else { return (None, 1) };
    let command = Command::decode(payload).expect("a valid command");
    (CommandId::new(command.session, command.sequence), checksum(&command.body))
}

pub(crate) fn read_at(world: &mut World, read_index: u64) -> oneshot::Receiver<QueryOutcome> {
    read_for(world, read_index, Backlog::default())
}

fn read_for(
    world: &mut World,
    read_index: u64,
    backlog: Backlog,
) -> oneshot::Receiver<QueryOutcome> {
    let (reply, answer) = oneshot::channel();
    world.reads += 1;
    let id = ReadId(world.reads);
    world.stage.handle(CommitsEvent::Read(id, Read::new("GET".into(), 100, backlog, reply), None));
    world.handle(CommitsEvent::ReadConfirmed(id, Index(read_index)));
    answer
}

pub(crate) fn done(index: u64, result: &str) -> (Index, Outcome) {
    (Index(index), Outcome::Done(Bytes::from(result.to_owned())))
}

/// Regression: a client sent 2,000 reads of 1 MB and did not read the answers.
#[test]
fn reads_stop_when_client_ignores_answers() {
    let mut world = World::attached();
    let backlog = Backlog::new(Arc::default());
    let _unread: Vec<_> =
        std::iter::from_fn(|| backlog.hold(vec![7; 1024 * 1024].into())).collect();
    let mut refused = read_for(&mut world, 0, backlog);
    assert_eq!(refused.try_recv().unwrap(), Err(QueryError::Busy.into()));
    assert!(world.queries.is_empty());
    let _other = read_at(&mut world, 0);
    assert_eq!(world.queries.len(), 1);
}

#[test]
fn machine_gets_a_limited_number_of_queries() {
    // Unlike the store, it takes one query in each call.
    let mut world = World::new();
    world.machine(attached(0, id(0), "counter"));
    world.start_feed();
    let _callers: Vec<_> = (0..200).map(|_| read_at(&mut world, 0)).collect();
    let sent = world.queries.clone();
    assert_eq!(sent.len(), 16);
    let result = CommandResult::Done(Bytes::new());
    world.machine(MachineEvent::Answered { call: sent[0], results: vec![result] });
    assert_eq!(world.queries.len(), 17, "the next query is sent");
}

#[test]
fn unread_answers_count_in_backlog() {
    let mut world = World::attached();
    let backlog = Backlog::new(Arc::default());
    let mut answers: Vec<_> = (0..65).map(|_| read_for(&mut world, 0, backlog.clone())).collect();
    while !world.queries.is_empty() {
        let call = world.queries.remove(0);
        let result = CommandResult::Done(vec![7; 1024 * 1024].into());
        world.machine(MachineEvent::Answered { call, results: vec![result] });
    }
    assert!(backlog.is_full());
    assert_eq!(answers.pop().unwrap().try_recv().unwrap(), Err(QueryError::Busy.into()));
    drop(answers);
    assert!(!backlog.is_full());
}

#[test]
fn commands_are_applied_in_order_and_answered_with_their_results() {
    let mut world = World::attached();
    let (first, mut first_answer) = with_caller(command(2, 0, 1));
    let (second, mut second_answer) = with_caller(command(3, 0, 2));
    world.commit(vec![(entry(1, Payload::Noop), None), first, second]);
    assert!(first_answer.try_recv().is_err(), "the machine has not applied it");
    world.answer_all();
    assert_eq!(first_answer.try_recv().unwrap(), Ok(done(2, "r2")));
    assert_eq!(second_answer.try_recv().unwrap(), Ok(done(3, "r3")));
    assert_eq!(world.applied, [(2, "c1".into()), (3, "c2".into())]);
    assert_eq!(world.stage.status().applied, Index(3));
}

#[test]
fn retry_returns_first_result_without_applying() {
    let mut world = World::attached();
    let _opened = world.commit_one(open(1));
    let mut first = world.commit_one(command(2, 1, 7));
    let mut again_in_flight = world.commit_one(command(3, 1, 7));
    world.answer_all();
    let mut again_later = world.commit_one(command(4, 1, 7));
    world.answer_all();
    for answer in [&mut first, &mut again_in_flight, &mut again_later] {
        assert_eq!(answer.try_recv().unwrap(), Ok(done(2, "r2")));
    }
    assert_eq!(world.applied_indexes(), [2]);
}

#[test]
fn session_survives_time_without_commands() {
    let mut world = World::attached();
    let _opened = world.commit_one(open(1));
    for now in 1..=1_000 {
        world.tick(now);
    }
    let mut answer = world.commit_one(command(2, 1, 1));
    world.answer_all();
    assert_eq!(answer.try_recv().unwrap(), Ok(done(2, "r2")), "sessions expire only by log time");
}

#[test]
fn restarted_machine_is_fed_from_applied_index() {
    let mut world = World::attached();
    let log = [open(1), command(2, 1, 1), command(3, 1, 1), command(4, 1, 2), command(5, 0, 0)];
    world.apply(&log);
    assert_eq!(world.applied_indexes(), [2, 4, 5]);
    world.detach();
    world.applied.clear();
    assert_eq!(world.accept(1), 2, "the machine lost its entries after 1");
    world.apply(&log[1..]);
    assert_eq!(world.applied_indexes(), [2, 4, 5], "3 is still a duplicate");
}

#[test]
fn callers_wait_for_state_machine_to_return() {
    let mut world = World::attached();
    let mut sent = world.commit_one(command(1, 0, 0));
    world.detach();
    let mut unsent = world.commit_one(command(2, 0, 0));
    assert_eq!(world.accept(0), 1);
    world.feed(&[command(1, 0, 0), command(2, 0, 0)]);
    assert!(sent.try_recv().is_err() && unsent.try_recv().is_err());
    world.answer_all();
    assert_eq!(sent.try_recv().unwrap(), Ok(done(1, "r1")));
    assert_eq!(unsent.try_recv().unwrap(), Ok(done(2, "r2")));
}

#[test]
fn applied_command_without_result_is_reported_applied() {
    let mut world = World::attached();
    let mut answer = world.commit_one(command(1, 0, 0));
    world.detach();
    world.attach(1);
    assert!(answer.try_recv().is_err(), "the first stage has not accepted the machine yet");
    world.start_feed();
    assert_eq!(answer.try_recv().unwrap(), Ok((Index(1), Outcome::AlreadyApplied)));
}

#[test]
fn machine_ahead_after_restart_gets_no_old_entries() {
    let mut world = World::new();
    assert_eq!(world.accept(2), 1, "the session table lacks entries 1 and 2");
    world.feed(&[open(1), command(2, 1, 1), command(3, 1, 2)]);
    world.answer_all();
    assert_eq!(world.applied_indexes(), [3]);
    let again = world.outcome(command(4, 1, 1));
    assert_eq!(
        again,
        Ok((Index(2), Outcome::AlreadyApplied)),
        "in the session table, but without a result"
    );
}

#[test]
fn machine_gets_no_entries_before_it_is_accepted() {
    let mut world = World::new();
    world.attach(5);
    world.attach(0);
    world.feed(&[command(1, 0, 0)]);
    assert_eq!(world.applied_indexes(), [] as [u64; 0]);
    world.start_feed();
    world.feed(&[command(1, 0, 0)]);
    assert_eq!(world.applied_indexes(), [1]);
}

#[test]
fn refused_machine_is_detached_with_reason() {
    let mut world = World::new();
    world.attach(9);
    world.run(|stage| stage.refuse("of another log"));
    assert_eq!(world.refused, ["of another log"]);
    assert_eq!(&*world.stage.status().machine, "of another log");
}

/// Found by an operator who forgot the program of one node. That node ran the key-value store,
/// became the leader, and reported commands as refused that the others had applied.
#[test]
fn machine_of_another_type_is_refused() {
    let mut world = World::attached();
    let record = |index, machine| entry_of(index, Kind::Machine, (0, 0), machine);
    world.feed(&[record(1, "kv"), record(2, "program")]);
    assert!(world.refused.is_empty(), "the first record counts");

    let mut world = World::attached();
    world.feed(&[record(1, "program")]);
    world.attach(0);
    assert_eq!(world.refused.len(), 2);
    assert_contains!(world.stage.status().machine, "but this node runs the key-value store");
}

#[test]
fn wrong_number_of_results_detaches_machine() {
    let mut world = World::attached();
    let mut answer = world.commit_one(command(1, 0, 0));
    world.machine(batch_applied(Vec::new()));
    assert_eq!(world.refused.len(), 1);
    assert!(answer.try_recv().is_err(), "the outcome is not known");
}

#[test]
fn reads_wait_for_index_across_machine_restart() {
    let mut world = World::attached();
    world.feed(&[command(1, 0, 0)]);
    let mut answer = read_at(&mut world, 1);
    assert!(world.queries.is_empty());
    world.answer_all();
    assert_eq!(world.queries.len(), 1);
    world.detach();
    world.accept(1);
    assert_eq!(world.queries.len(), 2, "the query is repeated");
    let call = world.queries[1];
    let result = CommandResult::Done(Bytes::from_static(b"v"));
    world.machine(MachineEvent::Answered { call, results: vec![result] });
    let outcome = Outcome::Done(Bytes::from_static(b"v"));
    assert_eq!(answer.try_recv().unwrap(), Ok(Answer { read_index: 1, outcome }));
}

#[test]
fn commands_and_reads_time_out() {
    let mut world = World::new();
    let mut command_answer = world.commit_one(command(1, 0, 0));
    let mut read_answer = read_at(&mut world, 1);
    world.tick(95);
    assert!(command_answer.try_recv().is_err() && read_answer.try_recv().is_err());
    world.tick(100);
    let reason = "not connected yet".to_owned();
    let expected = SubmitError::CommittedNotApplied { index: 1, reason, is_stuck: false };
    assert_eq!(command_answer.try_recv().unwrap(), Err(expected.into()));
    assert!(matches!(read_answer.try_recv().unwrap(), Err(Final(QueryError::Unavailable { .. }))));
}

#[test]
fn window_reopens_after_entries_reach_machine() {
    let mut world = World::attached();
    // Each entry is a batch, and at most four batches are in flight.
    for index in 1..=8 {
        let large = entry_of(index, Kind::Apply, (0, 0), vec![0; 1024 * 1024]);
        world.feed(&[large]);
    }
    assert_eq!(world.stage.wanted(), (Index(9), 0));
    world.answer_all();
    assert_eq!(world.stage.wanted(), (Index(9), 4 << 20));
    assert_eq!(world.applied_indexes(), [1, 2, 3, 4, 5, 6, 7, 8]);
}
