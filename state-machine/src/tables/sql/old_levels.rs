//! What an entry and its SQL have meant at each level. It belongs to [`old_levels`](crate::tables::old_levels), but is here because
//! every room asks for it. No other file of the tables names an old level.
//!
//! New entries have [`Semantics::PRESENT`], and so has all that only reads. Older semantics serve two kinds of stored entries:
//!
//! - Up to level 8, the log has only the command. Each copy runs it, and marks check its result, so even the text of an error
//!   must stay as it was.
//! - From level 9 to 13, the log has the writes. Each copy repeats the migrations, the statements and the steps of imports, and
//!   must get the rows that the leader got.

use protocol::level::{self, Level};

/// The rules that have changed with a level. Each is true for new entries.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(clippy::struct_excessive_bools, reason = "independent facts")]
pub(crate) struct Semantics {
    /// `$2` is the second value, wherever it stands in a statement.
    pub(crate) numbers_parameters: bool,
    /// A statement with `RETURNING` changes nothing if the node rejects its rows.
    pub(crate) undoes_rejected_writes: bool,
    /// The node's functions of times and random numbers take each argument that those of SQLite take.
    pub(crate) converts_arguments: bool,
    /// The arguments of an idempotency key are compared without rounding long numbers.
    pub(crate) compares_keys_exactly: bool,
    /// A migration with a flaw is refused.
    pub(crate) checks_migrations: bool,
    /// A migration can be longer than a row, because the tables keep its summary.
    pub(crate) summarizes_long_migrations: bool,
    /// The program is told the level of each run.
    pub(crate) names_level: bool,
    /// An idempotency key does not keep a refusal for a backlog.
    pub(crate) forgets_overloads: bool,

    /// The leader runs a command for all, and its writes are in the log. A library may then blame its machine for an error.
    pub(crate) logs_writes: bool,

    /// Searches, savepoints, counters, the functions of mathematics and decimals, and migrations as other tools write them.
    pub(crate) is_ordinary: bool,

    /// The functions that round and divide decimals, and those for letters.
    pub(crate) has_rounding_functions: bool,
    /// A statement that writes must not use the rank or the locale of a search.
    pub(crate) judges_searches: bool,
    /// A counter of `AUTOINCREMENT` that is stored as a text counts as its number.
    pub(crate) casts_counters: bool,
    /// An import into an empty table builds most indexes after its last row.
    pub(crate) defers_indexes: bool,
    /// In a merge, a table without a key can get new ids, a part can have generated columns, and a part can undo `SET DEFAULT`.
    pub(crate) merges_all_links: bool,

    /// Statements are rewritten to be exact for amounts, and the functions for that exist.
    pub(crate) has_exact_amounts: bool,
    /// A new migration is refused for a habit of another database, and if it must be rewritten before its level allows that.
    pub(crate) refuses_traps: bool,
    /// After migrations, only the rows that they can have broken are checked.
    pub(crate) checks_only_changed_tables: bool,
    /// New migrations are refused for a loss, or for a view or a trigger that does not work. Only the leader checks that, and
    /// a refusal writes nothing, so it need not wait for the nodes of 0.1.22.
    pub(crate) refuses_damage: bool,

    /// A statement is refused for a cast that means something else in SQLite than in other databases.
    pub(crate) refuses_wrong_casts: bool,
    /// The functions `least` and `greatest` exist.
    pub(crate) has_extremes: bool,
    /// New migrations are rewritten to be exact for amounts. A node of 0.1.22 would run the text as it is written.
    pub(crate) rewrites_migrations: bool,
}

impl Semantics {
    pub(crate) const PRESENT: Self = Self::of(level::KNOWN);

    pub(crate) const fn of(level: Level) -> Self {
        Self {
            numbers_parameters: level >= 8,
            undoes_rejected_writes: level >= 8,
            converts_arguments: level >= 8,
            compares_keys_exactly: level >= 8,
            checks_migrations: level >= 8,
            summarizes_long_migrations: level >= 8,
            names_level: level >= 8,
            forgets_overloads: level >= 8,

            logs_writes: level >= 9,

            is_ordinary: level >= 10,

            has_rounding_functions: level >= 13,
            judges_searches: level >= 13,
            casts_counters: level >= 13,
            defers_indexes: level >= 13,
            merges_all_links: level >= 13,

            has_exact_amounts: level >= 14,
            refuses_traps: level >= 14,
            checks_only_changed_tables: level >= 14,
            refuses_damage: level >= 14,

            refuses_wrong_casts: level >= 15,
            has_extremes: level >= 15,
            rewrites_migrations: level >= 15,
        }
    }
}

impl Default for Semantics {
    fn default() -> Self {
        Self::PRESENT
    }
}
