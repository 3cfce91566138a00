//! Connection to the member daemon: registers this node, follows the gossip view, and reconnects.
//!
//! Without the daemon, raft continues with the last view.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use protocol::backoff::Backoff;
use protocol::client::MemberStatus;
use protocol::compat::{MEMBER_CONNECTED, Role, finds_peers};
use protocol::member::{self as contract, State, Tags, View, WATCH_HOLD_MS};
use protocol::wire::{ConnectError, Endpoint};
use tarpc::client::RpcError;
use tokio::sync::{mpsc, watch};

use crate::consensus::{NodeId, NodeInfo};
use crate::deadline;
use crate::membership::autopilot::GossipMember;
use crate::membership::node::Node;
use crate::pipeline::digest_entries::EntriesEvent;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
const CALL_TIMEOUT: Duration = Duration::from_secs(5);

/// The gossip view, for status requests.
#[derive(Clone, Debug)]
pub struct GossipView {
    /// `connected`, `not used`, or the reason why the member daemon is not connected.
    pub member: Arc<str>,
    /// All members in the last view. Their field `configured` is always `none`.
    pub members: Arc<[MemberStatus]>,
    /// Whether the member daemon has tried to resolve each of its seeds. With `--peers`: whether
    /// all listed nodes answer.
    pub seeds_tried: bool,
}

impl Default for GossipView {
    fn default() -> Self {
        let member = Arc::from("not connected yet");
        Self { member, members: Arc::new([]), seeds_tried: false }
    }
}

/// Role that this node announces by gossip.
pub const ROLE: &str = "raft";
/// Role of a process whose directory is refused. Another process may run with its node id.
const REFUSED: &str = "refused";

impl GossipView {
    /// Whether there is a view: from the member daemon, or from the nodes in the peers file.
    pub fn is_connected(&self) -> bool {
        finds_peers(&self.member)
    }
}

/// Runs until the first pipeline stage has stopped.
pub async fn run(
    endpoint: Endpoint,
    node: Arc<Node>,
    gossip_view: watch::Sender<GossipView>,
    inbox: mpsc::Sender<EntriesEvent>,
) {
    let mut backoff = Backoff::new(Duration::from_millis(50), Duration::from_secs(1));
    let mut reported = String::new();
    // The processes of a node start together, so `member` can be a moment late.
    let quiet_until = tokio::time::Instant::now() + Duration::from_secs(2);
    let link = Link { endpoint, node, gossip_view, inbox };
    while !link.inbox.is_closed() {
        let Err(error) = link.run_connection(&mut backoff).await;
        let reason = error.to_string();
        link.gossip_view.send_modify(|gossip_view| gossip_view.member = Arc::from(reason.as_str()));
        if reason != reported && tokio::time::Instant::now() >= quiet_until {
            tracing::warn!(
                endpoint = %link.endpoint,
                reason,
                "member daemon disconnected; retrying"
            );
            reported = reason;
        }
        tokio::time::sleep(backoff.next()).await;
    }
}

