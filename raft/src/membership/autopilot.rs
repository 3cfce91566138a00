//! Decides which change of the configuration the leader proposes next.
//!
//! Gossip suggests, the log decides: gossip reports nodes, and the leader proposes changes.
//!
//! A node that wants to leave repeats its request to the leader. The leader drops a request that is
//! no longer repeated. Requests that arrive close together are handled in one change.
//!
//! The request is not stored, because it must end with its node: a cluster that stops as a whole
//! must not shrink to nothing. So a node whose `raft` has crashed is removed only as a failed one.

mod change;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use self::change::{Situation, largest_odd, next_change};
use crate::consensus::{Index, Membership, NodeId, NodeInfo, RoleName, Status};

/// Default time for which a learner must be caught up and alive before it becomes a voter, in ms.
pub(crate) const PROMOTE_AFTER_MS: u32 = 2000;
/// Default time after which an unreachable node is removed, in ms.
pub(crate) const DEAD_AFTER_MS: u32 = 30_000;
/// The leader forgets a leave request after this many missing repetitions.
pub(crate) const MISSED_LEAVE_REQUESTS: u32 = 10;
/// Nodes that ask to leave within this time of each other are removed together.
pub(crate) const LEAVE_SETTLE: Duration = Duration::from_millis(300);

/// The leader's answer to a node that asks to leave.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub enum LeaveAnswer {
    /// The node has left: the committed configuration does not contain it.
    Out {
        /// Log index of that configuration.
        index: u64,
    },
    /// The node will be removed if it continues to ask.
    Pending,
    /// The node must stay until the cluster can do without it.
    Refused {
        /// Shown to the operator.
        reason: String,
    },
}

/// A node that gossip knows and that runs `raft`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GossipMember {
    /// Its node id.
    pub node: NodeId,
    /// Whether gossip reports the node as alive.
    pub alive: bool,
    /// Whether the node told gossip that it leaves.
    pub left: bool,
    /// Name and addresses.
    pub info: NodeInfo,
}

/// Settings of the autopilot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Policy {
    /// Voters to aim for. An even number is rounded down, because the extra voter would not help to
    /// survive more failures.
    pub target_voters: usize,
    /// Nodes are added as learners up to this number.
    pub max_learners: usize,
    /// Minimum number of voters to keep when nodes leave or fail. An even number is rounded up.
    pub min_voters: usize,
    /// Ticks for which a learner must be caught up and alive before it becomes a voter.
    pub promote_after_ticks: u64,
    /// A node that neither gossip nor the leader can reach is removed after this many ticks.
    pub dead_after_ticks: u64,
    /// A leave request that is not repeated is dropped after this many ticks.
    pub leave_request_ticks: u64,
    /// Ticks to wait for more leave requests, to handle them in one change.
    pub settle_ticks: u64,
    /// Ticks without a message after which a peer counts as unreachable.
    pub silent_ticks: u32,
}

/// Maximum number of remembered leave requests. Further requests are not remembered, but the nodes
/// repeat them.
const MAX_LEAVE_REQUESTS: usize = 256;

/// When a node asked to leave, in ticks.
#[derive(Clone, Copy, Debug)]
struct LeaveTicks {
    first: u64,
    latest: u64,
    /// The node was told that it must stay, so this request removes nobody until it is repeated.
    is_refused: bool,
    /// The node goes even if fewer voters stay than the policy wants.
    is_forced: bool,
}

/// Proposes changes of the configuration. Remembers learners to promote, leave requests, and
/// unreachable nodes.
#[derive(Debug)]
pub struct Autopilot {
    policy: Policy,
    gossip_members: BTreeMap<NodeId, GossipMember>,
    promotable_since: BTreeMap<NodeId, u64>,
    unreachable_since: BTreeMap<NodeId, u64>,
    leave_requests: BTreeMap<NodeId, LeaveTicks>,
    /// Members whose directory is refused. They come back with new ids.
    refused: BTreeSet<NodeId>,
}

impl Autopilot {
    /// Starts without gossip members.
    pub fn new(policy: Policy) -> Self {
        Self {
            policy,
            gossip_members: BTreeMap::new(),
            promotable_since: BTreeMap::new(),
            unreachable_since: BTreeMap::new(),
            leave_requests: BTreeMap::new(),
            refused: BTreeSet::new(),
        }
    }

    /// Replaces the list of nodes that gossip knows.
    pub fn gossip_members(&mut self, gossip_members: &[GossipMember]) {
        self.gossip_members = gossip_members.iter().map(|c| (c.node, c.clone())).collect();
    }

