//! Versions of a state machine in Rust that a supervisor starts (`--executable`).
//!
//! ```text
//!   raft ══ version.sock ══▶ state-machine ─ starts ─▶ the executable, or its copy
//!     ╚════ machine.sock ═════════════════════════════════▲
//! ```
//!
//! The executable replaces itself by `state-machine`, which starts the needed version as its child.
//! One that was built with an earlier release does not, and so has no versions. Once there is a copy,
//! the supervisor starts `state-machine` at once, so that a broken file does not stop the node.
//!
//! The standard input of the child is a socket. There it says its name, and waits for its version,
//! before it opens its data. *Cost:* one more process, which no command crosses.

use std::env;
use std::ffi::{OsStr, OsString};
use std::fs::{self, File};
use std::io::{self, Write};
use std::os::fd::OwnedFd;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::pin::pin;
use std::process::{self, ExitStatus};
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::FutureExt;
use protocol::backoff::Backoff;
use protocol::machine::versions::Version;
use protocol::settings::{Program, SUPERVISOR_VARIABLE};
use protocol::task::spawn_blocking;
use rustix::process::{Pid, Signal, kill_process};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::UnixStream;
use tokio::process::{Child, Command};
use tokio::runtime::Handle;
use tokio::sync::oneshot;
use tokio::time::{sleep, timeout};
use tracing::{error, info, warn};

use super::service::{Keeper, READY_FILE, Starter, TrialEnd};
use crate::daemon::directory_lock::lock;
use crate::daemon::error::DaemonError;
use crate::daemon::settings::ProcessConfig;
use crate::machine::{MachineError, OWN_VERSION};
use crate::os::files::{create_directory, replace_file};
use crate::programs::versions::choice::{Choice, Plan};
use crate::programs::versions::{DIRECTORY, Introduction, VersionError, VersionStore, Workplace};

/// For an executable: the path of the program `state-machine`, which keeps its versions.
pub const KEEPER_VARIABLE: &str = "STARTED_BY_OUTRIGGER";
/// For `state-machine`: the path of the executable whose versions it keeps.
pub const EXECUTABLE_VARIABLE: &str = "STARTED_FOR_OUTRIGGER_EXECUTABLE";
/// Set for the child.
const CHILD_VARIABLE: &str = "STARTED_AS_OUTRIGGER_VERSION";

/// The output of a trial.
const LOG_FILE: &str = "log";
const SHOWN_LINES: usize = 5;
const MAX_NAME_BYTES: u64 = 1 << 10;
const READY_INTERVAL: Duration = Duration::from_millis(5);
/// Longest start of a trial.
const START_LIMIT: Duration = Duration::from_mins(1);
/// Time that a version has to stop for the next one.
const STOP_GRACE: Duration = Duration::from_secs(4);
/// Pause after the first failure. Each further one doubles it, unless the child has run for long.
const PAUSES: Backoff = Backoff::new(Duration::from_millis(100), Duration::from_secs(2));
const STABLE: Duration = Duration::from_secs(10);
/// Exit codes that are about the node. The supervisor gets them, and decides.
const NODE_FAILURES: [i32; 8] = [2, 3, 4, 11, 12, 13, 14, 16];
/// Exit codes for data that cannot be read.
const CANNOT_OPEN: [i32; 2] = [11, 13];

/// Returns whether the node in this directory has a copy of the executable that it must run.
pub fn has_versions(data_dir: &Path, executable: &Path) -> bool {
    VersionStore::of_executable(&data_dir.join("machine"), executable.into())
        .has_needed_of_command()
}

/// Called by an executable before it opens its data. Returns when it may serve.
pub(crate) fn introduce(name: &str) -> io::Result<()> {
    if env::var_os(CHILD_VARIABLE).is_some() {
        let mut keeper = File::from(rustix::io::dup(io::stdin())?);
        keeper.write_all(format!("{}\n", name.escape_debug()).as_bytes())?;
        let mut line = String::new();
        if io::stdin().read_line(&mut line)? == 0 {
            return Err(io::Error::other("this version must not run"));
        }
        if let Some(version) = Version::parse(line.trim()) {
            OWN_VERSION.get_or_init(|| version);
        }
    } else if let Some(keeper) = env::var_os(KEEPER_VARIABLE) {
        let mut command = process::Command::new(keeper);
        command.arg0(Program::StateMachine.name()).args(env::args_os().skip(1));
        return Err(command.env(EXECUTABLE_VARIABLE, own_file()?).exec());
    }
    Ok(())
}

