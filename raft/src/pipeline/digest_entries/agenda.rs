//! The leader follows the [agenda](protocol::machine::agenda) of its state machine: it wakes it,
//! starts its effects, and writes their outcomes.
//!
//! At each tick, the leader takes the last report, writes the events that are due, and asks for the
//! next report. Before it starts an effect, a round of heartbeats confirms that it still leads.
//! Nothing here outlives a term: the next leader finds all that is left to do in the state.

use protocol::client::effects::{EffectsAnswer, EffectsRequest, EffectsStatus, MAX_SHOWN_EFFECTS};
use protocol::machine::KV_TYPE;
use protocol::machine::agenda::{
    Agenda, Event, LEVEL, MAX_LISTED_EFFECTS, Position, Report, Review,
};

use super::comparison::HOUR_MS;
use super::{DigestEntries, EntriesActions};
use crate::command::Kind;
use crate::consensus::{Index, Input, ReadId, RoleName, Term};
use crate::pipeline::effects::Effects;

/// Sessions that expire one after the other share an event within this time.
const EXPIRY_INTERVAL_MS: u64 = 1_000;
/// A round of heartbeats proves nothing after this time: this process may have been suspended.
const ROUND_MS: u64 = 2_000;
/// Pause after the program has failed to list its effects.
const RELIST_MS: u64 = 1_000;
/// A state that stays due for this long is shown.
const RESTLESS_MS: u64 = 10_000;

/// What this node knows about the agenda as the leader of one term.
#[derive(Debug, Default)]
pub(super) struct Duties {
    term: Term,
    /// From the last report, and the entry after which it holds.
    agenda: Option<(Agenda, Index)>,
    /// The attachment that was asked last, and what it had applied then.
    asked: Option<(u64, Index)>,
    effects: Effects,
    /// The effects before this position are known.
    list_from: Position,
    /// Whether there may be later ones.
    is_list_stale: bool,
    /// Whether the last review has asked for them.
    is_listing: bool,
    /// Why the last listing has failed, and when.
    problem: Option<(String, u64)>,
    last_wake: Wake,
    /// Since when each wake-up has left the state due.
    restless_since_ms: Option<u64>,
    round: Option<Round>,
}

#[derive(Clone, Copy, Debug, Default)]
struct Wake {
    index: Index,
    time_ms: u64,
    running_ms: u64,
}

#[derive(Clone, Copy, Debug)]
struct Round {
    id: ReadId,
    began_steady_ms: u64,
    is_confirmed: bool,
}

impl Duties {
    pub(super) fn confirm(&mut self, id: ReadId) {
        self.round.iter_mut().for_each(|round| round.is_confirmed |= round.id == id);
    }

    pub(super) fn refuse(&mut self, id: ReadId) {
        self.round.take_if(|round| round.id == id);
    }

    pub(super) fn note_set_back(&mut self) {
        self.last_wake.time_ms = 0;
    }

    fn digest(&mut self, report: Report, now_ms: u64) {
        let Report { applied_index, agenda, listed, problem, ended } = report;
        if Index(applied_index) >= self.last_wake.index {
            let is_due = agenda.wake_at_ms.is_some_and(|at_ms| at_ms <= self.last_wake.time_ms);
            self.restless_since_ms = is_due.then(|| self.restless_since_ms.unwrap_or(now_ms));
        }
        self.agenda = Some((agenda, Index(applied_index)));
        if self.is_listing {
            self.is_list_stale = listed.len() >= MAX_LISTED_EFFECTS || problem.is_some();
            self.problem = problem.map(|why| (why, now_ms));
        }
        for (position, summary) in listed {
            self.list_from = position.next();
            self.effects.add(position, summary, now_ms);
        }
        for (position, attempt) in ended {
            self.effects.end(position, attempt, now_ms);
        }
    }
}

impl DigestEntries {
    /// Call it after the other proposals of a tick, so that the time never goes back along the log.
    pub(super) fn follow_agenda(&mut self, actions: &mut EntriesActions) {
        let (term, report) = (self.raft().hard_state().term, self.commits.reviews.report.take());
        let is_in_charge = self.raft().role() == RoleName::Leader
            && self.raft().term_at(self.commits.last_seen()) == Some(term)
            && !self.is_refused()
            && !self.commits.is_loading;
        if !is_in_charge || self.duties.term != term {
            self.duties = Duties { term, ..Duties::default() };
        }
        if !is_in_charge {
            return;
        }
        // Otherwise it answers a review of an earlier term.
        if let Some(report) = report.filter(|_| self.duties.asked.is_some()) {
            self.duties.digest(report, self.running_ms());
        }
        if !self.commits.reviews.has_agenda && self.duties.agenda.is_some() {
            // Another version of the program runs now.
            self.duties = Duties { term, ..Duties::default() };
        }
        if self.has_events() {
            self.write_events(actions);
        }
        // The outcomes that earlier leaders have written must be applied first.
        if let Some(attachment) = self.commits.reviewable()
            && self.raft().term_at(self.commits.applied()) == Some(term)
        {
            self.review(attachment, actions);
        }
    }

