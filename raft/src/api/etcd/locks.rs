//! Locks and elections, for clients that do not build them from keys. Both are a [`Place`] in a queue.

use std::collections::BTreeMap;

use bytes::Bytes;
use futures_util::{Stream, StreamExt, TryStreamExt, stream};
use protocol::etcd::messages::{
    CampaignResponse, DeleteRangeRequest, Done, EventType, KeyValue, LeaderKey, LeaderRequest,
    LeaderResponse, LeaseGrantRequest, LockRequest, LockResponse, ProclaimRequest, ResponseHeader,
    TxnRequest, UnlockRequest,
};
use protocol::etcd::{History, HistoryRequest, KeyRange, Place, Refusal};
use tonic::Status;

use super::caller::{Caller, Messages};
use super::ranges;
use crate::api::store::{Source, StoreError, Watcher};

/// Time to live of the lease of a client that has none.
const DEFAULT_TTL_S: i64 = 60;

pub(super) async fn lock(caller: &Caller, request: LockRequest) -> Result<LockResponse, Status> {
    let (place, header) = acquire(caller, request).await?;
    Ok(LockResponse { header, key: place.key })
}

pub(super) async fn unlock(
    caller: &Caller,
    UnlockRequest { key }: UnlockRequest,
) -> Result<Done, Status> {
    let answer = caller.ask(DeleteRangeRequest { key, ..DeleteRangeRequest::default() }).await?;
    Ok(caller.done(answer.header.as_ref()))
}

pub(super) async fn campaign(
    caller: &Caller,
    request: LockRequest,
) -> Result<CampaignResponse, Status> {
    let (Place { name, key, lease, revision }, header) = acquire(caller, request).await?;
    Ok(CampaignResponse { header, leader: Some(LeaderKey { name, key, rev: revision, lease }) })
}

pub(super) async fn proclaim(caller: &Caller, request: ProclaimRequest) -> Result<Done, Status> {
    let place = place_of(request.leader)?;
    let answer = caller.ask(place.if_kept(place.put(request.value))).await?;
    let done = answer.succeeded.then(|| caller.done(answer.header.as_ref()));
    done.ok_or_else(|| Status::unknown("election: not leader"))
}

pub(super) async fn resign(caller: &Caller, request: ProclaimRequest) -> Result<Done, Status> {
    let answer = caller.ask(place_of(request.leader)?.leave()).await?;
    Ok(caller.done(answer.header.as_ref()))
}

pub(super) async fn leader(
    caller: &Caller,
    request: LeaderRequest,
) -> Result<LeaderResponse, Status> {
    let mut kv = None;
    let first = Place::first(&request.name);
    let header = ranges::for_each(caller, Source::Leader, first, |it| kv = Some(it)).await?.header;
    let found = kv.is_some().then_some(LeaderResponse { header, kv });
    found.ok_or_else(|| Status::unknown("election: no leader"))
}

/// Tells each leader, and each value that it proclaims.
pub(super) fn observe(
    caller: Caller,
    requests: Messages<LeaderRequest>,
) -> impl Stream<Item = Result<LeaderResponse, Status>> {
    let observers = requests.take(1).map_ok(move |request| {
        let (caller, keys) = (caller.clone(), Place::all(&request.name));
        let observer = Observer { caller, keys, watcher: None, queue: BTreeMap::new(), told: None };
        let news = stream::try_unfold(observer, |mut observer| async {
            let news = Box::pin(observer.next()).await?;
            Ok::<_, Status>(Some((stream::iter(news).map(Ok), observer)))
        });
        news.try_flatten()
    });
    observers.try_flatten()
}

/// Follows the queue of an election by its events.
struct Observer {
    caller: Caller,
    keys: KeyRange,
    /// `None` until the queue is read.
    watcher: Option<Watcher>,
    queue: BTreeMap<Bytes, KeyValue>,
    told: Option<KeyValue>,
}

impl Observer {
    /// Waits for changes. Returns those that concern the leader.
    async fn next(&mut self) -> Result<Vec<LeaderResponse>, Status> {
        let Some(watcher) = &self.watcher else { return self.read_queue().await };
        let History::Changes { events, .. } = watcher.next().await? else {
            return self.read_queue().await;
        };
        let mut news = Vec::new();
        for events in events.chunk_by(|a, b| a.revision() == b.revision()) {
            for event in events {
                self.queue.remove(event.key());
                if let Some(kv) = event.kv.as_ref().filter(|_| event.kind() == EventType::Put) {
                    add(&mut self.queue, kv);
                }
            }
            news.extend(self.news(events[0].revision()));
        }
        Ok(news)
    }

