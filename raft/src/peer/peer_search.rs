//! Finds the other nodes without gossip: asks every address in the peers file.
//!
//! The result is a [`View`], the same type that the member daemon supplies. So the rest of raft
//! works as with gossip.
//!
//! A new node starts with a longer peers file. The other nodes can keep the shorter one: they learn
//! the new address from the new node's questions, and then send questions to it, too.
//!
//! Nodes without a cluster use each other only if one list is the beginning of the other. Both then
//! name the same first node, and only this node creates a cluster. The search costs one more
//! connection to each listed node.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::anyhow;
use protocol::backoff::Backoff;
use protocol::client;
use protocol::client::introduction::{Introduction, MAX_PEERS, MEMBER_NOT_USED};
use protocol::member::{MAX_ADDRESS_BYTES, MemberView, State, View};
use protocol::wire::{ConnectError, Endpoint};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::sleep;

use crate::deadline;
use crate::membership::node::Node;
use crate::membership::peer_list::{Difference, PeerList};
use crate::peer::gossip_link::{self, GossipView};
use crate::pipeline::digest_entries::EntriesEvent;

/// Time between two questions to the same node.
const ASK_INTERVAL: Duration = Duration::from_millis(500);
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
const CALL_TIMEOUT: Duration = Duration::from_secs(2);
/// A node that is not in the list is forgotten after this time without an answer.
const FORGET_AFTER: Duration = Duration::from_mins(1);
/// Maximum number of known nodes that are not in the list.
const MAX_CALLERS: usize = MAX_PEERS;
/// Length of each queue: answers from other nodes, and addresses of nodes that asked this node.
const QUEUE: usize = 64;

/// What is wrong with a peer. A member of the same cluster is still used, except after `Itself` or
/// `Invalid`.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
enum Mismatch {
    #[error(
        "this node itself answers there. List each node once, and start each with its own --id and \
         --data-dir"
    )]
    Itself,
    #[error(
        "the node belongs to cluster {theirs:032x}, but this node to cluster {ours:032x}. Correct \
         the peers file, or empty the data directory of the wrong node"
    )]
    OtherCluster { ours: u128, theirs: u128 },
    #[error("the node reports the address {0}. List each node once, and correct its --id")]
    OtherAddress(String),
    #[error(
        "the node runs without --peers{}. Correct the peers file, or restart that node with the \
         same file",
        in_cluster(*cluster)
    )]
    NoList { cluster: Option<u128> },
    #[error(
        "the node has another peers file{}: {difference}. Copy the right file to all nodes, and \
         restart the node that had another file",
        in_cluster(*cluster)
    )]
    OtherList { difference: Difference, cluster: Option<u128> },
    #[error("the introduction of the node is invalid: {0}")]
    Invalid(String),
}

fn in_cluster(cluster: Option<u128>) -> String {
    cluster.map_or_default(|cluster| format!(" in cluster {cluster:032x}"))
}

/// Answers the questions of other nodes. Shared by all connections.
#[derive(Clone, Debug, Default)]
pub struct Introductions {
    peers: Arc<[String]>,
    callers: Option<mpsc::Sender<String>>,
}

impl Introductions {
    /// `list` is the peers file of this node. The receiver gets the address of each node that asks
    /// and is not in the list.
    pub fn new(list: Option<&PeerList>) -> (Self, mpsc::Receiver<String>) {
        let (callers, called) = mpsc::channel(QUEUE);
        let peers = list.map_or_default(|list| Arc::clone(list.peers()));
        (Self { peers, callers: Some(callers) }, called)
    }

    /// Introduces this node to the node at the address `caller`.
    pub fn answer(&self, node: &Node, has_left: bool, caller: String) -> Introduction {
        if let Some(callers) = &self.callers
            && caller.len() <= MAX_ADDRESS_BYTES
            && !self.peers.contains(&caller)
        {
            // If the queue is full, the caller's next question adds it.
            drop(callers.try_send(caller));
        }
        introduce(node, has_left, self.peers.to_vec())
    }
}

fn introduce(node: &Node, has_left: bool, peers: Vec<String>) -> Introduction {
    let tags = gossip_link::tags(node, node.cluster());
    Introduction { name: node.name.clone(), tags, has_left, peers }
}

/// The task that finds the peers.
pub struct PeerSearch {
    /// Content of the peers file.
    pub list: PeerList,
    /// This node.
    pub node: Arc<Node>,
    /// Gets the nodes that were found.
    pub gossip_view: watch::Sender<GossipView>,
    /// Queue of the first pipeline stage.
    pub inbox: mpsc::Sender<EntriesEvent>,
    /// Addresses of nodes that asked this node.
    pub callers: mpsc::Receiver<String>,
}

