//! Prints committed entries of the log.

use std::collections::BTreeMap;
use std::io::{self, Write};

use futures_util::stream::{FuturesUnordered, StreamExt};
use protocol::client::operator::{Described, Operator, Request};
use protocol::kv::command::Command;
use protocol::machine::KV_TYPE;
use tokio::sync::OnceCell;

use crate::{Client, CommittedEntry, Error, Options, Refusal, WatchResponse};

use super::error::CliError;
use super::output::{Format, Report};

/// Prints entries from `from` on, up to the present end of the log. With `follow`, also prints new
/// entries, until an error. Without `from`, starts with the first entry that the node still has or,
/// with `follow`, with the next new entry.
///
/// Does not print the last entry, but returns it for the caller to print. If an entry cannot be
/// printed, returns that entry: the caller tries again and reports the error.
pub(super) async fn print(
    client: &Client,
    format: Format,
    from: Option<u64>,
    follow: bool,
) -> Result<Report, CliError> {
    let end = client.watch(0).await?.next;
    let mut index = from.unwrap_or(if follow { end } else { 1 });
    if index > end
        && let Some((_, leader)) = client.leader().await
        && index - 1 > leader.last_index
    {
        return Err(CliError::NoSuchEntry { index, last: leader.commit_index });
    }
    let mut starts_anywhere = from.is_none() && !follow;
    let (mut describer, is_store) = (OnceCell::new(), OnceCell::new());
    let ask_if_store = async || client.status().await.is_ok_and(|it| it.machine_type == KV_TYPE);
    loop {
        let WatchResponse { mut entries, next } = match client.watch(index).await {
            // Starts at the first entry that is left. If none is left, returns the error.
            Err(Error::Refused(Refusal::Compacted { first })) if starts_anywhere && first < end => {
                index = first;
                continue;
            }
            watched => watched?,
        };
        starts_anywhere = false;
        let mut words = BTreeMap::new();
        if let Some(first) = entries.iter().find(|entry| !entry.is_command())
            && let Some(node) = describer.get_or_init(|| connect(client)).await
        {
            words = describe(client, node, first.index, next).await;
            // The node may have ended.
            if words.is_empty() {
                describer = OnceCell::new();
                if let Some(node) = describer.get_or_init(|| connect(client)).await {
                    words = describe(client, node, first.index, next).await;
                }
            }
        }
        let binary: Vec<_> = entries.iter().filter_map(store_words).collect();
        if !binary.is_empty() && *is_store.get_or_init(ask_if_store).await {
            words.extend(binary);
        }
        let report = |entry: &_| Report::of_entry(entry, &words);
        // Each request can reach another node. If its log ends before `end`, the loop continues.
        let is_end = !follow && next >= end;
        let last = if is_end { entries.pop() } else { None };
        let mut reports = entries.iter().map(report);
        if let Some(unprinted) = reports.find(|report| !is_printed(report, format)) {
            return Ok(unprinted);
        }
        if is_end {
            let missing = CliError::NoSuchEntry { index, last: index.min(end).saturating_sub(1) };
            return last.as_ref().map(report).ok_or(missing);
        }
        index = next;
    }
}

/// `None` unless the entry could be a command of the store in its binary form, as those of etcd's API are.
fn store_words(entry: &CommittedEntry) -> Option<(u64, String)> {
    let is_binary = entry.is_command() && entry.command.first().is_some_and(u8::is_ascii_control);
    let command = is_binary.then(|| Command::decode(&entry.command))?.ok()?;
    Some((entry.index, command.to_string()))
}

/// `None` if no node can describe entries. They then show only their kind.
async fn connect(client: &Client) -> Option<Operator> {
    let Options { endpoints, credentials, connect_timeout, .. } = client.options();
    let connect = |at| Box::pin(Operator::connect(at, credentials.as_ref(), 0, *connect_timeout));
    let attempts: FuturesUnordered<_> = endpoints.iter().map(connect).collect();
    attempts.filter_map(|node| std::future::ready(node.ok())).next().await
}

/// Returns the words for the entries before `end` that are no commands, as far as the node has them.
async fn describe(
    client: &Client,
    node: &Operator,
    mut from: u64,
    end: u64,
) -> BTreeMap<u64, String> {
    let (mut words, limit) = (BTreeMap::new(), client.options().connect_timeout);
    while from < end
        && let Ok(Described { entries, next, .. }) =
            node.call(&Request::Describe { from }, limit).await
        && next > from
    {
        words.extend(entries);
        from = next;
    }
    words
}

fn is_printed(report: &Report, format: Format) -> bool {
    io::stdout().lock().write_all(&report.text(format)).is_ok()
}
