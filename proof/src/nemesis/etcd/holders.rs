//! A client that takes one lease after another, attaches keys, and keeps it alive for a while. Then
//! it revokes the lease, or lets it expire.

use std::ops::Range;
use std::time::Duration;

use anyhow::ensure;
use rand::RngExt as _;
use serde_json::json;
use tokio::sync::watch;
use tokio::time::sleep;

use super::User;
use super::client::Response;
use super::exchange::Request;

/// Shorter than many faults.
const TTL_S: u64 = 2;
const KEYS: usize = 3;
const KEEP_ALIVES: Range<u64> = 0..4;
/// Some keep-alives arrive when the lease is about to expire, or just after that.
const PAUSE_MS: Range<u64> = 0..TTL_S * 1100;

/// A lease as its holder knows it.
#[derive(Debug, Clone, Default)]
pub(super) struct Lease {
    pub(super) id: i64,
    pub(super) ttl: Duration,
    /// When the last acknowledged keep-alive, or else the grant, was sent.
    pub(super) renewed_ns: u64,
    pub(super) keep_alives: u64,
    /// When a node said that the lease does not exist.
    pub(super) missed_ns: Option<u64>,
    /// When a revoke was sent that may have been applied.
    pub(super) revoked_ns: Option<u64>,
    /// From the answer to that revoke.
    pub(super) revoke_revision: Option<u64>,
}

pub(super) async fn run(user: &mut User, stopping: &watch::Receiver<bool>) -> anyhow::Result<()> {
    while !*stopping.borrow() {
        let renewed_ns = user.client.now_ns();
        let granted = user.client.post("/v3/lease/grant", &json!({"TTL": TTL_S})).await?;
        let Response::Answered(answer) = granted else { continue };
        ensure!(answer.lease != 0 && answer.ttl_s >= TTL_S, "a wrong grant: {answer:?}");
        let ttl = Duration::from_secs(answer.ttl_s);
        let mut lease = Lease { id: answer.lease, ttl, renewed_ns, ..Lease::default() };
        let held = hold(user, &mut lease, stopping).await;
        user.done.leases.push(lease);
        held?;
    }
    Ok(())
}

async fn hold(
    user: &mut User,
    lease: &mut Lease,
    stopping: &watch::Receiver<bool>,
) -> anyhow::Result<()> {
    let keys = [(); KEYS].map(|()| format!("{}leased{}", user.directory(), user.unique()));
    for key in &keys {
        let put = Request::Put { value: user.unique(), lease: lease.id };
        if user.send(key, put).await? == Response::NoLease {
            lease.missed_ns = Some(user.client.now_ns());
            return Ok(());
        }
    }
    if user.rng.random_bool(0.2) {
        // This detaches the key, so it must outlive the lease.
        let put = Request::Put { value: user.unique(), lease: 0 };
        user.send(&keys[0], put).await?;
    }
    for _ in 0..user.rng.random_range(KEEP_ALIVES) {
        sleep(Duration::from_millis(user.rng.random_range(PAUSE_MS))).await;
        keep_alive(user, lease).await?;
        if lease.missed_ns.is_some() || *stopping.borrow() {
            return Ok(());
        }
    }
    if user.rng.random_bool(0.4) { revoke(user, lease).await } else { Ok(()) }
}

async fn keep_alive(user: &mut User, lease: &mut Lease) -> anyhow::Result<()> {
    let sent_ns = user.client.now_ns();
    match user.client.post("/v3/lease/keepalive", &json!({"ID": lease.id.to_string()})).await? {
        Response::Answered(answer) if answer.ttl_s > 0 => {
            lease.renewed_ns = sent_ns;
            lease.keep_alives += 1;
        }
        Response::Answered(_) | Response::NoLease => lease.missed_ns = Some(user.client.now_ns()),
        Response::Compacted | Response::NotSent | Response::Failed => {}
    }
    Ok(())
}

async fn revoke(user: &mut User, lease: &mut Lease) -> anyhow::Result<()> {
    let sent_ns = user.client.now_ns();
    match user.client.post("/v3/lease/revoke", &json!({"ID": lease.id.to_string()})).await? {
        Response::Answered(answer) => {
            lease.revoked_ns = Some(sent_ns);
            lease.revoke_revision = Some(answer.header.revision);
        }
        Response::Failed => lease.revoked_ns = Some(sent_ns),
        Response::NoLease => lease.missed_ns = Some(user.client.now_ns()),
        Response::Compacted | Response::NotSent => {}
    }
    Ok(())
}
