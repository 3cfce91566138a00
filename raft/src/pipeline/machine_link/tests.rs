use std::io::Cursor;
use std::sync::Mutex;

use bytes::Bytes;
use protocol::machine::CommandResult;
use protocol::machine::entries::{EntryBatch, EntryBatchBuilder, EntryHeader, EntryKind};
use protocol::machine::failure::RESTARTS;
use protocol::machine::snapshot::SnapshotReader;
use protocol::machine::versions::{Offer, Report, Version};
use protocol::wire::Listener;
use state_machine::Program;
use state_machine::kv::{Kv, MemoryEngine};
use state_machine::machine;
use state_machine::machine::attachment::MemoryAttachment;
use state_machine::machine::hosted::Hosted;
use state_machine::programs::subprocess::CommandLine;
use state_machine::register::Register;
use state_machine::server::host::Host;
use state_machine::server::rpc;
use state_machine::server::worker::{self, MachineHandle, SyncPolicy};
use tokio::task::{JoinHandle, JoinSet};

use super::versions::{OwnFiles, VersionLink};
use super::*;
use crate::consensus::{LogId, Membership, SnapshotMeta, Term};
use crate::pipeline::digest_commits::CommitsStatus;
use crate::recorded::sentence;

/// Timeout of each step.
const TIMEOUT: Duration = Duration::from_mins(1);
/// Small, so that a snapshot has several pieces.
const PIECE_BYTES: usize = 16;
const VALUE: &[u8] = b"a value that does not fit into one piece of a snapshot";

/// Faults while a snapshot is read.
#[derive(Clone, Debug)]
enum Disk {
    Whole,
    /// The last piece is damaged.
    DamagedAtItsEnd,
    Gone,
    /// The second piece waits until the sender is dropped.
    Slow(Arc<Mutex<std::sync::mpsc::Receiver<()>>>),
}

/// Snapshots in memory, all of the same value and up to `applied`.
#[derive(Debug)]
struct Memory {
    applied: LogId,
    disk: Disk,
    opened: mpsc::Sender<LogId>,
}

impl SnapshotSource for Memory {
    fn open(&self, meta: &SnapshotMeta) -> Result<SnapshotPieces, SourceError> {
        self.opened.try_send(meta.last).unwrap();
        if matches!(self.disk, Disk::Gone) {
            return Err(SourceError::Unavailable("no such file".to_owned()));
        }
        let applied = machine::LogId { term: self.applied.term.0, index: self.applied.index.0 };
        let mut reader = SnapshotReader::new("register", applied, Box::new(Cursor::new(VALUE)));
        let mut rest = Vec::<Bytes>::new();
        while !reader.is_at_end() {
            rest.push(reader.next_piece(PIECE_BYTES).unwrap().into());
        }
        rest.reverse();
        let (disk, mut read) = (self.disk.clone(), 0);
        Ok(Box::new(std::iter::from_fn(move || {
            read += 1;
            match &disk {
                Disk::Slow(sender) if read == 2 => drop(sender.lock().unwrap().recv()),
                Disk::DamagedAtItsEnd if rest.is_empty() => {
                    let what = "7.snapshot, byte 9: checksum".to_owned();
                    return Some(Err(SourceError::Damaged(what)));
                }
                Disk::Whole | Disk::DamagedAtItsEnd | Disk::Gone | Disk::Slow(_) => {}
            }
            rest.pop().map(Ok)
        })))
    }
}

/// A link to a state machine that is empty at each start.
struct World {
    listener: Arc<Listener>,
    told: mpsc::Receiver<MachineEvent>,
    calls: mpsc::Sender<MachineCall>,
    opened: mpsc::Receiver<LogId>,
    /// The state machine of the last connection.
    machine: Option<MachineHandle<Register>>,
    _dir: tempfile::TempDir,
}

