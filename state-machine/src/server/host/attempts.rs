//! Answers the [`Review`]s of raft, and remembers the attempts at effects that they start.
//!
//! An attempt outlives connections, restarts of the program and terms. So an effect that runs here,
//! or has succeeded, is not repeated because raft has missed that.

use std::collections::BTreeMap;
use std::sync::mpsc::{Receiver, TryRecvError};

use protocol::internal::shortened;
use protocol::machine::AccessError;
use protocol::machine::agenda::{
    Attempt, Effect, MAX_EFFECT_BYTES, MAX_LISTED_EFFECTS, MAX_RUNNING_EFFECTS, Position, Report,
    Review, Summary,
};
use protocol::machine::failure::one_line;
use protocol::tables::queues::{Pace, Queues};

use super::Host;
use crate::machine::MachineError;
use crate::machine::hosted::Hosted;
use crate::machine::tables::{TablesMachine, WITHDRAWN};

/// Number of ended attempts that are kept after raft has stopped asking for them. Each place of a name with a pace adds one.
const KEPT_ATTEMPTS: usize = 4 * MAX_RUNNING_EFFECTS;
const MAX_ID_BYTES: usize = 100;
/// Characters of the data that operators see.
const SHOWN_CHARS: usize = 60;
const LOST: &str = "the attempt was lost, probably in a restart of state-machine";
const NO_PLACE: &str = "earlier attempts still run, and leave no room for this one";

#[derive(Debug, Default)]
pub(super) struct Attempts {
    /// With the name of the effect, if that has a pace.
    running: BTreeMap<Position, (Receiver<Attempt>, Option<String>)>,
    /// How many of them have each such name, and how many have none.
    counts: BTreeMap<Option<String>, usize>,
    ended: BTreeMap<Position, Ended>,
    /// How many have ended.
    ends: u64,
    paces: BTreeMap<String, Pace>,
}

#[derive(Debug)]
struct Ended {
    attempt: Attempt,
    /// Whether a report has named it.
    is_known: bool,
    /// How many have ended before.
    number: u64,
}

impl Attempts {
    fn collect(&mut self, has_tables: bool) {
        self.running.retain(|position, (running, name)| {
            let attempt = match running.try_recv() {
                Ok(attempt) => attempt,
                Err(TryRecvError::Empty) => return true,
                Err(TryRecvError::Disconnected) => Attempt::Failed(LOST.to_owned()),
            };
            self.counts.entry(name.take()).and_modify(|count| *count -= 1);
            self.ended.insert(
                *position,
                Ended { attempt: bounded(attempt, has_tables), is_known: false, number: self.ends },
            );
            self.ends += 1;
            false
        });
    }

    /// Forgets old ends, those that `raft` knows first. It does not ask soon for an attempt that a
    /// late call on an earlier connection has started.
    fn forget_old(&mut self, reported: &[(Position, Attempt)]) {
        for (position, _) in reported {
            self.ended.entry(*position).and_modify(|it| it.is_known = true);
        }
        let kept = KEPT_ATTEMPTS + self.paces.values().map(|it| it.at_once as usize).sum::<usize>();
        if self.ended.len() > 3 * kept {
            let mut all: Vec<_> =
                self.ended.iter().map(|(at, it)| (!it.is_known, it.number, *at)).collect();
            all.sort_unstable();
            for (.., position) in &all[..all.len() - 2 * kept] {
                self.ended.remove(position);
            }
        }
    }

    /// `None` while it runs.
    fn end_of(&self, position: Position) -> Option<Attempt> {
        let ended = || self.ended.get(&position).map(|it| it.attempt.clone());
        let lost = || Attempt::Failed(LOST.to_owned());
        (!self.running.contains_key(&position)).then(|| ended().unwrap_or_else(lost))
    }

    /// Returns what tables add to a report.
    fn queues(&self, tables: &dyn TablesMachine) -> Queues {
        let outcome = |position| match self.end_of(position)? {
            Attempt::Failed(_) | Attempt::Postponed(..) => {
                Some((position, Attempt::GivenUp(WITHDRAWN.to_owned())))
            }
            ended @ (Attempt::Done(_)
            | Attempt::GivenUp(_)
            | Attempt::Exhausted(_)
            | Attempt::Gone) => Some((position, ended)),
        };
        // They are few, because a result can be long, and all must fit into one answer.
        let withdrawn = fitting(tables.withdrawn().into_iter().filter_map(outcome));
        let withdrawn = withdrawn.take(MAX_RUNNING_EFFECTS).collect();
        Queues { paces: self.paces.clone(), withdrawn, edits: tables.effect_edits() }
    }
}

impl<M: Hosted, T> Host<M, T> {
    /// Reports the agenda, and starts effects.
    ///
    /// # Errors
    /// The state machine is broken.
    pub fn review(
        &mut self,
        boot: u64,
        Review { list_from, start, running }: &Review,
    ) -> Result<Result<Report, AccessError>, MachineError> {
        if let Err(refused) = self.check_boot(boot) {
            return Ok(Err(refused));
        }
        // A program that has ended has no agenda. That does not make its effects gone.
        let Some(agenda) = self.machine().agenda() else { return Ok(Err(AccessError::Stopping)) };
        let applied_index = self.machine().applied().index;
        let mut report = Report { applied_index, agenda, ..Report::default() };
        if let Some(from) = list_from.filter(|_| report.agenda.effects > 0) {
            match self.effects(from, MAX_LISTED_EFFECTS)? {
                Ok(all) => report.listed = all.iter().map(|(at, it)| (*at, summary(it))).collect(),
                Err(error) => report.problem = Some(error.to_string()),
            }
        }
        let paces = self.hosted.tables().map(TablesMachine::paces);
        self.attempts.collect(paces.is_some());
        self.attempts.paces = paces.unwrap_or_default();
        for (position, attempt) in start {
            let ended = self.start(*position, *attempt)?;
            report.ended.extend(ended.map(|attempt| (*position, attempt)));
        }
        let ended = running.iter().filter_map(|it| Some((*it, self.attempts.end_of(*it)?)));
        report.ended.extend(fitting(ended));
        self.attempts.forget_old(&report.ended);
        report.queues = self.hosted.tables().map(|tables| self.attempts.queues(tables));
        Ok(Ok(report))
    }

