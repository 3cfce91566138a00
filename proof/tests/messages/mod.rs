//! This release reads and writes the messages of the last one, which `recorded.txt` holds.

mod recorded;
mod samples;
mod sentences;

use std::collections::BTreeMap;
use std::pin::Pin;
use std::time::Instant;

use bytes::Bytes;
use member::encryption::{Key, KeyRing, NONCE_BYTES};
use member::swim::message::{Envelope, Update};
use protocol::client::health::{MonitorServiceRequest, MonitorServiceResponse};
use protocol::client::{ClientServiceRequest, ClientServiceResponse, batch};
use protocol::hex::{from_hex, to_hex};
use protocol::keys::ClusterKeys;
use protocol::machine::versions::{VersionServiceRequest, VersionServiceResponse};
use protocol::machine::{StateMachineServiceRequest, StateMachineServiceResponse};
use protocol::member::{MemberServiceRequest, MemberServiceResponse};
use protocol::token::{Role, Token};
use protocol::wire::{Codec, Hello, HelloError, HelloRefusal, Io, Service};
use raft::consensus::{Entry, Index, LogId, Payload, Term};
use raft::peer::peer_contract::{PeerServiceRequest, PeerServiceResponse};
use raft::pipeline::entries;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tarpc::tokio_serde::Serializer;
use tarpc::{ClientMessage, Response, ServerError};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::UnixStream;

use samples::Sampler;

#[tokio::test]
async fn every_kind_of_message_is_recorded_and_unchanged() {
    let mut recording = Recording::read();
    recording.contract::<ClientServiceRequest>("client-request");
    recording.contract::<ClientServiceResponse>("client-answer");
    recording.contract::<batch::Call>("batch-request");
    recording.contract::<batch::Reply>("batch-answer");
    recording.contract::<MonitorServiceRequest>("health-request");
    recording.contract::<MonitorServiceResponse>("health-answer");
    recording.contract::<PeerServiceRequest>("peer-request");
    recording.contract::<PeerServiceResponse>("peer-answer");
    recording.contract::<MemberServiceRequest>("member-request");
    recording.contract::<MemberServiceResponse>("member-answer");
    recording.contract::<StateMachineServiceRequest>("machine-request");
    recording.contract::<StateMachineServiceResponse>("machine-answer");
    recording.contract::<VersionServiceRequest>("version-request");
    recording.contract::<VersionServiceResponse>("version-answer");
    recording.contract::<Envelope>("gossip-envelope");
    recording.contract::<Update>("gossip-update");
    datagrams(&mut recording);
    hellos(&mut recording).await;
    frames(&mut recording).await;
    appended_entries(&mut recording);
    token(&mut recording);
    assert!(recording.missing.is_empty(), "add to recorded.txt:\n{}", recording.missing.join("\n"));
    assert!(recording.unchecked.is_empty(), "no longer known: {:?}", recording.unchecked.keys());
}

struct Recording {
    /// Bytes and value by name.
    unchecked: BTreeMap<&'static str, (&'static str, &'static str)>,
    /// Lines that the file lacks.
    missing: Vec<String>,
    sampler: Sampler,
}

impl Recording {
    fn read() -> Self {
        let lines = include_str!("recorded.txt").lines().filter(|line| !line.starts_with('#'));
        let unchecked = lines
            .filter_map(|line| line.split_once(' '))
            .map(|(name, rest)| (name, rest.split_once(' ').unwrap_or((rest, ""))))
            .collect();
        Self { unchecked, missing: Vec::new(), sampler: Sampler::default() }
    }

    /// Checks the lines of a type, and that each of its variants has one.
    fn contract<T: Serialize + DeserializeOwned>(&mut self, contract: &str) {
        let json = |message: &T| serde_json::to_string(message).unwrap();
        let prefix = format!("{contract}/");
        for (variants, sample) in self.sampler.samples::<T>() {
            let name = prefix.clone() + &variants.join(".");
            if !self.unchecked.contains_key(&*name) {
                self.missing.push(format!("{name} {} {}", to_hex(&encode(&sample)), json(&sample)));
            }
        }
        for (name, (hex, value)) in
            self.unchecked.extract_if(.., |name, _| name.starts_with(&prefix))
        {
            let message: T = postcard::from_bytes(&from_hex(hex).unwrap()).expect(name);
            let (written, read) = (to_hex(&encode(&message)), json(&message));
            if name.contains('@') {
                let has_grown =
                    written.starts_with(hex) && read.starts_with(value.trim_end_matches('}'));
                assert!(has_grown, "{name}: {written} {read}");
            } else {
                assert_eq!((&*read, &*written), (value, hex), "{name}");
            }
        }
    }

    /// Checks that these are the recorded bytes.
    fn bytes(&mut self, name: &str, bytes: &[u8]) {
        match self.unchecked.remove(name) {
            Some((hex, _)) => assert_eq!(to_hex(bytes), hex, "{name}"),
            None => self.missing.push(format!("{name} {}", to_hex(bytes))),
        }
    }
}

fn encode<T: Serialize>(message: &T) -> Bytes {
    Pin::new(&mut Codec).serialize(message).unwrap()
}

fn datagrams(recording: &mut Recording) {
    for (name, key) in [("datagram/plain", None), ("datagram/encrypted", Some(Key::new(&[1; 32])))]
    {
        let codec = member::codec::Codec::new(Some(7), KeyRing::new(key));
        let datagram = codec.encode(b"body", &[2; NONCE_BYTES]);
        recording.bytes(name, &datagram);
        assert_eq!(codec.decode(&datagram).unwrap(), b"body");
    }
}

