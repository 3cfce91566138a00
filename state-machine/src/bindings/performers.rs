//! Further processes of a program, which perform its effects.
//!
//! Each process has one effect at a time. So a program needs no threads, and an effect that hangs
//! can be killed alone. Processes are started when they are needed, and end when they are not.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, SyncSender};
use std::time::Duration;

use protocol::machine::agenda::{Attempt, Effect, MAX_RUNNING_EFFECTS};
use protocol::machine::versions::Version;

use super::lock::{self, LOCK_FILE};
use super::processes::spawn;
use super::program::{Launcher, Performer, Program};
use crate::attachment::Attachment;
use crate::machine::{Machine, MachineError, failed_attempt};

/// A process ends after this time without an effect.
const IDLE_LIMIT: Duration = Duration::from_mins(1);

/// Prepares a version of the program in a directory.
type Open<L> = dyn Fn(&Path, Option<Version>) -> Result<Program<L>, String> + Send + Sync;

pub(crate) struct Performers<L: Launcher> {
    /// Has a directory for each slot.
    directory: PathBuf,
    open: Arc<Open<L>>,
    slots: Vec<Slot>,
}

/// A thread, which owns at most one process.
struct Slot {
    jobs: SyncSender<Job>,
    is_busy: Arc<AtomicBool>,
}

struct Job {
    effect: Effect,
    attempt: u32,
    owner: Attachment,
    version: Option<Version>,
    end: SyncSender<Attempt>,
}

impl<L: Launcher> Performers<L> {
    /// Ends the processes that a killed `state-machine` has left behind.
    pub(crate) fn new(
        directory: PathBuf,
        open: impl Fn(&Path, Option<Version>) -> Result<Program<L>, String> + Send + Sync + 'static,
    ) -> Self {
        let performers = Self { directory, open: Arc::new(open), slots: Vec::new() };
        (0..MAX_RUNNING_EFFECTS).for_each(|number| performers.kill(number));
        performers
    }

    fn kill(&self, number: usize) {
        lock::end_holder(&self.directory.join(number.to_string()).join(LOCK_FILE));
    }

    /// The first free slot, so that the processes of the later ones can end.
    fn free_slot(&mut self) -> Result<&Slot, String> {
        let free = self.slots.iter().position(|slot| !slot.is_busy.load(Ordering::Acquire));
        let number = free.unwrap_or(self.slots.len());
        if free.is_none() {
            let ((jobs, queue), is_busy) = (mpsc::sync_channel(1), Arc::default());
            let (open, flag) = (Arc::clone(&self.open), Arc::clone(&is_busy));
            let directory = self.directory.join(number.to_string());
            spawn("effects", move || work(&queue, &flag, &directory, &*open))
                .map_err(|error| error.to_string())?;
            self.slots.push(Slot { jobs, is_busy });
        }
        Ok(&self.slots[number])
    }
}

impl<L: Launcher> Performer for Performers<L> {
    fn begin(
        &mut self,
        effect: Effect,
        attempt: u32,
        owner: Attachment,
        version: Option<Version>,
    ) -> Receiver<Attempt> {
        let slot = match self.free_slot() {
            Ok(slot) => slot,
            Err(reason) => return failed_attempt(reason),
        };
        let (end, ended) = mpsc::sync_channel(1);
        slot.is_busy.store(true, Ordering::Release);
        // If the thread is gone, the receiver says so.
        drop(slot.jobs.try_send(Job { effect, attempt, owner, version, end }));
        ended
    }
}

/// An idle process ends with its input. A busy one would not notice.
impl<L: Launcher> Drop for Performers<L> {
    fn drop(&mut self) {
        for (number, slot) in self.slots.iter().enumerate() {
            if slot.is_busy.load(Ordering::Acquire) {
                self.kill(number);
            }
        }
    }
}

fn work<L: Launcher>(jobs: &Receiver<Job>, is_busy: &AtomicBool, directory: &Path, open: &Open<L>) {
    let mut process = None;
    loop {
        match jobs.recv_timeout(IDLE_LIMIT) {
            Ok(job) => {
                let attempt = attempt(&mut process, &job, directory, open);
                is_busy.store(false, Ordering::Release);
                drop(job.end.send(attempt.unwrap_or_else(Attempt::Failed)));
            }
            Err(RecvTimeoutError::Timeout) => process = None,
            Err(RecvTimeoutError::Disconnected) => return,
        }
    }
}

fn attempt<L: Launcher>(
    process: &mut Option<Program<L>>,
    job: &Job,
    directory: &Path,
    open: &Open<L>,
) -> Result<Attempt, String> {
    let fits = |it: &mut Program<L>| it.program_version() == job.version && it.check().is_ok();
    let kept = process.take().and_then(|mut program| fits(&mut program).then_some(program));
    let mut program = if let Some(program) = kept {
        program
    } else {
        // A durable program has opened its files there.
        drop(fs::remove_dir_all(directory.join("program")));
        let mut program = open(directory, job.version)?;
        program
            .start(&job.owner)
            .map_err(|error| format!("its process does not start: {error}"))?;
        program
    };
    match program.attempt(&job.effect, job.attempt) {
        Ok(attempt) => {
            *process = Some(program);
            Ok(attempt)
        }
        Err(error) => {
            let reason = error.to_string();
            // Kills the process.
            drop(program.recover(MachineError::Program(format!("in an effect: {reason}"))));
            Err(reason)
        }
    }
}
