//! Power cuts at every disk operation, with every kind of data loss.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;

use raft::consensus::Persist;
use raft::snapshots::continuity::join;
use raft::snapshots::storage::SnapshotError;
use raft::wal::Damage;
use rand::rngs::ChaCha8Rng;
use rand::{RngExt, SeedableRng};

use super::log_model::{At, Step, open_or_damage};
use super::node::{is_identity, open_identity, run};
use super::number_of_cases;
use super::snapshot_model::{read, try_open};
use super::workload::{Act, MIN_OPERATIONS, State, workload};
use crate::support::coverage::{Coverage, first_seed};
use crate::support::simulated_disk::SimulatedDisk;
use crate::support::unsynced::{Fate, SECTOR_BYTES};

/// Random subsets of the unsynced changes, for each operation.
const SUBSETS: usize = 20;

const ALL_LOST: &str = "images: all lost";
const PREFIX: &str = "images: the first sectors kept";
const SUBSET: &str = "images: some sectors kept";
const TORN: &str = "images: a sector torn";
const TORN_REFUSED: &str = "torn sector reported with its place";

/// How often each event must happen at least.
const REQUIRED: [(&str, u64); 11] = [
    (ALL_LOST, 1000),
    (PREFIX, 1000),
    (SUBSET, 1000),
    (TORN, 1000),
    (TORN_REFUSED, 10),
    ("acts: log truncated", 10),
    ("acts: snapshot taken", 10),
    ("acts: snapshot received", 3),
    ("operations: segment started", 3),
    ("operations: segment recycled", 3),
    ("operations: snapshot set aside", 3),
];
/// An event that this many workloads lack does not happen any more.
const MAX_WORKLOADS: u64 = 20;

/// The two states allowed after a power cut: the acknowledged one, and the one in progress.
struct Allowed<'a>([&'a State; 2]);

impl<'a> Allowed<'a> {
    fn after(acts: &'a [(Act, State)], acknowledged: usize, nothing: &'a State) -> Self {
        let state = |count: usize| match count.min(acts.len()) {
            0 => nothing,
            count => &acts[count - 1].1,
        };
        Self([state(acknowledged), state(acknowledged + 1)])
    }

    fn check_identity(&self, disk: &Arc<SimulatedDisk>) {
        let found = open_identity(disk).unwrap().identity();
        let is_allowed = self.0.iter().any(|state| is_identity(found, state.identity));
        assert!(is_allowed, "neither the acknowledged identity nor the next one: {found:?}");
    }

    /// Opens the log, cuts the power again, and opens it once more.
    fn check_log(&self, disk: &Arc<SimulatedDisk>, seed: u64) -> Result<(), Damage> {
        let (mut wal, restored) = open_or_damage(disk, seed)?;
        let model = self.0.iter().map(|state| &state.log).find(|model| model.is_like(&restored));
        let model = model.unwrap_or_else(|| {
            panic!("neither the acknowledged log nor the next one: {restored:?}")
        });
        model.check(&mut wal, &restored);
        drop(wal);
        model.reopen(&disk.power_cut(|| false), seed + 1);
        let newest = try_open(disk).unwrap().0.newest();
        join(restored, newest.map(|newest| newest.meta)).unwrap();
        Ok(())
    }

    fn check_snapshots(&self, disk: &Arc<SimulatedDisk>) {
        let (store, damages) = try_open(disk).unwrap();
        assert_eq!(damages, [], "start and end of a file are complete, or the file does not exist");
        let found = store.all();
        let state = self.0.iter().find(|state| state.lists(&found));
        let state = state.unwrap_or_else(|| {
            panic!("neither the acknowledged snapshots nor the next ones: {found:?}")
        });
        for stored in &found {
            match read(&store, stored) {
                Ok(read) => assert_eq!(Some(&read), state.content(stored)),
                Err(SnapshotError::Damaged(_)) => {
                    let is_newest = found.last() == Some(stored);
                    assert!(
                        is_newest && self.0.iter().any(|state| state.newest_damaged),
                        "{stored:?}"
                    );
                }
                Err(error) => panic!("{error}"),
            }
        }
    }
}

