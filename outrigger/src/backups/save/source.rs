//! The cluster that is saved: on this machine, or reached over the network.

use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Result, anyhow, bail};
use clap::Args;
use protocol::client::archive::ArchiveNote;
use protocol::client::backups::BackupNote;
use protocol::client::health::{MonitorServiceClient, Topic, connect_monitor};
use protocol::client::operator::{CallError, Operator, Request};
use protocol::client::schedules::{Schedules, safe_name};
use protocol::large_file::{self, Paced};
use protocol::settings::environment;
use protocol::token::Token;
use protocol::wire::{Connection, MAX_DEADLINE};
use raft::snapshots::storage;
use raft::wal::RealDisk;
use raft_client::{Client, Credentials, Endpoint, KeyFile, MemberStatus, NodeStatus, Options};

use crate::os::error::usage;
use crate::os::output::eprint_line;
use crate::os::waiting::runtime;
use crate::supervisor::client::named_token;
use crate::supervisor::commands::ClusterArgs;
use crate::supervisor::control::{ControlError, Description, NodeDescription};
use crate::upgrade::nodes::within;
use crate::upgrade::{client_at, take_snapshot};

const NO_NODE_HERE: &str = "no node of this user runs on this machine. From another machine, add \
    --endpoints HOST:6004, and set OUTRIGGER_TOKEN to a token of `outrigger token admin`";
const NO_LEADER: &str = "no leader answers, so the newest state is not known. Start the missing \
    nodes; `outrigger status --all` shows them. If most nodes are lost for good, save what a running \
    node has with --stale, or stop it and begin a new cluster with its directory: outrigger new-cluster \
    NEW_DIR --load OLD_DIR";
const NO_ANSWER: &str = "no node answers. Check that the nodes run, and that the endpoints and the \
    token are right";
const CONNECT_LIMIT: Duration = Duration::from_secs(5);

#[derive(Args, Debug)]
pub(crate) struct SourceArgs {
    #[command(flatten)]
    cluster: ClusterArgs,
    /// Nodes on other machines, separated by commas: HOST:6004 [default: the node on this
    /// machine]
    #[arg(long, value_name = "LIST", conflicts_with = "data")]
    endpoints: Option<String>,
    /// For other machines: a token of `outrigger token admin`. Prefer the variable `OUTRIGGER_TOKEN`:
    /// other users can see flags
    #[arg(long, value_name = "TOKEN", conflicts_with = "key_file")]
    token: Option<String>,
    /// For other machines: the cluster key, in place of a token
    #[arg(long, value_name = "FILE")]
    key_file: Option<PathBuf>,
}

pub(crate) struct Source {
    options: Options,
    local: Option<Description>,
}

/// A snapshot with all commands that were acknowledged before it was asked for.
pub(crate) struct Snapshot {
    pub(super) index: u64,
    endpoint: Endpoint,
}

impl SourceArgs {
    pub(super) fn names_a_cluster(&self) -> bool {
        self.endpoints.is_some() || !self.cluster.as_flag().is_empty()
    }

    /// Like [`Self::find`], but a named token in the environment counts also for a cluster on this machine, as it does for a client.
    pub(crate) fn find_as_caller(&self) -> Result<Source> {
        let mut source = self.find()?;
        if let Some(token) = source.local_node().and_then(|it| named_token(&it.key_file)) {
            source.options.credentials = Some(Credentials::from_token(&token));
        }
        Ok(source)
    }

