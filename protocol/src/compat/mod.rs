//! Turns the texts of messages into types.
//!
//! The processes of release 0.1.22 say their state in words, and read ours during an upgrade, so the words cannot change:
//! `proof/tests/messages/sentences.txt` records them. Decide by the types of this module.

mod machine;
mod node;
mod refusals;
mod words;

pub use machine::{Fault, MachineState, is_error_line, is_place_of_panic, is_sync};
pub use node::{MEMBER_CONNECTED, Resignation, Role, Seat, finds_peers};
pub(crate) use refusals::REPLACED;
pub use refusals::{NOT_ALLOWED, lacks_leader};
pub use words::{
    ProgramLine, UnsupportedType, VersionRefusal, advice_for_executable, lacks_effect, log_message,
};

pub use crate::worded::Worded;
