//! Who this node is, and who belongs to the cluster. The configuration in the log decides that.

pub mod autopilot;
pub(crate) mod expiries;
pub(crate) mod gate;
pub mod identity;
mod names;
pub mod node;
pub mod peer_list;
pub mod start_over;
pub mod starts;
