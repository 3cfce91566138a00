//! The task that runs the pipeline. The task waits for events; the stages decide.

use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use protocol::client::decisions::What;
use protocol::client::operator::Plea;
use protocol::machine::Capabilities;
use protocol::task::spawn_blocking;
use protocol::wall_clock_ms;
use tokio::sync::{mpsc, watch};
use tokio::task::yield_now;
use tokio::time::{Instant, sleep_until};

use crate::consensus::{Envelope, Event, Index, MachineState, Message, NodeId, RoleName};
use crate::membership::autopilot::GossipMember;
use crate::observe::counters::Metrics;
use crate::observe::reports::Reports;
use crate::peer::peers::Peers;
use crate::peer::snapshot_transfer::Senders;
use crate::pipeline::digest_commits::{CommitsStatus, MachineCall, MachineEvent};
use crate::pipeline::digest_entries::ahead::{Ahead, EarlyRun};
use crate::pipeline::digest_entries::rest::Progress;
use crate::pipeline::digest_entries::{DigestEntries, EntriesActions, EntriesEvent};
use crate::process::JUMP_FILE;
use crate::process::drain::{ARCHIVER_VARIABLE, Drain, Unfinished};
use crate::process::last_snapshot::Ending;
pub use crate::process::log_events::{Synced, log_events, token};
use crate::process::next_batch::NextBatch;
use crate::process::report::Reporter;
use crate::process::round::Round;
use crate::process::ticks::Ticks;
use crate::wal::Writer;

/// Maximum number of events that wait for a stage. If the queue is full, clients get `Busy`, and
/// other senders wait.
pub(crate) const QUEUE_EVENTS: usize = 4096;
/// Maximum number of events that a stage handles at once.
const BATCH_EVENTS: usize = 1024;

/// Runs both stages.
pub(crate) struct PipelineTask {
    /// The first stage, which contains the second.
    pub(crate) stage: DigestEntries,
    /// Events for the first stage.
    pub(crate) inbox: mpsc::Receiver<EntriesEvent>,
    /// Progress of the log. The newest value includes all earlier ones.
    pub(crate) synced: watch::Receiver<Synced>,
    /// Thread that writes the log.
    pub(crate) log: Writer,
    /// Connections to the other nodes.
    pub(crate) peers: Peers,
    /// Transfers of snapshots to peers.
    pub(crate) senders: Senders,
    /// Bytes of log entries to keep although a snapshot contains them.
    pub(crate) keep_trailing_bytes: u64,
    /// Answers of the state machine, for the second stage. They must not wait behind new commands.
    pub(crate) link: mpsc::Receiver<MachineEvent>,
    /// Calls for the state machine.
    pub(crate) calls: mpsc::Sender<MachineCall>,
    /// What this node asks of the leader.
    pub(crate) pleas: mpsc::Sender<(NodeId, Plea)>,
    /// Status of the second stage, for the other tasks; sent only when it changes.
    pub(crate) status: watch::Sender<CommitsStatus>,
    /// Present leader, for tasks that forward requests.
    pub(crate) leader: watch::Sender<Option<NodeId>>,
    /// Last committed entry, for requests that wait for the next one. Closed when the process
    /// starts to stop.
    pub(crate) committed: watch::Sender<Index>,
    /// Length of a tick.
    pub(crate) tick: Duration,
    /// Counters that this task updates.
    pub(crate) metrics: Arc<Metrics>,
}

