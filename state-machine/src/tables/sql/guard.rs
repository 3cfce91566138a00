//! Refuses the SQL that lives outside of the database, or can differ between copies.
//!
//! This file has the first rules, which the oldest entries still need. For all others, those of [`ordinary`] come first.

mod migrated;
mod ordinary;
mod searching;

use std::cell::Cell;
use std::collections::BTreeSet;
use std::time::Instant;

use rusqlite::hooks::AuthAction;

pub(crate) use self::migrated::{Intent, Intents, Migrated, TableChanges};
use self::ordinary::Permission;
use self::searching::Searching;
use super::old_levels::Semantics;
use super::secret::Secret;
use super::tokens::code;

/// Begins the names of the node's tables.
pub(super) const RESERVED: &str = "outrigger_";
/// The functions that tell about the earlier statements of a run.
pub(super) const COUNTERS: [&str; 2] = ["last_insert_rowid", "changes"];

/// In the node's tables, these have the arguments and the results of functions, and the messages of workflows.
/// A hash of arguments would confirm a guess.
const SECRET_COLUMNS: [&str; 6] =
    ["args", "args_hash", "outcome", "refusal_data", "result", "value"];

/// Whose statement runs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Mode {
    #[default]
    Node,
    Command,
    Query,
    /// Like a query, but it may read the node's tables.
    Operator,
    Migration,
    /// A statement of the leader's node, from the log. It may change only rows of the node's tables.
    Bookkeeping,
    /// Like an operator, but below the role `admin`: the [`SECRET_COLUMNS`] of the node's tables are NULL.
    Reader,
}

impl Mode {
    /// Whether a person has sent the statement, and no program.
    pub(crate) fn is_of_person(self) -> bool {
        matches!(self, Self::Operator | Self::Reader)
    }

    /// Whether this action reads NULL in place of a column. A refusal would also end each list of workflows or effects.
    pub(super) fn hides(self, action: &AuthAction<'_>) -> bool {
        let AuthAction::Read { table_name, column_name } = action else { return false };
        self == Self::Reader && is_reserved(table_name) && SECRET_COLUMNS.contains(column_name)
    }

    /// Tells its statements from those of other modes.
    pub(crate) fn comment(self) -> &'static str {
        ["/*0*/", "/*1*/", "/*2*/", "/*3*/", "/*4*/", "/*5*/", "/*6*/"][self as usize]
    }
}

/// What SQLite's callbacks know about the running statement.
#[derive(Debug, Default)]
#[allow(clippy::struct_excessive_bools, reason = "independent facts")]
pub(crate) struct Guard {
    pub(crate) mode: Mode,
    pub(super) semantics: Semantics,
    pub(crate) deadline: Option<Instant>,
    pub(crate) index: u64,
    pub(crate) time_ms: u64,
    /// Whether a statement has asked for `time_ms`.
    pub(crate) has_read_time: Cell<bool>,
    pub(crate) caller: Option<String>,
    /// From it, the next random number follows.
    pub(crate) seed: u64,
    /// It takes the place of `seed` once results have begun.
    pub(crate) secret: Option<Secret>,
    /// The tables that the statement of a command can change, if SQLite has just prepared it.
    pub(crate) touched: BTreeSet<String>,
    /// Why the statement was not allowed.
    pub(super) denial: Option<&'static str>,
    /// After the largest rowid, SQLite would choose random ones.
    pub(crate) has_last_rowid: bool,
    /// Whether the statement of a migration must pass the checks that earlier releases have lacked.
    pub(crate) is_checked: bool,
    /// Whether the statement of a migration only reads or writes rows.
    pub(crate) is_of_rows: bool,
    /// The virtual tables, in lower case.
    pub(crate) searches: BTreeSet<String>,
    /// The names of those that earlier migrations have made.
    pub(crate) triggers: BTreeSet<String>,
    /// Whether the temporary triggers of a dry run exist, which may read and write anything.
    pub(crate) has_own_triggers: bool,
    pub(crate) migrated: Migrated,
    searching: Searching,
    pub(super) phase: Phase,
}

/// Only a prepared statement tells whether it can write.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Phase {
    #[default]
    Unseen,
    /// SQLite prepares it. It has the reason why the statement must not write, if there is one.
    Preparing(Option<&'static str>),
    Reading,
    Writing,
}

impl Guard {
    /// The next statements belong to the entry with this index and time. They have no time limit.
    pub(crate) fn enter(
        &mut self,
        entry: (u64, u64),
        caller: Option<&str>,
        secret: Option<Secret>,
    ) {
        (self.index, self.time_ms) = entry;
        (self.caller, self.secret) = (caller.map(str::to_owned), secret);
        (self.deadline, self.has_last_rowid) = (None, false);
    }

