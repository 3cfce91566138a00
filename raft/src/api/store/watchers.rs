//! Watches of keys, for the etcd port and the HTTP port.
//!
//! While there are watchers, one task reads all new changes from the store of this node, and keeps
//! the newest in memory until all watchers have them. A watcher has only a position, and no queue. It
//! takes its changes from that memory, or from the history of the store if it is further behind. So a
//! client that does not read costs no memory, and loses nothing until the store forgets its position.

use std::future::poll_fn;
use std::sync::Arc;
use std::time::{Duration, Instant};

use protocol::etcd::inquiry::Inquiry;
use protocol::etcd::{History, HistoryPart, HistoryRequest, Refusal, read_history};
use tokio::time::sleep;

use super::{Source, StoreClient, StoreError, decoded};
use crate::api::calls::ClientServer;
use crate::api::handles::{Turn, Watchers};
use crate::consensus::Index;

/// The store is asked at least this often, so that watchers learn when it has failed.
const IDLE_INTERVAL: Duration = Duration::from_secs(1);
/// A store that is silent for this long ends the watches. Their clients continue at another node.
const READ_TIMEOUT: Duration = Duration::from_secs(5);

/// Returns the changes of a range, each once and in order.
#[derive(Debug)]
pub(crate) struct Watcher {
    server: ClientServer,
    id: u64,
    request: HistoryRequest,
    /// Where the history began at its start. This node may still have earlier changes.
    first_revision: i64,
}

/// Tells how far a watcher is.
#[derive(Debug)]
pub(crate) struct Progress(Arc<Watchers>, u64);

impl Progress {
    /// The watcher has returned all changes up to this revision. `None` if that is not known.
    pub(crate) fn revision(&self) -> Option<i64> {
        self.0.lock().delivered(self.1)
    }
}

impl StoreClient<'_> {
    /// Begins to watch at `request.from_revision`, or after the present revision if that is 0 or
    /// less. Also returns the present revision.
    pub(crate) async fn watch_keys(
        &self,
        deadline: Instant,
        request: HistoryRequest,
    ) -> Result<(Watcher, i64), StoreError> {
        let present = HistoryRequest { from_revision: 0, ..request.clone() };
        let HistoryPart { revision, mut first_revision, .. } =
            self.ask_store(deadline, Source::Nearest, present).await?;
        if (1..first_revision).contains(&request.from_revision) {
            // The limit of the history may have taken only changes of other keys.
            let asking = Box::pin(self.ask_store(deadline, Source::Nearest, request.clone()));
            first_revision = asking.await?.first_revision;
        }
        let from = if request.from_revision > 0 { request.from_revision } else { revision + 1 };
        let request = HistoryRequest { from_revision: from, ..request };
        let (id, is_first) = self.shared.watchers.lock().add(&request).ok_or(StoreError::Busy)?;
        if is_first {
            let feeder = ClientServer::new(Arc::clone(&self.server.shared));
            protocol::task::spawn(async move { StoreClient::of(&feeder).feed_watchers().await });
        }
        Ok((Watcher { server: self.server.clone(), id, request, first_revision }, revision))
    }

    /// Runs until no watcher is left.
    async fn feed_watchers(self) {
        let (mut commits, mut committed) =
            (self.shared.commits.clone(), self.shared.committed.clone());
        loop {
            let Some(wanted) = self.shared.watchers.lock().wanted() else { return };
            commits.mark_unchanged();
            let prev_kv = wanted.prev_kv;
            match self.history(wanted, false).await {
                Ok(History::Changes { events, next, has_more }) => {
                    if !self.shared.watchers.lock().publish(events, next, prev_kv) || has_more {
                        continue;
                    }
                }
                Ok(History::Compacted { first }) => {
                    self.shared.watchers.lock().skip_to(first);
                    continue;
                }
                Err(error) => return self.shared.watchers.lock().fail(&error),
            }
            tokio::select! {
                Ok(()) = commits.changed() => {}
                () = sleep(IDLE_INTERVAL) => {}
                // The first stage closes it when the process starts to stop.
                _ = committed.wait_for(|_| false) => {}
            }
        }
    }

    /// Reads the store of this node. A watch is created only once the history has begun, so a store without one is behind.
    /// It is not asked to begin the history, because that write would end all watches if the leader failed meanwhile.
    async fn history(
        &self,
        request: HistoryRequest,
        is_for_client: bool,
    ) -> Result<History, StoreError> {
        let deadline = Instant::now() + READ_TIMEOUT;
        loop {
            if self.shared.is_stopping() {
                return Err(StoreError::NoAnswer("this node is stopping".to_owned()));
            }
            let ask = |part| async move {
                let query = Inquiry::follow(part, is_for_client).into_query();
                decoded(self.read_store(deadline, Source::ThisNode, &query, Index(0)).await?)
            };
            match read_history(request.clone(), ask).await {
                Err(StoreError::Busy | StoreError::Refused(Refusal::NoHistory))
                    if Instant::now() < deadline =>
                {
                    sleep(self.shared.tick).await;
                }
                Err(StoreError::Refused(Refusal::NoHistory)) => {
                    let reason = "the store of this node is behind";
                    return Err(StoreError::NoAnswer(reason.to_owned()));
                }
                history => return history,
            }
        }
    }
}

