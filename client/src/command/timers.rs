//! The command `timers`: the timers that wait, and the timers and outcomes that have failed.

use std::fmt::Write;
use std::time::Duration;

use anyhow::anyhow;
use clap::{Args, Subcommand};
use protocol::client::operator::{CallError, Operator, Request, Timers};
use protocol::machine::timers::{Listing, MAX_EVENTS, MAX_LISTED, Selection, Work};
use protocol::tables::edits::Edit;
use serde_json::{Value, json};

use super::error::CliError;
use super::output::{Report, row, table, utc};
use super::own_tables::{self, leader};
use super::selection::{self, List, Meant};
use crate::Client;

/// Work that fails again can make the program rebuild its state.
const RETRY_LIMIT: Duration = Duration::from_mins(2);
/// Most waiting timers in the table.
const SHOWN_TIMERS: usize = 50;

/// What to do with timers and failed work.
#[derive(Clone, Debug, Subcommand)]
pub(crate) enum Action {
    /// List the timers that wait, and the work that has failed. This is the default
    List,
    /// Run failed work again now. A new version of the program does that by itself
    ///
    /// Exit code 1 if it fails again, or if the program refuses it. Only `workflows retry` repeats a step whose refusal a workflow has not caught.
    Retry(Which),
    /// Forget failed work, without running it
    Drop(Which),
    /// Run a waiting timer now, in place of its time. Only for a program with tables. Exit code 1 if it fails
    Fire {
        /// As in the list
        id: String,
    },
    /// Remove a waiting timer. Only for a program with tables
    Cancel {
        /// As in the list
        id: String,
    },
}

#[derive(Clone, Debug, Args)]
#[group(required = true, multiple = false)]
pub(crate) struct Which {
    /// As in the list
    id: Option<String>,
    /// All failed work
    #[arg(long)]
    all: bool,
}

pub(super) async fn run(
    client: &Client,
    version: Option<Meant>,
    action: Option<Action>,
) -> Result<Report, CliError> {
    if let Some(version) = version {
        return selection::list(
            client,
            version,
            List::Timers,
            matches!(action, None | Some(Action::List)),
        )
        .await;
    }
    match action.unwrap_or(Action::List) {
        Action::List => {
            let selection = Selection::first(MAX_LISTED, MAX_LISTED);
            let Timers { listing, keeps_failed_work, .. } =
                list(client, &leader(client).await?, selection, None).await?;
            let Listing { waiting_count, failed_count, waiting, failed, refused, .. } = &listing;
            let mut json = json!({
                "waiting_count": waiting_count, "failed_count": failed_count, "waiting": waiting,
                "failed": failed, "refused": refused, "keeps_failed_work": keeps_failed_work,
            });
            add_arguments(client, &listing, &mut json).await;
            Ok(Report::new(text(&listing), json))
        }
        Action::Fire { id } => {
            let result =
                own_tables::edit(client, &Edit::Timer { id: id.clone(), fires: true }).await?;
            let has_failed = result["has_failed"] == true;
            let text = if has_failed {
                format!("The timer {id} has failed, and is kept. See `outrigger timers`")
            } else {
                format!("Success! Fired the timer {id}")
            };
            Ok(Report::new(text, result).with_exit_code(has_failed.into()))
        }
        Action::Cancel { id } => {
            own_tables::edit(client, &Edit::Timer { id: id.clone(), fires: false }).await?;
            Ok(Report::new(format!("Success! Cancelled the timer {id}"), json!({"cancelled": id})))
        }
        Action::Retry(which) => Ok(retried(&change(client, which, true).await?)),
        Action::Drop(which) => {
            let ended = change(client, which, false).await?.ended;
            let text = match &ended[..] {
                [] => NOTHING.to_owned(),
                [one] => format!("Success! Dropped {}", one.name()),
                all => format!("Success! Dropped {} timers and outcomes", all.len()),
            };
            Ok(Report::new(text, json!({"dropped": ended})))
        }
    }
}

/// The `command` of a timer is a text for people, and may be shortened.
async fn add_arguments(client: &Client, listing: &Listing, json: &mut Value) {
    if own_tables::functions(client).await.is_none() {
        return;
    }
    let ids = listing.waiting.iter().map(|it| &it.id).chain(listing.failed.iter().map(|it| &it.id));
    let whole = own_tables::arguments_of(client, "outrigger_work", ids).await;

    for list in ["waiting", "failed"] {
        for item in json[list].as_array_mut().into_iter().flatten() {
            item["args"] = json!(item["id"].as_str().and_then(|id| whole.get(&id.to_owned())));
        }
    }
}

const NOTHING: &str = "No work has failed. Nothing was changed";

/// `after`: an entry whose effect it must show.
async fn list(
    client: &Client,
    node: &Operator,
    selection: Selection,
    after: Option<u64>,
) -> Result<Timers, CallError> {
    let limit = client.options().timeout.max(after.map_or(Duration::ZERO, |_| RETRY_LIMIT));
    node.call(&Request::Timers { selection, after: after.unwrap_or_default() }, limit).await
}

