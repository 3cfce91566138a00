//! What the controllers know about the state machine of this node.

use protocol::compat::Worded;
use protocol::level::{Level, LevelStatus};
use protocol::machine::agenda::{self, Agenda};
use protocol::machine::versions::{self, Offer, Version};
use serde::{Deserialize, Serialize};

use super::checks::CheckedResults;
use crate::consensus::Index;
use crate::session::Sessions;

/// The second stage fills it.
#[allow(clippy::struct_excessive_bools, reason = "independent facts")]
pub(crate) struct OwnCopy<'a> {
    /// Its type, while it gets entries.
    pub(crate) attached: Option<&'a str>,
    pub(crate) applied: Index,
    /// No state machine of this node is known to have applied a later entry.
    pub(crate) ever_applied: Index,
    /// End of the log at the start. This process does not know which of these entries were applied.
    pub(crate) inherited: Index,
    /// The last entry that it was sent.
    pub(crate) given: Index,
    /// The same, if its batch is not answered yet.
    pub(crate) in_flight: Option<Index>,
    /// Whether this node still has the indexes of the cluster that it has loaded.
    pub(crate) is_loading: bool,

    pub(crate) level: LevelStatus,
    /// The level in this node's log. A wrong one from a peer is not passed on.
    pub(crate) logged_level: Level,
    /// Why it gets nothing until an upgrade.
    pub(crate) halt: Option<String>,

    /// The version that gets entries.
    pub(crate) running: Option<Version>,
    pub(crate) versions: Versions,
    /// The entry that breaks it each time, if it was never applied.
    pub(crate) poison: Option<Index>,
    /// Whether a switch has given that entry to a version that has not failed at it.
    pub(crate) is_poison_corrected: bool,
    /// That entry and the error, if the program has blamed it, and it was never applied for certain.
    pub(crate) raised: Option<(Raised, &'a str)>,
    /// The last command that was skipped after an exception, the error, and its tick.
    pub(crate) skipped: Option<(Index, &'a str, u64)>,
    /// Whether a discarded state does not come back: it is durable, or the snapshot is wrong, too.
    pub(crate) is_beyond_repair: bool,

    pub(crate) checks: CheckedResults<'a>,
    pub(crate) findings: Findings,
    /// The newest comparison in the log.
    pub(crate) compared: Index,
    /// Why that has given no checksum.
    pub(crate) no_checksum: Option<&'a str>,
    /// Whether an operator has asked for the next one, or another version has begun.
    pub(crate) is_comparison_urgent: bool,
    /// Whether the last one has taken a small part of the time since it began.
    pub(crate) is_rested: bool,

    pub(crate) has_tables: bool,
    /// What an operator must do, if the tables call no program because they have run without the edition.
    pub(crate) not_admitted: Option<&'a str>,
    pub(crate) has_agenda: bool,
    /// The number of the attachment, if it can be reviewed now. While it catches up, its agenda is
    /// that of the past.
    pub(crate) reviewable: Option<u64>,
    /// The answer to a review, in the tick after it came.
    pub(crate) report: Option<&'a agenda::Report>,
    /// An entry and the agenda after it, if the answers to its batches have them.
    pub(crate) agenda: Option<&'a (Index, Agenda)>,
}

/// What a node tells its peers about the comparisons.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Findings {
    /// The node knows of the comparisons up to this entry.
    pub seen: Index,
    /// Whether it wants another one.
    pub is_due: bool,
    /// Whether it will have another checksum.
    pub is_busy: bool,
    /// Whether its copy is known to differ.
    pub differs: bool,
    /// The newest checksums, each with its entry, oldest first.
    pub checksums: Vec<(Index, u64)>,
}

/// A command that a version of the program has named as the cause of its failure.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Raised {
    /// The command.
    pub entry: Index,
    /// `None` if the node keeps no versions.
    pub version: Option<Version>,
}

impl Raised {
    /// Whether neither a quarantine nor a switch has dealt with this exception.
    pub(crate) fn is_unresolved(self, sessions: &Sessions) -> bool {
        let named = sessions.version_at(self.entry);
        self.entry <= sessions.last_index()
            && !sessions.skips(self.entry)
            && self.version.zip(named).is_none_or(|(version, named)| version == named)
    }
}

/// The versions of the program on this node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Versions {
    /// The version that must run now.
    pub needed: Option<Version>,
    /// The version that a new one would replace: that of an entry that breaks the program, or the
    /// newest.
    pub current: Option<Version>,
    /// The running version has applied its last entry. A snapshot lets the next one begin.
    pub needs_snapshot: bool,
}

/// What this node knows about the files of its program.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct OwnFiles {
    /// From `state-machine`.
    pub report: versions::Report,
    /// The last trial that has ended.
    pub trial: Option<Trial>,
}

/// An attempt of a new version to load the state of the old one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Trial {
    /// The new version.
    pub offer: Offer,
    /// The old version.
    pub replaces: Version,
    /// The error is text for operators.
    pub outcome: Worded<()>,
    /// The migrations of the tables that the old version has, and the new one lacks.
    pub lacks: Vec<String>,
}