    pub(crate) fn find(&self) -> Result<Source> {
        let variable = |name| environment::value(name).map(|it| it.to_string_lossy().into_owned());
        let Some(list) = &self.endpoints else {
            if self.token.is_some() || self.key_file.is_some() {
                bail!(usage("add --endpoints HOST:6004"));
            }
            let local = match self.cluster.find() {
                Err(ControlError::NoneRuns) => bail!(NO_NODE_HERE),
                found => found?.description,
            };
            return Ok(Source { options: local.client_options(), local: Some(local) });
        };
        let endpoints = raft_client::parse_endpoints(list).map_err(usage)?;
        let token =
            self.token.clone().or(variable("OUTRIGGER_TOKEN").filter(|_| self.key_file.is_none()));
        let key_file = self.key_file.clone().or(variable("OUTRIGGER_KEY_FILE").map(PathBuf::from));
        let credentials = match (token, key_file) {
            (Some(token), _) => Credentials::from_token(&token.parse::<Token>().map_err(usage)?),
            (None, Some(file)) => {
                let keys = KeyFile::new(file.clone()).read().map_err(usage)?;
                let missing = || usage(format!("{} does not exist", file.display()));
                Credentials::from_keys(&keys.ok_or_else(missing)?)
            }
            (None, None) => {
                bail!(usage("set OUTRIGGER_TOKEN to a token of `outrigger token admin`"))
            }
        };
        let options = Options { credentials: Some(credentials), ..Options::new(endpoints) };
        Ok(Source { options, local: None })
    }
}

impl Source {
    pub(crate) fn client(&self) -> Client {
        Client::new(self.options.clone())
    }

    /// Returns a client that asks only this node.
    pub(crate) fn client_at(&self, endpoint: Endpoint) -> Client {
        client_at(&self.options, endpoint)
    }

    pub(super) fn credentials(&self) -> Option<&Credentials> {
        self.options.credentials.as_ref()
    }

    /// Returns the nodes that answer: first the leader, then those that have committed most.
    pub(super) fn by_progress(&self) -> Result<Vec<Endpoint>> {
        let (mut nodes, mut reasons) = (Vec::new(), Vec::new());
        for (endpoint, status) in runtime()?.block_on(async { self.client().status_of_all().await })
        {
            match status {
                Ok(it) => nodes.push(((it.is_leader(), it.term, it.commit_index), endpoint)),
                Err(reason) => reasons.push(format!("{endpoint}: {reason}")),
            }
        }
        nodes.sort_by_key(|(progress, _)| *progress);
        if nodes.is_empty() {
            return Err(advise(NO_ANSWER, &reasons));
        }
        Ok(nodes.into_iter().rev().map(|(_, endpoint)| endpoint).collect())
    }

    /// Returns the members as the leader knows them. Another node may be far behind.
    pub(crate) async fn members(&self) -> Result<Vec<MemberStatus>> {
        let all = self
            .client()
            .status_of_all()
            .await
            .into_iter()
            .filter_map(|(at, it)| Some((at, it.ok()?)));
        let (best, _) = all
            .max_by_key(|(_, it)| (it.is_leader(), it.term))
            .ok_or_else(|| anyhow!(NO_ANSWER))?;
        Ok(self.client_at(best).members().await?)
    }

    /// Tells every node that answers. Returns the newest note that one had.
    pub(super) fn note_archive(
        &self,
        schedule: &str,
        note: Option<ArchiveNote>,
    ) -> Option<ArchiveNote> {
        let (request, nodes) = (
            Request::NoteArchive { schedule: schedule.to_owned(), note },
            self.by_progress().ok()?,
        );
        let tell = async |endpoint| {
            self.operator(endpoint)
                .await?
                .call::<Option<ArchiveNote>>(&request, CONNECT_LIMIT)
                .await
        };
        let runtime = runtime().ok()?;
        nodes
            .iter()
            .filter_map(|it| runtime.block_on(tell(it)).ok().flatten())
            .max_by_key(|it| it.noted_ms)
    }

    /// Returns when a backup of this schedule has last passed its trial, as far as the leader knows.
    pub(super) fn last_good_backup_ms(&self, schedule: &str) -> Option<u64> {
        let leader = self.by_progress().ok()?.into_iter().next()?;
        let json = runtime().ok()?.block_on(async {
            let node = self.monitor(&leader).await.ok()?;
            node.client.report(within(CONNECT_LIMIT), Topic::Backups).await.ok()
        })?;
        let (all, name) = (serde_json::from_slice::<Schedules>(&json).ok()?, safe_name(schedule));
        let (_, backups) = all.each().find(|(of, _)| *of == name)?;
        backups.good.as_ref().map(|(at_ms, _)| *at_ms)
    }

