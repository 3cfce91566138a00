//! The service `outrigger-web`: runs the web server of the release that the cluster has switched to.
//!
//! It follows the files of its host, and takes no orders. So it also follows a rollback, and a deployment that was
//! interrupted. A deployment can only [hold](super::web::hold) it back from one release, to take one host at a time.

use std::fs::{self, File};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Command, ExitCode};
use std::sync::mpsc::{self, Receiver, RecvTimeoutError};
use std::time::{Duration, Instant};

use anyhow::Result;
use protocol::keys::KEY_FILE;

use super::users::User;
use super::{PATH, node, trees};
use crate::deploy::env_file::Value;
use crate::deploy::messages::WebState;
use crate::deploy::release::named_by;
use crate::deploy::setup::{self, DATA, LIBRARIES, SCRIPT, variables_in};
use crate::deploy::sum_of;
use crate::os::output::print;
use crate::os::signals::StopSignals;
use crate::os::waiting::runtime;
use crate::supervisor::web::{
    AUTHORITY_VARIABLE, ENDPOINTS_VARIABLE, INTERVAL, Launch, SILENCE_LIMIT, Server,
    TOKEN_VARIABLE, Web,
};

/// Without a hyphen, because the unit `outrigger@web` would take `outrigger-web`.
pub(super) const USER: &str = "outrigger_web";
/// systemd removes this directory when the service ends.
pub(super) const STATE: &str = "/run/outrigger-web/state.json";
pub(super) const TOKEN: &str = "/run/outrigger-web/token";
/// It names a release, and counts while it is locked.
pub(super) const HOLD: &str = "/run/outrigger-web.hold";
/// It names a release whose server has failed on another host.
pub(super) const LASTING_HOLD: &str = "/run/outrigger-web/hold";

pub(super) const GRACE: Duration = Duration::from_secs(10);
const HEALTH_INTERVAL: Duration = Duration::from_secs(10);
/// All hosts use one name, so that they share their idempotency keys.
const MAKE_TOKEN: &str = "token write --name web --ttl-s 86400";
const TOKEN_INTERVAL: Duration = Duration::from_mins(10);
const TOKEN_RETRY: Duration = Duration::from_secs(2);

/// All that makes a server. If a part changes, the server is replaced.
pub(super) struct Wanted {
    release: String,
    pub(super) web: Web,
    variables: String,
    endpoints: String,
}

impl Wanted {
    /// Returns `None` for a release without a web server.
    pub(super) fn of(release: &str) -> Option<Self> {
        let web = fs::read(trees::path_of(release).join(setup::WEB)).ok()?;
        Some(Self {
            release: release.to_owned(),
            web: serde_json::from_slice(&web).ok()?,
            variables: fs::read_to_string(setup::VARIABLES).unwrap_or_default(),
            endpoints: fs::read_to_string(setup::WEB_ENDPOINTS).unwrap_or_default(),
        })
    }

    pub(super) fn sum(&self) -> String {
        sum_of([&self.release, &self.variables, &self.endpoints])
    }

    pub(super) fn launch(
        self,
        user: User,
        host: IpAddr,
        more: impl FnOnce(&mut Command),
    ) -> Launch {
        let directory = trees::path_of(&self.release);
        let (_, libraries) = named_by(&directory.join(SCRIPT)).unwrap_or_default();
        let path =
            format!("{LIBRARIES}/{libraries}/bin:{LIBRARIES}/{libraries}/node_modules/.bin:{PATH}");
        let text =
            |(name, value)| if let Value::Text(text) = value { Some((name, text)) } else { None };

        self.web.launch(host, |command| {
            command.current_dir(directory).uid(user.id).gid(user.group);
            command.env_clear().env("LANG", "C.UTF-8");
            command.envs(variables_in(&self.variables).into_iter().filter_map(text));
            command.env("PATH", path).env(ENDPOINTS_VARIABLE, self.endpoints.trim());
            command.env(AUTHORITY_VARIABLE, setup::WEB_AUTHORITY).env(TOKEN_VARIABLE, TOKEN);
            more(command);
        })
    }
}

/// The token in the file, which clients read again.
struct Token {
    /// The cluster key with which it was made.
    key: String,
    due: Instant,
    problem: Option<String>,
}

impl Token {
    fn renew(&mut self, user: User) {
        // A new node has no key yet.
        let Ok(key) = fs::read_to_string(Path::new(DATA).join(KEY_FILE)) else { return };
        if key == self.key && Instant::now() < self.due {
            return;
        }

        let words: Vec<_> = MAKE_TOKEN.split(' ').map(str::to_owned).collect();
        let written = node::run_command(&words).and_then(|token| {
            trees::replace(Path::new(TOKEN), token.as_bytes(), 0o640, user.group)
        });
        self.problem = written.err().map(|error| format!("gets no new token: {error}"));
        self.due =
            Instant::now() + if self.problem.is_some() { TOKEN_RETRY } else { TOKEN_INTERVAL };
        self.key = key;
    }
}

