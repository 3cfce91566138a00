//! Which functions of a program with tables the dry run has compared, and how often.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use protocol::tables::functions::{Counts, Kind};

use crate::upgrade::trial::Trial;

type Function = (Kind, String);

/// The calls of a function that have not failed.
#[derive(Clone, Copy, Default)]
pub(super) struct Calls {
    /// They have reached the end of the function.
    ended: u64,
    refused: u64,
}

/// The functions that the new version has called at one entry.
pub(super) type Called = BTreeMap<Function, Calls>;

#[derive(Default)]
pub(super) struct Coverage {
    /// Has all functions of the new version.
    compared: BTreeMap<Function, Calls>,
    /// The numbers of the new version's trial at the last look.
    counted: BTreeMap<Function, Calls>,
}

impl Coverage {
    /// Returns what the trial of the new version has called since the last look.
    pub(super) async fn look(&mut self, new: &Trial) -> Called {
        let Ok(numbers) = new.functions().await else { return Called::new() };
        let timers = numbers.functions.iter().filter(|function| function.kind == Kind::Timer);
        let timers: BTreeSet<_> = timers.map(|function| &function.name).collect();

        let mut counted = BTreeMap::<Function, Calls>::new();
        for function in &numbers.functions {
            // A workflow can call a timer's function, and that step counts as a command.
            let is_timer = function.kind == Kind::Command && timers.contains(&function.name);
            let kind = if is_timer { Kind::Timer } else { function.kind };

            let Counts { calls, refusals, failures, .. } = function.counts;
            let sum = counted.entry((kind, function.name.clone())).or_default();
            sum.ended += calls.saturating_sub(refusals + failures);
            sum.refused += refusals;
        }

        let mut called = Called::new();
        for (function, now) in &counted {
            self.compared.entry(function.clone()).or_default();
            let before = self.counted.get(function).copied().unwrap_or_default();
            let ended = now.ended.saturating_sub(before.ended);
            let refused = now.refused.saturating_sub(before.refused);
            if ended + refused > 0 {
                called.insert(function.clone(), Calls { ended, refused });
            }
        }
        self.counted = counted;
        called
    }

    /// Counts an entry at which both versions were compared. Its repetitions add nothing.
    pub(super) fn add(&mut self, called: Called) {
        for (function, calls) in called {
            let sum = self.compared.entry(function).or_default();
            sum.ended += calls.ended.min(1);
            sum.refused += calls.refused.min(1);
        }
    }
}

/// Such as `the timer expire, the workflow fulfil`.
pub(super) fn in_words(called: &Called) -> String {
    let names = called.keys().map(|(kind, name)| format!("the {} {name}", kind.word()));
    names.collect::<Vec<_>>().join(", ")
}

fn verdict(kind: Kind, calls: Calls) -> String {
    match (kind, calls) {
        (Kind::Query, _) => "no: a dry run calls no queries".to_owned(),
        (Kind::Effect, _) => "no: a dry run performs no effects".to_owned(),
        (_, Calls { ended: 1, .. }) => "yes, in 1 run".to_owned(),
        (_, Calls { ended: ended @ 2.., .. }) => format!("yes, in {ended} runs"),
        (_, Calls { refused: 1.., .. }) => "partly: it has refused each call".to_owned(),
        (Kind::Workflow, _) => "not to its end".to_owned(),
        (Kind::Command | Kind::Timer | Kind::Outcome, _) => {
            "no: there was no run to compare".to_owned()
        }
    }
}

impl fmt::Display for Coverage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut functions: Vec<_> = self.compared.iter().collect();
        functions.sort_by_key(|(_, calls)| calls.ended == 0);
        let Some((_, last)) = functions.last() else { return Ok(()) };

        let names = functions.iter().map(|((_, name), _)| name.chars().count());
        let width = names.fold("FUNCTION".len(), usize::max);
        writeln!(f, "\n{:width$}  {:8}  COMPARED", "FUNCTION", "KIND")?;
        for ((kind, name), calls) in &functions {
            writeln!(f, "{name:width$}  {:8}  {}", kind.word(), verdict(*kind, **calls))?;
        }
        if last.ended == 0 {
            writeln!(f, "Only your tests show that the functions without a \"yes\" work.")?;
        }
        writeln!(f)
    }
}