    pub(super) fn local_node(&self) -> Option<&NodeDescription> {
        self.local.as_ref()?.nodes.first()
    }

    pub(super) fn is_of_this_user(&self) -> bool {
        let directory = self.local.as_ref().and_then(|local| local.directory.metadata().ok());
        directory.is_some_and(|it| it.uid() == rustix::process::geteuid().as_raw())
    }

    pub(super) fn is_whole_cluster(&self) -> bool {
        self.local.as_ref().is_some_and(|local| local.is_whole_cluster)
    }

    pub(crate) fn take_snapshot(&self, may_be_stale: bool) -> Result<Snapshot> {
        runtime()?.block_on(async {
            let (mut nodes, mut reasons) = (Vec::new(), Vec::new());
            for (endpoint, status) in Client::new(self.options.clone()).status_of_all().await {
                match status {
                    Ok(status) => nodes.push((endpoint, status)),
                    Err(reason) => reasons.push(format!("{endpoint}: {reason}")),
                }
            }
            let leaders = nodes.iter().map(|(_, it)| it).filter(|it| it.is_leader());
            let Some(wanted) = leaders.max_by_key(|it| it.term).map(|it| it.commit_index) else {
                // A node that has committed more knows more.
                let best = nodes.into_iter().max_by_key(|(_, status)| status.commit_index);
                let (endpoint, status) = match best {
                    Some(node) if may_be_stale => node,
                    Some(_) => return Err(advise(NO_LEADER, &reasons)),
                    None => return Err(advise(NO_ANSWER, &reasons)),
                };
                let failed = |error| anyhow!("{}: {error}", status.name);
                let node = self.operator(&endpoint).await.map_err(failed)?;
                let index =
                    node.call(&Request::StaleSnapshot, MAX_DEADLINE).await.map_err(failed)?;
                warn_of_age(&status, index);
                return Ok(Snapshot { index, endpoint });
            };
            nodes.retain(|(endpoint, _)| self.local.is_none() || self.node_at(endpoint).is_some());
            // A snapshot slows its node down, and the leader has the most to do.
            nodes.sort_by_key(|(_, status)| status.is_leader());
            for (endpoint, status) in nodes {
                match take_snapshot(&client_at(&self.options, endpoint.clone()), wanted).await {
                    Ok(index) => return Ok(Snapshot { index, endpoint }),
                    Err(error) => reasons.push(format!("{}: {error}", status.name)),
                }
            }
            let here = if self.local.is_some() { " here" } else { "" };
            let reasons = reasons.join("\n");
            bail!("no node{here} can take a snapshot:\n{reasons}")
        })
    }

    async fn monitor(&self, at: &Endpoint) -> Result<Connection<MonitorServiceClient>> {
        Ok(connect_monitor(at, self.options.credentials.as_ref(), CONNECT_LIMIT).await?)
    }

    pub(crate) async fn operator(&self, endpoint: &Endpoint) -> Result<Operator, CallError> {
        Operator::connect(endpoint, self.options.credentials.as_ref(), 0, CONNECT_LIMIT).await
    }

    /// Fails unless all nodes answer, and one has known the schedule.
    pub(super) fn forget(&self, name: &str) -> Result<()> {
        let request = Request::ForgetBackups { schedule: name.to_owned() };
        let forget = async |endpoint: &Endpoint| {
            self.operator(endpoint).await?.call::<bool>(&request, CONNECT_LIMIT).await
        };
        runtime()?.block_on(async {
            let (mut was_known, mut reasons) = (false, Vec::new());
            for (endpoint, _) in Client::new(self.options.clone()).status_of_all().await {
                match forget(&endpoint).await {
                    Ok(known) => was_known |= known,
                    Err(error) => reasons.push(format!("{endpoint} was not told: {error}")),
                }
            }
            if !was_known {
                reasons.push(format!(
                    "no node knows a schedule '{name}'. `outrigger status` has the names"
                ));
            }
            if reasons.is_empty() { Ok(()) } else { bail!(reasons.join("\n")) }
        })
    }

