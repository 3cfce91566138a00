//! The controllers: everything that watches the cluster and decides. No I/O.
//!
//! ```text
//!  greetings ─▶ Reports ─┐           ┌─ level, upgrade, quarantine,  ─┐            ┌─▶ Proposer ─▶ log
//!  the core, the clock ──┼─▶ View ─▶ │  divergence, record, timers,   ├─▶ Actions ─┤
//!  the state machine ────┘           └─ results, quota, fence, health ┘            └─▶ the stages
//! ```
//!
//! A controller has its own state, reads the [`View`], and adds to the [`Actions`]. It sees neither
//! the stages nor another controller. The first stage runs the controllers after the commands of a
//! tick, and carries out their actions in the same turn. Between ticks, it hands `timers` what the
//! state machine answers, and asks `quota` whether a write is refused.
//!
//! To add one: a file here, and its lines in [`Controllers`]. If it writes a new entry, that is a
//! variant in `command/tagged.rs`, and the next level in `protocol::level`. The proposer writes it
//! only when the cluster has that level.

mod actions;
mod begin;
mod checks;
mod clock;
mod condition;
mod divergence;
mod effects;
mod failed_work;
mod fence;
mod floor;
mod health;
mod level;
mod own_copy;
mod proposer;
mod quarantine;
mod quota;
mod record;
mod reports;
mod results;
mod rollout;
mod switches;
mod timers;
mod upgrade;
mod view;

pub(crate) use self::actions::{Actions, OwnEntry};
pub(crate) use self::checks::{CheckedResults, Confirmation, Difference, Unmarked};
pub(crate) use self::clock::Clock;
pub use self::condition::{Condition, Verdicts, role_name};
pub(crate) use self::divergence::comparison;
pub use self::fence::{Fence, GAP_MS};
pub(crate) use self::floor::LoggedLevel;
pub(crate) use self::own_copy::OwnCopy;
pub use self::own_copy::{Findings, OwnFiles, Raised, Trial, Versions};
pub use self::reports::Majority;
pub(crate) use self::reports::{Reports, Said};
pub(crate) use self::results::mark;
pub(crate) use self::rollout::obstacle;
pub(crate) use self::switches::Standing;
pub(crate) use self::timers::clock_step;
pub(crate) use self::upgrade::standing;
pub(crate) use self::view::View;

use protocol::tables::lineage::FenceStatus;

use self::proposer::Proposer;
use crate::command::Tagged;
use crate::consensus::{Index, LogId};

/// Why the controllers run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Turn {
    Tick,
    /// Each fifth tick. Most controllers need no other.
    Housekeeping,
    /// Between ticks, there is news about the effects of tables.
    Effects,
}

/// All controllers. Those without state are functions.
#[derive(Debug, Default)]
pub(crate) struct Controllers {
    pub(crate) health: health::Health,
    pub(crate) floor: floor::Floor,
    pub(crate) level: level::Levels,
    pub(crate) divergence: divergence::Divergence,
    pub(crate) results: results::Results,
    pub(crate) timers: timers::Timers,
    pub(crate) quota: quota::Quota,
    pub(crate) fence: Fence,
    pub(crate) proposer: Proposer,
    /// Whether clients must wait a moment, because results are about to begin.
    pub(crate) awaits_begin: bool,
    /// The commit index that the followers were told last.
    told: Index,
}

