//! The id of an effect with a *key* follows from its name and that key alone. So it is the same after a restore, whatever
//! the arguments are then.
//!
//! A receiver drops a request whose id it knows. So one key for two different charges would lose the second, and is refused.

use rusqlite::{OptionalExtension, Result, params};
use serde_json::value::RawValue;

use super::{causes, later_effects, leaps};
use crate::tables::sql::{Failure, INVALID_VALUE, Sql};

const MAX_KEY_BYTES: usize = 1000;
/// Receivers remember an id for a day or a few.
const LIFE_DAYS: i64 = 30;
pub(super) const LIFE_MS: i64 = LIFE_DAYS * 24 * 60 * 60 * 1000;

pub(super) fn hash_of_args(args: &str) -> String {
    causes::hash(&[&causes::as_asked(args)])
}

pub(super) fn id_of(sql: &Sql, name: &str, key: &str) -> Result<String> {
    causes::first(sql, &format!("key {name} {key}"))
}

/// Notes that an effect has this key, and returns its id.
pub(super) fn claim(
    sql: &Sql,
    (name, key): (&str, &str),
    args: &RawValue,
    time_ms: u64,
) -> Result<String, Failure> {
    let invalid = |detail| Failure::Rejected { kind: INVALID_VALUE, code: 0, detail };
    if sql.has_first_schema() {
        // An old entry has had this answer, so the text stays.
        return Err(invalid(format!(
            "the key of {name} needs level 13: upgrade all nodes, and release the level if you hold it"
        )));
    } else if key.is_empty() || key.len() > MAX_KEY_BYTES {
        return Err(invalid(format!(
            "the key of the effect {name} must have 1 to {MAX_KEY_BYTES} bytes"
        )));
    }
    let hash = hash_of_args(args.get());
    let now_ms = leaps::counted_ms(sql, time_ms).map_err(Failure::Machine)?;
    let id = id_of(sql, name, key).map_err(Failure::Machine)?;
    let store = || {
        let other =
            "SELECT 1 FROM outrigger_effect_keys WHERE id = ? AND args_hash <> ? AND end_ms > ?";
        if sql.own(other)?.exists(params![id, hash, now_ms])?
            || later_effects::has_other_args(sql, &id, &hash, time_ms)?
        {
            return Ok(false);
        }
        // Each key removes more than one that has ended, so the table does not grow for ever.
        let ended = "DELETE FROM outrigger_effect_keys WHERE id IN \
                     (SELECT id FROM outrigger_effect_keys WHERE end_ms <= ? ORDER BY end_ms, id LIMIT 4)";
        sql.change(ended, params![now_ms])?;
        let end_ms = now_ms + LIFE_MS;
        let insert = "INSERT INTO outrigger_effect_keys VALUES (?1, ?2, ?3, ?4) ON CONFLICT (id) DO UPDATE \
                      SET args_hash = ?2, end_ms = ?3, first_ms = CASE WHEN end_ms > ?5 THEN first_ms ELSE ?4 END";
        sql.change(insert, params![id, hash, end_ms, time_ms.cast_signed(), now_ms])?;
        Ok(true)
    };
    if store().map_err(Failure::Machine)? {
        return Ok(id);
    }

    Err(invalid(format!(
        "an effect {name} with other arguments has had this key within {LIFE_DAYS} days, so its receiver would drop this one. \
         Let the key tell the two apart, or run `outrigger effects free-key {id}` if the receiver does not know that id, and then try again"
    )))
}

/// Returns when an effect has first had the key behind this id. It is 0 for a key of an earlier release.
pub(crate) fn first_use_ms(sql: &Sql, id: &str) -> Result<Option<u64>> {
    let select = "SELECT coalesce(first_ms, 0) FROM outrigger_effect_keys WHERE id = ?";
    sql.own(select)?.query_one([id], |row| super::number_at(row, 0)).optional()
}

/// Lets the key behind this id have other arguments. Returns whether it was taken.
pub(crate) fn free(sql: &Sql, id: &str) -> Result<bool> {
    let was_taken = sql.change("DELETE FROM outrigger_effect_keys WHERE id = ?", params![id])? > 0;
    Ok(later_effects::free_key(sql, id)? || was_taken)
}
