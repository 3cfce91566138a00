//! Reads answers of any size from the store, with a [scan](protocol::etcd::inquiry).
//!
//! A short answer comes in one step, from the copy that any read would ask. For a long one, that step only
//! tells the revision. The copy of this node then gives it, so it outlives a change of the leader, and does
//! not cross the network twice.

use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use protocol::etcd::Request;
use protocol::etcd::inquiry::{Frame, Inquiry, Part, Scanned};
use protocol::etcd::messages::{TxnRequest, TxnResponse};
use tokio::time::{sleep, timeout};

use super::{Source, StoreClient, StoreError};
use crate::api::calls::ClientServer;
use crate::consensus::Index;

/// Shortest and longest pause while the store has too many scans.
const PAUSE: (Duration, Duration) = (Duration::from_millis(20), Duration::from_millis(500));

/// The answer to a transaction that only reads.
pub(crate) enum Found {
    Whole(TxnResponse),
    Long(Frame, Scan),
}

/// Gives the pairs of a [`Frame`]. Dropping it frees the view of the store.
pub(crate) struct Scan {
    server: ClientServer,
    home: Source,
    id: u64,
    step: u64,
    is_open: bool,
}

impl StoreClient<'_> {
    /// `deadline` is for the first step. Each further one has the request timeout.
    pub(crate) async fn scan(
        &self,
        deadline: Instant,
        source: Source,
        txn: TxnRequest,
    ) -> Result<Found, StoreError> {
        Request::Txn(txn.clone()).check().map_err(StoreError::Refused)?;
        let (home, id) = (Source::ThisNode, rand::random());
        let leads = || *self.shared.leader.borrow() == Some(self.shared.node.id);
        let is_here = source == home || leads();
        let mut scan = Scan { server: self.server.clone(), home, id, step: 0, is_open: is_here };
        let first = Inquiry::open(txn.clone(), is_here.then_some(id));
        let mut scanned: Scanned = match self.inquire(deadline, (source, Index(0)), first).await {
            Err(refused @ StoreError::Refused(_)) => {
                scan.is_open = false;
                return Err(refused);
            }
            scanned => scanned?,
        };
        // A leader that was just deposed has forwarded it.
        let is_elsewhere =
            source != home && !leads() && !matches!(scanned.part, Some(Part::Whole(_)));
        if scanned.part.is_none() || is_elsewhere {
            scanned = Box::pin(scan.open(deadline, source, txn, scanned.revision)).await?;
        }
        let mut part = scanned.part;
        loop {
            part = match part {
                Some(Part::Whole(answer)) => {
                    scan.is_open = scan.step > 0;
                    return Ok(Found::Whole(answer));
                }
                Some(Part::Frame(frame)) => return Ok(Found::Long(frame, scan)),
                Some(Part::Measuring(())) => Box::pin(scan.next_part()).await?,
                Some(_) | None => return Err(ended()),
            };
        }
    }

    /// Returns whether the copy of this node has this entry soon.
    async fn reaches(&self, index: Index) -> bool {
        let mut commits = self.shared.commits.clone();
        let reached = commits.wait_for(|it| !it.is_attached() || it.applied >= index);
        let reached = timeout(self.shared.election_timeout, reached).await;
        reached.is_ok_and(|status| status.is_ok_and(|it| it.is_attached()))
    }
}

impl Scan {
    /// Opens it at this revision or a later one. Waits while the store has no room for it.
    async fn open(
        &mut self,
        deadline: Instant,
        source: Source,
        txn: TxnRequest,
        revision: i64,
    ) -> Result<Scanned, StoreError> {
        let store = StoreClient::of(&self.server);
        let (after, mut pause) = (Index(revision.cast_unsigned()), PAUSE.0);
        if source != Source::ThisNode && !store.reaches(after).await {
            self.home = Source::Leader;
        }
        self.is_open = true;
        while Instant::now() + pause < deadline {
            let open = Inquiry::open(txn.clone(), Some(self.id));
            let scanned: Scanned = store.inquire(deadline, (self.home, after), open).await?;
            if scanned.part.is_some() {
                return Ok(scanned);
            }
            sleep(pause).await;
            pause = PAUSE.1.min(2 * pause);
        }
        Err(StoreError::NoAnswer("the store has had too many long reads".to_owned()))
    }

    async fn next_part(&mut self) -> Result<Option<Part>, StoreError> {
        self.step += 1;
        let store = StoreClient::of(&self.server);
        let deadline = Instant::now() + self.server.shared.request_timeout;
        loop {
            let next = Inquiry::next(self.id, self.step);
            match store.inquire::<Scanned>(deadline, (self.home, Index(0)), next).await {
                Err(StoreError::Busy) if Instant::now() < deadline => sleep(PAUSE.0).await,
                scanned => return Ok(scanned?.part),
            }
        }
    }

    /// Returns the next [`Part::Pairs`]. The frame says how many bytes there are.
    pub(crate) async fn next_pairs(&mut self) -> Result<Bytes, StoreError> {
        loop {
            match self.next_part().await? {
                Some(Part::Pairs(pairs)) if pairs.is_empty() => {}
                Some(Part::Pairs(pairs)) => return Ok(pairs),
                Some(_) | None => return Err(ended()),
            }
        }
    }
}

impl Drop for Scan {
    fn drop(&mut self) {
        if self.is_open {
            let (server, home, id) =
                (ClientServer::new(Arc::clone(&self.server.shared)), self.home, self.id);
            let deadline = Instant::now() + server.shared.request_timeout;
            // Otherwise it ends when it has been idle.
            protocol::task::spawn(async move {
                let store = StoreClient::of(&server);
                drop(store.inquire::<()>(deadline, (home, Index(0)), Inquiry::Close(id)).await);
            });
        }
    }
}

fn ended() -> StoreError {
    StoreError::NoAnswer("the store has restarted, or the answer was read too slowly".to_owned())
}
