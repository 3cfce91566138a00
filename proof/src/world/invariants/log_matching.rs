//! Checks the Log Matching property (Raft paper, §5.3): logs with the same index and term hold the
//! same entry there, and the same one before it. Also checks that a leader never truncates its own
//! log.

use std::collections::BTreeMap;
use std::hash::Hasher;

use bytes::Bytes;
use protocol::machine::agenda::Event;
use protocol::machine::versions::Version;
use protocol::tables::edits::Edit;
use raft::command::{Command, Kind};
use raft::consensus::{Entry, Index, LogId, Membership, Payload, RoleName, Term};
use raft::pipeline::digest_entries::EntriesActions;

use super::super::trace::{Fnv, digest};
use super::{Before, World};

/// Content of an entry.
#[derive(Clone, Debug, PartialEq)]
pub struct Written {
    /// Digest of the payload.
    pub digest: u64,
    /// Digest of the state machine's part of a command.
    pub command: Option<u64>,
    /// The command with its header, if the entry has one.
    pub payload: Option<Bytes>,
    /// The configuration, if the entry has one.
    pub membership: Option<Box<Membership>>,
    /// The version of a switch, and its first entry if that is not the next one.
    pub switch: Option<(Version, Option<Index>)>,
    /// The time of a command; zero for other entries.
    pub time_ms: u64,
    /// The event, if the entry has one. That of an edit is empty.
    pub event: Option<Box<Event>>,
}

/// Every entry that any node has written, with the term of the entry before it.
#[derive(Debug, Default)]
pub struct Logs(BTreeMap<LogId, (Term, Written)>);

impl Logs {
    pub fn get(&self, id: LogId) -> Option<&Written> {
        self.0.get(&id).map(|(_, written)| written)
    }
}

pub fn digest_of(payload: &Payload) -> u64 {
    match payload {
        Payload::Noop => 1,
        Payload::Command(bytes) => digest(bytes),
        Payload::Membership(membership) => {
            let mut hash = Fnv::default();
            for (mark, ids) in
                [(1, &membership.voters), (2, &membership.outgoing), (3, &membership.learners)]
            {
                hash.write_u64(mark);
                for id in ids {
                    hash.write_u64(id.0);
                }
            }
            hash.finish()
        }
    }
}

impl Written {
    fn of(payload: &Payload) -> Self {
        let (decoded, membership) = match payload {
            Payload::Noop => (None, None),
            Payload::Command(bytes) => (Command::decode(bytes), None),
            Payload::Membership(membership) => (None, Some(membership.clone())),
        };
        let decoded = decoded.as_ref();
        let event = decoded.and_then(Command::event);
        Self {
            digest: digest_of(payload),
            command: World::command(payload),
            payload: if let Payload::Command(bytes) = payload { Some(bytes.clone()) } else { None },
            membership,
            switch: decoded.filter(|it| it.kind == Kind::Switch).map(Command::switch),
            time_ms: decoded.map_or(0, |it| it.time_ms),
            event: event.map(|body| match Edit::decode(&body) {
                Some(_) => Box::default(),
                None => serde_json::from_slice(&body).expect("an event is JSON"),
            }),
        }
    }
}

impl World {
    pub(super) fn check_logs(&mut self, slot: usize, before: &Before, actions: &EntriesActions) {
        let Some(raft) = &mut self.slots[slot].raft else { return };
        let core = raft.entries.raft();
        let leads_on = core.role() == RoleName::Leader && before.core.led_term_of(core);
        let mut bases = actions.compact.iter().peekable();
        for (place, persist) in actions.persist.iter().enumerate() {
            while let Some((_, base)) = bases.next_if(|(after, _)| *after <= place) {
                raft.planned.compact(base);
            }
            if leads_on {
                assert_eq!(persist.truncate_from, None, "the leader in slot {slot} truncates");
            }
            let mut term_before = persist.append.first().map(|first| {
                let known = raft.planned.term_at(first.id.index.prev());
                known.expect("the entry before an append is known")
            });
            raft.planned.append(persist);
            for Entry { id, payload } in &persist.append {
                let written = (term_before.unwrap_or_default(), Written::of(payload));
                let known = self.invariants.logs.0.entry(*id).or_insert_with(|| written.clone());
                assert_eq!(*known, written, "slot {slot} writes another entry {id}");
                term_before = Some(id.term);
            }
        }
        bases.for_each(|(_, base)| raft.planned.compact(base));
    }
}
