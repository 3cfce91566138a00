//! The values that a migration makes up: random numbers and new ids. Here, the migration gives a row other such values than
//! it has given the row in the cluster, so these values tell nothing about which row is which.

use std::collections::{BTreeMap, BTreeSet};

use rusqlite::{Connection, OptionalExtension, Result, Row};
use xxhash_rust::xxh3::Xxh3;

use super::adopting;
use super::later::Later;
use super::lineage::{Lineage, is_numbered};
use crate::tables::import::merging::Staged;
use crate::tables::import::shape::{self, ROWID, Shape, listed, position};
use crate::tables::sources::SourceError;
use crate::tables::sql::{Sql, quoted, values};

const BY_HAND: &str = "Choose a moment after that migration, or read the old rows with `outrigger as-of`, and write them with `outrigger sql --write`";

/// The columns of each table in which two runs of the migrations differ.
#[derive(Default)]
pub(super) struct Random {
    columns: BTreeMap<String, Vec<String>>,
    /// Of such columns that the past had already: the [hash](hash_of) of each cell in another run.
    other_cells: BTreeMap<(String, String), BTreeSet<u128>>,
}

/// Hashes the values of a row from this column on.
fn hash_of(row: &Row<'_>, from: usize) -> Result<u128> {
    let mut sum = Xxh3::new();
    for place in from..row.as_ref().column_count() {
        values::add(&mut sum, row.get_ref(place)?);
    }
    Ok(sum.digest128())
}

/// Returns a checksum for each table and column.
fn checksums(db: &Connection) -> Result<BTreeMap<(String, String), u128>> {
    let mut all = BTreeMap::new();
    for name in shape::names(db)? {
        let Some(shape) = Shape::of(db, &name)?.filter(|it| !it.is_search) else { continue };
        let mut columns = [shape.column_names(), shape.computed].concat();
        columns.extend((shape.key == [ROWID]).then(|| ROWID.to_owned()));
        let mut sums = vec![Xxh3::new(); columns.len()];
        let select = format!("SELECT {} FROM {} NOT INDEXED", listed(&columns), quoted(&name));
        let mut select = db.prepare(&select)?;
        let mut rows = select.query([])?;
        while let Some(row) = rows.next()? {
            for (place, sum) in sums.iter_mut().enumerate() {
                values::add(sum, row.get_ref(place)?);
            }
        }
        let keys = columns.into_iter().map(|it| (name.clone(), it));
        all.extend(keys.zip(sums.iter().map(Xxh3::digest128)));
    }
    Ok(all)
}

impl Random {
    /// Runs the migrations, and again if they have drawn random numbers.
    pub(super) fn of_running(
        later: &Later,
        past: &Sql,
        lineage: &Lineage,
    ) -> Result<Self, SourceError> {
        let mut random = Self::default();
        if later.run(past, 0)? {
            let first = checksums(&past.db)?;
            past.roll_back()?;
            later.run(past, 1)?;
            for (place, sum) in checksums(&past.db)? {
                if first.get(&place) != Some(&sum) {
                    random.columns.entry(place.0).or_default().push(place.1);
                }
            }
            // A migration may fill only the gaps of an old column.
            for (table, columns) in &random.columns {
                let Some(shape) = Shape::of(&past.db, table)? else { continue };
                for column in columns.iter().filter(|it| lineage.had_column(it)) {
                    let mut cells = past.db.prepare(&adopting::cells_of(&shape, column))?;
                    let cells =
                        cells.query_map([], |row| hash_of(row, 0))?.collect::<Result<_>>()?;
                    random.other_cells.insert((table.clone(), column.clone()), cells);
                }
            }
            if !random.other_cells.is_empty() {
                past.roll_back()?;
                later.run(past, 0)?;
            }
        }
        Ok(random)
    }

