//! `outrigger dev --web`: the web server of the project in this directory, which starts again when a file is saved.
//!
//! A process of its own keeps the server, and stops it when the cluster's supervisor has ended. So the server outlives `dev --detach`,
//! but no cluster, however that ends.

use std::collections::BTreeMap;
use std::fs::File;
use std::net::Ipv4Addr;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitCode};
use std::time::{Duration, Instant, SystemTime};

use anyhow::{Context, Result, anyhow, bail, ensure};
use clap::Args;
use ignore::{DirEntry, WalkBuilder};
use protocol::text_file;
use serde::Deserialize;
use tokio::time::{sleep, timeout};

use crate::os::error::usage;
use crate::os::logs;
use crate::os::output::print;
use crate::os::ports::find_used_tcp;
use crate::os::signals::StopSignals;
use crate::os::waiting::runtime;
use crate::supervisor::control;
use crate::supervisor::this_executable;
use crate::supervisor::web::{Condition, ENDPOINTS_VARIABLE, INTERVAL, LOCK_FILE, Server, Web};

const SETTINGS: &str = "outrigger.toml";
/// In the directory of a detached cluster.
const LOG_FILE: &str = "web.log";
const MAX_BYTES: u64 = 1 << 20;
/// A server may write other files, such as logs, and must not start again for them.
const SOURCES: &str = "cjs css htm html j2 jinja js jsx mjs mts py toml ts tsx";
const FILE_INTERVAL: Duration = Duration::from_millis(300);
const GRACE: Duration = Duration::from_secs(1);
/// Each request would be a line in the terminal.
const HEALTH_INTERVAL: Duration = Duration::from_hours(24);

/// What `dev` needs of the settings. Their hosts may still be missing.
#[derive(Deserialize)]
struct Settings {
    program: Vec<String>,
    web: Option<Vec<String>>,
    web_port: Option<u16>,
    web_health: Option<String>,
}

pub(super) struct Site {
    pub(super) program: Vec<String>,
    web: Web,
    /// In place of that of the settings.
    port: Option<u16>,
}

/// Arguments of the process that keeps the server.
#[derive(Args, Debug)]
pub(crate) struct KeepSite {
    /// Of the cluster.
    directory: PathBuf,
    /// The HTTP ports of the nodes, with commas.
    endpoints: String,
    #[arg(long)]
    port: Option<u16>,
    /// Ends if the first server ends before it has answered.
    #[arg(long)]
    detached: bool,
}

impl Site {
    pub(super) fn open(port: Option<u16>) -> Result<Self> {
        let site = Self::read(port).map_err(usage)?;
        if let Some(used) = find_used_tcp(site.web.port, None) {
            bail!("{used}. Stop it, or give the web server another port: --web=PORT");
        }
        Ok(site)
    }

    fn read(port: Option<u16>) -> Result<Self> {
        let text = text_file::read(Path::new(SETTINGS), MAX_BYTES).map_err(|error| {
            anyhow!("cannot read {SETTINGS}: {error}. Run this in the directory of a project; `outrigger init --web` writes one")
        })?;
        let invalid = |error: &dyn std::fmt::Display| anyhow!("{SETTINGS}: {error}");
        let settings: Settings = toml::from_str(&text).map_err(|error| invalid(&error))?;

        let Settings { program, web, web_port, web_health } = settings;
        let web = Web::of(web.as_deref(), port.or(web_port), web_health.as_deref());
        let web = web.map_err(|error| invalid(&error))?.with_context(|| {
            format!(r#"{SETTINGS} names no web server. Add its command, such as: web = ["node", "web.ts"]"#)
        })?;
        Ok(Self { program, web, port })
    }

    fn keeper(&self, directory: &Path, endpoints: &str) -> Result<Command> {
        let lock = File::create(directory.join(LOCK_FILE))?;
        lock.lock()?;

        let mut command = Command::new(this_executable()?);
        command.arg("keep-site").arg(directory).arg(endpoints);
        command.args(self.port.map(|port| format!("--port={port}")));
        // As its input, the keeper holds the lock from its first moment to its last.
        command.stdin(lock).process_group(0);
        Ok(command)
    }

    /// The server writes to this terminal.
    pub(super) fn serve(&self, directory: &Path, endpoints: &str) -> Result<Child> {
        Ok(self.keeper(directory, endpoints)?.spawn()?)
    }

    /// Returns when the server answers.
    pub(super) async fn serve_detached(
        &self,
        directory: &Path,
        endpoints: &str,
        limit: Duration,
    ) -> Result<()> {
        let path = directory.join(LOG_FILE);
        let log = File::create(&path)?;
        let mut command = self.keeper(directory, endpoints)?;
        let mut keeper = command.arg("--detached").stdout(log.try_clone()?).stderr(log).spawn()?;

        let deadline = Instant::now() + limit;
        while !self.web.answers() {
            ensure!(
                keeper.try_wait()?.is_none() && Instant::now() < deadline,
                "the web server does not answer on the port {}:\n{}",
                self.web.port,
                logs::tail(&path, 20)
            );
            sleep(INTERVAL).await;
        }
        print(&format!("{}. Its log is {}\n", self.greeting(), path.display()));
        Ok(())
    }

    fn greeting(&self) -> String {
        format!("The web server answers at http://127.0.0.1:{}/", self.web.port)
    }
}

impl KeepSite {
    pub(crate) fn run(&self) -> Result<ExitCode> {
        runtime()?.block_on(self.keep()).map(|()| ExitCode::SUCCESS)
    }

