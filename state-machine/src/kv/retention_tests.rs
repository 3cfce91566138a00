//! The limit of the history, and what watches get when it or a compaction has taken a part.

use std::future::ready;

use futures_util::FutureExt;
use protocol::etcd::inquiry::Retention;
use protocol::etcd::messages::{
    CompactionRequest, KeyValue, LeaseGrantRequest, LeaseRevokeRequest, LeaseTimeToLiveRequest,
    PutRequest, RangeRequest,
};
use protocol::etcd::{History, HistoryRequest, KeyRange, Refusal, read_history};
use protocol::machine::agenda::Event;

use super::history_tests::{all, events, put, query, range, submit};
use super::scan_tests::{inquire, scan};
use super::tests::{dump, restore};
use super::*;

fn at_level(level: Level) -> Kv<MemoryEngine> {
    let mut store = Kv::new(MemoryEngine::new());
    store.follow_level(level);
    store
}

fn send(store: &mut dyn Machine, set: impl FnOnce(&mut Event)) {
    let mut event = Event::default();
    set(&mut event);
    store.apply(&[Entry::with_event(&event, 0)]).unwrap();
}

fn set_limit(store: &mut dyn Machine, mib: u64) {
    send(store, |event| event.history_bytes = Some(mib << 20));
}

fn retention(store: &dyn Machine) -> Retention {
    inquire(store, Inquiry::Retention(())).unwrap()
}

/// Returns the revision.
fn write(store: &mut dyn Machine, key: &'static str, bytes: usize, times: usize) -> i64 {
    for _ in 0..times {
        submit(store, put(key, vec![7; bytes])).unwrap();
    }
    store.applied().index.cast_signed()
}

/// Returns the number of a key's changes from a revision on, or `None` if they are compacted.
fn watch(store: &dyn Machine, key: &'static str, from: i64, has_begun: bool) -> Option<usize> {
    let (mut request, mut count) = (HistoryRequest::new(KeyRange::of_key(key.into()), from), 0);
    let ask = |part| {
        ready(if has_begun {
            inquire(store, Inquiry::follow(part, true))
        } else {
            query(store, part)
        })
    };
    loop {
        let read = read_history(request.clone(), ask).now_or_never().unwrap().unwrap();
        let History::Changes { events, next, has_more } = read else { return None };
        (count, request.from_revision) = (count + events.len(), next);
        if !has_more {
            return Some(count);
        }
    }
}

#[test]
fn limit_is_set_by_the_log_and_only_from_level_7_on() {
    let mut store = at_level(6);
    set_limit(&mut store, 100);
    assert_eq!(retention(&store), Retention::default());
    let first = write(&mut store, "a", 1, 1);
    write(&mut store, "b", 500_000, 20);
    store.follow_level(7);
    send(&mut store, |event| event.first_history_bytes = Some(64 << 20));
    send(&mut store, |event| event.first_history_bytes = Some(1 << 20));
    write(&mut store, "b", 500_000, 30);
    assert_eq!(events(&store, first).unwrap().len(), 51);
    let old = scan(&mut store, RangeRequest { revision: first, ..all().into() }).unwrap();
    assert_eq!((old.0.count, old.1), (1, 1), "it reads no value of the other key");
    assert_eq!(dump(&store)[2], 4, "an earlier release must refuse the snapshot");
    set_limit(&mut store, 8);
    let Retention { limit_bytes, bytes, first_revision, .. } = retention(&store);
    assert!(limit_bytes == Some(8 << 20) && (6 << 20..8 << 20).contains(&bytes), "{bytes}");
    assert_eq!(events(&store, first), Err(first_revision));
}

#[test]
fn only_a_revision_that_the_limit_has_taken_is_a_miss_and_can_still_be_compacted() {
    let mut store = at_level(7);
    set_limit(&mut store, 1);
    let [compacted, cut] = [write(&mut store, "a", 1, 2), write(&mut store, "a", 1, 2)];
    submit(&mut store, CompactionRequest { revision: compacted }).unwrap();
    write(&mut store, "a", 300_000, 6);
    let misses_at = |store: &dyn Machine, revision| {
        assert_eq!(
            range(store, RangeRequest { revision, ..all().into() }),
            Err(Refusal::Compacted)
        );
        retention(store).misses
    };
    assert_eq!([misses_at(&store, compacted - 1), misses_at(&store, cut - 1)], [0, 1]);
    let mut compact = || submit(&mut store, CompactionRequest { revision: cut }).map(drop);
    assert_eq!([compact(), compact()], [Ok(()), Err(Refusal::Compacted)]);
    assert_eq!(misses_at(&store, cut - 1), 1);
}

