//! Applies the loaded entries that no snapshot contains, before the log [jumps](super::jump).
//!
//! These commands need their old indexes, to give the same state as in the old cluster. So the node
//! first runs with the old log, without clients and peers. Operators can see its status, and can
//! quarantine an entry. Then it takes a snapshot, and starts again.
//!
//! The commands also need their old versions of the program. If the files have changed, the node
//! switches to them while it is alone, because nodes that join never had the old version.
//!
//! A *scratch* node stays in this state, and answers queries about it. It never switches.

use std::sync::Arc;
use std::time::Duration;

use protocol::backoff::Backoff;
use protocol::client::{QueryError, SubmitError};
use protocol::keys::ClusterKeys;
use protocol::machine::versions::{ProgramStatus, Stage};
use protocol::task::spawn_blocking;
use tokio::sync::{mpsc, watch};
use tokio::time::sleep;

use super::jump::Jump;
use super::start::Opened;
use super::{RunError, RunMode, Spawner, panic_text};
use crate::command::Kind;
use crate::consensus::Index;
use crate::pipeline::ask;
use crate::pipeline::digest_commits::{CommitsStatus, Connected};
use crate::pipeline::digest_entries::EntriesEvent;
use crate::pipeline::snapshot_capture::{Relabelling, SnapshotRequest};
use crate::settings::Config;

/// Makes the node a scratch node. Its queries have this time, in milliseconds since 1970.
pub const SCRATCH_VARIABLE: &str = protocol::internal::SCRATCH_VARIABLE;

pub(super) fn scratch_time_ms() -> Option<u64> {
    std::env::var(SCRATCH_VARIABLE).ok()?.parse().ok()
}

const RESTORING: &str = "restoring the state of the old cluster";
const SWITCH_INTERVAL: Duration = Duration::from_millis(20);

/// Runs the node until it has the snapshot, and then again as any other node.
pub(super) async fn run(
    config: Config,
    keys: ClusterKeys,
    mode: watch::Receiver<RunMode>,
) -> Result<(), RunError> {
    let config = Config { load: None, ..config };
    loop {
        let copies = (config.clone(), keys.clone(), mode.clone());
        // The end of a runtime ends all connections, and so releases files and ports.
        let replay = spawn_blocking(move || {
            let (config, keys, mode) = copies;
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
            runtime.block_on(async { Opened::open(config, &keys).await?.serve(mode)?.wait().await })
        });
        replay.await.map_err(|error| RunError::Panic(panic_text(error)))??;
        if *mode.borrow() != RunMode::Run || mode.has_changed().is_err() {
            return Ok(());
        }
        let opened = Opened::open(config.clone(), &keys).await?;
        if opened.jump.is_none() {
            return opened.serve(mode)?.wait().await;
        }
    }
}

/// The additional tasks of a node that applies old entries.
pub(super) struct Replay {
    pub(super) jump: Jump,
    /// Lets the last snapshot be the jump.
    pub(super) relabelling: Arc<Relabelling>,
    pub(super) snapshot_requests: mpsc::Sender<SnapshotRequest>,
    pub(super) stop: watch::Sender<bool>,
    pub(super) inbox: mpsc::Sender<EntriesEvent>,
}

impl Replay {
    /// Puts filters before the first stage's `inbox`, and after the second stage's `status`.
    pub(super) fn spawn(
        self,
        tasks: &mut Spawner,
        inbox: &mut mpsc::Receiver<EntriesEvent>,
        status: &mut watch::Receiver<CommitsStatus>,
    ) {
        tracing::info!(last = self.jump.after.0, "{RESTORING}; clients and other nodes must wait");
        let (stage, filtered) = mpsc::channel(inbox.max_capacity());
        let is_scratch = scratch_time_ms().is_some();
        tasks.spawn(keep_others_out(
            std::mem::replace(inbox, filtered),
            stage,
            self.jump.after,
            is_scratch,
        ));
        if is_scratch {
            return;
        }
        let (shown, filtered) = watch::channel(status.borrow().clone());
        let real = std::mem::replace(status, filtered);
        let (reason, reasons) =
            watch::channel(format!("{RESTORING}, up to entry {}", self.jump.after).into());
        tasks.spawn(show_as_not_ready(real.clone(), shown, reasons));
        tasks.spawn(self.stop_after_snapshot(real, reason));
    }

