//! No version of a program gets an entry of another version.

use protocol::level::SOUND_TABLES;
use protocol::machine::versions::{Offer, Report, Version};
use raft::command::{Command, Kind};
use raft::consensus::{Entry, Index, LogId, MachineState, NodeId, Restored, Term};
use raft::pipeline::digest_commits::{DetachCause, MachineEvent, Passed};
use raft::pipeline::digest_entries::EntriesEvent;
use raft::pipeline::machine_link::versions::{OwnFiles, Trial};
use rand::rngs::ChaCha8Rng;
use rand::{RngExt, SeedableRng};

use super::commits::{World, command, entry_of, id};
use super::fixture::{
    Node, attached_with, commits, detached, old_log, payload, poison, run, three,
};
use super::levels::{NEXT, cluster};
use super::tables::Tables;
use crate::recorded::sentence;

fn switch(index: u64, version: u64, from: Option<u64>) -> Entry {
    let body = Command::switch_body(Version(version), from.map(Index));
    entry_of(index, Kind::Switch, (0, 0), body)
}

/// A version of a program of the first level, whose copies all run each command.
fn program(attachment: u64, applied: u64, version: u64, has_tables: bool) -> MachineEvent {
    attached_with(attachment, id(applied), "program", |can| {
        (can.level, can.program, can.has_tables) = (Some(1), Some(Version(version)), has_tables);
    })
}

/// A version of a program with tables of this build.
fn tables(applied: LogId, version: Version) -> MachineEvent {
    attached_with(0, applied, "program", |can| {
        (can.program, can.has_tables) = (Some(version), true);
    })
}

/// Connects a version that has applied `applied`. Returns whether it gets entries.
fn connect(world: &mut World, version: u64, applied: u64) -> bool {
    world.attachment += 1;
    world.unanswered.clear();
    world.machine(program(world.attachment, applied, version, false));
    accept(world)
}

/// Decides about a state machine that waits, as the first stage does.
fn accept(world: &mut World) -> bool {
    let Some(applied) = world.stage.attaching() else { return false };
    let mut is_needed = false;
    world.run(|stage| is_needed = stage.has_needed_version(applied.index));
    is_needed && world.start_feed() > 0
}

/// Gives the stage the entries that it wants, up to `committed`.
fn feed(world: &mut World, log: &[Entry], committed: usize) {
    let next = usize::try_from(world.stage.wanted().0.0).unwrap();
    world.feed(log.get(next - 1..committed).unwrap_or_default());
}

#[test]
fn each_entry_is_applied_by_its_version_whenever_the_program_or_raft_restarts() {
    for seed in 0..300 {
        let mut random = ChaCha8Rng::seed_from_u64(seed);
        // The version of each entry. Versions return, and switches can follow each other.
        let (mut log, mut versions) = (vec![switch(1, 1, Some(1))], vec![1, 1]);
        for index in 2..=40 {
            let now = *versions.last().unwrap();
            let next = if random.random_ratio(1, 6) { now % 3 + 1 } else { now };
            log.push(if next == now { command(index, 0, 0) } else { switch(index, next, None) });
            versions.push(next);
        }
        let (mut world, mut running, mut saved, mut committed) = (World::new(), 0, 0, 1);
        for step in 0.. {
            assert!(step < 5_000, "seed {seed}: no progress");
            let status = world.stage.status();
            match random.random_range(0..12) {
                _ if status.applied == Index(40) => break,
                0 => world = World::new(),
                1 | 2 => committed = log.len().min(committed + random.random_range(1..9)),
                3 if status.is_attached() => saved = status.applied.0.max(saved),
                4..=6 if status.versions.needs_snapshot => saved = status.applied.0,
                // It may be any version, and it is restored from the snapshot.
                7 | 8 if !status.is_attached() && status.versions.needed.is_some() => {
                    running = random.random_range(1..=3);
                    connect(&mut world, running, saved);
                }
                9 => drop(accept(&mut world)),
                _ => world.answer_all(),
            }
            world.run(|stage| stage.note_snapshot(Index(saved)));
            feed(&mut world, &log, committed);
            for (index, _) in world.applied.drain(..) {
                let needed = versions[usize::try_from(index).unwrap() - 1];
                assert_eq!(running, needed, "seed {seed}: entry {index}");
            }
            assert_eq!(world.discarded, [] as [String; 0], "seed {seed}");
        }
    }
}

