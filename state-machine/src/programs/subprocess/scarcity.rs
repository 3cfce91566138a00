//! What a program shares with the other processes of its machine: the local ports, and the memory of its cgroup.

use std::fs;
use std::path::{Path, PathBuf};

use super::progress::sum_of;

/// Version 1 of cgroups writes "no limit" as a huge number.
const NO_LIMIT_BYTES: u64 = 1 << 60;

/// The limits that a process has met at its start.
#[derive(Debug, Default)]
pub(super) struct Scarcity {
    /// Each connection to one server needs a port of its own.
    pub(super) ports: Option<u64>,
    /// The file `memory.stat` of each cgroup that has a limit, and that limit.
    memory_limits: Vec<(PathBuf, u64)>,
    sockets_file: PathBuf,
}

impl Scarcity {
    /// `root` has the directories `proc` and `sys`. A program is in the cgroup and the network of its node.
    pub(super) fn below(root: &Path) -> Self {
        let read = |path: &Path| fs::read_to_string(path).unwrap_or_default();
        let range = read(&root.join("proc/sys/net/ipv4/ip_local_port_range"));
        let mut ends = range.split_whitespace().filter_map(|end| end.parse::<u64>().ok());
        let ports = ends.next().zip(ends.next()).and_then(|(first, last)| last.checked_sub(first));

        let mut memory_limits = Vec::new();
        for line in read(&root.join("proc/self/cgroup")).lines() {
            let (mount, name, own) = match line.splitn(3, ':').collect::<Vec<_>>()[..] {
                ["0", "", own] => ("sys/fs/cgroup", "memory.max", own),
                [_, "memory", own] => ("sys/fs/cgroup/memory", "memory.limit_in_bytes", own),
                _ => continue,
            };
            for group in Path::new(own.trim_start_matches('/')).ancestors() {
                let directory = root.join(mount).join(group);
                let limit = read(&directory.join(name)).trim().parse().ok();
                let limit = limit.filter(|bytes| *bytes < NO_LIMIT_BYTES);
                memory_limits.extend(limit.map(|bytes| (directory.join("memory.stat"), bytes)));
            }
        }
        Self { ports, memory_limits, sockets_file: root.join("proc/net/sockstat") }
    }

    pub(super) fn has_memory_limit(&self) -> bool {
        !self.memory_limits.is_empty()
    }

    /// What is left until the system kills a process. Cached files do not count, because it can take their pages back.
    pub(super) fn free_bytes(&self) -> Option<u64> {
        let taken = |stat| sum_of(stat, &["anon ", "shmem ", "total_rss "]);
        self.memory_limits.iter().map(|(stat, limit)| limit.saturating_sub(taken(stat))).min()
    }

    /// Of all processes.
    pub(super) fn open_connections(&self) -> u64 {
        sum_of(&self.sockets_file, &["TCP: inuse"])
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn machine(files: &[(&str, &str)]) -> (tempfile::TempDir, Scarcity) {
        let root = tempfile::tempdir().unwrap();
        for (name, text) in files {
            let path = root.path().join(name);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
        }
        let scarcity = Scarcity::below(root.path());
        (root, scarcity)
    }

    #[test]
    fn tightest_cgroup_counts_in_both_versions() {
        let (_root, second) = machine(&[
            ("proc/self/cgroup", "0::/system.slice/outrigger.service\n"),
            ("sys/fs/cgroup/system.slice/outrigger.service/memory.max", "max\n"),
            ("sys/fs/cgroup/system.slice/memory.max", "600\n"),
            (
                "sys/fs/cgroup/system.slice/memory.stat",
                "anon 400\nfile 150\nanon_thp 9\nshmem 20\n",
            ),
            ("sys/fs/cgroup/memory.max", "9000\n"),
        ]);
        assert_eq!(second.free_bytes(), Some(180));

        let (_root, first) = machine(&[
            ("proc/self/cgroup", "5:cpu:/\n4:memory:/docker/a\n0::/\n"),
            ("sys/fs/cgroup/memory/memory.limit_in_bytes", "600\n"),
            ("sys/fs/cgroup/memory/memory.stat", "rss 7\ntotal_rss 500\ntotal_rss_huge 1\n"),
            ("sys/fs/cgroup/memory/docker/memory.limit_in_bytes", "9223372036854771712\n"),
        ]);
        assert_eq!(first.free_bytes(), Some(100));
    }

    #[test]
    fn ports_are_counted_and_nothing_is_scarce_without_the_files() {
        let (_root, linux) = machine(&[
            ("proc/sys/net/ipv4/ip_local_port_range", "32768\t60999\n"),
            ("proc/net/sockstat", "sockets: used 90\nTCP: inuse 12 orphan 0 tw 3\nUDP: inuse 2\n"),
        ]);
        assert_eq!((linux.ports, linux.open_connections()), (Some(28_231), 12));

        let (_root, other) = machine(&[]);
        assert_eq!((other.ports, other.free_bytes()), (None, None));
    }
}
