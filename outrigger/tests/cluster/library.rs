//! The client library while leaders crash. One client has many commands in flight, and no command
//! is lost or applied twice. Batches of calls.

use std::collections::BTreeMap;
use std::time::Duration;

use protocol::client::batch::{self, Call, Reply};
use protocol::client::{
    ClientServiceRequest as Request, ClientServiceResponse as Response, Outcome, Query, Submit,
    SubmitError,
};
use protocol::kv::command::MAX_REQUEST_BYTES;
use protocol::settings::Program;
use raft_client::{Client, Credentials, Endpoint, Options, Role, Token};
use tokio::task::JoinSet;
use tokio::time::timeout;

use crate::harness::cluster::Cluster;
use crate::harness::load::{CLIENTS, Load};
use crate::harness::process::key_file;
use crate::harness::settings::{QUICK, STEADY};
use crate::harness::wait::PATIENCE;

/// Concurrent commands of one session.
const COMMANDS: usize = 64;
/// Acknowledged commands that prove that the cluster works.
const ENOUGH_COMMANDS: u64 = 200;

#[tokio::test]
async fn client_with_many_commands_survives_leader_crashes() {
    let mut cluster = Cluster::form(3, QUICK).await;
    // The client gets only one endpoint, and must find the other nodes.
    let client = Client::new(Options {
        timeout: PATIENCE,
        hedging_delay: Duration::from_secs(1),
        ..Options::new(vec![cluster.endpoint(1)])
    });
    let mut load = Load::start_with("library", |_| client.clone());
    for number in CLIENTS..COMMANDS {
        load.add(number, client.clone());
    }
    for _ in 0..3 {
        let leader = cluster.leader().await;
        load.proceeds(ENOUGH_COMMANDS).await;
        cluster.node(leader).bounce(Program::Raft).await;
        load.proceeds(ENOUGH_COMMANDS).await;
        cluster.all_catch_up().await;
    }
    // Kills all processes of the only node that the client was given.
    cluster.node(1).kill_all();
    load.proceeds(ENOUGH_COMMANDS).await;
    cluster.node(1).start_all().await;
    load.stop().await.check(&cluster).await;
}

/// Their results do not fit into one answer of the state machine, nor into one of the leader.
#[tokio::test]
async fn many_large_results_all_arrive_at_the_leader_and_at_a_follower() {
    let mut cluster = Cluster::form(3, STEADY).await;
    let leader = cluster.leader().await;
    // So the leader stays, however long its state machine takes.
    for follower in (1..=3).filter(|node| *node != leader) {
        cluster.node(follower).kill(Program::StateMachine);
    }
    for node in [leader, leader % 3 + 1] {
        let options = Options { discover: false, ..Options::new(vec![cluster.endpoint(node)]) };
        let client = Client::new(Options { timeout: PATIENCE, hedging_delay: PATIENCE, ..options });
        client.put("large", vec![7; 1_000_000]).await.unwrap();
        let as_command = |client: Client| async move { client.submit("GET large".into()).await };
        let all: JoinSet<_> = vec![client; 14].into_iter().map(as_command).collect();
        for receipt in all.join_all().await {
            assert!(receipt.unwrap().result.is_some_and(|it| it.len() >= 1_000_000));
        }
    }
}

/// Sends the requests together, behind a read that waits for a change that never comes. Returns their
/// answers.
async fn in_batch(endpoint: &Endpoint, role: Role, requests: Vec<Request>) -> Vec<Response> {
    let token = Token::new(&key_file().read().unwrap().unwrap(), role, PATIENCE, &[]);
    let credentials = Some(&Credentials::from_token(&token));
    let (mut calls, mut replies, _) =
        batch::connect(endpoint, credentials, 0, PATIENCE).await.unwrap();
    let count = requests.len();
    let requests = (0..).zip([query("GET n", u64::MAX)].into_iter().chain(requests));
    let call = |(id, request)| Call::Client { id, timeout_ms: u32::MAX, request };
    calls.send(requests.map(call).collect()).await.unwrap();
    let mut answers = BTreeMap::new();
    while answers.len() < count {
        for reply in timeout(PATIENCE, replies.receive()).await.unwrap().unwrap() {
            let Reply::Client { id: id @ 1.., response } = reply else { panic!("{reply:?}") };
            assert!(answers.insert(id, response).is_none(), "two answers to call {id}");
        }
    }
    answers.into_values().collect()
}

fn query(line: &'static str, after_index: u64) -> Request {
    let request = Query { query: line.into(), after_index, forward: true, for_kv: true };
    Request::Query { request }
}

fn submit(session: u64, sequence: u64, line: &str) -> Request {
    let (command, forward) = (line.to_owned().into(), true);
    let request = Submit { session, sequence, acked_below: 1, command, forward, for_kv: true };
    Request::Submit { request }
}

#[tokio::test]
async fn each_call_of_a_batch_has_its_own_answer() {
    let cluster = Cluster::form(3, QUICK).await;
    let clients = [(); 3].map(|()| Client::new(Options::new(cluster.endpoints())));
    let mut commands = Vec::new();
    for client in &clients {
        let session = client.incr("n", 1).await.unwrap().command_id.session;
        commands.extend((2..=100).map(|sequence| (session, sequence)));
    }
    // The second round repeats the first.
    let mut rounds = Vec::new();
    for node in [cluster.follower().await, cluster.leader().await] {
        let too_large = "x".repeat(MAX_REQUEST_BYTES + 1);
        let bad = [submit(7, 1, "INCR n"), submit(0, 0, "FROB n"), submit(0, 0, &too_large)];
        let good = commands.iter().map(|&(session, sequence)| submit(session, sequence, "INCR n"));
        let answers =
            in_batch(&cluster.endpoint(node), Role::Write, good.chain(bad).collect()).await;
        let mut results = answers.into_iter().rev().map(|answer| {
            let Response::Submit(result) = answer else { panic!("{answer:?}") };
            result
        });
        assert!(matches!(results.next(), Some(Err(SubmitError::TooLarge { .. }))));
        assert!(matches!(results.next().unwrap().unwrap().outcome, Outcome::Refused(_)));
        assert_eq!(results.next(), Some(Err(SubmitError::SessionExpired { session: 7 })));
        rounds.push(results.map(Result::unwrap).collect::<Vec<_>>());
    }
    assert_eq!(rounds[0], rounds[1]);
    let requests = vec![submit(0, 0, "INCR n"), query("GET n", 0)];
    let answers = in_batch(&cluster.endpoint(1), Role::Read, requests).await;
    assert!(matches!(answers[0], Response::Submit(Err(SubmitError::Denied(_)))), "{answers:?}");
    assert!(matches!(answers[1], Response::Query(Ok(_))), "{answers:?}");
    let client = Client::new(Options::new(cluster.endpoints()));
    assert_eq!(client.incr("n", 0).await.unwrap().result, Some(300));
}
