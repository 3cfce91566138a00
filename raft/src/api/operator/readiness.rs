//! Whether writes through this node work: one verdict for `/readyz`, `health`, `status` and metrics.
//!
//! A follower forwards requests. So it is ready while the leader can answer, even without its own
//! state machine. While the leader's state machine does not work, no node is ready.
//!
//! The checks write nothing: a test write would wake every watcher, and make an idle log grow. The
//! leader watches its commit index and what each voter stores, and greetings carry its verdict.

use std::fmt::Write;
use std::sync::atomic::Ordering;
use std::time::Duration;

use protocol::client::NodeStatus;
use protocol::client::health::Health;
use protocol::compat::MachineState;
use protocol::tables::brakes::Brakes;
use protocol::tables::rejection::Rejection;
use protocol::wall_clock_ms;

use super::error::CallError;
use super::{OperatorServer, brakes, functions, lineage, restored};
use crate::pipeline::ask;
use crate::pipeline::digest_entries::{Condition, EntriesEvent, Verdicts};

/// Longest time for a write to the log.
const MAX_LOG_STALL: Duration = Duration::from_secs(2);
/// A snapshot that takes this long is shown.
const SLOW_SNAPSHOT_S: u64 = 5;
const NO_BACKUP: &str = "this cluster began with --load, and this node knows of no backup of it. Begin an archive, or run `outrigger save --trial`";

/// The result of one check.
#[derive(Debug, PartialEq, Eq)]
struct Check {
    name: &'static str,
    /// The reason; `None` if the check passed.
    failure: Option<String>,
    /// Whether the node is not ready if this check fails.
    is_needed: bool,
}

impl Check {
    fn needed(name: &'static str, failure: Option<String>) -> Self {
        Self { name, failure, is_needed: true }
    }
}

/// The results of all checks.
#[derive(Debug)]
pub(crate) struct Readiness {
    checks: Vec<Check>,
    pub(crate) condition: Condition,
    pub(crate) health: Health,
    pub(crate) brakes: Brakes,
    /// Whether at least reads and deletes work.
    pub(crate) is_ready_without_quota: bool,
}

impl Readiness {
    /// For a load balancer, which must keep a full cluster, but not one that was replaced.
    pub(crate) fn is_ready_but_for_room(&self) -> bool {
        self.checks.iter().all(|it| !it.is_needed || it.failure.is_none() || it.name == "room")
    }

    /// Returns a line for each check.
    pub(crate) fn report(&self) -> String {
        report(&self.checks)
    }
}

impl OperatorServer {
    /// Returns a sentence for each wrong clock, or one for a majority that has stepped.
    pub(crate) async fn clock_warnings(&self, condition: &Condition) -> Vec<String> {
        let warnings = condition.clock_warnings();
        if warnings.is_empty() {
            return warnings;
        }
        let step = ask(&self.shared.inbox, EntriesEvent::ClockStep).await.flatten();
        step.map_or(warnings, |step| vec![step])
    }

    /// Returns what a rollout must wait for at this node. A full disk or quota does not hold it up: it may
    /// bring the cure.
    pub(super) async fn rollout_obstacle(&self) -> Result<Option<String>, CallError> {
        let readiness = self.readiness().await.ok_or(CallError::Stopping)?;
        if !readiness.is_ready_without_quota {
            return Ok(readiness.health.failure);
        }
        let commits = self.shared.commits.borrow().clone();
        if !commits.is_attached() {
            return Ok(Some(format!("state-machine: {}", commits.machine)));
        }
        let obstacle =
            ask(&self.shared.inbox, EntriesEvent::Rollout).await.ok_or(CallError::Stopping)?;
        // A failed trial quotes the command of another client, and its answers.
        let hidden = |_| "the rollout must wait. This client may not read the reason".to_owned();
        Ok(if self.server.may_see_quotes() { obstacle } else { obstacle.map(hidden) })
    }

