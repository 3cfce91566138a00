//! The raft port, the HTTP port, and the connections to other nodes and to `member`.

pub mod client_access;
pub mod connection_limits;
pub(crate) mod etcd;
pub mod forward;
pub mod gossip_link;
mod greeter;
pub mod http;
pub mod inbound;
pub mod leaving;
pub mod peer_contract;
pub mod peer_search;
pub mod peers;
pub mod server;
pub mod snapshot_transfer;

#[doc(hidden)]
pub use crate::backoff;
#[doc(hidden)]
pub use crate::pipeline::backlog;
