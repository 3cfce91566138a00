//! Lets blocking code run in simulated time. Each actor has a thread, but only one thread runs at a time, so a seed decides all.

use std::panic::resume_unwind;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::{self, JoinHandle};

use anyhow::Result;
use bucket::Error;
use protocol::client::archive::Point;
use rand::RngExt;

use super::super::lookout::Lookout;
use super::super::prefix::{Files, Prefix};
use super::world::{Process, STEP_MS, WALL_MS, World};

type Shared = Arc<Mutex<World>>;

/// What the code of an actor sees.
pub(super) struct Actor {
    world: Shared,
    /// Tells when it wants to go on.
    waits: SyncSender<u64>,
    /// Closed when its process is killed.
    turns: Receiver<()>,
}

#[derive(Clone, Copy, PartialEq)]
enum Role {
    /// With the number of its directory.
    Restore(usize),
    Archiver(Process),
}

struct Thread {
    role: Role,
    wakes_at_ms: u64,
    turns: SyncSender<()>,
    waits: Receiver<u64>,
    handle: JoinHandle<()>,
}

/// The payload with which the thread of a killed actor unwinds.
struct Killed;

pub(super) struct Simulation {
    world: Shared,
    threads: Vec<Thread>,
}

fn with<T>(world: &Shared, work: impl FnOnce(&mut World) -> T) -> T {
    work(&mut world.lock().unwrap_or_else(PoisonError::into_inner))
}

impl Thread {
    /// Passes a failed check on.
    fn end(self) {
        drop(self.turns);
        if let Err(panic) = self.handle.join()
            && !panic.is::<Killed>()
        {
            resume_unwind(panic);
        }
    }
}

impl Simulation {
    pub(super) fn new(world: Shared) -> Self {
        Self { world, threads: Vec::new() }
    }

    pub(super) fn with<T>(&self, work: impl FnOnce(&mut World) -> T) -> T {
        with(&self.world, work)
    }

    fn start(&mut self, role: Role, delay_ms: u64, work: impl FnOnce(&Actor) + Send + 'static) {
        let ((turns, own_turns), (own_waits, waits)) = (sync_channel(0), sync_channel(0));
        let actor = Actor { world: Arc::clone(&self.world), waits: own_waits, turns: own_turns };
        let handle = thread::spawn(move || {
            if actor.turns.recv().is_ok() {
                work(&actor);
            }
        });
        let wakes_at_ms = self.with(|world| world.now_ms) + delay_ms;
        self.threads.push(Thread { role, wakes_at_ms, turns, waits, handle });
    }

    /// The lock of a directory admits one restore at a time.
    pub(super) fn start_restore(
        &mut self,
        directory: usize,
        work: impl FnOnce(&Actor) + Send + 'static,
    ) {
        if self.threads.iter().all(|thread| thread.role != Role::Restore(directory)) {
            self.start(Role::Restore(directory), 0, work);
        }
    }

    pub(super) fn kill_restore(&mut self, directory: usize) {
        self.with(|world| {
            world.trace(&format!("the restore into directory {directory} is killed"));
        });
        let killed = self.threads.extract_if(.., |thread| thread.role == Role::Restore(directory));
        killed.for_each(Thread::end);
    }

    pub(super) fn run_for(&mut self, ms: u64) {
        for _ in 0..ms / STEP_MS {
            let (now_ms, leaders) = self.with(|world| (world.step(), world.leaders()));
            self.follow_leaders(&leaders);

            let mut at = 0;
            while let Some(thread) = self.threads.get_mut(at) {
                let is_frozen = matches!(thread.role, Role::Archiver(process) if with(&self.world, |world| world.is_frozen(process)));
                if thread.wakes_at_ms <= now_ms && !is_frozen {
                    thread.turns.send(()).unwrap();
                    let Ok(wakes_at_ms) = thread.waits.recv() else {
                        self.threads.remove(at).end();
                        continue;
                    };
                    thread.wakes_at_ms = wakes_at_ms;
                }
                at += 1;
            }
        }
    }

