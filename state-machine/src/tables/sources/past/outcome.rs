//! Checks that the rows which a merge has written equal the old rows.
//!
//! A trigger cannot know that a row is old. It adds each line to the total of an invoice that has come back with its total.

use std::collections::BTreeMap;

use protocol::tables::edits::Tally;
use rusqlite::types::ValueRef;
use rusqlite::{Connection, Result, Row};

use super::RowRequest;
use crate::tables::import::merging::{Fate, Staged};
use crate::tables::import::shape::{Shape, listed};
use crate::tables::sources::{SHOWN_CHARACTERS, SourceError};
use crate::tables::sql::quoted;

/// The number of rows that differ in a column, and the first of them in words.
type Difference = (u64, String);

/// Returns the number of rows that the table of each part has.
pub(super) fn count_rows(db: &Connection, all: &[Staged]) -> Result<Vec<i64>> {
    let count = |it: &Staged| {
        db.query_one(&format!("SELECT count(*) FROM {}", it.table), [], |row| row.get(0))
    };
    all.iter().map(count).collect()
}

fn shown(value: ValueRef<'_>) -> String {
    match value {
        ValueRef::Null => "NULL".to_owned(),
        ValueRef::Integer(it) => it.to_string(),
        ValueRef::Real(it) => format!("{it:?}"),
        ValueRef::Blob(it) => format!("a blob of {} bytes", it.len()),
        ValueRef::Text(it) => {
            let text: String = String::from_utf8_lossy(it).chars().take(SHOWN_CHARACTERS).collect();
            format!("{text:?}")
        }
    }
}

/// Compares the rows of one fate with their table. The result has the places of columns, and `None` for rows that are not there.
fn differences(
    db: &Connection,
    Staged { part, stage, table, key, .. }: &Staged,
    fate: Fate,
) -> Result<BTreeMap<Option<usize>, Difference>> {
    let has_key = key.iter().map(|it| format!("{} = ?", quoted(&part.columns[*it])));
    let has_key = has_key.collect::<Vec<_>>().join(" AND ");
    let mut now =
        db.prepare(&format!("SELECT {} FROM {table} WHERE {has_key}", listed(&part.columns)))?;
    // SQLite allows NULL in most primary keys, and then the key names no row.
    let is_named: Vec<_> = key.iter().map(|it| format!("c{it} NOT NULL")).collect();
    let mut then = db
        .prepare(&format!("SELECT * FROM {stage} WHERE fate = ? AND {}", is_named.join(" AND ")))?;
    let (mut rows, mut found) = (then.query([fate as u8])?, BTreeMap::new());
    let name = |old: &Row<'_>| {
        let values = key.iter().map(|it| old.get_ref(*it).map(shown));
        values.collect::<Result<Vec<_>>>().map(|it| it.join(", "))
    };
    while let Some(old) = rows.next()? {
        (1..).zip(key).try_for_each(|(at, it)| now.raw_bind_parameter(at, old.get_ref(*it)?))?;
        let mut news = now.raw_query();
        let Some(new) = news.next()? else {
            let first = format!("the row {} of {} is not there", name(old)?, part.table);
            found.entry(None).or_insert((0, first)).0 += 1;
            continue;
        };
        for (place, column) in part.columns.iter().enumerate() {
            let (was, is) = (old.get_ref(place)?, new.get_ref(place)?);
            if was == is {
                continue;
            }
            if let Some((count, _)) = found.get_mut(&Some(place)) {
                *count += 1;
            } else {
                let (table, row, is, was) = (&part.table, name(old)?, shown(is), shown(was));
                let first = format!("{table}.{column} is {is} in place of {was} in the row {row}");
                found.insert(Some(place), (1, first));
            }
        }
    }
    Ok(found)
}

fn words((count, first): &Difference) -> String {
    if *count > 1 { format!("{first} (and in {} more)", count - 1) } else { first.clone() }
}

/// Refuses missing rows that have not come back as they were. `before` is from [`count_rows`]. Returns what the user should know.
pub(super) fn check(
    db: &Connection,
    (all, tallies): (&[Staged], &[Tally]),
    before: &[i64],
    request: &RowRequest<'_>,
) -> Result<Vec<String>, SourceError> {
    let (mut changed, mut notes, after) = (Vec::new(), Vec::new(), count_rows(db, all)?);
    for (number, (staged @ Staged { part, .. }, tally)) in all.iter().zip(tallies).enumerate() {
        let (table, added) = (&part.table, differences(db, staged, Fate::Missing)?);
        let computed = Shape::of(db, table)?.map_or_default(|it| it.computed);
        let mut columns = added.keys().flatten().map(|it| &part.columns[*it]);
        if let Some(column) = columns.find(|it| computed.contains(it)) {
            return Err(SourceError::Refused(format!(
                "new ids or triggers would change {table}.{column}, which is generated, and is a part of a foreign key. \
                 Leave out --new-ids, or add --no-triggers"
            )));
        }
        changed.extend(added.values().map(words));
        // It is the job of a trigger to note the time of an update.
        let replaced = differences(db, staged, Fate::Replacing)?;
        notes.extend(replaced.values().map(|it| format!("after the triggers, {}", words(it))));
        let further = after[number] - before[number] - tally.added.cast_signed();
        notes.extend(
            (further > 0 && !part.relinks).then(|| {
                format!("rows that triggers add to {table}, beside the old rows: {further}")
            }),
        );
    }
    if !changed.is_empty() && !request.accepts_changes {
        return Err(SourceError::Refused(format!(
            "the rows would not be as they were, because after the triggers, {}. Add --no-triggers, or --accept-changes if that is right",
            changed.join("; ")
        )));
    }
    notes.extend(changed.iter().map(|it| format!("after the triggers, {it}")));
    Ok(notes)
}