    async fn read_queue(&mut self) -> Result<Vec<LeaderResponse>, Status> {
        let Self { caller, keys, queue, .. } = self;
        queue.clear();
        let reading =
            ranges::for_each(caller, Source::Leader, keys.clone().into(), |kv| add(queue, &kv));
        let revision = ResponseHeader::revision(reading.await?.header.as_ref());
        let later = HistoryRequest::new(keys.clone(), revision + 1);
        self.watcher = Some(caller.store().watch_keys(caller.deadline(), later).await?.0);
        Ok(Vec::from_iter(self.news(revision)))
    }

    fn news(&mut self, revision: i64) -> Option<LeaderResponse> {
        let first = self.queue.values().min_by_key(|kv| kv.create_revision)?;
        (self.told.as_ref() != Some(first)).then(|| {
            self.told = Some(first.clone());
            LeaderResponse { header: self.caller.header(revision), kv: self.told.clone() }
        })
    }
}

/// Copies the pair, because a slice would keep the whole answer in memory.
fn add(queue: &mut BTreeMap<Bytes, KeyValue>, kv: &KeyValue) {
    let (key, value) = (Bytes::copy_from_slice(&kv.key), Bytes::copy_from_slice(&kv.value));
    queue.insert(key.clone(), KeyValue { key, value, ..*kv });
}

fn place_of(leader: Option<LeaderKey>) -> Result<Place, Status> {
    let leader = leader.ok_or_else(|| Status::unknown("\"leader\" field must be provided"))?;
    Ok(Place { name: leader.name, key: leader.key, lease: leader.lease, revision: leader.rev })
}

/// Gives up the place if the call ends without the lock, so that it holds up nobody.
struct Waiting<'a>(&'a Caller, Option<TxnRequest>);

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        if let Some(leave) = self.1.take() {
            // The deadline of the client may be what has ended the call.
            let mut caller = self.0.clone();
            caller.ends = None;
            // Otherwise the place ends with its lease.
            protocol::task::spawn(async move { drop(caller.ask(leave).await) });
        }
    }
}

async fn acquire(
    caller: &Caller,
    request: LockRequest,
) -> Result<(Place, Option<ResponseHeader>), Status> {
    let LockRequest { name, mut lease, value } = request;
    if lease == 0 {
        lease = caller.ask(LeaseGrantRequest { ttl: DEFAULT_TTL_S, id: 0 }).await?.id;
    }
    let mut place = Place::new(name, lease);
    let entered = caller.ask(place.enter(value)).await?;
    place.entered(&entered);
    // The client may have repeated its call at another node, and may hold the lock by that one.
    let is_new = place.revision == ResponseHeader::revision(entered.header.as_ref());
    let mut waiting = Waiting(caller, is_new.then(|| place.withdraw()));
    let header = tokio::select! {
        header = wait_for_turn(caller, &place) => header?,
        status = caller.clone().interruption() => return Err(status),
    };
    waiting.1 = None;
    Ok((place, header))
}

async fn wait_for_turn(caller: &Caller, place: &Place) -> Result<Option<ResponseHeader>, Status> {
    loop {
        let answer = caller.ask(place.look_ahead()).await?;
        if !answer.succeeded {
            return Err(StoreError::Refused(Refusal::LeaseNotFound).into());
        }
        let Some(before) = Place::found(&answer) else {
            return Ok(caller.complete(answer.header.as_ref()));
        };
        changed(caller, KeyRange::of_key(before.key.clone()), answer.header.as_ref()).await?;
    }
}

/// Waits until a range may have changed after an answer.
async fn changed(
    caller: &Caller,
    keys: KeyRange,
    header: Option<&ResponseHeader>,
) -> Result<(), Status> {
    let request = HistoryRequest::new(keys, ResponseHeader::revision(header) + 1);
    let (watcher, _) = caller.store().watch_keys(caller.deadline(), request).await?;
    watcher.next().await?;
    Ok(())
}
