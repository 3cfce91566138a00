//! Counts events of a test. A test that covers too little fails.

use std::collections::BTreeMap;
use std::fmt;

/// Returns the number of seeds that a test tries: the variable `SEEDS`, or else `default`.
pub fn seed_count(default: u64) -> u64 {
    let Ok(text) = std::env::var("SEEDS") else { return default };
    let count = text.parse().ok().filter(|count| *count > 0);
    count.unwrap_or_else(|| panic!("SEEDS must be a number above 0, not {text:?}"))
}

/// Returns where the seeds of a search begin: the variable `FIRST_SEED`, or else 0.
pub fn first_seed() -> u64 {
    let Ok(text) = std::env::var("FIRST_SEED") else { return 0 };
    text.parse().unwrap_or_else(|_| panic!("FIRST_SEED must be a number, not {text:?}"))
}

/// Number of events, by name.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Coverage(BTreeMap<&'static str, u64>);

impl Coverage {
    pub fn count(&mut self, event: &'static str) {
        self.add(event, 1);
    }

    pub fn add(&mut self, event: &'static str, times: u64) {
        *self.0.entry(event).or_default() += times;
    }

    pub fn add_all(&mut self, other: &Self) {
        other.0.iter().for_each(|(event, times)| self.add(event, *times));
    }

    pub fn of(&self, event: &str) -> u64 {
        self.0.get(event).copied().unwrap_or_default()
    }

    /// Panics unless each event happened at least `minimum` times.
    pub fn require(&self, events: &[&str], minimum: u64) {
        for event in events {
            assert!(self.of(event) >= minimum, "{event}: {} of at least {minimum}", self.of(event));
        }
    }
}

impl fmt::Display for Coverage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|(event, times)| writeln!(f, "{times:>10} {event}"))
    }
}