    /// Call it for each action that SQLite prepares, also for those of triggers and foreign keys.
    /// `place` is the trigger or the view that has the action.
    pub(super) fn note(&mut self, action: &AuthAction<'_>, place: Option<&str>) {
        if self.phase == Phase::Unseen {
            self.searching = Searching::default();
        }
        if self.mode == Mode::Migration {
            self.migrated.note(action, place);
        }
        // FTS5 prepares its own statements only while another one runs.
        let is_of_program = matches!(self.phase, Phase::Unseen | Phase::Preparing(_));
        if is_of_program {
            self.note_searching(action, place);
        }
        if let AuthAction::Insert { table_name }
        | AuthAction::Update { table_name, .. }
        | AuthAction::Delete { table_name } = *action
            && self.mode == Mode::Command
            && (is_of_program || self.part_of_search(table_name).is_none())
        {
            self.touched.insert(table_name.to_owned());
        }
    }

    /// Whether the running statement may use what differs between copies.
    pub(super) fn may_vary(&self) -> bool {
        self.phase == Phase::Reading && self.semantics.is_ordinary
    }

    /// Call it when a statement is prepared. Returns why it must not run.
    pub(crate) fn begin(&mut self, can_write: bool) -> Option<&'static str> {
        let next = if can_write { Phase::Writing } else { Phase::Reading };
        let Phase::Preparing(reason) = std::mem::replace(&mut self.phase, next) else {
            return None;
        };
        reason.or_else(|| self.searching.denial()).filter(|_| can_write)
    }

    /// Returns why an action is not allowed.
    pub(super) fn denial_of(&mut self, action: &AuthAction<'_>) -> Option<&'static str> {
        if self.mode == Mode::Node {
            return None;
        } else if self.phase == Phase::Unseen {
            self.phase = Phase::Preparing(None);
        }
        let is_checked = self.mode == Mode::Migration && self.is_checked;
        let of_all_levels = denial(self.mode, action)
            .or_else(|| of_checked_migration(action).filter(|_| is_checked));
        if !self.semantics.is_ordinary {
            return of_all_levels;
        }
        match self.permission(action) {
            None => of_all_levels,
            Some(Permission::Allowed) => None,
            Some(Permission::Refused(why)) => Some(why),
            Some(Permission::OnlyInReads(why)) => match &mut self.phase {
                _ if self.mode == Mode::Migration => Some(why),
                Phase::Preparing(reason) => {
                    *reason = Some(why);
                    None
                }
                Phase::Reading => None,
                Phase::Unseen | Phase::Writing => Some(why),
            },
        }
    }
}

pub(crate) fn is_reserved(name: &str) -> bool {
    begins(name, RESERVED)
}

/// SQLite does not tell the guard about the columns that `USING` and `NATURAL` compare, so the words of a statement decide.
pub(crate) fn denial_of_joins(mode: Mode, text: &str) -> Option<&'static str> {
    if !mode.is_of_person() || !code(text).any(|it| it.is(&["USING", "NATURAL"])) {
        return None;
    }
    if code(text).any(|it| it.unquoted().trim().eq_ignore_ascii_case(KEYS)) {
        return Some(JOINED_ANSWERS);
    }
    let may_compare_secrets =
        mode == Mode::Reader && code(text).any(|it| is_reserved(it.unquoted().trim()));
    may_compare_secrets.then_some(JOINED_ARGUMENTS)
}

const KEYS: &str = "outrigger_keys";
const TRANSACTION: &str = "BEGIN, COMMIT, ROLLBACK and SAVEPOINT are not allowed: the node runs each \
                           command, and the migrations, in one transaction";
const PRAGMA: &str =
    "PRAGMA is not allowed. Foreign keys are on; in a migration, they are checked at its end";
const OUTSIDE: &str = "ATTACH, ANALYZE, and temporary and virtual tables are not allowed";
const SCHEMA: &str = "only a migration may change the schema";
pub(super) const OWN: &str = "names that begin with outrigger_ belong to the node";
const OF_PROGRAM: &str = "a statement of the node must not use the tables of the program";
const ANSWERS: &str = "the answers in outrigger_keys can be secret. An admin reads them with `outrigger log --results`";
const JOINED_ANSWERS: &str = "the answers in outrigger_keys can be secret, so join that table with ON, and not with USING or NATURAL";
const JOINED_ARGUMENTS: &str = "only an admin may read the arguments in the node's tables, so join those tables with ON, and not with USING or NATURAL";
const READ_ONLY: &str = "a query cannot write; use a command";
const OF_CONNECTION: &str =
    "changes(), total_changes() and last_insert_rowid() are not allowed; use RETURNING";
pub(super) const OF_COPY: &str = "this can differ between copies, so it is not allowed";
const OF_FILE: &str = "rootpage and the temporary schema can differ between copies, so a migration must not read them";
const STATISTICS: &str = "the statistics in sqlite_stat1 and sqlite_stat4 must not be written: copies would choose different rows";

