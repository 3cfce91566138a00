//! Handles requests of clients, of peers and of the node itself. Forwards them to the leader if
//! needed.

use bytes::Bytes;
use protocol::client::{Outcome, SubmitError};
use raft::command::Kind;
use raft::consensus::{Index, NodeId};
use raft::peer::peer_contract::LeaveAnswer;
use raft::pipeline::backlog::Backlog;
use raft::pipeline::digest_entries::{EntriesEvent, Mark, Submission};
use raft::pipeline::{QueryOutcome, StageError, SubmitOutcome};
use tokio::sync::oneshot;
use tokio::sync::oneshot::error::TryRecvError;

use super::World;
use super::event::{Body, Call, Event, Packet, Reply};
use super::plan::PlantedBug;
use super::queue::Time;

/// Origin of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Origin {
    Client {
        /// Index of the client.
        client: usize,
        /// Attempt number of the client.
        attempt: u64,
    },
    /// A client whose read of a known age has become linearizable.
    RecentRead {
        /// Index of the client.
        client: usize,
        /// Attempt number of the client.
        attempt: u64,
        /// Steady clock of this node when the read arrived.
        steady_ms: u64,
    },
    /// A peer that forwarded the request.
    Peer {
        /// Slot of the peer.
        slot: usize,
        /// Start number of the peer's raft process.
        start: u64,
        /// The peer's number for the request.
        number: u64,
    },
    /// This node, to leave the cluster.
    LeaveTask,
    /// Nobody waits for the answer.
    Nobody,
}

/// A request that waits for the answer of a stage.
#[derive(Debug)]
pub struct Caller {
    origin: Origin,
    call: Call,
    pending: Pending,
}

#[derive(Debug)]
enum Pending {
    Submit(oneshot::Receiver<SubmitOutcome>),
    Query(oneshot::Receiver<QueryOutcome>),
    /// A read from the copy of this node, which was current at this time or later.
    Copy(Time, oneshot::Receiver<QueryOutcome>),
    Leave(oneshot::Receiver<Result<LeaveAnswer, Option<NodeId>>>),
}

impl World {
    /// Hands a request to the first stage.
    pub fn serve(&mut self, slot: usize, origin: Origin, call: Call) {
        let timeout_ticks = self.plan.timeout_ticks;
        if self.plan.plant == Some(PlantedBug::ReadWithoutAsking)
            && let (Call::Query(query), Origin::Client { client, attempt }) = (&call, origin)
        {
            return self.read_without_asking(slot, client, attempt, query);
        }
        let (event, pending) = match call.clone() {
            Call::Submit { kind, session, sequence, acked_below, body } => {
                let (reply, answer) = oneshot::channel();
                let submission = Submission {
                    kind,
                    session,
                    sequence,
                    acked_below,
                    body,
                    caller: None,
                    timeout_ticks,
                    reply,
                };
                (EntriesEvent::Submit(submission), Pending::Submit(answer))
            }
            Call::Query(query) => {
                let (reply, answer) = oneshot::channel();
                let backlog = Backlog::default();
                let event = EntriesEvent::Query { query, timeout_ticks, backlog, reply };
                (event, Pending::Query(answer))
            }
            Call::Recent(query, max_stale_ms) => {
                return self.serve_recent(slot, origin, query, max_stale_ms);
            }
            Call::Leave(node) => {
                let (reply, answer) = oneshot::channel();
                (EntriesEvent::Leave { node, reply }, Pending::Leave(answer))
            }
        };
        let Some(raft) = &mut self.slots[slot].raft else { return };
        raft.callers.push(Caller { origin, call, pending });
        self.send_to_entries(slot, event);
    }

    /// Lets the copy of this node answer, once it has applied `index`.
    pub fn read_copy(&mut self, slot: usize, origin: Origin, query: Bytes, at: (Time, Index)) {
        let ((since, index), (reply, answer)) = (at, oneshot::channel());
        let Some(raft) = &mut self.slots[slot].raft else { return };
        // If the copy does not answer, the leader gets a linearizable read.
        let (call, pending) = (Call::Query(query.clone()), Pending::Copy(since, answer));
        raft.callers.push(Caller { origin, call, pending });
        let (timeout_ticks, backlog) = (self.plan.timeout_ticks, Backlog::default());
        let event = EntriesEvent::QueryCopy {
            query,
            index,
            is_watched: false,
            timeout_ticks,
            backlog,
            reply,
        };
        self.send_to_entries(slot, event);
    }

    /// Answers all callers whose result is ready.
    pub fn answer_callers(&mut self, slot: usize) {
        let Some(raft) = &mut self.slots[slot].raft else { return };
        let mut settled = Vec::new();
        for mut caller in std::mem::take(&mut raft.callers) {
            match caller.pending.try_reply() {
                Some(reply) => settled.push((caller.origin, caller.call, reply)),
                None => raft.callers.push(caller),
            }
        }
        for (origin, call, reply) in settled {
            self.forward_or_answer(slot, origin, call, reply);
        }
    }

    /// Forwards the request to the leader if this node does not lead. Requests are forwarded only
    /// once.
    fn forward_or_answer(&mut self, slot: usize, origin: Origin, call: Call, reply: Reply) {
        if let (Call::Submit { kind: Kind::Apply, .. }, Reply::Applied(entry, _)) = (&call, &reply)
        {
            self.check_not_fenced(*entry);
        }
        let may_forward = !matches!(origin, Origin::Peer { .. });
        if let Reply::NotLeader(Some(leader)) = reply
            && may_forward
            && leader != self.slots[slot].node
        {
            return self.forward(slot, leader, origin, call);
        }
        self.answer(slot, origin, reply);
    }

