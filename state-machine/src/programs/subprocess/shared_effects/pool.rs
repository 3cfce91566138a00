//! One thread, and the processes to which it gives effects.
//!
//! Only the death of its process ends an effect for certain. So a process with an effect that is overdue *retires*: new
//! effects go to a new process, and the old one is killed when its other effects have ended. Only then has the overdue
//! attempt failed, so that it never runs beside its next try. A process of another version retires, too, and so does one that
//! leaks, once its successor is ready.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender};
use std::time::{Duration, Instant};

use protocol::machine::versions::Version;
use serde::Serialize;

use super::Apart;
use super::queues::Queues;
use crate::machine::{Attachment, Effect, MachineError};
use crate::os::mutex::locked;
use crate::programs::subprocess::error::ProgramError;
use crate::programs::subprocess::error::without_output;
use crate::programs::subprocess::instance::{Instance, Open};
use crate::programs::subprocess::job::{Ended, Job, Limits, Reach};
use crate::programs::subprocess::launcher::Launcher;
use crate::programs::subprocess::limits::{CHECK_INTERVAL, EFFECT_FACTOR};
use crate::programs::subprocess::lock::{self, LOCK_FILE};
use crate::programs::subprocess::message::{Answer, AttemptOptions, Encoding, Message};
use crate::programs::subprocess::process::Process;
use crate::programs::subprocess::processes::spawn;
use crate::programs::subprocess::recycling::WorkerSlot;
use crate::programs::subprocess::running::Conversation;

/// With one more, the oldest is killed although it has effects. Those that have retired for a leak count apart.
const MAX_PROCESSES: usize = 4;
/// So many may still finish their effects. Beyond that, a process that leaks goes on.
const MAX_LEAKING: usize = 12;
const PLACES: usize = MAX_PROCESSES + MAX_LEAKING;
/// After its timeout, the program has this long to end an effect itself.
const GRACE: Duration = Duration::from_secs(1);
/// A process ends after this time without an effect.
const IDLE_LIMIT: Duration = Duration::from_mins(1);
/// After a start that has failed, effects fail for this time without another start.
const START_PAUSE: Duration = Duration::from_millis(500);
/// After the start of its successor has failed, a process that leaks goes on for this long.
const RENEWAL_PAUSE: Duration = Duration::from_secs(30);

pub(super) enum News {
    Job(Box<Job>, Limits),
    /// From the process with this number. An error is its last news.
    Heard(u64, Result<Box<Answer>, ProgramError>),
    /// End all attempts, and then drop this.
    Interrupt(SyncSender<()>),
    /// The same, and end.
    Stop(SyncSender<()>),
}

#[derive(Serialize)]
struct Begin<'a> {
    op: &'static str,
    effect: &'a Effect,
    attempt: u32,
    timeout_ms: u64,
    #[serde(flatten)]
    options: AttemptOptions<'a>,
}

pub(super) struct WorkerPool<L: Launcher> {
    directory: PathBuf,
    /// The numbers of the directories of its processes begin here.
    first_place: usize,
    open: Arc<Open<L>>,
    news: SyncSender<News>,
    apart: Apart,
    /// The jobs that wait for their rate. All are of one version.
    waiting: Queues<(Job, Limits)>,
    /// The oldest first. Only the last one can get new effects.
    workers: Vec<Worker<L>>,
    /// Counts the processes.
    started: u64,
    /// Why the last start has failed, and when.
    failure: Option<(String, Instant)>,
}

struct Worker<L: Launcher> {
    number: u64,
    /// Names its directory.
    place: usize,
    program: Instance<L>,
    /// By the id of their request.
    attempts: BTreeMap<u64, Begun>,
    /// The functions that it has called. What one has left behind can end it later.
    names: BTreeSet<String>,
    is_retired: bool,
    /// That is why it has retired.
    leaks: bool,
    last_start: Instant,
}

struct Begun {
    name: String,
    finish: Box<dyn FnOnce(Ended) + Send>,
    timeout: Duration,
    since: Instant,
}

