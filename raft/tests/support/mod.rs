//! A node without a network: the core, a simulated disk, and messages that wait for a sync. `proof`
//! includes this directory as `proof::support`.

#![allow(missing_docs, clippy::unwrap_used, reason = "a helper of tests")]

pub mod coverage;
pub mod disk;
pub mod invariants;
pub mod log;
pub mod node;
pub mod print;
#[allow(dead_code, reason = "only `proof` uses the random faults")]
pub mod simulated_disk;
pub mod snapshot_model;
pub mod unsynced;
pub mod victim;

use raft::consensus::{Config, Membership, NodeId, NodeInfo};

/// Settings with timeouts of a few ticks, for many elections in short tests.
pub fn quick_config(id: NodeId, seed: u64) -> Config {
    Config {
        id,
        seed,
        heartbeat_ticks: 2,
        election_ticks_min: 6,
        election_ticks_max: 12,
        link_lost_ticks_max: 1,
        max_append_bytes: 1 << 16,
        window_messages: 8,
        window_bytes: 1 << 18,
        log_cache_bytes: 1 << 20,
        max_uncommitted_bytes: 1 << 20,
    }
}

/// A configuration of these voters and learners, with invented addresses.
pub fn membership(voters: &[u64], learners: &[u64]) -> Membership {
    let ids = |ids: &[u64]| ids.iter().copied().map(NodeId).collect();
    let info = |id| NodeInfo {
        name: format!("n{id}"),
        raft_address: format!("n{id}:6004"),
        http_address: String::new(),
    };
    let nodes = voters.iter().chain(learners).map(|&id| (NodeId(id), info(id))).collect();
    Membership { voters: ids(voters), learners: ids(learners), nodes, ..Membership::default() }
}
