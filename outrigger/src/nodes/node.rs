//! `outrigger node`: one node of a cluster on several machines.

mod all_new;
mod archive;
mod config;
mod founding;
mod key_source;
pub(crate) mod new_cluster;
mod others;
mod waiting;

use std::ffi::OsString;
use std::net::{IpAddr, Ipv4Addr, UdpSocket};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Result, anyhow, bail, ensure};
use clap::Args;
use protocol::keys;
use protocol::settings::{Common, log};
use raft::membership::identity;
use raft::process::{ARCHIVER_VARIABLE, MAX_FIRST_INDEX};
use serde::Serialize;

use self::archive::ArchiveArgs;
use self::config::Config;
use crate::backups::restore::{Fetched, Restore, SUCCESSOR_FILE};
use crate::backups::succession;
use crate::os::error::usage;
use crate::os::files::real_path;
use crate::os::output::succeed_with;
use crate::os::ports;
use crate::supervisor::control::{self, ControlError};
use crate::supervisor::{self, Bootstrap, NodeProvider, NodeSettings, Programs, lock};

const DEFAULT_PORT_BASE: u16 = 6000;

/// Arguments of `outrigger node` and `outrigger new-cluster`.
#[derive(Args, Debug, Serialize)]
pub(crate) struct Node {
    /// Data directory of the node. It is created if it does not exist
    /// [default: `data_dir` in the file of --config]
    #[arg(value_name = "DIR")]
    data_dir: Option<PathBuf>,
    /// TOML file for the whole node: these settings, and those of raft, member and state-machine.
    /// Write names with underscores (`port_base = 6000`)
    #[arg(long, value_name = "FILE", env = "OUTRIGGER_CONFIG")]
    #[serde(skip)]
    config: Option<PathBuf>,
    /// Another node to join: its host name or address, with its gossip port if that is not 6000.
    /// Give several, separated by commas, in case one of them is down
    #[arg(long, value_name = "HOST", value_delimiter = ',', value_parser = host)]
    join: Vec<String>,
    /// Token for the first start of a node that joins. `outrigger token join` prints one. Prefer
    /// the environment variable: other users can see flags
    #[arg(long, value_name = "TOKEN", env = "OUTRIGGER_JOIN_TOKEN", hide_env_values = true)]
    #[serde(skip)]
    join_token: Option<String>,
    /// Begin the cluster with saved data: a file from `outrigger save`, an archive, also in a bucket, or the directory
    /// of a stopped node. For `new-cluster`, and for --bootstrap if-all-new
    #[arg(long, value_name = "PATH")]
    load: Option<PathBuf>,
    /// With an archive: begin at this entry or time, such as 10m for ten minutes ago, or
    /// 2026-05-04T14:30:00Z [default: its end]
    #[arg(long, value_name = "WHEN")]
    until: Option<String>,
    /// With a bucket: the id of the old cluster. The restore stops it for good, and waits for its last
    /// writes. It is needed if --archive has the prefix of that cluster. For a test, leave both out
    #[arg(long, value_name = "ID", value_delimiter = ',', value_parser = succession::cluster_id)]
    replaces: Vec<String>,
    /// With --load: continue at this index, for clients that cannot read 16 digits. It must be higher than
    /// any index or revision that a client of the old cluster has seen [default: the time in microseconds]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..=MAX_FIRST_INDEX))]
    first_index: Option<u64>,
    /// IP address to listen on [default: 127.0.0.1]
    #[arg(long, value_name = "IP", env = "OUTRIGGER_BIND")]
    bind: Option<IpAddr>,
    /// Host name or address at which the other nodes reach this one [default: --bind]
    #[arg(long, value_name = "HOST", env = "OUTRIGGER_ADVERTISE")]
    advertise: Option<String>,
    /// Name of the node, for display [default: the host name, and the port if it is not 6000]
    #[arg(long, env = "OUTRIGGER_NAME")]
    name: Option<String>,
    /// First port of the node
    #[arg(long, value_name = "PORT", env = "OUTRIGGER_PORT_BASE", default_value_t = DEFAULT_PORT_BASE, value_parser = clap::value_parser!(u16).range(1..=65_000))]
    port_base: u16,
    /// File with the cluster key [default: cluster.key in DIR]
    #[arg(long, value_name = "FILE", env = "OUTRIGGER_KEY_FILE")]
    key_file: Option<PathBuf>,
    /// File that something else manages, such as a Kubernetes Secret. The key file follows it: if it gets
    /// another key, the nodes change over without a pause
    #[arg(long, value_name = "FILE", conflicts_with = "join_token")]
    key_source: Option<PathBuf>,
    /// Begin a cluster without `outrigger new-cluster`, if this node does not belong to one yet
    #[arg(long, value_name = "WHEN", value_enum)]
    bootstrap: Option<Bootstrap>,
    #[command(flatten)]
    #[serde(flatten)]
    archive: ArchiveArgs,
    /// Write the logs to DIR/log instead of standard error
    #[arg(long)]
    log_files: bool,
    /// Time limit for a normal stop, in seconds. Then the processes are killed
    #[arg(long, value_name = "S", default_value_t = 20)]
    stop_grace_s: u64,
    #[command(flatten)]
    #[serde(flatten)]
    common: Common,
    #[command(flatten)]
    #[serde(flatten)]
    programs: Programs,
}

