//! What the log has said about its marks: in which surroundings the results were computed, and which
//! checksums prove nothing. The marks themselves stay in the log, after the entries that they cover.

use protocol::machine::surroundings::Surroundings;
use protocol::machine::versions::Version;
use serde::{Deserialize, Serialize};

use crate::command::Tagged;
use crate::consensus::{Index, NodeId};

/// Snapshots contain it as JSON.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Proofs {
    recorded: Option<Recorded>,
    /// At most one: a replay begins after the last switch.
    unproven: Vec<Option<Version>>,
    /// The first entry whose result may have changed, and the entry that has changed it.
    voids: Vec<(Index, Index)>,
    /// The node whose copy an operator has last accepted, and the entry that says so.
    accepted: Option<(NodeId, Index)>,
}

/// The surroundings of the leaders.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Recorded {
    pub(crate) version: Option<Version>,
    /// Earlier entries of this version had other ones.
    since: Index,
    /// The mark that has replaced those. Followers have relied on them up to here.
    #[serde(default)]
    pub(crate) named_at: Index,
    pub(crate) checksum: u32,
    pub(crate) surroundings: Surroundings,
}

impl Proofs {
    pub(super) fn fold(&mut self, index: Index, entry: &Tagged) {
        match entry {
            Tagged::Results(mark) => {
                let Some((version, surroundings)) = mark.changed.clone() else { return };
                let checksum = mark.surroundings;
                let (since, named_at) = match self.recorded(version) {
                    Some(old) if old.checksum == checksum => (old.since, old.named_at),
                    Some(_) => (mark.last.next(), index),
                    None => (Index(0), Index(0)),
                };
                self.recorded = Some(Recorded { version, since, named_at, checksum, surroundings });
            }
            Tagged::Unproven { version } => self.unproven = vec![*version],
            Tagged::Void { by } => {
                self.void(Index(0), index);
                self.accepted = by.map(|node| (node, index)).or(self.accepted);
            }
            Tagged::Access(_)
            | Tagged::Operation(_)
            | Tagged::Lineage(_)
            | Tagged::SqlResult { .. }
            | Tagged::ResultsBegin {} => {}
        }
    }

    /// Records that the entry `at` may change the results from entry `from` on.
    pub(super) fn void(&mut self, from: Index, at: Index) {
        self.voids.push((from, at));
    }

    pub(super) fn compacted(&mut self, base: Index) {
        self.voids.retain(|(_, at)| *at > base);
        self.accepted.take_if(|(_, at)| *at <= base);
    }

    /// Returns the newest surroundings of this version. Another version loads other packages.
    pub(crate) fn recorded(&self, version: Option<Version>) -> Option<&Recorded> {
        self.recorded.as_ref().filter(|it| it.version.is_none() || it.version == version)
    }

    /// Returns the checksum of the newest surroundings, of any version.
    pub(crate) fn newest_surroundings(&self) -> Option<u32> {
        self.recorded.as_ref().map(|it| it.checksum)
    }

    /// Whether the leader of this entry is known to have had surroundings with another checksum.
    pub(crate) fn had_others(&self, entry: Index, version: Option<Version>, checksum: u32) -> bool {
        self.recorded(version).is_some_and(|it| entry < it.since || it.checksum != checksum)
    }

    pub(crate) fn is_unproven(&self, version: Option<Version>) -> bool {
        self.unproven.contains(&version)
    }

    /// Whether the result of `entry` may have changed after the entry `seen`.
    pub(crate) fn is_void(&self, entry: Index, seen: Index) -> bool {
        self.voids.iter().any(|(from, at)| *from <= entry && seen < *at)
    }

    /// Returns the entry at which the copy of another node has replaced that of this one.
    pub(crate) fn replaced_at(&self, node: NodeId) -> Option<Index> {
        self.accepted.filter(|(by, _)| *by != node).map(|(_, at)| at)
    }

    /// The last entry that has made all earlier marks void.
    pub(crate) fn all_void_at(&self) -> Option<Index> {
        self.voids.iter().rev().find(|(from, _)| *from <= Index(1)).map(|(_, at)| *at)
    }
}
