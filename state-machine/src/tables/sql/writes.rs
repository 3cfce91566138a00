//! The *writes* of an entry: each statement that can write, with its values, and with all else that
//! decides what it does. Result entries contain them as protobuf, so a field never changes its meaning.
//!
//! A statement that has failed is among them, because `OR FAIL` keeps rows. So are those of the node for
//! timers, effects and keys. They stand there as text, so that no release needs to know another's statements.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use prost::{Message, Oneof};
use protocol::level::Level;
use protocol::tables::edits::Edit;
use protocol::tables::execution::Turn;
use rusqlite::types::{Value, ValueRef};
use serde::Deserialize;
use serde_json::json;
use xxhash_rust::xxh3::{xxh3_64, xxh3_128};

use super::guard::Guard;
use super::values;

/// Most bytes of the writes of one run (64 MiB). Each node holds them in memory, several times.
pub(crate) const MAX_RUN_BYTES: usize = 64 << 20;
/// More than the cache of prepared statements has.
const MAX_KNOWN_STATEMENTS: usize = 4096;

#[derive(Clone, Message)]
#[allow(clippy::struct_excessive_bools, reason = "a stored format")]
pub(crate) struct Writes {
    /// What `'now'` means.
    #[prost(uint64, tag = 1)]
    pub(crate) time_ms: u64,
    /// Whose rules the statements follow.
    #[prost(uint32, tag = 2)]
    pub(crate) level: u32,
    /// They come before the statements.
    #[prost(message, repeated, tag = 3)]
    pub(crate) migrations: Vec<Migration>,
    /// For the random numbers of all migrations.
    #[prost(bytes = "vec", optional, tag = 4)]
    pub(crate) key_of_migrations: Option<Vec<u8>>,
    #[prost(message, repeated, tag = 5)]
    pub(crate) statements: Vec<Statement>,
    /// The program's tables that the statements can change, also through triggers and foreign keys.
    #[prost(string, repeated, tag = 6)]
    pub(crate) tables: Vec<String>,
    /// Whether the node's tables [get their columns of level 12](crate::tables::old_levels::own_tables), between the migrations and the statements.
    #[prost(bool, tag = 7)]
    pub(crate) adds_workflows: bool,
    /// Whether they then get those of level 13.
    #[prost(bool, tag = 8)]
    pub(crate) adds_editions: bool,
    /// Whether they then get those of level 14.
    #[prost(bool, tag = 9)]
    pub(crate) adds_origins: bool,
    /// Whether they then get those of level 15.
    #[prost(bool, tag = 10)]
    pub(crate) adds_accounting: bool,
    /// Only a dry run reads it.
    #[prost(message, optional, tag = 11)]
    pub(crate) turn: Option<Turn>,
    /// A sentence for each table from which the migrations remove rows, and for the amounts that they make exact. Only a dry
    /// run has them, so no log does.
    #[prost(string, repeated, tag = 12)]
    pub(crate) remarks: Vec<String>,
    /// In a dry run, what [still computes with floats](crate::tables::schema::migrations::floats) after the migrations.
    #[prost(string, tag = 13)]
    pub(crate) floats: String,
}

/// A program declares it, and the leader's run of it is a write.
#[derive(Clone, Deserialize, Message)]
pub(crate) struct Migration {
    #[prost(string, tag = 1)]
    pub(crate) name: String,
    /// As it was saved.
    #[prost(string, tag = 2)]
    pub(crate) sql: String,
    /// What the leader has made of it, if that differs from `sql`.
    #[prost(message, optional, tag = 3)]
    #[serde(skip)]
    pub(crate) exact: Option<ExactMigration>,
}

/// The changes that have made a migration exact for amounts. Only the leader knows the rules, so they can change with any release.
#[derive(Clone, Message)]
pub(crate) struct ExactMigration {
    /// The statements that run in place of the one with this number, from 0. One more number stands for the end of the migration.
    #[prost(btree_map = "uint32, string", tag = 1)]
    pub(crate) scripts: BTreeMap<u32, String>,
    /// The author's text of each changed table, index, view or trigger, by its text in `sqlite_schema`.
    #[prost(btree_map = "string, string", tag = 2)]
    pub(crate) definitions: BTreeMap<String, String>,
}

impl ExactMigration {
    pub(crate) fn has_changes(&self) -> bool {
        !self.scripts.is_empty() || !self.definitions.is_empty()
    }
}

