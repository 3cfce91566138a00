//! What the writes of an entry tell to a dry run, and to a restore.

use bytes::Bytes;
use prost::Message;
use protocol::tables::execution::Turn;
use rusqlite::types::Value;
use xxhash_rust::xxh3::Xxh3;

use crate::tables::sql::Writes;

/// The writes of one entry. All releases have written the node's statements with the beginnings by which they are found here.
#[derive(Debug, Default)]
pub struct Logged {
    /// Equal for entries that have run the same statements, however often.
    pub shape: u64,
    /// Writes that have only its migrations, if it has any.
    pub migrations: Option<Bytes>,
    /// In a dry run, a sentence for each table from which the migrations remove rows, and for the amounts that they make exact.
    pub remarks: Vec<String>,
    /// In a dry run, what still computes an amount with floats after the migrations, with the SQL that mends it. Otherwise empty.
    pub floats: String,
    /// The errors of the timers, outcomes and workflows that have failed.
    pub failures: Vec<String>,
    /// Whether the tables have got the edition at this entry, or lost it.
    pub changes_edition: bool,
    /// In their order.
    pub effects: Vec<PlannedEffect>,
    /// Where it has left due work to later entries.
    pub turn: Turn,
}

/// An effect that an entry has planned.
#[derive(Debug)]
pub struct PlannedEffect {
    /// Its number in the entry.
    pub number: u64,
    /// Of its function.
    pub name: String,
    /// As JSON.
    pub args: String,
    /// For its receiver, from level 12 on.
    pub id: Option<String>,
}

impl Logged {
    /// Writes that cannot be read tell nothing.
    pub fn of(writes: &[u8]) -> Self {
        let Ok(writes) = Writes::decode(writes) else { return Self::default() };
        let (mut logged, mut texts) = (Self::default(), std::collections::BTreeSet::new());
        for statement in &writes.statements {
            texts.insert(&*statement.sql);
            let is = |start| statement.is_own && statement.sql.starts_with(start);
            logged.changes_edition |= is("UPDATE outrigger_facts SET edition = ");
            if is("UPDATE outrigger_work SET error = ")
                && let [Value::Text(error), ..] = &statement.values()[..]
            {
                logged.failures.push(error.clone());
            } else if is("INSERT INTO outrigger_effects ")
                && let [_, Value::Integer(number), Value::Text(name), Value::Text(args), rest @ ..] =
                    &statement.values()[..]
            {
                let id =
                    if let Some(Value::Text(id)) = rest.get(4) { Some(id.clone()) } else { None };
                let (number, name, args) = (number.cast_unsigned(), name.clone(), args.clone());
                logged.effects.push(PlannedEffect { number, name, args, id });
            }
        }
        let mut shape = Xxh3::new();
        // One statement plans all effects, and one all timers.
        texts
            .into_iter()
            .chain(logged.effects.first().map(|it| &*it.name))
            .for_each(|it| shape.update(it.as_bytes()));
        logged.shape = shape.digest();
        logged.turn = writes.turn.unwrap_or_default();
        if !writes.migrations.is_empty() {
            logged.remarks = writes.remarks;
            logged.floats = writes.floats;
            let Writes { time_ms, level, migrations, key_of_migrations, tables, .. } = writes;
            let alone = Writes {
                time_ms,
                level,
                migrations,
                key_of_migrations,
                tables,
                ..Writes::default()
            };
            logged.migrations = Some(alone.encode_to_vec().into());
        }
        logged
    }
}
