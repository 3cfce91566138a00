//! Which one of the clusters below a prefix of a bucket may go on.
//!
//! ```text
//!  restore      check ─ write the note ─ fetch ──── wait ───────────────────── read the end ─ begin
//!                            │                                ▲
//!  bucket               OLD/successor                    OLD/stopped
//!                            ▼                                │
//!  old cluster             look ─ fence ─ upload the rest ─ mark
//! ```
//!
//! A cluster is *live* until its folder has a [note](protocol::tables::lineage::Succession), which names its successor. A note is created
//! only where there is none, and a restore must replace each live cluster. So one cluster is live at a time.
//!
//! | module | content |
//! |---|---|
//! | [`prefix`] | the bucket and the clock, as the others see them; notes and marks |
//! | [`folders`] | what a listing says about the clusters |
//! | [`takeover`] | the part of a restore |
//! | [`lookout`] | the part of the old cluster's archiver. [Its leader](raft::pipeline::digest_entries::Fence) raises the fence |
//! | `simulation` | draws histories for all of them |

pub(crate) mod folders;
pub(crate) mod lookout;
pub(crate) mod prefix;
#[cfg(test)]
mod simulation;
pub(crate) mod takeover;
#[cfg(test)]
mod takeover_tests;

use std::path::Path;

use anyhow::Result;
use bucket::Bucket;

use super::places;

/// Checks a value of `--replaces`, for clap.
pub(crate) fn cluster_id(text: &str) -> Result<String, &'static str> {
    let id = text.trim().to_ascii_lowercase();
    places::is_id(&id)
        .then_some(id)
        .ok_or("write the id of the old cluster: the 32 digits that name its folder in the archive")
}

/// Returns the prefix of the archive `s3://BUCKET/PREFIX` or `s3://BUCKET/PREFIX/ID`, and that id.
pub(crate) fn prefix_of(source: &Path) -> Result<(Bucket, Option<String>)> {
    match places::open_folder_of(source) {
        Ok((prefix, name)) if places::is_id(&name) => Ok((prefix, Some(name))),
        Ok(_) | Err(_) => Ok((places::open_bucket(source)?, None)),
    }
}
