//! The file that names the last switch which the tables of this node have [`Passed`]. Only releases up to 0.1.22 write it.

use std::fs;
use std::path::Path;

use crate::pipeline::digest_commits::Passed;

const FILE: &str = "passed";

pub(super) fn read(directory: &Path) -> Option<Passed> {
    serde_json::from_slice(&fs::read(directory.join("raft").join(FILE)).ok()?).ok()
}
