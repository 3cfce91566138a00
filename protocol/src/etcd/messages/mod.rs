//! The messages of etcd's v3 API that Outrigger serves.
//!
//! Names and numbers are those of the interface definitions that the etcd authors publish under
//! Apache-2.0: `rpc.proto`, `kv.proto`, `v3lock.proto` and `v3election.proto`. A `oneof` is a row of
//! plain fields here, which gives the same bytes.
#![allow(missing_docs, reason = "etcd documents its API")]

mod port;
mod store;

pub use self::port::*;
pub use self::store::*;
