//! Groups of members in a simulated network. Each failure prints its seed, which reproduces it.
#![cfg(test)]

mod safety;
mod world;

use std::path::Path;

use member::codec::Codec;
use member::encryption::{Key, KeyRing, NONCE_BYTES};
use member::swim::settings::GOSSIP_INTERVAL_MS;
use member::swim::{Event, Output, Settings, Swim};
use protocol::member::{State, Tags};
use rand::rngs::ChaCha12Rng;
use rand::{RngExt, SeedableRng};
use world::World;

#[test]
fn slow_simultaneous_joins_converge_with_bounded_traffic() {
    let first: u64 = std::env::var("FIRST_SEED").map_or(0, |text| text.parse().unwrap());
    for seed in first..first + 3 {
        let mut world = World::new(seed, 100);
        world.loss = 0.02;
        world.start_all();
        world.expect_within(30_000, World::all_alive);
        let elapsed_s = world.now_ms / 1_000 + 1;
        for node in &world.nodes {
            let sent = node.sent_bytes as u64 / elapsed_s;
            assert!(sent < 300_000, "seed {seed}: {sent} bytes/s");
        }
    }
}

#[test]
fn largest_tags_fit_into_datagrams() {
    let mut world = with_large_tags(1, 60);
    // The simulation checks the size of every datagram.
    world.start_all();
    world.expect_within(30_000, World::all_alive);
}

#[test]
fn crashed_member_is_detected_within_bound() {
    for count in [2, 3, 5, 10] {
        let mut times_ms = Vec::new();
        for seed in 0..20 {
            let mut world = World::converged(seed, count);
            world.kill(1);
            let settings = Settings::default();
            // Each member probes every other member within two rounds (SWIM §4.3).
            let probes = 2 * (count as u64 - 1);
            let bound_ms = probes * settings.probe_interval_ms
                + settings.suspicion_max_ms(count)
                + 10 * GOSSIP_INTERVAL_MS;
            times_ms.push(world.expect_within(bound_ms, |world| world.all_see(1, State::Dead)));
            assert_eq!(world.false_deaths(), 0, "seed {seed}, {count} members");
        }
        times_ms.sort_unstable();
        assert!(times_ms[10] < 5_000, "median for {count} members: {} ms", times_ms[10]);
    }
}

#[test]
fn restarted_member_is_alive_again_at_once() {
    for seed in 0..20 {
        let mut world = World::converged(seed, 5);
        world.kill(2);
        world.expect_within(20_000, |world| world.all_see(2, State::Dead));
        world.start(2);
        world.expect_within(2_000, World::all_alive);
        world.kill(3);
        world.run(300);
        world.start(3);
        world.expect_within(2_000, World::all_alive);
    }
}

#[test]
fn member_keeps_identity_after_address_change() {
    let mut world = World::converged(7, 4);
    world.kill(2);
    world.expect_within(20_000, |world| world.all_see(2, State::Dead));
    let old_address = world.nodes[2].address;
    world.nodes[2].address = "10.9.9.9:6000".parse().unwrap();
    world.start(2);
    let newcomer = world.add_node();
    world.nodes[newcomer].address = old_address;
    world.start(newcomer);
    world.expect_within(5_000, World::all_alive);
    let moved = world.nodes[2].id;
    let view = world.nodes[0].swim.as_ref().unwrap().view();
    let (_, _, profile) = view.into_iter().find(|(id, ..)| *id == moved).unwrap();
    assert_eq!(profile.address, world.nodes[2].address);
}

#[test]
fn reused_address_does_not_keep_old_member_alive() {
    let mut world = World::converged(8, 4);
    world.kill(2);
    let newcomer = world.add_node();
    world.nodes[newcomer].address = world.nodes[2].address;
    world.start(newcomer);
    world.expect_within(20_000, |world| world.all_see(2, State::Dead) && world.all_alive());
}

