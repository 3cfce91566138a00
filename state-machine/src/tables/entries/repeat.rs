//! Each copy executes the [writes](crate::tables::sql::Writes) of committed results, without the program and
//! without a time limit: the client may have its answer, so they are no longer this node's choice.
//!
//! The leader commits its open transaction instead, if that has exactly these writes.

use std::borrow::Cow;
use std::collections::BTreeSet;

use bytes::Bytes;
use prost::Message;
use protocol::machine::timers::Work;
use protocol::tables::edits::Edit;
use protocol::tables::execution::{EntryWrites, Repeated, Repetition};
use rusqlite::params_from_iter;
use xxhash_rust::xxh3::xxh3_64;

use super::Tables;
use crate::machine::{LogId, MachineError};
use crate::tables::import;
use crate::tables::old_levels::own_tables;
use crate::tables::schema::migrations;
use crate::tables::sql::{
    Counters, Failure, Mode, Secret, Sql, Statement, Writes, checksum_of, drawn_key, failure, live,
};
use crate::tables::storage::file::store_position;
use crate::tables::work::{self, edits};

const DOING: &str = "writing the tables";
/// The timers of an entry stop after one limit, and then the last of them and the command have one each.
const LIMITS_OF_ENTRY: u32 = 4;

/// The entries that the leader has run, and what follows if their result counts.
#[derive(Default)]
pub(crate) struct Uncommitted {
    /// Each entry with its writes.
    pub(super) writes: Vec<(u64, Bytes)>,
    pub(super) changes: Changes,
    /// The timers and outcomes that the program has refused.
    pub(super) refused: Vec<Work>,
}

impl Uncommitted {
    fn has_exactly(&self, wanted: &[EntryWrites]) -> bool {
        let is_same =
            |(own, it): (&(u64, Bytes), &EntryWrites)| own.0 == it.index && own.1 == it.writes;
        self.writes.len() == wanted.len() && self.writes.iter().zip(wanted).all(is_same)
    }
}

/// What some writes change outside of the database.
#[derive(Default)]
#[allow(clippy::struct_excessive_bools, reason = "independent facts")]
pub(super) struct Changes {
    time_ms: Option<u64>,
    pub(super) has_migrated: bool,
    has_planned: bool,
    has_edited: bool,
    /// Whether [`Remembered`](work::numbers::Remembered) may have changed.
    has_news: bool,
    has_moved_workflows: bool,
    /// A leader of release 0.1.22 can take the edition away again.
    has_changed_facts: bool,
    /// Whether effects were held, released or removed without an outcome.
    has_edited_effects: bool,
    /// By how many the waiting effects have grown. To count them would take longer with each one.
    effects: i64,
    /// Those that live queries can read.
    tables: BTreeSet<String>,
}

impl Changes {
    pub(super) fn add(&mut self, writes: &Writes) {
        self.time_ms = Some(writes.time_ms);
        self.has_migrated |= !writes.migrations.is_empty();
        self.has_planned |= writes.adds_accounting || writes.statements.iter().any(|it| it.is_own);
        self.effects += writes.statements.iter().map(work::effects_added_by).sum::<i64>();
        self.has_edited |= writes.statements.iter().any(|it| it.edit.is_some());
        // The log has only the text of a statement. All releases have written the node's own with these beginnings.
        let has = |start| writes.statements.iter().any(|it| it.is_own && it.sql.starts_with(start));
        let has_paused =
            has("UPDATE outrigger_versions ") || has("INSERT INTO outrigger_versions ");
        self.has_news |= has_paused || has("INSERT INTO outrigger_given_up ");
        self.has_changed_facts |= has("UPDATE outrigger_facts ");
        self.has_moved_workflows |= has("UPDATE outrigger_workflows ");
        self.has_edited_effects |= has("UPDATE outrigger_versions ") || has(work::DISCARD_EFFECT);
        for table in live::written_by(writes) {
            if !self.tables.contains(table) {
                self.tables.insert(table.to_owned());
            }
        }
    }
}

