//! Limits the memory for large queries until they are answered, and for large answers until they
//! are written.
//!
//! Without these limits, a client that does not read its answers could fill the memory of the node
//! and keep the state machine busy.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use bytes::Bytes;
use tokio::sync::{Semaphore, SemaphorePermit};

use protocol::client::{Outcome, Submitted};

/// Shorter payloads are not counted. The limit of open requests per connection bounds their number.
pub(crate) const SMALL_BYTES: usize = 4 * 1024;
/// Maximum bytes of one connection.
const MAX_CONNECTION_BYTES: usize = 64 * 1024 * 1024;
/// Maximum bytes of all connections. Beyond it, each connection has [`GUARANTEED_BYTES`].
const MAX_TOTAL_BYTES: usize = 256 * 1024 * 1024;
/// Bytes that a connection can always use, even if [`MAX_TOTAL_BYTES`] is reached.
const GUARANTEED_BYTES: usize = 4 * 1024 * 1024;
/// Maximum number of concurrent reads of one connection; more wait. The size of an answer is not
/// known before the state machine returns it.
const MAX_READS: usize = 256;

/// The backlog of one connection. The default has no limit.
#[derive(Clone, Debug, Default)]
pub struct Backlog(Option<Arc<Counts>>);

#[derive(Debug)]
struct Counts {
    bytes: AtomicUsize,
    total_bytes: Arc<AtomicUsize>,
    reads: Semaphore,
}

impl Backlog {
    /// Creates the backlog of a new connection. `total_bytes` counts the bytes of all connections.
    pub fn new(total_bytes: Arc<AtomicUsize>) -> Self {
        let (bytes, reads) = (AtomicUsize::new(0), Semaphore::new(MAX_READS));
        Self(Some(Arc::new(Counts { bytes, total_bytes, reads })))
    }

    /// Waits until the connection may start another read. Drop the permit when the read ends.
    pub async fn begin_read(&self) -> Option<SemaphorePermit<'_>> {
        let reads = &self.0.as_ref()?.reads;
        match reads.try_acquire() {
            Ok(permit) => Some(permit),
            Err(_none_free) => reads.acquire().await.ok(),
        }
    }

    /// Returns whether the client must read answers before it gets more.
    pub fn is_full(&self) -> bool {
        self.0.as_ref().is_some_and(|counts| {
            let bytes = counts.bytes.load(Ordering::Relaxed);
            bytes >= MAX_CONNECTION_BYTES
                || (bytes >= GUARANTEED_BYTES
                    && counts.total_bytes.load(Ordering::Relaxed) >= MAX_TOTAL_BYTES)
        })
    }

    /// Counts a payload until its last copy is dropped. Returns `None` if the backlog is full.
    pub fn hold(&self, payload: Bytes) -> Option<Bytes> {
        (payload.len() < SMALL_BYTES || !self.is_full()).then(|| self.count(payload))
    }

    fn count(&self, payload: Bytes) -> Bytes {
        let Some(counts) = self.0.as_ref().filter(|_| payload.len() >= SMALL_BYTES) else {
            return payload;
        };
        counts.bytes.fetch_add(payload.len(), Ordering::Relaxed);
        counts.total_bytes.fetch_add(payload.len(), Ordering::Relaxed);
        Bytes::from_owner(Held { payload, counts: Arc::clone(counts) })
    }

    /// Counts a payload that cannot be asked for again. So it is dropped only if this backlog is full,
    /// and all together have twice their limit.
    pub(crate) fn hold_only_copy(&self, payload: Bytes) -> Option<Bytes> {
        let total_bytes = self.0.as_ref().map_or(0, |it| it.total_bytes.load(Ordering::Relaxed));
        if total_bytes >= 2 * MAX_TOTAL_BYTES {
            self.hold(payload)
        } else {
            Some(self.count(payload))
        }
    }

    /// Counts the result of a command like [`Self::hold_only_copy`].
    pub(crate) fn hold_result(&self, Submitted { index, outcome }: Submitted) -> Submitted {
        let outcome = match outcome {
            Outcome::Done(it) => {
                self.hold_only_copy(it).map_or(Outcome::AlreadyApplied, Outcome::Done)
            }
            Outcome::Refused(_) | Outcome::AlreadyApplied => outcome,
        };
        Submitted { index, outcome }
    }

    /// Counts an answer to a read like [`Self::hold`], except refusals, which are short.
    pub(crate) fn hold_outcome(&self, outcome: Outcome) -> Option<Outcome> {
        match outcome {
            Outcome::Done(result) => self.hold(result).map(Outcome::Done),
            Outcome::Refused(_) | Outcome::AlreadyApplied => Some(outcome),
        }
    }

    /// Counts a payload only in the total, not for a connection. Returns `None` if the total is at
    /// its limit.
    pub(crate) fn hold_in_total(total_bytes: &Arc<AtomicUsize>, payload: Bytes) -> Option<Bytes> {
        let is_full = total_bytes.load(Ordering::Relaxed) >= MAX_TOTAL_BYTES;
        if is_full { None } else { Self::new(Arc::clone(total_bytes)).hold(payload) }
    }
}

