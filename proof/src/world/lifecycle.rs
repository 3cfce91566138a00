//! Starts and ends of processes, and power cuts of machines.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

use raft::consensus::{Config, HardState, Index, LogId, Membership, NodeInfo, Raft, Restored};
use raft::membership::autopilot::Autopilot;
use raft::observe::counters::Metrics;
use raft::observe::reports::ResultNews;
use raft::pipeline::digest_commits::DigestCommits;
use raft::pipeline::digest_entries::{DigestEntries, EntriesEvent};
use raft::pipeline::local_snapshots::LocalSnapshots;
use raft::process::tasks::{Synced, log_events};
use raft::process::{RunError, StorageOptions, Stored};
use raft::wal::{Disk, Options, Worker};
use rand::RngExt;
use state_machine::machine::MachineError;
use tokio::sync::{mpsc, watch};

use super::World;
use super::event::{Event, LinkEvent, Part, Process};
use super::features::{COMPARE_TICKS, Feature};
use super::gossip_link::raft_address;
use super::machine::{Attempts, LOST_ATTEMPTS, MachineProcess};
use super::nemesis::{MACHINE_CRASH, MACHINE_REFUSAL};
use super::plan::PlantedBug;
use super::queue::{MS, SECOND, Time};
use super::raft_process::{Log, RaftProcess};
use super::random::pick;
use super::shadow::Shadow;
use crate::support::simulated_disk::Fault;

impl World {
    /// Starts a process, unless it runs or must not start.
    pub fn start(&mut self, slot: usize, part: Part) {
        match part {
            _ if self.upgrades.is_off(slot) => {}
            Part::Raft if self.slots[slot].raft.is_none() && !self.slots[slot].needs_new_disk => {
                self.start_raft(slot);
            }
            Part::Machine if self.slots[slot].machine.is_none() => self.start_machine(slot),
            Part::Member if self.slots[slot].member.is_none() => self.start_member(slot),
            Part::Raft | Part::Machine | Part::Member => {}
        }
    }

    fn start_raft(&mut self, slot: usize) {
        self.inject_start_fault(slot);
        match self.open_disk(slot) {
            Ok(stored) => self.run_raft(slot, stored),
            Err(error) => self.start_failed(slot, &error),
        }
    }

    /// Injects a planned fault: power loss during a write of this start, or an end soon after it.
    fn inject_start_fault(&mut self, slot: usize) {
        if self.slots[slot].start_faults == 0 {
            return;
        }
        self.slots[slot].start_faults -= 1;
        if self.rng.random_bool(0.3) {
            let operations = self.rng.random_range(0..12);
            return self.slots[slot].disk.fail_after(operations, Fault::Crash);
        }
        let starts = self.slots[slot].starts[Part::Raft as usize];
        let start = Process { slot, part: Part::Raft, start: starts + 1 };
        let delay = pick([MS, 10 * MS, 100 * MS], &mut self.rng);
        let delay = self.rng.random_range(0..delay);
        self.at(delay, Event::End(start));
    }

    fn open_disk(&mut self, slot: usize) -> Result<Stored, RunError> {
        let seed = self.rng.random();
        let here = &self.slots[slot];
        let options = StorageOptions {
            wal: PathBuf::from("wal"),
            snapshots: PathBuf::from("snapshots"),
            cluster: here.cluster,
            keep_snapshots: self.plan.keep_snapshots,
            log: Options {
                segment_bytes: self.plan.segment_bytes,
                tail_cache_bytes: self.plan.core.log_cache_bytes,
                sync: true,
                background: false,
                seed,
            },
        };
        let disk: Arc<dyn Disk> = Arc::new(here.disk.clone());
        let mut stored = Stored::open(&disk, &options)?;
        stored.store = stored.store.with_seed(seed);
        Ok(stored)
    }

    /// Handles a failed start of raft. Retries after a power cut, a full disk or a refused write. A
    /// damaged disk stays unused until an operator replaces it.
    fn start_failed(&mut self, slot: usize, error: &RunError) {
        let hits = self.slots[slot].disk.take_hits();
        self.note_hits(&hits);
        self.print(|| format!("slot {slot} does not start: {error}"));
        if self.slots[slot].disk.is_dead() {
            return self.cut_power(slot);
        }
        self.slots[slot].disk.process_ends();
        if error.exit_code() == 11 {
            let damaged = self.atlas.is_damaged(self.slots[slot].node);
            assert!(damaged, "slot {slot} refuses an undamaged disk: {error}");
            self.coverage.count("starts refused because of damage");
            self.slots[slot].needs_new_disk = true;
            let pause = self.rng.random_range(2 * SECOND..6 * SECOND);
            return self.replace_later(slot, pause);
        }
        let pause = self.rng.random_range(200 * MS..SECOND);
        self.at(pause, Event::Start(slot, Part::Raft));
    }

