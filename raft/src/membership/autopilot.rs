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

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use self::change::{Situation, largest_odd, next_change};
use crate::consensus::{Index, Membership, NodeId, NodeInfo, RoleName, Status};

/// Default time for which a learner must be caught up and alive before it becomes a voter, in ms.
pub const PROMOTE_AFTER_MS: u32 = 2000;
/// Default time after which an unreachable node is removed, in ms.
pub const DEAD_AFTER_MS: u32 = 30_000;
/// The leader forgets a leave request after this many missing repetitions.
pub const MISSED_LEAVE_REQUESTS: u32 = 10;
/// Nodes that ask to leave within this time of each other are removed together.
pub const LEAVE_SETTLE: Duration = Duration::from_millis(300);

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
    /// replaces such a voter, without the usual waits.
    pub fn note_refused(&mut self, node: NodeId, is_refused: bool) {
        if is_refused {
            self.refused.insert(node);
        } else {
            self.refused.remove(&node);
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
            self.unreachable_since.clear();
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
            peer.silent_ticks >= self.policy.silent_ticks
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::consensus::PeerStatus;

    const POLICY: Policy = Policy {
        target_voters: 5,
        max_learners: 2,
        min_voters: 3,
        promote_after_ticks: 10,
        dead_after_ticks: 100,
        leave_request_ticks: 20,
        settle_ticks: 5,
        silent_ticks: 30,
    };

    static NO_GOSSIP: BTreeMap<NodeId, GossipMember> = BTreeMap::new();

    type Ids = &'static [u64];

    fn info(id: u64) -> NodeInfo {
        NodeInfo { raft_address: format!("host{id}:6004"), ..NodeInfo::default() }
    }

    fn membership(voters: &[u64], learners: &[u64]) -> Membership {
        let nodes = voters.iter().chain(learners).map(|id| (NodeId(*id), info(*id))).collect();
        Membership { voters: ids(voters), outgoing: ids(&[]), learners: ids(learners), nodes }
    }

    /// Status of the leader, node 1. Other members with higher ids have longer logs. The members in
    /// `silent` are unreachable.
    fn status(membership: Membership, silent: &[u64]) -> Status {
        let peer = |id: NodeId| {
            let caught_up = !silent.contains(&id.0);
            let silent_ticks = if caught_up { 0 } else { 1_000 };
            let (match_index, applied, snapshot) = (Index(id.0), Some(Index(id.0)), None);
            (id, PeerStatus { match_index, silent_ticks, caught_up, snapshot, applied })
        };
        let others = membership.members().into_iter().filter(|id| id.0 != 1);
        Status { peers: others.map(peer).collect(), membership, ..Status::of_leader(NodeId(1)) }
    }

    fn alive(ids: &[u64]) -> Vec<GossipMember> {
        let member = |id: &u64| GossipMember {
            node: NodeId(*id),
            alive: true,
            left: false,
            info: info(*id),
        };
        ids.iter().map(member).collect()
    }

    fn decide(alive_ids: &[u64], present: Membership, promotable: &[u64]) -> Option<Membership> {
        let gossip_members = by_node(alive(alive_ids));
        next_change(&situation(&gossip_members, &status(present, &[]), promotable))
    }

    fn by_node(gossip_members: Vec<GossipMember>) -> BTreeMap<NodeId, GossipMember> {
        gossip_members.into_iter().map(|member| (member.node, member)).collect()
    }

    fn ids(ids: &[u64]) -> BTreeSet<NodeId> {
        ids.iter().map(|id| NodeId(*id)).collect()
    }

    fn situation<'a>(
        gossip_members: &'a BTreeMap<NodeId, GossipMember>,
        status: &'a Status,
        promotable: &[u64],
    ) -> Situation<'a> {
        Situation {
            gossip_members,
            status,
            promotable: ids(promotable),
            leaving: ids(&[]),
            forced_voters: 0,
            settled: true,
            unreachable: ids(&[]),
            policy: POLICY,
        }
    }

    #[test]
    fn silent_node_is_removed_on_request_and_below_the_minimum_only_by_force() {
        for (voters, learners, node, is_forced, expected) in [
            (&[1, 2, 3][..], &[][..], 3, false, Err("add --force, and only 2 voters stay")),
            (&[1, 2, 3], &[], 2, true, Err("still answers")),
            (&[1, 2, 3], &[], 1, true, Err("still answers")),
            (&[1, 2, 3], &[], 3, true, Ok(membership(&[1, 2], &[]))),
            (&[1, 2, 4], &[3], 3, false, Ok(membership(&[1, 2, 4], &[]))),
            (&[1, 2, 3, 4, 5], &[], 3, false, Ok(membership(&[1, 4, 5], &[2]))),
        ] {
            let (mut autopilot, status) =
                (Autopilot::new(POLICY), status(membership(voters, learners), &[3]));
            let answer = autopilot.remove(NodeId(node), is_forced, &status, 0);
            let change = autopilot.next_change(&status, POLICY.settle_ticks);
            match (answer, expected) {
                (LeaveAnswer::Pending, Ok(expected)) => assert_eq!(change, Some(expected)),
                (LeaveAnswer::Refused { reason }, Err(text)) => {
                    assert!(reason.contains(text) && change.is_none(), "{reason}");
                }
                other => panic!("{voters:?} without {node}: {other:?}"),
            }
        }
        let (mut autopilot, all) = (Autopilot::new(POLICY), membership(&[1, 2, 3], &[]));
        autopilot.remove(NodeId(3), true, &status(all.clone(), &[3]), 0);
        let answer = autopilot.remove(NodeId(3), true, &status(all.clone(), &[]), 1);
        assert!(matches!(answer, LeaveAnswer::Refused { .. }), "it has come back");
        assert_eq!(autopilot.next_change(&status(all, &[]), POLICY.settle_ticks), None);
        let third = decide(&[1, 2, 3], membership(&[1, 2], &[3]), &[3]);
        assert_eq!(third, Some(membership(&[1, 2, 3], &[])));
    }

    #[test]
    fn new_nodes_become_learners_up_to_the_limit() {
        assert_eq!(decide(&[1, 2], membership(&[1], &[]), &[]), Some(membership(&[1], &[2])));
        assert_eq!(
            decide(&[1, 2, 3, 4], membership(&[1], &[]), &[]),
            Some(membership(&[1], &[2, 3]))
        );
        assert_eq!(decide(&[1, 2, 3, 4], membership(&[1], &[2, 3]), &[]), None);
    }

    #[test]
    fn learners_are_promoted_to_an_odd_number() {
        for (voters, learners, promotable, expected) in [
            (&[1][..], &[2][..], &[2][..], None),
            (&[1], &[2, 3], &[2], None),
            (&[1], &[2, 3], &[2, 3], Some(membership(&[1, 2, 3], &[]))),
            (&[1], &[2, 3, 4], &[2, 3, 4], Some(membership(&[1, 2, 3], &[4]))),
            (&[1, 2, 3], &[4], &[4], None),
            (&[1, 2, 3], &[4, 5], &[4, 5], Some(membership(&[1, 2, 3, 4, 5], &[]))),
            (&[1, 2, 3, 4, 5], &[6, 7], &[6, 7], None),
            (&[1, 2], &[3], &[3], Some(membership(&[1, 2, 3], &[]))),
        ] {
            assert_eq!(
                decide(&[], membership(voters, learners), promotable),
                expected,
                "{voters:?} {learners:?} {promotable:?}"
            );
        }
    }

    #[test]
    fn new_address_is_the_first_change() {
        let mut moved = alive(&[1, 2]);
        moved[1].info.raft_address = "elsewhere:1".to_owned();
        let gossip_members = by_node(moved);
        let present = status(membership(&[1, 2, 3], &[]), &[]);
        let target = next_change(&situation(&gossip_members, &present, &[])).unwrap();
        assert_eq!(target.nodes[&NodeId(2)].raft_address, "elsewhere:1");
        assert_eq!(target.voters, present.membership.voters);
    }

    #[test]
    fn no_change_without_ready_leader_or_live_nodes() {
        let gossip_members = by_node(alive(&[2]));
        let dead = by_node(vec![GossipMember { alive: false, ..alive(&[2]).remove(0) }]);
        let present = status(membership(&[1], &[]), &[]);
        assert_eq!(next_change(&situation(&dead, &present, &[])), None);
        let not_ready = Status { leader_ready: false, ..present.clone() };
        let uncommitted = Status { membership_committed: false, ..present.clone() };
        let mut joint = present.clone();
        joint.membership.outgoing = [NodeId(9)].into();
        for status in [not_ready, uncommitted, joint] {
            assert_eq!(next_change(&situation(&gossip_members, &status, &[])), None);
        }
        assert!(next_change(&situation(&gossip_members, &present, &[])).is_some());
    }

    #[test]
    fn leaving_voters_are_replaced_or_removed() {
        type Case = (Ids, Ids, Ids, Ids, Option<(Ids, Ids)>);
        let table: &[Case] = &[
            // voters, learners, promotable, leaving → voters, learners
            (&[1, 2, 3], &[], &[], &[3], None),
            (&[1, 2, 3], &[4], &[4], &[3], Some((&[1, 2, 4], &[]))),
            (&[1, 2, 3], &[4], &[], &[3], None),
            (&[1, 2, 3], &[4, 5], &[4, 5], &[2, 3], Some((&[1, 4, 5], &[]))),
            (&[1, 2, 3], &[4, 5], &[4, 5], &[2, 4], Some((&[1, 3, 5], &[]))),
            (&[1, 2, 3], &[4], &[4], &[4], Some((&[1, 2, 3], &[]))),
            (&[1, 2, 3], &[], &[], &[1, 2, 3], None),
            // Five voters become three. One is removed only to keep the number odd; it stays as a
            // learner.
            (&[1, 2, 3, 4, 5], &[], &[], &[5], Some((&[1, 3, 4], &[2]))),
            (&[1, 2, 3, 4, 5], &[], &[], &[4, 5], Some((&[1, 2, 3], &[]))),
            (&[1, 2, 3, 4, 5], &[6], &[6], &[4, 5], Some((&[1, 2, 3], &[6]))),
            (&[1, 2, 3, 4, 5], &[6, 7], &[6, 7], &[4, 5], Some((&[1, 2, 3, 6, 7], &[]))),
            (&[1, 2, 3, 4, 5], &[6], &[6], &[3, 4, 5, 6], Some((&[1, 2, 5], &[]))),
            // The leader and the voters with the longest logs stay voters.
            (&[1, 2, 3, 4, 5], &[], &[], &[3, 4, 5], Some((&[1, 2, 5], &[]))),
            (&[1, 2, 3, 4, 5], &[], &[], &[1, 2, 3, 4, 5], Some((&[1, 4, 5], &[]))),
            (&[1], &[2], &[2], &[1], Some((&[2], &[]))),
            (&[1], &[], &[], &[1], None),
        ];
        for (voters, learners, promotable, leaving, expected) in table {
            let status = status(membership(voters, learners), &[]);
            let situation =
                Situation { leaving: ids(leaving), ..situation(&NO_GOSSIP, &status, promotable) };
            let expected = expected.map(|(voters, learners)| membership(voters, learners));
            let what = format!("{voters:?} {learners:?} {promotable:?} {leaving:?}");
            assert_eq!(next_change(&situation), expected, "{what}");
            let hasty = Situation { settled: false, ..situation };
            let stay = |target: &Membership| target.voters.is_superset(&ids(voters));
            assert!(next_change(&hasty).is_none_or(|target| stay(&target)), "{what}");
        }
    }

    #[test]
    fn leaving_voters_stay_if_most_of_the_others_are_unreachable() {
        let present = membership(&[1, 2, 3, 4, 5], &[]);
        for (silent, expected) in [
            (&[][..], Some(membership(&[1, 2, 3], &[]))),
            (&[3], Some(membership(&[1, 2, 3], &[]))),
            (&[2, 3], None),
        ] {
            let status = status(present.clone(), silent);
            let leaving = ids(&[4, 5]);
            let target = next_change(&Situation { leaving, ..situation(&NO_GOSSIP, &status, &[]) });
            assert_eq!(target, expected, "{silent:?}");
        }
    }

    #[test]
    fn unreachable_voters_are_replaced_or_removed() {
        type Case = (Ids, Ids, Ids, Option<(Ids, Ids)>);
        let table: &[Case] = &[
            // voters, promotable learners, unreachable → voters, learners
            (&[1, 2, 3], &[], &[3], None),
            (&[1, 2, 3], &[4], &[3], Some((&[1, 2, 4], &[]))),
            (&[1, 2, 3, 4, 5], &[6], &[5], Some((&[1, 2, 3, 4, 6], &[]))),
            (&[1, 2, 3, 4, 5], &[], &[4, 5], Some((&[1, 2, 3], &[]))),
        ];
        for (voters, learners, unreachable, expected) in table {
            let status = status(membership(voters, learners), unreachable);
            let situation = Situation {
                unreachable: ids(unreachable),
                ..situation(&NO_GOSSIP, &status, learners)
            };
            let expected = expected.map(|(voters, learners)| membership(voters, learners));
            assert_eq!(
                next_change(&situation),
                expected,
                "{voters:?} {learners:?} {unreachable:?}"
            );
        }
    }

    #[test]
    fn even_minimum_of_voters_is_rounded_up() {
        for (min_voters, expected) in
            [(1, Some(membership(&[1], &[2]))), (2, None), (3, None), (4, None)]
        {
            let status = status(membership(&[1, 2, 3], &[]), &[3]);
            let policy = Policy { min_voters, ..POLICY };
            let unreachable = ids(&[3]);
            let situation =
                Situation { unreachable, policy, ..situation(&NO_GOSSIP, &status, &[]) };
            assert_eq!(next_change(&situation), expected, "{min_voters}");
        }
    }

    #[test]
    fn unreachable_learner_is_removed() {
        let status = status(membership(&[1], &[2, 3]), &[2]);
        let situation = Situation { unreachable: ids(&[2]), ..situation(&NO_GOSSIP, &status, &[]) };
        assert_eq!(next_change(&situation), Some(membership(&[1], &[3])));
        let mut autopilot = Autopilot::new(POLICY);
        assert_eq!(autopilot.next_change(&status, 10), None, "just became unreachable");
        assert_eq!(autopilot.next_change(&status, 110), Some(membership(&[1], &[3])));
    }

    #[test]
    fn refused_voter_is_replaced_in_one_change_without_waiting() {
        let mut autopilot = Autopilot::new(POLICY);
        autopilot.gossip_members(&alive(&[1, 2, 3, 4, 5]));
        autopilot.note_refused(NodeId(5), true);
        let before = status(membership(&[1, 2, 3, 4, 5], &[]), &[5]);
        assert_eq!(autopilot.next_change(&before, 0), None, "its successor is not there yet");
        autopilot.gossip_members(&alive(&[1, 2, 3, 4, 5, 6]));
        let joined = status(membership(&[1, 2, 3, 4, 5], &[6]), &[5]);
        let after = membership(&[1, 2, 3, 4, 6], &[]);
        assert_eq!(autopilot.next_change(&joined, 1), Some(after.clone()));
        assert_eq!(autopilot.next_change(&status(after, &[]), 2), None, "gossip is late");
    }

    #[test]
    fn leave_requests_are_batched_and_expire() {
        let mut autopilot = Autopilot::new(POLICY);
        autopilot.gossip_members(&alive(&[1, 2, 3, 4, 5]));
        let status = status(membership(&[1, 2, 3, 4, 5], &[]), &[]);
        assert_eq!(autopilot.leave(NodeId(4), &status, 100), LeaveAnswer::Pending);
        assert_eq!(autopilot.next_change(&status, 104), None, "waits for more requests");
        assert_eq!(autopilot.leave(NodeId(5), &status, 104), LeaveAnswer::Pending);
        assert_eq!(autopilot.next_change(&status, 108), None);
        assert_eq!(autopilot.next_change(&status, 109), Some(membership(&[1, 2, 3], &[])));
        assert_eq!(autopilot.next_change(&status, 120), Some(membership(&[1, 3, 4], &[2])));
        assert_eq!(autopilot.next_change(&status, 124), None, "the requests have expired");
    }

    #[test]
    fn removed_node_is_not_added_while_it_leaves() {
        let mut autopilot = Autopilot::new(POLICY);
        autopilot.gossip_members(&alive(&[1, 2, 3, 4]));
        let status = status(membership(&[1, 2, 3], &[]), &[]);
        assert_eq!(autopilot.leave(NodeId(4), &status, 100), LeaveAnswer::Out { index: 1 });
        assert_eq!(autopilot.next_change(&status, 110), None);
        assert_eq!(autopilot.next_change(&status, 120), Some(membership(&[1, 2, 3], &[4])));
        let unsure = Status { membership_committed: false, ..status };
        assert_eq!(autopilot.leave(NodeId(4), &unsure, 130), LeaveAnswer::Pending);
    }

    #[test]
    fn refused_leave_request_has_a_reason() {
        let mut autopilot = Autopilot::new(POLICY);
        let status = status(membership(&[1, 2, 3], &[]), &[]);
        autopilot.gossip_members(&alive(&[1, 2, 3]));
        let answer = autopilot.leave(NodeId(3), &status, 0);
        assert!(matches!(answer, LeaveAnswer::Refused { .. }), "{answer:?}");
        autopilot.gossip_members(&alive(&[1, 2, 3, 4]));
        assert_eq!(autopilot.leave(NodeId(3), &status, 0), LeaveAnswer::Pending, "4 replaces 3");
    }

    #[test]
    fn node_that_was_told_to_stay_is_removed_only_if_it_asks_again() {
        let mut autopilot = Autopilot::new(POLICY);
        autopilot.gossip_members(&alive(&[1, 2, 3]));
        let answer = autopilot.leave(NodeId(3), &status(membership(&[1, 2, 3], &[]), &[]), 0);
        assert!(matches!(answer, LeaveAnswer::Refused { .. }), "{answer:?}");
        autopilot.gossip_members(&alive(&[1, 2, 3, 4]));
        let joined = status(membership(&[1, 2, 3], &[4]), &[]);
        assert_eq!(autopilot.next_change(&joined, 1), None);
        assert_eq!(autopilot.next_change(&joined, 11), None, "4 could replace 3 now");
        assert_eq!(autopilot.leave(NodeId(3), &joined, 12), LeaveAnswer::Pending);
        assert_eq!(autopilot.next_change(&joined, 12), Some(membership(&[1, 2, 4], &[])));
    }

    #[test]
    fn successor_is_the_best_reachable_voter_that_stays() {
        let mut autopilot = Autopilot::new(POLICY);
        let mut status = status(membership(&[1, 2, 3, 4], &[5]), &[4]);
        let none = BTreeSet::new();
        assert_eq!(autopilot.successor(&status, &none, None), Some(NodeId(3)));
        assert_eq!(autopilot.successor(&status, &ids(&[3]), None), Some(NodeId(2)));
        status.peers[1].1.applied = None;
        assert_eq!(autopilot.successor(&status, &none, None), Some(NodeId(2)), "3 has no machine");
        autopilot.leave(NodeId(2), &status, 0);
        let best = autopilot.successor(&status, &none, None);
        assert_eq!(best, Some(NodeId(3)), "node 2 leaves");
        autopilot.leave(NodeId(3), &status, 0);
        assert_eq!(autopilot.successor(&status, &none, None), None);
    }

    #[test]
    fn successor_has_applied_the_required_entry() {
        let autopilot = Autopilot::new(POLICY);
        let mut status = status(membership(&[1, 2, 3, 4], &[5]), &[]);
        let mut successor = |applied: [Option<u64>; 3], required| {
            for ((_, peer), applied) in status.peers.iter_mut().zip(applied) {
                (peer.match_index, peer.applied) = (Index(9), applied.map(Index));
            }
            autopilot.successor(&status, &BTreeSet::new(), Some(Index(required)))
        };
        assert_eq!(successor([Some(6), Some(7), None], 7), Some(NodeId(3)));
        assert_eq!(successor([Some(6), Some(6), Some(6)], 7), None, "not applied");
        assert_eq!(successor([None, None, None], 0), None, "no state machine works");
    }

    #[test]
    fn learner_that_left_gossip_is_removed() {
        let mut seen = alive(&[1, 2, 3]);
        (seen[2].alive, seen[2].left) = (false, true);
        let gossip_members = by_node(seen);
        let status = status(membership(&[1], &[2, 3]), &[]);
        let target = next_change(&situation(&gossip_members, &status, &[]));
        assert_eq!(target, Some(membership(&[1], &[2])));
    }

    #[test]
    fn learner_is_promoted_after_an_uninterrupted_period() {
        let mut autopilot = Autopilot::new(POLICY);
        autopilot.gossip_members(&alive(&[1, 2, 3]));
        let present = membership(&[1], &[2, 3]);
        let promotable = status(present.clone(), &[]);
        assert_eq!(autopilot.next_change(&promotable, 100), None);
        assert_eq!(autopilot.next_change(&promotable, 109), None);
        assert_eq!(autopilot.next_change(&status(present, &[3]), 109), None, "node 3 is behind");
        assert_eq!(autopilot.next_change(&promotable, 110), None, "3 starts again");
        assert_eq!(autopilot.next_change(&promotable, 120), Some(membership(&[1, 2, 3], &[])));
    }

    #[test]
    fn follower_proposes_no_membership_change() {
        let mut autopilot = Autopilot::new(POLICY);
        autopilot.gossip_members(&alive(&[1, 2]));
        let follower = Status { role: RoleName::Follower, ..status(membership(&[1], &[]), &[]) };
        assert_eq!(autopilot.next_change(&follower, 0), None);
    }
}
