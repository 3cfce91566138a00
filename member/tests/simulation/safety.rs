//! Safety: live members are not declared dead, and dead members do not come back to life.

use member::codec::{Codec, MAX_DATAGRAM_BYTES};
use member::encryption::{KeyRing, NONCE_BYTES};
use member::swim::message::{BodyWriter, Envelope, Message, Update};
use member::swim::{Incarnation, Status};
use protocol::member::{State, Tags};

use crate::world::World;

#[test]
fn slow_no_false_deaths_at_five_percent_loss() {
    for (seed, loss) in [(1, 0.0), (2, 0.01), (3, 0.05), (4, 0.05)] {
        let mut world = World::converged(seed, 5);
        world.loss = loss;
        world.run(2 * 3_600_000);
        assert_eq!(world.false_deaths(), 0, "seed {seed}, loss {loss}");
    }
}

/// Members that pause must not blame the others for the answers that they miss (Lifeguard).
#[test]
fn slow_pauses_and_loss_cause_no_false_deaths_in_a_large_group() {
    let mut world = World::converged(1, 40);
    world.loss = 0.1;
    for round in 0..60 {
        world.pause(round % 20, 1_000 * (1 + round as u64 % 16));
        world.run(2_000);
    }
    world.expect_within(60_000, World::all_alive);
    let was_dead = |node: &usize| {
        let id = world.nodes[*node].id;
        world.changes.iter().any(|change| change.subject == id && change.state == State::Dead)
    };
    assert!((0..20).any(|node| was_dead(&node)), "no pause was long enough");
    assert_eq!((20..40).find(was_dead), None, "this member never paused");
}

#[test]
fn slow_network_causes_no_false_deaths() {
    let mut world = World::converged(1, 5);
    // Slower than the direct probe's timeout in both directions, but within the probe period.
    world.delay_ms = 220;
    world.run(3_600_000);
    assert_eq!(world.false_deaths(), 0);
}

#[test]
fn slow_reconnected_suspect_refutes_suspicion() {
    for seed in 0..20 {
        let mut world = World::converged(seed, 5);
        world.groups[2] = 1;
        let id = world.nodes[2].id;
        world.expect_within(10_000, |world| world.state_in_view(0, id) == Some(State::Suspect));
        world.groups[2] = 0;
        world.expect_within(5_000, World::all_alive);
        assert_eq!(world.false_deaths(), 0, "seed {seed}");
    }
}

#[test]
fn slow_paused_member_returns_without_false_deaths() {
    for seed in 0..20 {
        let mut world = World::converged(seed, 5);
        let paused = world.nodes[2].id;
        world.pause(2, 15_000);
        world.expect_within(15_000, |world| world.state_in_view(0, paused) == Some(State::Dead));
        let wakes_ms = world.now_ms + 15_000;
        world.run(15_000);
        world.expect_within(3_000, World::all_alive);
        let death = |change: &&crate::world::StateChange| {
            change.state == State::Dead && change.subject != paused && change.at_ms <= wakes_ms
        };
        assert_eq!(world.changes.iter().find(death), None, "seed {seed}");
    }
}

#[test]
fn slow_suspicion_does_not_expire_during_pause() {
    for seed in 0..20 {
        let mut world = World::converged(seed, 5);
        let suspect = world.nodes[3].id;
        world.groups[3] = 1;
        world
            .expect_within(20_000, |world| world.state_in_view(2, suspect) == Some(State::Suspect));
        world.groups[3] = 0;
        world.pause(2, 20_000);
        world.run(60_000);
        let death = world.changes.iter().find(|change| {
            change.observer == 2 && change.subject == suspect && change.state == State::Dead
        });
        assert_eq!(death, None, "seed {seed}");
    }
}

/// Regression, found with a hundred members that pause. A member woke up with old suspicions in its
/// buffer and had missed their refutation. It declared live members dead, because those did not
/// answer suspicions of an old incarnation.
#[test]
fn slow_missed_refutation_causes_no_false_death() {
    for seed in 0..20 {
        let mut world = World::converged(seed, 5);
        world.run(5_000);
        let accused = world.nodes[1].id;
        let old = world.nodes[1].swim.as_ref().unwrap().own_status().incarnation;
        // Member 2 does not learn that member 1 has a new incarnation.
        world.groups[2] = 1;
        world.set_tags(1, Tags { role: "voter".to_owned(), ..Tags::default() });
        world.run(1_500);
        world.groups[2] = 0;
        world.changes.clear();
        for accuser in [3, 4] {
            accuse(&mut world, accuser, 2, 1, old);
        }
        world.run(20_000);
        let death = world.changes.iter().find(|change| {
            change.observer == 2 && change.subject == accused && change.state == State::Dead
        });
        assert_eq!(death, None, "seed {seed}");
    }
}

/// Sends `hearer` an update: `accuser` suspects this incarnation of `accused`.
fn accuse(world: &mut World, accuser: usize, hearer: usize, accused: usize, of: Incarnation) {
    let [from, to, accused] = [accuser, hearer, accused].map(|node| world.nodes[node].id);
    let envelope = Envelope { from, to: Some(to), message: Message::Gossip };
    let mut body = BodyWriter::new(envelope, MAX_DATAGRAM_BYTES);
    let status = Status::new(State::Suspect, of);
    assert!(body.push(&Update { id: accused, status, accuser: Some(from), profile: None }));
    let datagram = Codec::new(None, KeyRing::default()).encode(&body.finish(), &[0; NONCE_BYTES]);
    let (now_ms, address) = (world.now_ms, world.nodes[accuser].address);
    world.call(hearer, |swim| swim.handle(now_ms, address, &datagram));
}

#[test]
fn slow_indirect_probes_prevent_false_death() {
    for seed in 0..5 {
        let mut world = World::converged(seed, 5);
        world.cuts.insert((1, 2));
        world.run(600_000);
        assert_eq!(world.changes, [], "seed {seed}");
    }
}

#[test]
fn slow_replayed_datagrams_never_revive_dead_member() {
    for seed in 0..5 {
        let mut world = World::new(seed, 5);
        world.recording = Some(Vec::new());
        world.start_all();
        world.run(20_000);
        let recorded = world.recording.take().unwrap();
        world.kill(2);
        world.expect_within(20_000, |world| world.all_see(2, State::Dead));
        world.changes.clear();
        for (from, to, bytes) in recorded {
            let now_ms = world.now_ms;
            let receiver = world.nodes.iter().position(|node| node.address == to).unwrap();
            world.call(receiver, |swim| swim.handle(now_ms, from, &bytes));
        }
        world.run(60_000);
        let id = world.nodes[2].id;
        let revived = world.changes.iter().find(|change| change.subject == id);
        assert_eq!(revived, None, "seed {seed}");
        assert!(world.all_alive(), "seed {seed}: other members stay alive");
    }
}

#[test]
fn slow_member_with_lost_incarnation_refutes_its_death() {
    let mut world = World::converged(1, 4);
    world.kill(2);
    world.expect_within(20_000, |world| world.all_see(2, State::Dead));
    // Simulates a restored old copy of the data directory.
    world.nodes[2].incarnation = 0;
    world.start(2);
    world.expect_within(5_000, World::all_alive);
}

#[test]
fn slow_members_recover_after_fifty_percent_loss() {
    for seed in 0..5 {
        let mut world = World::converged(seed, 5);
        world.loss = 0.5;
        world.run(120_000);
        world.loss = 0.0;
        world.expect_within(60_000, World::all_alive);
    }
}
