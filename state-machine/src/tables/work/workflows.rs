//! A workflow is a function of its arguments and its *journal*: the steps that it has asked for, and their outcomes.
//!
//! ```text
//!  a command, an effect's end, a timer ─▶ Agent ─▶ rows ─▶ Workflow ══ replay ══▶ program
//!                                           ▲                                       │
//!                                           └────────── Next: a wait, or the end ◀──┘
//! ```
//!
//! All rules are here, so that a library only replays the function. That run can ask for nothing, so a replay check is the same run
//! with its answer thrown away. The rows change by statements of the node, which every copy repeats.
//!
//! | module | content |
//! |---|---|
//! | `journal` | a workflow as it is read and sent, and the rules of cancellation |
//! | `replay` | what the answer of the program means |
//! | `agent` | the changes to the rows |
//! | `races` | a step that succeeds while `first` cancels it |
//! | `unhandled` | a workflow that a mistake ends on the spot |
//! | `length` | the workflows that near the limit of steps |
//!
//! The loop that drives them, and the proof of a new version, are in the room `entries`.

mod agent;
mod journal;
mod length;
mod races;
mod replay;
mod unhandled;

use rusqlite::{OptionalExtension, Result, Row, params};
use serde::Serialize;
use serde_json::json;
use serde_json::value::RawValue;

pub(crate) use self::agent::Agent;
pub(crate) use self::journal::{Refused, Workflow};
pub(crate) use self::length::long_workflows;
pub(crate) use self::replay::{NewWait, Next, Unfit};
pub(crate) use self::unhandled::keeper_of;
use super::{json_at, newer, number_at};
use crate::tables::schema::Declaration;
use crate::tables::sql::Sql;

/// An old entry has had this answer, so the text stays.
pub(super) const NOT_IN_FIRST_SCHEMA: &str =
    "workflows need level 12: upgrade all nodes, and release the level if you hold it";
pub(crate) const ASKS_NOTHING: &str =
    "the function of a workflow has no transaction; use flow.call";
/// How long an ended workflow stays, unless its program says otherwise (7 days).
const KEEP_MS: u64 = 7 * 24 * 60 * 60 * 1000;
/// Most ended workflows that one entry deletes.
const DELETED_PER_ENTRY: u32 = 200;
/// The place of this column in `outrigger_workflows`.
const CANCELLED_TOO_LATE: usize = 17;

/// Steps are counted from 1. A timer with this number proves its workflow.
pub(crate) const PROOF: u32 = 0;
/// A replay check reads the newest message of each name, and then others up to this size (2 MiB).
const PROVEN_MESSAGE_BYTES: usize = 2 << 20;

/// The messages that wait for a workflow, as a replay check sends them.
#[derive(Debug, Default, Serialize)]
pub(crate) struct Unreceived {
    messages: Vec<Message>,
}

#[derive(Debug, Serialize)]
struct Message {
    name: String,
    value: Box<RawValue>,
}

impl Unreceived {
    pub(crate) fn of(sql: &Sql, id: &str) -> Result<Self> {
        let select = "SELECT name, value FROM outrigger_messages WHERE workflow = ? \
                      ORDER BY row_number() OVER (PARTITION BY name ORDER BY entry DESC, number DESC)";
        let (mut all, mut bytes, mut select) = (Self::default(), 0, sql.own(select)?);
        let mut rows = select.query([id])?;
        while bytes < PROVEN_MESSAGE_BYTES
            && let Some(row) = rows.next()?
        {
            let message = Message { name: row.get(0)?, value: json_at(row, 1)? };
            bytes += message.value.get().len();
            all.messages.push(message);
        }
        Ok(all)
    }
}

/// How a step or a workflow has ended: with this JSON, or with a refusal.
pub(crate) type Outcome = std::result::Result<String, Refused>;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum State {
    Running,
    /// It has failed, or is parked. Its steps can end, but its function is not woken.
    Halted,
    Ended,
}

pub(crate) fn keep_ms(declaration: &Declaration, name: &str) -> u64 {
    declaration.workflows.get(name).and_then(|it| it.keep_ms).unwrap_or(KEEP_MS)
}

/// Returns the state of a workflow, and its name.
pub(crate) fn state(sql: &Sql, id: &str) -> Result<Option<(State, String)>> {
    let select =
        "SELECT state = 'running', ended_ms IS NULL, name FROM outrigger_workflows WHERE id = ?";
    let found = sql.own(select)?.query_one([id], |row| row.try_into()).optional()?;
    Ok(found.map(|(is_running, is_open, name): (bool, bool, _)| match (is_running, is_open) {
        (true, _) => (State::Running, name),
        (false, true) => (State::Halted, name),
        (false, false) => (State::Ended, name),
    }))
}

/// Returns what a program learns about a workflow, as JSON. Its queries pass that on to clients, so it lacks the text of a failure,
/// which can quote any secret of a step.
pub(crate) fn describe(sql: &Sql, id: &str) -> Result<Option<String>> {
    description(sql, id, Some("it has failed. `outrigger workflows show` tells an operator why"))
}

