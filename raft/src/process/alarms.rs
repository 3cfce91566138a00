//! Tasks that watch this node. They log what is wrong for as long as it is wrong, and end the
//! process if its data directory must not be used.

use std::sync::atomic::Ordering;
use std::time::Duration;

use protocol::client::decisions::What;
use protocol::compat::Worded;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, sleep};

use super::AUTHOR;
use crate::api::calls::ClientServer;
use crate::api::operator::{OperatorServer, Readiness};
use crate::chores;
use crate::consensus::Index;
use crate::fatal::FatalError;
use crate::membership::start_over;
use crate::observe::reports::Reports;
use crate::pipeline::digest_entries::{Condition, Verdicts};
use crate::process::other_cluster;
use crate::settings::Config;
use crate::snapshots::storage::StoredSnapshot;

const INTERVAL: Duration = Duration::from_millis(100);
/// The same while this node is well, nothing is written, and the leader stays. No [`DISK_STALL`] fits into it.
const CALM_INTERVAL: Duration = Duration::from_millis(250);
/// A shorter failure, such as an election, is not logged.
const PATIENCE: Duration = Duration::from_secs(2);
/// A write to the log that takes this long can cause an election.
const DISK_STALL: Duration = Duration::from_millis(300);
const REPEAT_ERROR: Duration = Duration::from_secs(5);
const REPEAT_WARNING: Duration = Duration::from_mins(1);
/// Pause between two questions to the nodes of `--same-cluster-as`.
const ASK_AGAIN: Duration = Duration::from_secs(1);

const FEWER_VOTERS: &str = "writes work, but a voter is missing; start or replace it";
const WITHOUT_MAJORITY: &str = "start the missing nodes, or check the network and their disks. If \
    they are lost for good, see 'Most nodes are lost' in docs/operate/repairs.md";

/// Runs until the first stage ends, or this node must start over.
pub(super) async fn run(server: ClientServer, failed: mpsc::Sender<FatalError>) {
    let operator = OperatorServer::new(server.clone());
    let mut writes = Alarm::new(REPEAT_ERROR);
    let (mut clocks, mut voters) = (Alarm::default(), Alarm::default());
    let mut set_back_at = server.condition().await.and_then(|first| first.time_set_back_at);
    let (mut logged_halt, mut logged_version) = (None, None);
    let (mut program, mut history) = (ProgramNews::default(), HealthHistory::default());
    let (mut leader, mut applied) = (server.shared.leader.clone(), Index(0));
    while let Some(Readiness { condition, health, .. }) = operator.readiness().await {
        let (node, now) = (&server.shared.node, Instant::now());
        node.is_refused.store(condition.refusal.is_some(), Ordering::Relaxed);
        program.observe(&condition, &server, now);
        history.observe(health.failure.as_deref(), &server.shared.reports, now);
        if let Some(proof) = condition.refusal.filter(|_| condition.may_start_over) {
            let end =
                start_over::order(node).map_or_else(Into::into, |()| FatalError::Refused(proof));
            // If the queue is full, the process is already ending.
            return drop(failed.try_send(end));
        }
        if condition.halt != logged_halt {
            logged_halt.clone_from(&condition.halt);
            if let Some(reason) = &logged_halt {
                tracing::error!(reason, "this node has stopped applying entries");
            }
        }
        if logged_halt.is_some() {
            // The other alarms would only repeat it.
            sleep(INTERVAL).await;
            continue;
        }
        if let Some(version) = condition.program.running
            && logged_version.replace(version) != Some(version)
        {
            tracing::info!(%version, "this version of the program runs now");
        }
        let reason = health.failure.as_deref().filter(|_| node.cluster().is_some());
        let (missing, working) = (condition.missing.join(", "), condition.working_voters);
        let lacks_majority =
            condition.refusal.is_none() && condition.missing.len() >= working.max(1);
        let next_step = lacks_majority.then_some(WITHOUT_MAJORITY);
        match writes.observe(reason.is_some(), now) {
            Some(News::Lasts(for_s)) => tracing::error!(reason, for_s, next_step, "writes fail"),
            Some(News::Over(after_s)) => tracing::info!(after_s, "writes are committed again"),
            None => {}
        }
        // While writes fail, that alarm names the missing voters.
        match reason.is_none().then(|| voters.observe(!missing.is_empty(), now)).flatten() {
            Some(News::Lasts(for_s)) => {
                tracing::warn!(missing, working, for_s, "{FEWER_VOTERS}");
            }
            Some(News::Over(after_s)) => tracing::info!(working, after_s, "all voters work again"),
            None => {}
        }
        let warnings = operator.clock_warnings(&condition).await;
        match clocks.observe(!warnings.is_empty(), now) {
            Some(News::Lasts(for_s)) => tracing::warn!(for_s, "{}", warnings.join("; ")),
            Some(News::Over(after_s)) => tracing::info!(after_s, "no known clock is wrong now"),
            None => {}
        }
        if condition.time_set_back_at > set_back_at {
            set_back_at = condition.time_set_back_at;
            let index = set_back_at.map(|index| index.0);
            tracing::warn!(index, "the cluster's time was ahead of the clocks, and is set back");
        }
        let before = std::mem::replace(&mut applied, server.shared.commits.borrow().applied);
        let is_idle = before == applied && server.shared.reports.metrics.log_stalled().is_zero();
        let is_calm = is_idle && health.failure.is_none() && condition.refusal.is_none();
        chores::pause(&mut leader, INTERVAL, if is_calm { CALM_INTERVAL } else { INTERVAL }).await;
    }
}

/// Notes changes of the health for `outrigger explain`.
#[derive(Default)]
struct HealthHistory {
    /// The failure that was noted last, and when.
    noted: Option<(String, Instant)>,
    is_disk_stalled: bool,
}

