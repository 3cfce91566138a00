//! `effects after-restore`: what the old cluster has done after the moment of a restore.

use std::io::{self, Write};

use anyhow::anyhow;
use protocol::client::operator::{Operator, Request};
use protocol::tables::later_effects::{LaterEffect, summary};
use serde_json::json;

use super::error::CliError;
use super::nodes;
use super::output::{Format, Report, utc};
use super::rows::{Printer, RowFormat, Style};
use super::sql::printed;
use crate::{Client, Options};

/// Only the node that has loaded the archive has them. `None` if no node that answers has loaded one.
pub(super) async fn fetch(client: &Client) -> Result<Option<Vec<LaterEffect>>, CliError> {
    let Options { credentials, cluster, connect_timeout, timeout, .. } = client.options();
    for (at, _) in nodes::statuses(client).await?.into_iter().filter(|it| it.1.is_ok()) {
        let node = Operator::connect(&at, credentials.as_ref(), *cluster, *connect_timeout).await?;
        let (mut all, mut offset) = (Vec::new(), 0);
        while let Some((part, end)) = node
            .call::<Option<(Vec<LaterEffect>, u64)>>(&Request::LaterEffects { offset }, *timeout)
            .await?
        {
            if part.is_empty() {
                return Ok(Some(all));
            }
            all.extend(part);
            offset = end;
        }
    }
    Ok(None)
}

pub(super) fn sentence(all: &[LaterEffect]) -> String {
    match all {
        [] => "The archive shows no effect after the moment of the restore. It cannot know what followed its own end".to_owned(),
        _ => format!("The old cluster's effects after the moment of the restore: {}", summary(all)),
    }
}

pub(super) async fn run(
    client: &Client,
    format: RowFormat,
    output: Format,
) -> Result<Report, CliError> {
    let all = fetch(client).await?.ok_or_else(|| {
        CliError::Effects(anyhow!(
            "no node that answers has loaded an archive. A single backup knows nothing of what has followed it"
        ))
    })?;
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