#[test]
fn healed_partitions_merge_within_a_minute() {
    for (seed, groups) in [
        (1, vec![0, 0, 0, 1, 1, 1]),
        (2, vec![0, 1, 1, 1, 1]),
        (3, vec![1, 0, 0, 0, 0]),
        (4, vec![0, 1, 2, 3, 4]),
        (5, vec![0, 1]),
        (6, (0..40).map(|node| u8::from(node % 2 == 0)).collect()),
    ] {
        let mut world = World::converged(seed, groups.len());
        // Without seeds, members can only find each other through the addresses that they remember.
        world.nodes.iter_mut().for_each(|node| node.seeds.clear());
        world.groups = groups;
        world.run(120_000);
        assert!(!world.all_alive());
        world.groups.fill(0);
        world.expect_within(60_000, World::all_alive);
    }
}

#[test]
fn restart_without_seeds_rejoins_through_probes() {
    for seed in 0..5 {
        for empty_disk in [false, true] {
            let mut world = World::converged(seed, 5);
            world.nodes.iter_mut().for_each(|node| node.seeds.clear());
            // Waits until gossip about the other members has stopped.
            world.run(30_000);
            world.kill(0);
            if empty_disk {
                world.wipe(0);
            }
            world.start(0);
            world.expect_within(5_000, World::all_alive);
        }
    }
}

/// Members with the largest tags, so that a full view needs many datagrams.
fn with_large_tags(seed: u64, count: usize) -> World {
    let mut world = World::new(seed, count);
    let long = "a".repeat(250);
    for node in &mut world.nodes {
        node.tags = Tags {
            raft_address: format!("{long}:6004"),
            http_address: format!("{long}:6003"),
            ..Tags::default()
        };
    }
    world
}

fn knows(world: &World, observer: usize, subject: usize) -> bool {
    world.state_in_view(observer, world.nodes[subject].id).is_some()
}

/// Whether `observer` knows every member, dead or alive.
fn knows_all_members(world: &World, observer: usize) -> bool {
    world.nodes.iter().all(|node| world.state_in_view(observer, node.id).is_some())
}

#[test]
fn new_member_learns_large_group_quickly() {
    let mut world = World::converged(1, 60);
    world.run(30_000);
    let newcomer = world.add_node();
    world.start(newcomer);
    world.expect_within(2_000, |world| knows_all_members(world, newcomer));
}

#[test]
fn large_view_is_sent_in_several_replies() {
    let mut world = with_large_tags(1, 60);
    world.start_all();
    world.expect_within(30_000, World::all_alive);
    (1..60).for_each(|node| world.kill(node));
    // A lone member declares so many others dead slowly. Afterwards only this member remembers
    // them.
    let all_dead = |world: &World| {
        (1..60).all(|node| world.state_in_view(0, world.nodes[node].id) == Some(State::Dead))
    };
    world.expect_within(1_200_000, all_dead);
    world.run(60_000);
    let newcomer = world.add_node();
    world.start(newcomer);
    world.expect_within(60_000, |world| knows_all_members(world, newcomer));
}

#[test]
fn anti_entropy_delivers_missed_updates() {
    for seed in 0..5 {
        let mut world = World::converged(seed, 5);
        world.run(5_000);
        world.groups[4] = 1;
        let tags = Tags { role: "voter".to_owned(), ..Tags::default() };
        world.set_tags(1, tags.clone());
        // Longer than news is gossiped, shorter than a suspicion.
        world.run(1_500);
        world.groups[4] = 0;
        let id = world.nodes[1].id;
        world.expect_within(60_000, |world| {
            let view = world.nodes[4].swim.as_ref().unwrap().view();
            view.into_iter().any(|(of, _, profile)| of == id && profile.tags == tags)
        });
    }
}

#[test]
fn suspicion_is_confirmed_within_minimum_timeout() {
    for seed in 0..50 {
        let mut world = World::converged(seed, 4);
        world.kill(1);
        let first = |world: &World, state| {
            let found = world.changes.iter().find(|change| change.state == state);
            found.map(|change| change.at_ms)
        };
        world.expect_within(20_000, |world| first(world, State::Dead).is_some());
        let (suspect_ms, dead_ms) = (first(&world, State::Suspect), first(&world, State::Dead));
        let lasted_ms = dead_ms.unwrap() - suspect_ms.unwrap();
        assert!(
            lasted_ms <= Settings::default().suspicion_min_ms(4) + 10,
            "seed {seed}: {lasted_ms}"
        );
    }
}

