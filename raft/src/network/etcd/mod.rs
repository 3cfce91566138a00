//! The etcd port: etcd's v3 API for the key-value store, as gRPC and as JSON.
//!
//! `docs/etcd.md` says what it serves. The rules of keys, leases and transactions are in the store.
//! This port checks the client, passes messages on, and adds what only a node knows.
//!
//! | module | content |
//! |---|---|
//! | `connection`, `authority` | connections and their limits; an invalid header of etcdctl |
//! | `routes` | which handler serves which call, for which role |
//! | `grpc`, `json` | the two encodings |
//! | `access`, `caller` | who calls; what handlers get, and their errors |
//! | `kv`, `watch`, `locks` | handlers for keys and leases, watches, locks and elections |
//! | `cluster`, `snapshot` | handlers for members and maintenance |

mod access;
mod authority;
mod caller;
mod cluster;
mod connection;
mod corked;
mod grpc;
mod json;
mod kv;
mod locks;
mod routes;
mod snapshot;
mod watch;

pub(crate) use self::connection::run;
