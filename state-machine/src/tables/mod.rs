//! Programs with tables: the node keeps the data in SQLite, and the program has only `Rules`.
//!
//! ```text
//!  entries ─▶ once, batch ─▶ entry ─ run ─▶ the program
//!               │                            │ statements, timers, effects
//!               │ writes                     ▼
//!               ▼                           run ─▶ sql, work ─▶ tables.sqlite ◀─ queries, copies
//!            the log ─▶ repeat ─────────────────────▲
//! ```
//!
//! The code has ten rooms. A room imports only from the rooms below it. The `mod.rs` of a room lists its files.
//!
//! | room | content |
//! |---|---|
//! | `sources` | outside of a node: the files that `outrigger import` reads, and the past rows for `bring-back` |
//! | `tools` | outside of a node: the tests of a program, and exports |
//! | `entries` | `Tables`, which applies the entries of the log |
//! | `old_levels` | what only stored data of earlier releases needs |
//! | `storage` | the file: its formats, syncs, snapshots and restores, and the search for damage |
//! | `reads` | what other threads read, on connections of their own |
//! | `work` | one call of the program; timers, effects, workflows and idempotency keys, as rows |
//! | `schema` | what a program declares: its functions, migrations, schedules and edition |
//! | `import` | rows from outside, on their way into the tables |
//! | `sql` | a connection whose statements do the same on all copies |
//!
//! The node's own tables begin with `outrigger_`. `user_version` names their format.

mod entries;
mod import;
mod old_levels;
mod reads;
mod schema;
pub mod sources;
mod sql;
mod storage;
#[cfg(test)]
mod tests;
mod tools;
mod work;

pub use self::entries::note_trial;
pub(crate) use self::entries::{Fault, has_time};
pub(crate) use self::entries::{RunOptions, Tables};
pub use self::reads::queries::WARNINGS_QUERY;
pub(crate) use self::reads::{Database, Reader, query_failed};
pub(crate) use self::schema::editions::KNOWN as EDITION;
pub use self::schema::editions::step_to_edition;
pub use self::schema::migrations::CHECKED_VARIABLE;
pub(crate) use self::schema::{CheckedMigrations, Declaration, Stray, of_node};
pub use self::sql::describe_writes;
pub use self::sql::disk::{bytes_of_tables, check_room};
pub(crate) use self::sql::{advice::warn_once, disk::DIRECTORY};
pub use self::storage::{KIND as SNAPSHOT_OF_TABLES, share_base};
pub use self::tools::export::{ExportError, export};
pub use self::tools::logged::{Logged, PlannedEffect};
pub(crate) use self::tools::simulation;
pub use self::work::later_effects::writes_of_later_effects;
pub(crate) use self::work::{
    Broken, EffectOptions, End, MAX_LINE_BYTES, OneRequest, QUERY_LIMIT, Remarks, Reply, Rules,
    Run, Said, even_null, long_result, numbers::Ending, replaced::Replaced, request,
};
