//! Turns the texts of released messages into types.
//!
//! Released programs say their state in words, and read ours, so the words cannot change:
//! `proof/tests/messages/sentences.txt` records them. Decide by the types of this module.

mod machine;
mod node;

pub use machine::{Fault, MachineState};
pub use node::{Resignation, Role, Seat};