    /// A node has an archiver while it believes that it leads.
    fn follow_leaders(&mut self, leaders: &[(Process, String)]) {
        let is_over = |thread: &mut Thread| matches!(thread.role, Role::Archiver(process) if leaders.iter().all(|(leader, _)| *leader != process));
        self.threads.extract_if(.., is_over).for_each(Thread::end);

        for (process, cluster) in leaders.iter().cloned() {
            if self.threads.iter().all(|thread| thread.role != Role::Archiver(process)) {
                self.start(Role::Archiver(process), 200, move |actor| {
                    let mut lookout = Lookout::new(cluster, true);
                    loop {
                        lookout.turn(actor, &mut |request| {
                            Some(actor.with(|world| world.answer(process, request)))
                        });
                        actor.pause(200);
                    }
                });
            }
        }
    }
}

impl Actor {
    pub(super) fn with<T>(&self, work: impl FnOnce(&mut World) -> T) -> T {
        with(&self.world, work)
    }

    /// Other actors can run before the bucket gets a request, and before its answer arrives. An outage can lose either.
    fn request<T>(&self, work: impl FnOnce(&mut World) -> T) -> Result<T, Error> {
        let travel = || {
            self.pause(self.with(|world| world.rng.random_range(0..=2 * STEP_MS)));
            let is_down = self.with(|world| world.is_bucket_down());
            if is_down { Err(Error::NoAnswer("the bucket is down".to_owned())) } else { Ok(()) }
        };
        travel()?;
        let answer = self.with(work);
        travel().map(|()| answer)
    }
}

fn key(cluster: &str, name: &str) -> (String, String) {
    (cluster.to_owned(), name.to_owned())
}

impl Prefix for Actor {
    fn place(&self) -> String {
        "the prefix".to_owned()
    }

    fn clusters(&self) -> Result<Vec<String>> {
        Ok(self.request(|world| {
            let with_notes = world.notes.keys().map(|(cluster, _)| cluster);
            world.archives.keys().chain(with_notes).cloned().collect()
        })?)
    }

    fn files(&self, cluster: &str) -> Result<Files> {
        Ok(self.request(|world| {
            world.archives.get(cluster).map_or_default(|(log, time_ms)| {
                let end = Point::new(log.len() as u64, WALL_MS + time_ms);
                Files { spans: vec![(Point::default(), end)], newest: Some(end.index.to_string()) }
            })
        })?)
    }

    fn read(&self, cluster: &str, name: &str) -> Result<Option<Vec<u8>>, Error> {
        self.request(|world| world.notes.get(&key(cluster, name)).cloned())
    }

    fn create(
        &self,
        cluster: &str,
        name: &str,
        content: &[u8],
        _: Option<&str>,
    ) -> Result<bool, Error> {
        self.request(|world| {
            assert!(world.has_asked_to_replace, "{}", world.failure("a test stops production"));
            let is_taken =
                world.ignores_conditions || !world.notes.contains_key(&key(cluster, name));
            if is_taken {
                world.notes.insert(key(cluster, name), content.to_vec());
            }
            is_taken
        })
    }

    fn write(&self, cluster: &str, name: &str, content: &[u8]) -> Result<(), Error> {
        self.request(|world| drop(world.notes.insert(key(cluster, name), content.to_vec())))
    }

    fn remove(&self, cluster: &str, name: &str) -> Result<(), Error> {
        self.request(|world| drop(world.notes.remove(&key(cluster, name))))
    }

    fn steady_ms(&self) -> u64 {
        self.with(|world| world.now_ms)
    }

    fn wall_ms(&self) -> u64 {
        WALL_MS + self.steady_ms()
    }

    fn pause(&self, ms: u64) {
        if ms >= STEP_MS
            && (self.waits.send(self.steady_ms() + ms).is_err() || self.turns.recv().is_err())
        {
            resume_unwind(Box::new(Killed));
        }
    }

    fn say(&self, line: &str) {
        self.with(|world| world.trace(line));
    }
}
