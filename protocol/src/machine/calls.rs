//! The calls from `raft` to a state machine that can grow. They are encoded with protobuf: each field
//! has a number, and each release reads those that it knows.
//! CONTRIBUTING.md says how to add one.

use std::collections::BTreeMap;

use bytes::Bytes;
use prost::Message;

use super::agenda::Agenda;
use super::entries::EntryBlob;
use super::surroundings::Surroundings;
use super::timers::Selection;
use super::{Applied, Apply, CommandResult};
use crate::internal::orders::Piece;

/// A call. Its answer is the `Done` of a query; `Refused` says why it was not executed.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Call {
    /// Like [`apply`](super::StateMachineService::apply). Returns an [`ApplyAnswer`].
    Apply(Apply),
    /// Has the boot counter from `attach`. Returns a [`Description`].
    Describe(u64),
    /// With the boot counter from `attach`. Returns a [`Listing`](super::timers::Listing).
    Timers(u64, Selection),
    /// Only for Outrigger's own tables: a piece of an order. Returns a piece of its answer.
    Order(Piece),
    /// Only for Outrigger's own tables, from level 12 on: waits until their count of ended attempts at effects
    /// is not this one. Returns the count, as 8 bytes in big-endian.
    AwaitAttempt(u64),
    /// Only for Outrigger's own tables: waits until their count of writes is not this one, but not for long.
    /// Returns which tables were written.
    AwaitWrites(u64),
    /// Only for Outrigger's own tables: returns the numbers of the program's functions, and if true also their queues.
    Functions(bool),
}

/// The answer to [`Call::Describe`]. It holds until the next `attach`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Description {
    /// What the program runs on.
    pub surroundings: Surroundings,
    /// The state survives a restart of the program.
    pub is_durable: bool,
    /// Why the program does not run, if its tables are attached without it.
    pub lacks_program: Option<String>,
    /// As in [`Repeated`](crate::internal::orders::Repeated), which brings the news from then on.
    pub not_admitted: Option<String>,
}

/// The answer to [`Call::Apply`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ApplyAnswer {
    /// The results.
    pub applied: Applied,
    /// An entry, usually the last one of the batch, and the agenda after it.
    pub agenda: Option<(u64, Agenda)>,
    /// Also those of the batches that have waited for this one.
    pub traces: Vec<Trace>,
}

/// An entry that has done more than its result shows.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
#[non_exhaustive]
pub struct Trace {
    /// The entry.
    #[prost(uint64, tag = 1)]
    pub index: u64,
    /// A checksum of all that it has written. `None`: a timer or an outcome has run, and nobody
    /// knows what it did.
    #[prost(fixed32, optional, tag = 2)]
    pub writes: Option<u32>,
}

impl Trace {
    /// Joins the parts.
    pub fn new(index: u64, writes: Option<u32>) -> Self {
        Self { index, writes }
    }
}

impl Call {
    pub(crate) fn encode_after(self, first_byte: u8) -> Vec<u8> {
        let mut request = Request::default();
        match self {
            Self::Apply(Apply { boot, first_index, entries }) => {
                request.apply =
                    Some(Batch { boot, first_index, entries: entries.as_bytes().clone() });
            }
            Self::Describe(boot) => request.describe = Some(Describe { boot }),
            Self::Timers(boot, selection) => request.timers = Some(Timers { boot, selection }),
            Self::Order(piece) => request.order = Some(piece),
            Self::AwaitAttempt(count) => request.await_attempt = Some(count),
            Self::AwaitWrites(count) => request.await_writes = Some(count),
            Self::Functions(with_queues) => request.functions = Some(with_queues),
        }
        let mut bytes = Vec::with_capacity(1 + request.encoded_len());
        bytes.push(first_byte);
        request.encode(&mut bytes).expect("a vector grows");
        bytes
    }

    pub(crate) fn decode(bytes: Bytes) -> Option<Self> {
        let Request { apply, describe, timers, order, await_attempt, await_writes, functions } =
            Request::decode(bytes).ok()?;
        if let Some(call) = await_writes.map(Self::AwaitWrites).or(functions.map(Self::Functions)) {
            return Some(call);
        }
        if let Some(count) = await_attempt {
            return Some(Self::AwaitAttempt(count));
        }
        if let Some(piece) = order {
            return Some(Self::Order(piece));
        }
        if let Some(Timers { boot, selection }) = timers {
            return Some(Self::Timers(boot, selection));
        }
        let Some(Batch { boot, first_index, entries }) = apply else {
            return Some(Self::Describe(describe?.boot));
        };
        Some(Self::Apply(Apply { boot, first_index, entries: EntryBlob::from_bytes(entries) }))
    }
}

