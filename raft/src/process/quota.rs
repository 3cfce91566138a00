//! Watches the free space of the disk, and the size of the store or the tables against its quota.
//!
//! The file `raft/reserve` only takes space. It is deleted when another program has filled the disk,
//! so that this node can finish the writes that it has begun, and serve reads.

use std::fs::{self, File};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use protocol::client::overview::size_text;
use protocol::machine::KV_TYPE;
use protocol::task::spawn_blocking;
use rustix::fs::{FallocateFlags, fallocate, statvfs};

use crate::api::handles::Handles;
use crate::chores;
use crate::observe::reports::RoomReport;
use crate::pipeline::digest_entries::EntriesEvent;

const INTERVAL: Duration = Duration::from_millis(100);
/// The same while nothing is written, and the disk is far from full.
const IDLE_INTERVAL: Duration = Duration::from_secs(1);

/// Space of a file system, in bytes.
#[derive(Clone, Copy, Debug)]
struct Disk {
    free: u64,
    size: u64,
    /// With less free space, the node has no room.
    floor: u64,
}

/// Runs until the first stage ends.
pub(super) async fn watch(shared: Arc<Handles>, min_free_bytes: u64) {
    let (mut is_short, mut told) = (false, None);
    let mut commits = shared.commits.clone();
    loop {
        let directory = shared.node.directory.clone();
        let disk = spawn_blocking(move || look(&directory, min_free_bytes)).await.ok().flatten();
        // Without the margin, each deleted file would let a few writes through.
        is_short = disk.is_some_and(|it| it.free < it.floor + u64::from(is_short) * it.floor / 4);
        let of_disk = disk.map_or((None, None), |disk| judge_disk(disk, is_short));
        let of_quota = judge_quota(&shared);
        let lack = of_disk.0.clone().or_else(|| of_quota.0.clone());
        let warnings = [of_disk.0, of_disk.1, of_quota.0, of_quota.1].into_iter().flatten();
        let report =
            RoomReport { disk_free_bytes: disk.map(|it| it.free), warnings: warnings.collect() };
        let before = shared.reports.room.send_replace(report.clone());
        for warning in report.warnings.iter().filter(|it| !before.warnings.contains(it)) {
            tracing::warn!("{warning}");
        }
        if report.warnings.is_empty() && !before.warnings.is_empty() {
            tracing::info!("this node has enough room again");
        }
        if told != lack {
            told.clone_from(&lack);
            if shared.inbox.send(EntriesEvent::LacksRoom(lack)).await.is_err() {
                return;
            }
        }
        // The size of the data is counted some time after the last write.
        let is_calm = report.warnings.is_empty() && shared.quota_bytes.is_none();
        chores::pause(&mut commits, INTERVAL, if is_calm { IDLE_INTERVAL } else { INTERVAL }).await;
    }
}

/// Also creates or deletes the reserve. `None` if the file system tells no size.
fn look(directory: &Path, min_free_bytes: u64) -> Option<Disk> {
    let found = statvfs(directory).ok().filter(|found| found.f_blocks > 0)?;
    let [free, size] = [found.f_bavail, found.f_blocks].map(|it| it.saturating_mul(found.f_frsize));
    let (floor, reserve) = (min_free_bytes.min(size / 8), directory.join("reserve"));
    if free < floor / 4 || floor == 0 {
        drop(fs::remove_file(reserve));
    } else if free > 2 * floor
        && let Ok(file) = File::create_new(reserve)
    {
        // Where that is not possible, the file stays empty.
        fallocate(file, FallocateFlags::empty(), 0, floor / 8).unwrap_or_default();
    }
    Some(Disk { free, size, floor })
}

/// Returns why there is no room, or else a warning. The texts stay the same while they hold.
fn judge_disk(
    Disk { free, size, floor }: Disk,
    is_short: bool,
) -> (Option<String>, Option<String>) {
    let near = (4 * floor).min(size / 4);
    let lack = || format!("the disk is full: free at least {}", size_text(floor + floor / 4));
    let warning = || {
        let (near, floor) = (size_text(near), size_text(floor));
        format!(
            "less than {near} of the disk are free; below {floor}, the node has no room for writes"
        )
    };
    (is_short.then(lack), (!is_short && free < near).then(warning))
}

fn judge_quota(shared: &Handles) -> (Option<String>, Option<String>) {
    let Some(quota) = shared.quota_bytes else { return (None, None) };
    let (what, bytes, remedy) = if let Some(bytes) = *shared.reports.tables_bytes.borrow() {
        ("the database", bytes, "delete rows with `outrigger sql --write`")
    } else if ["", KV_TYPE].contains(&&*shared.commits.borrow().cluster_machine) {
        let pairs_bytes = shared.reports.store_size.borrow().map_or(0, |it| it.bytes);
        match shared.reports.history.borrow().counted_bytes {
            0 => ("the store", pairs_bytes, "delete keys"),
            history_bytes => (
                "the store with its history",
                pairs_bytes + history_bytes,
                "delete keys, compact, lower the limit with `outrigger history`",
            ),
        }
    } else {
        let is_idle =
            shared.commits.borrow().is_attached() && !shared.machine.borrow().can.has_tables;
        let warning = "--quota-mib has no effect: it is for the key-value store, and for tables";
        return (None, is_idle.then(|| warning.to_owned()));
    };
    let advice = format!("its quota of {}: {remedy}, or raise --quota-mib", size_text(quota));
    match bytes {
        _ if bytes >= quota => (Some(format!("{what} has reached {advice}")), None),
        _ if bytes >= quota / 5 * 4 => (None, Some(format!("{what} is over 80 % of {advice}"))),
        _ => (None, None),
    }
}