    /// Tells every node that answers. The backup is as good without that.
    pub(super) fn tell(&self, schedule: &str, note: &BackupNote) {
        let request = Request::NoteBackup { schedule: schedule.to_owned(), note: note.clone() };
        let tell = async |endpoint: &Endpoint| {
            self.operator(endpoint).await?.call::<()>(&request, CONNECT_LIMIT).await
        };
        let Ok(runtime) = runtime() else { return };
        runtime.block_on(async {
            for (endpoint, status) in Client::new(self.options.clone()).status_of_all().await {
                let told = match status {
                    Ok(_) => tell(&endpoint).await.map_err(anyhow::Error::from),
                    Err(reason) => Err(anyhow!(reason)),
                };
                if let Err(reason) = told {
                    eprint_line(&format!("warning: {endpoint} has not noted the backup: {reason}"));
                }
            }
        });
    }

    fn node_at(&self, endpoint: &Endpoint) -> Option<&NodeDescription> {
        self.local.as_ref()?.nodes.iter().find(|node| node.endpoint() == *endpoint)
    }
}

fn warn_of_age(NodeStatus { name, last_index, .. }: &NodeStatus, index: u64) {
    eprint_line(&format!(
        "warning: this state is possibly old. {name} has no leader, and may lack acknowledged writes."
    ));
    if index < *last_index {
        eprint_line(&format!(
            "warning: it ends at entry {index}, but the log of {name} goes on to {last_index}. To keep \
             those entries too, stop {name} and begin with its directory: outrigger new-cluster NEW_DIR --load OLD_DIR"
        ));
    }
}

fn advise(advice: &str, reasons: &[String]) -> anyhow::Error {
    anyhow!("{}", format!("{advice}\n{}", reasons.join("\n")).trim_end())
}

impl Snapshot {
    /// Returns the number of bytes. The file of a node on this machine is read directly.
    pub(crate) fn copy(&self, source: &Source, to: &File) -> io::Result<u64> {
        if let Some(node) = source.node_at(&self.endpoint) {
            let path = newest_snapshot_in(&node.directory)?;
            let file = large_file::kept(File::open(&path)?)?;
            return check(&path).and_then(|()| Paced::copy(file, to));
        }
        let mut to = Paced::new(to);
        runtime()?.block_on(async {
            let (endpoint, mut offset) = (&self.endpoint, 0);
            let node = source.monitor(endpoint).await.map_err(io::Error::other)?;
            loop {
                let piece =
                    node.client.read_snapshot(within(MAX_DEADLINE), self.index, offset).await;
                let silent = |error| format!("{endpoint} stops ({error})");
                let piece = piece.map_err(silent).flatten().map_err(io::Error::other)?;
                if piece.is_empty() {
                    return Ok(offset);
                }
                to.write_all(&piece)?;
                offset += piece.len() as u64;
            }
        })
    }
}

pub(crate) fn newest_snapshot_in(node: &Path) -> io::Result<PathBuf> {
    let directory = node.join("raft/snapshots");
    let files = fs::read_dir(&directory)?.flatten().map(|entry| entry.path());
    let snapshots = files.filter(|path| path.extension().is_some_and(|end| end == "snapshot"));
    // File names begin with the index, in a fixed length.
    snapshots
        .max()
        .ok_or_else(|| io::Error::other(format!("there is no snapshot in {}", directory.display())))
}

/// Verifies all checksums.
pub(super) fn check(snapshot: &Path) -> io::Result<()> {
    let fault = storage::inspect(&RealDisk, snapshot).map_or_else(Some, |found| found.fault);
    fault.map_or(Ok(()), |fault| Err(io::Error::other(fault)))
}
