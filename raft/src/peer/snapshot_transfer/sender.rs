//! Sends snapshots: one task per node that needs deleted entries.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::bail;
use bytes::Bytes;
use protocol::backoff::Backoff;
use protocol::task::spawn_blocking;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinError;
use tokio::time::sleep;
use tokio_util::task::AbortOnDropHandle;

use crate::consensus::{Envelope, LogId, Message, NodeId, Term, Token};
use crate::deadline;
use crate::membership::node::Node;
use crate::observe::counters::Metrics;
use crate::peer::peer_contract::{
    InstallReply, InstallSnapshot, PeerServiceClient, SnapshotOffer, SnapshotPiece, SnapshotRefusal,
};
use crate::peer::peers::{self, Routes};
use crate::pipeline::digest_entries::EntriesEvent;
use crate::pipeline::local_snapshots::LocalSnapshots;
use crate::snapshots::rate_limiter::RateLimiter;
use crate::snapshots::storage::{SnapshotError, StoredSnapshot};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
/// Timeout of one call. The smallest piece passes a link of 1 kB/s in this time.
const CALL_TIMEOUT: Duration = Duration::from_secs(10);
/// Size of the pieces. It becomes smaller on a slow link, so that no call times out.
const FIRST_PIECE_BYTES: usize = 64 << 10;
const MIN_PIECE_BYTES: usize = 4 << 10;
const MAX_PIECE_BYTES: usize = 1 << 20;
/// After a slower piece, the next one is smaller.
const SLOW_PIECE: Duration = Duration::from_secs(1);
/// A transfer without progress for this long is stopped. The core offers the newest snapshot when
/// the peer answers again.
const PROGRESS_TIMEOUT: Duration = Duration::from_secs(35);
/// Pause after a refusal. Without it, the core would offer the snapshot again at once.
const REFUSED_PAUSE: Duration = Duration::from_secs(5);
/// Pause if the disk of the peer is full: an operator must free space first.
const FULL_DISK_PAUSE: Duration = Duration::from_secs(30);

/// Shared by all transfers.
#[derive(Clone, Debug)]
pub struct SendersContext {
    /// This node.
    pub node: Arc<Node>,
    /// Snapshots to send.
    pub local_snapshots: LocalSnapshots,
    /// Queue of the first pipeline stage.
    pub inbox: mpsc::Sender<EntriesEvent>,
    /// Connections to the peers.
    pub routes: watch::Receiver<Routes>,
    /// Maximum bytes per second to one peer; `None` = no limit.
    pub bytes_per_s: Option<u64>,
    /// Counters.
    pub metrics: Arc<Metrics>,
}

/// The transfers of a leader. The task around `digest_entries` owns them.
#[derive(Debug)]
pub struct Senders {
    context: SendersContext,
    running: BTreeMap<NodeId, Running>,
}

#[derive(Debug)]
struct Running {
    term: Term,
    last: LogId,
    task: AbortOnDropHandle<()>,
}

impl Senders {
    /// Starts without transfers.
    pub fn new(context: SendersContext) -> Self {
        Self { context, running: BTreeMap::new() }
    }

    /// Sends the snapshot that ends at `last` to a peer. A running transfer of the same term
    /// continues as long as its file exists, even if the core asks for a newer snapshot.
    pub fn begin(&mut self, peer: NodeId, term: Term, token: Token, last: LogId) {
        let continues = |running: &Running| {
            let is_kept = self.context.local_snapshots.find(running.last).is_some();
            running.term == term && is_kept && !running.task.is_finished()
        };
        if self.running.get(&peer).is_some_and(continues) {
            return;
        }
        let snapshot = self.context.local_snapshots.find_or_newer(last);
        let last = snapshot.as_ref().map_or(last, |snapshot| snapshot.meta.last);
        let sender = Sender { context: self.context.clone(), peer, term, token, last, snapshot };
        let task = AbortOnDropHandle::new(tokio::spawn(sender.run()));
        self.running.insert(peer, Running { term, last, task });
    }

    /// Stops all transfers, because this node is no longer the leader.
    pub fn stop(&mut self) {
        self.running.clear();
    }
}

struct Sender {
    context: SendersContext,
    peer: NodeId,
    term: Term,
    token: Token,
    /// Last entry of the snapshot.
    last: LogId,
    /// `None` if it no longer exists.
    snapshot: Option<StoredSnapshot>,
}

/// Why an attempt failed.
enum Failure {
    /// The connection broke or timed out. Retry at once: the received part stays.
    Broken(String),
    /// The peer refused, or the local disk failed. End the transfer after this pause.
    Refused { reason: String, pause: Duration },
}

fn broken(reason: &dyn Display) -> Failure {
    Failure::Broken(reason.to_string())
}