/// Like [`describe`], for an operator or a test.
pub(crate) fn describe_with_failure(sql: &Sql, id: &str) -> Result<Option<String>> {
    description(sql, id, None)
}

fn description(sql: &Sql, id: &str, in_place_of_failure: Option<&str>) -> Result<Option<String>> {
    if !sql.finds_workflows()? {
        return Ok(None);
    }
    let read = |row: &Row<'_>| {
        let text = |column| row.get::<_, Option<String>>(column);
        // The error of a workflow that has not ended is a failure, also after an operator has parked the workflow.
        let has_ended = row.get::<_, Option<i64>>("ended_ms")?.is_some();
        let substitute = in_place_of_failure.filter(|_| !has_ended);
        let error = text("error")?.map(|error| substitute.map_or(error, str::to_owned));

        let mut others =
            json!({ "id": id, "name": text("name")?, "state": text("state")?, "error": error });
        if newer(row, CANCELLED_TOO_LATE)? == Some(true) {
            others["cancelled_too_late"] = json!(true);
        }
        // The result stays text, so that no number changes.
        let (result, others) = (text("result")?, others.to_string());
        Ok(format!(r#"{{"result":{},{}"#, result.as_deref().unwrap_or("null"), &others[1..]))
    };
    sql.own("SELECT * FROM outrigger_workflows WHERE id = ?")?.query_one([id], read).optional()
}

/// Returns the name of a workflow that is running, and the bytes that a replay would read. It reads no long value.
pub(crate) fn weigh(sql: &Sql, id: &str) -> Result<Option<(String, usize)>> {
    let select = "SELECT name, octet_length(args) + (SELECT coalesce(sum(octet_length(s.args) + coalesce(octet_length(value), 0) \
                  + coalesce(octet_length(detail), 0) + coalesce(octet_length(refusal_data), 0)), 0) FROM outrigger_steps s WHERE workflow = w.id) \
                  FROM outrigger_workflows w WHERE id = ? AND state = 'running'";
    let read =
        |row: &Row<'_>| Ok((row.get(0)?, number_at(row, 1)?.try_into().unwrap_or(usize::MAX)));
    sql.own(select)?.query_one([id], read).optional()
}

pub(super) fn next_deletion(sql: &Sql) -> Result<Option<u64>> {
    if sql.has_first_schema() {
        return Ok(None);
    }
    let first = "SELECT delete_ms FROM outrigger_workflows WHERE delete_ms IS NOT NULL ORDER BY delete_ms LIMIT 1";
    sql.own(first)?.query_one([], |row| number_at(row, 0)).optional()
}

/// Gives each running workflow a timer that proves it: 50 in each tenth of a second, so that commands get their turn.
/// Their numbers are beyond those of all other work of the entry.
pub(crate) fn plan_replay_checks(sql: &Sql, index: u64, time_ms: u64) -> Result<()> {
    forget_replay_checks(sql, None)?;
    let insert = "INSERT INTO outrigger_work (entry, number, name, args, at_ms, workflow, step) \
                  SELECT ?, (1 << 32) + place, name, '{}', ? + 100 + place / 50 * 100, id, 0 FROM \
                  (SELECT id, name, row_number() OVER (ORDER BY moved DESC, id) AS place FROM outrigger_workflows WHERE state = 'running')";
    sql.change(insert, params![index.cast_signed(), time_ms.cast_signed()]).map(drop)
}

/// Returns how many there were.
pub(crate) fn forget_replay_checks(sql: &Sql, name: Option<&str>) -> Result<u64> {
    let delete = "DELETE FROM outrigger_work WHERE workflow IS NOT NULL AND step = 0 AND coalesce(name = ?, 1)";
    sql.change(delete, params![name])
}

/// Deletes a workflow that has ended, before its time.
pub(crate) fn delete(sql: &Sql, id: &str) -> Result<()> {
    [
        "DELETE FROM outrigger_steps WHERE workflow = ?",
        "DELETE FROM outrigger_messages WHERE workflow = ?",
        "DELETE FROM outrigger_workflows WHERE id = ?",
    ]
    .into_iter()
    .try_for_each(|delete| sql.change(delete, params![id]).map(drop))
}

/// Deletes some of the workflows whose time is over.
pub(crate) fn delete_ended(sql: &Sql, time_ms: u64) -> Result<()> {
    if next_deletion(sql)?.is_none_or(|at_ms| at_ms > time_ms) {
        return Ok(());
    }
    for delete in [
        "DELETE FROM outrigger_steps WHERE workflow IN \
         (SELECT id FROM outrigger_workflows WHERE delete_ms <= ? ORDER BY delete_ms, id LIMIT ?)",
        "DELETE FROM outrigger_messages WHERE workflow IN \
         (SELECT id FROM outrigger_workflows WHERE delete_ms <= ? ORDER BY delete_ms, id LIMIT ?)",
        "DELETE FROM outrigger_workflows WHERE id IN \
         (SELECT id FROM outrigger_workflows WHERE delete_ms <= ? ORDER BY delete_ms, id LIMIT ?)",
    ] {
        sql.change(delete, params![time_ms.cast_signed(), DELETED_PER_ENTRY])?;
    }
    Ok(())
}