    /// Returns the end of an attempt that does not begin.
    fn start(&mut self, position: Position, number: u32) -> Result<Option<Attempt>, MachineError> {
        let effect = match self.effects(position, 1)?.map(|mut first| first.pop()) {
            Ok(Some((at, effect))) if at == position => effect,
            Ok(_) => return Ok(Some(Attempt::Gone)),
            Err(error) => return Ok(Some(Attempt::Failed(error.to_string()))),
        };
        let pace = self.attempts.paces.get(&effect.name);
        let (name, places) = pace.map_or((None, MAX_RUNNING_EFFECTS), |it| {
            (Some(effect.name.clone()), it.at_once as usize)
        });
        Ok(match self.attempts.end_of(position) {
            Some(Attempt::Failed(_) | Attempt::Postponed(..))
                if self.attempts.counts.get(&name) >= Some(&places) =>
            {
                Some(Attempt::Failed(NO_PLACE.to_owned()))
            }
            Some(Attempt::Failed(_) | Attempt::Postponed(..)) => {
                *self.attempts.counts.entry(name.clone()).or_default() += 1;
                let attempt = self.machine_mut().perform(effect, number);
                self.attempts.running.insert(position, (attempt, name));
                None
            }
            running_or_final => running_or_final,
        })
    }

    /// Asks the state machine, and checks its answer.
    fn effects(&self, mut from: Position, limit: usize) -> Result<Checked, MachineError> {
        let listed = self.machine().effects(from, limit)?;
        let check = |effect: Effect| {
            let is_short = effect.id.len() <= MAX_ID_BYTES && one_line(&effect.id) == effect.id;
            let position =
                Position::of(&effect.id).filter(|position| is_short && *position >= from);
            let position = position.ok_or_else(|| Unlisted::BadId(one_line(&effect.id)))?;
            from = position.next();
            Ok((position, effect))
        };
        Ok(match listed {
            Ok(effects) => effects.into_iter().take(limit).map(check).collect(),
            Err(reason) => Err(Unlisted::Reported(one_line(&reason))),
        })
    }
}

/// Returns as many ends as fit into an answer. The others come with a later one.
fn fitting(
    ends: impl Iterator<Item = (Position, Attempt)>,
) -> impl Iterator<Item = (Position, Attempt)> {
    let mut bytes = 0;
    ends.take_while(move |(_, attempt)| {
        if let Attempt::Done(text)
        | Attempt::GivenUp(text)
        | Attempt::Failed(text)
        | Attempt::Exhausted(text)
        | Attempt::Postponed(text, _) = attempt
        {
            bytes += text.len();
        }
        bytes <= MAX_RUNNING_EFFECTS * MAX_EFFECT_BYTES
    })
}

type Checked = Result<Vec<(Position, Effect)>, Unlisted>;

/// Why the effects of a state machine cannot be listed. The texts are one line.
#[derive(Debug, thiserror::Error)]
enum Unlisted {
    #[error("{0}")]
    Reported(String),
    #[error(
        "the id {0:?} must begin with INDEX-NUMBER, in rising order, and have at most {MAX_ID_BYTES} bytes"
    )]
    BadId(String),
}

fn summary(Effect { id, name, time_ms, data }: &Effect) -> Summary {
    let shown = shortened(&one_line(data.get()), SHOWN_CHARS);
    Summary { id: id.clone(), name: one_line(name), time_ms: *time_ms, data: shown }
}

/// Outcomes must fit into an entry, and errors into a line of `status`. Tables bound their results themselves.
fn bounded(mut attempt: Attempt, has_tables: bool) -> Attempt {
    match &mut attempt {
        // A helper file has cut a result that has just this length.
        Attempt::Done(result) if result.len() >= MAX_EFFECT_BYTES && !has_tables => {
            return Attempt::GivenUp(super::RESULT_TOO_LONG.to_owned());
        }
        Attempt::GivenUp(reason) | Attempt::Exhausted(reason) => {
            reason.truncate(reason.floor_char_boundary(MAX_EFFECT_BYTES));
        }
        Attempt::Failed(reason) | Attempt::Postponed(reason, _) => *reason = one_line(reason),
        Attempt::Done(_) | Attempt::Gone => {}
    }
    attempt
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Found by the simulator: the effect was performed again.
    #[test]
    fn end_that_no_report_has_named_outlasts_later_ones() {
        let (mut attempts, done) = (Attempts::default(), Attempt::Done(String::new()));
        for position in (0..1_000).map(|index| Position(index, 0)) {
            attempts.ended.insert(
                position,
                Ended { attempt: done.clone(), is_known: false, number: position.0 },
            );
            attempts.forget_old(&[(position.max(Position(1, 0)), done.clone())]);
        }
        assert_eq!(attempts.end_of(Position(0, 0)), Some(done));
        assert!(attempts.ended.len() <= 3 * KEPT_ATTEMPTS);
    }
}
