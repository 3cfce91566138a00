//! Keeps the log's account of what clients were told: writes the marks, and asks the leader for help
//! when the results of this copy differ.

use std::collections::BTreeMap;
use std::sync::Arc;

use protocol::client::operator::Plea;
use protocol::machine::versions::Version;

use super::actions::{Actions, OwnEntry};
use super::checks::Difference;
use super::divergence;
use super::view::{HOUR_MS, View};
use crate::command::{MAX_MARKED_ENTRIES, ResultMark, Tagged};
use crate::consensus::{Index, MachineState, NodeId, Term};
use crate::observe::reports::ResultNews;

/// Time between two marks. The first one after a pause comes at once.
const MARK_INTERVAL_MS: u64 = 1_000;
/// A plea is repeated after this time, as long as it is due.
const PLEA_INTERVAL_MS: u64 = 500;
/// A copy in other surroundings tells its leader this often, who remembers it three times as long.
const FOREIGN_INTERVAL_MS: u64 = 2_000;
/// After it has granted a repair, a leader that stops waits this long for that copy. It must leave time
/// for the rest of its stop, which has three seconds.
const REPAIR_MS: u64 = 1_500;
/// A copy that differs again waits for its next repair, twice as long each time.
const FIRST_PAUSE_MS: u64 = 4_000;
const MAX_PAUSE_MS: u64 = 600_000;
/// After this time without a working leader, a copy that has not taken over is not healthy.
const STUCK_MS: u64 = 10_000;
/// After a comparison that has outvoted a copy, this one asks for no further one in this time.
const OUTVOTED_PAUSE_MS: u64 = 60_000;

/// Times are running time.
#[derive(Debug, Default)]
pub(crate) struct Results {
    next_mark_ms: u64,
    next_plea_ms: u64,
    /// What a peer or an operator has asked for, until it is written.
    granted: Option<Tagged>,
    /// Since when this node leads with a copy that does not work.
    stuck_since_ms: Option<u64>,
    /// Whether the copy was stopped at the last run.
    is_stopped: bool,
    /// The last difference, when it was last seen, and the surroundings of the log and the copy then.
    last: Option<(Arc<str>, u64, [Option<u32>; 2])>,
    pause_ms: u64,
    /// The odd entry for which a comparison was asked, and the end of the log then.
    compared_for: Option<(Index, Index)>,
    outvoted_until_ms: u64,
    /// In which term and when this copy has last said that it is foreign.
    told_foreign: Option<(Term, u64)>,
    /// On the leader: when each node has last said so, or was granted a repair.
    foreign: BTreeMap<NodeId, u64>,
    /// On the leader: until when the last repair that it has granted may be under way.
    repairs_until_ms: u64,
}

impl Results {
    pub(super) fn run(&mut self, view: &View<'_>, actions: &mut Actions) {
        let checks = &view.copy.checks;
        let is_urgent = checks.is_awaited
            || view.is_draining
            || view.is_handing_over
            || view.copy.attached.is_none()
            || view.copy.versions.needs_snapshot
            || checks.unmarked.front().is_some_and(|it| it.is_foreign)
            || checks.unmarked.len() as u64 >= MAX_MARKED_ENTRIES;
        // Followers vouch for their results once they know the surroundings of this leader.
        let is_unknown = checks.is_checked
            && checks.is_current
            && (checks.last_mark != Some((view.status.term, checks.surroundings.1))
                || are_changed(view));
        if is_unknown
            || !checks.unmarked.is_empty() && (is_urgent || view.now_ms() >= self.next_mark_ms)
        {
            actions.propose.extend(mark(view));
        }
        let plea = self.plea_for_repair(view).or_else(|| self.plea_about_odd(view, actions));
        if let Some((plea, leader)) =
            plea.zip(view.status.leader).filter(|_| view.now_ms() >= self.next_plea_ms)
        {
            self.next_plea_ms = view.now_ms() + PLEA_INTERVAL_MS;
            if view.leads() {
                self.hear(view, view.status.id, plea);
            } else {
                actions.plea = Some((leader, plea));
            }
        }
        self.tell_foreign(view, actions);
        self.granted.take_if(|_| !view.leads());
        actions.propose.extend(self.granted.clone().map(OwnEntry::Tagged));
        let is_stuck = view.leads() && matches!(view.status.machine, MachineState::Broken { .. });
        self.stuck_since_ms = self.stuck_since_ms.or(Some(view.now_ms())).filter(|_| is_stuck);
    }

    fn tell_foreign(&mut self, view: &View<'_>, actions: &mut Actions) {
        let now = (view.status.term, view.now_ms());
        self.foreign.retain(|_, at_ms| now.1 < *at_ms + 3 * FOREIGN_INTERVAL_MS);
        self.told_foreign
            .take_if(|(term, at_ms)| *term != now.0 || now.1 >= *at_ms + FOREIGN_INTERVAL_MS);
        if let Some(leader) = view.status.leader.filter(|_| !view.leads())
            && view.copy.checks.needs_comparison
            && self.told_foreign.is_none()
            && actions.plea.is_none()
        {
            (self.told_foreign, actions.plea) = (Some(now), Some((leader, Plea::Foreign)));
        }
    }

