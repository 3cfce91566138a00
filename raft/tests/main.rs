//! Tests of `raft` that need no real cluster, in one program to save build time.
//!
//! `cargo test -p raft --test integration paper::` runs one module.
#![cfg(test)]
#![allow(unreachable_pub, reason = "a test binary has no public interface")]

/// Asserts that a value matches a pattern, and shows the value if not.
macro_rules! assert_matches {
    ($value:expr, $($pattern:tt)+) => {{
        let value = &$value;
        assert!(matches!(value, $($pattern)+), "{value:?} is not {}", stringify!($($pattern)+));
    }};
}

/// Asserts that a text or an error contains all parts, and shows it if not.
macro_rules! assert_contains {
    ($text:expr, $($part:expr),+) => {{
        let text = $text.to_string();
        $(assert!(text.contains(&$part[..]), "{:?} is missing in:\n{text}", $part);)+
    }};
}

mod architecture;
mod consensus;
mod core_simulation;
mod damage;
mod examples;
mod hostile;
mod offline;
mod old_bugs;
mod paper;
#[path = "../../proof/tests/messages/recorded.rs"]
mod recorded;
mod recorded_log;
mod support;

/// Tests of the two pipeline stages without tasks, network or disk: events in, actions out.
mod pipeline {
    mod agenda;
    mod bulk;
    mod commits;
    mod condition;
    mod copies;
    mod entries;
    mod fixture;
    mod floor;
    mod level_hold;
    mod levels;
    mod machine;
    mod own_entries;
    mod quarantine;
    mod results;
    mod room;
    mod sentences;
    mod snapshots;
    mod switches;
    mod tables;
}

/// Snapshot files on a faulty disk and from faulty leaders. A snapshot exists completely or not at
/// all.
mod snapshots {
    mod crash;
    mod damage;
    mod receive;
    mod round_trip;

    use crate::support::snapshot_model as model;
}

/// The log on a faulty disk. It opens to the acknowledged state, perhaps with the write in
/// progress, or reports the place of the damage.
mod wal_crash {
    mod compaction;
    mod crash;
    mod damage;
    mod errors;
    mod inspection;
    pub(crate) mod model;
    mod refusals;
    mod threads;
}
