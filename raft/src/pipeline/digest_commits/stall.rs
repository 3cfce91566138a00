//! Names the entries for which everything waits, also while a program that hangs is restarted.

use std::sync::Arc;

use protocol::machine::failure::{BUSY, name_entries};

use super::{DetachCause, DigestCommits, MACHINE_TIMEOUT, Machine};
use crate::consensus::Index;

/// A shorter wait is not shown, in units of [`MACHINE_TIMEOUT`].
const SHOWN_AFTER: u64 = 3;

/// The oldest entries that were sent to a state machine, and never applied.
#[derive(Debug)]
pub(super) struct Unanswered {
    first: Index,
    last: Index,
    /// In ticks.
    since: u64,
}

impl DigestCommits {
    pub(super) fn note_unanswered(&mut self) {
        let (first, since) = (self.highest_applied.next(), self.now);
        self.unanswered.take_if(|unanswered| unanswered.first != first);
        if let Some(last) = self.batches.end_of_oldest().filter(|last| *last >= first) {
            let unanswered = self.unanswered.get_or_insert(Unanswered { first, last, since });
            unanswered.last = unanswered.last.min(last);
        }
    }

    /// Returns why the state machine gets no further, if its `reason` does not say so.
    pub(super) fn stall(&self) -> Option<Arc<str>> {
        let has_reason =
            matches!(&self.machine, Machine::Detached(cause) if *cause != DetachCause::Ended);
        if let Some(reason) = self.checks.broken_entry.reason(&self.view()).filter(|_| !has_reason)
        {
            return Some(reason);
        }
        let unfit = self.sessions.resolution().and_then(|it| it.unfit.as_ref());
        if let Some(why) = unfit.or(self.execution.needs_level()) {
            return Some(format!("commands wait, because {why}").into()).filter(|_| !has_reason);
        }
        let timeouts = |since| self.now.saturating_sub(since) / self.health.timeout_ticks().max(1);
        let is_shown = |since| self.is_attached() && timeouts(since) >= SHOWN_AFTER;
        let (busy, since) = self.switch_stall().or_else(|| {
            let Unanswered { first, last, since } = self.unanswered.as_ref()?;
            is_shown(*since)
                .then(|| (format!("{BUSY}{}", name_entries(&(first.0..=last.0))), *since))
        })?;
        let seconds = timeouts(since) * MACHINE_TIMEOUT.as_secs();
        is_shown(since).then(|| format!("{busy} for {seconds} s").into())
    }
}