    /// Records whether the directory of a member is refused. The next learner that has caught up
    /// replaces such a voter, without the usual waits. A member that is not refused has just greeted.
    pub fn note_refused(&mut self, node: NodeId, is_refused: bool) {
        if is_refused {
            self.refused.insert(node);
        } else {
            self.refused.remove(&node);
            self.unreachable_since.remove(&node);
        }
    }

    /// Ticks without a message after which a peer counts as unreachable.
    pub(crate) fn silent_ticks(&self) -> u32 {
        self.policy.silent_ticks
    }

    /// Handles the leave request of a node. `now` is in ticks.
    pub fn leave(&mut self, node: NodeId, status: &Status, now: u64) -> LeaveAnswer {
        self.request(node, false, status, now)
    }

    /// Handles an operator's request to remove a node that cannot ask for itself.
    pub(crate) fn remove(
        &mut self,
        node: NodeId,
        is_forced: bool,
        status: &Status,
        now: u64,
    ) -> LeaveAnswer {
        if status.membership.contains(node) && self.situation(status, now).is_reachable(node) {
            // It would not learn that it has left, and join again. An earlier request must not act.
            self.leave_requests.remove(&node);
            let reason = "it still answers the leader. Stop it, or let the node itself leave";
            return LeaveAnswer::Refused { reason: reason.to_owned() };
        }
        match self.request(node, is_forced, status, now) {
            LeaveAnswer::Refused { reason } => {
                let stay = status.membership.voters.len() - 1;
                let reason = format!(
                    "it does not answer; {reason}: that takes its place. Or add --force, and only {stay} \
                     voters stay. Then the removed node cannot help if another one fails"
                );
                LeaveAnswer::Refused { reason }
            }
            answer @ (LeaveAnswer::Out { .. } | LeaveAnswer::Pending) => answer,
        }
    }

    fn request(&mut self, node: NodeId, is_forced: bool, status: &Status, now: u64) -> LeaveAnswer {
        if self.leave_requests.len() < MAX_LEAVE_REQUESTS || self.leave_requests.contains_key(&node)
        {
            let first = self.leave_requests.get(&node).map_or(now, |request| request.first);
            let request = LeaveTicks { first, latest: now, is_refused: false, is_forced };
            self.leave_requests.insert(node, request);
        }
        let is_settled = status.leader_ready && status.membership_committed;
        if is_settled && !status.membership.contains(node) {
            return LeaveAnswer::Out { index: status.membership_index.0 };
        }
        let Some(reason) = self.situation(status, now).refusal(node) else {
            return LeaveAnswer::Pending;
        };
        self.leave_requests.entry(node).and_modify(|request| request.is_refused = true);
        LeaveAnswer::Refused { reason }
    }

    /// Returns how many of these members vote when all of them are well.
    pub(crate) fn wanted_voters(&self, membership: &Membership) -> usize {
        largest_odd(membership.nodes.len().min(self.policy.target_voters))
    }

    /// Whether the leader no longer waits for this member. `now` is in ticks.
    pub(crate) fn is_dead(&self, node: NodeId, now: u64) -> bool {
        let since = self.unreachable_since.get(&node);
        self.refused.contains(&node)
            || since.is_some_and(|since| now - since >= self.policy.dead_after_ticks)
    }

    /// Whether this node has asked to leave.
    pub fn is_leaving(&self, node: NodeId) -> bool {
        self.leave_requests.contains_key(&node)
    }

    /// Returns the voter that should lead instead of this leader. The voter must be reachable, must
    /// not be leaving, and must not be in `excluded`. Prefers the voter whose state machine works
    /// and has applied the most entries. If several are equal, the longest log wins. With
    /// `required`, its state machine must work and have applied that entry.
    pub fn successor(
        &self,
        status: &Status,
        excluded: &BTreeSet<NodeId>,
        required: Option<Index>,
    ) -> Option<NodeId> {
        let may_lead = |id: &NodeId| {
            status.membership.voters.contains(id) && !self.is_leaving(*id) && !excluded.contains(id)
        };
        let present = status.peers.iter().filter(|(id, peer)| {
            may_lead(id) && peer.silent_ticks < self.policy.silent_ticks && peer.applied >= required
        });
        let best = present.max_by_key(|(_, peer)| (peer.applied, peer.match_index));
        best.map(|(id, _)| *id)
    }