impl ApplyAnswer {
    /// Joins the parts.
    pub fn new(applied: Applied, agenda: Option<(u64, Agenda)>) -> Self {
        Self { applied, agenda, traces: Vec::new() }
    }

    /// Returns its bytes.
    pub fn encode(self) -> Bytes {
        let Applied { first_index, results, durable_index, wants_snapshot } = self.applied;
        let results = results.into_iter().map(|result| match result {
            CommandResult::Done(it) => Outcome { done: Some(it), refused: None },
            CommandResult::Refused(it) => Outcome { done: None, refused: Some(it) },
            CommandResult::Skipped => Outcome::default(),
        });
        let agenda = self.agenda.map(|(index, Agenda { wake_at_ms, effects, warning })| {
            let (warning, warned_at_ms) = warning.unzip();
            Plans { index, wake_at_ms, effects, warning, warned_at_ms }
        });
        let (results, traces) = (results.collect(), self.traces);
        Outcomes { first_index, results, durable_index, wants_snapshot, agenda, traces }
            .encode_to_vec()
            .into()
    }

    /// Returns `None` for bytes that are no such answer.
    pub fn decode(bytes: Bytes) -> Option<Self> {
        let Outcomes { first_index, results, durable_index, wants_snapshot, agenda, traces } =
            Outcomes::decode(bytes).ok()?;
        let results = results.into_iter().map(|Outcome { done, refused }| {
            let result = done.map(CommandResult::Done).or(refused.map(CommandResult::Refused));
            result.unwrap_or(CommandResult::Skipped)
        });
        let agenda = agenda.map(|Plans { index, wake_at_ms, effects, warning, warned_at_ms }| {
            (index, Agenda { wake_at_ms, effects, warning: warning.zip(warned_at_ms) })
        });
        let results = results.collect();
        let applied = Applied { first_index, results, durable_index, wants_snapshot };
        Some(Self { applied, agenda, traces })
    }
}

impl Description {
    /// Joins the parts.
    pub fn new(surroundings: Surroundings, is_durable: bool) -> Self {
        Self { surroundings, is_durable, lacks_program: None, not_admitted: None }
    }

    /// Returns its bytes.
    pub fn encode(&self) -> Bytes {
        let parts = self.surroundings.parts().map(|(name, it)| (name.to_owned(), it.to_owned()));
        let (is_durable, lacks_program) = (self.is_durable, self.lacks_program.clone());
        let not_admitted = self.not_admitted.clone();
        Described { surroundings: parts.collect(), is_durable, lacks_program, not_admitted }
            .encode_to_vec()
            .into()
    }

    /// Returns `None` for bytes that are no such answer.
    pub fn decode(bytes: Bytes) -> Option<Self> {
        let Described { surroundings, is_durable, lacks_program, not_admitted } =
            Described::decode(bytes).ok()?;
        Some(Self {
            surroundings: Surroundings::new(surroundings),
            is_durable,
            lacks_program,
            not_admitted,
        })
    }
}

/// Has one field.
#[derive(Message)]
struct Request {
    #[prost(message, optional, tag = 1)]
    apply: Option<Batch>,
    #[prost(message, optional, tag = 2)]
    describe: Option<Describe>,
    #[prost(message, optional, tag = 3)]
    timers: Option<Timers>,
    #[prost(message, optional, tag = 4)]
    order: Option<Piece>,
    #[prost(uint64, optional, tag = 5)]
    await_attempt: Option<u64>,
    #[prost(uint64, optional, tag = 6)]
    await_writes: Option<u64>,
    #[prost(bool, optional, tag = 7)]
    functions: Option<bool>,
}

#[derive(Message)]
struct Timers {
    #[prost(uint64, tag = 1)]
    boot: u64,
    #[prost(message, required, tag = 2)]
    selection: Selection,
}

#[derive(Message)]
struct Describe {
    #[prost(uint64, tag = 1)]
    boot: u64,
}

