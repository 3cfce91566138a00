//! Leases, and keys with a time to live. Such a key has a lease of its own, which ends with it.
//!
//! Leases end only at [events](protocol::machine::agenda), so that their deletions have a revision of
//! their own. Each lease has a *check* at or before its deadline. A keep-alive or a new term moves the
//! deadline and leaves the check, which then moves itself.
//!
//! Leases have a time of their own. It never goes back, and it stands still while the cluster's time
//! steps ahead, or passes without a leader.

use bytes::Bytes;
use protocol::etcd::Refusal;
use protocol::etcd::messages::{
    LeaseGrantRequest, LeaseLeasesResponse, LeaseResponse, LeaseStatus, LeaseTimeToLiveRequest,
    LeaseTimeToLiveResponse,
};
use protocol::machine::agenda::Event;
use protocol::machine::entries::EntryHeader;
use serde::{Deserialize, Serialize};

use super::batch::{Batch, Stop};
use super::own;
use super::stored::Record;
use crate::machine::MachineError;

/// Most checks at one event. The next event follows at once.
const MAX_CHECKS: usize = 1024;
/// After this many deleted keys, further leases wait for that event.
const MAX_KEYS: usize = 10_000;
/// So do they after this many deleted bytes (8 MiB), from level 7 on.
const MAX_BYTES: usize = 8 << 20;
/// Only an entry keeps the time that has counted. Without one, each restart would take it back.
const NOTE_EVERY_MS: u64 = 60_000;
/// After an election, clients have this long to find the new leader, unless their lease is shorter.
const GRACE_MS: u64 = 60_000;

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
struct Lease {
    ttl_ms: u64,
    renewed_ms: u64,
    check_ms: u64,
    /// It is the time to live of one key. A new term does not extend it: nobody renews it.
    is_of_one_key: bool,
}

fn lease_key(id: i64) -> Bytes {
    own::key(own::LEASES, &[id.cast_unsigned()], &[1])
}

fn member_key(id: i64, key: &[u8]) -> Bytes {
    own::key(own::LEASES, &[id.cast_unsigned()], &[&[0], key].concat())
}

fn check_key(check_ms: u64, id: i64) -> Bytes {
    own::key(own::CHECKS, &[check_ms, id.cast_unsigned()], &[])
}

fn in_seconds(ms: u64) -> i64 {
    (ms / 1000).cast_signed()
}

