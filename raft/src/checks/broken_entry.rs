//! The entry that breaks the program each time, and the quarantine that makes every state machine skip it.
//!
//! A state machine may have applied such an entry before the quarantine, for example because its
//! program was repaired at the same time. Its state then differs from the other nodes, and must be
//! rebuilt. This state machine gets neither the quarantine command nor later entries. So its last
//! applied entry is the quarantined entry or a later one, but before the quarantine command.

use std::collections::BTreeMap;
use std::sync::Arc;

use protocol::client::Outcome;
use protocol::machine::versions::Version;
use protocol::tables::rejection::Rejection;

use super::View;
use crate::consensus::Index;
use crate::control::Raised;
use crate::session::skipped_outcome;

/// After an exception, the command and its caller wait for the quarantine for this many timeouts of
/// the state machine. After a discard, a new state machine has as long.
const SKIP_PATIENCE: u64 = 5;

/// What this node knows about the entry that breaks the program, and about its quarantine.
#[derive(Debug, Default)]
pub(crate) struct BrokenEntry {
    /// The last entry that broke the state machine each time.
    poison: Option<Index>,
    /// Whether it does so although it is skipped.
    outlasts_skip: bool,
    /// The version that it broke.
    poisoned: Option<Version>,
    /// What operators were told when that entry was reported.
    reason: Arc<str>,
    /// Whether the state machine cannot continue because of that entry.
    is_stuck: bool,
    /// The last error for which the program has blamed a command.
    exception: Option<Exception>,
    /// The state machine gets neither this entry nor a later one for some time after this tick.
    held: Option<(Raised, u64)>,
    /// When the state was discarded, until a state machine gets entries again.
    discarded_at: Option<u64>,
    /// Entries that the state machine may have applied, although they were then quarantined or given
    /// to another version. Each with the index of that quarantine or switch.
    maybe_applied: BTreeMap<Index, Index>,
}

#[derive(Debug)]
struct Exception {
    raised: Raised,
    text: Arc<str>,
    /// `false`: a peer has told it. This copy may not get to the entry before it is skipped.
    is_own: bool,
    /// Tick of the first report.
    since: u64,
}

/// What follows for a state machine that an entry has broken. Each text is for operators.
#[derive(Debug)]
pub(crate) enum Poisoned {
    /// The entry is quarantined, so the next attempt can succeed.
    Skipped(String),
    /// Nothing goes on before a quarantine or another version.
    Stuck(String),
}

impl BrokenEntry {
    /// Records that `entry` breaks the state machine each time. `was_taken`: the entry is queued, or
    /// was ever sent to a state machine. `blamed_error`: the program has named the command as the cause of this error.
    pub(crate) fn note_poison(
        &mut self,
        view: &View<'_>,
        entry: Index,
        was_taken: bool,
        reason: &str,
        blamed_error: Option<&str>,
    ) -> Poisoned {
        let (copy, is_skipped) = (&view.copy, view.sessions.skips(entry));
        (self.poison, self.poisoned) = (Some(entry), copy.running);
        // Migrations also run at an entry that is skipped. Only another version helps then.
        let was_given_as_skipped = was_taken && !self.maybe_applied.contains_key(&entry);
        self.outlasts_skip = copy.can.has_tables && is_skipped && was_given_as_skipped;
        if is_skipped && !self.outlasts_skip {
            return Poisoned::Skipped(skipped(entry, reason));
        }
        let raised = Raised { entry, version: copy.running };
        if let Some(error) = blamed_error {
            self.note_exception(view, raised, error, true);
            if self.expects_skip(view) && self.held(view).is_none() {
                self.hold(raised, copy.now);
            }
        } else {
            self.exception.take_if(|it| it.is_own && !view.sessions.skips(it.raised.entry));
        }
        let advice = if entry <= copy.highest_applied {
            ", although it was applied before. Fix the program".to_owned()
        } else if self.outlasts_skip {
            ", although it is skipped. Fix the program".to_owned()
        } else {
            format!(". Fix the program, or skip the entry with `outrigger quarantine {entry}`")
        };
        Poisoned::Stuck(format!("{reason}. Entry {entry} breaks the program each time{advice}"))
    }

    /// The stage has disconnected the state machine after [`Poisoned::Stuck`].
    pub(crate) fn note_stuck(&mut self, reason: Arc<str>) {
        (self.is_stuck, self.reason) = (true, reason);
    }

    pub(super) fn note_detached(&mut self) {
        self.is_stuck = false;
    }

    /// A state machine that has obeyed all quarantines gets entries.
    pub(crate) fn note_fed(&mut self) {
        self.maybe_applied.clear();
        self.discarded_at = None;
    }

    /// Returns the entry that breaks the state machine each time, if it was never applied.
    pub(crate) fn poison(&self, view: &View<'_>) -> Option<Index> {
        let is_open = |entry: &Index| {
            *entry > view.copy.ever_applied && (self.outlasts_skip || !view.sessions.skips(*entry))
        };
        self.poison.filter(is_open)
    }

