//! Client requests, and a check that reads are linearizable.

use std::collections::BTreeMap;

use bytes::Bytes;
use raft::consensus::{Index, Input, NodeId, Output, Proposal, ProposalId, ReadId};

/// Pending requests.
#[derive(Debug, Default)]
pub struct Clients {
    serial: u64,
    /// For each read: its node, and the highest commit index of the cluster when it began.
    reads: BTreeMap<ReadId, (NodeId, Index)>,
    pub answered_reads: u64,
}

impl Clients {
    /// Proposes unique commands.
    pub fn commands(&mut self, count: usize) -> Input {
        Input::Propose((0..count).map(|_| self.proposal(0)).collect())
    }

    /// Proposes one unique command of at least this many bytes.
    pub fn command_of(&mut self, bytes: usize) -> Input {
        Input::Propose(vec![self.proposal(bytes)])
    }

    fn proposal(&mut self, min_bytes: usize) -> Proposal {
        let id = self.proposal_id();
        let command = format!("{:<min_bytes$}", format!("command {}", id.0));
        Proposal { id, command: Bytes::from(command) }
    }

    pub fn proposal_id(&mut self) -> ProposalId {
        self.serial += 1;
        ProposalId(self.serial)
    }

    pub fn read(&mut self, node: NodeId, committed: Index) -> Input {
        self.serial += 1;
        let read = ReadId(self.serial);
        self.reads.insert(read, (node, committed));
        Input::Read(read)
    }

    /// Checks that each read is answered once, and at an index that includes all entries committed
    /// before it.
    pub fn observe(&mut self, node: NodeId, output: &Output) {
        for (read, index) in &output.reads {
            let (asked, committed) = self.reads.remove(read).expect("a read is answered once");
            assert_eq!(asked, node, "a read is answered by its own node");
            assert!(*index >= committed, "a read at {index} began after the commit of {committed}");
            self.answered_reads += 1;
        }
        for (read, _) in &output.refused_reads {
            self.reads.remove(read).expect("a read is answered once");
        }
    }

    /// Drops the pending reads of a crashed node.
    pub fn forget(&mut self, node: NodeId) {
        self.reads.retain(|_, (asked, _)| *asked != node);
    }

    pub fn waiting_reads(&self) -> usize {
        self.reads.len()
    }
}
