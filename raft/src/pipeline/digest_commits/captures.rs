//! The request for the session table of a new snapshot. It waits while the state machine is ahead
//! of the session table, as after a restart.

use super::events::{Capture, CaptureRefused};
use crate::consensus::Index;
use crate::session::Sessions;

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

    /// Answers the request if the session table and its results are new enough.
    pub(super) fn answer_if_ready(&mut self, sessions: &Sessions, results_up_to: Index) {
        let up_to = sessions.last_index().min(results_up_to);
        if let Some((capture, _)) = self.waiting.take_if(|(capture, _)| capture.at_least <= up_to) {
            drop(capture.reply.send(Ok(sessions.session_table())));
        }
    }

    pub(super) fn expire(&mut self, now: u64, last_index: Index) {
        if let Some((capture, _)) = self.waiting.take_if(|(_, expires)| *expires <= now) {
            let late = CaptureRefused::Late { last_index, at_least: capture.at_least };
            drop(capture.reply.send(Err(late)));
        }
    }
}
