//! The plain output of `pg_dump`. No statement of it is run: its `CREATE TABLE` only tell the types of the values.
//!
//! A dump is read twice. The first pass counts the rows, matches their tables, and finds the sequences and the end.
//!
//! | module | content |
//! |---|---|
//! | `script` | its statements and rows |
//! | `catalog` | its tables, types and sequences |
//! | `values` | what each value becomes |

mod catalog;
mod script;
mod values;

use std::collections::{BTreeMap, BTreeSet};

use protocol::tables::edits::Part;
use rusqlite::Connection;
use rusqlite::types::ValueRef;

use self::catalog::{Catalog, Table};
use self::script::{Head, Item, Script};
use self::values::{Base, Type};
use super::choices::{Choices, find_table, is_same_name, lacks_table};
use super::targets::Target;
use super::text::Text;
use super::{Slicer, SourceError, bad_value, fault};
use crate::tables::import::shape::Shape;

/// Whether a text begins as the output of `pg_dump` does.
pub(super) fn is_dump(text: &Text) -> Result<bool, SourceError> {
    let mut lines = text.lines()?;
    while lines.glance()? && (lines.line.starts_with("--") || lines.line.trim().is_empty()) {
        match lines.line.trim_end() {
            "-- PostgreSQL database dump" => return Ok(true),
            "-- PostgreSQL database cluster dump" => {
                return Err(fault(
                    &text.name,
                    "this is a dump of all databases. Dump one of them with pg_dump",
                ));
            }
            _ => {}
        }
    }
    Ok(false)
}

/// What becomes of one value of each row.
struct Use {
    name: String,
    of_type: Type,
    target: Target,
}

/// Rows that follow each other, and have the same head.
struct Block {
    head: Head,
    /// `None` leaves the value out.
    uses: Vec<Option<Use>>,
    part: Part,
    rows: u64,
    /// The place of the rowid among the values, and the highest one.
    id: Option<usize>,
    last_id: i64,
}

pub(super) struct Dump {
    text: Text,
    blocks: Vec<Block>,
    /// For the tables that have no rows, but a sequence that has counted.
    counters: Vec<Part>,
}

/// Matches the tables of a dump with those of the program.
struct Matcher<'a> {
    catalog: Catalog,
    schema: &'a Connection,
    choices: &'a Choices,
    notes: &'a mut Vec<String>,
    origin: String,
}

