//! The command `sql`: reads and repairs the tables of a program.

use protocol::client::operator::Request;
use protocol::machine::tables::{self, Invocation, SQL_QUERY};
use serde::Deserialize;
use serde_json::{Value, json};

use super::error::CliError;
use super::output::{Report, table};
use super::quoting;
use crate::{Client, Error, Refusal};

const NO_TABLES: &str = "only a program with tables can be read with SQL";

#[derive(Deserialize)]
#[allow(clippy::struct_field_names, reason = "the node names them")]
struct Rows {
    columns: Vec<String>,
    rows: Vec<Vec<Value>>,
    changes: u64,
}

pub(super) async fn read(client: &Client, statement: &str) -> Result<Report, CliError> {
    let args = serde_json::value::to_raw_value(&json!({ "sql": statement }));
    let query = Invocation::encode(SQL_QUERY, &args.expect("strings can be encoded"), None);
    let answer = client.query(query).await.map_err(in_words)?;
    let Ok(rows) = serde_json::from_slice::<Rows>(&answer.result) else {
        return Err(Refusal::Machine(NO_TABLES.into()).into());
    };
    Ok(Report::new(rows.table(), json!({ "columns": rows.columns, "rows": rows.rows })))
}

pub(super) async fn write(client: &Client, statement: String) -> Result<Report, CliError> {
    let (leader, request) = (super::timers::leader(client).await?, Request::WriteSql { statement });
    let it: Rows = leader.call(&request, client.options().timeout).await?;
    let returned = if it.rows.is_empty() { String::new() } else { it.table() + "\n" };
    let text = format!("{returned}Success! Changed rows: {}", it.changes);
    Ok(Report::new(text, json!({ "columns": it.columns, "rows": it.rows, "changes": it.changes })))
}

impl Rows {
    fn table(&self) -> String {
        let head = self.columns.iter().map(|name| quoting::value(name.as_bytes())).collect();
        let lines = self.rows.iter().map(|row| row.iter().map(cell).collect());
        table(&std::iter::once(head).chain(lines).collect::<Vec<_>>())
    }
}

fn in_words(error: Error) -> Error {
    let Error::Refused(Refusal::Machine(reason)) = &error else { return error };
    let other = || {
        format!(
            "{NO_TABLES}, and only while it works. The node says: {}",
            String::from_utf8_lossy(reason)
        )
    };
    let detail = tables::Refusal::parse(reason).map_or_else(other, |it| it.detail);
    Refusal::Machine(detail.into()).into()
}

fn cell(value: &Value) -> String {
    let exact = value["int"].as_str().or(value["float"].as_str()).map(str::to_owned);
    let text = value.as_str().map(|text| quoting::value(text.as_bytes()));
    let null = value.is_null().then(|| "NULL".to_owned());
    exact.or(text).or(null).unwrap_or_else(|| value.to_string())
}
