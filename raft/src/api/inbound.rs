//! Counts the connections from peers. The counts show when a leader's process fails.
//!
//! When a process ends, the operating system closes its connections at once, long before any
//! time-out. If a node closed all its connections and does not connect again within [`GRACE`], its
//! process has probably ended. Followers may then start an election early. This shortens only
//! timers; safety does not depend on it.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, Weak};
use std::time::Duration;

use crate::consensus::NodeId;

/// Time for a node to connect again before its process counts as failed.
pub const GRACE: Duration = Duration::from_millis(10);

/// Connections by node, shared by all connection tasks.
#[derive(Clone, Debug, Default)]
pub struct Inbound {
    nodes: Arc<Mutex<BTreeMap<NodeId, Weak<()>>>>,
}

/// An open connection from a peer. It is counted until it is dropped.
#[derive(Debug)]
pub struct Admitted {
    _counted: Arc<()>,
}

impl Inbound {
    /// Counts a connection.
    pub fn admit(&self, node: NodeId) -> Admitted {
        let mut nodes = self.connected();
        let counted = nodes.get(&node).and_then(Weak::upgrade).unwrap_or_default();
        nodes.insert(node, Arc::downgrade(&counted));
        Admitted { _counted: counted }
    }

    /// Returns whether the node has no open connection.
    pub fn is_gone(&self, node: NodeId) -> bool {
        !self.connected().contains_key(&node)
    }

    fn connected(&self) -> MutexGuard<'_, BTreeMap<NodeId, Weak<()>>> {
        let mut nodes = self.nodes.lock().expect("no holder of this lock panics");
        nodes.retain(|_, counted| counted.strong_count() > 0);
        nodes
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn node_is_gone_after_its_last_connection_closes() {
        let (inbound, node) = (Inbound::default(), NodeId(7));
        let (first, second) = (inbound.admit(node), inbound.admit(node));
        drop(first);
        assert!(!inbound.is_gone(node));
        drop(second);
        assert!(inbound.is_gone(node));
        assert!(inbound.nodes.lock().unwrap().is_empty());
    }
}
