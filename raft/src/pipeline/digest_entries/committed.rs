//! Gives the committed entries to the second stage, from memory or from disk, as it has room.

use super::{DigestEntries, EntriesActions, FetchFor, core};
use crate::consensus::{
    Entry, Fetch, Index, Input, LogId, MachineState, Proposal, ProposalId, Raft, RoleName,
};
use crate::pipeline::digest_commits::{
    CommitsEvent, DigestCommits, MAX_QUEUED_BYTES, MachineCall, MachineEvent,
};

/// A follower gives this many entries to its state machine without waiting for the next tick.
const BULK_ENTRIES: u64 = 256;

/// The runner reads this much of the log for one batch.
const RUN_BYTES: usize = 1 << 20;

/// Where the entries for the second stage come from.
#[derive(Debug, Default)]
pub(super) struct Feed {
    /// First of the entries that the log is reading.
    fetching: Option<Index>,
    /// What the log has read, until the second stage runs.
    fetched: Vec<Entry>,
    /// Tick in which the second stage has last taken all entries.
    caught_up_at: Option<u64>,
}

impl Feed {
    pub(super) fn note_fetched(&mut self, entries: Vec<Entry>) {
        (self.fetching, self.fetched) = (None, entries);
    }

    /// Returns the committed, durable entries in memory that the second stage wants now.
    fn next_entries(&mut self, core: &Raft, commits: &DigestCommits) -> Vec<Entry> {
        let (next, room_bytes) = commits.wanted();
        if room_bytes == 0 { Vec::new() } else { self.in_memory(core, next, room_bytes) }
    }

    fn in_memory(&mut self, core: &Raft, from: Index, max_bytes: usize) -> Vec<Entry> {
        // During the read, another state machine or a snapshot may have arrived.
        if self.fetched.first().is_some_and(|entry| entry.id.index == from) {
            std::mem::take(&mut self.fetched)
        } else {
            core.cached_entries(from, core.ready_index(), max_bytes)
        }
    }

    /// Returns the entries of the next batch that the leader runs. Asks the log for them if they are not in memory.
    fn entries_to_run(
        &mut self,
        core: &Raft,
        from: Index,
        actions: &mut EntriesActions,
    ) -> Vec<Entry> {
        if from > core.ready_index() {
            return core.cached_entries(from, from, RUN_BYTES);
        }
        let entries = self.in_memory(core, from, RUN_BYTES);
        if entries.is_empty() && self.fetching.is_none() {
            self.fetching = Some(from);
            actions.fetch.push((FetchFor::Feed, Fetch { from, to: core.ready_index() }, RUN_BYTES));
        }
        entries
    }

    /// Asks the log for entries that are no longer in memory. Waits until half of the queue is
    /// free: a slow state machine would otherwise cause a read for each small batch.
    fn begin_fetch(&mut self, core: &Raft, commits: &DigestCommits, actions: &mut EntriesActions) {
        let ((from, room_bytes), to) = (commits.wanted(), core.ready_index());
        if from <= to
            && self.fetching.is_none()
            && room_bytes >= MAX_QUEUED_BYTES / 2
            && core.cached_entries(from, from, 0).is_empty()
        {
            self.fetching = Some(from);
            actions.fetch.push((FetchFor::Feed, Fetch { from, to }, room_bytes));
        }
    }

    /// Handles a read of entries that the log no longer has, because a snapshot has replaced them.
    ///
    /// # Panics
    /// If the state machine still needs the entries: the log has lost them.
    pub(super) fn note_gone(&mut self, commits: &DigestCommits) {
        let is_needed = self.fetching.take() == Some(commits.wanted().0);
        assert!(!is_needed, "the log has lost entries that the state machine needs");
    }
}