/// Why writes were not repeated.
#[derive(Debug, thiserror::Error)]
pub(super) enum Unrepeated {
    #[error("the writes of entry {entry} {what}")]
    Differs { entry: u64, what: String },
    #[error(transparent)]
    Machine(#[from] MachineError),
}

impl From<rusqlite::Error> for Unrepeated {
    fn from(error: rusqlite::Error) -> Self {
        Self::Machine(failure(DOING)(error))
    }
}

impl Tables {
    /// Applies all entries of the repetition, or none.
    pub(crate) fn repeat(&mut self, repetition: &Repetition) -> Result<Repeated, MachineError> {
        // The host has refused any other order. Here it would apply writes twice, or leave some out.
        assert_eq!(repetition.first_index, self.applied.index + 1, "entries are applied in order");
        // Only the leader's run notes statements, and it has ended.
        assert!(self.sql.journal.borrow().is_none(), "no entry is running");

        let mut repetition = Cow::Borrowed(repetition);
        let differs_at = loop {
            let Err(error) = self.commit(&repetition) else { break None };
            self.undo().map_err(failure("undoing a batch"))?;
            let entry = match error {
                Unrepeated::Machine(error) => return Err(error),
                Unrepeated::Differs { entry, .. } => entry,
            };
            if !repetition.writes.iter().any(|it| it.index == entry && it.may_differ) {
                // A dry run expects that, after its new migrations, and its lines stand in the log of the node.
                if !self.storage.is_scratch {
                    tracing::error!("{error}");
                }
                self.storage.set_aside();
                break Some(entry);
            }
            // An operator has accepted the difference, but SQLite would not commit it.
            tracing::error!("{error}, so they are left out");
            repetition.to_mut().writes.retain(|it| it.index != entry);
        };
        // Snapshots and queries follow the answer, and must find what it says is applied.
        assert!(self.sql.db.is_autocommit(), "a repetition is committed or undone");
        assert!(self.uncommitted.is_none(), "no run outlives a repetition");

        // The last step of an import, and the search for old times, can take as long as a migration.
        let imports = self.edited_ms.is_some_and(|at| self.time_ms.abs_diff(at) < import::IDLE_MS);
        let is_slow = self.is_behind || self.replay_checks.is_due || imports || !self.is_admitted();
        let patience = LIMITS_OF_ENTRY * self.limit + u32::from(is_slow) * migrations::LIMIT;
        let agenda = self.agenda();
        Ok(Repeated {
            differs_at,
            wants_snapshot: self.storage.wants_snapshot.get(),
            patience_s: patience.as_secs(),
            wake_at_ms: agenda.wake_at_ms,
            effects: agenda.effects,
            not_admitted: self.step_to_admission(),
        })
    }