impl Watcher {
    /// Waits for the next changes, or for the news that they are lost. Nothing is lost if the future
    /// is dropped.
    pub(crate) async fn next(&self) -> Result<History, StoreError> {
        if self.request.from_revision < self.first_revision {
            return Ok(History::Compacted { first: self.first_revision });
        }
        let (store, watchers) = (StoreClient::of(&self.server), &self.server.shared.watchers);
        loop {
            let mut history =
                match poll_fn(|context| watchers.lock().poll(self.id, context)).await? {
                    Turn::Found(history) => history,
                    Turn::Behind(from_revision) => {
                        let request = HistoryRequest { from_revision, ..self.request.clone() };
                        let history = Box::pin(store.history(request, true)).await?;
                        match history {
                            // The store has restarted, and applies its last entries again.
                            History::Changes { next, .. } if next == from_revision => {
                                sleep(self.server.shared.tick).await;
                            }
                            History::Changes { next, .. } => watchers.lock().advance(self.id, next),
                            History::Compacted { .. } => {}
                        }
                        history
                    }
                };
            let History::Changes { events, .. } = &mut history else { return Ok(history) };
            for event in events.iter_mut().filter(|_| !self.request.prev_kv) {
                event.prev_kv = None;
            }
            if !events.is_empty() {
                return Ok(history);
            }
        }
    }

    pub(crate) fn progress(&self) -> Progress {
        Progress(Arc::clone(&self.server.shared.watchers), self.id)
    }
}

impl Drop for Watcher {
    fn drop(&mut self) {
        self.server.shared.watchers.lock().remove(self.id);
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use prost::Message as _;
    use protocol::client::{Answer, Outcome};
    use protocol::etcd::KeyRange;
    use protocol::etcd::messages::{Event, KeyValue};
    use tokio::sync::{mpsc, watch};

    use super::*;
    use crate::api::handles::Handles;
    use crate::pipeline::digest_entries::EntriesEvent;

    /// Answers like a node that reaches no leader, and whose store lacks the history at the second and third read.
    async fn lag_behind(mut events: mpsc::Receiver<EntriesEvent>, part: HistoryPart) {
        let mut reads = 0;
        while let Some(EntriesEvent::QueryCopy { reply, .. }) = events.recv().await {
            reads += 1;
            let outcome = if (2..=3).contains(&reads) {
                Outcome::Refused(Refusal::NoHistory.text().into())
            } else {
                Outcome::Done(part.encode_to_vec().into())
            };
            drop(reply.send(Ok(Answer { read_index: 0, outcome })));
        }
    }

    /// Found by a test that kills the leader right after it has created a watch at a follower.
    #[tokio::test]
    async fn watch_waits_for_a_store_that_is_behind_and_needs_no_leader() {
        let (_directory, shared, events) = Handles::for_tests();
        let (_is_running, committed) = watch::channel(Index(8));
        let server = ClientServer::new(Arc::new(Handles { committed, ..shared }));
        let pair = KeyValue { key: "a".into(), mod_revision: 8, ..KeyValue::default() };
        let changes = vec![Event { kv: Some(pair), ..Event::default() }];
        let part = HistoryPart {
            revision: 8,
            first_revision: 8,
            events: changes.clone(),
            ..HistoryPart::default()
        };
        tokio::spawn(lag_behind(events, part));

        let request = HistoryRequest::new(KeyRange::of_prefix(Bytes::new()), 8);
        let deadline = Instant::now() + Duration::from_mins(1);
        let (watcher, _) = StoreClient::of(&server).watch_keys(deadline, request).await.unwrap();

        let expected = History::Changes { events: changes, next: 9, has_more: false };
        assert_eq!(watcher.next().await, Ok(expected));
    }
}