#[derive(Message)]
struct Described {
    #[prost(btree_map = "string, string", tag = 1)]
    surroundings: BTreeMap<String, String>,
    #[prost(bool, tag = 2)]
    is_durable: bool,
    #[prost(string, optional, tag = 3)]
    lacks_program: Option<String>,
    #[prost(string, optional, tag = 4)]
    not_admitted: Option<String>,
}

#[derive(Message)]
struct Batch {
    #[prost(uint64, tag = 1)]
    boot: u64,
    #[prost(uint64, tag = 2)]
    first_index: u64,
    #[prost(bytes = "bytes", tag = 3)]
    entries: Bytes,
}

#[derive(Message)]
struct Outcomes {
    #[prost(uint64, tag = 1)]
    first_index: u64,
    #[prost(message, repeated, tag = 2)]
    results: Vec<Outcome>,
    #[prost(uint64, tag = 3)]
    durable_index: u64,
    #[prost(bool, tag = 4)]
    wants_snapshot: bool,
    #[prost(message, optional, tag = 5)]
    agenda: Option<Plans>,
    #[prost(message, repeated, tag = 7)]
    traces: Vec<Trace>,
}

#[derive(Message)]
struct Outcome {
    #[prost(bytes = "bytes", optional, tag = 1)]
    done: Option<Bytes>,
    #[prost(bytes = "bytes", optional, tag = 2)]
    refused: Option<Bytes>,
}

#[derive(Message)]
struct Plans {
    #[prost(uint64, tag = 1)]
    index: u64,
    #[prost(uint64, optional, tag = 2)]
    wake_at_ms: Option<u64>,
    #[prost(uint64, tag = 3)]
    effects: u64,
    #[prost(string, optional, tag = 4)]
    warning: Option<String>,
    #[prost(uint64, optional, tag = 5)]
    warned_at_ms: Option<u64>,
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The processes of release 0.1.22 send and read these bytes.
    #[test]
    fn recorded_bytes_stay_and_later_fields_are_ignored() {
        let entries = EntryBlob::from_bytes("e".into());
        let call = Call::Apply(Apply { boot: 2, first_index: 7, entries });
        assert_eq!(call.encode_after(0), b"\0\x0a\x07\x08\x02\x10\x07\x1a\x01e");

        let (done, refused) = (CommandResult::Done("".into()), CommandResult::Refused("n".into()));
        let results = vec![done, refused, CommandResult::Skipped];
        let applied = Applied { first_index: 7, results, durable_index: 6, wants_snapshot: true };
        let agenda = Agenda { wake_at_ms: Some(0), effects: 1, warning: Some(("w".into(), 3)) };
        let answer = ApplyAnswer::new(applied, Some((9, agenda)));
        let recorded = b"\x08\x07\x12\x02\x0a\0\x12\x03\x12\x01n\x12\0\x18\x06\x20\x01\
                         \x2a\x0b\x08\x09\x10\0\x18\x01\x22\x01w\x28\x03";
        assert_eq!(answer.clone().encode(), recorded[..]);
        let later = [&recorded[..], b"\x32\x01x"].concat();
        assert_eq!(ApplyAnswer::decode(later.into()), Some(answer.clone()));
        let with_work = [&recorded[..], b"\x3a\x07\x08\x07\x15\x09\0\0\0"].concat();
        assert_eq!(
            ApplyAnswer { traces: vec![Trace::new(7, Some(9))], ..answer }.encode(),
            with_work
        );
        assert_eq!(ApplyAnswer::decode(recorded[..9].into()), None);

        let selection = Selection { waiting: 1, skip: 2, failed: 3, only: Some("i".into()) };
        let recorded = b"\0\x1a\x0d\x08\x02\x12\x09\x08\x01\x10\x02\x18\x03\x22\x01i";
        assert_eq!(Call::Timers(2, selection).encode_after(0), recorded);

        assert_eq!(Call::AwaitAttempt(0).encode_after(0), b"\0\x28\0");
        assert_eq!(Call::Describe(2).encode_after(0), b"\0\x12\x02\x08\x02");
        let answer = Description::new(Surroundings::new([("n".into(), "v".into())]), true);
        let recorded = b"\x0a\x06\x0a\x01n\x12\x01v\x10\x01";
        assert_eq!(answer.encode(), recorded[..]);
        let later = [&recorded[..], b"\x32\x01x"].concat();
        assert_eq!(Description::decode(later.into()), Some(answer));
    }
}
