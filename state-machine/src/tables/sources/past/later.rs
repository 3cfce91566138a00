//! Runs the migrations that the cluster has run since the past moment, on the private copy of that moment.

use std::path::Path;

use rusqlite::Connection;
use serde_json::json;

use crate::tables::import::shape::{self, Shape};
use crate::tables::schema::{Declaration, migrations};
use crate::tables::sources::SourceError;
use crate::tables::sql::{Migration, Secret, Sql, has_word};

const WITHOUT: &str =
    "add --no-migrations to bring the rows back as they were then, and correct them yourself";

/// A row of `outrigger_migrations`.
struct Ran {
    migration: Migration,
    time_ms: u64,
    /// Whether it was made exact for amounts. An earlier release has run it as it is written.
    is_rewritten: bool,
}

/// The migrations that the past lacks.
#[derive(Default)]
pub(super) struct Later {
    all: Vec<Ran>,
    /// The last entry of the present. Nothing tells at which entry a migration has run.
    index: u64,
}

fn history(db: &Connection) -> rusqlite::Result<Vec<Ran>> {
    let rewritten = migrations::rewritten_numbers(db)?;
    let read = |row: &rusqlite::Row<'_>| {
        let (number, name, sql, time_ms): (i64, _, _, i64) = row.try_into()?;
        let migration = Migration { name, sql, exact: None };
        Ok(Ran {
            migration,
            time_ms: time_ms.cast_unsigned(),
            is_rewritten: rewritten.contains(&number),
        })
    };
    let select = "SELECT number, name, sql, time_ms FROM outrigger_migrations ORDER BY number";
    db.prepare(select)?.query_map([], read)?.collect()
}

fn is_summary(text: &str) -> bool {
    let parts = text.strip_prefix("-- ").and_then(|it| it.split_once(" bytes with the checksum "));
    parts.is_some_and(|(bytes, sum)| bytes.parse::<u64>().is_ok() && sum.len() == 32)
}

/// Each of the two texts can be a summary.
fn is_same(one: &str, other: &str) -> bool {
    one == other || migrations::summary(one) == other || one == migrations::summary(other)
}

/// Finds the text of which the cluster has only a summary.
fn text_of(ran: &Migration, directory: Option<&Path>) -> Result<String, SourceError> {
    let name = &ran.name;
    let Some(directory) = directory else {
        return Err(SourceError::Refused(format!(
            "the migration {name} has run since that moment, and must run on the old rows, too. But the cluster no longer has \
             its text. Name the migrations of your program with --migrations DIR"
        )));
    };
    let shown = directory.display();
    let program = Declaration::read(None, &json!({ "directory": directory.to_string_lossy() }))
        .map_err(|why| SourceError::Refused(format!("cannot use --migrations {shown}: {why}")))?;
    let found = program.migrations.iter().map(Migration::text).find(|it| is_same(it, &ran.sql));
    found.ok_or_else(|| {
        SourceError::Refused(format!(
            "{shown} lacks the migration {name} as the cluster has run it. Name the migrations of the running version"
        ))
    })
}

impl Later {
    /// `directory` has the migrations of the program, for the texts that a purge has replaced.
    pub(super) fn find(
        (past, present): (&Connection, &Connection),
        directory: Option<&Path>,
    ) -> Result<Self, SourceError> {
        let mut now = history(present)?.into_iter();
        for Ran { migration: Migration { name, sql, .. }, .. } in history(past)? {
            if !now.next().is_some_and(|it| is_same(&it.migration.sql, &sql)) {
                return Err(SourceError::Refused(format!(
                    "the rows of that moment have gone through the migration {name}, but the cluster has not run that \
                     migration. Upgrade the cluster first, or choose an earlier moment, or {WITHOUT}"
                )));
            }
        }
        let mut all: Vec<_> = now.collect();
        for Ran { migration, .. } in all.iter_mut().filter(|it| is_summary(&it.migration.sql)) {
            migration.sql = text_of(migration, directory)?;
        }
        let select = "SELECT entry FROM outrigger_position";
        Ok(Self {
            all,
            index: present.query_one(select, [], |row| row.get(0)).map(i64::cast_unsigned)?,
        })
    }

    pub(super) fn names(&self) -> Vec<&str> {
        self.all.iter().map(|it| &*it.migration.name).collect()
    }

    /// Begins a transaction, and runs each migration with the time that it has had in the cluster. Returns whether another
    /// `round` can give other values.
    pub(super) fn run(&self, past: &Sql, round: u64) -> Result<bool, SourceError> {
        past.db.execute_batch("BEGIN")?;
        past.note_schema()?;
        let mut may_vary = self.all.iter().any(|it| has_word(&it.migration.sql, "entry_index"));
        // The foreign keys must hold only after the last migration of an upgrade.
        for upgrade in self.all.chunk_by(|one, next| one.time_ms == next.time_ms) {
            let entry = (self.index + round, upgrade[0].time_ms);
            past.guard().enter(entry, None, Some(Secret::default()));
            let all: Vec<_> = upgrade.iter().map(|it| it.migration.clone()).collect();
            let as_written = upgrade.iter().take_while(|ran| !ran.is_rewritten).count();
            migrations::run_again(past, &all, as_written).map_err(|why| {
                SourceError::Refused(format!(
                    "the later migrations cannot run on the rows of that moment: {why}. Choose a later moment, or {WITHOUT}"
                ))
            })?;
            may_vary |= past.guard().secret.as_ref().is_some_and(|it| it.key.is_some());
        }
        Ok(may_vary)
    }
}

/// An earlier release may have run a migration by other rules.
pub(super) fn check_columns(past: &Connection, present: &Connection) -> Result<(), SourceError> {
    for name in shape::names(present)? {
        let columns = |db| Shape::of(db, &name).map(|it| it.map(|it| it.column_names()));
        if columns(past)? != columns(present)? {
            return Err(SourceError::Refused(format!(
                "the later migrations do not give {name} the columns that it has in the cluster. Choose a later moment, or {WITHOUT}"
            )));
        }
    }
    Ok(())
}
