//! Runs the two stages and carries out their actions, like the real task around them.

use raft::consensus::{Event as CoreEvent, Message, RoleName};
use raft::pipeline::digest_commits::MachineEvent;
use raft::pipeline::digest_entries::{DigestEntries, EntriesActions, EntriesEvent};
use raft::process::tasks::token;
use raft::wal::{Question, Request};
use rand::RngExt;
use std::hash::Hasher;
use std::sync::Arc;
use tokio::sync::oneshot;

use super::World;
use super::event::{Event, Process};
use super::invariants::Before;
use super::queue::MS;

impl World {
    /// Handles a tick of raft's clock, and schedules the next one.
    pub fn tick(&mut self, process: Process) {
        let tick = self.slots[process.slot].tick;
        self.at(tick, Event::Tick(process));
        self.send_to_entries(process.slot, EntriesEvent::Tick);
        if self.plan.has_programs {
            self.publish_results(process.slot);
        }
    }

    /// Queues an event for the first stage.
    pub fn send_to_entries(&mut self, slot: usize, event: EntriesEvent) {
        let Some(raft) = &mut self.slots[slot].raft else { return };
        raft.inbox.push(event);
        self.schedule_pipeline(slot);
    }

    /// Queues an event of the link for the second stage.
    pub fn tell_commits(&mut self, slot: usize, event: MachineEvent) {
        let Some(raft) = &mut self.slots[slot].raft else { return };
        raft.told.push(event);
        self.schedule_pipeline(slot);
    }

    pub fn schedule_pipeline(&mut self, slot: usize) {
        let Some(raft) = &mut self.slots[slot].raft else { return };
        if !std::mem::replace(&mut raft.is_scheduled, true) {
            // Events that arrive before then are handled in the same batch.
            let delay = if self.rng.random_bool(0.7) { 20 } else { self.rng.random_range(20..MS) };
            self.at(delay, Event::RunPipeline(self.raft_of(slot)));
        }
    }

    /// Runs both stages on their queued events.
    pub fn run_pipeline(&mut self, slot: usize) {
        let Some(raft) = &mut self.slots[slot].raft else { return };
        raft.is_scheduled = false;
        let mut events = std::mem::take(&mut raft.inbox);
        let mut told = std::mem::take(&mut raft.told);
        self.run_first_stage(slot, &mut events);
        let mut calls = Vec::new();
        self.run_stage(slot, |stage| {
            let actions = stage.run_second_stage(&mut told, true);
            calls.extend(std::iter::from_fn(|| stage.next_link_call()));
            actions
        });
        for call in calls {
            self.execute_call(slot, call);
        }
        self.answer_peers(slot);
        self.answer_callers(slot);
        self.continue_taking(slot);
    }

    /// Asks the first stage a question that it answers at once.
    pub fn ask_stage<T>(
        &mut self,
        slot: usize,
        question: impl FnOnce(oneshot::Sender<T>) -> EntriesEvent,
    ) -> Option<T> {
        let (reply, mut answer) = oneshot::channel();
        self.run_first_stage(slot, &mut vec![question(reply)]);
        answer.try_recv().ok()
    }

    /// In runs with features, the steady clock continues during a pause. In the others it counts
    /// ticks, and so stops as on a suspended machine.
    fn run_first_stage(&mut self, slot: usize, events: &mut Vec<EntriesEvent>) {
        let wall_ms = self.slots[slot].wall_ms(self.now);
        let raft = self.slots[slot].raft.as_ref().filter(|_| self.plan.has_features());
        let steady_ms = raft.map(|raft| (self.now - raft.started) / MS);
        self.run_stage(slot, |stage| match steady_ms {
            Some(steady_ms) => stage.handle_at(events, wall_ms, steady_ms),
            None => stage.handle(events, wall_ms),
        });
    }

    fn run_stage(&mut self, slot: usize, run: impl FnOnce(&mut DigestEntries) -> EntriesActions) {
        let Some(raft) = &mut self.slots[slot].raft else { return };
        let before = Before::of(raft);
        let actions = run(&mut raft.entries);
        let core = raft.entries.raft();
        self.trace.write_u64(core.commit_index().0 << 16 ^ core.hard_state().term.0);
        self.trace.write_u64((actions.send.len() * 64 + actions.persist.len()) as u64);
        self.check_step(slot, &before, &actions);
        self.execute(slot, actions);
    }

    fn execute(&mut self, slot: usize, actions: EntriesActions) {
        let Some(raft) = &mut self.slots[slot].raft else { return };
        let mut bases = actions.compact.into_iter().peekable();
        let log = &mut raft.log.waiting;
        for (place, persist) in actions.persist.into_iter().enumerate() {
            while let Some((_, base)) = bases.next_if(|(after, _)| *after <= place) {
                log.push(Request::Compact(base));
            }
            raft.metrics.note_handed(persist.batch);
            log.push(Request::Persist(persist));
        }
        log.extend(bases.map(|(_, base)| Request::Compact(base)));
        let keep_bytes = self.plan.keep_trailing_bytes;
        let compaction_index =
            actions.compaction_index.map(|index| Question::CompactionIndex { index, keep_bytes });
        let weigh = actions.weigh_after.map(|after| Question::Weigh { after });
        log.extend(compaction_index.into_iter().chain(weigh).map(Request::Ask));
        for (purpose, range, max_bytes) in actions.fetch {
            let (from, to, max_bytes) =
                (range.from, range.to, max_bytes.min(self.plan.fetch_bytes));
            let question = Question::Fetch { token: token(purpose), from, to, max_bytes };
            log.push(Request::Ask(question));
        }
        for event in actions.events {
            self.on_core_event(slot, event);
        }
        self.begin_sync(slot);
        for envelope in actions.send {
            if let Message::InstallSnapshot(meta) = envelope.body {
                self.begin_sending(slot, envelope.to, envelope.term, envelope.token, &meta);
            } else {
                self.ask_peer(slot, envelope);
            }
        }
    }

    fn on_core_event(&mut self, slot: usize, event: CoreEvent) {
        let Some(raft) = &mut self.slots[slot].raft else { return };
        match event {
            CoreEvent::RoleChanged { role, .. } => {
                self.coverage.count("role changes");
                if role != RoleName::Leader {
                    raft.sendings.clear();
                }
            }
            CoreEvent::LeaderChanged { leader, .. } => raft.leader = leader,
            CoreEvent::MembershipChanged { membership, .. } => {
                self.coverage.count("configuration changes");
                raft.membership = Arc::new(membership);
            }
            CoreEvent::Dropped { .. } => self.coverage.count("messages dropped by the core"),
        }
    }
}
