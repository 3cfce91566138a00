//! The tasks around [versions] of a program. They tell `state-machine`
//! which version must run, take this node past a switch, and try the version of changed files.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use protocol::backoff::Backoff;
use protocol::compat::Worded;
use protocol::machine::versions::{self, Offer, Version, VersionServiceClient};
use protocol::machine::{
    self as contract, AttachError, PROGRAM_TYPE, StateMachineServiceClient, TablesError,
};
use protocol::wire::{ConnectError, Connection, Endpoint, MAX_DEADLINE};
use tarpc::client::RpcError;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::{Instant, sleep};
use tracing::Instrument;

use super::{CONNECT_TIMEOUT, Down, RaftIdentity, SnapshotSource, restore};
use crate::chores;
use crate::consensus::SnapshotMeta;
pub use crate::control::{OwnFiles, Trial};
use crate::deadline;
use crate::pipeline::ask;
use crate::pipeline::digest_commits::CommitsStatus;
use crate::pipeline::digest_entries::EntriesEvent;
use crate::snapshots::storage::StoredSnapshot;

/// The status of the second stage changes with each batch, so these tasks look at it only this often. But commands
/// wait at a switch, so that is noticed at once.
const INTERVAL: Duration = Duration::from_millis(40);
/// The same while the status stays, or for a state machine that has no versions so far, such as the key-value store.
const IDLE_INTERVAL: Duration = Duration::from_millis(500);
/// `state-machine` is asked about its versions at each [`INTERVAL`] for this long after a change, and then less often.
const SETTLING: Duration = Duration::from_secs(10);
const SETTLED_INTERVAL: Duration = Duration::from_millis(250);
/// Pauses between the attempts at a snapshot that fails.
const MIN_BACKOFF: Duration = Duration::from_secs(1);
const MAX_BACKOFF: Duration = Duration::from_mins(1);
const RECOMPUTE: &str = "If the new version gives old commands the same answers, let it run them: \
                         outrigger upgrade --recompute";
const REPAIR: &str =
    "It must still apply entries from before level 9, so give it back its libraries";

