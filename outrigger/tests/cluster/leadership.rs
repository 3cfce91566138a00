//! Leadership transfers by operators, and commands that are forwarded while the leader changes.

use protocol::settings::Program;
use rustix::process::Signal;
use serde_json::json;

use crate::harness::caller::Caller;
use crate::harness::cluster::Cluster;
use crate::harness::settings::{QUICK, STEADY};
use crate::harness::typed::{ask, succeed};

#[tokio::test]
async fn leadership_transfer_works_through_any_node() {
    let cluster = Cluster::form(3, STEADY).await;
    for node in cluster.numbers() {
        for target in cluster.numbers() {
            let through = [cluster.endpoint(node)];
            let status = cluster.answer(target).await;
            let leads = cluster.leader().await == target;
            let told = ask(&through, &["transfer", &status.name, "--output=json"]);
            if leads {
                assert_eq!((told.code, told.json()["error"].as_str()), (Some(1), Some("refused")));
                assert!(told.out.contains("is already the leader"), "{}", told.out);
            } else {
                let leader =
                    json!({ "id": status.id, "address": cluster.endpoint(target).to_string() });
                assert_eq!((told.code, &told.json()["leader"]), (Some(0), &leader), "{}", told.out);
            }
            cluster.until(target, "leads", |status| status.role == "leader").await;
        }
    }
    let old = cluster.leader().await;
    let told = succeed(&[cluster.endpoint(old)], &["transfer"]);
    let new = cluster.leader().await;
    assert!(new != old && told.contains(&cluster.endpoint(new).to_string()), "{told}");

    // A unique prefix of an id is enough.
    let id = cluster.answer(old).await.id;
    assert!(succeed(&cluster.endpoints(), &["campaign", &id[..15]]).contains(&id));
    cluster.until(old, "leads", |status| status.role == "leader").await;
}

#[tokio::test]
async fn leadership_transfer_refuses_unsuitable_targets() {
    let mut cluster = Cluster::form(3, STEADY).await;
    let learner = cluster.add_node().await;
    cluster.until(learner, "learns", |status| status.role == "learner").await;
    let leader = cluster.leader().await;
    let before = cluster.answer(leader).await;
    let through = [cluster.endpoint(learner)];
    for (words, part) in [
        (&["transfer", "node4"][..], "is a learner"),
        (&["campaign"], "is a learner"),
        (&["transfer", "n9"], "no node has a name"),
        (&["transfer", "127."], "may be any of"),
        (&["campaign", &before.id], "is already the leader"),
    ] {
        let told = ask(&through, words);
        assert_eq!(told.code, Some(1), "{words:?}: {}{}", told.out, told.err);
        assert!(told.err.contains(part), "{words:?}: {}", told.err);
    }
    let after = cluster.answer(leader).await;
    assert_eq!((after.role, after.term), (before.role, before.term), "nothing moved");
}

#[tokio::test]
async fn transfer_to_suspended_node_keeps_leader() {
    let mut cluster = Cluster::form(3, QUICK).await;
    let (leader, frozen) = (cluster.leader().await, cluster.follower().await);
    let target = cluster.answer(frozen).await.id;
    cluster.node(frozen).signal(Program::Raft, Signal::STOP);
    let other = cluster.numbers().find(|node| ![leader, frozen].contains(node)).unwrap();
    let told = ask(&[cluster.endpoint(other)], &["transfer", &target]);
    cluster.node(frozen).signal(Program::Raft, Signal::CONT);
    // The transfer is not refused: the target may have started its election, and may win it after
    // it resumes.
    assert_eq!(told.code, Some(3), "{}{}", told.out, told.err);
    assert!(told.err.contains("did not take over in time"), "{}", told.err);
    let mut caller = Caller::new(vec![cluster.endpoint(leader)], 0);
    caller.open_session().await;
    caller.put("k", "v").await;
}

#[tokio::test]
async fn next_leader_answers_forwarded_commands() {
    let mut cluster = Cluster::form(3, QUICK).await;
    let old = cluster.leader().await;
    let others: Vec<_> =
        cluster.numbers().filter(|node| *node != old).map(|node| cluster.endpoint(node)).collect();
    let mut callers = Vec::new();
    for endpoint in &others {
        let mut caller = Caller::new(vec![endpoint.clone()], 0);
        caller.open_session().await;
        callers.push(caller);
    }
    cluster.node(old).signal(Program::Raft, Signal::STOP);
    let mut answered = Vec::new();
    for caller in &mut callers {
        // The first command is forwarded to the suspended leader. Only the forwarding node can
        // learn of the next leader.
        answered.push(caller.increment("n").await);
        assert_eq!(caller.get("n").await, Some(answered.len().to_string()));
        assert_eq!(caller.failures, Vec::<String>::new(), "no attempt failed");
    }
    cluster.node(old).signal(Program::Raft, Signal::CONT);
    assert_eq!(answered, [Some(1), Some(2)]);
    cluster.all_catch_up().await;
    assert_eq!(Caller::new(cluster.endpoints(), 0).get("n").await.as_deref(), Some("2"));
}
