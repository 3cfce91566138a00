//! Messages between the raft cores of different nodes, and their greetings.

use raft::consensus::{AppendRequest, Envelope, Index, Message, NodeId};
use raft::membership::starts::Proof;
use raft::peer::peer_contract::{AppendEntries, InstallReply};
use raft::pipeline::digest_entries::{EntriesEvent, Greeted, Greeting, Heard, Turn};
use raft::pipeline::entries;
use rand::RngExt;
use tokio::sync::oneshot;
use tokio::sync::oneshot::error::TryRecvError;

use super::World;
use super::callers::Origin;
use super::event::{Body, Event, Packet, SnapshotReply};
use super::features::REBUILT_COPIES;
use super::queue::MS;
use super::raft_process::Asked;

impl World {
    /// Sends a core's request to a peer.
    pub fn ask_peer(&mut self, slot: usize, envelope: Envelope) {
        self.check_sent(slot, &envelope);
        let (start, peer) = (self.raft_of(slot).start, envelope.to);
        let Some(&to) = self.places.get(&peer) else { return };
        let sent = self.send(slot, to, Body::Ask(start, envelope));
        if !sent && self.rng.random_bool(0.3) {
            // The call or its connection has failed. The core may learn this later.
            let process = self.raft_of(slot);
            let delay = self.rng.random_range(20 * MS..4_000 * MS);
            let unreachable = Box::new(EntriesEvent::PeerUnreachable(peer));
            self.at(delay, Event::ToEntries(process, unreachable));
        }
    }

    /// Sends a message. Returns false if it is lost.
    pub fn send(&mut self, from: usize, to: usize, body: Body) -> bool {
        let [first, again] = self.network.deliver(from, to);
        // Any message can arrive twice, except forwarded requests and their answers: their
        // connection never duplicates.
        let may_double = !matches!(body, Body::Forward(..) | Body::Forwarded(..));
        if let Some(delay) = again.filter(|_| may_double) {
            let packet = Packet { from: Some(from), to, body: body.clone() };
            self.at(delay, Event::Packet(Box::new(packet)));
        }
        if let Some(delay) = first {
            self.at(delay, Event::Packet(Box::new(Packet { from: Some(from), to, body })));
        }
        first.is_some()
    }

    /// Delivers a message to its process.
    pub fn receive(&mut self, packet: Packet) {
        if let Body::Reply(client, attempt, reply) = packet.body {
            return self.on_reply(client, attempt, reply);
        }
        let slot = packet.to;
        let is_gossip = matches!(packet.body, Body::Datagram(_));
        let part = if is_gossip { super::Part::Member } else { super::Part::Raft };
        if let Some(until) = self.slots[slot].paused(part, self.now) {
            // A process that continues after a pause reads its connections in any order.
            let late = self.rng.random_range(0..2 * MS);
            return self.queue.push(until + late, Event::Packet(Box::new(packet)));
        }
        if let (Body::Datagram(datagram), Some(from)) = (&packet.body, packet.from) {
            return self.on_datagram(slot, from, datagram);
        }
        if self.slots[slot].raft.is_none() {
            return self.refuse_connection(slot, packet);
        }
        self.receive_for_raft(slot, packet);
    }

    fn receive_for_raft(&mut self, slot: usize, packet: Packet) {
        let start = self.slots[slot].starts[super::Part::Raft as usize];
        match (packet.body, packet.from) {
            (Body::Ask(asker, envelope), Some(from)) => {
                self.on_peer_request(slot, from, asker, envelope);
            }
            (Body::Answer(asker, envelope), _) if asker == start => {
                self.send_to_entries(slot, EntriesEvent::PeerMessage(envelope));
            }
            (Body::Forward(asker, number, call), Some(from)) => {
                self.serve(slot, Origin::Peer { slot: from, start: asker, number }, call);
            }
            (Body::Forwarded(asker, number, reply), _) if asker == start => {
                self.on_forward_reply(slot, number, reply);
            }
            (Body::Snapshot(asker, attempt, step), Some(from)) => {
                self.on_snapshot_step(slot, from, (asker, attempt), step);
            }
            (Body::SnapshotReply(asker, attempt, peer, reply), _) if asker == start => {
                self.on_transfer_reply(slot, peer, attempt, &reply);
            }
            (Body::Greet(asker, asked_ms, [peer, node], greeting), Some(from))
                if node == self.slots[slot].node =>
            {
                if let Some(ours) = self.greet(slot, peer, Some((*greeting, Turn::Later))) {
                    let answer = Body::Greeted(asker, asked_ms, node, Box::new(ours.greeting));
                    self.send(slot, from, answer);
                }
            }
            (Body::Greeted(asker, asked_ms, peer, greeting), _) if asker == start => {
                let ours = self.greet(slot, peer, Some((*greeting, Turn::Answer(asked_ms))));
                if ours.is_some_and(|ours| ours.greeting.is_refused) {
                    self.start_over(slot);
                }
            }
            (Body::Plea(node, plea), _) => self.hear_plea(slot, node, plea),
            (Body::Request(client, attempt, call), None) => {
                self.serve(slot, Origin::Client { client, attempt }, call);
            }
            _ => {}
        }
    }

    /// Sends a greeting to each member.
    pub fn greet_peers(&mut self, slot: usize) {
        let (process, node) = (self.raft_of(slot), self.slots[slot].node);
        let pause = self.rng.random_range(250 * MS..700 * MS);
        self.at(pause, Event::Greet(process));
        let Some(raft) = &self.slots[slot].raft else { return };
        for peer in raft.membership.members().into_iter().filter(|peer| *peer != node) {
            if let Some(&to) = self.places.get(&peer)
                && let Some(Greeted { greeting, steady_ms, .. }) = self.greet(slot, peer, None)
            {
                let body = Body::Greet(process.start, steady_ms, [node, peer], Box::new(greeting));
                self.send(slot, to, body);
            }
        }
    }

