//! What `raft` asks of tables once a command runs only once.
//!
//! ```text
//!  leader     raft ── Run: commands and events ──▶ tables and program   (the transaction stays open)
//!             raft ◀─ Ran: results and writes ───┘
//!                │ a result entry, through the log
//!  every node raft ── Repeat: writes ────────────▶ tables               (they commit)
//! ```
//!
//! `raft` reads the results, but for it the writes are only bytes. All messages are protobuf, and
//! [`Run`] and [`Setback`] are also stored in the log.

use bytes::Bytes;
use prost::{Enumeration, Message, Oneof};

use super::NOT_APPLIED;
use crate::level::Level;
use crate::machine::CommandResult;
use crate::machine::agenda::Agenda;
use crate::machine::failure::at_entries;

/// A longer order or answer travels in several pieces, because a frame has a limit.
pub const PIECE_BYTES: usize = 4 << 20;

/// A request to tables.
#[derive(Clone, PartialEq, Eq, Oneof)]
pub enum Order {
    /// Let the program run these entries. Nothing is committed.
    #[prost(message, tag = 1)]
    Run(Batch),
    /// Execute and commit these writes. That needs no program.
    #[prost(message, tag = 2)]
    Repeat(Repetition),
    /// The log says that the migrations of a version fail.
    #[prost(message, tag = 3)]
    GoBack(Unfit),
    /// If the program does not start at the next `attach`, attach the tables alone. The value is not used.
    #[prost(bool, tag = 4)]
    KeepTables(bool),
    /// The cluster has this level, and the log has the migrations that the next snapshot lacks.
    #[prost(uint32, tag = 5)]
    Level(u32),
    /// Write the tables to a new file, and delete the files that were set aside. With `false`, only say whether
    /// the tables still have that file, or were restored or opened since.
    #[prost(bool, tag = 6)]
    Purge(bool),
    /// From level 13 on: end the running attempts at effects that have limits, because another node will lead. The value is not used.
    #[prost(bool, tag = 7)]
    InterruptEffects(bool),
}

/// The answer to an [`Order`]. The other orders have none.
#[derive(Clone, PartialEq, Eq, Oneof)]
pub enum Answer {
    /// To [`Order::Run`].
    #[prost(message, tag = 1)]
    Ran(Ran),
    /// To [`Order::Repeat`].
    #[prost(message, tag = 2)]
    Repeated(Repeated),
    /// Why [`Order::Purge`] was not carried out.
    #[prost(string, tag = 3)]
    NotPurged(String),
}

/// A version whose migrations fail.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Unfit {
    /// Its checksum.
    #[prost(fixed64, tag = 1)]
    pub version: u64,
    /// For people.
    #[prost(string, tag = 2)]
    pub reason: String,
}

/// The entries that follow the last applied one.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Batch {
    /// The index of the first entry.
    #[prost(uint64, tag = 1)]
    pub first_index: u64,
    /// An [`EntryBlob`](crate::machine::entries::EntryBlob).
    #[prost(bytes = "bytes", tag = 2)]
    pub entries: Bytes,
    /// The runs that have had their last try. They fail without the program.
    #[prost(message, repeated, tag = 3)]
    pub given_up: Vec<Setback>,
    /// No further entry begins after this time, because the results of the first ones would wait for it.
    #[prost(uint64, tag = 4)]
    pub budget_ms: u64,
    /// The functions that must not be called.
    #[prost(string, repeated, tag = 5)]
    pub paused: Vec<String>,
    /// Whether the version has come by a rollback, so that no proof may refuse it.
    #[prost(bool, tag = 6)]
    pub is_rolled_back: bool,
    /// All pauses, which prove that the effects that were queued since have not been tried.
    #[prost(message, repeated, tag = 7)]
    pub pauses: Vec<PausedSince>,
    /// Whether effects are held after a restore.
    #[prost(bool, tag = 8)]
    pub holds_effects: bool,
    /// For a dry run of one entry: whether the answer has its [deeds](super::deeds).
    #[prost(bool, tag = 9)]
    pub wants_deeds: bool,
}

