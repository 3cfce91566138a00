//! Requests that wait for new entries in the log of this node.
//!
//! A query with `after_index` waits here, and then goes to the leader as a normal read. So the wait
//! costs the leader nothing, and survives elections. Requests are woken once a tick at most.

use std::time::Instant;

use protocol::client::log::Line;
use protocol::client::{self, WatchError, WatchResponse};
use protocol::machine::KV_TYPE;
use tokio::sync::{Semaphore, oneshot};
use tokio::time::{timeout, timeout_at};

use super::ClientServer;
use super::secrecy::Secrecy;
use crate::consensus::{Entry, Index};
use crate::deadline;
use crate::pipeline::digest_entries::EntriesEvent;
use crate::shown;

impl ClientServer {
    /// Waits until an entry after `index` is committed. Returns early enough for a read before
    /// `due`, even if there is an election.
    ///
    /// Only the read itself needs the leader. So a change of the leader does not end the wait.
    ///
    /// Does not wait for an index beyond this node's log: the client would miss all changes
    /// before it.
    pub(super) async fn wait_for_change(&self, due: Instant, index: u64) {
        let time = due.saturating_duration_since(Instant::now());
        let reserved = (time / 4).min(self.shared.election_timeout);
        let until = Instant::now() + time.saturating_sub(reserved);
        if self.stays_before(until, index).await {
            return;
        }
        let mut committed = self.shared.committed.clone();
        let changed = committed.wait_for(|committed| committed.0 > index);
        // At the deadline, and when this node stops, the client gets the present state.
        drop(timeout_at(until.into(), changed).await);
    }

    /// Returns the last index of the leader's log, if it is lower than `seen`. The client then has
    /// this index from another cluster. `None` also if the leader does not answer until `due`.
    pub(crate) async fn end_of_log_before(&self, due: Instant, seen: u64) -> Option<u64> {
        // Otherwise all watchers of a slow follower would connect to the leader at the same time.
        static ONE_AT_A_TIME: Semaphore = Semaphore::const_new(1);
        if !self.stays_before(due, seen).await {
            return None;
        }
        let _turn = timeout_at(due.into(), ONE_AT_A_TIME.acquire()).await.ok()?;
        let last = timeout_at(due.into(), Box::pin(self.last_index_of_leader(due))).await.ok()?;
        last.filter(|last| *last < seen)
    }

    /// Whether the log of this node still ends before `seen` after an election timeout. In this
    /// time, a follower usually catches up, and a replaced leader steps down.
    async fn stays_before(&self, due: Instant, seen: u64) -> bool {
        let mut committed = self.shared.committed.clone();
        let half = due.saturating_duration_since(Instant::now()) / 2;
        let reached = committed.wait_for(|committed| committed.0 >= seen);
        timeout(half.min(self.shared.election_timeout), reached).await.is_err()
    }

    async fn last_index_of_leader(&self, due: Instant) -> Option<u64> {
        let (node, leader) = (&self.shared.node, *self.shared.leader.borrow());
        if leader == Some(node.id) {
            let status = self.core_status().await?;
            return (status.leader == leader).then_some(status.last.index.0);
        }
        let endpoint = self.hint(leader)?.address.parse().ok()?;
        let (credentials, cluster) = (node.credentials(), node.cluster()?);
        let limit = due.saturating_duration_since(Instant::now());
        let leader = client::connect(&endpoint, Some(&credentials), cluster, limit).await.ok()?;
        let status = leader.client.status(deadline(limit)).await.ok()?;
        status.is_leader().then_some(status.last_index)
    }

    /// Like [`Self::entries_until`], but fails if this node does not reach the client's position.
    /// An empty answer would tell the client that it has missed nothing.
    pub(crate) async fn watch_until(
        &self,
        due: Instant,
        from: u64,
    ) -> Result<WatchResponse, WatchError> {
        let (entries, next) = self.entries_until(due, from).await?;
        self.check_reached(from, entries.len())?;
        let show = if self.secrecy().hides_arguments() {
            shown::entry_for_reader
        } else {
            shown::committed_entry
        };
        Ok(WatchResponse { entries: entries.iter().map(show).collect(), next })
    }

    pub(crate) fn check_reached(&self, from: u64, found: usize) -> Result<(), WatchError> {
        let last = *self.shared.committed.borrow();
        if found == 0 && from > last.next().0 {
            return Err(unavailable(&format!(
                "there is no entry {from}: the log of this node ends at index {last}. If all nodes \
                 say so, read the data again, and continue after the index of that answer"
            )));
        }
        Ok(())
    }

    /// Like [`Self::entries_until`], with callers and words.
    pub(crate) async fn lines_until(
        &self,
        due: Instant,
        from: u64,
    ) -> Result<(Vec<Line>, u64), WatchError> {
        let (entries, next) = self.entries_until(due, from).await?;
        if self.secrecy().hides_arguments() {
            return Ok((entries.iter().map(shown::line_for_reader).collect(), next));
        }
        let is_store = *self.shared.commits.borrow().cluster_machine == *KV_TYPE;
        Ok((entries.iter().map(|entry| shown::line(entry, is_store)).collect(), next))
    }

    /// Returns committed entries from `from` on, and where to continue. Waits for them until `due`.
    pub(crate) async fn entries_until(
        &self,
        due: Instant,
        from: u64,
    ) -> Result<(Vec<Entry>, u64), WatchError> {
        self.check_unlimited("the log")?;
        if from == 0 {
            return Ok((Vec::new(), self.shared.committed.borrow().next().0));
        }
        let entries = self.committed_from(due, from).await?;
        // It may have been revoked while it waited.
        self.check_client()?;
        // A watcher of a program without tables would take the shortened commands for the real ones.
        if self.secrecy() == Secrecy::Undecided {
            return Err(unavailable("the state machine of this node has not started yet"));
        }
        let next = entries.last().map_or(from, |entry| entry.id.index.next().0);
        Ok((entries, next))
    }

    async fn committed_from(&self, due: Instant, from: u64) -> Result<Vec<Entry>, WatchError> {
        let mut committed = self.shared.committed.clone();
        match timeout_at(due.into(), committed.wait_for(|committed| committed.0 >= from)).await {
            Ok(Ok(_committed)) => {}
            Ok(Err(_closed)) => return Err(unavailable("this node is stopping")),
            // This node may be cut off from the others, which have new commands.
            Err(_elapsed) if self.shared.leader.borrow().is_none() => {
                return Err(unavailable("no leader is known"));
            }
            Err(_elapsed) => return Ok(Vec::new()),
        }
        let (reply, entries) = oneshot::channel();
        let event = EntriesEvent::ReadLog { from: Index(from), reply };
        self.shared
            .inbox
            .send(event)
            .await
            .map_err(|_closed| unavailable("this node is stopping"))?;
        let entries =
            entries.await.map_err(|_dropped| unavailable("the log cannot be read now"))?;
        entries.map_err(|first| WatchError::Compacted { first: first.0 })
    }
}

fn unavailable(reason: &str) -> WatchError {
    WatchError::Unavailable { reason: reason.to_owned() }
}