/// Prefers the path by which this process was started: a link can get another target.
fn own_file() -> io::Result<PathBuf> {
    let (given, real) = (env::args_os().next().unwrap_or_default(), env::current_exe()?);
    let found = crate::os::executable::find(Path::new(&given));
    let is_same =
        !real.exists() || found.and_then(|it| it.canonicalize().ok()) == Some(real.clone());
    Ok(if is_same { given.into() } else { real })
}

/// Runs the needed version of `file` until `stop` resolves. Returns the exit code.
pub(crate) async fn keep(
    file: OsString,
    config: ProcessConfig,
    has_versions: bool,
    stop: impl Future<Output = ()>,
) -> Result<u8, DaemonError> {
    let flags = without(env::args_os().skip(1), &["--versions"]);
    if !has_versions {
        let mut command = process::Command::new(&file);
        let error =
            command.args(flags).env_remove(KEEPER_VARIABLE).env_remove(EXECUTABLE_VARIABLE).exec();
        return Err(failed(format!("cannot start {}: {error}", file.display())));
    }
    let _lock = lock(&config.data_dir.join("machine").join(DIRECTORY))?;
    let flags = without(flags, &["--data-dir", "--ready-file"]);
    let executable = Arc::new(Executable { file, flags, runtime: Handle::current() });
    let keeper = Keeper::new(Arc::<Executable>::clone(&executable), &config)?;
    if keeper.lacks_files() {
        return Err(failed(format!("cannot find {}", executable.file.display())));
    }
    let choice = keeper.choice.clone();
    tokio::select! {
        biased;
        Err(error) = keeper.run() => Err(DaemonError::Listen(error)),
        code = executable.follow(&config, &choice, stop) => Ok(code),
    }
}

fn failed(reason: String) -> DaemonError {
    MachineError::Program(reason).into()
}

/// Removes flags with their values. The value of `--versions` is always in the same word.
fn without(words: impl IntoIterator<Item = OsString>, flags: &[&str]) -> Vec<OsString> {
    let (mut words, mut rest) = (words.into_iter(), Vec::new());
    while let Some(word) = words.next() {
        let text = word.to_string_lossy();
        if !flags.contains(&text.split('=').next().unwrap_or_default()) {
            rest.push(word);
        } else if !text.contains('=') && text != "--versions" {
            words.next();
        }
    }
    rest
}

