//! State machines that own their state: a program without tables, and the trait `State` in Rust.
//!
//! Both get repairs, but no features. No command of a program with tables comes
//! here: the test of the layers keeps `program`, `tables` and `with_tables` from importing this module.
//!
//! | module | content |
//! |---|---|
//! | `program` | the program as a `Machine`: sends it entries and queries, saves and restores its state |
//! | `held` | what is known about the state in one process; the messages about its failed work |
//! | `snapshot` | the state of a program as a stream of bytes |
//! | `timing` | time limits that follow the speed of the commands; when a snapshot is due |
//! | [`state`] | the trait `State`, which users know as `state_machine::state` |

mod held;
mod program;
mod snapshot;
pub mod state;
mod timing;

pub use program::Program;
