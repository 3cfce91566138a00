//! The snapshots that `upgrade` and `save` take.

use protocol::wire::MAX_DEADLINE;
use raft_client::{Client, Endpoint, Options};

use super::{INTERVAL, STALL_LIMIT};
use crate::commands::CommandError;
use crate::control::{Description, NodeDescription};
use crate::readiness::CatchUp;

/// Returns the last committed entry that the leader knows. All acknowledged commands are at or
/// before this index.
pub(super) async fn commit_index(cluster: &Description) -> Result<u64, CommandError> {
    let leader = Client::new(cluster.client_options()).leader().await;
    leader.map(|(_, status)| status.commit_index).ok_or_else(|| {
        CommandError::Failed("no leader answers, so the newest state is not known".to_owned())
    })
}

/// Returns a client that asks only this node.
pub(super) fn client_of(cluster: &Description, node: &NodeDescription) -> Client {
    client_at(&cluster.client_options(), node.endpoint())
}

pub(crate) fn client_at(options: &Options, endpoint: Endpoint) -> Client {
    Client::new(Options { endpoints: vec![endpoint], discover: false, ..options.clone() })
}

/// Takes a snapshot that contains at least the entry `wanted`. Returns its last index.
pub(crate) async fn take_snapshot(client: &Client, wanted: u64) -> Result<u64, String> {
    let text = |error: raft_client::Error| error.to_string();
    let mut catch_up = CatchUp::new();
    loop {
        let status = client.status().await.map_err(text)?;
        if status.applied_index >= wanted {
            let id = u64::from_str_radix(&status.id, 16).map_err(|error| error.to_string())?;
            return Ok(client.snapshot(id, MAX_DEADLINE).await.map_err(text)?.index);
        }
        catch_up.observe(&status, wanted);
        if catch_up.stalled() > STALL_LIMIT {
            return Err(catch_up.explain(&format!("it has not applied entry {wanted}")));
        }
        tokio::time::sleep(INTERVAL).await;
    }
}