impl World {
    /// Creates snapshots up to `applied`.
    async fn new(applied: LogId, disk: Disk) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let socket = dir.path().join("machine.sock");
        let listener = Arc::new(Listener::unix(&socket).await.unwrap());
        let (events, told) = mpsc::channel(8);
        let (calls, queue) = mpsc::channel(8);
        let (opening, opened) = mpsc::channel(8);
        let identity = RaftIdentity { cluster: 1, node: NodeId(2), boot: 3 };
        let endpoint = Endpoint::Unix(socket);
        let source = Arc::new(Memory { applied, disk, opened: opening });
        tokio::spawn(serve(endpoint, identity, source, watch::Sender::default(), events, queue));
        Self { listener, told, calls, opened, machine: None, _dir: dir }
    }

    /// Serves one attachment to an empty register, and waits until it is attached.
    async fn serve_once(&mut self, expected: u64) -> JoinHandle<()> {
        let machine = spawn_machine(Register::new());
        self.machine = Some(machine.clone());
        self.attach(machine, expected).await.0
    }

    /// Serves both connections of one attachment. They end with the returned task.
    async fn attach<M: Hosted>(
        &mut self,
        machine: MachineHandle<M>,
        expected: u64,
    ) -> (JoinHandle<()>, Info) {
        let listener = Arc::clone(&self.listener);
        let serving = tokio::spawn(async move {
            // `raft` opens the second connection only after its `attach` on the first.
            let mut connections = JoinSet::new();
            for _ in 0..2 {
                let io = listener.accept().await.unwrap();
                connections.spawn(contract::serve(io, true, rpc::Connection::new(machine.clone())));
            }
            connections.join_all().await;
        });
        let attached = self.next().await;
        let MachineEvent::Attached { attachment, info } = attached else { panic!("{attached:?}") };
        assert_eq!(attachment, expected);
        (serving, *info)
    }

    /// Returns the next event that is not a ping.
    async fn next(&mut self) -> MachineEvent {
        loop {
            let event = self.hear().await;
            let is_slow =
                matches!(&event, MachineEvent::Detached { cause: DetachCause::Starting, .. });
            if !matches!(event, MachineEvent::Alive) && !is_slow {
                return event;
            }
        }
    }

    async fn hear(&mut self) -> MachineEvent {
        timeout(TIMEOUT, self.told.recv()).await.unwrap().unwrap()
    }

    async fn call(&self, attachment: u64, task: MachineTask) {
        self.calls.send(MachineCall { attachment, task }).await.unwrap();
    }

    async fn restore(&self, attachment: u64) {
        let (membership, membership_index) = (Membership::default(), Index(1));
        let meta = SnapshotMeta { last: LAST, membership, membership_index };
        self.call(attachment, MachineTask::Restore(meta, None)).await;
    }

    async fn value(&mut self) -> Bytes {
        self.call(1, read()).await;
        let answered = self.next().await;
        if let MachineEvent::Answered { call: 5, results } = &answered
            && let [CommandResult::Done(value)] = &results[..]
        {
            return value.clone();
        }
        panic!("{answered:?}")
    }

    async fn detached(&mut self) -> String {
        let event = self.next().await;
        let MachineEvent::Detached { reason, .. } = event else { panic!("{event:?}") };
        reason
    }
}

/// Last entry of the requested snapshot.
const LAST: LogId = LogId { term: Term(4), index: Index(7) };

fn spawn_machine<M: Hosted>(machine: M) -> MachineHandle<M> {
    let host = Host::new(machine, Box::new(MemoryAttachment::default())).unwrap();
    let policy = SyncPolicy { interval: Duration::from_secs(1), entries: 1 };
    worker::spawn(host, policy).unwrap().0
}

fn read() -> MachineTask {
    let (read_index, queries) = (Index(0), vec![Bytes::new()]);
    MachineTask::Read { call: 5, read_index, queries, time_ms: None, is_watched: false }
}

fn batch(command: &[u8]) -> EntryBatch {
    let mut blob = EntryBatchBuilder::default();
    let (kind, term) = (EntryKind::Command, LAST.term.0);
    blob.push(&EntryHeader { kind, term, time_ms: 0, session: 0, sequence: 0 }, command);
    blob.finish()
}

#[tokio::test]
async fn idle_machine_is_reattached_after_a_crash() {
    let mut world = World::new(LAST, Disk::Gone).await;
    for attachment in 1..3 {
        let machine = world.serve_once(attachment).await;
        machine.abort();
        world.detached().await;
    }
}