    /// Gives each old row that is still there its present random values. Otherwise each such row would count as changed.
    pub(super) fn adopt(&self, past: &Connection, present: &Connection) -> Result<()> {
        for (name, random) in &self.columns {
            let shape = Shape::of(past, name)?;
            let Some(shape) = shape.filter(|it| !it.key.iter().any(|it| random.contains(it)))
            else {
                continue;
            };
            for column in random.iter().filter(|it| !shape.computed.contains(it)) {
                let other = self.other_cells.get(&(name.clone(), column.clone()));
                let is_own = |row: &Row<'_>| {
                    other.map_or(Ok(false), |it| Ok(it.contains(&hash_of(row, 0)?)))
                };
                adopting::column((past, present), (&shape, column), &is_own)?;
            }
        }
        Ok(())
    }

    /// Refuses a part whose keys are random. Returns what the user should know.
    pub(super) fn judge(&self, staged: &Staged) -> Result<Option<String>, SourceError> {
        let Staged { part, key, links, .. } = staged;
        let Some(random) = self.columns.get(&part.table) else { return Ok(None) };
        let (table, key) = (&part.table, key.iter().map(|it| &part.columns[*it]));
        let mut keys = key.chain(links.iter().flat_map(|it| &it.from));
        if let Some(column) = keys.find(|it| position(random, it).is_some()) {
            return Err(SourceError::Refused(format!(
                "a later migration has filled {table}.{column} with random keys, so nothing tells which row is which. {BY_HAND}"
            )));
        }
        Ok((!part.relinks).then(|| {
            format!(
                "a later migration makes up the values of {} in {table}, so a missing row gets new values",
                random.join(", ")
            )
        }))
    }
}

/// Returns the id of an old row that differs from the present row with that id, and equals another changed row.
fn moved_row((past, present): (&Connection, &Connection), shape: &Shape) -> Result<Option<i64>> {
    let mut columns = shape.column_names();
    columns.retain(|it| !shape.key.contains(it));
    if columns.is_empty() {
        return Ok(None);
    }
    let select = format!("SELECT {ROWID}, {} FROM {}", listed(&columns), quoted(&shape.name));
    let changed = |own: &Connection, other: &Connection| {
        let (mut all, mut one) =
            (own.prepare(&select)?, other.prepare(&format!("{select} WHERE {ROWID} = ?"))?);
        let (mut rows, mut changed) = (all.query([])?, BTreeMap::new());
        while let Some(row) = rows.next()? {
            let (id, hash): (i64, _) = (row.get(0)?, hash_of(row, 1)?);
            if one.query_one([id], |it| hash_of(it, 1)).optional()? != Some(hash) {
                changed.insert(hash, id);
            }
        }
        Result::<_>::Ok(changed)
    };
    let now = changed(present, past)?;
    Ok(changed(past, present)?
        .into_iter()
        .find(|(hash, _)| now.contains_key(hash))
        .map(|(_, id)| id))
}

/// Refuses a table in which the migrations have given an id to one row here, and the cluster has another row under that id.
pub(super) fn check_ids(
    (past, present): (&Connection, &Connection),
    lineage: &Lineage,
    table: &str,
) -> Result<(), SourceError> {
    let shape = Shape::of(past, table)?.filter(is_numbered);
    let Some((shape, last_old)) = shape.zip(lineage.last_old_id(table)) else { return Ok(()) };
    let columns = [vec![ROWID.to_owned()], shape.column_names()].concat();
    let select = format!("SELECT {} FROM {} WHERE {ROWID}", listed(&columns), quoted(table));
    if lineage.that_is(table).is_some_and(|it| it.is_rebuilt)
        && let Some(id) = moved_row((past, present), &shape)?
    {
        return Err(SourceError::Refused(format!(
            "a later migration has rebuilt {table}, and the cluster has the old row {id} under another id, so rows could be mixed up. \
             {BY_HAND}. If the migration has kept the ids, add --same-parents"
        )));
    }
    let mut then = past.prepare(&format!("{select} > ?"))?;
    let mut now = present.prepare(&format!("{select} = ?"))?;
    let mut rows = then.query([last_old])?;
    while let Some(row) = rows.next()? {
        let id: i64 = row.get(0)?;
        let is_same =
            |it: &Row<'_>| Ok((0..columns.len()).all(|at| it.get_ref(at) == row.get_ref(at)));
        if now.query_one([id], is_same).optional()? == Some(false) {
            return Err(SourceError::Refused(format!(
                "a later migration has given ids to rows of {table}. With the old rows, the id {id} goes to a row that differs from \
                 the cluster's row, so rows could be mixed up. {BY_HAND}. If the ids do not depend on which rows there are, add --same-parents"
            )));
        }
    }
    Ok(())
}
