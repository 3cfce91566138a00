//! Says why the process of the state machine accepts no connection.

use std::io;

use protocol::wire::Endpoint;

/// With less free space, the process probably cannot open its files.
const FULL_BELOW_BYTES: u64 = 1 << 20;

pub(super) fn explain(endpoint: &Endpoint, error: &io::Error) -> String {
    let is_absent =
        matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::ConnectionRefused);
    if !is_absent {
        format!("cannot connect to {endpoint}: {error}")
    } else if let Some(directory) = full_directory(endpoint) {
        format!(
            "no space left on the disk of {directory}, and state-machine does not run. Free some space"
        )
    } else {
        format!("cannot connect to {endpoint}: state-machine does not run. Its log says why")
    }
}

fn full_directory(endpoint: &Endpoint) -> Option<String> {
    let Endpoint::Unix(socket) = endpoint else { return None };
    // It can be a disk of its own.
    let directory = socket.with_file_name("machine");
    let disk = directory.ancestors().find_map(|path| rustix::fs::statvfs(path).ok())?;
    let is_full =
        disk.f_blocks > 0 && disk.f_bavail.saturating_mul(disk.f_frsize) < FULL_BELOW_BYTES;
    is_full.then(|| directory.display().to_string())
}
