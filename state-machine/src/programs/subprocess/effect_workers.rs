//! Further processes of a program, which perform its effects.
//!
//! Each process has one effect at a time. So a program needs no threads, and an effect that hangs
//! can be killed alone. Processes are started when they are needed, and end when they are not, or when they leak.
//! All that a process has started ends with it.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, SyncSender};
use std::time::{Duration, Instant};

use protocol::compat::lacks_effect;
use protocol::machine::agenda::{Attempt, Effect, MAX_RUNNING_EFFECTS};
use protocol::machine::versions::Version;
use protocol::tables::inspection::WorkKind;

use super::error::ProgramError;
use super::error::without_output;
use super::instance::{Instance, Open};
use super::job::{Ended, Job, Reach};
use super::launcher::Launcher;
use super::lock::{self, LOCK_FILE};
use super::performer::Performer;
use super::processes::spawn;
use super::recycling::WorkerSlot;
use crate::machine::MachineError;
use crate::machine::attachment::Attachment;

/// A process ends after this time without an effect.
const IDLE_LIMIT: Duration = Duration::from_mins(1);
/// Time for idle processes to end by themselves at a stop.
const STOP_LIMIT: Duration = Duration::from_secs(2);

pub(crate) struct EffectWorkers<L: Launcher> {
    /// Has a directory for each slot.
    directory: PathBuf,
    open: Arc<Open<L>>,
    slots: Vec<Slot>,
}

/// A thread, which owns at most one process.
struct Slot {
    jobs: SyncSender<Job>,
    is_busy: Arc<AtomicBool>,
    /// Disconnected when the thread has ended.
    thread: Receiver<()>,
}

impl<L: Launcher> EffectWorkers<L> {
    /// Ends the processes that a killed `state-machine` has left behind.
    pub(crate) fn new(directory: PathBuf, open: Arc<Open<L>>) -> Self {
        let workers = Self { directory, open, slots: Vec::new() };
        (0..MAX_RUNNING_EFFECTS).for_each(|number| workers.kill(number));
        workers
    }

    fn kill(&self, number: usize) {
        let lock = self.directory.join(number.to_string()).join(LOCK_FILE);
        lock::end_descendants(&lock, || lock::end_holder(&lock));
    }

    /// The first free slot, so that the processes of the later ones can end.
    fn free_slot(&mut self) -> Result<&Slot, ProgramError> {
        let free = self.slots.iter().position(|slot| !slot.is_busy.load(Ordering::Acquire));
        let number = free.unwrap_or(self.slots.len());
        if free.is_none() {
            let ((jobs, queue), is_busy) = (mpsc::sync_channel(1), Arc::default());
            let (open, flag) = (Arc::clone(&self.open), Arc::clone(&is_busy));
            let directory = self.directory.join(number.to_string());
            let (runs, thread) = mpsc::sync_channel(0);
            spawn("effects", move || {
                work(WorkerSlot::EffectWorker(number), &queue, &flag, &directory, &*open);
                drop(runs);
            })?;
            self.slots.push(Slot { jobs, is_busy, thread });
        }
        Ok(&self.slots[number])
    }
}

impl<L: Launcher> Performer for EffectWorkers<L> {
    fn begin(
        &mut self,
        effect: Effect,
        attempt: u32,
        owner: Attachment,
        version: Option<Version>,
    ) -> Receiver<Attempt> {
        let (end, ended) = mpsc::sync_channel(1);
        let finish = Box::new(move |it: Ended| drop(end.send(it.attempt)));
        self.begin_job(Job {
            effect,
            attempt,
            owner,
            version,
            level: None,
            without_edition: false,
            stop: None,
            finish,
        });
        ended
    }

    fn begin_job(&mut self, job: Job) {
        match self.free_slot() {
            Ok(slot) => {
                slot.is_busy.store(true, Ordering::Release);
                // If the thread is gone, the receiver says so.
                drop(slot.jobs.try_send(job));
            }
            Err(error) => (job.finish)(Ended::failed(Reach::NotCalled, error.to_string())),
        }
    }
}

