//! Writes rows of the past beside those that are there, for `outrigger bring-back`.
//!
//! Each row that waits gets a [`Fate`], and only by the tables as they are at the last step: a command can take a key until then.
//! Two states cannot tell a row that was changed from a new row that has taken its key. So a row that refers to such a row stays
//! away, because it might become a part of somebody else's order.

use std::collections::BTreeMap;

use protocol::tables::edits::{Keys, Merge, Part, Taken, Tally};
use rusqlite::config::DbConfig;
use rusqlite::types::Value;

use super::shape::{Link, ROWID, Shape, listed, position};
use super::{OfNode, STAGE, taken_ids, with_setting};
use crate::tables::sql::{
    CONSTRAINT, Counters, Failure, Mode, Sql, code, quoted, rejected, searches,
};

/// Most bytes of the keys that the result of all parts names.
const NAMED_BYTES: usize = 512 << 10;

#[derive(Clone, Copy)]
pub(crate) enum Fate {
    Missing,
    Replacing,
    Equal,
    Differing,
    Refused,
    Incomplete,
    Orphan,
}

/// A higher number in `fate` is an orphan that was just found, and counts its generation.
const ORPHAN: u64 = Fate::Orphan as u64;

/// A part, and the table in which its rows wait. That has the columns `c0`, `c1` and so on, `fate` and `old`.
pub(crate) struct Staged {
    pub(crate) part: Part,
    pub(crate) stage: String,
    shape: Shape,
    pub(crate) table: String,
    /// Places among the columns of the part.
    pub(crate) key: Vec<usize>,
    pub(crate) links: Vec<Link>,
    /// See [`Semantics::merges_all_links`](crate::tables::sql::Semantics::merges_all_links).
    merges_all_links: bool,
    /// The values that `ON DELETE SET DEFAULT` gives, by the place of their column.
    defaults: BTreeMap<usize, String>,
}

fn joined(items: impl IntoIterator<Item = String>, between: &str) -> String {
    items.into_iter().collect::<Vec<_>>().join(between)
}

pub(crate) fn cells(places: impl IntoIterator<Item = usize>) -> String {
    joined(places.into_iter().map(|it| format!("c{it}")), ", ")
}

pub(crate) fn insert_of(number: usize, Part { columns, .. }: &Part) -> String {
    format!(
        "INSERT OR IGNORE INTO {STAGE}{number} VALUES ({}NULL, NULL)",
        "?, ".repeat(columns.len())
    )
}

pub(super) fn begin(sql: &Sql, parts: &[Part]) -> Result<(), Failure> {
    (0..).zip(parts).try_for_each(|(number, part)| Staged::of(sql, number, part)?.create(sql))
}

pub(super) fn finish(sql: &Sql, parts: &[Part], merge: Merge) -> Result<Vec<Tally>, Failure> {
    let all = (0..).zip(parts).map(|(number, part)| Staged::of(sql, number, part));
    let all = all.collect::<Result<Vec<_>, _>>()?;
    all.iter().try_for_each(|it| it.classify(sql, merge))?;
    write(sql, &all, merge)
}

/// Writes the rows whose fate is to be written, unless a constraint refuses them or their parents.
pub(crate) fn write(sql: &Sql, all: &[Staged], merge: Merge) -> Result<Vec<Tally>, Failure> {
    if merge.taken == Taken::Renumber {
        taken_ids::renumber(sql, all, merge)?;
    }
    taken_ids::hold_back_parents(sql, all)?;
    let mut refusals = vec![None; all.len()];
    let following = if merge.fires_triggers {
        Vec::new()
    } else {
        let names: Vec<_> = all.iter().map(|it| it.part.table.clone()).collect();
        sql.guarded(Mode::Node, |_| searches::following(sql, &names))?
    };
    let triggers = DbConfig::SQLITE_DBCONFIG_ENABLE_TRIGGER;
    // Rows can refer to each other in a circle.
    sql.prepare_for_broken_keys().of_node()?;
    sql.db.execute_batch("PRAGMA defer_foreign_keys = ON").of_node()?;
    let written = with_setting(sql, triggers, merge.fires_triggers, || {
        while !try_to_write(sql, all, &mut refusals)? {}
        if sql.counts_broken_key().of_node()? {
            return Err(rejected(
                "a foreign key would be broken, by a trigger or by a replaced row",
            ));
        }
        Ok(())
    });
    sql.db.execute_batch("PRAGMA defer_foreign_keys = OFF").of_node()?;
    written.of_node()??;
    sql.guarded(Mode::Node, |_| searches::rebuild(sql, &following))?;
    let mut room = NAMED_BYTES;
    all.iter()
        .zip(refusals)
        .map(|(it, refusal)| it.tally(sql, refusal, &mut room).of_node())
        .collect()
}

