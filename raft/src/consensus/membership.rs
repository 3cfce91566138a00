//! Cluster configurations, and which one is in effect.
//!
//! A change of voters has two entries: `current → joint → target` (paper §6). Any other change
//! (learners, addresses) has one. A configuration takes effect when its entry is appended, and ends
//! when the entry is truncated.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use super::types::{Index, Membership, NodeId};

impl Membership {
    /// Whether this is a joint configuration.
    pub fn is_joint(&self) -> bool {
        !self.outgoing.is_empty()
    }

    /// Whether `id` votes. In a joint configuration: in the old or the new set.
    pub fn is_voter(&self, id: NodeId) -> bool {
        self.voters.contains(&id) || self.outgoing.contains(&id)
    }

    /// Whether `id` is a voter or a learner.
    pub fn contains(&self, id: NodeId) -> bool {
        self.is_voter(id) || self.learners.contains(&id)
    }

    /// Ids of all voters and learners.
    pub fn members(&self) -> BTreeSet<NodeId> {
        self.voters.iter().chain(&self.outgoing).chain(&self.learners).copied().collect()
    }

    /// Whether the voters for which `holds` is true can decide.
    pub fn is_quorum(&self, holds: impl Fn(NodeId) -> bool) -> bool {
        super::quorum::is_quorum(self, holds)
    }

    /// Whether `id` is the only voter.
    pub fn is_sole_voter(&self, id: NodeId) -> bool {
        !self.is_joint() && self.voters.len() == 1 && self.voters.contains(&id)
    }

    /// Checks the invariants of the type, for configurations from other nodes.
    ///
    /// # Errors
    /// Returns the broken invariant.
    pub fn check(&self) -> Result<(), &'static str> {
        if self.voters.is_empty() {
            return Err("configuration without voters");
        }
        if !self.voters.is_disjoint(&self.learners) {
            return Err("configuration in which a voter is also a learner");
        }
        let members = self.members();
        if members.contains(&NodeId(0)) {
            return Err("configuration with node id zero");
        }
        if !members.iter().eq(self.nodes.keys()) {
            return Err("configuration with missing or additional addresses");
        }
        Ok(())
    }

    /// Returns the first step towards `target`: a joint configuration if the voters differ, else
    /// `target`.
    pub(super) fn step_towards(&self, target: &Self) -> Self {
        debug_assert!(!self.is_joint() && !target.is_joint(), "neither configuration is joint");
        if self.voters == target.voters {
            return target.clone();
        }
        let mut joint = target.clone();
        joint.outgoing.clone_from(&self.voters);
        for id in &self.voters {
            if let (false, Some(info)) = (joint.nodes.contains_key(id), self.nodes.get(id)) {
                joint.nodes.insert(*id, info.clone());
            }
        }
        joint
    }

    /// Returns the configuration after the joint one. The old voters are removed, or become
    /// learners.
    pub(super) fn leave_joint(&self) -> Self {
        let mut left = Self { outgoing: BTreeSet::new(), ..self.clone() };
        let nodes: BTreeMap<_, _> = left
            .nodes
            .iter()
            .filter(|(id, _)| left.contains(**id))
            .map(|(id, info)| (*id, info.clone()))
            .collect();
        left.nodes = nodes;
        left
    }
}

/// The configurations since the log's base: the current one and all older ones. A truncation can
/// restore an older one.
///
/// Invariant: `committed` is a position in `entries`, which ascend by index. The first entry was in
/// effect at the base.
#[derive(Clone, Debug)]
pub(super) struct MembershipHistory {
    entries: VecDeque<(Index, Membership)>,
    /// Position of the newest committed configuration.
    committed: usize,
}

impl MembershipHistory {
    /// Starts with a committed configuration: that of the log's base, or an empty one for a new
    /// node.
    pub(super) fn new(index: Index, membership: Membership) -> Self {
        Self { entries: VecDeque::from([(index, membership)]), committed: 0 }
    }

    pub(super) fn current(&self) -> &Membership {
        &self.newest().1
    }

    pub(super) fn index(&self) -> Index {
        self.newest().0
    }

