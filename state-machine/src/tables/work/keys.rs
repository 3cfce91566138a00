//! Idempotency keys: a command that comes again gets its first result, also if that was a refusal.
//! A refusal for the load of the node is not stored, because it asks for another try.
//! A timeout is stored for a short time, because each retry would hold up all commands again.
//! Each name of a caller has its own keys. Their ends are in [counted time](counted_ms), so a wrong clock ends none.
//!
//! A purge replaces a key and its arguments by hashes, and drops the result. The command then still runs once.

use protocol::hex::to_hex;
use protocol::tables::rejection::FAILED_TAG;
use protocol::tables::{Invocation, Refusal};
use ring::digest::{SHA256, digest};
use rusqlite::{OptionalExtension, Result, ToSql, params};
use serde_json::{Value, json};

use super::leaps::counted_ms;
use super::same_json::is_same;
use crate::machine::CommandResult;
use crate::tables::sql::Sql;

pub(crate) const LIFE_MS: u64 = 24 * 60 * 60 * 1000;
pub(crate) const TIMEOUT_LIFE_MS: u64 = 60_000;
/// One step of a purge takes so many keys, or fewer if they have more bytes than this.
const PURGED_KEYS: usize = 2000;
const PURGED_BYTES: usize = 16 << 20;

/// As a blob, it equals no key of a client.
fn hash(texts: &[&str]) -> Vec<u8> {
    digest(&SHA256, json!(texts).to_string().as_bytes()).as_ref().to_vec()
}

/// The order of the arguments does not count.
fn hash_of_args(key: &str, args: &str) -> String {
    let sorted = serde_json::from_str::<Value>(args).unwrap_or_default().to_string();
    to_hex(&hash(&[key, &sorted]))
}

/// Returns the answer, if the key of this command is in use.
pub(crate) fn earlier(
    sql: &Sql,
    command: &Invocation<'_>,
    caller: Option<&str>,
    time_ms: u64,
) -> Result<Option<CommandResult>> {
    let Some(key) = &command.key else { return Ok(None) };
    let select = "SELECT name, args, is_refused, result FROM outrigger_keys WHERE caller = ? AND key = ? AND end_ms > ?";
    let now_ms = counted_ms(sql, time_ms)?;
    let find = |key: &dyn ToSql| {
        let values = params![caller.unwrap_or_default(), key, now_ms];
        sql.own(select)?
            .query_one(values, |row| <(String, String, bool, Vec<u8>)>::try_from(row))
            .optional()
    };
    let (mut found, mut is_purged) = (find(key)?, false);
    if found.is_none() {
        (found, is_purged) = (find(&hash(&[key]))?, true);
    }
    let Some((name, args, is_refused, result)) = found else { return Ok(None) };
    // A client may write the same arguments in another order.
    let read = |json| serde_json::from_str::<Value>(json).ok();
    let has_same_args = if is_purged {
        args == hash_of_args(key, command.args.get())
    } else if !sql.semantics().compares_keys_exactly {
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
    } else if is_purged {
        CommandResult::Skipped
    } else {
        CommandResult::Done(result.into())
    }))
}

/// Each new key removes more than one that has ended, so the table does not grow for ever.
pub(crate) fn store(
    sql: &Sql,
    command: &Invocation<'_>,
    caller: Option<&str>,
    (time_ms, life_ms): (u64, u64),
    result: &CommandResult,
) -> Result<()> {
    let (Some(key), CommandResult::Done(bytes) | CommandResult::Refused(bytes)) =
        (&command.key, result)
    else {
        return Ok(());
    };
    let ended = "DELETE FROM outrigger_keys WHERE rowid IN \
                 (SELECT rowid FROM outrigger_keys WHERE end_ms <= ? ORDER BY end_ms, rowid LIMIT 4)";
    let now_ms = counted_ms(sql, time_ms)?;
    sql.change(ended, params![now_ms])?;
    let (is_refused, end_ms) =
        (matches!(result, CommandResult::Refused(_)), now_ms.saturating_add_unsigned(life_ms));
    let values = params![
        caller.unwrap_or_default(),
        key,
        command.name,
        command.args.get(),
        is_refused,
        &bytes[..],
        end_ms
    ];
    sql.change("REPLACE INTO outrigger_keys VALUES (?, ?, ?, ?, ?, ?, ?)", values).map(drop)
}

/// For the first entry of a version, which may have cured them.
pub(crate) fn forget_timeouts(sql: &Sql, time_ms: u64) -> Result<()> {
    let delete = "DELETE FROM outrigger_keys WHERE end_ms BETWEEN ?1 AND ?1 + ?2 AND is_refused AND instr(result, ?3) = 1";
    let values =
        params![counted_ms(sql, time_ms)?, TIMEOUT_LIFE_MS.cast_signed(), FAILED_TAG.as_bytes()];
    sql.change(delete, values).map(drop)
}

/// Takes a step of a purge. Returns the first and the last rowid that are left.
pub(super) fn forget_answers(sql: &Sql, rest: Option<(i64, i64)>) -> Result<Option<(i64, i64)>> {
    let all = "SELECT 0, coalesce(max(rowid), 0) FROM outrigger_keys";
    let (mut first, last) =
        rest.map_or_else(|| sql.own(all)?.query_one([], |row| row.try_into()), Ok)?;
    let next = "SELECT rowid, iif(typeof(key) = 'text', key), args, is_refused, result FROM outrigger_keys \
                WHERE rowid BETWEEN ? AND ? ORDER BY rowid LIMIT 1";
    let (mut count, mut bytes) = (0, 0);
    while count < PURGED_KEYS && bytes < PURGED_BYTES {
        let row = sql.own(next)?.query_one([first, last], |row| {
            <(i64, Option<String>, String, bool, Vec<u8>)>::try_from(row)
        });
        let Some((rowid, key, args, is_refused, result)) = row.optional()? else { return Ok(None) };
        (first, count, bytes) = (rowid + 1, count + 1, bytes + args.len() + result.len());
        let Some(key) = key else { continue };
        // A program decides by the kind of a refusal, and only its detail can quote a value.
        let kind = is_refused
            .then(|| Refusal::parse(&result).map_or_else(|| "Refused".to_owned(), |it| it.error));
        let result =
            kind.map(|it| json!(Refusal::new(it, "an operator has purged the reason")).to_string());
        let values = (
            hash(&[&key]),
            hash_of_args(&key, &args),
            result.unwrap_or_default().into_bytes(),
            rowid,
        );
        sql.own(
            "UPDATE OR REPLACE outrigger_keys SET key = ?, args = ?, result = ? WHERE rowid = ?",
        )?
        .execute(values)?;
    }
    Ok(Some((first, last)))
}
