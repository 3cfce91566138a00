//! Features that discard state, refuse writes or depend on time. Each file has the faults and the
//! checks of one. They run beside all other faults.
//!
//! | file | property |
//! |---|---|
//! | `comparisons` | a copy that differs is named and rebuilt; a correct one never is |
//! | `exceptions` | a command that raises an exception on all copies is skipped, and no other one; its client is told so |
//! | `room` | writes are refused only while a majority lacks room; a refused one is not applied |
//! | `leases` | the keys of a lease end at the first event after its deadline, by the times in the log |
//! | `recent_reads` | no answer is older than its node says |
//! | `packages` | a copy with other rules is stopped and restored, and no answer changes |
//! | `tables` | after an old log, too, all copies have the same rows; a refused command leaves none; a timer fires once |
//! | `once` | each run gives another result, but clients, rows and effects show only the one that the log has |
//! | `imports` | in a third of those clusters: the rows of an import become visible once, and together |
//! | `brakes` | nothing runs while it is paused, and all work ends afterwards; a version that was rolled back stays away |
//! | `fence` | a cluster that a restore has replaced applies no command and starts no effect, until an admin overrules that |

mod brakes;
mod comparisons;
mod exceptions;
mod fence;
mod imports;
mod leases;
mod once;
mod packages;
mod recent_reads;
mod room;
mod tables;

use bytes::Bytes;
use raft::command::{Command, Kind};
use raft::consensus::Index;
use rand::RngExt;

pub use self::comparisons::{COMPARE_TICKS, REBUILT_COPIES};
pub use self::packages::RESTORED_COPIES;
pub use self::recent_reads::{COPY_READS, read_request};

use super::World;
use super::callers::Origin;
use super::event::{Call, Event};
use super::machine::Script;
use super::old_tail;
use super::queue::MS;
use super::random::{Rng, stream};

/// A feature that only some runs use.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, clap::ValueEnum)]
pub enum Feature {
    /// The copies of a program with versions are compared, and some differ.
    Comparisons,
    /// Commands raise exceptions in a program.
    Quarantine,
    /// Machines lack room.
    Room,
    /// Keys of the store have leases.
    Leases,
    /// Clients accept answers of a known age.
    RecentReads,
    /// A package of the program changes, but its version does not.
    Packages,
    /// Like `once`, and the cluster begins with the log of an earlier release. No seed draws this, because it is slow.
    Tables,
    /// The program has tables and migrations. Only the leader runs it, and each run gives another result. No seed draws this either.
    Once,
    /// Like `once`, and an operator pauses functions and rolls versions back. No seed draws this either.
    Brakes,
    /// Like `once`, and restores replace the cluster, which an admin overrules. No seed draws this either.
    Fence,
}

impl Feature {
    /// The features that a seed can draw.
    pub const ALL: [Self; 6] = [
        Self::Comparisons,
        Self::Quarantine,
        Self::Room,
        Self::Leases,
        Self::RecentReads,
        Self::Packages,
    ];

    /// Returns the counters that must be above zero after many runs with this feature.
    pub fn counters(self) -> &'static [&'static str] {
        match self {
            Self::Comparisons => comparisons::COUNTERS,
            Self::Quarantine => exceptions::COUNTERS,
            Self::Room => room::COUNTERS,
            Self::Leases => leases::COUNTERS,
            Self::RecentReads => recent_reads::COUNTERS,
            Self::Packages => packages::COUNTERS,
            Self::Tables => &[old_tail::RUN_BY_EACH, old_tail::WITHOUT_RESULTS],
            Self::Once => once::COUNTERS,
            Self::Brakes => brakes::COUNTERS,
            Self::Fence => fence::COUNTERS,
        }
    }
}

/// What the faults and checks of the features remember.
pub struct Features {
    copies: comparisons::Copies,
    pub exceptions: exceptions::Exceptions,
    room: room::Room,
    leases: leases::Leases,
    packages: packages::Packages,
    pub once: once::Once,
    imports: imports::Imports,
    pub brakes: brakes::Brakes,
    fence: fence::Fence,
    rng: Rng,
}

impl Features {
    pub fn new(seed: u64) -> Self {
        Self {
            copies: comparisons::Copies::default(),
            exceptions: exceptions::Exceptions::default(),
            room: room::Room::default(),
            leases: leases::Leases::default(),
            packages: packages::Packages::default(),
            once: once::Once::new(seed),
            imports: imports::Imports::default(),
            brakes: brakes::Brakes::new(seed),
            fence: fence::Fence::default(),
            rng: stream(seed, "features"),
        }
    }
}

impl World {
    /// Takes the next step for a feature, about five times a second.
    pub fn exercise(&mut self, feature: Feature) {
        let pause = self.features.rng.random_range(50 * MS..350 * MS);
        self.at(pause, Event::Feature(feature));
        match feature {
            Feature::Comparisons if self.is_fault_due(20) => self.fault_drift(),
            Feature::Quarantine => self.exercise_exceptions(),
            Feature::Room if self.is_fault_due(15) => self.fault_lack_of_room(),
            Feature::Leases => self.use_leases(),
            Feature::Once => self.exercise_once(),
            Feature::Brakes => self.exercise_brakes(),
            Feature::Fence => self.exercise_fence(),
            Feature::Packages => self.exercise_packages(),
            Feature::RecentReads if self.is_fault_due(15) => self.fault_cut_off_two(),
            Feature::Comparisons | Feature::Room | Feature::RecentReads | Feature::Tables => {}
        }
    }

    /// Returns true about once in this many seconds, until the faults end.
    fn is_fault_due(&mut self, seconds: u32) -> bool {
        !self.nemesis.stopped && self.features.rng.random_ratio(1, 5 * seconds)
    }

    fn scripts(&self) -> impl Iterator<Item = &Script> {
        self.slots.iter().filter_map(|slot| slot.script.as_ref())
    }

    fn draw_slot(&mut self) -> usize {
        self.features.rng.random_range(0..self.slots.len())
    }

    /// Returns the slot of the leader in half of the cases.
    fn draw_likely_leader(&mut self) -> usize {
        let any = self.draw_slot();
        self.leader().filter(|_| self.features.rng.random_bool(0.5)).unwrap_or(any)
    }

    /// Models the task `process::quota`.
    pub fn poll(&mut self, slot: usize) {
        self.at(100 * MS, Event::Poll(self.raft_of(slot)));
        self.tell_room(slot);
    }

    /// Submits a command without a session. Only the log shows what becomes of it.
    fn submit_and_forget(&mut self, slot: usize, kind: Kind, body: Bytes) {
        let call = Call::Submit { kind, session: 0, sequence: 0, acked_below: 0, body };
        self.serve(slot, Origin::Nobody, call);
    }

    /// Shows the checks an entry that was just committed.
    pub fn follow_entry(&mut self, index: u64) {
        self.note_mark(index);
        let one = self.invariants.committed.get(Index(index)).expect("the entry is committed");
        let Some(command) = one.written.payload.as_ref().and_then(Command::decode) else { return };
        if self.plan.has(Feature::Leases) {
            self.features.leases.follow(index, one, &command, &mut self.coverage);
        }
        if command.kind == Kind::Switch && self.plan.has(Feature::Brakes) {
            self.watch_new_version();
        }
        if command.kind == Kind::Quarantine && !self.plan.has(Feature::Once) {
            self.check_quarantine(command.quarantined().0);
        } else if command.kind == Kind::Apply && self.plan.has(Feature::Room) {
            self.check_room_for(index, &command.body);
        }
    }
}
