//! Tests the receiver with files from a store, without a network.

use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use tokio::sync::mpsc;

use super::Receiver;
use crate::consensus::{Index, LogId, Membership, NodeId, NodeInfo, SnapshotMeta, Term};
use crate::membership::node::Node;
use crate::observe::counters::Metrics;
use crate::peer::peer_contract::{SnapshotOffer, SnapshotPiece, SnapshotRefusal};
use crate::pipeline::digest_entries::EntriesEvent;
use crate::pipeline::local_snapshots::LocalSnapshots;
use crate::session::Sessions;
use crate::snapshots::storage::{Store, StoredSnapshot};
use crate::wal::RealDisk;

const CLUSTER: u128 = 7;
const LEADER: NodeId = NodeId(1);
const PIECE_BYTES: usize = 64 << 10;

fn store(dir: &Path) -> Store {
    Store::open(Arc::new(RealDisk), dir, Some(CLUSTER), 2).unwrap().0
}

/// Takes a snapshot up to `index`. Its session table is three entries newer.
pub(super) fn take(store: &Store, index: u64) -> (StoredSnapshot, Vec<u8>) {
    let last = LogId::new(Term(2), Index(index));
    let nodes = [(LEADER, NodeInfo::default())].into();
    let membership = Membership { voters: [LEADER].into(), nodes, ..Membership::default() };
    let meta = SnapshotMeta { last, membership, membership_index: Index(1) };
    let session_table = Sessions::after(Index(index + 3)).session_table();
    let mut taking = store.take(&meta, CLUSTER, &session_table.encode()).unwrap();
    taking.push(&vec![0xAB; 300_000]).unwrap();
    let taken = taking.finish().unwrap();
    let file = store.read(&taken).unwrap();
    let mut bytes = Vec::new();
    while (bytes.len() as u64) < taken.bytes {
        bytes.extend(file.read_at(bytes.len() as u64, PIECE_BYTES).unwrap());
    }
    (taken, bytes)
}

/// A snapshot of another node, and its file.
fn snapshot(index: u64) -> (StoredSnapshot, Vec<u8>) {
    take(&store(tempfile::tempdir().unwrap().path()), index)
}

fn offer(of: &StoredSnapshot, term: u64) -> SnapshotOffer {
    SnapshotOffer { term: Term(term), id: of.id.0, meta: of.meta.clone(), bytes: of.bytes }
}

/// The piece of a file that starts at `offset`.
fn piece(of: &StoredSnapshot, file: &[u8], term: u64, offset: usize) -> SnapshotPiece {
    let end = file.len().min(offset + PIECE_BYTES);
    let bytes = Bytes::copy_from_slice(&file[offset..end]);
    SnapshotPiece { term: Term(term), id: of.id.0, offset: offset as u64, bytes }
}

/// A receiving node, and the events of its first stage.
struct Follower {
    receiver: Receiver,
    heard: mpsc::Receiver<EntriesEvent>,
    dir: tempfile::TempDir,
}

impl Follower {
    fn new() -> Self {
        Self::in_directory(tempfile::tempdir().unwrap())
    }

    fn in_directory(dir: tempfile::TempDir) -> Self {
        let node = Node::for_tests(&dir.path().join("raft"));
        node.adopt_cluster(CLUSTER).unwrap();
        let (failed, _failures) = mpsc::channel(1);
        let (inbox, heard) = mpsc::channel(8);
        let local_snapshots = LocalSnapshots::new(store(&dir.path().join("snapshots")), failed);
        let metrics = Arc::<Metrics>::default();
        let receiver = Receiver::new(local_snapshots, node, inbox, metrics);
        Self { receiver, heard, dir }
    }

    fn restart(self) -> Self {
        let Self { receiver, heard, dir } = self;
        drop((receiver, heard));
        Self::in_directory(dir)
    }

    /// Writes the pieces from `have` to `until`. Returns how many bytes have arrived.
    async fn write(&self, of: &StoredSnapshot, file: &[u8], mut have: u64, until: u64) -> u64 {
        while have < until {
            let next = piece(of, file, 2, usize::try_from(have).unwrap());
            have = self.receiver.write(LEADER, next).await.unwrap();
        }
        have
    }

    fn received(&mut self) -> SnapshotMeta {
        let Ok(EntriesEvent::SnapshotReceived { meta, session_table }) = self.heard.try_recv()
        else {
            panic!("no event for the first stage");
        };
        assert!(session_table.covers(&meta));
        meta
    }
}

/// Found by simulation: all bytes had arrived, but the file was not renamed, and the leader offered
/// it again and again.
#[tokio::test]
async fn complete_but_unnamed_snapshot_is_finished_when_offered() {
    let (taken, file) = snapshot(9);
    let mut follower = Follower::new();
    let mut part = follower.receiver.local_snapshots().store().receive(&taken, CLUSTER).unwrap();
    assert_eq!(part.push(0, &file).unwrap(), taken.bytes);
    drop(part);
    follower = follower.restart();
    assert_eq!(follower.receiver.offer(LEADER, offer(&taken, 2)).await, Ok(taken.bytes));
    assert_eq!(follower.received(), taken.meta);
    assert_eq!(follower.receiver.local_snapshots().store().newest(), Some(taken));
}

