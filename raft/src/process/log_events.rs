//! Translates what the thread of the log reports into events of the pipeline.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use tokio::sync::{mpsc, watch};

use crate::consensus::{BatchNo, HardState, LogId};
use crate::fatal::FatalError;
use crate::observe::counters::Metrics;
use crate::pipeline::digest_entries::{EntriesEvent, FetchFor};
use crate::wal::{ReadError, WalEvent};

/// The state that the log has made durable.
#[derive(Clone, Copy, Debug, Default)]
pub struct Synced {
    batch: BatchNo,
    hard_state: HardState,
    last: LogId,
}

impl Synced {
    /// Returns whether this process has made a batch durable.
    pub fn anything(self) -> bool {
        self.batch > BatchNo::default()
    }
}

impl From<Synced> for EntriesEvent {
    fn from(Synced { batch, hard_state, last }: Synced) -> Self {
        Self::Synced { batch, hard_state, last }
    }
}

/// Returns the handler for events of the log thread. It sends them to the first stage, and failures
/// to `failed`.
pub fn log_events(
    inbox: mpsc::Sender<EntriesEvent>,
    synced: watch::Sender<Synced>,
    failed: mpsc::Sender<FatalError>,
    metrics: Arc<Metrics>,
) -> Box<dyn FnMut(WalEvent) + Send> {
    let tell = move |event| drop(inbox.blocking_send(event));
    Box::new(move |event| match event {
        WalEvent::Synced { batch, hard_state, last, cost } => {
            metrics.note_sync(batch, cost);
            synced.send_replace(Synced { batch, hard_state, last });
        }
        WalEvent::Fetched { token, entries: Ok(entries) } => {
            // The first stage never waits for this thread, so this call ends. If the queue is
            // closed, the process is stopping.
            tell(EntriesEvent::Fetched { purpose: purpose(token), entries });
        }
        WalEvent::Fetched { token, entries: Err(error) } => match (purpose(token), error) {
            // The entries were compacted or truncated, or cannot be read now.
            (
                purpose @ (FetchFor::Core | FetchFor::Client),
                error @ (ReadError::Compacted { .. }
                | ReadError::Beyond { .. }
                | ReadError::Disk(_)),
            ) => {
                let reader = if purpose == FetchFor::Client { "client" } else { "follower" };
                tracing::warn!(%error, reader, "cannot read entries");
                // The core asks again if it still needs them. A client waits for an answer.
                if purpose == FetchFor::Client {
                    tell(EntriesEvent::Fetched { purpose, entries: Vec::new() });
                }
            }
            // A snapshot has replaced these entries.
            (FetchFor::Feed, ReadError::Compacted { .. }) => tell(EntriesEvent::FeedGone),
            (FetchFor::Core | FetchFor::Feed | FetchFor::Client, error) => {
                drop(failed.blocking_send(error.into()));
            }
        },
        WalEvent::CompactionIndex(index) => tell(EntriesEvent::CompactionIndex(index)),
        WalEvent::Weighed(bytes) => metrics.log_grown_bytes.store(bytes, Ordering::Relaxed),
        WalEvent::Failed(error) => drop(failed.blocking_send(error.into())),
    })
}

/// Encodes the purpose of a fetch as a token for the log.
pub fn token(purpose: FetchFor) -> u64 {
    match purpose {
        FetchFor::Core => 0,
        FetchFor::Client => 1,
        FetchFor::Feed => 2,
    }
}

fn purpose(token: u64) -> FetchFor {
    match token {
        0 => FetchFor::Core,
        1 => FetchFor::Client,
        _ => FetchFor::Feed,
    }
}

#[cfg(test)]
mod tests {
    use std::io;

    use super::*;
    use crate::consensus::Index;
    use crate::wal::DiskError;

    /// Returns the failure that is reported if a read for this purpose fails with `error`.
    fn failure_of(purpose: FetchFor, error: ReadError) -> Option<FatalError> {
        let (inbox, _events) = mpsc::channel(1);
        let (failed, mut failures) = mpsc::channel(1);
        let mut handle = log_events(inbox, watch::Sender::default(), failed, Arc::default());
        handle(WalEvent::Fetched { token: token(purpose), entries: Err(error) });
        failures.try_recv().ok()
    }

    #[test]
    fn failed_read_for_a_peer_is_harmless() {
        let beyond = || ReadError::Beyond { last: Index(3) };
        assert!(failure_of(FetchFor::Core, beyond()).is_none());
        let compacted = ReadError::Compacted { first: Index(9) };
        assert!(failure_of(FetchFor::Core, compacted).is_none(), "the peer gets a snapshot");
        let source = io::Error::from(io::ErrorKind::Other);
        let unreadable = DiskError { action: "read", path: "segment".into(), source };
        assert!(failure_of(FetchFor::Core, unreadable.into()).is_none());
        assert!(failure_of(FetchFor::Core, ReadError::Stopped).is_some());
        assert!(failure_of(FetchFor::Feed, beyond()).is_some(), "committed entries stay");
        let compacted = ReadError::Compacted { first: Index(9) };
        assert!(
            failure_of(FetchFor::Feed, compacted).is_none(),
            "the stage decides whether it needs them"
        );
    }
}