impl Batch<'_> {
    /// Returns when the store needs an event, by the cluster's time. `term` is the last applied one.
    pub(super) fn wake_at_ms(&self, term: u64) -> Option<u64> {
        let own::Ledger { next_check_ms, retention, pauses, .. } = self.ledger;
        let note_ms = retention.map_or(u64::MAX, |_| pauses.noted_ms.saturating_add(NOTE_EVERY_MS));
        let check_ms = next_check_ms?.min(note_ms).saturating_add(pauses.total_ms);
        let check_ms = check_ms.saturating_sub(self.ledger.set_back_ms);
        // The time after an election must begin now, not at the old deadline.
        Some(if term == self.ledger.term { check_ms } else { 0 })
    }

    /// Converts the cluster's time to that of the leases.
    fn of_leases(&self, time_ms: u64) -> u64 {
        time_ms.saturating_add(self.ledger.set_back_ms).saturating_sub(self.ledger.pauses.total_ms)
    }

    pub(super) fn note_time(&mut self, header: &EntryHeader) {
        self.entry.now_ms = self.of_leases(header.time_ms);
        self.ledger.pauses.noted_ms = self.entry.now_ms;
        if self.ledger.term != header.term {
            (self.ledger.term, self.ledger.term_began_ms) = (header.term, self.entry.now_ms);
        }
    }

    /// Ends the leases that are due.
    pub(super) fn pass_time(
        &mut self,
        header: &EntryHeader,
        event: &Event,
    ) -> Result<(), MachineError> {
        let back_ms = event.back_ms.unwrap_or_default();
        self.ledger.set_back_ms = self.ledger.set_back_ms.saturating_add(back_ms);
        if let Some(until_ms) = event.counted_until_ms.filter(|_| self.ledger.retention.is_some()) {
            let until_ms = self.of_leases(until_ms).max(self.ledger.pauses.noted_ms);
            let pause_ms = self.of_leases(header.time_ms).saturating_sub(until_ms);
            self.ledger.pauses.total_ms = self.ledger.pauses.total_ms.saturating_add(pause_ms);
        }
        self.note_time(header);
        let now_ms = self.entry.now_ms;
        let Some(from_ms) = self.ledger.next_check_ms.filter(|at_ms| *at_ms <= now_ms) else {
            return Ok(());
        };
        let (mut due, mut next_check_ms) = (Vec::new(), None);
        for pair in self.own_records(&check_key(from_ms, 0), own::KIND_BYTES) {
            let Some([check_ms, id]) = own::numbers(own::CHECKS, &pair?.0) else { break };
            if check_ms > now_ms || due.len() == MAX_CHECKS {
                next_check_ms = Some(check_ms);
                break;
            }
            due.push(id.cast_signed());
        }
        self.ledger.next_check_ms = next_check_ms;
        for id in due {
            let lease = self.lease(id)?.ok_or_else(|| own::damaged("a check has no lease"))?;
            let has_room = self.entry.touched_keys < MAX_KEYS
                && (self.entry.touched_bytes < MAX_BYTES || self.ledger.retention.is_none());
            if self.deadline_ms(&lease) <= now_ms && has_room {
                self.end_lease(id, &lease)?;
            } else {
                self.write_own(check_key(lease.check_ms, id), None);
                self.schedule(id, lease);
            }
        }
        Ok(())
    }

    fn deadline_ms(&self, lease: &Lease) -> u64 {
        let Lease { ttl_ms, renewed_ms, is_of_one_key, .. } = *lease;
        let own::Ledger { term_began_ms, retention, pauses, .. } = self.ledger;
        if is_of_one_key {
            return renewed_ms.saturating_add(ttl_ms);
        }
        let full_from_ms = if retention.is_some() { pauses.full_from_ms } else { term_began_ms };
        let after_election_ms = term_began_ms.saturating_add(ttl_ms.min(GRACE_MS));
        renewed_ms.max(full_from_ms).saturating_add(ttl_ms).max(after_election_ms)
    }

    fn lease(&self, id: i64) -> Result<Option<Lease>, MachineError> {
        self.get(&lease_key(id))?.map(|found| own::decode(&found.value)).transpose()
    }

    /// Stores a lease, with a check at its deadline.
    fn schedule(&mut self, id: i64, lease: Lease) {
        let check_ms = self.deadline_ms(&lease);
        self.write_own(check_key(check_ms, id), Some(Bytes::new()));
        self.write_own(lease_key(id), Some(own::encode(&Lease { check_ms, ..lease })));
        self.ledger.next_check_ms =
            Some(self.ledger.next_check_ms.unwrap_or(check_ms).min(check_ms));
    }

    /// An id of 0 asks for a new one.
    fn begin_lease(
        &mut self,
        mut id: i64,
        ttl_ms: u64,
        is_of_one_key: bool,
    ) -> Result<i64, MachineError> {
        // An odd factor gives each index another number, far from the ids that people choose.
        let mut drawn = self.index.wrapping_mul(0x9e37_79b9_7f4a_7c15);
        while id == 0 || self.lease(id)?.is_some() {
            id = drawn.cast_signed() & i64::MAX;
            drawn = drawn.wrapping_add(1);
        }
        self.schedule(
            id,
            Lease { ttl_ms, renewed_ms: self.entry.now_ms, check_ms: 0, is_of_one_key },
        );
        Ok(id)
    }

    fn end_lease(&mut self, id: i64, lease: &Lease) -> Result<(), MachineError> {
        for key in self.keys_of(id).collect::<Result<Vec<_>, _>>()? {
            let before = self.get(&key)?;
            self.change(key, before, None)?;
        }
        self.remove_lease(id, lease);
        Ok(())
    }

    fn remove_lease(&mut self, id: i64, lease: &Lease) {
        self.write_own(check_key(lease.check_ms, id), None);
        self.write_own(lease_key(id), None);
    }

    fn keys_of(&self, id: i64) -> impl Iterator<Item = Result<Bytes, MachineError>> {
        let prefix = member_key(id, &[]);
        let members = self.own_records(&prefix, prefix.len());
        members.map(move |pair| pair.map(|(key, _)| key.slice(prefix.len()..)))
    }

    /// Moves a key from one lease to another. 0 is none.
    pub(super) fn move_key(&mut self, key: &[u8], from: i64, to: i64) -> Result<(), MachineError> {
        if from != to && from != 0 {
            self.write_own(member_key(from, key), None);
            if let Some(lease) = self.lease(from)?.filter(|lease| lease.is_of_one_key) {
                self.remove_lease(from, &lease);
            }
        }
        if from != to && to != 0 {
            self.write_own(member_key(to, key), Some(Bytes::new()));
        }
        Ok(())
    }

    /// Checks that a key with the lease `present` may get this one.
    pub(super) fn require_lease(&self, id: i64, present: i64) -> Result<(), Stop> {
        let exists =
            id == 0 || id == present || self.lease(id)?.is_some_and(|it| !it.is_of_one_key);
        if exists { Ok(()) } else { Err(Refusal::LeaseNotFound.into()) }
    }

    pub(super) fn expire(
        &mut self,
        key: Bytes,
        before: Record,
        ttl_ms: u64,
    ) -> Result<(), MachineError> {
        let after = (before.value.clone(), self.begin_lease(0, ttl_ms, true)?);
        self.change(key, Some(before), Some(after))
    }

    pub(super) fn grant(&mut self, request: &LeaseGrantRequest) -> Result<LeaseResponse, Stop> {
        if self.lease(request.id)?.is_some() {
            return Err(Refusal::LeaseExists.into());
        }
        let ttl = request.ttl.max(1);
        let id = self.begin_lease(request.id, ttl.cast_unsigned() * 1000, false)?;
        Ok(LeaseResponse { header: self.header(), id, ttl })
    }

    pub(super) fn revoke(&mut self, id: i64) -> Result<(), Stop> {
        let lease = self.lease(id)?.ok_or(Refusal::LeaseNotFound)?;
        Ok(self.end_lease(id, &lease)?)
    }

    /// The answer for a lease that is gone has no time.
    pub(super) fn keep_alive(&mut self, id: i64) -> Result<LeaseResponse, MachineError> {
        let lease = self.lease(id)?;
        if let Some(lease) = lease {
            let renewed = Lease { renewed_ms: self.entry.now_ms, ..lease };
            self.write_own(lease_key(id), Some(own::encode(&renewed)));
        }
        let ttl = lease.map_or(0, |lease| in_seconds(lease.ttl_ms).max(1));
        Ok(LeaseResponse { header: self.header(), id, ttl })
    }

    pub(super) fn time_to_live(
        &self,
        request: &LeaseTimeToLiveRequest,
    ) -> Result<LeaseTimeToLiveResponse, Stop> {
        let (header, id) = (self.header(), request.id);
        let mut answer = LeaseTimeToLiveResponse { header, id, ttl: -1, ..Default::default() };
        let Some(lease) = self.lease(id)? else { return Ok(answer) };
        answer.ttl = in_seconds(self.deadline_ms(&lease).saturating_sub(self.entry.now_ms));
        answer.granted_ttl = in_seconds(lease.ttl_ms).max(1);
        for key in request.keys.then(|| self.keys_of(id)).into_iter().flatten() {
            let key = key?;
            self.count_read(key.len())?;
            answer.keys.push(key);
        }
        Ok(answer)
    }

    /// As in etcd, the lease that ends first comes first.
    pub(super) fn leases(&self) -> Result<LeaseLeasesResponse, Stop> {
        let mut leases = Vec::new();
        for pair in self.own_records(&own::key(own::LEASES, &[], &[]), own::KIND_BYTES) {
            let (key, record) = pair?;
            let Some([id]) = own::numbers(own::LEASES, &key) else { break };
            self.count_read(key.len())?;
            if !record.value.is_empty() {
                leases.push((self.deadline_ms(&own::decode(&record.value)?), id.cast_signed()));
            }
        }
        if self.semantics.lists_leases_by_end {
            leases.sort_by_key(|(deadline_ms, _)| *deadline_ms);
        }
        let leases = leases.into_iter().map(|(_, id)| LeaseStatus { id }).collect();
        Ok(LeaseLeasesResponse { header: self.header(), leases })
    }
}
