//! Cluster membership. Gossip finds nodes. The configuration in the log decides which nodes are
//! members.

pub mod autopilot;
pub mod gossip_link;
pub mod identity;
pub mod joining;
pub mod leaving;
mod names;
pub mod node;
pub mod other_cluster;
pub mod peer_list;
pub mod peer_search;
pub mod start_over;
pub mod starts;
