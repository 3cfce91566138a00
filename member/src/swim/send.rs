//! Sends messages, with piggybacked updates.

use std::net::SocketAddr;

use protocol::member::State;
use rand::RngExt;

use super::member::MemberId;
use super::message::{BodyWriter, Envelope, Message, Update};
use super::settings::{MAX_SYNC_DATAGRAMS, retransmits};
use super::table::Entry;
use super::{Datagram, Swim};
use crate::encryption::NONCE_BYTES;

impl Swim {
    /// Sends a message with as many updates as fit.
    pub(super) fn send(&mut self, to: MemberId, address: SocketAddr, message: Message) {
        let mut body = self.begin(Some(to), message);
        // Dead and left members do not pass updates on.
        if self.table.get(to).is_some_and(Entry::is_active) {
            let budget = retransmits(self.table.active_count());
            self.pending.fill(&mut body, budget);
        }
        self.transmit(address, body);
    }

    /// Sends the update about this member.
    pub(super) fn send_own_update(&mut self, to: MemberId, address: SocketAddr) {
        let mut body = self.begin(Some(to), Message::Gossip);
        body.push(&self.own_update());
        self.transmit(address, body);
    }

    /// Sends a join to `address`. With `to`, only that member answers.
    pub(super) fn send_join(&mut self, address: SocketAddr, to: Option<MemberId>) {
        if self.own.state != State::Left {
            let body = self.begin(to, Message::Join);
            self.transmit(address, body);
        }
    }

    /// Answers a join. A new member also gets updates about some other members. It gets the rest
    /// later, when members compare their views.
    pub(super) fn send_welcome(&mut self, to: MemberId, address: SocketAddr, is_new: bool) {
        let mut body = self.begin(Some(to), Message::Welcome);
        let most = if is_new { usize::MAX } else { 0 };
        let others =
            self.table.sample(&mut self.rng, most, |id, entry| id != to && entry.is_active());
        let known = others.iter().filter_map(|(id, _)| Some((*id, self.table.get(*id)?)));
        let mut updates = known.map(|(id, entry)| entry.update(id));
        while updates.next().is_some_and(|update| body.push(&update)) {}
        drop(updates);
        self.transmit(address, body);
    }

    /// Sends the view, in at most [`MAX_SYNC_DATAGRAMS`]. The next call continues where this one
    /// stopped.
    pub(super) fn send_view(&mut self, to: MemberId, address: SocketAddr, reply: bool) {
        let mut body = self.begin(Some(to), Message::Sync { reply });
        let mut bodies = Vec::new();
        let from = self.sync_cursor;
        for (id, entry) in self.table.iter_from(from) {
            let update = entry.update(id);
            if !body.push(&update) {
                bodies.push(body);
                body = self.begin(Some(to), Message::Sync { reply: false });
                if bodies.len() == MAX_SYNC_DATAGRAMS {
                    break;
                }
                body.push(&update);
            }
            self.sync_cursor = id;
        }
        if bodies.len() < MAX_SYNC_DATAGRAMS {
            bodies.push(body);
        }
        for body in bodies {
            self.transmit(address, body);
        }
    }

    /// Starts a body. If this member regards the receiver as suspect, dead or left, the body begins
    /// by saying so, and the receiver can refute it at once (Lifeguard's buddy system). A dead or
    /// left receiver also gets the update about this member: after a partition, each side regards
    /// the other as dead.
    fn begin(&self, to: Option<MemberId>, message: Message) -> BodyWriter {
        let envelope = Envelope { from: self.id, to, message };
        let mut body = BodyWriter::new(envelope, self.codec.max_body_bytes());
        let receiver = to.and_then(|id| Some((id, self.table.get(id)?)));
        if let Some((id, entry)) = receiver.filter(|(_, entry)| !entry.is_alive()) {
            body.push(&entry.state_update(id));
        }
        let introduces = match message {
            Message::Join | Message::Welcome | Message::Sync { .. } => true,
            Message::Ping { .. }
            | Message::Ack { .. }
            | Message::PingReq { .. }
            | Message::Nack { .. }
            | Message::Gossip
            | Message::SyncRequest { .. } => receiver.is_none_or(|(_, entry)| !entry.is_active()),
        };
        if introduces {
            body.push(&self.own_update());
        }
        body
    }

    fn transmit(&mut self, to: SocketAddr, body: BodyWriter) {
        let nonce: [u8; NONCE_BYTES] = self.rng.random();
        let bytes = self.codec.encode(&body.finish(), &nonce);
        self.output.send.push(Datagram { to, bytes });
    }

    pub(super) fn own_update(&self) -> Update {
        let profile = Some((self.own.incarnation, self.profile.clone()));
        Update { id: self.id, status: self.own, accuser: None, profile }
    }

    pub(super) fn next_seq(&mut self) -> u64 {
        self.last_seq += 1;
        self.last_seq
    }
}
