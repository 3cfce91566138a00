//! The ways in: the raft port, the HTTP port and the etcd port. Handlers translate and queue.
//!
//! A room imports only from the rooms below it:
//!
//! | room | content |
//! |---|---|
//! | `etcd`, `http`, `rpc` | the three ports: connections, encodings and errors |
//! | `operator` | `OperatorServer`: operations, readiness, the overview, backups, access |
//! | `store` | `StoreClient`: requests of etcd's API, watches, scans, the history, the count of keys |
//! | `live` | `LiveQueries`: the queries of a program with tables that clients watch |
//! | `calls` | `ClientServer`: the commands and reads of a client, and their guard |
//! | `handles` | `Handles`: the queues, the status and the reports of the node |
//! | the single files | who a client is, what it may touch, and how many may connect |

pub(crate) mod calls;
pub mod client_access;
pub mod connection_limits;
pub(crate) mod etcd;
pub mod handles;
pub mod http;
mod identity;
pub mod inbound;
mod limits;
mod live;
pub(crate) mod operator;
pub mod rpc;
pub(crate) mod store;
