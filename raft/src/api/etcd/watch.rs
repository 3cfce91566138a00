//! A stream of watches. It reads the next changes only when its connection takes them.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use futures_util::stream::{self, AbortHandle, Abortable, Fuse, SelectAll, abortable};
use futures_util::{Stream, StreamExt};
use prost::Message;
use protocol::etcd::messages::{
    Event, EventType, Filter, WatchCreateRequest, WatchRequest, WatchResponse,
};
use protocol::etcd::{History, HistoryRequest};
use tokio::time::{sleep, timeout};
use tonic::Status;

use super::caller::{Caller, Messages};
use crate::api::store::{Progress, Source, StoreError, Watcher};

/// Marks an answer that is about no watch, or about all.
const NO_WATCH: i64 = -1;
/// With `progress_notify`, a watch without changes says after this time how far it is.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(10);
/// With `fragment`, a message ends before it has this size, unless its first event is larger.
const FRAGMENT_BYTES: usize = 1 << 20;

struct Watches {
    caller: Caller,
    requests: Fuse<Messages<WatchRequest>>,
    open: BTreeMap<i64, (AbortHandle, Progress)>,
    answers: SelectAll<Abortable<Messages<WatchResponse>>>,
    next_id: i64,
    /// Watches that have sent only a part of a message.
    unfinished: BTreeSet<i64>,
    /// The client waits to hear that its watches have reached this revision, or a later one.
    owed_progress: Option<i64>,
}

pub(super) fn watch(
    caller: Caller,
    requests: Messages<WatchRequest>,
) -> impl Stream<Item = Result<WatchResponse, Status>> {
    let (requests, open, answers) = (requests.fuse(), BTreeMap::new(), SelectAll::new());
    let watches = Watches {
        caller,
        requests,
        open,
        answers,
        next_id: 0,
        unfinished: BTreeSet::new(),
        owed_progress: None,
    };
    stream::unfold(watches, |mut watches| async {
        Some((watches.next().await.transpose()?, watches))
    })
}

impl Watches {
    /// `None` when the client has no more requests, and no watch.
    async fn next(&mut self) -> Result<Option<WatchResponse>, Status> {
        loop {
            if let Some(owed) = self.owed_progress
                && let Some(revision) = Box::pin(self.progress()).await?.filter(|it| *it >= owed)
            {
                self.owed_progress = None;
                return Ok(Some(answer(&self.caller, NO_WATCH, revision)));
            }
            let tick = self.caller.shared().tick;
            tokio::select! {
                Some(request) = self.requests.next() => {
                    if let Some(answer) = Box::pin(self.obey(request?)).await? {
                        return Ok(Some(answer));
                    }
                }
                Some(answer) = self.answers.next() => {
                    let answer = answer?;
                    self.unfinished.remove(&answer.watch_id);
                    self.unfinished.extend(answer.fragment.then_some(answer.watch_id));
                    if answer.canceled {
                        self.close(answer.watch_id);
                    }
                    return Ok(Some(answer));
                }
                () = async { sleep(tick).await }, if self.owed_progress.is_some() => {}
                else => return Ok(None),
            }
        }
    }

    async fn obey(&mut self, request: WatchRequest) -> Result<Option<WatchResponse>, Status> {
        if let Some(create) = request.create_request {
            return self.create(create).await.map(Some);
        }
        if let Some(id) = request.cancel_request.map(|cancel| cancel.watch_id) {
            let closed = self.close(id).map(|progress| progress.revision().unwrap_or_default());
            return Ok(closed.map(|revision| WatchResponse {
                canceled: true,
                ..answer(&self.caller, id, revision)
            }));
        }
        if request.progress_request.is_some() {
            self.owed_progress = Some(self.caller.told_revision());
        }
        Ok(None)
    }

    /// A client continues all its watches after this revision. So all must be exactly there.
    async fn progress(&mut self) -> Result<Option<i64>, Status> {
        let revisions: BTreeSet<_> = self.open.values().map(|(_, it)| it.revision()).collect();
        match revisions.first() {
            None => self.caller.revision(Source::ThisNode).await.map(Some),
            Some(only) => Ok(only.filter(|_| revisions.len() == 1 && self.unfinished.is_empty())),
        }
    }

    fn close(&mut self, id: i64) -> Option<Progress> {
        let (stream, progress) = self.open.remove(&id)?;
        stream.abort();
        self.unfinished.remove(&id);
        Some(progress)
    }

