//! The consensus sidecar: agrees with the other nodes on the order of commands, and feeds them to a
//! state machine.
//!
//! ```text
//!                 ┌───────────────────── one raft process ─────────────────────┐
//!  raft-client ══▶│ api ─────▶ digest_entries ──┬─▶ wal (a thread) ── Synced ─┐│
//!  other nodes ══▶│            owns the core ◀──┼─────────────────────────────┘│
//!  curl ── HTTP ─▶│                             ├─▶ peer::peers ═══════════════╪══▶ other nodes
//!  member ◀══════▶│ membership                  └─▶ digest_commits ════════════╪══▶ state-machine
//!                 │                                 owns the sessions          │
//!                 └────────────────────────────────────────────────────────────┘
//! ```
//!
//! Double arrows are RPC. Single arrows are bounded queues, except that `digest_entries` calls
//! `digest_commits` directly. One event loop runs everything except the thread of the log.
//!
//! The core is plain Rust without I/O: an input in, an output out.
//!
//! ```
//! use raft::consensus::{Config, Input, Membership, NodeId, NodeInfo, Raft, Restored};
//!
//! let node = NodeId(1);
//! let seed = 1;
//! let raft = Raft::new(Config::new(node, seed), Restored::default());
//! let voters = Membership {
//!     voters: [node].into(),
//!     nodes: [(node, NodeInfo::default())].into(),
//!     ..Membership::default()
//! };
//! let (raft, output) = raft.step(Input::Bootstrap(voters));
//! assert!(output.persist.is_some(), "write this to your disk, then report Input::Synced");
//! # let _ = raft;
//! ```
//!
//! `examples/embedded_core.rs` runs three cores. The crate `replica` adds network and disk.
//! Only [`consensus`] and [`settings`] are meant for users; see `docs/own-state/rust.md`.
//!
//! A module imports only from the modules below it:
//!
//! | module | content |
//! |---|---|
//! | [`process`] | start, tasks, exit codes |
//! | [`settings`] | flags, environment variables and configuration file |
//! | [`offline`] | `raft log` and `raft snapshot` |
//! | [`api`] | the raft port, the HTTP port and the etcd port; below them the calls of clients, of the store and of operators |
//! | [`archive`] | backups and entries in a directory; the restore to a moment |
//! | [`peer`] | connections to other nodes and to `member` |
//! | [`pipeline`] | the two stages of every command, the link to the state machine |
//! | `checks` | whether the copy of this node is right: results, checksums, the entry that breaks the program |
//! | `control` | what watches the cluster and decides: level, upgrades, timers, quota and more |
//! | [`observe`] | what the node knows about itself: the reports that tasks share, its metrics, and its history |
//! | [`fatal`], `chores`, `sorted_queue` | what all tasks use |
//! | `intake` | where commands wait while the node has enough in progress |
//! | [`membership`] | identity of the node; which change of the members comes next |
//! | [`snapshots`] | the snapshot files |
//! | `shown`, [`session`], [`command`] | entries for people; the table that recognises retries; the header of an entry |
//! | `old_levels` | the rules by which entries below the floor are replayed |
//! | [`wal`] | the write-ahead log |
//! | [`consensus`] | Raft without I/O: elections, replication, membership changes |
//!
//! Start reading at [`consensus`], which depends on no other module. Continue with [`pipeline`].
//! [`process::run`] connects all parts.

#[cfg_attr(not(clippy), doc(hidden))]
pub mod api;
#[cfg_attr(not(clippy), doc(hidden))]
pub mod archive;
mod checks;
mod chores;
#[cfg_attr(not(clippy), doc(hidden))]
pub mod command;
pub mod consensus;
mod control;
#[cfg_attr(not(clippy), doc(hidden))]
pub mod fatal;
mod intake;
#[cfg_attr(not(clippy), doc(hidden))]
pub mod membership;
#[cfg_attr(not(clippy), doc(hidden))]
pub mod observe;
#[cfg_attr(not(clippy), doc(hidden))]
pub mod offline;
mod old_levels;
#[cfg_attr(not(clippy), doc(hidden))]
pub mod peer;
#[cfg_attr(not(clippy), doc(hidden))]
pub mod pipeline;
#[cfg_attr(not(clippy), doc(hidden))]
pub mod process;
#[cfg(test)]
#[path = "../../proof/tests/messages/recorded.rs"]
mod recorded;
#[cfg_attr(not(clippy), doc(hidden))]
pub mod session;
pub mod settings;
mod shown;
#[cfg_attr(not(clippy), doc(hidden))]
pub mod snapshots;
mod sorted_queue;
#[cfg_attr(not(clippy), doc(hidden))]
pub mod wal;

use std::time::{Duration, Instant};

pub use process::main;

/// Returns the context of a call that must end within `limit`.
fn deadline(limit: Duration) -> tarpc::context::Context {
    let mut context = tarpc::context::current();
    context.deadline = Instant::now() + limit;
    context
}

/// Returns a time in ticks, rounded up.
fn in_ticks(time: Duration, tick: Duration) -> u64 {
    u64::try_from(time.as_nanos().div_ceil(tick.as_nanos())).unwrap_or(u64::MAX)
}
