//! Finds the [recorded changes](protocol::tables::recorded_changes) of an entry in a dry run.
//!
//! Two versions can write the same rows with other statements. So the entry is undone, and its writes are repeated while temporary
//! triggers note each row. The program's own run never meets those triggers.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;

use protocol::hex::to_hex;
use protocol::tables::recorded_changes::{Fields, KEY_ID, Kind, RecordedChange, RecordedChanges};
use rusqlite::Result;
use rusqlite::types::ValueRef;
use serde_json::{Value, json};

use super::Tables;
use super::repeat::{self, Unrepeated};
use crate::tables::sql::{Sql, Writes, quoted};

/// Most changes to one table that are compared for one entry.
const MAX_CHANGES: usize = 100_000;
/// Deeper parts of arguments are compared as a whole.
const MAX_DEPTH: usize = 8;
const KEYS: &str = "outrigger_effect_keys";
const OWN_TABLES: [&str; 6] = [
    KEYS,
    "outrigger_effects",
    "outrigger_work",
    "outrigger_workflows",
    "outrigger_steps",
    "outrigger_messages",
];

/// The place in an entry after its migrations.
pub(super) struct Start {
    statements: usize,
}

/// A table with triggers.
struct Watched {
    name: String,
    columns: Vec<String>,
    /// The temporary table with its changes.
    notes: String,
}

/// What has become of a row.
#[derive(Default)]
struct Change {
    before: Option<Fields>,
    after: Option<Fields>,
}

impl Start {
    pub(super) fn here(sql: &Sql) -> Result<Self> {
        sql.execute_own("SAVEPOINT deeds")?;
        let journal = sql.journal.borrow();
        Ok(Self { statements: journal.as_ref().map_or(0, |it| it.writes.statements.len()) })
    }

    /// Returns them as JSON, and spoils the transaction. `None` if a statement has ended that, and the savepoint with it.
    pub(super) fn recorded_changes(
        self,
        tables: &Tables,
        index: u64,
        writes: &Writes,
    ) -> Option<String> {
        let sql = &tables.sql;
        let found = self.repeat(sql, index, writes);
        sql.guard().has_own_triggers = false;
        sql.db.flush_prepared_statement_cache();

        let mut recorded_changes =
            found.inspect_err(|error| tracing::debug!("the deeds are not known: {error}")).ok()?;
        let schedules = tables.declaration.schedules.iter();
        recorded_changes.schedules =
            schedules.map(|(name, it)| (name.clone(), it.rule.clone())).collect();
        serde_json::to_string(&recorded_changes).ok()
    }

    fn repeat(
        &self,
        sql: &Sql,
        index: u64,
        writes: &Writes,
    ) -> Result<RecordedChanges, Unrepeated> {
        sql.execute_own("ROLLBACK TO deeds")?;
        let statements = writes.statements[self.statements..].to_vec();
        let of_levels = Writes { migrations: Vec::new(), statements: Vec::new(), ..writes.clone() };
        repeat::execute(sql, index, &of_levels, true)?;

        let is_written =
            |table: &&str| statements.iter().any(|it| it.is_own && it.sql.contains(table));
        let names = OWN_TABLES
            .into_iter()
            .filter(is_written)
            .chain(writes.tables.iter().map(String::as_str));
        let watched = names
            .enumerate()
            .filter_map(|(number, name)| Watched::begin(sql, number, name).transpose());
        let watched = watched.collect::<Result<Vec<_>>>()?;

        sql.guard().has_own_triggers = true;
        sql.db.flush_prepared_statement_cache();
        let Writes { time_ms, level, .. } = *writes;
        repeat::execute(
            sql,
            index,
            &Writes { time_ms, level, statements, ..Writes::default() },
            true,
        )?;

        let mut found = Found::default();
        for table in watched {
            table.changes(sql)?.into_iter().for_each(|change| found.add(&table.name, &change));
        }
        Ok(found.recorded_changes)
    }
}

impl Watched {
    /// Returns `None` for a view, a search, and the tables of SQLite.
    fn begin(sql: &Sql, number: usize, name: &str) -> Result<Option<Self>> {
        let select = "SELECT c.name, c.pk > 0 FROM pragma_table_list(?1) t, pragma_table_info(?1, 'main') c \
                      WHERE t.schema = 'main' AND t.type = 'table' AND t.name NOT GLOB 'sqlite_*'";
        let columns: Vec<(String, bool)> =
            sql.own(select)?.query_map([name], |row| row.try_into())?.collect::<Result<_>>()?;
        if columns.is_empty() {
            return Ok(None);
        }

        let notes = format!("outrigger_noted_{number}");
        let note = |row: &str| {
            let keys = columns.iter().filter(|(_, is_key)| *is_key);
            let keys: Vec<_> =
                keys.map(|(name, _)| format!("quote({row}.{})", quoted(name))).collect();
            let key = if keys.is_empty() {
                format!("quote({row}._rowid_)")
            } else {
                keys.join(" || ',' || ")
            };
            let values: Vec<_> =
                columns.iter().map(|(name, _)| format!("{row}.{}", quoted(name))).collect();
            format!("INSERT INTO {notes} VALUES ('{row}' = 'new', {key}, {});", values.join(", "))
        };
        let places: Vec<_> = (0..columns.len()).map(|at| format!("c{at}")).collect();
        let mut script = format!("CREATE TEMP TABLE {notes} (is_new, key, {});", places.join(", "));
        for (event, body) in [
            ("INSERT", note("new")),
            ("UPDATE", note("old") + &note("new")),
            ("DELETE", note("old")),
        ] {
            // Writing to a string cannot fail.
            let _ = write!(
                script,
                "CREATE TEMP TRIGGER {notes}_{event} AFTER {event} ON main.{} \
                 WHEN (SELECT coalesce(max(rowid), 0) FROM {notes}) < {MAX_CHANGES} BEGIN {body} END;",
                quoted(name)
            );
        }
        sql.db.execute_batch(&script)?;

        let columns = columns.into_iter().map(|(name, _)| name).collect();
        Ok(Some(Self { name: name.to_owned(), columns, notes }))
    }

