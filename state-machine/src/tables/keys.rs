//! Idempotency keys: a command that comes again gets its first result, also if that was a refusal.
//! A refusal for the load of the node is not stored, because it asks for another try.
//! Each name of a caller has its own keys.

use protocol::machine::tables::{Invocation, Refusal};
use rusqlite::{OptionalExtension, Result, params};
use serde_json::Value;

use super::same_json::is_same;
use super::sql::Sql;
use crate::machine::CommandResult;

const LIFE_MS: u64 = 24 * 60 * 60 * 1000;

/// Returns the answer, if the key of this command is in use.
pub(super) fn earlier(
    sql: &Sql,
    command: &Invocation<'_>,
    caller: Option<&str>,
    time_ms: u64,
) -> Result<Option<CommandResult>> {
    let Some(key) = &command.key else { return Ok(None) };
    let select = "SELECT name, args, is_refused, result FROM outrigger_keys WHERE caller = ? AND key = ? AND end_ms > ?";
    let found = sql
        .own(select)?
        .query_one(params![caller.unwrap_or_default(), key, time_ms.cast_signed()], |row| {
            <(String, String, bool, Vec<u8>)>::try_from(row)
        });
    let Some((name, args, is_refused, result)) = found.optional()? else { return Ok(None) };
    // A client may write the same arguments in another order.
    let read = |json| serde_json::from_str::<Value>(json).ok();
    let has_same_args = if sql.has_old_rules() {
        // This rounds long numbers.
        args == command.args.get() || read(&args) == read(command.args.get())
    } else {
        is_same(&args, command.args.get())
    };
    Ok(Some(if name != command.name || !has_same_args {
        let detail = "this idempotency key was used for another command, or with other arguments";
        Refusal::new("KeyReused", detail).into_result()
    } else if is_refused {
        CommandResult::Refused(result.into())
    } else {
        CommandResult::Done(result.into())
    }))
}

/// Each new key removes more than one that has ended, so the table does not grow for ever.
pub(super) fn store(
    sql: &Sql,
    command: &Invocation<'_>,
    caller: Option<&str>,
    time_ms: u64,
    result: &CommandResult,
) -> Result<()> {
    let (Some(key), CommandResult::Done(bytes) | CommandResult::Refused(bytes)) =
        (&command.key, result)
    else {
        return Ok(());
    };
    let ended = "DELETE FROM outrigger_keys WHERE rowid IN \
                 (SELECT rowid FROM outrigger_keys WHERE end_ms <= ? ORDER BY end_ms, rowid LIMIT 4)";
    sql.change(ended, params![time_ms.cast_signed()])?;
    let (is_refused, end_ms) =
        (matches!(result, CommandResult::Refused(_)), time_ms.saturating_add(LIFE_MS));
    let values = params![
        caller.unwrap_or_default(),
        key,
        command.name,
        command.args.get(),
        is_refused,
        &bytes[..],
        end_ms.cast_signed()
    ];
    sql.change("REPLACE INTO outrigger_keys VALUES (?, ?, ?, ?, ?, ?, ?)", values).map(drop)
}
