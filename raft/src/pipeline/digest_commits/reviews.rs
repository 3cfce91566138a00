//! The calls that read the agenda of the state machine, one at a time.

use protocol::machine::agenda::{Agenda, Report, Review};

use super::{DigestCommits, MachineTask};
use crate::consensus::Index;

#[derive(Debug, Default)]
pub(in crate::pipeline) struct Reviews {
    /// From the newest answer to a batch: an entry, and the agenda after it.
    pub(in crate::pipeline) agenda: Option<(Index, Agenda)>,
    /// The newest answer, until the first stage takes it.
    pub(in crate::pipeline) report: Option<Report>,
    pub(super) is_open: bool,
}

impl Reviews {
    pub(super) fn answered(&mut self, report: Report) {
        if std::mem::take(&mut self.is_open) {
            self.report = Some(report);
        }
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
