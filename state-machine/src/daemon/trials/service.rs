//! Serves [`VersionService`], and offers changed files: at the start, and while the program fails.
//! If migrations fail after their switch, it offers the previous version, so that the cluster goes back.
//!
//! A trial is a second copy of the program, in `trialN` in the directory of the node. It never sees
//! the data of the running one.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::{Duration, UNIX_EPOCH};

use futures_util::future::{BoxFuture, select_all};
use protocol::compat::Worded;
use protocol::large_file;
use protocol::machine::versions::{self, FailedCheck, Offer, Report, Version, VersionService};
use protocol::task::spawn_blocking;
use protocol::wire::Listener;
use tarpc::context::Context;
use tokio::sync::{Mutex as AsyncMutex, OwnedSemaphorePermit, Semaphore, oneshot};
use tokio::task::JoinSet;
use tokio::time::timeout;
use tracing::{info, warn};

use crate::daemon::error::DaemonError;
use crate::daemon::settings::ProcessConfig;
use crate::machine::attachment::ATTACHMENT_FILE;
use crate::os::mutex::locked;
use crate::programs::versions::choice::{Choice, Situation};
use crate::programs::versions::{VersionError, VersionStore};

/// For `state-machine`: the source of `--load`, until `raft` has read it.
pub const LOAD_VARIABLE: &str = "STARTED_WITH_OUTRIGGER_LOAD";

/// The ready file of a trial, or of an executable that runs as a child.
pub(super) const READY_FILE: &str = "machine.json";

const MAX_TRIALS: usize = 4;
/// A further trial waits this long. One that has ended may still be removing its files.
const TRIAL_WAIT: Duration = Duration::from_secs(30);
const MAX_CONNECTIONS: usize = 16;
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);
const TRIAL_INTERVAL: Duration = Duration::from_millis(5);
/// After this many failed starts or restores in a row, a version cannot run.
const FAILED_STARTS: u32 = 3;

/// Resolves when a trial has ended.
pub(crate) type TrialEnd = BoxFuture<'static, Result<(), DaemonError>>;

/// Starts a program beside the running one.
pub(crate) trait Starter: Send + Sync + 'static {
    /// `machine` is the absolute directory of the state machine.
    fn store(&self, machine: &Path) -> VersionStore;

    /// Starts the program for a node in `directory`, and ends it. Blocks.
    fn probe(&self, directory: &Path, choice: Choice) -> Result<(), DaemonError>;

    /// Serves `machine.sock` until the sender of `stop` is dropped.
    fn serve_trial(
        self: Arc<Self>,
        config: ProcessConfig,
        choice: Choice,
        stop: oneshot::Receiver<()>,
    ) -> TrialEnd;
}

/// The versions of a node.
pub(crate) struct Keeper {
    runner: Arc<dyn Starter>,
    /// Settings of the node. Its directory may be relative, because the path of a socket is short.
    process: ProcessConfig,
    pub(crate) choice: Choice,
    files: Mutex<Files>,
    /// Locked while the files are read.
    reading: AsyncMutex<()>,
    trials: [Arc<Semaphore>; MAX_TRIALS],
}

/// What is known about the program's files.
#[derive(Debug, Default)]
struct Files {
    /// `None` until they were read.
    offer: Option<Result<Offer, VersionError>>,
    /// Whether their migrations have failed at the switch, so that the offer is the previous version.
    goes_back: bool,
    /// The version that they last had, and their stamp when they were last read.
    kept: Option<Version>,
    stamp: u64,
}

impl Keeper {
    pub(crate) fn new(
        runner: Arc<dyn Starter>,
        node: &ProcessConfig,
    ) -> Result<Arc<Self>, DaemonError> {
        let machine = std::path::absolute(node.data_dir.join("machine"))
            .map_err(|source| DaemonError::Directory { path: node.data_dir.clone(), source })?;
        let store = Arc::new(runner.store(&machine));
        let process = ProcessConfig { listen: None, ready_file: None, ..node.clone() };
        if let Some(loaded) = std::env::var_os(LOAD_VARIABLE)
            && !machine.join(ATTACHMENT_FILE).exists()
            && let Err(error) = store.begin_like(Path::new(&loaded))
        {
            warn!(%error, "cannot take a version from the loaded directory");
        }
        let needed = store.needed();
        let (choice, reading) = (Choice::new(store, needed), AsyncMutex::default());
        let trials = std::array::from_fn(|_| Arc::new(Semaphore::new(1)));
        let keeper = Self { runner, process, choice, files: Mutex::default(), reading, trials };
        Ok(Arc::new(keeper))
    }

