//! Replicated state machines: the trait for your own, a durable key-value state machine, and the
//! process that serves them to raft.
//!
//! ```text
//!   raft ══▶ server ─▶ worker (queue, thread) ─▶ Host ─▶ Machine (Kv, Register, Program, or yours)
//! ```
//!
//! | module | content |
//! |---|---|
//! | [`state`] | the small trait `State`, with timers and effects; its `Simulation` for tests |
//! | [`machine`] | the full trait `Machine` |
//! | [`host`] | order, gaps, fencing and snapshots: the same for every state machine |
//! | `mishaps` | timers and outcomes that have failed or were refused; the rebuild without them |
//! | `checksum` | the checksum of a state, by which copies are compared |
//! | [`attachment`] | the owner of a state machine's data |
//! | `repair` | sets damaged data aside, so that raft rebuilds it |
//! | [`kv`], [`register`] | two state machines |
//! | `tables` | the database that the node keeps for a program with tables |
//! | [`bindings`] | programs in other languages |
//! | `versions` | the copies of a program's versions, and their trials |
//! | [`worker`], [`server`], [`daemon`], [`settings`], `process`, `any_machine` | the process |
//!
//! The contract with raft is in [`protocol::machine`].
//!
//! To write your own state machine in Rust, begin with [`state`]. If it has files of its own,
//! implement [`machine::Machine`], as [`register`] does, and pass it to [`open_and_serve`].

mod any_machine;
#[cfg_attr(not(clippy), doc(hidden))]
pub mod attachment;
#[cfg_attr(not(clippy), doc(hidden))]
pub mod bindings;
mod checksum;
mod crash_point;
#[cfg_attr(not(clippy), doc(hidden))]
pub mod daemon;
mod daemon_error;
mod directory_lock;
mod executable;
mod files;
#[cfg_attr(not(clippy), doc(hidden))]
pub mod host;
pub mod kv;
pub mod machine;
mod mishaps;
mod mutex;
mod process;
#[cfg(test)]
#[path = "../../proof/tests/messages/recorded.rs"]
mod recorded;
pub mod register;
mod repair;
#[cfg_attr(not(clippy), doc(hidden))]
pub mod server;
#[cfg_attr(not(clippy), doc(hidden))]
pub mod settings;
pub mod state;
mod tables;
#[cfg(test)]
mod test_support;
mod trials;
mod versions;
#[cfg_attr(not(clippy), doc(hidden))]
pub mod worker;

pub use process::{main, open_and_serve, serve};
#[cfg_attr(not(clippy), doc(hidden))]
pub use tables::{
    CHECKED_VARIABLE, WARNINGS_QUERY, bytes_of_tables, check_room, simulation::simulate_tables,
};
#[cfg_attr(not(clippy), doc(hidden))]
pub use trials::executable::{EXECUTABLE_VARIABLE, KEEPER_VARIABLE, has_versions};
#[cfg_attr(not(clippy), doc(hidden))]
pub use trials::service::LOAD_VARIABLE;
#[cfg_attr(not(clippy), doc(hidden))]
pub use versions::needed_command;
