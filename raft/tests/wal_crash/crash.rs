//! Power cuts at every disk operation, with every kind of data loss.

use std::sync::Arc;

use rand::rngs::ChaCha8Rng;
use rand::{RngExt, SeedableRng};

use super::model::{At, History, LogContent, Step, open, open_to, run};
use crate::support::simulated_disk::SimulatedDisk;

/// Opens the log, checks that its state is allowed, and runs more steps.
fn check(disk: &Arc<SimulatedDisk>, steps: &[(Step, LogContent)], acknowledged: usize, seed: u64) {
    let (mut wal, mut model) = open_to(disk, steps, acknowledged, seed);
    let mut history = History::new(seed);
    for number in 0..3 {
        let step = history.step(&model);
        if matches!(step, Step::Reopen) {
            drop(wal);
            wal = open(disk, seed + number + 1).unwrap().0;
        }
        model.write(&mut wal, &step);
    }
    drop(wal);
    model.reopen(&disk.power_cut(|| false), seed + 10);
}

#[test]
fn power_cut_during_recovery_loses_no_entries() {
    for seed in 100..104 {
        let steps = History::new(seed).steps(25);
        let disk = SimulatedDisk::new();
        disk.record();
        run(&disk, &steps).unwrap();
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        for (operation, (acknowledged, snapshot)) in
            disk.snapshots().into_iter().enumerate().step_by(3)
        {
            let _at = At { seed, operation };
            let disk = snapshot.power_cut(|| rng.random_bool(0.5));
            disk.record();
            drop(open(&disk, 500).unwrap());
            for (_, snapshot) in disk.snapshots() {
                check(&snapshot.power_cut(|| rng.random_bool(0.5)), &steps, acknowledged, 600);
            }
        }
    }
}

#[test]
fn slow_power_cut_loses_no_acknowledged_write() {
    for seed in 0..12 {
        let steps = History::new(seed).steps(40);
        let disk = SimulatedDisk::new();
        disk.record();
        run(&disk, &steps).unwrap();
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        for (operation, (acknowledged, snapshot)) in disk.snapshots().into_iter().enumerate() {
            let _at = At { seed, operation };
            let seed = 1000 + operation as u64;
            check(&snapshot.power_cut(|| false), &steps, acknowledged, seed);
            check(&snapshot.power_cut(|| true), &steps, acknowledged, seed);
            for share in [0.1, 0.5, 0.9] {
                check(&snapshot.power_cut(|| rng.random_bool(share)), &steps, acknowledged, seed);
            }
        }
    }
}
