//! Measures the memory and the open files of a program, from `/proc`. Without that, nothing ever leaks.

use std::fs;
use std::path::Path;
use std::time::{Duration, Instant};

use super::processes::Seen;
use super::progress::sum_of;
use super::scarcity::Scarcity;

/// A program that answers quickly is measured at most so often, and for at most this share of the time.
const LEAST_PAUSE: Duration = Duration::from_millis(1);
const PAUSE_FACTOR: u32 = 20;
/// To read the memory takes longer than to count the files.
const MEMORY_PAUSE: Duration = Duration::from_millis(500);
/// A cgroup kills without a warning.
const MEMORY_PAUSE_IN_CGROUP: Duration = Duration::from_millis(20);
/// However many connections other processes have, this one may open such a part of the ports.
const LEAST_PART_OF_PORTS: u64 = 8;

/// What a program has taken since it was ready.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Usage {
    pub(super) grown_bytes: u64,
    /// What its cgroup has left, if that has a limit.
    pub(super) free_bytes: Option<u64>,
    /// Of the process that has used up the largest share: the files that it has opened, and how many it could open.
    pub(super) opened_files: u64,
    pub(super) free_files: u64,
}

#[derive(Debug)]
pub(super) struct Gauge {
    /// The command can be a wrapper, with the interpreter as its child.
    members: Vec<Member>,
    usage: Usage,
    scarcity: Scarcity,
    /// The ports that other processes leave it. Any file can be a connection.
    own_ports: u64,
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
        let scarcity = Scarcity::below(Path::new("/"));
        let usage = Usage::default();
        Self {
            members,
            usage,
            scarcity,
            own_ports: u64::MAX,
            next_look: now,
            next_look_at_memory: now,
        }
    }

    /// Returns the usage now, or a moment ago.
    pub(super) fn read(&mut self) -> Usage {
        let now = Instant::now();
        if now < self.next_look {
            return self.usage;
        }

        let files = self.members.iter().map(|member| {
            let opened = open_files(&member.process).saturating_sub(member.first_files);
            (opened, member.most_files.saturating_sub(member.first_files).min(self.own_ports))
        });
        let fullest = files.max_by_key(|(opened, free)| (opened * 1000).checked_div(*free));
        (self.usage.opened_files, self.usage.free_files) = fullest.unwrap_or_default();
        self.next_look = now + LEAST_PAUSE.max(PAUSE_FACTOR * now.elapsed());

        if now >= self.next_look_at_memory {
            self.look_at_machine();
            let has_limit = self.scarcity.has_memory_limit();
            self.next_look_at_memory =
                now + if has_limit { MEMORY_PAUSE_IN_CGROUP } else { MEMORY_PAUSE };
        }
        self.usage
    }

    fn look_at_machine(&mut self) {
        let grown = |member: &Member| own_bytes(&member.process).saturating_sub(member.first_bytes);
        self.usage.grown_bytes = self.members.iter().map(grown).sum();
        self.usage.free_bytes = self.scarcity.free_bytes();

        if let Some(ports) = self.scarcity.ports {
            let of_others =
                self.scarcity.open_connections().saturating_sub(self.usage.opened_files);
            self.own_ports = ports.saturating_sub(of_others).max(ports / LEAST_PART_OF_PORTS);
        }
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
