//! What the controllers can do.

use std::sync::Arc;

use bytes::Bytes;
use protocol::client::operator::Plea;
use protocol::level::{FLOOR, Level};
use protocol::machine::agenda::{Event, Position, Review};
use protocol::machine::versions::Version;

use super::checks::Confirmation;
use super::own_copy::Raised;
use crate::command::{Command, Kind, Tagged};
use crate::consensus::{Index, NodeId};
use crate::membership::starts::Proof;

/// The first stage carries these out in the turn in which they were decided.
#[derive(Debug, Default)]
pub(crate) struct Actions {
    /// Append these. A controller repeats an entry as long as it is due: the proposer drops what
    /// this node must not write, or has written.
    pub(crate) propose: Vec<OwnEntry>,
    /// Ask the state machine for its agenda, and let it start effects.
    pub(crate) review: Option<Review>,
    /// Begin a round of heartbeats. It confirms the leadership, and tells the commit index.
    pub(crate) heartbeats: bool,
    /// Give the state machine nothing more, for this reason.
    pub(crate) stop_copy: Option<Arc<str>>,
    /// Refuse the directory of this node, so that it starts over as a new one.
    pub(crate) start_over: Option<Proof>,
    /// Ask this leader for help.
    pub(crate) plea: Option<(NodeId, Plea)>,
    /// Let the copies be compared.
    pub(crate) compare: bool,
    /// Forget the result that differs from the leader's.
    pub(crate) forget_odd: bool,
    /// What the other copies say about the unconfirmed state after this entry.
    pub(crate) confirmation: Option<(Index, Confirmation)>,
}

/// An entry that the leader writes by itself.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum OwnEntry {
    /// The type of the state machine, and the index that its keys without one get.
    RecordType(String, Index),
    Level(Level),
    /// The version, and its first entry if that is not the next one.
    Switch(Version, Option<Index>),
    Quarantine(Raised),
    /// All copies compute a checksum. Contains the type of the state machine.
    Compare(String),
    /// Time has passed.
    Wake,
    /// Time has counted against leases and sessions only up to here.
    Pause(u64),
    /// An effect has ended.
    Outcome(Position, Event),
    /// Failed work gets its error, or runs again.
    Work(Event),
    /// `back_ms` is what a state machine with an agenda is told, or 0.
    SetTime {
        to_ms: u64,
        back_ms: u64,
    },
    Tagged(Tagged),
}

impl From<Tagged> for OwnEntry {
    fn from(entry: Tagged) -> Self {
        Self::Tagged(entry)
    }
}

impl OwnEntry {
    /// The lowest level at which this entry is written.
    pub(super) fn level(&self) -> Level {
        match self {
            Self::RecordType(..)
            | Self::Level(_)
            | Self::Switch(..)
            | Self::Quarantine(_)
            | Self::Compare(_)
            | Self::Wake
            | Self::Pause(_)
            | Self::Outcome(..)
            | Self::Work(_)
            | Self::SetTime { .. } => FLOOR,
            Self::Tagged(entry) => entry.level(),
        }
    }

    /// Encodes the payload, with this stamp.
    pub(crate) fn encode(&self, time_ms: u64) -> Bytes {
        let of =
            |kind, body| Command { kind, time_ms, session: 0, sequence: 0, acked_below: 0, body };
        let command = match self {
            Self::Tagged(entry) => return entry.encode(),
            Self::RecordType(name, floor) => {
                Command { sequence: floor.0, ..of(Kind::Machine, name.clone().into()) }
            }
            // A stamp would need a pause before it, or the time for which all nodes were stopped would end leases and sessions.
            Self::Level(FLOOR) => {
                Command { time_ms: 0, ..of(Kind::Level, Command::level_body(FLOOR)) }
            }
            Self::Level(level) => of(Kind::Level, Command::level_body(*level)),
            Self::Switch(version, from) => of(Kind::Switch, Command::switch_body(*version, *from)),
            Self::Quarantine(raised) => {
                of(Kind::Quarantine, Command::quarantine_body(raised.entry))
            }
            Self::Compare(name) => of(Kind::Machine, name.clone().into()).into_comparison(),
            Self::Wake => of(Kind::Event, Event::default().encode()),
            Self::Pause(until_ms) => {
                let mut event = Event::default();
                event.counted_until_ms = Some(*until_ms);
                of(Kind::Event, event.encode())
            }
            Self::Outcome(_, event) | Self::Work(event) => of(Kind::Event, event.encode()),
            Self::SetTime { to_ms, back_ms } => {
                Command { time_ms: *to_ms, sequence: *back_ms, ..of(Kind::SetTime, Bytes::new()) }
            }
        };
        command.encode()
    }
}