/// A pause that the log has.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct PausedSince {
    /// `None` stands for all effects.
    #[prost(string, optional, tag = 1)]
    pub function: Option<String>,
    /// By the cluster's time.
    #[prost(uint64, tag = 2)]
    pub since_ms: u64,
}

/// What has become of the first entries of a [`Batch`].
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Ran {
    /// The last entry that has ended. It is before the batch if none has.
    #[prost(uint64, tag = 1)]
    pub last_index: u64,
    /// One for each command and event up to there, in their order.
    #[prost(message, repeated, tag = 2)]
    pub runs: Vec<Run>,
    /// Why the next entry has no result.
    #[prost(message, optional, tag = 3)]
    pub setback: Option<Setback>,
    /// As JSON, if the batch wants them. No log has them.
    #[prost(string, optional, tag = 15)]
    pub deeds: Option<String>,
}

/// The result of one entry, and all that it has written.
#[derive(Clone, PartialEq, Eq, Message)]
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
    pub writes: Bytes,
}

/// A run that has ended without a result. It gets one more try.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Setback {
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

/// What is to blame for a [`Setback`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Enumeration)]
#[repr(i32)]
pub enum Cause {
    /// The program has died, or has named a trouble of its machine. Another node may do better.
    Machine = 0,
    /// A timer or an outcome has taken too long. That can be a pause of the machine.
    Time = 1,
    /// The migrations of this version fail. They are SQL, so they would fail on each node.
    Migrations = 2,
}

/// The writes of the entries that follow the last applied one.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Repetition {
    /// The index of the first entry.
    #[prost(uint64, tag = 1)]
    pub first_index: u64,
    /// The index of the last entry.
    #[prost(uint64, tag = 2)]
    pub last_index: u64,
    /// Its term.
    #[prost(uint64, tag = 3)]
    pub last_term: u64,
    /// The cluster's level there.
    #[prost(uint32, tag = 4)]
    pub level: u32,
    /// Of the entries that have run, in their order.
    #[prost(message, repeated, tag = 5)]
    pub writes: Vec<EntryWrites>,
}

/// The writes of one [`Run`].
#[derive(Clone, PartialEq, Eq, Message)]
pub struct EntryWrites {
    /// The command or event.
    #[prost(uint64, tag = 1)]
    pub index: u64,
    /// See [`Run::writes`].
    #[prost(bytes = "bytes", tag = 2)]
    pub writes: Bytes,
    /// Whether an operator accepts that a statement does something else here than on the leader.
    #[prost(bool, tag = 3)]
    pub may_differ: bool,
}

/// How the tables are after a [`Repetition`].
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Repeated {
    /// The entry whose writes do something else here than on the leader. Then nothing was applied.
    #[prost(uint64, optional, tag = 1)]
    pub differs_at: Option<u64>,
    /// Whether `raft` should take a snapshot soon.
    #[prost(bool, tag = 2)]
    pub wants_snapshot: bool,
    /// The next order keeps within its limits for this time.
    #[prost(uint64, tag = 3)]
    pub patience_s: u64,
    /// Of the [`Agenda`].
    #[prost(uint64, optional, tag = 4)]
    pub wake_at_ms: Option<u64>,
    /// Of the [`Agenda`].
    #[prost(uint64, tag = 5)]
    pub effects: u64,
    /// What an operator must do, if the tables call no program because they have run without the edition.
    #[prost(string, optional, tag = 6)]
    pub not_admitted: Option<String>,
}

/// A part of an encoded order or answer. An empty piece of an order asks for the next piece of its answer.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Piece {
    /// The boot counter from `attach`; 0 in an answer.
    #[prost(uint64, tag = 1)]
    pub boot: u64,
    /// Its place in the whole.
    #[prost(uint64, tag = 2)]
    pub offset: u64,
    /// At most [`PIECE_BYTES`].
    #[prost(bytes = "bytes", tag = 3)]
    pub bytes: Bytes,
    /// Whether another piece follows.
    #[prost(bool, tag = 4)]
    pub has_more: bool,
}