impl Node {
    /// Carries out the restore that the settings describe.
    fn restore(
        &self,
        source: &Path,
        programs: Option<&Programs>,
        directory: &Path,
    ) -> Result<Fetched> {
        let (until, target) = (self.until.as_deref(), self.archive.prefix()?);
        let id_file = directory.join(SUCCESSOR_FILE);
        Restore { source, until, replaces: &self.replaces, target, id_file, programs }
            .fetch(directory)
    }

    /// Whoever has given a flag of a restore does not want an empty cluster.
    fn check_without_load(&self) -> Result<()> {
        ensure!(self.until.is_none(), usage("--until needs --load ARCHIVE"));
        ensure!(self.replaces.is_empty(), usage("--replaces needs --load ARCHIVE"));
        ensure!(self.first_index.is_none(), usage("--first-index needs --load"));
        Ok(())
    }
}

/// The only node of this supervisor.
struct OneNode(NodeSettings);

impl NodeProvider for OneNode {
    fn directory(&self) -> PathBuf {
        self.0.dir.clone()
    }

    fn node(&mut self, number: usize) -> Result<NodeSettings> {
        ensure!(number <= 1, "this is a single node. Start another one on its own machine");
        Ok(self.0.clone())
    }

    fn replace(&mut self, _program: &[String]) -> Result<()> {
        bail!("change the program in the settings of the service, and restart it")
    }

    fn is_whole_cluster(&self) -> bool {
        false
    }
}

/// Runs the node. `arguments` begins with the word `node`. Its log begins with `warnings`.
pub(crate) fn run(arguments: &[OsString], warnings: Vec<String>) -> Result<ExitCode> {
    let config = Config::read(arguments)?;
    log::install(&config.given.common);
    for warning in [warnings, config.warnings()].concat() {
        tracing::warn!("{warning}");
    }
    if config.given.common.print_config {
        return succeed_with(&config.to_text());
    }
    let Config { given, mut node, etcd_port, .. } = config;
    let directory = real_path(&node.dir)?;
    match control::find(Some(&directory)) {
        Ok(found) => {
            let (place, pid) = (directory.display(), found.description.supervisor);
            bail!(
                "the node in {place} is already running (process {pid}). To stop it: {} stop --data \
                 {place}",
                crate::os::shell::invoked_as()
            );
        }
        // Nodes of other users have other directories.
        Err(ControlError::NoneRuns | ControlError::NotThere { .. } | ControlError::Hidden(_)) => {}
        Err(error) => return Err(error.into()),
    }
    check_arguments(&node)?;
    given.archive.use_secrets();
    if !identity::exists(&node.dir.join("raft")) {
        given.archive.check()?;
    }
    let _lock = lock(&directory)?;
    if let Some(used) = ports::find_used(node.port_base, node.bind) {
        bail!("{used}. Stop it, or use other ports: --port-base");
    }
    if let Some(used) = etcd_port.and_then(|port| ports::find_used_tcp(port, node.bind)) {
        bail!("{used}. Stop it, or use another port: --raft-flags='--etcd-port N'");
    }
    if let Some(source) = &given.key_source {
        key_source::follow(source, &node)?;
        node.variables.push((keys::SOURCE_VARIABLE, source.into()));
    }
    founding::decide(&given, &mut node, &directory)?;
    node.variables.extend(given.archive.archive.is_some().then(|| (ARCHIVER_VARIABLE, "1".into())));
    let _archiver = given.archive.keep(directory)?;
    let grace = Duration::from_secs(given.stop_grace_s);
    supervisor::run(OneNode(node), 1, grace)
}

