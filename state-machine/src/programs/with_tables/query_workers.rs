//! Further processes of a program with tables, which answer its queries beside the commands.
//!
//! Each has one query at a time, so one that hangs is killed alone. Another process is started only
//! when all are busy, and all but the first end when they are not needed.
//!
//! Reports can keep all of them busy. So one *spare* worker then answers the queries of the other functions.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::path::PathBuf;
use std::sync::{Arc, Condvar, Mutex, PoisonError};
use std::time::{Duration, Instant};

use protocol::machine::versions::Version;
use protocol::tables::Invocation;
use tokio::sync::oneshot;

use crate::machine::tables::{QueryOutcome, TablesQuery, Unavailable};
use crate::machine::{Attachment, Bytes, MachineError};
use crate::os::mutex::locked;
use crate::programs::subprocess::error::without_output;
use crate::programs::subprocess::instance::successor::{self, Successor};
use crate::programs::subprocess::lock::{self, LOCK_FILE};
use crate::programs::subprocess::processes::spawn;
use crate::programs::subprocess::recycling::WorkerSlot;
use crate::programs::subprocess::{Instance, Launcher, Open, ProgramError};
use crate::tables::{Broken, Database, Reader, query_failed};

/// More than `raft` sends at a time.
const MAX_JOBS: usize = 64;
const IDLE_LIMIT: Duration = Duration::from_mins(1);
/// Until then, an idle process is looked at so often, because its last query may have leaked.
const IDLE_LOOK: Duration = Duration::from_secs(2);
/// As many queries as `raft` sends at a time.
pub(crate) const MAX_QUERY_WORKERS: usize = 16;
/// The number of the spare worker. It helps when each other worker has had its query for [`LONG_QUERY`].
const SPARE: usize = MAX_QUERY_WORKERS;
const LONG_QUERY: Duration = Duration::from_millis(250);
/// In the directory of a worker.
const SUCCESSOR: &str = "next";

pub(crate) struct QueryWorkers<L: Launcher> {
    /// Has a directory for each worker.
    directory: PathBuf,
    open: Arc<Open<L>>,
    most: usize,
    shared: Arc<Shared>,
}

pub(super) struct Job {
    pub(super) query: TablesQuery,
    pub(super) database: Arc<Database>,
    pub(super) owner: Attachment,
    pub(super) version: Option<Version>,
    /// Until then, it waits for migrations.
    pub(super) patience: Instant,
    pub(super) reply: oneshot::Sender<QueryOutcome>,
}

#[derive(Default)]
struct Shared {
    queue: Mutex<Queue>,
    /// One for each worker.
    wakers: [Condvar; SPARE + 1],
}

#[derive(Default)]
struct Queue {
    jobs: VecDeque<Job>,
    /// Number of threads, without the spare one.
    workers: usize,
    has_spare: bool,
    idle: BTreeSet<usize>,
    /// The query of each busy worker, and since when it has that.
    busy: BTreeMap<usize, (Bytes, Instant)>,
    is_closed: bool,
}

/// A thread, and its process.
struct Worker<L: Launcher> {
    number: usize,
    directory: PathBuf,
    open: Arc<Open<L>>,
    process: Option<(Instance<L>, Reader)>,
}

impl Queue {
    fn take_job(&mut self, worker: usize) -> Option<Job> {
        let at = if worker == SPARE { self.job_behind_reports()? } else { 0 };
        let job = self.jobs.remove(at)?;
        self.idle.remove(&worker);
        self.busy.insert(worker, (job.query.bytes.clone(), Instant::now()));
        Some(job)
    }

    /// Returns the place of a job that would wait only for the long queries of other functions.
    fn job_behind_reports(&self) -> Option<usize> {
        let long = self.busy.values().filter(|(_, since)| since.elapsed() >= LONG_QUERY);
        let reports: Vec<_> = long.map(|(query, _)| function_of(query)).collect();
        if reports.len() < self.workers {
            return None;
        }
        self.jobs.iter().position(|job| !reports.contains(&function_of(&job.query.bytes)))
    }
}

fn function_of(query: &[u8]) -> Option<&str> {
    Invocation::parse(query).ok().map(|invocation| invocation.name)
}

impl<L: Launcher> QueryWorkers<L> {
    /// Ends the processes that a killed `state-machine` has left behind.
    pub(crate) fn new(directory: PathBuf, open: Arc<Open<L>>, most: usize) -> Self {
        let workers = Self { directory, open, most, shared: Arc::default() };
        workers.kill_all();
        workers
    }

    fn kill_all(&self) {
        for number in 0..=SPARE {
            let directory = self.directory.join(number.to_string());
            lock::end_holder(&directory.join(LOCK_FILE));
            successor::end_leftovers(&directory.join(SUCCESSOR));
        }
    }

    fn add_worker(&self, number: usize) -> Result<(), ProgramError> {
        let shared = Arc::clone(&self.shared);
        let directory = self.directory.join(number.to_string());
        let open = Arc::clone(&self.open);
        spawn("queries", move || Worker { number, directory, open, process: None }.work(&shared))
    }

