//! The steps of an import, in which rows come from outside: for `outrigger import` and for `outrigger bring-back`.
//!
//! The rows wait in tables of the node, whose names begin with [`STAGE`], so commands go on and see none of them. The last step
//! lets all of them [fill empty tables](filling), or [merges](merging) them with the rows that are there.
//!
//! One import runs at a time. `outrigger_imports` counts its steps and keeps its result, so a step that comes again changes nothing.
//! The writes of a step are the step itself, and each copy takes it as the leader did.

mod filling;
mod indexes;
pub(super) mod merging;
pub(super) mod rows;
pub(super) mod shape;
mod taken_ids;

use protocol::tables::edits::{Plan, Step};
use rusqlite::config::DbConfig;
use rusqlite::{OptionalExtension, params};

use crate::tables::sql::{
    Counters, Failure, LAST_ROWID, MAX_VALUE_BYTES, Mode, Sql, quoted, rejected,
};

/// Begins the names of the tables in which rows wait.
const STAGE: &str = "outrigger_stage_";
/// An import that has taken no step for so long gives way to another one, because its sender may be dead.
pub(super) const IDLE_MS: u64 = 30_000;
/// The result of an import is kept so long for a sender that repeats its last step.
const RESULT_MS: i64 = 60 * 60 * 1000;
const STATE: &str = "CREATE TABLE IF NOT EXISTS outrigger_imports \
                     (id INTEGER NOT NULL, steps INTEGER NOT NULL, time_ms INTEGER NOT NULL, plan BLOB, result TEXT);
                     CREATE TABLE IF NOT EXISTS outrigger_pieces (bytes BLOB NOT NULL)";
const GONE: &str = "the cluster has dropped the rows of this import, because a migration has run, or because the import was \
                    idle and another import or a purge has begun";

/// Lets the node's own statements stand beside those of a program, whose errors can be results.
pub(super) trait OfNode<T> {
    fn of_node(self) -> Result<T, Failure>;
}

impl<T> OfNode<T> for rusqlite::Result<T> {
    fn of_node(self) -> Result<T, Failure> {
        self.map_err(Failure::Machine)
    }
}

/// Takes a step, and returns its result as JSON. Call it in a savepoint, and undo that after an error.
/// The guard has the entry. A copy that `repeats` the step leaves out the checks that the leader has made.
pub(super) fn take_step(
    sql: &Sql,
    (id, number, step): (i64, u32, &Step),
    repeats: bool,
) -> Result<String, Failure> {
    let time_ms = sql.guard().time_ms.cast_signed();
    sql.db.execute_batch(STATE).of_node()?;
    let select = "SELECT steps, plan, result FROM outrigger_imports WHERE id = ?";
    let known = sql
        .db
        .query_one(select, [id], |row| <(u32, Option<Vec<u8>>, Option<String>)>::try_from(row));
    let plan: Plan = match (known.optional().of_node()?, step) {
        (Some((_, _, Some(result))), _) => return Ok(result),
        (Some(_), Step::Abandon) => return abandon(sql).of_node().map(|()| nothing()),
        (None, Step::Abandon) => return Ok(nothing()),
        (Some((steps, ..)), _) if number < steps => return Ok(nothing()),
        (None, Step::Begin(plan)) => return begin(sql, id, plan, time_ms).map(|()| nothing()),
        (Some((steps, Some(plan), _)), _) if number == steps => {
            postcard::from_bytes(&plan).map_err(|_unreadable| rejected(GONE))?
        }
        (None | Some(_), _) => return Err(rejected(GONE)),
    };
    let mut result = None;
    match step {
        Step::Piece(bytes) => add_piece(sql, bytes)?,
        Step::Rows { part, rows } => add_rows(sql, &plan, *part as usize, rows)?,
        Step::Finish => {
            let tallies = match plan.merge {
                Some(merge) => merging::finish(sql, &plan.parts, merge)?,
                None => filling::finish(sql, &plan.parts, repeats)?,
            };
            drop_stage(sql).of_node()?;
            result = Some(serde_json::json!(tallies).to_string());
        }
        Step::Begin(_) | Step::Abandon => return Err(rejected("this import has begun already")),
    }
    if sql.guard().has_last_rowid {
        return Err(rejected(LAST_ROWID));
    }
    let update =
        "UPDATE outrigger_imports SET steps = steps + 1, time_ms = ?, result = ? WHERE id = ?";
    sql.db.execute(update, params![time_ms, result, id]).of_node()?;
    Ok(result.unwrap_or_else(nothing))
}

fn nothing() -> String {
    "null".to_owned()
}

fn has_state(sql: &Sql) -> rusqlite::Result<bool> {
    sql.own("SELECT 1 FROM sqlite_schema WHERE name = 'outrigger_imports'")?.exists([])
}

/// Returns the plan of the import that has taken a step within [`IDLE_MS`].
pub(super) fn running(sql: &Sql, time_ms: u64) -> rusqlite::Result<Option<Plan>> {
    if !has_state(sql)? {
        return Ok(None);
    }
    let select = "SELECT plan FROM outrigger_imports WHERE result IS NULL AND abs(time_ms - ?) < ?";
    let values = [time_ms, IDLE_MS].map(u64::cast_signed);
    let plan = sql.db.query_one(select, values, |row| row.get::<_, Vec<u8>>(0)).optional()?;
    Ok(plan.and_then(|it| postcard::from_bytes(&it).ok()))
}

