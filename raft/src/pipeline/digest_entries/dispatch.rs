//! Gives each event of the first stage to the part that handles it.

use std::sync::Arc;

use super::{
    DigestEntries, EntriesActions, EntriesEvent, FetchFor, PEER_ANSWER_TICKS, core, leadership,
};
use crate::consensus::{Envelope, Input, Proposal, RoleName, Token};
use crate::control;
use crate::pipeline::digest_commits::{CommitsEvent, Read};

impl DigestEntries {
    /// Collects commands in `proposals`, so that the core gets them in one step.
    #[allow(clippy::too_many_lines, reason = "one arm for each event")]
    pub(super) fn handle_event(
        &mut self,
        event: EntriesEvent,
        proposals: &mut Vec<Proposal>,
        actions: &mut EntriesActions,
    ) {
        match event {
            EntriesEvent::Tick => self.tick(actions),
            // A refused node neither votes nor acknowledges, and it gets no votes.
            EntriesEvent::PeerRequest { .. } | EntriesEvent::PeerMessage(_)
                if self.is_refused() => {}
            EntriesEvent::Greet { peer, heard, reply } => {
                drop(reply.send(self.greet(peer, heard.map(|heard| *heard))));
            }
            EntriesEvent::Condition(reply) => {
                let (controllers, view) = self.view();
                drop(reply.send(controllers.condition(&view)));
            }
            EntriesEvent::EtcdUrls(reply) => {
                let urls = self.reports.etcd_urls().map(|(node, url)| (node, url.clone()));
                drop(reply.send(urls.collect()));
            }
            EntriesEvent::Compare { asks, reply } => {
                if asks {
                    self.commits.handle(CommitsEvent::Compare);
                }
                drop(reply.send(control::comparison(&self.view().1)));
            }
            EntriesEvent::Effects(request, reply) => {
                let (controllers, view) = self.view();
                let answer = controllers.timers.operate(&view, &request);
                drop(reply.send(answer.map_err(|declined| declined.to_string())));
            }
            EntriesEvent::EffectDropped(position) => {
                self.controllers.timers.forget_effect(position);
            }
            EntriesEvent::OwnFiles(own) => self.reports.files = own.map(|own| *own),
            EntriesEvent::LacksRoom(lack) => {
                let status = self.raft().status();
                self.reports.note(status.id, &status).lack_of_room = lack;
            }
            EntriesEvent::Submit(submission) => {
                // A candidate may lead when the core gets the command.
                let may_commit =
                    self.raft().role() != RoleName::Follower && !self.handover.is_draining;
                let lineage = self.commits.sessions().table().lineage();
                let must_wait = may_commit && self.controllers.fence.holds_writes(lineage);
                if let Some(submission) = self.held.pass(submission, must_wait) {
                    self.admit(submission, proposals);
                }
            }
            EntriesEvent::Write(write) => self.admit_tagged(write, proposals),
            EntriesEvent::Query { query, timeout_ticks, backlog, reply } => {
                let expires = self.commits.deadline(timeout_ticks);
                self.read(Read::new(query, expires, backlog, reply));
            }
            EntriesEvent::CopyAge(reply) => drop(reply.send(self.copy_age())),
            EntriesEvent::QueryCopy { query, index, is_watched, timeout_ticks, backlog, reply } => {
                let expires = self.commits.deadline(timeout_ticks);
                self.read_copy(
                    Read::new(query, expires, backlog, reply).watched(is_watched),
                    index,
                );
            }
            EntriesEvent::Proven(mark) => self.freshness.note(mark, self.commits.applied()),
            EntriesEvent::PeerRequest { question, reply } => {
                let token = Token(self.fresh_id());
                self.peers_waiting.insert(token, (reply, self.now + PEER_ANSWER_TICKS));
                let from = question.from;
                self.step(Input::Message(Envelope { token, ..question }), actions);
                if self.raft().leader() == Some(from) {
                    self.clock.note_leader(self.raft().hard_state().term);
                }
            }
            EntriesEvent::PeerMessage(message) if self.handover.declines(&message) => {}
            EntriesEvent::PeerMessage(message) => self.step(Input::Message(message), actions),
            EntriesEvent::PeerUnreachable(peer) => self.step(Input::PeerUnreachable(peer), actions),
            EntriesEvent::SnapshotFailed(peer) => self.step(Input::SnapshotFailed(peer), actions),
            EntriesEvent::LinkLost(leader) => self.step(Input::LinkLost(leader), actions),
            EntriesEvent::Synced { batch, hard_state, last } => {
                // Messages that waited for this sync leave before new messages of the core.
                let free = self.outbox.synced(batch);
                self.dispatch(free, actions);
                self.step(Input::Synced { batch, hard_state, last }, actions);
            }
            EntriesEvent::Fetched { purpose: FetchFor::Core, entries } => {
                self.step(Input::Fetched(entries), actions);
            }
            EntriesEvent::Fetched { purpose: FetchFor::Feed, entries } => {
                self.feed.note_fetched(entries);
            }
            EntriesEvent::Fetched { purpose: FetchFor::Client, entries } => {
                self.log_reads.end(core(self.raft.as_ref()), entries, actions);
            }
            EntriesEvent::ReadLog { from, reply } => {
                self.log_reads.add(core(self.raft.as_ref()), from, reply, actions);
            }
            EntriesEvent::FeedGone => self.feed.note_gone(&self.commits),
            EntriesEvent::SnapshotTaken { meta, oldest } => {
                actions.compaction_index = Some(oldest.min(meta.last.index));
                actions.weigh_after = Some(meta.last.index);
                self.taken = Some(meta);
            }
            EntriesEvent::CompactionIndex(index) => self.finish_snapshot(index, actions),
            EntriesEvent::Capture(capture) => self.commits.handle(CommitsEvent::Capture(capture)),
            EntriesEvent::Describe { index, reply } => {
                drop(reply.send(self.raft().describe(index)));
            }
            EntriesEvent::SnapshotReceived { meta, session_table } => {
                self.receive_snapshot(meta, session_table, actions);
            }
            EntriesEvent::GossipMembers(gossip_members) => {
                self.autopilot.gossip_members(&gossip_members);
            }
            EntriesEvent::Bootstrap(membership) => {
                self.step(Input::Bootstrap(membership), actions);
                // The only voter does not need to wait for another leader.
                self.step(Input::Campaign, actions);
            }
            EntriesEvent::Drain => self.drain(actions),
            EntriesEvent::Status(reply) => drop(reply.send(self.raft().status())),
            EntriesEvent::TransferLeadership { target, timeout_ticks, reply } => {
                let start =
                    leadership::transfer(&self.status_with_transfer(), &self.autopilot, target);
                self.begin_transfer(start, timeout_ticks, reply, actions);
            }
            EntriesEvent::Campaign { timeout_ticks, reply } => {
                let start = leadership::campaign(&self.raft().status());
                self.begin_transfer(start, timeout_ticks, reply, actions);
            }
            EntriesEvent::Leave { node, reply } => {
                let status = self.status_as_leader();
                let answer = status.map(|status| self.autopilot.leave(node, &status, self.now));
                drop(reply.send(answer));
            }
            EntriesEvent::FinishEffects(caller) => self.controllers.timers.finish_effects(caller),
            EntriesEvent::DoubtNoted => self.commits.handle(CommitsEvent::DoubtNoted),
            EntriesEvent::AskOnlyRepeats(reply) => {
                _ = reply.send(self.commits.standing().only_repeats);
            }
            EntriesEvent::Brakes(reply) => {
                let sessions = self.commits.sessions();
                let brakes = sessions.resolution().map_or_default(|it| it.brakes.clone());
                drop(reply.send((brakes, sessions.switches().newest().map(|it| it.version))));
            }
            EntriesEvent::Lineage(reply) => {
                drop(reply.send(Arc::clone(self.commits.sessions().table().lineage())));
            }
            EntriesEvent::FenceStatus(reply) => {
                let (controllers, view) = self.view();
                drop(reply.send(Box::new(controllers.fence_status(&view))));
            }
            EntriesEvent::Looked { began_ms, note } => {
                let lineage = self.commits.sessions().table().lineage();
                self.controllers.fence.note_look(began_ms, note.map(|it| *it), lineage);
            }
            EntriesEvent::OverruleGap(reply) => {
                let lineage = self.commits.sessions().table().lineage();
                _ = reply.send(self.controllers.fence.overrule_gap(lineage));
            }
            EntriesEvent::ReleaseEffect(id, reply) => {
                let (controllers, view) = self.view();
                drop(
                    reply.send(controllers.timers.release(&view, id).map_err(|it| it.to_string())),
                );
            }
            EntriesEvent::ForgetResults(entry, reply) => {
                self.commits.handle(CommitsEvent::ForgetResults(entry));
                _ = reply.send(());
            }
            EntriesEvent::Plea(node, plea) => {
                let (controllers, view) = self.view();
                if controllers.results.hear(&view, node, plea) {
                    self.repairs.insert(node);
                }
            }
            EntriesEvent::Recompute(reply) => {
                let (controllers, view) = self.view();
                _ = reply.send(controllers.results.recompute(&view, false));
            }
            EntriesEvent::RecomputeUnchecked(reply) => {
                let (controllers, view) = self.view();
                _ = reply.send(controllers.results.recompute(&view, true));
            }
            EntriesEvent::FailedWork(listing) => {
                self.controllers.timers.failed_work.note_listing(listing.map(|it| *it));
            }
            EntriesEvent::ClockStep(reply) => drop(reply.send(control::clock_step(&self.view().1))),
            EntriesEvent::Rollout(reply) => {
                let age_ms = self.copy_age().reached.map(|mark| mark.age_ms);
                let (controllers, view) = self.view();
                drop(reply.send(control::obstacle(controllers, &view, age_ms)));
            }
            EntriesEvent::Access(reply) => {
                let view = self.view().1;
                drop(reply.send((Arc::clone(view.sessions.access()), view.is_in_charge())));
            }
            EntriesEvent::Remove { node, is_forced, reply } => {
                let status = self.status_as_leader();
                let answer = status.map(|it| self.autopilot.remove(node, is_forced, &it, self.now));
                drop(reply.send(answer));
            }
        }
    }
}
