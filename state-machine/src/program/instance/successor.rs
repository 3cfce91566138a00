//! The offered version of a program with tables, which is started before its switch.
//!
//! Commands wait during a switch, and most of that time would be the start of an interpreter. Such a
//! program has no state, so any of its processes can take the commands. *Cost:* an idle process, until
//! the switch or the next offer.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::mpsc::{self, Receiver};

use protocol::machine::versions::Version;

use super::Open;
use crate::machine::Attachment;
use crate::program::Launcher;
use crate::program::lock::{self, LOCK_FILE};
use crate::program::processes::spawn;
use crate::program::running::{Conversation, Running};

pub(crate) struct Successor<L: Launcher> {
    /// The first is free. A process that has taken over keeps the lock in the second.
    directories: [PathBuf; 2],
    open: Arc<Open<L>>,
    /// The channel closes if the start fails.
    started: Option<(Version, Receiver<Running<L::Running>>)>,
}

impl<L: Launcher> Successor<L> {
    /// Ends the processes that a killed `state-machine` has left behind.
    pub(crate) fn new(directory: &Path, open: Arc<Open<L>>) -> Self {
        let directories = ["0", "1"].map(|name| directory.join(name));
        for directory in &directories {
            lock::end_holder(&directory.join(LOCK_FILE));
        }
        Self { directories, open, started: None }
    }

    /// Starts this version in the background, unless that was tried. Ends any other.
    pub(super) fn prepare(&mut self, version: Option<Version>, owner: Attachment) {
        if self.started.as_ref().map(|(started, _)| *started) == version {
            return;
        }
        self.end();
        let Some(version) = version else { return };
        let (open, directory) = (Arc::clone(&self.open), self.directories[0].clone());
        let (ready, process) = mpsc::sync_channel(1);
        // Errors need no report: the trial has the same, and the switch then starts the program itself.
        drop(spawn("successor", move || {
            // The version of an earlier offer may still be starting.
            lock::end_holder(&directory.join(LOCK_FILE));
            if let Ok(mut program) = open(&directory, Some(version))
                && program.start(&owner).is_ok()
                && let Some(running) = program.running.take().filter(|it| it.tables.is_some())
            {
                drop(ready.send(running));
            }
        }));
        self.started = Some((version, process));
    }

    /// Returns the process of this version, if there is one. Waits for the end of its start.
    pub(super) fn take(
        &mut self,
        version: Version,
        owner: &Attachment,
    ) -> Option<Running<L::Running>> {
        let (_, process) = self.started.take_if(|(started, _)| *started == version)?;
        let mut running = process.recv().ok()?;
        let is_of_node = (running.owner.cluster, running.owner.node) == (owner.cluster, owner.node);
        if !is_of_node || running.conversation.get_mut().check().is_err() {
            running.conversation.get_mut().kill();
            return None;
        }
        self.directories.reverse();
        Some(running)
    }

    fn end(&mut self) {
        if let Some(mut running) = self.started.take().and_then(|(_, it)| it.try_recv().ok()) {
            running.conversation.get_mut().kill();
        }
    }
}

impl<L: Launcher> Drop for Successor<L> {
    fn drop(&mut self) {
        self.end();
    }
}