/// Returns false if rows were refused. Then all is undone, because other rows may refer to them.
fn try_to_write(
    sql: &Sql,
    all: &[Staged],
    refusals: &mut [Option<String>],
) -> Result<bool, Failure> {
    let find = |generation| {
        all.iter().map(|it| it.find_orphans(sql, all, generation)).sum::<Result<usize, _>>()
    };
    while find(ORPHAN + 1)? > 0 {
        // A long chain of rows must not cost a search of all rows for each of its links.
        let mut generation = ORPHAN + 2;
        while find(generation)? > 0 {
            generation += 1;
        }
        let settle = |Staged { stage, .. }: &Staged| {
            sql.db
                .execute_batch(&format!("UPDATE {stage} SET fate = {ORPHAN} WHERE fate > {ORPHAN}"))
        };
        all.iter().try_for_each(settle).of_node()?;
    }
    sql.execute_own("SAVEPOINT merge").of_node()?;
    let mut refused = Vec::new();
    for (staged, refusal) in all.iter().zip(refusals) {
        refused.push(staged.write_rows(sql, refusal)?);
    }
    let is_done = refused.iter().all(Vec::is_empty);
    let end = if is_done { "RELEASE merge" } else { "ROLLBACK TO merge; RELEASE merge" };
    sql.db.execute_batch(end).of_node()?;
    for (Staged { stage, .. }, rowids) in all.iter().zip(refused) {
        let update = format!("UPDATE {stage} SET fate = {} WHERE rowid = ?", Fate::Refused as u8);
        let mut update = sql.db.prepare(&update).of_node()?;
        rowids.into_iter().try_for_each(|it| update.execute([it]).map(drop)).of_node()?;
    }
    Ok(is_done)
}

impl Staged {
    pub(crate) fn of(sql: &Sql, number: usize, part: &Part) -> Result<Self, Failure> {
        let name = &part.table;
        let shape = sql.guarded(Mode::Node, |db| Shape::of(db, name))?;
        let shape = shape.ok_or_else(|| rejected(format!("the cluster has no table {name}")))?;
        let key = shape.key.iter().map(|it| position(&part.columns, it)).collect::<Option<_>>();
        let key = key.ok_or_else(|| rejected(format!("{name} had another key at that moment")))?;
        let links = sql.guarded(Mode::Node, |db| shape.links(db))?;
        let (stage, table) = (format!("{STAGE}{number}"), format!("main.{}", quoted(name)));
        let merges_all_links = sql.semantics().merges_all_links;
        let mut defaults = BTreeMap::new();
        let resets = |it: &&Link| merges_all_links && part.relinks && it.on_delete == "SET DEFAULT";
        for column in links.iter().filter(resets).flat_map(|it| &it.from) {
            let default = sql.guarded(Mode::Node, |db| shape.default_of(db, column))?;
            defaults.extend(position(&part.columns, column).map(|place| (place, default)));
        }
        Ok(Self { part: part.clone(), stage, shape, table, key, links, merges_all_links, defaults })
    }

