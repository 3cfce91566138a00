//! The pipeline and the core say and recognise the texts in `proof/tests/messages/sentences.txt`.

use raft::command::Kind;
use raft::consensus::{
    Envelope, Event, Index, Input, MembershipChange, Message, NodeId, ProposalId, RoleName,
    SnapshotMeta, Status,
};
use raft::membership::starts::Proof;
use raft::pipeline::digest_commits::DetachCause;
use raft::pipeline::digest_entries::Condition;
use raft::session::Sessions;

use super::commits::{World, command, entry_of, id};
use super::entries::{append, leader};
use super::fixture::detached;
use crate::recorded::sentence;
use crate::support::node::Node;
use crate::support::victim::{ME, agree};
use crate::support::{membership, quick_config};

#[track_caller]
fn assert_status(world: &World, name: &str) {
    assert_eq!(&*world.stage.status().machine, sentence(name));
}

fn detach(world: &mut World, name: &str, cause: DetachCause) {
    world.machine(detached(sentence(name), cause));
}

#[test]
fn steps_of_an_attachment_are_said_as_recorded() {
    let mut world = World::new();
    assert_status(&world, "status/not-connected");
    world.attach(0);
    assert_status(&world, "status/attaching");
    world.start_feed();
    assert_status(&world, "status/attached");
    assert!(world.stage.status().is_attached());
    world.run(|stage| stage.install(Index(3), Sessions::default().session_table(), Vec::new()));
    assert_status(&world, "status/behind");
    let (membership, membership_index) = (membership(&[1], &[]), Index(1));
    world.run(|stage| stage.restore(SnapshotMeta { last: id(3), membership, membership_index }));
    assert_status(&world, "status/restoring-snapshot");
}

#[test]
fn wrong_state_machine_is_said_as_recorded() {
    let mut world = World::attached();
    world.feed(&[entry_of(1, Kind::Machine, (0, 0), "bank")]);
    assert_status(&world, "status/wrong-machine");
}

#[test]
fn sluggish_command_is_said_as_recorded() {
    let mut world = World::new();
    world.stage = world.stage.with_machine_timeout(10);
    world.accept(0);
    world.feed(&[command(1, 0, 0)]);
    (0..41).for_each(|now| world.tick(now));
    assert_eq!(world.stage.status().stall.as_deref(), Some(sentence("status/busy")));
}

#[test]
fn breaking_entry_is_said_as_recorded_also_after_the_recorded_end_of_the_program() {
    let mut world = World::attached();
    world.feed(&[command(1, 0, 0)]);
    let blamed_error = Some("KeyError".to_owned());
    detach(&mut world, "failure/raised", DetachCause::Poison { entry: Index(1), blamed_error });
    assert_status(&world, "status/stuck");
    detach(&mut world, "status/ended", DetachCause::Ended);
    assert_eq!(world.stage.status().stall.as_deref(), Some(sentence("status/stuck")));
    detach(&mut world, "status/absent", DetachCause::Other);
    assert_eq!(world.stage.status().stall, None, "this reason says more");
}

#[test]
fn roles_are_said_as_recorded() {
    let status = leader(1024).raft().status();
    let refused = Condition { refusal: Some(Proof::Differs), ..Condition::default() };
    assert_eq!(refused.role(&status), sentence("role/refused"));
    assert_eq!(Condition::default().role(&status), sentence("role/leader"));
    let learner = Status { role: RoleName::Follower, membership: membership(&[2], &[1]), ..status };
    assert_eq!(Condition::default().role(&learner), sentence("role/learner"));
}

/// The core of the first of three voters.
struct Core {
    node: Node,
    syncs: bool,
    hears_peers: bool,
    /// Of the last change of its role.
    reason: &'static str,
}

impl Core {
    fn leading() -> Self {
        let node = Node::new(quick_config(ME, 1));
        let mut core = Self { node, syncs: true, hears_peers: true, reason: "" };
        core.step(Input::Bootstrap(membership(&[1, 2, 3], &[])));
        (0..30).for_each(|_| core.step(Input::Tick));
        assert!(core.node.raft().status().leader_ready);
        core
    }

    fn step(&mut self, input: Input) {
        let output = self.node.step(input);
        for event in output.events {
            if let Event::RoleChanged { reason, .. } = event {
                self.reason = reason;
            }
        }
        let mut sent: Vec<Envelope> = output.messages;
        if let Some((synced, released)) = self.node.sync(usize::from(self.syncs)) {
            sent.extend(released);
            self.step(synced);
        }
        sent.retain(|it| self.hears_peers && it.body != Message::TimeoutNow);
        sent.iter().filter_map(agree).for_each(|answer| self.step(Input::Message(answer)));
    }

    fn change_to(&mut self, voters: &[u64], learners: &[u64]) {
        let (based_on, target) =
            (self.node.raft().status().membership_index, membership(voters, learners));
        self.step(Input::ChangeMembership(MembershipChange {
            id: ProposalId(1),
            based_on,
            target,
        }));
    }

    fn reason_to_resign(mut self) -> &'static str {
        for _ in 0..100 {
            if self.node.raft().status().role != RoleName::Leader {
                return self.reason;
            }
            self.step(Input::Tick);
        }
        panic!("it still leads")
    }
}

#[test]
fn reasons_to_resign_are_said_as_recorded() {
    let cut_off = Core { hears_peers: false, ..Core::leading() };
    assert_eq!(cut_off.reason_to_resign(), sentence("resigned/quorum"));

    let mut stalled = Core { syncs: false, ..Core::leading() };
    stalled.change_to(&[1, 2, 3], &[4]);
    assert_eq!(stalled.reason_to_resign(), sentence("resigned/disk"));

    let mut removed = Core::leading();
    removed.change_to(&[2, 3], &[]);
    assert_eq!(removed.reason_to_resign(), sentence("resigned/voter"));

    let mut deposed = Core::leading();
    let Status { term, last, .. } = deposed.node.raft().status();
    deposed.hears_peers = false;
    deposed.step(Input::Message(append((NodeId(2), term.next()), last, Vec::new(), last.index)));
    assert_eq!(deposed.reason_to_resign(), sentence("resigned/term"));
}
