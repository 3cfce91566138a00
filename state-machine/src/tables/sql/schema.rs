//! What a connection keeps in mind about the schema, and its check of deferred foreign keys.

use rusqlite::StatementStatus;

use super::{Sql, guard, tokens};

/// What the schema has that needs the node's care.
#[derive(Clone, Copy, Default)]
pub(super) struct Schema {
    /// It may have a deferred foreign key.
    defers: bool,
    /// A table has AUTOINCREMENT.
    pub(super) counts: bool,
    /// A trigger, a view or a default calls a function of [`counters`](super::counters).
    pub(super) asks_counters: bool,
    own_tables: OwnTables,
}

/// How far the node's own tables have come on [their way](crate::tables::old_levels::own_tables).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum OwnTables {
    #[default]
    First,
    WithWorkflows,
    WithEditions,
    WithOrigins,
    Present,
}

impl Sql {
    pub(crate) fn note_searches(&self) -> rusqlite::Result<()> {
        let searches = self
            .texts("SELECT lower(name) FROM sqlite_schema WHERE type = 'table' AND rootpage = 0")?;
        self.guard().searches = searches.into_iter().collect();
        Ok(())
    }

    pub(crate) fn note_triggers(&self) -> rusqlite::Result<()> {
        let triggers = self.texts("SELECT name FROM sqlite_schema WHERE type = 'trigger'")?;
        self.guard().triggers = triggers.into_iter().collect();
        Ok(())
    }

    /// Only the connection that writes knows that.
    pub(crate) fn own_tables(&self) -> OwnTables {
        self.schema.get().own_tables
    }

    /// A program runs only on this schema, and on those that [have origins](Self::has_origins).
    pub(crate) fn has_first_schema(&self) -> bool {
        self.own_tables() == OwnTables::First
    }

    /// For what also reads tables that stand at an old entry.
    pub(crate) fn has_origins(&self) -> bool {
        self.own_tables() >= OwnTables::WithOrigins
    }

    /// Whether the rules of level 15 hold for timers, keys and workflows. A cluster that holds level 14 lacks their columns.
    pub(crate) fn accounts_for_work(&self) -> bool {
        self.own_tables() == OwnTables::Present
    }

    fn find_own_tables(&self) -> rusqlite::Result<OwnTables> {
        Ok(if self.finds_schedule_runs()? {
            OwnTables::Present
        } else if self.db.table_exists(Some("main"), "outrigger_versions")? {
            OwnTables::WithOrigins
        } else if self.db.column_exists(Some("main"), "outrigger_facts", "edition")? {
            OwnTables::WithEditions
        } else if self.finds_workflows()? {
            OwnTables::WithWorkflows
        } else {
            OwnTables::First
        })
    }

    /// Whether the node's own tables are past the first schema. For any connection.
    pub(crate) fn finds_workflows(&self) -> rusqlite::Result<bool> {
        self.db.table_exists(Some("main"), "outrigger_workflows")
    }

    /// Like [`Self::accounts_for_work`], for any connection.
    pub(crate) fn finds_schedule_runs(&self) -> rusqlite::Result<bool> {
        self.db.table_exists(Some("main"), "outrigger_schedule_runs")
    }

    /// Call it when the schema has changed, and again if that is undone.
    pub(crate) fn note_schema(&self) -> rusqlite::Result<()> {
        let may_ask = self.texts("SELECT sql FROM sqlite_schema WHERE sql LIKE '%changes%' OR sql LIKE '%last_insert_rowid%'")?;
        self.schema.set(Schema {
            counts: self
                .own("SELECT 1 FROM sqlite_schema WHERE name = 'sqlite_sequence'")?
                .exists([])?,
            defers: self
                .own("SELECT 1 FROM sqlite_schema WHERE sql LIKE '%deferred%'")?
                .exists([])?,
            asks_counters: may_ask.iter().any(|it| tokens::calls(it, &guard::COUNTERS)),
            own_tables: self.find_own_tables()?,
        });
        self.amounts.take();
        self.note_searches()?;
        self.note_triggers()?;
        self.guard_dates()?;
        if self.schema.get().defers { self.prepare_for_broken_keys() } else { Ok(()) }
    }

    /// Call it before a key can be broken, if [`Self::counts_broken_key`] follows.
    pub(crate) fn prepare_for_broken_keys(&self) -> rusqlite::Result<()> {
        self.db.execute_batch(
            "CREATE TEMP TABLE IF NOT EXISTS outrigger_parent (id INTEGER PRIMARY KEY);
             CREATE TEMP TABLE IF NOT EXISTS outrigger_child (
                 id INTEGER PRIMARY KEY, parent REFERENCES outrigger_parent DEFERRABLE INITIALLY DEFERRED);
             INSERT OR IGNORE INTO outrigger_child VALUES (1, NULL), (2, NULL)",
        )
    }

    /// Whether a commit would fail for a deferred foreign key.
    pub(crate) fn has_broken_key(&self) -> rusqlite::Result<bool> {
        Ok(self.schema.get().defers && self.counts_broken_key()?)
    }

    /// Only unsafe code can read SQLite's count of broken keys. But it looks for the children of a new parent
    /// only while that count is not 0, and this shows. The version of SQLite is fixed, and a test checks it.
    pub(crate) fn counts_broken_key(&self) -> rusqlite::Result<bool> {
        let mut insert = self.own("INSERT INTO temp.outrigger_parent VALUES (1)")?;
        insert.execute([])?;
        let has_looked = insert.reset_status(StatementStatus::FullscanStep) > 0;
        self.execute_own("DELETE FROM temp.outrigger_parent")?;
        Ok(has_looked)
    }
}