impl Begun {
    fn is_overdue(&self) -> bool {
        self.since.elapsed() > self.timeout.saturating_add(GRACE)
    }
}

impl<L: Launcher> WorkerPool<L> {
    pub(super) fn new(
        (directory, number): (PathBuf, usize),
        open: Arc<Open<L>>,
        news: SyncSender<News>,
        apart: Apart,
    ) -> Self {
        Self {
            directory,
            first_place: number * PLACES,
            open,
            news,
            apart,
            waiting: Queues::new(),
            workers: Vec::new(),
            started: 0,
            failure: None,
        }
    }

    pub(super) fn run(mut self, queue: &Receiver<News>) {
        let mut checked = Instant::now();
        loop {
            let pause = if self.workers.is_empty() { Duration::MAX } else { CHECK_INTERVAL };
            match queue.recv_timeout(self.waiting.wait(Instant::now()).unwrap_or(pause).min(pause))
            {
                Ok(News::Job(job, limits)) => {
                    if self.waiting.any().is_some_and(|(it, _)| it.version != job.version) {
                        self.drop_waiting("its version has ended", |_| true);
                    }
                    self.waiting.add(job.effect.name.clone(), (*job, limits), limits.interval);
                }
                Ok(News::Heard(number, heard)) => self.hear(number, heard),
                Ok(News::Interrupt(_is_working)) => self.interrupt("its node has stopped leading"),
                Ok(News::Stop(_is_working)) => return self.stop(),
                Err(RecvTimeoutError::Disconnected) => return self.stop(),
                // Only without further news, because that can be an interruption.
                Err(RecvTimeoutError::Timeout) => {
                    let began = Instant::now();
                    self.begin_due();
                    // The answers that have come during a slow start must be heard before they count as overdue.
                    if began.elapsed() >= CHECK_INTERVAL {
                        checked = Instant::now();
                    }
                }
            }
            if checked.elapsed() >= CHECK_INTERVAL {
                self.check();
                checked = Instant::now();
            }
        }
    }

    fn stop(&mut self) {
        self.interrupt("its node has stopped");
        while !self.workers.is_empty() {
            self.end(0, Reach::Interrupted, "");
        }
    }

    fn interrupt(&mut self, why: &str) {
        self.drop_waiting(why, |_| true);
        while let Some(at) = self.workers.iter().position(|it| !it.attempts.is_empty()) {
            self.end(at, Reach::Interrupted, why);
        }
    }

    fn drop_waiting(&mut self, why: &str, is_dropped: impl Fn(&Job) -> bool) {
        for (job, _) in self.waiting.take_if(|(job, _)| is_dropped(job)) {
            (job.finish)(Ended::failed(Reach::NotCalled, why));
        }
    }

    /// The time of a call counts from when its process is ready.
    fn begin_due(&mut self) {
        while self.waiting.wait(Instant::now()) == Some(Duration::ZERO)
            && let Some((Job { owner, version, .. }, _)) = self.waiting.any()
        {
            let (owner, version, started) = (*owner, *version, self.started);
            if let Err(why) = self.prepare(&owner, version) {
                return self.drop_waiting(&why.to_string(), |_| true);
            }
            if self.started != started {
                return;
            }
            match self.waiting.take_due(Instant::now()) {
                Some((job, _)) if job.is_stopped() => {
                    (job.finish)(Ended::failed(Reach::NotCalled, ""));
                }
                Some((job, limits)) => self.begin(job, limits),
                None => {}
            }
        }
    }

