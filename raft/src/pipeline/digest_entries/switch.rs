//! Versions of the program in the first stage: what this node wishes, and the entry that switches.

use std::collections::BTreeMap;

use protocol::machine::versions::{Offer, ProgramStatus, Stage, Version};

use super::DigestEntries;
use super::condition::name;
use crate::command::{Command, Kind};
use crate::consensus::{Index, Membership, NodeId, Proposal, ProposalId, Status, Term};
use crate::membership::starts::Proof;
use crate::pipeline::digest_commits::Versions;
use crate::pipeline::machine_link::versions::{OwnFiles, Trial};
use crate::pipeline::switches::{self, Begin, Standing, Wish};
use crate::session::Switch;

/// What the first stage knows about the program on all nodes.
#[derive(Debug, Default)]
pub(super) struct Programs {
    /// `None` if this node keeps no versions.
    pub(super) own: Option<OwnFiles>,
    peers: BTreeMap<NodeId, Standing>,
    /// The last switch that this node has proposed, and the newest one that was committed then.
    pub(super) proposed: Option<(ProposalId, Term, Option<Switch>)>,
}

impl Programs {
    pub(super) fn note_peer(&mut self, peer: NodeId, theirs: Standing, members: &Membership) {
        self.peers.insert(peer, theirs);
        self.peers.retain(|node, _| members.contains(*node));
    }
}

impl DigestEntries {
    pub(super) fn standing(&self, status: &Status) -> Standing {
        Standing {
            running: self.commits.running(),
            wish: self.wish(status).ok(),
            poison: self.commits.poison().or_else(|| self.stuck_with_others(status)),
            applied: self.commits.ever_applied(),
        }
    }

    /// The error says why there is none.
    fn wish(&self, status: &Status) -> Result<Wish, Stage> {
        let OwnFiles { report, trial } = self.programs.own.as_ref().ok_or(Stage::Unversioned)?;
        let refused = || report.problem.clone().map_or(Stage::Trying, Stage::Refused);
        let Offer { version, recompute, by_operator, .. } = report.offer.ok_or_else(refused)?;
        let Versions { needed, current, .. } = self.commits.versions();
        let stuck = self.stuck_with_others(status);
        let replaces = stuck.map_or(current, |entry| self.commits.version_at(entry));
        // An operator can also end a switch that the old version cannot finish.
        if replaces == Some(version) && (!recompute || needed == replaces) {
            return Err(Stage::Current);
        }
        // The corrected version is about to apply the entry to which a switch would reach back.
        if self.commits.is_poison_corrected() && !recompute && !self.is_out() {
            return Err(Stage::Trying);
        }
        if let Some(entry) =
            self.commits.poison().or(stuck).filter(|at| *at <= self.commits.inherited)
            && replaces.is_some()
            && !by_operator
            && !self.others_run(replaces, status)
        {
            return Err(Stage::Refused(format!(
                "entry {entry} breaks the old version, but may have been applied before this node \
                 was restarted. If so, repair what the old version needs. If not, let the new one \
                 continue there: outrigger upgrade"
            )));
        }
        // Such a node must not hold up the others. It starts over after their switch.
        let is_left_out = self.is_out() && self.others_run(replaces, status);
        if replaces.is_some() && !recompute && !is_left_out && stuck.is_none() {
            let is_ours =
                |it: &&Trial| (Some(it.offer), Some(it.replaces)) == (report.offer, replaces);
            let trial = trial.as_ref().filter(is_ours).ok_or(Stage::Trying)?;
            trial.outcome.clone().map_err(Stage::Refused)?;
        }
        Ok(Wish { version, replaces, recompute })
    }

    /// Whether this node cannot start the version that it needs, or must not use its copy.
    fn is_out(&self) -> bool {
        self.differs()
            || self.programs.own.as_ref().is_some_and(|own| own.report.cannot_run.is_some())
    }

