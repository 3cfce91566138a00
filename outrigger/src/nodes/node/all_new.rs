//! `--bootstrap if-all-new`: all nodes have the same `--join`, and the first one in it creates the cluster.
//!
//! It does so only when each of the others has said that it belongs to none. So a first node that has lost
//! its disk waits for the others, however long they are down. Its processes start after that is decided,
//! because `--load` needs a directory in which none has run.

use std::time::Duration;

use anyhow::{Result, bail};
use raft_client::Credentials;
use tracing::{info, warn};

use super::others::{self, Answer};
use super::waiting::Waiting;
use crate::os::error::{CommandError, usage};
use crate::os::signals::StopSignals;
use crate::os::waiting::runtime;
use crate::supervisor::NodeSettings;

const INTERVAL: Duration = Duration::from_millis(500);

/// Whether this empty node creates the cluster.
pub(super) fn is_founder(node: &NodeSettings, waiting: &mut Waiting) -> Result<bool> {
    let Some(first) = node.seeds.first() else {
        bail!(usage(
            "--bootstrap if-all-new needs --join with all nodes, in the same order everywhere"
        ));
    };
    if !node.is_at(first) {
        info!(first, "joining the cluster. If there is none, the first node of --join creates it");
        return Ok(false);
    }
    runtime()?.block_on(are_all_new(node, waiting))
}

async fn are_all_new(node: &NodeSettings, waiting: &mut Waiting) -> Result<bool> {
    let mut stops = StopSignals::listen()?;
    tokio::select! {
        are_new = ask_until_known(node, waiting) => Ok(are_new),
        () = stops.recv() => Err(CommandError::Interrupted.into()),
    }
}

async fn ask_until_known(node: &NodeSettings, waiting: &mut Waiting) -> bool {
    let (addresses, mut reported) = (node.others(), String::new());
    // A single node creates its own key.
    while !addresses.is_empty() {
        let key_file = node.key_file();
        if !matches!(key_file.read(), Ok(Some(_))) {
            waiting.set(&format!("the cluster key in {}", key_file.path().display()));
            reported.clear();
        }
        let credentials = Credentials::from_keys(&key_file.wait().await);
        let mut waits = Vec::new();
        for (address, answer) in others::ask(&addresses, &credentials).await {
            match answer {
                Answer::Member => {
                    info!(address, "found the cluster; joining it");
                    return false;
                }
                Answer::New => {}
                Answer::Refuses(reason) | Answer::Silent(reason) => {
                    waits.push(format!("{address}: {reason}"));
                }
            }
        }
        let waits = waits.join("; ");
        if waits.is_empty() {
            break;
        } else if waits != reported {
            waiting.set(&format!(
                "the other nodes of --join, because it is empty, and they may have a cluster. Start them: {waits}"
            ));
            warn!("this node is empty. It waits for the others, which may have a cluster: {waits}");
            reported = waits;
        }
        tokio::time::sleep(INTERVAL).await;
    }
    info!("no node of --join has a cluster; creating it");
    true
}
