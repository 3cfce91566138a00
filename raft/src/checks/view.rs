//! All that the checks see of the second stage.

use protocol::machine::Capabilities;
use protocol::machine::versions::Version;

use crate::consensus::{Index, LogId};
use crate::old_levels;
use crate::session::Sessions;

/// The committed log, and how far the copy of this node has followed it.
pub(crate) struct View<'a> {
    pub(crate) sessions: &'a Sessions,
    pub(crate) copy: Progress,
}

/// The second stage fills it. Times are in ticks.
#[allow(clippy::struct_excessive_bools, reason = "independent facts")]
pub(crate) struct Progress {
    /// What the last attached state machine can do.
    pub(crate) can: Capabilities,
    /// The version of its program, if its node keeps versions.
    pub(crate) running: Option<Version>,
    /// Whether the state machine gets entries.
    pub(crate) is_attached: bool,
    /// Whether the state machine has made no progress for its timeout.
    pub(crate) is_broken: bool,
    /// Whether the state machine has missed an entry after the next switch.
    pub(crate) has_withheld: bool,
    /// Whether a batch waits for its results.
    pub(crate) has_batch_in_flight: bool,
    /// Whether another node is known to lead.
    pub(crate) has_other_leader: bool,

    pub(crate) applied: LogId,
    /// The highest entry that a state machine has applied since the start of this process.
    pub(crate) highest_applied: Index,
    /// No state machine of this node is known to have applied a later entry.
    pub(crate) ever_applied: Index,
    /// The newest entry that was ever sent to a state machine.
    pub(crate) given: Index,
    /// The newest entry that the state machine has or will get.
    pub(crate) last_given: Index,
    /// The entry that the stage takes next.
    pub(crate) next: Index,
    /// The last entry of the newest snapshot.
    pub(crate) saved: Index,

    pub(crate) now: u64,
    /// The time without progress after which a state machine counts as broken.
    pub(crate) timeout_ticks: u64,
}

impl View<'_> {
    /// Whether results of this entry are marked and checked.
    pub(super) fn is_checked(&self, entry: Index) -> bool {
        self.copy.can.has_user_code()
            && !self.sessions.runs_once(entry)
            && old_levels::has_marks(self.sessions.level_at(entry))
            && !self.sessions.proofs().is_unproven(self.sessions.version_at(entry))
    }

    /// Whether the results of the next entry of the state machine are checked.
    pub(super) fn is_next_checked(&self) -> bool {
        self.is_checked(self.copy.applied.index.next())
    }

    /// Whether the leader writes marks for its results.
    pub(crate) fn marks_results(&self) -> bool {
        self.copy.is_attached && !self.copy.is_broken && self.is_next_checked()
    }

    /// Whether this many timeouts of the state machine have passed since that tick.
    pub(super) fn has_waited(&self, since: u64, timeouts: u64) -> bool {
        self.copy.now >= since + timeouts * self.copy.timeout_ticks
    }
}
