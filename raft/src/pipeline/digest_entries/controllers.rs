//! Shows the controllers their view, and carries out their actions.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use protocol::client::operator::Plea;

use super::{DigestEntries, EntriesActions, core};
use crate::consensus::{
    Envelope, Input, Message, NodeId, Proposal, ProposalId, ReadId, RoleName, Token,
};
use crate::control::{self, Actions, Controllers, LoggedLevel, OwnEntry, Turn, View};
use crate::membership::start_over::Differences;
use crate::membership::starts::Starts;
use crate::observe::reports::ResultNews;
use crate::pipeline::digest_commits::CommitsEvent;

impl DigestEntries {
    /// Sets what tells whether an operator holds the level on this node.
    #[must_use]
    pub fn with_level_hold(mut self, holds: Arc<AtomicBool>) -> Self {
        self.controllers.level.holds = holds;
        self
    }

    /// Lets commands wait until a program has said whether it has tables. Only tests without a state machine leave it out.
    #[must_use]
    pub fn awaiting_machine(mut self) -> Self {
        self.controllers.floor.awaits_machine = true;
        self
    }

    /// Sets whether this node starts an archiver when it leads. After a gap, the cluster then waits for its look.
    #[must_use]
    pub fn with_archiver(mut self, has_archiver: bool) -> Self {
        self.controllers.fence.has_archiver = has_archiver;
        self
    }

    /// Sets what the whole log says about the level. [`Self::new`] sees only its newest entries.
    #[must_use]
    pub(crate) fn with_logged_level(self, logged_level: LoggedLevel) -> Self {
        Self { logged_level, ..self }
    }

    /// Sets what the data directory remembers.
    pub(crate) fn with_memory(mut self, starts: Starts, differences: Differences) -> Self {
        if let Some(reason) = self.controllers.divergence.remember(differences) {
            self.commits.handle(CommitsEvent::Differs(reason));
        }
        Self { starts, ..self }
    }

    /// Sets what the ports promise to clients.
    pub(crate) fn with_ports(mut self, request_timeout_ms: u64, etcd_url: Option<String>) -> Self {
        let status = self.raft().status();
        self.reports.note(status.id, &status).etcd_url = etcd_url;
        self.controllers.health.request_timeout_ms = Some(request_timeout_ms);
        self
    }

    /// Removes the newest plea of this node, and returns it with the leader that must get it.
    pub fn take_plea(&mut self) -> Option<(NodeId, Plea)> {
        self.plea.take()
    }

    /// Returns what the checks of results have found. Answer a doubt with [`EntriesEvent::DoubtNoted`].
    pub fn result_news(&mut self) -> ResultNews {
        let (controllers, view) = self.view();
        let news = controllers.results.news(&view);
        self.commits.handle(CommitsEvent::WantsDoubtNoted(news.is_doubtful));
        news
    }

    pub(super) fn view(&mut self) -> (&mut Controllers, View<'_>) {
        let core = core(self.raft.as_ref());
        let view = View {
            core,
            status: core.status(),
            sessions: self.commits.sessions(),
            copy: self.commits.own_copy(),
            reports: &self.reports,
            clock: &self.clock,
            starts: &self.starts,
            autopilot: &self.autopilot,
            ticks: self.now,
            tick_ms: self.tick_ms,
            logged_level: self.logged_level.highest,
            has_floor: self.has_floor(),
            may_run: self.may_run(),
            is_draining: self.handover.is_draining,
            is_handing_over: self.handover.next.is_some(),
        };
        (&mut self.controllers, view)
    }

    pub(super) fn run_controllers(&mut self, turn: Turn, actions: &mut EntriesActions) {
        let (queues, has_ends) = self.commits.take_review_news();
        self.controllers.timers.note_tables(queues, has_ends, self.now * self.tick_ms);
        let (controllers, view) = self.view();
        let Actions {
            propose,
            review,
            heartbeats,
            stop_copy,
            start_over,
            plea,
            compare,
            forget_odd,
            confirmation,
        } = controllers.run(&view, turn);
        self.commits.handle(CommitsEvent::ReportSeen);
        if !propose.is_empty() {
            self.propose(propose, actions);
        }
        if let Some(raised) = self.controllers.proposer.held() {
            self.commits.handle(CommitsEvent::Hold(raised));
        }
        if let Some(review) = review {
            self.commits.handle(CommitsEvent::Review(review));
        }
        if heartbeats {
            let id = ReadId(self.fresh_id());
            self.controllers.timers.note_round(id);
            self.step(Input::Read(id), actions);
        }
        if let Some(reason) = stop_copy {
            self.commits.handle(CommitsEvent::Differs(reason));
        }
        if let Some(proof) = start_over {
            self.starts.refuse(proof);
        }
        self.plea = plea.or(self.plea);
        if compare {
            self.commits.handle(CommitsEvent::Compare);
        }
        if forget_odd {
            self.commits.handle(CommitsEvent::ForgetOdd);
        }
        if let Some((entry, confirmation)) = confirmation {
            self.commits.handle(CommitsEvent::Confirmation(entry, confirmation));
        }
        if turn != Turn::Effects {
            self.send_repairs(actions);
        }
    }

    /// The core does not offer these snapshots, because the peers lack no entry.
    fn send_repairs(&mut self, actions: &mut EntriesActions) {
        let (peers, raft) = (std::mem::take(&mut self.repairs), self.raft());
        let Some(snapshot) = raft.snapshot().filter(|_| raft.role() == RoleName::Leader) else {
            return;
        };
        actions.send.extend(peers.into_iter().filter_map(|to| {
            let (from, term, token) = (raft.leader()?, raft.hard_state().term, Token::default());
            Some(Envelope {
                from,
                to,
                term,
                token,
                body: Message::InstallSnapshot(snapshot.clone()),
            })
        }));
    }

    /// Writes the mark for all results so far, even if another one is not committed yet.
    pub(super) fn mark_results(&mut self, actions: &mut EntriesActions) {
        let view = self.view().1;
        if let Some(mark) = control::mark(&view).filter(|_| !view.copy.checks.unmarked.is_empty()) {
            self.propose(vec![mark], actions);
        }
    }

    /// What the core refuses is still due at the next run.
    pub(super) fn propose(&mut self, entries: Vec<OwnEntry>, actions: &mut EntriesActions) {
        let time_ms = self.clock.next_stamp_ms();
        self.clock.note_stamp(time_ms);
        let entries: Vec<_> =
            entries.into_iter().map(|it| (ProposalId(self.fresh_id()), it)).collect();
        let proposals =
            entries.iter().map(|(id, it)| Proposal { id: *id, command: it.encode(time_ms) });
        let proposals = self.with_pauses(proposals.collect());
        let output = self.step_core(Input::Propose(proposals));
        for (id, entry) in entries {
            if let Some((_, place)) = output.accepted.iter().find(|(accepted, _)| *accepted == id) {
                self.controllers.note_written(entry, *place, self.now * self.tick_ms);
            }
        }
        self.handle_output(output, actions);
    }
}
