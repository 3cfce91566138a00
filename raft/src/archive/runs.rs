//! Follows a log from a snapshot on, and tells which runs count.

use protocol::tables::execution::Run;

use crate::command::{Command, Joiner, ResultPart, Tagged};
use crate::consensus::{Entry, Index, Payload};
use crate::session::{SessionTable, Sessions};

/// Takes the entries after a snapshot, in their order.
#[derive(Debug)]
pub struct Runs {
    /// It knows which results count.
    pub(super) sessions: Sessions,
    joiner: Joiner,
    /// The results so far cover the entries up to here.
    pub covered: Index,
    /// Whether a command or an event has run on each node, so that the log lacks its writes.
    pub has_gap: bool,
}

impl Runs {
    /// Begins after the entry `last`, with the session table of its snapshot, which can be newer.
    pub fn new(table: SessionTable, last: Index) -> Self {
        let sessions = Sessions::from_table(table);
        Self { sessions, joiner: Joiner::default(), covered: last, has_gap: false }
    }

    /// Returns whether the entry waits for a run, and the runs of earlier entries that it brings.
    pub fn take(&mut self, entry: &Entry) -> (bool, Vec<Run>) {
        let (index, sessions) = (entry.id.index, &mut self.sessions);
        let payload =
            if let Payload::Command(payload) = &entry.payload { Some(payload) } else { None };
        let part = payload.and_then(ResultPart::of);
        let command = payload.and_then(Command::decode);
        if index > sessions.last_index() {
            sessions.advance(index);
            if let Some(command) = &command {
                sessions.fold(index, command);
            } else if let Some(tagged) = payload.and_then(|it| Tagged::decode(it)) {
                sessions.fold_tagged(index, &tagged);
            } else if let Some(part) = &part {
                sessions.fold_result(index, part);
            }
        }
        let needs_result = sessions.needs_result(index, command.as_ref());
        self.has_gap |= needs_result && !sessions.runs_once(index);
        if let Some((part, runs)) =
            part.and_then(|part| self.joiner.add(&part).map(|runs| (part, runs)))
            && sessions.resolution().is_some_and(|it| it.counts(index))
        {
            self.covered = self.covered.max(Index(part.last));
            return (false, runs);
        }
        (needs_result && sessions.runs_once(index), Vec::new())
    }
}
