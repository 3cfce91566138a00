//! Decides when a node must stop applying, because of the [level](protocol::level).
//!
//! A node that skipped an entry which it cannot read would differ from the others for good. So it
//! stops there. It still votes and stores entries, but installs no snapshot. It continues after its
//! upgrade.

use protocol::level::{Level, LevelStatus};

use crate::command::{Command, Kind, ResultPart, Tagged};
use crate::consensus::{Entry, Index, Payload};

/// The level of the cluster, and the highest level that each of its parts knows.
#[derive(Debug, Default)]
pub(super) struct Levels {
    /// Highest committed level that an entry, a snapshot or a peer has named.
    cluster: Level,
    /// The same without the peers.
    pub(super) own: Level,
    raft: Level,
    has_attached: bool,
    /// `None` if the rules of the state machine do not depend on the level.
    machine: Option<Level>,
    unreadable: Option<Index>,
}

impl Levels {
    pub(super) fn new(raft: Level, cluster: Level) -> Self {
        Self { cluster, own: cluster, raft, ..Self::default() }
    }

    pub(super) fn status(&self) -> LevelStatus {
        let known = self.machine.map_or(self.raft, |machine| machine.min(self.raft));
        LevelStatus { cluster: self.cluster, known: self.has_attached.then_some(known) }
    }

    pub(super) fn note_committed(&mut self, level: Level) {
        self.own = self.own.max(level);
        self.cluster = self.cluster.max(level);
    }

    pub(super) fn note_machine(&mut self, known: Option<Level>) {
        (self.has_attached, self.machine) = (true, known);
    }

    /// The peer may be the only source of the level: a newer snapshot can be unreadable here.
    pub(super) fn note_of_peer(&mut self, cluster: Level) {
        self.cluster = self.cluster.max(cluster);
    }

    /// Returns whether `raft` may use this committed entry. After the first `false`, it uses none.
    /// `command` is its decoded payload.
    pub(super) fn admit(&mut self, entry: &Entry, command: Option<&Command>) -> bool {
        match (command, &entry.payload) {
            (Some(raise), _) if raise.kind == Kind::Level => self.note_committed(raise.level()),
            (None, Payload::Command(payload))
                if Tagged::decode(payload).is_none() && ResultPart::of(payload).is_none() =>
            {
                self.unreadable.get_or_insert(entry.id.index);
            }
            _ => {}
        }
        self.cluster <= self.raft && self.unreadable.is_none()
    }

    /// Returns why the state machine must get nothing, and what to do.
    pub(super) fn halt(&self) -> Option<String> {
        let lacks = |program, known| {
            format!(
                "the cluster has level {}, but this {program} knows only level {known}",
                self.cluster
            )
        };
        let cause = match (self.unreadable, self.machine) {
            _ if self.raft < self.cluster => lacks("raft", self.raft),
            (Some(index), _) => format!("this raft cannot read entry {index}"),
            (None, Some(known)) if known < self.cluster => lacks("state-machine", known),
            (None, _) => return None,
        };
        Some(format!("{cause}. Upgrade Outrigger on this node, and keep its data"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::command::HEADER_BYTES;
    use crate::consensus::{LogId, Term};

    #[test]
    fn node_stops_at_a_tagged_entry_only_if_it_does_not_know_the_name() {
        let known = r#"{"void":{}}"#;
        for (kind, body, is_read) in
            [(12, known, true), (12, r#"{"other":{}}"#, false), (12, "", false), (14, known, false)]
        {
            let payload = [&[kind; HEADER_BYTES][..], body.as_bytes()].concat();
            let id = LogId { term: Term(1), index: Index(5) };
            let entry = Entry { id, payload: Payload::Command(payload.into()) };
            let mut levels = Levels::new(3, 3);
            assert_eq!(levels.admit(&entry, None), is_read, "{kind} {body}");
            assert_eq!(levels.halt().is_none(), is_read);
        }
    }
}
