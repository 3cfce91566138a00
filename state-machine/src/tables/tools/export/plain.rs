//! Gives an export a schema that any SQLite understands.
//!
//! A *probe* tells what needs us: a connection without our functions and collations, which has the tables without their rows. Their
//! columns still name our collations, so SQLite refuses to prepare whatever would compare an amount, however deep in views that is.

use rusqlite::{Connection, Error, Result};

use super::clauses::{Clause, Rule, Table};
use super::objects::{self, Object};
use super::portable::{is_built_in, is_portable, reads_clock};
use crate::tables::import::shape::{self, Shape, listed};
use crate::tables::sql::{code, is_of_machine, quoted};

/// A recursive view can have no end. So a view may have this many rows, and [`ROWS_PER_ROW`] for each row of the tables.
const FREE_ROWS: i64 = 1_000_000;
const ROWS_PER_ROW: i64 = 10;

struct Probe {
    db: Connection,
    aggregates: Vec<String>,
}

fn is_virtual(table: &Object) -> bool {
    table.create.starts_with("CREATE VIRTUAL")
}

fn texts(db: &Connection, select: &str, values: impl rusqlite::Params) -> Result<Vec<String>> {
    db.prepare(select)?.query_map(values, |row| row.get(0))?.collect()
}

impl Probe {
    /// `stays_generated` gets the expression of a generated column, and its table. The tables get no other expressions.
    fn new(real: &[Object], stays_generated: impl Fn(&str, &str) -> bool) -> Result<Self> {
        let db = Connection::open_in_memory()?;
        let mut collations = Vec::new();
        for object in real.iter().filter(|object| object.kind == "table") {
            if is_virtual(object) {
                db.execute(&object.create, [])?;
                continue;
            }
            let table = Table::new(&object.create);
            let (clauses, mut rules) = (table.clauses(), Vec::new());
            for clause in &clauses {
                match clause.rule {
                    Rule::Collation(name) if is_built_in(name) => {}
                    Rule::Collation(name) => {
                        db.create_collation(name, str::cmp)?;
                        collations.push(name);
                    }
                    Rule::Generated(value) if stays_generated(value, &object.name) => {}
                    Rule::Generated(_)
                    | Rule::Check(_)
                    | Rule::Default(_)
                    | Rule::Reference { .. } => rules.push(clause),
                }
            }
            // With its options, a table WITHOUT ROWID would need the collation of its key for any statement.
            let [columns, _] = table.without(&rules);
            db.execute(&columns, [])?;
        }
        collations.into_iter().try_for_each(|name| db.remove_collation(name))?;

        let aggregates = texts(&db, "SELECT name FROM pragma_function_list WHERE type <> 's'", [])?;
        Ok(Self { db, aggregates })
    }

    fn prepares(&self, statement: &str) -> bool {
        self.db.prepare(statement).is_ok()
    }

    fn creates(&self, object: &Object) -> bool {
        is_portable(&object.create, &self.aggregates) && self.db.execute(&object.create, []).is_ok()
    }

    fn computes(&self, expression: &str, table: &str) -> bool {
        // Without brackets, it is a literal.
        is_portable(expression, &self.aggregates)
            && (!expression.starts_with('(')
                || self.prepares(&format!("SELECT {expression} FROM {}", quoted(table))))
    }

    /// SQLite reads the body of a trigger only for a statement that fires the trigger.
    fn fires(&self, trigger: &Object) -> Result<bool> {
        if !self.creates(trigger) {
            return Ok(false);
        }
        let table = quoted(&trigger.table);
        let columns = texts(&self.db, "SELECT name FROM pragma_table_info(?)", [&trigger.table])?;
        let columns = listed(&columns);
        let event = code(&trigger.create).find(|token| token.is(&["INSERT", "UPDATE", "DELETE"]));
        let fires = self.prepares(&match event {
            Some(event) if event.is(&["INSERT"]) => format!("INSERT INTO {table} DEFAULT VALUES"),
            Some(event) if event.is(&["UPDATE"]) => {
                format!("UPDATE {table} SET ({columns}) = ({columns})")
            }
            Some(_) | None => format!("DELETE FROM {table}"),
        });
        if !fires {
            self.db.execute(&format!("DROP TRIGGER {}", quoted(&trigger.name)), [])?;
        }
        Ok(fires)
    }

    /// Returns the indexes, views and triggers that work, in a sorted list.
    fn working<'a>(&self, real: &'a [Object]) -> Result<Vec<&'a Object>> {
        let of = |kind: &'static str| real.iter().filter(move |object| object.kind == kind);
        let mut found: Vec<_> = of("index").filter(|index| self.creates(index)).collect();

        // A view can name a later one, so all are created before the first is tried.
        let views: Vec<_> = of("view").filter(|view| self.creates(view)).collect();
        for view in views {
            let name = quoted(&view.name);
            if self.prepares(&format!("SELECT * FROM {name}")) {
                found.push(view);
            } else {
                self.db.execute(&format!("DROP VIEW {name}"), [])?;
            }
        }

        // The trigger of a table can write to a view, which only the trigger of that view allows.
        let mut triggers: Vec<_> = of("trigger").collect();
        triggers.sort_by_key(|trigger| {
            !of("view").any(|view| view.name.eq_ignore_ascii_case(&trigger.table))
        });
        for trigger in triggers {
            if self.fires(trigger)? {
                found.push(trigger);
            }
        }
        found.sort();
        Ok(found)
    }
}

