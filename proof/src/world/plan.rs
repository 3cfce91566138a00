//! Settings of a run: size, limits and length, drawn from the seed. Limits are small, so that runs
//! reach all of them.

use std::collections::BTreeSet;

use raft::consensus::{Config, NodeId};
use raft::membership::autopilot::Policy;
use rand::RngExt;

use super::features::Feature;
use super::queue::{MS, SECOND, Time};
use super::random::{pick, stream};

/// Lower seeds have no features. The search for a known bug begins with them, and they run faster.
const FIRST_SEED_WITH_FEATURES: u64 = 5;

/// A violation that the simulation plants in its own code, never in the product. It shows that the
/// checks detect it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PlantedBug {
    /// Reports batches as durable before their sync.
    AcknowledgeBeforeSync,
    /// A node loses its vote at each start.
    ForgetVotes,
    /// A node answers reads from its own state machine, without asking the leader.
    ReadWithoutAsking,
    /// A retry gets a new sequence number.
    RetryUnderNewNumber,
    /// One node runs the changed files of its program, where it must run the copy of an old version.
    NewRulesForOldEntries,
    /// An effect succeeds, but its process reports no result.
    HideResults,
}

/// Settings of a run. Times are in microseconds.
#[derive(Clone, Debug)]
#[allow(clippy::struct_excessive_bools, reason = "independent facts")]
pub struct Plan {
    /// How long faults are injected.
    pub chaos: Time,
    /// Number of machines.
    pub slots: usize,
    /// Number of clients.
    pub clients: usize,
    /// Longest pause of a client between two operations.
    pub think: Time,
    /// Length of a tick.
    pub tick: Time,
    /// Timeout of requests at a node, in ticks.
    pub timeout_ticks: u64,
    /// How long a state machine may make no progress before it counts as failed, in ticks.
    pub machine_timeout_ticks: u64,
    /// Settings of the raft core.
    pub core: Config,
    /// Settings of the autopilot.
    pub policy: Policy,
    /// Size of a log segment.
    pub segment_bytes: u64,
    /// Size of the log entries to keep before a snapshot.
    pub keep_trailing_bytes: u64,
    /// Number of snapshots to keep.
    pub keep_snapshots: usize,
    /// Maximum size of one read from the log.
    pub fetch_bytes: usize,
    /// Minimum growth of the log before a new snapshot.
    pub snapshot_floor_bytes: u64,
    /// Size of the pieces in a snapshot transfer. Some pieces are up to four times as large.
    pub piece_bytes: usize,
    /// Mean time between two faults.
    pub fault_every: Time,
    /// Whether the state machines are programs that speak the machine protocol.
    pub has_programs: bool,
    /// Whether the programs have versions, which an operator upgrades. Needs `has_programs`.
    pub has_versions: bool,
    /// Whether the programs have timers and effects. Needs `has_programs`.
    pub has_agenda: bool,
    /// Whether the cluster begins with the log of an earlier release.
    pub has_old_tail: bool,
    /// The features to use, as far as the state machine has them. See [`Plan::has`].
    pub features: BTreeSet<Feature>,
    /// The planted violation, if any.
    pub plant: Option<PlantedBug>,
}

