//! A replica inside your program: log, network and consensus, with your own state machine.
//!
//! Implement [`Machine`], or the smaller trait of the module [`state`]. List the addresses
//! of all nodes in a peers file, and start one [`Replica`] per node:
//!
//! ```no_run
//! use replica::{Replica, settings};
//! # use state_machine::register::Register as Counter;
//!
//! # async fn run() -> Result<(), Box<dyn std::error::Error>> {
//! // {"peers": ["10.0.0.1:6004", …], "apis": ["10.0.0.1:6003", …]}
//! let replica = Replica::start(settings("peers.json", 1, "data")?, Counter::default()).await?;
//! let receipt = replica.submit("add 5").await?;
//! println!("{:?} at index {} of the log", receipt.result, receipt.index);
//! println!("{:?}", replica.query("").await?.result);
//! replica.stop().await?;
//! # Ok(())
//! # }
//! ```
//!
//! `examples/counter.rs` runs three replicas in one program.
//!
//! The replica is a normal node: it uses the same code as the process `raft`, and the same network
//! protocol and files. `raft-client` and `curl` work with it. Log lines go to your subscriber of
//! [`tracing`].

mod machine;
mod notice;
mod replica;
mod thread;

pub use notice::{Notice, Notices};
pub use raft::settings::Config;
pub use raft_client::{Answer, Client, Error, NodeStatus, Receipt, SnapshotTaken};
pub use replica::{Replica, ReplicaError, settings};
pub use state_machine::machine::Machine;
pub use state_machine::state;