    /// Whether an effect has begun in this term, and its end can still get into the log.
    pub(super) fn has_running_effects(&self) -> bool {
        self.duties.effects.is_busy() && self.commits.status().is_attached()
    }

    pub(super) fn has_events(&self) -> bool {
        self.commits.sessions().level() >= LEVEL
    }

    /// One wake-up at a time: the next one waits until the last one has had its effect.
    fn is_wake_due(&self) -> bool {
        let (time_ms, last) = (self.clock.next_stamp_ms(), self.duties.last_wake);
        let has_timer = self.duties.agenda.as_ref().is_some_and(|(agenda, applied)| {
            *applied >= last.index && agenda.wake_at_ms.is_some_and(|at_ms| at_ms <= time_ms)
        });
        let has_session = self.commits.last_seen() >= last.index
            && self.running_ms() >= last.running_ms + EXPIRY_INTERVAL_MS
            && self.commits.sessions().first_deadline_ms().is_some_and(|at_ms| at_ms < time_ms);
        !self.draining && (has_timer || has_session)
    }

    /// What the core refuses is proposed again at the next tick.
    fn write_events(&mut self, actions: &mut EntriesActions) {
        let outcomes = self.duties.effects.ended().into_iter();
        let events = outcomes.map(|(position, event)| (Some(position), event));
        let events = events.chain(self.is_wake_due().then(|| (None, Event::default())));
        let (effects, proposals): (Vec<_>, Vec<_>) = events
            .map(|(effect, event)| {
                let proposal = self.own_command(Kind::Event, event.encode());
                ((proposal.id, effect), proposal)
            })
            .unzip();
        if proposals.is_empty() {
            return;
        }
        let output = self.step_core(Input::Propose(proposals));
        for (id, place) in &output.accepted {
            match effects.iter().find(|(proposed, _)| proposed == id) {
                // Within this term, the entry cannot be lost.
                Some((_, Some(position))) => self.duties.effects.remove(*position),
                Some((_, None)) => {
                    let (time_ms, running_ms) = (self.clock.next_stamp_ms(), self.running_ms());
                    self.duties.last_wake = Wake { index: place.index, time_ms, running_ms };
                }
                None => {}
            }
        }
        self.handle_output(output, actions);
    }

    fn review(&mut self, attachment: u64, actions: &mut EntriesActions) {
        let Some(may_start) = self.confirm_leadership(actions) else { return };
        let (now_ms, asked) = (self.running_ms(), (attachment, self.commits.applied()));
        let duties = &mut self.duties;
        let before = duties.asked.replace(asked);
        if before.is_none_or(|(earlier, _)| earlier != attachment) {
            // The state was rebuilt, perhaps without an entry, or by a corrected version.
            duties.list_from = Position::default();
            duties.effects.retry(None, now_ms);
        }
        let has_changed = before != Some(asked);
        duties.is_list_stale |= has_changed;
        let may_list = duties.problem.as_ref().is_none_or(|(_, at_ms)| now_ms >= at_ms + RELIST_MS);
        duties.is_listing = duties.is_list_stale && may_list && duties.effects.has_room();
        let running = duties.effects.running();
        let start = if may_start { duties.effects.start(now_ms) } else { Vec::new() };
        if has_changed || duties.is_listing || !running.is_empty() || !start.is_empty() {
            let list_from = duties.is_listing.then_some(duties.list_from);
            self.commits.review(Review { list_from, start, running });
        }
    }

    /// Returns whether effects may start now. `None` while a round of heartbeats is under way.
    fn confirm_leadership(&mut self, actions: &mut EntriesActions) -> Option<bool> {
        let steady_ms = self.clock.steady_ms();
        let may_act = self.has_events()
            && !self.draining
            && !self.commits.sessions().holds_effects()
            && !self.orders.holds_effects();
        self.duties.round.take_if(|round| !may_act || steady_ms > round.began_steady_ms + ROUND_MS);
        if may_act
            && self.duties.round.is_none()
            && !self.duties.effects.due(self.running_ms()).is_empty()
        {
            let id = ReadId(self.fresh_id());
            self.duties.round = Some(Round { id, began_steady_ms: steady_ms, is_confirmed: false });
            self.step(Input::Read(id), actions);
        }
        let is_confirmed = self.duties.round.take_if(|round| round.is_confirmed).is_some();
        self.duties.round.is_none().then_some(is_confirmed)
    }

    pub(super) fn wake_at_ms(&self) -> Option<u64> {
        self.duties.agenda.as_ref()?.0.wake_at_ms
    }

