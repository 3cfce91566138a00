//! Further processes of a program with tables, each of which performs many effects at a time.
//!
//! ```text
//!  jobs ─▶ a pool: one thread ── begin ──▶ ┌─────────┐
//!                     ▲                    │ program │
//!                     └── a reader ◀───────└─────────┘  answers, in any order
//! ```
//!
//! All functions begin in one common process, which saves memory. If that process dies, nothing tells which function is to
//! blame. So its attempts use up no try, and each of their functions gets a pool of its own, where a further death is its own.

mod pool;
mod queues;

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::mpsc::{self, Receiver, SyncSender};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use protocol::machine::versions::Version;

use self::pool::{News, WorkerPool};
use super::error::ProgramError;
use super::instance::Open;
use super::job::{Ended, Job, Limits, Reach, Stop};
use super::launcher::Launcher;
use super::lock::{self, LOCK_FILE};
use super::processes::spawn;
use crate::machine::Position;
use crate::os::mutex::locked;

const QUEUED_NEWS: usize = 16 << 10;
/// Time for the processes to end, at a stop or before a handover.
const STOP_LIMIT: Duration = Duration::from_secs(2);
/// The directory of the files of [`Stop`].
const STOPS: &str = "stops";

/// The functions that have a pool of their own.
type Apart = Arc<Mutex<BTreeSet<String>>>;

pub(crate) struct SharedEffects<L: Launcher> {
    /// Has a directory for each process.
    directory: PathBuf,
    open: Arc<Open<L>>,
    apart: Apart,
    /// Of the last job. A new version begins in one process again.
    version: Option<Version>,
    /// By the name of their function. The common pool has none.
    pools: BTreeMap<Option<String>, SyncSender<News>>,
}

impl<L: Launcher> SharedEffects<L> {
    /// Ends the processes that a killed `state-machine` has left behind. Its own start when they are needed.
    pub(crate) fn new(directory: PathBuf, open: Arc<Open<L>>) -> Self {
        kill_all(&directory);
        drop(fs::remove_dir_all(directory.join(STOPS)));
        Self { directory, open, apart: Apart::default(), version: None, pools: BTreeMap::new() }
    }

    /// Returns the means to stop the next attempt at this effect, in whichever process it runs.
    pub(crate) fn stop_of(&self, Position(entry, number): Position) -> Stop {
        let directory = self.directory.join(STOPS);
        // The program has another working directory.
        let directory = std::path::absolute(&directory).unwrap_or(directory);
        Stop::new(directory.join(format!("{entry}-{number}")))
    }

    /// If the thread cannot take the job, it is dropped. Its receiver then says that the attempt was lost.
    pub(crate) fn begin(&mut self, job: Job, limits: Limits) {
        if std::mem::replace(&mut self.version, job.version) != job.version {
            locked(&self.apart).clear();
        }
        let name = locked(&self.apart).get(&job.effect.name).cloned();
        match self.pool(name) {
            Ok(pool) => drop(pool.try_send(News::Job(Box::new(job), limits))),
            Err(why) => (job.finish)(Ended::failed(Reach::NotCalled, why.to_string())),
        }
    }

    fn pool(&mut self, name: Option<String>) -> Result<&SyncSender<News>, ProgramError> {
        let place = (self.directory.clone(), self.pools.len());
        Ok(match self.pools.entry(name) {
            Entry::Occupied(pool) => pool.into_mut(),
            Entry::Vacant(vacancy) => {
                let (news, queue) = mpsc::sync_channel(QUEUED_NEWS);
                let (open, apart, own) =
                    (Arc::clone(&self.open), Arc::clone(&self.apart), news.clone());
                spawn("shared-effects", move || {
                    WorkerPool::new(place, open, own, apart).run(&queue);
                })?;
                vacancy.insert(news)
            }
        })
    }

    /// Ends all attempts, because the next leader would run its own beside them. Returns at once.
    pub(crate) fn interrupt(&self) -> Ending {
        self.tell(News::Interrupt)
    }

    fn tell(&self, news: fn(SyncSender<()>) -> News) -> Ending {
        let (is_working, ended) = mpsc::sync_channel(0);
        self.pools.values().for_each(|pool| drop(pool.try_send(news(is_working.clone()))));
        Ending(ended)
    }
}

/// Disconnected when all pools have done what they were told.
pub(crate) struct Ending(Receiver<()>);

impl Ending {
    pub(crate) fn wait(self) {
        let _ = self.0.recv_timeout(STOP_LIMIT);
    }
}

impl<L: Launcher> Drop for SharedEffects<L> {
    fn drop(&mut self) {
        self.tell(News::Stop).wait();
        kill_all(&self.directory);
    }
}

fn kill_all(directory: &Path) {
    for place in fs::read_dir(directory).into_iter().flatten().flatten() {
        let lock = place.path().join(LOCK_FILE);
        lock::end_descendants(&lock, || lock::end_holder(&lock));
    }
}
