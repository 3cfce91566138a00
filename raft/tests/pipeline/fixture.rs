//! Nodes for the tests of the pipeline: both stages, without tasks, network or disk.
//!
//! A test brings its own [`Machine`], and lets several nodes talk with [`run`]. In a [`Trio`], the
//! test plays the peers.

use std::collections::VecDeque;

use bytes::Bytes;
use protocol::level::KNOWN;
use protocol::machine::{Applied, Capabilities, CommandResult, Info};
use raft::command::{Command, Kind};
use raft::consensus::{
    Config, Entry, Envelope, HardState, Index, LogId, MachineState, Membership, Message, NodeId,
    Payload, Raft, Restored, Term,
};
use raft::pipeline::digest_commits::{DetachCause, DigestCommits, MachineEvent, MachineTask};
use raft::pipeline::digest_entries::{
    Condition, DigestEntries, EntriesActions, EntriesEvent, Greeting, Heard, Turn,
};
use raft::pipeline::{Reply, SubmitOutcome};
use raft::session::Sessions;
use tokio::sync::oneshot;
use tokio_util::sync::CancellationToken;

use super::entries::{settle, settle_at, stage, stage_of, submission, synced};
use crate::support::log::LogContent;
use crate::support::membership;
use crate::support::victim::agree_up_to;

const TICK_MS: u64 = 10;

/// A simulated state machine.
pub(crate) trait Machine {
    /// Whether its answers arrive in the tick of the call, and not in the next one.
    const ANSWERS_AT_ONCE: bool = false;

    /// Returns what it says by itself at the beginning of a tick.
    fn tick(&mut self) -> Option<MachineEvent> {
        None
    }

    fn execute(&mut self, task: MachineTask) -> Option<MachineEvent>;
}

pub(crate) struct Node<M> {
    pub(crate) stage: DigestEntries,
    pub(crate) machine: M,
    /// The events for the first stage at the next tick.
    pub(crate) inbox: Vec<EntriesEvent>,
    /// The events for the second stage at the next tick.
    pub(crate) answers: Vec<MachineEvent>,
    /// Only `pass_ms` and the test move it.
    pub(crate) clock_ms: u64,
    /// While set, the state machine answers only pings, and `calls` wait.
    pub(crate) is_paused: bool,
    /// Whether the data directory takes the note that the state is doubtful.
    pub(crate) notes_doubt: bool,
    /// Whether its pleas do not reach the leader.
    pub(crate) loses_pleas: bool,
    calls: VecDeque<MachineTask>,
}

/// Returns the second stage of a node without a snapshot.
pub(crate) fn commits() -> DigestCommits {
    DigestCommits::new(Index(1), None)
}

/// The same in a cluster that needs no raise, so that a test finds only its own entries.
pub(crate) fn commits_without_raise() -> DigestCommits {
    let mut sessions = Sessions::default();
    let raise = Command::decode(&payload(Kind::Level, Command::level_body(KNOWN))).unwrap();
    sessions.fold(Index(0), &raise);
    DigestCommits::new(Index(1), Some(sessions.session_table()))
}

pub(crate) fn payload(kind: Kind, body: impl Into<Bytes>) -> Bytes {
    Command { kind, time_ms: 1_000, session: 0, sequence: 0, acked_below: 0, body: body.into() }
        .encode()
}

/// Returns a log of an earlier release. The entry with the members is the first, and these follow it.
pub(crate) fn old_log(voters: &[u64], payloads: &[Bytes]) -> Restored {
    let members = Payload::Membership(Box::new(membership(voters, &[])));
    let payloads = std::iter::once(members).chain(payloads.iter().cloned().map(Payload::Command));
    let entry = |(index, payload)| Entry { id: LogId::new(Term(1), Index(index)), payload };
    let entries = (1..).zip(payloads).map(entry).collect();
    let hard_state = HardState { term: Term(1), vote: None };
    LogContent { hard_state, entries, ..LogContent::default() }.restored(usize::MAX)
}

impl<M: Machine> Node<M> {
    pub(crate) fn new(id: NodeId, log: Restored, commits: DigestCommits, machine: M) -> Self {
        Self {
            stage: stage_of(Raft::new(Config::new(id, id.0), log), commits).with_tick_ms(TICK_MS),
            machine,
            inbox: Vec::new(),
            answers: Vec::new(),
            clock_ms: 1_000,
            is_paused: false,
            notes_doubt: false,
            loses_pleas: false,
            calls: VecDeque::new(),
        }
    }

    /// Returns what a restart finds on the disk.
    pub(crate) fn stored(&self) -> (NodeId, Restored) {
        let (raft, status) = (self.stage.raft(), self.stage.raft().status());
        let entries = raft.cached_entries(Index(1), status.last.index, usize::MAX);
        let log = LogContent { hard_state: raft.hard_state(), entries, ..LogContent::default() };
        (status.id, log.restored(usize::MAX))
    }