/// Runs `talk` on a connection that receives `input` and then ends. Returns what it has sent.
async fn sent(input: &[u8], talk: impl AsyncFnOnce(Io)) -> Vec<u8> {
    let (ours, mut theirs) = UnixStream::pair().unwrap();
    theirs.write_all(input).await.unwrap();
    theirs.shutdown().await.unwrap();
    talk(Io::Unix(ours)).await;
    let mut bytes = Vec::new();
    theirs.read_to_end(&mut bytes).await.unwrap();
    bytes
}

/// Also checks that the versions of the last release are still accepted.
async fn hellos(recording: &mut Recording) {
    use HelloRefusal::{Busy, ForeignCluster, StaleBoot, Unauthenticated, Version, WrongNode};
    use Service::{Client, Health, Member, Peer, StateMachine};
    let released = |service, version| Hello {
        versions: (version, version),
        ..Hello::new(service, 7, 8, 9).expecting(8)
    };
    let opening =
        async |hello: Hello| sent(&[], async |mut io| drop(hello.open(&mut io).await)).await;
    for (service, version) in [(Peer, 5), (Client, 2), (StateMachine, 3), (Member, 4), (Health, 1)]
    {
        let (theirs, ours) = (released(service, version), Hello::new(service, 7, 8, 1));
        let bytes = opening(theirs).await;
        recording.bytes(&format!("hello/{service:?}"), &bytes);
        let accept =
            async |mut io| assert_eq!(ours.answer(&mut io, |_| Ok(())).await.unwrap(), theirs);
        sent(&bytes, accept).await;
    }
    let hello = released(Peer, 5);
    for reason in [
        Version,
        HelloRefusal::Service,
        ForeignCluster,
        WrongNode,
        StaleBoot,
        Busy,
        Unauthenticated,
    ] {
        let refuse = async |mut io| drop(hello.answer(&mut io, |_| Err(reason)).await);
        let bytes = sent(&opening(hello).await, refuse).await;
        recording.bytes(&format!("hello/refused.{reason:?}"), &bytes);
        let read = async |mut io| {
            let error = hello.open(&mut io).await.unwrap_err();
            assert!(
                matches!(error, HelloError::RefusedByPeer { refusal, .. } if refusal == reason)
            );
        };
        sent(&bytes, read).await;
    }
}

/// Each side of this release names the step, whether it has called or was called.
#[tokio::test]
async fn state_machine_and_raft_of_the_last_release_are_told_what_to_rebuild_or_restart() {
    let ours = Hello::new(Service::StateMachine, 7, 8, 9);
    let released = Hello { versions: (1, 1), ..ours };
    for (caller, server) in [(ours, released), (released, ours)] {
        let (near, far) = UnixStream::pair().unwrap();
        let (mut near, mut far) = (Io::Unix(near), Io::Unix(far));
        let (opened, answered) =
            tokio::join!(caller.open(&mut near), server.answer(&mut far, |_| Ok(())));
        let error = if caller == ours { opened } else { answered }.unwrap_err().to_string();
        for part in
            ["release 0.1.22 or earlier", "Restart `raft` and `state-machine`", "rebuild that file"]
        {
            assert!(error.contains(part), "{error}");
        }
    }
}

/// What surrounds a message. An update of tarpc could change it.
async fn frames(recording: &mut Recording) {
    fn check<T: Serialize + DeserializeOwned>(recording: &mut Recording, name: &str, frame: &T) {
        let bytes = encode(frame);
        recording.bytes(name, &bytes);
        assert_eq!(encode(&postcard::from_bytes::<T>(&bytes).unwrap()), bytes, "{name}");
    }
    let (mut context, trace_context) =
        (tarpc::context::current(), tarpc::trace::Context::default());
    (context.deadline, context.trace_context) = (Instant::now(), trace_context);
    let request = tarpc::Request { context, id: 7, message: 8_u8 };
    check(recording, "rpc/request", &ClientMessage::Request(request));
    check(recording, "rpc/cancel", &ClientMessage::<u8>::Cancel { trace_context, request_id: 7 });
    let unknown = ServerError::new(std::io::ErrorKind::NotFound, "ab".to_owned());
    for (name, message) in [("rpc/answer", Ok(8_u8)), ("rpc/unknown-call", Err(unknown))] {
        check(recording, name, &Response { request_id: 7, message });
    }
    let halves = batch::split::<u8, u8>;
    let bytes = sent(&[], async |io| halves(io).0.send(vec![7, 8]).await.unwrap()).await;
    recording.bytes("frame/batch", &bytes);
    sent(&bytes, async |io| assert_eq!(halves(io).1.receive().await.unwrap(), [7, 8])).await;
}

fn appended_entries(recording: &mut Recording) {
    for (variants, payload) in recording.sampler.samples::<Payload>() {
        let batch = [Entry { id: LogId::new(Term(7), Index(1)), payload }];
        let bytes = entries::encode(&batch);
        recording.bytes(&format!("appended-entry/{}", variants.join(".")), &bytes);
        assert_eq!(entries::decode(LogId::default(), &bytes).unwrap(), batch);
    }
}

/// A token also contains the public key by which nodes recognise each other.
fn token(recording: &mut Recording) {
    let keys: ClusterKeys = "01".repeat(32).parse().unwrap();
    let text =
        Token::new(&keys, Role::Write, std::time::Duration::MAX, &["a:1".to_owned()]).to_string();
    recording.bytes("token", text.as_bytes());
    assert_eq!(text.parse::<Token>().unwrap().check(&keys), Some(Role::Write));
}
