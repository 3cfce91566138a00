//! Injects faults, and ends them.

mod disks;
mod machines;
mod operators;

use raft::consensus::RoleName;
use raft::pipeline::digest_entries::EntriesEvent;
use rand::RngExt;

use super::World;
use super::event::{Event, FaultEnd, Part};
use super::features::Feature;
use super::machine::MachineFault;
use super::network::Conditions;
use super::queue::{MS, SECOND};
use super::random::{Rng, pick, stream};

/// Injects faults until `stopped` is set.
pub struct Nemesis {
    rng: Rng,
    /// No new faults are injected.
    pub stopped: bool,
    /// The last node that was refused.
    pub refused: Option<raft::consensus::NodeId>,
    /// Whether a node has started over while nobody could know that another one's disk was damaged.
    pub has_hidden_a_loss: bool,
    /// Number of partitions so far. The end of an older partition does not end a newer one.
    cuts: u64,
}

impl Nemesis {
    pub fn new(seed: u64) -> Self {
        Self {
            rng: stream(seed, "nemesis"),
            stopped: false,
            refused: None,
            has_hidden_a_loss: false,
            cuts: 0,
        }
    }
}

/// Injects a fault. Returns whether it took effect at once. Otherwise it is counted when it takes
/// effect.
type Inject = fn(&mut World) -> bool;

// Faults that can take effect later: at a disk operation, or during a restore.
pub const CRASH: &str = "crashes at a disk operation";
pub const REFUSAL: &str = "refused writes or syncs";
pub const DAMAGE: &str = "damaged disks";
pub const MACHINE_CRASH: &str = "crashes at an operation of a state machine's disk";
/// The name of this fault in the coverage.
pub const MACHINE_REFUSAL: &str = "refused operations of a state machine's disk";
pub const RESTORE_ENDS: &str = "crashes during a restore";

/// All faults, with their weights.
const FAULTS: [(u32, &str, Inject); 29] = [
    (8, "kills of raft", |world| world.fault_kill(Part::Raft)),
    (5, "kills of a state machine", |world| world.fault_kill(Part::Machine)),
    (4, "kills of a member", |world| world.fault_kill(Part::Member)),
    (5, "power cuts of a machine", World::fault_power_cut),
    (1, "power cuts of all machines", World::fault_power_cut_all),
    (8, "pauses of raft", |world| world.fault_pause(Part::Raft)),
    (3, "pauses of a state machine", |world| world.fault_pause(Part::Machine)),
    (3, "pauses of a member", |world| world.fault_pause(Part::Member)),
    (4, "partitions in two", World::fault_split),
    (5, "isolated machines", World::fault_isolate),
    (4, "one-way cuts", World::fault_one_way),
    (4, "partial partitions", World::fault_partial),
    (4, "changes of network quality", World::fault_network_quality),
    (5, "link resets", World::fault_reset),
    (3, "slow disks", World::fault_slow_disk),
    (3, "hanging disks", World::fault_hanging_disk),
    (4, REFUSAL, World::fault_disk_error),
    (2, "full disks", World::fault_full_disk),
    (6, CRASH, World::fault_disk_crash),
    (12, DAMAGE, World::fault_damage),
    (4, "repeated crashes of raft", World::fault_repeated_crashes),
    (3, MACHINE_REFUSAL, |world| world.fault_machine_disk(MachineFault::Refuse)),
    (2, MACHINE_CRASH, |world| world.fault_machine_disk(MachineFault::Crash)),
    (2, "erased state machines", World::fault_erase_machine),
    (3, RESTORE_ENDS, World::fault_restore),
    (5, "broken links to a state machine", World::fault_link),
    (3, "attach requests of other nodes", World::fault_foreign_attach),
    (3, "clock jumps", World::fault_clock_jump),
    (5, "requests of operators", World::fault_operator),
];

/// Returns the names of all faults.
pub fn fault_names() -> impl Iterator<Item = &'static str> {
    FAULTS.iter().map(|(_, name, _)| *name)
}

impl World {
    /// Injects a random fault, and schedules the next one.
    pub fn inject_fault(&mut self) {
        if self.nemesis.stopped {
            return;
        }
        let every = self.plan.fault_every;
        let pause = self.nemesis.rng.random_range(every / 4..=every * 7 / 4);
        self.at(pause, Event::Nemesis);
        let total: u32 = FAULTS.iter().map(|(weight, ..)| weight).sum();
        let mut drawn = self.nemesis.rng.random_range(0..total);
        for (weight, name, fault) in FAULTS {
            if drawn < weight {
                self.print(|| format!("nemesis: {name}"));
                if fault(self) {
                    self.coverage.fault(name);
                }
                return;
            }
            drawn -= weight;
        }
    }

    /// Ends a fault.
    pub fn end_fault(&mut self, end: FaultEnd) {
        match end {
            FaultEnd::Network(cuts) if cuts == self.nemesis.cuts => self.network.restore_links(),
            FaultEnd::Network(_) => {}
            FaultEnd::FullDisk(slot) => {
                self.slots[slot].disk.fill(false);
                self.slots[slot].machine_disk.fill(false);
            }
            FaultEnd::LyingSyncs(slot, generation) => {
                self.slots[slot].disk.lie(false);
                // Lost data becomes visible only after a power cut.
                if self.slots[slot].generation == generation && self.nemesis.rng.random_bool(0.8) {
                    self.cut_power(slot);
                }
            }
        }
    }