    /// Whether the command names no file of the program, and the node has never run a version.
    pub(super) fn lacks_files(&self) -> bool {
        self.choice.needed().is_none() && !self.choice.store.names_files()
    }

    /// Call it once this process has locked its directory. Ends only with an error.
    pub(crate) async fn run(self: Arc<Self>) -> io::Result<!> {
        if self.lacks_files() {
            // The program may name its package. Without the socket, the node keeps no versions.
            let has_files =
                |now: &Situation| !matches!(now.first, None | Some(Err(VersionError::NoFiles)));
            drop(self.choice.situation.subscribe().wait_for(has_files).await);
        }
        let listener =
            Listener::unix(&versions::socket_beside(&self.process.data_dir.join("_"))).await?;
        let mut connections = JoinSet::new();
        let accepting = async {
            loop {
                match listener.accept().await {
                    Ok(io) => {
                        while connections.try_join_next().is_some() {}
                        if connections.len() < MAX_CONNECTIONS {
                            let caller =
                                Caller { keeper: Arc::clone(&self), trial: Arc::default() };
                            connections.spawn(versions::serve(io, caller));
                        }
                    }
                    Err(_shortage) => tokio::time::sleep(ACCEPT_PAUSE).await,
                }
            }
        };
        tokio::select! {
            never = accepting => never,
            never = self.offer_changes() => Ok(never),
        }
    }

    async fn offer_changes(&self) -> ! {
        let (mut situation, mut failures) = (self.choice.situation.subscribe(), 0);
        // The program may have started already.
        situation.mark_changed();
        let mut had_needed = self.choice.needed().is_some();
        if had_needed {
            self.offer(self.keep().await);
        }
        loop {
            // `self` has the sender.
            drop(situation.changed().await);
            let (mut first, mut back) = (None, None);
            self.choice.situation.send_if_modified(|now| {
                first = now.first.take();
                back = now
                    .previous
                    .filter(|_| now.cannot_migrate.as_mut().is_some_and(std::mem::take));
                false
            });
            if let Some(version) = back {
                warn!(%version, "the migrations fail; offering the previous version");
                self.offer(Ok(version));
                locked(&self.files).goes_back = true;
            }
            let before = std::mem::replace(&mut failures, situation.borrow().failures);
            if let Some(first) = first {
                self.note_kept(first.as_ref().ok().copied());
                if let Ok(version) = first {
                    // These files run already, so their strays are only noted.
                    drop(self.choice.store.check_new(version));
                }
                self.offer(first);
            } else if self.choice.needed().is_some()
                && (failures > before && self.has_changed() || self.has_unread_files())
            {
                self.offer(self.keep().await);
            }
            if let Some(needed) = self.choice.needed().filter(|_| !had_needed) {
                had_needed = true;
                // Only now can the names be compared.
                let offer = locked(&self.files).offer.clone().and_then(Result::ok);
                if let Some(other) = offer.filter(|it| it.version != needed && !it.by_operator) {
                    self.offer(Ok(other.version));
                }
            }
        }
    }

    /// Whether there is a copy before the files were read: it is from a loaded directory.
    fn has_unread_files(&self) -> bool {
        locked(&self.files).offer.is_none() && !self.choice.store.versions().is_empty()
    }

    /// Only an operator may replace the program by one with another name.
    fn offer(&self, kept: Result<Version, VersionError>) {
        let store = &self.choice.store;
        let offer = kept.and_then(|version| {
            let names =
                self.choice.needed().and_then(|old| store.name(old).zip(store.name(version)));
            match names.filter(|(old, new)| old != new) {
                Some((old, new)) => Err(VersionError::OtherProgram { old, new }),
                None => Ok(new_offer(version)),
            }
        });
        if let Err(error) = &offer {
            warn!(reason = error.to_string(), "the program's files are not used");
        }
        self.note_offer(offer);
    }