    pub(crate) fn submit(
        &mut self,
        kind: Kind,
        body: impl Into<Bytes>,
    ) -> oneshot::Receiver<SubmitOutcome> {
        let (mut event, answer) = submission(body.into());
        if let EntriesEvent::Submit(submission) = &mut event {
            submission.kind = kind;
        }
        self.inbox.push(event);
        answer
    }

    pub(crate) fn ask<T>(&mut self, event: impl FnOnce(Reply<T>) -> EntriesEvent) -> T {
        let (reply, mut answer) = oneshot::channel();
        settle_at(&mut self.stage, vec![event(reply)], self.clock_ms);
        answer.try_recv().unwrap()
    }

    pub(crate) fn condition(&mut self) -> Condition {
        self.ask(EntriesEvent::Condition)
    }

    /// Runs this node alone.
    pub(crate) fn pass_ms(&mut self, time_ms: u64) {
        for _ in 0..time_ms / TICK_MS {
            self.tick();
        }
    }

    /// Lets the link report this at the next tick.
    pub(crate) fn tell(&mut self, event: MachineEvent) {
        self.answers.push(event);
    }

    /// The log gets the results that the second stage has appended. Returns the messages for the peers.
    fn sync(&mut self, actions: EntriesActions) -> Vec<Envelope> {
        let events = synced(&self.stage, &actions).into_iter().collect();
        [actions.send, settle_at(&mut self.stage, events, self.clock_ms).send].concat()
    }

    /// Returns the messages for the peers.
    fn tick(&mut self) -> Vec<Envelope> {
        self.clock_ms += TICK_MS;
        self.answers.extend(self.machine.tick());
        if self.notes_doubt && self.stage.result_news().is_doubtful {
            self.inbox.push(EntriesEvent::DoubtNoted);
        }
        self.inbox.push(EntriesEvent::Tick);
        let inbox = std::mem::take(&mut self.inbox);
        let mut sent = settle_at(&mut self.stage, inbox, self.clock_ms).send;
        loop {
            let actions = self.stage.run_second_stage(&mut self.answers, true);
            self.calls.extend(tasks(&mut self.stage));
            sent.extend(self.sync(actions));
            if self.is_paused {
                self.tell(MachineEvent::Alive);
                return sent;
            }
            self.answers.extend(self.calls.drain(..).filter_map(|task| self.machine.execute(task)));
            if !M::ANSWERS_AT_ONCE || self.answers.is_empty() {
                return sent;
            }
        }
    }
}

/// Runs the second stage with one event of the link. Also returns the tasks for the state machine.
pub(crate) fn tell(
    stage: &mut DigestEntries,
    event: Option<MachineEvent>,
) -> (EntriesActions, Vec<MachineTask>) {
    let actions = stage.run_second_stage(&mut Vec::from_iter(event), false);
    (actions, tasks(stage).collect())
}

fn tasks(stage: &mut DigestEntries) -> impl Iterator<Item = MachineTask> {
    std::iter::from_fn(|| stage.next_link_call()).map(|call| call.task)
}

/// Returns what a state machine of this build says about itself.
pub(crate) fn info(applied: LogId, name: &str) -> Info {
    Info {
        name: name.to_owned(),
        applied_term: applied.term.0,
        applied_index: applied.index.0,
        can: Capabilities::of_type(name),
        ..Info::default()
    }
}

pub(crate) fn attached(attachment: u64, applied: LogId, name: &str) -> MachineEvent {
    attached_with(attachment, applied, name, |_| {})
}

/// The same for a state machine that can do more or less than the others of its type.
pub(crate) fn attached_with(
    attachment: u64,
    applied: LogId,
    name: &str,
    change: impl FnOnce(&mut Capabilities),
) -> MachineEvent {
    let mut info = Box::new(info(applied, name));
    change(&mut info.can);
    MachineEvent::Attached { attachment, info }
}

pub(crate) fn detached(reason: &str, cause: DetachCause) -> MachineEvent {
    MachineEvent::Detached { reason: reason.to_owned(), cause }
}

/// The state machine fails at this entry each time, and does not blame the command.
pub(crate) fn poison(entry: Index) -> DetachCause {
    DetachCause::Poison { entry, blamed_error: None }
}

pub(crate) fn batch_applied(results: Vec<CommandResult>) -> MachineEvent {
    MachineEvent::Applied(Applied { results, ..Applied::default() })
}

