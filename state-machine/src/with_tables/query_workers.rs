//! Further processes of a program with tables, which answer its queries beside the commands.
//!
//! Each has one query at a time, so one that hangs is killed alone. Another process is started only
//! when all are busy, and all but the first end when they are not needed.

use std::collections::{BTreeSet, VecDeque};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Condvar, Mutex, PoisonError};
use std::time::{Duration, Instant};

use protocol::machine::versions::Version;
use tokio::sync::oneshot;

use crate::machine::{Attachment, Bytes, CommandResult, MachineError};
use crate::mutex::locked;
use crate::program::error::without_output;
use crate::program::lock::{self, LOCK_FILE};
use crate::program::processes::spawn;
use crate::program::{Instance, Launcher, Open};
use crate::settings::MAX_QUERY_WORKERS;
use crate::tables::{Broken, Database, Reader, query_failed, unavailable};

/// More than `raft` sends at a time.
const MAX_JOBS: usize = 64;
const IDLE_LIMIT: Duration = Duration::from_mins(1);

pub(crate) struct QueryWorkers<L: Launcher> {
    /// Has a directory for each worker.
    directory: PathBuf,
    open: Arc<Open<L>>,
    most: usize,
    shared: Arc<Shared>,
}

pub(super) struct Job {
    pub(super) query: Bytes,
    pub(super) time_ms: u64,
    pub(super) database: Arc<Database>,
    pub(super) owner: Attachment,
    pub(super) version: Option<Version>,
    /// Until then, it waits for migrations.
    pub(super) patience: Instant,
    pub(super) reply: oneshot::Sender<CommandResult>,
}

#[derive(Default)]
struct Shared {
    queue: Mutex<Queue>,
    /// One for each worker.
    wakers: [Condvar; MAX_QUERY_WORKERS],
}

#[derive(Default)]
struct Queue {
    jobs: VecDeque<Job>,
    /// Number of threads. Each owns at most one process.
    workers: usize,
    idle: BTreeSet<usize>,
    is_closed: bool,
}

impl<L: Launcher> QueryWorkers<L> {
    /// Ends the processes that a killed `state-machine` has left behind.
    pub(crate) fn new(directory: PathBuf, open: Arc<Open<L>>, most: usize) -> Self {
        let workers = Self { directory, open, most, shared: Arc::default() };
        workers.kill_all();
        workers
    }

    fn kill_all(&self) {
        for number in 0..MAX_QUERY_WORKERS {
            lock::end_holder(&self.directory.join(number.to_string()).join(LOCK_FILE));
        }
    }

    pub(super) fn send(&self, job: Job) {
        let mut queue = locked(&self.shared.queue);
        queue.jobs.retain(|job| !job.reply.is_closed());
        if queue.jobs.len() >= MAX_JOBS {
            return drop(job.reply.send(unavailable("too many queries are waiting")));
        }
        // The first idle one, so that the processes of the later ones can end.
        if let Some(number) = queue.idle.pop_first() {
            self.shared.wakers[number].notify_one();
        } else if queue.workers < self.most {
            let (shared, open, number) =
                (Arc::clone(&self.shared), Arc::clone(&self.open), queue.workers);
            let directory = self.directory.join(number.to_string());
            match spawn("queries", move || work(&shared, number, &directory, &*open)) {
                Ok(()) => queue.workers += 1,
                Err(error) if number == 0 => {
                    return drop(job.reply.send(unavailable(error.to_string())));
                }
                Err(_others_will_do_it) => {}
            }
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

fn work<L: Launcher>(shared: &Shared, number: usize, directory: &Path, open: &Open<L>) {
    let (mut process, mut queue) = (None, locked(&shared.queue));
    while !queue.is_closed {
        if let Some(job) = queue.jobs.pop_front() {
            queue.idle.remove(&number);
            drop(queue);
            let answer = answer(&mut process, &job, directory, open);
            // Before the answer: the next query of its client must not start another process.
            queue = locked(&shared.queue);
            drop(job.reply.send(answer.unwrap_or_else(|error| {
                unavailable(without_output(&error.to_string()).to_owned())
            })));
            continue;
        }
        queue.idle.insert(number);
        let waited;
        (queue, waited) = shared.wakers[number]
            .wait_timeout(queue, IDLE_LIMIT)
            .unwrap_or_else(PoisonError::into_inner);
        if waited.timed_out() && number > 0 && process.is_some() {
            drop(queue);
            process = None;
            queue = locked(&shared.queue);
        } else if waited.timed_out()
            && let Some((_, reader)) = &mut process
        {
            reader.disconnect();
        }
    }
    drop(queue);
}

fn answer<L: Launcher>(
    process: &mut Option<(Instance<L>, Reader)>,
    job: &Job,
    directory: &Path,
    open: &Open<L>,
) -> Result<CommandResult, MachineError> {
    let fits =
        |(it, _): &mut (Instance<L>, Reader)| it.version() == job.version && it.check().is_ok();
    let (mut program, mut reader) = if let Some(process) = process.take_if(fits) {
        process
    } else {
        *process = None;
        let mut program = open(directory, job.version)?;
        program.start(&job.owner)?;
        (program, Reader::new(Arc::clone(&job.database), job.owner.cluster))
    };
    let no_tables = || MachineError::Program("the program has no tables any more".to_owned());
    let declaration = program.declaration().ok_or_else(no_tables)?;
    match reader.answer((&program, declaration), &job.query, job.time_ms, job.patience) {
        Ok(result) => {
            *process = Some((program, reader));
            Ok(result)
        }
        Err(broken) => {
            // Kills the process.
            program.recover(MachineError::Program(format!("in a query: {broken}")))?;
            let is_to_blame = !matches!(broken, Broken::Other(_));
            Ok(if is_to_blame {
                query_failed(broken.to_string())
            } else {
                unavailable(broken.to_string())
            })
        }
    }
}
