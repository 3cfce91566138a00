//! `outrigger purge`: removes what was deleted from every file of every node.
//!
//! Edits first replace the stored answers by hashes. Each node then does two halves of its own part, one node at a time, so that a
//! majority keeps serving. The head of `raft::api::operator::data` says why there are two.

use std::process::ExitCode;
use std::time::{Duration, Instant};

use anyhow::{Result, anyhow};
use clap::Args;
use protocol::client::operator::Request;
use protocol::compat::Seat;
use protocol::tables::edits::{Edit, Purged};
use protocol::wire::MAX_DEADLINE;
use raft_client::{Endpoint, NodeStatus};
use serde::de::DeserializeOwned;
use tokio::time::sleep;

use super::editor::{Editor, select};
use crate::backups::save::{Source, SourceArgs};
use crate::os::output::{eprint_line, print_line};
use crate::os::waiting::runtime;

/// A leader hands over before its turn if the other nodes have needed so long, because commands wait for the leader's tables.
const LONG_PAUSE: Duration = Duration::from_millis(300);
const SILENCE_LIMIT: Duration = Duration::from_secs(30);
const SILENT: &str = "it does not answer";
const WAITING: &str = "SELECT (SELECT count(*) FROM outrigger_work WHERE rule IS NULL), (SELECT count(*) FROM outrigger_effects), \
                       (SELECT count(*) FROM sqlite_schema WHERE name GLOB 'outrigger_stage_*')";
/// The edit that purges no key. It only adds an entry.
const NO_KEYS: Edit = Edit::Purge { rest: Some((1, 0)) };

/// Arguments of `outrigger purge`.
#[derive(Args, Debug)]
pub(crate) struct Purge {
    /// Do not wait until the archives have the log. An archive that is behind then gets a gap
    #[arg(long)]
    without_archive: bool,
    #[command(flatten)]
    cluster: SourceArgs,
}

struct Node {
    endpoint: Endpoint,
    status: NodeStatus,
    /// Why it is not purged.
    failure: Option<String>,
}

impl Node {
    /// Returns `None` if this call or an earlier one has failed.
    async fn call<T: DeserializeOwned>(&mut self, source: &Source, request: &Request) -> Option<T> {
        self.failure.is_none().then_some(())?;
        let answer =
            async { source.operator(&self.endpoint).await?.call(request, MAX_DEADLINE).await };
        // The call can take minutes, but a node that works still tells its status.
        let is_silent = async {
            let (node, mut heard) = (source.client_at(self.endpoint.clone()), Instant::now());
            while heard.elapsed() < SILENCE_LIMIT {
                sleep(SILENCE_LIMIT / 10).await;
                heard = node.status().await.map_or(heard, |_| Instant::now());
            }
        };
        let answer = tokio::select! {
            answer = answer => answer.map_err(|error| error.to_string()),
            () = is_silent => Err(SILENT.to_owned()),
        };
        answer.map_err(|why| self.failure = Some(why)).ok()
    }
}

pub(crate) fn purge(Purge { without_archive, cluster }: &Purge) -> Result<ExitCode> {
    let source = cluster.find_as_caller()?;
    runtime()?.block_on(run(&source, !without_archive))
}

