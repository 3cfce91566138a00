//! `outrigger dev --web`: the web server of the project in this directory, which starts again when a file is saved.

use std::collections::BTreeMap;
use std::io;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, SyncSender};
use std::thread::{Builder, JoinHandle};
use std::time::{Duration, Instant, SystemTime};

use anyhow::{Context, Result, anyhow, bail};
use ignore::{DirEntry, WalkBuilder};
use protocol::text_file;
use serde::Deserialize;

use crate::os::error::usage;
use crate::os::output::print;
use crate::os::ports::find_used_tcp;
use crate::supervisor::web::{Condition, ENDPOINTS_VARIABLE, INTERVAL, Server, Web};

const SETTINGS: &str = "outrigger.toml";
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

/// Dropping it stops the server.
pub(super) struct Serving {
    stop: SyncSender<()>,
    thread: Option<JoinHandle<()>>,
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

    /// `endpoints`: the HTTP ports of the nodes, with commas.
    pub(super) fn serve(self, endpoints: String) -> io::Result<Serving> {
        let (stop, stops) = mpsc::sync_channel(1);
        let work = move || self.keep(&endpoints, &stops);
        Ok(Serving { stop, thread: Some(Builder::new().name("web".to_owned()).spawn(work)?) })
    }

    fn keep(mut self, endpoints: &str, stops: &Receiver<()>) {
        let launch = |web: &Web| {
            let host = Ipv4Addr::LOCALHOST.into();
            Some(web.clone().launch(host, |command| _ = command.env(ENDPOINTS_VARIABLE, endpoints)))
        };
        let mut server = Server::new(None, GRACE, HEALTH_INTERVAL);
        let mut files = sources();
        let mut next_look = Instant::now();
        let mut shown = Condition::default();
        server.replace(launch(&self.web));

        while stops.recv_timeout(INTERVAL) == Err(RecvTimeoutError::Timeout) {
            let condition = server.tend().clone();
            if condition.works() && !shown.works() {
                print(&format!("The web server answers at http://127.0.0.1:{}/\n", self.web.port));
            } else if let Some(problem) = condition.problem.as_ref().filter(|_| condition != shown)
            {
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
                    match Self::read(self.port) {
                        Ok(site) => self = site,
                        Err(error) => print(&format!("warning: {error}\n")),
                    }
                    server.replace(launch(&self.web));
                    shown = Condition::default();
                }
            }
        }
    }
}

impl Drop for Serving {
    fn drop(&mut self) {
        let _ = self.stop.try_send(());
        drop(self.thread.take().map(JoinHandle::join));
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
