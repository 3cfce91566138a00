//! The two halves of an upgrade, for `deploy`: one dry run for the whole cluster, and then an offer on each host.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use protocol::machine::versions::Version;
use serde::{Deserialize, Serialize};

use super::admission;
pub(crate) use super::admission::Tried;
use super::comparison::{OnDifference, Terms};
use super::nodes::Change;
use super::switch::{self, Outcome};
use crate::supervisor::cluster_readiness;
use crate::supervisor::control::Description;

/// What the flags of `deploy` say about its dry run.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct Strictness {
    pub(crate) is_forced: bool,
    pub(crate) on_difference: OnDifference,
    pub(crate) limit: Option<Duration>,
}

async fn read(node: &Description) -> Result<Change> {
    cluster_readiness::wait_for_starting(node).await;
    Change::read(node).await?.context(
        "its node has no version of the program. `outrigger status --all --remote` says why",
    )
}

/// Makes the dry run of the files.
pub(crate) async fn try_files(
    node: &Description,
    Strictness { is_forced, on_difference, limit }: Strictness,
) -> Result<Tried> {
    let change = read(node).await?;
    let terms = Terms {
        limit: limit.unwrap_or(Terms::default().limit),
        is_forced,
        is_of_author: false,
        on_difference,
    };
    admission::raise_or_pass(node, &change, terms).await
}

/// Offers the files, which were `tried`. Returns whether the cluster runs them. Unless it `waits`, it returns as soon as
/// only other hosts are missing.
pub(crate) async fn switch_to_files(
    node: Description,
    tried: Version,
    waits: bool,
) -> Result<bool> {
    let change = read(&node).await?;
    ensure!(
        change.new == tried,
        "the release has the version {} here, but {tried} where it was tried. The program must load the same modules on each host",
        change.new
    );
    if !change.needs_switch() {
        // This withdraws the offer of other files.
        for node in &change.nodes {
            node.offer(tried, false).await?;
        }
        return Ok(true);
    }
    let node = Description { is_whole_cluster: waits, ..node };
    Ok(switch::run(&node, &change, false, "outrigger rollback --remote").await?
        == Outcome::Switched)
}
