//! Gives out the entries of a log in their order, each command with its run. A run stands later in the log, so
//! a command is held back until its result has been read.
//!
//! Reading can begin anywhere, without a session table. In doubt whether a result counts, it is left out.

use std::collections::{BTreeSet, VecDeque};

use protocol::client::log::{Line, Moment};
use protocol::machine::KV_TYPE;
use protocol::machine::agenda::Event;
use protocol::tables::execution::Run;

use super::{Archive, ArchiveError, Collected};
use crate::command::{Command, Joiner, Kind, ResultPart, Tagged};
use crate::consensus::{Entry, Index, Payload};
use crate::session::Resolution;
use crate::shown;

/// Beyond this size of held entries (512 MiB), the oldest is given out without its run.
const MAX_HELD_BYTES: usize = 512 << 20;
/// So many commands are remembered, to tell a repetition. One that is taken for new waits for the next result.
const MAX_SEEN: usize = 1 << 20;

/// Returns the events after this entry of an archive that end an effect, each with its time.
///
/// # Errors
/// A file is damaged.
pub fn outcomes_after(
    archive: &Archive,
    last: u64,
    warn: &mut dyn FnMut(String),
) -> Result<Vec<(u64, Event)>, ArchiveError> {
    let mut all = Vec::new();
    let mut take = |entry: &Entry, _| {
        if let Payload::Command(payload) = &entry.payload
            && entry.id.index.0 > last
            && let Some(it) = Command::decode(payload).filter(|it| it.kind == Kind::Event)
            && let Ok(event @ Event { effect: Some(_), .. }) = serde_json::from_slice(&it.body)
        {
            all.push((it.time_ms, event));
        }
        true
    };
    archive.each_entry(Some(Moment::Index(last + 1)), &mut take, warn)?;
    Ok(all)
}

struct Held {
    line: Line,
    bytes: usize,
    run: Option<Run>,
    waits: bool,
}

/// Takes consecutive entries, and gives them to a function until that returns false.
pub struct WithResults<'a> {
    each: &'a mut dyn FnMut(Line, Option<Run>) -> bool,
    held: VecDeque<Held>,
    bytes: usize,
    /// Session and sequence number of the commands so far.
    seen: BTreeSet<(u64, u64)>,
    joiner: Joiner,
    resolution: Resolution,
    next: Index,
    is_stopped: bool,
}

impl std::fmt::Debug for WithResults<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("WithResults").field("next", &self.next).finish_non_exhaustive()
    }
}

impl<'a> WithResults<'a> {
    /// `each` gets no run for other entries, for a repeated command, and for one that has no result yet.
    pub fn new(each: &'a mut dyn FnMut(Line, Option<Run>) -> bool) -> Self {
        let (held, joiner, resolution) =
            (VecDeque::new(), Joiner::default(), Resolution::begin(Index(0)));
        Self {
            each,
            held,
            bytes: 0,
            seen: BTreeSet::new(),
            joiner,
            resolution,
            next: Index(0),
            is_stopped: false,
        }
    }

    /// Takes the entries of an archive. See [`Archive::lines`].
    ///
    /// # Errors
    /// A file is damaged.
    pub fn read(
        &mut self,
        archive: &Archive,
        from: Option<Moment>,
        warn: &mut dyn FnMut(String),
    ) -> Result<(), ArchiveError> {
        archive.each_entry(from, &mut |entry, is_store| self.take(entry, is_store), warn)
    }

    /// Takes entries from a node. Returns whether more are wanted.
    ///
    /// # Errors
    /// The entries cannot be read.
    pub fn add(&mut self, collected: &Collected) -> Result<bool, ArchiveError> {
        Ok(collected
            .entries()?
            .iter()
            .all(|entry| self.take(entry, collected.origin.machine == KV_TYPE)))
    }

    /// Gives out the commands that still wait, without a run.
    pub fn finish(&mut self) {
        self.give_out(|_, _| true);
    }

    fn take(&mut self, entry: &Entry, is_store: bool) -> bool {
        let index = entry.id.index;
        if std::mem::replace(&mut self.next, index.next()) != index {
            self.finish();
            (self.joiner, self.resolution) = (Joiner::default(), Resolution::begin(index.prev()));
        }
        let payload =
            if let Payload::Command(payload) = &entry.payload { Some(payload) } else { None };
        let command = payload.and_then(Command::decode);
        let kind = command.as_ref().map(|it| it.kind);
        let is_new = command.is_some_and(|it| !is_store && self.is_new(&it));
        if matches!(kind, Some(Kind::Quarantine | Kind::Switch)) {
            self.resolution.claim(index);
        } else if let Some(part) = payload.and_then(ResultPart::of) {
            self.take_part(index, &part);
        } else if let Some(Tagged::Results(_) | Tagged::ResultsBegin {}) =
            payload.and_then(|it| Tagged::decode(it))
        {
            // The commands before these have run on each node.
            self.finish();
        }
        let (line, bytes) =
            (shown::line(entry, is_store), size_of::<Held>() + entry.weight_bytes());
        let waits = is_new && matches!(kind, Some(Kind::Apply | Kind::Event));
        self.bytes += bytes;
        self.held.push_back(Held { line, bytes, run: None, waits });
        self.give_out(|oldest, bytes| !oldest.waits || bytes > MAX_HELD_BYTES);
        !self.is_stopped
    }

