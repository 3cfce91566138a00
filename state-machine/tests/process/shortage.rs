//! Too few file descriptors end the process for a restart, and are no damage.

use std::process::Command;
use std::time::Instant;

use rustix::process::{Pid, Resource, Rlimit, prlimit};
use tempfile::TempDir;

use crate::support::{Daemon, PATIENCE, blob, command, refusal};

/// Raises the limit until a start gets as far as its ready file, which cannot be written.
fn start_with_few_files(data_dir: &TempDir) {
    let plain = command(data_dir.path(), &["--ready-file", "/dev/null/ready"]);
    for limit in 8..100 {
        let mut limited = Command::new("sh");
        limited.args(["-c", &format!("ulimit -n {limit}; exec \"$0\" \"$@\"")]);
        limited.arg(plain.get_program()).args(plain.get_args());
        let (code, log) = refusal(limited);
        assert!(!log.contains("damaged"), "{limit}: {log}");
        if log.contains("Not a directory") {
            return;
        }
        assert!(!matches!(code, Some(2 | 11..=13)), "{limit}: {log}");
    }
    panic!("it does not start");
}

#[tokio::test]
async fn shortage_at_any_step_of_a_start_keeps_the_data() {
    let data_dir = TempDir::new().unwrap();
    for applied in 0..2 {
        start_with_few_files(&data_dir);
        let (daemon, raft, info) = Daemon::attached(&data_dir, &[]).await;
        assert_eq!(info.applied_index, applied);
        raft.apply(1, &["PUT a 1"]).await;
        assert!(daemon.terminate().await.success());
    }
}

#[tokio::test]
async fn shortage_in_a_thread_of_the_store_keeps_the_data() {
    let (data_dir, daemon, raft) = Daemon::fresh(&["--sync-entries", "1"]).await;
    let none = Rlimit { current: Some(3), maximum: Some(3) };
    prlimit(Pid::from_raw(daemon.ready.pid.cast_signed()), Resource::Nofile, none).unwrap();
    let puts = blob(&(0..900).map(|key| format!("PUT k{key} {key:x<1000}")).collect::<Vec<_>>());
    let (mut next, deadline) = (1, Instant::now() + PATIENCE);
    while let Ok(Ok(applied)) = raft.try_apply(next, puts.clone()).await {
        next += applied.results.len() as u64;
        assert!(Instant::now() < deadline, "the store needs no file");
    }
    assert_eq!(daemon.wait().await.code(), Some(16));
    let (_daemon, raft, _) = Daemon::attached(&data_dir, &[]).await;
    assert_eq!(raft.get("k7").await, Some(format!("{:x<1000}", 7)));
}
