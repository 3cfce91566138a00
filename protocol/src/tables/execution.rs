//! What `raft` asks of tables once a command runs only once.
//!
//! ```text
//!  leader     raft ── run: commands and events ──▶ tables and program   (the transaction stays open)
//!             raft ◀─ Ran: results and writes ───┘
//!                │ a result entry, through the log
//!  every node raft ── repeat: writes ────────────▶ tables               (they commit)
//! ```
//!
//! `raft` reads the results, but for it the writes are only bytes. The log stores [`Ran`] with its parts as protobuf, so the numbers
//! of their fields must never change.

use bytes::Bytes;
use prost::{Enumeration, Message};
use serde::{Deserialize, Serialize};

use super::rejection::Rejection;
use crate::level::Level;
use crate::machine::CommandResult;
use crate::machine::agenda::Agenda;
use crate::machine::entries::EntryBatch;
use crate::machine::failure::at_entries;
use crate::machine::versions::Version;
use crate::wire;

/// A version whose migrations fail.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FailedMigration {
    /// Its checksum.
    pub version: Version,
    /// For people.
    pub reason: String,
}

/// The entries that follow the last applied one.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RunRequest {
    /// The index of the first entry.
    pub first_index: u64,
    /// With their level and their callers.
    pub entries: EntryBatch,
    /// The runs that have had their last try. They fail without the program.
    pub given_up: Vec<AbortedRun>,
    /// No further entry begins after this time, because the results of the first ones would wait for it.
    pub budget_ms: u64,
    /// The functions that must not be called.
    pub paused: Vec<String>,
    /// Whether the version has come by a rollback, so that no replay check may refuse it.
    pub is_rolled_back: bool,
    /// All pauses, which prove that the effects that were queued since have not been tried.
    pub pauses: Vec<PausedSince>,
    /// Whether effects are held after a restore.
    pub holds_effects: bool,
    /// For a dry run of one entry: whether the answer has its [recorded changes](super::recorded_changes).
    pub records_changes: bool,
    /// The earlier batches whose result entries come after the first entry of this one, the oldest first.
    pub overlapping: Vec<EarlierBatch>,
    /// For a dry run of one entry: where the leader's run of that entry has stopped.
    pub turn: Turn,
}

/// How much background work an entry has done, if it has left further work to later entries. The log stores it with the writes.
#[derive(Clone, Copy, PartialEq, Eq, Message, Serialize, Deserialize)]
pub struct Turn {
    /// How many timers it has fired.
    #[prost(uint32, optional, tag = 1)]
    pub timers: Option<u32>,
    /// How many commands its workflows have called.
    #[prost(uint32, optional, tag = 2)]
    pub calls: Option<u32>,
}

/// A batch of this leader. The entries before its result entry have arrived before the batch had ended.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct EarlierBatch {
    /// Its first entry.
    pub first_index: u64,
    /// Its result entry.
    pub result_index: u64,
}

/// A pause that the log has.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PausedSince {
    /// `None` stands for all effects.
    pub function: Option<String>,
    /// By the cluster's time.
    pub since_ms: u64,
}

/// What has become of the first entries of a [`RunRequest`].
#[derive(Clone, PartialEq, Eq, Message, Serialize, Deserialize)]
pub struct Ran {
    /// The last entry that has ended. It is before the batch if none has.
    #[prost(uint64, tag = 1)]
    pub last_index: u64,
    /// One for each command and event up to there, in their order.
    #[prost(message, repeated, tag = 2)]
    pub runs: Vec<Run>,
    /// Why the next entry has no result.
    #[prost(message, optional, tag = 3)]
    pub aborted_run: Option<AbortedRun>,
    /// As JSON, if the batch wants them. No log has them.
    #[prost(string, optional, tag = 15)]
    pub recorded_changes: Option<String>,
}

/// The result of one entry, and all that it has written.
#[derive(Clone, PartialEq, Eq, Message, Serialize, Deserialize)]
pub struct Run {
    /// The command or event.
    #[prost(uint64, tag = 1)]
    pub index: u64,
    #[prost(bytes = "bytes", optional, tag = 2)]
    done: Option<Bytes>,
    #[prost(bytes = "bytes", optional, tag = 3)]
    refused: Option<Bytes>,
    /// Only the tables can read them.
    #[prost(bytes = "bytes", tag = 4)]
    #[serde(serialize_with = "wire::lent", deserialize_with = "wire::shared")]
    pub writes: Bytes,
}

/// A run that has ended without a result. It gets one more try.
#[derive(Clone, PartialEq, Eq, Message, Serialize, Deserialize)]
pub struct AbortedRun {
    /// Its entry.
    #[prost(uint64, tag = 1)]
    pub entry: u64,
    /// The id of the timer or the effect, unless the command of the entry was running.
    #[prost(string, optional, tag = 2)]
    pub work: Option<String>,
    /// A [`Cause`].
    #[prost(enumeration = "Cause", tag = 3)]
    pub cause: i32,
    /// For people.
    #[prost(string, tag = 4)]
    pub reason: String,
}

