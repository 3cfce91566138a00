//! Chooses the rows that `outrigger bring-back` sends. It [merges](crate::tables::import::merging) the rows of a past moment into a
//! private copy of the present tables, and then sends only those that this has written. The cluster decides again.

use std::collections::btree_map::{BTreeMap, Entry};
use std::path::Path;

use protocol::internal::edits::{Merge, Part, Plan, Step, Taken, Tally};
use rusqlite::params_from_iter;
use rusqlite::types::Value;

use super::choices::find_table;
use super::{Rehearsal, Sink, Slicer, SourceError, strangers};
use crate::tables::import::merging::{self, Fate, Staged, cells};
use crate::tables::import::shape::{self, Link, ROWID, Shape, listed, position};
use crate::tables::sql::{Content, Mode, Sql, content_of, quoted};
use crate::tables::tools::export::open_body;

/// The rows that would come back.
pub struct Comeback {
    past: Sql,
    present: Sql,
    merge: Merge,
    staged: Vec<Staged>,
    /// What has become of the rows of each part in the copy.
    pub tallies: Vec<Tally>,
    /// What the user should know.
    pub notes: Vec<String>,
}

/// A foreign key by which a deleted row has deleted or changed other rows.
struct Cascade {
    child: Shape,
    link: Link,
    /// Its columns, each with the collation of the parent.
    columns: Vec<String>,
}

impl Comeback {
    /// `past` and `present` have the bodies of snapshots, and are of no use afterwards. With `trusts_parents`, a parent that has
    /// changed is taken for the same row.
    ///
    /// # Errors
    /// A snapshot lacks the table, or the condition is no SQL.
    pub fn choose(
        (past, present): (&Path, &Path),
        table: &str,
        condition: &str,
        merge: Merge,
        trusts_parents: bool,
    ) -> Result<Self, SourceError> {
        let (past, present) = (open_body(past)?, open_body(present)?);
        let (present, notes) = (Rehearsal::of(present)?.sql, Vec::new());
        past.db.execute_batch("BEGIN")?;
        let Some(root) = find_table(&past.db, table)? else {
            let all = shape::names(&past.db)?;
            let all = if all.is_empty() { "none".to_owned() } else { all.join(", ") };
            return Err(SourceError::Refused(format!(
                "there was no table {table} at that moment. Its tables: {all}"
            )));
        };
        if root.is_search && content_of(&root.create) != Content::Own {
            return Err(SourceError::Refused(format!(
                "the search {table} keeps no texts. Bring back the table that it indexes"
            )));
        }
        let mut it = Self { past, present, merge, staged: Vec::new(), tallies: Vec::new(), notes };
        let number = it.part_for(&root, None)?.ok_or_else(|| {
            SourceError::Refused(format!("the cluster has no table {table} any more"))
        })?;
        it.stage(number, &format!("(\n{condition}\n)"), &[])?;
        it.follow_cascades()?;
        if !trusts_parents {
            it.notes.extend(strangers::leave_out(
                (&it.past.db, &it.present.db),
                &it.staged,
                merge.taken,
            )?);
        }
        // New ids change the rows, but the cluster must get them as they were.
        for Staged { stage, .. } in it.staged.iter().filter(|_| merge.taken == Taken::Renumber) {
            let copy = format!("CREATE TABLE {stage}_past AS SELECT * FROM {stage} ORDER BY rowid");
            it.present.db.execute_batch(&copy)?;
        }
        it.tallies = merging::write(&it.present, &it.staged, merge)?;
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

    /// Adds the rows that have referred to a missing row, until no further row is missing.
    fn follow_cascades(&mut self) -> Result<(), SourceError> {
        let mut cascades = Vec::new();
        for name in shape::names(&self.past.db)? {
            let shape =
                || Shape::of(&self.past.db, &name).map(|it| it.expect("it was just listed"));
            for link in shape()?
                .links(&self.past.db)?
                .into_iter()
                .filter(|it| ["CASCADE", "SET NULL"].contains(&&*it.on_delete))
            {
                let Some(parent) = Shape::of(&self.past.db, &link.parent)? else { continue };
                let column = |(from, to): (&String, &String)| {
                    Ok(format!("{} COLLATE {}", quoted(from), parent.collation(&self.past.db, to)?))
                };
                let columns =
                    link.from.iter().zip(&link.to).map(column).collect::<rusqlite::Result<_>>()?;
                cascades.push(Cascade { child: shape()?, link, columns });
            }
        }
        // For each part, the last row whose children were added.
        let mut done: Vec<i64> = Vec::new();
        // For each cascade that was needed, the part of its children.
        let mut parts = BTreeMap::new();
        loop {
            done.resize(self.staged.len(), 0);
            let Some((number, rowid)) = self.next_missing(&mut done)? else { return Ok(()) };
            for (place, Cascade { child, link, columns }) in cascades.iter().enumerate() {
                let parent = &self.staged[number];
                let Some(to) = parent
                    .places(&link.to)
                    .filter(|_| link.parent.eq_ignore_ascii_case(&parent.part.table))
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
                if let Entry::Vacant(new) = parts.entry(place) {
                    let index = format!(
                        "CREATE INDEX outrigger_{place} ON {} ({})",
                        quoted(&child.name),
                        columns.join(", ")
                    );
                    self.past.db.execute_batch(&index)?;
                    let part =
                        self.part_for(child, (link.on_delete == "SET NULL").then_some(&link.from))?;
                    new.insert(part);
                }
                let has_key: Vec<_> = columns.iter().map(|it| format!("{it} = ?")).collect();
                parts[&place]
                    .map_or(Ok(()), |part| self.stage(part, &has_key.join(" AND "), &key))?;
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
