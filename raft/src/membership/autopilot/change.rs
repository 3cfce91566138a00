//! Computes the next change of the configuration, without clock or I/O.
//!
//! The number of voters stays odd: a fourth voter raises the quorum, but tolerates no further
//! failure. So if one of five leaves and no node can replace it, another becomes a learner. Only
//! an operator can force one of three out. Then two stay, so that each write is still on two disks.

use std::collections::{BTreeMap, BTreeSet};

use super::{GossipMember, Policy};
use crate::consensus::{Membership, NodeId, Status};

/// Everything that the decision depends on.
#[derive(Clone, Debug)]
pub(super) struct Situation<'a> {
    /// Nodes that gossip knows.
    pub(super) gossip_members: &'a BTreeMap<NodeId, GossipMember>,
    /// Status of the leader's consensus core.
    pub(super) status: &'a Status,
    /// Learners that can become voters.
    pub(super) promotable: BTreeSet<NodeId>,
    /// Nodes that asked to leave.
    pub(super) leaving: BTreeSet<NodeId>,
    /// Number of voters among them that go even if fewer than the minimum stay.
    pub(super) forced_voters: usize,
    /// Whether to handle the leave requests now.
    pub(super) settled: bool,
    /// Members to remove, because neither gossip nor the leader could reach them for too long. A
    /// learner that returns is added again. Also nodes whose directory is refused.
    pub(super) unreachable: BTreeSet<NodeId>,
    /// Settings of the autopilot.
    pub(super) policy: Policy,
}

/// Returns the next configuration to propose, or `None` if the current one is right. New addresses
/// and new nodes come first, then removals, then promotions.
pub(super) fn next_change(situation: &Situation<'_>) -> Option<Membership> {
    let status = situation.status;
    let present = &status.membership;
    if !status.leader_ready || !status.membership_committed || !present.outgoing.is_empty() {
        return None;
    }
    let steps = [Situation::admit, Situation::remove, Situation::promote];
    steps.iter().map(|step| step(situation)).find(|target| target != present)
}

