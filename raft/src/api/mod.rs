//! The ways in: the raft port, the HTTP port and the etcd port. Handlers translate and queue.

pub mod client_access;
pub mod connection_limits;
pub(crate) mod etcd;
pub mod http;
mod identity;
pub mod inbound;
mod limits;
pub mod server;
