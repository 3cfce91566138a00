//! The command `sql`: reads and repairs the tables of a program.

use std::io::{self, IsTerminal, Write};

use clap::Args;
use protocol::client::archive::Base64;
use protocol::client::operator::Request;
use protocol::internal::{LAST_PAGE, MORE_PAGES, this_user};
use protocol::tables::edits::{Edit, Edited};
use protocol::tables::{self, Invocation, SQL_QUERY};
use serde::Deserialize;
use serde_json::{Value, json};

use super::error::CliError;
use super::input::read_input;
use super::output::{Format, Report, can_ask, confirms};
use super::rows::{Printer, RowFormat, Style};
use crate::{Client, Error, MAX_COMMAND_BYTES, Refusal};

const NO_TABLES: &str = "only a program with tables can be read with SQL";

/// Arguments of `sql`.
#[derive(Args, Debug)]
pub(crate) struct Sql {
    /// For example: 'SELECT * FROM orders LIMIT 5'. Also .tables, .schema and '.schema orders' [default: standard input]
    statement: Option<String>,
    /// How to print the rows
    #[arg(long, value_name = "FORMAT", default_value = "table")]
    format: RowFormat,
    /// Let it change rows, on all nodes, without the program's rules. Needs the role admin. A terminal asks first
    #[arg(long)]
    write: bool,
    /// With --write: say how many rows would change, and change nothing
    #[arg(long, requires = "write")]
    dry_run: bool,
    /// With --write: do not ask
    #[arg(long, short, requires = "write")]
    yes: bool,
}

#[derive(Deserialize)]
#[allow(clippy::struct_field_names, reason = "the node names them")]
struct Rows {
    columns: Vec<String>,
    rows: Vec<Vec<Value>>,
    changes: u64,
    /// After a dry run: those that it can change.
    #[serde(default)]
    tables: Vec<String>,
}

/// A line of the text that a node streams.
#[derive(Deserialize)]
#[serde(rename_all = "lowercase")]
enum Note {
    Columns(Vec<String>),
    Error(String),
}

