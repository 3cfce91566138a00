//! The stages with the link that released programs have.

use std::sync::Arc;
use std::time::Duration;

use protocol::level::SOUND_TABLES;
use protocol::machine::CommandResult;
use protocol::wire::{Endpoint, Listener};
use raft::consensus::{LogId, NodeId, SnapshotMeta};
use raft::pipeline::digest_commits::{CommitsEvent, MachineCall, MachineEvent, MachineTask};
use raft::pipeline::machine_link::{
    self, RaftIdentity, SnapshotPieces, SnapshotSource, SourceError,
};
use state_machine::attachment::MemoryAttachment;
use state_machine::host::Host;
use state_machine::register::Register;
use state_machine::server;
use state_machine::worker::{self, SyncPolicy};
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
async fn link_carries_events_and_calls_through_the_released_queues_and_ends_with_them() {
    let directory = tempfile::tempdir().unwrap();
    let socket = directory.path().join("machine.sock");
    let listener = Listener::unix(&socket).await.unwrap();
    let identity = RaftIdentity { cluster: 1, node: NodeId(1), boot: 1 };
    let ((events, mut told), (calls, queue)) = (mpsc::channel(1), mpsc::channel(1));
    let (source, known) = (Arc::new(NoSnapshots), watch::Sender::default());
    let link =
        Box::pin(machine_link::run(Endpoint::Unix(socket), identity, source, known, events, queue));
    let program = async move {
        let host = Host::new(Register::new(), Box::new(MemoryAttachment::default())).unwrap();
        let policy = SyncPolicy { interval: Duration::from_secs(1), entries: 1 };
        let (machine, _ended) = worker::spawn(host, policy).unwrap();
        let io = listener.accept().await.unwrap();
        tokio::spawn(protocol::machine::serve(io, true, server::Connection::new(machine)));
        loop {
            let event = told.recv().await.unwrap();
            if let CommitsEvent::Machine(MachineEvent::Attached { attachment, .. }) = event {
                let task = MachineTask::Refuse("not this one".to_owned());
                calls.send(MachineCall { attachment, task }).await.unwrap();
            } else if matches!(event, CommitsEvent::Machine(MachineEvent::Detached { reason, .. }) if reason == "not this one")
            {
                break;
            }
        }
    };
    // The link pauses after a refusal, and then finds its queue closed.
    let both = async { tokio::join!(link, program) };
    tokio::time::timeout(Duration::from_mins(1), both).await.unwrap();
}
