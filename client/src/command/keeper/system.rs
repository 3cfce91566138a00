//! What Linux says in `/proc` about time, processes and signals.

use std::collections::BTreeMap;
use std::time::Duration;
use std::{fs, io};

use rustix::process::{Pid, Signal};

/// Returns a time that all processes share. Unlike `Instant`, it goes on while the machine sleeps.
pub(super) fn uptime() -> io::Result<Duration> {
    let text = fs::read_to_string("/proc/uptime")?;
    let seconds = text.split(' ').next().and_then(|seconds| seconds.parse().ok());
    let time = seconds.and_then(|seconds| Duration::try_from_secs_f64(seconds).ok());
    time.ok_or_else(|| io::Error::other("/proc/uptime has no time"))
}

/// Whether this process was started with the signal ignored, as by `nohup`.
pub(super) fn is_ignored(signal: Signal) -> bool {
    let status = fs::read_to_string("/proc/self/status").unwrap_or_default();
    let mask = status.lines().find_map(|line| line.strip_prefix("SigIgn:"));
    let mask = mask.and_then(|mask| u64::from_str_radix(mask.trim(), 16).ok());
    mask.is_some_and(|mask| (mask >> (signal.as_raw() - 1)) & 1 == 1)
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Process {
    pub(super) pid: Pid,
    parent: i32,
    pub(super) group: i32,
    pub(super) session: i32,
    pub(super) has_terminal: bool,
    /// The keys of its terminal, such as Ctrl-C, reach its group.
    pub(super) is_in_foreground: bool,
}

impl Process {
    /// `name` is an id, or `self`.
    pub(super) fn read(name: &str) -> Option<Self> {
        Self::parse(&String::from_utf8_lossy(&fs::read(format!("/proc/{name}/stat")).ok()?))
    }

    fn parse(stat: &str) -> Option<Self> {
        // The name of the program can contain anything.
        let (pid, rest) = (stat.split_once(' ')?.0, stat.rsplit_once(") ")?.1);
        let number = |place| rest.split(' ').nth(place)?.parse::<i32>().ok();
        let (parent, group, terminal, foreground) =
            (number(1)?, number(2)?, number(4)?, number(5)?);
        Some(Self {
            pid: Pid::from_raw(pid.parse().ok()?)?,
            parent,
            group,
            session: number(3)?,
            has_terminal: terminal != 0,
            is_in_foreground: foreground == group,
        })
    }
}

/// Returns the descendants of this process, without those in `spared` and theirs.
pub(super) fn descendants(spared: &[Process]) -> Vec<Process> {
    let mut children: BTreeMap<i32, Vec<Process>> = BTreeMap::new();
    for entry in fs::read_dir("/proc").into_iter().flatten().flatten() {
        let name = entry.file_name();
        let id = name.to_str().filter(|name| name.bytes().all(|byte| byte.is_ascii_digit()));
        if let Some(process) = id.and_then(Process::read)
            && spared.iter().all(|it| it.pid != process.pid)
        {
            children.entry(process.parent).or_default().push(process);
        }
    }
    let (mut found, mut parents) = (Vec::new(), vec![std::process::id().cast_signed()]);
    while let Some(parent) = parents.pop() {
        for child in children.remove(&parent).unwrap_or_default() {
            parents.push(child.pid.as_raw_pid());
            found.push(child);
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn name_of_a_program_cannot_hide_its_parent() {
        let process = Process::parse("12 (a) S 1 1 1 0 b) S 7 12 3 34816 12 0").unwrap();
        assert_eq!((process.pid.as_raw_pid(), process.parent, process.group), (12, 7, 12));
        assert!(process.has_terminal && process.is_in_foreground);
    }
}
