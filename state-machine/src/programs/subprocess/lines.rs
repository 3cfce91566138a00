//! Reads answers as lines from the standard output of a program. Logs other text.

use std::io::{self, BufRead, BufReader};
use std::os::fd::AsFd;
use std::process::ChildStdout;
use std::sync::mpsc::RecvTimeoutError;
use std::time::{Duration, Instant};

use rustix::event::PollFlags;
use tracing::{info, warn};

use super::error::ProgramError;
use super::message::{Answer, MAX_LINE_BYTES, NoAnswer};
use super::processes::wait_for;
use super::stderr::{MAX_LOG_LINE_BYTES, SHOWN_BYTES, start_of};

/// Size of the buffer for answers.
pub(super) const READ_BUFFER_BYTES: usize = 64 << 10;

pub(super) type Heard = Result<Answer, ProgramError>;

#[derive(Debug)]
pub(super) struct Lines {
    input: BufReader<ChildStdout>,
    /// The start of the next line. Of one that is too long, the rest is dropped.
    line: Vec<u8>,
    /// An answer that [`Self::log_text`] has met.
    early: Option<Heard>,
    has_warned: bool,
}

impl Lines {
    pub(super) fn new(stdout: ChildStdout) -> Self {
        let input = BufReader::with_capacity(READ_BUFFER_BYTES, stdout);
        Self { input, line: Vec::new(), early: None, has_warned: false }
    }

    /// Waits for the next answer; without a limit, for ever.
    pub(super) fn next(&mut self, limit: Option<Duration>) -> Result<Heard, RecvTimeoutError> {
        let (until, mut is_first) = (limit.map(|limit| Instant::now() + limit), true);
        if let Some(heard) = self.early.take() {
            return Ok(heard);
        }
        loop {
            if let Some(until) = until.filter(|_| self.input.buffer().is_empty()) {
                let left = until.saturating_duration_since(Instant::now());
                // Endless text must not keep the caller here.
                let is_over = left.is_zero() && !is_first;
                if is_over || !wait_for(self.input.get_ref().as_fd(), PollFlags::IN, left) {
                    return Err(RecvTimeoutError::Timeout);
                }
                is_first = false;
            }
            if self.read_some()? {
                let heard = self.parse();
                self.line.clear();
                if let Some(heard) = heard {
                    return Ok(heard);
                }
            }
        }
    }

    /// Logs what the program has printed, so that its pipe does not fill up. Never waits.
    pub(super) fn log_text(&mut self) {
        self.early = self.next(Some(Duration::ZERO)).ok();
    }

    /// Returns whether the line is complete.
    fn read_some(&mut self) -> Result<bool, RecvTimeoutError> {
        let bytes = match self.input.fill_buf() {
            Err(error) if error.kind() == io::ErrorKind::Interrupted => return Ok(false),
            Ok([]) if !self.line.is_empty() => return Ok(true),
            Ok([]) | Err(_) => return Err(RecvTimeoutError::Disconnected),
            Ok(bytes) => bytes,
        };
        let used = (&mut &*bytes).skip_until(b'\n').unwrap_or(bytes.len());
        let text = bytes[..used].strip_suffix(b"\n");
        let (is_complete, text) = (text.is_some(), text.unwrap_or(bytes));
        // One byte more shows that it is too long, also after a carriage return is removed.
        let room = (MAX_LINE_BYTES + 2).saturating_sub(self.line.len());
        self.line.extend_from_slice(&text[..text.len().min(room)]);
        self.input.consume(used);
        Ok(is_complete)
    }

    fn parse(&mut self) -> Option<Heard> {
        let line = self.line.strip_suffix(b"\r").unwrap_or(&self.line);
        let parsed = if line.len() > MAX_LINE_BYTES {
            let too_long = || NoAnswer::Invalid(format!("longer than {MAX_LINE_BYTES} bytes"));
            Answer::too_long(line).ok_or_else(too_long)
        } else {
            // .NET and PowerShell begin their output with a byte order mark.
            Answer::parse(line.strip_prefix("\u{feff}".as_bytes()).unwrap_or(line))
        };
        match parsed {
            Ok(answer) => Some(Ok(answer)),
            Err(NoAnswer::Invalid(reason)) => {
                Some(Err(ProgramError::BadAnswer { reason, line: start_of(line, SHOWN_BYTES) }))
            }
            Err(NoAnswer::OtherText) => {
                if !std::mem::replace(&mut self.has_warned, true) {
                    warn!("the program writes other text than answers to its standard output");
                }
                info!(target: "program", "{}", start_of(line, MAX_LOG_LINE_BYTES));
                None
            }
        }
    }
}
