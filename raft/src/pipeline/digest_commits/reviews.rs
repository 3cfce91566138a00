//! The calls that read the agenda of the state machine, one at a time.

use protocol::internal::queues::Queues;
use protocol::machine::agenda::{Agenda, Report, Review};

use super::{DigestCommits, MachineTask};
use crate::consensus::Index;

#[derive(Debug, Default)]
pub(in crate::pipeline) struct Reviews {
    /// From the newest answer to a batch: an entry, and the agenda after it.
    pub(in crate::pipeline) agenda: Option<(Index, Agenda)>,
    /// The newest answer, until the first stage takes it.
    pub(in crate::pipeline) report: Option<Report>,
    /// What tables have said beside it.
    pub(super) queues: Option<Queues>,
    pub(super) is_open: bool,
    /// Whether an attempt has ended.
    has_ends: bool,
    /// Whether anything of this has changed, so that the controller should not wait for its tick.
    pub(in crate::pipeline) has_news: bool,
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
    pub(in crate::pipeline) fn take_news(&mut self) -> (Option<Queues>, bool) {
        self.has_news = false;
        (self.queues.take(), std::mem::take(&mut self.has_ends))
    }

    pub(super) fn abandon(&mut self) {
        (self.is_open, self.agenda) = (false, None);
    }
}

impl DigestCommits {
    pub(in crate::pipeline) fn review(&mut self, review: Review) {
        self.reviews.is_open = true;
        self.call(MachineTask::Review(review));
    }
}
