//! Lists the [timers and the failed work](protocol::machine::timers) of this node's copy: for
//! operators, and for the controller. Writes the events that operators ask for.

use std::time::{Duration, Instant};

use protocol::client::operator::Timers;
use protocol::machine::Capabilities;
use protocol::machine::agenda::Event;
use protocol::machine::timers::{Listing, MAX_EVENTS, Selection};
use protocol::tables::without_arguments;
use protocol::wire::MAX_DEADLINE;
use tokio::time::sleep;

use super::OperatorServer;
use super::error::CallError;
use crate::command::Kind;
use crate::consensus::Index;
use crate::pipeline::digest_entries::EntriesEvent;

/// Shortest and longest pause between two listings.
const PAUSE: (Duration, Duration) = (Duration::from_millis(100), Duration::from_secs(2));
/// Within these bounds, the pause is this multiple of the time of the last listing.
const PAUSE_FACTOR: u32 = 20;
const MAX_ID_BYTES: usize = 100;

/// Why there is no listing, or no event.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Declined {
    #[error("the key-value store has no timers of a program")]
    Store,
    #[error(
        "this state machine has no timers. A program needs a helper file: see docs/own-state/timers.md"
    )]
    NoTimers,
    #[error(
        "cannot list the timers: the program's helper file is of an earlier \
         release. It drops a timer or an outcome that fails. Take that of this release, and run \
         `outrigger upgrade`"
    )]
    Released,
    #[error("the program does not list its timers: {0}")]
    Unlisted(String),
    #[error("the program has not applied entry {0} in time; see `outrigger status --all`")]
    Behind(Index),
    #[error("name 1 to {MAX_EVENTS} ids, each of at most {MAX_ID_BYTES} bytes")]
    Ids,
    #[error("{0}")]
    NotAdmitted(String),
}

fn check(can: Capabilities) -> Result<(), Declined> {
    if !can.has_user_code() {
        return Err(Declined::Store);
    }
    can.has_agenda.then_some(()).ok_or(Declined::NoTimers)?;
    can.keeps_failed_work.then_some(()).ok_or(Declined::Released)
}

fn hide_arguments(Listing { waiting, failed, refused, unlogged, .. }: &mut Listing) {
    let of_work =
        [failed, refused, unlogged].into_iter().flatten().filter_map(|it| it.command.as_mut());
    let all = waiting.iter_mut().map(|it| &mut it.command).chain(of_work);
    // Arguments are an object. A schedule and the timer of a workflow have words in their place.
    for command in all.filter(|command| command.contains('{')) {
        *command = without_arguments(command);
    }
}

impl OperatorServer {
    /// Tells the controller what has failed, whenever the state may have changed. All nodes do
    /// that, so a new leader warns at once.
    pub(crate) async fn watch_failed_work(self) {
        let controller = &self.shared.inbox;
        let (mut commits, mut seen) = (self.shared.commits.clone(), None);
        loop {
            let status = commits.borrow_and_update().clone();
            let mut took = Duration::ZERO;
            let machine = self.shared.machine.borrow().clone();
            let is_listed = check(machine.can).is_ok();
            let now = is_listed.then_some((status.applied, machine.can));
            if status.is_attached() && now != seen {
                let began = Instant::now();
                let news = if is_listed {
                    machine.timers(Selection::first(0, MAX_EVENTS), MAX_DEADLINE).await.map(Some)
                } else {
                    Some(None)
                };
                took = began.elapsed();
                if let Some(listing) = news {
                    seen = now;
                    drop(controller.send(EntriesEvent::FailedWork(listing.map(Box::new))).await);
                }
            } else if commits.changed().await.is_err() {
                // The process stops.
                return std::future::pending().await;
            }
            sleep((took * PAUSE_FACTOR).clamp(PAUSE.0, PAUSE.1)).await;
        }
    }

    /// Lists the state after all committed entries, and at least after the entry `after`.
    pub(crate) async fn list_timers(
        &self,
        due: Instant,
        selection: Selection,
        after: u64,
    ) -> Result<Timers, CallError> {
        self.server.check_unlimited("the timers")?;
        let committed = self.server.core_status().await.ok_or(CallError::Stopping)?.commit_index;
        let wanted = committed.max(Index(after));
        while let Some(left) = due.checked_duration_since(Instant::now()) {
            let (status, machine) =
                (self.shared.commits.borrow().clone(), self.shared.machine.borrow().clone());
            if status.is_attached() && status.applied >= wanted {
                check(machine.can)?;
                let listing = machine.timers(selection.clone(), left).await.transpose();
                let listing = listing.map_err(Declined::Unlisted)?;
                if let Some(mut listing) = listing.filter(|it| it.applied_index >= wanted.0) {
                    if self.server.secrecy().hides_arguments() {
                        hide_arguments(&mut listing);
                    }
                    return Ok(Timers::new(listing));
                }
            }
            sleep(self.shared.tick).await;
        }
        Err(Declined::Behind(wanted).into())
    }

    /// Writes an event for each id, if this node leads. Returns the index of the last one.
    pub(super) async fn write_work(
        &self,
        due: Instant,
        ids: &[String],
        event: fn(&str) -> Event,
    ) -> Result<u64, CallError> {
        if !(1..=MAX_EVENTS as usize).contains(&ids.len())
            || ids.iter().any(|id| id.len() > MAX_ID_BYTES)
        {
            return Err(Declined::Ids.into());
        }
        if let Some(step) = self.server.condition().await.and_then(|it| it.not_admitted) {
            return Err(Declined::NotAdmitted(step).into());
        }
        let mut last = Index(0);
        for event in ids.iter().map(|id| event(id)) {
            last = self.server.write_entry(due, Kind::Event, event.encode()).await?;
            let (client, Event { retry, drop, .. }) = (self.server.who(), event);
            tracing::info!(client, retry, drop, "an operator has dealt with failed work");
        }
        Ok(last.0)
    }
}
