//! The request for the session table of a new snapshot. It waits while the state machine is ahead
//! of the session table, as after a restart, and until the results are [checked](crate::checks). A
//! request for a state that must not be kept is dropped.

use super::DigestCommits;
use super::events::{Capture, CaptureRefused};
use crate::consensus::Index;

/// Timeout of a request, in ticks.
const TIMEOUT_TICKS: u64 = 3_000;

/// The request that waits.
#[derive(Debug, Default)]
pub(super) struct Captures {
    waiting: Option<(Capture, u64)>,
}

impl Captures {
    /// A newer request replaces the older one, because only one snapshot is taken at a time.
    pub(super) fn wait(&mut self, capture: Capture, now: u64) {
        if let Some((older, _)) = self.waiting.replace((capture, now + TIMEOUT_TICKS)) {
            drop(older.reply.send(Err(CaptureRefused::Superseded)));
        }
    }

    pub(super) fn is_waiting(&self) -> bool {
        self.waiting.is_some()
    }

    pub(super) fn expire(&mut self, now: u64, last_index: Index) {
        if let Some((capture, _)) = self.waiting.take_if(|(_, expires)| *expires <= now)
            && capture.at_least > last_index
        {
            let late = CaptureRefused::Late { last_index, at_least: capture.at_least };
            drop(capture.reply.send(Err(late)));
        }
    }
}

impl DigestCommits {
    /// Answers the request if the session table is new enough, and the results are there and checked.
    pub(super) fn answer_capture(&mut self) {
        let Some((Capture { at_least, .. }, _)) = self.captures.waiting else { return };
        // Without an attached state machine, no more results are expected.
        let has_results = at_least <= self.applied.index
            || !self.is_attached() && self.batches.nothing_in_flight();
        // A restart forgets that the state has applied a quarantined entry, so its snapshot would pass as sound.
        let is_wrong = self.checks.broken_entry.applied_quarantined(at_least).is_some();
        if is_wrong || self.checks.results.is_stopped() {
            self.captures.waiting = None;
        } else if at_least <= self.sessions.last_index()
            && has_results
            && self.checks.results.is_checked_up_to(&self.view(), at_least)
            && let Some((capture, _)) = self.captures.waiting.take()
        {
            self.checks.results.note_captured(at_least);
            drop(capture.reply.send(Ok(self.sessions.session_table())));
        }
    }
}