impl HealthHistory {
    fn observe(&mut self, failure: Option<&str>, reports: &Reports, now: Instant) {
        let is_stalled = reports.metrics.log_stalled() > DISK_STALL;
        if !std::mem::replace(&mut self.is_disk_stalled, is_stalled) && is_stalled {
            reports.decide(What::DiskStalled);
        }
        // Some reasons count the time. They must not push all else out of the history.
        let words = |text: &str| text.replace(|it: char| it.is_ascii_digit(), "");
        match (failure, &self.noted) {
            (None, None) => {}
            (None, Some(_)) => {
                self.noted = None;
                reports.decide(What::Ready);
            }
            (Some(new), Some((old, at))) if now < *at + PATIENCE || words(new) == words(old) => {}
            (Some(reason), _) => {
                self.noted = Some((reason.to_owned(), now));
                reports.decide(What::NotReady { reason: reason.to_owned() });
            }
        }
    }
}

/// Logs what the author of the program must know. `outrigger dev` shows the lines of [`AUTHOR`].
#[derive(Default)]
struct ProgramNews {
    skipped: Option<String>,
    /// The logged warnings about timers and effects, and when new ones may follow.
    effects: (Vec<String>, Option<Instant>),
    is_difference_logged: bool,
    is_difference_stored: bool,
    split: Alarm,
    /// The snapshot for a copy that is rebuilt. Without a receiver, it would not be taken.
    snapshot: Option<(Index, oneshot::Receiver<Worded<StoredSnapshot>>)>,
}

impl ProgramNews {
    fn observe(&mut self, condition: &Condition, server: &ClientServer, now: Instant) {
        let (node, Verdicts { difference, split, outvoted_at, .. }) =
            (&server.shared.node, &condition.copies);
        let leads = *server.shared.leader.borrow() == Some(node.id);
        if self.skipped != condition.skipped {
            self.skipped.clone_from(&condition.skipped);
            if let Some(text) = self.skipped.as_ref().filter(|_| leads) {
                tracing::warn!(target: AUTHOR, "{text}");
            }
        }
        let (logged, quiet_until) = &mut self.effects;
        if let Some(effects) =
            condition.effects.as_ref().filter(|_| leads && *quiet_until <= Some(now))
        {
            for text in effects.warnings.iter().filter(|text| !logged.contains(text)) {
                tracing::warn!(target: AUTHOR, "{text}");
                *quiet_until = Some(now + REPEAT_ERROR);
            }
            logged.clone_from(&effects.warnings);
        }
        if let Some(text) = difference {
            if !std::mem::replace(&mut self.is_difference_logged, true) {
                tracing::error!(target: AUTHOR, "{text}. `outrigger status` says what follows");
            }
            self.is_difference_stored =
                self.is_difference_stored || start_over::note_difference(node, text).is_ok();
        }
        if let (Some(News::Lasts(_)), Some(text)) =
            (self.split.observe(split.is_some(), now), split)
        {
            tracing::error!(target: AUTHOR, "{text}");
        }
        // From the log, the new copy might compute the same wrong state again.
        if let Some(index) = *outvoted_at
            && self.snapshot.as_ref().is_none_or(|(taken_for, _)| *taken_for != index)
        {
            let (request, taken) = oneshot::channel();
            drop(server.shared.snapshot_requests.try_send(request));
            self.snapshot = Some((index, taken));
        }
    }
}

/// Repeats [`other_cluster::check`] until its answer is final: the other cluster may be down.
pub(super) async fn ask_for_other_cluster(
    config: Config,
    server: ClientServer,
    failed: mpsc::Sender<FatalError>,
) {
    // A node that may create a cluster is not ended while it serves: the other may be the stray one.
    while config.bootstrap.is_none()
        && server
            .core_status()
            .await
            .is_some_and(|status| status.membership.nodes.keys().eq([&status.id]))
    {
        match other_cluster::check(&config, &server.shared.node, true).await {
            Ok(true) => return,
            Ok(false) => sleep(ASK_AGAIN).await,
            Err(other) => return drop(failed.try_send(other.into())),
        }
    }
}

/// What to log about a failure, with its duration in seconds.
#[derive(Debug, PartialEq, Eq)]
enum News {
    Lasts(u64),
    Over(u64),
}

/// Decides when a failure is logged.
struct Alarm {
    repeat: Duration,
    since: Option<Instant>,
    logged: Option<Instant>,
}

impl Default for Alarm {
    fn default() -> Self {
        Self::new(REPEAT_WARNING)
    }
}

impl Alarm {
    fn new(repeat: Duration) -> Self {
        Self { repeat, since: None, logged: None }
    }

    fn observe(&mut self, fails: bool, now: Instant) -> Option<News> {
        if !fails {
            let since = self.since.take()?;
            return self.logged.take().map(|_| News::Over((now - since).as_secs()));
        }
        let since = *self.since.get_or_insert(now);
        if now < self.logged.map_or(since + PATIENCE, |logged| logged + self.repeat) {
            return None;
        }
        self.logged = Some(now);
        Some(News::Lasts((now - since).as_secs()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lasting_failure_is_repeated_and_its_end_is_logged_once() {
        let (mut alarm, began) = (Alarm::new(REPEAT_ERROR), Instant::now());
        let fails = |second| second == 0 || (10..20).contains(&second);
        let observe = |second| alarm.observe(fails(second), began + Duration::from_secs(second));
        let news: Vec<_> = (0..30).filter_map(observe).collect();
        assert_eq!(news, [News::Lasts(2), News::Lasts(7), News::Over(10)]);
    }
}
