//! Logs what a program prints, and keeps the line that most likely says why it ended.

use std::io::{BufRead, BufReader, Read};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use protocol::compat::{is_error_line, is_place_of_panic};
use tracing::info;

use crate::mutex::locked;

/// Length of a bad line in an error message.
pub(super) const SHOWN_BYTES: usize = 200;
/// A longer line of a program is logged in parts.
pub(super) const MAX_LOG_LINE_BYTES: usize = 4096;
/// Longest wait for the last line. A child of the program can keep the pipe open.
const END_WAIT: Duration = Duration::from_secs(1);

/// The last error message, or the last message if there is no error.
#[derive(Clone, Debug, Default)]
pub(super) struct LastError(Arc<(Mutex<Heard>, Condvar)>);

#[derive(Debug, Default)]
struct Heard {
    line: String,
    is_complete: bool,
}

impl LastError {
    /// Logs text until its end.
    pub(super) fn log_lines(&self, text: impl Read) {
        let (mut text, mut line) = (BufReader::new(text), Vec::new());
        while read_line(&mut text, &mut line, MAX_LOG_LINE_BYTES) {
            let text = String::from_utf8_lossy(&line);
            info!(target: "program", "{text}");
            let (text, last) = (text.trim(), &mut self.heard().line);
            if is_place_of_panic(last) {
                *last = start_of(format!("{last} {text}").as_bytes(), SHOWN_BYTES);
            } else if !text.is_empty() && (is_error_line(text) || !is_error_line(last)) {
                *last = start_of(text.as_bytes(), SHOWN_BYTES);
            }
        }
        self.heard().is_complete = true;
        self.0.1.notify_all();
    }

    /// Returns the line of a program that has ended.
    pub(super) fn wait(&self) -> String {
        let heard = self.0.1.wait_timeout_while(self.heard(), END_WAIT, |heard| !heard.is_complete);
        heard.unwrap_or_else(PoisonError::into_inner).0.line.clone()
    }

    fn heard(&self) -> MutexGuard<'_, Heard> {
        locked(&self.0.0)
    }
}

pub(super) fn start_of(line: &[u8], max_bytes: usize) -> String {
    let shown = &line[..line.len().min(max_bytes)];
    format!("{}{}", String::from_utf8_lossy(shown), if shown.len() < line.len() { "…" } else { "" })
}

/// Reads the next line, without its LF or CRLF. Stops after `max_bytes` + 1 bytes if the line is
/// longer. Returns false at the end of the input.
pub(super) fn read_line(input: &mut impl BufRead, line: &mut Vec<u8>, max_bytes: usize) -> bool {
    line.clear();
    let read = input.take(max_bytes as u64 + 1).read_until(b'\n', line);
    if line.ends_with(b"\n") {
        line.pop();
        line.pop_if(|last| *last == b'\r');
    }
    read.is_ok_and(|bytes| bytes > 0)
}