/// An idle process ends with its input. A busy one would not notice.
impl<L: Launcher> Drop for EffectWorkers<L> {
    fn drop(&mut self) {
        let (end, mut threads) = (Instant::now() + STOP_LIMIT, Vec::new());
        for (number, slot) in std::mem::take(&mut self.slots).into_iter().enumerate() {
            if slot.is_busy.load(Ordering::Acquire) {
                self.kill(number);
            }
            threads.push(slot.thread);
        }
        for (number, thread) in threads.into_iter().enumerate() {
            let _ = thread.recv_timeout(end.saturating_duration_since(Instant::now()));
            self.kill(number);
        }
    }
}

fn work<L: Launcher>(
    slot: WorkerSlot,
    jobs: &Receiver<Job>,
    is_busy: &AtomicBool,
    directory: &Path,
    open: &Open<L>,
) {
    let (mut process, lock) = (None, directory.join(LOCK_FILE));
    loop {
        match jobs.recv_timeout(IDLE_LIMIT) {
            Ok(job) => {
                let ended = attempt(&mut process, &job, directory, open)
                    .unwrap_or_else(|error| Ended::failed(Reach::NotCalled, error.to_string()));
                // What a failed attempt has left must not run beside the next one.
                if matches!(ended.attempt, Attempt::Failed(_) | Attempt::Postponed(..))
                    && process.is_some()
                    && lock::descendants(&lock).len() > 1
                {
                    end(process.take(), &lock);
                }
                if let Some(program) = &mut process
                    && let Some(recycle_reason) = program.recycle_reason(slot, 0)
                {
                    program.note_replaced(slot, recycle_reason);
                    end(process.take(), &lock);
                }
                is_busy.store(false, Ordering::Release);
                (job.finish)(ended);
            }
            Err(RecvTimeoutError::Timeout) => end(process.take(), &lock),
            Err(RecvTimeoutError::Disconnected) => return end(process, &lock),
        }
    }
}

fn end<L: Launcher>(process: Option<Instance<L>>, lock: &Path) {
    if process.is_some() {
        lock::end_descendants(lock, || drop(process));
    }
}

/// After an error, the function of the effect was not called.
fn attempt<L: Launcher>(
    process: &mut Option<Instance<L>>,
    job: &Job,
    directory: &Path,
    open: &Open<L>,
) -> Result<Ended, MachineError> {
    let fits = |it: &mut Instance<L>| it.version() == job.version && it.check().is_ok();
    let lock = directory.join(LOCK_FILE);
    let mut program = if let Some(program) = process.take_if(fits) {
        program
    } else {
        lock::end_descendants(&lock, || *process = None);
        // A durable program has opened its files there.
        drop(fs::remove_dir_all(directory.join("program")));
        let mut program = open(directory, job.version)?;
        let failed = |error| MachineError::Program(format!("its process does not start: {error}"));
        program.start(&job.owner).map_err(failed)?;
        program
    };
    let (Effect { name, data, .. }, mut reach) = (&job.effect, Reach::NotCalled);
    let inspected = program.inspect(WorkKind::Effect, name, data, job.without_edition);
    let ended = inspected.and_then(|unfit| match unfit {
        Some(why) => Ok(Ended::failed(reach, why)),
        None if job.is_stopped() => Ok(Ended::failed(reach, "")),
        None => {
            reach = Reach::Called;
            program.attempt(job)
        }
    });
    Ok(match ended {
        Ok(mut ended) => {
            *process = Some(program);
            if matches!(&ended.attempt, Attempt::Failed(error) if lacks_effect(error, name)) {
                ended.reach = Reach::NotCalled;
            }
            ended
        }
        Err(error) => {
            // Kills the process.
            let failure = MachineError::Program(format!("in an effect: {error}"));
            lock::end_descendants(&lock, || drop(program.recover(failure)));
            Ended::failed(reach, without_output(&error.to_string()))
        }
    })
}
