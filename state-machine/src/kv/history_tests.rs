//! Revisions, ranges, transactions and the history, against a model that keeps every past state.

use std::collections::BTreeMap;
use std::future::ready;

use futures_util::FutureExt;
use proptest::prelude::*;
use protocol::etcd::messages::{
    CompactionRequest, Compare, CompareResult, CompareTarget, DeleteRangeRequest, Event, EventType,
    KeyValue, PutRequest, RangeRequest, RangeResponse, RequestOp, SortOrder, SortTarget,
    TxnRequest,
};
use protocol::etcd::{Call, History, HistoryRequest, KeyRange, Refusal, read_history};
use protocol::kv::command::{MAX_KEY_BYTES, MAX_VALUE_BYTES};

use super::history::MAX_HISTORY_BYTES;
use super::scan_tests::scan;
use super::tests::{apply, dump, entries, open, restore};
use super::*;

pub(super) fn encoded(call: impl Into<Request>) -> Bytes {
    Command::Etcd(Box::new(call.into())).encode().unwrap()
}

pub(super) fn answer<C: Call>(result: CommandResult) -> Result<C::Answer, Refusal> {
    match result {
        CommandResult::Done(answer) => Ok(C::decode_answer(answer).unwrap()),
        CommandResult::Refused(text) => Err(Refusal::of(&text).unwrap()),
        CommandResult::Skipped => panic!("no result"),
    }
}

pub(super) fn submit<C: Call>(store: &mut dyn Machine, call: C) -> Result<C::Answer, Refusal> {
    answer::<C>(store.apply(&entries(&[&encoded(call)])).unwrap().remove(0))
}

pub(super) fn query<C: Call>(store: &dyn Machine, call: C) -> Result<C::Answer, Refusal> {
    answer::<C>(store.query(&encoded(call)).unwrap())
}

pub(super) fn range(
    store: &dyn Machine,
    mut request: RangeRequest,
) -> Result<RangeResponse, Refusal> {
    let mut whole = RangeResponse::default();
    loop {
        let part = query(store, request.clone())?;
        if !request.join(&mut whole, part) {
            return Ok(whole);
        }
    }
}

pub(super) fn all() -> KeyRange {
    KeyRange::of_prefix(Bytes::new())
}

/// Returns all events from a revision on, or the first revision that is known.
pub(super) fn events(store: &dyn Machine, mut from: i64) -> Result<Vec<Event>, i64> {
    let mut found = Vec::new();
    loop {
        let request = HistoryRequest { prev_kv: true, ..HistoryRequest::new(all(), from) };
        match read_history(request, |part| ready(query(store, part)))
            .now_or_never()
            .unwrap()
            .unwrap()
        {
            History::Compacted { first } => return Err(first),
            History::Changes { events, next, has_more } => {
                found.extend(events);
                from = next;
                if !has_more {
                    return Ok(found);
                }
            }
        }
    }
}

pub(super) fn put(key: impl Into<Bytes>, value: impl Into<Bytes>) -> PutRequest {
    PutRequest { key: key.into(), value: value.into(), ..PutRequest::default() }
}

pub(super) fn delete(KeyRange { start, end }: KeyRange) -> DeleteRangeRequest {
    DeleteRangeRequest { key: start, range_end: end, prev_kv: false }
}

pub(super) fn txn(success: Vec<RequestOp>) -> TxnRequest {
    TxnRequest { success, ..TxnRequest::default() }
}

fn with_history() -> Kv<MemoryEngine> {
    let mut store = Kv::new(MemoryEngine::new());
    submit(&mut store, TxnRequest::default()).unwrap();
    store
}

type State = BTreeMap<Bytes, KeyValue>;

#[derive(Clone, Debug)]
enum Write {
    Put(Bytes, Bytes),
    PlainPut(Bytes, Bytes),
    Append(Bytes, Bytes),
    Delete(KeyRange),
    /// Puts the first key if its version is below the number, and deletes the second.
    Txn(Bytes, i64, Bytes),
    /// Puts a key, and then fails.
    Failing(Bytes, bool),
}

