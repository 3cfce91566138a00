//! Access control: nodes need the cluster key, clients on other machines need a token.

use std::fs;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::Duration;

use protocol::client;
use protocol::keys::{ClusterKeys, KeyFile};
use protocol::settings::Program;
use protocol::token::{Role, Token};
use protocol::wire::{Credentials, Endpoint, Hello, Service};
use raft_client::{Client, CommandId, Error, Options, Refusal};

use crate::harness::cluster::Cluster;
use crate::harness::process::{credentials, key_file};
use crate::harness::settings::{QUICK, SMALL, STEADY};
use crate::harness::typed::{ask, client as run, succeed};
use crate::harness::wait::{PATIENCE, eventually};

/// Like `QUICK`, but clients on this machine need a token, too.
const GUARDED: &[&str] = &[SMALL, "client_auth = 'all'"];

#[tokio::test]
async fn node_joins_with_a_token() {
    let mut cluster = Cluster::form(1, QUICK).await;
    let token = succeed(&cluster.endpoints(), &["token", "join"]);
    cluster.define(2).launch_with(&[], &[("OUTRIGGER_JOIN_TOKEN", token.into())]);
    // The new node gets addresses together with the key, so it needs no seeds.
    cluster.until(1, "two nodes", |status| status.learners.len() + status.voters.len() == 2).await;
    let key = cluster.key_file(2);
    assert_eq!(KeyFile::new(&key).read().unwrap(), key_file().read().unwrap());
    assert!(cluster.node(1).log_text(Program::Raft).contains("a new node got the cluster key"));
}

#[tokio::test]
async fn peer_with_other_key_cannot_connect() {
    let cluster = Cluster::form(3, STEADY).await;
    let (leader, terms) = (cluster.leader().await, cluster.terms().await);
    let status = cluster.answer(leader).await;
    let own = u128::from_str_radix(&status.cluster.unwrap(), 16).unwrap();
    let id = |text: &str| u64::from_str_radix(text, 16).unwrap();
    // The id of a real peer, with the highest boot number.
    let peer = status.voters.iter().find(|voter| **voter != status.id).unwrap();
    let hello = Hello::new(Service::Peer, own, id(peer), u64::MAX).expecting(id(&status.id));
    let foreign = Credentials::from_keys(&ClusterKeys::random());
    let endpoint = cluster.endpoint(leader);
    let refused = endpoint.connect(Some(&foreign), PATIENCE).await.err().unwrap();
    assert!(refused.to_string().contains("cluster keys differ"), "{refused}");
    let mut plain = endpoint.connect(None, PATIENCE).await.unwrap();
    let refused = hello.open(&mut plain).await.unwrap_err().to_string();
    assert!(refused.contains("cluster key"), "{refused}");
    cluster.all_vote().await;
    assert_eq!(cluster.terms().await, terms, "no election");
}

#[tokio::test]
async fn client_needs_a_token_with_the_right_role() {
    let mut cluster = Cluster::form(1, GUARDED).await;
    let endpoints = cluster.endpoints();
    ask(&endpoints, &["--key-file=/nowhere", "PUT", "k", "v"]).fails(1, "outrigger token");
    ask(&endpoints, &["--key-file=/nowhere", "snapshot"]).fails(2, "/nowhere");
    let token = |role| format!("--token={}", succeed(&endpoints, &["token", role]));
    let (read, write, admin) = (token("read"), token("write"), token("admin"));
    assert_eq!(succeed(&endpoints, &[&write, "PUT", "k", "v"]), "Success! Set \"k\" to: \"v\"");
    assert_eq!(succeed(&endpoints, &[&read, "GET", "k"]), "v");
    for (token, words, needed) in
        [(&read, &["PUT", "k", "w"][..], "write"), (&write, &["snapshot"], "admin")]
    {
        ask(&endpoints, &[&[token.as_str()], words].concat())
            .fails(1, &format!("needs the role {needed}"));
    }
    assert!(succeed(&endpoints, &[&admin, "snapshot"]).contains("holds a snapshot"));
    let log = cluster.node(1).log_text(Program::Raft);
    assert!(log.contains("operation") && log.contains("Snapshot"), "operations are logged");
    assert_eq!(succeed(&endpoints, &[&read, "GET", "k"]), "v");
}