/// Why a connection has ended.
#[derive(Debug, thiserror::Error)]
enum LinkError {
    #[error(transparent)]
    Connect(#[from] ConnectError),
    #[error("the member daemon does not answer: {0}")]
    NoAnswer(#[from] RpcError),
    #[error("the member daemon refused the registration: {0}")]
    Refused(#[from] contract::TagsError),
}

struct Link {
    endpoint: Endpoint,
    node: Arc<Node>,
    gossip_view: watch::Sender<GossipView>,
    inbox: mpsc::Sender<EntriesEvent>,
}

impl Link {
    /// Uses one connection until it ends.
    async fn run_connection(&self, backoff: &mut Backoff) -> Result<!, LinkError> {
        let client = contract::connect(&self.endpoint, CONNECT_TIMEOUT).await?;
        let mut version = 0;
        let mut registered = None;
        loop {
            let cluster = self.node.cluster();
            let tags = tags(&self.node, cluster);
            if registered.as_ref() != Some(&tags) {
                client.set_tags(deadline(CALL_TIMEOUT), tags.clone()).await??;
                // An earlier raft process may have left gossip, while the daemon continued to run.
                client.join(deadline(CALL_TIMEOUT)).await?;
                if registered.is_none() {
                    tracing::info!(endpoint = %self.endpoint, "registered with the member daemon");
                }
                registered = Some(tags);
                backoff.reset();
            }
            // The daemon answers only after a change. A new cluster id must be registered at once.
            let hold = Duration::from_millis(WATCH_HOLD_MS) + CALL_TIMEOUT;
            let view = tokio::select! {
                view = client.watch(deadline(hold), version) => view?,
                () = self.cluster_change(cluster) => continue,
            };
            version = view.version;
            publish(&self.node, &self.gossip_view, &self.inbox, MEMBER_CONNECTED, &view).await;
        }
    }

    async fn cluster_change(&self, known: Option<u128>) {
        match known {
            Some(_) => std::future::pending().await,
            None => drop(self.node.known_cluster().await),
        }
    }
}

/// Returns the data of this node for the other nodes.
pub(super) fn tags(node: &Node, cluster: Option<u128>) -> Tags {
    Tags {
        cluster,
        node: Some(node.id.0),
        raft_address: node.raft_address.clone(),
        http_address: node.http_address.clone(),
        role: if node.is_refused.load(Ordering::Relaxed) { REFUSED } else { ROLE }.to_owned(),
        version: protocol::release::version().to_owned(),
    }
}

/// Passes a view on: to status requests, to the search for an existing cluster, and to the
/// autopilot. `member` is the state of the member daemon.
pub(super) async fn publish(
    node: &Node,
    gossip_view: &watch::Sender<GossipView>,
    inbox: &mpsc::Sender<EntriesEvent>,
    member: &str,
    view: &View,
) {
    if let Some(cluster) = cluster_in(view) {
        node.note_discovered_cluster(cluster);
    }
    // Of all members: a node that joins hears of its leader before it shares a cluster with it.
    for member in &view.members {
        if let Some(id) = member.tags.node {
            node.learn_name(NodeId(id), &member.name);
        }
    }
    gossip_view.send_replace(GossipView {
        member: Arc::from(member),
        members: view.members.iter().map(member_status).collect(),
        seeds_tried: view.seeds_tried,
    });
    let gossip_members = Arc::new(gossip_members(view, node.cluster()));
    drop(inbox.send(EntriesEvent::GossipMembers(gossip_members)).await);
}

/// Returns the id of a cluster that gossip knows. A cluster still exists while its members are
/// down, but not after all of them have left.
fn cluster_in(view: &View) -> Option<u128> {
    let mut staying = view.members.iter().filter(|member| member.state != State::Left);
    staying.find_map(|member| member.tags.cluster).or(view.unreadable_cluster)
}

fn member_status(member: &contract::MemberView) -> MemberStatus {
    MemberStatus {
        name: member.name.clone(),
        id: member.tags.node.map_or_default(|node| NodeId(node).to_string()),
        state: member.state.to_string(),
        configured: "none".to_owned(),
        raft_address: member.tags.raft_address.clone(),
        gossip_address: member.gossip_address.clone(),
        http_address: member.tags.http_address.clone(),
    }
}

/// Returns the nodes that run `raft` and can be in the cluster `ours`. While this node has no
/// cluster, these are only nodes without a cluster. Gossip has two members for one node after its
/// member daemon got a new directory. In this case, only the member that is alive is used.
pub fn gossip_members(view: &View, ours: Option<u128>) -> Vec<GossipMember> {
    let mut by_node = BTreeMap::<NodeId, GossipMember>::new();
    for member in &view.members {
        let foreign = member.tags.cluster.is_some() && member.tags.cluster != ours;
        let Some(node) = member.tags.node.filter(|node| *node != 0 && !foreign).map(NodeId) else {
            continue;
        };
        let gossip_member = GossipMember {
            node,
            alive: member.state == State::Alive
                && !member.tags.raft_address.is_empty()
                && Role::of(&member.tags.role) != Role::Refused,
            left: member.state == State::Left,
            info: NodeInfo {
                name: member.name.clone(),
                raft_address: member.tags.raft_address.clone(),
                http_address: member.tags.http_address.clone(),
            },
        };
        if gossip_member.alive || !by_node.contains_key(&node) {
            by_node.insert(node, gossip_member);
        }
    }
    by_node.into_values().collect()
}

#[cfg(test)]
mod tests {
    use protocol::client::introduction::MEMBER_NOT_USED;

    use super::*;
    use crate::recorded::sentence;

    fn seen(
        id: u64,
        node: Option<u64>,
        cluster: Option<u128>,
        state: State,
    ) -> contract::MemberView {
        contract::MemberView {
            id,
            name: format!("m{id}"),
            gossip_address: "127.0.0.1:1".to_owned(),
            state,
            incarnation: 1,
            tags: Tags { cluster, node, raft_address: format!("h{id}:1"), ..Tags::default() },
        }
    }

    #[test]
    fn candidates_exclude_nodes_of_other_clusters() {
        let view = View {
            version: 1,
            members: vec![
                seen(1, Some(10), Some(7), State::Alive),
                seen(2, Some(20), None, State::Alive),
                seen(3, Some(30), Some(8), State::Alive),
                seen(4, None, None, State::Alive),
                seen(5, Some(50), Some(7), State::Alive),
                seen(6, Some(50), Some(7), State::Dead),
            ],
            ..View::default()
        };
        let found = gossip_members(&view, Some(7));
        let summary: Vec<_> =
            found.iter().map(|c| (c.node.0, c.alive, c.info.raft_address.as_str())).collect();
        assert_eq!(summary, [(10, true, "h1:1"), (20, true, "h2:1"), (50, true, "h5:1")]);
        let without_cluster: Vec<_> =
            gossip_members(&view, None).iter().map(|c| c.node.0).collect();
        assert_eq!(
            without_cluster,
            [20],
            "without a cluster, nodes of other clusters are left out"
        );
    }

    #[test]
    fn cluster_exists_while_its_members_are_down() {
        for (state, expected) in [
            (State::Alive, Some(7)),
            (State::Suspect, Some(7)),
            (State::Dead, Some(7)),
            (State::Left, None),
        ] {
            let members = vec![seen(1, Some(10), Some(7), state), seen(2, Some(20), None, state)];
            let view = View { version: 1, members, ..View::default() };
            assert_eq!(cluster_in(&view), expected, "{state:?}");
        }
    }

    #[tokio::test]
    async fn names_are_known_before_this_node_joins() {
        let (_dir, shared, _events) = crate::api::handles::Handles::for_tests();
        let members = vec![seen(1, Some(10), Some(12_345), State::Alive)];
        let view = View { members, ..View::default() };
        let gossip_view = watch::Sender::new(shared.gossip_view.borrow().clone());
        publish(&shared.node, &gossip_view, &shared.inbox, MEMBER_CONNECTED, &view).await;
        assert_eq!(shared.node.named(NodeId(10)), "m1/000000000000000a");
    }

    #[tokio::test]
    async fn recorded_tags_are_said_and_recognised() {
        let (_dir, shared, _events) = crate::api::handles::Handles::for_tests();
        for (name, is_refused) in [("tag/raft", false), ("tag/refused", true)] {
            shared.node.is_refused.store(is_refused, Ordering::Relaxed);
            assert_eq!(tags(&shared.node, None).role, sentence(name));
            let mut member = seen(1, Some(10), None, State::Alive);
            sentence(name).clone_into(&mut member.tags.role);
            let view = View { members: vec![member], ..View::default() };
            assert_eq!(gossip_members(&view, None)[0].alive, !is_refused, "{name}");
        }
    }

    #[test]
    fn recorded_states_of_gossip_are_said_and_recognised() {
        let status = member_status(&seen(1, Some(10), None, State::Alive));
        assert_eq!(
            [status.state, status.configured],
            ["state/alive", "configured/none"].map(sentence)
        );
        for (name, said) in
            [("member/connected", MEMBER_CONNECTED), ("member/not-used", MEMBER_NOT_USED)]
        {
            assert_eq!(said, sentence(name));
            assert!(
                GossipView { member: sentence(name).into(), ..GossipView::default() }
                    .is_connected()
            );
        }
    }
}
