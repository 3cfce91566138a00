//! Sends snapshots from the leader to nodes that are behind its log.
//!
//! ```text
//!  leader                                                  follower or learner
//!  core: InstallSnapshot ─▶ sender ── offer_snapshot ────▶ receiver
//!                             │    ◀── bytes it has ────     │
//!                             ├─── write_snapshot … ─────▶   ├─ incoming.part, checked
//!                             │                              └─ complete ─▶ core: SnapshotReceived
//!  core: SnapshotResponse ◀───┴─── install_snapshot ─────▶ core: the log starts after the snapshot
//! ```
//!
//! A transfer has its own connection, so that heartbeats do not wait for it. After an interruption
//! the sender asks how much has arrived, and resumes there, even if the receiver has restarted.
//!
//! A transfer sends the file as it is, so its id and length are enough to resume. Two nodes have
//! different files for the same entry, so a transfer starts again after a change of the leader.

mod receiver;
mod sender;

pub use self::receiver::Receiver;
pub use self::sender::{Senders, SendersContext};

#[cfg(test)]
mod tests;
