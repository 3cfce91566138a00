//! Reads the node's own tables with SQL, and changes them with [edits](protocol::tables::edits).

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::anyhow;
use protocol::client::archive::Base64;
use protocol::client::operator::{Operator, Request};
use protocol::compat::lacks_leader;
use protocol::internal::shortened;
use protocol::machine::agenda::Position;
use protocol::tables::edits::{Edit, Edited};
use protocol::tables::functions::Functions;
use protocol::tables::{self, SQL_QUERY};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use super::error::CliError;
use super::{nodes, quoting};
use crate::{Client, Endpoint, Error, Options, Refusal};

const NO_TABLES: &str = "only a program with tables has workflows";
/// A page ends after so many bytes of long values, because an answer has a limit.
const PAGE_BYTES: usize = 256 << 10;
const PAGE_ROWS: usize = 1000;

pub(super) fn failure(text: &str) -> CliError {
    CliError::Timers(anyhow!("{text}"))
}

pub(super) async fn leader(client: &Client) -> Result<Operator, CliError> {
    connect(client, &nodes::leader(client).await?.0).await
}

/// For a change, which only a leader can make.
pub(super) async fn elected(client: &Client) -> Result<Operator, CliError> {
    connect(client, &nodes::elected(client).await?.0).await
}

async fn connect(client: &Client, at: &Endpoint) -> Result<Operator, CliError> {
    let Options { credentials, cluster, connect_timeout, .. } = client.options();
    Ok(Operator::connect(at, credentials.as_ref(), *cluster, *connect_timeout).await?)
}

/// Makes a call that writes one entry, and repeats it while it is refused for lack of a leader.
/// It does not wait for a leader first, because a follower forwards some calls.
pub(super) async fn write<T: DeserializeOwned>(
    client: &Client,
    request: &Request,
    limit: Duration,
) -> Result<T, CliError> {
    let deadline = client.deadline();
    loop {
        match leader(client).await?.call(request, limit).await {
            Err(error) if lacks_leader(&error) && Instant::now() < deadline => {
                sleep(nodes::ELECTION_INTERVAL).await;
            }
            answer => return Ok(answer?),
        }
    }
}

pub(super) async fn select<T: DeserializeOwned>(
    client: &Client,
    sql: &str,
    values: Value,
) -> Result<Vec<T>, CliError> {
    let answer = client
        .query(format!("{SQL_QUERY} {}", json!({ "sql": sql, "values": values })).into())
        .await;
    if let Err(Error::Refused(Refusal::Machine(why))) = &answer {
        return Err(failure(
            &tables::Refusal::parse(why).map_or(NO_TABLES.to_owned(), |it| it.detail),
        ));
    }
    let answer: Value = serde_json::from_slice(&answer?.result).unwrap_or_default();
    Vec::deserialize(&answer["rows"]).map_err(|_other| failure(NO_TABLES))
}

/// Returns SQL for the first rows of `select` that fit into an answer. They are sorted by `place`, and `bytes` is the size of their long values.
pub(super) fn page(select: &str, columns: &str, place: &str, bytes: &str) -> String {
    // For a client below the role `admin`, arguments and results are NULL.
    let bytes = format!("coalesce({bytes}, 1000)");
    format!(
        "SELECT {columns} FROM (SELECT *, sum({bytes}) OVER (ORDER BY {place}) - ({bytes}) AS bytes_before \
         FROM ({select} ORDER BY {place} LIMIT {PAGE_ROWS})) WHERE bytes_before < {PAGE_BYTES} ORDER BY {place}"
    )
}

/// The tables get most of the node's own tables at some level.
pub(super) async fn has_table(client: &Client, name: &str) -> Result<bool, CliError> {
    let sql = "SELECT 1 FROM sqlite_schema WHERE name = ?";
    Ok(!select::<Value>(client, sql, json!([name])).await?.is_empty())
}

/// Returns the whole arguments of these timers or effects, as far as they still wait, by their ids.
pub(super) async fn arguments_of<'a>(
    client: &Client,
    table: &str,
    ids: impl Iterator<Item = &'a String>,
) -> BTreeMap<&'a String, String> {
    let by_position: BTreeMap<_, _> = ids.filter_map(|id| Some((Position::of(id)?, id))).collect();
    let rows = format!(
        "SELECT entry, number, args FROM json_each(?1) JOIN {table} ON (entry, number) = (value ->> 0, value ->> 1)"
    );
    let sql = page(&rows, "entry, number, args", "entry, number", "octet_length(args)");

    let mut found = BTreeMap::new();
    let mut from = Position::default();
    loop {
        let wanted: Vec<_> = by_position.range(from..).map(|(at, _)| [at.0, at.1]).collect();
        let values = json!([json!(wanted).to_string()]);
        let rows: Vec<(u64, u64, String)> = select(client, &sql, values).await.unwrap_or_default();
        if rows.is_empty() {
            return found;
        }
        for (entry, number, args) in rows {
            from = Position(entry, number).next();
            found.extend(by_position.get(&Position(entry, number)).map(|id| (*id, args)));
        }
    }
}

/// Returns `None` for a program without tables, which must not get SQL for a query.
pub(super) async fn functions(client: &Client) -> Option<Functions> {
    let leader = leader(client).await.ok()?;
    leader.call(&Request::Functions, client.options().timeout).await.ok()?
}

/// Lets the leader write an edit. It is not sent again, because a message would then arrive twice.
pub(super) async fn edit(client: &Client, edit: &Edit) -> Result<Value, CliError> {
    let (leader, edit) = (elected(client).await?, Base64::of(&edit.encode()));
    match leader.call(&Request::Edit { edit }, client.options().timeout).await? {
        Edited::Done { result, .. } => Ok(result),
        Edited::Refused(why) => Err(failure(&why)),
        Edited::Undecided(why) => {
            Err(failure(&format!("it is not known whether that has happened: {why}")))
        }
    }
}

/// For arguments that are NULL, because this client may not read them.
pub(super) fn or_hidden(args: Option<&String>) -> &str {
    args.map_or(tables::HIDDEN, String::as_str)
}

/// Users' text stays on its line.
pub(super) fn cell(text: &str, most_chars: usize) -> String {
    quoting::value(shortened(text, most_chars).as_bytes())
}
