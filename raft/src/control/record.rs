//! Records the type of the state machine in the log. From then on, all nodes refuse state machines
//! of another type. The first record counts.
//!
//! Keys from a release without this record have no index. So the record names the first entry of the
//! leader's term, and all older keys get that index. Until then, nodes can disagree on indexes, and
//! requests that use them wait. The record's own index would also change the `ETag`s of the writes
//! just before it.

use protocol::machine::Capabilities;

use super::actions::{Actions, OwnEntry};
use super::view::View;
use crate::command::MAX_MACHINE_BYTES;
use crate::consensus::Index;

pub(super) fn run(view: &View<'_>, actions: &mut Actions) {
    if let Some(name) = view.copy.attached
        && view.sessions.machine().is_empty()
        && view.is_in_charge()
        && !view.copy.is_loading
        && (1..=MAX_MACHINE_BYTES).contains(&name.len())
    {
        let has_keys = Capabilities::of_type(name).has_keys();
        let floor = if has_keys { term_start(view) } else { Some(Index(0)) };
        actions.propose.extend(floor.map(|floor| OwnEntry::RecordType(name.to_owned(), floor)));
    }
}

/// Returns the first entry of the present term that the log still knows, once it is applied.
fn term_start(view: &View<'_>) -> Option<Index> {
    let (mut before, mut start) = (Index(0), view.copy.applied.next());
    while before.next() < start {
        let index = Index(before.0.midpoint(start.0));
        if view.core.term_at(index) == Some(view.status.term) {
            start = index;
        } else {
            before = index;
        }
    }
    (start <= view.copy.applied).then_some(start)
}
