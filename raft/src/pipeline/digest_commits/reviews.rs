//! The calls that read the agenda of the state machine, one at a time.

use protocol::machine::agenda::{Agenda, Report};
use protocol::tables::queues::Queues;

use crate::consensus::Index;

#[derive(Debug, Default)]
pub(super) struct Reviews {
    /// From the newest answer to a batch: an entry, and the agenda after it.
    pub(super) agenda: Option<(Index, Agenda)>,
    /// The newest answer, until the first stage takes it.
    pub(super) report: Option<Report>,
    pub(super) is_open: bool,
    /// Whether an attempt has ended.
    has_ends: bool,
    /// Whether anything of this has changed, so that the controller should not wait for its tick.
    pub(super) has_news: bool,
}

impl Reviews {
    pub(super) fn answered(&mut self, report: Report) {
        if std::mem::take(&mut self.is_open) {
            (self.report, self.has_news) = (Some(report), true);
        }
    }

    pub(super) fn note_attempt(&mut self) {
        (self.has_ends, self.has_news) = (true, true);
    }

    /// Returns the queues of the newest answer, and whether an attempt has ended.
    pub(super) fn take_news(&mut self) -> (Option<Queues>, bool) {
        self.has_news = false;
        let queues = self.report.as_mut().and_then(|report| report.queues.take());
        (queues, std::mem::take(&mut self.has_ends))
    }

    pub(super) fn abandon(&mut self) {
        (self.is_open, self.agenda) = (false, None);
    }
}
