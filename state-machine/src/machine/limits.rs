//! How many bytes of results a batch can have.

use protocol::machine::CommandResult;

/// Most bytes of the results of one batch (128 MiB). Further results become [`CommandResult::Skipped`], so their callers
/// learn only that the commands were applied.
pub(crate) const MAX_ANSWER_BYTES: usize = 128 << 20;

/// Returns the size of a result in its answer.
pub(crate) fn result_bytes(result: &CommandResult) -> usize {
    match result {
        CommandResult::Done(bytes) | CommandResult::Refused(bytes) => bytes.len(),
        CommandResult::Skipped => 0,
    }
}
