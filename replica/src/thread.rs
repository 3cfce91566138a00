//! The thread of a replica. It has its own event loop, so a busy program does not delay heartbeats.

use std::io;
use std::path::Path;
use std::pin::pin;
use std::sync::Arc;
use std::thread::{Builder, JoinHandle};
use std::time::Duration;

use raft::process::{RunError, RunMode, Running, STOP_TIMEOUT, effects_grace};
use raft::settings::Config;
use state_machine::daemon::settings::ProcessConfig;
use state_machine::daemon::{self, DaemonError};
use state_machine::machine::Machine;
use state_machine::server::worker::SyncPolicy;
use tokio::runtime;
use tokio::sync::{broadcast, oneshot, watch};
use tokio::time::timeout;

use crate::machine::Observed;
use crate::notice::Notice;
use crate::replica::ReplicaError;

/// When applied entries become durable in a state machine with files.
const SYNC: SyncPolicy = SyncPolicy { interval: Duration::from_millis(250), entries: 65_536 };

/// Maximum wait for running file operations at the end. A name lookup can take much longer, and is
/// abandoned.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);

/// How a replica ended.
pub(crate) type Outcome = Result<(), ReplicaError>;

/// Starts the thread. It drops `started` if the replica cannot start, and sets `ended` at the end.
pub(crate) fn spawn(
    config: Config,
    machine: impl Machine,
    notices: broadcast::Sender<Notice>,
    mode: Arc<watch::Sender<RunMode>>,
    started: oneshot::Sender<()>,
    ended: watch::Sender<Option<Outcome>>,
) -> io::Result<JoinHandle<()>> {
    let runtime = runtime::Builder::new_current_thread().enable_all().build()?;
    Builder::new().name("replica".to_owned()).spawn(move || {
        let machine = Observed::new(machine, notices);
        let outcome = runtime.block_on(run(config, machine, &mode, started));
        // The files are closed before the program learns that the replica has ended.
        runtime.shutdown_timeout(CLOSE_TIMEOUT);
        ended.send_replace(Some(outcome));
    })
}

/// Runs raft and the state machine until one of them ends. Then stops the other.
async fn run(
    config: Config,
    machine: impl Machine,
    mode: &watch::Sender<RunMode>,
    started: oneshot::Sender<()>,
) -> Outcome {
    let process = ProcessConfig {
        data_dir: config.data_dir.clone(),
        listen: None,
        sync: SYNC,
        ready_file: None,
    };
    let Some(raft) = Running::start(config, mode.subscribe()).await.map_err(raft_error)? else {
        return Ok(());
    };
    let (stop, stopping) = oneshot::channel::<()>();
    let stopped = async move { drop(stopping.await) };
    let open = |_directory: &Path| {
        // The program may have stopped waiting.
        let _gone = started.send(());
        Ok(machine)
    };
    let mut machine = pin!(daemon::run_machine(process, open, stopped));
    let mut raft = pin!(stopped_in_time(raft, mode.subscribe()));
    tokio::select! {
        outcome = &mut raft => {
            drop(stop);
            let machine = timeout(STOP_TIMEOUT, machine).await;
            outcome.and(machine.map_or(Err(ReplicaError::TooSlow), |end| end.map_err(machine_error)))
        }
        outcome = &mut machine => {
            tracing::error!("the state machine has ended; stopping the replica");
            mode.send_replace(RunMode::Stop);
            outcome.map_err(machine_error).and(raft.await)
        }
    }
}

/// Waits until raft ends, but only for a limited time after a stop was requested.
async fn stopped_in_time(raft: Running, mut mode: watch::Receiver<RunMode>) -> Outcome {
    let mut raft = pin!(raft.wait());
    tokio::select! {
        outcome = &mut raft => return outcome.map_err(raft_error),
        _ = mode.wait_for(|mode| *mode == RunMode::Stop) => {}
    }
    let outcome = timeout(effects_grace() + STOP_TIMEOUT, raft).await;
    outcome.map_or(Err(ReplicaError::TooSlow), |end| end.map_err(raft_error))
}

fn raft_error(error: RunError) -> ReplicaError {
    ReplicaError::Raft(Arc::new(error))
}

fn machine_error(error: DaemonError) -> ReplicaError {
    ReplicaError::Machine(Arc::new(error))
}
