//! Who makes the attempts at the effects of a program.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::mpsc::Receiver;

use protocol::machine::versions::Version;

use super::job::Job;
use crate::machine::{Attachment, Attempt, Effect, failed_attempt};

/// An effect worker: it performs the effects of a program. Simulations have a scripted one.
pub trait Performer: Send + 'static {
    /// Begins an attempt with this version of the program, and returns at once.
    fn begin(
        &mut self,
        effect: Effect,
        attempt: u32,
        owner: Attachment,
        version: Option<Version>,
    ) -> Receiver<Attempt>;

    /// The same for an effect whose tries are limited. If the attempt reaches the function of the effect,
    /// `tries` becomes `number` before the attempt ends.
    #[doc(hidden)]
    fn begin_try(
        &mut self,
        effect: Effect,
        number: u32,
        tries: &Arc<AtomicU32>,
        owner: Attachment,
        version: Option<Version>,
    ) -> Receiver<Attempt> {
        tries.store(number, Ordering::Release);
        self.begin(effect, number, owner, version)
    }

    /// Only Outrigger's own effect workers get this call.
    fn begin_job(&mut self, _job: Job) {}
}

/// Returns the attempt of a program that has no performer.
pub(crate) fn no_performer() -> Receiver<Attempt> {
    failed_attempt("only a program that Outrigger starts can perform".to_owned())
}
