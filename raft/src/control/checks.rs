//! What the controllers know about the results of this node's copy.

use std::collections::VecDeque;
use std::sync::Arc;

use protocol::machine::surroundings::Surroundings;

use crate::consensus::{Index, LogId, Term};

/// A result that no mark has covered yet.
#[derive(Clone, Copy, Debug)]
#[allow(clippy::struct_excessive_bools, reason = "independent facts")]
pub(crate) struct Unmarked {
    pub(crate) id: LogId,
    /// 0: the state machine has applied the entry, but its result is lost.
    pub(crate) checksum: u32,
    /// Checksum of the surroundings in which it was computed.
    pub(crate) surroundings: u32,
    /// Whether this node may have applied the entry before.
    pub(crate) is_replay: bool,
    /// Whether the log names other surroundings for it.
    pub(crate) is_foreign: bool,
    /// False if only a timer or an outcome has run.
    pub(crate) has_result: bool,
    /// Whether a timer or an outcome has run in a replay, or after the term of its entry.
    pub(crate) repeats_work: bool,
}

/// Why a copy is stopped.
#[derive(Debug)]
pub(crate) struct Difference {
    pub(crate) entry: Index,
    /// For operators: what was found, and the same with what to do.
    pub(crate) finding: Arc<str>,
    pub(crate) text: Arc<str>,
    /// A snapshot must contain this entry: a state machine cannot be restored to an earlier one.
    pub(crate) repair_from: Index,
    /// In ticks.
    pub(crate) since: u64,
}

/// What the comparison says about a state that was computed in other surroundings.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Confirmation {
    Equal,
    Differs,
    /// No copy that could confirm it has a checksum.
    Unknown,
}

/// What the second stage knows about the results of this copy.
#[allow(clippy::struct_excessive_bools, reason = "independent facts")]
pub(crate) struct CheckedResults<'a> {
    /// Whether the results of the next entry will be checked.
    pub(crate) is_checked: bool,
    /// Whether the state survives a restart of the program.
    pub(crate) is_durable: bool,
    /// Whether this node leads, and nothing speaks against its results.
    pub(crate) may_mark: bool,
    /// Whether the copy has applied the entries of all earlier leaders, and is not in a replay.
    pub(crate) is_current: bool,
    pub(crate) unmarked: &'a VecDeque<Unmarked>,
    /// With their checksum.
    pub(crate) surroundings: (&'a Surroundings, u32),
    /// The term of the last mark, and the checksum of its surroundings.
    pub(crate) last_mark: Option<(Term, u32)>,
    /// Whether a snapshot or a comparison waits.
    pub(crate) is_awaited: bool,
    /// An entry whose result differs from the leader's, in the same surroundings.
    pub(crate) odd: Option<Index>,
    /// Whether the state may differ from the leader's without any result that shows it.
    pub(crate) needs_comparison: bool,
    /// The newest checksum of the state, if another copy must confirm it.
    pub(crate) unconfirmed: Option<(Index, u64)>,
    pub(crate) difference: Option<&'a Difference>,
    /// Whether the state must not be used after a restart of `raft`.
    pub(crate) is_doubtful: bool,
}
