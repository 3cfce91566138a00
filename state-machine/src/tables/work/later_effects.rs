//! The [effects that the old cluster has had](protocol::tables::later_effects) after the moment of a restore, as rows.
//!
//! A restored cluster plans many of them again, also long after it has begun. An effect that is done in the old cluster then ends
//! with that outcome, and a key that the old cluster has used keeps its arguments. Only such a cluster has the table.

use bytes::Bytes;
use prost::Message;
use protocol::level::FLOOR;
use protocol::tables::edits::Edit;
use protocol::tables::later_effects::{LaterEffect, State, TABLE};
use rusqlite::{OptionalExtension, Result, params};
use xxhash_rust::xxh3::xxh3_64;

use super::effect_keys::{LIFE_MS, hash_of_args};
use crate::machine::{Attempt, Effect};
use crate::tables::sql::{Sql, Statement, Writes};

/// `args_hash` is empty if the archive begins after the effect was planned. From `end_ms` on, its key is free again.
const CREATE: &str = "CREATE TABLE IF NOT EXISTS outrigger_later_effects (
    id TEXT NOT NULL, args_hash TEXT NOT NULL, name TEXT, args TEXT, state TEXT NOT NULL, time_ms INTEGER NOT NULL, outcome TEXT,
    source TEXT NOT NULL, end_ms INTEGER NOT NULL, UNIQUE (id, args_hash))";
/// What the edit answers.
const RESULT: &str = "null";
const PURGED: &str =
    "the old cluster has done it, but a purge has removed its result. To end it, drop it";

/// Returns the writes that store these effects. A restore adds them to its log, so they need no program, and each node gets them.
pub fn writes_of_later_effects(edit: &Edit, time_ms: u64) -> Bytes {
    let mut statement = Statement::default();
    statement.sql = format!("-- {}", edit.words());
    statement.outcome = xxh3_64(RESULT.as_bytes());
    statement.edit = Some(edit.encode());

    let writes =
        Writes { time_ms, level: FLOOR.into(), statements: vec![statement], ..Writes::default() };
    writes.encode_to_vec().into()
}

fn has_table(sql: &Sql) -> Result<bool> {
    sql.db.table_exists(Some("main"), TABLE)
}

/// The rows of an earlier restore stay while their keys count.
pub(super) fn store(
    sql: &Sql,
    source: &str,
    restored_ms: u64,
    effects: &[LaterEffect],
) -> Result<String> {
    sql.execute_own(CREATE)?;
    sql.execute_own("CREATE INDEX IF NOT EXISTS outrigger_later_effect_ends ON outrigger_later_effects (end_ms)")?;
    let now_ms = restored_ms.cast_signed();
    sql.own("DELETE FROM outrigger_later_effects WHERE end_ms <= ?")?.execute([now_ms])?;

    // A key can occur twice. Once one of its effects is done, the receiver has it.
    let mut insert = sql.own(
        "INSERT INTO outrigger_later_effects VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8, ?9) ON CONFLICT DO UPDATE \
         SET args = ?4, source = ?8, end_ms = ?9, state = iif(state = 'done', state, ?5), \
             time_ms = iif(state = 'done', time_ms, ?6), outcome = iif(state = 'done', outcome, ?7)",
    )?;
    for LaterEffect { id, name, args, state, time_ms, outcome } in effects {
        let hash = args.as_deref().map_or_default(hash_of_args);
        let state = match state {
            State::Done => "done",
            State::GivenUp => "given-up",
            State::Open => "open",
        };
        let (time_ms, end_ms) = (time_ms.cast_signed(), now_ms + LIFE_MS);
        insert.execute(params![id, hash, name, args, state, time_ms, outcome, source, end_ms])?;
    }
    Ok(RESULT.to_owned())
}

/// Returns how this effect ends without a call of its function. It has the id that its receiver would get.
pub(crate) fn known_end(sql: &Sql, effect: &Effect) -> Result<Option<Attempt>> {
    if !has_table(sql)? {
        return Ok(None);
    }
    let select = "SELECT outcome, end_ms FROM outrigger_later_effects WHERE id = ? AND args_hash IN (?, '') AND state = 'done'";
    let values = params![effect.id, hash_of_args(effect.data.get())];
    let found = sql.own(select)?.query_row(values, |row| <(Option<String>, i64)>::try_from(row));
    let Some((outcome, end_ms)) = found.optional()? else { return Ok(None) };

    // An id without a key never comes a second time. One with a key can mean a new request, once the receiver has forgotten it.
    let is_new_use = effect.time_ms.cast_signed() >= end_ms
        && !sql.has_first_schema()
        && sql.own("SELECT 1 FROM outrigger_effect_keys WHERE id = ?")?.exists([&effect.id])?;
    let end = outcome.map_or_else(|| Attempt::Failed(PURGED.to_owned()), Attempt::Done);
    Ok((!is_new_use).then_some(end))
}

/// Whether the old cluster has used the key behind this id, but only with other arguments.
pub(super) fn has_other_args(sql: &Sql, id: &str, hash: &str, time_ms: u64) -> Result<bool> {
    let select = "SELECT coalesce(min(args_hash NOT IN (?, '')), 0) FROM outrigger_later_effects WHERE id = ? AND end_ms > ?";
    let values = params![hash, id, time_ms.cast_signed()];
    Ok(has_table(sql)? && sql.own(select)?.query_one(values, |row| row.get(0))?)
}

/// Returns whether the old cluster has used the key behind this id.
pub(super) fn free_key(sql: &Sql, id: &str) -> Result<bool> {
    let update = "UPDATE outrigger_later_effects SET end_ms = 0 WHERE id = ? AND end_ms > 0";
    Ok(has_table(sql)? && sql.change(update, params![id])? > 0)
}

/// For a purge. The hashes stay, so that nothing is done twice.
pub(super) fn forget_texts(sql: &Sql) -> Result<()> {
    if !has_table(sql)? {
        return Ok(());
    }
    sql.execute_own("UPDATE outrigger_later_effects SET args = NULL, outcome = NULL")
}