#[derive(Message)]
struct Ordered {
    #[prost(oneof = "Order", tags = "1, 2, 3, 4, 5, 6, 7")]
    order: Option<Order>,
}

#[derive(Message)]
struct Answered {
    #[prost(oneof = "Answer", tags = "1, 2, 3")]
    answer: Option<Answer>,
}

impl Order {
    /// Returns its bytes, which are never empty.
    pub fn into_bytes(self) -> Bytes {
        Ordered { order: Some(self) }.encode_to_vec().into()
    }

    /// Returns `None` for bytes that are no order of this release.
    pub fn from_bytes(bytes: Bytes) -> Option<Self> {
        Ordered::decode(bytes).ok()?.order
    }
}

impl Answer {
    /// Returns its bytes, which are never empty.
    pub fn into_bytes(self) -> Bytes {
        Answered { answer: Some(self) }.encode_to_vec().into()
    }

    /// Returns `None` for bytes that are no answer.
    pub fn from_bytes(bytes: Bytes) -> Option<Self> {
        Answered::decode(bytes).ok()?.answer
    }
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
        let error = self.refused.as_ref()?.strip_prefix(NOT_APPLIED.as_bytes())?;
        let error = String::from_utf8_lossy(error);

        // The caller knows the entry, and that of a test means nothing to its author.
        let place = at_entries(&"", Some(&(self.index..=self.index)));
        Some(error.strip_suffix(&place).unwrap_or(&error).to_owned())
    }

    /// Returns the order that commits this run. Tests and dry runs have no log, so each of their runs counts at once.
    pub fn repetition(&self, term: u64, level: Level) -> Repetition {
        let index = self.index;
        Repetition {
            first_index: index,
            last_index: index,
            last_term: term,
            level: level.into(),
            writes: vec![EntryWrites { index, writes: self.writes.clone(), may_differ: false }],
        }
    }
}

impl Ran {
    /// Returns the run of a batch that had one command or event.
    ///
    /// # Errors
    /// The entry has no result. Without a log, it gets no second try.
    pub fn into_run(mut self) -> Result<Run, Setback> {
        if let Some(setback) = self.setback {
            return Err(setback);
        }
        let reason = || "it has not run".to_owned();
        self.runs.pop().ok_or_else(|| Setback { reason: reason(), ..Setback::default() })
    }
}

impl Repeated {
    /// Returns the agenda after the last entry.
    pub fn agenda(&self) -> Agenda {
        Agenda { wake_at_ms: self.wake_at_ms, effects: self.effects, warning: None }
    }
}

impl Piece {
    /// Returns the piece of `whole` that begins at `offset`. It is empty if `whole` ends before that.
    pub fn of(whole: &Bytes, offset: u64, boot: u64) -> Self {
        let start = usize::try_from(offset).unwrap_or(usize::MAX).min(whole.len());
        let end = whole.len().min(start + PIECE_BYTES);
        Self { boot, offset, bytes: whole.slice(start..end), has_more: end < whole.len() }
    }

    /// Returns the offset of the next piece.
    pub fn end(&self) -> u64 {
        self.offset.saturating_add(self.bytes.len() as u64)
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
            let bytes = Answer::Ran(Ran { runs, ..Ran::default() }).into_bytes();
            let Some(Answer::Ran(ran)) = Answer::from_bytes(bytes) else { panic!("{result:?}") };
            assert_eq!(ran.runs[0].result(), result);
        }
    }

    #[test]
    fn pieces_cover_the_whole_and_an_offset_beyond_it_gives_nothing() {
        let whole = Bytes::from(vec![1; PIECE_BYTES + 1]);
        let shape = |offset| {
            let piece = Piece::of(&whole, offset, 0);
            (piece.bytes.len(), piece.has_more)
        };
        let offsets = [0, PIECE_BYTES as u64, u64::MAX];
        assert_eq!(offsets.map(shape), [(PIECE_BYTES, true), (1, false), (0, false)]);
    }
}