impl PeerSearch {
    /// Runs until the first pipeline stage has stopped.
    pub async fn run(mut self) {
        let (answers, mut answered) = mpsc::channel(QUEUE);
        let mut questions = JoinSet::new();
        let mut ask = |address: &str, is_listed| {
            let question = Question {
                address: address.to_owned(),
                is_listed,
                list: self.list.clone(),
                node: Arc::clone(&self.node),
                answers: answers.clone(),
            };
            questions.spawn(question.run());
        };
        self.list.others().for_each(|address| ask(address, true));
        if self.list.is_first() && self.node.cluster().is_none() {
            let peers = self.list.peers().len();
            tracing::info!(peers, "creating a cluster when all listed nodes answer");
        }
        let mut directory = Directory::new(self.list.clone());
        let mut published = None;
        loop {
            let view = directory.view(introduce(&self.node, false, Vec::new()));
            if published.as_ref() != Some(&view) {
                gossip_link::publish(
                    &self.node,
                    &self.gossip_view,
                    &self.inbox,
                    MEMBER_NOT_USED,
                    &view,
                )
                .await;
                published = Some(view);
            }
            tokio::select! {
                Some((address, answer)) = answered.recv() => {
                    let ours = Ours { node: self.node.id.0, cluster: self.node.cluster() };
                    directory.note(&address, answer, ours);
                }
                Some(caller) = self.callers.recv() => {
                    if directory.add_caller(&caller) {
                        ask(&caller, false);
                    }
                }
                () = self.inbox.closed() => return,
            }
        }
    }
}

enum Answer {
    Introduced(Introduction),
    Silent(String),
    /// A node that is not in the list has not answered for [`FORGET_AFTER`].
    Forgotten,
}

/// Asks one address again and again.
struct Question {
    address: String,
    is_listed: bool,
    list: PeerList,
    node: Arc<Node>,
    answers: mpsc::Sender<(String, Answer)>,
}

impl Question {
    async fn run(self) {
        let mut backoff = Backoff::new(Duration::from_millis(50), Duration::from_secs(1));
        let mut heard = Instant::now();
        loop {
            let Err(error) = self.ask(&mut backoff, &mut heard).await;
            if !self.is_listed && heard.elapsed() > FORGET_AFTER {
                return self.report(Answer::Forgotten).await;
            }
            self.report(Answer::Silent(error.to_string())).await;
            sleep(backoff.next()).await;
        }
    }

    /// Uses one connection until it fails.
    async fn ask(&self, backoff: &mut Backoff, heard: &mut Instant) -> anyhow::Result<!> {
        let endpoint = Endpoint::Tcp(self.address.clone());
        let credentials = self.node.credentials();
        let connected = client::connect(&endpoint, Some(&credentials), 0, CONNECT_TIMEOUT).await;
        let client = connected.map_err(|error| self.explain(error))?.client;
        loop {
            let ours = self.list.raft_address().to_owned();
            let answer = client.introduce(deadline(CALL_TIMEOUT), ours).await;
            let introduction = answer.map_err(|error| anyhow!("no answer: {error}"))??;
            self.report(Answer::Introduced(introduction)).await;
            backoff.reset();
            *heard = Instant::now();
            sleep(ASK_INTERVAL).await;
        }
    }

    fn explain(&self, error: ConnectError) -> anyhow::Error {
        match &error {
            ConnectError::Io { source, .. }
                if source.kind() == std::io::ErrorKind::PermissionDenied =>
            {
                anyhow!(
                    "the node has another cluster key. Copy {} to all nodes. If the node \
                     belongs to another cluster, correct {}",
                    self.list.key_file().display(),
                    self.list.path().display()
                )
            }
            ConnectError::Io { .. } | ConnectError::Hello { .. } => error.into(),
        }
    }

    async fn report(&self, answer: Answer) {
        // The receiver lives longer than this task.
        drop(self.answers.send((self.address.clone(), answer)).await);
    }
}

/// Identity of this node, for comparisons.
#[derive(Clone, Copy, Debug)]
struct Ours {
    node: u64,
    cluster: Option<u128>,
}

/// Knowledge about one address.
#[derive(Debug, Default)]
struct Known {
    /// The last introduction; `None` before the first answer, and if this node does not use the
    /// peer.
    member: Option<MemberView>,
    /// The last warning. It is logged once.
    reported: Option<String>,
}