    fn run_raft(&mut self, slot: usize, stored: Stored) {
        if self.has_lost_data(slot, &stored.restored) {
            self.coverage.count("disks that lost synced data");
            drop(stored);
            self.slots[slot].disk.process_ends();
            self.slots[slot].needs_new_disk = true;
            return self.replace_later(slot, 2 * SECOND);
        }
        let hits = self.slots[slot].disk.take_hits();
        self.note_hits(&hits);
        let Stored { wal, restored, store, session_table } = stored;
        let (now, seed) = (self.now, self.rng.random());
        let here = &mut self.slots[slot];
        here.starts[Part::Raft as usize] += 1;
        here.paused_until[Part::Raft as usize] = 0;
        here.boot += 1;
        here.shadow = Shadow::of(&restored);
        here.snapshot = restored.snapshot.as_ref().map_or(LogId::default(), |meta| meta.last);
        here.possible_logs.clear();
        let restored = if self.plan.plant == Some(PlantedBug::ForgetVotes) {
            let hard_state = HardState { vote: None, ..restored.hard_state };
            Restored { hard_state, ..restored }
        } else {
            restored
        };
        let metrics = Arc::<Metrics>::default();
        let known = restored.snapshot.as_ref().map_or(Index(0), |meta| meta.last.index);
        let grown = wal.bytes_after(known);
        metrics.log_grown_bytes.store(grown, std::sync::atomic::Ordering::Relaxed);
        let (inbox, events) = mpsc::channel(4_096);
        let (synced, synced_seen) = watch::channel(Synced::default());
        let (failed, failures) = mpsc::channel(4);
        let local_snapshots = LocalSnapshots::new(store.clone(), failed.clone());
        let worker = Worker::new(wal, log_events(inbox, synced, failed, Arc::clone(&metrics)));
        let base = restored.base.as_ref().map_or(Index(1), |base| base.last.index.next());
        let first =
            session_table.as_ref().map_or(base, |session_table| session_table.last_index().next());
        let log_time_ms = session_table.as_ref().map_or(0, raft::session::SessionTable::time_ms);
        let tail = restored.tail.clone();
        let creates_cluster =
            slot == 0 && here.generation == 0 && restored.last == LogId::default();
        let core = Raft::new(Config { id: here.node, seed, ..self.plan.core.clone() }, restored);
        // A real node's tail is long enough to have the newest stamp. The short ones here are not.
        let log_time_ms = self.invariants.newest_stamp_ms(&core).unwrap_or(log_time_ms);
        let membership = Arc::new(core.status().membership);
        let commits = DigestCommits::new(first, session_table)
            .with_doubt(here.is_doubted)
            .with_machine_timeout(self.plan.machine_timeout_ticks)
            .with_compare_interval(self.plan.has(Feature::Comparisons).then_some(COMPARE_TICKS));
        let mut entries =
            DigestEntries::new(core, &tail, commits, Autopilot::new(self.plan.policy))
                .with_tick_ms(self.plan.tick / MS)
                .awaiting_machine()
                .after_time(log_time_ms);
        entries = entries.with_archiver(self.plan.has(Feature::Fence));
        let log = Log {
            worker,
            waiting: Vec::new(),
            in_progress: Vec::new(),
            events,
            synced: synced_seen,
            failures,
        };
        here.raft = Some(RaftProcess {
            entries,
            started: now,
            lacks_room: false,
            inbox: Vec::new(),
            is_scheduled: false,
            told: Vec::new(),
            log,
            planned: here.shadow.clone(),
            membership,
            leader: None,
            store,
            local_snapshots,
            metrics,
            asked: Vec::new(),
            callers: Vec::new(),
            forwarded: BTreeMap::new(),
            last_forward: 0,
            link: super::link::Link::default(),
            versions: super::versions::VersionLink::default(),
            news: ResultNews::default(),
            taking: super::taking::Taking::default(),
            sendings: BTreeMap::new(),
            reception: None,
            transfers: Vec::new(),
            leaves: false,
            announced: None,
            view_version: 0,
        });
        self.coverage.count("starts of raft");
        self.start_tasks(slot);
        if creates_cluster {
            self.create_cluster(slot);
        }
    }

