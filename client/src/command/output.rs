//! Prints results and errors, as text or as JSON. JSON output is always one value on one line of
//! standard output.
//!
//! Indexes and terms are JSON numbers; ids are hexadecimal strings. If a value is not UTF-8, the
//! name of its field ends in `_hex` and the value is in hexadecimal. A command in the log is
//! `{"base64": "…"}` instead, as in the machine protocol.

use std::io::{self, IsTerminal, Write};

use crate::{CommandId, Error, KeyValue, List, MemberStatus, Receipt};
use clap::ValueEnum;
use protocol::client::log::Line;
pub(super) use protocol::client::log::utc;
use protocol::hex::to_hex;
use protocol::kv::json::with_bytes;
use serde_json::{Value, json};
use unicode_width::UnicodeWidthStr;

use super::error::{CliError, LOST_RESULT_EXIT_CODE};
use super::quoting;

/// Whether a person can answer a question.
pub(super) fn can_ask() -> bool {
    io::stdin().is_terminal() && io::stderr().is_terminal()
}

pub(super) fn confirms(question: &str) -> Result<bool, CliError> {
    let mut answer = String::new();
    let asked = write!(io::stderr(), "{question} [y/N] ");
    asked.and_then(|()| io::stdin().read_line(&mut answer)).map_err(CliError::Start)?;
    Ok(["y", "yes"].contains(&&*answer.trim().to_lowercase()))
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Format {
    /// Text and tables.
    Human,
    /// One JSON value on one line.
    Json,
}

/// Output of a command in both formats, without the final line break.
#[derive(Debug)]
pub(crate) struct Report {
    human: Vec<u8>,
    json: Value,
    /// There is nothing left to print.
    pub(super) is_silent: bool,
    pub(super) exit_code: u8,
}

impl Report {
    pub(crate) fn new(human: impl Into<Vec<u8>>, json: Value) -> Self {
        Self { human: human.into(), json, is_silent: false, exit_code: 0 }
    }

    /// Prints nothing.
    pub(crate) fn silent(exit_code: u8) -> Self {
        Self { is_silent: true, exit_code, ..Self::new("", Value::Null) }
    }

    pub(crate) fn with_exit_code(self, exit_code: u8) -> Self {
        Self { exit_code, ..self }
    }

    /// Reports an applied command. Adds its index, session and sequence number to the JSON object.
    pub(crate) fn of_write<T>(
        receipt: &Receipt<T>,
        human: impl Into<Vec<u8>>,
        mut json: Value,
    ) -> Self {
        json["index"] = json!(receipt.index);
        add_command_id(&mut json, receipt.command_id);
        Self::new(human, json)
    }

    /// Reports the result of a command, converted by `show`. A result that the cluster no longer
    /// has may have been a refusal, so it is no success.
    pub(crate) fn of_result<T, S: Into<Vec<u8>>>(
        receipt: &Receipt<T>,
        show: impl FnOnce(&T) -> S,
        mut json: Value,
    ) -> Self {
        if let Some(result) = &receipt.result {
            return Self::of_write(receipt, show(result), json);
        }

        let index = receipt.index;
        let text = format!(
            "The command has run at index {index}, but its result is no longer kept. \
             Read the data to see what it has changed"
        );
        json["error"] = json!("result-not-kept");
        Self::of_write(receipt, text, json).with_exit_code(LOST_RESULT_EXIT_CODE)
    }

    /// Adds the members of a list to those of `json`.
    pub(crate) fn of_list(list: &List, mut json: Value, key_hex: bool) -> Self {
        if let (Some(all), Value::Object(more)) = (json.as_object_mut(), list.to_json()) {
            all.extend(more);
        }
        Self::new(lines_of_list(list, key_hex), json)
    }

    pub(crate) fn of_entry(line: &Line) -> Self {
        Self::new(line_of_entry(line), line.to_json())
    }

    pub(super) fn of_run(line: &Line, run: Value) -> Self {
        let (text, mut json) =
            (line_of_entry(line) + &super::results::lines_of(&run), line.to_json());
        json["run"] = run;
        Self::new(text, json)
    }

    pub(crate) fn of_members(members: &[MemberStatus]) -> Self {
        Self::new(table_of_members(members), json!(members))
    }

    /// Returns the output, including the final line break.
    pub(crate) fn text(&self, format: Format) -> Vec<u8> {
        let mut text = match format {
            Format::Human => self.human.clone(),
            Format::Json => self.json.to_string().into_bytes(),
        };
        text.push(b'\n');
        text
    }
}

/// Returns an error as JSON, including the final line break.
pub(crate) fn explain_json(failure: &CliError) -> String {
    let (kind, _) = failure.kind_and_code();
    let mut object = json!({ "error": kind, "message": failure.to_string().trim_end() });
    let failure = if let CliError::WithNames { failure, .. } = failure { failure } else { failure };
    if let CliError::NotFound { key, read_index } = failure {
        object = with_bytes(object, "key", Some(key));
        object["value"] = Value::Null;
        object["read_index"] = json!(read_index);
    }
    if let CliError::Election { terms, measured, .. } = failure {
        object["message"] = json!(format!("an election happened: {terms}"));
        object["measured"] = measured.clone();
    }
    if let CliError::ResultNotKept { key, index, command_id }
    | CliError::Mismatch { key, index, command_id, .. } = failure
    {
        object = with_bytes(object, "key", Some(key));
        object["index"] = json!(index);
        add_command_id(&mut object, *command_id);
    }
    if let CliError::Mismatch { present, .. } = failure {
        object = with_bytes(object, "present", present.as_deref());
    }
    if let CliError::Request(Error::CommittedNotApplied { index, .. }) = failure {
        object["index"] = json!(index);
    }
    if let CliError::Request(
        Error::Unknown { command_id, .. } | Error::CommittedNotApplied { command_id, .. },
    ) = failure
    {
        add_command_id(&mut object, *command_id);
    }
    format!("{object}\n")
}

fn add_command_id(object: &mut Value, command_id: CommandId) {
    object["session"] = json!(format!("{:016x}", command_id.session));
    object["sequence"] = json!(command_id.sequence);
}

/// Returns index, term, time, session and command. `-` stands for a part that the entry does not
/// have.
fn line_of_entry(Line { entry, caller, text: words, .. }: &Line) -> String {
    let session =
        if entry.session == 0 { "-".to_owned() } else { format!("{:016x}", entry.session) };
    let content = match words.as_ref().map(|words| protocol::kv::purpose::text(words.as_bytes())) {
        Some(words) if entry.is_command() => format!("(binary) {words}"),
        Some(words) => format!("({}) {words}", entry.kind.name()),
        None if entry.is_command() => quoting::value(&entry.command),
        None => format!("({})", entry.kind.name()),
    };
    let (index, term, time) = (entry.index, entry.term, utc(entry.time_ms));
    let by =
        caller.as_ref().map(|it| format!("by {}  ", protocol::kv::purpose::text(it.as_bytes())));
    format!("{index}  {term}  {time:<24}  {session:<16}  {}{content}", by.unwrap_or_default())
}

/// Prints one pair per line.
fn lines_of_list(list: &List, key_hex: bool) -> String {
    let line = |KeyValue { key, value, .. }: &KeyValue| match value {
        Some(value) => format!("{} = {}", quoting::key(key, true), quoting::value(value)),
        None => quoting::key(key, false),
    };
    let mut lines: Vec<String> = list.pairs.iter().map(line).collect();
    match list.pairs.last() {
        None => lines.push("No such keys".to_owned()),
        Some(KeyValue { key, .. }) if list.more => {
            let after = quoting::argument(key).filter(|_| !key_hex);
            let after = after.unwrap_or_else(|| format!("{} --key-hex", to_hex(key)));
            lines.push(format!("… there is more: continue with --after={after}"));
        }
        Some(_) => {}
    }
    lines.join("\n")
}

fn table_of_members(members: &[MemberStatus]) -> String {
    let rows = members.iter().map(|member| {
        row([
            &member.name,
            &member.id,
            &member.state,
            &member.configured,
            &member.raft_address,
            &member.gossip_address,
            &member.http_address,
        ])
    });
    let heads = row(["NAME", "ID", "STATE", "CONFIGURED", "RAFT", "GOSSIP", "HTTP"]);
    table(&[heads].into_iter().chain(rows).collect::<Vec<_>>())
}

pub(super) fn row<const N: usize>(cells: [&str; N]) -> Vec<String> {
    cells.map(|cell| if cell.is_empty() { "-".to_owned() } else { cell.to_owned() }).into()
}

/// Aligns columns.
pub(super) fn table(rows: &[Vec<String>]) -> String {
    let widths = Widths::of(rows);
    rows.iter().map(|row| widths.line(row)).collect::<Vec<_>>().join("\n")
}

/// The widths of a table's columns in a terminal, where a character can take two cells, or none.
#[derive(Debug)]
pub(super) struct Widths(Vec<usize>);

impl Widths {
    /// The last cell of a row does not widen its column.
    pub(super) fn of(rows: &[Vec<String>]) -> Self {
        let mut widths: Vec<usize> = Vec::new();
        for (_, cells) in rows.iter().filter_map(|row| row.split_last()) {
            widths.resize(widths.len().max(cells.len()), 0);
            for (width, cell) in widths.iter_mut().zip(cells) {
                *width = cell.width().max(*width);
            }
        }
        Self(widths)
    }

    /// A cell that is wider than its column is not cut.
    pub(super) fn line(&self, row: &[String]) -> String {
        let widths = self.0.iter().copied().chain(std::iter::repeat(0));
        let padded = row
            .iter()
            .zip(widths)
            .map(|(cell, width)| cell.clone() + &" ".repeat(width.saturating_sub(cell.width())));
        padded.collect::<Vec<_>>().join("  ").trim_end().to_owned()
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use bytes::Bytes;
    use protocol::client::CommittedEntry;

    use crate::{EntryKind, Refusal, Tried};

    use super::*;

    fn receipt<T>(result: Option<T>) -> Receipt<T> {
        Receipt { command_id: CommandId { session: 0x2a, sequence: 7 }, index: 12, result }
    }

    fn human(report: &Report) -> String {
        String::from_utf8(report.text(Format::Human)).unwrap()
    }

    fn json(report: &Report) -> Value {
        serde_json::from_slice(&report.text(Format::Json)).unwrap()
    }

    #[test]
    fn output_of_writes_has_result_session_and_sequence() {
        let add = |result: Option<i64>| {
            let (receipt, json) = (receipt(result), json!({ "key": "k", "value": result }));
            Report::of_result(&receipt, i64::to_string, json)
        };
        assert_eq!(human(&add(Some(-3))), "-3\n");
        let expected = json!({
            "key": "k", "value": -3, "index": 12, "session": "000000000000002a", "sequence": 7
        });
        assert_eq!(json(&add(Some(-3))), expected);
        assert!(human(&add(None)).contains("has run at index 12"));
        assert_eq!([add(Some(-3)).exit_code, add(None).exit_code], [0, 6]);
    }

    #[test]
    fn list_output_says_how_to_continue() {
        let pair = |key: &'static [u8], value: Option<&'static [u8]>| KeyValue {
            key: Bytes::from_static(key),
            value: value.map(Bytes::from_static),
            index: 7,
        };
        let listed =
            |pairs, more| Report::of_list(&List { pairs, more }, json!({ "read_index": 9 }), false);
        let some = listed(vec![pair(b"a", Some(b"1")), pair(b"b", Some(b"x\ny\xff"))], true);
        let lines = "a = 1\nb = $'x\\ny\\xff'\n… there is more: continue with --after='b'\n";
        assert_eq!(human(&some), lines);
        let expected = json!({
            "pairs": [
                { "key": "a", "value": "1", "index": 7 },
                { "key": "b", "value_hex": "780a79ff", "index": 7 },
            ],
            "more": true, "after": "b", "read_index": 9
        });
        assert_eq!(json(&some), expected);
        assert_eq!(human(&listed(vec![pair(b"a", None)], false)), "a\n");
        assert_eq!(human(&listed(Vec::new(), false)), "No such keys\n");
        let none = json!({ "pairs": [], "more": false, "read_index": 9 });
        assert_eq!(json(&listed(Vec::new(), false)), none);
    }

    #[test]
    fn cas_mismatch_prints_the_present_value() {
        let command_id = CommandId { session: 0x2a, sequence: 7 };
        let mismatch =
            |present| CliError::Mismatch { key: "k".into(), present, index: 12, command_id };
        let there = mismatch(Some(Bytes::from_static(b"old")));
        assert_eq!(there.kind_and_code(), ("mismatch", 1));
        assert_eq!(there.to_string(), "refused: \"k\" is \"old\"");
        let told: Value = serde_json::from_str(&explain_json(&there)).unwrap();
        assert_eq!((&told["present"], &told["index"]), (&json!("old"), &json!(12)));
        let absent: Value = serde_json::from_str(&explain_json(&mismatch(None))).unwrap();
        assert_eq!(absent["present"], Value::Null);
    }

    #[test]
    fn log_entry_is_one_line() {
        let command = CommittedEntry {
            index: 15,
            term: 3,
            kind: EntryKind::Command,
            time_ms: 1_767_323_045_678,
            session: 0x2a,
            sequence: 7,
            command: Bytes::from_static(b"PUT a\nb"),
        };
        let expected = "15  3  2026-01-02T03:04:05.678Z  000000000000002a  $'PUT a\\nb'\n";
        let line = |entry: &CommittedEntry| Line::new(entry.clone(), None, None, false);
        assert_eq!(human(&Report::of_entry(&line(&command))), expected);
        for time_ms in [0, u64::MAX] {
            let kind = EntryKind::Noop;
            let noop = CommittedEntry { kind, time_ms, session: 0, ..command.clone() };
            let words = ["15", "3", "-", "-", "(no-op)"];
            assert!(
                human(&Report::of_entry(&line(&noop))).split_whitespace().eq(words),
                "{time_ms}"
            );
        }
    }

    #[test]
    fn last_cell_does_not_widen_its_column() {
        let rows = [row(["A", "B"]), row(["long", "b"]), row(["a long cell in the last column"])];
        assert_eq!(table(&rows), "A     B\nlong  b\na long cell in the last column");
    }

    #[test]
    fn errors_have_kind_exit_code_and_command_id() {
        let waited = Duration::from_secs(1);
        let command_id = CommandId { session: 0x2a, sequence: 7 };
        let tried = Tried::default;
        for (failed, kind, exit_code) in [
            (CliError::Usage("no\n".to_owned()), "usage", 2),
            (CliError::NotFound { key: "k".into(), read_index: 3 }, "not-found", 1),
            (CliError::Unhealthy(anyhow::anyhow!("r")), "unhealthy", 1),
            (Refusal::WindowFull.into(), "busy", 1),
            (Refusal::SessionExpired { session: 1 }.into(), "refused", 1),
            (Error::Unknown { waited, tried: tried(), command_id }.into(), "unknown", 3),
            (Error::NoAnswer { waited, tried: tried() }.into(), "no-answer", 3),
            (Error::NoLeader { waited, tried: tried() }.into(), "no-leader", 4),
            (
                Error::CommittedNotApplied { index: 1, tried: tried(), command_id }.into(),
                "committed-not-applied",
                5,
            ),
        ] {
            let json: Value = serde_json::from_str(&explain_json(&failed)).unwrap();
            assert_eq!((failed.exit_code(), &json["error"]), (exit_code, &json!(kind)));
            assert_eq!(json["message"], json!(failed.to_string().trim_end()));
            let may_be_repeated = matches!(exit_code, 5) || kind == "unknown";
            assert_eq!(json["session"] == "000000000000002a", may_be_repeated, "{json}");
            assert_eq!(json["sequence"] == 7, may_be_repeated, "{json}");
        }
    }

    #[test]
    fn columns_are_aligned_by_the_cells_of_a_terminal() {
        let rows = [row(["東京", "1"]), row(["Zu\u{308}rich", "2"]), row(["a", "3"])];
        assert_eq!(table(&rows), "東京    1\nZu\u{308}rich  2\na       3");
    }
}