    /// What this node knows as the leader, or has heard from the leader.
    pub(super) fn effects_status(&self) -> Option<EffectsStatus> {
        if self.commits.cluster_machine() == KV_TYPE {
            // Its agenda has only leases.
            return None;
        }
        let Some((agenda, _)) = &self.duties.agenda else {
            let (leader, status) = self.effects_of_leader.as_ref()?;
            return (self.raft().leader() == Some(*leader)).then(|| status.clone());
        };
        let (now_ms, is_held) = (self.running_ms(), self.commits.sessions().holds_effects());
        let mut warnings: Vec<_> = self.duties.effects.warnings(now_ms).collect();
        if is_held && agenda.effects > 0 {
            let held = "effects are held, because this cluster began with --load. If the old \
                        cluster is stopped, and this is no copy for tests: outrigger effects resume";
            warnings.push(held.to_owned());
        }
        if !self.has_events() && (agenda.effects > 0 || agenda.wake_at_ms.is_some()) {
            warnings.push(format!("timers and effects wait for level {LEVEL}: upgrade all nodes"));
        }
        if self.duties.restless_since_ms.is_some_and(|since_ms| now_ms >= since_ms + RESTLESS_MS) {
            let restless = "the program is woken without a pause: very many timers are due, or \
                            each one sets the next without a delay";
            warnings.push(restless.to_owned());
        }
        let problem = self.duties.problem.iter();
        warnings.extend(
            problem.map(|(why, _)| format!("the program does not list its effects: {why}")),
        );
        let is_recent = |at_ms: u64| self.clock.next_stamp_ms().abs_diff(at_ms) < HOUR_MS;
        warnings.extend(agenda.warning.clone().filter(|it| is_recent(it.1)).map(|it| it.0));
        Some(EffectsStatus { waiting: agenda.effects, is_held, warnings })
    }

    /// Does the leader's part of a request. The caller writes the entries for `Drop` and `Resume`.
    pub(super) fn operate_effects(
        &mut self,
        request: &EffectsRequest,
    ) -> Result<EffectsAnswer, String> {
        let status = self.effects_status().filter(|_| self.duties.agenda.is_some());
        // A program that has no effects yet may get some later.
        let may_resume = *request == EffectsRequest::Resume
            && !self.can_have_effects()
            && self.commits.status().is_attached()
            && self.raft().role() == RoleName::Leader;
        let is_held = self.commits.sessions().holds_effects();
        let status =
            status.or(may_resume.then(|| EffectsStatus { is_held, ..EffectsStatus::default() }));
        let status = status.ok_or_else(|| self.why_no_agenda().to_owned())?;
        let (now_ms, time_ms) = (self.running_ms(), self.clock.next_stamp_ms());
        let id = match request {
            EffectsRequest::Retry(Some(id)) | EffectsRequest::Drop(id) => Some(id),
            EffectsRequest::List | EffectsRequest::Retry(None) | EffectsRequest::Resume => None,
        };
        let position = id.and_then(|id| Position::of(id));
        let shown = self.duties.effects.shown(position.unwrap_or_default(), now_ms, time_ms);
        let effects: Vec<_> = shown.take(id.map_or(MAX_SHOWN_EFFECTS, |_| 1)).collect();
        if let Some(id) = id {
            let is_named = |known: &str| format!("{known}-").starts_with(&format!("{id}-"));
            if position.is_none() || !effects.iter().any(|it| is_named(&it.summary.id)) {
                return Err(format!("no effect {id:?} waits; `outrigger effects` lists them"));
            }
        }
        match request {
            EffectsRequest::List => {}
            _ if !self.has_events() => {
                return Err(format!("effects need level {LEVEL}: upgrade all nodes"));
            }
            EffectsRequest::Retry(_) if status.is_held => {
                return Err("effects are held: run `outrigger effects resume` first".to_owned());
            }
            EffectsRequest::Retry(_) => self.duties.effects.retry(position, now_ms),
            EffectsRequest::Drop(_) | EffectsRequest::Resume => {}
        }
        Ok(EffectsAnswer { status, effects })
    }

    fn can_have_effects(&self) -> bool {
        self.commits.reviews.has_agenda && self.commits.cluster_machine() != KV_TYPE
    }

    fn why_no_agenda(&self) -> &'static str {
        if self.raft().role() != RoleName::Leader {
            "no leader answers; try again"
        } else if self.can_have_effects() || !self.commits.status().is_attached() {
            "the leader's program is not ready; try again, or see `outrigger status --all`"
        } else {
            "this state machine has no effects. A program needs a helper file that has them: see \
             docs/time.md"
        }
    }

    /// An operator's entry has ended this effect.
    pub(super) fn forget_effect(&mut self, position: Position) {
        self.duties.effects.remove(position);
    }
}
