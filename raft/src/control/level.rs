//! Raises the [level](protocol::level) when the members know the next one.
//!
//! An operator can hold the level on a node. That node then offers no level, so no leader raises it.
//!
//! A new cluster begins at level 0, at which no result is checked. So the first command of a program
//! waits for the level, unless a member says that it cannot rise. Tables wait for the level of their
//! present rules, and so does the event at which their first migrations run.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use protocol::compat::Capabilities;
use protocol::internal::AMOUNTS_LEVEL;
use protocol::level::Level;

use super::actions::{Actions, OwnEntry};
use super::view::View;
use crate::command::MARKS_LEVEL;
use crate::consensus::{Membership, NodeId};

/// What a node that holds the level names as its highest one. Every release that greets knows level 1,
/// so no other node says this. And a leader of a release without holds waits for such a node, too.
pub(super) const HOLDS: Option<Level> = Some(0);

/// The first command waits this long for a minority that names no level. Its program may never start.
const PATIENCE_MS: u64 = 2_000;

#[derive(Debug, Default)]
pub(crate) struct Levels {
    /// Whether an operator holds the level on this node.
    pub(crate) holds: Arc<AtomicBool>,
    /// Whether the cluster may still be so new that its first command must wait.
    pub(crate) delays_commands: bool,
    /// Since when this leader has an attached state machine.
    attached_at_ms: Option<u64>,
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
    pub(super) fn run(&mut self, view: &View<'_>, actions: &mut Actions) {
        self.delays_commands = self.delays_commands && self.is_rising(view);
        let is_ready = view.is_in_charge() && view.copy.level.known.is_some();
        self.attached_at_ms = self.attached_at_ms.or(Some(view.now_ms())).filter(|_| is_ready);
        if let Some(Raise::Due(level)) = self.next(view) {
            actions.propose.push(OwnEntry::Level(level));
        }
    }

    /// Whether a cluster without commands is on its way to the level that its program needs.
    fn is_rising(&self, view: &View<'_>) -> bool {
        let machine = view.copy.attached.unwrap_or(view.sessions.machine());
        let known = view.peers().chain([view.status.id]).filter_map(|it| self.known(view, it));
        let wanted = if view.copy.has_tables { AMOUNTS_LEVEL } else { MARKS_LEVEL };
        let reachable = known.fold(wanted.min(view.copy.offered_level), Level::min);
        !view.copy.has_commands
            && reachable >= MARKS_LEVEL
            && view.sessions.level() < reachable
            && Capabilities::of_type(machine).has_user_code()
    }

    /// Returns the highest level to which this node lets the cluster rise.
    pub(crate) fn offered(&self, view: &View<'_>) -> Option<Level> {
        if self.holds.load(Ordering::Relaxed) { HOLDS } else { view.copy.level.known }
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
        let is_late = self.delays_commands
            && self.attached_at_ms.is_some_and(|at_ms| view.now_ms() >= at_ms + PATIENCE_MS);
        let (known, is_dead) =
            (|node| self.known(view, node), |node| is_late || view.is_dead(node));
        let (level, membership) = (view.copy.level.cluster, &view.status.membership);
        view.is_in_charge().then(|| raise(level, membership, known, is_dead))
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
