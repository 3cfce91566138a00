//! Pauses that grow between the attempts at something that fails.

use std::time::Duration;

/// Computes the pause before each retry.
#[derive(Clone, Copy, Debug)]
pub struct Backoff {
    first: Duration,
    most: Duration,
    factor: f64,
    step: Duration,
}

impl Backoff {
    /// Its steps begin at `first` and double, up to `most`.
    pub const fn new(first: Duration, most: Duration) -> Self {
        Self { first, most, factor: 2.0, step: first }
    }

    /// Lets the steps grow by this factor instead.
    #[must_use]
    pub const fn growing_by(self, factor: f64) -> Self {
        Self { factor, ..self }
    }

    /// Returns the next step. For a pause that no other process makes at the same time.
    pub fn step(&mut self) -> Duration {
        let step = self.step;
        self.step = step.mul_f64(self.factor).min(self.most);
        step
    }

    /// Returns a random pause between half of the next step and all of it, so that many callers do not retry together.
    #[allow(clippy::should_implement_trait, reason = "it never ends, so it needs no Option")]
    pub fn next(&mut self) -> Duration {
        self.step().mul_f64(rand::random_range(0.5..=1.0))
    }

    /// Starts again with the first step. Call it after a success.
    pub fn reset(&mut self) {
        self.step = self.first;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn steps_grow_up_to_their_limit_and_begin_again() {
        let ms = Duration::from_millis;
        for (factor, steps) in [(2.0, [8, 16, 25, 25]), (1.5, [8, 12, 18, 25])] {
            let mut backoff = Backoff::new(ms(8), ms(25)).growing_by(factor);
            assert_eq!([(); 4].map(|()| backoff.step()), steps.map(ms));
            backoff.reset();
            assert_eq!(backoff.step(), ms(8));
        }
    }

    #[test]
    fn pauses_are_spread_over_the_upper_half_of_their_step() {
        let step = Duration::from_secs(1);
        let pauses = [(); 50].map(|()| Backoff::new(step, step).next());
        assert!(pauses.iter().all(|pause| (step / 2..=step).contains(pause)), "{pauses:?}");
        assert!(pauses.iter().any(|pause| *pause != pauses[0]));
    }
}