    /// Notes a command of any kind. Returns false for a repetition, which gets no result.
    fn is_new(&mut self, command: &Command) -> bool {
        if command.kind == Kind::Quarantine {
            // If the quarantine is refused, the entry has had its result.
            if let Some(skipped) =
                self.held.iter_mut().find(|it| it.line.entry.index == command.quarantined().0)
            {
                skipped.waits = false;
            }
        }
        if self.seen.len() >= MAX_SEEN {
            self.seen.clear();
        }
        command.kind != Kind::Apply
            || command.session == 0
            || self.seen.insert((command.session, command.sequence))
    }

    fn take_part(&mut self, index: Index, part: &ResultPart) {
        self.resolution.fold(index, part);
        let Some(runs) = self.joiner.add(part).filter(|_| self.resolution.counts(index)) else {
            return;
        };
        for run in runs {
            if let Ok(place) = self.held.binary_search_by_key(&run.index, |it| it.line.entry.index)
            {
                self.held[place].run = Some(run);
            }
        }
        for held in self.held.iter_mut().take_while(|it| it.line.entry.index <= part.last) {
            held.waits = false;
        }
    }

    fn give_out(&mut self, is_due: impl Fn(&Held, usize) -> bool) {
        while let Some(Held { line, bytes, run, .. }) =
            self.held.pop_front_if(|it| is_due(it, self.bytes))
        {
            self.bytes -= bytes;
            self.is_stopped = self.is_stopped || !(self.each)(line, run);
        }
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use protocol::machine::CommandResult;
    use protocol::tables::execution::Ran;

    use super::*;
    use crate::consensus::{LogId, Term};

    #[test]
    fn each_command_gets_the_run_that_counts_and_the_order_stays() {
        let own = |kind, body| {
            Command { kind, time_ms: 1, session: 0, sequence: 0, acked_below: 0, body }.encode()
        };
        let command = || own(Kind::Apply, "c".into());
        let result = |seen, indexes: &[u64], text: &'static str| {
            let runs = indexes
                .iter()
                .map(|it| Run::new(*it, CommandResult::Done(text.into()), Bytes::new()));
            let ran = Ran {
                last_index: 12,
                runs: runs.collect(),
                aborted_run: None,
                recorded_changes: None,
            };
            ResultPart::payloads(Index(seen), ran).remove(0)
        };
        let log = [
            command(),
            command(),
            own(Kind::Quarantine, Command::quarantine_body(Index(11))),
            result(12, &[10, 11, 12], "void"),
            result(14, &[10, 12], "counts"),
            command(),
        ];
        let mut given = Vec::new();
        let mut each = |line: Line, run: Option<Run>| {
            given.push((line.entry.index, run.map(|it| it.result())));
            true
        };
        let mut reader = WithResults::new(&mut each);
        for (index, payload) in (11..).zip(log) {
            reader.take(
                &Entry {
                    id: LogId::new(Term(1), Index(index)),
                    payload: Payload::Command(payload),
                },
                false,
            );
        }
        assert_eq!(reader.held.len(), 1, "only the last command waits");
        reader.finish();
        let run = |index| (index == 12).then(|| CommandResult::Done("counts".into()));
        assert_eq!(given, (11..=16).map(|index| (index, run(index))).collect::<Vec<_>>());
    }

    #[test]
    fn repeated_and_quarantined_commands_hold_nothing_back() {
        let with = |kind, session, body| {
            Command { kind, time_ms: 1, session, sequence: 1, acked_below: 0, body }.encode()
        };
        let command = || with(Kind::Apply, 9, "c".into());
        let log =
            [command(), command(), with(Kind::Quarantine, 0, Command::quarantine_body(Index(1)))];
        let mut each = |_, _| true;
        let mut reader = WithResults::new(&mut each);
        for (index, payload) in (1..).zip(log) {
            reader.take(
                &Entry {
                    id: LogId::new(Term(1), Index(index)),
                    payload: Payload::Command(payload),
                },
                false,
            );
        }
        assert!(reader.held.is_empty());
    }
}
