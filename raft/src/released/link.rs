//! The link to the state machine, with the queues of earlier releases.

use std::sync::Arc;

use protocol::wire::Endpoint;
use tokio::sync::{mpsc, watch};

use crate::pipeline::digest_commits::{CommitsEvent, LinkEvent, MachineCall, MachineEvent};
use crate::pipeline::machine_link::{KnownMachine, RaftIdentity, SnapshotSource, serve};

/// Once wrote the type of the state machine to the log.
pub mod record {
    use tokio::sync::{mpsc, watch::Receiver};

    use crate::consensus::NodeId;
    use crate::pipeline::{digest_commits::CommitsStatus, digest_entries::EntriesEvent};

    /// Has nothing to do: the first stage records the type of the state machine by itself.
    #[allow(clippy::unused_async, reason = "the signature is released")]
    pub async fn run(
        _: NodeId,
        _: mpsc::Sender<EntriesEvent>,
        _: Receiver<super::KnownMachine>,
        _: Receiver<Option<NodeId>>,
        _: Receiver<CommitsStatus>,
    ) {
    }
}

/// Runs until `events` or `calls` is closed. Restores a state machine that is behind the log from
/// `snapshots`. Publishes in `known` what the state machine reports about itself.
pub async fn run(
    endpoint: Endpoint,
    identity: RaftIdentity,
    snapshots: Arc<dyn SnapshotSource>,
    known: watch::Sender<KnownMachine>,
    events: mpsc::Sender<CommitsEvent>,
    calls: mpsc::Receiver<MachineCall>,
) {
    let ((tell, told), (ask, asked)) = (mpsc::channel(1), mpsc::channel(1));
    let plain =
        |it| if let LinkEvent::Released(event, _) = it { event } else { MachineEvent::Alive };
    tokio::join!(
        serve(endpoint, identity, snapshots, known, tell, asked),
        forward(told, events, |event| Some(CommitsEvent::Machine(plain(event)))),
        forward(calls, ask, |call| Some(call.into())),
    );
}

/// Runs until one of the queues is closed.
pub(super) async fn forward<A, B>(
    mut from: mpsc::Receiver<A>,
    to: mpsc::Sender<B>,
    change: impl Fn(A) -> Option<B>,
) {
    while let Some(item) = tokio::select! { it = from.recv() => it, () = to.closed() => None } {
        if let Some(item) = change(item) {
            drop(to.send(item).await);
        }
    }
}
