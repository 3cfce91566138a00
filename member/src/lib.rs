//! The gossip daemon of Outrigger: finds the other members and detects failures.
//!
//! Its view is a hint: addresses and likely states. The views of two members can differ. During a
//! partition, each side sees only itself as alive. Elections and commits never use the view; only
//! the Raft log decides.
//!
//! No part of this crate is meant for users; see `docs/own-state/rust.md`.
//!
//! ```text
//!   UDP ─▶ sockets ─┐                                  ┌─▶ sockets ─▶ UDP
//!   time ───────────┼─▶ daemon (one loop) ─▶ Swim ─▶ ──┼─▶ report (log)
//!   raft ═▶ server ─┤   protocol without I/O, swim/    ├─▶ view ─▶ server ═▶ raft (watch)
//!   names ▶ seeds ──┘                                  └─▶ seeds, persistent_state (file)
//! ```
//!
//! - `protocol::member`: the RPCs, and how to connect.
//! - [`swim`]: the protocol, without I/O.
//! - [`codec`], [`encryption`]: format and encryption of datagrams.
//! - [`daemon`]: the event loop. It uses `sockets`, `seeds`, `server`, `persistent_state`, `store`,
//!   `advertised`, `peers` and `report`.
//! - [`settings`], `process`: the settings, and the whole process.

mod advertised;
#[cfg_attr(not(clippy), doc(hidden))]
pub mod codec;
#[cfg_attr(not(clippy), doc(hidden))]
pub mod daemon;
#[cfg_attr(not(clippy), doc(hidden))]
pub mod encryption;
mod peers;
mod persistent_state;
mod process;
mod report;
#[cfg_attr(not(clippy), doc(hidden))]
pub mod seeds;
mod server;
#[cfg_attr(not(clippy), doc(hidden))]
pub mod settings;
mod sockets;
#[cfg_attr(not(clippy), doc(hidden))]
pub mod store;
#[cfg_attr(not(clippy), doc(hidden))]
pub mod swim;
#[cfg_attr(not(clippy), doc(hidden))]
pub mod view;

pub use process::main;
