//! The tests of `proof`, in one program to save build time. Only `decoders.rs` is another one.
//!
//! `cargo test --workspace --test proof messages::` runs one module.
#![cfg(test)]

mod history;
mod imports;
mod messages;
mod scenarios;
mod sizes;
mod world;