    async fn create(&mut self, request: WatchCreateRequest) -> Result<WatchResponse, Status> {
        let caller = &self.caller;
        let refuse = |reason: &str| {
            let (answer, cancel_reason) = (answer(caller, NO_WATCH, 0), reason.to_owned());
            Ok(WatchResponse { created: true, canceled: true, cancel_reason, ..answer })
        };
        // Copied, because a slice would keep the whole request in memory.
        let key = Bytes::copy_from_slice(if request.key.is_empty() { &[0] } else { &request.key });
        let range_end = Bytes::copy_from_slice(&request.range_end);
        if !matches!(range_end[..], [] | [0]) && range_end <= key {
            return refuse("mvcc: watcher range is empty");
        }
        if request.watch_id != 0 && self.open.contains_key(&request.watch_id) {
            return refuse("mvcc: duplicate watch ID provided on the WatchStream");
        }
        let (from_revision, prev_kv) = (request.start_revision, request.prev_kv);
        let history = HistoryRequest { key, range_end, from_revision, from_page: 0, prev_kv };
        let (watcher, revision) = match caller.store().watch_keys(caller.deadline(), history).await
        {
            Err(StoreError::Refused(refusal)) => return refuse(refusal.text()),
            // As in etcd, the other watches of the stream go on.
            Err(StoreError::NotAllowed(_)) => return refuse("etcdserver: permission denied"),
            Err(StoreError::Busy) => return refuse("etcdserver: too many requests"),
            watching => watching?,
        };
        let id = if request.watch_id == 0 {
            free_id(&mut self.next_id, &self.open)
        } else {
            request.watch_id
        };
        let kinds = [(EventType::Put, Filter::NoPut), (EventType::Delete, Filter::NoDelete)];
        let hidden =
            kinds.map(|(kind, filter)| request.filters.contains(&filter.into()).then_some(kind));
        let (progress, WatchCreateRequest { progress_notify, fragment, .. }) =
            (watcher.progress(), request);
        let (answers, handle) = abortable(
            Watch { caller: caller.clone(), id, hidden, progress_notify, fragment, watcher }
                .answers(),
        );
        self.open.insert(id, (handle, progress));
        self.answers.push(answers);
        Ok(WatchResponse { created: true, ..answer(caller, id, revision) })
    }
}

fn free_id<T>(next: &mut i64, open: &BTreeMap<i64, T>) -> i64 {
    while open.contains_key(next) {
        *next += 1;
    }
    *next += 1;
    *next - 1
}

fn answer(caller: &Caller, watch_id: i64, revision: i64) -> WatchResponse {
    WatchResponse { header: caller.header(revision), watch_id, ..WatchResponse::default() }
}

struct Watch {
    caller: Caller,
    id: i64,
    hidden: [Option<EventType>; 2],
    progress_notify: bool,
    fragment: bool,
    watcher: Watcher,
}

impl Watch {
    fn answers(self) -> Messages<WatchResponse> {
        let turns = stream::unfold(self, |watch| async {
            let answers = watch.next().await;
            let answers = answers
                .map_or_else(|error| vec![Err(error)], |all| all.into_iter().map(Ok).collect());
            Some((stream::iter(answers), watch))
        });
        turns.flatten().boxed()
    }

    /// Returns one answer, its fragments, or none.
    async fn next(&self) -> Result<Vec<WatchResponse>, Status> {
        let at = |revision| answer(&self.caller, self.id, revision);
        let history = if self.progress_notify {
            timeout(PROGRESS_INTERVAL, self.watcher.next()).await.ok()
        } else {
            Some(self.watcher.next().await)
        };
        Ok(match history.transpose()? {
            None => {
                let told = self.caller.told_revision();
                Vec::from_iter(self.watcher.progress().revision().filter(|it| *it >= told).map(at))
            }
            Some(History::Compacted { first }) => {
                vec![WatchResponse { canceled: true, compact_revision: first, ..at(0) }]
            }
            Some(History::Changes { events, next, .. }) => {
                let most_bytes = if self.fragment { FRAGMENT_BYTES } else { usize::MAX };
                let parts = split(
                    events.into_iter().filter(|event| !self.hidden.contains(&Some(event.kind()))),
                    most_bytes,
                );
                let count = parts.len();
                let answer = |(events, number)| WatchResponse {
                    events,
                    fragment: number < count,
                    ..at(next - 1)
                };
                parts.into_iter().zip(1..).map(answer).collect()
            }
        })
    }
}

fn split(events: impl Iterator<Item = Event>, most_bytes: usize) -> Vec<Vec<Event>> {
    let (mut parts, mut bytes) = (Vec::<Vec<Event>>::new(), 0);
    for event in events {
        bytes += event.encoded_len();
        if let Some(last) = parts.last_mut().filter(|_| bytes <= most_bytes) {
            last.push(event);
        } else {
            bytes = event.encoded_len();
            parts.push(vec![event]);
        }
    }
    parts
}
