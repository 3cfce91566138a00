//! The node that runs on this host.

use std::fs;
use std::path::Path;
use std::sync::Mutex;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, anyhow, bail, ensure};
use protocol::client::health;
use protocol::client::operator::{Operator, Request};
use protocol::compat::Fault;
use protocol::machine::versions::Version;
use protocol::tables::functions::Functions;
use protocol::tables::lineage::{Commit, Lineage, Succession};
use raft_client::{Client, Options};
use serde::de::DeserializeOwned;

use super::{Unfinished, command, locked, run, service, trees};
use crate::deploy::messages::Running;
use crate::deploy::setup::{CURRENT, DATA, EXECUTABLE, NODE};
use crate::os::output::print;
use crate::os::waiting::{pause, runtime};
use crate::supervisor::control::{self, ControlError, Description};
use crate::upgrade::commits::Past;
use crate::upgrade::nodes::within;
use crate::upgrade::{deployed, new_release};

const ANSWER_LIMIT: Duration = Duration::from_secs(3);
/// Longest time in which a node that is not ready makes no progress.
const STALL_LIMIT: Duration = Duration::from_mins(2);
/// The same for a program that does not start. It may be about to get a corrected version.
const FAILURE_LIMIT: Duration = Duration::from_secs(5);
const REPORT_INTERVAL: Duration = Duration::from_secs(10);

fn find() -> Result<Description, ControlError> {
    Ok(control::find(Some(Path::new(DATA)))?.description)
}

pub(super) fn look() -> Option<Running> {
    let node = find().ok()?;
    let options = Options { discover: false, timeout: ANSWER_LIMIT, ..node.client_options() };
    runtime().ok()?.block_on(async {
        let raft = health::connect_monitor(
            options.endpoints.first()?,
            options.credentials.as_ref(),
            ANSWER_LIMIT,
        )
        .await
        .ok()?;
        let status = raft.client.node_status(within(ANSWER_LIMIT)).await.ok()?;
        let program = raft.client.program(within(ANSWER_LIMIT)).await.ok()?;
        Some(Running {
            health: raft.client.health(within(ANSWER_LIMIT)).await.ok()?,
            members: Client::new(options).members().await.ok()?,
            version: program.cluster,
            release: program.cluster.and_then(|it| trees::release_of(&it.to_string())),
            works: program.cluster.is_some()
                && program.running == program.cluster
                && status.machine_state().is_normal(),
            status,
        })
    })
}

pub(super) fn call<T: DeserializeOwned>(request: &Request) -> Result<T> {
    let Options { endpoints, credentials, .. } = find()?.client_options();
    let endpoint = endpoints.first().context("the supervisor has no node")?;
    runtime()?.block_on(async {
        let node = Operator::connect(endpoint, credentials.as_ref(), 0, ANSWER_LIMIT).await?;
        Ok(node.call(request, ANSWER_LIMIT).await?)
    })
}

pub(super) fn functions() -> Result<Option<Functions>> {
    let numbers: Option<Functions> = call(&Request::Functions)?;
    let has_tables = state_machine::bytes_of_tables(Path::new(DATA)).is_some();
    ensure!(
        numbers.is_some() || !has_tables,
        "its program does not tell the numbers of its functions. See `outrigger status --all --remote`"
    );
    Ok(numbers)
}

/// Both are empty if the node does not run.
pub(super) fn lineage() -> (Option<Succession>, Past) {
    let lineage: Lineage = call(&Request::Lineage).unwrap_or_default();
    let brakes = call(&Request::Brakes).unwrap_or_default();
    let past = Past::of(&lineage, &brakes, look().and_then(|it| it.version));
    (lineage.fence, past)
}

pub(super) fn check_new_release() -> Result<()> {
    let node = find()?;
    runtime()?.block_on(async {
        new_release::check_level(&node).await?;
        let advice = |error| {
            anyhow!("{error:#}\nOn these hosts, make that upgrade by `outrigger deploy` of release 0.1.22. Then deploy with this release")
        };
        new_release::check_edition(&node).await.map_err(advice)
    })
}

