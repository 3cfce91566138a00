//! Invariants of every replica at all times. Two simulators check them: `raft/tests/core_simulation` and
//! `proof::world`.

use std::collections::BTreeMap;

use raft::consensus::{
    AppendOutcome, Envelope, HardState, Index, LogId, Membership, Message, NodeId, Raft, RoleName,
    Term,
};

/// State of a replica before a step.
#[derive(Clone, Copy, Debug)]
pub struct Before {
    pub role: RoleName,
    pub hard_state: HardState,
    pub commit_index: Index,
    pub ready_index: Index,
}

impl Before {
    pub fn of(raft: &Raft) -> Self {
        Self {
            role: raft.role(),
            hard_state: raft.hard_state(),
            commit_index: raft.commit_index(),
            ready_index: raft.ready_index(),
        }
    }

    /// Whether the replica led the current term of `raft`.
    pub fn led_term_of(&self, raft: &Raft) -> bool {
        self.role == RoleName::Leader && self.hard_state.term == raft.hard_state().term
    }
}

/// The leader of each term: node and process number.
#[derive(Debug, Default)]
pub struct Leaders(BTreeMap<Term, (NodeId, u64)>);

impl Leaders {
    /// Checks that a term has at most one leader (paper §5.2), also across restarts.
    pub fn check(&mut self, node: NodeId, process: u64, raft: &Raft) {
        if raft.role() == RoleName::Leader {
            let term = raft.hard_state().term;
            let known = *self.0.entry(term).or_insert((node, process));
            assert_eq!(known, (node, process), "two leaders in term {term}");
        }
    }

    /// Number of terms that had a leader.
    pub fn terms(&self) -> usize {
        self.0.len()
    }
}

/// Every vote that was sent.
#[derive(Debug, Default)]
pub struct Votes(BTreeMap<(NodeId, Term), NodeId>);

impl Votes {
    /// Checks that a node votes once per term (paper §5.2), also across restarts.
    pub fn check(&mut self, sent: &Envelope) {
        if let Some(vote) = vote(sent) {
            let known = *self.0.entry((sent.from, sent.term)).or_insert(vote);
            assert_eq!(known, vote, "{} voted twice in term {}", sent.from, sent.term);
        }
    }
}

/// Returns the candidate that the sender votes for, if the message is a vote. A candidate votes for
/// itself.
pub fn vote(sent: &Envelope) -> Option<NodeId> {
    match &sent.body {
        Message::Vote(_) => Some(sent.from),
        Message::VoteResponse(response) => response.granted.then_some(sent.to),
        Message::PreVote(_)
        | Message::PreVoteResponse(_)
        | Message::Append(_)
        | Message::AppendResponse(_)
        | Message::InstallSnapshot(_)
        | Message::SnapshotResponse(_)
        | Message::TimeoutNow => None,
    }
}

/// Checks that term, vote, commit index and ready index of a running process never go back.
pub fn check_nothing_went_back(node: NodeId, before: &Before, raft: &Raft) {
    let (then, now) = (before.hard_state, raft.hard_state());
    assert!(now.term >= then.term, "{node}: term {} after {}", now.term, then.term);
    let vote_stays = now.term > then.term || then.vote.is_none() || now.vote == then.vote;
    assert!(vote_stays, "{node} votes {:?} after {:?}", now.vote, then.vote);
    let (commit, last) = (raft.commit_index(), raft.last().index);
    assert!(commit >= before.commit_index, "{node}: the commit index fell to {commit}");
    assert!(commit <= last, "{node} commits {commit} with a log up to {last}");
    assert!(raft.ready_index() >= before.ready_index, "{node}: the ready index fell");
}

/// Checks that a new leader has all entries committed in earlier terms (paper §5.4.3). `committed`
/// holds each entry with the term of the leader that first committed it.
pub fn check_completeness(
    node: NodeId,
    before: &Before,
    raft: &Raft,
    committed: impl Iterator<Item = (LogId, Term)>,
) {
    if raft.role() != RoleName::Leader || before.led_term_of(raft) {
        return;
    }
    let term = raft.hard_state().term;
    for (id, committed_in) in committed {
        let has = id.index < raft.first_index() || raft.term_at(id.index) == Some(id.term);
        assert!(
            has || committed_in >= term,
            "{node} leads term {term} without {id}, committed in term {committed_in}"
        );
    }
}

/// Checks that majorities of successive configurations overlap. Voters change only through a joint
/// configuration (paper §6).
pub fn check_overlap(current: &Membership, next: &Membership) {
    let overlap = match (current.is_joint(), next.is_joint()) {
        (false, true) => next.outgoing == current.voters,
        (_, false) => next.voters == current.voters,
        (true, true) => false,
    };
    assert!(overlap, "disjoint majorities: {current:?} then {next:?}");
}

/// Whether `holds` is true for a majority of each side of the configuration.
pub fn is_majority(membership: &Membership, holds: impl Fn(&NodeId) -> bool) -> bool {
    [&membership.voters, &membership.outgoing].into_iter().all(|voters| {
        let holders = voters.iter().filter(|voter| holds(voter)).count();
        voters.is_empty() || holders > voters.len() / 2
    })
}

/// The part of a node's disk that survives a crash.
pub trait Durable {
    fn hard_state(&self) -> HardState;
    /// Last index of the log, or of a later snapshot.
    fn last(&self) -> Index;
    /// Whether the entry is in the log or in a snapshot.
    fn holds(&self, id: LogId) -> bool;
}

/// Checks that a message is sent only after the state that it promises is durable.
pub fn check_promise(sent: &Envelope, disk: &impl Durable) {
    let on_disk = disk.hard_state();
    let is_later = on_disk.term > sent.term;
    let is_same_term = on_disk.term == sent.term;
    let is_durable = match &sent.body {
        Message::Vote(_) | Message::VoteResponse(_) => {
            vote(sent).is_none_or(|vote| is_same_term && on_disk.vote == Some(vote))
        }
        Message::AppendResponse(response) => match response.outcome {
            AppendOutcome::Accepted { match_index } => is_same_term && disk.last() >= match_index,
            AppendOutcome::Rejected { .. } => true,
        },
        Message::SnapshotResponse(response) => {
            response.installed.is_none_or(|last| is_same_term && disk.holds(last))
        }
        Message::PreVote(_)
        | Message::PreVoteResponse(_)
        | Message::Append(_)
        | Message::InstallSnapshot(_)
        | Message::TimeoutNow => true,
    };
    assert!(is_later || is_durable, "{sent:?} is sent before it is durable: {on_disk:?}");
}
