//! Messages between the processes of Outrigger, and code that all daemons share.
//!
//! | module | content |
//! |---|---|
//! | [`wire`] | connections: endpoints, the hello, the codec |
//! | [`machine`] | RPCs from `raft` to a state machine |
//! | `tables` | what only a program with tables needs: its commands, its refusals, and running them once |
//! | [`member`] | RPCs of the gossip daemon |
//! | [`client`] | RPCs from clients to `raft` |
//! | [`kv`] | commands and answers of the key-value store |
//! | [`etcd`] | revisions, leases and history of that store, in the messages of etcd's API |
//! | [`level`] | which entries, formats and rules a cluster uses |
//! | `compat` | what the texts in messages mean |
//! | `internal` | what only Outrigger's own crates need |
//! | `release` | the number of this release, and its commit |
//! | [`keys`] | the key that all nodes of a cluster share |
//! | [`token`] | rights of clients on other machines; how a new node gets the key |
//! | [`settings`] | settings of a daemon, its log, and their reload by SIGHUP |
//! | [`spelling`], [`hex`] | the right name for a misspelt one; bytes as hexadecimal digits |
//! | [`text_file`] | reads the files that people write |
//! | [`large_file`] | writes and deletes large files without stalling the disk |
//! | [`backoff`] | pauses between retries |
//! | [`shortage`] | no free file descriptor, memory or thread |
//! | [`task`] | starts tasks, with less work for the compiler |
//! | [`warning_throttle`] | repeated warnings, logged once a minute |
//!
//! The RPCs between `raft` processes are in the `raft` crate. They use the types of its consensus
//! core.
//!
//! `docs/own-state/rust.md` says which modules are meant for users.

#[cfg_attr(not(clippy), doc(hidden))]
pub mod backoff;
pub mod client;
#[doc(hidden)]
pub mod compat;
pub mod etcd;
#[cfg_attr(not(clippy), doc(hidden))]
pub mod hex;
#[cfg_attr(not(clippy), doc(hidden))]
pub mod internal;
pub mod keys;
pub mod kv;
#[cfg_attr(not(clippy), doc(hidden))]
pub mod large_file;
#[cfg_attr(not(clippy), doc(hidden))]
pub mod level;
pub mod machine;
#[cfg_attr(not(clippy), doc(hidden))]
pub mod member;
#[doc(hidden)]
pub mod release;
pub mod settings;
#[cfg_attr(not(clippy), doc(hidden))]
pub mod shortage;
#[cfg_attr(not(clippy), doc(hidden))]
pub mod spelling;
mod system;
#[cfg_attr(not(clippy), doc(hidden))]
pub mod tables;
#[cfg_attr(not(clippy), doc(hidden))]
pub mod task;
#[cfg_attr(not(clippy), doc(hidden))]
pub mod text_file;
pub mod token;
#[cfg_attr(not(clippy), doc(hidden))]
pub mod warning_throttle;
#[cfg_attr(not(clippy), doc(hidden))]
pub mod wire;
mod worded;

/// Returns the wall clock, in milliseconds since 1970.
pub fn wall_clock_ms() -> u64 {
    let time = std::time::UNIX_EPOCH.elapsed().unwrap_or_default();
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}