pub(super) fn note_commit(version: Option<Version>, commit: Commit) -> Result<()> {
    let version = version.or_else(|| look()?.version).context("the cluster has no version")?;
    call(&Request::NoteCommit { version, commit })
}

pub(super) fn run_command(arguments: &[String]) -> Result<String> {
    run(command(EXECUTABLE, &["--data", DATA]).args(arguments))
}

/// Whether the node has caught up, and runs the cluster's version.
pub(super) fn is_ready() -> bool {
    matches!(call::<Option<String>>(&Request::Rollout), Ok(None))
        && look().is_some_and(|it| it.works)
}

pub(super) fn await_ready() -> Result<()> {
    let (mut progress, mut moved, mut reported) = (None, Instant::now(), Instant::now());
    // A restored node first tries the archive's version, whose libraries this host may lack.
    let is_restoring = fs::read_to_string(NODE).is_ok_and(|it| it.contains("\nload = "));
    let (mut fails_since, failure_limit) =
        (None, if is_restoring { STALL_LIMIT } else { FAILURE_LIMIT });
    loop {
        let node = look();
        let obstacle = match call::<Option<String>>(&Request::Rollout) {
            Ok(None) if node.as_ref().is_some_and(|it| it.works) => return Ok(()),
            Ok(obstacle) => obstacle.unwrap_or_else(|| "the program does not run yet".to_owned()),
            Err(error) => error.to_string(),
        };
        service::check_alive()?;
        // Under load, the indexes grow for ever. Only a node that is behind needs them.
        let now = node.as_ref().map(|it| {
            (it.status.applied_index + 1000 < it.status.commit_index)
                .then_some(it.status.applied_index)
        });
        let is_loading =
            matches!(find(), Err(ControlError::Waits(_))) || obstacle.contains("snapshot");
        if std::mem::replace(&mut progress, now) != now && now.flatten().is_some() || is_loading {
            moved = Instant::now();
        }
        let machine = node.map_or_default(|it| it.status.state_machine);
        if [Fault::CannotStart, Fault::Exited]
            .iter()
            .any(|it| it.is_in(&machine) || it.is_in(&obstacle))
        {
            fails_since = fails_since.or(Some(Instant::now()));
        }
        if moved.elapsed() > STALL_LIMIT
            || fails_since.is_some_and(|it| it.elapsed() > failure_limit)
                && !machine.is_empty()
                && machine != "attached"
        {
            bail!(
                "the node does not work: {obstacle}\nThe end of its log:\n{}",
                service::journal()
            );
        } else if reported.elapsed() > REPORT_INTERVAL {
            print(&format!("waiting: {obstacle}\n"));
            reported = Instant::now();
        }
        pause(Duration::from_millis(100));
    }
}

/// The node sees the release only during this call.
pub(super) fn try_release(
    unfinished: &Mutex<Unfinished>,
    release: &str,
    strictness: deployed::Strictness,
) -> Result<deployed::Tried> {
    let (node, earlier) = (
        find()?,
        fs::read_link(CURRENT).map_err(|error| anyhow!("cannot read {CURRENT}: {error}"))?,
    );
    let point_at = |path: &Path, earlier| {
        let mut left = locked(unfinished);
        left.earlier = earlier;
        trees::point_at(path)
    };
    point_at(&trees::path_of(release), Some(earlier.clone()))?;
    let tried = runtime()?.block_on(deployed::try_files(&node, strictness));
    point_at(&earlier, None).and(tried)
}

pub(super) fn switch(release: &str, version: Version, waits: bool) -> Result<bool> {
    let node = find()?;
    trees::point_at(&trees::path_of(release))?;
    runtime()?.block_on(deployed::switch_to_files(node, version, waits))
}
