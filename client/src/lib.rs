//! Client of an Outrigger cluster: commands and reads for any state machine, and commands of the
//! built-in key-value state machine.
//!
//! ```no_run
//! # async fn example() -> Result<(), Box<dyn std::error::Error>> {
//! use raft_client::{Client, Options};
//!
//! let client = Client::new(Options::new(vec!["127.0.0.1:6004".parse()?]));
//! client.put("pizzatoppings", "peporoni peppr cheddar").await?;
//! assert!(client.get("pizzatoppings").await?.result.is_some());
//! let visits = client.incr("visits", 1).await?;
//! println!("visit {:?} stands at index {} of the log", visits.result, visits.index);
//! # Ok(())
//! # }
//! ```
//!
//! The client retries a request until its deadline: after broken connections, during elections, and
//! while nodes are busy. All attempts of a command have the same session and sequence number
//! ([`CommandId`]), so the cluster applies the command once. If the outcome is unknown at the
//! deadline, the [`Error`] says so. A leader that only takes long gets no second attempt.
//!
//! | module | content |
//! |---|---|
//! | `client`, `kv` | requests, and commands of the key-value state machine |
//! | `changes` | watches of keys |
//! | `recent` | reads of a known age |
//! | `operation`, `quarantine` | leadership transfer, removal of nodes, snapshots, skipped entries |
//! | `session` | sessions and sequence numbers |
//! | `renewal` | keeps idle sessions from expiring |
//! | `retry` | attempts and pauses of a request; learns the addresses of other nodes |
//! | `retry_rules` | whether a failed command may have been applied, and where to retry (no I/O) |
//! | `endpoint_selector` | where to retry (no I/O) |
//! | `connections`, `link` | shared connections; the batches on one of them |
//! | `endpoints` | finds the list of nodes |
//! | [`mod@bench`] | load generator |
//! | [`command`] | the command `raft-client` |

#[cfg_attr(not(clippy), doc(hidden))]
pub mod bench;
mod changes;
mod client;
#[cfg_attr(not(clippy), doc(hidden))]
pub mod command;
mod connections;
mod endpoint_selector;
mod endpoints;
mod error;
mod kv;
mod link;
mod operation;
mod options;
mod quarantine;
mod recent;
#[cfg(test)]
#[path = "../../proof/tests/messages/recorded.rs"]
mod recorded;
mod renewal;
mod retry;
mod retry_rules;
mod session;

pub use changes::KeyWatch;
pub use client::{Answer, Client, Receipt};
pub use endpoints::parse_endpoints;
pub use error::{Error, Refusal, Tried};
pub use operation::{DEFAULT_LEAVE_TIMEOUT, DEFAULT_SNAPSHOT_TIMEOUT, SnapshotTaken};
pub use options::{
    DEFAULT_CONNECT_TIMEOUT, DEFAULT_ENDPOINT, DEFAULT_HEDGING_DELAY, DEFAULT_TIMEOUT, Options,
};
pub use protocol::client::operation::OperationError;
pub use protocol::client::{
    CommandId, CommittedEntry, EntryKind, LeaderHint, LogFilter, MAX_COMMAND_BYTES, MemberStatus,
    NodeStatus, SESSION_WINDOW, WatchResponse,
};
pub use protocol::etcd::KeyRange;
pub use protocol::etcd::messages::{Event, EventType};
pub use protocol::keys::{ClusterKeys, KeyFile};
pub use protocol::kv::command::CasResult;
pub use protocol::kv::list::{DEFAULT_LIST_PAIRS, KeyValue, List, MAX_LIST_PAIRS, Range};
pub use protocol::token::{Role, Token};
pub use protocol::wire::{Credentials, Endpoint, EndpointError};
pub use recent::Recent;