    /// Whether the copy of this node must be compared before it takes over.
    pub(crate) fn is_foreign(&self, node: NodeId) -> bool {
        self.foreign.contains_key(&node)
    }

    /// Whether a copy that is known as stopped may go on at any moment. It then runs the timers after
    /// its snapshot, and only this leader can show that they have left another state.
    pub(crate) fn is_repairing(&self, now_ms: u64) -> bool {
        now_ms < self.repairs_until_ms
    }

    pub(super) fn note_written(&mut self, entry: &OwnEntry, now_ms: u64) {
        self.granted
            .take_if(|granted| matches!(entry, OwnEntry::Tagged(written) if written == granted));
        if matches!(entry, OwnEntry::Tagged(Tagged::Results(mark)) if !mark.checksums.is_empty()) {
            self.next_mark_ms = now_ms + MARK_INTERVAL_MS;
        }
    }

    /// Takes the plea of a node. Returns whether that node gets the newest snapshot.
    pub(crate) fn hear(&mut self, view: &View<'_>, from: NodeId, plea: Plea) -> bool {
        if !view.is_in_charge() || !view.status.membership.contains(from) {
            return false;
        }
        match plea {
            Plea::Snapshot { from: entry } => {
                // A leader that stops may be gone before it could compare the repaired copy.
                let is_granted = from != view.status.id
                    && view.status.snapshot_index >= Index(entry)
                    && !view.is_draining;
                if is_granted {
                    // Its `Plea::Foreign` may arrive only after the repair, because it waits behind this plea.
                    self.foreign.insert(from, view.now_ms());
                    self.repairs_until_ms = view.now_ms() + REPAIR_MS;
                }
                return is_granted;
            }
            Plea::Unproven { entry } => {
                let version = view.sessions.version_at(Index(entry));
                if version == newest_version(view) && !view.sessions.proofs().is_unproven(version) {
                    self.granted = Some(Tagged::Unproven { version });
                }
            }
            Plea::Void { entry } => {
                let is_new = view.sessions.proofs().all_void_at() < Some(Index(entry));
                self.granted = self.granted.take().or(is_new.then_some(Tagged::Void { by: None }));
            }
            Plea::Foreign => _ = self.foreign.insert(from, view.now_ms()),
            _ => {}
        }
        false
    }

    /// An operator accepts the results of a replay. Returns whether the cluster waits for that.
    pub(crate) fn recompute(&mut self, view: &View<'_>, is_unchecked: bool) -> bool {
        let own = view.status.id;
        // `None`: the node is silent.
        let differs = |node| {
            let of_peer = || Some(view.says(node)?.findings.as_ref()?.differs);
            if node == own { Some(view.copy.checks.difference.is_some()) } else { of_peer() }
        };
        let voters = || std::iter::once(own).chain(view.status.membership.voters.iter().copied());
        // Another copy may be healthy, and only still replay.
        let is_hopeless = voters().all(|voter| differs(voter) != Some(false))
            || self.stuck_since_ms.is_some_and(|since_ms| view.now_ms() >= since_ms + STUCK_MS);
        let by = voters().find(|voter| differs(*voter) == Some(true));
        if !view.is_in_charge() || !is_hopeless || by.is_none() {
            return false;
        }
        let version = view.sessions.version_at(view.copy.applied);
        // The copies that are replaced do not wait for another choice.
        self.stuck_since_ms = None;
        self.granted =
            Some(if is_unchecked { Tagged::Unproven { version } } else { Tagged::Void { by } });
        true
    }

    /// Returns the last difference, while this copy and the leader have the different surroundings of then.
    pub(super) fn foreign_difference(&self, view: &View<'_>) -> Option<&str> {
        let (finding, _, then) = self.last.as_ref()?;
        let [logged, own] = surroundings(view);
        (*then == [logged, own] && logged.is_some() && logged != own).then_some(finding)
    }

    fn plea_for_repair(&mut self, view: &View<'_>) -> Option<Plea> {
        let (difference, now_ms) = (view.copy.checks.difference, view.now_ms());
        let was_stopped = std::mem::replace(&mut self.is_stopped, difference.is_some());
        let Difference { finding, repair_from, .. } = difference?;
        let known = surroundings(view);
        // With other surroundings here or on the leader, the cause may be gone.
        let is_again = self
            .last
            .as_ref()
            .is_some_and(|(_, at_ms, then)| *then == known && now_ms < at_ms + HOUR_MS);
        if !is_again {
            (self.pause_ms, self.next_plea_ms) = (0, now_ms);
        } else if !was_stopped {
            self.pause_ms = (2 * self.pause_ms).clamp(FIRST_PAUSE_MS, MAX_PAUSE_MS);
            self.next_plea_ms = now_ms + self.pause_ms;
        }
        self.last = Some((Arc::clone(finding), now_ms, known));
        Some(Plea::Snapshot { from: repair_from.0 })
    }

