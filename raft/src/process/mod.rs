//! Runs the process from its settings until it must end.

mod alarms;
mod bootstrap;
pub(crate) mod drain;
mod error;
pub mod joining;
mod jump;
pub(crate) mod last_snapshot;
pub mod level_hold;
mod load;
mod log_events;
mod main;
mod next_batch;
pub mod other_cluster;
mod own_files;
mod passed;
mod quota;
mod replay;
mod report;
mod results;
mod round;
mod start;
mod stored;
pub mod tasks;
mod ticks;

use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt;
use protocol::client::decisions::What;
use protocol::keys::ClusterKeys;
use tokio::sync::{mpsc, watch};
use tokio::task::{self, JoinSet};
use tokio::time::timeout;

pub use self::drain::ARCHIVER_VARIABLE;
pub use self::error::RunError;
pub use self::load::check_source;
pub use self::main::main;
pub use self::stored::{StorageOptions, Stored};
pub use jump::{FIRST_INDEX_VARIABLE, MAX_FIRST_INDEX, SUCCESSOR_VARIABLE};
pub use replay::SCRATCH_VARIABLE;

use self::start::Opened;
use crate::api::handles::Handles;
use crate::api::http;
use crate::fatal::FatalError;
use crate::observe::reports::Reports;
use crate::settings::Config;

/// Longest time to stop after a signal, besides the waits for running effects and for a snapshot.
pub const STOP_TIMEOUT: Duration = Duration::from_secs(10);

/// A supervisor says in this variable how many milliseconds after its signal it kills the node.
pub const GRACE_VARIABLE: &str = "SUPERVISOR_GRACE_MS";

/// Exists in the directory of `raft` until a loaded state has got its new indexes.
const JUMP_FILE: &str = "jump";

/// Returns the time that a stop may take.
fn grace() -> Duration {
    let grace_ms = std::env::var(GRACE_VARIABLE).ok().and_then(|ms| ms.parse().ok());
    grace_ms.map_or(2 * STOP_TIMEOUT, Duration::from_millis)
}

/// Returns the longest wait for running effects before a stop: what the grace time leaves.
pub fn effects_grace() -> Duration {
    let grace = grace();
    grace.saturating_sub(STOP_TIMEOUT).max(grace / 2)
}

/// Longest wait for the last line of the history. The disk may hang.
const LAST_WORDS: Duration = Duration::from_millis(200);

/// Target of the log lines that concern the author of a program.
pub const AUTHOR: &str = "raft::program";

/// Requested mode of the process. Signals change it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum RunMode {
    /// Serve.
    #[default]
    Run,
    /// Leave the cluster. If that is not possible, stop as a member.
    Leave,
    /// Stop as a member.
    Stop,
}

/// Runs until `mode` or an operator ends the process. Then finishes requests and syncs the log.
///
/// # Errors
/// See [`RunError`]. No error loses an acknowledged write.
pub async fn run(config: Config, mode: watch::Receiver<RunMode>) -> Result<(), RunError> {
    match Running::start(config, mode).await? {
        Some(running) => running.wait().await,
        None => Ok(()),
    }
}

/// A replica whose tasks run in the present tokio runtime.
pub struct Running(Phase);

enum Phase {
    /// The loaded entries need the state machine, which the caller may not have started yet.
    Replay(Box<(Config, ClusterKeys)>, watch::Receiver<RunMode>),
    Serving(Tasks),
}

/// Starts tasks in boxes. tokio's code for a task is large, and is compiled for each type.
#[derive(Default)]
struct Spawner(JoinSet<()>);

impl Spawner {
    fn spawn(&mut self, task: impl Future<Output = ()> + Send + 'static) -> task::Id {
        self.0.spawn(task.boxed()).id()
    }
}

/// The tasks of a node.
struct Tasks {
    all: JoinSet<()>,
    /// The task of the first stage. It ends last at shutdown.
    draining: task::Id,
    failures: mpsc::Receiver<FatalError>,
    connections: http::Connections,
    reports: Arc<Reports>,
}

impl Running {
    /// Opens the files and ports, and starts the tasks. Returns `None` if `mode` ends the process
    /// while it waits for the cluster key.
    ///
    /// # Errors
    /// See [`RunError`].
    pub async fn start(
        config: Config,
        mode: watch::Receiver<RunMode>,
    ) -> Result<Option<Self>, RunError> {
        let mut stopped = mode.clone();
        let keys = tokio::select! {
            keys = joining::cluster_keys(&config) => keys.map_err(|error| RunError::Key(error).or_shortage())?,
            _ = stopped.wait_for(|mode| *mode != RunMode::Run) => return Ok(None),
        };
        let opened = Opened::open(config, &keys).await.map_err(RunError::or_shortage)?;
        Ok(Some(Self(match opened.jump {
            Some(_) => Phase::Replay(Box::new((opened.config, keys)), mode),
            None => Phase::Serving(opened.serve(mode).map_err(RunError::or_shortage)?),
        })))
    }

