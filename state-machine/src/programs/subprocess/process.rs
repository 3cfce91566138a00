//! The conversation with a running program: requests, answers and deadlines.
//!
//! ```text
//!  this thread ── requests ──▶ stdin or socket  ┌─────────┐ ──▶ thread ── answers ──▶ this thread
//!                                               │ program │            └─ late answers ─▶ readers
//!                                               └─────────┘
//! ```
//!
//! A thread reads the answers, so neither side can block the other with full buffers. But a program
//! with tables answers once for each statement, and never late. After its `hello`, this thread reads.

use std::fs::File;
use std::io::{self, BufReader, IoSlice, Write};
use std::iter;
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::net::{UnixListener, UnixStream};
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, SyncSender};
use std::time::{Duration, Instant};

use protocol::machine::failure;
use rustix::event::PollFlags;
use rustix::net::{Shutdown, shutdown};
use tracing::warn;

use super::child::ChildProcess;
use super::error::ProgramError;
use super::frame;
use super::late::Late;
use super::limits::{CHECK_INTERVAL, START_FACTOR};
use super::lines::{Heard, Lines, READ_BUFFER_BYTES};
use super::message::{Answer, Message};
use super::processes::{spawn, wait_for};
use super::progress::Deadline;
use super::running::Conversation;
use super::stderr::LastError;

/// Maximum number of unread answers. A correct program has at most one.
const QUEUED_ANSWERS: usize = 16;
/// Requests whose time depends on the size of the state. Progress extends their deadline.
const STATE_REQUESTS: [&str; 4] = ["hello", "restore", "snapshot", "sync"];

/// A running program.
#[derive(Debug)]
pub struct Process {
    /// Standard input of the program, or its socket. Declared before `child`, so it is closed
    /// before the drop of `child` waits for the program to end.
    requests: File,
    answers: Receiver<Heard>,
    late: Late,
    /// `None`: the program has a supervisor of its own.
    child: Option<ChildProcess>,
    /// The socket to which the program connected.
    listener: Option<UnixListener>,
    /// The standard output of a program with tables: on its way from the thread, and then here.
    handed_back: Option<Receiver<Lines>>,
    direct: Option<Lines>,
}

impl Process {
    /// Uses a program that reads and writes lines.
    pub(super) fn start(mut child: ChildProcess) -> Result<Process, ProgramError> {
        let (Some(stdin), Some(stdout)) = child.take_pipes() else {
            unreachable!("both pipes were requested");
        };
        rustix::io::ioctl_fionbio(&stdin, true).map_err(ProgramError::system("set up a pipe"))?;
        let (hand_back, handed_back) = mpsc::sync_channel(1);
        let (mut lines, mut is_first) = (Some(Lines::new(stdout)), true);
        let answers = iter::from_fn(move || {
            let heard = lines.as_mut()?.next(None).ok()?;
            if std::mem::take(&mut is_first) && heard.as_ref().is_ok_and(Answer::asks_for_tables) {
                drop(hand_back.send(lines.take()?));
            }
            Some(heard)
        });
        let mut process = Process::new(OwnedFd::from(stdin), answers, Some(child), None)?;
        process.handed_back = Some(handed_back);
        Ok(process)
    }

    /// Uses a program that has connected to `listener`.
    pub(super) fn connected(
        socket: UnixStream,
        child: Option<ChildProcess>,
        listener: UnixListener,
    ) -> Result<Process, ProgramError> {
        let doing = "set up a connection";
        // Both directions share the nonblocking flag, but the reader must block. So the writer uses
        // a timeout.
        socket.set_write_timeout(Some(CHECK_INTERVAL)).map_err(ProgramError::system(doing))?;
        let input = socket.try_clone().map_err(ProgramError::system(doing))?;
        let mut input = BufReader::with_capacity(READ_BUFFER_BYTES, input);
        let answers = iter::from_fn(move || frame::read_answer(&mut input));
        Process::new(OwnedFd::from(socket), answers, child, Some(listener))
    }

