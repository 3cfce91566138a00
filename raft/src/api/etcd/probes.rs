//! What load balancers and the kubelet ask: `/version`, `/health`, `/livez`, `/readyz`, and the health
//! service of gRPC. They need no token, so they name no reasons of their own.

use axum::http::{StatusCode, Uri};
use axum::response::{IntoResponse, Response};
use futures_util::{Stream, StreamExt, stream};
use protocol::etcd::messages::{HealthRequest, HealthResponse};
use serde_json::json;
use tonic::Status;

use super::caller::{Caller, Messages, Peer};
use super::{cluster, json};
use crate::api::operator::OperatorServer;

const SERVING: u32 = 1;
const SERVICE_UNKNOWN: u32 = 3;

/// Returns `None` for any other path.
pub(super) async fn answer(peer: &Peer, uri: &Uri) -> Option<Response> {
    let has = |wanted: &str| uri.query().is_some_and(|all| all.split('&').any(|it| it == wanted));
    let path = uri.path().strip_prefix('/')?;
    let (kind, only) = path.split_once('/').map_or((path, None), |(kind, only)| (kind, Some(only)));
    let checks = match (kind, only) {
        ("version", None) => {
            let versions =
                json!({ "etcdserver": cluster::VERSION, "etcdcluster": cluster::CLUSTER_VERSION });
            return Some(json::document(200, &versions));
        }
        ("health", None) => {
            return Some(health(peer, has("serializable=true"), has("exclude=NOSPACE")).await);
        }
        // A restart of the node helps only if its event loop hangs.
        ("livez", _) => vec![("serializable_read", peer.server.core_status().await.is_some())],
        ("readyz", _) => readiness(peer).await,
        _ => return None,
    };
    let is_wanted =
        |name: &str| only.map_or_else(|| !has(&format!("exclude={name}")), |it| it == name);
    let checks: Vec<_> = checks.into_iter().filter(|(name, _)| is_wanted(name)).collect();
    let line = |(name, passes): &(&str, bool)| {
        if *passes { format!("[+]{name} ok\n") } else { format!("[-]{name} failed\n") }
    };
    let lines: String = checks.iter().map(line).collect();
    if only.is_some() && checks.is_empty() {
        None
    } else if checks.iter().all(|(_, passes)| *passes) {
        let is_verbose =
            uri.query().is_some_and(|all| all.split('&').any(|it| it.starts_with("verbose")));
        Some(format!("{}ok\n", if is_verbose { &lines } else { "" }).into_response())
    } else {
        Some((StatusCode::SERVICE_UNAVAILABLE, lines).into_response())
    }
}

/// As with etcd, a node without room is ready.
async fn readiness(peer: &Peer) -> Vec<(&'static str, bool)> {
    let found = OperatorServer::new(peer.server.clone()).readiness().await;
    let is_intact = found.as_ref().is_some_and(|it| it.condition.copies.difference.is_none());
    vec![
        ("data_corruption", is_intact),
        ("serializable_read", peer.server.shared.commits.borrow().is_attached()),
        ("linearizable_read", found.is_some_and(|it| it.is_ready_without_quota)),
    ]
}

async fn health(peer: &Peer, is_serializable: bool, excludes_room: bool) -> Response {
    let reason = match OperatorServer::new(peer.server.clone()).readiness().await {
        Some(it) if it.condition.no_room.is_some() && !excludes_room => "ALARM NOSPACE",
        Some(it) if it.is_ready_without_quota || is_serializable => "",
        Some(_) if peer.server.shared.leader.borrow().is_none() => "RAFT NO LEADER",
        Some(_) | None => "RANGE ERROR",
    };
    let document = json!({ "health": reason.is_empty().to_string(), "reason": reason });
    json::document(if reason.is_empty() { 200 } else { 503 }, &document)
}

/// As with etcd, it says only that the node runs.
pub(super) async fn check(
    caller: &Caller,
    request: HealthRequest,
) -> Result<HealthResponse, Status> {
    if !request.service.is_empty() {
        return Err(Status::not_found("unknown service"));
    }
    let runs = caller.server().core_status().await.map(|_| HealthResponse { status: SERVING });
    runs.ok_or_else(|| Status::unavailable("etcdserver: server stopped"))
}

/// The stream ends when the node stops.
pub(super) fn watch(
    _: Caller,
    requests: Messages<HealthRequest>,
) -> impl Stream<Item = Result<HealthResponse, Status>> {
    let status = |it: HealthRequest| if it.service.is_empty() { SERVING } else { SERVICE_UNKNOWN };
    let first =
        requests.take(1).map(move |request| Ok(HealthResponse { status: status(request?) }));
    first.chain(stream::pending())
}