pub(crate) fn greet(peer: u64, greeting: Greeting) -> EntriesEvent {
    let heard = Heard { greeting, turn: Turn::Answer(0), connection: CancellationToken::new() };
    EntriesEvent::Greet {
        peer: NodeId(peer),
        heard: Some(Box::new(heard)),
        reply: oneshot::channel().0,
    }
}

/// Starts three voters, and runs them. Node 1 leads.
pub(crate) fn three<M: Machine>(node: impl Fn(NodeId) -> Node<M>, ticks: usize) -> [Node<M>; 3] {
    let mut nodes = [1, 2, 3].map(|id| node(NodeId(id)));
    nodes[0].inbox.push(EntriesEvent::Bootstrap(membership(&[1, 2, 3], &[])));
    run(&mut nodes, ticks);
    nodes
}

/// Runs the nodes, which have the ids from 1 on. Other members are silent.
pub(crate) fn run(nodes: &mut [Node<impl Machine>], ticks: usize) {
    let count = nodes.len();
    for from in (0..count).cycle().take(ticks * count) {
        let sent = nodes[from].tick();
        if let Some((NodeId(leader), plea)) = nodes[from].stage.take_plea()
            && !nodes[from].loses_pleas
        {
            let leader = &mut nodes[usize::try_from(leader).unwrap() - 1];
            let plea = EntriesEvent::Plea(NodeId(from as u64 + 1), plea);
            leader.inbox.push(plea);
        }
        for to in (0..count).filter(|to| *to != from) {
            let peer = NodeId(to as u64 + 1);
            let greeted = nodes[from].ask(|reply| EntriesEvent::Greet { peer, heard: None, reply });
            nodes[to].inbox.push(greet(from as u64 + 1, greeted.greeting));
            for question in sent.iter().filter(|message| message.to == peer).cloned() {
                if question.body == Message::TimeoutNow {
                    nodes[to].inbox.push(EntriesEvent::PeerMessage(question));
                    continue;
                }
                let (reply, mut answer) = oneshot::channel();
                let request = vec![EntriesEvent::PeerRequest { question, reply }];
                settle_at(&mut nodes[to].stage, request, nodes[to].clock_ms);
                nodes[from].inbox.extend(answer.try_recv().map(EntriesEvent::PeerMessage));
            }
        }
    }
}

/// Three voters. The stage under test is the first, and leads. The other two agree with it.
pub(crate) struct Trio {
    pub(crate) stage: DigestEntries,
    /// Applied indexes of the other voters' state machines.
    pub(crate) applied: [Option<Index>; 2],
    /// The other voters answer everything, but store entries only up to this index.
    pub(crate) stored: Index,
    /// Voters that were asked to take over leadership.
    pub(crate) successors: Vec<NodeId>,
    /// Whether the disk of the first voter hangs.
    pub(crate) disk_hangs: bool,
    /// Whether the third voter stops accepting entries.
    pub(crate) third_is_behind: bool,
}

impl Trio {
    pub(crate) fn led_by_us() -> Self {
        Self::of(stage(1 << 20), membership(&[1, 2, 3], &[]))
    }

    pub(crate) fn of(stage: DigestEntries, voters: Membership) -> Self {
        let mut trio = Self {
            stage,
            applied: [Some(Index(0)); 2],
            stored: Index(u64::MAX),
            successors: Vec::new(),
            disk_hangs: false,
            third_is_behind: false,
        };
        trio.tell(EntriesEvent::Bootstrap(voters));
        trio.pass(100);
        assert!(trio.stage.raft().status().leader_ready);
        trio
    }

    pub(crate) fn pass(&mut self, ticks: u32) {
        for _ in 0..ticks {
            self.tell(EntriesEvent::Tick);
        }
    }

    pub(crate) fn tell(&mut self, event: EntriesEvent) {
        let mut events = vec![event];
        while !events.is_empty() {
            let sent = if self.disk_hangs {
                self.stage.handle(&mut events, 1_000).send
            } else {
                settle(&mut self.stage, std::mem::take(&mut events)).send
            };
            events.extend(sent.iter().filter_map(|message| self.answer(message)));
        }
    }

    pub(crate) fn machine(&mut self, state: MachineState) {
        self.stage.note_machine(state, &mut EntriesActions::default());
    }

    fn answer(&mut self, sent: &Envelope) -> Option<EntriesEvent> {
        if sent.body == Message::TimeoutNow {
            self.successors.push(sent.to);
            return None;
        }
        let is_third = sent.to == NodeId(3);
        let applied = self.applied[usize::from(is_third)];
        let answer = agree_up_to(sent, |last| (last.min(self.stored), applied));
        let answer = EntriesEvent::PeerMessage(answer.expect("a request"));
        (!(is_third && self.third_is_behind)).then_some(answer)
    }
}