    fn new(
        requests: OwnedFd,
        input: impl Iterator<Item = Result<Answer, ProgramError>> + Send + 'static,
        child: Option<ChildProcess>,
        listener: Option<UnixListener>,
    ) -> Result<Process, ProgramError> {
        let (send, answers) = mpsc::sync_channel(QUEUED_ANSWERS);
        let late = Late::default();
        let late_answers = late.clone();
        let requests = File::from(requests);
        let last_error = child.as_ref().map(|child| child.last_error.clone());
        // From here on, an error stops the program.
        let process =
            Process { requests, answers, late, child, listener, handed_back: None, direct: None };
        spawn("program-answers", move || {
            pass_on(input, &send, &late_answers, last_error.as_ref());
        })?;
        Ok(process)
    }

    fn deadline(&self, op: &str, limit: Duration) -> Deadline {
        let child = self.child.as_ref().filter(|_| STATE_REQUESTS.contains(&op));
        Deadline::new(limit, child.map(ChildProcess::group))
    }

    /// Returns the time that is left for a request. It begins when a snapshot has ended.
    fn left(&self, deadline: &mut Deadline) -> Duration {
        if self.late.is_awaited() {
            deadline.renew();
        }
        deadline.left()
    }

    fn send(
        &mut self,
        op: &'static str,
        message: &Message,
        deadline: &mut Deadline,
    ) -> Result<(), ProgramError> {
        let mut parts = [IoSlice::new(&message.head), IoSlice::new(&message.body)];
        let mut parts = &mut parts[..];
        let mut left_bytes = message.len();
        while left_bytes > 0 {
            match self.requests.write_vectored(parts) {
                Ok(written) => {
                    IoSlice::advance_slices(&mut parts, written);
                    left_bytes -= written;
                }
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                    let left = self.left(deadline);
                    if left.is_zero() {
                        return Err(ProgramError::Silent { op, limit: deadline.limit() });
                    }
                    wait_for(self.requests.as_fd(), PollFlags::OUT, left.min(CHECK_INTERVAL));
                    self.check()?;
                }
                Err(_broken_pipe) => return Err(self.why_closed("standard input")),
            }
        }
        Ok(())
    }

    fn receive(&mut self, limit: Duration) -> Result<Heard, RecvTimeoutError> {
        if let Some(lines) = &mut self.direct {
            return lines.next(Some(limit));
        }
        let heard = self.answers.recv_timeout(limit)?;
        self.direct = self.handed_back.take().and_then(|it| it.try_recv().ok());
        Ok(heard)
    }

    /// Sends a request whose answer comes from [`Self::take_answers`].
    pub(super) fn tell(
        &mut self,
        op: &'static str,
        message: &Message,
        limit: Duration,
    ) -> Result<(), ProgramError> {
        self.send(op, message, &mut self.deadline(op, limit))
    }

    /// Returns all further answers, for another thread. Nothing can be asked afterwards.
    pub(super) fn take_answers(&mut self) -> Box<dyn Iterator<Item = Heard> + Send> {
        match self.direct.take() {
            Some(mut lines) => Box::new(iter::from_fn(move || lines.next(None).ok())),
            None => {
                Box::new(std::mem::replace(&mut self.answers, mpsc::sync_channel(0).1).into_iter())
            }
        }
    }

    /// Returns its process group, unless it has a supervisor of its own.
    pub(super) fn group(&self) -> Option<u32> {
        self.child.as_ref().map(ChildProcess::group)
    }

    /// Returns how the program has ended, if it has closed its side for that reason.
    pub(super) fn why_ended(&mut self) -> Option<String> {
        let why = self.why_closed("standard output");
        (!matches!(why, ProgramError::Closed(_))).then(|| why.to_string())
    }

    /// Whether the program has not yet read what is in its standard input.
    fn has_unread_request(&self) -> bool {
        self.listener.is_none()
            && rustix::io::ioctl_fionread(&self.requests).is_ok_and(|bytes| bytes > 0)
    }

    /// Returns why the program closed its side.
    fn why_closed(&mut self, pipe: &'static str) -> ProgramError {
        let closed = if self.listener.is_some() { "connection" } else { pipe };
        match &mut self.child {
            Some(child) => child.why_closed(closed),
            None => ProgramError::Closed(closed),
        }
    }

    /// Closes the connections of other programs, so that they do not wait for requests.
    fn refuse_others(&self) {
        while let Some(Ok((other, _))) = self.listener.as_ref().map(UnixListener::accept) {
            drop(other);
            warn!("refused a second program: the first one is still connected");
        }
    }
}

