//! A node in one process: an embedded replica with the key-value store. It has the flags of `raft`.
//!
//! ```text
//! cargo run -p replica --example kv_node -- --peers peers.json --id 1 --data-dir node1
//! ```

use std::error::Error;
use std::fs;
use std::process::ExitCode;

use protocol::settings::{self, Loaded};
use raft::settings::Settings;
use replica::{Replica, ReplicaError};
use state_machine::kv::{DiskEngine, Kv};
use tokio::signal::unix::{SignalKind, signal};

fn main() -> ExitCode {
    settings::main::<Settings>(|loaded| match run(loaded) {
        Ok(()) => 0,
        Err(error) => {
            tracing::error!("{error}");
            error.downcast_ref().map_or(1, ReplicaError::exit_code)
        }
    })
}

#[tokio::main(flavor = "current_thread")]
async fn run(loaded: Loaded<Settings>) -> Result<(), Box<dyn Error>> {
    let mut terminate = signal(SignalKind::terminate())?;
    // SIGHUP changes the log filter.
    tokio::spawn(loaded.reload_on_sighup()?);
    let directory = loaded.config.data_dir.join("store");
    fs::create_dir_all(&directory)?;
    let store = Kv::new(DiskEngine::open(&directory)?);
    let replica = Replica::start(loaded.config, store).await?;
    tokio::select! {
        outcome = replica.ended() => return Ok(outcome?),
        _ = terminate.recv() => {}
    }
    Ok(replica.stop().await?)
}
