//! Simulates a whole cluster in one thread, from one seed. Every layer that does no I/O runs its
//! real code. The simulation injects faults into everything around it.
//!
//! ```text
//!              queue of events ──▶ one event at a time, each hashed into the trace
//!  slot (a machine)          │
//!   ├ member  SWIM core ─────┤ datagrams                   ┌ clients: sessions, retries, histories
//!   ├ raft    both stages ───┼ calls ── network: loss, ────┤
//!   │          log, snapshots│          delay, partitions  └ nemesis: kills, pauses, disk faults
//!   ├ state machine  host ───┘ pipe
//!   └ disk (raft), disk (state machine): in memory, with torn, lost, refused and lying writes
//! ```
//!
//! | module | contents |
//! |---|---|
//! | `queue`, `random`, `trace` | order of events, random numbers and digest of a run: they make runs repeatable |
//! | `plan` | settings of a run, drawn from its seed |
//! | `support::simulated_disk`, `network`, `shadow` | simulated faults; the true contents of each disk |
//! | `slot`, `raft_process`, `machine`, `member_process` | a machine and its processes |
//! | `stages`, `log`, `peers`, `callers`, `link`, `restore`, `taking`, `sending`, `receiving`, `results`, `gossip_link` | the tasks around the stages, as events |
//! | `clients` | clients and their operations |
//! | `nemesis`, `atlas`, `lifecycle`, `replacing` | fault injection; which faults a cluster must tolerate; process starts and ends; disk replacement |
//! | `versions` | upgrades of the program; the tasks around a switch |
//! | `features` | comparisons of copies, automatic quarantine, lack of room, leases, reads of a known age, changed packages, pauses and rollbacks: faults and checks |
//! | `invariants` | checks after each step |
//! | `healing`, `coverage` | end of a run: the cluster must recover, and enough must have happened |
//!
//! `atlas` defines which data may be lost. An acknowledged write is never lost while a majority of
//! the disks is undamaged.
//!
//! Limits of the simulation:
//!
//! - The tasks around the stages, the client library and the connections are modelled, not run.
//! - Queues have no bounds.
//! - Only append requests are encoded and decoded.
//! - The identity file never fails.
//! - Nodes greet each other only in runs with versions, effects or features, and all starts of a node
//!   look alike. A restart forgets that a node was refused, or that its copy differs.
//! - The copies of a program and the trial of a version are modelled. No operator uses `upgrade --recompute`.
//! - A rollback goes only to a version that each machine has, and does not try that version first.
//! - A changed package always changes the surroundings, and no result names its host.
//! - The processes that perform effects are modelled. No operator retries or drops an effect.
//! - Free space is not measured: a node is told that it lacks room.
//! - No command raises an exception on most copies, while another copy applies it.
//! - The store of a state machine never tears a write.
//! - A snapshot for a program is received into a real file, which never fails.
//! - Needless elections are not detected. The time without a leader is limited only after all
//!   faults have ended.

#![allow(unreachable_pub, reason = "the modules are private")]

mod atlas;
mod callers;
mod clients;
pub mod coverage;
mod event;
mod features;
mod gossip_link;
mod healing;
mod invariants;
mod lifecycle;
mod link;
mod log;
mod machine;
mod member_process;
mod nemesis;
mod network;
mod old_tail;
mod peers;
mod plan;
mod queue;
mod raft_process;
mod random;
mod receiving;
mod replacing;
mod restore;
mod results;
mod run;
mod sending;
mod shadow;
mod slot;
mod stages;
mod taking;
mod trace;
mod versions;

use std::collections::BTreeMap;
use std::hash::{Hash as _, Hasher as _};
use std::time::Instant;

use raft::consensus::NodeId;

pub use self::features::Feature;
pub use self::plan::{Plan, PlantedBug};
pub use self::queue::{SECOND, Time};
pub use self::run::{Report, run};

use self::atlas::Atlas;
use self::clients::Clients;
use self::coverage::Coverage;
use self::event::{Event, Part, Process};
use self::features::Features;
use self::invariants::Invariants;
pub use self::nemesis::MACHINE_REFUSAL;
use self::nemesis::Nemesis;
use self::network::Network;
use self::queue::Queue;
use self::random::Rng;
use self::shadow::Lost;
use self::slot::Slot;
use self::trace::Fnv;
use self::versions::Upgrades;

