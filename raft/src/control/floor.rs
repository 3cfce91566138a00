//! Raises the level to the [`FLOOR`], and says what must wait for that.
//!
//! A leader of a new cluster, or of data from an earlier release, writes one entry that raises the level, and nothing before it.
//! The raise depends on nothing but the leader's log. If it waited for a state machine or for another node, a broken program
//! or a lost machine would be an outage. It needs no agreement either, because [no older node](excludes) takes part.

use std::collections::BTreeMap;

use protocol::level::{FLOOR, Level, LevelStatus, STOP_ALL_NODES};

use super::actions::{Actions, OwnEntry};
use super::level::HOLDS;
use super::view::View;
use crate::command::Command;
use crate::consensus::{Entry, LogId, NodeId, Payload, Raft};
use crate::session::Sessions;

/// An excluded peer is shown for this long. If it still greets then, it is logged and shown again.
const SHOWN_MS: u64 = 30_000;

/// What the entries in a log say about its level, whether they are committed or not.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct LoggedLevel {
    /// The highest level that an entry has named.
    pub(crate) highest: Level,
    /// The newest entry that has raised the level to the floor or above. Another leader may have replaced it.
    raise: Option<LogId>,
}

impl LoggedLevel {
    /// Begins after a snapshot of this level.
    pub(crate) fn after(level: Level) -> Self {
        Self { highest: level, raise: None }
    }

    /// Takes entries that the log has got.
    pub(crate) fn follow(&mut self, entries: &[Entry]) {
        for entry in entries {
            let Payload::Command(payload) = &entry.payload else { continue };
            let Some(level) = Command::level_of(payload) else { continue };
            self.highest = self.highest.max(level);
            if level >= FLOOR {
                self.raise = Some(entry.id);
            }
        }
    }

    /// Whether an entry that is appended now has the floor or a higher level. The raise need not be committed for that,
    /// because no later entry is committed without it.
    pub(crate) fn has_floor(self, core: &Raft, sessions: &Sessions) -> bool {
        sessions.level() >= FLOOR
            || self.raise.is_some_and(|raise| core.term_at(raise.index) == Some(raise.term))
    }
}

pub(super) fn run(view: &View<'_>, actions: &mut Actions) {
    if !view.has_floor && view.status.leader_ready {
        actions.propose.push(OwnEntry::Level(FLOOR));
    }
}

/// Who must wait at the floor, and who stays out.
#[derive(Debug, Default)]
pub(crate) struct Floor {
    /// Whether commands wait until the state machine has said if it has tables.
    pub(crate) awaits_machine: bool,
    /// The peers that this node has turned away, each with the reason, and the running time at which that was logged.
    excluded: BTreeMap<NodeId, (Excluded, u64)>,
}

impl Floor {
    /// Returns whether this node may talk to a peer whose greeting names these levels.
    pub(crate) fn admits(&mut self, view: &View<'_>, peer: NodeId, theirs: LevelStatus) -> bool {
        self.excluded.retain(|_, (_, at_ms)| view.now_ms() < *at_ms + SHOWN_MS);
        let own = view.logged_level.max(view.copy.logged_level);
        let Some(why) = excludes(theirs, own) else {
            self.excluded.remove(&peer);
            return true;
        };

        if self.excluded.get(&peer).is_none_or(|(logged, _)| *logged != why) {
            tracing::error!("{}", sentence(view, peer, why));
            self.excluded.insert(peer, (why, view.now_ms()));
        }
        false
    }

    pub(super) fn warnings(&self, view: &View<'_>) -> Vec<String> {
        let recent =
            self.excluded.iter().filter(|(_, (_, at_ms))| view.now_ms() < at_ms + SHOWN_MS);
        recent.map(|(peer, (why, _))| sentence(view, *peer, *why)).collect()
    }
}

fn sentence(view: &View<'_>, peer: NodeId, why: Excluded) -> String {
    format!("node {} {why}, so this node does not work with it. {STOP_ALL_NODES}", view.name(peer))
}

/// Why a peer cannot be in one cluster with this node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
enum Excluded {
    #[error("runs a release before 0.1.22, which knows only level {0}")]
    OldRelease(Level),
    #[error("holds a level below {FLOOR}")]
    Holds,
    #[error("runs an earlier release below level {FLOOR}, and its state machine has not started")]
    Unknown,
}

/// Judges a peer by the levels in its greeting. `own` is the highest level that this node has seen in its log.
///
/// All releases from 0.1.0 on have the same hello, so only the greeting tells them apart.
fn excludes(theirs: LevelStatus, own: Level) -> Option<Excluded> {
    // After a restart, a peer names a lower level than its log has, until a leader has told it what is committed.
    let is_below = theirs.cluster.max(own) < FLOOR;
    match theirs.known {
        HOLDS => is_below.then_some(Excluded::Holds),
        Some(known) => (known < FLOOR).then_some(Excluded::OldRelease(known)),
        // In a new cluster, a node of 0.1.22 starts its state machine only after it has got an entry.
        None => (is_below && own > 0).then_some(Excluded::Unknown),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn peer_is_excluded_if_it_may_not_follow_to_the_floor() {
        for (cluster, known, own, expected) in [
            (13, Some(13), 13, Some(Excluded::OldRelease(13))),
            (0, Some(7), FLOOR, Some(Excluded::OldRelease(7))),
            (13, Some(FLOOR), 13, None),
            (13, HOLDS, 0, Some(Excluded::Holds)),
            (0, HOLDS, 13, Some(Excluded::Holds)),
            (FLOOR, HOLDS, 0, None),
            (0, HOLDS, FLOOR, None),
            (0, None, 13, Some(Excluded::Unknown)),
            (0, None, 0, None),
            (0, None, FLOOR, None),
        ] {
            let theirs = LevelStatus { cluster, known };
            assert_eq!(excludes(theirs, own), expected, "{theirs:?} {own}");
        }
    }
}
