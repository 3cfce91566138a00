//! The leader looks after [failed work](protocol::machine::timers): it writes the errors into the
//! log, and lets a new version run what has failed in an earlier one. The same listing tells it the
//! next times of schedules.
//!
//! The state says at which entry work has failed, and the log at which entry the version began. So
//! a new leader needs nothing from the old one.

use protocol::compat::Worded;
use protocol::machine::agenda::Event;
use protocol::machine::timers::Listing;

use super::actions::{Actions, OwnEntry};
use super::view::View;
use crate::consensus::{Index, LogId};

#[derive(Debug, Default)]
pub(crate) struct FailedWork {
    /// The oldest failed work of this node's copy. `None` if the copy keeps none.
    listing: Option<Listing>,
    /// Why the newest listing has failed.
    problem: Option<String>,
    /// The last event of this controller.
    written: LogId,
}

impl FailedWork {
    pub(crate) fn note_listing(&mut self, listing: Option<Worded<Listing>>) {
        self.problem = None;
        match listing {
            Some(Ok(new)) => {
                // A copy that is rebuilt passes through the past.
                self.listing.take_if(|old| old.applied_index <= new.applied_index);
                self.listing.get_or_insert(new);
            }
            Some(Err(why)) => self.problem = Some(why),
            None => self.listing = None,
        }
    }

    pub(super) fn run(&self, view: &View<'_>, actions: &mut Actions) {
        let Some(listing) = self.listing.as_ref().filter(|_| view.is_in_charge()) else { return };
        let (applied, term) = (Index(listing.applied_index), view.status.term);
        // It must show what the earlier events have done, also those of other leaders.
        if view.copy.is_loading
            || view.copy.not_admitted.is_some()
            || view.core.term_at(applied) != Some(term)
            || self.written.term == term && applied < self.written.index
        {
            return;
        }
        let begin = view.sessions.switches().newest().map(|switch| switch.from);
        actions.propose.extend(due(listing, begin.unwrap_or_default()).map(OwnEntry::Work));
    }

    pub(super) fn note_written(&mut self, entry: &OwnEntry, place: LogId) {
        if matches!(entry, OwnEntry::Work(_)) {
            self.written = place;
        }
    }

    pub(super) fn warnings(&self) -> impl Iterator<Item = String> {
        let kept = self.listing.as_ref().and_then(|listing| {
            let oldest = listing.failed.first()?;
            let more = match listing.failed_count.saturating_sub(1) {
                0 => String::new(),
                more => format!(", with {more} more"),
            };
            let (name, error) = (oldest.name(), oldest.error_text());
            let list =
                if oldest.workflow.is_some() { "workflows --state failed" } else { "timers" };
            Some(format!("{name} has failed and is kept{more}: {error}. See `outrigger {list}`"))
        });
        let unlisted = |why| format!("the program does not list its timers: {why}");
        kept.into_iter().chain(self.problem.as_ref().map(unlisted))
    }
}

/// `begin` is the first entry of the newest version.
fn due(listing: &Listing, begin: Index) -> impl Iterator<Item = Event> {
    let errors = listing.unlogged.iter().map(|it| Event::error_of(&it.id, it.error_text()));
    let old = listing.failed.iter().filter(move |it| it.index < begin.0 && !listing.retries_itself);
    let plans = listing.plans.iter().map(|plan| {
        let mut event = Event::default();
        event.plan = Some(plan.clone());
        event
    });
    errors.chain(old.map(|it| Event::retry(&it.id))).chain(plans)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn listing(applied_index: u64) -> Listing {
        let old = json!({"id": "1-0", "command": "daily", "index": 8, "error": "a bug"});
        let new = json!({"id": "2-0", "effect": "mail", "index": 9, "error": "another"});
        let listing = json!({
            "applied_index": applied_index, "failed_count": 2, "failed": [old, new], "unlogged": [new],
        });
        serde_json::from_value(listing).unwrap()
    }

    #[test]
    fn only_work_that_has_failed_before_the_newest_version_runs_again() {
        let events: Vec<_> = due(&listing(9), Index(9)).collect();
        assert_eq!(events, [Event::error_of("2-0", "another"), Event::retry("1-0")]);
    }

    #[test]
    fn warning_stays_while_the_copy_is_rebuilt() {
        let mut work = FailedWork::default();
        work.note_listing(Some(Ok(listing(9))));
        work.note_listing(Some(Ok(Listing::default())));
        let warning = "the timer 1-0 \"daily\" has failed and is kept, with 1 more: a bug. See \
                       `outrigger timers`";
        assert_eq!(work.warnings().collect::<Vec<_>>(), [warning]);
        work.note_listing(None);
        assert_eq!(work.warnings().count(), 0);
    }
}