    /// Returns the next change to propose; `None` on followers. `now` is in ticks.
    pub fn next_change(&mut self, status: &Status, now: u64) -> Option<Membership> {
        self.leave_requests
            .retain(|_, request| now - request.latest < self.policy.leave_request_ticks);
        let is_gossiped = |id| self.gossip_members.get(&id).is_some_and(|member| member.alive);
        self.refused.retain(|id| status.membership.contains(*id) || is_gossiped(*id));
        if status.role != RoleName::Leader {
            self.promotable_since.clear();
            // A program that crashes moves the leadership every few seconds. If each term counted
            // anew, its correction would wait for a dead voter for ever.
            self.unreachable_since
                .retain(|id, _| status.membership.contains(*id) && !is_gossiped(*id));
            return None;
        }
        self.update_promotable(status, now);
        self.update_unreachable(status, now);
        let mut situation = self.situation(status, now);
        situation.leaving.retain(|id| self.leave_requests.get(id).is_some_and(|r| !r.is_refused));
        next_change(&situation)
    }

    fn situation<'a>(&'a self, status: &'a Status, now: u64) -> Situation<'a> {
        let long_enough = |since: &BTreeMap<NodeId, u64>, ticks| -> BTreeSet<NodeId> {
            since.iter().filter(|(_, since)| now - **since >= ticks).map(|(id, _)| *id).collect()
        };
        let voters = &status.membership.voters;
        let wait =
            if self.refused.is_disjoint(voters) { self.policy.promote_after_ticks } else { 0 };
        let promotable = long_enough(&self.promotable_since, wait);
        let mut unreachable = long_enough(&self.unreachable_since, self.policy.dead_after_ticks);
        unreachable.extend(self.refused.iter().filter(|id| !voters.contains(id)));
        unreachable.extend(self.refused.intersection(voters).take(promotable.len()));
        let forced =
            self.leave_requests.iter().filter(|(id, it)| it.is_forced && voters.contains(id));
        Situation {
            gossip_members: &self.gossip_members,
            forced_voters: forced.count(),
            status,
            promotable,
            leaving: self.leave_requests.keys().copied().collect(),
            settled: self.leave_requests_settled(status, now),
            unreachable,
            policy: self.policy,
        }
    }

    /// Whether to handle the leave requests now: no new one has come for a while, or the oldest has
    /// waited for too long.
    fn leave_requests_settled(&self, status: &Status, now: u64) -> bool {
        const MAX_PERIODS: u64 = 3;
        let still_in = |id: &NodeId| status.membership.contains(*id);
        let open = || {
            self.leave_requests
                .iter()
                .filter(|(id, _)| still_in(id))
                .map(|(_, request)| request.first)
        };
        let quiet = open().max().is_none_or(|first| now - first >= self.policy.settle_ticks);
        let longest = self.policy.settle_ticks * MAX_PERIODS;
        quiet || open().min().is_some_and(|first| now - first >= longest)
    }

    fn update_promotable(&mut self, status: &Status, now: u64) {
        let caught_up: BTreeSet<_> =
            status.peers.iter().filter(|(_, peer)| peer.caught_up).map(|(id, _)| *id).collect();
        let promotable = |id: &NodeId| caught_up.contains(id) && self.is_alive(*id);
        let learners = &status.membership.learners;
        let promotable: BTreeSet<NodeId> = learners.iter().copied().filter(promotable).collect();
        note_since(&mut self.promotable_since, promotable, now);
    }

    /// Records the members that neither gossip nor this leader can reach.
    fn update_unreachable(&mut self, status: &Status, now: u64) {
        let unreachable = status.peers.iter().filter(|(id, peer)| {
            let is_still_silent =
                peer.match_index == Index(0) && self.unreachable_since.contains_key(id);
            (peer.silent_ticks >= self.policy.silent_ticks || is_still_silent)
                && status.membership.contains(*id)
                && !self.is_alive(*id)
        });
        let unreachable = unreachable.map(|(id, _)| *id).collect();
        note_since(&mut self.unreachable_since, unreachable, now);
    }

    fn is_alive(&self, id: NodeId) -> bool {
        !self.refused.contains(&id)
            && self.gossip_members.get(&id).is_some_and(|member| member.alive)
    }
}

/// Records since when each of these nodes is in the set. A node that was absent starts again.
fn note_since(since: &mut BTreeMap<NodeId, u64>, of: BTreeSet<NodeId>, now: u64) {
    since.retain(|id, _| of.contains(id));
    for id in of {
        since.entry(id).or_insert(now);
    }
}
