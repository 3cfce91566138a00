//! The leader follows the [agenda](protocol::machine::agenda) of its state machine: it wakes it,
//! starts its effects, and writes their outcomes.
//!
//! The agenda comes with the answer to each batch. A review asks for it where that is missing, lists
//! the effects, and starts them. Before an effect starts, a round of heartbeats confirms that this
//! node still leads. Nothing here outlives a term: the next leader finds its work in the state.
//!
//! The effects of tables wait for no tick: each answer of the state machine, the end of an attempt and the end of a
//! round lead to the next step at once.

use protocol::client::backups::age_text;
use protocol::client::effects::{
    EffectsAnswer, EffectsRequest, EffectsStatus, MAX_SHOWN_EFFECTS, WaitingEffect,
};
use protocol::machine::agenda::{Agenda, MAX_LISTED_EFFECTS, Position, Report, Review};
use protocol::tables::queues::Queues;
use tokio::sync::watch;

use super::actions::{Actions, OwnEntry};
use super::clock::{Doubt, Step};
use super::effects::Effects;
use super::failed_work::FailedWork;
use super::view::{HOUR_MS, View};
use crate::consensus::{Index, ReadId, Term};

/// Most callers that hold effects back.
const MAX_FINISHING: usize = 64;
/// Sessions that expire one after the other share an event within this time.
const EXPIRY_INTERVAL_MS: u64 = 1_000;
/// A round of heartbeats proves nothing after this time: this process may have been suspended.
const ROUND_MS: u64 = 2_000;
/// Pause after the program has failed to list its effects.
const RELIST_MS: u64 = 1_000;
/// A state that stays due for this long is shown.
const RESTLESS_MS: u64 = 10_000;
/// The same for tables. Their long jobs need no pauses, so only a job that seems endless is shown.
const RESTLESS_TABLES_MS: u64 = HOUR_MS;
const LACKS_LOOK: &str = "effects wait, because this cluster has been down, and has not reached its bucket since, so a restore may have \
                          replaced it. If you are sure that nobody has restored it: outrigger resume --overrule gap";

/// What this node knows about the agenda as the leader of one term.
#[derive(Debug, Default)]
#[allow(clippy::struct_excessive_bools, reason = "each has a cause of its own")]
pub(crate) struct Timers {
    term: Term,
    /// An entry, and the agenda after it.
    agenda: Option<(Index, Agenda)>,
    /// The attachment that was looked at last, and what it had applied then.
    asked: Option<(u64, Index)>,
    effects: Effects,
    /// The effects before this position are known.
    list_from: Position,
    /// Whether there may be later ones.
    is_list_stale: bool,
    /// The last [`Queues::edits`], and the one that the known effects reflect.
    edits: u64,
    listed_edits: u64,
    /// Whether the last review has asked for them.
    is_listing: bool,
    /// Why the last listing has failed, and when.
    problem: Option<(String, u64)>,
    last_wake: Wake,
    /// The same, if this turn's wake-up is written.
    next_wake: Wake,
    /// Since when each wake-up has left the state due.
    restless_since_ms: Option<u64>,
    round: Option<Round>,
    /// Whether an attempt may have ended since the last review.
    may_have_ends: bool,
    /// No effect starts while one of these callers waits. They do outlive a term.
    finishing: Vec<watch::Sender<bool>>,
    /// So does this.
    pub(crate) failed_work: FailedWork,
    /// Whether no effect may start: behind [the fence](super::fence), or on tables that are not admitted. It is set before each run.
    pub(super) is_stopped: bool,
    /// Whether they have waited for some time, because the bucket has not been reached after a gap.
    pub(super) lacks_look: bool,
}

#[derive(Clone, Copy, Debug, Default)]
struct Wake {
    index: Index,
    time_ms: u64,
    running_ms: u64,
}

#[derive(Clone, Copy, Debug)]
struct Round {
    /// `None` until the first stage has begun it.
    id: Option<ReadId>,
    began_steady_ms: u64,
    is_confirmed: bool,
}