impl Matcher<'_> {
    fn is_left_out(&self, table: &str) -> bool {
        let Self { catalog, choices, .. } = self;
        let is_named = |(full, it): (&String, &Table)| {
            [full, &it.name].map(|it| choices.leaves_out(it)).contains(&true)
        };
        let is_chosen = |only: &String| {
            catalog.ancestry(table).any(|it| it.1.name.eq_ignore_ascii_case(only) || it.0 == only)
        };
        catalog.ancestry(table).filter(|it| is_named(*it)).count() > 0
            || choices.table.as_ref().is_some_and(|it| !is_chosen(it))
    }

    /// The rows of a partition go to the table of which it is a part, unless the program has a table for the partition.
    fn target(&self, table: &str) -> Result<Option<Shape>, SourceError> {
        for (full, Table { name, .. }) in self.catalog.ancestry(table) {
            let Some(target) = find_table(self.schema, name)? else { continue };
            for (other, it) in &self.catalog.tables {
                if other != full
                    && is_same_name(&it.name, name)
                    && !self.is_left_out(other)
                    && find_table(self.schema, &it.name)?.is_some_and(|it| it.name == target.name)
                {
                    return Err(SourceError::Refused(format!(
                        "both {full} and {other} would fill the table {}. Leave one out, with --without {other} or --without {full}",
                        target.name
                    )));
                }
            }
            return Ok(Some(target));
        }
        Ok(None)
    }

    /// A whole dump has the rows of some tables of extensions, such as `cron.job`, but not their definitions.
    fn without_definition(&mut self, full: &str, no_types: SourceError) -> Result<(), SourceError> {
        let name = full.rsplit('.').next().unwrap_or(full);
        let is_named = [full, name].map(|it| self.choices.leaves_out(it)).contains(&true);
        let is_other = |only: &String| only != full && !only.eq_ignore_ascii_case(name);
        if is_named {
            return Ok(());
        } else if self.catalog.tables.is_empty() {
            // Nothing tells whether these rows are those of a partition of the wanted table.
            return Err(no_types);
        } else if self.choices.table.as_ref().is_some_and(is_other) {
            return Ok(());
        }
        Err(SourceError::Refused(format!(
            "the dump has rows for {full}, but no definition, as for the table of an extension. \
             Leave it out with --without {full}, or dump without --data-only"
        )))
    }

    /// Returns `None` for rows that are left out.
    fn block(&mut self, head: &Head) -> Result<Option<Block>, SourceError> {
        let no_types = || {
            SourceError::Refused(format!(
                "the dump does not tell the types of the columns of {}. Dump without --data-only",
                head.table
            ))
        };
        let Some(table) = self.catalog.tables.get(&head.table) else {
            return self.without_definition(&head.table, no_types()).map(|()| None);
        };
        let Some(shape) = self.target(&head.table)? else {
            let root = self.catalog.ancestry(&head.table).last().map_or(table, |it| it.1);
            return lacks_table(&root.name, true, self.notes).map(|()| None);
        };
        if table.inherits && head.columns.is_empty() {
            return Err(SourceError::Refused(format!(
                "{} inherits columns, so the dump does not tell the order of its values. Dump without --inserts, or with --column-inserts",
                head.table
            )));
        }
        for column in table.columns.iter().filter(|it| it.is_generated) {
            if matches!(self.choices.column(&shape, &column.name), Ok(Some(_))) {
                return Err(SourceError::Refused(format!(
                    "a dump lacks the values of the generated column {0}.{1}. Let the program generate it too, or add --without {0}.{1}",
                    shape.name, column.name
                )));
            }
        }
        let named =
            head.columns.iter().map(|name| table.columns.iter().find(|it| it.name == *name));
        let sources: Option<Vec<_>> = if head.columns.is_empty() {
            Some(table.columns.iter().collect())
        } else {
            named.collect()
        };
        let (mut uses, mut columns, mut id) = (Vec::new(), Vec::new(), None);
        for source in sources.filter(|it| !it.is_empty()).ok_or_else(no_types)? {
            let column = (!source.is_generated).then(|| self.choices.column(&shape, &source.name));
            let Some(column) = column.transpose()?.flatten() else {
                uses.push(None);
                continue;
            };
            let (name, of_type) = (column.name.clone(), source.of_type.clone());
            if columns.contains(&name) {
                return Err(SourceError::Refused(format!(
                    "two columns of {} would fill {}.{name}. Rename one in PostgreSQL",
                    head.table, shape.name
                )));
            }
            let target = Target::of((self.schema, &shape), column, self.choices.times)?;
            if of_type.base == Base::Other {
                self.notes.push(format!(
                    "SQLite has no type like {}, so {}.{name} gets the texts that PostgreSQL prints",
                    of_type.name, shape.name
                ));
            } else if matches!(of_type.base, Base::Timestamp | Base::Time)
                && self.choices.times.is_none()
            {
                self.notes.extend(target.note_on_times());
            }
            id = id.or((id_of(&shape) == Some(&name)).then_some(uses.len()));
            columns.push(name.clone());
            uses.push(Some(Use { name, of_type, target }));
        }
        let origin = self.origin.clone();
        let part = Part { table: shape.name, columns, origin, ..Part::default() };
        Ok(Some(Block { head: head.clone(), uses, part, rows: 0, id, last_id: 0 }))
    }

    /// Tells what the dump has for the imported tables, and the program will not do by itself.
    fn note_what_stays_behind(&mut self) {
        let mut tables_of_sequences = BTreeMap::<_, BTreeSet<_>>::new();
        for (full, table) in self.catalog.tables.iter().filter(|(full, _)| !self.is_left_out(full))
        {
            // A partition has the sequence of its parent.
            let root = self.catalog.ancestry(full).last().map_or(table, |(_, root)| root);
            for sequence in table.columns.iter().filter_map(|column| column.sequence.as_ref()) {
                tables_of_sequences.entry(sequence).or_default().insert(&*root.name);
            }
        }

        let mut notes = Vec::new();
        for (sequence, tables) in tables_of_sequences {
            let names = tables.iter().copied().collect::<Vec<_>>().join(" and ");
            if tables.len() > 1 {
                notes.push(format!(
                    "the sequence {sequence} has numbered {names}. Here each table counts by itself, so they can get equal ids. \
                     If these must differ, take them from a row that your commands count up"
                ));
            }
            if let Some(step) = self.catalog.steps.get(sequence) {
                notes.push(format!("the sequence {sequence} has INCREMENT BY {step}, but SQLite counts the ids of {names} up by 1"));
            }
        }
        for (name, table) in
            self.catalog.triggers.iter().filter(|(_, table)| !self.is_left_out(table))
        {
            notes.push(format!(
                "the trigger {name} of {table} is left behind. Write it again in a migration, or keep its rule in your commands"
            ));
        }
        self.notes.extend(notes);
    }

    /// Gives each table the count of the sequence that has numbered its ids. Returns the parts for tables without rows.
    fn count_on(&mut self, blocks: &mut [Block]) -> Result<Vec<Part>, SourceError> {
        let (mut parts, mut followed) = (Vec::new(), BTreeSet::new());
        for (full, table) in &self.catalog.tables {
            for column in &table.columns {
                let count = column
                    .sequence
                    .as_ref()
                    .and_then(|it| self.catalog.sequences.get_key_value(it));
                let Some((sequence, &count)) = count.filter(|it| *it.1 > 0) else { continue };
                let is_wanted = !self.is_left_out(full) && !self.choices.leaves_out(sequence);
                let shape = if is_wanted { self.target(full)? } else { None };
                let Some(shape) = shape else {
                    followed.insert(sequence);
                    continue;
                };
                let target = self.choices.column(&shape, &column.name).ok().flatten();
                if target.is_none_or(|it| id_of(&shape) != Some(&it.name)) {
                    continue;
                }
                followed.insert(sequence);
                let mut own = blocks.iter_mut().filter(|it| it.part.table == shape.name);
                if shape.reuses_ids() {
                    let last = own.map(|it| it.last_id).max().unwrap_or(0);
                    // Without AUTOINCREMENT, SQLite has no place for a count.
                    if last < count {
                        return Err(SourceError::Refused(format!(
                            "{} would give out the ids after {last} again, but PostgreSQL has counted to {count}. To keep the count, \
                             declare the key AUTOINCREMENT, or give its model sqlite_autoincrement=True. \
                             If nothing remembers those ids, add --without {sequence}",
                            shape.name
                        )));
                    }
                } else if let Some(Block { part, .. }) = own.next() {
                    part.counter = part.counter.max(Some(count));
                } else {
                    let (columns, origin) = (shape.column_names(), self.origin.clone());
                    let counter = Some(count);
                    parts.push(Part {
                        table: shape.name,
                        columns,
                        origin,
                        counter,
                        relinks: false,
                    });
                }
            }
        }
        let lost = self.catalog.sequences.iter().filter(|it| *it.1 > 0 && !followed.contains(it.0));
        self.notes.extend(lost.map(|(name, count)| {
            format!("the sequence {name}, which has counted to {count}, is left out, because it numbers no INTEGER PRIMARY KEY of the program")
        }));
        Ok(parts)
    }
}

