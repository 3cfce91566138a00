//! Sends a snapshot to a peer that needs entries which are no longer in the log. Resumes
//! interrupted transfers.

use raft::consensus::{Envelope, Message, NodeId, SnapshotMeta, Term, Token};
use raft::peer::peer_contract::{SnapshotOffer, SnapshotPiece, SnapshotRefusal};
use raft::pipeline::digest_entries::EntriesEvent;
use raft::snapshots::storage::{SnapshotReader, StoredSnapshot};
use rand::RngExt;

use super::World;
use super::event::{Body, Event, SnapshotReply, SnapshotStep};
use super::queue::{SECOND, Time};

/// A step without an answer is retried after this time, from the offer.
const STEP: Time = 2 * SECOND;
/// A transfer without progress is given up after this time.
const TIMEOUT: Time = 35 * SECOND;
/// Delay before the core learns that a peer has refused the snapshot, or that the disk of the peer
/// is full.
const REFUSED_DELAY: Time = SECOND;
const DISK_FULL_DELAY: Time = 6 * SECOND;

/// A transfer to one peer.
pub struct Sending {
    term: Term,
    token: Token,
    snapshot: StoredSnapshot,
    file: SnapshotReader,
    /// Most bytes that the peer ever had, and when it reached them.
    progress: (u64, Time),
    attempt: u64,
    /// The transfer has failed. The core will be told after a pause.
    has_failed: bool,
}

impl World {
    /// Starts the transfer that the core has requested, unless it is in progress.
    pub fn begin_sending(
        &mut self,
        slot: usize,
        peer: NodeId,
        term: Term,
        token: Token,
        meta: &SnapshotMeta,
    ) {
        let now = self.now;
        let Some(raft) = &mut self.slots[slot].raft else { return };
        if raft.sendings.get(&peer).is_some_and(|sending| {
            sending.term == term && raft.local_snapshots.find(sending.snapshot.meta.last).is_some()
        }) {
            return;
        }
        let opened = raft.local_snapshots.find_or_newer(meta.last).and_then(|snapshot| {
            raft.local_snapshots.read(&snapshot).ok().map(|file| (snapshot, file))
        });
        let Some((snapshot, file)) = opened else {
            self.sending_failed(slot, peer);
            return self.end_if_failed(slot);
        };
        let attempt = self.rng.random();
        let progress = (0, now);
        let sending = Sending { term, token, snapshot, file, progress, attempt, has_failed: false };
        raft.sendings.insert(peer, sending);
        self.coverage.count("snapshot transfers started");
        self.offer(slot, peer);
    }

    fn offer(&mut self, slot: usize, peer: NodeId) {
        let Some(raft) = &mut self.slots[slot].raft else { return };
        let Some(sending) = raft.sendings.get_mut(&peer) else { return };
        sending.attempt += 1;
        let offer = SnapshotOffer {
            term: sending.term,
            id: sending.snapshot.id.0,
            meta: sending.snapshot.meta.clone(),
            bytes: sending.snapshot.bytes,
        };
        self.send_step(slot, peer, SnapshotStep::Offer(offer));
    }

    fn send_step(&mut self, slot: usize, peer: NodeId, step: SnapshotStep) {
        let process = self.raft_of(slot);
        let Some(raft) = &self.slots[slot].raft else { return };
        let Some(sending) = raft.sendings.get(&peer) else { return };
        let attempt = sending.attempt;
        self.at(STEP, Event::SendLate(process, peer, attempt));
        if let Some(&to) = self.places.get(&peer) {
            self.send(slot, to, Body::Snapshot(process.start, attempt, step));
        }
    }

    /// Handles a step without an answer: restarts from the offer, or gives up.
    pub fn sending_is_late(&mut self, slot: usize, peer: NodeId, attempt: u64) {
        let now = self.now;
        let Some(raft) = &mut self.slots[slot].raft else { return };
        let Some(sending) = raft.sendings.get(&peer) else { return };
        if sending.attempt != attempt {
            return;
        }
        if sending.has_failed || now - sending.progress.1 > TIMEOUT {
            return self.sending_failed(slot, peer);
        }
        self.coverage.count("snapshot transfers resumed");
        self.offer(slot, peer);
    }

