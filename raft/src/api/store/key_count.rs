//! Counts the keys of the store, and their bytes. For a quota, it also asks for the size of tables.
//!
//! A put does not read the key that it replaces, so the store cannot keep count. This task lists all
//! keys instead, but only for a quota or while somebody looks, and with long pauses.

use std::time::{Duration, Instant};

use protocol::client::overview::StoreSize;
use protocol::client::{Outcome, QueryError};
use protocol::kv::command::Command;
use protocol::kv::list::{Range, decode_list};
use protocol::machine::KV_TYPE;
use protocol::tables::SIZE_QUERY;
use tokio::time::sleep;

use super::StoreClient;
use crate::consensus::Index;
use crate::pipeline::StageError;

/// Shortest pause, and its multiple of the time of the last count.
const PAUSE: (Duration, u32) = (Duration::from_secs(1), 100);
/// The same with a quota. The store can grow beyond it for this long.
const QUOTA_PAUSE: (Duration, u32) = (Duration::from_millis(200), 10);

/// A count can also take long because the store did not answer. So a large store can take more than
/// its share.
const MAX_PAUSE: Duration = Duration::from_mins(5);

impl StoreClient<'_> {
    /// Runs forever.
    pub(crate) async fn count_keys(self) {
        let (shared, mut counted_at) = (self.shared, None);
        let (least, multiple) = if shared.quota_bytes.is_some() { QUOTA_PAUSE } else { PAUSE };
        loop {
            if shared.quota_bytes.is_none() {
                shared.reports.wants_store_size.notified().await;
            }
            let (began, commits) = (Instant::now(), shared.commits.borrow().clone());
            if commits.is_attached() && counted_at != Some(commits.applied) {
                if *commits.cluster_machine == *KV_TYPE {
                    if let Some(size) = self.count().await {
                        shared.reports.store_size.send_replace(Some(size));
                        counted_at = Some(commits.applied);
                    }
                } else if let Some(bytes) = self.measure_tables().await {
                    shared.reports.tables_bytes.send_replace(Some(bytes));
                    counted_at = Some(commits.applied);
                }
            }
            sleep(least.max(began.elapsed() * multiple).min(MAX_PAUSE)).await;
        }
    }

    async fn measure_tables(&self) -> Option<u64> {
        if self.shared.quota_bytes.is_none() || !self.shared.machine.borrow().can.has_tables {
            return None;
        }
        let due = Instant::now() + self.shared.request_timeout;
        let answer = self
            .server
            .read_own_copy(due, &SIZE_QUERY.into(), false, Index(0), false)
            .await
            .ok()?;
        let Outcome::Done(bytes) = answer.outcome else { return None };
        str::from_utf8(&bytes).ok()?.parse().ok()
    }

    async fn count(&self) -> Option<StoreSize> {
        let (mut size, mut range) = (StoreSize::default(), Range::default());
        loop {
            let query = Command::List(range.clone()).encode().ok()?;
            let due = Instant::now() + self.shared.request_timeout;
            let answer = match self.server.read_own_copy(due, &query, true, Index(0), false).await {
                Err(StageError::Final(QueryError::Busy)) => {
                    sleep(self.shared.tick).await;
                    continue;
                }
                answer => answer.ok()?,
            };
            let Outcome::Done(answer) = answer.outcome else { return None };
            let list = decode_list(&answer).ok()?;
            for pair in list.pairs {
                size.keys += 1;
                size.bytes += (pair.key.len() + pair.value.map_or(0, |value| value.len())) as u64;
                range.after = pair.key;
            }
            if !list.more {
                return Some(size);
            }
        }
    }
}