    /// Runs the checks. `None` if the first stage has ended.
    pub(crate) async fn readiness(&self) -> Option<Readiness> {
        let condition = self.server.condition().await?;
        let core = self.server.core_status().await?;
        let (status, metrics, reports) =
            (self.status().await, &self.shared.metrics, &self.shared.reports);
        let mut checks =
            checks(&status, core.leader_serves, condition.is_leader_behind, metrics.log_stalled());
        // Before the check of the leader, because it knows why there is none.
        checks.insert(1, Check::needed("commit", condition.failure.clone()));
        // Also on a follower: a rollout of too old a release must stop at the first node.
        if condition.halt.is_some() {
            checks.insert(0, Check::needed("level", condition.halt.clone()));
        }
        let is_ready_without_quota = checks.iter().all(|it| !it.is_needed || it.failure.is_none());
        // A follower forwards commands, which a leader of 0.1.22 still runs.
        if let Some(step) = &condition.not_admitted {
            let failure = Some(step.clone());
            checks.push(Check { name: "edition", failure, is_needed: status.is_leader() });
        }
        if let Some(fence) = &lineage::known(&self.shared).await.unwrap_or_default().fence {
            checks.push(Check::needed("fence", Some(fence.reason())));
        }
        if let Some(reason) = &condition.no_room {
            checks.push(Check::needed("room", Some(Rejection::NoRoom(reason.into()).to_string())));
        }
        let mut warnings = self.clock_warnings(&condition).await;
        let is_new =
            |text: &&String| condition.no_room.as_ref().is_none_or(|it| !it.contains(*text));
        warnings.extend(reports.room.borrow().warnings.iter().filter(is_new).cloned());
        warnings.extend(reports.history.borrow().warning.clone());
        warnings.extend(reports.host_warning.borrow().clone());
        let expiries = self.shared.node.gate.expiries.report();
        warnings.extend(expiries.warnings.iter().map(|it| it.text.clone()));
        // The later ones can quote the errors of a program.
        let without_quotes = warnings.len();
        let now_ms = wall_clock_ms();
        let brakes = brakes::known(&self.shared).await.unwrap_or_default().0;
        warnings.extend(brakes.warnings(now_ms));
        warnings.extend(functions::warnings(&self.shared).await);
        warnings.extend(restored::lacks_backup(&self.shared).then(|| NO_BACKUP.to_owned()));
        warnings.extend(reports.backups.borrow().warnings(now_ms));
        warnings.extend(reports.decisions.warnings(now_ms));
        if core.membership.voters.len() == 2 && !core.membership.is_joint() {
            warnings
                .push("only two nodes vote, so writes stop if one fails. Add a node".to_owned());
        }
        warnings.extend(condition.not_admitted.clone().filter(|_| !status.is_leader()));
        warnings.extend(condition.excluded.iter().cloned());
        warnings.extend(condition.hold_warning(&core));
        warnings.extend(condition.level_warning());
        warnings.extend(condition.program_warning());
        let Verdicts { rebuilt, split, .. } = &condition.copies;
        warnings.extend([split, rebuilt, &condition.skipped].into_iter().flatten().cloned());
        warnings.extend(condition.effects.iter().flat_map(|effects| effects.warnings.clone()));
        warnings.extend(reports.results.borrow().warning.clone());
        let snapshot = reports.snapshot_failure.borrow().clone();
        warnings.extend(snapshot.map(|reason| format!("the last snapshot failed: {reason}")));
        if let seconds @ SLOW_SNAPSHOT_S.. = reports.snapshot_running_s.load(Ordering::Relaxed) {
            warnings.push(format!("a snapshot has been running for {seconds} s"));
        }
        if !self.server.may_see_quotes() {
            hide_from(&mut warnings, if self.server.is_monitor() { without_quotes } else { 0 });
        }
        let mut needed = checks.iter().filter(|check| check.is_needed);
        let health = Health {
            failure: needed.find_map(|check| check.failure.clone()),
            working_voters: condition.working_voters,
            missing_voters: condition.missing.clone(),
            warnings,
        };
        Some(Readiness { checks, condition, health, brakes, is_ready_without_quota })
    }
}

fn checks(
    status: &NodeStatus,
    leader_serves: bool,
    lags: bool,
    log_stalled: Duration,
) -> Vec<Check> {
    let lag = "the leader's state machine is behind by more than the request timeout";
    let leads = status.is_leader();
    let check = |name, failure, is_needed| Check { name, failure, is_needed };
    vec![
        check("membership", membership_failure(status), true),
        check("leader", leader_failure(status, leader_serves), true),
        check("log", log_failure(log_stalled), true),
        check("machine", machine_failure(status), leads),
        check("applied-lag", lags.then(|| lag.to_owned()), true),
        check("member", (!status.finds_peers()).then(|| status.member.clone()), false),
    ]
}

/// Leaves the number of the hidden warnings, so that `status --check` fails for every client.
pub(super) fn hide_from(warnings: &mut Vec<String>, first: usize) {
    let hidden = warnings.split_off(first).len();
    warnings
        .extend((hidden > 0).then(|| format!("warnings that this client may not read: {hidden}")));
}

fn membership_failure(status: &NodeStatus) -> Option<String> {
    if status.cluster.is_none() {
        return Some("this node belongs to no cluster yet".to_owned());
    }
    let mut configured = status.voters.iter().chain(&status.outgoing).chain(&status.learners);
    let is_in = configured.any(|id| *id == status.id);
    (!is_in).then(|| "the configuration does not contain this node".to_owned())
}

fn leader_failure(status: &NodeStatus, leader_serves: bool) -> Option<String> {
    match status.leader {
        None => Some("no leader is known".to_owned()),
        Some(_) if !leader_serves => Some("the leader's state machine does not work".to_owned()),
        Some(_) => None,
    }
}

