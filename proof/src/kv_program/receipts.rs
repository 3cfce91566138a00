//! What the receiver of the effects has got, and whether that is all that the program has planned.

use std::collections::BTreeMap;

use anyhow::{Context as _, ensure};
use protocol::machine::agenda::{Effect, Position};

use super::{Plans, Timer};

/// The effects that have arrived.
#[derive(Debug, Default)]
pub struct Receipts {
    /// How often each effect has arrived.
    effects: BTreeMap<Position, u64>,
    /// The effect of each timer.
    timers: BTreeMap<Position, Position>,
}

impl Receipts {
    /// Notes an effect. Returns the timer that has added it.
    ///
    /// # Errors
    /// That timer has fired too early, or has added another effect, too.
    pub fn add(&mut self, effect: &Effect) -> anyhow::Result<Option<Timer>> {
        let position = Position::of(&effect.id).context("an effect has no position")?;
        *self.effects.entry(position).or_default() += 1;
        let Some(timer) = effect.data::<Option<Timer>>()? else { return Ok(None) };
        let first = *self.timers.entry(timer.id).or_insert(position);
        ensure!(first == position, "{timer:?} has fired twice: at {first:?} and {position:?}");
        ensure!(timer.at_ms <= effect.time_ms, "{timer:?} has fired early: {}", effect.time_ms);
        Ok(Some(timer))
    }

    /// Returns how many effects have arrived again.
    pub fn repetitions(&self) -> u64 {
        self.effects.values().map(|times| times - 1).sum()
    }

    /// Compares the receipts with the last state of the program.
    ///
    /// # Errors
    /// A timer or an effect is missing, or is not part of that state.
    pub fn check_complete(&self, plans: &Plans) -> anyhow::Result<()> {
        let (timers, effects) = (self.timers.len(), self.effects.len());
        let Plans { timers_set, effects_added, .. } = *plans;
        ensure!(
            (timers, effects) == (timers_set, effects_added),
            "{timers} of {timers_set} timers have fired, and {effects} of {effects_added} effects \
             have arrived"
        );
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn alarm(id: &str, time_ms: u64) -> Effect {
        let timer = Timer { id: Position(1, 0), delay_ms: 10, at_ms: 100 };
        let effect = json!({"id": id, "name": "alarm", "time_ms": time_ms, "data": timer});
        serde_json::from_str(&effect.to_string()).unwrap()
    }

    #[test]
    fn effect_may_arrive_twice_but_timer_fires_once_and_not_early() {
        let (mut receipts, mut plans) = (Receipts::default(), Plans::default());
        (plans.timers_set, plans.effects_added) = (1, 1);
        assert!(receipts.check_complete(&plans).is_err());
        receipts.add(&alarm("2-0", 100)).unwrap();
        receipts.add(&alarm("2-0", 100)).unwrap();
        receipts.check_complete(&plans).unwrap();
        assert_eq!(receipts.repetitions(), 1);
        assert!(receipts.add(&alarm("3-0", 100)).is_err());
        assert!(Receipts::default().add(&alarm("2-0", 99)).is_err());
    }
}
