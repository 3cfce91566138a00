//! Scans give what a range in the log gives, at any size and whatever happens between their steps.

use proptest::prelude::*;
use prost::Message;
use protocol::etcd::inquiry::{self, Part, Scanned};
use protocol::etcd::messages::{
    CompactionRequest, Compare, RangeRequest, RangeResponse, RequestOp, TxnRequest, TxnResponse,
};
use protocol::etcd::{KeyRange, Refusal};

use super::history_tests::{all, delete, encoded, put, range, submit, txn};
use super::reader::{Span, Values};
use super::scan::{MAX_IDLE, MAX_SCANS};
use super::tests::{dump, entries, open, restore};
use super::*;

pub(super) fn inquire<A: Message + Default>(
    store: &dyn Machine,
    inquiry: Inquiry,
) -> Result<A, Refusal> {
    match store.query(&inquiry.into_query()).unwrap() {
        CommandResult::Done(answer) => Ok(A::decode(answer).unwrap()),
        CommandResult::Refused(text) => Err(Refusal::of(&text).unwrap()),
        CommandResult::Skipped => panic!("no result"),
    }
}

/// Returns the answer, and the number of steps. Each step is asked for twice.
fn scan_txn(
    store: &mut dyn Machine,
    txn: TxnRequest,
    mut between: impl FnMut(&mut dyn Machine),
) -> Result<(TxnResponse, u64), Refusal> {
    let (mut part, mut step) = (inquire::<Scanned>(store, Inquiry::open(txn, Some(7)))?.part, 0);
    let mut next = || {
        between(store);
        step += 1;
        let [first, again] = [(); 2].map(|()| inquire::<Scanned>(store, Inquiry::next(7, step)));
        assert!(first.is_err() || first == again);
        first.map(|it| it.part)
    };
    while part == Some(Part::Measuring(())) {
        part = next()?;
    }
    let answer = match part {
        Some(Part::Whole(answer)) => answer,
        Some(Part::Frame(mut frame)) => {
            for (range, mut left) in inquiry::ranges(&mut frame.answer).into_iter().zip(frame.sizes)
            {
                while left > 0 {
                    let Some(Part::Pairs(pairs)) = next()? else { panic!("no pairs") };
                    assert!(pairs.len() < 3 << 20);
                    left -= pairs.len() as u64;
                    range.merge(pairs).unwrap();
                }
            }
            frame.answer
        }
        other => panic!("{other:?}"),
    };
    inquire::<()>(store, Inquiry::Close(7))?;
    Ok((answer, step + 1))
}

fn only_range((mut answer, steps): (TxnResponse, u64)) -> (RangeResponse, u64) {
    (answer.responses.remove(0).response_range.unwrap(), steps)
}

pub(super) fn scan(
    store: &mut dyn Machine,
    request: RangeRequest,
) -> Result<(RangeResponse, u64), Refusal> {
    scan_txn(store, txn(vec![request.into()]), |_| ()).map(only_range)
}

/// Puts the keys `k/00000` and so on, a hundred in each entry.
fn fill(store: &mut dyn Machine, keys: std::ops::Range<usize>, value: impl Fn(usize) -> Vec<u8>) {
    store.follow_level(7);
    for keys in keys.collect::<Vec<_>>().chunks(100) {
        let puts = keys.iter().map(|key| put(format!("k/{key:05}"), value(*key)).into());
        submit(store, txn(puts.collect())).unwrap();
    }
}

fn request() -> impl Strategy<Value = RangeRequest> {
    let key = || (0..220).prop_map(|key| Bytes::from(format!("k/{key:05}")));
    let end = prop_oneof![key(), Just(Bytes::new()), Just("l".into()), Just("\0".into())];
    let rarely = || prop_oneof![3 => Just(0), 1 => 1_i64..8];
    let limit = prop_oneof![Just(0), 1_i64..5, 100_i64..210];
    let order = prop_oneof![Just((0, 0)), (0..3, 0..5)];
    let flags = (prop::bool::weighted(0.2), prop::bool::weighted(0.1));
    ((key(), end), (limit, 0_i64..8, order), flags, [rarely(), rarely(), rarely(), rarely()])
        .prop_map(
            |(
                (key, range_end),
                (limit, revision, (sort_order, sort_target)),
                (keys_only, count_only),
                filters,
            )| {
                let [min_mod_revision, max_mod_revision, min_create_revision, max_create_revision] =
                    filters;
                RangeRequest {
                    key,
                    range_end,
                    limit,
                    revision,
                    sort_order,
                    sort_target,
                    serializable: false,
                    keys_only,
                    count_only,
                    min_mod_revision,
                    max_mod_revision,
                    min_create_revision,
                    max_create_revision,
                }
            },
        )
}

#[test]
fn scan_gives_what_a_range_in_the_log_gives() {
    let directory = tempfile::tempdir().unwrap();
    let mut store = open(directory.path());
    let value = |round: usize| {
        move |key: usize| {
            vec![(key * round).to_le_bytes()[0]; [0, 9, 1100, 14_000][(key + round) % 4]]
        }
    };
    fill(&mut store, 0..200, value(1));
    fill(&mut store, 50..120, value(2));
    submit(&mut store, delete(KeyRange { start: "k/00100".into(), end: "k/00140".into() }))
        .unwrap();
    store.sync().unwrap();
    fill(&mut store, 130..210, value(3));
    submit(&mut store, delete(KeyRange::of_prefix("k/0000".into()))).unwrap();
    let store = std::cell::RefCell::new(store);
    proptest!(ProptestConfig::with_cases(150), |(request in request())| {
        let expected = range(&*store.borrow(), request.clone());
        prop_assert!(scan(&mut *store.borrow_mut(), request).map(|it| it.0) == expected);
    });
}