#[test]
fn disjoint_groups_with_a_common_seed_merge_within_a_minute() {
    for seed in 0..5 {
        let mut world = World::new(seed, 6);
        let other = world.nodes[3].address;
        for node in &mut world.nodes[3..] {
            node.seeds = vec![other];
        }
        world.start_all();
        world.run(30_000);
        assert!(!world.all_alive());
        let first = world.nodes[0].address;
        world.nodes[5].seeds.push(first);
        world.expect_within(60_000, World::all_alive);
    }
}

#[test]
fn member_started_before_seed_joins_later() {
    let mut world = World::new(3, 4);
    (1..4).for_each(|node| world.start(node));
    world.run(60_000);
    world.start(0);
    world.expect_within(5_000, World::all_alive);
}

#[test]
fn leaving_member_is_not_declared_dead() {
    for seed in 0..10 {
        let mut world = World::converged(seed, 5);
        world.call(2, Swim::leave);
        world.expect_within(3_000, |world| world.all_see(2, State::Left));
        // The member still answers for a while, then it stops. Neither makes it dead.
        world.run(60_000);
        world.kill(2);
        world.run(120_000);
        assert!(world.all_see(2, State::Left), "seed {seed}");
        assert!(world.changes.iter().all(|change| change.state != State::Dead), "seed {seed}");
        world.start(2);
        world.expect_within(3_000, World::all_alive);
    }
}

#[test]
fn clusters_on_one_network_never_mix() {
    let mut world = World::new(6, 7);
    for (number, node) in world.nodes.iter_mut().enumerate().take(6) {
        node.tags.cluster = Some(1 + number as u128 % 2);
    }
    let everywhere: Vec<_> = world.nodes.iter().map(|node| node.address).collect();
    world.nodes.iter_mut().for_each(|node| node.seeds.clone_from(&everywhere));
    world.start_all();
    world.expect_within(30_000, |world| {
        (0..6).all(|node| {
            knows(world, 6, node) && knows(world, node, 6) && knows(world, node, (node + 2) % 6)
        })
    });
    world.run(120_000);
    for observer in 0..6 {
        for stranger in (0..6).filter(|other| other % 2 != observer % 2) {
            assert!(!knows(&world, observer, stranger), "{observer} knows {stranger}");
        }
    }
    assert!(world.dropped > 0, "the clusters never met");
    // The member now joins one cluster, and the other cluster's members disappear from its view.
    world.set_tags(6, Tags { cluster: Some(1), ..Tags::default() });
    assert!(knows(&world, 6, 0) && !knows(&world, 6, 1));
    world.expect_within(60_000, |world| {
        [1, 3, 5]
            .iter()
            .all(|other| world.state_in_view(*other, world.nodes[6].id) == Some(State::Dead))
    });
}

#[test]
fn encrypted_members_converge_during_key_rotation() {
    let (old, new) = (Key::new(&[1; 32]), Key::new(&[2; 32]));
    let mut world = World::new(9, 5);
    world.nodes[0].keys = KeyRing::new([old.clone(), new.clone()]);
    world.nodes[1].keys = KeyRing::new([new.clone(), old.clone()]);
    world.nodes[2].keys = KeyRing::new([old.clone(), new.clone()]);
    world.nodes[3].keys = KeyRing::new([Key::new(&[3; 32])]);
    world.start_all();
    world.run(30_000);
    assert!(knows(&world, 0, 1) && knows(&world, 1, 2) && knows(&world, 2, 0));
    for stranger in [3, 4] {
        assert!(!knows(&world, stranger, 0) && !knows(&world, 0, stranger), "{stranger}");
    }
}