    fn commit(&mut self, repetition: &Repetition) -> Result<(), Unrepeated> {
        self.follow_level();
        let own = self.uncommitted.take().filter(|own| own.has_exactly(&repetition.writes));
        let is_open = !self.sql.db.is_autocommit();
        let (changes, refused) = match own {
            Some(Uncommitted { changes, refused, .. }) if is_open => (changes, refused),
            own => {
                if is_open {
                    self.undo()?;
                }
                self.sql.execute_own("BEGIN IMMEDIATE")?;
                let mut changes = Changes::default();
                for EntryWrites { index, writes, may_differ } in &repetition.writes {
                    let writes = decode(*index, writes)?;
                    execute(&self.sql, *index, &writes, *may_differ)?;
                    if self.sql.has_broken_key()? {
                        return Err(Unrepeated::Differs {
                            entry: *index,
                            what: "break a foreign key".to_owned(),
                        });
                    }
                    changes.add(&writes);
                }
                (changes, own.map_or_default(|it| it.refused))
            }
        };
        let (sql, mut agenda) = (&self.sql, self.agenda.clone());
        let last = LogId { term: repetition.last_term, index: repetition.last_index };
        let time_ms = changes.time_ms.unwrap_or(self.time_ms);
        store_position(sql, last, time_ms)?;
        if changes.has_planned {
            agenda.wake_at_ms = work::next_due(sql)?;
            agenda.effects = if repetition.writes.iter().any(|it| it.may_differ) {
                work::count_effects(sql)?
            } else {
                agenda.effects.saturating_add_signed(changes.effects)
            };
        }
        if self.replay_checks.is_other_version {
            self.replay_checks.look(sql)?;
        }
        sql.execute_own("COMMIT")?;
        if changes.has_migrated && self.time_ms > 0 {
            self.storage.wants_snapshot.set(true);
        }
        (self.applied, self.time_ms, self.agenda) = (last, time_ms, agenda);
        if changes.has_changed_facts || !self.admission.is_noted() {
            let has_changed_rows =
                changes.has_migrated || changes.has_edited || !changes.tables.is_empty();
            self.admission.follow(&self.sql.db, self.declaration.claim(), has_changed_rows)?;
        }
        self.database().announcer.tables(last.index, &changes.tables);
        self.effect_edits += u64::from(changes.has_edited_effects);
        if changes.has_edited {
            self.edited_ms = Some(time_ms);
            self.database().announcer.everything();
        }
        if changes.has_migrated {
            self.is_behind = migrations::count_done(&sql.db)? < self.declaration.migrations.len();
            self.database().note_schema();
            tracing::info!(entry = repetition.first_index, "the migrations have run");
        }
        if changes.has_news || changes.has_edited {
            self.remember()?;
        } else if changes.has_moved_workflows {
            self.remember_long_workflows()?;
        }
        for work in refused {
            self.mishaps.refused(work);
        }
        Ok(())
    }
}

pub(super) fn decode(entry: u64, writes: &Bytes) -> Result<Writes, Unrepeated> {
    let unreadable = |why| Unrepeated::Differs { entry, what: format!("cannot be read: {why}") };
    Writes::decode(&writes[..]).map_err(unreadable)
}

/// Executes the writes of one entry in the open transaction.
pub(super) fn execute(
    sql: &Sql,
    entry: u64,
    writes: &Writes,
    may_differ: bool,
) -> Result<(), Unrepeated> {
    let differs = |what| Unrepeated::Differs { entry, what };
    let prepare = |key: Option<&[u8]>, caller| {
        let secret = Secret::with(key.and_then(|key| key.try_into().ok()));
        sql.guard().enter((entry, writes.time_ms), caller, Some(secret));
    };
    sql.level.set(writes.level.try_into().unwrap_or(protocol::level::KNOWN));
    if !writes.migrations.is_empty() {
        prepare(writes.key_of_migrations.as_deref(), None);
        match migrations::repeat(sql, &writes.migrations) {
            Err(MachineError::Program(why)) => return Err(differs(format!("fail here: {why}"))),
            outcome => outcome?,
        }
    }
    own_tables::repeat(sql, writes)?;
    for (number, statement) in (1..).zip(&writes.statements) {
        prepare(statement.key.as_deref(), statement.caller.as_deref());
        sql.set_counters(Counters { last_rowid: statement.last_rowid, changes: statement.changes });
        let is_same = outcome_of(sql, statement)? == Some(statement.outcome)
            && drawn_key(&sql.guard()) == statement.key;
        // Nobody can accept a statement that has ended the transaction.
        if !is_same && !may_differ || sql.db.is_autocommit() {
            return Err(differs(format!(
                "do something else here than on the leader, at statement {number}"
            )));
        }
    }
    Ok(())
}

/// Executes a statement, and returns what the leader would have noted.
fn outcome_of(sql: &Sql, statement: &Statement) -> rusqlite::Result<Option<u64>> {
    let (text, values) = (&statement.sql, statement.values());
    let outcome = if let Some(edit) = &statement.edit {
        let result = Edit::decode(edit).map(|edit| edits::execute(sql, &edit, true)).transpose();
        result.map(|it| it.map(|it| xxh3_64(it.as_bytes())))
    } else if statement.is_own {
        sql.guarded(Mode::Bookkeeping, |db| {
            let mut own = db.prepare_cached(&[Mode::Bookkeeping.comment(), text].concat())?;
            let mut rows = own.query(params_from_iter(values))?;
            while rows.next()?.is_some() {}
            Ok(Some(db.changes()))
        })
    } else {
        sql.execute(Mode::Command, text, &values).and_then(|(rows, written)| match rows {
            Err(error @ Failure::Machine(_)) => Err(error),
            // It cannot be prepared. The leader had it prepared from before a migration, and saw it fail later.
            Err(Failure::Rejected { code, .. }) if written.is_none() => {
                Ok(Some(checksum_of(&code.to_le_bytes(), 0)))
            }
            Ok(_) | Err(_) => Ok(written.and_then(|it| it.checksum)),
        })
    };
    match outcome {
        Ok(outcome) => Ok(outcome),
        Err(Failure::Machine(error)) => Err(error),
        Err(Failure::Rejected { .. } | Failure::TimeIsOver) => Ok(None),
    }
}