    /// Holds back a version that has failed its check, unless the cluster has switched to it.
    fn unless_failed(&self, offer: Offer) -> Result<Offer, VersionError> {
        if !offer.by_operator
            && self.choice.needed() != Some(offer.version)
            && let Some(failed) = FailedCheck::read(&self.process.data_dir)
            && failed.version == offer.version
        {
            let FailedCheck { version, reason, until, .. } = failed;
            let text = format!("version {version} was refused: {reason}. {}", until.advice());
            return Err(VersionError::FailedCheck(text));
        }
        Ok(offer)
    }

    fn note_offer(&self, offer: Result<Offer, VersionError>) {
        self.choice.situation.send_if_modified(|now| {
            now.offered = offer.as_ref().ok().map(|offer| offer.version);
            false
        });
        let mut files = locked(&self.files);
        (files.offer, files.goes_back) = (Some(offer), false);
    }

    async fn keep(&self) -> Result<Version, VersionError> {
        let _reading = self.reading.lock().await;
        self.note_kept(None);
        let (store, runner) = (Arc::clone(&self.choice.store), Arc::clone(&self.runner));
        let (directory, slot) = self.begin_trial().await?;
        let (answer, kept) = oneshot::channel();
        // Not a blocking task: the process would wait for it at its end.
        let thread = std::thread::Builder::new().spawn(move || {
            let kept = keep_files(store, &*runner, &directory);
            drop((fs::remove_dir_all(directory), slot, answer.send(kept)));
        });
        thread.map_err(|error| VersionError::NoThread(error.into()))?;
        let version = kept.await.map_err(|_panic| VersionError::Panicked)??;
        if self.choice.store.is_present(version) {
            self.note_kept(Some(version));
        }
        self.choice.store.check_new(version).map(|()| version)
    }

    fn note_kept(&self, version: Option<Version>) {
        let mut files = locked(&self.files);
        files.kept = version.or(files.kept).or(self.choice.needed());
        files.stamp = self.choice.store.stamp(files.kept);
    }

    fn has_changed(&self) -> bool {
        let files = locked(&self.files);
        files.stamp != self.choice.store.stamp(files.kept)
    }

    /// Returns an empty directory, which is free again when the permit is dropped.
    async fn begin_trial(&self) -> Result<(PathBuf, OwnedSemaphorePermit), VersionError> {
        let slots = self.trials.iter().map(|slot| Box::pin(Arc::clone(slot).acquire_owned()));
        let Ok((Ok(slot), number, _)) = timeout(TRIAL_WAIT, select_all(slots)).await else {
            return Err(VersionError::TooManyTrials(MAX_TRIALS));
        };
        let directory = self.process.data_dir.join(format!("trial{number}"));
        // An earlier process may have left it.
        drop(large_file::remove_all(&directory));
        Ok((directory, slot))
    }
}

/// Returns the version of the files. If they are new, the program must list its modules.
fn keep_files(
    store: Arc<VersionStore>,
    runner: &dyn Starter,
    directory: &Path,
) -> Result<Version, VersionError> {
    let mut known = store.needed().into_iter().chain(store.versions());
    if let Some(version) = known.find(|known| store.is_present(*known) && store.is_intact(*known)) {
        return Ok(version);
    }
    info!("the program's files have changed; starting them beside the running version");
    let choice = Choice::new(store, None);
    let started = runner.probe(directory, choice.clone());
    started.map_err(|error| VersionError::DoesNotStart(error.to_string()))?;
    choice.situation.borrow().first.clone().expect("a start without a needed version copies")
}

fn new_offer(version: Version) -> Offer {
    let number = UNIX_EPOCH.elapsed().map_or(0, |time| time.as_nanos());
    let number = u64::try_from(number).unwrap_or_default();
    Offer { version, recompute: false, by_operator: false, number }
}

