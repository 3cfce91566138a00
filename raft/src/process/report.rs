//! Writes the events of the consensus core to the log, and to the history of this node: who, why, and
//! when it is over.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use protocol::client::decisions::What;
use protocol::warning_throttle::WarningThrottle;
use tracing::{info, warn};

use crate::consensus::{Envelope, Event, Membership, Message, NodeId, RoleName, Term, VoteRequest};
use crate::membership::node::Node;
use crate::observe::reports::Reports;
use crate::pipeline::digest_entries::EntriesEvent;

/// A cause explains the loss of a leader for this long.
const CAUSE_HOLDS_MS: u64 = 1_000;
/// A turn of the event loop that is this late can cause an election.
const PAUSE_MS: u64 = 250;

/// Why a leader no longer leads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Cause {
    Transfer,
    Ended,
}

/// Writes events to the log.
#[derive(Debug)]
pub(super) struct Reporter {
    node: Arc<Node>,
    reports: Arc<Reports>,
    leads: bool,
    /// How long the event loop has planned to sleep.
    pub(super) sleep_ms: u64,
    now_ms: u64,
    /// The last known leader, and its term.
    leader: Option<(NodeId, Term)>,
    lost_at_ms: Option<u64>,
    /// The last sign that this leader goes, and its time.
    cause: Option<(Cause, u64)>,
    quiet: WarningThrottle<(NodeId, &'static str)>,
}

impl Reporter {
    pub(super) fn new(node: Arc<Node>, reports: Arc<Reports>, membership: &Membership) -> Self {
        let quiet = WarningThrottle::default();
        let reporter = Self {
            node,
            reports,
            leads: false,
            sleep_ms: 0,
            now_ms: 0,
            leader: None,
            lost_at_ms: None,
            cause: None,
            quiet,
        };
        reporter.learn_names(membership);
        reporter
    }

    /// Learns causes from what the first stage is about to get.
    pub(super) fn observe(&mut self, events: &[EntriesEvent], now_ms: u64) {
        let ms = now_ms - std::mem::replace(&mut self.now_ms, now_ms);
        if ms >= PAUSE_MS + self.sleep_ms {
            self.reports.decide(What::Paused { ms });
        }
        for event in events {
            if let EntriesEvent::LinkLost(peer) = event
                && self.leader.is_some_and(|(id, _)| id == *peer)
            {
                self.cause = Some((Cause::Ended, now_ms));
            } else if let EntriesEvent::PeerRequest { question: message, .. }
            | EntriesEvent::PeerMessage(message) = event
                && is_transfer(message)
            {
                self.cause = Some((Cause::Transfer, now_ms));
            }
        }
    }

    /// Logs the events that the stage has returned, together with the messages to `send`.
    pub(super) fn report(&mut self, events: &[Event], send: &[Envelope]) {
        if send.iter().any(is_transfer) {
            self.cause = Some((Cause::Transfer, self.now_ms));
        }
        // The core names a new role before the leader that this costs. The log begins with the cause.
        let mut events = events.iter().peekable();
        while let Some(event) = events.next() {
            match event {
                Event::RoleChanged { role, term, reason } => {
                    if let Some(Event::LeaderChanged { leader, term }) = events.peek() {
                        self.leader_lost(*leader, *term, reason);
                    }
                    if std::mem::replace(&mut self.leads, *role == RoleName::Leader) {
                        self.reports.decide(What::Resigned { reason: (*reason).to_owned() });
                    }
                    info!(?role, term = term.0, reason, "role changed");
                }
                Event::LeaderChanged { leader, term } => {
                    self.leader_lost(*leader, *term, "another node has started an election");
                    if let Some(leader) = leader {
                        self.new_leader(*leader, *term);
                    }
                }
                Event::MembershipChanged { membership, index } => {
                    self.learn_names(membership);
                    let [voters, outgoing, learners] =
                        [&membership.voters, &membership.outgoing, &membership.learners]
                            .map(|ids| self.list(ids));
                    info!(index = index.0, voters, outgoing, learners, "configuration changed");
                }
                Event::Dropped { from, reason } => {
                    if let Some(skipped) = self.quiet.may_warn(self.now_ms, (*from, reason)) {
                        warn!(peer = %self.node.named(from), reason, skipped, "message from peer dropped");
                    }
                }
            }
        }
    }

