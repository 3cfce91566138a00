//! Checks the Log Matching property (Raft paper, §5.3): logs with the same index and term hold the
//! same entry there, and the same one before it. Also checks that a leader never truncates its own
//! log.

use std::collections::BTreeMap;
use std::hash::Hasher;

use protocol::machine::versions::Version;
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
    /// The configuration, if the entry has one.
    pub membership: Option<Box<Membership>>,
    /// The version of a switch, and its first entry if that is not the next one.
    pub switch: Option<(Version, Option<Index>)>,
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

fn switch_in(payload: &Payload) -> Option<(Version, Option<Index>)> {
    let Payload::Command(bytes) = payload else { return None };
    Command::decode(bytes).filter(|command| command.kind == Kind::Switch).map(|it| it.switch())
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
                let membership = match payload {
                    Payload::Membership(membership) => Some(membership.clone()),
                    Payload::Noop | Payload::Command(_) => None,
                };
                let (command, switch) = (Self::command(payload), switch_in(payload));
                let written = Written { digest: digest_of(payload), command, membership, switch };
                let written = (term_before.unwrap_or_default(), written);
                let known = self.invariants.logs.0.entry(*id).or_insert_with(|| written.clone());
                assert_eq!(*known, written, "slot {slot} writes another entry {id}");
                term_before = Some(id.term);
            }
        }
        bases.for_each(|(_, base)| raft.planned.compact(base));
    }
}
