//! Generates correct histories: one register per key, and concurrent clients.

use std::collections::BTreeMap;

use proof::history::{Answer, Call, History, Key, Operation, Outcome};

/// Small random number generator. A seed always gives the same history.
struct Chance(u64);

impl Chance {
    fn new(seed: u64) -> Self {
        Self(seed)
    }

    fn below(&mut self, bound: u64) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut mixed = self.0;
        mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        (mixed ^ (mixed >> 31)) % bound
    }

    fn percent(&mut self, percent: u64) -> bool {
        self.below(100) < percent
    }
}

/// Parameters of a generated history.
pub(crate) struct Workload {
    pub(crate) clients: u64,
    pub(crate) keys: u64,
    pub(crate) operations: u64,
    pub(crate) unknown_percent: u64,
    pub(crate) refused_percent: u64,
}

/// Returns a history and the final values.
pub(crate) fn run(workload: &Workload, seed: u64) -> (History, BTreeMap<Key, String>) {
    let mut chance = Chance::new(seed);
    let mut values: BTreeMap<Key, String> = BTreeMap::new();
    let mut history = History::default();
    let mut free_at = vec![0; usize::try_from(workload.clients).unwrap()];
    // Operations that take effect after their clients have given up.
    let mut late: Vec<(u64, Key, Call)> = Vec::new();
    for number in 0..workload.operations {
        // Effects happen at 100, 200, …. Each operation starts before its effect and ends after it.
        let effect = (number + 1) * 100;
        for (_, key, call) in late.extract_if(.., |(at, ..)| *at < effect) {
            apply(&mut values, &key, &call);
        }
        let Some(client) = (0..workload.clients)
            .map(|first| (first + chance.below(workload.clients)) % workload.clients)
            .find(|client| free_at[usize::try_from(*client).unwrap()] < effect)
        else {
            continue;
        };
        let free = &mut free_at[usize::try_from(client).unwrap()];
        let invoked = (*free + 1).max(effect.saturating_sub(chance.below(700)));
        let ended = effect + chance.below(700);
        *free = ended;
        let key = format!("key{}", chance.below(workload.keys));
        let call = any_call(&mut chance, &key, client, number);
        let outcome = if chance.percent(workload.refused_percent) {
            Outcome::Refused { at: ended }
        } else if chance.percent(workload.unknown_percent) {
            match chance.below(3) {
                0 => {}
                1 => drop(apply(&mut values, &key, &call)),
                _ => late.push((effect + chance.below(100_000), key.clone(), call.clone())),
            }
            Outcome::Unknown
        } else {
            match apply(&mut values, &key, &call) {
                Some(answer) => Outcome::Ok { at: ended, answer },
                None => Outcome::Refused { at: ended },
            }
        };
        history.push(Operation { client, key, call, invoked, outcome });
    }
    (history, values)
}

/// One third of the keys are lists, one third counters, one third registers.
fn any_call(chance: &mut Chance, key: &str, client: u64, number: u64) -> Call {
    let role = key.bytes().last().unwrap_or_default() % 3;
    match (role, chance.below(10)) {
        (0, 0) | (1 | 2, 0..3) => Call::Get,
        (0, _) => Call::Append(format!("{client}.{number};")),
        (1, _) => Call::Increment,
        (_, 3..6) => Call::Put(number.to_string()),
        (_, 6) => Call::Delete,
        (..) => {
            let recent = number.saturating_sub(chance.below(6)).to_string();
            let expected = (!chance.percent(20)).then_some(recent);
            Call::CompareAndSet { expected, new: number.to_string() }
        }
    }
}

/// Returns `None` if the call is refused.
fn apply(values: &mut BTreeMap<Key, String>, key: &Key, call: &Call) -> Option<Answer> {
    let (after, answer) = super::apply(call, values.get(key).map(String::as_str))?;
    match after {
        Some(value) => drop(values.insert(key.clone(), value)),
        None => drop(values.remove(key)),
    }
    Some(answer)
}
