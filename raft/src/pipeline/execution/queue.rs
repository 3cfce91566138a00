//! The entries after the last applied one, each with its run as soon as the log has that.
//!
//! A copy applies everything before the first entry that lacks a result. So snapshots, reads and
//! compaction need to know nothing about results.

use std::collections::VecDeque;

use protocol::machine::CommandResult;
use protocol::tables::execution::{EntryWrites, Repetition, Run};

use crate::command::{Command, Joiner, ResultPart};
use crate::consensus::{Index, LogId};
use crate::session::{CommandId, Sessions};

/// A repetition takes no further entry from this size on. It is more than the leader runs in one batch, so
/// that the leader can commit its open transaction.
const REPETITION_BYTES: usize = 2 << 20;

/// An entry of a repetition, with the result that its caller gets once the tables have applied it.
#[derive(Debug)]
pub(in crate::pipeline) struct Resolved {
    pub(in crate::pipeline) id: LogId,
    /// Where the session table keeps the result. `None` for an entry without a session.
    pub(in crate::pipeline) command_id: Option<CommandId>,
    pub(in crate::pipeline) result: CommandResult,
}

#[derive(Debug)]
struct Queued {
    id: LogId,
    command_id: Option<CommandId>,
    state: State,
}

#[derive(Debug)]
enum State {
    /// It changes nothing.
    Passes,
    Waits,
    /// With whether an operator has accepted that its writes do something else here.
    Ran(Box<Run>, bool),
}

/// The entries that the tables have not got yet, without a gap.
#[derive(Debug, Default)]
pub(super) struct Queue {
    entries: VecDeque<Queued>,
    /// How many are before the first one that waits, and their size.
    ready: usize,
    ready_bytes: usize,
    joiner: Joiner,
    /// The entries of the repetition that the tables have got, and have not answered yet.
    in_flight: Vec<Resolved>,
}

impl Queued {
    fn weight_bytes(&self) -> usize {
        let of_run = if let State::Ran(run, _) = &self.state {
            prost::Message::encoded_len(&**run)
        } else {
            0
        };
        size_of::<Self>() + of_run
    }
}

impl Queue {
    /// Adds the next entry, which the session table has. `command` or `part` is its decoded payload.
    pub(super) fn push(
        &mut self,
        sessions: &Sessions,
        id: LogId,
        command: Option<&Command>,
        part: Option<&ResultPart>,
    ) {
        // Whether the entry is a duplicate, and whether a result counts, is known only after the session table has judged it.
        assert!(id.index <= sessions.last_index(), "entry {} is not judged yet", id.index);
        // A repetition names only its first and its last entry, so the tables would not notice a gap between them.
        assert!(self.last().is_none_or(|last| id.index == last.next()), "the queue has a gap");

        let waits = sessions.needs_result(id.index, command);
        let command_id =
            command.filter(|_| waits).and_then(|it| CommandId::new(it.session, it.sequence));
        let state = if waits { State::Waits } else { State::Passes };
        self.entries.push_back(Queued { id, command_id, state });
        if let Some((part, runs)) = part.and_then(|part| Some((part, self.joiner.add(part)?)))
            && sessions.resolution().is_some_and(|it| it.counts(id.index))
        {
            self.resolve(sessions, id.index, Index(part.last), runs);
        }
        self.advance();
    }

    /// Gives the entries up to `last` their runs, from the result entry `at`.
    fn resolve(&mut self, sessions: &Sessions, at: Index, last: Index, runs: Vec<Run>) {
        let mut runs = runs.into_iter().peekable();
        let covered = self.entries.range_mut(self.ready..).take_while(|it| it.id.index <= last);
        for entry in covered.filter(|it| matches!(it.state, State::Waits)) {
            let index = entry.id.index;
            while runs.next_if(|run| run.index < index.0).is_some() {}
            // Only a restore writes a result that leaves a command out.
            entry.state = runs.next_if(|run| run.index == index.0).map_or(State::Passes, |run| {
                State::Ran(Box::new(run), sessions.proofs().is_void(index, at))
            });
        }
    }