/// What has become of the work.
#[derive(Default)]
struct Changed {
    ended: Vec<Work>,
    refused: Vec<Work>,
    failed: Vec<Work>,
}

/// Retries or drops the work that has failed so far, a few at a time.
async fn change(client: &Client, which: Which, is_retry: bool) -> Result<Changed, CliError> {
    let (mut selection, mut changed) = (Selection::first(0, MAX_EVENTS), Changed::default());
    selection.only = which.id;
    let (mut began, mut last) = (None, None);
    loop {
        let node = own_tables::elected(client).await?;
        let listing = list(client, &node, selection.clone(), last).await?.listing;
        let (began, mut old) = (*began.get_or_insert(listing.applied_index), listing.failed);
        // What fails again moves to the end of the list.
        old.retain(|it| it.index <= began && !changed.failed.iter().any(|again| again.id == it.id));
        if old.is_empty() {
            return match selection.only.filter(|_| last.is_none()) {
                Some(id) => Err(CliError::Timers(anyhow!(
                    "no failed work has the id {id:?}; `outrigger timers` lists it"
                ))),
                None => Ok(changed),
            };
        }
        let ids = old.iter().map(|it| it.id.clone()).collect();
        let request = if is_retry { Request::RetryWork { ids } } else { Request::DropWork { ids } };
        last = Some(node.call(&request, client.options().timeout).await?);
        for work in old {
            let mut only = Selection::first(0, 1);
            only.only = Some(work.id.clone());
            let Listing { mut failed, refused, .. } =
                list(client, &node, only, last).await?.listing;
            match (failed.pop(), refused.into_iter().find(|it| it.id == work.id)) {
                (Some(again), _) => changed.failed.push(again),
                (None, Some(refused)) => changed.refused.push(refused),
                (None, None) => changed.ended.push(work),
            }
        }
    }
}

fn retried(Changed { ended, refused, failed }: &Changed) -> Report {
    let line = |what, it: &Work| format!("{what} {}: {}", it.name(), it.error_text());
    let mut lines: Vec<_> = failed.iter().map(|it| line("Failed again, and kept:", it)).collect();
    lines.extend(refused.iter().map(|it| line("Refused by the program, and dropped:", it)));
    let is_success = lines.is_empty();
    let success = if is_success { "Success! " } else { "" };
    lines.extend(match &ended[..] {
        [] => is_success.then(|| NOTHING.to_owned()),
        [one] => Some(format!("{success}Ran {}", one.name())),
        all => Some(format!("{success}Ran {} timers and outcomes", all.len())),
    });
    let json = json!({"done": ended, "refused": refused, "failed": failed});
    Report::new(lines.join("\n"), json).with_exit_code(u8::from(!is_success))
}

fn text(listing: &Listing) -> String {
    let Listing { waiting_count, failed_count, waiting, failed, refused, .. } = listing;
    let what = |it: &Work| match (&it.command, &it.effect) {
        (Some(command), _) if it.workflow.is_some() => command.clone(),
        (Some(command), _) => format!("timer: {command}"),
        (None, name) => format!("outcome: {}", name.as_deref().unwrap_or("-")),
    };
    let mut text = String::new();
    let mut add = |head: Vec<String>, rows: Vec<Vec<String>>| {
        if !rows.is_empty() {
            let _ = write!(text, "{}\n\n", table(&[vec![head], rows].concat()));
        }
    };
    let waiting = &waiting[..waiting.len().min(SHOWN_TIMERS)];
    let cells = waiting.iter().map(|it| row([&it.id, &utc(it.at_ms), &it.command]));
    add(row(["WAITING", "DUE", "COMMAND"]), cells.collect());
    let cells =
        refused.iter().map(|it| row([&it.id, &utc(it.time_ms), &what(it), it.error_text()]));
    add(row(["REFUSED", "AT", "WORK", "REASON"]), cells.collect());
    let cells = failed.iter().map(|it| {
        row([&it.id, &utc(it.time_ms), &it.attempts.to_string(), &what(it), it.error_text()])
    });
    add(row(["FAILED", "AT", "ATTEMPTS", "WORK", "ERROR"]), cells.collect());
    let count = |all: u64, shown: usize| match all {
        0 => "none".to_owned(),
        _ if all > shown as u64 => format!("{all} (the first {shown} are shown)"),
        _ => all.to_string(),
    };
    let (waits, fails) = (count(*waiting_count, waiting.len()), count(*failed_count, failed.len()));
    let _ = write!(text, "Waiting timers: {waits}. Failed work: {fails}");
    if text.contains('…') {
        text.push_str("\nWith tables, --output json has the whole arguments");
    }
    if *failed_count > 0 {
        text.push_str(
            "\nFailed work runs again with the next version, or with `outrigger timers retry ID`",
        );
    }
    if failed.iter().any(|work| work.workflow.is_some()) {
        text.push_str("\nOnly `outrigger workflows retry ID` repeats a step whose refusal a workflow has not caught");
    }
    text
}