/// Returns the statement for `.tables` or `.schema`, as in the shell of SQLite. Each can have a pattern for LIKE.
fn of_shell(command: &str, has_definitions: bool) -> Result<String, CliError> {
    let (word, pattern) = command.split_once(char::is_whitespace).unwrap_or((command, "%"));
    let (column, kinds, end) = match word {
        ".tables" => ("name", "type IN ('table', 'view')", "name"),
        // SQLite stores a rewritten text for what computes with amounts.
        ".schema" if has_definitions => (
            "coalesce((SELECT written FROM outrigger_definitions WHERE stored = sql), sql) || ';'",
            "sql NOT NULL",
            "rowid",
        ),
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

fn refused(reason: impl Into<String>) -> CliError {
    Refusal::Machine(reason.into().into()).into()
}

impl Sql {
    pub(super) async fn run(self, client: &Client, output: Format) -> Result<Report, CliError> {
        let script = match self.statement.clone().filter(|it| it != "-") {
            Some(script) => script,
            None if self.statement.is_none() && io::stdin().is_terminal() => {
                return Err(CliError::usage(
                    "write a statement, or send statements to standard input\n",
                ));
            }
            None => String::from_utf8(read_input(MAX_COMMAND_BYTES)?.into())
                .map_err(|_invalid| CliError::usage("standard input is not UTF-8\n"))?,
        };
        let command = Some(script.trim_start_matches('\u{feff}').trim().trim_end_matches(';'))
            .filter(|it| it.starts_with('.'));
        let style = match (self.format, output) {
            (RowFormat::Table, Format::Json) => Style::Json,
            (RowFormat::Table, Format::Human) if command.is_some() => Style::Lines,
            (format, _) => Style::Rows(format),
        };
        if let Some(command) = command {
            let has_definitions = command.starts_with(".schema")
                && super::own_tables::has_table(client, "outrigger_definitions").await?;
            read(client, &of_shell(command, has_definitions)?, style).await
        } else if self.write {
            self.write(client, script, style).await
        } else {
            read(client, &script, style).await
        }
    }

    async fn write(
        &self,
        client: &Client,
        statement: String,
        style: Style,
    ) -> Result<Report, CliError> {
        let limit = client.options().timeout;
        let try_out = async || {
            let edit = Base64::of(&Edit::Sql { script: statement.clone(), is_dry: true }.encode());
            let leader = super::own_tables::elected(client).await?;
            Ok::<Edited, CliError>(leader.call(&Request::Edit { edit }, limit).await?)
        };
        let rows_of = |edited| match edited {
            Edited::Done { result, .. } => {
                serde_json::from_value::<Rows>(result).map_err(|_other| refused(NO_TABLES))
            }
            Edited::Refused(why) | Edited::Undecided(why) => Err(refused(why)),
        };
        if self.dry_run {
            let rows = rows_of(try_out().await?)?;
            return rows.report(&format!("Nothing was changed. {}", rows.forecast()), style);
        } else if !self.yes && can_ask() {
            let forecast = rows_of(try_out().await?)?.forecast();
            if !confirms(&format!("{forecast}. Write?"))? {
                return Err(refused("nothing was changed"));
            }
        }
        let leader = super::own_tables::elected(client).await?;
        // The write follows a change of the leader, so it must not fail with this note.
        let note = Request::NoteUser { user: this_user(), what: "`sql --write`".to_owned() };
        drop(leader.call::<Value>(&note, limit).await);
        let rows: Rows =
            super::own_tables::write(client, &Request::WriteSql { statement }, limit).await?;
        rows.report(&format!("Success! Changed rows: {}", rows.changes), style)
    }
}

impl Rows {
    fn forecast(&self) -> String {
        let tables = match &self.tables[..] {
            [] => String::new(),
            [table] => format!(", in {table}"),
            all => format!(
                ", apart from those that triggers and foreign keys change. It can change: {}",
                all.join(", ")
            ),
        };
        format!("Rows that would change: {}{tables}", self.changes)
    }

    fn print(&self, style: Style) -> io::Result<()> {
        let mut printer = Printer::new(style);
        printer.begin(self.columns.clone())?;
        self.rows.iter().try_for_each(|row| printer.add(row))?;
        printer.end()
    }

    fn report(&self, summary: &str, style: Style) -> Result<Report, CliError> {
        if style != Style::Json && !self.rows.is_empty() {
            printed(self.print(style))?;
        }
        if let Style::Rows(RowFormat::Csv | RowFormat::Jsonl) = style {
            drop(writeln!(io::stderr(), "{summary}"));
            return Ok(Report::silent(0));
        }
        Ok(Report::new(
            summary,
            json!({ "columns": self.columns, "rows": self.rows, "changes": self.changes }),
        ))
    }
}

/// A reader such as `head` may close the pipe.
pub(super) fn printed(outcome: io::Result<()>) -> Result<Report, CliError> {
    let error = outcome.err().filter(|it| it.kind() != io::ErrorKind::BrokenPipe);
    error.map_or(Ok(Report::silent(0)), |it| Err(CliError::Print(it)))
}

/// Fetches the rows page by page, and prints each as it comes.
async fn read(client: &Client, script: &str, style: Style) -> Result<Report, CliError> {
    let cursor = format!("{:032x}", rand::random::<u128>());
    let ask = async |page: Option<u64>| {
        let args = json!({ "sql": if page == Some(0) { script } else { "" }, "cursor": cursor, "page": page });
        let args = serde_json::value::to_raw_value(&args).expect("strings can be encoded");
        client
            .query(Invocation::encode(SQL_QUERY, &args, None))
            .await
            .map(|it| it.result)
            .map_err(in_words)
    };
    let (mut printer, mut text) = (Printer::new(style), Vec::new());
    for number in 0.. {
        let page = ask(Some(number)).await.inspect_err(|_| printer.break_off())?;
        let Some((&first @ (MORE_PAGES | LAST_PAGE), more)) = page.split_first() else {
            return Err(refused(NO_TABLES));
        };
        text.extend_from_slice(more);
        let end = text.iter().rposition(|it| *it == b'\n').map_or(0, |at| at + 1);
        match print_lines(&mut printer, &text[..end]) {
            Ok(None) if first == LAST_PAGE => break,
            Ok(None) => drop(text.drain(..end)),
            Ok(Some(error)) => {
                printer.break_off();
                return Err(refused(error));
            }
            Err(error) => {
                // Otherwise the node ends the read by itself.
                drop(ask(None).await);
                return printed(Err(error));
            }
        }
    }
    printed(printer.end())
}

/// Returns the error among the lines, if there is one.
fn print_lines(printer: &mut Printer, text: &[u8]) -> io::Result<Option<String>> {
    for line in text.split_inclusive(|it| *it == b'\n') {
        if line.starts_with(b"[") {
            printer.add(&serde_json::from_slice::<Vec<Value>>(line)?)?;
            continue;
        }
        match serde_json::from_slice(line)? {
            Note::Columns(columns) => printer.begin(columns)?,
            Note::Error(error) => return Ok(Some(error)),
        }
    }
    Ok(None)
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