/// Why an operator's request was not carried out.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Declined {
    #[error("no leader answers; try again")]
    NoLeader,
    #[error("the leader's program is not ready; try again, or see `outrigger status --all`")]
    NotReady,
    #[error(
        "this state machine has no effects. A program needs a helper file that has them: see \
         docs/own-state/timers.md"
    )]
    NoEffects,
    #[error("no effect {0:?} waits; `outrigger effects` lists them")]
    Unknown(String),
    #[error(
        "effects are held: run `outrigger effects release ID` or `outrigger effects resume` first"
    )]
    Held,
    #[error("effects are not held, so none needs a release")]
    NotHeld,
    #[error("that effect is paused; `outrigger status` says how to go on")]
    Paused,
    #[error("{0}")]
    NotAdmitted(String),
}

impl Timers {
    /// Between ticks, it only looks after the effects.
    pub(super) fn run(&mut self, view: &View<'_>, is_tick: bool, actions: &mut Actions) {
        let (copy, term) = (&view.copy, view.status.term);
        let is_in_charge = view.is_in_charge() && view.may_run && !copy.is_loading;
        // The agenda ends with a switch to a version that has none.
        if !is_in_charge || self.term != term || !copy.has_agenda && self.asked.is_some() {
            let Self { finishing, failed_work, is_stopped, .. } = std::mem::take(self);
            *self = Self { term, finishing, failed_work, is_stopped, ..Self::default() };
        }
        self.finishing.retain(|caller| !caller.is_closed());
        for caller in &self.finishing {
            caller.send_replace(!self.effects.is_busy() || copy.attached.is_none());
        }
        if !is_in_charge {
            return;
        }
        // Otherwise it answers a review of an earlier term.
        if let Some(report) = copy.report.filter(|_| self.asked.is_some()) {
            self.digest(report.clone(), view.now_ms());
        }
        // The outcomes that earlier leaders have written must be applied first.
        let reviewable = copy.reviewable.filter(|_| view.core.term_at(copy.applied) == Some(term));
        if let Some((index, agenda)) = copy.agenda
            && self.asked.is_some_and(|(attachment, _)| reviewable == Some(attachment))
            && self.agenda.as_ref().is_some_and(|(known, _)| known < index)
        {
            self.note_agenda(*index, agenda.clone(), view.now_ms());
        }
        let ended = self.effects.ended().into_iter();
        actions.propose.extend(ended.map(|(position, event)| OwnEntry::Outcome(position, event)));
        actions.propose.extend((is_tick && self.is_wake_due(view)).then_some(OwnEntry::Wake));
        let time_ms = view.clock.next_stamp_ms();
        self.next_wake = Wake { index: Index(0), time_ms, running_ms: view.now_ms() };
        if is_tick {
            self.failed_work.run(view, actions);
            self.may_have_ends = true;
        }
        if let Some(attachment) = reviewable {
            self.review(view, attachment, actions);
        }
    }

    pub(super) fn note_written(&mut self, entry: &OwnEntry, index: Index) {
        if let OwnEntry::Outcome(position, _) = entry {
            self.effects.note_written(*position, index);
        } else if *entry == OwnEntry::Wake {
            self.last_wake = Wake { index, ..self.next_wake };
        } else if let OwnEntry::SetTime { .. } = entry {
            self.last_wake.time_ms = 0;
        }
    }

    /// The round of heartbeats that the last run has asked for has this id.
    pub(crate) fn note_round(&mut self, id: ReadId) {
        self.round.iter_mut().for_each(|round| round.id = round.id.or(Some(id)));
    }

    pub(crate) fn end_round(&mut self, id: ReadId, is_confirmed: bool) {
        if let Some(round) = self.round.take_if(|round| round.id == Some(id)) {
            self.round = is_confirmed.then_some(Round { is_confirmed, ..round });
        }
    }

    /// Whether effects have waited only for a round that has now ended.
    pub(crate) fn may_start(&self) -> bool {
        self.round.is_some_and(|round| round.is_confirmed)
    }

    /// Takes what tables have said beside their report, and whether one of their attempts has ended.
    pub(crate) fn note_tables(&mut self, queues: Option<Queues>, has_ends: bool, now_ms: u64) {
        if let Some(queues) = queues {
            self.edits = queues.edits;
            self.effects.note_queues(queues, now_ms);
        }
        self.may_have_ends |= has_ends;
    }

    /// No effect starts while the receiver lives. It gets whether all that ran have their outcome in
    /// the log.
    pub(crate) fn finish_effects(&mut self, caller: watch::Sender<bool>) {
        if self.finishing.len() < MAX_FINISHING {
            self.finishing.push(caller);
        }
    }

    /// Whether an attempt runs, or its outcome is not in the log yet.
    pub(super) fn is_busy(&self) -> bool {
        self.effects.is_busy()
    }

