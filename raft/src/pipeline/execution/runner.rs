//! On the leader: gives the oldest entries without a result to the program, and turns its answer into
//! result entries.
//!
//! One batch is under way at a time, so the tables have no other uncommitted state than one transaction.
//! What arrives meanwhile makes the next batch larger: `process::next_batch` says how long it waits. Nothing here decides whether a result counts:
//! [the session table](crate::session) does, by how far the leader had seen the log.
//!
//! A command that arrives alone runs *early*, while its entry is still on its way to the followers. Its result follows it
//! in the log of the same term, so the result is committed only if the command is. That needs a command which directly
//! follows the session table, because only then is it certain that the command is no duplicate. `process::round` lets both entries
//! share one sync.

use std::collections::VecDeque;

use bytes::Bytes;
use protocol::client::log::name_of;
use protocol::level::{FLOOR, Level};
use protocol::machine::MAX_PROGRAM_BATCH_COMMANDS;
use protocol::machine::entries::{EntryBatchBuilder, EntryHeader};
use protocol::tables::brakes::Pause;
use protocol::tables::execution::{Cause, EarlierBatch, PausedSince, Ran, RunRequest, Turn};

use super::queue::Queue;
use crate::command::{Command, ResultPart};
use crate::consensus::{Entry, Index, LogId, Payload, Term};
use crate::session::{Sessions, Switch};

/// Size at which a batch is closed.
const BATCH_BYTES: usize = 1 << 20;
/// A batch may run for the time of this many rounds through the log, within the next two limits.
const ROUNDS: u64 = 4;
const MIN_BUDGET_MS: u64 = 20;
const MAX_BUDGET_MS: u64 = 250;
/// Most earlier batches that a request names.
const MAX_OVERLAPPING: usize = 64;
/// Migrations that need a higher level, and those of a program without versions, are tried again after this many timeouts of the state machine.
const MIGRATION_PAUSE: u64 = 5;
/// Once another machine has done no better, the leader stays for this many of these timeouts. Otherwise a bug
/// that many commands meet would move the leadership so often that no leader could switch to its fix.
const STAY: u64 = 30;

/// What the runner sees of its node. Times are in ticks.
pub(in crate::pipeline) struct Situation<'a> {
    pub(in crate::pipeline) sessions: &'a Sessions,
    /// The term in which this node leads, if it has seen all entries of earlier terms.
    pub(in crate::pipeline) leads_in: Option<Term>,
    /// The last entry of the log, committed or not.
    pub(in crate::pipeline) last: Index,
    /// Whether the program of the newest version runs, on a copy that has got the whole committed log.
    pub(in crate::pipeline) can_run: bool,
    pub(in crate::pipeline) now: u64,
    pub(in crate::pipeline) tick_ms: u64,
}

#[derive(Debug, Default)]
pub(super) struct Runner {
    term: Option<Term>,
    state: State,
    /// Ticks that the last result has needed for its commit.
    round: u64,
    /// No batch begins before this tick.
    paused_until: u64,
    /// Whether that pause is for a successor, who may not have the trouble of this machine.
    hopes_for_successor: bool,
    /// Before this tick, it hopes for none.
    stays_until: u64,
    /// The newest entry that has run early.
    early: Option<LogId>,
    /// The first entry of the newest batch.
    first: Index,
    /// The batches whose result entries the next batch may not have passed yet. Each one is an entry that waits in the queue.
    overlapping: VecDeque<EarlierBatch>,
    /// The level and the version with which the newest batch has run.
    terms: (Level, Option<Switch>),
    /// Why the runner pauses, unless one of these changes.
    pub(super) needs_level: Option<String>,
}

#[derive(Debug, Default)]
enum State {
    #[default]
    Idle,
    /// The program has a batch. This node had seen the log up to `seen`. An early run has the term of its entry.
    /// `function` is a hash of the name of its first command.
    Running { seen: Index, early_in: Option<Term>, function: u32 },
    /// The payloads that the core has not taken yet, from a run that has seen the log up to `seen`.
    Appending { seen: Index, payloads: VecDeque<Bytes> },
    /// The last part is at this index.
    Committing { at: Index, since: u64 },
}

impl Situation<'_> {
    fn terms(&self) -> (Level, Option<Switch>) {
        (self.sessions.level(), self.sessions.switches().newest())
    }
}

fn may_run_early(sessions: &Sessions, entry: &Entry) -> bool {
    let Payload::Command(payload) = &entry.payload else { return false };
    Command::decode(payload).is_some_and(|it| sessions.table().would_apply(&it))
}