    /// Its columns compare as those of the table do, so that a row finds its parent there.
    pub(crate) fn create(&self, sql: &Sql) -> Result<(), Failure> {
        let Self { stage, shape, part, .. } = self;
        let column = |(place, name): (usize, &String)| {
            let declared = shape
                .columns
                .iter()
                .find(|it| it.name.eq_ignore_ascii_case(name))
                .map(|it| &*it.declared);
            let declared = declared.filter(|it| !["", "ANY"].contains(it)).map_or_default(quoted);
            Ok(format!("c{place} {declared} COLLATE {}", shape.collation(&sql.db, name)?))
        };
        let key = joined(self.key.iter().map(|it| format!("c{it} COLLATE BINARY")), ", ");
        sql.guarded(Mode::Node, |db| {
            let all = part.columns.iter().enumerate().map(column).collect::<rusqlite::Result<Vec<_>>>()?.join(", ");
            db.execute_batch(&format!(
                "CREATE TABLE {stage} ({all}, fate, old INTEGER, UNIQUE ({key})); CREATE INDEX {stage}_new ON {stage} (fate) WHERE fate IS NULL; \
                 CREATE INDEX {stage}_lost ON {stage} (fate) WHERE fate > {ORPHAN}"
            ))
        })
    }

    /// Returns the places of these columns, if the part has them all.
    pub(crate) fn places(&self, names: &[String]) -> Option<Vec<usize>> {
        names.iter().map(|it| position(&self.part.columns, it)).collect()
    }

    /// Whether SQLite gives the ids of its table out again. An id that is also a foreign key follows its parent.
    pub(crate) fn has_reused_ids(&self) -> bool {
        let is_link = |it: &Link| self.places(&it.from).is_some_and(|from| from == self.key);
        let reuses_ids =
            self.shape.reuses_ids() || self.merges_all_links && self.shape.key == [ROWID];
        !self.part.relinks && reuses_ids && !self.links.iter().any(is_link)
    }

