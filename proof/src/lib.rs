//! Test tools for Outrigger. Not part of a release.
//!
//! | module | contents | used by |
//! |---|---|---|
//! | [`history`] | checks whether the answers to clients were linearizable | all of the following |
//! | [`world`] | simulates whole clusters, each from a seed | `tests/world.rs`, `scripts/checks/simulate.sh` |
//! | [`nemesis`] | injects faults into real processes and containers | `scripts/scenarios/nemesis.sh`, `scripts/scenarios/soak.sh` |
//! | [`mutants`] | adds known bugs to a copy of the sources; the tests must fail | `scripts/checks/mutants.sh` |
//! | [`decoders`] | all decoders as targets for a fuzzer | `tests/decoders.rs`, `scripts/checks/fuzz.sh` |
//! | [`kv_program`] | the key-value store as a separate program, with timers and effects | `world`, `nemesis` |
//!
//! # Two simulators
//!
//! No simulation is both fast and complete. `raft/tests/core_simulation` runs only consensus cores, with
//! many faults in a short time. It finds most of their known bugs within a tenth of a second.
//! [`world`] runs all code without I/O: also log, snapshots, sessions, state machines and gossip.
//! A seed repeats a run of either exactly. Tasks, RPC and HTTP are tested with real processes. One
//! checker of histories judges [`world`] and [`nemesis`].
//!
//! # Known bugs are edits of a copy
//!
//! We trust tests that find bugs which other systems had. `proof/mutants.toml` describes each bug
//! as an edit. All edits go into one copy of the sources, each behind a switch that is read at run
//! time. So the product contains no line for them. The cost: if you change code that an edit refers
//! to, also change the edit. A test names it.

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
