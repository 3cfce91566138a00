//! Sessions make retries safe: all attempts of a command have the same session and sequence number,
//! and the cluster applies each pair once.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use protocol::client::SESSION_WINDOW;
use tokio::sync::{Notify, OnceCell};
use tokio::task::JoinSet;
use tokio::time::Instant;

/// The current session of a client. It is opened by the first write, and replaced after it expired.
#[derive(Debug, Default)]
pub(crate) struct Sessions {
    current: Mutex<Arc<Session>>,
}

/// One session, perhaps not opened yet.
#[derive(Debug, Default)]
pub(crate) struct Session {
    /// Empty until the session is open.
    pub(crate) id: OnceCell<u64>,
    window: Mutex<Window>,
    freed: Notify,
    /// When the last successful command or renewal was sent. The cluster counts it as a use.
    used: Mutex<Option<Instant>>,
    renewal: Mutex<JoinSet<()>>,
}

/// The sequence number of a command in progress. Must not be dropped while the command may be sent
/// again.
#[derive(Debug)]
pub(crate) struct Ticket {
    session: Arc<Session>,
    sequence: u64,
}

impl Sessions {
    pub(crate) fn current(&self) -> Arc<Session> {
        Arc::clone(&lock(&self.current))
    }

    /// Takes the current session. The next command opens a new one.
    pub(crate) fn take(&self) -> Arc<Session> {
        std::mem::take(&mut *lock(&self.current))
    }

    /// Replaces an expired session. Commands in progress keep the old one.
    pub(crate) fn forget(&self, session: u64) {
        let mut current = lock(&self.current);
        if current.id.get() == Some(&session) {
            *current = Arc::default();
        }
    }
}

impl Session {
    /// Assigns the next sequence number. Waits while the window is full.
    pub(crate) async fn ticket(self: &Arc<Self>) -> Ticket {
        loop {
            let freed = self.freed.notified();
            if let Some(ticket) = self.try_ticket() {
                return ticket;
            }
            freed.await;
        }
    }

    /// Assigns the next sequence number, unless the window is full.
    pub(crate) fn try_ticket(self: &Arc<Self>) -> Option<Ticket> {
        let sequence = self.window().begin()?;
        Some(Ticket { session: Arc::clone(self), sequence })
    }

    /// Records that a request sent at this time succeeded. The cluster counts it as a use of the
    /// session.
    pub(crate) fn note_use(&self, sent: Instant) {
        let mut used = lock(&self.used);
        *used = (*used).max(Some(sent));
    }

    /// Returns the last use; `None` before the session is open.
    pub(crate) fn last_used(&self) -> Option<Instant> {
        *lock(&self.used)
    }

    /// Starts to renew the session. The renewal stops when the session is dropped.
    pub(crate) fn spawn_renewal(&self, renewal: impl Future<Output = ()> + Send + 'static) {
        lock(&self.renewal).spawn(renewal);
    }

    fn window(&self) -> MutexGuard<'_, Window> {
        lock(&self.window)
    }
}

/// Locks a mutex, also after a panic of another thread.
pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Ticket {
    pub(crate) fn sequence(&self) -> u64 {
        self.sequence
    }

    /// Returns the lowest sequence number that may still be sent. It can grow between attempts.
    pub(crate) fn acked_below(&self) -> u64 {
        self.session.window().acked_below()
    }
}

impl Drop for Ticket {
    fn drop(&mut self) {
        self.session.window().finish(self.sequence);
        self.session.freed.notify_waiters();
    }
}

/// Sequence numbers of commands in progress.
#[derive(Debug)]
struct Window {
    /// Next free sequence number.
    next: u64,
    /// Sequence numbers in progress; all are below `next`.
    open: BTreeSet<u64>,
}

impl Default for Window {
    fn default() -> Self {
        Self { next: 1, open: BTreeSet::new() }
    }
}

impl Window {
    fn acked_below(&self) -> u64 {
        self.open.first().copied().unwrap_or(self.next)
    }

    fn begin(&mut self) -> Option<u64> {
        let sequence = self.next;
        if sequence >= self.acked_below() + SESSION_WINDOW {
            return None;
        }
        self.open.insert(sequence);
        self.next += 1;
        Some(sequence)
    }

    fn finish(&mut self, sequence: u64) {
        self.open.remove(&sequence);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn acked_below_is_the_lowest_open_sequence_number() {
        let mut window = Window::default();
        assert_eq!(window.acked_below(), 1);
        let numbers: Vec<_> = (0..3).map(|_| window.begin().unwrap()).collect();
        assert_eq!((numbers, window.acked_below()), (vec![1, 2, 3], 1));
        window.finish(2);
        assert_eq!(window.acked_below(), 1);
        window.finish(1);
        assert_eq!(window.acked_below(), 3);
        window.finish(3);
        assert_eq!(window.acked_below(), 4);
    }

    #[test]
    fn window_depends_on_the_oldest_open_command() {
        let mut window = Window::default();
        let slow = window.begin().unwrap();
        while let Some(sequence) = window.begin() {
            window.finish(sequence);
        }
        assert_eq!((window.next, window.open.len()), (slow + SESSION_WINDOW, 1));
        window.finish(slow);
        assert_eq!(window.begin(), Some(slow + SESSION_WINDOW));
    }

    #[tokio::test]
    async fn full_window_blocks_until_a_command_ends() {
        let session = Arc::<Session>::default();
        let mut tickets = Vec::new();
        for _ in 0..SESSION_WINDOW {
            tickets.push(session.ticket().await);
        }
        let waiting = tokio::spawn({
            let session = Arc::clone(&session);
            async move { session.ticket().await.sequence() }
        });
        tokio::task::yield_now().await;
        assert!(!waiting.is_finished());
        tickets.remove(0);
        assert_eq!(waiting.await.unwrap(), SESSION_WINDOW + 1);
    }

    #[test]
    fn expired_old_session_keeps_the_new_one() {
        let sessions = Sessions::default();
        let old = sessions.current();
        old.id.set(5).unwrap();
        sessions.forget(5);
        let new = sessions.current();
        assert!(!Arc::ptr_eq(&old, &new));
        new.id.set(6).unwrap();
        sessions.forget(5);
        assert!(Arc::ptr_eq(&sessions.current(), &new));
    }
}
