//! The status of this node, and the members that it knows from the configuration and from gossip.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;

use protocol::client::{MemberStatus, NodeStatus};

use super::OperatorServer;
use crate::consensus::{Membership, NodeId};

impl OperatorServer {
    pub(crate) async fn status(&self) -> NodeStatus {
        let Some((condition, status)) =
            self.server.condition().await.zip(self.server.core_status().await)
        else {
            // The first stage has ended, so the process is about to end. The caller sees its
            // connection close.
            return std::future::pending().await;
        };
        let node = &self.shared.node;
        let commits = self.shared.commits.borrow().clone();
        let snapshot = self.shared.receiver.local_snapshots().store().newest();
        let ids = |ids: &BTreeSet<NodeId>| ids.iter().map(NodeId::to_string).collect();
        NodeStatus {
            name: node.name.clone(),
            id: node.id.to_string(),
            cluster: node.cluster().map(|cluster| format!("{cluster:032x}")),
            role: condition.role(&status).to_owned(),
            pid: std::process::id(),
            boot: node.boot,
            term: status.term.0,
            leader: self.server.hint(status.leader),
            commit_index: status.commit_index.0,
            applied_index: commits.applied.0,
            last_index: status.last.index.0,
            voters: ids(&status.membership.voters),
            outgoing: ids(&status.membership.outgoing),
            learners: ids(&status.membership.learners),
            membership_committed: status.membership_committed,
            state_machine: commits.stall.as_ref().unwrap_or(&commits.machine).to_string(),
            highest_applied_index: commits.highest_applied.0,
            poison_index: commits.poison.unwrap_or_default().0,
            machine_type: self.shared.machine.borrow().name.clone().unwrap_or_default(),
            member: self.shared.gossip_view.borrow().member.to_string(),
            fsync: self.shared.fsync,
            version: protocol::release::version().to_owned(),
            http_address: node.http_address.clone(),
            first_index: status.first_index.0,
            snapshot_index: snapshot.as_ref().map_or(0, |snapshot| snapshot.meta.last.index.0),
            snapshot_bytes: snapshot.map_or(0, |snapshot| snapshot.bytes),
            log_bytes: self.shared.metrics.log_bytes.load(Ordering::Relaxed),
        }
    }

    pub(crate) async fn members(&self) -> Vec<MemberStatus> {
        let Some(status) = self.server.core_status().await else {
            return std::future::pending().await;
        };
        let membership = status.membership;
        let gossip_view = self.shared.gossip_view.borrow().clone();
        let mut members: Vec<MemberStatus> = gossip_view.members.iter().cloned().collect();
        for (id, info) in &membership.nodes {
            let configured = configured(&membership, *id);
            let id = id.to_string();
            match members.iter_mut().rfind(|member| member.id == id) {
                Some(member) => configured.clone_into(&mut member.configured),
                None => members.push(MemberStatus {
                    name: info.name.clone(),
                    id,
                    state: "unseen".to_owned(),
                    configured: configured.to_owned(),
                    raft_address: info.raft_address.clone(),
                    gossip_address: String::new(),
                    http_address: info.http_address.clone(),
                }),
            }
        }
        members
    }
}

fn configured(membership: &Membership, id: NodeId) -> &'static str {
    if membership.voters.contains(&id) {
        "voter"
    } else if membership.outgoing.contains(&id) {
        "outgoing"
    } else if membership.learners.contains(&id) {
        "learner"
    } else {
        "none"
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::recorded::sentence;

    #[test]
    fn places_in_the_configuration_are_said_as_recorded() {
        let membership = Membership {
            voters: [NodeId(7)].into(),
            learners: [NodeId(8)].into(),
            ..Membership::default()
        };
        assert_eq!(
            [NodeId(7), NodeId(8), NodeId(9)].map(|id| configured(&membership, id)),
            ["configured/voter", "configured/learner", "configured/none"].map(sentence)
        );
    }
}