    /// Gives it to the newest process.
    fn begin(&mut self, job: Job, limits: Limits) {
        let at = self.workers.len() - 1;
        let worker = &mut self.workers[at];
        let timeout = limits.timeout.unwrap_or(EFFECT_FACTOR * worker.program.answer_limit());
        let timeout_ms = u64::try_from(timeout.as_millis()).unwrap_or(u64::MAX);
        let Job { effect, attempt, .. } = &job;
        let request =
            Begin { op: "begin", effect, attempt: *attempt, timeout_ms, options: job.options() };
        let mut json = serde_json::to_vec(&request).expect("strings and numbers can be encoded");
        // In JSON, they can only be white space.
        json.retain(|byte| *byte != b'\n' && *byte != b'\r');
        let Job { effect: Effect { name, .. }, finish, .. } = job;
        match tell(&worker.program, &json[1..json.len() - 1]) {
            Ok(id) => {
                worker.last_start = Instant::now();
                worker.names.insert(name.clone());
                worker
                    .attempts
                    .insert(id, Begun { name, finish, timeout, since: worker.last_start });
            }
            Err(why) => {
                self.note_death(at, &format!("in an effect: {why}"));
                finish(Ended::failed(Reach::NotCalled, why.to_string()));
            }
        }
    }

    /// Sees to it that the newest process takes new effects of this version.
    fn prepare(
        &mut self,
        owner: &Attachment,
        version: Option<Version>,
    ) -> Result<(), MachineError> {
        if let Some(last) = self.workers.last_mut() {
            last.is_retired |= last.program.version() != version;
        }
        if self.workers.last().is_none_or(|last| last.is_retired) {
            if let Some((why, _)) =
                self.failure.as_ref().filter(|(_, at)| at.elapsed() < START_PAUSE)
            {
                return Err(MachineError::Program(why.clone()));
            }
            return self.try_start(owner, version);
        }
        self.renew(owner, version);
        Ok(())
    }

    /// Lets the newest process retire if it leaks, and another one starts. For that, no process is killed.
    fn renew(&mut self, owner: &Attachment, version: Option<Version>) {
        let has_failed = self.failure.as_ref().is_some_and(|(_, at)| at.elapsed() < RENEWAL_PAUSE);
        let leaking = self.workers.iter().filter(|worker| worker.leaks).count();
        if has_failed || leaking == MAX_LEAKING {
            return;
        }
        let slot = WorkerSlot::Pool(self.first_place);
        let at = self.workers.len() - 1;
        let Worker { program, attempts, .. } = &mut self.workers[at];
        let Some(recycle_reason) = program.recycle_reason(slot, attempts.len()) else { return };

        self.workers[at].leaks = true;
        if self.try_start(owner, version).is_ok() {
            self.workers[at].is_retired = true;
            self.workers[at].program.note_replaced(slot, recycle_reason);
        } else {
            self.workers[at].leaks = false;
        }
    }

    /// Like [`Self::start`], and remembers a failure.
    fn try_start(
        &mut self,
        owner: &Attachment,
        version: Option<Version>,
    ) -> Result<(), MachineError> {
        let started =
            self.start(owner, version).map_err(|why| format!("its process does not start: {why}"));
        self.failure = started.as_ref().err().map(|why| (why.clone(), Instant::now()));
        started.map_err(MachineError::Program)
    }

    fn start(&mut self, owner: &Attachment, version: Option<Version>) -> Result<(), MachineError> {
        let counted: Vec<_> =
            (0..self.workers.len()).filter(|at| !self.workers[*at].leaks).collect();
        if counted.len() == MAX_PROCESSES {
            self.end(
                counted[0],
                Reach::Interrupted,
                "its process was killed, because too many have an effect that hangs",
            );
        }
        let is_free = |place: &usize| self.workers.iter().all(|it| it.place != *place);
        let place = (self.first_place..self.first_place + PLACES)
            .find(is_free)
            .expect("there is a place for each process of either kind");
        let directory = self.directory.join(place.to_string());
        drop(fs::remove_dir_all(directory.join("program")));
        let mut program = (self.open)(&directory, version)?;
        program.start(owner)?;
        self.started += 1;
        let (number, news) = (self.started, self.news.clone());
        let answers = with_process(&program, |process, _| Ok(process.take_answers()))?;
        spawn("effect-answers", move || {
            let closed = || Err(ProgramError::Closed("standard output"));
            let all = answers.map(|it| it.map(Box::new));
            for heard in all.chain(std::iter::once_with(closed)) {
                let is_last = heard.is_err();
                if news.send(News::Heard(number, heard)).is_err() || is_last {
                    return;
                }
            }
        })?;
        let (attempts, last_start) = (BTreeMap::new(), Instant::now());
        self.workers.push(Worker {
            number,
            place,
            program,
            attempts,
            names: BTreeSet::new(),
            is_retired: false,
            leaks: false,
            last_start,
        });
        Ok(())
    }

