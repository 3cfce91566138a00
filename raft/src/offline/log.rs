//! `raft log dump` and `raft log verify`.

use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use serde_json::json;

use super::item::print;
use super::read_only::ReadOnlyDisk;
use super::report::{Report, hard_state_text, id_json};
use super::{Soundness, holder};
use crate::consensus::Index;
use crate::wal::{self, Inspection, Item, OpenError};

/// Pause before the log is read again: a write that was in progress is then complete.
const REREAD_PAUSE: Duration = Duration::from_millis(100);
/// Longest time to read the log again while the result changes.
const REREAD_TIMEOUT: Duration = Duration::from_secs(5);

const CHANGES_TOO_FAST: &str = "raft writes to the log faster than this tool can check it, \
                                so the result is uncertain. Try again, or stop raft first";

/// Indexes to print.
#[derive(Clone, Copy, Debug)]
pub(super) struct Range {
    from: Index,
    to: Index,
    is_all: bool,
}

impl Range {
    pub(super) fn new(from: Option<u64>, to: Option<u64>) -> Self {
        let is_all = from.is_none() && to.is_none();
        Self { from: Index(from.unwrap_or(0)), to: Index(to.unwrap_or(u64::MAX)), is_all }
    }

    fn includes(&self, item: &Item) -> bool {
        match item {
            Item::Segment { .. } | Item::HardState(_) | Item::CommitHint(_) => self.is_all,
            Item::Truncation(from) => *from <= self.to,
            Item::Base { meta, .. } => meta.last.index >= self.from,
            Item::Entry(entry) => (self.from..=self.to).contains(&entry.id.index),
        }
    }
}

pub(super) fn dump<W: Write>(
    dir: &Path,
    range: Range,
    report: &mut Report<W>,
) -> io::Result<Soundness> {
    let dir = log_dir(dir);
    note_holder(&dir, report)?;
    let mut written = Ok(());
    let found = read(&dir, &mut |item| {
        if written.is_ok() && range.includes(&item) {
            written = print(&item, report);
        }
    });
    written?;
    conclude(&dir, found, report, |_, _| Ok(()))
}

/// Reports whether the log is intact.
pub(super) fn verify<W: Write>(dir: &Path, report: &mut Report<W>) -> io::Result<Soundness> {
    let dir = log_dir(dir);
    note_holder(&dir, report)?;
    let found = read(&dir, &mut |_| {});
    conclude(&dir, found, report, summarize)
}

/// Returns `raft/wal` or `wal` inside the given directory, or else the directory itself.
fn log_dir(given: &Path) -> PathBuf {
    let inside = ["raft/wal", "wal"].map(|below| given.join(below));
    inside.into_iter().find(|dir| dir.is_dir()).unwrap_or_else(|| given.to_owned())
}

fn note_holder<W: Write>(dir: &Path, report: &mut Report<W>) -> io::Result<()> {
    let Some(process) = holder::of(&dir.join(wal::LOCK_FILE)) else { return Ok(()) };
    report.note(&format!("process {process} has this log in use and may be writing to it"))
}

/// The result of an inspection, or the reason why there is none.
type Found = io::Result<Inspection>;

/// Returns the faults as text, so that two results can be compared.
fn faults_of(found: &Found) -> Vec<String> {
    match found {
        Ok(found) => found.faults.iter().map(OpenError::to_string).collect(),
        Err(why) => vec![why.to_string()],
    }
}

fn read(dir: &Path, on_item: &mut dyn FnMut(Item)) -> Found {
    let found = wal::inspect(&ReadOnlyDisk::Strict, dir, on_item).map_err(io::Error::other)?;
    if found.segments.is_empty() && found.faults.is_empty() {
        return Err(io::Error::other(format!(
            "no log in {}. Give the data directory of a node, or the directory with its .wal files",
            dir.display()
        )));
    }
    Ok(found)
}

/// Reads the log again until two results are the same, or one has no faults, because raft may be
/// writing to it. Also returns whether the results differed.
fn read_until_stable(
    mut found: Found,
    limit: Duration,
    mut read: impl FnMut() -> Found,
) -> (Found, bool) {
    let started = Instant::now();
    let mut faults = faults_of(&found);
    let mut has_changed = false;
    while !faults.is_empty() {
        if started.elapsed() > limit {
            return (Err(io::Error::other(CHANGES_TOO_FAST)), has_changed);
        }
        std::thread::park_timeout(REREAD_PAUSE);
        found = read();
        let before = std::mem::replace(&mut faults, faults_of(&found));
        if before == faults {
            break;
        }
        has_changed = true;
    }
    (found, has_changed)
}

