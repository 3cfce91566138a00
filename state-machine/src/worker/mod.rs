//! The thread of a state machine, and its bounded queue.
//!
//! State machines block on their storage, so each has its own thread. Callers send closures, which
//! run on that thread in the order in which they were sent. So a query sees every batch that was
//! sent before it.
//!
//! Between two closures, the thread syncs applied entries when they are due, and refuses batches
//! that waited too long for the entries before them.

mod panic;
mod sync_timer;

use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, SyncSender, TrySendError};
use std::sync::{Arc, OnceLock};
use std::thread;
use std::time::Instant;

use protocol::machine::{AccessError, Applied, ApplyError};
use tokio::sync::{Notify, oneshot};

pub(crate) use self::panic::{Panic, panic_text};
pub use self::sync_timer::SyncPolicy;
use self::sync_timer::SyncTimer;
use crate::host::{ApplyAnswers, Host};
use crate::machine::{Machine, MachineError};

/// Maximum number of queued calls.
pub const MAX_QUEUED_CALLS: usize = 1024;

/// Maximum total size of queued requests (64 MiB).
pub const MAX_QUEUED_BYTES: usize = 64 << 20;

/// On this channel, the caller of a batch gets its answer.
pub type Ticket = oneshot::Sender<Result<Applied, ApplyError>>;

/// A host whose tickets are channels to the callers.
pub type LiveHost<M> = Host<M, Ticket>;

type Work<M> = Box<dyn FnOnce(&mut LiveHost<M>) -> Result<(), MachineError> + Send>;

enum Message<M> {
    Work { bytes: usize, work: Work<M> },
    Stop,
}

/// Result of the thread. The sender is dropped without a result if the thread panicked.
pub type Ended = oneshot::Receiver<Result<(), MachineError>>;

/// State that the thread shares with its callers.
#[derive(Default)]
struct Shared {
    queued_bytes: AtomicUsize,
    /// New work is refused.
    is_stopping: AtomicBool,
    /// The state machine can be used without `attach`.
    is_running: AtomicBool,
    panic: OnceLock<Panic>,
    panic_reported: Notify,
}

/// Sends calls to the thread of a state machine.
pub struct MachineHandle<M> {
    queue: SyncSender<Message<M>>,
    shared: Arc<Shared>,
}

impl<M> Clone for MachineHandle<M> {
    fn clone(&self) -> Self {
        MachineHandle { queue: self.queue.clone(), shared: Arc::clone(&self.shared) }
    }
}

impl<M: Machine> MachineHandle<M> {
    /// Queues work without blocking. `bytes` is the size of its request.
    ///
    /// # Errors
    /// [`AccessError::Busy`] or [`AccessError::Stopping`]. The work is not done.
    pub fn send(
        &self,
        bytes: usize,
        work: impl FnOnce(&mut LiveHost<M>) -> Result<(), MachineError> + Send + 'static,
    ) -> Result<(), AccessError> {
        if self.shared.is_stopping.load(Ordering::Acquire) {
            return Err(AccessError::Stopping);
        }
        let queued = self.shared.queued_bytes.fetch_add(bytes, Ordering::AcqRel);
        let sent = if queued + bytes > MAX_QUEUED_BYTES {
            Err(AccessError::Busy)
        } else {
            self.queue.try_send(Message::Work { bytes, work: Box::new(work) }).map_err(|error| {
                match error {
                    TrySendError::Full(_) => AccessError::Busy,
                    TrySendError::Disconnected(_) => AccessError::Stopping,
                }
            })
        };
        sent.inspect_err(|_| {
            self.shared.queued_bytes.fetch_sub(bytes, Ordering::AcqRel);
        })
    }