#[tokio::test]
async fn snapshot_transfer_resumes_after_receiver_restart() {
    let (taken, file) = snapshot(9);
    let mut follower = Follower::new();
    assert_eq!(follower.receiver.offer(LEADER, offer(&taken, 2)).await, Ok(0));
    let have = follower.write(&taken, &file, 0, 2 * PIECE_BYTES as u64).await;
    assert_eq!(
        follower.receiver.offer(LEADER, offer(&taken, 2)).await.map(|at| at <= have),
        Ok(true)
    );
    follower = follower.restart();
    let have = follower.receiver.offer(LEADER, offer(&taken, 2)).await.unwrap();
    assert!(have > 0, "received frames survive the restart");
    assert_eq!(follower.write(&taken, &file, have, taken.bytes).await, taken.bytes);
    assert_eq!(follower.received(), taken.meta);
    // The leader did not get the answer.
    assert_eq!(follower.receiver.offer(LEADER, offer(&taken, 2)).await, Ok(taken.bytes));
    assert_eq!(follower.received(), taken.meta);
}

#[tokio::test]
async fn stalled_snapshot_transfer_is_deleted() {
    let (taken, file) = snapshot(9);
    let mut follower = Follower::new();
    let part = follower.dir.path().join("snapshots/incoming.part");
    for restarts in [false, true] {
        assert_eq!(follower.receiver.offer(LEADER, offer(&taken, 2)).await, Ok(0));
        let have = follower.write(&taken, &file, 0, PIECE_BYTES as u64).await;
        let progress = follower.receiver.drop_if_stalled(None).await;
        follower.write(&taken, &file, have, have + 1).await;
        let progress = follower.receiver.drop_if_stalled(progress).await;
        assert!(part.exists(), "the transfer has made progress");
        if restarts {
            follower = follower.restart();
            follower.receiver.drop_if_stalled(None).await;
        } else {
            follower.receiver.drop_if_stalled(progress).await;
        }
        assert!(!part.exists());
    }
}

#[tokio::test]
async fn unexpected_snapshot_pieces_are_ignored() {
    let (taken, file) = snapshot(9);
    let mut follower = Follower::new();
    let first = piece(&taken, &file, 2, 0);
    let early = follower.receiver.write(LEADER, first.clone()).await;
    assert_eq!(early, Err(SnapshotRefusal::Superseded), "nothing was offered");
    follower.receiver.offer(LEADER, offer(&taken, 2)).await.unwrap();
    let have = follower.receiver.write(LEADER, first.clone()).await.unwrap();
    assert_eq!(follower.receiver.write(LEADER, first.clone()).await, Ok(have), "repeated");
    let far = piece(&taken, &file, 2, 3 * PIECE_BYTES);
    let lost = SnapshotRefusal::WrongOffset { have, got: far.offset };
    assert_eq!(follower.receiver.write(LEADER, far).await, Err(lost));
    for (from, term) in [(NodeId(3), 2), (LEADER, 1)] {
        let foreign = follower.receiver.write(from, piece(&taken, &file, term, PIECE_BYTES)).await;
        assert_eq!(foreign, Err(SnapshotRefusal::Superseded), "from {from} in term {term}");
    }
    assert_eq!(follower.write(&taken, &file, have, taken.bytes).await, taken.bytes);
    assert_eq!(follower.received(), taken.meta);
}

#[tokio::test]
async fn newer_leader_replaces_snapshot_transfer() {
    let (old, old_file) = snapshot(9);
    let (new, new_file) = snapshot(9);
    let mut follower = Follower::new();
    follower.receiver.offer(LEADER, offer(&old, 2)).await.unwrap();
    follower.write(&old, &old_file, 0, PIECE_BYTES as u64).await;
    let newer = NodeId(2);
    let begun = follower.receiver.offer(newer, offer(&new, 3)).await;
    assert_eq!(begun, Ok(0), "the received part is from another file");
    let late = follower.receiver.write(LEADER, piece(&old, &old_file, 2, PIECE_BYTES)).await;
    assert_eq!(late, Err(SnapshotRefusal::Superseded));
    let late = follower.receiver.offer(LEADER, offer(&old, 2)).await;
    assert_eq!(late, Err(SnapshotRefusal::Superseded));
    let mut have = 0;
    while have < new.bytes {
        let next = piece(&new, &new_file, 3, usize::try_from(have).unwrap());
        have = follower.receiver.write(newer, next).await.unwrap();
    }
    assert_eq!(follower.received(), new.meta);
}

#[tokio::test]
async fn corrupted_snapshot_transfer_starts_over() {
    let (taken, file) = snapshot(9);
    let mut damaged = file.clone();
    damaged[100_000] ^= 1;
    let mut follower = Follower::new();
    let mut have = follower.receiver.offer(LEADER, offer(&taken, 2)).await.unwrap();
    let refused = loop {
        let next = piece(&taken, &damaged, 2, usize::try_from(have).unwrap());
        match follower.receiver.write(LEADER, next).await {
            Ok(now) => have = now,
            Err(refused) => break refused,
        }
    };
    assert!(matches!(refused, SnapshotRefusal::Bad { .. }), "{refused}");
    assert_eq!(follower.receiver.offer(LEADER, offer(&taken, 2)).await, Ok(0));
    assert_eq!(follower.write(&taken, &file, 0, taken.bytes).await, taken.bytes);
    assert_eq!(follower.received(), taken.meta);
}

#[tokio::test]
async fn older_snapshot_is_not_received() {
    let ((old, _), (new, file)) = (snapshot(9), snapshot(20));
    let mut follower = Follower::new();
    follower.receiver.offer(LEADER, offer(&new, 2)).await.unwrap();
    follower.write(&new, &file, 0, new.bytes).await;
    assert_eq!(follower.received(), new.meta);
    assert_eq!(follower.receiver.offer(LEADER, offer(&old, 2)).await, Ok(old.bytes));
    assert_eq!(follower.received(), new.meta, "the core gets the newer snapshot again");
}
