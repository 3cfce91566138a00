//! Tests of the real process, called through the protocol that `raft` uses.
#![allow(clippy::unwrap_used, reason = "a failed helper must fail its test")]

mod contract;
mod crash;
mod program;
#[path = "../../../proof/tests/messages/recorded.rs"]
mod recorded;
mod repair;
mod sentences;
mod shortage;
mod start;
mod support;
