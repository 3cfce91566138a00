//! Tests of `raft` that need no real cluster, in one program to save build time.
//!
//! `cargo test -p raft --test integration paper::` runs one module.
#![cfg(test)]
#![allow(unreachable_pub, reason = "a test binary has no public interface")]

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
