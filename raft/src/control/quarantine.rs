//! The leader skips a command at which the program has raised an exception on a majority.
//!
//! A client may have the answer to a command that any copy has applied. So such a command is never
//! skipped. A process does not know that of the entries from before its start, and reports none.

use super::actions::{Actions, OwnEntry};
use super::view::{HOUR_MS, View};

pub(super) fn run(view: &View<'_>, actions: &mut Actions) {
    let View { status, copy, .. } = view;
    let said = |node| {
        if node == status.id { Some(copy.raised?.0) } else { view.says(node)?.raised }
    };
    let applied = view.reports.highest_applied.max(copy.ever_applied);
    // The state machine will not apply such an entry without a new call.
    let can_hold =
        |entry| copy.in_flight < Some(entry) && (copy.poison == Some(entry) || copy.given < entry);
    let raised = status.membership.voters.iter().filter_map(|voter| said(*voter)).find(|it| {
        it.entry > applied
            && it.is_unresolved(view.sessions)
            && can_hold(it.entry)
            && status.membership.is_quorum(|node| said(node) == Some(*it))
    });
    actions.propose.extend(raised.map(OwnEntry::Quarantine));
}

/// Returns a sentence about the last command that was skipped, for an hour.
pub(super) fn skipped(view: &View<'_>) -> Option<String> {
    let (entry, text, tick) = view.copy.skipped?;
    (view.now_ms() < tick * view.tick_ms + HOUR_MS)
        .then(|| format!("entry {entry} was skipped on all nodes: {text}"))
}
