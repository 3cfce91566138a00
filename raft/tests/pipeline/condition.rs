//! What the first stage concludes from greetings, and from the progress of its log.

use raft::consensus::{Envelope, Index, LogId, Message, NodeId, Term};
use raft::membership::starts::{Proof, Start, Testimony};
use raft::network::peer_contract::Greeting;
use raft::pipeline::digest_entries::{Condition, DigestEntries, EntriesEvent, Heard, Turn};
use tokio::sync::oneshot;
use tokio_util::sync::CancellationToken;

use crate::pipeline::entries::{ask, settle, stage, submission, time_of};
use crate::support::membership;
use crate::support::victim::agree_up_to;

pub(crate) fn greet(peer: u64, greeting: Greeting) -> EntriesEvent {
    let heard = Heard { greeting, turn: Turn::Answer(0), connection: CancellationToken::new() };
    EntriesEvent::Greet {
        peer: NodeId(peer),
        heard: Some(Box::new(heard)),
        reply: oneshot::channel().0,
    }
}

/// A node with a simulated state machine.
pub(crate) trait Member {
    /// Its first stage, and the events for its next tick.
    fn stage(&mut self) -> (&mut DigestEntries, &mut Vec<EntriesEvent>);

    /// Returns the messages for the peers.
    fn tick(&mut self) -> Vec<Envelope>;

    fn ask<T>(&mut self, event: impl FnOnce(oneshot::Sender<T>) -> EntriesEvent) -> T {
        ask(self.stage().0, event)
    }

    fn condition(&mut self) -> Condition {
        self.ask(EntriesEvent::Condition)
    }
}

/// Runs the nodes, which have the ids from 1 on. Other members are silent.
pub(crate) fn run(nodes: &mut [impl Member], ticks: usize) {
    let count = nodes.len();
    for from in (0..count).cycle().take(ticks * count) {
        let sent = nodes[from].tick();
        for to in (0..count).filter(|to| *to != from) {
            let peer = NodeId(to as u64 + 1);
            let greeted = nodes[from].ask(|reply| EntriesEvent::Greet { peer, heard: None, reply });
            nodes[to].stage().1.push(greet(from as u64 + 1, greeted.greeting));
            for question in sent.iter().filter(|message| message.to == peer).cloned() {
                if question.body == Message::TimeoutNow {
                    nodes[to].stage().1.push(EntriesEvent::PeerMessage(question));
                    continue;
                }
                let (reply, mut answer) = oneshot::channel();
                let request = EntriesEvent::PeerRequest { question, reply };
                settle(nodes[to].stage().0, vec![request]);
                nodes[from].stage().1.extend(answer.try_recv().map(EntriesEvent::PeerMessage));
            }
        }
    }
}

fn leader_of_three(tick_ms: u64) -> DigestEntries {
    let mut stage = stage(1 << 20).with_tick_ms(tick_ms);
    let mut voters = membership(&[1, 2, 3], &[]);
    voters.nodes.get_mut(&NodeId(3)).unwrap().name.clear();
    settle(&mut stage, vec![EntriesEvent::Bootstrap(voters)]);
    assert_eq!(pass(&mut stage, 300, Index(u64::MAX)).failure, None);
    stage
}

/// Runs a number of ticks. The peers answer everything, but store entries only up to `stored`.
fn pass(stage: &mut DigestEntries, ticks: usize, stored: Index) -> Condition {
    let answer = |sent| agree_up_to(&sent, |last| (last.min(stored), None));
    let mut events = Vec::new();
    for _ in 0..ticks {
        events.push(EntriesEvent::Tick);
        events.extend([2, 3].map(|peer| greet(peer, Greeting::default())));
        let answers = settle(stage, events).send.into_iter().filter_map(answer);
        events = answers.map(EntriesEvent::PeerMessage).collect();
    }
    ask(stage, EntriesEvent::Condition)
}

#[test]
fn leader_whose_followers_answer_but_store_nothing_is_not_ready() {
    let mut stage = leader_of_three(10);
    let stored = stage.raft().last().index;
    let (write, _answer) = submission("x".into());
    settle(&mut stage, vec![write]);

    let failure = pass(&mut stage, 110, stored).failure.unwrap();
    assert_eq!(stage.raft().leader(), Some(NodeId(1)), "reads still work");
    assert!(failure.ends_with("missing: 0000000000000003, n2"), "{failure}");
    assert_eq!(pass(&mut stage, 10, Index(u64::MAX)).failure, None);
}

#[test]
fn stray_copy_of_a_peer_cannot_accuse_this_node() {
    let mut stage = leader_of_three(10);
    let acknowledged = LogId::new(Term(9), Index(99));
    let about_you = Testimony { acknowledged, ..Testimony::default() };
    for (boot, expected) in [(1, None), (0, Some(Proof::LostEntry(acknowledged)))] {
        let start = Start { boot, number: 0 };
        settle(&mut stage, vec![greet(2, Greeting { start, about_you, ..Greeting::default() })]);
        assert_eq!(pass(&mut stage, 0, Index(0)).refusal, expected);
    }
}

#[test]
fn stamps_do_not_decrease_when_clocks_are_read_within_a_batch() {
    let mut stage = leader_of_three(1);
    let mut events = Vec::new();
    for clock_ms in [90_020, 90_000] {
        events.extend([2, 3].map(|peer| greet(peer, Greeting { clock_ms, ..Greeting::default() })));
        events.push(submission("x".into()).0);
    }
    let entries = stage.handle(&mut events, 1_000).persist.remove(0).append;
    let stamps = [0, 1].map(|at| time_of(&entries[at]));
    assert!(90_000 < stamps[0] && stamps[0] <= stamps[1], "{stamps:?}");
}