/// Found with 40 clients that wrote values of 1 MB.
#[test]
fn changes_of_other_keys_end_no_watch() {
    let mut store = at_level(7);
    set_limit(&mut store, 2);
    let from = write(&mut store, "quiet", 1, 1) + 1;
    write(&mut store, "big", 500_000, 10);
    let last = write(&mut store, "quiet", 1, 1);
    for has_begun in [false, true] {
        assert_eq!(
            ["quiet", "big"].map(|key| watch(&store, key, from, has_begun)),
            [Some(1), None]
        );
    }
    let revision = write(&mut store, "other", 20_000, 3);
    submit(&mut store, CompactionRequest { revision }).unwrap();
    assert_eq!(
        [false, true].map(|has_begun| watch(&store, "quiet", last, has_begun)),
        [None, Some(1)]
    );
    let body = dump(&store);
    restore(&mut store, &body, 1000).unwrap();
    assert_eq!(watch(&store, "quiet", last, true), None, "the old cluster may have gone on");
}

#[test]
fn large_compaction_takes_several_entries_and_outlines_are_bounded() {
    let mut store = at_level(7);
    set_limit(&mut store, 200);
    let key = Bytes::from(vec![b'k'; 4000]);
    for _ in 0..4500 {
        submit(&mut store, put(key.clone(), vec![1; 300])).unwrap();
    }
    let revision = store.applied().index.cast_signed();
    submit(&mut store, CompactionRequest { revision }).unwrap();
    assert_eq!(events(&store, revision - 1), Err(revision));
    let mut wakes = 0;
    while store.agenda().unwrap().wake_at_ms.is_some() {
        send(&mut store, |_| ());
        wakes += 1;
    }
    assert!(wakes > 0 && dump(&store).len() < 7 << 20, "{wakes} entries");
    assert_eq!([2, revision - 400].map(|from| watch(&store, "other", from, true)), [None, Some(0)]);
}

#[test]
fn lease_with_more_values_than_an_entry_may_keep_ends_no_watch() {
    let mut store = at_level(7);
    let lease = submit(&mut store, LeaseGrantRequest { ttl: 9, id: 0 }).unwrap().id;
    for key in 0..50_u8 {
        submit(&mut store, PutRequest { lease, ..put(vec![b'k', key], vec![0; 1_500_000]) })
            .unwrap();
    }
    submit(&mut store, LeaseRevokeRequest { id: lease }).unwrap();
    let revoked = write(&mut store, "a", 1, 1) - 1;
    assert_eq!(watch(&store, "a", revoked - 3, true), Some(1));
    assert_eq!(events(&store, revoked).unwrap().len(), 51);
    let before = RangeRequest { revision: revoked - 1, ..all().into() };
    assert_eq!(range(&store, before), Err(Refusal::Compacted));
    assert_eq!(retention(&store).misses, 1);
}

#[test]
fn imported_keys_keep_their_revisions_and_leases() {
    let kv = |key: &'static str, lease| KeyValue {
        key: key.into(),
        create_revision: 3,
        mod_revision: 8,
        version: 2,
        value: "v".into(),
        lease,
    };
    let read = |pairs: Vec<KeyValue>| {
        let leases = [ImportedLease::new(-5, 60, vec!["b".into()])];
        let mut body = Vec::new();
        let mut reader = import((9, 0), &leases, pairs.into_iter().map(Ok)).unwrap();
        reader.read_to_end(&mut body).map(|_| body)
    };
    let (pairs, mut store) = (vec![kv("\0", 0), kv("a", 0), kv("b", -5)], at_level(7));
    restore(&mut store, &read(pairs.clone()).unwrap(), 500).unwrap();
    assert_eq!((range(&store, all().into()).unwrap().kvs, events(&store, 1)), (pairs, Err(500)));
    let lease = submit(&mut store, LeaseTimeToLiveRequest { id: -5, keys: true }).unwrap();
    assert_eq!((lease.granted_ttl, lease.keys), (60, vec!["b".into()]));
    let refused =
        read(vec![KeyValue { value: vec![0; 2 << 20].into(), ..kv("big", 0) }]).unwrap_err();
    assert!(refused.to_string().contains("\"big\": its value has 2097152 bytes"), "{refused}");
}