struct Held {
    payload: Bytes,
    counts: Arc<Counts>,
}

impl AsRef<[u8]> for Held {
    fn as_ref(&self) -> &[u8] {
        &self.payload
    }
}

impl Drop for Held {
    fn drop(&mut self) {
        self.counts.bytes.fetch_sub(self.payload.len(), Ordering::Relaxed);
        self.counts.total_bytes.fetch_sub(self.payload.len(), Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use futures_util::future::poll_immediate;

    use super::*;

    const MIB: usize = 1024 * 1024;

    /// Holds payloads of 1 MiB until the backlog is full.
    fn fill(backlog: &Backlog) -> Vec<Bytes> {
        std::iter::from_fn(|| backlog.hold(vec![7; MIB].into())).collect()
    }

    #[test]
    fn connection_is_full_until_its_answers_are_dropped() {
        let backlog = Backlog::new(Arc::default());
        let mut held = fill(&backlog);
        assert_eq!(held.len(), MAX_CONNECTION_BYTES / MIB);
        assert!(backlog.is_full());
        assert!(backlog.hold(Bytes::from_static(b"small")).is_some());
        let copy = held.pop().unwrap().slice(1..);
        assert!(backlog.is_full(), "a copy is left");
        drop(copy);
        assert!(!backlog.is_full());
    }

    #[tokio::test]
    async fn reads_over_the_connection_limit_wait() {
        let backlog = Backlog::new(Arc::default());
        let mut reads = Vec::new();
        while let Some(read) = poll_immediate(pin!(backlog.begin_read())).await {
            reads.push(read);
        }
        assert_eq!(reads.len(), MAX_READS);
        reads.pop();
        assert!(poll_immediate(pin!(backlog.begin_read())).await.is_some());
    }

    #[test]
    fn each_connection_keeps_its_guaranteed_bytes() {
        let total = Arc::<AtomicUsize>::default();
        let others = || Backlog::new(Arc::clone(&total));
        let _held: Vec<_> =
            (0..MAX_TOTAL_BYTES / MAX_CONNECTION_BYTES).map(|_| fill(&others())).collect();
        let reader = others();
        let mut held = fill(&reader);
        assert_eq!(held.len(), GUARANTEED_BYTES / MIB);
        held.pop();
        assert!(!reader.is_full());
    }

    #[test]
    fn results_of_commands_are_kept_far_beyond_a_full_backlog() {
        let (backlog, result) = (Backlog::new(Arc::default()), Bytes::from(vec![7; MIB]));
        let held: Vec<_> = std::iter::from_fn(|| backlog.hold_only_copy(result.clone())).collect();
        assert_eq!(held.len(), 2 * MAX_TOTAL_BYTES / MIB);
    }

    #[test]
    fn payload_over_the_total_limit_is_refused() {
        let total = Arc::<AtomicUsize>::default();
        let mut held: Vec<_> =
            std::iter::from_fn(|| Backlog::hold_in_total(&total, vec![7; MIB].into())).collect();
        assert_eq!(held.len(), MAX_TOTAL_BYTES / MIB);
        held.pop();
        assert!(Backlog::hold_in_total(&total, vec![7; MIB].into()).is_some());
    }
}
