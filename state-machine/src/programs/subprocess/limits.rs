//! The limits for the times of a program, and for the length of the lines that it reads.

use std::time::Duration;

/// Interval at which a silent program is checked.
pub(super) const CHECK_INTERVAL: Duration = Duration::from_millis(100);
/// A program has this many times the limit of an answer to start.
pub(super) const START_FACTOR: u32 = 5;
/// An attempt at an effect has this many times the limit of an answer.
pub(super) const EFFECT_FACTOR: u32 = 30;

/// Longest line, unless the program asks for another length. Common line readers fail at 64 KiB.
pub(super) const DEFAULT_LINE_BYTES: usize = 60 << 10;
pub(super) const MIN_LINE_BYTES: usize = 1 << 10;
/// Room for everything in a line except the command or the state.
pub(crate) const ENVELOPE_BYTES: usize = 256;
/// Longest JSON text of one byte: `\u0000`.
pub(super) const MAX_ESCAPE_BYTES: usize = 6;

/// Returns the refusal of a request that is longer than the program can read.
pub(crate) fn too_long(max_line_bytes: usize) -> String {
    format!(
        "too long: as a line of JSON, it has more than {max_line_bytes} bytes, the longest that the \
         program reads"
    )
}
