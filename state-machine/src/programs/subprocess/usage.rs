//! Measures the memory and the open files of a program, from `/proc`. Without that, nothing ever leaks.

use std::fs;
use std::time::{Duration, Instant};

use super::processes::Seen;
use super::progress::sum_of;

/// A program that answers quickly is measured at most so often, and for at most this share of the time.
const LEAST_PAUSE: Duration = Duration::from_millis(1);
const PAUSE_FACTOR: u32 = 20;
/// To read the memory takes longer than to count the files.
const MEMORY_PAUSE: Duration = Duration::from_millis(500);

/// What a program has taken since it was ready.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Usage {
    pub(super) grown_bytes: u64,
    /// Of the process that has used up the largest share: the files that it has opened, and how many it could open.
    pub(super) opened_files: u64,
    pub(super) free_files: u64,
}

#[derive(Debug)]
pub(super) struct Gauge {
    /// The command can be a wrapper, with the interpreter as its child.
    members: Vec<Member>,
    usage: Usage,
    next_look: Instant,
    next_look_at_memory: Instant,
}

#[derive(Debug)]
struct Member {
    process: Seen,
    first_bytes: u64,
    first_files: u64,
    most_files: u64,
}

impl Gauge {
    /// Takes the processes of this group as they are now.
    pub(super) fn of(group: u32) -> Self {
        let member = |process: Seen| Member {
            first_bytes: own_bytes(&process),
            first_files: open_files(&process),
            most_files: sum_of(&process.file("limits"), &["Max open files"]),
            process,
        };
        let members = Seen::all().filter(|process| process.group == group).map(member).collect();
        let now = Instant::now();
        Self { members, usage: Usage::default(), next_look: now, next_look_at_memory: now }
    }

    /// Returns the usage now, or a moment ago.
    pub(super) fn read(&mut self) -> Usage {
        let now = Instant::now();
        if now < self.next_look {
            return self.usage;
        }

        let files = self.members.iter().map(|member| {
            let opened = open_files(&member.process).saturating_sub(member.first_files);
            (opened, member.most_files.saturating_sub(member.first_files))
        });
        let fullest = files.max_by_key(|(opened, free)| (opened * 1000).checked_div(*free));
        (self.usage.opened_files, self.usage.free_files) = fullest.unwrap_or_default();
        self.next_look = now + LEAST_PAUSE.max(PAUSE_FACTOR * now.elapsed());

        if now >= self.next_look_at_memory {
            let grown =
                |member: &Member| own_bytes(&member.process).saturating_sub(member.first_bytes);
            self.usage.grown_bytes = self.members.iter().map(grown).sum();
            self.next_look_at_memory = now + MEMORY_PAUSE;
        }
        self.usage
    }
}

/// Without mapped files, whose pages the system can take back.
fn own_bytes(process: &Seen) -> u64 {
    sum_of(&process.file("status"), &["RssAnon:", "VmSwap:"]) << 10
}

fn open_files(process: &Seen) -> u64 {
    let directory = process.file("fd");
    // From Linux 6.2 on, its size is the count.
    match fs::metadata(&directory).map(|metadata| metadata.len()) {
        Ok(0) => fs::read_dir(directory).map_or(0, |files| files.count() as u64),
        size => size.unwrap_or(0),
    }
}
