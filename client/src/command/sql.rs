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

/// Returns the statement for `.tables` or `.schema`, as in the shell of SQLite. Each can have a pattern for LIKE.
fn of_shell(command: &str) -> Result<String, CliError> {
    let (word, pattern) = command.split_once(char::is_whitespace).unwrap_or((command, "%"));
    let (column, kinds, end) = match word {
        ".tables" => ("name", "type IN ('table', 'view')", "name"),
        ".schema" => ("sql || ';'", "sql NOT NULL", "rowid"),
        _ => {
            return Err(CliError::Usage(format!(
                "{word} is not known. Write .tables, .schema or a statement of SQL\n"
            )));
        }
    };
    let pattern = pattern.trim().replace('\'', "''");
    Ok(format!(
        "SELECT {column} FROM sqlite_schema WHERE {kinds} AND tbl_name LIKE '{pattern}' AND name NOT GLOB 'sqlite_*' \
         AND tbl_name NOT GLOB 'outrigger_*' AND tbl_name NOT IN (SELECT name FROM pragma_table_list WHERE type = 'shadow') ORDER BY {end}"
    ))
}

pub(super) async fn read(client: &Client, statement: &str) -> Result<Report, CliError> {
    let command = Some(statement.trim().trim_end_matches(';')).filter(|it| it.starts_with('.'));
    let of_shell = command.map(of_shell).transpose()?;
    let statement = of_shell.as_deref().unwrap_or(statement);
    let args = serde_json::value::to_raw_value(&json!({ "sql": statement }));
    let query = Invocation::encode(SQL_QUERY, &args.expect("strings can be encoded"), None);
    let answer = client.query(query).await.map_err(in_words)?;
    let Ok(rows) = serde_json::from_slice::<Rows>(&answer.result) else {
        return Err(Refusal::Machine(NO_TABLES.into()).into());
    };
    let text = if of_shell.is_some() { rows.lines() } else { rows.table() };
    Ok(Report::new(text, json!({ "columns": rows.columns, "rows": rows.rows })))
}

pub(super) async fn write(client: &Client, statement: String) -> Result<Report, CliError> {
    let (leader, request) = (super::timers::leader(client).await?, Request::WriteSql { statement });
    let it: Rows = leader.call(&request, client.options().timeout).await?;
    let returned = if it.rows.is_empty() { String::new() } else { it.table() + "\n" };
    let text = format!("{returned}Success! Changed rows: {}", it.changes);
    Ok(Report::new(text, json!({ "columns": it.columns, "rows": it.rows, "changes": it.changes })))
}

impl Rows {
    /// Returns the only column with its line breaks, but without other control characters.
    fn lines(&self) -> String {
        let texts =
            self.rows.iter().flatten().filter_map(Value::as_str).collect::<Vec<_>>().join("\n");
        texts.replace(|it: char| it.is_control() && !it.is_ascii_whitespace(), "\u{fffd}")
    }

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
