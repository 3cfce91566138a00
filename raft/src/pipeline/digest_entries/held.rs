//! Commands that wait while a restore may have replaced this cluster. The successor would lack them.

use protocol::client::SubmitError;

use super::{MAX_WAITING_CALLERS, Submission};

/// They wait for a look at the bucket, or for the fence that a look has found, and keep their order.
#[derive(Debug, Default)]
pub(super) struct Held(Vec<Submission>);

impl Held {
    /// Returns the command if it need not wait.
    pub(super) fn pass(&mut self, submission: Submission, must_wait: bool) -> Option<Submission> {
        if self.0.is_empty() && !must_wait {
            return Some(submission);
        }

        if self.0.len() < MAX_WAITING_CALLERS {
            self.0.push(submission);
        } else {
            drop(submission.reply.send(Err(SubmitError::Busy.into())));
        }
        None
    }

    pub(super) fn release(&mut self, must_wait: bool) -> Vec<Submission> {
        if must_wait { Vec::new() } else { std::mem::take(&mut self.0) }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}
