//! Requests that a program may answer after newer ones.

use std::sync::mpsc::{self, Receiver, RecvTimeoutError, SyncSender};
use std::sync::{Arc, Mutex};

use super::error::ProgramError;
use super::limits::CHECK_INTERVAL;
use super::message::Answer;
use super::processes::spawn;
use super::progress::Deadline;
use crate::os::mutex::locked;

/// Maximum number of unanswered requests whose answers are still recognised.
const MAX_UNANSWERED: usize = 64;

/// Shared by the threads that send requests and read answers.
#[derive(Clone, Debug, Default)]
pub(super) struct Late(Arc<Mutex<Requests>>);

#[derive(Debug, Default)]
struct Requests {
    unanswered: Vec<u64>,
    /// The newest request, until it is answered or its time is over.
    awaited: Option<(u64, SyncSender<Answer>)>,
}

impl Late {
    /// Waits for the answer to a request, on another thread. After the deadline, the receiver gets
    /// an answer with an error.
    pub(super) fn expect(
        &self,
        op: &'static str,
        id: u64,
        mut deadline: Deadline,
    ) -> Result<Receiver<Answer>, ProgramError> {
        let ((deliver, delivered), (send, answer)) = (mpsc::sync_channel(1), mpsc::sync_channel(1));
        let mut requests = locked(&self.0);
        if requests.unanswered.len() >= MAX_UNANSWERED {
            requests.unanswered.remove(0);
        }
        requests.unanswered.push(id);
        requests.awaited = Some((id, deliver));
        let late = self.clone();
        spawn("program-late", move || {
            while !deadline.left().is_zero() {
                match delivered.recv_timeout(CHECK_INTERVAL) {
                    Ok(answer) => return drop(send.send(answer)),
                    Err(RecvTimeoutError::Disconnected) => return,
                    Err(RecvTimeoutError::Timeout) => {}
                }
            }
            locked(&late.0).awaited.take_if(|(awaited, _)| *awaited == id);
            let silent = ProgramError::Silent { op, limit: deadline.limit() };
            drop(send.send(Answer::failed(silent.to_string())));
        })?;
        Ok(answer)
    }

    /// Whether the program may be busy with such a request.
    pub(super) fn is_awaited(&self) -> bool {
        locked(&self.0).awaited.is_some()
    }

    /// Delivers a late answer. Returns any other one.
    pub(super) fn deliver(&self, answer: Answer) -> Option<Answer> {
        let mut requests = locked(&self.0);
        let Some(place) = requests.unanswered.iter().position(|id| Some(*id) == answer.id) else {
            return Some(answer);
        };
        let id = requests.unanswered.remove(place);
        if let Some((_, reader)) = requests.awaited.take_if(|(awaited, _)| *awaited == id) {
            drop(reader.send(answer));
        }
        None
    }

    /// Tells the receiver why the program will not answer.
    pub(super) fn close(&self, reason: impl FnOnce() -> String) {
        let awaited = locked(&self.0).awaited.take();
        if let Some((_, reader)) = awaited {
            drop(reader.send(Answer::failed(reason())));
        }
    }
}