#[test]
fn copy_that_applied_an_entry_before_a_switch_reached_back_to_it_is_discarded() {
    let log = [switch(1, 1, Some(1)), command(2, 0, 0), command(3, 0, 0), switch(4, 2, Some(3))];
    let mut world = World::new();
    connect(&mut world, 1, 0);
    world.apply(&log[..3]);
    world.apply(&log[3..]);
    assert!(!accept(&mut world));
    assert!(world.discarded[0].contains("entry 3, and has no snapshot"), "{:?}", world.discarded);

    world.applied.clear();
    assert!(connect(&mut world, 1, 0));
    world.apply(&log);
    assert!(world.stage.status().versions.needs_snapshot);
    world.run(|stage| stage.note_snapshot(Index(2)));
    assert!(!accept(&mut world) && connect(&mut world, 2, 2));
    world.apply(&log[2..]);
    assert_eq!(world.applied_indexes(), [2, 3]);
}

#[test]
fn durable_copy_that_applied_a_corrected_entry_right_after_its_snapshot_is_discarded() {
    let log = [switch(1, 1, Some(1)), command(2, 0, 0), command(3, 0, 0), switch(4, 2, Some(3))];
    for (applied, is_used) in [(2, true), (3, false)] {
        let mut world = World::new();
        connect(&mut world, 1, 0);
        world.apply(&log[..3]);
        world.run(|stage| stage.note_snapshot(Index(2)));
        world.apply(&log[3..]);
        connect(&mut world, 2, applied);
        assert_eq!(world.stage.status().is_attached(), is_used);
        assert_eq!(world.discarded.len(), usize::from(!is_used), "{:?}", world.discarded);
    }
}

/// Found by review. No corrected version could reach back to that entry.
#[test]
fn skipped_entry_at_which_migrations_fail_still_breaks_the_program() {
    let skip = entry_of(3, Kind::Quarantine, (0, 0), Command::quarantine_body(Index(2)));
    let (log, mut world) = ([switch(1, 1, Some(1)), command(2, 0, 0), skip], World::new());
    let fails = || detached("it fails", poison(Index(2)));
    // The first report is from before the quarantine.
    for expected in [None, Some(Index(2))] {
        world.attachment += 1;
        world.machine(program(world.attachment, 0, 1, true));
        assert!(accept(&mut world));
        feed(&mut world, &log, 3);
        world.machine(fails());
        assert_eq!(world.stage.status().poison, expected);
    }
}

impl Node<Tables> {
    /// Starts the program of this version. Returns the version that the node then needs.
    fn start(&mut self, version: u64) -> Option<u64> {
        self.machine.version = version;
        self.tell(tables(self.machine.applied, Version(version)));
        self.pass_ms(2_000);
        self.stage.commits().status().versions.needed.map(|it| it.0)
    }
}

/// At level 8, each copy runs each command, and so needs the version of its time.
#[test]
fn note_of_an_earlier_release_keeps_tables_that_have_passed_a_switch() {
    let log = [
        payload(Kind::Level, Command::level_body(SOUND_TABLES)),
        payload(Kind::Switch, Command::switch_body(Version(1), Some(Index(1)))),
        payload(Kind::Switch, Command::switch_body(Version(2), None)),
        payload(Kind::Apply, "new"),
    ];
    let passed = Passed { entry: Index(4), version: Version(2) };
    for is_lost in [false, true] {
        let mut tables = Tables::default();
        tables.applied = if is_lost { LogId::default() } else { LogId::new(Term(1), Index(5)) };
        let commits = commits().with_passed(Some(passed));
        let mut node = Node::new(NodeId(1), old_log(&[1], &log), commits, tables);
        assert_eq!(node.stage.commits().status().versions.needed, Some(Version(2)));

        if is_lost {
            assert_eq!([node.start(2), node.start(1)], [Some(1); 2]);
            assert_eq!(node.machine.got, [1, 2, 3, 4].map(|entry| (entry, 1)));
            assert!(node.stage.commits().status().versions.needs_snapshot);
        } else {
            assert_eq!(node.start(2), Some(2));
            assert_eq!(node.machine.applied.index, node.stage.raft().last().index);
        }
    }
}

