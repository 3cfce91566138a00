//! Handles received messages.

use std::net::SocketAddr;

use protocol::member::State;

use super::member::MemberId;
use super::message::{Envelope, Message, Update, decode_body};
use super::probe::Relay;
use super::table::Entry;
use super::{DropReason, Event, Swim};
use crate::codec::{DatagramError, cluster_of};

impl Swim {
    pub(super) fn receive(&mut self, now_ms: u64, address: SocketAddr, datagram: &[u8]) {
        match self.read(datagram) {
            Ok((envelope, updates)) => self.on_envelope(now_ms, address, envelope, updates),
            Err(reason) => {
                if let DropReason::Datagram(
                    DatagramError::Key | DatagramError::Plain | DatagramError::Version(_),
                ) = reason
                {
                    self.on_unreadable(now_ms, address, cluster_of(datagram));
                }
                self.output.events.push(Event::Dropped { from: address, reason });
            }
        }
    }

    /// Handles a datagram with another key or version.
    ///
    /// A member without a cluster must detect an existing one; otherwise its `raft` creates a
    /// second cluster. The new member sends `Join`. A member of the existing cluster cannot read it
    /// and answers with its own `Join`. The header of this answer contains the cluster id.
    fn on_unreadable(&mut self, now_ms: u64, address: SocketAddr, theirs: Option<u128>) {
        match (self.codec.cluster, theirs) {
            (None, Some(_)) if self.unreadable_cluster != theirs => {
                self.unreadable_cluster = theirs;
                self.view_version += 1;
            }
            (Some(_), None) if self.timers.may_join_unknown(now_ms) => {
                self.send_join(address, None);
            }
            (Some(_) | None, _) => {}
        }
    }

    fn read(&self, datagram: &[u8]) -> Result<(Envelope, Vec<Update>), DropReason> {
        Ok(decode_body(&self.codec.decode(datagram)?)?)
    }

    fn on_envelope(
        &mut self,
        now_ms: u64,
        address: SocketAddr,
        envelope: Envelope,
        updates: Vec<Update>,
    ) {
        let Envelope { from, to, message } = envelope;
        // A seed can be the address of this member.
        if from == self.id {
            return;
        }
        // The message is for a member that had this address before.
        if to.is_some_and(|id| id != self.id) {
            self.join_unknown(now_ms, from, address);
            return;
        }
        let accused = updates.first().is_some_and(|first| self.is_accusation(first));
        let before = self.table.get(from).map(|entry| entry.status);
        for update in updates {
            self.apply(now_ms, update);
        }
        let after = self.table.get(from).map(|entry| entry.status);
        if accused && before.is_some() {
            self.send_own_update(from, address);
        }
        self.on_message(now_ms, from, address, message, before != after);
    }

    /// Returns true if the first update reports this member as suspect, dead or left. An outdated
    /// report causes no new refutation, so the caller sends the current state directly.
    fn is_accusation(&self, first: &Update) -> bool {
        first.id == self.id && first.status.state != State::Alive && first.status != self.own
    }

    fn on_message(
        &mut self,
        now_ms: u64,
        from: MemberId,
        address: SocketAddr,
        message: Message,
        is_new: bool,
    ) {
        match message {
            Message::Ping { seq } => self.on_ping(now_ms, from, address, seq),
            Message::Ack { seq } => self.on_ack(from, seq),
            Message::PingReq { seq, target } => {
                self.on_ping_req(now_ms, from, address, seq, target);
            }
            Message::Nack { seq } => self.on_nack(from, seq),
            Message::Join => self.send_welcome(from, address, is_new),
            Message::Welcome => self.on_welcome(now_ms),
            Message::Gossip => {}
            Message::SyncRequest { digest } => self.on_sync_request(from, address, digest),
            Message::Sync { reply } => self.on_sync(from, address, reply),
        }
    }

    fn on_ping(&mut self, now_ms: u64, from: MemberId, address: SocketAddr, seq: u64) {
        self.send(from, address, Message::Ack { seq });
        self.join_unknown(now_ms, from, address);
    }

    /// Joins an unknown sender. After a restart of this member, other members still know it.
    fn join_unknown(&mut self, now_ms: u64, sender: MemberId, address: SocketAddr) {
        if self.table.get(sender).is_none() && self.timers.may_join_unknown(now_ms) {
            self.send_join(address, Some(sender));
        }
    }