    /// Lets a quarantined entry pass.
    pub(super) fn skip(&mut self, entry: Index) {
        if let Ok(place) = self.entries.binary_search_by_key(&entry, |it| it.id.index) {
            let queued = &mut self.entries[place];
            // Another copy may have applied that result, and a client may have its answer.
            assert!(!matches!(queued.state, State::Ran(..)), "entry {entry} has its result");

            queued.state = State::Passes;
            queued.command_id = None;
            self.advance();
        }
    }

    fn advance(&mut self) {
        while let Some(next) =
            self.entries.get(self.ready).filter(|it| !matches!(it.state, State::Waits))
        {
            self.ready_bytes += next.weight_bytes();
            self.ready += 1;
        }
    }

    /// The newest entry.
    pub(super) fn last(&self) -> Option<Index> {
        Some(self.entries.back()?.id.index)
    }

    /// Entries that wait take no room, because their results stand behind them in the log.
    pub(super) fn bytes(&self) -> usize {
        self.ready_bytes
    }

    pub(super) fn in_flight(&self) -> &[Resolved] {
        &self.in_flight
    }

    pub(super) fn is_repeating(&self) -> bool {
        !self.in_flight.is_empty()
    }

    /// Whether the tables have applied all entries.
    pub(super) fn is_idle(&self) -> bool {
        self.entries.is_empty() && !self.is_repeating()
    }

    /// Returns the oldest entry without a result, if the tables have applied all before it.
    pub(super) fn next_to_run(&self) -> Option<Index> {
        Some(self.entries.front().filter(|_| self.ready == 0 && !self.is_repeating())?.id.index)
    }

    /// Puts the entries of the next repetition in flight. It ends at `stop`.
    pub(super) fn next_repetition(
        &mut self,
        sessions: &Sessions,
        stop: Option<Index>,
    ) -> Option<Repetition> {
        // An answer does not name its repetition, so it would be given to the callers of the other one.
        assert!(!self.is_repeating(), "only one repetition is in flight");

        let mut writes = Vec::new();
        let mut bytes = 0;
        while self.ready > 0
            && bytes < REPETITION_BYTES
            && let Some(entry) = self.entries.pop_front()
        {
            let weight = entry.weight_bytes();
            self.ready -= 1;
            self.ready_bytes -= weight;
            bytes += weight;

            let Queued { id, command_id, state } = entry;
            let result = match state {
                State::Ran(run, may_differ) => {
                    assert_eq!(run.index, id.index.0, "a client gets the result of its own entry");
                    let result = run.result();
                    writes.push(EntryWrites { index: run.index, writes: run.writes, may_differ });
                    result
                }
                State::Passes => CommandResult::Skipped,
                // This copy would count the command as applied, and never get its writes.
                State::Waits => unreachable!("entry {} is repeated without a result", id.index),
            };
            self.in_flight.push(Resolved { id, command_id, result });
            if stop == Some(id.index) {
                break;
            }
        }
        // Bytes that were never given back would shrink the room, until the stage took no entry at all.
        assert!(self.ready > 0 || self.ready_bytes == 0, "an empty queue has no weight");

        let first = self.in_flight.first()?.id;
        let last = self.in_flight.last()?.id;
        Some(Repetition {
            first_index: first.index.0,
            last_index: last.index.0,
            last_term: last.term.0,
            level: sessions.level_at(last.index),
            writes,
        })
    }

    /// Returns the entries of the repetition that has ended, unless none was in flight.
    pub(super) fn end_repetition(&mut self) -> Option<Vec<Resolved>> {
        self.is_repeating().then(|| std::mem::take(&mut self.in_flight))
    }

    /// Drops all entries that are not in flight.
    pub(super) fn drop_unsent(&mut self) {
        *self = Self { in_flight: std::mem::take(&mut self.in_flight), ..Self::default() };
    }
}
