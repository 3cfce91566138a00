//! One attempt at an effect, as a process gets it, and how it has ended.

use std::fs;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use protocol::level::Level;
use protocol::machine::versions::Version;

use super::message::{Answer, AttemptOptions};
use super::running::attempt_of;
use crate::machine::{Attachment, Attempt, Effect};

/// The kind of an error for which the function of the effect was not called.
const UNFIT: &str = "unfit";
/// The kind of an error about the result of a function that has returned.
const RESULT: &str = "result";

/// Only Outrigger's own performers get one.
#[allow(unreachable_pub, reason = "a method of `Performer` takes it")]
pub struct Job {
    pub(crate) effect: Effect,
    pub(crate) attempt: u32,
    pub(crate) owner: Attachment,
    pub(crate) version: Option<Version>,
    /// These three are only for a program with tables.
    pub(crate) level: Option<Level>,
    pub(crate) without_edition: bool,
    pub(crate) stop: Option<Arc<Stop>>,
    pub(crate) finish: Box<dyn FnOnce(Ended) + Send>,
}

impl Job {
    pub(super) fn is_stopped(&self) -> bool {
        self.stop.as_ref().is_some_and(|it| it.is_set())
    }

    pub(super) fn options(&self) -> AttemptOptions<'_> {
        let stop_file = self.stop.as_ref().and_then(|it| it.file.to_str());
        AttemptOptions { level: self.level, without_edition: self.without_edition, stop_file }
    }
}

/// The limits of an effect that shares its process.
#[derive(Clone, Copy)]
pub(crate) struct Limits {
    /// `None`: that of any effect.
    pub(crate) timeout: Option<Duration>,
    /// From one call to the next, on average.
    pub(crate) interval: Duration,
}

pub(crate) struct Ended {
    pub(crate) attempt: Attempt,
    pub(crate) reach: Reach,
    pub(crate) traceback: Option<String>,
}

/// How far an attempt has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Reach {
    /// Its function was not called.
    NotCalled,
    /// The node has ended it, or another function may have. That says nothing about its receiver.
    Interrupted,
    Called,
    /// Its function has returned, but with a result that cannot be used.
    Returned,
}

impl Ended {
    pub(crate) fn failed(reach: Reach, why: impl Into<String>) -> Self {
        Self { attempt: Attempt::Failed(why.into()), reach, traceback: None }
    }

    /// Reads the answer of a program with tables.
    pub(super) fn of(answer: Answer) -> Self {
        let reach = match answer.kind.as_ref().map(|it| it.0.as_str()) {
            _ if answer.is_too_long => {
                return Self::failed(Reach::Returned, "its result has more than 16 MiB");
            }
            Some(UNFIT) => Reach::NotCalled,
            Some(RESULT) => Reach::Returned,
            Some(_) | None => Reach::Called,
        };
        let traceback = answer.traceback();
        let is_mistake = answer.by_author == false;
        // A time that has passed gives a negative pause.
        let pause = answer
            .retry_after_ms
            .as_f64()
            .map(|ms| Duration::try_from_secs_f64(ms.max(0.0) / 1000.0));
        let pause_ms = pause.map(|pause| {
            pause.ok().and_then(|it| it.as_millis().try_into().ok()).unwrap_or(u64::MAX)
        });

        let attempt = match (attempt_of(answer), pause_ms) {
            (Ok(Attempt::Failed(why)), Some(ms)) if reach == Reach::Called => {
                Attempt::Postponed(why, ms)
            }
            (Ok(Attempt::GivenUp(why)), _) if is_mistake => Attempt::Exhausted(why),
            (Ok(attempt), _) => attempt,
            (Err(why), _) => Attempt::Failed(why.to_string()),
        };
        Self { attempt, reach, traceback }
    }
}

/// Tells a running attempt that nobody wants it any more, by creating a file. A program can look for a file from any thread,
/// also while the attempt keeps it from reading its requests.
#[derive(Debug)]
pub(crate) struct Stop {
    file: PathBuf,
    is_set: AtomicBool,
}

impl Stop {
    pub(super) fn new(file: PathBuf) -> Self {
        Self { file, is_set: AtomicBool::new(false) }
    }

    pub(crate) fn set(&self) {
        if !self.is_set.swap(true, Ordering::AcqRel)
            && let Err(error) = self
                .file
                .parent()
                .map_or(Ok(()), fs::create_dir_all)
                .and_then(|()| fs::write(&self.file, ""))
        {
            tracing::warn!(file = %self.file.display(), %error, "cannot tell an effect that it is cancelled");
        }
    }

    pub(crate) fn is_set(&self) -> bool {
        self.is_set.load(Ordering::Acquire)
    }
}

impl Drop for Stop {
    fn drop(&mut self) {
        if self.is_set() {
            drop(fs::remove_file(&self.file));
        }
    }
}
