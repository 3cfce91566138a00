//! Switches the cluster to another version of the program: which one this node is ready for, the
//! entry that switches, and what a node does that cannot follow.

use protocol::machine::decisions::{Decision, Outcome, Until};
use protocol::machine::versions::{Offer, ProgramStatus, Stage, Version};

use super::actions::{Actions, OwnEntry};
use super::own_copy::{OwnFiles, Trial, Versions};
use super::switches::{self, Begin, Standing, Wish};
use super::view::View;
use crate::consensus::{Index, NodeId};
use crate::membership::starts::Proof;

pub(super) fn run(view: &View<'_>, actions: &mut Actions) {
    actions.propose.extend(switch(view));
    if is_left_behind(view) {
        actions.start_over = Some(Proof::LeftBehind);
    }
}

/// What this node tells its peers.
pub(crate) fn standing(view: &View<'_>) -> Standing {
    Standing {
        running: view.copy.running,
        wish: candidate(view).ok(),
        poison: view.copy.poison.or_else(|| stuck_with_others(view)),
        applied: view.copy.ever_applied,
    }
}

pub(super) fn program_status(view: &View<'_>) -> ProgramStatus {
    let waits = |wish| {
        let shares = |voter: &&NodeId| said(view, **voter).is_some_and(|it| it.shares(wish));
        let (ready, missing): (Vec<_>, Vec<_>) =
            view.status.membership.voters.iter().partition(shares);
        Stage::Waits { ready: ready.len(), missing: view.names(missing) }
    };
    ProgramStatus {
        cluster: newest(view),
        running: view.copy.running,
        offer: view.reports.files.as_ref().and_then(|own| own.report.offer),
        stage: candidate(view).map_or_else(|stage| stage, waits),
    }
}

fn switch(view: &View<'_>) -> Option<OwnEntry> {
    // A program that its node has never accepted must not become the first version, because no trial could replace it.
    let was_accepted = view.copy.level.known.is_some() || !view.sessions.machine().is_empty();
    if newest(view).is_none() && !was_accepted {
        return None;
    }

    let wish = candidate(view).ok()?;
    let (said, is_dead) = (|node| said(view, node), |node| view.is_dead(node));
    let begin = switches::due(wish, newest(view), &view.status.membership, said, is_dead)?;
    let from = if let Begin::At(index) = begin { Some(index) } else { None };
    Some(OwnEntry::Switch(wish.version, from))
}

/// The version that this node is ready for. The error says why there is none.
fn candidate(view: &View<'_>) -> Result<Wish, Stage> {
    let OwnFiles { report, trial } = view.reports.files.as_ref().ok_or(Stage::Unversioned)?;
    let refused = || report.problem.clone().map_or(Stage::Trying, Stage::Refused);
    let Offer { version, recompute, by_operator, .. } = report.offer.ok_or_else(refused)?;
    if recompute && view.sessions.resolution().is_some() {
        let reason = "no command runs again, because the log has what each one wrote. Upgrade without --recompute";
        return Err(Stage::Refused(reason.to_owned()));
    }
    let Versions { needed, current, .. } = view.copy.versions;
    let stuck = stuck_with_others(view);
    let replaces = stuck.map_or(current, |entry| view.sessions.version_at(entry));
    // An operator can also end a switch that the old version cannot finish.
    if replaces == Some(version) && (!recompute || needed == replaces) {
        return Err(report.problem.clone().map_or(Stage::Current, Stage::Refused));
    }
    if has_barred_files(view) {
        return Err(Stage::Refused(format!(
            "their version {version} was rolled back. Install corrected files, or the old ones, and run `outrigger upgrade`"
        )));
    }
    // The corrected version is about to apply the entry to which a switch would reach back.
    if view.copy.is_poison_corrected && !recompute && !is_out(view) {
        return Err(Stage::Trying);
    }
    if let Some(entry) = view.copy.poison.or(stuck).filter(|at| *at <= view.copy.inherited)
        && replaces.is_some()
        && !by_operator
        && !others_run(view, replaces)
    {
        return Err(Stage::Refused(format!(
            "entry {entry} breaks the old version, but may have been applied before this node was \
             restarted. If so, repair what the old version needs. If not, let the new one continue \
             there: outrigger upgrade"
        )));
    }
    // Such a node must not hold up the others. It starts over after their switch.
    let is_left_out = is_out(view) && others_run(view, replaces);
    if replaces.is_some() && !recompute && !is_left_out && stuck.is_none() {
        let is_ours = |it: &&Trial| (Some(it.offer), Some(it.replaces)) == (report.offer, replaces);
        let trial = trial.as_ref().filter(is_ours).ok_or(Stage::Trying)?;
        trial.outcome.clone().map_err(Stage::Refused)?;
    }
    // A repair must work while the log takes no decision, and the command of an operator has made the checks.
    let is_repair = by_operator && (recompute || view.copy.poison.or(stuck).is_some());
    if let Some(reason) = refusal(view, version, by_operator).filter(|_| !is_repair) {
        return Err(Stage::Refused(reason));
    }
    Ok(Wish { version, replaces, recompute })
}

