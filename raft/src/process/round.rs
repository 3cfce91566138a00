//! Collects what one turn of the pipeline gives to the log and to the peers, so that it costs each node one sync.
//!
//! A command that runs early (`pipeline::execution::runner`) has no answer before its result entry is committed. So if
//! its function has been quick, its own entry waits here for that result. To the core, this is a slow disk and a slow network.

use std::collections::BTreeSet;
use std::time::Duration;

use tokio::time::Instant;

use crate::consensus::{AppendRequest, Entry, Envelope, Message, Persist};
use crate::pipeline::digest_entries::ahead::EarlyRun;

/// Longest wait for a result. A function is quick if its last early run has taken no longer.
const PATIENCE: Duration = Duration::from_millis(2);
const MAX_QUICK_FUNCTIONS: usize = 1024;
/// Larger appends stay apart: their bytes cost more than a sync.
const MAX_JOINED_BYTES: usize = 256 << 10;

#[derive(Debug, Default)]
pub(super) struct Round {
    batches: Vec<Persist>,
    messages: Vec<Envelope>,
    /// With the time at which it began.
    run: Option<(EarlyRun, Instant)>,
    quick: BTreeSet<u32>,
    waits_until: Option<Instant>,
}

impl Round {
    /// Whatever follows the entry of an early run ends its wait. So a later read or heartbeat does not wait for the program.
    pub(super) fn add_batch(&mut self, batch: Persist) {
        self.batches.push(batch);
        self.waits_until = None;
    }

    pub(super) fn add_message(&mut self, message: Envelope) {
        self.waits_until = None;
        if let Some(last) = self.messages.iter_mut().rfind(|it| it.to == message.to)
            && last.term == message.term
            && let (Message::Append(first), Message::Append(second)) =
                (&mut last.body, &message.body)
            && can_join(first, second)
        {
            let mut entries = std::mem::take(&mut first.entries);
            entries.extend_from_slice(&second.entries);
            *first = AppendRequest { prev: first.prev, entries, ..*second };
        } else {
            self.messages.push(message);
        }
    }

    /// Call it at the end of each turn. Returns until when the round waits for a result, if it does.
    pub(super) fn wait(&mut self, run: Option<EarlyRun>, now: Instant) -> Option<Instant> {
        if run != self.run.map(|it| it.0) {
            if let Some((ended, began)) = std::mem::replace(&mut self.run, run.zip(Some(now))) {
                self.note(ended.function, now - began);
            }
            let is_quick = run.is_some_and(|it| self.quick.contains(&it.function));
            self.waits_until = (is_quick && !self.batches.is_empty()).then(|| now + PATIENCE);
        }
        self.waits_until = self.waits_until.filter(|end| now < *end);
        self.waits_until
    }

    fn note(&mut self, function: u32, took: Duration) {
        if self.quick.len() == MAX_QUICK_FUNCTIONS {
            self.quick.clear();
        }
        if took <= PATIENCE {
            self.quick.insert(function);
        } else {
            self.quick.remove(&function);
        }
    }

    /// Ends the round.
    pub(super) fn take(&mut self) -> (Vec<Persist>, Vec<Envelope>) {
        self.waits_until = None;
        (std::mem::take(&mut self.batches), std::mem::take(&mut self.messages))
    }
}

/// A heartbeat stays apart, because its answer waits for no sync.
fn can_join(first: &AppendRequest, second: &AppendRequest) -> bool {
    let bytes = || first.entries.iter().chain(&second.entries).map(Entry::weight_bytes);
    first.entries.last().is_some_and(|last| last.id == second.prev)
        && !second.entries.is_empty()
        && bytes().sum::<usize>() <= MAX_JOINED_BYTES
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::consensus::{BatchNo, Index, LogId, NodeId, Payload, Term, Token};

    fn append(to: u64, prev: u64, bytes: &[usize]) -> Envelope {
        let id = |index| LogId::new(Term(1), Index(index));
        let entry = |(index, bytes): (u64, &usize)| Entry {
            id: id(index),
            payload: Payload::Command(vec![0; *bytes].into()),
        };
        let entries: Vec<_> = (prev + 1..).zip(bytes).map(entry).collect();
        let commit_index = Index(prev + entries.len() as u64);
        let request =
            AppendRequest { prev: id(prev), entries, commit_index, read_seq: 0, serves: true };
        let (from, body) = (NodeId(1), Message::Append(request));
        Envelope { from, to: NodeId(to), term: Term(1), token: Token(0), body }
    }

    fn joined(messages: &[Envelope]) -> Vec<Envelope> {
        let mut round = Round::default();
        messages.iter().cloned().for_each(|it| round.add_message(it));
        round.take().1
    }

    #[test]
    fn appends_that_follow_each_other_become_one() {
        let apart = [append(2, 4, &[1]), append(3, 4, &[1]), append(2, 5, &[2, 3])];
        assert_eq!(joined(&apart), [append(2, 4, &[1, 2, 3]), append(3, 4, &[1])]);
        let later_term = Envelope { term: Term(2), ..append(2, 5, &[1]) };
        for second in
            [append(2, 5, &[]), append(2, 6, &[1]), append(2, 5, &[MAX_JOINED_BYTES]), later_term]
        {
            let both = [append(2, 4, &[1]), second];
            assert_eq!(joined(&both), both);
        }
    }

    #[test]
    fn entry_waits_only_for_a_function_that_was_quick_and_only_for_a_while() {
        let (mut round, mut now, mut entry) = (Round::default(), Instant::now(), Index(0));
        let batch = || Persist {
            batch: BatchNo(1),
            hard_state: None,
            truncate_from: None,
            append: Vec::new(),
            commit_index: Index(0),
        };
        // Returns whether the entry has waited at the beginning of the run, and just before its end.
        let mut run = |function, takes: Duration, is_disturbed| {
            entry = entry.next();
            let run = Some(EarlyRun { entry, function });
            round.add_batch(batch());
            let at_first = round.wait(run, now).is_some();
            if is_disturbed {
                round.add_message(append(2, 4, &[]));
            }
            now += takes;
            let at_last = round.wait(run, now).is_some();
            assert_eq!(round.wait(None, now), None);
            round.take();
            (at_first, at_last)
        };
        let (short, long) = (PATIENCE / 2, PATIENCE * 2);
        assert_eq!(run(1, short, false), (false, false));
        assert_eq!(run(1, short, false), (true, true));
        assert_eq!(run(2, short, false), (false, false));
        assert_eq!(run(1, short, true), (true, false));
        assert_eq!(run(1, long, false), (true, false));
        assert_eq!(run(1, short, false), (false, false));
    }
}
