//! Notices that this node is told to join one cluster, but has the data of another. That happens
//! after one start without `--join`: the node has then created a cluster of its own. A clone of
//! the only voter is found by the same question, because it needs no peer to become the leader.

use std::time::Duration;

use futures_util::future::join_all;
use protocol::client;
use protocol::token::Token;
use protocol::wire::{ConnectError, Credentials, Hello, HelloError};
use tokio::time::timeout;

pub use crate::fatal::OtherCluster;
use crate::membership::node::Node;
use crate::settings::Config;

const ANSWER_TIMEOUT: Duration = Duration::from_secs(1);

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

/// Whether a node that the settings name has the id of this one. Call it before this node serves
/// its port, so that it cannot answer itself.
pub(crate) async fn finds_twin(config: &Config, node: &Node) -> bool {
    let credentials = &node.credentials();
    let in_token = config.join_token.iter().flat_map(Token::addresses);
    let others = in_token.chain(&config.same_cluster_as).filter(|at| **at != node.raft_address);
    let hellos = join_all(others.map(|address| hello_at(address, Some(credentials)))).await;
    hellos.into_iter().flatten().any(|theirs| theirs.node == node.id.0)
}

fn only_others(found: &[(&str, u128)], ours: u128) -> bool {
    !found.is_empty() && found.iter().all(|(_, cluster)| *cluster != ours)
}

/// Returns the clusters of the nodes that answer. With a token: of those that accept it.
async fn clusters_at<'a>(addresses: &'a [String], token: Option<&Token>) -> Vec<(&'a str, u128)> {
    let credentials = token.map(Credentials::from_token);
    let credentials = credentials.as_ref();
    let asking = addresses.iter().map(|address| async move {
        let theirs = hello_at(address, credentials).await?;
        (theirs.cluster != 0).then_some((address.as_str(), theirs.cluster))
    });
    join_all(asking).await.into_iter().flatten().collect()
}

/// Returns the hello of a node. With credentials: only if the node accepts them.
async fn hello_at(address: &str, credentials: Option<&Credentials>) -> Option<Hello> {
    let endpoint = address.parse().ok()?;
    let connecting = client::connect(&endpoint, credentials, 0, ANSWER_TIMEOUT);
    match timeout(ANSWER_TIMEOUT, connecting).await.ok()? {
        Ok(connection) => Some(connection.theirs),
        Err(ConnectError::Hello { source: HelloError::RefusedByPeer { theirs, .. }, .. }) => {
            credentials.is_none().then_some(theirs)
        }
        Err(_) => None,
    }
}
