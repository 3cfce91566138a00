//! A replica for tests with arbitrary messages from unknown nodes, faulty members and correct
//! peers.

use raft::consensus::{
    AppendOutcome, AppendResponse, Envelope, Index, Input, Message, NodeId, SnapshotMeta,
    SnapshotResponse, Term, Token, VoteResponse, check_snapshot,
};

use super::node::Node;
use super::{membership, quick_config};

/// Id of the replica under test.
pub const ME: NodeId = NodeId(1);

/// The replica, its last messages, and the last snapshot offered to it.
pub struct Victim {
    pub node: Node,
    sent: Vec<Envelope>,
    offered: Option<SnapshotMeta>,
}

impl Default for Victim {
    /// One of three voters. Its log holds only the configuration.
    fn default() -> Self {
        let mut victim =
            Self { node: Node::new(quick_config(ME, 7)), sent: Vec::new(), offered: None };
        victim.step(Input::Bootstrap(membership(&[1, 2, 3], &[])));
        victim
    }
}

impl Victim {
    /// A member sends a forged message in the replica's current term.
    pub fn receive_forged(&mut self, from: NodeId, body: Message) {
        let term = self.node.raft().hard_state().term;
        self.step(Input::Message(Envelope { from, to: ME, term, token: Token(0), body }));
    }

    pub fn crash(&mut self, surviving_writes: usize) {
        self.node.crash(surviving_writes);
        self.node.start();
    }

    /// Takes a snapshot of all ready entries and compacts the log.
    pub fn take_snapshot(&mut self, compact_to: Index) {
        if let Some(meta) = self.node.take_snapshot() {
            self.step(Input::SnapshotTaken { meta, compact_to });
        }
    }

    /// Completes the last offered snapshot. Snapshots that contradict committed entries are
    /// skipped, because a node that stored one would refuse to restart. One that the core ignores is
    /// not kept either: later forged entries could contradict it.
    pub fn receive_snapshot(&mut self) {
        let raft = self.node.raft();
        let fits = |meta: &SnapshotMeta| {
            meta.last.index > raft.commit_index()
                || raft.term_at(meta.last.index).is_none_or(|term| term == meta.last.term)
        };
        if let Some(meta) = self.offered.take().filter(fits) {
            self.node.disk.store_snapshot(meta.clone());
            self.step(Input::SnapshotReceived(meta));
            self.node.disk.snapshot = self.node.raft().snapshot().cloned();
        }
    }

    /// Steps the replica, and checks that its committed entries stay.
    pub fn step(&mut self, input: Input) {
        if let Input::Message(Envelope { body: Message::InstallSnapshot(meta), term, .. }) = &input
            && check_snapshot(meta, *term).is_ok()
        {
            self.offered = Some(meta.clone());
        }
        let committed = self.node.raft().commit_index();
        let before = self.node.raft().term_at(committed);
        let output = self.node.step(input);
        if let Some(meta) = self.node.raft().snapshot().cloned() {
            self.node.disk.store_snapshot(meta);
        }
        let raft = self.node.raft();
        assert!(raft.commit_index() >= committed, "the commit index fell");
        let after = raft.term_at(committed);
        assert!(after.is_none() || after == before, "a committed entry changed");
        self.sent.extend(output.messages);
    }

    pub fn sync(&mut self, batches: usize) {
        if let Some((synced, released)) = self.node.sync(batches) {
            self.sent.extend(released);
            self.step(synced);
        }
    }

    /// The peers answer the last messages correctly.
    pub fn peers_respond(&mut self) {
        for answer in std::mem::take(&mut self.sent).iter().filter_map(agree) {
            self.step(Input::Message(answer));
        }
    }
}

/// The answer of a peer that grants every vote and stores everything, if the message has an answer.
pub fn agree(question: &Envelope) -> Option<Envelope> {
    agree_up_to(question, |last| (last, None))
}

/// Like [`agree`]. `progress` maps the end of an append to the peer's stored and applied indexes.
pub fn agree_up_to(
    question: &Envelope,
    progress: impl FnOnce(Index) -> (Index, Option<Index>),
) -> Option<Envelope> {
    let Envelope { from, to, term, token, .. } = *question;
    let grant = |asked_term| VoteResponse { asked_term, granted: true };
    let body = match &question.body {
        Message::PreVote(_) => Message::PreVoteResponse(grant(Term(term.0.saturating_add(1)))),
        Message::Vote(_) => Message::VoteResponse(grant(term)),
        Message::Append(request) => {
            let last = request.entries.last().map_or(request.prev, |entry| entry.id);
            let (match_index, applied) = progress(last.index);
            let outcome = AppendOutcome::Accepted { match_index };
            Message::AppendResponse(AppendResponse { outcome, read_seq: request.read_seq, applied })
        }
        Message::InstallSnapshot(meta) => {
            Message::SnapshotResponse(SnapshotResponse { installed: Some(meta.last) })
        }
        Message::PreVoteResponse(_)
        | Message::VoteResponse(_)
        | Message::AppendResponse(_)
        | Message::SnapshotResponse(_)
        | Message::TimeoutNow => return None,
    };
    Some(Envelope { from: to, to: from, term, token, body })
}
