//! The dry run of a program with tables. Each recent entry runs on the data that it has met.
//!
//! ```text
//!  a kept snapshot ─▶ both versions run an entry, and undo it ─▶ both repeat what it has written ─▶ … ─▶ the present data
//! ```
//!
//! On the present data, an old command is mostly refused before it reaches a bug. And the writes of the new version cannot be
//! kept: with a new random id, no later command would find its row.
//!
//! The migrations and the work that waits then meet the present data. No snapshot is taken for that, because it would push out
//! the one that the next dry run needs. The replay check of the workflows needs the present data, too, but an unfit workflow
//! makes all the rest useless. So a cluster with workflows repeats its log once before, only for that check.
//!
//! Large tables have a log that is too long to repeat. Then its first part runs on the data that it has met, and its newest
//! commands run on the present data, which a new snapshot brings.

mod past;
mod present;

use std::time::Duration;

use state_machine::step_to_edition;
use tokio::task::spawn_blocking;

use self::present::{Alone, Present};
use super::comparison::{self, COPIES_OF_TABLES, Comparison, ENOUGH_COMMANDS, Terms, load_both};
use super::findings::Findings;
use super::history::{History, Recorded};
use super::nodes::{Change, Node};
use super::objection::Objection;
use super::waiting::{Pair, Point};
use super::{new_release, replay_check};
use crate::os::output::print;
use crate::supervisor::control::Description;

/// The dry run begins about so many entries ago, if the node has a snapshot from then.
const ENTRIES: usize = 20_000;

/// Prints what the dry run of any program finds.
pub(super) async fn show(
    cluster: &Description,
    change: &Change,
    terms: Terms,
) -> Result<(), Objection> {
    if let Some(executable) = new_release::earlier_executable(change) {
        return new_release::dry_run_by(&executable, cluster, terms).await;
    }

    let Change { old, new, .. } = *change;
    print(&format!("Comparing the new version {new} with the cluster's version {old}…\n"));
    let (node, history) = Box::pin(comparison::read(change)).await?;
    state_machine::check_room(&node.description.directory, COPIES_OF_TABLES)
        .map_err(Objection::NoRoom)?;
    // The futures are large, and their callers would be, too.
    if comparison::has_tables(node) {
        Box::pin(run(cluster, change, node, history, terms)).await
    } else {
        Box::pin(comparison::run(cluster, change, node, history, terms)).await
    }
}

async fn run(
    cluster: &Description,
    change: &Change,
    node: &Node,
    history: History,
    terms: Terms,
) -> Result<(), Objection> {
    let proven = match Box::pin(prove_early(cluster, change, node, &history, terms)).await {
        Some(Err(objection)) if !terms.is_forced => return Err(objection),
        proven => proven,
    };

    let history = spawn_blocking(move || history.with_earlier(ENTRIES, ENOUGH_COMMANDS)).await;
    let history = history.map_err(|panic| Objection::Unusable(panic.to_string()))?;
    let end = history.end;

    let mut findings = Findings::new(terms.limit);
    let rest = Box::pin(try_past(change, node, history, terms.limit, &mut findings)).await;
    let present = Present { change, terms, findings, proven };
    if let Some(pair) = rest.pair {
        return Box::pin(present.try_both(pair, &rest.commands, rest.first_entry)).await;
    }

    // The past has not led to the present data, so a new snapshot must bring it.
    let now = match comparison::save(cluster, change, node, end).await? {
        Some(now) => now,
        None => comparison::read(change).await?.1,
    };
    let (old, new) = Box::pin(load_both(change, node, &now)).await?;
    let at = Point::before(&now);
    drop(now);

    let why_alone = match old {
        Ok(old) if old.is_admitted().await.unwrap_or(true) => {
            if let Some(notice) = &rest.notice {
                print(notice);
            }
            let pair = Pair { trials: [old, new], at };
            return Box::pin(present.try_both(pair, &rest.commands, rest.first_entry)).await;
        }
        Err(fault) if !lacks_edition(node) => Alone::Fails(fault.to_string()),
        Ok(_) | Err(_) => Alone::NotAdmitted,
    };
    Box::pin(present.try_new_alone(&new, at, why_alone)).await
}

/// Makes the replay check before anything is compared. `None` if it has to wait for a new snapshot, or has nothing to replay.
async fn prove_early(
    cluster: &Description,
    change: &Change,
    node: &Node,
    history: &History,
    terms: Terms,
) -> Option<Result<(), Objection>> {
    if !replay_check::has_workflows(cluster).await {
        return None;
    }
    let Pair { trials: [old, new], at } = Box::pin(past::skip(change, node, history)).await?;
    let proven = replay_check::run(&new, change, at.last.index.0, terms.is_forced).await;
    tokio::join!(old.end(), new.end());
    Some(proven)
}

fn lacks_edition(node: &Node) -> bool {
    step_to_edition(&node.description.directory).is_ok_and(|step| step.is_some())
}

/// What the past leaves to do on the present data.
#[derive(Default)]
struct Rest {
    /// Both versions, if the past has brought them to the present data.
    pair: Option<Pair>,
    /// The commands that could not run on the data that they have met, beginning with the last one.
    commands: Vec<Recorded>,
    /// The first entry that was looked at, if the past and `commands` both count.
    first_entry: Option<u64>,
    /// Tells why `commands` run on the present data.
    notice: Option<String>,
}

/// Runs recent entries on the data that they have met, as far as that is possible.
async fn try_past(
    change: &Change,
    node: &Node,
    history: History,
    limit: Duration,
    findings: &mut Findings,
) -> Rest {
    // The newest commands of a long log are the most telling ones, so half of the time is kept for them.
    let is_log_long = !history.later.is_empty();
    let kept_time = if is_log_long { limit / 2 } else { Duration::ZERO };
    findings.comparison.time_left = limit.saturating_sub(kept_time);

    let outcome = Box::pin(past::run(change, node, &history, findings)).await;
    // After a failure, no further command runs.
    let has_failed = findings.comparison.failure.is_some();
    match outcome {
        Ok(_) if is_log_long && !has_failed => {
            let notice = "The newest commands run on the present data, where many are refused early. The reason: \
                the log since the last snapshot is too long to repeat\n";
            let Comparison { time_left, gaps, .. } = &mut findings.comparison;
            *time_left += kept_time;
            gaps.extend(history.gap());

            let first_entry = Some(history.start().index.0 + 1);
            let notice = Some(notice.to_owned());
            Rest { pair: None, commands: history.into_later(), first_entry, notice }
        }
        Ok(pair) => Rest { pair, ..Rest::default() },
        Err(_) if has_failed => Rest::default(),
        Err(why) => {
            let notice = Some(format!(
                "The commands run on the present data, where many are refused early. The reason: {}\n",
                why.to_string().lines().collect::<Vec<_>>().join(" ")
            ));
            *findings = Findings::new(limit);

            let commands = spawn_blocking(move || history.newest_commands(ENOUGH_COMMANDS)).await;
            Rest { commands: commands.unwrap_or_default(), notice, ..Rest::default() }
        }
    }
}
