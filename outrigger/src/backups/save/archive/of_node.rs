//! The archiver that a node starts. It works while that node leads, so one of them works at a time.
//!
//! Two that overlap at a failover do no harm, because a file never changes, and files may overlap.

use std::io;
use std::process::ExitCode;
use std::sync::Arc;
use std::thread::Builder;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use raft_client::Client;

use crate::backups::save::Save;
use crate::os::waiting::{pause, runtime};

const INTERVAL: Duration = Duration::from_millis(250);
/// It goes on for this long without a leader, because its node may be elected again.
const PATIENCE: Duration = Duration::from_secs(10);

/// The node starts it again when it has ended.
pub(crate) fn run_while_leading(save: &Arc<Save>) -> Result<ExitCode> {
    let own = Arc::clone(save);
    Builder::new().spawn(move || {
        drop(io::copy(&mut io::stdin(), &mut io::sink()));
        own.ending.end()
    })?;
    let (runtime, mut client) = (runtime()?, None::<Client>);
    let (own, mut led) = (Arc::clone(save), None::<Instant>);
    // Whether the node leads. `None` if no leader is known.
    let mut leads = move || {
        // The cluster key may have changed, or may not exist yet.
        let connect = || {
            let source = own.source.find()?;
            anyhow::Ok(source.client_at(source.local_node().context("no node")?.endpoint()))
        };
        let node = client.take().or_else(|| connect().ok())?;
        let status = runtime.block_on(node.status()).ok()?;
        client = Some(node);
        status.leader.is_some().then(|| status.is_leader())
    };
    // A loaded cluster first moves its log to new indexes. An archive that began earlier would have a gap there.
    let is_loading = || {
        save.source.find().ok().is_none_or(|it| {
            it.local_node().is_some_and(|node| node.directory.join("raft/jump").exists())
        })
    };
    while leads() != Some(true) || is_loading() {
        pause(INTERVAL);
    }
    let own = Arc::clone(save);
    Builder::new().spawn(move || {
        loop {
            match leads() {
                Some(true) => led = Some(Instant::now()),
                None if led.get_or_insert_with(Instant::now).elapsed() < PATIENCE => {}
                Some(false) | None => own.ending.end(),
            }
            pause(INTERVAL);
        }
    })?;
    super::run(save)
}
