//! The [numbers of each function](protocol::tables::functions): of this node for the metrics, and of all nodes for the page.

use std::time::{Duration, Instant};

use futures_util::future::{join, join_all};
use protocol::client::operator::{CallError, Operator, Request};
use protocol::tables::functions::{Functions, Kind};
use protocol::token::Limits;
use protocol::wire::Endpoint;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use tokio::time::timeout;

use crate::api::calls::ClientServer;
use crate::api::handles::Handles;
use crate::consensus::{NodeId, NodeInfo};

/// Time for a node's numbers. To count long queues takes a while.
const ANSWER_LIMIT: Duration = Duration::from_secs(2);
/// The warnings are used for this long, and nobody waits longer for new ones.
const WARNINGS_INTERVAL: Duration = Duration::from_millis(250);
const MAX_WARNINGS: usize = 10;

/// Returns the numbers of this node, as far as the client may see them. `None` without tables that answer.
pub(crate) async fn own_functions(server: &ClientServer, with_queues: bool) -> Option<Functions> {
    let machine = server.shared.machine.borrow().clone();
    let mut own = machine.functions(with_queues, ANSWER_LIMIT).await?;
    for failure in &mut own.failures {
        failure.node.clone_from(&server.shared.node.name);
    }
    Some(for_client(server, own))
}

/// Returns the document of `/v1/functions`. `None` if the first stage has ended.
pub(crate) async fn functions_of_all(server: &ClientServer) -> Option<Value> {
    let (shared, members) = (&*server.shared, server.core_status().await?.membership.nodes);
    let peers: Vec<_> = members.iter().filter(|(id, _)| **id != shared.node.id).collect();
    let asked = join_all(peers.iter().map(|(id, info)| of_peer(shared, **id, info)));
    let (own, others) = join(own_functions(server, true), asked).await;
    let mut silent = Vec::from_iter(own.is_none().then(|| shared.node.name.clone()));
    let mut all = own.unwrap_or_default();
    for ((id, info), answer) in peers.into_iter().zip(others) {
        match answer {
            Some(other) => all.merge(other),
            None if info.name.is_empty() => silent.push(id.to_string()),
            None => silent.push(info.name.clone()),
        }
    }
    let Functions { functions, failures, .. } = for_client(server, all);
    Some(json!({
        "now_ms": protocol::wall_clock_ms(),
        "limited": limits_of(server).is_some(),
        "may_see_details": server.check_unlimited("").is_ok(),
        "silent": silent,
        "functions": functions,
        "failures": failures,
    }))
}

async fn of_peer(shared: &Handles, id: NodeId, info: &NodeInfo) -> Option<Functions> {
    ask_peer(shared, (id, info), &Request::Functions, ANSWER_LIMIT).await.ok()?
}

/// Makes a call of operators at another member.
pub(super) async fn ask_peer<T: DeserializeOwned>(
    shared: &Handles,
    (id, info): (NodeId, &NodeInfo),
    request: &Request,
    limit: Duration,
) -> Result<T, CallError> {
    let route = shared.routes.borrow().get(&id).map(|route| route.address.clone());
    let endpoint = Endpoint::Tcp(route.unwrap_or_else(|| info.raft_address.clone()));
    let (credentials, cluster) =
        (shared.node.credentials(), shared.node.cluster().unwrap_or_default());
    let ask = async {
        let peer = Operator::connect(&endpoint, Some(&credentials), cluster, ANSWER_LIMIT).await?;
        peer.call(request, limit).await
    };
    timeout(limit, ask)
        .await
        .unwrap_or_else(|_| Err(CallError::NoAnswer("no answer in time".to_owned())))
}

/// Returns what is wrong with the functions on this node. Probes ask often, and must not wait for a state machine that is stuck.
pub(super) async fn warnings(shared: &Handles) -> Vec<String> {
    let known = &shared.reports.functions;
    let is_due = known.send_if_modified(|(_, asked)| {
        asked
            .is_none_or(|it| it.elapsed() > WARNINGS_INTERVAL)
            .then(|| *asked = Some(Instant::now()))
            .is_some()
    });
    let machine = shared.machine.borrow().clone();
    if is_due && let Some(all) = machine.functions(false, WARNINGS_INTERVAL).await {
        known.send_modify(|it| {
            it.0 = all.warnings(protocol::wall_clock_ms()).take(MAX_WARNINGS).collect();
        });
    }
    known.borrow().0.clone()
}

fn limits_of(server: &ClientServer) -> Option<&Limits> {
    server.identity.as_ref()?.limits()
}

/// Errors can quote any data, and a client with limits knows only the names that it may call.
fn for_client(server: &ClientServer, mut all: Functions) -> Functions {
    if let Some(limits) = limits_of(server) {
        all.functions.retain(|it| {
            [Kind::Command, Kind::Query].contains(&it.kind) && limits.calls.contains(&it.name)
        });
    }
    if server.check_unlimited("").is_err() {
        all.failures.clear();
        all.given_up.clear();
        all.long_workflows.iter_mut().for_each(|workflow| workflow.id.clear());
        all.functions.iter_mut().for_each(|it| it.slow = None);
    }
    all
}