/// All addresses that this node asks.
struct Directory {
    list: PeerList,
    known: BTreeMap<String, Known>,
}

impl Directory {
    fn new(list: PeerList) -> Self {
        let known = list.others().map(|address| (address.clone(), Known::default())).collect();
        Self { list, known }
    }

    /// Adds a node that is not in the list. Returns whether it was added: it must be new, and there
    /// must be room.
    fn add_caller(&mut self, address: &str) -> bool {
        let is_new = address != self.list.raft_address() && !self.known.contains_key(address);
        let has_room = self.known.len() < self.list.others().count() + MAX_CALLERS;
        if is_new && has_room {
            self.known.insert(address.to_owned(), Known::default());
        }
        is_new && has_room
    }

    fn note(&mut self, address: &str, answer: Answer, ours: Ours) {
        match answer {
            Answer::Introduced(theirs) => self.compare(address, theirs, ours),
            Answer::Silent(reason) => {
                let Some(known) = self.known.get_mut(address) else { return };
                if let Some(member) = &mut known.member
                    && member.state != State::Left
                {
                    member.state = State::Dead;
                }
                if known.reported.as_ref() != Some(&reason) {
                    tracing::warn!(peer = address, reason, "peer does not answer; retrying");
                    known.reported = Some(reason);
                }
            }
            Answer::Forgotten => drop(self.known.remove(address)),
        }
    }

    fn compare(&mut self, address: &str, theirs: Introduction, ours: Ours) {
        let mismatch = self.mismatch(address, &theirs, ours);
        let Some(known) = self.known.get_mut(address) else { return };
        let reason = mismatch.as_ref().map(ToString::to_string);
        let is_news = known.reported != reason || known.member.is_none() && reason.is_none();
        // The Raft log says who belongs to the cluster. So a member with another peers file is
        // still used.
        let is_member = theirs.tags.cluster.is_some() && theirs.tags.cluster == ours.cluster;
        let is_broken = matches!(mismatch, Some(Mismatch::Itself | Mismatch::Invalid(_)));
        let is_used = mismatch.is_none() || is_member && !is_broken;
        let name = theirs.name.clone();
        if is_news {
            match &reason {
                None => tracing::info!(peer = address, name, "found a peer"),
                Some(reason) if is_used => {
                    tracing::warn!(peer = address, name, reason, "peer has another configuration");
                }
                Some(reason) => tracing::error!(peer = address, name, reason, "peer refused"),
            }
        }
        known.reported = reason;
        known.member = is_used.then(|| member(theirs));
    }

    fn mismatch(&self, address: &str, theirs: &Introduction, ours: Ours) -> Option<Mismatch> {
        match theirs.check() {
            Err(error) => return Some(Mismatch::Invalid(error.to_string())),
            Ok(node) if node == ours.node => return Some(Mismatch::Itself),
            Ok(_) => {}
        }
        match (ours.cluster, theirs.tags.cluster) {
            (Some(ours), Some(theirs)) if ours != theirs => {
                Some(Mismatch::OtherCluster { ours, theirs })
            }
            (_, cluster) if theirs.peers.is_empty() => Some(Mismatch::NoList { cluster }),
            _ if theirs.tags.raft_address != address => {
                Some(Mismatch::OtherAddress(theirs.tags.raft_address.clone()))
            }
            (_, cluster) => {
                let difference = self.list.difference(&theirs.peers)?;
                Some(Mismatch::OtherList { difference, cluster })
            }
        }
    }

    /// Returns this node and all usable peers, in the form that the member daemon supplies.
    /// `seeds_tried` is true while all other listed nodes answer. Only then may the first node
    /// create a cluster.
    fn view(&self, this_node: Introduction) -> View {
        let answers = |address| {
            let known: Option<&Known> = self.known.get(address);
            let member = known.and_then(|known| known.member.as_ref());
            member.is_some_and(|member| member.state == State::Alive)
        };
        let others = self.known.values().filter_map(|known| known.member.clone());
        let mut members: Vec<MemberView> = others.chain([member(this_node)]).collect();
        members.sort_by_key(|member| member.id);
        let seeds_tried = self.list.others().all(answers);
        View { version: 1, members, unreadable_cluster: None, seeds_tried }
    }
}