    /// Waits until `mode` or an operator ends the process. Then finishes requests and syncs the
    /// log.
    ///
    /// # Errors
    /// See [`RunError`]. No error loses an acknowledged write.
    pub async fn wait(self) -> Result<(), RunError> {
        let end = match self.0 {
            Phase::Replay(node, mode) => Box::pin(replay::run(node.0, node.1, mode)).await,
            Phase::Serving(tasks) => tasks.wait().await,
        };
        end.map_err(RunError::or_shortage)
    }
}

impl Tasks {
    async fn wait(self) -> Result<(), RunError> {
        let reports = Arc::clone(&self.reports);
        let end = self.run().await;
        if let Err(error) = &end {
            reports.decide(What::Failed { reason: error.to_string() });
        }
        timeout(LAST_WORDS, reports.decisions.close()).await.unwrap_or_default();
        end
    }

    async fn run(mut self) -> Result<(), RunError> {
        loop {
            tokio::select! {
                // If the last sync fails, the failure arrives before the first stage ends. Then
                // both branches are ready, and the failure must win.
                biased;
                Some(failure) = self.failures.recv() => return Err(failure.into()),
                Some(ended) = self.all.join_next_with_id() => match ended {
                    Ok((task, ())) if task == self.draining => break,
                    Ok(_) => {}
                    Err(error) if error.is_panic() => {
                        return Err(RunError::Panic(panic_text(error)));
                    }
                    Err(_cancelled) => {}
                },
            }
        }
        drop(self.all);
        self.connections.finish().await;
        Ok(())
    }
}

/// Stops the first stage when the process must end.
async fn wait_for_stop(
    mut mode: watch::Receiver<RunMode>,
    shared: Arc<Handles>,
    stop: watch::Sender<bool>,
) {
    let leaving = &shared.leaving;
    let mode_changed = async {
        let first = mode.wait_for(|mode| *mode != RunMode::Run).await.map(|mode| *mode);
        let held = shared.finish_effects(effects_grace()).await;
        if first.is_ok_and(|mode| mode == RunMode::Leave) {
            let request = leaving.request();
            let leave = async {
                if request.outcome().await.is_ok() {
                    drop(request);
                    leaving.left().await;
                }
            };
            tokio::select! {
                () = leave => {}
                _second = mode.wait_for(|mode| *mode == RunMode::Stop) => {}
            }
        }
        held
    };
    let _holds_effects = tokio::select! {
        held = mode_changed => Some(held),
        () = leaving.left() => None,
    };
    stop.send_replace(true);
}

