//! Test tools for Outrigger. Not part of a release.
//!
//! | module | contents | used by |
//! |---|---|---|
//! | [`history`] | checks whether the answers to clients were linearizable | all of the following |
//! | [`world`] | simulates whole clusters, each from a seed | `tests/world.rs`, `scripts/simulate.sh` |
//! | [`nemesis`] | injects faults into real processes and containers | `scripts/nemesis.sh`, `scripts/soak.sh` |
//! | [`mutants`] | adds known bugs to a copy of the sources; the tests must fail | `scripts/mutants.sh` |
//! | [`decoders`] | all decoders as targets for a fuzzer | `tests/decoders.rs`, `scripts/fuzz.sh` |
//! | [`kv_program`] | the key-value store as a separate program | `world`, `nemesis` |
//!
//! `tests/model` checks every order of events in small clusters.

// The unit tests are built without the modules that have none, which takes a third of the time.
#[cfg(not(test))]
pub mod decoders;
pub mod history;
pub mod kv_program;
pub mod mutants;
pub mod nemesis;
/// Test harness for one replica: a consensus core and a simulated disk. The tests of `raft` include
/// the same module.
#[cfg(not(test))]
#[path = "../../raft/tests/support/mod.rs"]
pub mod support;
#[cfg(not(test))]
pub mod world;