impl Controllers {
    pub(crate) fn run(&mut self, view: &View<'_>, turn: Turn) -> Actions {
        let (mut actions, is_housekeeping) = (Actions::default(), turn == Turn::Housekeeping);
        let lineage = view.lineage();
        actions.propose.extend(self.fence.due_entry(lineage).map(|it| Tagged::Lineage(it).into()));
        self.timers.is_stopped =
            self.fence.stops_effects(lineage) || view.copy.not_admitted.is_some();
        self.timers.lacks_look = self.fence.is_look_overdue(lineage);
        if turn == Turn::Effects {
            self.timers.run(view, false, &mut actions);
            self.proposer.select(view, &mut actions.propose);
            return actions;
        }
        floor::run(view, &mut actions);
        if is_housekeeping {
            self.health.run(view);
        }
        if is_housekeeping && !view.is_refused() {
            record::run(view, &mut actions);
            self.level.run(view, &mut actions);
            upgrade::run(view, &mut actions);
            quarantine::run(view, &mut actions);
            self.divergence.run(view, &mut actions);
        }
        self.results.run(view, &mut actions);
        self.quota.run(view);
        self.awaits_begin = begin::is_due(view);
        self.timers.run(view, true, &mut actions);
        timers::set_time_back(view, &mut actions);
        self.tell_commit_index(view, &mut actions);
        self.proposer.select(view, &mut actions.propose);
        // The first commands of a new cluster are to have the same rules as all later ones.
        if self.awaits_begin && !self.level.is_rising(view) {
            begin::run(view, &mut actions);
        }

        // The controllers of a follower run, too, but what they want must not pass the proposer.
        assert!(actions.propose.is_empty() || view.leads(), "only the leader writes entries");
        actions
    }

    /// The core has given this place to an entry that [`Self::run`] has returned.
    pub(crate) fn note_written(&mut self, entry: OwnEntry, place: LogId, now_ms: u64) {
        self.results.note_written(&entry, now_ms);
        self.timers.note_written(&entry, place.index);
        self.timers.failed_work.note_written(&entry, place);
        self.proposer.note_written(entry, place);
    }

    /// Followers learn the commit index with the next append. After the last write, the watchers on
    /// their etcd ports would wait for a heartbeat.
    fn tell_commit_index(&mut self, view: &View<'_>, actions: &mut Actions) {
        let committed = view.status.commit_index;
        actions.heartbeats |= view.leads()
            && view.reports.etcd_urls().next().is_some()
            && std::mem::replace(&mut self.told, committed) != committed;
    }

    /// Returns what the archiver must know to look for notes, and to tell a restore that this cluster has stopped.
    pub(crate) fn fence_status(&self, view: &View<'_>) -> FenceStatus {
        let last = view.status.last.index;
        // The outcome of an attempt that still runs belongs in the archive, or the successor would repeat that effect.
        let is_settled = view.is_fenced()
            && view.is_in_charge()
            && !self.timers.is_busy()
            && view.copy.applied >= last;
        FenceStatus {
            lineage: view.lineage().clone(),
            now_ms: Some(view.clock.steady_ms()),
            needs_look: view.leads() && self.fence.needs_look(view.lineage()),
            settled_at: is_settled.then_some(last.0),
            has_archiver: self.fence.has_archiver,
            // The call of that admin knows it.
            needs_reversal: false,
        }
    }

    /// Gathers what the controllers know, for operators.
    pub(crate) fn condition(&self, view: &View<'_>) -> Condition {
        let majority = self.health.majority(view);
        let voters = view.status.membership.voters.iter();
        let clocks = view.clock.offsets_ms().map(|(node, ms)| (node, view.name(node), ms));
        let missing = view.names(&majority.missing);
        Condition {
            level: view.copy.level,
            level_waits_for: self.level.waits_for(view),
            excluded: self.floor.warnings(view),
            halt: view.copy.halt.clone(),
            program: upgrade::program_status(view),
            copies: self.divergence.verdicts(view),
            skipped: quarantine::skipped(view),
            effects: self.timers.status(view),
            wake_at_ms: self.timers.wake_at_ms(),
            not_admitted: view.copy.not_admitted.map(str::to_owned),
            no_room: self.quota.refusal.clone(),
            failure: health::failure(view, &majority, &missing.join(", ")),
            is_leader_behind: majority.is_behind,
            refusal: view.starts.refusal(),
            may_start_over: self.health.may_start_over,
            working_voters: voters.filter(|voter| !majority.missing.contains(voter)).count(),
            missing,
            clocks_agree: view.clock.is_agreed(),
            clocks: clocks.collect(),
            time_set_back_at: view.clock.set_back_at(),
        }
    }
}