    /// Gives the first stage the greeting of a peer, if there is one. Returns its own.
    fn greet(
        &mut self,
        slot: usize,
        peer: NodeId,
        heard: Option<(Greeting, Turn)>,
    ) -> Option<Greeted> {
        let heard = heard
            .map(|(greeting, turn)| Box::new(Heard { greeting, turn, connection: <_>::default() }));
        let ours = self.ask_stage(slot, |reply| EntriesEvent::Greet { peer, heard, reply })?;
        if ours.greeting.findings.as_ref().is_some_and(|findings| findings.differs)
            && self.slots[slot].raft.as_mut()?.entries.result_news().difference.is_none()
        {
            self.check_difference(slot);
        }
        Some(ours)
    }

    /// Replaces a refused node by a new one, once the first stage allows it.
    fn start_over(&mut self, slot: usize) {
        let Some(condition) = self.ask_stage(slot, EntriesEvent::Condition) else { return };
        let what = match condition.refusal {
            Some(Proof::LeftBehind) => "nodes that started over for lack of a version",
            Some(Proof::Differs) => REBUILT_COPIES,
            other => panic!("slot {slot} is refused: {other:?}"),
        };
        self.nemesis.refused = Some(self.slots[slot].node);
        if condition.may_start_over {
            self.coverage.count(what);
            self.nemesis.has_hidden_a_loss |= self.atlas.damaged().is_some_and(|(other, node)| {
                other != slot && self.slots[other].node == node && !self.slots[other].needs_new_disk
            });
            self.replace(slot);
        }
    }

    /// A stopped process refuses connections. Its peers may notice this at once.
    fn refuse_connection(&mut self, slot: usize, packet: Packet) {
        match (packet.body, packet.from) {
            (Body::Ask(start, envelope), Some(from))
                if !self.network.is_cut(slot, from) && self.rng.random_bool(0.2) =>
            {
                let process = self.raft_of(from);
                if process.start == start {
                    let event = Box::new(EntriesEvent::PeerUnreachable(envelope.to));
                    self.at(MS, Event::ToEntries(process, event));
                }
            }
            (Body::Request(client, attempt, _), None) => {
                self.reply_to_client(client, attempt, super::event::Reply::NotLeader(None));
            }
            _ => {}
        }
    }

    fn on_peer_request(&mut self, slot: usize, from: usize, asker: u64, question: Envelope) {
        let here = &mut self.slots[slot];
        if question.to != here.node {
            // Another node runs here now. The handshake would reject the connection.
            return;
        }
        here.cluster = here.cluster.or(Some(super::CLUSTER));
        if matches!(question.body, Message::TimeoutNow) {
            return self.send_to_entries(slot, EntriesEvent::PeerMessage(question));
        }
        self.submit_peer_request(slot, from, asker, question, None);
    }

    /// Hands a request to the core. The answer goes back to the sender.
    pub fn submit_peer_request(
        &mut self,
        slot: usize,
        from: usize,
        asker: u64,
        question: Envelope,
        install: Option<u64>,
    ) {
        let token = question.token;
        let (reply, answer) = oneshot::channel();
        let question = if self.rng.random_bool(0.25) { through_wire(question) } else { question };
        let Some(raft) = &mut self.slots[slot].raft else { return };
        raft.asked.push(Asked { slot: from, start: asker, token, install, answer });
        self.send_to_entries(slot, EntriesEvent::PeerRequest { question, reply });
    }

    /// Sends all answers that are ready.
    pub fn answer_peers(&mut self, slot: usize) {
        let Some(raft) = &mut self.slots[slot].raft else { return };
        let mut ready = Vec::new();
        raft.asked.retain_mut(|asked| match asked.answer.try_recv() {
            Ok(answer) => {
                ready.push((asked.slot, asked.start, asked.token, asked.install, answer));
                false
            }
            Err(TryRecvError::Empty) => true,
            Err(TryRecvError::Closed) => false,
        });
        for (to, start, token, install, answer) in ready {
            self.check_sent(slot, &answer);
            let from = self.slots[slot].node;
            match (install, &answer.body) {
                (Some(attempt), Message::SnapshotResponse(response)) => {
                    let reply = InstallReply { term: answer.term, response: *response };
                    let reply = SnapshotReply::Installed(reply);
                    self.send(slot, to, Body::SnapshotReply(start, attempt, from, reply));
                }
                _ => {
                    self.send(slot, to, Body::Answer(start, Envelope { token, ..answer }));
                }
            }
        }
    }
}

/// Encodes and decodes an append request, as on a real connection.
fn through_wire(envelope: Envelope) -> Envelope {
    let Message::Append(request) = envelope.body else { return envelope };
    let AppendRequest { prev, entries, commit_index: Index(commit_index), read_seq, serves } =
        request;
    let (term, entries) = (envelope.term, entries::encode(&entries));
    let sent = AppendEntries { term, prev, commit_index, read_seq, entries, serves };
    let bytes = postcard::to_vec(&sent).expect("the append can be encoded");
    let AppendEntries { term, prev, commit_index, read_seq, entries, serves } =
        postcard::from_bytes(&bytes).expect("the append can be decoded");
    let entries = entries::decode(prev, &entries).expect("the entries can be decoded");
    let commit_index = Index(commit_index);
    let body = Message::Append(AppendRequest { prev, entries, commit_index, read_seq, serves });
    Envelope { term, body, ..envelope }
}