/// One connection.
#[derive(Clone)]
struct Caller {
    keeper: Arc<Keeper>,
    /// Dropping it ends the trial.
    trial: Arc<Mutex<Option<oneshot::Sender<()>>>>,
}

impl VersionService for Caller {
    async fn follow(self, _: Context, needed: Option<Version>) -> Report {
        let Keeper { choice, .. } = &*self.keeper;
        if let Some(version) = needed.filter(|needed| choice.needed() != Some(*needed)) {
            info!(%version, "raft needs this version of the program");
            let store = Arc::clone(&choice.store);
            let note = move || {
                if let Err(error) = store.take_from_loaded(version) {
                    warn!(%version, %error, "cannot take this version from the loaded directory");
                }
                store.set_needed(version)
            };
            if let Ok(Err(error)) = spawn_blocking(note).await {
                warn!(%error, "cannot store the needed version; raft names it again after a restart");
            }
            // After a rollback, the offer with which the version has come must not bring it back.
            if let Some(Ok(offer)) = &mut locked(&self.keeper.files).offer {
                offer.by_operator &= Some(offer.version) != choice.needed();
            }
            choice.situation.send_modify(|now| {
                if now.cannot_migrate.take().is_none() {
                    now.previous = now.needed;
                }
                (now.needed, now.failed_starts, now.failed_restores) = (needed, 0, 0);
            });
        }
        let (offer, goes_back) = {
            let files = locked(&self.keeper.files);
            (files.offer.clone(), files.goes_back)
        };
        let offer = offer.map(|offer| self.keeper.unless_failed(offer?));
        let problem = offer
            .clone()
            .and_then(Result::err)
            .or(goes_back.then_some(VersionError::FailedAtSwitch));
        let now = choice.situation.borrow();
        Report {
            cannot_run: now
                .needed
                .filter(|_| now.failed_starts.max(now.failed_restores) >= FAILED_STARTS),
            problem: problem.map(|error| error.to_string()),
            offer: offer.and_then(Result::ok),
        }
    }

    async fn keep(self, _: Context) -> Worded<Version> {
        self.keeper.keep().await.map_err(|error| error.to_string())
    }

    async fn offer(self, _: Context, version: Version, recompute: bool) -> Worded<Offer> {
        if !self.keeper.choice.store.versions().contains(&version) {
            return Err(format!("this node has no copy of version {version}"));
        }
        let offer = Offer { recompute, by_operator: true, ..new_offer(version) };
        self.keeper.note_offer(Ok(offer));
        Ok(offer)
    }

    async fn has_changed(self, _: Context) -> bool {
        spawn_blocking(move || self.keeper.has_changed()).await.unwrap_or_default()
    }

    async fn open_trial(self, _: Context, version: Version) -> Worded<PathBuf> {
        let (directory, slot) =
            self.keeper.begin_trial().await.map_err(|error| error.to_string())?;
        let runner = Arc::clone(&self.keeper.runner);
        info!(%version, path = %directory.display(), "starting a dry run");
        let (stop, stopped) = oneshot::channel();
        *locked(&self.trial) = Some(stop);
        let choice = self.keeper.choice.apart(version);
        let socket = directory.join("machine.sock");
        // The socket exists a moment before it accepts connections.
        let ready = directory.join(READY_FILE);
        let (data_dir, ready_file) = (directory.clone(), Some(ready.clone()));
        let process = ProcessConfig { data_dir, ready_file, ..self.keeper.process.clone() };
        let trial = tokio::spawn(async move {
            let end = runner.serve_trial(process, choice, stopped).await;
            drop((spawn_blocking(move || large_file::remove_all(&directory)).await, slot));
            end
        });
        while !ready.exists() {
            if trial.is_finished() {
                let reason = trial.await.ok().and_then(Result::err).map(|error| error.explain());
                return Err(format!("cannot start a dry run: {}", reason.unwrap_or_default()));
            }
            tokio::time::sleep(TRIAL_INTERVAL).await;
        }
        Ok(socket.strip_prefix(&self.keeper.process.data_dir).unwrap_or(&socket).to_owned())
    }
}
