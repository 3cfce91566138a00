//! A client grants, renews, revokes and forgets leases, and sets keys with a time to live.
//!
//! The committed log says at which entry each key must end. The first copy that gets to an entry is
//! compared with that, and `machines_agree` compares the others with the first.

use std::collections::BTreeMap;

use bytes::Bytes;
use protocol::etcd::messages::{
    CompactionRequest, LeaseGrantRequest, LeaseKeepAliveRequest, LeaseRevokeRequest, PutRequest,
};
use protocol::etcd::{LEVEL, Request};
use protocol::kv::command::Command as StoreCommand;
use protocol::level::PAUSES;
use raft::command::{Command, Kind};
use raft::consensus::Term;
use rand::RngExt;

use super::super::World;
use super::super::coverage::Coverage;
use super::super::invariants::One;
use super::super::queue::{SECOND, Time};
use crate::history::kv::text;

/// The client uses this many of its newest leases.
const HELD: i64 = 3;
/// An idle cluster ends all leases within this time. It allows for a log that is ahead of the clocks.
const END: Time = 20 * SECOND;

const EXPIRED: &str = "keys that ended with their lease";
const EXTENDED: &str = "leases that a new term kept alive";
const RENEWED: &str = "renewed leases";
pub(super) const COUNTERS: &[&str] = &[EXPIRED, EXTENDED, RENEWED];

/// The leases that the committed entries describe. Times are never set back, and lack the pauses.
#[derive(Default)]
pub(super) struct Leases {
    /// A key with a time to live has a negative id.
    live: BTreeMap<i64, Lease>,
    /// The entry that has set each key, and the one that has ended it.
    keys: BTreeMap<Bytes, (u64, Option<u64>)>,
    /// The last term with an event or a request for leases, and the time of its first one.
    term: (Term, u64),
    set_back_ms: u64,
    /// From the level of pauses on: their sum, and the time of the last event or request.
    pauses: Option<(u64, u64)>,
    has_level: bool,
    /// A copy was checked at this entry.
    checked: u64,
    /// The client's last lease, and the number of its last key.
    last: (i64, u64),
}

struct Lease {
    ttl_ms: u64,
    renewed_ms: u64,
    keys: Vec<Bytes>,
}

impl Leases {
    /// Follows a committed entry.
    pub(super) fn follow(&mut self, index: u64, one: &One, entry: &Command, seen: &mut Coverage) {
        self.has_level |= entry.kind == Kind::Level && entry.level() >= LEVEL;
        let command = StoreCommand::decode(&entry.body).ok();
        let command = command.filter(|it| entry.kind == Kind::Apply && it.level() >= LEVEL);
        let event = one.written.event.as_ref();
        self.set_back_ms += event.and_then(|event| event.back_ms).unwrap_or(0);
        if entry.kind == Kind::Level && entry.level() >= PAUSES {
            self.pauses.get_or_insert((0, self.term.1));
        }
        let mut now_ms = entry.time_ms + self.set_back_ms;
        if let Some((paused_ms, noted_ms)) = &mut self.pauses
            && (command.is_some() || event.is_some())
        {
            if let Some(until_ms) = event.and_then(|event| event.counted_until_ms) {
                let until_ms = (until_ms + self.set_back_ms).max(*noted_ms + *paused_ms);
                *paused_ms += now_ms.saturating_sub(until_ms);
            }
            now_ms = now_ms.saturating_sub(*paused_ms);
            *noted_ms = now_ms;
        }
        if self.term.0 != one.term && (command.is_some() || event.is_some()) {
            self.term = (one.term, now_ms);
        }
        if let Some(command) = command {
            self.execute(index, now_ms, &command, seen);
        } else if event.is_some() {
            self.expire(index, now_ms, seen);
        }
    }

