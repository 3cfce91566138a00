//! Crashes of every process during a snapshot, its installation and a restore, and without any of
//! them. The load comes from clients that are killed, too.

use std::fs;
use std::path::PathBuf;

use protocol::settings::Program;

use super::killed_clients::{RetryingClient, SingleAttemptClient};
use super::snapshots::{fill, is_compacted, take_snapshot};
use crate::harness::cluster::Cluster;
use crate::harness::load::{CLIENTS, ENOUGH_COMMANDS, Load};
use crate::harness::settings::{CRAWLING, ORDERED_SNAPSHOTS, QUICK};
use crate::harness::typed::{ask, succeed};
use crate::harness::wait::eventually;

/// Large values that take about four seconds to transfer with [`CRAWLING`], enough for one
/// interruption.
const VALUES: usize = 16;
/// Large values for several interruptions.
const MANY_VALUES: usize = 48;
/// Clients that are killed repeatedly, in addition to the normal ones.
const KILLED_CLIENTS: usize = 4;

struct Scene {
    cluster: Cluster,
    load: Load,
    single_attempts: SingleAttemptClient,
}

#[derive(Clone, Copy, Debug)]
enum Victim {
    Raft(usize),
    Machine(usize),
    All,
}

impl Scene {
    async fn begin(cluster: Cluster, name: &'static str) -> Self {
        let mut load = Load::start(&cluster, name).without_pauses();
        for client in CLIENTS..CLIENTS + KILLED_CLIENTS {
            load.add(client, RetryingClient::new(&cluster, client).await);
        }
        let single_attempts = SingleAttemptClient::start(&cluster).await;
        Self { cluster, load, single_attempts }
    }

    /// Sets the rate of snapshots for future starts.
    fn pace(&mut self, mib_per_s: u64) {
        for node in self.cluster.numbers() {
            self.cluster.node(node).set(&format!("snapshot_rate_mib = {mib_per_s}"));
        }
    }

    /// Kills the victim with SIGKILL and restarts it.
    async fn crash(&mut self, victim: Victim) {
        match victim {
            Victim::Raft(node) => self.cluster.node(node).bounce(Program::Raft).await,
            Victim::Machine(node) => self.cluster.node(node).bounce(Program::StateMachine).await,
            Victim::All => self.cluster.restart().await,
        }
    }

    /// Waits for recovery, and checks that no command is lost or applied twice.
    async fn end(self) {
        let Self { cluster, load, single_attempts } = self;
        load.proceeds(ENOUGH_COMMANDS).await;
        cluster.all_catch_up().await;
        let ledger = load.stop().await;
        let killed = ledger.failures().iter().filter(|why| why.starts_with("killed")).count();
        println!("{} commands, {killed} clients killed over theirs", ledger.acknowledged());
        assert!(killed > 0, "no client was killed");
        ledger.check(&cluster).await;
        single_attempts.check(&cluster).await;
    }
}

/// Path of a file in a node's snapshot directory.
fn snapshot_file(cluster: &mut Cluster, node: usize, name: &str) -> PathBuf {
    cluster.node(node).data_dir().join("raft/snapshots").join(name)
}

#[tokio::test]
async fn crashes_of_any_process_apply_commands_once() {
    let mut scene = Scene::begin(Cluster::form(3, QUICK).await, "plain").await;
    let leader = scene.cluster.leader().await;
    let follower = scene.cluster.follower().await;
    scene.load.proceeds(ENOUGH_COMMANDS).await;
    for victim in [
        Victim::Raft(leader),
        Victim::Raft(follower),
        Victim::Machine(leader),
        Victim::Machine(follower),
        Victim::All,
    ] {
        scene.crash(victim).await;
        scene.load.proceeds(ENOUGH_COMMANDS).await;
        scene.cluster.all_catch_up().await;
    }
    scene.end().await;
}

#[tokio::test]
async fn slow_crashes_during_snapshot_lose_no_commands() {
    let cluster = Cluster::form(3, CRAWLING).await;
    fill(&cluster, VALUES).await;
    let mut scene = Scene::begin(cluster, "taking").await;
    for round in 0..5 {
        let leader = scene.cluster.leader().await;
        let follower = scene.cluster.follower().await;
        let (taker, victim) = match round {
            0 => (follower, Victim::Raft(follower)),
            1 => (leader, Victim::Raft(leader)),
            2 => (follower, Victim::Machine(follower)),
            3 => (follower, Victim::Raft(leader)),
            _ => (leader, Victim::All),
        };
        let before = scene.cluster.answer(taker).await.snapshot_index;
        let (endpoints, name) = (scene.cluster.endpoints(), format!("node{taker}"));
        let taking = tokio::task::spawn_blocking(move || ask(&endpoints, &["snapshot", &name]));
        let part = snapshot_file(&mut scene.cluster, taker, "taking.tmp");
        eventually("a snapshot that is being taken", async || part.exists().then_some(())).await;
        scene.crash(victim).await;
        scene.load.proceeds(ENOUGH_COMMANDS).await;
        taking.await.expect("asking does not panic");
        scene.cluster.all_catch_up().await;
        let after = scene.cluster.answer(taker).await.snapshot_index;
        if round != 3 {
            assert_eq!(after, before, "the snapshot was interrupted: {victim:?}");
        }
    }
    let follower = scene.cluster.follower().await;
    take_snapshot(&scene.cluster, follower);
    scene.end().await;
}

