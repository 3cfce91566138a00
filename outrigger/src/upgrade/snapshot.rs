//! The snapshots that `upgrade` and `save` take.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};
use protocol::wire::MAX_DEADLINE;
use raft_client::{Client, Endpoint, Options};

use super::{INTERVAL, STALL_LIMIT};
use crate::supervisor::cluster_readiness::CatchUp;
use crate::supervisor::control::{Description, NodeDescription};

/// An election, or a leader that is slow to answer, must not end an upgrade.
const ELECTION_PATIENCE: Duration = Duration::from_secs(5);

/// Returns the last committed entry that the leader knows. All acknowledged commands are at or
/// before this index.
pub(super) async fn commit_index(cluster: &Description) -> Result<u64> {
    let (since, mut leader) = (Instant::now(), cluster.leader().await);
    while leader.is_none() && since.elapsed() < ELECTION_PATIENCE {
        tokio::time::sleep(INTERVAL).await;
        leader = cluster.leader().await;
    }
    Ok(leader.context("no leader answers, so the newest state is not known")?.1.commit_index)
}

/// Returns a client that asks only this node.
pub(super) fn client_of(cluster: &Description, node: &NodeDescription) -> Client {
    client_at(&cluster.client_options(), node.endpoint())
}

pub(crate) fn client_at(options: &Options, endpoint: Endpoint) -> Client {
    Client::new(Options { endpoints: vec![endpoint], discover: false, ..options.clone() })
}

/// Takes a snapshot that contains at least the entry `wanted`. Returns its last index.
pub(crate) async fn take_snapshot(client: &Client, wanted: u64) -> Result<u64> {
    let mut catch_up = CatchUp::new();
    loop {
        let status = client.status().await?;
        if status.applied_index >= wanted {
            let id = u64::from_str_radix(&status.id, 16)?;
            return Ok(client.snapshot(id, MAX_DEADLINE).await?.index);
        }
        catch_up.observe(&status, wanted);
        if catch_up.stalled() > STALL_LIMIT {
            bail!(catch_up.explain(&format!("it has not applied entry {wanted}")));
        }
        tokio::time::sleep(INTERVAL).await;
    }
}
