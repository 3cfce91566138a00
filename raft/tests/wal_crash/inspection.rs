//! `inspect` reads a log without opening it. It reports the same content and damage as `open`.

use std::path::Path;
use std::sync::Arc;

use raft::consensus::Entry;
use raft::wal::{Inspection, Item, OpenError, inspect};

use super::damage::small_log;
use super::model::{
    At, DIR, History, LogContent, Step, batch, carry_out, empty, open, open_or_damage,
};
use crate::support::simulated_disk::SimulatedDisk;
use crate::support::unsynced::SECTOR_BYTES;

fn look(disk: &SimulatedDisk) -> (Vec<Item>, Inspection) {
    let mut items = Vec::new();
    let found = inspect(disk, Path::new(DIR), &mut |item| items.push(item)).unwrap();
    (items, found)
}

/// Entries in the log after these items.
fn fold(items: &[Item]) -> Vec<Entry> {
    let mut entries: Vec<Entry> = Vec::new();
    for item in items {
        match item {
            Item::Entry(entry) => entries.push(entry.clone()),
            Item::Truncation(from) => entries.retain(|entry| entry.id.index < *from),
            Item::Base { meta, keeps_suffix: true } => {
                entries.retain(|entry| entry.id.index > meta.last.index);
            }
            Item::Base { keeps_suffix: false, .. } => entries.clear(),
            Item::Segment { .. } | Item::HardState(_) | Item::CommitHint(_) => {}
        }
    }
    entries
}

fn check(disk: &SimulatedDisk, model: &LogContent) {
    let before = disk.files("");
    let (items, found) = look(disk);
    assert!(found.faults.is_empty(), "{:?}", found.faults);
    assert_eq!(disk.files(""), before, "inspection changes nothing");
    let state = &found.state;
    assert_eq!(
        (state.last, state.hard_state, state.commit_index),
        (model.last(), model.hard_state, model.commit_index)
    );
    assert_eq!(state.base, model.base);
    assert_eq!(fold(&items), model.entries);
    assert_eq!(found.first.0, model.last().index.0 + 1 - model.entries.len() as u64);
}

#[test]
fn inspection_shows_running_and_closed_logs() {
    for seed in 0..8 {
        let steps = History::new(seed).steps(40);
        let (disk, mut wal) = empty();
        check(&disk, &LogContent::default());
        for (operation, (step, model)) in steps.iter().enumerate() {
            let _at = At { seed, operation };
            if matches!(step, Step::Reopen) {
                drop(wal);
                wal = open(&disk, operation as u64).unwrap().0;
            } else {
                carry_out(&mut wal, step).unwrap();
            }
            check(&disk, model);
        }
    }
}

#[test]
fn inspection_reports_same_damage_as_open() {
    let (disk, _) = small_log();
    for (path, bytes) in disk.files(".wal") {
        for bit in (0..bytes.len() * 8).step_by(7) {
            let disk = disk.copy();
            disk.flip(&path, bit);
            let (_, found) = look(&disk);
            let refused = open_or_damage(&disk, 9).map(drop).unwrap_err();
            assert_matches!(found.faults[0], OpenError::Damaged(damage) if *damage == refused);
        }
    }
}

/// A log with three segments of a few entries each.
fn three_segments() -> (Arc<SimulatedDisk>, Vec<Entry>) {
    let (disk, mut wal) = empty();
    let mut entries = Vec::new();
    while wal.segments() < 3 {
        let batch = batch(entries.len() as u64 + 1, 900);
        entries.extend(batch.append.clone());
        wal.append(&[batch]).unwrap();
    }
    (disk, entries)
}

fn entries_of(items: &[Item]) -> Vec<Entry> {
    let entry =
        |item: &Item| if let Item::Entry(entry) = item { Some(entry.clone()) } else { None };
    items.iter().filter_map(entry).collect()
}

#[test]
fn inspection_shows_entries_around_damage() {
    let (disk, entries) = three_segments();
    let (all, _) = look(&disk);
    assert_eq!(entries_of(&all), entries);
    let segments = disk.files(".wal");
    // The second frame after the start of the second segment.
    let (path, _) = &segments[1];
    let damaged = disk.copy();
    damaged.flip(path, 3 * SECTOR_BYTES * 8);
    let (items, found) = look(&damaged);
    let shown = entries_of(&items);
    assert_eq!(found.faults.len(), 1);
    assert!(shown.len() < entries.len() && shown.len() > entries.len() / 3, "{}", shown.len());
    assert_eq!(shown.first(), entries.first());
    assert_eq!(shown.last(), entries.last(), "the newest segment is whole");

    // A segment with a damaged start shows nothing, but the others are still shown.
    let damaged = disk.copy();
    damaged.flip(path, 0);
    let (items, found) = look(&damaged);
    assert_eq!((found.faults.len(), found.segments.len()), (1, 2));
    assert_eq!(entries_of(&items).first(), entries.first());
    assert_eq!(entries_of(&items).last(), entries.last());
}

#[test]
fn inspection_reports_damage_per_segment() {
    let (disk, _) = three_segments();
    let segments = disk.files(".wal");
    for (path, _) in &segments[..2] {
        disk.flip(path, 3 * SECTOR_BYTES * 8);
    }
    let (_, found) = look(&disk);
    let file = |fault: &OpenError| {
        let OpenError::Damaged(damage) = fault else { panic!("{fault}") };
        damage.file.clone()
    };
    let files: Vec<_> = found.faults.iter().map(file).collect();
    assert_eq!(files, [segments[0].0.clone(), segments[1].0.clone()]);
}

#[test]
fn missing_segment_is_reported() {
    let (disk, _) = three_segments();
    let segments = disk.files(".wal");
    disk.destroy(&segments[0].0);
    let (_, found) = look(&disk);
    let refused = open_or_damage(&disk, 9).map(drop).unwrap_err();
    assert!(matches!(&found.faults[..], [OpenError::Damaged(damage)] if *damage == refused));
}