/// Whether a foreign key needs a collation of ours, by which `1.0` finds the parent `1.00`.
fn refers_to_amount(db: &Connection, parent: &str, columns: &[String]) -> Result<bool> {
    let Some(parent) = Shape::of(db, parent)? else { return Ok(false) };
    for column in if columns.is_empty() { &parent.key[..] } else { columns } {
        if !is_built_in(parent.collation(db, column)?.trim_matches('"')) {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Returns a table without its clauses that need us, and adds a note for each.
fn plain_table(
    db: &Connection,
    probe: &Probe,
    real: &Object,
    notes: &mut Vec<String>,
) -> Result<Object> {
    let (table, name) = (Table::new(&real.create), &real.name);
    let clauses = if is_virtual(real) { Vec::new() } else { table.clauses() };
    let (mut left_out, mut amounts) = (Vec::new(), Vec::new());
    for clause @ Clause { rule, column, text, .. } in &clauses {
        let is_plain = match rule {
            Rule::Collation(collation) => is_built_in(collation),
            Rule::Check(check) => probe.computes(check, name) && !reads_clock(check),
            Rule::Default(value) | Rule::Generated(value) => probe.computes(value, name),
            Rule::Reference { parent, columns } => !refers_to_amount(db, parent, columns)?,
        };
        if is_plain {
            continue;
        }

        left_out.push(clause);
        let text = text.split_whitespace().collect::<Vec<_>>().join(" ");
        match rule {
            Rule::Collation(_) if amounts.contains(column) => {}
            Rule::Collation(_) => amounts.push(*column),
            Rule::Generated(_) => {
                notes.push(format!("table {name}: the generated column {column} has plain values"));
            }
            Rule::Default(_) => {
                notes.push(format!("table {name}: left out the default of {column}"));
            }
            Rule::Check(_) | Rule::Reference { .. } => {
                notes.push(format!("table {name}: left out {text}"));
            }
        }
    }

    if !amounts.is_empty() {
        notes.push(format!("table {name}: the amounts in {} compare as texts", amounts.join(", ")));
    }
    let create =
        if left_out.is_empty() { real.create.clone() } else { table.without(&left_out).concat() };
    Ok(Object { create, ..real.clone() })
}

/// Writes the rows of a view into a new table. Returns the reason if the view cannot be read.
fn store_rows(db: &Connection, view: &str, table: &str, max_rows: i64) -> Result<Option<String>> {
    let create =
        format!("CREATE TABLE {table} AS SELECT * FROM {} LIMIT {}", quoted(view), max_rows + 1);
    let is_of_view = |error: &Error| !error.sqlite_error_code().is_some_and(is_of_machine);
    match db.execute(&create, []) {
        Ok(_) => {}
        Err(Error::SqlInputError { msg, .. }) => return Ok(Some(msg)),
        Err(error) if is_of_view(&error) => return Ok(Some(error.to_string())),
        Err(error) => return Err(error),
    }

    if count_rows(db, table)? <= max_rows {
        return Ok(None);
    }
    db.execute(&format!("DROP TABLE {table}"), [])?;
    Ok(Some(format!("it has more than {max_rows} rows")))
}

fn count_rows(db: &Connection, table: &str) -> Result<i64> {
    db.query_one(&format!("SELECT count(*) FROM {}", quoted(table)), [], |row| row.get(0))
}

/// Puts a table with its rows in the place of each of these views.
fn store_views(db: &Connection, views: &[&Object], notes: &mut Vec<String>) -> Result<()> {
    let mut max_rows = FREE_ROWS;
    for table in shape::names(db)?.iter().filter(|_| !views.is_empty()) {
        // A search without content may be unable to count.
        max_rows += ROWS_PER_ROW * count_rows(db, table).unwrap_or(0);
    }

    // No view is replaced before all are read, because a table of texts would give other rows to the views above it.
    let mut stored = Vec::new();
    for (number, Object { name, .. }) in views.iter().enumerate() {
        let table = format!("outrigger_view_{number}");
        match store_rows(db, name, &table, max_rows)? {
            None => {
                notes.push(format!("view {name}: a table has its rows"));
                stored.push((table, quoted(name)));
            }
            Some(why) => {
                notes.push(format!("view {name}: left out, because it cannot be read: {why}"));
            }
        }
    }
    stored.iter().try_for_each(|(table, view)| {
        db.execute_batch(&format!("DROP VIEW {view}; ALTER TABLE {table} RENAME TO {view}"))
    })
}

/// Changes a private file, whose connection has our functions. Returns a line for each change.
pub(super) fn make_plain(db: &Connection) -> Result<Vec<String>> {
    let real = objects::all(db)?;
    let probe = Probe::new(&real, |_, _| false)?;
    // An INSERT in a trigger has no value for a generated column, so its probe must know which columns stay generated.
    let working = Probe::new(&real, |value, table| probe.computes(value, table))?.working(&real)?;

    let (mut plain, mut views, mut notes) = (Vec::new(), Vec::new(), Vec::new());
    for object @ Object { kind, name, .. } in &real {
        match kind.as_str() {
            "table" => plain.push(plain_table(db, &probe, object, &mut notes)?),
            _ if working.binary_search(&object).is_ok() => plain.push(object.clone()),
            "view" => views.push(object),
            _ => notes.push(format!("{kind} {name}: left out")),
        }
    }
    if notes.is_empty() && views.is_empty() {
        return Ok(notes);
    }

    objects::loosen(db)?;
    store_views(db, &views, &mut notes)?;
    objects::change_to(db, &plain)?;
    objects::save_real(db, &real).map(|()| notes)
}
