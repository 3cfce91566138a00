//! Raises the [level](protocol::level) when the members know the next one.
//!
//! An operator can hold the level on a node. That node then offers no level, so no leader raises it.
//!
//! That holds above the [floor](super::floor). No node is asked about the floor itself.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use protocol::level::{FLOOR, Level};

use super::actions::{Actions, OwnEntry};
use super::view::View;
use crate::consensus::{Membership, NodeId};

/// What a node that holds the level names as its highest one. Every release that greets knows level 1,
/// so no other node says this.
pub(super) const HOLDS: Option<Level> = Some(0);

/// How long a new cluster waits for the next level before it runs its program.
const PATIENCE_MS: u64 = 3_000;

#[derive(Debug, Default)]
pub(crate) struct Levels {
    /// The running time at which [`Self::is_rising`] has first been true.
    rising_since_ms: Option<u64>,
    /// Whether an operator holds the level on this node.
    pub(crate) holds: Arc<AtomicBool>,
}

/// The leader's view of the next level.
#[derive(Debug, PartialEq, Eq)]
enum Raise {
    /// No member knows it.
    Unknown,
    /// These members hold it back. Each has the level that it knows, if it says so now.
    WaitsFor(Vec<(NodeId, Option<Level>)>),
    Due(Level),
}

impl Levels {
    pub(super) fn run(&self, view: &View<'_>, actions: &mut Actions) {
        if let Some(Raise::Due(level)) = self.next(view) {
            actions.propose.push(OwnEntry::Level(level));
        }
    }

    /// Whether the next level is about to come, as in a new cluster whose nodes are still starting their programs.
    pub(super) fn is_rising(&mut self, view: &View<'_>) -> bool {
        let is_near = match self.next(view) {
            Some(Raise::Due(_)) => true,
            Some(Raise::WaitsFor(waits)) => waits.iter().all(|(_, known)| *known != HOLDS),
            Some(Raise::Unknown) | None => false,
        };
        is_near && view.now_ms() < *self.rising_since_ms.get_or_insert(view.now_ms()) + PATIENCE_MS
    }

    /// Returns the highest level to which this node lets the cluster rise.
    pub(crate) fn offered(&self, view: &View<'_>) -> Option<Level> {
        let holds = self.holds.load(Ordering::Relaxed);
        let known = view.copy.level.known.map(|known| known.max(FLOOR));
        if view.copy.logged_level < FLOOR {
            // Anything lower would look like an earlier release, and the peers would exclude this node.
            return if holds { Some(FLOOR) } else { known.or(Some(FLOOR)) };
        }
        if holds { HOLDS } else { known }
    }

    /// See [`Condition::level_waits_for`](super::Condition::level_waits_for).
    pub(super) fn waits_for(&self, view: &View<'_>) -> Vec<(String, Option<Level>)> {
        let mut waits =
            if let Some(Raise::WaitsFor(all)) = self.next(view) { all } else { Vec::new() };
        waits.retain(|(_, known)| *known != HOLDS);
        let all = view.peers().chain([view.status.id]).map(|node| (node, self.known(view, node)));
        waits.extend(all.filter(|(_, known)| *known == HOLDS));
        waits.into_iter().map(|(node, known)| (view.name(node), known)).collect()
    }

    /// A hold counts also when its node is silent or dead.
    fn known(&self, view: &View<'_>, node: NodeId) -> Option<Level> {
        if node == view.status.id {
            return self.offered(view);
        }
        let known = view.reports.of(node)?.known_level;
        known.filter(|_| known == HOLDS || view.answers(node))
    }

    fn next(&self, view: &View<'_>) -> Option<Raise> {
        let known = |node| self.known(view, node);
        let is_dead = |node| view.is_dead(node);
        let (level, membership) = (view.copy.level.cluster, &view.status.membership);
        (view.is_in_charge() && level >= FLOOR).then(|| raise(level, membership, known, is_dead))
    }
}

/// The next level is due when a majority of the voters and all members that are not dead know it.
fn raise(
    level: Level,
    membership: &Membership,
    known: impl Fn(NodeId) -> Option<Level>,
    is_dead: impl Fn(NodeId) -> bool,
) -> Raise {
    let knows_next = |node| known(node) > Some(level);
    let members = membership.nodes.keys().copied();
    if !members.clone().any(knows_next) {
        return Raise::Unknown;
    }
    let has_majority = membership.is_quorum(knows_next);
    let is_passed_over = |node| has_majority && is_dead(node) && known(node) != HOLDS;
    let waits = members.filter(|node| !(knows_next(*node) || is_passed_over(*node)));
    let waits: Vec<_> = waits.map(|node| (node, known(node))).collect();
    if waits.is_empty() { Raise::Due(level + 1) } else { Raise::WaitsFor(waits) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::consensus::NodeInfo;

    #[test]
    fn raise_needs_a_majority_and_every_member_that_is_not_dead() {
        let membership = Membership {
            voters: [1, 2, 3].map(NodeId).into(),
            learners: [NodeId(4)].into(),
            nodes: [1, 2, 3, 4].map(|id| (NodeId(id), NodeInfo::default())).into(),
            ..Membership::default()
        };
        let waits = |ids: &[u64], known| {
            Raise::WaitsFor(ids.iter().map(|id| (NodeId(*id), known)).collect())
        };
        for (known, silent, dead, expected) in [
            ([1, 1, 1, 1], vec![], vec![], Raise::Unknown),
            ([3, 3, 3, 3], vec![], vec![], Raise::Due(2)),
            ([1, 2, 2, 2], vec![], vec![], waits(&[1], Some(1))),
            ([2, 2, 2, 1], vec![], vec![], waits(&[4], Some(1))),
            ([2, 2, 2, 2], vec![3], vec![], waits(&[3], None)),
            ([2, 2, 1, 1], vec![3, 4], vec![3, 4], Raise::Due(2)),
            ([2, 2, 2, 2], vec![2, 3], vec![2, 3], waits(&[2, 3], None)),
        ] {
            let says = |node: NodeId| {
                (!silent.contains(&node.0)).then(|| known[usize::try_from(node.0).unwrap() - 1])
            };
            let raise = raise(1, &membership, says, |node| dead.contains(&node.0));
            assert_eq!(raise, expected, "{known:?} {silent:?} {dead:?}");
        }
    }
}