#[derive(Debug, thiserror::Error)]
enum Failure {
    #[error("the executable ended ({0})")]
    Ended(ExitStatus),
    #[error(transparent)]
    Version(#[from] VersionError),
    #[error("cannot start the executable: {0}")]
    Io(#[from] io::Error),
}

/// One start of the executable.
struct Started {
    process: Child,
    _workplace: Option<Arc<Workplace>>,
}

/// How this process starts the executable.
struct Executable {
    file: OsString,
    /// All but those that name files of the node.
    flags: Vec<OsString>,
    runtime: Handle,
}

impl Executable {
    /// Keeps the needed version running. Returns the exit code.
    async fn follow(
        &self,
        config: &ProcessConfig,
        choice: &Choice,
        stop: impl Future<Output = ()>,
    ) -> u8 {
        let (mut stop, mut pauses) = (pin!(stop), PAUSES);
        loop {
            let (needed, began, mut child) = (choice.needed(), Instant::now(), None);
            let mut is_ready = false;
            let running = async {
                let version = tokio::select! {
                    started = self.start(&config.data_dir, choice, None, &mut child) => started?,
                    () = choice.needs_other(needed) => return Ok(()),
                };
                is_ready = true;
                choice.restored(true);
                announce(config, true);
                tokio::select! {
                    failure = end_of(&mut child) => Err(failure),
                    () = choice.needs_other(version) => Ok(()),
                }
            };
            let end = tokio::select! {
                end = running => end,
                () = &mut stop => return exit_code(terminate(&mut child).await).unwrap_or(0),
            };
            let Err(failure) = end else {
                info!("stopping the executable for another version");
                drop(timeout(STOP_GRACE, terminate(&mut child)).await);
                kill(&mut child).await;
                pauses.reset();
                continue;
            };
            kill(&mut child).await;
            let status = if let Failure::Ended(status) = failure { Some(status) } else { None };
            let code = status.and_then(|status| status.code()).unwrap_or_default();
            // Another version may open the data, so the way to it must stay open.
            let may_be_version = !is_ready && needed.is_some() && CANNOT_OPEN.contains(&code);
            let is_of_node = NODE_FAILURES.contains(&code) && !may_be_version;
            if is_of_node || !is_ready && choice.needed().is_none() {
                // The child has explained its own exit code.
                if !is_of_node {
                    error!("{failure}");
                }
                return exit_code(status).unwrap_or(1);
            }
            if began.elapsed() > STABLE {
                pauses.reset();
            }
            let pause = pauses.step();
            warn!(reason = %failure, pause_ms = pause.as_millis(), "program failed");
            // It can also fail when it opens its data.
            choice.restored(is_ready);
            choice.failed(!is_ready);
            // An upgrade can repair the node, so its supervisor must not wait for it.
            announce(config, false);
            tokio::select! {
                () = sleep(pause) => {}
                () = choice.needs_other(needed) => pauses.reset(),
                () = &mut stop => return 0,
            }
        }
    }

    /// Returns when the child serves the node in `directory`. The child ends with this thread.
    async fn start(
        &self,
        directory: &Path,
        choice: &Choice,
        output: Option<File>,
        child: &mut Option<Started>,
    ) -> Result<Option<Version>, Failure> {
        let (command, plan) = read_files(choice, Choice::plan).await??;
        let (keeper, theirs) = std::os::unix::net::UnixStream::pair()?;
        let ready = directory.join(READY_FILE);
        drop(fs::remove_file(&ready));
        if let Some(fault) = crate::os::executable::fault(Path::new(&command[0])) {
            return Err(io::Error::other(fault).into());
        }
        let mut command = self.command(&command[0], directory);
        if let Some(output) = output {
            command.stdout(output.try_clone()?).stderr(output);
            // The last lines must say why it has ended.
            command.env("NO_COLOR", "1").env("RUST_BACKTRACE", "0");
        }
        let process = command.stdin(OwnedFd::from(theirs)).spawn()?;
        let child = &mut child.insert(Started { process, _workplace: plan.workplace() }).process;
        drop(command);
        keeper.set_nonblocking(true)?;
        let keeper = UnixStream::from_std(keeper)?;
        let starting = async {
            let mut keeper = BufReader::new(keeper.take(MAX_NAME_BYTES));
            let mut name = String::new();
            let plan = tokio::select! {
                Ok(1..) = keeper.read_line(&mut name) => plan,
                () = until_exists(&ready) => Plan::Unknown(Err(VersionError::EarlierRelease)),
            };
            let name = Some(name.trim().to_owned()).filter(|name| !name.is_empty());
            let it = Introduction { name, ..Introduction::default() };
            let version = read_files(choice, move |choice| choice.started(plan, &it)).await??;
            let line = version.map_or_else(String::new, |version| version.to_string()) + "\n";
            // If the child has ended, its exit code says more.
            drop(keeper.get_mut().get_mut().write_all(line.as_bytes()).await);
            until_exists(&ready).await;
            Ok(version)
        };
        tokio::select! {
            started = starting => started,
            status = child.wait() => Err(Failure::Ended(status?)),
        }
    }

    fn command(&self, file: &OsStr, directory: &Path) -> Command {
        let mut command = Command::new(file);
        command.arg("--data-dir").arg(directory);
        command.arg("--ready-file").arg(directory.join(READY_FILE)).args(&self.flags);
        command.env(CHILD_VARIABLE, "1").env(SUPERVISOR_VARIABLE, process::id().to_string());
        command.env_remove(KEEPER_VARIABLE).env_remove(EXECUTABLE_VARIABLE).kill_on_drop(true);
        command
    }

    /// Runs a version beside the node's own, until it ends or `stop` resolves after its start.
    async fn run_beside(
        &self,
        directory: &Path,
        choice: &Choice,
        stop: impl Future<Output = ()>,
    ) -> Result<(), DaemonError> {
        let (log, mut child) = (directory.join(LOG_FILE), None);
        let running = async {
            create_directory(directory)?;
            let starting = self.start(directory, choice, Some(File::create(&log)?), &mut child);
            timeout(START_LIMIT, starting).await.map_err(io::Error::from)??;
            tokio::select! {
                failure = end_of(&mut child) => Err(failure),
                () = stop => Ok(()),
            }
        };
        let end = running.await;
        kill(&mut child).await;
        end.map_err(|failure| {
            let output = fs::read(&log).unwrap_or_default();
            let output = String::from_utf8_lossy(&output);
            let lines: Vec<_> = output.lines().filter(|line| !line.is_empty()).collect();
            let last_lines = lines[lines.len().saturating_sub(SHOWN_LINES)..].join("\n");
            failed(format!("{failure}\n{last_lines}"))
        })
    }
}

impl Starter for Executable {
    fn store(&self, machine: &Path) -> VersionStore {
        VersionStore::of_executable(machine, self.file.clone())
    }

    fn probe(&self, directory: &Path, choice: Choice) -> Result<(), DaemonError> {
        self.runtime.block_on(self.run_beside(directory, &choice, async {}))
    }

    fn serve_trial(
        self: Arc<Self>,
        config: ProcessConfig,
        choice: Choice,
        stop: oneshot::Receiver<()>,
    ) -> TrialEnd {
        async move { self.run_beside(&config.data_dir, &choice, stop.map(drop)).await }.boxed()
    }
}

/// Checksums take long, and `raft` must get its answers meanwhile.
async fn read_files<T: Send + 'static>(
    choice: &Choice,
    read: impl FnOnce(&Choice) -> T + Send + 'static,
) -> io::Result<T> {
    let choice = choice.clone();
    Ok(spawn_blocking(move || read(&choice)).await?)
}

async fn until_exists(file: &Path) {
    while !file.exists() {
        sleep(READY_INTERVAL).await;
    }
}

/// Writes the ready file of this process. It names the child, if that serves.
fn announce(config: &ProcessConfig, serves: bool) {
    let Some(path) = &config.ready_file else { return };
    let of_child = fs::read(config.data_dir.join(READY_FILE)).ok().filter(|_| serves);
    let ready = of_child.unwrap_or_else(|| format!("{{\"pid\":{}}}\n", process::id()).into());
    if let Err(error) = replace_file(path, &ready) {
        warn!(path = %path.display(), %error, "cannot write the ready file");
    }
}

async fn end_of(child: &mut Option<Started>) -> Failure {
    let child = &mut child.as_mut().expect("it has started").process;
    child.wait().await.map_or_else(Failure::Io, Failure::Ended)
}

async fn terminate(child: &mut Option<Started>) -> Option<ExitStatus> {
    let child = &mut child.as_mut()?.process;
    // There is an id only while it belongs to the child.
    if let Some(id) = child.id().and_then(|id| Pid::from_raw(id.cast_signed())) {
        let _ = kill_process(id, Signal::TERM);
    }
    child.wait().await.ok()
}

async fn kill(child: &mut Option<Started>) {
    if let Some(child) = child {
        // Fails only if it has ended.
        drop(child.process.kill().await);
    }
}

fn exit_code(status: Option<ExitStatus>) -> Option<u8> {
    status?.code()?.try_into().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn flags_are_removed_with_their_values() {
        let words = "--data-dir a --versions --log b --ready-file=c --versions=true --data-dirs";
        let flags = ["--data-dir", "--ready-file", "--versions"];
        assert_eq!(
            without(words.split(' ').map(Into::into), &flags),
            ["--log", "b", "--data-dirs"]
        );
    }
}
