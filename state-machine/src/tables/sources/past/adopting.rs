//! An old row has no value of its own in a column that a later migration has added, or has filled at random.
//! If the row is still there, it takes its present value. Otherwise it would count as changed, and lose that value.

use rusqlite::config::DbConfig;
use rusqlite::{Connection, Result, Row, params_from_iter};

use super::lineage::Lineage;
use crate::tables::import::shape::{self, Shape, listed, position};
use crate::tables::sql::quoted;

/// Selects the cells of a column, each after the key of its row.
pub(super) fn cells_of(shape: &Shape, column: &str) -> String {
    format!(
        "SELECT {}, {} FROM {} NOT INDEXED",
        listed(&shape.key),
        quoted(column),
        quoted(&shape.name)
    )
}

/// `is_own` gets a row of [`cells_of`], and tells whether the old value stays.
pub(super) fn column(
    (past, present): (&Connection, &Connection),
    (shape, column): (&Shape, &str),
    is_own: &dyn Fn(&Row<'_>) -> Result<bool>,
) -> Result<()> {
    past.set_db_config(DbConfig::SQLITE_DBCONFIG_ENABLE_TRIGGER, false)?;
    past.set_db_config(DbConfig::SQLITE_DBCONFIG_ENABLE_FKEY, false)?;
    let has_key: Vec<_> = shape.key.iter().map(|it| format!("{} = ?", quoted(it))).collect();
    let (table, name, has_key) = (quoted(&shape.name), quoted(column), has_key.join(" AND "));
    let mut now = present.prepare(&format!("SELECT {name} FROM {table} WHERE {has_key}"))?;
    let mut update =
        past.prepare(&format!("UPDATE OR IGNORE {table} SET {name} = ? WHERE {has_key}"))?;
    let mut then = past.prepare(&cells_of(shape, column))?;
    let mut rows = then.query([])?;
    while let Some(row) = rows.next()? {
        let key = (0..shape.key.len()).map(|it| row.get_ref(it));
        let key = key.collect::<Result<Vec<_>>>()?;
        if !is_own(row)?
            && let Some(found) = now.query(params_from_iter(&key))?.next()?
        {
            let value = found.get_ref(0)?;
            update.execute(params_from_iter([&value].into_iter().chain(&key)))?;
        }
    }
    Ok(())
}

/// Adopts the columns that the migrations have added, and left at their default. Returns what the user should know.
pub(super) fn added_columns(
    both @ (past, _): (&Connection, &Connection),
    lineage: &Lineage,
) -> Result<Option<String>> {
    let mut adopted = Vec::new();
    for name in shape::names(past)? {
        let shape = Shape::of(past, &name)?.filter(|it| !it.is_search);
        let Some((shape, former)) = shape.zip(lineage.that_is(&name).filter(|it| it.keeps_key))
        else {
            continue;
        };
        let (now, then) = (shape.column_names(), former.shape.column_names());
        // Otherwise a new name may be that of an old column.
        let has_all = then.iter().all(|it| position(&now, it).is_some());
        for added in now.iter().filter(|it| has_all && position(&then, it).is_none()) {
            let default =
                "SELECT coalesce(dflt_value, 'NULL') FROM pragma_table_info(?) WHERE name = ?";
            let default: String = past.query_one(default, [&name, added], |row| row.get(0))?;
            let filled = format!(
                "SELECT 1 FROM {} WHERE {} IS NOT ({default}\n)",
                quoted(&name),
                quoted(added)
            );
            // Not each default is an expression.
            if past.prepare(&filled).and_then(|mut it| it.exists([])) == Ok(false) {
                column(both, (&shape, added), &|_| Ok(false))?;
                adopted.push(format!("{name}.{added}"));
            }
        }
    }
    Ok((!adopted.is_empty()).then(|| {
        format!(
            "these columns are newer than that moment, and keep their present values: {}",
            adopted.join(", ")
        )
    }))
}
