//! Says why the process of the state machine accepts no connection.

use std::io;
use std::path::Path;

use protocol::task::spawn_blocking;
use protocol::wire::Endpoint;

/// With less free space, the process probably cannot open its files.
const FULL_BELOW_BYTES: u64 = 1 << 20;

pub(super) async fn explain(endpoint: &Endpoint, error: &io::Error) -> String {
    let is_absent =
        matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::ConnectionRefused);
    if !is_absent {
        format!("cannot connect to {endpoint}: {error}")
    } else if let Some(directory) = full_directory(endpoint).await {
        format!(
            "no space left on the disk of {directory}, and state-machine does not run. Free some space"
        )
    } else {
        format!("cannot connect to {endpoint}: state-machine does not run. Its log says why")
    }
}

async fn full_directory(endpoint: &Endpoint) -> Option<String> {
    let Endpoint::Unix(socket) = endpoint else { return None };
    // It can be a disk of its own. If that hangs, this node must still vote.
    let directory = socket.with_file_name("machine");
    let look = move || is_full(&directory).then(|| directory.display().to_string());
    spawn_blocking(look).await.ok()?
}

fn is_full(directory: &Path) -> bool {
    let disk = directory.ancestors().find_map(|path| rustix::fs::statvfs(path).ok());
    disk.is_some_and(|disk| {
        disk.f_blocks > 0 && disk.f_bavail.saturating_mul(disk.f_frsize) < FULL_BELOW_BYTES
    })
}
