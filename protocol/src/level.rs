//! Levels: the log says which kinds of entries, formats and rules the cluster uses.
//!
//! New entries are written only at the [`FLOOR`] or above. Lower levels occur in stored data, and are only replayed.
//!
//! | level | new |
//! |---|---|
//! | 0 | everything of the releases without levels |
//! | 1 | the entries that raise the level and switch the program; formats 4 and 5 of the session table |
//! | 2 | [events](crate::machine::agenda); the entry that resumes effects; format 6 of the session table |
//! | 3 | in the key-value store: `EXPIRE`, the [requests of etcd](crate::etcd), and format 3 of its snapshot |
//! | 4 | checksums of results; format 7 of the session table; the events that repeat and drop failed work |
//! | 5 | in the key-value store: values of more than 1016 KiB, and commands of more than 1 MiB |
//! | 6 | callers in entries; the entries about access and operations; format 8 of the session table |
//! | 7 | time that counts against no lease or session; in the key-value store: a limit for the history, and format 4 of its snapshot |
//! | 8 | for tables: pages with checksums, and the corrected rules of SQL, migrations and idempotency keys; the entries for the result of an operator's SQL and for certificates with the role `monitor`; in the key-value store: leases listed by their end |
//! | 9 | for tables: a command runs once. The entry at which results begin, result entries, and format 9 of the session table |
//! | 10 | for tables: full-text search, savepoints, further functions, and migrations as other tools write them |
//! | 11 | for tables: the edits of operators, which are scripts of SQL, imports and purges |
//! | 12 | for tables: workflows, the edits for workflows and timers, and effects whose id follows from their cause |
//! | 13 | for tables: editions, steps of 256 KiB, pauses, rollbacks, keys of effects, and corrected rules for workflows, values and SQL |
//! | 14 | for tables: the functions of SQL that make ordinary arithmetic on amounts exact. The entries for the fence and for commits, and format 10 of the session table |
//! | 15 | for tables: a refusal that the author has not raised makes failed work, a late success wins a race, timers take turns with commands, a corrected clock repeats nothing, migrations are rewritten for amounts, and `least` and `greatest` exist. For all programs: the entry that refuses a version |

use serde::{Deserialize, Serialize};

/// A row of the table above. A program that knows a level knows all lower ones.
pub type Level = u16;

/// Highest level that this build knows.
pub const KNOWN: Level = 15;

/// Lowest level at which entries are written. A leader that finds a lower one raises it to this level with one entry.
pub const FLOOR: Level = 14;

/// What to do about nodes that cannot run beside this release. It is a sentence without its full stop.
pub const STOP_ALL_NODES: &str = "Stop all nodes, install this release on each, run `outrigger level release` on each, \
                                  and start them again";

/// From this level on, only time with a leader and a steady clock counts against leases and sessions.
#[doc(hidden)]
pub const PAUSES: Level = 7;

/// The history of the key-value store has outlines from this level on, and its limit can be set.
#[doc(hidden)]
pub const RETENTION: Level = 7;

/// The entries for tables name their level from this one on. It brings pages with checksums, and corrected rules.
#[doc(hidden)]
pub const SOUND_TABLES: Level = 8;

/// The key-value store is the same up to this level, whichever level it names.
pub const FIRST_OF_STORE: Level = 2;

/// What a node says about levels.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LevelStatus {
    /// Highest committed level that the node has heard of. In a greeting: that its own log or
    /// snapshot names.
    pub cluster: Level,
    /// Highest level that its `raft` and its state machine both know. `None` until the state
    /// machine attaches for the first time. In a greeting: 0 while an operator holds the level there.
    pub known: Option<Level>,
}

/// Returns why a command is refused.
#[doc(hidden)]
pub fn lacking(needed: Level, cluster: Level) -> String {
    format!(
        "this command needs level {needed}, but the cluster has level {cluster}: upgrade all nodes, and release the level if you hold it"
    )
}