impl Conversation for Process {
    fn process(&mut self) -> Option<&mut Process> {
        Some(self)
    }

    fn ask(
        &mut self,
        op: &'static str,
        id: u64,
        message: &Message,
        limit: Duration,
    ) -> Result<Answer, ProgramError> {
        let mut deadline = self.deadline(op, limit);
        self.send(op, message, &mut deadline)?;
        let (asked, mut start) = (Instant::now(), Duration::ZERO);
        loop {
            if op == "hello" && start < (START_FACTOR - 1) * limit && self.has_unread_request() {
                // The program is still starting.
                start = asked.elapsed();
                deadline.renew();
            }
            let left = self.left(&mut deadline);
            match self.receive(left.min(CHECK_INTERVAL)) {
                Ok(Ok(answer)) if answer.id == Some(id) => return Ok(answer),
                Ok(Ok(Answer { id: other, .. })) => {
                    let other = other.unwrap_or_default();
                    let reason = format!("the answer has id {other} instead of {id}");
                    return Err(ProgramError::Mismatch { op, reason });
                }
                Ok(Err(error)) => return Err(error),
                Err(RecvTimeoutError::Timeout) if left.is_zero() => {
                    return Err(ProgramError::Silent { op, limit: start + limit });
                }
                Err(RecvTimeoutError::Timeout) => self.check()?,
                Err(RecvTimeoutError::Disconnected) => {
                    return Err(self.why_closed("standard output"));
                }
            }
        }
    }

    fn ask_late(
        &mut self,
        op: &'static str,
        id: u64,
        message: &Message,
        limit: Duration,
    ) -> Result<Receiver<Answer>, ProgramError> {
        let answer = self.late.expect(op, id, self.deadline(op, limit))?;
        self.send(op, message, &mut self.deadline(op, limit))?;
        Ok(answer)
    }

    fn check(&mut self) -> Result<(), ProgramError> {
        self.direct.iter_mut().for_each(Lines::log_text);
        match &mut self.child {
            Some(child) => child.check()?,
            None if has_hung_up(&self.requests) => return Err(self.why_closed("connection")),
            None => {}
        }
        self.refuse_others();
        Ok(())
    }

    fn kill(&mut self) {
        if let Some(child) = &mut self.child {
            child.kill();
        }
        // Fails if it is not a socket.
        let _ = shutdown(&self.requests, Shutdown::Both);
    }
}

impl Drop for Process {
    /// Tells the program to stop.
    fn drop(&mut self) {
        // A child of the program can keep its standard output open.
        self.late.close(|| failure::ENDED.to_owned());
        // Closing `requests` is not enough: the thread that reads answers keeps the socket open.
        let _ = shutdown(&self.requests, Shutdown::Write);
    }
}

/// Returns whether the program closed its side of a socket.
pub(super) fn has_hung_up(socket: impl AsFd) -> bool {
    wait_for(socket.as_fd(), protocol::internal::system::PEER_CLOSED, Duration::ZERO)
}

/// Passes answers on until the program closes its side, or sends an invalid one.
fn pass_on(
    input: impl Iterator<Item = Result<Answer, ProgramError>>,
    answers: &SyncSender<Result<Answer, ProgramError>>,
    late: &Late,
    last_error: Option<&LastError>,
) {
    for heard in input {
        let is_last = heard.is_err();
        if let Err(error) = &heard {
            late.close(|| error.to_string());
        }
        let Some(heard) = heard.map(|answer| late.deliver(answer)).transpose() else { continue };
        if answers.send(heard).is_err() || is_last {
            break;
        }
    }
    late.close(|| match last_error.map(LastError::wait).filter(|line| !line.is_empty()) {
        Some(line) => format!("{}: {line}", failure::ENDED),
        None => failure::ENDED.to_owned(),
    });
}

#[cfg(test)]
mod tests;
