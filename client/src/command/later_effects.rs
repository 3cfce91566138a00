//! `effects after-restore`: what the old cluster has done after the moment of a restore.

use std::io::{self, Write};

use protocol::client::operator::{Operator, Request};
use protocol::tables::later_effects::{LaterEffect, State, TABLE, summary};
use protocol::tables::lineage::Lineage;
use serde::Deserialize;
use serde_json::json;

use super::error::CliError;
use super::output::{Format, Report, utc};
use super::rows::{Printer, RowFormat, Style};
use super::sql::printed;
use super::{nodes, own_tables};
use crate::{Client, Options};

pub(super) async fn lineage(client: &Client) -> Result<Lineage, CliError> {
    Ok(own_tables::elected(client).await?.call(&Request::Lineage, client.options().timeout).await?)
}

pub(super) async fn fetch(client: &Client) -> Result<Vec<LaterEffect>, CliError> {
    let restoration = lineage(client).await?.restoration;
    let has_tables = own_tables::functions(client).await.is_some();
    match restoration {
        Some(it) if has_tables && own_tables::has_table(client, TABLE).await? => {
            read_rows(client, &it.source).await
        }
        Some(_) | None => read_file(client).await,
    }
}

/// The table can also have rows from an earlier restore, which were settled then.
async fn read_rows(client: &Client, source: &str) -> Result<Vec<LaterEffect>, CliError> {
    #[derive(Deserialize)]
    struct Row(u64, String, Option<String>, Option<String>, State, u64, Option<String>);

    let rows = format!("SELECT rowid AS place, * FROM {TABLE} WHERE rowid > ? AND source = ?");
    let columns = "place, id, name, args, state, time_ms, outcome";
    let bytes = "coalesce(octet_length(args), 0) + coalesce(octet_length(outcome), 0) + 200";
    let sql = own_tables::page(&rows, columns, "place", bytes);

    let (mut all, mut last) = (Vec::new(), 0);
    loop {
        let page: Vec<Row> = own_tables::select(client, &sql, json!([last, source])).await?;
        if page.is_empty() {
            return Ok(all);
        }
        for Row(place, id, name, args, state, time_ms, outcome) in page {
            last = place;
            all.push(LaterEffect { id, name, args, state, time_ms, outcome });
        }
    }
}

/// Release 0.1.22 has stored them only on the node that has loaded the archive.
async fn read_file(client: &Client) -> Result<Vec<LaterEffect>, CliError> {
    let Options { credentials, cluster, connect_timeout, timeout, .. } = client.options();
    for (at, _) in nodes::statuses(client).await?.into_iter().filter(|it| it.1.is_ok()) {
        let node = Operator::connect(&at, credentials.as_ref(), *cluster, *connect_timeout).await?;
        let (mut all, mut offset) = (Vec::new(), 0);
        while let Some((part, end)) = node
            .call::<Option<(Vec<LaterEffect>, u64)>>(&Request::LaterEffects { offset }, *timeout)
            .await?
        {
            if part.is_empty() {
                return Ok(all);
            }
            all.extend(part);
            offset = end;
        }
    }
    Ok(Vec::new())
}

pub(super) fn sentence(all: &[LaterEffect]) -> String {
    match all {
        [] => "The list of the old cluster's later effects is empty. Only a restore with --until has one, so ask your receivers about the time after the restored state".to_owned(),
        _ => format!("The old cluster's effects after the moment of the restore: {}", summary(all)),
    }
}

pub(super) async fn run(
    client: &Client,
    format: RowFormat,
    output: Format,
) -> Result<Report, CliError> {
    let all = fetch(client).await?;
    if (format, output) == (RowFormat::Table, Format::Json) {
        return Ok(Report::new("", json!({ "effects": all })));
    }
    let print = || {
        let mut printer = Printer::new(Style::Rows(format));
        printer
            .begin(["time", "name", "state", "id", "args", "outcome"].map(str::to_owned).into())?;
        for LaterEffect { id, name, args, state, time_ms, outcome } in &all {
            printer.add(&[
                json!(utc(*time_ms)),
                json!(name),
                json!(state.words()),
                json!(id),
                json!(args),
                json!(outcome),
            ])?;
        }
        printer.end()
    };
    let report = printed(print());
    drop(writeln!(io::stderr(), "{}", sentence(&all)));
    report
}
