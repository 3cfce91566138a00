//! Versions of a program: an operator who upgrades it, and the tasks of raft around a switch.
//!
//! The operator installs a version on one machine after the other. Sometimes a machine is off
//! during two upgrades, or the next upgrade begins before the switch.

use protocol::machine::failure::SWITCHING;
use protocol::machine::versions::{Offer, Report, Version};
use raft::consensus::Index;
use raft::pipeline::digest_commits::CommitsStatus;
use raft::pipeline::digest_entries::EntriesEvent;
use raft::pipeline::machine_link::versions::{OwnFiles, Trial};
use rand::RngExt;

use super::World;
use super::event::{Event, Part};
use super::features::Feature;
use super::machine::{BREAKING_VERSION, FIRST_VERSION, Shelf, UNFIT_VERSION};
use super::queue::{MS, SECOND, Time};
use super::random::{Rng, pick, stream};
use crate::support::simulated_disk::Fault;

/// The versions that work.
const VERSIONS: [Version; 3] = [FIRST_VERSION, Version(2), Version(3)];
/// A machine is off for at most this time.
const LONGEST_ABSENCE: Time = 40 * SECOND;

/// What the operator does.
pub struct Upgrades {
    /// The version that all machines get.
    pub target: Version,
    /// The machine that is off, the number of switches before that, and since when.
    absent: Option<(usize, usize, Time)>,
    rng: Rng,
}

impl Upgrades {
    pub fn new(seed: u64) -> Self {
        Self { target: FIRST_VERSION, absent: None, rng: stream(seed, "upgrades") }
    }

    /// Returns whether the operator keeps this machine off.
    pub fn is_off(&self, slot: usize) -> bool {
        self.absent.is_some_and(|(absent, ..)| absent == slot)
    }
}

/// State of the tasks in `machine_link::versions`.
#[derive(Default)]
pub struct VersionLink {
    /// What the first stage was told last.
    own: Option<OwnFiles>,
    /// The offer that needs a trial, the version that it replaces, and whether an entry breaks that.
    subject: Option<(Offer, Version, bool)>,
    step: TrialStep,
    outcome: Option<Result<(), String>>,
}

#[derive(Clone, Copy, Default)]
enum TrialStep {
    /// Waits until the old version runs.
    #[default]
    Begin,
    /// Waits for a snapshot with this entry.
    Save(Index),
    /// The new version loads the snapshot until this time.
    Load(Time),
}

impl VersionLink {
    /// Continues the trial. `saved` is the last entry of the newest snapshot.
    fn try_offer(&mut self, report: &Report, status: &CommitsStatus, saved: Index, now: Time) {
        let subject = report.offer.zip(status.versions.current);
        let subject = subject.filter(|(offer, current)| offer.version != *current);
        let subject = subject.map(|(offer, current)| (offer, current, status.poison.is_some()));
        if std::mem::replace(&mut self.subject, subject) != subject {
            (self.step, self.outcome) = (TrialStep::Begin, None);
        }
        let Some((offer, _, is_stuck)) = subject else { return };
        match self.step {
            TrialStep::Begin if is_stuck => self.step = TrialStep::Save(saved),
            TrialStep::Begin | TrialStep::Save(_) if !is_stuck && report.cannot_run.is_some() => {
                self.step = TrialStep::Begin;
                self.outcome = Some(Err("the old version does not run".to_owned()));
            }
            TrialStep::Begin if status.is_attached() && status.applied.0 > 0 => {
                self.step = TrialStep::Save(status.applied);
            }
            TrialStep::Save(index) if saved >= index => self.step = TrialStep::Load(now + 200 * MS),
            TrialStep::Load(until) if now >= until => {
                let fits = (offer.version != UNFIT_VERSION).then_some(());
                self.outcome = Some(fits.ok_or_else(|| "cannot load the state".to_owned()));
            }
            TrialStep::Begin | TrialStep::Save(_) | TrialStep::Load(_) => {}
        }
    }

    fn trial(&self) -> Option<Trial> {
        let ((offer, replaces, _), outcome) = self.subject.zip(self.outcome.clone())?;
        Some(Trial { offer, replaces, outcome, lacks: Vec::new() })
    }
}

impl World {
    /// Uses the shelf of a machine, if this run has versions.
    pub fn shelf<T>(&self, slot: usize, with: impl FnOnce(&mut Shelf) -> T) -> Option<T> {
        self.slots[slot].script.as_ref()?.shelf(with)
    }