fn key() -> impl Strategy<Value = Bytes> {
    prop::sample::select(vec!["\0", "\0\0", "\0\x01", "a", "ab", "b"]).prop_map(Bytes::from)
}

fn write() -> impl Strategy<Value = Write> {
    // Large values fill pages.
    let value = || {
        prop_oneof![Just(0), Just(3), Just(7000)].prop_map(|bytes| Bytes::from(vec![b'v'; bytes]))
    };
    let keys = (key(), prop_oneof![key(), Just(Bytes::new())])
        .prop_map(|(start, end)| KeyRange { start, end });
    prop_oneof![
        3 => (key(), value()).prop_map(|(key, value)| Write::Put(key, value)),
        2 => (key(), value()).prop_map(|(key, value)| Write::PlainPut(key, value)),
        1 => (key(), value()).prop_map(|(key, value)| Write::Append(key, value)),
        2 => keys.prop_map(Write::Delete),
        2 => (key(), 0_i64..3, key()).prop_map(|(key, version, other)| Write::Txn(key, version, other)),
        1 => (key(), any::<bool>()).prop_map(|(key, is_plain)| Write::Failing(key, is_plain)),
    ]
}

impl Write {
    fn encode(self) -> Bytes {
        let plain = |command: Command| command.encode().unwrap();
        match self {
            Self::Put(key, value) => encoded(put(key, value)),
            Self::PlainPut(key, value) => plain(Command::Put { key, value }),
            Self::Append(key, value) => {
                plain(Command::Transaction(vec![Command::Append { key, value }; 2]))
            }
            Self::Delete(keys) => encoded(delete(keys)),
            Self::Txn(key, version, other) => {
                let result = CompareResult::Less.into();
                let compare =
                    vec![Compare { result, key: key.clone(), version, ..Compare::default() }];
                let failure = vec![delete(KeyRange::of_key(other)).into()];
                encoded(TxnRequest { compare, success: vec![put(key, "t").into()], failure })
            }
            Self::Failing(key, true) => plain(Command::Transaction(vec![
                Command::Put { key, value: "lost".into() },
                Command::Check { key: "missing".into(), index: None },
            ])),
            Self::Failing(key, false) => encoded(txn(vec![
                put(key, "lost").into(),
                PutRequest { lease: 9, ..put("z", "") }.into(),
            ])),
        }
    }

    fn run(self, state: &mut State, index: i64) {
        let (key, value) = match self {
            Self::Put(key, value) | Self::PlainPut(key, value) => (key, value),
            Self::Append(key, value) => {
                let present = state.get(&key).map_or_default(|kv| kv.value.clone());
                (key, [present, value.clone(), value].concat().into())
            }
            Self::Txn(key, version, _) if state.get(&key).map_or(0, |kv| kv.version) < version => {
                (key, "t".into())
            }
            Self::Txn(.., other) => return drop(state.remove(&other)),
            Self::Delete(keys) => return state.retain(|key, _| !keys.contains(key)),
            Self::Failing(..) => return,
        };
        let new = KeyValue { key: key.clone(), create_revision: index, ..KeyValue::default() };
        let kv = state.entry(key).or_insert(new);
        (kv.mod_revision, kv.version, kv.value) = (index, kv.version + 1, value);
    }
}

