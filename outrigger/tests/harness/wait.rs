//! Waits for a condition, with a deadline.

use std::time::{Duration, Instant};

use tokio::time::{sleep, timeout};

/// Generous limit for any wait on a busy machine.
pub(crate) const PATIENCE: Duration = Duration::from_mins(1);

/// Returns the pause after a check. Costly checks leave most of the time to the nodes.
fn pause(check_began: Instant) -> Duration {
    (check_began.elapsed() * 5).clamp(Duration::from_millis(10), Duration::from_millis(200))
}

/// Polls until `Some` is returned.
pub(crate) async fn eventually<T>(what: &str, look: impl AsyncFnMut() -> Option<T>) -> T {
    let Ok(value) = timeout(PATIENCE, poll(look)).await else {
        panic!("not within {} s: {what}", PATIENCE.as_secs());
    };
    value
}

/// Like [`eventually`], but blocks the thread.
#[allow(clippy::disallowed_methods, reason = "it checks a condition, until a deadline")]
pub(crate) fn wait_until(what: &str, mut is_so: impl FnMut() -> bool) {
    let deadline = Instant::now() + PATIENCE;
    let mut began = Instant::now();
    while !is_so() {
        assert!(Instant::now() < deadline, "not within {PATIENCE:?}: {what}");
        std::thread::sleep(pause(began));
        began = Instant::now();
    }
}

async fn poll<T>(mut look: impl AsyncFnMut() -> Option<T>) -> T {
    loop {
        let began = Instant::now();
        if let Some(value) = look().await {
            return value;
        }
        sleep(pause(began)).await;
    }
}