fn refused(reason: &dyn Display) -> Failure {
    Failure::Refused { reason: reason.to_string(), pause: REFUSED_PAUSE }
}

fn refused_by_peer(refusal: &SnapshotRefusal) -> Failure {
    let is_full = matches!(refusal, SnapshotRefusal::NoRoom { .. });
    let pause = if is_full { FULL_DISK_PAUSE } else { REFUSED_PAUSE };
    Failure::Refused { reason: refusal.to_string(), pause }
}

/// When the peer last received new bytes.
struct Progress {
    most: u64,
    at: Instant,
}

impl Progress {
    fn reached(&mut self, bytes: u64) {
        if bytes > self.most {
            *self = Self { most: bytes, at: Instant::now() };
        }
    }
}

impl Sender {
    async fn run(self) {
        let (inbox, to, from, token) =
            (self.context.inbox.clone(), self.context.node.id, self.peer, self.token);
        let (index, peer) = (self.last.index.0, self.context.node.named(from));
        let delivered = match catch_panic(async move { self.deliver().await }).await {
            Ok(delivered) => delivered,
            Err(panic) => {
                // The next attempt will most likely panic, too.
                sleep(REFUSED_PAUSE).await;
                Err(panic.into())
            }
        };
        let event = match delivered {
            Ok(InstallReply { term, response }) => {
                let body = Message::SnapshotResponse(response);
                EntriesEvent::PeerMessage(Envelope { from, to, term, token, body })
            }
            Err(error) => {
                let reason = error.to_string();
                tracing::warn!(%peer, index, reason, "snapshot not delivered; retrying when the peer answers");
                EntriesEvent::SnapshotFailed(from)
            }
        };
        // If the queue is closed, the process is stopping.
        drop(inbox.send(event).await);
    }

    /// Tries until the snapshot is installed, or until there is no more progress.
    async fn deliver(&self) -> anyhow::Result<InstallReply> {
        let Some(snapshot) = &self.snapshot else {
            bail!("the snapshot up to {} no longer exists", self.last);
        };
        let mut backoff = Backoff::new(Duration::from_millis(20), Duration::from_secs(1));
        let mut progress = Progress { most: 0, at: Instant::now() };
        let mut piece_bytes = FIRST_PIECE_BYTES;
        loop {
            let before = progress.most;
            match self.attempt(snapshot, &mut piece_bytes, &mut progress).await {
                Ok(reply) => return Ok(reply),
                Err(Failure::Refused { reason, pause }) => {
                    sleep(pause).await;
                    bail!(reason);
                }
                Err(Failure::Broken(reason)) if progress.at.elapsed() > PROGRESS_TIMEOUT => {
                    bail!(reason);
                }
                Err(Failure::Broken(reason)) => {
                    tracing::info!(
                        peer = %self.context.node.named(self.peer),
                        have = progress.most,
                        reason,
                        "snapshot transfer interrupted; resuming"
                    );
                }
            }
            if progress.most > before {
                backoff.reset();
            }
            sleep(backoff.next()).await;
        }
    }

    /// Uses one connection, from offer to install.
    async fn attempt(
        &self,
        snapshot: &StoredSnapshot,
        piece_bytes: &mut usize,
        progress: &mut Progress,
    ) -> Result<InstallReply, Failure> {
        let client = self.connect().await?;
        let mut have = self.offer(&client, snapshot).await?;
        progress.reached(have);
        tracing::info!(
            peer = %self.context.node.named(self.peer),
            index = snapshot.meta.last.index.0,
            bytes = snapshot.bytes,
            have,
            "sending a snapshot"
        );
        let (local_snapshots, of) = (self.context.local_snapshots.clone(), snapshot.clone());
        let file = Arc::new(blocking(move || local_snapshots.read(&of)).await?);
        let mut limiter = RateLimiter::new(self.context.bytes_per_s);
        while have < snapshot.bytes {
            let (file, max_bytes) = (Arc::clone(&file), *piece_bytes);
            let bytes = blocking(move || file.read_at(have, max_bytes)).await?;
            let length = bytes.len();
            let begun = Instant::now();
            self.context.metrics.snapshot_bytes_sent.inc_by(length as u64);
            have = self.write(&client, snapshot, have, bytes, piece_bytes).await?;
            let next =
                if begun.elapsed() > SLOW_PIECE { *piece_bytes / 2 } else { *piece_bytes * 2 };
            *piece_bytes = next.clamp(MIN_PIECE_BYTES, MAX_PIECE_BYTES);
            progress.reached(have);
            limiter.spend(length).await;
        }
        let request = InstallSnapshot { term: self.term, meta: snapshot.meta.clone() };
        let reply = client.install_snapshot(deadline(CALL_TIMEOUT), request).await;
        reply.map_err(|error| broken(&format_args!("no answer to the install: {error}")))
    }

