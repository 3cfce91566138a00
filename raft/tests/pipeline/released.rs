//! The stages with the link that released programs have.

use std::sync::Arc;

use protocol::level::SOUND_TABLES;
use protocol::machine::CommandResult;
use protocol::wire::Endpoint;
use raft::consensus::{LogId, NodeId, SnapshotMeta};
use raft::pipeline::digest_commits::{CommitsEvent, MachineEvent, MachineTask};
use raft::pipeline::machine_link::{
    self, RaftIdentity, SnapshotPieces, SnapshotSource, SourceError,
};
use tokio::sync::{mpsc, watch};

use super::entries::{bootstrap, pass, settle, stage, submission};
use super::tables::tables_attached;

#[test]
fn link_without_orders_keeps_tables_at_the_level_at_which_each_copy_runs_a_command() {
    let (mut stage, mut commands) = (stage(1 << 20), Vec::new());
    bootstrap(&mut stage, &[1], &[]);
    let mut told = vec![CommitsEvent::Machine(tables_attached(LogId::default()))];
    for tick in 0..300 {
        if tick == 250 {
            settle(&mut stage, vec![submission("a".into()).0]);
        }
        pass(&mut stage, 1);
        stage.digest_commits(&mut told);
        while let Some(call) = stage.next_call() {
            let MachineTask::Apply { entries, .. } = call.task else { continue };
            let entries = entries.decode().unwrap();
            let results = vec![CommandResult::Skipped; entries.len()];
            commands.extend(entries.into_iter().map(|it| it.command).filter(|it| !it.is_empty()));
            told.push(CommitsEvent::Machine(MachineEvent::Applied { results }));
        }
    }
    assert_eq!((stage.commits().status().level, commands), (SOUND_TABLES, vec!["a".into()]));
}

#[derive(Debug)]
struct NoSnapshots;

impl SnapshotSource for NoSnapshots {
    fn open(&self, _: &SnapshotMeta) -> Result<SnapshotPieces, SourceError> {
        Err(SourceError::Damaged("there is none".to_owned()))
    }
}

#[tokio::test]
async fn link_reports_to_the_released_queue_and_ends_with_it() {
    let directory = tempfile::tempdir().unwrap();
    let endpoint = Endpoint::Unix(directory.path().join("missing.sock"));
    let identity = RaftIdentity { cluster: 1, node: NodeId(1), boot: 1 };
    let ((events, mut told), (_calls, queue)) = (mpsc::channel(1), mpsc::channel(1));
    let known = watch::Sender::default();
    let link = tokio::spawn(machine_link::run(
        endpoint,
        identity,
        Arc::new(NoSnapshots),
        known,
        events,
        queue,
    ));
    assert_matches!(told.recv().await, Some(CommitsEvent::Machine(MachineEvent::Detached { .. })));
    drop(told);
    link.await.unwrap();
}
