//! What SQL may do beyond the first rules, and what it says to write in place of the rest.

use rusqlite::hooks::AuthAction;

use super::{COUNTERS, Guard, Mode, OWN, Phase, begins, is_reserved};

/// They tell about the schema, and are the same on all copies.
const OF_SCHEMA: [&str; 5] =
    ["table_info", "table_xinfo", "index_info", "index_xinfo", "foreign_key_list"];
/// They read, also with an argument.
const OF_FILE: [&str; 5] =
    ["table_list", "index_list", "foreign_key_check", "integrity_check", "quick_check"];
/// They read if they have no argument.
const SETTINGS: [&str; 25] = [
    "application_id",
    "auto_vacuum",
    "busy_timeout",
    "cache_size",
    "collation_list",
    "compile_options",
    "database_list",
    "defer_foreign_keys",
    "encoding",
    "foreign_keys",
    "freelist_count",
    "function_list",
    "legacy_alter_table",
    "journal_mode",
    "max_page_count",
    "module_list",
    "pragma_list",
    "temp_store",
    "page_count",
    "page_size",
    "read_uncommitted",
    "recursive_triggers",
    "schema_version",
    "synchronous",
    "user_version",
];
const OF_BUILD: [&str; 7] = [
    "sqlite_version",
    "sqlite_source_id",
    "sqlite_compileoption_get",
    "sqlite_compileoption_used",
    "sqlite_offset",
    "fts5_source_id",
    "total_changes",
];

const VARIES: &str = "this statement writes, and uses something that differs between copies, such as the version \
                      or the pages of SQLite. Read that in a statement of its own, and pass it as a value";
const TRANSACTION: &str = "BEGIN, COMMIT and ROLLBACK are not allowed: a command is one transaction, which is committed when \
                           the command returns. Raise an error to undo all of it, or use a SAVEPOINT to undo a part";
const SETTING: &str = "this PRAGMA is not allowed, because the node keeps the settings of SQLite. Foreign keys are on; \
                       for a later check, declare a key DEFERRABLE INITIALLY DEFERRED. Keep a version in a table";
const WRITABLE_SCHEMA: &str = "PRAGMA writable_schema is not allowed. For the search of a dump, write \
                               CREATE VIRTUAL TABLE, and insert its rows again";
const TEMPORARY: &str =
    "only a migration may create temporary tables. Write WITH, or pass a list as a value";
const ATTACH: &str =
    "ATTACH is not allowed, because the other copies lack that file. Pass its rows as values";
const ANALYZE: &str = "ANALYZE is not allowed, because copies could then choose different rows. \
                       Choose an index with INDEXED BY, or the order of a join with CROSS JOIN";
const MODULE: &str = "of the virtual tables, only fts5 and fts5vocab are allowed. Write fts5 for fts3 and fts4, \
                      and an index on the coordinates for an R-tree";

#[derive(Clone, Copy)]
pub(super) enum Permission {
    Allowed,
    OnlyInReads(&'static str),
    Refused(&'static str),
}

fn is_among(name: &str, all: &[&str]) -> bool {
    all.iter().any(|it| name.eq_ignore_ascii_case(it))
}

impl Guard {
    /// Returns which table of FTS5 this is, such as `data` for `notes_data`.
    pub(super) fn part_of_search<'a>(&self, table: &'a str) -> Option<&'a str> {
        let (search, part) = table.rsplit_once('_').filter(|_| !self.searches.is_empty())?;
        let is_part = is_among(part, &["data", "idx", "content", "docsize", "config"]);
        (is_part && self.searches.contains(&search.to_ascii_lowercase())).then_some(part)
    }