#[test]
fn duplicate_identity_does_not_flood_network() {
    let mut world = World::converged(4, 5);
    let copy = world.add_node();
    world.nodes[copy].id = world.nodes[2].id;
    world.nodes[copy].incarnation = world.nodes[2].incarnation;
    world.start(copy);
    world.run(60_000);
    assert!(world.conflicts > 0);
    assert!(world.conflicts <= 60, "{} claims in a minute", world.conflicts);
    let sent = world.nodes[0].sent_bytes / 60;
    assert!(sent < 20_000, "{sent} bytes/s");
}

#[test]
fn slow_same_seed_gives_the_same_run() {
    let run = |seed| {
        let mut world = World::new(seed, 8);
        world.loss = 0.1;
        world.start_all();
        world.run(20_000);
        world.pause(3, 4_000);
        world.groups[1] = 1;
        world.run(30_000);
        world.kill(5);
        world.groups[1] = 0;
        world.run(60_000);
        world.trace()
    };
    for seed in 0..3 {
        assert_eq!(run(seed), run(seed), "seed {seed}");
    }
    assert_ne!(run(1), run(2));
}

#[test]
fn garbage_and_mutated_datagrams_change_nothing() {
    let mut world = World::converged(2, 4);
    world.recording = Some(Vec::new());
    world.run(30_000);
    let recorded = world.recording.take().unwrap();
    let mut rng = ChaCha12Rng::seed_from_u64(3);
    let mut dropped = 0;
    for (from, _, mut bytes) in recorded {
        let at = rng.random_range(0..bytes.len());
        bytes[at] ^= 1 << rng.random_range(0..8);
        bytes.truncate(rng.random_range(0..=bytes.len()));
        let now_ms = world.now_ms;
        world.call(1, |swim| {
            let output = swim.handle(now_ms, from, &bytes);
            assert!(output.send.is_empty());
            assert!(output.events.iter().all(|event| matches!(event, Event::Dropped { .. })));
            dropped += output.events.len();
            Output::default()
        });
    }
    assert!(dropped > 50, "{dropped}");
    world.run(10_000);
    assert!(world.all_alive());
}

#[test]
fn forged_datagrams_with_valid_checksum_are_harmless() {
    let mut world = World::converged(2, 4);
    world.recording = Some(Vec::new());
    world.set_tags(1, Tags { role: "voter".to_owned(), ..Tags::default() });
    world.run(60_000);
    let recorded = world.recording.take().unwrap();
    let codec = Codec::new(None, KeyRing::default());
    let mut rng = ChaCha12Rng::seed_from_u64(4);
    let mut understood = 0;
    for (from, _, datagram) in recorded.iter().cycle().take(20_000) {
        let mut body = codec.decode(datagram).unwrap();
        for _ in 0..rng.random_range(1..4) {
            let at = rng.random_range(0..body.len());
            body[at] = rng.random();
        }
        let now_ms = world.now_ms;
        let forged = codec.encode(&body, &[0; NONCE_BYTES]);
        world.call(1, |swim| {
            let output = swim.handle(now_ms, *from, &forged);
            understood += usize::from(output.events.is_empty());
            output
        });
    }
    assert!(understood > 5_000, "{understood}");
    assert!(!world.all_alive(), "no forged accusation was believed");
    world.expect_within(60_000, World::all_alive);
    world.changes.clear();
    world.run(60_000);
    assert_eq!(world.false_deaths(), 0);
}

#[test]
fn protocol_does_no_io() {
    let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("src");
    let swim = std::fs::read_dir(source.join("swim")).unwrap().map(|file| file.unwrap().path());
    let files: Vec<_> =
        swim.chain([source.join("codec.rs"), source.join("encryption.rs")]).collect();
    assert!(files.len() > 10);
    for path in files {
        let text = std::fs::read_to_string(&path).unwrap();
        for word in
            ["tokio", "std::time", "std::fs", "std::io", "Socket::", "rand::rng()", "HashMap"]
        {
            assert!(!text.contains(word), "{} uses {word}", path.display());
        }
    }
}