fn log_failure(stalled: Duration) -> Option<String> {
    let failure = || format!("no write has completed for {} ms", stalled.as_millis());
    (stalled > MAX_LOG_STALL).then(failure)
}

fn machine_failure(status: &NodeStatus) -> Option<String> {
    (status.machine_state() != MachineState::Attached).then(|| status.state_machine.clone())
}

fn report(checks: &[Check]) -> String {
    let mut text = String::new();
    for Check { name, failure, is_needed } in checks {
        let line = match failure {
            None => format!("[+]{name} ok"),
            Some(failure) if *is_needed => format!("[-]{name} {failure}"),
            Some(failure) => format!("[-]{name} {failure} (not required)"),
        };
        writeln!(text, "{line}").expect("writing to a String cannot fail");
    }
    text
}

#[cfg(test)]
mod tests {
    use protocol::client::LeaderHint;

    use super::*;
    use crate::recorded::sentence;

    fn healthy() -> NodeStatus {
        NodeStatus {
            name: "n".to_owned(),
            id: "a".to_owned(),
            cluster: Some("c".to_owned()),
            role: "follower".to_owned(),
            term: 1,
            leader: Some(LeaderHint { node: 2, address: "h:1".to_owned() }),
            voters: vec!["b".to_owned()],
            learners: vec!["a".to_owned()],
            membership_committed: true,
            state_machine: "attached".to_owned(),
            member: "connected".to_owned(),
            fsync: true,
            ..NodeStatus::default()
        }
    }

    /// Returns the names of the failed checks, and the whole report.
    fn failed_checks(status: &NodeStatus, stalled: Duration) -> (Vec<&'static str>, String) {
        let checks = checks(status, true, false, stalled);
        let wrong = checks.iter().filter(|check| check.failure.is_some());
        (wrong.map(|check| check.name).collect(), report(&checks))
    }

    #[test]
    fn hidden_warnings_are_counted() {
        let mut warnings = ["a", "b", "c"].map(str::to_owned).to_vec();
        hide_from(&mut warnings, 3);
        hide_from(&mut warnings, 1);
        assert_eq!(warnings, ["a", "warnings that this client may not read: 2"]);
    }

    #[test]
    fn healthy_learner_is_ready() {
        let (wrong, report) = failed_checks(&healthy(), MAX_LOG_STALL);
        assert_eq!(wrong, [""; 0]);
        assert_eq!(report.lines().next(), Some("[+]membership ok"));
        assert_eq!(report.lines().count(), 6);
    }

    #[test]
    fn each_health_check_reports_its_own_failure() {
        type Change = fn(&mut NodeStatus);
        let changes: [(Change, &str, &str); 5] = [
            (
                |s| s.cluster = None,
                "membership",
                "[-]membership this node belongs to no cluster yet",
            ),
            (|s| s.learners.clear(), "membership", "does not contain this node"),
            (|s| s.leader = None, "leader", "[-]leader no leader is known"),
            (|s| s.state_machine = "gone".to_owned(), "machine", "machine gone (not required)"),
            (|s| s.member = "away".to_owned(), "member", "[-]member away (not required)"),
        ];
        for (change, name, words) in changes {
            let mut status = healthy();
            change(&mut status);
            let (wrong, report) = failed_checks(&status, Duration::ZERO);
            assert_eq!(wrong, [name]);
            assert!(report.contains(words), "{report}");
        }
        let leader =
            NodeStatus { role: "leader".to_owned(), state_machine: "gone".to_owned(), ..healthy() };
        let (_, report) = failed_checks(&leader, Duration::ZERO);
        assert!(report.contains("[-]machine gone\n"), "a leader needs its machine: {report}");
        let report = super::report(&checks(&healthy(), false, true, Duration::ZERO));
        assert!(report.contains("behind by more than the request timeout\n"), "{report}");
        assert!(
            report.contains("[-]leader the leader's state machine does not work\n"),
            "{report}"
        );
        let (wrong, report) = failed_checks(&healthy(), MAX_LOG_STALL + Duration::from_millis(1));
        assert_eq!(wrong, ["log"]);
        assert!(report.contains("[-]log no write has completed for 2001 ms"), "{report}");
    }

    #[test]
    fn recorded_leader_needs_the_recorded_state_of_its_machine() {
        for (name, fails) in [("status/attached", false), ("status/absent", true)] {
            let (role, state_machine) =
                (sentence("role/leader").to_owned(), sentence(name).to_owned());
            let checks = checks(
                &NodeStatus { role, state_machine, ..healthy() },
                true,
                false,
                Duration::ZERO,
            );
            assert_eq!(
                checks.iter().any(|it| it.is_needed && it.failure.is_some()),
                fails,
                "{name}"
            );
        }
    }
}
