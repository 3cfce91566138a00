//! The thread that owns the log.
//!
//! Requests queue up while a sync runs. Then the thread takes all of them, writes and syncs once,
//! and reports the last batch. So the batch size adapts to the load, without a timer.
//!
//! [`Writer::submit`] never blocks, and the queue has no limit of its own. The callers limit the
//! data in flight: the leader by uncommitted bytes, a follower by appends in flight.

use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use super::{Durable, ReadError, Wal, WriteError};
use crate::consensus::{BatchNo, Entry, HardState, Index, LogId, Persist, SnapshotMeta};

/// Reports of the thread. For each set of queued requests, `Synced` comes first. The answers follow
/// in the order of the questions.
#[derive(Debug)]
pub enum WalEvent {
    /// All batches up to `batch` are durable.
    Synced {
        /// Last durable batch.
        batch: BatchNo,
        /// Term and vote on disk.
        hard_state: HardState,
        /// End of the log on disk.
        last: LogId,
        /// Time and size of the write.
        cost: SyncCost,
    },
    /// Answer to [`Writer::fetch`].
    Fetched {
        /// Repeated from the request.
        token: u64,
        /// The requested entries.
        entries: Result<Vec<Entry>, ReadError>,
    },
    /// Answer to [`Writer::compaction_index`]: the highest index that may be compacted.
    CompactionIndex(Index),
    /// Answer to [`Writer::weigh`]: size of the entries as records on disk, in bytes.
    Weighed(u64),
    /// The log has failed and the thread has ended. Restart the process. This is the last event.
    Failed(WriteError),
}

/// Cost of one write and sync.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SyncCost {
    /// Duration of the write and the sync.
    pub took: Duration,
    /// Number of entries.
    pub entries: usize,
    /// Size of the entries as records on disk, in bytes.
    pub entry_bytes: u64,
    /// Size of all segment files after the write, in bytes.
    pub disk_bytes: u64,
}

/// Handle of the log thread. After a drop, the thread still finishes all submitted requests.
/// [`Writer::close`] also waits for them.
pub struct Writer {
    shared: Arc<Shared>,
    thread: Option<JoinHandle<()>>,
}

#[derive(Default)]
struct Shared {
    mailbox: Mutex<Mailbox>,
    filled: Condvar,
}

#[derive(Default)]
struct Mailbox {
    requests: Vec<Request>,
    errands: Vec<Errand>,
    /// No more requests will arrive.
    closed: bool,
    /// The thread has ended and takes no more requests.
    ended: bool,
}

type Errand = Box<dyn FnOnce(&mut Wal) -> Result<(), WriteError> + Send>;

/// Lets another task than the pipeline use the log, between two batches.
#[derive(Clone)]
pub(crate) struct Errands(Arc<Shared>);

impl std::fmt::Debug for Errands {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Errands").finish_non_exhaustive()
    }
}

impl Errands {
    /// Returns `None` if the log has failed, or is closed.
    pub(crate) async fn run<T: Send + 'static>(
        &self,
        work: fn(&mut Wal) -> Result<T, WriteError>,
    ) -> Option<T> {
        let (reply, outcome) = tokio::sync::oneshot::channel();
        {
            let mut mailbox = self.0.mailbox();
            (!mailbox.ended).then_some(())?;
            mailbox.errands.push(Box::new(move |wal| work(wal).map(|it| drop(reply.send(it)))));
        }
        self.0.filled.notify_one();
        outcome.await.ok()
    }
}

/// Request to the log thread.
#[derive(Clone, Debug)]
pub enum Request {
    /// See [`Writer::submit`].
    Persist(Persist),
    /// See [`Writer::compact`].
    Compact(SnapshotMeta),
    /// Answered when all earlier batches are durable.
    Ask(Question),
}

