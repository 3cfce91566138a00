//! Disk and memory of a node, for the metrics. What cannot be read is left out.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

/// A program can keep any number of files. With more than this, their size is not reported.
const MAX_FILES: usize = 100_000;

/// What a node uses, in bytes.
#[derive(Debug, Default)]
pub(super) struct Resources {
    /// Space that is free for this user, and size of the file system with the log.
    pub(super) disk: Option<(u64, u64)>,
    pub(super) machine_files: Option<u64>,
    /// Resident memory by process.
    pub(super) memory: Vec<(String, u64)>,
}

impl Resources {
    /// `raft` is that directory of the node. Blocks for the disk.
    pub(super) fn measure(raft: &Path) -> Self {
        let disk = rustix::fs::statvfs(raft).ok().map(|disk| {
            let bytes = |blocks: u64| blocks.saturating_mul(disk.f_frsize);
            (bytes(disk.f_bavail), bytes(disk.f_blocks))
        });
        let pid = |process: &str| -> Option<u32> {
            let file = raft.with_file_name("run").join(format!("{process}.pid"));
            fs::read_to_string(file).ok()?.trim().parse().ok()
        };
        // The files can be left from a supervisor that did not start this process.
        let is_supervised = pid("raft") == Some(std::process::id());
        let processes = ["raft", "member", "state-machine"].into_iter().filter(|_| is_supervised);
        let memory =
            processes.filter_map(|name| Some((name.to_owned(), with_children(pid(name)?)?)));
        Self {
            disk,
            machine_files: size_of_files(&raft.with_file_name("machine")),
            memory: memory.collect(),
        }
    }
}

/// `process`: a process id, or `self`.
pub(super) fn resident_bytes(process: &str) -> Option<u64> {
    let statm = fs::read_to_string(format!("/proc/{process}/statm")).ok()?;
    let pages: u64 = statm.split_whitespace().nth(1)?.parse().ok()?;
    Some(pages * rustix::param::page_size() as u64)
}

/// Returns the resident memory of a process and its descendants.
fn with_children(pid: u32) -> Option<u64> {
    let threads = fs::read_dir(format!("/proc/{pid}/task")).ok()?.flatten();
    let children: String =
        threads.flat_map(|thread| fs::read_to_string(thread.path().join("children"))).collect();
    let below: u64 =
        children.split_whitespace().flat_map(str::parse).filter_map(with_children).sum();
    Some(resident_bytes(&pid.to_string())? + below)
}

/// Counts blocks: the journal of the store is a sparse file.
fn size_of_files(directory: &Path) -> Option<u64> {
    let mut directories = vec![fs::canonicalize(directory).ok()?];
    let (mut bytes, mut files_left) = (0, MAX_FILES);
    while let Some(directory) = directories.pop() {
        // Files and directories can be deleted meanwhile.
        for file in fs::read_dir(directory).into_iter().flatten().flatten() {
            files_left = files_left.checked_sub(1)?;
            match file.metadata() {
                Ok(metadata) if metadata.is_dir() => directories.push(file.path()),
                Ok(metadata) => bytes += metadata.blocks() * 512,
                Err(_deleted) => {}
            }
        }
    }
    Some(bytes)
}
