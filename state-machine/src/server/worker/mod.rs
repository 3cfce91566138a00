//! The thread of a state machine, and its bounded queue.
//!
//! State machines block on their storage, so each has its own thread. Callers send closures, which
//! run on that thread in the order in which they were sent. So a query sees every batch that was
//! sent before it.
//!
//! While the queue is empty, a [quick](Machine::is_quick) state machine does small work on the
//! thread of the caller. An idle processor needs longer to wake up than such work takes.
//!
//! Between two closures, the thread syncs applied entries when they are due, and refuses batches
//! that waited too long for the entries before them.

mod panic;
mod sync_timer;

use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, SyncSender, TrySendError};
use std::sync::{Arc, Mutex, OnceLock, Weak};
use std::thread;
use std::time::{Duration, Instant};

use protocol::machine::{AccessError, Applied, ApplyError};
use tokio::sync::{Notify, oneshot};

pub(crate) use self::panic::{Panic, panic_text};
pub use self::sync_timer::SyncPolicy;
use self::sync_timer::SyncTimer;
use crate::machine::hosted::Hosted;
use crate::machine::{Machine, MachineError};
use crate::os::mutex::locked;
use crate::server::host::{ApplyAnswers, Host};

/// Maximum number of queued calls.
pub(crate) const MAX_QUEUED_CALLS: usize = 1024;

/// Maximum total size of queued requests (64 MiB).
pub const MAX_QUEUED_BYTES: usize = 64 << 20;

/// A state machine is checked after this time without work, even if it has not asked for that.
const IDLE_CHECK: Duration = Duration::from_secs(1);

/// Larger requests always go to the thread, so that the next one can be read meanwhile.
const MAX_QUICK_BYTES: usize = 128 << 10;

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
    /// Work that the thread has not begun. It counts down while it has the lock of the [`Worker`].
    queued_calls: AtomicUsize,
    /// New work is refused.
    is_stopping: AtomicBool,
    /// The state machine can be used without `attach`.
    is_running: AtomicBool,
    panic: OnceLock<Panic>,
    panic_reported: Notify,
}

impl Shared {
    fn dequeued(&self, bytes: usize) {
        self.queued_bytes.fetch_sub(bytes, Ordering::AcqRel);
        self.queued_calls.fetch_sub(1, Ordering::AcqRel);
    }
}

/// Sends calls to the thread of a state machine.
pub struct MachineHandle<M> {
    queue: SyncSender<Message<M>>,
    shared: Arc<Shared>,
    worker: Weak<Mutex<Option<Worker<M>>>>,
}

impl<M> Clone for MachineHandle<M> {
    fn clone(&self) -> Self {
        let (queue, worker) = (self.queue.clone(), Weak::clone(&self.worker));
        MachineHandle { queue, shared: Arc::clone(&self.shared), worker }
    }
}

impl<M: Hosted> MachineHandle<M> {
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
        self.enqueue(bytes, Box::new(work))
    }

    /// Like [`MachineHandle::send`], but does the work at once if it is quick, and none is before it.
    pub(crate) fn run_or_send(
        &self,
        bytes: usize,
        work: impl FnOnce(&mut LiveHost<M>) -> Result<(), MachineError> + Send + 'static,
    ) -> Result<(), AccessError> {
        self.run_if(|_| true, bytes, work)
    }

    /// Like [`MachineHandle::run_or_send`], for work that is quick only in some states.
    pub(crate) fn run_if(
        &self,
        is_quick: impl FnOnce(&dyn Machine) -> bool,
        bytes: usize,
        work: impl FnOnce(&mut LiveHost<M>) -> Result<(), MachineError> + Send + 'static,
    ) -> Result<(), AccessError> {
        let slot = self.worker.upgrade().filter(|_| bytes <= MAX_QUICK_BYTES);
        let mut locked = slot.as_ref().and_then(|slot| slot.try_lock().ok());
        let worker = locked.as_mut().and_then(|locked| locked.as_mut());
        let Some(worker) = worker.filter(|it| it.can_be_borrowed() && is_quick(it.host.machine()))
        else {
            drop(locked);
            return self.send(bytes, work);
        };
        worker.failure = match catch_unwind(AssertUnwindSafe(|| work(&mut worker.host))) {
            Ok(Ok(())) if !worker.has_earlier_timer() => return Ok(()),
            Ok(Ok(())) => None,
            Ok(Err(error)) => Some(Box::new(move |_| Err(error))),
            Err(panic) => Some(Box::new(move |_| resume_unwind(panic))),
        };
        // Only the thread handles timers and failures. If its queue is full, it is awake.
        let _ = self.enqueue(0, Box::new(|_| Ok(())));
        Ok(())
    }

    fn enqueue(&self, bytes: usize, work: Work<M>) -> Result<(), AccessError> {
        let queued = self.shared.queued_bytes.fetch_add(bytes, Ordering::AcqRel);
        self.shared.queued_calls.fetch_add(1, Ordering::AcqRel);
        let sent = if queued + bytes > MAX_QUEUED_BYTES {
            Err(AccessError::Busy)
        } else {
            self.queue.try_send(Message::Work { bytes, work }).map_err(|error| match error {
                TrySendError::Full(_) => AccessError::Busy,
                TrySendError::Disconnected(_) => AccessError::Stopping,
            })
        };
        sent.inspect_err(|_| self.shared.dequeued(bytes))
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
pub fn spawn<M: Hosted>(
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
        shared: Arc::clone(&shared),
        check_due: None,
        wakes_at: None,
        failure: None,
    };
    let slot = Arc::new(Mutex::new(Some(worker)));
    let worker = Arc::downgrade(&slot);
    thread::Builder::new()
        .name("machine".to_owned())
        .spawn(move || drop(end.send(run_and_record_panic(&slot, messages))))?;
    Ok((MachineHandle { queue, shared, worker }, ended))
}