    /// Tells the state machine which version must run, tries its offer, and takes the snapshots for
    /// a trial and for a switch.
    pub fn follow_versions(&mut self, slot: usize) {
        let pause = self.rng.random_range(40 * MS..200 * MS);
        self.at(pause, Event::FollowVersions(self.raft_of(slot)));
        let here = &self.slots[slot];
        let Some(status) = here.raft.as_ref().map(|raft| raft.entries.commits().status()) else {
            return;
        };
        let report = here.machine.as_ref().and_then(|_| {
            // Only a rollback depends on it, and other seeds keep their runs.
            if self.plan.has(Feature::Brakes) {
                self.shelf(slot, |shelf| shelf.spend_offer(status.versions.needed));
            }
            // The service has a thread of its own, so a busy program does not delay it.
            self.shelf(slot, |shelf| shelf.follow(status.versions.needed))
        });
        let Some(raft) = &mut self.slots[slot].raft else { return };
        let saved = raft.store.newest().map_or(Index(0), |newest| newest.meta.last.index);
        let link = &mut raft.versions;
        link.try_offer(&report.clone().unwrap_or_default(), &status, saved, self.now);
        let is_saving = matches!(link.step, TrialStep::Save(_));
        let own = report.map(|report| OwnFiles { report, trial: link.trial() });
        if link.own != own {
            link.own.clone_from(&own);
            self.send_to_entries(slot, EntriesEvent::OwnFiles(own.map(Box::new)));
        }
        if is_saving || status.versions.needs_snapshot {
            self.begin_snapshot(slot);
        }
        if status.versions.needs_snapshot || status.machine.starts_with(SWITCHING) {
            self.disturb_switch(slot);
        }
    }

    /// A switch is short, so other faults seldom hit it.
    fn disturb_switch(&mut self, slot: usize) {
        let rng = &mut self.upgrades.rng;
        if self.nemesis.stopped || rng.random_bool(0.97) {
            return;
        }
        self.coverage.count("power cuts during a switch");
        match rng.random_range(0..6) {
            0 => (0..self.slots.len()).for_each(|slot| self.cut_power(slot)),
            1 | 2 => self.cut_power(slot),
            _ => self.slots[slot].disk.fail_after(rng.random_range(0..12), Fault::Crash),
        }
    }

    /// The operator's next step.
    pub fn upgrade(&mut self) {
        let pause = self.upgrades.rng.random_range(50 * MS..600 * MS);
        self.at(pause, Event::Upgrade);
        // Until the first switch, changed files would run old commands.
        let Some(current) = self.invariants.committed.newest_version() else { return };
        self.end_absence();
        if self.features.brakes.is_resting() {
            return;
        }
        let target = self.upgrades.target;
        let is_barred = self.invariants.committed.brakes.barred.contains_key(&target);
        let has_poison = |slot: usize| {
            let raft = self.slots[slot].raft.as_ref();
            raft.is_some_and(|raft| raft.entries.commits().status().poison.is_some())
        };
        let lacks = |slot: &usize| {
            // After a restart, a stuck node waits for `outrigger upgrade`. So does a node without
            // the old version, if the others are stuck. The operator gets to that one last.
            let is_stuck =
                has_poison(*slot) || self.nemesis.stopped && (0..self.slots.len()).any(has_poison);
            let suffices = |offer: Offer| {
                offer.version == target && (offer.by_operator || !is_stuck && !is_barred)
            };
            let offer = self.shelf(*slot, |shelf| shelf.offer).flatten();
            !offer.is_some_and(suffices) && !self.upgrades.is_off(*slot)
        };
        let lacking: Vec<usize> = (0..self.slots.len()).filter(lacks).collect();
        let rng = &mut self.upgrades.rng;
        if !lacking.is_empty() {
            let slot = lacking[rng.random_range(0..lacking.len())];
            return self.install(slot);
        }
        let begins = if current == target { 0.4 } else { 0.03 };
        // A node that misses an upgrade starts over. With a damaged disk, two nodes would be lost.
        let may_begin = self.atlas.damaged().is_none() && !self.features.exceptions.is_skipping();
        if !self.nemesis.stopped && may_begin && rng.random_bool(begins) {
            self.begin_upgrade(current);
        } else if target == UNFIT_VERSION && rng.random_bool(0.3) {
            self.coverage.count("upgrades to a version that cannot load the state");
            self.upgrades.target = current;
        } else if target == BREAKING_VERSION && (current == target || rng.random_bool(0.2)) {
            self.upgrades.target = pick(VERSIONS, rng);
        }
    }

