//! The ways out: connections to the other nodes, and to `member`.

pub mod forward;
pub mod gossip_link;
pub(crate) mod greeter;
pub(crate) mod later;
pub mod leaving;
pub mod peer_contract;
pub mod peer_search;
pub mod peers;
pub mod snapshot_transfer;
