//! One watcher for each key of a load, and the check that they see every write.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use raft_client::bench::{BenchError, Data, Kind};
use serde_json::{Value, json};
use tokio::task::JoinSet;

use crate::grpc::{Answers, Connection, within};
use crate::proto::{WATCH, WatchCreateRequest, WatchRequest, WatchResponse};

/// The watchers share these connections, with one stream on each.
const CONNECTIONS: usize = 4;
/// Interval between two looks for the last events.
const POLL_INTERVAL: Duration = Duration::from_millis(1);

/// For each key, the revisions of its writes and of its events.
pub struct Ledger(Mutex<Vec<Revisions>>);

#[derive(Clone, Default)]
struct Revisions {
    /// Acknowledged, and not yet found among the events.
    written: Vec<i64>,
    /// Rising. A write that failed may be among them.
    seen: Vec<i64>,
}

impl Ledger {
    /// Notes an acknowledged write.
    pub fn written(&self, key: usize, revision: i64) {
        self.lock()[key].written.push(revision);
    }

    fn seen(&self, key: usize, revision: i64) -> Result<(), BenchError> {
        let seen = &mut self.lock()[key].seen;
        if let Some(last) = seen.last().filter(|last| **last >= revision) {
            return Err(wrong(&format!("key {key} has event {revision} after event {last}")));
        }
        seen.push(revision);
        Ok(())
    }

    /// Returns the number of acknowledged writes without an event.
    fn missing(&self) -> usize {
        let missing = |Revisions { written, seen }: &mut Revisions| {
            written.retain(|revision| seen.binary_search(revision).is_err());
            written.len()
        };
        self.lock().iter_mut().map(missing).sum()
    }

    fn lock(&self) -> MutexGuard<'_, Vec<Revisions>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The open watchers.
pub struct Watchers {
    ledger: Arc<Ledger>,
    streams: JoinSet<Result<!, BenchError>>,
}

impl Watchers {
    /// Returns when the node has created all watchers.
    pub async fn open(
        address: &str,
        data: &Arc<Data>,
        limit: Duration,
    ) -> Result<Self, BenchError> {
        let count = data.keys.len();
        let ledger = Arc::new(Ledger(Mutex::new(vec![Revisions::default(); count])));
        let mut streams = JoinSet::new();
        for first in 0..CONNECTIONS.min(count) {
            let connection = Connection::open(address, limit).await?;
            let keys: Vec<usize> = (first..count).step_by(CONNECTIONS).collect();
            let stream = within(limit, Stream::open(&connection, data, &keys)).await?;
            streams.spawn(stream.follow(Arc::clone(data), Arc::clone(&ledger)));
        }
        Ok(Self { ledger, streams })
    }

    /// Returns where the clients note their writes.
    pub fn ledger(&self) -> Arc<Ledger> {
        Arc::clone(&self.ledger)
    }

    /// Waits for the event of each acknowledged write. Returns how many events came, and how long
    /// the last one took from now on.
    pub async fn finish(mut self, limit: Duration) -> Result<Value, BenchError> {
        let began = Instant::now();
        loop {
            if let Some(ended) = self.streams.try_join_next() {
                let Err(error) = ended.map_err(|panic| wrong(&panic.to_string()))?;
                return Err(error);
            }
            match self.ledger.missing() {
                0 => break,
                count if began.elapsed() > limit => {
                    return Err(wrong(&format!("{count} acknowledged writes have no event")));
                }
                _ => tokio::time::sleep(POLL_INTERVAL).await,
            }
        }
        let keys = self.ledger.lock();
        let events: usize = keys.iter().map(|key| key.seen.len()).sum();
        Ok(json!({ "count": keys.len(), "events": events, "late_ms": began.elapsed().as_millis() }))
    }
}

/// The watchers of one connection.
struct Stream {
    answers: Answers,
    /// The index of the key, by the id of its watcher.
    keys: BTreeMap<i64, usize>,
}

impl Stream {
    async fn open(
        connection: &Connection,
        data: &Data,
        indexes: &[usize],
    ) -> Result<Self, BenchError> {
        let request = |index: &usize| WatchRequest {
            create_request: Some(WatchCreateRequest { key: data.keys[*index].clone() }),
        };
        let requests: Vec<_> = indexes.iter().map(request).collect();
        let mut answers = connection.send(WATCH, &requests, false).await?;
        let mut keys = BTreeMap::new();
        for index in indexes {
            let answer: WatchResponse = answers.next().await?;
            if !answer.created || answer.canceled {
                return Err(wrong(&format!("a watcher was not created: {answer:?}")));
            }
            keys.insert(answer.watch_id, *index);
        }
        Ok(Self { answers, keys })
    }

    async fn follow(mut self, data: Arc<Data>, ledger: Arc<Ledger>) -> Result<!, BenchError> {
        loop {
            let answer: WatchResponse = self.answers.next().await?;
            if answer.canceled {
                return Err(wrong("the node has cancelled a watcher"));
            }
            for pair in answer.events.into_iter().filter_map(|event| event.kv) {
                let key = self.keys.get(&answer.watch_id).filter(|it| data.keys[**it] == pair.key);
                let key = key.ok_or_else(|| wrong("a watcher got the event of another key"))?;
                ledger.seen(*key, pair.mod_revision)?;
            }
        }
    }
}

fn wrong(message: &str) -> BenchError {
    BenchError::new(Kind::WrongAnswer, &message)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ledger_finds_a_missing_and_a_repeated_event() {
        let ledger = Ledger(Mutex::new(vec![Revisions::default(); 2]));
        ledger.written(0, 5);
        ledger.written(0, 3);
        ledger.seen(0, 5).unwrap();
        ledger.seen(1, 3).unwrap();
        assert_eq!(ledger.missing(), 1);
        assert!(ledger.seen(0, 5).is_err());
        assert!(ledger.seen(0, 3).is_err());
    }
}
