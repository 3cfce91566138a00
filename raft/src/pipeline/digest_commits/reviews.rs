//! The calls that read the agenda of the state machine, one at a time.

use protocol::machine::agenda::{Report, Review};

use super::{DigestCommits, MachineTask};

#[derive(Debug, Default)]
pub(in crate::pipeline) struct Reviews {
    /// Whether the last attached state machine has an agenda.
    pub(in crate::pipeline) has_agenda: bool,
    /// The newest answer, until the first stage takes it.
    pub(in crate::pipeline) report: Option<Report>,
    is_open: bool,
}

impl Reviews {
    pub(super) fn answered(&mut self, report: Report) {
        if std::mem::take(&mut self.is_open) {
            self.report = Some(report);
        }
    }

    pub(super) fn abandon(&mut self) {
        self.is_open = false;
    }
}

impl DigestCommits {
    /// Returns the number of the attachment, if its state machine can be asked now. While it
    /// catches up, its agenda is that of the past.
    pub(in crate::pipeline) fn reviewable(&self) -> Option<u64> {
        let is_current = self.is_attached() && self.applied.index >= self.caught_up_at;
        (is_current && self.reviews.has_agenda && !self.reviews.is_open).then_some(self.attachment)
    }

    pub(in crate::pipeline) fn review(&mut self, review: Review) {
        self.reviews.is_open = true;
        self.call(MachineTask::Review(review));
    }
}