fn panic_text(error: task::JoinError) -> String {
    let panic = error.into_panic();
    let text = panic.downcast_ref::<String>().map(String::as_str);
    text.or_else(|| panic.downcast_ref::<&str>().copied())
        .unwrap_or("panic without a message")
        .to_owned()
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::io;
    use std::path::Path;

    use protocol::settings;

    use super::bootstrap::existing_cluster;
    use super::*;
    use crate::consensus::{BatchNo, Entry, HardState, Index, LogId, Payload, Persist, Term};
    use crate::membership::identity::{DataDir, IdentityError};
    use crate::membership::node::Node;
    use crate::peer::gossip_link::GossipView;
    use crate::settings::{Bootstrap, Settings};
    use crate::snapshots::continuity::LogSnapshotMismatch;
    use crate::wal::{Damage, Disk, DiskError, ReadError, RealDisk, WriteError};

    /// Runs `draining` as the first stage, and `other` as another task.
    fn running(
        draining: impl Future<Output = ()> + Send + 'static,
        other: impl Future<Output = ()> + Send + 'static,
        failures: mpsc::Receiver<FatalError>,
    ) -> Tasks {
        let mut tasks = JoinSet::new();
        let draining = tasks.spawn(draining).id();
        tasks.spawn(other);
        let connections = http::Connections::new(watch::channel(false).1);
        Tasks { all: tasks, draining, failures, connections, reports: Arc::default() }
    }

    #[tokio::test]
    async fn failed_last_sync_is_an_error() {
        for _ in 0..64 {
            let (failed, failures) = mpsc::channel(1);
            let stage = async move { failed.try_send(WriteError::Panicked.into()).unwrap() };
            let running = running(stage, std::future::pending(), failures);
            task::yield_now().await;
            let end = running.wait().await;
            assert!(matches!(end, Err(RunError::LogFailed(_))), "{end:?}");
        }
    }

    /// The process ends even if other tasks run forever.
    #[tokio::test]
    async fn panic_in_a_task_ends_the_process() {
        let (_failed, failures) = mpsc::channel(1);
        let panics = async { panic!("as this test asks for") };
        let end = running(std::future::pending(), panics, failures).wait().await;
        assert!(matches!(&end, Err(RunError::Panic(text)) if text.contains("asks")), "{end:?}");
    }

    #[test]
    fn log_failures_have_different_exit_codes() {
        let damage = Damage {
            file: "segment".into(),
            offset: 512,
            what: "a wrong checksum".to_owned(),
            affected: "entries 7 to 9".to_owned(),
        };
        let source = io::ErrorKind::StorageFull.into();
        let full = DiskError { action: "write", path: "segment".into(), source };
        for (failure, code) in [
            (FatalError::Read(ReadError::Damaged(damage)), 11),
            (FatalError::Read(ReadError::Stopped), 13),
            (FatalError::Write(WriteError::Stopped), 13),
            (FatalError::Write(WriteError::NoSpace(full)), 14),
            (FatalError::TooSlow, 13),
        ] {
            let error = RunError::from(failure);
            assert_eq!(error.exit_code(), code, "{error}");
        }
    }

    #[test]
    fn gap_between_snapshot_and_log_exits_with_11() {
        let gap = LogSnapshotMismatch::Gap { base: Index(9), snapshot: Some(Index(7)) };
        assert_eq!(RunError::from(gap).exit_code(), 11);
    }

    fn config(data_dir: &Path) -> Config {
        let data_dir = data_dir.to_str().unwrap();
        let flags = ["raft", "--data-dir", data_dir, "--port-base", "0"];
        settings::load::<Settings>(flags).unwrap().config
    }

    #[tokio::test]
    async fn no_cluster_is_created_before_the_seeds_were_tried() {
        let dir = tempfile::tempdir().unwrap();
        let node = Node::for_tests(dir.path());
        let connected = GossipView { member: Arc::from("connected"), ..GossipView::default() };
        let (view, view_seen) = watch::channel(connected);
        let mut search = Box::pin(existing_cluster(&node, view_seen, Duration::ZERO));
        let early = timeout(Duration::from_millis(50), &mut search).await;
        assert!(early.is_err(), "the member daemon is still resolving its seeds");
        view.send_modify(|view| view.seeds_tried = true);
        assert_eq!(search.await, None);
    }

    #[tokio::test]
    async fn process_ends_if_it_cannot_write_the_new_cluster() {
        let dir = tempfile::tempdir().unwrap();
        let config = Config { bootstrap: Some(Bootstrap::Now), ..config(dir.path()) };
        let opened = Opened::open(config, &ClusterKeys::random()).await.unwrap();
        // Root ignores permissions, but cannot replace a directory by a file.
        fs::create_dir(dir.path().join("raft/identity.new")).unwrap();
        let (_mode, mode) = watch::channel(RunMode::Run);
        let end = opened.start(mode).unwrap().wait();
        let end = timeout(STOP_TIMEOUT, end).await.expect("the process ends");
        assert!(matches!(end, Err(RunError::Identity(IdentityError::Io { .. }))), "{end:?}");
    }

    #[tokio::test]
    async fn log_without_identity_file_is_refused() {
        let dir = tempfile::tempdir().unwrap();
        let config = config(dir.path());
        let keys = ClusterKeys::random();
        drop(Opened::open(config.clone(), &keys).await.unwrap());
        let raft = dir.path().join("raft");
        let data_dir = DataDir::open(&raft).unwrap();
        let disk: Arc<dyn Disk> = Arc::new(RealDisk);
        let (mut wal, _) = StorageOptions::of(&config, &data_dir).open_log(&disk).unwrap();
        let id = LogId::new(Term(1), Index(1));
        let persist = Persist {
            batch: BatchNo(1),
            hard_state: Some(HardState { term: Term(1), vote: None }),
            append: vec![Entry { id, payload: Payload::Noop }],
            ..Persist::default()
        };
        wal.append(&[persist]).unwrap();
        drop((wal, data_dir));
        fs::remove_file(raft.join("identity")).unwrap();
        let refused = Opened::open(config, &keys).await.err().expect("it must not start");
        assert_eq!(refused.exit_code(), 11, "{refused}");
        assert!(!raft.join("identity").exists(), "the identity was not created");
    }
}
