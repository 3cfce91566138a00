//! Exponential backoff with jitter, so that many callers do not retry at the same time.

use std::time::Duration;

/// Computes the pause before each retry.
#[derive(Clone, Copy, Debug)]
pub struct Backoff {
    first: Duration,
    most: Duration,
    next: Duration,
}

impl Backoff {
    /// Starts with about `first` and never exceeds `most`.
    pub fn new(first: Duration, most: Duration) -> Self {
        Self { first, most, next: first }
    }

    /// Returns a random pause between half of the current step and the whole step. The step begins
    /// at `first` and doubles with each call, up to `most`.
    #[allow(clippy::should_implement_trait, reason = "it never ends, so it needs no Option")]
    pub fn next(&mut self) -> Duration {
        let step = self.next;
        self.next = (step * 2).min(self.most);
        step.mul_f64(0.5 + rand::random::<f64>() / 2.0)
    }

    /// Starts again with the first pause. Call it after a success.
    pub fn reset(&mut self) {
        self.next = self.first;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn backoff_doubles_up_to_its_limit() {
        let ms = Duration::from_millis;
        let mut backoff = Backoff::new(ms(10), ms(35));
        for step in [10, 20, 35, 35] {
            let pause = backoff.next();
            assert!(ms(step) / 2 <= pause && pause <= ms(step), "{pause:?}");
        }
        backoff.reset();
        assert!(backoff.next() <= ms(10));
    }
}
