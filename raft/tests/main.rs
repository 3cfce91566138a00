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
mod damage;
mod examples;
mod hostile;
mod offline;
mod old_bugs;
mod paper;
mod pipeline;
mod recorded_log;
mod simulation;
mod snapshots;
mod support;
mod wal_crash;
