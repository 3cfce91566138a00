//! All that a controller sees.

use protocol::level::Level;
use protocol::machine::Capabilities;
use protocol::tables::brakes::Brakes;
use protocol::tables::lineage::Lineage;

use super::clock::Clock;
use super::own_copy::OwnCopy;
use super::reports::{Reports, Said};
use crate::consensus::{NodeId, Raft, RoleName, Status, Term};
use crate::membership::autopilot::Autopilot;
use crate::membership::starts::Starts;
use crate::session::Sessions;

/// A warning about something that is over stays for this long.
pub(super) const HOUR_MS: u64 = 3_600_000;
/// A peer that has not answered for this long is silent.
const SILENT_MS: u64 = 1_500;

/// The cluster, as this node knows it in one turn.
#[allow(clippy::struct_excessive_bools, reason = "independent facts")]
pub(crate) struct View<'a> {
    pub(crate) core: &'a Raft,
    pub(crate) status: Status,
    /// What the committed entries have decided.
    pub(crate) sessions: &'a Sessions,
    pub(crate) copy: OwnCopy<'a>,
    pub(crate) reports: &'a Reports,
    pub(crate) clock: &'a Clock,
    pub(crate) starts: &'a Starts,
    pub(crate) autopilot: &'a Autopilot,
    /// Ticks since the start.
    pub(crate) ticks: u64,
    pub(crate) tick_ms: u64,
    /// The highest level among the entries of the log, committed or not.
    pub(crate) logged_level: Level,
    /// Whether the log has raised the level to the floor.
    pub(crate) has_floor: bool,
    /// Whether commands and events may be written: the log has the floor, and no results are about to begin.
    pub(crate) may_run: bool,
    pub(crate) is_draining: bool,
    /// Whether it prepares the transfer to a successor.
    pub(crate) is_handing_over: bool,
}

impl View<'_> {
    /// Time since the start, without the time in which this process was suspended.
    pub(super) fn now_ms(&self) -> u64 {
        self.ticks * self.tick_ms
    }

    pub(super) fn leads(&self) -> bool {
        self.status.role == RoleName::Leader
    }

    pub(super) fn is_refused(&self) -> bool {
        self.starts.refusal().is_some()
    }

    /// Whether this node leads, and has seen all entries of earlier terms.
    pub(crate) fn is_in_charge(&self) -> bool {
        self.leads() && self.term_seen() == Some(self.status.term) && !self.is_refused()
    }

    /// Term of the last entry in [`Self::sessions`].
    pub(super) fn term_seen(&self) -> Option<Term> {
        self.core.term_at(self.sessions.last_index())
    }

    /// What the state machines of the cluster have in common.
    pub(super) fn machine(&self) -> Capabilities {
        Capabilities::of_type(self.sessions.machine())
    }

    /// `None` until results have begun.
    pub(super) fn brakes(&self) -> Option<&Brakes> {
        self.sessions.resolution().map(|it| &it.brakes)
    }

    pub(super) fn lineage(&self) -> &Lineage {
        self.sessions.table().lineage()
    }

    /// Whether a restore has replaced this cluster.
    pub(super) fn is_fenced(&self) -> bool {
        self.lineage().fence.is_some()
    }

    pub(super) fn answers(&self, peer: NodeId) -> bool {
        self.starts.answered_at_ms(peer).is_some_and(|at_ms| self.now_ms() < at_ms + SILENT_MS)
    }

    pub(super) fn is_dead(&self, node: NodeId) -> bool {
        self.autopilot.is_dead(node, self.ticks)
    }

    /// What a peer says now. What a silent one has said does not count: it may return with other
    /// files, or with an older release.
    pub(super) fn says(&self, peer: NodeId) -> Option<&Said> {
        self.reports.of(peer).filter(|_| self.answers(peer))
    }

    /// All members except this node.
    pub(super) fn peers(&self) -> impl Iterator<Item = NodeId> {
        self.status.membership.nodes.keys().copied().filter(|node| *node != self.status.id)
    }

    pub(super) fn name(&self, node: NodeId) -> String {
        name(&self.status, node)
    }

    /// Returns the names, sorted.
    pub(super) fn names<'n>(&self, nodes: impl IntoIterator<Item = &'n NodeId>) -> Vec<String> {
        let mut names: Vec<_> = nodes.into_iter().map(|node| self.name(*node)).collect();
        names.sort();
        names
    }
}

pub(super) fn name(status: &Status, node: NodeId) -> String {
    let known = status.membership.nodes.get(&node).filter(|info| !info.name.is_empty());
    known.map_or_else(|| node.to_string(), |info| info.name.clone())
}
