//! Raises the [fence](protocol::tables::lineage) when an archiver has found the note of a successor.
//!
//! A cluster that comes back after an outage may have been replaced meanwhile. So its effects wait for the archiver's first
//! look. Writes never do, because they must not depend on the bucket.

use protocol::tables::lineage::{Change, Succession};

use super::actions::Actions;
use super::view::View;
use crate::command::Tagged;

/// A failover is over sooner, and a restore takes longer.
const OUTAGE_MS: u64 = 10_000;
/// Effects wait no longer, so that a bucket that is down does not stop them.
const LOOK_MS: u64 = 30_000;

/// Times are those of the steady clock, which also counts while this process is suspended.
#[derive(Debug, Default)]
pub(crate) struct Fence {
    /// Whether this node starts an archiver when it leads.
    pub(crate) has_archiver: bool,
    /// What the last look has found.
    note: Option<Succession>,
    /// When this node has last known a leader.
    led_at_ms: Option<u64>,
    /// Effects wait for a look until then.
    waits_until_ms: u64,
}

impl Fence {
    pub(crate) fn note_look(&mut self, note: Option<Succession>) {
        self.note = note;
        self.waits_until_ms = 0;
    }

    /// Returns whether no effect may start.
    pub(super) fn run(&mut self, view: &View<'_>, actions: &mut Actions) -> bool {
        let now_ms = view.clock.steady_ms();
        if view.status.leader.is_some() {
            let had_outage = self.led_at_ms.is_none_or(|at_ms| now_ms > at_ms + OUTAGE_MS);
            if had_outage && self.has_archiver {
                self.waits_until_ms = now_ms + LOOK_MS;
            }
            self.led_at_ms = Some(now_ms);
        }

        // The note stops the effects of this leader even before its entry is committed.
        self.note.take_if(|note| view.lineage().is_overruled(note));
        if let Some(note) = self.note.as_ref().filter(|_| !view.is_fenced()) {
            actions.propose.push(Tagged::Lineage(Change::Fence(note.clone())).into());
        }
        view.is_fenced() || self.note.is_some() || now_ms < self.waits_until_ms
    }
}