    /// `None`: the rules of all levels decide.
    #[allow(clippy::wildcard_enum_match_arm, reason = "the other rules refuse what is not known")]
    pub(super) fn permission(&mut self, action: &AuthAction<'_>) -> Option<Permission> {
        let is_migration = self.mode == Mode::Migration;
        Some(match *action {
            AuthAction::Function { function_name: name } if is_among(name, &OF_BUILD) => {
                Permission::OnlyInReads(VARIES)
            }
            AuthAction::Function { function_name: name } => (is_among(name, &COUNTERS)
                || begins(name, "fts5_"))
            .then_some(Permission::Allowed)?,
            AuthAction::Read { table_name, column_name } => {
                self.of_read(table_name, column_name)?
            }
            AuthAction::Insert { table_name: "sqlite_temp_master" } if !is_migration => {
                Permission::Refused(TEMPORARY)
            }
            // FTS5 writes what it has gathered during any later statement. SQLite refuses such a write of the program.
            AuthAction::Insert { table_name: name }
            | AuthAction::Update { table_name: name, .. }
            | AuthAction::Delete { table_name: name } => {
                let resets = self.mode == Mode::Command && name == "sqlite_sequence";
                // An ordinary table can have such a name, too.
                let is_of_reader = matches!(self.mode, Mode::Query | Mode::Operator | Mode::Reader)
                    && matches!(self.phase, Phase::Preparing(_));
                let is_of_search = !is_of_reader && self.part_of_search(name).is_some();
                (resets || name == "sqlite_temp_master" || is_of_search)
                    .then_some(Permission::Allowed)?
            }
            AuthAction::Pragma { pragma_name, pragma_value } => {
                self.of_pragma(pragma_name, pragma_value)?
            }
            AuthAction::Transaction { .. } => Permission::Refused(TRANSACTION),
            // `savepoints` has run each one that it could read.
            AuthAction::Savepoint { .. } => Permission::Refused(
                "a savepoint needs a plain name, and a command, a query or a migration around it",
            ),
            AuthAction::Attach { .. } | AuthAction::Detach { .. } => Permission::Refused(ATTACH),
            AuthAction::Analyze { .. } => Permission::Refused(ANALYZE),
            AuthAction::CreateTable { table_name: "sqlite_stat1" } if !is_migration => {
                Permission::Refused(ANALYZE)
            }
            AuthAction::CreateVtable { .. } | AuthAction::DropVtable { .. } if !is_migration => {
                Permission::Refused(super::SCHEMA)
            }
            AuthAction::CreateVtable { module_name, .. }
                if !is_among(module_name, &["fts5", "fts5vocab"]) =>
            {
                Permission::Refused(MODULE)
            }
            AuthAction::CreateVtable { table_name: name, .. } if !is_reserved(name) => {
                self.searches.insert(name.to_ascii_lowercase());
                Permission::Allowed
            }
            AuthAction::CreateVtable { table_name: name, .. }
            | AuthAction::DropVtable { table_name: name, .. }
            | AuthAction::CreateTempTable { table_name: name }
            | AuthAction::CreateTempIndex { table_name: name, .. }
            | AuthAction::CreateTempTrigger { table_name: name, .. }
            | AuthAction::CreateTempView { view_name: name }
            | AuthAction::DropTempTable { table_name: name }
            | AuthAction::DropTempIndex { table_name: name, .. }
            | AuthAction::DropTempTrigger { table_name: name, .. }
            | AuthAction::DropTempView { view_name: name } => {
                match (is_migration, is_reserved(name)) {
                    (false, _) => Permission::Refused(TEMPORARY),
                    (true, true) => Permission::Refused(OWN),
                    (true, false) => Permission::Allowed,
                }
            }
            _ => return None,
        })
    }

    fn of_read(&self, table: &str, column: &str) -> Option<Permission> {
        if let Some(part) = self.part_of_search(table) {
            // Its segments depend on where transactions have ended. FTS5 itself reads them only while a statement runs.
            let varies = (is_among(part, &["data", "idx"])
                || column == "origin" && is_among(part, &["docsize"]))
                && matches!(self.phase, Phase::Preparing(_));
            return Some(if varies {
                Permission::OnlyInReads(VARIES)
            } else {
                Permission::Allowed
            });
        }
        let is_temporary = begins(table, "sqlite_temp_");
        if self.mode == Mode::Migration
            && (column == "ROWID" && is_temporary || !self.is_checked && !begins(table, "pragma_"))
        {
            // SQLite reads it to create a temporary table. The checks of a migration are elsewhere.
            return is_temporary.then_some(Permission::Allowed);
        }
        let is_page = begins(table, "sqlite_") && column == "rootpage";
        let is_of_copy = is_among(table, &["dbstat", "pragma_data_version"]);
        (is_of_copy
            || self.mode != Mode::Migration && (is_page || is_temporary && column != "ROWID"))
            .then_some(Permission::OnlyInReads(VARIES))
    }

    fn of_pragma(&self, name: &str, value: Option<&str>) -> Option<Permission> {
        Some(if self.mode == Mode::Migration && name == "quick_check" {
            return None;
        } else if is_among(name, &OF_SCHEMA)
            // FTS5 asks it, to learn whether another connection has written.
            || is_among(name, &["data_version"])
            || self.mode == Mode::Migration && is_among(name, &["legacy_alter_table"])
        {
            Permission::Allowed
        } else if is_among(name, &OF_FILE) || is_among(name, &SETTINGS) && value.is_none() {
            Permission::OnlyInReads(VARIES)
        } else if is_among(name, &["writable_schema"]) {
            Permission::Refused(WRITABLE_SCHEMA)
        } else {
            Permission::Refused(SETTING)
        })
    }
}