/// Returns why this node must not offer a version.
fn refusal(view: &View<'_>, version: Version, by_operator: bool) -> Option<String> {
    // A loaded cluster has no version yet, and needs one.
    let present = newest(view).filter(|present| *present != version)?;
    // No entry runs until the nodes have gone back from migrations that fail.
    let failed = view.sessions.resolution().filter(|it| it.unfit.is_some());
    if failed.is_some_and(|it| it.brakes.earlier.last() == Some(&version)) {
        return None;
    }

    match view.lineage().decision_about(version) {
        // An operator's offer can be older than the objection of a dry run on another machine.
        Some(decision @ Decision { outcome: Outcome::Refused { until, .. }, .. })
            if !by_operator || *until > Until::Passes =>
        {
            return Some(format!("{decision}. {}", until.advice()));
        }
        Some(Decision { outcome: Outcome::Forced, replaces, .. }) if *replaces == present => {
            return None;
        }
        Some(_) | None => {}
    }

    let trial = view.reports.files.as_ref()?.trial.as_ref()?;
    (!by_operator && trial.offer.version == version && !trial.lacks.is_empty()).then(|| {
        format!(
            "version {version} lacks {}, which the running one has. Merge the newer files. If you mean to go back, run \
             `outrigger upgrade --force`",
            trial.lacks.join(", ")
        )
    })
}

/// Whether this node has found the files of a version that was rolled back, and no operator wants it again.
pub(super) fn has_barred_files(view: &View<'_>) -> bool {
    let offer = view.reports.files.as_ref().and_then(|own| own.report.offer);
    // A loaded cluster has no version yet, and needs one.
    let brakes = view.brakes().filter(|_| newest(view).is_some());
    // The offer with which that version has come counts as an operator's until this node has left it.
    let has_left = view.copy.versions.needed == newest(view);
    offer.zip(brakes).is_some_and(|(it, brakes)| {
        !(it.by_operator && has_left) && brakes.barred.contains(&it.version)
    })
}

/// The newest version in the log.
fn newest(view: &View<'_>) -> Option<Version> {
    view.sessions.switches().newest().map(|switch| switch.version)
}

/// Whether this node cannot start the version that it needs, or must not use its copy.
fn is_out(view: &View<'_>) -> bool {
    view.copy.findings.differs
        || view.reports.files.as_ref().is_some_and(|own| own.report.cannot_run.is_some())
}

/// Whether the leader runs this version, and a majority without this node.
fn others_run(view: &View<'_>, version: Option<Version>) -> bool {
    let runs = |node| of_peer(view, node).is_some_and(|it| it.running == version);
    view.status.leader.is_some_and(runs) && view.status.membership.is_quorum(runs)
}

/// The entry that breaks the program on a majority, if this node [is out](is_out). It will not
/// apply that entry either, so it must not hold up a corrected version.
fn stuck_with_others(view: &View<'_>) -> Option<Index> {
    is_out(view).then_some(())?;
    let (members, poison) = (&view.status.membership, |node| of_peer(view, node)?.poison);
    let entries = members.voters.iter().filter_map(|voter| poison(*voter));
    entries
        .filter(|entry| *entry > view.copy.ever_applied)
        .find(|entry| members.is_quorum(|voter| poison(voter) == Some(*entry)))
}

fn of_peer(view: &View<'_>, node: NodeId) -> Option<Standing> {
    view.says(node)?.program
}

fn said(view: &View<'_>, node: NodeId) -> Option<Standing> {
    if node == view.status.id { Some(standing(view)) } else { of_peer(view, node) }
}

/// A node that cannot get to the newest switch starts over, and so gets a snapshot from after it.
/// Only a minority can do so, because a majority must have passed the switch.
fn is_left_behind(view: &View<'_>) -> bool {
    let (Some(own), newest @ Some(_)) = (&view.reports.files, newest(view)) else { return false };
    let Versions { needed, current, .. } = view.copy.versions;
    // The log of a new cluster names no version for the entries before results begin, and any version can pass those.
    let cannot_run = needed.is_some() && needed != newest && own.report.cannot_run == needed;
    (cannot_run || current != newest)
        && own.report.offer.map(|offer| offer.version) == newest
        && others_run(view, newest)
}