/// Returns the column that SQLite numbers by itself.
fn id_of(table: &Shape) -> Option<&String> {
    let is_id = !table.hides_rowid && (table.reuses_ids() || table.counts_ids());
    table.key.first().filter(|_| is_id)
}

impl Dump {
    pub(super) fn open(
        text: Text,
        schema: &Connection,
        choices: &Choices,
        notes: &mut Vec<String>,
    ) -> Result<Self, SourceError> {
        let origin = format!("{}, line", text.name);
        let mut matcher = Matcher { catalog: Catalog::default(), schema, choices, notes, origin };
        let (mut script, mut blocks) = (Script::open(&text)?, Vec::<Block>::new());
        while let Some(item) = script.item()? {
            let head = match item {
                Item::Statement(it) => {
                    matcher.catalog.learn(&it).map_err(|it| script.fault(it))?;
                    continue;
                }
                Item::Rows(head) => head,
            };
            let is_wanted = !matcher.is_left_out(&head.table);
            while is_wanted && let Some(row) = script.row()? {
                if blocks.last().is_none_or(|it| it.head != head) {
                    let block = matcher.block(&head).map_err(|it| script.fault(it))?;
                    let Some(block) = block else { break };
                    blocks.push(block);
                }
                if let Some(block) = blocks.last_mut() {
                    let id = block.id.and_then(|at| row.get(at)?.as_ref()?.parse().ok());
                    block.last_id = block.last_id.max(id.unwrap_or(0));
                    block.rows += 1;
                }
            }
            script.skip_rows()?;
        }
        drop(script);
        // `--without` can name a table or a column that has no rows.
        for (full, table) in &matcher.catalog.tables {
            matcher.is_left_out(full);
            let name =
                find_table(schema, &table.name)?.map_or_else(|| table.name.clone(), |it| it.name);
            for column in &table.columns {
                choices.leaves_out(&format!("{name}.{}", column.name));
            }
        }
        matcher.note_what_stays_behind();
        let counters = matcher.count_on(&mut blocks)?;
        Ok(Self { text, blocks, counters })
    }