    /// An operator's entry has ended this effect.
    pub(crate) fn forget_effect(&mut self, position: Position) {
        self.effects.remove(position);
    }

    fn note_agenda(&mut self, index: Index, agenda: Agenda, now_ms: u64) {
        self.effects.note_applied(index);
        if index >= self.last_wake.index {
            let is_due = agenda.wake_at_ms.is_some_and(|at_ms| at_ms <= self.last_wake.time_ms);
            self.restless_since_ms = is_due.then(|| self.restless_since_ms.unwrap_or(now_ms));
        }
        self.agenda = Some((index, agenda));
    }

    fn digest(&mut self, report: Report, now_ms: u64) {
        let Report { applied_index, agenda, listed, problem, ended, .. } = report;
        self.note_agenda(Index(applied_index), agenda, now_ms);
        if self.is_listing {
            self.is_list_stale = listed.len() >= MAX_LISTED_EFFECTS || problem.is_some();
            self.problem = problem.map(|why| (why, now_ms));
        }
        for (position, summary) in listed {
            self.effects.add(position, summary, now_ms);
            self.list_from = self.effects.list_after(position);
        }
        if self.is_listing && !self.is_list_stale {
            self.effects.end_listing();
        }
        for (position, attempt) in ended {
            self.effects.end(position, attempt, now_ms);
        }
    }

    /// One wake-up at a time: the next one waits until the last one has had its effect.
    fn is_wake_due(&self, view: &View<'_>) -> bool {
        let (time_ms, last) = (view.clock.next_stamp_ms(), self.last_wake);
        let has_timer = self.agenda.as_ref().is_some_and(|(applied, agenda)| {
            *applied >= last.index && agenda.wake_at_ms.is_some_and(|at_ms| at_ms <= time_ms)
        });
        let has_session = view.now_ms() >= last.running_ms + EXPIRY_INTERVAL_MS
            && view.sessions.first_deadline_ms().is_some_and(|at_ms| at_ms < time_ms);
        (has_timer || has_session) && !view.is_fenced()
    }

    fn review(&mut self, view: &View<'_>, attachment: u64, actions: &mut Actions) {
        let Some(may_start) = self.confirm_leadership(view, actions) else { return };
        let (now_ms, asked) = (view.now_ms(), (attachment, view.copy.applied));
        let before = self.asked.replace(asked);
        self.effects.take_over(now_ms, asked.1);
        let is_rebuilt = before.is_none_or(|(earlier, _)| earlier != attachment);
        let is_edited = std::mem::replace(&mut self.listed_edits, self.edits) != self.edits;
        if is_rebuilt || is_edited {
            self.list_from = Position::default();
        }
        if is_rebuilt {
            // Perhaps without an entry, or by a corrected version.
            self.effects.forget_list();
            self.effects.retry(None, now_ms);
        }
        if is_edited {
            self.is_list_stale = true;
            self.effects.forget_idle();
        }
        // Effects that are tracked without waiting were dropped, which only a review tells.
        let is_told = |(index, agenda): &(Index, Agenda)| {
            *index >= asked.1 && agenda.effects == 0 && !self.effects.has_idle()
        };
        let has_news =
            is_rebuilt || before != Some(asked) && !self.agenda.as_ref().is_some_and(is_told);
        self.is_list_stale |= has_news;
        if let Some(first) = self.effects.take_left_out() {
            (self.list_from, self.is_list_stale) = (self.list_from.min(first), true);
        }
        let may_list = self.problem.as_ref().is_none_or(|(_, at_ms)| now_ms >= at_ms + RELIST_MS);
        self.is_listing = self.is_list_stale && may_list && self.effects.has_room();
        let running = self.effects.running();
        let collects = std::mem::take(&mut self.may_have_ends) && !running.is_empty();
        let start = if may_start { self.effects.start(now_ms) } else { Vec::new() };
        // An effect cannot be taken back, so the gates of `run` and of `confirm_leadership` must both have held.
        assert!(start.is_empty() || view.leads() && !self.is_stopped, "no effect may start");
        if has_news || self.is_listing || collects || !start.is_empty() {
            let list_from = self.is_listing.then_some(self.list_from);
            actions.review = Some(Review { list_from, start, running });
        }
    }

