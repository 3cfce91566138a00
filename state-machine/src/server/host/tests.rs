//! Tests of the contract, with the register as the state machine.

use std::sync::Arc;

use bytes::Bytes;
use proptest::prelude::*;
use protocol::machine::CommandResult::Skipped;
use protocol::machine::entries::{
    BatchError, EntryBatch, EntryBatchBuilder, EntryHeader, EntryKind,
};
use protocol::machine::{
    BeginRestore, BeginSnapshot, FinishRestore, MAX_CHUNK_BYTES, Notice, QueryError, ReadSnapshot,
    Reads, RestoreError, SnapshotChunk, SnapshotError, SnapshotInfo, WriteRestore,
};

use super::*;
use crate::machine::LogId;
use crate::machine::attachment::MemoryAttachment;
use crate::machine::register::Register;
use crate::test_support::{self, CLUSTER, NODE, attach, attached, done};

type TestHost = Host<Register, &'static str>;

fn new_host() -> TestHost {
    Host::new(Register::new(), Box::new(MemoryAttachment::default())).unwrap()
}

fn attached_host() -> TestHost {
    attached(Register::new())
}

/// Returns a host that has applied these commands.
fn host_after(commands: &[&str]) -> TestHost {
    let mut host = attached_host();
    host.apply(Instant::now(), &batch(1, commands), "").unwrap();
    host
}

/// Returns a batch of term 3. `-` is an entry without a command.
fn batch(first_index: u64, commands: &[&str]) -> Apply {
    test_support::batch(3, first_index, commands)
}