#[tokio::test]
async fn slow_crashes_during_install_or_restore_lose_nothing() {
    let mut cluster = Cluster::form(3, ORDERED_SNAPSHOTS).await;
    let receiver = cluster.follower().await;
    cluster.node(receiver).kill(Program::Raft);
    fill(&cluster, MANY_VALUES).await;
    let mut scene = Scene::begin(cluster, "installing").await;
    for node in scene.cluster.numbers().filter(|node| *node != receiver) {
        take_snapshot(&scene.cluster, node);
        scene.cluster.until(node, "compacted its log", is_compacted).await;
    }
    scene.pace(1);
    for node in scene.cluster.numbers().filter(|node| *node != receiver) {
        scene.crash(Victim::Raft(node)).await;
        scene.load.proceeds(ENOUGH_COMMANDS).await;
    }
    scene.cluster.node(receiver).start(Program::Raft).await;
    let part = snapshot_file(&mut scene.cluster, receiver, "incoming.part");
    for round in 0..5 {
        let have = || fs::metadata(&part).map_or(0, |part| part.len());
        let had = have();
        eventually("more of a snapshot arrives", async || {
            let now = have();
            (now > 0 && now != had).then_some(())
        })
        .await;
        let leader = scene.cluster.leader().await;
        let other = 6 - leader - receiver;
        let victim = match round {
            0 => Victim::Raft(receiver),
            1 => Victim::Machine(receiver),
            2 => Victim::Raft(leader),
            3 => Victim::Raft(other),
            _ => Victim::All,
        };
        let installed = scene.cluster.answer(receiver).await.snapshot_index;
        assert_eq!(installed, 0, "the transfer is not complete: {victim:?}");
        if matches!(victim, Victim::All) {
            // The rest is transferred without a rate limit.
            scene.pace(0);
        }
        scene.crash(victim).await;
        scene.load.proceeds(ENOUGH_COMMANDS).await;
    }
    scene.cluster.until(receiver, "has a snapshot", |status| status.snapshot_index > 0).await;
    scene.cluster.all_catch_up().await;
    let mut missed = 0;
    while !restore_is_cut(&mut scene, receiver).await {
        missed += 1;
        assert!(missed < 10, "no restore was interrupted");
    }
    let leader = scene.cluster.leader().await;
    if leader != receiver {
        succeed(&[scene.cluster.endpoint(receiver)], &["campaign"]);
    }
    scene.end().await;
}

/// Makes a node restore its state machine, and kills the state machine meanwhile. Returns false if
/// the restore was complete by then.
async fn restore_is_cut(scene: &mut Scene, node: usize) -> bool {
    let machine = scene.cluster.node(node).data_dir().join("machine");
    scene.cluster.node(node).kill(Program::StateMachine);
    fs::remove_dir_all(&machine).unwrap();
    let before = scene.cluster.node(node).log_text(Program::Raft).len();
    // Which error the kill causes depends on its moment. So this counts the attempts.
    let attempts_until_restored = |cluster: &mut Cluster| {
        let log = cluster.node(node).log_text(Program::Raft);
        let (attempts, _) = log[before..].split_once("state machine restored")?;
        Some(attempts.matches("restoring the state machine").count())
    };
    scene.cluster.node(node).start(Program::StateMachine).await;
    let stores = || {
        let names = fs::read_dir(&machine).unwrap().map(|item| item.unwrap().file_name());
        names.filter(|name| name.to_str().is_some_and(|name| name.starts_with("store-"))).count()
    };
    eventually("a store that is being restored", async || {
        (stores() > 1 || attempts_until_restored(&mut scene.cluster).is_some()).then_some(())
    })
    .await;
    scene.crash(Victim::Machine(node)).await;
    scene.load.proceeds(ENOUGH_COMMANDS).await;
    let attempts =
        eventually("a restore", async || attempts_until_restored(&mut scene.cluster)).await;
    scene.cluster.all_catch_up().await;
    attempts > 1
}
