//! What `outrigger save --archive` gets from a node, and what it tells the nodes about its archive.

use std::path::{Component, Path, PathBuf};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde::{Deserialize, Serialize};

use super::backups::age_text;
use super::log::utc;

/// The nodes warn if the newest moment that can be restored is older than this.
pub const BEHIND_MS: u64 = 60_000;
/// A note comes every 5 s.
const FRESH_MS: u64 = 7_000;

/// Bytes in JSON.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Base64(String);

impl Base64 {
    /// Encodes the bytes.
    pub fn of(bytes: &[u8]) -> Self {
        Self(STANDARD.encode(bytes))
    }

    /// Returns `None` for a text that is no base64.
    pub fn bytes(&self) -> Option<Vec<u8>> {
        STANDARD.decode(&self.0).ok()
    }
}

/// Committed entries, as the log has them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Stretch {
    /// The id of the cluster, in hexadecimal.
    pub cluster: String,
    /// The type of its state machine; empty until that is recorded.
    pub machine: String,
    /// The index of the first entry. If the node no longer has the wanted one: of its next one.
    pub first: u64,
    /// Encoded as between nodes.
    pub entries: Base64,
    /// The last committed entry, and the node's time.
    pub committed: Point,
    /// Whether the node leads. Another one may not know the last committed entry.
    pub leads: bool,
    /// Whether its program has tables.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_tables: bool,
    /// Whether its log keeps what the commands write.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub runs_once: bool,
}

/// An entry, and a time at which it was the last one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Point {
    /// Its index.
    pub index: u64,
    /// Milliseconds since 1970.
    pub time_ms: u64,
}

impl Point {
    /// Joins the parts.
    pub fn new(index: u64, time_ms: u64) -> Self {
        Self { index, time_ms }
    }
}

impl std::fmt::Display for Point {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} (entry {})", utc(self.time_ms), self.index)
    }
}

/// A file in the copy of a version.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct VersionFile {
    /// Below the directory of the version.
    pub path: PathBuf,
    /// Its length.
    pub bytes: u64,
    /// Whether it may be executed.
    pub is_executable: bool,
}

/// Whether this path stays below the directory to which it is joined, unless that has links.
pub fn stays_below(path: &Path) -> bool {
    path.components().all(|part| matches!(part, Component::Normal(_)))
}

/// What an archive can restore.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct ArchiveNote {
    /// The first and the last moment of its newest span. `None` before its first backup.
    pub span: Option<(Point, Point)>,
    /// The number of earlier spans. Entries are missing after each.
    pub gaps: u64,
    /// Why it does not grow, or is incomplete.
    pub problem: Option<String>,
    /// The ids of other clusters that have files beside it. Nobody deletes those.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub others: Vec<String>,
    /// The ids of those that write there, too.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub rivals: Vec<String>,
    /// When the node got this note. It sets that itself.
    pub noted_ms: u64,
}

impl ArchiveNote {
    /// Returns a sentence about the span.
    pub fn line(&self, now_ms: u64) -> String {
        let Some((first, last)) = self.span else {
            return "nothing can be restored before its first backup".to_owned();
        };
        let age = age_text(now_ms.saturating_sub(last.time_ms));
        let gaps =
            if self.gaps > 0 { format!("; gaps before it: {}", self.gaps) } else { String::new() };
        let others = match &self.others[..] {
            [] => String::new(),
            all => format!(
                "; nobody deletes the files of these other clusters beside it: {}",
                all.join(", ")
            ),
        };
        format!("restores from {first} to {age} ago (entry {}){gaps}{others}", last.index)
    }

    /// Returns of how much time a restore would lack the writes. While the notes come, their own age does not count.
    pub fn behind_ms(&self, now_ms: u64) -> Option<u64> {
        let is_fresh = self.problem.is_none() && now_ms.saturating_sub(self.noted_ms) < FRESH_MS;
        Some(if is_fresh { self.noted_ms } else { now_ms }.saturating_sub(self.span?.1.time_ms))
    }

    /// Returns a sentence if the archive fails, or is behind.
    pub fn warning(&self, now_ms: u64) -> Option<String> {
        if let Some(problem) = &self.problem {
            return Some(format!("the archive fails: {problem}"));
        }
        let age_ms =
            now_ms.saturating_sub(self.span.map_or(self.noted_ms, |(_, last)| last.time_ms));
        (age_ms > BEHIND_MS).then(|| {
            let age = age_text(age_ms);
            format!("the archive is {age} behind. Check that `outrigger save --archive` runs, and its token, or else the leader's log")
        })
    }
}
