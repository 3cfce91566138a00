//! A lease ends with all its keys in one revision, and no key with a lease is left at the end.
//! Without a revoke, a lease lasts for its TTL after its last acknowledged keep-alive was sent.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use anyhow::{bail, ensure};

use super::sequence::Sequence;
use crate::nemesis::etcd::PREFIX;
use crate::nemesis::etcd::holders::Lease;
use crate::nemesis::etcd::messages::{Event, EventKind};
use crate::nemesis::etcd::watcher::Change;

/// The cluster's time has whole milliseconds.
const ROUNDING: Duration = Duration::from_millis(1);

/// How the leases have ended.
#[derive(Default)]
pub(super) struct Ends {
    pub(super) expired: u64,
    pub(super) revoked: u64,
}

/// Returns the leases, if the change only deletes keys with a lease. No client deletes such keys.
/// Several leases can expire in one revision.
pub(super) fn ended_by(change: &Change) -> Option<BTreeSet<i64>> {
    let lease_of = |event: &Event| {
        let before = event.prev_kv.as_ref().filter(|_| event.kind == EventKind::Delete);
        before.map(|pair| pair.lease).filter(|lease| *lease != 0)
    };
    change.events.iter().map(lease_of).collect()
}

pub(super) fn check(leases: &[Lease], sequence: &Sequence) -> anyhow::Result<Ends> {
    let deletions = deletions(sequence)?;
    let mut ends = Ends::default();
    for lease in leases {
        let deletion = deletions.get(&lease.id);
        if let (Some(deletion), Some(revision)) = (deletion, lease.revoke_revision) {
            ensure!(deletion.revision == revision, "{deletion:?} is not the revoke of {lease:?}");
            ends.revoked += 1;
        }
        ends.expired += u64::from(deletion.is_some() && lease.revoked_ns.is_none());
        let seen_ns = deletion.map(|change| change.seen_ns);
        let Some(gone_ns) = seen_ns.into_iter().chain(lease.missed_ns).min() else { continue };
        let lasted = Duration::from_nanos(gone_ns.saturating_sub(lease.renewed_ns));
        let is_revoked = lease.revoked_ns.is_some_and(|sent_ns| sent_ns <= gone_ns);
        if !is_revoked && lasted + ROUNDING < lease.ttl {
            bail!("{lease:?} ended early, after {lasted:?}: {deletion:?}");
        }
    }
    Ok(ends)
}

/// Returns the one change that deleted the keys of each lease.
fn deletions(sequence: &Sequence) -> anyhow::Result<BTreeMap<i64, &Change>> {
    let mut deletions = BTreeMap::new();
    for change in &sequence.changes {
        for lease in ended_by(change).unwrap_or_default() {
            if let Some(first) = deletions.insert(lease, change) {
                bail!("lease {lease} ended in two revisions: {first:?} and {change:?}");
            }
        }
    }
    if let Some(pair) = sequence.list(PREFIX, u64::MAX).iter().find(|pair| pair.lease != 0) {
        bail!("{pair:?} has outlived its lease");
    }
    Ok(deletions)
}
