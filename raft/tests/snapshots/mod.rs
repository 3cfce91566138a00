//! Snapshot files on a faulty disk and from faulty leaders. A snapshot exists completely or not at
//! all.

mod crash;
mod damage;
mod receive;
mod round_trip;

use crate::support::snapshot_model as model;
