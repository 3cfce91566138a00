//! Clusters of real processes on loopback, under load from clients that check every result. Tests
//! start, kill, suspend and restart the processes.
//!
//! [`cluster::Cluster`] starts them. Each test has its own directory and ports, so tests can run at
//! the same time, in one process or in several.
//!
//! A wait longer than [`wait::PATIENCE`] is a panic. It names the condition and prints the end of
//! each log.
//!
//! The measurements in `examples` use the modules without `cfg(test)`, too.

pub(crate) mod caller;
pub(crate) mod cluster;
#[cfg(test)]
pub(crate) mod command;
pub(crate) mod http;
pub(crate) mod load;
pub(crate) mod node;
#[cfg(test)]
pub(crate) mod plain_http;
pub(crate) mod ports;
pub(crate) mod process;
pub(crate) mod settings;
#[cfg(test)]
pub(crate) mod typed;
pub(crate) mod wait;