pub(crate) fn keep_web() -> Result<ExitCode> {
    let user = User::named(USER)?;
    let (stop, stops) = mpsc::sync_channel(1);

    runtime()?.block_on(async {
        let mut signals = StopSignals::listen()?;
        let mut keeping = protocol::task::spawn_blocking(move || keep(user, &stops));
        tokio::select! {
            ended = &mut keeping => ended?,
            () = signals.recv() => {
                let _ = stop.try_send(());
                keeping.await?;
            }
        }
        Ok(ExitCode::SUCCESS)
    })
}

fn keep(user: User, stops: &Receiver<()>) {
    let own = own_address();
    let any = if own.is_some_and(|own| own.is_ipv6()) {
        Ipv6Addr::UNSPECIFIED.into()
    } else {
        Ipv4Addr::UNSPECIFIED.into()
    };
    let mut server = Server::new(own, GRACE, HEALTH_INTERVAL);
    let mut token = Token { key: String::new(), due: Instant::now(), problem: None };
    let mut follower = Follower::new();
    let mut state = WebState::default();
    let mut written = None;

    while stops.recv_timeout(INTERVAL) == Err(RecvTimeoutError::Timeout) {
        token.renew(user);

        let wanted = follower.release().and_then(Wanted::of);
        let sum = wanted.as_ref().map(Wanted::sum);
        if sum != state.sum {
            let news = wanted
                .as_ref()
                .map(|it| format!("starting the web server of the release {}", it.release));
            print(&format!("{}\n", news.as_deref().unwrap_or("stopping the web server")));
            state.sum = sum;
            state.port = wanted.as_ref().map(|it| it.web.port);
            let host = wanted.as_ref().and_then(|it| it.web.loopback_of_proxy()).unwrap_or(any);
            server.replace(wanted.map(|it| it.launch(user, host, |_| ())));
        }

        state.kept = follower.kept();
        let condition = server.tend();
        if let Some(problem) = condition.problem.as_ref().filter(|_| *condition != state.condition)
        {
            print(&format!("the web server {problem}\n"));
        }
        state.condition.clone_from(condition);
        state.token_problem.clone_from(&token.problem);

        if written.as_ref() != Some(&state) {
            let json = serde_json::to_vec(&state).unwrap_or_default();
            written = trees::replace(Path::new(STATE), &json, 0o644, 0).ok().map(|_| state.clone());
        }
    }
}

fn own_address() -> Option<IpAddr> {
    let settings: toml::Table = fs::read_to_string(setup::NODE).ok()?.parse().ok()?;
    settings.get("bind")?.as_str()?.parse().ok()
}

/// Finds the release whose server should run.
struct Follower {
    /// A host that was down may have missed a rollback. So at first it waits until its node has caught up, or until then.
    doubts_until: Option<Instant>,
    /// The node's version, and its release.
    known: Option<(String, String)>,
    /// Whether a lasting hold keeps it at an earlier version.
    is_kept: bool,
}

impl Follower {
    fn new() -> Self {
        Self { doubts_until: Some(Instant::now() + SILENCE_LIMIT), known: None, is_kept: false }
    }

    fn release(&mut self) -> Option<&str> {
        self.doubts_until.take_if(|end| Instant::now() >= *end || node::is_ready());
        let version = trees::needed_version().filter(|_| self.doubts_until.is_none());

        self.is_kept = false;
        if self.known.as_ref().map(|(known, _)| known) != version.as_ref() {
            let release = version.as_deref().and_then(trees::release_of);
            let successor = release.as_deref().filter(|_| self.known.is_some());
            self.is_kept = successor.is_some_and(|release| names(LASTING_HOLD, release));
            if !self.is_kept && !successor.is_some_and(is_held) {
                self.known = version.zip(release);
            }
        }
        self.known.as_ref().map(|(_, release)| release.as_str())
    }

    fn kept(&self) -> Option<String> {
        self.known.clone().filter(|_| self.is_kept).map(|(_, release)| release)
    }
}

fn names(file: &str, release: &str) -> bool {
    fs::read_to_string(file).is_ok_and(|text| text == release)
}

fn is_held(release: &str) -> bool {
    let is_locked = File::open(HOLD).is_ok_and(|file| file.try_lock_shared().is_err());
    is_locked && names(HOLD, release)
}
