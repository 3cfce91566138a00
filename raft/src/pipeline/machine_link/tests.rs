use std::io::Cursor;
use std::sync::Mutex;

use bytes::Bytes;
use protocol::machine::entries::{EntryBatch, EntryBatchBuilder, EntryHeader, EntryKind};
use protocol::machine::snapshot::SnapshotReader;
use protocol::machine::versions::{Offer, Report, Version};
use protocol::wire::Listener;
use state_machine::Program;
use state_machine::kv::{Kv, MemoryEngine};
use state_machine::machine;
use state_machine::machine::attachment::MemoryAttachment;
use state_machine::programs::subprocess::CommandLine;
use state_machine::register::Register;
use state_machine::server::host::Host;
use state_machine::server::rpc;
use state_machine::server::worker::{self, MachineHandle, SyncPolicy};
use tokio::task::JoinHandle;

use super::versions::{OwnFiles, VersionLink};
use super::*;
use crate::consensus::{Membership, SnapshotMeta};
use crate::pipeline::digest_commits::{CommitsStatus, MachineCall};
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
    listener: Listener,
    told: mpsc::Receiver<LinkEvent>,
    calls: mpsc::Sender<LinkCall>,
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
        let listener = Listener::unix(&socket).await.unwrap();
        let (events, told) = mpsc::channel(8);
        let (calls, queue) = mpsc::channel(8);
        let (opening, opened) = mpsc::channel(8);
        let identity = RaftIdentity { cluster: 1, node: NodeId(2), boot: 3 };
        let endpoint = Endpoint::Unix(socket);
        let source = Arc::new(Memory { applied, disk, opened: opening });
        tokio::spawn(serve(endpoint, identity, source, watch::Sender::default(), events, queue));
        Self { listener, told, calls, opened, machine: None, _dir: dir }
    }

    /// Serves one connection to an empty machine, and waits until it is attached.
    async fn serve_once(&mut self, expected: u64) -> JoinHandle<()> {
        let host = Host::new(Register::new(), Box::new(MemoryAttachment::default())).unwrap();
        let policy = SyncPolicy { interval: Duration::from_secs(1), entries: 1 };
        let (machine, _ended) = worker::spawn(host, policy).unwrap();
        let io = timeout(TIMEOUT, self.listener.accept()).await.unwrap().unwrap();
        self.machine = Some(machine.clone());
        let service = rpc::Connection::new(machine);
        let serving = tokio::spawn(async move { drop(contract::serve(io, true, service).await) });
        let attached = self.next().await;
        assert!(
            matches!(attached, MachineEvent::Attached { attachment, .. } if attachment == expected),
            "{attached:?}"
        );
        serving
    }

    /// Returns the next event that is not a ping.
    async fn next(&mut self) -> MachineEvent {
        loop {
            let event = self.hear().await;
            let is_slow =
                matches!(&event, MachineEvent::Detached { reason, .. } if reason == STARTING);
            if !matches!(event, MachineEvent::Alive) && !is_slow {
                return event;
            }
        }
    }

    async fn hear(&mut self) -> MachineEvent {
        let event = timeout(TIMEOUT, self.told.recv()).await;
        let Ok(Some(LinkEvent::Machine(event, _))) = event else { panic!("{event:?}") };
        event
    }

    async fn call(&self, attachment: u64, task: MachineTask) {
        self.calls.send(MachineCall { attachment, task }.into()).await.unwrap();
    }

    async fn restore(&self, attachment: u64) {
        let (membership, membership_index) = (Membership::default(), Index(1));
        let meta = SnapshotMeta { last: LAST, membership, membership_index };
        self.call(attachment, MachineTask::Restore(meta)).await;
    }

    async fn value(&mut self) -> Bytes {
        let task = MachineTask::Query {
            query: 5,
            read_index: Index(0),
            bytes: Bytes::new(),
            time_ms: None,
        };
        self.call(1, task).await;
        let answered = self.next().await;
        let MachineEvent::Answered { query: 5, result: CommandResult::Done(value) } = answered
        else {
            panic!("{answered:?}")
        };
        value
    }

    async fn detached(&mut self) -> String {
        let event = self.next().await;
        let MachineEvent::Detached { reason, .. } = event else { panic!("{event:?}") };
        reason
    }
}

/// Last entry of the requested snapshot.
const LAST: LogId = LogId { term: Term(4), index: Index(7) };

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
    let task =
        MachineTask::Query { query: 5, read_index: Index(0), bytes: Bytes::new(), time_ms: None };
    world.call(1, task).await;
    for _ in 0..2 {
        assert!(matches!(world.hear().await, MachineEvent::Alive));
    }
    drop(gate);
    assert!(matches!(world.next().await, MachineEvent::Answered { query: 5, .. }));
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
    let MachineEvent::Applied { results } = applied else { panic!("{applied:?}") };
    assert_eq!(results, [CommandResult::Done(Bytes::from_static(VALUE))]);
}