    pub(super) fn is_committed(&self) -> bool {
        self.committed + 1 == self.entries.len()
    }

    /// Returns the configuration in effect at `index` and the index of its entry. `index` must not
    /// be below the base.
    pub(super) fn at(&self, index: Index) -> &(Index, Membership) {
        let after = self.entries.partition_point(|(at, _)| *at <= index);
        &self.entries[after.saturating_sub(1)]
    }

    /// Whether `id` may start an election. A removal counts only after its commit: the removed node
    /// may be the only one that can win the election and commit the removal (thesis §4.2.2).
    pub(super) fn may_campaign(&self, id: NodeId) -> bool {
        self.entries.range(self.committed..).any(|(_, membership)| membership.is_voter(id))
    }

    pub(super) fn append(&mut self, index: Index, membership: Membership) {
        assert!(
            index > self.index() || index == Index(0),
            "configurations are appended in log order"
        );
        self.entries.push_back((index, membership));
    }

    /// Removes configurations at `from` and later. Returns whether the current one changed.
    pub(super) fn truncate(&mut self, from: Index) -> bool {
        let before = self.entries.len();
        while !self.is_committed() && self.index() >= from {
            self.entries.pop_back();
        }
        self.entries.len() != before
    }

    /// Marks configurations up to `index` as committed. They are never truncated.
    pub(super) fn commit(&mut self, index: Index) {
        while self.entries.get(self.committed + 1).is_some_and(|(at, _)| *at <= index) {
            self.committed += 1;
        }
    }

    /// Removes configurations that ended before `base`.
    pub(super) fn compact(&mut self, base: Index) {
        while self.entries.get(1).is_some_and(|(at, _)| *at <= base) {
            self.entries.pop_front();
            self.committed -= 1;
        }
    }

    /// Replaces the configurations up to the end of a snapshot by the snapshot's own.
    pub(super) fn install(&mut self, last: Index, index: Index, membership: Membership) {
        self.entries.retain(|(at, _)| *at > last);
        self.entries.push_front((index, membership));
        self.committed = 0;
    }

    fn newest(&self) -> &(Index, Membership) {
        self.entries.back().expect("the history is never empty")
    }
}

#[cfg(test)]
mod tests {
    use super::super::types::NodeInfo;
    use super::*;

    fn ids(ids: &[u64]) -> BTreeSet<NodeId> {
        ids.iter().copied().map(NodeId).collect()
    }

    fn membership(voters: &[u64], outgoing: &[u64], learners: &[u64]) -> Membership {
        let mut made = Membership {
            voters: ids(voters),
            outgoing: ids(outgoing),
            learners: ids(learners),
            nodes: BTreeMap::new(),
        };
        made.nodes = made.members().into_iter().map(|id| (id, NodeInfo::default())).collect();
        made
    }

    #[test]
    fn change_of_voters_uses_joint_configuration() {
        type Ids = &'static [u64];
        let table: [(Ids, Ids, Ids, Ids); 5] = [
            // current voters, current learners → target voters, target learners
            (&[1], &[2, 3], &[1, 2, 3], &[]),
            (&[1, 2, 3], &[4], &[1, 2, 4], &[]),
            (&[1, 2, 3], &[], &[1, 2], &[]),
            (&[1, 2, 3], &[], &[1, 2], &[3]),
            (&[1, 2, 3], &[], &[4, 5, 6], &[1]),
        ];
        for (voters, learners, target_voters, target_learners) in table {
            let current = membership(voters, &[], learners);
            let target = membership(target_voters, &[], target_learners);
            let joint = current.step_towards(&target);
            assert_eq!(joint.voters, target.voters);
            assert_eq!(joint.outgoing, current.voters);
            assert_eq!(joint.check(), Ok(()), "{joint:?}");
            assert_eq!(joint.leave_joint(), target);
        }
    }

    #[test]
    fn change_of_learners_or_addresses_needs_one_entry() {
        let current = membership(&[1, 2, 3], &[], &[]);
        let mut target = membership(&[1, 2, 3], &[], &[4]);
        target.nodes.get_mut(&NodeId(2)).unwrap().raft_address = "elsewhere:1".to_owned();
        assert_eq!(current.step_towards(&target), target);
    }

