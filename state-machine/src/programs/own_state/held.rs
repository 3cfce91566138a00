//! What is known about the state in one process of a program, and what the program and `state-machine`
//! tell each other about its [failed work](protocol::machine::timers).

use std::collections::BTreeSet;
use std::time::Duration;

use protocol::machine::entries::{Entry, EntryKind};
use protocol::machine::timers::Work;
use serde::Deserialize;

use crate::machine::mishaps::Mishaps;
use crate::machine::{Agenda, Equality, LogId};
use crate::programs::subprocess::running::{Conversation, Running};
use crate::programs::subprocess::{Answer, ProgramError, Request};

/// The state that one process holds. The default stands for no process.
#[derive(Default)]
pub(super) struct Held {
    pub(super) applied: LogId,
    pub(super) durable_index: u64,
    pub(super) is_durable: bool,
    /// `None`: its copies are not compared.
    pub(super) equality: Option<Equality>,
    /// It names the entries at which timers and outcomes have run.
    names_work: bool,
    /// `None`: it has not asked for events.
    pub(super) agenda: Option<Agenda>,
    /// `None`: it keeps no failed work, and lists no timers.
    pub(super) keeping: Option<Keeping>,
}

/// Of a running program that has named `timers` in `can`.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Keeping {
    /// What it was told last.
    keeps: bool,
    pub(super) has_failed_work: bool,
}

impl Held {
    /// Reads the answer to `hello`. `warning` is from the agenda of the last process.
    pub(super) fn new(hello: &Answer, warning: Option<(String, u64)>) -> Self {
        let applied = LogId::from(hello.applied.unwrap_or_default());
        let is_durable = hello.applied.is_some();
        let mut held = Self {
            applied,
            durable_index: applied.index,
            is_durable,
            equality: Equality::from_hello(&hello.compare, is_durable),
            names_work: hello.can("worked"),
            agenda: hello.can("events").then(|| Agenda { warning, ..Agenda::default() }),
            keeping: (hello.can("events") && hello.can("timers")).then(Keeping::default),
        };
        held.update(hello, 0);
        held
    }

    /// Tells the program what it must know before the next entries.
    pub(super) fn prepare<'a>(
        &mut self,
        running: &Running<impl Conversation>,
        keeps: bool,
        spoilers: impl Iterator<Item = &'a Work>,
        limit: Duration,
    ) -> Result<(), ProgramError> {
        let Some(keeping) = &mut self.keeping else { return Ok(()) };
        if std::mem::replace(&mut keeping.keeps, keeps) != keeps {
            running.ask("keep", &Request::Keep { keep: keeps }, limit)?;
        }
        for Work { index, id, .. } in spoilers {
            running.ask("failing", &Request::Failing { index: *index, work: id }, limit)?;
        }
        Ok(())
    }

    /// Returns those of these entries at which work may have run. They begin at `first`.
    pub(super) fn worked(
        &self,
        answer: &Answer,
        first: u64,
        entries: &[Entry],
    ) -> impl Iterator<Item = u64> {
        let named = answer.worked.as_array().into_iter().flatten();
        let named: BTreeSet<_> = named.filter_map(serde_json::Value::as_u64).collect();
        let has_worked = move |(index, entry): &(u64, &Entry)| {
            let is_event = entry.header.kind == EntryKind::Skip && !entry.command.is_empty();
            // The fields of an answer that is too long are unknown.
            answer.is_too_long || if self.names_work { named.contains(index) } else { is_event }
        };
        (first..).zip(entries).filter(has_worked).map(|(index, _)| index)
    }

    /// Takes from an answer what it says about the state after it. `time_ms`: of its last entry, or 0.
    pub(super) fn update(&mut self, answer: &Answer, time_ms: u64) {
        self.agenda.iter_mut().for_each(|agenda| answer.update(agenda, time_ms));
        self.keeping.iter_mut().for_each(|it| it.has_failed_work = answer.has_failed_work());
    }
}

/// Takes the failures and refusals from the answer to these entries, which begin at `first`.
pub(super) fn note_failed_work(
    mishaps: &mut Mishaps,
    answer: &Answer,
    first: u64,
    entries: &[Entry],
) {
    works(&answer.failures).for_each(|work| mishaps.failed(work));
    works(&answer.refusals).for_each(|work| mishaps.refused(work));
    mishaps.passed(first..=first + entries.len() as u64 - 1);
    for (index, entry) in (first..).zip(entries) {
        entry.event().iter().for_each(|event| mishaps.note_event(index, event));
    }
}

fn works(list: &serde_json::Value) -> impl Iterator<Item = Work> {
    list.as_array().into_iter().flatten().filter_map(|work| Work::deserialize(work).ok())
}
