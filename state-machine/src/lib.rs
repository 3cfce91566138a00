//! Replicated state machines: the trait for your own, a durable key-value state machine, and the
//! process that serves them to raft.
//!
//! ```text
//!   raft ══▶ server ─▶ worker (queue, thread) ─▶ Host ─▶ Machine (Kv, Register, a program, or yours)
//! ```
//!
//! | module | content |
//! |---|---|
//! | [`state`] | the small trait `State`, with timers and effects; its `Simulation` for tests |
//! | [`machine`] | the full trait `Machine` |
//! | `runs_once` | what tables can do beyond that trait: run entries on the leader, and repeat their writes |
//! | [`host`] | order, gaps, fencing and snapshots: the same for every state machine |
//! | `mishaps` | timers and outcomes that have failed or were refused; the rebuild without them |
//! | `replaced` | how often the processes of a program were replaced for a leak |
//! | `checksum` | the checksum of a state, by which copies are compared |
//! | [`attachment`] | the owner of a state machine's data |
//! | `repair` | sets damaged data aside, so that raft rebuilds it |
//! | [`kv`], [`register`] | two state machines |
//! | `tables` | the database that the node keeps for a program with tables |
//! | `versions`, `executable` | the copies of a program's versions; the file that a command names |
//! | `program` | a program in another language as a child process: its start, its pipe, its effect workers |
//! | `with_tables` | a program and its tables as a `Machine` |
//! | `own_state` | a program that owns its state as a `Machine`, and the code of [`state`]; it gets only repairs |
//! | `any_program` | chooses between these two when the program has answered `hello` |
//! | `trials` | offers new versions, and runs them beside the present one |
//! | [`worker`], [`server`], [`daemon`], [`settings`], `process` | the process |
//! | `any_machine`, `daemon_error`, `directory_lock` | its one type for all state machines, its errors, and its lock |
//!
//! The contract with raft is in [`protocol::machine`].
//!
//! To write your own state machine in Rust, begin with [`state`]. If it has files of its own,
//! implement [`machine::Machine`], as [`register`] does, and pass it to [`open_and_serve`].

#[cfg_attr(not(clippy), doc(hidden))]
pub mod any_machine;
mod any_program;
#[cfg_attr(not(clippy), doc(hidden))]
pub mod attachment;
mod checksum;
mod crash_point;
#[cfg_attr(not(clippy), doc(hidden))]
pub mod daemon;
mod daemon_error;
mod directory_lock;
#[cfg_attr(not(clippy), doc(hidden))]
pub mod executable;
mod files;
#[cfg_attr(not(clippy), doc(hidden))]
pub mod host;
pub mod kv;
pub mod machine;
mod mishaps;
mod mutex;
mod own_state;
mod process;
#[cfg_attr(not(clippy), doc(hidden))]
pub mod program;
#[cfg(test)]
#[path = "../../proof/tests/messages/recorded.rs"]
mod recorded;
pub mod register;
mod repair;
mod replaced;
#[cfg_attr(not(clippy), doc(hidden))]
pub mod runs_once;
#[cfg_attr(not(clippy), doc(hidden))]
pub mod server;
#[cfg_attr(not(clippy), doc(hidden))]
pub mod settings;
#[cfg_attr(not(clippy), doc(hidden))]
pub mod tables;
#[cfg(test)]
mod test_support;
mod trials;
mod versions;
mod with_tables;
#[cfg_attr(not(clippy), doc(hidden))]
pub mod worker;

#[cfg_attr(not(clippy), doc(hidden))]
pub use own_state::Program;
#[doc(inline)]
pub use own_state::state;
pub use process::{main, open_and_serve, serve};
#[cfg_attr(not(clippy), doc(hidden))]
pub use tables::{
    CHECKED_VARIABLE, WARNINGS_QUERY, bytes_of_tables, check_room, simulation::simulate_tables,
    step_to_edition,
};
#[cfg_attr(not(clippy), doc(hidden))]
pub use trials::executable::{EXECUTABLE_VARIABLE, KEEPER_VARIABLE, has_versions};
#[cfg_attr(not(clippy), doc(hidden))]
pub use trials::service::LOAD_VARIABLE;
#[cfg_attr(not(clippy), doc(hidden))]
pub use versions::needed_command;
