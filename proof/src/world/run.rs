//! Runs one seed, from the creation of the cluster to the final checks.

use std::collections::BTreeMap;
use std::hash::Hasher;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Instant;

use raft::consensus::LogId;
use rand::RngExt;

use super::World;
use super::atlas::Atlas;
use super::clients::Clients;
use super::coverage::Coverage;
use super::event::{ClientTimer, Event, Part};
use super::features::{Feature, Features};
use super::invariants::Invariants;
use super::machine::{Attempts, FIRST_VERSION, MachineDisk, Script, Shelf};
use super::nemesis::Nemesis;
use super::network::Network;
use super::plan::{Plan, PlantedBug};
use super::queue::{MS, Queue, SECOND, Time};
use super::random::stream;
use super::replacing::node_id;
use super::shadow::Shadow;
use super::slot::Slot;
use super::trace::Fnv;
use super::versions::Upgrades;
use crate::support::simulated_disk::SimulatedDisk;

/// Result of a run without violations.
#[derive(Clone, Debug)]
pub struct Report {
    /// Digest of all events.
    pub trace: u64,
    /// Simulated time, in microseconds.
    pub simulated: Time,
    /// Number of operations that were answered.
    pub answered: u64,
    /// Number of operations with an unknown outcome.
    pub unknown: usize,
    /// Number of committed entries.
    pub committed: u64,
    /// Number of terms with a leader.
    pub terms: usize,
    /// Counters of events and faults.
    pub coverage: Coverage,
}

impl Report {
    /// Returns whether the run tested enough: at least 20 operations per second, and one fault per
    /// ten seconds.
    pub fn counts(&self) -> bool {
        let seconds = self.simulated / SECOND;
        self.answered >= 20 * seconds && self.coverage.faults_total() >= seconds / 10
    }
}

/// Runs a seed. With `prints`, prints every event.
///
/// # Errors
/// The message of the violated invariant, or of another panic.
pub fn run(seed: u64, plan: &Plan, prints: bool) -> Result<Report, String> {
    catch_unwind(AssertUnwindSafe(|| World::new(seed, plan.clone(), prints).run())).map_err(
        |panic| {
            let text = panic.downcast_ref::<String>().cloned();
            let text = text.or_else(|| panic.downcast_ref::<&str>().map(|text| (*text).to_owned()));
            text.unwrap_or_else(|| "a panic without a message".to_owned())
        },
    )
}

impl World {
    fn new(seed: u64, plan: Plan, prints: bool) -> Self {
        let mut rng = stream(seed, "schedule");
        let epoch = Instant::now();
        let slots: Vec<Slot> =
            (0..plan.slots).map(|slot| new_slot(seed, slot, &plan, epoch, &mut rng)).collect();
        let places: BTreeMap<_, _> = slots.iter().map(|slot| slot.node).zip(0..).collect();
        Self {
            seed,
            now: 0,
            queue: Queue::default(),
            slots,
            places,
            lost: BTreeMap::new(),
            network: Network::new(stream(seed, "network")),
            clients: Clients::new(plan.clients, seed),
            nemesis: Nemesis::new(seed),
            upgrades: Upgrades::new(seed),
            features: Features::new(seed),
            atlas: Atlas::default(),
            invariants: Invariants::default(),
            coverage: Coverage::default(),
            rng,
            trace: Fnv::default(),
            epoch,
            prints,
            plan,
        }
    }

    fn run(mut self) -> Report {
        self.restore_package();
        self.schedule_starts();
        self.run_for(self.plan.chaos);
        self.heal();
        self.check_recovery();
        Report {
            trace: self.trace.finish(),
            simulated: self.now,
            answered: self.clients.answered,
            unknown: self.clients.history.tally().unknown,
            committed: self.invariants.committed.last().0,
            terms: self.invariants.terms_led(),
            coverage: self.coverage,
        }
    }

    /// Schedules the first start of all processes and clients.
    fn schedule_starts(&mut self) {
        for slot in 0..self.slots.len() {
            for part in [Part::Member, Part::Machine, Part::Raft] {
                let pause = self.rng.random_range(0..200 * MS);
                self.at(pause, Event::Start(slot, part));
            }
        }
        for client in 0..self.clients.count() {
            let pause = self.rng.random_range(SECOND..2 * SECOND);
            self.at(pause, Event::Client(client, ClientTimer::Next));
        }
        self.at(8 * SECOND, Event::Nemesis);
        if self.plan.has_versions {
            self.at(4 * SECOND, Event::Upgrade);
        }
        for feature in
            Feature::ALL.into_iter().chain([Feature::Once, Feature::Brakes, Feature::Fence])
        {
            if self.plan.has(feature) {
                self.at(4 * SECOND, Event::Feature(feature));
            }
        }
    }
}

fn new_slot(seed: u64, slot: usize, plan: &Plan, epoch: Instant, rng: &mut super::Rng) -> Slot {
    // Clocks drift by up to 3 %.
    let drift = rng.random_range(970..=1_030);
    let ignores_copies = slot == 0 && plan.plant == Some(PlantedBug::NewRulesForOldEntries);
    let shelf = plan.has_versions.then(|| Shelf::new(FIRST_VERSION, ignores_copies));
    let hides_results = plan.plant == Some(PlantedBug::HideResults);
    let attempts = plan.has_agenda.then(|| Attempts::new(hides_results));
    let script = || {
        let rng = stream(seed, &format!("program {slot}"));
        Script::new(epoch, rng, shelf, attempts, plan.has(Feature::Once))
    };
    Slot {
        node: node_id(seed, slot, 0),
        generation: 0,
        boot: 0,
        cluster: None,
        is_doubted: false,
        disk: SimulatedDisk::seeded(stream(seed, &format!("disk {slot} 0"))),
        machine_disk: MachineDisk::new(
            rng.random_bool(0.6),
            stream(seed, &format!("machine {slot} 0")),
        )
        .with_tables(plan.has(Feature::Tables)),
        script: plan.has_programs.then(script),
        shadow: Shadow::default(),
        possible_logs: Vec::new(),
        snapshot: LogId::default(),
        raft: None,
        machine: None,
        member: None,
        incarnation: 0,
        starts: [0; 3],
        paused_until: [0; 3],
        tick: plan.tick * drift / 1_000,
        wall_offset_ms: 0,
        sync: 2 * MS,
        hangs_until: 0,
        lacks_room_until: 0,
        restore_ends: 0,
        start_faults: 0,
        needs_new_disk: false,
    }
}