/// Found by review: the two connections keep no order between them.
#[tokio::test]
#[allow(clippy::wildcard_enum_match_arm, reason = "the mock answers no other call")]
async fn answer_that_is_overtaken_by_the_end_of_its_program_is_not_lost() {
    use protocol::machine::{
        Applied, QueryError, StateMachineServiceRequest as Request,
        StateMachineServiceResponse as Response,
    };
    use protocol::wire::{Hello, Service, serve_connection};

    let mut world = World::new(LAST, Disk::Gone).await;
    let has_ended = Arc::new(tokio::sync::Notify::new());
    let answer = move |_, request| async move {
        Ok(match request {
            Request::Attach { .. } => {
                let can = contract::Capabilities { has_tables: true, ..Default::default() };
                Response::Attach(Ok(Info { can, ..Info::default() }))
            }
            Request::AttachBeside { .. } => Response::AttachBeside(Ok(())),
            Request::Ping {} => Response::Ping(true),
            Request::Read { .. } => {
                has_ended.notify_one();
                Response::Read(Err(QueryError::Access(AccessError::Stopping)))
            }
            Request::Apply { .. } => {
                has_ended.notified().await;
                // The time that a long answer is under way.
                tokio::time::sleep(Duration::from_millis(100)).await;
                Response::Apply(Ok(Applied { first_index: 1, ..Applied::default() }))
            }
            _ => std::future::pending().await,
        })
    };
    for _ in 0..2 {
        let mut io = world.listener.accept().await.unwrap();
        Hello::new(Service::StateMachine, 0, 0, 0).answer(&mut io, |_| Ok(())).await.unwrap();
        tokio::spawn(serve_connection(io, tarpc::server::serve(answer.clone())));
    }
    assert!(matches!(world.next().await, MachineEvent::Attached { .. }));

    world.call(1, MachineTask::Apply { first: Index(1), entries: batch(b"x") }).await;
    world.call(1, read()).await;
    let first = world.next().await;
    assert!(matches!(first, MachineEvent::Applied(_)), "{first:?}");
    world.detached().await;
}

#[tokio::test]
async fn process_answers_pings_while_its_machine_is_busy() {
    let mut world = World::new(LAST, Disk::Gone).await;
    let _serving = world.serve_once(1).await;
    let (gate, opened) = std::sync::mpsc::channel::<()>();
    let busy = move |_: &mut _| {
        let _closed = opened.recv();
        Ok(())
    };
    world.machine.as_ref().unwrap().send(0, busy).unwrap();
    world.call(1, read()).await;
    for _ in 0..2 {
        assert!(matches!(world.hear().await, MachineEvent::Alive));
    }
    drop(gate);
    assert!(matches!(world.next().await, MachineEvent::Answered { call: 5, .. }));
}

#[tokio::test]
async fn restored_machine_applies_the_following_entries() {
    let mut world = World::new(LAST, Disk::Whole).await;
    let _machine = world.serve_once(1).await;
    world.restore(1).await;
    let restored = world.next().await;
    assert!(matches!(restored, MachineEvent::Restored { applied: LAST }), "{restored:?}");
    assert_eq!(world.opened.recv().await, Some(LAST));
    assert_eq!(world.value().await, VALUE);
    let next = MachineTask::Apply { first: Index(8), entries: batch(b"next") };
    world.call(1, next).await;
    let applied = world.next().await;
    let MachineEvent::Applied(applied) = applied else { panic!("{applied:?}") };
    assert_eq!(applied.results, [CommandResult::Done(Bytes::from_static(VALUE))]);
}