    /// Returns the parts to which the chosen foreign keys refer, each with the places of the key here and there.
    pub(crate) fn parents<'a>(
        &'a self,
        all: &'a [Self],
        is_chosen: fn(&Link) -> bool,
    ) -> impl Iterator<Item = (&'a Self, Vec<usize>, Vec<usize>)> {
        self.links.iter().filter(move |it| is_chosen(it)).filter_map(|link| {
            let parent = all
                .iter()
                .find(|it| !it.part.relinks && it.part.table.eq_ignore_ascii_case(&link.parent))?;
            Some((parent, self.places(&link.from)?, parent.places(&link.to)?))
        })
    }

    fn column(&self, place: usize) -> String {
        quoted(&self.part.columns[place])
    }

    fn others(&self) -> impl Iterator<Item = usize> {
        (0..self.part.columns.len()).filter(|it| !self.key.contains(it))
    }

    /// Compares the rows that have no fate yet with those of the table.
    pub(crate) fn classify(&self, sql: &Sql, merge: Merge) -> Result<(), Failure> {
        let Self { stage, table, .. } = self;
        let has_key =
            self.key.iter().map(|it| format!("now.{} IS {stage}.c{it}", self.column(*it)));
        let has_key = joined(has_key, " AND ");
        let (there, otherwise, absent) = if self.part.relinks {
            (Fate::Replacing, Fate::Equal, Fate::Equal)
        } else {
            let otherwise =
                if merge.taken == Taken::Overwrite { Fate::Replacing } else { Fate::Differing };
            (Fate::Equal, otherwise, Fate::Missing)
        };
        let test = |it| match self.column(it) {
            column if self.part.relinks => {
                format!("now.{column} IS {}", self.defaults.get(&it).map_or("NULL", String::as_str))
            }
            column => format!("now.{column} IS {stage}.c{it} COLLATE BINARY"),
        };
        // SQLite would take a long chain of AND for a tree that is too deep.
        let all = joined(
            self.others().map(|it| format!("WHEN NOT {} THEN {}", test(it), otherwise as u8)),
            " ",
        );
        let update = format!(
            "UPDATE {stage} SET fate = coalesce((SELECT CASE WHEN false THEN 0 {all} ELSE {} END FROM {table} AS now WHERE {has_key}), {}) WHERE fate IS NULL",
            there as u8, absent as u8
        );
        sql.guarded(Mode::Node, |db| db.prepare_cached(&update)?.execute([])).map(drop)
    }

    /// Gives this fate to the rows that refer to a row that is not back, and returns their number. After the first generation,
    /// it looks only at the children of the one before.
    fn find_orphans(&self, sql: &Sql, all: &[Self], generation: u64) -> Result<usize, Failure> {
        let (stage, mut found) = (&self.stage, 0);
        for Link { parent, from, to, .. } in &self.links {
            let Some(from) = self.places(from) else { continue };
            let is_parent =
                |it: &&Self| !it.part.relinks && it.part.table.eq_ignore_ascii_case(parent);
            let staged =
                all.iter().find(is_parent).and_then(|it| Some((&it.stage, it.places(to)?)));
            // With `+`, the affinity of the parent decides.
            let matches = |to: &mut dyn Iterator<Item = String>| {
                joined(
                    to.zip(&from).map(|(to, from)| format!("it.{to} = +{stage}.c{from}")),
                    " AND ",
                )
            };
            let index = |stage: &str, places: &[usize]| {
                let columns = cells(places.iter().copied());
                sql.guarded(Mode::Node, |db| {
                    db.execute_batch(&format!(
                        "CREATE INDEX IF NOT EXISTS \"{stage} {columns}\" ON {stage} ({columns})"
                    ))
                })
            };
            let condition = if generation == ORPHAN + 1 {
                staged.as_ref().map_or(Ok(()), |(parent, to)| index(parent, to))?;
                let of_stage = staged.map_or("NULL".to_owned(), |(parent, to)| {
                    let same = matches(&mut to.iter().map(|it| format!("c{it}")));
                    format!(
                        "(SELECT it.fate > {} FROM {parent} AS it WHERE {same})",
                        Fate::Equal as u8
                    )
                });
                let (is_set, same) = (
                    joined(from.iter().map(|it| format!("c{it} NOT NULL")), " AND "),
                    matches(&mut to.iter().map(|it| quoted(it))),
                );
                format!(
                    "{is_set} AND coalesce({of_stage}, NOT EXISTS (SELECT 1 FROM main.{} AS it WHERE {same}))",
                    quoted(parent)
                )
            } else if let Some((parent, to)) = staged {
                index(stage, &from)?;
                format!(
                    "({}) IN (SELECT {} FROM {parent} WHERE fate > {ORPHAN} AND fate = ?1 - 1)",
                    cells(from),
                    cells(to)
                )
            } else {
                continue;
            };
            let update = format!(
                "UPDATE {stage} SET fate = ?1 WHERE fate <= {} AND {condition}",
                Fate::Replacing as u8
            );
            found += sql.guarded(Mode::Node, |db| {
                db.prepare_cached(&update)?.execute([generation.cast_signed()])
            })?;
        }
        Ok(found)
    }

    /// Writes as a command would. Returns the rowids of the rows that were refused.
    fn write_rows(&self, sql: &Sql, refusal: &mut Option<String>) -> Result<Vec<i64>, Failure> {
        let Self { stage, table, part, shape, .. } = self;
        // A generated column is among the rows only so that a child finds its parent.
        let is_stored = |it: &usize| {
            !self.merges_all_links || position(&shape.computed, &part.columns[*it]).is_none()
        };
        let stored: Vec<_> = (0..part.columns.len()).filter(is_stored).collect();
        let names: Vec<_> = stored.iter().map(|it| part.columns[*it].clone()).collect();
        let count = stored.len();
        let values = joined((1..=count).map(|it| format!("?{it}")), ", ");
        let is_search = self.shape.is_search;
        // A table can ask to replace a row. `OR ABORT` would also change what its triggers do.
        let (columns, end) =
            (listed(&names), if is_search { "" } else { "ON CONFLICT DO NOTHING" });
        let insert = format!("INSERT INTO {table} ({columns}) VALUES ({values}) {end}");
        let equals = |it: usize| {
            format!("{} = ?{}", self.column(it), stored.partition_point(|at| *at <= it))
        };
        let has_key = joined(self.key.iter().map(|it| equals(*it)), " AND ");
        let or =
            if code(&self.shape.create).any(|it| it.is(&["CONFLICT"])) { "OR ABORT" } else { "" };
        let update = format!(
            "UPDATE {or} {table} SET {} WHERE {has_key}",
            joined(self.others().filter(is_stored).map(equals), ", ")
        );
        let select = format!(
            "SELECT rowid, fate, {} FROM {stage} WHERE fate <= {} ORDER BY rowid",
            cells(stored.iter().copied()),
            Fate::Replacing as u8
        );
        let (mut select, mut refused) = (sql.db.prepare(&select).of_node()?, Vec::new());
        let mut rows = select.query([]).of_node()?;
        while let Some(row) = rows.next().of_node()? {
            let read = |row: &rusqlite::Row<'_>| (2..count + 2).map(|it| row.get(it)).collect();
            let values: Result<Vec<Value>, _> = read(row);
            let values = values.map_err(|_invalid| rejected("a text is not UTF-8"))?;
            let statement = if row.get(1).of_node()? { &update } else { &insert };
            sql.set_counters(Counters::default());
            let why = match sql.execute(Mode::Command, statement, &values)?.0 {
                Ok(answer) if answer.ends_with(br#""changes":0"#) => {
                    "another row has one of its unique values".to_owned()
                }
                Ok(_) => continue,
                Err(Failure::Rejected { kind: CONSTRAINT, detail, .. })
                    if !sql.db.is_autocommit() =>
                {
                    detail
                }
                Err(failure) => return Err(failure),
            };
            refusal.get_or_insert(why);
            refused.push(row.get(0).of_node()?);
        }
        Ok(refused)
    }

    fn tally(
        &self,
        sql: &Sql,
        refusal: Option<String>,
        room: &mut usize,
    ) -> rusqlite::Result<Tally> {
        let mut count =
            sql.db.prepare(&format!("SELECT count(*) FROM {} WHERE fate = ?", self.stage))?;
        let mut count =
            |fate: Fate| count.query_one([fate as u8], |row| row.get(0)).map(i64::cast_unsigned);
        let key: Vec<_> = self.key.iter().map(|it| format!("c{it}")).collect();
        let mut keys = |columns: &[String], fate: Fate, more| {
            self.keys(sql, columns, &format!("fate = {} {more}", fate as u8), room)
        };
        Ok(Tally {
            added: count(Fate::Missing)?,
            equal: count(Fate::Equal)?,
            differing: keys(&key, Fate::Differing, "")?,
            incomplete: keys(&key, Fate::Incomplete, "")?,
            refused: keys(&key, Fate::Refused, "")?,
            orphans: keys(&key, Fate::Orphan, "")?,
            renumbered: (
                keys(&["old".to_owned()], Fate::Missing, "AND old NOT NULL")?,
                keys(&key, Fate::Missing, "AND old NOT NULL")?,
            ),
            replaced: keys(&key, Fate::Replacing, "")?,
            refusal,
        })
    }

    /// Lists the values that these columns have in the rows for which the condition holds, in the order of their keys.
    fn keys(
        &self,
        sql: &Sql,
        columns: &[String],
        condition: &str,
        room: &mut usize,
    ) -> rusqlite::Result<Keys> {
        let text = joined(columns.iter().map(|it| format!("quote({it})")), " || ', ' || ");
        let (stage, order) = (&self.stage, cells(self.key.iter().copied()));
        let mut select = sql
            .db
            .prepare(&format!("SELECT {text} FROM {stage} WHERE {condition} ORDER BY {order}"))?;
        let (mut keys, mut run) = (Keys::default(), None::<(i64, i64)>);
        let mut rows = select.query([])?;
        while let Some(row) = rows.next()? {
            let text = String::from_utf8_lossy(row.get_ref(0)?.as_bytes()?);
            let number = text.parse::<i64>().ok();
            keys.count += 1;
            if let (Some((first, last)), Some(number), Some(named)) =
                (&mut run, number, keys.named.last_mut())
                && last.checked_add(1) == Some(number)
            {
                (*last, *named) = (number, format!("{first}..{number}"));
            } else if let Some(left) = room.checked_sub(text.len() + 32) {
                keys.named.push(if self.key.len() > 1 {
                    format!("({text})")
                } else {
                    text.into_owned()
                });
                (*room, run) = (left, number.map(|it| (it, it)));
            } else {
                (keys.unnamed, run) = (keys.unnamed + 1, None);
            }
        }
        Ok(keys)
    }
}
