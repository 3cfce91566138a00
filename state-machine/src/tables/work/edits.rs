//! The [edits](protocol::tables::edits) of an operator.
//!
//! A script is a run like any other, and its statements are its writes. So are those for a workflow or a timer. The node runs the other edits itself, without a time
//! limit. Such an edit is its own write, because it depends only on the tables.

use std::time::Instant;

use protocol::tables::Refusal;
use protocol::tables::edits::{Edit, Step};
use serde::Deserialize;
use serde_json::value::{RawValue, to_raw_value};
use serde_json::{Value, json};

use super::keys;
use super::run::{Broken, End, Reply, Rules, Run};
use crate::tables::import::{self, OfNode};
use crate::tables::schema::migrations;
use crate::tables::sql::{Failure, Mode, Sql, rejected, tokens};

/// In place of a program: runs the statements in the argument `sql`.
pub(crate) struct Script;

#[derive(Default, Deserialize)]
struct Arguments {
    sql: String,
}

/// Returns the statements of a script, without the `BEGIN` and the `COMMIT` around all of them.
pub(crate) fn statements_of(script: &str) -> Result<Vec<&str>, &'static str> {
    let all: Vec<_> = tokens::statements(script).collect();
    let is = |statement: &str, words: &[&str]| {
        let mut code = tokens::code(statement);
        code.next().is_some_and(|it| it.is(words))
            && code.all(|it| it.is(&["DEFERRED", "IMMEDIATE", "EXCLUSIVE", "TRANSACTION", ";"]))
    };
    match &all[..] {
        _ if script.contains('\0') => Err("the SQL has a NUL byte. Save it as UTF-8"),
        [] => Err("there is no statement"),
        [first, inner @ .., last] if is(first, &["BEGIN"]) && is(last, &["COMMIT", "END"]) => {
            Ok(inner.to_vec())
        }
        [first, _, ..] if is(first, &["BEGIN"]) => {
            Err("the SQL has a BEGIN, but does not end with COMMIT. It may be cut")
        }
        _ => Ok(all),
    }
}

/// Returns what stands before the error of a statement, if its script has several.
pub(crate) fn place_of(script: &str, statement: &str, count: usize) -> String {
    let at = statement.as_ptr().addr() - script.as_ptr().addr();
    if count > 1 {
        format!("line {}: ", script[..at].matches('\n').count() + 1)
    } else {
        String::new()
    }
}

impl Rules for Script {
    fn run(&self, run: &Run<'_>, _: Instant, reply: &mut Reply<'_>) -> Result<End, Broken> {
        let Arguments { sql: script } = serde_json::from_str(run.args.get()).unwrap_or_default();
        let all = match statements_of(&script) {
            Ok(all) => all,
            Err(why) => return Ok(End::Refused(Refusal::new("SqlError", why))),
        };
        let (mut result, mut changes) = (json!({ "rows": [], "columns": [] }), 0);
        for statement in &all {
            let ask: Box<RawValue> = to_raw_value(&json!({ "sql": statement, "amounts": true }))
                .expect("strings can be encoded");
            let answer: Value =
                serde_json::from_slice(&[b"{", &reply(&ask).members[..], b"}"].concat())
                    .unwrap_or_default();
            if let [Some(kind), Some(detail)] =
                ["kind", "detail"].map(|it| answer["error"][it].as_str())
            {
                return Ok(End::Refused(Refusal::new(
                    kind,
                    place_of(&script, statement, all.len()) + detail,
                )));
            }
            changes += answer["changes"].as_u64().unwrap_or_default();
            if answer["columns"].get(0).is_some() {
                result = answer;
            }
        }
        result["changes"] = changes.into();
        Ok(End::Value(result.to_string().into()))
    }
}

/// Runs an edit that is no script, and returns its result as JSON. After an error, nothing has changed, unless SQLite has ended
/// the transaction. The guard has the entry.
pub(crate) fn execute(sql: &Sql, edit: &Edit, repeats: bool) -> Result<String, Failure> {
    // Also where nothing can fail: at a savepoint, a search writes what it has gathered, which a change of the schema would lose.
    sql.execute_own("SAVEPOINT edit").of_node()?;
    // The constraints of a table need the functions that a command has.
    let outcome = sql.guarded(Mode::Command, |_| Ok(())).and_then(|()| match edit {
        Edit::Import { id, number, step } => import::take_step(sql, (*id, *number, step), repeats),
        Edit::Purge { rest } => purge(sql, *rest).of_node(),
        Edit::LaterEffects { source, restored_ms, effects } if repeats => {
            super::later_effects::store(sql, source, *restored_ms, effects).of_node()
        }
        Edit::LaterEffects { .. }
        | Edit::Sql { .. }
        | Edit::Workflow { .. }
        | Edit::Timer { .. }
        | Edit::Many { .. }
        | Edit::PauseVersion { .. }
        | Edit::Pause { .. }
        | Edit::Resume { .. } => Err(rejected("this edit is no write")),
    });
    if matches!(outcome, Err(Failure::Machine(_))) || sql.db.is_autocommit() {
        return outcome;
    }
    let end = if outcome.is_ok() { "RELEASE edit" } else { "ROLLBACK TO edit; RELEASE edit" };
    sql.db.execute_batch(end).of_node()?;
    if outcome.is_err() || !matches!(edit, Edit::Import { step: Step::Rows { .. }, .. }) {
        sql.note_schema().of_node()?;
    }
    outcome
}

/// Returns the tables of the program that an edit has just written.
pub(crate) fn tables_of(sql: &Sql, edit: &Edit) -> rusqlite::Result<Vec<String>> {
    let Edit::Import { id, step: Step::Finish, .. } = edit else { return Ok(Vec::new()) };
    import::tables_of(sql, *id)
}

fn purge(sql: &Sql, rest: Option<(i64, i64)>) -> rusqlite::Result<String> {
    if rest.is_none() {
        migrations::forget_texts(sql)?;
        import::forget(sql)?;
        super::given_up::forget_texts(sql)?;
        super::later_effects::forget_texts(sql)?;
    }
    Ok(json!(keys::forget_answers(sql, rest)?).to_string())
}
