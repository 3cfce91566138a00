//! Power cuts and bit flips in a node's whole directory: log, snapshots and identity. Each disk
//! image either opens to the acknowledged state, perhaps with the operation in progress, or is
//! refused with the place of the damage.
//!
//! `DAMAGE_IMAGES` and `DAMAGE_FLIPS` set the number of images and flips (`scripts/checks/damage.sh`). The
//! tests print what they covered, and fail if that is too little.

mod flips;
mod images;
mod node;
mod workload;

use crate::support::snapshot_model;
use crate::wal_crash::model as log_model;

/// Number of cases to run, from the environment variable or the default.
fn number_of_cases(variable: &str, default: usize) -> usize {
    const MINIMUM: usize = 20_000;
    std::env::var(variable).map_or(default, |text| text.parse().unwrap()).max(MINIMUM)
}
