//! SIGKILL and SIGSTOP of `raft` processes and whole nodes, and orderly stops.

use std::time::Duration;

use protocol::client::Outcome;
use protocol::kv::command::Command;
use protocol::settings::Program;
use rustix::process::Signal;
use tokio::time::timeout;

use crate::harness::caller::{AttemptError, Caller, number};
use crate::harness::cluster::Cluster;
use crate::harness::load::{ENOUGH_COMMANDS, Load, counter};
use crate::harness::settings::QUICK;
use crate::harness::wait::eventually;

/// A value that only up-to-date nodes have.
const NEWS: &str = "acknowledged";
/// Many election timeouts.
const SUSPENDED: Duration = Duration::from_secs(4);
/// Maximum increase of the term after all processes were suspended: one election, and one
/// repetition.
const FEW_TERMS: u64 = 2;
/// More than enough time for a request to reach the node's socket.
const QUESTION_LEAVES: Duration = Duration::from_millis(200);

#[tokio::test]
async fn leader_crashes_do_not_lose_or_repeat_commands() {
    let mut cluster = Cluster::form(3, QUICK).await;
    // `library` and `middle` kill leaders under clients that use RPC.
    let load = Load::start_http(&cluster, "leaders");
    for _ in 0..3 {
        load.proceeds(ENOUGH_COMMANDS).await;
        let leader = cluster.leader().await;
        let before = cluster.answer(leader).await;
        cluster.node(leader).bounce(Program::Raft).await;
        let after = cluster.answer(leader).await;
        assert_eq!((after.id, after.boot), (before.id, before.boot + 1));
        load.proceeds(ENOUGH_COMMANDS).await;
        cluster.all_catch_up().await;
    }
    load.stop().await.check(&cluster).await;
}

#[tokio::test]
async fn cluster_recovers_with_any_start_order() {
    let mut cluster = Cluster::form(3, QUICK).await;
    let load = Load::start(&cluster, "nodes");
    load.proceeds(ENOUGH_COMMANDS).await;
    let leader = cluster.leader().await;
    cluster.node(leader).kill_all();
    load.proceeds(ENOUGH_COMMANDS).await;
    // `raft` normally starts last. Here it starts first.
    for program in [Program::Raft, Program::StateMachine, Program::Member] {
        cluster.node(leader).start(program).await;
    }
    cluster.all_catch_up().await;
    load.proceeds(ENOUGH_COMMANDS).await;

    for node in cluster.numbers() {
        cluster.node(node).kill_all();
    }
    for (program, nodes) in [
        (Program::StateMachine, [3, 1, 2]),
        (Program::Raft, [2, 3, 1]),
        (Program::Member, [1, 3, 2]),
    ] {
        for node in nodes {
            cluster.node(node).start(program).await;
            if program == Program::Raft {
                // Known before the first write: the first node is alone and writes nothing.
                assert!(cluster.answer(node).await.log_bytes > 0);
            }
        }
    }
    load.proceeds(ENOUGH_COMMANDS).await;
    cluster.all_vote().await;
    cluster.all_catch_up().await;
    load.stop().await.check(&cluster).await;
}

#[tokio::test]
async fn suspended_leader_gives_no_stale_read() {
    let mut cluster = Cluster::form(3, QUICK).await;
    let load = Load::start(&cluster, "frozen");
    load.proceeds(ENOUGH_COMMANDS).await;
    let old = cluster.leader().await;
    let mut direct = Caller::new(vec![cluster.endpoint(old)], 0);
    let before = direct.get_here(&counter("frozen")).await.expect("it leads");
    let term = cluster.answer(old).await.term;

    cluster.node(old).signal(Program::Raft, Signal::STOP);
    let others: Vec<_> =
        cluster.numbers().filter(|node| *node != old).map(|node| cluster.endpoint(node)).collect();
    let mut caller = Caller::new(others, 0);
    caller.open_session().await;
    // The new leader acknowledges this write while the old one still believes that it leads.
    caller.put("news", NEWS).await;
    let during = caller.get(&counter("frozen")).await;

    // The request waits in the old leader's socket, so that it is handled first after the resume.
    let asked = async {
        let mut question = std::pin::pin!(direct.get_here("news"));
        assert!(timeout(QUESTION_LEAVES, &mut question).await.is_err(), "it is frozen");
        cluster.node(old).signal(Program::Raft, Signal::CONT);
        question.await
    };
    assert_knows_news_or_refuses(asked.await);
    eventually("the old leader is in a newer term", async || {
        assert_knows_news_or_refuses(direct.get_here("news").await);
        let status = cluster.answer(old).await;
        (status.term > term).then_some(())
    })
    .await;
    let after = caller.get(&counter("frozen")).await;
    assert!(as_number(before) <= as_number(during.clone()));
    assert!(as_number(during) <= as_number(after));
    load.proceeds(ENOUGH_COMMANDS).await;
    cluster.all_catch_up().await;
    load.stop().await.check(&cluster).await;
}