/// Returns the tables of the program that the last step of this import writes.
pub(super) fn tables_of(sql: &Sql, id: i64) -> rusqlite::Result<Vec<String>> {
    let select = "SELECT plan FROM outrigger_imports WHERE id = ?";
    let plan = sql.db.query_one(select, [id], |row| row.get::<_, Vec<u8>>(0)).optional()?;
    let plan = plan.and_then(|it| postcard::from_bytes::<Plan>(&it).ok());
    Ok(plan.into_iter().flat_map(|it| it.parts).map(|it| it.table).collect())
}

fn begin(sql: &Sql, id: i64, plan: &Plan, time_ms: i64) -> Result<(), Failure> {
    if running(sql, time_ms.cast_unsigned()).of_node()?.is_some() {
        return Err(rejected(format!(
            "another import or bring-back is running. Wait for its end, or for {} s if it was killed",
            IDLE_MS / 1000
        )));
    }
    abandon(sql).of_node()?;
    let ended = "DELETE FROM outrigger_imports WHERE time_ms < ?";
    sql.db.execute(ended, [time_ms - RESULT_MS]).of_node()?;
    match plan.merge {
        Some(_) => merging::begin(sql, &plan.parts)?,
        None => filling::begin(sql, &plan.parts)?,
    }
    let plan = postcard::to_vec(plan).expect("memory can be written");
    let insert = "INSERT INTO outrigger_imports VALUES (?, 1, ?, ?, NULL)";
    sql.guarded(Mode::Node, |db| db.execute(insert, params![id, time_ms, plan]))?;
    sql.note_schema().of_node()
}

/// Drops the import that has not ended, if there is one.
pub(super) fn abandon(sql: &Sql) -> rusqlite::Result<()> {
    if has_state(sql)?
        && sql.db.execute("DELETE FROM outrigger_imports WHERE result IS NULL", [])? > 0
    {
        drop_stage(sql)?;
    }
    Ok(())
}

/// For a purge: a result can have keys, and an import that is idle has rows that nobody sees.
pub(super) fn forget(sql: &Sql) -> rusqlite::Result<()> {
    let time_ms = sql.guard().time_ms;
    if running(sql, time_ms)?.is_none() {
        abandon(sql)?;
    }
    if has_state(sql)? {
        sql.db.execute("UPDATE outrigger_imports SET result = '[]' WHERE result NOT NULL", [])?;
    }
    Ok(())
}

fn drop_stage(sql: &Sql) -> rusqlite::Result<()> {
    let all = "SELECT name FROM sqlite_schema WHERE type = 'table' AND name GLOB 'outrigger_stage_*' ORDER BY name";
    with_setting(sql, DbConfig::SQLITE_DBCONFIG_ENABLE_FKEY, false, || {
        let drop = |it: &String| sql.db.execute_batch(&format!("DROP TABLE {}", quoted(it)));
        sql.texts(all)?.iter().try_for_each(drop)
    })??;
    sql.execute_own("DELETE FROM outrigger_pieces")
}

/// Calls `work` while a setting of the connection has this value.
fn with_setting<T>(
    sql: &Sql,
    setting: DbConfig,
    value: bool,
    work: impl FnOnce() -> T,
) -> rusqlite::Result<T> {
    let before = sql.db.db_config(setting)?;
    sql.db.set_db_config(setting, value)?;
    let outcome = work();
    sql.db.set_db_config(setting, before).map(|_| outcome)
}

fn add_piece(sql: &Sql, bytes: &[u8]) -> Result<(), Failure> {
    let select = "SELECT coalesce(sum(length(bytes)), 0) FROM outrigger_pieces";
    let before: u32 = sql.db.query_one(select, [], |row| row.get(0)).of_node()?;
    if before as usize > 2 * MAX_VALUE_BYTES {
        return Err(rejected(format!("a row has more than {} MiB", MAX_VALUE_BYTES >> 20)));
    }
    sql.db.execute("INSERT INTO outrigger_pieces VALUES (?)", [bytes]).map(drop).of_node()
}

fn add_rows(sql: &Sql, plan: &Plan, number: usize, last: &[u8]) -> Result<(), Failure> {
    let part = plan.parts.get(number).ok_or_else(|| rejected(rows::UNREADABLE))?;
    let pieces = || -> rusqlite::Result<Vec<Vec<u8>>> {
        let mut select = sql.own("SELECT bytes FROM outrigger_pieces ORDER BY rowid")?;
        let pieces = select.query_map([], |row| row.get(0))?.collect();
        sql.execute_own("DELETE FROM outrigger_pieces").and(pieces)
    };
    let mut bytes = pieces().of_node()?.concat();
    bytes.extend_from_slice(last);
    let insert = match plan.merge {
        Some(_) => merging::insert_of(number, part),
        None => filling::insert_of(part),
    };
    // A default can ask for them, and the values of the connection differ between copies.
    sql.set_counters(Counters::default());
    sql.show_counters(&insert).of_node()?;
    let insert = || rows::insert(sql, &insert, part, &bytes);
    let inserted = with_setting(sql, DbConfig::SQLITE_DBCONFIG_ENABLE_FKEY, false, insert);
    inserted.of_node()?.map_err(|failure| match failure {
        Failure::Rejected { detail, .. } => rejected(detail.replace(STAGE, "")),
        Failure::TimeIsOver | Failure::Machine(_) => failure,
    })
}