    /// Whether the leader runs this version, and a majority without this node.
    fn others_run(&self, version: Option<Version>, status: &Status) -> bool {
        let runs = |node| {
            node != status.id && self.said(node, status).is_some_and(|it| it.running == version)
        };
        status.leader.is_some_and(runs) && status.membership.is_quorum(runs)
    }

    /// The entry that breaks the program on a majority, if this node [is out](Self::is_out).
    /// It will not apply that entry either, so it must not hold up a corrected version.
    fn stuck_with_others(&self, status: &Status) -> Option<Index> {
        self.is_out().then_some(())?;
        let poison = |node| self.programs.peers.get(&node).filter(|_| self.answers(node))?.poison;
        let entries = status.membership.voters.iter().filter_map(|voter| poison(*voter));
        entries
            .filter(|entry| *entry > self.commits.ever_applied())
            .find(|entry| status.membership.is_quorum(|voter| poison(voter) == Some(*entry)))
    }

    /// What a silent peer has said does not count: it may return with other files.
    fn said(&self, node: NodeId, status: &Status) -> Option<Standing> {
        if node == status.id {
            return Some(self.standing(status));
        }
        self.programs.peers.get(&node).copied().filter(|_| self.answers(node))
    }

    /// Whether a switch of this leader is not committed yet.
    pub(super) fn is_switching(&self, status: &Status) -> bool {
        let newest = self.commits.newest_switch();
        self.programs
            .proposed
            .is_some_and(|(_, term, before)| (term, before) == (status.term, newest))
    }

    pub(super) fn switch_program(&mut self, status: &Status) -> Option<Proposal> {
        let (wish, newest) = (self.wish(status).ok()?, self.commits.newest_switch());
        if !self.leads_and_is_current(status)
            || self.draining
            || self.commits.levels.status().cluster == 0
            || self.is_switching(status)
            // The old version is about to pass the entry to which a switch would reach back.
            || self.is_skipping(status)
        {
            return None;
        }
        let begin = switches::due(
            wish,
            newest.map(|switch| switch.version),
            &status.membership,
            |node| self.said(node, status),
            |node| self.autopilot.is_dead(node, self.now),
        )?;
        let from = if let Begin::At(index) = begin { Some(index) } else { None };
        let proposal = self.own_command(Kind::Switch, Command::switch_body(wish.version, from));
        self.programs.proposed = Some((proposal.id, status.term, newest));
        Some(proposal)
    }

    /// A node that cannot get to the newest switch starts over, and so gets a snapshot from after it.
    /// Only a minority can do so, because a majority must have passed the switch.
    pub(super) fn start_over_if_left_behind(&mut self, status: &Status) {
        let (Some(own), Some(Switch { version, .. })) =
            (&self.programs.own, self.commits.newest_switch())
        else {
            return;
        };
        let (versions, newest) = (self.commits.versions(), Some(version));
        let cannot_run = versions.needed != newest && own.report.cannot_run == versions.needed;
        if (cannot_run || versions.current != newest)
            && own.report.offer.is_some_and(|offer| offer.version == version)
            && self.others_run(newest, status)
        {
            self.starts.refuse(Proof::LeftBehind);
        }
    }

    pub(super) fn program_status(&self, status: &Status) -> ProgramStatus {
        let waits = |wish| {
            let shares = |voter: &&NodeId| {
                self.said(**voter, status).is_some_and(|standing| standing.shares(wish))
            };
            let (ready, missing): (Vec<&NodeId>, Vec<&NodeId>) =
                status.membership.voters.iter().partition(shares);
            let mut missing: Vec<_> = missing.iter().map(|voter| name(status, **voter)).collect();
            missing.sort();
            Stage::Waits { ready: ready.len(), missing }
        };
        ProgramStatus {
            cluster: self.commits.newest_switch().map(|switch| switch.version),
            running: self.commits.running(),
            offer: self.programs.own.as_ref().and_then(|own| own.report.offer),
            stage: self.wish(status).map_or_else(|stage| stage, waits),
        }
    }
}
