//! What the statements of migrations can have done to each table, also through triggers.

use std::collections::{BTreeMap, BTreeSet};

use rusqlite::hooks::AuthAction;

#[derive(Debug, Default)]
pub(crate) struct Migrated {
    /// By the name of the table, in lower case.
    pub(crate) tables: BTreeMap<String, TableChanges>,
    /// Whether the present statement, if it alters a table, only adds a column without a foreign key.
    pub(crate) only_adds_column: bool,
    /// Of the present statement.
    pub(crate) intents: Intents,
}

/// By the name of the table or the view, in lower case.
pub(crate) type Intents = BTreeMap<String, Intent>;

/// What one statement is about to do to a table. Of several, the greatest counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Intent {
    Write,
    Delete,
    DeleteInTrigger,
    Alter,
    Drop,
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
    /// `place` is the trigger that has the action.
    #[allow(clippy::wildcard_enum_match_arm, reason = "the library has many actions")]
    pub(super) fn note(&mut self, action: &AuthAction<'_>, place: Option<&str>) {
        self.note_intent(action, place);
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

    #[allow(clippy::wildcard_enum_match_arm, reason = "the library has many actions")]
    fn note_intent(&mut self, action: &AuthAction<'_>, place: Option<&str>) {
        let (name, intent) = match *action {
            AuthAction::Insert { table_name } | AuthAction::Update { table_name, .. } => {
                (table_name, Intent::Write)
            }
            AuthAction::Delete { table_name } if place.is_none() => (table_name, Intent::Delete),
            AuthAction::Delete { table_name } => (table_name, Intent::DeleteInTrigger),
            AuthAction::AlterTable { database_name: "main", table_name } => {
                (table_name, Intent::Alter)
            }
            AuthAction::DropTable { table_name: name }
            | AuthAction::DropVtable { table_name: name, .. }
            | AuthAction::DropView { view_name: name } => (name, Intent::Drop),
            _ => return,
        };
        let known = self.intents.entry(name.to_ascii_lowercase()).or_insert(intent);
        *known = intent.max(*known);
    }

    pub(crate) fn of(&mut self, table: &str) -> &mut TableChanges {
        self.tables.entry(table.to_ascii_lowercase()).or_default()
    }
}