type Answer = (&'static str, Result<Applied, ApplyError>);

fn applied(ticket: &'static str, first_index: u64, results: &[CommandResult]) -> Answer {
    let results = results.to_vec();
    (ticket, Ok(Applied { first_index, results, ..Applied::default() }))
}

fn gap(ticket: &'static str, expected: u64, got: u64) -> Answer {
    (ticket, Err(ApplyError::Gap { expected, got }))
}

fn ask(host: &TestHost, min_applied_index: u64) -> Result<CommandResult, QueryError> {
    answer(host, &Reads { min_applied_index, ..Reads::one(1, "") })
}

fn answer(host: &TestHost, request: &Reads) -> Result<CommandResult, QueryError> {
    host.read(request, || true).unwrap().map(|mut results| results.remove(0))
}

#[test]
fn batch_has_one_result_for_each_entry() {
    let mut host = attached_host();
    let answers = host.apply(Instant::now(), &batch(1, &["a", "-", "", "b"]), "t").unwrap();
    let refused = CommandResult::Refused("an empty command has no value to write".into());
    let results = [done(""), Skipped, refused, done("a")];
    assert_eq!(answers, [applied("t", 1, &results)]);
    assert_eq!(host.machine().applied(), LogId { term: 3, index: 4 });
}

#[test]
fn applied_entries_are_skipped() {
    let mut host = attached_host();
    let now = Instant::now();
    host.apply(now, &batch(1, &["a", "b"]), "").unwrap();
    let cases = [
        (batch(1, &["x", "x"]), applied("t", 1, &[Skipped, Skipped])),
        (batch(2, &["x", "c"]), applied("t", 2, &[Skipped, done("b")])),
        (batch(1, &["x", "x", "x", "d"]), applied("t", 1, &[Skipped, Skipped, Skipped, done("c")])),
        (batch(5, &[]), applied("t", 5, &[])),
        (batch(1, &[]), applied("t", 1, &[])),
    ];
    for (request, answer) in cases {
        assert_eq!(host.apply(now, &request, "t").unwrap(), [answer]);
    }
    assert_eq!(ask(&host, 4), Ok(done("d")));
}

#[test]
fn batch_waits_for_its_predecessor() {
    let mut host = attached_host();
    let now = Instant::now();
    assert_eq!(host.apply(now, &batch(4, &["d"]), "third").unwrap(), []);
    assert_eq!(host.apply(now, &batch(2, &["b", "c"]), "second").unwrap(), []);
    let answers = host.apply(now, &batch(1, &["a"]), "first").unwrap();
    let expected = [
        applied("first", 1, &[done("")]),
        applied("second", 2, &[done("a"), done("b")]),
        applied("third", 4, &[done("c")]),
    ];
    assert_eq!(answers, expected);
    assert_eq!(host.next_expiry(), None);
}

#[test]
fn gap_is_refused_after_the_wait() {
    let mut host = attached_host();
    let start = Instant::now();
    host.apply(start, &batch(3, &["c"]), "early").unwrap();
    let later = start + Duration::from_millis(300);
    host.apply(later, &batch(4, &["d"]), "late").unwrap();
    assert_eq!(host.next_expiry(), Some(start + PREDECESSOR_WAIT));
    assert_eq!(host.expire(later), []);
    assert_eq!(host.expire(start + PREDECESSOR_WAIT), [gap("early", 1, 3)]);
    assert_eq!(host.expire(later + PREDECESSOR_WAIT), [gap("late", 1, 4)]);
    assert_eq!(host.machine().applied().index, 0);
}

#[test]
fn number_of_waiting_batches_is_limited() {
    let mut host = attached_host();
    let now = Instant::now();
    for n in 0..MAX_WAITING_BATCHES as u64 {
        assert_eq!(host.apply(now, &batch(10 + n, &["x"]), "waits").unwrap(), []);
    }
    assert_eq!(host.apply(now, &batch(9, &["x"]), "t").unwrap(), [gap("t", 1, 9)]);
}

#[test]
fn duplicate_batch_is_applied_once() {
    let mut host = attached_host();
    let now = Instant::now();
    host.apply(now, &batch(2, &["b"]), "once").unwrap();
    host.apply(now, &batch(2, &["b"]), "again").unwrap();
    let answers = host.apply(now, &batch(1, &["a"]), "first").unwrap();
    let skipped = applied("again", 2, &[Skipped]);
    assert_eq!(answers[1..], [applied("once", 2, &[done("a")]), skipped]);
}

/// Each command is the index of its entry, and the register answers with the previous command. So
/// the answers show which entries were applied before.
#[test]
fn entries_are_applied_once_and_in_order() {
    proptest!(|(batches in prop::collection::vec((1..12_u64, 0..5_u64), 1..40))| {
        let mut host = attached_host();
        let now = Instant::now();
        let mut answered = 0;
        for (first, length) in batches {
            let commands: Vec<String> = (first..first + length).map(|index| index.to_string()).collect();
            let commands: Vec<&str> = commands.iter().map(String::as_str).collect();
            for (_, answer) in host.apply(now, &batch(first, &commands), "t").unwrap() {
                let Ok(answer) = answer else { continue };
                for (index, result) in (answer.first_index..).zip(answer.results) {
                    if index <= answered {
                        prop_assert_eq!(result, Skipped, "{} came again", index);
                        continue;
                    }
                    prop_assert_eq!(index, answered + 1, "none is left out");
                    let before = if answered == 0 { String::new() } else { answered.to_string() };
                    prop_assert_eq!(result, CommandResult::Done(before.into()));
                    answered = index;
                }
            }
            prop_assert_eq!(host.machine().applied().index, answered);
        }
    });
}

#[test]
fn invalid_batches_change_nothing() {
    let mut host = attached_host();
    let cut = |mut request: Apply| {
        let bytes = request.entries.as_bytes();
        request.entries = EntryBatch::from_bytes(bytes.slice(..bytes.len() - 1));
        request
    };
    let with_floor = |sequence| {
        let skip = EntryHeader { kind: EntryKind::Skip, term: 3, time_ms: 0, session: 0, sequence };
        let mut entries = EntryBatchBuilder::new();
        entries.push(&skip, b"");
        Apply { entries: entries.finish(), ..batch(1, &[]) }
    };
    let cut_short = BatchError::Truncated { offset: 38, needed: 38, left: 37 };
    let bad_index = |first_index, entries| ApplyError::BadIndex { first_index, entries };
    let cases = [
        (cut(batch(1, &["a", "b"])), ApplyError::Malformed(cut_short)),
        (batch(0, &["a"]), bad_index(0, 1)),
        (batch(u64::MAX, &["a"]), bad_index(u64::MAX, 1)),
        (batch(u64::MAX - 1, &["a"]), bad_index(u64::MAX - 1, 1)),
        (with_floor(u64::MAX), bad_index(1, 1)),
        (with_floor(u64::MAX - 1), bad_index(1, 1)),
    ];
    for (request, error) in cases {
        assert_eq!(host.apply(Instant::now(), &request, "t").unwrap(), [("t", Err(error))]);
    }
    assert_eq!(host.machine().applied(), LogId::default());
}

#[test]
fn only_the_owning_raft_may_attach() {
    use AttachError::{Fenced, ForeignCluster, ForeignNode, NoNode};
    let mut host = attached_host();
    host.attach(&attach(4)).unwrap().0.unwrap();
    let cases = [
        (Attach { node: 0, ..attach(5) }, NoNode),
        (Attach { cluster: 1, ..attach(5) }, ForeignCluster { ours: CLUSTER, theirs: 1 }),
        (Attach { node: 1, ..attach(5) }, ForeignNode { ours: NODE, theirs: 1 }),
        (attach(3), Fenced { newest: 4, theirs: 3 }),
    ];
    for (request, error) in cases {
        assert_eq!(host.attach(&request).unwrap(), (Err(error), vec![]));
    }
    assert!(host.attach(&attach(4)).unwrap().0.is_ok(), "the same boot may come again");
}

#[test]
fn only_the_attached_raft_gets_a_connection_beside() {
    let host = attached_host();
    assert_eq!(host.attach_beside(&attach(1)), Ok(()));
    for stranger in [Attach { cluster: 1, ..attach(1) }, Attach { node: 1, ..attach(1) }] {
        assert_eq!(host.attach_beside(&stranger), Err(AccessError::NotAttached));
    }
}

#[test]
fn attach_returns_the_applied_index() {
    let mut host = host_after(&["a", "b"]);
    let info = host.attach(&attach(2)).unwrap().0.unwrap();
    assert_eq!(info.name, "register");
    assert_eq!((info.applied_term, info.applied_index, info.durable_index), (3, 2, 0));
}

#[test]
fn data_without_an_attachment_is_refused() {
    let mut machine = Register::new();
    machine.apply(&batch(1, &["a"]).entries.decode().unwrap()).unwrap();
    let mut host: TestHost = Host::new(machine, Box::new(MemoryAttachment::default())).unwrap();
    let error = AttachError::NoRecord { applied_index: 1 };
    assert_eq!(host.attach(&attach(1)).unwrap().0, Err(error));
}

#[test]
fn discarded_data_is_refused() {
    let mut host = host_after(&["a"]);
    let reason = "it differs".to_owned();
    let ended = host.discard(&Discard { boot: 1, reason }).unwrap_err();
    assert_eq!(ended.to_string(), "it differs");
    let error = AttachError::NoRecord { applied_index: 1 };
    assert_eq!(host.attach(&attach(2)).unwrap().0, Err(error));
}

#[test]
fn calls_of_other_boots_are_refused() {
    let mut host = attached_host();
    host.attach(&attach(3)).unwrap().0.unwrap();
    assert_every_call_gets(&mut host, 2, AccessError::Fenced { newest: 3 });
    assert_every_call_gets(&mut host, 4, AccessError::NotAttached);
    assert_every_call_gets(&mut new_host(), 1, AccessError::NotAttached);
    assert_eq!(host.machine().applied(), LogId::default());
}

/// Makes each call except `attach` with a boot that must be refused.
fn assert_every_call_gets(host: &mut TestHost, boot: u64, error: AccessError) {
    let apply = Apply { boot, ..batch(1, &["x"]) };
    let answer = host.apply(Instant::now(), &apply, "t").unwrap();
    assert_eq!(answer, [("t", Err(ApplyError::Access(error)))]);
    assert_eq!(self::answer(host, &Reads::one(boot, "")), Err(QueryError::Access(error)));
    assert_eq!(host.attach_beside(&attach(boot)), Err(error));
    let notice = Notice::Leader { term: 1, leader: None, here: false };
    assert_eq!(host.notify(&Notify { boot, notice }).unwrap(), Err(error));
    let validate = Validate { boot, command: Bytes::new() };
    assert_eq!(host.validate(&validate).unwrap(), Err(error));
    assert_eq!(host.discard(&Discard { boot, reason: String::new() }).unwrap(), Err(error));

    let access = SnapshotError::Access(error);
    let now = Instant::now();
    let begun = host.begin_snapshot(now, &BeginSnapshot { boot }).unwrap();
    assert_eq!(begun.unwrap_err(), access);
    let read = ReadSnapshot { boot, snapshot: 1, offset: 0 };
    assert_eq!(host.pinned_snapshot(now, &read).unwrap_err(), access);

    let access = RestoreError::Access(error);
    let begin = BeginRestore { boot, applied_term: 1, applied_index: 1, level: None };
    assert_eq!(host.begin_restore(&begin).unwrap(), Err(access.clone()));
    let write = WriteRestore { boot, restore: 1, offset: 0, bytes: Bytes::new(), checksum: 0 };
    assert_eq!(host.write_restore(&write).unwrap(), Err(access.clone()));
    let finish = FinishRestore { boot, restore: 1, snapshot_bytes: 0 };
    assert_eq!(host.finish_restore(&finish).unwrap(), Err(access));
}

#[test]
fn newer_boot_fences_waiting_batches() {
    let mut host = attached_host();
    host.apply(Instant::now(), &batch(2, &["b"]), "waits").unwrap();
    let again = host.attach(&attach(1)).unwrap();
    assert_eq!(again.1, [], "a second connection of the same boot disturbs nothing");
    let (_, fenced) = host.attach(&attach(2)).unwrap();
    let error = ApplyError::Access(AccessError::Fenced { newest: 2 });
    assert_eq!(fenced, [("waits", Err(error))]);
    let first = Apply { boot: 2, ..batch(1, &["a"]) };
    assert_eq!(host.apply(Instant::now(), &first, "t").unwrap().len(), 1);
}

#[test]
fn query_beyond_the_applied_index_is_refused() {
    let host = host_after(&["a"]);
    assert_eq!(ask(&host, 1), Ok(done("a")));
    let behind = QueryError::Behind { applied_index: 1, min_applied_index: 2 };
    assert_eq!(ask(&host, 2), Err(behind));
}

#[test]
fn oversized_queries_and_answers_are_refused() {
    let mut host = attached_host();
    let giant = Bytes::from(vec![0; MAX_RESULT_BYTES + 1]);
    let reason = "query or answer has 2097153 bytes, more than the limit of 2097152";
    let refused = Ok(CommandResult::Refused(reason.into()));
    assert_eq!(answer(&host, &Reads::one(1, giant.clone())), refused);
    restore(&mut host, &giant).unwrap();
    assert_eq!(ask(&host, 0), refused);
}

/// Pins the state. Boot 1 must be attached.
fn begin_snapshot(host: &mut TestHost) -> (SnapshotInfo, Arc<PinnedSnapshot>) {
    host.begin_snapshot(Instant::now(), &BeginSnapshot { boot: 1 }).unwrap().unwrap()
}

pub(super) fn read<M: Machine, T>(
    host: &mut Host<M, T>,
    snapshot: u64,
    offset: u64,
) -> Result<SnapshotChunk, SnapshotError> {
    let request = ReadSnapshot { boot: 1, snapshot, offset };
    host.pinned_snapshot(Instant::now(), &request)?.read(offset).unwrap()
}

/// Returns all pieces of a snapshot.
pub(super) fn read_all(snapshot: &PinnedSnapshot) -> Vec<Vec<u8>> {
    let (mut pieces, mut offset) = (Vec::new(), 0);
    loop {
        let piece = snapshot.read(offset).unwrap().unwrap();
        assert_eq!((piece.offset, piece.checksum), (offset, crc32c::crc32c(&piece.bytes)));
        offset += piece.bytes.len() as u64;
        pieces.push(piece.bytes.to_vec());
        if piece.last {
            return pieces;
        }
    }
}

/// Takes a snapshot. Boot 1 must be attached.
fn snapshot(host: &mut TestHost) -> (LogId, Vec<Vec<u8>>) {
    let (info, pinned) = begin_snapshot(host);
    (LogId { term: info.applied_term, index: info.applied_index }, read_all(&pinned))
}

/// Restores a state that has `value` at index 1.
fn restore(host: &mut TestHost, value: &Bytes) -> Result<Info, RestoreError> {
    let mut source = attached_host();
    source.hosted.begin_restore().unwrap();
    source.hosted.write_restore(value).unwrap();
    source.hosted.finish_restore(LogId { term: 3, index: 1 }).unwrap();
    let (at, pieces) = snapshot(&mut source);
    host.load(at, &pieces)
}

#[test]
fn restored_snapshot_has_state_and_applied_index() {
    let value = Bytes::from(vec![7; MAX_CHUNK_BYTES + 1]);
    let mut host = attached_host();
    let info = restore(&mut host, &value).unwrap();
    assert_eq!((info.applied_term, info.applied_index), (3, 1));
    assert_eq!(ask(&host, 1), Ok(CommandResult::Done(value)));
    let answers = host.apply(Instant::now(), &batch(2, &["next"]), "t").unwrap();
    assert!(answers[0].1.is_ok());
}

#[test]
fn snapshot_does_not_change_while_entries_are_applied() {
    let mut host = host_after(&["old"]);
    let (info, _held) = begin_snapshot(&mut host);
    host.apply(Instant::now(), &batch(2, &["new"]), "").unwrap();
    let piece = read(&mut host, info.snapshot, 0).unwrap();
    let mut copy = attached_host();
    let at = LogId { term: info.applied_term, index: info.applied_index };
    assert_eq!(copy.load(at, &[piece.bytes.to_vec()]).unwrap().applied_index, 1);
    assert_eq!(ask(&copy, 1), Ok(done("old")));
}

#[test]
fn snapshot_pieces_are_read_in_order() {
    let mut host = attached_host();
    restore(&mut host, &Bytes::from(vec![7; 2 * MAX_CHUNK_BYTES])).unwrap();
    let (SnapshotInfo { snapshot, .. }, _held) = begin_snapshot(&mut host);
    let chunk_bytes = MAX_CHUNK_BYTES as u64;
    let mut read = |snapshot, offset| read(&mut host, snapshot, offset);
    let early = SnapshotError::BadOffset { expected: 0, got: chunk_bytes };
    assert_eq!(read(snapshot, chunk_bytes), Err(early));
    let mut last = None;
    for n in 0..3 {
        let piece = read(snapshot, n * chunk_bytes).unwrap();
        assert_eq!((piece.offset, piece.last), (n * chunk_bytes, n == 2));
        assert_eq!(read(snapshot, n * chunk_bytes), Ok(piece.clone()), "again");
        last = Some(piece);
    }
    let end = 2 * chunk_bytes + last.unwrap().bytes.len() as u64;
    assert_eq!(read(snapshot, 0), Err(SnapshotError::BadOffset { expected: end, got: 0 }));
    assert_eq!(read(99, 0), Err(SnapshotError::Unknown { snapshot: 99 }));
}

#[test]
fn repeated_restore_piece_is_ignored() {
    let mut source = attached_host();
    restore(&mut source, &Bytes::from(vec![7; MAX_CHUNK_BYTES])).unwrap();
    let (at, pieces) = snapshot(&mut source);
    let mut host = attached_host();
    let begin = BeginRestore { boot: 1, applied_term: 3, applied_index: at.index, level: None };
    let restore = host.begin_restore(&begin).unwrap().unwrap().restore;
    let (bytes, checksum) = (Bytes::from(pieces[0].clone()), crc32c::crc32c(&pieces[0]));
    let first = WriteRestore { boot: 1, restore, offset: 0, bytes, checksum };
    let damaged = WriteRestore { checksum: !first.checksum, ..first.clone() };
    let early = WriteRestore { offset: 9, ..first.clone() };
    let mut write = |request: &WriteRestore| {
        host.write_restore(request).unwrap().map(|restoring| restoring.offset)
    };
    let taken = first.bytes.len() as u64;
    assert_eq!(write(&damaged), Err(RestoreError::BadChunk { offset: 0 }));
    assert_eq!(write(&early), Err(RestoreError::BadOffset { expected: 0, got: 9 }));
    assert_eq!(write(&first), Ok(taken));
    assert_eq!(write(&first), Ok(taken), "again");
    assert_eq!(
        write(&WriteRestore { restore: 99, ..first }),
        Err(RestoreError::Unknown { restore: 99 })
    );
}

#[test]
fn invalid_snapshot_keeps_the_old_state() {
    let (at, pieces) = snapshot(&mut host_after(&["a", "b", "new"]));
    let mut host = host_after(&["old"]);

    let mut flipped = pieces[0].clone();
    flipped[40] ^= 1;
    let (half, elsewhere) = (pieces[0][..40].to_vec(), LogId { index: 7, ..at });

    for (at, piece) in [(at, flipped), (at, half), (elsewhere, pieces[0].clone())] {
        let error = host.load(at, &[piece]).unwrap_err();
        assert!(matches!(error, RestoreError::BadSnapshot { .. }), "{error}");
        assert_eq!(ask(&host, 1), Ok(done("old")));
        assert_eq!(host.machine().applied().index, 1);
    }
    assert_eq!(host.load(at, &pieces).unwrap().applied_index, 3);
    assert_eq!(ask(&host, 3), Ok(done("new")));
}

#[test]
fn snapshot_older_than_the_state_is_refused() {
    let (at, pieces) = snapshot(&mut host_after(&["a"]));
    let mut host = host_after(&["a", "b"]);
    let behind = RestoreError::Behind { snapshot_index: 1, applied_index: 2 };
    assert_eq!(host.load(at, &pieces), Err(behind));
}

#[test]
fn snapshot_at_an_index_that_no_entry_can_have_is_refused() {
    let (at, pieces) = snapshot(&mut host_after(&["a"]));
    let beyond = LogId { index: u64::MAX, ..at };
    let reason = format!("no entry can have the index {}", u64::MAX);
    assert_eq!(attached_host().load(beyond, &pieces), Err(RestoreError::BadSnapshot { reason }));
}

#[test]
fn restore_does_not_revert_newer_entries() {
    let (at, pieces) = snapshot(&mut host_after(&["a"]));
    let mut host = attached_host();
    let finish = host.upload(at, &pieces).unwrap();
    host.apply(Instant::now(), &batch(1, &["a", "b"]), "").unwrap();
    let error = host.finish_restore(&finish).unwrap().unwrap_err();
    assert!(matches!(error, RestoreError::BadSnapshot { .. }), "{error}");
    assert_eq!(ask(&host, 2), Ok(done("b")));
}
