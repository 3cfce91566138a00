//! Models the log's thread. Requests that arrive during a sync are written together in the next
//! one.

use raft::pipeline::digest_entries::EntriesEvent;
use raft::wal::Request;
use rand::RngExt;

use super::World;
use super::event::Event;
use super::plan::PlantedBug;
use super::shadow::Shadow;
use crate::support::simulated_disk::{Fault, Hit};

impl World {
    /// Starts a write and its sync, unless one is in progress.
    pub fn begin_sync(&mut self, slot: usize) {
        let (process, now) = (self.raft_of(slot), self.now);
        let (sync, hangs_until) = (self.slots[slot].sync, self.slots[slot].hangs_until);
        let Some(raft) = &mut self.slots[slot].raft else { return };
        let log = &mut raft.log;
        if !log.in_progress.is_empty() || log.waiting.is_empty() {
            return;
        }
        std::mem::swap(&mut log.waiting, &mut log.in_progress);
        let writes = log.in_progress.iter().any(|request| !matches!(request, Request::Ask(_)));
        let took = if writes { self.rng.random_range(sync / 2..=sync) } else { 50 };
        let end = (now + took).max(if writes { hangs_until } else { 0 });
        self.queue.push(end, Event::Synced(process));
        if self.plan.plant == Some(PlantedBug::AcknowledgeBeforeSync) {
            self.lie_about_sync(slot);
        }
    }

    /// Completes the write and its sync.
    pub fn finish_sync(&mut self, slot: usize) {
        let Some(raft) = &mut self.slots[slot].raft else { return };
        let requests = std::mem::take(&mut raft.log.in_progress);
        let done = raft.log.worker.work(requests.iter().cloned());
        let hits = self.slots[slot].disk.take_hits();
        self.note_hits(&hits);
        if self.slots[slot].disk.is_dead() {
            self.note_interrupted_write(slot, &requests);
            return self.cut_power(slot);
        }
        if done.is_err() {
            // The process exits at once.
            self.note_interrupted_write(slot, &requests);
            self.coverage.count("exits of raft after a failed write");
            return self.end_raft(slot);
        }
        apply(&mut self.slots[slot].shadow, &requests);
        self.slots[slot].possible_logs.clear();
        if hits.contains(&Hit::Fault(Fault::Misdirect)) && self.rng.random_bool(0.5) {
            // Later frames would reveal the missing one. Ending raft here tests that the damage is
            // also found without them.
            return self.kill_raft(slot);
        }
        if hits.contains(&Hit::Fault(Fault::Refuse)) && self.rng.random_bool(0.8) {
            // The process has survived an error of its disk. Only a power cut shows what was lost.
            return self.cut_power(slot);
        }
        self.read_log_events(slot);
        self.begin_sync(slot);
    }

    /// Passes events of the log's thread to the first stage.
    fn read_log_events(&mut self, slot: usize) {
        let Some(raft) = &mut self.slots[slot].raft else { return };
        if let Ok(failure) = raft.log.failures.try_recv() {
            self.coverage.count("exits of raft after it found damage");
            self.print(|| format!("slot {slot}: {failure}"));
            return self.end_raft(slot);
        }
        let mut events = Vec::new();
        while let Ok(event) = raft.log.events.try_recv() {
            events.push(event);
        }
        if raft.log.synced.has_changed().unwrap_or(false) {
            events.push((*raft.log.synced.borrow_and_update()).into());
        }
        for event in events {
            self.send_to_entries(slot, event);
        }
    }

    /// Planted violation: reports a batch as durable before its sync.
    fn lie_about_sync(&mut self, slot: usize) {
        let place = &self.slots[slot];
        let Some(raft) = &place.raft else { return };
        let mut batches = raft.log.in_progress.iter().filter_map(|request| match request {
            Request::Persist(persist) => Some(persist.batch),
            Request::Compact(_) | Request::Ask(_) => None,
        });
        let Some(batch) = batches.next_back() else { return };
        let mut shadow = place.shadow.clone();
        apply(&mut shadow, &raft.log.in_progress);
        let (hard_state, last) = (shadow.hard_state, shadow.last());
        self.send_to_entries(slot, EntriesEvent::Synced { batch, hard_state, last });
    }

    /// Records all possible states of the log after an interrupted write. Each batch may be on
    /// disk, if all earlier ones are.
    pub fn note_interrupted_write(&mut self, slot: usize, requests: &[Request]) {
        let slot = &mut self.slots[slot];
        let from: Vec<_> = slot.possible_logs.iter().chain([&slot.shadow]).cloned().collect();
        for mut shadow in from {
            for request in requests {
                apply(&mut shadow, std::slice::from_ref(request));
                slot.possible_logs.push(shadow.clone());
            }
        }
    }
}

/// Applies the requests to a shadow log.
fn apply(shadow: &mut Shadow, requests: &[Request]) {
    for request in requests {
        match request {
            Request::Persist(persist) => shadow.append(persist),
            Request::Compact(base) => shadow.compact(base),
            Request::Ask(_) => {}
        }
    }
}