fn conclude<W: Write>(
    dir: &Path,
    found: Found,
    report: &mut Report<W>,
    print_summary: impl FnOnce(&Inspection, &mut Report<W>) -> io::Result<()>,
) -> io::Result<Soundness> {
    let (found, has_changed) = read_until_stable(found, REREAD_TIMEOUT, || read(dir, &mut |_| {}));
    if has_changed {
        report
            .note("raft wrote to the log while it was read; the newest entries may be missing")?;
    }
    let found = match found {
        Ok(found) => found,
        Err(why) => {
            report.error(&why.to_string())?;
            return Ok(Soundness::Unreadable);
        }
    };
    print_summary(&found, report)?;
    for stale in &found.stale {
        report
            .note(&format!("{} is no longer used; the next start deletes it", stale.display()))?;
    }
    for fault in &found.faults {
        print_fault(fault, report)?;
    }
    Ok(soundness(&found.faults))
}

fn summarize<W: Write>(found: &Inspection, report: &mut Report<W>) -> io::Result<()> {
    for segment in &found.segments {
        let wal::SegmentSummary { file, bytes, frames } = segment;
        report.line(
            || format!("{}  {bytes} bytes, {frames} complete frames", file.display()),
            || json!({"type": "segment", "file": file.display().to_string(), "bytes": bytes, "frames": frames}),
        )?;
    }
    let (state, first) = (&found.state, found.first);
    let base = state.base.as_ref().map(|base| base.last);
    let is_intact = found.faults.is_empty();
    report.line(
        || {
            let entries = if first > state.last.index {
                "no entries".to_owned()
            } else {
                format!("entries {first} to {}", state.last)
            };
            let base = base.map_or(String::new(), |base| format!(" after a snapshot up to {base}"));
            let soundness = if is_intact { "intact" } else { "not intact" };
            let (commit, hard_state) = (state.commit_index, hard_state_text(&state.hard_state));
            format!("{soundness}: {entries}{base}; committed at least up to {commit}; {hard_state}")
        },
        || {
            json!({
                "type": "verdict",
                "whole": is_intact,
                "first": first.0,
                "last": id_json(state.last),
                "base": base.map(id_json),
                "commit_index": state.commit_index.0,
                "term": state.hard_state.term.0,
                "vote": state.hard_state.vote.map(|vote| vote.to_string()),
            })
        },
    )
}

fn print_fault<W: Write>(fault: &OpenError, report: &mut Report<W>) -> io::Result<()> {
    let OpenError::Damaged(damage) = fault else { return report.error(&fault.to_string()) };
    report.line(
        || format!("damaged: {damage}"),
        || {
            json!({
                "type": "damage", "file": damage.file.display().to_string(), "offset": damage.offset, "what": damage.what,
                "affected": damage.affected, "text": damage.to_string(),
            })
        },
    )
}

fn soundness(faults: &[OpenError]) -> Soundness {
    let is_damage = |fault: &OpenError| {
        matches!(fault, OpenError::Damaged(_) | OpenError::UnknownVersion { .. })
    };
    let is_foreign = |fault: &OpenError| matches!(fault, OpenError::Foreign { .. });
    if faults.iter().any(is_damage) {
        Soundness::Damaged
    } else if faults.iter().any(is_foreign) {
        Soundness::Foreign
    } else if faults.is_empty() {
        Soundness::Intact
    } else {
        Soundness::Unreadable
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Reads these results in order. A number is a fault with that name; zero is no fault.
    fn settled(results: &[u32], limit: Duration) -> (Vec<String>, bool, usize) {
        let found = |fault: u32| match fault {
            0 => Ok(Inspection::default()),
            fault => Err(io::Error::other(fault.to_string())),
        };
        let mut later = results[1..].iter();
        let (found, has_changed) =
            read_until_stable(found(results[0]), limit, || found(*later.next().unwrap()));
        (faults_of(&found), has_changed, later.len())
    }

    #[test]
    fn fault_must_be_found_twice() {
        let long = Duration::from_mins(1);
        assert_eq!(settled(&[0, 1], long), (vec![], false, 1));
        assert_eq!(settled(&[1, 1, 2], long), (vec!["1".to_owned()], false, 1));
        assert_eq!(settled(&[1, 0, 2], long), (vec![], true, 1));
        assert_eq!(settled(&[1, 2, 2, 3], long), (vec!["2".to_owned()], true, 1));
    }

    #[test]
    fn changing_faults_are_not_reported_as_damage() {
        let (faults, has_changed, left) = settled(&[1, 2, 3], Duration::from_nanos(1));
        assert_eq!((faults, has_changed, left), (vec![CHANGES_TOO_FAST.to_owned()], false, 2));
    }
}
