//! Brings the private copy of the past to the present schema, and finds the wished rows in that copy.
//!
//! A condition means the values of the past moment. So it chooses keys before the migrations run, unless it fits only the present schema.

use std::collections::BTreeSet;

use protocol::tables::edits::Taken;

use super::invented::{self, Random};
use super::later::{self, Later};
use super::lineage::Lineage;
use super::{RowRequest, adopting};
use crate::tables::import::merging::Staged;
use crate::tables::import::shape::{self, Shape, listed};
use crate::tables::sources::SourceError;
use crate::tables::sources::choices::find_table;
use crate::tables::sql::{Failure, Mode, Sql, quoted};

pub(super) struct Migrated {
    /// The wished table.
    pub(super) root: Shape,
    /// Holds for the wished rows.
    pub(super) condition: String,
    pub(super) lineage: Lineage,
    random: Random,
}

/// Puts the keys of the rows for which the condition holds into `outrigger_chosen`, and all keys into `outrigger_candidates`. Returns their table, if the condition fits it.
fn choose_keys(past: &Sql, table: &str, condition: &str) -> Result<Option<Shape>, SourceError> {
    let Some(shape) = find_table(&past.db, table)? else { return Ok(None) };
    let select =
        format!("SELECT {} FROM {} WHERE {condition}", listed(&shape.key), quoted(&shape.name));
    match past.guarded(Mode::Operator, |db| db.prepare(&select).map(drop)) {
        Err(Failure::Rejected { .. }) => return Ok(None),
        outcome => outcome?,
    }
    let create = format!("CREATE TABLE outrigger_chosen AS {select}");
    let all = format!(
        "CREATE TABLE outrigger_candidates AS SELECT {} FROM {}",
        listed(&shape.key),
        quoted(&shape.name)
    );
    past.guarded(Mode::Node, |db| db.execute(&create, []).and_then(|_| db.execute(&all, [])))?;
    Ok(Some(shape))
}

/// Takes the present name of a table, or its name at the past moment.
fn find_root(past: &Sql, lineage: &Lineage, table: &str) -> Result<Shape, SourceError> {
    let former = lineage.that_was(table);
    let found = match (find_table(&past.db, table)?, former.and_then(|it| it.now.as_ref())) {
        (None, Some(renamed)) => Shape::of(&past.db, renamed)?,
        (found, _) => found,
    };
    let all = shape::names(&past.db)?;
    let all = if all.is_empty() { "none".to_owned() } else { all.join(", ") };
    found.ok_or_else(|| {
        SourceError::Refused(if former.is_some() {
            format!("a later migration has dropped the table {table}. The present tables: {all}")
        } else {
            format!("there was no table {table} at that moment. Its tables: {all}")
        })
    })
}

impl Migrated {
    /// Leaves `past` in a transaction that is never committed. Adds what the user should know to `notes`.
    pub(super) fn of(
        (past, present): (&Sql, &Sql),
        request: &RowRequest<'_>,
        notes: &mut Vec<String>,
    ) -> Result<Self, SourceError> {
        let both = (&past.db, &present.db);
        let later = if request.migrates {
            Later::find(both, request.migrations)?
        } else {
            Later::default()
        };
        let condition = format!("(\n{}\n)", request.condition.unwrap_or("true"));
        if later.names().is_empty() {
            past.db.execute_batch("BEGIN")?;
            let (lineage, random) = Default::default();
            return Ok(Self {
                root: find_root(past, &lineage, request.table)?,
                condition,
                lineage,
                random,
            });
        }
        past.db.execute_batch("PRAGMA cache_size = -32768")?;
        past.guard().time_ms = present.guard().time_ms;
        let has_condition = request.condition.is_some();
        let chosen =
            if has_condition { choose_keys(past, request.table, &condition)? } else { None };
        let mut lineage = Lineage::begin(&past.db)?;
        let random = Random::of_running(&later, past, &lineage)?;
        later::check_columns(&past.db, &present.db)?;
        lineage.trace(&past.db)?;
        random.adopt(&past.db, &present.db)?;
        if request.merge.taken == Taken::Overwrite {
            notes.extend(adopting::added_columns(both, &lineage)?);
        }
        notes.push(format!(
            "the later migrations have run on the old rows: {}. If one of them has done the damage, add --no-migrations",
            later.names().join(", ")
        ));
        let root = find_root(past, &lineage, request.table)?;
        let former = lineage.that_is(&root.name).filter(|it| it.keeps_key);
        let has_keys = chosen.zip(former).is_some_and(|(it, former)| it.name == former.shape.name);
        let mut it = Self { root, condition, lineage, random };
        if has_keys && !it.has_moved_keys(past)? {
            notes.extend(it.use_chosen_keys(past)?);
        } else if has_condition {
            notes.push("--where has seen the rows as these migrations leave them".to_owned());
        }
        Ok(it)
    }

    /// Whether old keys are gone, and new ones have come. Then a key may name another row.
    fn has_moved_keys(&self, past: &Sql) -> rusqlite::Result<bool> {
        let now = format!("SELECT {} FROM {}", listed(&self.root.key), quoted(&self.root.name));
        let then = "SELECT * FROM outrigger_candidates";
        let both = format!("SELECT EXISTS ({now} EXCEPT {then}) AND EXISTS ({then} EXCEPT {now})");
        past.db.query_one(&both, [], |row| row.get(0))
    }

    /// Returns what the user should know.
    fn use_chosen_keys(&mut self, past: &Sql) -> rusqlite::Result<Option<String>> {
        self.condition = format!("({}) IN outrigger_chosen", listed(&self.root.key));
        let lost = format!(
            "SELECT (SELECT count(*) FROM outrigger_chosen) - count(*) FROM {} WHERE {}",
            quoted(&self.root.name),
            self.condition
        );
        let lost: i64 = past.db.query_one(&lost, [], |row| row.get(0))?;
        Ok((lost > 0).then(|| {
            format!("rows of --where that are left out, because the migrations have deleted them or changed their keys: {lost}")
        }))
    }

    /// Refuses parts that depend on keys which the migrations have made up. Returns what the user should know.
    pub(super) fn judge(
        &self,
        (past, present): (&Sql, &Sql),
        all: &[Staged],
        trusts_ids: bool,
    ) -> Result<Vec<String>, SourceError> {
        let (mut notes, mut tables) = (Vec::new(), BTreeSet::new());
        for staged @ Staged { part, stage, links, .. } in all {
            if present.db.prepare(&format!("SELECT 1 FROM {stage}"))?.exists([])? {
                notes.extend(self.random.judge(staged)?);
                tables.extend(links.iter().map(|it| &it.parent).chain([&part.table]));
            }
        }
        for table in tables.into_iter().filter(|_| !trusts_ids) {
            invented::check_ids((&past.db, &present.db), &self.lineage, table)?;
        }
        Ok(notes)
    }
}