    fn any_slot(&mut self) -> usize {
        self.nemesis.rng.random_range(0..self.slots.len())
    }

    /// Returns a random slot. In half of the cases it is the leader's.
    fn likely_leader(&mut self) -> usize {
        let any = self.any_slot();
        if self.nemesis.rng.random_bool(0.5) { self.leader().unwrap_or(any) } else { any }
    }

    /// Returns the slot of the leader. If several nodes lead, the highest term wins.
    pub fn leader(&self) -> Option<usize> {
        let leads = |slot: &usize| {
            let raft = self.slots[*slot].raft.as_ref()?;
            let core = raft.entries.raft();
            (core.role() == RoleName::Leader).then(|| core.hard_state().term)
        };
        (0..self.slots.len()).filter(|slot| leads(slot).is_some()).max_by_key(leads)
    }

    /// Returns a random slot for a fault of this process. Faults of raft often hit the leader.
    fn target(&mut self, part: Part) -> usize {
        if part == Part::Raft { self.likely_leader() } else { self.any_slot() }
    }

    fn fault_kill(&mut self, part: Part) -> bool {
        let slot = self.target(part);
        let was_up = self.slots[slot].is_up(part);
        match part {
            Part::Raft => self.kill_raft(slot),
            Part::Machine => self.kill_machine(slot),
            Part::Member => self.kill_member(slot),
        }
        was_up
    }

    /// Ends raft several times in a row, each time during its start or soon after it.
    fn fault_repeated_crashes(&mut self) -> bool {
        let slot = self.likely_leader();
        let runs = self.slots[slot].is_up(Part::Raft);
        self.slots[slot].start_faults += self.nemesis.rng.random_range(1..=3);
        self.kill_raft(slot);
        runs
    }

    fn fault_power_cut(&mut self) -> bool {
        let slot = self.likely_leader();
        self.cut_power(slot);
        true
    }

    fn fault_power_cut_all(&mut self) -> bool {
        (0..self.slots.len()).for_each(|slot| self.cut_power(slot));
        true
    }

    fn fault_pause(&mut self, part: Part) -> bool {
        let slot = self.target(part);
        let longest = pick([300 * MS, SECOND, 4 * SECOND], &mut self.nemesis.rng);
        let until = self.now + self.nemesis.rng.random_range(50 * MS..=longest);
        self.slots[slot].paused_until[part as usize] = until;
        self.slots[slot].is_up(part)
    }

    /// Restores all links after some time, unless a newer partition follows.
    pub fn end_partition_later(&mut self) {
        self.nemesis.cuts += 1;
        let lasts = self.nemesis.rng.random_range(200 * MS..5 * SECOND);
        self.at(lasts, Event::FaultEnd(FaultEnd::Network(self.nemesis.cuts)));
    }

    fn fault_split(&mut self) -> bool {
        let count = self.slots.len();
        let side: Vec<bool> = (0..count).map(|_| self.nemesis.rng.random_bool(0.5)).collect();
        for (from, to) in (0..count).flat_map(|from| (0..count).map(move |to| (from, to))) {
            if side[from] != side[to] {
                self.network.cut(from, to);
            }
        }
        self.end_partition_later();
        side.contains(&true) && side.contains(&false)
    }

    fn fault_isolate(&mut self) -> bool {
        let slot = self.likely_leader();
        for other in 0..self.slots.len() {
            self.network.cut(slot, other);
            self.network.cut(other, slot);
        }
        self.end_partition_later();
        true
    }

    fn fault_one_way(&mut self) -> bool {
        let (slot, out) = (self.likely_leader(), self.nemesis.rng.random_bool(0.5));
        for other in 0..self.slots.len() {
            let (from, to) = if out { (slot, other) } else { (other, slot) };
            self.network.cut(from, to);
        }
        self.end_partition_later();
        true
    }

    fn fault_partial(&mut self) -> bool {
        let mut cuts = false;
        for _ in 0..2 {
            let (a, b) = (self.any_slot(), self.any_slot());
            self.network.cut(a, b);
            self.network.cut(b, a);
            cuts |= a != b;
        }
        self.end_partition_later();
        cuts
    }

    fn fault_network_quality(&mut self) -> bool {
        self.network.conditions = Conditions::random(&mut self.nemesis.rng);
        true
    }

    fn fault_reset(&mut self) -> bool {
        let (a, b) = (self.likely_leader(), self.any_slot());
        for (here, there) in [(a, b), (b, a)] {
            let peer = self.slots[there].node;
            self.send_to_entries(here, EntriesEvent::PeerUnreachable(peer));
        }
        let peer = self.slots[a].node;
        if self.nemesis.rng.random_bool(0.3) && a != b {
            self.send_to_entries(b, EntriesEvent::LinkLost(peer));
        }
        a != b
    }

    fn fault_clock_jump(&mut self) -> bool {
        // Only a majority of the clocks moves the cluster's time, and so timers and leases.
        let has_deadlines = self.plan.has_agenda || self.plan.has(Feature::Leases);
        if has_deadlines && self.nemesis.rng.random_bool(0.6) {
            let jump = self.nemesis.rng.random_range(-60_000..30_000);
            self.slots.iter_mut().for_each(|slot| slot.wall_offset_ms = jump);
            return true;
        }
        let slot = self.likely_leader();
        let jump = self.nemesis.rng.random_range(-3_600_000..3_600_000);
        self.slots[slot].wall_offset_ms = jump;
        true
    }
}