    fn on_ack(&mut self, from: MemberId, seq: u64) {
        if self.probe.as_ref().is_some_and(|probe| probe.is_answered_by(seq, from)) {
            self.probe = None;
            self.health.improve();
        } else if let Some(relay) = self.relays.on_ack(seq) {
            let message = Message::Ack { seq: relay.requester_seq };
            self.send(relay.requester, relay.address, message);
        }
    }

    fn on_ping_req(
        &mut self,
        now_ms: u64,
        requester: MemberId,
        address: SocketAddr,
        requester_seq: u64,
        target: MemberId,
    ) {
        if self.table.get(requester).is_none() {
            return;
        }
        let Some(target_address) = self.table.get(target).map(Entry::address) else {
            self.send(requester, address, Message::Nack { seq: requester_seq });
            return;
        };
        let seq = self.next_seq();
        let longest_ms = self.settings.probe_interval_ms * u64::from(self.settings.health_max + 1);
        let relay = Relay {
            requester,
            address,
            requester_seq,
            nack_at_ms: now_ms + self.settings.probe_timeout_ms * 4 / 5,
            expires_ms: now_ms + longest_ms,
        };
        self.relays.insert(seq, relay);
        self.send(target, target_address, Message::Ping { seq });
    }

    fn on_nack(&mut self, from: MemberId, seq: u64) {
        if let Some(probe) = &mut self.probe {
            probe.on_nack(seq, from);
        }
    }

    /// `Welcome` names only some members. A sync soon returns the others.
    fn on_welcome(&mut self, now_ms: u64) {
        if self.timers.is_first_welcome() {
            self.timers.sync_soon(now_ms, &mut self.rng);
        }
    }

    fn on_sync_request(&mut self, from: MemberId, address: SocketAddr, digest: u64) {
        let same = self.table.digest(self.id, self.own) == digest;
        if !same && self.table.get(from).is_some() && self.timers.may_answer_sync() {
            self.send_view(from, address, true);
        }
    }

    fn on_sync(&mut self, from: MemberId, address: SocketAddr, reply: bool) {
        if reply && self.table.get(from).is_some() && self.timers.may_answer_sync() {
            self.send_view(from, address, false);
        }
    }
}

#[cfg(test)]
mod tests {
    use protocol::member::Tags;

    use super::*;
    use crate::encryption::{Key, KeyRing};
    use crate::swim::{Incarnation, Profile, Settings, Start};

    fn member(id: u64, cluster: Option<u128>, keys: &[u8]) -> (SocketAddr, Swim) {
        let address = SocketAddr::from(([10, 0, 0, 1], u16::try_from(id).unwrap()));
        let tags = Tags { cluster, ..Tags::default() };
        let start = Start {
            id: MemberId(id),
            incarnation: Incarnation(1),
            profile: Profile { name: String::new(), address, tags },
            keys: KeyRing::new(keys.iter().map(|byte| Key::new(&[*byte; 32]))),
            settings: Settings::default(),
            seed: [0; 32],
            now_ms: 0,
        };
        (address, Swim::new(start))
    }

    #[test]
    fn new_member_detects_unreadable_cluster() {
        for (ours, theirs, version) in
            [(&[1][..], &[][..], 1), (&[], &[1], 1), (&[1], &[2], 1), (&[], &[], 2)]
        {
            let of_version = |mut datagram: Vec<u8>| {
                datagram[2] = version;
                datagram
            };
            let (newcomer_address, mut newcomer) = member(1, None, ours);
            let (address, mut settled) = member(2, Some(7), theirs);
            let join = of_version(newcomer.join(address).send.remove(0).bytes);
            let answer = settled.handle(0, newcomer_address, &join).send;
            let [answer] = &answer[..] else { panic!("one answer: {answer:?}") };
            assert_eq!(answer.to, newcomer_address);
            let view_version = newcomer.view_version();
            let end = newcomer.handle(0, address, &of_version(answer.bytes.clone())).send;
            assert_eq!(end, [], "no endless exchange");
            assert_eq!(newcomer.unreadable_cluster(), Some(7));
            assert_ne!(newcomer.view_version(), view_version, "raft is told");
        }
    }
}