#[derive(Clone, Message)]
pub(crate) struct Statement {
    #[prost(string, tag = 1)]
    pub(crate) sql: String,
    #[prost(message, repeated, tag = 2)]
    values: Vec<Stored>,
    /// Whether the node has written it. Then `outcome` is the number of changed rows.
    #[prost(bool, tag = 3)]
    pub(crate) is_own: bool,
    /// A checksum of its rows, its count of changes and its error.
    #[prost(uint64, tag = 4)]
    pub(crate) outcome: u64,
    /// For its random numbers, if it has drawn any.
    #[prost(bytes = "vec", optional, tag = 5)]
    pub(crate) key: Option<Vec<u8>>,
    /// What `entry_caller()` returns.
    #[prost(string, optional, tag = 6)]
    pub(crate) caller: Option<String>,
    /// What `last_insert_rowid()` and `changes()` return, if it may call them.
    #[prost(sint64, tag = 7)]
    pub(crate) last_rowid: i64,
    #[prost(uint64, tag = 8)]
    pub(crate) changes: u64,
    /// An [edit](crate::tables::work::edits) that the node has run. `sql` then only describes it, and `outcome` is a checksum of its result.
    #[prost(bytes = "bytes", optional, tag = 9)]
    pub(crate) edit: Option<Bytes>,
}

/// What `last_insert_rowid()` and `changes()` return.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Counters {
    pub(crate) last_rowid: i64,
    pub(crate) changes: u64,
}

/// A value of SQL. NULL has no content.
#[derive(Clone, Message)]
pub(super) struct Stored {
    #[prost(oneof = "Content", tags = "1, 2, 3, 4")]
    content: Option<Content>,
}

#[derive(Clone, Oneof)]
enum Content {
    #[prost(sint64, tag = 1)]
    Integer(i64),
    #[prost(double, tag = 2)]
    Real(f64),
    #[prost(string, tag = 3)]
    Text(String),
    #[prost(bytes = "vec", tag = 4)]
    Blob(Vec<u8>),
}

impl From<ValueRef<'_>> for Stored {
    fn from(value: ValueRef<'_>) -> Self {
        let content = match value {
            ValueRef::Null => None,
            ValueRef::Integer(it) => Some(Content::Integer(it)),
            ValueRef::Real(it) => Some(Content::Real(it)),
            // The values of a statement come from strings, so nothing is replaced.
            ValueRef::Text(it) => Some(Content::Text(String::from_utf8_lossy(it).into_owned())),
            ValueRef::Blob(it) => Some(Content::Blob(it.to_vec())),
        };
        Self { content }
    }
}

impl Statement {
    pub(crate) fn values(&self) -> Vec<Value> {
        let value = |it: &Stored| match it.content.clone() {
            None => Value::Null,
            Some(Content::Integer(it)) => Value::Integer(it),
            Some(Content::Real(it)) => Value::Real(it),
            Some(Content::Text(it)) => Value::Text(it),
            Some(Content::Blob(it)) => Value::Blob(it),
        };
        self.values.iter().map(value).collect()
    }
}

/// Returns the writes of a run for people: `migrations`, `statements` and `tables`. `None` if they cannot be read.
pub fn describe_writes(writes: &[u8]) -> Option<serde_json::Value> {
    let Writes { migrations, statements, tables, .. } = Writes::decode(writes).ok()?;
    let value = |it: &Value| {
        let mut json = Vec::new();
        values::write_json(&mut json, it.into()).ok()?;
        serde_json::from_slice::<serde_json::Value>(&json).ok()
    };
    let statement = |it: &Statement| {
        let values: Vec<_> = it.values().iter().map(value).collect();
        json!({"sql": it.sql, "values": values, "by_node": it.is_own})
    };
    Some(json!({
        "migrations": migrations.iter().map(|it| &it.name).collect::<Vec<_>>(),
        "statements": statements.iter().map(statement).collect::<Vec<_>>(),
        "tables": tables,
    }))
}

/// Returns the key of the random numbers that were drawn under this guard.
pub(crate) fn drawn_key(guard: &Guard) -> Option<Vec<u8>> {
    Some(guard.secret.as_ref()?.key?.to_vec())
}

/// A place in a journal: the statements before it, and their bytes.
#[derive(Clone, Copy, Default)]
pub(super) struct Place(usize, usize);

/// The writes of the entry that is running.
pub(crate) struct Journal {
    pub(crate) writes: Writes,
    tables: BTreeSet<String>,
    /// Where the present run begins.
    run: Place,
    tables_of_run: BTreeSet<String>,
    bytes: usize,
}

impl Journal {
    pub(crate) fn new(time_ms: u64, level: Level) -> Self {
        let writes = Writes { time_ms, level: level.into(), ..Writes::default() };
        let (tables, tables_of_run) = (BTreeSet::new(), BTreeSet::new());
        Self { writes, tables, run: Place::default(), tables_of_run, bytes: 0 }
    }

