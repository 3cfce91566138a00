//! Counts what happened in a run, to detect runs that tested too little.

use std::collections::BTreeMap;
use std::fmt;

use super::World;
use super::features::Feature;
use super::machine::{EFFECT_FAULTS, PROGRAM_FAULTS};
use super::nemesis::{CRASH, DAMAGE, REFUSAL, fault_names};
use crate::support::simulated_disk::{Fault, Hit};

/// Counters of a run.
#[derive(Clone, Debug, Default)]
pub struct Coverage {
    /// Number of events.
    pub steps: u64,
    /// Injected faults, by kind.
    pub faults: BTreeMap<&'static str, u64>,
    /// Other counters, by name.
    pub seen: BTreeMap<&'static str, u64>,
}

/// Counters that must be above zero after a long run.
const EXPECTED: [&str; 30] = [
    "role changes",
    "configuration changes",
    "power cuts",
    "crashes during a write or sync",
    "crashes during the write of a snapshot",
    "writes refused by a full disk",
    "bits flipped in a log",
    "bits flipped in a snapshot",
    "exits of raft after a failed write",
    "starts refused because of damage",
    "disks that lost synced data",
    "replaced disks",
    "snapshots taken",
    "snapshot transfers finished",
    "snapshot transfers resumed",
    "restores finished",
    "nodes that left",
    "ends of raft soon after a start",
    "misdirected writes",
    "exits of a state machine after a disk error",
    "ends of a state machine during a restore",
    "refused attach requests of other nodes",
    "power cuts during a switch",
    "switches at an entry that breaks the program",
    "nodes that missed two upgrades",
    "nodes that started over for lack of a version",
    "upgrades to a version that cannot load the state",
    REPEATED_EFFECTS,
    IDLE_WAKE_UPS,
    SET_BACK_TIMERS,
];

pub(super) const REPEATED_EFFECTS: &str = "effects that were repeated after their outcome";
pub(super) const IDLE_WAKE_UPS: &str = "wake-ups in an idle cluster";
pub(super) const SET_BACK_TIMERS: &str = "timers whose time was set back";

// Switches count as faults, so that short runs require them too.
pub(super) const SWITCHES: &str = "switches to a new version";
pub(super) const SWITCHES_BACK: &str = "switches back to an earlier version";

impl Coverage {
    /// Increments a counter in `seen`.
    pub fn count(&mut self, what: &'static str) {
        *self.seen.entry(what).or_default() += 1;
    }

    /// Increments the counter of an injected fault.
    pub fn fault(&mut self, what: &'static str) {
        *self.faults.entry(what).or_default() += 1;
    }

    /// Number of injected faults of all kinds.
    pub fn faults_total(&self) -> u64 {
        self.faults.values().sum()
    }

    /// Adds the counters of another run.
    pub fn add(&mut self, other: &Self) {
        self.steps += other.steps;
        for (what, count) in &other.faults {
            *self.faults.entry(what).or_default() += count;
        }
        for (what, count) in &other.seen {
            *self.seen.entry(what).or_default() += count;
        }
    }

    /// Returns the expected counters and fault kinds that are still zero.
    pub fn missing(&self) -> Vec<&'static str> {
        let unseen = EXPECTED.into_iter().filter(|what| !self.seen.contains_key(what));
        unseen.chain(self.missing_faults()).collect()
    }

    /// Returns the counters of this feature that are still zero.
    pub fn missing_of(&self, feature: Feature) -> impl Iterator<Item = &'static str> {
        feature.counters().iter().copied().filter(|what| !self.seen.contains_key(what))
    }

    /// Returns the kinds of faults that never took effect, and what the features lack.
    pub fn missing_faults(&self) -> Vec<&'static str> {
        let all = fault_names()
            .chain(PROGRAM_FAULTS)
            .chain(EFFECT_FAULTS)
            .chain([SWITCHES, SWITCHES_BACK]);
        let features = Feature::ALL.into_iter().flat_map(|feature| self.missing_of(feature));
        all.filter(|what| !self.faults.contains_key(what)).chain(features).collect()
    }
}

impl fmt::Display for Coverage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "faults, by kind:")?;
        for (what, count) in &self.faults {
            writeln!(f, "  {count:>8}  {what}")?;
        }
        writeln!(f, "seen:")?;
        self.seen.iter().try_for_each(|(what, count)| writeln!(f, "  {count:>8}  {what}"))
    }
}

impl World {
    /// Counts the faults that a disk reported.
    pub fn note_hits(&mut self, hits: &[Hit]) {
        for hit in hits {
            match hit {
                Hit::Fault(Fault::Crash) => self.coverage.fault(CRASH),
                Hit::Fault(Fault::Refuse | Fault::Error | Fault::NoSpace) => {
                    self.coverage.fault(REFUSAL);
                }
                Hit::Fault(Fault::Misdirect) => {
                    self.coverage.fault(DAMAGE);
                    self.coverage.count("misdirected writes");
                }
                Hit::CrashInSnapshot => {
                    self.coverage.count("crashes during the write of a snapshot");
                }
                Hit::Full => self.coverage.count("writes refused by a full disk"),
            }
        }
    }
}
