//! Handles updates about other members and about this member.

use protocol::member::State;

use super::member::{Incarnation, MemberId, Status};
use super::message::Update;
use super::suspicion::SuspicionStep;
use super::table::Merged;
use super::{Event, Swim};

impl Swim {
    /// Applies an update, and disseminates it if it is new.
    pub(super) fn apply(&mut self, now_ms: u64, update: Update) {
        if update.id == self.id {
            self.on_own_update(&update);
            return;
        }
        let foreign = |(_, profile): &(Incarnation, super::Profile)| {
            !self.codec.is_compatible(profile.tags.cluster)
        };
        if update.profile.as_ref().is_some_and(foreign) {
            return;
        }
        match self.table.merge(&update, now_ms, &self.settings, &mut self.rng) {
            Merged::Nothing => {}
            Merged::Full => self.output.events.push(Event::TableFull { id: update.id }),
            Merged::Confirmed => self.pending.push(&update),
            Merged::Changed { before } => self.disseminate(now_ms, update, before),
        }
    }

    fn disseminate(&mut self, now_ms: u64, update: Update, before: Option<State>) {
        self.view_version += 1;
        let accused_by_others = update.accuser.is_some_and(|accuser| accuser != self.id);
        if accused_by_others {
            self.table.prioritize_probe(update.id);
        }
        let Some(entry) = self.table.get(update.id) else { return };
        let after = entry.status;
        if before != Some(after.state) {
            self.output.events.push(Event::StateChanged {
                id: update.id,
                name: entry.profile.name.clone(),
                node: entry.profile.tags.node,
                address: entry.address(),
                before,
                after: after.state,
                incarnation: after.incarnation,
            });
        }
        // An update can contain a new profile, but an old state. The entry has the newest of both.
        let spread = if update.profile.is_some() { entry.update(update.id) } else { update };
        self.pending.push(&spread);
        if self.table.is_isolated() {
            self.timers.retry_seeds_soon(now_ms);
        }
    }

    /// Suspects a member after a failed probe, or confirms an existing suspicion.
    pub(super) fn suspect(&mut self, now_ms: u64, id: MemberId) {
        let Some(entry) = self.table.get(id).filter(|entry| entry.is_active()) else { return };
        let status = Status::new(State::Suspect, entry.status.incarnation);
        if status.incarnation.may_accuse() {
            self.apply(now_ms, Update { id, status, accuser: Some(self.id), profile: None });
        }
    }

    /// Pings suspects shortly before their deadline, and declares them dead after it.
    pub(super) fn run_suspicions(&mut self, now_ms: u64) {
        for (id, step) in self.table.due_suspects(now_ms, self.ack_timeout_ms()) {
            match step {
                SuspicionStep::Wait => {}
                SuspicionStep::Ping => {
                    let seq = self.next_seq();
                    self.ping(id, seq);
                }
                SuspicionStep::DeclareDead => self.declare_dead(now_ms, id),
            }
        }
    }

    /// Returns how long a suspect can take to answer the last pings.
    pub(super) fn ack_timeout_ms(&self) -> u64 {
        self.health.stretch(self.settings.probe_interval_ms)
    }

    fn declare_dead(&mut self, now_ms: u64, id: MemberId) {
        if let Some(entry) = self.table.get(id) {
            let status = Status::new(State::Dead, entry.status.incarnation);
            self.apply(now_ms, Update { id, status, accuser: None, profile: None });
        }
    }

    /// Handles an update about this member. A wrong one is refuted with a higher incarnation.
    fn on_own_update(&mut self, update: &Update) {
        if self.is_current(update) || !self.needs_refutation(update) {
            return;
        }
        let other_address = update.profile.as_ref().map(|(_, profile)| profile.address);
        let other_address = other_address.filter(|address| *address != self.profile.address);
        if let Some(address) = other_address {
            self.output.events.push(Event::IdConflict { address });
        }
        let claim = update.status.state;
        if matches!(claim, State::Suspect | State::Dead) {
            self.health.worsen(1);
        }
        self.refute(update.status);
    }

    fn is_current(&self, update: &Update) -> bool {
        let same_profile =
            update.profile.as_ref().is_none_or(|(_, profile)| *profile == self.profile);
        update.status == self.own && same_profile
    }

    fn needs_refutation(&self, update: &Update) -> bool {
        update.status.incarnation > self.own.incarnation
            || update.status == self.own
            || self.own.is_replaced_by(update.status)
    }

    fn refute(&mut self, claim: Status) {
        match self.own.state {
            State::Left => {
                self.own.incarnation = claim.incarnation.max(self.own.incarnation);
                self.disseminate_own_update();
            }
            State::Alive | State::Suspect | State::Dead => {
                self.raise_incarnation(claim.incarnation);
                let incarnation = self.own.incarnation;
                if claim.state != State::Alive {
                    self.output.events.push(Event::Refuted { claim: claim.state, incarnation });
                }
            }
        }
    }

    /// Sets this member to alive, with an incarnation above `heard`.
    pub(super) fn raise_incarnation(&mut self, heard: Incarnation) {
        self.own = Status::new(State::Alive, heard.max(self.own.incarnation).next());
        self.disseminate_own_update();
    }

    pub(super) fn disseminate_own_update(&mut self) {
        self.view_version += 1;
        let update = self.own_update();
        self.pending.push(&update);
    }

    pub(super) fn drop_updates(&mut self, forgotten: &[MemberId]) {
        for id in forgotten {
            self.pending.forget(*id);
            self.view_version += 1;
        }
    }
}
