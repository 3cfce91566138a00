//! Judges the use that new triggers make of searches. SQLite reads a trigger only with a statement that fires it.

use crate::tables::sql::{Failure, Mode, Sql, quoted};

/// Returns why a trigger that the guard does not know yet is refused.
pub(super) fn denial(sql: &Sql) -> rusqlite::Result<Option<String>> {
    if sql.guard().searches.is_empty() {
        return Ok(None);
    }
    let select = "SELECT name, tbl_name FROM sqlite_schema WHERE type = 'trigger'";
    let mut new: Vec<(String, String)> =
        sql.own(select)?.query_map([], |row| row.try_into())?.collect::<Result<_, _>>()?;
    new.retain(|(name, _)| !sql.guard().triggers.contains(name));
    for (_, table) in new {
        match denial_of_writes(sql, &table) {
            Ok(Some(why)) => return Ok(Some(format!("in a trigger of {table}, {why}"))),
            Err(Failure::Machine(error)) => return Err(error),
            // A view can name a table that does not exist yet.
            Ok(None) | Err(Failure::Rejected { .. } | Failure::TimeIsOver) => {}
        }
    }
    Ok(None)
}

/// Prepares each kind of write to a table or a view, and runs none.
fn denial_of_writes(sql: &Sql, table: &str) -> Result<Option<&'static str>, Failure> {
    let select = r#"SELECT group_concat(printf('"%w" = NULL', name)) FROM pragma_table_info(?)"#;
    let columns: String =
        sql.guarded(Mode::Node, |_| sql.own(select)?.query_one([table], |row| row.get(0)))?;
    let table = quoted(table);
    {
        let mut guard = sql.guard();
        (guard.is_checked, guard.is_of_rows) = (true, true);
    }
    for write in [
        format!("INSERT INTO {table} DEFAULT VALUES"),
        format!("UPDATE {table} SET {columns}"),
        format!("DELETE FROM {table}"),
    ] {
        match sql.guarded(Mode::Migration, |db| db.prepare(&write).map(|_| sql.guard().begin(true)))
        {
            // A view takes only the writes for which it has a trigger.
            Ok(None) | Err(Failure::Rejected { .. }) => {}
            outcome => return outcome,
        }
    }
    Ok(None)
}
