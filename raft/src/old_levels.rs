//! The rules of entries below the [floor](protocol::level::FLOOR).
//!
//! No such entry is written, but the logs and archives of earlier releases have them. Each must do in a replay what it did
//! then. No other module of this crate knows what a level below the floor has brought.

use protocol::level::{Level, PAUSES, SOUND_TABLES};
use protocol::machine::Capabilities;
use protocol::machine::timers;

const MARKS_LEVEL: Level = 4;
const ROLLBACKS_LEVEL: Level = 13;

/// Whether the results of commands have marks, by which a replay is checked.
pub(crate) fn has_marks(level: Level) -> bool {
    level >= MARKS_LEVEL
}

/// Whether work that fails is kept. Below that level, it was dropped.
pub(crate) fn keeps_failed_work(level: Level) -> bool {
    level >= timers::LEVEL
}

/// Whether a pause takes its time out of the sessions. Below that level, it only says that time has passed.
pub(crate) fn has_pauses(level: Level) -> bool {
    level >= PAUSES
}

/// Whether a switch is remembered for rollbacks, and can be one.
pub(crate) fn has_rollbacks(level: Level) -> bool {
    level >= ROLLBACKS_LEVEL
}

/// Returns the level that a batch names for this state machine. Zero names none.
pub(crate) fn named_for(can: Capabilities, level: Level) -> Level {
    if can.has_keys() || can.has_tables && level >= SOUND_TABLES { level } else { 0 }
}