    pub(super) fn parts(&self) -> impl Iterator<Item = (&Part, u64)> {
        let counters = self.counters.iter().map(|it| (it, 0));
        self.blocks.iter().map(|it| (&it.part, it.rows)).chain(counters)
    }

    pub(super) fn send(&self, slicer: &mut Slicer<'_, '_>) -> Result<(), SourceError> {
        let mut script = Script::open(&self.text)?;
        for block in &self.blocks {
            let mut rows = 0;
            while rows < block.rows {
                match script.item()?.ok_or_else(|| script.fault("the dump has changed"))? {
                    Item::Rows(head) if head == block.head => {
                        while let Some(row) = script.row()? {
                            block.send(&row, (&self.text, script.line), slicer)?;
                            rows += 1;
                        }
                    }
                    Item::Rows(_) | Item::Statement(_) => script.skip_rows()?,
                }
            }
            slicer.end_part()?;
        }
        self.counters.iter().try_for_each(|_| slicer.end_part())
    }
}

impl Block {
    fn send(
        &self,
        row: &[Option<String>],
        (text, line): (&Text, u64),
        slicer: &mut Slicer<'_, '_>,
    ) -> Result<(), SourceError> {
        if row.len() != self.uses.len() {
            let what = format!(
                "the row has {} of {} values, so the dump is damaged. Dump again",
                row.len(),
                self.uses.len()
            );
            return Err(fault(text.line(line), what));
        }
        slicer.begin_row(line);
        for (it, value) in self.uses.iter().zip(row) {
            match (it, value) {
                (None, _) => {}
                (Some(_), None) => slicer.add(ValueRef::Null),
                (Some(Use { name, of_type, target }), Some(value)) => {
                    let cell = of_type.convert(value, *target).map_err(|why| {
                        let column = format!("{}.{name}", self.part.table);
                        bad_value(&text.line(line), value, &column, &why)
                    })?;
                    slicer.add(cell.value());
                }
            }
        }
        slicer.end_row(|| text.line(line))
    }
}
