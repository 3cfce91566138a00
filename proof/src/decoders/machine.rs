//! Requests to a state machine process that runs the key-value store in memory.

use std::time::Instant;

use bytes::Bytes;
use protocol::machine::entries::{EntryBatch, EntryBatchBuilder, EntryHeader, EntryKind};
use protocol::machine::snapshot::SnapshotReader;
use protocol::machine::{
    Apply, Attach, BeginRestore, BeginSnapshot, FinishRestore, Notice, Notify, ReadSnapshot, Reads,
    StateMachineServiceRequest as Request, Validate, WriteRestore,
};
use state_machine::kv::{Kv, MemoryEngine};
use state_machine::machine::LogId;
use state_machine::machine::attachment::MemoryAttachment;
use state_machine::server::host::Host;
use tarpc::ClientMessage;

use super::FIX_CHECKSUMS;
use super::frames::{framed, frames, request, request_frame};

type KvHost = Host<Kv<MemoryEngine>, u64>;

const BOOT: u64 = 4;
/// Length of the header of a snapshot stream, with the name `kv`.
const STREAM_HEADER_BYTES: usize = 29;
/// Where a stream has the version of the key-value format.
const VERSION_AT: usize = STREAM_HEADER_BYTES + 2;

fn host() -> KvHost {
    let mut host =
        KvHost::new(Kv::new(MemoryEngine::new()), Box::new(MemoryAttachment::default())).unwrap();
    host.attach(&attach()).unwrap().0.unwrap();
    host
}

fn attach() -> Attach {
    Attach::new(2, 3, BOOT)
}

/// Input: frames of requests. The in-memory state machine must not fail, and must count every
/// entry.
pub(super) fn requests(bytes: &[u8]) -> bool {
    let (mut host, mut understood) = (host(), false);
    for frame in frames(bytes) {
        if let Some(ClientMessage::Request(request)) = request(frame) {
            let before = host.machine().applied();
            call(&mut host, request.id, request.message);
            assert!(
                host.machine().applied().index >= before.index,
                "the applied index has decreased"
            );
            understood = true;
        }
    }
    understood
}

fn call(host: &mut KvHost, id: u64, request: Request) {
    let now = Instant::now();
    match request {
        Request::Attach { request } => drop(host.attach(&request).unwrap()),
        Request::Apply { request } => drop(host.apply(now, &request, id).unwrap()),
        Request::Run { boot, request } => drop(host.run(boot, &request).unwrap()),
        Request::Repeat { boot, repetition } => drop(host.repeat(boot, &repetition).unwrap()),
        Request::Review { boot, review } => drop(host.review(boot, &review).unwrap()),
        Request::Checksum { index, .. } => drop(host.comparable(index).unwrap()),
        Request::AttachBeside { request } => _ = host.attach_beside(&request),
        Request::Read { request } => drop(host.read(&request, || true).unwrap()),
        Request::BeginSnapshot { request } => begin_snapshot(host, &request),
        Request::ReadSnapshot { request } => drop(host.pinned_snapshot(now, &request)),
        Request::BeginRestore { request } => drop(host.begin_restore(&request).unwrap()),
        Request::WriteRestore { request } => drop(host.write_restore(&request).unwrap()),
        Request::FinishRestore { request } => drop(host.finish_restore(&request).unwrap()),
        Request::Notify { request } => drop(host.notify(&request).unwrap()),
        Request::Validate { request } => drop(host.validate(&request).unwrap()),
        // The key-value store cannot start again in this process.
        Request::Discard { request } => drop(host.discard(&request)),
        // These need tables or timers, or are answered without the host.
        Request::GoBack { .. }
        | Request::Ping {}
        | Request::Timers { .. }
        | Request::AwaitAttempt { .. }
        | Request::AwaitWrites { .. }
        | Request::Functions { .. }
        | Request::InterruptEffects { .. }
        | Request::Purge { .. }
        | Request::IsPurged { .. }
        | Request::FitsTables { .. }
        | Request::MissingMigrations { .. }
        | Request::InspectWork { .. }
        | Request::ReplayWorkflows { .. } => {}
    }
}