/// Possible outcomes of a power cut for this many unsynced sectors and names.
fn fates(unsynced: usize, rng: &mut ChaCha8Rng) -> Vec<(&'static str, Vec<Fate>)> {
    let prefix = |kept: usize| (0..unsynced).map(|at| at < kept).collect::<Vec<_>>();
    let mut known = BTreeSet::from([prefix(0)]);
    let mut fates = vec![(ALL_LOST, prefix(0).into_iter().map(Fate::from).collect())];
    let mut add = |kind, kept: Vec<bool>| {
        if known.insert(kept.clone()) {
            fates.push((kind, kept.into_iter().map(Fate::from).collect()));
        }
    };
    for kept in 1..=unsynced {
        add(PREFIX, prefix(kept));
    }
    for _ in 0..SUBSETS {
        let share = rng.random_range(0.1..0.9);
        add(SUBSET, (0..unsynced).map(|_| rng.random_bool(share)).collect());
    }
    for torn in 0..unsynced {
        let mut fate: Vec<Fate> = prefix(torn).into_iter().map(Fate::from).collect();
        fate[torn] = Fate::Torn(rng.random_range(1..SECTOR_BYTES));
        fates.push((TORN, fate));
    }
    fates
}

fn check(
    disk: &Arc<SimulatedDisk>,
    allowed: &Allowed<'_>,
    kind: &'static str,
    coverage: &mut Coverage,
) {
    coverage.count(kind);
    allowed.check_identity(disk);
    allowed.check_snapshots(disk);
    if let Err(damage) = allowed.check_log(disk, 1_000_000) {
        assert_eq!(kind, TORN, "{damage}");
        let files = disk.files(".wal");
        let file = files.iter().find(|(path, _)| *path == damage.file);
        let bytes = file.map_or(0, |(_, bytes)| bytes.len() as u64);
        assert!(damage.offset < bytes, "{damage}");
        coverage.count(TORN_REFUSED);
    }
}

fn has_extension(path: &str, extension: &str) -> bool {
    Path::new(path).extension().is_some_and(|found| found == extension)
}

/// Counts the disk operations of a workload by kind.
fn count_operations(disk: &SimulatedDisk, coverage: &mut Coverage) {
    let trace = disk.trace();
    assert!(trace.len() >= MIN_OPERATIONS, "only {} operations", trace.len());
    for operation in &trace {
        let kind = match operation.split_once(' ').unwrap() {
            ("write", path) if path.starts_with("/wal") => "operations: log written",
            ("rename", path) if has_extension(path, "wal") => "operations: segment started",
            ("rename", path) if path.contains("next-") => "operations: segment recycled",
            ("rename", path) if has_extension(path, "snapshot") => "operations: snapshot published",
            ("rename", path) if has_extension(path, "damaged") => "operations: snapshot set aside",
            ("rename", "/identity") => "operations: identity replaced",
            _ => "operations: others",
        };
        coverage.count(kind);
    }
}

fn count_acts(acts: &[(Act, State)], coverage: &mut Coverage) {
    let truncates = |batch: &Persist| batch.truncate_from.is_some();
    for (act, _) in acts {
        coverage.count(match act {
            Act::Receive(_) => "acts: snapshot received",
            Act::Take(_) => "acts: snapshot taken",
            Act::Log(Step::Append(batches)) if batches.iter().any(truncates) => {
                "acts: log truncated"
            }
            Act::Log(_) => "acts: other changes of the log",
            Act::Boot | Act::Bootstrap | Act::FinishBootstrap => "acts: identity changed",
            Act::Damage | Act::SetAside => "acts: damage",
        });
    }
}

#[test]
fn slow_power_cut_loses_no_acknowledged_write() {
    let (required, nothing) = (number_of_cases("DAMAGE_IMAGES", 80_000), State::default());
    let mut coverage = Coverage::default();
    let mut images = 0;
    let mut workloads = 0;
    // A few workloads have enough images, but may lack a rare event.
    let is_lacking =
        |seen: &Coverage| REQUIRED.iter().any(|(event, least)| seen.of(event) < *least);
    while images < required || is_lacking(&coverage) && workloads < MAX_WORKLOADS {
        workloads += 1;
        let seed = first_seed() + workloads;
        let mut acts = workload(seed);
        let disk = SimulatedDisk::new();
        disk.record();
        run(&disk, &mut acts);
        count_operations(&disk, &mut coverage);
        count_acts(&acts, &mut coverage);
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        for (operation, (acknowledged, moment)) in disk.snapshots().into_iter().enumerate() {
            let _at = At { seed, operation };
            let allowed = Allowed::after(&acts, acknowledged, &nothing);
            for (kind, fates) in fates(moment.unsynced(), &mut rng) {
                let mut fates = fates.into_iter();
                let disk = moment.power_cut_by(|| fates.next().unwrap());
                check(&disk, &allowed, kind, &mut coverage);
                images += 1;
            }
        }
    }
    println!("{images} crash images of {workloads} workloads:\n{coverage}");
    for (event, least) in REQUIRED {
        coverage.require(&[event], least);
    }
}