impl Situation<'_> {
    fn present(&self) -> &Membership {
        &self.status.membership
    }

    /// Updates addresses, and adds unknown nodes as learners.
    fn admit(&self) -> Membership {
        let present = self.present();
        let alive = self.gossip_members.values().filter(|member| member.alive);
        let mut target = present.clone();
        for member in alive.clone() {
            if let Some(known) = target.nodes.get_mut(&member.node) {
                known.clone_from(&member.info);
            }
        }
        let room = self.policy.max_learners.saturating_sub(present.learners.len());
        let unknown = alive.filter(|member| {
            !present.nodes.contains_key(&member.node)
                && !self.leaving.contains(&member.node)
                && !self.unreachable.contains(&member.node)
        });
        for member in unknown.take(room) {
            target.learners.insert(member.node);
            target.nodes.insert(member.node, member.info.clone());
        }
        target
    }

    /// Removes nodes that leave or are unreachable. Removes voters in one change, and replaces them
    /// by promotable learners.
    fn remove(&self) -> Membership {
        let mut target = self.present().clone();
        let has_left = |id: &NodeId| self.gossip_members.get(id).is_some_and(|c| c.left);
        target.learners.retain(|id| !has_left(id) && !self.must_go(*id));
        if let Some(voters) = self.remaining_voters().filter(|voters| self.is_safe(voters)) {
            let removed = self.present().voters.difference(&voters).copied();
            // A voter that is removed only to keep the number odd stays as a learner.
            target.learners.extend(removed.filter(|id| !self.must_go(*id)));
            target.learners.retain(|id| !voters.contains(id));
            target.voters = voters;
        }
        let Membership { voters, learners, nodes, .. } = &mut target;
        nodes.retain(|id, _| voters.contains(id) || learners.contains(id));
        target
    }

    /// Promotes learners, but only to an odd number of voters.
    fn promote(&self) -> Membership {
        let mut target = self.present().clone();
        let candidates: Vec<NodeId> = self.promotable.difference(&self.leaving).copied().collect();
        let reachable = (target.voters.len() + candidates.len()).min(self.policy.target_voters);
        let room = largest_odd(reachable).saturating_sub(target.voters.len());
        for id in candidates.into_iter().take(room) {
            target.learners.remove(&id);
            target.voters.insert(id);
        }
        target
    }

    fn must_go(&self, id: NodeId) -> bool {
        self.unreachable.contains(&id) || self.settled && self.leaving.contains(&id)
    }

    /// Minimum number of voters after the change.
    fn min_voters(&self) -> usize {
        // Rounded up to an odd number.
        let wanted = (self.policy.min_voters | 1).min(largest_odd(self.policy.target_voters));
        wanted.min(self.present().voters.len().saturating_sub(self.forced_voters).max(1))
    }

    /// Returns the voters after the removal, an odd number. If too few would remain, keeps some of
    /// the voters to remove. `None` if no voter can be removed.
    fn remaining_voters(&self) -> Option<BTreeSet<NodeId>> {
        let mut voters: Vec<NodeId> = self.present().voters.iter().copied().collect();
        voters.sort_by_key(|id| self.rank(*id));
        let (to_remove, mut ranked): (Vec<_>, Vec<_>) =
            voters.into_iter().partition(|id| self.must_go(*id));
        if to_remove.is_empty() {
            return None;
        }
        ranked.extend(self.promotable.difference(&self.leaving));
        let most = ranked.len().min(self.policy.target_voters).min(self.present().voters.len());
        let size = largest_odd(most).max(self.min_voters());
        ranked.extend(&to_remove);
        let remaining: BTreeSet<NodeId> = ranked.into_iter().take(size).collect();
        to_remove.iter().any(|id| !remaining.contains(id)).then_some(remaining)
    }

    /// Sort key of a voter, best first: the leader, then reachable voters, then longer logs.
    fn rank(&self, id: NodeId) -> (bool, bool, std::cmp::Reverse<u64>) {
        let peer = self.status.peers.iter().find(|(peer, _)| *peer == id);
        let matched = peer.map_or(0, |(_, peer)| peer.match_index.0);
        (id != self.status.id, !self.is_reachable(id), std::cmp::Reverse(matched))
    }

    pub(super) fn is_reachable(&self, id: NodeId) -> bool {
        let mut peers = self.status.peers.iter();
        id == self.status.id
            || peers
                .any(|(peer, status)| *peer == id && status.silent_ticks < self.policy.silent_ticks)
    }

    /// Whether the leader reaches a majority of these voters.
    fn is_safe(&self, voters: &BTreeSet<NodeId>) -> bool {
        voters.iter().filter(|id| self.is_reachable(**id)).count() > voters.len() / 2
    }

    /// Returns why a member cannot leave, or `None` if it only has to wait.
    pub(super) fn refusal(&self, node: NodeId) -> Option<String> {
        let present = self.present();
        if !present.voters.contains(&node) || present.is_joint() {
            return None;
        }
        let alive = self.gossip_members.values().filter(|member| member.alive);
        let mut staying: BTreeSet<NodeId> = alive.map(|member| member.node).collect();
        staying.extend(&present.voters);
        staying.retain(|id| !self.leaving.contains(id));
        let leaving = present.voters.intersection(&self.leaving).count();
        let lacking = self.min_voters().saturating_sub(staying.len());
        (lacking >= leaving).then(|| {
            format!(
                "{} of {} voters want to leave, but no learner can replace them and at least {} \
                 voters must stay. Add a node first",
                leaving,
                present.voters.len(),
                self.min_voters()
            )
        })
    }
}

/// Rounds down to an odd number; 0 stays 0. With one more voter, the cluster would not tolerate
/// more failures.
pub(super) fn largest_odd(most: usize) -> usize {
    if most.is_multiple_of(2) { most.saturating_sub(1) } else { most }
}
