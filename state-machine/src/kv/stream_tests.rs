//! Invalid snapshots are refused with a reason, and the old state stays.

use protocol::machine::RestoreError;
use protocol::machine::snapshot::SnapshotReader;

use super::tests::{apply, dump, open};
use super::*;
use crate::server::host::Host;
use crate::test_support::{attached, batch};

type TestHost = Host<Kv<DiskEngine>, ()>;

const PLACE: LogId = LogId { term: 2, index: 40 };
const PIECE_BYTES: usize = 100;

/// Returns the pieces of a snapshot with this content.
fn pieces(name: &str, body: Vec<u8>) -> Vec<Vec<u8>> {
    let mut reader = SnapshotReader::new(name, PLACE, Box::new(std::io::Cursor::new(body)));
    let mut pieces = Vec::new();
    while !reader.is_at_end() {
        pieces.push(reader.next_piece(PIECE_BYTES).unwrap());
    }
    pieces
}

fn state(host: &TestHost) -> (Vec<u8>, LogId) {
    (dump(host.machine()), host.machine().applied())
}

#[test]
fn damaged_snapshot_streams_are_refused() {
    let mut source = Kv::new(MemoryEngine::new());
    for key in 0..60 {
        apply(&mut source, &[&format!("PUT key-{key} {}", "v".repeat(key))]);
    }
    let body = dump(&source);
    let whole = pieces("kv", body.clone());
    let last = whole.len() - 1;

    let changed = |change: &dyn Fn(&mut Vec<Vec<u8>>)| {
        let mut all = whole.clone();
        change(&mut all);
        all
    };
    let cases = [
        ("cut short", whole[..last].to_vec()),
        ("empty", Vec::new()),
        ("flipped", changed(&|all| all[last / 2][PIECE_BYTES / 2] ^= 1)),
        ("a piece lost", changed(&|all| drop(all.remove(last / 2)))),
        ("a piece repeated", changed(&|all| all.insert(last / 2, whole[last / 2].clone()))),
        ("pieces in another order", changed(&|all| all.swap(last / 2, last / 2 + 1))),
        ("longer", changed(&|all| all[last].push(0))),
        ("of another machine", pieces("register", body.clone())),
        ("not a dump", pieces("kv", b"no pairs at all, but a good checksum".to_vec())),
        ("half a pair at its end", pieces("kv", body[..body.len() - 1].to_vec())),
    ];

    let directory = tempfile::tempdir().unwrap();
    let mut host: TestHost = attached(open(directory.path()));
    let old = batch(1, 1, &["PUT key-1 old", "PUT old old"]);
    host.apply(Instant::now(), &old, ()).unwrap();
    let before = state(&host);
    for (name, pieces) in cases {
        let error = host.load(PLACE, &pieces).unwrap_err();
        assert!(matches!(error, RestoreError::BadSnapshot { .. }), "{name}: {error}");
        assert_eq!(state(&host), before, "{name}");
        assert!(!directory.path().join("store-2").exists(), "{name}: something is left behind");
    }
    assert_eq!(host.load(PLACE, &whole).unwrap().applied_index, PLACE.index);
    assert_eq!(state(&host), (body, PLACE));
}