#[tokio::test]
async fn expired_token_error_names_the_token_command() {
    let cluster = Cluster::form(1, QUICK).await;
    let keys = key_file().read().unwrap().unwrap();
    let expired = Credentials::from_token(&Token::new(&keys, Role::Write, Duration::ZERO, &[]));
    let options = Options { credentials: Some(expired), ..Options::new(cluster.endpoints()) };
    let error = Client::new(options).put("k", "v").await.unwrap_err();
    assert!(matches!(error, Error::Refused(Refusal::Denied { .. })), "{error:?}");
    assert!(error.to_string().contains("outrigger token"), "{error}");
}

#[tokio::test]
async fn session_of_another_client_cannot_be_used() {
    let cluster = Cluster::form(1, QUICK).await;
    let client = Client::new(Options::new(cluster.endpoints()));
    let receipt = client.put("k", "mine").await.unwrap();
    let watched = client.watch(receipt.index).await.unwrap();
    let shown = watched.entries.first().unwrap().session;
    assert_ne!(shown, receipt.command_id.session);
    // Before ids were random, they were indexes of the log.
    for guess in (1..=receipt.index).chain([shown]) {
        let command_id = CommandId { session: guess, sequence: 2 };
        let error = client.repeating(command_id).put("k", "stolen").await.unwrap_err();
        assert!(error.to_string().contains("expired"), "{guess}: {error}");
    }
    assert_eq!(client.put("k", "mine again").await.unwrap().command_id.sequence, 2);
}

#[tokio::test]
async fn cluster_key_is_replaced_under_load() {
    // The nodes share one key file.
    let shared = tempfile::tempdir().unwrap();
    let file = KeyFile::new(shared.path().join("cluster.key"));
    file.write(&key_file().read().unwrap().unwrap()).unwrap();
    let cluster =
        Cluster::form(3, &[SMALL, &format!("key_file = '{}'", file.path().display())]).await;
    let client = Client::new(Options::new(cluster.endpoints()));
    let load = tokio::spawn(async move {
        let mut written = 0;
        while written < i64::MAX {
            written += 1;
            assert_eq!(client.incr("n", 1).await.unwrap().result, Some(written));
        }
    });
    let mut watch = TcpStream::connect(cluster.http(1)).unwrap();
    let token = Token::new(&file.read().unwrap().unwrap(), Role::Read, PATIENCE, &[]);
    let request = format!("Host: x\r\nConnection: close\r\nAuthorization: Bearer {token}");
    write!(watch, "GET /v1/watch HTTP/1.1\r\n{request}\r\n\r\n").unwrap();
    let endpoints: Vec<_> = cluster.endpoints().iter().map(Endpoint::to_string).collect();
    let (list, key) = (endpoints.join(","), format!("--key-file={}", file.path().display()));
    let root = cluster.root().to_owned();
    let rotated = tokio::task::spawn_blocking(move || {
        run(&root, &["--endpoints", &list, &key, "rotate-key"])
    });
    let rotated = rotated.await.unwrap();
    assert_eq!((rotated.code, rotated.err.as_str()), (Some(0), ""));
    assert!(!load.is_finished(), "no write failed");
    load.abort();
    assert_eq!(fs::read_to_string(file.path()).unwrap().lines().count(), 1);
    watch.set_read_timeout(Some(PATIENCE)).unwrap();
    let mut events = String::new();
    watch.read_to_string(&mut events).expect("a watch ends with its token");
    assert!(events.starts_with("HTTP/1.1 200") && events.contains("INCR"), "{events}");
    // The old key no longer works, and the nodes still talk to each other.
    let endpoint = cluster.endpoint(1);
    assert!(client::connect(&endpoint, Some(&credentials()), 0, PATIENCE).await.is_err());
    let new = Credentials::from_keys(&file.read().unwrap().unwrap());
    for endpoint in cluster.endpoints() {
        client::connect(&endpoint, Some(&new), 0, PATIENCE).await.unwrap();
    }
    cluster.all_vote().await;
    eventually("gossip continues", async || {
        let members = client::connect(&endpoint, None, 0, PATIENCE).await.ok()?.client;
        let members = members.members(tarpc::context::current()).await.ok()?;
        members.iter().all(|member| member.state == "alive").then_some(())
    })
    .await;
}
