//! Asks all nodes, or a certain one, without the retries of a [`Client`].

use std::fmt::Display;
use std::time::Duration;

use anyhow::{Result, anyhow, bail, ensure};
use protocol::client::health::{MonitorServiceClient, Topic, connect_monitor};
use serde::de::DeserializeOwned;
use tarpc::client::RpcError;
use tokio::time::{Instant, sleep, timeout};

use super::error::CliError;
use crate::retry::Attempted;
use crate::{Client, Endpoint, NodeStatus, Options};

/// A node waits up to a second for the others.
const REPORT_LIMIT: Duration = Duration::from_secs(3);
/// How often the nodes are asked while none of them leads.
pub(super) const ELECTION_INTERVAL: Duration = Duration::from_millis(50);

/// Returns the status of each node. Fails unless one of them answers.
pub(super) async fn statuses(client: &Client) -> Result<Vec<Attempted<NodeStatus>>, CliError> {
    let statuses = client.ask_all().await;
    let reason = |(at, status): &Attempted<_>| Some(format!("{at}: {}", status.as_ref().err()?));
    match statuses.iter().map(reason).collect::<Option<Vec<_>>>() {
        Some(reasons) => Err(CliError::NoNodeAnswers { reasons: reasons.join("; ") }),
        None => Ok(statuses),
    }
}

/// Returns the leader, or else the node with the highest term.
pub(super) async fn leader(client: &Client) -> Result<(Endpoint, NodeStatus), CliError> {
    let all = statuses(client).await?.into_iter().filter_map(|(at, it)| Some((at, it.ok()?)));
    Ok(all.max_by_key(|(_, it)| (it.is_leader(), it.term)).expect("a node has answered"))
}

/// Like [`leader`], but waits for the end of an election, at most for the client's timeout.
pub(super) async fn elected(client: &Client) -> Result<(Endpoint, NodeStatus), CliError> {
    let deadline = client.deadline();
    loop {
        let best = leader(client).await?;
        if best.1.is_leader() || Instant::now() >= deadline {
            return Ok(best);
        }
        sleep(ELECTION_INTERVAL).await;
    }
}

/// Makes a call to one node.
pub(super) async fn call<T, E: Display>(
    options: &Options,
    (endpoint, NodeStatus { name, .. }): &(Endpoint, NodeStatus),
    call: impl AsyncFnOnce(&MonitorServiceClient) -> Result<Result<T, E>, RpcError>,
) -> Result<T> {
    let node = connect_monitor(endpoint, options.credentials.as_ref(), options.timeout);
    match async { anyhow::Ok(call(&node.await?.client).await?) }.await {
        Ok(answer) => answer.map_err(|reason| anyhow!("{reason}")),
        Err(error) => bail!("{name} does not answer ({error})"),
    }
}

/// Asks a node for one of its reports.
pub(super) async fn report<T: DeserializeOwned>(
    options: &Options,
    endpoint: &Endpoint,
    topic: Topic,
) -> Result<T> {
    let asking = async {
        let node = connect_monitor(endpoint, options.credentials.as_ref(), REPORT_LIMIT).await?;
        let is_ours = [0, node.theirs.cluster].contains(&options.cluster);
        ensure!(is_ours, "it belongs to another cluster");
        let json = node.client.report(tarpc::context::current(), topic).await;
        let json = json.map_err(|error| anyhow!("it stops ({error})"))?;
        Ok(serde_json::from_slice(&json)?)
    };
    timeout(REPORT_LIMIT, asking).await.unwrap_or_else(|_elapsed| bail!("no answer in time"))
}