/// Found by the simulator: the old version got the entries after those that the new one had stored.
#[test]
fn program_that_may_have_obeyed_a_switch_waits_until_a_restarted_raft_has_read_it() {
    let log = [switch(1, 1, Some(1)), command(2, 0, 0), command(3, 0, 0), switch(4, 2, Some(2))];
    // The entries in memory, the end of the log, what the program has applied, whether it waits.
    for (tail, last, applied, waits) in [
        (&log[..], 4, 2, true),
        (&[], 4, 2, true),
        (&log[..], 4, 1, false),
        (&log[..3], 3, 2, false),
        (&log[..], 3, 2, false),
    ] {
        let mut world = World::new();
        world.run(|stage| {
            stage.inherit(NodeId(1), tail, tail.last().map_or(Index(4), |it| it.id.index));
        });
        world.run(|stage| stage.note_snapshot(Index(1)));
        world.feed(&log[..3]);
        world.machine(program(0, applied, 1, false));
        assert_eq!(world.stage.awaits_switch(Index(applied), Index(last)), waits);
        world.feed(&log[3..]);
        assert!(!world.stage.awaits_switch(Index(applied), Index(4)));
    }
}

/// Found by the simulator: a disk was replaced while all copies were stuck, and the cluster stayed so.
#[test]
fn voter_that_lacks_the_broken_version_does_not_hold_up_the_corrected_one() {
    let (broken, corrected) = (Version(1), Version(2));
    let files = |version, cannot_run: Option<Version>| {
        let offer = Offer { version, recompute: false, by_operator: false, number: 0 };
        let trial = cannot_run.is_none().then_some(Trial {
            offer,
            replaces: broken,
            outcome: Ok(()),
            lacks: Vec::new(),
        });
        let report = Report { offer: Some(offer), cannot_run, ..Report::default() };
        EntriesEvent::OwnFiles(Some(Box::new(OwnFiles { report, trial })))
    };
    // The leader, or a follower. After a restart, it may have applied the entry (found by a review).
    for (lacking, restarts) in [(0, false), (2, false), (2, true)] {
        let mut nodes = cluster((NEXT, NEXT));
        for node in &mut nodes {
            node.inbox.push(files(broken, None));
        }
        run(&mut nodes, 100);
        assert_eq!(nodes[0].condition().program.cluster, Some(broken));

        nodes[0].submit(Kind::Apply, "breaks it");
        for (place, node) in nodes.iter_mut().enumerate() {
            let entry = node.machine.applied.index.next();
            let cause = if place == lacking { DetachCause::Other } else { poison(entry) };
            node.tell(detached("it ended", cause));
        }
        run(&mut nodes, 20);
        if restarts {
            nodes[lacking].upgrade();
            nodes[lacking].answers.clear();
        }
        for (place, node) in nodes.iter_mut().enumerate() {
            node.inbox.push(files(corrected, (place == lacking).then_some(broken)));
        }
        run(&mut nodes, 100);
        let expected = if restarts { broken } else { corrected };
        assert_eq!(nodes[1].condition().program.cluster, Some(expected), "{lacking}");
    }
}

/// Found by the tutorial on a busy machine: the follower gave up its vote just before the leader was killed.
#[test]
fn follower_whose_program_starts_slowly_is_not_left_behind_by_the_first_version() {
    let version = Version(1);
    let offer = Offer { version, recompute: false, by_operator: false, number: 0 };
    let node = |id: NodeId| {
        let mut node = Node::new(id, Restored::default(), commits(), Tables::default());
        if id != NodeId(3) {
            node.tell(tables(LogId::default(), version));
        }
        node
    };
    let mut nodes = three(node, 100);

    // Results have begun by now, so the log names no version for its first entries.
    for node in &mut nodes {
        let report = Report { offer: Some(offer), ..Report::default() };
        node.inbox.push(EntriesEvent::OwnFiles(Some(Box::new(OwnFiles { report, trial: None }))));
    }
    run(&mut nodes, 100);

    let slow = nodes[2].condition();
    assert_eq!(slow.program.cluster, Some(version));
    assert_eq!(slow.refusal, None);
}