fn assert_knows_news_or_refuses(answer: Result<Option<String>, AttemptError>) {
    if let Ok(value) = answer {
        assert_eq!(value.as_deref(), Some(NEWS), "a stale answer");
    }
}

/// Number of elections started by a leadership transfer.
fn transfers(cluster: &mut Cluster) -> usize {
    let logs = cluster.numbers().map(|node| cluster.node(node).log_text(Program::Raft));
    logs.map(|log| log.matches("leadership was transferred").count()).sum()
}

fn as_number(value: Option<String>) -> u64 {
    value.map_or(0, |text| text.parse().unwrap())
}

/// Suspends all processes, as when the whole machine sleeps. Afterwards, the nodes
/// must not conclude that the leader has failed.
#[tokio::test]
async fn slow_suspended_cluster_resumes_with_few_elections() {
    let mut cluster = Cluster::form(3, QUICK).await;
    let load = Load::start(&cluster, "suspended");
    for _ in 0..2 {
        load.proceeds(ENOUGH_COMMANDS).await;
        let before = cluster.terms().await.into_iter().max().unwrap();
        let mut direct = Caller::new(vec![cluster.endpoint(1)], 0);
        drop(direct.get_here("k").await);
        signal_all(&mut cluster, Signal::STOP);
        let silence = timeout(SUSPENDED, direct.get_here("k"));
        assert!(silence.await.is_err(), "no node answers while all are suspended");
        signal_all(&mut cluster, Signal::CONT);
        load.proceeds(ENOUGH_COMMANDS).await;
        let after = cluster.terms().await.into_iter().max().unwrap();
        assert!(after <= before + FEW_TERMS, "terms {before} to {after}");
        cluster.all_catch_up().await;
    }
    load.stop().await.check(&cluster).await;
}

fn signal_all(cluster: &mut Cluster, signal: Signal) {
    for node in cluster.numbers() {
        for program in Program::ALL {
            cluster.node(node).signal(program, signal);
        }
    }
}

#[tokio::test]
async fn retry_after_leader_crash_applies_once() {
    let mut cluster = Cluster::form(3, QUICK).await;
    let mut caller = Caller::new(cluster.endpoints(), 0);
    caller.open_session().await;
    let add = |by| Command::Incr { key: "n".into(), by };
    let first = caller.submit_as(1, 1, &add(5)).await;
    let second = caller.submit_as(2, 1, &add(7)).await;
    assert_eq!(
        (number(first.outcome.clone()), number(second.outcome.clone())),
        (Some(5), Some(12))
    );

    assert_eq!(caller.submit_as(1, 1, &add(5)).await, first);
    let leader = cluster.leader().await;
    cluster.node(leader).kill(Program::Raft);
    assert_eq!(caller.submit_as(2, 1, &add(7)).await, second);
    assert_eq!(caller.submit_as(1, 1, &add(5)).await, first);
    cluster.node(leader).start(Program::Raft).await;
    cluster.all_catch_up().await;

    // After a restart of the whole cluster, the command is known as applied, but its result may be
    // gone.
    cluster.restart().await;
    let again = caller.submit_as(2, 1, &add(7)).await;
    assert_eq!(again.index, second.index);
    assert!(again.outcome == second.outcome || again.outcome == Outcome::AlreadyApplied);
    assert_eq!(caller.get("n").await.as_deref(), Some("12"));
}

#[tokio::test]
async fn orderly_stop_exits_with_0_without_loss() {
    let mut cluster = Cluster::form(3, QUICK).await;
    let load = Load::start(&cluster, "stops");
    for _ in 0..2 {
        load.proceeds(ENOUGH_COMMANDS).await;
        let leader = cluster.leader().await;
        assert_eq!(cluster.node(leader).terminate(Program::Raft).await, Some(0));
        load.proceeds(ENOUGH_COMMANDS).await;
        cluster.node(leader).start(Program::Raft).await;
        cluster.all_catch_up().await;
    }
    assert!(transfers(&mut cluster) > 0, "a stopping leader transfers its leadership");
    let follower = cluster.follower().await;
    cluster.node(follower).terminate_all().await;
    cluster.node(follower).start_all().await;
    load.proceeds(ENOUGH_COMMANDS).await;
    cluster.all_catch_up().await;
    load.stop().await.check(&cluster).await;
}
