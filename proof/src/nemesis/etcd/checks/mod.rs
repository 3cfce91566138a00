//! Checks that the watchers saw exactly what the clients did.
//!
//! | module | what must hold |
//! |---|---|
//! | `sequence` | All watchers see the same events: rising, without a gap, each once. |
//! | `writes` | The events are the acknowledged writes, and some of unknown outcome. |
//! | `reads` | Each read shows the state at its revision, and that revision is not stale. |
//! | `compactions` | A page is refused as compacted after a later revision was compacted, and only then. |
//! | `leases` | A lease ends with all its keys at once, and not early. |
//!
//! The last read of a run covers all keys. So replaying the events must give the final state.

mod compactions;
mod leases;
mod reads;
mod sequence;
#[cfg(test)]
mod tests;
mod writes;

use anyhow::ensure;

use super::Done;
use super::exchange::{Exchange, Request};
use super::watcher::Watched;
use crate::nemesis::report::Counts;
use sequence::Sequence;

/// Returns what it has checked, or the first violation.
pub(super) fn check(done: &Done, watched: &[Watched]) -> anyhow::Result<Counts> {
    let sequence = Sequence::agreed(watched)?;
    let writes = writes::check(&done.exchanges, &sequence)?;
    let reads = reads::check(&done.exchanges, &sequence)?;
    let leases = leases::check(&done.leases, &sequence)?;
    let refused = compactions::check(done)?;
    let is_old_page = |it: &&Exchange| matches!(it.request, Request::Page { revision: 1.., .. });
    let pages = done.exchanges.iter().filter(is_old_page).filter_map(Exchange::reply);
    let compactions = done.compactions.iter().filter_map(|it| it.acknowledged_ns);
    let needed = [
        ("events that each watcher saw", sequence.events().count() as u64),
        ("watch streams with events", watched.iter().map(|one| one.streams).sum()),
        ("acknowledged writes at their revision", writes.acknowledged),
        ("reads equal to the state at their revision", reads),
        ("later pages of lists", pages.count() as u64),
        ("messages of progress", watched.iter().map(|one| one.progress).sum()),
        ("compactions", compactions.count() as u64),
        ("keep-alives", done.leases.iter().map(|lease| lease.keep_alives).sum()),
        ("leases with keys that expired", leases.expired),
        ("leases with keys that were revoked", leases.revoked),
    ];
    for (what, count) in needed {
        ensure!(count > 0, "not enough: 0 {what}, minimum 1");
    }
    let others = [
        ("writes of unknown outcome that were applied", writes.unknown),
        ("watch streams canceled as compacted", watched.iter().map(|one| one.compacted).sum()),
        ("pages refused as compacted", refused),
    ];
    let counts = needed.into_iter().chain(others);
    Ok(counts.map(|(what, count)| (format!("etcd: {what}"), count)).collect())
}
