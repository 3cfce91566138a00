//! Serves a [`Machine`](crate::machine::Machine) to `raft`, in the same way for every state machine.
//!
//! ```text
//!   raft ══▶ rpc ─▶ worker ─▶ host ─▶ Machine
//! ```
//!
//! | module | content |
//! |---|---|
//! | [`rpc`] | one connection of `raft`: checks each call, and waits for its answer |
//! | [`worker`] | the queue of calls, the thread that takes them, and the syncs |
//! | [`host`] | the order of batches, gaps, fencing and snapshots. It does no I/O |

pub mod host;
pub mod rpc;
pub mod worker;
