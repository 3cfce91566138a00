//! What the task must know to let new commands share one round through the log.

use super::DigestEntries;
use crate::consensus::{Index, RoleName};
use crate::pipeline::digest_commits::MachineEvent;

/// What a new command would have to wait for anyway.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Ahead {
    Nothing,
    /// The leader is writing its log.
    Write,
    /// The leader's program is running a batch. No other batch begins before the result of this one is committed.
    Run,
}

impl Ahead {
    /// `link` has the events that the second stage gets next.
    pub(crate) fn of(stage: &DigestEntries, link: &[MachineEvent]) -> Self {
        let has_run = link.iter().any(|it| matches!(it, MachineEvent::Ran(_)));
        if stage.raft().role() != RoleName::Leader || has_run {
            Self::Nothing
        } else if stage.commits.execution().is_running() {
            Self::Run
        } else if stage.outbox.is_all_durable() {
            Self::Nothing
        } else {
            Self::Write
        }
    }
}

/// A command that the leader's program runs before the command is committed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct EarlyRun {
    pub(crate) entry: Index,
    /// A hash of its name.
    pub(crate) function: u32,
}

impl EarlyRun {
    pub(crate) fn of(stage: &DigestEntries) -> Option<Self> {
        stage.commits.execution().early_run().map(|(entry, function)| Self { entry, function })
    }

    /// Whether the second stage may append a result, or begin a run, in this turn.
    pub(crate) fn is_possible(stage: &DigestEntries) -> bool {
        stage.raft().role() == RoleName::Leader && stage.commits.sessions().resolution().is_some()
    }
}
