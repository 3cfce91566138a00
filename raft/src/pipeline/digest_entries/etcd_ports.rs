//! What the first stage does for the etcd ports: it knows their URLs from greetings, and tells
//! followers soon what is committed.

use std::collections::BTreeMap;

use super::{DigestEntries, EntriesActions};
use crate::consensus::{Index, Input, Membership, NodeId, ReadId, RoleName};

#[derive(Debug, Default)]
pub(super) struct EtcdPorts {
    /// Of this node, and of the members that have greeted it.
    pub(super) urls: BTreeMap<NodeId, String>,
    /// The commit index that the followers were told last.
    told: Index,
}

impl EtcdPorts {
    pub(super) fn note_peer(
        &mut self,
        peer: NodeId,
        url: Option<String>,
        ours: NodeId,
        members: &Membership,
    ) {
        self.urls.retain(|node, _| *node != peer && (*node == ours || members.contains(*node)));
        self.urls.extend(url.map(|url| (peer, url)));
    }
}

impl DigestEntries {
    /// Sets the URL of this node's etcd port, if it has one.
    pub(crate) fn with_etcd_url(mut self, url: Option<String>) -> Self {
        let node = self.raft().status().id;
        self.etcd_ports.urls.extend(url.map(|url| (node, url)));
        self
    }

    /// Followers learn the commit index with the next append. After the last write, their watchers
    /// would wait for a heartbeat. So the leader begins a round of heartbeats, as for a read.
    pub(super) fn tell_commit_index(&mut self, actions: &mut EntriesActions) {
        let committed = self.raft().commit_index();
        if !self.etcd_ports.urls.is_empty()
            && self.raft().role() == RoleName::Leader
            && std::mem::replace(&mut self.etcd_ports.told, committed) != committed
        {
            let id = ReadId(self.fresh_id());
            self.step(Input::Read(id), actions);
        }
    }
}
