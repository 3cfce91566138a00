//! Quarantined entries, which every state machine must skip.
//!
//! A state machine may have applied such an entry before the quarantine, for example because its
//! program was repaired at the same time. Its state then differs from the other nodes, and must be
//! rebuilt. This state machine gets neither the quarantine command nor later entries. So its last
//! applied entry is the quarantined entry or a later one, but before the quarantine command.

use std::sync::Arc;

use protocol::client::Outcome;
use protocol::compat::blamed_error;

use super::{DigestCommits, Machine, MachineTask, Raised};
use crate::consensus::Index;
use crate::session::quarantined_outcome;

/// After an exception, the command and its caller wait for the quarantine for this many timeouts of
/// the state machine. After a discard, a new state machine has as long.
const SKIP_PATIENCE: u64 = 5;

#[derive(Debug)]
pub(super) struct Exception {
    raised: Raised,
    text: Arc<str>,
    /// `false`: a peer has told it. This copy may not get to the entry before it is skipped.
    is_own: bool,
    /// Tick of the first report.
    since: u64,
}

impl DigestCommits {
    /// Records that the state machine is disconnected, because `entry` breaks it each time.
    pub(super) fn detach_poisoned(&mut self, entry: Index, reason: &str) {
        (self.poison, self.poisoned) = (Some(entry), self.switching.running);
        // Migrations also run at an entry that is skipped. Only another version helps then.
        let was_given_as_skipped =
            self.batches.has_taken(entry) && !self.maybe_applied.contains_key(&entry);
        self.poison_outlasts_skip =
            self.can.has_tables && self.skips(entry) && was_given_as_skipped;
        if self.skips(entry) && !self.poison_outlasts_skip {
            return self.detach(&skipped(entry, reason));
        }
        let raised = Raised { entry, version: self.switching.running };
        if let Some(error) = blamed_error(reason) {
            self.note_exception(raised, error, true);
            if self.expects_skip() && self.held().is_none() {
                self.hold(raised);
            }
        } else {
            self.exception.take_if(|it| it.is_own && !self.sessions.skips(it.raised.entry));
        }
        let advice = if entry <= self.highest_applied {
            ", although it was applied before. Fix the program".to_owned()
        } else if self.poison_outlasts_skip {
            ", although it is skipped. Fix the program".to_owned()
        } else {
            format!(". Fix the program, or skip the entry with `outrigger quarantine {entry}`")
        };
        self.detach(&format!("{reason}. Entry {entry} breaks the program each time{advice}"));
        self.is_stuck = true;
        self.poison_reason.clone_from(&self.reason);
    }

    /// Returns the entry that breaks the state machine each time, if it was never applied.
    pub(super) fn poison(&self) -> Option<Index> {
        let is_open = |entry: &Index| {
            *entry > self.ever_applied() && (self.poison_outlasts_skip || !self.skips(*entry))
        };
        self.poison.filter(is_open)
    }

    /// Whether a switch has given [that entry](Self::poison) to a version that has not failed at it.
    pub(super) fn is_poison_corrected(&self) -> bool {
        let named = self.poison().and_then(|entry| self.sessions.version_at(entry));
        named.zip(self.poisoned).is_some_and(|(named, failed)| named != failed)
    }

    pub(in crate::pipeline) fn note_exception(&mut self, raised: Raised, text: &str, is_own: bool) {
        let known = self.exception.as_ref().filter(|it| it.raised == raised);
        if is_own
            || known.is_none() && self.raised().is_none() && raised.is_unresolved(&self.sessions)
        {
            let since = known.map_or(self.now, |it| it.since);
            self.exception = Some(Exception { raised, text: text.into(), is_own, since });
        }
    }

    /// Like [`Self::poison`], if the program has blamed the entry, and no other version has it now.
    /// Also returns the error.
    pub(super) fn raised(&self) -> Option<(Raised, &str)> {
        let Exception { raised, text, is_own, .. } = self.exception.as_ref()?;
        (*is_own && self.poison() == Some(raised.entry) && raised.is_unresolved(&self.sessions))
            .then_some((*raised, text))
    }

    pub(super) fn skips(&self, entry: Index) -> bool {
        self.sessions.skips(entry)
    }

    /// Whether the leader will probably skip the entry that breaks the program.
    pub(super) fn expects_skip(&self) -> bool {
        let patience = SKIP_PATIENCE * self.health.timeout_ticks();
        self.raised().and(self.exception.as_ref()).is_some_and(|it| self.now < it.since + patience)
    }

    /// Does not repeat this entry for some seconds. It might succeed, and be acknowledged, just
    /// before it is skipped.
    pub(in crate::pipeline) fn hold(&mut self, raised: Raised) {
        self.held = Some((raised, self.now + SKIP_PATIENCE * self.health.timeout_ticks()));
    }

    pub(super) fn held(&self) -> Option<Index> {
        let (raised, until) = self.held?;
        (self.now < until && raised.is_unresolved(&self.sessions)).then_some(raised.entry)
    }

    /// Whether a discarded state does not come back: it is durable, or the snapshot is wrong, too.
    pub(super) fn is_beyond_repair(&self) -> bool {
        let patience = SKIP_PATIENCE * self.health.timeout_ticks();
        self.discarded_at.is_some_and(|at| self.now >= at + patience)
    }

    /// Returns the last command that was skipped after an exception, the error, and its tick.
    pub(super) fn last_skipped(&self) -> Option<(Index, &str, u64)> {
        let Exception { raised, text, since, .. } = self.exception.as_ref()?;
        self.skips(raised.entry).then_some((raised.entry, text, *since))
    }

    /// Makes the state machine skip `entry`, because of the quarantine at `quarantined_at`.
    pub(super) fn quarantine(&mut self, entry: Index, quarantined_at: Index) {
        let outcome = match self.last_skipped().filter(|(skipped, ..)| *skipped == entry) {
            Some((_, text, _)) => Outcome::Refused(format!("not applied: {text}").into()),
            None => quarantined_outcome(entry),
        };
        self.sessions.replace_result(entry, &outcome);
        self.results.forget_from(entry);
        self.callers.quarantined(entry, &outcome);
        if self.is_stuck && self.poison == Some(entry) {
            self.detach(&skipped(entry, "the program ended"));
        }
        // It was applied before the start of this process, if at all, and not known to be skipped.
        let may_be_stored =
            quarantined_at > self.inherited && (!self.is_attached() || self.applied.index >= entry);
        if !self.batches.has_taken(entry) && !may_be_stored {
            return;
        }
        self.maybe_applied.insert(entry, quarantined_at);
        if matches!(self.machine, Machine::Attached) {
            self.drain(&format!("entry {entry} was quarantined"));
        }
    }

    /// Returns the quarantined entry that a state machine has applied. `applied` is its last
    /// applied entry.
    pub(super) fn applied_quarantined(&self, applied: Index) -> Option<Index> {
        let mut entries = self.maybe_applied.iter();
        let found = entries.find(|(entry, at)| **entry <= applied && applied < **at);
        found.map(|(entry, _)| *entry)
    }

    /// Disconnects a state machine that has applied `what` no other has, and lets it be rebuilt.
    pub(super) fn discard(&mut self, what: &str) {
        let reason = format!(
            "the state machine has applied {what}. Its state differs from the other nodes, and must \
             be rebuilt"
        );
        self.discarded_at.get_or_insert(self.now);
        self.call(MachineTask::Discard(reason.clone()));
        self.detach(&reason);
    }
}

fn skipped(entry: Index, reason: &str) -> String {
    format!("{reason}. Entry {entry} will be skipped")
}
