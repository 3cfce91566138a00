//! Single bit flips anywhere in the data directory of a stopped node.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use raft::membership::identity::IdentityError;
use raft::snapshots::storage::SnapshotError;
use rand::rngs::ChaCha8Rng;
use rand::{RngExt, SeedableRng};

use super::log_model::{At, open_or_damage};
use super::node::{is_identity, open_identity, run};
use super::number_of_cases;
use super::snapshot_model::{frame_of, frame_starts, read, try_open};
use super::workload::{State, workload};
use crate::support::coverage::{Coverage, first_seed};
use crate::support::simulated_disk::SimulatedDisk;
use crate::support::unsynced::SECTOR_BYTES;

/// Bit flips per workload.
const FLIPS: usize = 1000;

const LOG: &str = "flips in the log";
const SNAPSHOTS: &str = "flips in snapshots";
const IDENTITY: &str = "flips in the identity";
const LOG_REFUSED: &str = "log damage reported with its place";
const LOG_HARMLESS: &str = "harmless: after the end of the log, or in an old file";
const SNAPSHOT_REFUSED: &str = "snapshot damage reported with its place";
const IDENTITY_REFUSED: &str = "identity damage reported with its file";
const IDENTITY_HARMLESS: &str = "harmless: in the identity";

/// One bit of one file.
struct Flip {
    path: PathBuf,
    bit: usize,
}

impl Flip {
    /// Offset of the damaged block, as the log reports it.
    fn block(&self) -> u64 {
        (self.bit / 8 / SECTOR_BYTES * SECTOR_BYTES) as u64
    }

    fn choose(files: &[(PathBuf, Vec<u8>)], rng: &mut ChaCha8Rng) -> Option<Self> {
        let bits: usize = files.iter().map(|(_, bytes)| bytes.len() * 8).sum();
        let mut bit = (bits > 0).then(|| rng.random_range(0..bits))?;
        for (path, bytes) in files {
            if bit < bytes.len() * 8 {
                return Some(Self { path: path.clone(), bit });
            }
            bit -= bytes.len() * 8;
        }
        None
    }
}

fn check_log(disk: &Arc<SimulatedDisk>, state: &State, flip: &Flip, coverage: &mut Coverage) {
    match open_or_damage(disk, 1_000_000) {
        Ok((mut wal, restored)) => {
            state.log.check(&mut wal, &restored);
            coverage.count(LOG_HARMLESS);
        }
        Err(damage) => {
            assert_eq!((&damage.file, damage.offset), (&flip.path, flip.block()), "{damage}");
            coverage.count(LOG_REFUSED);
        }
    }
}

fn check_snapshots(disk: &Arc<SimulatedDisk>, state: &State, flip: &Flip, coverage: &mut Coverage) {
    let (_, file) =
        disk.files(".snapshot").into_iter().find(|(path, _)| *path == flip.path).unwrap();
    // The flipped bit may be in a length field.
    let mut whole = file.clone();
    whole[flip.bit / 8] ^= 1 << (flip.bit % 8);
    let frame = frame_of(&frame_starts(&whole), flip.bit / 8);
    let (store, mut damages) = try_open(disk).unwrap();
    for stored in store.all() {
        match read(&store, &stored) {
            Ok(content) => assert_eq!(Some(&content), state.content(&stored)),
            Err(SnapshotError::Damaged(damage)) => damages.push(damage),
            Err(error) => panic!("{error}"),
        }
    }
    let places: Vec<(&Path, u64)> =
        damages.iter().map(|damage| (damage.file.as_path(), damage.offset)).collect();
    assert_eq!(places, [(flip.path.as_path(), frame)]);
    coverage.count(SNAPSHOT_REFUSED);
}

fn check_identity(disk: &Arc<SimulatedDisk>, state: &State, flip: &Flip, coverage: &mut Coverage) {
    match open_identity(disk) {
        Ok(data_dir) => {
            assert!(is_identity(data_dir.identity(), state.identity));
            coverage.count(IDENTITY_HARMLESS);
        }
        Err(IdentityError::Damaged { path, .. }) => {
            assert_eq!(path, flip.path);
            coverage.count(IDENTITY_REFUSED);
        }
        Err(refused) => panic!("{refused:?}"),
    }
}

#[test]
fn slow_flipped_bit_never_changes_a_value() {
    type Check = fn(&Arc<SimulatedDisk>, &State, &Flip, &mut Coverage);
    let (required, mut coverage) = (number_of_cases("DAMAGE_FLIPS", 40_000), Coverage::default());
    let mut flips = 0;
    let mut seed = first_seed() + 10_000;
    while flips < required {
        seed += 1;
        let mut acts = workload(seed);
        let disk = SimulatedDisk::new();
        run(&disk, &mut acts);
        let (_, state) = acts.pop().unwrap();
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        let kinds: [(&'static str, &str, Check); 3] = [
            (LOG, ".wal", check_log),
            (SNAPSHOTS, ".snapshot", check_snapshots),
            (IDENTITY, "identity", check_identity),
        ];
        let files = kinds.map(|(_, suffix, _)| disk.files(suffix));
        for number in 0..FLIPS {
            let _at = At { seed, operation: number };
            let which = [0, 0, 0, 1, 1, 2][number % 6];
            let (kind, _, check) = kinds[which];
            let Some(flip) = Flip::choose(&files[which], &mut rng) else { continue };
            let disk = disk.copy();
            disk.flip(&flip.path, flip.bit);
            check(&disk, &state, &flip, &mut coverage);
            coverage.count(kind);
            flips += 1;
        }
    }
    println!("{flips} flipped bits in {} workloads:\n{coverage}", seed - 10_000);
    coverage.require(&[LOG, SNAPSHOTS, IDENTITY, LOG_REFUSED, SNAPSHOT_REFUSED], 1000);
    coverage.require(&[IDENTITY_REFUSED], 1000);
}
