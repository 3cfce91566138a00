//! A cluster on this machine: its directory, its settings, and the process that supervises it.

use std::fs;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::{Result, anyhow, bail, ensure};
use protocol::keys::KEY_FILE;
use protocol::member::MAX_SEEDS;
use protocol::settings::stop_with_supervisor;
use protocol::text_file;
use serde::{Deserialize, Serialize};

use crate::nodes::dev_arguments::Dev;
use crate::os::files::real_path;
use crate::os::files::replace_with;
use crate::os::ports::RAFT_OFFSET;
use crate::os::sweeper;
use crate::supervisor::{
    Bootstrap, NodeProvider, NodeSettings, Programs, STOP_GRACE, first_index_variable, lock, run,
};

pub(crate) const LOG_FILE: &str = "outrigger.log";
const CLUSTER_FILE: &str = "cluster.json";
/// Raft addresses of the nodes, for clients.
const ENDPOINTS_FILE: &str = "endpoints";
const MAX_FILE_BYTES: u64 = 16 << 20;
const DEFAULT_NODES: u16 = 3;
const MAX_NODES: u16 = 20;
const DEFAULT_PORT_BASE: u16 = 6000;
const PORTS_PER_NODE: u16 = 10;

/// Settings of a cluster, stored in `cluster.json` in its directory.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Cluster {
    #[serde(skip)]
    pub(crate) directory: PathBuf,
    /// The nodes have no data yet.
    #[serde(skip)]
    pub(crate) is_new: bool,
    /// The directory is deleted at the end.
    pub(crate) is_temporary: bool,
    pub(crate) nodes: u16,
    pub(crate) port_base: u16,
    /// Relative paths of the program begin here.
    called_from: PathBuf,
    pub(crate) programs: Programs,
    /// Saved file, or directory of a node, with the initial state. `None` after it was loaded.
    pub(crate) load: Option<PathBuf>,
    /// The index at which the loaded state continues.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    first_index: Option<u64>,
    /// It has begun empty, with a release that checks migrations. So its log has none that would be refused.
    #[serde(default)]
    has_checked_migrations: bool,
}

impl Cluster {
    /// Finds the cluster for these arguments, or defines a new one.
    pub(crate) fn open(dev: &Dev) -> Result<Self> {
        let Some(directory) = &dev.data else {
            let directory = sweeper::private_directory("dev")?.keep();
            return Self::define(dev, directory);
        };
        let directory = real_path(directory)?;
        let place = directory.display();
        let mut cluster = if directory.join(CLUSTER_FILE).exists() {
            Self::read(&directory)?
        } else if directory.join(ENDPOINTS_FILE).exists() {
            Self::from_endpoints(dev, &directory)?
        } else {
            return Self::define(dev, directory);
        };
        // A temporary directory remains if its supervisor was killed. The user now
        // wants to keep it.
        cluster.is_temporary = false;
        ensure!(dev.load.is_none(), "{place} has data already. Choose another --data for --load");
        if let Some(port_base) = dev.port_base.filter(|base| *base != cluster.port_base) {
            let own = cluster.port_base;
            bail!(
                "the cluster in {place} uses ports from {own}, not {port_base}. Omit --port-base, or \
                 choose another --data"
            );
        }
        if let Some(nodes) = dev.nodes.filter(|nodes| *nodes < cluster.nodes) {
            let own = cluster.nodes;
            bail!("the cluster in {place} has {own} nodes, and cannot shrink to {nodes}");
        }
        if dev.programs.title().is_some() {
            ensure!(
                cluster.programs.title().is_some(),
                "{place} has the data of the key-value store. Choose another --data for your program"
            );
            cluster.called_from = std::env::current_dir()?;
        }
        cluster.programs.update(&dev.programs);
        cluster.nodes = dev.nodes.unwrap_or(cluster.nodes);
        Ok(cluster)
    }

    fn define(dev: &Dev, directory: PathBuf) -> Result<Self> {
        Ok(Self {
            directory,
            is_new: true,
            is_temporary: dev.data.is_none(),
            nodes: dev.nodes.unwrap_or(DEFAULT_NODES),
            port_base: dev.port_base.unwrap_or(DEFAULT_PORT_BASE),
            called_from: std::env::current_dir()?,
            programs: dev.programs.clone(),
            load: dev
                .load
                .clone()
                .map(
                    |it| {
                        if bucket::Address::is_meant(&it) {
                            Ok(it)
                        } else {
                            std::path::absolute(it)
                        }
                    },
                )
                .transpose()?,
            first_index: dev.first_index,
            has_checked_migrations: dev.load.is_none(),
        })
    }

    /// Finds the settings of a cluster without `cluster.json`, as the first release wrote it.
    fn from_endpoints(dev: &Dev, directory: &Path) -> Result<Self> {
        let path = directory.join(ENDPOINTS_FILE);
        let text = text_file::read(&path, MAX_FILE_BYTES)?;
        let port = text_file::lines(&text)
            .next()
            .and_then(|(_, line)| line.rsplit_once(':')?.1.parse().ok());
        let port_base = port.and_then(|port: u16| port.checked_sub(RAFT_OFFSET));
        let nodes = u16::try_from(text_file::lines(&text).count());
        let (Some(port_base @ 1..=65_000), Ok(nodes @ 1..=MAX_NODES)) = (port_base, nodes) else {
            bail!(
                "cannot read {}: it must have a line for each node, such as 127.0.0.1:6004",
                path.display()
            );
        };
        let any_has = |file: &str| {
            (1..=nodes).any(|node| directory.join(format!("node{node}/machine/{file}")).exists())
        };
        // The log of such a cluster may not name its state machine yet. A wrong one would stay.
        let (is_kv, given) = (any_has("current"), &dev.programs);
        let is_named = given.title().is_some() || !given.state_machine_flags.is_empty();
        ensure!(
            is_kv || is_named || !any_has("attachment"),
            "{} does not say which state machine it has. Name it once: -- PROGRAM, or \
             --state-machine-flags=\"--machine NAME\"",
            directory.display()
        );
        let mut cluster = Self::define(dev, directory.to_owned())?;
        if is_kv {
            (cluster.programs.program, cluster.programs.executable) = (Vec::new(), None);
        }
        Ok(Self { is_new: false, has_checked_migrations: false, nodes, port_base, ..cluster })
    }

