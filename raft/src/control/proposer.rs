//! Decides which entries of its own the leader writes. No other code proposes one.
//!
//! What an operator asks for, such as a skip, comes like the command of a client. Changes of the
//! members are entries of the core, which the [autopilot](crate::membership::autopilot) asks for.

use std::mem::discriminant;

use protocol::level::FLOOR;

use super::actions::OwnEntry;
use super::own_copy::Raised;
use super::view::View;
use crate::command::Tagged;
use crate::consensus::LogId;

#[derive(Debug, Default)]
pub(crate) struct Proposer {
    /// The entries that this node has appended, until it knows what has become of them. That is
    /// also after it has lost the leadership: the next leader may still commit them.
    open: Vec<(OwnEntry, LogId)>,
}

impl Proposer {
    /// Keeps those of the `wanted` entries that this node may write now.
    pub(super) fn select(&mut self, view: &View<'_>, wanted: &mut Vec<OwnEntry>) {
        let (seen, term) = (view.sessions.last_index(), view.term_seen());
        self.open.retain(|(_, place)| place.index > seen && term == Some(place.term));
        for entry in std::mem::take(wanted) {
            // A node that stops only ends what clients wait for, and marks what they were told.
            let ends_work = matches!(
                entry,
                OwnEntry::Quarantine(_)
                    | OwnEntry::Outcome(..)
                    | OwnEntry::Tagged(Tagged::Results(_))
            );
            let mut earlier = self.open.iter().map(|(open, _)| open).chain(&*wanted);
            // The clock and the floor follow the log itself, and do not wait for the state machine.
            let is_floor = entry == OwnEntry::Level(FLOOR);
            let needs_only_log = is_floor || matches!(entry, OwnEntry::SetTime { .. });
            if (view.is_in_charge() || needs_only_log && view.leads() && !view.is_refused())
                && (is_floor || view.has_floor && entry.level() <= view.sessions.level().max(FLOOR))
                && (ends_work || !view.is_draining && !view.is_handing_over)
                && (is_outcome(&entry) || !earlier.any(|earlier| excludes(earlier, &entry)))
            {
                wanted.push(entry);
            }
        }
        // The entries before it have the old time.
        wanted.sort_by_key(|entry| matches!(entry, OwnEntry::SetTime { .. }));
    }

    pub(super) fn note_written(&mut self, entry: OwnEntry, place: LogId) {
        if !is_outcome(&entry) {
            self.open.push((entry, place));
        }
    }

    /// Returns the command that an open quarantine skips. The state machine must not get it: it might
    /// succeed, and be acknowledged, just before it is skipped.
    pub(crate) fn held(&self) -> Option<Raised> {
        let skipped =
            |entry: &_| if let OwnEntry::Quarantine(it) = entry { Some(*it) } else { None };
        self.open.iter().find_map(|(entry, _)| skipped(entry))
    }
}

/// There can be thousands of these, so their controller itself asks for each only once.
fn is_outcome(entry: &OwnEntry) -> bool {
    matches!(entry, OwnEntry::Outcome(..))
}

/// Whether `next` must wait until `open` is committed: its controller has not seen the effect yet.
fn excludes(open: &OwnEntry, next: &OwnEntry) -> bool {
    use OwnEntry::{Quarantine, Switch};
    match (open, next) {
        // Both decide what becomes of a command that breaks the program.
        (Switch(..), Quarantine(_)) | (Quarantine(_), Switch(..)) => true,
        (OwnEntry::Work(open), OwnEntry::Work(next)) => open == next,
        (OwnEntry::Tagged(open), OwnEntry::Tagged(next)) => {
            discriminant(open) == discriminant(next)
        }
        _ => discriminant(open) == discriminant(next),
    }
}
