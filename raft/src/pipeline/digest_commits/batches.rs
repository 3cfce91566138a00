//! Entries for the state machine: queued or in flight.

use std::collections::VecDeque;
use std::ops::RangeInclusive;

use protocol::machine::MAX_APPLIES_IN_FLIGHT;
use protocol::machine::entries::{EntryBatch, EntryBatchBuilder, EntryHeader, EntryKind};

use super::pace::Pace;
use crate::consensus::{Index, LogId};
use crate::pipeline::execution::Resolved;
use crate::pipeline::prepared::Prepared;
use crate::session::{CommandId, public_session_id};

/// Size at which a batch is closed.
const BATCH_BYTES: usize = 1024 * 1024;

/// Maximum size of the queued entries; the last one may exceed it. Further entries stay in the log,
/// so that a slow state machine does not use up the memory.
pub const MAX_QUEUED_BYTES: usize = 4 * 1024 * 1024;

/// An entry in flight.
#[derive(Debug)]
pub(super) struct Sent {
    pub(super) id: LogId,
    /// Where to keep its result; `None` for an entry without a session.
    pub(super) command_id: Option<CommandId>,
    pub(super) is_command: bool,
    /// See [`Prepared::refusal`].
    pub(super) refusal: Option<String>,
}

/// Entries that the state machine has not applied yet.
#[derive(Debug, Default)]
pub(super) struct Batches {
    unsent: VecDeque<Prepared>,
    unsent_bytes: usize,
    in_flight: VecDeque<Vec<Sent>>,
    pace: Pace,
    given: Index,
    /// Lowest index in any call of [`Batches::begin`]. Entries up to this index were never sent.
    fed_after: Option<Index>,
}

impl Batches {
    /// Records that a state machine that has applied `applied` gets the entries after it.
    pub(super) fn begin(&mut self, applied: Index, pace: Pace) {
        self.pace = pace;
        self.fed_after = Some(self.fed_after.map_or(applied, |lowest| lowest.min(applied)));
    }

    /// Whether this entry is queued, or was ever sent to a state machine.
    pub(super) fn has_taken(&self, entry: Index) -> bool {
        self.fed_after.is_some_and(|applied| applied < entry)
            && entry <= self.last().map_or(self.given, |last| last.max(self.given))
    }

    pub(super) fn push(&mut self, entry: Prepared) {
        self.unsent_bytes += weight_bytes(&entry);
        self.unsent.push_back(entry);
    }

    pub(super) fn room_bytes(&self) -> usize {
        MAX_QUEUED_BYTES.saturating_sub(self.unsent_bytes)
    }

    /// Newest entry that is queued or in flight.
    pub(super) fn last(&self) -> Option<Index> {
        self.unsent.back().map(|entry| entry.id.index).or_else(|| self.last_in_flight())
    }

    pub(super) fn last_in_flight(&self) -> Option<Index> {
        Some(self.in_flight.back()?.last()?.id.index)
    }

    /// Newest entry that was ever sent to a state machine.
    pub(super) fn given(&self) -> Index {
        self.given
    }

    /// Last entry of the oldest batch in flight.
    pub(super) fn end_of_oldest(&self) -> Option<Index> {
        Some(self.in_flight.front()?.last()?.id.index)
    }

    pub(super) fn nothing_in_flight(&self) -> bool {
        self.in_flight.is_empty()
    }

    /// Returns the next batch and its indexes, unless too many are in flight. A batch ends at
    /// `stop`, and before `held` or an entry with other rules.
    pub(super) fn next_batch(
        &mut self,
        now: u64,
        stop: Option<Index>,
        held: Option<Index>,
    ) -> Option<(RangeInclusive<Index>, EntryBatch)> {
        let &Prepared { id: LogId { index: first, .. }, level, is_keeping, .. } =
            self.unsent.front()?;
        if self.in_flight.len() >= MAX_APPLIES_IN_FLIGHT || held.is_some_and(|held| held <= first) {
            return None;
        }
        let expected = self.unsent.len().min(self.pace.commands());
        let bytes = self.unsent_bytes / self.unsent.len() * expected;
        let mut blob = EntryBatchBuilder::with_capacity(bytes.min(BATCH_BYTES));
        blob.name_level(level);
        if is_keeping {
            blob.keep_failed_work();
        }
        let mut batch = Vec::with_capacity(expected);
        let (mut commands, mut private, mut session) = (0, 0, 0);
        while blob.len_bytes() < BATCH_BYTES
            && commands < self.pace.commands()
            && let Some(entry) =
                self.unsent.pop_front_if(|it| (it.level, it.is_keeping) == (level, is_keeping))
        {
            self.unsent_bytes -= weight_bytes(&entry);
            // An event can take as long as a command.
            commands +=
                usize::from(entry.header.kind == EntryKind::Command || !entry.command.is_empty());
            // The state machine may reveal the session id to other clients.
            if private != entry.header.session {
                private = entry.header.session;
                session = public_session_id(private);
            }
            if let Some(name) = &entry.caller {
                blob.name_caller(name);
            }
            blob.push(&EntryHeader { session, ..entry.header }, &entry.command);
            let command_id = CommandId::new(entry.header.session, entry.header.sequence);
            let is_command = entry.header.kind == EntryKind::Command;
            batch.push(Sent { id: entry.id, command_id, is_command, refusal: entry.refusal });
            if stop == Some(entry.id.index) || held == Some(entry.id.index.next()) {
                break;
            }
        }
        let last = batch.last().map_or(first, |sent| sent.id.index);
        self.given = self.given.max(last);
        self.pace.sent(commands, now);
        self.in_flight.push_back(batch);
        Some((first..=last, blob.finish()))
    }

    /// Records the entries of a repetition as a batch in flight. Returns the last one.
    pub(super) fn note_sent(&mut self, entries: &[Resolved]) -> Index {
        let sent = |&Resolved { id, command_id, .. }| Sent {
            id,
            command_id,
            is_command: false,
            refusal: None,
        };
        self.in_flight.push_back(entries.iter().map(sent).collect());

        let last = entries.last().expect("a repetition has entries").id.index;
        self.given = self.given.max(last);
        last
    }

    /// Removes the oldest batch, because it was answered.
    pub(super) fn returned(&mut self, now: u64) -> Option<Vec<Sent>> {
        self.pace.returned(now);
        self.in_flight.pop_front()
    }

    pub(super) fn drop_unsent(&mut self) {
        self.unsent.clear();
        self.unsent_bytes = 0;
    }

    /// Drops all entries, because the state machine is disconnected.
    pub(super) fn abandon(&mut self) {
        self.drop_unsent();
        self.in_flight.clear();
    }
}

fn weight_bytes(entry: &Prepared) -> usize {
    size_of::<Prepared>() + entry.command.len()
}
