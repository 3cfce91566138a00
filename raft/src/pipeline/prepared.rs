//! Uses the session table to decide what the state machine gets for an entry.

use bytes::Bytes;
use protocol::level::Level;
use protocol::machine::entries::{EntryHeader, EntryKind};

use crate::command::{Command, Kind};
use crate::consensus::{LogId, Term};
use crate::session::Sessions;

/// An entry, ready for the state machine.
#[derive(Debug)]
pub(super) struct Prepared {
    pub(super) id: LogId,
    pub(super) header: EntryHeader,
    pub(super) command: Bytes,
    /// Replaces the state machine's result.
    pub(super) refusal: Option<String>,
    /// The level whose rules apply; 0 if the state machine has no such rules.
    pub(super) level: Level,
    /// Whether the state machine keeps the work that fails at this entry.
    pub(super) is_keeping: bool,
    /// The name of its caller, if the state machine takes that.
    pub(super) caller: Option<Box<str>>,
}

impl Sessions {
    /// Prepares an entry for the state machine: a command to apply, an event, or an entry to skip.
    pub(super) fn prepare(
        &self,
        id: LogId,
        command: Option<Command>,
        has_agenda: bool,
    ) -> Prepared {
        let LogId { index, term: Term(term) } = id;
        let command = command.filter(|_| !self.skips(index));
        let Some(Command { kind: Kind::Apply, time_ms, session, sequence, body, .. }) = command
        else {
            let event = command.as_ref().filter(|_| has_agenda);
            let event = event.and_then(|command| Some((command.time_ms, command.event()?)));
            let (time_ms, event) = event.unwrap_or_default();
            // See `EntryHeader::index_floor`.
            let record = command.filter(|command| command.kind == Kind::Machine);
            let sequence = record.map_or(0, |record| record.sequence);
            let header = EntryHeader { kind: EntryKind::Skip, term, time_ms, session: 0, sequence };
            return Prepared {
                id,
                header,
                command: event,
                refusal: None,
                level: 0,
                is_keeping: false,
                caller: None,
            };
        };
        let header = EntryHeader { kind: EntryKind::Command, term, time_ms, session, sequence };
        Prepared {
            id,
            header,
            command: body,
            refusal: None,
            level: 0,
            is_keeping: false,
            caller: None,
        }
    }
}
