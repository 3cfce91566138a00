//! What a state machine can do.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::versions::Version;
use super::{KV_TYPE, PROGRAM_TYPE};
use crate::kv::command::Command;
use crate::level::{self, FIRST_OF_STORE, Level};

/// Ask this, and never compare the type of a state machine.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Capabilities {
    /// Who has written its rules, and where they run.
    pub kind: MachineKind,
    /// Highest level that it knows. `None` if its rules do not depend on the level.
    pub level: Option<Level>,
    /// The version of its program, if its node keeps versions.
    pub program: Option<Version>,
    /// It takes events and reviews.
    pub has_agenda: bool,
    /// It keeps [failed work](super::timers), and lists its timers.
    pub keeps_failed_work: bool,
    /// Its node keeps [tables](crate::tables) for it. Its queries run beside the commands.
    pub has_tables: bool,
}

/// The kinds of state machines.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum MachineKind {
    /// The built-in key-value store.
    Store,
    /// A user's program in a process of its own.
    Program,
    /// A user's type in Rust.
    #[default]
    InRust,
}

impl MachineKind {
    fn of(name: &str) -> Self {
        match name {
            KV_TYPE => Self::Store,
            PROGRAM_TYPE => Self::Program,
            _ => Self::InRust,
        }
    }
}

impl Capabilities {
    /// Returns what all state machines of this type and this build have in common. The log names only the type.
    pub fn of_type(name: &str) -> Self {
        let kind = MachineKind::of(name);
        let level = (kind != MachineKind::InRust).then_some(level::KNOWN);
        Self { kind, level, ..Self::default() }
    }

    /// Names the state machine of this type, for operators.
    pub fn describe(name: &str) -> String {
        match MachineKind::of(name) {
            MachineKind::Store => "the key-value store".to_owned(),
            MachineKind::Program => "an external program (-- PROGRAM)".to_owned(),
            MachineKind::InRust => format!("the state machine \"{name}\""),
        }
    }

    /// Whether it takes the commands of [`crate::kv`]. Its keys have the index of their last write.
    pub fn has_keys(self) -> bool {
        self.kind == MachineKind::Store
    }

    /// Whether it runs a user's rules. Only those can be slow, have effects, or give a checksum.
    pub fn has_user_code(self) -> bool {
        self.kind != MachineKind::Store
    }

    /// Whether those rules run in a further process, which the state machine watches.
    pub fn has_child_process(self) -> bool {
        self.kind == MachineKind::Program
    }

    /// Whether a command may add data. Nothing is known about the commands of users.
    pub fn needs_room(self, command: &Bytes) -> bool {
        self.has_user_code() || !Command::decode(command).is_ok_and(|it| !it.needs_room())
    }

    /// Returns why it must not get a command that was committed at this level. A store that knows a
    /// higher level might execute what older stores refuse, or have refused.
    pub fn refusal(self, command: &Bytes, level: Level) -> Option<String> {
        let level = level.max(FIRST_OF_STORE);
        self.level.filter(|known| self.has_keys() && *known > level)?;
        // Sizes are left to the store: a request of etcd that it refuses still begins the history.
        match Command::decode(command).map(|command| command.level_of_verbs()) {
            Ok(needed) if needed <= level => None,
            Ok(needed) => Some(level::lacking(needed, level)),
            Err(error) => Some(error.to_string()),
        }
    }
}
