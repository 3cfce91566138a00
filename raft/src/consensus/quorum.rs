//! Quorums of a [`Membership`]. No other module counts votes or replicas.
//!
//! During a joint change, a decision needs a majority of the old *and* of the new voters (paper
//! §6). The sizes come from the replicated configuration, never from the number of reachable nodes.

use std::collections::{BTreeMap, BTreeSet};

use super::types::{Membership, NodeId};

/// Returns the highest value that a quorum has reached. For match indexes this is the commit index;
/// for read rounds, the last confirmed one. Returns `None` without voters.
pub(super) fn reached<T: Ord>(
    membership: &Membership,
    value_of: impl Fn(NodeId) -> T,
) -> Option<T> {
    let incoming = reached_by_majority(&membership.voters, &value_of)?;
    match reached_by_majority(&membership.outgoing, &value_of) {
        Some(outgoing) => Some(incoming.min(outgoing)),
        None => Some(incoming),
    }
}

/// Returns whether the nodes for which `holds` is true are a quorum.
pub(super) fn is_quorum(membership: &Membership, holds: impl Fn(NodeId) -> bool) -> bool {
    reached(membership, holds).unwrap_or(false)
}

fn reached_by_majority<T: Ord>(
    voters: &BTreeSet<NodeId>,
    value_of: &impl Fn(NodeId) -> T,
) -> Option<T> {
    let mut values: Vec<T> = voters.iter().map(|&id| value_of(id)).collect();
    values.sort_unstable_by(|a, b| b.cmp(a));
    // Of n values in descending order, the one at n/2 is reached by n/2 + 1 voters: a majority.
    values.into_iter().nth(voters.len() / 2)
}

/// State of an election.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum VoteResult {
    /// A quorum granted its votes.
    Won,
    /// A quorum can no longer be reached.
    Lost,
    /// More responses are needed.
    Pending,
}

/// Responses in one election or pre-vote. Only the first response of each voter counts.
#[derive(Clone, Debug, Default)]
pub(super) struct Tally {
    votes: BTreeMap<NodeId, bool>,
}

impl Tally {
    pub(super) fn record(&mut self, voter: NodeId, granted: bool) {
        self.votes.entry(voter).or_insert(granted);
    }

    pub(super) fn has_refused(&self, voter: NodeId) -> bool {
        self.votes.get(&voter) == Some(&false)
    }

