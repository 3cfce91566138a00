//! Creates a new cluster, unless there is one already.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{mpsc, watch};

use super::tasks::Synced;
use crate::consensus::{Membership, NodeInfo};
use crate::fatal::FatalError;
use crate::membership::identity::IdentityError;
use crate::membership::node::Node;
use crate::peer::gossip_link::GossipView;
use crate::pipeline::digest_entries::EntriesEvent;
use crate::settings::{Bootstrap, Config};

/// Creates a cluster with this node as the only voter, unless a cluster exists. Also completes a
/// creation that a crash interrupted.
pub(super) async fn bootstrap(
    config: Config,
    node: Arc<Node>,
    founding: bool,
    gossip_view: watch::Receiver<GossipView>,
    synced: watch::Receiver<Synced>,
    inbox: mpsc::Sender<EntriesEvent>,
    failed: mpsc::Sender<FatalError>,
) {
    let looks_first = !founding && config.bootstrap == Some(Bootstrap::Window);
    let existing = if looks_first {
        existing_cluster(&node, gossip_view, config.discovery_window).await
    } else {
        None
    };
    if let Some(cluster) = existing.filter(|_| config.peers().is_some()) {
        let cluster = format_args!("{cluster:032x}");
        tracing::info!(cluster, "the listed peers have a cluster; waiting to join it");
    } else if let Some(cluster) = existing {
        tracing::warn!(
            cluster = format_args!("{cluster:032x}"),
            "found an existing cluster; waiting to join it. If it has another cluster key, copy \
             cluster.key from one of its nodes. To create a new cluster instead, \
             stop all nodes of the existing one, or start raft once with --bootstrap=now"
        );
    } else if let Err(error) = create_cluster(&node, founding, synced, &inbox).await {
        // If the queue is full or closed, the process is already ending.
        drop(failed.try_send(error.into()));
    }
}

/// Returns the cluster that the node finds within the window, through gossip or a peer's hello. The
/// window begins when the member daemon is connected and has tried its seeds. The
/// default window is long enough for peers to retry a failed connection.
pub(super) async fn existing_cluster(
    node: &Node,
    mut gossip_view: watch::Receiver<GossipView>,
    window: Duration,
) -> Option<u128> {
    tracing::info!(window_ms = window.as_millis(), "looking for an existing cluster");
    let silence = async {
        let can_find = |view: &GossipView| view.is_connected() && view.seeds_tried;
        if gossip_view.wait_for(can_find).await.is_err() {
            // The process is stopping.
            std::future::pending::<()>().await;
        }
        tokio::time::sleep(window).await;
    };
    tokio::select! {
        biased;
        cluster = node.discovered_cluster() => Some(cluster),
        () = silence => None,
    }
}

async fn create_cluster(
    node: &Node,
    founding: bool,
    mut synced: watch::Receiver<Synced>,
    inbox: &mpsc::Sender<EntriesEvent>,
) -> Result<(), IdentityError> {
    if !founding {
        match node.bootstrap_cluster() {
            Ok(_) => {}
            // A leader has added this node in the meantime.
            Err(IdentityError::ForeignCluster { .. }) => return Ok(()),
            Err(error) => return Err(error),
        }
    }
    let info = NodeInfo {
        name: node.name.clone(),
        raft_address: node.raft_address.clone(),
        http_address: node.http_address.clone(),
    };
    let membership = Membership {
        voters: [node.id].into(),
        nodes: [(node.id, info)].into(),
        ..Membership::default()
    };
    if inbox.send(EntriesEvent::Bootstrap(membership)).await.is_err()
        || synced.wait_for(|synced| synced.anything()).await.is_err()
    {
        return Ok(());
    }
    node.finish_bootstrap()
}
