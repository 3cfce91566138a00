//! Part 3D: snapshots. Logs stay small, and servers that need compacted entries receive a snapshot.

use super::{Lab, SNAPSHOT_INTERVAL, on_both_networks, over_seeds};
use crate::core_simulation::INSTALLED_SNAPSHOTS;

/// Maximum size of a log on disk, in bytes of records.
const MAX_LOG_BYTES: usize = 2000;

/// How a server falls behind.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Victim {
    Lives,
    IsCutOff,
    Crashes,
}

#[test]
fn snapshot_basic() {
    on_both_networks(3, |lab| thirty_rounds(lab, Victim::Lives));
}

#[test]
fn snapshot_install() {
    over_seeds(|seed| thirty_rounds(Lab::new(seed, 3), Victim::IsCutOff));
}

#[test]
fn snapshot_install_unreliable() {
    over_seeds(|seed| thirty_rounds(Lab::new(seed, 3).unreliable(), Victim::IsCutOff));
}

#[test]
fn snapshot_install_crash() {
    over_seeds(|seed| thirty_rounds(Lab::new(seed, 3), Victim::Crashes));
}

#[test]
fn snapshot_install_un_crash() {
    over_seeds(|seed| thirty_rounds(Lab::new(seed, 3).unreliable(), Victim::Crashes));
}

/// In each round one server misses entries that the others compact, then returns and catches up.
/// All logs stay small.
fn thirty_rounds(lab: Lab, fate: Victim) {
    let mut lab = lab.with_snapshots();
    lab.one(3);
    let mut leader = lab.check_one_leader();
    for round in 0..30 {
        let (mut victim, mut sender) = (lab.after(leader, 1), leader);
        if round % 3 == 1 {
            (victim, sender) = (leader, lab.after(leader, 1));
        }
        match fate {
            Victim::Lives => {}
            Victim::IsCutOff => lab.disconnect([victim]),
            Victim::Crashes => lab.shut_down(victim),
        }
        lab.one(2);
        for _ in 0..SNAPSHOT_INTERVAL / 2 + lab.random(SNAPSHOT_INTERVAL) {
            lab.start(sender);
        }
        lab.one(if fate == Victim::Lives { 3 } else { 2 });
        let bytes = lab.log_bytes();
        assert!(bytes < MAX_LOG_BYTES, "a log of {bytes} bytes");
        if fate != Victim::Lives {
            lab.restart(victim);
            lab.connect([victim]);
            lab.one(3);
            leader = lab.check_one_leader();
        }
    }
    let installs = lab.world.coverage.of(INSTALLED_SNAPSHOTS);
    assert!(fate == Victim::Lives || installs >= 5, "only {installs} snapshots were installed");
}

/// All servers crash at once, repeatedly.
#[test]
fn snapshot_all_crash() {
    on_both_networks(3, |lab| {
        let mut lab = lab.with_snapshots();
        lab.one(3);
        for _ in 0..5 {
            for _ in 0..SNAPSHOT_INTERVAL / 2 + lab.random(SNAPSHOT_INTERVAL) {
                lab.one(3);
            }
            let before = lab.one(3);
            lab.restart_all();
            let after = lab.one(3);
            assert!(after > before, "entry {after} comes after entry {before}");
        }
    });
}

/// Restarts with a snapshot and an almost empty log.
#[test]
fn snapshot_init() {
    on_both_networks(3, |lab| {
        let mut lab = lab.with_snapshots();
        lab.one(3);
        for _ in 0..=SNAPSHOT_INTERVAL {
            lab.one(3);
        }
        lab.restart_all();
        lab.one(3);
        lab.restart_all();
        lab.one(3);
        assert!(lab.log_bytes() < MAX_LOG_BYTES);
    });
}
