//! The raft port, the HTTP port, and the connections to other nodes.

pub mod backlog;
pub mod backoff;
pub mod connection_limits;
pub mod forward;
mod greeter;
pub mod http;
pub mod inbound;
pub mod peer_contract;
pub mod peers;
pub mod server;