    /// Returns what operators were told about [that entry](Self::poison).
    pub(crate) fn reason(&self, view: &View<'_>) -> Option<Arc<str>> {
        self.poison(view).map(|_| Arc::clone(&self.reason))
    }

    /// Whether a switch has given [that entry](Self::poison) to a version that has not failed at it.
    pub(crate) fn is_corrected(&self, view: &View<'_>) -> bool {
        let named = self.poison(view).and_then(|entry| view.sessions.version_at(entry));
        named.zip(self.poisoned).is_some_and(|(named, failed)| named != failed)
    }

    /// Records the error for which a program has blamed an entry. `is_own`: the program of this node.
    pub(crate) fn note_exception(
        &mut self,
        view: &View<'_>,
        raised: Raised,
        text: &str,
        is_own: bool,
    ) {
        let known = self.exception.as_ref().filter(|it| it.raised == raised);
        if is_own
            || known.is_none() && self.raised(view).is_none() && raised.is_unresolved(view.sessions)
        {
            let since = known.map_or(view.copy.now, |it| it.since);
            self.exception = Some(Exception { raised, text: text.into(), is_own, since });
        }
    }

    /// Like [`Self::poison`], if the program has blamed the entry, and no other version has it now.
    /// Also returns the error.
    pub(crate) fn raised(&self, view: &View<'_>) -> Option<(Raised, &str)> {
        let Exception { raised, text, is_own, .. } = self.exception.as_ref()?;
        (*is_own && self.poison(view) == Some(raised.entry) && raised.is_unresolved(view.sessions))
            .then_some((*raised, text))
    }

    /// Whether the leader will probably skip the entry that breaks the program.
    fn expects_skip(&self, view: &View<'_>) -> bool {
        let exception = self.raised(view).and(self.exception.as_ref());
        exception.is_some_and(|it| !view.has_waited(it.since, SKIP_PATIENCE))
    }

    /// Whether the state machine is stuck, and no quarantine is expected to help.
    pub(crate) fn is_stuck_for_good(&self, view: &View<'_>) -> bool {
        self.is_stuck && !self.expects_skip(view)
    }

    /// Does not repeat this entry for some seconds. It might succeed, and be acknowledged, just
    /// before it is skipped.
    pub(crate) fn hold(&mut self, raised: Raised, now: u64) {
        self.held = Some((raised, now));
    }

    pub(super) fn held(&self, view: &View<'_>) -> Option<Index> {
        let (raised, since) = self.held?;
        (!view.has_waited(since, SKIP_PATIENCE) && raised.is_unresolved(view.sessions))
            .then_some(raised.entry)
    }

    pub(crate) fn note_discarded(&mut self, now: u64) {
        self.discarded_at.get_or_insert(now);
    }

    /// Whether a discarded state does not come back: it is durable, or the snapshot is wrong, too.
    pub(crate) fn is_beyond_repair(&self, view: &View<'_>) -> bool {
        self.discarded_at.is_some_and(|at| view.has_waited(at, SKIP_PATIENCE))
    }

    /// Returns the last command that was skipped after an exception, the error, and its tick.
    pub(crate) fn last_skipped(&self, view: &View<'_>) -> Option<(Index, &str, u64)> {
        let Exception { raised, text, since, .. } = self.exception.as_ref()?;
        view.sessions.skips(raised.entry).then_some((raised.entry, text, *since))
    }

    /// Returns what the caller of a quarantined entry is told.
    pub(crate) fn outcome_of(&self, view: &View<'_>, entry: Index) -> Outcome {
        match self.last_skipped(view).filter(|(skipped, ..)| *skipped == entry) {
            Some((_, text, _)) => Outcome::Refused(Rejection::Failed(text.into()).encode()),
            None => skipped_outcome(view.sessions, entry),
        }
    }

    /// Returns what operators are told, if the quarantine of `entry` frees a stuck state machine.
    pub(crate) fn freed_by(&self, entry: Index) -> Option<String> {
        (self.is_stuck && self.poison == Some(entry)).then(|| skipped(entry, "the program ended"))
    }

    /// The state machine may have applied `entry`, which the quarantine or the switch at `at` takes from it.
    pub(crate) fn note_maybe_applied(&mut self, entry: Index, at: Index) {
        self.maybe_applied.insert(entry, at);
    }

    /// Returns the quarantined entry that a state machine has applied. `applied` is its last
    /// applied entry.
    pub(crate) fn applied_quarantined(&self, applied: Index) -> Option<Index> {
        let mut entries = self.maybe_applied.iter();
        let found = entries.find(|(entry, at)| **entry <= applied && applied < **at);
        found.map(|(entry, _)| *entry)
    }
}

fn skipped(entry: Index, reason: &str) -> String {
    format!("{reason}. Entry {entry} will be skipped")
}
