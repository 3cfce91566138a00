//! `outrigger new-cluster`: lets the node in a directory begin a cluster, at its next start.
//!
//! A flag for that would stay in a unit, and begin a second cluster when the disk is lost. So this command leaves an
//! [`Order`] among the node's data, which is lost together with that data. It starts no process, because only the
//! service has the right user and the environment of the program.

use std::ffi::OsString;
use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::fs::{MetadataExt, lchown};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::{Result, anyhow, bail, ensure};
use clap::Arg;
use protocol::settings::log;
use raft::membership::{identity, start_over};
use serde::{Deserialize, Serialize};

use super::config::Config;
use super::{Node, check_directory};
use crate::backups::restore::Fetched;
use crate::os::error::usage;
use crate::os::files::{real_path, replace_with};
use crate::os::output::succeed_with;
use crate::os::shell::{for_shell, invoked_as};
use crate::supervisor::{FETCHED, ORDER_FILE, check_load, create_directory, lock};

/// The arguments of `node` that this command uses. It accepts the others, so that both can have the same line.
const OWN_ARGUMENTS: &str =
    "data_dir config load until replaces first_index archive archive_key_file archive_credentials";

/// Tells a node that belongs to no cluster to begin one.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Order {
    /// What `raft` loads. A relative path begins in the node's directory, which the service may see at another place.
    pub(super) load: Option<PathBuf>,
    pub(super) first_index: Option<u64>,
    /// See [`Fetched::successor`].
    #[serde(default)]
    pub(super) successor: Option<String>,
}

impl Order {
    pub(super) fn read(directory: &Path) -> Result<Option<Self>> {
        let path = directory.join(ORDER_FILE);
        let order = match fs::read(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            read => read.and_then(|bytes| Ok(serde_json::from_slice(&bytes)?)),
        };
        order.map_err(|error| anyhow!("cannot read {}: {error}", path.display()))
    }

    pub(super) fn write(&self, directory: &Path) -> Result<()> {
        let path = directory.join(ORDER_FILE);
        let write = || {
            create_directory(&directory.join("raft"))?;
            replace_with(&path, |new| new.write_all(&serde_json::to_vec(self)?))
        };
        write().map_err(|error| anyhow!("cannot write {}: {error}", path.display()))
    }

    /// Fetches the data that the settings name into the directory, and returns the order to begin with it.
    fn to_load(source: &Path, given: &Node, directory: &Path) -> Result<Self> {
        check_load(Some(source))?;
        given.programs.check()?;
        given.archive.check()?;
        let Fetched { path: fetched, successor } = given.restore(source, None, directory)?;

        let load = if let Ok(inside) = fetched.strip_prefix(directory) {
            inside.to_owned()
        } else if fetched.is_dir() {
            real_path(&fetched)?
        } else {
            // A service may not see the file, and the operator may delete it before the start.
            let copy = |new: &mut File| io::copy(&mut File::open(&fetched)?, new).map(drop);
            replace_with(&directory.join(FETCHED), copy)
                .map_err(|error| anyhow!("cannot copy {}: {error}", fetched.display()))?;
            FETCHED.into()
        };
        Ok(Self { load: Some(load), first_index: given.first_index, successor })
    }
}

/// Hides the settings that only matter when the node runs.
pub(crate) fn hide_unless_used(argument: Arg) -> Arg {
    let is_used = OWN_ARGUMENTS.split(' ').any(|id| argument.get_id() == id);
    argument.hide(!is_used)
}

/// `arguments` begins with the word `new-cluster`.
pub(crate) fn run(arguments: &[OsString]) -> Result<ExitCode> {
    let config = Config::read(arguments)?;
    log::install(&config.given.common);
    if config.given.common.print_config {
        return succeed_with(&config.to_text());
    }
    let Config { given, node, .. } = config;
    check_directory(&node.dir)?;
    let directory = real_path(&node.dir)?;
    given.archive.use_secrets();

    // Also before the lock, whose refusal would hide the better reason.
    check_is_empty(&directory, &given)?;
    let _lock = lock(&directory)?;
    let prepared = prepare(&directory, &given);
    give_to_owner(&directory)
        .map_err(|error| anyhow!("cannot give {} to its user: {error}", directory.display()))?;
    let order = prepared?;

    let loaded = order.load.as_ref().map(|load| directory.join(load));
    let command = loaded.as_deref().and_then(state_machine::needed_command);
    let program = command
        .map_or_default(|words| format!(" -- {}", words.join(" ".as_ref()).to_string_lossy()));
    let place = for_shell(&node.dir);
    let config =
        given.config.as_deref().map_or_default(|file| format!(" --config {}", for_shell(file)));
    let content = if loaded.is_some() { "a cluster with this data" } else { "an empty cluster" };
    succeed_with(&format!(
        "The node in {place} begins {content} when it starts. Start its service, or: {} node {place}{config}{program}",
        invoked_as()
    ))
}

fn prepare(directory: &Path, given: &Node) -> Result<Order> {
    check_is_empty(directory, given)?;
    let order = match &given.load {
        Some(source) => Order::to_load(source, given, directory)?,
        None => given.check_without_load().map(|()| Order::default())?,
    };
    order.write(directory)?;
    Ok(order)
}

/// A second call never replaces data. It fails once the cluster exists, so the command cannot stay in a unit, either.
fn check_is_empty(directory: &Path, given: &Node) -> Result<()> {
    let (raft, place) = (directory.join("raft"), directory.display());
    if identity::has_cluster(&raft) || start_over::has_happened(directory) {
        bail!(usage(format!(
            "the node in {place} belongs to a cluster already, so nothing was changed. Start it with `node`. \
             For another cluster, name an empty directory"
        )));
    }

    let has_data = Order::read(directory)?.is_some_and(|order| order.load.is_some());
    ensure!(
        !has_data,
        usage(format!(
            "{place} has the data for a new cluster already, so nothing was changed. Start it with `node`. \
             To begin with other data, empty that directory first"
        ))
    );
    ensure!(
        given.load.is_none() || !identity::has_started(&raft),
        usage(format!(
            "the node in {place} has waited for another cluster. Stop it, and empty that directory first"
        ))
    );
    Ok(())
}

/// An operator works as root, but the service must be able to use the new files.
fn give_to_owner(directory: &Path) -> io::Result<()> {
    let owner = directory.metadata()?;
    if !rustix::process::geteuid().is_root() || owner.uid() == 0 {
        return Ok(());
    }

    let mut left = vec![directory.to_owned()];
    while let Some(folder) = left.pop() {
        for entry in fs::read_dir(folder)? {
            let entry = entry?;
            // Neither follows a link. A file with a second name may be one of the system's, which the user has linked here.
            let found = entry.metadata()?;
            if found.is_dir() {
                left.push(entry.path());
            }
            if found.uid() == 0 && (found.is_dir() || found.nlink() == 1) {
                lchown(entry.path(), Some(owner.uid()), Some(owner.gid()))?;
            }
        }
    }
    Ok(())
}