    /// Queues work when first polled, and returns its result.
    ///
    /// # Errors
    /// [`AccessError`]. After [`AccessError::Stopping`], the work may have been done.
    pub async fn ask<R: Send + 'static>(
        &self,
        bytes: usize,
        work: impl FnOnce(&mut LiveHost<M>) -> Result<R, MachineError> + Send + 'static,
    ) -> Result<R, AccessError> {
        let (reply, answer) = oneshot::channel();
        self.send(bytes, move |host| {
            // If the caller is gone, the work would only delay other calls.
            if !reply.is_closed() {
                drop(reply.send(work(host)?));
            }
            Ok(())
        })?;
        answer.await.map_err(|_gone| AccessError::Stopping)
    }

    /// Returns whether the state machine runs. If not, the next `attach` starts it.
    pub fn is_running(&self) -> bool {
        self.shared.is_running.load(Ordering::Acquire)
    }

    /// The panic that has ended the thread.
    pub(crate) fn panic(&self) -> Option<&Panic> {
        self.shared.panic.get()
    }

    /// Notified when raft is told about the panic.
    pub(crate) fn panic_reported(&self) -> &Notify {
        &self.shared.panic_reported
    }

    /// Refuses new work. The thread finishes the queued work, syncs, and ends.
    pub fn stop(&self) {
        self.shared.is_stopping.store(true, Ordering::Release);
        let queue = self.queue.clone();
        // Sending blocks while the queue is full, so it has its own thread. It fails only if the
        // state machine's thread has already ended.
        let waiter = thread::Builder::new().name("machine-stop".to_owned());
        drop(waiter.spawn(move || drop(queue.send(Message::Stop))));
    }
}

/// Starts the thread of a state machine.
///
/// # Errors
/// The operating system cannot create a thread.
pub fn spawn<M: Machine>(
    host: LiveHost<M>,
    policy: SyncPolicy,
) -> std::io::Result<(MachineHandle<M>, Ended)> {
    let (queue, messages) = mpsc::sync_channel(MAX_QUEUED_CALLS);
    let is_running = host.machine().is_running().into();
    let shared = Arc::new(Shared { is_running, ..Shared::default() });
    let (end, ended) = oneshot::channel();
    let worker = Worker {
        syncs: SyncTimer::new(policy, host.machine().applied().index),
        host,
        messages,
        shared: Arc::clone(&shared),
        check_due: None,
    };
    thread::Builder::new()
        .name("machine".to_owned())
        .spawn(move || drop(end.send(worker.run_and_record_panic())))?;
    Ok((MachineHandle { queue, shared }, ended))
}

/// Sends answers to the callers that still wait.
pub fn deliver(answers: ApplyAnswers<Ticket>) {
    for (ticket, answer) in answers {
        drop(ticket.send(answer));
    }
}

struct Worker<M> {
    host: LiveHost<M>,
    messages: Receiver<Message<M>>,
    shared: Arc<Shared>,
    syncs: SyncTimer,
    /// Time of the next check of an idle state machine.
    check_due: Option<Instant>,
}

impl<M: Machine> Worker<M> {
    fn run_and_record_panic(mut self) -> Result<(), MachineError> {
        catch_unwind(AssertUnwindSafe(|| self.run())).unwrap_or_else(|payload| {
            self.shared.panic.get_or_init(|| Panic::new(payload.as_ref(), &self.host));
            self.shared.is_running.store(false, Ordering::Release);
            // The `drop` of a state machine must see the panic, or it may save a half changed state.
            resume_unwind(payload)
        })
    }

    fn run(&mut self) -> Result<(), MachineError> {
        loop {
            match self.next_message() {
                Ok(Message::Work { bytes, work }) => {
                    self.shared.queued_bytes.fetch_sub(bytes, Ordering::AcqRel);
                    let done = work(&mut self.host);
                    self.recover(done)?;
                }
                Err(RecvTimeoutError::Timeout) => {}
                Ok(Message::Stop) | Err(RecvTimeoutError::Disconnected) => break,
            }
            let done = self.run_timers(Instant::now());
            self.recover(done)?;
        }
        let synced = self.host.sync();
        self.recover(synced)
    }

    fn recover(&mut self, outcome: Result<(), MachineError>) -> Result<(), MachineError> {
        let outcome = outcome.or_else(|error| self.host.recover(error));
        self.shared.is_running.store(self.host.machine().is_running(), Ordering::Release);
        outcome
    }

    fn next_message(&self) -> Result<Message<M>, RecvTimeoutError> {
        let due = [self.syncs.due(), self.check_due, self.host.next_expiry()];
        let wake_up = due.into_iter().flatten().min();
        match wake_up {
            Some(at) => self.messages.recv_timeout(at.saturating_duration_since(Instant::now())),
            None => self.messages.recv().map_err(|_gone| RecvTimeoutError::Disconnected),
        }
    }

    fn run_timers(&mut self, now: Instant) -> Result<(), MachineError> {
        deliver(self.host.expire(now));
        if self.check_due.is_none_or(|due| due <= now) {
            self.check_due = self.host.check()?.map(|pause| now + pause);
        }
        let applied_index = self.host.machine().applied().index;
        if self.syncs.is_due(applied_index, now) {
            self.host.sync()?;
            self.syncs.synced(applied_index);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests;
