//! The command `sql`: reads the tables of a program.

use protocol::machine::tables::{self, Invocation, SQL_QUERY};
use serde::Deserialize;
use serde_json::{Value, json};

use super::error::CliError;
use super::output::{Report, table};
use super::quoting;
use crate::{Client, Error, Refusal};

const NO_TABLES: &str = "only a program with tables can be read with SQL";

#[derive(Deserialize)]
struct Rows {
    columns: Vec<String>,
    rows: Vec<Vec<Value>>,
}

pub(super) async fn run(client: &Client, statement: &str) -> Result<Report, CliError> {
    let args = serde_json::value::to_raw_value(&json!({ "sql": statement }));
    let query = Invocation::encode(SQL_QUERY, &args.expect("strings can be encoded"), None);
    let answer = client.query(query).await.map_err(in_words)?;
    let Ok(Rows { columns, rows }) = serde_json::from_slice(&answer.result) else {
        return Err(Refusal::Machine(NO_TABLES.into()).into());
    };
    let head = columns.iter().map(|name| quoting::value(name.as_bytes())).collect();
    let lines = rows.iter().map(|row| row.iter().map(cell).collect());
    let text = table(&std::iter::once(head).chain(lines).collect::<Vec<_>>());
    Ok(Report::new(text, json!({ "columns": columns, "rows": rows })))
}

fn in_words(error: Error) -> Error {
    let Error::Refused(Refusal::Machine(reason)) = &error else { return error };
    let detail =
        tables::Refusal::parse(reason).map_or_else(|| NO_TABLES.to_owned(), |it| it.detail);
    Refusal::Machine(detail.into()).into()
}

fn cell(value: &Value) -> String {
    let exact = value["int"].as_str().or(value["float"].as_str()).map(str::to_owned);
    let text = value.as_str().map(|text| quoting::value(text.as_bytes()));
    let null = value.is_null().then(|| "NULL".to_owned());
    exact.or(text).or(null).unwrap_or_else(|| value.to_string())
}