fn difference(before: &State, after: &State, mod_revision: i64) -> Vec<Event> {
    let deleted = before.values().filter(|kv| !after.contains_key(&kv.key)).map(|kv| {
        (EventType::Delete, KeyValue { key: kv.key.clone(), mod_revision, ..KeyValue::default() })
    });
    let put = after
        .values()
        .filter(|kv| kv.mod_revision == mod_revision)
        .map(|kv| (EventType::Put, kv.clone()));
    let event = |(kind, kv): (EventType, KeyValue)| Event {
        kind: kind.into(),
        prev_kv: before.get(&kv.key).cloned(),
        kv: Some(kv),
    };
    deleted.chain(put).map(event).collect()
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(32))]

    /// One copy gets batches and restarts. The other gets single entries, and is a snapshot of itself.
    #[test]
    fn history_and_past_states_are_those_of_the_model_on_every_copy(
        batches in prop::collection::vec(prop::collection::vec(write(), 1..8), 1..8),
        batches_below_level_7 in 0_usize..8,
    ) {
        let directory = tempfile::tempdir().unwrap();
        let (mut disk, mut memory) = (open(directory.path()), with_history());
        submit(&mut disk, TxnRequest::default()).unwrap();
        let (mut states, mut expected) = (vec![State::new(); 2], Vec::new());
        for (number, writes) in batches.into_iter().enumerate() {
            let level = if number < batches_below_level_7 { 6 } else { 7 };
            disk.follow_level(level);
            memory.follow_level(level);
            let commands: Vec<_> = writes.iter().cloned().map(Write::encode).collect();
            let batch = entries(&commands.iter().map(|command| &command[..]).collect::<Vec<_>>());
            let singly: Vec<_> = batch.chunks(1).flat_map(|one| memory.apply(one).unwrap()).collect();
            prop_assert_eq!(disk.apply(&batch).unwrap(), singly);
            for write in writes {
                let (before, index) = (states.last().unwrap(), i64::try_from(states.len()).unwrap());
                let mut after = before.clone();
                write.run(&mut after, index);
                expected.extend(difference(before, &after, index));
                states.push(after);
            }
            if number == 2 {
                disk.sync().unwrap();
                drop(disk);
                disk = open(directory.path());
                let (body, index) = (dump(&memory), memory.applied().index);
                memory = Kv::new(MemoryEngine::new());
                restore(&mut memory, &body, index).unwrap();
            }
        }
        prop_assert!(dump(&disk) == dump(&memory));
        let last = expected.last().map_or(1, Event::revision);
        for (revision, state) in (0..).zip(&states).skip(1) {
            let found = range(&disk, RangeRequest { revision, ..all().into() }).map(|found| found.kvs);
            let scanned = scan(&mut disk, RangeRequest { revision, ..all().into() });
            prop_assert_eq!(&scanned.map(|(found, _)| found.kvs), &found);
            let pairs = state.values().cloned().collect();
            prop_assert_eq!(found, if revision > last { Err(Refusal::FutureRevision) } else { Ok(pairs) });
            expected.retain(|event| event.revision() >= revision);
            prop_assert_eq!(&events(&disk, revision).unwrap(), &expected);
        }
    }
}

#[test]
fn plain_store_has_no_records_of_its_own_and_its_keys_get_a_history_later() {
    let mut store = Kv::new(MemoryEngine::new());
    apply(&mut store, &["PUT a 1", "PUT a 2"]);
    assert_eq!(dump(&store), b"\0\0\x02\0\x01\0\x09\0\0\0a\x02\0\0\0\0\0\0\x002");
    assert_eq!(range(&store, all().into()), Err(Refusal::NoHistory));
    let before =
        submit(&mut store, PutRequest { prev_kv: true, ..put("a", "3") }).unwrap().prev_kv.unwrap();
    assert_eq!((before.create_revision, before.mod_revision, before.version), (2, 2, 1));
    assert_eq!((events(&store, 2), events(&store, 3).unwrap().len()), (Err(3), 1));
    assert_eq!(dump(&store)[2], 3, "an earlier release must refuse the snapshot");
    let CommandResult::Done(list) = store.query(&"LIST".into()).unwrap() else { panic!() };
    assert_eq!(protocol::kv::list::decode_list(&list).unwrap().pairs.len(), 1);
}

#[test]
fn records_of_the_store_cannot_be_read_or_changed() {
    let (mut store, key) = (with_history(), Bytes::from_static(own::LEDGER));
    assert_eq!(submit(&mut store, put(key.clone(), "")), Err(Refusal::KeyReserved));
    let plain = Command::Del { key: key.clone() }.encode().unwrap();
    let result = store.apply(&entries(&[&plain])).unwrap().remove(0);
    assert_eq!(answer::<PutRequest>(result), Err(Refusal::KeyReserved));
    for keys in [KeyRange::of_key(key.clone()), KeyRange::of_prefix(key), all()] {
        assert_eq!(submit(&mut store, delete(keys)).unwrap().deleted, 0);
    }
}

