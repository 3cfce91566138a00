//! Watches the size of the store's history, and raises its first limit for clients of etcd.

use std::time::{Duration, Instant};

use protocol::client::overview::size_text;
use protocol::etcd::inquiry::{DEFAULT_HISTORY_BYTES, HISTORY_MIB, Inquiry, Retention};
use protocol::level::FLOOR;
use protocol::machine::KV_TYPE;
use protocol::machine::agenda::Event;

use super::{Source, StoreClient, StoreError};
use crate::chores::next_round;
use crate::command::Kind;
use crate::consensus::Index;
use crate::observe::reports::HistoryReport;

const PAUSE: Duration = Duration::from_millis(250);
/// A revision that a client has missed is shown for this long.
const WARNING_TIME: Duration = Duration::from_hours(1);
/// Clients of etcd expect a history until they compact it. So a leader with the etcd port raises the
/// limit once: to this (1 GiB), or to a share of its free disk. Snapshots contain the history, too.
const ETCD_BYTES: u64 = 1 << 30;
const DISK_SHARE: u64 = 16;

impl StoreClient<'_> {
    /// Runs forever.
    pub(crate) async fn watch_history(self, serves_etcd: bool) {
        let (mut before, mut applied, mut missed) = (Retention::default(), None, None);
        loop {
            next_round(PAUSE).await;
            let status = self.shared.commits.borrow().clone();
            // A reader can miss a revision without an entry.
            let has_news = applied != Some(status.applied) || before.first_revision > 0;
            if *status.cluster_machine != *KV_TYPE
                || status.level < FLOOR
                || !status.is_attached()
                || !has_news
            {
                continue;
            }
            let due = Instant::now() + self.shared.request_timeout;
            let Ok(now) = self.retention(due, Source::ThisNode).await else { continue };
            missed = last_miss(missed, &before, &now);
            let report = HistoryReport {
                // Otherwise the upgrade to this level could fill a quota.
                counted_bytes: now.limit_bytes.map_or(0, |_| now.bytes),
                warning: missed.map(|_| warning(&now)),
            };
            let told = self.shared.reports.history.send_replace(report.clone());
            if let Some(warning) = report.warning.filter(|_| told.warning.is_none()) {
                tracing::warn!("{warning}");
            }
            let is_too_short = serves_etcd && now.first_revision > 0 && now.limit_bytes.is_none();
            (before, applied) = (now, (!is_too_short).then_some(status.applied));
            if is_too_short {
                self.raise_limit(due).await;
            }
        }
    }

    pub(crate) async fn retention(
        &self,
        due: Instant,
        source: Source,
    ) -> Result<Retention, StoreError> {
        self.inquire(due, (source, Index(0)), Inquiry::Retention(())).await
    }

    /// With a quota, that is left to the operator.
    async fn raise_limit(&self, due: Instant) {
        let free_bytes = self.shared.reports.room.borrow().disk_free_bytes;
        let bytes = free_bytes.map_or(0, |free| (free / DISK_SHARE).min(ETCD_BYTES) >> 20 << 20);
        let leads = *self.shared.leader.borrow() == Some(self.shared.node.id);
        if leads && bytes > DEFAULT_HISTORY_BYTES && self.shared.quota_bytes.is_none() {
            let mut event = Event::default();
            event.first_history_bytes = Some(bytes);
            // If it fails, it is still due.
            drop(self.server.write_entry(due, Kind::Event, event.encode()).await);
        }
    }
}

fn limit_bytes(retention: &Retention) -> u64 {
    retention.limit_bytes.unwrap_or(DEFAULT_HISTORY_BYTES)
}

/// When a client last missed a revision, if that is still worth a warning.
///
/// A higher limit ends only the warning that the operator has seen: a miss of the same round may have come after it.
fn last_miss(known: Option<Instant>, before: &Retention, now: &Retention) -> Option<Instant> {
    if now.misses != before.misses && now.misses > 0 {
        return Some(Instant::now());
    }
    let is_raised = limit_bytes(now) > limit_bytes(before);
    known.filter(|at| !is_raised && at.elapsed() <= WARNING_TIME)
}

fn warning(retention: &Retention) -> String {
    let limit_bytes = limit_bytes(retention);
    format!(
        "a client got \"compacted\" for a revision that nobody had compacted: the history keeps only {}. \
         To keep more: outrigger history --limit-mib {}",
        size_text(limit_bytes),
        (limit_bytes >> 18).min(*HISTORY_MIB.end())
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn retention(limit_mib: Option<u64>, misses: u64) -> Retention {
        let mut retention = Retention::default();
        retention.limit_bytes = limit_mib.map(|mib| mib << 20);
        retention.misses = misses;
        retention
    }

    #[test]
    fn a_miss_is_shown_also_if_the_limit_has_changed_in_its_round() {
        for limit_mib in [1, 64] {
            let now = retention(Some(limit_mib), 1);
            assert!(last_miss(None, &retention(None, 0), &now).is_some(), "{limit_mib}");
        }
    }

    #[test]
    fn only_a_higher_limit_ends_the_warning() {
        let (known, before) = (Some(Instant::now()), retention(None, 1));
        assert_eq!(last_miss(known, &before, &before), known);
        assert_eq!(last_miss(known, &before, &retention(Some(1), 1)), known);
        assert_eq!(last_miss(known, &before, &retention(Some(64), 1)), None);
    }
}
