//! Chooses the rows that `outrigger bring-back` sends. It [merges](crate::tables::import::merging) the rows of a past moment into a
//! private copy of the present tables, and then sends only those that this has written. The cluster decides again.
//!
//! | module | content |
//! |---|---|
//! | `migrated`, `later` | the past in the present schema; the migrations that bring it there |
//! | `lineage`, `invented` | what these migrations make of each table; the random values and ids that they make up |
//! | `adopting` | the present values that the old rows take over |
//! | `cascades`, `reused_ids` | the rows that come back with a missing row; those that a new row must not get |
//! | `outcome` | checks that the written rows equal the old rows |

mod adopting;
mod cascades;
mod invented;
mod later;
mod lineage;
mod migrated;
mod outcome;
mod reused_ids;

use std::collections::btree_map::{BTreeMap, Entry};
use std::path::Path;

use protocol::tables::edits::{Merge, Part, Plan, Step, Taken, Tally};
use rusqlite::params_from_iter;
use rusqlite::types::Value;

use self::cascades::Cascade;
use self::migrated::Migrated;
use super::{ImportTrial, Sink, Slicer, SourceError};
use crate::tables::import::merging::{self, Fate, Staged, cells};
use crate::tables::import::shape::{ROWID, Shape, listed, position};
use crate::tables::schema::migrations;
use crate::tables::sql::{Content, Mode, Sql, content_of, quoted};
use crate::tables::tools::export::open_body;

/// Which rows shall come back, and how.
#[derive(Clone, Copy, Debug)]
#[allow(clippy::struct_excessive_bools, reason = "they are flags")]
pub struct RowRequest<'a> {
    /// Its present name, or its name at the past moment.
    pub table: &'a str,
    /// `None` chooses all rows.
    pub condition: Option<&'a str>,
    /// How the rows are written.
    pub merge: Merge,
    /// Whether a parent that has changed is taken for the same row.
    pub trusts_parents: bool,
    /// Whether triggers may change the rows that come back, and other rows.
    pub accepts_changes: bool,
    /// Whether a row may get a new id although an equal row has a higher id.
    pub accepts_duplicates: bool,
    /// Whether the later migrations run on the old rows.
    pub migrates: bool,
    /// The migrations of the program, for those whose text the cluster no longer has.
    pub migrations: Option<&'a Path>,
}

/// The rows that would come back.
pub struct ReturningRows {
    past: Sql,
    present: Sql,
    merge: Merge,
    staged: Vec<Staged>,
    /// What has become of the rows of each part in the copy.
    pub tallies: Vec<Tally>,
    /// What the user should know.
    pub notes: Vec<String>,
    /// Whether the children of some rows stay away. No tally has them, and a note says why.
    pub lacks_children: bool,
    /// The rows fit tables that have run so many migrations.
    pub migrations: usize,
}

impl ReturningRows {
    /// `past` and `present` have the bodies of snapshots, and are of no use afterwards.
    ///
    /// # Errors
    /// A snapshot lacks the table, the condition is no SQL, or the rows would not come back as the later migrations leave them.
    pub fn choose(
        (past, present): (&Path, &Path),
        request: &RowRequest<'_>,
    ) -> Result<Self, SourceError> {
        let (past, present) = (open_body(past)?, open_body(present)?);
        let (present, mut notes) = (ImportTrial::of(present)?.sql, Vec::new());
        let migrated = Migrated::of((&past, &present), request, &mut notes)?;
        let (root, RowRequest { table, merge, .. }) = (&migrated.root, *request);
        if root.is_search && content_of(&root.create) != Content::Own {
            return Err(SourceError::Refused(format!(
                "the search {table} keeps no texts. Bring back the table that it indexes"
            )));
        }
        let (staged, tallies) = (Vec::new(), Vec::new());
        let migrations = migrations::count_done(&present.db)?;
        let mut it = Self {
            past,
            present,
            merge,
            staged,
            tallies,
            notes,
            lacks_children: false,
            migrations,
        };
        let number = it.part_for(root, None)?.ok_or_else(|| {
            SourceError::Refused(format!("the cluster has no table {table} any more"))
        })?;
        it.stage(number, &migrated.condition, &[])?;
        it.follow_cascades(&cascades::all(&it.past.db, &migrated.lineage)?)?;
        it.notes.extend(migrated.judge(
            (&it.past, &it.present),
            &it.staged,
            request.trusts_parents,
        )?);
        if !request.trusts_parents {
            it.notes.extend(reused_ids::leave_out(
                (&it.past.db, &it.present.db),
                &it.staged,
                merge.taken,
            )?);
        }
        if merge.taken == Taken::Renumber && !request.accepts_duplicates {
            outcome::refuse_duplicates(&it.present.db, &it.staged[number])?;
        }
        // New ids change the rows, but the cluster must get them as they were.
        for Staged { stage, .. } in it.staged.iter().filter(|_| merge.taken == Taken::Renumber) {
            let copy = format!("CREATE TABLE {stage}_past AS SELECT * FROM {stage} ORDER BY rowid");
            it.present.db.execute_batch(&copy)?;
        }
        let before = outcome::other_rows(&it.present.db, &it.staged, merge)?;
        it.tallies = merging::write(&it.present, &it.staged, merge)?;
        it.notes.extend(outcome::check(&it.present.db, &it.staged, &before, request)?);
        it.note_triggers()?;
        Ok(it)
    }