impl DigestEntries {
    /// Runs the second stage on the events of the link, and on the committed entries. Call it after
    /// each [`Self::handle`], and then take the calls with [`Self::next_link_call`].
    ///
    /// One run takes at most [`MAX_QUEUED_BYTES`] of entries, so that a long replay does not delay
    /// the heartbeats. The next event or tick continues it.
    ///
    /// With `is_in_bulk`, a follower takes entries only once a tick, unless there are many. No caller waits for them, so
    /// its state machine need not wake up for each batch.
    pub fn run_second_stage(
        &mut self,
        link: &mut Vec<MachineEvent>,
        is_in_bulk: bool,
    ) -> EntriesActions {
        let applied_before = self.commits.applied();
        let raft = core(self.raft.as_ref());
        let (leads, ready) = (raft.role() == RoleName::Leader, raft.ready_index());
        let takes = !is_in_bulk
            || leads
            || self.feed.caught_up_at != Some(self.now)
            || ready.0 >= self.commits.wanted().0.0 + BULK_ENTRIES;
        let (term, last) = (raft.hard_state().term, raft.last().index);
        self.commits.handle(CommitsEvent::Core { term, leads, last });
        self.commits.on_link_events(link.drain(..));
        if let Some(last) = self.raft().snapshot().map(|snapshot| snapshot.last.index) {
            self.commits.note_snapshot(last);
        }
        if let Some(applied) = self.commits.attaching() {
            self.attach(applied);
        }
        let raft = core(self.raft.as_ref());
        let taken = if takes { self.feed.next_entries(raft, &self.commits) } else { Vec::new() };
        let mut actions = EntriesActions { taken, ..Default::default() };
        let leader = self.raft().leader();
        for entry in &actions.taken {
            self.commits.take(entry, self.pending.take_committed(entry.id, leader));
        }
        if let Some(state) = self.commits.flush() {
            self.note_machine(state, &mut actions);
        }
        if self.commits.applied() != applied_before {
            self.step(Input::Applied(self.commits.applied()), &mut actions);
        }
        if self.commits.sessions().resolution().is_some() {
            self.run_commands(&mut actions);
            // The only voter needs no answer to its round, so the second turn can start effects.
            for _ in 0..2 {
                if leads
                    && (self.commits.workload().has_review_news
                        || self.controllers.timers.may_start())
                {
                    self.run_controllers(crate::control::Turn::Effects, &mut actions);
                }
            }
        }
        if takes {
            self.feed.fetched = Vec::new();
            self.feed.begin_fetch(core(self.raft.as_ref()), &self.commits, &mut actions);
        }
        if takes && is_in_bulk {
            self.feed.caught_up_at = (self.commits.wanted().0 > ready).then_some(self.now);
        }
        actions
    }

    /// On the leader: lets the program run what lacks a result, and appends the results. They wait for no
    /// tick, and pass the quota and a handover, because their commands are in the log already.
    fn run_commands(&mut self, actions: &mut EntriesActions) {
        let raft = core(self.raft.as_ref());
        let leads_in = raft.term_at(self.commits.sessions().last_index());
        let leads_in =
            leads_in.filter(|it| raft.role() == RoleName::Leader && *it == raft.hard_state().term);
        let entries = |from| self.feed.entries_to_run(raft, from, actions);
        self.commits.begin_run((leads_in, raft.last().index), self.tick_ms, entries);
        while let Some(command) = self.commits.execution().next_payload() {
            let id = ProposalId(self.fresh_id());
            let output = self.step_core(Input::Propose(vec![Proposal { id, command }]));
            let place = output.accepted.first().map(|(_, place)| place.index);
            self.handle_output(output, actions);
            let Some(at) = place else { return };
            self.commits.handle(CommitsEvent::ResultAppended(at));
        }
    }

    /// The second stage, read-only.
    pub fn commits(&self) -> &DigestCommits {
        &self.commits
    }

    /// Removes the oldest call for the state machine.
    pub fn next_link_call(&mut self) -> Option<MachineCall> {
        self.commits.next_link_call()
    }

    /// Tells the core that the state machine has started or stopped working.
    pub fn note_machine(&mut self, state: MachineState, actions: &mut EntriesActions) {
        actions.machine = Some(state);
        self.step(Input::Machine(state), actions);
    }

    /// Decides what a state machine that has applied `applied` gets: a refusal, a snapshot, or
    /// entries.
    fn attach(&mut self, applied: LogId) {
        if let Some(reason) = mismatch_reason(self.raft(), applied) {
            return self.commits.refuse(&reason);
        }
        if self.commits.awaits_switch(applied.index, self.raft().last().index)
            || !self.commits.has_needed_version(applied.index)
            || self.commits.awaits_repair(applied.index, core(self.raft.as_ref()).snapshot())
        {
            return;
        }
        if let Some(snapshot) = self.raft().snapshot()
            && applied.index < snapshot.last.index
        {
            // Even if the log still has the older entries: they can take long, and a changed
            // program can give them other results.
            self.commits.restore(snapshot.clone());
        } else {
            self.commits.begin_feeding(applied);
        }
    }
}

/// Returns why a state machine that has applied `applied` does not fit this log. A state
/// machine gets only entries that are durable in the log. So its entries come from another log
/// if its last entry is after the end of this log, or has another term.
fn mismatch_reason(core: &Raft, applied: LogId) -> Option<String> {
    let last = core.last();
    if applied.index > last.index {
        return Some(format!(
            "the state machine has applied entry {}, but the log ends at {}: it was fed from \
                 another log. Give each raft its own state machine, or empty the directory of the \
                 state machine to rebuild it",
            applied.index, last.index
        ));
    }
    let term = core.term_at(applied.index).filter(|_| applied.index.0 > 0)?;
    (term != applied.term).then(|| {
        format!(
            "entry {} of the state machine has term {}, but the log has term {term}: it was \
                 fed from another log. Empty the directory of the state machine to rebuild it",
            applied.index, applied.term
        )
    })
}