/// Why a new version has not passed its trial.
#[derive(Debug, thiserror::Error)]
pub(crate) enum TrialError {
    #[error("the old version does not run: {0}")]
    OldIsDown(Arc<str>),
    #[error("the old version cannot save its state: {0}")]
    Unsaved(String),
    #[error("it is the state machine {ours:?}, but the cluster runs {cluster:?}")]
    OtherMachine { ours: String, cluster: Arc<str> },
    #[error(
        "it has data although its directory is empty. Keep its files in that directory, or use \
         --state-machine-flags=--versions=false"
    )]
    ForeignFiles,
    #[error("it cannot be compared with the tables of the node")]
    Incomparable,
    /// As `state-machine` says it.
    #[error("{0}")]
    Failed(String),
    #[error(transparent)]
    Connect(#[from] ConnectError),
    #[error(transparent)]
    Call(#[from] RpcError),
}

/// What a version would do to the tables.
#[derive(Default)]
struct Fit {
    /// Whether it has nothing to do to them. Its trial then needs no copy of them.
    is_unchanged: bool,
    /// See [`Trial::lacks`].
    lacks: Vec<String>,
}

/// What the tasks use.
pub(crate) struct VersionLink {
    /// Endpoint of the state machine.
    pub(crate) machine: Endpoint,
    pub(crate) identity: RaftIdentity,
    pub(crate) snapshots: Arc<dyn SnapshotSource>,
    pub(crate) newest_snapshot: Box<dyn Fn() -> Option<StoredSnapshot> + Send + Sync>,
    pub(crate) snapshot_requests: mpsc::Sender<oneshot::Sender<Worded<StoredSnapshot>>>,
    pub(crate) status: watch::Receiver<CommitsStatus>,
    pub(crate) stage: mpsc::Sender<EntriesEvent>,
    /// `None` while `state-machine` keeps no versions, or does not run.
    pub(crate) own: watch::Sender<Option<OwnFiles>>,
}

impl VersionLink {
    pub(crate) async fn run(self) -> ! {
        let socket = match &self.machine {
            Endpoint::Unix(path) => versions::socket_beside(path),
            Endpoint::Tcp(_) => PathBuf::new(),
        };
        tokio::select! {
            never = self.follow(&socket) => never,
            never = self.pass_switches() => never,
            never = self.try_offers(&socket) => never,
        }
    }

    fn interval(&self) -> Duration {
        let now = self.status.borrow();
        let has_versions = now.versions.needed.is_some() || self.own.borrow().is_some();
        let is_program = ["", PROGRAM_TYPE].contains(&&*now.cluster_machine);
        if has_versions || is_program { INTERVAL } else { IDLE_INTERVAL }
    }

    async fn until(&self, holds: impl Fn(&CommitsStatus) -> bool) {
        let (mut status, mut own) = (self.status.clone(), self.own.subscribe());
        while !holds(&self.status.borrow()) {
            tokio::select! {
                () = chores::pause(&mut status, self.interval(), IDLE_INTERVAL) => {}
                Ok(()) = own.changed() => {}
            }
        }
    }

    /// Like [`Self::until`], but it looks at each change of the status.
    async fn as_soon_as(&self, holds: impl Fn(&CommitsStatus) -> bool) {
        if self.status.clone().wait_for(holds).await.is_err() {
            // The process is ending.
            std::future::pending::<()>().await;
        }
    }

    async fn follow(&self, socket: &Path) -> ! {
        loop {
            if let Ok(connection) = versions::connect(socket, CONNECT_TIMEOUT).await {
                let needed = || self.status.borrow().versions.needed;
                let mut changed_at = Instant::now();
                while let told = needed()
                    && let Ok(report) = connection.client.follow(deadline(MAX_DEADLINE), told).await
                {
                    let is_new = self.own.send_if_modified(|own| {
                        let is_new = own.as_ref().is_none_or(|own| own.report != report);
                        own.get_or_insert_default().report = report;
                        is_new
                    });
                    if is_new || !self.status.borrow().is_attached() {
                        changed_at = Instant::now();
                    }
                    let is_settled = changed_at.elapsed() >= SETTLING;
                    tokio::select! {
                        () = self.as_soon_as(|now| now.versions.needed != told) => changed_at = Instant::now(),
                        () = chores::next_round(if is_settled { SETTLED_INTERVAL } else { INTERVAL }) => {}
                    }
                }
            }
            self.own.send_if_modified(|own| own.take().is_some());
            chores::next_round(self.interval()).await;
        }
    }

    async fn take_snapshot(&self) -> Result<SnapshotMeta, TrialError> {
        let (request, taken) = oneshot::channel();
        drop(self.snapshot_requests.send(request).await);
        let taken = taken.await.unwrap_or_else(|_| Err("this process is stopping".to_owned()));
        Ok(taken.map_err(TrialError::Unsaved)?.meta)
    }

    async fn pass_switches(&self) -> ! {
        let mut backoff = Backoff::new(MIN_BACKOFF, MAX_BACKOFF);
        loop {
            self.until(|now| now.versions.needed.is_some()).await;
            self.as_soon_as(|now| now.versions.needs_snapshot).await;
            // The task that takes snapshots reports a failure.
            if self.take_snapshot().await.is_ok() {
                backoff.reset();
                sleep(INTERVAL).await;
            } else {
                sleep(backoff.next()).await;
            }
        }
    }

    /// Returns the offer that needs a trial, and the version that it replaces.
    fn subject(&self, status: &CommitsStatus) -> Option<(Offer, Version)> {
        let (offer, current) =
            (self.own.borrow().as_ref()?.report.offer?, status.versions.current?);
        (offer.version != current && !offer.recompute).then_some((offer, current))
    }

    async fn try_offers(&self, socket: &Path) -> ! {
        loop {
            let subject = self.subject(&self.status.borrow());
            let trying = async {
                if let Some((offer, replaces)) = subject {
                    self.try_offer(socket, offer, replaces).await;
                }
                std::future::pending::<()>().await;
            };
            tokio::select! {
                () = self.until(|now| self.subject(now) != subject) => {}
                () = trying => {}
            }
            self.set_trial(None);
        }
    }

    fn set_trial(&self, trial: Option<Trial>) {
        self.own.send_modify(|own| {
            if let Some(own) = own {
                own.trial = trial;
            }
        });
    }

    /// Returns when the version has passed. A failure holds until another entry breaks the old version, or
    /// none does any more. That ends no running trial: clients may send such entries all the time.
    pub(super) async fn try_offer(&self, socket: &Path, offer: Offer, replaces: Version) {
        let (version, brakes) = (offer.version, ask(&self.stage, EntriesEvent::Brakes).await);
        // The trial of a version that was rolled back waits until an operator wants that version again.
        if brakes.is_some_and(|it| it.0.barred.contains(&version)) {
            tokio::select! {
                () = self.until(|now| offer.by_operator && now.versions.needed == Some(replaces)) => {}
                () = self.until_unbarred(version) => {}
            }
        }

        let report_with =
            |outcome, lacks| self.set_trial(Some(Trial { offer, replaces, outcome, lacks }));
        let report = |outcome| report_with(outcome, Vec::new());
        let fit = self.fit(socket, version, replaces).await;
        if let Some(Fit { is_unchanged: true, lacks }) = fit {
            tracing::info!(%version, "the new version has passed its dry run");
            return report_with(Ok(()), lacks);
        }
        loop {
            let poison = self.status.borrow().poison;
            let has_changed = || self.until(move |now| now.poison != poison);
            let snapshot = tokio::select! {
                snapshot = self.state_for_trial(poison.is_some(), report) => snapshot,
                () = has_changed() => {
                    self.set_trial(None);
                    continue;
                }
            };
            let loading = self.load(socket, version, snapshot);
            let Err(error) = loading.instrument(tracing::info_span!("dry_run", %version)).await
            else {
                tracing::info!(%version, "the new version has passed its dry run");
                // The version starts after all, and an old branch loads the state, too.
                let fit =
                    if fit.is_some() { fit } else { self.fit(socket, version, replaces).await };
                return report_with(Ok(()), fit.unwrap_or_default().lacks);
            };
            let reason = error.to_string();
            tracing::warn!(%version, reason, "the new version has failed its dry run");
            report(Err(format!("version {version} cannot load the state: {reason}")));
            has_changed().await;
            self.set_trial(None);
        }
    }

    async fn until_unbarred(&self, version: Version) {
        while ask(&self.stage, EntriesEvent::Brakes)
            .await
            .is_none_or(|it| it.0.barred.contains(&version))
        {
            chores::next_round(IDLE_INTERVAL).await;
        }
    }

    /// Compares the migrations of a version with those of the tables, if there are tables. `None`: the version has not started.
    async fn fit(&self, socket: &Path, version: Version, replaces: Version) -> Option<Fit> {
        self.until(|now| now.poison.is_some() || self.is_settled(now)).await;
        let Some(only_repeats) = self.only_repeats().await else { return Some(Fit::default()) };
        let (owner, client) = start_tables(socket, self.identity, version).await.ok()?;
        let fits = client.fits_tables(deadline(MAX_DEADLINE), self.identity.boot).await;
        let mut lacks = missing_migrations(&client, self.identity).await.unwrap_or_default();
        drop(owner);

        // After `rollback --force`, both versions can lack some.
        if !lacks.is_empty() {
            let known = try_start(socket, self.identity, replaces).await.unwrap_or_default();
            lacks.retain(|what| !known.contains(what));
        }
        Some(Fit { is_unchanged: only_repeats && matches!(fits, Ok(Ok(true))), lacks })
    }

    fn cannot_run(&self) -> bool {
        self.own.borrow().as_ref().is_some_and(|own| own.report.cannot_run.is_some())
    }

    /// Whether the old version has a state, or is known not to run.
    fn is_settled(&self, now: &CommitsStatus) -> bool {
        now.is_attached() && now.applied.0 > 0 || self.cannot_run()
    }

    async fn state_for_trial(
        &self,
        is_stuck: bool,
        report: impl Fn(Worded<()>),
    ) -> Option<SnapshotMeta> {
        if is_stuck {
            return (self.newest_snapshot)().map(|stored| stored.meta);
        }
        let mut backoff = Backoff::new(MIN_BACKOFF, MAX_BACKOFF);
        loop {
            // A new snapshot also shows that the one of the switch can be taken.
            match self.save_state().await {
                Ok(meta) => return Some(meta),
                Err(reason) => report(Err(match self.only_repeats().await {
                    Some(true) => reason.to_string(),
                    Some(false) => format!("{reason}. {REPAIR}"),
                    None => format!("{reason}. {RECOMPUTE}"),
                })),
            }
            sleep(backoff.next()).await;
        }
    }

    async fn only_repeats(&self) -> Option<bool> {
        ask(&self.stage, EntriesEvent::AskOnlyRepeats).await.flatten()
    }

    async fn save_state(&self) -> Result<SnapshotMeta, TrialError> {
        self.until(|now| self.is_settled(now)).await;
        if self.cannot_run() && self.only_repeats().await == Some(true) {
            self.until(|now| now.has_state() && now.applied.0 > 0).await;
        } else if self.cannot_run() {
            return Err(TrialError::OldIsDown(Arc::clone(&self.status.borrow().machine)));
        }
        self.take_snapshot().await
    }

    async fn load(
        &self,
        socket: &Path,
        version: Version,
        snapshot: Option<SnapshotMeta>,
    ) -> Result<(), TrialError> {
        let (_owner, client) = open_trial(socket, self.identity, version).await?;
        let cluster_machine = Arc::clone(&self.status.borrow().cluster_machine);
        let attach = async || match client
            .attach(deadline(MAX_DEADLINE), self.identity.attach_request())
            .await?
        {
            Ok(info) if cluster_machine.is_empty() || info.name == *cluster_machine => Ok(()),
            Ok(info) => Err(TrialError::OtherMachine {
                ours: info.name,
                cluster: Arc::clone(&cluster_machine),
            }),
            Err(AttachError::NoRecord { .. }) => Err(TrialError::ForeignFiles),
            Err(refused) => Err(refused.into()),
        };
        attach().await?;
        let Some(meta) = snapshot else { return Ok(()) };
        let reason = match restore::restore(
            client.clone(),
            self.identity.boot,
            meta,
            None,
            Arc::clone(&self.snapshots),
        )
        .await
        {
            Ok(_) => return Ok(()),
            Err(Down::Broken(reason) | Down::Refused(reason)) => reason,
            Err(_ended) => attach().await.map(|()| contract::failure::ENDED.to_owned())?,
        };
        Err(TrialError::Failed(reason))
    }
}

/// The trial lasts as long as the first connection.
async fn open_trial(
    socket: &Path,
    RaftIdentity { cluster, node, boot }: RaftIdentity,
    version: Version,
) -> Result<(Connection<VersionServiceClient>, StateMachineServiceClient), TrialError> {
    let owner = versions::connect(socket, CONNECT_TIMEOUT).await?;
    let opened = owner.client.open_trial(deadline(MAX_DEADLINE), version).await?;
    let endpoint = Endpoint::Unix(socket.with_file_name(opened.map_err(TrialError::Failed)?));
    let trial = contract::connect(&endpoint, cluster, node.0, boot, CONNECT_TIMEOUT).await?;
    Ok((owner, trial.client))
}

/// Starts a version with tables, but without data.
async fn start_tables(
    socket: &Path,
    identity: RaftIdentity,
    version: Version,
) -> Result<(Connection<VersionServiceClient>, StateMachineServiceClient), TrialError> {
    let (owner, client) = open_trial(socket, identity, version).await?;
    let info = client.attach(deadline(MAX_DEADLINE), identity.attach_request()).await??;
    if info.can.has_tables { Ok((owner, client)) } else { Err(TrialError::Incomparable) }
}

/// Starts a version with tables beside the state machine at this socket. Returns what the node's tables have had, and it lacks.
pub(crate) async fn try_start(
    machine: &Path,
    identity: RaftIdentity,
    version: Version,
) -> Result<Vec<String>, TrialError> {
    let (_owner, client) =
        start_tables(&versions::socket_beside(machine), identity, version).await?;
    missing_migrations(&client, identity).await
}

async fn missing_migrations(
    client: &StateMachineServiceClient,
    identity: RaftIdentity,
) -> Result<Vec<String>, TrialError> {
    match client.missing_migrations(deadline(MAX_DEADLINE), identity.boot).await? {
        Ok(missing) => Ok(missing),
        Err(TablesError::Storage(reason)) => Err(TrialError::Failed(reason)),
        Err(_) => Err(TrialError::Incomparable),
    }
}

impl From<AttachError> for TrialError {
    fn from(error: AttachError) -> Self {
        // Its whole text would say that the program restarts, which that of a trial does not.
        let AttachError::NotRunning(failure) = error else {
            return Self::Failed(error.to_string());
        };
        Self::Failed(failure.reason)
    }
}