#[tokio::test]
async fn answer_to_a_batch_has_the_agenda_and_a_gap_ends_the_attachment() {
    let mut world = World::new(LAST, Disk::Gone).await;
    let _serving = world.attach(spawn_machine(Kv::new(MemoryEngine::new())), 1).await;
    let apply = |first| MachineTask::Apply {
        first: Index(first),
        entries: batch(b"no command of the store"),
    };

    world.call(1, apply(1)).await;
    let applied = world.next().await;
    let MachineEvent::Applied(applied) = applied else { panic!("{applied:?}") };
    assert!(matches!(applied.results[..], [CommandResult::Refused(_)]), "{applied:?}");
    assert_eq!(applied.agenda.map(|(index, _)| index), Some(1));

    world.call(1, apply(9)).await;
    let gap = world.detached().await;
    assert!(gap.contains("did not apply entry 9"), "{gap}");
}

#[tokio::test]
async fn attached_program_is_described_as_in_its_hello() {
    let dir = tempfile::tempdir().unwrap();
    let script = r#"n=0; while read -r _; do n=$((n + 1)); echo "{\"id\":$n,$0}"; done"#;
    let hello = r#""applied":{"index":0,"term":0},"surroundings":{"tax":"1 ab","no text":7}"#;
    let command = ["sh", "-c", script, hello].map(Into::into).into();
    let launcher = CommandLine { command, lock: dir.path().join("lock") };
    let program = Program::new(launcher, dir.path(), TIMEOUT).unwrap();

    let mut world = World::new(LAST, Disk::Gone).await;
    let (_serving, info) = world.attach(spawn_machine(program.hosted(false)), 1).await;
    assert_eq!(info.program.surroundings.parts().collect::<Vec<_>>(), [("tax", "1 ab")]);
    assert!(info.is_durable, "also before its first entry");
}

#[tokio::test]
async fn reads_are_answered_during_a_restore() {
    let (_held, slow) = std::sync::mpsc::channel();
    let mut world = World::new(LAST, Disk::Slow(Arc::new(Mutex::new(slow)))).await;
    let machine = world.serve_once(1).await;
    world.restore(1).await;
    assert_eq!(world.opened.recv().await, Some(LAST));
    assert_eq!(world.value().await, "", "the old state is used until the restore ends");
    machine.abort();
    world.detached().await;
    let _machine = world.serve_once(2).await;
}

#[tokio::test]
async fn failed_restore_reports_the_reason() {
    let other = LogId { index: Index(6), ..LAST };
    for (applied, disk, word) in [
        (LAST, Disk::DamagedAtItsEnd, "is damaged: 7.snapshot, byte 9"),
        (LAST, Disk::Gone, "no such file"),
        (other, Disk::Whole, "refused the snapshot"),
    ] {
        let mut world = World::new(applied, disk).await;
        let _machine = world.serve_once(1).await;
        world.restore(1).await;
        let reason = world.detached().await;
        assert!(reason.contains(word), "{word:?} in {reason:?}");
    }
}

#[tokio::test]
async fn discarded_machine_is_detached_with_the_reason() {
    let mut world = World::new(LAST, Disk::Gone).await;
    let _machine = world.serve_once(1).await;
    world.call(1, MachineTask::Discard("the state differs".to_owned())).await;
    assert_eq!(world.detached().await, "the state differs");
    let next_call = world.machine.as_ref().unwrap().ask(0, |_| Ok(())).await;
    assert_eq!(next_call, Err(AccessError::Stopping), "the state machine has stopped");
}

#[tokio::test]
async fn restore_for_an_old_connection_is_ignored() {
    let mut world = World::new(LAST, Disk::Whole).await;
    world.serve_once(1).await.abort();
    world.detached().await;
    let _machine = world.serve_once(2).await;
    world.restore(1).await;
    world.restore(2).await;
    let restored = world.next().await;
    assert!(matches!(restored, MachineEvent::Restored { .. }), "{restored:?}");
    assert_eq!(world.opened.recv().await, Some(LAST));
    assert!(world.opened.try_recv().is_err(), "only the new connection restores");
}

#[tokio::test]
async fn unreachable_machine_is_reported_with_its_socket() {
    let World { listener, mut told, calls: _calls, .. } = World::new(LAST, Disk::Gone).await;
    drop(listener);
    let event = timeout(TIMEOUT, told.recv()).await.unwrap();
    let Some(MachineEvent::Detached { reason, .. }) = event else { panic!("{event:?}") };
    assert!(reason.starts_with("cannot connect to unix:"), "{reason}");
}