#[test]
fn history_is_bounded_and_the_largest_event_can_be_read() {
    let mut store = with_history();
    store.follow_level(5);
    for _ in 0..20 {
        submit(&mut store, put(vec![b'k'; MAX_KEY_BYTES], vec![7; MAX_VALUE_BYTES])).unwrap();
    }
    let (body, first) = (dump(&store), events(&store, 1).unwrap_err());
    assert!((body.len() as u64) < MAX_HISTORY_BYTES + (5 << 20));
    let mut copy = Kv::new(MemoryEngine::new());
    copy.begin_restore().unwrap();
    copy.write_restore(&body).unwrap();
    copy.finish_restore(store.applied()).unwrap();
    let revisions: Vec<_> = events(&copy, first).unwrap().iter().map(Event::revision).collect();
    assert_eq!(revisions, (first..=21).collect::<Vec<_>>());
    assert!(revisions.len() >= 10);
}

/// Release 0.1.6 does the same, so the copies stay equal during an upgrade.
#[test]
fn put_that_is_too_large_for_its_level_begins_the_history_only_as_a_request_of_etcd() {
    let (mut store, value) = (Kv::new(MemoryEngine::new()), vec![7; 1020 << 10]);
    let empty = dump(&store);
    let expiring = Command::put_with_ttl("k".into(), value.clone().into(), 9).encode().unwrap();
    let refused = "the value has 1044480 bytes, more than the limit of 1040384";
    assert_eq!(
        store.apply(&entries(&[&expiring])).unwrap(),
        [CommandResult::Refused(refused.into())]
    );
    assert!(dump(&store) == empty);
    assert_eq!(submit(&mut store, put(vec![b'k'], value.clone())), Err(Refusal::TooLarge));
    assert!(dump(&store) != empty && dump(&store).len() < 1000);
    store.follow_level(5);
    submit(&mut store, put(vec![b'k'], value)).unwrap();
}

#[test]
fn large_ranges_and_revisions_come_whole_and_in_order() {
    let mut store = with_history();
    for number in (0..30_u8).rev() {
        submit(&mut store, put(vec![b'k', number], vec![number; 200_000])).unwrap();
    }
    let numbers = |request| {
        let found = range(&store, request).unwrap();
        (found.kvs.iter().map(|kv| kv.key[1]).collect::<Vec<_>>(), found.more, found.count)
    };
    assert_eq!(numbers(all().into()), ((0..30).collect(), false, 30));
    assert_eq!(numbers(RangeRequest { limit: 7, ..all().into() }), ((0..7).collect(), true, 30));
    let oldest = RangeRequest { limit: 2, sort_target: SortTarget::Create.into(), ..all().into() };
    assert_eq!(numbers(oldest), (vec![29, 28], true, 30));
    let newest = RangeRequest {
        sort_order: SortOrder::Descend.into(),
        min_mod_revision: 30,
        ..all().into()
    };
    assert_eq!(numbers(newest), (vec![1, 0], false, 30));
    let too_large = txn(vec![put("a", "").into(), RangeRequest::from(all()).into()]);
    assert_eq!(submit(&mut store, too_large), Err(Refusal::AnswerTooLarge));
    assert_eq!(submit(&mut store, delete(all())).unwrap().deleted, 30);
    let request = HistoryRequest { prev_kv: true, ..HistoryRequest::new(all(), 33) };
    let read = read_history(request, |part| ready(query(&store, part))).now_or_never().unwrap();
    assert!(matches!(read, Ok(History::Changes { events, next: 34, .. }) if events.len() == 30));
}

#[test]
fn deletion_beyond_the_history_is_told_as_compacted_and_a_larger_one_is_refused() {
    let mut store = with_history();
    for number in 0..70_u8 {
        submit(&mut store, put(vec![b'k', number], vec![0; 1_000_000])).unwrap();
    }
    assert_eq!(submit(&mut store, delete(all())), Err(Refusal::TooMuchWork));
    let some = KeyRange { start: "k".into(), end: vec![b'k', 40].into() };
    assert_eq!(submit(&mut store, delete(some)).unwrap().deleted, 40);
    submit(&mut store, put("a", "")).unwrap();
    assert_eq!((events(&store, 73), events(&store, 74).unwrap().len()), (Err(74), 1));
}