    async fn stop_after_snapshot(
        self,
        mut status: watch::Receiver<CommitsStatus>,
        reason: watch::Sender<Arc<str>>,
    ) {
        let mut backoff = Backoff::new(Duration::from_millis(100), Duration::from_secs(10));
        let is_applied = |now: &CommitsStatus| now.has_state() && now.applied >= self.jump.after;
        while status.wait_for(is_applied).await.is_ok() {
            if !self.has_last_version().await {
                sleep(SWITCH_INTERVAL).await;
                continue;
            }

            let jump = self.jump;
            self.relabelling.get_or_init(|| Box::new(move |taken| jump.at_once(taken)));
            match ask(&self.snapshot_requests, |request| request).await {
                Some(Ok(taken)) if taken.meta.last.index >= self.jump.after => {
                    self.stop.send_replace(true);
                    return;
                }
                Some(Err(error)) => {
                    let advice = "The load continues when a snapshot works. Fix the program, and \
                                  restart the node. If it owns its state, and has versions, also run \
                                  `outrigger upgrade --recompute`";
                    reason.send_replace(
                        format!("cannot save the loaded state: {error}. {advice}").into(),
                    );
                }
                Some(Ok(_)) | None => {}
            }
            sleep(backoff.next()).await;
        }
    }

    /// Whether no further switch will come. Refused files leave the old version in force.
    async fn has_last_version(&self) -> bool {
        let Some(condition) = ask(&self.inbox, EntriesEvent::Condition).await else { return false };
        let ProgramStatus { cluster, running, stage, .. } = condition.program;
        match stage {
            _ if cluster.is_none() => true,
            Stage::Unversioned if running.is_some() => false,
            Stage::Unversioned => {
                tracing::warn!(
                    "the old cluster had versions, but this program runs without. If its rules have \
                     changed, so have the old commands: then load again, with the old program"
                );
                true
            }
            Stage::Current | Stage::Refused(_) => running == cluster,
            Stage::Trying | Stage::Waits { .. } => false,
        }
    }
}

/// No command may get an index between the old log and the jump.
async fn keep_others_out(
    mut all: mpsc::Receiver<EntriesEvent>,
    stage: mpsc::Sender<EntriesEvent>,
    last: Index,
    is_scratch: bool,
) {
    while let Some(event) = all.recv().await {
        #[allow(clippy::wildcard_enum_match_arm, reason = "the node needs all other events")]
        match event {
            EntriesEvent::Submit(command) if command.kind != Kind::Quarantine => {
                drop(command.reply.send(Err(SubmitError::Busy.into())));
            }
            EntriesEvent::Write(write) => drop(write.reply.send(Err(SubmitError::Busy.into()))),
            EntriesEvent::OwnFiles(_) if is_scratch => {}
            EntriesEvent::Query { reply, .. } if !is_scratch => {
                let reason = format!("this node is {RESTORING}");
                drop(reply.send(Err(QueryError::Unavailable { reason }.into())));
            }
            EntriesEvent::ReadLog { from, .. } if from > last => {}
            EntriesEvent::GossipMembers(_) => {}
            event => drop(stage.send(event).await),
        }
    }
}

/// The node is not ready, although its state machine is attached.
async fn show_as_not_ready(
    mut real: watch::Receiver<CommitsStatus>,
    shown: watch::Sender<CommitsStatus>,
    mut reason: watch::Receiver<Arc<str>>,
) {
    loop {
        tokio::select! {
            Ok(()) = real.changed() => {}
            Ok(()) = reason.changed() => {}
            else => return,
        }
        let mut status = real.borrow_and_update().clone();
        if status.is_attached() {
            status.connected = Connected::Nothing;
            status.machine = Arc::clone(&reason.borrow());
        }
        shown.send_replace(status);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::recorded::sentence;

    #[tokio::test]
    async fn load_is_said_as_recorded() {
        let machine = sentence("status/attached").into();
        let (real, mut status) = watch::channel(CommitsStatus {
            machine,
            connected: Connected::Machine,
            ..CommitsStatus::default()
        });
        let (inbox, mut events) = mpsc::channel(1);
        let (snapshot_requests, stop) = (mpsc::channel(1).0, watch::Sender::new(false));
        let mut tasks = Spawner::default();
        let jump = Jump { after: Index(7), origin: 1, first: None, source: None };
        Replay { jump, relabelling: Arc::default(), snapshot_requests, stop, inbox }.spawn(
            &mut tasks,
            &mut events,
            &mut status,
        );
        real.send_modify(|it| it.applied = Index(1));
        status.changed().await.unwrap();
        assert_eq!(&*status.borrow().machine, sentence("status/restoring-cluster"));
    }
}