/// ID of the cluster that every run creates.
const CLUSTER: u128 = 0x000c_1a57_e4ed;

/// Complete state of a run.
struct World {
    seed: u64,
    plan: Plan,
    now: Time,
    queue: Queue,
    slots: Vec<Slot>,
    /// Slot of each node. Nodes whose disk was replaced have none.
    places: BTreeMap<NodeId, usize>,
    /// Contents of replaced disks, by the node that used them.
    lost: BTreeMap<NodeId, Lost>,
    network: Network,
    clients: Clients,
    nemesis: Nemesis,
    upgrades: Upgrades,
    features: Features,
    atlas: Atlas,
    invariants: Invariants,
    coverage: Coverage,
    /// Random numbers for delays and scheduling.
    rng: Rng,
    trace: Fnv,
    /// Time zero for the host of the state machine.
    epoch: Instant,
    prints: bool,
}

impl World {
    /// Handles the next event.
    fn step(&mut self) {
        let (at, event) = self.queue.pop().expect("there is always a next tick");
        self.now = self.now.max(at);
        self.coverage.steps += 1;
        let process = event.process();
        if let Some(process) = process {
            let slot = &self.slots[process.slot];
            if !slot.runs(process) {
                return;
            }
            if let Some(until) = slot.paused(process.part, self.now) {
                return self.queue.push(until, event);
            }
        }
        self.trace.write_u64(self.now);
        std::mem::discriminant(&event).hash(&mut self.trace);
        process.map(|process| process.slot).hash(&mut self.trace);
        self.print(|| format!("{event:?}"));
        self.dispatch(event);
    }

    fn dispatch(&mut self, event: Event) {
        match event {
            Event::Tick(process) => self.tick(process),
            Event::RunPipeline(process) => self.run_pipeline(process.slot),
            Event::Synced(process) => self.finish_sync(process.slot),
            Event::ToEntries(process, event) => self.send_to_entries(process.slot, *event),
            Event::Packet(packet) => self.receive(*packet),
            Event::Link(process, event) => self.on_link_event(process.slot, *event),
            Event::Connect(process) => self.connect_link(process.slot),
            Event::Machine(process, call) => {
                self.with_program(process.slot, |world| world.call_machine(process.slot, *call));
            }
            Event::MachineSync(process) => {
                self.with_program(process.slot, |world| world.sync_machine(process.slot));
            }
            Event::CheckSnapshot(process) => self.check_snapshot(process.slot),
            Event::Leaving(process) => self.ask_to_leave(process.slot),
            Event::GossipLink(process) => self.sync_with_gossip(process.slot),
            Event::SendLate(process, peer, attempt) => {
                self.sending_is_late(process.slot, peer, attempt);
            }
            Event::Gossip(process) => self.gossip(process.slot),
            Event::Client(client, what) => self.client(client, what),
            Event::Start(slot, part) => self.start(slot, part),
            Event::Replace(slot, generation) if generation == self.slots[slot].generation => {
                self.replace_if_spared(slot);
            }
            Event::Replace(..) => {}
            Event::End(process) => self.end_raft_early(process.slot),
            Event::Nemesis => self.inject_fault(),
            Event::FaultEnd(end) => self.end_fault(end),
            Event::Greet(process) => self.greet_peers(process.slot),
            Event::FollowVersions(process) => self.follow_versions(process.slot),
            Event::Upgrade => self.upgrade(),
            Event::Poll(process) => self.poll(process.slot),
            Event::NoteDoubt(process, is_doubted) => {
                self.slots[process.slot].is_doubted = is_doubted;
            }
            Event::Feature(feature) => self.exercise(feature),
        }
    }

    /// Prints a line if the run was started with `prints`.
    #[allow(clippy::print_stdout, reason = "requested by the caller")]
    fn print(&self, what: impl FnOnce() -> String) {
        if self.prints {
            println!("{} {}", self.now, what());
        }
    }

    /// Schedules an event after `delay`.
    fn at(&mut self, delay: Time, event: Event) {
        self.queue.push(self.now + delay, event);
    }

    fn raft_of(&self, slot: usize) -> Process {
        self.slots[slot].process(slot, Part::Raft)
    }

    fn host_now(&self) -> Instant {
        self.epoch + std::time::Duration::from_micros(self.now)
    }
}
