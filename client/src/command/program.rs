//! How `status` shows the versions of a program, and the commands `compare` and `recompute`.

use std::time::Duration;

use anyhow::{anyhow, bail};
use protocol::client::health::Comparison;
use protocol::client::operator::{CallError, Operator, Request};
use protocol::machine::KV_TYPE;
use protocol::machine::versions::{ProgramStatus, Stage, Version};
use serde_json::{Value, json};

use super::common::Common;
use super::error::CliError;
use super::nodes;
use super::output::{Report, row, table};
use crate::link::within;
use crate::{Client, Options};

/// Default time limit of `compare`. Each copy must save its whole state.
const COMPARE_TIMEOUT: Duration = Duration::from_mins(2);
const RECOMPUTE_TIMEOUT: Duration = Duration::from_secs(10);
const NOTHING_TO_ACCEPT: &str = "nothing was changed: no copy is stopped, or another one may still be \
    healthy, and restore it. See `outrigger status --all`. If none works, try again in 10 s";
const UNVERSIONED: &str =
    "Outrigger keeps no versions of it, so it must never change what an old command does";

pub(super) async fn compare(client: &Client, common: &Common) -> Result<Report, CliError> {
    let leader = nodes::leader(client).await?;
    let comparison = if leader.1.machine_type == KV_TYPE {
        Err(anyhow!("only programs have checksums, the key-value store has none"))
    } else {
        let limit = common.timeout_or(COMPARE_TIMEOUT);
        nodes::call(client.options(), &leader, async |node| node.compare(within(limit)).await).await
    };
    let failed = |reason| CliError::NotEqual(anyhow!("nothing was compared: {reason}"));
    let comparison = comparison.map_err(failed)?;
    let checksum = comparison.majority.map(|sum| format!("{sum:016x}"));
    let copies = comparison.copies.len();
    let json = json!({ "index": comparison.index, "copies": copies, "checksum": checksum });
    Ok(Report::new(verdict(&comparison).map_err(CliError::NotEqual)?, json))
}

pub(super) async fn recompute(
    client: &Client,
    unchecked: bool,
    common: &Common,
) -> Result<Report, CliError> {
    let (leader, _) = nodes::leader(client).await?;
    let Options { credentials, connect_timeout, .. } = client.options();
    let leader = Operator::connect(&leader, credentials.as_ref(), 0, *connect_timeout).await?;
    let limit = common.timeout_or(RECOMPUTE_TIMEOUT);
    if !leader.call::<bool>(&Request::Recompute { unchecked }, limit).await? {
        return Err(CallError::Failed(NOTHING_TO_ACCEPT.to_owned()).into());
    }
    let text = "The leader accepts the new results. Earlier answers may no longer be true";
    Ok(Report::new(text.to_owned(), json!({ "accepted": true })))
}

/// The error describes copies that are not all equal, or not all known.
fn verdict(Comparison { index, copies, majority, problem }: &Comparison) -> anyhow::Result<String> {
    let sums = || copies.iter().filter_map(|(_, sum)| *sum);
    let are_equal = sums().min() == sums().max();
    let head = match (sums().count(), are_equal, majority) {
        (0, ..) => {
            let reason = problem.as_deref().unwrap_or("no state machine has reached the entry");
            bail!("nothing was compared: {reason}");
        }
        (1, ..) if copies.len() == 1 => return Ok("There is only one copy".to_owned()),
        (all, true, _) if all == copies.len() => {
            return Ok(format!("All {all} copies are equal at entry {index}"));
        }
        (_, true, _) => {
            "not all copies were compared. A node that is down, or takes a snapshot, has no checksum"
        }
        (_, false, Some(_)) => "the copies differ. `outrigger status --all` says what follows",
        (_, false, None) => {
            "the copies differ, and no majority agrees. See docs/operate/repairs.md"
        }
    };
    let rows = copies.iter().map(|(name, sum)| match sum {
        Some(own) => {
            let remark =
                if majority.is_some_and(|majority| majority != *own) { "  DIFFERS" } else { "" };
            row([name, &format!("{own:016x}{remark}")])
        }
        None => row([name, "no checksum"]),
    });
    bail!("at entry {index}, {head}\n{}", table(&rows.collect::<Vec<_>>()))
}

/// Returns the text for one node. The key-value store has none.
pub(super) fn line(program: &ProgramStatus, machine_type: &str) -> Option<String> {
    if !is_versioned(program) {
        return (!["", KV_TYPE].contains(&machine_type)).then(|| UNVERSIONED.to_owned());
    }
    let cluster = program.cluster.map_or_else(
        || "the cluster has no version yet".to_owned(),
        |version| format!("version {version}"),
    );
    let running = program.running.filter(|running| Some(*running) != program.cluster);
    let running = running.map(|version| format!("; this node runs {version}"));
    let offered = offered(program).map(|version| format!("; this node offers {version}"));
    Some(cluster + &running.unwrap_or_default() + &offered.unwrap_or_default())
}

/// Returns the text for a table of nodes.
pub(super) fn cell(program: &ProgramStatus) -> Option<String> {
    let running = program.running.map_or_else(|| "-".to_owned(), |version| version.to_string());
    let offered = offered(program).map(|version| format!(" (offers {version})"));
    is_versioned(program).then(|| running + &offered.unwrap_or_default())
}

/// Versions are text, because many readers of JSON round large numbers.
pub(super) fn to_json(program: &ProgramStatus) -> Option<Value> {
    let [cluster, running, offered] = [program.cluster, program.running, offered(program)]
        .map(|version| version.as_ref().map(Version::to_string));
    is_versioned(program)
        .then(|| json!({ "cluster": cluster, "running": running, "offered": offered }))
}

fn is_versioned(program: &ProgramStatus) -> bool {
    program.stage != Stage::Unversioned
}

/// Returns the version that the node wants, if that is news.
fn offered(program: &ProgramStatus) -> Option<Version> {
    let offered = program.offer.map(|offer| offer.version);
    offered.filter(|version| Some(*version) != program.cluster.or(program.running))
}

#[cfg(test)]
mod tests {
    use protocol::machine::versions::Offer;

    use super::*;

    #[test]
    fn offer_is_shown_only_if_it_differs() {
        let offering = |version| ProgramStatus {
            cluster: Some(Version(1)),
            running: Some(Version(1)),
            offer: Some(Offer {
                version: Version(version),
                recompute: false,
                by_operator: true,
                number: 0,
            }),
            stage: Stage::Trying,
        };
        assert_eq!(cell(&offering(1)).unwrap(), "0000000000000001");
        assert_eq!(cell(&offering(2)).unwrap(), "0000000000000001 (offers 0000000000000002)");
    }

    #[test]
    fn only_own_state_machines_are_warned_of_missing_versions() {
        let lines = ["", "kv", "bank"].map(|machine| line(&ProgramStatus::default(), machine));
        assert_eq!(lines, [None, None, Some(UNVERSIONED.to_owned())]);
    }
}