    /// Schedules the first event of each task of raft.
    fn start_tasks(&mut self, slot: usize) {
        let process = self.raft_of(slot);
        let tick = self.slots[slot].tick;
        self.queue.push(self.now + self.rng.random_range(1..=tick), Event::Tick(process));
        self.at(MS, Event::Connect(process));
        self.at(300 * MS, Event::CheckSnapshot(process));
        self.at(MS, Event::GossipLink(process));
        if self.plan.has_versions || self.plan.has_agenda || self.plan.has_features() {
            self.at(MS, Event::Greet(process));
        }
        if self.plan.has_versions {
            self.at(MS, Event::FollowVersions(process));
        }
        if self.plan.has_features() {
            self.at(MS, Event::Poll(process));
        }
        if let Some(raft) = &mut self.slots[slot].raft {
            raft.link.tries = true;
        }
    }

    /// The first node creates the cluster, with itself as the only voter.
    fn create_cluster(&mut self, slot: usize) {
        let here = &mut self.slots[slot];
        here.cluster = Some(super::CLUSTER);
        let info = NodeInfo {
            name: format!("node-{slot}"),
            raft_address: raft_address(slot),
            http_address: String::new(),
        };
        let membership = Membership {
            voters: [here.node].into(),
            nodes: [(here.node, info)].into(),
            ..Membership::default()
        };
        if self.plan.has_old_tail {
            return self.inherit_old_tail(slot, membership);
        }
        self.send_to_entries(slot, EntriesEvent::Bootstrap(membership));
    }

    fn start_machine(&mut self, slot: usize) {
        let here = &mut self.slots[slot];
        let script = here.script.as_ref();
        let machine = match MachineProcess::start(&here.machine_disk, script) {
            Ok(machine) => machine,
            Err(error) => return self.machine_exits(slot, &error),
        };
        here.machine = Some(machine);
        here.starts[Part::Machine as usize] += 1;
        here.paused_until[Part::Machine as usize] = 0;
        let process = here.process(slot, Part::Machine);
        self.at(500 * MS, Event::MachineSync(process));
        self.shelf(slot, |shelf| shelf.offer_files(false));
    }

    /// Kills the raft process. Writes that the operating system has accepted are kept. A write in
    /// progress can stop at any point.
    pub fn kill_raft(&mut self, slot: usize) {
        self.break_off_write(slot);
        self.end_raft(slot);
    }

    /// Ends raft soon after its start: kills the process, or cuts the power of its machine.
    pub fn end_raft_early(&mut self, slot: usize) {
        self.coverage.count("ends of raft soon after a start");
        if self.rng.random_bool(0.6) { self.cut_power(slot) } else { self.kill_raft(slot) }
    }

    fn break_off_write(&mut self, slot: usize) {
        let operations = self.rng.random_range(0..4);
        let here = &mut self.slots[slot];
        let Some(raft) = &mut here.raft else { return };
        let requests = std::mem::take(&mut raft.log.in_progress);
        if requests.is_empty() {
            return;
        }
        let before = here.disk.take_hits();
        here.disk.fail_after(operations, Fault::Crash);
        drop(raft.log.worker.work(requests.iter().cloned()));
        drop(here.disk.take_hits());
        self.note_hits(&before);
        self.coverage.count("crashes during a write or sync");
        self.note_interrupted_write(slot, &requests);
    }

    /// Ends the raft process and schedules its restart.
    pub fn end_raft(&mut self, slot: usize) {
        let node = self.slots[slot].node;
        let Some(raft) = self.slots[slot].raft.take() else { return };
        // A killed process cleans up nothing.
        self.slots[slot].disk.stop();
        drop(raft);
        self.slots[slot].disk.process_ends();
        self.slots[slot].starts[Part::Raft as usize] += 1;
        for peer in 0..self.slots.len() {
            let process = self.raft_of(peer);
            if peer == slot || self.network.is_cut(slot, peer) || self.rng.random_bool(0.3) {
                continue;
            }
            let delay = self.rng.random_range(MS..20 * MS);
            for event in [EntriesEvent::LinkLost(node), EntriesEvent::PeerUnreachable(node)] {
                self.at(delay, Event::ToEntries(process, Box::new(event)));
            }
        }
        if !self.slots[slot].needs_new_disk {
            let pause = self.rng.random_range(50 * MS..2 * SECOND);
            self.at(pause, Event::Start(slot, Part::Raft));
        }
    }

    /// Kills the state machine process and schedules its restart.
    pub fn kill_machine(&mut self, slot: usize) {
        let Some(machine) = self.slots[slot].machine.take() else { return };
        if machine.state().is_restoring {
            self.coverage.count("ends of a state machine during a restore");
        }
        drop(machine);
        let script = self.slots[slot].script.as_ref();
        if script.and_then(|script| script.attempts(Attempts::lose_all)) == Some(true) {
            self.coverage.fault(LOST_ATTEMPTS);
        }
        self.slots[slot].machine_disk.process_ends();
        self.slots[slot].starts[Part::Machine as usize] += 1;
        let pause = self.rng.random_range(20 * MS..2 * SECOND);
        self.at(pause, Event::Start(slot, Part::Machine));
        let process = self.raft_of(slot);
        if let Some(raft) = &self.slots[slot].raft {
            let event = LinkEvent::Down(raft.link.attachment, "the process was killed".to_owned());
            self.at(2 * MS, Event::Link(process, Box::new(event)));
        }
    }

