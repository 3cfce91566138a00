//! Whether this node is back, so that it holds up no rollout.
//!
//! Readiness asks whether writes through this node work, and they do while the others carry it. This asks
//! whether the node can carry the others: it votes, has caught up, and runs its program.

use protocol::machine::versions::{ProgramStatus, Stage};

use super::view::View;
use super::{Controllers, upgrade};
use crate::consensus::{NodeId, Status};

/// A copy that is older has not caught up.
const MAX_AGE_MS: u64 = 3_000;

/// Returns what the rollout must wait for. `age_ms`: how old the copy of this node is at most.
pub(crate) fn obstacle(
    controllers: &Controllers,
    view: &View<'_>,
    age_ms: Option<u64>,
) -> Option<String> {
    let missing = controllers.health.majority(view).missing;
    let differs = |finding| {
        format!(
            "the program has given other results here than on the leader, with other packages: {finding}"
        )
    };
    seat(&view.status, &missing, view.autopilot.wanted_voters(&view.status.membership))
        .map(str::to_owned)
        .or_else(|| admission(view))
        .or_else(|| controllers.results.foreign_difference(view).map(differs))
        .or_else(|| {
            let mut status = upgrade::program_status(view);
            // The files of a version that was rolled back wait for nothing.
            if upgrade::has_barred_files(view) {
                status.stage = Stage::Current;
            }
            program(status, is_last(view))
        })
        .or_else(|| lag(view, age_ms))
}

/// The files of this node may admit its tables. Then the rollout must go on, because it brings those files to the other voters.
fn admission(view: &View<'_>) -> Option<String> {
    let step = view.copy.not_admitted?;
    let has_passed_trial = matches!(upgrade::program_status(view).stage, Stage::Waits { .. });
    (!has_passed_trial).then(|| step.to_owned())
}

/// `missing`: the voters that store no new entries.
fn seat(status: &Status, missing: &[NodeId], wanted_voters: usize) -> Option<&'static str> {
    let membership = &status.membership;
    if membership.is_joint() || !status.membership_committed {
        Some("the members are changing")
    } else if membership.voters.contains(&status.id) {
        missing.contains(&status.id).then_some("the leader does not count on this node yet")
    } else {
        let is_needed = !missing.is_empty() || membership.voters.len() < wanted_voters;
        is_needed.then_some("this node does not vote yet, and the cluster needs it")
    }
}

/// Whether this member has the last name of several. Kubernetes replaces that pod first.
fn is_last(view: &View<'_>) -> bool {
    let others = view.peers().map(|peer| view.name(peer));
    others.max().is_some_and(|last| last <= view.name(view.status.id))
}

fn program(
    ProgramStatus { cluster, running, offer, stage }: ProgramStatus,
    is_last: bool,
) -> Option<String> {
    match stage {
        // After a failed switch, all nodes refuse their files. One shows it, and the others go on serving.
        Stage::Refused(_) if !is_last && offer.is_some_and(|it| Some(it.version) == cluster) => {
            None
        }
        Stage::Refused(reason) => Some(format!("the program's files are not used: {reason}")),
        // A node that keeps versions has not told yet what its files are.
        Stage::Unversioned if running.is_none() => None,
        Stage::Unversioned | Stage::Trying => {
            Some("the program's files are being tried".to_owned())
        }
        Stage::Waits { missing, .. } if missing.is_empty() => {
            Some("the cluster is about to switch to the new version".to_owned())
        }
        Stage::Waits { .. } | Stage::Current => None,
    }
}

fn lag(view: &View<'_>, age_ms: Option<u64>) -> Option<String> {
    // Nobody asks a single node how old its copy is.
    let is_leading = view.leads() && view.core.term_at(view.copy.applied) == Some(view.status.term);
    let is_recent = is_leading || age_ms.is_some_and(|age_ms| age_ms <= MAX_AGE_MS);
    (!is_recent)
        .then(|| format!("this node is catching up: it has applied entry {}", view.copy.applied))
}

#[cfg(test)]
mod tests {
    use protocol::machine::versions::Version;

    use super::*;

    #[test]
    fn new_version_must_have_passed_its_trial_and_the_last_node_waits_for_the_switch() {
        let waits = |missing: &[&str]| Stage::Waits {
            ready: 1,
            missing: missing.iter().map(ToString::to_string).collect(),
        };
        for (running, stage, may_go_on) in [
            (None, Stage::Unversioned, true),
            (Some(Version(1)), Stage::Unversioned, false),
            (Some(Version(1)), Stage::Trying, false),
            (Some(Version(1)), Stage::Refused("no such column".to_owned()), false),
            (Some(Version(1)), waits(&["node1"]), true),
            (Some(Version(1)), waits(&[]), false),
            (Some(Version(2)), Stage::Current, true),
        ] {
            let status = ProgramStatus { running, stage, ..ProgramStatus::default() };
            assert_eq!(program(status.clone(), false).is_none(), may_go_on, "{status:?}");
        }
    }
}