impl Plan {
    /// Returns the plan of a seed, with faults for this many simulated seconds.
    pub fn of(seed: u64, chaos_seconds: u64) -> Self {
        let mut rng = stream(seed, "plan");
        let rng = &mut rng;
        let tick = 50 * MS;
        let election_ticks_min = 10;
        let plan = Self {
            chaos: chaos_seconds * SECOND,
            slots: pick([3, 3, 4, 5, 5, 6], rng),
            clients: rng.random_range(8..=12),
            think: pick([150 * MS, 200 * MS], rng),
            tick,
            timeout_ticks: 60,
            machine_timeout_ticks: 20,
            core: Config {
                id: NodeId(1),
                seed: 0,
                heartbeat_ticks: 2,
                election_ticks_min,
                election_ticks_max: 2 * election_ticks_min,
                link_lost_ticks_max: 2,
                max_append_bytes: pick([300, 4_000, 1 << 20], rng),
                window_messages: pick([1, 3, 16], rng),
                window_bytes: pick([600, 1 << 20], rng),
                log_cache_bytes: pick([0, 2_000, 1 << 20], rng),
                max_uncommitted_bytes: 1 << 20,
            },
            policy: Policy {
                target_voters: pick([3, 5], rng),
                max_learners: 2,
                min_voters: 3,
                promote_after_ticks: 20,
                dead_after_ticks: pick([120, 300], rng),
                leave_request_ticks: 40,
                settle_ticks: 6,
                silent_ticks: election_ticks_min,
            },
            segment_bytes: pick([8 << 10, 32 << 10, 128 << 10], rng),
            keep_trailing_bytes: pick([0, 2_000, 20_000], rng),
            keep_snapshots: rng.random_range(1..=2),
            snapshot_floor_bytes: pick([10_000, 40_000, 150_000], rng),
            fetch_bytes: pick([1_000, 10_000, 100_000], rng),
            piece_bytes: pick([200, 2_000, 20_000], rng),
            fault_every: pick([1_500 * MS, 2_500 * MS, 5 * SECOND], rng),
            has_programs: rng.random_ratio(1, 4),
            has_versions: false,
            has_agenda: false,
            has_old_tail: false,
            features: BTreeSet::new(),
            plant: None,
        };
        let has_versions = plan.has_programs && rng.random_ratio(2, 3);
        let has_agenda = plan.has_programs && rng.random_ratio(2, 3);
        let has_features =
            seed >= FIRST_SEED_WITH_FEATURES && rng.random_ratio(1 + u32::from(has_versions), 3);
        let features = Feature::ALL.into_iter().filter(|_| has_features && rng.random_ratio(2, 3));
        Self { has_versions, has_agenda, features: features.collect(), ..plan }
    }

    /// Returns whether the run uses this feature.
    pub fn has(&self, feature: Feature) -> bool {
        // Comparisons and packages change a copy through the store's engine.
        let has_engine = !self.features.contains(&Feature::Tables);
        self.features.contains(&feature)
            && match feature {
                Feature::Comparisons => self.has_versions && has_engine,
                Feature::Tables | Feature::Once | Feature::Brakes | Feature::Fence => {
                    self.has_versions
                }
                // Its exceptions are those of each copy.
                Feature::Quarantine => self.has_programs && !self.features.contains(&Feature::Once),
                // A planted violation would pass the checks of answers by.
                Feature::Packages => self.has_programs && has_engine && self.plant.is_none(),
                Feature::Leases => !self.has_programs,
                Feature::Room | Feature::RecentReads => true,
            }
    }

    /// Returns whether the run uses any feature.
    pub fn has_features(&self) -> bool {
        self.features.iter().any(|feature| self.has(*feature))
    }

    /// Returns this plan with a feature, and with a state machine that has it.
    #[must_use]
    pub fn with(mut self, feature: Feature) -> Self {
        self.features.insert(feature);
        match feature {
            Feature::Comparisons => self.with_versions(),
            Feature::Tables => Self { has_old_tail: true, ..self.with(Feature::Once) },
            Feature::Once => {
                self.features.insert(Feature::Tables);
                Self { has_agenda: false, ..self.with_versions() }
            }
            // The fewest clients that a seed draws, because these runs are slow.
            Feature::Brakes | Feature::Fence => Self { clients: 8, ..self.with(Feature::Once) },
            Feature::Quarantine | Feature::Packages => Self { has_programs: true, ..self },
            Feature::Leases => {
                Self { has_programs: false, has_versions: false, has_agenda: false, ..self }
            }
            Feature::Room | Feature::RecentReads => self,
        }
    }

    /// Returns this plan with programs that have versions.
    #[must_use]
    pub fn with_versions(self) -> Self {
        Self { has_programs: true, has_versions: true, ..self }
    }

    /// Returns this plan with programs that have timers and effects.
    #[must_use]
    pub fn with_agenda(self) -> Self {
        Self { has_programs: true, has_agenda: true, ..self }
    }
}