#[tokio::test]
async fn absent_machine_is_said_as_recorded() {
    let endpoint = Endpoint::Unix("/no/such/machine.sock".into());
    let reason = absence::explain(&endpoint, &std::io::ErrorKind::NotFound.into()).await;
    assert_eq!(reason, sentence("status/absent"));
}

#[test]
fn link_says_the_recorded_start_and_end_of_a_program() {
    assert_eq!([STARTING, ENDED], ["status/starting", "status/ended"].map(sentence));
}

#[tokio::test]
async fn switch_is_said_as_recorded_and_is_no_lasting_refusal() {
    let mut world = World::new(LAST, Disk::Gone).await;
    let _old = world.serve_once(1).await;
    world.call(1, MachineTask::Switch(Version(2))).await;
    let event = world.next().await;
    let MachineEvent::Detached { reason, cause } = event else { panic!("{event:?}") };
    assert_eq!((&*reason, cause), (sentence("status/switching"), DetachCause::Switching));

    let _new = world.serve_once(2).await;
    world.call(2, MachineTask::Refuse(sentence("status/wrong-machine").to_owned())).await;
    let event = world.next().await;
    assert!(matches!(event, MachineEvent::Detached { cause: DetachCause::Other, .. }), "{event:?}");
}

#[test]
fn recorded_panic_explains_the_lost_connection_after_it() {
    for (name, kind, explains) in [
        ("failure/panicked", FailureKind::Panicked, true),
        ("failure/panicked-at-command", FailureKind::Panicked, true),
        ("failure/raised", FailureKind::Restarting, false),
    ] {
        let mut link = Link {
            has_worked: false,
            endpoint: Endpoint::Unix("machine.sock".into()),
            identity: RaftIdentity { cluster: 1, node: NodeId(2), boot: 3 },
            snapshots: no_snapshots(),
            known: watch::Sender::default(),
            events: mpsc::channel(1).0,
            calls: mpsc::channel(1).1,
            backoff: Backoff::new(TIMEOUT, TIMEOUT),
            was_refused: false,
            fails_since: None,
            panic: None,
            has_failed: false,
        };
        let reason = sentence(name).trim_end_matches(RESTARTS).to_owned();
        link.with_panic(Down::NotRunning(Failure {
            kind,
            reason,
            poison: None,
            blames_command: false,
        }));
        let down = link.with_panic(Down::Unreachable(String::new()));
        let is_explained = matches!(down, Down::NotRunning(it) if it.to_string() == sentence(name));
        assert_eq!(is_explained, explains, "{name}");
    }
}

fn no_snapshots() -> Arc<dyn SnapshotSource> {
    Arc::new(Memory { applied: LAST, disk: Disk::Gone, opened: mpsc::channel(1).0 })
}

#[tokio::test]
async fn trial_without_a_snapshot_is_refused_as_recorded() {
    let (old, new) = (Version(1), Version(2));
    let offer = Offer { version: new, recompute: false, by_operator: false, number: 0 };
    let report = Report { offer: Some(offer), problem: None, cannot_run: Some(old) };
    let (own, mut told) = watch::channel(Some(OwnFiles { report, trial: None }));
    let machine = sentence("status/ended").into();
    let link = VersionLink {
        machine: Endpoint::Unix("machine.sock".into()),
        identity: RaftIdentity { cluster: 1, node: NodeId(2), boot: 3 },
        snapshots: no_snapshots(),
        newest_snapshot: Box::new(|| None),
        snapshot_requests: mpsc::channel(1).0,
        status: watch::channel(CommitsStatus { machine, ..CommitsStatus::default() }).1,
        stage: mpsc::channel(1).0,
        own,
    };
    tokio::select! {
        () = link.try_offer(std::path::Path::new(""), offer, old) => panic!("it gave up"),
        changed = timeout(TIMEOUT, told.changed()) => changed.unwrap().unwrap(),
    }
    let trial = told.borrow().clone().unwrap().trial.unwrap();
    assert_eq!(trial.outcome, Err(sentence("offer/no-snapshot").to_owned()));
}
