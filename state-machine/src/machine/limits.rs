//! How many bytes of results a batch can have.

use protocol::machine::CommandResult;

/// Maximum total size of the results in one answer. Further results become
/// [`CommandResult::Skipped`], and are in the answer to a repetition of the batch.
pub(crate) const MAX_ANSWER_BYTES: usize = 6 << 20;

/// Most bytes of the results that wait for such a repetition. Further results are dropped.
pub(crate) const MAX_KEPT_BYTES: usize = 128 << 20;

/// Returns the size of a result in its answer.
pub(crate) fn result_bytes(result: &CommandResult) -> usize {
    match result {
        CommandResult::Done(bytes) | CommandResult::Refused(bytes) => bytes.len(),
        CommandResult::Skipped => 0,
    }
}