/// A command begins with the name of its function. Timers and the ends of effects count as one function.
fn function_of(command: &[u8]) -> u32 {
    let is_of_name = |it: &&u8| it.is_ascii_alphanumeric() || b"_.-".contains(it);
    crc32c::crc32c(&command[..command.iter().take_while(is_of_name).count()])
}

impl Runner {
    pub(super) fn is_running(&self) -> bool {
        matches!(self.state, State::Running { .. })
    }

    /// Returns the entry that runs early, and a hash of the name of its function.
    pub(super) fn early_run(&self) -> Option<(Index, u32)> {
        let State::Running { seen, early_in, function } = self.state else { return None };
        early_in.map(|_| (seen, function))
    }

    pub(super) fn abandon_run(&mut self) {
        if self.is_running() {
            self.state = State::Idle;
        }
    }

    /// Whether another node should lead, because the program of this one has just died in a run.
    pub(super) fn wants_successor(&self, now: u64) -> bool {
        self.hopes_for_successor && now < self.paused_until && matches!(self.state, State::Idle)
    }

    /// Returns the first entry of the next batch, if one is due.
    pub(super) fn due(&mut self, situation: &Situation<'_>, queue: &Queue) -> Option<Index> {
        let Situation { sessions, leads_in, now, .. } = *situation;
        // The answer to a running batch must not be taken for that of the next one.
        if std::mem::replace(&mut self.term, leads_in) != leads_in && !self.is_running() {
            *self = Self { term: leads_in, ..Self::default() };
        }
        if let State::Committing { at, since } = self.state
            && at <= sessions.last_index()
        {
            (self.state, self.round) = (State::Idle, now - since);
        }
        // The nodes go back to the previous version. If a try succeeded meanwhile, that would meet a newer schema.
        let is_unfit =
            sessions.resolution()?.unfit.is_some() && sessions.switches().newest().is_some();
        if self.needs_level.take_if(|_| self.terms != situation.terms()).is_some() {
            self.paused_until = 0;
        }
        let is_free = matches!(self.state, State::Idle) && now >= self.paused_until;
        if is_unfit || !is_free || leads_in.is_none() || !situation.can_run {
            return None;
        }
        if let Some(committed) = queue.next_to_run() {
            return Some(committed);
        }

        // Behind another uncommitted entry, the session table could not tell whether the command is a duplicate.
        let is_alone = queue.is_idle() && situation.last == sessions.last_index().next();
        is_alone.then_some(situation.last)
    }

    /// Returns the request that runs the first of these entries, which begin with the due one.
    pub(super) fn begin(
        &mut self,
        situation: &Situation<'_>,
        entries: &[Entry],
    ) -> Option<RunRequest> {
        // The tables have one transaction, so a second run would undo the first one while its result is on its way.
        assert!(matches!(self.state, State::Idle), "one batch is under way at a time");
        assert!(situation.leads_in.is_some(), "only the leader runs the program");

        let (sessions, first) = (situation.sessions, entries.first()?.id.index);
        let early_in = (first > sessions.last_index()).then_some(entries[0].id.term);
        if early_in.is_some() && !may_run_early(sessions, &entries[0]) {
            return None;
        }
        if early_in.is_some() {
            // The result is committed only with this very entry if both are of one term.
            assert_eq!(early_in, situation.leads_in, "only an entry of this leader runs early");
            self.early = Some(entries[0].id);
        }

        let mut blob = EntryBatchBuilder::new();
        let mut runs = 0;
        // An entry of an earlier level runs by the present rules. Nobody has its answer, and its writes name their level.
        assert!(sessions.level() >= FLOOR, "nothing runs before the level has reached the floor");
        blob.name_level(sessions.level());
        let (seen, mut function) = (sessions.last_index().max(first), None);
        for Entry { id, payload } in entries.iter().take_while(|it| it.id.index <= seen) {
            let payload =
                if let Payload::Command(payload) = payload { Some(payload) } else { None };
            let command = payload.and_then(Command::decode);
            if sessions.needs_result(id.index, command.as_ref()) {
                runs += 1;
                payload
                    .and_then(|it| name_of(Command::caller_of(it)?))
                    .inspect(|it| blob.name_caller(it));
            }
            let prepared = sessions.prepare(*id, command, true);
            function.get_or_insert_with(|| function_of(&prepared.command));
            blob.push(&EntryHeader { session: 0, ..prepared.header }, &prepared.command);
            if runs == MAX_PROGRAM_BATCH_COMMANDS || blob.len_bytes() >= BATCH_BYTES {
                break;
            }
        }
        let (given_up, brakes) = sessions.resolution().map(|it| (it.given_up(), &it.brakes))?;
        let budget_ms =
            (ROUNDS * self.round * situation.tick_ms).clamp(MIN_BUDGET_MS, MAX_BUDGET_MS);
        self.state = State::Running { seen, early_in, function: function.unwrap_or_default() };
        self.first = first;
        self.terms = situation.terms();
        self.overlapping.retain(|batch| batch.result_index > first.0);
        // Behind a long queue, the oldest batches say enough: they hold back the timers of all later ones, too.
        let overlapping = self.overlapping.iter().take(MAX_OVERLAPPING).copied().collect();
        let since = |(function, pause): (Option<&str>, &Pause)| PausedSince {
            function: function.map(str::to_owned),
            since_ms: pause.since_ms,
        };
        Some(RunRequest {
            first_index: first.0,
            entries: blob.finish(),
            given_up,
            budget_ms,
            paused: brakes.functions.keys().cloned().collect(),
            is_rolled_back: brakes.is_rolled_back,
            pauses: brakes.pauses().map(since).collect(),
            holds_effects: sessions.holds_effects(),
            records_changes: false,
            overlapping,
            turn: Turn::default(),
        })
    }