    fn hear(&mut self, number: u64, heard: Result<Box<Answer>, ProgramError>) {
        let Some(at) = self.workers.iter().position(|it| it.number == number) else { return };
        let worker = &mut self.workers[at];
        let why = match heard {
            Ok(answer)
                if let Some(begun) = answer.id.and_then(|id| worker.attempts.remove(&id)) =>
            {
                return (begun.finish)(Ended::of(*answer));
            }
            Ok(_) => "it has answered an effect that it does not have".to_owned(),
            // Its exit code says more.
            Err(why) => with_process(&worker.program, |process, _| Ok(process.why_ended()))
                .ok()
                .flatten()
                .unwrap_or_else(|| why.to_string()),
        };
        self.note_death(at, &format!("in an effect: {why}"));
    }

    fn check(&mut self) {
        self.drop_waiting("", Job::is_stopped);
        for at in (0..self.workers.len()).rev() {
            let worker = &mut self.workers[at];
            let overdue = worker.attempts.values().filter(|it| it.is_overdue()).count();
            worker.is_retired |= overdue > 0
                || worker.attempts.is_empty() && worker.last_start.elapsed() > IDLE_LIMIT;
            // A child of the program can keep its pipe open.
            if let Err(why) = with_process(&worker.program, |process, _| process.check()) {
                self.note_death(at, &format!("in an effect: {why}"));
            } else if worker.is_retired && overdue == worker.attempts.len() {
                self.end(at, Reach::Interrupted, "");
            }
        }
    }

    /// A death is a try only if no other function can have caused it.
    fn note_death(&mut self, at: usize, why: &str) {
        let why = without_output(why);
        let Worker { names, attempts, .. } = &self.workers[at];
        if names.len() <= 1 {
            return self.end(at, Reach::Called, why);
        }
        locked(&self.apart).extend(attempts.values().map(|it| it.name.clone()));
        self.end(
            at,
            Reach::Interrupted,
            &format!("the process that it shares with other functions has failed {why}"),
        );
    }

    /// Ends a process, and all that it has started. Its attempts fail like this, unless they are overdue.
    fn end(&mut self, at: usize, reach: Reach, why: &str) {
        let Worker { program, attempts, .. } = self.workers.remove(at);
        lock::end_descendants(&program.directory().join(LOCK_FILE), || {
            // An idle process ends with its input.
            if let Some(running) = program.running().ok().filter(|_| !attempts.is_empty()) {
                running.conversation.borrow_mut().kill();
            }
            drop(program);
        });
        for begun in attempts.into_values() {
            let late = || {
                Ended::failed(Reach::Called, format!("it has not ended within {:?}", begun.timeout))
            };
            let ended = if begun.is_overdue() { late() } else { Ended::failed(reach, why) };
            (begun.finish)(ended);
        }
    }
}

/// Sends a request without waiting for its answer. Returns its id.
fn tell<L: Launcher>(program: &Instance<L>, members: &[u8]) -> Result<u64, MachineError> {
    let id = program.running()?.new_id();
    with_process(program, |process, encoding| {
        process.tell("begin", &Message::of_members(encoding, id, members), program.answer_limit())
    })?;
    Ok(id)
}

/// [`Conversation`] has no requests that are answered in any order.
fn with_process<L: Launcher, T>(
    program: &Instance<L>,
    call: impl FnOnce(&mut Process, Encoding) -> Result<T, ProgramError>,
) -> Result<T, MachineError> {
    let running = program.running()?;
    let mut conversation = running.conversation.borrow_mut();
    let process = conversation.process();
    let no_process =
        || MachineError::Program("only a program that Outrigger starts can perform".to_owned());
    Ok(call(process.ok_or_else(no_process)?, running.encoding)?)
}