#[allow(clippy::wildcard_enum_match_arm, reason = "the other rules have refused what is not known")]
fn of_checked_migration(action: &AuthAction<'_>) -> Option<&'static str> {
    match *action {
        AuthAction::Read { table_name, column_name } => {
            let is_page = begins(table_name, "sqlite_") && column_name == "rootpage";
            (is_page || begins(table_name, "sqlite_temp_")).then_some(OF_FILE)
        }
        // A connection reads them when it opens, so a restart would change its plans.
        AuthAction::CreateTable { table_name }
        | AuthAction::Insert { table_name }
        | AuthAction::Update { table_name, .. } => {
            begins(table_name, "sqlite_stat").then_some(STATISTICS)
        }
        _ => None,
    }
}

#[allow(clippy::wildcard_enum_match_arm, reason = "what is not named is refused")]
fn denial(mode: Mode, action: &AuthAction<'_>) -> Option<&'static str> {
    let is_migration = mode == Mode::Migration;
    match *action {
        AuthAction::Select | AuthAction::Recursive => None,
        AuthAction::Function { function_name } => of_function(mode, function_name),
        AuthAction::Read { table_name, column_name } => of_read(mode, table_name, column_name),
        // SQLite reports `CREATE TRIGGER temp.x` only in this way.
        AuthAction::Insert { table_name: "sqlite_temp_master" } => Some(OUTSIDE),
        AuthAction::Insert { table_name }
        | AuthAction::Update { table_name, .. }
        | AuthAction::Delete { table_name } => of_write(mode, table_name),
        AuthAction::Transaction { .. } | AuthAction::Savepoint { .. } => Some(TRANSACTION),
        // ALTER TABLE checks the old rows with it.
        AuthAction::Pragma { pragma_name: "quick_check", .. } if is_migration => None,
        AuthAction::Pragma { .. } => Some(PRAGMA),
        AuthAction::CreateTable { table_name: name }
        | AuthAction::CreateIndex { table_name: name, .. }
        | AuthAction::CreateTrigger { table_name: name, .. }
        | AuthAction::CreateView { view_name: name }
        | AuthAction::AlterTable { table_name: name, .. }
        | AuthAction::DropTable { table_name: name }
        | AuthAction::DropIndex { table_name: name, .. }
        | AuthAction::DropTrigger { table_name: name, .. }
        | AuthAction::DropView { view_name: name }
        | AuthAction::Reindex { index_name: name } => {
            if is_migration {
                begins(name, RESERVED).then_some(OWN)
            } else {
                Some(SCHEMA)
            }
        }
        _ => Some(OUTSIDE),
    }
}

fn of_function(mode: Mode, name: &str) -> Option<&'static str> {
    let is = |all: &[&str]| all.iter().any(|start| begins(name, start));
    if is(&["changes", "total_changes", "last_insert_rowid"]) {
        return Some(OF_CONNECTION);
    }
    let of_build =
        ["sqlite_version", "sqlite_source", "sqlite_compile", "sqlite_offset", "sqlite_log"];
    // ALTER TABLE calls other functions of SQLite's own.
    let is_internal = mode != Mode::Migration && begins(name, "sqlite_");
    (is(&of_build) || is_internal || is(&["load_extension", "fts", "rtree"])).then_some(OF_COPY)
}

fn of_read(mode: Mode, table: &str, column: &str) -> Option<&'static str> {
    let is_of_file =
        ["dbstat", "sqlite_dbpage", "sqlite_stmt"].iter().any(|it| table.eq_ignore_ascii_case(it));
    let is_page = mode == Mode::Command && begins(table, "sqlite_") && column == "rootpage";
    match mode {
        Mode::Operator | Mode::Reader => (table == KEYS && column == "result").then_some(ANSWERS),
        _ if is_of_file || is_page => Some(OF_COPY),
        Mode::Bookkeeping => (!begins(table, RESERVED)).then_some(OF_PROGRAM),
        Mode::Node | Mode::Command | Mode::Query | Mode::Migration => {
            begins(table, RESERVED).then_some(OWN)
        }
    }
}

fn of_write(mode: Mode, table: &str) -> Option<&'static str> {
    match mode {
        // SQLite asks this before it asks about a change of the schema. It refuses a direct write itself.
        _ if ["sqlite_master", "sqlite_temp_master"].contains(&table) => None,
        Mode::Bookkeeping => (!begins(table, RESERVED)).then_some(OF_PROGRAM),
        _ if begins(table, RESERVED) => Some(OWN),
        Mode::Query => Some(READ_ONLY),
        Mode::Operator | Mode::Reader => {
            Some("this statement writes. An admin can allow that with --write")
        }
        Mode::Command => begins(table, "sqlite_").then_some(SCHEMA),
        Mode::Node | Mode::Migration => None,
    }
}

fn begins(name: &str, start: &str) -> bool {
    name.get(..start.len()).is_some_and(|it| it.eq_ignore_ascii_case(start))
}
