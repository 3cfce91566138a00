//! Checks that the rows which a merge has written equal the old rows, and that the merge does nothing twice.
//!
//! A trigger cannot know that a row is old. It adds each line to the total of an invoice that has come back with its total,
//! and each payment to a balance that has it already.

use std::collections::BTreeMap;

use protocol::tables::edits::Merge;
use rusqlite::types::ValueRef;
use rusqlite::{Connection, Result, Row};
use xxhash_rust::xxh3::Xxh3;

use super::RowRequest;
use crate::tables::import::merging::{Fate, Staged, cells};
use crate::tables::import::shape::{Shape, listed};
use crate::tables::sources::{SHOWN_CHARACTERS, SourceError};
use crate::tables::sql::{quoted, values};

/// The number of rows that differ in a column, and the first of them in words.
type Difference = (u64, String);

/// For each table: a checksum of the rows that the merge itself does not write.
pub(super) type OtherRows = BTreeMap<String, u128>;

/// Empty if no trigger can fire. A search is left out, because its trigger must add a row again.
pub(super) fn other_rows(db: &Connection, all: &[Staged], merge: Merge) -> Result<OtherRows> {
    let mut triggers = db.prepare(
        "SELECT 1 FROM sqlite_schema WHERE type = 'trigger' AND tbl_name = ? COLLATE NOCASE",
    )?;
    let mut has_triggers = false;
    for Staged { part, .. } in all {
        has_triggers |= triggers.exists([&part.table])?;
    }
    if !merge.fires_triggers || !has_triggers {
        return Ok(OtherRows::new());
    }

    let mut tables = db.prepare(
        "SELECT name FROM pragma_table_list WHERE schema = 'main' AND type = 'table' \
         AND name NOT GLOB 'sqlite_*' AND name NOT GLOB 'outrigger_*'",
    )?;
    let tables = tables.query_map([], |row| row.get(0))?.collect::<Result<Vec<String>>>()?;
    tables.into_iter().map(|table| checksum(db, all, &table).map(|sum| (table, sum))).collect()
}

fn checksum(db: &Connection, all: &[Staged], table: &str) -> Result<u128> {
    // The merge gives a row that it cannot write another fate, so only these two fates mean the same before and after it.
    let [equal, differing] = [Fate::Equal, Fate::Differing].map(|fate| fate as u8);
    let mut conditions = vec!["true".to_owned()];
    for Staged { part, stage, key, .. } in all.iter().filter(|it| it.part.table == table) {
        let is_same =
            |at: &usize| format!("c{at} COLLATE BINARY IS +now.{}", quoted(&part.columns[*at]));
        let has_key = key.iter().map(is_same).collect::<Vec<_>>().join(" AND ");
        conditions.push(format!(
            "NOT EXISTS (SELECT 1 FROM {stage} WHERE {has_key} AND +fate NOT IN ({equal}, {differing}))"
        ));
    }

    let select =
        format!("SELECT * FROM main.{} AS now WHERE {}", quoted(table), conditions.join(" AND "));
    let mut select = db.prepare(&select)?;
    let columns = select.column_count();
    let (mut rows, mut sum) = (select.query([])?, 0_u128);
    while let Some(row) = rows.next()? {
        let mut hash = Xxh3::new();
        for column in 0..columns {
            values::add(&mut hash, row.get_ref(column)?);
        }
        sum = sum.wrapping_add(hash.digest128());
    }
    Ok(sum)
}

/// Refuses new ids for rows that have come back under new ids before. Their old ids are still taken, so they look as they did then.
pub(super) fn refuse_duplicates(db: &Connection, root: &Staged) -> Result<(), SourceError> {
    let Staged { part, stage, table, key, .. } = root;
    let others: Vec<_> = (0..part.columns.len()).filter(|at| !key.contains(at)).collect();
    if !root.has_reused_ids() || others.is_empty() {
        return Ok(());
    }

    let names: Vec<_> = others.iter().map(|at| part.columns[*at].clone()).collect();
    let count = format!(
        "SELECT count(*) FROM (SELECT {} FROM {stage} WHERE fate = {} \
         INTERSECT SELECT {} FROM {table} WHERE _rowid_ > (SELECT max({}) FROM {stage}))",
        cells(others.iter().copied()),
        Fate::Differing as u8,
        listed(&names),
        cells(key.iter().copied())
    );
    match db.query_one(&count, [], |row| row.get::<_, i64>(0))? {
        0 => Ok(()),
        count => Err(SourceError::Refused(format!(
            "{} has {count} of these rows under higher ids, so they have probably come back already. \
             Leave them out with --where, or add --accept-duplicates if those are other rows",
            part.table
        ))),
    }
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

/// Refuses missing rows that have not come back as they were, and triggers that have changed other rows. `before` is from
/// [`other_rows`]. Returns what the user should know.
pub(super) fn check(
    db: &Connection,
    all: &[Staged],
    before: &OtherRows,
    request: &RowRequest<'_>,
) -> Result<Vec<String>, SourceError> {
    let (mut changed, mut notes) = (Vec::new(), Vec::new());
    for staged @ Staged { part, .. } in all {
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
    }
    if !changed.is_empty() && !request.accepts_changes {
        return Err(SourceError::Refused(format!(
            "the rows would not be as they were, because after the triggers, {}. Add --no-triggers, or --accept-changes if that is right",
            changed.join("; ")
        )));
    }
    notes.extend(changed.iter().map(|it| format!("after the triggers, {it}")));

    let mut after = other_rows(db, all, request.merge)?;
    after.retain(|table, sum| before.get(table) != Some(sum));
    if after.is_empty() {
        return Ok(notes);
    }
    let tables = after.into_keys().collect::<Vec<_>>().join(", ");
    if !request.accepts_changes {
        return Err(SourceError::Refused(format!(
            "triggers would also change other rows, of {tables}, and may so do something for the second time. \
             Add --no-triggers if those rows are right as they are, or --accept-changes if the triggers must change them"
        )));
    }
    notes.push(format!("triggers also change other rows, of {tables}"));
    Ok(notes)
}
