//! What a deployment does with the web server of a host. [Its service](super::web_keeper) does the rest.

use std::fs::{self, File};
use std::net::{IpAddr, Ipv4Addr, TcpListener};
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::Mutex;
use std::time::{Duration, Instant};

use anyhow::{Result, bail, ensure};

use super::users::User;
use super::web_keeper::{GRACE, HOLD, LASTING_HOLD, STATE, TOKEN, USER, Wanted};
use super::{Unfinished, command, last_lines, locked, run, service, trees};
use crate::deploy::messages::WebState;
use crate::deploy::setup::{EXECUTABLE, WEB_UNIT};
use crate::os::ports::find_used_tcp;
use crate::os::waiting::pause;
use crate::supervisor::web::{Condition, INTERVAL, SILENCE_LIMIT, Server};

const NAME: &str = "outrigger-web.service";
/// `status` tells of an end for so long, although the server works again.
const REMEMBERED: Duration = Duration::from_mins(5);
/// The old server may keep its port, and then the new one has its time.
const AWAIT_LIMIT: Duration =
    GRACE.saturating_add(SILENCE_LIMIT).saturating_add(Duration::from_secs(5));

fn systemctl(arguments: &[&str]) -> Result<String> {
    run(command("systemctl", arguments).arg(NAME))
}

/// The service stays when `web` is removed, because a rollback can bring that back.
fn is_installed() -> bool {
    Path::new(WEB_UNIT).exists()
}

/// Returns `None` if the service does not run.
pub(super) fn look() -> Option<WebState> {
    serde_json::from_slice(&fs::read(STATE).ok()?).ok()
}

pub(super) fn check_port(port: u16) -> Result<()> {
    let is_ours = look().is_some_and(|state| state.port == Some(port));
    match find_used_tcp(port, Some(Ipv4Addr::UNSPECIFIED.into())).filter(|_| !is_ours) {
        Some(used) => bail!("{used}, so the web server cannot listen. Stop it, or set web_port"),
        None => Ok(()),
    }
}

/// Lets the installed executable run the service, if the host has that.
pub(super) fn start() -> Result<()> {
    if !is_installed() {
        return Ok(());
    }
    User::find_or_create(USER)?;
    systemctl(&["is-enabled"]).or_else(|_disabled| systemctl(&["enable"]))?;

    let process = systemctl(&["show", "--value", "--property", "MainPID"])?;
    let inode = |file: &str| fs::metadata(file).ok().map(|found| found.ino());
    if inode(&format!("/proc/{process}/exe")) != inode(EXECUTABLE) {
        run(&mut command("systemctl", &["daemon-reload"]))?;
        systemctl(&["restart"])?;
    }
    Ok(())
}

pub(super) fn disable() -> Result<()> {
    if is_installed() { systemctl(&["disable", "--now"]).map(drop) } else { Ok(()) }
}

/// Until the returned file is closed, the host keeps its present server although the cluster runs this release.
pub(super) fn hold(release: &str) -> Result<File> {
    fs::write(HOLD, release)?;
    let file = File::open(HOLD)?;
    file.lock()?;
    Ok(file)
}

/// The same, until the next deployment of this release, or the next start of the service.
pub(super) fn hold_lastingly(release: &str) -> Result<()> {
    Ok(fs::write(LASTING_HOLD, release)?)
}

/// Starts the server of a release on a free port, and stops it again. Any answer counts, because it meets the old tables.
pub(super) fn try_release(unfinished: &Mutex<Unfinished>, release: &str) -> Result<()> {
    let Some(mut wanted) = Wanted::of(release) else { return Ok(()) };
    let began = Instant::now();
    while !Path::new(TOKEN).exists() {
        ensure!(
            began.elapsed() < SILENCE_LIMIT,
            "the web server gets no token.\n{}",
            service::journal_of(NAME)
        );
        pause(INTERVAL);
    }

    let host = IpAddr::from(Ipv4Addr::LOCALHOST);
    wanted.web.port = TcpListener::bind((host, 0))?.local_addr()?.port();
    let output = tempfile::NamedTempFile::new_in("/run")?;
    let stdout = output.as_file().try_clone()?;
    let stderr = stdout.try_clone()?;
    let launch = wanted
        .launch(User::named(USER)?, host, |command| _ = command.stdout(stdout).stderr(stderr));

    let mut server = Server::new(None, Duration::ZERO, SILENCE_LIMIT);
    server.replace(Some(launch));
    let problem = loop {
        let Condition { status, problem, .. } = server.tend().clone();
        locked(unfinished).group = server.group();
        if status.is_some() || problem.is_some() {
            break problem.filter(|_| status.is_none());
        }
        pause(INTERVAL);
    };
    drop(server);
    locked(unfinished).group = None;

    let Some(problem) = problem else { return Ok(()) };
    bail!(
        "the web server of this release {problem}. The end of its output:\n{}\n\
         The cluster keeps its version. If that server can start only with the new version, add --force",
        last_lines(&fs::read(output.path())?)
    )
}

/// Waits for the server of this release, or else for the present one. Returns why it does not work.
pub(super) fn await_release(release: Option<&str>) -> Option<String> {
    if release.is_some() {
        drop(fs::remove_file(LASTING_HOLD));
    }

    let began = Instant::now();
    loop {
        let release = release.map(str::to_owned).or_else(|| look()?.kept).or_else(needed_release);
        let wanted = release.as_deref().and_then(Wanted::of)?.sum();
        let state = look().filter(|state| state.sum.as_ref() == Some(&wanted));
        let condition = state.map_or_default(|state| state.condition);
        if condition.works() {
            return None;
        }

        // After its first end, it gets a second try.
        let is_hopeless = condition.problem.is_some() && condition.ends != 1;
        if is_hopeless || began.elapsed() > AWAIT_LIMIT {
            let problem = condition.problem.as_deref().unwrap_or("has not started");
            return Some(format!("{problem}. The end of its log:\n{}", service::journal_of(NAME)));
        }
        pause(INTERVAL);
    }
}

fn needed_release() -> Option<String> {
    trees::release_of(&trees::needed_version()?)
}

/// For `status`. The node calls this, and may not read the server's output.
pub(super) fn warning() -> Option<String> {
    let Some(WebState { condition, kept, token_problem, .. }) = look() else {
        let is_wanted =
            is_installed() && needed_release().as_deref().and_then(Wanted::of).is_some();
        return is_wanted.then(|| {
            format!("the web server does not run, because its service is stopped. On that host: systemctl start {NAME}")
        });
    };

    let age = Duration::from_millis(protocol::wall_clock_ms().saturating_sub(condition.ended_ms));
    let recent_end = (age < REMEMBERED)
        .then(|| "has ended in the last five minutes, and was started again".to_owned());
    let outdated = kept.map(|_| {
        "is still that of the previous version, because the new one has failed on another host"
            .to_owned()
    });
    let problem = condition.problem.or(token_problem).or(outdated).or(recent_end)?;
    Some(format!("the web server {problem}. See `outrigger logs --remote`"))
}
