//! A package that the program loads. It is no part of the program's version.

use protocol::kv::command::Command;

/// The reason with which [`Package::New`] refuses a command.
pub const PACKAGE_REFUSAL: &str = "the new package refuses it";
/// For each command that it refuses, the state gets a key: this text, and the index.
const REFUSED: &str = "refused ";

/// The release of the package.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Package {
    /// Changes nothing.
    #[default]
    Old,
    /// Refuses some commands.
    New {
        /// Only later entries.
        after: u64,
        /// Only multiples of this number.
        every: u64,
    },
}

impl Package {
    /// Returns the command that runs in place of the one at this entry, if that is refused.
    pub(super) fn replacement(self, index: u64) -> Option<Command> {
        let Self::New { after, every } = self else { return None };
        (index > after && index.is_multiple_of(every))
            .then(|| Command::Put { key: format!("{REFUSED}{index}").into(), value: "".into() })
    }

    /// Returns the entry whose refusal has added this key.
    pub fn refused_entry(key: &[u8]) -> Option<u64> {
        str::from_utf8(key.strip_prefix(REFUSED.as_bytes())?).ok()?.parse().ok()
    }
}
