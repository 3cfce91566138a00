//! What only Outrigger's own crates need. Any release can change it.

pub mod orders;

use crate::level::{self, Level};

/// From this level on, a cluster with tables runs each command once, and keeps what it wrote in the log.
///
/// The level is not released: [`level::KNOWN`] is still below it, so its entries and rules can change.
pub const RESULTS_LEVEL: Level = 9;

/// Begins the answer to a command that has failed, or was skipped. A program's own refusal is JSON.
pub const NOT_APPLIED: &str = "not applied: ";

/// Returns the highest level that this process offers to its cluster.
pub fn known_level() -> Level {
    level::offered()
}