async fn run(source: &Source, waits_for_archives: bool) -> Result<ExitCode> {
    let (client, mut editor) = (source.client(), Editor::new(source));
    let stopped = |error| anyhow!("the purge is not complete: {error}");
    let waiting: Vec<[u64; 3]> = select(&client, WAITING).await.map_err(stopped)?;
    let first = editor.write(&Edit::Purge { rest: None }).await.map_err(stopped)?;
    // Tables of release 0.1.12 have got this table only with that write.
    let workflows: Vec<[u64; 1]> =
        select(&client, "SELECT count(*) FROM outrigger_workflows").await.map_err(stopped)?;
    let (mut entry, mut rest) =
        (first.committed, serde_json::from_value::<Option<_>>(first.result)?);
    while rest.is_some() {
        let done = editor.write(&Edit::Purge { rest }).await.map_err(stopped)?;
        (entry, rest) = (done.committed, serde_json::from_value(done.result)?);
    }
    let mut nodes: Vec<Node> = Vec::new();
    for (endpoint, status) in client.status_of_all().await {
        let status = status.ok().filter(|new| nodes.iter().all(|it| it.status.id != new.id));
        nodes.extend(status.map(|status| Node { endpoint, status, failure: None }));
    }
    nodes.sort_by_key(|it| (it.status.is_leader(), it.status.name.clone()));
    let mut longest = Duration::ZERO;
    for node in &mut nodes {
        // Without a successor, it simply stays.
        if node.status.is_leader() && longest > LONG_PAUSE && client.transfer(None).await.is_ok() {
            eprint_line(&format!("{} has handed over the leadership.", node.status.name));
        }
        eprint_line(&format!("Rewriting the tables of {}.", node.status.name));
        let began = Instant::now();
        node.call::<()>(source, &Request::PurgeState { entry }).await;
        longest = longest.max(began.elapsed());
    }
    let (entry, mut archives) =
        (editor.write(&NO_KEYS).await.map_err(stopped)?.committed, Vec::new());
    for node in &mut nodes {
        eprint_line(&format!("Replacing the log and the snapshots of {}.", node.status.name));
        let purged: Option<Purged> =
            node.call(source, &Request::PurgeLog { entry, waits_for_archives }).await;
        archives.extend(purged.into_iter().flat_map(|it| it.archives));
    }
    let mut missed: Vec<_> = nodes
        .iter()
        .filter_map(|it| Some(format!("{}: {}", it.status.name, it.failure.as_ref()?)))
        .collect();
    let mut members = source.members().await.map_err(stopped)?;
    members.retain(|member| nodes.iter().all(|it| it.status.id != member.id));
    let (former, silent): (Vec<_>, Vec<_>) = members.iter().partition(|it| it.seat() == Seat::None);
    missed.extend(silent.iter().map(|it| format!("{}: {SILENT}", it.name)));
    let purged: Vec<_> =
        nodes.iter().filter(|it| it.failure.is_none()).map(|it| &*it.status.name).collect();
    let mut lines = vec![format!(
        "What was deleted before entry {} is in no file of: {}",
        first.entry,
        if purged.is_empty() { "(no node)".to_owned() } else { purged.join(", ") }
    )];
    lines.push("It can still be in:".to_owned());
    // The cluster removes a dead node that it does not need, but that node can come back with its files.
    let former = former.iter().filter(|it| !purged.contains(&&*it.name));
    lines.extend(former.map(|it| format!("  {}, which is {} and no member now. Delete its directory, or purge again when it is back", it.name, it.state)));
    lines.extend(
        out_of_reach(archives, waiting.first().copied().unwrap_or_default())
            .iter()
            .map(|it| format!("  {it}")),
    );
    lines.extend(workflows.iter().filter(|[count]| *count > 0).map(|[count]| {
        format!("  the arguments, steps and messages of workflows, until these are deleted (workflows: {count}); see `outrigger workflows`")
    }));
    print_line(&lines.join("\n"))?;
    if missed.is_empty() {
        return Ok(ExitCode::SUCCESS);
    }
    Err(anyhow!(
        "these nodes are not purged. Run the command again when that is solved:\n  {}",
        missed.join("\n  ")
    ))
}

fn out_of_reach(mut archives: Vec<String>, [timers, effects, staged]: [u64; 3]) -> Vec<String> {
    archives.sort();
    archives.dedup();
    let mut places: Vec<_> = archives
        .iter()
        .map(|it| format!("the archive '{it}', until its time ends (--keep-for)"))
        .collect();
    places.extend((!archives.is_empty()).then(|| {
        "the copies of a backup or a restore test that is running, in the leader's directory tmp, until that ends".to_owned()
    }));
    places.push(
        "earlier backups, archives and exports, and the directories of former members".to_owned(),
    );
    let work = format!(
        "the arguments of waiting or failed work (timers: {timers}, effects: {effects}); see `outrigger timers` and `outrigger effects`"
    );
    places.extend((timers + effects > 0).then_some(work));
    places.extend((staged > 0).then(|| "the rows of an import, if one is running".to_owned()));
    places.push("lines and errors that the program has printed (`outrigger logs`), and its own files, such as migrations".to_owned());
    places
}