    pub(crate) fn read(directory: &Path) -> Result<Self> {
        let path = directory.join(CLUSTER_FILE);
        let read = || anyhow::Ok(serde_json::from_str(&text_file::read(&path, MAX_FILE_BYTES)?)?);
        let cluster: Self = read().map_err(|error| {
            let path = path.display();
            anyhow!("cannot read {path}: {error}. Correct the file, or choose another --data")
        })?;
        let is_new = !directory.join(ENDPOINTS_FILE).exists();
        Ok(Self { directory: directory.to_owned(), is_new, ..cluster })
    }

    /// Writes the settings for the supervisor, and for later starts.
    pub(crate) fn write(&self) -> Result<()> {
        let path = self.directory.join(CLUSTER_FILE);
        let text = serde_json::to_string_pretty(self)?;
        let write = || {
            fs::create_dir_all(&self.directory)?;
            replace_with(&path, |new| new.write_all(text.as_bytes()))
        };
        write().map_err(|error| anyhow!("cannot write {}: {error}", path.display()))
    }

    pub(crate) fn port_base_of(first: u16, node: u16) -> u16 {
        first + PORTS_PER_NODE * (node - 1)
    }

    /// Returns `path` relative to the current directory if possible: the path of a socket must be
    /// short.
    fn short(path: &Path) -> PathBuf {
        let here = std::env::current_dir().unwrap_or_default();
        path.strip_prefix(here).map_or_else(|_elsewhere| path.to_owned(), Path::to_owned)
    }
}

impl NodeProvider for Cluster {
    fn directory(&self) -> PathBuf {
        self.directory.clone()
    }

    fn node(&mut self, number: usize) -> Result<NodeSettings> {
        let number = u16::try_from(number).ok().filter(|number| *number <= MAX_NODES);
        let number = number.ok_or_else(|| anyhow!("a cluster has at most {MAX_NODES} nodes"))?;
        if number > self.nodes {
            self.nodes = number;
            self.write()?;
        }
        let bases: Vec<u16> =
            (1..=self.nodes).map(|node| Self::port_base_of(self.port_base, node)).collect();
        let endpoints: Vec<String> =
            bases.iter().map(|base| format!("127.0.0.1:{}", base + RAFT_OFFSET)).collect();
        let path = self.directory.join(ENDPOINTS_FILE);
        fs::write(&path, endpoints.join("\n") + "\n")
            .map_err(|error| anyhow!("cannot write {}: {error}", path.display()))?;
        let port_base = Self::port_base_of(self.port_base, number);
        let others = bases.into_iter().filter(|base| *base != port_base).take(MAX_SEEDS);
        let directory = Self::short(&self.directory);
        let mut variables = first_index_variable(self.first_index);
        variables.extend(
            self.has_checked_migrations.then(|| (state_machine::CHECKED_VARIABLE, "1".into())),
        );
        Ok(NodeSettings {
            name: format!("node{number}"),
            dir: directory.join(format!("node{number}")),
            port_base,
            seeds: others.map(|base| format!("127.0.0.1:{base}")).collect(),
            key_file: Some(directory.join(KEY_FILE)),
            load: self.load.clone().filter(|_| number == 1),
            bootstrap: match number {
                1 if self.is_new => Bootstrap::Now,
                1 => Bootstrap::IfNone,
                _ => Bootstrap::Never,
            },
            is_introducer: number == 1,
            programs: self.programs.clone(),
            variables,
            is_for_dev: true,
            ..NodeSettings::default()
        })
    }

    fn forget_load(&mut self) -> Result<()> {
        self.first_index = None;
        self.load.take().map_or(Ok(()), |_loaded| self.write())
    }

    fn replace(&mut self, program: &[String]) -> Result<()> {
        if self.programs.title().is_none() {
            bail!(
                "the cluster runs the key-value store. For a program, start a new cluster with another --data"
            );
        }
        (self.programs.program, self.programs.executable) = (program.to_vec(), None);
        self.write()
    }

    fn is_whole_cluster(&self) -> bool {
        true
    }
}

/// Runs `outrigger supervise`, which `outrigger dev` starts.
pub(crate) fn supervise(directory: &Path) -> Result<ExitCode> {
    // On a full disk, the library would report its failed write to the same file, and panic.
    let log = tracing_subscriber::fmt().with_writer(io::stderr).log_internal_errors(false);
    log.with_ansi(false).init();
    if !stop_with_supervisor() {
        return Ok(ExitCode::SUCCESS);
    }
    let cluster = Cluster::read(directory)?;
    let _lock = lock(directory)?;
    // What was loaded may be the data of production, so not even a kill leaves it behind.
    if cluster.is_temporary && cluster.load.is_some() {
        sweeper::remove_at_exit(directory);
    }
    // The key-value store does not need this directory.
    if cluster.programs.title().is_some() || cluster.called_from.exists() {
        std::env::set_current_dir(&cluster.called_from)?;
    }
    let (nodes, is_temporary) = (usize::from(cluster.nodes), cluster.is_temporary);
    let code = run(cluster, nodes, STOP_GRACE)?;
    if is_temporary {
        fs::remove_dir_all(directory)?;
    }
    Ok(code)
}