    /// Returns one for each key.
    fn changes(&self, sql: &Sql) -> Result<Vec<Change>> {
        let mut select =
            sql.db.prepare(&format!("SELECT * FROM temp.{} ORDER BY rowid", self.notes))?;
        let mut rows = select.query([])?;
        let mut changes = BTreeMap::<String, Change>::new();

        while let Some(row) = rows.next()? {
            let field =
                |(at, name): (usize, &String)| Ok((name.clone(), value_of(row.get_ref(2 + at)?)));
            let fields = self.columns.iter().enumerate().map(field).collect::<Result<Fields>>()?;
            let key: String = row.get(1)?;
            let is_first = !changes.contains_key(&key);
            let change = changes.entry(key).or_default();

            if row.get(0)? {
                change.after = Some(fields);
            } else if is_first {
                change.before = Some(fields);
            } else {
                change.after = None;
            }
        }
        Ok(changes.into_values().collect())
    }
}

fn value_of(value: ValueRef<'_>) -> Value {
    match value {
        ValueRef::Null => Value::Null,
        ValueRef::Integer(number) => json!(number),
        ValueRef::Real(number) if number.is_finite() => json!(number),
        ValueRef::Real(number) => json!(number.to_string()),
        ValueRef::Text(text) => json!(String::from_utf8_lossy(text)),
        ValueRef::Blob(bytes) => json!(format!("x'{}'", to_hex(bytes))),
    }
}

#[derive(Default)]
struct Found {
    recorded_changes: RecordedChanges,
    /// The ids that follow from keys. Their table comes first.
    keyed: BTreeSet<String>,
}

impl Found {
    fn add(&mut self, table: &str, Change { before, after }: &Change) {
        let text = |row: &Fields, column: &str| row.get(column)?.as_str().map(str::to_owned);
        if table == KEYS {
            self.keyed.extend(after.as_ref().and_then(|row| text(row, "id")));
            return;
        } else if let Some(row) =
            before.as_ref().filter(|row| table == "outrigger_work" && text(row, "rule").is_some())
        {
            self.recorded_changes.fired.extend(text(row, "name"));
        }

        let before = before.as_ref().and_then(|row| self.change_of(table, row));
        match (before, after.as_ref().and_then(|row| self.change_of(table, row))) {
            (before, Some(after)) if before.as_ref() != Some(&after) => {
                self.recorded_changes.all.push(after);
            }
            (Some(mut gone), None) if gone.kind != Kind::Message => {
                gone.fields.insert("(removed)".to_owned(), json!(true));
                self.recorded_changes.all.push(gone);
            }
            _ => {}
        }
    }

    /// Of the node's own rows, it keeps what the program has chosen.
    fn change_of(&self, table: &str, row: &Fields) -> Option<RecordedChange> {
        let has = |column: &str| row.get(column).is_some_and(|value| !value.is_null());
        let is_wake = has("workflow") && row.get("step").and_then(Value::as_u64).unwrap_or(0) == 0;
        let (kind, columns): (_, &[&str]) = match table {
            "outrigger_effects" => {
                (Kind::Effect, &["args", "tries", "give_up_ms", "next", "is_withdrawn"])
            }
            "outrigger_work" if has("rule") || has("failed_entry") || is_wake => return None,
            "outrigger_work" => (Kind::Timer, &["args", "at_ms", "workflow"]),
            "outrigger_workflows" => {
                (Kind::Workflow, &["args", "result", "id", "state", "is_cancelled"])
            }
            "outrigger_steps" if row.get("kind")? != "receive" || !has("value") => return None,
            "outrigger_steps" | "outrigger_messages" => (Kind::Message, &["value", "workflow"]),
            _ => {
                return Some(RecordedChange {
                    kind: Kind::Row,
                    name: table.to_owned(),
                    fields: row.clone(),
                });
            }
        };

        let mut fields = Fields::new();
        for &column in columns.iter().filter(|column| has(column)) {
            let json =
                row[column].as_str().filter(|_| ["args", "result", "value"].contains(&column));
            let value = json.and_then(|json| serde_json::from_str(json).ok());
            flatten(
                column.to_owned(),
                value.unwrap_or_else(|| row[column].clone()),
                MAX_DEPTH,
                &mut fields,
            );
        }
        let id = row
            .get("id")
            .and_then(Value::as_str)
            .filter(|id| kind == Kind::Effect && self.keyed.contains(*id));
        fields.extend(id.map(|id| (KEY_ID.to_owned(), json!(id))));
        Some(RecordedChange { kind, name: row.get("name")?.as_str()?.to_owned(), fields })
    }
}

/// So a random id in one argument hides no other one.
fn flatten(path: String, value: Value, depth: usize, fields: &mut Fields) {
    match value {
        Value::Object(members) if depth > 0 => {
            for (name, member) in members {
                flatten(format!("{path}.{name}"), member, depth - 1, fields);
            }
        }
        Value::Array(items) if depth > 0 && !items.is_empty() => {
            for (at, item) in items.into_iter().enumerate() {
                flatten(format!("{path}[{at}]"), item, depth - 1, fields);
            }
        }
        Value::Null
        | Value::Bool(_)
        | Value::Number(_)
        | Value::String(_)
        | Value::Array(_)
        | Value::Object(_) => {
            fields.insert(path, value);
        }
    }
}