/// Found by the simulator: one node applied the entry with the second version, and the others with
/// the third.
#[test]
fn entry_is_not_taken_from_a_corrected_version_before_that_has_failed() {
    let mut nodes = cluster((NEXT, NEXT));
    let entry = nodes[0].machine.applied.index.next().next();
    let mut offer = |version: u64, failed: Option<u64>| {
        let (replaces, version) = (Version(version - 1), Version(version));
        let offer = Offer { version, recompute: false, by_operator: false, number: 0 };
        if failed.is_some() {
            nodes[0].submit(Kind::Apply, "breaks it");
        }
        for node in &mut nodes {
            if let Some(failed) = failed {
                node.tell(attached_with(0, node.machine.applied, "kv", |can| {
                    (can.level, can.program) = (Some(NEXT), Some(Version(failed)));
                }));
                node.tell(detached("it ended", poison(entry)));
            }
            let report = Report { offer: Some(offer), ..Report::default() };
            let trial = Some(Trial { offer, replaces, outcome: Ok(()), lacks: Vec::new() });
            node.inbox.push(EntriesEvent::OwnFiles(Some(Box::new(OwnFiles { report, trial }))));
        }
        run(&mut nodes, 100);
        nodes[1].stage.commits().status().versions.current.unwrap().0
    };
    assert_eq!([offer(1, None), offer(2, Some(1))], [1, 2]);
    assert_eq!(offer(3, None), 2, "version 2 may be applying the entry");
    assert_eq!(offer(3, Some(2)), 3);
}

#[test]
fn switch_is_no_failure_until_it_takes_long() {
    let mut world = World::new();
    connect(&mut world, 1, 0);
    world.apply(&[switch(1, 1, Some(1)), switch(2, 2, None), command(3, 0, 0)]);
    world.states.clear();
    (1..1_000).for_each(|now| world.tick(now));
    assert_eq!(world.states, []);
    let stall = world.stage.status().stall.unwrap();
    assert_eq!(&*stall, sentence("status/busy-with-snapshot"));
    (1_000..1_200).for_each(|now| world.tick(now));
    assert_eq!(world.states, [MachineState::Broken { given: Index(2) }]);
}

/// Else a leader without a copy of the next version would answer nobody for 10 s.
#[test]
fn next_version_that_cannot_run_is_a_failure_at_once() {
    let broken = [MachineState::Broken { given: Index(2) }];
    for (reason, cause, expected) in [
        ("status/starting", DetachCause::Starting, &[][..]),
        ("status/switching", DetachCause::Switching, &[]),
        ("failure/no-copy", DetachCause::Other, &broken),
    ] {
        let reason = sentence(reason);
        let mut world = World::new();
        connect(&mut world, 1, 0);
        world.apply(&[switch(1, 1, Some(1)), switch(2, 2, None), command(3, 0, 0)]);
        world.tick(1);
        world.states.clear();
        world.machine(detached(reason, cause));
        (2..200).for_each(|now| world.tick(now));
        assert_eq!(world.states, expected, "{reason}");
    }
}

#[test]
fn switch_is_said_as_recorded() {
    let mut world = World::new();
    connect(&mut world, 1, 0);
    world.apply(&[switch(1, 1, Some(1)), switch(2, 2, None)]);
    world.run(|stage| stage.note_snapshot(Index(2)));
    assert_eq!(&*world.stage.status().machine, sentence("status/switching"), "while it drains");
    assert!(!accept(&mut world));
    assert_eq!(&*world.stage.status().machine, sentence("status/switching"), "once it is refused");
    assert_eq!(world.switches, [Version(2)]);
}
