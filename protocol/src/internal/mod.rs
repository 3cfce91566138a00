//! What only Outrigger's own crates need. Any release can change it.

pub mod orders;

use crate::level::Level;

/// From this level on, a cluster with tables runs each command once, and keeps what it wrote in the log.
pub const RESULTS_LEVEL: Level = 9;

/// From this level on, the SQL that writes to tables may use full-text search, savepoints and further functions.
pub const ORDINARY_SQL_LEVEL: Level = 10;

/// Begins the answer to a command that has failed, or was skipped. A program's own refusal is JSON.
pub const NOT_APPLIED: &str = "not applied: ";

/// Stands in the status of a program that does not start, while its tables are kept up to date.
pub const TABLES_GO_ON: &str = ". Its tables go on without it";
