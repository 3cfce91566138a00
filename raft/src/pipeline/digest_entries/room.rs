//! Refuses commands while too many voters lack room, so that reads and deletes can go on.
//!
//! A minority without room stops nothing. Such a node takes entries until its disk is full, and ends.

use std::collections::BTreeMap;

use bytes::Bytes;
use protocol::client::SubmitError;
use protocol::kv::command::Command;
use protocol::machine::KV_TYPE;

use super::DigestEntries;
use super::condition::name;
use crate::consensus::NodeId;

#[derive(Debug, Default)]
pub(super) struct Room {
    /// Why this node, or a peer, has no room.
    lacks: BTreeMap<NodeId, String>,
    /// Why commands are refused.
    pub(super) refusal: Option<String>,
}

impl Room {
    pub(super) fn note(&mut self, node: NodeId, lack: Option<String>) {
        self.lacks.remove(&node);
        self.lacks.extend(lack.map(|lack| (node, lack)));
    }

    pub(super) fn lack_of(&self, node: NodeId) -> Option<String> {
        self.lacks.get(&node).cloned()
    }
}

impl DigestEntries {
    /// Decides whether the voters that answer and have room are a majority.
    pub(super) fn judge_room(&mut self) {
        self.room.refusal = None;
        if self.room.lacks.is_empty() {
            return;
        }
        let status = self.raft().status();
        let members = &status.membership;
        self.room.lacks.retain(|node, _| *node == status.id || members.contains(*node));
        let (lacks, answers) = (&self.room.lacks, |node| node == status.id || self.answers(node));
        if members.is_quorum(answers)
            && !members.is_quorum(|voter| answers(voter) && !lacks.contains_key(&voter))
        {
            let voters = members.voters.union(&members.outgoing).filter(|voter| answers(**voter));
            let mut lacking: Vec<_> = voters
                .filter_map(|voter| Some((name(&status, *voter), lacks.get(voter)?)))
                .collect();
            lacking.sort();
            let names: Vec<_> = lacking.iter().map(|(name, _)| &**name).collect();
            self.room.refusal =
                lacking.first().map(|(_, lack)| format!("on {}, {lack}", names.join(", ")));
        }
    }

    /// Nothing is known about the commands of a program, so all of them need room.
    pub(super) fn lack_of_room_for(&self, command: &Bytes) -> Option<SubmitError> {
        let reason = self.room.refusal.as_ref()?;
        let is_harmless = self.commits.cluster_machine() == KV_TYPE
            && Command::decode(command).is_ok_and(|command| !command.needs_room());
        (!is_harmless).then(|| SubmitError::no_room(reason))
    }
}