    #[test]
    fn invalid_configuration_is_rejected() {
        let mut missing_address = membership(&[1, 2], &[], &[]);
        missing_address.nodes.remove(&NodeId(2));
        let mut additional_address = membership(&[1], &[], &[]);
        additional_address.nodes.insert(NodeId(9), NodeInfo::default());
        let table = [
            ("without voters", membership(&[], &[], &[])),
            ("without voters", membership(&[], &[1], &[2])),
            ("also a learner", membership(&[1, 2], &[], &[2])),
            ("id zero", membership(&[0, 1], &[], &[])),
            ("addresses", missing_address),
            ("addresses", additional_address),
        ];
        for (expected, invalid) in table {
            assert!(invalid.check().unwrap_err().contains(expected), "{invalid:?}");
        }
        assert_eq!(membership(&[1, 2], &[2, 3], &[3]).check(), Ok(()));
    }

    #[test]
    fn latest_configuration_applies_until_truncated() {
        let mut history = MembershipHistory::new(Index(0), Membership::default());
        history.append(Index(1), membership(&[1], &[], &[]));
        history.append(Index(5), membership(&[1], &[], &[2]));
        assert_eq!((history.index(), history.is_committed()), (Index(5), false));
        assert_eq!(
            history.current(),
            &membership(&[1], &[], &[2]),
            "an uncommitted configuration is in effect"
        );
        assert!(history.truncate(Index(5)));
        assert_eq!(history.index(), Index(1));
        assert!(!history.truncate(Index(2)));
        history.commit(Index(3));
        assert!(history.is_committed());
        assert!(!history.truncate(Index(1)), "a committed configuration stays");
        assert_eq!(history.current(), &membership(&[1], &[], &[]));
    }

    #[test]
    fn removed_node_may_campaign_until_removal_is_committed() {
        let mut history = MembershipHistory::new(Index(1), membership(&[1, 2], &[], &[]));
        history.append(Index(4), membership(&[1], &[], &[]));
        assert!(history.may_campaign(NodeId(2)));
        history.commit(Index(4));
        assert!(!history.may_campaign(NodeId(2)));
        assert!(history.may_campaign(NodeId(1)));
    }

    #[test]
    fn learners_and_non_members_never_campaign() {
        let history = MembershipHistory::new(Index(1), membership(&[1], &[], &[2]));
        assert!(!history.may_campaign(NodeId(2)));
        assert!(!history.may_campaign(NodeId(3)));
        assert!(!MembershipHistory::new(Index(0), Membership::default()).may_campaign(NodeId(1)));
    }

    #[test]
    fn history_finds_configuration_at_each_index() {
        let mut history = MembershipHistory::new(Index(0), Membership::default());
        for index in [2, 5, 9] {
            history.append(Index(index), membership(&[index], &[], &[]));
        }
        history.commit(Index(6));
        let at = |history: &MembershipHistory, index| history.at(Index(index)).0.0;
        let found: Vec<u64> = (0..11).map(|index| at(&history, index)).collect();
        assert_eq!(found, [0, 0, 2, 2, 2, 5, 5, 5, 5, 9, 9]);
        history.compact(Index(4));
        assert_eq!((at(&history, 4), at(&history, 5), history.index()), (2, 5, Index(9)));
        assert!(!history.is_committed() && !history.may_campaign(NodeId(2)));
        assert!(history.truncate(Index(7)) && history.is_committed());
        history.compact(Index(6));
        assert_eq!((history.entries.len(), history.current()), (1, &membership(&[5], &[], &[])));
    }

    #[test]
    fn snapshot_install_keeps_later_configurations() {
        let mut history = MembershipHistory::new(Index(1), membership(&[1], &[], &[]));
        history.append(Index(5), membership(&[1], &[], &[2]));
        history.append(Index(9), membership(&[1], &[], &[2, 3]));
        history.install(Index(7), Index(6), membership(&[1, 4], &[], &[2]));
        assert_eq!(history.index(), Index(9));
        history.truncate(Index(8));
        assert_eq!(history.current(), &membership(&[1, 4], &[], &[2]));
    }
}
