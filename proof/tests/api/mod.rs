//! Rust that was written for a release still compiles. `docs/rust-api.md` has the promise.
//!
//! Nothing here runs: the compiler is the test. If it fails, repair the library. Never change
//! `paths.rs` or a file in `programs`.
#![allow(warnings, clippy::let_underscore_future, reason = "recorded code is never edited")]

/// Stands for any value.
fn v<T>() -> T {
    unreachable!("it is only compiled")
}

/// Each public path of each release, hidden ones too.
fn paths() {
    include!("paths.rs");
}

/// The examples of releases, by commit. Inside a function, their tests are compiled but do not run.
#[rustfmt::skip]
fn programs() {
    #[path = "programs/b8846d1d/bank.rs"] mod bank_b8846d1d;
    #[path = "programs/b8846d1d/counter.rs"] mod counter_b8846d1d;
    #[path = "programs/b8846d1d/embedded_core.rs"] mod embedded_core_b8846d1d;
    #[path = "programs/b8846d1d/wal_append.rs"] mod wal_append_b8846d1d;
    #[path = "programs/cc7d8ecf/bank.rs"] mod bank_cc7d8ecf;
    #[path = "programs/cc7d8ecf/client.rs"] mod client_cc7d8ecf;
    #[path = "programs/cc7d8ecf/counter.rs"] mod counter_cc7d8ecf;
    #[path = "programs/cc7d8ecf/embedded_core.rs"] mod embedded_core_cc7d8ecf;
    #[path = "programs/cc7d8ecf/kv_node.rs"] mod kv_node_cc7d8ecf;
    #[path = "programs/cc7d8ecf/seats.rs"] mod seats_cc7d8ecf;
    #[path = "programs/cc7d8ecf/small_counter.rs"] mod small_counter_cc7d8ecf;
}
