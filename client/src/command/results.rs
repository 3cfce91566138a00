//! `log --results`: what each command has answered and written. Only `outrigger` can read that.

use std::path::Path;

use protocol::client::log::{Line, Moment};
use serde_json::Value;

use super::quoting;
use crate::{Credentials, Endpoint};

/// Where the entries come from.
#[derive(Clone, Copy, Debug)]
pub enum LogSource<'a> {
    /// A directory, from this moment on.
    Archive(&'a Path, Option<Moment>),
    /// A node.
    Node {
        /// Its address.
        at: &'a Endpoint,
        /// Those of an admin.
        credentials: Option<&'a Credentials>,
        /// The first entry.
        from: u64,
        /// Whether to wait for new entries.
        follows: bool,
    },
}

/// Takes an entry, and its run as JSON: `result` or `refused`, and `writes`. Returns whether it wants more.
pub type Each<'a> = dyn FnMut(Line, Option<Value>) -> bool + 'a;

/// Gives out the entries. It blocks, and must not be called within a runtime.
pub type ReadResults = fn(LogSource<'_>, &mut Each<'_>) -> anyhow::Result<()>;

/// Returns the lines that follow the entry of this run.
pub(super) fn lines_of(run: &Value) -> String {
    let shown = |it: &Value| quoting::value(it.as_str().unwrap_or_default().as_bytes());
    let all = |name| run["writes"][name].as_array().into_iter().flatten();
    let mut lines: Vec<_> = all("migrations").map(|name| ("migration", shown(name))).collect();
    for statement in all("statements") {
        // The line breaks of a statement are nearly always its layout. The JSON has its exact text.
        let sql = statement["sql"].as_str().unwrap_or_default().lines().map(str::trim);
        let mut text = sql.collect::<Vec<_>>().join(" ").trim().to_owned();
        if statement["values"].as_array().is_some_and(|values| !values.is_empty()) {
            text = format!("{text}  {}", statement["values"]);
        }
        let writer = if statement["by_node"] == true { "node" } else { "wrote" };
        lines.push((writer, quoting::value(text.as_bytes())));
    }
    lines.extend(
        ["result", "refused"].into_iter().filter_map(|name| Some((name, shown(run.get(name)?)))),
    );
    lines.iter().map(|(name, text)| format!("\n    {name:<9}  {text}")).collect::<Vec<_>>().concat()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn each_write_and_the_result_have_one_line() {
        let statement =
            json!({"sql": "\n  UPDATE t\n  SET v = ?", "values": ["a\nb"], "by_node": false});
        let run = json!({"refused": "no\u{1b}", "writes": {"statements": [statement]}});
        assert_eq!(
            lines_of(&run),
            "\n    wrote      UPDATE t SET v = ?  [\"a\\nb\"]\n    refused    $'no\\x1b'"
        );
    }
}