    /// Handles an error of the state machine. Only a program can be started again without a new
    /// process.
    pub fn machine_failed(&mut self, slot: usize, error: MachineError) {
        let (process, is_dead) = (self.raft_of(slot), self.slots[slot].machine_disk.is_dead());
        let reason = error.to_string();
        match &mut self.slots[slot].machine {
            Some(machine) if !is_dead => {
                if let Err(error) = machine.host.recover(error) {
                    return self.machine_exits(slot, &error);
                }
            }
            Some(_) | None => return self.machine_exits(slot, &error),
        }
        self.print(|| format!("slot {slot}: {reason}"));
        self.coverage.count("programs that failed");
        // Raft notices it by a call without an answer, or by its next ping.
        let noticed = pick([MS, 250 * MS], &mut self.rng);
        let noticed = self.program_delay(slot) + self.rng.random_range(0..noticed);
        if let Some(raft) = &self.slots[slot].raft {
            let event = LinkEvent::Down(raft.link.attachment, reason);
            self.at(noticed, Event::Link(process, Box::new(event)));
        }
    }

    /// Returns how long the program takes for the present call.
    pub fn program_delay(&self, slot: usize) -> Time {
        let script = self.slots[slot].script.as_ref();
        let busy = script.map_or_default(|script| script.busy(self.host_now()));
        Time::try_from(busy.as_micros()).unwrap_or(Time::MAX)
    }

    /// Calls the state machine. It handles no other calls while its program is busy.
    pub fn with_program(&mut self, slot: usize, call: impl FnOnce(&mut Self)) {
        let Some(script) = self.slots[slot].script.clone() else { return call(self) };
        script.set_clock(self.host_now());
        call(self);
        script.take_faults().into_iter().for_each(|fault| self.coverage.fault(fault));
        let until = self.now + self.program_delay(slot);
        let paused_until = &mut self.slots[slot].paused_until[Part::Machine as usize];
        *paused_until = until.max(*paused_until);
    }

    /// Handles a disk error of the state machine: the process exits, or does not start.
    pub fn machine_exits(&mut self, slot: usize, error: &MachineError) {
        self.print(|| format!("slot {slot}: {error}"));
        self.coverage.count("exits of a state machine after a disk error");
        let ran = self.slots[slot].machine.is_some();
        let died = self.slots[slot].machine_disk.is_dead();
        self.coverage.fault(if died { MACHINE_CRASH } else { MACHINE_REFUSAL });
        if died {
            self.cut_power(slot);
        }
        if ran {
            self.kill_machine(slot);
            // The real process sets damaged files aside.
            if matches!(error, MachineError::Damaged { .. }) {
                self.slots[slot].machine_disk.erase();
            }
            return;
        }
        self.slots[slot].machine_disk.process_ends();
        let pause = self.rng.random_range(20 * MS..2 * SECOND);
        self.at(pause, Event::Start(slot, Part::Machine));
    }

    /// Kills the gossip process and schedules its restart.
    pub fn kill_member(&mut self, slot: usize) {
        let Some(member) = self.slots[slot].member.take() else { return };
        self.slots[slot].incarnation = member.swim.own_status().incarnation.0;
        self.slots[slot].starts[Part::Member as usize] += 1;
        self.slots[slot].paused_until[Part::Member as usize] = 0;
        let pause = self.rng.random_range(20 * MS..2 * SECOND);
        self.at(pause, Event::Start(slot, Part::Member));
    }

    /// Cuts the power of a machine, and schedules its restart.
    pub fn cut_power(&mut self, slot: usize) {
        self.coverage.count("power cuts");
        self.break_off_write(slot);
        self.end_raft(slot);
        self.slots[slot].disk.lose_power();
        self.kill_machine(slot);
        self.kill_member(slot);
        let pause = self.rng.random_range(100 * MS..2 * SECOND);
        self.at(pause, Event::Start(slot, Part::Raft));
    }

    /// Ends raft if one of its reads or writes has failed.
    pub fn end_if_failed(&mut self, slot: usize) {
        if self.slots[slot].disk.is_dead() {
            return self.cut_power(slot);
        }
        let Some(raft) = &mut self.slots[slot].raft else { return };
        if raft.log.failures.try_recv().is_ok() {
            self.coverage.count("exits of raft after it found damage");
            self.end_raft(slot);
        }
    }
}
