//! The attempts at effects on one machine. They take simulated time, and end in all possible ways.

use std::sync::mpsc::{self, Receiver, SyncSender};
use std::time::{Duration, Instant};

use protocol::machine::agenda::{Attempt, Effect};
use rand::RngExt;

use super::super::random::{Rng, pick};

/// Time after which the process of an attempt is killed. Shorter than in the product.
const HANG_MS: u64 = 15_000;

const FAILS: &str = "attempts at an effect that fail";
const GIVES_UP: &str = "attempts at an effect that give up";
const HANGS: &str = "attempts at an effect that hang";
const VANISHES: &str = "attempts at an effect that end without a word";
/// The `state-machine` process ends during an attempt.
pub const LOST_ATTEMPTS: &str = "attempts at an effect that are lost with their process";
/// All faults of an attempt.
pub const EFFECT_FAULTS: [&str; 5] = [FAILS, GIVES_UP, HANGS, VANISHES, LOST_ATTEMPTS];

/// An attempt that has begun.
#[derive(Debug)]
pub struct Begun {
    pub effect: Effect,
    /// The result or the reason to give up, if it gets that far. Each has a text of its own.
    pub outcome: Option<Result<String, String>>,
    pub fault: Option<&'static str>,
}

struct Running {
    id: String,
    until: Instant,
    attempt: Option<Attempt>,
    end: SyncSender<Attempt>,
}

#[derive(Default)]
pub struct Attempts {
    running: Vec<Running>,
    /// Attempts that were not checked yet.
    pub begun: Vec<Begun>,
    /// Planted violation: some results are reported as failures.
    hides_results: bool,
}

impl Attempts {
    pub fn new(hides_results: bool) -> Self {
        Self { hides_results, ..Self::default() }
    }

    pub(super) fn begin(
        &mut self,
        effect: Effect,
        now: Instant,
        has_faults: bool,
        rng: &mut Rng,
    ) -> Receiver<Attempt> {
        let id = effect.id.clone();
        assert!(self.running.iter().all(|it| it.id != id), "effect {id} runs twice on a machine");
        let fault = pick([FAILS, FAILS, FAILS, FAILS, GIVES_UP, GIVES_UP, HANGS, VANISHES], rng);
        let fault = Some(fault).filter(|_| has_faults && rng.random_bool(0.15));
        let text = format!("{:x}", rng.random::<u64>());
        let (outcome, attempt) = match fault {
            None if self.hides_results && rng.random_bool(0.01) => (Some(Ok(text)), None),
            None => (Some(Ok(text.clone())), Some(Attempt::Done(text))),
            Some(GIVES_UP) => (Some(Err(text.clone())), Some(Attempt::GivenUp(text))),
            Some(VANISHES) => (None, None),
            Some(_) => (None, Some(Attempt::Failed(text))),
        };
        let longest_ms = pick([5, 100, 1_000], rng);
        let took_ms = if fault == Some(HANGS) { HANG_MS } else { rng.random_range(0..longest_ms) };
        let (end, ended) = mpsc::sync_channel(1);
        let until = now + Duration::from_millis(took_ms);
        self.running.push(Running { id, until, attempt, end });
        self.begun.push(Begun { effect, outcome, fault });
        ended
    }

    /// Ends the attempts whose time is over.
    pub(super) fn advance(&mut self, now: Instant) {
        for Running { attempt, end, .. } in self.running.extract_if(.., |it| it.until <= now) {
            drop(attempt.map(|attempt| end.send(attempt)));
        }
    }

    /// Forgets all attempts. Returns whether there were any.
    pub fn lose_all(&mut self) -> bool {
        !std::mem::take(&mut self.running).is_empty()
    }
}
