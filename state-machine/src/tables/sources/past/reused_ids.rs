//! A row that `bring-back` does not write can have been deleted, too, and a new row can have its id. The old rows must not be
//! joined to that new row.
//!
//! SQLite gives out only ids above the highest one. So each row is in doubt that has changed, down to the first that is as it was.

use protocol::tables::edits::Taken;
use rusqlite::{Connection, OptionalExtension, Result, Row};

use crate::tables::import::merging::{Fate, Staged, cells};
use crate::tables::import::shape::{ROWID, Shape, listed, position};
use crate::tables::sql::quoted;

/// The tables of the past, and those of the present.
type Moments<'a> = (&'a Connection, &'a Connection);

/// Fills the table `outrigger_doubts` with the ids of a table that are in doubt. The `ignored` columns may have changed.
/// Returns the table, if SQLite gives its ids out again.
fn find_doubts(
    (past, present): Moments<'_>,
    table: &str,
    ignored: &[String],
) -> Result<Option<Shape>> {
    let both = Shape::of(past, table)?.zip(Shape::of(present, table)?);
    let reuses_ids = |it: &Shape| it.reuses_ids() || it.key == [ROWID];
    let Some((old, new)) = both.filter(|(old, new)| reuses_ids(old) && reuses_ids(new)) else {
        return Ok(None);
    };
    let mut columns = old.column_names();
    columns.retain(|it| {
        position(&new.column_names(), it).is_some() && position(ignored, it).is_none()
    });
    columns.insert(0, ROWID.to_owned());
    let select = format!("SELECT {} FROM {}", listed(&columns), quoted(table));
    let mut then = past.prepare(&format!("{select} ORDER BY 1 DESC"))?;
    let mut now = present.prepare(&format!("{select} WHERE {ROWID} = ?"))?;
    present.execute_batch("CREATE TEMP TABLE IF NOT EXISTS outrigger_doubts (id INTEGER PRIMARY KEY); DELETE FROM outrigger_doubts")?;
    let mut rows = then.query([])?;
    while let Some(row) = rows.next()? {
        let id: i64 = row.get(0)?;
        let is_same =
            |it: &Row<'_>| Ok((0..columns.len()).all(|at| it.get_ref(at) == row.get_ref(at)));
        match now.query_one([id], is_same).optional()? {
            Some(true) => break,
            Some(false) => {
                _ = present
                    .prepare_cached("INSERT INTO outrigger_doubts VALUES (?)")?
                    .execute([id])?;
            }
            None => {}
        }
    }
    Ok(Some(new))
}

/// Makes orphans of the rows that would be joined to a row in doubt. Returns what the user should know.
pub(super) fn leave_out(moments: Moments<'_>, all: &[Staged], taken: Taken) -> Result<Vec<String>> {
    let (present, mut notes) = (moments.1, Vec::new());
    // With new ids, each row may be written.
    let written = if taken == Taken::Renumber { Fate::Differing } else { Fate::Replacing } as u8;
    for child @ Staged { part, stage, .. } in all {
        let (table, orphan) = (&part.table, Fate::Orphan as u8);
        let leave_out = |condition: &str| {
            present.execute(&format!("UPDATE {stage} SET fate = {orphan} WHERE {condition}"), [])
        };
        if part.relinks {
            let id =
                find_doubts(moments, table, &part.columns)?.and_then(|it| child.places(&it.key));
            let condition = id.map(|id| {
                format!("fate = {} AND {} IN outrigger_doubts", Fate::Replacing as u8, cells(id))
            });
            if condition.map_or(Ok(0), |it| leave_out(&it))? > 0 {
                notes.push(format!(
                    "rows of {table} get no reference back, because they have changed, so new rows may have taken their ids. If not, add --same-parents"
                ));
            }
            continue;
        }
        for link in &child.links {
            let parent = find_doubts(moments, &link.parent, &[])?
                .filter(|it| link.to.len() == 1 && position(&it.key, &link.to[0]).is_some());
            let (Some(Shape { name: parent, key, .. }), Some(from)) =
                (parent, child.places(&link.from))
            else {
                continue;
            };
            // The merge decides about the children of a parent that is among the rows.
            let staged = all.iter().find(|it| !it.part.relinks && it.part.table == parent);
            let staged = staged.and_then(|it| {
                Some(format!("EXCEPT SELECT {} FROM {}", cells(it.places(&key)?), it.stage))
            });
            let from = cells(from);
            let condition = format!(
                "fate <= {written} AND {from} IN (SELECT id FROM outrigger_doubts {})",
                staged.unwrap_or_default()
            );
            // Without a cascade, the parent was hardly deleted. It is rather a product whose stock has changed.
            if link.on_delete != "CASCADE" {
                let select = format!("SELECT min({from}) FROM {stage} WHERE {condition}");
                let first = present.query_one(
                    &format!("SELECT CAST(({select}) AS INTEGER)"),
                    [],
                    |row| row.get::<_, Option<i64>>(0),
                )?;
                notes.extend(first.map(|it| {
                    format!("rows of {table} refer to rows of {parent} that have changed, from id {it} on. Check that no new rows have taken these ids")
                }));
            } else if leave_out(&condition)? > 0 {
                notes.push(format!(
                    "rows of {table} are left out, because their row of {parent} has changed, so a new row may have taken its id. If not, add --same-parents"
                ));
            }
        }
    }
    Ok(notes)
}