    fn execute(&mut self, index: u64, now_ms: u64, command: &StoreCommand, seen: &mut Coverage) {
        let new = |ttl_ms| Lease { ttl_ms, renewed_ms: now_ms, keys: Vec::new() };
        if let StoreCommand::Transaction(operations) = command
            && let [_, StoreCommand::Expire { key, ttl_ms }] = &operations[..]
        {
            self.live.insert(-index.cast_signed(), new(*ttl_ms));
            self.put(index, key, -index.cast_signed());
        }
        let StoreCommand::Etcd(request) = command else { return };
        if let Request::Grant(grant) = &**request {
            self.live.insert(grant.id, new(grant.ttl.cast_unsigned() * 1_000));
        } else if let Request::Put(put) = &**request {
            self.put(index, &put.key, put.lease);
        } else if let Request::Revoke(revoke) = &**request {
            self.end(index, revoke.id);
        } else if let Request::KeepAlive(renewal) = &**request
            && let Some(lease) = self.live.get_mut(&renewal.id)
        {
            lease.renewed_ms = now_ms;
            seen.count(RENEWED);
        }
    }

    /// Without its lease, the key is refused: it ends where it begins.
    fn put(&mut self, index: u64, key: &Bytes, id: i64) {
        let lease = self.live.get_mut(&id);
        self.keys.insert(key.clone(), (index, lease.is_none().then_some(index)));
        if let Some(lease) = lease {
            lease.keys.push(key.clone());
        }
    }

    fn expire(&mut self, index: u64, now_ms: u64, seen: &mut Coverage) {
        let due = self.live.iter().filter(|(_, it)| it.renewed_ms + it.ttl_ms <= now_ms);
        for (id, ttl_ms) in due.map(|(id, it)| (*id, it.ttl_ms)).collect::<Vec<_>>() {
            // Nobody could renew a lease without a leader.
            if id > 0 && now_ms < self.term.1 + ttl_ms {
                seen.count(EXTENDED);
            } else if self.end(index, id) > 0 {
                seen.count(EXPIRED);
            }
        }
    }

    /// Returns the number of keys that end with the lease.
    fn end(&mut self, index: u64, id: i64) -> usize {
        let keys = self.live.remove(&id).map_or_default(|lease| lease.keys);
        for key in &keys {
            self.keys.get_mut(key).expect("the key was set").1 = Some(index);
        }
        keys.len()
    }
}

impl World {
    /// Sends the client's next two requests.
    pub(super) fn use_leases(&mut self) {
        if self.features.leases.has_level && !self.clients.stopped {
            for _ in 0..2 {
                let (slot, command) = (self.draw_slot(), self.draw_lease_command());
                let body = command.encode().expect("the command is short");
                self.submit_and_forget(slot, Kind::Apply, body);
            }
        }
    }

    fn draw_lease_command(&mut self) -> StoreCommand {
        let (rng, (newest, number)) = (&mut self.features.rng, &mut self.features.leases.last);
        *number += 1;
        let key = Bytes::from(format!("leased{number}"));
        let id = (*newest - rng.random_range(0..HELD)).max(1);
        let request: Request = match rng.random_range(0..20) {
            0..3 => {
                *newest += 1;
                LeaseGrantRequest { ttl: rng.random_range(1..=3), id: *newest }.into()
            }
            3..9 => PutRequest { key, lease: id, ..PutRequest::default() }.into(),
            9..15 => LeaseKeepAliveRequest { id }.into(),
            15 => LeaseRevokeRequest { id }.into(),
            // The history would make the snapshots large.
            16 => {
                let revision = self.invariants.committed.last().0.cast_signed() - 20;
                CompactionRequest { revision: revision.max(1) }.into()
            }
            _ => return StoreCommand::put_with_ttl(key, "".into(), rng.random_range(1..3_000)),
        };
        StoreCommand::Etcd(Box::new(request))
    }

    /// Checks the keys of a copy that is further than all others were.
    pub fn check_leased_keys(&mut self, slot: usize, applied: u64) {
        let leases = &mut self.features.leases;
        let Some(machine) = self.slots[slot].machine.as_ref().filter(|_| applied > leases.checked)
        else {
            return;
        };
        leases.checked = applied;
        leases.keys.retain(|key, (set_at, end)| {
            let (key, lives) = (text(key), end.is_none_or(|end| applied < end));
            assert!(
                *set_at > applied || machine.value(&key).is_some() == lives,
                "at entry {applied}, slot {slot} {} the key {key}. Its lease ends at {end:?}",
                if lives { "lacks" } else { "still has" }
            );
            lives
        });
    }

    /// Requires that an idle cluster ends all leases.
    pub fn check_leases_end(&mut self) {
        self.require("end of all leases", END, |world| world.features.leases.live.is_empty());
    }
}
