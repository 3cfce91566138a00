//! Ports that no other test uses, in this process or in another one.

use std::collections::BTreeSet;
use std::fs;
use std::net::TcpListener;

use super::wait::wait_until;

/// Offsets of the ports of a node.
pub(crate) const GOSSIP: u16 = 0;
pub(crate) const INTRODUCER: u16 = 1;
pub(crate) const HTTP: u16 = 3;
pub(crate) const RAFT: u16 = 4;
pub(crate) const ETCD: u16 = 5;

/// Linux uses lower ports for outgoing connections, and so do our scripts for their clusters.
const FIRST: u16 = 61_000;
const BLOCKS: u32 = 40;
const BLOCK_PORTS: u16 = 100;

/// A block of ports: ten for each node. A listener on the last port reserves it.
pub(crate) struct Ports {
    first: u16,
    _reservation: TcpListener,
}

impl Ports {
    pub(crate) fn reserve() -> Self {
        // Each process begins elsewhere, so that a block is seldom used again at once.
        let blocks = (0..BLOCKS).map(|step| (std::process::id() + step) % BLOCKS);
        let firsts = blocks.map(|block| FIRST + BLOCK_PORTS * u16::try_from(block).expect("few"));
        let mut found = None;
        wait_until("free ports", || {
            found = firsts.clone().find_map(Self::reserve_at);
            found.is_some()
        });
        found.expect("the wait has ended")
    }

    fn reserve_at(first: u16) -> Option<Self> {
        let last = first + BLOCK_PORTS - 1;
        let reservation = TcpListener::bind(("127.0.0.1", last)).ok()?;
        // A test that was killed has lost its reservation, but its nodes may still run.
        let is_free = gossip_ports().range(first..last).next().is_none();
        is_free.then_some(Self { first, _reservation: reservation })
    }

    pub(crate) fn of(&self, node: usize, offset: u16) -> u16 {
        assert!((1..10).contains(&node), "there is no node {node}");
        self.first + 10 * u16::try_from(node - 1).expect("it is small") + offset
    }
}

/// Returns the UDP ports that are in use.
fn gossip_ports() -> BTreeSet<u16> {
    let sockets = fs::read_to_string("/proc/self/net/udp").expect("Linux has it");
    let ports = sockets.lines().filter_map(|line| line.split_whitespace().nth(1)?.split_once(':'));
    ports.filter_map(|(_, port)| u16::from_str_radix(port, 16).ok()).collect()
}
