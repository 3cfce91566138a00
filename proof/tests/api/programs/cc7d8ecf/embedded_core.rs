//! Raft inside your own program: `raft::consensus` with your own network, disk and data.
//!
//! Here, the network is a queue, each disk is a vector, and the data is a list of all commands. Two
//! replicas form a cluster, and a third one joins while they run. Each of them accepts writes.
//! `cargo run -p raft --example embedded_core` prints:
//!
//! ```text
//! node 1: ["pears", "apples", "figs", "plums", "dates"]
//! node 2: ["pears", "apples", "figs", "plums", "dates"]
//! node 3: ["pears", "apples", "figs", "plums", "dates"]
//! ```
//!
//! The leader, here node 2, decides the order. Start reading at `step`; `raft::consensus` explains
//! each field of `Output`.
#![allow(clippy::print_stdout, reason = "printing is its purpose")]

use std::collections::{BTreeMap, VecDeque};

use raft::consensus::{
    Config, Entry, HardState, Index, Input, LogId, Membership, MembershipChange, NodeId, NodeInfo,
    Payload, Persist, Proposal, ProposalError, ProposalId, Raft, Restored,
};

struct Replica {
    raft: Raft,
    disk: Disk,
    /// Last entry that `data` includes.
    applied: Index,
    data: Vec<String>,
}

#[derive(Default)]
struct Cluster {
    replicas: BTreeMap<NodeId, Replica>,
    /// Messages, and all other inputs that wait for a replica.
    inputs: VecDeque<(NodeId, Input)>,
    /// Writes that no leader has accepted yet, and the node to ask next.
    writes: BTreeMap<ProposalId, (NodeId, &'static str)>,
}

impl Cluster {
    /// Gives an input to the core of `id`, and does what the core asks for, in this order.
    fn step(&mut self, id: NodeId, input: Input) {
        let Some(mut replica) = self.replicas.remove(&id) else { return };
        let (raft, output) = replica.raft.step(input);
        replica.raft = raft;
        if let Some(persist) = output.persist {
            self.inputs.push_back((id, replica.disk.write(persist)));
        }
        // The second kind of message must wait for the disk. This disk is never late.
        for message in output.messages.into_iter().chain(output.messages_after_sync) {
            self.inputs.push_back((message.to, Input::Message(message)));
        }
        for (write, _log_id) in output.accepted {
            self.writes.remove(&write);
        }
        for (write, error) in output.refused {
            if let ProposalError::NotLeader { leader: Some(leader) } = error {
                self.writes.entry(write).and_modify(|(node, _)| *node = leader);
            }
        }
        if let Some(ready) = output.ready_index {
            for entry in replica.disk.read(replica.applied.next(), ready) {
                if let Payload::Command(command) = entry.payload {
                    replica.data.push(String::from_utf8_lossy(&command).into_owned());
                }
            }
            replica.applied = ready;
            self.inputs.push_back((id, Input::Applied(ready)));
        }
        for fetch in output.fetch {
            let entries = replica.disk.read(fetch.from, fetch.to);
            self.inputs.push_back((id, Input::Fetched(entries)));
        }
        self.replicas.insert(id, replica);
    }

    /// Runs until all writes are in the log, and each replica has applied the whole log.
    fn run(&mut self) {
        let is_done = (0..1_000).any(|_| {
            self.inputs.extend(self.replicas.keys().map(|id| (*id, Input::Tick)));
            for (id, (node, command)) in &self.writes {
                let proposal = Proposal { id: *id, command: (*command).into() };
                self.inputs.push_back((*node, Input::Propose(vec![proposal])));
            }
            while let Some((id, input)) = self.inputs.pop_front() {
                self.step(id, input);
            }
            let last = self.replicas.values().map(|replica| replica.raft.last().index).max();
            let mut applied = self.replicas.values().map(|replica| replica.applied);
            self.writes.is_empty() && applied.all(|applied| Some(applied) == last)
        });
        assert!(is_done, "the replicas still differ after 1000 ticks");
    }
}

/// A real disk syncs before it reports `Synced`, and its content is `Restored` at the next start.
#[derive(Default)]
struct Disk {
    hard_state: HardState,
    log: Vec<Entry>,
}

impl Disk {
    fn write(&mut self, persist: Persist) -> Input {
        self.hard_state = persist.hard_state.unwrap_or(self.hard_state);
        if let Some(from) = persist.truncate_from {
            self.log.retain(|entry| entry.id.index < from);
        }
        self.log.extend(persist.append);
        let last = self.log.last().map_or(LogId::default(), |entry| entry.id);
        Input::Synced { batch: persist.batch, hard_state: self.hard_state, last }
    }

    fn read(&self, from: Index, to: Index) -> Vec<Entry> {
        let is_asked = |entry: &&Entry| (from..=to).contains(&entry.id.index);
        self.log.iter().filter(is_asked).cloned().collect()
    }
}

/// Starts a replica with an empty disk.
fn start(id: NodeId) -> Replica {
    let raft = Raft::new(Config::new(id, id.0), Restored::default());
    Replica { raft, disk: Disk::default(), applied: Index(0), data: Vec::new() }
}

fn voters(ids: &[NodeId]) -> Membership {
    let nodes = ids.iter().map(|id| (*id, NodeInfo::default())).collect();
    Membership { voters: ids.iter().copied().collect(), nodes, ..Membership::default() }
}

/// Returns the lines that the program prints.
pub fn run() -> Vec<String> {
    let [one, two, three] = [1, 2, 3].map(NodeId);
    let mut cluster = Cluster::default();
    for id in [one, two] {
        cluster.replicas.insert(id, start(id));
        cluster.inputs.push_back((id, Input::Bootstrap(voters(&[one, two]))));
    }
    cluster.writes.insert(ProposalId(1), (one, "apples"));
    cluster.writes.insert(ProposalId(2), (two, "pears"));
    cluster.run();

    cluster.replicas.insert(three, start(three));
    for (id, replica) in &cluster.replicas {
        let based_on = replica.raft.status().membership_index;
        let target = voters(&[one, two, three]);
        // Only the leader accepts the change.
        let change = MembershipChange { id: ProposalId(3), based_on, target };
        cluster.inputs.push_back((*id, Input::ChangeMembership(change)));
    }
    cluster.writes.insert(ProposalId(4), (one, "plums"));
    cluster.writes.insert(ProposalId(5), (two, "figs"));
    cluster.writes.insert(ProposalId(6), (three, "dates"));
    cluster.run();
    let show = |(id, replica): (&NodeId, &Replica)| format!("node {}: {:?}", id.0, replica.data);
    cluster.replicas.iter().map(show).collect()
}

fn main() {
    for line in run() {
        println!("{line}");
    }
}
