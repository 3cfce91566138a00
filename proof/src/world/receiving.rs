//! Receives snapshots from the leader. At most one transfer is active; a newer leader replaces an
//! older one.

use raft::consensus::{Envelope, Message, NodeId, Term, Token, check_snapshot};
use raft::peer::peer_contract::{SnapshotOffer, SnapshotPiece, SnapshotRefusal};
use raft::pipeline::digest_entries::EntriesEvent;
use raft::session::SessionTable;
use raft::snapshots::storage::{IncomingSnapshot, SnapshotId, StoredSnapshot};

use super::World;
use super::event::{Body, SnapshotReply, SnapshotStep};

/// Number of bytes received so far.
type Have = Result<u64, SnapshotRefusal>;

/// The transfer in progress.
pub struct Reception {
    from: NodeId,
    term: Term,
    offered: StoredSnapshot,
    file: IncomingSnapshot,
}

impl World {
    /// Handles a step of a transfer.
    pub fn on_snapshot_step(
        &mut self,
        slot: usize,
        from: usize,
        (start, attempt): (u64, u64),
        step: SnapshotStep,
    ) {
        let (peer, node) = (self.slots[from].node, self.slots[slot].node);
        let answer = match step {
            SnapshotStep::Offer(offer) => self.on_offer(slot, peer, offer),
            SnapshotStep::Piece(piece) => self.on_snapshot_piece(slot, peer, piece),
            SnapshotStep::Install(term, meta) => {
                let (body, token) = (Message::InstallSnapshot(meta), Token::default());
                let question = Envelope { from: peer, to: node, term, token, body };
                return self.submit_peer_request(slot, from, start, question, Some(attempt));
            }
        };
        if self.slots[slot].disk.is_dead() {
            return self.cut_power(slot);
        }
        let reply = SnapshotReply::Have(answer);
        self.send(slot, from, Body::SnapshotReply(start, attempt, node, reply));
        self.end_if_failed(slot);
    }

    fn on_offer(&mut self, slot: usize, from: NodeId, offer: SnapshotOffer) -> Have {
        let raft = self.slots[slot].raft.as_mut().ok_or(SnapshotRefusal::Superseded)?;
        if raft.reception.as_ref().is_some_and(|reception| reception.term > offer.term) {
            return Err(SnapshotRefusal::Superseded);
        }
        let SnapshotOffer { term, id, meta, bytes } = offer;
        if let Err(reason) = check_snapshot(&meta, term) {
            return Err(SnapshotRefusal::Bad { reason: reason.to_owned() });
        }
        let offered = StoredSnapshot { id: SnapshotId(id), meta, bytes };
        if let Some(reception) = raft.reception.as_mut().filter(|known| known.offered == offered) {
            (reception.from, reception.term) = (from, term);
            return Ok(reception.file.offset());
        }
        raft.reception = None;
        let newest = raft.store.newest();
        if let Some(ours) = newest.filter(|ours| ours.meta.last.index >= offered.meta.last.index) {
            self.announce(slot, &ours)?;
            return Ok(bytes);
        }
        let file = raft
            .store
            .receive(&offered, super::CLUSTER)
            .map_err(|error| SnapshotRefusal::from(&error))?;
        let have = file.offset();
        if have > 0 {
            self.coverage.count("snapshot transfers resumed after a restart");
        }
        raft.reception = Some(Reception { from, term, offered, file });
        if have == bytes { self.finish_reception(slot) } else { Ok(have) }
    }

    fn on_snapshot_piece(&mut self, slot: usize, from: NodeId, piece: SnapshotPiece) -> Have {
        let raft = self.slots[slot].raft.as_mut().ok_or(SnapshotRefusal::Superseded)?;
        let SnapshotPiece { term, id, offset, bytes } = piece;
        let reception = raft.reception.as_mut().filter(|reception| {
            (reception.from, reception.term, reception.offered.id.0) == (from, term, id)
        });
        let reception = reception.ok_or(SnapshotRefusal::Superseded)?;
        let have = reception.file.offset();
        if offset != have {
            let is_known = offset < have && offset + bytes.len() as u64 <= have;
            return if is_known {
                Ok(have)
            } else {
                Err(SnapshotRefusal::WrongOffset { have, got: offset })
            };
        }
        let whole = reception.offered.bytes;
        match reception.file.push(offset, &bytes) {
            Ok(have) if have < whole => Ok(have),
            Ok(_) => self.finish_reception(slot),
            Err(error) => {
                raft.reception = None;
                Err(SnapshotRefusal::from(&error))
            }
        }
    }

    fn finish_reception(&mut self, slot: usize) -> Have {
        let raft = self.slots[slot].raft.as_mut().ok_or(SnapshotRefusal::Superseded)?;
        let reception = raft.reception.take().ok_or(SnapshotRefusal::Superseded)?;
        let Reception { offered, file, .. } = reception;
        let session_table = file.session_table().map_err(|error| SnapshotRefusal::from(&error))?;
        if let Err(error) = SessionTable::beside(&offered.meta, &session_table) {
            file.discard();
            return Err(SnapshotRefusal::Bad { reason: error.to_string() });
        }
        let stored = file.finish().map_err(|error| SnapshotRefusal::from(&error))?;
        self.announce(slot, &stored)?;
        Ok(stored.bytes)
    }

    /// Hands a durable snapshot and its session table to the core.
    fn announce(&mut self, slot: usize, ours: &StoredSnapshot) -> Result<(), SnapshotRefusal> {
        let raft = self.slots[slot].raft.as_mut().ok_or(SnapshotRefusal::Superseded)?;
        let bytes = raft
            .local_snapshots
            .session_table(ours)
            .map_err(|error| SnapshotRefusal::from(&error))?;
        let session_table = SessionTable::beside(&ours.meta, &bytes)
            .map_err(|error| SnapshotRefusal::Bad { reason: error.to_string() })?;
        let meta = ours.meta.clone();
        self.check_described(&meta);
        let here = &mut self.slots[slot];
        here.snapshot = here.snapshot.max(meta.last);
        self.send_to_entries(
            slot,
            EntriesEvent::SnapshotReceived { meta, session_table: Box::new(session_table) },
        );
        Ok(())
    }
}
