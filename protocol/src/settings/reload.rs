//! On SIGHUP, opens the log file again, reads all settings again, and applies the log filter.

use std::ffi::OsString;
use std::io;

use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::task;
use toml::Table;
use tracing::{error, info, warn};

use super::{DaemonSettings, Loaded, load, log, log_file};

impl<S: DaemonSettings + 'static> Loaded<S> {
    /// Registers the handler for SIGHUP. The returned future handles the signals and never ends.
    ///
    /// # Errors
    /// The system cannot register the handler.
    pub fn reload_on_sighup(
        &self,
    ) -> io::Result<impl Future<Output = ()> + Send + 'static + use<S>> {
        let hangups = signal(SignalKind::hangup())?;
        let arguments = self.arguments.clone();
        Ok(follow::<S>(hangups, arguments, self.table().unwrap_or_default()))
    }
}

async fn follow<S: DaemonSettings + 'static>(
    mut hangups: Signal,
    arguments: Vec<OsString>,
    running: Table,
) {
    while hangups.recv().await.is_some() {
        if let Err(error) = reload::<S>(arguments.clone(), &running).await {
            error!(%error, "SIGHUP: log filter not changed");
        }
    }
}

async fn reload<S: DaemonSettings + 'static>(
    arguments: Vec<OsString>,
    running: &Table,
) -> io::Result<()> {
    // A slow file system must not block the process.
    let read = task::spawn_blocking(move || reread::<S>(arguments)).await;
    let (filter, source, table) = read.map_err(io::Error::other)??;
    match log::set_filter(&filter) {
        Ok(in_force) => info!(filter = in_force, source, "SIGHUP: log filter set"),
        Err(error) => error!(%error, "SIGHUP: log filter not changed"),
    }
    warn_of_changes(running, &table);
    Ok(())
}

/// Returns the log filter, its source, and all settings.
fn reread<S: DaemonSettings>(arguments: Vec<OsString>) -> io::Result<(String, String, Table)> {
    if let Err(error) = log_file::reopen() {
        error!(%error, "SIGHUP: cannot open the log file again; the log continues in this one");
    }
    let loaded = load::<S>(arguments).map_err(io::Error::other)?;
    let table = loaded.table().map_err(io::Error::other)?;
    Ok((loaded.settings.common().log.clone(), loaded.sources.of("log").to_string(), table))
}

/// The log filter is the only setting that can change at runtime.
fn warn_of_changes(running: &Table, now: &Table) {
    let differs = |key: &&String| key.as_str() != "log" && running.get(*key) != now.get(*key);
    let gone = running.keys().filter(|key| !now.contains_key(*key));
    let changed: Vec<_> = now.keys().filter(differs).chain(gone).map(String::as_str).collect();
    if !changed.is_empty() {
        warn!(settings = changed.join(", "), "SIGHUP: changed settings need a restart");
    }
}
