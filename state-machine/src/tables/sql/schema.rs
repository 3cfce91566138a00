//! What a connection keeps in mind about the schema, and its check of deferred foreign keys.

use rusqlite::StatementStatus;

use super::{Sql, guard, tokens};

/// What the schema has that needs the node's care.
#[derive(Clone, Copy, Default)]
#[allow(clippy::struct_excessive_bools, reason = "independent facts")]
pub(super) struct Schema {
    /// It may have a deferred foreign key.
    defers: bool,
    /// A table has AUTOINCREMENT.
    pub(super) counts: bool,
    /// A trigger, a view or a default calls a function of [`counters`](super::counters).
    pub(super) asks_counters: bool,
    /// The node's own tables are those of level 12.
    has_workflows: bool,
    /// They are those of level 13.
    has_editions: bool,
    /// They are those of level 14.
    has_origins: bool,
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

    /// Whether the node's own tables are those of level 12. Only the connection that writes knows that.
    pub(crate) fn has_workflows(&self) -> bool {
        self.schema.get().has_workflows
    }

    /// Whether they are those of level 13. Only the connection that writes knows that.
    pub(crate) fn has_editions(&self) -> bool {
        self.schema.get().has_editions
    }

    /// Whether they are those of level 14. Only the connection that writes knows that.
    pub(crate) fn has_origins(&self) -> bool {
        self.schema.get().has_origins
    }

    /// Runs what a level adds to the node's own tables. The log cannot hold such statements, because those of a leader may change only rows.
    pub(crate) fn extend_own_tables(&self, statements: &str) -> rusqlite::Result<()> {
        // At a savepoint, a search writes what it has gathered, which a change of the schema would lose.
        self.db.execute_batch(&format!("SAVEPOINT level; {statements} RELEASE level"))?;
        self.note_schema()
    }

    /// Like [`Self::has_workflows`], for any connection.
    pub(crate) fn finds_workflows(&self) -> rusqlite::Result<bool> {
        self.db.table_exists(Some("main"), "outrigger_workflows")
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
            has_workflows: self.finds_workflows()?,
            has_editions: self.db.column_exists(Some("main"), "outrigger_facts", "edition")?,
            has_origins: self.db.table_exists(Some("main"), "outrigger_versions")?,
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
        self.order("DELETE FROM temp.outrigger_parent")?;
        Ok(has_looked)
    }
}