fn begin_snapshot(host: &mut KvHost, request: &BeginSnapshot) {
    if let Ok((info, snapshot)) = host.begin_snapshot(Instant::now(), request).unwrap() {
        let read = ReadSnapshot { boot: request.boot, snapshot: info.snapshot, offset: 0 };
        host.pinned_snapshot(Instant::now(), &read).unwrap();
        assert!(snapshot.read(0).unwrap().is_ok(), "the pinned snapshot cannot be read");
    }
}

/// Input: a byte of flags, a byte for the chunk size, then a snapshot stream. An accepted snapshot
/// must be written back unchanged; one of version 1 after its conversion.
pub(super) fn restore(bytes: &[u8]) -> bool {
    let [flags, piece_bytes, bytes @ ..] = bytes else { return false };
    let mut stream = bytes.to_vec();
    if flags & FIX_CHECKSUMS != 0 {
        fix_checksum(&mut stream);
    }
    let applied = LogId { term: 3, index: 9 };
    let mut host = host();
    if !restored(&mut host, &stream, applied, 1 + usize::from(*piece_bytes)) {
        assert_eq!(
            host.machine().applied(),
            LogId::default(),
            "a refused snapshot has changed the state"
        );
        return false;
    }
    assert_eq!(host.machine().applied(), applied);
    let is_version_1 = !stream[STREAM_HEADER_BYTES..].starts_with(&[0, 0]);
    if is_version_1 {
        stream = stream_of(&host, applied);
        assert!(restored(&mut host, &stream, applied, 1 << 10), "the converted state is refused");
    }
    // A version only allows records, and the store names the lowest one that it needs.
    let written = stream_of(&host, applied);
    if written[VERSION_AT] != stream[VERSION_AT] {
        stream = with_version(&stream, written[VERSION_AT]);
    }
    assert_eq!(written, stream, "the state has a second encoding");
    true
}

fn with_version(stream: &[u8], version: u8) -> Vec<u8> {
    let mut stream = stream.to_vec();
    stream[VERSION_AT] = version;
    fix_checksum(&mut stream);
    stream
}

fn stream_of(host: &KvHost, applied: LogId) -> Vec<u8> {
    let mut reader = SnapshotReader::new("kv", applied, host.machine().snapshot().unwrap());
    let mut stream = Vec::new();
    while !reader.is_at_end() {
        stream.extend(reader.next_piece(1 << 10).unwrap());
    }
    stream
}

fn restored(host: &mut KvHost, stream: &[u8], applied: LogId, piece_bytes: usize) -> bool {
    let LogId { term: applied_term, index: applied_index } = applied;
    let begin = BeginRestore { boot: BOOT, applied_term, applied_index, level: None };
    let restore = host.begin_restore(&begin).unwrap().unwrap().restore;
    let mut offset = 0;
    for piece in stream.chunks(piece_bytes) {
        let bytes = Bytes::copy_from_slice(piece);
        let checksum = crc32c::crc32c(&bytes);
        let write = WriteRestore { boot: BOOT, restore, offset, bytes, checksum };
        match host.write_restore(&write).unwrap() {
            Ok(state) => offset = state.offset,
            Err(_) => return false,
        }
    }
    let finish = FinishRestore { boot: BOOT, restore, snapshot_bytes: stream.len() as u64 };
    host.finish_restore(&finish).unwrap().is_ok()
}

fn fix_checksum(stream: &mut [u8]) {
    const TAIL_BYTES: usize = 12;
    let Some(before) = stream.len().checked_sub(TAIL_BYTES) else { return };
    let (content, tail) = stream.split_at_mut(before);
    tail[..8].copy_from_slice(&(before as u64).to_le_bytes());
    tail[8..].copy_from_slice(&crc32c::crc32c(content).to_le_bytes());
}