    /// Different results of running copies stop nobody. A comparison of the states says who is right.
    fn plea_about_odd(&mut self, view: &View<'_>, actions: &mut Actions) -> Option<Plea> {
        let odd = view.copy.checks.odd?;
        if view.now_ms() < self.outvoted_until_ms || view.copy.findings.differs {
            actions.forget_odd = true;
            return None;
        }
        let Some((_, asked_at)) = self.compared_for.filter(|(entry, _)| *entry == odd) else {
            (self.compared_for, actions.compare) = (Some((odd, view.sessions.last_index())), true);
            return None;
        };
        if view.copy.compared <= asked_at {
            return None;
        }
        match divergence::vote(view)? {
            divergence::Vote::Undecided => Some(Plea::Unproven { entry: odd.0 }),
            divergence::Vote::OtherIsOutvoted if newest_version(view).is_some() => {
                Some(Plea::Void { entry: asked_at.0 })
            }
            // Without versions, no copy is rebuilt: a rolling upgrade may be in progress.
            divergence::Vote::OtherIsOutvoted | divergence::Vote::OwnIsOutvoted => {
                self.outvoted_until_ms = view.now_ms() + OUTVOTED_PAUSE_MS;
                None
            }
        }
    }

    pub(crate) fn news(&self, view: &View<'_>) -> ResultNews {
        let checks = &view.copy.checks;
        let proofs = view.sessions.proofs();
        let repaired = self.last.as_ref().filter(|(_, at_ms, _)| view.now_ms() < at_ms + HOUR_MS);
        let warning = if proofs.is_unproven(newest_version(view)) {
            Some(
                "this version of the program does not always give the same result, so a replay is not \
                 checked. Keep the name of the host, the clock and random numbers out of the results"
                    .to_owned(),
            )
        } else if let Some(entry) = checks.odd {
            Some(format!(
                "entry {entry} gives another result here than on the leader, so the copies are compared"
            ))
        } else {
            let what = repaired.filter(|_| checks.difference.is_none());
            what.map(|(what, ..)| {
                format!("this copy was stopped within the last hour, and runs again: {what}")
            })
        };
        let unsaved = view.status.snapshot_index.next()..=view.copy.applied;
        let is_unsaved = |at: &Index| unsaved.contains(at);
        let named_at = proofs.recorded(newest_version(view)).map(|it| it.named_at);
        ResultNews {
            difference: checks.difference.map(|it| Arc::clone(&it.text)),
            warning,
            is_doubtful: checks.is_doubtful,
            all_void_at: proofs.all_void_at().filter(is_unsaved),
            moved_at: named_at.filter(|at| !checks.is_durable && is_unsaved(at)),
        }
    }
}

/// Returns the checksums of the surroundings: in the last mark, and of this copy.
fn surroundings(view: &View<'_>) -> [Option<u32>; 2] {
    let checks = &view.copy.checks;
    [checks.last_mark.map(|(_, surroundings)| surroundings), Some(checks.surroundings.1)]
}

fn newest_version(view: &View<'_>) -> Option<Version> {
    view.sessions.version_at(Index(u64::MAX))
}

/// Whether the log names other surroundings than those of this copy. It need not name empty ones.
fn are_changed(view: &View<'_>) -> bool {
    let (version, own) =
        (view.sessions.version_at(view.copy.applied.next()), view.copy.checks.surroundings.1);
    let recorded = view.sessions.proofs().recorded(version);
    // At a switch, the old version is still attached.
    view.copy.running.zip(version).is_none_or(|(runs, named)| runs == named)
        && recorded.map_or(own != 0, |it| (it.version, it.checksum) != (version, own))
}

/// Returns the mark for the oldest results that have none, if this node may write it.
pub(crate) fn mark(view: &View<'_>) -> Option<OwnEntry> {
    let (checks, applied) = (&view.copy.checks, view.copy.applied);
    checks.may_mark.then_some(())?;
    let first = checks.unmarked.front().map_or(applied.next(), |it| it.id.index);
    let newest = checks.unmarked.back().map_or(applied, |it| it.id.index.max(applied));
    let last = newest.min(Index(first.0 + MAX_MARKED_ENTRIES - 1));
    let mut unmarked = checks.unmarked.iter().peekable();
    let checksum =
        |entry| unmarked.next_if(|it| it.id.index.0 == entry).map_or(0, |it| it.checksum);
    let (surroundings, version) = (checks.surroundings, view.sessions.version_at(applied.next()));
    let is_changed = checks.is_current && are_changed(view);
    let recorded = view.sessions.proofs().recorded(view.sessions.version_at(first));
    let named_at = recorded.map_or(Index(0), |it| it.named_at);
    Some(OwnEntry::Tagged(Tagged::Results(ResultMark {
        last,
        seen: view.sessions.last_index(),
        checksums: (first.0..=last.0).map(checksum).collect(),
        surroundings: surroundings.1,
        is_foreign: checks
            .unmarked
            .iter()
            .any(|it| it.has_result && (it.is_foreign || it.id.index < named_at)),
        changed: is_changed.then(|| (version, surroundings.0.clone())),
    })))
}
