//! The next process of a program with tables, which is started while the present one still works: that of an offered
//! version, or a fresh one in place of a process that leaks.
//!
//! Commands wait during a switch, and most of that time would be the start of an interpreter. Such a
//! program has no state, so any of its processes can take the commands. *Cost:* an idle process, until
//! the switch or the next offer.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::thread::{Builder, JoinHandle};
use std::time::{Duration, Instant};

use protocol::machine::versions::Version;

use super::Open;
use crate::machine::Attachment;
use crate::programs::subprocess::Launcher;
use crate::programs::subprocess::lock::{self, LOCK_FILE};
use crate::programs::subprocess::recycling::WorkerSlot;
use crate::programs::subprocess::running::{Conversation, Running};

/// After a start that has failed, a process that leaks goes on for this long.
const RETRY_PAUSE: Duration = Duration::from_secs(30);

pub(crate) struct Successor<L: Launcher> {
    slot: WorkerSlot,
    /// The first is free. A process that has taken over keeps the lock in the second.
    directories: [PathBuf; 2],
    open: Arc<Open<L>>,
    start: Option<Start<L::Running>>,
    next_try: Instant,
}

struct Start<C> {
    /// `None` on a node that keeps no versions.
    version: Option<Version>,
    /// Without a process if the start has failed.
    thread: JoinHandle<Option<Running<C>>>,
}

/// Ends the processes that a killed `state-machine` has left behind in the directory of a successor.
pub(crate) fn end_leftovers(directory: &Path) {
    for directory in directories_in(directory) {
        lock::end_holder(&directory.join(LOCK_FILE));
    }
}

fn directories_in(directory: &Path) -> [PathBuf; 2] {
    ["0", "1"].map(|name| directory.join(name))
}

impl<L: Launcher> Successor<L> {
    pub(crate) fn new(slot: WorkerSlot, directory: &Path, open: Arc<Open<L>>) -> Self {
        end_leftovers(directory);
        let directories = directories_in(directory);
        Self { slot, directories, open, start: None, next_try: Instant::now() }
    }

    pub(super) fn slot(&self) -> WorkerSlot {
        self.slot
    }

    /// Starts this version in the background, unless that was tried. Ends any other.
    pub(super) fn prepare(&mut self, version: Option<Version>, owner: Attachment) {
        if self.start.as_ref().is_some_and(|start| start.version == version) {
            return;
        }
        self.end();

        let open = Arc::clone(&self.open);
        let directory = self.directories[0].clone();
        // Errors need no report here: the trial of a version has the same, and a failed start is in the log.
        let start = move || {
            // The version of an earlier offer may still be starting.
            lock::end_holder(&directory.join(LOCK_FILE));
            let mut program = open(&directory, version).ok()?;
            program.start(&owner).ok()?;
            program.running.take().filter(|running| running.tables.is_some())
        };
        let thread = Builder::new().name("successor".to_owned()).spawn(start);
        self.start = thread.ok().map(|thread| Start { version, thread });
    }

    /// Returns the process of this version, if there is one. Waits for the end of its start.
    pub(super) fn take(
        &mut self,
        version: Option<Version>,
        owner: &Attachment,
    ) -> Option<Running<L::Running>> {
        let start = self.start.take_if(|start| start.version == version)?;
        let mut running = start.thread.join().ok()??;
        let is_of_node = (running.owner.cluster, running.owner.node) == (owner.cluster, owner.node);
        if !is_of_node || running.conversation.get_mut().check().is_err() {
            running.conversation.get_mut().kill();
            return None;
        }
        self.directories.reverse();
        Some(running)
    }

    /// Returns a fresh process of this version once it is ready. Call it again until then, unless it `waits`.
    pub(super) fn relieve(
        &mut self,
        version: Option<Version>,
        owner: Attachment,
        waits: bool,
    ) -> Option<Running<L::Running>> {
        if Instant::now() < self.next_try {
            return None;
        }
        self.prepare(version, owner);
        if !waits && self.start.as_ref().is_some_and(|start| !start.thread.is_finished()) {
            return None;
        }

        let fresh = self.take(version, &owner);
        if fresh.is_none() {
            self.next_try = Instant::now() + RETRY_PAUSE;
        }
        fresh
    }

    /// A process that is still starting ends with its input, when it is ready.
    pub(super) fn end(&mut self) {
        let ended = self.start.take().filter(|start| start.thread.is_finished());
        if let Some(mut running) = ended.and_then(|start| start.thread.join().ok()?) {
            running.conversation.get_mut().kill();
        }
    }
}

impl<L: Launcher> Drop for Successor<L> {
    fn drop(&mut self) {
        self.end();
    }
}