    /// Notes a statement of the program, which has just run under this guard.
    pub(crate) fn note(
        &mut self,
        sql: &str,
        values: &[Value],
        (outcome, counters): (u64, Counters),
        guard: &Guard,
        tables: Option<&BTreeSet<String>>,
    ) {
        self.tables_of_run.extend(tables.into_iter().flatten().cloned());
        let values = values.iter().map(|it| ValueRef::from(it).into()).collect();
        let (key, caller) = (drawn_key(guard), guard.caller.clone());
        self.push(Statement {
            sql: sql.to_owned(),
            values,
            is_own: false,
            outcome,
            key,
            caller,
            last_rowid: counters.last_rowid,
            changes: counters.changes,
            edit: None,
        });
    }

    /// Notes a statement of the node.
    pub(super) fn note_own(&mut self, sql: &str, values: Vec<Stored>, changes: u64) {
        let sql = sql.to_owned();
        self.push(Statement {
            sql,
            values,
            is_own: true,
            outcome: changes,
            ..Statement::default()
        });
    }

    /// Notes an edit, which has just run under this guard.
    pub(crate) fn note_edit(
        &mut self,
        edit: &Edit,
        result: &str,
        guard: &Guard,
        tables: Vec<String>,
    ) {
        self.tables_of_run.extend(tables);
        self.push(Statement {
            sql: format!("-- {}", edit.words()),
            outcome: xxh3_64(result.as_bytes()),
            key: drawn_key(guard),
            caller: guard.caller.clone(),
            edit: Some(edit.encode()),
            ..Statement::default()
        });
    }

    /// Those that the present run can have changed.
    pub(crate) fn tables_of_run(&self) -> Vec<String> {
        self.tables_of_run.iter().cloned().collect()
    }

    fn push(&mut self, statement: Statement) {
        self.bytes += statement.encoded_len();
        self.writes.statements.push(statement);
    }

    /// Call it with the savepoint of a run.
    pub(crate) fn begin_run(&mut self) {
        self.tables.append(&mut self.tables_of_run);
        self.run = self.place();
    }

    pub(super) fn place(&self) -> Place {
        Place(self.writes.statements.len(), self.bytes)
    }

    /// Forgets the writes after the place, because they are undone.
    pub(super) fn go_back(&mut self, Place(statements, bytes): Place) {
        self.writes.statements.truncate(statements);
        self.bytes = bytes;
    }

    /// Forgets the writes of the present run, because the node undoes them.
    pub(crate) fn undo_run(&mut self) {
        self.go_back(self.run);
        self.tables_of_run.clear();
    }

    /// Of the entry so far.
    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(crate) fn run_bytes(&self) -> usize {
        self.bytes - self.run.1
    }

    pub(crate) fn is_run_too_long(&self) -> bool {
        self.run_bytes() > MAX_RUN_BYTES
    }

    /// Whether the entry has written as much as one run may.
    pub(crate) fn is_full(&self) -> bool {
        self.bytes > MAX_RUN_BYTES
    }

    pub(crate) fn finish(mut self) -> Writes {
        self.tables.append(&mut self.tables_of_run);
        Writes { tables: self.tables.into_iter().collect(), ..self.writes }
    }
}

/// The tables that each statement can change. SQLite tells them only when it prepares the statement, so the key is
/// that of the cache of prepared statements.
#[derive(Default)]
pub(super) struct Touched(BTreeMap<u128, BTreeSet<String>>);

impl Touched {
    /// Takes the text that SQLite gets. The cache ignores the white space around it.
    pub(super) fn key(prepared: &str) -> u128 {
        xxh3_128(prepared.trim().as_bytes())
    }

    /// `is_new`: the statement was not in the cache. Otherwise SQLite may have told only a part of its tables.
    /// Returns false if it has forgotten the other statements, so that SQLite must prepare them again.
    pub(super) fn note(&mut self, key: u128, mut tables: BTreeSet<String>, is_new: bool) -> bool {
        if tables.is_empty() {
            return true;
        }
        tables.extend(self.0.remove(&key).filter(|_| !is_new).into_iter().flatten());
        let has_room = self.0.len() < MAX_KNOWN_STATEMENTS;
        if !has_room {
            self.0.clear();
        }
        self.0.insert(key, tables);
        has_room
    }

    pub(super) fn of(&self, key: u128) -> Option<&BTreeSet<String>> {
        self.0.get(&key)
    }
}