/// Question to the log thread.
#[derive(Clone, Copy, Debug)]
pub enum Question {
    /// See [`Writer::fetch`].
    Fetch {
        /// Repeated in the answer.
        token: u64,
        /// First index.
        from: Index,
        /// Last index, inclusive.
        to: Index,
        /// Maximum size of the answer, in bytes.
        max_bytes: usize,
    },
    /// See [`Writer::compaction_index`].
    CompactionIndex {
        /// Last entry of the range.
        index: Index,
        /// Size of the entries to keep, in bytes.
        keep_bytes: u64,
    },
    /// See [`Writer::weigh`].
    Weigh {
        /// Only entries after this index are included.
        after: Index,
    },
}

impl Writer {
    /// Starts the thread. `on_event` runs on that thread: it must be fast and must not panic.
    ///
    /// # Errors
    /// If the operating system cannot create a thread.
    pub fn spawn(wal: Wal, on_event: Box<dyn FnMut(WalEvent) + Send>) -> std::io::Result<Self> {
        let shared = Arc::new(Shared::default());
        let mut thread = Thread { worker: Worker::new(wal, on_event), shared: Arc::clone(&shared) };
        let thread =
            std::thread::Builder::new().name("wal".to_owned()).spawn(move || thread.run())?;
        Ok(Self { shared, thread: Some(thread) })
    }

    /// Submits a batch; [`WalEvent::Synced`] follows. Never blocks.
    pub fn submit(&self, persist: Persist) {
        self.send(Request::Persist(persist));
    }

    /// Like [`Self::submit`]. The batches share one sync.
    pub(crate) fn submit_all(&self, batches: Vec<Persist>) {
        self.send_all(batches.into_iter().map(Request::Persist));
    }

    /// Requests the entries `from ..= to`, as in [`Wal::read`], after all batches submitted so far.
    /// Never blocks.
    pub fn fetch(&self, token: u64, from: Index, to: Index, max_bytes: usize) {
        self.send(Request::Ask(Question::Fetch { token, from, to, max_bytes }));
    }

    /// Asks how far the log may be compacted, as in [`Wal::compaction_index`]. The answer is
    /// [`WalEvent::CompactionIndex`]. Never blocks.
    pub fn compaction_index(&self, index: Index, keep_bytes: u64) {
        self.send(Request::Ask(Question::CompactionIndex { index, keep_bytes }));
    }

    /// Asks for the size of the entries after index `after`, as in [`Wal::bytes_after`].
    /// [`WalEvent::Weighed`] is the answer. Never blocks.
    pub fn weigh(&self, after: Index) {
        self.send(Request::Ask(Question::Weigh { after }));
    }

    /// Makes the log begin after `base`, as in [`Wal::compact`]. Earlier batches are written first.
    pub fn compact(&self, base: SnapshotMeta) {
        self.send(Request::Compact(base));
    }

    /// Waits until all submitted requests are done, and ends the thread.
    ///
    /// # Panics
    /// If the thread panicked.
    pub fn close(mut self) {
        self.shut();
        if let Some(Err(panic)) = self.thread.take().map(JoinHandle::join) {
            resume_unwind(panic);
        }
    }

    pub(crate) fn errands(&self) -> Errands {
        Errands(Arc::clone(&self.shared))
    }

    fn send(&self, request: Request) {
        self.send_all([request]);
    }

    fn send_all(&self, requests: impl IntoIterator<Item = Request>) {
        let mut mailbox = self.shared.mailbox();
        if !mailbox.ended {
            mailbox.requests.extend(requests);
            // Otherwise the thread would wake up, only to wait for this lock.
            drop(mailbox);
            self.shared.filled.notify_one();
        }
    }

    fn shut(&self) {
        self.shared.mailbox().closed = true;
        self.shared.filled.notify_one();
    }
}

impl Drop for Writer {
    fn drop(&mut self) {
        self.shut();
    }
}

impl Shared {
    fn mailbox(&self) -> MutexGuard<'_, Mailbox> {
        // No code panics while it holds this lock.
        self.mailbox.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Waits for requests and takes all of them. Returns false after the last one.
    fn drain(&self, into: &mut Vec<Request>, errands: &mut Vec<Errand>) -> bool {
        let is_idle =
            |it: &mut Mailbox| it.requests.is_empty() && it.errands.is_empty() && !it.closed;
        let mut mailbox =
            self.filled.wait_while(self.mailbox(), is_idle).unwrap_or_else(PoisonError::into_inner);
        std::mem::swap(&mut mailbox.requests, into);
        std::mem::swap(&mut mailbox.errands, errands);
        !into.is_empty() || !errands.is_empty()
    }
}