    fn forward(&mut self, slot: usize, leader: NodeId, origin: Origin, call: Call) {
        let start = self.raft_of(slot).start;
        let Some(&to) = self.places.get(&leader) else {
            return self.answer(slot, origin, Reply::NotLeader(None));
        };
        let Some(raft) = &mut self.slots[slot].raft else { return };
        raft.last_forward += 1;
        let number = raft.last_forward;
        raft.forwarded.insert(number, origin);
        while raft.forwarded.len() > 1_000 {
            // The callers of the oldest requests have timed out.
            raft.forwarded.pop_first();
        }
        self.send(slot, to, Body::Forward(start, number, call));
    }

    /// Handles the answer to a forwarded request.
    pub fn on_forward_reply(&mut self, slot: usize, number: u64, reply: Reply) {
        let Some(raft) = &mut self.slots[slot].raft else { return };
        if let Some(origin) = raft.forwarded.remove(&number) {
            self.answer(slot, origin, reply);
        }
    }

    fn answer(&mut self, slot: usize, origin: Origin, reply: Reply) {
        if let Reply::Read(index, _) = reply {
            self.check_read_index(index);
        }
        match origin {
            Origin::Client { client, attempt } => self.reply_to_client(client, attempt, reply),
            Origin::RecentRead { client, attempt, steady_ms } => {
                if let Reply::Read(index, _) = reply {
                    let mark = Mark { steady_ms, index: Index(index) };
                    self.send_to_entries(slot, EntriesEvent::Proven(mark));
                }
                self.reply_to_client(client, attempt, reply);
            }
            Origin::Peer { slot: to, start, number } => {
                self.send(slot, to, Body::Forwarded(start, number, reply));
            }
            Origin::LeaveTask => self.on_leave_reply(slot, &reply),
            Origin::Nobody => {}
        }
    }

    /// Sends this node's own request to the leader.
    pub fn ask_leader(&mut self, slot: usize, origin: Origin, call: Call) {
        let node = self.slots[slot].node;
        let Some(raft) = &self.slots[slot].raft else { return };
        match raft.leader {
            Some(leader) if leader == node => self.serve(slot, origin, call),
            Some(leader) => self.forward(slot, leader, origin, call),
            None => {}
        }
    }

    pub fn reply_to_client(&mut self, client: usize, attempt: u64, reply: Reply) {
        if let Some(delay) = self.network.deliver_client() {
            let body = Body::Reply(client, attempt, reply);
            self.at(delay, Event::Packet(Box::new(Packet { from: None, to: client, body })));
        }
    }

    /// Planted violation: answers a read from this node's state machine, without asking the leader.
    fn read_without_asking(&mut self, slot: usize, client: usize, attempt: u64, query: &Bytes) {
        use protocol::machine::CommandResult;
        let Some(machine) = &self.slots[slot].machine else { return };
        if let Ok(CommandResult::Done(bytes)) = machine.host.machine().query(query) {
            self.reply_to_client(client, attempt, Reply::Read(0, Outcome::Done(bytes)));
        }
    }
}

impl Pending {
    /// Returns the answer if it is ready.
    fn try_reply(&mut self) -> Option<Reply> {
        match self {
            Self::Submit(answer) => try_receive(answer, submitted),
            Self::Query(answer) => try_receive(answer, queried),
            Self::Copy(since, answer) => try_receive(answer, |outcome| match outcome {
                Ok(answer) => Reply::Recent(*since, answer.outcome),
                Err(_) => queried(outcome),
            }),
            Self::Leave(answer) => try_receive(answer, |answer| match answer {
                Ok(answer) => Reply::Leave(answer),
                Err(leader) => Reply::NotLeader(leader),
            }),
        }
    }
}

/// Returns `None` while there is no answer. If the channel is closed, the outcome is unknown.
fn try_receive<T>(
    answer: &mut oneshot::Receiver<T>,
    convert: impl FnOnce(T) -> Reply,
) -> Option<Reply> {
    match answer.try_recv() {
        Ok(answer) => Some(convert(answer)),
        Err(TryRecvError::Empty) => None,
        Err(TryRecvError::Closed) => Some(Reply::Unknown),
    }
}

fn submitted(outcome: SubmitOutcome) -> Reply {
    match outcome {
        Ok((index, outcome)) => Reply::Applied(index.0, outcome),
        Err(StageError::NotLeader { leader }) => Reply::NotLeader(leader),
        Err(StageError::NotReady | StageError::Final(SubmitError::Busy)) => Reply::Busy,
        Err(StageError::Final(
            SubmitError::SessionExpired { .. } | SubmitError::OutsideWindow { .. },
        )) => Reply::Expired,
        Err(StageError::Final(error)) if error.is_no_room() => Reply::NoRoom,
        Err(StageError::Final(_)) => Reply::Unknown,
    }
}

fn queried(outcome: QueryOutcome) -> Reply {
    match outcome {
        Ok(answer) => Reply::Read(answer.read_index, answer.outcome),
        Err(StageError::NotLeader { leader }) => Reply::NotLeader(leader),
        Err(StageError::NotReady | StageError::Final(_)) => Reply::Busy,
    }
}
