//! The state machine protocol over real connections.

use bytes::Bytes;
use protocol::kv::command::{Command, MAX_VALUE_BYTES};
use protocol::machine::entries::EntryBatch;
use protocol::machine::{
    AccessError, ApplyError, AttachError, CommandResult, QueryError, SnapshotError, SnapshotInfo,
};
use protocol::wire::{Io, MAX_FRAME_BYTES};
use tarpc::context;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::timeout;

use crate::support::{Daemon, PATIENCE, Raft, attach_request, blob, done};

#[tokio::test]
async fn query_sees_the_batches_sent_before_it() {
    let (_data_dir, _daemon, raft) = Daemon::fresh(&[]).await;
    for n in 1..=50 {
        let (applied, seen) =
            tokio::join!(biased; raft.try_apply(n, blob(&["INCR n"])), raft.get("n"));
        assert!(applied.unwrap().is_ok());
        assert_eq!(seen, Some(n.to_string()));
    }
}

#[tokio::test]
async fn connection_without_attach_is_refused() {
    let (_data_dir, daemon, _) = Daemon::fresh(&[]).await;
    let other = Raft::connect(&daemon.unix(), 1).await;
    let answer = other.try_apply(1, blob(&["PUT k v"])).await.unwrap();
    assert_eq!(answer, Err(ApplyError::Access(AccessError::NotAttached)));
    let answer = other.query("").await.unwrap();
    assert_eq!(answer, Err(QueryError::Access(AccessError::NotAttached)));
}

#[tokio::test]
async fn connection_beside_reads_and_pings_once_it_is_attached() {
    let (_data_dir, daemon, raft) = Daemon::fresh(&[]).await;
    raft.apply(1, &["PUT k v"]).await;
    let beside = Raft::connect(&daemon.unix(), 1).await;
    assert!(beside.client.ping(context::current()).await.unwrap());

    let attach = async |boot| {
        beside.client.attach_beside(context::current(), attach_request(boot)).await.unwrap()
    };
    assert_eq!(attach(2).await, Err(AccessError::NotAttached));
    assert_eq!(beside.query("GET k").await.unwrap(), Err(AccessError::NotAttached.into()));
    assert_eq!(attach(1).await, Ok(()));
    assert_eq!(beside.get("k").await.as_deref(), Some("v"));
}

/// The writes of one command on tables can be larger than a frame of any other service.
#[tokio::test]
async fn request_larger_than_an_ordinary_frame_is_answered() {
    let (_data_dir, _daemon, raft) = Daemon::fresh(&[]).await;
    let answer = raft.query(vec![b'x'; MAX_FRAME_BYTES + 1]).await.unwrap().unwrap();
    assert!(matches!(answer, CommandResult::Refused(_)), "{answer:?}");
    assert_eq!(raft.apply(1, &["INCR n"]).await.results, [done("1")]);
}

#[tokio::test]
async fn older_boot_is_refused_after_restart_too() {
    let (data_dir, daemon, old) = Daemon::fresh(&[]).await;
    let (new, _) = Raft::attach(&daemon.unix(), 2).await;
    let fenced = AccessError::Fenced { newest: 2 };
    let answer = old.try_apply(1, blob(&["PUT k old"])).await.unwrap();
    assert_eq!(answer, Err(ApplyError::Access(fenced)));
    new.apply(1, &["PUT k new"]).await;
    daemon.kill();
    let daemon = Daemon::start(&data_dir, &[]).await;
    let back = Raft::connect(&daemon.unix(), 1).await;
    let answer = back.client.attach(context::current(), attach_request(1)).await.unwrap();
    assert_eq!(answer, Err(AttachError::Fenced { newest: 2, theirs: 1 }));
}

#[tokio::test]
async fn largest_batch_value_and_answer_are_accepted() {
    let (_data_dir, _daemon, raft) = Daemon::fresh(&[]).await;
    let value = Bytes::from(vec![0xee; MAX_VALUE_BYTES]);
    let put = Command::Put { key: "k".into(), value: value.clone() }.encode().unwrap();
    // `raft` closes a batch at 1 MiB.
    let before = Command::Put { key: "k".into(), value: value.slice(..(1 << 20) - 50) };
    let applied =
        raft.try_apply(1, blob(&[&before.encode().unwrap(), &put])).await.unwrap().unwrap();
    assert_eq!(applied.results.len(), 2);
    let query = Command::Get { key: "k".into() }.encode().unwrap();
    let answer = raft.query(query).await.unwrap().unwrap();
    let CommandResult::Done(answer) = answer else { panic!("not found") };
    assert_eq!(answer[1..], value);
}

#[tokio::test]
async fn malformed_input_closes_only_its_connection() {
    let (_data_dir, daemon, raft) = Daemon::fresh(&[]).await;
    let malformed = EntryBatch::from_bytes(Bytes::from_static(b"nonsense"));
    let answer = raft.try_apply(1, malformed).await.unwrap();
    assert!(matches!(answer, Err(ApplyError::Malformed(_))), "{answer:?}");

    let hostile: [&[u8]; 3] = [b"GET / HTTP/1.1\r\n\r\n", b"OUTR\x03", &[0xff; 4096]];
    for bytes in hostile {
        let mut io: Io = daemon.unix().connect(None, PATIENCE).await.unwrap();
        io.write_all(bytes).await.unwrap();
        io.shutdown().await.unwrap();
        let closed = timeout(PATIENCE, io.read_to_end(&mut Vec::new())).await;
        assert!(closed.is_ok(), "the connection stays open");
    }
    assert_eq!(raft.apply(1, &["INCR n"]).await.results, [done("1")]);
}

#[tokio::test]
async fn snapshot_moves_the_state_to_another_process() {
    let (_from_dir, _from, source) = Daemon::fresh(&[]).await;
    let value = "v".repeat(600 << 10);
    source.apply(1, &["PUT a 1", &format!("PUT big {value}"), "INCR n 3"]).await;

    let (to_dir, to, target) = Daemon::fresh(&[]).await;
    target.apply(1, &["PUT stale 1"]).await;
    let (info, pieces) = source.snapshot().await;
    assert_eq!(target.restore(&info, pieces).await.unwrap().applied_index, 3);
    to.kill();

    let (_to, target, info) = Daemon::attached(&to_dir, &[]).await;
    assert_eq!((info.applied_term, info.applied_index, info.durable_index), (1, 3, 3));
    assert_eq!(target.get("big").await, Some(value));
    assert_eq!(target.get("stale").await, None);
    assert_eq!(target.apply(4, &["INCR n"]).await.results, [done("4")]);
}

#[tokio::test]
async fn snapshot_is_released_when_connection_closes() {
    let (_data_dir, daemon, feed) = Daemon::fresh(&[]).await;
    let (other, _) = Raft::attach(&daemon.unix(), 1).await;
    feed.apply(1, &["PUT k v"]).await;
    let SnapshotInfo { snapshot, .. } = other.begin_snapshot().await;
    assert!(feed.read_snapshot(snapshot, 0).await.is_ok());
    drop(other);
    let is_released = async {
        while feed.read_snapshot(snapshot, 0).await.is_ok() {
            tokio::task::yield_now().await;
        }
    };
    timeout(PATIENCE, is_released).await.unwrap();
    assert_eq!(feed.read_snapshot(snapshot, 0).await, Err(SnapshotError::Unknown { snapshot }));
}