    pub(super) fn result(&self, membership: &Membership) -> VoteResult {
        if is_quorum(membership, |id| self.votes.get(&id) == Some(&true)) {
            VoteResult::Won
        } else if is_quorum(membership, |id| !self.has_refused(id)) {
            VoteResult::Pending
        } else {
            VoteResult::Lost
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ids(ids: impl IntoIterator<Item = u64>) -> BTreeSet<NodeId> {
        ids.into_iter().map(NodeId).collect()
    }

    fn joint(
        voters: impl IntoIterator<Item = u64>,
        outgoing: impl IntoIterator<Item = u64>,
    ) -> Membership {
        Membership { voters: ids(voters), outgoing: ids(outgoing), ..Membership::default() }
    }

    #[test]
    fn quorum_needs_more_than_half_of_voters() {
        let expected = [1, 2, 2, 3, 3, 4, 4, 5, 5];
        for (size, majority) in (1..=9).zip(expected) {
            let membership = joint(1..=size, []);
            for present in 0..=size {
                let enough = is_quorum(&membership, |id| id.0 <= present);
                assert_eq!(enough, present >= majority, "{present} of {size}");
            }
        }
    }

    #[test]
    fn two_quorums_always_share_a_voter() {
        for size in 1..=7_u64 {
            let membership = joint(1..=size, []);
            for mask in 0..1_u64 << size {
                let inside = |id: NodeId| mask & (1 << (id.0 - 1)) != 0;
                let both =
                    is_quorum(&membership, inside) && is_quorum(&membership, |id| !inside(id));
                assert!(!both, "disjoint quorums of {size}: {mask:b}");
            }
        }
    }

    /// Checks every change between two subsets of five nodes.
    #[test]
    fn joint_quorum_overlaps_old_and_new_quorums() {
        const NODES: u64 = 5;
        let of = |set: u64| (1..=NODES).filter(move |id| set & (1 << (id - 1)) != 0);
        for old in 1..1_u64 << NODES {
            for new in 1..1_u64 << NODES {
                let both = joint(of(new), of(old));
                let (old, new) = (joint(of(old), []), joint(of(new), []));
                for mask in 0..1_u64 << NODES {
                    let inside = |id: NodeId| mask & (1 << (id.0 - 1)) != 0;
                    if is_quorum(&both, inside) {
                        assert!(!is_quorum(&old, |id| !inside(id)), "{both:?}: {mask:b}");
                        assert!(!is_quorum(&new, |id| !inside(id)), "{both:?}: {mask:b}");
                    }
                }
            }
        }
    }

    #[test]
    fn learners_do_not_count_for_quorum() {
        let membership = Membership { learners: ids(4..=9), ..joint(1..=3, []) };
        assert!(!is_quorum(&membership, |id| id.0 >= 3), "one voter and six learners");
        assert!(is_quorum(&membership, |id| id.0 <= 2), "two voters of three");
    }

    #[test]
    fn commit_index_is_reached_by_a_majority() {
        let table: [(&[u64], u64); 8] = [
            (&[7], 7),
            (&[7, 3], 3),
            (&[7, 3, 5], 5),
            (&[7, 0, 0], 0),
            (&[1, 2, 3, 4], 2),
            (&[5, 4, 3, 2, 1], 3),
            (&[9, 9, 9, 0, 0], 9),
            (&[9, 9, 0, 0, 0], 0),
        ];
        for (values, expected) in table {
            let membership = joint(0..values.len() as u64, []);
            let value_of = |id: NodeId| values[usize::try_from(id.0).unwrap()];
            assert_eq!(reached(&membership, value_of), Some(expected), "{values:?}");
        }
    }

    #[test]
    fn joint_commit_index_needs_both_majorities() {
        let membership = joint([1, 2, 3], [3, 4, 5]);
        let table: [([u64; 5], u64); 4] = [
            ([9, 9, 9, 0, 0], 0), // all incoming, one outgoing
            ([0, 0, 9, 9, 9], 0), // all outgoing, one incoming
            ([9, 0, 9, 5, 0], 5), // both, up to different indexes
            ([4, 0, 9, 5, 0], 4),
        ];
        for (values, expected) in table {
            let value_of = |id: NodeId| values[usize::try_from(id.0 - 1).unwrap()];
            assert_eq!(reached(&membership, value_of), Some(expected), "{values:?}");
        }
    }

    #[test]
    fn no_quorum_without_voters() {
        assert_eq!(reached(&Membership::default(), |_| 1), None);
        assert!(!is_quorum(&Membership::default(), |_| true));
        assert_eq!(Tally::default().result(&Membership::default()), VoteResult::Lost);
    }

    type Votes = &'static [(u64, bool)];

    #[test]
    fn tally_returns_won_lost_or_pending() {
        let three = joint(1..=3, []);
        let four = joint(1..=4, []);
        let changing = joint([1, 2, 3], [3, 4, 5]);
        let table: [(&Membership, Votes, VoteResult); 9] = [
            (&three, &[(1, true)], VoteResult::Pending),
            (&three, &[(1, true), (2, true)], VoteResult::Won),
            (&three, &[(1, true), (2, false)], VoteResult::Pending),
            (&three, &[(1, true), (2, false), (3, false)], VoteResult::Lost),
            (&four, &[(1, true), (2, true)], VoteResult::Pending),
            (&four, &[(1, true), (2, false), (3, false)], VoteResult::Lost),
            (&changing, &[(1, true), (2, true), (3, true)], VoteResult::Pending),
            (&changing, &[(1, true), (3, true), (4, true)], VoteResult::Won),
            (&changing, &[(1, true), (2, true), (4, false), (5, false)], VoteResult::Lost),
        ];
        for (membership, votes, expected) in table {
            let mut tally = Tally::default();
            for &(id, granted) in votes {
                tally.record(NodeId(id), granted);
            }
            assert_eq!(tally.result(membership), expected, "{votes:?}");
        }
    }

    /// Each voter grants, rejects or does not respond.
    #[test]
    fn tally_is_correct_for_all_vote_combinations() {
        for size in 1..=7_u32 {
            let membership = joint(1..=u64::from(size), []);
            for way in 0..3_usize.pow(size) {
                let mut tally = Tally::default();
                let mut counts = [0; 3];
                for id in 1..=size {
                    let vote = way / 3_usize.pow(id - 1) % 3;
                    counts[vote] += 1;
                    if vote < 2 {
                        tally.record(NodeId(id.into()), vote == 0);
                    }
                }
                let [granted, refused, _silent] = counts;
                let expected = if 2 * granted > size {
                    VoteResult::Won
                } else if 2 * (size - refused) > size {
                    VoteResult::Pending
                } else {
                    VoteResult::Lost
                };
                let counted = format!("{granted} for, {refused} against, of {size}");
                assert_eq!(tally.result(&membership), expected, "{counted}");
            }
        }
    }

    #[test]
    fn repeated_and_non_member_votes_are_ignored() {
        let mut tally = Tally::default();
        tally.record(NodeId(2), false);
        tally.record(NodeId(2), true);
        for non_member in 7..20 {
            tally.record(NodeId(non_member), true);
        }
        assert_eq!(tally.result(&joint(1..=3, [])), VoteResult::Pending);
        assert!(tally.has_refused(NodeId(2)));
    }
}