    /// Gives up a transfer. The core is told after a pause, because an immediate retry would fail.
    fn give_up_sending(&mut self, slot: usize, peer: NodeId, pause: Time) {
        let process = self.raft_of(slot);
        let Some(raft) = &mut self.slots[slot].raft else { return };
        if let Some(sending) = raft.sendings.get_mut(&peer) {
            sending.attempt += 1;
            sending.has_failed = true;
            let attempt = sending.attempt;
            self.at(pause, Event::SendLate(process, peer, attempt));
        }
        self.end_if_failed(slot);
    }

    fn sending_failed(&mut self, slot: usize, peer: NodeId) {
        if let Some(raft) = &mut self.slots[slot].raft {
            raft.sendings.remove(&peer);
        }
        self.coverage.count("snapshot transfers that failed");
        self.send_to_entries(slot, EntriesEvent::SnapshotFailed(peer));
    }

    /// Handles the peer's answer to a step.
    pub fn on_transfer_reply(
        &mut self,
        slot: usize,
        peer: NodeId,
        attempt: u64,
        reply: &SnapshotReply,
    ) {
        let (now, node) = (self.now, self.slots[slot].node);
        let piece_bytes = self.rng.random_range(1..=4) * self.plan.piece_bytes;
        let Some(raft) = &mut self.slots[slot].raft else { return };
        let Some(sending) = raft.sendings.get_mut(&peer) else { return };
        if sending.attempt != attempt {
            return;
        }
        match reply {
            &SnapshotReply::Have(Ok(have)) if have <= sending.snapshot.bytes => {
                sending.attempt += 1;
                if have > sending.progress.0 {
                    sending.progress = (have, now);
                }
                self.next_piece(slot, peer, have, piece_bytes);
            }
            SnapshotReply::Have(Err(SnapshotRefusal::WrongOffset { .. })) => self.offer(slot, peer),
            SnapshotReply::Have(Err(SnapshotRefusal::Bad { .. })) => {
                drop(raft.local_snapshots.verify(&sending.snapshot));
                self.coverage.count("snapshots checked after a peer found damage");
                self.give_up_sending(slot, peer, REFUSED_DELAY);
            }
            SnapshotReply::Have(Err(SnapshotRefusal::NoRoom { .. })) => {
                self.give_up_sending(slot, peer, DISK_FULL_DELAY);
            }
            SnapshotReply::Have(Ok(_) | Err(_)) => {
                self.give_up_sending(slot, peer, REFUSED_DELAY);
            }
            SnapshotReply::Installed(reply) => {
                let token = sending.token;
                raft.sendings.remove(&peer);
                self.coverage.count("snapshot transfers finished");
                let body = Message::SnapshotResponse(reply.response);
                let answer = Envelope { from: peer, to: node, term: reply.term, token, body };
                self.send_to_entries(slot, EntriesEvent::PeerMessage(answer));
            }
        }
    }

    fn next_piece(&mut self, slot: usize, peer: NodeId, offset: u64, piece_bytes: usize) {
        let Some(raft) = &mut self.slots[slot].raft else { return };
        let Some(sending) = raft.sendings.get(&peer) else { return };
        let (term, id) = (sending.term, sending.snapshot.id.0);
        let step = if offset < sending.snapshot.bytes {
            match sending.file.read_at(offset, piece_bytes) {
                Ok(bytes) => SnapshotStep::Piece(SnapshotPiece { term, id, offset, bytes }),
                Err(_unreadable) => return self.give_up_sending(slot, peer, REFUSED_DELAY),
            }
        } else {
            SnapshotStep::Install(term, sending.snapshot.meta.clone())
        };
        self.send_step(slot, peer, step);
    }
}