fn member(introduction: Introduction) -> MemberView {
    MemberView {
        id: introduction.tags.node.unwrap_or_default(),
        name: introduction.name,
        gossip_address: String::new(),
        state: if introduction.has_left { State::Left } else { State::Alive },
        incarnation: 0,
        tags: introduction.tags,
    }
}

#[cfg(test)]
mod tests {
    use protocol::member::Tags;

    use super::*;

    const OURS: Ours = Ours { node: 1, cluster: None };

    fn directory() -> Directory {
        Directory::new(PeerList::of(&["a:1", "b:1", "c:1"], 1))
    }

    fn introduction(node: u64, cluster: Option<u128>, peers: &[&str]) -> Answer {
        let address = ["a:1", "b:1", "c:1", "d:1"][usize::try_from(node).unwrap() - 1].to_owned();
        let tags = Tags { node: Some(node), cluster, raft_address: address, ..Default::default() };
        let peers = peers.iter().map(|peer| (*peer).to_owned()).collect();
        Answer::Introduced(Introduction { name: format!("n{node}"), tags, has_left: false, peers })
    }

    fn view(directory: &Directory) -> (Vec<u64>, bool) {
        let Answer::Introduced(this_node) = introduction(1, None, &[]) else { unreachable!() };
        let view = directory.view(this_node);
        let alive = view.members.iter().filter(|member| member.state == State::Alive);
        (alive.map(|member| member.id).collect(), view.seeds_tried)
    }

    #[test]
    fn cluster_can_be_created_when_all_listed_nodes_answer() {
        let list = ["a:1", "b:1", "c:1"];
        let mut directory = directory();
        assert_eq!(view(&directory), (vec![1], false));
        directory.note("b:1", introduction(2, None, &list), OURS);
        assert_eq!(view(&directory), (vec![1, 2], false));
        directory.note("c:1", introduction(3, None, &list), OURS);
        assert_eq!(view(&directory), (vec![1, 2, 3], true));
        directory.note("b:1", Answer::Silent("refused".to_owned()), OURS);
        assert_eq!(view(&directory), (vec![1, 3], false));
        let alone = Directory::new(PeerList::of(&["a:1"], 1));
        assert_eq!(view(&alone), (vec![1], true));
    }

    #[test]
    fn wrong_peers_are_refused_with_a_reason() {
        let list = ["a:1", "b:1", "c:1"];
        let in_cluster = Ours { cluster: Some(7), ..OURS };
        for (answer, ours, reason) in [
            (introduction(2, None, &["a:1", "b:1", "d:1"]), OURS, "peer 3 is d:1 there and c:1"),
            (introduction(2, Some(7), &["b:1", "a:1"]), OURS, "peer 1 is b:1 there and a:1 here"),
            (introduction(2, Some(8), &list), in_cluster, "belongs to cluster 0000"),
            (introduction(2, Some(8), &[]), OURS, "runs without --peers in cluster 0000"),
            (introduction(2, None, &[]), OURS, "runs without --peers. Correct"),
            (introduction(3, None, &list), OURS, "reports the address c:1"),
            (introduction(1, None, &list), OURS, "this node itself"),
        ] {
            let mut directory = directory();
            directory.note("b:1", answer, ours);
            assert_eq!(view(&directory), (vec![1], false), "{reason}");
            let reported = directory.known["b:1"].reported.clone().unwrap_or_default();
            assert!(reported.contains(reason), "{reason}: {reported}");
        }
    }

    #[test]
    fn members_of_one_cluster_may_have_different_lists() {
        let mut directory = directory();
        let ours = Ours { cluster: Some(7), ..OURS };
        directory.note("b:1", introduction(2, Some(7), &["a:1", "b:1", "d:1"]), ours);
        assert_eq!(view(&directory).0, [1, 2]);
        assert!(directory.known["b:1"].reported.is_some(), "the difference is reported");
    }

    #[test]
    fn node_with_a_longer_list_is_asked_until_it_is_forgotten() {
        let mut directory = directory();
        assert!(directory.add_caller("d:1"));
        assert!(!directory.add_caller("d:1") && !directory.add_caller("a:1"));
        let longer = ["a:1", "b:1", "c:1", "d:1"];
        directory.note("d:1", introduction(4, None, &longer), OURS);
        assert_eq!(view(&directory).0, [1, 4]);
        directory.note("d:1", Answer::Forgotten, OURS);
        assert_eq!(view(&directory).0, [1]);
        let added = (0..200).filter(|port| directory.add_caller(&format!("e:{port}"))).count();
        assert_eq!(added, MAX_CALLERS);
    }
}
