//! The store while another thread writes its changes, and many reads in one call.

use std::time::Instant;

use protocol::machine::Reads;

use super::tests::{apply, dump, open};
use super::*;
use crate::test_support::{attached, batch};

#[test]
fn state_is_the_same_while_a_sync_runs_in_the_background() {
    let directory = tempfile::tempdir().unwrap();
    let (mut disk, mut model) = (open(directory.path()), Kv::new(MemoryEngine::new()));
    for round in 0..200 {
        let (put, del) = (format!("PUT k{} {round}", round % 7), format!("DEL k{}", round % 5));
        let commands = [&*put, "INCR n", &del, "GET k3"];
        assert_eq!(apply(&mut disk, &commands), apply(&mut model, &commands));
        disk.begin_sync().unwrap();
        assert_eq!(dump(&disk), dump(&model), "round {round}");
    }
    assert!(disk.durable_index() < disk.applied().index, "the last sync has not been seen to end");
    let began = Instant::now();
    while disk.check().unwrap().is_some() {
        assert!(began.elapsed() < Duration::from_mins(1), "the sync does not end");
        std::thread::yield_now();
    }
    assert_eq!(disk.durable_index(), model.applied().index);
    drop(disk);
    assert_eq!(dump(&open(directory.path())), dump(&model));
}

#[test]
fn answers_to_many_queries_end_when_they_are_large_or_slow() {
    let mut host = attached(Kv::new(MemoryEngine::new()));
    let put = format!("PUT large {}", "v".repeat(200_000));
    host.apply(Instant::now(), &batch(1, 1, &[put]), ()).unwrap();
    let ask = |boot, min_applied_index, queries: &[&'static str]| {
        let queries = queries.iter().map(|query| Bytes::from(*query)).collect();
        let answers = host
            .read(&Reads { min_applied_index, queries, ..Reads::one(boot, "") }, || true)
            .unwrap();
        answers.map(|answers| answers.len()).ok()
    };
    assert_eq!(ask(1, 1, &["GET a", "nonsense", "GET large", "GET b"]), Some(4));
    assert_eq!(ask(1, 1, &["GET large"; 9]), Some(2));
    assert_eq!((ask(2, 1, &["GET a"]), ask(1, 2, &["GET a"])), (None, None));
    let slow = Reads { queries: vec!["GET a".into(); 9], ..Reads::one(1, "") };
    assert_eq!(host.read(&slow, || false).unwrap().unwrap().len(), 1);
}
