//! What the statements of migrations can have done to each table, also through triggers.

use std::collections::{BTreeMap, BTreeSet};

use rusqlite::hooks::AuthAction;

#[derive(Debug, Default)]
pub(crate) struct Migrated {
    /// By the name of the table, in lower case.
    pub(crate) tables: BTreeMap<String, TableChanges>,
    /// Whether the present statement, if it alters a table, only adds a column without a foreign key.
    pub(crate) only_adds_column: bool,
}

/// Without any of these, the table has got a column or an index.
#[derive(Debug, Default)]
pub(crate) struct TableChanges {
    pub(crate) has_inserts: bool,
    pub(crate) has_deletes: bool,
    /// In lower case.
    pub(crate) updated_columns: BTreeSet<String>,
    /// Its name can now mean other rows, or its keys other columns.
    pub(crate) is_reshaped: bool,
}

impl Migrated {
    #[allow(clippy::wildcard_enum_match_arm, reason = "the library has many actions")]
    pub(super) fn note(&mut self, action: &AuthAction<'_>) {
        match *action {
            AuthAction::Insert { table_name } => self.of(table_name).has_inserts = true,
            AuthAction::Delete { table_name } => self.of(table_name).has_deletes = true,
            AuthAction::Update { table_name, column_name } => {
                self.of(table_name).updated_columns.insert(column_name.to_ascii_lowercase());
            }
            AuthAction::CreateIndex { table_name, .. } => _ = self.of(table_name),
            AuthAction::AlterTable { table_name, .. } if self.only_adds_column => {
                self.of(table_name);
            }
            AuthAction::AlterTable { table_name, .. }
            | AuthAction::CreateTable { table_name }
            | AuthAction::DropTable { table_name } => self.of(table_name).is_reshaped = true,
            _ => {}
        }
    }

    pub(crate) fn of(&mut self, table: &str) -> &mut TableChanges {
        self.tables.entry(table.to_ascii_lowercase()).or_default()
    }
}