    /// Takes the answer to the running batch. The first stage then appends its result entries, in `run_commands`.
    pub(super) fn answered(
        &mut self,
        sessions: &Sessions,
        mut ran: Ran,
        now: u64,
        timeout_ticks: u64,
    ) {
        let State::Running { seen, early_in, .. } = self.state else { return };
        // Between two terms of this node, another leader may have replaced the entry.
        let is_outdated = self.term.is_none() || early_in.is_some() && early_in != self.term;
        if is_outdated || ran.runs.is_empty() && ran.aborted_run.is_none() {
            self.state = State::Idle;
            return;
        }
        let has_waited = self.needs_level.take().is_some();
        if let Some(aborted_run) = ran.aborted_run.as_mut().filter(|it| it.cause() == Cause::Level)
        {
            // In the log, it makes the version unfit, although a cluster that was just restored or upgraded has the level a moment later.
            let can_go_back = sessions.resolution().is_some_and(|it| !it.brakes.earlier.is_empty());
            if !has_waited || !can_go_back {
                self.needs_level = Some(aborted_run.reason.clone());
                self.paused_until = now + MIGRATION_PAUSE * timeout_ticks;
                self.state = State::Idle;
                return;
            }
            aborted_run.set_cause(Cause::Migrations);
        }
        if let Some((aborted_run, resolution)) = ran.aborted_run.as_ref().zip(sessions.resolution())
        {
            tracing::warn!(
                entry = aborted_run.entry,
                reason = aborted_run.reason,
                "a run has ended without a result"
            );
            let may_move = aborted_run.cause() == Cause::Machine && now >= self.stays_until;
            self.hopes_for_successor = may_move && !resolution.has_noted(aborted_run);
            if may_move && !self.hopes_for_successor {
                self.stays_until = now + STAY * timeout_ticks;
            }
            let is_for_good =
                aborted_run.cause() == Cause::Migrations && sessions.switches().newest().is_none();
            let timeouts =
                if is_for_good { MIGRATION_PAUSE } else { self.hopes_for_successor.into() };
            self.paused_until = now + timeouts * timeout_ticks;
        }
        self.state = State::Appending { seen, payloads: ResultPart::payloads(seen, ran).into() };
    }

    /// Call it when the session table has judged a new entry.
    pub(super) fn note_judged(&self, sessions: &Sessions, id: LogId) {
        // The program has run it because the session table had foreseen that it is no duplicate.
        let has_run_early = self.early == Some(id);
        assert!(!(has_run_early && sessions.skips(id.index)), "entry {} has run twice", id.index);
    }

    /// Returns the next entry for the log. Call [`Self::appended`] if the core takes it.
    pub(super) fn next_payload(&self) -> Option<Bytes> {
        let State::Appending { payloads, .. } = &self.state else { return None };
        payloads.front().cloned()
    }

    pub(super) fn appended(&mut self, at: Index, now: u64) {
        let State::Appending { seen, payloads } = &mut self.state else {
            unreachable!("only a payload of the runner is appended")
        };
        // Otherwise the log has lost entries that the run has seen, and the result would count for their replacements.
        assert!(at > *seen, "result entry {at} follows all that its run has seen");

        payloads.pop_front();
        if payloads.is_empty() {
            self.state = State::Committing { at, since: now };
            self.overlapping
                .push_back(EarlierBatch { first_index: self.first.0, result_index: at.0 });
        }
    }

    /// No other node can take over, so this one need not wait.
    pub(super) fn note_no_successor(&mut self) {
        if std::mem::take(&mut self.hopes_for_successor) {
            self.paused_until = 0;
        }
    }
}