/// Sends answers to the callers that still wait.
pub fn deliver(answers: ApplyAnswers<Ticket>) {
    for (ticket, answer) in answers {
        drop(ticket.send(answer));
    }
}

struct Worker<M> {
    host: LiveHost<M>,
    shared: Arc<Shared>,
    syncs: SyncTimer,
    /// Time of the next check of an idle state machine.
    check_due: Option<Instant>,
    /// When the thread wakes up without a message.
    wakes_at: Option<Instant>,
    /// Repeats an error or a panic of work on the thread of a caller, before anything else is done.
    failure: Option<Work<M>>,
}

/// The lock is free only while the thread waits for a message. At its end, the slot is empty.
fn run_and_record_panic<M: Hosted>(
    slot: &Mutex<Option<Worker<M>>>,
    messages: Receiver<Message<M>>,
) -> Result<(), MachineError> {
    let ended = catch_unwind(AssertUnwindSafe(|| run(slot, &messages)));
    let worker = locked(slot).take();
    ended.unwrap_or_else(|payload| {
        if let Some(Worker { host, shared, .. }) = &worker {
            shared.panic.get_or_init(|| Panic::new(payload.as_ref(), host));
            shared.is_running.store(false, Ordering::Release);
        }
        drop(messages);
        // The `drop` of a state machine must see the panic, or it may save a half changed state.
        resume_unwind(payload)
    })
}

fn run<M: Hosted>(
    slot: &Mutex<Option<Worker<M>>>,
    messages: &Receiver<Message<M>>,
) -> Result<(), MachineError> {
    let mut wakes_at: Option<Instant> = None;
    loop {
        let pause = wakes_at.map_or(IDLE_CHECK, |at| at.saturating_duration_since(Instant::now()));
        let message = messages.recv_timeout(pause);
        let mut guard = locked(slot);
        let Some(worker) = guard.as_mut() else { return Ok(()) };
        let goes_on = worker.handle(message);
        if !matches!(goes_on, Ok(true)) {
            worker.shared.is_stopping.store(true, Ordering::Release);
            return goes_on.map(drop);
        }
        wakes_at = worker.wakes_at;
    }
}

impl<M: Hosted> Worker<M> {
    /// Returns whether the thread goes on.
    fn handle(
        &mut self,
        message: Result<Message<M>, RecvTimeoutError>,
    ) -> Result<bool, MachineError> {
        if let Some(failure) = self.failure.take() {
            let failed = failure(&mut self.host);
            self.recover(failed)?;
        }
        match message {
            Ok(Message::Work { bytes, work }) => {
                self.shared.dequeued(bytes);
                let done = work(&mut self.host);
                self.recover(done)?;
            }
            Err(RecvTimeoutError::Timeout) => {}
            Ok(Message::Stop) | Err(RecvTimeoutError::Disconnected) => {
                let synced = self.host.sync();
                return self.recover(synced).map(|()| false);
            }
        }
        let done = self.run_timers(Instant::now());
        self.recover(done)?;
        self.wakes_at = self.next_timer();
        Ok(true)
    }

    fn can_be_borrowed(&self) -> bool {
        self.failure.is_none()
            && self.shared.queued_calls.load(Ordering::Acquire) == 0
            && !self.shared.is_stopping.load(Ordering::Acquire)
            && self.host.machine().is_quick()
    }

    /// Whether work has made a timer necessary before the thread wakes up.
    fn has_earlier_timer(&mut self) -> bool {
        self.syncs.is_due(self.host.machine().applied().index, Instant::now())
            || self.next_timer() != self.wakes_at
    }

    fn recover(&mut self, outcome: Result<(), MachineError>) -> Result<(), MachineError> {
        let outcome = outcome.or_else(|error| self.host.recover(error));
        self.shared.is_running.store(self.host.machine().is_running(), Ordering::Release);
        outcome
    }

    fn next_timer(&self) -> Option<Instant> {
        [self.syncs.due(), self.check_due, self.host.next_expiry()].into_iter().flatten().min()
    }

    fn run_timers(&mut self, now: Instant) -> Result<(), MachineError> {
        deliver(self.host.expire(now));
        let applied_index = self.host.machine().applied().index;
        if self.syncs.is_due(applied_index, now) {
            self.host.begin_sync()?;
            self.syncs.synced(applied_index);
        }
        if self.check_due.is_none_or(|due| due <= now) {
            self.check_due = self.host.check()?.map(|pause| now + pause);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests;