    /// Returns whether effects may start now. `None` while a round of heartbeats is under way.
    fn confirm_leadership(&mut self, view: &View<'_>, actions: &mut Actions) -> Option<bool> {
        let steady_ms = view.clock.steady_ms();
        // Until the tables have seen the end of a pause, its effects have lost its time, and could be given up.
        let is_paused = |name: &str| {
            view.brakes()
                .is_some_and(|it| it.stops_effect(name) || it.resumed_at > view.copy.applied.0)
        };
        self.effects.restrain(view.sessions.holds_effects(), is_paused);
        let may_act = !view.is_draining && self.finishing.is_empty() && !self.is_stopped;
        self.round.take_if(|round| !may_act || steady_ms > round.began_steady_ms + ROUND_MS);
        if may_act && self.round.is_none() && !self.effects.due(view.now_ms()).is_empty() {
            self.round = Some(Round { id: None, began_steady_ms: steady_ms, is_confirmed: false });
            actions.heartbeats = true;
        }
        let is_confirmed = self.round.take_if(|round| round.is_confirmed).is_some();
        self.round.is_none().then_some(is_confirmed)
    }

    /// Returns how long no timer and no effect needs a tick. `time_ms` is the cluster's time.
    pub(crate) fn due_in_ms(&self, time_ms: u64) -> u64 {
        if self.agenda.as_ref().is_some_and(|(_, agenda)| agenda.effects > 0) {
            return 0;
        }
        self.wake_at_ms().map_or(u64::MAX, |at_ms| at_ms.saturating_sub(time_ms))
    }

    pub(super) fn wake_at_ms(&self) -> Option<u64> {
        self.agenda.as_ref()?.1.wake_at_ms
    }

    /// What this node knows as the leader, or has heard from the leader.
    pub(crate) fn status(&self, view: &View<'_>) -> Option<EffectsStatus> {
        view.machine().has_user_code().then_some(())?;
        let Some((_, agenda)) = &self.agenda else {
            return view.reports.of_leader.as_ref()?.1.clone();
        };
        let (now_ms, is_held) = (view.now_ms(), view.sessions.holds_effects());
        let mut warnings: Vec<_> =
            self.failed_work.warnings().chain(self.effects.warnings(now_ms)).collect();
        // A successor is no copy for tests, so its hold must end, even if no effect waits yet.
        if is_held && view.lineage().restoration.as_ref().is_some_and(|it| it.is_successor) {
            let held = "effects are held after the restore. Follow the checklist in docs/operate/restore.md, \
                        which ends that with: outrigger effects resume";
            warnings.push(held.to_owned());
        } else if is_held && agenda.effects > 0 {
            let held = "effects are held, because this cluster began with --load. If the old \
                        cluster is stopped, and this is no copy for tests: outrigger effects resume";
            warnings.push(held.to_owned());
        }
        warnings.extend(self.lacks_look.then(|| LACKS_LOOK.to_owned()));
        let restless_ms = if view.copy.has_tables { RESTLESS_TABLES_MS } else { RESTLESS_MS };
        if self.restless_since_ms.is_some_and(|since_ms| now_ms >= since_ms + restless_ms) {
            let restless = "the program is woken without a pause: very many timers are due, each one sets \
                            the next without a delay, or a workflow calls command after command";
            warnings.push(restless.to_owned());
        }
        let problem = self.problem.iter();
        warnings.extend(
            problem.map(|(why, _)| format!("the program does not list its effects: {why}")),
        );
        let is_recent = |at_ms: u64| view.clock.next_stamp_ms().abs_diff(at_ms) < HOUR_MS;
        warnings.extend(agenda.warning.clone().filter(|it| is_recent(it.1)).map(|it| it.0));
        Some(EffectsStatus { waiting: agenda.effects, is_held, warnings })
    }

