//! Replicated state machines: the trait for your own, a durable key-value state machine, and the
//! process that serves them to raft.
//!
//! ```text
//!   raft ══▶ server ─▶ worker (queue, thread) ─▶ Host ─▶ Machine (Kv, Register, a program, or yours)
//! ```
//!
//! Each folder imports only from those below it.
//!
//! | folder | content |
//! |---|---|
//! | [`daemon`] | the process: its settings, its start and stop, and the trials of new versions |
//! | [`programs`] | a user's program as a state machine: its processes and its versions |
//! | [`tables`] | the database that the node keeps for a program with tables |
//! | [`server`] | answers the calls of `raft`, in the same way for every state machine |
//! | [`kv`] | the key-value store |
//! | [`machine`] | the trait `Machine`, what all state machines share, and [`register`] as an example |
//! | [`os`] | files, locks and executables |
//!
//! The contract with raft is in [`protocol::machine`].
//!
//! To write your own state machine in Rust, begin with [`state`]. If it has files of its own,
//! implement [`machine::Machine`], as [`register`] does, and pass it to [`open_and_serve`].

#[cfg_attr(not(clippy), doc(hidden))]
pub mod daemon;
pub mod kv;
pub mod machine;
#[cfg_attr(not(clippy), doc(hidden))]
pub mod os;
#[cfg_attr(not(clippy), doc(hidden))]
pub mod programs;
#[cfg(test)]
#[path = "../../proof/tests/messages/recorded.rs"]
mod recorded;
#[cfg_attr(not(clippy), doc(hidden))]
pub mod server;
#[cfg_attr(not(clippy), doc(hidden))]
pub mod tables;
#[cfg(test)]
mod test_support;

pub use daemon::entry_points::{main, open_and_serve, serve};
#[cfg_attr(not(clippy), doc(hidden))]
pub use daemon::trials::executable::{EXECUTABLE_VARIABLE, KEEPER_VARIABLE, has_versions};
#[cfg_attr(not(clippy), doc(hidden))]
pub use daemon::trials::service::LOAD_VARIABLE;
#[doc(inline)]
pub use machine::register;
#[cfg_attr(not(clippy), doc(hidden))]
pub use programs::own_state::Program;
#[doc(inline)]
pub use programs::own_state::state;
#[cfg_attr(not(clippy), doc(hidden))]
pub use programs::versions::needed_command;
#[cfg_attr(not(clippy), doc(hidden))]
pub use tables::{
    CHECKED_VARIABLE, WARNINGS_QUERY, bytes_of_tables, check_room, simulation::simulate_tables,
    step_to_edition,
};