/// Found with Kubernetes: such a range was refused, or ended with `compacted`.
#[test]
fn long_answer_is_one_view_among_writes_merges_and_compactions() {
    let directory = tempfile::tempdir().unwrap();
    let mut store = open(directory.path());
    fill(&mut store, 0..1000, |key| vec![key.to_le_bytes()[0]; 9000]);
    let past = store.applied().index.cast_signed();
    fill(&mut store, 200..400, |_| vec![1; 9000]);
    store.sync().unwrap();
    let requests = [RangeRequest { revision: past, ..all().into() }, all().into()];
    let expected = requests.clone().map(|request| range(&store, request).unwrap());
    let nested = txn(vec![requests[1].clone().into()]);
    let nested = RequestOp { request_txn: Some(nested.into()), ..RequestOp::default() };
    let fails = Compare { key: "k/00001".into(), ..Compare::default() };
    let both = TxnRequest {
        compare: vec![fails],
        failure: vec![requests[0].clone().into(), nested],
        ..TxnRequest::default()
    };
    let disturb = |store: &mut dyn Machine| {
        submit(store, delete(all())).unwrap();
        fill(store, 950..1000, |_| vec![2; 20_000]);
        let revision = store.applied().index.cast_signed();
        submit(store, CompactionRequest { revision }).unwrap();
        store.sync().unwrap();
    };
    let (mut answer, steps) = scan_txn(&mut store, both, disturb).unwrap();
    assert!(steps > 20 && !answer.succeeded);
    assert!(inquiry::ranges(&mut answer).into_iter().map(|it| &*it).eq(&expected));
}

#[test]
fn pages_of_a_list_do_not_count_all_keys_again() {
    let mut store = Kv::new(MemoryEngine::new());
    fill(&mut store, 0..30_000, |_| vec![1]);
    let revision = store.applied().index.cast_signed();
    let (whole, steps) = scan(&mut store, all().into()).unwrap();
    assert!(steps > 4 && whole.kvs.len() == 30_000 && whole.kvs.is_sorted_by_key(|kv| &kv.key));
    submit(&mut store, delete(KeyRange::of_prefix("k/29".into()))).unwrap();
    for first in (0..30_000).step_by(2_500) {
        let key = format!("k/{first:05}").into();
        let (page, steps) =
            scan(&mut store, RangeRequest { key, limit: 9, revision, ..all().into() }).unwrap();
        assert_eq!((page.count, page.more, steps), (30_000 - first, true, 1), "from {first}");
    }
    let counted = scan(&mut store, RangeRequest { count_only: true, ..all().into() }).unwrap();
    assert_eq!((counted.0.count, counted.1), (29_000, 3));
}

#[test]
fn counting_reads_no_long_value_and_a_replaced_one_leaves_nothing() {
    let directory = tempfile::tempdir().unwrap();
    let mut store = open(directory.path());
    fill(&mut store, 0..300, |_| vec![7; 15_000]);
    store.sync().unwrap();
    let body = dump(&store);
    for _ in ["written", "restored"] {
        let short = store.engine.pairs_in(Span::between(b"k", b"l"), Values::Short);
        assert!(short.map(|pair| pair.unwrap().1.len()).sum::<usize>() < 300 * 30);
        let (found, steps) =
            scan(&mut store, RangeRequest { keys_only: true, ..all().into() }).unwrap();
        assert_eq!((found.count, steps), (300, 1));
        assert!(dump(&store) == body);
        restore(&mut store, &body, 3).unwrap();
    }
    // Each stub needs the next value, so one that was left would be found here.
    store.apply(&entries(&[b"PUT k/00001 short", b"DEL k/00002"])).unwrap();
    let before = dump(&store);
    store.sync().unwrap();
    drop(store);
    assert!(dump(&open(directory.path())) == before);
    assert_eq!(std::fs::read(directory.path().join("synced")).unwrap()[0], 5);
}

#[test]
fn scans_are_bounded_and_end_when_idle_or_restored() {
    let mut store = Kv::new(MemoryEngine::new());
    fill(&mut store, 0..100, |_| vec![7; 10_000]);
    let long = || txn(vec![RangeRequest::from(all()).into()]);
    let has =
        |store: &dyn Machine, inquiry| inquire::<Scanned>(store, inquiry).unwrap().part.is_some();
    assert!(!has(&store, Inquiry::open(long(), None)));
    let opened = (0..20).filter(|id| has(&store, Inquiry::open(long(), Some(*id)))).count();
    assert_eq!(opened, MAX_SCANS);
    assert!(
        has(&store, Inquiry::open(TxnRequest::default(), Some(99))),
        "a short one needs no room"
    );
    assert!(has(&store, Inquiry::next(1, 1)) && !has(&store, Inquiry::next(2, 2)));
    locked(&store.scans).expire(Instant::now() + MAX_IDLE);
    assert!(!has(&store, Inquiry::next(1, 2)) && has(&store, Inquiry::open(long(), Some(1))));
    let body = dump(&store);
    restore(&mut store, &body, 1).unwrap();
    assert!(!has(&store, Inquiry::next(1, 1)));
    let writes = Inquiry::open(txn(vec![put("a", "").into()]), None);
    assert!(inquire::<Scanned>(&store, writes.clone()).is_err());
    let results = store.apply(&entries(&[&writes.into_query(), &encoded(put("b", ""))])).unwrap();
    assert!(matches!(results[..], [CommandResult::Refused(_), CommandResult::Done(_)]));
}
