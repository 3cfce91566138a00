//! What a state machine can do, as it says in the name and the version of its [`Info`].
//!
//! The version has a suffix for each capability: `0.1.3+level.3+queries+agenda+call.apply`.
//!
//! [`Info`]: crate::machine::Info

use bytes::Bytes;

use crate::kv::command::Command;
use crate::level::{self, FIRST_OF_STORE, Level};
use crate::machine::versions::Version;
use crate::machine::{KV_TYPE, PROGRAM_TYPE, agenda, queries};

const APPLY_CALL: &str = "call.apply";
const DESCRIBE_CALL: &str = "call.describe";
const TIMERS_CALL: &str = "call.timers";
const OBSERVING_CALLS: &str = "call.observe";
const TIMERS: &str = "timers";
const TABLES: &str = "tables";
const CALLERS: &str = "callers";

/// Ask this, and never compare the type of a state machine.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
#[allow(clippy::struct_excessive_bools, reason = "each is announced by itself")]
pub struct Capabilities {
    /// Highest level that it knows. `None` if its rules do not depend on the level.
    pub level: Option<Level>,
    /// The version of its program, if its node keeps versions.
    pub program: Option<Version>,
    /// It takes events and reviews.
    pub has_agenda: bool,
    /// It takes [`queries::Queries`].
    pub takes_many_reads: bool,
    /// It takes [`Call::Apply`](crate::machine::calls::Call::Apply).
    pub takes_apply_call: bool,
    /// It takes [`Call::Describe`](crate::machine::calls::Call::Describe).
    pub takes_describe_call: bool,
    /// It takes [`Call::Timers`](crate::machine::calls::Call::Timers).
    pub takes_timers_call: bool,
    /// It takes [`Call::AwaitWrites`](crate::machine::calls::Call::AwaitWrites) and
    /// [`Call::Functions`](crate::machine::calls::Call::Functions), if it has tables.
    pub takes_observing_calls: bool,
    /// It keeps [failed work](crate::machine::timers), and lists its timers.
    pub keeps_failed_work: bool,
    /// Its node keeps [tables](crate::machine::tables) for it. Its queries run beside the commands.
    pub has_tables: bool,
    /// It takes the [callers](crate::machine::entries::EntryBlob::callers) of entries.
    pub takes_callers: bool,
    kind: Kind,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Kind {
    Store,
    Program,
    #[default]
    InRust,
}

impl Capabilities {
    /// Reads what a state machine has said.
    pub fn of(name: &str, version: &str) -> Self {
        let kind = Self::of_type(name).kind;
        let has = |call| version.split('+').skip(1).any(|suffix| suffix == call);
        Self {
            level: match kind {
                Kind::Store => Some(level::of_store(version)),
                Kind::Program => Some(level::named_in(version)),
                Kind::InRust => None,
            },
            program: Version::named_in(version),
            has_agenda: agenda::is_announced(version),
            takes_many_reads: queries::is_announced(version),
            takes_apply_call: has(APPLY_CALL),
            takes_describe_call: has(DESCRIBE_CALL),
            takes_timers_call: has(TIMERS_CALL),
            takes_observing_calls: has(OBSERVING_CALLS),
            keeps_failed_work: has(TIMERS),
            has_tables: has(TABLES),
            takes_callers: has(CALLERS),
            kind,
        }
    }

    /// Returns what all state machines of this type have in common. The methods need no more.
    pub fn of_type(name: &str) -> Self {
        let kind = match name {
            KV_TYPE => Kind::Store,
            PROGRAM_TYPE => Kind::Program,
            _ => Kind::InRust,
        };
        Self { kind, ..Self::default() }
    }

    /// Returns the version with which a state machine of this build announces its capabilities.
    pub fn announce(
        name: &str,
        version: &str,
        has_agenda: bool,
        program: Option<Version>,
    ) -> String {
        let version = match Self::of_type(name).kind {
            // The queries of other state machines can be slow, and must not wait for each other.
            Kind::Store => format!("{version}{}", queries::MARK),
            Kind::Program => level::added_to(version),
            Kind::InRust => version.to_owned(),
        };
        let version = if has_agenda { version + agenda::MARK } else { version };
        program.map(|it| it.added_to(&version)).unwrap_or(version)
    }

    /// Adds the suffixes of all calls to a version. Only the server that answers them may do so: a
    /// released program can serve a host with a server of its own.
    pub fn announce_calls(version: &mut String) {
        add(version, &format!("+{APPLY_CALL}+{DESCRIBE_CALL}+{TIMERS_CALL}+{OBSERVING_CALLS}"));
    }

    /// Adds the suffix of a state machine that keeps failed work.
    pub fn announce_timers(version: &mut String) {
        add(version, &format!("+{TIMERS}"));
    }

    /// Adds the suffix of a program with tables.
    pub fn announce_tables(version: &mut String) {
        add(version, &format!("+{TABLES}"));
    }

    /// Adds the suffix of a state machine that wants to know who has called.
    pub fn announce_callers(version: &mut String) {
        add(version, &format!("+{CALLERS}"));
    }

    /// Names the state machine of this type, for operators.
    pub fn describe(name: &str) -> String {
        match Self::of_type(name).kind {
            Kind::Store => "the key-value store".to_owned(),
            Kind::Program => "an external program (-- PROGRAM)".to_owned(),
            Kind::InRust => format!("the state machine \"{name}\""),
        }
    }

    /// Whether it takes the commands of [`crate::kv`]. Its keys have the index of their last write.
    pub fn has_keys(self) -> bool {
        self.kind == Kind::Store
    }

    /// Whether it runs a user's rules. Only those can be slow, have effects, or give a checksum.
    pub fn has_user_code(self) -> bool {
        self.kind != Kind::Store
    }

    /// Whether those rules run in a further process, which the state machine watches.
    pub fn has_child_process(self) -> bool {
        self.kind == Kind::Program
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

fn add(version: &mut String, suffixes: &str) {
    // Released programs look for the suffix of the program only at the end.
    let end = Version::named_in(version).and(version.rfind('+')).unwrap_or(version.len());
    version.insert_str(end, suffixes);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn announced_capabilities_are_read_again_and_released_versions_have_no_call() {
        let program = Some(Version(7));
        let mut new = Capabilities::announce(PROGRAM_TYPE, "1", true, program);
        assert!(!Capabilities::of(PROGRAM_TYPE, &new).takes_apply_call, "a host has no calls");
        Capabilities::announce_timers(&mut new);
        Capabilities::announce_calls(&mut new);
        let new = Capabilities::of(PROGRAM_TYPE, &new);
        assert_eq!((new.level, new.program), (Some(level::KNOWN), program));
        assert!(new.has_agenda && new.takes_apply_call && !new.takes_many_reads);
        let released = Capabilities::of(KV_TYPE, "0.1.0+level.3+queries+agenda");
        assert!(released.has_agenda && released.takes_many_reads && !released.takes_apply_call);
        assert!(new.takes_describe_call && !released.takes_describe_call);
        assert!(new.takes_timers_call && !released.takes_timers_call);
        assert!(new.keeps_failed_work && !released.keeps_failed_work);
    }
}
