//! Watches all keys of a run. When its stream ends, or at random, the watcher moves to another node
//! and continues after the last revision that it has seen. It asks for progress all the time, and relies on the answers.
//!
//! Silence is no reason to move. So streams stay open while their node is cut off, and catches up.

use std::ops::Range;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use futures_util::{StreamExt as _, stream};
use http_body_util::{BodyExt as _, StreamBody};
use hyper::body::Frame;
use rand::RngExt as _;
use rand::rngs::ChaCha12Rng;
use serde_json::json;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};

use super::PREFIX;
use super::client::{Client, Response, decode};
use super::messages::{Event, base64, range_end};
use crate::nemesis::RECOVERY_LIMIT;

/// Time on one node. Some stays are longer than a fault.
const STAY_MS: Range<u64> = 100..8000;
/// Time between two nodes. The next stream then begins with events of the past.
const AWAY_MS: Range<u64> = 10..300;
const PROGRESS_PAUSE: Duration = Duration::from_millis(40);

/// The events of one revision that came in one message.
#[derive(Debug, Clone)]
pub(super) struct Change {
    pub(super) revision: u64,
    pub(super) events: Vec<Event>,
    pub(super) seen_ns: u64,
}

/// What one watcher has seen.
#[derive(Debug, Clone, Default)]
pub(super) struct Watched {
    pub(super) changes: Vec<Change>,
    /// Streams that delivered events.
    pub(super) streams: u64,
    /// Streams that a node canceled, because it no longer had the events.
    pub(super) compacted: u64,
    /// Messages of progress that named the revision of the last event, or a later one.
    pub(super) progress: u64,
}

struct Watcher {
    client: Client,
    watched: Watched,
    /// The last revision seen.
    last: watch::Sender<u64>,
    end: watch::Receiver<u64>,
}

/// Returns the changes after the revision in `last`, up to the revision that `end` will name.
pub(super) async fn follow(
    client: Client,
    mut rng: ChaCha12Rng,
    last: watch::Sender<u64>,
    end: watch::Receiver<u64>,
) -> anyhow::Result<Watched> {
    let mut watcher = Watcher { client, watched: Watched::default(), last, end };
    let mut progressed = Instant::now();
    let mut end = watcher.end.clone();
    while watcher.last() < *end.borrow_and_update() {
        let before = watcher.last();
        let stay = Duration::from_millis(rng.random_range(STAY_MS));
        tokio::select! {
            read = timeout(stay, watcher.read_stream()) => {
                read.unwrap_or(Ok(())).with_context(|| watcher.client.address().to_owned())?;
            }
            // The last event may have come before `end` named it.
            changed = end.changed() => changed?,
        }
        if watcher.last() != before {
            watcher.watched.streams += 1;
            progressed = Instant::now();
        }
        ensure!(
            progressed.elapsed() < RECOVERY_LIMIT * 2,
            "no node sends the events after revision {before}; {} streams were compacted",
            watcher.watched.compacted
        );
        watcher.client.move_on();
        sleep(Duration::from_millis(rng.random_range(AWAY_MS))).await;
    }
    // A write of unknown outcome can follow the last one.
    watcher.watched.changes.retain(|change| change.revision <= *end.borrow());
    Ok(watcher.watched)
}

impl Watcher {
    fn last(&self) -> u64 {
        *self.last.borrow()
    }

    /// Reads one stream to its end.
    async fn read_stream(&mut self) -> anyhow::Result<()> {
        let create = json!({"create_request": {
            "key": base64(PREFIX),
            "range_end": range_end(PREFIX),
            "start_revision": (self.last() + 1).to_string(),
            "prev_kv": true,
            "progress_notify": true,
        }});
        // The first one arrives while the watch catches up.
        let progress = stream::unfold(Duration::ZERO, async |pause| {
            sleep(pause).await;
            Some((json!({"progress_request": {}}), PROGRESS_PAUSE))
        });
        let requests = stream::iter([create]).chain(progress);
        let requests = StreamBody::new(requests.map(|it| Ok(Frame::data(it.to_string().into()))));
        self.client.connect().await;
        let Some((status, mut body)) = self.client.open("/v3/watch", requests.boxed_unsync()).await
        else {
            return Ok(());
        };
        let mut buffer = Vec::new();
        while let Some(Ok(frame)) = body.frame().await {
            buffer.extend_from_slice(&frame.into_data().unwrap_or_default());
            while let Some(end) = buffer.iter().position(|byte| *byte == b'\n') {
                let line: Vec<u8> = buffer.drain(..=end).collect();
                let Response::Answered(answer) = decode(status, &line)? else { return Ok(()) };
                self.add(&answer.events, answer.header.revision)?;
                self.watched.compacted += u64::from(answer.compact_revision > 0);
                let is_progress = answer.events.is_empty() && !answer.created && !answer.canceled;
                if is_progress && answer.header.revision >= self.last() {
                    self.last.send_replace(answer.header.revision);
                    self.watched.progress += 1;
                }
                if answer.canceled || self.last() >= *self.end.borrow() {
                    return Ok(());
                }
            }
        }
        Ok(())
    }

    fn add(&mut self, events: &[Event], header_revision: u64) -> anyhow::Result<()> {
        for events in events.chunk_by(|one, next| one.kv.mod_revision == next.kv.mod_revision) {
            let revision = events[0].kv.mod_revision;
            ensure!(revision <= header_revision, "{events:?} under revision {header_revision}");
            ensure!(revision > self.last(), "{events:?} after revision {}", self.last());
            let seen_ns = self.client.now_ns();
            self.watched.changes.push(Change { revision, events: events.to_vec(), seen_ns });
            self.last.send_replace(revision);
        }
        Ok(())
    }
}
