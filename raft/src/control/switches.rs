//! Decides when the leader switches to another [version](protocol::machine::versions) of the
//! program, and from which entry on.

use protocol::machine::versions::Version;
use serde::{Deserialize, Serialize};

use crate::consensus::{Index, Membership, NodeId};

/// What a node tells its peers about its program.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Standing {
    /// The version that gets entries.
    pub running: Option<Version>,
    /// The switch that this node is ready for.
    pub wish: Option<Wish>,
    /// The entry that breaks the program each time.
    pub poison: Option<Index>,
    /// The program has applied no later entry, as far as this node knows.
    pub applied: Index,
}

/// A version that has passed its trial on a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Wish {
    /// The new version.
    pub version: Version,
    /// The version whose state it has loaded. A wish ends with that version.
    pub replaces: Option<Version>,
    /// An operator lets the new version apply old commands.
    pub recompute: bool,
}

/// The first entry that a new version applies.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Begin {
    /// The entry after the switch.
    AfterSwitch,
    /// An earlier entry.
    At(Index),
}

impl Standing {
    pub(super) fn shares(&self, wish: Wish) -> bool {
        self.wish.is_some_and(|own| (own.version, own.replaces) == (wish.version, wish.replaces))
    }
}

/// Returns where the leader's `wish` begins, once a majority and all voters that are not dead share
/// it. `said`: the standing of a member that answers. `newest`: the newest version in the log.
pub(super) fn due(
    wish: Wish,
    newest: Option<Version>,
    membership: &Membership,
    said: impl Fn(NodeId) -> Option<Standing>,
    is_dead: impl Fn(NodeId) -> bool,
) -> Option<Begin> {
    let shares = |node| said(node).is_some_and(|standing| standing.shares(wish));
    let voters = || membership.voters.union(&membership.outgoing).copied();
    if !membership.is_quorum(shares) || !voters().all(|voter| shares(voter) || is_dead(voter)) {
        return None;
    }
    let ready = || voters().filter(|voter| shares(*voter)).filter_map(&said);
    if newest.is_none() || ready().all(|voter| voter.wish.is_some_and(|own| own.recompute)) {
        return Some(Begin::At(Index(1)));
    }
    let members = membership.nodes.keys().filter_map(|node| said(*node));
    let applied = members.map(|member| member.applied).max().unwrap_or_default();
    match ready().filter_map(|voter| voter.poison).find(|poison| *poison > applied) {
        // The old version would never get to a later switch.
        Some(poison) => ready().all(|it| it.poison == Some(poison)).then_some(Begin::At(poison)),
        None => (newest != Some(wish.version)).then_some(Begin::AfterSwitch),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::consensus::NodeInfo;

    const OLD: Option<Version> = Some(Version(1));
    const WISH: Wish = Wish { version: Version(2), replaces: OLD, recompute: false };

    /// Three voters, and a learner. `None` is a node that is silent; the third voter may be dead.
    fn decide(said: &[Option<Standing>; 4], newest: Option<Version>, dies: bool) -> Option<Begin> {
        let membership = Membership {
            voters: [0, 1, 2].map(NodeId).into(),
            learners: [NodeId(3)].into(),
            nodes: [0, 1, 2, 3].map(|id| (NodeId(id), NodeInfo::default())).into(),
            ..Membership::default()
        };
        let said = |node: NodeId| said[usize::try_from(node.0).unwrap()];
        due(WISH, newest, &membership, said, |node| dies && said(node).is_none())
    }

    #[test]
    fn switch_needs_a_majority_and_every_voter_that_is_not_dead() {
        let with = |wish| Some(Standing { wish, ..Standing::default() });
        let (ready, other) = (with(Some(WISH)), with(Some(Wish { version: Version(3), ..WISH })));
        let stale = with(Some(Wish { replaces: Some(Version(0)), ..WISH }));
        let again = with(Some(Wish { recompute: true, ..WISH }));
        let (after, all) = (Some(Begin::AfterSwitch), Some(Begin::At(Index(1))));
        for (said, newest, dies, expected) in [
            ([ready, ready, ready, with(None)], OLD, false, after),
            ([ready, ready, ready, None], None, false, all),
            ([ready, ready, with(None), ready], OLD, false, None),
            ([ready, ready, other, None], OLD, false, None),
            ([ready, ready, stale, None], OLD, false, None),
            ([ready, ready, None, None], OLD, false, None),
            ([ready, ready, None, None], OLD, true, after),
            ([ready, None, None, ready], OLD, true, None),
            ([again, again, ready, None], OLD, false, after),
            ([again, again, again, None], OLD, false, all),
            ([ready, ready, ready, None], Some(WISH.version), false, None),
        ] {
            assert_eq!(decide(&said, newest, dies), expected, "{said:?} {newest:?} {dies}");
        }
    }

    #[test]
    fn switch_reaches_back_only_to_an_entry_that_no_member_has_applied() {
        let at = |applied, poison: Option<u64>| {
            let (applied, poison) = (Index(applied), poison.map(Index));
            Some(Standing { wish: Some(WISH), poison, applied, running: None })
        };
        let stuck = at(6, Some(7));
        for (said, expected) in [
            ([stuck, stuck, stuck, at(6, None)], Some(Begin::At(Index(7)))),
            ([stuck, stuck, at(6, None), None], None),
            ([stuck, stuck, stuck, at(7, None)], Some(Begin::AfterSwitch)),
            ([at(9, None), at(9, None), stuck, None], Some(Begin::AfterSwitch)),
        ] {
            assert_eq!(decide(&said, OLD, false), expected, "{said:?}");
        }
    }
}