/// Encodes entries with these commands, starting at index 1.
fn blob(commands: &[&[u8]]) -> EntryBatch {
    let mut builder = EntryBatchBuilder::new();
    for (number, command) in (1..).zip(commands) {
        let kind = if command.is_empty() { EntryKind::Skip } else { EntryKind::Command };
        let header = EntryHeader { kind, term: 3, time_ms: 1000, session: 7, sequence: number };
        builder.push(&header, command);
    }
    builder.finish()
}

pub(super) fn request_seeds() -> Vec<Vec<u8>> {
    let boot = BOOT;
    let apply = |first_index, commands: &[&[u8]]| {
        let request = Apply { boot, first_index, entries: blob(commands) };
        Request::Apply { request }
    };
    let stream = streams().pop().unwrap();
    let (bytes, snapshot_bytes) = (Bytes::from(stream.clone()), stream.len() as u64);
    let write =
        WriteRestore { boot, restore: 2, offset: 0, checksum: crc32c::crc32c(&bytes), bytes };
    let begin = BeginRestore { boot, applied_term: 3, applied_index: 9, level: None };
    let query = Reads { min_applied_index: 2, ..Reads::one(boot, "GET a") };
    let notice = Notice::Leader { term: 3, leader: Some(4), here: true };
    let command = Bytes::from_static(b"INCR a 1");
    let requests = [
        Request::Attach { request: attach() },
        apply(1, &[b"PUT a 1", b"", b"INCR a 3", b"APPEND b xy"]),
        apply(7, &[b"CAS a 4 5", b"DEL b"]),
        apply(5, &[b"PUT a b", b"PUT c d"]),
        Request::Read { request: query },
        Request::BeginSnapshot { request: BeginSnapshot { boot } },
        Request::ReadSnapshot { request: ReadSnapshot { boot, snapshot: 1, offset: 0 } },
        Request::BeginRestore { request: begin },
        Request::WriteRestore { request: write },
        Request::FinishRestore { request: FinishRestore { boot, restore: 2, snapshot_bytes } },
        Request::Notify { request: Notify { boot, notice } },
        Request::Validate { request: Validate { boot, command } },
    ];
    let frames: Vec<_> = requests.iter().map(|message| request_frame(1, message)).collect();
    let alone = frames.iter().map(|frame| framed(std::slice::from_ref(frame)));
    alone.chain([framed(&frames)]).collect()
}

fn streams() -> Vec<Vec<u8>> {
    let states: [&[&[u8]]; 2] = [&[], &[b"PUT a 1", b"PUT bb 2", b"PUT ccc \x7fvalue"]];
    let stream = |commands: &&[&[u8]]| {
        let mut host = host();
        let request = Apply { boot: BOOT, first_index: 1, entries: blob(commands) };
        host.apply(Instant::now(), &request, 1).unwrap();
        stream_of(&host, LogId { term: 3, index: 9 })
    };
    states.iter().map(stream).collect()
}

pub(super) fn restore_seeds() -> Vec<Vec<u8>> {
    let inputs = |stream: Vec<u8>| {
        [[0, 255], [FIX_CHECKSUMS, 6]].map(|flags| [&flags[..], &stream].concat())
    };
    let empty = stream_of(&host(), LogId { term: 3, index: 9 });
    streams().into_iter().chain([with_version(&empty, 3)]).flat_map(inputs).collect()
}

/// Decodes a batch. An accepted batch must encode to the same bytes.
pub(super) fn batch(bytes: &[u8]) -> bool {
    let batch = EntryBatch::from_bytes(Bytes::copy_from_slice(bytes));
    let Ok(entries) = batch.decode() else { return false };
    let mut again = EntryBatchBuilder::new();
    for entry in &entries {
        again.push(&entry.header, &entry.command);
    }
    assert_eq!(again.finish().as_bytes(), bytes, "the batch has a second encoding");
    !entries.is_empty()
}

pub(super) fn batch_seeds() -> Vec<Vec<u8>> {
    let batches: [&[&[u8]]; 3] = [&[b""], &[b"PUT a b"], &[b"PUT a b", b"", b"\x01\x01binary"]];
    batches.iter().map(|commands| blob(commands).as_bytes().to_vec()).collect()
}
