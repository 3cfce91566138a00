//! Notices that this node is told to join one cluster, but has the data of another. That happens
//! after one start without `--join`: the node has then created a cluster of its own.

use std::path::PathBuf;
use std::time::Duration;

use futures_util::future::join_all;
use protocol::client;
use protocol::token::Token;
use protocol::wire::{ConnectError, Credentials, HelloError};
use tokio::time::timeout;

use super::node::Node;
use crate::settings::Config;

const ANSWER_TIMEOUT: Duration = Duration::from_secs(1);

/// The settings name another cluster than the data directory.
#[derive(Debug, thiserror::Error)]
#[error(
    "{} belongs to cluster {ours:032x}, but {setting} belongs to another cluster. A node that is \
     started without --join creates a cluster of its own. To join the other cluster, move this \
     directory away and start again with a join token: what was written to this node is not in \
     that cluster. To keep this cluster, start without --join and the token",
    directory.display()
)]
pub struct OtherCluster {
    directory: PathBuf,
    ours: u128,
    setting: String,
}

/// Asks the nodes that the settings name. Returns whether the answer is final; it is not while none
/// of them has told its cluster. `is_alone`: the cluster of this node has no other member.
///
/// A node with peers ends only for a token that works in another cluster. Its token may be older
/// than the cluster key, and the node behind its `--join` may be the one that is wrong.
///
/// # Errors
/// The settings name another cluster.
pub(crate) async fn check(
    config: &Config,
    node: &Node,
    is_alone: bool,
) -> Result<bool, OtherCluster> {
    let Some(ours) = node.cluster() else { return Ok(true) };
    let other = |setting| OtherCluster { directory: config.data_dir.clone(), ours, setting };
    if let Some(token) = config.join_token.as_ref().filter(|token| !token.is_of(&node.keys())) {
        let names_strangers =
            !token.is_expired() && !token.addresses().contains(&node.raft_address);
        let proof = (!is_alone).then_some(token);
        if is_alone && names_strangers
            || only_others(&clusters_at(token.addresses(), proof).await, ours)
        {
            return Err(other("the join token".to_owned()));
        }
        if !is_alone && !token.is_expired() {
            tracing::warn!(
                "the join token is ignored, because this node belongs to a cluster. The token does \
                 not fit its key: one of them is older than the last rotate-key, or of another cluster"
            );
        }
    }
    if !is_alone || config.same_cluster_as.is_empty() {
        return Ok(true);
    }
    let mut addresses = config.same_cluster_as.clone();
    addresses.retain(|address| *address != node.raft_address);
    // The own cluster is no answer: this node is its only member, so it has asked itself.
    match clusters_at(&addresses, None).await.into_iter().find(|(_, cluster)| *cluster != ours) {
        Some((address, _)) => Err(other(format!("the node at {address} (--join)"))),
        None => Ok(addresses.is_empty()),
    }
}

fn only_others(found: &[(&str, u128)], ours: u128) -> bool {
    !found.is_empty() && found.iter().all(|(_, cluster)| *cluster != ours)
}

/// Returns the clusters of the nodes that answer. With a token: of those that accept it.
async fn clusters_at<'a>(addresses: &'a [String], token: Option<&Token>) -> Vec<(&'a str, u128)> {
    let credentials = token.map(Credentials::from_token);
    let credentials = credentials.as_ref();
    let asking = addresses.iter().map(|address| async move {
        let endpoint = address.parse().ok()?;
        let connecting = client::connect(&endpoint, credentials, 0, ANSWER_TIMEOUT);
        let theirs = match timeout(ANSWER_TIMEOUT, connecting).await.ok()? {
            Ok(connection) => connection.theirs,
            Err(ConnectError::Hello {
                source: HelloError::RefusedByPeer { theirs, .. }, ..
            }) if credentials.is_none() => theirs,
            Err(_) => return None,
        };
        (theirs.cluster != 0).then_some((address.as_str(), theirs.cluster))
    });
    join_all(asking).await.into_iter().flatten().collect()
}