impl PipelineTask {
    /// Runs until `stop`. Then it finishes the requests in progress, and syncs the log.
    pub(crate) async fn run(
        mut self,
        reports: Arc<Reports>,
        mut ending: Ending,
        mut stop: watch::Receiver<bool>,
    ) {
        reports.log.get_or_init(|| self.log.errands());
        let mut drain: Option<Drain> = None;
        let began = std::time::Instant::now();
        let mut ticks = Ticks::new(self.tick, Instant::now());
        let mut alarm = pin!(sleep_until(ticks.wakes_at()));
        let mut events = Vec::with_capacity(BATCH_EVENTS);
        let mut link_events = Vec::new();
        let mut next_batch = NextBatch::default();
        let mut round = Round::default();
        // A state machine that has not attached yet is no news.
        let mut is_broken = true;
        let membership = self.stage.raft().status().membership;
        let mut reporter =
            Reporter::new(Arc::clone(self.peers.node()), Arc::clone(&reports), &membership);
        self.peers.follow_membership(membership);
        while !drain.as_mut().is_some_and(|drain| {
            drain.is_over(self.unfinished(&reports), Instant::now()) && ending.is_over()
        }) {
            let mut synced = false;
            tokio::select! {
                biased;
                _ = stop.wait_for(|stop| *stop), if drain.is_none() => {
                    drain = Some(Drain::new(Instant::now()));
                    reports.decide(What::Stopping);
                    events.push(EntriesEvent::Drain);
                    self.committed = watch::Sender::default();
                }
                () = &mut alarm => {}
                Ok(()) = self.synced.changed() => synced = true,
                Some(event) = self.link.recv() => link_events.push(event),
                _ = self.inbox.recv_many(&mut events, BATCH_EVENTS) => {}
            }
            if let passed @ 1.. = ticks.take(Instant::now()) {
                events.splice(..0, (0..passed).map(|_| EntriesEvent::Tick));
                self.begin_tick(&reports);
            }
            self.add_waiting(&mut events, synced);
            link_events.extend(std::iter::from_fn(|| self.link.try_recv().ok()).take(BATCH_EVENTS));
            next_batch.gather(&mut events, Ahead::of(&self.stage, &link_events));
            self.note_gossip(&events);
            let steady_ms = in_ms(began.elapsed());
            reporter.sleep_ms = in_ms(ticks.pause());
            reporter.observe(&events, steady_ms);
            let actions = self.stage.handle_at(&mut events, wall_clock_ms(), steady_ms);
            reporter.report(&actions.events, &actions.send);
            ending.note(&actions);
            self.execute(actions, &mut round);
            if !EarlyRun::is_possible(&self.stage) {
                self.end_round(&mut round);
            }

            let actions = self.stage.run_second_stage(&mut link_events, true);
            reporter.report(&actions.events, &actions.send);
            if let Some(state) = actions.machine {
                self.report_machine(state, &mut is_broken, &reports);
            }
            ending.note(&actions);
            let is_replaying = !actions.fetch.is_empty();
            self.execute(actions, &mut round);
            let waits_until = round.wait(EarlyRun::of(&self.stage), Instant::now());
            if waits_until.is_none() {
                self.end_round(&mut round);
            }
            self.publish_commits();
            ticks.plan(Progress::of(&self.stage), || self.stage.due_in_ticks());
            let wakes_at = waits_until.into_iter().fold(ticks.wakes_at(), Instant::min);
            if alarm.deadline() != wakes_at {
                alarm.as_mut().reset(wakes_at);
            }
            if is_replaying {
                // The log may answer at once, again and again. Timers and connections must run, too.
                yield_now().await;
            }
        }
        self.end_round(&mut round);
        if self.archiver_is_behind(&reports) {
            tracing::warn!(
                "the archive may lack the last entries. Keep the disks until a leader has stored them"
            );
        }
        self.inbox.close();
        let queued = std::iter::from_fn(|| self.inbox.try_recv().ok());
        self.stage.refuse_remaining(next_batch.commands.into_iter().chain(queued));
        let closed = spawn_blocking(move || self.log.close()).await;
        if let Err(panic) = closed {
            tracing::error!(%panic, "the log thread panicked");
        }
    }

    fn begin_tick(&mut self, reports: &Reports) {
        self.publish_results(reports);
        self.peers.close_removed();
        // Wakes the requests that wait for a new entry. Once a tick is enough: under load, they then
        // get many entries at a time.
        let committed = self.stage.raft().ready_index();
        self.committed.send_if_modified(|known| std::mem::replace(known, committed) != committed);
    }

    /// Whether the archiver lacks entries that no other leader can archive.
    fn archiver_is_behind(&self, reports: &Reports) -> bool {
        let (core, lacks) = (self.stage.raft(), reports.archiver_lacks.load(Ordering::Relaxed));
        let is_last =
            core.role() == RoleName::Leader && std::env::var_os(ARCHIVER_VARIABLE).is_some();
        // A node that loads a state stops once, and its archive begins only after that.
        is_last
            && lacks <= core.commit_index().0
            && !self.peers.node().directory.join(JUMP_FILE).exists()
    }

    /// The stage does not know forwarded requests, but they need the connections of this task.
    fn unfinished(&self, reports: &Reports) -> Unfinished {
        let requests_wait = reports.requests_waiting.outstanding() > 0;
        let status = self.stage.raft().status();
        if requests_wait && status.leader.is_some_and(|leader| leader != status.id) {
            Unfinished::Forwarded
        } else if self.archiver_is_behind(reports) {
            Unfinished::Archiver
        } else if requests_wait || reports.http_connections.outstanding() > 0 {
            Unfinished::Clients
        } else if self.stage.is_drained() {
            Unfinished::Nothing
        } else {
            Unfinished::Stage
        }
    }

    /// Adds the events in the queue.
    fn add_waiting(&mut self, events: &mut Vec<EntriesEvent>, synced: bool) {
        while events.len() < BATCH_EVENTS
            && let Ok(event) = self.inbox.try_recv()
        {
            events.push(event);
        }
        if synced || self.synced.has_changed().unwrap_or(false) {
            events.push((*self.synced.borrow_and_update()).into());
        }
    }