/// State of the log thread.
struct Thread {
    worker: Worker,
    shared: Arc<Shared>,
}

impl Thread {
    fn run(&mut self) {
        let result = catch_unwind(AssertUnwindSafe(|| self.run_until_error()));
        let mut mailbox = self.shared.mailbox();
        mailbox.ended = true;
        mailbox.requests.clear();
        mailbox.errands.clear();
        drop(mailbox);
        match result {
            Ok(Ok(())) => {}
            Ok(Err(error)) => (self.worker.on_event)(WalEvent::Failed(error)),
            Err(panic) => {
                (self.worker.on_event)(WalEvent::Failed(WriteError::Panicked));
                resume_unwind(panic);
            }
        }
    }

    fn run_until_error(&mut self) -> Result<(), WriteError> {
        let (mut requests, mut errands) = (Vec::new(), Vec::new());
        while self.shared.drain(&mut requests, &mut errands) {
            self.worker.work(requests.drain(..))?;
            errands.drain(..).try_for_each(|errand| errand(&mut self.worker.wal))?;
        }
        Ok(())
    }
}

/// Owns the log: writes the queued requests, syncs once and reports. Simulators call it without a
/// thread.
pub struct Worker {
    wal: Wal,
    on_event: Box<dyn FnMut(WalEvent) + Send>,
    /// Batches for the next append. Reused to keep its capacity.
    batches: Vec<Persist>,
}

impl Worker {
    /// Takes an open log. Calls `on_event` for each report.
    pub fn new(wal: Wal, on_event: Box<dyn FnMut(WalEvent) + Send>) -> Self {
        Self { wal, on_event, batches: Vec::new() }
    }

    /// Read access to the log.
    pub fn wal(&self) -> &Wal {
        &self.wal
    }

    /// Processes the queued requests: one write and one sync for all batches, or several if there
    /// are compactions between them. Then answers the questions.
    ///
    /// # Errors
    /// The log has failed. The caller must report it.
    pub fn work(&mut self, requests: impl Iterator<Item = Request>) -> Result<(), WriteError> {
        let mut questions = Vec::new();
        for request in requests {
            match request {
                Request::Persist(persist) => self.batches.push(persist),
                Request::Compact(base) => {
                    self.sync()?;
                    self.wal.compact(&base)?;
                }
                Request::Ask(question) => questions.push(question),
            }
        }
        self.sync()?;
        for question in questions {
            let answer = self.answer(question);
            (self.on_event)(answer);
        }
        Ok(())
    }

    fn answer(&mut self, question: Question) -> WalEvent {
        match question {
            Question::Fetch { token, from, to, max_bytes } => {
                WalEvent::Fetched { token, entries: self.wal.read(from, to, max_bytes) }
            }
            Question::CompactionIndex { index, keep_bytes } => {
                WalEvent::CompactionIndex(self.wal.compaction_index(index, keep_bytes))
            }
            Question::Weigh { after } => WalEvent::Weighed(self.wal.bytes_after(after)),
        }
    }

    fn sync(&mut self) -> Result<(), WriteError> {
        if self.batches.is_empty() {
            return Ok(());
        }
        let begun = Instant::now();
        let Durable { batch, hard_state, last } = self.wal.append(&self.batches)?;
        let took = begun.elapsed();
        let entries = self.batches.iter().map(|batch| batch.append.len()).sum();
        let before = Index(last.index.0.saturating_sub(entries as u64));
        let cost = SyncCost {
            took,
            entries,
            entry_bytes: self.wal.bytes_after(before),
            disk_bytes: self.wal.disk_bytes(),
        };
        self.batches.clear();
        (self.on_event)(WalEvent::Synced { batch, hard_state, last, cost });
        Ok(())
    }
}
