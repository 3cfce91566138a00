//! Prints committed entries of the log, or of an archive.

use std::collections::BTreeMap;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::anyhow;
use clap::Args;
use futures_util::stream::{FuturesUnordered, StreamExt};
use protocol::client::log::{Filter, Line, Moment, utc};
use protocol::client::operator::{CallError, Described, Operator, Request};
use protocol::machine::KV_TYPE;
use serde_json::Value;
use tokio::time::{Instant, sleep};

use super::error::CliError;
use super::nodes;
use super::output::{Format, Report};
use super::results::{LogSource, ReadResults};
use crate::{Client, Error, Options, Refusal, WatchResponse};

const RETRY_PAUSE: Duration = Duration::from_millis(100);

/// Gives the entries of an archive from this place on to a function, until that returns false.
pub type ReadArchive =
    fn(&Path, Option<Moment>, &mut dyn FnMut(Line) -> bool) -> anyhow::Result<()>;

#[derive(Args, Debug)]
pub(crate) struct Log {
    /// Log index of the first entry [default: the first one that the node still has; with
    /// --follow: only new entries]
    #[arg(value_parser = clap::value_parser!(u64).range(1..))]
    from: Option<u64>,
    /// Continue with new entries as they are committed
    #[arg(long)]
    follow: bool,
    /// Also print what each command of a program with tables has written and answered. Needs the role admin
    #[arg(long)]
    results: bool,
    /// Only the entries that can have changed this table, also by a trigger or a cascade. Includes --results, without the
    /// statements that the node writes for its timers, effects and keys
    #[arg(long, value_name = "NAME")]
    table: Option<String>,
    #[command(flatten)]
    filter: Filter,
    /// Read this archive of `outrigger save --archive`, and no node
    #[arg(long, value_name = "DIR", conflicts_with = "follow")]
    pub(super) archive: Option<PathBuf>,
    #[arg(skip)]
    pub(super) read_results: Option<ReadResults>,
}

impl Log {
    /// Prints up to the present end of the log, or with `follow` until an error. If an entry cannot be
    /// printed, returns that entry: the caller tries again and reports the error.
    pub(super) async fn print(&self, client: &Client, format: Format) -> Result<Report, CliError> {
        let (end, follow) = (client.watch(0).await?.next, self.follow);
        let starts_at_end = follow && self.filter.since.is_none();
        let mut index = self.from.unwrap_or(if starts_at_end { end } else { 1 });
        if index > end
            && let Some((_, leader)) = client.leader().await
            && index - 1 > leader.last_index
        {
            return Err(CliError::NoSuchEntry { index, last: leader.commit_index });
        }
        if self.results || self.table.is_some() {
            return self
                .print_results_of_leader(client, self.from.or(starts_at_end.then_some(end)), format)
                .await;
        }
        let mut starts_anywhere = self.from.is_none() && !starts_at_end;
        let is_store = client.status().await.is_ok_and(|it| it.machine_type == KV_TYPE);
        let (mut describer, mut has_gap) = (None, false);
        loop {
            let WatchResponse { entries, next } = match client.watch(index).await {
                // Starts at the first entry that is left. If none is left, returns the error.
                Err(Error::Refused(Refusal::Compacted { first }))
                    if starts_anywhere && first < end =>
                {
                    (index, has_gap) = (first, true);
                    continue;
                }
                watched => watched?,
            };
            starts_anywhere = false;
            if has_gap && let Some(first) = entries.iter().find(|it| it.time_ms > 0) {
                has_gap = false;
                self.warn_of_gap(first.index, first.time_ms);
            }
            // Each request can reach another node. If its log ends before `end`, the loop continues.
            let is_end = !follow && next >= end;
            if is_end && entries.is_empty() {
                return Err(CliError::NoSuchEntry {
                    index,
                    last: index.min(end).saturating_sub(1),
                });
            }
            let deadline = Instant::now() + client.options().timeout;
            let (mut words, mut callers) = loop {
                match describe(client, &mut describer, index, next).await {
                    Err(_) if Instant::now() < deadline => sleep(RETRY_PAUSE).await,
                    described => break described?,
                }
            };
            for entry in entries {
                let (caller, text) = (callers.remove(&entry.index), words.remove(&entry.index));
                if let Some(unprinted) =
                    self.show(&Line::new(entry, caller, text, is_store), None, format)
                {
                    return Ok(unprinted);
                }
            }
            if is_end {
                return Ok(Report::silent(0));
            }
            index = next;
        }
    }

    pub(super) fn print_archive(
        &self,
        read: ReadArchive,
        at: &Path,
        format: Format,
    ) -> Result<Report, CliError> {
        let from = self.from.map(Moment::Index).or(self.filter.since);
        if self.results || self.table.is_some() {
            return self.print_results(LogSource::Archive(at, from), None, format);
        }
        let mut unprinted = None;
        let mut each = |line| {
            unprinted = self.show(&line, None, format);
            unprinted.is_none()
        };
        read(at, from, &mut each).map_err(CliError::Log)?;
        Ok(unprinted.unwrap_or(Report::silent(0)))
    }