    fn note_gossip(&mut self, events: &[EntriesEvent]) {
        for event in events {
            if let EntriesEvent::GossipMembers(gossip_members) = event {
                self.peers.follow_gossip(addresses(gossip_members));
            }
        }
    }

    /// Leaves the batches and the messages in `round`. Any other request to the log ends the round, because it must follow them.
    fn execute(&mut self, actions: EntriesActions, round: &mut Round) {
        let mut bases = actions.compact.into_iter().peekable();
        for (place, persist) in actions.persist.into_iter().enumerate() {
            while let Some((_, base)) = bases.next_if(|(after, _)| *after <= place) {
                self.end_round(round).compact(base);
            }
            self.metrics.note_handed(persist.batch);
            round.add_batch(persist);
        }
        bases.for_each(|(_, base)| self.end_round(round).compact(base));
        if let Some(index) = actions.compaction_index {
            let keep_bytes = self.keep_trailing_bytes;
            self.end_round(round).compaction_index(index, keep_bytes);
        }
        if let Some(index) = actions.weigh_after {
            self.end_round(round).weigh(index);
        }
        // Update connections first: a message may go to a node that this step has added.
        for event in actions.events {
            self.end_round(round);
            self.handle_event(event);
        }
        for message in actions.send {
            round.add_message(message);
        }
        for (purpose, range, max_bytes) in actions.fetch {
            self.end_round(round).fetch(token(purpose), range.from, range.to, max_bytes);
        }
        self.metrics.snapshots_installed.inc_by(actions.installed);
    }

    /// Returns the log, which then has all batches.
    fn end_round(&mut self, round: &mut Round) -> &Writer {
        let (batches, messages) = round.take();
        if !batches.is_empty() {
            self.log.submit_all(batches);
        }
        for message in messages {
            self.send(message);
        }
        &self.log
    }

    fn publish_results(&mut self, reports: &Reports) {
        // The key-value store has no checks, and they would cost it a view of the cluster.
        if !Capabilities::of_type(&self.status.borrow().cluster_machine).has_user_code() {
            return;
        }
        let news = self.stage.result_news();
        reports.results.send_if_modified(|known| std::mem::replace(known, news) != *known);
        // While the last plea is on its way, its repetition is dropped.
        _ = self.stage.take_plea().map(|plea| self.pleas.try_send(plea));
    }

    /// Passes on the calls and the status of the second stage.
    fn publish_commits(&mut self) {
        while self.calls.capacity() > 0
            && let Some(call) = self.stage.next_link_call()
        {
            // If the queue is closed, the process is stopping.
            drop(self.calls.try_send(call));
        }
        let status = self.stage.commits().status();
        self.status.send_if_modified(|known| std::mem::replace(known, status) != *known);
    }

    fn report_machine(&self, state: MachineState, was_broken: &mut bool, reports: &Reports) {
        let is_broken = matches!(state, MachineState::Broken { .. });
        if std::mem::replace(was_broken, is_broken) == is_broken {
            return;
        }
        if is_broken {
            let status = self.stage.commits().status();
            let silent = status.is_attached().then_some("it does not answer");
            let reason = status.stall.as_deref().or(silent).unwrap_or(&status.machine).to_owned();
            reports.decide(What::MachineFails { reason });
            tracing::info!(
                "the state machine is unavailable; this node leads only if no other node can"
            );
        } else {
            reports.decide(What::MachineWorks);
            tracing::info!("the state machine runs");
        }
    }

    fn send(&mut self, message: Envelope) {
        if let Message::InstallSnapshot(meta) = message.body {
            self.senders.begin(message.to, message.term, message.token, meta.last);
        } else {
            self.peers.send(message);
        }
    }

    fn handle_event(&mut self, event: Event) {
        match event {
            Event::RoleChanged { role, .. } => {
                if role == RoleName::Candidate {
                    self.metrics.elections.inc();
                }
                if role != RoleName::Leader {
                    self.senders.stop();
                }
            }
            Event::LeaderChanged { leader, .. } => {
                if leader.is_some() {
                    self.metrics.leader_changes.inc();
                }
                self.leader.send_replace(leader);
            }
            Event::MembershipChanged { membership, .. } => self.peers.follow_membership(membership),
            Event::Dropped { .. } => {
                self.metrics.dropped_messages.inc();
            }
        }
    }
}

fn addresses(gossip_members: &[GossipMember]) -> BTreeMap<NodeId, String> {
    let alive = gossip_members.iter().filter(|member| member.alive);
    alive.map(|member| (member.node, member.info.raft_address.clone())).collect()
}

pub(super) fn in_ms(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}