    /// Does the leader's part of a request. The caller writes the entries for `Drop` and `Resume`.
    pub(crate) fn operate(
        &mut self,
        view: &View<'_>,
        request: &EffectsRequest,
    ) -> Result<EffectsAnswer, Declined> {
        let has_none = view.copy.attached.is_some()
            && !(view.copy.has_agenda && view.machine().has_user_code());
        let status = match self.status(view).filter(|_| self.agenda.is_some()) {
            Some(status) => status,
            None if !view.leads() => return Err(Declined::NoLeader),
            None if !has_none => return Err(Declined::NotReady),
            // A program that has no effects yet may get some later.
            None if *request == EffectsRequest::Resume => {
                EffectsStatus { is_held: view.sessions.holds_effects(), ..EffectsStatus::default() }
            }
            None => return Err(Declined::NoEffects),
        };
        let (now_ms, time_ms) = (view.now_ms(), view.clock.next_stamp_ms());
        let id = match request {
            EffectsRequest::Retry(Some(id)) | EffectsRequest::Drop(id) => Some(id),
            EffectsRequest::List | EffectsRequest::Retry(None) | EffectsRequest::Resume => None,
        };
        let by_end = id.and_then(|id| self.effects.find(id));
        let position = by_end.or_else(|| Position::of(id?));
        let shown = self.effects.shown(position.unwrap_or_default(), now_ms, time_ms);
        let effects: Vec<_> = shown.take(id.map_or(MAX_SHOWN_EFFECTS, |_| 1)).collect();
        if let Some(id) = id.filter(|_| by_end.is_none()) {
            let is_named = |known: &str| format!("{known}-").starts_with(&format!("{id}-"));
            if position.is_none() || !effects.iter().any(|it| is_named(&it.summary.id)) {
                return Err(Declined::Unknown(id.clone()));
            }
        }
        match request {
            // No effect would start, and the tables would refuse its end, because that calls its outcome function.
            EffectsRequest::Retry(_) | EffectsRequest::Drop(_) | EffectsRequest::Resume
                if let Some(step) = view.copy.not_admitted =>
            {
                return Err(Declined::NotAdmitted(step.to_owned()));
            }
            EffectsRequest::Retry(_) if status.is_held => return Err(Declined::Held),
            EffectsRequest::Retry(id) if are_paused(view, id.as_ref().and(effects.first())) => {
                return Err(Declined::Paused);
            }
            EffectsRequest::Retry(_) => self.effects.retry(position, now_ms),
            EffectsRequest::List | EffectsRequest::Drop(_) | EffectsRequest::Resume => {}
        }
        Ok(EffectsAnswer { status, effects })
    }

    /// Lets one held effect start. The next leader holds it again, unless it has ended by then.
    pub(crate) fn release(
        &mut self,
        view: &View<'_>,
        id: String,
    ) -> Result<EffectsAnswer, Declined> {
        // This request only finds the effect, because its caller would write the entry.
        let answer = self.operate(view, &EffectsRequest::Drop(id))?;
        answer.status.is_held.then_some(()).ok_or(Declined::NotHeld)?;
        (!are_paused(view, answer.effects.first())).then_some(()).ok_or(Declined::Paused)?;
        answer
            .effects
            .iter()
            .filter_map(|it| Position::of(&it.summary.id))
            .for_each(|it| self.effects.release(it));
        Ok(answer)
    }
}

/// Whether this effect is paused, or else all of them.
fn are_paused(view: &View<'_>, effect: Option<&WaitingEffect>) -> bool {
    view.brakes().is_some_and(|it| it.stops_effect(effect.map_or("", |it| &it.summary.name)))
}

/// Sets the time back, if the log is far ahead of the clocks.
pub(super) fn set_time_back(view: &View<'_>, actions: &mut Actions) {
    if let Some(to_ms) = view.clock.due_set_back_ms().filter(|_| view.may_run) {
        let back_ms = view.clock.next_stamp_ms().saturating_sub(to_ms);
        actions.propose.push(OwnEntry::SetTime { to_ms, back_ms });
    }
}

/// Returns a sentence if the clocks of a majority have stepped. The others would look wrong.
pub(crate) fn clock_step(view: &View<'_>) -> Option<String> {
    if let Some(Doubt { ahead_ms, left_ms }) = view.clock.doubt() {
        return Some(format!(
            "the clock of the only voter has jumped {} ahead. Unless it is corrected, the cluster's time follows \
             in {} s, and the timers of that time fire",
            age_text(ahead_ms),
            left_ms.div_ceil(1000)
        ));
    }

    let Step { ahead_ms, moved, stayed } = view.clock.step()?;
    let [moved, stayed] = [moved, stayed].map(|nodes| view.names(&nodes).join(", "));
    let (seconds, side) =
        ((ahead_ms.unsigned_abs() + 500) / 1000, if ahead_ms > 0 { "ahead" } else { "back" });
    Some(format!(
        "the clocks of {moved} have stepped {seconds} s {side}, and the cluster's time with them. \
         Not stepped: {stayed}"
    ))
}