    async fn print_results_of_leader(
        &self,
        client: &Client,
        from: Option<u64>,
        format: Format,
    ) -> Result<Report, CliError> {
        let (at, leader) = nodes::leader(client).await?;
        let first = leader.first_index.max(1);
        if from.is_some_and(|from| from < first) {
            return Err(Error::Refused(Refusal::Compacted { first }).into());
        }
        let gap = Some(first).filter(|first| from.is_none() && *first > 1);
        let (credentials, follows) = (client.options().credentials.as_ref(), self.follow);
        let source = LogSource::Node { at: &at, credentials, from: from.unwrap_or(first), follows };
        let printed = std::thread::scope(|scope| {
            scope.spawn(|| self.print_results(source, gap, format)).join()
        });
        printed.unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    }

    /// `gap`: the first entry, if the node has deleted earlier ones.
    fn print_results(
        &self,
        source: LogSource<'_>,
        mut gap: Option<u64>,
        format: Format,
    ) -> Result<Report, CliError> {
        let cannot = || CliError::Log(anyhow!("raft-client reads no results. Use `outrigger log`"));
        let (read, mut unprinted) = (self.read_results.ok_or_else(cannot)?, None);
        let mut has_table = false;
        let mut each = |line: Line, run: Option<Value>| {
            has_table |= self.has_table(run.as_ref());
            if gap.take_if(|_| line.entry.time_ms > 0).is_some() {
                self.warn_of_gap(line.entry.index, line.entry.time_ms);
            }
            unprinted = self.show(&line, run, format);
            unprinted.is_none()
        };
        read(source, &mut each).map_err(CliError::Log)?;
        if let Some(table) = self.table.as_ref().filter(|_| !has_table) {
            super::warn(&format!(
                "no entry has written to a table {table}. `outrigger sql .tables` has the names"
            ));
        }
        Ok(unprinted.unwrap_or(Report::silent(0)))
    }

    /// Whether this run can have changed the table of --table. Without that flag, each entry is wanted.
    fn has_table(&self, run: Option<&Value>) -> bool {
        let written = run.and_then(|it| it["writes"]["tables"].as_array()).into_iter().flatten();
        self.table.as_ref().is_none_or(|table| {
            written.filter_map(Value::as_str).any(|it| it.eq_ignore_ascii_case(table))
        })
    }

    /// Returns the entry if it cannot be printed.
    fn show(&self, line: &Line, mut run: Option<Value>, format: Format) -> Option<Report> {
        self.filter.selects(line).then_some(())?;
        self.has_table(run.as_ref()).then_some(())?;
        let statements =
            run.as_mut().and_then(|it| it.pointer_mut("/writes/statements")?.as_array_mut());
        if let Some(all) = statements.filter(|_| self.table.is_some() && format == Format::Human) {
            all.retain(|it| it["by_node"] != true);
        }
        let report = run.map_or_else(|| Report::of_entry(line), |run| Report::of_run(line, run));
        io::stdout().lock().write_all(&report.text(format)).is_err().then_some(report)
    }

    /// A search must not look complete if the node has deleted a part of what it asks for.
    fn warn_of_gap(&self, index: u64, time_ms: u64) {
        let is_complete = match self.filter.since {
            Some(Moment::Index(since)) => since >= index,
            Some(Moment::Time(since_ms)) => since_ms > time_ms,
            None => self.filter.is_empty() && self.table.is_none(),
        };
        if !is_complete {
            let time = utc(time_ms);
            super::warn(&format!(
                "the log of the node begins at {time}. For earlier entries, add --archive DIR"
            ));
        }
    }
}

type ByIndex = BTreeMap<u64, String>;

/// Returns the words and the callers of the entries before `end`.
async fn describe(
    client: &Client,
    node: &mut Option<Operator>,
    mut from: u64,
    end: u64,
) -> Result<(ByIndex, ByIndex), CliError> {
    let (mut words, mut callers) = (ByIndex::new(), ByIndex::new());
    let mut others = connections(client);
    let mut failure = CallError::NoAnswer("no node answers".to_owned());
    while from < end {
        let connected = match node.take() {
            Some(node) => Ok(node),
            None => match others.next().await {
                Some(connected) => connected,
                None => {
                    return Err(CliError::Log(anyhow!(
                        "cannot get the callers from entry {from} on: {failure}"
                    )));
                }
            },
        };
        let ask = async {
            let (connected, limit) = (connected?, client.options().connect_timeout);
            let described: Described = connected.call(&Request::Describe { from }, limit).await?;
            let is_behind = || CallError::Failed("the node does not have them yet".to_owned());
            (described.next > from).then_some((connected, described)).ok_or_else(is_behind)
        };
        match ask.await {
            Ok((connected, described)) => {
                words.extend(described.entries);
                callers.extend(described.callers);
                (*node, from) = (Some(connected), described.next);
            }
            Err(error) => failure = error,
        }
    }
    Ok((words, callers))
}

fn connections(
    client: &Client,
) -> FuturesUnordered<impl Future<Output = Result<Operator, CallError>>> {
    let Options { endpoints, credentials, connect_timeout, .. } = client.options();
    endpoints
        .iter()
        .map(|at| Box::pin(Operator::connect(at, credentials.as_ref(), 0, *connect_timeout)))
        .collect()
}