    /// Logs the end of the known leader, once. `reason` counts if no cause was observed.
    fn leader_lost(&mut self, next: Option<NodeId>, next_term: Term, reason: &str) {
        let Some((leader, Term(term))) = self.leader.filter(|_| self.lost_at_ms.is_none()) else {
            return;
        };
        self.lost_at_ms = Some(self.now_ms);
        let (name, leader) = (self.name_of(leader), self.node.named(leader));
        let lost = |has_closed| What::LeaderLost { leader: name.clone(), has_closed };
        let reason = match self.cause.filter(|(_, at_ms)| self.now_ms < at_ms + CAUSE_HOLDS_MS) {
            // If the leader goes later in the same term, its transfer has failed.
            Some((Cause::Transfer, at_ms)) if at_ms == self.now_ms || next_term.0 > term => {
                self.reports.decide(What::HandsOver { leader: name });
                return info!(%leader, term, "leader hands over");
            }
            Some((Cause::Ended, _)) => {
                self.reports.decide(lost(true));
                "it closed its connections without handing over: probably killed or crashed"
            }
            // A learner sees no election, so it cannot tell whether the change was planned.
            None if next.is_some() => return info!(%leader, term, "leader was replaced"),
            Some((Cause::Transfer, _)) | None => {
                self.reports.decide(lost(false));
                reason
            }
        };
        warn!(%leader, term, reason, "leader lost; writes through this node wait");
    }

    fn new_leader(&mut self, leader: NodeId, term: Term) {
        let is_back = self.leader == Some((leader, term));
        let news = if is_back { "leader is back" } else { "new leader" };
        (self.leader, self.cause) = (Some((leader, term)), None);
        let without_leader_ms = self.lost_at_ms.take().map(|at_ms| self.now_ms - at_ms);
        info!(leader = %self.node.named(leader), term = term.0, without_leader_ms, "{news}");
        self.reports.leader_term.store(term.0, Ordering::Relaxed);
        self.reports.decide(What::NewLeader { leader: self.name_of(leader), without_leader_ms });
    }

    /// The name, or the id if the name is not known.
    fn name_of(&self, node: NodeId) -> String {
        let named = self.node.named(node);
        named.rsplit_once('/').map_or(&*named, |(name, _id)| name).to_owned()
    }

    fn learn_names(&self, membership: &Membership) {
        membership.nodes.iter().for_each(|(id, info)| self.node.learn_name(*id, &info.name));
    }

    fn list(&self, nodes: &BTreeSet<NodeId>) -> Option<String> {
        let names: BTreeSet<_> = nodes.iter().map(|id| self.node.named(id)).collect();
        names.into_iter().reduce(|list, name| format!("{list} {name}"))
    }
}

fn is_transfer(message: &Envelope) -> bool {
    matches!(message.body, Message::TimeoutNow | Message::Vote(VoteRequest { transfer: true, .. }))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::handles::Handles;

    /// Node 1 leads term 1. Returns the log of later changes to `(leader, term)`.
    fn log_of(cause: Option<Cause>, changes: &[(Option<u64>, u64)]) -> String {
        let (directory, shared, _events) = Handles::for_tests();
        let path = directory.path().join("test.log");
        let log = tracing_subscriber::fmt().with_writer(std::fs::File::create(&path).unwrap());
        let _log = tracing::subscriber::set_default(log.finish());
        let mut reporter =
            Reporter::new(shared.node, Reports::new(&shared.metrics), &Membership::default());
        reporter.leader = Some((NodeId(1), Term(1)));
        reporter.cause = cause.map(|cause| (cause, 0));
        reporter.observe(&[], 300);
        for &(leader, term) in changes {
            let change = Event::LeaderChanged { leader: leader.map(NodeId), term: Term(term) };
            reporter.report(&[change], &[]);
        }
        std::fs::read_to_string(path).unwrap()
    }

    #[tokio::test]
    async fn change_of_the_leader_is_logged_as_what_it_was() {
        for (cause, changes, expected) in [
            (Some(Cause::Transfer), &[(None, 2)][..], "leader hands over"),
            (Some(Cause::Transfer), &[(None, 1)], "leader lost"),
            (Some(Cause::Ended), &[(Some(2), 2)], "killed or crashed"),
            (None, &[(Some(2), 2)], "leader was replaced"),
            (None, &[(None, 1), (Some(1), 1)], "leader is back"),
            (None, &[(None, 1), (Some(1), 2)], "new leader"),
        ] {
            let log = log_of(cause, changes);
            assert!(log.contains(expected), "{expected}: {log}");
        }
    }
}