    /// Returns the number of the part for the rows of a past table, or for one of their foreign keys. `None` if the table is gone.
    fn part_for(
        &mut self,
        past: &Shape,
        relinked: Option<&[String]>,
    ) -> Result<Option<usize>, SourceError> {
        let Some(now) = Shape::of(&self.present.db, &past.name)? else { return Ok(None) };
        let (mut columns, gone): (Vec<_>, Vec<_>) = past
            .column_names()
            .into_iter()
            .partition(|it| position(&now.column_names(), it).is_some());
        let generated = cascades::generated_keys(&self.past.db, past)?;
        columns.extend(generated.into_iter().filter(|it| now.computed.contains(it)));
        columns.retain(|it| {
            relinked.is_none_or(|from| position(from, it).or(position(&now.key, it)).is_some())
        });
        columns.extend((now.key == [ROWID]).then(|| ROWID.to_owned()));
        let part =
            Part { table: now.name, columns, relinks: relinked.is_some(), ..Part::default() };
        if let Some(known) = self.staged.iter().position(|it| it.part == part) {
            return Ok(Some(known));
        } else if !gone.is_empty() && !part.relinks {
            self.notes.push(format!(
                "these columns of {} no longer exist, and are left out: {}",
                part.table,
                gone.join(", ")
            ));
        }
        let staged = Staged::of(&self.present, self.staged.len(), &part)?;
        staged.create(&self.present)?;
        self.staged.push(staged);
        Ok(Some(self.staged.len() - 1))
    }

    /// Adds the past rows for which the condition holds to a part, and compares them with the present ones.
    fn stage(&self, number: usize, condition: &str, values: &[Value]) -> Result<(), SourceError> {
        let (staged @ Staged { part, .. }, db) = (&self.staged[number], &self.present.db);
        let mut insert = db.prepare_cached(&merging::insert_of(number, part))?;
        let select = format!(
            "SELECT {} FROM {} WHERE {condition}",
            listed(&part.columns),
            quoted(&part.table)
        );
        self.past.guard().time_ms = self.present.guard().time_ms;
        self.past.guarded(Mode::Operator, |past| {
            let mut select = past.prepare_cached(&select)?;
            let mut rows = select.query(params_from_iter(values))?;
            while let Some(row) = rows.next()? {
                (0..part.columns.len())
                    .try_for_each(|it| insert.raw_bind_parameter(it + 1, row.get_ref(it)?))?;
                insert.raw_execute()?;
            }
            Ok(())
        })?;
        Ok(staged.classify(&self.present, self.merge)?)
    }

    /// Returns the part for the rows that a cascade has deleted or changed together with a row of the part `parent`. If these rows cannot
    /// come back, a note says so.
    fn part_for_children(
        &mut self,
        parent: usize,
        (place, Cascade { child, link, columns }): (usize, &Cascade),
    ) -> Result<Option<usize>, SourceError> {
        let (parent, relinks) = (&self.staged[parent], link.on_delete != "CASCADE");
        let has_key = parent.places(&link.to).is_some();
        let why = match columns {
            _ if relinks && link.from.iter().any(|it| position(&child.key, it).is_some()) => {
                "it has changed their keys. Read the old rows with `outrigger as-of`".to_owned()
            }
            Some(columns) if has_key => {
                let (table, columns) = (quoted(&child.name), columns.join(", "));
                let index = format!("CREATE INDEX outrigger_{place} ON {table} ({columns})");
                self.past.db.execute_batch(&index)?;
                if let Some(part) = self.part_for(child, relinks.then_some(&link.from))? {
                    return Ok(Some(part));
                }
                "the cluster has no such table any more".to_owned()
            }
            Some(_) | None => {
                "a later migration has changed that foreign key. Bring back that table, too"
                    .to_owned()
            }
        };
        self.lacks_children |= Shape::of(&self.present.db, &child.name)?.is_some();
        self.notes.push(format!(
            "what ON DELETE {} has done to rows of {} is not undone, because {why}",
            link.on_delete, child.name
        ));
        Ok(None)
    }