    pub(super) fn send(&self, job: Job) {
        let mut queue = locked(&self.shared.queue);
        queue.jobs.retain(|job| !job.reply.is_closed());
        if queue.jobs.len() >= MAX_JOBS {
            return drop(
                job.reply.send(Err(Unavailable("too many queries are waiting".to_owned()))),
            );
        }
        // The first idle one, so that the processes of the later ones can end.
        if let Some(number) = queue.idle.pop_first() {
            self.shared.wakers[number].notify_one();
        } else if queue.workers < self.most {
            match self.add_worker(queue.workers) {
                Ok(()) => queue.workers += 1,
                Err(error) if queue.workers == 0 => {
                    return drop(job.reply.send(Err(Unavailable(error.to_string()))));
                }
                Err(_others_will_do_it) => {}
            }
        } else {
            queue.has_spare = queue.has_spare || self.add_worker(SPARE).is_ok();
            self.shared.wakers[SPARE].notify_one();
        }
        queue.jobs.push_back(job);
    }
}

impl<L: Launcher> Drop for QueryWorkers<L> {
    fn drop(&mut self) {
        locked(&self.shared.queue).is_closed = true;
        self.shared.wakers.iter().for_each(Condvar::notify_one);
        self.kill_all();
    }
}

/// Returns the answer to a query whose process has ended for this reason.
fn lost(reason: &str) -> QueryOutcome {
    // Only the last output of the process tells, in the words of its runtime.
    if reason.to_ascii_lowercase().contains("address already in use") {
        // It would be the same at each try, and on each node.
        return Ok(query_failed(
            "the program listens on a port, and its further processes for queries cannot have that, too (EADDRINUSE). \
             Put the web server into a file of its own, and name that as `web` in outrigger.toml",
        ));
    }
    Err(Unavailable(without_output(reason).to_owned()))
}

impl<L: Launcher> Worker<L> {
    fn work(mut self, shared: &Shared) {
        let mut idle_since = Instant::now();
        let mut queue = locked(&shared.queue);
        while !queue.is_closed {
            if let Some(job) = queue.take_job(self.number) {
                drop(queue);
                let answer = self.answer(&job).unwrap_or_else(|error| lost(&error.to_string()));
                idle_since = Instant::now();

                // Before the answer: the next query of its client must not start another process.
                queue = locked(&shared.queue);
                queue.busy.remove(&self.number);
                drop(job.reply.send(answer));
                continue;
            }

            if self.number != SPARE {
                queue.idle.insert(self.number);
            }
            // Jobs wait only for the spare worker, which must see when the queries before them have become long.
            let pause = match (queue.jobs.is_empty(), idle_since.elapsed() < IDLE_LIMIT) {
                (false, _) => LONG_QUERY / 5,
                (true, true) => IDLE_LOOK,
                (true, false) => IDLE_LIMIT,
            };
            let waker = &shared.wakers[self.number];
            let waited;
            (queue, waited) =
                waker.wait_timeout(queue, pause).unwrap_or_else(PoisonError::into_inner);
            if waited.timed_out() {
                drop(queue);
                self.rest(idle_since.elapsed());
                queue = locked(&shared.queue);
            }
        }
        drop(queue);
    }

    /// Looks after a process that has had no query for this time.
    fn rest(&mut self, idle: Duration) {
        let is_needless = idle >= IDLE_LIMIT && self.number > 0;
        self.process.take_if(|(program, _)| is_needless || program.check().is_err());
        if let Some((_, reader)) = self.process.as_mut().filter(|_| idle >= IDLE_LIMIT) {
            reader.disconnect();
        }
    }

    /// Returns a process that can take this job: the present one, its successor, or a new one.
    fn process_for(&mut self, job: &Job) -> Result<(Instance<L>, Reader), MachineError> {
        if let Some((mut program, reader)) = self.process.take()
            && program.version() == job.version
            && program.check().is_ok()
        {
            return Ok((program, reader));
        }

        let slot = WorkerSlot::QueryWorker(self.number);
        let successor =
            Successor::new(slot, &self.directory.join(SUCCESSOR), Arc::clone(&self.open));
        let mut program = (self.open)(&self.directory, job.version)?.with_successor(successor);
        program.start(&job.owner)?;
        Ok((program, Reader::new(Arc::clone(&job.database), job.owner.cluster)))
    }

    fn answer(&mut self, job: &Job) -> Result<QueryOutcome, MachineError> {
        let (mut program, mut reader) = self.process_for(job)?;
        let no_tables = || MachineError::Program("the program has no tables any more".to_owned());
        let declaration = program.declaration().ok_or_else(no_tables)?;
        match reader.answer((&program, declaration), &job.query, job.patience) {
            Ok(result) => {
                self.process = Some((program, reader));
                Ok(result)
            }
            Err(broken) => {
                // Kills the process.
                program.recover(MachineError::Program(format!("in a query: {broken}")))?;
                let is_to_blame = !matches!(broken, Broken::Other(_));
                Ok(if is_to_blame {
                    Ok(query_failed(broken.to_string()))
                } else {
                    lost(&broken.to_string())
                })
            }
        }
    }
}