/// What is to blame for an [`AbortedRun`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Enumeration)]
#[repr(i32)]
pub enum Cause {
    /// The program has died, or has named a trouble of its machine. Another node may do better.
    Machine = 0,
    /// A timer or an outcome has taken too long. That can be a pause of the machine.
    Time = 1,
    /// The migrations of this version fail. They are SQL, so they would fail on each node.
    Migrations = 2,
    /// The migrations need a higher level. The leader waits for that, so no log has this cause.
    Level = 3,
}

/// The writes of the entries that follow the last applied one.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Repetition {
    /// The index of the first entry.
    pub first_index: u64,
    /// The index of the last entry.
    pub last_index: u64,
    /// Its term.
    pub last_term: u64,
    /// The cluster's level there.
    pub level: Level,
    /// Of the entries that have run, in their order.
    pub writes: Vec<EntryWrites>,
}

/// The writes of one [`Run`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct EntryWrites {
    /// The command or event.
    pub index: u64,
    /// See [`Run::writes`].
    #[serde(serialize_with = "wire::lent", deserialize_with = "wire::shared")]
    pub writes: Bytes,
    /// Whether an operator accepts that a statement does something else here than on the leader.
    pub may_differ: bool,
}

/// How the tables are after a [`Repetition`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Repeated {
    /// The entry whose writes do something else here than on the leader. Then nothing was applied.
    pub differs_at: Option<u64>,
    /// Whether `raft` should take a snapshot soon.
    pub wants_snapshot: bool,
    /// The next request keeps within its limits for this time.
    pub patience_s: u64,
    /// Of the [`Agenda`].
    pub wake_at_ms: Option<u64>,
    /// Of the [`Agenda`].
    pub effects: u64,
    /// What an operator must do, if the tables call no program because they have run without the edition.
    pub not_admitted: Option<String>,
}

impl Run {
    /// Joins the parts.
    pub fn new(index: u64, result: CommandResult, writes: Bytes) -> Self {
        let (done, refused) = match result {
            CommandResult::Done(it) => (Some(it), None),
            CommandResult::Refused(it) => (None, Some(it)),
            CommandResult::Skipped => (None, None),
        };
        Self { index, done, refused, writes }
    }

    /// Returns what the caller is told. An event has no result.
    pub fn result(&self) -> CommandResult {
        let refused = || self.refused.clone().map(CommandResult::Refused);
        self.done
            .clone()
            .map(CommandResult::Done)
            .or_else(refused)
            .unwrap_or(CommandResult::Skipped)
    }

    /// Returns the error of a command that has raised an exception or broken a limit, and so has changed nothing.
    pub fn failure(&self) -> Option<String> {
        let Rejection::Failed(error) = Rejection::decode(self.refused.as_ref()?)? else {
            return None;
        };

        // The caller knows the entry, and that of a test means nothing to its author.
        let place = at_entries(&"", Some(&(self.index..=self.index)));
        Some(error.strip_suffix(&place).unwrap_or(&error).to_owned())
    }

    /// Returns the repetition that commits this run. Tests and dry runs have no log, so each of their runs counts at once.
    pub fn repetition(&self, term: u64, level: Level) -> Repetition {
        let index = self.index;
        Repetition {
            first_index: index,
            last_index: index,
            last_term: term,
            level,
            writes: vec![EntryWrites { index, writes: self.writes.clone(), may_differ: false }],
        }
    }
}

impl Ran {
    /// Returns the run of a batch that had one command or event.
    ///
    /// # Errors
    /// The entry has no result. Without a log, it gets no second try.
    pub fn into_run(mut self) -> Result<Run, AbortedRun> {
        if let Some(aborted_run) = self.aborted_run {
            return Err(aborted_run);
        }
        let reason = || "it has not run".to_owned();
        self.runs.pop().ok_or_else(|| AbortedRun { reason: reason(), ..AbortedRun::default() })
    }
}

impl Repeated {
    /// Returns the agenda after the last entry.
    pub fn agenda(&self) -> Agenda {
        Agenda { wake_at_ms: self.wake_at_ms, effects: self.effects, warning: None }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn empty_result_is_not_mistaken_for_none() {
        let empty = Bytes::new;
        for result in
            [CommandResult::Done(empty()), CommandResult::Refused(empty()), CommandResult::Skipped]
        {
            let runs = vec![Run::new(7, result.clone(), empty())];
            let bytes = Ran { runs, ..Ran::default() }.encode_to_vec();
            let ran = Ran::decode(&bytes[..]).unwrap();
            assert_eq!(ran.runs[0].result(), result);
        }
    }
}
