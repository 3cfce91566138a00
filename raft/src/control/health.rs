//! Whether a write through this node can be committed, and if not, why.

use super::reports::Majority;
use super::view::View;
use crate::consensus::{Index, NodeId};
use crate::membership::starts::Proof;

/// After this time without progress, a node counts as failed.
const STALL_MS: u64 = 1_000;

/// Follows the progress of the log. A voter whose disk hangs still answers, so answers are not enough.
#[derive(Debug, Default)]
pub(crate) struct Health {
    /// How long after its commit the leader may apply an entry, and still be ready. Default: 10 s.
    pub(crate) request_timeout_ms: Option<u64>,
    /// The commit index, and when it last advanced or had nothing to wait for.
    committed: (Index, u64),
    /// The end of the log at the last two half periods of [`STALL_MS`], the older first.
    ends: [Index; 2],
    ends_at_ms: u64,
    /// The commit index at each tenth of the request timeout. The first is a whole timeout old.
    commits: [Index; 11],
    commits_at_ms: u64,
    /// Tick since which this node is refused, and has a peer to ask for the majority.
    refused_at: Option<u64>,
    pub(super) may_start_over: bool,
}

impl Health {
    pub(super) fn run(&mut self, view: &View<'_>) {
        let (status, now_ms) = (&view.status, view.now_ms());
        let waits = view.leads() && status.commit_index < status.last.index;
        if !waits || status.commit_index > self.committed.0 {
            self.committed = (status.commit_index, now_ms);
        }
        if now_ms >= self.ends_at_ms + STALL_MS / 2 {
            (self.ends, self.ends_at_ms) = ([self.ends[1], status.last.index], now_ms);
        }
        if now_ms >= self.commits_at_ms + self.request_timeout_ms.unwrap_or(10_000) / 10 {
            self.commits.rotate_left(1);
            (self.commits[10], self.commits_at_ms) = (status.commit_index, now_ms);
        }
    }

    /// Takes what a peer has said while this node is refused.
    pub(crate) fn note_while_refused(&mut self, view: &View<'_>, theirs: &Majority) {
        let waited = view.ticks - *self.refused_at.get_or_insert(view.ticks);
        // Until then, the peer may still name a leader that has needed this node.
        let is_late = waited >= view.core.ticks_to_forget_a_leader();
        self.may_start_over |= is_late && theirs.commits();
    }

    /// The leader knows which voters store entries. Other nodes repeat what it has told them.
    /// Without its word, they count who greets.
    pub(crate) fn majority(&self, view: &View<'_>) -> Majority {
        let status = &view.status;
        let leader = status.leader.filter(|_| !view.is_refused());
        if let Some((told, _)) = view.reports.of_leader.as_ref().filter(|it| it.0.leader == leader)
        {
            return told.clone();
        }
        let works = |voter: NodeId| match status.peers.iter().find(|(peer, _)| *peer == voter) {
            Some((_, peer)) => {
                view.answers(voter)
                    && peer.silent_ticks < view.autopilot.silent_ticks()
                    && peer.match_index >= self.ends[0].min(status.last.index)
            }
            None if voter == status.id => !view.is_refused(),
            None => view.answers(voter),
        };
        let voters = status.membership.voters.union(&status.membership.outgoing).copied();
        let (committed, since_ms) = self.committed;
        // With long election timeouts, a leader without a majority is slow to resign.
        let is_cut_off = leader == Some(status.id)
            && !status.membership.is_quorum(|voter| voter == status.id || view.answers(voter));
        Majority {
            leader,
            is_stalled: is_cut_off
                || committed == status.commit_index && view.now_ms() >= since_ms + STALL_MS,
            is_behind: leader == Some(status.id) && view.copy.applied < self.commits[0],
            missing: voters.filter(|voter| !works(*voter)).collect(),
        }
    }
}

/// Returns why no write through this node can be committed. `missing`: names of voters.
pub(super) fn failure(view: &View<'_>, majority: &Majority, missing: &str) -> Option<String> {
    let status = &view.status;
    if let Some(proof) = view.starts.refusal() {
        return Some(format!("refused: {proof}. {}", way_out(view, majority, proof)));
    }
    let are_enough = status.membership.is_quorum(|voter| !majority.missing.contains(&voter));
    Some(match majority.leader {
        _ if view.is_draining => "this node is stopping".to_owned(),
        None if status.membership.voters.is_empty() => "this node is no member yet".to_owned(),
        _ if !majority.commits() && !are_enough => {
            format!("no majority of the voters can commit; missing: {missing}")
        }
        None => "no leader is elected".to_owned(),
        Some(leader) if majority.is_stalled => {
            format!("the leader {} cannot commit its entries", view.name(leader))
        }
        Some(leader) if leader != status.id && !view.answers(leader) => {
            format!("the leader {} does not answer this node", view.name(leader))
        }
        Some(_) => return None,
    })
}

/// Says what a refused node waits for.
fn way_out(view: &View<'_>, majority: &Majority, proof: Proof) -> String {
    let others = majority.missing.iter().filter(|voter| **voter != view.status.id);
    let others: Vec<_> = others.map(|voter| view.name(*voter)).collect();
    let waits = if others.is_empty() { "a leader".to_owned() } else { others.join(", ") };
    let remedy = if proof == Proof::LeftBehind {
        "restart this node, and it votes again"
    } else {
        "begin a new cluster with --load and the directory of a node that is not refused"
    };
    format!(
        "It starts over as a new node when the cluster has a majority without it; waiting for \
         {waits}. If most voters are refused or lost, waiting does not help: {remedy}"
    )
}