/// Found by an example of the crate `etcd-client`.
#[test]
fn first_revision_of_a_new_store_can_be_compacted_once() {
    let mut store = with_history();
    let mut compact = || submit(&mut store, CompactionRequest { revision: 1 }).map(drop);
    assert_eq!([compact(), compact()], [Ok(()), Err(Refusal::Compacted)]);
}

#[test]
fn compaction_and_a_loaded_state_end_the_history() {
    let mut store = with_history();
    apply(&mut store, &["PUT a 1", "PUT a 2", "PUT a 3"]);
    let mut compact = |revision| submit(&mut store, CompactionRequest { revision }).map(drop);
    let expected = [Err(Refusal::FutureRevision), Ok(()), Err(Refusal::Compacted)];
    assert_eq!([compact(5), compact(3), compact(3)], expected);
    let at = |revision| {
        range(&store, RangeRequest { revision, ..all().into() }).map(|it| it.kvs[0].version)
    };
    assert_eq!((at(2), at(3), events(&store, 2)), (Err(Refusal::Compacted), Ok(2), Err(3)));
    let body = dump(&store);
    restore(&mut store, &body, 1000).unwrap();
    assert_eq!(events(&store, 6), Err(1000), "the old cluster may have had a revision 5");
    apply(&mut store, &["-", "PUT a 4"]);
    assert_eq!((events(&store, 6), events(&store, 1000).unwrap().len()), (Err(1000), 1));
}

#[test]
fn comparisons_see_the_state_before_the_transaction_and_reads_see_its_writes() {
    let mut store = with_history();
    apply(&mut store, &["PUT a 1"]);
    let has_value = |key: &'static str, value: &'static str| {
        let target = CompareTarget::Value.into();
        let compare =
            Compare { target, key: key.into(), value: value.into(), ..Compare::default() };
        let nested = TxnRequest { compare: vec![compare], ..TxnRequest::default() };
        RequestOp { request_txn: Some(nested.into()), ..RequestOp::default() }
    };
    let read = |revision| RangeRequest { revision, ..all().into() }.into();
    let request =
        txn(vec![put("a", "2").into(), has_value("a", "1"), has_value("b", ""), read(0), read(2)]);
    let answers = submit(&mut store, request).unwrap().responses;
    assert_eq!(
        [1, 2].map(|at| answers[at].response_txn.as_ref().unwrap().succeeded),
        [true, false]
    );
    assert_eq!(
        [3, 4].map(|at| &answers[at].response_range.as_ref().unwrap().kvs[0].value),
        ["2", "1"]
    );
}

/// Found in a review: the watcher got neither the deletion, nor the news that it is lost.
#[test]
fn history_of_an_emptied_store_does_not_reach_back() {
    let mut store = Kv::new(MemoryEngine::new());
    apply(&mut store, &["PUT a 1", "DEL a"]);
    submit(&mut store, put("b", "")).unwrap();
    assert_eq!((events(&store, 2), events(&store, 1).unwrap().len()), (Err(3), 1));
}

/// Found in a review: each range passed all deleted keys again, and none of them counted.
#[test]
fn ranges_over_deleted_keys_count_as_work() {
    let mut store = with_history();
    let puts: Vec<_> = (0..6000).map(|key| format!("PUT {key} v")).collect();
    apply(&mut store, &puts.iter().map(String::as_str).collect::<Vec<_>>());
    assert_eq!(submit(&mut store, txn(vec![delete(all()).into(); 128])), Err(Refusal::TooMuchWork));
    assert_eq!(submit(&mut store, delete(all())).unwrap().deleted, 6000);
}

/// Found in a review: a node that gave up an old call deleted the key of the holder.
#[test]
fn place_that_was_entered_again_is_not_withdrawn() {
    let (mut store, mut place) = (with_history(), protocol::etcd::Place::new("job".into(), 0));
    for is_withdrawn in [true, false] {
        place.entered(&submit(&mut store, place.enter(Bytes::new())).unwrap());
        if !is_withdrawn {
            submit(&mut store, place.enter(Bytes::new())).unwrap();
        }
        assert_eq!(submit(&mut store, place.withdraw()).unwrap().succeeded, is_withdrawn);
    }
}
