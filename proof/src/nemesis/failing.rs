//! Makes syncs fail: strace changes the return value of the system calls.

use std::fs;
use std::process::Stdio;
use std::time::Duration;

use anyhow::Context as _;
use rustix::process::Pid;
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::{Child, Command};
use tokio::time::{Instant, sleep, timeout_at};

use super::tools::has;

/// Time limit for strace to attach.
const ATTACH: Duration = Duration::from_secs(10);
/// Time limit for the next sync. A log under load syncs many times a second, but less often on a
/// busy disk.
const NEXT_SYNC: Duration = Duration::from_secs(15);
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// Makes every sync of a process fail, and waits for its end.
///
/// # Errors
/// If the process survives a failed sync.
pub(super) async fn fail_syncs(pid: Pid) -> anyhow::Result<()> {
    ends_after_failure(attach(pid).await?, NEXT_SYNC).await
}

/// strace prints each failed call, and ends with the process. Without a sync, the fault has no
/// effect.
async fn ends_after_failure(mut strace: Child, limit: Duration) -> anyhow::Result<()> {
    let mut calls = BufReader::new(strace.stderr.take().context("no output of strace")?).lines();
    let (mut deadline, mut has_failed) = (Instant::now() + NEXT_SYNC, false);
    while let Ok(call) = timeout_at(deadline, calls.next_line()).await {
        let Some(call) = call? else { return Ok(()) };
        if !has_failed && call.contains("(INJECTED)") {
            (deadline, has_failed) = (Instant::now() + limit, true);
        }
    }
    anyhow::ensure!(!has_failed, "raft still runs {} s after a failed sync", limit.as_secs());
    Ok(())
}

/// Attaches to all threads. strace does not report when it has attached, so this function waits
/// until `/proc` shows a tracer.
async fn attach(pid: Pid) -> anyhow::Result<Child> {
    let mut strace = Command::new("strace")
        .args(["-f", "-qq", "-e", "trace=fsync,fdatasync"])
        .args(["-e", "inject=fsync,fdatasync:error=EIO:when=1+"])
        .args(["-p", &pid.as_raw_nonzero().to_string()])
        .stdin(Stdio::null())
        .stderr(Stdio::piped())
        .kill_on_drop(true)
        .spawn()
        .context("cannot run strace")?;
    let deadline = Instant::now() + ATTACH;
    while !is_traced(pid) {
        if let Some(status) = strace.try_wait()? {
            // The process can end before this function has seen its tracer.
            if status.success() {
                break;
            }
            let output = strace.wait_with_output().await?;
            anyhow::bail!("strace: {}", String::from_utf8_lossy(&output.stderr).trim());
        }
        anyhow::ensure!(Instant::now() < deadline, "strace did not attach to the process");
        sleep(POLL_INTERVAL).await;
    }
    Ok(strace)
}

/// Returns why this machine cannot make syncs fail, or `None` if it can. For example, tracing is
/// forbidden.
pub(super) async fn obstacle() -> Option<String> {
    if !has("strace") {
        return Some("needs strace".to_owned());
    }
    try_out().await.err().map(|why| format!("{why:#}"))
}

async fn try_out() -> anyhow::Result<()> {
    let mut victim = Command::new("sleep").arg("60").kill_on_drop(true).spawn()?;
    let pid = victim.id().and_then(|pid| Pid::from_raw(i32::try_from(pid).ok()?));
    attach(pid.context("the test process has ended")?).await?.kill().await?;
    victim.kill().await?;
    Ok(())
}

fn is_traced(pid: Pid) -> bool {
    let status = fs::read_to_string(format!("/proc/{}/status", pid.as_raw_nonzero()));
    let status = status.unwrap_or_default();
    let tracer = status.lines().find_map(|line| line.strip_prefix("TracerPid:"));
    tracer.is_some_and(|tracer| tracer.trim() != "0")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn process_that_survives_a_failed_sync_is_an_error() {
        for (then, limit, is_ok) in
            [("exit", NEXT_SYNC, true), ("exec sleep 60", POLL_INTERVAL, false)]
        {
            let script = format!("echo 'fsync(3) = -1 EIO (I/O error) (INJECTED)' >&2; {then}");
            let mut strace = Command::new("sh");
            strace.args(["-c", &script]).stderr(Stdio::piped()).kill_on_drop(true);
            assert_eq!(ends_after_failure(strace.spawn().unwrap(), limit).await.is_ok(), is_ok);
        }
    }
}
