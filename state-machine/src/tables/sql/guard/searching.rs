//! The parts of a full-text search that differ between copies. A statement that writes must not use them.
//!
//! FTS5 computes a rank with the logarithm of the C library, whose last digit depends on the processor. The value of
//! `fts5_locale()` begins with random bytes of its connection, which only a search takes off again.
//!
//! The triggers that the tables already have are not judged, because their tables would otherwise take no write until a
//! migration. So a new trigger is judged by its migration.

use std::collections::BTreeSet;

use rusqlite::hooks::AuthAction;

use super::{Guard, Mode};

const RANK: &str = "this statement writes, and uses the rank of a search, whose last digit differs between processors. \
                    Read the rows in a statement of their own, and pass them as values";
const LOCALE: &str = "the value of fts5_locale() differs between copies, so it can be written only directly into a search. \
                      In a table, store the text and its locale in two columns";

/// A trigger, a view or a `WITH` by its name, or `None` for the statement itself.
type Place = Option<String>;

/// What the statement that SQLite prepares does with searches.
#[derive(Debug, Default)]
pub(super) struct Searching {
    has_rank: bool,
    calls_locale: BTreeSet<Place>,
    writes_search: BTreeSet<Place>,
}

impl Searching {
    /// Returns why the statement must not write.
    pub(super) fn denial(&self) -> Option<&'static str> {
        let strays = !self.writes_search.contains(&None)
            && !self.calls_locale.is_subset(&self.writes_search);
        self.has_rank.then_some(RANK).or(strays.then_some(LOCALE))
    }
}

impl Guard {
    #[allow(clippy::wildcard_enum_match_arm, reason = "the other actions do not concern a search")]
    pub(super) fn note_searching(&mut self, action: &AuthAction<'_>, place: Option<&str>) {
        let is_judged =
            self.mode == Mode::Command || self.mode == Mode::Migration && self.is_checked;
        if !is_judged
            || !self.semantics.judges_searches
            || place.is_some_and(|it| self.triggers.contains(it))
        {
            return;
        }
        let is_search = |table: &str| self.searches.contains(&table.to_ascii_lowercase());
        match *action {
            AuthAction::Read { table_name, column_name: "rank" } if is_search(table_name) => {
                self.searching.has_rank = true;
            }
            AuthAction::Function { function_name: "bm25" } => self.searching.has_rank = true,
            AuthAction::Function { function_name: "fts5_locale" } => {
                self.searching.calls_locale.insert(place.map(str::to_owned));
            }
            AuthAction::Insert { table_name } | AuthAction::Update { table_name, .. }
                if is_search(table_name) =>
            {
                self.searching.writes_search.insert(place.map(str::to_owned));
            }
            _ => {}
        }
    }
}