    async fn keep(&self) -> Result<()> {
        let mut stops = StopSignals::listen()?;
        let supervisor = control::find(Some(&self.directory))?;
        let mut site = Site::read(self.port)?;

        let launch = |web: &Web| {
            let prepare =
                |command: &mut Command| _ = command.env(ENDPOINTS_VARIABLE, &self.endpoints);
            Some(web.clone().launch(Ipv4Addr::LOCALHOST.into(), prepare))
        };
        let mut server = Server::new(None, GRACE, HEALTH_INTERVAL);
        let mut files = sources();
        let mut next_look = Instant::now();
        let mut shown = Condition::default();
        let mut has_worked = false;
        server.replace(launch(&site.web));

        while timeout(INTERVAL, stops.recv()).await.is_err() && supervisor.is_running() {
            let condition = server.tend().clone();
            has_worked |= condition.works();
            if condition.works() && !shown.works() {
                print(&format!("{}\n", site.greeting()));
            } else if let Some(problem) = condition.problem.as_ref().filter(|_| condition != shown)
            {
                ensure!(
                    has_worked || !self.detached || condition.ends == 0,
                    "the web server {problem}"
                );
                let next =
                    if condition.ends > 0 { ". It starts again when you save a file" } else { "" };
                print(&format!("The web server {problem}{next}.\n"));
            }
            // Each further start would print the same traceback.
            if condition.ends > 0 {
                server.replace(None);
            }
            shown = condition;

            let began = Instant::now();
            if began >= next_look {
                let before = std::mem::replace(&mut files, sources());
                next_look = Instant::now() + FILE_INTERVAL.max(10 * began.elapsed());
                if before != files {
                    match Site::read(self.port) {
                        Ok(saved) => site = saved,
                        Err(error) => print(&format!("warning: {error}\n")),
                    }
                    server.replace(launch(&site.web));
                    shown = Condition::default();
                }
            }
        }
        Ok(())
    }
}

/// Returns when each source file was written.
fn sources() -> BTreeMap<PathBuf, SystemTime> {
    let is_own = |item: &DirEntry| {
        let is_foreign =
            ["pyvenv.cfg", "supervisor.lock"].map(|name| item.path().join(name).exists());
        item.depth() == 0 || item.file_name() != "node_modules" && !is_foreign.contains(&true)
    };
    let written = |item: DirEntry| {
        let kind = item.path().extension()?.to_str()?;
        SOURCES.split(' ').find(|source| kind.eq_ignore_ascii_case(source))?;
        Some((item.path().to_owned(), item.path().metadata().ok()?.modified().ok()?))
    };

    // What git ignores counts, too: it can be the output of a build, which the server runs.
    let mut walk = WalkBuilder::new(".");
    walk.standard_filters(false).hidden(true).filter_entry(is_own);
    walk.build().flatten().filter_map(written).collect()
}