    async fn connect(&self) -> Result<PeerServiceClient, Failure> {
        let route = self.context.routes.borrow().get(&self.peer).map(|route| route.address.clone());
        let address = route.ok_or_else(|| refused(&"the node is no longer a peer"))?;
        let connection =
            peers::connect(&self.context.node, self.peer, &address, CONNECT_TIMEOUT).await;
        Ok(connection.map_err(|error| broken(&error))?.client)
    }

    async fn offer(
        &self,
        client: &PeerServiceClient,
        snapshot: &StoredSnapshot,
    ) -> Result<u64, Failure> {
        let offer = SnapshotOffer {
            term: self.term,
            id: snapshot.id.0,
            meta: snapshot.meta.clone(),
            bytes: snapshot.bytes,
        };
        match client.offer_snapshot(deadline(CALL_TIMEOUT), offer).await {
            Ok(Ok(have)) if have <= snapshot.bytes => Ok(have),
            Ok(Ok(have)) => {
                Err(refused(&format_args!("the peer reports {have} bytes, more than were offered")))
            }
            Ok(Err(refusal)) => Err(refused_by_peer(&refusal)),
            Err(error) => Err(broken(&format_args!("no answer to the offer: {error}"))),
        }
    }

    /// Sends a piece. Returns how many bytes have arrived.
    async fn write(
        &self,
        client: &PeerServiceClient,
        snapshot: &StoredSnapshot,
        offset: u64,
        bytes: Bytes,
        piece_bytes: &mut usize,
    ) -> Result<u64, Failure> {
        let end = offset + bytes.len() as u64;
        let piece = SnapshotPiece { term: self.term, id: snapshot.id.0, offset, bytes };
        match client.write_snapshot(deadline(CALL_TIMEOUT), piece).await {
            Ok(Ok(have)) if have == end => Ok(have),
            Ok(Ok(have) | Err(SnapshotRefusal::WrongOffset { have, .. })) => {
                Err(broken(&format_args!("the peer has {have} bytes after a piece up to {end}")))
            }
            Ok(Err(refusal)) => {
                if matches!(refusal, SnapshotRefusal::Bad { .. }) {
                    self.verify(snapshot).await;
                }
                Err(refused_by_peer(&refusal))
            }
            Err(error) => {
                *piece_bytes = (*piece_bytes / 4).max(MIN_PIECE_BYTES);
                Err(broken(&format_args!("no answer to a piece: {error}")))
            }
        }
    }

    /// Checks the local file, after the peer has reported damage.
    async fn verify(&self, snapshot: &StoredSnapshot) {
        let (local_snapshots, snapshot) = (self.context.local_snapshots.clone(), snapshot.clone());
        let verified = spawn_blocking(move || local_snapshots.verify(&snapshot)).await;
        if let Ok(Err(error)) = verified {
            tracing::error!(%error, "cannot read a snapshot to send");
        }
    }
}

/// Turns a panic into an error. Otherwise the core would wait for the end of the transfer until the
/// leader changes.
async fn catch_panic<T: Send + 'static>(
    delivering: impl Future<Output = T> + Send + 'static,
) -> Result<T, JoinError> {
    AbortOnDropHandle::new(tokio::spawn(delivering)).await
}

/// Reads a local file. A failure ends the transfer.
async fn blocking<T: Send + 'static>(
    read: impl FnOnce() -> Result<T, SnapshotError> + Send + 'static,
) -> Result<T, Failure> {
    let done = spawn_blocking(read).await.map_err(|panic| refused(&panic))?;
    done.map_err(|error| refused(&error))
}

#[cfg(test)]
mod tests {
    use super::super::tests::take;
    use super::*;
    use crate::api::handles::Handles;
    use crate::consensus::Index;

    #[tokio::test]
    async fn panic_in_snapshot_transfer_is_an_error() {
        let reason = catch_panic::<()>(async { panic!("planted") }).await.unwrap_err().to_string();
        assert!(reason.contains("planted"), "{reason}");
        assert_eq!(catch_panic(async { 7 }).await.unwrap(), 7);
    }

    #[tokio::test]
    async fn transfer_of_a_newer_snapshot_is_not_restarted() {
        let (_dir, shared, _events) = Handles::for_tests();
        let local_snapshots = shared.receiver.local_snapshots().clone();
        take(local_snapshots.store(), 20);
        let mut senders = Senders::new(SendersContext {
            node: shared.node,
            local_snapshots,
            inbox: shared.inbox,
            routes: shared.routes,
            bytes_per_s: None,
            metrics: shared.metrics,
        });
        let peer = NodeId(2);
        let mut begin = || {
            senders.begin(peer, Term(2), Token(1), LogId::new(Term(2), Index(9)));
            senders.running[&peer].task.abort_handle().id()
        };
        assert_eq!(begin(), begin());
    }
}
