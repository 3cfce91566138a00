//! Stops a statement when its time is over, however few instructions it has taken.
//!
//! SQLite calls its progress handler by a count of instructions, and one `LIKE` is one instruction.
//! Calls for each row would double the cost of a scan. So one thread of the process watches the clock.
//! A statement only enters a list: the thread sleeps until the earliest time that it has seen there,
//! and without a limit if the list was empty.

use std::sync::{Arc, Condvar, Mutex, Once, PoisonError};
use std::thread::Builder;
use std::time::{Duration, Instant};

use rusqlite::InterruptHandle;

use crate::os::mutex::locked;

/// Each statement gets this long, so that a pause of the machine fails no short one. The alarm is
/// repeated as often, because SQLite forgets an interrupt when it begins a statement.
const LEAST_TIME: Duration = Duration::from_millis(100);

static ALARMS: Mutex<Alarms> = Mutex::new(Alarms { set: Vec::new(), wakes_at: None });
static EARLIER: Condvar = Condvar::new();
static THREAD: Once = Once::new();

struct Alarms {
    /// At most one for each connection.
    set: Vec<(Instant, Arc<InterruptHandle>)>,
    /// When the thread looks at them again.
    wakes_at: Option<Instant>,
}

/// No interrupt comes after this is dropped.
pub(super) struct Alarm<'a>(&'a Arc<InterruptHandle>);

impl<'a> Alarm<'a> {
    pub(super) fn set(connection: &'a Arc<InterruptHandle>, deadline: Instant) -> Self {
        THREAD.call_once(|| {
            if let Err(error) = Builder::new().name("alarm".to_owned()).spawn(watch) {
                tracing::warn!(%error, "cannot start a thread, so a slow statement can pass its time limit");
            }
        });
        let at = deadline.max(Instant::now() + LEAST_TIME);
        let mut alarms = locked(&ALARMS);
        alarms.set.push((at, Arc::clone(connection)));
        if alarms.wakes_at.is_none_or(|wakes_at| at < wakes_at) {
            alarms.wakes_at = Some(at);
            EARLIER.notify_one();
        }
        Self(connection)
    }
}

impl Drop for Alarm<'_> {
    fn drop(&mut self) {
        locked(&ALARMS).set.retain(|(_, connection)| !Arc::ptr_eq(connection, self.0));
    }
}

fn watch() {
    let mut alarms = locked(&ALARMS);
    loop {
        let now = Instant::now();
        for (at, connection) in alarms.set.iter_mut().filter(|(at, _)| *at <= now) {
            connection.interrupt();
            *at = now + LEAST_TIME;
        }
        // Most statements have ended before this thread sees them. If it forgot their time, each
        // next one would wake it again.
        let promised = alarms.wakes_at.filter(|at| *at > now);
        let wakes_at = alarms.set.iter().map(|(at, _)| *at).chain(promised).min();
        alarms.wakes_at = wakes_at;
        alarms = match wakes_at {
            Some(at) => {
                let left = at.saturating_duration_since(now);
                EARLIER.wait_timeout(alarms, left).unwrap_or_else(PoisonError::into_inner).0
            }
            None => EARLIER.wait(alarms).unwrap_or_else(PoisonError::into_inner),
        };
    }
}