    /// Adds the rows that have referred to a missing row, until no further row is missing.
    fn follow_cascades(&mut self, cascades: &[Cascade]) -> Result<(), SourceError> {
        // For each part, the last row whose children were added.
        let mut done: Vec<i64> = Vec::new();
        // For each cascade that was needed, the part of its children.
        let mut parts = BTreeMap::new();
        loop {
            done.resize(self.staged.len(), 0);
            let Some((number, rowid)) = self.next_missing(&mut done)? else { return Ok(()) };
            for (place, cascade @ Cascade { link, columns, .. }) in cascades.iter().enumerate() {
                if !link.parent.eq_ignore_ascii_case(&self.staged[number].part.table) {
                    continue;
                }
                if let Entry::Vacant(new) = parts.entry(place) {
                    new.insert(self.part_for_children(number, (place, cascade))?);
                }
                let parent = &self.staged[number];
                let (Some(part), Some(columns), Some(to)) =
                    (parts[&place], columns, parent.places(&link.to))
                else {
                    continue;
                };
                let select = format!(
                    "SELECT {} FROM {} WHERE rowid = ?",
                    cells(to.iter().copied()),
                    parent.stage
                );
                let read = |row: &rusqlite::Row<'_>| {
                    (0..to.len()).map(|it| row.get(it)).collect::<Result<Vec<Value>, _>>()
                };
                let key = self.present.db.prepare_cached(&select)?.query_one([rowid], read)?;
                let has_key: Vec<_> = columns.iter().map(|it| format!("{it} = ?")).collect();
                self.stage(part, &has_key.join(" AND "), &key)?;
            }
        }
    }

    /// Returns the part and the rowid of a missing row after those that are `done`, and counts it as done.
    fn next_missing(&self, done: &mut [i64]) -> rusqlite::Result<Option<(usize, i64)>> {
        for (number, staged @ Staged { stage, .. }) in self.staged.iter().enumerate() {
            // A child that is there now can be missing once its parent has a new id.
            let renumbers = self.merge.taken == Taken::Renumber && !staged.part.relinks;
            let (is_renumbered, follows_all) =
                (renumbers && staged.has_reused_ids(), renumbers && number > 0);
            let select = format!(
                "SELECT rowid, fate = {} OR fate = {} AND {is_renumbered} OR {follows_all} FROM {stage} WHERE rowid > ? ORDER BY rowid",
                Fate::Missing as u8,
                Fate::Differing as u8
            );
            let mut select = self.present.db.prepare_cached(&select)?;
            for row in select.query_map([done[number]], |row| <(i64, bool)>::try_from(row))? {
                let (rowid, is_missing) = row?;
                done[number] = rowid;
                if is_missing {
                    return Ok(Some((number, rowid)));
                }
            }
        }
        Ok(None)
    }

    fn note_triggers(&mut self) -> rusqlite::Result<()> {
        let select = "SELECT group_concat(name, ', ') FROM sqlite_schema WHERE type = 'trigger' AND tbl_name = ? COLLATE NOCASE";
        for (Staged { part, .. }, tally) in self.staged.iter().zip(&self.tallies) {
            let names: Option<String> =
                self.present.db.query_one(select, [&part.table], |row| row.get(0))?;
            if let Some(names) = names.filter(|_| self.merge.fires_triggers && tally.written() > 0)
            {
                self.notes.push(format!("the triggers of {} fire as for a command ({names}), unless you add --no-triggers", part.table));
            }
        }
        Ok(())
    }

    /// Returns the parts, in the order of [`Self::tallies`].
    pub fn parts(&self) -> impl Iterator<Item = &Part> {
        self.staged.iter().map(|it| &it.part)
    }

    /// Gives all steps to the sink.
    ///
    /// # Errors
    /// The copy cannot be read, or the sink fails.
    pub fn send(&self, sink: &mut Sink<'_>) -> Result<(), SourceError> {
        sink(
            Step::Begin(Plan { parts: self.parts().cloned().collect(), merge: Some(self.merge) }),
            0,
        )?;
        let mut slicer = Slicer::new(sink);
        let end = if self.merge.taken == Taken::Renumber { "_past" } else { "" };
        for Staged { part, stage, .. } in &self.staged {
            let select = format!(
                "SELECT it.* FROM {stage} AS tried JOIN {stage}{end} AS it ON it.rowid = tried.rowid WHERE tried.fate <= {} ORDER BY tried.rowid",
                Fate::Replacing as u8
            );
            let mut select = self.present.db.prepare(&select)?;
            let mut rows = select.query([])?;
            while let Some(row) = rows.next()? {
                slicer.begin_row(0);
                (0..part.columns.len())
                    .try_for_each(|it| row.get_ref(it).map(|it| slicer.add(it)))?;
                slicer.end_row(|| part.table.clone())?;
            }
            slicer.end_part()?;
        }
        let count = slicer.count;
        sink(Step::Finish, count)
    }
}
