//! Tests of the command `outrigger`, run as a person would.

#![allow(clippy::unwrap_used, clippy::print_stderr, reason = "these are tests")]

mod check;
mod clocks;
mod copies;
mod dev;
mod harness;
mod http;
mod names;
mod nodes;
mod panics;
mod processes;
mod programs;
mod releases;
mod repair;
mod restore;
mod settings;
mod shortages;
mod signs;
mod stopping;
mod typing;
