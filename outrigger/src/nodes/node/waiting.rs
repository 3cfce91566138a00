//! Tells the other commands what a node waits for, while it has no supervisor yet.

use std::path::PathBuf;
use std::thread::{self, JoinHandle};

use anyhow::{Result, anyhow};
use rustix::process::{Signal, getpid, kill_process};
use tokio::sync::{mpsc, watch};

use crate::os::waiting::runtime;
use crate::supervisor::control::{self, Asked, Description, Request};
use crate::supervisor::systemd;

/// Answers in place of the supervisor, from the first reason on, until it is dropped.
pub(super) struct Waiting {
    directory: PathBuf,
    /// The thread ends when the sender is dropped.
    answering: Option<(watch::Sender<Description>, JoinHandle<()>)>,
}

impl Waiting {
    pub(super) fn new(directory: PathBuf) -> Self {
        Self { directory, answering: None }
    }

    /// `what` continues "the node waits for".
    pub(super) fn set(&mut self, what: &str) {
        systemd::send(&format!("STATUS=waiting for {what}"));
        let description = Description {
            supervisor: std::process::id(),
            directory: self.directory.clone(),
            waits_for: Some(what.to_owned()),
            ..Description::default()
        };
        if let Some((newest, _)) = &self.answering {
            newest.send_replace(description);
        } else {
            let failed =
                |error: &_| tracing::warn!("cannot tell other commands of the wait: {error}");
            self.answering = start(description).inspect_err(failed).ok();
        }
    }
}

impl Drop for Waiting {
    fn drop(&mut self) {
        // A directory must never have two sockets.
        if let Some((newest, thread)) = self.answering.take() {
            drop(newest);
            drop(thread.join());
        }
    }
}

fn start(description: Description) -> Result<(watch::Sender<Description>, JoinHandle<()>)> {
    let runtime = runtime()?;
    let requests = {
        let _entered = runtime.enter();
        control::listen(&description)?
    };
    let (newest, descriptions) = watch::channel(description);
    let work = move || runtime.block_on(answer(requests, descriptions));
    Ok((newest, thread::Builder::new().name("waiting".to_owned()).spawn(work)?))
}

async fn answer(
    mut requests: mpsc::Receiver<Asked>,
    mut descriptions: watch::Receiver<Description>,
) {
    loop {
        let (request, reply) = tokio::select! {
            Some(asked) = requests.recv() => asked,
            changed = descriptions.changed() => if changed.is_ok() { continue } else { return },
        };
        let description = descriptions.borrow().clone();
        let answer = if matches!(request, Request::Describe) {
            Ok(description)
        } else if matches!(request, Request::StopAll) {
            kill_process(getpid(), Signal::TERM).map(|()| description).map_err(Into::into)
        } else {
            Err(anyhow!("the processes of the node have not started yet"))
        };
        // The process that asked may have ended.
        drop(reply.send(answer));
    }
}
