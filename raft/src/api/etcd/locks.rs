//! Locks and elections, for clients that do not build them from keys. Both are a [`Place`] in a queue.

use bytes::Bytes;
use futures_util::{Stream, StreamExt, stream};
use protocol::etcd::messages::{
    CampaignResponse, DeleteRangeRequest, Done, LeaderKey, LeaderRequest, LeaderResponse,
    LeaseGrantRequest, LockRequest, LockResponse, ProclaimRequest, ResponseHeader, TxnRequest,
    UnlockRequest,
};
use protocol::etcd::{HistoryRequest, KeyRange, Place, Refusal};
use tonic::Status;

use super::caller::{Caller, Messages};
use crate::api::server::StoreError;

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
    let found = first(caller, &request.name).await?;
    found.kv.is_some().then_some(found).ok_or_else(|| Status::unknown("election: no leader"))
}

/// Tells each leader and value that it finds.
pub(super) fn observe(
    caller: Caller,
    requests: Messages<LeaderRequest>,
) -> impl Stream<Item = Result<LeaderResponse, Status>> {
    requests.take(1).flat_map(move |request| {
        let caller = caller.clone();
        stream::try_unfold(None, move |told| {
            let (caller, request) = (caller.clone(), request.clone());
            async move {
                let name = request?.name;
                loop {
                    let found = first(&caller, &name).await?;
                    if found.kv.is_some() && found.kv != told {
                        return Ok(Some((found.clone(), found.kv)));
                    }
                    changed(&caller, Place::all(&name), found.header.as_ref()).await?;
                }
            }
        })
    })
}

async fn first(caller: &Caller, name: &Bytes) -> Result<LeaderResponse, Status> {
    let mut found = super::kv::range(caller, Place::first(name)).await?;
    Ok(LeaderResponse { kv: found.kvs.pop(), header: found.header })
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
            let caller = self.0.clone();
            // Otherwise the place ends with its lease.
            tokio::spawn(async move { drop(caller.ask(leave).await) });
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
    let (watcher, _) = caller.server().watch_keys(caller.deadline(), request).await?;
    watcher.next().await?;
    Ok(())
}
