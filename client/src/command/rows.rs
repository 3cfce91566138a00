//! Prints the rows of `sql` as they come, so that their number does not matter.

use std::collections::BTreeSet;
use std::io::{self, BufWriter, Stdout, Write};

use clap::ValueEnum;
use protocol::client::archive::Base64;
use protocol::hex::to_hex;
use protocol::internal::needs_guard;
use serde::Deserialize;
use serde_json::{Value, json};

use super::output::Widths;
use super::quoting;

/// The first rows of a table give its columns their widths: so many, or fewer if they have more bytes than this.
const MEASURED_ROWS: usize = 1000;
const MEASURED_BYTES: usize = 4 << 20;

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum RowFormat {
    /// Aligned columns
    Table,
    /// For spreadsheets. A text that they would compute gets an apostrophe in front
    Csv,
    /// One JSON object for each row
    Jsonl,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Style {
    Rows(RowFormat),
    /// For `--output json`: one object with `columns` and `rows` for each statement.
    Json,
    /// The only column with its line breaks, but without other control characters.
    Lines,
}

pub(super) struct Printer<W: Write = BufWriter<Stdout>> {
    style: Style,
    out: W,
    /// Of the present statement.
    columns: Option<Vec<String>>,
    rows: usize,
    /// The lines of a table that wait for its widths, and their size.
    waiting: (Vec<Vec<String>>, usize),
    widths: Option<Widths>,
}

impl Printer {
    pub(super) fn new(style: Style) -> Self {
        Self::to(BufWriter::with_capacity(64 << 10, io::stdout()), style)
    }
}

impl<W: Write> Printer<W> {
    fn to(out: W, style: Style) -> Self {
        Self { style, out, columns: None, rows: 0, waiting: (Vec::new(), 0), widths: None }
    }

    /// Begins the rows of the next statement. Nothing is printed before its first row, because it may fail.
    pub(super) fn begin(&mut self, columns: Vec<String>) -> io::Result<()> {
        let follows = self.columns.is_some();
        self.end()?;
        if follows && matches!(self.style, Style::Rows(RowFormat::Table | RowFormat::Csv)) {
            writeln!(self.out)?;
        }
        (self.columns, self.rows, self.widths) = (Some(columns), 0, None);
        Ok(())
    }

    fn print_head(&mut self) -> io::Result<()> {
        let columns = self.columns.get_or_insert_default();
        match self.style {
            Style::Json => write!(self.out, r#"{{"columns":{},"rows":["#, json!(columns))?,
            Style::Rows(RowFormat::Csv) => writeln!(
                self.out,
                "{}",
                columns.iter().map(|it| csv_text(it)).collect::<Vec<_>>().join(",")
            )?,
            Style::Rows(RowFormat::Table) => self
                .waiting
                .0
                .push(columns.iter().map(|it| quoting::value(it.as_bytes())).collect()),
            Style::Rows(RowFormat::Jsonl) => {
                // A reader of JSON would keep only one of two equal names.
                let mut taken = BTreeSet::new();
                for name in columns {
                    let all =
                        std::iter::once(name.clone()).chain((1..).map(|it| format!("{name}:{it}")));
                    *name = json!(all.into_iter().find(|it| taken.insert(it.clone()))).to_string();
                }
            }
            Style::Lines => {}
        }
        Ok(())
    }

    pub(super) fn add(&mut self, row: &[Value]) -> io::Result<()> {
        if self.rows == 0 {
            self.print_head()?;
        }
        self.rows += 1;
        match self.style {
            Style::Json => {
                write!(self.out, "{}{}", if self.rows > 1 { "," } else { "" }, json!(row))
            }
            Style::Lines => {
                let text = row.first().and_then(Value::as_str).unwrap_or_default();
                writeln!(
                    self.out,
                    "{}",
                    text.replace(
                        |it: char| it.is_control() && !it.is_ascii_whitespace(),
                        "\u{fffd}"
                    )
                )
            }
            // An empty line would be no row.
            Style::Rows(RowFormat::Csv) if row == [Value::Null] => writeln!(self.out, r#""""#),
            Style::Rows(RowFormat::Csv) => {
                writeln!(self.out, "{}", row.iter().map(csv_cell).collect::<Vec<_>>().join(","))
            }
            Style::Rows(RowFormat::Jsonl) => {
                let member = |(name, it): (_, &Value)| {
                    format!(
                        "{name}:{}",
                        it["int"].as_str().map_or_else(|| it.to_string(), str::to_owned)
                    )
                };
                writeln!(
                    self.out,
                    "{{{}}}",
                    self.columns
                        .iter()
                        .flatten()
                        .zip(row)
                        .map(member)
                        .collect::<Vec<_>>()
                        .join(",")
                )
            }
            Style::Rows(RowFormat::Table) => {
                let cells: Vec<_> = row.iter().map(table_cell).collect();
                self.waiting.1 += cells.iter().map(String::len).sum::<usize>();
                self.waiting.0.push(cells);
                let is_due = self.widths.is_some()
                    || self.rows >= MEASURED_ROWS
                    || self.waiting.1 > MEASURED_BYTES;
                if is_due { self.print_waiting() } else { Ok(()) }
            }
        }
    }

    fn print_waiting(&mut self) -> io::Result<()> {
        let lines = std::mem::take(&mut self.waiting).0;
        if lines.is_empty() {
            return Ok(());
        }
        let widths = self.widths.get_or_insert_with(|| Widths::of(&lines));
        for cells in &lines {
            writeln!(self.out, "{}", widths.line(cells))?;
        }
        Ok(())
    }

    /// Ends the present statement.
    pub(super) fn end(&mut self) -> io::Result<()> {
        if self.columns.is_some() {
            if self.rows == 0 {
                self.print_head()?;
            }
            self.print_waiting()?;
            self.out.write_all(if self.style == Style::Json { b"]}\n" } else { b"" })?;
        }
        self.columns = None;
        self.out.flush()
    }

    /// Prints the rows that came before an error. JSON stays incomplete, so that no program takes it for all rows.
    pub(super) fn break_off(&mut self) {
        let end = if self.style == Style::Json && self.rows > 0 { "\n" } else { "" };
        drop(
            self.print_waiting()
                .and_then(|()| write!(self.out, "{end}"))
                .and_then(|()| self.out.flush()),
        );
    }
}

/// Returns a number that JSON could not hold.
fn exact(value: &Value) -> Option<String> {
    value["int"].as_str().or(value["float"].as_str()).map(str::to_owned)
}

fn table_cell(value: &Value) -> String {
    let text = value.as_str().map(|text| quoting::value(text.as_bytes()));
    let null = value.is_null().then(|| "NULL".to_owned());
    exact(value).or(text).or(null).unwrap_or_else(|| value.to_string())
}

fn csv_text(text: &str) -> String {
    let guard = if needs_guard(text) { "'" } else { "" };
    // Some spreadsheets also divide at the last two.
    if text.is_empty() || text.contains([',', '"', '\r', '\n', ';', '\t']) {
        format!("\"{guard}{}\"", text.replace('"', "\"\""))
    } else {
        format!("{guard}{text}")
    }
}

fn csv_cell(value: &Value) -> String {
    let blob =
        || Some(format!(r"\x{}", to_hex(&Base64::deserialize(&value["base64"]).ok()?.bytes()?)));
    match value {
        Value::Null => String::new(),
        Value::String(text) => csv_text(text),
        Value::Object(_) => exact(value).or_else(blob).unwrap_or_default(),
        Value::Bool(_) | Value::Number(_) | Value::Array(_) => value.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn printed(format: RowFormat, columns: &[&str], rows: &Value) -> String {
        let mut printer = Printer::to(Vec::new(), Style::Rows(format));
        printer.begin(columns.iter().map(|it| (*it).to_owned()).collect()).unwrap();
        rows.as_array().unwrap().iter().for_each(|it| printer.add(it.as_array().unwrap()).unwrap());
        printer.end().unwrap();
        String::from_utf8(printer.out).unwrap()
    }

    #[test]
    fn csv_keeps_a_formula_a_text_and_tells_null_from_an_empty_text() {
        let rows =
            json!([["=1+1", -1], ["-5.00", null], ["", {"base64": "AP8="}], ["a;=b", "'@\"x"]]);
        let csv = "'=a,b\n'=1+1,-1\n-5.00,\n\"\",\\x00ff\n\"a;=b\",\"''@\"\"x\"\n";
        assert_eq!(printed(RowFormat::Csv, &["=a", "b"], &rows), csv);
    }

    #[test]
    fn json_line_keeps_all_digits_and_both_columns_of_one_name() {
        let rows = json!([[{"int": "9007199254740993"}, "\n"]]);
        assert_eq!(
            printed(RowFormat::Jsonl, &["id", "id"], &rows),
            "{\"id\":9007199254740993,\"id:1\":\"\\n\"}\n"
        );
    }

    #[test]
    fn table_keeps_the_widths_of_its_first_rows_and_cuts_no_later_cell() {
        let mut rows = vec![json!(["a", 1]); MEASURED_ROWS];
        rows.extend([json!(["longer", null]), json!(["b", 2])]);
        let text = printed(RowFormat::Table, &["id", "n"], &json!(rows));
        assert!(
            text.starts_with("id  n\na   1\n") && text.ends_with("longer  NULL\nb   2\n"),
            "{text}"
        );
    }
}
