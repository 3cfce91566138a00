//! Sends entries to a program, in requests that fit its lines and its speed.

use std::ops::RangeInclusive;

use protocol::machine::Trace;

use super::Program;
use crate::machine::{CommandResult, Entry, EntryKind, LogId, MAX_TRACES, MachineError, is_work};
use crate::programs::own_state::held::note_failed_work;
use crate::programs::subprocess::message::ApplyRequest;
use crate::programs::subprocess::running::{check_results, without_error};
use crate::programs::subprocess::{Launcher, ProgramError};

impl<L: Launcher> Program<L> {
    /// Applies as many entries as fit into one request. Returns their results.
    pub(super) fn apply_some(
        &mut self,
        entries: &[Entry],
    ) -> Result<Vec<CommandResult>, MachineError> {
        let running = self.instance.running()?;
        let first = self.held.applied.index + 1;
        let spoilers = self.mishaps.spoilers(first..=first - 1 + entries.len() as u64);
        self.held.prepare(running, self.keeps, spoilers, self.instance.answer_limit())?;
        let id = running.new_id();
        let mut request = ApplyRequest::new(running.encoding, id, first, running.max_line_bytes);
        // `work` also counts the events, which take time but get no result.
        let (mut taken, mut work, mut expected, mut time_ms) = (0, 0, 0, 0);
        let most_commands = self.timing.most_commands();
        let mut commands: Option<RangeInclusive<u64>> = None;
        for (index, entry) in (first..).zip(entries) {
            let entry = &entry.for_machine(self.held.agenda.is_some());
            let is_separate =
                |before: &RangeInclusive<u64>| self.instance.separates(*before.end(), index);
            if is_work(entry)
                && (work >= most_commands || commands.as_ref().is_some_and(is_separate))
                || !request.push(index, entry, self.callers.of(index))
            {
                break;
            }
            if is_work(entry) {
                let begin = commands.map_or(index, |before| *before.start());
                commands = Some(begin..=index);
                (work, time_ms) = (work + 1, entry.header.time_ms);
                expected += usize::from(entry.header.kind == EntryKind::Command);
            }
            taken += 1;
        }
        let last = entries[..taken].last().expect("the first entry always fits");
        let upto = LogId { term: last.header.term, index: first - 1 + taken as u64 };
        let mut results = Vec::new();
        if commands.is_some() || self.held.is_durable {
            // Many timers can fire at one entry.
            let wake_at_ms = self.held.agenda.as_ref().and_then(|agenda| agenda.wake_at_ms);
            let size =
                if wake_at_ms.is_some_and(|at_ms| at_ms <= time_ms) { usize::MAX } else { work };
            let (limit, began) = (self.timing.apply_limit(size), self.instance.now());
            let mut answer = running.exchange("apply", id, &request.finish(upto), limit);
            if let (Ok(answer), Some(_)) = (&mut answer, self.held.keeping)
                && let Some(work) = answer.spoiler()
            {
                let is_valid = self.keeps && (first..=upto.index).contains(&work.index);
                if let Some(rebuild) = is_valid.then(|| self.mishaps.spoiled(work)).flatten() {
                    self.instance.excuse();
                    return Err(rebuild);
                }
                // The command of that entry is not to blame.
                answer.entry.take();
            }
            let answer = answer.and_then(|answer| without_error("apply", answer));
            let answer = answer.map_err(|error| without_blame_on_event(error, first, entries));
            self.timing.applied(self.instance.now() - began);
            if let Ok(answer) = &answer {
                self.held.update(answer, time_ms);
                if self.held.agenda.is_some() && self.last_surroundings != 0 {
                    let traces = self.traces.get_mut();
                    traces.drain(..traces.len().saturating_sub(MAX_TRACES));
                    let worked = self.held.worked(answer, first, &entries[..taken]);
                    traces.extend(worked.map(|index| Trace::new(index, None)));
                }
                if self.held.keeping.is_some() {
                    note_failed_work(&mut self.mishaps, answer, first, &entries[..taken]);
                }
            }
            results = match answer.and_then(|answer| check_results("apply", answer, expected)) {
                Ok(results) => results,
                Err(error) => {
                    if matches!(error, ProgramError::Silent { .. }) && !self.held.is_durable {
                        self.timing.apply_timed_out(work);
                    }
                    return Err(MachineError::Program(self.instance.blame(error, commands)));
                }
            };
        }
        self.held.applied = upto;
        self.instance.passed(upto.index);
        let mut results = results.into_iter();
        let result_of = |entry: &Entry| match entry.header.kind {
            EntryKind::Skip => CommandResult::Skipped,
            EntryKind::Command => results.next().expect("the number was checked"),
        };
        Ok(entries[..taken].iter().map(result_of).collect())
    }
}

/// The cluster would skip the event, and write it again. `first` is the index of `entries[0]`.
fn without_blame_on_event(error: ProgramError, first: u64, entries: &[Entry]) -> ProgramError {
    let ProgramError::Raised { entry, text } = &error else { return error };
    if (first..).zip(entries).any(|(index, it)| index == *entry && it.event().is_some()) {
        return ProgramError::Reported(format!(
            "{text}; at an event, which comes again if it is skipped"
        ));
    }
    error
}
