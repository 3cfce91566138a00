//! A moment is the index of a command, but its writes stand later in the log. So a restore ends the log with
//! one result entry of its own, which has the runs up to that moment and no later one. Without that entry, the
//! loading node would run these commands again, and they could get other results than their clients have.
//!
//! A command whose result is not in the archive is quarantined, so that a client who asks again learns that
//! it was not applied.
//!
//! A command that has run on each node has no writes in the log, but a mark, which also stands later. A restore adds
//! that mark, too. Without it, a node with another release or other packages would refuse to replay the command.

use std::collections::BTreeSet;

use bytes::Bytes;
use protocol::machine::Capabilities;
use protocol::tables::execution::{Ran, Run};

use super::runs::Runs;
use crate::command::{Command, Kind, ResultMark, ResultPart, Tagged};
use crate::consensus::{Entry, Index, Payload};
use crate::old_levels;
use crate::session::SessionTable;

/// Follows the log of an archive from a backup on, beyond the moment.
pub(super) struct Cut {
    moment: Index,
    log: Runs,
    /// The commands and events up to the moment that have no run so far.
    waiting: BTreeSet<Index>,
    /// The runs up to the moment that stand after it.
    runs: Vec<Run>,
    /// The entry that has the last of them. A switch before it has chosen the version of that run.
    pub(super) reach: Index,
    /// The last entry up to the moment that has no mark so far, but should get one.
    unmarked: Option<Index>,
    /// The marks up to the moment that stand after it.
    marks: Vec<ResultMark>,
}

impl Cut {
    /// Begins with the session table of the backup, which can be newer than its last entry.
    pub(super) fn new(table: SessionTable, backup: Index, moment: Index) -> Self {
        let log = Runs::new(table, backup);
        Self {
            moment,
            log,
            waiting: BTreeSet::new(),
            runs: Vec::new(),
            reach: moment,
            unmarked: None,
            marks: Vec::new(),
        }
    }

    /// Takes the next entries.
    pub(super) fn follow(&mut self, entries: &[Entry]) {
        for entry in entries {
            self.take(entry);
            self.follow_marks(entry);
        }
    }

    fn take(&mut self, entry: &Entry) {
        let (index, (waits, runs)) = (entry.id.index, self.log.take(entry));
        self.waiting.extend((waits && index <= self.moment).then_some(index));
        for run in runs.into_iter().filter(|run| run.index <= self.moment.0) {
            self.waiting.remove(&Index(run.index));
            if index > self.moment {
                self.runs.push(run);
                self.reach = index;
            }
        }
    }

    fn follow_marks(&mut self, entry: &Entry) {
        let Payload::Command(payload) = &entry.payload else { return };
        let index = entry.id.index;
        let sessions = &self.log.sessions;

        // The leader has written a mark for such a result, unless it has failed first.
        let has_marks = Capabilities::of_type(sessions.machine()).has_user_code()
            && !sessions.runs_once(index)
            && old_levels::has_marks(sessions.level_at(index))
            && !sessions.proofs().is_unproven(sessions.version_at(index));
        if index <= self.moment
            && has_marks
            && sessions.needs_result(index, Command::decode(payload).as_ref())
        {
            self.unmarked = Some(index);
        }

        let Some(unmarked) = self.unmarked else { return };
        let Some(Tagged::Results(mark)) = Tagged::decode(payload) else { return };
        if mark.last >= unmarked {
            self.unmarked = None;
        }
        if index > self.moment {
            self.marks.push(mark.up_to(self.moment));
        }
    }

    /// Call it after the moment: whether a later entry can still have a mark that belongs to it.
    pub(super) fn needs_marks(&self) -> bool {
        self.unmarked.is_some()
    }

    /// Call it after the moment: whether a later entry can still have a run that belongs to it.
    pub(super) fn needs_runs(&self) -> bool {
        self.waiting.last().is_some_and(|last| *last > self.log.covered)
    }

    /// Whether only the leader has run the commands at the moment.
    pub(super) fn has_results(&self) -> bool {
        self.log.sessions.runs_once(self.moment.next())
    }

    /// Whether no entry after this one has run on each node.
    pub(super) fn has_all_results(&self, backup: Index) -> bool {
        self.log.sessions.runs_once(backup.next())
    }

    /// Returns the payloads of the entries that follow the moment, which has this time.
    pub(super) fn finish(self, time_ms: u64) -> Vec<Bytes> {
        let quarantine = |entry| {
            let (kind, body) = (Kind::Quarantine, Command::quarantine_body(entry));
            Command { kind, time_ms, session: 0, sequence: 0, acked_below: 0, body }.encode()
        };
        let has_results = self.has_results();
        let marks = self.marks.into_iter().map(|mark| Tagged::Results(mark).encode());
        let mut payloads: Vec<_> = marks.chain(self.waiting.into_iter().map(quarantine)).collect();
        if has_results {
            let seen = Index(self.moment.0 + payloads.len() as u64);
            let ran = Ran { last_index: self.moment.0, runs: self.runs, ..Ran::default() };
            payloads.extend(ResultPart::payloads(seen, ran));
        }
        payloads
    }
}

#[cfg(test)]
mod tests {
    use protocol::machine::CommandResult;

    use super::*;
    use crate::command::Joiner;
    use crate::consensus::{LogId, Term};

    /// Returns the commands whose runs a restore adds after this moment, and how many it quarantines. Entries 2 to 4 are commands,
    /// and the log then has a result for the first two, and one that does not count.
    fn added_at(moment: u64) -> (Vec<u64>, usize) {
        let command = Command {
            kind: Kind::Apply,
            time_ms: 1,
            session: 0,
            sequence: 0,
            acked_below: 0,
            body: "c".into(),
        };
        let result = |indexes: &[u64]| {
            let runs = indexes.iter().map(|it| Run::new(*it, CommandResult::Skipped, Bytes::new()));
            let ran = Ran {
                last_index: indexes[indexes.len() - 1],
                runs: runs.collect(),
                aborted_run: None,
                recorded_changes: None,
            };
            ResultPart::payloads(Index(4), ran).remove(0)
        };
        let [begin, command] = [Tagged::ResultsBegin {}.encode(), command.encode()];
        let log =
            [begin, command.clone(), command.clone(), command, result(&[2, 3]), result(&[2, 3, 4])];
        let entry = |(index, it)| Entry {
            id: LogId::new(Term(1), Index(index)),
            payload: Payload::Command(it),
        };
        let mut cut = Cut::new(SessionTable::default(), Index(0), Index(moment));
        cut.follow(&(1..).zip(log).map(entry).collect::<Vec<_>>());
        let mut joiner = Joiner::default();
        let added = cut.finish(1);
        let runs = added.iter().filter_map(|it| joiner.add(&ResultPart::of(it)?));
        (
            runs.flatten().map(|run| run.index).collect(),
            added.iter().filter_map(Command::decode).count(),
        )
    }

    #[test]
    fn restore_ends_with_the_runs_that_count_up_to_its_moment() {
        let expected = [(vec![], 0), (vec![2], 0), (vec![2, 3], 0), (vec![2, 3], 1), (vec![], 1)];
        assert_eq!([1, 2, 3, 4, 5].map(added_at), expected);
    }
}
