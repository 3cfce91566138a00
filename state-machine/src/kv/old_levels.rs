//! What the commands of the store have meant at each level. No other file of the store names a level.
//!
//! Each copy executes each command, so an entry of an old log must get the result that it got then, also if that was a refusal.

use protocol::kv::command::{Command, max_value_bytes};
use protocol::level::{self, Level};

/// The rules of the store that have changed with a level.
#[derive(Clone, Copy, Debug)]
pub(super) struct Semantics {
    pub(super) max_value_bytes: usize,
    /// The history has outlines, and the log sets its limit.
    pub(super) has_retention: bool,
    /// Leases are listed by their end, as in etcd. Otherwise the order is that of their ids.
    pub(super) lists_leases_by_end: bool,
}

impl Semantics {
    /// For all that is no entry of the log, such as a query.
    pub(super) fn present() -> Self {
        Self::of(level::KNOWN)
    }

    pub(super) fn of(level: Level) -> Self {
        Self {
            max_value_bytes: max_value_bytes(level),
            has_retention: level >= level::RETENTION,
            lists_leases_by_end: level >= level::SOUND_TABLES,
        }
    }
}

/// Whether the store keeps versions, leases and a history from this command on. The first releases knew no such command.
pub(super) fn begins_history(command: &Command) -> bool {
    command.level_of_verbs() >= protocol::etcd::LEVEL
}
