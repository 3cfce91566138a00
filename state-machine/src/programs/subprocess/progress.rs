//! Distinguishes a program that works on a large state from one that hangs.
//!
//! A program makes progress if its processes read, write or fill memory. CPU time does not count,
//! because an endless loop uses it too. The kernel has these numbers, so programs report nothing.

use std::fs;
use std::path::Path;
use std::time::{Duration, Instant};

use protocol::wire::MAX_DEADLINE;

use super::processes::Seen;

/// Less than this is no progress: idle runtimes read and write a little, too.
const STEP_BYTES: u64 = 64 << 10;
/// How often the processes are measured within the time limit.
const LOOKS: u32 = 10;

/// A deadline that moves while a program makes progress. It does so only for [`MAX_DEADLINE`],
/// because an endless loop can write, too.
#[derive(Debug)]
pub(super) struct Deadline {
    limit: Duration,
    /// Process group of the program. `None`: progress is not measured.
    group: Option<u32>,
    measured_until: Instant,
    moved: Instant,
    looked: Instant,
    /// Result of [`work_bytes`] at the last progress.
    work_bytes: Option<u64>,
}

impl Deadline {
    pub(super) fn new(limit: Duration, group: Option<u32>) -> Self {
        let now = Instant::now();
        Self {
            limit,
            group,
            measured_until: now + MAX_DEADLINE,
            moved: now,
            looked: now,
            work_bytes: None,
        }
    }

    pub(super) fn limit(&self) -> Duration {
        self.limit
    }

    /// Gives the program its full time again.
    pub(super) fn renew(&mut self) {
        self.moved = Instant::now();
    }

    /// Returns the time that is left. Call it regularly: it measures the progress.
    pub(super) fn left(&mut self) -> Duration {
        if let Some(group) = self.group
            && self.looked < self.measured_until
            && self.looked.elapsed() >= self.limit / LOOKS
        {
            self.looked = Instant::now();
            let bytes = work_bytes(group);
            // The sum falls when a process ends.
            if self.work_bytes.get_or_insert(bytes).abs_diff(bytes) >= STEP_BYTES {
                self.work_bytes = Some(bytes);
                self.renew();
            }
        }
        self.limit.saturating_sub(self.moved.elapsed())
    }
}

/// Returns the bytes that the processes of a group have read and written, plus their peak memory.
fn work_bytes(group: u32) -> u64 {
    Seen::all()
        .filter(|process| process.group == group)
        .map(|process| {
            let memory_kib = sum_of(&process.file("status"), &["VmHWM:"]);
            sum_of(&process.file("io"), &["rchar:", "wchar:"]) + (memory_kib << 10)
        })
        .sum()
}

/// Adds the numbers after these names. A file that cannot be read counts as 0.
pub(super) fn sum_of(file: &Path, names: &[&str]) -> u64 {
    let number = |line: &str| {
        let rest = names.iter().find_map(|name| line.strip_prefix(name))?;
        rest.split_whitespace().next()?.parse::<u64>().ok()
    };
    fs::read_to_string(file).unwrap_or_default().lines().filter_map(number).sum()
}