#[tokio::test]
async fn only_a_machine_that_announces_the_call_tells_its_agenda_with_a_batch() {
    let dir = tempfile::tempdir().unwrap();
    let socket = dir.path().join("machine.sock");
    let listener = Listener::unix(&socket).await.unwrap();
    let store = Kv::new(MemoryEngine::new());
    let host = Host::new(store, Box::new(MemoryAttachment::default())).unwrap();
    let policy = SyncPolicy { interval: Duration::from_secs(1), entries: 1 };
    let (machine, _ended) = worker::spawn(host, policy).unwrap();
    tokio::spawn(async move {
        let io = listener.accept().await.unwrap();
        drop(contract::serve(io, true, rpc::Connection::new(machine)).await);
    });
    let connection = contract::connect(&Endpoint::Unix(socket), 1, 2, 3, TIMEOUT).await.unwrap();
    let client = connection.client.clone();
    let attach = Attach { contract: CONTRACT_VERSION, cluster: 1, node: 2, boot: 3 };
    let new = client.attach(deadline(TIMEOUT), attach).await.unwrap().unwrap();
    let released = contract::Info { version: "0.1.0+level.3+agenda".to_owned(), ..new.clone() };

    let send = async |info, first_index| {
        let known = watch::Sender::new(KnownMachine::new(info, &client, 3));
        known
            .borrow()
            .is_agenda_wanted
            .store(first_index != 3, std::sync::atomic::Ordering::Relaxed);
        let request = Apply { boot: 3, first_index, entries: batch(b"no command of the store") };
        let answer =
            apply(client.clone(), request, TIMEOUT, known.clone()).await.map(|it| match it {
                LinkEvent::Machine(event, _) => event,
                other @ (LinkEvent::Answer(_) | LinkEvent::AttemptEnded) => panic!("{other:?}"),
            });
        (format!("{answer:?}"), known.borrow().agenda.as_ref().map(|(index, _)| *index))
    };
    let (old_way, call) = (send(&released, 1).await, send(&new, 2).await);
    assert!(call.0.starts_with("Ok(Applied { results: [Refused("), "{call:?}");
    assert_eq!((old_way.0, old_way.1, call.1), (call.0, None, Some(Index(2))));
    assert_eq!(send(&new, 3).await.1, None, "a follower needs no agenda");
    let gap = send(&new, 9).await;
    assert!(gap.0.contains("did not apply entry 9"), "{gap:?}");
    assert_eq!(gap, send(&released, 9).await);
}

#[tokio::test]
async fn only_a_machine_that_announces_the_call_tells_what_its_program_said_in_hello() {
    let dir = tempfile::tempdir().unwrap();
    let socket = dir.path().join("machine.sock");
    let listener = Listener::unix(&socket).await.unwrap();
    let script = r#"n=0; while read -r _; do n=$((n + 1)); echo "{\"id\":$n,$0}"; done"#;
    let hello = r#""applied":{"index":0,"term":0},"surroundings":{"tax":"1 ab","no text":7}"#;
    let command = ["sh", "-c", script, hello].map(Into::into).into();
    let launcher = CommandLine { command, lock: dir.path().join("lock") };
    let program = Program::new(launcher, dir.path(), TIMEOUT).unwrap();
    let host = Host::new(program, Box::new(MemoryAttachment::default())).unwrap();
    let policy = SyncPolicy { interval: Duration::from_secs(1), entries: 1 };
    let (machine, _ended) = worker::spawn(host, policy).unwrap();
    tokio::spawn(async move {
        let io = listener.accept().await.unwrap();
        drop(contract::serve(io, true, rpc::Connection::new(machine)).await);
    });
    let connection = contract::connect(&Endpoint::Unix(socket), 1, 2, 3, TIMEOUT).await.unwrap();
    let attach = Attach { contract: CONTRACT_VERSION, cluster: 1, node: 2, boot: 3 };
    let new = connection.client.attach(deadline(TIMEOUT), attach).await.unwrap().unwrap();

    let known = describe(&connection.client, &new, 3).await.unwrap();
    assert_eq!(known.surroundings.parts().collect::<Vec<_>>(), [("tax", "1 ab")]);
    assert!(known.is_durable, "also before its first entry");
    for durable_index in [0, 5] {
        let version = "0.1.3+call.apply".to_owned();
        let released = contract::Info { version, durable_index, ..new.clone() };
        let known = describe(&connection.client, &released, 3).await.unwrap();
        assert_eq!((known.surroundings.checksum(), known.is_durable), (0, durable_index > 0));
    }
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
    let Some(LinkEvent::Machine(MachineEvent::Detached { reason, .. }, _)) = event else {
        panic!("{event:?}")
    };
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

#[test]
fn recorded_switch_is_no_lasting_refusal() {
    let refused = |name| Down::Refused(sentence(name).to_owned());
    assert!(refused("status/switching").is_switch());
    assert!(!refused("status/wrong-machine").is_switch());
}

#[test]
fn recorded_panic_explains_the_lost_connection_after_it() {
    for (name, explains) in [
        ("failure/panicked", true),
        ("failure/panicked-at-command", true),
        ("failure/raised", false),
    ] {
        let mut link = Link {
            has_worked: false,
            endpoint: Endpoint::Unix("machine.sock".into()),
            identity: RaftIdentity { cluster: 1, node: NodeId(2), boot: 3 },
            snapshots: no_snapshots(),
            known: watch::Sender::default(),
            events: mpsc::channel::<LinkEvent>(1).0,
            calls: mpsc::channel::<LinkCall>(1).1,
            backoff: Backoff::new(TIMEOUT, TIMEOUT),
            was_refused: false,
            fails_since: None,
            failure: None,
        };
        link.with_panic(Down::NotRunning { reason: sentence(name).to_owned(), poison: None });
        let down = link.with_panic(Down::Unreachable(String::new()));
        assert_eq!(matches!(down, Down::NotRunning { .. }), explains, "{name}");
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
