//! Why a command or a query of a program with tables has changed nothing.
//!
//! The log, the session table and the idempotency keys store such a result as bytes. Its first bytes are its tag, so
//! they must never change. Only this module knows them.

use std::borrow::Cow;
use std::fmt;

use bytes::Bytes;

use super::Refusal;
use crate::machine::CommandResult;

/// The stored tag of [`Rejection::Failed`], for SQL that looks for such results.
pub const FAILED_TAG: &str = "not applied: ";
pub(crate) const PAUSED_TAG: &str = "paused: ";
pub(crate) const NO_ROOM_TAG: &str = "no room for writes: ";

/// A result that has changed nothing. Each text is for people.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Rejection<'a> {
    /// The program has meant to refuse it.
    Refused(Refusal),
    /// The command has raised an exception or broken a limit, or it was skipped.
    Failed(Cow<'a, str>),
    /// The same call works once an operator has acted.
    Paused(Cow<'a, str>),
    /// The same call works once the disk has room.
    NoRoom(Cow<'a, str>),
}

impl<'a> Rejection<'a> {
    /// Reads stored bytes. `None` if they have no tag, like the refusals of other state machines.
    pub fn decode(stored: &'a [u8]) -> Option<Self> {
        let after = |tag: &str| stored.strip_prefix(tag.as_bytes()).map(String::from_utf8_lossy);
        let failed = after(FAILED_TAG).map(Self::Failed);
        failed
            .or_else(|| after(PAUSED_TAG).map(Self::Paused))
            .or_else(|| after(NO_ROOM_TAG).map(Self::NoRoom))
            .or_else(|| Refusal::parse(stored).map(Self::Refused))
    }

    /// Returns the bytes to store.
    pub fn encode(&self) -> Bytes {
        self.to_string().into()
    }

    /// Returns what the client gets.
    pub fn into_result(self) -> CommandResult {
        CommandResult::Refused(self.encode())
    }
}

/// Writes the stored form, which people can read, too.
impl fmt::Display for Rejection<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Refused(refusal) => {
                f.write_str(&serde_json::to_string(refusal).expect("strings can be encoded"))
            }
            Self::Failed(reason) => write!(f, "{FAILED_TAG}{reason}"),
            Self::Paused(reason) => write!(f, "{PAUSED_TAG}{reason}"),
            Self::NoRoom(reason) => write!(f, "{NO_ROOM_TAG}{reason}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stored_bytes_keep_their_meaning() {
        let sold_out = Refusal::new("SoldOut", "paused: no seat");
        for (stored, rejection) in [
            (r#"{"error":"SoldOut","detail":"paused: no seat"}"#, Rejection::Refused(sold_out)),
            ("not applied: a bug", Rejection::Failed("a bug".into())),
            ("paused: by ann", Rejection::Paused("by ann".into())),
            ("no room for writes: full", Rejection::NoRoom("full".into())),
        ] {
            assert_eq!(rejection.encode(), stored);
            assert_eq!(Rejection::decode(stored.as_bytes()), Some(rejection));
        }
        assert_eq!(Rejection::decode(b"sold out"), None);
    }
}