    fn begin_upgrade(&mut self, current: Version) {
        let is_whole = self.upgrades.target == current && self.can_lose_a_node();
        let Upgrades { target, absent, rng } = &mut self.upgrades;
        let other = std::iter::repeat_with(|| pick(VERSIONS, rng)).find(|new| new != target);
        let bad = pick([UNFIT_VERSION, BREAKING_VERSION, BREAKING_VERSION], rng);
        *target = other.filter(|_| rng.random_bool(0.75)).unwrap_or(bad);
        if is_whole && absent.is_none() && rng.random_bool(0.25) {
            let slot = rng.random_range(0..self.slots.len());
            *absent = Some((slot, self.invariants.committed.switches(), self.now));
            self.cut_power(slot);
        }
        self.print(|| {
            format!("upgrade to {}, off: {:?}", self.upgrades.target, self.upgrades.absent)
        });
    }

    /// Changes the files. The node learns of them by `outrigger upgrade`, by a restart, or later.
    fn install(&mut self, slot: usize) {
        let target = self.upgrades.target;
        self.shelf(slot, |shelf| shelf.files = target);
        self.print(|| format!("slot {slot} gets version {target}"));
        match self.upgrades.rng.random_range(0..10) {
            0 if !self.nemesis.stopped => self.cut_power(slot),
            1 if !self.nemesis.stopped => self.kill_machine(slot),
            2 | 3 => {}
            _ if self.slots[slot].machine.is_some() => {
                self.shelf(slot, |shelf| shelf.offer_files(true));
                self.invariants.committed.brakes.barred.entry(target).and_modify(|it| *it = true);
            }
            _ => {}
        }
    }

    /// Starts the machine that was off, with the newest files.
    fn end_absence(&mut self) {
        let Some((slot, switches, since)) = self.upgrades.absent else { return };
        if self.invariants.committed.switches() >= switches + 2 {
            self.coverage.count("nodes that missed two upgrades");
        } else if !self.nemesis.stopped && self.now < since + LONGEST_ABSENCE {
            return;
        }
        self.upgrades.absent = None;
        let target = self.upgrades.target;
        self.shelf(slot, |shelf| shelf.files = target);
        for part in [Part::Member, Part::Machine, Part::Raft] {
            self.at(MS, Event::Start(slot, part));
        }
    }

    /// Deletes the copies of a machine. If another machine lacks the cluster's version too, the
    /// operator starts this one with the old files first: a majority must be able to run them.
    pub fn erase_copies(&self, slot: usize) {
        let saved = self.slots.iter().map(|slot| slot.snapshot.index).max().unwrap_or_default();
        let needed = self.invariants.committed.versions_after(saved);
        let lacks =
            |other, version| self.shelf(other, |it| it.copies.contains(&version)) == Some(false);
        let others = || (0..self.slots.len()).filter(|other| *other != slot);
        let rare: Vec<_> =
            needed.filter(|version| others().any(|other| lacks(other, *version))).collect();
        self.shelf(slot, |shelf| {
            shelf.erase();
            shelf.copies.extend(rare);
        });
    }

    /// Returns whether no member is lost, or may have to start over because it lacks a version or
    /// its copy differs.
    pub fn can_lose_a_node(&self) -> bool {
        let committed = &self.invariants.committed;
        let is_sound = |slot: &usize| {
            let mut needed = committed.versions_after(self.slots[*slot].snapshot.index);
            let has_all = |shelf: &mut Shelf| needed.all(|version| shelf.copies.contains(&version));
            self.shelf(*slot, has_all) == Some(true) && !self.upgrades.is_off(*slot)
        };
        let mut members = committed.newest_membership().into_iter().flat_map(|it| it.nodes.keys());
        !self.plan.has_versions
            || members.all(|node| self.places.get(node).is_some_and(is_sound))
                && !(0..self.slots.len()).any(|slot| self.has_wrong_copy(slot))
    }

    /// Returns whether the cluster has switched to the version of the operator.
    pub fn is_upgraded(&self) -> bool {
        !self.plan.has_versions
            || self.invariants.committed.newest_version() == Some(self.upgrades.target)
                && VERSIONS.contains(&self.upgrades.target)
    }
}