/// Finds mistakes that would otherwise only appear in the log.
fn check_arguments(node: &NodeSettings) -> Result<()> {
    check_directory(&node.dir)?;
    check_owner(&node.dir)?;
    // Only at the first start. Later, the node can vote even if its program is missing.
    let is_new = !identity::exists(&node.dir.join("raft"));
    if is_new {
        node.programs.check()?;
    }
    let bind = node.bind.unwrap_or(Ipv4Addr::LOCALHOST.into());
    UdpSocket::bind((bind, 0))
        .map(drop)
        .map_err(|error| anyhow!("cannot listen on {bind} (--bind): {error}"))
}

fn check_directory(directory: &Path) -> Result<()> {
    if directory.exists() && !directory.is_dir() {
        let path = directory.display();
        return Err(usage(format!(
            "{path} is a file, not a directory. Name the directory of the node first: node DIR -- PROGRAM"
        )));
    }
    Ok(())
}

/// The new files would belong to root, and stop the node at its next start as its own user.
fn check_owner(directory: &Path) -> Result<()> {
    let owner = directory.join("raft").metadata().map_or(0, |found| found.uid());
    // Some file systems give the files of root to another user.
    let is_same = || {
        tempfile::tempfile_in(directory)
            .and_then(|new| new.metadata())
            .is_ok_and(|new| new.uid() == owner)
    };
    ensure!(
        owner == 0 || !rustix::process::geteuid().is_root() || is_same(),
        usage(format!(
            "the files in {0} belong to the user {owner}, who could not use those that root writes. Start the node as that user, \
             with sudo -u '#{owner}'. To run it as root from now on: chown -R root {0}",
            directory.display()
        ))
    );
    Ok(())
}

/// Fills in the defaults that depend on other settings.
fn settings(node: &mut Node, dir: PathBuf) -> NodeSettings {
    let join_token = node.join_token.clone().filter(|token| !token.trim().is_empty());
    let joins = !node.join.is_empty() || join_token.is_some();
    let is_introducer = node.bootstrap.map_or(!joins, |when| when != Bootstrap::Never);
    let name = node.name.as_deref().map(str::trim).filter(|name| !name.is_empty());
    let name = name.map_or_else(|| default_name(node.port_base), str::to_owned);
    NodeSettings {
        name: node.name.insert(name).clone(),
        dir,
        port_base: node.port_base,
        raft_port: None,
        bind: node.bind,
        advertise: node.advertise.clone(),
        seeds: node.join.iter().cloned().map(with_port).collect(),
        key_file: node.key_file.clone(),
        join_token,
        is_introducer,
        programs: node.programs.clone(),
        logs_to_stderr: !node.log_files,
        ..NodeSettings::default()
    }
}

/// Returns the host name. With another port base than the default, adds the port.
fn default_name(port_base: u16) -> String {
    let uname = rustix::system::uname();
    let host = uname.nodename().to_string_lossy();
    if port_base == DEFAULT_PORT_BASE { host.into_owned() } else { format!("{host}-{port_base}") }
}

/// Checks a value of `--join`, for clap.
fn host(text: &str) -> Result<String, &'static str> {
    let host = text.trim();
    if host.is_empty() || host.contains(['/', ' ']) {
        return Err("write HOST or HOST:GOSSIP_PORT, without http://. Separate several by commas");
    }
    Ok(host.to_owned())
}

/// Adds the default gossip port to a host name or address without one.
fn with_port(host: String) -> String {
    let port = DEFAULT_PORT_BASE;
    match host.parse::<IpAddr>() {
        Ok(IpAddr::V6(address)) => format!("[{address}]:{port}"),
        _ if host.contains(':') && !host.ends_with(']') => host,
        _ => format!("{host}:{port}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn gossip_port_is_added_to_a_host() {
        for (host, expected) in [
            ("node2", "node2:6000"),
            ("node2:7000", "node2:7000"),
            ("10.0.0.2", "10.0.0.2:6000"),
            ("[::1]", "[::1]:6000"),
            ("::1", "[::1]:6000"),
            ("[::1]:7000", "[::1]:7000"),
        ] {
            assert_eq!(with_port(host.to_owned()), expected);
        }
    }
}
